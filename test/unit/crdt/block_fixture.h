/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers that decode and re-encode blocks. */
#ifndef QUIPU_TEST_UNIT_CRDT_BLOCK_FIXTURE_H
#define QUIPU_TEST_UNIT_CRDT_BLOCK_FIXTURE_H

#include "test/unit/testing.h"

#include "crdt/block.h"
#include "crdt/replicas.h"

static inline struct id128 id_filled(uint8_t byte)
{
    struct id128 id;
    memset(id.bytes, byte, sizeof id.bytes);
    return id;
}

static inline struct replicas *new_replicas(void)
{
    struct replicas *r = NULL;
    assert_ok(replicas_new(&r));
    return r;
}

static inline uint32_t intern(struct replicas *r, struct id128 id)
{
    uint32_t index = REPLICA_NONE;
    assert_ok(replicas_intern(r, &id, &index));
    return index;
}

static inline struct block_header header_of(enum block_kind kind, uint64_t from, uint64_t to)
{
    struct block_header header = { .kind = kind, .replica = id_filled(0xa0), .from = from, .to = to };
    if (kind != BLOCK_DELTA) return header; /* only deltas have incarnation fields */
    header.incarnation_id = 7;
    header.prev_incarnation_id = from > 0 ? 6 : 0;
    header.finalized = 4;
    header.voted = 5;
    return header;
}

static inline enum err recode_entry(const struct block_reader *r, struct block_writer *w, struct replicas *replicas,
                                    struct bytes name, const struct entry *entry)
{
    struct entry images[BEFORE_IMAGES_MAX];
    uint32_t count = 0;
    enum err err = block_before_images(r, replicas, images, &count);
    if (err == ERR_OK) block_put_with_images(w, replicas, name, entry, images, count);
    for (uint32_t i = 0; i < count; i++) extras_free(images[i].extras);
    return err;
}

/* Decodes and re-encodes a block. The bytes must not change, whichever indices `replicas` assigns. */
static inline enum err recode(struct bytes block, struct replicas *replicas, struct buffer *out)
{
    struct block_reader r;
    enum err err = block_open(&r, block);
    if (err != ERR_OK) return err;
    struct block_writer w;
    block_begin(&w, out, &r.header);
    struct bytes name;
    struct entry entry;
    while ((err = block_next(&r, replicas, &name, &entry)) == ERR_OK) {
        err = recode_entry(&r, &w, replicas, name, &entry);
        extras_free(entry.extras);
        if (err != ERR_OK) return err;
    }
    block_end(&w, r.header.to);
    if (err != ERR_STALE) return err;
    return buffer_end(out);
}

/* Both readers must reject a corrupt block, and a valid block must have only one encoding. */
static inline enum err assert_corrupt_or_canonical(struct bytes bytes)
{
    struct fenced block = fenced_copy(bytes);
    struct replicas *replicas = new_replicas();
    struct buffer again = { 0 };
    enum err err = recode(block.bytes, replicas, &again);
    if (err == ERR_OK) {
        assert_true(bytes_equal(buffer_view(&again), block.bytes));
    } else {
        assert_err(err, ERR_CORRUPT);
    }
    assert_err(block_check(block.bytes), err);
    buffer_release(&again);
    replicas_free(replicas);
    fenced_release(&block);
    return err;
}

#endif
