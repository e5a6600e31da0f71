/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/crash_loop.h"

#include "sim/application/cluster.h"
#include "sim/application/memory.h"
#include "sim/world/world.h"

#define FINALIZED_MS 15000u
#define FREED_MS_MAX 120000u

/* From min_ms to below min_ms << doublings, and as likely in each doubling. */
static uint32_t draw_duration(struct run *r, uint32_t min_ms, uint32_t doublings)
{
    const uint32_t low_ms = min_ms << run_draw(r, doublings);
    return low_ms + run_draw(r, low_ms);
}

struct crash_loop crash_loop_draw(struct run *r, uint32_t node)
{
    struct crash_loop loop = { .node = node, .crash = sim_kill };
    if (!r->sim->options.async && run_draw(r, 3) == 0) loop.crash = sim_power_cut;
    loop.up_ms = run_draw(r, 3) == 0 ? draw_duration(r, 8, 5) : draw_duration(r, 250, 4);
    loop.down_ms = draw_duration(r, 50, 7);
    loop.jitter_percent = run_draw(r, 2) == 0 ? 0 : run_draw(r, 100);
    return loop;
}

uint32_t crash_loop_step(struct sim *s, void *loop)
{
    const struct crash_loop *c = loop;
    const bool was_up = sim_is_up(s, c->node);
    (was_up ? c->crash : sim_start)(s, c->node);
    const uint32_t ms = was_up ? c->down_ms : c->up_ms;
    return ms + sim_random(s, ms * c->jitter_percent / 100);
}

void crash_loop_run(uint64_t seed, struct tally *tally)
{
    struct run r = { .options = { .seed = seed, .tally = tally } };
    struct client client;
    random_init(&r.random, seed * 49979687 + 11);
    cluster_draw(&r, run_draw(&r, 2) == 0 ? 3 : 2 + run_draw(&r, CLIENT_NODES_MAX - 1), &client);
    client.follows_readiness = true; /* a barrier would end the probation (compound-faults.md) */
    struct sim *s = r.sim;
    s->options.grace_ms = 1250u << run_draw(&r, 4);
    struct crash_loop loop = crash_loop_draw(&r, run_draw(&r, s->options.nodes));
    sim_trace(s, loop.node, "crash loop", loop.up_ms, loop.down_ms);
    sim_start_all(s);
    sim_run_ms(s, FINALIZED_MS);
    memory_expect_bounded(&client, &(struct lasting_fault){ crash_loop_step, &loop, .failing_nodes = 1u << loop.node });
    sim_start_all(s);
    tally->checks[CHECK_NOTHING_LEFT]++;
    if (!sim_run_until(s, sim_stores_nothing, FREED_MS_MAX))
        oracle_fail(s, 0, "NOTHING_LEFT", "expired keys still use memory after the crash loop has ended");
    sim_free(s);
}
