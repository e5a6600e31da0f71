/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/hash/fields.h"

#include "base/alloc.h"
#include "keyspace/hash/hash.h"
#include "keyspace/keyspace_reset.h"
#include "keyspace/store/keyspace_held.h"
#include "keyspace/store/keyspace_table.h"

static void depend_on(uint64_t *commit, const struct seen *seen)
{
    if (seen->commit > *commit) *commit = seen->commit;
}

/* Takes the shard's lock, also if it fails. */
static enum err lock_hash(struct keyspace *k, const struct key_ref *key, struct open_hash *o, struct seen *ret_hash)
{
    *o = (struct open_hash){ .k = k, .s = keyspace_shard(k, key->hash), .key = *key };
    spinlock_take(&o->s->lock);
    o->by = keyspace_view(k, o->s);
    hash_open(o);
    hash_see_key(o, ret_hash);
    return ret_hash->exists && !ret_hash->is_hash ? ERR_WRONG_TYPE : ERR_OK;
}

/* Reading */

enum err keyspace_fields_get(struct keyspace *k, const struct key_ref *key, struct field *fields, uint32_t count,
                             struct seen *ret_hash)
{
    struct open_hash o;
    const enum err err = lock_hash(k, key, &o, ret_hash);
    for (uint32_t i = 0; i < count && err == ERR_OK; i++) {
        struct seen seen;
        hash_read_field(&o, hash_find_field(&o, fields[i].name), &seen);
        fields[i].value = seen.value;
        fields[i].exists = seen.exists;
        depend_on(&ret_hash->commit, &seen);
    }
    spinlock_give(&o.s->lock);
    return err;
}

/* The next field that exists. After the last it returns false, and the cursor is 0. */
static bool next_field(struct open_hash *o, uint32_t *cursor, uint64_t *commit, struct field *ret_field)
{
    while ((*cursor = o->hash ? cell_set_next(&o->hash->fields, *cursor) : 0) > 0) {
        struct seen seen;
        hash_read_field(o, *cursor, &seen);
        depend_on(commit, &seen);
        if (!seen.exists) continue;
        *ret_field = (struct field){ name_decode(cell_name(shard_cell(o->s, *cursor))).field, seen.value, true };
        return true;
    }
    return false;
}

static enum err fill_page(struct open_hash *o, uint32_t count_max, struct field_page *page, uint64_t *commit)
{
    struct field field;
    buffer_clear(&page->bytes);
    page->read = page->count = 0;
    while (next_field(o, &page->cursor, commit, &field)) {
        if (page->count == count_max) {
            page->cursor--; /* the next page starts with this field */
            break;
        }
        buffer_string(&page->bytes, field.name);
        buffer_u64(&page->bytes, (uint64_t)field.value);
        page->count++;
    }
    return buffer_end(&page->bytes);
}

enum err keyspace_fields_scan(struct keyspace *k, const struct key_ref *key, uint32_t count_max,
                              struct field_page *page, struct seen *ret_hash)
{
    REQUIRE(count_max > 0);
    struct open_hash o;
    enum err err = lock_hash(k, key, &o, ret_hash);
    if (err == ERR_OK) err = fill_page(&o, count_max, page, &ret_hash->commit);
    spinlock_give(&o.s->lock);
    return err;
}

bool field_page_next(struct field_page *page, struct field *ret_field)
{
    if (page->read == page->bytes.len) return false;
    struct reader r;
    reader_init(&r, bytes_of(page->bytes.ptr + page->read, page->bytes.len - page->read));
    ret_field->name = reader_string(&r, NAME_BYTES_MAX);
    ret_field->value = (int64_t)reader_u64(&r);
    ret_field->exists = true;
    page->read = page->bytes.len - reader_left(&r);
    return true;
}

void keyspace_fingerprint(struct keyspace *k, const struct key_ref *key, struct seen *ret_seen)
{
    struct open_hash o;
    if (lock_hash(k, key, &o, ret_seen) == ERR_OK && ret_seen->is_hash) {
        struct field field;
        uint64_t sum = 0;
        for (uint32_t cursor = 0; next_field(&o, &cursor, &ret_seen->commit, &field);) {
            const uint64_t pair[] = { keyspace_hash_key(k, field.name), (uint64_t)field.value };
            sum ^= keyspace_hash_key(k, bytes_of(pair, sizeof pair));
        }
        ret_seen->value = (int64_t)sum;
    }
    spinlock_give(&o.s->lock);
}

/* Writing */

static bool creates_field(struct open_hash *o, const struct field *fields, uint32_t count)
{
    struct seen seen = { .exists = true };
    for (uint32_t i = 0; i < count && seen.exists; i++) hash_read_field(o, hash_find_field(o, fields[i].name), &seen);
    return !seen.exists;
}

static enum err admit_write(struct open_hash *o, const struct field_write *write, bool sets_ttl,
                            const struct field *fields, uint32_t count)
{
    const enum err err = keyspace_may_write(o->k);
    if (err != ERR_OK) return err;
    if (sets_ttl && keyspace_deadlines_refused(o->k) && !keyspace_in_section()) return ERR_SKEWED;
    o->is_writing = true;
    return write->kind != CHANGE_DELETE && held_is_full(o->k) && creates_field(o, fields, count) ? ERR_NOMEM : ERR_OK;
}

static bool is_selected(const struct field_write *write, const struct field *field)
{
    return !(write->conditions & (field->exists ? IF_ABSENT : IF_PRESENT));
}

static enum err write_field(struct open_hash *o, const struct field_write *write, struct field *field, uint64_t *commit)
{
    struct seen before, after = { 0 };
    const uint32_t number = hash_find_field(o, field->name);
    enum err err = hash_see_field(o, number, &before);
    depend_on(commit, &before);
    field->exists = before.exists;
    if (err != ERR_OK || !is_selected(write, field)) return err;
    if (write->kind == CHANGE_DELETE) return before.exists ? hash_delete_field(o, number) : ERR_OK;
    if (write->kind == CHANGE_SET) return hash_set(o, field->name, field->value);
    err = hash_add(o, field->name, &before, field->value, &after);
    field->value = after.value;
    depend_on(commit, &after);
    return err;
}

enum err keyspace_fields_write(struct keyspace *k, const struct key_ref *key, const struct field_write *write,
                               struct field *fields, uint32_t count, struct seen *ret_hash)
{
    struct open_hash o;
    enum err err = lock_hash(k, key, &o, ret_hash);
    const bool sets_ttl = write->ttl_ms > 0 && !(write->keeps_ttl && ret_hash->expires_ms > 0);
    bool has_written = false;
    if (err == ERR_OK) err = admit_write(&o, write, sets_ttl, fields, count);
    for (uint32_t i = 0; i < count && err == ERR_OK; i++) {
        err = write_field(&o, write, &fields[i], &ret_hash->commit);
        has_written |= is_selected(write, &fields[i]);
    }
    if (err == ERR_OK && sets_ttl && has_written) err = hash_set_ttl(&o, view_ms(o.by) + write->ttl_ms);
    *ret_hash = (struct seen){ .commit = ret_hash->commit };
    hash_see(&o, ret_hash);
    spinlock_give(&o.s->lock);
    return err;
}

/* Whether an increment of the cell needs to know nothing of its hash: the field exists, and no entry of it has lapsed.
 */
static bool is_self_contained(const struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by)
{
    struct seen seen;
    if (number == 0 || shard_index(k, s)->shadowed > 0) return false;
    shard_see(k, s, number, by, &seen);
    struct counter_room room;
    const struct counter_view view = shard_view(s, number, &room);
    for (uint32_t i = 0; i < view.count; i++)
        if (view.shares[i].entry.extras && view.shares[i].entry.extras->is_over) return false;
    return seen.exists;
}

enum err keyspace_field_add(struct keyspace *k, const struct key_ref *key, struct bytes field, int64_t delta,
                            struct seen *ret_field)
{
    struct name_buffer room;
    const struct bytes name = name_encode(&(struct name_parts){ NAME_FIELD, key->db, key->name, field }, room.bytes);
    const uint64_t hash = keyspace_hash_member(key->hash, NAME_FIELD, field);
    struct shard *s = keyspace_shard(k, hash);
    enum err err = ERR_OK;
    *ret_field = (struct seen){ 0 };
    spinlock_take(&s->lock);
    const struct reader_view by = keyspace_view(k, s);
    const uint32_t number = table_find(s, hash, name);
    const bool is_fast = is_self_contained(k, s, number, by);
    if (is_fast) err = shard_add_at(k, s, number, hash, name, delta, by, ret_field, NULL);
    spinlock_give(&s->lock);
    if (is_fast) return err;
    struct field one = { .name = field, .value = delta };
    struct seen whole;
    err = keyspace_fields_write(k, key, &(struct field_write){ .kind = CHANGE_ADD }, &one, 1, &whole);
    *ret_field = (struct seen){ .value = one.value, .exists = true, .commit = whole.commit };
    return err;
}

/* Copying. Both shards are locked. */

static void reopen(struct open_hash *o, uint64_t *commit, struct seen *ret_seen)
{
    hash_open(o);
    hash_see_key(o, ret_seen);
    depend_on(commit, ret_seen);
}

/* Deletes the key's hash, and resets its counter. */
static enum err reset_key(struct open_hash *o, const struct reset_to *to)
{
    struct name_buffer room;
    struct seen counter = { 0 };
    void *retired = NULL;
    hash_open(o);
    enum err err = hash_delete(o);
    uint32_t number = key_find_counter(o->s, &o->key);
    if (number > 0) shard_see(o->k, o->s, number, o->by, &counter);
    if (err != ERR_OK || (!counter.exists && !to->has_value)) return err;
    if (number == 0)
        err = shard_create_empty(o->k, o->s, o->key.hash, key_stored_name(&o->key, &room), &number, &retired);
    mem_free(retired);
    return err == ERR_OK ? shard_reset(o->k, o->s, number, o->by, to) : err;
}

static enum err copy_hash(struct open_hash *from, struct open_hash *to, uint64_t expires_ms, uint64_t *commit)
{
    struct field_page page = { 0 };
    struct field field;
    enum err err = fill_page(from, UINT32_MAX, &page, commit);
    if (err == ERR_OK) err = reset_key(to, &(struct reset_to){ 0 });
    if (err == ERR_OK && expires_ms > 0) err = hash_set_ttl(to, expires_ms);
    while (err == ERR_OK && field_page_next(&page, &field)) err = hash_set(to, field.name, field.value);
    buffer_release(&page.bytes);
    return err;
}

static enum err copy_key(const struct key_copy *copy, struct open_hash *from, struct open_hash *to, uint64_t *commit)
{
    struct seen source, target;
    reopen(from, commit, &source);
    reopen(to, commit, &target);
    if (!source.exists) return ERR_NOT_FOUND;
    if (target.exists && !copy->replaces) return ERR_EXISTS;
    if (copy->from.db == copy->to.db && bytes_equal(copy->from.name, copy->to.name)) return ERR_OK;
    enum err err = keyspace_may_write(to->k);
    if (err != ERR_OK) return err;
    if (!copy->moves && (source.is_hash || !target.exists) && held_is_full(to->k)) return ERR_NOMEM;
    from->is_writing = to->is_writing = true;
    err = source.is_hash ? copy_hash(from, to, source.expires_ms, commit)
                         : reset_key(to, &(struct reset_to){ true, source.value, source.expires_ms });
    if (err == ERR_OK && copy->moves) err = reset_key(from, &(struct reset_to){ 0 });
    reopen(from, commit, &source);
    reopen(to, commit, &target);
    return err;
}

enum err keyspace_copy(struct keyspace *k, const struct key_copy *copy, uint64_t *ret_commit)
{
    struct open_hash from = { .k = k, .s = keyspace_shard(k, copy->from.hash), .key = copy->from };
    struct open_hash to = { .k = k, .s = keyspace_shard(k, copy->to.hash), .key = copy->to };
    struct shard *first = from.s < to.s ? from.s : to.s, *second = from.s < to.s ? to.s : from.s;
    spinlock_take(&first->lock);
    if (second != first) spinlock_take(&second->lock);
    from.by = to.by = keyspace_view(k, first);
    *ret_commit = 0;
    const enum err err = copy_key(copy, &from, &to, ret_commit);
    if (second != first) spinlock_give(&second->lock);
    spinlock_give(&first->lock);
    return err;
}
