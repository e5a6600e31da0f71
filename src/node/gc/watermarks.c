/* SPDX-License-Identifier: Apache-2.0 */
#include "node/gc/watermarks.h"

#include "base/alloc.h"
#include "crdt/gc/rules.h"
#include "node/context.h"

enum mark_stage {
    MARK_NONE,
    MARK_AWAITS_APPEND, /* the next append takes the writes that precede it */
    MARK_AWAITS_SYNC,
};

struct stability {
    enum mark_stage stage;
    uint64_t next_mark_ms, mark_append, mark_clock_ms;
    uint32_t mark_count, cap;
    uint64_t *mark_seen, *replicated, *horizons; /* by replica, each with room for `cap` */
    struct replicated_mark own_mark;             /* of this node's entries, as of the last stable mark */
    uint64_t awaited_ms;
};

static bool reserve(struct node *n)
{
    struct stability *s = n->stability;
    const uint32_t count = replicas_count(n->replicas);
    if (count <= s->cap) return true;
    uint64_t *all = mem_resize(s->mark_seen, (size_t)3 * count * sizeof *all);
    n->failed |= !all;
    if (!all) return false;
    s->mark_seen = all;
    s->replicated = all + count;
    s->horizons = s->replicated + count;
    s->cap = count;
    return true;
}

/* Whether the peer's entries up to `seq` have been accepted. If not, it sends them and its watermarks again. */
static bool has_accepted(struct node *n, struct peer_link *l, uint64_t seq)
{
    const uint32_t replica = link_replica(n, l);
    const struct replica_sync *sync = replica != REPLICA_NONE ? sync_of(n, replica) : NULL;
    return sync && sync->accepted >= seq;
}

/* --- What all members have (REPLICATED) --- */

static bool all_members_take_part(const struct node *n)
{
    uint32_t members = 0, here = 0;
    FOR_EACH_MEMBER (n, m) members += member_is_active(m) && m->absence.state != ABSENCE_EXCUSED;
    FOR_EACH_PEER (n, l) {
        const struct member *m = &n->members.members[l->member];
        here += link_is_present(n, l) && member_is_active(m) && m->link == l->id && m->checked &&
                l->digest.received_full && l->options & OPTION_GC;
    }
    return here == members;
}

/* Identifies the running incarnations of those members. A REPLICATED holds only for these: a restart can lose entries.
 */
static uint64_t members_fingerprint(const struct node *n)
{
    uint64_t sum = n->incarnation_id;
    FOR_EACH_PEER (n, l)
        sum += link_is_present(n, l) && n->members.members[l->member].link == l->id ? l->incarnation_id : 0;
    return sum;
}

/* The highest sequence number that can no longer be reassigned, given that the replica is finalized up to `finalized`.
 * Later entries have before-images, which are still sent to peers. */
static uint64_t unassignable_seq(const struct incarnation_history *history, uint64_t finalized)
{
    for (uint32_t i = 0; i < history->count; i++) {
        if (history->incarnations[i].start >= finalized) return history->incarnations[i].start;
    }
    return UINT64_MAX;
}

static void apply_replicated(const struct node *n, struct peer_link *l, uint32_t replica)
{
    struct watermarks_link *w = &l->watermarks;
    if (replicas_version(n->replicas, replica)->known >= w->next_replicated.to)
        w->replicated = w->next_replicated;
    else
        w->replicated.seen = lesser(w->replicated.seen, w->next_replicated.seen);
}

/* Up to here all members have the replica on disk, and none will send an earlier version.
 *
 * Equal version vectors do not prove equal entries, because a delta omits superseded ones. So the owner has to confirm
 * it. Without the owner all fingerprints must match, or one member may have a reset that the others lack; if they do
 * not, this clears *is_agreed. */
static uint64_t replicated_seq(const struct node *n, uint32_t replica, bool *is_agreed)
{
    const struct replica_version *version = replicas_version(n->replicas, replica);
    const struct incarnation_history *history = replicas_history(n->replicas, replica);
    struct peer_link *owner = link_of_owner(n, replica);
    if (owner && !link_is_present(n, owner)) owner = NULL;
    uint64_t seq = lesser(unassignable_seq(history, history->finalized), lesser(version->durable, version->complete));
    if (owner) {
        apply_replicated(n, owner, replica);
        if (owner->watermarks.replicated.members != members_fingerprint(n)) return 0;
        seq = lesser(seq, owner->watermarks.replicated.seen);
    }
    FOR_EACH_PEER (n, l) {
        if (!link_is_present(n, l)) continue;
        const struct digest_entry peer = digest_lookup(&l->digest, replica);
        seq = lesser(seq, lesser(peer.durable, unassignable_seq(history, peer.finalized)));
        *is_agreed &=
            owner || replica == n->own || (peer.known == version->known && peer.fingerprint == version->fingerprint);
    }
    return seq;
}

static void send_replicated(struct node *n, struct peer_link *l)
{
    struct replicated_mark mark = n->stability->own_mark, *sent = &l->watermarks.sent_replicated;
    if (!(l->options & OPTION_GC) || (mark.seen == sent->seen && mark.members == sent->members)) return;
    if (!node_may_answer(l)) return;
    struct buffer body = { 0 };
    mark.to = l->cursor;
    replicated_mark_write(&body, &mark);
    node_send_body(n, l, FRAME_REPLICATED, &body);
    *sent = mark;
}

void watermarks_receive_replicated(struct node *n, struct peer_link *l, struct bytes body)
{
    struct replicated_mark mark;
    if (replicated_mark_read(body, &mark) != ERR_OK) {
        link_broken(n, l, "malformed replication watermark");
    } else if (has_accepted(n, l, mark.to)) {
        apply_replicated(n, l, link_replica(n, l));
        l->watermarks.next_replicated = mark;
    }
}

/* --- Which concurrent writes can still arrive (STABLE) --- */

/* Notes the version vector and the clock. All earlier writes of this node are in that append or a previous one. */
static void take_stable_mark(struct node *n, uint64_t append)
{
    struct stability *s = n->stability;
    if (!reserve(n)) return;
    s->mark_count = replicas_count(n->replicas);
    for (uint32_t i = 0; i < s->mark_count; i++) s->mark_seen[i] = replicas_version(n->replicas, i)->known;
    s->mark_clock_ms = keyspace_oldest_clock_ms(n->keyspace, n->clock_ms);
    s->mark_append = append;
    s->stage = MARK_AWAITS_SYNC;
}

void watermarks_append_began(struct node *n)
{
    if (n->stability->stage == MARK_AWAITS_APPEND && n->commits.proposed == 0) take_stable_mark(n, n->commits.appended);
}

void watermarks_synced(struct node *n)
{
    struct stability *s = n->stability;
    if (s->stage != MARK_AWAITS_SYNC || s->mark_append > n->commits.synced) return;
    s->stage = MARK_NONE;
    FOR_EACH_PEER (n, l) {
        if (!(l->options & OPTION_GC)) continue;
        const uint32_t replica = link_replica(n, l);
        const uint64_t seen = replica != REPLICA_NONE && replica < s->mark_count ? s->mark_seen[replica] : 0;
        l->watermarks.due_stable = (struct stable_mark){ .seen = seen, .at_ms = s->mark_clock_ms };
        l->watermarks.is_stable_due = true; /* a peer that has never written still needs the time */
    }
}

void watermarks_step(struct node *n)
{
    struct stability *s = n->stability;
    if (n->now_ms < s->next_mark_ms || s->stage == MARK_AWAITS_SYNC) return;
    s->next_mark_ms = n->now_ms + (outage_is_hurried(n) ? GC_PASS_MS : STABLE_MARK_MS);
    s->own_mark.seen = all_members_take_part(n) ? replicated_seq(n, n->own, &(bool){ true }) : 0;
    s->own_mark.members = members_fingerprint(n);
    s->stage = MARK_AWAITS_APPEND;
    if (n->commits.synced < n->commits.appended || keyspace_is_dirty(n->keyspace)) return;
    take_stable_mark(n, n->commits.synced);
    watermarks_synced(n);
}

/* The peer must first know all members that this node knows, or it would not wait for their concurrent writes. An
 * idle link carries no STABLE for the time alone, unless the peer waits for it. */
static void send_stable(struct node *n, struct peer_link *l)
{
    struct watermarks_link *w = &l->watermarks;
    const struct stable_mark mark = { w->due_stable.seen, l->cursor, w->due_stable.at_ms, n->stability->awaited_ms };
    const struct stable_mark *sent = &w->sent_stable;
    if (!w->is_stable_due || l->gossip_seq_sent != n->members.gossip_seq || !node_may_answer(l)) return;
    if (acceptor_has_orphan(n)) return; /* those writes may still take effect */
    w->is_stable_due = false;
    const bool is_awaited = sent->at_ms < w->awaited_ms && mark.at_ms >= w->awaited_ms;
    if (mark.seen == sent->seen && mark.to == sent->to && mark.until_ms == sent->until_ms && !is_awaited) return;
    struct buffer body = { 0 };
    stable_mark_write(&body, &mark);
    node_send_body(n, l, FRAME_STABLE, &body);
    w->sent_stable = mark;
}

static void apply_stable(const struct node *n, struct peer_link *l)
{
    struct watermarks_link *w = &l->watermarks;
    const uint32_t replica = link_replica(n, l);
    const uint64_t known = replica != REPLICA_NONE ? replicas_version(n->replicas, replica)->known : 0;
    for (int i = 0; i < 2 && w->next_stable.to <= known; i++) {
        if (w->next_stable.seen > w->stable) w->stable = w->next_stable.seen;
        if (w->next_stable.at_ms > 0) w->delivered_ms = w->next_stable.at_ms; /* the clock may have been set back */
        w->next_stable = w->last_stable;
        w->last_stable = (struct stable_mark){ 0 };
    }
}

void watermarks_receive_stable(struct node *n, struct peer_link *l, struct bytes body)
{
    struct watermarks_link *w = &l->watermarks;
    struct stable_mark mark;
    if (stable_mark_read(body, &mark) != ERR_OK) {
        link_broken(n, l, "malformed stability watermark");
        return;
    }
    apply_stable(n, l);
    w->awaited_ms = mark.until_ms;
    if (!has_accepted(n, l, mark.to) && mark.to > 0) return;
    *(w->next_stable.to == 0 && w->next_stable.seen == 0 ? &w->next_stable : &w->last_stable) = mark;
}

/* --- Both --- */

void watermarks_send(struct node *n, struct peer_link *l)
{
    REQUIRE(link_is_present(n, l));
    send_replicated(n, l);
    send_stable(n, l);
}

void watermarks_link_rewound(struct peer_link *l)
{
    l->watermarks.sent_replicated = (struct replicated_mark){ 0 };
    l->watermarks.sent_stable = (struct stable_mark){ 0 };
}

void watermarks_await(struct node *n, uint64_t time_ms)
{
    if (time_ms > n->stability->awaited_ms) n->stability->awaited_ms = time_ms;
}

uint64_t watermarks_awaited_ms(const struct node *n)
{
    return n->stability->awaited_ms;
}

bool watermarks_find(struct node *n, struct watermarks *marks)
{
    struct stability *s = n->stability;
    *marks = outage_watermarks(n);
    if (!reserve(n) || !all_members_take_part(n) || resync_is_pending(n) || resync_awaits_peer(n)) return false;
    const uint32_t count = replicas_count(n->replicas);
    const uint64_t durable = replicas_version(n->replicas, n->own)->durable;
    bool is_agreed = true;
    s->replicated[REPLICA_NONE] = s->horizons[REPLICA_NONE] = 0;
    for (uint32_t i = 1; i < count; i++) {
        s->replicated[i] = replicated_seq(n, i, &is_agreed);
        s->horizons[i] = replicas_version(n->replicas, i)->gc_horizon;
    }
    /* A node without peers may never finalize its incarnation, but can drop the counters without a before-image. */
    marks->is_alone = !membership_has_members(&n->members);
    if (marks->is_alone) s->replicated[n->own] = durable;
    for (uint32_t i = 0; i < n->syncs_count; i++)
        is_agreed &= n->syncs[i].repair_link == 0; /* older versions may arrive */
    if (!is_agreed) return false;
    marks->replicated = s->replicated;
    marks->horizons = s->horizons;
    marks->count = count;
    marks->stable = durable;
    marks->delivered_ms = timekeeper_collection_limit_ms(n);
    FOR_EACH_PEER (n, l) {
        if (!link_is_present(n, l)) continue;
        apply_stable(n, l);
        marks->stable = lesser(marks->stable, l->watermarks.stable);
        marks->delivered_ms = lesser(marks->delivered_ms, l->watermarks.delivered_ms);
    }
    return true;
}

static void release(struct node *n)
{
    mem_free(n->stability->mark_seen);
}

static const char *check(const struct node *n)
{
    const struct stability *s = n->stability;
    return s->stage == MARK_AWAITS_SYNC && s->mark_append <= n->commits.synced ? "a synced mark has been released"
                                                                               : NULL;
}

const struct node_part stability_part = { .size = sizeof(struct stability), .release = release, .check = check };
