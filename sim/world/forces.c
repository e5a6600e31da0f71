/* SPDX-License-Identifier: Apache-2.0 */
/* Forced branches: answers each FORCE() in the core at random, with the run's probabilities. */
#include "sim/world/faults.h"

#include "sim/world/world.h"

#define ONE_IN_BITS_MAX 10u
#define NEW_IDS_MAX 6u /* per run: the oracle tracks a limited number of replicas */

#define PACKING_BITS_MAX 4u

static struct run *current_run;
static struct random packing_random; /* so that runs without meters do not depend on packing */

static bool is_packing(enum force force)
{
    return force == FORCE_PACK || force == FORCE_UNPACK || force == FORCE_SCAN_SPLIT;
}

static bool decide(enum force force)
{
    uint32_t one_in = current_run->one_in[force];
    if (one_in == 0 || random_below(is_packing(force) ? &packing_random : &current_run->random, one_in) != 0)
        return false;
    const bool may_cost_id = force == FORCE_NEW_REPLICA_ID || force == FORCE_RELEASE_EARLY;
    if (may_cost_id && current_run->sim->ids_forced >= NEW_IDS_MAX) return false;
    current_run->sim->ids_forced += force == FORCE_NEW_REPLICA_ID;
    current_run->sim->tally->forces[force]++;
    return true;
}

void forces_draw(struct run *r)
{
    for (uint32_t i = 0; i < FORCE_COUNT; i++) {
        if (!is_packing(i) && run_draw(r, 100) < 40) r->one_in[i] = 2u << run_draw(r, ONE_IN_BITS_MAX);
    }
    if (r->one_in[FORCE_NEW_REPLICA_ID] > 0) r->one_in[FORCE_NEW_REPLICA_ID] = 2; /* a run has few starts */
    if (r->one_in[FORCE_RELEASE_EARLY] > 0)
        r->one_in[FORCE_RELEASE_EARLY] = 1 + run_draw(r, 4); /* ... and power cuts */
}

void forces_begin(struct run *r)
{
    current_run = r;
    packing_random = r->random;
    r->one_in[FORCE_PACK] = 2u << random_below(&packing_random, PACKING_BITS_MAX);
    r->one_in[FORCE_UNPACK] = 2u << random_below(&packing_random, PACKING_BITS_MAX);
    r->sim->forces_early_timeout = r->one_in[FORCE_PROBE_EARLY] > 0;
    force_decide_by(decide);
}

void forces_end(void)
{
    force_decide_by(NULL);
    current_run = NULL;
}
