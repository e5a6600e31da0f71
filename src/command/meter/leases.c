/* SPDX-License-Identifier: Apache-2.0 */
#include "command/meter/leases.h"

#include "node/meters.h"

/* A member that has just lost its link may still answer replays without a witness (node/ids/id_lease.h). */
static bool may_hold_lease(const struct view_member *m)
{
    return !m->is_self && ((m->heard && !m->is_stopped) || m->last_heard_ms < METER_LEASE_MS);
}

bool command_await_lease_holders(struct command_context *c, uint64_t commit)
{
    if (!c->service->waits) return false;
    struct ack_wanted wanted = { .commit = commit, .timeout_ms = METER_LEASE_MS };
    const struct view *view = c->service->ops->view(c->service->server);
    for (uint32_t i = 0; i < view->ring_count; i++) wanted.peers += may_hold_lease(view->ring[i]);
    view_drop(view);
    return wanted.peers > 0 && command_await_replicas(c, wanted) == ERR_OK;
}
