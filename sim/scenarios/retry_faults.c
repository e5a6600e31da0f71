/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/scenarios/retry_faults.h"

#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

enum retry_fault {
    INJECT_POWER,
    INJECT_KILL,
    INJECT_PAUSE,
    INJECT_ISOLATE,
    INJECT_PARTITION,
    INJECT_BREAK,
    INJECT_WAIT,
    INJECT_COUNT
};

static uint32_t draw(struct sim *s, uint32_t below)
{
    return (uint32_t)random_below(&s->random, below);
}

void retry_faults_revive(struct sim *s, const struct retry_faults *faults)
{
    sim_heal_all(s);
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        sim_machine(s, node)->crash = CRASH_NONE;
        sim_resume(s, node);
        if (!sim_is_up(s, node)) faults->start(s, node);
    }
}

uint32_t retry_faults_inject(struct sim *s, const struct retry_faults *faults, uint32_t node)
{
    const uint32_t other = (node + 1 + draw(s, s->options.nodes - 1)) % s->options.nodes;
    const uint32_t dice = draw(s, INJECT_COUNT + faults->own_count + faults->revive_weight);
    if (dice >= INJECT_COUNT + faults->own_count) {
        retry_faults_revive(s, faults);
        sim_run_ms(s, draw(s, 2500));
    } else if (!sim_is_up(s, node)) {
        faults->start(s, node);
    } else if (dice == INJECT_POWER || dice == INJECT_KILL) {
        sim_crash_in_step(s, node, !s->options.async && dice == INJECT_POWER, draw(s, 8));
    } else if (dice == INJECT_PAUSE) {
        sim_pause(s, node);
    } else if (dice == INJECT_ISOLATE) {
        sim_isolate(s, node);
    } else if (dice == INJECT_PARTITION) {
        sim_partition_one_way(s, node, other);
    } else if (dice == INJECT_BREAK) {
        sim_break_links(s, node, other);
    } else if (dice == INJECT_WAIT) {
        sim_run_ms(s, draw(s, faults->wait_ms_max));
    } else {
        return dice - INJECT_COUNT;
    }
    return NO_OWN_FAULT;
}
