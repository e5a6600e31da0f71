/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/budget_clients.h"

#include "command/counter.h"
#include "node/context.h"
#include "sim/budgets/leaks.h"
#include "sim/budgets/round_trip.h"
#include "sim/budgets/step_draws.h"
#include "sim/budgets/tampering.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define LINK_KEY STRICT_KEY_PREFIX "latest step"
#define GRANT_PAUSE_MS 150u /* so that at most 32 are used up at a time, which is all that a refund can go back to */
#define GAP_MS_MAX 8u       /* between the steps of a pipeline: about a turn */
#define LATE_PERIODS 2u     /* as in origin.c */
#define EARLY_RECALL_MS_MAX 12u
#define FINAL_READS (1 + MODEL_BUDGETS)
#define FINAL_READS_MS_MAX 30000u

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
    c->habits.pipeline_one_in = 4 * sim_random(s, 2);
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
    for (uint32_t i = 0; i < STRICT_CLIENTS; i++) command_drop_forwarded(&c->clients[i].session.context);
    attempts_release(&c->attempts);
    budget_model_release(&c->model);
    free(c->steps);
    free(c->requests);
    free(c);
}

/* --- Running steps --- */

/* Whether the reference says what the step does now. Its client gives up otherwise. */
static bool is_defined(const struct budget_clients *c, const struct budget_step_sent *step, int64_t now_ms)
{
    if (minority_has_step(step))
        return minority_age_ms(&c->minority, c->sim, step) + 2 * wrong_clocks_tolerance_ms(c->clocks) < c->retention_ms;
    if (step->request == 0) return true;
    const struct client_request *q = &c->requests[step->request];
    /* The run shortens the id window once a history is closed, so only some nodes keep the receipts of its refunds. */
    const bool is_old_refund = step->action == BUDGET_REFUND && q->steps_before < c->checked;
    for (uint32_t i = 0; i < q->first.count && (q->first.count > 1 || is_old_refund); i++) {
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

static bool has_left_record(const char *reply)
{
    static const enum budget_state states[] = { BUDGET_IS_HELD,    BUDGET_IS_RELEASED, BUDGET_IS_SETTLED,
                                                BUDGET_IS_CHARGED, BUDGET_IS_CREDITED, BUDGET_IS_REFUNDED,
                                                BUDGET_IS_REVOKED };
    for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
        if (bytes_starts_with(bytes_of_text(reply), budget_state_name(states[i]))) return true;
    }
    return false;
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
    const struct budget_step_sent *step = &c->attempts.items[attempt].sent;
    if (step->request > 0 && !step->omits_replay && c->requests[step->request].attempts == 1 &&
        strstr(reply, REPLAYED_WORD))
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
    if (c->consumer) c->steps[number].mode = ledger_call_read_mode(session);
    c->steps[number].sent.meets_full_ledger =
        c->steps[number].mode.may_refuse && bytes_starts_with(bytes_of_text(reply), LEDGER_FULL_WORD);
    check_first_attempt(c, session->node, attempt, reply);
    note_step(c, step, now_ms);
    if (is_linked && c->habits.round_trip_every > 0 && number % c->habits.round_trip_every == 0)
        round_trip_run(c->sim, session, step->budgets[0]);
    sim_trace(c->sim, session->node, "budget step: number, attempt", number, attempt);
    return number;
}

/* --- Answers --- */

/* The step that is being dispatched. */
static struct pending_step *current(struct budget_client *client)
{
    return &client->steps[client->dispatched];
}

static void observe(struct budget_clients *c, const struct pending_step *step, const enum strict_reply *reply)
{
    const struct attempt *attempt = &c->attempts.items[step->attempt];
    if (c->beside->observe) c->beside->observe(c->beside, attempt->node, attempt->sent_ms, reply);
}

static void answer(struct budget_clients *c, const struct budget_client *client, const struct pending_step *step,
                   enum strict_reply reply)
{
    const uint32_t node = client->session.node;
    const bool is_read = step->sent.action == BUDGET_GET;
    const bool has_effect = c->attempts.items[step->attempt].copy > 0 && !is_read;
    uint64_t *checks = c->sim->tally->checks;
    sim_trace(c->sim, node, "budget reply: kind, attempt", reply, step->attempt);
    if (has_effect && (reply == REPLY_NOREPLICAS || step->forwarding == FORWARD_RETURNED))
        oracle_fail(c->sim, node, "FORWARD_REFUSED", "attempt %u has run, but its origin rules that out",
                    step->attempt);
    if (is_read && step->reply == REPLY_UNCONFIRMED)
        oracle_fail(c->sim, node, "FORWARD_READ", "attempt %u only reads, but gets UNCONFIRMED", step->attempt);
    attempts_answer(&c->attempts, step->attempt, reply);
    observe(c, step, &reply);
    if (reply != REPLY_ACKNOWLEDGED) return;
    if (step->logged > 0) acknowledge(c, &c->steps[step->logged]);
    if (minority_has_step(&step->sent)) minority_acknowledge(&c->minority, &step->sent);
    c->read_back[node] += client->is_final_read;
    checks[CHECK_FORWARDED] += step->forwarding == FORWARD_ANSWERED;
    checks[CHECK_FORWARD_READ] += step->forwarding == FORWARD_ANSWERED && is_read;
    checks[CHECK_FORWARD_RETURNED] += step->forwarding == FORWARD_RETURNED && !is_read;
    checks[CHECK_FORWARD_RECALLED] += step->forwarding == FORWARD_UNKNOWN;
}

/* The first `count` steps. Also if the client gives up, or has lost its connection. It pauses after a pipeline for as
 * long as it would have between single steps. */
static void end_steps(struct budget_clients *c, struct budget_client *client, uint32_t count)
{
    for (const struct pending_step *step = client->steps; step < client->steps + count; step++) {
        const uint32_t logged = step->logged > 0 ? step->logged : c->attempts.items[step->attempt].copy;
        if (logged > 0) c->steps[logged].needs_resend = !c->steps[logged].run.is_acknowledged;
        client->pause_ms += c->habits.stream_ms > 0 ? 0 : 1 + sim_random(c->sim, c->habits.think_ms_max);
    }
    client->count -= count;
    memmove(client->steps, client->steps + count, client->count * sizeof *client->steps);
    client->dispatched = 0;
    client->wait_commit = 0;
    if (client->count > 0) return;
    client->stage = CLIENT_THINKING;
    client->due_ms = c->sim->now_ms + client->pause_ms;
    client->pause_ms = client->unsent = 0;
}

/* --- Dispatching --- */

/* Every second attempt is a spender's, if that role would get the same result. It has the name of the default user,
 * which the ledger's rows show. */
static void choose_user(struct command_context *context, const struct pending_step *pending)
{
    static const struct user spender = { .name = "default", .role = ROLE_SPENDER, .has_all_names = true, .hash = "" };
    const struct budget_step_sent *step = &pending->sent;
    bool is_spender = pending->attempt % 2 == 0 && budget_step_only_spends(&budget_steps[step->action]) &&
                      !step->cap.is_given && !step->limit_flaw && !step->meter_flaw;
    is_spender &= step->action != BUDGET_RENEW || !step->has_amount; /* a raise may use the cap */
    for (uint32_t i = 0; i < step->limits_count; i++) is_spender &= step->limit_costs[i] >= 0;
    command_set_user(context, is_spender ? &spender : &user_default);
}

static enum step_outcome dispatch_as_user(struct budget_client *client, char **ret_reply)
{
    struct command_context *context = &client->session.context;
    choose_user(context, current(client));
    const enum step_outcome outcome = budget_step_dispatch(context, &current(client)->sent, ret_reply);
    command_set_user(context, &user_default);
    return outcome;
}

static void dispatch(struct budget_clients *c, struct budget_client *client)
{
    struct sim_session *session = &client->session;
    struct budget_step_sent *step = &current(client)->sent;
    step->is_followed = client->dispatched + 1 < client->count;
    step->precedes_only_steps = true;
    for (uint32_t i = client->dispatched + 1; i < client->count; i++)
        step->precedes_only_steps &= step_may_forward(&client->steps[i].sent);
    client->stage = CLIENT_WAITING;
    budget_step_send(session, c->sim, session->node, step);
    session->service.budget_id_retention_ms = c->retention_ms;
}

static void hold_reply(struct budget_client *client, enum strict_reply reply)
{
    struct command_context *context = &client->session.context;
    current(client)->reply = reply;
    current(client)->forwarding = context->forward.state;
    command_end_forward(context);
    client->wait_commit = greater(client->wait_commit, context->wait_commit);
    client->dispatched++;
}

static enum strict_reply refusal_of(enum request_verdict verdict)
{
    return verdict == ADMIT_UNCONFIRMED ? REPLY_UNCONFIRMED : REPLY_NOREPLICAS;
}

/* As on the server, the rest of a pipeline is dispatched while its worker still has the turn that refuses commands. */
static void wake(void *session)
{
    struct budget_client *client = (void *)((char *)session - offsetof(struct budget_client, session));
    const enum request_verdict *verdict = &client->session.verdict;
    client->wake_session(session);
    while (client->stage == CLIENT_WAITING && *verdict != ADMIT_RUN && *verdict != ADMIT_WAIT &&
           client->dispatched + 1 < client->count) {
        hold_reply(client, refusal_of(*verdict));
        dispatch(client->clients, client);
    }
}

static void connect_client(struct budget_clients *c, struct budget_client *client, uint32_t node)
{
    struct sim_session *session = &client->session;
    if (sim_session_is_open(session)) return;
    budget_session_open(session, c->sim, node);
    client->clients = c;
    client->wake_session = session->context.blocked.wake;
    session->context.blocked.wake = wake;
}

/* The current step has its reply. The next one runs in the same turn if the client holds one. */
static void end_dispatch(struct budget_clients *c, struct budget_client *client, enum strict_reply reply)
{
    hold_reply(client, reply);
    client->stage = CLIENT_HELD;
    if (client->dispatched < client->count && command_holds_strict_turn(&client->session.context)) dispatch(c, client);
    if (client->stage == CLIENT_HELD || client->session.verdict == ADMIT_WAIT) sim_session_end_feed(&client->session);
}

static void give_up(struct budget_clients *c, struct budget_client *client)
{
    current(client)->is_given_up = true;
    end_dispatch(c, client, REPLY_UNCONFIRMED);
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
    const enum step_outcome outcome = dispatch_as_user(client, ret_reply);
    keyspace_refuse_writes(k, refusal);
    return outcome;
}

/* A step waits while its node's clock is behind that of an earlier step, since the reference leaves that case open. */
static void execute(struct budget_clients *c, uint32_t node, struct budget_client *client)
{
    struct sim_session *session = &client->session;
    const struct budget_step_sent *step = &current(client)->sent;
    const int64_t now_ms = (int64_t)sim_expiry_clock_ms(c->sim, node);
    const bool has_time = wrong_clocks_has_time(c->clocks, node);
    if ((has_time && now_ms < c->latest_ms) || gate_is_closed(keyspace_merge_gate(session->service.keyspace))) return;
    const bool gives_up = wrong_clocks_is_cut_off(c->clocks, node, step->level == CONSISTENCY_STRICT) ||
                          (has_time && !is_defined(c, step, now_ms));
    char *reply = NULL;
    const enum step_outcome outcome = gives_up ? STEP_REFUSED : run_here(c, client, &reply);
    if (outcome == STEP_REPLIED) wrong_clocks_check(c->clocks, node);
    if (gives_up) {
        give_up(c, client);
    } else if (outcome == STEP_REPLIED) {
        current(client)->logged = log_step(c, session, current(client)->attempt, reply, now_ms);
        tampering_try(c->sim, session, step, current(client)->attempt);
        end_dispatch(c, client, REPLY_ACKNOWLEDGED);
    } else if (outcome == STEP_BLOCKED) {
        await_dispatch(client);
        sim_session_end_feed(session);
    } else {
        end_dispatch(c, client, outcome == STEP_REFUSED ? REPLY_NOREPLICAS : REPLY_UNCONFIRMED);
    }
}

/* --- Forwarding. The core treats a copy as opaque bytes, so the number of its attempt travels at its end. --- */

/* Backdates the origin's open steps, so that they are late within a few milliseconds. */
static void recall_soon(struct budget_clients *c, uint32_t origin)
{
    const uint64_t late_ms = LATE_PERIODS * sim_node(c->sim, origin)->config.barrier_period_ms;
    const uint64_t submitted_ms = sim_node_ms(c->sim, origin) - late_ms + sim_random(c->sim, EARLY_RECALL_MS_MAX);
    for (uint32_t i = 2 * origin; i < 2 * origin + 2; i++) {
        for (struct forwarded_step *step = c->clients[i].session.context.forward.step; step; step = step->follower)
            step->submitted_ms = lesser(step->submitted_ms, submitted_ms);
    }
}

/* For the step that has just been submitted, before its node takes it. */
static void label_copy(struct budget_clients *c, struct budget_client *client, uint32_t attempt)
{
    struct forwarded_step *copy = client->session.context.forward.last;
    sim_trace(c->sim, client->session.node, "budget step forwarded: attempt, pipeline", attempt, copy->pipeline);
    buffer_u32(&copy->request, attempt);
    copy->submitted_ms += c->habits.recall_delay_ms;
    if (occurs(c->sim, 4 * c->habits.recall_one_in)) recall_soon(c, client->session.node);
}

static void forward_followers(struct budget_clients *c, struct budget_client *client)
{
    struct command_context *context = &client->session.context;
    while (client->dispatched + context->forward.count < client->count && command_may_forward_ahead(context)) {
        const struct pending_step *step = current(client) + context->forward.count;
        if (!step_may_forward(&step->sent) || !budget_step_forward_ahead(context, &step->sent)) return;
        c->attempts.items[step->attempt].is_follower = true;
        label_copy(c, client, step->attempt);
    }
}

static void forward(struct budget_clients *c, struct budget_client *client)
{
    const struct pending_step *step = current(client);
    char *error = NULL;
    if (dispatch_as_user(client, &error) == STEP_BLOCKED) {
        label_copy(c, client, step->attempt);
        forward_followers(c, client);
        await_dispatch(client);
        sim_session_end_feed(&client->session);
    } else {
        REQUIRE(step->sent.limit_flaw || step->sent.meter_flaw);
        give_up(c, client);
    }
    free(error);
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
    if (wrong_clocks_is_cut_off(c->clocks, node, true)) return false;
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
    /* Recalls aim at the steps whose reply a follower could change. */
    const bool is_plain = has_left_record(reply) && attempt->sent.action != BUDGET_RESERVE;
    if (occurs(c->sim, c->habits.recall_one_in * (is_plain ? 8 : 1))) recall_soon(c, attempt->node);
    attempt->copy = log_step(c, &session, number, reply, now_ms);
    return true;
}

static void check_result(struct budget_clients *c, struct budget_client *client, const char *reply)
{
    const uint32_t node = client->session.node, logged = current(client)->logged, attempt = current(client)->attempt;
    const struct logged_step *step = logged > 0 ? &c->steps[logged] : NULL;
    if (!step || !bytes_starts_with(bytes_of_text(step->reply), reply))
        oracle_fail(c->sim, node, "FORWARDED", "attempt %u gets a reply that no runner gave: %s", attempt, reply);
    if (swap_link(&client->session.context, 0) < (step->is_linked ? logged : step->link))
        oracle_fail(c->sim, node, "FORWARDED", "attempt %u is answered before its node can read it", attempt);
}

static void take_result(struct budget_clients *c, struct budget_client *client)
{
    struct pending_step *step = current(client);
    char *reply = NULL;
    REQUIRE(budget_step_dispatch(&client->session.context, &step->sent, &reply) == STEP_REPLIED);
    const uint64_t wait_commit = client->session.context.wait_commit; /* which the check's read would raise */
    step->logged = c->attempts.items[step->attempt].copy;
    if (!minority_has_step(&step->sent)) check_result(c, client, reply);
    free(reply);
    client->session.context.wait_commit = wait_commit;
    end_dispatch(c, client, REPLY_ACKNOWLEDGED);
}

/* --- A client's stages --- */

static void add_step(struct budget_clients *c, struct budget_client *client, struct budget_step_sent step)
{
    const uint32_t node = client->session.node;
    if (step.request > 0 && !minority_has_step(&step)) c->requests[step.request].attempts++;
    step.may_forward = true;
    step.omits_replay = client->count > 0 && step_may_forward(&step);
    const uint32_t attempt =
        attempts_add(&c->attempts, (struct attempt){ step, node, c->sim->now_ms, .mark = client->mark });
    if (client->count > 0) c->attempts.items[client->steps[client->count - 1].attempt].next = attempt;
    client->steps[client->count++] = (struct pending_step){ step, .attempt = attempt };
    client->next_send_ms =
        c->sim->now_ms + (c->habits.stream_ms > 0 ? c->habits.stream_ms : sim_random(c->sim, client->gap_ms_max));
}

/* `earlier` is a step of its pipeline, or NULL. */
static struct budget_step_sent draw_next(struct budget_clients *c, uint32_t node,
                                         const struct budget_step_sent *earlier)
{
    if (c->habits.reading_nodes >> node & 1) return draw_budgets(c->sim, BUDGET_GET);
    if (c->habits.only_charges) return draw_covered_charge(c);
    struct budget_step_sent step = earlier ? draw_follower(c, earlier) : draw_step(c);
    draw_variation(c->sim, &step);
    return step;
}

static void continue_pipeline(struct budget_clients *c, struct budget_client *client)
{
    struct sim *s = c->sim;
    while (client->unsent > 0 && client->count < PIPELINE_STEPS && s->now_ms >= client->next_send_ms &&
           c->phase == DRAWING) {
        const uint32_t earlier = occurs(s, 4) ? sim_random(s, client->count - 1) : client->count - 1;
        add_step(c, client, draw_next(c, client->session.node, &client->steps[earlier].sent));
        client->unsent -= c->habits.stream_ms == 0;
    }
}

static void send_next(struct budget_clients *c, uint32_t node, struct budget_client *client)
{
    struct sim *s = c->sim;
    const uint32_t read = c->read_back[node];
    struct budget_step_sent step;
    client->is_final_read = c->phase == READING_BACK;
    if (client->is_final_read) {
        if (client != &c->clients[2 * node] || read == FINAL_READS) return;
        step = draw_budgets(s, read < MODEL_BUDGETS ? BUDGET_HISTORY : BUDGET_LIST);
        step.budgets[0] = read % MODEL_BUDGETS;
    } else if (c->consumer && !consumer_is_ready(c->consumer)) {
        return;
    } else if (!c->has_minority || sim_random(s, client->is_cut_off ? 1 : 3) > 0 ||
               !minority_draw(&c->minority, s, client->is_cut_off, &step)) {
        step = draw_next(c, node, NULL);
        client->unsent = occurs(s, c->habits.pipeline_one_in) ? 1 + sim_random(s, 2u << sim_random(s, 2)) : 0;
        client->gap_ms_max = sim_random(s, 1) * GAP_MS_MAX;
    }
    connect_client(c, client, node);
    if (occurs(s, c->habits.mark_one_in)) client->mark = attempts_write_mark(&c->attempts, &client->session);
    add_step(c, client, step);
    continue_pipeline(c, client);
    dispatch(c, client);
}

static void await_admission(struct budget_clients *c, struct budget_client *client)
{
    struct sim *s = c->sim;
    const struct client_forward *forwarding = &client->session.context.forward;
    const bool is_in_feed =
        forwarding->state == FORWARD_WANTED || (client->dispatched > 0 && client->session.verdict == ADMIT_RUN);
    const enum request_verdict verdict = is_in_feed ? ADMIT_RUN : sim_session_poll(&client->session);
    if (verdict == ADMIT_WAIT) return;
    if (current(client)->sent.level == CONSISTENCY_STRICT) client->is_cut_off = verdict != ADMIT_RUN;
    client->stage = CLIENT_RUNNING;
    client->due_ms = s->now_ms + (sim_random(s, 199) == 0 ? sim_random(s, c->beside->script_ms_max) : 0);
    s->tally->checks[CHECK_FORWARD_REFUSED] += verdict == ADMIT_UNCONFIRMED;
    if (verdict != ADMIT_RUN)
        end_dispatch(c, client, refusal_of(verdict));
    else if (forwarding->state == FORWARD_WANTED)
        forward(c, client);
    else if (forwarding->state == FORWARD_ANSWERED)
        take_result(c, client);
}

/* As on the server, replies wait for their turn's outcome and for the commit of their commands, and for no later one.
 * Refusals alone wait for nothing. */
static enum reply_verdict judge_replies(const struct budget_clients *c, struct budget_client *client)
{
    struct sim_session *session = &client->session;
    bool has_run = false;
    for (uint32_t i = 0; i < client->dispatched; i++) has_run |= client->steps[i].reply == REPLY_ACKNOWLEDGED;
    if (!has_run) {
        waits_drop_outcome(&session->context);
        return REPLIES_LEAVE;
    }
    const enum reply_verdict verdict = sim_session_reply(session);
    if (verdict != REPLIES_LEAVE) return verdict;
    const uint64_t acknowledged = flush_acknowledged(&sim_machine(c->sim, session->node)->flush.state);
    return acknowledged < client->wait_commit ? REPLIES_WAIT : REPLIES_LEAVE;
}

static void await_replies(struct budget_clients *c, struct budget_client *client)
{
    const enum reply_verdict verdict = judge_replies(c, client);
    if (verdict == REPLIES_WAIT) return;
    client->is_cut_off |= verdict != REPLIES_LEAVE;
    for (const struct pending_step *step = client->steps; step < current(client); step++) {
        const bool has_failed = verdict != REPLIES_LEAVE && step->reply == REPLY_ACKNOWLEDGED;
        if (!step->is_given_up) answer(c, client, step, has_failed ? REPLY_UNCONFIRMED : step->reply);
    }
    end_steps(c, client, client->dispatched);
    if (client->count > 0) dispatch(c, client);
}

static void run_stage(struct budget_clients *c, uint32_t node, struct budget_client *client)
{
    if (client->stage == CLIENT_WAITING)
        await_admission(c, client);
    else if (client->stage == CLIENT_RUNNING && c->sim->now_ms >= client->due_ms)
        execute(c, node, client);
    else if (client->stage == CLIENT_HELD)
        await_replies(c, client);
}

/* The node may crash in any stage. A single step passes one stage at a time, and a pipeline as many as it can. */
static void advance(struct budget_clients *c, uint32_t node, struct budget_client *client)
{
    if (client->stage == CLIENT_THINKING && c->sim->now_ms >= client->due_ms) send_next(c, node, client);
    if (client->stage == CLIENT_THINKING) return;
    continue_pipeline(c, client);
    forward_followers(c, client);
    enum client_stage before;
    do {
        before = client->stage;
        run_stage(c, node, client);
    } while (client->count > 1 && client->stage != before && sim_session_is_open(&client->session));
    if (client->stage != CLIENT_THINKING) observe(c, client->steps, NULL);
}

static void disconnect(struct budget_clients *c, struct budget_client *client)
{
    sim_session_close(&client->session);
    client->mark = 0;
    if (client->stage != CLIENT_THINKING) end_steps(c, client, client->count);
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
        node_run_steps(m->node, run_copy, &c->runners[node]);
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

/* A copy that is not linked has written nothing, so it has found the record of an earlier attempt. */
static enum repetition repetition_of(const struct budget_clients *c, uint32_t number)
{
    const uint32_t copy = c->attempts.items[c->steps[number].run.attempt].copy;
    if (copy == 0 || copy == number) return REPEATS_NOTHING;
    const struct logged_step *first = &c->steps[copy];
    return has_left_record(first->reply) && (first->has_effect || !first->is_linked) ? REPEATS_COPY_WITH_RECORD
                                                                                     : REPEATS_COPY_WITHOUT_RECORD;
}

/* After the model has applied the step. The replay of a charge changes nothing, nor does a reservation that has ended.
 */
static bool has_changed_budgets(const struct budget_clients *c, const struct logged_step *step)
{
    if (step->sent.action == BUDGET_CHARGE) return c->model.changed_budgets != 0;
    if (step->sent.action != BUDGET_RESERVE) return has_left_record(step->reply);
    return bytes_starts_with(bytes_of_text(step->reply), budget_state_name(BUDGET_IS_HELD));
}

/* Whether the step runs again after its own copy has written its record. Any other run that finds a record has to say
 * that it is a replay. */
static bool follows_own_record(const struct budget_clients *c, uint32_t number)
{
    const uint32_t copy = c->attempts.items[c->steps[number].run.attempt].copy;
    if (copy == 0 || copy == number || !c->steps[copy].has_effect) return false;
    const struct logged_step *first = &c->steps[copy];
    const struct bytes reply = bytes_of_text(first->reply);
    if (strstr(first->reply, REPLAYED_WORD)) return false;
    if (first->sent.action == BUDGET_RESERVE) return bytes_starts_with(reply, budget_state_name(BUDGET_IS_HELD));
    if (first->sent.action == BUDGET_RELEASE) return bytes_starts_with(reply, budget_state_name(BUDGET_IS_RELEASED));
    return has_left_record(first->reply);
}

static void check_step(struct budget_clients *c, uint32_t number)
{
    struct sim *s = c->sim;
    struct logged_step *step = &c->steps[number];
    step->sent.is_recalled = follows_own_record(c, number);
    if (step->sent.is_recalled && !step->sent.omits_replay && strstr(step->reply, REPLAYED_WORD))
        oracle_fail(s, step->run.node, "BUDGET", "budget step %u is called a replay of its own copy", number);
    if (step->link != c->link)
        oracle_fail(s, step->run.node, "STRICT", "budget step %u follows step %u, and not %u", number, step->link,
                    c->link);
    if (step->is_linked) c->link = number;
    attempts_check_run(&c->attempts, s, &step->run);
    const uint32_t budgets = budget_model_budgets_of(&c->model, &step->sent);
    const uint32_t periods = c->model.budgets[0].credit.past_count;
    if (c->consumer) expected_rows_begin_step(&c->expected_rows, &c->model, step->mode, step->now_ms);
    budget_model_check(&c->model, s, step->run.node, &step->sent, step->now_ms, step->reply);
    if (c->consumer) expected_rows_end_step(&c->expected_rows, &c->model, &step->sent);
    if (step->run.is_acknowledged || has_changed_budgets(c, step))
        attempts_check_order(&c->attempts, s, &step->run, repetition_of(c, number), budgets);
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
