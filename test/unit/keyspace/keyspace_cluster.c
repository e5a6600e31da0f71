/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/keyspace/keyspace_cluster.h"

#include "keyspace/receipts/receipts.h"
#include "sim/shorthands.h"

void cluster_start(struct node *n, uint32_t index, int64_t skew_us)
{
    *n = (struct node){ .index = index, .skew_us = skew_us };
    assert_ok(replicas_new(&n->replicas));
    for (uint32_t i = 1; i <= NODES_MAX; i++) {
        uint32_t replica;
        assert_ok(replicas_intern(n->replicas, &(struct id128){ { (uint8_t)i } }, &replica));
        assert_int_equal(replica, i);
    }
    assert_ok(keyspace_new(&(struct keyspace_options){ .stripes = 1, .replicas = n->replicas }, &n->keyspace));
    keyspace_set_own(n->keyspace, index + 1);
}

uint64_t cluster_advance_clock(const struct cluster *c, const struct node *n)
{
    const uint64_t clock_us = c->now_us + (uint64_t)n->skew_us;
    keyspace_set_clock(n->keyspace, clock_us);
    while (keyspace_expire(n->keyspace, 10)) continue;
    return clock_us / 1000;
}

static uint64_t known_seq(const struct cluster *c, const struct node *n, uint32_t of)
{
    const uint32_t count = n->index == of ? n->published_count : n->received[of];
    return count > 0 ? c->nodes[of].published[count - 1]->to : 0;
}

void cluster_publish(struct node *n)
{
    if (n->flying == 0) return;
    struct flight f = n->flights[0];
    memmove(n->flights, n->flights + 1, --n->flying * sizeof f);
    keyspace_publish(n->keyspace, &f.batch);
    replicas_raise_known(n->replicas, n->index + 1, f.block->to, 5);
    replicas_raise_durable(n->replicas, n->index + 1, f.block->to);
    batch_release(&f.batch);
    n->published[n->published_count++] = f.block;
}

void cluster_take(const struct cluster *c, struct node *n, uint32_t step)
{
    struct block *block = calloc(1, sizeof *block);
    struct block_writer writer;
    const struct block_header header = {
        .kind = BLOCK_DELTA, .replica = *replicas_id(n->replicas, n->index + 1), .incarnation_id = 5, .from = n->seq
    };
    if (n->flying == FLIGHTS_MAX) cluster_publish(n);
    assert_true(block && n->published_count + FLIGHTS_MAX < BLOCKS_MAX);
    struct flight *f = &n->flights[n->flying++];
    *f = (struct flight){ .block = block };
    block->step = step;
    block->at_ms = cluster_advance_clock(c, n);
    for (uint32_t i = 0; i < c->count; i++) block->known[i] = known_seq(c, n, i);
    block_begin(&writer, &block->bytes, &header);
    n->commit++;
    mem_fail_at(n->fail_at);
    enum err err;
    while ((err = keyspace_take(n->keyspace, n->commit, n->seq + 1, &f->batch, &writer)) == ERR_NOMEM) continue;
    mem_fail_at(0);
    assert_ok(err);
    n->seq = block->to = n->seq + f->batch.count;
    block_end(&writer, n->seq);
    assert_ok(buffer_end(&block->bytes));
}

void cluster_publish_all(struct node *n)
{
    while (n->flying > 0) cluster_publish(n);
}

void cluster_release(struct cluster *c)
{
    for (uint32_t i = 0; i < c->count; i++) {
        struct node *n = &c->nodes[i];
        cluster_publish_all(n);
        for (uint32_t b = 0; b < n->published_count; b++) {
            buffer_release(&n->published[b]->bytes);
            free(n->published[b]);
        }
        keyspace_free(n->keyspace);
        replicas_free(n->replicas);
    }
}

static void receive_block(struct node *n, uint32_t from, const struct block *block)
{
    struct block_reader r;
    struct bytes found;
    struct entry entry;
    assert_ok(block_open(&r, buffer_view(&block->bytes)));
    while (block_next(&r, n->replicas, &found, &entry) == ERR_OK) {
        cell_ref cell = CELL_REF_NONE;
        const uint64_t hash = keyspace_hash(n->keyspace, found);
        struct entry images[BEFORE_IMAGES_MAX];
        uint32_t count = 0;
        assert_ok(block_before_images(&r, n->replicas, images, &count));
        if (count == 0 && keyspace_merge_buckets(n->keyspace, from + 1, &found, &entry, 1, &cell) > 0) { /* if forced */
            extras_free(entry.extras);
            continue;
        }
        enum err err;
        mem_fail_at(n->fail_at);
        while ((err = keyspace_merge_with_images(n->keyspace, from + 1, hash, found, &entry, images, count, &cell)) ==
               ERR_NOMEM)
            continue;
        mem_fail_at(0);
        assert_ok(err);
    }
}

void cluster_receive(struct node *n, const struct node *from, uint32_t step)
{
    uint32_t *received = &n->received[from->index];
    while (*received < from->published_count && from->published[*received]->step <= step)
        receive_block(n, from->index, from->published[(*received)++]);
}

void cluster_poll(const struct cluster *c, struct node *n, const struct node *other)
{
    n->polled_blocks[other->index] = other->published_count;
    for (uint32_t i = 0; i < c->count; i++) n->polled_known[other->index][i] = known_seq(c, other, i);
}

void cluster_collect(const struct cluster *c, struct node *n)
{
    uint64_t stable[NODES_MAX + 1] = { 0 };
    struct gc_pass t = { .marks = { .replicated = stable,
                                    .count = NODES_MAX + 1,
                                    .stable = known_seq(c, n, n->index),
                                    .delivered_ms = UINT64_MAX },
                         .round = ++n->rounds,
                         .may_drop = true };
    for (uint32_t i = 0; i < c->count; i++) stable[i + 1] = known_seq(c, n, i);
    for (uint32_t other = 0; other < c->count; other++) {
        if (other == n->index) continue;
        for (uint32_t i = 0; i < c->count; i++) {
            if (n->polled_known[other][i] < stable[i + 1]) stable[i + 1] = n->polled_known[other][i];
        }
        const uint32_t count =
            n->polled_blocks[other] < n->received[other] ? n->polled_blocks[other] : n->received[other];
        const struct block nothing = { 0 }, *last = count > 0 ? c->nodes[other].published[count - 1] : &nothing;
        if (last->known[n->index] < t.marks.stable) t.marks.stable = last->known[n->index];
        if (last->at_ms < t.marks.delivered_ms) t.marks.delivered_ms = last->at_ms;
    }
    enum err err;
    mem_fail_at(n->fail_at);
    do {
        t.cells_max = 10;
        err = keyspace_collect(n->keyspace, &t);
    } while (err == ERR_NOMEM || (err == ERR_OK && t.more));
    mem_fail_at(0);
    assert_ok(err);
}

void cluster_start_all(struct cluster *c, uint32_t count)
{
    *c = (struct cluster){ .count = count, .now_us = UINT64_C(1800000000000000) };
    for (uint32_t i = 0; i < count; i++) {
        struct node *n = &c->nodes[i];
        cluster_start(n, i, 0);
        keyspace_receipts(n->keyspace)->own_writer = *replicas_id(n->replicas, i + 1);
        keyspace_receipts(n->keyspace)->own_incarnation_id = i + 1;
        keyspace_limit_ids(n->keyspace, ID_WINDOW_MS_DEFAULT, ID_MEMORY_DEFAULT);
    }
    c->empty_bytes = keyspace_bytes(c->nodes[0].keyspace);
}

void cluster_commit(struct cluster *c, struct node *n)
{
    cluster_take(c, n, ++c->commits);
    cluster_publish_all(n);
}

static void receive_all_from(const struct cluster *c, struct node *n, const struct node *other)
{
    for (uint32_t i = 0; i < c->count; i++) {
        const uint32_t count = i == other->index ? other->published_count : other->received[i];
        if (i != n->index && count > 0) cluster_receive(n, &c->nodes[i], c->nodes[i].published[count - 1]->step);
    }
    cluster_poll(c, n, other);
    keyspace_set_catching_up(n->keyspace, false);
}

void cluster_sync_pair(struct cluster *c, struct node *a, struct node *b)
{
    cluster_commit(c, a);
    cluster_commit(c, b);
    receive_all_from(c, a, b);
    receive_all_from(c, b, a);
}

void cluster_sync(struct cluster *c)
{
    for (uint32_t i = 0; i < c->count; i++) cluster_commit(c, &c->nodes[i]);
    for (uint32_t i = 0; i < c->count * c->count; i++) {
        if (i % c->count != i / c->count) receive_all_from(c, &c->nodes[i % c->count], &c->nodes[i / c->count]);
    }
}

void cluster_check(const struct cluster *c)
{
    for (uint32_t i = 0; i < c->count; i++) {
        const char *violation = keyspace_check(c->nodes[i].keyspace);
        if (violation) fail_msg("node %u: %s", i, violation);
    }
}

bool cluster_flush_frees_everything(struct cluster *c)
{
    struct flush flush = { 0 };
    cluster_sync(c);
    while (!flush.has_ended) assert_ok(keyspace_flush(c->nodes[0].keyspace, &flush, 1000));
    c->now_us += UINT64_C(3600000000);
    bool is_empty = false;
    for (uint32_t round = 0; round < 30 && !is_empty; round++) {
        cluster_sync(c);
        is_empty = true;
        for (uint32_t i = 0; i < c->count; i++) {
            cluster_collect(c, &c->nodes[i]);
            is_empty &= keyspace_bytes(c->nodes[i].keyspace) == c->empty_bytes;
        }
        cluster_check(c);
    }
    return is_empty;
}

static void copy_entries(void *context, const struct visit *visit)
{
    struct keyspace *to = context;
    for (uint32_t i = 0; i < visit->count; i++) {
        struct entry entry = visit->entries[i].entry;
        cell_ref cell;
        assert_ok(extras_copy(visit->entries[i].entry.extras, &entry.extras));
        assert_ok(
            keyspace_merge(to, visit->entries[i].replica, keyspace_hash(to, visit->name), visit->name, &entry, &cell));
    }
}

void cluster_restart(const struct cluster *c, const struct node *n, struct node *ret_node)
{
    struct walk walk = { 0 };
    cluster_start(ret_node, n->index, n->skew_us);
    (void)cluster_advance_clock(c, n);
    (void)cluster_advance_clock(c, ret_node);
    while (keyspace_walk(n->keyspace, &walk, 100, copy_entries, ret_node->keyspace)) continue;
}
