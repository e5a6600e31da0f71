/* SPDX-License-Identifier: Apache-2.0 */
/* The invariants of node.h and the other headers of src/node, as far as they show in memory between two steps. The
 * simulator's oracles check those that concern the order of actions or the contents of the journal. */
#include "node/internal.h"

static const char *check_incoming(const struct node *n, const struct incoming_list *list)
{
    uint64_t bytes = list->discards.len;
    for (uint32_t i = 0; i < list->count; i++) {
        const struct incoming *item = &list->items[i];
        if (item->replica == n->own) return "peer blocks never hold this node's entries";
        bytes += item->bytes->len;
    }
    return bytes == list->bytes ? NULL : "a list of peer blocks has the right size";
}

static const char *check_commits(const struct node *n)
{
    const struct commits *c = &n->commits;
    const struct known *own = replicas_known(n->replicas, n->own);
    if (c->synced > c->written || c->written > c->appended) return "node.h (2): synced <= written <= appended";
    if (c->count != c->appended - c->synced) return "node.h (2): each unsynced append has a commit";
    if (c->appended - (n->durability_sync ? c->synced : c->written) > 1) return "an append waits for the previous one";
    if (own->known != own->durable) return "node.h (3): only synced entries of this node are claimed";
    uint64_t seq = own->durable;
    for (uint32_t i = 0; i < c->count; i++) {
        const struct commit *commit = &c->items[(c->first + i) & (c->cap - 1)];
        if (commit->number != c->synced + 1 + i) return "node.h (2): commits are numbered without a gap";
        if (commit->seq_from != seq) return "node.h (3): unsynced entries follow the durable ones";
        seq = commit->seq_to;
        for (uint32_t k = 0; commit->number > c->written && k < commit->incoming.count; k++) {
            if (commit->incoming.items[k].claims) return "node.h (4): a peer's block is merged after it is written";
        }
        const char *violation = check_incoming(n, &commit->incoming);
        if (violation) return violation;
    }
    if (seq != n->own_seq) return "each sequence number is durable or in a commit";
    if (c->snapshot == SNAPSHOT_RUNNING && commits_settled(c) < c->snapshot_after)
        return "a snapshot starts after its sync and merge";
    return check_incoming(n, &n->incoming);
}

static const char *check_merge_queue(const struct node *n)
{
    const struct merge_queue *q = &n->merge_queue;
    const uint64_t merged = n->commits.merged;
    if (merged != (q->unmerged ? q->unmerged->append - 1 : n->commits.written))
        return "merge_queue.h (1): blocks are merged in journal order";
    if (q->first && q->first->append <= commits_settled(&n->commits))
        return "merge_queue.h (2): a block that is merged and synced is durable";
    return q->merging_to > 0 && q->merging_to <= merged ? "merge_queue.h (4): the gate opens after a merge" : NULL;
}

static const char *check_replicas(const struct node *n)
{
    for (uint32_t i = 1; i < n->syncs_count; i++) {
        const struct replica_sync *sync = &n->syncs[i];
        const struct known *known = replicas_known(n->replicas, i);
        if (known->durable > known->known) return "only merged entries count as durable";
        if (i != n->own && known->known > sync->accepted) return "node.h (4): only accepted blocks are claimed";
        if (sync->recent.top > known->known) return "node.h (3), (4): the backlog holds only claimed entries";
        if (sync->split_due && !n->splits_due) return "a pending split is scheduled";
        if (sync->pledge_append != 0 && sync->pledge_append <= n->commits.synced) return "a synced vote has been cast";
    }
    return NULL;
}

static const char *check_frame_cache(const struct node *n)
{
    const struct fresh *f = &n->fresh;
    const uint64_t durable = replicas_known(n->replicas, n->own)->durable;
    if (f->count > FRESH_FRAMES_MAX || (f->count > 1 && f->bytes > FRESH_BYTES_MAX))
        return "fresh.h (2): the frame cache is bounded";
    size_t bytes = 0;
    for (uint32_t i = 0; i < f->count; i++) {
        const struct fresh_frame *cached = &f->frames[(f->first + i) % FRESH_FRAMES_MAX];
        if (cached->to > durable) return "node.h (3): cached frames hold only synced entries";
        bytes += cached->frame->len;
    }
    return bytes == f->bytes ? NULL : "the frame cache has the right size";
}

static const char *check_link(const struct node *n, const struct peer_link *l)
{
    if (l->dialled != (l->id % 2 == 1)) return "outgoing links have odd ids";
    const struct tunnel *t = &l->tunnel;
    if (t->sent - t->acknowledged > TUNNEL_WINDOW_BYTES) return "tunnel.h (2): the data in flight fits the window";
    if (link_is_tunnel(l) && l->outstanding != t->output.len) return "tunnel.h (2): unsent data is outstanding";
    if (link_is_tunnel(l) && (t->relay == t->peer || l->stage == LINK_STANDBY)) return "a tunnel has a third member";
    if (l->stage != LINK_TALKING)
        return l->sweep || l->serving_count > 0 || l->wants_count > 0 ? "only established links send entries" : NULL;
    if (l->member >= n->members.members_count) return "an established link has a member";
    const struct member *member = &n->members.members[l->member];
    if (member->link != l->id) return "a member has one established link";
    if (member->health.is_relayed != link_is_tunnel(l)) return "a member is relayed if its link is a tunnel";
    if (member->successor != 0) return "quorum.h (3): a reachable member is not replaced";
    if (!link_is_present(n, l) && (l->sweep || l->resync.is_peer_current))
        return "outage.h (6): a member on probation gets no entries, and is not current";
    if (l->sweep_own_to > replicas_known(n->replicas, n->own)->durable)
        return "node.h (3): a full sync sends only synced entries";
    return NULL;
}

static const char *check_client_state(const struct node *n)
{
    const bool must_refuse = n->journal_full || n->fenced || n->stopping || n->orders.leave != LEAVE_NONE;
    if (must_refuse && keyspace_writes_refused(n->keyspace) == ERR_OK)
        return "a full, fenced or stopping node refuses writes";
    if (atomic_load(&n->initial_sync.is_loading) != initial_sync_blocks(n))
        return "workers see the state of the initial sync";
    return NULL;
}

const char *node_check(const struct node *n)
{
    if (n->own == REPLICA_NONE || n->own >= n->syncs_count) return "the node has a replica id";
    const struct known *own = replicas_known(n->replicas, n->own);
    if (own->unclaimed > own->known) return "salvage.h (3): the node's replica has no hole";
    const char *violation = check_commits(n);
    if (!violation) violation = check_merge_queue(n);
    if (!violation) violation = check_replicas(n);
    if (!violation) violation = check_frame_cache(n);
    for (uint32_t i = 0; !violation && i < n->links_count; i++) violation = check_link(n, n->links[i]);
    return violation ? violation : check_client_state(n);
}
