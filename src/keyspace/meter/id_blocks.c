/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/id_blocks.h"

#include "keyspace/keys/copies.h"
#include "keyspace/meter/untimed_ids.h"
#include "keyspace/store/memory_usage.h"

#include <stdlib.h>

#define COPY_FORMAT 1u /* the first byte, so that no copy reads as a number */
#define HEADER_BYTES 9u
#define HASH_BYTES 8u
#define RUN_EVENTS_MAX 256u
#define RUN_MINUTES_MAX 32u
#define WRITE_WORK 64
#define BYTES_PER_WORK 128

/* A day's block holds a usual meter's ids. Larger blocks cost more to rewrite, and smaller ones slow down queries. */
static const struct {
    enum resolution resolution;
    uint32_t part_bits, capacity;
} levels[ID_LEVELS] = {
    [ID_LEVEL_DAY] = { RESOLUTION_DAY, 0, 1024 },
    [ID_LEVEL_HOUR] = { RESOLUTION_HOUR, 0, 1024 },
    [ID_LEVEL_MINUTE] = { RESOLUTION_MINUTE, 0, 8192 },
    [ID_LEVEL_PART] = { RESOLUTION_MINUTE, 5, 8192 },
    [ID_LEVEL_SMALL_PART] = { RESOLUTION_MINUTE, 10, UINT32_MAX },
    [ID_LEVEL_UNTIMED] = { RESOLUTION_HOUR, 0, 1024 },
    [ID_LEVEL_UNTIMED_PART] = { RESOLUTION_HOUR, UNTIMED_PART_BITS, 4096 },
    [ID_LEVEL_UNTIMED_SMALL_PART] = { RESOLUTION_HOUR, 2 * UNTIMED_PART_BITS,
                                      (TEXT_BYTES_MAX - HEADER_BYTES) / HASH_BYTES },
};

/* The levels that can hold an event. */
struct level_range {
    enum id_level first, end;
};

static struct level_range levels_of(struct event_hash event)
{
    return event.is_untimed ? (struct level_range){ ID_LEVEL_UNTIMED, ID_LEVELS }
                            : (struct level_range){ ID_LEVEL_DAY, ID_LEVEL_UNTIMED };
}

/* Names */

static inline struct id_block block_of(enum id_level level, struct event_hash event)
{
    return (struct id_block){ level, bucket_at(levels[level].resolution, event.minute * MINUTE_MS),
                              (uint16_t)hash_part(event.hash, levels[level].part_bits) };
}

static struct key_member block_find(const struct open_key *o, struct id_block block, uint8_t name[ID_BLOCK_NAME_BYTES])
{
    name[0] = (uint8_t)(RESOLUTIONS + block.level);
    little_endian_store(name + 1, block.period.number, 4);
    little_endian_store(name + 5, block.part, 2);
    return key_member_find(o, KEY_METER, bytes_of(name, ID_BLOCK_NAME_BYTES));
}

bool id_block_decode(const struct key_member *m, struct id_block *ret_block)
{
    const uint8_t *name = m->name.ptr;
    if (m->type != KEY_METER || m->name.len != ID_BLOCK_NAME_BYTES) return false;
    if (name[0] < RESOLUTIONS || name[0] >= RESOLUTIONS + ID_LEVELS) return false;
    const enum id_level level = (enum id_level)(name[0] - RESOLUTIONS);
    *ret_block = (struct id_block){ level,
                                    { levels[level].resolution, (uint32_t)little_endian_load(name + 1, 4) },
                                    (uint16_t)little_endian_load(name + 5, 2) };
    return bucket_start_ms(ret_block->period) < METER_TIME_MAX;
}

/* An anchor that a deletion has missed would expire by the old meter's TTL, and take the new meter's ids with it. */
static bool last_value_lasts(const struct held_values *v)
{
    struct counter_room head;
    const struct collection *meter = key_collection(v->key);
    const struct lifetime l = collection_lifetime(v->key->s, meter, v->key->by, &head);
    return lifetime_is_live(&l, v->holding.generation) && collection_owns_generation(meter, &l, v->holding.generation);
}

static bool entry_is_settled(const struct replica_entry *re, struct settled_seqs settled)
{
    return re->replica < settled.count && re->entry.seq <= settled.seqs[re->replica];
}

/* The anchor */

static struct key_member meter_find_anchor(const struct open_key *o)
{
    return key_member_find(o, KEY_METER, bytes_of_text(ANCHOR_NAME));
}

bool anchor_holds(const struct open_key *o, uint64_t epoch)
{
    struct held_values v;
    values_init(&v, o, meter_find_anchor(o).cell);
    while (values_next(&v)) {
        if (v.holding.amount == epoch && last_value_is_live(&v)) return true;
    }
    return false;
}

uint64_t anchor_settled_epoch(const struct open_key *o, struct settled_seqs settled)
{
    struct held_values v;
    uint64_t lowest = NO_EPOCH;
    values_init(&v, o, meter_find_anchor(o).cell);
    for (const struct replica_entry *re; (re = values_next(&v));) {
        const bool is_lower = v.holding.amount > 0 && (lowest == NO_EPOCH || v.holding.amount < lowest);
        if (is_lower && entry_is_settled(re, settled) && last_value_lasts(&v)) lowest = (uint64_t)v.holding.amount;
    }
    return lowest;
}

enum err anchor_create(struct open_key *o, uint64_t epoch)
{
    REQUIRE(epoch != NO_EPOCH && epoch <= INT64_MAX);
    struct key_member m = meter_find_anchor(o);
    struct held_values v;
    values_init(&v, o, m.cell);
    while (values_next(&v)) {
        if (last_value_lasts(&v)) return ERR_OK;
    }
    const struct assign_request request = { .kind = ASSIGN_IF_ABSENT, .value = value_of_integer((int64_t)epoch) };
    return key_member_assign(o, &m, &request);
}

/* Copies */

struct block_copy {
    const struct replica_entry *source;
    uint64_t epoch;
    const uint8_t *hashes; /* rising */
    size_t count;
};

static bool copies_next(struct held_values *v, struct block_copy *ret_copy)
{
    for (const struct replica_entry *re; (re = values_next(v));) {
        const struct bytes text = assignment_value(&re->entry.extras->assigned).text;
        if (text.len < HEADER_BYTES || text.ptr[0] != COPY_FORMAT) continue;
        *ret_copy = (struct block_copy){ re, little_endian_load(text.ptr + 1, 8), text.ptr + HEADER_BYTES,
                                         (text.len - HEADER_BYTES) / HASH_BYTES };
        return true;
    }
    return false;
}

/* Rule (3), for the copy that copies_next has just found. */
static bool copy_is_valid(const struct held_values *v, const struct block_copy *copy)
{
    return last_value_is_live(v) && (copy->epoch == NO_EPOCH || anchor_holds(v->key, copy->epoch));
}

static uint64_t copy_hash(const struct block_copy *copy, size_t index)
{
    return little_endian_load(copy->hashes + index * HASH_BYTES, HASH_BYTES);
}

/* The number of lower hashes. Starting at the expected index touches fewer cache lines than a binary search. */
static size_t copy_rank(const struct block_copy *copy, uint64_t hash)
{
    size_t index = (size_t)((hash >> 32) * copy->count >> 32);
    while (index > 0 && copy_hash(copy, index - 1) >= hash) index--;
    while (index < copy->count && copy_hash(copy, index) < hash) index++;
    return index;
}

static bool copy_has(const struct block_copy *copy, uint64_t hash)
{
    const size_t index = copy_rank(copy, hash);
    return index < copy->count && copy_hash(copy, index) == hash;
}

/* Reading */

void member_raise_commit(const struct open_key *o, const struct key_member *m, uint64_t *commit)
{
    struct read_result reading;
    key_member_read(o, m, &reading);
    if (reading.commit > *commit) *commit = reading.commit;
}

static bool block_has(const struct open_key *o, uint32_t cell, uint64_t hash)
{
    struct held_values v;
    values_init(&v, o, cell);
    for (struct block_copy copy; copies_next(&v, &copy);) {
        if (copy_has(&copy, hash) && copy_is_valid(&v, &copy)) return true;
    }
    return false;
}

bool id_blocks_have(const struct open_key *o, struct event_hash event, uint64_t *commit)
{
    for (enum id_level level = levels_of(event).first; level < levels_of(event).end; level++) {
        uint8_t name[ID_BLOCK_NAME_BYTES];
        const struct key_member m = block_find(o, block_of(level, event), name);
        if (m.cell == 0 && event.is_untimed) break;
        if (m.cell == 0 || !block_has(o, m.cell, event.hash)) continue;
        member_raise_commit(o, &m, commit);
        return true;
    }
    return false;
}

size_t id_block_count(const struct open_key *o, const struct key_member *m)
{
    struct held_values v;
    size_t count = 0;
    values_init(&v, o, m->cell);
    for (struct block_copy copy; copies_next(&v, &copy);) count += copy_is_valid(&v, &copy) ? copy.count : 0;
    return count;
}

void id_block_read(const struct open_key *o, const struct key_member *m, struct buffer *events)
{
    struct id_block block;
    struct held_values v;
    REQUIRE(id_block_decode(m, &block));
    values_init(&v, o, m->cell);
    for (struct block_copy copy; copies_next(&v, &copy);) {
        const size_t count = copy_is_valid(&v, &copy) ? copy.count : 0;
        for (size_t i = 0; i < count; i++) {
            const struct event_hash event = { copy_hash(&copy, i),
                                              (uint32_t)(bucket_start_ms(block.period) / MINUTE_MS),
                                              id_level_is_untimed(block.level) };
            buffer_bytes(events, bytes_of(&event, sizeof event));
        }
    }
}

/* Writing */

static int by_block(const void *left, const void *right)
{
    const struct event_hash *a = left, *b = right;
    if (a->is_untimed != b->is_untimed) return a->is_untimed - b->is_untimed;
    const uint64_t x = (uint64_t)a->minute << 32 | (uint32_t)a->hash, y = (uint64_t)b->minute << 32 | (uint32_t)b->hash;
    return (x > y) - (x < y);
}

void events_sort(struct event_hash *events, size_t count)
{
    if (count > 1) qsort(events, count, sizeof *events, by_block);
}

static int by_hash(const void *left, const void *right)
{
    const struct event_hash *a = left, *b = right;
    return (a->hash > b->hash) - (a->hash < b->hash);
}

/* Removes the events that the block has, and returns how many are left. */
static size_t drop_known(const struct open_key *o, struct id_write *w, struct id_block block, struct event_hash *events,
                         size_t count)
{
    const uint32_t own = atomic_load_explicit(&o->k->own, memory_order_relaxed);
    uint8_t name[ID_BLOCK_NAME_BYTES];
    struct held_values v;
    const struct key_member m = block_find(o, block, name);
    member_raise_commit(o, &m, &w->commit);
    values_init(&v, o, m.cell);
    w->work++;
    for (struct block_copy copy; copies_next(&v, &copy);) {
        const bool is_trusted =
            !w->settled || copy.source->replica == own || entry_is_settled(copy.source, *w->settled);
        if (!is_trusted || !copy_is_valid(&v, &copy)) continue;
        size_t left = 0;
        for (size_t i = 0; i < count; i++) {
            if (!copy_has(&copy, events[i].hash)) events[left++] = events[i];
        }
        w->work += (int64_t)count;
        count = left;
    }
    return count;
}

/* The events are in the order of their hashes, and the copy has none of them. Returns how many were distinct. */
static size_t write_union(const struct block_copy *copy, const struct event_hash *events, size_t count,
                          struct buffer *text)
{
    size_t copied = 0, distinct = 0;
    for (size_t i = 0; i < count; i++) {
        if (i > 0 && events[i].hash == events[i - 1].hash) continue;
        const size_t rank = copy_rank(copy, events[i].hash);
        if (rank > copied) {
            buffer_bytes(text, bytes_of(copy->hashes + copied * HASH_BYTES, (rank - copied) * HASH_BYTES));
            copied = rank;
        }
        buffer_u64(text, events[i].hash);
        distinct++;
    }
    if (copied < copy->count)
        buffer_bytes(text, bytes_of(copy->hashes + copied * HASH_BYTES, (copy->count - copied) * HASH_BYTES));
    return distinct;
}

/* Adds the first *count events to the own copy, or as many as fit, to which it then lowers *count. */
static enum err fill_block(struct open_key *o, struct id_write *w, struct id_block block, size_t capacity,
                           struct event_hash *events, size_t *count)
{
    const uint32_t replica = atomic_load_explicit(&o->k->own, memory_order_relaxed);
    uint8_t name[ID_BLOCK_NAME_BYTES];
    struct key_member m = block_find(o, block, name);
    struct block_copy own = { 0 };
    struct held_values v;
    values_init(&v, o, m.cell);
    for (struct block_copy copy; copies_next(&v, &copy);) {
        if (!copy_is_valid(&v, &copy)) continue;
        capacity -= copy.count < capacity ? copy.count : capacity;
        if (copy.source->replica == replica) own = copy;
    }
    if (*count > capacity) *count = capacity;
    if (*count == 0) return ERR_OK;
    const size_t bytes = HEADER_BYTES + (own.count + *count) * HASH_BYTES;
    struct buffer text = { 0 };
    if (bytes > TEXT_BYTES_MAX) return ERR_TOO_LONG;
    if (!buffer_reserve(&text, bytes)) return ERR_NOMEM;
    qsort(events, *count, sizeof *events, by_hash);
    buffer_u8(&text, COPY_FORMAT);
    buffer_u64(&text, w->epoch != NO_EPOCH ? w->epoch : own.epoch);
    const size_t added = write_union(&own, events, *count, &text);
    const enum err err = member_write_copy(o, &m, buffer_view(&text));
    buffer_release(&text);
    memory_usage_update(o->k, o->s);
    member_raise_commit(o, &m, &w->commit);
    w->added += err == ERR_OK ? added : 0;
    w->work += WRITE_WORK + (int64_t)(bytes / BYTES_PER_WORK + *count);
    return err;
}

enum err id_block_merge(struct open_key *o, struct id_write *w, struct id_block block, struct event_hash *events,
                        size_t count)
{
    count = drop_known(o, w, block, events, count);
    if (!id_level_is_untimed(block.level)) return fill_block(o, w, block, SIZE_MAX, events, &count);
    if (count == 0 || !untimed_ids_admit(o->k, count)) return ERR_OK;
    return fill_block(o, w, block, levels[ID_LEVEL_UNTIMED_SMALL_PART].capacity, events, &count);
}

/* How many of the leading events share a block. */
static size_t group_length(enum id_level level, const struct event_hash *events, size_t count)
{
    const struct id_block first = block_of(level, events[0]);
    size_t length = 1;
    for (; length < count; length++) {
        const struct id_block next = block_of(level, events[length]);
        if (next.period.number != first.period.number || next.part != first.part) break;
    }
    return length;
}

static size_t run_length(const struct event_hash *events, size_t count)
{
    size_t length = 0;
    for (uint32_t minutes = 0; length < count && length < RUN_EVENTS_MAX; length++) {
        minutes += length == 0 || events[length].minute != events[length - 1].minute;
        if (minutes > RUN_MINUTES_MAX || events[length].is_untimed != events->is_untimed) break;
    }
    return length;
}

/* This and fill_level remove the events that they have dealt with, and keep the order of the rest. */
static void drop_known_on_level(const struct open_key *o, struct id_write *w, enum id_level level,
                                struct event_hash *events, size_t *count)
{
    size_t left = 0;
    for (size_t at = 0, length; at < *count; at += length) {
        length = group_length(level, events + at, *count - at);
        const size_t unknown = drop_known(o, w, block_of(level, events[at]), events + at, length);
        memmove(events + left, events + at, unknown * sizeof *events);
        left += unknown;
    }
    *count = left;
}

static enum err fill_level(struct open_key *o, struct id_write *w, enum id_level level, struct event_hash *events,
                           size_t *count)
{
    size_t left = 0;
    for (size_t at = 0, length; at < *count; at += length) {
        size_t stored = length = group_length(level, events + at, *count - at);
        const enum err err =
            fill_block(o, w, block_of(level, events[at]), levels[level].capacity, events + at, &stored);
        if (err != ERR_OK) return err;
        memmove(events + left, events + at + stored, (length - stored) * sizeof *events);
        left += length - stored;
    }
    *count = left;
    return ERR_OK;
}

enum err id_blocks_add(struct open_key *o, struct id_write *w, struct event_hash *events, size_t count,
                       size_t *ret_taken)
{
    enum err err = ERR_OK;
    REQUIRE(count > 0);
    size_t left = *ret_taken = run_length(events, count);
    const struct level_range range = levels_of(*events);
    for (enum id_level level = range.first; level < range.end; level++) drop_known_on_level(o, w, level, events, &left);
    if (left > 0 && events->is_untimed && !untimed_ids_admit(o->k, left)) return ERR_OK;
    for (enum id_level level = range.first; level < range.end && err == ERR_OK; level++)
        err = fill_level(o, w, level, events, &left);
    return err;
}

/* Expiry */

static uint64_t newest_timestamp(const struct open_key *o, uint32_t cell)
{
    struct held_values v;
    uint64_t newest = 0;
    values_init(&v, o, cell);
    for (const struct replica_entry *re; (re = values_next(&v));) {
        const struct assignment *a = &re->entry.extras->assigned;
        const uint64_t timestamp = a->created > 0 ? a->created : a->timestamp.time;
        if (timestamp > newest) newest = timestamp;
    }
    return newest;
}

uint64_t id_member_written_ms(const struct open_key *o, const struct key_member *m)
{
    return newest_timestamp(o, m->cell) / 1000;
}

enum err id_member_expire(struct open_key *o, struct key_member *m)
{
    const uint64_t newest = newest_timestamp(o, m->cell);
    const struct assign_request request = { .kind = ASSIGN_DELETE, .time = newest + 1 };
    return newest > 0 ? key_member_assign(o, m, &request) : ERR_OK;
}
