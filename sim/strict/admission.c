/* SPDX-License-Identifier: Apache-2.0 */
/* What the clients of a node see of its worker's decisions (command/admission.h) while that node is in trouble. */
#include "sim/strict/strict.h"

#include "node/strict/turns.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/strict/increments.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define STALL_LENGTH_MS 1000u /* no node overlooks that */

/* GET. The client stays connected. */
static int64_t read_key(struct strict_clients *c, struct sim_session *x, enum consistency level)
{
    increments_admit_session(c, x, PROPOSER, level);
    const int64_t value = sim_value(c->sim, PROPOSER, INCREMENTS_KEY);
    sim_session_end_feed(x);
    return value;
}

/* The node loses its majority in a turn, and a client of another level reads the key meanwhile. */
static void run_failed_turn(uint64_t seed, struct tally *tally, enum consistency level)
{
    struct strict_clients c;
    struct sim_session reader = { 0 };
    increments_start(&c, (struct sim_options){ .seed = seed }, tally);
    struct sim *s = c.sim;
    const struct strict_client *client = increments_admit(&c, PROPOSER);
    scenario_expect(s, client != NULL, "the command is admitted");
    sim_isolate(s, PROPOSER);
    strict_clients_serve(&c, 10);
    scenario_expect(s, read_key(&c, &reader, level) == 1, "other levels do not see an undecided write");
    scenario_expect(s, increments_await_reply(&c, client) == REQUEST_UNKNOWN, "its client gets UNCONFIRMED");
    sim_heal_all(s);
    increments_add(&c, PROPOSER);
    sim_session_close(&reader);
    increments_finish(&c);
}

static void run_refused_turn(uint64_t seed, struct tally *tally)
{
    struct strict_clients c;
    struct sim_session reader = { 0 };
    increments_start(&c, (struct sim_options){ .seed = seed }, tally);
    struct sim *s = c.sim;
    sim_isolate(s, PROPOSER);
    strict_clients_serve(&c, 1000);
    const struct strict_client *client = increments_send(&c, PROPOSER);
    strict_clients_serve(&c, 1000);
    scenario_expect(s, read_key(&c, &reader, CONSISTENCY_LOCAL) == 1, "no command runs without a majority");
    scenario_expect(s, increments_await_reply(&c, client) == REQUEST_REFUSED, "its client gets NOREPLICAS");
    sim_heal_all(s);
    sim_session_close(&reader);
    increments_finish(&c);
}

/* A client times out on the stalled node, closes its connection, and sends its increment to n0 instead. When the node
 * wakes, its worker reads that request and another client's GET before the peers' entries have arrived. */
static void run_stall(uint64_t seed, struct tally *tally)
{
    struct strict_clients c;
    struct sim_session gone = { 0 }, reader = { 0 };
    increments_start(&c, (struct sim_options){ .seed = seed }, tally);
    struct sim *s = c.sim;
    sim_session_open(&gone, s, PROPOSER);
    sim_pause(s, PROPOSER);
    sim_isolate(s, PROPOSER);
    strict_clients_serve(&c, STALL_LENGTH_MS);
    scenario_add(s, 0, "usage", 1);
    increments_add(&c, 0);
    sim_resume(s, PROPOSER);
    sim_heal_all(s);
    gone.service.input = INPUT_ABANDONED;
    if (sim_session_send(&gone, (struct request_profile){ .use = USES_NO_VALUES, .writes = true }) == ADMIT_RUN)
        scenario_add(s, PROPOSER, "usage", 1);
    sim_session_close(&gone);
    scenario_expect(s, read_key(&c, &reader, CONSISTENCY_LOCAL) == 2, "a node catches up before it answers a read");
    scenario_expect(s, sim_value(s, PROPOSER, "usage") == 1, "the increment that was sent twice counts once");
    sim_session_close(&reader);
    increments_finish(&c);
}

/* Returns earlier if the client's request is admitted or refused. */
static void await_cause(struct strict_clients *c, const struct strict_client *client, enum wait_cause cause)
{
    const uint64_t deadline_ms = c->sim->now_ms + RECOVERY_MS;
    while (client->stage == CLIENT_WAITING && turns_wait_cause(sim_node(c->sim, PROPOSER)) != cause) {
        scenario_expect(c->sim, c->sim->now_ms < deadline_ms, "a request is admitted or refused");
        increments_step(c);
    }
}

/* A member is down, so each turn begins with a probe. The network delays the node's probe, and n0's turn supersedes
 * it. The node then stalls while it waits for the lock, until the deadline of its admission has passed. */
static void run_late_probe(uint64_t seed, struct tally *tally)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed, .nodes = 5 }, tally);
    struct sim *s = c.sim;
    sim_kill(s, 4);
    increments_add(&c, PROPOSER);
    strict_clients_serve(&c, STALL_LENGTH_MS);
    const struct strict_client *client = increments_send(&c, PROPOSER);
    await_cause(&c, client, CAUSE_VOTES);
    sim_isolate(s, PROPOSER);
    increments_add(&c, 0);
    sim_heal_all(s);
    await_cause(&c, client, CAUSE_LOCK);
    sim_pause(s, PROPOSER);
    strict_clients_serve(&c, STALL_LENGTH_MS);
    sim_resume(s, PROPOSER);
    scenario_expect(s, increments_await_reply(&c, client) != REQUEST_REFUSED, "a late probe awaits its votes");
    sim_start(s, 4);
    increments_finish(&c);
}

void scenario_strict_admission(uint64_t seed, struct tally *tally)
{
    for (enum consistency level = CONSISTENCY_LOCAL; level < CONSISTENCY_STRICT; level++)
        run_failed_turn(seed, tally, level);
    run_refused_turn(seed, tally);
    run_stall(seed, tally);
    run_late_probe(seed, tally);
}
