/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/budgets/budget_take_over.h"

#include "base/consistency.h"
#include "cli/ask.h"
#include "cli/fan_out.h"
#include "cli/quiet_request.h"
#include "cli/shard_set.h"
#include "cli/subcommand.h"
#include "os/clock.h"

#include <inttypes.h>
#include <stdio.h>
#include <uv.h>

#define PAGE_PATIENCE_MS 5000u /* long enough for a region to get over the failure of a node */
#define ARRIVAL_PATIENCE_MS 30000u
#define PROBE_TIMEOUT_MS 1000u
#define RETRY_PAUSE_MS 50u

struct take_over {
    const char *from;
    char to[REGION_BYTES];
    uint64_t handed_over, forced; /* budgets, in all shards */
};

/* The nodes of one region in one shard. */
struct site {
    struct buffer nodes; /* struct endpoint */
    size_t current;      /* counted cyclically */
};

struct shard_move {
    const struct options *options;
    struct take_over *all;
    struct site old_home, new_home;
    bool is_connected;                  /* the contacted node reaches a member of the old home */
    const char *old_member;             /* one that is still on release 0.9.0, or NULL */
    char checkpoint[INT128_TEXT_BYTES]; /* the latest that the old home has returned, or empty */
    struct request last;                /* explains a failure */
};

/* --- The regions --- */

static const char *region_of(const json_t *member)
{
    const char *region = ask_text(member, "region");
    return region ? region : "";
}

/* The member that has sent this response of /v1/cluster. NULL if there is none. */
static const json_t *sender_of(const json_t *cluster)
{
    const json_t *members = json_object_get(cluster, "members");
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        if (json_equal(json_object_get(member, "node"), json_object_get(cluster, "node"))) return member;
    }
    return NULL;
}

static size_t site_size(const struct site *site)
{
    return site->nodes.len / sizeof(struct endpoint);
}

static const struct endpoint *site_node(const struct site *site)
{
    return (const struct endpoint *)(const void *)site->nodes.ptr + site->current % site_size(site);
}

static void site_add(struct site *site, const struct endpoint *node)
{
    buffer_bytes(&site->nodes, bytes_of(node, sizeof *node));
}

/* An old home that is cut off from the new one cannot send it the budgets. It is asked only with --force, so that it at
 * least stops granting credit. The list may lack the region of a member that is down, so each is asked for its own. */
static void add_member(struct shard_move *m, const json_t *member, bool is_contacted)
{
    const struct options *o = m->options;
    const char *name = ask_text(member, "node"), *version = ask_text(member, "version");
    const bool is_up = ask_text_is(member, "state", "alive") || ask_text_is(member, "state", "indirect");
    struct endpoint node = o->node;
    if (!name || ask_text_is(member, "state", "left") || !(is_up || o->flags.force)) return;
    if (version && bytes_starts_with(bytes_of_text(version), "0.")) m->old_member = name;
    /* A member has its consistency level in the list only while it is reachable. */
    m->is_connected |= ask_text(member, "consistency") && strcmp(region_of(member), m->all->from) == 0;
    if (!is_contacted && endpoint_parse(bytes_of_text(name), &node) != ERR_OK) return;
    json_t *own = ask_quietly(&node, &o->caller, "/v1/cluster", PROBE_TIMEOUT_MS, NULL);
    const json_t *self = sender_of(own);
    if (self && strcmp(region_of(self), m->all->from) == 0) site_add(&m->old_home, &node);
    if (self && is_up && strcmp(region_of(self), m->all->to) == 0) site_add(&m->new_home, &node);
    json_decref(own);
}

/* --- Requests --- */

static bool is_temporary(const struct request *r)
{
    return r->status == 0 || r->status == 424 || r->status == 503;
}

/* Takes the body, and tries the site's nodes in turn until the deadline. The response is for json_decref. */
static json_t *post(struct shard_move *m, struct site *site, uint32_t db, json_t *body, uint64_t deadline_ms)
{
    char path[48];
    char *text = body ? json_dumps(body, JSON_COMPACT) : NULL;
    json_t *response = NULL;
    snprintf(path, sizeof path, "/v1/budget-take-over?db=%u", db);
    m->last = (struct request){ path, text, .reason = "no node of that region is reachable from here" };
    if (!text) snprintf(m->last.reason, sizeof m->last.reason, "the regions and the pattern must be UTF-8");
    for (size_t attempts = 1; text && site_size(site) > 0; attempts++, site->current++) {
        response = request_send(&m->last, &m->options->caller, site_node(site));
        if (response || !is_temporary(&m->last) || (attempts >= site_size(site) && clock_ms() >= deadline_ms)) break;
        uv_sleep(RETRY_PAUSE_MS);
    }
    m->last.path = m->last.body = NULL;
    free(text);
    json_decref(body);
    return response;
}

static bool move_database(struct shard_move *m, struct site *site, uint32_t db, uint64_t *count)
{
    const struct option_flags *flags = &m->options->flags;
    json_t *page = NULL;
    do {
        json_t *body = json_pack("{s:s,s:s,s:b,s:s*,s:s*}", "from", m->all->from, "to", m->all->to, "force",
                                 flags->force, "match", flags->match, "cursor", ask_text(page, "cursor"));
        json_decref(page);
        page = post(m, site, db, body, clock_ms() + PAGE_PATIENCE_MS);
        int64_t moved = 0;
        if (ask_integer(page, "moved", &moved)) *count += (uint64_t)moved;
        const char *checkpoint = ask_text(page, "checkpoint");
        if (checkpoint) snprintf(m->checkpoint, sizeof m->checkpoint, "%s", checkpoint);
    } while (ask_text(page, "cursor"));
    json_decref(page);
    return page != NULL;
}

static bool move_budgets(struct shard_move *m, struct site *site, uint64_t *count)
{
    const struct options *o = m->options;
    for (uint32_t db = 0; db < DATABASES; db++) {
        if ((!o->has_db || db == o->db) && !move_database(m, site, db, count)) return false;
    }
    return true;
}

/* Each node waits for the budgets by itself, so it is enough if one confirms. This asks them all, so that none refuses
 * a step after the command has ended. */
static bool await_arrival(struct shard_move *m)
{
    const uint64_t deadline_ms = clock_ms() + (m->options->flags.force ? PAGE_PATIENCE_MS : ARRIVAL_PATIENCE_MS);
    bool has_arrived = m->checkpoint[0] == '\0';
    for (size_t i = 0; i < site_size(&m->new_home) && m->checkpoint[0] != '\0'; i++, m->new_home.current++) {
        struct site node = { 0 };
        site_add(&node, site_node(&m->new_home));
        json_t *body = json_pack("{s:s,s:s,s:s}", "from", m->all->from, "to", m->all->to, "checkpoint", m->checkpoint);
        json_t *response =
            post(m, &node, 0, body, has_arrived ? lesser(deadline_ms, clock_ms() + PAGE_PATIENCE_MS) : deadline_ms);
        has_arrived |= response != NULL;
        json_decref(response);
        buffer_release(&node.nodes);
    }
    return has_arrived;
}

/* --- The command --- */

/* The new home decides whether it needs --force, since it does not if the old one has no members. */
static bool move_shard(struct shard_move *m, const struct output *out)
{
    const struct options *o = m->options;
    const char *from = m->all->from, *shard = o->shard ? o->shard->range : "", *of = o->shard ? " of shard " : "";
    if (m->old_home.nodes.failed || m->new_home.nodes.failed) return output_error(out, "%s", err_text(ERR_NOMEM));
    if (m->old_member && !o->flags.force)
        return output_error(out, "%s runs a release that ignores the homes of budgets; upgrade it first",
                            m->old_member);
    if (site_size(&m->new_home) == 0)
        return output_error(out, "no node%s%s in the region %s responds", of, shard, m->all->to);
    const bool is_handed_over = move_budgets(m, &m->old_home, &m->all->handed_over);
    if (is_handed_over && m->is_connected && await_arrival(m)) return true;
    const struct request obstacle = m->last;
    if (obstacle.status != 200 && !is_temporary(&obstacle)) return output_error(out, "%s", obstacle.reason);
    if (move_budgets(m, &m->new_home, &m->all->forced)) return true;
    if (m->last.status != 421) return output_error(out, "%s", m->last.reason);
    return output_error(out,
                        "the region %s has not handed over all budgets%s%s: %s. Repeat the command once it answers. If "
                        "it is lost, stop all traffic to it and add --force; steps that it has not replicated are then "
                        "missing until it returns",
                        from, of, shard, m->is_connected ? obstacle.reason : "its members are down");
}

static int take_shard(const struct options *o, struct output *out, void *take_over)
{
    json_t *cluster = ask(o, out, &(struct question){ .path = "/v1/cluster" });
    const json_t *members = json_object_get(cluster, "members");
    struct shard_move m = { .options = o, .all = take_over };
    for (size_t i = 0; i < json_array_size(members); i++)
        add_member(&m, json_array_get(members, i), json_array_get(members, i) == sender_of(cluster));
    const bool is_done = cluster && move_shard(&m, out);
    buffer_release(&m.old_home.nodes);
    buffer_release(&m.new_home.nodes);
    json_decref(cluster);
    return is_done ? EXIT_OK : EXIT_FAILED;
}

/* False after a message. */
static bool read_new_home(const struct options *o, const struct output *out, struct take_over *t)
{
    json_t *cluster = ask(o, out, &(struct question){ .path = "/v1/cluster" });
    snprintf(t->to, sizeof t->to, "%s", region_of(sender_of(cluster)));
    json_decref(cluster);
    if (cluster && strcmp(t->to, t->from) == 0)
        return output_error(out, "%s is in the region %s itself; set --node to a node of the new home", o->node.text,
                            t->from);
    return cluster != NULL;
}

static void report(const struct options *o, struct output *out, const struct take_over *t)
{
    if (o->json) {
        output_json_new(out, json_pack("{s:s,s:s,s:I,s:I}", "from", t->from, "to", t->to, "handed_over",
                                       (json_int_t)t->handed_over, "forced", (json_int_t)t->forced));
        return;
    }
    if (t->handed_over > 0 || t->forced == 0)
        output_line(out, "%s handed over %" PRIu64 " budget%s to %s", t->from, t->handed_over,
                    output_plural(t->handed_over), t->to);
    if (t->forced > 0)
        output_line(out, "%s took over %" PRIu64 " budget%s without a handover from %s", t->to, t->forced,
                    output_plural(t->forced), t->from);
}

static bool is_of_other_step(const struct option_row *row)
{
    return row->subcommand && strcmp(row->subcommand, "budget") == 0 && strcmp(row->name, "--from") != 0 &&
           strcmp(row->name, "--match") != 0 && strcmp(row->name, "--force") != 0;
}

int budget_take_over(const struct options *o, struct output *out)
{
    struct take_over t = { .from = o->flags.from };
    bool is_misused = !t.from || o->words_count > 1 || o->id || o->ttl;
    for (const struct option_row *row = option_table; row->name; row++)
        is_misused |= is_of_other_step(row) && options_is_given(o, row);
    if (is_misused)
        return output_usage_error(out, "usage: quipu budget take-over --from REGION [--match PATTERN] [--force]");
    if (!read_new_home(o, out, &t)) return EXIT_FAILED;
    const int status = fan_out(o, out, FAN_OUT_ALL, take_shard, &t);
    if (status == EXIT_OK || t.handed_over + t.forced > 0) report(o, out, &t);
    return status;
}
