/* SPDX-License-Identifier: Apache-2.0 */
/* A node confirms that it holds all earlier writes, as for a complete query of a meter, while a turn is undecided. The
 * value that it shows then must be final. */
#include "sim/strict/strict.h"

#include "sim/scenarios/scenario_common.h"
#include "sim/strict/increments.h"
#include "sim/world/world.h"

#define ROUNDS 12u
#define SLOW_SYNC_MS_MAX 150u
#define DECISION_MS 2000u

/* Asks until it succeeds. The query then waits at the gate, like any request that uses values. */
static int64_t read_complete(struct strict_clients *c, uint32_t node)
{
    struct sim *s = c->sim;
    const struct machine *m = sim_machine(s, node);
    const uint64_t deadline_ms = s->now_ms + RECOVERY_MS;
    do {
        const uint32_t replies = m->admin_replies;
        sim_event(s, node,
                  &(struct event){ .kind = EVENT_ADMIN_REQUEST,
                                   .as.admin = { ADMIN_CONFIRM, ADMIN_CONFIRM, bytes_of_text("1") } });
        do {
            scenario_expect(s, s->now_ms < deadline_ms, "a complete query succeeds");
            increments_step(c);
        } while (m->admin_replies == replies || !sim_admits_others(s, node));
    } while (m->admin_result != ADMIN_RESULT_DONE);
    return sim_value(s, node, INCREMENTS_KEY);
}

static void run_round(struct strict_clients *c)
{
    struct sim *s = c->sim;
    const struct strict_client *client = increments_admit(c, PROPOSER);
    scenario_expect(s, client != NULL, "the command is admitted");
    for (uint32_t i = 0; i < s->options.nodes; i++)
        sim_slow_disk(s, i, sim_random(s, 1) == 0 ? sim_random(s, SLOW_SYNC_MS_MAX) : 0);
    while (client->stage == CLIENT_RUNNING) increments_step(c);
    if (sim_random(s, 1) == 0) {
        strict_clients_serve(c, sim_random(s, 4));
        (sim_random(s, 1) == 0 ? sim_kill : sim_power_cut)(s, PROPOSER);
        sim_start(s, PROPOSER);
    }
    const uint32_t node = sim_random(s, s->options.nodes - 1);
    const int64_t complete = read_complete(c, node);
    for (uint32_t i = 0; i < s->options.nodes; i++) sim_slow_disk(s, i, 0);
    strict_clients_serve(c, DECISION_MS);
    scenario_expect(s, sim_value(s, node, INCREMENTS_KEY) == complete, "the result of a complete query is final");
}

void scenario_strict_complete_queries(uint64_t seed, struct tally *tally)
{
    for (uint32_t i = 0; i < ROUNDS; i++) {
        struct strict_clients c;
        increments_start(&c, (struct sim_options){ .seed = seed, .nodes = 3 + i % 3, .sync_ms_max = 1 + i }, tally);
        run_round(&c);
        increments_finish(&c);
    }
}
