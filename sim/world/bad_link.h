/* SPDX-License-Identifier: Apache-2.0 */
/* bad_link: a fault of the single link between two nodes. With a third node, no client may notice it. */
#ifndef QUIPU_SIM_WORLD_BAD_LINK_H
#define QUIPU_SIM_WORLD_BAD_LINK_H

#include "sim/sim.h"

enum bad_link_kind {
    BAD_LINK_CUT,
    BAD_LINK_ONE_WAY,   /* from a to b */
    BAD_LINK_REJECTING, /* a firewall resets connections and refuses new ones */
    BAD_LINK_FLAPPING,  /* alternately partitioned and healthy */
    BAD_LINK_SLOW,
    BAD_LINK_KINDS
};

struct bad_link {
    uint32_t a, b;
    enum bad_link_kind kind;
    uint32_t ms; /* FLAPPING: the longest phase. SLOW: the delay in each direction */
    bool is_failing;
    uint64_t flips_ms; /* FLAPPING: when the next phase begins */
};

/* Any two nodes and any kind. */
struct bad_link bad_link_draw(struct sim *s);
void bad_link_begin(struct sim *s, struct bad_link *link);
/* Call often while the fault lasts. */
void bad_link_step(struct sim *s, struct bad_link *link);
void bad_link_end(struct sim *s, struct bad_link *link);

#endif
