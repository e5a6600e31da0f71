/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/alias_probe.h"

#include "node/context.h"
#include "node/peers/region.h"

/* The member list dials an address by itself unless it has led to a member that has a direct link. */
static bool is_idle_alias(const struct node *n, const struct contact *c)
{
    return c->member != MEMBER_NONE && member_has_direct_link(&n->members.members[c->member]) &&
           membership_is_alias(&n->members, c);
}

void alias_probe_tick(struct node *n)
{
    for (uint32_t i = 0; i < n->members.contacts_count && !n->stopping && !n->failed; i++) {
        struct contact *c = &n->members.contacts[i];
        if (n->now_ms < c->probe_ms || !is_idle_alias(n, c)) continue;
        struct peer_link *l = c->probe_ms > 0 ? link_connect(n, c->address) : NULL;
        if (l) l->is_probe = true;
        c->probe_ms = n->now_ms + backoff_fail(&c->probe_backoff, &n->random);
    }
}

bool alias_probe_is_redundant(const struct node *n, const struct hello *hello)
{
    const uint32_t member = hello->is_probe ? membership_find(&n->members, hello->node) : MEMBER_NONE;
    const struct peer_link *l = member != MEMBER_NONE ? region_link(n, &n->members.members[member]) : NULL;
    return l && l->incarnation_id == hello->incarnation_id;
}
