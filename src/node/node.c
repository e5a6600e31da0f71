/* SPDX-License-Identifier: Apache-2.0 */
/* node: the core's main entry point. A step passes the event to the part that handles it, and then does whatever has
 * become possible: a new append, and frames on links that have room. */
#include "node/node.h"

#include "base/force.h"
#include "base/invariant.h"
#include "keyspace/proposal.h"
#include "keyspace/receipts/receipts.h"
#include "keyspace/replica.h"
#include "node/boot_marker.h"
#include "node/context.h"
#include "node/disk_health.h"
#include "node/drain_handover.h"
#include "node/gc/gc.h"
#include "node/gc/reconcile.h"
#include "node/identity.h"
#include "node/ids/corrector.h"
#include "node/ids/step_round.h"
#include "node/ids/step_sync.h"
#include "node/meters/confirmation.h"
#include "node/meters/event_acks.h"
#include "node/meters/lost_members.h"
#include "node/meters/sweeper.h"
#include "node/peers/admin_requests.h"
#include "node/peers/alias_probe.h"
#include "node/peers/bootstrap.h"
#include "node/peers/bootstrap_review.h"
#include "node/peers/format.h"
#include "node/peers/query.h"
#include "node/peers/removal.h"
#include "node/peers/roster.h"
#include "node/peers/timekeeper.h"
#include "node/region_table.h"
#include "node/replication/divergence.h"
#include "node/replication/early_release.h"
#include "node/replication/finalize.h"
#include "node/replication/frame_cache.h"
#include "node/replication/lock.h"
#include "node/replication/merge_queue.h"
#include "node/replication/read_barrier.h"
#include "node/replication/salvage.h"
#include "node/rotation.h"
#include "node/snapshots.h"
#include "node/stall_detector.h"
#include "node/strict/announcer.h"
#include "node/strict/electorate.h"
#include "node/strict/founding.h"
#include "node/strict/origin.h"
#include "node/strict/reconfiguration.h"
#include "node/strict/strict_status.h"
#include "node/strict/turns.h"
#include "node/strict/voter.h"

#define TICK_MS 100u

static enum err options_check(const struct node_options *o)
{
    size_t cluster = strlen(o->cluster);
    if (!address_is_valid(bytes_of_text(o->name)) || cluster == 0 || cluster > CLUSTER_BYTES_MAX) return ERR_INVALID;
    if (o->region && !region_is_valid(bytes_of_text(o->region))) return ERR_INVALID;
    if (o->heartbeat_ms == 0 || o->peer_timeout_ms <= o->heartbeat_ms) return ERR_INVALID;
    if (o->backoff_ms_min == 0 || o->backoff_ms_max < o->backoff_ms_min) return ERR_INVALID;
    if (o->incarnation_id == 0 || id128_is_zero(&o->replica) || !o->stats) return ERR_INVALID;
    for (uint32_t i = 0; i < o->seeds_count; i++) {
        if (!address_is_valid(bytes_of_text(o->seeds[i]))) return ERR_INVALID;
    }
    return ERR_OK;
}

static void take_options(struct node *n, const struct node_options *o)
{
    memcpy(n->name, o->name, strlen(o->name));
    memcpy(n->cluster, o->cluster, strlen(o->cluster));
    struct node_options *config = &n->config;
    *config = *o;
    config->name = config->cluster = config->region = NULL; /* the caller may free them */
    config->seeds = NULL;
    if (o->barrier_timeout_ms == 0) config->barrier_timeout_ms = BARRIER_TIMEOUT_MS_DEFAULT;
    if (o->barrier_period_ms == 0) config->barrier_period_ms = (config->barrier_timeout_ms + 4) / 5;
    if (o->held_ms_max == 0) config->held_ms_max = HELD_MS_MAX_DEFAULT;
    if (o->held_bytes_max == 0) config->held_bytes_max = HELD_BYTES_MAX_DEFAULT;
    if (o->slice_cells == 0) config->slice_cells = BULK_SLICE_CELLS_DEFAULT;
    if (o->snapshot_bytes == 0) config->snapshot_bytes = SNAPSHOT_BYTES_DEFAULT;
    n->incarnation_id = o->incarnation_id;
    n->stats = o->stats;
    n->wake.relay_ms = n->wake.bulk_ms = UINT64_MAX;
    random_init(&n->random, o->random_seed);
    uint32_t ask_wait_ms = o->heartbeat_ms < 500 ? o->heartbeat_ms : 500;
    n->members = (struct membership){ .peer_timeout_ms = o->peer_timeout_ms,
                                      .ask_wait_ms = ask_wait_ms,
                                      .backoff_ms_min = o->backoff_ms_min,
                                      .backoff_ms_max = o->backoff_ms_max,
                                      .forget_after_ms = o->forget_after_ms,
                                      .random = &n->random };
}

static enum err create_parts(struct node *n, const struct node_options *options)
{
#define X(name)                                                                                                        \
    n->name = mem_alloc_zero(1, name##_part.size);                                                                     \
    if (!n->name) return ERR_NOMEM;                                                                                    \
    if (name##_part.init) name##_part.init(n, options);
    NODE_PARTS(X)
#undef X
    return ERR_OK;
}

enum err node_new(const struct node_options *options, struct node **ret_node)
{
    enum err err = options_check(options);
    if (err != ERR_OK) return err;
    struct node *n = mem_alloc_zero(1, sizeof *n);
    if (!n) return ERR_NOMEM;
    take_options(n, options);
    err = replicas_new(&n->replicas);
    struct keyspace_options keyspace = { .stripes = options->stripes,
                                         .hash_seed = options->hash_seed,
                                         .replicas = n->replicas };
    if (err == ERR_OK) err = keyspace_new(&keyspace, &n->keyspace);
    if (err == ERR_OK) n->receipts = keyspace_receipts(n->keyspace);
    if (err == ERR_OK) err = create_parts(n, options);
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
#define X(name)                                                                                                        \
    if (n->name && name##_part.release) name##_part.release(n);                                                        \
    mem_free(n->name);
    NODE_PARTS(X)
#undef X
    sync_release_all(n);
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

static void begin_append(struct node *n, enum commit_demand demand)
{
    struct commit *next = commit_prepare(n, demand);
    if (!next) return;
    if (!n->failed) watermarks_append_began(n);
    if (!n->failed) commit_emit(n, next);
}

enum err node_start(struct node *n, uint64_t now_ms, uint64_t wall_ms, struct actions *actions)
{
    REQUIRE(!n->started);
    keyspace_set_clock(n->keyspace, wall_ms * 1000);
    keyspace_refuse_ttls(n->keyspace, membership_has_members(&n->members)); /* no key expires before they are asked */
    const uint32_t last_writer = n->own;
    const enum err err = identity_finish_recovery(n);
    if (err != ERR_OK) return err;
    n->started = true;
    keyspace_end_recovery(n->keyspace);
    n->view_version++; /* its replica ID may have changed */
    n->now_ms = n->started_ms = now_ms;
    timekeeper_advance(n, wall_ms);
    while (keyspace_expire(n->keyspace, UINT32_MAX)) continue;
    /* The peers may lack its last entries, and their lock would wait for them. */
    if (boot_marker_was_found(n) && last_writer != REPLICA_NONE && !salvage_is_corrupt(n))
        sync_restore_backlog(n, last_writer);
    pull_plan_round(n);
    n->actions = actions;
    membership_restart_timeouts(&n->members, now_ms);
    identity_announce(n);
    corrector_start(n);
    const bool is_restored = last_writer != REPLICA_NONE && rotation_restore_point(n).replica == last_writer;
    lost_members_start(n, last_writer, is_restored, rotation_is_copy(n) || salvage_is_corrupt(n));
    acceptor_reset_floor(n);
    initial_sync_start(n);
    bootstrap_start(n, initial_sync_is_unfinished(n));
    bootstrap_review_step(n, false);
    cluster_guard_step(n);
    begin_append(n, COMMIT_NOW);
    catch_up_start(n);
    keyspace_set_catching_up(n->keyspace, !membership_is_alone(&n->members));
    roster_tick(n);
    timekeeper_step(n, true, false);
    n->actions = NULL;
    return n->failed ? ERR_NOMEM : ERR_OK;
}

void node_trust_clock(struct node *n)
{
    keyspace_refuse_ttls(n->keyspace, false);
    while (keyspace_expire(n->keyspace, UINT32_MAX)) continue;
}

static void take_written(struct node *n, uint64_t append)
{
    for (struct incoming_list *blocks; (blocks = commit_next_written(n, append)) != NULL;) merge_queue_add(n, blocks);
    merge_queue_step(n);
}

static void finish_sync(struct node *n)
{
    sync_confirm_durable(n);
    snapshots_begin_if_ready(n);
}

static void resume_merging(struct node *n)
{
    const uint64_t merged_and_synced = commits_finished(&n->commits);
    merge_queue_step(n);
    if (commits_finished(&n->commits) == merged_and_synced) return;
    finish_sync(n);
    n->wake.pump_ms = 0;
}

static void take_synced(struct node *n, uint64_t append)
{
    take_written(n, append);
    while (commit_next_synced(n, append)) continue;
    unsynced_note_sync(n);
    merge_queue_step(n);
    history_synced(n, append);
    watermarks_synced(n);
    finish_sync(n);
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
        commit_set_journal_full(n, event->as.journal.full);
        snapshots_journal_size(n, event->as.journal.bytes, event->as.journal.snapshot_bytes);
        break;
    case EVENT_ROTATED:
        snapshots_rotated(n, event->as.rotated.segment);
        break;
    case EVENT_SNAPSHOT:
        snapshots_ended(n, event->as.snapshot.result);
        break;
    case EVENT_LINK_UP:
    case EVENT_LINK_BYTES:
    case EVENT_LINK_SENT:
    case EVENT_LINK_DOWN:
        peering_take(n, event);
        break;
    case EVENT_SEED:
        roster_take_seed(n, event->as.seed.address, event->as.seed.from_discovery, event->as.seed.from_dns);
        break;
    case EVENT_ADMIN_REQUEST:
        admin_requests_take(n, event);
        break;
    case EVENT_ACK:
        acks_take(n, event);
        break;
    case EVENT_ACK_CANCEL:
        acks_cancel(n, event->as.ack.ticket);
        break;
    case EVENT_STOP:
        admin_begin_stop(n);
        break;
    }
}

static void pump_link(struct node *n, struct peer_link *l)
{
    outage_send(n, l);
    unsynced_report(n, l);
    n->wake.pump_ms = lesser(n->wake.pump_ms, unsynced_report_at_ms(n, l));
    if (l->progress.state == PROGRESS_STALLED) send_scheduler_abandon(l);
    if (outage_holds_link(n, l)) return;
    sharing_send(n, l);
    vote_link_pump(n, l);
    if (receipt_sync_send(n, l, 0)) send_scheduler_pump(n, l);
    progress_note_backlog(l, send_scheduler_has_backlog(n, l));
    n->wake.pump_ms = lesser(n->wake.pump_ms, send_scheduler_wake_at_ms(n, l));
}

/* An event on one link pumps only that link, until another is due. Otherwise visiting hundreds of links per frame would
 * dominate the node's work. */
static void pump_links(struct node *n, const struct event *event)
{
    bool on_link = event->kind == EVENT_LINK_BYTES || event->kind == EVENT_LINK_SENT;
    /* These give a link nothing to send, unless a commit was published, which resets pump_ms. */
    bool on_none = event->kind == EVENT_DIRTY || event->kind == EVENT_WRITTEN || event->kind == EVENT_JOURNAL;
    if ((on_link || on_none) && n->now_ms < n->wake.pump_ms) {
        struct peer_link *l = on_link ? link_find(n, event->as.link.link) : NULL;
        if (l) pump_link(n, l);
        return;
    }
    n->wake.pump_ms = UINT64_MAX;
    uint64_t sent = UINT64_MAX;
    FOR_EACH_LINK (n, l) {
        pump_link(n, l);
        if (l->stage == LINK_ESTABLISHED && l->cursor < sent) sent = l->cursor;
    }
    frame_cache_trim(n->frame_cache, sent);
}

/* The time of the next periodic step: the next heartbeat, or sooner while something in progress may time out. */
static uint64_t next_tick_ms(const struct node *n)
{
    uint64_t soon = n->now_ms + TICK_MS, at = n->now_ms + n->config.heartbeat_ms;
    if (sharing_deadline_ms(n) != UINT64_MAX || queries_are_open(n) || outage_is_hurried(n)) return soon;
    if (!n->ready || initial_sync_blocks(n) || n->stopping || admin_requests_are_pending(n)) return soon;
    FOR_EACH_LINK (n, l) {
        if (!link_is_present(n, l) || l->gossip_seq_sent != n->members.gossip_seq) return soon;
        if (l->ping_ms + n->config.heartbeat_ms < at) at = l->ping_ms + n->config.heartbeat_ms;
    }
    return at > soon ? at : soon;
}

/* The work that writes own entries or decides by them. It waits while a strict turn's writes are undecided. */
static enum commit_demand maintain(struct node *n)
{
    if (n->wake.gc) gc_tick(n);
    n->wake.gc = false;
    const enum commit_demand demand = divergence_step(n);
    step_round_step(n);
    corrector_step(n);
    sweeper_step(n);
    return demand;
}

static void follow_up(struct node *n, const struct event *event, bool timed)
{
    disk_health_step(n);
    if (timed) roster_tick(n);
    if (timed) alias_probe_tick(n);
    if (timed) removal_step(n);
    if (timed) rotation_step(n);
    if (timed) lost_members_tick(n);
    timekeeper_step(n, timed, catch_up_state(n) == CATCH_UP_BLOCKING);
    if (timekeeper_take_new_options(n)) sync_send_options_to_all(n);
    if (timed) snapshots_tick(n);
    n->wake.gc |= timed;
    turns_conclude(n);
    pull_step(n);
    if (roster_send_changes(n, timed)) n->wake.tick_ms = next_tick_ms(n);
    finalize_step(n);
    enum commit_demand demand = keyspace_is_proposing(n->keyspace) ? COMMIT_IF_NEEDED : maintain(n);
    reconcile_step(n);
    initial_sync_step(n, timed, bootstrap_knows_cluster(n));
    bootstrap_review_step(n, timed);
    cluster_guard_step(n);
    const struct configuration *voters = electorate_configuration(n, 0);
    founding_step(n, voters, voters->count == 1 && pull_is_behind(n), timed);
    electorate_step(n, timed);
    announcer_step(n, timed);
    reconfiguration_step(n, timed);
    format_step(n, timed);
    step_sync_step(n);
    origin_step(n);
    voter_step(n);
    origin_learn(n);
    demand = turns_seal(n, demand);
    begin_append(n, demand);
    drain_handover_step(n, timed);
    admin_requests_step(n);
    readiness_step(n, timed);
    n->wake.acks |= timed;
    acks_step(n);
    event_acks_step(n);
    sharing_step(n);
    queries_step(n);
    read_barrier_step(n, timed, catch_up_state(n) == CATCH_UP_BLOCKING);
    confirmation_step(n);
    catch_up_step(n, atomic_load(&node_admission(n).lock->turns.waiters) > 0, turns_awaits_recovery(n));
    do lock_step(n);
    while (turns_step(n));
    bulk_pace(n);
    if (commit_is_hurried(n)) begin_append(n, demand);
    if (commit_is_hurried(n) && n->commits.awaits_writers) lock_step(n); /* lock.h, (8) */
    if (n->commits.published < n->commits.written && FORCE(RELEASE_EARLY)) (void)early_release_publish(n);
    strict_status_step(n, timed);
    region_table_step(n);
    pump_links(n, event);
    tunnels_flush(n);
    admin_finish_stop(n);
    roster_plan_wake(n, timed);
}

enum err node_step(struct node *n, const struct event *event, struct actions *actions)
{
    REQUIRE(n->started);
    REQUIRE(event->now_ms >= n->now_ms);
    n->actions = actions;
    const uint64_t gap_ms = event->now_ms - n->now_ms;
    n->now_ms = event->now_ms;
    n->now_us = event->now_us;
    timekeeper_advance(n, event->wall_ms);
    stall_detect(n, gap_ms);
    if (n->commits.merged < n->commits.written) resume_merging(n);
    take_event(n, event);
    const bool has_lost_tunnel = n->now_ms >= n->wake.relay_ms && peering_step(n);
    peering_resume(n);
    /* Member and link maintenance runs on a timer, not for each commit and frame. */
    bool timed = event->kind == EVENT_TICK || event->kind == EVENT_LINK_DOWN || event->kind == EVENT_SEED ||
                 event->kind == EVENT_ADMIN_REQUEST || event->kind == EVENT_STOP || n->now_ms >= n->wake.tick_ms ||
                 has_lost_tunnel;
    bulk_begin_step(n, timed);
    if (!n->failed) follow_up(n, event, timed);
    if (!n->failed) CHECK_INVARIANTS(node_check(n));
    n->actions = NULL;
    return n->failed ? ERR_NOMEM : ERR_OK;
}

uint64_t node_wake_at_ms(const struct node *n)
{
    if (merge_queue_is_merging(n)) return n->now_ms;
    uint64_t wake = lesser(n->wake.tick_ms, lesser(n->wake.pump_ms, n->wake.relay_ms));
    if (!n->stopping) wake = lesser(wake, n->wake.members_ms); /* a stopping node does not dial or monitor */
    wake = lesser(wake, lesser(n->wake.gossip_ms, n->wake.bulk_ms));
    if (!keyspace_is_proposing(n->keyspace))
        wake = lesser(lesser(wake, step_round_wake_at_ms(n)), lesser(corrector_wake_at_ms(n), sweeper_wake_at_ms(n)));
    wake = lesser(wake, confirmation_wake_at_ms(n));
    wake = lesser(wake, acks_wake_at_ms(n));
    wake = lesser(wake, event_acks_wake_at_ms(n));
    wake = lesser(wake, divergence_wake_at_ms(n));
    wake = lesser(wake, read_barrier_wake_at_ms(n));
    wake = lesser(wake, origin_wake_at_ms(n));
    wake = lesser(wake, disk_health_wake_at_ms(n));
    wake = lesser(wake, sharing_deadline_ms(n));
    if (lock_is_timed(n) || catch_up_is_timed(n) || voter_is_timed(n) || turns_is_timed(n))
        wake = lesser(wake, n->now_ms + n->config.barrier_period_ms);
    return wake < n->now_ms ? n->now_ms : wake;
}

bool node_awaits_snapshot(const struct node *n)
{
    return snapshots_is_awaited(n) || gc_awaits_snapshot(n);
}
