/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/founding.h"

#include "node/context.h"
#include "node/peers/bootstrap.h"
#include "node/peers/region.h"

struct founding {
    uint64_t id;
    uint32_t size; /* 0: before the first step */
    bool has_reached_peers;
    uint64_t view_version; /* for which the above were computed */
    bool has_met_peers;    /* rule (5); it stays set */
};

static uint64_t member_hash(uint64_t name_hash, uint32_t epoch)
{
    return replicas_fingerprint_of(name_hash + epoch);
}

/* Whether the members that were added at since_ms or later have sent their configurations and versions. */
static bool has_heard_members(const struct node *n, uint64_t since_ms)
{
    FOR_EACH_MEMBER (n, m) {
        if (!region_includes(m) || m->added_ms < since_ms) continue;
        const struct peer_link *l = region_link(n, m);
        if (!l || l->votes.report.token == 0 || !l->digest.received_full) return false;
    }
    return true;
}

/* The members that are moving here count too, so that new nodes wait for them instead of founding a second region. */
void founding_step(struct node *n, const struct configuration *current, bool is_behind, bool timed)
{
    struct founding *f = n->founding;
    if (!f->has_met_peers &&
        (current->count != 1 || (!is_behind && bootstrap_knows_cluster(n) && has_heard_members(n, 1)))) {
        f->has_met_peers = true;
        n->view_version++;
    }
    const uint64_t version = node_view_version(n) + n->members.gossip_seq + n->epoch;
    if (!timed && f->size > 0 && f->view_version == version) return;
    uint64_t sum = member_hash(member_name_hash(n->name), n->epoch);
    const bool is_moving = current->region != member_name_hash(n->status.region);
    f->size = 1;
    FOR_EACH_MEMBER (n, m) {
        if (is_moving ? !region_votes_in(n, m, current->region) : !region_includes(m)) continue;
        sum += member_hash(m->name_hash, m->epoch);
        f->size++;
    }
    f->id = (sum | 3) - 1;
    f->has_reached_peers = bootstrap_is_unanimous(n);
    f->view_version = version;
}

uint64_t founding_id(const struct node *n)
{
    return n->founding->id;
}

uint32_t founding_size(const struct node *n)
{
    return n->founding->size;
}

bool founding_may_take_part(const struct node *n)
{
    return n->founding->has_reached_peers;
}

bool founding_awaits_nodes(const struct node *n, uint32_t intact, bool is_override)
{
    if (intact == 0) return !n->founding->has_reached_peers || !has_heard_members(n, 0);
    return is_override ? !has_heard_members(n, 0) : !n->founding->has_met_peers;
}

const struct node_part founding_part = { .size = sizeof(struct founding) };
