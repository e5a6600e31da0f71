/* SPDX-License-Identifier: Apache-2.0 */
/* strict_gate: the turns of the level `strict` (strict/turns.h) as workers see them. Any thread may use it.
 *
 * Turns are numbered from 1 and do not overlap. A worker requests a turn, runs commands once it has begun, and leaves.
 * It holds their replies until the turn has ended, and sends them only if the turn was confirmed. */
#ifndef QUIPU_NODE_STRICT_GATE_H
#define QUIPU_NODE_STRICT_GATE_H

#include "base/lock.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* Why no command may run in a turn. */
enum strict_refusal { STRICT_ADMITTED, STRICT_NO_MAJORITY, STRICT_NOT_ENROLLED, STRICT_BEHIND, STRICT_UNSUPPORTED };

struct strict_gate {
    struct spinlock queue; /* guards writes to the next two */
    atomic_uint waiters;
    atomic_uint_fast64_t begun;
    atomic_uint holders;                /* the turn goes on until they have left */
    enum strict_refusal refusal;        /* of the turn that has begun; holders may read it */
    atomic_uint_fast64_t ended, failed; /* the latest turn that has ended, and the latest that ended unconfirmed */
};

struct node;
/* Valid as long as the node. */
struct strict_gate *node_strict_gate(struct node *n);

/* Returns the turn to wait for. When it begins, the caller is a holder. The caller has the node stepped. */
static inline uint64_t strict_gate_request(struct strict_gate *g)
{
    spinlock_take(&g->queue);
    atomic_fetch_add(&g->waiters, 1);
    const uint64_t turn = atomic_load(&g->begun) + 1;
    spinlock_give(&g->queue);
    return turn;
}

static inline bool strict_gate_has_begun(const struct strict_gate *g, uint64_t turn)
{
    return atomic_load(&g->begun) >= turn;
}

/* A holder adds another. */
static inline void strict_gate_share(struct strict_gate *g)
{
    atomic_fetch_add(&g->holders, 1);
}

/* True: the caller has to have the node stepped. */
static inline bool strict_gate_leave(struct strict_gate *g)
{
    return atomic_fetch_sub(&g->holders, 1) == 1;
}

/* In place of waiting for the turn and leaving. */
static inline void strict_gate_cancel(struct strict_gate *g, uint64_t turn)
{
    spinlock_take(&g->queue);
    atomic_fetch_sub(strict_gate_has_begun(g, turn) ? &g->holders : &g->waiters, 1);
    spinlock_give(&g->queue);
}

static inline bool strict_gate_has_ended(const struct strict_gate *g, uint64_t turn)
{
    return atomic_load(&g->ended) >= turn;
}

/* Whether all turns from `first` to the latest that has ended were confirmed. */
static inline bool strict_gate_is_confirmed(const struct strict_gate *g, uint64_t first)
{
    return atomic_load(&g->failed) < first;
}

#endif
