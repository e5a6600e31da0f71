/* SPDX-License-Identifier: Apache-2.0 */
/* machine: the environment of one node: its process, its disk and its writer. */
#include "sim/world/world.h"

#include "node/context.h"

#include <stdio.h>
#include <stdlib.h>

#define SIM_SEEDS_MAX 32u
#define HELD_AGAIN_MS 5u
#define STALL_MS_MAX 5000u

static void schedule_for(struct sim *s, uint32_t node, enum sim_task_kind kind, uint32_t delay_ms)
{
    *sim_schedule(s, s->now_ms + delay_ms) =
        (struct sim_task){ .kind = kind, .node = node, .incarnation = sim_machine(s, node)->incarnation };
}

static struct id128 random_id(struct sim *s)
{
    struct id128 id;
    for (unsigned i = 0; i < sizeof id.bytes; i++) id.bytes[i] = (uint8_t)random_u64(&s->random);
    id.bytes[0] |= 1;
    return id;
}

static uint32_t list_seeds(const struct sim *s, uint32_t node, uint32_t ret_nodes[SIM_SEEDS_MAX])
{
    const struct machine *m = sim_machine(s, node);
    const uint32_t seeds = m->has_own_seeds ? m->seeds : (1u << greater(s->options.seeds, 1)) - 1;
    const bool is_newest = !m->has_own_seeds && s->options.seeds_are_newest && node > 0;
    uint32_t count = 0;
    for (uint32_t i = 0; i < SIM_SEEDS_MAX; i++) {
        if (seeds >> i & 1) ret_nodes[count++] = is_newest ? node - 1 : i;
    }
    return count;
}

static struct node *make_node(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    char names[SIM_SEEDS_MAX][SIM_NAME_BYTES];
    const char *seeds[SIM_SEEDS_MAX];
    uint32_t listed[SIM_SEEDS_MAX];
    uint32_t count = m->lists_balancer ? 0 : list_seeds(s, node, listed);
    for (uint32_t i = 0; i < count; i++) {
        snprintf(names[i], sizeof names[i], SIM_NAME_FORMAT, listed[i], 1u); /* it may not have been added yet */
        seeds[i] = listed[i] < s->options.nodes ? sim_machine(s, listed[i])->name : names[i];
    }
    if (m->lists_balancer) seeds[count++] = SIM_BALANCER;
    struct node_options options = { .name = m->name,
                                    .cluster = "sim",
                                    .region = m->region,
                                    .seeds = seeds,
                                    .seeds_count = s->options.no_seeds ? 0 : count,
                                    .heartbeat_ms = s->options.heartbeat_ms,
                                    .peer_timeout_ms = 6 * s->options.heartbeat_ms,
                                    .backoff_ms_min = SIM_BACKOFF_MS_MIN,
                                    .backoff_ms_max = s->options.backoff_ms_max,
                                    .durability_sync = !s->options.async,
                                    .grace_ms = s->options.grace_ms,
                                    .forget_after_ms = s->options.forget_after_ms,
                                    .retention_ms = s->options.retention_ms,
                                    .is_diskless = m->is_diskless,
                                    .no_relay = !s->options.relays,
                                    .gc_enabled = s->options.has_gc,
                                    .stripes = SIM_STRIPES,
                                    .held_bytes_max = s->options.held_bytes_max,
                                    .slice_cells = s->options.slice_cells,
                                    .clock_precision_ms = sim_keeps_skew(&s->options) ? CLOCK_TOLERANCE_MS : 0,
                                    .held_ms_max = s->options.held_ms_max,
                                    .snapshot_bytes = s->options.snapshot_bytes,
                                    .hash_seed = random_u64(&s->random),
                                    .random_seed = random_u64(&s->random),
                                    .incarnation_id = random_u64(&s->random) | 1,
                                    .replica = random_id(s),
                                    .stats = &m->stats };
    struct node *made;
    REQUIRE(node_new(&options, &made) == ERR_OK);
    if (s->options.id_window_ms > 0)
        keyspace_limit_ids(node_keyspace(made), s->options.id_window_ms, s->options.id_memory_bytes);
    return made;
}

/* Handles the marker that `quipu restore` leaves, as the server does at startup. */
static void apply_restore_marker(struct machine *m)
{
    const struct replicas *replicas = node_replicas(m->node);
    const uint32_t own = m->node->own;
    struct restored *r = &m->restored;
    if (r->is_new)
        *r = (struct restored){ .replica = *replicas_id(replicas, own), .seq = replicas_version(replicas, own)->known };
    node_was_restored(m->node, &r->replica, r->seq);
}

/* Replay must tolerate any order and repetition of records. So every second incarnation replays the previous block
 * again after each block. Nothing else makes an older entry the last one that a node merges. */
struct replay {
    struct node *node;
    bool repeats;
    uint8_t kind; /* of the previous record; 0: it was not a block */
    struct buffer before;
};

static enum err replay_record(void *context, uint8_t kind, struct bytes record)
{
    struct replay *r = context;
    const bool is_block = kind == RECORD_OWN || kind == RECORD_PEER;
    enum err err = node_recover(r->node, kind, record);
    if (kind == JOURNAL_CORRUPT_RANGE) r->repeats = false; /* later records are set aside, not merged */
    if (err != ERR_OK || !r->repeats) return err;
    if (is_block && r->kind != 0) err = node_recover(r->node, r->kind, buffer_view(&r->before));
    r->kind = is_block ? kind : 0;
    buffer_clear(&r->before);
    if (is_block) buffer_bytes(&r->before, record);
    REQUIRE(buffer_end(&r->before) == ERR_OK);
    return err;
}

/* Can fail as in production, if the disk is full or returns an error. */
enum err machine_start(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    REQUIRE(!m->up);
    m->incarnation++;
    if (!m->clock.error.outlives_process) m->clock.error.until_ms = 0;
    s->has_started_ahead |= s->now_ms < m->clock.error.until_ms && m->clock.error.ms > 0;
    m->outage.entries_before = stats_get(&m->stats, STAT_commit_entries);
    m->outage.has_excused = m->outage.has_rotated = false;
    m->node = make_node(s, node);
    struct journal_options options = { .storage = disk_storage(m->disk),
                                       .id = random_id(s),
                                       .segment_bytes = s->options.segment_bytes };
    struct journal_report report;
    struct replay replay = { .node = m->node, .repeats = m->incarnation / 2 % 2 };
    enum err err = journal_open(&options, replay_record, &replay, &m->journal, &report);
    buffer_release(&replay.before);
    if (err != ERR_OK) {
        if (err != ERR_FULL && err != ERR_IO)
            oracle_fail(s, node, "RECOVERED", "the journal does not open: %s in %s at %llu", err_text(err), report.file,
                        (unsigned long long)report.offset);
        node_free(m->node);
        m->node = NULL;
        return err;
    }
    apply_restore_marker(m);
    node_set_boot_id(m->node, sim_boot_id(s, node));
    if (m->is_file_copy) node_was_copied(m->node);
    m->is_file_copy = false;
    s->options.catches_up |= report.corrupt_count > 0 && s->options.has_gc; /* an entry may have lost its reset */
    if (report.corrupt_count > 0 && !s->corruptions)
        oracle_fail(s, node, "RECOVERED", "a corrupt range in %s at %llu", report.corrupt_ranges[0].file,
                    (unsigned long long)report.corrupt_ranges[0].offset);
    oracle_check_corruption(s, node, report.corrupt_count);
    oracle_query_start(s, node);
    m->up = true;
    m->paused = m->has_left = m->is_loading = false;
    const struct flush_options flush = { .journal = m->journal,
                                         .storage = options.storage,
                                         .keyspace = node_keyspace(m->node),
                                         .replicas = node_replicas(m->node),
                                         .stats = &m->stats,
                                         .pause = node_journal_pause(m->node),
                                         .durability_sync = !s->options.async };
    flush_init(&m->flush, &flush);
    m->written = m->synced = 0;
    m->write_scheduled = false;
    m->pause_ends_ms = 0;
    m->flush_due_ms = UINT64_MAX;
    m->wake_ms = UINT64_MAX;
    m->is_wake_queued = false;
    m->busy_until_us = 0;
    return ERR_OK;
}

void machine_end(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    if (!m->up) return;
    m->up = m->paused = m->is_stopping = false;
    m->incarnation++;
    flush_release(&m->flush);
    journal_close(m->journal);
    m->journal = NULL;
    node_free(m->node);
    m->node = NULL;
    oracle_query_release(&m->queries);
    m->deferred_count = 0;
    m->crash = CRASH_NONE;
}

/* Like the server, the process exits on a disk error. If the cause was a power cut, the machine goes down too. */
static void disk_failed(struct sim *s, uint32_t node)
{
    sim_machine(s, node)->boots++;
    if (disk_has_lost_power(sim_machine(s, node)->disk))
        sim_power_cut(s, node);
    else
        sim_kill(s, node);
}

/* The rest replaces the threads of server/disk/writer.c. It only decides how long each task of flush.h takes. */

static void schedule_write(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    if (m->write_scheduled) return;
    m->write_scheduled = true;
    schedule_for(s, node, SIM_TASK_WRITE, sim_random(s, s->options.write_ms_max) + m->extra_write_ms);
}

void machine_job(struct sim *s, uint32_t node, struct action *action)
{
    if (action->kind == ACTION_APPEND) oracle_append(s, node, action);
    flush_submit(&sim_machine(s, node)->flush, action);
    schedule_write(s, node);
}

void machine_expedite(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    const bool is_urgent = flush_expedite(&m->flush, node_urgent_append(m->node));
    if (is_urgent || node_journal_is_paused(m->node)) schedule_write(s, node); /* which wakes all threads */
}

/* Reports flush progress to the oracle and the node. Returns false if the process has ended. */
static bool report_progress(struct sim *s, uint32_t node, enum err err)
{
    struct machine *m = sim_machine(s, node);
    const uint32_t incarnation = m->incarnation;
    struct event events[FLUSH_EVENTS_MAX];
    const uint32_t count = flush_events(&m->flush, events);
    if (err != ERR_OK) disk_failed(s, node);
    for (struct event *e = events; e < events + count && m->incarnation == incarnation; e++) {
        if (e->kind == EVENT_WRITTEN) oracle_in_file(s, node, m->written = e->as.done.append);
        if (e->kind == EVENT_SYNCED) oracle_on_disk(s, node, m->synced = e->as.done.append);
        sim_event(s, node, e);
        if (e->kind == EVENT_SYNCED && m->incarnation == incarnation) oracle_note_durable(s, node);
    }
    return m->incarnation == incarnation;
}

/* Writes during a sync may or may not become durable with it, so the file is synced at either its start or its end. */
static enum err schedule_sync(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    const uint32_t length_ms = sim_random(s, m->stalls ? STALL_MS_MAX : s->options.sync_ms_max);
    schedule_for(s, node, SIM_TASK_SYNC, length_ms + m->extra_sync_ms);
    s->tally->faults[FAULT_SYNC_STALLS] += m->stalls;
    m->stalls = false;
    m->is_sync_early = sim_random(s, 1) == 0;
    return m->is_sync_early ? flush_sync(&m->flush) : ERR_OK;
}

/* A task that syncs while it owns the journal first blocks all tasks for pause_ms, and then takes effect at once. */
static bool is_blocked(struct sim *s, uint32_t node, enum flush_role role)
{
    struct machine *m = sim_machine(s, node);
    if (s->now_ms < m->pause_ends_ms) return true;
    const struct flush_state state = flush_state(&m->flush);
    const enum flush_task task = flush_policy(&state, role, s->now_ms * 1000).task;
    if (task <= FLUSH_ASK_PAUSE && !(task == FLUSH_WRITE && state.needs_segment)) return false;
    m->pause_ends_ms = m->pause_ends_ms == 0 && m->pause_ms > 0 ? s->now_ms + m->pause_ms : 0;
    if (m->pause_ends_ms > 0) schedule_for(s, node, SIM_TASK_RETRY, m->pause_ms);
    return m->pause_ends_ms > 0;
}

/* Returns false if the process has ended. */
static bool run_task(struct sim *s, uint32_t node, enum flush_role role)
{
    struct machine *m = sim_machine(s, node);
    if (is_blocked(s, node, role)) return true;
    enum flush_task task;
    enum err err = flush_step(&m->flush, role, s->now_ms * 1000, &task);
    if (task == FLUSH_SYNC) err = schedule_sync(s, node);
    if (task == FLUSH_SNAPSHOT && m->flush.snapshot) schedule_for(s, node, SIM_TASK_SNAPSHOT, 1);
    if (task == FLUSH_FINISH_SNAPSHOT && err == ERR_OK && m->flush.snapshot) {
        while (snapshot_remove_next(m->flush.snapshot)) continue;
        flush_snapshot_end(&m->flush, ERR_OK);
    }
    if (task > FLUSH_ASK_PAUSE && flush_state(&m->flush).pause != PAUSE_UNGUARDED) schedule_write(s, node);
    return report_progress(s, node, err);
}

/* Asks the policy for each thread's next task. Syncs and snapshots start at once, writes after a delay. */
static void wake_threads(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    if (m->flush_due_ms <= s->now_ms) m->flush_due_ms = UINT64_MAX;
    for (enum flush_role role = 0; role < FLUSH_WORKER; role++) {
        const struct flush_state state = flush_state(&m->flush);
        const struct flush_plan plan = flush_policy(&state, role, s->now_ms * 1000);
        if (plan.task == FLUSH_NOTHING) continue;
        const uint64_t due_ms = (plan.due_us + 999) / 1000;
        if (due_ms >= m->flush_due_ms) continue;
        if (due_ms > s->now_ms) {
            m->flush_due_ms = due_ms;
            schedule_for(s, node, SIM_TASK_RETRY, (uint32_t)(due_ms - s->now_ms));
        } else if (plan.task != FLUSH_SYNC && role != FLUSH_SNAPSHOTTER) {
            schedule_write(s, node);
        } else if (!run_task(s, node, role)) {
            return;
        }
    }
}

static void run_write(struct sim *s, uint32_t node)
{
    sim_machine(s, node)->write_scheduled = false;
    const bool is_worker = s->options.async && sim_random(s, 1) == 0;
    if (run_task(s, node, is_worker ? FLUSH_WORKER : FLUSH_WRITER)) wake_threads(s, node);
}

static void run_sync(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    const enum err err = m->is_sync_early ? ERR_OK : flush_sync(&m->flush);
    if (err == ERR_OK) flush_sync_end(&m->flush);
    if (report_progress(s, node, err)) wake_threads(s, node);
}

static void run_snapshot(struct sim *s, uint32_t node)
{
    struct flusher *f = &sim_machine(s, node)->flush;
    bool done = false;
    const enum err result = snapshot_step(f->snapshot, 16, &done);
    if (result == ERR_OK && !done) {
        schedule_for(s, node, SIM_TASK_SNAPSHOT, 1);
        return;
    }
    flush_snapshot_walked(f, result);
    wake_threads(s, node);
}

void machine_run_task(struct sim *s, const struct sim_task *h)
{
    const struct machine *m = sim_machine(s, h->node);
    if (m->disk_held || s->now_ms < m->pause_ends_ms) {
        *sim_schedule(s, s->now_ms + HELD_AGAIN_MS) = *h;
        return;
    }
    switch (h->kind) {
    case SIM_TASK_WRITE:
        run_write(s, h->node);
        return;
    case SIM_TASK_SYNC:
        run_sync(s, h->node);
        return;
    case SIM_TASK_RETRY:
        wake_threads(s, h->node);
        return;
    case SIM_TASK_SNAPSHOT:
        run_snapshot(s, h->node);
        return;
    case SIM_TASK_WAKE:
    case SIM_TASK_DIRTY:
    case SIM_TASK_CONNECT:
    case SIM_TASK_REFUSE:
    case SIM_TASK_UP:
    case SIM_TASK_DELIVER:
    case SIM_TASK_SENT:
    case SIM_TASK_DOWN:
    case SIM_TASK_AUDIT:
    case SIM_TASK_JOIN:
    case SIM_TASK_PLAN:
        break;
    }
    require_failed("a machine task", __FILE__, __LINE__);
}
