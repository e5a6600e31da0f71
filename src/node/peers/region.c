/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/region.h"

#include "node/context.h"

#define RTT_SAMPLES_MIN 3u /* the first heartbeats of a link queue behind its initial transfer */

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
