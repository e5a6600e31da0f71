/* SPDX-License-Identifier: Apache-2.0 */
/* played: peers of a measured node that speak the protocol and have no core, so that there can be a thousand. They
 * answer a dial (HELLO, members, whole digest) and each PING, send PINGs, their own increments as blocks (at most one
 * in 10 ms, as a node does), say what they have of the measured node's, and each second a random one of those they
 * talk to gets a digest of what changed, which is the measured node once in a second on average. What they claim of
 * each other's replicas is as old as the last round, so their owners have pushed it already, except after a cut. Each
 * history is kept once, and any of them answers a WANT from it, in one frame. They neither dial nor ask. */
#ifndef QUIPU_SIM_PLAYED_H
#define QUIPU_SIM_PLAYED_H

#include "sim/scale/mesh.h"

struct played *played_new(struct mesh *m, uint32_t node);
void played_free(struct played *p);
uint64_t played_seq(const struct played *p); /* of its last increment */
void played_bytes(struct mesh *m, uint32_t node, struct wire *w, const struct shared *frame);
void played_tick(struct mesh *m, uint32_t node);
void played_add(struct mesh *m, uint32_t node, uint32_t counter);

#endif
