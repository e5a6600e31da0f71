/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/region.h"

#include "node/context.h"
#include "node/staging.h"

#define ZONES_RTT_US 3000u   /* a usual round trip between the zones of a region is shorter */
#define EVIDENCE_NEEDED 120u /* round trips under load */
#define EVIDENCE_QUIET 40u   /* the weight of one without load */
#define QUIET_BYTES_MAX (128u << 10)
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

bool region_votes_in(const struct node *n, const struct member *m, uint64_t region)
{
    const struct peer_link *l = region_link(n, m);
    return region_includes(m) && (!l || l->votes.report.token == 0 || l->votes.report.region == region);
}

void region_review(struct node *n, const struct peer_link *l, uint64_t voting_region)
{
    struct member *m = &n->members.members[l->member];
    if (m->status_link != l->id || (l->options & OPTION_STRICT && l->votes.report.token == 0)) return;
    const bool has_same_name = strcmp(m->status.region, n->status.region) == 0;
    if (has_same_name) m->coordination.local_epoch = m->epoch + 1;
    const bool is_foreign = !has_same_name && l->votes.report.region != voting_region;
    if (is_foreign == m->coordination.is_foreign) return;
    m->coordination.is_foreign = is_foreign;
    staging_request(n, RECORD_MEMBERS);
    n->view_version++;
}

void region_change(struct node *n, uint64_t voting_region)
{
    FOR_EACH_MEMBER (n, m) m->coordination.local_epoch = 0;
    FOR_EACH_PEER (n, l) region_review(n, l, voting_region);
}

bool region_is_foreign_replica(const struct node *n, uint32_t replica)
{
    FOR_EACH_MEMBER (n, m) {
        if (m->coordination.is_foreign && id128_equal(&m->replica, replicas_id(n->replicas, replica))) return true;
    }
    return false;
}

struct peer_link *region_link(const struct node *n, const struct member *m)
{
    struct peer_link *l = m->link != 0 ? link_find(n, m->link) : NULL;
    return l && l->stage == LINK_ESTABLISHED ? l : NULL;
}

void region_redial(struct node *n, struct member *m)
{
    if (member_has_direct_link(m) || n->now_ms < m->coordination.redial_ms) return;
    m->coordination.redial_ms = n->now_ms + timeout_ms(n, TIMEOUT_REDIAL);
    membership_dial_extra(&n->members, m);
    n->wake.members_ms = n->now_ms;
}

/* A heartbeat queues behind entries, which a node reads only as fast as its disk takes them. So a round trip says
 * little about the distance while entries flow, or the peer is catching up. */
void region_note_round_trip(const struct node *n, struct peer_link *l)
{
    struct region_distance *d = &l->distance;
    const uint64_t bytes = stats_get(n->stats, STAT_peer_bytes_in) + stats_get(n->stats, STAT_peer_bytes_out);
    const bool is_quiet = bytes - d->peer_bytes < QUIET_BYTES_MAX && n->members.members[l->member].status.rank > 0;
    if (d->replied_us == 0 || l->rtt_us < d->rtt_us_min) d->rtt_us_min = l->rtt_us;
    if (l->answered_us >= d->replied_us) d->evidence += is_quiet ? EVIDENCE_QUIET : 1; /* not for a burst of replies */
    d->recent_us = lesser(l->rtt_us, d->latest_us);
    d->latest_us = l->rtt_us;
    d->replied_us = n->now_us;
    d->peer_bytes = bytes;
}

bool region_link_is_slow(const struct node *n, const struct peer_link *l)
{
    FOR_EACH_PEER (n, other) {
        const bool is_comparable =
            other->distance.replied_us > 0 && region_includes(&n->members.members[other->member]);
        if (is_comparable && l->distance.recent_us > 2 * other->distance.latest_us + ZONES_RTT_US) return true;
    }
    return false;
}

void region_check_distance(struct node *n, const struct peer_link *l)
{
    struct member *m = &n->members.members[l->member];
    const struct region_distance *d = &l->distance;
    if (m->coordination.was_warned_of || d->evidence < EVIDENCE_NEEDED || d->rtt_us_min <= REGION_RTT_US_MAX) return;
    m->coordination.was_warned_of = true;
    node_notice(n, NOTICE_PEER_FAR, m->name, d->rtt_us_min / 1000, "");
}
