/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/id_export.h"

#include "keyspace/meter/open_meter.h"
#include "keyspace/meter/recent_ids.h"

#define PAGE_IDS 4096u
#define LOG_BITS 16u

/* An odd cursor holds a cell. An even one holds the position and the log of a trailer. */
static uint64_t cursor_of_cell(uint32_t cell)
{
    return (uint64_t)cell << 1 | 1;
}

static uint64_t cursor_of_trailer(struct trailer_cursor at)
{
    return at.log ? ((at.position << LOG_BITS | at.log->number) + 1) << 1 : cursor_of_cell(0);
}

static struct trailer_cursor trailer_of_cursor(struct receipts *r, uint64_t cursor)
{
    const uint64_t number = (cursor >> 1) - 1, log = number % (1u << LOG_BITS);
    spinlock_take(&r->lock);
    const struct trailer_cursor at = { cursor > 0 && log < r->logs_count ? r->logs[log] : NULL, number >> LOG_BITS };
    spinlock_give(&r->lock);
    return at;
}

/* Empties `events`. */
static void add_to_page(struct id_page *page, struct buffer *events, enum resolution resolution)
{
    const struct event_hash *event = (void *)events->ptr;
    page->ids.failed |= events->failed;
    for (size_t i = 0; i < events->len / sizeof *event; i++) {
        const struct stored_id id = { event[i].hash, bucket_at(resolution, event[i].minute * MINUTE_MS) };
        buffer_bytes(&page->ids, bytes_of(&id, sizeof id));
    }
    buffer_clear(events);
}

static void list_recent(const struct open_key *o, struct id_page *page, struct buffer *events)
{
    struct trailer_cursor at = trailer_of_cursor(o->k->receipts, page->cursor);
    if (page->cursor == 0) recent_ids_read_pending(o, &(struct id_selection){ 0 }, events);
    recent_ids_read(o, &at, PAGE_IDS, events);
    events_sort((void *)events->ptr, events->len / sizeof(struct event_hash));
    add_to_page(page, events, RESOLUTION_MINUTE);
    page->cursor = cursor_of_trailer(at);
}

static void list_blocks(const struct open_key *o, struct id_page *page, struct buffer *events, uint64_t *commit)
{
    uint32_t cell = (uint32_t)(page->cursor >> 1);
    struct key_member m;
    struct id_block block;
    for (uint32_t visited = 0; visited < KEY_ATOMIC_MEMBERS_MAX && page->ids.len < PAGE_IDS * sizeof(struct stored_id);
         visited++) {
        if (!key_member_next(o, &cell, &m)) {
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

/* The ids of a minute can go to any level. Of a longer period, the minute is not known. */
static enum err add_ids(struct open_key *o, const struct id_import *import, struct id_write *w)
{
    const uint32_t minute = (uint32_t)(bucket_start_ms(import->period) / MINUTE_MS);
    struct event_hash events[IMPORT_IDS_MAX];
    for (size_t i = 0; i < import->count; i++) events[i] = (struct event_hash){ import->hashes[i], minute };
    if (import->period.resolution != RESOLUTION_MINUTE) {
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
    const bool is_retained =
        bucket_start_ms(import->period) >= floors_of_retention(retention, view_ms(o.by)).ms[RESOLUTION_DAY];
    if (err == ERR_OK) err = keyspace_may_write(k);
    if (err == ERR_OK && is_retained) err = meter_admit(&o, import->count * sizeof *import->hashes);
    if (err == ERR_OK && is_retained) err = add_ids(&o, import, &w);
    key_unlock(&o);
    *ret_added = w.added;
    *ret_commit = w.commit > reading.commit ? w.commit : reading.commit;
    return err;
}
