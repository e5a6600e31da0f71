/* SPDX-License-Identifier: Apache-2.0 */
/* The SCAN family, KEYS and RANDOMKEY. */
#include "resp/commands/scan.h"

#include "base/random.h"
#include "command/glob.h"
#include "command/listing.h"
#include "command/scan.h"
#include "resp/commands/sets.h"
#include "resp/commands/sorted_sets.h"
#include "resp/consistency.h"
#include "resp/glob_filter.h"

#define COUNT_DEFAULT 10
/* Redis refuses a cursor beyond 64 bits. */
#define POSITION_MAX ((UINT64_MAX - CURSOR_FIRST_TAGGED) >> CURSOR_TAG_BITS)
#define SLICE_CELLS 1024u     /* per slice of KEYS; a SCAN that visits as many yields afterwards */
#define SCAN_CELLS_MAX 16384u /* per SCAN, regardless of COUNT and of how few keys it finds */

#define SCAN_REPLY_BYTES (4u << 20) /* a member scan stops once its reply is this large */
#define BATCHED_REPLY_BYTES (64u << 10)
/* A scan may read each member twice, including those that are deleted or do not match. */
#define SCAN_READ_MEMBERS_MAX (3 * SCAN_CELLS_MAX)
#define SCAN_READ_BYTES_MAX (3 * SCAN_REPLY_BYTES)
#define WHOLE_MEMBERS_MAX 128 /* Redis returns a collection of this size whole, whatever the COUNT */

#define TYPE_ANY UINT32_MAX /* one bit for each enum key_type */

struct matcher {
    struct glob_filter *filter;
    int64_t names_left;
    uint32_t types;
};

static bool match_name(void *context, struct bytes name, const struct read_result *reading)
{
    struct matcher *m = context;
    if (m->names_left == 0 || glob_filter_must_yield(m->filter)) return false;
    m->names_left--;
    if (m->types >> reading->type & 1) glob_filter_match(m->filter, name);
    return true;
}

/* Filters up to `count` names, within one slice of work. False at the end of the scan. */
static bool match_names(struct resp_session *s, struct key_scan *keys, int64_t count, uint32_t types)
{
    struct matcher m = { &s->incremental.filter, count, types };
    m.filter->steps = 0;
    return command_scan(&s->context, keys, match_name, &m);
}

/* Cursors */

/* The type of the members that the command scans; KEY_COUNTER for SCAN, and KEY_TYPES for other commands. */
static enum key_type scanned_type(const struct command *c)
{
    if (c->handler == scan_scan) return KEY_COUNTER;
    if (c->handler == scan_hscan) return KEY_HASH;
    return c->handler == scan_sscan ? KEY_SET : c->handler == scan_zscan ? KEY_SORTED_SET : KEY_TYPES;
}

/* False if the cursor is malformed. It leaves errors in the options to scan_read. */
static bool page_request_of(const struct request *q, enum key_type type, struct page_request *ret_request)
{
    const bool is_of_keys = type == KEY_COUNTER;
    int64_t count = COUNT_DEFAULT;
    for (uint32_t i = is_of_keys ? 2 : 3; i + 1 < q->argc; i += 2) {
        if (arg_is(request_arg(q, i), "count") && bytes_to_int64(request_arg(q, i + 1), &count) != ERR_OK) break;
    }
    *ret_request = (struct page_request){
        .kind = is_of_keys ? PAGE_OF_KEYS : PAGE_OF_MEMBERS,
        .type = type,
        .count = (uint32_t)lesser(greater((uint64_t)count, is_of_keys ? 1 : WHOLE_MEMBERS_MAX), SCAN_CELLS_MAX),
        .name = is_of_keys ? bytes_of(NULL, 0) : request_arg(q, 1),
    };
    return cursor_parse(request_arg(q, is_of_keys ? 1 : 2), &ret_request->from) &&
           ret_request->from.position <= POSITION_MAX;
}

bool scan_awaits_page(struct resp_session *s, const struct request *q, const struct command *c)
{
    struct command_context *context = &s->context;
    struct page_request r;
    if (scanned_type(c) == KEY_TYPES || !page_request_of(q, scanned_type(c), &r)) return false;
    const bool is_atomic = context->is_atomic;
    enum err err = ERR_OK;
    context->is_atomic = false; /* a script gives up its section if it has to wait */
    if (r.kind == PAGE_OF_KEYS)
        err = command_resume_scan(context, r.from, r.count, &(struct key_scan){ 0 });
    else if (key_name_is_valid(r.name))
        err = command_resume_members(context, command_key(context, r.name), r.type, r.from, r.count,
                                     &(struct member_page){ 0 });
    context->is_atomic = is_atomic;
    return err == ERR_LOCKED;
}

bool scan_has_page(struct resp_session *s, enum err err)
{
    if (err == ERR_LOCKED)
        consistency_repeat_later(s);
    else if (!s->context.is_atomic)
        command_drop_pages(&s->context);
    return err != ERR_LOCKED && succeeded(s, err);
}

/* SCAN */

struct scan {
    struct page_request page;
    int64_t count;
    uint32_t types;
    struct bytes pattern;
};

static bool scan_begin(struct resp_session *s, const struct request *q, enum key_type type, struct scan *ret_scan)
{
    *ret_scan = (struct scan){ .count = COUNT_DEFAULT, .types = TYPE_ANY, .pattern = bytes_of_text("*") };
    if (page_request_of(q, type, &ret_scan->page)) return true;
    reply_error(&s->reply, "ERR invalid cursor");
    return false;
}

static uint32_t types_named(struct bytes name)
{
    uint32_t types = 0;
    for (uint32_t type = 0; type < KEY_TYPES; type++) types |= (uint32_t)arg_is(name, key_types[type].name) << type;
    return types;
}

static bool scan_read(struct resp_session *s, const struct request *q, bool is_of_fields, struct scan *scan)
{
    for (uint32_t i = is_of_fields ? 3 : 2; i < q->argc; i += 2) {
        const struct bytes word = request_arg(q, i);
        const struct bytes value = i + 1 < q->argc ? request_arg(q, i + 1) : bytes_of(NULL, 0);
        bool is_valid = value.ptr != NULL;
        if (is_valid && arg_is(word, "count")) {
            if (!read_integer(s, value, &scan->count)) return false;
            is_valid = scan->count >= 1;
        } else if (is_valid && arg_is(word, "match")) {
            if (!check_pattern_length(s, value.len)) return false;
            scan->pattern = value;
        } else if (is_valid && !is_of_fields && arg_is(word, "type")) {
            scan->types = types_named(value);
        } else {
            is_valid = false;
        }
        if (is_valid) continue;
        reply_syntax_error(s);
        return false;
    }
    return true;
}

static void scan_reply(struct resp_session *s)
{
    struct incremental *c = &s->incremental;
    if (glob_filter_has_failed(&c->filter)) {
        reply_refused(s, ERR_NOMEM);
        return;
    }
    reply_array(&s->reply, 2);
    reply_bulk_text(&s->reply, cursor_format(c->next).text);
    glob_filter_reply(&c->filter, s);
}

/* Only the reply is left. It is written after other clients have been served once. */
static bool scan_slice(struct resp_session *s)
{
    if (!s->incremental.has_yielded) return false;
    scan_reply(s);
    return true;
}

/* One SCAN is short, but a pipeline or transaction may hold many. So it yields after much work, or in a transaction. */
void scan_scan(struct resp_session *s, const struct request *q)
{
    struct scan scan;
    if (!scan_begin(s, q, KEY_COUNTER, &scan) || !scan_read(s, q, false, &scan)) return;
    struct incremental *c = &s->incremental;
    struct key_scan keys = { .cells_left = SCAN_CELLS_MAX };
    const enum err err = command_resume_scan(&s->context, scan.page.from, scan.page.count, &keys);
    if (err == ERR_OK) c->filter.pattern = scan.pattern;
    if (err == ERR_OK && match_names(s, &keys, scan.count, scan.types))
        c->next = command_scan_cursor(&s->context, &keys);
    if (!scan_has_page(s, err)) return;
    if (glob_filter_must_yield(&c->filter) || SCAN_CELLS_MAX - keys.cells_left >= SLICE_CELLS || s->context.is_atomic) {
        incremental_begin(s, scan_slice);
    } else {
        scan_reply(s);
        incremental_release(s);
    }
}

/* Scanning members */

struct scan_format {
    enum key_type type;
    void (*match)(struct glob_filter *filter, const struct member_value *member);
    /* For a small collection, if member pages do not have it in Redis's order; or NULL. ERR_PARTIAL if
     * putting it in order takes more than a slice. */
    enum err (*match_all)(struct resp_session *s, struct key key);
};

/* One member at a time lets a scan stop when a slow pattern has used up the slice, or the reply is large. Without a
 * pattern, it starts with batches: each holds at most a slice of text, so the reply hardly exceeds its limit. */
static uint32_t members_to_read(const struct glob_filter *filter, int64_t left)
{
    const bool reads_batch =
        bytes_equal(filter->pattern, bytes_of_text("*")) && filter->found.len < BATCHED_REPLY_BYTES;
    return reads_batch ? (uint32_t)lesser((uint64_t)left, WHOLE_MEMBERS_MAX) : 1;
}

static enum err match_members(struct resp_session *s, struct key key, const struct scan *scan,
                              const struct scan_format *format, bool is_whole)
{
    struct glob_filter *filter = &s->incremental.filter;
    struct member_page page = { 0 };
    int64_t left = scan->page.count;
    enum err err = command_resume_members(&s->context, key, format->type, scan->page.from, scan->page.count, &page);
    if (err != ERR_OK) return err;
    do {
        struct read_result reading;
        const uint32_t count = is_whole ? WHOLE_MEMBERS_MAX : members_to_read(filter, left);
        err = command_scan_members(&s->context, key, format->type, count, &page, &reading);
        for (struct member_value member; err == ERR_OK && member_page_next(&page, &member); left--)
            format->match(filter, &member);
    } while (err == ERR_OK && page.cursor > 0 && page.count > 0 && left > 0 && !glob_filter_must_yield(filter) &&
             filter->found.len < SCAN_REPLY_BYTES && page.work.members < SCAN_READ_MEMBERS_MAX &&
             page.work.text_bytes < SCAN_READ_BYTES_MAX);
    s->incremental.next = cursor_next(&s->context, scan->page.from, page.cursor);
    buffer_release(&page.bytes);
    return err;
}

/* As in Redis, the options are not checked if there is no such collection. */
static void scan_members(struct resp_session *s, const struct request *q, const struct scan_format *format)
{
    struct scan scan;
    struct read_result reading;
    if (!scan_begin(s, q, format->type, &scan)) return;
    if (!succeeded(s, command_peek(&s->context, request_key(q), &reading)) ||
        (reading.type == format->type && !scan_read(s, q, true, &scan))) {
        (void)scan_has_page(s, ERR_OK); /* it may have waited for one */
        return;
    }
    s->incremental.filter.pattern = scan.pattern;
    const bool is_whole = scan.page.from.tag == 0 && reading.value <= WHOLE_MEMBERS_MAX;
    enum err err = is_whole && format->match_all ? format->match_all(s, request_key(q)) : ERR_PARTIAL;
    if (err == ERR_PARTIAL) err = match_members(s, request_key(q), &scan, format, is_whole);
    const bool is_matched = scan_has_page(s, err);
    if (is_matched && glob_filter_must_yield(&s->incremental.filter)) {
        incremental_begin(s, scan_slice);
        return;
    }
    if (is_matched) scan_reply(s);
    incremental_release(s);
}

static void match_field(struct glob_filter *filter, const struct member_value *field)
{
    struct decimal_text room;
    const bool is_integer = field->form == VALUE_INTEGER;
    glob_filter_match_field(filter, field->name,
                            is_integer ? decimal_format(decimal_make(field->value, 0), &room) : field->text);
}

void scan_hscan(struct resp_session *s, const struct request *q)
{
    scan_members(s, q, &(struct scan_format){ KEY_HASH, match_field, NULL });
}

static void match_member(struct glob_filter *filter, const struct member_value *member)
{
    glob_filter_match(filter, member->name);
}

void scan_sscan(struct resp_session *s, const struct request *q)
{
    scan_members(s, q, &(struct scan_format){ KEY_SET, match_member, NULL });
}

static void match_scored(struct glob_filter *filter, const struct member_value *member)
{
    struct score_text room;
    const struct value value =
        member->form == VALUE_INTEGER ? value_of_integer(member->value) : value_of_bytes(member->text);
    glob_filter_match_field(filter, member->name, score_format(score_of_value(&value), &room));
}

/* Redis keeps the whole scores of a small set as integers, up to this size, and scans them without an exponent. */
#define WHOLE_SCORE_MAX 0x1p62

static enum err match_all_scored(struct resp_session *s, struct key key)
{
    struct scored_page *page = &s->incremental.scored;
    struct read_result set;
    const struct sorted_range all = { RANGE_BY_RANK, .high.rank = -1, .defers = true };
    enum err err = command_range_read(&s->context, key, &all, page, &set);
    for (; err == ERR_OK; err = scored_page_advance(page)) {
        for (struct member_value m; scored_page_next(page, &m);) {
            struct score_text room;
            const bool is_whole = __builtin_fabs(m.score) <= WHOLE_SCORE_MAX && m.score == (double)(int64_t)m.score;
            if (is_whole)
                match_field(&s->incremental.filter,
                            &(struct member_value){ .name = m.name, .value = (int64_t)m.score });
            else
                glob_filter_match_field(&s->incremental.filter, m.name, score_format(m.score, &room));
        }
        if (!page->rest) break;
    }
    return err;
}

void scan_zscan(struct resp_session *s, const struct request *q)
{
    scan_members(s, q, &(struct scan_format){ KEY_SORTED_SET, match_scored, match_all_scored });
}

/* KEYS */

static bool keys_slice(struct resp_session *s)
{
    struct incremental *c = &s->incremental;
    struct key_scan keys = { .cursor = c->walk, .prefix = glob_prefix(c->filter.pattern), .cells_left = SLICE_CELLS };
    const bool has_more = match_names(s, &keys, INT64_MAX, TYPE_ANY);
    c->walk = keys.cursor;
    if (has_more && !glob_filter_has_failed(&c->filter)) return false;
    glob_filter_reply(&c->filter, s);
    return true;
}

void scan_keys(struct resp_session *s, const struct request *q)
{
    if (incremental_set_pattern(s, request_arg(q, 1))) incremental_begin(s, keys_slice);
}

/* RANDOMKEY */

/* A long run of cells may hold only tombstones, so other clients are served between slices. */
static bool randomkey_slice(struct resp_session *s)
{
    struct listed counter;
    const enum err err = command_random_key(&s->context, &s->incremental.walk, &counter);
    if (err == ERR_PARTIAL) return false;
    if (err == ERR_NOT_FOUND)
        reply_null(&s->reply);
    else if (succeeded(s, err))
        reply_bulk(&s->reply, bytes_of(counter.name, counter.name_len));
    return true;
}

void scan_randomkey(struct resp_session *s, const struct request *q)
{
    (void)q;
    const uint64_t random = random_u64(s->service->random);
    s->incremental.walk = (struct walk){ .stripe = (uint32_t)random, .cell = (uint32_t)(random >> 32) };
    if (randomkey_slice(s))
        incremental_release(s);
    else
        incremental_begin(s, randomkey_slice);
}
