/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of corrupt disks. */
#include "sim/scenarios/scenario_common.h"

#include "journal/segment.h"
#include "sim/run.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdio.h>

static struct id128 replica_of(struct sim *s, uint32_t node)
{
    const struct view *view = sim_view(s, node);
    struct id128 id = view->replica;
    view_drop(view);
    return id;
}

static uint64_t known_of(struct sim *s, uint32_t node, const struct id128 *replica)
{
    const struct replicas *replicas = node_replicas(sim_node(s, node));
    uint32_t index = replicas_find(replicas, replica);
    return index == REPLICA_NONE ? 0 : replicas_version(replicas, index)->known;
}

/* Corrupts a random bit or sector of a random file. */
static void corrupt_disk(struct sim *s, uint32_t node)
{
    struct disk *disk = sim_disk(s, node);
    char name[STORAGE_NAME_MAX];
    uint64_t bytes;
    do scenario_expect(s, disk_pick(disk, random_u64(&s->random), name, &bytes), "there is a file to corrupt");
    while (bytes == 0); /* a marker file */
    uint64_t at = random_below(&s->random, bytes);
    oracle_corrupted(s, node);
    if (sim_random(s, 1) == 0)
        disk_flip_bit(disk, name, at, sim_random(s, 7));
    else
        disk_zero_sector(disk, name, at / DISK_SECTOR_BYTES);
}

/* SIM-16: a journal file is corrupt. A node that truncated it there and kept its replica id would reuse seqs that peers
 * already hold, and lose the later records (as happened in Riak and ScyllaDB). */
void scenario_corrupt_journal(uint64_t seed, struct tally *tally)
{
    struct sim_options options = { .nodes = 3, .seed = seed, .segment_bytes = 4096, .snapshot_bytes = 10000 };
    struct sim *s = scenario_begin(&options, tally);
    uint32_t renamed = 0;
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    for (uint32_t round = 1; round <= 60; round++) {
        for (uint32_t i = 0; i < 3; i++) {
            scenario_add_many(s, i, "c", 10);
            sim_run_ms(s, 20);
        }
        scenario_converge(s, RUN_CONVERGE_MS);
        struct id128 before = replica_of(s, 0);
        uint64_t known = known_of(s, 0, &before);
        sim_kill(s, 0);
        corrupt_disk(s, 0);
        sim_start(s, 0);
        bool is_whole = known_of(s, 0, &before) == known;
        scenario_add(s, 0, "k", 1);
        scenario_converge(s, RUN_CONVERGE_MS);
        struct id128 after = replica_of(s, 0);
        bool is_same = id128_equal(&before, &after);
        renamed += !is_same;
        scenario_expect(s, is_whole || !is_same, "all of its own entries are there, or it has a new replica id");
        scenario_expect(s, sim_value(s, 0, "k") == round, "all increments after the corruption count");
        for (uint32_t i = 0; i < 10; i++) {
            char name[8];
            snprintf(name, sizeof name, "c%u", i);
            scenario_expect(s, sim_value(s, 0, name) == 3 * (int64_t)round, "every acknowledged increment counts once");
        }
    }
    scenario_expect(s, renamed > 0, "some corruption was detected");
    scenario_end(s);
}

#define WITNESS 0u /* its disk is never harmed */
#define MARKED_COUNTERS 6u
#define MARKS_MAX 30u
#define TWICE INT64_C(0x2aaaaaaaaaaaaaaa)
#define MACHINES_MAX 5u

/* The nth increment of a counter is 4^n, so the value shows how often each one counts. */
struct marks {
    uint32_t given[MARKED_COUNTERS];
    int64_t sure[MARKED_COUNTERS]; /* those that the witness has returned */
};

static const char *marked(uint32_t counter)
{
    static const char *const names[MARKED_COUNTERS] = { "a", "b", "c", "d", "e", "f" };
    return names[counter];
}

/* Whether a node has logged that totals may be wrong. */
static bool is_excused(const struct sim *s)
{
    return s->guessed > 0 || s->is_unresolvable;
}

static void marks_check(struct sim *s, struct marks *m, bool is_quiescent)
{
    for (uint32_t node = 0; node < s->options.nodes && !is_excused(s); node++) {
        for (uint32_t c = 0; c < MARKED_COUNTERS; c++) {
            const int64_t value = sim_value(s, node, marked(c));
            scenario_expect(s, (value & TWICE) == 0, "no increment counts twice");
            if (node == WITNESS) m->sure[c] |= value;
            if (is_quiescent) scenario_expect(s, value == m->sure[c], "all nodes have what the healthy disk had");
        }
    }
}

static void count_some(struct sim *s, struct marks *m, uint32_t node)
{
    for (uint32_t i = sim_random(s, 4); i > 0; i--) {
        const uint32_t c = sim_random(s, MARKED_COUNTERS - 1);
        if (m->given[c] < MARKS_MAX && sim_add(s, node, marked(c), INT64_C(1) << 2 * m->given[c]) == ERR_OK)
            m->given[c]++;
        const struct change change = { .kind = sim_random(s, 2) == 0 ? CHANGE_DELETE : CHANGE_SET, .amount = 7 };
        const enum err err = s->options.commands ? sim_change(s, node, c % 2 ? "x" : "y", &change) : ERR_OK;
        scenario_expect(s, err == ERR_OK || err == ERR_FENCED, "a change is applied or refused");
        sim_run_ms(s, sim_random(s, 10));
    }
}

static void inject_fault(struct sim *s, uint32_t node)
{
    const uint32_t what = sim_random(s, 11);
    if (what == 0) sim_isolate(s, node);
    if (what == 1) sim_heal_all(s);
    if (what == 2) sim_run_ms(s, sim_random(s, 8000));
    if (what == 3 && s->options.nodes < MACHINES_MAX) {
        const uint32_t copy = sim_add_copy(s, node);
        if (sim_random(s, 1) == 0) sim_isolate(s, copy);
        sim_start(s, copy);
    }
    if (what == 4 && !sim_has_image(s, node)) sim_keep_image(s, node);
    if (what < 5 || what > 8) return;
    sim_kill(s, node);
    if (what == 5 && sim_has_image(s, node)) sim_restore_image(s, node);
    if (what >= 7) corrupt_disk(s, node);
    sim_start(s, node);
}

/* SIM-16b: disks are cloned, rolled back and corrupted in random order, usually before the previous fault is detected.
 * Records after a corrupt range may belong to a history that peers have reassigned or that diverges from theirs, and
 * two clones may both recover them. */
void scenario_corrupt_copies(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = 3,
                                         .seed = seed,
                                         .seeds = 3,
                                         .commands = seed % 2 == 0,
                                         .has_gc = seed % 2 == 0,
                                         .segment_bytes = 4096,
                                         .snapshot_bytes = 3000u << seed / 2 % 4,
                                         .backoff_ms_max = 2000 };
    struct sim *s = scenario_begin(&options, tally);
    struct marks marks = { 0 };
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    for (uint32_t step = 10 + sim_random(s, 60); step > 0; step--) {
        const uint32_t node = sim_random(s, s->options.nodes - 1);
        count_some(s, &marks, node);
        if (node != WITNESS) inject_fault(s, node);
        sim_run_ms(s, sim_random(s, 100));
        marks_check(s, &marks, false);
    }
    sim_heal_all(s);
    scenario_converge(s, RUN_CONVERGE_MS);
    marks_check(s, &marks, true);
    scenario_end(s);
}

/* Returns false if the file is not a segment with a record of this kind. */
static bool corrupt_record(struct disk *disk, const char *name, enum record_kind kind)
{
    const struct bytes file = disk_content(disk, name);
    struct segment_header header;
    struct segment_block block;
    if (segment_get_header(file, SEGMENT_MAGIC, &header) != ERR_OK) return false;
    for (uint64_t at = SEGMENT_HEADER_BYTES;
         at < file.len && segment_get_block(bytes_of(file.ptr + at, file.len - at), &header.file_id, at, &block);
         at += SEGMENT_BLOCK_BYTES + block.record_bytes) {
        if (block.kind != kind) continue;
        disk_flip_bit(disk, name, at + SEGMENT_BLOCK_BYTES, 0);
        return true;
    }
    return false;
}

static void corrupt_reassignment_record(struct sim *s, uint32_t node)
{
    char name[STORAGE_NAME_MAX];
    uint64_t bytes;
    oracle_corrupted(s, node);
    for (uint32_t attempt = 0; attempt < 100; attempt++) {
        scenario_expect(s, disk_pick(sim_disk(s, node), random_u64(&s->random), name, &bytes), "the disk has files");
        if (corrupt_record(sim_disk(s, node), name, RECORD_REASSIGNMENT)) return;
    }
    scenario_expect(s, false, "the journal records the reassignment");
}

/* SIM-16c: node 1 is rolled back and its writes move to a new replica ID. Corruption destroys the record of that move,
 * so its journal has the same increment under both IDs. */
void scenario_lost_reassignment_record(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = 2, .seed = seed, .seeds = 2, .backoff_ms_max = 1000 };
    struct sim *s = scenario_begin(&options, tally);
    scenario_add(s, 1, "k", 1);
    sim_run_ms(s, 60000);
    sim_keep_image(s, 1);
    scenario_add(s, 1, "k", 10);
    scenario_converge(s, RUN_CONVERGE_MS);
    sim_kill(s, 1);
    sim_restore_image(s, 1);
    sim_isolate(s, 1);
    sim_start(s, 1);
    scenario_add(s, 1, "k", 100);
    sim_run_ms(s, 1000);
    sim_heal_all(s);
    scenario_converge(s, RUN_CONVERGE_MS);
    scenario_add(s, 1, "k", 1000);
    scenario_converge(s, RUN_CONVERGE_MS);
    sim_kill(s, 1);
    corrupt_reassignment_record(s, 1);
    sim_start(s, 1);
    scenario_expect(s, sim_value(s, 1, "k") <= 1111, "no increment counts twice after recovery");
    scenario_converge(s, RUN_CONVERGE_MS);
    scenario_expect(s, !is_excused(s) && sim_value(s, 1, "k") == 1111, "the total is exact, without an alarm");
    scenario_end(s);
}

/* Flips a bit in the key's name, where the disk has it. */
static void corrupt_key(struct sim *s, uint32_t node, const char *key)
{
    struct disk *disk = sim_disk(s, node);
    char name[STORAGE_NAME_MAX];
    uint64_t bytes;
    oracle_flipped(s, node);
    for (uint32_t attempt = 0; attempt < 100 && disk_pick(disk, random_u64(&s->random), name, &bytes); attempt++) {
        const struct bytes file = disk_content(disk, name);
        for (size_t at = 0; at < file.len; at++) {
            if (!bytes_starts_with(bytes_after(file, at), key)) continue;
            disk_flip_bit(disk, name, at, 0);
            return;
        }
    }
    scenario_expect(s, false, "the journal has the key");
}

/* SIM-16d: node 1 is rolled back, and one of its next writes is corrupted before it meets its peer. The writes after
 * that one move to a new replica ID while no version vector covers them. */
void scenario_corruption_after_rollback(uint64_t seed, struct tally *tally)
{
    static const char *const keys[] = { "before", "corrupted", "after", "last" };
    const struct sim_options options = { .nodes = 2, .seed = seed, .seeds = 2, .backoff_ms_max = 1000 };
    struct sim *s = scenario_begin(&options, tally);
    scenario_add(s, 1, "k", 1);
    sim_run_ms(s, 60000);
    sim_keep_image(s, 1);
    scenario_add_many(s, 1, "k", 1 + sim_random(s, 5));
    scenario_converge(s, RUN_CONVERGE_MS);
    sim_kill(s, 1);
    sim_restore_image(s, 1);
    sim_isolate(s, 1);
    sim_start(s, 1);
    for (uint32_t i = seed % 2; i < 4; i++) {
        scenario_add(s, 1, keys[i], 1);
        sim_run_ms(s, 100);
    }
    sim_kill(s, 1);
    corrupt_key(s, 1, "corrupted");
    sim_heal_all(s);
    sim_start(s, 1);
    scenario_converge(s, RUN_CONVERGE_MS);
    scenario_expect(s, !is_excused(s), "there is no alarm");
    for (uint32_t i = 0; i < 2; i++)
        scenario_expect(s, sim_value(s, i, "k0") == 1 && sim_value(s, i, "after") == 1 && sim_value(s, i, "last") == 1,
                        "the intact writes of both histories count once");
    scenario_end(s);
}
