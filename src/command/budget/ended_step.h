/* SPDX-License-Identifier: Apache-2.0 */
/* ended_step: what a budget remembers of the step that ended a request, and its two encodings
 * (docs/internals/BUDGETS.md). Private to this folder.
 *
 * A step is normally packed into a block (keyspace/hash/ended.h). It gets a hash field of its own, as text, if it
 * fits into no block, and earlier releases stored all steps in that way. The decoders return false for malformed input.
 */
#ifndef QUIPU_COMMAND_BUDGET_ENDED_STEP_H
#define QUIPU_COMMAND_BUDGET_ENDED_STEP_H

#include "node/budgets.h"

enum recorded_step { RECORDED_SETTLE, RECORDED_RELEASE, RECORDED_TOPUP, RECORDED_RESERVE, RECORDED_STEPS };
#define ENDING_STEPS RECORDED_RESERVE

#define DIGEST_BYTES 8u

/* Of a request's budgets, in hexadecimal. It is empty if the request names only one. */
struct budgets_digest {
    char text[DIGEST_BYTES + 1];
};

struct ended_step {
    enum recorded_step step;
    decimal amount, reserved;
    bool was_reserved;
    bool is_strict_cost; /* ENDED_STRICT_COST; the text does not have it */
    uint32_t meters;     /* their digest (usage.h), or 0 */
    struct budgets_digest budgets;
    struct bytes others; /* for a release with further budgets: their keys as JSON, which a late cost needs */
};

/* The record's fields are a view of *out, which must be empty. */
struct ended_record ended_step_pack(const struct ended_step *ended, struct buffer *out);
bool ended_step_unpack(struct ended_record record, struct ended_step *ret_ended);

void ended_step_print(const struct ended_step *ended, struct buffer *out);
bool ended_step_parse(enum recorded_step step, struct bytes text, struct ended_step *ret_ended);
/* Takes the next word. */
bool budgets_digest_take(struct bytes *text, struct budgets_digest *ret_digest);

#endif
