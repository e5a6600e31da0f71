/* SPDX-License-Identifier: Apache-2.0 */
#include "node/ids/receipt_sync.h"

#include "keyspace/receipts/batch.h"
#include "keyspace/receipts/retention.h"
#include "node/context.h"
#include "node/ids/removal_sync.h"
#include "node/ids/step_sync.h"
#include "node/meters/lost_members.h"
#include "node/records.h"

#define APPEND_RECEIPTS_MIN 8192u /* fewer receipts of peers wait for the append of their entries */
#define APPEND_RECEIPTS_GOAL 16384u

const char *receipt_sync_corrector(const struct node *n)
{
    const char *lowest = n->name;
    FOR_EACH_MEMBER (n, m) {
        if (member_is_active(m) && strcmp(m->name, lowest) < 0) lowest = m->name;
    }
    return lowest;
}

uint64_t receipt_sync_replicated_seq(const struct node *n, uint32_t replica)
{
    uint64_t seq = replicas_version(n->replicas, replica)->durable;
    uint32_t missing = 0;
    FOR_EACH_MEMBER (n, m) missing += member_is_active(m);
    FOR_EACH_PEER (n, l) {
        const struct digest_entry peer = digest_lookup(&l->digest, replica);
        if (peer.has_reassigned) continue;
        missing--;
        if (peer.durable < seq) seq = peer.durable;
    }
    return missing == 0 ? seq : 0;
}

/* Incarnations */

void receipt_sync_set_writer(struct node *n)
{
    struct receipts *r = n->receipts;
    const struct id128 *writer = replicas_id(n->replicas, n->own);
    if (r->own_incarnation_id == n->incarnation_id && id128_equal(&r->own_writer, writer)) return;
    spinlock_take(&r->lock);
    r->own_writer = *writer;
    r->own_incarnation_id = n->incarnation_id;
    r->own[LOG_ORDINARY] = r->own[LOG_STEPS] = NULL;
    spinlock_give(&r->lock);
}

static bool locate_in(const struct node *n, struct receipt_log *log, uint32_t replica)
{
    if (replica == REPLICA_NONE) return false;
    const struct incarnation_history *history = replicas_history(n->replicas, replica);
    const struct replica_version *version = replicas_version(n->replicas, replica);
    for (uint32_t i = history->count; i-- > 0;) {
        if (history->incarnations[i].id != log->incarnation_id) continue;
        log->replica = replica;
        log->seq_max = i + 1 < history->count ? history->incarnations[i + 1].start : UINT64_MAX;
        log->collected = version->gc_horizon < version->known ? version->gc_horizon : version->known;
        return true;
    }
    return false;
}

void receipt_sync_locate(struct node *n)
{
    struct receipts *r = n->receipts;
    spinlock_take(&r->lock);
    for (uint32_t i = 0; i < r->logs_count; i++) {
        struct receipt_log *log = r->logs[i];
        if (log_chunk_count(log) == 0 || locate_in(n, log, log->replica)) continue;
        if (locate_in(n, log, replicas_find(n->replicas, &log->writer))) continue;
        const struct id128 reassigned = incarnations_reassigned_id(&log->writer, log->incarnation_id);
        if (!locate_in(n, log, replicas_find(n->replicas, &reassigned))) log->seq_max = 0;
    }
    spinlock_give(&r->lock);
}

/* The journal */

enum err receipt_sync_recover(struct node *n, struct bytes record)
{
    struct batch_extent extent;
    const enum err err = receipt_batch_merge(n->keyspace, record, 0, &extent);
    if (err == ERR_OK && extent.log) extent.log->journaled = extent.log->end;
    return err;
}

/* Empties the buffer. */
static void add_batch(struct node *n, struct buffer *batch, struct record_list *records)
{
    struct shared *bytes = buffer_end(batch) == ERR_OK ? shared_copy(buffer_view(batch)) : NULL;
    records_add(n, records, (struct record){ .kind = RECORD_RECEIPTS, .bytes = bytes });
    buffer_clear(batch);
}

void receipt_sync_journal(struct node *n, bool has_peer_blocks, struct record_list *records)
{
    struct receipts *r = n->receipts;
    struct buffer batch = { 0 };
    uint64_t budget = has_peer_blocks ? UINT64_MAX : APPEND_RECEIPTS_GOAL;
    n->failed |= r->seal_failed;
    if (step_sync_write_report(n, &batch)) add_batch(n, &batch, records);
    for (uint32_t i = 0; i < r->logs_count; i++) {
        struct receipt_log *log = r->logs[i];
        if (n->journal_full && !log_is_own(r, log)) continue;
        const uint64_t count = log_is_own(r, log) ? 0 : lesser(budget, log->end - log->journaled);
        const uint64_t end = log_is_own(r, log) ? log->end : log->journaled + count;
        budget -= count;
        while (!n->failed && log->journaled < end && receipt_batch_write(r, log, &log->journaled, &batch))
            add_batch(n, &batch, records);
    }
    buffer_release(&batch);
}

uint64_t receipt_sync_unjournaled(const struct node *n)
{
    const struct receipts *r = n->receipts;
    uint64_t count = 0;
    for (uint32_t i = 0; i < r->logs_count; i++) count += r->logs[i]->end - r->logs[i]->journaled;
    return n->journal_full || n->stopping ? 0 : count;
}

bool receipt_sync_needs_append(const struct node *n)
{
    return receipt_sync_unjournaled(n) >= APPEND_RECEIPTS_MIN;
}

/* Sending */

void receipt_sync_report(struct node *n, struct peer_link *l, enum report_kind kind)
{
    struct receipts *r = n->receipts;
    struct buffer body = { 0 };
    buffer_u8(&body, RECEIPTS_REPORT);
    buffer_u8(&body, receipt_sync_corrector(n) == n->members.members[l->member].name);
    buffer_u64(&body, keyspace_clock_ms(n->keyspace));
    removal_sync_write_report(n, &body);
    spinlock_take(&r->lock);
    buffer_u64(&body, r->horizon_ms);
    for (uint32_t i = 0; kind == REPORT_WITH_LOGS && i < r->logs_count; i++) {
        if (r->logs[i]->kind != LOG_ORDINARY || log_chunk_count(r->logs[i]) == 0) continue;
        buffer_id(&body, &r->logs[i]->writer);
        buffer_u64(&body, r->logs[i]->incarnation_id);
        buffer_u64(&body, r->logs[i]->end);
    }
    spinlock_give(&r->lock);
    l->receipts.wants_report = false;
    node_send_body(n, l, FRAME_RECEIPTS, &body);
}

void receipt_sync_greet(struct node *n, struct peer_link *l)
{
    struct receipts *r = n->receipts;
    spinlock_take(&r->lock);
    const bool has_state = r->removals.count > 0 || r->horizon_ms > 0 || r->steps.unverified_stamp > 0;
    spinlock_give(&r->lock);
    if (r->logs_count > 0 || has_state) receipt_sync_report(n, l, REPORT_WITH_LOGS);
    step_sync_send(n, l);
    lost_members_greet(n, l);
}

void receipt_sync_note_forgotten(struct node *n, const struct member *m)
{
    if (!removal_sync_note_forgotten(n, m)) return;
    FOR_EACH_PEER (n, l) receipt_sync_report(n, l, REPORT_WITH_LOGS);
}

static bool is_linked(const struct node *n, uint64_t incarnation_id)
{
    FOR_EACH_PEER (n, l) {
        if (l->incarnation_id == incarnation_id) return true;
    }
    return false;
}

/* Rule (2). */
bool receipt_sync_send(struct node *n, struct peer_link *l, uint64_t needed)
{
    struct receipts *r = n->receipts;
    step_sync_send(n, l);
    if (r->logs_count == 0 || l->stage != LINK_ESTABLISHED || !l->digest.received_full) return true;
    struct peer_cursors *cursors = &l->receipts.cursors;
    node_fail(n, mem_extend(&cursors->positions, &cursors->count, r->logs_count, sizeof(uint64_t)));
    for (uint32_t i = 0; i < r->logs_count && !n->failed; i++) {
        const struct receipt_log *log = r->logs[i];
        uint64_t *cursor = &cursors->positions[i];
        if (*cursor >= log->end || log->incarnation_id == l->incarnation_id) continue;
        const bool is_needed = log->incarnation_id == needed || send_scheduler_is_serving(l, log->replica);
        if (!is_needed && is_linked(n, log->incarnation_id)) continue;
        while (*cursor < log->end && !n->failed) {
            if (l->outstanding >= LINK_WINDOW_BYTES) return false;
            struct buffer body = { 0 };
            buffer_u8(&body, RECEIPTS_BATCH);
            if (receipt_batch_write(r, log, cursor, &body)) node_send_body(n, l, FRAME_RECEIPTS, &body);
            buffer_release(&body);
        }
    }
    return true;
}

void receipt_sync_spread_unverified(struct node *n)
{
    struct step_state *steps = &n->receipts->steps;
    if (steps->is_used || !steps->needs_append) return;
    steps->needs_append = false;
    staging_request(n, RECORD_MEMBERS);
    FOR_EACH_PEER (n, l) receipt_sync_report(n, l, REPORT_WITH_LOGS);
}

/* Receiving */

/* A peer's member list, which has this node's new epoch, precedes its report. */
static bool has_returned(const struct node *n)
{
    return n->epoch != n->receipts->late_return.epoch;
}

static uint64_t known_seq(const void *digest, uint32_t replica)
{
    return digest_lookup(digest, replica).known;
}

/* Rule (5). */
void receipt_sync_meet_peer(struct node *n, const struct peer_link *l)
{
    struct receipts *r = n->receipts;
    const struct return_peer peer = { l->receipts.horizon_ms, &l->receipts.cursors, known_seq, n->replicas,
                                      &l->digest };
    if (has_returned(n)) {
        receipt_sync_locate(n);
        spinlock_take(&r->lock);
        r->late_return.epoch = n->epoch;
        late_return_examine(r, &peer, n->clock_ms, n->status.usage.settings[SHARED_BUDGET_IDS]);
        spinlock_give(&r->lock);
        receipt_sync_spread_unverified(n);
    }
    removal_sync_adopt_dates(n, l->receipts.horizon_ms, l->receipts.dormant_ms);
}

static enum err receive_report(struct node *n, struct peer_link *l, struct reader *in)
{
    struct receipt_link *link = &l->receipts;
    struct receipts *r = n->receipts;
    const uint8_t elects = reader_u8(in);
    link->clock_ms = reader_u64(in);
    const struct bytes removals = reader_bytes(in, reader_u32(in) * sizeof(uint64_t));
    const uint64_t horizon_ms = reader_u64(in);
    if (in->failed || elects > 1) return ERR_CORRUPT;
    link->wants_report = link->has_listed_logs = reader_left(in) > 0;
    link->elects_this_node = elects;
    link->wants_report |= removal_sync_is_outdated(n, removals);
    link->dormant_ms = removal_sync_receive(n, removals);
    link->horizon_ms = horizon_ms;
    if (l->digest.received_full || !has_returned(n)) removal_sync_adopt_dates(n, horizon_ms, link->dormant_ms);
    enum err err = ERR_OK;
    spinlock_take(&r->lock);
    link->wants_report |= r->steps.is_used && horizon_ms < r->horizon_ms; /* its step logs are not listed */
    while (err == ERR_OK && reader_left(in) > 0) {
        const struct id128 writer = reader_id(in);
        const uint64_t incarnation_id = reader_u64(in);
        struct batch_extent has = { .end = reader_u64(in) };
        err = in->failed ? ERR_CORRUPT : receipts_log(r, &writer, incarnation_id, LOG_ORDINARY, &has.log);
        if (err == ERR_OK) err = peer_cursors_raise(&link->cursors, has.log, has.end);
    }
    spinlock_give(&r->lock);
    return err;
}

static enum err receive_batch(struct node *n, struct receipt_link *link, struct bytes batch)
{
    struct batch_extent has;
    const enum err err = receipt_batch_merge(n->keyspace, batch, keyspace_clock_ms(n->keyspace), &has);
    return err == ERR_OK && has.log ? peer_cursors_raise(&link->cursors, has.log, has.end) : err;
}

void receipt_sync_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reader in = reader_of(body);
    const uint8_t message = reader_u8(&in);
    enum err err = ERR_CORRUPT;
    if (message == RECEIPTS_BATCH) err = receive_batch(n, &l->receipts, reader_bytes(&in, reader_left(&in)));
    if (message == RECEIPTS_REPORT) err = receive_report(n, l, &in);
    if (message == RECEIPTS_STEP_REPORT) err = step_sync_receive(n, l, &in);
    if (message == RECEIPTS_WRITERS) err = lost_members_receive(n, &in);
    if (err == ERR_NOMEM)
        n->failed = true;
    else if (err != ERR_OK)
        link_broken(n, l, "malformed receipt message");
}
