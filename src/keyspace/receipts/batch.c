/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/batch.h"

#include "keyspace/meter/bucket.h"
#include "keyspace/receipts/retention.h"
#include "keyspace/receipts/step_report.h"

#define BATCH_BYTES_GOAL (8u << 10)
#define FLAG_FRACTION (UINT64_C(1) << 31)
#define FLAG_RECORD (UINT64_C(1) << 32)    /* only in BATCH_ORDINARY */
#define FLAG_CONTESTED (UINT64_C(1) << 33) /* only in BATCH_STEPS */
#define HORIZON_BITS 56u

/* It follows the horizon, in a byte that earlier format versions leave 0. */
enum batch_type { BATCH_ORDINARY, BATCH_STEPS, BATCH_STEP_REPORT };

static void write_start(const struct receipts *r, enum batch_type type, struct buffer *out)
{
    buffer_u64(out, (uint64_t)type << HORIZON_BITS | r->horizon_ms);
}

static void write_id(struct request_id id, struct buffer *out)
{
    buffer_u64(out, id.low);
    buffer_u32(out, id.high);
}

static uint64_t flags_of(const struct receipts *r, uint32_t ref, const struct receipt_data *data)
{
    return (receipt_is_contested(r, ref) ? FLAG_CONTESTED : 0) | (receipt_record(r, ref) ? FLAG_RECORD : 0) |
           (data->fraction != 0 ? FLAG_FRACTION : 0) | (uint64_t)data->tag << 1 | data->is_correction;
}

static void write_receipts(const struct receipts *r, uint32_t ref, uint64_t *position, struct buffer *out)
{
    const struct receipt_chunk *chunk = receipt_chunk_of(r, ref);
    const size_t start = out->len;
    struct receipt_data previous = { .seq = 0 };
    uint32_t counter = 0;
    *position = receipt_position(r, ref);
    write_start(r, chunk->log->kind == LOG_STEPS ? BATCH_STEPS : BATCH_ORDINARY, out);
    buffer_id(out, &chunk->log->writer);
    buffer_u64(out, chunk->log->incarnation_id);
    buffer_varint(out, *position);
    if (chunk->log->kind == LOG_STEPS) buffer_u64(out, chunk->log->steps.region);
    for (; *position < chunk->position + chunk->count && out->len - start < BATCH_BYTES_GOAL; ++*position, ref++) {
        const struct receipt_data data = receipt_read(r, ref);
        buffer_string(out, receipt_at(r, ref)->counter == counter ? bytes_of("", 0) : receipt_name(r, ref));
        write_id(data.id, out);
        buffer_signed(out, data.delta);
        buffer_signed(out, (int128)data.seq - previous.seq);
        buffer_signed(out, (int128)data.time_ms - previous.time_ms);
        buffer_varint(out, flags_of(r, ref, &data));
        if (data.fraction != 0) buffer_signed(out, data.fraction);
        if (receipt_record(r, ref)) {
            buffer_string(out, receipt_step(r, ref).spent);
            write_id(receipt_step(r, ref).id, out);
        }
        counter = receipt_at(r, ref)->counter;
        previous = data;
    }
}

bool receipt_batch_write(struct receipts *r, const struct receipt_log *log, uint64_t *position, struct buffer *out)
{
    spinlock_take(&r->lock);
    const uint32_t ref = log_seek(r, log, *position);
    if (ref > 0)
        write_receipts(r, ref, position, out);
    else
        *position = log->end;
    spinlock_give(&r->lock);
    return ref > 0;
}

void receipt_batch_write_report(struct receipts *r, struct buffer *out)
{
    spinlock_take(&r->lock);
    write_start(r, BATCH_STEP_REPORT, out);
    step_report_write(r, out);
    spinlock_give(&r->lock);
}

/* Stops at the end that a log had when the scan reached it. The journal has the rest. */
static uint32_t scan_seek(const struct receipts *r, struct receipt_scan *scan)
{
    for (; scan->log < r->logs_count; *scan = (struct receipt_scan){ .log = scan->log + 1, .has_begun = true }) {
        if (scan->position == 0) scan->end = r->logs[scan->log]->end;
        const uint32_t ref = scan->position < scan->end ? log_seek(r, r->logs[scan->log], scan->position) : 0;
        if (ref > 0) return ref;
    }
    return 0;
}

bool receipt_batch_scan(struct receipts *r, struct receipt_scan *scan, struct buffer *out)
{
    if (scan->has_ended) return false;
    const bool needs_report = !scan->has_begun && r->steps.is_used;
    scan->has_begun = true;
    if (needs_report) {
        receipt_batch_write_report(r, out);
        return true;
    }
    spinlock_take(&r->lock);
    const uint32_t ref = scan_seek(r, scan);
    const uint64_t horizon_ms = r->horizon_ms;
    if (ref > 0) write_receipts(r, ref, &scan->position, out);
    spinlock_give(&r->lock);
    scan->has_ended = ref == 0;
    if (ref == 0 && horizon_ms > 0) buffer_u64(out, horizon_ms); /* it covers what was dropped during the scan */
    return ref > 0 || horizon_ms > 0;
}

/* A signed difference from `base`, whose result must be from min to max. */
static int128 read_within(struct reader *in, int128 base, int128 min, int128 max)
{
    const int128 step = reader_signed(in);
    in->failed |= step < min - base || step > max - base;
    return in->failed ? 0 : base + step;
}

static bool name_takes_ids(struct bytes stored)
{
    if (!name_is_well_formed(stored)) return false;
    const struct name_parts parts = name_decode(stored);
    struct bucket bucket;
    if (parts.kind == NAME_BUCKET) return bucket_decode(parts.field, &bucket);
    return parts.kind == NAME_COUNTER || parts.kind == NAME_FIELD;
}

static struct request_id read_id(struct reader *in)
{
    const uint64_t low = reader_u64(in);
    return (struct request_id){ low, reader_u32(in) };
}

static void read_step(const struct keyspace *k, struct reader *in, struct budget_step_ref *ret_step)
{
    const struct bytes spent = reader_string(in, STORED_NAME_BYTES_MAX);
    in->failed |= !name_is_well_formed(spent) || name_decode(spent).kind != NAME_COUNTER;
    if (!in->failed) *ret_step = (struct budget_step_ref){ .id = read_id(in), spent, keyspace_hash(k, spent) };
}

/* *name and *data hold the previous receipt. data->step may point to *step afterwards. */
static bool read_receipt(const struct keyspace *k, struct reader *in, struct counter_name *name,
                         struct receipt_data *data, struct budget_step_ref *step)
{
    const struct bytes text = reader_string(in, STORED_NAME_BYTES_MAX);
    if (text.len > 0 && !name_takes_ids(text)) return false;
    if (text.len > 0) *name = (struct counter_name){ keyspace_hash(k, text), text };
    data->id = read_id(in);
    data->delta = (int64_t)read_within(in, 0, INT64_MIN, INT64_MAX);
    data->seq = (uint64_t)read_within(in, data->seq, 1, UINT64_MAX);
    data->time_ms = (uint64_t)read_within(in, data->time_ms, 1, RECEIPT_TIME_MAX);
    const uint64_t flags = reader_varint(in);
    data->tag = (uint32_t)(flags >> 1) & RECEIPT_TAG_MAX;
    data->is_correction = flags & 1;
    const int64_t fraction_min = data->delta > 0 ? 0 : 1 - DECIMAL_ONE,
                  fraction_max = data->delta < 0 ? 0 : DECIMAL_ONE - 1;
    data->fraction = flags & FLAG_FRACTION ? (int64_t)read_within(in, 0, fraction_min, fraction_max) : 0;
    data->is_contested = flags & FLAG_CONTESTED;
    data->step = flags & FLAG_RECORD ? step : NULL;
    if (data->step) read_step(k, in, step);
    return !in->failed && name->name.len > 0 && flags < 2 * FLAG_CONTESTED;
}

static bool log_takes(enum log_kind kind, const struct receipt_data *data)
{
    if (kind == LOG_STEPS) return !data->is_correction && !data->step;
    return !data->is_contested && !(data->is_correction && data->step);
}

static enum err merge_receipts(struct keyspace *k, struct reader *in, enum log_kind kind, uint64_t now_ms,
                               struct batch_extent *extent)
{
    struct receipts *r = keyspace_receipts(k);
    const struct id128 writer = reader_id(in);
    const uint64_t incarnation_id = reader_u64(in);
    extent->end = reader_varint(in);
    const uint64_t region = kind == LOG_STEPS ? reader_u64(in) : 0;
    if (in->failed || id128_is_zero(&writer) || incarnation_id == 0 || incarnation_id == r->own_incarnation_id)
        return ERR_CORRUPT;
    enum err err = receipts_log(r, &writer, incarnation_id, kind, &extent->log);
    if (err == ERR_OK) extent->log->steps.region = region;
    struct budget_step_ref step;
    struct counter_name name = { 0 };
    struct receipt_data data = { .seq = 0 };
    for (; err == ERR_OK && reader_left(in) > 0; extent->end++) {
        if (extent->end == UINT64_MAX || !read_receipt(k, in, &name, &data, &step) || !log_takes(kind, &data))
            return ERR_CORRUPT;
        if (kind == LOG_STEPS || data.step) step_state_use(&r->steps);
        if (extent->end < extent->log->end || receipts_have_expired(r, data.time_ms, now_ms)) continue;
        extent->log->end = extent->end;
        if (kind == LOG_STEPS || data.step || (now_ms > 0 && data.time_ms <= r->removals.dormant_ms))
            receipts_note_arrival(r, data.time_ms, now_ms > 0 ? now_ms : r->recovered_ms);
        err = log_append(r, extent->log, name, &data);
    }
    if (now_ms == 0) {
        if (data.time_ms > r->recovered_ms) r->recovered_ms = data.time_ms;
        now_ms = r->recovered_ms;
        receipts_note_recovery(r, now_ms);
        while (receipts_expire(r, now_ms)) continue;
    }
    (void)receipts_make_room(r, now_ms); /* peers' receipts are kept even without room */
    return err == ERR_TOO_LONG ? ERR_CORRUPT : err;
}

enum err receipt_batch_merge(struct keyspace *k, struct bytes batch, uint64_t now_ms, struct batch_extent *ret_extent)
{
    struct receipts *r = keyspace_receipts(k);
    struct batch_extent extent = { 0 };
    struct reader in = reader_of(batch);
    const uint64_t horizon_ms = reader_fixed(&in, HORIZON_BITS / 8);
    const uint8_t type = reader_u8(&in);
    if (in.failed || type > BATCH_STEP_REPORT) return ERR_CORRUPT;
    spinlock_take(&r->lock);
    receipts_raise_horizon(r, horizon_ms);
    enum err err = ERR_OK;
    if (type == BATCH_STEP_REPORT)
        err = step_report_merge(r, &in, NULL, &(struct missed_steps){ 0 });
    else if (reader_left(&in) > 0)
        err = merge_receipts(k, &in, type == BATCH_STEPS ? LOG_STEPS : LOG_ORDINARY, now_ms, &extent);
    spinlock_give(&r->lock);
    if (err == ERR_OK) *ret_extent = extent;
    return err;
}
