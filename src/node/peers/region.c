/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/region.h"

#include "node/context.h"

#define RTT_SAMPLES_MIN 3u /* the first heartbeats of a link queue behind its initial transfer */
#define MARKER_TAG "foreign"

struct id128 region_foreign_marker(const struct node *n)
{
    struct id128 id = { MARKER_TAG };
    little_endian_store(id.bytes + sizeof MARKER_TAG, member_name_hash(n->status.region), sizeof(uint64_t));
    return id;
}

void region_recover(const struct node *n, struct member *m, const struct id128 *id)
{
    const struct id128 marker = region_foreign_marker(n);
    m->coordination.is_foreign |= id128_equal(id, &marker);
}

void region_discard(struct node *n)
{
    FOR_EACH_MEMBER (n, m) m->coordination.is_foreign = false;
}

struct peer_link *region_link(struct node *n, const struct member *m)
{
    struct peer_link *l = m->link != 0 ? link_find(n, m->link) : NULL;
    return l && l->stage == LINK_ESTABLISHED ? l : NULL;
}

void region_redial(struct node *n, struct member *m)
{
    if (member_has_direct_link(m) || n->now_ms < m->coordination.redial_ms) return;
    m->coordination.redial_ms = n->now_ms + n->config.barrier_timeout_ms / 2;
    membership_dial_extra(&n->members, m);
    n->wake.members_ms = n->now_ms;
}

void region_check_distance(struct node *n, const struct peer_link *l)
{
    struct member *m = &n->members.members[l->member];
    if (m->coordination.was_warned_of || l->rtt_samples < RTT_SAMPLES_MIN || l->rtt_us_min <= REGION_RTT_US_MAX) return;
    m->coordination.was_warned_of = true;
    node_notice(n, NOTICE_PEER_FAR, m->name, l->rtt_us_min / 1000, "");
}
