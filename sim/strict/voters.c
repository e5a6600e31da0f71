/* SPDX-License-Identifier: Apache-2.0 */
/* Changes of the voters that random runs rarely reach, or that they exclude because an operator is involved. */
#include "node/context.h"
#include "node/strict/electorate.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/strict/scripted.h"
#include "sim/strict/strict.h"
#include "sim/world/lifecycle.h"
#include "sim/world/regions.h"
#include "sim/world/world.h"

#define DOWN_MS (2 * SIM_PEER_TIMEOUT_MS) /* until a member can be forgotten */
#define EARLY_COMMAND_RUNS 64u

static struct strict_clients *start(uint64_t seed, struct tally *tally, uint32_t nodes)
{
    return scripted_start((struct sim_options){ .seed = seed, .nodes = nodes, .relays = true }, tally);
}

static enum admin_result leave(struct strict_clients *c, uint32_t node)
{
    enum admin_result result;
    sim_machine(c->sim, node)->admin_replies = 0;
    sim_leave(c->sim, node);
    while (!sim_admin_result(c->sim, node, &result)) strict_clients_serve(c, 2);
    return result;
}

static void override_vote(struct strict_clients *c, uint32_t node, uint32_t member)
{
    sim_override_vote(c->sim, node, sim_machine(c->sim, member)->name);
    strict_clients_serve(c, 300);
}

static void expect_forget(struct strict_clients *c, uint32_t node, uint32_t member, bool is_refused, const char *what)
{
    const char *name = sim_machine(c->sim, member)->name;
    enum admin_result result;
    scripted_forget(c, node, member);
    const struct member *m = membership_find_hash(&sim_node(c->sim, node)->members, member_name_hash(name));
    scenario_expect(c->sim,
                    sim_admin_result(c->sim, node, &result) &&
                        result == (is_refused ? ADMIN_RESULT_OVERRIDES_VOTE : ADMIN_RESULT_DONE) &&
                        (!m || member_is_active(m)) == is_refused,
                    what);
}

static void replace_disk(struct sim *s, uint32_t node)
{
    sim_kill(s, node);
    sim_lose_disk(s, node);
    sim_start(s, node);
}

/* --- Founding --- */

/* n0 has no configured peers, so both nodes know their cluster. But n2 could have founded the region. */
static void run_unanswered_peer(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_prepare((struct sim_options){ .seed = seed, .nodes = 3, .seeds = 3 }, tally);
    struct sim *s = c->sim;
    sim_set_peers(s, 0, 0);
    sim_start(s, 0);
    sim_start(s, 1);
    sim_run_ms(s, 3000);
    scripted_expect_service(c, 1, false, "the first configuration needs all configured peers");
    sim_start(s, 2);
    scripted_expect_service(c, 1, true, "it is chosen once they have answered");
    scripted_finish(c);
}

static void run_founding(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_prepare((struct sim_options){ .seed = seed, .nodes = 3, .seeds = 3 }, tally);
    struct sim *s = c->sim;
    sim_start(s, 0);
    scripted_expect_service(c, 0, false, "a node that has never met its peers refuses");
    sim_start(s, 1);
    scripted_expect_service(c, 0, false, "the first configuration needs all configured peers");
    sim_start(s, 2);
    sim_hold_disk(s, 2, true);
    scripted_expect_service(c, 0, false, "it needs all members to be fit");
    scenario_expect(s, scripted_status(s, 0).refusal == STRICT_NOT_FOUNDED, "the refusal says so");
    sim_hold_disk(s, 2, false);
    sim_kill(s, 2);
    sim_lose_disk(s, 2);
    c->is_resting = true;
    for (uint32_t i = 0; i < 2; i++) replace_disk(s, i); /* so that the region has had no client */
    sim_start(s, 2);
    strict_clients_serve(c, 3000);
    for (uint32_t i = 0; i < 3; i++) sim_power_cut(s, i);
    for (uint32_t i = 0; i < 2; i++) sim_start(s, i);
    c->is_resting = false;
    scripted_expect_service(c, 0, true, "it is chosen without clients, so the next command may come during a failure");
    scripted_finish(c);
}

/* A cluster whose clients never use the level has no use for the region lock. */
static void run_unused(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_prepare((struct sim_options){ .seed = seed, .nodes = 3, .seeds = 2 }, tally);
    struct sim *s = c->sim;
    c->is_resting = true;
    sim_start_all(s);
    sim_run_ms(s, 3000);
    sim_kill(s, 2);
    sim_start(s, sim_add_node(s));
    sim_run_ms(s, DOWN_MS);
    sim_kill(s, 3);
    sim_run_ms(s, DOWN_MS);
    scenario_expect(s, scripted_status(s, 0).voters == 3 && scripted_status(s, 0).reachable == 2, "n3 has replaced n2");
    scenario_expect(s, sim_notices(s, 0, NOTICE_LOCK_SKIPS_PEER) + sim_notices(s, 1, NOTICE_LOCK_SKIPS_PEER) == 0,
                    "that has not used the lock");
    scenario_expect(s, leave(c, 1) == ADMIN_RESULT_DONE, "a leave may end a majority that was never used");
    scenario_expect(s, acceptor_state(sim_node(s, 0))->next.number == 0, "no voters without a majority are suggested");
    sim_run_ms(s, 1000);
    scripted_forget(c, 0, 3);
    c->is_resting = false;
    scripted_expect_service(c, 0, true, "the voter that has left does not block the override");
    scripted_finish(c);
}

/* The region's first command reaches a node just after it has voted in the round that chooses the first voters. */
static void send_during_founding(struct sim_options options, struct tally *tally)
{
    struct strict_clients *c = scripted_prepare(options, tally);
    struct sim *s = c->sim;
    const uint32_t node = sim_random(s, options.nodes - 1);
    c->idle_nodes = ~(1u << node);
    sim_start_all(s);
    while (acceptor_state(sim_node(s, node))->promised == 0) {
        scenario_expect(s, s->now_ms < REPAIR_MS_MAX, "the region begins to choose its voters");
        sim_run_ms(s, 1);
    }
    sim_run_ms(s, sim_random(s, 3));
    scenario_expect(s, scripted_serves(c, node, sim_node(s, node)->config.barrier_timeout_ms / 2),
                    "a command that competes with the founding round waits for no timeout");
    scripted_finish(c);
}

static void run_early_command(uint64_t seed, struct tally *tally)
{
    for (uint32_t i = 0; i < EARLY_COMMAND_RUNS; i++) {
        const uint32_t nodes = 2 + i % 2;
        const struct sim_options options = { .seed = seed * EARLY_COMMAND_RUNS + i, .nodes = nodes, .seeds = nodes };
        send_during_founding(options, tally);
    }
}

/* A round takes longer than a client would wait, and the nodes compete for it. */
static void run_slow_region(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_prepare(
        (struct sim_options){
            .seed = seed, .nodes = 5, .latency_ms_min = 150, .latency_ms_max = 300, .sync_ms_max = 200 },
        tally);
    sim_start_all(c->sim);
    sim_run_ms(c->sim, 60000);
    for (uint32_t i = 0; i < 5; i++)
        scenario_expect(c->sim, scripted_status(c->sim, i).is_chosen && scripted_status(c->sim, i).voters == 5,
                        "it gets voters");
    c->idle_nodes = ~0u;
    scripted_finish(c);
}

static void run_merge(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c =
        scripted_prepare((struct sim_options){ .seed = seed, .nodes = 4, .no_seeds = true }, tally);
    struct sim *s = c->sim;
    sim_start_all(s);
    sim_seed(s, 1, "n0:1");
    sim_seed(s, 3, "n2:1");
    sim_run_ms(s, 3000);
    scenario_expect(s, scripted_status(s, 0).is_chosen && scripted_status(s, 2).is_chosen, "two clusters have voters");
    sim_seed(s, 2, "n0:1");
    sim_run_ms(s, 3000);
    for (uint32_t i = 0; i < 4; i++) scenario_expect(s, scripted_status(s, i).voters == 4, "joined, they have one set");
    strict_clients_serve(c, 500);
    scripted_finish(c);
}

static void run_large_region(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_prepare((struct sim_options){ .seed = seed, .nodes = VOTERS_MAX + 1 }, tally);
    struct sim *s = c->sim;
    c->think_ms_max = 1000;
    sim_start_all(s);
    sim_run_ms(s, 5000);
    for (uint32_t i = 0; i <= VOTERS_MAX; i++) {
        scenario_expect(s, scripted_status(s, i).voters == VOTERS_MAX, "the number of voters is limited");
        scenario_expect(s, scripted_status(s, i).refusal == STRICT_ADMITTED, "every member admits commands");
    }
    strict_clients_serve(c, 1000);
    scripted_finish(c);
}

/* --- Leaving --- */

static void run_refused_leave(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start(seed, tally, 3);
    struct sim *s = c->sim;
    scenario_expect(s, scripted_status(s, 0).spare == 1, "one of three voters may fail");
    sim_kill(s, 2);
    strict_clients_serve(c, DOWN_MS);
    scenario_expect(s, scripted_status(s, 0).spare == 0, "no second one may");
    scenario_expect(s, leave(c, 1) == ADMIN_RESULT_LAST_MAJORITY, "a leave that would end the majority is refused");
    scenario_expect(s, sim_notices(s, 1, NOTICE_LEAVING) == 0, "the node has not begun to leave");
    override_vote(c, 0, 2);
    scenario_expect(s, sim_notices(s, 0, NOTICE_VOTE_OVERRIDDEN) == 0,
                    "with a majority, a forget is only a suggestion");
    sim_slow_disk(s, 0, 100);
    scenario_expect(s, leave(c, 1) == ADMIN_RESULT_DONE, "the leave then succeeds");
    sim_power_cut(s, 0);
    sim_slow_disk(s, 0, 0);
    sim_start(s, 0);
    scripted_expect_service(c, 0, true, "the last voter had the configuration on disk");
    scripted_finish(c);
}

/* Unlike a leave, a stop hands no drains over, so only the vote makes it wait for the other disk. */
static void run_retiring_stop(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .seed = seed, .nodes = 2, .forget_after_ms = 60000, .relays = true };
    struct strict_clients *c = scripted_start(options, tally);
    struct sim *s = c->sim;
    sim_slow_disk(s, 0, 100);
    sim_stop(s, 1);
    while (sim_is_up(s, 1)) strict_clients_serve(c, 2);
    sim_power_cut(s, 0);
    sim_slow_disk(s, 0, 0);
    sim_start(s, 0);
    scripted_expect_service(c, 0, true, "the last voter had the configuration on disk");
    scripted_finish(c);
}

/* A machine vanishes. Its successor has become a fourth voter, and the rollout goes on before the loss is noticed. */
static void run_stop_after_unnoticed_loss(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .seed = seed, .nodes = 3, .forget_after_ms = 60000, .relays = true };
    struct strict_clients *c = scripted_start(options, tally);
    struct sim *s = c->sim;
    c->is_resting = true;
    sim_start(s, sim_add_node(s));
    strict_clients_serve(c, 3000);
    scenario_expect(s, scripted_status(s, 1).voters == 4, "the new node is a voter");
    sim_isolate(s, 2);
    sim_stop(s, 1);
    while (sim_is_up(s, 1)) strict_clients_serve(c, 2);
    c->is_resting = false;
    scripted_expect_service(c, 0, true, "a graceful stop leaves a majority");
    sim_heal_all(s);
    scripted_finish(c);
}

/* --- Lost voters --- */

static void run_lost_disks(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start(seed, tally, 2);
    for (uint32_t node = 0; node < 2; node++) {
        replace_disk(c->sim, node);
        scripted_expect_service(c, node, true, "a region of two survives the loss of each disk in turn");
    }
    scripted_finish(c);
}

static void run_half_with_lost_disk(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start(seed, tally, 4);
    sim_kill(c->sim, 2);
    replace_disk(c->sim, 3);
    scripted_expect_service(c, 3, true, "two of four voters, and a third that has lost its disk, are a quorum");
    scripted_finish(c);
}

static void run_even_number(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start(seed, tally, 4);
    for (uint32_t node = 3; node > 1; node--) {
        sim_kill(c->sim, node);
        scripted_expect_service(c, 0, true, "four voters survive two failures in turn");
    }
    scripted_finish(c);
}

static void run_override(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_prepare((struct sim_options){ .seed = seed, .nodes = 3, .seeds = 2 }, tally);
    struct sim *s = c->sim;
    sim_start_all(s);
    sim_run_ms(s, 3000);
    sim_kill(s, 0);
    for (uint32_t i = 0; i < 2; i++) { /* the others choose configurations that n0 does not know */
        sim_start(s, sim_add_node(s));
        sim_run_ms(s, DOWN_MS);
    }
    for (uint32_t i = 1; i < 5; i++) sim_kill(s, i);
    sim_start(s, 0);
    strict_clients_serve(c, DOWN_MS);
    for (uint32_t i = 1; i < 3; i++) {
        const struct bytes name = bytes_of_text(sim_machine(s, i)->name);
        sim_event(s, 0,
                  &(struct event){ .kind = EVENT_ADMIN_REQUEST, .as.admin = { ADMIN_FORGET_AUTOMATICALLY, i, name } });
    }
    scripted_expect_service(c, 0, false, "an automatic forget overrides no vote");
    override_vote(c, 0, 1);
    scenario_expect(s, sim_notices(s, 0, NOTICE_VOTE_OVERRIDDEN) == 1, "a forget says that it overrides the vote");
    sim_kill(s, 0);
    sim_start(s, 0);
    scripted_expect_service(c, 0, false, "a voter that is not forgotten may still have a majority");
    override_vote(c, 0, 2);
    scripted_expect_service(c, 0, true, "the region recovers once all lost voters are forgotten");
    sim_start(s, 3);
    sim_seed(s, 3, "n0:1");
    scripted_expect_service(c, 3, true, "the configuration of a node that returns does not displace the new one");
    scripted_finish(c);
}

/* n3 has no seat when n0 is cut off, but the others can give it one. */
static void run_minority_forgets(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start(seed, tally, 4);
    struct sim *s = c->sim;
    sim_kill(s, 3);
    strict_clients_serve(c, 2 * DOWN_MS);
    sim_isolate(s, 0);
    strict_clients_serve(c, DOWN_MS);
    for (uint32_t i = 1; i < 3; i++) expect_forget(c, 0, i, true, "a minority refuses to forget a voter");
    expect_forget(c, 0, 3, true, "a minority refuses to forget a member that may have become a voter");
    scripted_expect_service(c, 0, false, "a refused forget overrides no vote");
    sim_heal_all(s);
    scripted_finish(c);
}

static void run_unused_minority_forgets(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_prepare((struct sim_options){ .seed = seed, .nodes = 3, .seeds = 2 }, tally);
    struct sim *s = c->sim;
    c->is_resting = true;
    sim_start_all(s);
    sim_run_ms(s, 3000);
    sim_isolate(s, 0);
    sim_run_ms(s, DOWN_MS);
    for (uint32_t i = 1; i < 3; i++) expect_forget(c, 0, i, false, "an unused region needs no flag");
    c->is_resting = false;
    scripted_expect_service(c, 0, false, "a minority that may have missed the first use keeps the voters");
    sim_heal_all(s);
    scripted_expect_service(c, 0, true, "it serves after the partition");
    scripted_finish(c);
}

static void run_empty_node_forgets(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_start((struct sim_options){ .seed = seed, .nodes = 3, .seeds = 3 }, tally);
    struct sim *s = c->sim;
    sim_isolate(s, 0);
    replace_disk(s, 0);
    strict_clients_serve(c, DOWN_MS);
    for (uint32_t i = 1; i < 3; i++) expect_forget(c, 0, i, true, "an empty node refuses to forget its peers");
    sim_heal_all(s);
    scripted_expect_service(c, 0, true, "it joins them after the partition");
    scripted_finish(c);
}

/* --- Regions --- */

static struct strict_clients *start_regions(uint64_t seed, struct tally *tally, uint32_t forget_after_ms)
{
    struct strict_clients *c = scripted_prepare(
        (struct sim_options){ .seed = seed, .nodes = 5, .forget_after_ms = forget_after_ms, .relays = true }, tally);
    for (uint32_t i = 0; i < 3; i++) sim_put_in_west(c->sim, i); /* n0 is every node's seed */
    c->idle_nodes = 7;
    sim_start_all(c->sim);
    sim_run_ms(c->sim, 3000);
    return c;
}

static void run_new_node_beyond_partition(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start_regions(seed, tally, 1000);
    struct sim *s = c->sim;
    const uint32_t added = sim_add_node(s);
    for (uint32_t i = 0; i < 3; i++) {
        sim_partition(s, i, 3);
        sim_partition(s, i, 4);
    }
    sim_partition(s, added, 3);
    sim_partition(s, added, 4);
    strict_clients_serve(c, DOWN_MS + 1000);
    for (uint32_t i = 0; i < 3; i++) sim_kill(s, i);
    sim_start_all(s);
    scripted_expect_service(c, added, false,
                            "a new node founds no second set of voters where the old ones were forgotten");
    sim_heal_all(s);
    scripted_expect_service(c, added, true, "it joins them after the partition");
    scripted_finish(c);
}

static void run_lost_region(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start_regions(seed, tally, 0);
    struct sim *s = c->sim;
    sim_kill(s, 3);
    sim_kill(s, 4);
    sim_start(s, sim_add_node(s));
    sim_run_ms(s, DOWN_MS);
    strict_clients_serve(c, 1000);
    override_vote(c, 0, 3);
    override_vote(c, 1, 4);
    scripted_expect_service(c, 5, true,
                            "a region is rebuilt once its voters are forgotten, on nodes of another region");
    scripted_finish(c);
}

/* --- A stop that is accepted --- */

/* All nodes crash when two of three voters have accepted a stop. */
static void run_interrupted_change(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start(seed, tally, 3);
    struct sim *s = c->sim;
    uint32_t holders = 0;
    c->is_resting = true;
    strict_clients_serve(c, 100);
    sim_start(s, sim_add_node(s));
    while (holders < 2) {
        scenario_expect(s, s->now_ms < REPAIR_MS_MAX, "the voters are changed");
        sim_run_ms(s, 1);
        holders = 0;
        for (uint32_t i = 0; i < 3; i++)
            holders += acceptor_state(sim_node(s, i))->next.number > 0 || scripted_status(s, i).voters == 4;
    }
    for (uint32_t i = 0; i < 4; i++) sim_kill(s, i);
    for (uint32_t i = 0; i < 4; i++) sim_start(s, i);
    sim_run_ms(s, 3000);
    for (uint32_t i = 0; i < 4; i++) scenario_expect(s, scripted_status(s, i).voters == 4, "the change is completed");
    c->is_resting = false;
    strict_clients_serve(c, 300);
    scripted_finish(c);
}

/* n0 becomes the only voter, and is cut off before the others hear of that. They no longer want to leave. */
static void run_unannounced_change(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start(seed, tally, 3);
    struct sim *s = c->sim;
    c->is_resting = true;
    strict_clients_serve(c, 100);
    sim_leave(s, 1);
    sim_leave(s, 2);
    while (scripted_status(s, 0).voters > 1) {
        scenario_expect(s, s->now_ms < REPAIR_MS_MAX, "the voters are changed");
        sim_run_ms(s, 1);
    }
    sim_isolate(s, 0);
    for (uint32_t i = 1; i < 3; i++) sim_kill(s, i);
    sim_start_all(s);
    c->is_resting = false;
    scripted_expect_service(c, 1, false, "nothing follows a stop that was chosen");
    scripted_expect_service(c, 0, true, "the next voter serves");
    sim_heal_all(s);
    scripted_finish(c);
}

/* An autoscaler stops an old node as soon as the health check of the new one succeeds. */
static void run_hasty_replacement(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = start(seed, tally, 3);
    struct sim *s = c->sim;
    sim_kill(s, 2);
    sim_start(s, sim_add_node(s));
    while (scripted_status(s, 3).refusal != STRICT_ADMITTED) {
        scenario_expect(s, s->now_ms < REPAIR_MS_MAX, "the new node gets ready");
        strict_clients_serve(c, 2);
    }
    sim_kill(s, 0);
    scripted_expect_service(c, 3, true, "a node that reports ready is a voter");
    scripted_finish(c);
}

/* The only voter adds a node whose disk is stuck, and which so cannot hold the floor. */
static void run_slow_successor(uint64_t seed, struct tally *tally)
{
    struct strict_clients *c = scripted_start((struct sim_options){ .seed = seed, .nodes = 1, .seeds = 1 }, tally);
    struct sim *s = c->sim;
    sim_start(s, sim_add_node(s));
    while (acceptor_state(sim_node(s, 0))->next.number == 0 && scripted_status(s, 0).voters == 1) {
        scenario_expect(s, s->now_ms < REPAIR_MS_MAX, "the voters are changed");
        strict_clients_serve(c, 2);
    }
    sim_hold_disk(s, 1, true);
    /* The whole change may have fitted into the last 2 ms. */
    const bool has_accepted = acceptor_state(sim_node(s, 1))->next.number > 0 || scripted_status(s, 1).voters == 2;
    strict_clients_serve(c, 2000);
    scenario_expect(s, has_accepted || scripted_status(s, 0).voters == 1,
                    "the next voters begin once they hold the floor");
    sim_hold_disk(s, 1, false);
    scripted_expect_service(c, 1, true, "the change is completed then");
    scripted_finish(c);
}

void scenario_strict_voters(uint64_t seed, struct tally *tally)
{
    static void (*const runs[])(uint64_t, struct tally *) = {
        run_founding,
        run_unanswered_peer,
        run_unused,
        run_early_command,
        run_slow_region,
        run_merge,
        run_large_region,
        run_refused_leave,
        run_lost_disks,
        run_half_with_lost_disk,
        run_even_number,
        run_override,
        run_minority_forgets,
        run_unused_minority_forgets,
        run_empty_node_forgets,
        run_new_node_beyond_partition,
        run_lost_region,
        run_interrupted_change,
        run_unannounced_change,
        run_hasty_replacement,
        run_slow_successor,
        run_retiring_stop,
        run_stop_after_unnoticed_loss,
    };
    for (size_t i = 0; i < sizeof runs / sizeof *runs; i++) runs[i](seed, tally);
}
