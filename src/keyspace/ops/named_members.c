/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keys/named_members.h"

#include "keyspace/hash/fields.h"
#include "keyspace/keys/admission.h"
#include "keyspace/set/set.h"
#include "keyspace/sorted_set/open_set.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/table.h"

/* Reading */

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

/* Of a hash or a set. */
static enum err read_member(const struct open_key *o, enum key_type type, struct member_value *member,
                            struct buffer *text, uint64_t *commit)
{
    *member = (struct member_value){ .name = member->name };
    if (o->collection == 0) return ERR_OK;
    struct read_result reading;
    const struct key_member m = key_member_look_up(o, type, member->name, commit, &reading);
    *member = (struct member_value){ m.name, reading.value, .exists = reading.exists, .form = reading.form };
    return text && reading.form != VALUE_INTEGER ? copy_text(key_member_value(o, &m, &reading), member, text) : ERR_OK;
}

enum err keyspace_members_read(struct keyspace *k, const struct key_ref *key, enum key_type type,
                               struct member_value *members, uint32_t count, struct buffer *text,
                               struct read_result *ret_key)
{
    const struct open_key o = key_lock(k, key);
    size_t at = text ? text->len : 0;
    enum err err = key_read_as(&o, type, ret_key);
    for (uint32_t i = 0; i < count && err == ERR_OK; i++) {
        if (type == KEY_SORTED_SET)
            (void)sorted_set_look_up(&o, &members[i], &ret_key->commit, &members[i].score);
        else
            err = read_member(&o, type, &members[i], text, &ret_key->commit);
    }
    key_unlock(&o);
    for (uint32_t i = 0; i < count && err == ERR_OK && text && text->len > 0; at += members[i++].text.len)
        members[i].text.ptr = text->ptr + at;
    return err;
}

/* Writing */

static enum err check_lengths(const struct member_value *members, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (members[i].name.len > NAME_BYTES_MAX) return ERR_TOO_LONG;
        if (members[i].form == VALUE_TEXT && members[i].text.len > TEXT_BYTES_MAX) return ERR_VALUE_TOO_LONG;
    }
    return ERR_OK;
}

static enum err write_member(struct open_key *o, enum key_type type, const struct member_write *write,
                             struct member_value *member, uint64_t *commit)
{
    struct key_member m;
    double old_score = 0;
    if (type == KEY_SORTED_SET) {
        m = sorted_set_look_up(o, member, commit, &old_score);
    } else {
        struct read_result before;
        m = key_member_look_up(o, type, member->name, commit, &before);
        member->exists = before.exists;
    }
    member->has_new_score = false;
    member->is_written = !(write->conditions & (member->exists ? IF_ABSENT : IF_PRESENT));
    if (!member->is_written) return ERR_OK;
    if (write->kind == CHANGE_DELETE) return member->exists ? key_member_delete(o, &m) : ERR_OK;
    if (type == KEY_SORTED_SET) return sorted_set_write_score(o, &m, write, old_score, member, commit);
    return type == KEY_SET ? set_add_member(o, &m, commit) : hash_write_field(o, &m, write, member, commit);
}

enum err keyspace_members_write(struct keyspace *k, const struct key_ref *key, enum key_type type,
                                const struct member_write *write, struct member_value *members, uint32_t count,
                                struct read_result *ret_key)
{
    struct open_key o = key_lock(k, key);
    enum err err = key_read_as(&o, type, ret_key);
    const bool deletes = write->kind == CHANGE_DELETE;
    const bool sets_ttl = write->ttl_ms > 0 && !(write->keeps_ttl && ret_key->expires_ms > 0);
    if (err == ERR_OK) err = keyspace_may_write(k);
    if (err == ERR_OK && !deletes) err = check_lengths(members, count);
    if (err == ERR_OK && sets_ttl && keyspace_ttls_refused(k) && !keyspace_in_section()) err = ERR_SKEWED;
    if (err == ERR_OK) err = key_admit_members(&o, type, write, members, count);

    uint64_t commit = ret_key->commit;
    bool has_written = false, has_text = false;
    for (uint32_t i = 0; i < count && err == ERR_OK; i++) {
        err = write_member(&o, type, write, &members[i], &commit);
        has_written |= members[i].is_written;
        has_text |= members[i].form == VALUE_TEXT;
    }

    key_read(&o, ret_key);
    if (err == ERR_OK && sets_ttl && has_written && (ret_key->exists || !deletes)) {
        err = key_set_ttl(&o, (struct ttl_request){ TTL_AFTER, write->ttl_ms });
        key_read(&o, ret_key);
    }
    if (commit > ret_key->commit) ret_key->commit = commit;
    if (has_text) memory_usage_update(k, o.s);
    key_unlock(&o);
    return err;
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
    err = keyspace_members_write(k, key, KEY_HASH, &(struct member_write){ .kind = CHANGE_ADD }, &one, 1, &whole);
    *ret_field = (struct read_result){ .value = one.value, .exists = true, .commit = whole.commit };
    return err;
}
