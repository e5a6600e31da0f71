/* SPDX-License-Identifier: Apache-2.0 */
/* list, hashes: all counters, fields, hashes or keys. A pipe gets each page before the next is requested. */
#include "cli/ask.h"
#include "cli/dispatch.h"
#include "cli/events.h"
#include "cli/fan_out.h"
#include "cli/key_shown.h"
#include "cli/selection.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

#define CURSOR_BYTES_MAX 256u
#define ALIGNED_ROWS 10000u /* a terminal gets this many at once; later rows can only widen the columns */

struct list {
    const struct options *options;
    struct output *out;
    struct client_link link;
    struct selector selector;
    bool lists_hashes;
    bool has_hash;                 /* a hash is selected, and not shown */
    bool has_skipped;              /* the node has left out values that are not integers */
    char cursor[CURSOR_BYTES_MAX]; /* empty: from the beginning */
    struct sheet sheet;            /* for all pages and shards */
    uint64_t count, printed;
    time_t began_s;
};

/* Fetches the next page. NULL after a message; with ret_missing, a 404 sets that instead. */
static json_t *ask_page(struct list *l)
{
    const struct options *o = l->options;
    struct buffer path = { 0 };
    buffer_text(&path, o->types ? "/v1/keys" : o->hash || l->lists_hashes ? "/v1/hashes" : "/v1/counters");
    buffer_text(&path, o->hash ? "/" : "?limit=1000&prefix=");
    client_escape(&path, o->hash ? bytes_of_text(o->hash) : selector_prefix(&l->selector));
    if (o->hash) buffer_text(&path, "?limit=160"); /* the longest fields still fit RESPONSE_BODY_BYTES_MAX */
    if (o->types && !o->hash) {
        buffer_text(&path, "&types=");
        data_types_write(&path, o->types);
    }
    if (l->cursor[0] != '\0') ask_parameter(&path, "cursor", l->cursor);
    const struct question q = { .db = o->db,
                                .key = o->hash,
                                .path = ask_path(&path),
                                .type_hint = o->types ? NULL : TYPES_HINT,
                                .link = &l->link };
    json_t *page = ask(o, l->out, &q);
    buffer_release(&path);
    return page;
}

static bool put_key(struct list *l, const json_t *object)
{
    struct key_shown key = { 0 };
    const bool is_valid = l->options->types
                              ? key_shown_read(object, &key)
                              : key_shown_read_integer(object, l->lists_hashes ? "length" : "value", &key);
    if (is_valid && selector_matches(&l->selector, key.name)) {
        l->count++;
        if (l->options->json)
            output_json(l->out, object);
        else
            key_shown_add(&key, &l->sheet);
    }
    key_shown_release(&key);
    return is_valid;
}

static bool take_cursor(struct list *l, const json_t *page)
{
    const json_t *cursor = json_object_get(page, "cursor");
    const char *next = cursor ? json_string_value(cursor) : "";
    if (!next || strlen(next) >= sizeof l->cursor) return false;
    if (cursor && strcmp(next, l->cursor) == 0) return false; /* it would loop forever */
    memcpy(l->cursor, next, strlen(next) + 1);
    return true;
}

/* Also takes the cursor, which is empty after the last page. False if the response is malformed. */
static bool put_page(struct list *l, const json_t *page)
{
    const struct options *o = l->options;
    const char *member = l->lists_hashes ? "hashes" : o->hash ? "fields" : "counters";
    if (o->types) member = o->hash ? "members" : "keys";
    l->has_skipped |= json_object_get(page, "skipped") != NULL;
    const json_t *counters = json_object_get(page, member);
    if (!json_is_array(counters) || !take_cursor(l, page)) return false;
    const char *value_title = l->lists_hashes ? "FIELDS" : ask_text_is(page, "type", "set") ? NULL : "VALUE";
    if (l->count == 0)
        l->sheet = (struct sheet){ .titles = { "NAME", value_title, o->types && !o->hash ? "TYPE" : NULL } };
    for (size_t i = 0; i < json_array_size(counters); i++) {
        if (!put_key(l, json_array_get(counters, i))) return false;
    }
    return true;
}

/* Fails like output_flush. */
static bool print_rows(struct list *l, bool is_last)
{
    const bool waits = l->out->table && !is_last && l->count - l->printed < ALIGNED_ROWS;
    if (l->count > l->printed && !waits) {
        sheet_flush(&l->sheet, l->out);
        l->printed = l->count;
    }
    return output_flush(l->out);
}

static void show_progress(const struct list *l)
{
    char text[64];
    if (time(NULL) - l->began_s < 2) return;
    snprintf(text, sizeof text, "scanning: %" PRIu64 " found", l->count);
    output_progress(text);
}

static bool has_selected_hash(const struct list *l, const json_t *page)
{
    const json_t *hashes = json_object_get(page, "hashes");
    uint8_t room[NAME_BYTES_MAX];
    struct bytes name;
    for (size_t i = 0; i < json_array_size(hashes); i++) {
        if (ask_bytes(json_array_get(hashes, i), "name", room, &name) && selector_matches(&l->selector, name))
            return true;
    }
    return false;
}

/* The counters are complete by now, so a failure here is reported but does not change the exit status. */
static int warn_of_hashes(const struct options *o, struct output *out, void *context)
{
    struct list *counters = context;
    struct list l = { .options = o, .out = out, .selector = counters->selector, .lists_hashes = true };
    for (bool has_more = !counters->has_hash; has_more;) {
        json_t *page = ask_page(&l);
        counters->has_hash = has_selected_hash(&l, page);
        if (counters->has_hash) output_error(out, SKIPPED_HASH_TEXT);
        has_more = page && !counters->has_hash && take_cursor(&l, page) && l.cursor[0] != '\0';
        json_decref(page);
    }
    client_link_close(&l.link);
    return EXIT_OK;
}

static int report_no_members(const struct output *out)
{
    output_error(out, "--hash: the key is not a hash, sorted set or set; read it with quipu get --types all");
    return EXIT_FAILED;
}

static int put_pages(const struct options *o, struct output *out, void *context)
{
    struct list *l = context;
    int status = EXIT_OK;
    l->options = o;
    l->cursor[0] = '\0';
    do {
        json_t *page = ask_page(l);
        if (!page)
            status = EXIT_FAILED;
        else if (o->hash && o->types && !json_object_get(page, "members"))
            status = report_no_members(out);
        else if (!put_page(l, page))
            status = ask_report_unexpected(out, &o->node);
        json_decref(page);
        output_progress(NULL);
        if (!print_rows(l, false)) status = EXIT_FAILED;
        if (status == EXIT_OK && l->cursor[0] != '\0') show_progress(l);
    } while (status == EXIT_OK && l->cursor[0] != '\0');
    client_link_close(&l->link);
    return status;
}

int subcommand_list(const struct options *o, struct output *out)
{
    struct list l = { .out = out, .lists_hashes = strcmp(o->subcommand, "hashes") == 0, .began_s = time(NULL) };
    l.selector = selection_at(o, 0);
    if (l.selector.literal_kind == LITERAL_NAME) l.selector.literal_kind = LITERAL_PREFIX;
    const size_t prefix_len = selector_prefix(&l.selector).len;
    if (prefix_len > NAME_BYTES_MAX)
        return output_usage_error(out, "the prefix is %zu bytes long; allowed: up to %u", prefix_len,
                                  (unsigned)NAME_BYTES_MAX);
    int status = o->hash ? put_pages(o, out, &l) : fan_out(o, out, FAN_OUT_ALL, put_pages, &l);
    if (!print_rows(&l, true)) status = EXIT_FAILED;
    sheet_release(&l.sheet);
    if (l.has_skipped) output_error(out, SKIPPED_TYPES_TEXT);
    if (status == EXIT_OK && !o->hash && !o->types && !l.lists_hashes)
        (void)fan_out(o, out, FAN_OUT_ALL, warn_of_hashes, &l);
    if (status == EXIT_OK && l.count == 0 && !l.selector.pattern && o->words_count > 0 && strpbrk(o->words[0], "?["))
        output_error(out, "no name has this prefix; to use ? or [ ] as wildcards, add --match before the pattern");
    return status;
}
