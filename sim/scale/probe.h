/* SPDX-License-Identifier: Apache-2.0 */
/* probe: measures how long an increment takes to become visible on other nodes. Every 20 ms one node increments its own
 * counter, and up to eight others are read each millisecond until they show it. With stubs, it instead times a stub's
 * next increment until the real node has it. */
#ifndef QUIPU_SIM_SCALE_PROBE_H
#define QUIPU_SIM_SCALE_PROBE_H

#include "sim/scale/mesh.h"

#define PROBES_MAX 4096u
#define PROBE_MS_MAX 4096u

struct probe {
    uint32_t from, at;
    int64_t value; /* the least value that counts as arrived */
    uint64_t seq;  /* for a stub, the seq instead */
    uint64_t began_ms;
};

struct probes {
    struct mesh *m;
    uint32_t real; /* nodes with a core */
    struct probe open[PROBES_MAX];
    uint32_t open_count;
    uint64_t next_ms, latencies[PROBE_MS_MAX], latencies_count; /* a histogram by latency in ms */
};

void probes_init(struct probes *p, struct mesh *m, uint32_t real);
void probes_tick(struct probes *p);
uint64_t probes_percentile(const struct probes *p, uint32_t percent);

#endif
