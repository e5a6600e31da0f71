/* SPDX-License-Identifier: Apache-2.0 */
#include "command/skipped_syncs.h"

#include "command/admission.h"

#define SKIP_PERIOD_MS 500u

static struct skipped_syncs *skipped_syncs_now(const struct command_context *c)
{
    struct skipped_syncs *s = &c->service->waits->skipped;
    const uint64_t period = waits_now_ms(c) / SKIP_PERIOD_MS;
    if (period != s->period) {
        s->overdue = period == s->period + 1 ? s->previous : s->latest;
        s->previous = s->latest;
        s->period = period;
    }
    return s;
}

void command_skip_sync(struct command_context *c, uint64_t before)
{
    if (!c->service->waits || command_holds_strict_turn(c)) return;
    struct skipped_syncs *s = skipped_syncs_now(c);
    s->latest = greater(s->latest, c->wait_commit);
    c->skipped_commit = greater(c->skipped_commit, c->wait_commit);
    c->wait_commit = greater(c->waits.fell_back ? c->wait_commit : before, s->overdue);
}

bool command_await_skipped(struct command_context *c)
{
    const struct service *service = c->service;
    if (!service->waits || !service->ops->is_durable || keyspace_writes_refused(service->keyspace) != ERR_OK)
        return false;
    const struct ack_wanted wanted = { .commit = skipped_syncs_now(c)->overdue, .local = true };
    return !service->ops->is_durable(service->server, wanted.commit) && command_await_replicas(c, wanted) == ERR_OK;
}
