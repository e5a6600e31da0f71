/* SPDX-License-Identifier: Apache-2.0 */
/* Stories about members, links and time. */
#include "sim/scenarios/stories.h"

#include "node/rotation.h"
#include "sim/run.h"
#include "sim/world/bulk.h"
#include "sim/world/world.h"

#include <stdio.h>

#define YEAR_MS INT64_C(31557600000)

static uint64_t sent_by_all(struct sim *s)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) bytes += sim_bytes_sent(s, i);
    return bytes;
}

static uint64_t sent_in(struct sim *s, uint64_t ms)
{
    uint64_t before = sent_by_all(s);
    sim_run_ms(s, ms);
    return sent_by_all(s) - before;
}

/* SIM-5: a digest that offers what is never sent, about a dead, a retired or an unknown replica, is asked for it again
 * and again. At rest nodes must say the same few bytes for ever. */
void story_idle_constant(uint64_t seed, struct tally *tally)
{
    struct sim *s = story_begin(&(struct sim_options){ .nodes = 5, .seed = seed }, tally);
    story_expect(s, sim_run_until(s, story_all_met, 3000), "they meet");
    for (uint32_t i = 0; i < 5; i++) story_add_many(s, i, "c", 40);
    story_settle(s, 5000);
    sim_kill(s, 4); /* dead */
    sim_kill(s, 3);
    sim_lose_disk(s, 3); /* its replica is retired, and nobody owns it any more */
    sim_start(s, 3);
    sim_kill(s, 2);
    const uint32_t unknown = sim_add_node(s); /* comes, counts and dies while that one is away */
    sim_start(s, unknown);
    story_add_many(s, unknown, "c", 40);
    story_settle(s, 60000);
    sim_kill(s, unknown);
    sim_start(s, 2);
    story_settle(s, 60000);
    sim_run_ms(s, 60000);
    uint64_t first = sent_in(s, 60000), second = sent_in(s, 60000);
    story_expect(s, second <= first + first / 10, "what is said at rest does not grow");
    story_expect(s, second < 4u * 4u * 200u * 60u, "what is said at rest is little");
    story_end(s);
}

static bool is_listed(struct sim *s, uint32_t by, const char *name)
{
    bool listed = false;
    const struct view *view = sim_view(s, by);
    for (uint32_t i = 0; i < view->members_count; i++)
        listed |= strcmp(view->members[i].node, name) == 0 && view->members[i].state != MEMBER_LEFT;
    view_drop(view);
    return listed;
}

/* SIM-6: one is forgotten by each of the others at a time of its own, while one of those is away with the old list.
 * What that one has heard must not bring the forgotten one back, and what it had counted stays. */
void story_forgotten_stays(uint64_t seed, struct tally *tally)
{
    struct sim *s = story_begin(&(struct sim_options){ .nodes = 5, .seed = seed }, tally);
    story_expect(s, sim_run_until(s, story_all_met, 3000), "they meet");
    story_add(s, 4, "k", 10);
    story_settle(s, 5000);
    sim_kill(s, 4);
    sim_run_ms(s, 10000);
    for (uint32_t i = 0; i < 3; i++) sim_cut_both(s, 3, i);
    sim_cut_both(s, 0, 1);
    sim_cut_both(s, 0, 2);
    sim_run_ms(s, 10000);
    sim_forget(s, 0, "n4:1");
    sim_run_ms(s, 30000);
    sim_forget(s, 1, "n4:1");
    sim_run_ms(s, 60000);
    sim_mend_all(s);
    sim_run_ms(s, RUN_AGREE_MS);
    for (uint32_t i = 0; i < 4; i++) {
        story_expect(s, !is_listed(s, i, "n4:1"), "the forgotten one is on no list");
        story_expect(s, sim_value(s, i, "k") == 10, "what it had counted stays");
    }
    story_settle(s, 10000);
    story_end(s);
}

/* SIM-7: a dead node's share is folded into others' by nobody here, so that it cannot be counted twice or forgotten:
 * both sides of a partition go on without it, and it comes back with increments that nobody had seen. */
void story_dead_returns(uint64_t seed, struct tally *tally)
{
    struct sim *s = story_begin(&(struct sim_options){ .nodes = 5, .seed = seed, .grow_only = true }, tally);
    story_expect(s, sim_run_until(s, story_all_met, 3000), "they meet");
    story_add(s, 4, "k", 10);
    story_settle(s, 5000);
    for (uint32_t i = 0; i < 4; i++) sim_cut_both(s, 4, i);
    story_add(s, 4, "k", 10); /* unseen */
    sim_run_ms(s, 1000);
    sim_kill(s, 4);
    for (uint32_t a = 0; a < 2; a++) {
        for (uint32_t b = 2; b < 4; b++) sim_cut_both(s, a, b);
    }
    for (uint32_t i = 0; i < 4; i++) story_add(s, i, "k", 1);
    sim_run_ms(s, 120000);
    sim_mend_all(s);
    sim_run_ms(s, 60000);
    sim_start(s, 4);
    story_settle(s, 60000);
    for (uint32_t i = 0; i < 5; i++) story_expect(s, sim_value(s, i, "k") == 24, "all that was answered counts");
    story_end(s);
}

static uint32_t downs(struct sim *s)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++)
        count += sim_notices(s, i, NOTICE_PEER_DOWN) + sim_notices(s, i, NOTICE_PEER_INDIRECT);
    return count;
}

void story_add_long_names(struct sim *s, uint32_t node, uint32_t count, size_t name_bytes)
{
    char name[1024];
    for (uint32_t i = 0; i < count; i++) story_add(s, node, bulk_name(i, name_bytes, name), 1);
}

/* SIM-10: a node that is filled over a link of 4 KB a second is alive all the while, though one frame of 56 KB takes
 * five times the peer timeout and heartbeats wait behind it: what comes of a frame is a sign of life as well. */
void story_bulk_and_heartbeats(uint64_t seed, struct tally *tally)
{
    struct sim *s = story_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .link_bytes_per_ms = 4 }, tally);
    sim_kill(s, 2);
    sim_lose_disk(s, 2);
    sim_run_ms(s, 5000);
    story_add_long_names(s, 0, 5000, 50);
    story_settle(s, 300000);
    uint32_t before = downs(s);
    sim_start(s, 2);
    story_settle(s, 300000);
    story_expect(s, downs(s) == before, "nobody was thought dead");
    story_end(s);
}

/* SIM-10b: while a member is away no boot becomes firm, so of each counter the versions are kept that stood when one
 * began, and the member needs them all: any of these boots may be split off. That is as much as it would have been sent
 * had it been there, once, and takes a slow link as long as that takes. */
void story_restarts_on_a_slow_link(uint64_t seed, struct tally *tally)
{
    enum { LIVES = 20, COUNTERS = 200, NAME_BYTES = 200, BACKOFF_MS = 1000 };
    struct sim_options options = { .nodes = 2, .seed = seed, .link_bytes_per_ms = 4, .backoff_ms_max = BACKOFF_MS };
    struct sim *s = story_begin(&options, tally);
    story_expect(s, sim_run_until(s, story_all_met, 3000), "they meet");
    sim_kill(s, 1);
    for (uint32_t i = 0; i < LIVES; i++) {
        story_add_long_names(s, 0, COUNTERS, NAME_BYTES);
        sim_run_ms(s, 1000);
        if (i + 1 == LIVES) break; /* the last one has written: it is not firm before the member has all of it */
        sim_kill(s, 0);
        sim_start(s, 0);
    }
    uint64_t missing = sim_bytes_to_fill(s, 0), before = sim_bytes_sent(s, 0), began = sim_now_ms(s);
    story_expect(s, missing > (uint64_t)LIVES * COUNTERS * NAME_BYTES, "a version of each life is missing");
    sim_start(s, 1);
    story_settle(s, RUN_AGREE_MS_FOR(BACKOFF_MS) + sim_carry_ms(s));
    uint64_t heartbeats = (sim_now_ms(s) - began) / 1000 * 200;
    story_expect(s, sim_bytes_sent(s, 0) - before < missing * 11 / 10 + heartbeats, "what is missing is sent once");
    story_end(s);
}

static void expect_no_false_death(void *context, uint64_t now_ms, uint32_t node, const struct notice *notice)
{
    (void)now_ms;
    if (notice->kind == NOTICE_PEER_DOWN && strcmp(notice->node, "n4:1") != 0)
        oracle_fail(context, node, "STORY", "%s is thought dead, and never stood still", notice->node);
}

/* SIM-11: a process that stood still has heard nobody, and a link that is cut one way looks dead to one end only. None
 * of that may be held against third nodes. */
void story_paused_blames_nobody(uint64_t seed, struct tally *tally)
{
    struct sim *s = story_begin(&(struct sim_options){ .nodes = 5, .seed = seed }, tally);
    story_expect(s, sim_run_until(s, story_all_met, 3000), "they meet");
    sim_listen(s, expect_no_false_death, s);
    sim_cut(s, 3, 2);
    for (uint32_t i = 0; i < 20; i++) {
        sim_pause(s, 4);
        sim_run_ms(s, 100 + sim_random(s, 20000));
        sim_resume(s, 4);
        sim_run_ms(s, 1000 + sim_random(s, 20000));
    }
    for (uint32_t i = 0; i < 3; i++) {
        const struct view *view = sim_view(s, i);
        for (uint32_t k = 0; k < view->members_count; k++) {
            const struct view_member *m = &view->members[k];
            bool third = !m->is_self && strcmp(m->node, "n4:1") != 0 && strcmp(m->node, "n3:1") != 0;
            if (third) story_expect(s, m->heard, "a third node is heard");
        }
        view_drop(view);
    }
    story_expect(s, sim_notices(s, 0, NOTICE_PEER_DOWN) > 0, "the one that stood still was thought dead");
    story_end(s);
}

/* SIM-12: everybody is killed within a second and comes back in any order within a minute. Whoever waits long between
 * attempts is found by those that come later. */
void story_mass_restart(uint64_t seed, struct tally *tally)
{
    enum { NODES = 50 };
    struct sim *s = story_begin(&(struct sim_options){ .nodes = NODES, .seed = seed, .seeds = 3 }, tally);
    story_expect(s, sim_run_until(s, story_all_met, 60000), "they meet");
    for (uint32_t i = 0; i < NODES; i++) {
        sim_kill(s, i);
        sim_run_ms(s, 20);
    }
    uint32_t order[NODES];
    for (uint32_t i = 0; i < NODES; i++) order[i] = i;
    for (uint32_t i = NODES - 1; i > 0; i--) {
        uint32_t k = sim_random(s, i), other = order[k];
        order[k] = order[i];
        order[i] = other;
    }
    for (uint32_t i = 0; i < NODES; i++) {
        sim_start(s, order[i]);
        sim_run_ms(s, sim_random(s, 2400));
    }
    story_expect(s, sim_run_until(s, story_all_met, 30000), "all know all again, without an operator");
    story_end(s);
}

/* SIM-13: after a partition far longer than any timeout the sides find each other by themselves. */
void story_long_partition(uint64_t seed, struct tally *tally)
{
    struct sim *s = story_begin(&(struct sim_options){ .nodes = 4, .seed = seed, .grow_only = true }, tally);
    story_expect(s, sim_run_until(s, story_all_met, 3000), "they meet");
    for (uint32_t a = 0; a < 2; a++) {
        for (uint32_t b = 2; b < 4; b++) sim_cut_both(s, a, b);
    }
    for (uint32_t i = 0; i < 600; i++) {
        story_add(s, i % 4, "k", 1);
        sim_run_ms(s, 1000);
    }
    sim_mend_all(s);
    story_expect(s, sim_run_until(s, story_all_met, RUN_AGREE_MS), "they meet again");
    story_settle(s, 30000);
    story_expect(s, sim_value(s, 0, "k") == 600, "both sides add up");
    story_end(s);
}

static void shape_wild_clocks(struct run *r)
{
    memset(r->every_ms, 0, sizeof r->every_ms);
    memset(r->one_in, 0, sizeof r->one_in);
    r->every_ms[FAULT_WALL_JUMP] = 200;
    r->every_ms[FAULT_CLOCK_DRIFT] = 1000;
    r->every_ms[FAULT_CLOCK_JUMP] = 3000;
    r->every_ms[FAULT_KILL] = 3000;
    r->every_ms[FAULT_START] = 500;
}

/* How long four nodes take in all to agree on each of a hundred increments. */
static uint64_t agreeing_ms(struct sim *s, int64_t off_ms)
{
    const uint64_t began = sim_now_ms(s);
    for (uint32_t i = 0; i < 100; i++) {
        const uint32_t jumper = sim_random(s, 3);
        sim_wall_offset(s, jumper, ((int64_t)sim_random(s, 2) - 1) * off_ms);
        story_add(s, i % 4, "k", 1);
        story_settle(s, 5000);
    }
    return sim_now_ms(s) - began;
}

/* SIM-14: wall clocks are ten years off and jump, monotonic ones run fast and slow: the wall clock orders nothing here,
 * so nothing may change. */
void story_wild_clocks(uint64_t seed, struct tally *tally)
{
    run_seed(
        &(struct run_options){ .seed = seed, .nodes = 4, .length_s = 30, .tally = tally, .shape = shape_wild_clocks });
    struct sim *s = story_begin(&(struct sim_options){ .nodes = 4, .seed = seed, .latency_ms_max = 20 }, tally);
    story_expect(s, sim_run_until(s, story_all_met, 3000), "they meet");
    const uint64_t right_ms = agreeing_ms(s, 0);
    story_expect(s, agreeing_ms(s, 10 * YEAR_MS) <= 2 * right_ms, "they agree about as fast as with right clocks");
    story_end(s);
}

/* SIM-17: one of five is off for a hundred hours, under load that comes in bursts. What the others keep for it does not
 * grow, and it gets what it missed (through a sweep: recent places are long gone). */
void story_long_absence(uint64_t seed, struct tally *tally)
{
    struct sim_options options = { .nodes = 5, .seed = seed, .snapshot_bytes = 50000, .heartbeat_ms = 10000 };
    struct sim *s = story_begin(&options, tally);
    story_expect(s, sim_run_until(s, story_all_met, 3000), "they meet");
    sim_kill(s, 4);
    uint64_t early = 0, late = 0;
    for (uint32_t hour = 0; hour < 100; hour++) {
        story_add_many(s, hour % 4, "c", 100);
        sim_run_ms(s, 3600000);
        if (hour == 10) early = mem_held();
        late = mem_held();
    }
    /* Recent places of each replica, of which there may be 65,536, and the doubling of their rows. */
    story_expect(s, late < early + 90u * 100u * 4u * 2u * 16u, "memory does not grow with the absence");
    sim_start(s, 4);
    story_settle(s, 60000);
    story_end(s);
}

static void await_end(struct sim *s, uint32_t node, uint32_t limit_ms)
{
    for (uint32_t ms = 0; ms < limit_ms && sim_is_up(s, node); ms += 10) sim_run_ms(s, 10);
    story_expect(s, !sim_is_up(s, node), "it stops");
}

static void restart_often(uint64_t seed, struct tally *tally, bool beside_a_dead_one)
{
    struct sim *s = story_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .snapshot_bytes = 20000 }, tally);
    story_expect(s, sim_run_until(s, story_all_met, 3000), "they meet");
    story_add(s, 2, "k", 1);
    story_settle(s, 3000);
    if (beside_a_dead_one) sim_kill(s, 2);
    for (uint32_t i = 0; i < 1000; i++) {
        story_add(s, 1, "k", 1);
        sim_stop(s, 1);
        await_end(s, 1, 3000);
        sim_start(s, 1);
        sim_run_ms(s, sim_random(s, 300));
    }
    for (uint32_t i = 0; i < 2; i++)
        story_expect(s, replicas_count(node_replicas(sim_node(s, i))) <= 4 + 1000 / ROTATION_PROVISIONAL_MAX,
                     "a replica id lasts for several restarts");
    story_settle(s, 60000);
    story_expect(s, sim_value(s, 0, "k") == 1001, "the total is exact");
    story_end(s);
}

/* SIM-19: a thousand restarts in order, on the same disk: replica ids grow slowly. */
void story_many_restarts(uint64_t seed, struct tally *tally)
{
    restart_often(seed, tally, false);
}

/* ... also when a member that should have a say is dead. */
void story_many_restarts_beside_a_dead_one(uint64_t seed, struct tally *tally)
{
    restart_often(seed, tally, true);
}

static void renew_often(uint64_t seed, struct tally *tally, bool beside_a_dead_one)
{
    enum { LIVES = 1000 };
    struct sim *s = story_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .unchecked = true }, tally);
    story_expect(s, sim_run_until(s, story_all_met, 3000), "they meet");
    if (beside_a_dead_one) sim_kill(s, 2);
    for (uint32_t i = 0; i < LIVES; i++) {
        story_add(s, 1, "k", 1);
        sim_run_ms(s, sim_random(s, 300));
        sim_leave(s, 1);
        await_end(s, 1, 10000);
        sim_lose_disk(s, 1);
        sim_start(s, 1);
    }
    story_settle(s, 60000);
    story_expect(s, sim_value(s, 1, "k") == LIVES, "the total is exact");
    story_expect(s, story_writers(s, 1) == LIVES, "there is one replica id for each disk");
    story_end(s);
}

/* SIM-19c: each deployment leaves, and begins on an empty disk. What it had counted stays, under an id of its own. */
void story_many_new_disks(uint64_t seed, struct tally *tally)
{
    renew_often(seed, tally, false);
}

void story_many_new_disks_beside_a_dead_one(uint64_t seed, struct tally *tally)
{
    renew_often(seed, tally, true);
}

static uint64_t received_by(struct sim *s, uint32_t node)
{
    return stats_get(&sim_machine(s, node)->stats, STAT_peer_bytes_in);
}

/* SIM-20: after a heal each side fetches what it misses about once, not from everybody who has it. Links come
 * back one by one, so another may be in the middle of sending a replica when its owner begins to. */
void story_heal_is_cheap(uint64_t seed, struct tally *tally)
{
    enum { NODES = 6, COUNTERS = 2000, NAME_BYTES = 1000 };
    struct sim *s = story_begin(
        &(struct sim_options){ .nodes = NODES, .seed = seed, .backoff_ms_max = 1000, .link_bytes_per_ms = 400 }, tally);
    story_expect(s, sim_run_until(s, story_all_met, 3000), "they meet");
    for (uint32_t a = 0; a < 3; a++) {
        for (uint32_t b = 3; b < NODES; b++) sim_cut_both(s, a, b);
    }
    sim_run_ms(s, 10000);
    for (uint32_t i = 0; i < NODES; i++) story_add_long_names(s, i, COUNTERS, NAME_BYTES);
    sim_run_ms(s, 10000);
    for (uint32_t i = 0; i < NODES; i += 2) { /* these have no recent places then, and serve by sweeps */
        sim_kill(s, i);
        sim_start(s, i);
    }
    sim_run_ms(s, 20000);
    uint64_t before[NODES];
    for (uint32_t i = 0; i < NODES; i++) before[i] = received_by(s, i);
    const uint64_t missing = sim_bytes_to_fill(s, 0); /* either side has as much */
    const uint64_t began = sim_now_ms(s);
    sim_mend(s, 0, 3);
    sim_mend(s, 3, 0);
    sim_run_ms(s, 4000 + sim_random(s, 6000));
    sim_mend_all(s);
    story_settle(s, RUN_AGREE_MS);
    sim_run_ms(s, 10000); /* what nobody needs any more may still be coming */
    const uint64_t heartbeats = (sim_now_ms(s) - began) / 1000 * NODES * 200;
    for (uint32_t i = 0; i < NODES; i++) {
        const uint64_t bytes = received_by(s, i) - before[i];
        story_expect(s, bytes > missing / 2 && bytes < missing * 13 / 10 + heartbeats, "each gets what it misses once");
    }
    story_end(s);
}

/* SIM-21: nobody answers for an hour. A node that fails to connect does that and nothing else: no record is written,
 * and attempts are few. */
void story_all_peers_refuse(uint64_t seed, struct tally *tally)
{
    struct sim *s = story_begin(&(struct sim_options){ .nodes = 5, .seed = seed }, tally);
    story_expect(s, sim_run_until(s, story_all_met, 3000), "they meet");
    story_settle(s, 3000);
    for (uint32_t i = 1; i < 5; i++) sim_kill(s, i);
    sim_run_ms(s, 120000);
    const struct machine *m = sim_machine(s, 0);
    uint64_t appended = m->flush.state.submitted, dials = stats_get(&m->stats, STAT_peer_connects),
             steps = tally->events;
    sim_run_ms(s, 3600000);
    story_expect(s, tally->events - steps < 10 * 3600, "it takes a few steps a second, of some microseconds each");
    story_expect(s, m->flush.state.submitted == appended, "nothing is written to the journal");
    dials = stats_get(&m->stats, STAT_peer_connects) - dials;
    story_expect(s, dials <= 4 * 3600 / 20 && dials >= 4 * 3600 / 40, "each peer is tried every half a minute");
    story_end(s);
}

/* SIM-22: both sides of a partition count up to the limit. The sum does not fit, and shows as the bound, the same
 * everywhere, and comes back when it fits again. */
void story_limits_meet(uint64_t seed, struct tally *tally)
{
    struct sim *s = story_begin(&(struct sim_options){ .nodes = 4, .seed = seed }, tally);
    story_expect(s, sim_run_until(s, story_all_met, 3000), "they meet");
    for (uint32_t a = 0; a < 2; a++) {
        for (uint32_t b = 2; b < 4; b++) sim_cut_both(s, a, b);
    }
    story_add(s, 0, "k", INT64_MAX - 3);
    story_add(s, 2, "k", INT64_MAX - 3);
    story_add(s, 1, "low", INT64_MIN + 3);
    story_add(s, 3, "low", INT64_MIN + 3);
    sim_run_ms(s, 2000);
    story_expect(s, sim_add(s, 1, "k", 10) == ERR_RANGE, "a side refuses what does not fit");
    sim_mend_all(s);
    story_settle(s, RUN_AGREE_MS);
    for (uint32_t i = 0; i < 4; i++) {
        story_expect(s, sim_value(s, i, "k") == INT64_MAX, "the value shows as the bound");
        story_expect(s, sim_value(s, i, "low") == INT64_MIN, "and as the lower one");
    }
    story_add(s, 1, "k", -INT64_MAX);
    story_settle(s, 5000);
    for (uint32_t i = 0; i < 4; i++)
        story_expect(s, sim_value(s, i, "k") == INT64_MAX - 6, "nothing was lost beyond the bound");
    story_end(s);
}
