/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/initial_sync.h"

#include "node/context.h"

#define CONNECT_WAIT_MS 750u /* less than a client waits, so an unreachable peer causes no error */
#define LOG_EVERY_MS 5000u

struct initial_sync {
    enum sync_state state;
    atomic_bool is_loading; /* initial_sync_blocks, for other threads */
    bool is_new;            /* it started without peers' data and has not met all peers yet: a sync may still begin */
    bool was_empty;         /* at the start */
    bool is_held;           /* (6) */
    bool is_unfinished;     /* the marker of (5) */
    bool marker_due;        /* ... has changed and is not in the journal yet */
    uint64_t connect_by_ms; /* first connection attempts are awaited until then */
    uint64_t accepted;      /* sum over the incomplete replicas, to detect progress */
    uint64_t began_ms, progress_ms, source_ms, logged_ms;
};

bool initial_sync_blocks(const struct node *n)
{
    const struct initial_sync *s = n->initial_sync;
    return !n->config.serves_partial && (s->state == SYNC_CONNECTING || s->state == SYNC_LOADING);
}

const atomic_bool *node_loading_flag(const struct node *n)
{
    return &n->initial_sync->is_loading;
}

static void set_state(struct node *n, enum sync_state state)
{
    n->initial_sync->state = state;
    atomic_store(&n->initial_sync->is_loading, initial_sync_blocks(n));
    n->view_version++;
}

static void set_marker(struct node *n, bool is_unfinished)
{
    struct initial_sync *s = n->initial_sync;
    if (s->is_unfinished != is_unfinished) {
        s->marker_due = true;
        staging_request(n, RECORD_VECTOR);
    }
    s->is_unfinished = is_unfinished;
}

void initial_sync_recover(struct node *n, bool is_unfinished)
{
    n->initial_sync->is_unfinished = is_unfinished;
}

bool initial_sync_is_unfinished(const struct node *n)
{
    return n->initial_sync->is_unfinished;
}

bool initial_sync_take_marker(struct node *n)
{
    const bool was_due = n->initial_sync->marker_due;
    n->initial_sync->marker_due = false;
    return was_due;
}

enum sync_state initial_sync_state(const struct node *n)
{
    return n->initial_sync->state;
}

static uint64_t sequences_held(const struct node *n)
{
    uint64_t sum = 0;
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) sum += replicas_version(n->replicas, i)->known;
    return sum;
}

void initial_sync_start(struct node *n)
{
    struct initial_sync *s = n->initial_sync;
    const uint64_t held = sequences_held(n);
    s->is_new = s->is_unfinished || held == replicas_version(n->replicas, n->own)->known;
    s->was_empty = held == 0;
    s->began_ms = n->now_ms;
    s->connect_by_ms = n->now_ms + CONNECT_WAIT_MS;
    if (s->is_unfinished || (held == 0 && !membership_is_alone(&n->members))) set_state(n, SYNC_CONNECTING);
}

/* --- What is missing --- */

static bool is_wanted(const struct node *n, uint32_t replica)
{
    return replica != n->own && n->syncs[replica].initial.target > 0 && !n->syncs[replica].is_unmergeable;
}

uint32_t initial_sync_percent(const struct node *n)
{
    if (n->initial_sync->state == SYNC_IDLE) return 100;
    double held = 0, total = 0;
    for (uint32_t i = 1; i < n->syncs_count; i++) {
        if (!is_wanted(n, i)) continue;
        const uint64_t known = replicas_version(n->replicas, i)->known, target = n->syncs[i].initial.target;
        held += (double)(known < target ? known : target);
        total += (double)target;
    }
    const uint32_t percent = total > 0 ? (uint32_t)(100 * held / total) : 0;
    return percent < 99 ? percent : 99;
}

void initial_sync_note_version(struct node *n, struct peer_link *l, uint32_t replica, uint64_t known)
{
    struct replica_sync *sync = n->initial_sync->is_new ? sync_of(n, replica) : NULL;
    if (!sync || sync->initial.is_final || known != sync->accepted) return;
    const bool is_owner = link_replica(n, l) == replica;
    if (!is_owner && (sync->initial.has_ended || sync->accepted < sync->initial.target || link_of_owner(n, replica)))
        return;
    sync->initial = (struct sync_target){ .target = sync->accepted, .has_ended = true, .is_final = is_owner };
}

struct missing {
    bool any;          /* some replica is incomplete */
    bool below_target; /* ... and lacks more than the confirmation of its end */
    bool has_source;   /* ... and a connected peer can supply it */
    uint64_t accepted;
};

static struct missing find_missing(struct node *n)
{
    struct missing missing = { 0 };
    for (uint32_t i = 1; i < n->syncs_count; i++) {
        const struct replica_sync *sync = &n->syncs[i];
        const uint64_t known = replicas_version(n->replicas, i)->known;
        if (!is_wanted(n, i) || (sync->initial.has_ended && known >= sync->initial.target)) continue;
        missing.any = true;
        missing.below_target |= known < sync->initial.target;
        missing.accepted += sync_progress(sync);
        if (!missing.has_source)
            missing.has_source = known < sync->accepted || link_of_owner(n, i) || sync_best_source(n, i, known);
    }
    return missing;
}

/* --- Which peers have answered --- */

static bool has_peer(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (l->digest.received_full) return true;
    }
    return false;
}

/* Whether the digest of a known address is outstanding; with `untried_only`, of one that has not failed yet. */
static bool awaits_digest(const struct node *n, bool untried_only)
{
    const struct membership *m = &n->members;
    for (uint32_t i = 0; i < m->contacts_count; i++) {
        const struct contact *c = &m->contacts[i];
        if (c->gone || c->reached_self || (untried_only && c->backoff.failures > 0)) continue;
        if (c->member == MEMBER_NONE || m->members[c->member].link == 0) return true;
    }
    FOR_EACH_PEER (n, l) {
        if (!l->digest.received_full) return true;
    }
    return false;
}

/* --- Transitions --- */

static void begin_loading(struct node *n)
{
    struct initial_sync *s = n->initial_sync;
    if (!s->is_unfinished) s->began_ms = n->now_ms;
    s->progress_ms = s->source_ms = s->logged_ms = n->now_ms;
    s->connect_by_ms = n->now_ms + CONNECT_WAIT_MS; /* the peer may have named members that hold more */
    set_marker(n, true);
    set_state(n, SYNC_LOADING);
    node_notice(n, NOTICE_SYNC_PROGRESS, n->name, initial_sync_percent(n), "");
}

static void finish(struct node *n)
{
    const struct initial_sync *s = n->initial_sync;
    if (s->is_unfinished) node_notice(n, NOTICE_SYNC_DONE, n->name, n->now_ms - s->began_ms, "");
    set_marker(n, false);
    set_state(n, SYNC_IDLE);
}

static void stall(struct node *n, const char *why)
{
    if (n->initial_sync->state == SYNC_STALLED) return;
    set_state(n, SYNC_STALLED);
    node_notice(n, NOTICE_SYNC_STALLED, n->name, 0, why);
}

void initial_sync_peer_met(struct node *n, const struct peer_link *l)
{
    struct initial_sync *s = n->initial_sync;
    if (!s->is_new) return;
    uint64_t unseen = 0;
    bool offers_more = false;
    for (uint32_t i = 1; i < n->syncs_count; i++) {
        struct replica_sync *sync = &n->syncs[i];
        const struct digest_entry peer = digest_lookup(&l->digest, i);
        if (i == n->own || peer.has_reassigned || sync->initial.is_final || peer.known <= sync->accepted) continue;
        if (peer.known > sync->initial.target) sync->initial = (struct sync_target){ .target = peer.known };
        if (sync->accepted == 0) unseen += peer.known;
        offers_more = true;
    }
    if (!offers_more || s->state == SYNC_LOADING) return;
    if (s->state != SYNC_IDLE || unseen > sequences_held(n)) begin_loading(n);
}

void initial_sync_hold(struct node *n, bool is_held)
{
    struct initial_sync *s = n->initial_sync;
    if (s->is_held && !is_held) s->connect_by_ms = n->now_ms + CONNECT_WAIT_MS;
    s->is_held = is_held && s->was_empty;
    if (s->is_held && s->is_new && s->state == SYNC_IDLE) set_state(n, SYNC_CONNECTING);
}

static void watch_transfer(struct node *n, const struct missing *missing)
{
    struct initial_sync *s = n->initial_sync;
    const bool has_moved = missing->accepted != s->accepted;
    s->accepted = missing->accepted;
    if (s->state == SYNC_STALLED) {
        if (has_moved) begin_loading(n);
        return;
    }
    if (has_moved) s->progress_ms = n->now_ms;
    if (has_moved || missing->has_source) s->source_ms = n->now_ms;
    const bool lost_source = n->now_ms - s->source_ms > n->members.peer_timeout_ms;
    if (lost_source || n->now_ms - s->progress_ms > NO_PROGRESS_MS) {
        if (!missing->below_target && has_peer(n))
            finish(n);
        else
            stall(n, lost_source ? "no reachable peer has the rest" : "no data was stored for a minute");
    } else if (n->now_ms - s->logged_ms >= LOG_EVERY_MS) {
        s->logged_ms = n->now_ms;
        node_notice(n, NOTICE_SYNC_PROGRESS, n->name, initial_sync_percent(n), "");
    }
}

void initial_sync_step(struct node *n, bool timed, bool knows_cluster)
{
    struct initial_sync *s = n->initial_sync;
    if (!s->is_new || n->stopping || (!timed && (s->state == SYNC_IDLE || s->state == SYNC_STALLED))) return;
    if (s->state == SYNC_IDLE) {
        /* Discovery may find the other new nodes before it finds the cluster. */
        s->is_new =
            n->now_ms - n->started_ms < READY_AFTER_MS || !knows_cluster || !has_peer(n) || awaits_digest(n, false);
        return;
    }
    const struct missing missing = find_missing(n);
    if (s->state == SYNC_STALLED && !missing.has_source && !membership_has_unlinked(&n->members) &&
        !awaits_digest(n, true)) {
        finish(n); /* every member that had the rest was removed, or has lost it */
    } else if (missing.any) {
        watch_transfer(n, &missing);
    } else if (!s->is_held && (n->now_ms >= s->connect_by_ms || !awaits_digest(n, true))) {
        if (s->is_unfinished && s->state != SYNC_LOADING && !has_peer(n))
            stall(n, "no peer is reachable");
        else
            finish(n);
    }
}

const struct node_part initial_sync_part = { .size = sizeof(struct initial_sync) };
