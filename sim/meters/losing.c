/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/meters/losing.h"

#include "keyspace/receipts/lost_usage.h"
#include "sim/budgets/resend_client.h"
#include "sim/scenarios/scenario_ids.h"
#include "sim/shorthands.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdio.h>

#define DOWN_MS 5000u /* until the others accept a forget */
#define SYNC_MS 1000u
#define FORGET_AFTER_MS 8000u
#define BACKLOG_KEYS 12000u

enum member_end {
    EXIT_BY_GOODBYE,
    EXIT_BY_KILL,
    EXIT_BY_LEAVE,
    EXIT_BY_HIDDEN_POWER_CUT,
    EXIT_BY_HIDDEN_KILL,             /* its port is found closed only when the partition has healed */
    EXIT_BY_KILL_IN_BRIEF_PARTITION, /* it heals before any heartbeat is overdue */
    EXIT_BY_GOODBYE_WITH_BACKLOG,
    MEMBER_ENDS
};

enum sequel { SEQUEL_FORGOTTEN, SEQUEL_EMPTY_DISK, SEQUEL_RETURN, SEQUELS };

/* One member's end. It has a meter of its own. */
struct episode {
    struct sim *s;
    uint32_t victim, witness;
    char meter[16];
    uint64_t day_ms; /* of its events */
    int64_t acknowledged;
};

static const struct meter_times retention = { { DAY_MS, 2 * DAY_MS, 30 * DAY_MS } };

static struct key_ref meter_key(const struct episode *e, struct keyspace *k)
{
    return key_in_db(bytes_of_text(e->meter), keyspace_hash_key(k, bytes_of_text(e->meter)), 0);
}

/* Their replies have left after wait_ms. */
static void record_events(struct episode *e, uint32_t wait_ms)
{
    struct keyspace *k = ids_keyspace(e->s, e->victim);
    const struct key_ref key = meter_key(e, k);
    const struct meter_event event = { DECIMAL_ONE, .at_ms = e->day_ms };
    for (uint32_t i = 0; i < 3; i++) {
        struct recorded recorded;
        const enum err err = keyspace_meter_record(k, &key, &retention, &event, &recorded);
        e->acknowledged += err == ERR_OK && recorded.outcome == RECORD_APPLIED;
    }
    ids_commit(e->s, e->victim);
    sim_run_ms(e->s, wait_ms);
}

static uint32_t draw_survivor(const struct episode *e)
{
    return (e->victim + 1 + sim_random(e->s, e->s->options.nodes - 2)) % e->s->options.nodes;
}

static bool is_unverified(const struct episode *e, uint32_t node)
{
    return keyspace_may_lack_events(ids_keyspace(e->s, node), e->day_ms);
}

/* Rule (1). Returns whether the node has confirmed the range. */
static bool check_sum(const struct episode *e, uint32_t node)
{
    if (!resend_client_confirm(e->s, node)) return false;
    struct keyspace *k = ids_keyspace(e->s, node);
    const struct key_ref key = meter_key(e, k);
    const uint64_t bounds_ms[] = { e->day_ms, e->day_ms + DAY_MS };
    decimal sum;
    struct usage usage;
    const struct usage_query query = { bounds_ms, &sum, 1, true };
    scenario_expect(e->s, keyspace_meter_usage(k, &key, &retention, &query, &usage) == ERR_OK, "a meter can be read");
    scenario_expect(e->s, is_unverified(e, node) || decimal_whole(sum) == e->acknowledged,
                    "a complete sum lacks no acknowledged event");
    return true;
}

static void await_confirmation(const struct episode *e, uint32_t node)
{
    for (uint32_t tries = 0; !check_sum(e, node); tries++) {
        scenario_expect(e->s, tries < 600, "a range is confirmed in the end");
        sim_run_ms(e->s, 50);
    }
}

static void expect_unverified(const struct episode *e, bool expected, const char *what)
{
    for (uint32_t node = 0; node < e->s->options.nodes; node++)
        scenario_expect(e->s, !sim_is_up(e->s, node) || is_unverified(e, node) == expected, what);
}

static void restart_survivors(const struct episode *e)
{
    for (uint32_t node = 0; node < e->s->options.nodes; node++) {
        if (node == e->victim || sim_random(e->s, 1) == 0) continue;
        (sim_random(e->s, 1) == 0 ? sim_kill : sim_power_cut)(e->s, node);
        ids_start(e->s, node);
    }
    sim_run_ms(e->s, DOWN_MS);
}

static void await_exit(const struct episode *e)
{
    for (uint32_t i = 0; i < 120 && sim_is_up(e->s, e->victim); i++) sim_run_ms(e->s, 100);
    scenario_expect(e->s, !sim_is_up(e->s, e->victim), "the member stops");
}

/* The events queue behind more entries than the links carry before the stop. */
static void stop_with_backlog(struct episode *e)
{
    e->s->options.link_bytes_per_ms = 40;
    for (uint32_t i = 0; i < BACKLOG_KEYS; i++) {
        char name[48];
        snprintf(name, sizeof name, "%s:%u:%u:%u", e->meter, sim_random(e->s, 1u << 30), sim_random(e->s, 1u << 30), i);
        const struct change change = { .kind = CHANGE_ADD, .amount = 1 };
        const enum err err = ids_apply(e->s, e->victim, name, change, 0, &(struct changed){ 0 });
        scenario_expect(e->s, err == ERR_OK, "an increment is accepted");
    }
    ids_commit(e->s, e->victim);
    sim_run_ms(e->s, 100);
    record_events(e, SYNC_MS);
    sim_stop(e->s, e->victim);
    await_exit(e);
    e->s->options.link_bytes_per_ms = 0;
}

static void end_member(struct episode *e, enum member_end end)
{
    struct sim *s = e->s;
    const bool has_one_witness = end <= EXIT_BY_KILL && sim_random(s, 1) == 0;
    for (uint32_t node = 0; node < s->options.nodes && has_one_witness; node++) {
        if (node != e->victim && node != e->witness) sim_partition(s, node, e->victim);
    }
    record_events(e, SYNC_MS);
    if (end == EXIT_BY_GOODBYE) sim_stop(s, e->victim);
    if (end == EXIT_BY_KILL) sim_kill(s, e->victim);
    if (end == EXIT_BY_LEAVE) sim_leave(s, e->victim);
    if (end == EXIT_BY_GOODBYE_WITH_BACKLOG) stop_with_backlog(e);
    if (end == EXIT_BY_HIDDEN_POWER_CUT || end == EXIT_BY_HIDDEN_KILL) {
        sim_isolate(s, e->victim);
        sim_run_ms(s, sim_random(s, DOWN_MS));
        record_events(e, SYNC_MS);
        (end == EXIT_BY_HIDDEN_POWER_CUT ? sim_power_cut : sim_kill)(s, e->victim);
    }
    if (end == EXIT_BY_KILL_IN_BRIEF_PARTITION) {
        sim_isolate(s, e->victim);
        record_events(e, BARRIER_TIMEOUT_MS_DEFAULT + 10);
        sim_kill(s, e->victim);
        sim_reset_links(s, e->victim);
        sim_heal_all(s);
    }
    await_exit(e);
    if (end == EXIT_BY_HIDDEN_KILL) sim_heal_all(s);
    sim_run_ms(s, DOWN_MS);
}

static void forget_victim(const struct episode *e)
{
    const uint32_t node = draw_survivor(e);
    enum admin_result result = ADMIN_RESULT_REACHABLE;
    for (uint32_t tries = 0; e->s->options.forget_after_ms == 0 && result != ADMIN_RESULT_DONE; tries++) {
        scenario_expect(e->s, tries < 30, "the member can be forgotten");
        sim_run_ms(e->s, SYNC_MS);
        sim_forget(e->s, node, sim_machine(e->s, e->victim)->name);
        while (!sim_admin_result(e->s, node, &result)) sim_run_ms(e->s, 1);
    }
    await_confirmation(e, node);
}

static void start_victim(const struct episode *e, bool has_disk)
{
    if (!has_disk) sim_lose_disk(e->s, e->victim);
    sim_heal_all(e->s);
    ids_start(e->s, e->victim);
    for (uint32_t i = 0; i < 20; i++) {
        sim_run_ms(e->s, 100);
        (void)check_sum(e, draw_survivor(e));
    }
    sim_run_ms(e->s, DOWN_MS);
    await_confirmation(e, e->victim);
}

/* Rule (3). */
static void accept_loss(const struct episode *e)
{
    expect_unverified(e, true, "all nodes know of a loss");
    restart_survivors(e);
    expect_unverified(e, true, "a loss survives restarts");
    (void)keyspace_accept_lost(ids_keyspace(e->s, draw_survivor(e)));
    sim_run_ms(e->s, DOWN_MS);
    restart_survivors(e);
    expect_unverified(e, false, "one acceptance ends a loss on all nodes");
}

static void run_episode(struct sim *s, uint32_t number, enum member_end end, enum sequel sequel)
{
    struct episode e = { s, .victim = sim_random(s, s->options.nodes - 1) };
    e.witness = draw_survivor(&e);
    e.day_ms = floor_round_down(RESOLUTION_DAY, sim_true_ms(s)) - sim_random(s, 5) * DAY_MS;
    snprintf(e.meter, sizeof e.meter, "m%u", number);
    sim_trace(s, e.victim, "losing: end, sequel", end, sequel);
    end_member(&e, end);
    if (sim_random(s, 1) == 0) restart_survivors(&e);
    if (sequel != SEQUEL_EMPTY_DISK) forget_victim(&e);
    start_victim(&e, sequel == SEQUEL_RETURN);
    if (end <= EXIT_BY_LEAVE || sequel == SEQUEL_RETURN)
        expect_unverified(&e, false, "no acceptance is needed after a stop or a return");
    else if (is_unverified(&e, e.witness))
        accept_loss(&e);
    for (uint32_t node = 0; node < s->options.nodes; node++)
        scenario_expect(s, !is_unverified(&e, node), "the nodes agree on a loss");
    sim_run_ms(s, 2 * DOWN_MS); /* until the links have lasted long enough to reset their backoff */
}

static struct sim *begin(uint64_t seed, struct tally *tally)
{
    const uint32_t dice = (uint32_t)(seed * 2654435761u >> 8);
    return ids_begin((struct sim_options){ .nodes = 3 + dice % 2,
                                           .seed = seed,
                                           .seeds = 3,
                                           .sends_soon = true,
                                           .latency_ms_max = 1 + dice / 2 % 30,
                                           .forget_after_ms = dice / 64 % 3 == 0 ? FORGET_AFTER_MS : 0 },
                     tally);
}

void scenario_losing(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    for (uint32_t number = 0; number < 4; number++) {
        const enum member_end end = sim_random(s, MEMBER_ENDS - 1);
        run_episode(s, number, end, sim_random(s, SEQUELS - 1));
    }
    scenario_end(s);
}

void scenario_lost_members(uint64_t seed, struct tally *tally)
{
    for (enum sequel sequel = 0; sequel < SEQUELS; sequel++) {
        struct sim *s = begin(seed + sequel, tally);
        for (enum member_end end = 0; end < MEMBER_ENDS; end++) run_episode(s, end, end, sequel);
        scenario_end(s);
    }
}
