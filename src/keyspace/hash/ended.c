/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/hash/ended.h"

#include "keyspace/keys/copies.h"
#include "keyspace/section.h"
#include "keyspace/store/cell_prefetch.h"
#include "keyspace/store/memory_usage.h"

#define BLOCK_BYTES 512u /* a step journals and replicates its replica's whole copy */
#define BLOCK_MARK '#'
#define PATH_BITS 24u
#define LEVEL_BITS 2u
#define LEVELS (1 + PATH_BITS / LEVEL_BITS)
#define RECORD_MARK 0x80u /* in the flags, so that no block reads as a number */
#define HEADER_BYTES 11u  /* the flags, a fingerprint of 72 bits, and the length of the fields */
#define JOINED_COPIES_MAX 64u

/* The name of the last block on an id's path. The block on each level is named by a prefix of it. */
struct path {
    uint8_t name[LEVELS];
};

static struct path path_of(struct request_id id)
{
    struct path path = { { BLOCK_MARK } };
    for (uint32_t level = 1; level < LEVELS; level++, id.high >>= LEVEL_BITS)
        path.name[level] = (uint8_t)('a' + id.high % (1u << LEVEL_BITS));
    return path;
}

static struct key_member block_find(const struct open_key *o, const struct path *path, uint32_t level)
{
    return key_member_find(o, KEY_HASH, bytes_of(path->name, level + 1));
}

static struct bytes copy_text(const struct replica_entry *writer)
{
    return assignment_value(&writer->entry.extras->assigned).text;
}

static void raise_commit(const struct open_key *o, const struct key_member *block, uint64_t *commit)
{
    struct read_result reading;
    key_member_read(o, block, &reading);
    *commit = greater(*commit, reading.commit);
}

/* Reading */

/* Consumes the copy up to the next record of the id. ERR_NOT_FOUND, ERR_CORRUPT. */
static enum err take_record(struct bytes *copy, struct request_id id, struct ended_record *ret_record)
{
    for (struct bytes rest = *copy; rest.len > 0;) {
        const uint8_t *header = rest.ptr;
        if (rest.len < HEADER_BYTES || rest.len - HEADER_BYTES < header[10] || header[0] < RECORD_MARK)
            return ERR_CORRUPT;
        rest = bytes_after(rest, HEADER_BYTES + header[10]);
        if (header[9] != id.high >> PATH_BITS || little_endian_load(header + 1, 8) != id.low) continue;
        *ret_record = (struct ended_record){ header[0] - RECORD_MARK, bytes_of(header + HEADER_BYTES, header[10]) };
        *copy = rest;
        return ERR_OK;
    }
    return ERR_NOT_FOUND;
}

/* ERR_NOT_FOUND, ERR_CORRUPT. */
static enum err block_visit(const struct open_key *o, uint32_t cell, struct request_id id, ended_visitor *visit,
                            void *context)
{
    enum err result = ERR_NOT_FOUND;
    struct held_values copies;
    values_init(&copies, o, cell);
    for (const struct replica_entry *writer; (writer = values_next(&copies));) {
        struct bytes copy = copy_text(writer);
        if (copy.len == 0 && last_value_is_live(&copies)) return ERR_CORRUPT; /* a number has no text either */
        struct ended_record record;
        for (enum err err; (err = take_record(&copy, id, &record)) != ERR_NOT_FOUND && last_value_is_live(&copies);) {
            if (err != ERR_OK || !visit(context, record)) return ERR_CORRUPT;
            result = ERR_OK;
        }
    }
    return result;
}

enum err keyspace_ended_find(struct keyspace *k, const struct key_ref *key, struct ended_lookup *lookup)
{
    const struct open_key o = key_lock(k, key);
    const struct path path = path_of(lookup->id);
    struct read_result *hash = &lookup->hash;
    enum err err = key_read_as(&o, KEY_HASH, hash);
    const bool is_void = hash->expires_ms > 0 && hash->expires_ms <= lookup->void_until_ms;
    const uint32_t fields =
        err == ERR_OK && hash->exists && !is_void ? cell_set_count(&key_collection(&o)->members) : 0;
    struct key_member blocks[LEVELS];
    uint32_t count = 0;
    for (uint32_t level = 0; level < LEVELS && count < fields; level++) {
        blocks[count] = block_find(&o, &path, level);
        if (blocks[count].cell > 0) cell_prefetch_heap(o.s, stripe_cell(o.s, blocks[count++].cell));
    }
    for (uint32_t i = 0; i < count && err == ERR_OK; i++) {
        const enum err found = block_visit(&o, blocks[i].cell, lookup->id, lookup->visit, lookup->context);
        if (found == ERR_NOT_FOUND) continue;
        raise_commit(&o, &blocks[i], &hash->commit);
        err = found;
    }
    lookup->has_other_fields = count < fields;
    key_unlock(&o);
    return err;
}

/* Writing */

/* ERR_TOO_LONG if the copies together leave no room for the record. */
static enum err block_append(struct open_key *o, struct key_member *block, struct bytes record)
{
    const uint32_t replica = atomic_load_explicit(&o->k->own, memory_order_relaxed);
    struct bytes own = { 0 };
    size_t total = record.len;
    struct held_values copies;
    values_init(&copies, o, block->cell);
    for (const struct replica_entry *writer; (writer = values_next(&copies));) {
        if (!last_value_is_live(&copies)) continue;
        total += copy_text(writer).len;
        if (writer->replica == replica) own = copy_text(writer);
    }
    if (total > BLOCK_BYTES) return ERR_TOO_LONG;
    uint8_t text[BLOCK_BYTES];
    if (own.len > 0) memcpy(text, own.ptr, own.len);
    memcpy(text + own.len, record.ptr, record.len);
    return member_write_copy(o, block, bytes_of(text, own.len + record.len));
}

/* A block gets a child only when it is full, so the blocks above the last live one need not be decoded. */
static uint32_t last_live_level(const struct open_key *o, const struct path *path)
{
    for (uint32_t level = 0; level < LEVELS; level++) {
        const uint32_t cell = block_find(o, path, level).cell;
        if (cell == 0 || collection_group(key_collection(o), stripe_cell(o->s, cell)).state >= GROUP_ENDED)
            return level > 0 ? level - 1 : 0;
    }
    return LEVELS - 1;
}

enum err keyspace_ended_add(struct keyspace *k, const struct key_ref *key, struct request_id id,
                            struct ended_record record, uint64_t *commit)
{
    REQUIRE(keyspace_in_section() && record.flags < RECORD_MARK && record.fields.len > 0);
    if (record.fields.len > UINT8_MAX) return ERR_TOO_LONG;
    uint8_t bytes[HEADER_BYTES + UINT8_MAX];
    bytes[0] = (uint8_t)(RECORD_MARK | record.flags);
    little_endian_store(bytes + 1, id.low, 8);
    bytes[9] = (uint8_t)(id.high >> PATH_BITS);
    bytes[10] = (uint8_t)record.fields.len;
    memcpy(bytes + HEADER_BYTES, record.fields.ptr, record.fields.len);

    struct open_key o = key_lock(k, key);
    const struct path path = path_of(id);
    enum err err = keyspace_may_write(k);
    if (err == ERR_OK) err = ERR_TOO_LONG;
    for (uint32_t level = last_live_level(&o, &path); level < LEVELS && err == ERR_TOO_LONG; level++) {
        struct key_member block = block_find(&o, &path, level);
        err = block_append(&o, &block, bytes_of(bytes, HEADER_BYTES + record.fields.len));
        if (err == ERR_OK) raise_commit(&o, &block, commit);
    }
    memory_usage_update(k, o.s);
    key_unlock(&o);
    return err;
}

/* Listing */

bool key_holds_ended_requests(struct bytes key)
{
    const size_t suffix_len = strlen(ENDED_INFIX) + 1;
    return key.len > suffix_len && bytes_starts_with(bytes_after(key, key.len - suffix_len), ENDED_INFIX);
}

/* The copies are sorted by their bytes, because the order of the entries differs between nodes. */
void ended_join_copies(const struct open_key *o, const struct key_member *m, struct value *value,
                       struct decimal_text *room)
{
    static _Thread_local uint8_t joined[JOINED_COPIES_MAX * BLOCK_BYTES];
    (void)room;
    const bool may_be_block = value->form == VALUE_TEXT && m->name.len > 0 && m->name.ptr[0] == BLOCK_MARK;
    if (!may_be_block || !key_holds_ended_requests(o->key.name)) return;
    size_t len = 0;
    for (struct bytes previous = { 0 }, next;; previous = next) {
        struct held_values copies;
        values_init(&copies, o, m->cell);
        next = (struct bytes){ 0 };
        for (const struct replica_entry *writer; (writer = values_next(&copies));) {
            const struct bytes copy = copy_text(writer);
            const bool is_next = bytes_compare(copy, previous) > 0 && (!next.ptr || bytes_compare(copy, next) < 0);
            if (is_next && last_value_is_live(&copies)) next = copy;
        }
        if (!next.ptr || next.len > sizeof joined - len) break;
        memcpy(joined + len, next.ptr, next.len);
        len += next.len;
    }
    if (len > 0) value->text = bytes_of(joined, len);
}
