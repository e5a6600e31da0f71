/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/id_export.h"

#include "keyspace/meter/open_meter.h"
#include "keyspace/meter/recent_ids.h"
#include "keyspace/meter/untimed_ids.h"

#define PAGE_IDS 4096u
#define LOG_BITS 16u

/* An odd cursor holds a cell. An even one holds the position and the log of a recent event. */
static uint64_t cursor_of_cell(uint32_t cell)
{
    return (uint64_t)cell << 1 | 1;
}

static uint64_t cursor_of_event(struct event_cursor at)
{
    return at.log ? ((at.position << LOG_BITS | at.log->number) + 1) << 1 : cursor_of_cell(0);
}

static struct event_cursor event_of_cursor(struct receipts *r, uint64_t cursor)
{
    const uint64_t number = (cursor >> 1) - 1, log = number % (1u << LOG_BITS);
    spinlock_take(&r->lock);
    const struct event_cursor at = { cursor > 0 && log < r->logs_count ? r->logs[log] : NULL, number >> LOG_BITS };
    spinlock_give(&r->lock);
    return at;
}

struct bytes stored_id_encode_period(struct stored_id id, struct bucket_name *room)
{
    const struct bytes name = bucket_encode(id.period, room);
    if (id.is_untimed) room->bytes[0] = RESOLUTIONS;
    return name;
}

bool stored_id_decode_period(struct bytes name, struct stored_id *id)
{
    struct bucket_name room;
    if (name.len != BUCKET_NAME_BYTES) return false;
    memcpy(room.bytes, name.ptr, name.len);
    id->is_untimed = room.bytes[0] == RESOLUTIONS;
    if (id->is_untimed) room.bytes[0] = RESOLUTION_HOUR;
    return bucket_decode(bytes_of(room.bytes, name.len), &id->period);
}

/* Empties `events`. */
static void add_to_page(struct id_page *page, struct buffer *events, enum resolution resolution)
{
    const struct event_hash *event = (void *)events->ptr;
    page->ids.failed |= events->failed;
    for (size_t i = 0; i < events->len / sizeof *event; i++) {
        const enum resolution r = event[i].is_untimed ? RESOLUTION_HOUR : resolution;
        const struct stored_id id = { event[i].hash, bucket_at(r, event[i].minute * MINUTE_MS), event[i].is_untimed };
        buffer_bytes(&page->ids, bytes_of(&id, sizeof id));
    }
    buffer_clear(events);
}

static void list_recent(const struct open_key *o, struct id_page *page, struct buffer *events)
{
    struct event_cursor at = event_of_cursor(o->k->receipts, page->cursor);
    if (page->cursor == 0) recent_ids_read_pending(o, &(struct id_selection){ 0 }, events);
    recent_ids_read(o, &at, PAGE_IDS, events);
    events_sort((void *)events->ptr, events->len / sizeof(struct event_hash));
    add_to_page(page, events, RESOLUTION_MINUTE);
    page->cursor = cursor_of_event(at);
}

static void list_blocks(const struct open_key *o, struct id_page *page, struct buffer *events, uint64_t *commit)
{
    uint32_t cell = (uint32_t)(page->cursor >> 1);
    struct key_member m;
    struct id_block block;
    for (uint32_t visited = 0; visited < KEY_ATOMIC_MEMBERS_MAX && page->ids.len < PAGE_IDS * sizeof(struct stored_id);
         visited++) {
        if (!key_member_next(o, &cell, &m) || address_is_of_bucket(cell)) {
            page->cursor = 0;
            return;
        }
        if (!id_block_decode(&m, &block)) continue;
        id_block_read(o, &m, events);
        add_to_page(page, events, block.period.resolution);
        member_raise_commit(o, &m, commit);
    }
    page->cursor = cursor_of_cell(cell);
}

enum err meter_list_ids(const struct open_key *o, struct id_page *page, uint64_t *commit)
{
    struct buffer events = { 0 };
    if (page->cursor % 2 == 0) list_recent(o, page, &events);
    if (page->cursor % 2 == 1) list_blocks(o, page, &events, commit);
    buffer_release(&events);
    return buffer_end(&page->ids);
}

enum err keyspace_meter_ids(struct keyspace *k, const struct key_ref *key, struct id_page *page, uint64_t *ret_commit)
{
    const struct open_key o = key_lock(k, key);
    struct read_result reading;
    enum err err = meter_read(&o, &reading);
    *ret_commit = reading.commit;
    if (err == ERR_OK) err = meter_list_ids(&o, page, ret_commit);
    key_unlock(&o);
    return err;
}

/* Importing */

/* The ids of a minute can go to any level, like untimed ones. Of a longer period, the minute is not known. */
static enum err add_ids(struct open_key *o, const struct id_import *import, struct id_write *w)
{
    const uint64_t start_ms = bucket_start_ms(import->period);
    const uint32_t minute = (uint32_t)((import->is_untimed ? untimed_period_start_ms(start_ms) : start_ms) / MINUTE_MS);
    struct event_hash events[IMPORT_IDS_MAX];
    for (size_t i = 0; i < import->count; i++)
        events[i] = (struct event_hash){ import->hashes[i], minute, import->is_untimed };
    if (import->period.resolution != RESOLUTION_MINUTE && !import->is_untimed) {
        const enum id_level level = import->period.resolution == RESOLUTION_DAY ? ID_LEVEL_DAY : ID_LEVEL_HOUR;
        return id_block_merge(o, w, (struct id_block){ level, import->period, 0 }, events, import->count);
    }
    enum err err = ERR_OK;
    events_sort(events, import->count);
    for (size_t at = 0, taken = 0; err == ERR_OK && at < import->count; at += taken)
        err = id_blocks_add(o, w, events + at, import->count - at, &taken);
    return err;
}

enum err keyspace_meter_add_ids(struct keyspace *k, const struct key_ref *key, const struct meter_times *retention,
                                const struct id_import *import, uint64_t *ret_added, uint64_t *ret_commit)
{
    REQUIRE(import->count <= IMPORT_IDS_MAX);
    struct open_key o = key_lock(k, key);
    struct id_write w = { .epoch = NO_EPOCH };
    struct read_result reading;
    enum err err = meter_read(&o, &reading);
    const uint64_t from_ms = import->is_untimed ? untimed_retention_start_ms(view_ms(o.by))
                                                : floors_of_retention(retention, view_ms(o.by)).ms[RESOLUTION_DAY];
    const bool is_retained = bucket_start_ms(import->period) >= from_ms;
    if (err == ERR_OK) err = keyspace_may_write(k);
    if (err == ERR_OK && is_retained && !import->is_untimed)
        err = meter_admit(&o, import->count * sizeof *import->hashes);
    if (err == ERR_OK && is_retained) err = add_ids(&o, import, &w);
    key_unlock(&o);
    *ret_added = w.added;
    *ret_commit = w.commit > reading.commit ? w.commit : reading.commit;
    return err;
}
