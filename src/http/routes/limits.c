/* SPDX-License-Identifier: Apache-2.0 */
/* Rate limits. /v1/limits takes a list in the body. /v1/limits/{name} takes all arguments in the query, because a proxy
 * may have copied a visitor's body and headers; only the header of client_key.h counts. */
#include "command/connection.h"
#include "command/skipped_syncs.h"
#include "http/exchange.h"
#include "http/limit_json.h"
#include "http/query.h"

#include <stdio.h>

#define BODY_TEXT "the body must be {\"limits\":[...]}, and may also have the booleans force and sync"

struct limit_call {
    struct limit_batch batch;
    bool has_list;     /* the limits are in the body */
    bool serves_proxy; /* status=403 */
};

/* --- Requests. The functions return false after answering. --- */

static bool refuse_item(struct exchange *x, enum fault fault, uint32_t index, const char *cause)
{
    char detail[256];
    snprintf(detail, sizeof detail, "limits[%u]: %s", index, cause);
    return exchange_fail(x, fault, detail);
}

/* A parameter with two possible values. `usual` is the default. */
static bool read_choice(struct exchange *x, const char *name, const char *usual, const char *other, bool *is_other)
{
    char room[INT128_TEXT_BYTES];
    struct query_value value = exchange_parameter(x, name);
    value.text = query_integer_digits(value.text, room);
    *is_other = bytes_equal_folded(value.text, other);
    if (value.times == 0 || (value.times == 1 && (*is_other || bytes_equal_folded(value.text, usual)))) return true;
    return exchange_refuse(x, "%s must be %s or %s, and be given once", name, usual, other);
}

static bool read_options(struct exchange *x, struct limit_call *call)
{
    x->level = limit_level(x->context, x->level);
    return read_choice(x, "status", "429", "403", &call->serves_proxy) &&
           read_choice(x, "force", "false", "true", &call->batch.is_forced) &&
           read_choice(x, "sync", "true", "false", &call->batch.skips_sync);
}

/* Turns a limit's name into its key. With a client, that has a colon and the digest in hexadecimal appended. */
static bool read_key(struct exchange *x, struct name *name)
{
    const struct request *r = x->request;
    if (r->has_client) {
        if (name->len + 1 + 2 * sizeof r->client > sizeof name->ptr)
            return exchange_refuse(x, "with Quipu-Key or key_header, a limit's name has at most 991 bytes");
        name->ptr[name->len++] = ':';
        for (size_t i = 0; i < 2 * sizeof r->client; i++)
            name->ptr[name->len++] = (uint8_t) "0123456789abcdef"[r->client[i / 2] >> (i % 2 ? 0 : 4) & 15];
    }
    return exchange_permits_item(x, name_view(name));
}

/* Returns how often the parameter occurs. */
static uint32_t query_values(const struct exchange *x, const char *name, struct bytes values[LIMITS_MAX])
{
    uint32_t count = 0;
    struct bytes query = x->request->query;
    for (struct parameter p; query_next(&query, &p);) {
        if (bytes_equal(p.name, bytes_of_text(name)) && count++ < LIMITS_MAX) values[count - 1] = p.value;
    }
    return count;
}

/* The nth limit has the nth window, and the nth or the only cost. */
static bool read_query(struct exchange *x, struct bytes key, struct limit_batch *batch)
{
    const struct request *r = x->request;
    struct bytes limits[LIMITS_MAX], windows[LIMITS_MAX], costs[LIMITS_MAX] = { 0 };
    const uint32_t count = query_values(x, "limit", limits), costs_count = query_values(x, "cost", costs);
    if (r->method == METHOD_POST && r->body.len > 0 && !bytes_equal(r->body, bytes_of_text("{}")))
        return exchange_refuse(
            x, "this route takes no body; use the query, as in ?limit=100&window=60s, or POST /v1/limits");
    if (count == 0) return exchange_refuse(x, "limit must be given; use the query, as in ?limit=100&window=60s");
    if (count > LIMITS_MAX) return exchange_refuse(x, LIMITS_COUNT_TEXT);
    if (query_values(x, "window", windows) != count)
        return exchange_refuse(x, "window must be in the query once for each limit");
    if (costs_count > 1 && costs_count != count)
        return exchange_refuse(x, "cost must be given once, or once for each limit");
    for (uint32_t i = 0; i < count; i++) {
        char rooms[2][INT128_TEXT_BYTES];
        const struct limit_arguments arguments = { query_integer_digits(limits[i], rooms[0]), windows[i],
                                                   query_integer_digits(costs[costs_count > 1 ? i : 0], rooms[1]) };
        const char *error = limit_batch_add(batch, key, arguments);
        if (error) return count > 1 ? refuse_item(x, FAULT_INVALID, i, error) : exchange_fail(x, FAULT_INVALID, error);
        /* To read instead would admit every visitor for which a proxy sends no key. */
        if (r->method != METHOD_POST && !r->has_client && batch->items[i].request.cost != 0)
            return exchange_refuse(
                x, "GET counts only with Quipu-Key or key_header; use POST, or read the limit with cost=0");
    }
    return true;
}

/* A string, or the digits of an integer. Any other value is empty, and ptr is NULL for a missing one. */
static struct bytes text_of(const json_t *value, char room[INT128_TEXT_BYTES])
{
    if (json_is_string(value)) return bytes_of(json_string_value(value), json_string_length(value));
    if (json_is_integer(value)) return bytes_of_text(int128_text(json_integer_value(value), room));
    return value ? bytes_of_text("") : bytes_of(NULL, 0);
}

static bool read_item(struct exchange *x, json_t *item, struct name *name, struct limit_batch *batch)
{
    json_t *limit = NULL, *window = NULL, *cost = NULL;
    const char *text = "";
    size_t len = 0;
    char rooms[3][INT128_TEXT_BYTES];
    if (json_unpack(item, "{s:s%, s:o, s:o, s?o !}", "name", &text, &len, "limit", &limit, "window", &window, "cost",
                    &cost) != 0)
        return refuse_item(x, FAULT_INVALID, batch->count,
                           "a limit needs name (a string), limit and window, and may only add cost; force and sync "
                           "belong to the whole call");
    if (len == 0 || name_set(name, bytes_of(text, len)) != ERR_OK)
        return refuse_item(x, FAULT_INVALID, batch->count, "name must have 1 to 1,024 bytes");
    if (!read_key(x, name)) return false;
    const struct limit_arguments arguments = { text_of(limit, rooms[0]), text_of(window, rooms[1]),
                                               text_of(cost, rooms[2]) };
    const char *error = limit_batch_add(batch, name_view(name), arguments);
    return !error || refuse_item(x, FAULT_INVALID, batch->count, error);
}

static bool read_body(struct exchange *x, json_t *root, struct name names[LIMITS_MAX], struct limit_batch *batch)
{
    json_t *list = NULL;
    int is_forced = batch->is_forced, syncs = !batch->skips_sync;
    if (json_unpack(root, "{s:o, s?b, s?b !}", "limits", &list, "force", &is_forced, "sync", &syncs) != 0 ||
        !json_is_array(list))
        return exchange_refuse(x, BODY_TEXT);
    if (json_array_size(list) == 0 || json_array_size(list) > LIMITS_MAX) return exchange_refuse(x, LIMITS_COUNT_TEXT);
    batch->is_forced = is_forced;
    batch->skips_sync = !syncs;
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (!read_item(x, json_array_get(list, i), &names[i], batch)) return false;
    }
    return true;
}

/* --- Running --- */

static bool has_cost(const struct limit_call *call)
{
    for (uint32_t i = 0; i < call->batch.count; i++) {
        if (call->batch.items[i].request.cost != 0) return true;
    }
    return false;
}

/* A proxy passes on its visitor's headers. That Idempotency-Key is meant for the application, and each retry of the
 * visitor is a request that counts. */
static bool check_idempotency_key(struct exchange *x, const struct limit_call *call)
{
    return x->request->has_client || call->serves_proxy || !has_cost(call) || exchange_forbid_key(x, "a rate limit");
}

static void answer_result(struct exchange *x, const struct limit_call *call)
{
    x->answer->ignored_key = x->request->key.state != KEY_ABSENT && has_cost(call) && !call->batch.is_rejected;
    if (x->answer->ignored_key) stats_add(x->service->stats, STAT_ids_ignored, 1);
    limits_answer(x->answer, &call->batch, call->serves_proxy ? FAULT_LIMITED_403 : FAULT_LIMITED,
                  call->has_list || call->batch.count > 1);
}

/* A proxy gives up on a slow node, closes the connection and asks another. So that the request does not count twice, it
 * waits for a slow disk before it counts, and is dropped if its connection has closed during any wait. */
static bool admit_call(struct exchange *x, const struct limit_call *call)
{
    const bool has_waited = x->was_counted;
    if (has_waited && (call->serves_proxy || call->batch.skips_sync) && command_client_has_closed(x->context)) {
        stats_add(x->service->stats, STAT_requests_discarded, 1);
        return exchange_fail(x, FAULT_CLOSING, command_refusal_text(x->context, ADMIT_ABANDONED));
    }
    x->is_deferred = call->batch.skips_sync && command_await_skipped(x->context);
    return !x->is_deferred && exchange_admit(x, true);
}

/* A proxy takes 503 as a failed node, and tries another. That is right for a full disk, but the memory limit refuses
 * only new clients. */
static void run_call(struct exchange *x, struct limit_call *call)
{
    const char *denial = limit_denial(x->context, &call->batch);
    if (denial && !exchange_fail(x, FAULT_FORBIDDEN, denial)) return;
    if (!check_idempotency_key(x, call) || !exchange_owns_keys(x) || !admit_call(x, call)) return;
    const enum err err = command_limit(x->context, &call->batch);
    if (call->serves_proxy && err == ERR_FULL)
        answer_fail(x->answer, FAULT_UNAVAILABLE, fault_title(FAULT_DISK_FULL));
    else if (call->has_list && (err == ERR_WRONG_TYPE || err == ERR_WINDOWS))
        refuse_item(x, fault_of_err(err), call->batch.decisive, err_text(err));
    else if (err == ERR_WINDOWS)
        exchange_fail(x, FAULT_INVALID, err_text(err));
    else if (exchange_succeeded(x, err))
        answer_result(x, call);
}

void route_limit(struct exchange *x)
{
    struct limit_call call = { 0 };
    struct name name;
    if (exchange_decode(x, x->segment, false, &name) && read_key(x, &name) && read_options(x, &call) &&
        read_query(x, name_view(&name), &call.batch))
        run_call(x, &call);
}

void route_limits(struct exchange *x)
{
    struct limit_call call = { .has_list = true };
    struct name names[LIMITS_MAX];
    json_t *root = read_options(x, &call) ? exchange_read_tree(x, x->request->body, false) : NULL;
    if (root && read_body(x, root, names, &call.batch)) run_call(x, &call);
    json_decref(root);
}
