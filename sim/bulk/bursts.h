/* SPDX-License-Identifier: Apache-2.0 */
/* bursts: a client of the level `local` on each node, which imports or flushes many keys as fast as it is admitted.
 * That is several times as fast as a peer merges. The keys are in a database of their own. */
#ifndef QUIPU_SIM_BULK_BURSTS_H
#define QUIPU_SIM_BULK_BURSTS_H

#include "keyspace/change.h"
#include "sim/world/session.h"

#define BURST_NODES_MAX 8u
#define BURST_DB 1u

enum burst_kind { BURST_NONE, BURST_IMPORT, BURST_FLUSH };

struct burst {
    enum burst_kind kind;
    struct sim_session session;
    uint32_t next, end;     /* of an import: the numbers of its remaining keys */
    uint64_t expires_at_ms; /* of those keys, by the wall clock; 0: never */
    struct flush flush;
};

/* It must not move in memory. */
struct bursts {
    struct sim *sim;
    uint32_t mean_ms; /* between bursts that begin at random; 0: none do */
    struct burst of[BURST_NODES_MAX];
};

/* A burst ends early if its node stops. */
void bursts_import(struct bursts *b, uint32_t node, uint32_t first, uint32_t count, uint64_t expires_at_ms);
void bursts_flush(struct bursts *b, uint32_t node);
bool bursts_are_running(const struct bursts *b);
/* Call every millisecond. */
void bursts_step(struct bursts *b);

#endif
