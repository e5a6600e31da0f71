/* SPDX-License-Identifier: Apache-2.0 */
/* bulk_gate: paces the clients that write in bulk, by rule (3) of bulk.h. Any thread may use it.
 *
 * A writer pays for each slice of its work from a shared allowance. If none is left, it waits for the next round, which
 * the node ends once it has renewed the allowance. Work is measured in bytes of input. */
#ifndef QUIPU_NODE_BULK_GATE_H
#define QUIPU_NODE_BULK_GATE_H

#include "node/barrier_rounds.h"

#define BULK_SLICE_BYTES (32u << 10) /* about as much work as one slice of a long command */

struct bulk_gate {
    struct barrier_rounds rounds;
    atomic_bool is_paced;
    atomic_int_fast64_t allowance; /* the last writer may overdraw it */
};

static inline bool bulk_gate_is_open(const struct bulk_gate *g)
{
    return !atomic_load(&g->is_paced) || atomic_load(&g->allowance) > 0;
}

static inline void bulk_gate_pay(struct bulk_gate *g, uint64_t bytes)
{
    if (atomic_load(&g->is_paced)) atomic_fetch_sub(&g->allowance, (int64_t)bytes);
}

#endif
