/* SPDX-License-Identifier: Apache-2.0 */
#include "node/gc/progress.h"

#include "node/context.h"

/* Above 0, and without the time for which this process was paused. */
static uint64_t uptime_ms(const struct node *n)
{
    return n->now_ms - n->started_ms + 1;
}

static void restart_period(const struct node *n, struct progress_link *p)
{
    p->state = PROGRESS_SENDING;
    p->since_ms = uptime_ms(n);
}

/* Rule (1). A peer confirms entries to their owner at once, but to the other nodes in turn (pull.c). */
static uint64_t period_ms(const struct node *n)
{
    const uint64_t round_ms = GOSSIP_MS + GOSSIP_MS * GOSSIP_JITTER_PERCENT / 100;
    return n->config.grace_ms + n->links_count * round_ms;
}

/* Rule (1). A peer has all of its own entries, although its latest digest may report fewer than it has sent. */
static bool lacks_entries(const struct node *n, struct peer_link *l)
{
    const uint32_t own = link_replica(n, l);
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        const struct digest_entry peer = digest_lookup(&l->digest, i);
        if (i != own && replicas_version(n->replicas, i)->durable > peer.durable && digest_entry_matches(&peer))
            return true;
    }
    return false;
}

/* Rule (2). */
static bool take_progress(const struct node *n, struct peer_link *l)
{
    struct progress_link *p = &l->progress;
    const uint32_t own = link_replica(n, l);
    uint64_t durable = l->digest.received_full; /* the first digest is progress too */
    for (uint32_t i = 1; i < l->digest.count; i++) durable += i == own ? 0 : l->digest.entries[i].durable;
    const bool is_ready = n->members.members[l->member].status.is_ready;
    const bool has_progress =
        durable != p->durable || (is_ready && !p->is_ready) || l->barrier.in[BARRIER_LOCK].round > 0;
    p->durable = durable;
    p->is_ready = is_ready;
    return has_progress;
}

void progress_step(const struct node *n, struct peer_link *l, bool is_held)
{
    struct progress_link *p = &l->progress;
    REQUIRE(l->stage == LINK_ESTABLISHED);
    const bool is_behind = lacks_entries(n, l) || !l->digest.received_full;
    const bool is_delayed_here = is_held || (p->state == PROGRESS_SENDING && l->answered_us != p->answered_us);
    p->answered_us = l->answered_us;
    const bool has_progress = take_progress(n, l), was_stalled = p->state == PROGRESS_STALLED;
    if (has_progress || !is_behind || p->since_ms == 0 || (!was_stalled && is_delayed_here)) {
        restart_period(n, p);
    } else if (uptime_ms(n) >= p->since_ms + period_ms(n)) {
        p->state = PROGRESS_STALLED;
    }
    if (p->state == PROGRESS_SENDING && is_behind && !is_held && !p->has_backlog) p->state = PROGRESS_AWAITED;
    if (p->state != PROGRESS_STALLED) return;
    REQUIRE(was_stalled || uptime_ms(n) - p->since_ms >= n->config.grace_ms); /* rule (1) */
    REQUIRE(!has_progress);                                                   /* rule (2) */
    REQUIRE(was_stalled || !is_delayed_here);                                 /* rule (3) */
}

void progress_note_backlog(struct peer_link *l, bool has_backlog)
{
    l->progress.has_backlog = has_backlog;
}

void progress_note_request(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from)
{
    if (from != digest_lookup(&l->digest, replica).durable) return;
    if (l->progress.state == PROGRESS_STALLED) n->wake.tick_ms = n->now_ms;
    restart_period(n, &l->progress);
}
