/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/budget_clients.h"

#include "command/counter.h"
#include "node/context.h"
#include "sim/budgets/attempts.h"
#include "sim/budgets/budget_model.h"
#include "sim/budgets/leaks.h"
#include "sim/budgets/minority.h"
#include "sim/ledger/expected_rows.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define LINK_KEY STRICT_KEY_PREFIX "latest step"
#define QUARTER (DECIMAL_ONE / 4)
#define GRANT_TTL_MS_MAX 4000u
#define GRANT_PAUSE_MS 150u /* so that at most 32 are used up at a time, which is all that a refund can go back to */
#define FINAL_READS (1 + MODEL_BUDGETS)
#define FINAL_READS_MS_MAX 30000u

/* What the clients know of a request. */
struct client_request {
    struct budget_step_sent first;
    decimal cost;
    int64_t remembered_until_ms; /* at least; 0: no step has run */
    uint32_t steps_before;       /* that had run when it was drawn */
    uint32_t attempts;           /* of all its steps */
    bool was_held, may_have_ended;
};

/* A step that has run, except those of minority.h. They are numbered from 1, in that order. */
struct logged_step {
    struct budget_step_sent sent;
    char *reply;
    int64_t now_ms;
    struct attempt_run run;
    uint32_t link;
    bool is_linked; /* it has replaced the link */
    bool needs_resend, has_effect;
    struct ledger_mode mode;
};

struct budget_client {
    enum client_stage stage;
    struct sim_session session;
    uint64_t due_ms;
    struct budget_step_sent step;
    uint32_t attempt, mark;
    uint32_t logged; /* the step's number; 0: it has none */
    bool is_cut_off, is_final_read;
};

struct budget_runner {
    struct budget_clients *clients;
    uint32_t node;
};

struct budget_clients {
    struct sim *sim;
    struct strict_clients *beside;
    const struct wrong_clocks *clocks;
    void (*has_written)(struct strict_clients *beside, uint32_t node);
    struct budget_habits habits;
    uint32_t hold_ms_max, retention_ms;
    bool has_minority, has_caps, deletes, hoards; /* hoards: there are enough open holds for their sum to be cached */
    enum { DRAWING, READING_BACK, CONCLUDED } phase;
    struct budget_client clients[STRICT_CLIENTS];
    struct budget_runner runners[STRICT_NODES_MAX];
    uint32_t read_back[STRICT_NODES_MAX];
    struct attempts attempts;

    struct client_request *requests; /* from 1 */
    uint32_t requests_count, requests_cap;
    struct logged_step *steps;
    uint32_t steps_count, steps_cap;
    uint32_t deleted_by[MODEL_BUDGETS];     /* the latest step that may have */
    int64_t latest_ms, granted_ms;          /* when a step last ran, and a top-up with a TTL */
    struct model_plan plans[MODEL_BUDGETS]; /* the latest that was drawn with a start in the past */
    bool has_plan[MODEL_BUDGETS];           /* a `set` has been acknowledged */
    struct minority minority;
    uint32_t minority_checked; /* its requests */

    struct budget_model model;
    uint32_t checked, link; /* steps that the model has seen, and the last of them that may have written */

    struct consumer *consumer; /* NULL: the ledger stays off */
    struct expected_rows expected_rows;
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
    c->habits.think_ms_max = 20u << sim_random(s, c->hoards ? 0 : 2);
    c->hold_ms_max = c->hoards ? 20000 : 500u << sim_random(s, 4);
    c->retention_ms = (1000u << sim_random(s, 4)) + 2 * wrong_clocks_tolerance_ms(clocks);
    c->habits.older_nodes = sim_random(s, 3) == 0 ? sim_random(s, UINT8_MAX) : 0;
    c->habits.mark_one_in = 4 * sim_random(s, 3);
    c->habits.return_one_in = 16 * sim_random(s, 2);
    for (uint32_t i = 0; i < STRICT_NODES_MAX; i++) c->runners[i] = (struct budget_runner){ c, i };
    return c;
}

struct budget_habits *budget_clients_habits(struct budget_clients *c)
{
    return &c->habits;
}

/* A refusal would leave open whether a reservation of minority.h has failed. */
void budget_clients_add_consumer(struct budget_clients *c, uint32_t home_nodes)
{
    const unsigned options = CONSUMER_SWITCHES | CONSUMER_SUMMARIZES | (c->has_minority ? 0 : CONSUMER_REFUSES);
    c->consumer = consumer_new(c->sim, home_nodes, options);
}

void budget_clients_free(struct budget_clients *c)
{
    if (c->consumer) consumer_free(c->consumer);
    expected_rows_release(&c->expected_rows);
    for (uint32_t i = 1; i <= c->steps_count; i++) free(c->steps[i].reply);
    for (uint32_t i = 0; i < STRICT_CLIENTS; i++) command_end_forward(&c->clients[i].session.context);
    attempts_release(&c->attempts);
    budget_model_release(&c->model);
    free(c->steps);
    free(c->requests);
    free(c);
}

/* --- Drawing steps --- */

static bool occurs(struct sim *s, uint32_t one_in)
{
    return one_in > 0 && sim_random(s, one_in - 1) == 0;
}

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
    step.is_to_topups = sim_random(s, 1) == 0;
    draw_usage(c, &step);
    c->requests = sim_grow(c->requests, &c->requests_cap, step.request, sizeof *c->requests);
    c->requests[step.request] =
        (struct client_request){ .first = step, .cost = QUARTER * sim_random(s, 24), .steps_before = c->steps_count };
    return step;
}

static struct budget_step_sent draw_covered_charge(struct budget_clients *c)
{
    struct budget_step_sent step = draw_request(c, BUDGET_CHARGE);
    step.cap = (struct model_cap){ true, DECIMAL_ONE * 1000000 };
    step.limits_count = step.max_holds = 0;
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

/* As a webhook may send it: with a restart, at the renewal, or with one of a few recent times of events. Only a budget
 * that is never deleted is known to have a plan. */
static struct budget_step_sent draw_plan_change(struct budget_clients *c)
{
    struct sim *s = c->sim;
    struct budget_step_sent step = draw_allowance(c);
    const struct model_plan *current = &c->plans[step.budgets[0]];
    const int64_t now_ms = (int64_t)sim_true_ms(s);
    if (sim_random(s, 2) == 0) return step;
    if (sim_random(s, 1) == 0) step.as_of_ms = (now_ms - (int64_t)HOUR_MS - sim_random(s, 3000)) / 2000 * 2000;
    step.start = sim_random(s, 3) > 0 ? MODEL_START_RESTART : MODEL_START_PLAIN;
    if (sim_random(s, 1) == 0) step.plan.start_ms = (now_ms + 1000 - sim_random(s, 4000)) / 500 * 500;
    if (current->period_ms > 0 && sim_random(s, 3) == 0)
        step.plan.start_ms =
            current->start_ms +
            current->period_ms * ((now_ms - current->start_ms) / current->period_ms + sim_random(s, 1));
    if (!c->has_plan[step.budgets[0]] || c->deletes || sim_random(s, 3) > 0) return step;
    step.start = MODEL_START_AT_RENEWAL;
    step.plan.start_ms = 0;
    return step;
}

static struct budget_step_sent draw_import(struct budget_clients *c)
{
    struct sim *s = c->sim;
    struct budget_step_sent step = draw_allowance(c);
    step.action = BUDGET_IMPORT;
    step.updates = sim_random(s, 1) == 0;
    step.is_dry_run = sim_random(s, 3) == 0;
    step.period_spent = DECIMAL_ONE * 10 * sim_random(s, 3);
    step.amount = DECIMAL_ONE * 5 * sim_random(s, 3) - 5 * DECIMAL_ONE;
    return step;
}

static struct budget_step_sent draw_listing(struct sim *s)
{
    struct budget_step_sent step = draw_budgets(s, sim_random(s, 1) == 0 ? BUDGET_LIST : BUDGET_HISTORY);
    step.has_bound = sim_random(s, 1) == 0;
    step.amount = DECIMAL_ONE * sim_random(s, 30);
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
    if (occurs(s, c->steps_count < 4 ? 4 : 100)) return draw_import(c);
    if (percent < 20 || c->requests_count == 0 || (c->hoards && sim_random(s, 3) > 0))
        return draw_request(c, BUDGET_RESERVE);
    if (percent < 55) return draw_sequel(c);
    if (percent < 58) return draw_revocation(c);
    if (percent < 68) return draw_request(c, BUDGET_CHARGE);
    if (percent < 76) return draw_request(c, BUDGET_TOPUP);
    if (percent < 78) return draw_request(c, BUDGET_REFUND);
    if (percent < 84) return draw_plan_change(c);
    if (percent < 90 || c->steps_count == 0) return draw_read(c);
    if (percent < 91) return draw_listing(s);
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
    step->run.is_acknowledged = true;
    c->has_plan[step->sent.budgets[0]] |= step->sent.action == BUDGET_SET;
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

/* A node that runs a recalled step finds the record of its copy, but the client has not resent anything. */
static void check_first_attempt(const struct budget_clients *c, uint32_t node, uint32_t attempt, const char *reply)
{
    const uint32_t request = c->attempts.items[attempt].sent.request;
    if (request > 0 && c->requests[request].attempts == 1 && strstr(reply, REPLAYED_WORD))
        oracle_fail(c->sim, node, "BUDGET", "attempt %u is the first of its request, but is called a replay", attempt);
}

/* Takes over the reply, and returns the step's number. A turn without writes does not get one for the link. */
static uint32_t log_step(struct budget_clients *c, struct sim_session *session, uint32_t attempt, char *reply,
                         int64_t now_ms)
{
    const struct budget_step_sent *step = &c->attempts.items[attempt].sent;
    const bool writes = budget_steps[step->action].writes;
    if (writes && c->has_written) c->has_written(c->beside, session->node);
    if (minority_has_step(step)) {
        sim_trace(c->sim, session->node,
                  step->action == BUDGET_SETTLE ? "settle: request, level" : "reserve: request, level", step->request,
                  step->level);
        if (!strchr(reply, '=')) oracle_fail(c->sim, session->node, "BUDGET_MINORITY", "a step fails with %s", reply);
        free(reply);
        return 0;
    }
    const uint32_t number = ++c->steps_count;
    const bool is_linked = writes && keyspace_is_dirty(session->service.keyspace);
    const uint32_t link = swap_link(&session->context, is_linked ? number : 0);
    const struct attempt_run run = attempts_note_run(&c->attempts, attempt, session);
    c->steps = sim_grow(c->steps, &c->steps_cap, number, sizeof *c->steps);
    c->steps[number] = (struct logged_step){ *step, reply, now_ms, run, link, .is_linked = is_linked };
    c->steps[number].sent.is_recalled = session->context.forward.state == FORWARD_UNKNOWN;
    if (c->consumer) c->steps[number].mode = ledger_call_read_mode(session);
    c->steps[number].sent.meets_full_ledger =
        c->steps[number].mode.may_refuse && bytes_starts_with(bytes_of_text(reply), LEDGER_FULL_WORD);
    check_first_attempt(c, session->node, attempt, reply);
    note_step(c, step, now_ms);
    sim_trace(c->sim, session->node, "budget step: number, attempt", number, attempt);
    return number;
}

/* Also if the client gives up, or has lost its connection. */
static void end_step(struct budget_clients *c, struct budget_client *client)
{
    const uint32_t logged = client->logged > 0 ? client->logged : c->attempts.items[client->attempt].copy;
    if (logged > 0) c->steps[logged].needs_resend = !c->steps[logged].run.is_acknowledged;
    command_end_forward(&client->session.context);
    client->logged = 0;
    client->stage = CLIENT_THINKING;
    client->due_ms = c->sim->now_ms + 1 + sim_random(c->sim, c->habits.think_ms_max);
}

static void observe(struct budget_clients *c, const struct budget_client *client, const enum strict_reply *reply)
{
    const struct attempt *attempt = &c->attempts.items[client->attempt];
    if (c->beside->observe) c->beside->observe(c->beside, attempt->node, attempt->sent_ms, reply);
}

static void answer(struct budget_clients *c, struct budget_client *client, enum strict_reply reply)
{
    const enum forward_state state = client->session.context.forward.state;
    sim_trace(c->sim, client->session.node, "budget reply: kind, attempt", reply, client->attempt);
    if (c->attempts.items[client->attempt].copy > 0 && (reply == REPLY_NOREPLICAS || state == FORWARD_RETURNED))
        oracle_fail(c->sim, client->session.node, "FORWARD_REFUSED",
                    "attempt %u has run, but its origin rules that out", client->attempt);
    attempts_answer(&c->attempts, client->attempt, reply);
    observe(c, client, &reply);
    if (reply == REPLY_ACKNOWLEDGED) {
        if (client->logged > 0) acknowledge(c, &c->steps[client->logged]);
        if (minority_has_step(&client->step)) minority_acknowledge(&c->minority, &client->step);
        c->read_back[client->session.node] += client->is_final_read;
        c->sim->tally->checks[CHECK_FORWARDED] += state == FORWARD_ANSWERED;
        c->sim->tally->checks[CHECK_FORWARD_RETURNED] += state == FORWARD_RETURNED;
        c->sim->tally->checks[CHECK_FORWARD_RECALLED] += state == FORWARD_UNKNOWN;
    }
    end_step(c, client);
}

static void await_dispatch(struct budget_client *client)
{
    client->session.verdict = ADMIT_WAIT;
    client->stage = CLIENT_WAITING;
}

static enum step_outcome run_here(const struct budget_clients *c, struct budget_client *client, char **ret_reply)
{
    struct command_context *context = &client->session.context;
    struct keyspace *k = context->service->keyspace;
    const enum err refusal = keyspace_writes_refused(k);
    if (context->forward.state == FORWARD_UNKNOWN && occurs(c->sim, c->habits.full_one_in))
        keyspace_refuse_writes(k, ERR_FULL);
    const enum step_outcome outcome = budget_step_dispatch(context, &client->step, ret_reply);
    keyspace_refuse_writes(k, refusal);
    return outcome;
}

/* A step waits while its node's clock is behind that of an earlier step, since the reference leaves that case open. */
static void execute(struct budget_clients *c, uint32_t node, struct budget_client *client)
{
    struct sim_session *session = &client->session;
    const struct budget_step_sent *step = &client->step;
    const int64_t now_ms = (int64_t)sim_expiry_clock_ms(c->sim, node);
    const bool has_time = wrong_clocks_has_time(c->clocks, node);
    if ((has_time && now_ms < c->latest_ms) || gate_is_closed(keyspace_merge_gate(session->service.keyspace))) return;
    const bool gives_up = wrong_clocks_is_cut_off(c->clocks, node, step->level == CONSISTENCY_STRICT) ||
                          (has_time && !is_defined(c, step, now_ms));
    char *reply = NULL;
    const enum step_outcome outcome = gives_up ? STEP_REFUSED : run_here(c, client, &reply);
    if (outcome == STEP_REPLIED) wrong_clocks_check(c->clocks, node);
    client->stage = CLIENT_HELD;
    if (gives_up)
        end_step(c, client);
    else if (outcome == STEP_REPLIED)
        client->logged = log_step(c, session, client->attempt, reply, now_ms);
    else if (outcome == STEP_BLOCKED)
        await_dispatch(client);
    else
        answer(c, client, outcome == STEP_REFUSED ? REPLY_NOREPLICAS : REPLY_UNCONFIRMED);
    if (client->stage == CLIENT_THINKING) waits_drop_outcome(&session->context);
    sim_session_end_feed(session);
}

/* --- Forwarding. The core treats a copy as opaque bytes, so the number of its attempt travels at its end. --- */

static void forward(struct budget_clients *c, struct budget_client *client)
{
    struct command_context *context = &client->session.context;
    char *error = NULL;
    if (budget_step_dispatch(context, &client->step, &error) == STEP_BLOCKED) {
        sim_trace(c->sim, client->session.node, "budget step forwarded: attempt, mark", client->attempt, client->mark);
        buffer_u32(&context->forward.step->request, client->attempt);
        context->forward.step->submitted_ms += c->habits.recall_delay_ms;
        await_dispatch(client);
    } else {
        REQUIRE(client->step.limit_flaw || client->step.meter_flaw);
        end_step(c, client);
    }
    free(error);
    sim_session_end_feed(&client->session);
}

/* A step_runner. It returns the steps for which `execute` would wait or give up. */
static bool run_copy(void *context, struct bytes copy, uint64_t until_ms, struct step_marks *marks,
                     struct buffer *result)
{
    struct budget_clients *c = ((struct budget_runner *)context)->clients;
    const uint32_t node = ((struct budget_runner *)context)->node;
    const struct bytes encoded = bytes_of(copy.ptr, copy.len - sizeof(uint32_t));
    struct reader tail = reader_of(bytes_after(copy, encoded.len));
    const uint32_t number = reader_u32(&tail);
    struct attempt *attempt = &c->attempts.items[number];
    const int64_t now_ms = (int64_t)sim_expiry_clock_ms(c->sim, node);
    if (attempt->copy > 0) oracle_fail(c->sim, node, "FORWARDED", "the copy of attempt %u runs twice", number);
    if (sim_node_ms(c->sim, node) > until_ms || occurs(c->sim, c->habits.return_one_in)) return false;
    const bool has_time = wrong_clocks_has_time(c->clocks, node);
    if (has_time && (now_ms < c->latest_ms || !is_defined(c, &attempt->sent, now_ms))) return false;
    struct sim_session session = { 0 };
    budget_session_open(&session, c->sim, node);
    session.service.waits = NULL;
    session.service.budget_id_retention_ms = c->retention_ms;
    if (has_time) c->latest_ms = now_ms;
    char *reply = budget_step_run_copy(&session.context, &attempt->sent, encoded, marks, result);
    if (!reply) return false;
    wrong_clocks_check(c->clocks, node);
    attempt->copy = log_step(c, &session, number, reply, now_ms);
    return true;
}

static void check_result(struct budget_clients *c, struct budget_client *client, const char *reply)
{
    const uint32_t node = client->session.node;
    const struct logged_step *step = client->logged > 0 ? &c->steps[client->logged] : NULL;
    if (!step || !bytes_starts_with(bytes_of_text(step->reply), reply))
        oracle_fail(c->sim, node, "FORWARDED", "attempt %u gets a reply that no runner gave: %s", client->attempt,
                    reply);
    if (swap_link(&client->session.context, 0) < (step->is_linked ? client->logged : step->link))
        oracle_fail(c->sim, node, "FORWARDED", "attempt %u is answered before its node can read it", client->attempt);
}

static void take_result(struct budget_clients *c, struct budget_client *client)
{
    char *reply = NULL;
    REQUIRE(budget_step_dispatch(&client->session.context, &client->step, &reply) == STEP_REPLIED);
    const uint64_t wait_commit = client->session.context.wait_commit; /* which the check's read would raise */
    client->logged = c->attempts.items[client->attempt].copy;
    if (!minority_has_step(&client->step)) check_result(c, client, reply);
    free(reply);
    client->session.context.wait_commit = wait_commit;
    client->stage = CLIENT_HELD;
    sim_session_end_feed(&client->session);
}

/* --- A client's stages --- */

static bool is_older(const struct budget_clients *c, uint32_t node)
{
    return c->habits.older_nodes >> node & 1;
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
    } else if (c->consumer && !consumer_is_ready(c->consumer)) {
        return;
    } else if (c->habits.only_charges) {
        client->step = draw_covered_charge(c);
    } else if (!c->has_minority || sim_random(s, client->is_cut_off ? 1 : 3) > 0 ||
               !minority_draw(&c->minority, s, client->is_cut_off, &client->step)) {
        client->step = draw_step(c);
        draw_variation(s, &client->step);
    }
    budget_session_open(&client->session, s, node);
    if (occurs(s, c->habits.mark_one_in)) client->mark = attempts_write_mark(&c->attempts, &client->session);
    if (client->step.request > 0 && !minority_has_step(&client->step)) c->requests[client->step.request].attempts++;
    client->step.may_forward = !is_older(c, node);
    client->attempt =
        attempts_add(&c->attempts, (struct attempt){ client->step, node, s->now_ms, .mark = client->mark });
    client->stage = CLIENT_WAITING;
    budget_step_send(&client->session, s, node, &client->step);
    client->session.service.budget_id_retention_ms = c->retention_ms;
}

static void await_admission(struct budget_clients *c, struct budget_client *client)
{
    struct sim *s = c->sim;
    const struct client_forward *forwarding = &client->session.context.forward;
    const enum request_verdict verdict =
        forwarding->state == FORWARD_WANTED ? ADMIT_RUN : sim_session_poll(&client->session);
    if (verdict == ADMIT_WAIT) return;
    /* Forwarding reads the step's record in a section, for which a server's thread would wait out the merge. */
    struct gate *gate = keyspace_merge_gate(client->session.service.keyspace);
    if (forwarding->state == FORWARD_WANTED && gate_is_closed(gate)) return;
    if (client->step.level == CONSISTENCY_STRICT) client->is_cut_off = verdict != ADMIT_RUN;
    client->stage = CLIENT_RUNNING;
    client->due_ms = s->now_ms + (sim_random(s, 199) == 0 ? sim_random(s, c->beside->script_ms_max) : 0);
    s->tally->checks[CHECK_FORWARD_REFUSED] += verdict == ADMIT_UNCONFIRMED;
    if (verdict != ADMIT_RUN)
        answer(c, client, verdict == ADMIT_UNCONFIRMED ? REPLY_UNCONFIRMED : REPLY_NOREPLICAS);
    else if (forwarding->state == FORWARD_WANTED)
        forward(c, client);
    else if (forwarding->state == FORWARD_ANSWERED)
        take_result(c, client);
}

/* As on the server, a reply waits for its turn's outcome and for the commit of its command, and for no later one. */
static void await_reply(struct budget_clients *c, struct budget_client *client)
{
    struct sim_session *session = &client->session;
    const enum reply_verdict verdict = sim_session_reply(session);
    if (verdict == REPLIES_WAIT) return;
    const uint64_t acknowledged = flush_acknowledged(&sim_machine(c->sim, session->node)->flush.state);
    if (verdict == REPLIES_LEAVE && acknowledged < session->context.wait_commit) return;
    client->is_cut_off |= verdict != REPLIES_LEAVE;
    answer(c, client, verdict == REPLIES_LEAVE ? REPLY_ACKNOWLEDGED : REPLY_UNCONFIRMED);
}

/* The node may crash in any stage. */
static void advance(struct budget_clients *c, uint32_t node, struct budget_client *client)
{
    const bool is_due = c->sim->now_ms >= client->due_ms;
    if (client->stage == CLIENT_THINKING && is_due) send_next(c, node, client);
    if (client->stage == CLIENT_WAITING)
        await_admission(c, client);
    else if (client->stage == CLIENT_RUNNING && is_due)
        execute(c, node, client);
    else if (client->stage == CLIENT_HELD)
        await_reply(c, client);
    if (client->stage != CLIENT_THINKING) observe(c, client, NULL);
}

static void disconnect(struct budget_clients *c, struct budget_client *client)
{
    sim_session_close(&client->session);
    client->mark = 0;
    if (client->stage != CLIENT_THINKING) end_step(c, client);
}

static bool is_idle(const struct budget_clients *c, uint32_t node)
{
    return c->beside->idle_nodes >> node & 1;
}

void budget_clients_step(struct budget_clients *c)
{
    if (c->consumer) consumer_step(c->consumer, c->beside->is_resting);
    for (uint32_t i = 0; i < 2 * c->sim->options.nodes; i++) {
        const uint32_t node = i / 2;
        const struct machine *m = sim_machine(c->sim, node);
        struct budget_client *client = &c->clients[i];
        if (!sim_session_is_open(&client->session)) disconnect(c, client);
        if (!m->up || m->paused) continue;
        if (!is_older(c, node)) node_run_steps(m->node, run_copy, &c->runners[node]);
        if (m->node->stopping || c->beside->is_resting || c->phase == CONCLUDED || is_idle(c, node))
            disconnect(c, client);
        else
            advance(c, node, client);
    }
}

void budget_clients_await_clocks(struct budget_clients *c)
{
    for (uint32_t node = 0; node < c->sim->options.nodes; node++) {
        if (!sim_is_up(c->sim, node)) continue;
        const int64_t behind_ms = c->latest_ms - (int64_t)sim_expiry_clock_ms(c->sim, node);
        if (behind_ms > 0) sim_run_ms(c->sim, (uint32_t)behind_ms);
    }
}

/* --- Checks --- */

static void check_step(struct budget_clients *c, uint32_t number)
{
    struct sim *s = c->sim;
    const struct logged_step *step = &c->steps[number];
    if (step->link != c->link)
        oracle_fail(s, step->run.node, "STRICT", "budget step %u follows step %u, and not %u", number, step->link,
                    c->link);
    if (step->is_linked) c->link = number;
    attempts_check_run(&c->attempts, s, &step->run);
    const uint32_t periods = c->model.budgets[0].credit.past_count;
    if (c->consumer) expected_rows_begin_step(&c->expected_rows, &c->model, step->mode, step->now_ms);
    budget_model_check(&c->model, s, step->run.node, &step->sent, step->now_ms, step->reply);
    if (c->consumer) expected_rows_end_step(&c->expected_rows, &c->model, &step->sent);
    s->tally->checks[CHECK_BUDGET_UNKNOWN] += !step->run.is_acknowledged;
    s->tally->checks[CHECK_BUDGET_PERIOD] += c->model.budgets[0].credit.past_count > periods;
}

/* Steps after the last acknowledged one may yet take effect. */
static void check_steps(struct budget_clients *c)
{
    uint32_t last = c->steps_count;
    c->model.tally = c->sim->tally;
    while (last > c->checked && !c->steps[last].run.is_acknowledged) last--;
    for (uint32_t i = last; i > c->checked; i--) {
        struct logged_step *step = &c->steps[i];
        step->has_effect |= step->run.is_acknowledged;
        if (step->has_effect) c->steps[step->link].has_effect = true;
    }
    while (c->checked < last) {
        if (c->steps[++c->checked].has_effect) check_step(c, c->checked);
    }
}

static uint32_t serving_nodes(const struct budget_clients *c)
{
    uint32_t nodes = 0;
    for (uint32_t node = 0; node < c->sim->options.nodes; node++)
        nodes |= (uint32_t)(sim_is_up(c->sim, node) && !is_idle(c, node)) << node;
    return nodes;
}

/* Without a majority, the outcome of the last steps is open. */
static void check_ledger(struct budget_clients *c)
{
    if (c->consumer && serving_nodes(c) != 0 && consumer_conclude(c->consumer, serving_nodes(c)))
        expected_rows_check(&c->expected_rows, &c->model, c->consumer);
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
            budget_clients_step(c);
            sim_run_ms(s, 2);
        }
    }
    c->phase = CONCLUDED;
    budget_clients_step(c);
    check_steps(c);
    check_ledger(c);
}

void budget_clients_check_idle(struct budget_clients *c)
{
    struct sim *s = c->sim;
    minority_check(&c->minority, s);
    c->minority_checked = c->minority.count;
    check_ledger(c);
    if (c->consumer) minority_check_rows(&c->minority, c->consumer);
    leaks_check(s);
}

void budget_clients_resume(struct budget_clients *c)
{
    c->phase = DRAWING;
    if (c->consumer) consumer_resume(c->consumer);
}

void budget_clients_discard_ledger(struct budget_clients *c)
{
    if (c->consumer && serving_nodes(c) != 0) consumer_discard(c->consumer, serving_nodes(c));
}

bool budget_clients_need_ids(const struct budget_clients *c)
{
    return c->minority_checked < c->minority.count;
}
