/* SPDX-License-Identifier: Apache-2.0 */
/* topup_index: finds the top-ups that a ledger row has to name, without reading the history for each cost. Private to
 * this folder.
 *
 * Put the top-ups without a TTL end to end, the newest first, each with its amount less what was revoked. That gives
 * each a *span*. By rule (2) of topups.h, what is left of them is the range from 0 to the purchased credit. So a cost
 * is paid by the spans between the purchased credit after it and before it.
 *
 * After a long walk, the node keeps the top-ups that will pay next in the memo of NAME:history. Once those are used
 * up, it reads on from there toward the newer ones. It walks again only to learn the size of a revoked top-up. Any
 * change of the history drops the memo, so a step that adds a credit writes it again. Nothing of this is replicated. */
#ifndef QUIPU_COMMAND_BUDGET_TOPUP_INDEX_H
#define QUIPU_COMMAND_BUDGET_TOPUP_INDEX_H

#include "command/budget/topups.h"

/* Set the first two fields, and zero the rest. */
struct topup_index {
    struct balance *balance;
    int64_t earliest_end_ms; /* of the top-ups with a TTL whose ids will be needed */

    struct buffer spans; /* encoded, from `low` to `high` */
    decimal low, high;
    struct buffer ids;              /* of top-ups with a TTL */
    struct revoked_sums id_offsets; /* for each hash, 1 more than the offset in `ids` */
    struct topup_walk id_walk;
    bool is_loaded, has_memo, must_store;
};

struct topup_span {
    int64_t hash;
    struct bytes id;
    decimal start, size;
    uint32_t rank;         /* as topup_walk_rank */
    uint32_t revoked_rank; /* of the next newer top-up that has had a revocation, or RANK_NONE */
};
typedef void span_visitor(void *context, const struct topup_span *span);

/* Call it before the step adds a credit. */
void topup_index_load(struct topup_index *index);
/* Call it directly after the step has added a credit of any kind. For a revocation, it must follow the last use of the
 * former spans instead. */
void topup_index_add(struct topup_index *index, const struct credit *credit);

/* Makes sure that the index has the spans of this range. */
void topup_index_cover(struct topup_index *index, decimal low, decimal high);
/* Visits the spans that overlap the range, the newest first. */
void topup_index_visit(struct topup_index *index, decimal low, decimal high, span_visitor *visit, void *context);
/* The client's id of a top-up with a TTL, which is valid until the next call. Empty if the history lacks it. */
struct bytes topup_index_find_id(struct topup_index *index, int64_t hash);

/* Writes the memo. Call it after the step's last credit. */
void topup_index_store(struct topup_index *index);
void topup_index_release(struct topup_index *index);

#endif
