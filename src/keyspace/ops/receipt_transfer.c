/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/ops/receipt_transfer.h"

#include "keyspace/meter/id_blocks.h"
#include "keyspace/receipts/effect.h"
#include "keyspace/receipts/meter_receipts.h"
#include "keyspace/receipts/receipts.h"
#include "keyspace/store/memory_usage.h"

#define PAGE_RECEIPTS 256u
#define LOG_BITS 16u /* of a cursor; the others hold a position */

/* Listing */

/* Writes each receipt's counter, id and amount, whether it has a trailer, and that. Returns the next cursor. */
static uint64_t copy_page(const struct receipts *r, uint32_t db, uint64_t cursor, struct buffer *page)
{
    uint32_t log = cursor % (1u << LOG_BITS);
    uint64_t position = cursor >> LOG_BITS;
    for (uint32_t visited = 0; log < r->logs_count && visited < PAGE_RECEIPTS; visited++) {
        const uint32_t ref = log_seek(r, r->logs[log], position);
        position = ref > 0 ? receipt_position(r, ref) + 1 : 0;
        log += ref == 0;
        struct witness witness;
        if (ref == 0 || receipt_at(r, ref)->is_correction || witness_read(r, ref, &witness) ||
            name_decode(receipt_name(r, ref)).db != db || receipt_read(r, ref).time_ms <= r->removals.dormant_ms)
            continue;
        const struct request_id id = receipt_read(r, ref).id;
        buffer_string(page, receipt_name(r, ref));
        buffer_u64(page, id.low);
        buffer_u32(page, id.high);
        buffer_signed(page, receipt_amount(r, ref));
        const uint32_t trailer_ref = receipt_trailer(r, ref);
        const struct trailer trailer = trailer_ref > 0 ? trailer_at(r, trailer_ref) : (struct trailer){ 0 };
        buffer_u8(page, trailer_ref > 0);
        buffer_u32(page, trailer.minute_of_day);
        buffer_u64(page, trailer.hash);
    }
    return log < r->logs_count ? position << LOG_BITS | log : 0;
}

/* The lock of the receipts is held. An id can have several receipts, of which a deletion has cleared some. */
static bool is_in_meter(const struct open_key *o, struct bytes stored, const struct portable_receipt *receipt)
{
    const struct receipts *r = o->k->receipts;
    for (uint32_t ref = receipts_first(r, meter_receipt_scope(o), receipt->id); ref > 0; ref = receipts_next(r, ref)) {
        const bool is_in_bucket = receipt_chunk_of(r, ref)->log && bytes_equal(receipt_name(r, ref), stored);
        const uint32_t trailer = is_in_bucket ? receipt_trailer(r, ref) : 0;
        if (trailer > 0 && trailer_at(r, trailer).hash == receipt->hash && receipt_counts_in_meter(o, ref)) return true;
    }
    const uint64_t day_ms = floor_round_down(RESOLUTION_DAY, bucket_start_ms(receipt->bucket));
    uint64_t commit = 0;
    return id_blocks_have(
        o, (struct event_hash){ receipt->hash, (uint32_t)(day_ms / MINUTE_MS) + receipt->minute, false }, &commit);
}

static bool is_replay(struct keyspace *k, struct bytes stored, const struct portable_receipt *receipt)
{
    const struct name_parts parts = name_decode(stored);
    const struct key_ref key = key_in_db(parts.key, keyspace_hash_key(k, parts.key), parts.db);
    const struct open_key o = key_lock(k, &key);
    const struct counter_name name = { keyspace_hash(k, stored), stored };
    spinlock_take(&k->receipts->lock);
    const bool is_known = receipt->is_remembered
                              ? is_in_meter(&o, stored, receipt)
                              : receipt_look_up(k, o.s, name, receipt->id, receipt->amount) == ERR_EXISTS;
    spinlock_give(&k->receipts->lock);
    key_unlock(&o);
    return is_known;
}

enum err keyspace_list_receipts(struct keyspace *k, uint32_t db, uint64_t *cursor, receipt_visitor *visit,
                                void *context)
{
    struct buffer page = { 0 };
    struct reader in;
    spinlock_take(&k->receipts->lock);
    *cursor = copy_page(k->receipts, db, *cursor, &page);
    spinlock_give(&k->receipts->lock);
    const enum err err = buffer_end(&page);
    for (in = reader_of(buffer_view(&page)); err == ERR_OK && reader_left(&in) > 0;) {
        const struct bytes stored = reader_string(&in, STORED_NAME_BYTES_MAX);
        struct portable_receipt receipt = { .id.low = reader_u64(&in) };
        receipt.id.high = reader_u32(&in);
        receipt.amount = reader_signed(&in);
        receipt.is_remembered = reader_u8(&in);
        receipt.minute = (uint16_t)reader_u32(&in);
        receipt.hash = reader_u64(&in);
        receipt.is_event = meter_bucket_of_name(stored, &receipt.bucket);
        if ((receipt.is_event || name_is_of_key(stored)) && is_replay(k, stored, &receipt))
            visit(context, name_decode(stored).key, &receipt);
    }
    buffer_release(&page);
    return err;
}

/* Adding. A receipt needs an entry, so these add 0. What that creates is deleted again, because an id outlasts its key
 * and the caller may have no value to write. */

static enum err touch_counter(struct open_key *o, uint64_t *commit)
{
    struct read_result before, after;
    enum err err = key_read_as(o, KEY_COUNTER, &before);
    if (err == ERR_OK) err = key_reserve_counter(o);
    if (err == ERR_OK)
        err = stripe_add_general(o->k, o->s, o->counter, o->by, &(struct add_request){ .is_decimal = true });
    if (err == ERR_OK && !before.exists) err = key_assign(o, &(struct assign_request){ .kind = ASSIGN_DELETE });
    key_read(o, &after);
    *commit = after.commit;
    return err;
}

static enum err touch_bucket(struct open_key *o, struct key_member *m, uint64_t *commit)
{
    struct read_result reading;
    bool existed;
    enum err err = meter_read(o, &reading);
    if (err != ERR_OK) return err;
    (void)meter_amount(o, m, &existed, commit);
    err = key_member_add_decimal(o, m, 0, &reading);
    if (err == ERR_OK && !existed) err = key_member_delete(o, m);
    (void)meter_amount(o, m, &existed, commit);
    return err;
}

/* A commit seals the newest pending receipt first, so this one will follow the next. */
static enum err reserve_trailer(struct receipts *r, struct counter_name name, const struct portable_receipt *receipt,
                                uint32_t *ret_ref)
{
    REQUIRE(receipt->is_event);
    const struct trailer trailer = { receipt->hash, receipt->minute % MINUTES_PER_DAY };
    const struct receipt_data item = trailer_encode(trailer, &(struct receipt_data){ 0 }); /* sealing adds the rest */
    spinlock_take(&r->lock);
    const enum err err = receipts_add_pending(r, name, &item, ret_ref);
    spinlock_give(&r->lock);
    return err;
}

enum err keyspace_add_receipt(struct keyspace *k, const struct key_ref *key, const struct portable_receipt *receipt,
                              uint64_t *ret_commit)
{
    struct open_key o = key_lock(k, key);
    struct bucket_name bucket_room;
    struct name_buffer room;
    struct key_member m = receipt->is_event ? meter_find(&o, receipt->bucket, &bucket_room) : (struct key_member){ 0 };
    const struct counter_name name = { receipt->is_event ? m.hash : key->hash, receipt->is_event
                                                                                   ? meter_stored_name(&o, &m, &room)
                                                                                   : key_stored_name(key, &room) };
    uint32_t ref, trailer = 0;
    *ret_commit = 0;
    enum err err = keyspace_may_write(k);
    if (err == ERR_OK && memory_usage_is_full(k)) err = ERR_NOMEM;
    if (err == ERR_OK && receipt->is_remembered) err = reserve_trailer(k->receipts, name, receipt, &trailer);
    if (err == ERR_OK) err = receipt_reserve(k, o.s, name, receipt->id, receipt->amount, &ref);
    if (err == ERR_OK) {
        err = receipt->is_event ? touch_bucket(&o, &m, ret_commit) : touch_counter(&o, ret_commit);
        /* Its tag stays 0, which places it before any reset in this commit. */
        if (err != ERR_OK) receipt_conclude(k, o.s, name, ref, false);
    }
    if (err != ERR_OK && trailer > 0) receipt_conclude(k, o.s, name, trailer, false);
    key_unlock(&o);
    return err == ERR_ID_REUSED ? ERR_EXISTS : err;
}
