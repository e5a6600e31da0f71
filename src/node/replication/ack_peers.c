/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/ack_peers.h"

#include "node/context.h"
#include "node/peers/heartbeat.h"

struct ack_peers {
    uint64_t heartbeats_ms; /* when ack_peers_send_heartbeats last sent them */
};

/* --- Catch-up points: rule (2) --- */

static uint64_t last_point(const struct acks_link *a)
{
    return a->points_count > 0 ? a->points[a->points_count - 1] : a->confirmed_point;
}

void ack_peers_sent_all(struct node *n, struct peer_link *l)
{
    struct acks_link *a = &l->acks;
    if (l->cursor <= last_point(a)) return;
    /* Dropping a point only makes a client wait for the next. The oldest stays, so that a slow peer reaches one. */
    if (a->points_count == ACK_POINTS_MAX) {
        a->points_count /= 2;
        for (uint32_t i = 0; i < a->points_count; i++) a->points[i] = a->points[2 * i];
    }
    a->points[a->points_count++] = l->cursor;
    ack_peers_confirmed(n, l);
}

void ack_peers_ask_to_confirm(struct node *n, struct peer_link *l, uint64_t awaited_seq)
{
    struct acks_link *a = &l->acks;
    if (a->confirmed_point >= awaited_seq || a->asked_point >= awaited_seq || last_point(a) < awaited_seq) return;
    a->asked_point = last_point(a);
    heartbeat_send(n, l);
}

void ack_peers_confirmed(struct node *n, struct peer_link *l)
{
    struct acks_link *a = &l->acks;
    const uint64_t confirmed_seq = n->members.members[l->member].confirmed;
    uint32_t reached = 0;
    while (reached < a->points_count && a->points[reached] <= confirmed_seq) a->confirmed_point = a->points[reached++];
    a->points_count -= reached;
    memmove(a->points, a->points + reached, a->points_count * sizeof *a->points);
    n->wake.acks |= reached > 0;
}

void ack_peers_link_rewound(struct peer_link *l)
{
    l->acks.asked_point = 0;
    l->acks.points_count = 0;
}

/* --- What one peer has: rule (1) --- */

static bool has_on_disk(const struct node *n, const struct peer_link *l, struct ack_mark mark)
{
    const struct member *m = &n->members.members[l->member];
    if (resync_peer_is_stale(n, l, mark.replica)) return false;
    /* `checked` says that the histories of this node's replica match. */
    if (mark.replica == n->own) return m->checked && l->acks.confirmed_point >= mark.seq;
    const struct digest_entry peer = digest_lookup(&l->digest, mark.replica);
    return digest_entry_matches(&peer) && peer.durable >= mark.seq;
}

static bool has_target(const struct node *n, const struct peer_link *l, const struct ack_target *target)
{
    const bool is_suspended = l->cursor == UINT64_MAX; /* no digest has arrived yet, or the histories differ */
    if (is_suspended) return false;
    for (size_t i = 0; i < target->elsewhere_count; i++) {
        if (!has_on_disk(n, l, target->elsewhere[i])) return false;
    }
    return has_on_disk(n, l, target->last_write) && has_on_disk(n, l, target->first_write) &&
           has_on_disk(n, l, target->last_read);
}

bool ack_peers_link_has(const struct node *n, const struct peer_link *l, struct ack_mark mark)
{
    return has_target(n, l, &(struct ack_target){ .last_write = mark, .first_write = mark, .last_read = mark });
}

/* --- Counting each disk once: rule (3) --- */

/* Whether the peer has answered something that this node sent at that time or later; answered_us is when the heartbeat
 * was sent. On a new link, the answer is the peer's first digest, without which it does not count anyway. */
static bool was_running_at(const struct peer_link *l, uint64_t time_ms)
{
    return l->established_ms == time_ms || l->answered_us / 1000 > time_ms;
}

uint32_t ack_peers_count(const struct node *n, const struct ack_target *target)
{
    uint64_t newest_ms = 0;
    FOR_EACH_PEER (n, l) {
        if (l->established_ms > newest_ms && has_target(n, l, target)) newest_ms = l->established_ms;
    }
    uint32_t peers = 0;
    FOR_EACH_PEER (n, l) peers += was_running_at(l, newest_ms) && has_target(n, l, target);
    return peers;
}

uint64_t ack_peers_send_heartbeats(struct node *n)
{
    uint64_t newest_ms = 0;
    FOR_EACH_PEER (n, l) newest_ms = greater(newest_ms, l->established_ms);
    if (n->ack_peers->heartbeats_ms > newest_ms) return UINT64_MAX;
    if (n->now_ms == newest_ms) return newest_ms + 1; /* a heartbeat in the same millisecond would prove nothing */
    n->ack_peers->heartbeats_ms = n->now_ms;
    FOR_EACH_PEER (n, l) {
        if (!was_running_at(l, newest_ms)) heartbeat_send(n, l);
    }
    return UINT64_MAX;
}

static const char *check_points(const struct peer_link *l)
{
    const struct acks_link *a = &l->acks;
    if (a->points_count > ACK_POINTS_MAX) return "ack_peers.h: a link has at most ACK_POINTS_MAX points";
    for (uint32_t i = 0; i < a->points_count; i++) {
        if (a->points[i] <= (i > 0 ? a->points[i - 1] : a->confirmed_point)) return "ack_peers.h: the points ascend";
        if (a->points[i] > l->cursor) return "ack_peers.h (2): the entries up to a point have been sent";
    }
    return a->asked_point <= last_point(a) ? NULL : "ack_peers.h: a peer is asked to confirm only a point";
}

static const char *check(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        const char *violation = check_points(l);
        if (violation) return violation;
    }
    return NULL;
}

const struct node_part ack_peers_part = { .size = sizeof(struct ack_peers), .check = check };
