/* SPDX-License-Identifier: Apache-2.0 */
/* key_ranking: ranks all keys that the user may read by their stored state, in slices of about a millisecond. It keeps
 * only the best rows, and shows each key as it was when the scan passed it. */
#ifndef QUIPU_COMMAND_KEY_RANKING_H
#define QUIPU_COMMAND_KEY_RANKING_H

#include "command/budget/ownership.h"
#include "command/data_type.h"
#include "command/glob.h"
#include "command/prefix_counts.h"
#include "command/ranking.h"
#include "command/scan.h"

enum key_order {
    /* By a number's value, a collection's size or a HyperLogLog's estimate. Strings and meters come last. */
    KEYS_LARGEST,
    KEYS_SMALLEST,
    KEYS_BY_NAME,
    KEYS_BY_TTL,    /* the soonest to expire first */
    KEYS_UNDRAINED, /* only keys with a nonzero amount to drain on this node; that amount is the score */
};

struct key_ranking {
    enum key_order order;
    data_types types;
    const struct glob_set *match;
    struct ranking *ranking;
    struct walk cursor;             /* zeroes to start */
    struct prefix_counts *prefixes; /* counts the ranked keys; may be NULL */
    uint64_t *omitted;              /* unless NULL, the keys of budgets are counted here instead of being ranked */
    struct known_budgets *budgets;  /* with `omitted` */
};

/* ERR_PARTIAL: call again. ERR_OK: every key has been offered to the ranking. ERR_NOMEM. */
MUST_USE enum err command_rank_keys(struct command_context *c, struct key_ranking *r);

#endif
