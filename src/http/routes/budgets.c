/* SPDX-License-Identifier: Apache-2.0 */
/* The routes under /v1/budgets, which parse and answer the steps of command/budget/. */
#include "base/alloc.h"
#include "command/budget/call.h"
#include "command/budget/words.h"
#include "http/limit_json.h"
#include "http/precondition.h"
#include "http/query.h"
#include "http/routes/key_body.h"

#include <stdio.h>

#define PARAMETERS_MAX 5u /* of one step */

/* --- Responses --- */

/* Adds a member to the object that the body holds. */
static void extend_body(struct exchange *x, const char *member, struct bytes value)
{
    struct buffer *body = &x->answer->body;
    if (body->failed) return;
    body->len--; /* the closing brace */
    if (body->ptr[body->len - 1] != '{') buffer_u8(body, ',');
    json_write_member(body, member, value);
    buffer_u8(body, '}');
}

/* Adds a member with the value true. */
static void add_flag(struct exchange *x, const char *member)
{
    struct buffer *body = &x->answer->body;
    if (body->failed) return;
    body->len--; /* the closing brace */
    buffer_printf(body, ",\"%s\":true}", member);
}

static void add_available(struct exchange *x, const struct named_budget *budget)
{
    extend_body(x, "available", bytes_of_text(word_of_amount(budget->available).text));
}

static void answer_refused(struct exchange *x, const struct named_budget *budget)
{
    char detail[BUDGET_DETAIL_BYTES];
    snprintf(detail, sizeof detail, "the budget %.*s has only %s available", (int)budget->name.len,
             (const char *)budget->name.ptr, word_of_amount(budget->available).text);
    answer_fail(x->answer, FAULT_NO_CREDIT, detail);
    extend_body(x, "budget", budget->name);
    add_available(x, budget);
}

static void answer_busy(struct exchange *x, const struct named_budget *budget)
{
    char detail[BUDGET_DETAIL_BYTES];
    snprintf(detail, sizeof detail, "the budget %.*s has reached max_holds, with %u open", (int)budget->name.len,
             (const char *)budget->name.ptr, budget->open_holds);
    answer_fail(x->answer, FAULT_HOLDS, detail);
    extend_body(x, "budget", budget->name);
    if (x->answer->body.failed) return;
    x->answer->body.len--;
    buffer_printf(&x->answer->body, ",\"holds\":%u}", budget->open_holds);
}

static void answer_state(struct exchange *x, const struct budget_call *call)
{
    struct buffer *body = &x->answer->body;
    const enum budget_action action = budget_action_of(call->step);
    if ((action == BUDGET_RESERVE || action == BUDGET_RENEW) && call->state != BUDGET_IS_HELD)
        answer_fail(x->answer, FAULT_NOT_HELD, "nothing is held: the request was settled or released, or has expired");
    else
        buffer_text(body, "{}");
    extend_body(x, "state", bytes_of_text(budget_state_name(call->state)));
    if (budget_step_has_id(call->step)) add_available(x, call->budgets);
    if (call->is_replayed) add_flag(x, "replayed");
    if (body->failed) return;
    body->len--;
    for (uint32_t i = 1; i < call->count; i++) {
        buffer_text(body, i == 1 ? ",\"budgets\":[{}" : ",{}");
        extend_body(x, "name", call->budgets[i].name);
        add_available(x, &call->budgets[i]);
    }
    if (call->count > 1) buffer_u8(body, ']');
    if (call->limits_count > 0 && x->answer->status == 200)
        limits_end_answer(x->answer, &call->batch);
    else
        buffer_u8(body, '}');
}

static void answer_rows(struct exchange *x, const struct budget_call *call)
{
    struct buffer *body = &x->answer->body;
    const bool is_page = call->step->result == RESULT_PAGE, is_list = call->step->names == NAMES_NONE;
    if (is_page) buffer_text(body, is_list ? "{\"budgets\":[" : "{\"history\":[");
    struct reader rows = reader_of(buffer_view(&call->rows));
    for (struct budget_row row; budget_row_next(&rows, &row);) {
        buffer_text(body, "{}");
        for (uint32_t i = 0; i < row.count; i++) extend_body(x, row.fields[i].name, row.fields[i].value);
        if (reader_left(&rows) > 0) buffer_u8(body, ',');
    }
    if (call->is_replayed) add_flag(x, "replayed");
    if (call->is_outdated) add_flag(x, "outdated");
    if (!is_page) return;
    buffer_u8(body, ']');
    if (is_list) exchange_write_shard(x);
    buffer_u8(body, '}');
    if (call->cursor.len > 0) extend_body(x, "cursor", buffer_view(&call->cursor));
}

static void answer_take_over(struct exchange *x, const struct budget_call *call)
{
    struct buffer *body = &x->answer->body;
    buffer_printf(body, "{\"moved\":%u", call->moved);
    if (call->checkpoint > 0) buffer_printf(body, ",\"checkpoint\":\"%lld\"", (long long)call->checkpoint);
    buffer_u8(body, '}');
    if (call->cursor.len > 0) extend_body(x, "cursor", buffer_view(&call->cursor));
}

static void answer_call(struct exchange *x, const struct budget_call *call, enum err err)
{
    static const enum fault faults[] = {
        [REFUSAL_INVALID] = FAULT_INVALID,
        [REFUSAL_ID_REUSED] = FAULT_ID_REUSED,
        [REFUSAL_CROSS_SLOT] = FAULT_CROSS_SHARD,
        [REFUSAL_NO_ZONE] = FAULT_UNAVAILABLE,
        [REFUSAL_DENIED] = FAULT_FORBIDDEN,
        [REFUSAL_WRONG_TYPE] = FAULT_WRONG_TYPE,
        [REFUSAL_RANGE] = FAULT_RANGE,
        [REFUSAL_PRECONDITION] = FAULT_PRECONDITION,
        [REFUSAL_LEDGER_FULL] = FAULT_LEDGER_FULL,
        [REFUSAL_WRONG_REGION] = FAULT_WRONG_REGION,
        [REFUSAL_INCOMPLETE] = FAULT_UNAVAILABLE,
        [REFUSAL_UNCONFIRMED] = FAULT_UNCONFIRMED,
    };
    if (err == ERR_INVALID)
        answer_fail(x->answer, faults[call->refusal], call->detail);
    else if (err == ERR_WRONG_TYPE)
        answer_fail(x->answer, FAULT_WRONG_TYPE, "one of the budget's keys holds another type");
    else if (err == ERR_DENIED)
        answer_fail(x->answer, FAULT_FORBIDDEN, "a budget is outside the user's allowed prefixes");
    else if (err != ERR_OK)
        (void)exchange_succeeded(x, err);
    else if (budget_action_of(call->step) == BUDGET_TAKE_OVER)
        answer_take_over(x, call);
    else if (call->step->result != RESULT_STATE)
        answer_rows(x, call);
    else if (call->state == BUDGET_IS_REFUSED)
        answer_refused(x, &call->budgets[call->refused_by]);
    else if (call->state == BUDGET_IS_LIMITED)
        limits_answer(x->answer, &call->batch, FAULT_LIMITED, true);
    else if (call->state == BUDGET_IS_BUSY)
        answer_busy(x, &call->budgets[call->refused_by]);
    else if (call->state == BUDGET_IS_ABSENT)
        answer_fail(x->answer, FAULT_NOT_FOUND,
                    call->step->names == NAMES_ONE ? "there is no such budget" : "there is no such top-up");
    else
        answer_state(x, call);
    if (err == ERR_INVALID && call->refusal == REFUSAL_WRONG_REGION) extend_body(x, "home", bytes_of_text(call->home));
}

/* --- Running --- */

/* If a strict turn has failed, the session answers. */
static void run_slice(struct exchange *x)
{
    struct budget_call *call = x->task->state;
    const enum request_verdict verdict = command_admit_slice(x->context, call->level, call->step->writes);
    if (verdict == ADMIT_WAIT) x->finish = run_slice;
    if (verdict != ADMIT_RUN) return;
    const enum err err = budget_call_run(x->context, call);
    if (err == ERR_PARTIAL)
        exchange_yield(x, run_slice);
    else
        answer_call(x, call, err);
}

/* False: the exchange was answered or deferred. */
static bool admit_call(struct exchange *x, struct budget_call *call)
{
    if (!x->context->has_chosen_level) x->level = CONSISTENCY_STRICT;
    call->level = x->level;
    x->may_forward = budget_step_may_forward(call->step);
    x->reads_undecided = command_budget_is_undecided(x->context, call);
    x->budget_read = budget_action_of(call->step) == BUDGET_GET ? call : NULL;
    const bool is_admitted = exchange_admit(x, true);
    x->budget_read = NULL;
    if (!is_admitted) return false;
    if (call->count > 0 && !command_has_forwarded(x->context))
        command_record_request(x->context, call->budgets[0].name);
    return true;
}

static void run_call(struct exchange *x, struct budget_call *call)
{
    enum err err = budget_call_check(x->context, call);
    if (err == ERR_OK && !admit_call(x, call)) return;
    if (err == ERR_OK) err = budget_call_run(x->context, call);
    struct budget_call *moved = err == ERR_PARTIAL ? mem_alloc(sizeof *moved) : NULL;
    if (moved) {
        *moved = *call;
        *x->task = (struct task){ moved, budget_call_free, .admits_slices = true, .must_finish = call->step->writes };
        exchange_yield(x, run_slice);
        return;
    }
    x->is_deferred = err == ERR_LOCKED;
    if (!x->is_deferred) answer_call(x, call, err == ERR_PARTIAL ? ERR_NOMEM : err);
    budget_call_release(call);
}

/* --- Requests. A function that returns false has answered the exchange. --- */

static bool read_scalar(struct key_body *b, const json_t *object, const char *field, struct bytes *text)
{
    const json_t *scalar = json_object_get(object, field);
    return !scalar || key_body_scalar(b, scalar, field, text);
}

static bool read_argument(struct key_body *b, enum budget_argument argument, struct bytes *text)
{
    const char *field = budget_argument_names[argument];
    if (!budget_argument_is_flag(argument)) return read_scalar(b, b->root, field, text);
    const json_t *flag = json_object_get(b->root, field);
    if (json_is_true(flag)) *text = bytes_of_text(field);
    return !flag || json_is_boolean(flag) || key_body_fail(b, "%s must be true or false", field);
}

/* In an item of "budgets", every step accepts these, so that a client can send them all the same list. */
static bool read_budget_options(struct key_body *b, json_t *object, struct budget_call *call)
{
    struct named_budget *budget = &call->budgets[call->count - 1];
    return (!call->step->has_caps || read_scalar(b, object, "cap", &budget->cap)) &&
           (!call->step->has_max_holds || read_scalar(b, object, "max_holds", &budget->max_holds));
}

static bool read_further_budget(struct key_body *b, json_t *item, struct bytes name, struct budget_call *call)
{
    call->budgets[call->count++].name = name;
    return read_budget_options(b, item, call);
}

static bool read_limit(struct key_body *b, json_t *item, struct bytes name, struct budget_call *call)
{
    struct limit_arguments *a = &call->limits[call->limits_count].arguments;
    call->limits[call->limits_count++].name = name;
    return read_scalar(b, item, "limit", &a->limit) && read_scalar(b, item, "window", &a->window) &&
           read_scalar(b, item, "cost", &a->cost);
}

static bool read_meter(struct key_body *b, json_t *item, struct bytes name, struct budget_call *call)
{
    struct named_meter *meter = &call->meters[call->meters_count++];
    meter->name = name;
    return read_scalar(b, item, "amount", &meter->text);
}

static const struct item_list {
    const char *name, *fields;
    uint32_t count_max;
    bool (*read)(struct key_body *b, json_t *item, struct bytes name, struct budget_call *call);
} item_lists[] = {
    { "budgets", "name, name_base64, cap, max_holds", BUDGETS_MAX - 1, read_further_budget },
    { "limits", "name, name_base64, limit, window, cost", LIMITS_MAX, read_limit },
    { "meters", "name, name_base64, amount", STEP_METERS_MAX, read_meter },
};

static bool read_list(struct key_body *b, const struct item_list *list, struct budget_call *call)
{
    const json_t *items = json_object_get(b->root, list->name);
    if (items && (!json_is_array(items) || json_array_size(items) > list->count_max))
        return key_body_fail(b, "%s must be an array of at most %u objects", list->name, list->count_max);
    b->list = list->name;
    for (b->index = 0; b->index < json_array_size(items); b->index++) {
        json_t *item = json_array_get(items, b->index);
        struct bytes name;
        if (!key_body_check_fields(b, item, list->fields) || !key_body_bytes(b, item, "name", &name)) return false;
        if (!name.ptr) return key_body_fail(b, "each item of %s must be an object with a name", list->name);
        if (!list->read(b, item, name, call)) return false;
    }
    b->list = NULL;
    return true;
}

static bool read_body(struct exchange *x, struct key_body *b, struct budget_call *call)
{
    const struct budget_step *step = call->step;
    char fields[96];
    size_t len = 0;
    for (enum budget_argument i = 0; i < ARGUMENT_COUNT; i++) {
        if (budget_step_takes(step, i))
            len +=
                (size_t)snprintf(fields + len, sizeof fields - len, "%s%s", len ? ", " : "", budget_argument_names[i]);
    }
    snprintf(fields + len, sizeof fields - len, "%s%s%s%s%s", step->has_caps ? ", cap" : "",
             step->names == NAMES_SEVERAL ? ", budgets" : "", step->has_max_holds ? ", max_holds" : "",
             step->has_limits ? ", limits" : "", step->has_meters ? ", meters" : "");
    if (!key_body_read(x, fields, b) || !read_budget_options(b, b->root, call)) return false;
    for (enum budget_argument i = 0; i < ARGUMENT_COUNT; i++) {
        if (!read_argument(b, i, &call->arguments[i])) return false;
    }
    for (size_t i = 0; i < sizeof item_lists / sizeof *item_lists; i++) {
        if (!read_list(b, &item_lists[i], call)) return false;
    }
    return true;
}

static bool read_query(struct exchange *x, struct name rooms[PARAMETERS_MAX], struct budget_call *call)
{
    const struct query_value cap = exchange_parameter(x, "cap");
    if (cap.text.len > 0 && !exchange_decode(x, cap.text, false, rooms)) return false; /* a + is part of the number */
    if (cap.times > 0) call->budgets[0].cap = cap.text.len > 0 ? name_view(rooms++) : bytes_of_text("");
    for (enum budget_argument i = 0; i < ARGUMENT_COUNT; i++) {
        if (budget_step_takes(call->step, i) &&
            !exchange_decode_parameter(x, budget_argument_names[i], rooms++, &call->arguments[i]))
            return false;
    }
    struct bytes *below = &call->arguments[ARGUMENT_BELOW];
    if (!below->ptr && exchange_parameter(x, "below").times > 0) *below = bytes_of_text(""); /* an error, not "all" */
    return true;
}

/* For the arguments that are integers or may be Unix milliseconds. */
struct integer_rooms {
    char arguments[4][INT128_TEXT_BYTES], max_holds[BUDGETS_MAX][INT128_TEXT_BYTES];
    char limits[LIMITS_MAX][INT128_TEXT_BYTES], costs[LIMITS_MAX][INT128_TEXT_BYTES];
};

/* The call takes only plain digits, as does a peer that it is forwarded to, so 800.0 and 8e2 become 800 here. */
static void rewrite_integers(struct budget_call *call, struct integer_rooms *rooms)
{
    static const enum budget_argument integers[] = { ARGUMENT_LIMIT, ARGUMENT_START, ARGUMENT_AS_OF,
                                                     ARGUMENT_EXPIRES_AT };
    for (size_t i = 0; i < sizeof integers / sizeof *integers; i++)
        call->arguments[integers[i]] = json_integer_digits(call->arguments[integers[i]], rooms->arguments[i]);
    for (uint32_t i = 0; i < call->count; i++)
        call->budgets[i].max_holds = json_integer_digits(call->budgets[i].max_holds, rooms->max_holds[i]);
    for (uint32_t i = 0; i < call->limits_count; i++) {
        struct limit_arguments *a = &call->limits[i].arguments;
        a->limit = json_integer_digits(a->limit, rooms->limits[i]);
        a->cost = json_integer_digits(a->cost, rooms->costs[i]);
    }
}

/* The step is the last segment of the path, or else follows from the method. */
static const struct budget_step *step_of(const struct exchange *x)
{
    const struct bytes path = x->request->path;
    if (x->segment.len == 0) return &budget_steps[x->request->method == METHOD_POST ? BUDGET_TAKE_OVER : BUDGET_LIST];
    const size_t name_end = (size_t)(x->segment.ptr - path.ptr) + x->segment.len;
    if (name_end < path.len) return budget_step_find(bytes_after(path, name_end + 1));
    const enum method method = x->request->method;
    return &budget_steps[method == METHOD_PUT ? BUDGET_SET : method == METHOD_DELETE ? BUDGET_DELETE : BUDGET_GET];
}

void route_budget(struct exchange *x)
{
    struct budget_call call = { .step = step_of(x),
                                .fails_if_present = !precondition_holds(x->request, true),
                                .fails_if_absent = !precondition_holds(x->request, false),
                                .reports_replay = true };
    struct name name, rooms[PARAMETERS_MAX];
    struct key_body body = { 0 };
    char ttl_ms[INT128_TEXT_BYTES];
    struct integer_rooms integers;
    x->names_key = false; /* the call authorizes and claims the budget's keys */
    if (call.step->names != NAMES_NONE) {
        if (!exchange_decode(x, x->segment, false, &name)) return;
        call.budgets[call.count++].name = name_view(&name);
        if (x->service->shard_table && budget_is_permitted(x->context, call.budgets[0].name))
            key_route_add(&x->keys, x->service->shard_table, call.budgets[0].name);
        if (!command_has_forwarded(x->context) && !exchange_owns_keys(x)) return;
    }
    const bool has_body = call.step->writes && budget_action_of(call.step) != BUDGET_DELETE;
    if (has_body ? read_body(x, &body, &call) : read_query(x, rooms, &call)) {
        if (call.arguments[ARGUMENT_TTL].ptr) /* it may have been written as 6e4 */
            call.arguments[ARGUMENT_TTL] = bytes_of_text(int128_text(body.options.ttl_ms, ttl_ms));
        rewrite_integers(&call, &integers);
        run_call(x, &call);
    }
    key_body_release(&body);
}
