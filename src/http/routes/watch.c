/* SPDX-License-Identifier: Apache-2.0 */
#include "http/routes/watch.h"

#include "base/alloc.h"
#include "command/dispatcher.h"
#include "http/key_json.h"
#include "http/query.h"

#include <inttypes.h>
#include <stdio.h>

struct watched {
    size_t at, len; /* in texts */
    bool is_prefix;
    struct interest interest;
};

struct watch {
    struct command_context *context; /* the session's */
    struct listener listener;
    uint64_t after;   /* the change to resume after, or LISTEN_FROM_NOW */
    data_types types; /* 0: only integers and the sizes of hashes, as in release 0.3.0 */
    struct watched *items;
    uint32_t count, cap, added; /* added: how many are registered with the dispatcher */
    struct buffer texts;
    struct buffer out; /* pending events */
};

void watch_free(struct watch *w)
{
    if (!w) return;
    for (uint32_t i = 0; i < w->added; i++)
        dispatcher_remove_interest(w->context->service->values, &w->items[i].interest);
    dispatcher_unlisten(&w->listener);
    buffer_release(&w->texts);
    buffer_release(&w->out);
    mem_free(w->items);
    mem_free(w);
}

static struct bytes watched_text(const struct watch *w, const struct watched *item)
{
    return bytes_of(w->texts.ptr + item->at, item->len);
}

/* The request */

/* An event ID is valid only in the process that issued it, whose tag precedes the number. */
static uint64_t after_event(const struct service *service, struct bytes id)
{
    char tag[16];
    const int len = snprintf(tag, sizeof tag, "%08" PRIx32 "-", process_tag(service));
    int64_t number;
    if (id.len == 0) return LISTEN_FROM_NOW;
    const bool is_ours = id.len > (size_t)len && memcmp(id.ptr, tag, (size_t)len) == 0;
    if (!is_ours || bytes_to_int64(bytes_of(id.ptr + len, id.len - (size_t)len), &number) != ERR_OK || number < 0)
        return LISTEN_LOST;
    return (uint64_t)number;
}

static bool is_listed(const struct watch *w, struct bytes text, bool is_prefix)
{
    for (uint32_t i = 0; i < w->count; i++) {
        if (w->items[i].is_prefix == is_prefix && bytes_equal(watched_text(w, &w->items[i]), text)) return true;
    }
    return false;
}

static enum err watch_add(struct watch *w, struct bytes text, bool is_prefix)
{
    if (is_listed(w, text, is_prefix)) return ERR_OK;
    if (mem_reserve(&w->items, &w->cap, w->count + 1, sizeof *w->items) != ERR_OK) return ERR_NOMEM;
    w->items[w->count++] = (struct watched){ .at = w->texts.len, .len = text.len, .is_prefix = is_prefix };
    if (!buffer_reserve(&w->texts, text.len + 1)) return ERR_NOMEM; /* an empty prefix needs a valid pointer too */
    buffer_bytes(&w->texts, text);
    return w->texts.failed ? ERR_NOMEM : ERR_OK;
}

/* False: the exchange was answered. */
static bool watch_read(struct exchange *x, struct watch *w)
{
    struct bytes rest = x->request->query;
    struct parameter parameter;
    if (!exchange_read_types(x, &w->types)) return false;
    while (query_next(&rest, &parameter)) {
        if (name_is_listed(parameter.name, "db, consistency, types")) continue;
        const bool is_prefix = bytes_equal(parameter.name, bytes_of_text("prefix"));
        struct name text = { .len = 0 };
        const bool is_all = is_prefix && parameter.value.len == 0;
        if (!is_all && !exchange_decode(x, parameter.value, true, &text)) return false;
        if (!is_prefix && !exchange_permits_item(x, name_view(&text))) return false;
        if (!exchange_succeeded(x, watch_add(w, name_view(&text), is_prefix))) return false;
    }
    if (w->count == 0) return exchange_refuse(x, "at least one name or prefix query parameter is required");
    return exchange_owns_keys(x);
}

void watch_get(struct exchange *x)
{
    struct watch *w = mem_alloc_zero(1, sizeof *w);
    if (!w) {
        answer_fail(x->answer, FAULT_MEMORY, NULL);
        return;
    }
    w->context = x->context;
    w->after = after_event(x->service, bytes_of(x->request->event_id, x->request->event_id_len));
    const bool is_valid = watch_read(x, w);
    if (is_valid) x->answer->media = "text/event-stream";
    if (is_valid) x->answer->is_endless = x->answer->close = true;
    if (is_valid && x->request->method == METHOD_GET)
        x->watch = w;
    else
        watch_free(w);
}

/* Events */

static void put_id(struct watch *w, uint64_t number)
{
    buffer_printf(&w->out, "id: %08" PRIx32 "-%" PRIu64 "\n", process_tag(w->context->service), number);
}

static void begin_event(struct watch *w, const char *event, uint64_t number)
{
    buffer_printf(&w->out, "event: %s\n", event);
    put_id(w, number);
    buffer_text(&w->out, "data: {");
}

/* The key is read again, because the feed reports a collection as missing when another type has replaced it. */
static void put_key(struct watch *w, uint64_t number, struct bytes name)
{
    struct read_result reading;
    if (command_stat(w->context, command_lock_key(w->context, name), &reading) != ERR_OK) {
        w->out.failed = true; /* the user has lost access: close the stream */
    } else if (!reading.exists) {
        begin_event(w, "key", number);
        json_write_name(&w->out, name);
        buffer_text(&w->out, ",\"exists\":false}\n\n");
    } else if (data_types_have(w->types, data_type_of_key(&reading))) {
        begin_event(w, "key", number);
        (void)key_write_summary(w->context, &w->out, name, &reading);
        buffer_text(&w->out, "}\n\n");
    } else if (number != LISTEN_LOST) {
        put_id(w, number);
        buffer_text(&w->out, "\n");
    }
}

static void put_value(struct watch *w, uint64_t number, struct bytes name, const struct read_result *reading,
                      enum key_type type)
{
    if (w->types) {
        put_key(w, number, name);
        return;
    }
    if (type == KEY_HASH || (type == KEY_COUNTER && reading->form == VALUE_INTEGER)) {
        begin_event(w, type == KEY_HASH ? "hash" : "value", number);
        (type == KEY_HASH ? hash_write : counter_write)(&w->out, name, reading);
    } else {
        begin_event(w, "skipped", number);
        json_write_name(&w->out, name);
        buffer_printf(&w->out, ",\"type\":\"%s\",\"detail\":\"not an integer; add types=all to the query\"",
                      data_type_name(data_type_of_key(&(struct read_result){ .type = type, .form = reading->form })));
    }
    buffer_text(&w->out, reading->exists ? "}\n\n" : ",\"exists\":false}\n\n");
}

/* A deleted counter, decimal or string has no type left, so it counts as each of them. */
static bool has_wanted_type(const struct watch *w, const struct listed *key)
{
    if (!w->types) return true;
    if (key->type == KEY_COUNTER && !key->reading.exists) return w->types & DATA_TYPES_SCALAR;
    return data_types_have(w->types,
                           data_type_of_key(&(struct read_result){ .type = key->type, .form = key->reading.form }));
}

static uint32_t names_count(const struct watch *w)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < w->count; i++) count += !w->items[i].is_prefix;
    return count;
}

/* Only the last name's event has a resumable ID, so a client that disconnects before it starts over. */
static void put_names(struct watch *w, uint64_t number)
{
    uint32_t left = names_count(w);
    for (uint32_t i = 0; i < w->count; i++) {
        const struct bytes name = watched_text(w, &w->items[i]);
        struct read_result reading;
        if (w->items[i].is_prefix) continue;
        if (command_stat(w->context, command_lock_key(w->context, name), &reading) != ERR_OK) {
            w->out.failed = true; /* the user has lost access: close the stream */
            return;
        }
        put_value(w, --left > 0 ? LISTEN_LOST : number, name, &reading, reading.type);
    }
}

static void on_notification(void *context, const struct notification *notification)
{
    struct watch *w = context;
    const struct listed *counter = notification->counter;
    switch (notification->kind) {
    case NOTIFICATION_LOST:
        begin_event(w, "resync", names_count(w) > 0 ? LISTEN_LOST : notification->number);
        buffer_text(&w->out, "}\n\n");
        put_names(w, notification->number);
        break;
    case NOTIFICATION_BEGIN:
        put_names(w, notification->number);
        if (w->out.len > 0) break;
        put_id(w, notification->number); /* an ID without data is no event, but sets the resume point */
        buffer_text(&w->out, "\n");
        break;
    case NOTIFICATION_CHANGE:
        if (counter->db != w->context->db || !has_wanted_type(w, counter)) break;
        if (w->listener.prefixes_count > 0 &&
            !command_authorize_key(w->context, bytes_of(counter->name, counter->name_len)))
            break;
        command_record_read(w->context, &counter->reading);
        put_value(w, notification->number, bytes_of(counter->name, counter->name_len), &counter->reading,
                  counter->type);
        break;
    case NOTIFICATION_KEEPALIVE:
        buffer_text(&w->out, ":\n\n");
        break;
    }
}

static void on_wake(void *context)
{
    struct watch *w = context;
    if (w->out.len > 0 || w->out.failed) blocked_wake(&w->context->blocked);
}

enum err watch_begin(struct watch *w)
{
    struct dispatcher *dispatcher = w->context->service->values;
    w->listener.notify = on_notification;
    w->listener.wake = on_wake;
    w->listener.context = w;
    enum err err = dispatcher_listen(dispatcher, &w->listener, w->after);
    for (; err == ERR_OK && w->added < w->count; w->added++) {
        struct watched *item = &w->items[w->added];
        item->interest =
            (struct interest){ watched_text(w, item), &w->listener, w->context->db, .is_prefix = item->is_prefix };
        err = dispatcher_add_interest(dispatcher, &item->interest);
        if (err != ERR_OK) break;
    }
    return err;
}

void watch_take(struct watch *w, struct buffer *out)
{
    if (w->out.failed) out->failed = true;
    if (w->out.len > 0) buffer_bytes(out, buffer_view(&w->out));
    buffer_release(&w->out);
}
