/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/peer_wait.h"

#include "node/context.h"
#include "node/replication/merge_queue.h"

_Static_assert(COORDINATION_WAITS == BARRIER_KINDS, "a member has a timeout for each kind of request");

struct peer_wait {
    uint64_t resumed_ms;
};

void peer_wait_start(const struct node *n, struct member *m, enum barrier_kind kind)
{
    m->coordination.awaited_ms[kind] = n->now_ms;
}

void peer_wait_restart(struct member *m, enum barrier_kind kind)
{
    m->coordination.awaited_ms[kind] = 0;
    m->coordination.is_silent &= kind != BARRIER_LOCK;
}

uint64_t peer_wait_resumed_ms(const struct node *n)
{
    return n->peer_wait->resumed_ms;
}

void peer_wait_after_stall(struct node *n)
{
    n->peer_wait->resumed_ms = n->now_ms;
    FOR_EACH_MEMBER (n, m) {
        for (enum barrier_kind kind = 0; kind < BARRIER_KINDS; kind++) peer_wait_restart(m, kind);
    }
}

void peer_wait_extend_all(struct node *n, enum barrier_kind kind, uint64_t by_ms)
{
    FOR_EACH_MEMBER (n, m) {
        if (m->coordination.awaited_ms[kind] > 0) m->coordination.awaited_ms[kind] += by_ms;
    }
}

bool peer_has_stopped(const struct node *n, const struct member *m)
{
    const uint64_t stopped_ms = m->coordination.stopped_ms;
    return !region_link(n, m) && stopped_ms > 0 && stopped_ms >= n->peer_wait->resumed_ms &&
           stopped_ms >= m->contact_ms;
}

/* Rule (3). The peer may have to scan its keyspace before it sends the entries that it has announced. */
bool peer_has_backlog(const struct node *n, struct peer_link *l, enum barrier_kind kind, uint64_t entries)
{
    const uint32_t replica = link_replica(n, l);
    if (replica == REPLICA_NONE || replica >= n->syncs_count || n->journal_full) return false;
    if (l->barrier.out[kind].reply == BARRIER_REPLY_IN_ORDER) return true;
    const uint64_t progress_ms = greater(l->established_ms, greater(l->entries_ms, l->backlog_ms));
    return n->now_ms - l->heard_ms < timeout_ms(n, TIMEOUT_REPLY) && n->now_ms - progress_ms < NO_PROGRESS_MS &&
           barrier_has_more(n, l, replica) &&
           digest_lookup(&l->digest, replica).known >= n->syncs[replica].accepted + entries;
}

/* A link that has had its one read waits for the next append, which a slow disk delays. */
static bool has_paused_links(const struct node *n)
{
    const enum intake intake = node_intake(n);
    return intake == INTAKE_NONE ||
           (intake == INTAKE_ONE_READ && n->now_ms - n->commits.began_ms >= n->config.barrier_period_ms);
}

static enum peer_verdict judge(struct node *n, struct member *m, enum barrier_kind kind, uint64_t waited_ms)
{
    struct peer_link *l = region_link(n, m);
    const bool is_unread = merge_queue_is_merging(n) || has_paused_links(n);
    const bool is_flooded = l && (n->now_ms < l->backlog_ms + timeout_ms(n, TIMEOUT_RECENT_TRAFFIC) || is_unread);
    if (is_flooded && waited_ms >= timeout_ms(n, kind == BARRIER_READ ? TIMEOUT_REPLY : TIMEOUT_BACKLOG))
        return PEER_HAS_BACKLOG;
    if (waited_ms < timeout_ms(n, TIMEOUT_REPLY)) return PEER_IN_TIME;
    const bool is_heard =
        (l && n->now_ms < l->entries_ms + timeout_ms(n, TIMEOUT_RECENT_TRAFFIC)) || link_monitor_is_switching(n, m);
    if (is_heard && waited_ms < timeout_ms(n, TIMEOUT_DELAYED_REPLY)) return PEER_DELAYED;
    return l && peer_has_backlog(n, l, kind, 1) ? PEER_HAS_BACKLOG : PEER_SILENT;
}

enum peer_verdict peer_wait_judge(struct node *n, struct member *m, enum barrier_kind kind)
{
    const struct peer_link *l = region_link(n, m);
    uint64_t *since_ms = &m->coordination.awaited_ms[kind];
    REQUIRE(member_is_active(m));
    if (peer_has_stopped(n, m)) return PEER_STOPPED;
    if (*since_ms == 0 || (l && barrier_awaits_merge(n, l, kind))) *since_ms = n->now_ms;
    const uint64_t waited_ms = n->now_ms - *since_ms;
    if (!l || waited_ms >= n->config.barrier_period_ms) link_monitor_suspect(n, m);
    const enum peer_verdict verdict = judge(n, m, kind, waited_ms);
    if (verdict == PEER_HAS_BACKLOG) *since_ms = n->now_ms;
    return verdict;
}

const struct node_part peer_wait_part = { .size = sizeof(struct peer_wait) };
