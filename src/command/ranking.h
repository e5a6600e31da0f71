/* SPDX-License-Identifier: Apache-2.0 */
/* ranking: keeps the best `limit` of any number of keys: the highest scores, and among equal ones the first names. */
#ifndef QUIPU_COMMAND_RANKING_H
#define QUIPU_COMMAND_RANKING_H

#include "command/sample.h"
#include "node/counters.h"

#define RANKING_ROWS_MAX 1000u

struct ranked {
    int128 score;
    struct bytes name;
    uint64_t counts[SAMPLE_KINDS]; /* in a ranking by activity */
    struct read_result reading;    /* in a ranking of stored keys */
};

/* Starts as zeroes, with a limit from 1 to RANKING_ROWS_MAX. */
struct ranking {
    uint32_t limit, count;
    uint64_t offered;
    bool failed;          /* out of memory: the rows are not to be used */
    struct ranked **rows; /* a heap with the worst row first, until ranking_sort */
};

/* Copies the row and its name, if it is among the best so far. */
void ranking_offer(struct ranking *r, const struct ranked *row);
/* Puts the best row first. Nothing may be offered afterwards. ERR_NOMEM if any offer failed. */
MUST_USE enum err ranking_sort(struct ranking *r);
void ranking_release(struct ranking *r);

#endif
