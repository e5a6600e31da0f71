/* SPDX-License-Identifier: Apache-2.0 */
/* Deleted counts stay deleted when an excused member returns (docs/internals/GC.md). */
#include "node/context.h"
#include "sim/application/typed.h"
#include "sim/cell.h"
#include "sim/dump.h"
#include "sim/scenarios/scenario_outage.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdio.h>

static void write_member(struct client *c, uint32_t node, const struct client_key *key, enum verb verb)
{
    const struct typed_command command = { .verb = verb, .member = key->type == KEY_COUNTER ? "" : "m", .quanta = 5 };
    struct request request = client_begin(c, node);
    bool is_done;
    scenario_expect(c->sim, typed_write(c, &request, key, &command, &is_done) == ERR_OK && is_done, "it is written");
    client_end(c, &request);
}

/* Writes a counter or a member on node 1. The seed selects the type and the command. */
static struct client_key write_typed(struct client *c, uint64_t seed)
{
    static const enum key_type types[] = { KEY_COUNTER, KEY_HASH, KEY_SORTED_SET, KEY_SET };
    const struct client_key key = { .name = "typed", .type = types[seed % 4] };
    c->sim->options.unchecked = true; /* the other oracles do not know these commands */
    client_poll(c);
    write_member(c, 1, &key, seed % 8 < 4 || key.type == KEY_SET ? VERB_ADD : VERB_ASSIGN);
    sim_run_ms(c->sim, 1000);
    return key;
}

/* A node that refuses writes cannot make the copy of crdt/gc/receiver.h, so GC relies on it only where it must. */
enum copying { MAY_COPY, NEEDS_NO_COPY };

/* Heals all links but that between nodes 1 and 2, watches node 2, and ends the scenario. */
static void expect_no_revival(struct client *c, const struct client_key *key, enum copying copying)
{
    struct sim *s = c->sim;
    sim_heal_all(s);
    sim_partition(s, 1, 2);
    for (uint32_t ms = 0; ms < PHASE_MS; ms += 10) {
        struct request request = client_begin(c, 2);
        struct typed_view view;
        typed_read(c, &request, key, &view);
        if (view.exists) dump_key(s, key->name);
        scenario_expect(s, !view.exists, "what a node saw deleted does not return while it catches up");
        const bool has_copy = cell_has_own_entry(node_keyspace(sim_node(s, 2)), bytes_of_text(key->name));
        scenario_expect(s, copying == MAY_COPY || !has_copy, "the TTL stays until the node no longer needs it");
        sim_run_ms(s, 10);
    }
    sim_heal_all(s);
    sim_start_all(s);
    sim_run_ms(s, SETTLE_MS);
    for (uint32_t i = 0; i < 3; i++) scenario_expect(s, !sim_stores(s, i, key->name), "the key is freed afterwards");
    scenario_end(s);
}

/* Node 2 leaves with node 0's reset, but without node 1's acknowledgement of it. */
static void leave_with_the_reset(struct client *c, const struct client_key *key)
{
    sim_isolate(c->sim, 1);
    write_member(c, 0, key, VERB_REMOVE);
    sim_run_ms(c->sim, 500);
    sim_heal_all(c->sim);
    sim_isolate(c->sim, 2);
}

/* When node 2 returns, it gets node 0's entries first. */
void scenario_reset_before_an_outage(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    struct client c = { .sim = s, .nodes_count = 3 };
    const struct client_key key = write_typed(&c, seed);
    leave_with_the_reset(&c, &key);
    sim_run_ms(s, seed % 16 < 8 ? PHASE_MS : sim_random(s, PHASE_MS)); /* or while GC is under way */
    expect_no_revival(&c, &key, MAY_COPY);
}

/* The same, but node 0 deletes the key again during the outage, before or after it has excused node 2. */
void scenario_reset_again_in_an_outage(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    struct client c = { .sim = s, .nodes_count = 3 };
    const struct client_key key = write_typed(&c, seed);
    leave_with_the_reset(&c, &key);
    sim_run_ms(s, sim_random(s, PHASE_MS));
    for (uint32_t round = 0; round < 2; round++) {
        write_member(&c, sim_random(s, 1), &key, VERB_ADD);
        sim_run_ms(s, 500);
        write_member(&c, 0, &key, VERB_REMOVE);
        sim_run_ms(s, 100);
        if (sim_random(s, 3) == 0) {
            sim_kill(s, 0);
            sim_start(s, 0);
        }
        sim_run_ms(s, 100 + sim_random(s, round == 0 ? PHASE_MS : GRACE_MS / 2));
        client_poll(&c);
    }
    expect_no_revival(&c, &key, MAY_COPY);
}

/* As scenario_reset_before_an_outage, while a fourth node is already excused. */
void scenario_reset_between_two_outages(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(4, seed, tally);
    struct client c = { .sim = s, .nodes_count = 3 };
    sim_kill(s, 3);
    sim_run_ms(s, PHASE_MS);
    const struct client_key key = write_typed(&c, seed);
    leave_with_the_reset(&c, &key);
    sim_run_ms(s, GRACE_MS + sim_random(s, GRACE_MS)); /* GC may be under way */
    expect_no_revival(&c, &key, MAY_COPY);
}

/* Both sides delete node 1's write, and node 1 collects it alone. Node 0 learns of that before node 2 does. */
void scenario_collected_on_the_other_side(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    struct client c = { .sim = s, .nodes_count = 3 };
    const struct client_key key = write_typed(&c, seed);
    sim_isolate(s, 1);
    sim_run_ms(s, sim_random(s, PHASE_MS));
    write_member(&c, 0, &key, VERB_REMOVE);
    sim_run_ms(s, PHASE_MS);
    write_member(&c, 1, &key, VERB_REMOVE);
    sim_run_ms(s, PHASE_MS);
    expect_no_revival(&c, &key, MAY_COPY);
}

/* Node 2 leaves with node 0's value hidden by node 1's. Node 0 then replaces its value, so node 1 cannot tell that its
 * own hides anything. */
void scenario_overwritten_before_an_outage(uint64_t seed, struct tally *tally)
{
    static const enum key_type types[] = { KEY_COUNTER, KEY_HASH, KEY_SORTED_SET };
    struct sim *s = outage_scenario_begin(3, seed, tally);
    struct client c = { .sim = s, .nodes_count = 3 };
    const struct client_key key = { .name = "typed", .type = types[seed % 3] };
    s->options.unchecked = true;
    client_poll(&c);
    write_member(&c, 0, &key, VERB_ASSIGN);
    sim_run_ms(s, 1000);
    write_member(&c, 1, &key, VERB_ASSIGN);
    sim_run_ms(s, 10 + sim_random(s, 100));
    sim_isolate(s, 2);
    sim_run_ms(s, 1000);
    write_member(&c, 0, &key, VERB_ASSIGN);
    sim_run_ms(s, PHASE_MS);
    sim_heal_all(s);
    sim_partition(s, 0, 2);
    sim_run_ms(s, PHASE_MS); /* the oracle STAYS_CLEARED watches node 2 */
    sim_heal_all(s);
    write_member(&c, 0, &key, VERB_REMOVE);
    sim_run_ms(s, SETTLE_MS);
    scenario_expect(s, sim_stores_nothing(s), "the key and the copied reset are freed afterwards");
    scenario_end(s);
}

static void expire_on_node_0(struct client *c, const struct client_key *key)
{
    const struct client_command expire = { .change = {
                                               .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 2 * PHASE_MS } };
    struct request request = client_begin(c, 0);
    bool is_done;
    scenario_expect(c->sim, client_write(c, &request, key, &expire, &is_done) == ERR_OK && is_done, "the TTL is set");
    client_end(c, &request);
}

/* Node 2 sees node 1's write expire by node 0's TTL, and leaves before it gets node 1's tombstone. */
void scenario_expired_before_an_outage(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    struct client c = { .sim = s, .nodes_count = 3 };
    const struct client_key key = write_typed(&c, 0);
    expire_on_node_0(&c, &key);
    sim_run_ms(s, 2 * PHASE_MS - 100);
    sim_hold_disk(s, 1, true);
    sim_run_ms(s, 2500);
    sim_isolate(s, 2);
    sim_hold_disk(s, 1, false);
    sim_run_ms(s, PHASE_MS);
    expect_no_revival(&c, &key, NEEDS_NO_COPY);
}

/* Node 1 deletes and collects its write alone, while it expires on the other side. Node 0 has the TTL record, and
 * learns of the collection before node 2 does. */
void scenario_expired_and_collected_on_the_other_side(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    struct client c = { .sim = s, .nodes_count = 3 };
    const struct client_key key = write_typed(&c, 0);
    sim_isolate(s, 1);
    expire_on_node_0(&c, &key);
    sim_run_ms(s, PHASE_MS);
    write_member(&c, 1, &key, VERB_REMOVE);
    sim_run_ms(s, 2 * PHASE_MS);
    expect_no_revival(&c, &key, NEEDS_NO_COPY);
}

#define MANY_KEYS 5000u /* reconciling them takes longer than a handover */

struct key_name {
    char text[16];
};

static struct key_name key_name(uint32_t number)
{
    struct key_name name;
    REQUIRE(snprintf(name.text, sizeof name.text, "k%u", number) > 0);
    return name;
}

/* Node 0 deletes its own increments in a partition, and collects the tombstones. Returns the commit of the deletes. */
static uint64_t delete_and_collect_alone(struct sim *s, uint32_t keys)
{
    for (uint32_t i = 0; i < keys; i++) scenario_add(s, 0, key_name(i).text, 5);
    sim_run_ms(s, 1000);
    sim_isolate(s, 0);
    sim_run_ms(s, PHASE_MS);
    for (uint32_t i = 0; i < keys; i++) scenario_delete(s, 0, key_name(i).text);
    sim_run_ms(s, 50);
    const uint64_t commit = sim_machine(s, 0)->synced;
    sim_run_ms(s, PHASE_MS);
    scenario_expect(s, !sim_stores(s, 0, key_name(0).text), "the deleted counters are freed during the outage");
    return commit;
}

/* The ACKED check verifies the reply. */
void scenario_wait_for_a_collected_delete(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    const uint64_t commit = delete_and_collect_alone(s, 20), answers = tally->checks[CHECK_ACKED];
    struct event event = { .kind = EVENT_ACK,
                           .as.ack = { .ticket = commit, .wanted = { .commit = commit, .peers = 1 } } };
    sim_event(s, 0, &event);
    sim_heal_all(s);
    sim_run_ms(s, GRACE_MS);
    scenario_expect(s, tally->checks[CHECK_ACKED] > answers, "WAIT returns once a peer has removed the counters");
    scenario_end(s);
}

void scenario_leave_after_a_collected_delete(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    (void)delete_and_collect_alone(s, MANY_KEYS);
    s->options.link_bytes_per_ms = 200; /* so that the peers take seconds to reconcile */
    const uint64_t peers_up = sim_notices(s, 0, NOTICE_PEER_UP);
    sim_heal_all(s);
    while (sim_notices(s, 0, NOTICE_PEER_UP) == peers_up) sim_run_ms(s, 1);
    sim_leave(s, 0);
    sim_run_ms(s, PHASE_MS);
    scenario_expect(s, !sim_is_up(s, 0), "the node leaves");
    for (uint32_t i = 0; i < MANY_KEYS; i++) {
        const struct key_name name = key_name(i);
        scenario_expect(s, sim_value(s, 1, name.text) == 0 && sim_value(s, 2, name.text) == 0, "its deletes hold");
    }
    scenario_end(s);
}

/* SIM-60i: a member restarts with keys that were deleted and collected without it. */
void scenario_reads_after_a_collection(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(2, seed, tally);
    scenario_add(s, 0, "deleted", 100);
    scenario_add_many(s, 0, "other", 500);
    sim_run_ms(s, 1000);
    sim_kill(s, 1);
    sim_run_ms(s, PHASE_MS);
    scenario_delete(s, 0, "deleted");
    sim_run_ms(s, PHASE_MS);
    scenario_expect(s, !sim_stores(s, 0, "deleted"), "a deleted counter is freed without the member");
    s->options.latency_ms_max = 1 + sim_random(s, 30);
    sim_start(s, 1);
    for (uint32_t ms = 0; ms < PHASE_MS && catch_up_state(sim_node(s, 1)) != CATCH_UP_DONE; ms++) sim_run_ms(s, 1);
    scenario_expect(s, sim_value(s, 1, "deleted") == 0, "its clients wait until it has removed what was collected");
    scenario_converge(s, SETTLE_MS);
    scenario_end(s);
}
