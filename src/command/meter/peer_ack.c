/* SPDX-License-Identifier: Apache-2.0 */
#include "command/meter/peer_ack.h"

#include "node/meters.h"

void command_await_peer(struct command_context *c)
{
    struct wait_queue *q = c->service->waits;
    if (!q || atomic_load(&q->options.admission.reads->is_alone)) return;
    if (keyspace_is_proposing(c->service->keyspace)) return; /* the reply of a strict turn waits for a majority */
    c->wait_round = peer_rounds_request(q->options.admission.events, c->wait_commit);
    q->needs_step = true;
}
