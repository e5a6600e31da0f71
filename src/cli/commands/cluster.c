/* SPDX-License-Identifier: Apache-2.0 */
/* The membership subcommands: peers, join, forget, leave. */
#include "cli/ask.h"
#include "cli/commands/voters.h"
#include "cli/dispatch.h"
#include "cli/fan_out.h"
#include "config/spelling.h"
#include "os/clock.h"

#include <inttypes.h>
#include <uv.h>

#define JOIN_WAIT_MS 5000u
#define JOIN_POLL_MS 50u

/* Prints an array of node IDs, as JSON or one per line. */
static int show_nodes(const struct options *o, struct output *out, const json_t *nodes)
{
    size_t count = json_array_size(nodes);
    if (!json_is_array(nodes)) return ask_report_unexpected(out, &o->node);
    for (size_t i = 0; i < count; i++) {
        if (!json_is_string(json_array_get(nodes, i))) return ask_report_unexpected(out, &o->node);
    }
    if (o->json) {
        output_json(out, nodes);
        return EXIT_OK;
    }
    for (size_t i = 0; i < count; i++) {
        const json_t *node = json_array_get(nodes, i);
        output_shown(out, bytes_of(json_string_value(node), json_string_length(node)));
        buffer_text(&out->text, "\n");
    }
    return EXIT_OK;
}

int subcommand_peers(const struct options *o, struct output *out)
{
    json_t *nodes = ask(o, out, &(struct question){ .path = "/peers" });
    const int status = nodes ? show_nodes(o, out, nodes) : EXIT_FAILED;
    json_decref(nodes);
    return status;
}

static const json_t *find_by(const json_t *objects, const char *field, const char *text)
{
    for (size_t i = 0; i < json_array_size(objects); i++) {
        if (ask_text_is(json_array_get(objects, i), field, text)) return json_array_get(objects, i);
    }
    return NULL;
}

static bool is_joined(const json_t *contact)
{
    return ask_text_is(contact, "state", "connected") || ask_text_is(contact, "state", "self");
}

static int report_join(const struct output *out, const char *address, const json_t *contact)
{
    if (is_joined(contact)) return EXIT_OK;
    const char *error = ask_text(contact, "error");
    if (!error || !error[0]) error = "no response";
    if (ask_text_is(contact, "state", "refused"))
        output_error(out, "cannot join %s: %s", address, error);
    else
        output_error(out, "%s is not joined yet: %s; the node will retry a few times", address, error);
    return EXIT_FAILED;
}

/* Waits while the address is unreachable, since its node may be starting. A refusal ends the wait, unless the node had
 * dialled the address before: it may then be the outcome of an earlier attempt. */
static int await_join(const struct options *o, const struct output *out, const char *address, bool was_dialled)
{
    const uint64_t until_ms = clock_ms() + JOIN_WAIT_MS;
    int status = EXIT_OK;
    for (bool waits = true; waits;) {
        uv_sleep(JOIN_POLL_MS);
        json_t *cluster = ask(o, out, &(struct question){ .path = "/v1/cluster" });
        if (!cluster) return EXIT_FAILED;
        const json_t *contact = find_by(json_object_get(cluster, "contacts"), "address", address);
        const bool is_other = !ask_text_is(cluster, "node", address);
        const bool is_pending = was_dialled || !ask_text_is(contact, "state", "refused");
        waits = is_other && !is_joined(contact) && is_pending && clock_ms() < until_ms;
        if (is_other && !waits) status = report_join(out, address, contact);
        json_decref(cluster);
    }
    return status;
}

int subcommand_join(const struct options *o, struct output *out)
{
    struct typed_address other;
    char shown[72];
    if (spelling_address(bytes_of_text(o->words[0]), 0, &other) != ERR_OK) {
        spelling_show(o->words[0], shown, sizeof shown);
        return output_usage_error(out, "\"%s\" is invalid; allowed: " ENDPOINT_ALLOWED, shown);
    }
    const char *address = other.endpoint.text;
    json_t *before = ask(o, out, &(struct question){ .path = "/v1/cluster" });
    if (!before) return EXIT_FAILED;
    const bool was_dialled = find_by(json_object_get(before, "contacts"), "address", address) != NULL;
    json_decref(before);
    json_t *body = json_pack("{s:s}", "id", address);
    const struct question q = { .method = "POST", .path = body ? "/join" : NULL, .body = body };
    json_t *peers = ask(o, out, &q);
    json_decref(body);
    if (!peers) return EXIT_FAILED;
    const int status =
        json_is_array(peers) ? await_join(o, out, address, was_dialled) : ask_report_unexpected(out, &o->node);
    json_decref(peers);
    return status == EXIT_OK ? subcommand_peers(o, out) : status;
}

/* Forget and leave */

#define LEAVE_TIMEOUT_MS 15000 /* the node itself gives its peers ten seconds */
#define LEAVER_WAIT_MS 3000u
#define LEAVER_PROBE_MS 500u

static int show_removed(const struct options *o, struct output *out, const char *node)
{
    if (o->json)
        output_json_new(out, json_pack("{s:s,s:s}", "node", node, "state", "left"));
    else
        output_line(out, "%s is no longer a member", node);
    return EXIT_OK;
}

/* Every shard is asked, because the member may already have been taken out of the map. */
static int forget_member(const struct options *o, struct output *out, void *context)
{
    bool *is_forgotten = context, is_elsewhere = false;
    if (*is_forgotten) return EXIT_OK;
    const struct question q = { .method = "DELETE",
                                .path = "/v1/cluster/members/",
                                .name = o->words[0],
                                .suffix = o->flags.override_vote ? "?override_vote=true" : NULL,
                                .missing = o->shard ? &is_elsewhere : NULL };
    *is_forgotten = ask_done(o, out, &q);
    if (!*is_forgotten) return is_elsewhere ? EXIT_OK : EXIT_FAILED;
    json_t *cluster = ask_quietly(&o->node, &o->caller, "/v1/cluster", CLIENT_TIMEOUT_MS, NULL);
    voters_warn_of_forgotten(out, cluster);
    json_decref(cluster);
    return EXIT_OK;
}

int subcommand_forget(const struct options *o, struct output *out)
{
    if (o->words[0][0] == '\0') return output_usage_error(out, "NODE is empty; give a node ID from quipu status");
    bool is_forgotten = false;
    if (fan_out(o, out, FAN_OUT_ALL, forget_member, &is_forgotten) == EXIT_OK && !is_forgotten)
        output_error(out, "no shard has the member %s; give a node ID from quipu status", o->words[0]);
    return is_forgotten ? show_removed(o, out, o->words[0]) : EXIT_FAILED;
}

/* The ID, in `before`, of the only member that has left since; or NULL. */
static const char *find_leaver(const json_t *before, const json_t *after)
{
    const char *leaver = NULL;
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(before); i++) {
        const char *node = ask_text(json_array_get(before, i), "node");
        if (!node || ask_text_is(json_array_get(before, i), "state", "left")) continue;
        if (ask_text_is(find_by(after, "node", node), "state", "left") && count++ == 0) leaver = node;
    }
    return count == 1 ? leaver : NULL;
}

/* A load balancer may have passed the leave to another node than the one that reported `members`. So this asks who has
 * left, alternately at the given address and at the members' own, of which only one kind may be reachable. */
static const char *identify_leaver(const struct options *o, const struct output *out, const json_t *members)
{
    const uint64_t until_ms = clock_ms() + LEAVER_WAIT_MS;
    for (size_t i = 0; json_array_size(members) > 0 && clock_ms() < until_ms; i++) {
        const char *node = ask_text(json_array_get(members, i / 2 % json_array_size(members)), "node");
        struct endpoint asked;
        if (i % 2 == 0 || !node || endpoint_parse(bytes_of_text(node), &asked) != ERR_OK) asked = o->node;
        json_t *cluster = ask_quietly(&asked, &o->caller, "/v1/cluster", LEAVER_PROBE_MS, NULL);
        const char *leaver = find_leaver(members, json_object_get(cluster, "members"));
        json_decref(cluster);
        if (leaver) return leaver;
        uv_sleep(JOIN_POLL_MS);
    }
    output_error(out, "warning: cannot tell which node behind %s has left; check quipu status", o->node.text);
    return o->node.text;
}

int subcommand_leave(const struct options *o, struct output *out)
{
    struct question q = { .method = "POST",
                          .path = "/v1/cluster/leave",
                          .timeout_ms = LEAVE_TIMEOUT_MS,
                          .indeterminate_hint =
                              "the node may or may not have left; check quipu status on another node" };
    json_t *cluster = ask_quietly(&o->node, &o->caller, "/v1/cluster", CLIENT_TIMEOUT_MS, NULL);
    voters_warn_of_leave(out, cluster);
    int status = EXIT_FAILED;
    if (ask_done(o, out, &q)) {
        const bool is_own = !cluster || ask_text_is(cluster, "node", o->node.text);
        status =
            show_removed(o, out, is_own ? o->node.text : identify_leaver(o, out, json_object_get(cluster, "members")));
    }
    json_decref(cluster);
    return status;
}
