/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keys/members.h"

#include "keyspace/keys/field_order.h"

struct scan {
    struct open_key key;
    enum key_type type;
    uint32_t cursor;
    struct listed_members *listed; /* NULL: this node's order */
    struct key_slice slice;
    uint64_t commit;
    struct key_member last;   /* the name of a returned member may point into it, */
    struct decimal_text room; /* ... and its text into this */
};

static struct member_value member_value_of(const struct open_key *o, const struct key_member *m,
                                           const struct read_result *reading, struct decimal_text *room)
{
    struct value value = key_member_value(o, m, reading);
    if (key_types[m->type].refine_value) key_types[m->type].refine_value(o, m, &value, room);
    struct member_value member = { .name = m->name, .exists = true, .form = value.form };
    if (value.form == VALUE_INTEGER)
        member.value = value.integer;
    else
        member.text = value_bytes(&value, room);
    return member;
}

/* As key_member_scan. A name is consumed only once the cursor is past it, because the caller may step back. */
static bool next_stored(struct scan *scan, struct key_member *ret_member)
{
    if (!scan->listed) return key_member_scan(&scan->key, &scan->cursor, ret_member);
    for (struct reader rest = scan->listed->names; reader_left(&rest) > 0; scan->listed->names = rest) {
        const uint32_t cell = (uint32_t)reader_varint(&rest);
        (void)reader_u8(&rest);
        const struct bytes name = reader_string(&rest, NAME_BYTES_MAX);
        if (rest.failed || cell <= scan->cursor) continue;
        scan->cursor = cell;
        *ret_member = key_member_find(&scan->key, scan->type, name);
        return true;
    }
    scan->cursor = scan->listed->cursor;
    return false;
}

/* The next member that exists. False after the last, and then the cursor is 0, or when the slice is used up. */
static bool scan_next(struct scan *scan, struct member_value *ret_member)
{
    while (!slice_is_exceeded(&scan->slice)) {
        struct key_member *m = &scan->last;
        struct read_result reading;
        if (!next_stored(scan, m)) return false;
        scan->slice.members++;
        key_member_read(&scan->key, m, &reading);
        if (reading.commit > scan->commit) scan->commit = reading.commit;
        if (!reading.exists || m->type != scan->type) continue;
        *ret_member = member_value_of(&scan->key, m, &reading, &scan->room);
        scan->slice.text_bytes += ret_member->text.len;
        return true;
    }
    return false;
}

void member_page_clear(struct member_page *page)
{
    buffer_clear(&page->bytes);
    page->read = page->count = page->cursor = 0;
}

static void page_append(struct member_page *page, const struct member_value *member)
{
    buffer_string(&page->bytes, member->name);
    buffer_u8(&page->bytes, (uint8_t)member->form);
    if (member->form == VALUE_INTEGER)
        buffer_u64(&page->bytes, (uint64_t)member->value);
    else
        buffer_string(&page->bytes, member->text);
    page->count++;
}

void member_page_add(struct member_page *page, const struct open_key *o, const struct key_member *m,
                     const struct read_result *reading)
{
    struct decimal_text room;
    const struct member_value member =
        page->omits_values ? (struct member_value){ .name = m->name } : member_value_of(o, m, reading, &room);
    page_append(page, &member);
}

bool member_page_add_ordered(struct member_page *page, const struct open_key *o, uint64_t *commit)
{
    struct ordered_field fields[ORDERED_FIELDS_MAX];
    const uint32_t count = hash_order_fields(o, fields, commit);
    size_t text_bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (fields[i].reading.form == VALUE_TEXT) text_bytes += key_member_text_bytes(o, &fields[i].member);
    }
    const bool fits = text_bytes <= KEY_ATOMIC_TEXT_BYTES_MAX;
    for (uint32_t i = 0; fits && i < count; i++) member_page_add(page, o, &fields[i].member, &fields[i].reading);
    for (uint32_t i = count; !fits && page->order && i > 0; i--) buffer_u32(page->order, fields[i - 1].member.cell);
    return fits;
}

/* The next fields of page->order, which lists their cells from the last to the first. */
static enum err fill_in_order(struct scan *scan, struct member_page *page)
{
    struct buffer *order = page->order;
    while (!order->failed && order->len > 0 && !slice_is_exceeded(&scan->slice)) {
        struct member_value member;
        order->len -= sizeof(uint32_t);
        const uint32_t cell = (uint32_t)little_endian_load(order->ptr + order->len, sizeof cell);
        scan->cursor = cell - 1;
        if (scan_next(scan, &member) && scan->cursor == cell) page_append(page, &member);
    }
    page->cursor = order->len > 0 ? UINT32_MAX : 0;
    return order->failed ? ERR_NOMEM : buffer_end(&page->bytes);
}

static enum err fill_page(struct scan *scan, const struct read_result *key, uint32_t count_max,
                          struct member_page *page)
{
    member_page_clear(page);
    if (scan->cursor == 0 && key->value <= count_max && hash_is_ordered(&scan->key, key) &&
        member_page_add_ordered(page, &scan->key, &scan->commit))
        return buffer_end(&page->bytes);
    if (page->order && (page->order->len > 0 || page->order->failed)) return fill_in_order(scan, page);
    for (struct member_value member; scan_next(scan, &member); page_append(page, &member)) {
        if (page->count < count_max) continue;
        scan->cursor--; /* the next page starts with this member */
        break;
    }
    page->cursor = scan->cursor;
    slice_add(&page->work, scan->slice);
    return buffer_end(&page->bytes);
}

enum err keyspace_scan_members(struct keyspace *k, const struct key_ref *key, enum key_type type, uint32_t count_max,
                               struct member_page *page, struct read_result *ret_key)
{
    REQUIRE(count_max > 0);
    struct scan scan = { .key = key_lock(k, key), .type = type, .cursor = page->cursor };
    key_read(&scan.key, ret_key);
    scan.commit = ret_key->commit;
    if (!ret_key->exists) scan.cursor = UINT32_MAX; /* past the last member */
    if (page->listed.is_given) scan.listed = &page->listed;
    const enum err err =
        ret_key->exists && ret_key->type != type ? ERR_WRONG_TYPE : fill_page(&scan, ret_key, count_max, page);
    key_unlock(&scan.key);
    ret_key->commit = scan.commit;
    return err;
}

void keyspace_list_members(struct keyspace *k, const struct key_ref *key, enum key_type type, uint32_t count_max,
                           uint32_t *cursor, struct buffer *out)
{
    const struct open_key o = key_lock(k, key);
    uint32_t existing = 0;
    struct key_member m;
    for (uint32_t i = 0; i < KEY_ATOMIC_MEMBERS_MAX && existing < count_max && out->len < NAME_LIST_BYTES_MAX; i++) {
        struct read_result reading;
        if (!key_member_next(&o, cursor, &m)) break;
        if (m.type != type) continue;
        key_member_read(&o, &m, &reading);
        existing += reading.exists;
        buffer_varint(out, *cursor);
        buffer_u8(out, reading.exists);
        buffer_string(out, m.name);
    }
    key_unlock(&o);
}

bool keyspace_lacks_members(struct keyspace *k, const struct key_ref *key, enum key_type type, struct reader names)
{
    const struct open_key o = key_lock(k, key);
    struct read_result reading;
    key_read(&o, &reading);
    const bool has_key = reading.exists && reading.type == type;
    bool lacks = false;
    while (!lacks && reader_left(&names) > 0) {
        (void)reader_varint(&names);
        const bool exists = reader_u8(&names);
        const struct key_member m = key_member_find(&o, type, reader_string(&names, NAME_BYTES_MAX));
        key_member_read(&o, &m, &reading);
        lacks = exists && !(has_key && reading.exists);
    }
    key_unlock(&o);
    return lacks;
}

bool member_page_next(struct member_page *page, struct member_value *ret_member)
{
    if (page->read == page->bytes.len) return false;
    struct reader r = reader_of(bytes_of(page->bytes.ptr + page->read, page->bytes.len - page->read));
    *ret_member = (struct member_value){ .name = reader_string(&r, NAME_BYTES_MAX), .exists = true };
    ret_member->form = (enum value_form)reader_u8(&r);
    if (ret_member->form == VALUE_INTEGER)
        ret_member->value = (int64_t)reader_u64(&r);
    else
        ret_member->text = reader_string(&r, TEXT_BYTES_MAX);
    page->read = page->bytes.len - reader_left(&r);
    return true;
}

static uint64_t digest_slice(struct scan *scan)
{
    uint64_t sum = 0;
    for (struct member_value member; scan_next(scan, &member);) {
        const uint64_t value =
            member.form == VALUE_INTEGER ? (uint64_t)member.value : keyspace_hash_key(scan->key.k, member.text);
        const uint64_t pair[] = { keyspace_hash_key(scan->key.k, member.name), value };
        sum ^= keyspace_hash_key(scan->key.k, bytes_of(pair, sizeof pair));
    }
    return sum;
}

/* True if the members are still to be added. */
static bool fingerprint_begin(const struct open_key *o, struct read_result *ret_reading)
{
    key_read(o, ret_reading);
    if (key_types[ret_reading->type].digest) {
        ret_reading->value = (int64_t)key_types[ret_reading->type].digest(o);
    } else if (ret_reading->exists && ret_reading->type != KEY_COUNTER) {
        ret_reading->value = ret_reading->type;
        return true;
    } else if (ret_reading->form != VALUE_INTEGER) {
        struct decimal_text room;
        const struct value value = key_value(o, ret_reading);
        ret_reading->value = (int64_t)keyspace_hash_key(o->k, value_bytes(&value, &room));
    }
    return false;
}

bool keyspace_fingerprint_step(struct keyspace *k, const struct key_ref *key, struct fingerprint *state,
                               struct key_slice *slice)
{
    struct scan scan = { .key = key_lock(k, key), .cursor = state->cursor };
    if (state->cursor > 0 || fingerprint_begin(&scan.key, &state->reading)) {
        scan.type = state->reading.type;
        scan.commit = state->reading.commit;
        state->reading.value ^= (int64_t)digest_slice(&scan);
        state->reading.commit = scan.commit;
    }
    key_unlock(&scan.key);
    state->cursor = scan.cursor;
    slice_add(slice, scan.slice);
    return state->cursor == 0;
}

void keyspace_fingerprint(struct keyspace *k, const struct key_ref *key, struct read_result *ret_reading)
{
    struct fingerprint state = { 0 };
    while (!keyspace_fingerprint_step(k, key, &state, &(struct key_slice){ 0 })) spinlock_pause();
    *ret_reading = state.reading;
}
