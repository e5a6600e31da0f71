/* SPDX-License-Identifier: Apache-2.0 */
/* quipu bench: measures a node's increment throughput and the replication lag. A node's entries replicate in order, so
 * a member that shows one last increment has caught up with all earlier ones. */
#include "cli/ask.h"
#include "cli/commands/load.h"
#include "cli/dispatch.h"
#include "cli/shard_set.h"
#include "os/clock.h"
#include "os/text.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LAG_PATH "/v1/counters/quipu-bench:%slag"
#define LAG_PROBES 20u
#define LAG_MS_MAX 60000u

struct bench {
    const struct options *o;
    struct output *out;
    struct load_options load;
    struct load_result result;
    struct sheet members;
    json_t *members_json;
};

/* Options */

/* Leaves *value unchanged if the option was not given. False after a message. */
static bool read_number(const struct output *out, const char *name, const char *text, uint32_t max, uint32_t *value)
{
    if (!text) return true;
    char allowed[32], *end = NULL;
    const uint64_t number = strtoull(text, &end, 10);
    snprintf(allowed, sizeof allowed, "1 to %" PRIu32, max);
    if (text[0] < '0' || text[0] > '9' || *end != '\0' || number < 1 || number > max)
        return output_refuse(out, name, text, allowed);
    *value = (uint32_t)number;
    return true;
}

static bool read_words(struct bench *b)
{
    for (char **word = b->o->words; *word; word++) {
        if (strcmp(*word, "http") != 0 && strcmp(*word, "resp") != 0)
            return output_refuse(b->out, "unknown protocol", *word, "http, resp");
        b->load.protocol = strcmp(*word, "http") == 0 ? LOAD_HTTP : LOAD_RESP;
    }
    if (b->o->words_count > 1) output_error(b->out, "warning: only the last protocol is measured");
    const struct option_flags *flags = &b->o->flags;
    uint32_t counters = 1000;
    b->load.connections = 50;
    b->load.pipeline = 1;
    b->load.seconds = 5;
    const bool are_valid = read_number(b->out, "--connections", flags->connections, 10000, &b->load.connections) &&
                           read_number(b->out, "--pipeline", flags->pipeline, 10000, &b->load.pipeline) &&
                           read_number(b->out, "--counters", flags->counters, 1000000000, &counters) &&
                           read_number(b->out, "--seconds", flags->seconds, 86400, &b->load.seconds);
    b->load.counters = counters;
    return are_valid;
}

/* The load */

static double per_second(const struct load_result *r)
{
    return r->took_us > 0 ? (double)r->counted * 1e6 / (double)r->took_us : 0;
}

static uint64_t percentile_us(const struct load_result *r, double percent)
{
    /* The histogram gives a bucket's upper bound, which may exceed the maximum. */
    return lesser(histogram_percentile(&r->latency, percent), r->worst_us);
}

static void show_progress(void *context, const struct load_result *so_far)
{
    const struct bench *b = context;
    char text[128];
    snprintf(text, sizeof text, "%" PRIu64 " of %u s: %.0f increments per second, p99 %.2f ms",
             so_far->took_us / 1000000, b->load.seconds, per_second(so_far), (double)percentile_us(so_far, 99) / 1000);
    output_progress(text);
}

static bool run_load(struct bench *b, struct load_result *ret_result)
{
    struct failure failure;
    enum err err = load_run(&b->load, ret_result, &failure);
    output_progress(NULL);
    return err == ERR_OK || output_error(b->out, "%s", err == ERR_IO ? failure.text : err_text(err));
}

/* Replication lag */

static bool ask_value(struct bench *b, const struct endpoint *node, bool counts, int64_t *ret_value)
{
    bool missing = false;
    char path[96];
    /* At a higher level, the read would fetch the write instead of waiting for it to replicate. */
    snprintf(path, sizeof path, LAG_PATH "%s?consistency=local", b->load.tag, counts ? "/increment" : "");
    const struct question q = {
        .node = node, .method = counts ? "POST" : "GET", .path = path, .missing = counts ? NULL : &missing
    };
    json_t *answer = ask(b->o, b->out, &q);
    const bool has_value = answer && ask_integer(answer, "value", ret_value);
    json_decref(answer);
    if (missing) *ret_value = INT64_MIN;
    return has_value || missing;
}

/* Increments on the node under test and polls the member until it shows the value. The time is an upper bound, since it
 * includes the polling. False after a message. */
static bool probe(struct bench *b, const struct endpoint *member, uint64_t *ret_us)
{
    int64_t wanted = 0, value = 0;
    if (!ask_value(b, &b->o->node, true, &wanted)) return false;
    const uint64_t began = clock_us();
    do {
        if (!ask_value(b, member, false, &value)) return false;
        *ret_us = clock_us() - began;
        if (value >= wanted) return true;
    } while (*ret_us < LAG_MS_MAX * 1000);
    return output_error(b->out, "%s has not caught up within %u s", member->text, LAG_MS_MAX / 1000);
}

static bool probe_member(struct bench *b, const char *node)
{
    struct endpoint member;
    struct histogram lags = { 0 };
    uint64_t caught_up = 0, lag = 0;
    if (endpoint_parse(bytes_of_text(node), &member) != ERR_OK || !probe(b, &member, &caught_up)) return false;
    for (uint32_t i = 0; i < LAG_PROBES; i++) {
        if (!probe(b, &member, &lag)) return false;
        histogram_add(&lags, lag);
    }
    const uint64_t median = histogram_percentile(&lags, 50), max = histogram_percentile(&lags, 100);
    sheet_cell(&b->members, bytes_of_text(node), COLOUR_NONE);
    sheet_printf(&b->members, COLOUR_NONE, "%.1f ms", (double)caught_up / 1000);
    sheet_printf(&b->members, COLOUR_NONE, "%.1f ms", (double)median / 1000);
    sheet_printf(&b->members, COLOUR_NONE, "%.1f ms", (double)max / 1000);
    json_t *row = json_pack("{s:s,s:I,s:I,s:I}", "node", node, "caught_up_us", (json_int_t)caught_up, "visible_p50_us",
                            (json_int_t)median, "visible_max_us", (json_int_t)max);
    if (json_array_append_new(b->members_json, row) != 0) b->out->text.failed = true;
    return true;
}

static bool probe_members(struct bench *b)
{
    bool ok = true;
    json_t *cluster = ask(b->o, b->out, &(struct question){ .path = "/v1/cluster" });
    const char *self = ask_text(cluster, "node");
    const json_t *members = json_object_get(cluster, "members");
    for (size_t i = 0; ok && self && i < json_array_size(members); i++) {
        const char *node = ask_text(json_array_get(members, i), "node");
        if (node && strcmp(node, self) != 0 && ask_text_is(json_array_get(members, i), "state", "alive"))
            ok = probe_member(b, node);
    }
    if (cluster && !self) (void)ask_report_unexpected(b->out, &b->o->node);
    ok &= self != NULL;
    json_decref(cluster);
    return ok;
}

/* Results */

static const struct {
    const char *name;
    double percent;
} percentiles[] = { { "p50", 50 }, { "p90", 90 }, { "p99", 99 }, { "p99.9", 99.9 }, { "max", 100 } };

static void show_json(struct bench *b)
{
    const struct load_result *r = &b->result;
    json_t *latency = json_object();
    for (size_t i = 0; i < sizeof percentiles / sizeof *percentiles; i++) {
        const json_int_t us = (json_int_t)percentile_us(r, percentiles[i].percent);
        if (json_object_set_new(latency, percentiles[i].name, json_integer(us)) != 0) b->out->text.failed = true;
    }
    json_t *all = json_pack("{s:s,s:I,s:I,s:I,s:o,s:O}", "protocol", b->load.protocol == LOAD_HTTP ? "http" : "resp",
                            "increments", (json_int_t)r->counted, "refused", (json_int_t)r->refused, "per_second",
                            (json_int_t)per_second(r), "latency_us", latency, "members", b->members_json);
    output_json_new(b->out, all);
}

static void show_table(struct bench *b)
{
    const struct load_result *r = &b->result;
    struct sheet latency = { .titles = { "LATENCY", "MS" } };
    buffer_printf(&b->out->text,
                  "%" PRIu64 " increments in %.1f s: %.0f per second\n%s, %u connection%s, pipeline %u, %" PRIu64
                  " counter%s\n",
                  r->counted, (double)r->took_us / 1e6, per_second(r), b->load.protocol == LOAD_HTTP ? "HTTP" : "RESP",
                  b->load.connections, output_plural(b->load.connections), b->load.pipeline, b->load.counters,
                  output_plural(b->load.counters));
    for (size_t i = 0; i < sizeof percentiles / sizeof *percentiles; i++) {
        sheet_cell(&latency, bytes_of_text(percentiles[i].name), COLOUR_NONE);
        sheet_printf(&latency, COLOUR_NONE, "%.2f", (double)percentile_us(r, percentiles[i].percent) / 1000);
    }
    sheet_end(&latency, b->out);
    if (json_array_size(b->members_json) > 0)
        sheet_flush(&b->members, b->out);
    else
        buffer_text(&b->out->text, "the node has no connected peers\n");
}

/* False after a message. */
static bool delete_all(struct bench *b)
{
    struct load_result deleted;
    bool missing = false;
    char path[64];
    snprintf(path, sizeof path, LAG_PATH, b->load.tag);
    const struct question q = { .method = "DELETE", .path = path, .missing = &missing };
    b->load.deletes = true;
    b->load.tick = NULL;
    return run_load(b, &deleted) && (ask_done(b->o, b->out, &q) || missing);
}

/* Restricts the benchmark to the node's shard, if the cluster has several. False after a message. */
static bool select_own_shard(struct bench *b, struct options *ret_shard)
{
    size_t own = 0;
    if (!ask_shards(b->o, b->out, 0)) return false;
    if (!spans_shards(b->o)) return true;
    while (own + 1 < shard_count(b->o) && !b->o->shards->items[own].is_own) own++;
    if (!ask_select_shard(b->o, b->out, own, ret_shard)) return false;
    for (uint32_t number = 0; number == 0 || shard_of_key(b->o, bytes_of_text(b->load.tag)) != own; number++)
        snprintf(b->load.tag, sizeof b->load.tag, "{%" PRIu32 "}", number);
    output_error(b->out, "measuring only shard %s, on %s", ret_shard->shard->range, ret_shard->node.text);
    b->o = ret_shard;
    b->load.node = &ret_shard->node;
    return true;
}

int subcommand_bench(const struct options *o, struct output *out)
{
    struct bench b = { .o = o, .out = out, .members.titles = { "MEMBER", "CAUGHT UP", "LAG P50", "LAG MAX" } };
    b.load = (struct load_options){ .node = &o->node, .caller = &o->caller, .context = &b };
    if (!read_words(&b)) return EXIT_USAGE;
    if (o->caller.tls)
        return output_usage_error(out,
                                  "TLS is not supported; omit --tls and use a node that accepts plaintext clients");
    struct options shard;
    if (!select_own_shard(&b, &shard)) return EXIT_FAILED;
    b.load.tick = show_progress;
    bool ok = run_load(&b, &b.result);
    b.members_json = json_array();
    ok = ok && probe_members(&b);
    if (ok && o->json)
        show_json(&b);
    else if (ok)
        show_table(&b);
    sheet_release(&b.members);
    json_decref(b.members_json);
    if (b.result.refused > 0) {
        char shown[128];
        text_show(bytes_of_text(b.result.refusal), shown, sizeof shown);
        output_error(out, "%" PRIu64 " increments were refused; first error: %s", b.result.refused, shown);
    }
    if (!o->flags.keep && ok) ok = delete_all(&b);
    return ok && b.result.refused == 0 ? EXIT_OK : EXIT_FAILED;
}
