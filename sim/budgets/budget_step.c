/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/budget_step.h"

#include "command/budget/words.h"
#include "command/meter/calendar.h"

#include <stdio.h>
#include <stdlib.h>

#define WORD_BYTES 48u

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

static void add_result(struct buffer *reply, const struct budget_call *call)
{
    struct reader rows = reader_of(buffer_view(&call->rows));
    for (struct budget_row row; budget_row_next(&rows, &row); buffer_u8(reply, '\n')) {
        for (uint32_t i = 0; i < row.count; i++)
            buffer_printf(reply, "%s=%.*s ", row.fields[i].name, (int)row.fields[i].value.len,
                          (const char *)row.fields[i].value.ptr);
    }
    if (call->step->result != RESULT_STATE) return;
    buffer_printf(reply, "%s ", budget_state_name(call->state));
    for (uint32_t i = 0; i < call->count && call->step->names == NAMES_SEVERAL; i++) {
        if (call->state == BUDGET_IS_REFUSED && i != call->refused_by) continue;
        reply_add_amount(reply, (const char *)call->budgets[i].name.ptr, call->budgets[i].available);
    }
}

/* --- Requests --- */

struct words {
    char arguments[ARGUMENT_COUNT][WORD_BYTES], names[MODEL_BUDGETS][WORD_BYTES];
    struct sum_text cap;
};

static void write_words(const struct budget_step_sent *step, struct words *w)
{
    snprintf(w->arguments[ARGUMENT_ID], WORD_BYTES, REQUEST_ID_FORMAT, step->request);
    snprintf(w->arguments[ARGUMENT_AMOUNT], WORD_BYTES, "%.40s", word_of_amount(step->amount).text);
    if (step->ttl_ms > 0) snprintf(w->arguments[ARGUMENT_TTL], WORD_BYTES, "%lld", (long long)step->ttl_ms);
    snprintf(w->arguments[ARGUMENT_ALLOWANCE], WORD_BYTES, "%.40s", word_of_amount(step->plan.amount).text);
    snprintf(w->arguments[ARGUMENT_PERIOD], WORD_BYTES, "%s", plan_period_name(&step->plan));
    snprintf(w->arguments[ARGUMENT_START], WORD_BYTES, "%lld", (long long)step->plan.start_ms);
    snprintf(w->arguments[ARGUMENT_MATCH], WORD_BYTES, STRICT_KEY_PREFIX "b[0-%u]", MODEL_BUDGETS - 1);
    snprintf(w->arguments[ARGUMENT_LIMIT], WORD_BYTES, "%u", step->page_rows);
    for (uint32_t i = 0; i < step->count; i++) snprintf(w->names[i], WORD_BYTES, BUDGET_NAME_FORMAT, step->budgets[i]);
    w->cap = word_of_amount(step->cap);
}

/* Replaces the cursor by that of the next page. */
static enum err run_page(struct command_context *c, const struct budget_step_sent *step, struct words *w,
                         struct buffer *reply)
{
    struct budget_call call = { .step = &budget_steps[step->action], .level = step->level, .count = step->count };
    for (enum budget_argument i = 0; i < ARGUMENT_COUNT; i++) {
        if (budget_step_takes(call.step, i) && w->arguments[i][0]) call.arguments[i] = bytes_of_text(w->arguments[i]);
    }
    for (uint32_t i = 0; i < step->count; i++) {
        call.budgets[i].name = bytes_of_text(w->names[i]);
        if (call.step->has_caps && step->cap > 0) call.budgets[i].cap = bytes_of_text(w->cap.text);
    }
    REQUIRE(budget_call_check(c, &call) == ERR_OK);
    enum err err;
    while ((err = budget_call_run(c, &call)) == ERR_PARTIAL) continue;
    if (err == ERR_OK) add_result(reply, &call);
    if (err == ERR_INVALID) buffer_text(reply, call.refusal == REFUSAL_ID_REUSED ? "IDREUSED" : "ERR");
    REQUIRE(call.cursor.len < WORD_BYTES);
    memset(w->arguments[ARGUMENT_CURSOR], 0, WORD_BYTES);
    if (call.cursor.len > 0) memcpy(w->arguments[ARGUMENT_CURSOR], call.cursor.ptr, call.cursor.len);
    budget_call_release(&call);
    return err == ERR_INVALID ? ERR_OK : err;
}

char *budget_step_run(struct command_context *c, const struct budget_step_sent *step)
{
    struct words w = { 0 };
    struct buffer reply = { 0 };
    enum err err;
    write_words(step, &w);
    do {
        err = run_page(c, step, &w, &reply);
    } while (err == ERR_OK && w.arguments[ARGUMENT_CURSOR][0]);
    if (err == ERR_OK) return reply_finish(&reply);
    REQUIRE(err == ERR_FENCED || err == ERR_FULL || err == ERR_CLOSED || err == ERR_SKEWED);
    buffer_release(&reply);
    return NULL;
}
