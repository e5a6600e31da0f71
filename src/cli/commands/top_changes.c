/* SPDX-License-Identifier: Apache-2.0 */
/* top --sort change: the fastest-changing counters, from the event stream of a node in each shard. */
#include "cli/commands/top.h"

#include "base/alloc.h"
#include "cli/events.h"
#include "cli/fan_out.h"
#include "cli/shard_set.h"
#include "os/clock.h"
#include "os/text.h"

#include <inttypes.h>
#include <math.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define ROWS_MAX 131072u /* counters beyond this many are not tracked */
#define LINES_DEFAULT 24u
#define HEADER_LINES 4u
#define NAME_SHOWN_BYTES (4 * NAME_BYTES_MAX + 8)
#define SKIPPED_OTHER_TEXT "values that are not integers are not shown; leave out --sort change"

struct row {
    char *name; /* escaped for display, not truncated */
    int64_t value, before;
};

struct top {
    const struct options *o;
    struct output *out;
    pthread_mutex_t lock; /* for the output and what follows */
    struct row *rows;
    uint32_t count, cap;
    json_t *row_indexes; /* maps a name to its row index */
    uint64_t shown_ms;
    bool has_baseline; /* `before` is one period old */
    bool skipped_hash, skipped_other;
    bool is_over;
};

struct change_stream {
    struct top *top;
    struct events events;
    bool is_malformed;
};

/* Tracking */

static struct row *row_add(struct top *t, const char *name)
{
    if (t->count == ROWS_MAX || mem_reserve(&t->rows, &t->cap, t->count + 1, sizeof *t->rows) != ERR_OK) return NULL;
    struct row *row = &t->rows[t->count];
    *row = (struct row){ .name = strdup(name) };
    if (!row->name || json_object_set_new(t->row_indexes, name, json_integer(t->count)) != 0) {
        free(row->name);
        return NULL;
    }
    t->count++;
    return row;
}

static void take_counter(void *context, const json_t *counter)
{
    struct change_stream *stream = context;
    struct top *t = stream->top;
    uint8_t room[NAME_BYTES_MAX];
    struct bytes raw_name = { 0 };
    int64_t value = 0;
    char name[NAME_SHOWN_BYTES];
    stream->is_malformed |= !ask_integer(counter, "value", &value) || !ask_bytes(counter, "name", room, &raw_name);
    if (stream->is_malformed) return;
    text_show(raw_name, name, sizeof name);
    const json_t *row_index = json_object_get(t->row_indexes, name);
    struct row *row = row_index ? &t->rows[json_integer_value(row_index)] : row_add(t, name);
    if (!row) return;
    if (!row_index) row->before = value; /* its earlier value is unknown */
    row->value = value;
}

/* Display */

/* The difference may overflow 64 bits. */
static double change_of(const struct row *row)
{
    return (double)row->value - (double)row->before;
}

static int by_speed(const void *a, const void *b)
{
    const struct row *one = a, *other = b;
    const double speed = fabs(change_of(one)), other_speed = fabs(change_of(other));
    return speed != other_speed ? (speed < other_speed) - (speed > other_speed) : strcmp(one->name, other->name);
}

uint32_t top_rows_wanted(const struct output *out)
{
    struct winsize size;
    const bool is_known = out->table && ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > HEADER_LINES;
    return is_known ? size.ws_row - HEADER_LINES : LINES_DEFAULT - HEADER_LINES;
}

static void put_members(struct top *t)
{
    uint32_t up = 0;
    json_t *cluster = ask(t->o, t->out, &(struct question){ .path = "/v1/cluster" });
    const json_t *members = json_object_get(cluster, "members");
    for (size_t i = 0; i < json_array_size(members); i++)
        up += ask_text_is(json_array_get(members, i), "state", "alive");
    output_shown(t->out, bytes_of_text(t->o->node.text));
    buffer_printf(&t->out->text, ": %" PRIu32 " of %zu member%s up", up, json_array_size(members),
                  output_plural(json_array_size(members)));
    json_decref(cluster);
}

static void put_heading(struct top *t)
{
    buffer_text(&t->out->text, "\x1b[H\x1b[J");
    if (spans_shards(t->o))
        buffer_printf(&t->out->text, "%zu shards", shard_count(t->o));
    else
        put_members(t);
    buffer_printf(&t->out->text, "; %" PRIu32 " counter%s changed\n%s\n", t->count, output_plural(t->count),
                  t->skipped_hash    ? SKIPPED_HASH_TEXT
                  : t->skipped_other ? SKIPPED_OTHER_TEXT
                                     : "");
}

static void put_rows(struct top *t, uint32_t lines, double seconds)
{
    json_t *rows = json_array();
    struct sheet sheet = { .titles = { "NAME", "VALUE", "PER SECOND" } };
    for (uint32_t i = 0; i < lines; i++) {
        const struct row *row = &t->rows[i];
        sheet_escaped(&sheet, row->name, COLOUR_NONE);
        sheet_printf(&sheet, COLOUR_STRONG, "%" PRId64, row->value);
        sheet_printf(&sheet, COLOUR_NONE, "%+.0f", change_of(row) / seconds);
        json_t *item = json_pack("{s:s,s:I,s:I}", "name", row->name, "value", (json_int_t)row->value, "per_second",
                                 (json_int_t)top_saturate(change_of(row) / seconds));
        if (json_array_append_new(rows, item) != 0) t->out->text.failed = true;
    }
    if (t->out->json) output_json(t->out, rows);
    sheet_end(&sheet, t->out);
    json_decref(rows);
}

/* Sorts the rows and updates their indexes. */
static void sort_rows(struct top *t)
{
    if (t->count > 0) qsort(t->rows, t->count, sizeof *t->rows, by_speed);
    for (uint32_t i = 0; i < t->count; i++) {
        if (json_object_set_new(t->row_indexes, t->rows[i].name, json_integer(i)) != 0) t->is_over = true;
    }
}

/* Redraws at most once per period. */
static void show(struct top *t)
{
    const uint64_t now_ms = clock_ms();
    if (now_ms - t->shown_ms < TOP_PERIOD_MS) return;
    const double seconds = (double)(now_ms - t->shown_ms) / 1000;
    const bool is_screen = t->out->table && !t->o->json;
    const uint32_t wanted = top_rows_wanted(t->out), lines = t->count < wanted ? t->count : wanted;
    t->shown_ms = now_ms;
    sort_rows(t);
    if (is_screen) put_heading(t);
    if (t->has_baseline || is_screen) put_rows(t, lines, seconds);
    t->is_over |= !output_flush(t->out) || (t->has_baseline && !is_screen);
    t->has_baseline = true;
    for (uint32_t i = 0; i < t->count; i++) t->rows[i].before = t->rows[i].value;
}

static bool take_part(void *context, struct bytes part)
{
    struct change_stream *stream = context;
    struct top *t = stream->top;
    REQUIRE(pthread_mutex_lock(&t->lock) == 0);
    stream->is_malformed |= !events_take(&stream->events, part);
    t->skipped_hash |= stream->events.skipped_hash;
    t->skipped_other |= stream->events.skipped_other;
    if (!t->is_over) show(t);
    const bool continues = !stream->is_malformed && !t->is_over;
    REQUIRE(pthread_mutex_unlock(&t->lock) == 0);
    return continues;
}

static bool on_idle(void *context, uint32_t waited_s)
{
    (void)waited_s;
    return take_part(context, bytes_of_text(""));
}

/* The first stream to end stops the others. */
static int follow(const struct options *o, struct output *out, void *context)
{
    if (!events_concern_shard(o)) return EXIT_OK;
    struct top *t = context;
    struct change_stream stream = { t, .events = { .value = take_counter, .context = &stream, .selection = o } };
    struct buffer path = { 0 };
    const struct question q = { .db = o->db,
                                .path = t->row_indexes ? events_path(o, &path) : NULL,
                                .waiting = on_idle,
                                .context = &stream,
                                .part = take_part };
    REQUIRE(pthread_mutex_lock(&t->lock) == 0);
    t->shown_ms = clock_ms();
    REQUIRE(pthread_mutex_unlock(&t->lock) == 0);
    const bool ok = ask_streamed(o, out, &q);
    REQUIRE(pthread_mutex_lock(&t->lock) == 0);
    const bool was_over = t->is_over;
    t->is_over = true;
    REQUIRE(pthread_mutex_unlock(&t->lock) == 0);
    if (stream.is_malformed) (void)ask_report_unexpected(out, &o->node);
    if (ok && !was_over && !stream.is_malformed) output_error(out, "%s closed the connection", o->node.text);
    buffer_release(&stream.events.line);
    buffer_release(&path);
    return ok && was_over && !stream.is_malformed ? EXIT_OK : EXIT_FAILED;
}

int top_show_changes(const struct options *o, struct output *out)
{
    struct top t = { .o = o, .out = out, .lock = PTHREAD_MUTEX_INITIALIZER, .row_indexes = json_object() };
    const int status = fan_out(o, out, FAN_OUT_CONCURRENT, follow, &t);
    if (t.skipped_hash) output_error(out, SKIPPED_HASH_TEXT);
    if (t.skipped_other) output_error(out, SKIPPED_OTHER_TEXT);
    json_decref(t.row_indexes);
    for (uint32_t i = 0; i < t.count; i++) free(t.rows[i].name);
    mem_free(t.rows);
    return status;
}
