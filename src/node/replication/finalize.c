/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/finalize.h"

#include "node/internal.h"
#include "node/replication/fork.h"

/* Within this time all that can reach each other have met after a start: members that nobody here knew among them. */
static uint64_t meeting_ms(const struct node *n)
{
    return n->members.backoff_ms_max + n->members.backoff_ms_max / 4 + n->members.peer_timeout_ms;
}

/* First every member has shown what it has of this node, and it fits: then this node pledges, and whoever hears of
 * it. Who may hold entries from before that must say so; then the boot is firm. A node that never had a member has
 * nobody to vouch for its disk. */
static void finalize_own(struct node *n)
{
    const struct trail *trail = replicas_trail(n->replicas, n->own);
    uint32_t checked = 0;
    bool pledged = true;
    if (trail->firm > n->boot_start) return;
    for (uint32_t i = 0; i < n->members.members_count; i++) {
        const struct member *m = &n->members.members[i];
        if (!member_counts(m)) continue;
        if (!m->checked) return;
        pledged = pledged && m->pledged > n->boot_start;
        checked++;
    }
    if (checked == 0 || n->now_ms - n->started_ms < meeting_ms(n)) return;
    if (trail->pledged <= n->boot_start)
        fork_pledge(n, n->own, n->boot_start + 1, 0);
    else if (pledged || n->unpledged_to <= n->boot_start)
        fork_pledge(n, n->own, n->boot_start + 1, n->boot_start + 1);
}

/* Every member is connected, and has been for long enough to have introduced the nodes that it knows. */
static bool is_membership_stable(const struct node *n)
{
    uint32_t members = 0, stable = 0;
    for (uint32_t i = 0; i < n->members.members_count; i++) members += member_counts(&n->members.members[i]);
    for (uint32_t i = 0; i < n->links_count; i++) {
        const struct peer_link *l = n->links[i];
        if (l->stage != LINK_TALKING) continue;
        const struct member *m = &n->members.members[l->member];
        stable += member_counts(m) && m->link == l->id && m->checked && n->now_ms - l->talking_ms >= meeting_ms(n);
    }
    return members > 0 && stable == members && n->now_ms - n->started_ms >= meeting_ms(n);
}

/* Votes once all members hold the same history of the replica, and finalizes once all have voted. */
static void finalize_ownerless(struct node *n, uint32_t replica)
{
    const struct known *known = replicas_known(n->replicas, replica);
    const struct trail *trail = replicas_trail(n->replicas, replica);
    const uint64_t end = known->known;
    if (!trail_is_loose(trail, 0, end) || known->durable < known_reach(known) || link_of_owner(n, replica)) return;
    uint64_t vote = 0; /* just above the start of the last incarnation, as an owner's */
    for (uint32_t i = 0; i < trail->count && trail->boots[i].start < end; i++) vote = trail->boots[i].start + 1;
    bool have_all_voted = trail->pledged_kept >= vote;
    for (uint32_t i = 0; i < n->links_count; i++) {
        if (n->links[i]->stage != LINK_TALKING) continue;
        const struct claim claim = digest_claim(&n->links[i]->digest, replica);
        if (claim.gone || claim.known != end || claim.nonce != known->nonce) return;
        have_all_voted &= claim.pledged >= vote;
    }
    fork_pledge(n, replica, vote, have_all_voted ? vote : 0);
}

void finalize_round(struct node *n)
{
    finalize_own(n);
    if (!is_membership_stable(n)) return;
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        if (i != n->own) finalize_ownerless(n, i);
    }
}
