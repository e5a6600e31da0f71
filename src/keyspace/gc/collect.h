/* SPDX-License-Identifier: Apache-2.0 */
/* keyspace, tidying: the replica thread's slow work that lets entries, and counters that do not exist, go when nobody
 * needs them any more. crdt/gc/rules.h has the rule for one counter.
 *
 * Each shard has a list of those counters that may have something to tidy: one is put on it when it changes, and stays
 * while waiting for entries to spread. So at rest nothing is looked at, however many counters there are. */
#ifndef QUIPU_COUNT_KEYSPACE_TIDY_H
#define QUIPU_COUNT_KEYSPACE_TIDY_H

#include "crdt/gc/rules.h"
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

#endif
