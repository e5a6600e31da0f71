/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/open_meter.h"

#include "keyspace/meter_reserve.h"
#include "keyspace/store/memory_usage.h"

enum err meter_read(const struct open_key *o, struct read_result *ret_reading)
{
    return key_read_as(o, KEY_METER, ret_reading);
}

enum err meter_admit(const struct open_key *o, uint64_t bytes)
{
    if (memory_usage_has_room(o->k, bytes)) return ERR_OK;
    const struct collection *meter = key_collection(o);
    const bool exists = meter && collection_is_visible(meter);
    const bool has_reserve = exists && meter_reserve_state(o->k, bytes) != RESERVE_EXHAUSTED;
    return has_reserve && keyspace_may_grow(o->k, bytes) ? ERR_OK : ERR_NOMEM;
}

/* Buckets */

struct key_member meter_find(const struct open_key *o, struct bucket bucket, struct bucket_name *room)
{
    return key_member_find(o, KEY_METER, bucket_encode(bucket, room));
}

bool meter_next(const struct open_key *o, uint32_t *cursor, struct key_member *ret_member, struct bucket *ret_bucket)
{
    while (key_member_next(o, cursor, ret_member)) {
        if (ret_member->type == KEY_METER && bucket_decode(ret_member->name, ret_bucket)) return true;
    }
    return false;
}

decimal meter_amount(const struct open_key *o, const struct key_member *m, bool *ret_exists, uint64_t *commit)
{
    struct read_result reading;
    key_member_read(o, m, &reading);
    *ret_exists = reading.exists;
    if (reading.commit > *commit) *commit = reading.commit;
    if (!reading.exists) return 0;
    if (reading.value == INT64_MAX || reading.value == INT64_MIN) /* several nodes together can pass these */
        return cell_exact_value(stripe_cell(o->s, m->cell)) * DECIMAL_ONE;
    if (reading.form == VALUE_INTEGER) return decimal_make(reading.value, 0);
    const struct value value = key_member_value(o, m, &reading);
    return decimal_make(value.integer, value.fraction);
}

/* The slots from that number on. */
static uint64_t slots_from(struct bucket first, uint32_t number)
{
    if (number <= first.number) return UINT64_MAX;
    return number - first.number < RUN_SLOTS ? UINT64_MAX << (number - first.number) : 0;
}

bool meter_read_run(const struct open_key *o, struct bucket *from, uint32_t end, struct run_buckets *ret_buckets,
                    uint64_t *commit)
{
    const struct collection *meter = key_collection(o);
    const uint32_t number = meter && from->number < end ? collection_seek_run(o->s, meter, run_key(*from)) : 0;
    if (number == 0) return false;
    const struct bucket_run *run = run_at(stripe_runs(o->s), number);
    const struct bucket first = run_bucket(run, 0);
    if (first.resolution != from->resolution || first.number >= end) return false;
    const uint64_t wanted = slots_from(first, from->number) & ~slots_from(first, end), packed = run->packed & wanted;
    struct run_buckets *b = ret_buckets;
    b->first = first;
    b->stored = (run->loose | run->packed) & wanted;
    b->existing = packed != 0 ? collection_read_run(o->s, meter, number, packed, o->by, b->amounts) : 0;
    b->deleted = 0;
    for (uint64_t rest = run->loose & wanted; rest != 0; rest &= rest - 1) {
        const uint32_t slot = (uint32_t)__builtin_ctzll(rest);
        const struct key_member m = { KEY_METER, .cell = stripe_locate_bucket(o->s, run_address(number, slot)) };
        bool exists;
        b->amounts[slot] = meter_amount(o, &m, &exists, commit);
        b->existing |= (uint64_t)exists << slot;
        b->deleted |= (uint64_t)!stripe_holds(o->s, m.cell) << slot;
    }
    from->number = first.number + RUN_SLOTS;
    return true;
}

enum err meter_add(struct open_key *o, struct bucket bucket, decimal amount, uint64_t *commit)
{
    struct bucket_name room;
    struct key_member m = meter_find(o, bucket, &room);
    struct read_result reading = { 0 };
    const enum err err = key_member_add_decimal(o, &m, amount, &reading);
    if (reading.commit > *commit) *commit = reading.commit;
    return err;
}

struct bytes meter_stored_name(const struct open_key *o, const struct key_member *m, struct name_buffer *room)
{
    return name_encode(&(struct name_parts){ NAME_BUCKET, o->key.db, o->key.name, m->name }, room->bytes);
}

/* Floors */

static struct key_member meter_find_floor(const struct open_key *o, enum resolution r)
{
    static const uint8_t names[RESOLUTIONS] = { RESOLUTION_MINUTE, RESOLUTION_HOUR, RESOLUTION_DAY };
    return key_member_find(o, KEY_METER, bytes_of(&names[r], 1));
}

static uint64_t highest_value(const struct open_key *o, uint32_t cell)
{
    struct counter_room room, head;
    const struct lifetime l = collection_lifetime(o->s, key_collection(o), o->by, &head);
    struct contents contents = contents_of(o->by.replicas, stripe_view(o->s, cell, &room));
    int128 highest = 0;
    for (struct holding h; contents_next(&contents, &h);) {
        const int128 value = h.kind == HOLDING_VALUE ? h.amount : contents.view.entries[h.entry_index].entry.net;
        if (value > highest && lifetime_is_live(&l, h.generation)) highest = value;
    }
    return highest < METER_TIME_MAX ? (uint64_t)highest : METER_TIME_MAX;
}

struct meter_times meter_floors(const struct open_key *o)
{
    struct meter_times floors = { 0 };
    for (enum resolution r = 0; r < RESOLUTIONS; r++) {
        const uint32_t cell = meter_find_floor(o, r).cell;
        if (cell > 0) floors.ms[r] = floor_round_down(r, highest_value(o, cell));
    }
    return floors_nest(floors);
}

static int64_t own_net(const struct open_key *o, uint32_t cell)
{
    struct counter_room room;
    const uint32_t own = atomic_load_explicit(&o->k->own, memory_order_relaxed);
    const struct replica_entry *re = cell > 0 ? view_find(stripe_view(o->s, cell, &room), own) : NULL;
    return re ? (int64_t)re->entry.net : 0;
}

enum err meter_hold_floor(struct open_key *o, enum resolution r, uint64_t floor_ms)
{
    REQUIRE(floor_ms == floor_round_down(r, floor_ms));
    struct key_member m = meter_find_floor(o, r);
    const struct assign_request request = { .kind = ASSIGN_IF_ABSENT, .value = value_of_integer((int64_t)floor_ms) };
    const uint64_t present_ms = meter_floors(o).ms[r];
    const enum err err = floor_ms > present_ms ? key_member_assign(o, &m, &request) : ERR_OK;
    if (err != ERR_OK) return err;
    const int64_t held_ms = (int64_t)(floor_ms > present_ms ? floor_ms : present_ms);
    struct read_result reading;
    return key_member_add(o, &m, held_ms - own_net(o, m.cell), &reading);
}

/* Copies */

void meter_adjust_copy(const struct open_key *from, const struct key_member *m, struct value *value)
{
    if (m->name.len == 1) *value = value_of_integer((int64_t)highest_value(from, m->cell));
}
