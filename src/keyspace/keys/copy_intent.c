/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keys/copy_intent.h"

#include <xxhash.h>

#define RECORD_VERSION 1u /* also keeps the record from reading as a number */

/* The name of a field. Only the flags of the source and the target have a database and a key. */
struct field_name {
    uint8_t flag, id[8], db, key_hash[8];
};

static struct open_key intents_lock(struct keyspace *k)
{
    const struct bytes name = bytes_of_text(RESERVED_PREFIX "copies");
    const struct key_ref key = key_in_db(name, keyspace_hash_key(k, name), UNFLUSHED_DB);
    return key_lock(k, &key);
}

static void intents_unlock(const struct open_key *o, uint64_t *commit)
{
    if (o->collection > 0) *commit = greater(*commit, key_collection(o)->commit);
    key_unlock(o);
}

static struct field_name name_for_key(const struct key_ref *key)
{
    struct field_name name = { .db = (uint8_t)key->db };
    little_endian_store(name.key_hash, XXH3_64bits(key->name.ptr, key->name.len), sizeof name.key_hash);
    return name;
}

static struct key_member find_flag(const struct open_key *o, const struct copy_intent *intent, unsigned flag,
                                   struct field_name *room)
{
    *room = flag == INTENT_HAS_SOURCE   ? name_for_key(&intent->from)
            : flag == INTENT_HAS_TARGET ? name_for_key(&intent->to)
                                        : (struct field_name){ 0 };
    room->flag = (uint8_t)flag;
    little_endian_store(room->id, intent->id, sizeof room->id);
    return key_member_find(o, KEY_HASH, bytes_of(room, sizeof *room));
}

/* The next field that exists. */
static bool next_field(const struct open_key *o, uint32_t *cursor, struct key_member *ret_member,
                       struct field_name *ret_name)
{
    while (key_member_scan(o, cursor, ret_member)) {
        if (ret_member->name.len != sizeof *ret_name || !stripe_holds(o->s, ret_member->cell)) continue;
        memcpy(ret_name, ret_member->name.ptr, sizeof *ret_name);
        return true;
    }
    return false;
}

void intent_release(struct copy_intent *intent)
{
    buffer_release(&intent->cutoff.seqs);
    buffer_release(&intent->record);
}

/* Encoding */

static void encode_key(struct buffer *b, const struct key_ref *key)
{
    buffer_u8(b, (uint8_t)key->db);
    buffer_string(b, key->name);
}

static enum err intent_encode(struct copy_intent *intent)
{
    struct buffer *b = &intent->record;
    const struct cutoff_seq *seqs = (const void *)intent->cutoff.seqs.ptr;
    buffer_u8(b, RECORD_VERSION);
    buffer_u8(b, intent->moves);
    buffer_u8(b, (uint8_t)key_types[intent->type].member_kind);
    encode_key(b, &intent->from);
    encode_key(b, &intent->to);
    buffer_varint(b, intent->expires_ms);
    buffer_id(b, &intent->cutoff.writer);
    buffer_varint(b, intent->cutoff.time);
    for (size_t i = 0; i < intent->cutoff.seqs.len / sizeof *seqs; i++) {
        buffer_id(b, &seqs[i].replica);
        buffer_varint(b, seqs[i].seq);
    }
    if (b->failed || intent->cutoff.seqs.failed) return ERR_NOMEM;
    return b->len <= TEXT_BYTES_MAX ? ERR_OK : ERR_VALUE_TOO_LONG;
}

static struct key_ref decode_key(const struct keyspace *k, struct reader *r)
{
    const uint32_t db = reader_u8(r);
    const struct bytes name = reader_string(r, NAME_BYTES_MAX);
    r->failed |= db >= DATABASES || name.len == 0 || key_is_reserved(name);
    return r->failed ? (struct key_ref){ 0 } : key_in_db(name, keyspace_hash_key(k, name), db);
}

enum err intent_decode(const struct keyspace *k, struct copy_intent *intent)
{
    struct reader r = reader_of(buffer_view(&intent->record));
    const uint8_t version = reader_u8(&r), moves = reader_u8(&r), kind = reader_u8(&r);
    if (version != RECORD_VERSION || moves > 1 || kind >= NAME_KINDS || kind == NAME_HEAD) return ERR_CORRUPT;
    intent->moves = moves;
    intent->type = key_type_of_member((enum name_kind)kind);
    intent->from = decode_key(k, &r);
    intent->to = decode_key(k, &r);
    intent->expires_ms = reader_varint(&r);
    intent->cutoff.writer = reader_id(&r);
    intent->cutoff.time = reader_varint(&r);
    buffer_clear(&intent->cutoff.seqs);
    while (reader_left(&r) > 0) {
        struct cutoff_seq item = { .replica = reader_id(&r) };
        item.seq = reader_varint(&r);
        buffer_bytes(&intent->cutoff.seqs, bytes_of(&item, sizeof item));
    }
    r.failed |= intent->cutoff.time < 2;
    r.failed |= intent->from.db == intent->to.db && bytes_equal(intent->from.name, intent->to.name);
    return r.failed ? ERR_CORRUPT : buffer_end(&intent->cutoff.seqs);
}

/* Writing */

enum err intent_write(struct keyspace *k, struct copy_intent *intent, uint64_t *commit)
{
    enum err err = intent_encode(intent);
    if (err != ERR_OK) return err;
    intent->id = XXH3_64bits(intent->record.ptr, intent->record.len);
    struct open_key o = intents_lock(k);
    for (unsigned flag = INTENT_SETS_TTL; flag > 0 && err == ERR_OK; flag >>= 1) { /* the record is last */
        struct field_name name;
        struct key_member m = find_flag(&o, intent, flag, &name);
        struct assign_request request = { .kind = ASSIGN_KEEPING_TTL };
        if (flag == INTENT_IS_OPEN) request.value = value_of_bytes(buffer_view(&intent->record));
        err = key_member_assign(&o, &m, &request);
        if (err == ERR_OK) intent->flags |= flag;
    }
    intents_unlock(&o, commit);
    return err;
}

enum err intent_clear(struct keyspace *k, struct copy_intent *intent, unsigned flags, uint64_t *commit)
{
    if (!(flags & intent->flags)) return ERR_OK;
    enum err err = ERR_OK;
    struct open_key o = intents_lock(k);
    for (unsigned flag = INTENT_IS_OPEN; flag < INTENT_FLAGS && err == ERR_OK; flag <<= 1) {
        if (!(flag & flags & intent->flags)) continue;
        struct field_name name;
        struct key_member m = find_flag(&o, intent, flag, &name);
        err = key_member_delete(&o, &m);
        if (err == ERR_OK) intent->flags &= ~flag;
    }
    intents_unlock(&o, commit);
    return err;
}

/* With `key` NULL, for all keys of the other databases. */
static enum err clear_key_flags(struct keyspace *k, const struct key_ref *key, uint32_t spared_dbs, uint64_t *commit)
{
    enum err err = ERR_OK;
    struct open_key o = intents_lock(k);
    struct key_member m;
    struct field_name name;
    uint32_t cursor = 0;
    while (err == ERR_OK && next_field(&o, &cursor, &m, &name) && keyspace_may_write(k) == ERR_OK) {
        if (name.flag != INTENT_HAS_SOURCE && name.flag != INTENT_HAS_TARGET) continue;
        if (name.db >= DATABASES || spared_dbs >> name.db & 1) continue;
        if (key && memcmp(name.key_hash, name_for_key(key).key_hash, sizeof name.key_hash) != 0) continue;
        err = key_member_delete(&o, &m);
        *commit = greater(*commit, key_collection(&o)->commit);
    }
    key_unlock(&o);
    return err;
}

enum err intents_note_replaced(struct keyspace *k, const struct key_ref *key, uint64_t *commit)
{
    return keyspace_has_collections(k) ? clear_key_flags(k, key, ~(1u << key->db), commit) : ERR_OK;
}

enum err intents_note_flushed(struct keyspace *k, uint32_t spared_dbs, uint64_t *commit)
{
    return clear_key_flags(k, NULL, spared_dbs, commit);
}

/* Reading */

static enum err read_record(const struct open_key *o, const struct key_member *m, struct copy_intent *intent)
{
    struct read_result reading;
    key_member_read(o, m, &reading);
    buffer_clear(&intent->record);
    buffer_bytes(&intent->record, key_member_value(o, m, &reading).text);
    const enum err err = intent->record.failed ? ERR_NOMEM : intent_decode(o->k, intent);
    intent->flags = 0;
    for (unsigned flag = INTENT_IS_OPEN; flag < INTENT_FLAGS && err == ERR_OK; flag <<= 1) {
        struct field_name name;
        const struct key_member field = find_flag(o, intent, flag, &name);
        key_member_read(o, &field, &reading);
        if (reading.exists) intent->flags |= flag;
    }
    return err;
}

enum err intent_next(struct keyspace *k, uint32_t *cursor, struct copy_intent *intent)
{
    if (!keyspace_has_collections(k)) return ERR_NOT_FOUND;
    enum err err = ERR_NOT_FOUND;
    const struct open_key o = intents_lock(k);
    struct key_member m;
    for (struct field_name name; err == ERR_NOT_FOUND && next_field(&o, cursor, &m, &name);) {
        if (name.flag != INTENT_IS_OPEN) continue;
        intent->id = little_endian_load(name.id, sizeof name.id);
        err = read_record(&o, &m, intent);
        if (err == ERR_CORRUPT) err = ERR_NOT_FOUND; /* a later release has written it */
    }
    key_unlock(&o);
    return err;
}
