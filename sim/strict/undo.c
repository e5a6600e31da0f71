/* SPDX-License-Identifier: Apache-2.0 */
/* What the clients of a node see after a turn whose writes did not reach its peers (keyspace/proposal.h). */
#include "sim/strict/strict.h"

#include "base/force.h"
#include "command/counter.h"
#include "command/hyperloglog.h"
#include "keyspace/feed.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/strict/increments.h"
#include "sim/world/world.h"

#define FIRST_KEY STRICT_KEY_PREFIX "first"
#define SECOND_KEY STRICT_KEY_PREFIX "second"
#define SHORT_TTL_MS 300u /* it ends while the turn waits for its votes */

struct undo {
    struct strict_clients clients;
    struct sim_session sessions[PROPOSER + 1]; /* by node */
};

static struct command_context *begin_request(struct undo *u, uint32_t node, enum consistency level)
{
    increments_admit_session(&u->clients, &u->sessions[node], node, level);
    return &u->sessions[node].context;
}

/* Leaves time for replication. */
static void end_request(struct undo *u, uint32_t node)
{
    sim_session_end_feed(&u->sessions[node]);
    strict_clients_serve(&u->clients, 20);
}

/* The proposer still hears its peers. */
static void mute_proposer(struct undo *u)
{
    for (uint32_t peer = 0; peer < PROPOSER; peer++) sim_partition_one_way(u->clients.sim, PROPOSER, peer);
}

static void await_reply(struct undo *u, enum reply_verdict expected)
{
    struct sim *s = u->clients.sim;
    const uint64_t deadline_ms = s->now_ms + RECOVERY_MS;
    enum reply_verdict verdict;
    while ((verdict = sim_session_reply(&u->sessions[PROPOSER])) == REPLIES_WAIT && s->now_ms < deadline_ms)
        increments_step(&u->clients);
    scenario_expect(s, verdict == expected, "the turn is confirmed if, and only if, the peers get its writes");
}

static void finish(struct undo *u)
{
    for (uint32_t node = 0; node <= PROPOSER; node++) sim_session_close(&u->sessions[node]);
    sim_heal_all(u->clients.sim);
    increments_finish(&u->clients);
}

static struct changed apply(struct command_context *c, const char *name, struct change change,
                            const struct request_id *id)
{
    struct changed changed;
    REQUIRE(command_apply_once(c, command_key(c, bytes_of_text(name)), &change, id, &changed) == ERR_OK);
    return changed;
}

/* --- A resend --- */

static bool delays_commits(enum force force)
{
    return force == FORCE_COMMIT_WAITS;
}

/* The resend runs as soon as the gate opens, before the node's next commit. */
static void run_resend(uint64_t seed, struct tally *tally)
{
    const struct change add = { .kind = CHANGE_ADD, .amount = 1, .lower = INT64_MIN, .upper = INT64_MAX };
    const struct request_id id = request_id_of(bytes_of_text("request"));
    struct undo u = { 0 };
    increments_start(&u.clients, (struct sim_options){ .seed = seed }, tally);
    struct command_context *c = begin_request(&u, PROPOSER, CONSISTENCY_STRICT);
    mute_proposer(&u);
    apply(c, FIRST_KEY, add, &id);
    end_request(&u, PROPOSER);
    force_decide_by(delays_commits);
    await_reply(&u, REPLIES_UNCONFIRMED);
    const struct changed resent = apply(begin_request(&u, PROPOSER, CONSISTENCY_LOCAL), FIRST_KEY, add, &id);
    scenario_expect(u.clients.sim, !resent.is_replay && resent.after.value == 1, "an undone increment is no replay");
    force_decide_by(NULL);
    end_request(&u, PROPOSER);
    finish(&u);
}

/* --- TTLs --- */

/* How many `expired` notifications a subscriber has had for the key. */
static uint32_t expired_events(struct keyspace *k, const char *name)
{
    const uint32_t hash = (uint32_t)keyspace_hash(k, bytes_of_text(name));
    uint32_t events = 0, count;
    struct feed_record record;
    for (uint64_t after = 0; after < feed_last(keyspace_feed(k)); after++) {
        REQUIRE(feed_read(keyspace_feed(k), after, 1, &record, &count) == ERR_OK && count == 1);
        events += record.hash == hash && record.events & FEED_EXPIRED;
    }
    return events;
}

/* The turn gives the first key a short TTL, and removes that of the second. */
static void run_ttls(uint64_t seed, struct tally *tally)
{
    struct undo u = { 0 };
    increments_start(&u.clients, (struct sim_options){ .seed = seed }, tally);
    struct sim *s = u.clients.sim;
    struct keyspace *k = node_keyspace(sim_node(s, PROPOSER));
    REQUIRE(feed_start(keyspace_feed(k)) == ERR_OK);
    struct command_context *c = begin_request(&u, PROPOSER, CONSISTENCY_LOCAL);
    apply(c, FIRST_KEY, (struct change){ .kind = CHANGE_SET, .amount = 1 }, NULL);
    apply(c, SECOND_KEY,
          (struct change){ .kind = CHANGE_SET, .amount = 1, .ttl = TTL_CHANGE_AFTER, .at_ms = SHORT_TTL_MS }, NULL);
    end_request(&u, PROPOSER);
    c = begin_request(&u, PROPOSER, CONSISTENCY_STRICT);
    mute_proposer(&u);
    apply(c, FIRST_KEY, (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = SHORT_TTL_MS }, NULL);
    REQUIRE(apply(c, SECOND_KEY, (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST }, NULL).done);
    end_request(&u, PROPOSER);
    await_reply(&u, REPLIES_UNCONFIRMED);
    begin_request(&u, PROPOSER, CONSISTENCY_LOCAL);
    scenario_expect(s, sim_read(s, PROPOSER, FIRST_KEY).exists, "a key outlives a TTL that was undone");
    scenario_expect(s, !sim_read(s, PROPOSER, SECOND_KEY).exists, "a key expires if its PERSIST was undone");
    end_request(&u, PROPOSER);
    const uint64_t expired = keyspace_count_keys(k, ALL_DATABASES).expired;
    scenario_expect(s, expired_events(k, FIRST_KEY) == 0, "subscribers hear of no expiry that was undone");
    scenario_expect(s, expired_events(k, SECOND_KEY) == 1, "they hear of the real one");
    scenario_expect(s, expired == 1, "the statistics count only that one");
    finish(&u);
}

/* --- A merge during the turn --- */

static void add_elements(struct undo *u, uint32_t node, uint32_t count)
{
    struct command_context *c = begin_request(u, node, CONSISTENCY_LOCAL);
    for (uint32_t i = 0; i < count; i++) {
        const struct bytes element = bytes_of(&i, sizeof i);
        const struct hll_write write = { .elements = &element, .count = 1 };
        struct read_result reading;
        bool has_changed;
        REQUIRE(command_hll_write(c, command_key(c, bytes_of_text(FIRST_KEY)), &write, &has_changed, &reading) ==
                ERR_OK);
    }
    end_request(u, node);
}

/* n0 deletes a HyperLogLog that has grown on n2. Only n2 can delete the rest, and it has to wait for its turn's end. */
static void run_deferred_repair(uint64_t seed, struct tally *tally, enum reply_verdict outcome)
{
    struct undo u = { 0 };
    increments_start(&u.clients, (struct sim_options){ .seed = seed }, tally);
    struct sim *s = u.clients.sim;
    add_elements(&u, 0, 1);
    increments_add(&u.clients, PROPOSER); /* its next turn needs no message to begin */
    mute_proposer(&u);
    add_elements(&u, PROPOSER, 3000);
    struct command_context *c = begin_request(&u, PROPOSER, CONSISTENCY_STRICT);
    apply(c, SECOND_KEY, (struct change){ .kind = CHANGE_SET, .amount = 1 }, NULL);
    end_request(&u, PROPOSER);
    c = begin_request(&u, 0, CONSISTENCY_LOCAL);
    REQUIRE(apply(c, FIRST_KEY, (struct change){ .kind = CHANGE_DELETE, .any_type = true }, NULL).done);
    end_request(&u, 0);
    if (outcome == REPLIES_LEAVE) sim_heal_all(s);
    await_reply(&u, outcome);
    struct read_result reading;
    c = begin_request(&u, PROPOSER, CONSISTENCY_LOCAL);
    REQUIRE(command_hll_count(c, command_key(c, bytes_of_text(FIRST_KEY)), &reading) == ERR_OK);
    scenario_expect(s, reading.value == 0, "a HyperLogLog is deleted whole");
    end_request(&u, PROPOSER);
    strict_clients_serve(&u.clients, 1000);
    for (uint32_t node = 0; node <= PROPOSER; node++)
        scenario_expect(s, sim_value(s, node, SECOND_KEY) == (outcome == REPLIES_LEAVE), "only a chosen write counts");
    finish(&u);
}

void scenario_strict_undo(uint64_t seed, struct tally *tally)
{
    run_resend(seed, tally);
    run_ttls(seed, tally);
    run_deferred_repair(seed, tally, REPLIES_UNCONFIRMED);
    run_deferred_repair(seed, tally, REPLIES_LEAVE);
}
