/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/topology.h"

#include "base/alloc.h"
#include "cli/ask.h"
#include "cli/nodes.h"
#include "cli/shard_set.h"

#include <stdio.h>

static void add_address(struct buffer *addresses, struct endpoint endpoint, bool is_member)
{
    const struct source_address *all = (const void *)addresses->ptr;
    for (size_t i = 0; i < addresses->len / sizeof *all; i++) {
        if (strcmp(all[i].endpoint.text, endpoint.text) == 0) return;
    }
    buffer_bytes(addresses, bytes_of(&(struct source_address){ endpoint, is_member }, sizeof *all));
}

static void add_nodes(struct buffer *addresses, const struct options *o, bool are_members)
{
    for (uint32_t i = 0; i < o->nodes_count; i++) add_address(addresses, nodes_at(o, i), are_members);
}

/* The addresses that the sources of this shard, or of any if it is NULL, are using with success. */
static void add_working(struct buffer *addresses, const struct sources *sources, const char *shard)
{
    for (const struct source *s = sources->first; s; s = s->next) {
        if (s->drain.claim == CLAIM_UNKNOWN || (shard && strcmp(s->shard, shard) != 0)) continue;
        const struct source_address *a = source_address_at(s, s->drain.address);
        add_address(addresses, a->endpoint, a->is_member);
    }
}

static struct options options_of(const struct options *o, const struct remote_shard *shard)
{
    struct options selected = *o;
    selected.nodes = (const char *)shard->nodes.ptr;
    selected.nodes_count = shard->nodes_count;
    return selected;
}

static bool is_of_shard(const struct options *o, const struct remote_shard *shard, const json_t *cluster)
{
    const struct options selected = options_of(o, shard);
    for (uint32_t i = 0; i < selected.nodes_count; i++) {
        if (ask_text_is(cluster, "node", nodes_at(&selected, i).text)) return true;
    }
    return false;
}

/* Returns the first response, which must be the /v1/cluster of a member of `shard` unless that is NULL. Releases the
 * addresses. */
static json_t *ask_any(const struct options *o, struct buffer *addresses, const struct remote_shard *shard,
                       struct request *r, struct source_address *ret_address)
{
    const struct source_address *all = (const void *)addresses->ptr;
    json_t *response = NULL;
    snprintf(r->reason, sizeof r->reason, "%s", addresses->failed ? err_text(ERR_NOMEM) : "no member responds");
    for (size_t i = 0; !response && !addresses->failed && i < addresses->len / sizeof *all; i++) {
        *ret_address = all[i];
        for (int attempts = all[i].is_member ? 1 : BALANCER_ATTEMPTS_MAX; !response && attempts > 0; attempts--) {
            response = request_send(r, &o->caller, &all[i].endpoint);
            if (!response || !shard || is_of_shard(o, shard, response)) break;
            json_decref(response);
            response = NULL;
        }
        if (r->status == 401 || r->status == 403) break;
    }
    buffer_release(addresses);
    return response;
}

/* A forgotten member has no rows to wait for. One that was removed automatically is still a voter, and may return. */
static bool is_present(const json_t *member)
{
    return !ask_text_is(member, "state", "left") || json_is_true(json_object_get(member, "voter"));
}

/* A member has its consistency level in the list only while it is reachable. Otherwise a missing region may just be
 * unknown, as it always is to a node of release 0.9.0. */
static const char *reported_region(const json_t *member)
{
    const char *region = ask_text(member, "region");
    if (!region) return ask_text(member, "consistency") ? "" : NULL;
    return strlen(region) < REGION_BYTES ? region : NULL;
}

/* NULL if it is unknown. An unreachable member is of the node's own region, unless the node knows otherwise. Without a
 * member, it is the node's own. */
static const char *region_of(const json_t *cluster, const json_t *member)
{
    const json_t *members = json_object_get(cluster, "members");
    if (ask_text(member, "consistency") || json_is_true(json_object_get(member, "other_region")))
        return reported_region(member);
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *other = json_array_get(members, i);
        if (json_equal(json_object_get(other, "node"), json_object_get(cluster, "node"))) return reported_region(other);
    }
    return NULL;
}

struct shard_view {
    const struct options *options;
    const char *range;
    const json_t *cluster;       /* NULL: no member has responded */
    struct source_address asked; /* where it came from */
};

static void add_members(struct buffer *addresses, const struct shard_view *v, const char *region, bool are_alive)
{
    const json_t *members = json_object_get(v->cluster, "members");
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        const char *own = region_of(v->cluster, member), *node = ask_text(member, "node");
        struct endpoint endpoint;
        if (own && strcmp(own, region) == 0 && is_present(member) &&
            ask_text_is(member, "state", "alive") == are_alive && node &&
            endpoint_parse(bytes_of_text(node), &endpoint) == ERR_OK)
            add_address(addresses, endpoint, true);
    }
}

/* An address that works stays in use. Otherwise the first choice is the one that has just responded for the region. */
static bool set_addresses(struct source *s, const struct shard_view *v)
{
    struct buffer addresses = { 0 };
    const char *asked_region = region_of(v->cluster, NULL);
    const bool is_working = s->drain.claim != CLAIM_UNKNOWN;
    if (is_working) {
        const struct source_address *current = source_address_at(s, s->drain.address);
        add_address(&addresses, current->endpoint, current->is_member);
    }
    if (asked_region && strcmp(asked_region, s->region) == 0)
        add_address(&addresses, v->asked.endpoint, v->asked.is_member);
    add_members(&addresses, v, s->region, true);
    add_nodes(&addresses, v->options, false);
    add_members(&addresses, v, s->region, false);
    if (addresses.failed) {
        buffer_release(&addresses);
        return false;
    }
    if (is_working) s->drain.address = 0;
    if (is_working && s->survey.retry.failures == 0) s->survey.address = 0;
    buffer_release(&s->addresses);
    s->addresses = addresses;
    return true;
}

/* False without memory. */
static bool list_source(struct sources *sources, const struct shard_view *v, const char *region)
{
    struct source *s = sources_find(sources, v->range, region), **end = &sources->first;
    if (s && s->is_listed) return true;
    if (s) return s->is_listed = set_addresses(s, v);
    s = mem_alloc_zero(1, sizeof *s);
    if (!s) return false;
    snprintf(s->shard, sizeof s->shard, "%s", v->range);
    snprintf(s->region, sizeof s->region, "%s", region);
    s->drain.may_take_over = v->options->flags.take_over;
    for (; *end; end = &(*end)->next) {
        /* A source that appears later must not take the ledger back from a third database. */
        if ((*end)->drain.claim == CLAIM_OWNED && strcmp((*end)->shard, s->shard) == 0) s->drain.may_take_over = false;
    }
    s->is_listed = set_addresses(s, v);
    if (s->is_listed)
        *end = s;
    else
        source_free(s);
    return *end != NULL;
}

/* Lists the shard's regions. If some are unknown, it keeps those that were known before. False without memory. */
static bool list_regions(struct sources *sources, const struct shard_view *v)
{
    const json_t *members = json_object_get(v->cluster, "members");
    bool has_unknown = json_array_size(members) == 0;
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        const char *region = region_of(v->cluster, member);
        if (!is_present(member)) continue;
        has_unknown |= !region;
        if (region && !list_source(sources, v, region)) return false;
    }
    size_t known = 0;
    for (struct source *s = sources->first; s; s = s->next) {
        if (strcmp(s->shard, v->range) != 0 || strcmp(s->region, REGION_UNKNOWN) == 0) continue;
        s->is_listed |= has_unknown;
        s->may_lack_region = has_unknown;
        known += s->is_listed;
    }
    /* With another region known, the silent members probably belong to it. */
    if (!has_unknown || known > (v->cluster ? 1 : 0)) return true;
    if (!list_source(sources, v, REGION_UNKNOWN)) return false;
    sources_find(sources, v->range, REGION_UNKNOWN)->may_lack_region = true;
    return true;
}

/* `shard` is NULL if the cluster is not sharded. *is_complete becomes false if anything is unknown. */
static bool refresh_shard(const struct options *o, struct sources *sources, const struct remote_shard *shard,
                          struct request *r, bool *is_complete)
{
    struct shard_view v = { .options = o, .range = shard ? shard->range : "" };
    struct request own = { "/v1/cluster", .timeout_ms = PROBE_TIMEOUT_MS };
    struct buffer addresses = { 0 };
    add_working(&addresses, sources, v.range);
    if (shard) {
        const struct options selected = options_of(o, shard);
        add_nodes(&addresses, &selected, true);
    }
    add_nodes(&addresses, o, false);
    json_t *cluster = ask_any(o, &addresses, shard, &own, &v.asked);
    v.cluster = cluster;
    const bool is_listed = list_regions(sources, &v);
    if (cluster) snprintf(own.reason, sizeof own.reason, "the members of another region are unreachable");
    if (!is_listed) snprintf(own.reason, sizeof own.reason, "%s", err_text(ERR_NOMEM));
    const struct source *unknown = sources_find(sources, v.range, REGION_UNKNOWN);
    if (!cluster || !is_listed || (unknown && unknown->is_listed)) {
        *is_complete = false;
        r->status = own.status;
        snprintf(r->reason, sizeof r->reason, "%s%s%s%.900s", shard ? "shard " : "", v.range, shard ? ": " : "",
                 own.reason);
    }
    json_decref(cluster);
    return is_listed;
}

static bool read_shards(const struct options *o, const struct sources *sources, struct request *r,
                        struct shard_set *ret_shards)
{
    struct buffer addresses = { 0 };
    struct source_address asked;
    add_working(&addresses, sources, NULL);
    add_nodes(&addresses, o, false);
    *r = (struct request){ "/v1/shards", .timeout_ms = PROBE_TIMEOUT_MS };
    json_t *map = ask_any(o, &addresses, NULL, r, &asked);
    if (!map) return false;
    const bool is_read = json_array_size(json_object_get(map, "shards")) > 0 &&
                         shard_set_read(ret_shards, map, &asked.endpoint) == ERR_OK;
    json_decref(map);
    return is_read || request_fail_unexpected(r, &asked.endpoint);
}

static void remove_unlisted(struct sources *sources)
{
    for (struct source **at = &sources->first; *at;) {
        struct source *s = *at;
        if (s->is_listed) {
            at = &s->next;
            continue;
        }
        *at = s->next;
        source_free(s);
    }
}

bool topology_refresh(const struct options *o, struct sources *sources, struct request *r)
{
    struct shard_set shards = { 0 };
    if (!read_shards(o, sources, r, &shards)) return false;
    bool is_complete = true, is_listed = true;
    for (struct source *s = sources->first; s; s = s->next) s->is_listed = false;
    if (shards.count == 0) is_listed = refresh_shard(o, sources, NULL, r, &is_complete);
    for (size_t i = 0; is_listed && i < shards.count; i++)
        is_listed = refresh_shard(o, sources, &shards.items[i], r, &is_complete);
    shard_set_release(&shards);
    if (is_listed) remove_unlisted(sources);
    sources->is_whole = is_listed;
    return is_complete;
}
