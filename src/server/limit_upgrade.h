/* SPDX-License-Identifier: Apache-2.0 */
/* limit_upgrade: decides whether rate limits write legacy buckets (command/limit_hash.h), which they must while a
 * member runs release 0.7.0.
 *
 * A node knows a member's release only once they have met in this run. It takes any other member as old if a connected
 * peer writes legacy buckets, or if it does so itself. It starts with them only on its first run after the upgrade. So
 * an unreachable old member gets no field that it refuses, and a later outage does not bring the old algorithm back. */
#ifndef QUIPU_SERVER_LIMIT_UPGRADE_H
#define QUIPU_SERVER_LIMIT_UPGRADE_H

#include "node/view.h"

/* Marks the data directory. Returns whether it had no mark yet. */
bool limit_upgrade_begin(int directory);
/* Returns whether the flag has changed. */
bool limit_upgrade_observe(atomic_bool *has_legacy_limits, const struct view *view);

#endif
