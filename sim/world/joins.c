/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/joins.h"

#include "sim/world/world.h"

#define JOIN_EVERY_MS 200u

static bool may_have_split(const struct sim *s)
{
    bool may_split = s->disks_lost + s->disks_old + s->disks_restored + s->corruptions > 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) may_split |= sim_machine(s, i)->is_diskless;
    return may_split;
}

void joins_schedule(struct sim *s, uint32_t node)
{
    if (s->options.never_joins || !may_have_split(s)) return;
    *sim_schedule(s, s->now_ms + JOIN_EVERY_MS) =
        (struct sim_task){ .kind = SIM_TASK_JOIN, .node = node, .incarnation = sim_machine(s, node)->incarnation };
}

void joins_run(struct sim *s, uint32_t node)
{
    if (!sim_is_up(s, node)) return;
    const struct view *view = sim_view(s, node);
    for (uint32_t i = 0; i < view->foreign_nodes_count; i++) sim_seed(s, node, view->foreign_nodes[i].node);
    if (view->foreign_nodes_count > 0) joins_schedule(s, node);
    view_drop(view);
}
