/* SPDX-License-Identifier: Apache-2.0 */
/* Keys of any type: /v1/keys/{name}, and increments of decimals. */
#include "command/sorted_sets.h"
#include "http/key_json.h"
#include "http/limit_json.h"
#include "http/precondition.h"
#include "http/routes/key_body.h"
#include "http/routes/paging.h"

#define DETAIL_NO_KEY "there is no such key"
#define PAGE_LIMIT_DEFAULT 128 /* a hash that has an order fits on one page */

/* Reading */

struct key_page {
    struct exchange *exchange;
    struct key key;
    int64_t limit;
    struct cursor cursor; /* of a sorted set, its position is a rank, which is the same on every node */
    bool is_ascending;
};

static bool read_order(struct key_page *page)
{
    const struct bytes order = exchange_parameter(page->exchange, "order").text;
    page->is_ascending = bytes_equal_folded(order, "asc");
    if (order.len == 0 || page->is_ascending || bytes_equal_folded(order, "desc")) return true;
    return exchange_refuse(page->exchange, "order must be asc or desc");
}

/* False: the exchange was answered with an error. */
static bool begin_key(const struct key_page *page, enum err err, const struct read_result *reading, struct bytes value)
{
    struct exchange *x = page->exchange;
    if (!exchange_succeeded(x, err)) return false;
    if (!reading->exists) return exchange_fail(x, FAULT_NOT_FOUND, DETAIL_NO_KEY);
    buffer_u8(&x->answer->body, '{');
    key_write(&x->answer->body, page->key.name, reading, value, TEXT_BYTES_MAX);
    const bool may_be_limit = reading->type == KEY_HASH && reading->expires_ms > 0;
    return !may_be_limit || exchange_succeeded(x, limits_write_usage(x->context, &x->answer->body, page->key));
}

static void add_member(struct buffer *body, struct bytes name, const struct bytes *value)
{
    buffer_text(body, !body->failed && body->ptr[body->len - 1] == '[' ? "{" : ",{");
    member_write(body, name, value, LISTED_VALUE_BYTES_MAX);
    buffer_u8(body, '}');
}

static void end_members(const struct key_page *page, uint32_t next)
{
    buffer_u8(&page->exchange->answer->body, ']');
    paging_write_cursor(page->exchange, cursor_next(page->exchange->context, page->cursor, next));
    buffer_u8(&page->exchange->answer->body, '}');
}

static void write_unordered(const struct key_page *page, enum key_type type)
{
    struct exchange *x = page->exchange;
    struct read_result reading;
    struct member_page members = { 0 };
    const uint32_t count = (uint32_t)page->limit + 1; /* to see whether more follow */
    if (!paging_has_resumed(x, command_resume_members(x->context, page->key, type, page->cursor, count, &members)))
        return;
    const enum err err = command_scan_members(x->context, page->key, type, (uint32_t)page->limit, &members, &reading);
    if (begin_key(page, err, &reading, bytes_of(NULL, 0))) {
        buffer_text(&x->answer->body, ",\"members\":[");
        for (struct member_value member; member_page_next(&members, &member);) {
            struct decimal_text room;
            const struct bytes value =
                member.form == VALUE_INTEGER ? decimal_format(decimal_make(member.value, 0), &room) : member.text;
            add_member(&x->answer->body, member.name, type == KEY_SET ? NULL : &value);
        }
        end_members(page, members.cursor);
    }
    buffer_release(&members.bytes);
}

static enum err add_scored_members(struct buffer *body, struct scored_page *members)
{
    for (;;) {
        for (struct member_value member; scored_page_next(members, &member);) {
            struct score_room room;
            const struct bytes score = score_bytes(member.score, &room);
            add_member(body, member.name, &score);
        }
        if (!members->rest) return ERR_OK;
        const enum err err = scored_page_advance(members);
        if (err != ERR_OK) return err;
    }
}

static void write_ranked(const struct key_page *page)
{
    struct exchange *x = page->exchange;
    const int64_t first = (uint32_t)page->cursor.position, end = first + page->limit;
    const struct sorted_range range = { .kind = RANGE_BY_RANK,
                                        .low.rank = first,
                                        .high.rank = end - 1,
                                        .is_reversed = !page->is_ascending,
                                        .defers = true };
    struct read_result reading;
    struct scored_page members = { 0 };
    const enum err err = command_range_read(x->context, page->key, &range, &members, &reading);
    if (err == ERR_PARTIAL) {
        (void)command_sort_step(x->context, page->key); /* the next attempt shows whether that was enough */
        x->is_deferred = exchange_succeeded(x, blocked_yield(&x->context->blocked, x->service));
    } else if (begin_key(page, err, &reading, bytes_of(NULL, 0))) {
        buffer_text(&x->answer->body, ",\"members\":[");
        if (exchange_succeeded(x, add_scored_members(&x->answer->body, &members)))
            end_members(page, end < reading.value ? (uint32_t)end : 0);
    }
    scored_page_release(&members);
}

void route_key_get(struct exchange *x)
{
    struct key_page page = { .exchange = x, .limit = PAGE_LIMIT_DEFAULT };
    if (!paging_read(x, &page.limit, &page.cursor) || !read_order(&page)) return;
    page.key = command_lock_key(x->context, x->path_key);
    struct read_result reading = { 0 };
    struct buffer text = { 0 };
    struct decimal_text room;
    struct bytes value = { 0 };
    const enum err err = key_read_whole(x->context, page.key, &reading, &text, &room, &value);
    const enum key_type type = err == ERR_OK && reading.exists ? reading.type : KEY_COUNTER;
    /* For these, no page of the cursor's origin would show that this node is behind. */
    const bool needs_barrier =
        (!reading.exists || type == KEY_SORTED_SET) && cursor_is_foreign(x->context, page.cursor);
    if (err == ERR_OK && needs_barrier && command_await_barrier(x->context))
        x->is_deferred = true;
    else if (type == KEY_SORTED_SET)
        write_ranked(&page);
    else if (type == KEY_HASH || type == KEY_SET)
        write_unordered(&page, type);
    else if (begin_key(&page, err, &reading, value))
        buffer_u8(&x->answer->body, '}');
    buffer_release(&text);
}

/* Writing */

void route_key_delete(struct exchange *x)
{
    delete_key(x, &(struct change){ .kind = CHANGE_DELETE, .any_type = true }, DETAIL_NO_KEY);
}

static void set_value(struct exchange *x, struct bytes name, struct key_body *b)
{
    struct bytes value;
    if (!key_body_bytes(b, b->root, "value", &value)) return;
    if (!value.ptr) {
        (void)key_body_fail(b, "value is missing");
        return;
    }
    b->options.given |= MEMBER_VALUE;
    struct change change = request_body_to_change(&b->options);
    struct changed changed;
    change.any_type = true;
    change_set_value(&change, value_of_bytes(value));
    const enum fault fault = precondition_apply(x, name, &change, &changed);
    if (fault != FAULT_NONE) {
        answer_fail(x->answer, fault, NULL);
        return;
    }
    buffer_u8(&x->answer->body, '{');
    key_write(&x->answer->body, name,
              &(struct read_result){ .form = change.form, .expires_ms = changed.after.expires_ms }, value,
              LISTED_VALUE_BYTES_MAX);
    buffer_u8(&x->answer->body, '}');
}

void route_key_set(struct exchange *x)
{
    struct key_body body;
    if (key_body_read(x, "value, value_base64, ttl_ms", &body)) set_value(x, x->path_key, &body);
    key_body_release(&body);
}

static bool read_increment(struct key_body *b, struct change *ret_change)
{
    struct exchange *x = b->exchange;
    decimal delta = DECIMAL_ONE, lower = DECIMAL_MIN, upper = DECIMAL_MAX;
    if (!key_body_decimal(b, "delta", &delta) || !key_body_decimal(b, "lower", &lower) ||
        !key_body_decimal(b, "upper", &upper))
        return false;
    if (lower > upper) return key_body_fail(b, "lower must not exceed upper");
    const bool has_condition = lower > DECIMAL_MIN || upper < DECIMAL_MAX || b->options.only_new;
    if (!exchange_admit(x, has_condition) || !exchange_take_header_id(x, &b->options)) return false;
    *ret_change = request_body_to_change(&b->options);
    change_set_decimal(ret_change, delta);
    ret_change->lower = decimal_whole(lower);
    ret_change->lower_fraction = decimal_fraction(lower);
    ret_change->upper = decimal_whole(upper);
    ret_change->upper_fraction = decimal_fraction(upper);
    return true;
}

static void increment(struct exchange *x, struct bytes name, struct key_body *b)
{
    struct change change;
    struct changed changed;
    if (!read_increment(b, &change)) return;
    enum fault fault = precondition_apply_once(x, name, &change, &b->options.id, &changed);
    const decimal delta = decimal_make(change.amount, change.fraction);
    if (fault == FAULT_NONE && !changed.done && !json_object_get(b->root, delta > 0 ? "upper" : "lower") &&
        (changed.number + delta > DECIMAL_MAX || changed.number + delta < DECIMAL_MIN))
        fault = FAULT_RANGE;
    if (fault != FAULT_NONE) {
        answer_fail(x->answer, fault, NULL);
        return;
    }
    struct buffer *body = &x->answer->body;
    struct decimal_text room;
    const struct read_result after = { .form = value_of_decimal(changed.number).form,
                                       .expires_ms = changed.after.expires_ms };
    buffer_u8(body, '{');
    key_write(body, name, &after, decimal_format(changed.number, &room), LISTED_VALUE_BYTES_MAX);
    buffer_u8(body, ',');
    json_write_member(body, "applied", decimal_format(decimal_make(changed.applied, changed.applied_fraction), &room));
    if (json_object_get(b->root, "lower") || json_object_get(b->root, "upper")) rejection_write(x, &changed);
    if (b->options.id.is_given) buffer_text(body, changed.is_replay ? ",\"replayed\":true" : ",\"replayed\":false");
    buffer_u8(body, '}');
}

void route_key_increment(struct exchange *x)
{
    struct key_body body;
    if (key_body_read(x, "delta, lower, upper, saturate, ttl_ms, only_new, id", &body))
        increment(x, x->path_key, &body);
    key_body_release(&body);
}
