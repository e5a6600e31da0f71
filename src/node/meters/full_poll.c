/* SPDX-License-Identifier: Apache-2.0 */
#include "node/meters/full_poll.h"

#include "node/context.h"
#include "node/peers/bootstrap.h"
#include "node/strict/announcer.h"

#define AGE_PER_PAUSE 32u
#define RETRY_MS_MAX 1000u

enum admin_result full_poll_obstacle(const struct node *n)
{
    if (bootstrap_is_waiting(bootstrap_state(n))) return ADMIN_RESULT_UNREACHABLE;
    uint32_t missing = 0;
    FOR_EACH_MEMBER (n, m) missing += member_is_active(m);
    if (missing == 0 && !membership_is_alone(&n->members)) return ADMIN_RESULT_UNREACHABLE;
    FOR_EACH_PEER (n, l) {
        if (member_is_active(&n->members.members[l->member])) missing--;
    }
    return missing > 0 ? ADMIN_RESULT_UNREACHABLE : ADMIN_RESULT_DONE;
}

struct full_poll full_poll_join(const struct node *n)
{
    return (struct full_poll){ .poll = barrier_poll_next(n),
                               .append = n->commits.appended + keyspace_is_dirty(n->keyspace),
                               .began_ms = n->now_ms,
                               .started_ms = n->now_ms };
}

struct full_poll full_poll_start(struct node *n)
{
    struct full_poll p = full_poll_join(n);
    p.poll = barrier_poll_start(n);
    return p;
}

/* Rule (2). */
static bool peers_hold_the_same(const struct node *n, uint32_t replica)
{
    const struct replica_version *version = replicas_version(n->replicas, replica);
    FOR_EACH_PEER (n, l) {
        const struct digest_entry peer = digest_lookup(&l->digest, replica);
        if (peer.known != version->known || peer.fingerprint != version->fingerprint) return false;
    }
    return true;
}

static bool is_consistent(const struct node *n)
{
    for (uint32_t replica = 1; replica < replicas_count(n->replicas); replica++) {
        if (replica != n->own && !link_of_owner(n, replica) && !peers_hold_the_same(n, replica)) return false;
    }
    return bootstrap_knows_cluster(n) && !n->fenced && !n->reassignments_due;
}

/* Divergent histories keep a poll from ending until an operator acts, so the pauses grow with its age. */
static void retry_if_due(struct node *n, struct full_poll *p)
{
    const uint64_t began_ms = p->began_ms;
    const uint64_t pause_ms = lesser((p->started_ms - began_ms) / AGE_PER_PAUSE, RETRY_MS_MAX);
    if (n->now_ms < p->started_ms + greater(pause_ms, FULL_POLL_RETRY_MS)) return;
    *p = full_poll_start(n);
    p->began_ms = began_ms;
}

bool full_poll_has_ended(struct node *n, struct full_poll *p)
{
    const enum poll_state state = barrier_poll_state(n, p->poll);
    if (state == POLL_PENDING || n->commits.synced < p->append) return false;
    if (state == POLL_COMPLETE && is_consistent(n) && !announcer_has_seen_orphan(n, p->started_ms)) return true;
    retry_if_due(n, p);
    return false;
}

void full_poll_copy_vector(struct node *n, struct buffer *seqs)
{
    buffer_clear(seqs);
    for (uint32_t replica = 0; replica < replicas_count(n->replicas); replica++) {
        const uint64_t seq = replica == REPLICA_NONE ? 0 : replicas_version(n->replicas, replica)->known;
        buffer_bytes(seqs, bytes_of(&seq, sizeof seq));
    }
    node_fail(n, buffer_end(seqs));
}
