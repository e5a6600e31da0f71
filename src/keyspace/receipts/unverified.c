/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/unverified.h"

#include "keyspace/keyspace.h"
#include "keyspace/receipts/retention.h"
#include "keyspace/receipts/step_report.h"

#define IN_TRANSIT_MS 2000u   /* a peer that lacks only younger steps has not been cut off from them */
#define RELAYED_MS 4000u      /* a peer that relays a report has taken younger steps to be in transit */
#define AUDIT_DELAY_MS 60000u /* allowed for a returning member to catch up, before which there is no audit */

void unverified_merge(struct step_state *steps, struct time_range range, uint64_t stamp, uint64_t accepted_stamp)
{
    const struct time_range before = steps->unverified;
    const bool has_later_stamp = stamp > steps->unverified_stamp || accepted_stamp > steps->accepted_stamp;
    steps->accepted_stamp = greater(steps->accepted_stamp, accepted_stamp);
    if (steps->unverified_stamp <= steps->accepted_stamp) steps->unverified = (struct time_range){ 0 };
    if (stamp > steps->accepted_stamp) steps->unverified = time_range_union(steps->unverified, range);
    steps->unverified_stamp = greater(steps->unverified_stamp, stamp);
    if (!has_later_stamp && memcmp(&before, &steps->unverified, sizeof before) == 0) return;
    steps->version += steps->is_used;
    steps->needs_append = true;
}

struct time_range keyspace_unverified_range(const struct keyspace *k)
{
    struct receipts *r = keyspace_receipts(k);
    spinlock_take(&r->lock);
    const struct time_range range = r->steps.unverified;
    spinlock_give(&r->lock);
    return range;
}

struct time_range keyspace_accept_unverified(struct keyspace *k)
{
    struct receipts *r = keyspace_receipts(k);
    spinlock_take(&r->lock);
    const struct time_range range = r->steps.unverified;
    unverified_merge(&r->steps, range, 0, r->steps.unverified_stamp);
    spinlock_give(&r->lock);
    return range;
}

/* After a restart from a snapshot, a node's log ends before the receipts that it had abandoned. */
struct time_range abandoned_steps_from(const struct receipts *r, const struct receipt_log *log, uint64_t position)
{
    position = greater(position, log->steps.obsolete_end);
    const bool has_any = log->steps.abandoned_end > greater(position, log->steps.peer_abandoned_end);
    return has_any ? log_abandoned_range(r, log) : (struct time_range){ 0 };
}

bool audit_is_in_time(uint64_t step_ms, uint64_t now_ms, uint64_t retention_ms)
{
    return step_ms + retention_ms > now_ms + AUDIT_DELAY_MS;
}

/* The dates of the log's steps from this position on. An ordinary log has only steps below strict. */
static struct time_range steps_from(const struct receipts *r, const struct receipt_log *log, uint64_t position)
{
    struct time_range range = abandoned_steps_from(r, log, position);
    position = greater(position, log->steps.obsolete_end);
    for (uint32_t ref; (ref = log_seek(r, log, position)) > 0;) {
        const struct receipt_chunk *chunk = receipt_chunk_of(r, ref);
        if ((log->kind == LOG_STEPS || chunk->records) && chunk->newest_ms > r->horizon_ms)
            range = time_range_union(range, (struct time_range){ receipt_read(r, ref).time_ms, chunk->newest_ms });
        position = chunk->position + chunk->count;
    }
    return range;
}

/* The part of `range` that is within a window of `other`. */
static struct time_range range_near(struct time_range range, struct time_range other, uint32_t window_ms)
{
    const struct time_range near = { greater(range.from_ms, other.from_ms - lesser(other.from_ms, window_ms)),
                                     lesser(range.to_ms, other.to_ms + window_ms) };
    return other.to_ms > 0 && near.from_ms <= near.to_ms ? near : (struct time_range){ 0 };
}

void unverified_mark(struct step_state *steps, struct time_range range, uint64_t now_ms)
{
    unverified_merge(steps, range, lesser(greater(now_ms, steps->unverified_stamp + 1), RECEIPT_TIME_MAX), 0);
}

/* The position of the first step that the missed steps' region may lack. A peer of this node's region can have more. */
static uint64_t first_unseen(const struct receipts *r, const struct receipt_log *log,
                             const struct peer_cursors *cursors, uint64_t now_ms)
{
    uint64_t position = peer_cursor(cursors, log->number);
    for (uint32_t at = log_is_own(r, log) ? log_chunk_count(log) : 0; at-- > 0;) {
        const struct receipt_chunk *chunk = log_chunk(r, log, at);
        if (chunk->newest_ms + RELAYED_MS <= now_ms) break;
        position = lesser(position, chunk->position);
    }
    return position;
}

void unverified_check(struct receipts *r, const struct peer_cursors *cursors, const struct missed_steps *missed,
                      uint64_t now_ms, uint64_t retention_ms)
{
    for (uint32_t i = 0; i < r->logs_count && missed->range.to_ms > 0; i++) {
        const struct receipt_log *log = r->logs[i];
        /* The strict steps of one region have all seen each other's records. */
        if (log->kind == LOG_STEPS && log->steps.region == missed->region && !missed->has_several_regions) continue;
        const struct time_range unseen = steps_from(r, log, first_unseen(r, log, cursors, now_ms));
        const struct time_range copies = range_near(missed->range, unseen, r->window_ms);
        const bool can_audit = log->kind == LOG_ORDINARY && audit_is_in_time(copies.from_ms, now_ms, retention_ms);
        /* This node's own steps ran without the missed records, however young they are. */
        const bool is_in_transit = !log_is_own(r, log) && unseen.from_ms + IN_TRANSIT_MS > now_ms;
        if (copies.to_ms == 0 || is_in_transit) continue;
        const struct time_range range = time_range_union(copies, range_near(unseen, copies, r->window_ms));
        if (can_audit)
            r->steps.unaudited = time_range_union(r->steps.unaudited, range);
        else
            unverified_mark(&r->steps, range, now_ms);
    }
}

void unverified_await_audit(struct step_state *steps, bool is_pending, uint64_t now_ms, uint64_t retention_ms)
{
    const bool is_late = steps->unaudited.to_ms > 0 && steps->unaudited.from_ms + retention_ms <= now_ms;
    if (is_late) unverified_mark(steps, steps->unaudited, now_ms);
    if (is_late || !is_pending) steps->unaudited = (struct time_range){ 0 };
}

static bool may_lack_records(const struct receipts *r, uint64_t now_ms)
{
    if (r->steps.missed_ms + r->window_ms < now_ms) return false;
    for (uint32_t i = 0; i < r->logs_count; i++) {
        if (r->logs[i]->steps.missed_end > r->logs[i]->steps.obsolete_end) return true;
    }
    return false;
}

/* The last tenth of the limit is left to other clients' ids. */
static bool has_room_for_audit(const struct receipts *r)
{
    const uint64_t exempt_bytes = r->kept_bytes + r->steps.bytes + receipts_dormant_bytes(r);
    return r->stats.bytes < exempt_bytes + r->stats.bytes_max / 10 * 9;
}

bool keyspace_submit_step_to_audit(struct keyspace *k)
{
    struct receipts *r = keyspace_receipts(k);
    const uint64_t now_ms = keyspace_clock_ms(k);
    spinlock_take(&r->lock);
    const struct time_range copies = { now_ms - lesser(now_ms, r->window_ms), now_ms + IN_TRANSIT_MS };
    const bool may_be_copy = may_lack_records(r, now_ms), is_audited = may_be_copy && has_room_for_audit(r);
    if (is_audited)
        r->steps.unaudited = time_range_union(r->steps.unaudited, copies);
    else if (may_be_copy && r->steps.unverified.to_ms <= now_ms)
        unverified_mark(&r->steps, copies, now_ms);
    spinlock_give(&r->lock);
    return is_audited;
}
