/* SPDX-License-Identifier: Apache-2.0 */
/* The routes under /v1/budgets. Each runs one QUIPU.BUDGET command, which authorizes, routes and admits it. */
#include "base/alloc.h"
#include "http/query.h"
#include "http/redis_error.h"
#include "http/routes/key_body.h"

#define FURTHER_BUDGETS_MAX 15u

static const struct step {
    const char *name;
    const char *operands[3]; /* the required fields, in the command's order */
    const char *fields;      /* all that are allowed */
    bool has_caps;
    bool grants; /* it succeeds only if the amount is held afterwards */
} steps[] = {
    { "reserve", { "id", "amount", "ttl_ms" }, "id, amount, ttl_ms, cap, budgets", .has_caps = true, .grants = true },
    { "renew", { "id", "ttl_ms" }, "id, ttl_ms, budgets", .grants = true },
    { "release", { "id" }, .fields = "id, budgets" },
    { "settle", { "id", "amount" }, .fields = "id, amount, budgets" },
    { "topup", { "id", "amount" }, .fields = "id, amount, budgets" },
    { "refund", { "id", "amount" }, .fields = "id, amount, budgets" },
};

/* What the response needs from the request. */
struct budget_task {
    const struct step *step; /* NULL for a read */
    struct buffer names;     /* of the budgets, as strings */
};

/* --- Responses --- */

/* False: the exchange was answered. */
static bool take_array(struct exchange *x, struct bytes *reply)
{
    const struct redis_value value = redis_value_take(reply);
    if (value.kind == REDIS_ERROR && bytes_starts_with(value.text, "WRONGTYPE "))
        answer_fail(x->answer, FAULT_WRONG_TYPE, "one of the budget's keys holds another type");
    else if (value.kind == REDIS_ERROR)
        redis_error_answer(x, value.text);
    return value.kind != REDIS_ERROR;
}

/* `number` counts from 1. */
static struct bytes budget_name(const struct budget_task *task, int64_t number)
{
    struct reader names = reader_of(buffer_view(&task->names));
    while (--number > 0) (void)reader_string(&names, SIZE_MAX);
    return reader_string(&names, SIZE_MAX);
}

/* Adds a member to the object that the body holds. */
static void extend_body(struct exchange *x, const char *member, struct bytes value)
{
    struct buffer *body = &x->answer->body;
    if (body->failed) return;
    body->ptr[body->len - 1] = ','; /* the closing brace */
    json_write_member(body, member, value);
    buffer_u8(body, '}');
}

static void answer_object(struct exchange *x, const char *member, struct bytes value)
{
    buffer_u8(&x->answer->body, '{');
    json_write_member(&x->answer->body, member, value);
    buffer_u8(&x->answer->body, '}');
}

static void finish_read(struct exchange *x)
{
    static const char *const members[] = { "spent", "held", "available", "cap" };
    struct bytes reply = buffer_view(&x->call->replies);
    if (!take_array(x, &reply)) return;
    answer_object(x, "name", budget_name(x->task->state, 1));
    for (size_t i = 0; i < sizeof members / sizeof *members; i++)
        extend_body(x, members[i], redis_value_take(&reply).text);
}

static void finish_step(struct exchange *x)
{
    const struct budget_task *task = x->task->state;
    struct bytes reply = buffer_view(&x->call->replies);
    if (!take_array(x, &reply)) return;
    const struct bytes state = redis_value_take(&reply).text;
    if (bytes_equal(state, bytes_of_text("refused"))) {
        const struct bytes name = budget_name(task, redis_value_take(&reply).number);
        const struct bytes available = redis_value_take(&reply).text;
        char detail[NAME_BYTES_MAX + 96];
        snprintf(detail, sizeof detail, "the budget %.*s has only %.*s available", (int)name.len,
                 (const char *)name.ptr, (int)available.len, (const char *)available.ptr);
        answer_fail(x->answer, FAULT_NO_CREDIT, detail);
        extend_body(x, "budget", name);
        extend_body(x, "available", available);
    } else if (task->step->grants && !bytes_equal(state, bytes_of_text("held"))) {
        answer_fail(x->answer, FAULT_NOT_HELD, "nothing is held: the request was settled or released, or has expired");
        extend_body(x, "state", state);
    } else {
        answer_object(x, "state", state);
    }
}

/* --- Requests. A function that returns false has answered the exchange. --- */

static void task_free(void *state)
{
    struct budget_task *task = state;
    buffer_release(&task->names);
    mem_free(task);
}

static bool add_name(struct exchange *x, struct bytes name)
{
    struct budget_task *task = x->task->state;
    redis_call_add(x->call, name);
    buffer_string(&task->names, name);
    return exchange_succeeded(x, buffer_end(&task->names));
}

static bool begin_command(struct exchange *x, const struct step *step)
{
    struct name name;
    x->is_observer = true; /* the command counts the request, and claims the budget's keys */
    x->names_key = false;
    if (!exchange_counter(x, x->segment, false, &name)) return false;
    struct budget_task *task = mem_alloc_zero(1, sizeof *task);
    if (!task) return exchange_succeeded(x, ERR_NOMEM);
    task->step = step;
    *x->task = (struct task){ task, task_free };
    redis_call_add_text(x->call, "QUIPU.BUDGET");
    redis_call_add_text(x->call, step ? step->name : "get");
    return add_name(x, bytes_of(name.ptr, name.len));
}

static void run_command(struct exchange *x, handler *finish)
{
    uint32_t times;
    (void)query_find(x->request->query, bytes_of_text("consistency"), &times);
    if (times == 0) x->level = CONSISTENCY_STRICT;
    redis_call_add_text(x->call, "CONSISTENCY");
    redis_call_add_text(x->call, consistency_name(x->level));
    redis_call_end_command(x->call);
    exchange_call(x, finish);
}

static bool add_field(struct key_body *b, const json_t *object, const char *field)
{
    const json_t *scalar = json_object_get(object, field);
    struct bytes text = { 0 };
    char digits[INT128_TEXT_BYTES];
    if (!scalar) return key_body_fail(b, "%s is missing", field);
    if (strcmp(field, "ttl_ms") == 0)
        text = bytes_of_text(int128_text(b->options.ttl_ms, digits));
    else if (!key_body_scalar(b, scalar, field, &text))
        return false;
    redis_call_add(b->exchange->call, text);
    return true;
}

static bool add_cap(struct key_body *b, const json_t *object)
{
    if (!json_object_get(object, "cap")) return true;
    redis_call_add_text(b->exchange->call, "CAP");
    return add_field(b, object, "cap");
}

/* Only a reservation uses the cap. The other steps accept it, so that a client can send them the same list. */
static bool add_further_budget(struct key_body *b, const struct step *step, json_t *budget)
{
    struct bytes name;
    if (!key_body_check_fields(b, budget, "name, name_base64, cap") || !key_body_bytes(b, budget, "name", &name))
        return false;
    if (!name.ptr) return key_body_fail(b, "each item of budgets must be an object with a name");
    redis_call_add_text(b->exchange->call, "BUDGET");
    return add_name(b->exchange, name) && (!step->has_caps || add_cap(b, budget));
}

static bool add_body(struct key_body *b, const struct step *step)
{
    for (size_t i = 0; i < sizeof step->operands / sizeof *step->operands && step->operands[i]; i++) {
        if (!add_field(b, b->root, step->operands[i])) return false;
    }
    if (!add_cap(b, b->root)) return false;
    const json_t *budgets = json_object_get(b->root, "budgets");
    if (budgets && (!json_is_array(budgets) || json_array_size(budgets) > FURTHER_BUDGETS_MAX))
        return key_body_fail(b, "budgets must be an array of at most %u objects", FURTHER_BUDGETS_MAX);
    for (size_t i = 0; i < json_array_size(budgets); i++) {
        if (!add_further_budget(b, step, json_array_get(budgets, i))) return false;
    }
    return true;
}

/* The router has matched the last segment of the path. */
static const struct step *step_of(struct bytes path)
{
    size_t start = path.len;
    while (path.ptr[start - 1] != '/') start--;
    const struct step *step = steps;
    while (!bytes_equal(bytes_after(path, start), bytes_of_text(step->name)))
        REQUIRE(++step < steps + sizeof steps / sizeof *steps);
    return step;
}

void route_budget_step(struct exchange *x)
{
    const struct step *step = step_of(x->request->path);
    struct key_body body;
    if (!begin_command(x, step)) return;
    if (key_body_read(x, step->fields, &body) && add_body(&body, step)) run_command(x, finish_step);
    key_body_release(&body);
}

void route_budget_get(struct exchange *x)
{
    uint32_t times;
    struct name cap = { .len = 0 };
    const struct bytes encoded_cap = query_find(x->request->query, bytes_of_text("cap"), &times);
    if (!begin_command(x, NULL) || (encoded_cap.len > 0 && !exchange_decode(x, encoded_cap, false, &cap))) return;
    if (times > 0) {
        redis_call_add_text(x->call, "CAP");
        redis_call_add(x->call, bytes_of(cap.ptr, cap.len));
    }
    run_command(x, finish_read);
}
