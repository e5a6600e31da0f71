/* SPDX-License-Identifier: Apache-2.0 */
/* The status subcommand: the members as one node sees them, with the statistics that each one reports. */
#include "cli/commands/status.h"

#include "cli/ask.h"
#include "cli/commands/status_ledger.h"
#include "cli/commands/status_memory.h"
#include "cli/commands/voters.h"
#include "cli/dispatch.h"
#include "cli/fan_out.h"
#include "os/clock.h"

#include <inttypes.h>
#include <string.h>

#define MEMBER_TIMEOUT_MS 1000u
#define ALL_MEMBERS_MS 2000u /* no further member is asked after this */

static enum colour state_colour(const char *state)
{
    if (strcmp(state, "alive") == 0 || strcmp(state, "primary") == 0) return COLOUR_GOOD;
    return strcmp(state, "down") == 0 || strcmp(state, "left") == 0 ? COLOUR_BAD : COLOUR_WARN;
}

static void put_text(struct sheet *sheet, const json_t *member, const char *name)
{
    const char *text = ask_text(member, name);
    sheet_cell(sheet, bytes_of_text(text ? text : "-"), COLOUR_NONE);
}

/* Milliseconds may come with a fraction; 0 means that it is not known. */
static void put_rtt(struct sheet *sheet, const json_t *member)
{
    const json_t *rtt = json_object_get(member, "rtt_ms");
    double rtt_ms = json_number_value(rtt);
    if (!json_is_number(rtt) || !(rtt_ms > 0))
        sheet_printf(sheet, COLOUR_NONE, "-");
    else
        sheet_printf(sheet, COLOUR_NONE, "%.*f ms", rtt_ms < 10 ? 2 : 0, rtt_ms);
}

static void put_last_contact(struct sheet *sheet, const json_t *member, bool is_self)
{
    int64_t contact_ms = 0;
    if (is_self || json_is_false(json_object_get(member, "ever_heard")) ||
        !ask_integer(member, "last_heard_ms", &contact_ms))
        sheet_printf(sheet, COLOUR_NONE, "-");
    else if (contact_ms < 10000)
        sheet_printf(sheet, COLOUR_NONE, "%" PRId64 " ms ago", contact_ms);
    else
        sheet_printf(sheet, COLOUR_NONE, "%" PRId64 " s ago", contact_ms / 1000);
}

static void put_lag(struct sheet *sheet, const json_t *member, bool is_terminal)
{
    int64_t entries = 0, lag_ms = 0;
    if (!ask_integer(member, "lag_entries", &entries))
        sheet_printf(sheet, COLOUR_NONE, "-");
    else if (!ask_integer(member, "lag_ms", &lag_ms) || entries == 0)
        sheet_printf(sheet, COLOUR_NONE, "%" PRId64, entries);
    else if (is_terminal && lag_ms < 10000)
        sheet_printf(sheet, COLOUR_WARN, "%" PRId64 " ms", lag_ms);
    else if (is_terminal)
        sheet_printf(sheet, COLOUR_WARN, "%" PRId64 " s", lag_ms / 1000);
    else
        sheet_printf(sheet, COLOUR_WARN, "%" PRId64 " for %" PRId64 " ms", entries, lag_ms);
}

/* A terminal gets the routing state in place of "alive", and no ADDRESS, which repeats NODE. */
static const char *state_for_terminal(const json_t *member, const char *state)
{
    if (strcmp(state, "alive") != 0 || !json_object_get(member, "synced")) return state;
    if (!json_is_true(json_object_get(member, "synced"))) return "unsynced";
    return json_is_true(json_object_get(member, "primary")) ? "primary" : state;
}

static void put_member(struct sheet *sheet, const json_t *member, bool is_self, bool is_terminal, bool shows_voters)
{
    const char *node = ask_text(member, "node"), *state = ask_text(member, "state");
    if (!state) state = "-";
    if (is_terminal) state = state_for_terminal(member, state);
    sheet_cell(sheet, bytes_of_text(node ? node : "-"), is_self ? COLOUR_STRONG : COLOUR_NONE);
    sheet_cell(sheet, bytes_of_text(state), state_colour(state));
    if (shows_voters) sheet_cell(sheet, bytes_of_text(voters_include(member) ? "yes" : "no"), COLOUR_NONE);
    if (!is_terminal) put_text(sheet, member, "address");
    if (!is_terminal || ask_text_is(member, "state", "alive")) put_rtt(sheet, member);
    if (!is_terminal || !ask_text_is(member, "state", "alive")) put_last_contact(sheet, member, is_self);
    put_lag(sheet, member, is_terminal);
}

/* report: a member's own /v1/cluster, its entry in another's, or NULL. Piped output keeps the count of stored values,
 * for compatibility. */
static void put_figures(struct sheet *sheet, const json_t *report, bool is_terminal)
{
    int64_t number = 0;
    put_text(sheet, report, "version");
    if (ask_integer(report, is_terminal ? "keys" : "counters", &number))
        sheet_printf(sheet, COLOUR_NONE, "%" PRId64, number);
    else
        sheet_printf(sheet, COLOUR_NONE, "-");
    if (ask_integer(report, "memory_bytes", &number))
        sheet_printf(sheet, COLOUR_NONE, "%.0f MiB", (double)number / (1 << 20));
    else
        sheet_printf(sheet, COLOUR_NONE, "-");
}

static bool field_is_equal(const json_t *a, const json_t *b, const char *name)
{
    const json_t *value = json_object_get(a, name), *other = json_object_get(b, name);
    return value == other || json_equal(value, other);
}

static bool has_same_level(const json_t *a, const json_t *b)
{
    return field_is_equal(a, b, "consistency") && field_is_equal(a, b, "region");
}

/* For a terminal: a line for each level and region that occurs, with its members unless all agree. */
static void show_levels(struct output *out, const json_t *members)
{
    const size_t count = json_array_size(members);
    size_t reported = 0;
    for (size_t i = 0; i < count; i++) reported += ask_text(json_array_get(members, i), "consistency") != NULL;
    for (size_t i = 0; i < count; i++) {
        const json_t *first = json_array_get(members, i);
        const char *level = ask_text(first, "consistency"), *region = ask_text(first, "region");
        size_t earlier = 0, matching = 0;
        for (size_t k = 0; k < count; k++) {
            matching += has_same_level(first, json_array_get(members, k));
            if (k + 1 == i) earlier = matching;
        }
        if (!level || earlier > 0) continue;
        buffer_text(&out->text, "consistency ");
        output_shown(out, bytes_of_text(level));
        if (region) buffer_text(&out->text, ", region ");
        if (region) output_shown(out, bytes_of_text(region));
        for (size_t k = i; k < count && matching < reported; k++) {
            const char *node = ask_text(json_array_get(members, k), "node");
            if (!node || !has_same_level(first, json_array_get(members, k))) continue;
            buffer_text(&out->text, k == i ? ": " : ", ");
            output_shown(out, bytes_of_text(node));
        }
        buffer_text(&out->text, "\n");
    }
}

/* NULL if there is no answer, which is no error: an advertised address need not be reachable from here. */
static json_t *ask_member(const struct options *o, const json_t *member, struct failure *tls_refusal)
{
    const char *node = ask_text(member, "node");
    struct endpoint endpoint;
    if (!node || !ask_text_is(member, "state", "alive") || endpoint_parse(bytes_of_text(node), &endpoint) != ERR_OK)
        return NULL;
    struct failure failure;
    json_t *report = ask_quietly(&endpoint, &o->caller, "/v1/cluster", MEMBER_TIMEOUT_MS, &failure);
    if (failure.is_tls_refusal) *tls_refusal = failure;
    if (ask_text_is(report, "node", node)) return report;
    json_decref(report);
    return NULL;
}

/* An object with the reports of this node and of the members that answer in time, by name. NULL: out of memory. */
static json_t *ask_members(const struct options *o, json_t *cluster, struct failure *tls_refusal)
{
    const json_t *members = json_object_get(cluster, "members");
    const uint64_t until_ms = clock_ms() + ALL_MEMBERS_MS;
    const bool asks_peers = !o->json || o->check;
    json_t *reports = json_object();
    for (size_t i = 0; reports && i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        const char *node = ask_text(member, "node");
        json_t *report = NULL;
        if (node && ask_text_is(cluster, "node", node))
            report = json_incref(cluster);
        else if (asks_peers && clock_ms() < until_ms)
            report = ask_member(o, member, tls_refusal);
        if (report && json_object_set_new(reports, node, report) != 0) {
            json_decref(reports);
            return NULL;
        }
    }
    return reports;
}

static bool warn_of_clock(const struct output *out, const char *node, const json_t *report)
{
    const bool is_off = ask_text_is(report, "clock", "off");
    int64_t ahead_ms = 0;
    if (!ask_integer(report, is_off ? "clock_ahead_ms" : "clock_skew_ms", &ahead_ms) || ahead_ms == 0) return false;
    const char *effect = ask_text(report, "clock_effect");
    output_error(out, "the clock of %s is about %.0f s %s %s; check NTP", node,
                 (double)ahead_ms / (ahead_ms < 0 ? -1000 : 1000), ahead_ms < 0 ? "behind" : "ahead of",
                 effect ? effect : "its peers");
    return true;
}

static bool warn_of_limits(const struct output *out, const char *node, const json_t *report)
{
    const bool has_full_disk = json_is_true(json_object_get(report, "disk_full"));
    const bool has_high_memory = json_is_true(json_object_get(report, "memory_high"));
    const bool has_high_ids = json_is_true(json_object_get(report, "id_memory_high"));
    const bool has_high_connections = json_is_true(json_object_get(report, "connections_high"));
    const char *advice = ask_text(json_object_get(report, "memory"), "advice");
    const char *zone = ask_text(report, "missing_zone");
    if (zone) output_error(out, "%s lacks the time zone %s, which a budget uses; install or update tzdata", node, zone);
    if (has_full_disk) output_error(out, "the disk of %s is full, so it refuses writes", node);
    if (has_high_memory)
        output_error(out, "%s uses over 90 %% of --max-memory; at the limit it refuses new keys%s%s", node,
                     advice ? ". " : "", advice ? advice : "");
    if (has_high_ids)
        output_error(out,
                     "%s uses over 90 %% of --id-memory; at the limit it refuses new ids. Restore any absent member, "
                     "or restart each node with a larger --id-memory or a shorter --id-window-ms",
                     node);
    if (has_high_connections)
        output_error(out,
                     "%s uses over 90 %% of its client connections; at the limit it refuses new ones. Check the "
                     "clients' pool sizes and the node's open file limit",
                     node);
    return has_full_disk || has_high_memory || has_high_ids || has_high_connections || zone;
}

static bool warn_of_certificate(const struct output *out, const char *node, const json_t *report)
{
    static const struct {
        const char *state, *text;
    } problems[] = {
        { "expired", "has expired, so peers and clients refuse it; replace it" },
        { "not_yet_valid", "is not valid yet, so peers and clients refuse it; check its dates and the clock" },
        { "no_longer_trusted", "now fails against --tls-ca, so peers may be unable to reconnect; see that node's log" },
        { "reload_failed", "could not be reloaded; correct the TLS files that its log names before it restarts" },
    };
    if (ask_text_is(report, "certificate", "untrusted")) /* may be intended, so --check passes */
        output_error(out, "warning: the certificate of %s fails against --tls-ca; see that node's log", node);
    for (size_t i = 0; i < sizeof problems / sizeof *problems; i++) {
        if (!ask_text_is(report, "certificate", problems[i].state)) continue;
        output_error(out, "the certificate of %s %s", node, problems[i].text);
        return true;
    }
    return false;
}

static bool warn_of_relay(const struct output *out, const char *self, const char *node, const char *relay)
{
    if (!self || !relay) return false;
    output_error(out, "the link from %s to %s is broken or slow, and is relayed by %s", self, node, relay);
    return true;
}

/* Both ends report a relayed link, and status_warn has named those of the node `self`. */
static bool warn_of_other_relays(const struct output *out, const char *self, const char *node, const json_t *report)
{
    const json_t *members = json_object_get(report, "members");
    bool warned = false;
    for (size_t i = 0; i < json_array_size(members) && strcmp(node, self) != 0; i++) {
        const json_t *member = json_array_get(members, i);
        const char *peer = ask_text(member, "node");
        if (peer && strcmp(peer, self) != 0 && strcmp(node, peer) < 0)
            warned |= warn_of_relay(out, node, peer, ask_text(member, "relay"));
    }
    return warned;
}

/* One line for each other cluster. Two may run side by side on purpose, so --check passes. */
static void warn_of_foreign_nodes(const struct output *out, json_t *reports)
{
    json_t *shown = json_object(); /* if it is NULL, every node gets a line */
    for (void *at = json_object_iter(reports); at; at = json_object_iter_next(reports, at)) {
        const json_t *nodes = json_object_get(json_object_iter_value(at), "foreign_nodes");
        for (size_t i = 0; i < json_array_size(nodes); i++) {
            const json_t *foreign = json_array_get(nodes, i);
            const char *id = ask_text(foreign, "cluster_id"), *node = ask_text(foreign, "node");
            const char *error = ask_text(foreign, "error");
            if (!id || !node || !error || json_object_get(shown, id)) continue;
            output_error(out, "warning: %s refuses %s: %s", json_object_iter_key(at), node, error);
            (void)json_object_set_new(shown, id, json_true());
        }
    }
    json_decref(shown);
}

/* Only a member itself knows of its clock, its limits, its links and its clients' waits. self may be NULL. */
static bool warn_of_reports(const struct output *out, const char *self, json_t *reports)
{
    bool warned = false;
    for (void *at = json_object_iter(reports); at; at = json_object_iter_next(reports, at)) {
        const char *node = json_object_iter_key(at);
        const json_t *report = json_object_iter_value(at), *waits = json_object_get(report, "waits");
        warned |= warn_of_clock(out, node, report);
        warned |= warn_of_limits(out, node, report);
        warned |= warn_of_certificate(out, node, report);
        if (self) warned |= warn_of_other_relays(out, self, node, report);
        for (size_t i = 0; i < json_array_size(waits); i++) {
            const char *warning = ask_text(json_array_get(waits, i), "warning");
            if (warning) output_error(out, "%s", warning);
            warned |= warning != NULL;
        }
    }
    return warned;
}

/* A member with a bad certificate cannot report that itself. A proxy's certificate may come from another CA than the
 * members', so this applies only if one member has passed at its own address. */
static bool warn_of_tls_refusal(const struct options *o, const struct output *out, const json_t *cluster,
                                const struct failure *refusal)
{
    if (!refusal->is_tls_refusal || !ask_text_is(cluster, "node", o->node.text)) return false;
    output_error(out, "%s", refusal->text);
    return true;
}

/* A member's address need not be reachable from here, so the check fails only if the member is known to be unready. */
static bool warn_of_unasked(const struct output *out, const json_t *members, const json_t *reports)
{
    bool has_unready = false;
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        const char *node = ask_text(member, "node");
        if (!node || !ask_text_is(member, "state", "alive") || json_object_get(reports, node)) continue;
        output_error(out, "warning: cannot ask %s at its own address, so its memory, disk and clock are not checked",
                     node);
        if (!json_is_false(json_object_get(member, "ready"))) continue;
        output_error(out, "member %s is not ready; its /readyz gives the reason", node);
        has_unready = true;
    }
    return has_unready;
}

static bool warn_of_settings(const struct output *out, const char *node, const json_t *names)
{
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        if (name) output_error(out, "member %s has a different %s; it must be the same on all nodes", node, name);
    }
    return json_array_size(names) > 0;
}

static bool warn_of_disk(const struct output *out, const char *node, const json_t *member)
{
    const bool is_stuck = ask_text_is(member, "disk", "stuck");
    if (is_stuck) output_error(out, "the disk of %s is stuck, so clients are sent to the other members", node);
    if (ask_text_is(member, "disk", "slow")) /* one slow sync does not fail --check */
        output_error(out, "warning: the disk of %s is slow: a recent sync took a second or more", node);
    return is_stuck;
}

/* Each peer gets one line. The text of `waiting_for` starts with the peer's address and a comma. */
static bool warn_of_missing_peers(const struct output *out, const json_t *cluster)
{
    const json_t *contacts = json_object_get(cluster, "contacts");
    const char *awaited = ask_text(cluster, "waiting_for");
    bool warned = awaited != NULL;
    for (size_t i = 0; i < json_array_size(contacts); i++) {
        const json_t *contact = json_array_get(contacts, i);
        const char *address = ask_text(contact, "address"), *error = ask_text(contact, "error");
        if (!address || !error || !json_is_true(json_object_get(contact, "unreached"))) continue;
        const bool is_awaited =
            awaited && bytes_starts_with(bytes_of_text(awaited), address) && awaited[strlen(address)] == ',';
        output_error(out, "configured peer %s has not been reached: %s%s%s", address, error[0] ? error : "connecting",
                     is_awaited ? "; the node is waiting for " : "", is_awaited ? awaited : "");
        if (is_awaited) awaited = NULL;
        warned = true;
    }
    if (awaited) output_error(out, "the node does not know its cluster yet, and is waiting for %s", awaited);
    return warned;
}

/* Explains why a member is down. */
static void warn_of_refusal(const struct output *out, const json_t *contacts, const char *node)
{
    for (size_t i = 0; i < json_array_size(contacts); i++) {
        const json_t *contact = json_array_get(contacts, i);
        const char *error = ask_text(contact, "error");
        if (error && ask_text_is(contact, "address", node) && ask_text_is(contact, "state", "refused"))
            output_error(out, "the link with member %s was refused: %s", node, error);
    }
}

bool status_warn(const struct output *out, const json_t *cluster)
{
    const json_t *sync = json_object_get(cluster, "initial_sync");
    const char *state = ask_text(sync, "state");
    int64_t percent = 0;
    bool warned = state && strcmp(state, "idle") != 0 && ask_integer(sync, "percent", &percent);
    if (warned) output_error(out, "initial sync is %s: %" PRId64 " %% received", state, percent);
    warned |= warn_of_missing_peers(out, cluster);
    const json_t *members = json_object_get(cluster, "members");
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        const char *node = ask_text(member, "node");
        if (node && json_is_true(json_object_get(member, "excused")))
            output_error(out, "member %s is excused: memory is freed without it until it returns", node);
        if (node && ask_text_is(member, "state", "down"))
            warn_of_refusal(out, json_object_get(cluster, "contacts"), node);
        if (node) warned |= warn_of_relay(out, ask_text(cluster, "node"), node, ask_text(member, "relay"));
        if (node) warned |= warn_of_disk(out, node, member);
        if (node) warned |= warn_of_settings(out, node, json_object_get(member, "differing_settings"));
    }
    return warned;
}

static bool warn_of_unverified_usage(const struct output *out, const json_t *cluster)
{
    const json_t *range = json_object_get(cluster, "unverified_usage");
    const char *from = ask_text(range, "from"), *to = ask_text(range, "to");
    if (!from || !to) return false;
    /* Release 0.9.0 has neither field, and reports only duplicates. */
    if (!json_is_false(json_object_get(range, "may_count_twice")))
        output_error(out,
                     "budget steps or events that were resent from %s to %s may count twice, so that usage is not "
                     "complete; check the sums, then run quipu accept-usage",
                     from, to);
    if (json_is_true(json_object_get(range, "may_be_missing")))
        output_error(out,
                     "events that were sent to a lost member from %s to %s may be missing, so usage is not complete; "
                     "resend them or check the sums, then run quipu accept-usage",
                     from, to);
    return true;
}

static bool all_are_alive(const json_t *members)
{
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        if (!ask_text_is(member, "state", "alive") && !ask_text_is(member, "state", "left")) return false;
    }
    return true;
}

static int show_status(const struct options *o, struct output *out, const json_t *cluster, const json_t *reports)
{
    static const struct sheet piped = { .titles = { "NODE", "STATE", "ADDRESS", "RTT", "HEARD", "LAG", "VERSION",
                                                    "COUNTERS", "MEMORY" } };
    static const struct sheet terminal = { .titles = { "NODE", "STATE", "CONTACT", "LAG", "VERSION", "KEYS",
                                                       "MEMORY" } };
    static const struct sheet with_voters = { .titles = { "NODE", "STATE", "VOTER", "CONTACT", "LAG", "VERSION", "KEYS",
                                                          "MEMORY" } };
    const char *self = ask_text(cluster, "node"), *name = ask_text(cluster, "cluster");
    const char *replica = ask_text(cluster, "replica");
    const json_t *members = json_object_get(cluster, "members"), *member = NULL;
    if (!self || !name || !replica || !json_is_array(members)) return ask_report_unexpected(out, &o->node);
    if (out->table) {
        output_line(out, "node %s, cluster %s", self, name);
        if (ask_text(cluster, "cluster_id")) output_line(out, "cluster ID %s", ask_text(cluster, "cluster_id"));
        output_line(out, "replica %s", replica);
    } else {
        output_line(out, "node %s, cluster %s, replica %s", self, name, replica);
    }
    bool shows_voters = false;
    for (size_t i = 0; out->table && i < json_array_size(members); i++)
        shows_voters |= voters_include(json_array_get(members, i));
    struct sheet sheet = shows_voters ? with_voters : out->table ? terminal : piped;
    for (size_t i = 0; i < json_array_size(members); i++) {
        member = json_array_get(members, i);
        const bool is_self = ask_text_is(member, "node", self);
        put_member(&sheet, member, is_self, out->table, shows_voters);
        const char *node = ask_text(member, "node");
        const json_t *report = node ? json_object_get(reports, node) : NULL;
        put_figures(&sheet, report || !ask_text_is(member, "state", "alive") ? report : member, out->table);
    }
    sheet_end(&sheet, out);
    if (out->table) show_levels(out, members);
    if (out->table) voters_show(out, cluster);
    if (out->table) status_ledger_show(out, cluster);
    if (out->table) status_memory_show(out, cluster);
    return EXIT_OK;
}

static int report_status(const struct options *o, struct output *out, void *context)
{
    (void)context;
    int status = EXIT_FAILED;
    json_t *cluster = ask(o, out, &(struct question){ .path = "/v1/cluster" });
    struct failure tls_refusal = { 0 };
    json_t *reports = ask_members(o, cluster, &tls_refusal);
    if (!reports) {
        output_error(out, "out of memory");
    } else if (cluster && o->json && !json_is_object(cluster)) {
        status = ask_report_unexpected(out, &o->node);
    } else if (cluster && o->json) {
        output_json(out, cluster);
        status = EXIT_OK;
    } else if (cluster) {
        status = show_status(o, out, cluster, reports);
    }
    bool warned = status == EXIT_OK && status_warn(out, cluster);
    if (status == EXIT_OK) warned |= warn_of_reports(out, ask_text(cluster, "node"), reports);
    if (status == EXIT_OK) warn_of_foreign_nodes(out, reports);
    if (status == EXIT_OK) warned |= warn_of_tls_refusal(o, out, cluster, &tls_refusal);
    if (status == EXIT_OK) warned |= voters_warn(out, cluster, reports);
    if (status == EXIT_OK) warned |= warn_of_unverified_usage(out, cluster);
    if (status == EXIT_OK) warned |= status_ledger_warn(out, reports);
    if (status == EXIT_OK && o->check) warned |= warn_of_unasked(out, json_object_get(cluster, "members"), reports);
    if (o->check && (warned || !all_are_alive(json_object_get(cluster, "members")))) status = EXIT_FAILED;
    json_decref(reports);
    json_decref(cluster);
    return status;
}

int subcommand_status(const struct options *o, struct output *out)
{
    return fan_out_reports(o, out, report_status, NULL);
}
