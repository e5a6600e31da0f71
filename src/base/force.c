/* SPDX-License-Identifier: Apache-2.0 */
/* Compiled only into the simulator's build of the core. */
#include "base/force.h"

force_observer *force_observes;
static force_decider *installed_decider;

bool force_triggers(enum force force)
{
    return installed_decider && installed_decider(force);
}

void force_decide_by(force_decider *decider)
{
    installed_decider = decider;
}
