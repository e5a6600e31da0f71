/* SPDX-License-Identifier: Apache-2.0 */
/* limit_upgrade: decides whether rate limits write legacy buckets (command/limit_hash.h), which they must while a
 * member runs release 0.7.0.
 *
 * A node knows a member's release only once they have met in this run. Until then it keeps its previous answer. That
 * starts as true on its first run after the upgrade, so that an unreachable member never gets a field that it refuses.
 * On later runs it starts as false, so that an outage does not bring the old algorithm back. */
#ifndef QUIPU_SERVER_LIMIT_UPGRADE_H
#define QUIPU_SERVER_LIMIT_UPGRADE_H

#include "node/view.h"

/* Marks the data directory. Returns whether it had no mark yet. */
bool limit_upgrade_begin(int directory);
void limit_upgrade_observe(atomic_bool *has_legacy_limits, const struct view *view);

#endif
