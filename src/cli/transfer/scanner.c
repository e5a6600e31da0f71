/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/scanner.h"

#include "base/alloc.h"
#include "cli/transfer/budget_probe.h"
#include "cli/transfer/budget_reader.h"
#include "cli/transfer/budget_set.h"
#include "command/glob.h"
#include "command/hyperloglog.h"
#include "os/text.h"

#include <ctype.h>

#define PAGE_KEYS 1000
#define TTL_NONE (-1)
#define FLOAT_PLACES_MAX 17
#define FLOAT_BYTES_MAX (DECIMAL_TEXT_BYTES_MAX - DECIMAL_PLACES + FLOAT_PLACES_MAX)
#define SKIP_LONG_TEXT "string over 512 KiB"

enum key_state {
    SOURCE_KEY_UNKNOWN,
    SOURCE_KEY_SHORT,      /* a string that `start` holds completely */
    SOURCE_KEY_LONG,       /* any other string */
    SOURCE_KEY_COLLECTION, /* of `type` */
    SOURCE_KEY_DONE
};

struct scanned_key {
    struct bytes name;
    enum key_state state;
    enum data_type type;
    int64_t length, expiry;
    uint8_t start[REDIS_INTEGER_BYTES_MAX];
};

struct key_page {
    redisReply *reply; /* owns the names */
    struct scanned_key *keys;
    size_t count;
    bool is_last;
};

static struct skipped *count_skipped(struct scanner *s, struct bytes name, const char *reason, bool is_unselected)
{
    size_t at = 0;
    while (at < s->skipped_count && strcmp(s->skipped[at].reason, reason) != 0 && at < SKIP_REASONS_MAX - 1) at++;
    struct skipped *entry = &s->skipped[at];
    entry->is_unselected &= is_unselected;
    if (entry->keys++ > 0) return entry;
    s->skipped_count++;
    entry->is_unselected = is_unselected;
    snprintf(entry->reason, sizeof entry->reason, "%s", at < SKIP_REASONS_MAX - 1 ? reason : "other reasons");
    text_show(name, entry->example, sizeof entry->example);
    return entry;
}

static void skip(struct scanner *s, struct scanned_key *key, const char *reason)
{
    key->state = SOURCE_KEY_DONE;
    count_skipped(s, key->name, reason, false);
}

static bool matches(const struct scanner *s, struct bytes key)
{
    return !s->match || glob_match_exactly(bytes_of_text(s->match), key);
}

/* False if the key was skipped. */
static bool select_type(struct scanner *s, struct scanned_key *key, enum data_type type)
{
    char reason[64];
    key->type = type;
    if (data_types_have(s->types, type)) return true;
    snprintf(reason, sizeof reason, "type %s", data_type_name(type));
    count_skipped(s, key->name, reason, true);
    key->state = SOURCE_KEY_DONE;
    return false;
}

static struct row row_of(struct scanner *s, const struct scanned_key *key)
{
    struct row row = { .type = key->type, .name = key->name, .db = s->db, .has_db = true };
    s->keys[key->type]++;
    if (key->expiry == TTL_NONE) return row;
    *(s->reads_absolute ? &row.expires_at_ms : &row.ttl_ms) = key->expiry;
    s->with_ttl++;
    return row;
}

static const char *expiry_command(const struct scanner *s)
{
    return s->reads_absolute ? "PEXPIRETIME" : "PTTL";
}

static void ask_about(struct scanner *s, const struct key_page *page, enum key_state state, const char *command)
{
    for (const struct scanned_key *key = page->keys; key < page->keys + page->count; key++)
        if (key->state == state) pipeline_key_command(&s->details, command, 1, key->name);
}

/* Strings */

/* Redis prints a long double with up to 17 places, and without an exponent or trailing zeroes. False for any other
 * text, and for one that needs no rounding. */
static bool round_float(struct bytes text, decimal *ret_number)
{
    const uint8_t *point = text.len > 0 ? memchr(text.ptr, '.', text.len) : NULL;
    if (!point) return false;
    const size_t sign = text.ptr[0] == '-', whole = (size_t)(point - text.ptr) - sign,
                 places = text.len - sign - whole - 1;
    if (whole == 0 || places <= DECIMAL_PLACES || places > FLOAT_PLACES_MAX) return false;
    if ((whole > 1 && text.ptr[sign] == '0') || text.ptr[text.len - 1] == '0') return false;
    for (size_t i = sign; i < text.len; i++)
        if (!isdigit(text.ptr[i]) && text.ptr + i != point) return false;
    return decimal_parse(text, ret_number) == ERR_OK;
}

static bool emit_string(struct scanner *s, struct scanned_key *key, struct bytes value)
{
    decimal number;
    struct decimal_text room;
    const bool is_rounded = s->rounds_floats && round_float(value, &number);
    enum data_type type = is_rounded ? DATA_DECIMAL : data_type_of_form(value_of_bytes(value).form);
    if (hll_parse(value, NULL) == ERR_OK) type = DATA_HYPERLOGLOG;
    if (!select_type(s, key, type)) return true;
    if (is_rounded) value = decimal_format(number, &room);
    if (is_rounded && s->rounded.keys++ == 0) text_show(key->name, s->rounded.example, sizeof s->rounded.example);
    struct row row = row_of(s, key);
    row_set_value(&row, value);
    row.starts_key = key->type == DATA_HYPERLOGLOG;
    key->state = SOURCE_KEY_DONE;
    return s->consume(s->context, &row);
}

/* Whether a string of this length can have a selected type. */
static bool may_be_selected(const struct scanner *s, const struct scanned_key *key)
{
    if (key->length <= (int64_t)FLOAT_BYTES_MAX || data_types_have(s->types, DATA_STRING)) return true;
    return data_types_have(s->types, DATA_HYPERLOGLOG) && memcmp(key->start, "HYLL", strlen("HYLL")) == 0;
}

static bool read_length(struct scanner *s, struct scanned_key *key)
{
    const redisReply *reply = pipeline_read(&s->details);
    if (redis_reply_is_error(reply, "WRONGTYPE")) {
        skip(s, key, SKIP_GONE);
    } else if (!reply || reply->type != REDIS_REPLY_INTEGER || reply->integer < 0) {
        pipeline_reject(&s->details, "STRLEN", reply);
    } else {
        key->length = reply->integer;
        if (!may_be_selected(s, key)) REQUIRE(!select_type(s, key, DATA_STRING));
        if (key->state == SOURCE_KEY_LONG && key->length > TEXT_BYTES_MAX) skip(s, key, SKIP_LONG_TEXT);
    }
    return !s->details.failed;
}

static bool read_string(struct scanner *s, struct scanned_key *key)
{
    const redisReply *reply = pipeline_read(&s->details);
    if (!reply) return false;
    const bool is_gone = reply->type == REDIS_REPLY_NIL || redis_reply_is_error(reply, "WRONGTYPE");
    if (!is_gone && reply->type != REDIS_REPLY_STRING) return pipeline_reject(&s->details, "GET", reply);
    if (!is_gone && reply->len <= TEXT_BYTES_MAX) return emit_string(s, key, redis_reply_bytes(reply));
    skip(s, key, is_gone ? SKIP_GONE : SKIP_LONG_TEXT);
    return true;
}

static bool emit_long_strings(struct scanner *s, const struct key_page *page)
{
    struct scanned_key *const end = page->keys + page->count, *key;
    ask_about(s, page, SOURCE_KEY_LONG, "STRLEN");
    for (key = page->keys; key < end; key++)
        if (key->state == SOURCE_KEY_LONG && !read_length(s, key)) return false;
    for (key = page->keys; key < end;) {
        struct key_page group = { .keys = key };
        for (int64_t bytes = 0; key + group.count < end && bytes < REPLY_BYTES_WANTED; group.count++)
            if (key[group.count].state == SOURCE_KEY_LONG) bytes += key[group.count].length;
        ask_about(s, &group, SOURCE_KEY_LONG, "GET");
        for (; key < group.keys + group.count; key++)
            if (key->state == SOURCE_KEY_LONG && !read_string(s, key)) return false;
    }
    return true;
}

/* Collections */

/* Quipu has no TTLs for fields. If all fields have one, the hash ends with the last, as it does in Redis. */
static int64_t expiry_of(const struct scanned_collection *hash)
{
    if (hash->expiring < hash->count) return hash->expiry;
    return hash->expiry == TTL_NONE || hash->longest_ttl_ms < hash->expiry ? hash->longest_ttl_ms : hash->expiry;
}

static bool emit_collection(void *context, const struct scanned_collection *key)
{
    struct scanner *s = context;
    struct reader r;
    if (key->state == COLLECTION_SKIPPED) {
        count_skipped(s, key->name, key->skip_reason, false);
        return true;
    }
    struct row row = row_of(s, &(struct scanned_key){ .name = key->name, .type = key->type, .expiry = expiry_of(key) });
    row.starts_key = true;
    if (key->type == DATA_HASH) s->fields += key->count;
    if (key->expiring > 0 && s->field_ttls.keys++ == 0)
        text_show(key->name, s->field_ttls.example, sizeof s->field_ttls.example);
    for (r = reader_of(buffer_view(&key->fields)); reader_left(&r) > 0; row.starts_key = false) {
        row.field = reader_string(&r, NAME_BYTES_MAX);
        row_set_value(&row, reader_string(&r, TEXT_BYTES_MAX));
        if (!s->consume(s->context, &row)) return false;
    }
    return true;
}

static bool read_type(struct scanner *s, struct scanned_key *key)
{
    char name[32], reason[64];
    enum data_type type;
    const redisReply *reply = pipeline_expect(&s->details, "TYPE", REDIS_REPLY_STATUS);
    if (!reply) return false;
    text_show(redis_reply_bytes(reply), name, sizeof name);
    snprintf(reason, sizeof reason, "unsupported type %s", name);
    if (strcmp(name, "none") == 0 || strcmp(name, "string") == 0) {
        skip(s, key, SKIP_GONE);
    } else if (!data_type_parse(bytes_of_text(name), &type) || !data_type_has_members(type)) {
        key->state = SOURCE_KEY_DONE;
        count_skipped(s, key->name, reason, s->types != DATA_TYPES_ALL);
    } else if (select_type(s, key, type)) {
        key->state = SOURCE_KEY_COLLECTION;
    }
    return true;
}

static bool emit_collections_of(struct scanner *s, const struct key_page *page, enum data_type type,
                                struct scanned_collection *room)
{
    size_t count = 0;
    for (const struct scanned_key *key = page->keys; key < page->keys + page->count; key++)
        if (key->state == SOURCE_KEY_COLLECTION && key->type == type)
            room[count++] = (struct scanned_collection){ .name = key->name, .type = type, .expiry = key->expiry };
    struct collection_reader reader = { .server = &s->details,
                                        .consume = emit_collection,
                                        .context = s,
                                        .type = type,
                                        .is_quipu = s->is_quipu,
                                        .may_evict = s->may_evict,
                                        .field_ttls = s->server_field_ttls };
    const bool ok = collection_reader_run(&reader, room, count);
    s->server_field_ttls = reader.field_ttls;
    s->may_lack_field_ttls |= reader.field_ttls == FIELD_TTLS_REFUSED;
    return ok;
}

static bool emit_collections(struct scanner *s, const struct key_page *page)
{
    ask_about(s, page, SOURCE_KEY_UNKNOWN, "TYPE");
    for (struct scanned_key *key = page->keys; key < page->keys + page->count; key++)
        if (key->state == SOURCE_KEY_UNKNOWN && !read_type(s, key)) return false;
    struct scanned_collection *room = mem_alloc_zero(page->count, sizeof *room);
    bool ok = room || pipeline_fail(&s->details, "%s", err_text(ERR_NOMEM));
    for (enum data_type type = 0; ok && type < DATA_TYPES_COUNT; type++)
        ok = !data_type_has_members(type) || emit_collections_of(s, page, type, room);
    mem_free(room);
    return ok;
}

/* The keys of budgets */

static void leave_out_budget(void *context, struct bytes name, const char *reason, const char *advice)
{
    struct scanner *s = context;
    count_skipped(s, name, reason, false)->advice = advice;
}

static bool may_be_needed(const struct scanner *s, struct bytes key)
{
    bool is_needed = matches(s, key);
    for (struct budget_key split = { 0 }; !is_needed && budget_key_next(key, &split);)
        is_needed = budget_is_selected(s->match, s->types, split.name);
    return is_needed;
}

static void defer_key(struct scanner *s, struct bytes key, struct budget_key owner)
{
    if (!budget_is_selected(s->match, s->types, owner.name)) {
        bool has_selected_type = false;
        for (enum data_type type = 0; type < DATA_TYPES_COUNT; type++)
            has_selected_type |= data_types_have(s->types, type) && budget_part_has_type(owner.part, type);
        if (has_selected_type && matches(s, key))
            leave_out_budget(s, key, "key of a budget that is selected only in part", BUDGET_SELECTION_ADVICE);
    } else if (s->dumps == DUMPS_UNSUPPORTED) {
        buffer_string(&s->deferred, key);
    } else if (owner.part == PART_SUMS) {
        buffer_string(&s->deferred, owner.name);
    }
}

/* Leaves only the ordinary keys that match. */
static bool filter_page(struct scanner *s, struct key_page *page)
{
    struct pipeline *p = &s->details;
    const size_t count = page->count;
    for (size_t i = 0; s->dumps == DUMPS_UNKNOWN && i < count; i++) {
        if (budget_key_next(page->keys[i].name, &(struct budget_key){ 0 }))
            s->dumps = s->is_quipu && budget_reader_is_supported(p) ? DUMPS_SUPPORTED : DUMPS_UNSUPPORTED;
    }
    for (size_t i = 0; i < count; i++) budget_probe_request(p, page->keys[i].name, s->has_shards);
    page->count = 0;
    for (size_t i = 0; i < count; i++) {
        const struct scanned_key key = page->keys[i];
        const struct budget_key owner = budget_probe_read(p, key.name, s->has_shards);
        if (owner.name.len > 0)
            defer_key(s, key.name, owner);
        else if (matches(s, key.name))
            page->keys[page->count++] = key;
    }
    return !p->failed;
}

/* Pages */

static void queue_scan(struct pipeline *p, struct bytes cursor)
{
    pipeline_command(p, "SCAN", 3);
    pipeline_bytes(p, cursor);
    pipeline_text(p, "COUNT");
    pipeline_integer(p, PAGE_KEYS);
}

static void queue_reads(struct scanner *s, const struct key_page *page)
{
    struct pipeline *p = &s->pages;
    for (size_t i = 0; i < page->count; i++) {
        pipeline_key_command(p, "GETRANGE", 3, page->keys[i].name);
        pipeline_integer(p, 0);
        pipeline_integer(p, REDIS_INTEGER_BYTES_MAX); /* inclusive, so a truncated value is never an integer */
    }
    for (size_t i = 0; i < page->count; i++) pipeline_key_command(p, expiry_command(s), 1, page->keys[i].name);
}

/* Reads a page of names, and requests the next page and then this page's values. The pattern is applied here and not by
 * the server, so that the progress display can count all keys. */
static bool request_page(struct scanner *s, struct key_page *page)
{
    page->reply = pipeline_read_owned(&s->pages);
    if (!redis_reply_is_page(page->reply)) return pipeline_reject(&s->pages, "SCAN", page->reply);
    const redisReply *names = page->reply->element[1];
    page->keys = mem_alloc_zero(names->elements, sizeof *page->keys);
    if (!page->keys) return pipeline_fail(&s->pages, "%s", err_text(ERR_NOMEM));
    for (size_t i = 0; i < names->elements; i++) {
        struct scanned_key key = { .name = redis_reply_bytes(names->element[i]) };
        const bool is_valid = key.name.len > 0 && key.name.len <= NAME_BYTES_MAX;
        if (!is_valid && matches(s, key.name)) skip(s, &key, "name that is empty or over 1024 bytes");
        if (is_valid && may_be_needed(s, key.name)) page->keys[page->count++] = key;
    }
    if (!filter_page(s, page)) return false;
    progress_add(&s->progress, names->elements);
    page->is_last = redis_reply_is_last_page(page->reply);
    if (!page->is_last) queue_scan(&s->pages, redis_reply_bytes(page->reply->element[0]));
    queue_reads(s, page);
    return pipeline_flush(&s->pages);
}

/* GETRANGE returns an empty string also for a key that is missing, so GET has to confirm that. */
static bool read_start(struct scanner *s, struct scanned_key *key)
{
    const redisReply *reply = pipeline_read(&s->pages);
    if (reply && reply->type == REDIS_REPLY_STRING) {
        key->state = reply->len > 0 && reply->len <= sizeof key->start ? SOURCE_KEY_SHORT : SOURCE_KEY_LONG;
        key->length = (int64_t)reply->len;
        memcpy(key->start, reply->str, reply->len < sizeof key->start ? reply->len : sizeof key->start);
    } else if (!reply || (reply->type != REDIS_REPLY_NIL && !redis_reply_is_error(reply, "WRONGTYPE"))) {
        pipeline_reject(&s->pages, "a read", reply);
    }
    return !s->pages.failed;
}

static bool emit_page(struct scanner *s, struct key_page *page)
{
    if (page->count == 0) return true;
    for (size_t i = 0; i < page->count; i++)
        if (!read_start(s, &page->keys[i])) return false;
    for (struct scanned_key *key = page->keys; key < page->keys + page->count; key++) {
        if (!pipeline_expect_integer(&s->pages, expiry_command(s), &key->expiry)) return false;
        if (key->expiry <= 0 && key->expiry != TTL_NONE) skip(s, key, SKIP_GONE);
        if (key->state == SOURCE_KEY_SHORT && !emit_string(s, key, bytes_of(key->start, (size_t)key->length)))
            return false;
    }
    return emit_long_strings(s, page) && emit_collections(s, page);
}

static void release_page(struct key_page *page)
{
    freeReplyObject(page->reply);
    mem_free(page->keys);
}

/* Whole budgets */

static bool emit_budget(void *context, const struct whole_budget *budget)
{
    struct scanner *s = context;
    s->budgets++;
    return s->consume_budget(s->context, budget);
}

static bool end_page(struct scanner *s)
{
    return !interruptions_pending() && pipeline_keep_alive(&s->pages) && pipeline_keep_alive(&s->details) &&
           (!s->after_page || s->after_page(s->context));
}

static bool dump_budgets(struct scanner *s, struct reader *names)
{
    const struct budget_reader reader = { &s->details, s->db, emit_budget, leave_out_budget, s };
    bool ok = true;
    while (ok && reader_left(names) > 0) {
        struct bytes batch[BUDGET_READER_NAMES_MAX];
        size_t count = 0;
        while (count < BUDGET_READER_NAMES_MAX && reader_left(names) > 0)
            batch[count++] = reader_string(names, BUDGET_NAME_BYTES_MAX);
        ok = budget_reader_run(&reader, batch, count) && end_page(s);
    }
    return ok;
}

static bool hold_row(void *set, const struct row *row)
{
    if (budget_set_wants(row)) budget_set_add(set, row, ROW_SELECTED);
    return true;
}

static bool leave_out_defective(void *context, struct bytes name, enum budget_defect defect, const char *reason)
{
    (void)defect, (void)reason;
    leave_out_budget(context, name, "budget that is damaged, or changed while it was read", "pause its clients");
    return true;
}

/* A scanner of its own reads them with all types, and keeps them out of the statistics. It borrows the connections. */
static bool read_budget_keys(struct scanner *s, struct reader *names)
{
    struct budget_set set = { 0 };
    struct scanner keys = *s;
    struct key_page page = { .keys = mem_alloc_zero(PAGE_KEYS, sizeof *page.keys) };
    keys.consume = hold_row;
    keys.context = &set;
    keys.types = DATA_TYPES_ALL;
    bool ok = page.keys || pipeline_fail(&keys.pages, "%s", err_text(ERR_NOMEM));
    while (ok && reader_left(names) > 0) {
        for (page.count = 0; page.count < PAGE_KEYS && reader_left(names) > 0;)
            page.keys[page.count++] = (struct scanned_key){ .name = reader_string(names, NAME_BYTES_MAX) };
        queue_reads(&keys, &page);
        ok = emit_page(&keys, &page) && !interruptions_pending();
    }
    release_page(&page);
    s->pages = keys.pages;
    s->details = keys.details;
    s->has_read_budgets_by_key = true;
    const struct budget_visitor visitor = { .whole = emit_budget, .defective = leave_out_defective, .context = s };
    const enum err err = ok ? budget_set_visit(&set, &visitor) : ERR_CLOSED;
    budget_set_release(&set);
    return err == ERR_NOMEM ? pipeline_fail(&s->pages, "%s", err_text(err)) : err == ERR_OK;
}

static bool emit_budgets(struct scanner *s)
{
    if (s->deferred.failed) return pipeline_fail(&s->pages, "%s", err_text(ERR_NOMEM));
    struct reader names = reader_of(buffer_view(&s->deferred));
    return s->deferred.len == 0 || (s->dumps == DUMPS_SUPPORTED ? dump_budgets : read_budget_keys)(s, &names);
}

/* Receipts */

/* The items are a key, a receipt and an amount. */
static bool emit_receipt(struct scanner *s, redisReply *const *items)
{
    const struct row row = { .name = redis_reply_bytes(items[0]),
                             .field = redis_reply_bytes(items[1]),
                             .text = redis_reply_bytes(items[2]),
                             .db = s->db,
                             .has_db = true,
                             .has_text = true,
                             .is_receipt = true };
    const data_types owners =
        row.field.len > REQUEST_ID_BYTES ? 1U << DATA_METER : 1U << DATA_COUNTER | 1U << DATA_DECIMAL;
    if (row.name.len > NAME_BYTES_MAX || row.field.len > NAME_BYTES_MAX || row.text.len > TEXT_BYTES_MAX)
        return pipeline_reject(&s->pages, "QUIPU.RECEIPTS", NULL);
    if (!(owners & s->types)) return true;
    if (!matches(s, row.name)) return true;
    s->receipts++;
    return s->consume(s->context, &row);
}

/* A budget recognizes a resent step by its own records, so it needs no receipts. */
static bool emit_receipts(struct scanner *s)
{
    struct pipeline_scan scan = { &s->pages, .command = "QUIPU.RECEIPTS" };
    bool ok = true;
    for (const redisReply *items; ok && (items = pipeline_scan_next(&scan));) {
        for (size_t i = 0; i + 3 <= items->elements; i += 3)
            budget_probe_request(&s->details, redis_reply_bytes(items->element[i]), s->has_shards);
        for (size_t i = 0; ok && i + 3 <= items->elements; i += 3) {
            if (budget_probe_read(&s->details, redis_reply_bytes(items->element[i]), s->has_shards).name.len == 0)
                ok = !s->details.failed && emit_receipt(s, items->element + i);
        }
        ok = ok && !interruptions_pending() && pipeline_keep_alive(&s->details);
    }
    return pipeline_scan_end(&scan) && ok;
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
    s->dumps = DUMPS_UNKNOWN;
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
    pipeline_text(p, "NO-TOUCH");
    pipeline_text(p, "ON");
    return pipeline_read(p) != NULL;
}

bool scanner_run(struct scanner *s, uint32_t db)
{
    struct key_page page = { 0 };
    bool ok =
        select_db(s, db) && (s->is_quipu || (preserve_access_times(&s->pages) && preserve_access_times(&s->details)));
    ok = ok && (!s->reads_receipts || emit_receipts(s));
    queue_scan(&s->pages, bytes_of_text("0"));
    while (ok && !page.is_last) {
        struct key_page next = { 0 };
        ok = !interruptions_pending() && request_page(s, &next) && emit_page(s, &page) &&
             pipeline_keep_alive(&s->details);
        ok = ok && (!s->after_page || s->after_page(s->context));
        release_page(&page);
        page = next;
    }
    ok = ok && emit_page(s, &page) && emit_budgets(s);
    release_page(&page);
    buffer_release(&s->deferred);
    return ok;
}

bool scanner_has_left_out(const struct scanner *s)
{
    for (size_t i = 0; i < s->skipped_count; i++)
        if (!s->skipped[i].is_unselected && strcmp(s->skipped[i].reason, SKIP_GONE) != 0) return true;
    return false;
}

void scanner_close(struct scanner *s, const struct output *out)
{
    output_progress(NULL);
    if (s->pages.failed || s->details.failed)
        output_error(out, "%s", s->pages.failed ? s->pages.failure.text : s->details.failure.text);
    pipeline_close(&s->pages);
    pipeline_close(&s->details);
}
