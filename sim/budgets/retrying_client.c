/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/retrying_client.h"

#include "command/meter/calendar.h"
#include "sim/budgets/budget_step.h"
#include "sim/ledger/statement.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/world/lifecycle.h"
#include "sim/world/regions.h"

#include <stdio.h>
#include <stdlib.h>

#define FAULT_ONE_IN 40u  /* writes */
#define REPAIR_ONE_IN 30u /* calls */
#define TIMEOUT_MS 3000u
#define CALL_MS_MAX 60000u
#define SKIP_MS_MIN 500

/* --- The cluster --- */

struct retrying_client retrying_client_start_regions(uint64_t seed, uint32_t regions, struct tally *tally)
{
    const struct sim_options options = { .seed = seed,
                                         .nodes = regions * REGION_NODES,
                                         .unchecked = true,
                                         .has_gc = true,
                                         .seeds = 2,
                                         .backoff_ms_max = 1000 };
    struct retrying_client c = { .sim = sim_new(&options), .nodes_count = REGION_NODES };
    c.sim->tally = tally;
    for (uint32_t node = REGION_NODES; node < options.nodes; node++) sim_put_in_west(c.sim, node);
    sim_start_all(c.sim);
    sim_run_ms(c.sim, 5000);
    return c;
}

struct retrying_client retrying_client_start(uint64_t seed, struct tally *tally)
{
    return retrying_client_start_regions(seed, 1, tally);
}

int64_t retrying_client_now_ms(const struct retrying_client *c)
{
    return (int64_t)sim_true_ms(c->sim) + c->skipped_ms;
}

/* Advances all clocks at once, since simulating the heartbeats of months would take too long. */
void retrying_client_wait_until(struct retrying_client *c, int64_t ms)
{
    const int64_t wait_ms = ms - retrying_client_now_ms(c);
    if (wait_ms < SKIP_MS_MIN) {
        if (wait_ms > 0) sim_run_ms(c->sim, (uint64_t)wait_ms);
        return;
    }
    c->skipped_ms += wait_ms;
    for (uint32_t node = 0; node < c->sim->options.nodes; node++) {
        sim_clock_jump(c->sim, node, (uint64_t)wait_ms);
        sim_wall_offset(c->sim, node, c->skipped_ms);
    }
}

static void add_fault(struct retrying_client *c, uint32_t serving)
{
    static void (*const faults[])(struct sim *, uint32_t) = { sim_kill, sim_power_cut, sim_isolate };
    const uint32_t node = sim_random(c->sim, 1) == 0 ? serving : sim_random(c->sim, c->sim->options.nodes - 1);
    sim_run_ms(c->sim, sim_random(c->sim, 4));
    faults[sim_random(c->sim, 2)](c->sim, node);
    c->has_fault = true;
}

void retrying_client_repair(struct retrying_client *c)
{
    sim_heal_all(c->sim);
    for (uint32_t node = 0; node < c->sim->options.nodes; node++) {
        if (!sim_is_up(c->sim, node)) sim_start(c->sim, node);
    }
    c->has_fault = false;
}

/* --- One call on a node --- */

static void read_field(const struct budget_row *row, const char *name, char text[CALL_TEXT_BYTES])
{
    text[0] = 0;
    for (uint32_t i = 0; i < row->count; i++) {
        const struct bytes value = row->fields[i].value;
        if (strcmp(row->fields[i].name, name) == 0)
            snprintf(text, CALL_TEXT_BYTES, "%.*s", (int)value.len, (const char *)value.ptr);
    }
}

static int64_t read_number(const struct budget_row *row, const char *name)
{
    char text[CALL_TEXT_BYTES];
    struct parsed_time time;
    read_field(row, name, text);
    if (strchr(text, 'T') && calendar_parse(bytes_of_text(text), &time)) return time.ms;
    return text[0] ? strtoll(text, NULL, 10) : -1;
}

static void read_budget(const struct budget_call *call, struct budget_reading *reading)
{
    struct reader rows = reader_of(buffer_view(&call->rows));
    struct budget_row row;
    REQUIRE(budget_row_next(&rows, &row));
    reading->available = read_number(&row, "available");
    reading->spent = read_number(&row, "spent");
    reading->purchased = read_number(&row, "purchased");
    reading->expiring = read_number(&row, "expiring");
    reading->allowance = read_number(&row, "allowance");
    reading->next_allowance = read_number(&row, "next_allowance");
    reading->period_end_ms = read_number(&row, "period_end");
    read_field(&row, "period", reading->period);
    read_field(&row, "next_period", reading->next_period);
}

static void print_call(const struct retrying_client *c, const struct text_call *sent, const struct budget_call *call)
{
    printf("CALL %s c%u %s", calendar_format(retrying_client_now_ms(c), 0).text, sent->budget, call->step->name);
    for (enum budget_argument i = 0; i < ARGUMENT_COUNT; i++) {
        if (sent->arguments[i][0]) printf(" %s=%s", budget_argument_names[i], sent->arguments[i]);
    }
    printf(" -> %s", call->step->result == RESULT_STATE ? budget_state_name(call->state) : "");
    struct reader rows = reader_of(buffer_view(&call->rows));
    for (struct budget_row row; budget_row_next(&rows, &row);) {
        for (uint32_t i = 1; i < row.count; i++)
            printf(" %s=%.*s", row.fields[i].name, (int)row.fields[i].value.len, (const char *)row.fields[i].value.ptr);
    }
    printf("\n");
}

/* False if the node refuses writes. */
static bool run_call(struct retrying_client *c, struct sim_session *session, struct text_call *sent,
                     struct budget_reading *reading)
{
    char name[CALL_TEXT_BYTES];
    snprintf(name, sizeof name, BUDGET_NAME_FORMAT, sent->budget);
    struct budget_call call = { .step = &budget_steps[sent->action], .level = CONSISTENCY_STRICT };
    if (call.step->names != NAMES_NONE) call.budgets[call.count++].name = bytes_of_text(name);
    if (sent->cap[0]) call.budgets[0].cap = bytes_of_text(sent->cap);
    for (enum budget_argument i = 0; i < ARGUMENT_COUNT; i++) {
        if (sent->arguments[i][0]) call.arguments[i] = bytes_of_text(sent->arguments[i]);
    }
    enum err err = budget_call_check(&session->context, &call);
    if (err == ERR_OK) err = budget_call_run(&session->context, &call);
    sent->is_misdirected = err == ERR_INVALID && call.refusal == REFUSAL_WRONG_REGION;
    if (err == ERR_INVALID && !sent->is_misdirected && call.refusal != REFUSAL_INCOMPLETE)
        oracle_fail(c->sim, session->node, "CALL_FAILS", "%s: %s", call.step->name, call.detail);
    sim_trace(c->sim, session->node, call.step->name, sent->budget, err);
    if (err == ERR_OK && c->sim->tally->prints_trace) print_call(c, sent, &call);
    if (err == ERR_OK && reading) read_budget(&call, reading);
    if (reading) reading->ran_ms = (int64_t)keyspace_clock_ms(session->service.keyspace);
    sent->state = call.state;
    sent->available = (int64_t)(call.budgets[0].available / DECIMAL_ONE);
    sent->is_replayed = call.is_replayed;
    budget_call_release(&call);
    return err == ERR_OK;
}

/* --- Attempts --- */

static bool keeps_waiting(struct sim_session *session, uint64_t sent_ms)
{
    const uint64_t waited_ms = session->sim->now_ms - sent_ms;
    sim_run_ms(session->sim, 1 + waited_ms / 16);
    return waited_ms < TIMEOUT_MS && sim_session_is_open(session);
}

static bool attempt(struct retrying_client *c, struct sim_session *session, struct text_call *calls, uint32_t count,
                    struct budget_reading *reading)
{
    const uint64_t sent_ms = c->sim->now_ms;
    const struct request_profile profile = { .level = CONSISTENCY_STRICT, .use = USES_ALL_VALUES, .writes = !reading };
    enum request_verdict admission;
    enum reply_verdict verdict;
    (void)sim_session_send(session, profile);
    while ((admission = sim_session_poll(session)) == ADMIT_WAIT ||
           gate_is_closed(keyspace_merge_gate(session->service.keyspace))) {
        if (!keeps_waiting(session, sent_ms)) return false;
    }
    bool has_run = admission == ADMIT_RUN;
    for (uint32_t i = 0; i < count && has_run; i++) has_run = run_call(c, session, &calls[i], reading);
    sim_session_end_feed(session);
    if (!reading && !c->has_fault && !c->adds_no_faults && sim_random(c->sim, FAULT_ONE_IN - 1) == 0)
        add_fault(c, session->node);
    if (!has_run || !sim_session_is_open(session)) return false;
    while ((verdict = sim_session_reply(session)) == REPLIES_WAIT ||
           flush_acknowledged(&sim_machine(c->sim, session->node)->flush.state) < session->context.wait_commit) {
        if (!keeps_waiting(session, sent_ms)) return false;
    }
    return verdict == REPLIES_LEAVE;
}

static bool attempt_on(struct retrying_client *c, uint32_t node, struct text_call *calls, uint32_t count,
                       struct budget_reading *reading)
{
    struct sim_session session = { 0 };
    budget_session_open(&session, c->sim, node);
    const bool is_acknowledged = attempt(c, &session, calls, count, reading);
    sim_session_close(&session);
    return is_acknowledged;
}

enum call_outcome retrying_client_try(struct retrying_client *c, uint32_t node, struct text_call *call,
                                      struct budget_reading *reading)
{
    call->is_misdirected = false;
    if (sim_is_up(c->sim, node) && attempt_on(c, node, call, 1, reading)) return CALL_ACCEPTED;
    return call->is_misdirected ? CALL_MISDIRECTED : CALL_FAILED;
}

static void send_until_acknowledged(struct retrying_client *c, struct text_call *calls, uint32_t count,
                                    struct budget_reading *reading)
{
    const uint64_t sent_ms = c->sim->now_ms;
    if (c->has_fault && sim_random(c->sim, REPAIR_ONE_IN - 1) == 0) retrying_client_repair(c);
    for (uint32_t turn = sim_random(c->sim, c->nodes_count - 1);; turn++) {
        const uint32_t node = c->first_node + turn % c->nodes_count;
        if (!sim_is_up(c->sim, node)) continue;
        if (attempt_on(c, node, calls, count, reading)) return;
        scenario_expect(c->sim, c->sim->now_ms < sent_ms + CALL_MS_MAX, "the majority answers a call");
        sim_run_ms(c->sim, 100);
    }
}

void retrying_client_send(struct retrying_client *c, struct text_call *calls, uint32_t count)
{
    send_until_acknowledged(c, calls, count, NULL);
    for (uint32_t i = 0; c->statement && i < count; i++) statement_note_call(c->statement, &calls[i]);
}

struct budget_reading retrying_client_read(struct retrying_client *c, uint32_t budget)
{
    struct budget_reading reading = { .sent_ms = retrying_client_now_ms(c) };
    send_until_acknowledged(c, &(struct text_call){ BUDGET_GET, .budget = budget }, 1, &reading);
    if (c->statement) statement_note_reading(c->statement, budget, &reading);
    return reading;
}
