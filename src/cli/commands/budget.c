/* SPDX-License-Identifier: Apache-2.0 */
/* The subcommand budget, a client of /v1/budgets. The node checks the amounts. */
#include "base/consistency.h"
#include "cli/ask.h"
#include "cli/budgets/budget_deletion.h"
#include "cli/budgets/budget_import.h"
#include "cli/budgets/budget_take_over.h"
#include "cli/commands/budget_rows.h"
#include "cli/dispatch.h"
#include "cli/fan_out.h"
#include "cli/nodes.h"
#include "cli/selection.h"
#include "cli/subcommand.h"
#include "cli/table/cell.h"
#include "config/spelling.h"

#define STEP_NAMES                                                                                                     \
    "get, topup, revoke, reserve, renew, release, settle, charge, refund, set, delete, list, history, import or "      \
    "take-over"
#define STRAY_PUNCTUATION "-+$%*=.:;'\""

/* A required argument that has no option is an operand after the names. */
static const char *const option_names[ARGUMENT_COUNT] = {
    [ARGUMENT_ID] = "--id",
    [ARGUMENT_TTL] = "--ttl",
    [ARGUMENT_ZONE] = "--tz",
    [ARGUMENT_START] = "--start",
    [ARGUMENT_RESTART] = "--restart",
    [ARGUMENT_AS_OF] = "--as-of",
    [ARGUMENT_TO] = "--to",
    [ARGUMENT_BELOW] = "--below",
    [ARGUMENT_MATCH] = "--match",
    [ARGUMENT_EXPIRES_AT] = "--expires-at",
    [ARGUMENT_REVOKE_ID] = "--revoke-id",
};

struct order {
    const struct budget_step *step;
    char *const *names; /* of a list: its prefix or pattern */
    int names_count;
    const char *arguments[ARGUMENT_COUNT];
    int64_t ttl_ms;
    enum report_format format;
    json_t *limits, *meters; /* NULL if there are none */
    json_t *responses;
    struct buffer rows; /* as for budget_rows_print */
};

/* --- Arguments. A function that returns false has printed a message. --- */

static bool check_option(const struct output *out, const struct budget_step *step, const char *option,
                         const char *value, bool is_taken, bool is_required)
{
    if (value && !is_taken) output_error(out, "%s does not apply to %s", option, step->name);
    if (!value && is_required) output_error(out, "%s needs %s", step->name, option);
    return value ? is_taken : !is_required;
}

static int count_items(const char *list)
{
    int count = 1;
    for (; *list; list++) count += *list == ',';
    return count;
}

/* NAME=AMOUNT, or NAME=LIMIT/WINDOW[,COST]. The last equals sign ends the name, which can thus hold any character. */
static json_t *part_of(const char *text, bool is_limit)
{
    const char *equals = strrchr(text, '=');
    if (!equals || equals == text || !equals[1]) return NULL;
    const size_t name_len = (size_t)(equals - text);
    const char *value = equals + 1, *slash = strchr(value, '/');
    if (!is_limit) return json_pack("{s:s%,s:s}", "name", text, name_len, "amount", value);
    if (!slash) return NULL;
    const char *window = slash + 1, *comma = strchr(window, ',');
    return json_pack("{s:s%,s:s%,s:s%,s:s*}", "name", text, name_len, "limit", value, (size_t)(slash - value), "window",
                     window, strcspn(window, ","), "cost", comma ? comma + 1 : NULL);
}

/* The caller releases *list, also after a failure. */
static bool read_parts(const struct output *out, const char *const *texts, bool is_limit, json_t **list)
{
    if (*texts) *list = json_array();
    for (; *texts; texts++) {
        if (json_array_append_new(*list, part_of(*texts, is_limit)) == 0) continue;
        return is_limit ? output_refuse(out, "--limit", *texts, "NAME=LIMIT/WINDOW[,COST] in UTF-8, such as rps=10/1s")
                        : output_refuse(out, "--meter", *texts, "NAME=AMOUNT in UTF-8, such as tokens=1200");
    }
    return true;
}

static bool read_options(const struct options *o, const struct output *out, struct order *order)
{
    const struct budget_step *step = order->step;
    const char *caps = o->flags.cap, *holds = o->flags.max_holds, *level = o->flags.consistency;
    const char *misplaced = options_find_given(o, NEEDS_FILE);
    if (misplaced) return output_error(out, "%s does not apply to %s", misplaced, step->name);
    for (enum budget_argument i = 0; i < ARGUMENT_COUNT; i++) {
        if (option_names[i] && !check_option(out, step, option_names[i], order->arguments[i],
                                             budget_step_takes(step, i), step->required >> i & 1))
            return false;
    }
    if (o->flags.amount) order->arguments[ARGUMENT_AMOUNT] = o->flags.amount;
    if (!check_option(out, step, "--from", o->flags.from, false, false) ||
        !check_option(out, step, "--force", o->flags.force ? "" : NULL, false, false) ||
        !check_option(out, step, "--amount", o->flags.amount, step->optional & ARGUMENT_BIT(AMOUNT), false) ||
        !check_option(out, step, "--cap", caps, step->has_caps, false) ||
        !check_option(out, step, "--max-holds", holds, step->has_max_holds, false) ||
        !check_option(out, step, "--limit", o->flags.limits[0], step->has_limits, false) ||
        !check_option(out, step, "--meter", o->flags.meters[0], step->has_meters, false) ||
        !check_option(out, step, "--format", o->flags.format, step->result != RESULT_STATE, false) ||
        !report_read_format(out, o->flags.format, &order->format))
        return false;
    if (o->flags.restart && !o->flags.start) return output_error(out, "--restart needs --start");
    if (caps && count_items(caps) != order->names_count)
        return output_refuse(out, "--cap", caps, "one number for each budget, separated by commas");
    if (holds && (count_items(holds) != order->names_count || !holds[strspn(holds, ",")]))
        return output_refuse(out, "--max-holds", holds, "one item for each budget, such as 5, or 5,20 or ,20 for two");
    if (level && !consistency_parse(bytes_of_text(level), &(enum consistency){ 0 }))
        return output_refuse(out, "--consistency", level, "strict, exact, fresh or local");
    if (!o->ttl) return true;
    const bool lacks_unit = bytes_to_int64(bytes_of_text(o->ttl), &order->ttl_ms) == ERR_OK;
    return (!lacks_unit && spelling_duration(bytes_of_text(o->ttl), &order->ttl_ms) == ERR_OK) ||
           output_refuse(out, "--ttl", o->ttl, "a duration such as 500ms, 60s or 7d");
}

static bool read_operands(const struct options *o, const struct output *out, struct order *order)
{
    static const char *const names[] = { [NAMES_NONE] = "[PREFIX|PATTERN | --match PATTERN]", "NAME", "NAME..." };
    const struct budget_step *step = order->step;
    const bool is_list = step->names == NAMES_NONE;
    for (enum budget_argument i = ARGUMENT_COUNT; i-- > 0;) {
        if (step->required >> i & 1 && !option_names[i] && order->names_count > 0)
            order->arguments[i] = order->names[--order->names_count];
    }
    const int names_max = step->names == NAMES_SEVERAL ? o->words_count : !is_list || !o->flags.match;
    if (order->names_count < !is_list || order->names_count > names_max)
        return output_error(out, "usage: quipu budget %s %s%s%s", step->name, names[step->names],
                            step->required & ARGUMENT_BIT(AMOUNT) ? " AMOUNT" : "",
                            budget_step_takes(step, ARGUMENT_ALLOWANCE) ? " ALLOWANCE PERIOD" : "");
    for (int i = 0; i < order->names_count && !is_list; i++) {
        if (!name_is_valid(out, order->names[i])) return false;
    }
    return true;
}

/* Why the text is probably a mistake, or NULL. Numbers and punctuation are normal in an id. */
static const char *oddity_of(const char *word, bool is_name)
{
    const struct bytes text = bytes_of_text(word);
    if (cell_is_binary(text)) return "has unprintable characters";
    if (text_trim(text).len < text.len) return "starts or ends with white space";
    if (!is_name) return NULL;
    if (cell_is_numeric(text)) return "looks like a number";
    if (strchr(word, ',')) return "looks like a list";
    /* These two bytes start the typographic dashes and quotes, and the currency signs. */
    const bool is_stray = strchr(STRAY_PUNCTUATION "\xc2\xe2", *word) || strchr(STRAY_PUNCTUATION, word[text.len - 1]);
    return is_stray ? "starts or ends with punctuation" : NULL;
}

/* Any word before the amount is a budget, so "topup acme 1 500" is valid. Earlier releases accept it too. */
static void warn_of_oddities(const struct output *out, const struct order *order)
{
    const char *amount = order->arguments[ARGUMENT_AMOUNT];
    struct buffer names = { 0 };
    for (int i = 0; i < order->names_count; i++) buffer_printf(&names, "%s\"%s\"", i ? " and " : "", order->names[i]);
    const char *list = ask_path(&names);
    for (int i = 0; i <= order->names_count; i++) {
        const bool is_name = i < order->names_count;
        const char *word = is_name ? order->names[i] : order->arguments[ARGUMENT_ID];
        const char *oddity = word ? oddity_of(word, is_name) : NULL;
        if (oddity)
            output_error(out, "warning: the %s \"%s\" %s; this %s%s%s applies to %s", is_name ? "name" : "id", word,
                         oddity, order->step->name, amount ? " of " : "", amount ? amount : "", list ? list : "it");
    }
    buffer_release(&names);
}

/* --- The request --- */

/* As ask_path. */
static const char *path_of(const struct options *o, const struct order *order, const char *cursor,
                           struct buffer *ret_path)
{
    const struct budget_step *step = order->step;
    buffer_text(ret_path, step->names == NAMES_NONE ? "/v1/budgets" : "/v1/budgets/");
    if (step->names != NAMES_NONE) client_escape(ret_path, bytes_of_text(order->names[0]));
    if (step->names == NAMES_SEVERAL || step == &budget_steps[BUDGET_HISTORY])
        buffer_printf(ret_path, "/%s", step->name);
    buffer_printf(ret_path, "?consistency=%s", o->flags.consistency ? o->flags.consistency : "strict");
    if (!step->writes) ask_parameter(ret_path, "cap", o->flags.cap);
    if (step->result == RESULT_PAGE) ask_parameter(ret_path, "limit=1000&cursor", cursor);
    if (step->names == NAMES_NONE) {
        const struct selector s = selection_at(
            &(struct options){ .match = o->flags.match, .words = o->words + 1, .words_count = order->names_count }, 0);
        buffer_text(ret_path, "&prefix=");
        client_escape(ret_path, selector_prefix(&s));
        ask_parameter(ret_path, "match", s.pattern);
        ask_parameter(ret_path, "below", order->arguments[ARGUMENT_BELOW]);
    }
    return ask_path(ret_path);
}

/* Moves the first item of the list, if there is a list, to the object. */
static bool take_item(json_t *object, const char *member, const char **list, bool skips_empty)
{
    const char *item = *list;
    if (!item) return true;
    const size_t len = strcspn(item, ",");
    *list = item + len + (item[len] == ',');
    return (len == 0 && skips_empty) || json_object_set_new(object, member, json_stringn(item, len)) == 0;
}

/* NULL if an argument is not UTF-8, or without memory. */
static json_t *body_of(const struct options *o, const struct order *order)
{
    const char *caps = o->flags.cap, *holds = o->flags.max_holds;
    json_t *body = json_pack("{s:O*,s:O*}", "limits", order->limits, "meters", order->meters);
    bool is_whole = body && take_item(body, "cap", &caps, false) && take_item(body, "max_holds", &holds, true);
    if (is_whole && order->names_count > 1) is_whole = json_object_set_new(body, "budgets", json_array()) == 0;
    for (enum budget_argument i = 0; is_whole && i < ARGUMENT_COUNT; i++) {
        if (!order->arguments[i]) continue;
        json_t *value = i == ARGUMENT_TTL            ? json_integer(order->ttl_ms)
                        : budget_argument_is_flag(i) ? json_true()
                                                     : json_string(order->arguments[i]);
        is_whole = json_object_set_new(body, budget_argument_names[i], value) == 0;
    }
    for (int i = 1; is_whole && i < order->names_count; i++) {
        json_t *budget = json_pack("{s:s}", "name", order->names[i]);
        is_whole = json_array_append_new(json_object_get(body, "budgets"), budget) == 0 &&
                   take_item(budget, "cap", &caps, false) && take_item(budget, "max_holds", &holds, true);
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

/* --- The responses --- */

static const char *rows_member_of(const struct budget_step *step)
{
    return step->result != RESULT_PAGE ? NULL : step->names == NAMES_NONE ? "budgets" : "history";
}

/* Takes the response, and returns its cursor: empty after the last page, NULL if the response is malformed. */
static const char *keep_response(struct order *order, json_t *response)
{
    if (json_array_append_new(order->responses, response) != 0) order->rows.failed = true;
    if (order->rows.failed) return "";
    if (order->step->result == RESULT_ROW) budget_rows_add(&order->rows, response);
    if (order->step->result != RESULT_PAGE) return "";
    if (!json_is_array(json_object_get(response, rows_member_of(order->step)))) return NULL;
    return json_object_get(response, "cursor") ? ask_text(response, "cursor") : "";
}

static int ask_pages(const struct options *o, struct output *out, void *context)
{
    struct order *order = context;
    const struct budget_step *step = order->step;
    json_t *body = step->required ? body_of(o, order) : NULL;
    if (step->required && !body) return output_usage_error(out, "all arguments except the first name must be UTF-8");
    struct client_link link = { 0 };
    struct question q = { .method = !step->writes                  ? "GET"
                                    : step->names == NAMES_SEVERAL ? "POST"
                                    : body                         ? "PUT"
                                                                   : "DELETE",
                          .body = body,
                          .key = step->names == NAMES_NONE ? NULL : order->names[0],
                          .db = o->db,
                          .rows_member = rows_member_of(step),
                          .rows = &order->rows,
                          .link = &link,
                          .indeterminate_hint = step->writes ? "repeat the command to learn its outcome" : NULL };
    int status = EXIT_OK;
    for (const char *cursor = NULL; status == EXIT_OK && (!cursor || *cursor);) {
        struct buffer path = { 0 };
        q.path = path_of(o, order, cursor ? cursor : "", &path);
        json_t *response = ask_any_node(o, out, q);
        buffer_release(&path);
        const char *next = response ? keep_response(order, response) : NULL;
        if (!next || (cursor && strcmp(next, cursor) == 0))
            status = response ? ask_report_unexpected(out, &o->node) : EXIT_FAILED;
        cursor = next;
    }
    client_link_close(&link);
    json_decref(body);
    return status;
}

static int show(const struct options *o, struct output *out, const struct order *order)
{
    const json_t *first = json_array_get(order->responses, 0);
    const struct bytes rows = buffer_view(&order->rows);
    const char *state = ask_text(first, "state");
    if (order->rows.failed) {
        out->text.failed = true;
    } else if (order->step->result != RESULT_PAGE && o->json) {
        output_json(out, first);
    } else if (order->step->result == RESULT_STATE && state) {
        output_line(out, "%s", state);
    } else if (order->step->result == RESULT_STATE || !budget_rows_print(order->step, rows, order->format, out)) {
        return ask_report_unexpected(out, &o->node);
    }
    if (json_is_true(json_object_get(first, "replayed"))) output_error(out, "already applied");
    if (json_is_true(json_object_get(first, "outdated")))
        output_error(out, "outdated: the budget has a later plan, so nothing was changed");
    return budget_rows_report_errors(rows, out) ? EXIT_FAILED : EXIT_OK;
}

int subcommand_budget(const struct options *o, struct output *out)
{
    struct order order = { .step = budget_step_find(bytes_of_text(o->words[0])),
                           .names = o->words + 1,
                           .names_count = o->words_count - 1,
                           .arguments = { [ARGUMENT_ID] = o->id,
                                          [ARGUMENT_TTL] = o->ttl,
                                          [ARGUMENT_EXPIRES_AT] = o->flags.expires_at,
                                          [ARGUMENT_REVOKE_ID] = o->flags.revoke_id,
                                          [ARGUMENT_ZONE] = o->flags.zone,
                                          [ARGUMENT_START] = o->flags.start,
                                          [ARGUMENT_RESTART] = o->flags.restart ? "true" : NULL,
                                          [ARGUMENT_AS_OF] = o->flags.as_of,
                                          [ARGUMENT_TO] = o->flags.to,
                                          [ARGUMENT_BELOW] = o->flags.below,
                                          [ARGUMENT_MATCH] = o->flags.match } };
    if (order.step == &budget_steps[BUDGET_IMPORT]) return budget_import(o, out);
    if (order.step == &budget_steps[BUDGET_DELETE] && o->flags.match) return budget_delete_matching(o, out);
    if (order.step == &budget_steps[BUDGET_DELETE] && o->flags.dry_run)
        return output_usage_error(out, "--dry-run does not apply to delete without --match");
    if (order.step == &budget_steps[BUDGET_TAKE_OVER]) return budget_take_over(o, out);
    if (!order.step) (void)output_refuse(out, "STEP", o->words[0], STEP_NAMES);
    if (!order.step || !read_operands(o, out, &order) || !read_options(o, out, &order)) return EXIT_USAGE;
    if (order.step->writes) warn_of_oddities(out, &order);
    order.responses = json_array();
    int status = EXIT_USAGE;
    if (read_parts(out, o->flags.limits, true, &order.limits) && read_parts(out, o->flags.meters, false, &order.meters))
        status = order.step->names == NAMES_NONE ? fan_out(o, out, FAN_OUT_UNTIL_FAILURE, ask_pages, &order)
                                                 : ask_pages(o, out, &order);
    if (status == EXIT_OK) status = show(o, out, &order);
    json_decref(order.limits);
    json_decref(order.meters);
    json_decref(order.responses);
    buffer_release(&order.rows);
    return status;
}
