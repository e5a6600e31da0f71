/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/finalize.h"

#include "base/force.h"
#include "keyspace/gc/collect.h"
#include "keyspace/replica.h"
#include "node/context.h"
#include "node/replication/divergence.h"
#include "node/rotation.h"

/* After a start, all nodes that can reach each other have connected within this time, even unknown members. */
static uint64_t meeting_ms(const struct node *n)
{
    return n->members.backoff_ms_max + n->members.backoff_ms_max / 4 + n->members.peer_timeout_ms;
}

/* The vote that covers the incarnations which wrote up to `end`: just above the start of the last one. */
static uint64_t vote_through(const struct incarnation_history *history, uint64_t end)
{
    uint64_t vote = 0;
    for (uint32_t i = 0; i < history->count && history->incarnations[i].start < end; i++)
        vote = history->incarnations[i].start + 1;
    return vote;
}

static bool is_busy(const struct node *n)
{
    return n->config.grace_ms > 0 && n->own_seq - n->incarnation_start >= FINALIZE_BUSY_ENTRIES;
}

/* Whether the running incarnation has given unknown members time to connect. */
static bool has_listened(const struct node *n)
{
    const uint64_t uptime_ms = n->now_ms - n->started_ms;
    if (!is_busy(n)) return uptime_ms >= meeting_ms(n);
    return n->ready && (uptime_ms >= n->members.peer_timeout_ms || membership_is_alone(&n->members));
}

/* Once every member's digest matches this node's history, this node votes, and then each member that hears of it. Their
 * votes are needed if they may hold entries from before this node's vote. */
static void finalize_own(struct node *n, uint64_t vote)
{
    REQUIRE(vote <= n->incarnation_start + 1);
    const bool is_running = vote > n->incarnation_start;
    bool have_all_voted = true;
    FOR_EACH_MEMBER (n, m) {
        const bool is_skipped = m->absence.is_verified && (m->absence.state == ABSENCE_EXCUSED || !is_running);
        if (!member_is_active(m) || is_skipped) continue;
        if (!m->checked) return;
        have_all_voted &= m->voted >= vote;
    }
    if (replicas_history(n->replicas, n->own)->voted < vote)
        history_vote(n, n->own, vote, 0);
    else if (have_all_voted || (is_running && !history_wrote_before_vote(n)))
        history_vote(n, n->own, vote, vote);
}

/* What a restored backup wrote under its old id has to be reassigned when a member appears (divergence_restored). */
static bool may_vote_alone(const struct node *n, uint32_t replica)
{
    const struct restore_point restored = rotation_restore_point(n);
    if (n->config.grace_ms == 0) return false;
    if (replica != restored.replica) return true;
    return replica != n->own && replicas_version(n->replicas, replica)->known == restored.seq;
}

static bool is_vote_open(const struct node *n)
{
    return replicas_history(n->replicas, n->own)->finalized <= n->incarnation_start &&
           (membership_has_members(&n->members) || may_vote_alone(n, n->own));
}

/* Earlier incarnations wait neither for unknown members nor for the grace period, or quick restarts would pile up. */
void finalize_step(struct node *n)
{
    if (n->config.grace_ms == 0 || !is_vote_open(n)) return;
    const struct incarnation_history *history = replicas_history(n->replicas, n->own);
    if (incarnations_have_provisional(history, 0, n->incarnation_start))
        finalize_own(n, vote_through(history, n->incarnation_start));
    else if (is_busy(n) && has_listened(n))
        finalize_own(n, n->incarnation_start + 1);
}

/* While this node was removed, a member may have finalized its incarnations and then reset its entries. The node
 * ignores such baselines, unlike its peers, until it learns of the finalization or completes its own vote. An absent
 * member can prevent both. Under a new id, the node reads its former entries as the peers do. */
static bool may_have_missed_finalization(const struct node *n)
{
    const bool has_rejoined = n->epoch > 0;
    if (!has_rejoined || !n->ready || !keyspace_ignores_baselines(n->keyspace)) return false;
    if (history_is_changing(n)) return false; /* the baselines will be read again */
    return membership_has_unlinked(&n->members);
}

/* An excused member that is not verified blocks the vote, and with it garbage collection. A new id needs no check. */
static bool needs_new_id(const struct node *n)
{
    if (n->stopping || n->journal_full) return false;
    if (may_have_missed_finalization(n)) return true;
    if (!n->config.gc_enabled || !keyspace_has_garbage(n->keyspace)) return false;
    for (uint32_t i = 0; i < n->members.members_count && !n->has_new_id; i++) {
        const struct absence *a = &n->members.members[i].absence;
        if (a->state == ABSENCE_EXCUSED && !a->is_verified) return is_busy(n) || FORCE(NEW_REPLICA_ID);
    }
    return false;
}

/* Every member gets entries, and has been connected for long enough to have introduced the nodes that it knows. */
static bool is_membership_stable(const struct node *n)
{
    uint32_t members = 0, stable = 0;
    FOR_EACH_MEMBER (n, m) members += member_is_active(m);
    FOR_EACH_PEER (n, l) {
        const struct member *m = &n->members.members[l->member];
        stable += member_is_active(m) && m->link == l->id && link_is_present(n, l) && m->checked &&
                  n->now_ms - l->established_ms >= meeting_ms(n);
    }
    return members > 0 && stable == members && n->now_ms - n->started_ms >= meeting_ms(n);
}

/* Votes once all members hold the same history of the replica, and finalizes once all have voted. */
static void finalize_ownerless(struct node *n, uint32_t replica)
{
    const struct replica_version *version = replicas_version(n->replicas, replica);
    const struct incarnation_history *history = replicas_history(n->replicas, replica);
    const uint64_t end = version->known;
    REQUIRE(replica != n->own);
    if (!incarnations_have_provisional(history, 0, end) || version->durable < version_highest_seq(version) ||
        link_of_owner(n, replica))
        return;
    const uint64_t vote = vote_through(history, end);
    bool have_all_voted = history->voted_durable >= vote;
    FOR_EACH_PEER (n, l) {
        const struct digest_entry peer = digest_lookup(&l->digest, replica);
        if (peer.has_reassigned || peer.known != end || peer.incarnation_id != version->incarnation_id) return;
        have_all_voted &= peer.voted >= vote;
    }
    history_vote(n, replica, vote, have_all_voted ? vote : 0);
}

bool finalize_knows_all_owners(const struct node *n)
{
    return membership_has_members(&n->members) ? is_membership_stable(n) : has_listened(n);
}

void finalize_round(struct node *n)
{
    if (is_vote_open(n) && has_listened(n)) finalize_own(n, n->incarnation_start + 1);
    if (is_vote_open(n) && needs_new_id(n)) divergence_rotate(n);
    if (!finalize_knows_all_owners(n)) return;
    const bool is_alone = !membership_has_members(&n->members);
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        if (i != n->own && (!is_alone || may_vote_alone(n, i))) finalize_ownerless(n, i);
    }
}
