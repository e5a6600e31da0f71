/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/cluster.h"

#include "sim/dump.h"
#include "sim/world/faults.h"
#include "sim/world/world.h"

#define FREED_MS_MAX 600000u

bool fault_keeps_writes(enum fault fault, bool is_async)
{
    if (fault == FAULT_POWER || fault == FAULT_POWER_IN_STEP || fault == FAULT_POWER_IN_DISK ||
        fault == FAULT_CRASH_ALL)
        return !is_async;
    return fault <= FAULT_BREAK || (fault >= FAULT_PARTITION_ONE_WAY && fault <= FAULT_STOP) ||
           fault == FAULT_DISK_FULL || fault == FAULT_SYNC_STALLS;
}

void cluster_draw(struct run *r, uint32_t nodes, struct client *ret_client)
{
    struct sim_options options = { .nodes = nodes,
                                   .seed = r->options.seed,
                                   .commands = true,
                                   .has_gc = true,
                                   .relays = run_has_relays(r->options.seed),
                                   .unchecked = true,
                                   .retention_ms = 1,
                                   .seeds = 2,
                                   .backoff_ms_max = 1000 };
    options.async = run_draw(r, 2) == 0;
    options.latency_ms_max = 1 + run_draw(r, 40); /* read barriers must be able to complete */
    options.sync_ms_max = 1 + run_draw(r, 30);
    options.write_ms_max = run_draw(r, 5);
    options.piece_bytes_max = run_draw(r, 3) == 0 ? 50 + run_draw(r, 500) : 0;
    options.snapshot_bytes = 5000u << run_draw(r, 6);
    options.grace_ms = run_draw(r, 3) > 0 ? 500u << run_draw(r, 4) : 0;
    const uint32_t skew_ticks = run_draw(r, 2) == 0 ? 1 : 1 + run_draw(r, 15);
    options.skew_ms = skew_ticks * TICK_MS;
    options.corrects_skew = skew_ticks == 1; /* no fault of the network may move the time of right clocks */
    struct sim *s = r->sim = sim_new(&options);
    s->tally = r->options.tally;
    /* Adding the node's number keeps two nodes from writing in the same millisecond, which is the clocks' resolution.
     */
    for (uint32_t node = 0; node < options.nodes; node++)
        sim_wall_offset(s, node, run_draw(r, skew_ticks) * TICK_MS + node);
    *ret_client = (struct client){ .sim = s, .nodes_count = options.nodes, .margin_ms = options.skew_ms };
}

void cluster_draw_faults(struct run *r, fault_filter *is_allowed)
{
    const bool is_async = r->sim->options.async;
    faults_draw(r);
    forces_draw(r);
    r->sim->options.async = is_async;
    for (uint32_t fault = 0; fault < FAULT_COUNT; fault++) {
        if (!is_allowed(fault, is_async)) r->every_ms[fault] = 0;
    }
}

void run_ticks(struct run *r, uint32_t min_ms, uint32_t max_ms)
{
    sim_run_ms(r->sim, (min_ms + run_draw(r, max_ms - min_ms)) / TICK_MS * TICK_MS);
}

void cluster_expect_memory_freed(struct sim *s)
{
    s->tally->checks[CHECK_NOTHING_LEFT]++;
    if (sim_run_until(s, sim_stores_nothing, FREED_MS_MAX)) return;
    dump_any_key(s);
    oracle_fail(s, 0, "NOTHING_LEFT", "expired keys still use memory");
}
