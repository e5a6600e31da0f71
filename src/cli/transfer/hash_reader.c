/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/hash_reader.h"

#include "node/counters.h"

#define GROUP_FIELDS 1000
#define FIELD_WITHOUT_TTL (-1)
#define SKIP_LONG_FIELD "hash with a field name over 1024 bytes"
#define SKIP_TEXT_VALUE "hash with a value that is not a 64-bit integer"

struct group {
    struct scanned_hash *begin, *end;
    bool has_short_values;
};

static void skip(struct scanned_hash *hash, const char *reason)
{
    hash->state = HASH_SKIPPED;
    hash->skip_reason = reason;
}

static void read_reply(struct pipeline *p, struct scanned_hash *hash)
{
    freeReplyObject(hash->reply);
    hash->reply = pipeline_read(p);
}

/* Measuring. An error reply only means that the size is not known; HSCAN will report a lasting cause. */

static int64_t read_length(struct pipeline *p)
{
    redisReply *reply = pipeline_read(p);
    const int64_t length = reply && reply->type == REDIS_REPLY_INTEGER ? reply->integer : -1;
    freeReplyObject(reply);
    return length;
}

static bool fits_group(const struct scanned_hash *hash)
{
    return hash->length >= 0 && hash->length <= GROUP_FIELDS;
}

static struct group next_group(struct scanned_hash *begin, const struct scanned_hash *end)
{
    struct group g = { .begin = begin, .end = begin + 1 };
    int64_t fields = begin->length;
    while (fits_group(begin) && g.end < end && fits_group(g.end) && fields + g.end->length <= GROUP_FIELDS)
        fields += g.end++->length;
    return g;
}

static void read_field_names(struct pipeline *p, struct group *g)
{
    for (struct scanned_hash *hash = g->begin; hash < g->end; hash++) {
        pipeline_command(p, "HKEYS", 1);
        pipeline_bytes(p, hash->name);
    }
    for (struct scanned_hash *hash = g->begin; hash < g->end; hash++) {
        read_reply(p, hash);
        if (!redis_reply_is_strings(hash->reply)) {
            g->has_short_values = false;
            continue;
        }
        for (size_t i = 0; i < hash->reply->elements; i++)
            if (hash->reply->element[i]->len > NAME_BYTES_MAX) skip(hash, SKIP_LONG_FIELD);
    }
}

static void measure_values(struct pipeline *p, struct group *g)
{
    for (struct scanned_hash *hash = g->begin; hash < g->end; hash++) {
        for (size_t i = 0; hash->state == HASH_READING && i < hash->reply->elements; i++) {
            pipeline_command(p, "HSTRLEN", 2);
            pipeline_bytes(p, hash->name);
            pipeline_bytes(p, redis_reply_bytes(hash->reply->element[i]));
        }
    }
    for (struct scanned_hash *hash = g->begin; hash < g->end; hash++) {
        const size_t asked = hash->state == HASH_READING ? hash->reply->elements : 0;
        for (size_t i = 0; i < asked; i++) {
            const int64_t length = read_length(p);
            if (length < 0) g->has_short_values = false;
            if (length > REDIS_INTEGER_BYTES_MAX) skip(hash, SKIP_TEXT_VALUE);
        }
    }
}

/* Pages */

/* Names and values in turn. */
static const redisReply *items_of(const struct scanned_hash *hash)
{
    return hash->reply->element[1];
}

static void request_page(struct pipeline *p, const struct group *g, const struct scanned_hash *hash)
{
    const uint64_t count = g->has_short_values || hash->count > GROUP_FIELDS ? GROUP_FIELDS : hash->count;
    pipeline_command(p, "HSCAN", 4);
    pipeline_bytes(p, hash->name);
    pipeline_bytes(p, hash->reply ? redis_reply_bytes(hash->reply->element[0]) : bytes_of_text("0"));
    pipeline_bytes(p, bytes_of_text("COUNT"));
    pipeline_integer(p, count > 0 ? (int64_t)count : 1);
}

static bool read_page(struct pipeline *p, struct scanned_hash *hash)
{
    read_reply(p, hash);
    if (redis_reply_is_error(hash->reply, "WRONGTYPE")) {
        skip(hash, SKIP_GONE);
        return true;
    }
    if (!redis_reply_is_page(hash->reply) || items_of(hash)->elements % 2 != 0)
        return pipeline_reject(p, "HSCAN", hash->reply);
    const redisReply *items = items_of(hash);
    for (size_t i = 0; i < items->elements && hash->state == HASH_READING; i += 2) {
        int64_t value;
        if (items->element[i]->len > NAME_BYTES_MAX)
            skip(hash, SKIP_LONG_FIELD);
        else if (bytes_to_int64(redis_reply_bytes(items->element[i + 1]), &value) != ERR_OK)
            skip(hash, SKIP_TEXT_VALUE);
    }
    return true;
}

/* `ttls` is NULL, or has an element for each field of the page. */
static bool store_page(struct pipeline *p, struct scanned_hash *hash, const redisReply *ttls)
{
    const redisReply *items = items_of(hash);
    for (size_t i = 0; i < items->elements; i += 2) {
        const int64_t ttl_ms = ttls ? ttls->element[i / 2]->integer : FIELD_WITHOUT_TTL;
        int64_t value;
        if (ttl_ms <= 0 && ttl_ms != FIELD_WITHOUT_TTL) continue; /* expired since HSCAN */
        REQUIRE(bytes_to_int64(redis_reply_bytes(items->element[i + 1]), &value) == ERR_OK);
        buffer_string(&hash->fields, redis_reply_bytes(items->element[i]));
        buffer_u64(&hash->fields, (uint64_t)value);
        hash->count++;
        hash->expiring += ttl_ms > 0;
        if (ttl_ms > hash->longest_ttl_ms) hash->longest_ttl_ms = ttl_ms;
    }
    if (redis_reply_is_last_page(hash->reply)) hash->state = HASH_COMPLETE;
    if (hash->state == HASH_COMPLETE && hash->count == 0) skip(hash, SKIP_GONE);
    return !hash->fields.failed || pipeline_fail(p, "%s", err_text(ERR_NOMEM));
}

/* TTLs of fields */

static bool has_fields_to_store(const struct scanned_hash *hash)
{
    return hash->state == HASH_READING && items_of(hash)->elements > 0;
}

static void request_ttls(struct pipeline *p, const struct scanned_hash *hash)
{
    const redisReply *items = items_of(hash);
    pipeline_command(p, "HPTTL", 3 + items->elements / 2);
    pipeline_bytes(p, hash->name);
    pipeline_bytes(p, bytes_of_text("FIELDS"));
    pipeline_integer(p, (int64_t)(items->elements / 2));
    for (size_t i = 0; i < items->elements; i += 2) pipeline_bytes(p, redis_reply_bytes(items->element[i]));
}

static bool store_page_with_ttls(struct hash_reader *r, struct scanned_hash *hash)
{
    redisReply *reply = pipeline_read(r->server);
    bool ok = true;
    if (redis_reply_is_error(reply, "WRONGTYPE")) {
        skip(hash, SKIP_GONE);
    } else if (redis_reply_is_error(reply, "ERR") || redis_reply_is_error(reply, "NOPERM")) {
        const bool is_unknown = redis_reply_is_error(reply, "ERR unknown command");
        r->field_ttls = is_unknown ? FIELD_TTLS_UNSUPPORTED : FIELD_TTLS_REFUSED;
        ok = store_page(r->server, hash, NULL);
    } else if (reply && reply->type == REDIS_REPLY_ARRAY && reply->elements == items_of(hash)->elements / 2) {
        ok = store_page(r->server, hash, reply);
    } else {
        ok = pipeline_reject(r->server, "HPTTL", reply);
    }
    freeReplyObject(reply);
    return ok;
}

/* Groups */

static bool is_reading(const struct group *g)
{
    for (const struct scanned_hash *hash = g->begin; hash < g->end; hash++)
        if (hash->state == HASH_READING) return true;
    return false;
}

/* Reads the next page of each hash that has one. */
static bool read_pages(struct hash_reader *r, const struct group *g)
{
    const bool asks_ttls = !r->is_quipu && r->field_ttls == FIELD_TTLS_ASKED;
    struct scanned_hash *hash;
    for (hash = g->begin; hash < g->end; hash++)
        if (hash->state == HASH_READING) request_page(r->server, g, hash);
    for (hash = g->begin; hash < g->end; hash++)
        if (hash->state == HASH_READING && !read_page(r->server, hash)) return false;
    for (hash = g->begin; hash < g->end; hash++)
        if (asks_ttls && has_fields_to_store(hash)) request_ttls(r->server, hash);
    for (hash = g->begin; hash < g->end; hash++) {
        if (hash->state != HASH_READING) continue;
        const bool has_asked = asks_ttls && has_fields_to_store(hash);
        if (!(has_asked ? store_page_with_ttls(r, hash) : store_page(r->server, hash, NULL))) return false;
    }
    return true;
}

static void release_replies(const struct group *g)
{
    for (struct scanned_hash *hash = g->begin; hash < g->end; hash++) {
        freeReplyObject(hash->reply);
        hash->reply = NULL;
    }
}

static bool read_together(struct hash_reader *r, const struct group *g)
{
    REQUIRE(g->has_short_values || g->end == g->begin + 1);
    bool ok = !r->server->failed;
    while (ok && is_reading(g)) ok = read_pages(r, g);
    release_replies(g);
    for (struct scanned_hash *hash = g->begin; hash < g->end; hash++) {
        ok = ok && r->consume(r->context, hash);
        buffer_release(&hash->fields);
    }
    return ok;
}

static bool read_group(struct hash_reader *r, struct group *g)
{
    g->has_short_values = r->is_quipu || fits_group(g->begin);
    if (g->has_short_values && !r->is_quipu) read_field_names(r->server, g);
    if (g->has_short_values && !r->is_quipu) measure_values(r->server, g);
    release_replies(g);
    if (g->has_short_values) return read_together(r, g);
    for (struct scanned_hash *hash = g->begin; hash < g->end; hash++)
        if (!read_together(r, &(struct group){ .begin = hash, .end = hash + 1 })) return false;
    return true;
}

bool hash_reader_run(struct hash_reader *r, struct scanned_hash *hashes, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        pipeline_command(r->server, "HLEN", 1);
        pipeline_bytes(r->server, hashes[i].name);
    }
    for (size_t i = 0; i < count; i++) hashes[i].length = read_length(r->server);
    for (struct group g = { .end = hashes }; g.end < hashes + count;) {
        g = next_group(g.end, hashes + count);
        if (!read_group(r, &g)) return false;
    }
    return true;
}
