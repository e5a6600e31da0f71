/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/strict/strict_clients.h"

#include "node/context.h"
#include "node/meters.h"
#include "sim/world/world.h"

#define FINAL_READS_MS_MAX 30000u

static void end_request(struct strict_clients *c, struct strict_client *client, enum request_end end)
{
    strict_workload_end(&c->workload, &client->request, end);
    client->last_end = end;
    client->stage = CLIENT_THINKING;
}

static void reply(struct strict_clients *c, uint32_t node, struct strict_client *client, enum strict_reply result)
{
    static const enum request_end ends[] = { [REPLY_ACKNOWLEDGED] = REQUEST_ACKNOWLEDGED,
                                             [REPLY_NOREPLICAS] = REQUEST_REFUSED,
                                             [REPLY_UNCONFIRMED] = REQUEST_UNKNOWN };
    sim_trace(c->sim, node, "strict reply: kind, sent", result, client->request.ops[0].sent);
    end_request(c, client, ends[result]);
    if (result == REPLY_ACKNOWLEDGED) c->acknowledged_ms[node] = c->sim->now_ms;
    if (result == REPLY_ACKNOWLEDGED && client->write.key[0]) c->own_writes[node].confirmed = client->write;
    if (c->observe) c->observe(c, node, client->sent_ms, &result);
    client->due_ms = c->sim->now_ms + 1 + sim_random(c->sim, c->think_ms_max);
}

static void send_request(struct strict_clients *c, uint32_t node, struct strict_client *client)
{
    struct sim_session *session = &client->session;
    const struct request_profile profile = { .level = CONSISTENCY_STRICT,
                                             .use = USES_ALL_VALUES,
                                             .writes = client->request.ops[0].kind != OP_READ };
    if (!sim_session_is_open(session)) transaction_open_session(session, c->sim, node);
    client->stage = CLIENT_WAITING;
    client->sent_ms = c->sim->now_ms;
    (void)sim_session_send(session, profile);
}

static void send_next(struct strict_clients *c, uint32_t node, struct strict_client *client)
{
    const bool is_first = client == &c->clients[2 * node];
    if (c->source == REQUESTS_RANDOM)
        strict_workload_draw(&c->workload, c->sim, node, &client->request);
    else if (c->source == REQUESTS_FINAL_READS && is_first && !strict_workload_is_read_back(&c->workload, node))
        strict_workload_read_back(&c->workload, node, &client->request);
    else
        return;
    send_request(c, node, client);
}

static void await_admission(struct strict_clients *c, uint32_t node, struct strict_client *client)
{
    struct sim *s = c->sim;
    const enum request_verdict verdict = sim_session_poll(&client->session);
    if (verdict == ADMIT_RUN) {
        client->stage = CLIENT_RUNNING;
        client->due_ms = s->now_ms + (sim_random(s, 99) == 0 ? sim_random(s, c->script_ms_max) : 0);
    } else if (verdict != ADMIT_WAIT) {
        sim_trace(s, node, "strict refusal: verdict, cause", verdict, client->session.context.waits.refusal);
        reply(c, node, client, REPLY_NOREPLICAS);
    }
}

static void execute(struct strict_clients *c, uint32_t node, struct strict_client *client)
{
    struct sim_session *session = &client->session;
    struct strict_request *r = &client->request;
    lock_set locks = 0;
    bool has_written = false;
    for (uint32_t i = 0; i < r->count; i++)
        locks |= transaction_locks(&session->context, strict_workload_keys(&c->workload, r->history + i));
    sim_tick_clock(c->sim, node);
    if (!sim_session_begin_section(session, locks)) return;
    sim_session_enter_section(session);
    for (uint32_t i = 0; i < r->count; i++) {
        transaction_execute(&session->context, strict_workload_keys(&c->workload, r->history + i), &r->ops[i]);
        if (c->readers) strict_readers_note(c->readers, session, r->history + i, &r->ops[i]);
        has_written |= r->ops[i].effect == EFFECT_APPLIED;
    }
    sim_session_leave_section(session);
    sim_session_end_section(session);
    sim_trace(c->sim, node, "strict command: history, sent", r->history, r->ops[0].sent);
    client->write = (struct own_write){ 0 };
    if (r->ops[0].kind == OP_ADD && r->ops[0].effect == EFFECT_APPLIED)
        client->write = own_write_of(session, strict_workload_keys(&c->workload, r->history), r->ops[0].key);
    client->stage = CLIENT_HELD;
    if (has_written && c->has_written) c->has_written(c, node, r);
    if (sim_session_is_open(session)) sim_session_end_feed(session);
}

/* The node may crash in any stage. */
static void advance(struct strict_clients *c, uint32_t node, struct strict_client *client)
{
    const bool is_due = c->sim->now_ms >= client->due_ms;
    if (client->stage == CLIENT_THINKING && is_due) send_next(c, node, client);
    if (client->stage == CLIENT_WAITING) {
        await_admission(c, node, client);
    } else if (client->stage == CLIENT_RUNNING && is_due) {
        execute(c, node, client);
    } else if (client->stage == CLIENT_HELD) {
        const enum reply_verdict verdict = sim_session_reply(&client->session);
        if (verdict != REPLIES_WAIT)
            reply(c, node, client, verdict == REPLIES_LEAVE ? REPLY_ACKNOWLEDGED : REPLY_UNCONFIRMED);
    }
}

static void disconnect(struct strict_clients *c, struct strict_client *client)
{
    sim_session_close(&client->session);
    if (client->stage != CLIENT_THINKING) end_request(c, client, REQUEST_UNKNOWN);
}

static bool is_idle(const struct strict_clients *c, uint32_t node)
{
    return c->idle_nodes >> node & 1;
}

void strict_clients_step(struct strict_clients *c)
{
    struct sim *s = c->sim;
    REQUIRE(s->options.nodes <= STRICT_NODES_MAX);
    for (uint32_t i = 0; i < 2 * s->options.nodes; i++) {
        const uint32_t node = i / 2;
        const struct machine *m = sim_machine(s, node);
        struct strict_client *client = &c->clients[i];
        if (!sim_session_is_open(&client->session)) disconnect(c, client);
        if (m->up) own_writes_check(&c->own_writes[node], s, node);
        if (!m->up || m->paused || is_idle(c, node)) continue;
        if (m->node->stopping || c->is_resting) /* the server closes its connections before it stops the node */
            disconnect(c, client);
        else
            advance(c, node, client);
        if (client->stage != CLIENT_THINKING && c->observe) c->observe(c, node, client->sent_ms, NULL);
    }
    for (uint32_t node = 0; c->readers && node < s->options.nodes; node++) {
        const struct machine *m = sim_machine(s, node);
        if (m->up && !m->paused)
            strict_readers_step(c->readers, node, !m->node->stopping && !c->is_resting && !is_idle(c, node));
    }
}

void strict_clients_serve(struct strict_clients *c, uint32_t ms)
{
    for (uint32_t i = 0; i < ms; i += 2) {
        strict_clients_step(c);
        sim_run_ms(c->sim, 2);
    }
}

const struct strict_client *strict_clients_send(struct strict_clients *c, uint32_t node, uint32_t history,
                                                uint32_t count, struct strict_op op)
{
    struct strict_client *client = &c->clients[2 * node];
    REQUIRE(c->source == REQUESTS_SCRIPTED);
    disconnect(c, client);
    op.node = node;
    strict_workload_send(&c->workload, history, count, op, &client->request);
    send_request(c, node, client);
    return client;
}

static void disconnect_all(struct strict_clients *c)
{
    for (uint32_t i = 0; i < STRICT_CLIENTS; i++) disconnect(c, &c->clients[i]);
}

void strict_clients_conclude(struct strict_clients *c)
{
    struct sim *s = c->sim;
    const enum request_source source = c->source;
    const uint64_t deadline_ms = s->now_ms + FINAL_READS_MS_MAX;
    disconnect_all(c);
    c->source = REQUESTS_FINAL_READS;
    c->observe = NULL;
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        while (sim_is_up(s, node) && !is_idle(c, node) && !strict_workload_is_read_back(&c->workload, node)) {
            if (s->now_ms > deadline_ms) oracle_fail(s, node, "STRICT_AVAILABLE", "the final reads are refused");
            strict_clients_serve(c, 2);
        }
    }
    disconnect_all(c);
    strict_workload_check(&c->workload, s);
    c->source = source;
}

void strict_clients_release(struct strict_clients *c)
{
    strict_readers_free(c->readers);
    strict_workload_release(&c->workload);
}
