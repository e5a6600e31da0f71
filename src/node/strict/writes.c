/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/writes.h"

#include "node/context.h"

struct bytes writes_next_block(struct reader *r)
{
    return reader_bytes(r, reader_u32(r));
}

static bool continues(const struct block_header *next, const struct block_header *previous)
{
    return next->from == previous->to && next->incarnation_id == previous->incarnation_id &&
           id128_equal(&next->replica, &previous->replica);
}

static bool read_header(struct bytes encoded, struct block_header *ret_header)
{
    struct block_header all = { 0 };
    for (struct reader r = reader_of(encoded); reader_left(&r) > 0;) {
        struct block_reader reader;
        const struct bytes block = writes_next_block(&r);
        if (r.failed || block_check(block) != ERR_OK || block_open(&reader, block) != ERR_OK) return false;
        const struct block_header *next = &reader.header;
        if (next->kind != BLOCK_DELTA || next->count == 0 || next->count != next->to - next->from) return false;
        if (all.to > 0 && !continues(next, &all)) return false;
        if (all.to == 0) all = *next;
        all.to = next->to;
    }
    *ret_header = all;
    return true;
}

bool writes_read(struct node *n, struct bytes encoded, struct writes *w)
{
    writes_set(w, NULL);
    if (encoded.len == 0) return true;
    if (encoded.len > WRITES_BYTES_MAX || !read_header(encoded, &w->header)) return false;
    const enum err err = replicas_intern(n->replicas, &w->header.replica, &w->replica);
    if (err == ERR_OK) w->bytes = shared_copy(encoded);
    n->failed |= err == ERR_NOMEM || (err == ERR_OK && !w->bytes);
    return w->bytes != NULL;
}

/* The members of a collection mostly follow each other, and then need one hash. */
static enum err add_keys(struct node *n, struct bytes block, struct buffer *hashes)
{
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    uint64_t previous = 0;
    enum err err = block_open(&reader, block);
    while (err == ERR_OK && (err = block_next(&reader, n->replicas, &name, &entry)) == ERR_OK) {
        const uint64_t hash = keyspace_hash_key(n->keyspace, name_decode(name).key);
        extras_free(entry.extras);
        if (hashes->len == 0 || hash != previous) buffer_bytes(hashes, bytes_of(&hash, sizeof hash));
        previous = hash;
    }
    if (err == ERR_STALE) return buffer_end(hashes);
    return err == ERR_NOMEM ? err : ERR_CORRUPT;
}

enum err writes_list_keys(struct node *n, const struct writes *w, struct undecided_keys *keys)
{
    struct buffer *hashes = &keys->hashes;
    REQUIRE(w->bytes && hashes->len == 0);
    for (struct reader r = reader_of(writes_view(w)); reader_left(&r) > 0;) {
        const enum err err = add_keys(n, writes_next_block(&r), hashes);
        if (err != ERR_OK) return err;
    }
    qsort(hashes->ptr, hashes->len / sizeof(uint64_t), sizeof(uint64_t), undecided_keys_compare);
    atomic_store(&keys->exist, true);
    return ERR_OK;
}

bool writes_are_held(const struct node *n, const struct writes *w)
{
    return replicas_version(n->replicas, w->replica)->complete >= w->header.to;
}

bool writes_are_obsolete(const struct node *n, const struct writes *w)
{
    const struct block_header *header = &w->header;
    const uint64_t known = replicas_version(n->replicas, w->replica)->known;
    const struct id128 reassigned = incarnations_reassigned_id(&header->replica, header->incarnation_id);
    return known < header->from || replicas_find(n->replicas, &reassigned) != REPLICA_NONE ||
           !block_matches_history(header, replicas_history(n->replicas, w->replica), lesser(known, header->to));
}
