/* SPDX-License-Identifier: Apache-2.0 */
/* A block is either rejected or canonical: re-encoding it must give the same bytes, also on a node that interned the
 * replica ids in another order. The mutator forges blocks and edits valid ones. */
#include "crdt/block.h"

#include "crdt/replicas.h"
#include "fuzz/forge.h"
#include "fuzz/harness.h"

/* Writes the entry that was read last, possibly modified, with its before-images. */
static enum err recode_entry(const struct block_reader *r, struct block_writer *w, struct replicas *replicas,
                             struct bytes name, const struct entry *entry)
{
    struct entry before_images[BEFORE_IMAGES_MAX];
    uint32_t count = 0;
    enum err err = block_before_images(r, replicas, before_images, &count);
    if (err == ERR_OK) block_put_with_images(w, replicas, name, entry, before_images, count);
    for (uint32_t i = 0; i < count; i++) extras_free(before_images[i].extras);
    return err;
}

/* Decodes the block and encodes it to `out`. Returns false if it is corrupt. */
static bool recode(struct bytes block, struct replicas *replicas, struct buffer *out)
{
    struct block_reader r;
    if (block_open(&r, block) != ERR_OK) return false;
    struct block_writer w;
    block_begin(&w, out, &r.header);
    struct bytes name;
    struct entry entry;
    enum err err;
    while ((err = block_next(&r, replicas, &name, &entry)) == ERR_OK) {
        REQUIRE(name.ptr >= block.ptr && name.ptr + name.len <= block.ptr + block.len);
        REQUIRE(recode_entry(&r, &w, replicas, name, &entry) == ERR_OK);
        extras_free(entry.extras);
    }
    block_end(&w, r.header.to);
    return err == ERR_STALE;
}

/* Validates the block as a node does for a peer's, skipping plain entries. */
static bool is_valid_by_fast_path(struct bytes block, struct replicas *replicas)
{
    struct block_reader r;
    struct bytes name;
    struct entry entry;
    enum err err = block_open(&r, block);
    while (err == ERR_OK) {
        block_skip_plain(&r);
        err = block_next(&r, replicas, &name, &entry);
        if (err == ERR_OK) extras_free(entry.extras);
    }
    return err == ERR_STALE;
}

/* A copy of the replica table in reverse order. */
static struct replicas *reverse_table(const struct replicas *replicas)
{
    struct replicas *reversed = NULL;
    REQUIRE(replicas_new(&reversed) == ERR_OK);
    for (uint32_t i = replicas_count(replicas); i-- > 1;) {
        uint32_t index;
        REQUIRE(replicas_intern(reversed, replicas_id(replicas, i), &index) == ERR_OK);
    }
    return reversed;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes block = fence_copy(0, bytes_of(data, size));
    struct replicas *replicas = NULL;
    REQUIRE(replicas_new(&replicas) == ERR_OK);
    struct buffer again = { 0 }, elsewhere = { 0 };
    bool is_valid = recode(block, replicas, &again);
    REQUIRE((block_check(block) == ERR_OK) == is_valid);
    REQUIRE(is_valid_by_fast_path(block, replicas) == is_valid);
    if (is_valid) {
        REQUIRE(bytes_equal(buffer_view(&again), block));
        struct replicas *reversed = reverse_table(replicas);
        REQUIRE(recode(block, reversed, &elsewhere));
        REQUIRE(bytes_equal(buffer_view(&elsewhere), block));
        replicas_free(reversed);
    }
    buffer_release(&again);
    buffer_release(&elsewhere);
    replicas_free(replicas);
    return 0;
}

/* Copies a valid block with some entries changed or dropped. The result is valid too. */
static bool vary(struct random *random, struct bytes block, struct buffer *out)
{
    struct block_reader r;
    struct replicas *replicas = NULL;
    REQUIRE(replicas_new(&replicas) == ERR_OK);
    bool is_valid = block_check(block) == ERR_OK && block_open(&r, block) == ERR_OK;
    if (is_valid) {
        struct block_writer w;
        struct bytes name;
        struct entry entry;
        block_begin(&w, out, &r.header);
        while (block_next(&r, replicas, &name, &entry) == ERR_OK) {
            uint64_t dice = random_below(random, 4);
            if (dice == 0 && r.image_count == 0) entry.net = forge_net(random);
            if (dice != 1) REQUIRE(recode_entry(&r, &w, replicas, name, &entry) == ERR_OK);
            extras_free(entry.extras);
        }
        block_end(&w, r.header.to);
    }
    replicas_free(replicas);
    return is_valid;
}

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t size_max, unsigned seed)
{
    struct random random;
    struct buffer out = { 0 };
    random_init(&random, seed);
    uint64_t dice = random_below(&random, 8);
    if (dice > 2 || (dice > 0 && !vary(&random, bytes_of(data, size), &out)))
        return LLVMFuzzerMutate(data, size, size_max);
    if (dice == 0) forge_block(&random, random_below(&random, 2), &out);
    return mutator_finish(&out, data, size_max);
}
