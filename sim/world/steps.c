/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/steps.h"

#include "sim/world/world.h"

static uint64_t taken, limit = STEPS_LIMIT_DEFAULT;

void steps_set_limit(uint64_t steps)
{
    taken = 0;
    limit = steps;
}

void steps_count(struct sim *s, uint32_t node)
{
    s->tally->events++;
    if (++taken > limit) oracle_fail(s, node, "STEPS", "not finished after %llu steps", (unsigned long long)limit);
}
