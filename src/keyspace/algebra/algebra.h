/* SPDX-License-Identifier: Apache-2.0 */
/* algebra: the union, intersection or difference of sets and sorted sets, for reading or storing. Any thread. Storing
 * consists of ordinary writes to members, so it has no replicated state of its own.
 *
 *  (1) A command whose work fits in a slice (keyspace/slice.h) is atomic on this node. An intersection scans only its
 *      smallest source, and looks those members up in the others.
 *  (2) Otherwise each member is read at a moment of its own. No result has a member twice.
 *  (3) The result is complete before the target is touched, so the target may be one of the sources.
 *
 * Calls fail with ERR_WRONG_TYPE if any source has a type that is not accepted, and with ERR_NOMEM. */
#ifndef QUIPU_KEYSPACE_ALGEBRA_ALGEBRA_H
#define QUIPU_KEYSPACE_ALGEBRA_ALGEBRA_H

#include "keyspace/sorted_set/sorted_set.h"

enum combination_kind { COMBINE_UNION, COMBINE_INTERSECTION, COMBINE_DIFFERENCE };
enum score_aggregate { AGGREGATE_SUM, AGGREGATE_MIN, AGGREGATE_MAX };

struct weighted_key {
    struct key_ref key;
    double weight;
};

struct combination {
    enum combination_kind kind;
    enum key_type type; /* of the result and the sources. KEY_SORTED_SET also accepts sets, whose scores are 1 */
    enum score_aggregate aggregate;
    const struct weighted_key *sources;
    uint32_t count;                   /* at least 1 */
    uint64_t members_max;             /* of the result; 0: no limit */
    const struct sorted_range *range; /* unless NULL, the part to take of the only source, which is a sorted set */
    bool only_counts;                 /* for reading an intersection: the caller does not need its members */
};

static inline bool combination_accepts(const struct combination *what, enum key_type type)
{
    return type == what->type || (type == KEY_SET && !what->range);
}

/* It is set also after an error. */
struct combine_outcome {
    uint64_t commit;        /* that the reply depends on so far */
    uint32_t sources_found; /* that exist */
};

/* --- Reading --- */

struct combiner;

/* Begins. The combiner copies what it needs of *what. With is_ordered, its result is by score and then by name;
 * otherwise its scores mean nothing. */
MUST_USE enum err keyspace_combine(struct keyspace *k, const struct combination *what, bool is_ordered,
                                   struct combine_outcome *ret_outcome, struct combiner **ret_combiner);
/* Up to about a millisecond of work; raises *commit. ERR_PARTIAL: call again. ERR_OK: the result is complete. */
MUST_USE enum err combiner_step(struct combiner *c, uint64_t *commit);
/* Of a complete result. The name is a view of the combiner. */
uint32_t combiner_count(const struct combiner *c);
struct member_value combiner_member(const struct combiner *c, uint32_t index);
void combiner_free(struct combiner *c);

/* --- Storing --- */

/* Replaces the target, whatever its type, and removes its TTL. Sets page->count to the size of the result. Also fails
 * like keyspace_change, and like keyspace_range_read for a range that defers. With thousands of members it leaves a job
 * (keys/key_job.h), which needs *page. With ret_job NULL it finishes that itself. */
MUST_USE enum err keyspace_combine_store(struct keyspace *k, const struct combination *what,
                                         const struct key_ref *target, struct scored_page *page,
                                         struct combine_outcome *ret_outcome, struct key_job **ret_job);

#endif
