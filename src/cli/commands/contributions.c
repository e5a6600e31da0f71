/* SPDX-License-Identifier: Apache-2.0 */
/* The subcommands about the parts of a value: explain and drain. */
#include "cli/ask.h"
#include "cli/dispatch.h"
#include "cli/shard_set.h"
#include "cli/table/cell_time.h"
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
                     "warning: %s remains that no member can drain: it was counted on a node that was forgotten, "
                     "lost its disk or was restored; see quipu explain",
                     remainder);
    else if (status == EXIT_OK && drained == 0 && strchr(o->words[0], '*'))
        output_error(out, "NAME is one counter, not a pattern; quipu list finds the names");
    json_decref(answer);
    return status;
}

/* Explain */

#define LABEL "%-11s"
#define BUDGET_LABEL "%-18s "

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
        cell_time_write(&out->text, at_ms);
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

/* The fields of GET /v1/budgets/{name}, in its order. */
static void put_budget(struct output *out, json_t *budget)
{
    buffer_printf(&out->text, BUDGET_LABEL "budget\n", "type");
    for (void *at = json_object_iter(budget); at; at = json_object_iter_next(budget, at)) {
        const char *field = json_object_iter_key(at), *value = json_string_value(json_object_iter_value(at));
        if (!value || strcmp(field, "name") == 0 || strcmp(field, "name_base64") == 0) continue;
        buffer_printf(&out->text, BUDGET_LABEL, field);
        output_shown(out, bytes_of_text(value));
        buffer_u8(&out->text, '\n');
    }
}

/* What has a name. NULL stands for none, or for a failure that has been reported. */
struct explained {
    json_t *key, *budget;
};

/* Only numbers have contributions. Of other keys it reads the type, size and TTL, and a rate limit's usage. A budget
 * is read from this node's data like a key, so that it needs no majority. */
static struct explained ask_explained(const struct options *o, const struct output *out, const char *name)
{
    bool is_missing = false, is_other_type = false;
    json_t *problem = NULL;
    const struct question base = { .name = name, .key = name, .db = o->db };
    struct question q = base;
    q.path = "/v1/counters/";
    q.suffix = "/explain";
    q.missing = &is_missing;
    q.refused = &is_other_type;
    q.problem = &problem;
    struct explained e = { .key = ask(o, out, &q) };
    const bool has_budget = json_is_true(json_object_get(e.key ? e.key : problem, "has_budget"));
    json_decref(problem);
    q = base;
    if (is_other_type) {
        q.path = "/v1/keys/";
        q.suffix = "?limit=1";
        e.key = ask(o, out, &q);
        json_object_del(e.key, "members");
        json_object_del(e.key, "cursor");
    }
    if (has_budget) {
        q.path = "/v1/budgets/";
        q.suffix = "?consistency=local";
        e.budget = ask(o, out, &q);
    }
    if (is_missing && !has_budget) output_error(out, "no key \"%s\"", name);
    return e;
}

static void put_json(struct output *out, struct explained e)
{
    json_t *all = e.key ? json_incref(e.key)
                        : json_pack("{s:O*,s:O*,s:s}", "name", json_object_get(e.budget, "name"), "name_base64",
                                    json_object_get(e.budget, "name_base64"), "type", "budget");
    json_object_del(all, "has_budget");
    if (!all || (e.budget && json_object_set(all, "budget", e.budget) != 0))
        out->text.failed = true;
    else
        output_json(out, all);
    json_decref(all);
}

int subcommand_explain(const struct options *o, struct output *out)
{
    if (!name_is_valid(out, o->words[0])) return EXIT_USAGE;
    const struct explained e = ask_explained(o, out, o->words[0]);
    if (!e.key && !e.budget) return EXIT_FAILED;
    const bool is_key_valid = !e.key || ask_text(e.key, "type") || ask_text(e.key, "value_string");
    const bool is_valid = is_key_valid && (!e.budget || ask_text(e.budget, "available"));
    if (is_valid && o->json) {
        put_json(out, e);
    } else if (is_valid) {
        if (e.key) put_explanation(out, e.key);
        if (e.key && e.budget) buffer_u8(&out->text, '\n');
        if (e.budget) put_budget(out, e.budget);
    }
    json_decref(e.key);
    json_decref(e.budget);
    return is_valid ? EXIT_OK : ask_report_unexpected(out, &o->node);
}
