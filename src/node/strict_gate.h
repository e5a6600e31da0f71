/* SPDX-License-Identifier: Apache-2.0 */
/* strict_gate: the turns of the level `strict` (strict/turns.h) as workers see them. Any thread may use it.
 *
 * Turns do not overlap. A worker requests a turn, runs commands once it has begun, and leaves.
 * It holds their replies until the turn has ended, and sends them only if the turn was confirmed.
 *
 * The keyspace shows a turn's writes before they are decided, so the gate is closed to all others who use it. A thread
 * counts itself first and then reads is_closed; the node sets that first and then counts the holders. One of the two
 * sees the other. Waiting clients get a turn of their own when the gate opens, so that they cannot starve.
 *
 * A read of named keys that finds the gate closed may use the readers' gate instead, which works the same way. That one
 * is closed only while the turn's commands run. When it opens, `proposed` has the keys that they have written, and the
 * reader may use all others. */
#ifndef QUIPU_NODE_STRICT_GATE_H
#define QUIPU_NODE_STRICT_GATE_H

#include "node/forward_gate.h"
#include "node/turn_queue.h"
#include "node/undecided_keys.h"

/* Why no command may run in a turn. */
#define STRICT_REFUSAL_LIST(X)                                                                                         \
    X(NO_MAJORITY, "no majority of the region's voters answers")                                                       \
    X(NOT_FOUNDED, "the region has no voters yet: start or forget each member that is down, and start or remove each " \
                   "address in --peers")                                                                               \
    X(UNHEARD, "other nodes may have later votes: start or forget each member that is down, and start or remove each " \
               "address in --peers")                                                                                   \
    X(CANNOT_MOVE, "this node's new --region already has voters: restore its former one, or run quipu leave and "      \
                   "restart it with an empty data directory")                                                          \
    X(REGION_UNNAMED, "only some members have a --region: give this node the same one as its peers, or first name "    \
                      "the unnamed region")                                                                            \
    X(NO_TIME, "this node's clock is skewed, and no majority knows the time: check NTP")                               \
    X(NEW_NODE, "this node is new, and waits a few seconds in case an existing cluster dials it")                      \
    X(NOT_VOTER, "this node has yet to catch up and become a voter")                                                   \
    X(BEHIND, "this node is still catching up, or its disk is full or stuck")                                          \
    X(UNSUPPORTED, "strict needs --reclaim on, on all members of the region")                                          \
    X(UNSTABLE, "this node keeps losing its majority during commands, and pauses for up to a minute")

#define X(name, text) STRICT_##name,
enum strict_refusal { STRICT_ADMITTED, STRICT_REFUSAL_LIST(X) };
#undef X

/* One line, without a full stop. Empty for STRICT_ADMITTED. */
static inline const char *strict_refusal_text(enum strict_refusal refusal)
{
#define X(name, text) [STRICT_##name] = (text),
    static const char *const texts[] = { [STRICT_ADMITTED] = "", STRICT_REFUSAL_LIST(X) };
#undef X
    return texts[refusal];
}

struct strict_gate {
    struct turn_queue turns;
    enum strict_refusal refusal;        /* of the turn that has begun; holders may read it */
    atomic_uint_fast64_t ended, failed; /* the latest turn that has ended, and the latest that ended unconfirmed */
    struct turn_queue others;
    atomic_bool is_closed;
    struct turn_queue readers;
    atomic_bool is_closed_to_readers;
    struct undecided_keys proposed;  /* empty while the gate is open */
    struct undecided_keys undecided; /* after a power loss */
    struct forward_gate forwarding;
};

struct node;
/* Valid as long as the node. */
struct strict_gate *node_strict_gate(struct node *n);

/* Makes the caller one of the others' holders, which has to leave whatever the result. True: the caller may use the
 * keyspace. */
static inline bool strict_gate_enter(struct strict_gate *g, bool has_turn)
{
    atomic_fetch_add(&g->others.holders, 1);
    return has_turn || !atomic_load(&g->is_closed);
}

/* True: the caller has to have the node stepped. */
static inline bool strict_gate_leave(struct strict_gate *g)
{
    return turn_leave(&g->others) && atomic_load(&g->is_closed);
}

/* The same two for the readers' gate. */
static inline bool strict_gate_enter_as_reader(struct strict_gate *g, bool has_turn)
{
    atomic_fetch_add(&g->readers.holders, 1);
    return has_turn || !atomic_load(&g->is_closed_to_readers);
}

static inline bool strict_gate_leave_as_reader(struct strict_gate *g)
{
    return turn_leave(&g->readers) && atomic_load(&g->is_closed_to_readers);
}

/* Whether all turns from `first` to the latest that has ended were confirmed. */
static inline bool strict_gate_is_confirmed(const struct strict_gate *g, uint64_t first)
{
    return atomic_load(&g->failed) < first;
}

#endif
