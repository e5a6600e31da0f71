/* SPDX-License-Identifier: Apache-2.0 */
/* probes: the health checks of a simulated node, answered by the server's own HTTP handlers. */
#ifndef QUIPU_SIM_OPERATOR_PROBES_H
#define QUIPU_SIM_OPERATOR_PROBES_H

#include "sim/sim.h"

#define PROBE_BODY_BYTES 512u

enum probe { PROBE_READY, PROBE_SYNCED, PROBE_STRICT, PROBE_COUNT };

struct probe_result {
    bool passes;
    char body[PROBE_BODY_BYTES]; /* without its line break */
};

const char *probe_path(enum probe probe);
/* A node that is down, or is still loading its data directory, fails every probe. */
struct probe_result probe_get(struct sim *s, uint32_t node, enum probe probe);

#endif
