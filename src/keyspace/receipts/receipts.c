/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/receipts.h"

#include "base/alloc.h"
#include "keyspace/receipts/dormant.h"
#include "keyspace/receipts/event_list.h"
#include "keyspace/receipts/witnesses.h"

#define CHUNK_BYTES (sizeof(struct receipt_chunk) + CHUNK_RECEIPTS * sizeof(uint32_t)) /* with its share of by_id */
#define FRACTIONS_BYTES (CHUNK_RECEIPTS * sizeof(int64_t))
#define RECORDS_BYTES (CHUNK_RECEIPTS * sizeof(struct record_ref))

static struct chain_link *link_of_receipt(const void *context, uint32_t ref)
{
    return &receipt_at(context, ref)->link;
}

struct receipts *receipts_new(uint64_t secret)
{
    struct receipts *r = mem_alloc_zero(1, sizeof *r);
    if (!r) return NULL;
    r->secret = secret * UINT64_C(0x9e3779b97f4a7c15) | 1;
    r->window_ms = ID_WINDOW_MS_DEFAULT;
    atomic_init(&r->lease_end_ms, UINT64_MAX);
    r->stats.bytes_max = ID_MEMORY_DEFAULT;
    r->removals.kept_ms = REMOVAL_KEPT_MS;
    r->by_id = (struct chain_table){ .link_of = link_of_receipt, .context = r };
    receipt_counters_init(r);
    return r;
}

static uint32_t *log_handles(const struct receipt_log *log)
{
    return (void *)log->chunks.ptr;
}

static uint32_t chunk_bytes(const struct receipt_chunk *chunk)
{
    return (uint32_t)(CHUNK_BYTES + (chunk->fractions ? FRACTIONS_BYTES : 0) + (chunk->records ? RECORDS_BYTES : 0));
}

static bool chunk_has_steps(const struct receipt_chunk *chunk)
{
    return chunk->log && chunk->log->kind == LOG_STEPS;
}

static void chunk_count_bytes(struct receipts *r, const struct receipt_chunk *chunk, size_t bytes)
{
    if (chunk->log) r->stats.bytes += bytes;
    if (chunk_has_steps(chunk)) r->steps.bytes += bytes;
}

static void chunk_free(struct receipts *r, uint32_t handle)
{
    const struct receipt_chunk *chunk = handle_item(&r->chunks, handle);
    if (chunk->log) r->stats.bytes -= chunk_bytes(chunk);
    r->kept_bytes -= chunk->kept_bytes;
    if (chunk_has_steps(chunk)) r->steps.bytes -= chunk_bytes(chunk) - chunk->kept_bytes;
    mem_free(chunk->fractions);
    mem_free(chunk->records);
    mem_free(chunk->untimed);
    handle_free(&r->chunks, handle);
}

static void log_release(struct receipts *r, struct receipt_log *log)
{
    for (uint32_t i = 0; i < log_chunk_count(log); i++) chunk_free(r, log_handles(log)[i]);
    buffer_release(&log->chunks);
}

void receipts_free(struct receipts *r)
{
    if (!r) return;
    receipt_counters_release(r);
    for (uint32_t i = 0; i < r->logs_count; i++) {
        log_release(r, r->logs[i]);
        mem_free(r->logs[i]);
    }
    log_release(r, &r->pending_slots);
    buffer_release(&r->suspects);
    mem_free(r->by_id.buckets);
    mem_free(r->logs);
    mem_free(r);
}

/* The index */

/* Keeps clients from choosing ids that share a hash chain. */
static uint32_t id_mask(const struct receipts *r, uint32_t counter, uint64_t id_low)
{
    return (uint32_t)(id_low * r->secret >> 32) ^ counter_at(r, counter)->scope;
}

static uint32_t find_from(const struct receipts *r, uint32_t ref, const struct receipt *like)
{
    while (ref > 0) {
        const struct receipt *x = receipt_at(r, ref);
        if (x->id_low == like->id_low && x->link.hash == like->link.hash &&
            counter_at(r, x->counter)->scope == counter_at(r, like->counter)->scope)
            break;
        ref = x->link.next;
    }
    return ref;
}

static struct receipt receipt_key(const struct receipts *r, uint32_t counter, struct request_id id)
{
    return (struct receipt){ .link.hash = id.high ^ id_mask(r, counter, id.low), .id_low = id.low, .counter = counter };
}

uint32_t receipts_first(const struct receipts *r, uint32_t scope, struct request_id id)
{
    if (scope == 0) return 0;
    const struct receipt key = receipt_key(r, scope, id);
    return find_from(r, chain_first(&r->by_id, key.link.hash), &key);
}

uint32_t receipts_next(const struct receipts *r, uint32_t ref)
{
    return find_from(r, receipt_at(r, ref)->link.next, receipt_at(r, ref));
}

static int64_t fraction_at(const struct receipts *r, uint32_t ref)
{
    const int64_t *fractions = receipt_chunk_of(r, ref)->fractions;
    return fractions ? fractions[ref % CHUNK_RECEIPTS] : 0;
}

static enum err set_fraction(struct receipts *r, uint32_t ref, int64_t fraction)
{
    struct receipt_chunk *chunk = receipt_chunk_of(r, ref);
    if (!chunk->fractions && fraction != 0) {
        chunk->fractions = mem_alloc_zero(1, FRACTIONS_BYTES);
        if (!chunk->fractions) return ERR_NOMEM;
        chunk_count_bytes(r, chunk, FRACTIONS_BYTES);
    }
    if (chunk->fractions) chunk->fractions[ref % CHUNK_RECEIPTS] = fraction;
    return ERR_OK;
}

decimal receipt_amount(const struct receipts *r, uint32_t ref)
{
    return decimal_make(receipt_at(r, ref)->delta, fraction_at(r, ref));
}

struct receipt_data receipt_read(const struct receipts *r, uint32_t ref)
{
    const struct receipt_chunk *chunk = receipt_chunk_of(r, ref);
    const struct receipt *x = receipt_at(r, ref);
    const uint32_t id_high = receipt_is_trailer(x) ? TRAILER_MARK : x->link.hash ^ id_mask(r, x->counter, x->id_low);
    return (struct receipt_data){ .id = { x->id_low, id_high },
                                  .delta = x->delta,
                                  .fraction = fraction_at(r, ref),
                                  .seq = chunk->seq + x->seq_offset,
                                  .time_ms = (uint64_t)((int64_t)chunk->time_ms + x->time_offset),
                                  .tag = x->tag,
                                  .is_correction = x->is_correction };
}

struct bytes receipt_name(const struct receipts *r, uint32_t ref)
{
    const struct receipt_counter *c = counter_at(r, receipt_at(r, ref)->counter);
    return bytes_of(c->name, c->name_len);
}

bool receipt_precedes(const struct receipts *r, uint32_t ref, uint32_t other)
{
    const struct receipt_data a = receipt_read(r, ref), b = receipt_read(r, other);
    const uint64_t a_incarnation = receipt_chunk_of(r, ref)->log->incarnation_id,
                   b_incarnation = receipt_chunk_of(r, other)->log->incarnation_id;
    const bool a_is_below_strict = receipt_record(r, ref) != NULL, b_is_below_strict = receipt_record(r, other) != NULL;
    if (a_is_below_strict != b_is_below_strict) return b_is_below_strict; /* rule (4) of step_log.h */
    if (a.time_ms != b.time_ms) return a.time_ms < b.time_ms;
    return a_incarnation != b_incarnation ? a_incarnation < b_incarnation : a.seq < b.seq;
}

/* Budget steps */

bool receipt_is_contested(const struct receipts *r, uint32_t ref)
{
    return receipt_chunk_of(r, ref)->contested[ref % CHUNK_RECEIPTS / 8] >> ref % 8 & 1;
}

static void set_contested(struct receipts *r, uint32_t ref)
{
    struct receipt_chunk *chunk = receipt_chunk_of(r, ref);
    if (!chunk_has_steps(chunk)) return;
    chunk->contested[ref % CHUNK_RECEIPTS / 8] |= (uint8_t)(1u << ref % 8);
    chunk->has_contested = true;
}

bool receipt_is_obsolete(const struct receipts *r, uint32_t ref)
{
    const struct receipt_log *log = receipt_chunk_of(r, ref)->log;
    return log && receipt_position(r, ref) < log->steps.obsolete_end && !receipt_is_contested(r, ref) &&
           !removals_cover(&r->removals, receipt_read(r, ref).time_ms);
}

struct record_ref *receipt_record(const struct receipts *r, uint32_t ref)
{
    struct record_ref *records = receipt_chunk_of(r, ref)->records;
    return records && records[ref % CHUNK_RECEIPTS].spent > 0 ? &records[ref % CHUNK_RECEIPTS] : NULL;
}

struct budget_step_ref receipt_step(const struct receipts *r, uint32_t ref)
{
    const struct record_ref *record = receipt_record(r, ref);
    REQUIRE(record);
    const struct receipt_counter *spent = counter_at(r, record->spent);
    return (struct budget_step_ref){ .id = { record->id_low, record->id_high },
                                     .spent = bytes_of(spent->name, spent->name_len) };
}

/* The slot for the receipt's record, or NULL without memory. */
static struct record_ref *record_slot(struct receipts *r, uint32_t ref)
{
    struct receipt_chunk *chunk = receipt_chunk_of(r, ref);
    if (!chunk->records) {
        chunk->records = mem_alloc_zero(1, RECORDS_BYTES);
        if (!chunk->records) return NULL;
        chunk_count_bytes(r, chunk, RECORDS_BYTES);
    }
    return &chunk->records[ref % CHUNK_RECEIPTS];
}

static enum err record_create(struct receipts *r, uint32_t ref, const struct budget_step_ref *step)
{
    struct record_ref *slot = record_slot(r, ref);
    const uint32_t spent = slot ? receipt_counter_hold(r, (struct counter_name){ step->spent_hash, step->spent }) : 0;
    if (spent == 0) return ERR_NOMEM;
    *slot = (struct record_ref){ step->id.low, step->id.high, .spent = spent & INT32_MAX };
    r->steps.record_refs++;
    return ERR_OK;
}

/* These two do nothing for a receipt without a record. */
static enum err record_move(struct receipts *r, uint32_t from, uint32_t to)
{
    struct record_ref *record = receipt_record(r, from), *slot = record ? record_slot(r, to) : NULL;
    if (!slot) return record ? ERR_NOMEM : ERR_OK;
    *slot = *record;
    record->spent = 0;
    return ERR_OK;
}

static void record_destroy(struct receipts *r, uint32_t ref)
{
    struct record_ref *record = receipt_record(r, ref);
    if (!record) return;
    receipt_counter_drop(r, record->spent);
    record->spent = 0;
    r->steps.record_refs--;
}

/* The copies of an event */

struct trailer trailer_at(const struct receipts *r, uint32_t ref)
{
    const struct receipt_data item = receipt_read(r, ref);
    struct trailer trailer;
    const bool is_trailer = trailer_decode(&item, &trailer);
    REQUIRE(is_trailer);
    return trailer;
}

uint32_t receipt_minute(const struct receipts *r, uint32_t ref)
{
    const bool is_sealed = receipt_chunk_of(r, ref)->log != NULL;
    const uint32_t trailer = is_sealed ? receipt_trailer(r, ref) : 0;
    struct bucket leaf;
    if (is_sealed ? trailer == 0 : !receipt_at(r, ref)->has_event) return NO_MINUTE;
    if (!meter_bucket_of_name(receipt_name(r, ref), &leaf)) return NO_MINUTE;
    const uint32_t of_day = is_sealed ? trailer_at(r, trailer).minute_of_day : receipt_at(r, ref)->minute_of_day;
    return (uint32_t)(floor_round_down(RESOLUTION_DAY, bucket_start_ms(leaf)) / MINUTE_MS + of_day);
}

struct trailer receipt_pending_trailer(const struct receipts *r, uint32_t ref)
{
    const struct receipt *x = receipt_at(r, ref);
    REQUIRE(x->has_event);
    const struct request_id own_id = receipt_read(r, ref).id;
    const struct request_id id = x->is_dated ? twin_id(own_id, receipt_minute(r, ref)) : own_id;
    return (struct trailer){ event_hash_of(id, (uint64_t)x->minute_of_day * MINUTE_MS), x->minute_of_day };
}

struct copy_walk copy_walk_of(const struct receipts *r, uint32_t ref)
{
    return (struct copy_walk){ .scope = receipt_at(r, ref)->counter,
                               .id = receipt_read(r, ref).id,
                               .minute = receipt_minute(r, ref) };
}

uint32_t copy_walk_next(const struct receipts *r, struct copy_walk *w)
{
    if (!w->is_at_twins) {
        w->ref = w->ref > 0 ? receipts_next(r, w->ref) : receipts_first(r, w->scope, w->id);
        if (w->ref > 0) return w->ref;
        w->is_at_twins = true;
    }
    if (w->minute == NO_MINUTE) return 0;
    w->ref = w->ref > 0 ? receipts_next(r, w->ref) : receipts_first(r, w->scope, twin_id(w->id, w->minute));
    for (; w->ref > 0; w->ref = receipts_next(r, w->ref)) {
        const uint32_t minute = receipt_minute(r, w->ref);
        if (minute == w->minute || (minute == NO_MINUTE && w->takes_untimed)) break;
    }
    return w->ref;
}

static bool is_contested(const struct receipts *r, uint32_t scope, struct request_id id)
{
    for (uint32_t ref = receipts_first(r, scope, id); ref > 0; ref = receipts_next(r, ref)) {
        if (receipt_at(r, ref)->is_suspect) return true;
        if (receipt_chunk_of(r, ref)->log) continue;
        struct copy_walk copies = copy_walk_of(r, ref);
        if (copy_walk_next(r, &copies) != ref || copy_walk_next(r, &copies) > 0) return true;
    }
    return false;
}

struct bytes receipts_contested(struct receipts *r, uint32_t scope)
{
    if (!meter_receipts_of(r, scope)) return (struct bytes){ 0 };
    struct buffer *list = &meter_receipts_of(r, scope)->contested;
    struct request_id *ids = (void *)list->ptr;
    size_t kept = 0;
    for (size_t i = 0; i < list->len / sizeof *ids; i++) {
        if (is_contested(r, scope, ids[i])) ids[kept++] = ids[i];
    }
    list->len = kept * sizeof *ids;
    return buffer_view(list);
}

/* Before an id of a meter gets a receipt. A query then finds the meter's duplicates without a search. */
static enum err note_contested(struct receipts *r, uint32_t counter, struct request_id id)
{
    const uint32_t scope = counter_at(r, counter)->scope;
    if (scope == counter || receipts_first(r, counter, id) == 0) return ERR_OK;
    if (!meter_receipts_reserve(r, counter)) return ERR_NOMEM;
    struct buffer *list = &meter_receipts_of(r, counter)->contested;
    const bool is_full = list->cap - list->len < sizeof id;
    if (is_full && !buffer_reserve(list, receipts_contested(r, scope).len + sizeof id)) {
        list->failed = false;
        return ERR_NOMEM;
    }
    buffer_bytes(list, bytes_of(&id, sizeof id));
    return ERR_OK;
}

/* Exempts this item of a log and the one before it from the memory limit, so that a backfill does not crowd out other
 * ids. */
static void keep_pair(struct receipts *r, uint32_t ref)
{
    struct receipt_chunk *chunk = receipt_chunk_of(r, ref);
    struct receipt_counter *bucket = counter_at(r, receipt_at(r, ref)->counter);
    const uint32_t pair_bytes = 2 * chunk_bytes(chunk) / CHUNK_RECEIPTS + 1,
                   rest = chunk_bytes(chunk) - chunk->kept_bytes;
    chunk->kept_bytes += pair_bytes < rest ? pair_bytes : rest;
    r->kept_bytes += pair_bytes < rest ? pair_bytes : rest;
    receipt_counter_keep(r, bucket);
    receipt_counter_keep(r, counter_at(r, bucket->scope));
}

static bool is_trailer_item(const struct receipt_data *data)
{
    struct trailer unused;
    return trailer_decode(data, &unused);
}

/* Fills a free slot of a log, for a bucket that the caller holds. */
static enum err trailer_create(struct receipts *r, uint32_t ref, uint32_t counter, const struct receipt_data *data)
{
    if (!meter_receipts_reserve(r, counter) || set_fraction(r, ref, 0) != ERR_OK) return ERR_NOMEM;
    *receipt_at(r, ref) = (struct receipt){ .id_low = data->id.low,
                                            .delta = data->delta,
                                            .counter = counter,
                                            .tag = data->tag & RECEIPT_TAG_MAX,
                                            .is_correction = true,
                                            .is_suspect = true };
    event_list_add_trailer(r, ref);
    keep_pair(r, ref);
    return ERR_OK;
}

static enum err index_receipt(struct receipts *r, uint32_t ref, uint32_t counter, const struct receipt_data *data)
{
    struct receipt *x = receipt_at(r, ref);
    *x = receipt_key(r, counter, data->id);
    x->delta = data->delta;
    x->tag = data->tag & RECEIPT_TAG_MAX;
    x->is_correction = data->is_correction;
    const enum err err = data->is_correction ? ERR_OK : note_contested(r, counter, data->id);
    return err == ERR_OK ? chain_insert(&r->by_id, ref) : err;
}

/* Fills a free slot. */
static enum err receipt_create(struct receipts *r, uint32_t ref, struct counter_name name,
                               const struct receipt_data *data)
{
    const uint32_t counter = set_fraction(r, ref, data->fraction) == ERR_OK ? receipt_counter_hold(r, name) : 0;
    if (counter == 0) return ERR_NOMEM;
    const bool is_trailer =
        is_trailer_item(data) && counter_at(r, counter)->scope != counter && receipt_chunk_of(r, ref)->log;
    enum err err = data->step && !data->step->is_strict ? record_create(r, ref, data->step) : ERR_OK;
    if (err == ERR_OK) err = is_trailer ? trailer_create(r, ref, counter, data) : index_receipt(r, ref, counter, data);
    if (err == ERR_OK) return ERR_OK;
    record_destroy(r, ref);
    receipt_counter_drop(r, counter);
    return err;
}

static void receipt_destroy(struct receipts *r, uint32_t ref)
{
    const struct receipt *x = receipt_at(r, ref);
    event_list_remove(r, ref);
    if (!receipt_is_trailer(x)) chain_remove(&r->by_id, ref);
    record_destroy(r, ref);
    receipt_counter_drop(r, x->counter);
}

/* Logs */

enum err receipts_log(struct receipts *r, const struct id128 *writer, uint64_t incarnation_id, enum log_kind kind,
                      struct receipt_log **ret_log)
{
    uint32_t at = 0;
    while (at < r->logs_count && !(r->logs[at]->incarnation_id == incarnation_id && r->logs[at]->kind == kind &&
                                   id128_equal(&r->logs[at]->writer, writer)))
        at++;
    if (at == RECEIPT_LOGS_MAX) return ERR_TOO_LONG;
    if (at == r->logs_count) {
        struct receipt_log **logs = mem_resize(r->logs, (at + 1) * sizeof *logs);
        if (!logs) return ERR_NOMEM;
        r->logs = logs;
        logs[at] = mem_alloc(sizeof **logs);
        if (!logs[at]) return ERR_NOMEM;
        *logs[at] =
            (struct receipt_log){ .writer = *writer, .incarnation_id = incarnation_id, .kind = kind, .number = at };
        r->logs_count++;
    }
    *ret_log = r->logs[at];
    return ERR_OK;
}

struct receipt_chunk *log_chunk(const struct receipts *r, const struct receipt_log *log, uint32_t index)
{
    return handle_item(&r->chunks, log_handles(log)[index]);
}

uint32_t log_seek(const struct receipts *r, const struct receipt_log *log, uint64_t position)
{
    uint32_t low = 0, high = log_chunk_count(log);
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        const struct receipt_chunk *chunk = log_chunk(r, log, middle);
        if (chunk->position + chunk->count > position)
            high = middle;
        else
            low = middle + 1;
    }
    if (low == log_chunk_count(log)) return 0;
    const uint64_t first = log_chunk(r, log, low)->position;
    return log_handles(log)[low] * CHUNK_RECEIPTS + (position > first ? (uint32_t)(position - first) : 0);
}

uint32_t log_find(const struct receipts *r, const struct receipt_log *log, uint64_t position)
{
    const uint32_t ref = log_seek(r, log, position);
    return ref > 0 && receipt_position(r, ref) == position ? ref : 0;
}

uint32_t receipt_trailer(const struct receipts *r, uint32_t ref)
{
    const struct receipt_chunk *chunk = receipt_chunk_of(r, ref);
    const uint32_t next =
        ref % CHUNK_RECEIPTS + 1 < chunk->count ? ref + 1 : log_find(r, chunk->log, receipt_position(r, ref) + 1);
    return next > 0 && receipt_is_trailer(receipt_at(r, next)) ? next : 0;
}

/* Returns the first slot of a new, zeroed chunk, or 0 without memory. */
static uint32_t log_add_chunk(struct receipts *r, struct receipt_log *log)
{
    const bool has_room = buffer_reserve(&log->chunks, sizeof(uint32_t)) != NULL;
    log->chunks.failed = false;
    if (!has_room || r->chunks.count >= UINT32_MAX / CHUNK_RECEIPTS) return 0;
    const uint32_t handle = handle_alloc(&r->chunks, sizeof(struct receipt_chunk));
    if (handle == 0) return 0;
    memset(handle_item(&r->chunks, handle), 0, offsetof(struct receipt_chunk, items));
    buffer_bytes(&log->chunks, bytes_of(&handle, sizeof handle));
    return handle * CHUNK_RECEIPTS;
}

void log_drop_chunk(struct receipts *r, struct receipt_log *log, uint32_t index)
{
    uint32_t *handle = &log_handles(log)[index];
    for (uint32_t i = 0; i < log_chunk(r, log, index)->count; i++) receipt_destroy(r, *handle * CHUNK_RECEIPTS + i);
    chunk_free(r, *handle);
    log->chunks.len -= sizeof *handle;
    memmove(handle, handle + 1, (log_chunk_count(log) - index) * sizeof *handle);
    if (log->chunks.len == 0) buffer_release(&log->chunks);
    if (r->by_id.count > 0) return;
    log_release(r, &r->pending_slots);
    r->first_free_slot = 0;
}

/* Abandoning any correction would raise the horizon, below which no meter's duplicate is corrected. */
static bool meters_need_chunk(const struct receipts *r, const struct receipt_chunk *chunk)
{
    if (r->meters == 0) return false;
    bool is_needed = chunk->has_corrections;
    for (uint32_t i = 0; i < chunk->count && !is_needed; i++)
        is_needed = counter_at(r, chunk->items[i].counter)->scope != chunk->items[i].counter;
    return is_needed;
}

bool receipts_keep_chunk(struct receipts *r, struct receipt_chunk *chunk)
{
    REQUIRE(chunk->kept_run == 0);
    const bool is_needed = chunk_has_steps(chunk) ? chunk->has_contested : meters_need_chunk(r, chunk);
    if (!is_needed) return false;
    if (chunk_has_steps(chunk)) r->steps.bytes -= chunk_bytes(chunk) - chunk->kept_bytes;
    for (uint32_t i = 0; i < chunk->count; i++) {
        struct receipt_counter *c = counter_at(r, chunk->items[i].counter);
        receipt_counter_keep(r, c);
        receipt_counter_keep(r, counter_at(r, c->scope));
    }
    r->kept_bytes += chunk_bytes(chunk) - chunk->kept_bytes;
    chunk->kept_bytes = chunk_bytes(chunk);
    chunk->kept_run = 1;
    return true;
}

/* A chunk spans a fraction of the window, so that a slow stream of ids expires in time. */
static bool chunk_takes(const struct receipts *r, const struct receipt_chunk *chunk, uint64_t seq, uint64_t time_ms)
{
    const uint64_t apart_ms = time_ms > chunk->time_ms ? time_ms - chunk->time_ms : chunk->time_ms - time_ms;
    return chunk->count < CHUNK_RECEIPTS && chunk->position + chunk->count == chunk->log->end && seq >= chunk->seq &&
           seq - chunk->seq <= UINT32_MAX && apart_ms <= r->window_ms / 4;
}

/* The slot for position log->end, or 0 without memory. */
static uint32_t log_reserve(struct receipts *r, struct receipt_log *log, uint64_t seq, uint64_t time_ms)
{
    const uint32_t count = log_chunk_count(log);
    if (count > 0 && chunk_takes(r, log_chunk(r, log, count - 1), seq, time_ms))
        return log_handles(log)[count - 1] * CHUNK_RECEIPTS + log_chunk(r, log, count - 1)->count;
    const uint32_t ref = log_add_chunk(r, log);
    if (ref == 0) return 0;
    struct receipt_chunk *chunk = receipt_chunk_of(r, ref);
    chunk->log = log;
    chunk->position = log->end;
    chunk->seq = seq;
    chunk->time_ms = time_ms;
    chunk_count_bytes(r, chunk, CHUNK_BYTES);
    return ref;
}

/* The reserved slot could not be filled. Always ERR_NOMEM. */
static enum err log_unreserve(struct receipts *r, struct receipt_log *log, uint32_t ref)
{
    if (ref % CHUNK_RECEIPTS == 0) log_drop_chunk(r, log, log_chunk_count(log) - 1);
    return ERR_NOMEM;
}

struct buffer *receipts_suspects_of(struct receipts *r, uint32_t counter)
{
    if (counter == 0 || counter_at(r, counter)->suspects == 0) return NULL;
    struct buffer *list = handle_item(&r->counter_suspects, counter_at(r, counter)->suspects);
    struct suspect *suspects = (void *)list->ptr;
    size_t kept = 0;
    for (size_t i = 0; i < list->len / sizeof *suspects; i++) {
        if (log_find(r, suspects[i].log, suspects[i].position) > 0) suspects[kept++] = suspects[i];
    }
    list->len = kept * sizeof *suspects;
    return list;
}

static enum err add_counter_suspect(struct receipts *r, uint32_t counter, const struct suspect *suspect)
{
    struct receipt_counter *c = counter_at(r, counter);
    if (c->scope != counter) return ERR_OK;
    if (c->suspects == 0) {
        c->suspects = handle_alloc(&r->counter_suspects, sizeof(struct buffer));
        if (c->suspects == 0) return ERR_NOMEM;
        *(struct buffer *)handle_item(&r->counter_suspects, c->suspects) = (struct buffer){ 0 };
    }
    struct buffer *list = handle_item(&r->counter_suspects, c->suspects);
    const bool is_full = list->cap - list->len < sizeof *suspect;
    if (!is_full || buffer_reserve(list, receipts_suspects_of(r, counter)->len + sizeof *suspect))
        buffer_bytes(list, bytes_of(suspect, sizeof *suspect));
    return buffer_end(list);
}

static void note_suspect(struct receipts *r, uint32_t ref)
{
    if (receipt_at(r, ref)->is_suspect) return;
    receipt_at(r, ref)->is_suspect = true;
    const struct suspect suspect = { .log = receipt_chunk_of(r, ref)->log, .position = receipt_position(r, ref) };
    buffer_bytes(&r->suspects, bytes_of(&suspect, sizeof suspect));
    if (add_counter_suspect(r, receipt_at(r, ref)->counter, &suspect) != ERR_OK) r->suspects.failed = true;
}

enum err receipt_note_strict_copy(struct receipts *r, uint32_t ref)
{
    struct record_ref *record = receipt_record(r, ref);
    REQUIRE(record);
    record->has_strict_copy = true;
    note_suspect(r, ref);
    const enum err err = note_contested(r, receipt_at(r, ref)->counter, receipt_read(r, ref).id);
    return err == ERR_OK ? buffer_end(&r->suspects) : err;
}

/* Rules (1) and (6) of step_log.h and rule (2) of removals.h, for two sealed receipts of one id. */
static bool may_be_copies(const struct receipts *r, uint32_t ref, uint32_t other)
{
    const struct receipt_log *a = receipt_chunk_of(r, ref)->log, *b = receipt_chunk_of(r, other)->log;
    if (a->kind == LOG_STEPS && b->kind == LOG_STEPS && a->steps.region == b->steps.region) return false;
    /* The minute of a new event is not known yet, so the examination decides about those. */
    if (!receipt_trailer(r, other) && receipts_are_separate_uses(r, ref, other)) return false;
    return !receipt_is_obsolete(r, ref) && !receipt_is_obsolete(r, other);
}

static enum err note_suspects(struct receipts *r, uint32_t ref)
{
    const struct receipt *x = receipt_at(r, ref);
    const bool is_in_meter = counter_at(r, x->counter)->scope != x->counter;
    uint32_t other = find_from(r, chain_first(&r->by_id, x->link.hash), x);
    for (; other > 0; other = receipts_next(r, other)) {
        if (other == ref || !receipt_chunk_of(r, other)->log || receipt_at(r, other)->is_correction) continue;
        if (!may_be_copies(r, ref, other)) continue;
        set_contested(r, ref);
        set_contested(r, other);
        const uint32_t earlier = receipt_precedes(r, ref, other) ? ref : other;
        note_suspect(r, earlier == ref ? other : ref);
        if (is_in_meter && !receipt_trailer(r, earlier)) note_suspect(r, earlier);
    }
    return buffer_end(&r->suspects);
}

/* Once the receipt's minute is known. Of two twins, the later one may be a duplicate. */
static enum err note_twins(struct receipts *r, uint32_t ref)
{
    struct copy_walk twins = copy_walk_of(r, ref);
    twins.is_at_twins = true;
    for (uint32_t twin; (twin = copy_walk_next(r, &twins)) > 0;) {
        const bool is_later =
            !receipt_chunk_of(r, ref)->log || (receipt_chunk_of(r, twin)->log && receipt_precedes(r, twin, ref));
        const uint32_t later = is_later ? ref : twin;
        if (receipt_chunk_of(r, later)->log) note_suspect(r, later);
        if (note_contested(r, twins.scope, receipt_read(r, later).id) != ERR_OK) return ERR_NOMEM;
    }
    return ERR_OK;
}

static enum err note_trailer(struct receipts *r, uint32_t trailer)
{
    const uint32_t ref = trailer % CHUNK_RECEIPTS > 0
                             ? trailer - 1
                             : log_find(r, receipt_chunk_of(r, trailer)->log, receipt_position(r, trailer) - 1);
    if (ref == 0 || receipt_at(r, ref)->is_correction) return ERR_OK;
    event_list_remove(r, ref);
    return note_twins(r, ref) == ERR_OK ? buffer_end(&r->suspects) : ERR_NOMEM;
}

/* If this correction ends a witness, the first item becomes a suspect. */
static enum err note_witness(struct receipts *r, uint32_t ref)
{
    const struct receipt_data data = receipt_read(r, ref);
    const uint32_t counter = receipt_at(r, ref)->counter;
    if (!witness_is_second_item(&data) || counter_at(r, counter)->scope == counter) return ERR_OK;
    const uint32_t first = log_find(r, receipt_chunk_of(r, ref)->log, receipt_position(r, ref) - 1);
    if (first == 0 || receipt_at(r, first)->is_correction || receipt_at(r, first)->counter != counter) return ERR_OK;
    event_list_remove(r, first);
    keep_pair(r, ref);
    note_suspect(r, first);
    if (note_contested(r, counter, receipt_read(r, first).id) != ERR_OK) return ERR_NOMEM;
    struct meter_receipts *meter = meter_receipts_of(r, counter);
    if (data.time_ms > meter->witness_ms) meter->witness_ms = data.time_ms;
    if (data.time_ms > r->witness_ms) r->witness_ms = data.time_ms;
    return buffer_end(&r->suspects);
}

/* The reserved slot has been filled. */
static enum err log_advance(struct receipts *r, uint32_t ref, uint64_t seq, uint64_t time_ms)
{
    struct receipt_chunk *chunk = receipt_chunk_of(r, ref);
    struct receipt *x = receipt_at(r, ref);
    x->seq_offset = (uint32_t)(seq - chunk->seq);
    x->time_offset = (int32_t)((int64_t)time_ms - (int64_t)chunk->time_ms);
    if (time_ms > chunk->newest_ms) chunk->newest_ms = time_ms;
    if (x->is_correction && !receipt_is_trailer(x)) chunk->has_corrections = true;
    if (chunk_has_steps(chunk)) chunk->log->steps.newest_ms = greater(chunk->log->steps.newest_ms, time_ms);
    chunk->count++;
    chunk->log->end++;
    if (receipt_is_trailer(x)) return note_trailer(r, ref);
    return x->is_correction ? note_witness(r, ref) : note_suspects(r, ref);
}

enum err log_append(struct receipts *r, struct receipt_log *log, struct counter_name name,
                    const struct receipt_data *data)
{
    const uint32_t ref = log_reserve(r, log, data->seq, data->time_ms);
    if (ref == 0) return ERR_NOMEM;
    if (receipt_create(r, ref, name, data) != ERR_OK) return log_unreserve(r, log, ref);
    if (data->is_contested) set_contested(r, ref);
    event_list_add_untimed(r, ref);
    return log_advance(r, ref, data->seq, data->time_ms);
}

/* Pending receipts */

static void free_slot(struct receipts *r, uint32_t ref)
{
    receipt_at(r, ref)->counter = 0;
    receipt_at(r, ref)->next_pending = r->first_free_slot;
    r->first_free_slot = ref;
}

static void count_pending(struct receipts *r, const struct receipt_counter *c, int change)
{
    if (c->is_coarse_bucket) atomic_fetch_add_explicit(&r->pending_coarse, (uint32_t)change, memory_order_relaxed);
    const uint32_t pending = atomic_load_explicit(&r->pending, memory_order_relaxed) + (uint32_t)change;
    atomic_store_explicit(&r->pending, pending, memory_order_relaxed);
    if (pending == 0) r->correction_ms = 0;
}

enum err receipts_add_pending(struct receipts *r, struct counter_name name, const struct receipt_data *data,
                              uint32_t *ret_ref)
{
    if (r->first_free_slot == 0) {
        const uint32_t first = log_add_chunk(r, &r->pending_slots);
        if (first == 0) return ERR_NOMEM;
        for (uint32_t i = 0; i < CHUNK_RECEIPTS; i++) free_slot(r, first + i);
    }
    const uint32_t ref = r->first_free_slot;
    struct receipt *x = receipt_at(r, ref);
    r->first_free_slot = x->next_pending;
    if (receipt_create(r, ref, name, data) != ERR_OK) {
        free_slot(r, ref);
        return ERR_NOMEM;
    }
    x->log_kind = data->step && data->step->is_strict ? LOG_STEPS : LOG_ORDINARY;
    x->next_pending = counter_at(r, x->counter)->first_pending;
    counter_at(r, x->counter)->first_pending = ref;
    count_pending(r, counter_at(r, x->counter), 1);
    if (data->is_correction && data->time_ms > r->correction_ms) r->correction_ms = data->time_ms;
    *ret_ref = ref;
    return ERR_OK;
}

enum err receipt_set_event(struct receipts *r, uint32_t ref, uint32_t minute, bool is_dated)
{
    receipt_at(r, ref)->has_event = true;
    receipt_at(r, ref)->minute_of_day = minute % MINUTES_PER_DAY & 0x7ff;
    receipt_at(r, ref)->is_dated = is_dated;
    return note_twins(r, ref);
}

static void pop_pending(struct receipts *r, uint32_t ref)
{
    struct receipt_counter *c = counter_at(r, receipt_at(r, ref)->counter);
    REQUIRE(c->first_pending == ref);
    c->first_pending = receipt_at(r, ref)->next_pending;
    count_pending(r, c, -1);
}

void receipts_cancel_pending(struct receipts *r, uint32_t ref)
{
    pop_pending(r, ref);
    receipt_destroy(r, ref);
    free_slot(r, ref);
}

static enum err append_trailer(struct receipts *r, uint32_t counter, struct receipt_data data)
{
    const uint32_t ref = log_reserve(r, r->own[LOG_ORDINARY], data.seq, data.time_ms);
    if (ref == 0) return ERR_NOMEM;
    if (trailer_create(r, ref, counter, &data) != ERR_OK) return log_unreserve(r, r->own[LOG_ORDINARY], ref);
    counter_at(r, counter)->receipts++;
    return log_advance(r, ref, data.seq, data.time_ms);
}

/* Only an import adds a trailer of its own, since it knows an event's hash but not its time. */
static bool is_pending_trailer(const struct receipts *r, uint32_t ref)
{
    const struct receipt *x = receipt_at(r, ref);
    if (!x->is_correction || counter_at(r, x->counter)->scope == x->counter) return false;
    const struct receipt_data data = receipt_read(r, ref);
    return is_trailer_item(&data);
}

static enum err seal_trailer(struct receipts *r, uint32_t ref, uint64_t seq, uint64_t time_ms)
{
    struct receipt_data data = receipt_read(r, ref);
    data.seq = seq;
    data.time_ms = time_ms;
    const enum err err = append_trailer(r, receipt_at(r, ref)->counter, data);
    if (err == ERR_OK) receipts_cancel_pending(r, ref);
    return err;
}

enum err receipts_seal_pending(struct receipts *r, uint32_t ref, uint64_t seq, uint64_t now_ms)
{
    uint64_t time_ms = greater(now_ms, receipts_settled_ms(r) + 1);
    const enum log_kind kind = receipt_at(r, ref)->log_kind;
    if (!r->own[kind] && receipts_log(r, &r->own_writer, r->own_incarnation_id, kind, &r->own[kind]) != ERR_OK)
        return ERR_NOMEM;
    struct receipt_log *log = r->own[kind];
    log->steps.region = r->steps.own_region;
    if (is_pending_trailer(r, ref)) return seal_trailer(r, ref, seq, time_ms);
    if (receipt_at(r, ref)->is_correction && time_ms < r->correction_ms) time_ms = r->correction_ms;
    const uint32_t logged = log_reserve(r, log, seq, time_ms);
    if (logged == 0) return ERR_NOMEM;
    if (set_fraction(r, logged, fraction_at(r, ref)) != ERR_OK || record_move(r, ref, logged) != ERR_OK)
        return log_unreserve(r, log, logged);
    const bool has_event = receipt_at(r, ref)->has_event;
    const struct trailer trailer = has_event ? receipt_pending_trailer(r, ref) : (struct trailer){ 0 };
    *receipt_at(r, logged) = *receipt_at(r, ref);
    chain_move(&r->by_id, ref, logged);
    pop_pending(r, ref);
    free_slot(r, ref);
    if (!has_event) event_list_add_untimed(r, logged);
    const enum err err = log_advance(r, logged, seq, time_ms);
    if (err != ERR_OK || !has_event) return err;
    const struct receipt_data sealed = receipt_read(r, logged);
    return append_trailer(r, receipt_at(r, logged)->counter, trailer_encode(trailer, &sealed));
}
