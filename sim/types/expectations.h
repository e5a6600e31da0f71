/* SPDX-License-Identifier: Apache-2.0 */
/* expectations: what an application expects of one value, given its timeline. Each number that is written has its own
 * base-4 digit and each text is unique, so a read shows exactly which writes count.
 *
 * Always:
 *  (1) A value is text that was assigned, or the exact sum of some increments and at most one assigned number. An
 *      assigned value without increments has its original bytes.
 * Once the nodes agree, unless the key may have expired:
 *  (2) What an assignment, deletion or removal saw is gone.
 *  (3) An increment, or an insertion into a set, counts unless one of those may have seen it. Text hides increments.
 *  (4) The last assignment wins, up to the clock skew. A later deletion beats it, but a removal only if it may have
 *      seen that assignment or a later one.
 *  (5) A HyperLogLog has the registers of the elements that were added since its last deletion.
 * Once the nodes agree, also after an expiry, unless a disk or the membership has changed:
 *  (6) A HyperLogLog is the union of whole writes.
 *
 * If GC ran without some node, an assignment may outlive a later deletion that did not see it. An insertion into a
 * HyperLogLog that is concurrent with a deletion may be lost. After a disk was copied or rolled back, it may also bring
 * back deleted elements. */
#ifndef QUIPU_SIM_TYPES_EXPECTATIONS_H
#define QUIPU_SIM_TYPES_EXPECTATIONS_H

#include "sim/types/timeline.h"

#define DIGIT_BITS 2u
#define DIGITS 24u /* so that a double holds the sum exactly */

struct member_reading {
    const char *problem; /* NULL unless it breaks rule (1) */
    step_set shown;
    bool exists, is_text;
};

/* `member` is NULL if it does not exist. */
struct member_reading reading_of(const struct timeline *t, const struct typed_member *member);
/* Refines what the step saw, from a read just before it. */
void step_take_reading(struct step *step, const struct timeline *t, const struct conditions *c,
                       const struct member_reading *before);

/* A violated expectation. Zero-initialized is none. */
struct violation {
    const char *check, *problem;
    uint32_t step;
};

struct violation timeline_check_value(const struct timeline *t, const struct conditions *c,
                                      const struct member_reading *r);
/* With `is_final` false it only checks that each register is from an element that was added. */
struct violation timeline_check_sketch(const struct timeline *t, const struct hll *registers, bool is_final);
/* Rule (6). */
struct violation timeline_check_whole_writes(const struct timeline *t, const struct hll *registers);

#endif
