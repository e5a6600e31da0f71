/* SPDX-License-Identifier: Apache-2.0 */
/* keyspace, tidying: the replica thread's slow work that lets entries, and counters that do not exist, go when nobody
 * needs them any more. tidy.h has the rule for one counter.
 *
 * Each shard has a list of those counters that may have something to tidy: one is put on it when it changes, and stays
 * while waiting for entries to spread. So at rest nothing is looked at, however many counters there are. */
#ifndef QUIPU_COUNT_KEYSPACE_TIDY_H
#define QUIPU_COUNT_KEYSPACE_TIDY_H

#include "crdt/tidy.h"
#include "keyspace/keyspace.h"

struct tidying {
    struct spread spread;
    uint64_t round;     /* another number whenever entries may have spread further: all that wait are looked at again */
    uint32_t cells_max; /* to look at in this call */
    bool may_drop;      /* counters may go. False: entries are written anew, and that is all */
    /* What came of it: */
    uint64_t dropped;  /* counters */
    uint64_t written;  /* own entries, anew */
    uint64_t until_ms; /* some wait for spread.past_ms to be there; 0: none does */
    bool more;         /* some were not looked at */
};

/* Looks at some counters. Own entries that are written anew wait for the next commit like any other change.
 * ERR_NOMEM: call it again. */
MUST_USE enum err keyspace_tidy(struct keyspace *k, struct tidying *t);

/* False: there is nothing to look at, now or later. */
bool keyspace_is_untidy(const struct keyspace *k);

/* --- What a node finds that was away while counters went (node/replication/behind.c). Of one replica at a time. --- */

/* Somebody who knows more of the replica has an entry of it for this counter. */
void keyspace_mark(struct keyspace *k, uint64_t hash, struct bytes name);
/* From *walk on, at most cells_max cells: takes the marks off, and writes a bare entry in the place of each entry of
 * the replica up to that seq whose counter has none. False when the end was reached. */
MUST_USE bool keyspace_put_stale(struct keyspace *k, struct walk *walk, uint32_t cells_max, uint32_t replica,
                                 uint64_t upto, struct block_writer *block);

/* --- Private to the keyspace, under the shard's lock --- */

struct shard;
/* Of a shard: the lists, and cells to be used again. */
struct untidy_cells {
    uint32_t changed, now, waiting; /* linked by untidy_next */
    uint32_t free_count;
    uint64_t round; /* those that wait were looked at in */
    bool is_changed_next;
};
/* The cell, a full one, has changed. */
void shard_list_untidy(const struct keyspace *k, struct shard *s, uint32_t number);
/* On the replica thread: an entry is another now; seq 0: there was none, or is none. */
void shard_note_entry(const struct keyspace *k, uint32_t replica, const struct entry *before,
                      const struct entry *after);

#endif
