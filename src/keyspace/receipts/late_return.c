/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/late_return.h"

#include "crdt/replicas.h"
#include "keyspace/receipts/event_list.h"
#include "keyspace/receipts/receipts.h"
#include "keyspace/receipts/retention.h"

/* For each kind of log, the earliest date of a receipt that the member has missed and the cluster has dropped. */
struct losses {
    uint64_t from_ms[LOG_KINDS]; /* UINT64_MAX: none */
};

/* A floor is about a window before the absence. Without a removal, only the horizon says what has been dropped. */
static struct losses find_losses(const struct receipts *r, uint64_t horizon_ms)
{
    const struct removal *removal = removals_find(&r->removals, r->late_return.name_hash);
    const uint64_t before_absence_ms =
        greater(r->late_return.horizon_ms, removal ? removal->floor_ms + r->window_ms / 2 : 0);
    if (horizon_ms > before_absence_ms) return (struct losses){ 0 };
    struct losses losses;
    for (enum log_kind kind = 0; kind < LOG_KINDS; kind++)
        losses.from_ms[kind] = removal && removal->dropped_ms[kind] > 0 ? removal->dropped_ms[kind] : UINT64_MAX;
    return losses;
}

static bool may_hide_copy(const struct losses *losses, const struct unchecked_writes *writes)
{
    for (enum log_kind kind = 0; kind < LOG_KINDS; kind++) {
        if (writes->copies_until_ms[kind] > losses->from_ms[kind]) return true;
    }
    return false;
}

static struct time_range widen(const struct receipts *r, struct time_range dates, uint64_t now_ms)
{
    return (struct time_range){ dates.from_ms - lesser(dates.from_ms, r->window_ms),
                                greater(dates.to_ms, lesser(dates.to_ms + r->window_ms, now_ms)) };
}

/* Empty unless the receipt is that of an event or a step. A remembered event may be resent at any later time. */
static struct unchecked_writes write_of(const struct receipts *r, uint32_t ref, uint64_t now_ms, uint64_t retention_ms)
{
    const bool is_strict = receipt_chunk_of(r, ref)->log->kind == LOG_STEPS, has_record = receipt_record(r, ref);
    struct unchecked_writes write = { 0 };
    struct bucket leaf = { 0 };
    if (receipt_at(r, ref)->is_correction) return write;
    const bool is_event = meter_bucket_of_name(receipt_name(r, ref), &leaf);
    if (!is_event && !is_strict && !has_record) return write;
    const uint64_t date_ms = receipt_read(r, ref).time_ms;
    const bool is_remembered = is_event && receipt_trailer(r, ref) > 0;
    if (is_event) write.range = (struct time_range){ bucket_start_ms(leaf), bucket_end_ms(leaf) - 1 };
    const struct time_range near = widen(r, (struct time_range){ date_ms, date_ms }, now_ms);
    if (!is_remembered) write.range = time_range_union(write.range, near);
    write.copies_until_ms[LOG_ORDINARY] = is_remembered ? RECEIPT_TIME_MAX : date_ms + receipt_lifetime_ms(r, ref);
    if (is_strict || (has_record && !audit_is_in_time(near.from_ms, now_ms, retention_ms)))
        write.copies_until_ms[LOG_STEPS] = date_ms + r->window_ms;
    return write;
}

static void add_writes(struct unchecked_writes *all, const struct unchecked_writes *more)
{
    all->range = time_range_union(all->range, more->range);
    for (enum log_kind kind = 0; kind < LOG_KINDS; kind++)
        all->copies_until_ms[kind] = greater(all->copies_until_ms[kind], more->copies_until_ms[kind]);
}

/* The peer may know of the abandoned steps only from this member's report, on an earlier link or through another node.
 * So that knowledge counts only if the peer has all entries of their writer. */
static struct time_range unseen_abandoned_steps(const struct receipts *r, const struct receipt_log *log,
                                                const struct return_peer *peer)
{
    const uint64_t position = peer_cursor(peer->cursors, log->number);
    const bool lacks_entries = log->replica != REPLICA_NONE && peer->known_seq(peer->context, log->replica) <
                                                                   replicas_version(peer->own, log->replica)->known;
    const bool is_unseen = lacks_entries && log->steps.abandoned_end > greater(position, log->steps.obsolete_end);
    return is_unseen ? log_abandoned_range(r, log) : abandoned_steps_from(r, log, position);
}

void late_return_examine(struct receipts *r, const struct return_peer *peer, uint64_t now_ms, uint64_t retention_ms)
{
    struct late_return *state = &r->late_return;
    state->apart_ms = now_ms;
    state->horizon_ms = r->horizon_ms;
    const struct losses losses = find_losses(r, peer->horizon_ms);
    struct unchecked_writes lost = { 0 };
    for (uint32_t i = 0; i < r->logs_count; i++) {
        const struct receipt_log *log = r->logs[i];
        /* The others do not compare these with their own steps, which have become obsolete without this member. */
        const struct time_range abandoned = unseen_abandoned_steps(r, log, peer);
        if (abandoned.to_ms > 0) lost.range = time_range_union(lost.range, widen(r, abandoned, now_ms));
        const uint64_t known = peer->known_seq(peer->context, log->replica);
        for (uint32_t ref = log_seek(r, log, 0); ref > 0; ref = log_seek(r, log, receipt_position(r, ref) + 1)) {
            const uint64_t seq = receipt_read(r, ref).seq;
            if (seq <= known || seq > log->seq_max) continue;
            const struct unchecked_writes write = write_of(r, ref, now_ms, retention_ms);
            add_writes(may_hide_copy(&losses, &write) ? &lost : &state->writes, &write);
        }
    }
    if (lost.range.to_ms > 0) unverified_mark(&r->steps, lost.range, now_ms);
}

/* The corrector settles receipts up to a window before its poll, and not past a duplicate that it has yet to correct.
 */
void late_return_watch(struct receipts *r, bool has_all_members, uint64_t now_ms)
{
    struct late_return *state = &r->late_return;
    if (state->writes.range.to_ms == 0) return;
    const bool is_checked = receipts_settled_ms(r) + r->window_ms > state->apart_ms;
    if (!has_all_members) state->apart_ms = now_ms;
    const struct losses losses = find_losses(r, r->horizon_ms);
    const bool is_lost = !is_checked && may_hide_copy(&losses, &state->writes);
    if (is_lost) unverified_mark(&r->steps, state->writes.range, now_ms);
    if (is_lost || is_checked) state->writes = (struct unchecked_writes){ 0 };
}
