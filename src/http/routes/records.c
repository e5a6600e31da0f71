/* SPDX-License-Identifier: Apache-2.0 */
/* records: events for meters, one or many in a request. */
#include "command/memory_report.h"
#include "http/routes/meters.h"

#include "command/meter/meters.h"
#include "command/meter/peer_ack.h"
#include "http/precondition.h"
#include "http/query.h"
#include "http/routes/batch.h"

#include <stdio.h>

struct item {
    struct name name;
    struct meter_event event;
    bool has_name;
    bool lacks_offset;
    char error[128]; /* storage for an error message */
};

/* Parsing. These return NULL or an error message. */

static const char *read_name(const struct json_field *field, bool is_base64, struct item *item)
{
    if (item->has_name) return "give name or name_base64, not both";
    item->has_name = true;
    const enum err err = field->kind != JSON_KIND_TEXT ? ERR_INVALID
                         : is_base64 ? base64_read(field->text, item->name.ptr, sizeof item->name.ptr, &item->name.len)
                                     : name_set(&item->name, field->text);
    return err == ERR_OK && item->name.len > 0 ? NULL : "the name must be a string of 1 to 1,024 bytes";
}

static const char *fields_allowed(bool is_named)
{
    return is_named ? "name, name_base64, amount, at, id" : "amount, at, id";
}

static const char *reject_field(struct bytes key, bool is_named, struct item *item)
{
    snprintf(item->error, sizeof item->error, "unknown field \"%.*s\"; allowed: %s", key.len < 40 ? (int)key.len : 40,
             (const char *)key.ptr, fields_allowed(is_named));
    return item->error;
}

static const char *read_field(const struct json_field *field, bool is_named, struct item *item)
{
    struct meter_event *event = &item->event;
    const bool is_text = field->kind == JSON_KIND_TEXT, is_integer = field->kind == JSON_KIND_INTEGER;
    if (bytes_equal(field->key, bytes_of_text("amount"))) {
        if (is_integer) event->amount = decimal_make(field->integer, 0);
        return is_integer || (is_text && decimal_parse(field->text, &event->amount) == ERR_OK)
                   ? NULL
                   : "amount must be " AMOUNT_ALLOWED;
    }
    if (bytes_equal(field->key, bytes_of_text("at"))) {
        char room[INT128_TEXT_BYTES];
        if (is_integer) event->at_ms = (uint64_t)field->integer;
        return (is_integer ? event->at_ms < METER_TIME_MAX
                           : is_text && meter_time_parse(json_integer_digits(field->text, room), &event->at_ms,
                                                         &item->lacks_offset))
                   ? NULL
                   : "at must be " TIME_ALLOWED;
    }
    if (bytes_equal(field->key, bytes_of_text("id"))) {
        event->has_id = is_text && id_is_valid(field->text);
        if (event->has_id) event->id = request_id_of(field->text);
        return event->has_id ? NULL : "id must be a string of 1 to 255 bytes";
    }
    const bool is_base64 = bytes_equal(field->key, bytes_of_text("name_base64"));
    if (is_named && (is_base64 || bytes_equal(field->key, bytes_of_text("name"))))
        return read_name(field, is_base64, item);
    return reject_field(field->key, is_named, item);
}

/* Leaves the name alone unless the object has to have one. */
static const char *read_item(const struct json_object *object, bool is_named, struct item *item)
{
    const char *error = NULL;
    item->event = (struct meter_event){ .amount = DECIMAL_ONE, .at_ms = METER_NOW };
    item->has_name = item->lacks_offset = false;
    for (uint32_t i = 0; i < object->count && !error; i++) error = read_field(&object->fields[i], is_named, item);
    return error ? error : is_named && !item->has_name ? "name is missing" : NULL;
}

static const char *read_tree_item(json_t *value, bool is_named, struct item *item)
{
    struct json_object object;
    if (json_read_object(value, &object) == ERR_OK) return read_item(&object, is_named, item);
    for (void *at = json_object_iter(value); at; at = json_object_iter_next(value, at)) { /* it has too many fields */
        const struct bytes key = bytes_of_text(json_object_iter_key(at));
        if (!name_is_listed(key, fields_allowed(is_named))) return reject_field(key, is_named, item);
    }
    return "an event must be a JSON object";
}

/* Recording */

static bool uses_header_id(const struct exchange *x, const struct item *item)
{
    return !item->event.has_id && x->request->key.state == KEY_VALID;
}

static void take_header_id(struct item *item, struct request_id id)
{
    item->event.has_id = true;
    item->event.id = id;
}

/* Writes the result, unless there is an error. *ret_detail is NULL, static or in *result. */
static enum fault record(struct exchange *x, struct item *item, struct record_result *result, const char **ret_detail)
{
    const struct key key = command_lock_key(x->context, name_view(&item->name));
    const enum err err = command_record(x->context, key, &item->event, result);
    *ret_detail = err == ERR_STALE || err == ERR_SKEWED ? result->detail : record_memory_detail(x->context, err);
    if (err == ERR_NOMEM)
        *ret_detail = memory_report_refusal(x->service, *ret_detail ? *ret_detail : fault_title(FAULT_MEMORY));
    if (err != ERR_OK) return err == ERR_STALE ? FAULT_INVALID : fault_of_err(err);
    if (!x->ack->is_given) command_await_peer(x->context); /* ?ack= replaces the default */
    if (item->lacks_offset) stats_add(x->service->stats, STAT_times_without_offset, 1);
    buffer_u8(&x->answer->body, '{');
    json_write_name(&x->answer->body, key.name);
    buffer_text(&x->answer->body, result->is_replay ? ",\"replayed\":true}" : ",\"replayed\":false}");
    return FAULT_NONE;
}

/* These three return false if they have answered the exchange. */
static bool permits_event(struct exchange *x, const struct item *item)
{
    const char *denial = event_denial(x->context, &item->event);
    return !denial || exchange_fail(x, FAULT_FORBIDDEN, denial);
}

static bool read_body(struct exchange *x, struct item *item)
{
    struct json_object object = { 0 };
    const bool is_plain = x->request->body.len == 0 || json_read_plain(x->request->body, &object);
    if (is_plain && !read_item(&object, false, item)) return true;
    json_t *root = exchange_read_tree(x, x->request->body, true);
    const char *error = json_is_array(root) ? "this route takes one event; send a batch to POST /v1/records"
                        : root              ? read_tree_item(root, false, item)
                                            : NULL;
    if (error) answer_fail(x->answer, FAULT_INVALID, error);
    json_decref(root);
    return root && !error;
}

static bool meets_precondition(struct exchange *x, const struct item *item)
{
    struct read_result reading;
    if (!request_is_conditional(x->request)) return true;
    const struct key key = command_lock_key(x->context, name_view(&item->name));
    if (!exchange_succeeded(x, command_stat(x->context, key, &reading))) return false;
    if (precondition_holds(x->request, reading.exists)) return true;
    return exchange_fail(x, FAULT_PRECONDITION, NULL);
}

void route_record(struct exchange *x)
{
    struct item item;
    struct record_result result;
    const char *detail;
    REQUIRE(name_set(&item.name, x->path_key) == ERR_OK);
    if (!read_body(x, &item) || !permits_event(x, &item) || !exchange_check_key(x)) return;
    if (uses_header_id(x, &item)) take_header_id(&item, x->request->key.id);
    x->may_be_replay = event_may_be_replay(x->service, &item.event);
    if (!exchange_admit(x, x->may_be_replay) || !meets_precondition(x, &item)) return;
    const enum fault fault = record(x, &item, &result, &detail);
    if (fault != FAULT_NONE) answer_fail(x->answer, fault, detail);
}

/* Batches */

static const char *read_batch_item(const struct http_batch *batch, size_t at, struct item *item)
{
    struct json_object object;
    if (http_batch_get_item(batch, at, &object) == ERR_OK) return read_item(&object, true, item);
    return read_tree_item(json_array_get(batch->tree, at), true, item);
}

/* Every item is validated before any is applied. False: the exchange was answered or deferred. */
static bool check_batch(struct http_batch *batch)
{
    struct exchange *x = batch->exchange;
    for (size_t at = 0; at < batch->count; at++) {
        struct item item;
        const char *error = read_batch_item(batch, at, &item);
        if (error) return http_batch_refuse_item(batch, at, error);
        if (!permits_event(x, &item)) return false;
        if (!http_batch_accept_item(batch, at, name_view(&item.name), uses_header_id(x, &item))) return false;
        item.event.has_id |= uses_header_id(x, &item);
        x->may_be_replay |= event_may_be_replay(x->service, &item.event);
    }
    if (!exchange_owns_keys(x) || !exchange_admit(x, x->may_be_replay) || !http_batch_check_keys(batch)) return false;
    if (!request_is_conditional(x->request))
        return exchange_succeeded(x, keyspace_writes_refused(x->service->keyspace));
    return exchange_fail(x, FAULT_PRECONDITION, "a batch of events takes neither If-Match nor If-None-Match");
}

static void apply_item(const struct http_batch *batch, size_t at)
{
    struct exchange *x = batch->exchange;
    struct item item;
    struct record_result result;
    const char *detail;
    REQUIRE(!read_batch_item(batch, at, &item));
    if (uses_header_id(x, &item)) /* such ids are stored, so their derivation must not change */
        take_header_id(&item, request_id_derive(x->request->key.id, batch->occurrences[at]));
    const enum fault fault = record(x, &item, &result, &detail);
    if (fault != FAULT_NONE)
        http_batch_write_error(batch, name_view(&item.name), detail ? detail : fault_detail(fault));
}

void route_records(struct exchange *x)
{
    struct http_batch batch;
    if (http_batch_read(x, true, &batch) && check_batch(&batch)) http_batch_apply(&batch, apply_item);
    http_batch_release(&batch);
}
