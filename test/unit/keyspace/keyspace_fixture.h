/* SPDX-License-Identifier: Apache-2.0 */
/* A keyspace with the local replica and some foreign ones, and helpers that run a commit step by step. */
#ifndef QUIPU_TEST_UNIT_KEYSPACE_KEYSPACE_FIXTURE_H
#define QUIPU_TEST_UNIT_KEYSPACE_KEYSPACE_FIXTURE_H

#include "test/unit/testing.h"

#include "crdt/block.h"
#include "crdt/replicas.h"
#include "keyspace/replica.h"
#include "sim/shorthands.h"

#define REPLICAS 4 /* index 1 is this node's own */
#define OWN 1u

struct fixture {
    struct replicas *replicas;
    struct keyspace *keyspace;
    uint64_t commit, seq; /* of the last commit taken */
};

/* One commit from take to publish. */
struct commit {
    struct batch batch;
    struct buffer out;
    struct block_writer block;
    uint64_t number, seq_first;
};

static inline struct id128 fixture_id(uint32_t replica)
{
    return (struct id128){ { (uint8_t)replica } };
}

static inline enum err fixture_new(uint32_t stripes, struct fixture *ret_fixture)
{
    struct fixture f = { 0 };
    *ret_fixture = f; /* for compilers that do not know that a failure ends the test */
    enum err err = replicas_new(&f.replicas);
    for (uint32_t i = 1; i <= REPLICAS && err == ERR_OK; i++) {
        uint32_t index;
        struct id128 id = fixture_id(i);
        err = replicas_intern(f.replicas, &id, &index);
        if (err == ERR_OK) assert_int_equal(index, i);
    }
    struct keyspace_options options = { .stripes = stripes, .hash_seed = 99, .replicas = f.replicas };
    if (err == ERR_OK) err = keyspace_new(&options, &f.keyspace);
    if (err == ERR_OK) {
        keyspace_set_own(f.keyspace, OWN);
        *ret_fixture = f;
    } else {
        replicas_free(f.replicas);
    }
    return err;
}

static inline void fixture_release(struct fixture *f)
{
    keyspace_free(f->keyspace);
    replicas_free(f->replicas);
}

static inline uint64_t hash_of(const struct fixture *f, struct bytes name)
{
    return keyspace_hash(f->keyspace, name);
}

static inline struct read_result get(struct fixture *f, const char *name)
{
    struct bytes bytes = bytes_of_text(name);
    struct read_result reading;
    keyspace_get(f->keyspace, hash_of(f, bytes), bytes, &reading);
    return reading;
}

static inline enum err try_add(struct fixture *f, const char *name, int64_t delta, struct read_result *ret_reading)
{
    struct bytes bytes = bytes_of_text(name);
    return keyspace_add(f->keyspace, hash_of(f, bytes), bytes, delta, ret_reading);
}

static inline struct read_result add(struct fixture *f, const char *name, int64_t delta)
{
    struct read_result reading;
    assert_ok(try_add(f, name, delta, &reading));
    return reading;
}

/* Takes ownership of extras, as keyspace_merge does. The increments belong to a generation born at time 0. */
static inline enum err try_merge(struct fixture *f, uint32_t replica, const char *name, uint64_t seq, int128 net,
                                 struct extras *extras)
{
    struct bytes bytes = bytes_of_text(name);
    struct entry entry = { .seq = seq, .net = net, .extras = extras, .generation = GENERATION_FIRST };
    cell_ref cell;
    enum err err = keyspace_merge(f->keyspace, replica, hash_of(f, bytes), bytes, &entry, &cell);
    if (err != ERR_OK) extras_free(entry.extras);
    return err;
}

static inline void merge(struct fixture *f, uint32_t replica, const char *name, uint64_t seq, int128 net)
{
    assert_ok(try_merge(f, replica, name, seq, net, NULL));
}

static inline enum err commit_take_again(struct fixture *f, struct commit *c)
{
    enum err err = keyspace_take(f->keyspace, c->number, c->seq_first, &c->batch, &c->block);
    if (err != ERR_OK) return err;
    f->commit = c->number;
    f->seq = c->seq_first + c->batch.count - 1;
    block_end(&c->block, f->seq);
    return buffer_end(&c->out);
}

/* After an error the caller may retry with commit_take_again, and must eventually call commit_release. */
static inline enum err commit_take(struct fixture *f, struct commit *c)
{
    *c = (struct commit){ .number = f->commit + 1, .seq_first = f->seq + 1 };
    struct block_header header = {
        .kind = BLOCK_DELTA, .replica = fixture_id(OWN), .incarnation_id = 5, .from = f->seq
    };
    block_begin(&c->block, &c->out, &header);
    /* Allocating the test's own buffer can fail too, which leaves no block to write to. */
    if (buffer_end(&c->out) != ERR_OK) return ERR_NOMEM;
    return commit_take_again(f, c);
}

static inline void commit_release(struct commit *c)
{
    batch_release(&c->batch);
    buffer_release(&c->out);
}

static inline void commit_publish(struct fixture *f, struct commit *c)
{
    keyspace_publish(f->keyspace, &c->batch);
    commit_release(c);
}

static inline void commit_all(struct fixture *f)
{
    struct commit c;
    assert_ok(commit_take(f, &c));
    commit_publish(f, &c);
}

#endif
