/* SPDX-License-Identifier: Apache-2.0 */
/* Small simulated clusters for scripted tests. */
#ifndef QUIPU_TEST_UNIT_NODE_SIM_FIXTURE_H
#define QUIPU_TEST_UNIT_NODE_SIM_FIXTURE_H

#include "test/unit/testing.h"

#include "keyspace/change.h"
#include "node/context.h"
#include "sim/sim.h"
#include "sim/world/bulk.h"
#include "sim/world/world.h"

#include <stdio.h>

static inline bool is_meshed(struct sim *s)
{
    for (uint32_t a = 0; a < s->options.nodes; a++) {
        uint32_t alive = 0;
        const struct membership *m = &sim_node(s, a)->members;
        for (uint32_t i = 0; i < m->members_count; i++) alive += m->members[i].state == MEMBER_ALIVE;
        if (alive + 1 != s->options.nodes) return false;
    }
    return true;
}

/* Runs the cluster for a minute, so that all incarnations are finalized. */
static inline struct sim *cluster_of(uint32_t nodes, uint64_t seed)
{
    const struct sim_options options = { .nodes = nodes,
                                         .seed = seed,
                                         .has_gc = true,
                                         .commands = true,
                                         .skew_ms = 1,
                                         .unchecked = true,
                                         .link_bytes_per_ms = nodes == 2 ? 20 : 40 };
    struct sim *s = sim_new(&options);
    sim_start_all(s);
    assert_true(sim_run_until(s, is_meshed, 60000));
    sim_run_ms(s, 60000);
    return s;
}

static inline struct sim *cluster(uint32_t nodes)
{
    return cluster_of(nodes, 1);
}

static inline void isolate(struct sim *s, uint32_t node)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (i != node) sim_partition(s, node, i);
    }
}

static inline void change(struct sim *s, uint32_t node, const char *name, const struct change *change)
{
    assert_ok(sim_change(s, node, name, change));
}

/* Every 100 ms, increments `hot` and `others` new counters on the node. */
static inline void count(struct sim *s, uint32_t node, uint32_t rounds, uint32_t others)
{
    static uint32_t number;
    char name[40];
    for (uint32_t i = 0; i < rounds; i++) {
        for (uint32_t k = 0; k < others; k++) assert_ok(sim_add(s, node, bulk_name(number++, 30, name), 1));
        assert_ok(sim_add(s, node, "hot", 1));
        sim_run_ms(s, 100);
    }
}

#endif
