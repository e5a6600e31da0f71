/* SPDX-License-Identifier: Apache-2.0 */
/* A node with a corrupt journal, and its peer. A slow model reads the disks to get the expected state: for each replica
 * and counter, the highest-seq entry that is valid on its owner's disk or has reached the peer. */
#define _GNU_SOURCE
#include "test/unit/replication/corruption_fixture.h"

#include "crdt/block.h"
#include "crdt/replicas.h"
#include "journal/segment.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>

struct corrupt {
    const char *file;
    uint64_t from, to;
};

struct model_entry {
    uint64_t seq;
    int64_t net;
};

/* Indexed by the node that owns the replica. */
struct model {
    struct model_entry entries[2][PAIR_COUNTERS];
};

static uint32_t counter_of(struct bytes name)
{
    char text[40];
    for (uint32_t i = 0; i < PAIR_COUNTERS; i++) {
        if (bytes_equal(name, pair_name(i, text))) return i;
    }
    fail();
    return 0;
}

static void model_merge_block(struct model *m, const struct id128 owners[2], struct bytes record)
{
    struct replicas *replicas;
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    if (block_open(&reader, record) != ERR_OK) return;
    assert_ok(replicas_new(&replicas));
    uint32_t owner = id128_equal(&reader.header.replica, &owners[0]) ? 0 : 1;
    assert_true(id128_equal(&reader.header.replica, &owners[owner]));
    while (block_next(&reader, replicas, &name, &entry) == ERR_OK) {
        struct model_entry *newest = &m->entries[owner][counter_of(name)];
        if (entry.seq > newest->seq) *newest = (struct model_entry){ entry.seq, (int64_t)entry.net };
        extras_free(entry.extras);
    }
    replicas_free(replicas);
}

static void model_merge_disk(struct model *m, const struct id128 owners[2], const struct disk *disk,
                             const struct corrupt *corrupt)
{
    static struct disk_blocks blocks;
    list_disk_blocks(disk, &blocks);
    for (uint32_t i = 0; i < blocks.count; i++) {
        const struct disk_block *p = &blocks.items[i];
        bool is_hit = corrupt && strcmp(corrupt->file, p->file) == 0 && corrupt->from < p->to && corrupt->to > p->from;
        if (is_hit) continue;
        struct bytes record = bytes_of(disk_content(disk, p->file).ptr + p->from + SEGMENT_BLOCK_BYTES,
                                       p->to - p->from - SEGMENT_BLOCK_BYTES);
        uint8_t kind = disk_content(disk, p->file).ptr[p->from + 36];
        if (kind == RECORD_OWN || kind == RECORD_PEER || kind == RECORD_ENTRIES) model_merge_block(m, owners, record);
    }
}

static int64_t model_value(const struct model *m, uint32_t counter)
{
    return m->entries[0][counter].net + m->entries[1][counter].net;
}

static void expect_model(struct pair *p, uint32_t which, const struct model *m, const int64_t more[PAIR_COUNTERS])
{
    for (uint32_t i = 0; i < PAIR_COUNTERS; i++) {
        int64_t expected = model_value(m, i) + (more ? more[i] : 0);
        if (pair_value(p, which, i) != expected)
            print_error("n%u shows counter %u as %" PRId64 ", and it should be %" PRId64 "\n", which, i,
                        pair_value(p, which, i), expected);
        assert_int_equal(pair_value(p, which, i), expected);
    }
}

/* Writes more, restarts both nodes, and expects no corruption to remain. */
static void expect_health(struct pair *p, const struct model *m)
{
    int64_t more[PAIR_COUNTERS] = { 0 };
    for (uint32_t i = 0; i < 30; i++) {
        uint32_t counter = i * 7 % PAIR_COUNTERS;
        assert_ok(pair_add(p, i % 2, counter, 5));
        more[counter] += 5;
    }
    pair_settle(p);
    for (uint32_t i = 0; i < 2; i++) expect_model(p, i, m, more);
    for (uint32_t i = 0; i < 2; i++) {
        pair_kill(p, i);
        disk_restart(p->nodes[i].disk);
        assert_ok(pair_start(p, i));
        assert_int_equal(p->nodes[i].report.corrupt_count, 0);
        expect_model(p, i, m, more);
    }
    pair_settle(p);
}

static void expect_reported(const struct pair *p, const char *file)
{
    const struct pair_node *n = &p->nodes[0];
    const bool is_gone = !disk_has(n->disk, file);
    assert_true(n->report.corrupt_count > 0);
    assert_int_equal(n->notices[NOTICE_DAMAGED], 1);
    assert_int_equal(n->last[NOTICE_DAMAGED].number, n->report.corrupt_count);
    assert_non_null(strstr(n->last[NOTICE_DAMAGED].detail, n->report.corrupt_ranges[0].file));
    if (!is_gone) assert_string_equal(n->report.corrupt_ranges[0].file, file);
    assert_int_equal(stats_get(&n->stats, STAT_journal_holes), n->report.corrupt_count);
}

/* The first node starts on its corrupt disk, reports that, and shows no value that was never written. Both nodes then
 * converge to the model. */
static void expect_repaired(const struct prepared_pair *l, struct pair *p, const struct corrupt *corrupt)
{
    struct model m = { 0 };
    model_merge_disk(&m, l->owners, l->pair.nodes[0].disk, corrupt);
    model_merge_disk(&m, l->owners, l->pair.nodes[1].disk, NULL);
    const bool is_there = disk_has(p->nodes[0].disk, corrupt->file);
    struct bytes before = { 0 };
    if (is_there) before = disk_content(p->nodes[0].disk, corrupt->file);
    uint8_t *copy = malloc(before.len + 1);
    assert_non_null(copy);
    if (is_there) memcpy(copy, before.ptr, before.len);
    assert_ok(pair_start(p, 0));
    expect_reported(p, corrupt->file);
    assert_int_equal(p->nodes[0].notices[NOTICE_GUESSED], 0);
    for (uint32_t i = 0; i < PAIR_COUNTERS; i++) assert_in_range(pair_value(p, 0, i), 0, l->pair.acked[i]);
    assert_ok(pair_start(p, 1));
    pair_settle(p);
    for (uint32_t i = 0; i < 2; i++) expect_model(p, i, &m, NULL);
    expect_health(p, &m);
    char quarantined[STORAGE_NAME_MAX];
    snprintf(quarantined, sizeof quarantined, "damaged-%.40s", corrupt->file);
    if (is_there) assert_true(bytes_equal(disk_content(p->nodes[0].disk, quarantined), bytes_of(copy, before.len)));
    free(copy);
}

static void test_flipped_bit_loses_only_that_block(void **state)
{
    (void)state;
    uint32_t renewed = 0, kept = 0;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct prepared_pair l;
        prepare_pair(seed, seed == 1 ? 1u << 20 : 1500 * seed, &l);
        static struct disk_blocks blocks;
        list_disk_blocks(l.pair.nodes[0].disk, &blocks);
        assert_true(blocks.count > (seed == 1 ? 40 : 8));
        for (uint32_t i = 0; i + 4 < blocks.count; i++) {
            const struct disk_block *at = &blocks.items[i];
            struct pair p;
            clone_pair(&l, i, &p);
            disk_flip_bit(p.nodes[0].disk, at->file, at->from + i % (at->to - at->from), i % 8);
            struct corrupt corrupt = { at->file, at->from, at->to };
            expect_repaired(&l, &p, &corrupt);
            const struct id128 id = id_of(&p, 0);
            const bool is_kept = id128_equal(&id, &l.owners[0]);
            renewed += !is_kept;
            kept += is_kept;
            pair_free(&p);
        }
        pair_free(&l.pair);
    }
    assert_true(renewed > 20);
    print_message("# %u moved to a new id, %u lost nothing of their own\n", renewed, kept);
}

/* Corrupts the first node's disk. Returns false if this block is not a suitable target. */
typedef bool corrupt_fn(struct disk *disk, const struct disk_blocks *blocks, uint32_t nth, struct corrupt *ret_corrupt);

static void corrupt_each_block(uint64_t seed, uint64_t snapshot_bytes, corrupt_fn *corrupt_disk, uint32_t at_least)
{
    struct prepared_pair l;
    static struct disk_blocks blocks;
    uint32_t done = 0;
    prepare_pair(seed, snapshot_bytes, &l);
    list_disk_blocks(l.pair.nodes[0].disk, &blocks);
    for (uint32_t nth = 0; nth + 4 < blocks.count; nth++) {
        struct pair p;
        struct corrupt corrupt;
        clone_pair(&l, nth, &p);
        if (corrupt_disk(p.nodes[0].disk, &blocks, nth, &corrupt)) {
            expect_repaired(&l, &p, &corrupt);
            done++;
        }
        pair_free(&p);
    }
    pair_free(&l.pair);
    assert_true(done >= at_least);
}

static bool zero_sector(struct disk *disk, const struct disk_blocks *blocks, uint32_t nth, struct corrupt *ret_corrupt)
{
    const struct disk_block *at = &blocks->items[nth];
    uint64_t sector = at->from / DISK_SECTOR_BYTES;
    const struct disk_block *last = &blocks->items[blocks->count - 1];
    bool is_tail = strcmp(at->file, last->file) == 0 && (sector + 1) * DISK_SECTOR_BYTES >= last->from;
    if (is_tail || sector == 0) return false;
    disk_zero_sector(disk, at->file, sector);
    *ret_corrupt = (struct corrupt){ at->file, sector * DISK_SECTOR_BYTES, (sector + 1) * DISK_SECTOR_BYTES };
    return true;
}

static void test_zeroed_sector_loses_only_its_blocks(void **state)
{
    (void)state;
    corrupt_each_block(5, 1u << 20, zero_sector, 20);
    corrupt_each_block(6, 2500, zero_sector, 5);
}

static bool truncate_file(struct disk *disk, const struct disk_blocks *blocks, uint32_t nth,
                          struct corrupt *ret_corrupt)
{
    const struct disk_block *at = &blocks->items[nth];
    uint64_t len = at->from + nth % 3 * 20;
    if (len >= at->to) return false; /* a footer has nothing but its header */
    disk_truncate(disk, at->file, len);
    *ret_corrupt = (struct corrupt){ at->file, len, UINT64_MAX };
    return true;
}

static void test_truncated_file_loses_only_its_tail(void **state)
{
    (void)state;
    corrupt_each_block(7, 1u << 20, truncate_file, 20);
    corrupt_each_block(8, 2500, truncate_file, 5);
}

static bool delete_file(struct disk *disk, const struct disk_blocks *blocks, uint32_t nth, struct corrupt *ret_corrupt)
{
    const struct disk_block *at = &blocks->items[nth], *last = &blocks->items[blocks->count - 1];
    bool is_first_of_file = nth == 0 || strcmp(blocks->items[nth - 1].file, at->file) != 0;
    if (!is_first_of_file || strcmp(at->file, last->file) == 0) return false;
    disk_delete(disk, at->file);
    *ret_corrupt = (struct corrupt){ at->file, 0, UINT64_MAX };
    return true;
}

/* For a missing file, the report names the previous or the next one. */
static void test_missing_file_loses_only_its_blocks(void **state)
{
    (void)state;
    corrupt_each_block(9, 1u << 20, delete_file, 1);
    corrupt_each_block(10, 2500, delete_file, 1);
}

/* The node has never had a peer, so it keeps every valid entry. */
static void test_standalone_node_keeps_all_valid_entries(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 2; seed++) {
        struct prepared_pair l = { 0 };
        struct pair *p = &l.pair;
        pair_new(seed, p);
        p->snapshot_bytes = seed == 1 ? 1u << 20 : 2000;
        assert_ok(pair_start(p, 0));
        for (uint32_t i = 0; i < 150; i++) assert_ok(pair_add(p, 0, i * i % PAIR_COUNTERS, i));
        l.owners[0] = id_of(p, 0);
        pair_kill(p, 0);
        static struct disk_blocks blocks;
        list_disk_blocks(p->nodes[0].disk, &blocks);
        for (uint32_t i = 0; i + 4 < blocks.count; i++) {
            const struct disk_block *at = &blocks.items[i];
            struct corrupt corrupt = { at->file, at->from, at->to };
            struct pair again;
            clone_pair(&l, i, &again);
            disk_flip_bit(again.nodes[0].disk, at->file, at->from + 30, 1);
            struct model m = { 0 };
            model_merge_disk(&m, l.owners, p->nodes[0].disk, &corrupt);
            assert_ok(pair_start(&again, 0));
            expect_reported(&again, at->file);
            expect_model(&again, 0, &m, NULL);
            pair_free(&again);
        }
        pair_free(p);
    }
}

/* A node without peers was corrupted once, and a snapshot has replaced that journal. Its earlier writes now belong to a
 * former replica id, and still exist nowhere else. */
static void test_second_corruption_of_a_standalone_node_loses_nothing_else(void **state)
{
    (void)state;
    static struct disk_blocks blocks;
    struct pair p;
    int64_t before[PAIR_COUNTERS];
    pair_new(41, &p);
    p.snapshot_bytes = 1u << 20;
    assert_ok(pair_start(&p, 0));
    for (uint32_t i = 0; i < 100; i++) assert_ok(pair_add(&p, 0, i % PAIR_COUNTERS, 1 + i));
    pair_kill(&p, 0);
    list_disk_blocks(p.nodes[0].disk, &blocks);
    const struct disk_block *at = &blocks.items[blocks.count - 4];
    disk_flip_bit(p.nodes[0].disk, at->file, at->from + 30, 1);
    assert_ok(pair_start(&p, 0));
    assert_int_equal(p.nodes[0].report.corrupt_count, 1);
    assert_ok(pair_advance(&p, 2000));
    pair_kill(&p, 0);
    assert_ok(pair_start(&p, 0));
    assert_int_equal(p.nodes[0].report.corrupt_count, 0);
    for (uint32_t i = 0; i < PAIR_COUNTERS; i++) before[i] = pair_value(&p, 0, i);
    pair_kill(&p, 0);
    list_disk_blocks(p.nodes[0].disk, &blocks);
    uint32_t footer = blocks.count;
    while (!blocks.items[--footer].is_in_snapshot) continue;
    disk_flip_bit(p.nodes[0].disk, blocks.items[footer].file, blocks.items[footer].from + 30, 1); /* no entries */
    assert_ok(pair_start(&p, 0));
    assert_int_equal(p.nodes[0].report.corrupt_count, 1);
    for (uint32_t i = 0; i < PAIR_COUNTERS; i++) assert_int_equal(pair_value(&p, 0, i), before[i]);
    pair_free(&p);
}

/* Cuts the power during the nth operation after a start on a corrupt disk, and again after the next start. Every valid
 * entry and every write acknowledged since must count once. */
static bool power_cut_at(const struct prepared_pair *l, const struct corrupt *corrupt, uint64_t nth)
{
    struct pair p;
    clone_pair(l, nth, &p);
    memset(p.acked, 0, sizeof p.acked);
    memset(p.maybe, 0, sizeof p.maybe);
    disk_flip_bit(p.nodes[0].disk, corrupt->file, corrupt->from + 20, 2);
    bool was_cut = false;
    for (uint64_t round = 0; round < 2; round++) {
        disk_cut_at(p.nodes[0].disk, round == 0 ? nth : 1 + nth * 7 % 40);
        enum err err = pair_start(&p, 0);
        for (uint32_t i = 0; i < 12 && err == ERR_OK; i++)
            err = pair_add(&p, 0, (uint32_t)(nth + i * 5) % PAIR_COUNTERS, 7);
        was_cut |= err != ERR_OK;
        if (p.nodes[0].node) pair_kill(&p, 0);
        disk_restart(p.nodes[0].disk);
    }
    struct model m = { 0 };
    model_merge_disk(&m, l->owners, l->pair.nodes[0].disk, corrupt);
    model_merge_disk(&m, l->owners, l->pair.nodes[1].disk, NULL);
    for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(&p, i));
    pair_settle(&p);
    for (uint32_t i = 0; i < PAIR_COUNTERS; i++) {
        int64_t more = pair_value(&p, 0, i) - model_value(&m, i);
        assert_in_range(more, p.acked[i], p.acked[i] + p.maybe[i]);
    }
    pair_free(&p);
    return was_cut;
}

static void test_power_cut_at_any_operation_of_the_repair_counts_everything_once(void **state)
{
    (void)state;
    for (uint64_t seed = 11; seed <= 12; seed++) {
        struct prepared_pair l;
        prepare_pair(seed, seed == 11 ? 1u << 20 : 2500, &l);
        static struct disk_blocks blocks;
        list_disk_blocks(l.pair.nodes[0].disk, &blocks);
        for (uint32_t i = 3; i < blocks.count; i += 9) {
            const struct disk_block *at = &blocks.items[i];
            struct corrupt corrupt = { at->file, at->from, at->to };
            uint64_t nth = 1;
            while (power_cut_at(&l, &corrupt, nth) && nth < 60) nth++;
            assert_true(nth > 30);
        }
        pair_free(&l.pair);
    }
}

/* With both disks corrupt, data may be lost, but the nodes must agree and count nothing twice. */
static void test_two_corrupt_nodes_agree_and_count_nothing_twice(void **state)
{
    (void)state;
    struct prepared_pair l;
    prepare_pair(13, 1u << 20, &l);
    static struct disk_blocks blocks[2];
    for (uint32_t i = 0; i < 2; i++) list_disk_blocks(l.pair.nodes[i].disk, &blocks[i]);
    struct random random;
    random_init(&random, 13);
    for (uint64_t nth = 0; nth < 60; nth++) {
        struct pair p;
        clone_pair(&l, nth, &p);
        for (uint32_t i = 0; i < 2; i++) {
            for (uint32_t k = 0; k < 1 + nth % 2; k++) {
                const struct disk_block *at = &blocks[i].items[random_below(&random, blocks[i].count - 1)];
                disk_flip_bit(p.nodes[i].disk, at->file, at->from + random_below(&random, at->to - at->from), 4);
            }
        }
        for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(&p, nth % 2 ? i : 1 - i));
        pair_settle(&p);
        for (uint32_t i = 0; i < PAIR_COUNTERS; i++) assert_in_range(pair_value(&p, 0, i), 0, p.acked[i] + p.maybe[i]);
        pair_free(&p);
    }
    pair_free(&l.pair);
}

/* One commit holds more than the size limit of a journal record. */
static void test_commit_of_many_long_names_is_written_in_several_blocks(void **state)
{
    (void)state;
    struct pair p;
    pair_new(1, &p);
    p.snapshot_bytes = 1u << 30;
    assert_ok(pair_start(&p, 0));
    char name[1024];
    memset(name, 'x', sizeof name);
    const uint32_t counters = 48000;
    for (uint32_t i = 0; i < counters; i++) {
        int len = snprintf(name, 16, "%07u", i);
        name[len] = '-';
        struct bytes bytes = bytes_of(name, sizeof name);
        struct keyspace *k = p.nodes[0].keyspace;
        struct read_result reading;
        assert_ok(keyspace_add(k, keyspace_hash(k, bytes), bytes, 1, &reading));
    }
    assert_ok(pair_advance(&p, 50));
    assert_false(keyspace_is_dirty(p.nodes[0].keyspace));
    pair_kill(&p, 0);
    disk_restart(p.nodes[0].disk);
    static struct disk_blocks blocks;
    list_disk_blocks(p.nodes[0].disk, &blocks);
    uint32_t long_blocks = 0;
    for (uint32_t i = 0; i < blocks.count; i++) {
        assert_true(blocks.items[i].to - blocks.items[i].from < 41u << 20);
        long_blocks += blocks.items[i].to - blocks.items[i].from > 1u << 20;
    }
    assert_int_equal(long_blocks, 2);
    assert_ok(pair_start(&p, 0));
    assert_int_equal(keyspace_count(p.nodes[0].keyspace), counters);
    assert_ok(pair_start(&p, 1));
    pair_settle(&p);
    assert_int_equal(keyspace_count(p.nodes[1].keyspace), counters);
    pair_free(&p);
}

static const struct change expire_in_5_s = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 5000 };

/* By the second corruption, the writes from before the first belong to a former replica id and still exist nowhere
 * else. It hits each snapshot block that holds no entries. */
static void test_second_corruption_while_a_member_is_away_loses_nothing_else(void **state)
{
    (void)state;
    struct prepared_pair l;
    static struct disk_blocks blocks;
    begin_both(&l.pair, 42);
    pair_kill(&l.pair, 1);
    for (uint32_t i = 0; i < 60; i++) assert_ok(pair_add(&l.pair, 0, i, 1 + i));
    snapshot_now(&l.pair, 0);
    flip_footer(&l.pair, 0);
    snapshot_now(&l.pair, 0);
    list_disk_blocks(l.pair.nodes[0].disk, &blocks);
    for (uint32_t nth = 0; blocks.items[nth].is_in_snapshot; nth++) {
        struct pair p;
        const struct disk_block *at = &blocks.items[nth];
        if (kind_at(l.pair.nodes[0].disk, at) == RECORD_ENTRIES) continue;
        clone_pair(&l, nth, &p);
        disk_flip_bit(p.nodes[0].disk, at->file, at->from + 30, 1);
        assert_ok(pair_start(&p, 0));
        assert_int_equal(p.nodes[0].report.corrupt_count, 1);
        assert_int_equal(p.nodes[0].notices[NOTICE_GUESSED], 0);
        pair_expect_exact(&p, 0);
        assert_ok(pair_start(&p, 1));
        pair_settle(&p);
        pair_expect_exact(&p, 1);
        pair_free(&p);
    }
    assert_true(blocks.items[0].is_in_snapshot);
    pair_free(&l.pair);
}

/* The TTL is in a block of the peer's replica, after the corrupt range. */
static void test_peer_ttl_after_a_corrupt_range_still_applies(void **state)
{
    (void)state;
    struct pair p;
    enum pair_outcome outcome;
    begin_both(&p, 51);
    for (uint32_t i = 0; i < 10; i++) assert_ok(pair_add(&p, i % 2, 40 + i, 1));
    pair_settle(&p);
    snapshot_now(&p, 0);
    assert_ok(pair_start(&p, 0));
    pair_settle(&p);
    for (uint32_t i = 0; i < 10; i++) assert_ok(pair_add(&p, 0, i, 5));
    pair_settle(&p);
    for (uint32_t i = 0; i < 10; i++) assert_ok(pair_change(&p, 1, i, &expire_in_5_s, &outcome));
    assert_ok(pair_advance(&p, 1000));
    pair_kill(&p, 1);
    assert_ok(pair_advance(&p, 10000));
    for (uint32_t i = 0; i < 10; i++) assert_false(pair_read(&p, 0, i).exists);
    pair_kill(&p, 0);
    flip_footer(&p, 0);
    assert_ok(pair_start(&p, 0));
    assert_ok(pair_start(&p, 1));
    pair_settle(&p);
    assert_ok(pair_advance(&p, 60000));
    for (uint32_t i = 0; i < 10; i++) assert_false(pair_read(&p, 0, i).exists);
    pair_free(&p);
}

#define LONG_NAMES 90u

static struct bytes long_name(uint32_t i, char into[1000])
{
    memset(into, 'x', 1000);
    into[snprintf(into, 16, "%07u", i)] = '-';
    return bytes_of(into, 1000);
}

/* The TTL is in the corrupt snapshot, in a block before the node's own entries. */
static void test_peer_ttl_in_a_corrupt_snapshot_still_applies(void **state)
{
    (void)state;
    struct pair p;
    char text[1000];
    struct read_result reading;
    struct changed changed;
    begin_both(&p, 52);
    for (uint32_t i = 0; i < LONG_NAMES; i++) {
        struct bytes name = long_name(i, text);
        assert_ok(keyspace_add(p.nodes[0].keyspace, keyspace_hash(p.nodes[0].keyspace, name), name, 5, &reading));
    }
    assert_ok(pair_add(&p, 0, 62, 1));
    pair_settle(&p);
    for (uint32_t i = 0; i < LONG_NAMES; i++) {
        struct bytes name = long_name(i, text);
        struct keyspace *k = p.nodes[1].keyspace;
        assert_ok(keyspace_change(k, keyspace_hash(k, name), name, &expire_in_5_s, &changed));
        assert_true(changed.done);
    }
    assert_ok(pair_add(&p, 1, 62, 1));
    assert_ok(pair_advance(&p, 1000));
    pair_kill(&p, 1);
    assert_ok(pair_advance(&p, 10000));
    snapshot_now(&p, 0);
    flip_footer(&p, 0);
    assert_ok(pair_start(&p, 0));
    uint32_t revived = 0;
    for (uint32_t round = 0; round < 2; round++) {
        revived = 0;
        for (uint32_t i = 0; i < LONG_NAMES; i++) {
            struct bytes name = long_name(i, text);
            keyspace_get(p.nodes[0].keyspace, keyspace_hash(p.nodes[0].keyspace, name), name, &reading);
            revived += reading.exists;
        }
        if (round == 0) {
            assert_ok(pair_start(&p, 1));
            pair_settle(&p);
            assert_ok(pair_advance(&p, 60000));
        }
    }
    assert_int_equal(revived, 0);
    pair_free(&p);
}

/* Corrupts an own block of the previous incarnation, so that a different incarnation follows the corrupt range. */
static void flip_own_block(struct pair *p, uint32_t counter)
{
    static struct disk_blocks blocks;
    char text[40];
    list_disk_blocks(p->nodes[0].disk, &blocks);
    for (uint32_t i = 0; i < blocks.count; i++) {
        const struct disk_block *at = &blocks.items[i];
        const uint8_t *block = disk_content(p->nodes[0].disk, at->file).ptr + at->from;
        const struct bytes name = pair_name(counter, text);
        if (block[36] != RECORD_OWN || !memmem(block, at->to - at->from, name.ptr, name.len)) continue;
        disk_flip_bit(p->nodes[0].disk, at->file, at->from + 30, 1);
        return;
    }
    fail();
}

/* The TTL survives the corruption. It observed an incarnation that is recorded only after the corrupt range. */
static void test_ttl_still_covers_an_incarnation_after_a_corrupt_range(void **state)
{
    (void)state;
    struct pair p;
    enum pair_outcome outcome;
    begin_both(&p, 53);
    assert_ok(pair_add(&p, 0, 41, 1));
    assert_ok(pair_add(&p, 0, 42, 1));
    pair_settle(&p);
    pair_kill(&p, 0);
    assert_ok(pair_start(&p, 0));
    pair_settle(&p);
    assert_ok(pair_add(&p, 0, 1, 5));
    pair_settle(&p);
    assert_ok(pair_change(&p, 1, 1, &expire_in_5_s, &outcome));
    assert_ok(pair_advance(&p, 500));
    pair_kill(&p, 1);
    assert_ok(pair_advance(&p, 10000));
    assert_false(pair_read(&p, 0, 1).exists);
    pair_kill(&p, 0);
    flip_own_block(&p, 42);
    for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(&p, i));
    pair_settle(&p);
    for (uint32_t i = 0; i < 2; i++) assert_false(pair_read(&p, i, 1).exists);
    assert_int_equal(pair_value(&p, 0, 42), 1);
    pair_free(&p);
}

static void test_deleted_counter_stays_deleted_after_corruption(void **state)
{
    (void)state;
    struct pair p;
    enum pair_outcome outcome;
    const struct change deletion = { .kind = CHANGE_DELETE };
    const struct change lock = { .kind = CHANGE_SET, .amount = 1, .ttl = TTL_CHANGE_PERSIST, .conditions = IF_ABSENT };
    begin_both(&p, 54);
    assert_ok(pair_add(&p, 0, 42, 1));
    assert_ok(pair_add(&p, 0, 1, 5));
    assert_ok(pair_change(&p, 0, 1, &deletion, &outcome));
    pair_settle(&p);
    for (uint32_t i = 0; i < 100; i++) assert_ok(pair_advance(&p, 100)); /* collected on both nodes */
    assert_false(pair_read(&p, 0, 1).exists);
    pair_kill(&p, 0);
    flip_own_block(&p, 42);
    assert_ok(pair_start(&p, 0));
    pair_settle(&p);
    for (uint32_t i = 0; i < 100; i++) assert_ok(pair_advance(&p, 100));
    for (uint32_t i = 0; i < 2; i++) assert_false(pair_read(&p, i, 1).exists);
    assert_ok(pair_change(&p, 1, 1, &lock, &outcome));
    pair_settle(&p);
    assert_int_equal(pair_value(&p, 0, 1), 1);
    pair_free(&p);
}

static void change_any(struct pair *p, struct random *r)
{
    static const enum change_kind kinds[] = { CHANGE_ADD,    CHANGE_ADD, CHANGE_ADD,
                                              CHANGE_DELETE, CHANGE_SET, CHANGE_DRAIN };
    const struct change c = { .kind = kinds[random_below(r, 6)],
                              .amount = 1 + (int64_t)random_below(r, 9),
                              .lower = INT64_MIN,
                              .upper = INT64_MAX };
    enum pair_outcome outcome;
    const uint32_t which = (uint32_t)random_below(r, 2);
    assert_ok(pair_change(p, which, (uint32_t)random_below(r, 8), &c, &outcome));
}

/* The peer has everything, so no corruption of the first node's disk may change a value. */
static void test_corruption_changes_nothing_if_a_peer_has_everything(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        static struct disk_blocks blocks;
        struct read_result before[8];
        struct pair p;
        struct random r;
        random_init(&r, seed * 7 + 1);
        begin_both(&p, seed);
        p.snapshot_bytes = 1 + random_below(&r, 4) * 2000;
        for (uint64_t i = 10 + random_below(&r, 40); i > 0; i--) {
            change_any(&p, &r);
            if (random_below(&r, 4) == 0) assert_ok(pair_advance(&p, 50 * random_below(&r, 20)));
            if (random_below(&r, 20) != 0) continue;
            pair_kill(&p, 0);
            assert_ok(pair_start(&p, 0));
        }
        pair_settle(&p);
        for (uint32_t i = 0; i < 8; i++) before[i] = pair_read(&p, 0, i);
        pair_kill(&p, 0);
        list_disk_blocks(p.nodes[0].disk, &blocks);
        const struct disk_block *at = &blocks.items[random_below(&r, blocks.count - 1)];
        disk_flip_bit(p.nodes[0].disk, at->file, at->from + random_below(&r, at->to - at->from), 3);
        assert_ok(pair_start(&p, 0));
        pair_settle(&p);
        for (uint32_t i = 0; i < 16; i++) {
            const struct read_result now = pair_read(&p, i / 8, i % 8);
            assert_int_equal(now.value, before[i % 8].value);
            assert_int_equal(now.exists, before[i % 8].exists);
        }
        pair_free(&p);
    }
}

/* At the point in the journal where its blocks are, it is still a member. */
static void test_valid_entries_of_a_departed_member_are_kept(void **state)
{
    (void)state;
    struct pair p;
    begin_both(&p, 61);
    for (uint32_t i = 0; i < 20; i++) {
        assert_ok(pair_add(&p, 1, i, 1));
        pair_settle(&p);
    }
    assert_ok(pair_leave(&p, 1));
    assert_ok(pair_advance(&p, 5000));
    for (uint32_t i = 0; i < 2; i++) pair_kill(&p, i);
    flip_kind(&p, 0, RECORD_PEER, 1);
    assert_ok(pair_start(&p, 0));
    for (uint32_t i = 0; i < 20; i++) assert_int_equal(pair_value(&p, 0, i), i != 1);
    pair_free(&p);
}

/* No peer can request the entries after the corrupt range at first. */
static void test_corrupt_node_hands_over_salvaged_entries_before_leaving(void **state)
{
    (void)state;
    struct pair p;
    begin_both(&p, 62);
    pair_kill(&p, 1);
    for (uint32_t i = 0; i < 20; i++) assert_ok(pair_add(&p, 0, i, 1));
    pair_kill(&p, 0);
    flip_kind(&p, 0, RECORD_OWN, 0);
    for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(&p, i));
    assert_ok(pair_leave(&p, 0));
    assert_ok(pair_advance(&p, 9000));
    assert_int_equal(p.nodes[0].notices[NOTICE_LEAVE_FAILED], 0);
    for (uint32_t i = 0; i < 20; i++) assert_int_equal(pair_value(&p, 1, i), i > 0);
    pair_free(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_valid_entries_of_a_departed_member_are_kept),
        cmocka_unit_test(test_corrupt_node_hands_over_salvaged_entries_before_leaving),
        cmocka_unit_test(test_corruption_changes_nothing_if_a_peer_has_everything),
        cmocka_unit_test(test_ttl_still_covers_an_incarnation_after_a_corrupt_range),
        cmocka_unit_test(test_deleted_counter_stays_deleted_after_corruption),
        cmocka_unit_test(test_peer_ttl_after_a_corrupt_range_still_applies),
        cmocka_unit_test(test_peer_ttl_in_a_corrupt_snapshot_still_applies),
        cmocka_unit_test(test_flipped_bit_loses_only_that_block),
        cmocka_unit_test(test_zeroed_sector_loses_only_its_blocks),
        cmocka_unit_test(test_truncated_file_loses_only_its_tail),
        cmocka_unit_test(test_missing_file_loses_only_its_blocks),
        cmocka_unit_test(test_second_corruption_of_a_standalone_node_loses_nothing_else),
        cmocka_unit_test(test_standalone_node_keeps_all_valid_entries),
        cmocka_unit_test(test_power_cut_at_any_operation_of_the_repair_counts_everything_once),
        cmocka_unit_test(test_two_corrupt_nodes_agree_and_count_nothing_twice),
        cmocka_unit_test(test_second_corruption_while_a_member_is_away_loses_nothing_else),
        cmocka_unit_test(test_commit_of_many_long_names_is_written_in_several_blocks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
