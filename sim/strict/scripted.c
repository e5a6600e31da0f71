/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/strict/scripted.h"

#include "node/context.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/strict/strict.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

/* What happens to n1, which shares the latest writes only with n0. */
enum loss { LOSS_NONE, LOSS_UNSYNCED, LOSS_DISK, LOSS_ROLLBACK, LOSS_DISK_AND_JOIN, LOSS_DISK_AND_PEERS, LOSS_KINDS };

struct strict_clients *scripted_start(struct sim_options options, struct tally *tally)
{
    options.unchecked = options.has_gc = true;
    if (options.seeds == 0) options.seeds = 2;
    if (options.backoff_ms_max == 0) options.backoff_ms_max = 1000;
    struct strict_clients *c = calloc(1, sizeof *c); /* its sessions must not move */
    REQUIRE(c);
    c->sim = sim_new(&options);
    c->think_ms_max = 40;
    c->sim->tally = tally;
    sim_start_all(c->sim);
    sim_run_ms(c->sim, 3000);
    strict_clients_serve(c, 200);
    return c;
}

void scripted_finish(struct strict_clients *c)
{
    strict_clients_conclude(c);
    strict_clients_release(c);
    sim_free(c->sim);
    free(c);
}

bool scripted_serves(struct strict_clients *c, uint32_t node, uint32_t within_ms)
{
    const uint64_t began_ms = c->sim->now_ms;
    while (c->acknowledged_ms[node] <= began_ms && c->sim->now_ms < began_ms + within_ms) strict_clients_serve(c, 2);
    return c->acknowledged_ms[node] > began_ms;
}

struct strict_clients *scripted_prepare(struct sim_options options, struct tally *tally)
{
    struct strict_clients *c = calloc(1, sizeof *c);
    REQUIRE(c);
    options.unchecked = options.has_gc = true;
    options.backoff_ms_max = 1000;
    *c = (struct strict_clients){ .sim = sim_new(&options), .think_ms_max = 40 };
    c->sim->tally = tally;
    return c;
}

struct view_strict scripted_status(struct sim *s, uint32_t node)
{
    const struct view *view = sim_view(s, node);
    const struct view_strict status = view->strict;
    view_drop(view);
    return status;
}

void scripted_expect_service(struct strict_clients *c, uint32_t node, bool is_expected, const char *what)
{
    strict_clients_serve(c, 1000);
    scenario_expect(c->sim, scripted_serves(c, node, is_expected ? REPAIR_MS_MAX : 2000) == is_expected, what);
    strict_clients_serve(c, 2 * SIM_HEARTBEAT_MS);
    scenario_expect(c->sim, (scripted_status(c->sim, node).refusal == STRICT_ADMITTED) == is_expected,
                    "the health check says whether a command would be admitted");
}

void scripted_forget(struct strict_clients *c, uint32_t node, uint32_t member)
{
    sim_forget(c->sim, node, sim_machine(c->sim, member)->name);
    strict_clients_serve(c, 300);
}

void scenario_strict_without_faults(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c =
        scripted_start((struct sim_options){ .seed = seed, .nodes = 3, .async = seed % 2 }, tally);
    c->readers = strict_readers_new(c->sim, &c->workload);
    strict_clients_serve(c, 5000);
    scenario_expect(c->sim, c->workload.count >= DATA_TYPES_COUNT, "every type has had a history");
    scripted_finish(c);
}

/* --- A lost copy --- */

/* The region lock usually brings the same entries, so the clients would rarely notice a lower floor. */
static bool has_whole_floor(const struct node *n)
{
    const struct frontier *floor = &acceptor_state(n)->floor;
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        const uint64_t known = i < floor->count ? floor->positions[i].known : 0;
        if (known < replicas_version(n->replicas, i)->known) return false;
    }
    return true;
}

static void run_loss(uint64_t seed, struct tally *tally, enum loss loss)
{
    struct strict_clients *c = scripted_start((struct sim_options){ .seed = seed, .nodes = 3 }, tally);
    struct sim *s = c->sim;
    sim_keep_image(s, 1);
    sim_kill(s, 2);
    strict_clients_serve(c, 700);
    sim_machine(s, 1)->stalls = loss == LOSS_UNSYNCED;
    strict_clients_serve(c, 100);
    sim_kill(s, 0);
    sim_power_cut(s, 1);
    if (loss == LOSS_ROLLBACK) sim_restore_image(s, 1);
    if (loss == LOSS_ROLLBACK) sim_mark_restored(s, 1);
    if (loss == LOSS_DISK || loss >= LOSS_DISK_AND_JOIN) sim_lose_disk(s, 1);
    if (loss == LOSS_DISK_AND_PEERS) sim_isolate(s, 1);
    const uint64_t failed_ms = s->now_ms;
    sim_start(s, 1);
    scenario_expect(s, has_whole_floor(sim_node(s, 1)), "a restarted node vouches for all that it holds");
    sim_start(s, 2);
    if (loss == LOSS_DISK_AND_JOIN) sim_start(s, sim_add_node(s));
    strict_clients_serve(c, 3000);
    scenario_expect(s, (c->acknowledged_ms[1] > failed_ms) == (loss <= LOSS_UNSYNCED),
                    "two of three nodes serve if, and only if, both have kept their disks");
    sim_heal_all(s);
    sim_start(s, 0);
    scripted_finish(c);
}

void scenario_strict_with_lost_copy(uint64_t seed, struct tally *tally)
{
    for (enum loss loss = 0; loss < LOSS_KINDS; loss++) run_loss(seed, tally, loss);
}

/* --- Changes of members --- */

/* n3 and n4 are a majority of what is left of five nodes, but only n2 has the latest writes. */
static void run_removals(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_start((struct sim_options){ .seed = seed, .nodes = 5 }, tally);
    struct sim *s = c->sim;
    sim_kill(s, 3);
    sim_kill(s, 4);
    strict_clients_serve(c, 1000);
    for (uint32_t node = 0; node < 3; node++) sim_kill(s, node);
    sim_start(s, 3);
    sim_start(s, 4);
    strict_clients_serve(c, 2 * SIM_PEER_TIMEOUT_MS);
    sim_override_vote(s, 3, "n0:1");
    strict_clients_serve(c, 200);
    sim_override_vote(s, 3, "n1:1");
    const bool has_served = scripted_serves(c, 3, 2000);
    sim_start(s, 2);
    scenario_expect(s, scripted_serves(c, 3, REPAIR_MS_MAX), "the three remaining voters have a majority");
    strict_clients_conclude(c);
    scenario_expect(s, !has_served, "two of them cannot");
    scripted_finish(c);
}

/* Only n0 hears that n2 has moved to another region. */
static void run_disagreement(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_start((struct sim_options){ .seed = seed, .nodes = 3 }, tally);
    struct sim *s = c->sim;
    c->idle_nodes = 1u << 2;
    sim_kill(s, 2);
    sim_partition(s, 1, 2);
    sim_machine(s, 2)->region = "far";
    sim_start(s, 2);
    strict_clients_serve(c, 2000);
    scenario_expect(s, scripted_serves(c, 0, 1000) && scripted_serves(c, 1, 1000),
                    "voters that disagree on the members still vote for each other");
    sim_heal_all(s);
    scripted_finish(c);
}

static void run_return(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c =
        scripted_start((struct sim_options){ .seed = seed, .nodes = 3, .backoff_ms_max = 30000 }, tally);
    sim_isolate(c->sim, 2);
    c->is_resting = true;
    strict_clients_serve(c, 1500);
    sim_run_ms(c->sim, 100000);
    c->is_resting = false;
    strict_clients_serve(c, 2000);
    sim_heal_all(c->sim);
    scenario_expect(c->sim, scripted_serves(c, 2, 5000), "a node with clients does not wait for its backoff");
    scripted_finish(c);
}

void scenario_strict_with_changed_members(uint64_t seed, struct tally *tally)
{
    run_removals(seed, tally);
    run_disagreement(seed, tally);
    run_return(seed, tally);
}

/* --- New voters --- */

static void expect_no_error(struct strict_clients *c, uint32_t node, uint64_t sent_ms, const enum strict_reply *reply)
{
    if (node > 1) return;
    scenario_expect(c->sim, !reply || *reply == REPLY_ACKNOWLEDGED, "a join causes no error on n0 and n1");
    scenario_expect(c->sim, c->sim->now_ms - sent_ms < 1000, "their clients wait under a second");
}

/* Any n2 is down, and the data takes seconds to transfer. */
static struct strict_clients *start_with_backlog(uint64_t seed, struct tally *tally, uint32_t nodes)
{
    struct strict_clients *c = scripted_start(
        (struct sim_options){ .seed = seed, .nodes = nodes, .seeds = 1, .link_bytes_per_ms = 50 }, tally);
    c->is_resting = true;
    strict_clients_serve(c, 100);
    for (uint32_t i = 0; i < 20000; i++) { /* names that do not compress */
        char name[72];
        const unsigned long long a = random_u64(&c->sim->random), b = random_u64(&c->sim->random);
        snprintf(name, sizeof name, "%llx%llx%llx", a, b, a * b);
        REQUIRE(sim_add(c->sim, 0, name, 1) == ERR_OK);
    }
    sim_run_ms(c->sim, 3 * READY_AFTER_MS);
    if (nodes > 2) sim_kill(c->sim, 2);
    c->is_resting = false;
    strict_clients_serve(c, 1000);
    return c;
}

static bool is_loading(struct sim *s, uint32_t node)
{
    return atomic_load(node_loading_flag(sim_node(s, node)));
}

static void run_replacement(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start_with_backlog(seed, tally, 3);
    struct sim *s = c->sim;
    c->observe = expect_no_error;
    sim_start(s, sim_add_node(s));
    strict_clients_serve(c, READY_AFTER_MS + 1000);
    scenario_expect(s, is_loading(s, 3), "the new node is still catching up");
    scenario_expect(s, scripted_serves(c, 3, 60000), "it serves once it has caught up");
    strict_clients_serve(c, SIM_PEER_TIMEOUT_MS);
    sim_forget(s, 0, "n2:1");
    strict_clients_serve(c, 1000);
    sim_kill(s, 0);
    strict_clients_serve(c, 1000);
    scenario_expect(s, scripted_serves(c, 3, 1000), "it votes");
    scripted_finish(c);
}

static void run_second_node(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start_with_backlog(seed, tally, 1);
    struct sim *s = c->sim;
    c->observe = expect_no_error;
    c->idle_nodes = 1u << 1;
    sim_start(s, sim_add_node(s));
    strict_clients_serve(c, 3000);
    scenario_expect(s, is_loading(s, 1) && scripted_serves(c, 0, 1000), "n0 serves while its first peer catches up");
    scripted_finish(c);
}

static void run_two_joins(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_start((struct sim_options){ .seed = seed, .nodes = 3 }, tally);
    struct sim *s = c->sim;
    sim_kill(s, 2);
    strict_clients_serve(c, 1000);
    c->observe = expect_no_error;
    sim_start(s, sim_add_node(s));
    sim_start(s, sim_add_node(s));
    strict_clients_serve(c, 2000);
    c->observe = NULL;
    scenario_expect(s, scripted_serves(c, 3, 1000) && scripted_serves(c, 4, 1000), "both new nodes serve");
    sim_kill(s, 1);
    strict_clients_serve(c, 1000);
    scenario_expect(s, scripted_serves(c, 0, 1000), "they vote");
    sim_start(s, 1);
    sim_start(s, 2);
    scripted_finish(c);
}

/* n3 is promoted while n2 is cut off, and dies before n2 returns. Only n2 has clients then. */
static void run_missed_promotion(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_start((struct sim_options){ .seed = seed, .nodes = 3 }, tally);
    struct sim *s = c->sim;
    const uint32_t added = sim_add_node(s);
    sim_isolate(s, 2);
    strict_clients_serve(c, 2 * SIM_PEER_TIMEOUT_MS);
    sim_start(s, added);
    scenario_expect(s, scripted_serves(c, added, REPAIR_MS_MAX) && scripted_serves(c, 0, 1000), "three of four serve");
    c->is_resting = true;
    strict_clients_serve(c, 1000);
    sim_kill(s, added);
    sim_heal_all(s);
    c->is_resting = false;
    c->idle_nodes = 1u << 0 | 1u << 1;
    scenario_expect(s, scripted_serves(c, 2, REPAIR_MS_MAX), "the returning node learns of the promotion");
    scripted_finish(c);
}

void scenario_strict_with_new_voters(uint64_t seed, struct tally *tally)
{
    run_replacement(seed, tally);
    run_second_node(seed, tally);
    run_two_joins(seed, tally);
    run_missed_promotion(seed, tally);
}

/* --- Interrupted deltas --- */

static void write_usage(struct sim *s, uint32_t first, uint32_t count)
{
    char name[24];
    for (uint32_t i = first; i < first + count; i++) {
        snprintf(name, sizeof name, "usage:%u", i);
        REQUIRE(sim_add(s, 0, name, 1) == ERR_OK);
    }
}

static uint64_t version_of_n0(struct sim *s, uint32_t node)
{
    const struct node *owner = sim_node(s, 0), *n = sim_node(s, node);
    const uint32_t replica = replicas_find(n->replicas, replicas_id(owner->replicas, owner->own));
    return replica == REPLICA_NONE ? 0 : replicas_version(n->replicas, replica)->known;
}

/* n2 gets a higher version of n0 than n1 has, without the counter that holds the acknowledged writes. */
static void run_omitted_write(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_start(
        (struct sim_options){ .seed = seed, .nodes = 3, .link_bytes_per_ms = 200, .held_bytes_max = 1 }, tally);
    struct sim *s = c->sim;
    sim_kill(s, 2);
    strict_clients_conclude(c);
    c->source = REQUESTS_SCRIPTED;
    const uint32_t history = strict_workload_begin(&c->workload, s, DATA_COUNTER);
    char key[HISTORY_KEY_BYTES];
    history_key_name(strict_workload_keys(&c->workload, history), 0, key);
    strict_clients_send(c, 0, history, 1, (struct strict_op){ .kind = OP_ADD, .amount = 1, .limit = 1 });
    scenario_expect(s, scripted_serves(c, 0, 1000), "n0 and n1 have the write");
    strict_clients_serve(c, 100);
    sim_isolate(s, 1);
    write_usage(s, 0, 10000);
    sim_run_ms(s, 50);
    REQUIRE(sim_add(s, 0, key, 1) == ERR_OK && sim_add(s, 0, key, -1) == ERR_OK); /* supersedes its entry */
    sim_run_ms(s, 50);
    sim_start(s, 2);
    while (version_of_n0(s, 2) <= version_of_n0(s, 1)) sim_run_ms(s, 1);
    sim_power_cut(s, 0);
    sim_isolate(s, 0);
    sim_run_ms(s, 2 * SIM_PEER_TIMEOUT_MS);
    scenario_expect(s, sim_value(s, 2, key) < sim_value(s, 1, key), "the delta has omitted writes");
    sim_heal(s, 1, 2);
    sim_heal(s, 2, 1);
    scripted_finish(c); /* the final reads are refused until anti-entropy has repaired the copy */
}

/* A documented limit: the survivors may refuse commands until anti-entropy has made their copies equal. */
static void run_backlog(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = {
        .seed = seed, .nodes = 3, .link_bytes_per_ms = seed % 2 ? 1000 : 20000, .relays = true
    };
    struct strict_clients *c = scripted_start(options, tally);
    struct sim *s = c->sim;
    for (uint32_t left = 20 + sim_random(s, 20); left > 0; left--) {
        while (!sim_admits_others(s, 0)) strict_clients_serve(c, 2);
        write_usage(s, sim_random(s, 10000), 1000);
        strict_clients_serve(c, 2);
    }
    (seed / 4 % 2 ? sim_power_cut : sim_kill)(s, 0);
    strict_clients_serve(c, 500);
    scenario_expect(s, scripted_serves(c, 1, REPAIR_MS_MAX) && scripted_serves(c, 2, 1000),
                    "the survivors serve again");
    scripted_finish(c);
}

void scenario_strict_with_partial_delta(uint64_t seed, struct tally *tally)
{
    run_omitted_write(seed, tally);
    run_backlog(seed, tally);
}
