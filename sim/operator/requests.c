/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/operator/requests.h"

#include "command/meter/meters.h"
#include "command/meter/peer_ack.h"
#include "sim/budgets/budget_step.h"
#include "sim/shorthands.h"
#include "sim/world/world.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define METER_NAME "usage"
#define RETENTION_MS (7 * DAY_MS)

static uint32_t draw(struct requests *r, uint32_t below)
{
    return (uint32_t)random_below(&r->random, below);
}

uint32_t nodes_pick(struct random *random, uint32_t nodes)
{
    REQUIRE(nodes != 0);
    for (uint64_t skipped = random_below(random, nodes_count(nodes)); skipped > 0; skipped--) nodes &= nodes - 1;
    return (uint32_t)__builtin_ctz(nodes);
}

void requests_init(struct requests *r, struct sim *s)
{
    r->sim = r->history.sim = s;
    random_init(&r->random, s->options.seed * 49979687 + 41);
    r->meter_level = draw(r, 2) == 0 ? CONSISTENCY_LOCAL : CONSISTENCY_EXACT;
    r->first_minute_ms = sim_true_ms(s) / DAY_MS * DAY_MS - DAY_MS;
}

/* --- Sending --- */

static void admit(struct requests *r, struct requester *c, enum request_kind kind)
{
    const enum consistency level = kind == REQUEST_CHARGE  ? CONSISTENCY_STRICT
                                   : kind == REQUEST_LIMIT ? CONSISTENCY_EXACT
                                                           : r->meter_level;
    c->stage = REQUEST_WAITING;
    (void)sim_session_send(&c->session, (struct request_profile){ level, USES_ALL_VALUES, .writes = kind != REQUEST_SUM,
                                                                  .may_be_replay = kind == REQUEST_EVENT });
}

static void request_confirmation(struct requests *r, struct requester *c)
{
    char end[24];
    snprintf(end, sizeof end, "%" PRIu64, r->first_minute_ms + EVENTS_MAX * MINUTE_MS);
    c->stage = REQUEST_CONFIRMING;
    sim_machine(r->sim, c->session.node)->confirmation.has_ended = false;
    sim_event(r->sim, c->session.node,
              &(struct event){
                  .kind = EVENT_ADMIN_REQUEST,
                  .as.admin = { .kind = ADMIN_CONFIRM, .ticket = CONFIRMATION_TICKET, .name = bytes_of_text(end) } });
}

static void send_to(struct requests *r, uint32_t node, enum request_kind kind, uint32_t item)
{
    struct requester *c = &r->clients[node][kind];
    if (c->stage != REQUEST_NONE) return;
    budget_session_open(&c->session, r->sim, node);
    c->session.service.meter_id_retention_ms = RETENTION_MS;
    c->item = item;
    c->sent_ms = sim_now_ms(r->sim);
    if (kind == REQUEST_SUM)
        request_confirmation(r, c);
    else
        admit(r, c, kind);
}

static uint32_t draw_quota(struct requests *r, bool is_budget, uint32_t site)
{
    struct usage_history *h = &r->history;
    const uint32_t old = draw(r, 2 * h->quotas_count + 1);
    if (old < h->quotas_count && h->quotas[old].is_budget == is_budget && h->quotas[old].site == site) return old;
    REQUIRE(h->quotas_count < QUOTAS_MAX);
    h->quotas[h->quotas_count] = (struct quota){ .is_budget = is_budget, .site = site };
    return h->quotas_count++;
}

static uint32_t draw_event(struct requests *r)
{
    struct usage_history *h = &r->history;
    const bool is_new = h->events_count == 0 || (h->events_count < EVENTS_MAX && draw(r, 2) == 0);
    return is_new ? h->events_count++ : draw(r, h->events_count);
}

void requests_send(struct requests *r, enum request_kind kind, uint32_t site, uint32_t nodes)
{
    if (nodes == 0) return;
    if (kind == REQUEST_EVENT || kind == REQUEST_SUM) {
        const uint32_t node = nodes_pick(&r->random, nodes);
        send_to(r, node, kind, kind == REQUEST_EVENT ? draw_event(r) : 0);
        return;
    }
    const uint32_t quota = draw_quota(r, kind == REQUEST_CHARGE, site);
    FOR_EACH_NODE (node, nodes) send_to(r, node, kind, quota);
}

/* --- Running admitted requests. Each function returns whether its request has succeeded. --- */

static bool charge(struct requests *r, struct requester *c)
{
    const struct budget_step_sent step = { .action = BUDGET_CHARGE,
                                           .level = CONSISTENCY_STRICT,
                                           .request = ++r->request_ids,
                                           .budgets = { c->item },
                                           .count = 1,
                                           .amount = DECIMAL_ONE,
                                           .cap = { true, DECIMAL_ONE } };
    char *reply = budget_step_run(&c->session.context, &step);
    const bool is_charged = reply && strstr(reply, budget_state_name(BUDGET_IS_CHARGED));
    free(reply);
    return is_charged;
}

static bool call_limit(struct requester *c)
{
    char name[24];
    snprintf(name, sizeof name, "limit:%u", c->item);
    struct limit_batch batch = { .count = 1,
                                 .items = { { .key.name = bytes_of_text(name), .request = { 1, DAY_MS, 1 } } } };
    return command_limit(&c->session.context, &batch) == ERR_OK && batch.items[0].result.is_allowed;
}

static bool record_event(const struct requests *r, struct requester *c)
{
    struct command_context *context = &c->session.context;
    const struct meter_event event = {
        .amount = DECIMAL_ONE, .at_ms = r->first_minute_ms + c->item * MINUTE_MS, .has_id = true, .id.low = c->item + 1
    };
    struct record_result result;
    if (command_record(context, command_key(context, bytes_of_text(METER_NAME)), &event, &result) != ERR_OK)
        return false;
    command_await_peer(context);
    return true;
}

/* The members have confirmed the range. Succeeds if the answer is complete. */
static bool read_sums(const struct requests *r, struct requester *c)
{
    struct command_context *context = &c->session.context;
    uint64_t bounds_ms[EVENTS_MAX + 1];
    decimal sums[EVENTS_MAX];
    for (uint32_t i = 0; i <= EVENTS_MAX; i++) bounds_ms[i] = r->first_minute_ms + i * MINUTE_MS;
    struct meter_query query = { .range = { STEP_MINUTE, STEP_NONE, EVENTS_MAX, bounds_ms, sums },
                                 .completeness = COMPLETE };
    enum err err = ERR_PARTIAL;
    while (err == ERR_PARTIAL) err = command_usage(context, command_key(context, bytes_of_text(METER_NAME)), &query);
    REQUIRE(err == ERR_OK);
    if (query.completeness == COMPLETE) usage_history_check_sums(&r->history, c->session.node, c->sent_ms, sums);
    return query.completeness == COMPLETE;
}

static void execute(struct requests *r, struct requester *c, enum request_kind kind)
{
    if (gate_is_closed(keyspace_merge_gate(c->session.service.keyspace))) return;
    c->has_succeeded = kind == REQUEST_CHARGE  ? charge(r, c)
                       : kind == REQUEST_LIMIT ? call_limit(c)
                       : kind == REQUEST_EVENT ? record_event(r, c)
                                               : read_sums(r, c);
    c->stage = REQUEST_HELD;
    sim_session_end_feed(&c->session);
}

/* --- Replies --- */

static void take_reply(struct requests *r, struct requester *c, enum request_kind kind)
{
    static const char *const events[REQUEST_KINDS] = { "charge: quota, is granted", "limit: quota, is granted",
                                                       "record: event, is accepted", "sum: -, is complete" };
    const uint32_t node = c->session.node;
    sim_trace(r->sim, node, events[kind], c->item, c->has_succeeded);
    c->stage = REQUEST_NONE;
    if (!c->has_succeeded) return;
    r->served[kind] |= 1u << node;
    if (kind == REQUEST_CHARGE || kind == REQUEST_LIMIT) usage_history_note_grant(&r->history, c->item, node);
    if (kind == REQUEST_EVENT) usage_history_note_event(&r->history, c->item);
}

static void advance(struct requests *r, struct requester *c, enum request_kind kind)
{
    const struct machine *m = sim_machine(r->sim, c->session.node);
    if (c->stage == REQUEST_CONFIRMING && m->confirmation.has_ended) {
        c->stage = REQUEST_NONE;
        if (m->confirmation.result == ADMIN_RESULT_DONE) admit(r, c, kind);
    }
    if (c->stage == REQUEST_WAITING) {
        const enum request_verdict verdict = sim_session_poll(&c->session);
        if (verdict == ADMIT_RUN) execute(r, c, kind);
        if (verdict != ADMIT_RUN && verdict != ADMIT_WAIT) c->stage = REQUEST_NONE;
    } else if (c->stage == REQUEST_HELD) {
        const enum reply_verdict verdict = sim_session_reply(&c->session);
        if (verdict == REPLIES_UNCONFIRMED) c->stage = REQUEST_NONE;
        if (verdict == REPLIES_LEAVE && flush_acknowledged(&m->flush.state) >= c->session.context.wait_commit)
            take_reply(r, c, kind);
    }
}

static void close_client(struct requester *c)
{
    sim_session_close(&c->session);
    c->stage = REQUEST_NONE;
}

uint32_t requests_step(struct requests *r)
{
    uint32_t busy = 0;
    for (uint32_t node = 0; node < r->sim->options.nodes; node++) {
        for (enum request_kind kind = 0; kind < REQUEST_KINDS; kind++) {
            struct requester *c = &r->clients[node][kind];
            if (c->stage == REQUEST_NONE) continue;
            if (sim_session_is_open(&c->session))
                advance(r, c, kind);
            else
                close_client(c);
            if (c->stage != REQUEST_NONE) busy |= 1u << node;
        }
    }
    return busy;
}

void requests_disconnect(struct requests *r, uint32_t node)
{
    for (enum request_kind kind = 0; kind < REQUEST_KINDS; kind++) close_client(&r->clients[node][kind]);
}
