/* SPDX-License-Identifier: Apache-2.0 */
/* footprint: what paid traffic leaves in the nodes' memory, and the oracle that it levels off. Each kind of data has
 * its own gauge, so that a large one cannot hide the growth of a small one. Counts include tombstones. */
#ifndef QUIPU_SIM_BUDGETS_FOOTPRINT_H
#define QUIPU_SIM_BUDGETS_FOOTPRINT_H

#include "sim/sim.h"

enum gauge {
    GAUGE_MINUTES, /* the first three are in the order of enum resolution */
    GAUGE_HOURS,
    GAUGE_DAYS,
    GAUGE_OPEN_REQUESTS,
    GAUGE_ENDED_REQUESTS,
    GAUGE_HOLDS,
    GAUGE_SUMS,
    GAUGE_LIMITS,
    GAUGE_OTHER_COUNTERS,
    GAUGE_KEY_BYTES,
    GAUGE_IDS,
    GAUGE_ID_BYTES,
    GAUGES,
};

/* The highest values on any running node. Starts as zeroes. */
struct footprint {
    uint64_t peaks[GAUGES];
};

void footprint_sample(struct footprint *f, struct sim *s);
/* Ends the run if a gauge has grown between two periods of equal traffic, unless it has a bit in `may_grow`. */
void footprint_expect_level(struct sim *s, const struct footprint *earlier, const struct footprint *later,
                            uint32_t may_grow);

#endif
