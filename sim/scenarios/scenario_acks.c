/* SPDX-License-Identifier: Apache-2.0 */
/* WAIT while peers change their identity. The ACKED check verifies every reply against the disks. */
#include "sim/scenarios/scenario_common.h"

#include "base/force.h"
#include "sim/world/world.h"

enum { WRITER, RENAMED, ABSENT };

/* Shorter than the peer timeout, so the link of a former name is still open. */
#define RETURN_MS (SIM_PEER_TIMEOUT_MS / 4)
#define PROMPT_MS (SIM_HEARTBEAT_MS / 5)

static void wait_for_two_peers(struct sim *s, uint64_t commit)
{
    struct event event = { .kind = EVENT_ACK,
                           .as.ack = { .ticket = commit, .wanted = { .commit = commit, .peers = 2 } } };
    sim_event(s, WRITER, &event);
}

static bool has_reached_absent_peer(struct sim *s)
{
    return sim_value(s, ABSENT, "k") == 1;
}

static bool forces_new_replica_id(enum force force)
{
    return force == FORCE_NEW_REPLICA_ID;
}

/* The power cut leaves the node's links open. */
static void return_under_new_name(struct sim *s, bool has_new_replica_id)
{
    sim_power_cut(s, RENAMED);
    sim_rename(s, RENAMED, sim_machine(s, RENAMED)->port_max + 1);
    if (has_new_replica_id) force_decide_by(forces_new_replica_id);
    sim_start(s, RENAMED);
    force_decide_by(NULL);
    sim_run_ms(s, RETURN_MS);
}

void scenario_wait_for_a_renamed_peer(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .no_waits = true }, tally);
    scenario_add(s, RENAMED, "own", 1); /* only a replica that has written is replaced */
    sim_run_ms(s, 5000);
    sim_stop(s, ABSENT);
    sim_run_ms(s, 2000 + seed % SIM_HEARTBEAT_MS);
    scenario_add(s, WRITER, "k", 1);
    sim_run_ms(s, PROMPT_MS);
    const uint64_t answers = tally->checks[CHECK_ACKED];
    wait_for_two_peers(s, sim_machine(s, WRITER)->synced);
    sim_run_ms(s, PROMPT_MS);
    for (uint32_t i = 0; i <= seed / 2 % 2; i++) return_under_new_name(s, seed % 2 == 0);
    scenario_expect(s, sim_value(s, RENAMED, "k") == 1, "the renamed peer has the write");
    scenario_expect(s, tally->checks[CHECK_ACKED] == answers, "one disk does not satisfy WAIT 2");
    sim_start(s, ABSENT);
    scenario_expect(s, sim_run_until(s, has_reached_absent_peer, SIM_PEER_TIMEOUT_MS), "the second peer returns");
    sim_run_ms(s, PROMPT_MS);
    scenario_expect(s, tally->checks[CHECK_ACKED] > answers, "WAIT returns as soon as two disks have the write");
    scenario_end(s);
}
