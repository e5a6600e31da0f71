/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/ops/step_audit.h"

#include "keyspace/hash/ended.h"
#include "keyspace/receipts/retention.h"

#define SLICE_RECEIPTS 256u

enum audit_need { AUDIT_NOT_NEEDED, AUDIT_DUE, AUDIT_AWAITS_MEMBERS };

static enum audit_need find_need(const struct receipts *r, uint64_t *ret_abandoned_total)
{
    const enum return_audit after_return = r->removals.count > 0 ? r->steps.return_audit : RETURN_AUDIT_DONE;
    enum audit_need need = after_return == RETURN_AUDIT_DUE ? AUDIT_DUE : AUDIT_NOT_NEEDED;
    *ret_abandoned_total = 0;
    if (after_return == RETURN_AUDIT_AWAITS_POLL) return AUDIT_AWAITS_MEMBERS;
    for (uint32_t i = 0; i < r->logs_count; i++) {
        const struct step_log *steps = &r->logs[i]->steps;
        *ret_abandoned_total += steps->abandoned_end;
        if (steps->audited_end == steps->abandoned_end || log_abandoned_range(r, r->logs[i]).to_ms == 0) continue;
        if (steps->obsolete_end < steps->abandoned_end) return AUDIT_AWAITS_MEMBERS;
        need = AUDIT_DUE;
    }
    return need;
}

bool step_audit_is_pending(const struct keyspace *k)
{
    struct receipts *r = keyspace_receipts(k);
    spinlock_take(&r->lock);
    const bool is_pending = r->steps.record_refs > 0 && find_need(r, &(uint64_t){ 0 }) != AUDIT_NOT_NEEDED;
    spinlock_give(&r->lock);
    return is_pending;
}

struct search {
    unsigned flags; /* that the record must have */
    bool is_found;
};

static bool match_record(void *context, struct ended_record record)
{
    struct search *search = context;
    search->is_found |= (record.flags & search->flags) == search->flags;
    return true;
}

/* The caller holds the store's lock, which this releases for the lookups. */
static bool has_strict_copy(struct keyspace *k, uint32_t ref)
{
    struct receipts *r = keyspace_receipts(k);
    const struct budget_step_ref step = receipt_step(r, ref);
    const struct name_parts spent = name_decode(step.spent);
    const bool is_event = name_decode(receipt_name(r, ref)).kind == NAME_BUCKET;
    struct search search = { .flags = ENDED_STRICT_COST | (is_event ? ENDED_HAS_METERS : 0) };
    uint8_t name[NAME_BYTES_MAX + sizeof ENDED_INFIX];
    const size_t budget_len = spent.key.len - lesser(spent.key.len, strlen(SPENT_SUFFIX));
    const struct bytes ended = bytes_of(name, budget_len + sizeof ENDED_INFIX);
    memcpy(name, spent.key.ptr, budget_len);
    memcpy(name + budget_len, ENDED_INFIX, sizeof ENDED_INFIX);
    spinlock_give(&r->lock);
    enum err err = ended.len <= NAME_BYTES_MAX ? ERR_OK : ERR_TOO_LONG;
    for (uint32_t i = 0; i < ENDED_KEYS && err == ERR_OK; i++) { /* a key that a client has damaged proves nothing */
        name[ended.len - 1] = (uint8_t)('0' + i);
        const struct key_ref key = key_in_db(ended, keyspace_hash_key(k, ended), spent.db);
        err = keyspace_ended_find(k, &key, &(struct ended_lookup){ step.id, match_record, .context = &search });
    }
    spinlock_take(&r->lock);
    return search.is_found;
}

/* Examines the next receipt, or skips a chunk or log that has no more references. */
static enum err advance(struct keyspace *k, struct step_audit *audit)
{
    struct receipts *r = keyspace_receipts(k);
    const struct receipt_log *log = r->logs[audit->log];
    uint32_t ref = log->kind == LOG_ORDINARY ? log_seek(r, log, audit->position) : 0;
    if (ref == 0) {
        audit->log++;
        audit->position = 0;
        return ERR_OK;
    }
    const struct receipt_chunk *chunk = receipt_chunk_of(r, ref);
    audit->position = chunk->records ? receipt_position(r, ref) + 1 : chunk->position + chunk->count;
    if (!receipt_record(r, ref) || !has_strict_copy(k, ref)) return ERR_OK;
    ref = log_find(r, log, audit->position - 1); /* a worker may have abandoned it meanwhile */
    return ref > 0 ? receipt_note_strict_copy(r, ref) : ERR_OK;
}

enum err step_audit_continue(struct keyspace *k, struct step_audit *audit)
{
    struct receipts *r = keyspace_receipts(k);
    uint64_t abandoned_total;
    enum err err = ERR_OK;
    spinlock_take(&r->lock);
    const bool is_due = find_need(r, &abandoned_total) == AUDIT_DUE;
    if (!is_due || audit->abandoned_total != abandoned_total) *audit = (struct step_audit){ abandoned_total, 0, 0 };
    const bool has_ended = audit->log == r->logs_count;
    if (is_due && has_ended && r->steps.return_audit == RETURN_AUDIT_DUE) r->steps.return_audit = RETURN_AUDIT_DONE;
    for (uint32_t i = 0; is_due && has_ended && i < r->logs_count; i++)
        r->logs[i]->steps.audited_end = r->logs[i]->steps.abandoned_end;
    for (uint32_t i = 0; is_due && i < SLICE_RECEIPTS && audit->log < r->logs_count && err == ERR_OK; i++)
        err = advance(k, audit);
    spinlock_give(&r->lock);
    return err == ERR_OK && is_due && !has_ended ? ERR_PARTIAL : err;
}
