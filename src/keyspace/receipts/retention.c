/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/retention.h"

#include "base/clock_margins.h"

#define STEP_AGE_MS_MIN 5000u   /* by then, the connected peers have a step's receipts and have sent their copies */
#define STEP_SHARE 4u           /* the earliest steps of an outage keep at least one part in this many of the limit */
#define BACKLOG_MS 10000u       /* after old receipts have arrived, more may follow */
#define OUTAGE_MARGIN_MS 10000u /* the oldest step that is not obsolete precedes the outage by a few seconds */
#define FIRST_WINDOWS 3u        /* after a floor; they cover the start of the absence, when most duplicates arise */
#define SPARE_CHUNKS_PER_SEARCH 32u

void receipts_raise_horizon(struct receipts *r, uint64_t horizon_ms)
{
    if (horizon_ms >= RECEIPT_TIME_MAX) horizon_ms = RECEIPT_TIME_MAX - 1; /* new receipts are dated above it */
    if (horizon_ms > r->horizon_ms) r->horizon_ms = horizon_ms;
    removals_prune(r);
}

/* The member's absence has stopped the horizon, unless the cluster had no receipts to raise it for. */
uint64_t receipts_choose_floor(const struct receipts *r, uint64_t contact_ms)
{
    const uint64_t stopped_ms = receipts_settled_ms(r);
    uint64_t earliest_ms = contact_ms - lesser(contact_ms, r->window_ms);
    for (uint32_t i = 0; i < r->logs_count; i++) {
        const struct receipt_log *log = r->logs[i];
        uint32_t at = log_chunk_count(log);
        while (at > 0 && log_chunk(r, log, at - 1)->newest_ms > stopped_ms) at--;
        if (at < log_chunk_count(log)) earliest_ms = lesser(earliest_ms, log_chunk(r, log, at)->time_ms);
    }
    return greater(stopped_ms, earliest_ms - lesser(earliest_ms, r->window_ms));
}

static bool is_past_window(const struct receipts *r, uint64_t time_ms, uint64_t now_ms)
{
    return time_ms + r->window_ms <= now_ms;
}

static bool is_misdated(const struct receipt_chunk *chunk, uint64_t now_ms)
{
    return chunk->newest_ms > now_ms + CLOCK_MISDATED_MS;
}

bool receipts_have_expired(const struct receipts *r, uint64_t time_ms, uint64_t now_ms)
{
    return time_ms <= r->horizon_ms && is_past_window(r, time_ms, now_ms);
}

/* The index of a chunk that has only obsolete receipts, or else the number of chunks. */
static uint32_t find_obsolete_chunk(const struct receipts *r, const struct receipt_log *log)
{
    for (uint32_t i = 0; i < log_chunk_count(log); i++) {
        const struct receipt_chunk *chunk = log_chunk(r, log, i);
        if (chunk->position + chunk->count > log->steps.obsolete_end) break;
        if (removals_cover(&r->removals, chunk->newest_ms)) break;
        if (!chunk->has_contested) return i;
    }
    return log_chunk_count(log);
}

bool receipts_expire(struct receipts *r, uint64_t now_ms)
{
    for (uint32_t i = 0; i < r->logs_count; i++) {
        struct receipt_log *log = r->logs[i];
        uint32_t at = 0;
        while (at < log_chunk_count(log) && is_misdated(log_chunk(r, log, at), now_ms)) at++;
        if (at == log_chunk_count(log) || !receipts_have_expired(r, log_chunk(r, log, at)->newest_ms, now_ms))
            at = find_obsolete_chunk(r, log);
        if (at == log_chunk_count(log)) continue;
        log_drop_chunk(r, log, at);
        return true;
    }
    return false;
}

/* Whether the chunk would have been dropped if no member had been forgotten. */
static bool is_spare(const struct receipts *r, const struct receipt_chunk *chunk)
{
    const bool is_obsolete = chunk->position + chunk->count <= chunk->log->steps.obsolete_end && !chunk->has_contested;
    return is_obsolete || chunk->newest_ms <= r->removals.dormant_ms;
}

/* How far into an absence a spare chunk is; 0 if it cannot be dropped above the horizon. */
static uint64_t spare_depth_ms(const struct receipts *r, const struct receipt_chunk *chunk)
{
    if (!is_spare(r, chunk) || chunk->has_corrections) return 0;
    if (!removals_cover(&r->removals, chunk->newest_ms)) return UINT64_MAX;
    return chunk->newest_ms - removals_floor_before(&r->removals, chunk->newest_ms);
}

/* The number of leading chunks among which some may be spare. */
static uint32_t count_old_chunks(const struct receipts *r, const struct receipt_log *log)
{
    uint32_t count = 0;
    for (; count < log_chunk_count(log); count++) {
        const struct receipt_chunk *chunk = log_chunk(r, log, count);
        if (chunk->position >= log->steps.obsolete_end && chunk->newest_ms > r->removals.dormant_ms) break;
    }
    return count;
}

static bool has_events_or_steps(const struct receipts *r, const struct receipt_chunk *chunk)
{
    bool has_any = chunk->log->kind == LOG_STEPS || chunk->records;
    for (uint32_t i = 0; i < chunk->count && !has_any; i++) {
        const struct receipt_counter *counter = handle_item(&r->counters, chunk->items[i].counter);
        has_any = counter->scope != chunk->items[i].counter;
    }
    return has_any;
}

static void drop_spare_chunks(struct receipts *r, uint64_t depth_ms_min)
{
    uint32_t left = SPARE_CHUNKS_PER_SEARCH;
    for (uint32_t i = 0; i < r->logs_count && left > 0; i++) {
        struct receipt_log *log = r->logs[i];
        for (uint32_t at = count_old_chunks(r, log); at-- > 0 && left > 0;) {
            const struct receipt_chunk *chunk = log_chunk(r, log, at);
            if (spare_depth_ms(r, chunk) < depth_ms_min) continue;
            if (has_events_or_steps(r, chunk))
                removals_note_drop(&r->removals, log->kind, (struct time_range){ chunk->time_ms, chunk->newest_ms });
            log_drop_chunk(r, log, at);
            left--;
        }
    }
}

/* The later parts of all absences go first, then the older absences, and last the start of the latest. */
bool receipts_drop_spare(struct receipts *r)
{
    uint64_t deepest_ms = 0, oldest_ms = UINT64_MAX;
    for (uint32_t i = 0; i < r->logs_count; i++) {
        for (uint32_t at = count_old_chunks(r, r->logs[i]); at-- > 0;) {
            const struct receipt_chunk *chunk = log_chunk(r, r->logs[i], at);
            deepest_ms = greater(deepest_ms, spare_depth_ms(r, chunk));
            if (chunk->newest_ms > r->horizon_ms) oldest_ms = lesser(oldest_ms, chunk->newest_ms);
        }
    }
    const uint64_t first_ms = FIRST_WINDOWS * (uint64_t)r->window_ms;
    const uint64_t next_floor_ms = removals_floor_after(&r->removals, r->horizon_ms);
    const bool has_older_absence = next_floor_ms <= r->removals.dormant_ms;
    if (deepest_ms > first_ms)
        drop_spare_chunks(r, greater(deepest_ms - deepest_ms / 16, first_ms));
    else if (oldest_ms <= r->removals.dormant_ms && (has_older_absence || deepest_ms == 0))
        receipts_raise_horizon(r, has_older_absence ? next_floor_ms : oldest_ms);
    else if (deepest_ms > 0)
        drop_spare_chunks(r, deepest_ms - deepest_ms / 16);
    else
        return false;
    return true;
}

uint64_t receipts_dormant_bytes(const struct receipts *r)
{
    if (r->removals.dormant_ms <= r->horizon_ms) return 0;
    uint64_t dormant = 0, all = 0;
    for (uint32_t i = 0; i < r->logs_count; i++) {
        if (r->logs[i]->kind != LOG_ORDINARY) continue;
        dormant += count_old_chunks(r, r->logs[i]);
        all += log_chunk_count(r->logs[i]);
    }
    const uint64_t bytes = r->stats.bytes - lesser(r->stats.bytes, r->kept_bytes + r->steps.bytes);
    return dormant > 0 ? bytes / all * dormant : 0;
}

/* The number of leading chunks that may be abandoned. Even if dates are out of order, the last of them may be. */
static uint32_t count_abandonable(const struct receipts *r, const struct receipt_log *log, uint64_t now_ms)
{
    const uint32_t age_ms_min = log->kind == LOG_STEPS ? STEP_AGE_MS_MIN : r->window_ms;
    uint32_t low = 0, high = log_chunk_count(log);
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        const struct receipt_chunk *chunk = log_chunk(r, log, middle);
        if (chunk->newest_ms + age_ms_min <= now_ms || is_misdated(chunk, now_ms))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The number of leading chunks that remain without the kept ones at their end. */
static uint32_t skip_kept(const struct receipts *r, const struct receipt_log *log, uint32_t count)
{
    uint32_t left = count;
    for (uint32_t run; left > 0 && (run = log_chunk(r, log, left - 1)->kept_run) > 0;) left -= run < left ? run : left;
    if (left < count) log_chunk(r, log, count - 1)->kept_run = count - left;
    return left;
}

/* Corrections precede an outage. The chunk's other receipts may not, and a horizon at their date would close the
 * duplicates of meters on the other side of a partition. */
static uint64_t latest_correction_ms(const struct receipts *r, const struct receipt_chunk *chunk)
{
    const uint32_t first = log_find(r, chunk->log, chunk->position);
    uint64_t latest_ms = 0;
    for (uint32_t i = 0; i < chunk->count; i++) {
        if (chunk->items[i].is_correction) latest_ms = greater(latest_ms, receipt_read(r, first + i).time_ms);
    }
    return latest_ms;
}

static void abandon_or_keep(struct receipts *r, struct receipt_log *log, uint32_t index, uint64_t now_ms)
{
    struct receipt_chunk *chunk = log_chunk(r, log, index);
    if (!is_misdated(chunk, now_ms) && receipts_keep_chunk(r, chunk)) return;
    if (chunk->has_corrections) receipts_raise_horizon(r, latest_correction_ms(r, chunk));
    if (log->kind == LOG_STEPS) {
        const struct time_range dates = { lesser(chunk->time_ms, now_ms), lesser(chunk->newest_ms, now_ms) };
        log->steps.abandoned = time_range_union(log_abandoned_range(r, log), dates);
        log->steps.abandoned_end = greater(log->steps.abandoned_end, chunk->position + chunk->count);
    } else {
        r->stats.abandoned += chunk->count;
    }
    log_drop_chunk(r, log, index);
}

/* Without that share, a burst of steps or other clients' ids, which cannot be abandoned yet, would displace them all.
 */
static bool steps_exceed_share(const struct receipts *r, uint64_t now_ms)
{
    uint64_t chunks = 0;
    for (uint32_t i = 0; i < r->logs_count; i++) {
        if (r->logs[i]->kind == LOG_STEPS) chunks += count_abandonable(r, r->logs[i], now_ms);
    }
    return chunks * sizeof(struct receipt_chunk) > r->stats.bytes_max / STEP_SHARE;
}

/* The youngest goes first, because most duplicates date from the start of an outage. */
static bool abandon_youngest(struct receipts *r, uint64_t now_ms)
{
    struct receipt_chunk *youngest = NULL;
    uint32_t index = 0;
    const bool takes_steps = steps_exceed_share(r, now_ms);
    for (uint32_t i = 0; i < r->logs_count; i++) {
        if (r->logs[i]->kind == LOG_STEPS && !takes_steps) continue;
        const uint32_t count = skip_kept(r, r->logs[i], count_abandonable(r, r->logs[i], now_ms));
        struct receipt_chunk *chunk = count > 0 ? log_chunk(r, r->logs[i], count - 1) : NULL;
        if (!chunk || (youngest && youngest->newest_ms >= chunk->newest_ms)) continue;
        youngest = chunk;
        index = count - 1;
    }
    if (!youngest) return false;
    abandon_or_keep(r, youngest->log, index, now_ms);
    return true;
}

void receipts_note_arrival(struct receipts *r, uint64_t time_ms, uint64_t now_ms)
{
    if (time_ms + STEP_AGE_MS_MIN <= now_ms) r->steps.backlog_until_ms = now_ms + BACKLOG_MS;
}

void receipts_note_recovery(struct receipts *r, uint64_t now_ms)
{
    if (r->removals.count > 0) r->steps.backlog_until_ms = now_ms + BACKLOG_MS;
}

/* When a partition heals, each side may have filled the limit, and the node needs room to compare them. */
bool receipts_make_room(struct receipts *r, uint64_t now_ms)
{
    const bool has_backlog = now_ms < r->steps.backlog_until_ms && r->steps.backlog_until_ms <= now_ms + BACKLOG_MS;
    bool has_spare = r->removals.count > 0 || r->removals.dormant_ms > r->horizon_ms;
    while (has_spare && (r->stats.bytes + r->untimed_bytes) / (has_backlog ? 2 : 1) >= r->stats.bytes_max)
        has_spare = receipts_expire(r, now_ms) || receipts_drop_spare(r);
    while ((r->stats.bytes - r->kept_bytes) / (has_backlog ? 2 : 1) >= r->stats.bytes_max) {
        if (!receipts_expire(r, now_ms) && !abandon_youngest(r, now_ms))
            return r->stats.bytes - r->kept_bytes - r->steps.bytes < r->stats.bytes_max;
    }
    return true;
}

bool receipts_abandon_late_steps(struct receipts *r, uint64_t now_ms)
{
    uint64_t outage_ms = now_ms;
    for (uint32_t i = 0; i < r->logs_count; i++) {
        const struct receipt_log *log = r->logs[i];
        const uint32_t oldest = log->kind == LOG_STEPS ? log_seek(r, log, log->steps.obsolete_end) : 0;
        if (oldest > 0) outage_ms = lesser(outage_ms, greater(receipt_read(r, oldest).time_ms, r->horizon_ms));
    }
    for (uint32_t i = 0; i < r->logs_count; i++) {
        struct receipt_log *log = r->logs[i];
        const uint32_t count = log->kind == LOG_STEPS ? skip_kept(r, log, count_abandonable(r, log, now_ms)) : 0;
        if (count == 0 || log_chunk(r, log, count - 1)->time_ms <= outage_ms + OUTAGE_MARGIN_MS + r->window_ms)
            continue;
        abandon_or_keep(r, log, count - 1, now_ms);
        return true;
    }
    return false;
}
