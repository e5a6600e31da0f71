/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/commands/status_ledger.h"

#include "cli/ask.h"

#include <inttypes.h>

/* The alert rules have the same thresholds. */
#define AGE_MS_MAX 600000
#define USED_PERCENT_MAX 25

struct backlog {
    int64_t waiting, waiting_max, age_ms;
    bool is_enabled, refuses;
};

static bool read_backlog(const json_t *report, struct backlog *ret_backlog)
{
    const json_t *ledger = json_object_get(report, "ledger");
    struct backlog b = { .is_enabled = json_is_true(json_object_get(ledger, "enabled")),
                         .refuses = ask_text_is(ledger, "when_full", "refuse") };
    if (!ask_integer(ledger, "waiting", &b.waiting) || !ask_integer(ledger, "waiting_max", &b.waiting_max) ||
        !ask_integer(ledger, "oldest_age_ms", &b.age_ms))
        return false;
    *ret_backlog = b;
    return true;
}

static double used_percent(const struct backlog *b)
{
    if (b->waiting <= 0) return 0;
    return b->waiting_max > 0 ? 100 * (double)b->waiting / (double)b->waiting_max : 100;
}

void status_ledger_show(struct output *out, const json_t *cluster)
{
    struct backlog b;
    if (!read_backlog(cluster, &b)) return;
    buffer_printf(&out->text, "ledger: %s, %" PRId64 " of at most %" PRId64 " rows waiting",
                  b.is_enabled ? "enabled" : "disabled", b.waiting, b.waiting_max);
    if (b.waiting > 0) buffer_printf(&out->text, ", the oldest for %" PRId64 " s", b.age_ms / 1000);
    buffer_text(&out->text, "\n");
}

static void warn_of_size(const struct output *out, const char *node, const struct backlog *b)
{
    const char *effect = b->refuses ? "new charges are refused" : "costs get no row of their own";
    if (b->waiting >= b->waiting_max)
        output_error(out, "the ledger on %s is full with %" PRId64 " waiting rows, so %s; run quipu ledger export",
                     node, b->waiting, effect);
    else
        output_error(out,
                     "the ledger on %s has %" PRId64 " waiting rows, and at %" PRId64 " %s; run quipu ledger export",
                     node, b->waiting, b->waiting_max, effect);
}

/* All members hold the same rows, so each warning is given once. Their limits differ with their memory. */
bool status_ledger_warn(const struct output *out, json_t *reports)
{
    struct backlog b, oldest = { 0 }, fullest = { 0 };
    const char *fullest_node = NULL;
    for (void *at = json_object_iter(reports); at; at = json_object_iter_next(reports, at)) {
        if (!read_backlog(json_object_iter_value(at), &b)) continue;
        if (b.age_ms > oldest.age_ms) oldest = b;
        if (!b.is_enabled || used_percent(&b) < USED_PERCENT_MAX || used_percent(&b) <= used_percent(&fullest))
            continue;
        fullest = b;
        fullest_node = json_object_iter_key(at);
    }
    const bool is_stalled = oldest.age_ms > AGE_MS_MAX;
    if (is_stalled)
        output_error(out, "the oldest row of the ledger has waited for %" PRId64 " minutes; run quipu ledger export%s",
                     oldest.age_ms / 60000,
                     oldest.is_enabled ? ", or read the exporter's log" : ", or quipu ledger disable --discard");
    if (fullest_node) warn_of_size(out, fullest_node, &fullest);
    return is_stalled || fullest_node;
}
