/* SPDX-License-Identifier: Apache-2.0 */
/* Which counters there are, page by page, and what a value is made of.
 *
 * A cursor says where the list goes on, and nothing is kept for it. A page ends when it is full, but also when much was
 * looked at and little fitted: it may be short, or empty, with more behind it. Counters lie in another order in each
 * process, so a cursor bears the mark of the one that it is from. */
#include "http/exchange.h"
#include "http/query.h"

#include <inttypes.h>
#include <stdio.h>

#define PAGE_LIMIT_MAX 1000
#define PAGE_CELLS_MAX 16384u       /* some milliseconds when each is a cache miss */
#define PAGE_CELLS_LONG 1024u       /* behind so many, others are served first */
#define PAGE_BYTES_MAX (256u << 10) /* about: names can be long */
#define CURSOR_DIGITS 20u

struct page {
    struct name prefix;
    int64_t limit;
    struct walk walk;
};

static void cursor_write(const struct service *service, struct walk walk, char ret_text[CURSOR_DIGITS + 1])
{
    snprintf(ret_text, CURSOR_DIGITS + 1, "%08" PRIx32 "%04" PRIx16 "%08" PRIx32, process_mark(service),
             (uint16_t)walk.shard, walk.cell);
}

/* Only what cursor_write writes; whatever cell it names is safe. */
static bool cursor_read(const struct service *service, struct bytes text, struct walk *ret_walk)
{
    uint64_t parts[2] = { 0 }; /* the mark; shard and cell */
    if (text.len != CURSOR_DIGITS) return false;
    for (size_t i = 0; i < text.len; i++) {
        const char *digits = "0123456789abcdef", *at = text.ptr[i] ? strchr(digits, text.ptr[i]) : NULL;
        if (!at) return false;
        parts[i >= 8] = parts[i >= 8] << 4 | (uint64_t)(at - digits);
    }
    *ret_walk = (struct walk){ .shard = (uint32_t)(parts[1] >> 32), .cell = (uint32_t)parts[1] };
    return parts[0] == process_mark(service);
}

/* A parameter without a value is as none. False: the exchange was answered. */
static bool page_read(struct exchange *x, struct page *page)
{
    uint32_t times;
    const struct bytes query = x->request->query, prefix = query_find(query, bytes_of_text("prefix"), &times);
    if (prefix.len > 0 && !exchange_decode(x, prefix, true, &page->prefix)) return false;
    const struct bytes limit = query_find(query, bytes_of_text("limit"), &times);
    const bool is_number = limit.len == 0 || bytes_to_int64(limit, &page->limit) == ERR_OK;
    if (!is_number || page->limit < 1 || page->limit > PAGE_LIMIT_MAX) {
        answer_fail(x->answer, FAULT_INVALID, "limit must be an integer from 1 to 1,000");
        return false;
    }
    const struct bytes cursor = query_find(query, bytes_of_text("cursor"), &times);
    if (cursor.len == 0 || cursor_read(x->service, cursor, &page->walk)) return true;
    answer_fail(x->answer, FAULT_INVALID,
                "cursor must be one that this node gave since it was started; begin anew without one");
    return false;
}

/* Writes the counters of the page and moves page->walk behind them. False: there are no more. *cells: that it may look
 * at, and what is left of them. */
static bool page_write(struct exchange *x, struct page *page, uint32_t *cells)
{
    const struct bytes prefix = bytes_of(page->prefix.ptr, page->prefix.len);
    struct buffer *body = &x->answer->body;
    struct listed one;
    enum listing listing;
    int64_t count = 0;
    while ((listing = keyspace_list(x->service->keyspace, &page->walk, prefix, cells, &one)) == LISTING_FOUND) {
        if (!user_has_name(x->user, bytes_of(one.name, one.name_len))) continue;
        if (count == page->limit || body->len >= PAGE_BYTES_MAX) {
            page->walk = one.at;
            break;
        }
        buffer_text(body, count++ > 0 ? ",{" : "{");
        exchange_write_counter(x, bytes_of(one.name, one.name_len), &one.seen);
        buffer_u8(body, '}');
        answer_saw(x->answer, one.seen.commit);
    }
    stats_add(x->service->stats, STAT_reads, (uint64_t)count);
    return listing != LISTING_ENDED;
}

static void on_turn(void *context)
{
    struct wait *wait = context;
    wait_cancel(wait);
    wait_over(wait);
}

static void finish_list(struct exchange *x)
{
    (void)x; /* all of it is written */
}

/* One page is short work, but a pipeline may be full of them. */
static void let_others_in(struct exchange *x)
{
    const struct service *service = x->service;
    x->wait->ready = false;
    exchange_wait(x, service->ops->turns(service->worker, on_turn, x->wait), service->ops->turns_end, finish_list);
}

void route_list(struct exchange *x)
{
    struct page page = { .limit = 100 };
    if (!page_read(x, &page)) return;
    struct buffer *body = &x->answer->body;
    buffer_text(body, "{\"counters\":[");
    uint32_t cells = PAGE_CELLS_MAX;
    const bool has_more = page_write(x, &page, &cells);
    buffer_u8(body, ']');
    if (has_more) {
        char cursor[CURSOR_DIGITS + 1];
        cursor_write(x->service, page.walk, cursor);
        buffer_printf(body, ",\"cursor\":\"%s\"", cursor);
    }
    buffer_u8(body, '}');
    if (PAGE_CELLS_MAX - cells >= PAGE_CELLS_LONG) let_others_in(x);
}

/* Explain */

/* What a replica has ever added can be beyond 64 bits: then it is a string, as readers would refuse or bend it. */
static void write_wide(struct buffer *out, int128 value)
{
    if (value >= INT64_MIN && value <= INT64_MAX) {
        buffer_decimal(out, (int64_t)value);
        return;
    }
    char text[INT128_TEXT_BYTES];
    buffer_printf(out, "\"%s\"", int128_text(value, text));
}

/* Null for one that was forgotten, or that a node was before it lost its disk. */
static void write_node(struct buffer *out, const struct view *view, const struct id128 *replica)
{
    for (uint32_t i = 0; i < view->members_count; i++) {
        const struct view_member *m = &view->members[i];
        if (!id128_equal(m->is_self ? &view->replica : &m->replica, replica)) continue;
        json_write_text(out, bytes_of_text(m->node));
        return;
    }
    buffer_text(out, "null");
}

static void write_part(struct buffer *out, const struct view *view, const struct explained_part *part)
{
    char hex[33];
    id128_hex(&part->replica, hex);
    buffer_printf(out, "{\"replica\":\"%s\",\"node\":", hex);
    write_node(out, view, &part->replica);
    buffer_text(out, ",\"net\":");
    write_wide(out, part->net);
    buffer_text(out, ",\"base\":");
    write_wide(out, part->base);
    buffer_text(out, ",\"counts\":");
    write_wide(out, part->counts);
    buffer_printf(out, ",\"seq\":%" PRIu64 "}", part->seq);
}

static void write_explanation(struct exchange *x, struct bytes name, const struct explanation *e)
{
    struct buffer *body = &x->answer->body;
    const struct view *view = x->service->ops->view(x->service->server);
    buffer_u8(body, '{');
    exchange_write_counter(x, name, &e->seen);
    buffer_text(body, ",\"assigned\":");
    if (e->is_assigned)
        buffer_decimal(body, e->assigned);
    else
        buffer_text(body, "null");
    buffer_text(body, ",\"parts\":[");
    for (uint32_t i = 0; i < e->count; i++) {
        if (i > 0) buffer_u8(body, ',');
        write_part(body, view, &e->parts[i]);
    }
    buffer_text(body, "]}");
    view_drop(view);
}

void route_explain(struct exchange *x)
{
    struct name decoded;
    struct explanation e;
    if (!exchange_counter(x, x->segment, false, &decoded)) return;
    const struct bytes name = bytes_of(decoded.ptr, decoded.len);
    struct keyspace *keyspace = x->service->keyspace;
    enum err err = keyspace_explain(keyspace, keyspace_hash(keyspace, name), name, &e);
    if (err != ERR_OK) {
        answer_fail(x->answer, fault_of_err(err), NULL);
        return;
    }
    answer_saw(x->answer, e.seen.commit);
    if (e.seen.exists)
        write_explanation(x, name, &e);
    else
        answer_fail(x->answer, FAULT_NOT_FOUND, "there is no such counter");
    explanation_release(&e);
}
