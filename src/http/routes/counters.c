/* SPDX-License-Identifier: Apache-2.0 */
/* Counters: the routes under /v1/counters/{name}, and batches of increments. */
#include "http/routes/change.h"

#include "command/atomic.h"
#include "http/precondition.h"
#include "http/routes/batch.h"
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

/* False: the exchange was answered. */
static bool succeeded(struct exchange *x, enum fault fault)
{
    return fault == FAULT_NONE || exchange_fail(x, fault, fault == FAULT_RANGE ? DETAIL_RANGE : NULL);
}

void exchange_answer_counter(struct exchange *x, struct bytes name, const struct read_result *reading)
{
    buffer_u8(&x->answer->body, '{');
    counter_write(&x->answer->body, name, reading);
    buffer_u8(&x->answer->body, '}');
}

bool exchange_read_counter(struct exchange *x, struct bytes name, struct read_result *ret_reading)
{
    if (!exchange_succeeded(x, command_get(x->context, command_lock_key(x->context, name), ret_reading))) return false;
    return ret_reading->form == VALUE_INTEGER || exchange_fail(x, FAULT_NOT_INTEGER, NULL);
}

void route_get(struct exchange *x)
{
    struct read_result reading;
    if (!exchange_read_counter(x, x->path_key, &reading)) return;
    if (reading.exists)
        exchange_answer_counter(x, x->path_key, &reading);
    else
        answer_fail(x->answer, FAULT_NOT_FOUND, DETAIL_MISSING);
}

void route_set(struct exchange *x)
{
    struct request_body args;
    struct changed changed;
    if (!exchange_read_body(x, MEMBERS_SET, &args)) return;
    const struct change change = request_body_to_change(&args);
    if (succeeded(x, precondition_apply(x, x->path_key, &change, &changed)))
        exchange_answer_counter(x, x->path_key, &changed.after);
}

void delete_key(struct exchange *x, const struct change *change, const char *detail_missing)
{
    struct changed changed;
    enum fault fault = precondition_apply(x, x->path_key, change, &changed);
    if (fault == FAULT_PRECONDITION && !changed.before.exists) fault = FAULT_NONE; /* 404 wins: RFC 9110, 13.2.1 */
    if (!succeeded(x, fault)) return;
    if (changed.done)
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
    if (!exchange_read_body(x, MEMBERS_NONE, &args) || !exchange_forbid_key(x, "a drain")) return;
    struct amount remainder;
    const struct key key = command_lock_key(x->context, x->path_key);
    if (!exchange_succeeded(x, command_find_remainder(x->context, key, &remainder))) return;
    if (!succeeded(x, precondition_apply(x, x->path_key, &change, &changed))) return;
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
    const struct increment_id *id = &args->id;
    if (id->is_given || args->given & (MEMBERS_INCREMENT & ~(uint32_t)MEMBER_DELTA)) {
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
    if (id->is_given) buffer_text(body, changed.is_replay ? ",\"replayed\":true" : ",\"replayed\":false");
    buffer_u8(body, '}');
    return FAULT_NONE;
}

bool exchange_take_header_id(struct exchange *x, struct request_body *args)
{
    if (!exchange_check_key(x)) return false;
    return request_body_default_id(args, exchange_header_id(x)) || exchange_fail(x, FAULT_INVALID, args->error);
}

void route_increment(struct exchange *x)
{
    struct request_body args;
    if (!exchange_read_body(x, MEMBERS_INCREMENT, &args)) return;
    if (!exchange_admit(x, has_condition(&args))) return;
    if (x->request->key.state != KEY_ABSENT && !exchange_take_header_id(x, &args)) return;
    (void)succeeded(x, increment(x, &args, x->path_key));
}

/* Batches */

#define BY_OCCURRENCE UINT64_MAX /* part of the ids that peers and data directories hold */

static bool item_read(const struct http_batch *batch, size_t at, struct request_body *ret_args)
{
    struct json_object object;
    if (http_batch_get_item(batch, at, &object) == ERR_OK) return request_body_parse(&object, MEMBERS_ITEM, ret_args);
    snprintf(ret_args->error, sizeof ret_args->error, "must be a JSON object with known fields only");
    return false;
}

static bool derives_id(const struct exchange *x, const struct request_body *args)
{
    return x->request->key.state == KEY_VALID && !(args->given & MEMBER_ID);
}

/* Reads an item that batch_check has accepted. */
static void batch_read_item(const struct http_batch *batch, size_t at, struct request_body *ret_args)
{
    const struct exchange *x = batch->exchange;
    struct increment_id id = exchange_header_id(x);
    REQUIRE(item_read(batch, at, ret_args));
    if (derives_id(x, ret_args))
        id.value = request_id_derive(request_id_derive(id.value, BY_OCCURRENCE), batch->occurrences[at]);
    REQUIRE(request_body_default_id(ret_args, id));
}

/* Validates every item before any is applied. False: the exchange was answered or deferred. */
static bool batch_check(struct http_batch *batch)
{
    struct exchange *x = batch->exchange;
    bool uses_values = false;
    for (size_t at = 0; at < batch->count; at++) {
        struct request_body args;
        if (!item_read(batch, at, &args) || !request_body_default_id(&args, exchange_header_id(x)))
            return http_batch_refuse_item(batch, at, args.error);
        if (!http_batch_accept_item(batch, at, name_view(&args.name), derives_id(x, &args))) return false;
        uses_values |= has_condition(&args);
    }
    return exchange_owns_keys(x) && exchange_admit(x, uses_values) && http_batch_check_keys(batch) &&
           exchange_succeeded(x, keyspace_writes_refused(x->service->keyspace));
}

static void apply_item(const struct http_batch *batch, size_t at)
{
    struct exchange *x = batch->exchange;
    struct request_body args;
    batch_read_item(batch, at, &args);
    const struct bytes name = name_view(&args.name);
    enum fault fault = increment(x, &args, name);
    if (fault != FAULT_NONE) http_batch_write_error(batch, name, fault_detail(fault));
}

static enum err batch_preflight(void *context, struct write_limits limits)
{
    const struct http_batch *batch = context;
    for (size_t at = 0; at < batch->count; at++) {
        struct request_body args;
        REQUIRE(item_read(batch, at, &args));
        const struct bytes name = name_view(&args.name);
        if (limits.refuses_ttls && args.given & MEMBER_TTL_MS) return ERR_SKEWED;
        if (limits.refuses_new_keys && command_would_create(batch->exchange->context, name)) return ERR_NOMEM;
    }
    return ERR_OK;
}

/* False: the exchange was answered. */
static bool batch_meets_preconditions(const struct http_batch *batch)
{
    struct exchange *x = batch->exchange;
    for (size_t at = 0; at < batch->count; at++) {
        struct request_body args;
        struct read_result reading;
        batch_read_item(batch, at, &args);
        const struct key key = command_lock_key(x->context, name_view(&args.name));
        if (!exchange_succeeded(x, command_get(x->context, key, &reading))) return false;
        if (precondition_holds(x->request, reading.exists)) continue;
        if (precondition_is_waived(x, key, &args.id)) continue;
        char detail[96];
        snprintf(detail, sizeof detail, "item %zu: the precondition is false; nothing was applied", at);
        return exchange_fail(x, FAULT_PRECONDITION, detail);
    }
    return true;
}

/* The preconditions must hold for every counter before the first is changed. */
static void batch_apply_conditionally(struct http_batch *batch)
{
    struct exchange *x = batch->exchange;
    if (!exchange_succeeded(x, command_atomic_begin(x->context, LOCKS_ALL, batch_preflight, batch))) return;
    x->preconditions_met = batch_meets_preconditions(batch);
    if (x->preconditions_met) http_batch_apply(batch, apply_item);
    command_atomic_end(x->context);
}

void route_increments(struct exchange *x)
{
    struct http_batch batch;
    if (http_batch_read(x, false, &batch) && batch_check(&batch)) {
        if (request_is_conditional(x->request))
            batch_apply_conditionally(&batch);
        else
            http_batch_apply(&batch, apply_item);
    }
    http_batch_release(&batch);
}
