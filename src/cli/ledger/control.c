/* SPDX-License-Identifier: Apache-2.0 */
/* quipu ledger enable, disable and status. Each shard has a ledger of its own, so they run on all. */
#include "cli/ask.h"
#include "cli/fan_out.h"
#include "cli/ledger/actions.h"
#include "cli/ledger/drain.h"
#include "cli/nodes.h"
#include "cli/shard_set.h"
#include "config/spelling.h"

#include <inttypes.h>
#include <stdio.h>

#define MAX_AGE_MS_DEFAULT 600000 /* as in the alerts */
#define DISCARD_TIMEOUT_MS 60000

/* All these requests are safe to repeat. So the other nodes are tried if one does not answer, or has no majority. */
static json_t *ask_any_node(const struct options *o, const struct output *out, struct question q)
{
    unsigned status = 0;
    struct endpoint node = o->node;
    q.node = &node;
    q.status = &status;
    q.indeterminate_hint = q.method ? "repeat the command" : NULL;
    json_t *response = ask(o, out, &q);
    for (uint32_t i = 0; i < o->nodes_count && (status == 0 || status == 424 || status == 503); i++) {
        node = nodes_at(o, i);
        if (strcmp(node.text, o->node.text) == 0) continue;
        output_error(out, "retrying on %s", node.text);
        status = 0;
        response = ask(o, out, &q);
    }
    if (status == 404) output_error(out, "%s has no ledger; upgrade it", node.text);
    return response;
}

static void print_status(struct output *out, json_t *response, const struct ledger_page *page)
{
    const char *when_full = ask_text(response, "when_full");
    const int64_t waiting_max = json_integer_value(json_object_get(response, "waiting_max"));
    if (out->json) {
        (void)json_object_del(response, "rows"); /* empty, if present */
        output_json(out, response);
        return;
    }
    output_line(out, "ledger: %s", page->is_enabled ? "enabled" : "disabled");
    if (!page->is_enabled && page->waiting == 0) return;
    if (when_full) output_line(out, "when full: %s", when_full);
    output_line(out, "waiting rows: %" PRId64 " of at most %" PRId64, page->waiting, waiting_max);
    if (page->oldest_ms != INT64_MAX) output_line(out, "oldest row: %s", database_time(page->oldest_ms).text);
    output_line(out, "consumer: %s", page->consumer ? page->consumer : "none");
}

/* Prints the response and releases it. Its `consumer` is then no longer valid. */
static int report(const struct options *o, struct output *out, json_t *response, struct ledger_page *ret_page)
{
    if (!response) return EXIT_FAILED;
    const bool is_valid = ledger_page_read(response, ret_page);
    if (is_valid) print_status(out, response, ret_page);
    json_decref(response);
    return is_valid ? EXIT_OK : ask_report_unexpected(out, &o->node);
}

static json_t *put_settings(const struct options *o, const struct output *out, bool is_enabled)
{
    json_t *body = json_pack("{s:b,s:s*}", "enabled", is_enabled, "when_full", o->flags.when_full);
    json_t *response =
        ask_any_node(o, out, (struct question){ .method = "PUT", .path = body ? "/v1/ledger" : NULL, .body = body });
    json_decref(body);
    return response;
}

static int enable_shard(const struct options *o, struct output *out, void *context)
{
    (void)context;
    return report(o, out, put_settings(o, out, true), &(struct ledger_page){ 0 });
}

static int disable_shard(const struct options *o, struct output *out, void *context)
{
    (void)context;
    struct ledger_page page = { 0 };
    json_t *response = put_settings(o, out, false);
    if (response && o->flags.discard) {
        json_decref(response);
        const struct question q = { .method = "DELETE", .path = "/v1/ledger", .timeout_ms = DISCARD_TIMEOUT_MS };
        response = ask_done(o, out, &q) ? ask(o, out, &(struct question){ .path = "/v1/ledger?limit=0" }) : NULL;
    }
    const int status = report(o, out, response, &page);
    if (page.waiting > 0)
        output_error(out, "%" PRId64 " row%s still in memory; run quipu ledger export, or disable --discard",
                     page.waiting, page.waiting == 1 ? " is" : "s are");
    return status;
}

static bool read_max_age(const struct options *o, int64_t *ret_ms)
{
    *ret_ms = MAX_AGE_MS_DEFAULT;
    return !o->flags.max_age || spelling_duration(bytes_of_text(o->flags.max_age), ret_ms) == ERR_OK;
}

/* Returns whether there is a warning. */
static bool warn(const struct options *o, const struct output *out, const struct ledger_page *page, int64_t waiting_max)
{
    char name[48];
    int64_t max_age_ms;
    REQUIRE(read_max_age(o, &max_age_ms));
    snprintf(name, sizeof name, "the ledger%s%s", o->shard ? " of shard " : "", o->shard ? o->shard->range : "");
    const int64_t age_ms =
        page->oldest_ms >= 0 && page->oldest_ms < page->time_ms ? page->time_ms - page->oldest_ms : 0;
    const bool is_late = age_ms > max_age_ms, is_filling = page->waiting > waiting_max / 4;
    if (!page->is_enabled && o->check) output_error(out, "warning: %s is not enabled; run quipu ledger enable", name);
    if (is_late)
        output_error(out, "warning: a row of %s has waited for %" PRId64 " s; check that quipu ledger export runs",
                     name, age_ms / 1000);
    if (is_filling)
        output_error(out, "warning: %s is %s; check that quipu ledger export runs", name,
                     page->waiting >= waiting_max ? "full" : "over a quarter full");
    return !page->is_enabled || is_late || is_filling;
}

static int show_shard(const struct options *o, struct output *out, void *context)
{
    (void)context;
    struct ledger_page page = { 0 };
    json_t *response = ask_any_node(o, out, (struct question){ .path = "/v1/ledger?limit=0" });
    const int64_t waiting_max = json_integer_value(json_object_get(response, "waiting_max"));
    const int status = report(o, out, response, &page);
    return status == EXIT_OK && warn(o, out, &page, waiting_max) && o->check ? EXIT_FAILED : status;
}

int ledger_enable(const struct options *o, struct output *out, const struct ledger_operands *operands)
{
    (void)operands;
    const char *policy = o->flags.when_full;
    if (!policy || strcmp(policy, "summarize") == 0 || strcmp(policy, "refuse") == 0)
        return fan_out_reports(o, out, enable_shard, "enabled");
    output_refuse(out, "--when-full", policy, "refuse or summarize");
    return EXIT_USAGE;
}

int ledger_disable(const struct options *o, struct output *out, const struct ledger_operands *operands)
{
    (void)operands;
    return fan_out_reports(o, out, disable_shard, NULL);
}

int ledger_show_status(const struct options *o, struct output *out, const struct ledger_operands *operands)
{
    (void)operands;
    if (read_max_age(o, &(int64_t){ 0 })) return fan_out_reports(o, out, show_shard, "enabled");
    output_refuse(out, "--max-age", o->flags.max_age, "a duration such as 90s or 2h");
    return EXIT_USAGE;
}
