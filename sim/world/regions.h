/* SPDX-License-Identifier: Apache-2.0 */
/* regions: sets up a cluster of two regions as the manual requires, with a name for each. */
#ifndef QUIPU_SIM_WORLD_REGIONS_H
#define QUIPU_SIM_WORLD_REGIONS_H

#include "sim/world/world.h"

/* Call before the nodes start. The nodes that have no region yet are in the east, and so are later ones. */
static inline void sim_put_in_west(struct sim *s, uint32_t node)
{
    sim_machine(s, node)->region = "west";
    s->default_region = "east";
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!sim_machine(s, i)->region) sim_machine(s, i)->region = s->default_region;
    }
}

static inline bool sim_is_in_west(const struct sim *s, uint32_t node)
{
    const char *region = sim_machine(s, node)->region;
    return region && strcmp(region, "west") == 0;
}

#endif
