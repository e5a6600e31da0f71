/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/hash/fields.h"

#include "keyspace/keys/admission.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/table.h"

static struct key_member read_field(const struct open_key *o, struct bytes name, struct read_result *ret_reading)
{
    const struct key_member m = key_member_find(o, KEY_HASH, name);
    key_member_read(o, &m, ret_reading);
    return m;
}

/* Appends the bytes, and leaves only their length in the field, because the buffer may move. */
static enum err copy_text(struct value value, struct member_value *field, struct buffer *text)
{
    struct decimal_text room;
    const struct bytes bytes = value_bytes(&value, &room);
    if (text->len + bytes.len > READ_BYTES_MAX) return ERR_READ_TOO_LONG;
    field->text.len = bytes.len;
    buffer_bytes(text, bytes);
    return buffer_end(text);
}

enum err keyspace_fields_read(struct keyspace *k, const struct key_ref *key, struct member_value *fields,
                              uint32_t count, struct buffer *text, struct read_result *ret_hash)
{
    const struct open_key o = key_lock(k, key);
    size_t at = text ? text->len : 0;
    enum err err = key_read_as(&o, KEY_HASH, ret_hash);
    for (uint32_t i = 0; i < count && err == ERR_OK; i++) {
        struct read_result reading;
        const struct key_member m = read_field(&o, fields[i].name, &reading);
        fields[i] = (struct member_value){
            .name = m.name, .value = reading.value, .exists = reading.exists, .form = reading.form
        };
        if (text && reading.form != VALUE_INTEGER)
            err = copy_text(key_member_value(&o, &m, &reading), &fields[i], text);
        if (reading.commit > ret_hash->commit) ret_hash->commit = reading.commit;
    }
    key_unlock(&o);
    for (uint32_t i = 0; i < count && err == ERR_OK && text && text->len > 0; at += fields[i++].text.len)
        fields[i].text.ptr = text->ptr + at;
    return err;
}

/* Writing */

/* One write to a hash, under its stripe's lock. */
struct writing {
    struct open_key key;
    const struct field_write *write;
    struct read_result *hash;
    uint64_t commit;
    bool sets_ttl, has_written, has_text;
};

static struct planned_write plan_field(const void *context, const void *items, uint32_t index)
{
    const struct writing *w = context;
    const struct member_value *field = (const struct member_value *)items + index;
    struct planned_write plan = { KEY_HASH, field->name, .creates = w->write->kind != CHANGE_DELETE };
    struct read_result reading = { 0 };
    if (w->write->kind != CHANGE_SET || field->form != VALUE_TEXT) return plan;
    if (w->write->conditions & IF_ABSENT) (void)read_field(&w->key, field->name, &reading);
    if (!reading.exists) plan.text_len = field->text.len;
    return plan;
}

/* Makes all checks that can refuse the whole write. Call writing_end also after an error. */
static enum err writing_begin(struct writing *w, const struct member_value *fields, uint32_t count)
{
    enum err err = key_read_as(&w->key, KEY_HASH, w->hash);
    w->sets_ttl = w->write->ttl_ms > 0 && !(w->write->keeps_ttl && w->hash->expires_ms > 0);
    w->commit = w->hash->commit;
    if (err == ERR_OK) err = keyspace_may_write(w->key.k);
    if (err != ERR_OK) return err;
    for (uint32_t i = 0; i < count && w->write->kind == CHANGE_SET; i++) {
        if (fields[i].form != VALUE_TEXT) continue;
        if (fields[i].text.len > TEXT_BYTES_MAX) return ERR_VALUE_TOO_LONG;
        w->has_text = true;
    }
    if (w->sets_ttl && keyspace_ttls_refused(w->key.k) && !keyspace_in_section()) return ERR_SKEWED;
    return key_admit_members(&w->key, &(struct member_writes){ fields, count, plan_field, w });
}

static enum err writing_end(struct writing *w, enum err err)
{
    key_read(&w->key, w->hash);
    if (err == ERR_OK && w->sets_ttl && w->has_written && (w->hash->exists || w->write->kind != CHANGE_DELETE)) {
        err = key_set_ttl(&w->key, (struct ttl_request){ TTL_AFTER, w->write->ttl_ms });
        key_read(&w->key, w->hash);
    }
    if (w->commit > w->hash->commit) w->hash->commit = w->commit;
    if (w->has_text) memory_usage_update(w->key.k, w->key.s);
    key_unlock(&w->key);
    return err;
}

/* Finds the field. False if the write's conditions leave it as it is. */
static bool select_field(struct writing *w, struct member_value *field, struct key_member *ret_member)
{
    struct read_result before;
    *ret_member = read_field(&w->key, field->name, &before);
    if (before.commit > w->commit) w->commit = before.commit;
    field->exists = before.exists;
    const bool is_selected = !(w->write->conditions & (before.exists ? IF_ABSENT : IF_PRESENT));
    w->has_written |= is_selected;
    return is_selected;
}

static enum err write_field(struct writing *w, struct member_value *field)
{
    struct key_member m;
    if (!select_field(w, field, &m)) return ERR_OK;
    if (w->write->kind == CHANGE_DELETE) return field->exists ? key_member_delete(&w->key, &m) : ERR_OK;
    if (w->write->kind == CHANGE_SET) {
        const struct assign_request request = {
            .kind = w->write->conditions & IF_ABSENT ? ASSIGN_IF_ABSENT : ASSIGN_KEEPING_TTL,
            .value = field->form == VALUE_INTEGER ? value_of_integer(field->value) : value_of_bytes(field->text),
        };
        return key_member_assign(&w->key, &m, &request);
    }
    struct read_result after = { 0 };
    const enum err err = key_member_add(&w->key, &m, field->value, &after);
    field->value = after.value;
    if (after.commit > w->commit) w->commit = after.commit;
    return err;
}

enum err keyspace_fields_write(struct keyspace *k, const struct key_ref *key, const struct field_write *write,
                               struct member_value *fields, uint32_t count, struct read_result *ret_hash)
{
    struct writing w = { .key = key_lock(k, key), .write = write, .hash = ret_hash };
    enum err err = writing_begin(&w, fields, count);
    for (uint32_t i = 0; i < count && err == ERR_OK; i++) err = write_field(&w, &fields[i]);
    return writing_end(&w, err);
}

static enum err add_decimal(struct writing *w, struct key_member *m, decimal *number)
{
    struct read_result after = { 0 };
    const enum err err = key_member_add_decimal(&w->key, m, *number, &after);
    if (after.commit > w->commit) w->commit = after.commit;
    if (err != ERR_OK) return err;
    const struct value sum = key_member_value(&w->key, m, &after);
    return value_number(&sum, number);
}

enum err keyspace_field_add_decimal(struct keyspace *k, const struct key_ref *key, const struct field_write *write,
                                    struct decimal_field *field, struct read_result *ret_hash)
{
    REQUIRE(write->kind == CHANGE_ADD);
    struct writing w = { .key = key_lock(k, key), .write = write, .hash = ret_hash };
    struct member_value one = { .name = field->name };
    struct key_member m;
    enum err err = writing_begin(&w, &one, 1);
    if (err == ERR_OK && select_field(&w, &one, &m)) err = add_decimal(&w, &m, &field->number);
    field->exists = one.exists;
    return writing_end(&w, err);
}

enum err keyspace_field_add(struct keyspace *k, const struct key_ref *key, struct bytes field, int64_t delta,
                            struct read_result *ret_field)
{
    const uint64_t hash = keyspace_hash_member(key->hash, NAME_FIELD, field);
    struct stripe *s = keyspace_stripe(k, hash);
    enum err err = ERR_OK;
    *ret_field = (struct read_result){ 0 };
    spinlock_take(&s->lock);
    const uint32_t number = table_find_member(s, hash, &(struct name_parts){ NAME_FIELD, key->db, key->name, field });
    const struct collection *coll = number > 0 ? collection_of(s, stripe_cell(s, number)) : NULL;
    const bool is_fast = coll && !coll->is_shadowed && coll->type == KEY_HASH;
    if (is_fast) err = stripe_add_at(k, s, number, 0, (struct bytes){ 0 }, delta, keyspace_view(k, s), ret_field, NULL);
    spinlock_give(&s->lock);
    if (is_fast) return err;
    struct member_value one = { .name = field, .value = delta };
    struct read_result whole;
    err = keyspace_fields_write(k, key, &(struct field_write){ .kind = CHANGE_ADD }, &one, 1, &whole);
    *ret_field = (struct read_result){ .value = one.value, .exists = true, .commit = whole.commit };
    return err;
}
