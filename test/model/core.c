/* SPDX-License-Identifier: Apache-2.0 */
/* One counter in one keyspace, as a library for core.py. */
#include "crdt/replicas.h"
#include "keyspace/keyspace_change.h"
#include "keyspace/merge/keyspace_replica.h"

#include "base/alloc.h"

struct core {
    struct replicas *replicas;
    struct keyspace *keyspace;
    uint64_t hash, commit, seq;
    uint32_t own;
};

struct answer {
    int64_t value, applied;
    uint64_t expires_ms;
    uint32_t exists, done;
};

static const struct bytes name = { (const uint8_t *)"a", 1 };

static void check(enum err err)
{
    REQUIRE(err == ERR_OK);
}

struct core *core_new(uint32_t index, uint32_t count)
{
    struct core *c = mem_alloc_zero(1, sizeof *c);
    REQUIRE(c);
    check(replicas_new(&c->replicas));
    for (uint32_t i = 0; i < count; i++) {
        uint32_t replica;
        check(replicas_intern(c->replicas, &(struct id128){ { (uint8_t)(i + 1) } }, &replica));
        REQUIRE(replica == i + 1);
    }
    c->own = index + 1;
    check(keyspace_new(&(struct keyspace_options){ .shards = 1, .replicas = c->replicas }, &c->keyspace));
    keyspace_set_own(c->keyspace, c->own);
    c->hash = keyspace_hash(c->keyspace, name);
    return c;
}

void core_free(struct core *c)
{
    keyspace_free(c->keyspace);
    replicas_free(c->replicas);
    mem_free(c);
}

struct answer core_change(struct core *c, uint64_t now_us, int kind, int64_t amount, int life, uint64_t at_ms)
{
    keyspace_set_clock(c->keyspace, now_us);
    const struct change change = { .kind = (enum change_kind)kind,
                                   .amount = amount,
                                   .lower = INT64_MIN,
                                   .upper = INT64_MAX,
                                   .life = (enum change_life)life,
                                   .at_ms = at_ms };
    struct changed changed;
    check(keyspace_change(c->keyspace, c->hash, name, &change, &changed));
    return (struct answer){ changed.after.value, changed.applied, changed.after.expires_ms, changed.after.exists,
                            changed.done };
}

/* The block of a commit; 0 bytes if there is nothing to be committed. */
size_t core_commit(struct core *c, uint8_t *bytes, size_t cap)
{
    struct buffer out = { 0 };
    struct block_writer block;
    struct batch batch = { 0 };
    const struct block_head head = { BLOCK_DELTA, *replicas_id(c->replicas, c->own), .nonce = 1, .from = c->seq };
    block_begin(&block, &out, &head);
    check(keyspace_take(c->keyspace, ++c->commit, c->seq + 1, &batch, &block));
    c->seq += batch.count;
    block_end(&block, c->seq);
    const size_t len = batch.count > 0 ? out.len : 0;
    check(buffer_end(&out));
    REQUIRE(len <= cap);
    if (len > 0) memcpy(bytes, out.ptr, len);
    keyspace_publish(c->keyspace, &batch);
    replicas_raise_known(c->replicas, c->own, c->seq, 1);
    replicas_raise_durable(c->replicas, c->own, c->seq);
    batch_release(&batch);
    buffer_release(&out);
    return len;
}

void core_hear(struct core *c, uint64_t now_us, uint32_t from, const uint8_t *bytes, size_t len)
{
    struct block_reader r;
    struct bytes found;
    struct entry entry;
    cell_ref cell = CELL_REF_NONE;
    keyspace_set_clock(c->keyspace, now_us);
    check(block_open(&r, bytes_of(bytes, len)));
    check(block_next(&r, c->replicas, &found, &entry));
    check(keyspace_merge(c->keyspace, from + 1, c->hash, name, &entry, NULL, 0, &cell));
}
