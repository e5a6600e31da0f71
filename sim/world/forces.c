/* SPDX-License-Identifier: Apache-2.0 */
/* Forced branches: answers each FORCE() in the core at random, with the run's probabilities. */
#include "sim/world/faults.h"

#include "sim/world/world.h"

#define ONE_IN_BITS_MAX 10u
#define NEW_IDS_MAX 6u /* per run: the oracle tracks a limited number of replicas */

static struct run *current_run;

static bool decide(enum force force)
{
    uint32_t one_in = current_run->one_in[force];
    if (one_in == 0 || random_below(&current_run->random, one_in) != 0) return false;
    const bool may_cost_id = force == FORCE_NEW_REPLICA_ID || force == FORCE_RELEASE_EARLY;
    if (may_cost_id && current_run->sim->ids_forced >= NEW_IDS_MAX) return false;
    current_run->sim->ids_forced += force == FORCE_NEW_REPLICA_ID;
    current_run->sim->tally->forces[force]++;
    return true;
}

void forces_draw(struct run *r)
{
    for (uint32_t i = 0; i < FORCE_COUNT; i++) {
        if (run_draw(r, 100) < 40) r->one_in[i] = 2u << run_draw(r, ONE_IN_BITS_MAX);
    }
    if (r->one_in[FORCE_NEW_REPLICA_ID] > 0) r->one_in[FORCE_NEW_REPLICA_ID] = 2; /* a run has few starts */
    if (r->one_in[FORCE_RELEASE_EARLY] > 0)
        r->one_in[FORCE_RELEASE_EARLY] = 1 + run_draw(r, 4); /* ... and power cuts */
}

void forces_begin(struct run *r)
{
    current_run = r;
    r->sim->forces_early_timeout = r->one_in[FORCE_PROBE_EARLY] > 0;
    force_decide_by(decide);
}

void forces_end(void)
{
    force_decide_by(NULL);
    current_run = NULL;
}
