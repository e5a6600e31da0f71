/* SPDX-License-Identifier: Apache-2.0 */
/* The subcommand budget, a client of /v1/budgets. The node checks the amounts. */
#include "base/consistency.h"
#include "cli/ask.h"
#include "cli/dispatch.h"
#include "cli/nodes.h"
#include "config/spelling.h"

#include <string.h>

#define STEP_NAMES "get, topup, reserve, renew, release, settle or refund"

static const struct step {
    const char *name;
    bool is_read, has_amount, has_ttl, has_caps;
} steps[] = {
    { "get", .is_read = true, .has_caps = true },
    { "topup", .has_amount = true },
    { "reserve", .has_amount = true, .has_ttl = true, .has_caps = true },
    { "renew", .has_ttl = true },
    { .name = "release" },
    { "settle", .has_amount = true },
    { "refund", .has_amount = true },
};

struct order {
    const struct step *step;
    char *const *names;
    int names_count;
    int64_t ttl_ms;
};

/* --- Arguments. A function that returns false has printed a message. --- */

static bool check_option(const struct output *out, const struct step *step, const char *option, bool is_given,
                         bool is_wanted)
{
    if (is_given && !is_wanted) output_error(out, "%s does not apply to %s", option, step->name);
    if (!is_given && is_wanted) output_error(out, "%s needs %s", step->name, option);
    return is_given == is_wanted;
}

static int count_items(const char *list)
{
    int count = 1;
    for (; *list; list++) count += *list == ',';
    return count;
}

static bool read_options(const struct options *o, const struct output *out, struct order *order)
{
    const struct step *step = order->step;
    const char *caps = o->flags.cap, *level = o->flags.consistency;
    if (!check_option(out, step, "--id", o->id, !step->is_read) ||
        !check_option(out, step, "--ttl", o->ttl, step->has_ttl) ||
        !check_option(out, step, "--cap", caps, caps && step->has_caps))
        return false;
    if (caps && count_items(caps) != order->names_count)
        return output_refuse(out, "--cap", caps, "one number for each budget, separated by commas");
    if (level && !consistency_parse(bytes_of_text(level), &(enum consistency){ 0 }))
        return output_refuse(out, "--consistency", level, "strict, exact, fresh or local");
    if (!o->ttl) return true;
    const bool lacks_unit = bytes_to_int64(bytes_of_text(o->ttl), &order->ttl_ms) == ERR_OK;
    return (!lacks_unit && spelling_duration(bytes_of_text(o->ttl), &order->ttl_ms) == ERR_OK) ||
           output_refuse(out, "--ttl", o->ttl, "a duration such as 500ms, 60s or 7d");
}

static bool read_order(const struct options *o, const struct output *out, struct order *order)
{
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        if (strcmp(o->words[0], steps[i].name) == 0) order->step = &steps[i];
    }
    const struct step *step = order->step;
    if (!step) {
        (void)output_refuse(out, "STEP", o->words[0], STEP_NAMES);
        return false;
    }
    order->names = o->words + 1;
    order->names_count = o->words_count - 1 - step->has_amount;
    if (order->names_count == 0 || (step->is_read && order->names_count > 1)) {
        output_error(out, "usage: quipu budget %s NAME%s%s", step->name, step->is_read ? "" : "...",
                     step->has_amount ? " AMOUNT" : "");
        return false;
    }
    for (int i = 0; i < order->names_count; i++) {
        if (!name_is_valid(out, order->names[i])) return false;
    }
    return read_options(o, out, order);
}

/* --- The request --- */

/* As ask_path. */
static const char *path_of(const struct options *o, const struct order *order, struct buffer *ret_path)
{
    buffer_text(ret_path, "/v1/budgets/");
    client_escape(ret_path, bytes_of_text(order->names[0]));
    if (!order->step->is_read) buffer_printf(ret_path, "/%s", order->step->name);
    buffer_printf(ret_path, "?consistency=%s", o->flags.consistency ? o->flags.consistency : "strict");
    if (order->step->is_read && o->flags.cap) {
        buffer_text(ret_path, "&cap=");
        client_escape(ret_path, bytes_of_text(o->flags.cap));
    }
    return ask_path(ret_path);
}

/* Moves the first item of the list, if there is a list, to the object. */
static bool take_cap(json_t *object, const char **caps)
{
    const char *cap = *caps;
    if (!cap) return true;
    const size_t len = strcspn(cap, ",");
    *caps = cap + len + (cap[len] == ',');
    return json_object_set_new(object, "cap", json_stringn(cap, len)) == 0;
}

/* NULL if an argument is not UTF-8, or without memory. */
static json_t *body_of(const struct options *o, const struct order *order)
{
    const char *caps = o->flags.cap, *amount = order->step->has_amount ? order->names[order->names_count] : NULL;
    json_t *body = json_pack("{s:s,s:s*,s:[]}", "id", o->id, "amount", amount, "budgets");
    bool is_whole = body && (!amount || json_object_get(body, "amount")) && take_cap(body, &caps);
    if (is_whole && o->ttl) is_whole = json_object_set_new(body, "ttl_ms", json_integer(order->ttl_ms)) == 0;
    for (int i = 1; is_whole && i < order->names_count; i++) {
        json_t *budget = json_pack("{s:s}", "name", order->names[i]);
        is_whole = json_array_append_new(json_object_get(body, "budgets"), budget) == 0 && take_cap(budget, &caps);
    }
    if (is_whole) return body;
    json_decref(body);
    return NULL;
}

/* Every step is safe to resend. So the other nodes are tried if one does not answer, or has no majority. */
static json_t *ask_any_node(const struct options *o, const struct output *out, struct question q)
{
    unsigned status = 0;
    struct options asked = *o;
    q.node = &asked.node;
    q.status = &status;
    json_t *response = ask(o, out, &q);
    for (uint32_t i = 0; i < o->nodes_count && (status == 0 || status == 424 || status == 503); i++) {
        asked.node = nodes_at(o, i);
        if (strcmp(asked.node.text, o->node.text) == 0) continue;
        output_error(out, "retrying on %s", asked.node.text);
        status = 0;
        response = ask(o, out, &q);
    }
    return response;
}

/* --- The response. These return false if it lacks a member. --- */

static bool show_balance(struct output *out, const json_t *response)
{
    static const char *const titles[] = { "SPENT", "HELD", "AVAILABLE", "CAP" };
    static const char *const members[] = { "spent", "held", "available", "cap" };
    const size_t count = sizeof members / sizeof *members;
    for (size_t i = 0; i < count; i++) {
        if (!ask_text(response, members[i])) return false;
    }
    struct sheet sheet;
    sheet_init(&sheet, titles, count);
    for (size_t i = 0; i < count; i++) sheet_cell(&sheet, bytes_of_text(ask_text(response, members[i])), COLOUR_NONE);
    sheet_end(&sheet, out);
    return true;
}

static bool show_state(struct output *out, const json_t *response)
{
    const char *state = ask_text(response, "state");
    if (!state) return false;
    output_shown(out, bytes_of_text(state));
    buffer_u8(&out->text, '\n');
    return true;
}

static int show(const struct options *o, struct output *out, const struct step *step, const json_t *response)
{
    if (o->json)
        output_json(out, response);
    else if (!(step->is_read ? show_balance(out, response) : show_state(out, response)))
        return ask_report_unexpected(out, &o->node);
    return EXIT_OK;
}

int subcommand_budget(const struct options *o, struct output *out)
{
    struct order order = { 0 };
    if (!read_order(o, out, &order)) return EXIT_USAGE;
    json_t *body = order.step->is_read ? NULL : body_of(o, &order);
    if (!body && !order.step->is_read) {
        output_error(out, "the id, the amounts and the names of further budgets must be UTF-8");
        return EXIT_USAGE;
    }
    struct buffer path = { 0 };
    const struct question q = { .method = body ? "POST" : "GET",
                                .path = path_of(o, &order, &path),
                                .body = body,
                                .key = order.names[0],
                                .db = o->db,
                                .indeterminate_hint = body ? "repeat the command to learn its outcome" : NULL };
    json_t *response = ask_any_node(o, out, q);
    const int status = response ? show(o, out, order.step, response) : EXIT_FAILED;
    json_decref(response);
    json_decref(body);
    buffer_release(&path);
    return status;
}
