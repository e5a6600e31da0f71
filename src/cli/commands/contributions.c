/* SPDX-License-Identifier: Apache-2.0 */
/* The subcommands about the parts of a value: explain and drain. */
#include "cli/ask.h"
#include "cli/dispatch.h"
#include "cli/shard_set.h"
#include "cli/transfer/cell.h"
#include "os/clock.h"

#include <inttypes.h>

/* A member that is an integer, or a number in a string. NULL for any other. */
static const char *number_text(const json_t *object, const char *member, char room[INT128_TEXT_BYTES])
{
    int64_t value;
    return ask_integer(object, member, &value) ? int128_text(value, room) : ask_text(object, member);
}

/* A node drains only its own counts, so the redirect is not followed. */
static void report_other_shard(const struct options *o, const struct output *out)
{
    if (!ask_shards(o, out, 0)) return;
    const struct remote_shard *shard =
        spans_shards(o) ? &o->shards->items[shard_of_key(o, bytes_of_text(o->words[0]))] : NULL;
    if (shard)
        output_error(out, "the counter is in shard %s; drain it on each of its nodes: %s", shard->range,
                     (const char *)shard->nodes.ptr);
    else
        (void)ask_report_unexpected(out, &o->node);
}

int subcommand_drain(const struct options *o, struct output *out)
{
    if (!name_is_valid(out, o->words[0])) return EXIT_USAGE;
    bool is_moved = false;
    const struct question q = { .method = "POST",
                                .moved = &is_moved,
                                .path = "/v1/counters/",
                                .name = o->words[0],
                                .suffix = "/drain",
                                .db = o->db,
                                .indeterminate_hint = "the counter may or may not have been drained" };
    json_t *answer = ask(o, out, &q);
    if (is_moved) report_other_shard(o, out);
    if (!answer) return EXIT_FAILED;
    int64_t drained = 0;
    char room[INT128_TEXT_BYTES];
    const char *remainder = number_text(answer, "remainder", room);
    const int status = ask_integer(answer, "drained", &drained) ? EXIT_OK : ask_report_unexpected(out, &o->node);
    if (status == EXIT_OK && o->json) output_json(out, answer);
    if (status == EXIT_OK && !o->json) buffer_printf(&out->text, "%" PRId64 "\n", drained);
    if (remainder)
        output_error(out,
                     "warning: %s remains that no member can drain: it was counted on a node that has left, "
                     "lost its disk or was restored; see quipu explain",
                     remainder);
    else if (status == EXIT_OK && drained == 0 && strchr(o->words[0], '*'))
        output_error(out, "NAME is one counter, not a pattern; quipu list finds the names");
    json_decref(answer);
    return status;
}

/* Explain */

#define LABEL "%-11s"

static void put_line(struct output *out, const char *label, const json_t *key, const char *member)
{
    char room[INT128_TEXT_BYTES];
    const json_t *text = json_object_get(key, member);
    const char *value = number_text(key, member, room);
    if (!value) return;
    buffer_printf(&out->text, LABEL, label);
    output_shown(out, bytes_of(value, json_is_string(text) ? json_string_length(text) : strlen(value)));
    buffer_u8(&out->text, '\n');
}

static void put_ttl(struct output *out, const json_t *key)
{
    int64_t at_ms;
    buffer_printf(&out->text, LABEL, "TTL");
    if (ask_integer(key, "expires_at_ms", &at_ms)) {
        const int64_t now_ms = (int64_t)(clock_wall_us() / 1000);
        buffer_printf(&out->text, "%" PRId64 " s, until ", at_ms > now_ms ? (at_ms - now_ms + 500) / 1000 : 0);
        cell_write_time(&out->text, at_ms);
    } else {
        buffer_text(&out->text, "none");
    }
    buffer_u8(&out->text, '\n');
}

static void put_parts(struct output *out, const json_t *parts)
{
    struct sheet sheet = { .titles = { "NODE", "REPLICA", "CONTRIBUTION" } };
    char room[INT128_TEXT_BYTES];
    for (size_t i = 0; i < json_array_size(parts); i++) {
        const json_t *part = json_array_get(parts, i);
        const char *node = ask_text(part, "node"), *replica = ask_text(part, "replica");
        const char *counts = number_text(part, "counts", room);
        sheet_cell(&sheet, bytes_of_text(node ? node : "(former replica)"), COLOUR_NONE);
        sheet_printf(&sheet, COLOUR_NONE, "%.8s", replica ? replica : "?");
        sheet_cell(&sheet, bytes_of_text(counts ? counts : "?"), COLOUR_STRONG);
    }
    buffer_u8(&out->text, '\n');
    sheet_end(&sheet, out);
}

static void put_explanation(struct output *out, const json_t *key)
{
    const json_t *parts = json_object_get(key, "parts"), *limits = json_object_get(key, "limits");
    put_line(out, "type", key, "type");
    for (size_t i = 0; i < json_array_size(limits); i++) put_line(out, "limit", json_array_get(limits, i), "summary");
    if (limits && json_array_size(limits) == 0) buffer_printf(&out->text, LABEL "nothing is in use\n", "limit");
    put_line(out, "value", key, parts ? "value_string" : "value");
    put_line(out, "base64", key, "value_base64");
    put_line(out, "length", key, "length");
    put_ttl(out, key);
    put_line(out, "set to", key, "assigned");
    put_line(out, "remainder", key, "remainder");
    if (parts) put_parts(out, parts);
}

/* Only numbers have contributions. For other keys it prints the type, size and TTL, and a rate limit's usage. */
int subcommand_explain(const struct options *o, struct output *out)
{
    bool is_missing = false, is_other_type = false;
    const char *name = o->words[0];
    if (!name_is_valid(out, name)) return EXIT_USAGE;
    struct question q = { .path = "/v1/counters/", .name = name, .suffix = "/explain", .key = name, .db = o->db };
    q.missing = &is_missing;
    q.refused = &is_other_type;
    json_t *key = ask(o, out, &q);
    if (is_other_type) {
        q = (struct question){ .path = "/v1/keys/", .name = name, .suffix = "?limit=1", .key = name, .db = o->db };
        key = ask(o, out, &q);
        json_object_del(key, "members");
        json_object_del(key, "cursor");
    }
    if (is_missing) output_error(out, "no key \"%s\"", name);
    if (!key) return EXIT_FAILED;
    const int status =
        ask_text(key, is_other_type ? "type" : "value_string") ? EXIT_OK : ask_report_unexpected(out, &o->node);
    if (status == EXIT_OK && o->json) output_json(out, key);
    if (status == EXIT_OK && !o->json) put_explanation(out, key);
    json_decref(key);
    return status;
}
