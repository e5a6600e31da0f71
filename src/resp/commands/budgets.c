/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/commands/budgets.h"

#include "base/alloc.h"
#include "command/budget/call.h"
#include "command/budget/words.h"
#include "command/undecided.h"
#include "resp/commands/counter.h"
#include "resp/consistency.h"

#define BALANCE_FIELDS 4u /* that GET returns, after the name */

/* --- Arguments: QUIPU.BUDGET step [name] operand... option... --- */

static uint32_t first_option(const struct command *c)
{
    return (uint32_t)-c->arity;
}

/* ARGUMENT_COUNT if the step has no such optional argument. */
static enum budget_argument find_argument(const struct budget_step *step, struct bytes option)
{
    enum budget_argument i = 0;
    while (i < ARGUMENT_COUNT && !(step->optional >> i & 1 && arg_is(option, budget_argument_names[i]))) i++;
    return i;
}

/* With its values. */
static uint32_t option_words(const struct budget_step *step, struct bytes option)
{
    if (budget_argument_is_flag(find_argument(step, option))) return 1;
    return step->has_limits && arg_is(option, "limit") ? 4 : arg_is(option, "meter") ? 3 : 2;
}

/* GET keeps its reply of four amounts. INFO is the same step, and returns all fields. */
static const struct budget_step *step_of(const struct request *q)
{
    return arg_is(request_arg(q, 1), "info") ? &budget_steps[BUDGET_GET] : budget_step_find(request_arg(q, 1));
}

enum consistency budget_level(const struct request *q, const struct command *c)
{
    enum consistency level;
    for (uint32_t i = first_option(c); i + 1 < q->argc; i += option_words(step_of(q), request_arg(q, i))) {
        if (arg_is(request_arg(q, i), "consistency") && consistency_parse(request_arg(q, i + 1), &level)) return level;
    }
    return CONSISTENCY_STRICT;
}

bool budget_may_forward(const struct request *q)
{
    return budget_step_may_forward(step_of(q));
}

/* Where the option's value goes; NULL if the step has no such option. */
static struct bytes *find_option(struct budget_call *call, struct bytes option, struct bytes *level)
{
    if (arg_is(option, "consistency")) return level;
    if (arg_is(option, "cap") && call->step->has_caps) return &call->budgets[call->count - 1].cap;
    if (arg_is(option, "max_holds") && call->step->has_max_holds) return &call->budgets[call->count - 1].max_holds;
    if (arg_is(option, "cost") && call->limits_count > 0) return &call->limits[call->limits_count - 1].arguments.cost;
    if (arg_is(option, "budget") && call->step->names == NAMES_SEVERAL) return &call->budgets[call->count++].name;
    const enum budget_argument argument = find_argument(call->step, option);
    return argument < ARGUMENT_COUNT ? &call->arguments[argument] : NULL;
}

/* These two return an error, or NULL. */

static const char *read_option(const struct request *q, uint32_t at, struct budget_call *call, struct bytes *level)
{
    const struct bytes option = request_arg(q, at);
    if (call->count == BUDGETS_MAX && arg_is(option, "budget")) return "ERR a call takes at most 16 budgets";
    const uint32_t words = option_words(call->step, option);
    if (at + words > q->argc) return "ERR syntax error";
    const struct bytes first = words > 1 ? request_arg(q, at + 1) : option;
    if (arg_is(option, "limit") && call->step->result == RESULT_STATE) {
        if (!call->step->has_limits) return "ERR syntax error: only CHARGE, RESERVE and SETTLE take limits";
        if (call->limits_count == LIMITS_MAX) return "ERR a call takes at most 16 limits";
        call->limits[call->limits_count++] =
            (struct named_limit){ first, { .limit = request_arg(q, at + 2), .window = request_arg(q, at + 3) } };
    } else if (arg_is(option, "meter")) {
        if (!call->step->has_meters) return "ERR syntax error: only CHARGE, SETTLE and REFUND take meters";
        if (call->meters_count == STEP_METERS_MAX) return "ERR a call takes at most 16 meters";
        call->meters[call->meters_count++] = (struct named_meter){ first, .text = request_arg(q, at + 2) };
    } else {
        struct bytes *value = find_option(call, option, level);
        if (!value || value->ptr) return "ERR syntax error";
        *value = first;
    }
    return NULL;
}

static const char *read_call(const struct request *q, const struct command *c, struct budget_call *call)
{
    struct bytes level = { 0 };
    uint32_t at = 2;
    if (call->step->names != NAMES_NONE) call->budgets[call->count++].name = request_arg(q, at++);
    for (enum budget_argument i = 0; i < ARGUMENT_COUNT; i++) {
        if (call->step->required >> i & 1) call->arguments[i] = request_arg(q, at++);
    }
    REQUIRE(at == first_option(c));
    for (; at < q->argc; at += option_words(call->step, request_arg(q, at))) {
        const char *error = read_option(q, at, call, &level);
        if (error) return error;
    }
    call->level = CONSISTENCY_STRICT;
    if (!level.ptr || consistency_parse(level, &call->level)) return NULL;
    return "ERR the consistency must be strict, exact, fresh or local";
}

bool budget_is_undecided(const struct resp_session *s, const struct request *q, const struct command *c)
{
    struct budget_call call = { .step = step_of(q) };
    return !read_call(q, c, &call) && command_budget_is_undecided(&s->context, &call);
}

bool budget_may_read_proposal(const struct resp_session *s, const struct request *q, const struct command *c)
{
    struct budget_call call = { .step = step_of(q) };
    if (budget_action_of(call.step) != BUDGET_GET) return true;
    return !read_call(q, c, &call) && command_budget_is_proposed(&s->context, &call);
}

/* --- Replies --- */

static void reply_rows(struct reply *reply, const struct budget_call *call, bool is_balance)
{
    struct reader rows = reader_of(buffer_view(&call->rows));
    for (struct budget_row row; budget_row_next(&rows, &row);) {
        const uint32_t first = is_balance, count = is_balance ? BALANCE_FIELDS : row.count;
        (is_balance ? reply_array : reply_map)(reply, count);
        for (uint32_t i = first; i < first + count; i++) {
            if (!is_balance) reply_bulk_text(reply, row.fields[i].name);
            reply_bulk(reply, row.fields[i].value);
        }
    }
}

static void reply_state(struct reply *reply, const struct budget_call *call)
{
    const struct named_budget *budget = &call->budgets[call->refused_by];
    const bool is_limited = call->state == BUDGET_IS_LIMITED;
    const bool is_refused = is_limited || call->state == BUDGET_IS_REFUSED || call->state == BUDGET_IS_BUSY;
    reply_array(reply, is_refused ? 3 : 1);
    reply_bulk_text(reply, budget_state_name(call->state));
    if (is_refused) reply_integer(reply, (is_limited ? call->batch.decisive : call->refused_by) + 1);
    if (is_limited) reply_integer(reply, call->batch.items[call->batch.decisive].result.reset_ms);
    if (call->state == BUDGET_IS_BUSY) reply_integer(reply, budget->open_holds);
    if (call->state == BUDGET_IS_REFUSED) reply_bulk_text(reply, word_of_amount(budget->available).text);
}

bool budget_call_succeeded(struct resp_session *s, const struct budget_call *call, enum err err)
{
    static const char *const codes[] = {
        [REFUSAL_INVALID] = "ERR",
        [REFUSAL_ID_REUSED] = "IDREUSED",
        [REFUSAL_CROSS_SLOT] = "CROSSSLOT",
        [REFUSAL_NO_ZONE] = "NOREPLICAS",
        [REFUSAL_DENIED] = "NOPERM",
        [REFUSAL_WRONG_TYPE] = "WRONGTYPE",
        [REFUSAL_RANGE] = "ERR",
        [REFUSAL_PRECONDITION] = "ERR",
        [REFUSAL_UNCONFIRMED] = "UNCONFIRMED",
        [REFUSAL_LEDGER_FULL] = "OOM",
        [REFUSAL_WRONG_REGION] = "WRONGREGION",
        [REFUSAL_INCOMPLETE] = "NOREPLICAS",
    };
    if (err == ERR_INVALID) reply_errorf(&s->reply, "%s %s", codes[call->refusal], call->detail);
    return err != ERR_INVALID && succeeded(s, err);
}

static void reply_call(struct resp_session *s, const struct budget_call *call, enum err err, bool is_balance)
{
    if (!budget_call_succeeded(s, call, err)) return;
    if (call->step->result == RESULT_STATE) reply_state(&s->reply, call);
    if (call->step->result == RESULT_PAGE) {
        reply_array(&s->reply, 2);
        reply_bulk(&s->reply, buffer_view(&call->cursor));
        reply_array(&s->reply, call->rows_count);
    }
    reply_rows(&s->reply, call, is_balance);
}

/* --- Running --- */

static bool run_slice(struct resp_session *s)
{
    const enum err err = budget_call_run(&s->context, s->incremental.state);
    if (err != ERR_PARTIAL) reply_call(s, s->incremental.state, err, false);
    return err != ERR_PARTIAL;
}

/* Takes over the call, unless it returns ERR_NOMEM. */
static enum err continue_in_slices(struct resp_session *s, const struct budget_call *call)
{
    struct budget_call *moved = mem_alloc(sizeof *moved);
    if (!moved) return ERR_NOMEM;
    *moved = *call;
    s->incremental.state = moved;
    s->incremental.free_state = budget_call_free;
    s->incremental.must_finish = call->step->writes;
    s->incremental.own_level = &moved->level;
    incremental_begin(s, run_slice);
    return ERR_PARTIAL;
}

bool budget_forward_ahead(struct resp_session *s, const struct request *q, const struct command *c)
{
    struct budget_call call = { .step = step_of(q) };
    return !read_call(q, c, &call) && budget_call_check(&s->context, &call) == ERR_OK &&
           budget_call_forward_ahead(&s->context, &call) == ERR_OK;
}

void quipu_budget(struct resp_session *s, const struct request *q)
{
    const struct bytes name = request_arg(q, 1);
    struct budget_call call = { .step = step_of(q) };
    const char *error = read_call(q, request_resolve(q), &call);
    if (error) {
        reply_error(&s->reply, error);
        command_end_forward(&s->context);
        return;
    }
    enum err err = budget_call_check(&s->context, &call);
    if (err == ERR_OK) err = budget_call_run(&s->context, &call);
    if (err == ERR_PARTIAL) err = continue_in_slices(s, &call);
    if (err == ERR_PARTIAL) return;
    if (err == ERR_LOCKED)
        consistency_repeat_later(s);
    else
        reply_call(s, &call, err, arg_is(name, "get"));
    if (err != ERR_LOCKED) command_end_forward(&s->context);
    budget_call_release(&call);
}
