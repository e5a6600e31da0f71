/* SPDX-License-Identifier: Apache-2.0 */
/* The connections whose next reply has its commit, and waits for a peer's disk (command/meter/peer_ack.h).
 *
 * No wakeup is lost: the worker stores awaited_round and then reads the node's counter, and each step of the node is
 * followed by connections_claim_wakeup. */
#include "server/worker/connection_private.h"

/* False: the round has ended. */
static bool request_wakeup(struct connections *set, uint64_t round)
{
    const uint64_t awaited = atomic_load(&set->awaited_round);
    if (awaited == 0 || round < awaited) atomic_store(&set->awaited_round, round);
    return peer_rounds_ended(set->options.events) < round;
}

bool connection_await_peer(struct connection *c, uint64_t round)
{
    if (!c->awaits_peer) LIST_INSERT_HEAD(&c->set->awaiting_peer, c, peer_entry);
    c->awaits_peer = true;
    return request_wakeup(c->set, round);
}

void connection_end_peer_wait(struct connection *c)
{
    if (c->awaits_peer) LIST_REMOVE(c, peer_entry);
    c->awaits_peer = false;
}

bool connections_claim_wakeup(struct connections *set)
{
    const uint64_t round = atomic_load(&set->awaited_round);
    return round > 0 && peer_rounds_ended(set->options.events) >= round && atomic_exchange(&set->awaited_round, 0) > 0;
}

void connections_release_events(struct connections *set)
{
    struct connection *next;
    for (struct connection *c = LIST_FIRST(&set->awaiting_peer); c; c = next) {
        next = LIST_NEXT(c, peer_entry); /* advancing unlinks at most c, and inserts only at the front */
        if (!request_wakeup(set, outbox_waits_for(&c->out).round)) connection_advance(c);
    }
}
