/* SPDX-License-Identifier: Apache-2.0 */
/* Counters: the routes under /v1/counters/{name}, and batches of increments. */
#include "http/routes/change.h"

#include "command/atomic.h"
#include "http/batch_ids.h"
#include "http/precondition.h"
#include "http/routes/explain.h"

#include <stdio.h>

#define DETAIL_RANGE "the value would overflow a signed 64-bit integer; nothing was changed"
#define DETAIL_MISSING "there is no such counter"

bool exchange_read_body(struct exchange *x, uint32_t allowed, struct request_body *ret_args)
{
    struct json_object object = { 0 };
    json_t *root = NULL;
    if (x->request->body.len > 0 && !exchange_read_object(x, &object, &root)) return false;
    const bool is_valid = request_body_parse(&object, allowed, ret_args);
    json_decref(root);
    return is_valid || exchange_fail(x, FAULT_INVALID, ret_args->error);
}

static void refuse(struct exchange *x, enum fault fault)
{
    answer_fail(x->answer, fault, fault == FAULT_RANGE ? DETAIL_RANGE : NULL);
}

static void write_counter(struct exchange *x, struct bytes name, const struct read_result *reading)
{
    buffer_u8(&x->answer->body, '{');
    counter_write(&x->answer->body, name, reading);
    buffer_u8(&x->answer->body, '}');
}

void route_get(struct exchange *x)
{
    struct read_result reading;
    if (!exchange_succeeded(x, command_get(x->context, command_lock_key(x->context, x->path_key), &reading))) return;
    if (reading.form != VALUE_INTEGER)
        refuse(x, FAULT_NOT_INTEGER);
    else if (reading.exists)
        write_counter(x, x->path_key, &reading);
    else
        answer_fail(x->answer, FAULT_NOT_FOUND, DETAIL_MISSING);
}

void route_set(struct exchange *x)
{
    struct request_body args;
    struct changed changed;
    if (!exchange_read_body(x, MEMBERS_SET, &args)) return;
    const struct change change = request_body_to_change(&args);
    enum fault fault = precondition_apply(x, x->path_key, &change, &changed);
    if (fault == FAULT_NONE)
        write_counter(x, x->path_key, &changed.after);
    else
        refuse(x, fault);
}

void delete_key(struct exchange *x, const struct change *change, const char *detail_missing)
{
    struct changed changed;
    enum fault fault = precondition_apply(x, x->path_key, change, &changed);
    if (fault == FAULT_PRECONDITION && !changed.before.exists) fault = FAULT_NONE; /* 404 wins: RFC 9110, 13.2.1 */
    if (fault != FAULT_NONE)
        refuse(x, fault);
    else if (changed.done)
        x->answer->status = 204;
    else
        answer_fail(x->answer, FAULT_NOT_FOUND, detail_missing);
}

void route_delete(struct exchange *x)
{
    delete_key(x, &(struct change){ .kind = CHANGE_DELETE }, DETAIL_MISSING);
}

/* Draining a missing counter yields 0, so a collector that visits many nodes need not check first. */
void route_drain(struct exchange *x)
{
    static const struct change change = { .kind = CHANGE_DRAIN };
    struct request_body args;
    struct changed changed;
    if (!exchange_read_body(x, MEMBERS_NONE, &args)) return;
    struct amount remainder;
    const struct key key = command_lock_key(x->context, x->path_key);
    if (!exchange_succeeded(x, command_find_remainder(x->context, key, &remainder))) return;
    enum fault fault = precondition_apply(x, x->path_key, &change, &changed);
    if (fault != FAULT_NONE) {
        refuse(x, fault);
        return;
    }
    exchange_ignore_key(x);
    command_record_remainder(x->context, remainder);
    struct buffer *body = &x->answer->body;
    buffer_u8(body, '{');
    json_write_name(body, x->path_key);
    buffer_text(body, ",\"drained\":");
    buffer_decimal(body, changed.applied);
    remainder_write(body, remainder);
    buffer_u8(body, '}');
}

/* Increments */

/* Whether the increment was refused because of 64-bit overflow, rather than a bound that the client gave. */
static bool is_out_of_range(const struct request_body *args, int64_t value)
{
    int64_t sum;
    const uint32_t bound = args->delta > 0 ? MEMBER_UPPER : MEMBER_LOWER;
    return __builtin_add_overflow(value, args->delta, &sum) && !(args->given & bound);
}

static bool has_condition(const struct request_body *args)
{
    return args->given & (MEMBER_LOWER | MEMBER_UPPER) || args->only_new;
}

/* Writes the counter, unless there is an error. */
static enum fault increment(struct exchange *x, struct request_body *args, struct bytes name)
{
    struct changed changed = { .applied = args->delta, .done = true };
    enum fault fault;
    struct increment_id *id = &args->id;
    if (id->use != ID_NONE || args->given & (MEMBERS_INCREMENT & ~(uint32_t)MEMBER_DELTA)) {
        const struct change change = request_body_to_change(args);
        fault = precondition_apply_once(x, name, &change, id, &changed);
    } else {
        fault = precondition_add(x, name, args->delta, &changed.after);
    }
    if (fault == FAULT_NONE && changed.after.form != VALUE_INTEGER) fault = FAULT_NOT_INTEGER; /* a late replay */
    if (fault == FAULT_NONE && !changed.done && is_out_of_range(args, changed.after.value)) fault = FAULT_RANGE;
    if (fault != FAULT_NONE) return fault;
    struct buffer *body = &x->answer->body;
    buffer_u8(body, '{');
    counter_write(body, name, &changed.after);
    buffer_text(body, ",\"applied\":");
    buffer_decimal(body, changed.applied);
    if (args->given & (MEMBER_LOWER | MEMBER_UPPER)) rejection_write(x, &changed);
    if (id->use != ID_NONE) buffer_text(body, changed.is_replay ? ",\"replayed\":true" : ",\"replayed\":false");
    buffer_u8(body, '}');
    return FAULT_NONE;
}

void route_increment(struct exchange *x)
{
    struct request_body args;
    if (!exchange_read_body(x, MEMBERS_INCREMENT, &args)) return;
    if (!exchange_admit(x, has_condition(&args))) return;
    if (x->request->key.state != KEY_ABSENT) {
        if (!exchange_check_key(x)) return;
        if (!request_body_default_id(&args, exchange_header_id(x))) {
            answer_fail(x->answer, FAULT_INVALID, args.error);
            return;
        }
    }
    enum fault fault = increment(x, &args, x->path_key);
    if (fault != FAULT_NONE) refuse(x, fault);
}

/* Batches */

struct batch {
    struct exchange *exchange;
    json_t *items;
    struct batch_ids ids; /* only with a valid Idempotency-Key */
};

static bool item_read(json_t *item, struct request_body *ret_args)
{
    struct json_object object;
    if (json_read_object(item, &object) == ERR_OK) return request_body_parse(&object, MEMBERS_ITEM, ret_args);
    snprintf(ret_args->error, sizeof ret_args->error, "must be a JSON object with known fields only");
    return false;
}

static bool derives_id(const struct exchange *x, const struct request_body *args)
{
    return x->request->key.state == KEY_VALID && !(args->given & MEMBER_ID);
}

/* Reads an item that batch_check has accepted. */
static void batch_read_item(const struct batch *batch, size_t at, struct request_body *ret_args)
{
    const struct exchange *x = batch->exchange;
    struct increment_id id = exchange_header_id(x);
    REQUIRE(item_read(json_array_get(batch->items, at), ret_args));
    if (derives_id(x, ret_args)) id.value = batch_ids_get(&batch->ids, x->request->key.id, at);
    REQUIRE(request_body_default_id(ret_args, id));
}

/* Validates every item before any is applied. False: the exchange was answered or deferred. */
static bool batch_check(struct batch *batch)
{
    struct exchange *x = batch->exchange;
    json_t *items = batch->items;
    if (!json_is_array(items)) return exchange_refuse(x, "the body must be a JSON array");
    if (x->request->key.state == KEY_VALID &&
        !exchange_succeeded(x, batch_ids_init(&batch->ids, json_array_size(items))))
        return false;
    bool uses_values = false;
    for (size_t at = 0; at < json_array_size(items); at++) {
        struct request_body args;
        if (item_read(json_array_get(items, at), &args) && request_body_default_id(&args, exchange_header_id(x))) {
            const struct bytes name = name_view(&args.name);
            if (!exchange_permits_item(x, name)) return false;
            if (derives_id(x, &args) && !exchange_succeeded(x, batch_ids_add(&batch->ids, at, name))) return false;
            uses_values |= has_condition(&args);
            continue;
        }
        char detail[sizeof args.error + 64];
        snprintf(detail, sizeof detail, "item %zu: %s; nothing was applied", at, args.error);
        return exchange_fail(x, FAULT_INVALID, detail);
    }
    if (!exchange_owns_keys(x) || !exchange_admit(x, uses_values)) return false;
    enum err refused = status_writes_refused(x->service);
    if (refused != ERR_OK) answer_fail(x->answer, fault_of_err(refused), NULL);
    return refused == ERR_OK;
}

static void batch_item(const struct batch *batch, size_t at)
{
    struct exchange *x = batch->exchange;
    struct request_body args;
    batch_read_item(batch, at, &args);
    const struct bytes name = name_view(&args.name);
    enum fault fault = increment(x, &args, name);
    if (fault == FAULT_NONE) return;
    struct buffer *body = &x->answer->body;
    buffer_u8(body, '{');
    json_write_name(body, name);
    buffer_text(body, ",\"error\":");
    json_write_text(body, bytes_of_text(fault_title(fault)));
    buffer_u8(body, '}');
}

static void batch_apply(const struct batch *batch)
{
    struct buffer *body = &batch->exchange->answer->body;
    buffer_text(body, "{\"results\":[");
    for (size_t at = 0; at < json_array_size(batch->items); at++) {
        if (at > 0) buffer_u8(body, ',');
        batch_item(batch, at);
    }
    buffer_text(body, "]}");
}

static enum err batch_preflight(void *context, struct write_limits limits)
{
    const struct batch *batch = context;
    for (size_t at = 0; at < json_array_size(batch->items); at++) {
        struct request_body args;
        REQUIRE(item_read(json_array_get(batch->items, at), &args));
        const struct bytes name = name_view(&args.name);
        if (limits.refuses_ttls && args.given & MEMBER_TTL_MS) return ERR_SKEWED;
        if (limits.refuses_new_keys && command_would_create(batch->exchange->context, name)) return ERR_NOMEM;
    }
    return ERR_OK;
}

/* False: the exchange was answered. */
static bool batch_meets_preconditions(const struct batch *batch)
{
    struct exchange *x = batch->exchange;
    for (size_t at = 0; at < json_array_size(batch->items); at++) {
        struct request_body args;
        struct read_result reading;
        batch_read_item(batch, at, &args);
        const struct key key = command_lock_key(x->context, name_view(&args.name));
        if (!exchange_succeeded(x, command_get(x->context, key, &reading))) return false;
        if (precondition_holds(x->request, reading.exists)) continue;
        const struct change change = request_body_to_change(&args);
        if (precondition_is_waived(x, key, &change, &args.id)) continue;
        char detail[96];
        snprintf(detail, sizeof detail, "item %zu: the precondition is false; nothing was applied", at);
        return exchange_fail(x, FAULT_PRECONDITION, detail);
    }
    return true;
}

/* The preconditions must hold for every counter before the first is changed. */
static void batch_apply_conditionally(struct batch *batch)
{
    struct exchange *x = batch->exchange;
    if (!exchange_succeeded(x, command_atomic_begin(x->context, LOCKS_ALL, batch_preflight, batch))) return;
    x->preconditions_met = batch_meets_preconditions(batch);
    if (x->preconditions_met) batch_apply(batch);
    command_atomic_end(x->context);
}

void route_increments(struct exchange *x)
{
    json_t *items = exchange_read_tree(x, x->request->body, false);
    if (!items) return;
    struct batch batch = { .exchange = x, .items = items };
    if (exchange_check_key(x) && batch_check(&batch)) {
        if (request_is_conditional(x->request))
            batch_apply_conditionally(&batch);
        else
            batch_apply(&batch);
    }
    batch_ids_release(&batch.ids);
    json_decref(items);
}
