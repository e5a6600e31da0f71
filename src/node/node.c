/* SPDX-License-Identifier: Apache-2.0 */
/* node: the door of the core. An event is taken in by the file whose business it is; then everything that may have
 * become possible by it is done: a new append, frames on links that have room. */
#include "node/node.h"

#include "base/alloc.h"
#include "base/invariant.h"
#include "keyspace/replica.h"
#include "node/internal.h"
#include "node/peers/removal.h"
#include "node/replication/finalize.h"
#include "node/replication/fork.h"
#include "node/replication/gossip.h"

#define TICK_MS 100u
#define EXPIRIES_PER_STEP 4096u /* a few milliseconds; a million keys may expire in the same second */
#define TIDY_TICK_MS 10u        /* while there is much to tidy: a node may forget as many counters as it makes */

static enum err options_check(const struct node_options *o)
{
    size_t cluster = strlen(o->cluster);
    if (!address_is_valid(bytes_of_text(o->name)) || cluster == 0 || cluster > CLUSTER_BYTES_MAX) return ERR_INVALID;
    if (o->region && !region_is_valid(bytes_of_text(o->region))) return ERR_INVALID;
    if (o->heartbeat_ms == 0 || o->peer_timeout_ms <= o->heartbeat_ms) return ERR_INVALID;
    if (o->backoff_ms_min == 0 || o->backoff_ms_max < o->backoff_ms_min) return ERR_INVALID;
    if (o->nonce == 0 || id128_is_zero(&o->replica) || !o->stats) return ERR_INVALID;
    for (uint32_t i = 0; i < o->seeds_count; i++) {
        if (!address_is_valid(bytes_of_text(o->seeds[i]))) return ERR_INVALID;
    }
    return ERR_OK;
}

static void take_options(struct node *n, const struct node_options *o)
{
    memcpy(n->name, o->name, strlen(o->name));
    memcpy(n->cluster, o->cluster, strlen(o->cluster));
    n->heartbeat_ms = o->heartbeat_ms;
    n->barrier.timeout_ms = o->barrier_timeout_ms ? o->barrier_timeout_ms : BARRIER_TIMEOUT_MS_DEFAULT;
    if (o->region) memcpy(n->readiness.own.region, o->region, strlen(o->region));
    n->readiness.own.consistency = o->consistency;
    n->readiness.own.has_consistency = true;
    n->durability_sync = o->durability_sync;
    n->is_diskless = o->is_diskless;
    n->tidies = o->tidies;
    n->outage.grace_ms = o->grace_ms;
    n->retire.retention_ms = o->retention_ms;
    n->initial_sync.serves_partial = o->serves_partial;
    n->initial_sync.is_first_seed = o->seeds_count > 0 && strcmp(o->seeds[0], o->name) == 0;
    n->keeps_id = o->keeps_id;
    n->snapshot_bytes = o->snapshot_bytes ? o->snapshot_bytes : SNAPSHOT_BYTES_DEFAULT;
    n->nonce = o->nonce;
    n->replica_offered = o->replica;
    n->stats = o->stats;
    n->relay = (struct relay){ .wake_ms = UINT64_MAX, .options = o->no_relay ? 0 : OPTION_RELAY };
    n->link_last = UINT64_MAX; /* the first is 1 */
    random_init(&n->random, o->random_seed);
    uint32_t ask_wait_ms = o->heartbeat_ms < 500 ? o->heartbeat_ms : 500;
    n->members = (struct membership){ .peer_timeout_ms = o->peer_timeout_ms,
                                      .ask_wait_ms = ask_wait_ms,
                                      .backoff_ms_min = o->backoff_ms_min,
                                      .backoff_ms_max = o->backoff_ms_max,
                                      .forget_after_ms = o->forget_after_ms,
                                      .random = &n->random };
    n->pause_ms_max = o->heartbeat_ms + 1000;
}

enum err node_new(const struct node_options *options, struct node **ret_node)
{
    enum err err = options_check(options);
    if (err != ERR_OK) return err;
    struct node *n = mem_alloc_zero(1, sizeof *n);
    if (!n) return ERR_NOMEM;
    take_options(n, options);
    err = replicas_new(&n->replicas);
    struct keyspace_options keyspace = { .shards = options->shards,
                                         .hash_seed = options->hash_seed,
                                         .replicas = n->replicas };
    if (err == ERR_OK) err = keyspace_new(&keyspace, &n->keyspace);
    if (err == ERR_OK) n->receipts = keyspace_receipts(n->keyspace);
    for (uint32_t i = 0; err == ERR_OK && i < options->seeds_count; i++) {
        struct bytes seed = bytes_of_text(options->seeds[i]);
        if (!bytes_equal(seed, bytes_of_text(n->name))) err = membership_contact(&n->members, seed, CONTACT_SEED, 0);
    }
    if (err != ERR_OK) {
        node_free(n);
        return err;
    }
    *ret_node = n;
    return ERR_OK;
}

void node_free(struct node *n)
{
    if (!n) return;
    struct actions none = { 0 };
    n->actions = &none;
    for (uint32_t i = 0; i < n->links_count; i++) link_free(n->links[i]);
    mem_free(n->links);
    commits_release(n);
    merge_queue_release(&n->merge_queue);
    salvage_release(n);
    tidy_release(&n->tidy);
    retire_release(&n->retire);
    incoming_release(&n->incoming);
    mem_free(n->orders.items);
    acks_release(&n->acks);
    buffer_release(&n->scripts.waiters);
    queries_release(&n->queries);
    buffer_release(&n->confirmations.waiters);
    sweeper_release(&n->sweeper);
    fresh_clear(&n->fresh);
    for (uint32_t i = 0; i < n->syncs_count; i++) recent_release(&n->syncs[i].recent);
    mem_free(n->syncs);
    membership_release(&n->members);
    keyspace_free(n->keyspace);
    replicas_free(n->replicas);
    mem_free(n);
}

struct keyspace *node_keyspace(struct node *n)
{
    return n->keyspace;
}

const struct replicas *node_replicas(const struct node *n)
{
    return n->replicas;
}

static void begin_append(struct node *n)
{
    struct commit *next = commit_prepare(n);
    if (!next) return;
    if (!n->failed) tidy_commit_taken(n, next);
    if (!n->failed) commit_emit(n, next);
}

enum err node_start(struct node *n, uint64_t now_ms, uint64_t wall_ms, struct actions *actions)
{
    REQUIRE(!n->started);
    keyspace_set_clock(n->keyspace, wall_ms * 1000);
    const enum err err = identity_finish_recovery(n);
    if (err != ERR_OK) return err;
    n->started = true;
    keyspace_end_recovery(n->keyspace);
    n->view_version++; /* it may have become another replica */
    n->now_ms = n->started_ms = now_ms;
    n->wall_ms = n->skew.judged_ms = wall_ms;
    while (keyspace_end_due(n->keyspace, UINT32_MAX)) continue;
    n->gossip_at_ms = now_ms + random_jitter(&n->random, GOSSIP_MS, GOSSIP_JITTER_PERCENT);
    n->actions = actions;
    membership_forgive(&n->members, now_ms);
    char id[33];
    id128_hex(replicas_id(n->replicas, n->own), id);
    node_notice(n, NOTICE_STARTED, n->name, keyspace_count(n->keyspace), id);
    if (n->has_older_format) node_notice(n, NOTICE_FORMAT_UPGRADED, n->name, FORMAT_LATEST, "");
    salvage_notice(n);
    n->salvage.is_unrepaired = n->salvage.is_damaged;
    corrector_start(n);
    /* The boot is on disk before a seq is given under its nonce. */
    n->commits.gate = 1;
    begin_append(n);
    initial_sync_start(n);
    catch_up_start(n);
    keyspace_set_catching_up(n->keyspace, !membership_is_alone(&n->members));
    roster_tick(n);
    skew_judge(n);
    n->actions = NULL;
    return n->failed ? ERR_NOMEM : ERR_OK;
}

/* A process that was stopped, or a machine that slept, has heard nobody: that is no sign of their death. */
static void notice_pause(struct node *n, uint64_t now_ms)
{
    uint64_t gap_ms = now_ms - n->now_ms;
    if (gap_ms <= n->pause_ms_max) return;
    n->started_ms += gap_ms;    /* nor has anybody turned up meanwhile (finalize.h) */
    n->skew.jumped_ms = now_ms; /* and what lies in the sockets tells an old time */
    membership_forgive(&n->members, now_ms);
    for (uint32_t i = 0; i < n->links_count; i++) n->links[i]->heard_ms = now_ms;
    node_notice(n, NOTICE_PAUSED, n->name, gap_ms, "");
}

static void take_seed(struct node *n, const char *address, bool from_discovery, bool from_dns)
{
    struct bytes seed = bytes_of_text(address);
    if (!address_is_valid(seed) || bytes_equal(seed, bytes_of_text(n->name)) || n->stopping) return;
    uint32_t member = membership_find(&n->members, seed);
    /* Discovery repeats itself; who is known is dialled at the pace of the waits. */
    if (from_discovery && member != MEMBER_NOBODY && n->members.members[member].met) return; /* met: since it left */
    enum err err =
        from_dns ? membership_resolved(&n->members, seed, n->now_ms) : membership_invite(&n->members, seed, n->now_ms);
    if (err == ERR_NOMEM) n->failed = true;
}

static void take_link_event(struct node *n, const struct event *event)
{
    link_id id = event->as.link.link;
    if (event->kind == EVENT_LINK_UP) {
        link_up(n, id, event->as.link.address);
        return;
    }
    struct peer_link *l = link_find(n, id);
    if (!l) return;
    if (event->kind == EVENT_LINK_BYTES) link_bytes(n, l, event->as.link.bytes);
    if (event->kind == EVENT_LINK_DOWN) link_down(n, l, event->as.link.reason, event->as.link.failure);
    if (event->kind == EVENT_LINK_SENT) {
        REQUIRE(event->as.link.sent <= l->outstanding);
        l->outstanding -= event->as.link.sent;
    }
}

static void take_written(struct node *n, uint64_t append)
{
    for (struct incoming_list *blocks; (blocks = commit_next_written(n, append)) != NULL;) merge_queue_add(n, blocks);
    merge_queue_step(n);
}

static void resume_merging(struct node *n)
{
    const uint64_t settled = commits_settled(&n->commits);
    merge_queue_step(n);
    if (commits_settled(&n->commits) == settled) return;
    commit_finish_sync(n);
    n->pump_at_ms = 0;
}

static void take_synced(struct node *n, uint64_t append)
{
    take_written(n, append);
    while (commit_next_synced(n, append)) continue;
    merge_queue_step(n);
    fork_pledged(n, append);
    tidy_synced(n);
    commit_finish_sync(n);
}

static void take_event(struct node *n, const struct event *event)
{
    switch (event->kind) {
    case EVENT_TICK:
    case EVENT_DIRTY:
        break;
    case EVENT_WRITTEN:
        take_written(n, event->as.done.append);
        break;
    case EVENT_SYNCED:
        take_synced(n, event->as.done.append);
        break;
    case EVENT_JOURNAL:
        commit_journal(n, event);
        break;
    case EVENT_ROTATED:
        commit_rotated(n, event->as.rotated.segment);
        break;
    case EVENT_SNAPSHOT:
        commit_snapshot_ended(n, event->as.snapshot.result);
        break;
    case EVENT_LINK_UP:
    case EVENT_LINK_BYTES:
    case EVENT_LINK_SENT:
    case EVENT_LINK_DOWN:
        take_link_event(n, event);
        break;
    case EVENT_SEED:
        take_seed(n, event->as.seed.address, event->as.seed.from_discovery, event->as.seed.from_dns);
        break;
    case EVENT_ORDER:
        orders_take(n, event);
        break;
    case EVENT_ACK:
        acks_take(n, event);
        break;
    case EVENT_ACK_CANCEL:
        acks_cancel(n, event->as.ack.ticket);
        break;
    case EVENT_STOP:
        orders_stop(n);
        break;
    }
}

/* Ready once it holds all that the peers it met had, or after ten seconds without any. */
static void judge_readiness(struct node *n)
{
    bool alone = membership_is_alone(&n->members);
    bool met = false;
    for (uint32_t i = 0; i < n->links_count; i++) met |= n->links[i]->digest.heard_whole;
    if (!n->caught_up && n->commits.synced >= 1 && met && !gossip_is_behind(n) && !resync_is_pending(n)) {
        n->caught_up = true;
        node_notice(n, NOTICE_CAUGHT_UP, n->name, n->now_ms - n->started_ms, "");
    }
    bool waited = n->now_ms - n->started_ms >= READY_AFTER_MS;
    if (n->ready || n->commits.synced < 1 || !(alone || n->caught_up || waited)) return;
    n->ready = true;
    n->view_version++;
}

/* A peer that has heard a HELLO of this node is told last whether it comes back. */
static void say_goodbye(struct node *n, struct peer_link *l)
{
    bool is_known = l->stage == LINK_TALKING || (l->stage == LINK_OPENING && l->dialled);
    struct buffer body = { 0 };
    if (n->orders.leave == LEAVE_AGREED) leave_write(&body, n->orders.epoch);
    if (n->orders.leave == LEAVE_AGREED && is_known)
        node_send_body(n, l, FRAME_LEAVE, &body);
    else if (l->stage == LINK_TALKING)
        node_send_body(n, l, FRAME_GOODBYE, &body);
    buffer_release(&body);
    link_close(n, l, "this node is stopping");
}

/* The peers have all that was written here, or have had a second for it; then goodbye. */
static void judge_stop(struct node *n)
{
    if (!n->stopping || n->stopped) return;
    bool durable = commits_settled(&n->commits) == n->commits.appended && !keyspace_is_dirty(n->keyspace);
    bool sent = true;
    for (uint32_t i = 0; i < n->links_count; i++) {
        struct peer_link *l = n->links[i];
        if (l->stage == LINK_TALKING && (l->cursor < n->own_seq || l->outstanding > 0)) sent = false;
    }
    if (!durable || (!sent && n->now_ms < n->stop_by_ms)) return;
    n->stopped = true;
    n->acks.due = true;
    acks_judge(n);
    for (uint32_t i = 0; i < n->links_count; i++) {
        if (link_is_tunnel(n->links[i])) say_goodbye(n, n->links[i]);
    }
    tunnels_flush(n); /* while their carriers are open */
    for (uint32_t i = 0; i < n->links_count; i++) say_goodbye(n, n->links[i]);
    orders_end(n);
    node_act(n, ACTION_STOPPED);
}

static void pump_link(struct node *n, struct peer_link *l)
{
    outage_send(n, l);
    if (outage_holds_link(n, l)) return;
    sharing_send(n, l);
    if (receipt_sync_send(n, l)) lanes_pump(n, l);
    uint64_t at_ms = lanes_wake_at_ms(n, l);
    if (at_ms < n->pump_at_ms) n->pump_at_ms = at_ms;
}

/* What came on one link makes work on that link alone, until the time for another has come: to look through hundreds
 * at each frame would be most of what a node does. */
static void pump_links(struct node *n, const struct event *event)
{
    bool on_link = event->kind == EVENT_LINK_BYTES || event->kind == EVENT_LINK_SENT;
    /* What has only begun its way to the disk may not leave yet. */
    bool on_none = event->kind == EVENT_DIRTY || event->kind == EVENT_WRITTEN || event->kind == EVENT_JOURNAL;
    if ((on_link || on_none) && n->now_ms < n->pump_at_ms) {
        struct peer_link *l = on_link ? link_find(n, event->as.link.link) : NULL;
        if (l) pump_link(n, l);
        return;
    }
    n->pump_at_ms = UINT64_MAX;
    uint64_t sent = UINT64_MAX;
    for (uint32_t i = 0; i < n->links_count; i++) {
        struct peer_link *l = n->links[i];
        pump_link(n, l);
        if (l->stage == LINK_TALKING && l->cursor < sent) sent = l->cursor;
    }
    fresh_trim(&n->fresh, sent);
}

/* When time alone makes work again: the next heartbeat, or sooner while something is under way that may take too long.
 */
static uint64_t next_tick_ms(const struct node *n)
{
    uint64_t soon = n->now_ms + TICK_MS, at = n->now_ms + n->heartbeat_ms;
    if (n->tidy.hurries || n->retire.is_scanning) return n->now_ms + TIDY_TICK_MS;
    if (n->scripts.waiters.len > 0 || n->queries.first || n->outage.is_hurried) return soon;
    if (!n->ready || initial_sync_blocks(n) || n->stopping || n->orders.count > 0 || n->tidy.more) return soon;
    for (uint32_t i = 0; i < n->links_count; i++) {
        const struct peer_link *l = n->links[i];
        if (!link_is_present(n, l) || l->members_told != n->members.told_as) return soon;
        if (l->ping_ms + n->heartbeat_ms < at) at = l->ping_ms + n->heartbeat_ms;
    }
    return at > soon ? at : soon;
}

static void follow_up(struct node *n, const struct event *event, bool timed)
{
    if (timed) roster_tick(n);
    if (timed) removal_step(n);
    if (timed || !n->ready) skew_judge(n);
    if (timed) commit_tick(n);
    if (timed) outage_step(n);
    if (timed) tidy_step(n);
    if (timed) retire_step(n);
    if (n->now_ms >= n->gossip_at_ms) {
        n->gossip_at_ms = n->now_ms + random_jitter(&n->random, GOSSIP_MS, GOSSIP_JITTER_PERCENT);
        gossip_round(n);
    }
    if (timed || n->members.told_as != n->told_as_seen) {
        n->told_as_seen = n->members.told_as;
        for (uint32_t i = 0; i < n->links_count; i++) roster_tell_changes(n, n->links[i]);
        n->tick_at_ms = next_tick_ms(n);
    }
    finalize_step(n);
    fork_step(n);
    if (n->resync.is_requested) reconcile_step(n);
    initial_sync_step(n, timed);
    corrector_step(n);
    sweeper_step(n);
    begin_append(n);
    if (n->orders.count > 0) orders_judge(n);
    if (!n->caught_up || !n->ready) judge_readiness(n);
    readiness_step(n, timed);
    n->acks.due |= timed;
    acks_judge(n);
    sharing_step(n);
    if (n->queries.first) queries_step(n);
    barrier_step(n, timed);
    confirmation_step(n);
    catch_up_step(n);
    lock_step(n);
    pump_links(n, event);
    if (n->relay.tunnels > 0) tunnels_flush(n);
    judge_stop(n);
    if (timed || n->members.version != n->member_wake_version) {
        n->member_wake_version = n->members.version;
        n->member_wake_ms = membership_wake_at_ms(&n->members, n->now_ms);
    }
}

enum err node_step(struct node *n, const struct event *event, struct actions *actions)
{
    REQUIRE(n->started);
    REQUIRE(event->now_ms >= n->now_ms);
    n->actions = actions;
    notice_pause(n, event->now_ms);
    skew_tell(n, event->now_ms, event->wall_ms);
    n->now_ms = event->now_ms;
    n->now_us = event->now_us;
    readiness_detect_stall(n);
    catch_up_detect_stall(n);
    if (n->merge_queue.unmerged) resume_merging(n);
    take_event(n, event);
    const bool has_lost_tunnel = n->now_ms >= n->relay.wake_ms && peering_step(n);
    /* Members and links are looked after by time, not with each commit and each frame. */
    bool timed = event->kind == EVENT_TICK || event->kind == EVENT_LINK_DOWN || event->kind == EVENT_SEED ||
                 event->kind == EVENT_ORDER || event->kind == EVENT_STOP || n->now_ms >= n->tick_at_ms ||
                 has_lost_tunnel;
    if (timed || n->has_due_keys) n->has_due_keys = keyspace_end_due(n->keyspace, EXPIRIES_PER_STEP);
    if (!n->failed) follow_up(n, event, timed);
    if (!n->failed) CHECK_INVARIANTS(node_check(n));
    n->actions = NULL;
    return n->failed ? ERR_NOMEM : ERR_OK;
}

uint64_t node_wake_at_ms(const struct node *n)
{
    const bool has_work = n->has_due_keys || n->resync.run.can_continue || n->merge_queue.merging_to > 0;
    uint64_t wake = has_work ? n->now_ms : n->tick_at_ms;
    /* A node that stops dials and judges nobody any more. */
    if (n->member_wake_ms < wake && !n->stopping) wake = n->member_wake_ms;
    if (n->gossip_at_ms < wake) wake = n->gossip_at_ms;
    if (corrector_wake_at_ms(n) < wake) wake = corrector_wake_at_ms(n);
    if (sweeper_wake_at_ms(n) < wake) wake = sweeper_wake_at_ms(n);
    if (n->confirmations.polled > 0 && n->now_ms + FULL_POLL_RETRY_MS < wake) wake = n->now_ms + FULL_POLL_RETRY_MS;
    if (n->pump_at_ms < wake) wake = n->pump_at_ms;
    if (n->relay.wake_ms < wake) wake = n->relay.wake_ms;
    if (n->acks.count > 0 && n->acks.wake_ms < wake) wake = n->acks.wake_ms;
    if (barrier_wake_at_ms(&n->barrier, n->now_ms) < wake) wake = barrier_wake_at_ms(&n->barrier, n->now_ms);
    if (n->scripts.waiters.len > 0 && sharing_deadline_ms(n) < wake) wake = sharing_deadline_ms(n);
    if ((n->lock.is_timed || catch_up_is_timed(&n->catch_up)) && n->now_ms + barrier_period_ms(&n->barrier) < wake)
        wake = n->now_ms + barrier_period_ms(&n->barrier);
    return wake < n->now_ms ? n->now_ms : wake;
}

bool node_awaits_snapshot(const struct node *n)
{
    return n->splits_due || n->salvage.is_unrepaired;
}

uint64_t node_view_version(const struct node *n)
{
    return view_version_of(n);
}
