/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/budget_step.h"

#include "command/budget/transfer.h"
#include "command/budget/words.h"
#include "command/meter/calendar.h"
#include "sim/shorthands.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define WORD_BYTES 48u
#define LIMIT_NAME_FORMAT STRICT_KEY_PREFIX "limit%u"
#define COUNTER_NAME STRICT_KEY_PREFIX "counter"
#define METER_RETENTION_MS (7 * DAY_MS)

const struct limit_request step_limits[STEP_LIMITS] = { { .limit = 4, .window_ms = 400 },
                                                        { .limit = 10, .window_ms = HOUR_MS } };

const char *plan_period_name(const struct model_plan *plan)
{
    return plan->period_ms == (int64_t)HOUR_MS ? "hour" : plan->period_ms == (int64_t)DAY_MS ? "day" : "week";
}

/* --- Replies --- */

void reply_add_amount(struct buffer *reply, const char *field, decimal amount)
{
    buffer_printf(reply, "%s=%s ", field, word_of_amount(amount).text);
}

void reply_add_time(struct buffer *reply, const char *field, int64_t ms)
{
    if (ms > 0) buffer_printf(reply, "%s=%s ", field, calendar_format(ms, 0).text);
}

static int compare_lines(const void *a, const void *b)
{
    return bytes_compare(*(const struct bytes *)a, *(const struct bytes *)b);
}

char *reply_finish(struct buffer *reply)
{
    size_t count = 0;
    REQUIRE(buffer_end(reply) == ERR_OK);
    for (size_t i = 0; i < reply->len; i++) count += reply->ptr[i] == '\n';
    struct bytes *lines = calloc(count + 1, sizeof *lines);
    char *text = calloc(reply->len + 1, 1);
    REQUIRE(lines && text);
    for (size_t i = 0, line = 0; i < reply->len; line += reply->ptr[i++] == '\n') {
        if (lines[line].len++ == 0) lines[line].ptr = reply->ptr + i;
    }
    qsort(lines, count, sizeof *lines, compare_lines);
    for (size_t i = 0, at = 0; i <= count && lines[i].len > 0; at += lines[i++].len)
        memcpy(text + at, lines[i].ptr, lines[i].len);
    free(lines);
    buffer_release(reply);
    return text;
}

static void add_available(struct buffer *reply, const struct named_budget *budget)
{
    buffer_bytes(reply, budget->name);
    reply_add_amount(reply, "", budget->available);
}

static void add_result(struct buffer *reply, const struct budget_call *call)
{
    struct reader rows = reader_of(buffer_view(&call->rows));
    for (struct budget_row row; budget_row_next(&rows, &row); buffer_u8(reply, '\n')) {
        for (uint32_t i = 0; i < row.count; i++) {
            if (strcmp(row.fields[i].name, "home") == 0) continue; /* homes.h has the oracle for regions */
            buffer_printf(reply, "%s=%.*s ", row.fields[i].name, (int)row.fields[i].value.len,
                          (const char *)row.fields[i].value.ptr);
        }
    }
    if (call->is_outdated) buffer_text(reply, "outdated ");
    if (call->is_replayed && call->step->result == RESULT_ROW) buffer_text(reply, REPLAYED_WORD);
    if (call->step->result != RESULT_STATE) return;
    buffer_printf(reply, "%s ", budget_state_name(call->state));
    if (call->state == BUDGET_IS_LIMITED)
        reply_add_amount(reply, "wait_ms", DECIMAL_ONE * call->batch.items[call->batch.decisive].result.reset_ms);
    if (call->state == BUDGET_IS_BUSY) {
        const struct named_budget *busy = &call->budgets[call->refused_by];
        reply_add_amount(reply, (const char *)busy->name.ptr, DECIMAL_ONE * busy->open_holds);
    }
    if (call->state == BUDGET_IS_LIMITED || call->state == BUDGET_IS_BUSY || call->state == BUDGET_IS_ABSENT) return;
    if (call->state == BUDGET_IS_REFUSED) {
        add_available(reply, &call->budgets[call->refused_by]);
        return;
    }
    for (uint32_t i = 0; i < call->count && call->step->names == NAMES_SEVERAL; i++)
        add_available(reply, &call->budgets[i]);
    if (call->is_replayed) buffer_text(reply, REPLAYED_WORD);
}

static enum step_outcome outcome_of(const struct budget_call *call, enum err err)
{
    if (err == ERR_LOCKED) return STEP_BLOCKED;
    if (err == ERR_INVALID && call->refusal == REFUSAL_UNCONFIRMED) return STEP_UNCONFIRMED;
    if (err == ERR_OK || err == ERR_INVALID || err == ERR_WRONG_TYPE) return STEP_REPLIED;
    REQUIRE(err == ERR_FENCED || err == ERR_FULL || err == ERR_CLOSED || err == ERR_SKEWED);
    return STEP_REFUSED;
}

/* An error in a limit or a meter is reported as the name of that part. */
static void add_error(struct buffer *reply, const struct budget_call *call)
{
    const struct bytes detail = bytes_of_text(call->detail);
    if (bytes_starts_with(detail, "limits[") || bytes_starts_with(detail, "meters["))
        buffer_printf(reply, "%.*s ", (int)strcspn(call->detail, " "), call->detail);
    else if (call->refusal == REFUSAL_LEDGER_FULL)
        buffer_text(reply, LEDGER_FULL_WORD);
    else if (call->refusal == REFUSAL_WRONG_REGION)
        buffer_text(reply, WRONG_REGION_WORD);
    else
        buffer_text(reply, call->refusal == REFUSAL_ID_REUSED ? "IDREUSED " : "ERR ");
}

/* --- Reading limits and meters --- */

/* Returns the usage up to the current minute. */
static struct usage read_meter(struct keyspace *k, uint32_t budget, uint64_t now_ms, bool verifies,
                               decimal *ret_in_minute)
{
    static const struct meter_times retention = { { METER_RETENTION_MS, METER_RETENTION_MS, METER_RETENTION_MS } };
    const uint64_t minute_ms = now_ms - now_ms % MINUTE_MS;
    const uint64_t bounds_ms[] = { minute_ms - DAY_MS, minute_ms, minute_ms + MINUTE_MS };
    char name[WORD_BYTES];
    decimal sums[2];
    struct usage usage;
    snprintf(name, sizeof name, METER_NAME_FORMAT, budget);
    const struct key_ref key = { .name = bytes_of_text(name), .hash = keyspace_hash_key(k, bytes_of_text(name)) };
    REQUIRE(keyspace_meter_usage(k, &key, &retention, &(struct usage_query){ bounds_ms, sums, 2, verifies }, &usage) ==
            ERR_OK);
    *ret_in_minute = sums[1];
    return usage;
}

decimal budget_meter_total(struct sim *s, uint32_t node, uint32_t budget)
{
    return read_meter(node_keyspace(sim_node(s, node)), budget, sim_true_ms(s) + HOUR_MS, false, &(decimal){ 0 }).total;
}

struct usage budget_meter_verify(struct sim *s, uint32_t node, uint32_t budget)
{
    return read_meter(node_keyspace(sim_node(s, node)), budget, sim_true_ms(s) + HOUR_MS, true, &(decimal){ 0 });
}

/* The oracle also needs the usage from a node that has answered the step, but refuses limits for lack of the time. */
static void add_usage(struct command_context *c, const struct budget_step_sent *step, struct buffer *reply)
{
    struct keyspace *k = c->service->keyspace;
    const bool lacks_time = keyspace_ttls_refused(k);
    keyspace_refuse_ttls(k, false);
    for (uint32_t i = 0; i < STEP_LIMITS; i++) {
        char name[WORD_BYTES];
        snprintf(name, sizeof name, LIMIT_NAME_FORMAT, step_limit_key(step, i));
        struct limit_batch batch = { .count = 1,
                                     .items = { { .key.name = bytes_of_text(name), .request = step_limits[i] } } };
        REQUIRE(command_limit(c, &batch) == ERR_OK);
        reply_add_amount(reply, "used", DECIMAL_ONE * batch.items[0].result.used);
    }
    keyspace_refuse_ttls(k, lacks_time);
    for (uint32_t i = 0; i < MODEL_BUDGETS; i++) {
        decimal in_minute;
        reply_add_amount(reply, "meter", read_meter(k, i, keyspace_clock_ms(k), false, &in_minute).total);
        reply_add_amount(reply, "minute", in_minute);
    }
}

/* --- Requests --- */

struct words {
    char arguments[ARGUMENT_COUNT][WORD_BYTES], names[MODEL_BUDGETS][WORD_BYTES];
    struct sum_text cap, metered;
    char max_holds[WORD_BYTES], meters[MODEL_BUDGETS][WORD_BYTES], flawed_name[WORD_BYTES];
    struct limit_words {
        char name[WORD_BYTES], limit[WORD_BYTES], window[WORD_BYTES], cost[WORD_BYTES];
    } limits[STEP_LIMITS];
};

static void write_plan_options(const struct budget_step_sent *step, char arguments[ARGUMENT_COUNT][WORD_BYTES])
{
    if (step->start == MODEL_START_AT_RENEWAL) snprintf(arguments[ARGUMENT_START], WORD_BYTES, "renewal");
    if (step->start == MODEL_START_RESTART) snprintf(arguments[ARGUMENT_RESTART], WORD_BYTES, "true");
    if (step->as_of_ms > 0) snprintf(arguments[ARGUMENT_AS_OF], WORD_BYTES, "%lld", (long long)step->as_of_ms);
    if (step->updates) snprintf(arguments[ARGUMENT_UPDATE], WORD_BYTES, "true");
    if (step->is_dry_run) snprintf(arguments[ARGUMENT_DRY_RUN], WORD_BYTES, "true");
    snprintf(arguments[ARGUMENT_PERIOD_SPENT], WORD_BYTES, "%.40s", word_of_amount(step->period_spent).text);
    snprintf(arguments[step->expires_ms > 0 ? ARGUMENT_EXPIRING : ARGUMENT_BALANCE], WORD_BYTES, "%.40s",
             word_of_amount(step->amount).text);
}

static void write_words(const struct budget_step_sent *step, struct words *w)
{
    snprintf(w->arguments[ARGUMENT_ID], WORD_BYTES, REQUEST_ID_FORMAT, step->request);
    if (step->has_amount || !(budget_steps[step->action].optional & ARGUMENT_BIT(AMOUNT)))
        snprintf(w->arguments[ARGUMENT_AMOUNT], WORD_BYTES, "%.40s", word_of_amount(step->amount).text);
    if (step->revoke_id > 0) snprintf(w->arguments[ARGUMENT_REVOKE_ID], WORD_BYTES, REVOKE_ID_FORMAT, step->revoke_id);
    if (step->expires_ms > 0)
        snprintf(w->arguments[ARGUMENT_EXPIRES_AT], WORD_BYTES, "%lld", (long long)step->expires_ms);
    else if (step->ttl_ms > 0)
        snprintf(w->arguments[ARGUMENT_TTL], WORD_BYTES, "%lld", (long long)step->ttl_ms);
    snprintf(w->arguments[ARGUMENT_ALLOWANCE], WORD_BYTES, "%.40s", word_of_amount(step->plan.amount).text);
    snprintf(w->arguments[ARGUMENT_PERIOD], WORD_BYTES, "%s", plan_period_name(&step->plan));
    snprintf(w->arguments[ARGUMENT_START], WORD_BYTES, "%lld", (long long)step->plan.start_ms);
    write_plan_options(step, w->arguments);
    if (step->is_to_topups) snprintf(w->arguments[ARGUMENT_TO], WORD_BYTES, "topups");
    if (step->has_bound) memcpy(w->arguments[ARGUMENT_BELOW], w->arguments[ARGUMENT_AMOUNT], WORD_BYTES);
    snprintf(w->arguments[ARGUMENT_MATCH], WORD_BYTES, STRICT_KEY_PREFIX "b[0-%u]", MODEL_BUDGETS - 1);
    snprintf(w->arguments[ARGUMENT_LIMIT], WORD_BYTES, "%u", step->page_rows);
    for (uint32_t i = 0; i < step->count; i++) snprintf(w->names[i], WORD_BYTES, BUDGET_NAME_FORMAT, step->budgets[i]);
    w->cap = word_of_amount(step->cap.amount);
    w->metered = word_of_amount(step->metered);
    snprintf(w->max_holds, WORD_BYTES, "%u", step->max_holds);
}

static void add_limit(struct budget_call *call, const char *name, const char *limit, const char *window,
                      const char *cost)
{
    call->limits[call->limits_count].name = bytes_of_text(name);
    call->limits[call->limits_count++].arguments =
        (struct limit_arguments){ bytes_of_text(limit), bytes_of_text(window), bytes_of_text(cost) };
}

static void add_meter(struct budget_call *call, const char *name, const char *amount)
{
    call->meters[call->meters_count].name = bytes_of_text(name);
    call->meters[call->meters_count++].text = bytes_of_text(amount);
}

static void add_parts(struct budget_call *call, const struct budget_step_sent *step, struct words *w)
{
    for (uint32_t i = 0; i < step->limits_count; i++) {
        struct limit_words *l = &w->limits[i];
        snprintf(l->name, WORD_BYTES, LIMIT_NAME_FORMAT, step_limit_key(step, i));
        snprintf(l->limit, WORD_BYTES, "%lld", (long long)step_limits[i].limit);
        snprintf(l->window, WORD_BYTES, "%lldms", (long long)step_limits[i].window_ms);
        snprintf(l->cost, WORD_BYTES, "%lld", (long long)step->limit_costs[i]);
        add_limit(call, l->name, l->limit, l->window, l->cost);
    }
    for (uint32_t i = 0; i < step->meters_count; i++) {
        snprintf(w->meters[i], WORD_BYTES, METER_NAME_FORMAT, step_meter(step, i));
        add_meter(call, w->meters[i], w->metered.text);
    }
    const enum step_flaw flaw = step->limit_flaw ? step->limit_flaw : step->meter_flaw;
    snprintf(w->flawed_name, WORD_BYTES, BUDGET_NAME_FORMAT "%s", step->budgets[0],
             flaw == FLAW_OWN_KEY ? ":sums" : "-unused");
    const char *name = flaw == FLAW_TYPE ? COUNTER_NAME : w->flawed_name;
    if (step->limit_flaw) add_limit(call, name, "1", flaw == FLAW_ARGUMENT ? "0s" : "1s", "1");
    if (step->meter_flaw) add_meter(call, name, flaw == FLAW_ARGUMENT ? "-1" : "1");
}

static struct budget_call call_of(const struct budget_step_sent *step, struct words *w)
{
    struct budget_call call = { .step = &budget_steps[step->action],
                                .level = step->level,
                                .count = step->count,
                                .reports_replay = !step->omits_replay };
    for (enum budget_argument i = 0; i < ARGUMENT_COUNT; i++) {
        if (budget_step_takes(call.step, i) && w->arguments[i][0]) call.arguments[i] = bytes_of_text(w->arguments[i]);
    }
    for (uint32_t i = 0; i < step->count; i++) {
        call.budgets[i].name = bytes_of_text(w->names[i]);
        if (call.step->has_caps && step->cap.is_given) call.budgets[i].cap = bytes_of_text(w->cap.text);
        if (call.step->has_max_holds && step->max_holds > 0) call.budgets[i].max_holds = bytes_of_text(w->max_holds);
    }
    add_parts(&call, step, w);
    return call;
}

/* Replaces the cursor by that of the next page. */
static enum step_outcome run_page(struct command_context *c, const struct budget_step_sent *step, struct words *w,
                                  struct buffer *reply)
{
    struct budget_call call = call_of(step, w);
    enum err err = budget_call_check(c, &call);
    if (err == ERR_OK) err = ERR_PARTIAL;
    while (err == ERR_PARTIAL) err = budget_call_run(c, &call);
    const enum step_outcome outcome = outcome_of(&call, err);
    (err == ERR_OK ? add_result : add_error)(reply, &call);
    REQUIRE(call.cursor.len < WORD_BYTES);
    memset(w->arguments[ARGUMENT_CURSOR], 0, WORD_BYTES);
    if (call.cursor.len > 0) memcpy(w->arguments[ARGUMENT_CURSOR], call.cursor.ptr, call.cursor.len);
    budget_call_release(&call);
    return outcome;
}

void budget_session_open(struct sim_session *session, struct sim *s, uint32_t node)
{
    if (!sim_session_is_open(session)) sim_session_open(session, s, node);
    session->service.budget_id_retention_ms = BUDGET_RETENTION_MS_DEFAULT;
    for (uint32_t i = 0; i < RESOLUTIONS; i++) session->service.meter_retention_ms[i] = METER_RETENTION_MS;
}

void budget_step_send(struct sim_session *session, struct sim *s, uint32_t node, const struct budget_step_sent *step)
{
    const struct budget_step *kind = &budget_steps[step->action];
    const struct request_profile profile = { .level = step->level,
                                             .use = USES_ALL_VALUES,
                                             .writes = kind->writes,
                                             .is_followed = step->is_followed,
                                             .precedes_only_steps = step->precedes_only_steps,
                                             .may_forward = step_may_forward(step) };
    budget_session_open(session, s, node);
    (void)sim_session_send(session, profile);
}

/* False if the node refuses writes. It would still report an invalid argument, but the client could not log that. */
static bool prepare_flaw(struct command_context *c, const struct budget_step_sent *step)
{
    if (!step->limit_flaw && !step->meter_flaw) return true;
    return command_apply(c, command_key(c, bytes_of_text(COUNTER_NAME)),
                         &(struct change){ .kind = CHANGE_SET, .amount = 1 }, &(struct changed){ 0 }) == ERR_OK;
}

enum step_outcome budget_step_dispatch(struct command_context *c, const struct budget_step_sent *step, char **ret_reply)
{
    const bool runs_here = c->forward.state != FORWARD_WANTED && c->forward.state != FORWARD_ANSWERED;
    struct words w = { 0 };
    struct buffer reply = { 0 };
    write_words(step, &w);
    if (runs_here && !prepare_flaw(c, step)) return STEP_REFUSED;
    enum step_outcome outcome = run_page(c, step, &w, &reply);
    while (outcome == STEP_REPLIED && w.arguments[ARGUMENT_CURSOR][0]) outcome = run_page(c, step, &w, &reply);
    if (outcome == STEP_REPLIED && runs_here && step->reads_usage) add_usage(c, step, &reply);
    if (outcome == STEP_REPLIED) *ret_reply = reply_finish(&reply);
    buffer_release(&reply);
    return outcome;
}

char *budget_step_run(struct command_context *c, const struct budget_step_sent *step)
{
    char *reply = NULL;
    REQUIRE(budget_step_dispatch(c, step, &reply) <= STEP_REFUSED);
    return reply;
}

bool budget_step_forward_ahead(struct command_context *c, const struct budget_step_sent *step)
{
    struct words w = { 0 };
    write_words(step, &w);
    struct budget_call call = call_of(step, &w);
    const bool is_valid = budget_call_check(c, &call) == ERR_OK;
    if (is_valid) REQUIRE(budget_call_forward_ahead(c, &call) == ERR_OK);
    budget_call_release(&call);
    return is_valid;
}

char *budget_step_run_copy(struct command_context *c, const struct budget_step_sent *step, struct bytes copy,
                           struct step_marks *marks, struct buffer *result)
{
    if (!prepare_flaw(c, step) || !budget_transfer_run(c->service, copy, marks, result)) return NULL;
    struct words w = { 0 };
    struct buffer reply = { 0 };
    write_words(step, &w);
    struct budget_call call = call_of(step, &w);
    REQUIRE(budget_call_check(c, &call) == ERR_OK && transfer_read_result(buffer_view(result), &call));
    add_result(&reply, &call);
    budget_call_release(&call);
    if (step->reads_usage) add_usage(c, step, &reply);
    return reply_finish(&reply);
}
