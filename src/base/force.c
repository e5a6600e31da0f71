/* SPDX-License-Identifier: Apache-2.0 */
/* Compiled only into the simulator's build of the core. */
#include "base/force.h"

force_observer *force_observes;
uint64_t force_work[WORK_KINDS];
static force_decider *installed_decider;

bool force_triggers(enum force force)
{
    return installed_decider && installed_decider(force);
}

void force_decide_by(force_decider *decider)
{
    installed_decider = decider;
}
