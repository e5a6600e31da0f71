/* SPDX-License-Identifier: Apache-2.0 */
/* --forget-after-ms cannot tell a lost machine from a partitioned one. The removal must not change any count if the
 * member returns, and must not cost lasting memory if it does not (rule (8) of node/gc/outage.h). */
#include "sim/scenarios/scenario_common.h"

#include "sim/run.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define FORGET_AFTER_MS 20000u
#define RETENTION_MS 900000u
#define TTL_MS 30000u
#define LONG_TTL_MS 36000000u
#define COLLECTED_MS 120000u /* enough to forget a member, and to free or retire what has expired */
#define CUT_OFF 2u

static struct sim *begin(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = 3,
                                         .seed = seed,
                                         .seeds_are_newest = true,
                                         .commands = true,
                                         .has_gc = true,
                                         .skew_ms = 1000,
                                         .backoff_ms_max = 1000,
                                         .snapshot_bytes = seed % 2 ? 2000 : 0,
                                         .grace_ms = 10000,
                                         .forget_after_ms = FORGET_AFTER_MS,
                                         .retention_ms = RETENTION_MS };
    struct sim *s = scenario_begin(&options, tally);
    sim_run_ms(s, 10000);
    return s;
}

static uint32_t draw(struct sim *s, uint32_t below)
{
    return (uint32_t)random_below(&s->random, below);
}

static void apply(struct sim *s, uint32_t node, const char *name, struct change change)
{
    scenario_expect(s, sim_change(s, node, name, &change) == ERR_OK, "the command is accepted");
}

static void expire(struct sim *s, uint32_t node, const char *name, uint64_t ttl_ms)
{
    apply(s, node, name,
          (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = sim_expiry_clock_ms(s, node) + ttl_ms });
}

static void add_with_ttl(struct sim *s, uint32_t node, const char *name, int64_t amount, uint64_t ttl_ms)
{
    scenario_add(s, node, name, amount);
    expire(s, node, name, ttl_ms);
}

/* Starts a node that knows the running members, but cannot reach the one that is cut off. */
static uint32_t add_machine(struct sim *s)
{
    const uint32_t node = sim_add_node(s);
    uint32_t peers = 0;
    for (uint32_t i = 0; i < node; i++) peers |= (uint32_t)(i != CUT_OFF && sim_is_up(s, i)) << i;
    sim_set_peers(s, node, peers);
    sim_partition(s, node, CUT_OFF);
    sim_start(s, node);
    sim_run_ms(s, 2000);
    return node;
}

static void replace_machine(struct sim *s, uint32_t node)
{
    (void)add_machine(s);
    sim_stop(s, node);
    sim_run_ms(s, 2000);
    sim_machine(s, node)->is_excluded = true;
}

enum routine { ROUTINE_NONE, ROUTINE_RESTART, ROUTINE_GROWTH, ROUTINE_REPLACEMENT, ROUTINE_COUNT };

/* What an operator or an autoscaler does on the majority's side meanwhile. */
static void run_routine(struct sim *s, enum routine routine)
{
    if (routine == ROUTINE_GROWTH) (void)add_machine(s);
    for (uint32_t node = 0; node < CUT_OFF && routine == ROUTINE_RESTART; node++) {
        sim_stop(s, node);
        sim_run_ms(s, 2000);
        sim_start(s, node);
        sim_run_ms(s, 2000);
    }
    for (uint32_t node = 0; node < CUT_OFF && routine == ROUTINE_REPLACEMENT; node++) replace_machine(s, node);
}

static void write_around_partition(struct sim *s)
{
    scenario_add(s, draw(s, 3), "missed TTL", 1);
    add_with_ttl(s, draw(s, 3), "known TTL", 1, TTL_MS);
    add_with_ttl(s, draw(s, 3), "extended", 5, TTL_MS);
    scenario_add(s, CUT_OFF, "deleted", 100);
    sim_run_ms(s, 100);
    expire(s, draw(s, 3), "deleted", TTL_MS);
    add_with_ttl(s, draw(s, 2), "deleted with TTL", 100, TTL_MS);
    scenario_add(s, draw(s, 3), "assigned", 1);
    sim_run_ms(s, 1000);
    sim_isolate(s, CUT_OFF);
    expire(s, draw(s, 2), "missed TTL", TTL_MS);
    scenario_add(s, CUT_OFF, "missed TTL", 1);
    scenario_add(s, CUT_OFF, "known TTL", 1);
    add_with_ttl(s, CUT_OFF, "extended", 2, LONG_TTL_MS);
    add_with_ttl(s, CUT_OFF, "deleted", 7, LONG_TTL_MS);
    scenario_add(s, CUT_OFF, "deleted with TTL", 1);
    apply(s, CUT_OFF, "assigned", (struct change){ .kind = CHANGE_SET, .amount = 9, .ttl = TTL_CHANGE_PERSIST });
    sim_run_ms(s, 500);
    scenario_delete(s, draw(s, 2), "assigned");
    scenario_delete(s, draw(s, 2), "deleted with TTL");
    sim_run_ms(s, draw(s, 2) == 0 ? 0 : TTL_MS - 5000); /* GC treats a DEL after the grace period differently */
    scenario_delete(s, draw(s, 2), "deleted");
}

static void expect_value(struct sim *s, const char *name, int64_t value, const char *what)
{
    for (uint32_t node = 0; node < s->options.nodes; node++)
        scenario_expect(s, !sim_is_up(s, node) || sim_value(s, node, name) == value, what);
}

void scenario_forgotten_member_returns(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    write_around_partition(s);
    sim_run_ms(s, draw(s, 2) == 0 ? 4000 + draw(s, FORGET_AFTER_MS) : draw(s, 2 * COLLECTED_MS) + 4000);
    run_routine(s, (enum routine)(seed % ROUTINE_COUNT));
    sim_run_ms(s, COLLECTED_MS);
    const uint32_t newest = s->options.nodes > 3 ? s->options.nodes - 1 : 0;
    scenario_expect(s, s->has_removed_member, "the member is forgotten");
    sim_heal_all(s);
    sim_seed(s, CUT_OFF, sim_machine(s, newest)->name);
    sim_run_ms(s, COLLECTED_MS);
    expect_value(s, "missed TTL", 0, "increments do not outlive a TTL that their node missed");
    expect_value(s, "known TTL", 0, "expired increments do not count again");
    expect_value(s, "deleted with TTL", 0, "an increment that is concurrent with a delete keeps its TTL");
    expect_value(s, "extended", 7, "an extension keeps all increments");
    expect_value(s, "deleted", 7, "deleted increments do not count again");
    expect_value(s, "assigned", 0, "a DEL beats an earlier SET");
    scenario_end(s);
}

static bool is_stored(struct sim *s, const char *name)
{
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (sim_is_up(s, node) && sim_stores(s, node, name)) return true;
    }
    return false;
}

/* Creates a counter that expires, and one that is deleted while its TTL runs, and then loses the machine for good. */
static void lose_machine(struct sim *s, uint32_t lost, uint32_t survivor, const char *expired, const char *deleted)
{
    scenario_add(s, lost, expired, 1);
    add_with_ttl(s, survivor, expired, 1, TTL_MS);
    add_with_ttl(s, survivor, deleted, 1, TTL_MS);
    sim_run_ms(s, 1000);
    sim_kill(s, lost);
    scenario_delete(s, survivor, deleted);
    (void)add_machine(s);
    sim_run_ms(s, 2 * COLLECTED_MS);
}

void scenario_memory_for_forgotten_members(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    add_with_ttl(s, 1, "before shutdown", 1, TTL_MS);
    sim_run_ms(s, 1000);
    sim_stop(s, CUT_OFF);
    sim_run_ms(s, 2000);
    const uint32_t newcomer = add_machine(s);
    scenario_add(s, newcomer, "before shutdown", 1);
    sim_run_ms(s, COLLECTED_MS);
    scenario_expect(s, !is_stored(s, "before shutdown"), "nothing is kept for a member that has shut down");
    lose_machine(s, 1, 0, "first expired", "first deleted");
    add_with_ttl(s, 0, "later", 1, TTL_MS);
    sim_run_ms(s, COLLECTED_MS);
    scenario_expect(s, !is_stored(s, "later"), "a counter from after the loss is freed");
    lose_machine(s, newcomer, 0, "second expired", "second deleted");
    scenario_expect(s, !is_stored(s, "first expired") && !is_stored(s, "first deleted"),
                    "counters are kept only for the latest loss");
    sim_run_ms(s, RETENTION_MS - COLLECTED_MS);
    scenario_expect(s, !is_stored(s, NULL), "nothing is kept after the retention time");
    scenario_end(s);
}
