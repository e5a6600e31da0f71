/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/budget_clients.h"

#include "command/counter.h"
#include "node/context.h"
#include "sim/budgets/budget_model.h"
#include "sim/budgets/minority.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define LINK_KEY STRICT_KEY_PREFIX "latest step"
#define QUARTER (DECIMAL_ONE / 4)
#define GRANT_TTL_MS_MAX 4000u
#define GRANT_PAUSE_MS 150u /* so that at most 32 are used up at a time, which is all that a refund can go back to */
#define FINAL_READS (1 + MODEL_BUDGETS)
#define FINAL_READS_MS_MAX 30000u
#define COLLECTION_MS_MAX 300000u

/* What the clients know of a request. */
struct client_request {
    struct budget_step_sent first;
    decimal cost;
    int64_t remembered_until_ms; /* at least; 0: no step has run */
    uint32_t steps_before;       /* that had run when it was drawn */
    bool was_held, may_have_ended;
};

/* A step that has run, except those of minority.h. They are numbered from 1, in that order. */
struct logged_step {
    struct budget_step_sent sent;
    char *reply;
    int64_t now_ms;
    uint32_t node, link;
    bool is_acknowledged, needs_resend, has_effect;
};

struct budget_client {
    enum client_stage stage;
    struct sim_session session;
    uint64_t due_ms;
    struct budget_step_sent step;
    uint32_t logged; /* the step's number; 0: it has none */
    bool is_cut_off, is_final_read;
};

struct budget_clients {
    struct sim *sim;
    struct strict_clients *beside;
    const struct wrong_clocks *clocks;
    void (*has_written)(struct strict_clients *beside, uint32_t node);
    uint32_t think_ms_max, hold_ms_max, retention_ms;
    bool has_minority, has_caps, deletes, hoards; /* hoards: there are enough open holds for their sum to be cached */
    enum { DRAWING, READING_BACK, CONCLUDED } phase;
    struct budget_client clients[STRICT_CLIENTS];
    uint32_t read_back[STRICT_NODES_MAX];

    struct client_request *requests; /* from 1 */
    uint32_t requests_count, requests_cap;
    struct logged_step *steps;
    uint32_t steps_count, steps_cap;
    uint32_t deleted_by[MODEL_BUDGETS];     /* the latest step that may have */
    int64_t latest_ms, granted_ms;          /* when a step last ran, and a top-up with a TTL */
    struct model_plan plans[MODEL_BUDGETS]; /* the latest that was drawn with a start in the past */
    struct minority minority;
    uint32_t minority_checked; /* its requests */

    struct budget_model model;
    uint32_t checked, link; /* steps that the model has seen, and the last of them that may have written */
};

struct budget_clients *budget_clients_new(struct strict_clients *beside, const struct wrong_clocks *clocks,
                                          bool has_minority,
                                          void (*has_written)(struct strict_clients *beside, uint32_t node))
{
    struct sim *s = beside->sim;
    struct budget_clients *c = calloc(1, sizeof *c);
    REQUIRE(c);
    c->sim = s;
    c->beside = beside;
    c->clocks = clocks;
    c->has_written = has_written;
    c->has_minority = has_minority;
    c->has_caps = sim_random(s, 2) == 0;
    c->deletes = sim_random(s, 2) == 0;
    c->hoards = sim_random(s, 3) == 0;
    c->think_ms_max = 20u << sim_random(s, c->hoards ? 0 : 2);
    c->hold_ms_max = c->hoards ? 20000 : 500u << sim_random(s, 4);
    c->retention_ms = (1000u << sim_random(s, 4)) + 2 * wrong_clocks_tolerance_ms(clocks);
    return c;
}

void budget_clients_free(struct budget_clients *c)
{
    for (uint32_t i = 1; i <= c->steps_count; i++) free(c->steps[i].reply);
    budget_model_release(&c->model);
    free(c->steps);
    free(c->requests);
    free(c);
}

/* --- Drawing steps --- */

static struct budget_step_sent draw_budgets(struct sim *s, enum budget_action action)
{
    struct budget_step_sent step = { .action = action, .level = CONSISTENCY_STRICT };
    const uint32_t first = sim_random(s, MODEL_BUDGETS - 1), stride = 1 + sim_random(s, 1);
    step.count = budget_steps[action].names != NAMES_NONE;
    if (budget_steps[action].names == NAMES_SEVERAL) step.count += sim_random(s, 1) * sim_random(s, MODEL_BUDGETS - 1);
    for (uint32_t i = 0; i < step.count; i++) step.budgets[i] = (first + i * stride) % MODEL_BUDGETS;
    step.page_rows = action == BUDGET_LIST ? 1 + sim_random(s, MODEL_BUDGETS) : 4u << sim_random(s, 7);
    step.reads_usage = action != BUDGET_DELETE;
    return step;
}

static struct model_cap draw_cap(const struct budget_clients *c)
{
    struct sim *s = c->sim;
    if (!c->has_caps || sim_random(s, 3) == 0) return (struct model_cap){ 0 };
    return (struct model_cap){ true, DECIMAL_ONE * 10 * (sim_random(s, 3) == 0 ? sim_random(s, 6) : 3) };
}

/* Each attempt has other limits. The meter of each budget gets the step's amount. */
static void draw_usage(const struct budget_clients *c, struct budget_step_sent *step)
{
    struct sim *s = c->sim;
    const struct budget_step *kind = &budget_steps[step->action];
    step->limits_count = kind->has_limits && (!c->hoards || sim_random(s, 3) == 0) ? sim_random(s, STEP_LIMITS) : 0;
    for (uint32_t i = 0; i < step->limits_count; i++) {
        step->limit_costs[i] = sim_random(s, 2 + 2 * i);
        if (step->action == BUDGET_SETTLE && sim_random(s, 2) == 0) step->limit_costs[i] *= -1;
    }
    step->max_holds = kind->has_max_holds && sim_random(s, 5) == 0 ? 1 + sim_random(s, c->hoards ? 127 : 7) : 0;
    step->meters_count = kind->has_meters ? step->count : 0;
    step->metered = step->amount;
}

/* Differences between the attempts of a step. */
static void draw_variation(struct sim *s, struct budget_step_sent *step)
{
    const struct budget_step *kind = &budget_steps[step->action];
    const enum step_flaw flaw = (enum step_flaw)(1 + sim_random(s, FLAW_KINDS - 2));
    const uint32_t variation = sim_random(s, 31);
    step->limit_flaw = kind->has_limits && variation == 0 ? flaw : FLAW_NONE;
    step->meter_flaw = kind->has_meters && variation == 1 ? flaw : FLAW_NONE;
    if (variation == 2) step->meters_count /= 2;
    if (variation == 3) step->metered += QUARTER;
    step->reverses_meters = sim_random(s, 1) == 0;
}

static struct budget_step_sent draw_request(struct budget_clients *c, enum budget_action action)
{
    struct sim *s = c->sim;
    struct budget_step_sent step = draw_budgets(s, action);
    step.request = ++c->requests_count;
    step.amount =
        action == BUDGET_RESERVE && c->hoards ? QUARTER * (sim_random(s, 7) == 0) : QUARTER * sim_random(s, 16);
    step.cap = draw_cap(c);
    if (action == BUDGET_RESERVE) step.ttl_ms = 1 + sim_random(s, c->hold_ms_max);
    if (action == BUDGET_TOPUP && sim_random(s, 1) == 0) step.ttl_ms = 1 + sim_random(s, GRANT_TTL_MS_MAX);
    if (action == BUDGET_TOPUP) step.amount *= step.ttl_ms == 0 && sim_random(s, 4) == 0 ? -2 : 3;
    draw_usage(c, &step);
    c->requests = sim_grow(c->requests, &c->requests_cap, step.request, sizeof *c->requests);
    c->requests[step.request] =
        (struct client_request){ .first = step, .cost = QUARTER * sim_random(s, 24), .steps_before = c->steps_count };
    return step;
}

/* The current period mostly ends within seconds, or the plan starts then. Some steps repeat the current plan. */
static struct budget_step_sent draw_allowance(struct budget_clients *c)
{
    static const int64_t periods_ms[] = { HOUR_MS, DAY_MS, 7 * DAY_MS };
    struct sim *s = c->sim;
    struct budget_step_sent step = draw_budgets(s, BUDGET_SET);
    struct model_plan *current = &c->plans[step.budgets[0]];
    step.plan = *current;
    if (current->period_ms > 0 && sim_random(s, 7) == 0) return step;
    step.plan.amount = DECIMAL_ONE * 5 * sim_random(s, 6) << sim_random(s, 2);
    step.plan.period_ms = periods_ms[sim_random(s, 2)];
    step.plan.start_ms = (int64_t)(sim_true_ms(s) + sim_random(s, 3000));
    if (sim_random(s, 2) == 0) return step;
    step.plan.start_ms -= step.plan.period_ms * (1 + sim_random(s, 6));
    *current = step.plan;
    return step;
}

static struct budget_step_sent draw_read(const struct budget_clients *c)
{
    struct budget_step_sent step = draw_budgets(c->sim, BUDGET_GET);
    if (sim_random(c->sim, 1) == 0) step.cap = (struct model_cap){ true, draw_cap(c).amount };
    return step;
}

/* A number up to `count`, mostly one of the latest. */
static uint32_t draw_recent(struct sim *s, uint32_t count)
{
    return count - sim_random(s, (uint32_t)lesser(count - 1, 4u << sim_random(s, sim_random(s, 8))));
}

/* A further step of a reservation in any order, or the refund of a request. */
static struct budget_step_sent draw_sequel(struct budget_clients *c)
{
    static const enum budget_action actions[] = { BUDGET_SETTLE, BUDGET_SETTLE, BUDGET_SETTLE,  BUDGET_RENEW,
                                                  BUDGET_RENEW,  BUDGET_REFUND, BUDGET_RELEASE, BUDGET_RESERVE };
    struct sim *s = c->sim;
    const struct client_request *q = &c->requests[draw_recent(s, c->requests_count)];
    while (q > &c->requests[1] && !q->was_held && sim_random(s, 7) > 0) q--;
    struct budget_step_sent step = q->first;
    if (step.action == BUDGET_CHARGE && sim_random(s, 3) == 0) step.action = BUDGET_REFUND;
    if (step.action == BUDGET_RESERVE) step.action = actions[sim_random(s, sizeof actions / sizeof *actions - 1)];
    if (step.action != q->first.action) step.amount = step.action == BUDGET_SETTLE ? q->cost : q->cost / 2;
    draw_usage(c, &step);
    if (step.action == q->first.action) return step;
    step.ttl_ms = step.action == BUDGET_RENEW ? 1 + sim_random(s, c->hold_ms_max) : 0;
    if (step.action != BUDGET_REFUND && q->was_held && sim_random(s, 1) == 0) step.count = 1;
    return step;
}

/* Of a recent top-up, in some of its budgets. */
static struct budget_step_sent draw_revocation(struct budget_clients *c)
{
    const struct client_request *q = &c->requests[draw_recent(c->sim, c->requests_count)];
    while (q > &c->requests[1] && q->first.action != BUDGET_TOPUP) q--;
    struct budget_step_sent step = q->first.action == BUDGET_TOPUP ? q->first : draw_request(c, BUDGET_TOPUP);
    step.action = BUDGET_REVOKE;
    step.count = 1 + sim_random(c->sim, step.count - 1);
    return step;
}

static struct budget_step_sent draw_step(struct budget_clients *c)
{
    struct sim *s = c->sim;
    for (uint32_t i = c->steps_count; i > 0 && i + 64 > c->steps_count; i--) {
        if (!c->steps[i].needs_resend || sim_random(s, 1) == 0) continue;
        c->steps[i].needs_resend = sim_random(s, 3) == 0; /* this node may refuse it */
        return c->steps[i].sent;
    }
    const uint32_t percent = sim_random(s, 99);
    if (percent < 20 || c->requests_count == 0 || (c->hoards && sim_random(s, 3) > 0))
        return draw_request(c, BUDGET_RESERVE);
    if (percent < 55) return draw_sequel(c);
    if (percent < 58) return draw_revocation(c);
    if (percent < 68) return draw_request(c, BUDGET_CHARGE);
    if (percent < 76) return draw_request(c, BUDGET_TOPUP);
    if (percent < 78) return draw_request(c, BUDGET_REFUND);
    if (percent < 82) return draw_allowance(c);
    if (percent < 90 || c->steps_count == 0) return draw_read(c);
    if (percent < 91) return draw_budgets(s, sim_random(s, 1) == 0 ? BUDGET_LIST : BUDGET_HISTORY);
    if (percent < 92 && c->deletes && sim_random(s, 1) == 0) return draw_budgets(s, BUDGET_DELETE);
    struct budget_step_sent again = c->steps[draw_recent(s, c->steps_count)].sent;
    if (sim_random(s, 7) == 0) again.amount += QUARTER;
    return again;
}

/* --- Running steps --- */

/* Whether the reference says what the step does now. Its client gives up otherwise. */
static bool is_defined(const struct budget_clients *c, const struct budget_step_sent *step, int64_t now_ms)
{
    if (minority_has_step(step))
        return minority_age_ms(&c->minority, c->sim, step) + 2 * wrong_clocks_tolerance_ms(c->clocks) < c->retention_ms;
    if (step->request == 0) return true;
    const struct client_request *q = &c->requests[step->request];
    for (uint32_t i = 0; i < q->first.count && q->first.count > 1; i++) {
        if (c->deleted_by[q->first.budgets[i]] > q->steps_before) return false;
    }
    if (step->action == BUDGET_TOPUP) return step->ttl_ms == 0 || now_ms >= c->granted_ms + GRANT_PAUSE_MS;
    if (step->action == BUDGET_REVOKE) return true;
    return q->first.action == BUDGET_REFUND || q->remembered_until_ms == 0 || now_ms < q->remembered_until_ms;
}

static void note_step(struct budget_clients *c, const struct budget_step_sent *step, int64_t now_ms)
{
    c->latest_ms = now_ms;
    if (step->action == BUDGET_DELETE) c->deleted_by[step->budgets[0]] = c->steps_count;
    if (step->action == BUDGET_TOPUP && step->ttl_ms > 0) c->granted_ms = now_ms;
    if (step->request == 0) return;
    struct client_request *q = &c->requests[step->request];
    const bool ends = step->action == BUDGET_SETTLE || step->action == BUDGET_RELEASE;
    if (q->remembered_until_ms == 0 || (ends && q->remembered_until_ms > now_ms + c->retention_ms))
        q->remembered_until_ms = now_ms + c->retention_ms;
    q->may_have_ended |= ends;
}

static void acknowledge(struct budget_clients *c, struct logged_step *step)
{
    step->is_acknowledged = true;
    if (strncmp(step->reply, "held", 4) != 0) return;
    struct client_request *q = &c->requests[step->sent.request];
    const int64_t until_ms = step->now_ms + step->sent.ttl_ms + c->retention_ms;
    q->was_held = true;
    if (!q->may_have_ended && until_ms > q->remembered_until_ms) q->remembered_until_ms = until_ms;
}

/* Returns the link, and replaces it by `number` unless that is 0. */
static uint32_t swap_link(struct command_context *context, uint32_t number)
{
    const struct key key = command_key(context, bytes_of_text(LINK_KEY));
    const struct change change = { .kind = CHANGE_SET, .amount = number, .ttl = TTL_CHANGE_PERSIST };
    struct read_result link;
    REQUIRE(command_peek(context, key, &link) == ERR_OK);
    if (number > 0) REQUIRE(command_apply(context, key, &change, &(struct changed){ 0 }) == ERR_OK);
    return (uint32_t)link.value;
}

/* Takes over the reply. */
static uint32_t log_step(struct budget_clients *c, struct budget_client *client, char *reply, int64_t now_ms)
{
    const uint32_t number = ++c->steps_count, node = client->session.node;
    const uint32_t link = swap_link(&client->session.context, budget_steps[client->step.action].writes ? number : 0);
    c->steps = sim_grow(c->steps, &c->steps_cap, number, sizeof *c->steps);
    c->steps[number] = (struct logged_step){ client->step, reply, now_ms, .node = node, .link = link };
    note_step(c, &client->step, now_ms);
    sim_trace(c->sim, node, "budget step: number, link", number, link);
    return number;
}

static void end_step(struct budget_clients *c, uint32_t node, struct budget_client *client, bool is_acknowledged)
{
    if (client->logged > 0) c->steps[client->logged].needs_resend = !is_acknowledged;
    if (client->logged > 0 && is_acknowledged) acknowledge(c, &c->steps[client->logged]);
    if (minority_has_step(&client->step) && is_acknowledged) minority_acknowledge(&c->minority, &client->step);
    c->read_back[node] += client->is_final_read && is_acknowledged;
    client->logged = 0;
    client->stage = CLIENT_THINKING;
    client->due_ms = c->sim->now_ms + 1 + sim_random(c->sim, c->think_ms_max);
}

/* A step waits while its node's clock is behind that of an earlier step, since the reference leaves that case open. */
static void execute(struct budget_clients *c, uint32_t node, struct budget_client *client)
{
    struct sim_session *session = &client->session;
    const struct budget_step_sent *step = &client->step;
    const int64_t now_ms = (int64_t)sim_expiry_clock_ms(c->sim, node);
    const bool has_time = wrong_clocks_check(c->clocks, node, step->level == CONSISTENCY_STRICT);
    if ((has_time && now_ms < c->latest_ms) || gate_is_closed(keyspace_merge_gate(session->service.keyspace))) return;
    char *reply = has_time && is_defined(c, step, now_ms) ? budget_step_run(&session->context, step) : NULL;
    client->stage = CLIENT_HELD;
    if (!reply) {
        end_step(c, node, client, false);
        waits_drop_outcome(&session->context);
    } else if (minority_has_step(step)) {
        sim_trace(c->sim, node, step->action == BUDGET_SETTLE ? "settle: request, level" : "reserve: request, level",
                  step->request, step->level);
        if (!strchr(reply, '=')) oracle_fail(c->sim, node, "BUDGET_MINORITY", "a step fails with %s", reply);
        free(reply);
    } else {
        client->logged = log_step(c, client, reply, now_ms);
    }
    if (client->stage == CLIENT_HELD && budget_steps[step->action].writes) c->has_written(c->beside, node);
    sim_session_end_feed(session);
}

static void send_next(struct budget_clients *c, uint32_t node, struct budget_client *client)
{
    struct sim *s = c->sim;
    const uint32_t read = c->read_back[node];
    client->is_final_read = c->phase == READING_BACK;
    if (client->is_final_read) {
        if (client != &c->clients[2 * node] || read == FINAL_READS) return;
        client->step = draw_budgets(s, read < MODEL_BUDGETS ? BUDGET_HISTORY : BUDGET_LIST);
        client->step.budgets[0] = read % MODEL_BUDGETS;
    } else if (!c->has_minority || sim_random(s, client->is_cut_off ? 1 : 3) > 0 ||
               !minority_draw(&c->minority, s, client->is_cut_off, &client->step)) {
        client->step = draw_step(c);
        draw_variation(s, &client->step);
    }
    client->stage = CLIENT_WAITING;
    budget_step_send(&client->session, s, node, &client->step);
    client->session.service.budget_id_retention_ms = c->retention_ms;
}

/* The node may crash in any stage. */
static void advance(struct budget_clients *c, uint32_t node, struct budget_client *client)
{
    struct sim *s = c->sim;
    struct sim_session *session = &client->session;
    const bool is_due = s->now_ms >= client->due_ms;
    if (client->stage == CLIENT_THINKING && is_due) send_next(c, node, client);
    const bool is_strict = client->step.level == CONSISTENCY_STRICT;
    if (client->stage == CLIENT_WAITING) {
        const enum request_verdict verdict = sim_session_poll(session);
        if (verdict == ADMIT_WAIT) return;
        if (is_strict) client->is_cut_off = verdict != ADMIT_RUN;
        client->stage = CLIENT_RUNNING;
        client->due_ms = s->now_ms + (sim_random(s, 199) == 0 ? sim_random(s, c->beside->script_ms_max) : 0);
        if (verdict != ADMIT_RUN) end_step(c, node, client, false);
    } else if (client->stage == CLIENT_RUNNING && is_due) {
        execute(c, node, client);
    } else if (client->stage == CLIENT_HELD) {
        const enum reply_verdict verdict = sim_session_reply(session);
        if (verdict == REPLIES_WAIT) return;
        if (!is_strict && flush_acknowledged(&sim_machine(s, node)->flush.state) < session->context.wait_commit) return;
        client->is_cut_off |= verdict != REPLIES_LEAVE;
        end_step(c, node, client, verdict == REPLIES_LEAVE);
    }
}

static void disconnect(struct budget_clients *c, uint32_t node, struct budget_client *client)
{
    sim_session_close(&client->session);
    if (client->stage != CLIENT_THINKING) end_step(c, node, client, false);
}

static bool is_idle(const struct budget_clients *c, uint32_t node)
{
    return c->beside->idle_nodes >> node & 1;
}

void budget_clients_step(struct budget_clients *c)
{
    for (uint32_t i = 0; i < 2 * c->sim->options.nodes; i++) {
        const uint32_t node = i / 2;
        const struct machine *m = sim_machine(c->sim, node);
        struct budget_client *client = &c->clients[i];
        if (!sim_session_is_open(&client->session)) disconnect(c, node, client);
        if (!m->up || m->paused) continue;
        if (m->node->stopping || c->beside->is_resting || c->phase == CONCLUDED || is_idle(c, node))
            disconnect(c, node, client);
        else
            advance(c, node, client);
    }
}

/* --- Checks --- */

static void check_step(struct budget_clients *c, uint32_t number)
{
    struct sim *s = c->sim;
    const struct logged_step *step = &c->steps[number];
    const struct budget_step *kind = &budget_steps[step->sent.action];
    if (step->link != c->link)
        oracle_fail(s, step->node, "STRICT", "budget step %u follows step %u, and not %u", number, step->link, c->link);
    if (kind->writes) c->link = number;
    const uint32_t periods = c->model.budgets[0].credit.past_count;
    budget_model_check(&c->model, s, step->node, &step->sent, step->now_ms, step->reply);
    s->tally->checks[CHECK_BUDGET_UNKNOWN] += !step->is_acknowledged;
    s->tally->checks[CHECK_BUDGET_PERIOD] += c->model.budgets[0].credit.past_count > periods;
}

/* Steps after the last acknowledged one may yet take effect. */
static void check_steps(struct budget_clients *c)
{
    uint32_t last = c->steps_count;
    c->model.tally = c->sim->tally;
    while (last > c->checked && !c->steps[last].is_acknowledged) last--;
    for (uint32_t i = last; i > c->checked; i--) {
        struct logged_step *step = &c->steps[i];
        step->has_effect |= step->is_acknowledged;
        if (step->has_effect) c->steps[step->link].has_effect = true;
    }
    while (c->checked < last) {
        if (c->steps[++c->checked].has_effect) check_step(c, c->checked);
    }
}

void budget_clients_conclude(struct budget_clients *c)
{
    struct sim *s = c->sim;
    const uint64_t deadline_ms = s->now_ms + FINAL_READS_MS_MAX;
    c->phase = READING_BACK;
    memset(c->read_back, 0, sizeof c->read_back);
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        while (sim_is_up(s, node) && !is_idle(c, node) && c->read_back[node] < FINAL_READS) {
            if (s->now_ms > deadline_ms) oracle_fail(s, node, "STRICT_AVAILABLE", "the final reads are refused");
            sim_run_ms(s, 10);
        }
    }
    c->phase = CONCLUDED;
    budget_clients_step(c);
    check_steps(c);
}

static void find_record(void *context, const struct visit *visit)
{
    if (visit->name.len == 0) return;
    for (struct bytes rest = name_decode(visit->name).key; rest.len > 0; rest = bytes_after(rest, 1))
        *(bool *)context |= bytes_starts_with(rest, ":request:") || bytes_starts_with(rest, ":ended:");
}

static bool stores_no_record(struct sim *s)
{
    bool is_found = false;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        struct walk walk = { 0 };
        while (!is_found && keyspace_walk(node_keyspace(sim_node(s, i)), &walk, 4, find_record, &is_found)) continue;
    }
    return !is_found;
}

/* Entries above `complete` are never removed once their owner has lost them (docs/internals/GC.md). */
static bool has_incomplete_replica(const struct node *n)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        const struct replica_version *version = replicas_version(n->replicas, i);
        if (version->complete < version->known && i != n->own && !link_of_owner(n, i)) return true;
    }
    return false;
}

void budget_clients_check_idle(struct budget_clients *c)
{
    struct sim *s = c->sim;
    minority_check(&c->minority, s);
    c->minority_checked = c->minority.count;
    for (uint32_t waited_ms = 0; !stores_no_record(s); waited_ms += 2000) {
        if (waited_ms > COLLECTION_MS_MAX && has_incomplete_replica(sim_node(s, 0))) return;
        if (waited_ms > COLLECTION_MS_MAX) oracle_fail(s, 0, "BUDGET_FORGETS", "requests still take memory");
        sim_run_ms(s, 2000);
    }
    s->tally->checks[CHECK_BUDGET_FORGETS]++;
}

void budget_clients_resume(struct budget_clients *c)
{
    c->phase = DRAWING;
}

bool budget_clients_need_ids(const struct budget_clients *c)
{
    return c->minority_checked < c->minority.count;
}
