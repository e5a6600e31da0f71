/* SPDX-License-Identifier: Apache-2.0 */
/* backoff: the delay before the next attempt: min, 2 min, 4 min ... max. Each has 20% jitter, so that nodes which lost
 * the same peer do not redial together. It never gives up. */
#ifndef QUIPU_CLUSTER_BACKOFF_H
#define QUIPU_CLUSTER_BACKOFF_H

#include "base/random.h"

#include <stdint.h>

#define BACKOFF_JITTER_PERCENT 20u

struct backoff {
    uint32_t ms_min, ms_max;
    uint32_t failures; /* consecutive */
};

/* Counts a failure and returns the milliseconds to wait. */
uint64_t backoff_fail(struct backoff *b, struct random *random);

#endif
