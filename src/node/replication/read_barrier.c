/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/read_barrier.h"

#include "node/context.h"
#include "node/peers/peer_wait.h"

struct read_barrier {
    uint64_t deadline_ms; /* of the running round; 0: none is running */
    uint64_t paused_ms;   /* the previous step, if a peer's entries were waiting for a script then; else 0 */
};

static void step_link(struct node *n, struct peer_link *l)
{
    struct barrier_link *link = &l->barrier;
    barrier_step_poll(n, l);
    if (!region_includes(&n->members.members[l->member])) return;
    if (barrier_count_reply(n, l, BARRIER_READ))
        link->is_lagging &= n->now_ms - link->out[BARRIER_READ].requested_ms >= timeout_ms(n, TIMEOUT_REPLY);
    if (link->is_lagging) barrier_ask(n, l, BARRIER_READ, atomic_load(&node_barrier_rounds(n)->started));
}

/* Rule (4), during a round. After a stall of this node, the round ends without a member being lagging. */
static bool awaits_member(struct node *n, struct member *m)
{
    struct read_barrier *b = n->read_barrier;
    struct barrier_rounds *rounds = node_barrier_rounds(n);
    const uint64_t round = atomic_load(&rounds->started);
    struct peer_link *l = region_link(n, m);
    if (!region_includes(m)) return false;
    if (!l) return m->health.reconnect_by_ms > 0 && member_is_connected(m) && n->now_ms < b->deadline_ms;
    if (l->barrier.out[BARRIER_READ].answered >= round || l->barrier.is_lagging) return false;
    barrier_ask(n, l, BARRIER_READ, round);
    region_check_distance(n, l);
    l->barrier.is_lagging = peer_wait_judge(n, m, BARRIER_READ) != PEER_IN_TIME;
    stats_add(n->stats, STAT_barrier_timeouts, l->barrier.is_lagging);
    if (barrier_awaits_merge(n, l, BARRIER_READ)) b->paused_ms = n->now_ms;
    return !l->barrier.is_lagging && m->state == MEMBER_ALIVE && n->now_ms < b->deadline_ms;
}

/* A script's time does not count, since the entries that it holds up have yet to be written and merged. */
static bool round_waits(struct node *n)
{
    struct read_barrier *b = n->read_barrier;
    if (b->paused_ms > 0) b->deadline_ms += n->now_ms - b->paused_ms;
    b->paused_ms = 0;
    bool waits = false;
    FOR_EACH_MEMBER (n, m) waits |= awaits_member(n, m);
    return waits;
}

static void end_round(struct node *n)
{
    struct barrier_rounds *rounds = node_barrier_rounds(n);
    const uint64_t round = atomic_load(&rounds->started);
    if (barrier_round_is_complete(n, round)) atomic_store(&rounds->completed, round);
    atomic_store(&rounds->ended, round);
    *n->read_barrier = (struct read_barrier){ 0 };
}

static bool start_round(struct node *n)
{
    struct read_barrier *b = n->read_barrier;
    struct barrier_rounds *rounds = node_barrier_rounds(n);
    if (b->deadline_ms > 0 || atomic_load(&rounds->wanted) <= atomic_load(&rounds->started)) return false;
    atomic_fetch_add(&rounds->started, 1);
    b->deadline_ms = n->now_ms + timeout_ms(n, TIMEOUT_REPLY);
    FOR_EACH_MEMBER (n, m) peer_wait_start(n, m, BARRIER_READ);
    stats_add(n->stats, STAT_barrier_rounds, 1);
    return true;
}

static void publish_omitted_members(const struct node *n, struct barrier_rounds *rounds)
{
    bool has_other_regions = false, has_absent = false;
    FOR_EACH_MEMBER (n, m) {
        has_other_regions |= member_is_active(m) && !region_includes(m);
        has_absent |= member_is_active(m) && !member_is_connected(m);
    }
    atomic_store(&rounds->has_other_regions, has_other_regions);
    atomic_store(&rounds->has_absent_member, has_absent);
}

void read_barrier_step(struct node *n, bool timed, bool is_suspended)
{
    struct read_barrier *b = n->read_barrier;
    struct barrier_rounds *rounds = node_barrier_rounds(n);
    if (timed || n->links_count > 0) {
        const bool is_alone = n->links_count == 0 && membership_is_alone(&n->members);
        if (is_alone != atomic_load(&rounds->is_alone)) atomic_store(&rounds->is_alone, is_alone);
    }
    if (timed) publish_omitted_members(n, rounds);
    if (b->deadline_ms > 0 || n->wake.barrier || timed) {
        n->wake.barrier = false;
        FOR_EACH_PEER (n, l) step_link(n, l);
    }
    if (b->deadline_ms > 0 && !round_waits(n)) end_round(n);
    if (!is_suspended && start_round(n) && !round_waits(n)) end_round(n);
}

uint64_t read_barrier_wake_at_ms(const struct node *n)
{
    const uint64_t deadline_ms = n->read_barrier->deadline_ms;
    return deadline_ms == 0 ? UINT64_MAX : lesser(deadline_ms, n->now_ms + n->config.barrier_period_ms);
}

static const char *check(const struct node *n)
{
    const struct barrier_rounds *r = node_barrier_rounds(n);
    if (atomic_load(&r->started) != atomic_load(&r->ended) + (n->read_barrier->deadline_ms > 0))
        return "barrier.h (4): one round runs at a time, and it has a deadline";
    return NULL;
}

const struct node_part read_barrier_part = { .size = sizeof(struct read_barrier), .check = check };
