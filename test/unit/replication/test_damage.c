/* SPDX-License-Identifier: Apache-2.0 */
/* A node whose journal is damaged, and its peer. What there should be afterwards is worked out by a slow model that
 * reads the disks itself: of each replica and counter, the entry with the highest seq that is sound on the disk of its
 * owner or came to the peer. */
#define _GNU_SOURCE
#include "test/unit/replication/damage_stage.h"

#include "crdt/block.h"
#include "crdt/replicas.h"
#include "journal/segment.h"
#include "sim/sim.h"

#include <inttypes.h>
#include <stdio.h>

/* What is not to be believed. */
struct spoilt {
    const char *file;
    uint64_t from, to;
};

struct model_entry {
    uint64_t seq;
    int64_t net;
};

/* By node that owns the replica. */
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

static void model_take_block(struct model *m, const struct id128 owners[2], struct bytes record)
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
        struct model_entry *known = &m->entries[owner][counter_of(name)];
        if (entry.seq > known->seq) *known = (struct model_entry){ entry.seq, (int64_t)entry.net };
        extras_free(entry.extras);
    }
    replicas_free(replicas);
}

static void model_take_disk(struct model *m, const struct id128 owners[2], const struct disk *disk,
                            const struct spoilt *spoilt)
{
    static struct places places;
    places_on(disk, &places);
    for (uint32_t i = 0; i < places.count; i++) {
        const struct place_of_block *p = &places.items[i];
        bool is_hit = spoilt && strcmp(spoilt->file, p->file) == 0 && spoilt->from < p->to && spoilt->to > p->from;
        if (is_hit) continue;
        struct bytes record = bytes_of(disk_content(disk, p->file).ptr + p->from + SEGMENT_BLOCK_BYTES,
                                       p->to - p->from - SEGMENT_BLOCK_BYTES);
        uint8_t kind = disk_content(disk, p->file).ptr[p->from + 36];
        if (kind == RECORD_OWN || kind == RECORD_PEER || kind == RECORD_ENTRIES) model_take_block(m, owners, record);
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

/* Counts on, restarts both, and expects a history without damage from then on. */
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
        pair_end(p, i);
        disk_restart(p->nodes[i].disk);
        assert_ok(pair_start(p, i));
        assert_int_equal(p->nodes[i].report.corrupt_count, 0);
        expect_model(p, i, m, more);
    }
    pair_settle(p);
}

static void expect_told(const struct pair *p, const char *file)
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

/* The first node starts on its damaged disk, is told of it, shows nothing that never was, and both agree on what the
 * model says. */
static void expect_mended(const struct life *l, struct pair *p, const struct spoilt *spoilt)
{
    struct model m = { 0 };
    model_take_disk(&m, l->owners, l->pair.nodes[0].disk, spoilt);
    model_take_disk(&m, l->owners, l->pair.nodes[1].disk, NULL);
    const bool is_there = disk_has(p->nodes[0].disk, spoilt->file);
    struct bytes before = { 0 };
    if (is_there) before = disk_content(p->nodes[0].disk, spoilt->file);
    uint8_t *copy = malloc(before.len + 1);
    assert_non_null(copy);
    if (is_there) memcpy(copy, before.ptr, before.len);
    assert_ok(pair_start(p, 0));
    expect_told(p, spoilt->file);
    assert_int_equal(p->nodes[0].notices[NOTICE_GUESSED], 0);
    for (uint32_t i = 0; i < PAIR_COUNTERS; i++) assert_in_range(pair_value(p, 0, i), 0, l->pair.answered[i]);
    assert_ok(pair_start(p, 1));
    pair_settle(p);
    for (uint32_t i = 0; i < 2; i++) expect_model(p, i, &m, NULL);
    expect_health(p, &m);
    char aside[STORAGE_NAME_MAX];
    snprintf(aside, sizeof aside, "damaged-%.40s", spoilt->file);
    if (is_there) assert_true(bytes_equal(disk_content(p->nodes[0].disk, aside), bytes_of(copy, before.len)));
    free(copy);
}

static void test_a_flipped_bit_in_any_block_costs_what_only_that_block_had(void **state)
{
    (void)state;
    uint32_t renewed = 0, kept = 0;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct life l;
        run_life(seed, seed == 1 ? 1u << 20 : 1500 * seed, &l);
        static struct places places;
        places_on(l.pair.nodes[0].disk, &places);
        assert_true(places.count > (seed == 1 ? 40 : 8));
        for (uint32_t i = 0; i + 4 < places.count; i++) {
            const struct place_of_block *at = &places.items[i];
            struct pair p;
            copy_of(&l, i, &p);
            disk_flip_bit(p.nodes[0].disk, at->file, at->from + i % (at->to - at->from), i % 8);
            struct spoilt spoilt = { at->file, at->from, at->to };
            expect_mended(&l, &p, &spoilt);
            const struct id128 id = id_of(&p, 0);
            const bool is_kept = id128_equal(&id, &l.owners[0]);
            renewed += !is_kept;
            kept += is_kept;
            pair_free(&p);
        }
        pair_free(&l.pair);
    }
    assert_true(renewed > 20);
    print_message("# %u went on under a new id, %u lost nothing of their own\n", renewed, kept);
}

/* Damages the first node's disk; false if it was of no use. */
typedef bool damage_to(struct disk *disk, const struct places *places, uint32_t nth, struct spoilt *ret_spoilt);

static void each_damage(uint64_t seed, uint64_t snapshot_bytes, damage_to *damage, uint32_t at_least)
{
    struct life l;
    static struct places places;
    uint32_t done = 0;
    run_life(seed, snapshot_bytes, &l);
    places_on(l.pair.nodes[0].disk, &places);
    for (uint32_t nth = 0; nth + 4 < places.count; nth++) {
        struct pair p;
        struct spoilt spoilt;
        copy_of(&l, nth, &p);
        if (damage(p.nodes[0].disk, &places, nth, &spoilt)) {
            expect_mended(&l, &p, &spoilt);
            done++;
        }
        pair_free(&p);
    }
    pair_free(&l.pair);
    assert_true(done >= at_least);
}

static bool zero_sector(struct disk *disk, const struct places *places, uint32_t nth, struct spoilt *ret_spoilt)
{
    const struct place_of_block *at = &places->items[nth];
    uint64_t sector = at->from / DISK_SECTOR_BYTES;
    const struct place_of_block *last = &places->items[places->count - 1];
    bool is_tail = strcmp(at->file, last->file) == 0 && (sector + 1) * DISK_SECTOR_BYTES >= last->from;
    if (is_tail || sector == 0) return false;
    disk_zero_sector(disk, at->file, sector);
    *ret_spoilt = (struct spoilt){ at->file, sector * DISK_SECTOR_BYTES, (sector + 1) * DISK_SECTOR_BYTES };
    return true;
}

static void test_zeroed_sector_costs_what_only_it_had(void **state)
{
    (void)state;
    each_damage(5, 1u << 20, zero_sector, 20);
    each_damage(6, 2500, zero_sector, 5);
}

static bool cut_file(struct disk *disk, const struct places *places, uint32_t nth, struct spoilt *ret_spoilt)
{
    const struct place_of_block *at = &places->items[nth];
    uint64_t len = at->from + nth % 3 * 20;
    disk_truncate(disk, at->file, len);
    *ret_spoilt = (struct spoilt){ at->file, len, UINT64_MAX };
    return true;
}

static void test_file_that_was_cut_off_costs_what_only_its_end_had(void **state)
{
    (void)state;
    each_damage(7, 1u << 20, cut_file, 20);
    each_damage(8, 2500, cut_file, 5);
}

static bool delete_file(struct disk *disk, const struct places *places, uint32_t nth, struct spoilt *ret_spoilt)
{
    const struct place_of_block *at = &places->items[nth], *last = &places->items[places->count - 1];
    bool is_first_of_file = nth == 0 || strcmp(places->items[nth - 1].file, at->file) != 0;
    if (!is_first_of_file || strcmp(at->file, last->file) == 0) return false;
    disk_delete(disk, at->file);
    *ret_spoilt = (struct spoilt){ at->file, 0, UINT64_MAX };
    return true;
}

/* Where a file is gone the report names the one before or behind it. */
static void test_file_that_is_gone_costs_what_only_it_had(void **state)
{
    (void)state;
    each_damage(9, 1u << 20, delete_file, 1);
    each_damage(10, 2500, delete_file, 1);
}

/* Nobody else is there, and nobody ever was: all that is sound is shown. */
static void test_lone_node_keeps_all_that_is_sound(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 2; seed++) {
        struct life l = { 0 };
        struct pair *p = &l.pair;
        pair_new(seed, p);
        p->snapshot_bytes = seed == 1 ? 1u << 20 : 2000;
        assert_ok(pair_start(p, 0));
        for (uint32_t i = 0; i < 150; i++) assert_ok(pair_add(p, 0, i * i % PAIR_COUNTERS, i));
        l.owners[0] = id_of(p, 0);
        pair_end(p, 0);
        static struct places places;
        places_on(p->nodes[0].disk, &places);
        for (uint32_t i = 0; i + 4 < places.count; i++) {
            const struct place_of_block *at = &places.items[i];
            struct spoilt spoilt = { at->file, at->from, at->to };
            struct pair again;
            copy_of(&l, i, &again);
            disk_flip_bit(again.nodes[0].disk, at->file, at->from + 30, 1);
            struct model m = { 0 };
            model_take_disk(&m, l.owners, p->nodes[0].disk, &spoilt);
            assert_ok(pair_start(&again, 0));
            expect_told(&again, at->file);
            expect_model(&again, 0, &m, NULL);
            pair_free(&again);
        }
        pair_free(p);
    }
}

/* A node without peers was damaged once, and a snapshot has replaced that. What it had counted before is another
 * replica's since then, and still nowhere else. */
static void test_second_damage_costs_a_lone_node_what_was_damaged(void **state)
{
    (void)state;
    static struct places places;
    struct pair p;
    int64_t before[PAIR_COUNTERS];
    pair_new(41, &p);
    p.snapshot_bytes = 1u << 20;
    assert_ok(pair_start(&p, 0));
    for (uint32_t i = 0; i < 100; i++) assert_ok(pair_add(&p, 0, i % PAIR_COUNTERS, 1 + i));
    pair_end(&p, 0);
    places_on(p.nodes[0].disk, &places);
    const struct place_of_block *at = &places.items[places.count - 4];
    disk_flip_bit(p.nodes[0].disk, at->file, at->from + 30, 1);
    assert_ok(pair_start(&p, 0));
    assert_int_equal(p.nodes[0].report.corrupt_count, 1);
    assert_ok(pair_advance(&p, 2000));
    pair_end(&p, 0);
    assert_ok(pair_start(&p, 0));
    assert_int_equal(p.nodes[0].report.corrupt_count, 0);
    for (uint32_t i = 0; i < PAIR_COUNTERS; i++) before[i] = pair_value(&p, 0, i);
    pair_end(&p, 0);
    places_on(p.nodes[0].disk, &places);
    uint32_t footer = places.count;
    while (!places.items[--footer].is_in_snapshot) continue;
    disk_flip_bit(p.nodes[0].disk, places.items[footer].file, places.items[footer].from + 30, 1); /* it holds nothing */
    assert_ok(pair_start(&p, 0));
    assert_int_equal(p.nodes[0].report.corrupt_count, 1);
    for (uint32_t i = 0; i < PAIR_COUNTERS; i++) assert_int_equal(pair_value(&p, 0, i), before[i]);
    pair_free(&p);
}

/* The power goes out during the nth operation after the start on a damaged disk, and once more after the next start.
 * All that was sound, and all that was answered since, counts once. */
static bool cut_at(const struct life *l, const struct spoilt *spoilt, uint64_t nth)
{
    struct pair p;
    copy_of(l, nth, &p);
    memset(p.answered, 0, sizeof p.answered);
    memset(p.maybe, 0, sizeof p.maybe);
    disk_flip_bit(p.nodes[0].disk, spoilt->file, spoilt->from + 20, 2);
    bool was_cut = false;
    for (uint64_t round = 0; round < 2; round++) {
        disk_cut_at(p.nodes[0].disk, round == 0 ? nth : 1 + nth * 7 % 40);
        enum err err = pair_start(&p, 0);
        for (uint32_t i = 0; i < 12 && err == ERR_OK; i++)
            err = pair_add(&p, 0, (uint32_t)(nth + i * 5) % PAIR_COUNTERS, 7);
        was_cut |= err != ERR_OK;
        if (p.nodes[0].node) pair_end(&p, 0);
        disk_restart(p.nodes[0].disk);
    }
    struct model m = { 0 };
    model_take_disk(&m, l->owners, l->pair.nodes[0].disk, spoilt);
    model_take_disk(&m, l->owners, l->pair.nodes[1].disk, NULL);
    for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(&p, i));
    pair_settle(&p);
    for (uint32_t i = 0; i < PAIR_COUNTERS; i++) {
        int64_t more = pair_value(&p, 0, i) - model_value(&m, i);
        assert_in_range(more, p.answered[i], p.answered[i] + p.maybe[i]);
    }
    pair_free(&p);
    return was_cut;
}

static void test_power_cut_at_any_operation_of_the_repair_counts_everything_once(void **state)
{
    (void)state;
    for (uint64_t seed = 11; seed <= 12; seed++) {
        struct life l;
        run_life(seed, seed == 11 ? 1u << 20 : 2500, &l);
        static struct places places;
        places_on(l.pair.nodes[0].disk, &places);
        for (uint32_t i = 3; i < places.count; i += 9) {
            const struct place_of_block *at = &places.items[i];
            struct spoilt spoilt = { at->file, at->from, at->to };
            uint64_t nth = 1;
            while (cut_at(&l, &spoilt, nth) && nth < 60) nth++;
            assert_true(nth > 30);
        }
        pair_free(&l.pair);
    }
}

/* Both disks are damaged: something may be lost for good, yet the two agree, and nothing counts twice. */
static void test_two_damaged_nodes_agree_and_count_nothing_twice(void **state)
{
    (void)state;
    struct life l;
    run_life(13, 1u << 20, &l);
    static struct places places[2];
    for (uint32_t i = 0; i < 2; i++) places_on(l.pair.nodes[i].disk, &places[i]);
    struct random random;
    random_init(&random, 13);
    for (uint64_t nth = 0; nth < 60; nth++) {
        struct pair p;
        copy_of(&l, nth, &p);
        for (uint32_t i = 0; i < 2; i++) {
            for (uint32_t k = 0; k < 1 + nth % 2; k++) {
                const struct place_of_block *at = &places[i].items[random_below(&random, places[i].count - 1)];
                disk_flip_bit(p.nodes[i].disk, at->file, at->from + random_below(&random, at->to - at->from), 4);
            }
        }
        for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(&p, nth % 2 ? i : 1 - i));
        pair_settle(&p);
        for (uint32_t i = 0; i < PAIR_COUNTERS; i++)
            assert_in_range(pair_value(&p, 0, i), 0, p.answered[i] + p.maybe[i]);
        pair_free(&p);
    }
    pair_free(&l.pair);
}

/* More than one record of the journal should hold, changed between two syncs. */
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
        struct read_result seen;
        assert_ok(keyspace_add(k, keyspace_hash(k, bytes), bytes, 1, &seen));
    }
    assert_ok(pair_advance(&p, 50));
    assert_false(keyspace_is_dirty(p.nodes[0].keyspace));
    pair_end(&p, 0);
    disk_restart(p.nodes[0].disk);
    static struct places places;
    places_on(p.nodes[0].disk, &places);
    uint32_t long_blocks = 0;
    for (uint32_t i = 0; i < places.count; i++) {
        assert_true(places.items[i].to - places.items[i].from < 41u << 20);
        long_blocks += places.items[i].to - places.items[i].from > 1u << 20;
    }
    assert_int_equal(long_blocks, 2);
    assert_ok(pair_start(&p, 0));
    assert_int_equal(keyspace_count(p.nodes[0].keyspace), counters);
    assert_ok(pair_start(&p, 1));
    pair_settle(&p);
    assert_int_equal(keyspace_count(p.nodes[1].keyspace), counters);
    pair_free(&p);
}

static const struct change window_of_5_s = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 5000 };

/* What the node had counted before the first damage is another replica's by the second, and still nowhere else. That
 * strikes any block of the snapshot but those of entries. */
static void test_second_damage_while_a_member_is_away_costs_what_was_damaged(void **state)
{
    (void)state;
    struct life l;
    static struct places places;
    begin_both(&l.pair, 42);
    pair_end(&l.pair, 1);
    for (uint32_t i = 0; i < 60; i++) assert_ok(pair_add(&l.pair, 0, i, 1 + i));
    snapshot_now(&l.pair, 0);
    flip_footer(&l.pair, 0);
    snapshot_now(&l.pair, 0);
    places_on(l.pair.nodes[0].disk, &places);
    for (uint32_t nth = 0; places.items[nth].is_in_snapshot; nth++) {
        struct pair p;
        const struct place_of_block *at = &places.items[nth];
        if (kind_at(l.pair.nodes[0].disk, at) == RECORD_ENTRIES) continue;
        copy_of(&l, nth, &p);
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
    assert_true(places.items[0].is_in_snapshot);
    pair_free(&l.pair);
}

/* The deadline stands in a block behind the damage, of which the peer is the owner. */
static void test_what_a_peers_deadline_has_ended_stays_ended_behind_damage(void **state)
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
    for (uint32_t i = 0; i < 10; i++) assert_ok(pair_change(&p, 1, i, &window_of_5_s, &outcome));
    assert_ok(pair_advance(&p, 1000));
    pair_end(&p, 1);
    assert_ok(pair_advance(&p, 10000));
    for (uint32_t i = 0; i < 10; i++) assert_false(pair_seen(&p, 0, i).exists);
    pair_end(&p, 0);
    flip_footer(&p, 0);
    assert_ok(pair_start(&p, 0));
    assert_ok(pair_start(&p, 1));
    pair_settle(&p);
    assert_ok(pair_advance(&p, 60000));
    for (uint32_t i = 0; i < 10; i++) assert_false(pair_seen(&p, 0, i).exists);
    pair_free(&p);
}

#define LONG_NAMES 90u

static struct bytes long_name(uint32_t i, char into[1000])
{
    memset(into, 'x', 1000);
    into[snprintf(into, 16, "%07u", i)] = '-';
    return bytes_of(into, 1000);
}

/* It stands in the damaged snapshot, and its block before the own one. */
static void test_what_a_peers_deadline_has_ended_stays_ended_in_a_damaged_snapshot(void **state)
{
    (void)state;
    struct pair p;
    char text[1000];
    struct read_result seen;
    struct changed changed;
    begin_both(&p, 52);
    for (uint32_t i = 0; i < LONG_NAMES; i++) {
        struct bytes name = long_name(i, text);
        assert_ok(keyspace_add(p.nodes[0].keyspace, keyspace_hash(p.nodes[0].keyspace, name), name, 5, &seen));
    }
    assert_ok(pair_add(&p, 0, 62, 1));
    pair_settle(&p);
    for (uint32_t i = 0; i < LONG_NAMES; i++) {
        struct bytes name = long_name(i, text);
        struct keyspace *k = p.nodes[1].keyspace;
        assert_ok(keyspace_change(k, keyspace_hash(k, name), name, &window_of_5_s, &changed));
        assert_true(changed.done);
    }
    assert_ok(pair_add(&p, 1, 62, 1));
    assert_ok(pair_advance(&p, 1000));
    pair_end(&p, 1);
    assert_ok(pair_advance(&p, 10000));
    snapshot_now(&p, 0);
    flip_footer(&p, 0);
    assert_ok(pair_start(&p, 0));
    uint32_t back = 0;
    for (uint32_t round = 0; round < 2; round++) {
        back = 0;
        for (uint32_t i = 0; i < LONG_NAMES; i++) {
            struct bytes name = long_name(i, text);
            keyspace_get(p.nodes[0].keyspace, keyspace_hash(p.nodes[0].keyspace, name), name, &seen);
            back += seen.exists;
        }
        if (round == 0) {
            assert_ok(pair_start(&p, 1));
            pair_settle(&p);
            assert_ok(pair_advance(&p, 60000));
        }
    }
    assert_int_equal(back, 0);
    pair_free(&p);
}

/* An own block in the middle, of the boot before the last: what is behind it was another boot's. */
static void flip_own_block(struct pair *p, uint32_t counter)
{
    static struct places places;
    char text[40];
    places_on(p->nodes[0].disk, &places);
    for (uint32_t i = 0; i < places.count; i++) {
        const struct place_of_block *at = &places.items[i];
        const uint8_t *block = disk_content(p->nodes[0].disk, at->file).ptr + at->from;
        const struct bytes name = pair_name(counter, text);
        if (block[36] != RECORD_OWN || !memmem(block, at->to - at->from, name.ptr, name.len)) continue;
        disk_flip_bit(p->nodes[0].disk, at->file, at->from + 30, 1);
        return;
    }
    fail();
}

/* The deadline is from before the damage or after it, and known; it saw a boot that is known from behind the damage
 * alone. */
static void test_what_a_deadline_has_ended_of_a_boot_behind_damage_stays_ended(void **state)
{
    (void)state;
    struct pair p;
    enum pair_outcome outcome;
    begin_both(&p, 53);
    assert_ok(pair_add(&p, 0, 41, 1));
    assert_ok(pair_add(&p, 0, 42, 1));
    pair_settle(&p);
    pair_end(&p, 0);
    assert_ok(pair_start(&p, 0));
    pair_settle(&p);
    assert_ok(pair_add(&p, 0, 1, 5));
    pair_settle(&p);
    assert_ok(pair_change(&p, 1, 1, &window_of_5_s, &outcome));
    assert_ok(pair_advance(&p, 500));
    pair_end(&p, 1);
    assert_ok(pair_advance(&p, 10000));
    assert_false(pair_seen(&p, 0, 1).exists);
    pair_end(&p, 0);
    flip_own_block(&p, 42);
    for (uint32_t i = 0; i < 2; i++) assert_ok(pair_start(&p, i));
    pair_settle(&p);
    for (uint32_t i = 0; i < 2; i++) assert_false(pair_seen(&p, i, 1).exists);
    assert_int_equal(pair_value(&p, 0, 42), 1);
    pair_free(&p);
}

static void test_what_was_deleted_is_not_there_again_behind_damage(void **state)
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
    for (uint32_t i = 0; i < 100; i++) assert_ok(pair_advance(&p, 100)); /* no node has anything of it any more */
    assert_false(pair_seen(&p, 0, 1).exists);
    pair_end(&p, 0);
    flip_own_block(&p, 42);
    assert_ok(pair_start(&p, 0));
    pair_settle(&p);
    for (uint32_t i = 0; i < 100; i++) assert_ok(pair_advance(&p, 100));
    for (uint32_t i = 0; i < 2; i++) assert_false(pair_seen(&p, i, 1).exists);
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

/* The peer has all that the first node has. So after any damage there is what was there before. */
static void test_damage_changes_nothing_where_a_peer_has_all(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        static struct places places;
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
            pair_end(&p, 0);
            assert_ok(pair_start(&p, 0));
        }
        pair_settle(&p);
        for (uint32_t i = 0; i < 8; i++) before[i] = pair_seen(&p, 0, i);
        pair_end(&p, 0);
        places_on(p.nodes[0].disk, &places);
        const struct place_of_block *at = &places.items[random_below(&r, places.count - 1)];
        disk_flip_bit(p.nodes[0].disk, at->file, at->from + random_below(&r, at->to - at->from), 3);
        assert_ok(pair_start(&p, 0));
        pair_settle(&p);
        for (uint32_t i = 0; i < 16; i++) {
            const struct read_result now = pair_seen(&p, i / 8, i % 8);
            assert_int_equal(now.value, before[i % 8].value);
            assert_int_equal(now.exists, before[i % 8].exists);
        }
        pair_free(&p);
    }
}

/* Where its blocks stand in the journal it is a member still. */
static void test_what_is_sound_of_a_member_that_left_is_kept(void **state)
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
    for (uint32_t i = 0; i < 2; i++) pair_end(&p, i);
    flip_kind(&p, 0, RECORD_PEER, 1);
    assert_ok(pair_start(&p, 0));
    for (uint32_t i = 0; i < 20; i++) assert_int_equal(pair_value(&p, 0, i), i != 1);
    pair_free(&p);
}

/* What only the damaged node has, no peer can ask for at first. */
static void test_a_damaged_node_leaves_once_its_peer_has_what_stood_behind_the_hole(void **state)
{
    (void)state;
    struct pair p;
    begin_both(&p, 62);
    pair_end(&p, 1);
    for (uint32_t i = 0; i < 20; i++) assert_ok(pair_add(&p, 0, i, 1));
    pair_end(&p, 0);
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
        cmocka_unit_test(test_what_is_sound_of_a_member_that_left_is_kept),
        cmocka_unit_test(test_a_damaged_node_leaves_once_its_peer_has_what_stood_behind_the_hole),
        cmocka_unit_test(test_damage_changes_nothing_where_a_peer_has_all),
        cmocka_unit_test(test_what_a_deadline_has_ended_of_a_boot_behind_damage_stays_ended),
        cmocka_unit_test(test_what_was_deleted_is_not_there_again_behind_damage),
        cmocka_unit_test(test_what_a_peers_deadline_has_ended_stays_ended_behind_damage),
        cmocka_unit_test(test_what_a_peers_deadline_has_ended_stays_ended_in_a_damaged_snapshot),
        cmocka_unit_test(test_a_flipped_bit_in_any_block_costs_what_only_that_block_had),
        cmocka_unit_test(test_zeroed_sector_costs_what_only_it_had),
        cmocka_unit_test(test_file_that_was_cut_off_costs_what_only_its_end_had),
        cmocka_unit_test(test_file_that_is_gone_costs_what_only_it_had),
        cmocka_unit_test(test_second_damage_costs_a_lone_node_what_was_damaged),
        cmocka_unit_test(test_lone_node_keeps_all_that_is_sound),
        cmocka_unit_test(test_power_cut_at_any_operation_of_the_repair_counts_everything_once),
        cmocka_unit_test(test_two_damaged_nodes_agree_and_count_nothing_twice),
        cmocka_unit_test(test_second_damage_while_a_member_is_away_costs_what_was_damaged),
        cmocka_unit_test(test_commit_of_many_long_names_is_written_in_several_blocks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
