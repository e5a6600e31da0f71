/* SPDX-License-Identifier: Apache-2.0 */
#include "http/exchange.h"

#include "base/random.h"
#include "command/memory.h"
#include "command/memory_report.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>

#define BATCH_ITEM_BYTES_MIN 32u /* of JSON, approximately */

uint32_t process_tag(const struct service *service)
{
    static atomic_uint tag;
    uint32_t old = atomic_load(&tag);
    if (old != 0) return old;
    const uint32_t generated = (uint32_t)random_u64(service->random) | 1;
    return atomic_compare_exchange_strong(&tag, &old, generated) ? generated : old;
}

static void list_keys(struct command_context *context, const void *exchange)
{
    const struct exchange *x = exchange;
    const enum method method = x->request->method;
    const bool replaces = (method == METHOD_PUT || method == METHOD_DELETE) && x->field_segment.len == 0;
    const enum claim_mode shared = x->writes ? CLAIM_UPDATE : CLAIM_READ;
    for (struct reader r = reader_of(buffer_view(x->names)); reader_left(&r) > 0;)
        command_claim_key(context, reader_string(&r, SIZE_MAX), replaces || context->jobs ? CLAIM_EXCLUSIVE : shared);
}

/* A request without keys can read all. A backup holds the vote, so a node that starts on it refuses the same keys. */
static bool reads_undecided(const struct exchange *x)
{
    if (!command_has_undecided_keys(x->context) || x->is_admin) return false;
    bool is_undecided = x->reads_undecided || (x->names->len == 0 && !x->derives_keys);
    for (struct reader r = reader_of(buffer_view(x->names)); reader_left(&r) > 0;)
        is_undecided |= command_key_is_undecided(x->context, reader_string(&r, SIZE_MAX));
    return is_undecided;
}

static bool avoids_proposal(struct command_context *context, const void *exchange)
{
    const struct exchange *x = exchange;
    if (x->budget_read) return !command_budget_is_proposed(context, x->budget_read);
    for (struct reader r = reader_of(buffer_view(x->names)); reader_left(&r) > 0;) {
        if (command_key_is_proposed(context, reader_string(&r, SIZE_MAX))) return false;
    }
    return true;
}

static struct request_profile describe(const struct exchange *x, bool uses_values)
{
    struct request_profile profile = {
        .level = x->level,
        .use = uses_values ? USES_ALL_VALUES : x->use,
        .writes = x->writes,
        .is_followed = x->is_followed,
        .may_forward = x->may_forward,
        .may_be_replay = x->may_be_replay,
        .list_keys = list_keys,
        .request = x,
    };
    for (struct reader r = reader_of(buffer_view(x->names)); key_locks_are_on(x->service) && reader_left(&r) > 0;)
        profile.locks |= command_lock_of(x->context, command_hash(x->context, reader_string(&r, SIZE_MAX)));
    profile.reads_undecided = profile.use == USES_ALL_VALUES && reads_undecided(x);
    if (!x->writes && (x->derives_keys ? x->budget_read != NULL : x->names->len > 0))
        profile.avoids_proposal = avoids_proposal;
    /* A batch is applied item by item, so the keyspace cannot admit it as a whole. */
    const size_t len = x->names_key ? 0 : x->request->body.len;
    profile.body_bytes = len;
    if (len > 0 && command_is_capped(x->context))
        profile.cost.working = cost_of_members(len / BATCH_ITEM_BYTES_MIN, 0, len).working;
    return profile;
}

bool exchange_admit(struct exchange *x, bool uses_values)
{
    static const enum fault faults[] = {
        [ADMIT_ABANDONED] = FAULT_CLOSING,       [ADMIT_LOADING] = FAULT_LOADING,
        [ADMIT_SHARD_DOWN] = FAULT_LOADING,      [ADMIT_NO_REPLICAS] = FAULT_NO_REPLICAS,
        [ADMIT_UNCONFIRMED] = FAULT_UNCONFIRMED, [ADMIT_UNDECIDED] = FAULT_LOADING,
    };
    if (x->is_admitted) return true;
    const struct request_profile profile = describe(x, uses_values);
    const enum request_verdict verdict = command_admit(x->context, &profile);
    x->is_deferred = verdict == ADMIT_WAIT;
    x->is_admitted = verdict == ADMIT_RUN;
    if (verdict == ADMIT_NO_MEMORY) return exchange_succeeded(x, ERR_NOMEM);
    if (!x->is_admitted && !x->is_deferred)
        answer_fail(x->answer, faults[verdict], command_refusal_text(x->context, verdict));
    if (x->is_admitted && x->level != CONSISTENCY_LOCAL)
        x->answer->consistency = consistency_name(x->context->waits.fell_back ? CONSISTENCY_LOCAL : x->level);
    return x->is_admitted;
}

void exchange_hold_keys(struct exchange *x)
{
    if (x->names_key) command_hold_keys(x->context, list_keys, x);
}

bool exchange_check_key(struct exchange *x)
{
    if (x->request->key.state != KEY_INVALID) return true;
    return exchange_refuse(x, "Idempotency-Key must be one id of 1 to 255 bytes, bare or in double quotes");
}

struct increment_id exchange_header_id(const struct exchange *x)
{
    return (struct increment_id){ x->request->key.id, x->request->key.state == KEY_VALID };
}

bool exchange_forbid_key(struct exchange *x, const char *what)
{
    if (x->request->key.state == KEY_ABSENT) return true;
    return exchange_refuse(
        x, "%s cannot use an Idempotency-Key, so a retry would repeat it; send it without the header", what);
}

bool exchange_refuse(struct exchange *x, const char *format, ...)
{
    char detail[512];
    va_list args;
    va_start(args, format);
    vsnprintf(detail, sizeof detail, format, args);
    va_end(args);
    return exchange_fail(x, FAULT_INVALID, detail);
}

bool exchange_succeeded(struct exchange *x, enum err err)
{
    if (err == ERR_NOMEM)
        return exchange_fail(x, FAULT_MEMORY, memory_report_refusal(x->service, fault_title(FAULT_MEMORY)));
    return err == ERR_OK || exchange_fail(x, fault_of_err(err), NULL);
}

void exchange_block(struct exchange *x, enum err started, handler *finish)
{
    if (exchange_succeeded(x, started)) x->finish = finish;
}

static void keep_answer(struct exchange *x)
{
    (void)x;
}

void exchange_yield(struct exchange *x, handler *next)
{
    exchange_block(x, blocked_yield(&x->context->blocked, x->service), next ? next : keep_answer);
}

enum err name_set(struct name *name, struct bytes bytes)
{
    if (bytes.len > NAME_BYTES_MAX) return ERR_TOO_LONG;
    if (bytes.len > 0) memcpy(name->ptr, bytes.ptr, bytes.len);
    name->len = bytes.len;
    return ERR_OK;
}

/* The next decoded byte, or -1 for an invalid escape. */
static int decode_byte(struct reader *r, bool plus_is_space)
{
    uint8_t byte = reader_u8(r);
    if (byte == '+' && plus_is_space) return ' ';
    if (byte != '%') return byte;
    const uint8_t *digits = reader_take(r, 2);
    return digits ? hex_value(digits, 2) : -1;
}

bool exchange_decode(struct exchange *x, struct bytes encoded, bool plus_is_space, struct name *ret_name)
{
    ret_name->len = 0;
    for (struct reader r = reader_of(encoded); reader_left(&r) > 0;) {
        const int byte = decode_byte(&r, plus_is_space);
        if (byte < 0) return exchange_fail(x, FAULT_INVALID, "invalid percent-encoding; write a literal % as %25");
        if (ret_name->len == NAME_BYTES_MAX) return exchange_refuse(x, "the counter's name is longer than 1,024 bytes");
        ret_name->ptr[ret_name->len++] = (uint8_t)byte;
    }
    return ret_name->len > 0 || exchange_refuse(x, "the counter's name is empty");
}

struct query_value exchange_parameter(const struct exchange *x, const char *name)
{
    return query_find(x->request->query, bytes_of_text(name));
}

bool exchange_decode_parameter(struct exchange *x, const char *name, struct name *room, struct bytes *value)
{
    const struct bytes encoded = exchange_parameter(x, name).text;
    if (encoded.len == 0) return true;
    if (!exchange_decode(x, encoded, true, room)) return false;
    *value = name_view(room);
    return true;
}

static void count_request(struct exchange *x, struct bytes name)
{
    if (x->is_observer || x->was_counted) return;
    command_record_request(x->context, name);
    x->is_counted = true;
}

/* Only this shard's keys count in its sample. */
static void route_key(struct exchange *x, struct bytes name)
{
    const struct shard_table *table = x->service->shard_table;
    key_route_add(&x->keys, table, name);
    if (key_route_verdict(x->keys, table, SPREAD_ONE_SHARD) == ROUTE_HERE) count_request(x, name);
}

bool exchange_permits_item(struct exchange *x, struct bytes name)
{
    const bool is_allowed = command_authorize_key(x->context, name);
    if (is_allowed && (!x->is_admitted || x->names->len == 0)) buffer_string(x->names, name);
    if (is_allowed && x->service->shard_table)
        route_key(x, name);
    else if (is_allowed)
        count_request(x, name);
    if (!is_allowed) x->answer->style = STYLE_PROBLEM;
    if (!is_allowed) answer_fail(x->answer, FAULT_FORBIDDEN, "the key is outside the user's allowed prefixes");
    return is_allowed && exchange_succeeded(x, buffer_end(x->names));
}

bool exchange_owns_keys(struct exchange *x)
{
    struct shard_table *table = x->service->shard_table;
    enum route_verdict verdict = table ? key_route_verdict(x->keys, table, SPREAD_ONE_SHARD) : ROUTE_HERE;
    const bool moves_own_keys = x->service->own_slots == OWN_SLOTS_MOVED && !x->is_node_local;
    if (verdict == ROUTE_HERE && x->keys.spread != SPREAD_NO_KEYS && moves_own_keys) verdict = ROUTE_MOVED;
    if (verdict == ROUTE_TOO_WIDE) {
        answer_fail(x->answer, FAULT_CROSS_SHARD,
                    "the keys belong to several shards; send one request for each shard in /v1/shards, or give the "
                    "keys one {hash tag}; nothing was applied");
    } else if (verdict == ROUTE_MOVED) {
        const struct shard_report *owner = key_route_owner(x->keys, table);
        answer_redirect(x->answer, x->context->peer->uses_tls, shard_report_primary(owner), x->request->path,
                        x->request->query);
        shard_report_drop(owner);
    }
    return verdict == ROUTE_HERE;
}

bool exchange_permits(struct exchange *x, struct bytes name)
{
    return exchange_permits_item(x, name) && (!x->service->shard_table || exchange_owns_keys(x));
}

/* json_read_tree, after rewriting the numbers that jansson would round to doubles. */
static enum err read_exact_tree(struct bytes body, bool quotes_reals, json_t **ret_root, const char **ret_detail)
{
    struct buffer exact = { 0 };
    (quotes_reals ? json_quote_reals : json_rewrite_integers)(body, &exact);
    enum err err = buffer_end(&exact);
    if (err == ERR_OK) err = json_read_tree(exact.len > 0 ? buffer_view(&exact) : body, ret_root, ret_detail);
    buffer_release(&exact);
    return err;
}

bool exchange_read_object(struct exchange *x, struct json_object *ret_object, json_t **ret_root)
{
    *ret_root = NULL;
    if (json_read_plain(x->request->body, ret_object)) return true;
    const char *detail = "the body must be a JSON object with known fields only";
    json_t *root = NULL;
    enum err err = read_exact_tree(x->request->body, false, &root, &detail);
    if (err == ERR_OK) err = json_read_object(root, ret_object);
    if (err == ERR_OK) {
        *ret_root = root;
        return true;
    }
    json_decref(root);
    char room[JSON_DETAIL_BYTES];
    if (x->answer->style == STYLE_PROBLEM) detail = json_locate_error(x->request->body, detail, room);
    return exchange_fail(x, fault_of_err(err), err == ERR_NOMEM ? NULL : detail);
}

json_t *exchange_read_tree(struct exchange *x, struct bytes body, bool quotes_reals)
{
    const char *detail = NULL;
    json_t *root = NULL;
    char room[JSON_DETAIL_BYTES];
    const enum err err = read_exact_tree(body, quotes_reals, &root, &detail);
    if (err != ERR_OK) answer_fail(x->answer, fault_of_err(err), json_locate_error(body, detail, room));
    return root;
}

void exchange_write_shard(struct exchange *x)
{
    const struct shard_table *table = x->service->shard_table;
    if (table) buffer_printf(&x->answer->body, ",\"shard\":\"%u-%u\"", table->own_slots.first, table->own_slots.last);
}

void expiry_write(struct buffer *out, const struct read_result *reading)
{
    if (reading->expires_ms == 0) return;
    buffer_text(out, ",\"expires_at_ms\":");
    buffer_decimal(out, reading->expires_ms < INT64_MAX ? (int64_t)reading->expires_ms : INT64_MAX);
}

void hash_write(struct buffer *out, struct bytes name, const struct read_result *reading)
{
    json_write_name(out, name);
    buffer_text(out, ",\"length\":");
    buffer_decimal(out, reading->value);
    expiry_write(out, reading);
}

void counter_write(struct buffer *out, struct bytes name, const struct read_result *reading)
{
    REQUIRE(reading->form == VALUE_INTEGER);
    json_write_name(out, name);
    buffer_text(out, ",\"value\":");
    buffer_decimal(out, reading->value);
    buffer_text(out, ",\"value_string\":\"");
    buffer_decimal(out, reading->value);
    buffer_u8(out, '"');
    expiry_write(out, reading);
}
