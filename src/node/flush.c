/* SPDX-License-Identifier: Apache-2.0 */
#include "node/flush.h"

static bool may_pause(const struct flush_state *s)
{
    return s->pause == PAUSE_UNGUARDED || s->pause == PAUSE_BEGUN;
}

/* An append that does not fit comes first, since peers may be waiting for it. */
static bool can_use_pause(const struct flush_state *s)
{
    return may_pause(s) && !s->needs_segment;
}

static bool wants_pause(const struct flush_state *s)
{
    return s->wants_segment || s->wants_rotation || s->wants_snapshot || s->wants_finish;
}

static bool can_rotate(const struct flush_state *s)
{
    return s->wants_rotation && s->written >= s->rotate_after && can_use_pause(s);
}

static bool can_write(const struct flush_state *s)
{
    return s->written < s->submitted && !can_rotate(s) && !s->is_stuck;
}

static struct flush_plan plan_write(const struct flush_state *s, uint64_t now_us)
{
    const uint64_t retry_us = s->is_full || s->polls_space ? s->retry_us : FLUSH_NEVER;
    if (wants_pause(s) && s->pause == PAUSE_NONE) return (struct flush_plan){ FLUSH_ASK_PAUSE, 0 };
    if (can_rotate(s)) return (struct flush_plan){ FLUSH_ROTATE, 0 };
    if (s->wants_segment && can_use_pause(s)) return (struct flush_plan){ FLUSH_NEXT_SEGMENT, 0 };
    if (can_write(s) && now_us < retry_us) return (struct flush_plan){ FLUSH_WRITE, 0 };
    return (struct flush_plan){ retry_us == FLUSH_NEVER ? FLUSH_NOTHING : FLUSH_RETRY, retry_us };
}

static struct flush_plan plan_snapshot(const struct flush_state *s)
{
    if (!can_use_pause(s) || !(s->wants_snapshot || s->wants_finish))
        return (struct flush_plan){ FLUSH_NOTHING, FLUSH_NEVER };
    return (struct flush_plan){ s->wants_snapshot ? FLUSH_SNAPSHOT : FLUSH_FINISH_SNAPSHOT, 0 };
}

/* Under `sync`, an urgent append that is ready to be written goes first, so that one sync covers both. */
static uint64_t sync_due_us(const struct flush_state *s)
{
    if (s->synced == s->written || s->is_syncing) return FLUSH_NEVER;
    if (!s->durability_sync) return s->synced < s->urgent ? 0 : s->sync_began_us + FLUSH_SYNC_PERIOD_US;
    const bool is_urgent = s->synced < s->urgent && (s->written >= s->urgent || !can_write(s));
    return is_urgent ? 0 : s->unsynced_since_us + FLUSH_SYNC_PERIOD_US;
}

struct flush_plan flush_policy(const struct flush_state *s, enum flush_role role, uint64_t now_us)
{
    const struct flush_plan nothing = { FLUSH_NOTHING, FLUSH_NEVER }, write_now = { FLUSH_WRITE, 0 };
    const bool is_easy_write = can_write(s) && !s->needs_segment && !s->is_full;
    const bool is_slow = s->is_syncing && now_us > s->sync_began_us + FLUSH_SYNC_SLOW_US;
    const uint64_t sync_us = sync_due_us(s);
    switch (role) {
    case FLUSH_WRITER:
        return plan_write(s, now_us);
    case FLUSH_SNAPSHOTTER:
        return plan_snapshot(s);
    case FLUSH_SYNCER:
        return sync_us == FLUSH_NEVER ? nothing : (struct flush_plan){ FLUSH_SYNC, sync_us };
    case FLUSH_WORKER:
        return is_easy_write && !s->durability_sync && !is_slow ? write_now : nothing;
    }
    return nothing;
}

/* Under the lock. */
static void update_status(struct flusher *f)
{
    const bool is_full = f->state.is_stuck || f->state.is_space_low || journal_is_full(f->options.journal);
    f->has_status |= is_full != f->state.is_full;
    f->state.is_full = is_full;
    f->state.bytes = journal_bytes(f->options.journal);
    f->state.snapshot_bytes = journal_snapshot_bytes(f->options.journal);
}

void flush_init(struct flusher *f, const struct flush_options *options)
{
    *f = (struct flusher){ .options = *options, .state.durability_sync = options->durability_sync };
    f->state.polls_space = options->is_space_low != NULL;
    f->state.is_space_low = f->state.polls_space && options->is_space_low(options->storage.disk);
    if (f->state.is_space_low) update_status(f);
    f->append.kind = ACTION_APPEND;
    f->snapshot_action.kind = ACTION_SNAPSHOT;
}

void flush_release(struct flusher *f)
{
    action_release(&f->append);
    action_release(&f->snapshot_action);
    snapshot_free(f->snapshot);
    f->snapshot = NULL;
}

static enum pause_stage pause_stage(const struct flusher *f)
{
    return f->options.pause ? atomic_load(&f->options.pause->stage) : PAUSE_UNGUARDED;
}

/* For the journal's owner. The event has the node stepped. */
static void set_pause(struct flusher *f, enum pause_stage stage)
{
    if (pause_stage(f) == PAUSE_UNGUARDED) return;
    atomic_store(&f->options.pause->stage, stage);
    spinlock_take(&f->lock);
    f->has_status = true;
    spinlock_give(&f->lock);
}

/* Actions in, events out */

static void move_records(struct action *to, struct action *from)
{
    to->as.append = from->as.append;
    from->as.append.records = NULL;
    from->as.append.count = 0;
}

void flush_submit(struct flusher *f, struct action *action)
{
    struct flush_state *s = &f->state;
    spinlock_take(&f->lock);
    if (action->kind == ACTION_APPEND) {
        REQUIRE(s->written == s->submitted && action->as.append.number == s->submitted + 1);
        s->submitted++;
        const bool is_urgent = s->durability_sync && !action->as.append.may_defer_sync;
        if (is_urgent && s->urgent < s->submitted) s->urgent = s->submitted;
        move_records(&f->append, action);
    } else if (action->kind == ACTION_ROTATE) {
        REQUIRE(!s->wants_rotation);
        s->wants_rotation = true;
        s->rotate_after = s->submitted;
    } else {
        REQUIRE(action->kind == ACTION_SNAPSHOT && !s->wants_snapshot);
        s->wants_snapshot = true;
        move_records(&f->snapshot_action, action);
    }
    spinlock_give(&f->lock);
}

bool flush_expedite(struct flusher *f, uint64_t append)
{
    spinlock_take(&f->lock);
    const bool has_risen = append > f->state.urgent;
    if (has_risen) f->state.urgent = append;
    spinlock_give(&f->lock);
    return has_risen;
}

struct flush_state flush_state(struct flusher *f)
{
    spinlock_take(&f->lock);
    struct flush_state state = f->state;
    spinlock_give(&f->lock);
    state.pause = pause_stage(f);
    return state;
}

void flush_snapshot_walked(struct flusher *f, enum err result)
{
    spinlock_take(&f->lock);
    f->walk_result = result;
    f->state.wants_finish = true;
    spinlock_give(&f->lock);
}

uint32_t flush_events(struct flusher *f, struct event ret_events[FLUSH_EVENTS_MAX])
{
    const struct flush_state *s = &f->state;
    struct event *next = ret_events;
    spinlock_take(&f->lock);
    if (s->written > f->reported_written) *next++ = (struct event){ .kind = EVENT_WRITTEN, .as.done = { s->written } };
    if (s->synced > f->reported_synced) *next++ = (struct event){ .kind = EVENT_SYNCED, .as.done = { s->synced } };
    /* Before the outcome: with the sizes from before a snapshot, the node would ask for another. */
    if (f->has_status)
        *next++ = (struct event){ .kind = EVENT_JOURNAL, .as.journal = { s->is_full, s->bytes, s->snapshot_bytes } };
    if (f->has_outcome) *next++ = f->outcome;
    f->reported_written = s->written;
    f->reported_synced = s->synced;
    f->has_status = f->has_outcome = false;
    spinlock_give(&f->lock);
    return (uint32_t)(next - ret_events);
}

static void report_outcome(struct flusher *f, struct event outcome)
{
    spinlock_take(&f->lock);
    update_status(f);
    f->state.wants_rotation = false;
    f->outcome = outcome;
    f->has_status = f->has_outcome = true;
    spinlock_give(&f->lock);
}

/* Tasks */

static struct bytes record_bytes(const struct record *r)
{
    return bytes_of(r->bytes->ptr + r->skip, r->bytes->len - r->skip);
}

/* Rule (6). On a full disk, appends go into the rest of the segment. */
static enum err start_segment_early(struct flusher *f)
{
    struct journal *journal = f->options.journal;
    uint64_t segment;
    const enum err err = journal_is_nearly_used(journal) ? journal_rotate(journal, &segment) : ERR_OK;
    if (err != ERR_OK && err != ERR_FULL) return err;
    spinlock_take(&f->lock);
    f->state.wants_segment = false;
    update_status(f);
    spinlock_give(&f->lock);
    return ERR_OK;
}

/* The first attempt moves the records into the journal's buffer, where they stay until they are written. */
static enum err write_append(struct flusher *f, bool may_block, uint64_t now_us)
{
    struct journal *journal = f->options.journal;
    for (uint32_t i = 0; i < f->append.as.append.count; i++) {
        const struct record *r = &f->append.as.append.records[i];
        const enum err err = journal_append(journal, r->kind, record_bytes(r));
        if (err != ERR_OK) return err;
        stats_add(f->options.stats, STAT_journal_bytes, record_bytes(r).len);
    }
    action_release(&f->append);
    const bool fits = journal_fits(journal), is_deferred = !may_block && !fits;
    const enum err err = is_deferred ? ERR_OK : journal_write(journal);
    if (err != ERR_OK && err != ERR_FULL) return err;
    if (!fits) set_pause(f, is_deferred ? PAUSE_BEGUN : PAUSE_NONE); /* rule (6): the node is told, not asked */
    spinlock_take(&f->lock);
    f->state.needs_segment = is_deferred;
    if (!fits) f->state.wants_segment = false;
    f->state.wants_segment |= pause_stage(f) != PAUSE_UNGUARDED && journal_is_nearly_used(journal);
    f->state.is_stuck = err == ERR_FULL;
    if (f->state.written == f->sync_append) f->state.unsynced_since_us = now_us;
    if (!is_deferred && err == ERR_OK) f->state.written++;
    update_status(f);
    spinlock_give(&f->lock);
    return ERR_OK;
}

static enum err retry(struct flusher *f, bool is_stuck, uint64_t now_us)
{
    const enum err err = journal_reserve(f->options.journal);
    if (err != ERR_OK && err != ERR_FULL) return err;
    if (is_stuck) return write_append(f, true, now_us);
    const bool is_space_low = f->options.is_space_low && f->options.is_space_low(f->options.storage.disk);
    spinlock_take(&f->lock);
    f->state.is_space_low = is_space_low;
    update_status(f);
    spinlock_give(&f->lock);
    return ERR_OK;
}

/* Without room for a new segment the snapshot fails, and appends continue in the old one. */
static enum err rotate(struct flusher *f)
{
    struct event outcome = { .kind = EVENT_ROTATED };
    const enum err err = journal_rotate(f->options.journal, &outcome.as.rotated.segment);
    if (err != ERR_OK && err != ERR_FULL) return err;
    report_outcome(f, err == ERR_OK ? outcome : (struct event){ .kind = EVENT_SNAPSHOT, .as.snapshot = { err } });
    return ERR_OK;
}

static void start_sync(struct flusher *f, uint64_t now_us)
{
    if (!journal_sync_begin(f->options.journal, &f->sync)) f->sync.file = NULL;
    spinlock_take(&f->lock);
    f->sync_append = f->state.written;
    f->state.is_syncing = true;
    f->state.sync_began_us = now_us;
    spinlock_give(&f->lock);
}

static void start_snapshot(struct flusher *f)
{
    struct action *a = &f->snapshot_action;
    const struct snapshot_options options = {
        .journal = f->options.journal,
        .keyspace = f->options.keyspace,
        .replicas = f->options.replicas,
        .segment = a->as.append.segment,
        .entries_kind = RECORD_ENTRIES,
        .receipts_kind = RECORD_RECEIPTS,
    };
    REQUIRE(!f->snapshot);
    enum err err = snapshot_begin(&options, &f->snapshot);
    for (uint32_t i = 0; err == ERR_OK && i < a->as.append.count; i++)
        err = snapshot_append(f->snapshot, a->as.append.records[i].kind, record_bytes(&a->as.append.records[i]));
    action_release(a);
    if (err != ERR_OK) flush_snapshot_end(f, err);
}

/* The snapshot may hold entries that were written during its walk, so those must be durable before it is. */
static enum err finish_snapshot(struct flusher *f)
{
    enum err result = f->walk_result;
    const enum err err = result == ERR_OK ? journal_sync(f->options.journal) : ERR_OK;
    if (err != ERR_OK) return err;
    if (result == ERR_OK) result = snapshot_finish(f->snapshot);
    if (result != ERR_OK) flush_snapshot_end(f, result);
    return ERR_OK;
}

static enum err use_pause(struct flusher *f, enum flush_task task)
{
    enum err err = ERR_OK;
    if (task == FLUSH_NEXT_SEGMENT) err = start_segment_early(f);
    if (task == FLUSH_ROTATE) err = rotate(f);
    if (task == FLUSH_SNAPSHOT) start_snapshot(f);
    if (task == FLUSH_FINISH_SNAPSHOT) err = finish_snapshot(f);
    set_pause(f, PAUSE_NONE);
    return err;
}

enum err flush_step(struct flusher *f, enum flush_role role, uint64_t now_us, enum flush_task *ret_task)
{
    struct flush_state *s = &f->state;
    spinlock_take(&f->lock);
    s->pause = pause_stage(f);
    const struct flush_plan plan = flush_policy(s, role, now_us);
    const enum flush_task task = plan.due_us <= now_us ? plan.task : FLUSH_NOTHING;
    const bool is_stuck = s->is_stuck, may_block = role < FLUSH_WORKER && may_pause(s);
    if (task == FLUSH_RETRY || !(s->is_full || s->polls_space)) s->retry_us = now_us + FLUSH_RETRY_US;
    if (task == FLUSH_SNAPSHOT) s->wants_snapshot = false;
    if (task == FLUSH_FINISH_SNAPSHOT) s->wants_finish = false;
    spinlock_give(&f->lock);
    *ret_task = task;
    if (task == FLUSH_WRITE) return write_append(f, may_block, now_us);
    if (task == FLUSH_RETRY) return retry(f, is_stuck, now_us);
    if (task == FLUSH_SYNC) start_sync(f, now_us);
    if (task == FLUSH_ASK_PAUSE) set_pause(f, PAUSE_WANTED);
    return task > FLUSH_ASK_PAUSE ? use_pause(f, task) : ERR_OK;
}

enum err flush_sync(const struct flusher *f)
{
    return f->sync.file ? f->options.storage.ops->sync(f->sync.file) : ERR_OK;
}

void flush_sync_end(struct flusher *f)
{
    if (f->sync.file) {
        journal_sync_end(f->options.journal, &f->sync);
        stats_add(f->options.stats, STAT_journal_syncs, 1);
    }
    spinlock_take(&f->lock);
    f->state.is_syncing = false;
    f->state.synced = f->sync_append;
    f->has_status = true;
    spinlock_give(&f->lock);
}

void flush_snapshot_end(struct flusher *f, enum err result)
{
    snapshot_free(f->snapshot);
    f->snapshot = NULL;
    if (result == ERR_OK && journal_has_replaced_files(f->options.journal)) result = ERR_PARTIAL;
    report_outcome(f, (struct event){ .kind = EVENT_SNAPSHOT, .as.snapshot = { result } });
}
