/* SPDX-License-Identifier: Apache-2.0 */
/* Paged listings of counters, hashes, keys and the fields of a hash.
 *
 * A page ends when it is full or its scan budget is spent, so it may be short or empty although more follow. */
#include "command/listing.h"
#include "command/scan.h"
#include "http/key_json.h"
#include "http/routes/paging.h"

#define PAGE_CELLS_MAX 16384u          /* a few milliseconds if each is a cache miss */
#define PAGE_CELLS_LONG 1024u          /* after this many, yield to other clients */
#define PAGE_BYTES_MAX (256u << 10)    /* approximate; names can be long */
#define PAGE_READ_BYTES_MAX (2u << 20) /* of values that are read to describe their keys */

enum list_kind { LIST_COUNTERS, LIST_HASHES, LIST_KEYS };

struct page {
    int64_t limit;
    struct cursor from, next;
    struct key_scan scan;
    struct exchange *exchange;
    enum list_kind kind;
    data_types types;
    int64_t count;    /* of keys written */
    uint64_t skipped; /* keys or fields that only /v1/keys can show */
    size_t read_bytes;
};

static bool page_add(void *context, struct bytes name, const struct read_result *reading)
{
    struct page *page = context;
    struct command_context *c = page->exchange->context;
    struct buffer *body = &page->exchange->answer->body;
    const enum data_type type = data_type_of_key(reading);
    if (!data_types_have(page->types, type)) {
        if (page->kind != LIST_COUNTERS || type == DATA_HASH) return true;
        page->skipped++;
        command_depend_on(c, reading->commit);
        return true;
    }
    if (page->count == page->limit || body->len >= PAGE_BYTES_MAX || page->read_bytes >= PAGE_READ_BYTES_MAX)
        return false;
    buffer_text(body, page->count++ > 0 ? ",{" : "{");
    if (page->kind == LIST_KEYS)
        page->read_bytes += key_write_summary(c, body, name, reading);
    else
        (page->kind == LIST_HASHES ? hash_write : counter_write)(body, name, reading);
    buffer_u8(body, '}');
    command_record_read(c, reading);
    return true;
}

static void page_end(const struct page *page)
{
    struct buffer *body = &page->exchange->answer->body;
    buffer_u8(body, ']');
    paging_write_cursor(page->exchange, page->next);
    skipped_write(body, page->skipped);
    exchange_write_shard(page->exchange);
    buffer_u8(body, '}');
}

static void list_keys(struct exchange *x, enum list_kind kind, data_types types)
{
    static const char *const openings[] = {
        [LIST_COUNTERS] = "{\"counters\":[", [LIST_HASHES] = "{\"hashes\":[", [LIST_KEYS] = "{\"keys\":["
    };
    struct page page = { .limit = 100, .scan.cells_left = PAGE_CELLS_MAX, .exchange = x, .kind = kind, .types = types };
    if (!(types & DATA_TYPES_SCALAR)) page.scan.cursor = WALK_FIRST_COLLECTION;
    struct name prefix;
    if (!exchange_decode_parameter(x, "prefix", &prefix, &page.scan.prefix)) return;
    if (!paging_read(x, &page.limit, &page.from)) return;
    if (!paging_has_resumed(x, command_resume_scan(x->context, page.from, PAGE_CELLS_MAX, &page.scan))) return;
    buffer_text(&x->answer->body, openings[kind]);
    if (command_scan(x->context, &page.scan, page_add, &page)) page.next = command_scan_cursor(x->context, &page.scan);
    page_end(&page);
    /* One page is short work, but a pipeline may be full of them. */
    if (PAGE_CELLS_MAX - page.scan.cells_left >= PAGE_CELLS_LONG || page.read_bytes >= PAGE_BYTES_MAX)
        exchange_yield(x, NULL);
}

void route_list(struct exchange *x)
{
    list_keys(x, LIST_COUNTERS, 1U << DATA_COUNTER);
}

void route_list_hashes(struct exchange *x)
{
    list_keys(x, LIST_HASHES, 1U << DATA_HASH);
}

void route_list_keys(struct exchange *x)
{
    data_types types;
    if (exchange_read_types(x, &types)) list_keys(x, LIST_KEYS, types ? types : DATA_TYPES_ALL);
}

/* The fields of a hash */

/* These two return false if they have answered with an error. */
static bool hash_is_read(struct exchange *x, enum err err, const struct read_result *hash)
{
    if (!exchange_succeeded(x, err)) return false;
    return hash->exists || exchange_fail(x, FAULT_NOT_FOUND, "there is no such hash");
}

static bool begin_hash(struct exchange *x, enum err err, struct bytes name, const struct read_result *hash)
{
    if (!hash_is_read(x, err, hash)) return false;
    buffer_u8(&x->answer->body, '{');
    hash_write(&x->answer->body, name, hash);
    buffer_text(&x->answer->body, ",\"fields\":[");
    return true;
}

/* Returns the number of fields skipped. */
static uint64_t write_fields(struct buffer *body, struct member_page *fields)
{
    uint64_t skipped = 0;
    for (struct member_value field; !body->failed && member_page_next(fields, &field);) {
        skipped += field.form != VALUE_INTEGER;
        if (field.form != VALUE_INTEGER) continue;
        buffer_text(body, body->ptr[body->len - 1] == '[' ? "{" : ",{");
        counter_write(body, field.name, &(struct read_result){ .value = field.value });
        buffer_u8(body, '}');
    }
    return skipped;
}

static void read_next_fields(struct exchange *x);

static void continue_listing(struct exchange *x, bool is_read)
{
    if (is_read) x->listing->skipped += write_fields(&x->answer->body, &x->listing->page);
    if (is_read && listing_has_more(x->listing))
        exchange_yield(x, read_next_fields);
    else if (is_read)
        page_end(&(struct page){ .exchange = x, .skipped = x->listing->skipped });
    if (!x->finish) listing_release(x->listing);
}

static void read_next_fields(struct exchange *x)
{
    continue_listing(x, hash_is_read(x, command_list_next(x->context, x->listing), &x->listing->key));
}

static void read_page_of_fields(struct exchange *x, struct key key, struct page *page, struct member_page *fields)
{
    struct read_result hash;
    const enum err err = command_scan_members(x->context, key, KEY_HASH, (uint32_t)page->limit, fields, &hash);
    if (begin_hash(x, err, key.name, &hash)) {
        page->skipped = write_fields(&x->answer->body, fields);
        page->next = cursor_next(x->context, page->from, fields->cursor);
        page_end(page);
    }
    buffer_release(&fields->bytes);
}

/* All fields, unless the client asks for pages or has the cursor of another node. */
void route_hash_get(struct exchange *x)
{
    struct page page = { .limit = PAGE_LIMIT_MAX, .exchange = x };
    if (!paging_read(x, &page.limit, &page.from)) return;
    const struct key key = command_lock_key(x->context, x->path_key);
    struct member_page fields = { 0 };
    const uint32_t count = (uint32_t)page.limit + 1; /* to see whether more follow */
    if (!paging_has_resumed(x, command_resume_members(x->context, key, KEY_HASH, page.from, count, &fields))) return;
    if (fields.listed.is_given || exchange_parameter(x, "limit").text.len > 0) {
        read_page_of_fields(x, key, &page, &fields);
        return;
    }
    x->listing->page.cursor = fields.cursor;
    const enum err err = command_list_first(x->context, key, KEY_HASH, x->listing);
    continue_listing(x, begin_hash(x, err, key.name, &x->listing->key));
}
