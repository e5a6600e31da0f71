/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of disks, journals and replication, and the helpers that all scenarios share. */
#include "sim/scenarios/scenario_common.h"

#include "sim/run.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

struct sim *scenario_begin(const struct sim_options *options, struct tally *tally)
{
    struct sim *s = sim_new(options);
    s->tally = tally;
    sim_start_all(s);
    return s;
}

void scenario_end(struct sim *s)
{
    sim_free(s);
}

void scenario_expect(struct sim *s, bool holds, const char *what)
{
    if (!holds) oracle_fail(s, 0, "SCENARIO", "expected: %s", what);
}

void scenario_converge(struct sim *s, uint64_t limit_ms)
{
    if (!sim_run_until(s, sim_is_converged, limit_ms)) oracle_check_quiescent(s);
    oracle_check_quiescent(s);
}

void scenario_add(struct sim *s, uint32_t node, const char *name, int64_t delta)
{
    scenario_expect(s, sim_add(s, node, name, delta) == ERR_OK, "the increment is accepted");
}

void scenario_add_many(struct sim *s, uint32_t node, const char *prefix, uint32_t count)
{
    char name[64];
    for (uint32_t i = 0; i < count; i++) {
        snprintf(name, sizeof name, "%s%u", prefix, i);
        scenario_add(s, node, name, 1);
    }
}

bool scenario_all_met(struct sim *s)
{
    uint32_t up = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) up += sim_is_up(s, i);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!sim_is_up(s, i)) continue;
        uint32_t heard = 0;
        const struct view *view = sim_view(s, i);
        for (uint32_t k = 0; k < view->members_count; k++) heard += view->members[k].heard;
        view_drop(view);
        if (heard != up - 1) return false;
    }
    return true;
}

uint32_t scenario_writers(struct sim *s, uint32_t node)
{
    const struct replicas *replicas = node_replicas(sim_node(s, node));
    uint32_t count = 0;
    for (uint32_t i = 1; i < replicas_count(replicas); i++) count += replicas_version(replicas, i)->known > 0;
    return count;
}

/* SIM-1a: if seqs were assigned at each update, a counter that is written during every sync would never keep a version
 * until it is durable. The hottest counters would then not replicate. */
void scenario_hot_counter(uint64_t seed, struct tally *tally)
{
    struct sim *s =
        scenario_begin(&(struct sim_options){ .nodes = 2, .seed = seed, .sync_ms_max = 20, .grow_only = true }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 2000), "the nodes connect");
    for (int64_t ms = 1; ms <= 60000; ms++) {
        scenario_add(s, 0, "hot", 1);
        sim_run_ms(s, 1);
        if (ms > 200)
            scenario_expect(s, sim_value(s, 1, "hot") >= ms - 3 * 20, "the peer is less than three syncs behind");
    }
    scenario_converge(s, 2000);
    scenario_end(s);
}

/* SIM-1b: an unsynced version must not hide the durable one from a peer that is catching up. */
void scenario_hidden_entry(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .grow_only = true }, tally);
    sim_kill(s, 2);
    scenario_add(s, 0, "k", 5);
    scenario_add_many(s, 0, "other", 50);
    scenario_converge(s, 5000);
    sim_hold_disk(s, 0, true);
    scenario_add(s, 0, "k", 7);
    sim_run_ms(s, 100);
    sim_start(s, 2); /* it catches up while the new version of k is unsynced */
    sim_run_ms(s, 3000);
    scenario_expect(s, sim_value(s, 2, "k") == 5, "the durable version has arrived");
    sim_kill(s, 0);
    sim_hold_disk(s, 0, false);
    sim_start(s, 0);
    scenario_converge(s, 60000);
    scenario_end(s);
}

static void shape_clear(struct run *r)
{
    memset(r->every_ms, 0, sizeof r->every_ms);
    memset(r->one_in, 0, sizeof r->one_in);
}

static void run_shaped(uint64_t seed, struct tally *tally, void (*shape)(struct run *))
{
    run_seed(&(struct run_options){ .seed = seed, .nodes = 4, .length_s = 30, .tally = tally, .shape = shape });
}

static void shape_tiny_frames(struct run *r)
{
    shape_clear(r);
    r->every_ms[FAULT_FRAME_DROP] = r->every_ms[FAULT_FRAME_TWICE] = r->every_ms[FAULT_FRAME_SWAP] = 1;
    r->every_ms[FAULT_KILL] = 2000;
    r->every_ms[FAULT_START] = 500;
    r->one_in[FORCE_FRAME_SMALL] = 1;
    r->one_in[FORCE_SERVE_BY_SCAN] = 3;
    r->one_in[FORCE_BACKLOG_DROPPED] = 10;
    r->counters = 100;
    r->op_every_ms = 10;
}

/* SIM-3: frames of one to three entries are dropped, duplicated and swapped, from owners and third nodes at once. A
 * delta that covers more than it holds, or is accepted across a gap, would lose entries permanently. */
void scenario_tiny_frames(uint64_t seed, struct tally *tally)
{
    run_shaped(seed, tally, shape_tiny_frames);
}

static void shape_old_frames(struct run *r)
{
    shape_clear(r);
    r->every_ms[FAULT_FRAME_LATE] = r->every_ms[FAULT_FRAME_REPLAY] = 1;
    r->every_ms[FAULT_BREAK] = 500;
    r->every_ms[FAULT_KILL] = 3000;
    r->every_ms[FAULT_START] = 500;
    r->op_every_ms = 10;
}

/* SIM-4: frames arrive up to a minute late, or are replayed from earlier connections. No state may regress. */
void scenario_old_frames(uint64_t seed, struct tally *tally)
{
    run_shaped(seed, tally, shape_old_frames);
}

/* --- SIM-9 --- */

struct kept_record {
    uint8_t kind;
    struct shared *bytes;
};
struct kept_records {
    struct kept_record *items;
    uint32_t count, cap;
};

static enum err keep_record(void *context, uint8_t kind, struct bytes record)
{
    struct kept_records *all = context;
    all->items = sim_grow(all->items, &all->cap, all->count, sizeof *all->items);
    all->items[all->count++] = (struct kept_record){ kind, shared_copy(record) };
    return ERR_OK;
}

static uint64_t sum_of(struct node *n)
{
    struct walk walk = { 0 };
    struct entries_sum sum = { .replicas = node_replicas(n) };
    while (keyspace_walk(node_keyspace(n), &walk, 1024, entries_sum_visit, &sum)) continue;
    return sum.sum;
}

/* A hash of the state after replaying the records `times` times, in order or shuffled. */
static uint64_t sum_of_replay(struct sim *s, const struct kept_records *all, uint32_t times, bool shuffled)
{
    struct stats stats = { 0 };
    struct node_options options = { .name = "n0:1",
                                    .cluster = "sim",
                                    .heartbeat_ms = 500,
                                    .peer_timeout_ms = 3000,
                                    .backoff_ms_min = 500,
                                    .backoff_ms_max = 30000,
                                    .stripes = 4,
                                    .hash_seed = 1,
                                    .random_seed = 1,
                                    .incarnation_id = 1,
                                    .replica = { { 1 } },
                                    .stats = &stats };
    struct node *n;
    REQUIRE(node_new(&options, &n) == ERR_OK);
    for (uint32_t i = 0; i < all->count; i++) { /* the identity must come first */
        const struct kept_record *r = &all->items[i];
        if (r->kind == RECORD_IDENTITY)
            REQUIRE(node_recover(n, r->kind, bytes_of(r->bytes->ptr, r->bytes->len)) == ERR_OK);
    }
    for (uint32_t i = 0; i < all->count * times; i++) {
        const struct kept_record *r = &all->items[shuffled ? sim_random(s, all->count - 1) : i % all->count];
        REQUIRE(node_recover(n, r->kind, bytes_of(r->bytes->ptr, r->bytes->len)) == ERR_OK);
    }
    for (uint32_t i = 0; i < all->count; i++) { /* any that the shuffle missed */
        const struct kept_record *r = &all->items[i];
        REQUIRE(node_recover(n, r->kind, bytes_of(r->bytes->ptr, r->bytes->len)) == ERR_OK);
    }
    uint64_t sum = sum_of(n);
    node_free(n);
    return sum;
}

/* SIM-9: records and frames carry absolute state, so repeating and reordering them changes nothing. */
void scenario_everything_twice(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .segment_bytes = 8192 }, tally);
    s->network.fault_rates = (struct fault_rates){ .twice = 10000, .swap = 3000, .replay = 2000 };
    for (uint32_t i = 0; i < 300; i++) {
        char name[16];
        snprintf(name, sizeof name, "c%u", sim_random(s, 20));
        scenario_add(s, i % 3, name, (int64_t)sim_random(s, 8) - 4 > 0 ? 3 : -2);
        sim_run_ms(s, sim_random(s, 10));
    }
    s->network.fault_rates = (struct fault_rates){ 0 };
    network_end_tampered(s);
    scenario_converge(s, 30000);
    uint64_t expected = sum_of(sim_node(s, 0));
    sim_kill(s, 0);
    struct disk *copy = disk_clone(sim_disk(s, 0), seed);
    struct journal_options options = { .storage = disk_storage(copy), .id = { { 1 } }, .segment_bytes = 8192 };
    struct kept_records all = { 0 };
    struct journal_report report;
    struct journal *journal;
    REQUIRE(journal_open(&options, keep_record, &all, &journal, &report) == ERR_OK);
    journal_close(journal);
    disk_free(copy);
    scenario_expect(s, sum_of_replay(s, &all, 1, false) == expected, "a replay gives the state");
    scenario_expect(s, sum_of_replay(s, &all, 2, false) == expected, "twice gives the same");
    for (uint32_t i = 0; i < 5; i++)
        scenario_expect(s, sum_of_replay(s, &all, 2, true) == expected, "any order gives the same");
    for (uint32_t i = 0; i < all.count; i++) shared_drop(all.items[i].bytes);
    free(all.items);
    scenario_end(s);
}

/* --- disks --- */

/* SIM-15: a sync fails once. The page cache still shows the data, so the restart finds it. A later power cut loses it
 * unless recovery has written it again. */
void scenario_failed_sync(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .grow_only = true }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 2000), "the nodes connect");
    for (uint32_t i = 0; i < 20; i++) {
        scenario_add(s, 0, "a", 1);
        disk_fail_sync(sim_disk(s, 0));
        for (uint32_t ms = 0; ms < 1000 && sim_is_up(s, 0); ms++) sim_run_ms(s, 1);
        scenario_expect(s, !sim_is_up(s, 0), "the process ends");
        sim_start(s, 0);
        sim_run_ms(s, sim_random(s, 2000));
        scenario_add(s, 0, "b", 1);
        sim_run_ms(s, sim_random(s, 50));
        sim_power_cut(s, 0);
        sim_start(s, 0);
    }
    scenario_converge(s, 60000);
    scenario_end(s);
}

/* SIM-15b: the sync that fails is that of a full segment, which takes another path than the sync of a commit. */
void scenario_failed_sync_of_full_segment(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = 2, .seed = seed, .async = true, .segment_bytes = 4096 };
    struct sim *s = scenario_begin(&options, tally);
    scenario_converge(s, RUN_CONVERGE_MS);
    sim_slow_disk(s, 0, 200);
    disk_fail_sync(sim_disk(s, 0));
    for (uint32_t i = 0; i < 100 && sim_is_up(s, 0); i++) {
        scenario_add_long_names(s, 0, 1 + sim_random(s, 9), 200);
        sim_run_ms(s, 10);
    }
    scenario_expect(s, !sim_is_up(s, 0), "the process ends");
    sim_power_cut(s, 0);
    sim_slow_disk(s, 0, 0);
    sim_start(s, 0);
    scenario_converge(s, RUN_CONVERGE_MS);
    scenario_end(s);
}

/* SIM-18: an owner must be able to rely on a peer's durable confirmation, even if the peer loses power right after
 * sending it. The oracle checks the confirmation; SIM-18b checks the GC that depends on it. */
void scenario_crash_after_ack(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .sync_ms_max = 30 }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 2000), "the nodes connect");
    for (uint32_t i = 0; i < 60; i++) {
        scenario_add(s, 0, "k", 1);
        sim_crash_in_step(s, 1 + i % 2, true, sim_random(s, 4));
        for (uint32_t ms = 0; ms < 500 && sim_is_up(s, 1 + i % 2); ms++) sim_run_ms(s, 1);
        if (sim_is_up(s, 1 + i % 2)) sim_power_cut(s, 1 + i % 2);
        sim_start(s, 1 + i % 2); /* the oracle compares the recovered state with the confirmation */
        sim_run_ms(s, 300);
    }
    scenario_converge(s, 60000);
    scenario_end(s);
}

/* SIM-23: ScyllaDB #27306. A node that held part of a counter returns without its data and increments again. Its new
 * part must not replace the old one, which would give 1 instead of 2. */
void scenario_own_history_lost(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 3, .seed = seed }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 2000), "the nodes connect");
    scenario_add(s, 1, "k", 1);
    scenario_converge(s, 3000);
    sim_kill(s, 1);
    sim_lose_disk(s, 1);
    sim_start(s, 1);
    scenario_add(s, 1, "k", 1);
    scenario_converge(s, 60000);
    for (uint32_t i = 0; i < 3; i++) scenario_expect(s, sim_value(s, i, "k") == 2, "both increments count");
    scenario_end(s);
}

/* --- divergent histories --- */

static void add_slowly(struct sim *s, uint32_t node, uint32_t times)
{
    for (uint32_t i = 0; i < times; i++) {
        scenario_add(s, node, i % 2 ? "a" : "b", 1);
        sim_run_ms(s, 20);
    }
}

static void roll_back(uint64_t seed, struct tally *tally, bool others_meet_first)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .seeds = 3 }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    add_slowly(s, 0, 80);
    scenario_converge(s, 5000);
    sim_keep_image(s, 0);
    sim_partition(s, 0, 2);
    sim_partition(s, 1, 2);
    add_slowly(s, 0, 20); /* known to n1 */
    sim_run_ms(s, 2000);
    sim_kill(s, 0);
    sim_restore_image(s, 0);
    sim_partition(s, 0, 1);
    sim_heal(s, 0, 2);
    sim_heal(s, 2, 0);
    sim_start(s, 0);
    sim_run_ms(s, 2000);
    add_slowly(s, 0, 70); /* known to n2, under seqs for which n1 has other entries */
    sim_run_ms(s, 60000);
    if (others_meet_first) {
        sim_kill(s, 0);
        sim_heal_all(s);
        sim_run_ms(s, 60000);
        sim_start(s, 0);
    }
    sim_heal_all(s);
    scenario_converge(s, RUN_CONVERGE_MS);
    for (uint32_t i = 0; i < 3; i++) {
        scenario_expect(s, sim_value(s, i, "a") + sim_value(s, i, "b") == 170,
                        "every acknowledged increment counts once");
        scenario_expect(s, scenario_writers(s, i) == 2, "the writes belong to exactly two replica ids");
    }
    scenario_end(s);
}

/* SIM-2: a restored backup writes new entries under seqs that a peer already holds. Seqs alone cannot detect that, so
 * the nodes would differ forever (Riak, ScyllaDB #2169). */
void scenario_disk_rollback(uint64_t seed, struct tally *tally)
{
    roll_back(seed, tally, false);
}

/* SIM-2b: the same, but the holders of the two histories meet while the owner is away. */
void scenario_others_meet_first(uint64_t seed, struct tally *tally)
{
    roll_back(seed, tally, true);
}

/* SIM-2c: a cloned machine. Two processes continue from one state of a replica. */
void scenario_disk_is_copied(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .seeds = 3 }, tally);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    add_slowly(s, 0, 40);
    scenario_converge(s, 5000);
    uint32_t copy = sim_add_copy(s, 0);
    sim_start(s, copy);
    for (uint32_t i = 0; i < 50; i++) {
        scenario_add(s, 0, "a", 1);
        scenario_add(s, copy, "a", 1);
        sim_run_ms(s, 20);
    }
    scenario_converge(s, RUN_CONVERGE_MS);
    for (uint32_t i = 0; i < 4; i++)
        scenario_expect(s, sim_value(s, i, "a") + sim_value(s, i, "b") == 140,
                        "every acknowledged increment counts once");
    scenario_end(s);
}

/* SIM-2i: n0 is rolled back while its last write waits for the disk of n1, so their digests agree. Its second write
 * after that has the next seq, and seems to continue what n1 has. */
void scenario_rollback_beside_stalled_disk(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 2, .seed = seed, .seeds = 2 }, tally);
    scenario_add(s, 0, "k", 1);
    scenario_converge(s, RUN_CONVERGE_MS);
    sim_keep_image(s, 0);
    sim_hold_disk(s, 1, true);
    scenario_add(s, 0, "k", 1000);
    sim_run_ms(s, 50);
    sim_kill(s, 0);
    sim_restore_image(s, 0);
    sim_start(s, 0);
    int64_t total = 1001;
    for (uint32_t i = 0; i < 2; i++) {
        sim_run_ms(s, 30 + sim_random(s, 30));
        if (sim_add(s, 0, "k", 10) == ERR_OK) total += 10; /* it refuses writes if it has found out */
    }
    sim_run_ms(s, 30);
    sim_hold_disk(s, 1, false);
    sim_run_ms(s, 20);
    scenario_expect(s, sim_value(s, 1, "k") >= 1001, "the new increments do not replace the one that was rolled back");
    scenario_converge(s, RUN_CONVERGE_MS);
    scenario_expect(s, sim_value(s, 1, "k") == total, "every acknowledged increment counts once");
    scenario_end(s);
}

static void expect_values(struct sim *s, const char *name, int64_t here, int64_t there)
{
    for (uint32_t i = 0; i < 4; i++)
        scenario_expect(s, sim_value(s, i, name) == (i < 2 ? here : there), "each side shows what it should");
}

/* Two clusters, n0 with n1 and n2 with n3, grew from one disk, and each has finalized its later writes. The value of
 * "a" at the divergence can no longer be determined. */
void scenario_finalized_copies_meet(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 1, .seed = seed, .no_seeds = true }, tally);
    add_slowly(s, 0, 20);
    sim_start(s, sim_add_node(s));
    sim_start(s, sim_add_copy(s, 0));
    sim_start(s, sim_add_node(s));
    scenario_add(s, 0, "a", 5);
    scenario_add(s, 2, "a", 3);
    scenario_add(s, 3, "d", 4);
    sim_seed(s, 0, "n1:1");
    sim_seed(s, 2, "n3:1");
    sim_run_ms(s, 4 * SIM_BACKOFF_MS_MAX);
    sim_seed(s, 0, "n2:1");
    sim_run_ms(s, RUN_CONVERGE_MS);
    scenario_expect(s, sim_notices(s, 0, NOTICE_HISTORIES) > 0, "the divergence is reported");
    for (uint32_t i = 0; i < 4; i++) scenario_add(s, i, "later", 1 + i);
    scenario_add(s, 2, "a", 2);
    sim_run_ms(s, RUN_CONVERGE_MS);
    expect_values(s, "later", 10, 10);
    expect_values(s, "d", 4, 4);
    expect_values(s, "a", 10 + 5 + 2, 10 + 3 + 2);
    for (uint32_t i = 2; i < 4; i++) {
        sim_kill(s, i);
        sim_lose_disk(s, i);
        sim_start(s, i);
        sim_seed(s, i, "n0:1");
    }
    sim_run_ms(s, RUN_CONVERGE_MS);
    expect_values(s, "later", 10, 10);
    expect_values(s, "d", 4, 4);
    expect_values(s, "a", 17, 17);
    scenario_end(s);
}

/* SIM-2g: the same, but at first only n1 and n3 are connected, and neither owns a history. The owners' increments after
 * NOTICE_HISTORIES must reach all nodes. */
void scenario_finalized_copies_meet_indirectly(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 1, .seed = seed, .no_seeds = true }, tally);
    add_slowly(s, 0, 20);
    sim_start(s, sim_add_node(s));
    sim_start(s, sim_add_copy(s, 0));
    sim_start(s, sim_add_node(s));
    scenario_add(s, 0, "a", 5);
    scenario_add(s, 2, "a", 3);
    sim_seed(s, 0, "n1:1");
    sim_seed(s, 2, "n3:1");
    sim_run_ms(s, 4 * SIM_BACKOFF_MS_MAX);
    sim_partition(s, 0, 2);
    sim_partition(s, 0, 3);
    sim_partition(s, 1, 2);
    sim_seed(s, 1, "n3:1");
    sim_run_ms(s, 5000);
    scenario_expect(s, sim_notices(s, 1, NOTICE_HISTORIES) + sim_notices(s, 3, NOTICE_HISTORIES) > 0,
                    "the divergence is reported");
    for (uint32_t i = 0; i < 10; i++) {
        scenario_add(s, 0, "later", 1);
        sim_run_ms(s, 1000);
    }
    sim_run_ms(s, RUN_CONVERGE_MS);
    sim_heal_all(s);
    sim_run_ms(s, 2 * RUN_CONVERGE_MS);
    expect_values(s, "later", 10, 10);
    scenario_end(s);
}
