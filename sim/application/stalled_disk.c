/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/stalled_disk.h"

#include "sim/application/cluster.h"
#include "sim/application/memory.h"
#include "sim/world/disk.h"
#include "sim/world/world.h"

#define FINALIZED_MS 15000u
#define FREED_MS_MAX 120000u

void stalled_disk_begin(struct sim *s, uint32_t node, enum disk_stall stall)
{
    sim_trace(s, node, "stalled disk", stall, 0);
    if (stall == DISK_STALL_FULL)
        disk_set_capacity(sim_disk(s, node), 1);
    else
        sim_hold_disk(s, node, true);
}

void stalled_disk_end(struct sim *s, uint32_t node)
{
    disk_set_capacity(sim_disk(s, node), 0);
    sim_hold_disk(s, node, false);
}

void stalled_disk_run(uint64_t seed, struct tally *tally)
{
    struct run r = { .options = { .seed = seed, .tally = tally } };
    struct client client;
    random_init(&r.random, seed * 86028121 + 17);
    cluster_draw(&r, run_draw(&r, 2) == 0 ? 3 : 2 + run_draw(&r, CLIENT_NODES_MAX - 1), &client);
    struct sim *s = r.sim;
    s->options.grace_ms = 1250u << run_draw(&r, 4);
    s->options.segment_bytes = STALLED_DISK_SEGMENT_BYTES;
    const uint32_t node = run_draw(&r, s->options.nodes);
    uint32_t without_writes = 1u << node;
    if (s->options.nodes > 2 && run_draw(&r, 2) == 0) without_writes |= 1u << (node + 1) % s->options.nodes;
    sim_start_all(s);
    sim_run_ms(s, FINALIZED_MS);
    stalled_disk_begin(s, node, (enum disk_stall)run_draw(&r, DISK_STALL_COUNT));
    memory_expect_bounded(&client, &(struct lasting_fault){ .failing_nodes = without_writes });
    stalled_disk_end(s, node);
    tally->checks[CHECK_NOTHING_LEFT]++;
    if (!sim_run_until(s, sim_stores_nothing, FREED_MS_MAX))
        oracle_fail(s, 0, "NOTHING_LEFT", "expired keys still use memory after the disk has recovered");
    sim_free(s);
}
