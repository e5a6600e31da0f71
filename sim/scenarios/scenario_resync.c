/* SPDX-License-Identifier: Apache-2.0 */
/* Reconciliation after a missed garbage collection (docs/internals/GC.md, "Stale nodes"). */
#include "sim/scenarios/scenario_common.h"

#include "keyspace/keys/named_members.h"
#include "node/context.h"
#include "node/gc/discards.h"
#include "node/gc/resync.h"
#include "sim/cell.h"
#include "sim/world/lifecycle.h"
#include "sim/world/session.h"
#include "sim/world/world.h"

#include <stdio.h>

#define REUSED 200u
#define COLLECTIONS 30u
#define MEMBERS 100u
#define PHASE_MS 60000u /* enough to excuse a member, to collect, and to give up waiting after corruption */
#define DELETED "deleted-counter"
#define LIVE "surviving-counter"

/* All three nodes hold both counters, which node 0 wrote. */
static struct sim *begin(uint64_t seed, uint64_t snapshot_bytes, struct tally *tally)
{
    const struct sim_options options = { .nodes = 3,
                                         .seed = seed,
                                         .commands = true,
                                         .has_gc = true,
                                         .unchecked = true,
                                         .catches_up = true,
                                         .backoff_ms_max = 1000,
                                         .snapshot_bytes = snapshot_bytes,
                                         .grace_ms = 10000 };
    struct sim *s = scenario_begin(&options, tally);
    sim_run_ms(s, 20000);
    scenario_add(s, 0, LIVE, 7);
    scenario_add(s, 0, DELETED, 5);
    sim_run_ms(s, 20000);
    return s;
}

static void delete_and_collect(struct sim *s)
{
    sim_run_ms(s, PHASE_MS);
    scenario_delete(s, 0, DELETED);
    sim_run_ms(s, PHASE_MS);
    scenario_expect(s, cell_of(node_keyspace(sim_node(s, 1)), bytes_of_text(DELETED)) == 0,
                    "the tombstone is collected");
}

/* Corrupts the records that name the counter, except the first `spared` of each file. */
static void corrupt(struct sim *s, uint32_t node, const char *counter, uint32_t spared)
{
    struct disk *disk = sim_disk(s, node);
    const size_t len = strlen(counter);
    char file[STORAGE_NAME_MAX];
    uint64_t bytes;
    oracle_corrupted(s, node);
    for (uint32_t i = 0; i < 100 && disk_pick(disk, random_u64(&s->random), file, &bytes); i++) {
        const struct bytes content = disk_content(disk, file);
        uint32_t found = 0;
        for (size_t at = 0; at + len <= content.len; at++) {
            if (memcmp(content.ptr + at, counter, len) != 0 || found++ < spared) continue;
            disk_flip_bit(disk, file, at, 0);
            break;
        }
    }
}

/* Node 0 restarts with corruption, and its only peer with an empty disk. */
static void restart_corrupt(struct sim *s, const char *counter, uint32_t spared)
{
    for (uint32_t i = 0; i < 2; i++) sim_kill(s, i);
    corrupt(s, 0, counter, spared);
    sim_lose_disk(s, 1);
    for (uint32_t i = 0; i < 2; i++) sim_start(s, i);
    sim_run_ms(s, 2 * PHASE_MS);
}

/* Heals all partitions. The witness must never show the deleted counter. */
static void heal_and_watch(struct sim *s, uint32_t witness)
{
    sim_heal_all(s);
    for (uint32_t ms = 0; ms < PHASE_MS; ms += 5) {
        sim_run_ms(s, 5);
        scenario_expect(s, sim_value(s, witness, DELETED) == 0, "a complete node refuses what it has collected");
    }
}

static void heal_and_end(struct sim *s, uint32_t witness)
{
    heal_and_watch(s, witness);
    for (uint32_t i = 0; i < 3; i++) {
        if (!sim_is_up(s, i)) continue;
        scenario_expect(s, sim_value(s, i, DELETED) == 0, "the deleted counter stays deleted");
        scenario_expect(s, sim_value(s, i, LIVE) == 7, "the live counter is kept");
    }
    scenario_end(s);
}

/* The witness compares its entries with those of the other two, whose disks keep them from removing any. */
static void repair_from_stale_peers(struct sim *s, uint32_t witness)
{
    sim_heal_all(s);
    sim_run_ms(s, sim_random(s, 25));
    for (uint32_t i = 0; i < 2; i++) sim_hold_disk(s, i, true);
    sim_run_ms(s, 2000);
    struct node *n = sim_node(s, witness);
    for (uint32_t i = 1; i < n->syncs_count; i++) n->syncs[i].pull.compared = false;
}

void scenario_corruption_destroys_a_delete(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, 0, tally);
    delete_and_collect(s);
    scenario_add(s, 0, "later", 1);
    sim_run_ms(s, 1000);
    sim_isolate(s, 2);
    restart_corrupt(s, DELETED, 1);
    scenario_expect(s, sim_value(s, 1, DELETED) == 5, "the new node has received the deleted counter");
    /* Slow disks delay its removal, so that they still offer it. */
    const uint32_t spread_ms = seed % 2 ? 500 : 5000;
    for (uint32_t i = 0; i < 2; i++) sim_slow_disk(s, i, 500 + (uint32_t)random_below(&s->random, spread_ms));
    if (seed % 3 == 1) repair_from_stale_peers(s, 2);
    heal_and_watch(s, 2);
    for (uint32_t i = 0; i < 2; i++) sim_hold_disk(s, i, false);
    for (uint32_t i = 0; i < 2; i++) sim_slow_disk(s, i, 0);
    heal_and_end(s, 2);
}

void scenario_last_copy_returns(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, seed % 2 ? 5000 : 0, tally);
    sim_isolate(s, 2);
    delete_and_collect(s);
    for (uint32_t i = 0; i < 200; i++) { /* for odd seeds, a snapshot records the horizon */
        scenario_add(s, 0, "later", 1);
        sim_run_ms(s, 20);
    }
    restart_corrupt(s, LIVE, 0);
    sim_forget(s, 0, "n2:1");
    sim_run_ms(s, PHASE_MS);
    scenario_expect(s, sim_value(s, 1, LIVE) == 0, "only the absent node has the counter");
    sim_heal_all(s);
    sim_run_ms(s, 2 * PHASE_MS);
    for (uint32_t i = 0; i < 3; i++) scenario_expect(s, sim_value(s, i, LIVE) == 7, "the last copy is kept");
    scenario_end(s);
}

void scenario_resync_with_a_newcomer(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, seed % 2 * 1000, tally);
    sim_isolate(s, 2);
    delete_and_collect(s);
    sim_kill(s, 1);
    sim_lose_disk(s, 1);
    sim_start(s, 1);
    sim_run_ms(s, 10000);
    sim_kill(s, 0);
    sim_power_cut(s, 1);
    sim_start(s, 1);
    heal_and_end(s, 1);
}

/* Recovery brings the tombstone back, since no snapshot was taken. */
void scenario_incomplete_nodes_keep_tombstones(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, 0, tally);
    sim_isolate(s, 2);
    delete_and_collect(s);
    scenario_add(s, 0, "corrupted", 1);
    sim_run_ms(s, 1000);
    scenario_add(s, 0, "later", 1);
    sim_run_ms(s, 1000);
    restart_corrupt(s, "corrupted", 0);
    heal_and_end(s, 0);
}

static const char *reused_name(uint32_t number, char name[static 16])
{
    snprintf(name, 16, "reused%u", number);
    return name;
}

/* While node 2 removes its stale entries of node 0, both write to those counters again. */
void scenario_writes_during_a_resync(uint64_t seed, struct tally *tally)
{
    char name[16];
    struct sim *s = begin(seed, 0, tally);
    scenario_add_many(s, 0, "reused", REUSED);
    sim_run_ms(s, 1000);
    sim_isolate(s, 2);
    sim_run_ms(s, PHASE_MS);
    for (uint32_t i = 0; i < REUSED; i++) scenario_delete(s, 0, reused_name(i, name));
    sim_run_ms(s, PHASE_MS);
    s->options.write_ms_max = 50; /* puts a removal and a new version into one commit */
    sim_heal_all(s);
    while (!scenario_all_met(s)) sim_run_ms(s, 1);
    bool has_arrived[REUSED] = { 0 };
    for (uint32_t i = 0; i < REUSED; i++) {
        scenario_add(s, 0, reused_name(i, name), 10);
        scenario_add(s, 2, name, 100);
        sim_run_ms(s, 1 + seed % 20);
        for (uint32_t k = 0; k <= i; k++) {
            const bool is_current = sim_value(s, 2, reused_name(k, name)) == 110;
            scenario_expect(s, is_current || !has_arrived[k], "a new version is never removed");
            has_arrived[k] = is_current;
        }
    }
    sim_run_ms(s, 5000);
    for (uint32_t i = 0; i < 3 * REUSED; i++)
        scenario_expect(s, sim_value(s, i % 3, reused_name(i / 3, name)) == 110, "only the stale versions are removed");
    scenario_end(s);
}

/* Node 2 is partitioned or stalled while a counter is deleted and collected. Its `exact` client then keeps reading. */
void scenario_exact_reads_during_a_resync(uint64_t seed, struct tally *tally)
{
    static const struct request_profile read = { .level = CONSISTENCY_EXACT, .use = USES_ALL_VALUES };
    const bool is_stalled = seed % 4 == 0;
    struct sim *s = begin(seed, 0, tally);
    if (seed % 2 == 0) scenario_add(s, 1, DELETED, 1);
    sim_run_ms(s, 1000);
    (is_stalled ? sim_pause : sim_isolate)(s, 2);
    delete_and_collect(s);
    sim_heal_all(s);
    if (is_stalled) sim_resume(s, 2);

    struct sim_session client = { 0 };
    sim_session_open(&client, s, 2);
    (void)sim_session_send(&client, read);
    uint32_t exact_reads = 0;
    for (uint32_t ms = 0; ms < 10000; ms++) {
        sim_run_ms(s, 1);
        if (sim_session_poll(&client) == ADMIT_WAIT) continue;
        const bool is_exact = !client.context.waits.fell_back;
        scenario_expect(s, !is_exact || sim_value(s, 2, DELETED) == 0, "an exact read shows no deleted count");
        exact_reads += is_exact;
        sim_session_end_feed(&client);
        (void)sim_session_send(&client, read);
    }
    scenario_expect(s, exact_reads > 0, "the node takes the lock again");
    sim_session_close(&client);
    scenario_end(s);
}

/* Two nodes have been behind at the same time, as when both reconcile, and their withdrawals have crossed. */
void scenario_both_nodes_revoke_a_withdrawal(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, 0, tally);
    struct sim_session client = { 0 };
    sim_session_open(&client, s, 0);
    (void)sim_session_send(&client, (struct request_profile){ .level = CONSISTENCY_EXACT, .use = USES_ALL_VALUES });
    for (uint32_t ms = 0; sim_session_poll(&client) == ADMIT_WAIT; ms++) {
        scenario_expect(s, ms < 5000, "the region uses the lock");
        sim_run_ms(s, 1);
    }
    sim_session_end_feed(&client);
    sim_session_close(&client);
    sim_run_ms(s, 5000);
    for (uint32_t node = 0; node < 2; node++) {
        FOR_EACH_PEER (sim_node(s, node), l) l->barrier.lock.withdrawal = WITHDRAWAL_REVOKED;
        sim_event(s, node, &(struct event){ .kind = EVENT_DIRTY });
    }
    sim_run_ms(s, 5000);
    for (uint32_t node = 0; node < 2; node++) {
        FOR_EACH_PEER (sim_node(s, node), l)
            scenario_expect(s, l->barrier.lock.withdrawal == WITHDRAWAL_NONE, "idle nodes stop asking for the lock");
    }
    scenario_end(s);
}

/* Nodes 0 and 1 collect without the node. */
static void remove_and_collect(struct sim *s, uint32_t node)
{
    sim_isolate(s, node);
    sim_run_ms(s, 30000);
    sim_forget(s, 0, sim_machine(s, node)->name);
    scenario_add(s, 1, "garbage", 1);
    scenario_delete(s, 1, "garbage");
    sim_run_ms(s, 60000);
}

/* Node 3 reconciles with node 2, whose horizons cover node 1's TTL of "k" but not node 0's increment. While the query
 * is delayed, node 2 learns that both were collected. */
void scenario_horizons_rise_during_a_query(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = 4,
                                         .seed = seed,
                                         .commands = true,
                                         .has_gc = true,
                                         .skew_ms = 30000,
                                         .latency_ms_min = 20,
                                         .latency_ms_max = 20,
                                         .backoff_ms_max = 1000,
                                         .heartbeat_ms = 2000 };
    struct sim *s = scenario_begin(&options, tally);
    sim_run_ms(s, 60000);
    scenario_add(s, 0, "k", 5);
    scenario_add(s, 1, "garbage", 1);
    sim_run_ms(s, 1000);
    const struct change expire = { .kind = CHANGE_TTL,
                                   .ttl = TTL_CHANGE_AT,
                                   .at_ms = sim_expiry_clock_ms(s, 1) + 110000 };
    scenario_expect(s, sim_change(s, 1, "k", &expire) == ERR_OK, "the TTL is accepted");
    sim_run_ms(s, 1000);
    remove_and_collect(s, 3);
    remove_and_collect(s, 2);
    scenario_expect(s, !sim_stores(s, 0, "k") && sim_stores(s, 2, "k"), "the removed nodes have missed the collection");
    sim_heal_all(s);
    for (uint32_t i = 0; i < 4; i++) sim_partition(s, i / 2, 2 + i % 2);
    for (uint32_t ms = 0; !resync_is_pending(sim_node(s, 3)); ms++) {
        scenario_expect(s, ms < 60000, "node 3 reconciles");
        sim_run_ms(s, 1);
    }
    sim_heal_all(s);
    for (uint32_t i = 0; i < 2; i++) sim_partition(s, i, 3);
    sim_partition_one_way(s, 3, 2);
    for (uint32_t ms = 0; sim_notices(s, 2, NOTICE_RECONCILED) == 0; ms += 10) {
        scenario_expect(s, ms < 10000, "node 2 reconciles");
        sim_run_ms(s, 10);
    }
    scenario_expect(s, sim_notices(s, 3, NOTICE_RECONCILED) == 0, "the query is still delayed");
    sim_heal_all(s);
    for (uint32_t ms = 0; ms < 10000; ms++) {
        const bool has_copied_ttl = cell_has_own_entry(node_keyspace(sim_node(s, 3)), bytes_of_text("k"));
        scenario_expect(s, sim_value(s, 3, "k") == 0 && !has_copied_ttl,
                        "a TTL is not removed without the increments that it has ended");
        sim_run_ms(s, 1);
    }
    scenario_expect(s, sim_notices(s, 3, NOTICE_RECONCILED) > 0, "node 3 has reconciled");
    scenario_end(s);
}

static void add_member(struct sim *s, uint32_t node, const char *key, enum key_type type, const char *name)
{
    struct keyspace *k = node_keyspace(sim_node(s, node));
    const struct key_ref ref = key_in_db(bytes_of_text(key), keyspace_hash_key(k, bytes_of_text(key)), 0);
    struct member_value member = { .name = bytes_of_text(name) };
    struct read_result after;
    sim_tick_clock(s, node);
    const enum err err =
        keyspace_members_write(k, &ref, type, &(struct member_write){ .kind = CHANGE_SET }, &member, 1, &after);
    scenario_expect(s, err == ERR_OK, "the member is added");
    sim_event(s, node, &(struct event){ .kind = EVENT_DIRTY });
}

static bool has_own_head(struct sim *s, uint32_t node, const char *key)
{
    uint8_t room[16 + NAME_OVERHEAD_MAX];
    const struct bytes head = name_encode(&(struct name_parts){ NAME_HEAD, 0, bytes_of_text(key), { 0 } }, room);
    return cell_has_own_entry(node_keyspace(sim_node(s, node)), head);
}

/* The TTLs are set after the first member, so a walk meets the heads before most members. For odd seeds, the returning
 * node has written members itself, and has to take a new replica ID to remove them. */
void scenario_expired_collections_in_a_resync(uint64_t seed, struct tally *tally)
{
    static const enum key_type types[] = { KEY_HASH, KEY_SORTED_SET, KEY_SET };
    char key[16], member[16];
    struct sim *s = begin(seed, 0, tally);
    const struct change expire = {
        .kind = CHANGE_TTL, .any_type = true, .ttl = TTL_CHANGE_AT, .at_ms = sim_expiry_clock_ms(s, 0) + PHASE_MS
    };
    for (uint32_t i = 0; i < COLLECTIONS * MEMBERS; i++) {
        const uint32_t number = i % COLLECTIONS;
        add_member(s, i < COLLECTIONS ? 0 : 1 + seed % 2, reused_name(number, key), types[number % 3],
                   reused_name(i, member));
        if (i < COLLECTIONS) scenario_expect(s, sim_change(s, 0, key, &expire) == ERR_OK, "the TTL is accepted");
        if (number == COLLECTIONS - 1) sim_run_ms(s, i < COLLECTIONS ? 2000 : 10);
    }
    sim_run_ms(s, 2000);
    remove_and_collect(s, 2);
    sim_run_ms(s, PHASE_MS);
    sim_heal_all(s);
    for (uint32_t ms = 0; ms < 20000; ms++) {
        const bool has_copied_ttl = has_own_head(s, 2, reused_name(ms % COLLECTIONS, key));
        scenario_expect(s, keyspace_count(node_keyspace(sim_node(s, 2))) == 2 && !has_copied_ttl,
                        "an expired collection stays expired");
        sim_run_ms(s, 1);
    }
    scenario_expect(s, sim_notices(s, 2, NOTICE_RECONCILED) > 0, "the node has reconciled");
    scenario_converge(s, PHASE_MS);
    scenario_end(s);
}

static uint64_t horizon_of_owner(struct sim *s, uint32_t node)
{
    const struct node *owner = sim_node(s, 0);
    const struct replicas *replicas = node_replicas(sim_node(s, node));
    return replicas_version(replicas, replicas_find(replicas, replicas_id(owner->replicas, owner->own)))->gc_horizon;
}

/* Node 2 misses a collection. It is killed as soon as it has a later entry, and restarts without its peers. */
void scenario_restart_with_an_inherited_horizon(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, 0, tally);
    sim_kill(s, 2);
    delete_and_collect(s);
    scenario_add(s, 0, LIVE, 1);
    sim_run_ms(s, 1000);
    sim_start(s, 2);
    for (uint32_t ms = 0; sim_value(s, 2, LIVE) != 8; ms++) {
        scenario_expect(s, ms < 10000, "the node receives the later entry");
        sim_run_ms(s, 1);
    }
    const uint64_t horizon = horizon_of_owner(s, 2);
    scenario_expect(s, horizon > 0, "it inherits the horizon");
    sim_kill(s, 2);
    sim_isolate(s, 2);
    sim_start(s, 2);
    scenario_expect(s, sim_value(s, 2, LIVE) == 8, "it recovers the entry");
    scenario_expect(s, horizon_of_owner(s, 2) == horizon, "it recovers the horizon too");
    sim_heal_all(s);
    scenario_converge(s, PHASE_MS);
    for (uint32_t i = 0; i < 3; i++) scenario_expect(s, sim_value(s, i, DELETED) == 0, "the counter stays deleted");
    scenario_end(s);
}

/* Such lists need a divergence or a retirement at one exact moment, so they are applied directly. */
void scenario_discards_spare_live_entries(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, 0, tally);
    struct node *owner = sim_node(s, 0), *peer = sim_node(s, 1);
    struct buffer list = { 0 };
    const struct counter_versions live = { bytes_of_text(LIVE), .count = 1, .versions = { { owner->own, .seq = 1 } } };
    discards_put(owner, &list, &live);
    REQUIRE(buffer_end(&list) == ERR_OK);
    REQUIRE(discards_remove(owner, buffer_view(&list)) == ERR_OK);
    scenario_expect(s, sim_value(s, 0, LIVE) == 7, "the owner keeps its entry");
    list.ptr[list.len - 1] ^= 1; /* the incarnation ID */
    REQUIRE(discards_remove(peer, buffer_view(&list)) == ERR_OK);
    scenario_expect(s, sim_value(s, 1, LIVE) == 7, "a version from another history removes nothing");
    list.ptr[list.len - 1] ^= 1;
    REQUIRE(discards_remove(peer, buffer_view(&list)) == ERR_OK);
    scenario_expect(s, sim_value(s, 1, LIVE) == 0, "the same version from this history does");
    buffer_release(&list);
    sim_free(s);
}
