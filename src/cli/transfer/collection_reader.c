/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/collection_reader.h"

#define GROUP_FIELDS 1000
#define MEMBER_MEMORY_BYTES_MAX 2048 /* Redis's memory for a member of NAME_BYTES_MAX, with a margin */
#define METER_BYTES_PER_FIELD 64     /* no command counts a meter's fields, so its memory stands for them */
#define FIELD_WITHOUT_TTL (-1)
#define SKIP_LONG_FIELD "hash with a field name over 1024 bytes"
#define SKIP_LONG_MEMBER "set or sorted set with a member over 1024 bytes"
#define SKIP_HUGE_MEMBER "set or sorted set that seems to have a member over 1 MiB"
#define SKIP_LONG_VALUE "hash with a value over 512 KiB"

static const struct {
    const char *length, *scan;
} commands[DATA_TYPES_COUNT] = {
    [DATA_HASH] = { "HLEN", "HSCAN" },
    [DATA_ZSET] = { "ZCARD", "ZSCAN" },
    [DATA_SET] = { "SCARD", "SSCAN" },
    [DATA_METER] = { NULL, "QUIPU.BUCKETS" },
};

struct group {
    struct scanned_collection *begin, *end;
    bool has_short_values;
};

static void skip(struct scanned_collection *key, const char *reason)
{
    key->state = COLLECTION_SKIPPED;
    key->skip_reason = reason;
}

static void read_reply(struct pipeline *p, struct scanned_collection *key)
{
    freeReplyObject(key->reply);
    key->reply = pipeline_read_owned(p);
}

/* Measuring. An error reply only means that the size is not known; HSCAN will report a lasting cause. */

static int64_t read_length(struct pipeline *p)
{
    const redisReply *reply = pipeline_read(p);
    return reply && reply->type == REDIS_REPLY_INTEGER ? reply->integer : -1;
}

static bool asks_memory(const struct collection_reader *r)
{
    return !r->is_quipu || r->type == DATA_METER;
}

static void request_size(const struct collection_reader *r, const struct scanned_collection *key)
{
    struct pipeline *p = r->server;
    if (commands[r->type].length) pipeline_key_command(p, commands[r->type].length, 1, key->name);
    if (!asks_memory(r)) return;
    pipeline_command(p, "MEMORY", 4);
    pipeline_text(p, "USAGE");
    pipeline_bytes(p, key->name);
    pipeline_text(p, "SAMPLES");
    pipeline_integer(p, GROUP_FIELDS); /* exact for any collection that fits a group */
}

/* Redis cannot report the length of a member without sending it. A table that has just lost most of its members looks
 * like a huge member too, so the size decides only where reading could evict keys. */
static void read_size(const struct collection_reader *r, struct scanned_collection *key)
{
    key->length = commands[r->type].length ? read_length(r->server) : -1;
    key->bytes = asks_memory(r) ? read_length(r->server) : 0;
    if (r->type == DATA_METER && key->bytes >= 0) key->length = 1 + key->bytes / METER_BYTES_PER_FIELD;
    if (r->may_evict && r->type != DATA_HASH && key->length >= 0 && key->bytes > REPLY_BYTES_WANTED &&
        (key->bytes - REPLY_BYTES_WANTED) / MEMBER_MEMORY_BYTES_MAX > key->length)
        skip(key, SKIP_HUGE_MEMBER);
}

static bool has_few_members(const struct scanned_collection *key)
{
    return key->length >= 0 && key->length <= GROUP_FIELDS;
}

static bool fits_group(const struct scanned_collection *key)
{
    return has_few_members(key) && key->bytes >= 0 && key->bytes <= REPLY_BYTES_WANTED;
}

static struct group next_group(struct scanned_collection *begin, const struct scanned_collection *end)
{
    struct group g = { .begin = begin, .end = begin + 1 };
    int64_t fields = begin->length, bytes = begin->bytes;
    while (fits_group(begin) && g.end < end && fits_group(g.end) && (fields += g.end->length) <= GROUP_FIELDS &&
           (bytes += g.end->bytes) <= REPLY_BYTES_WANTED)
        g.end++;
    return g;
}

static void read_field_names(struct pipeline *p, struct group *g)
{
    for (struct scanned_collection *key = g->begin; key < g->end; key++) pipeline_key_command(p, "HKEYS", 1, key->name);
    for (struct scanned_collection *key = g->begin; key < g->end; key++) {
        read_reply(p, key);
        if (!redis_reply_is_strings(key->reply)) {
            g->has_short_values = false;
            continue;
        }
        for (size_t i = 0; i < key->reply->elements; i++)
            if (key->reply->element[i]->len > NAME_BYTES_MAX) skip(key, SKIP_LONG_FIELD);
    }
}

static void measure_values(const struct collection_reader *r, struct group *g)
{
    struct pipeline *p = r->server;
    for (struct scanned_collection *key = g->begin; key < g->end; key++) {
        for (size_t i = 0; key->state == COLLECTION_READING && i < key->reply->elements; i++) {
            pipeline_key_command(p, "HSTRLEN", 2, key->name);
            pipeline_bytes(p, redis_reply_bytes(key->reply->element[i]));
        }
    }
    for (struct scanned_collection *key = g->begin; key < g->end; key++) {
        const size_t asked = key->state == COLLECTION_READING ? key->reply->elements : 0;
        for (size_t i = 0; i < asked; i++) {
            const int64_t length = read_length(p);
            if (length > TEXT_BYTES_MAX)
                skip(key, SKIP_LONG_VALUE);
            else if (length < 0 || length > REPLY_BYTES_WANTED / GROUP_FIELDS)
                g->has_short_values = false;
        }
    }
}

/* Pages */

/* Alternating names and values; for a set, only names. */
static const redisReply *items_of(const struct scanned_collection *key)
{
    return key->reply->element[1];
}

static size_t items_per_member(const struct collection_reader *r)
{
    return r->type == DATA_SET ? 1 : 2;
}

static uint64_t page_members(const struct group *g, const struct scanned_collection *key)
{
    if (g->has_short_values) return GROUP_FIELDS;
    if (key->count == 0) return 1;
    const uint64_t fitting = 1 + REPLY_BYTES_WANTED * key->count / key->fields.len;
    const uint64_t count = key->count < fitting ? key->count : fitting;
    return count < GROUP_FIELDS ? count : GROUP_FIELDS;
}

static bool asks_ids(const struct collection_reader *r)
{
    return r->type == DATA_METER;
}

static void request_page(const struct collection_reader *r, const struct group *g, const struct scanned_collection *key)
{
    struct pipeline *p = r->server;
    pipeline_key_command(p, commands[r->type].scan, 4U + asks_ids(r), key->name);
    pipeline_bytes(p, key->reply ? redis_reply_bytes(key->reply->element[0]) : bytes_of_text("0"));
    pipeline_text(p, "COUNT");
    pipeline_integer(p, (int64_t)page_members(g, key));
    if (asks_ids(r)) pipeline_text(p, "WITHIDS");
}

static bool read_page(struct collection_reader *r, struct scanned_collection *key)
{
    const size_t step = items_per_member(r);
    read_reply(r->server, key);
    if (redis_reply_is_error(key->reply, "WRONGTYPE")) {
        skip(key, SKIP_GONE);
        return true;
    }
    if (!redis_reply_is_page(key->reply) || items_of(key)->elements % step != 0)
        return pipeline_reject(r->server, commands[r->type].scan, key->reply);
    const redisReply *items = items_of(key);
    for (size_t i = 0; i < items->elements && key->state == COLLECTION_READING; i += step) {
        const char *reason = step > 1 && items->element[i + 1]->len > TEXT_BYTES_MAX ? SKIP_LONG_VALUE : NULL;
        if (items->element[i]->len > NAME_BYTES_MAX) reason = r->type == DATA_HASH ? SKIP_LONG_FIELD : SKIP_LONG_MEMBER;
        if (reason) skip(key, reason);
    }
    return true;
}

/* `ttls` is NULL, or has an element for each field of the page. */
static bool store_page(const struct collection_reader *r, struct scanned_collection *key, const redisReply *ttls)
{
    const redisReply *items = items_of(key);
    const size_t step = items_per_member(r);
    for (size_t i = 0; i < items->elements; i += step) {
        const int64_t ttl_ms = ttls ? ttls->element[i / step]->integer : FIELD_WITHOUT_TTL;
        if (ttl_ms <= 0 && ttl_ms != FIELD_WITHOUT_TTL) continue; /* expired since HSCAN */
        buffer_string(&key->fields, redis_reply_bytes(items->element[i]));
        buffer_string(&key->fields, step > 1 ? redis_reply_bytes(items->element[i + 1]) : bytes_of_text("0"));
        key->count++;
        key->expiring += ttl_ms > 0;
        if (ttl_ms > key->longest_ttl_ms) key->longest_ttl_ms = ttl_ms;
    }
    if (redis_reply_is_last_page(key->reply)) key->state = COLLECTION_COMPLETE;
    if (key->state == COLLECTION_COMPLETE && key->count == 0) skip(key, SKIP_GONE);
    return !key->fields.failed || pipeline_fail(r->server, "%s", err_text(ERR_NOMEM));
}

/* TTLs of fields */

static bool has_fields_to_store(const struct scanned_collection *key)
{
    return key->state == COLLECTION_READING && items_of(key)->elements > 0;
}

static void request_ttls(struct pipeline *p, const struct scanned_collection *key)
{
    const redisReply *items = items_of(key);
    pipeline_key_command(p, "HPTTL", 3 + items->elements / 2, key->name);
    pipeline_text(p, "FIELDS");
    pipeline_integer(p, (int64_t)(items->elements / 2));
    for (size_t i = 0; i < items->elements; i += 2) pipeline_bytes(p, redis_reply_bytes(items->element[i]));
}

static bool store_page_with_ttls(struct collection_reader *r, struct scanned_collection *key)
{
    const redisReply *reply = pipeline_read(r->server);
    if (reply && reply->type == REDIS_REPLY_ARRAY && reply->elements == items_of(key)->elements / 2)
        return store_page(r, key, reply);
    if (redis_reply_is_error(reply, "ERR") || redis_reply_is_error(reply, "NOPERM")) {
        const bool is_unknown = redis_reply_is_error(reply, "ERR unknown command");
        r->field_ttls = is_unknown ? FIELD_TTLS_UNSUPPORTED : FIELD_TTLS_REFUSED;
        return store_page(r, key, NULL);
    }
    if (!redis_reply_is_error(reply, "WRONGTYPE")) return pipeline_reject(r->server, "HPTTL", reply);
    skip(key, SKIP_GONE);
    return true;
}

/* Groups */

static bool is_reading(const struct group *g)
{
    for (const struct scanned_collection *key = g->begin; key < g->end; key++)
        if (key->state == COLLECTION_READING) return true;
    return false;
}

/* Reads the next page of each collection that has one. */
static bool read_pages(struct collection_reader *r, const struct group *g)
{
    const bool asks_ttls = r->type == DATA_HASH && !r->is_quipu && r->field_ttls == FIELD_TTLS_ASKED;
    struct scanned_collection *key;
    for (key = g->begin; key < g->end; key++)
        if (key->state == COLLECTION_READING) request_page(r, g, key);
    for (key = g->begin; key < g->end; key++)
        if (key->state == COLLECTION_READING && !read_page(r, key)) return false;
    for (key = g->begin; key < g->end; key++)
        if (asks_ttls && has_fields_to_store(key)) request_ttls(r->server, key);
    for (key = g->begin; key < g->end; key++) {
        if (key->state != COLLECTION_READING) continue;
        const bool has_asked = asks_ttls && has_fields_to_store(key);
        if (!(has_asked ? store_page_with_ttls(r, key) : store_page(r, key, NULL))) return false;
    }
    return true;
}

static void release_replies(const struct group *g)
{
    for (struct scanned_collection *key = g->begin; key < g->end; key++) {
        freeReplyObject(key->reply);
        key->reply = NULL;
    }
}

static bool read_together(struct collection_reader *r, const struct group *g)
{
    REQUIRE(g->has_short_values || g->end == g->begin + 1);
    bool ok = !r->server->failed;
    while (ok && is_reading(g)) ok = read_pages(r, g);
    release_replies(g);
    for (struct scanned_collection *key = g->begin; key < g->end; key++) {
        ok = ok && r->consume(r->context, key);
        buffer_release(&key->fields);
    }
    return ok;
}

static bool read_group(struct collection_reader *r, struct group *g)
{
    const bool measures = r->type == DATA_HASH && !r->is_quipu;
    g->has_short_values = r->is_quipu || (measures ? has_few_members(g->begin) : fits_group(g->begin));
    if (g->has_short_values && measures) read_field_names(r->server, g);
    if (g->has_short_values && measures) measure_values(r, g);
    release_replies(g);
    if (g->has_short_values) return read_together(r, g);
    for (struct scanned_collection *key = g->begin; key < g->end; key++)
        if (!read_together(r, &(struct group){ .begin = key, .end = key + 1 })) return false;
    return true;
}

bool collection_reader_run(struct collection_reader *r, struct scanned_collection *keys, size_t count)
{
    for (size_t i = 0; i < count; i++) request_size(r, &keys[i]);
    for (size_t i = 0; i < count; i++) read_size(r, &keys[i]);
    for (struct group g = { .end = keys }; g.end < keys + count;) {
        g = next_group(g.end, keys + count);
        if (!read_group(r, &g)) return false;
    }
    return true;
}
