/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/costs.h"

#include "base/force.h"
#include "node/replication/reassembly.h"

#define SCALE 32u

void costs_scale_options(struct sim_options *o)
{
    o->slice_cells = SIM_SLICE_CELLS;
    o->reads_soon = true;
    o->held_bytes_max = HELD_BYTES_MAX_DEFAULT / SCALE;
    o->piece_bytes_max = (64u << 10) / SCALE;
}

void costs_begin_step(void)
{
    memset(force_work, 0, sizeof force_work);
}

void costs_end_step(struct sim *s, uint32_t node)
{
    /* For one counter on a real machine, roughly. */
    static const uint32_t ns[WORK_KINDS] = { [WORK_MERGE] = 1000,   [WORK_COMMIT] = 250, [WORK_EXPIRE] = 500,
                                             [WORK_COLLECT] = 1000, [WORK_VISIT] = 125,  [WORK_REASSIGN] = 600 };
    struct machine *m = sim_machine(s, node);
    if (!s->options.has_costs) return;
    if (m->busy_until_us < s->now_ms * 1000) m->busy_until_us = s->now_ms * 1000;
    for (enum work kind = 0; kind < WORK_KINDS; kind++)
        m->busy_until_us += force_work[kind] * ns[kind] * SCALE * (1 + m->slowness) / 1000;
}

bool costs_postpone(struct sim *s, const struct sim_task *task)
{
    const uint64_t free_ms = sim_machine(s, task->node)->busy_until_us / 1000;
    if (free_ms > s->now_ms) *sim_schedule(s, free_ms) = *task;
    return free_ms > s->now_ms;
}
