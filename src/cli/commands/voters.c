/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/commands/voters.h"

#include "cli/ask.h"
#include "config/help_text.h"
#include "os/text.h"

#include <inttypes.h>
#include <string.h>

struct voters {
    bool is_chosen, is_used;
    uint32_t count, reachable, spare;
    const char *refusal; /* NULL if strict is available */
    const char *warning; /* may be NULL */
};

static struct voters voters_of(const json_t *cluster)
{
    const json_t *strict = json_object_get(cluster, "strict");
    return (struct voters){ .is_chosen = json_is_true(json_object_get(strict, "voters_chosen")),
                            .is_used = json_is_true(json_object_get(strict, "used")),
                            .count = (uint32_t)json_integer_value(json_object_get(strict, "voters")),
                            .reachable = (uint32_t)json_integer_value(json_object_get(strict, "reachable")),
                            .spare = (uint32_t)json_integer_value(json_object_get(strict, "failures_tolerated")),
                            .refusal = ask_text(strict, "reason"),
                            .warning = ask_text(strict, "warning") };
}

bool voters_include(const json_t *member)
{
    return json_is_true(json_object_get(member, "voter"));
}

static bool is_foreign(const json_t *member)
{
    return json_is_true(json_object_get(member, "other_region"));
}

static const char *own_region(const json_t *cluster)
{
    const json_t *members = json_object_get(cluster, "members");
    const char *own = ask_text(cluster, "node");
    for (size_t i = 0; own && i < json_array_size(members); i++) {
        if (ask_text_is(json_array_get(members, i), "node", own)) return ask_text(json_array_get(members, i), "region");
    }
    return NULL;
}

void voters_show(struct output *out, const json_t *cluster)
{
    if (!json_object_get(cluster, "strict")) return;
    const struct voters v = voters_of(cluster);
    const char *region = own_region(cluster);
    buffer_text(&out->text, region ? "strict in region " : "strict");
    if (region) output_shown(out, bytes_of_text(region));
    if (v.is_chosen) {
        buffer_printf(&out->text, ": %" PRIu32 " voter%s, %" PRIu32 " reachable, ", v.count, output_plural(v.count),
                      v.reachable);
        if (v.refusal)
            buffer_text(&out->text, v.is_used ? "unavailable" : "unavailable (not used so far)");
        else if (v.spare == 0)
            buffer_text(&out->text, "no more may fail");
        else
            buffer_printf(&out->text, "%" PRIu32 " more may fail", v.spare);
    } else if (v.refusal) {
        buffer_text(&out->text, ": voters not chosen yet");
        char shown[1024];
        text_show(bytes_of_text(v.refusal), shown, sizeof shown);
        help_text_wrap(&out->text, 2, bytes_of_text(shown));
        return;
    } else if (v.count == 1) {
        buffer_text(&out->text, ": available; this node will be the only voter");
    } else {
        buffer_text(&out->text, ": voters not chosen yet; all members must be connected");
    }
    buffer_text(&out->text, "\n");
}

static void warn_of_absent(const struct output *out, const json_t *cluster)
{
    const json_t *members = json_object_get(cluster, "members");
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        const char *node = ask_text(member, "node"), *state = ask_text(member, "state");
        if (!node || !state || !voters_include(member) || is_foreign(member) || strcmp(state, "alive") == 0) continue;
        if (strcmp(state, "left") == 0)
            output_error(out, "voter %s has left but still counts; start it, or run quipu forget %s --override-vote",
                         node, node);
        else
            output_error(out, "voter %s does not answer (%s)", node, state);
    }
}

bool voters_warn(const struct output *out, const json_t *cluster, json_t *reports)
{
    const struct voters own = voters_of(cluster);
    const bool is_refused = own.is_used && own.refusal;
    bool warned = is_refused;
    if (is_refused) {
        output_error(out, "strict commands and budgets are refused: %s", own.refusal);
        warn_of_absent(out, cluster);
    }
    for (void *at = json_object_iter(reports); at; at = json_object_iter_next(reports, at)) {
        const struct voters v = voters_of(json_object_iter_value(at));
        if (v.warning) output_error(out, "warning: %s %s", json_object_iter_key(at), v.warning); /* --check passes */
        if (!v.is_used || !v.refusal || (is_refused && strcmp(v.refusal, own.refusal) == 0)) continue;
        output_error(out, "%s refuses strict commands and budgets: %s", json_object_iter_key(at), v.refusal);
        warned = true;
    }
    return warned;
}

void voters_warn_of_forgotten(const struct output *out, const json_t *cluster)
{
    const json_t *members = json_object_get(cluster, "members");
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        const char *node = ask_text(member, "node");
        const bool is_needed = json_is_true(json_object_get(member, "forget_overrides_vote"));
        if (!node || !is_needed || !ask_text_is(member, "state", "left")) continue;
        output_error(out,
                     "warning: %s is still a voter, because it may be running; if it will stay stopped, forget it with "
                     "--override-vote before you use strict commands or budgets",
                     node);
    }
}

void voters_warn_of_leave(const struct output *out, const json_t *cluster)
{
    if (voters_of(cluster).is_used) return; /* the node refuses instead */
    if (!json_is_true(json_object_get(json_object_get(cluster, "strict"), "leave_ends_majority"))) return;
    output_error(out, "warning: the remaining voters will have no majority; before you use strict commands or budgets, "
                      "start or forget the voters that are down");
}
