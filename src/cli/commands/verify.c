/* SPDX-License-Identifier: Apache-2.0 */
/* quipu verify: gets the member list from one node, then compares the digests of all members' counters. */
#include "cli/ask.h"
#include "cli/commands/status.h"
#include "cli/dispatch.h"
#include "cli/fan_out.h"
#include "cli/shard_set.h"
#include "os/clock.h"
#include "os/text.h"

#include <inttypes.h>
#include <string.h>

#define DIGEST_TIMEOUT_MS 60000 /* a node scans all its counters to compute it */
#define PROBE_TIMEOUT_MS 1000
#define MEMBERS_COUNT_MAX 1024
#define PROGRESS_AFTER_MS 1000
#define PROGRESS_BYTES 160

struct verify {
    const struct options *o;
    struct output *out;
    const json_t *cluster; /* as the node of --node reported it */
    struct sheet sheet;
    json_t *members; /* for the JSON output */
    char digest[64]; /* the first one received; the others are compared with it */
    uint32_t asked, answered, different;
    size_t members_done, members_count; /* for the progress line */
    const char *node;                   /* the one being queried */
};

static bool digest_is_valid(const char *digest)
{
    size_t len = digest ? strlen(digest) : 0;
    return len > 0 && len < sizeof((struct verify *)0)->digest && strspn(digest, "0123456789abcdef") == len;
}

/* Records a member's result. A NULL digest means no valid response. */
static void record_digest(struct verify *v, const char *node, const char *digest, int64_t counters)
{
    bool equal = digest && (v->answered == 0 || strcmp(digest, v->digest) == 0);
    if (digest && v->answered == 0) memcpy(v->digest, digest, strlen(digest) + 1);
    v->asked++;
    v->answered += digest != NULL;
    v->different += digest && !equal;
    sheet_cell(&v->sheet, bytes_of_text(node), COLOUR_NONE);
    sheet_printf(&v->sheet, equal ? COLOUR_GOOD : COLOUR_BAD, "%s", digest ? digest : "no answer");
    if (digest)
        sheet_printf(&v->sheet, COLOUR_NONE, "%" PRId64, counters);
    else
        sheet_printf(&v->sheet, COLOUR_NONE, "-");
    json_t *member = digest ? json_pack("{s:s,s:s,s:I}", "node", node, "digest", digest, "counters", counters)
                            : json_pack("{s:s,s:n,s:n}", "node", node, "digest", "counters");
    if (json_array_append_new(v->members, member) != 0) v->out->text.failed = true;
}

/* A hung node blocks for the whole timeout that a large one needs, so show which node is awaited. */
static bool show_waiting(void *context, uint32_t waited_s)
{
    const struct verify *v = context;
    char text[PROGRESS_BYTES];
    snprintf(text, sizeof text, "queried %zu of %zu members; waiting for %s (%" PRIu32 " s)", v->members_done,
             v->members_count, text_brief(v->node).text, waited_s);
    output_progress(text);
    return true;
}

/* For the node behind --node, if its advertised address does not lead to it from here. The advertised one comes first
 * because --node may be a load balancer, which would pass the next request to another member. */
static bool needs_given_address(const struct verify *v, const char *node, const struct endpoint *advertised)
{
    if (!ask_text_is(v->cluster, "node", node) || strcmp(advertised->text, v->o->node.text) == 0) return false;
    json_t *report = ask_quietly(advertised, &v->o->caller, "/v1/cluster", PROBE_TIMEOUT_MS, NULL);
    const bool is_unreachable = !report || (ask_text(report, "node") && !ask_text_is(report, "node", node));
    json_decref(report);
    return is_unreachable;
}

static void ask_digest(struct verify *v, const char *node)
{
    struct endpoint endpoint;
    int64_t counters = 0;
    json_t *answer = NULL;
    if (endpoint_parse(bytes_of_text(node), &endpoint) != ERR_OK) {
        output_error(v->out, "a member's node ID is not a valid address: %s", node);
    } else {
        if (needs_given_address(v, node, &endpoint)) endpoint = v->o->node;
        struct question q = { .node = &endpoint,
                              .path = "/v1/verify",
                              .timeout_ms = DIGEST_TIMEOUT_MS,
                              .waiting = show_waiting,
                              .context = v };
        v->node = node;
        answer = ask(v->o, v->out, &q);
    }
    const char *digest = ask_text(answer, "digest");
    bool valid = digest_is_valid(digest) && ask_integer(answer, "counters", &counters);
    if (answer && !valid) ask_report_unexpected(v->out, &endpoint);
    record_digest(v, node, valid ? digest : NULL, counters);
    json_decref(answer);
}

static void show_progress(const struct verify *v, uint64_t began_ms)
{
    char text[PROGRESS_BYTES];
    if (clock_ms() - began_ms <= PROGRESS_AFTER_MS) return;
    snprintf(text, sizeof text, "queried %zu of %zu members", v->members_done, v->members_count);
    output_progress(text);
}

static void ask_all(struct verify *v, const json_t *members)
{
    const uint64_t began_ms = clock_ms();
    v->members_count = json_array_size(members);
    for (; v->members_done < v->members_count; v->members_done++) {
        const json_t *member = json_array_get(members, v->members_done);
        show_progress(v, began_ms);
        const char *node = ask_text(member, "node");
        if (node && !ask_text_is(member, "state", "left")) ask_digest(v, node);
    }
    output_progress(NULL);
}

static int show_verdict(struct verify *v)
{
    bool equal = v->asked > 0 && v->answered == v->asked && v->different == 0;
    if (v->answered > 0 && v->answered < v->asked)
        output_error(v->out, "verify must reach every member at its own address; a load balancer is not enough");
    sheet_end(&v->sheet, v->out);
    struct buffer *text = &v->out->text;
    if (v->o->json)
        output_json_new(v->out, json_pack("{s:b,s:O}", "equal", equal, "members", v->members));
    else if (equal && v->asked == 1)
        buffer_text(text, "equal: the node is the only member\n");
    else if (equal)
        buffer_printf(text, "equal: %" PRIu32 " members show the same\n", v->asked);
    else if (v->different > 0)
        buffer_text(text, "not equal (writes under way make a difference for a moment)\n");
    else
        buffer_printf(text, "not known: %" PRIu32 " of %" PRIu32 " member%s answered\n", v->answered, v->asked,
                      output_plural(v->asked));
    return equal ? EXIT_OK : EXIT_FAILED;
}

static int verify_members(const struct options *o, struct output *out, void *context)
{
    (void)context;
    int status = EXIT_FAILED;
    json_t *cluster = ask(o, out, &(struct question){ .path = "/v1/cluster" });
    const json_t *members = json_object_get(cluster, "members");
    struct verify v = { .o = o, .out = out, .cluster = cluster, .sheet.titles = { "NODE", "DIGEST", "COUNTERS" } };
    if (cluster && (!json_is_array(members) || json_array_size(members) > MEMBERS_COUNT_MAX)) {
        status = ask_report_unexpected(out, &o->node);
    } else if (cluster) {
        v.members = json_array();
        ask_all(&v, members);
        status = show_verdict(&v);
        if (status_warn(out, cluster) && o->check) status = EXIT_FAILED;
        json_decref(v.members);
    }
    json_decref(cluster);
    return status;
}

int subcommand_verify(const struct options *o, struct output *out)
{
    const int status = fan_out_reports(o, out, verify_members, "equal");
    if (spans_shards(o) && !o->json)
        buffer_printf(&out->text, "\n%s %zu shards are verified\n", status == EXIT_OK ? "equal: all" : "not all",
                      shard_count(o));
    return status;
}
