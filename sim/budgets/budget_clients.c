/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/budget_clients.h"

#include "command/counter.h"
#include "node/context.h"
#include "sim/budgets/leaks.h"
#include "sim/budgets/step_draws.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define LINK_KEY STRICT_KEY_PREFIX "latest step"
#define GRANT_PAUSE_MS 150u /* so that at most 32 are used up at a time, which is all that a refund can go back to */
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
