/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/strict/increments.h"

#include "node/strict/acceptor.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/world/world.h"

void increments_start(struct strict_clients *c, struct sim_options options, struct tally *tally)
{
    if (options.nodes == 0) options.nodes = 3;
    options.unchecked = options.has_gc = true;
    options.seeds = 2;
    options.backoff_ms_max = 1000;
    *c = (struct strict_clients){ .sim = scenario_begin(&options, tally), .source = REQUESTS_SCRIPTED };
    sim_run_ms(c->sim, 3000);
    strict_workload_begin(&c->workload, c->sim, DATA_COUNTER);
    increments_add(c, PROPOSER);
}

void increments_finish(struct strict_clients *c)
{
    strict_clients_conclude(c);
    for (uint32_t node = 0; node < c->sim->options.nodes; node++) {
        if (sim_is_up(c->sim, node)) oracle_check_ids(c->sim, node);
    }
    strict_clients_release(c);
    sim_free(c->sim);
}

void increments_step(struct strict_clients *c)
{
    strict_clients_step(c);
    sim_run_ms(c->sim, 1);
}

const struct strict_client *increments_send(struct strict_clients *c, uint32_t node)
{
    return strict_clients_send(c, node, 1, 1, (struct strict_op){ .kind = OP_ADD, .amount = 1, .limit = INT32_MAX });
}

enum request_end increments_await_reply(struct strict_clients *c, const struct strict_client *client)
{
    const uint64_t deadline_ms = c->sim->now_ms + RECOVERY_MS;
    while (client->stage != CLIENT_THINKING && c->sim->now_ms < deadline_ms) strict_clients_serve(c, 2);
    scenario_expect(c->sim, client->stage == CLIENT_THINKING, "a request gets a reply");
    return client->last_end;
}

void increments_add(struct strict_clients *c, uint32_t node)
{
    const uint64_t deadline_ms = c->sim->now_ms + RECOVERY_MS;
    while (increments_await_reply(c, increments_send(c, node)) != REQUEST_ACKNOWLEDGED)
        scenario_expect(c->sim, c->sim->now_ms < deadline_ms, "a node with a majority acknowledges a command");
}

struct strict_client *increments_admit(struct strict_clients *c, uint32_t node)
{
    strict_clients_serve(c, 20); /* the peers merge the previous turn */
    const uint64_t deadline_ms = c->sim->now_ms + RECOVERY_MS;
    const struct strict_client *client = increments_send(c, node);
    while (client->stage == CLIENT_WAITING && c->sim->now_ms < deadline_ms) increments_step(c);
    scenario_expect(c->sim, client->stage != CLIENT_WAITING, "a request is admitted or refused");
    return client->stage == CLIENT_RUNNING ? &c->clients[client - c->clients] : NULL;
}

bool increments_are_accepted(struct sim *s, uint32_t node)
{
    return acceptor_state(sim_node(s, node))->writes.bytes != NULL;
}

void increments_admit_session(struct strict_clients *c, struct sim_session *x, uint32_t node, enum consistency level)
{
    const uint64_t deadline_ms = c->sim->now_ms + RECOVERY_MS;
    if (!sim_session_is_open(x)) sim_session_open(x, c->sim, node);
    (void)sim_session_send(x, (struct request_profile){ .level = level, .use = USES_ALL_VALUES });
    while (sim_session_poll(x) == ADMIT_WAIT && c->sim->now_ms < deadline_ms) increments_step(c);
    scenario_expect(c->sim, x->verdict == ADMIT_RUN, "the other client's request is admitted");
    sim_tick_clock(c->sim, node);
}

bool increments_read(struct strict_clients *c, uint32_t node, enum consistency level, const char *key)
{
    const uint64_t deadline_ms = c->sim->now_ms + RECOVERY_MS;
    struct sim_session x = { 0 };
    sim_session_open(&x, c->sim, node);
    const bool is_undecided = command_key_is_undecided(&x.context, bytes_of_text(key));
    (void)sim_session_send(&x, (struct request_profile){ level, USES_ALL_VALUES, .reads_undecided = is_undecided });
    while (sim_session_poll(&x) == ADMIT_WAIT && c->sim->now_ms < deadline_ms) increments_step(c);
    const enum request_verdict verdict = x.verdict;
    scenario_expect(c->sim, verdict == ADMIT_RUN || verdict == ADMIT_UNDECIDED, "a read gets a reply");
    sim_session_end_feed(&x);
    sim_session_close(&x);
    return verdict == ADMIT_RUN;
}
