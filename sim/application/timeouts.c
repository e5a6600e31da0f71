/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/timeouts.h"

#include "sim/world/session.h"
#include "sim/world/world.h"

#define TIMEOUT_MS_MAX 2000u
#define PROMISED_WAIT_MS 200u  /* a write that has waited this long is never run for a closed connection, */
#define PROMISED_STALL_MS 700u /* nor is any after a longer stall than this */

static uint32_t draw(struct timeouts *t, uint32_t below)
{
    return (uint32_t)random_below(&t->random, below);
}

static bool is_stalled(const struct timeouts *t, uint32_t node)
{
    return sim_is_up(t->client->sim, node) && sim_machine(t->client->sim, node)->paused;
}

void timeouts_send(struct timeouts *t, uint32_t node, const struct client_key *key, void *sender)
{
    struct stalled_worker *w = &t->workers[node];
    if (!is_stalled(t, node) || w->stalled_ms == 0 || w->queued_count == QUEUED_WRITES_MAX) return;
    const uint64_t now_ms = sim_node_ms(t->client->sim, node);
    const bool is_pooled = draw(t, 2) == 0; /* otherwise the connection waits in the accept queue */
    w->queued[w->queued_count++] = (struct queued_write){
        .key = key,
        .sender = sender,
        .connection.served_ms = is_pooled ? w->watch.served_ms : 0,
        .sent_ms = now_ms,
        .timeout_at_ms = now_ms + draw(t, TIMEOUT_MS_MAX >> draw(t, 5)),
    };
}

static void time_out(struct timeouts *t, uint32_t node)
{
    struct stalled_worker *w = &t->workers[node];
    const uint64_t now_ms = sim_node_ms(t->client->sim, node);
    for (struct queued_write *q = w->queued; q < w->queued + w->queued_count; q++) {
        const bool is_promised = now_ms - q->sent_ms >= PROMISED_WAIT_MS || now_ms - w->stalled_ms > PROMISED_STALL_MS;
        if (q->is_closed || now_ms < q->timeout_at_ms || !is_promised) continue;
        q->is_closed = true;
        t->retry(t->context, q->sender, draw(t, t->client->nodes_count));
    }
}

/* As a worker does after a read. */
static bool discards(struct timeouts *t, uint32_t node, struct stall_client *c, uint64_t waited_ms, bool is_closed)
{
    struct stall_watch *watch = &t->workers[node].watch;
    const struct stall_status *status = &node_admission(sim_node(t->client->sim, node)).catch_up->stall;
    const uint64_t now_ms = sim_node_ms(t->client->sim, node);
    if (stall_begin_check(watch, c, now_ms, true))
        stall_check_read(watch, c, status, now_ms, stall_needs_wait(watch, now_ms) ? waited_ms : 0);
    stall_check_closed(c, is_closed);
    struct sim_session session = { 0 };
    sim_session_open(&session, t->client->sim, node);
    session.service.input = c->state;
    const struct request_profile write = { .use = USES_NO_VALUES, .writes = true };
    const enum request_verdict verdict = sim_session_send(&session, write);
    sim_session_close(&session);
    return verdict == ADMIT_ABANDONED;
}

/* DEL, or PEXPIREAT with a time that has passed. */
static void run_stale_write(struct timeouts *t, uint32_t node, const struct client_key *key)
{
    static const struct change changes[] = { { .kind = CHANGE_DELETE },
                                             { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = 1 } };
    if (!client_can_reach(t->client, node)) return;
    struct request request = client_begin(t->client, node);
    bool is_done = false;
    if (client_write(t->client, &request, key, &(struct client_command){ .change = changes[draw(t, 2)] }, &is_done) ==
        ERR_OK)
        client_end(t->client, &request);
}

static void resume(struct timeouts *t, uint32_t node)
{
    struct sim *s = t->client->sim;
    struct stalled_worker *w = &t->workers[node];
    const uint64_t now_ms = sim_node_ms(s, node);
    for (struct queued_write *q = w->queued; q < w->queued + w->queued_count; q++) {
        s->tally->checks[CHECK_ABANDONED] += q->is_closed;
        const bool is_discarded = discards(t, node, &q->connection, now_ms - q->sent_ms, q->is_closed);
        if (q->is_closed && !is_discarded) run_stale_write(t, node, q->key);
        if (!q->is_closed && is_discarded) oracle_fail(s, node, "ABANDONED", "a waiting client's write is discarded");
    }
    w->queued_count = 0;
    w->stalled_ms = 0;
    w->is_busy = draw(t, 2) == 0;
}

/* A new client sends and closes at once. The node has run for a tick, so it has noticed any stall. */
static void fire_and_forget(struct timeouts *t, uint32_t node)
{
    struct sim *s = t->client->sim;
    const struct stall_status *status = &node_admission(sim_node(s, node)).catch_up->stall;
    const uint64_t now_ms = sim_node_ms(s, node);
    if (stall_is_unnoticed(status, now_ms) || now_ms <= atomic_load(&status->resumed_ms) + ARRIVAL_ERROR_MS) return;
    if (discards(t, node, &(struct stall_client){ 0 }, 0, true))
        oracle_fail(s, node, "ABANDONED", "a write that has not waited is discarded");
}

/* If the node has run briefly since the previous call, it has emptied its sockets, and this is another stall. */
static void begin_stall(struct timeouts *t, uint32_t node)
{
    struct stalled_worker *w = &t->workers[node];
    w->pauses = sim_machine(t->client->sim, node)->pauses;
    w->stalled_ms = sim_node_ms(t->client->sim, node);
    w->queued_count = 0;
}

void timeouts_advance(struct timeouts *t)
{
    struct sim *s = t->client->sim;
    for (uint32_t node = 0; node < t->client->nodes_count; node++) {
        struct stalled_worker *w = &t->workers[node];
        const uint32_t incarnation = sim_machine(s, node)->incarnation;
        if (w->incarnation != incarnation) *w = (struct stalled_worker){ .incarnation = incarnation };
        if (!sim_is_up(s, node)) continue;
        if (is_stalled(t, node)) {
            if (w->pauses != sim_machine(s, node)->pauses) begin_stall(t, node);
            time_out(t, node);
        } else if (w->stalled_ms > 0) {
            resume(t, node);
        } else if (w->is_busy) {
            fire_and_forget(t, node);
        }
    }
}
