/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/scanner.h"

#include "base/alloc.h"
#include "command/glob.h"
#include "os/text.h"

#define PAGE_KEYS 1000
#define TTL_NONE (-1)

enum key_state { SOURCE_KEY_UNKNOWN, SOURCE_KEY_INTEGER, SOURCE_KEY_TEXT, SOURCE_KEY_HASH, SOURCE_KEY_DONE };

struct scanned_key {
    struct bytes name;
    enum key_state state;
    int64_t value, expiry;
};

struct key_page {
    redisReply *reply; /* owns the names */
    struct scanned_key *keys;
    size_t count;
    bool is_last;
};

static void count_skipped(struct scanner *s, struct bytes name, const char *reason)
{
    size_t at = 0;
    while (at < s->skipped_count && strcmp(s->skipped[at].reason, reason) != 0 && at < SKIP_REASONS_MAX - 1) at++;
    struct skipped *entry = &s->skipped[at];
    if (entry->keys++ > 0) return;
    s->skipped_count++;
    snprintf(entry->reason, sizeof entry->reason, "%s", at < SKIP_REASONS_MAX - 1 ? reason : "other reasons");
    text_show(name, entry->example, sizeof entry->example);
}

static void skip(struct scanner *s, struct scanned_key *key, const char *reason)
{
    key->state = SOURCE_KEY_DONE;
    count_skipped(s, key->name, reason);
}

static struct row row_of(struct scanner *s, const struct scanned_key *key)
{
    struct row row = { .name = key->name, .value = key->value, .db = s->db, .has_db = true };
    if (key->expiry == TTL_NONE) return row;
    *(s->reads_absolute ? &row.expires_at_ms : &row.ttl_ms) = key->expiry;
    s->with_ttl++;
    return row;
}

static const char *expiry_command(const struct scanner *s)
{
    return s->reads_absolute ? "PEXPIRETIME" : "PTTL";
}

/* Hashes */

/* Quipu has no TTLs for fields. If all fields have one, the hash ends with the last, as it does in Redis. */
static int64_t expiry_of(const struct scanned_hash *hash)
{
    if (hash->expiring < hash->count) return hash->expiry;
    return hash->expiry == TTL_NONE || hash->longest_ttl_ms < hash->expiry ? hash->longest_ttl_ms : hash->expiry;
}

static bool emit_hash(void *context, const struct scanned_hash *hash)
{
    struct scanner *s = context;
    struct reader r;
    if (hash->state == HASH_SKIPPED) {
        count_skipped(s, hash->name, hash->skip_reason);
        return true;
    }
    struct row row = row_of(s, &(struct scanned_key){ .name = hash->name, .expiry = expiry_of(hash) });
    row.is_field = row.starts_hash = true;
    s->hashes++;
    if (hash->expiring > 0 && s->field_ttls.keys++ == 0)
        text_show(hash->name, s->field_ttls.example, sizeof s->field_ttls.example);
    for (reader_init(&r, buffer_view(&hash->fields)); reader_left(&r) > 0; row.starts_hash = false) {
        row.field = reader_string(&r, NAME_BYTES_MAX);
        row.value = (int64_t)reader_u64(&r);
        s->fields++;
        if (!s->consume(s->context, &row)) return false;
    }
    return true;
}

static bool read_type(struct scanner *s, struct scanned_key *key)
{
    char type[32], reason[64];
    redisReply *reply = pipeline_expect(&s->details, "TYPE", REDIS_REPLY_STATUS);
    if (!reply) return false;
    text_show(redis_reply_bytes(reply), type, sizeof type);
    freeReplyObject(reply);
    snprintf(reason, sizeof reason, "unsupported type %s", type);
    if (strcmp(type, "hash") == 0)
        key->state = SOURCE_KEY_HASH;
    else
        skip(s, key, strcmp(type, "none") == 0 || strcmp(type, "string") == 0 ? SKIP_GONE : reason);
    return true;
}

static bool emit_hashes(struct scanner *s, struct key_page *page)
{
    struct scanned_key *const end = page->keys + page->count, *key;
    for (key = page->keys; key < end; key++) {
        if (key->state != SOURCE_KEY_UNKNOWN) continue;
        pipeline_command(&s->details, "TYPE", 1);
        pipeline_bytes(&s->details, key->name);
    }
    for (key = page->keys; key < end; key++)
        if (key->state == SOURCE_KEY_UNKNOWN && !read_type(s, key)) return false;
    struct scanned_hash *hashes = mem_alloc_zero(page->count, sizeof *hashes);
    size_t count = 0;
    if (!hashes) return pipeline_fail(&s->details, "%s", err_text(ERR_NOMEM));
    for (key = page->keys; key < end; key++)
        if (key->state == SOURCE_KEY_HASH)
            hashes[count++] = (struct scanned_hash){ .name = key->name, .expiry = key->expiry };
    struct hash_reader reader = { .server = &s->details,
                                  .consume = emit_hash,
                                  .context = s,
                                  .is_quipu = s->is_quipu,
                                  .field_ttls = s->server_field_ttls };
    const bool ok = hash_reader_run(&reader, hashes, count);
    s->server_field_ttls = reader.field_ttls;
    s->may_lack_field_ttls |= reader.field_ttls == FIELD_TTLS_REFUSED;
    mem_free(hashes);
    return ok;
}

/* Pages */

static void queue_scan(struct pipeline *p, struct bytes cursor)
{
    pipeline_command(p, "SCAN", 3);
    pipeline_bytes(p, cursor);
    pipeline_bytes(p, bytes_of_text("COUNT"));
    pipeline_integer(p, PAGE_KEYS);
}

static void queue_reads(struct scanner *s, const struct key_page *page)
{
    struct pipeline *p = &s->pages;
    if (s->is_quipu && page->count > 0) pipeline_command(p, "MGET", page->count);
    for (size_t i = 0; i < page->count; i++) {
        if (!s->is_quipu) pipeline_command(p, "GETRANGE", 3);
        pipeline_bytes(p, page->keys[i].name);
        if (s->is_quipu) continue;
        pipeline_integer(p, 0);
        pipeline_integer(p, REDIS_INTEGER_BYTES_MAX); /* inclusive, so a truncated value is never an integer */
    }
    for (size_t i = 0; i < page->count; i++) {
        pipeline_command(p, expiry_command(s), 1);
        pipeline_bytes(p, page->keys[i].name);
    }
}

/* Reads a page of names, and requests the next page and then this page's values. The pattern is applied here and not by
 * the server, so that the progress display can count all keys. */
static bool request_page(struct scanner *s, struct key_page *page)
{
    page->reply = pipeline_read(&s->pages);
    if (!redis_reply_is_page(page->reply)) return pipeline_reject(&s->pages, "SCAN", page->reply);
    const redisReply *names = page->reply->element[1];
    page->keys = mem_alloc_zero(names->elements, sizeof *page->keys);
    if (!page->keys) return pipeline_fail(&s->pages, "%s", err_text(ERR_NOMEM));
    for (size_t i = 0; i < names->elements; i++) {
        struct scanned_key key = { .name = redis_reply_bytes(names->element[i]) };
        if (s->match && !glob_match_exactly(bytes_of_text(s->match), key.name)) continue;
        if (key.name.len == 0 || key.name.len > NAME_BYTES_MAX)
            skip(s, &key, "name that is empty or over 1024 bytes");
        else
            page->keys[page->count++] = key;
    }
    progress_add(&s->progress, names->elements);
    page->is_last = redis_reply_is_last_page(page->reply);
    if (!page->is_last) queue_scan(&s->pages, redis_reply_bytes(page->reply->element[0]));
    queue_reads(s, page);
    return pipeline_flush(&s->pages);
}

static void store_value(struct scanner *s, struct scanned_key *key, const redisReply *reply)
{
    if (reply->type == REDIS_REPLY_STRING)
        key->state =
            bytes_to_int64(redis_reply_bytes(reply), &key->value) == ERR_OK ? SOURCE_KEY_INTEGER : SOURCE_KEY_TEXT;
    else if (reply->type != REDIS_REPLY_NIL && !redis_reply_is_error(reply, "WRONGTYPE"))
        pipeline_reject(&s->pages, "a read", reply);
}

static bool read_values(struct scanner *s, struct key_page *page)
{
    if (!s->is_quipu) {
        for (size_t i = 0; i < page->count; i++) {
            redisReply *reply = pipeline_read(&s->pages);
            if (reply) store_value(s, &page->keys[i], reply);
            freeReplyObject(reply);
        }
    } else {
        redisReply *values = pipeline_expect(&s->pages, "MGET", REDIS_REPLY_ARRAY);
        if (!values) return false;
        if (values->elements != page->count) pipeline_reject(&s->pages, "MGET", values);
        for (size_t i = 0; i < page->count && !s->pages.failed; i++) store_value(s, &page->keys[i], values->element[i]);
        freeReplyObject(values);
    }
    return !s->pages.failed;
}

static bool emit_page(struct scanner *s, struct key_page *page)
{
    if (page->count == 0) return true;
    if (!read_values(s, page)) return false;
    for (struct scanned_key *key = page->keys; key < page->keys + page->count; key++) {
        if (!pipeline_expect_integer(&s->pages, expiry_command(s), &key->expiry)) return false;
        if (key->expiry <= 0 && key->expiry != TTL_NONE) skip(s, key, SKIP_GONE);
        if (key->state == SOURCE_KEY_TEXT) skip(s, key, "string that is not a 64-bit integer");
        if (key->state != SOURCE_KEY_INTEGER) continue;
        const struct row row = row_of(s, key);
        s->counters++;
        if (!s->consume(s->context, &row)) return false;
    }
    return emit_hashes(s, page);
}

static void release_page(struct key_page *page)
{
    freeReplyObject(page->reply);
    mem_free(page->keys);
}

/* Databases */

static bool select_db(struct scanner *s, uint32_t db)
{
    if (db == s->db) return true;
    s->db = db;
    return pipeline_select(&s->pages, db) && pipeline_select(&s->details, db);
}

bool scanner_open(struct scanner *s, const struct pipeline_target *target)
{
    s->db = 0;
    s->server_field_ttls = FIELD_TTLS_ASKED;
    return pipeline_open(&s->pages, target) && pipeline_open(&s->details, target);
}

bool scanner_count(struct scanner *s, uint32_t db)
{
    int64_t keys;
    if (!select_db(s, db)) return false;
    pipeline_command(&s->pages, "DBSIZE", 0);
    if (!pipeline_expect_integer(&s->pages, "DBSIZE", &keys)) return false;
    s->progress.total += (uint64_t)keys;
    return true;
}

/* Otherwise the scan would make every key look recently used to Redis's eviction. Redis before 7.2 refuses this. */
static bool preserve_access_times(struct pipeline *p)
{
    pipeline_command(p, "CLIENT", 2);
    pipeline_bytes(p, bytes_of_text("NO-TOUCH"));
    pipeline_bytes(p, bytes_of_text("ON"));
    freeReplyObject(pipeline_read(p));
    return !p->failed;
}

bool scanner_run(struct scanner *s, uint32_t db)
{
    struct key_page page = { 0 };
    bool ok =
        select_db(s, db) && (s->is_quipu || (preserve_access_times(&s->pages) && preserve_access_times(&s->details)));
    queue_scan(&s->pages, bytes_of_text("0"));
    while (ok && !page.is_last) {
        struct key_page next = { 0 };
        ok =
            !interruptions_noted() && request_page(s, &next) && emit_page(s, &page) && pipeline_keep_alive(&s->details);
        ok = ok && (!s->after_page || s->after_page(s->context));
        release_page(&page);
        page = next;
    }
    ok = ok && emit_page(s, &page);
    release_page(&page);
    return ok;
}

void scanner_close(struct scanner *s, const struct output *out)
{
    output_progress(NULL);
    if (s->pages.failed || s->details.failed)
        output_complain(out, "%s", s->pages.failed ? s->pages.failure.text : s->details.failure.text);
    pipeline_close(&s->pages);
    pipeline_close(&s->details);
}
