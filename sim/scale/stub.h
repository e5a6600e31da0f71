/* SPDX-License-Identifier: Apache-2.0 */
/* stub: peers of the measured node that speak the protocol without a core, so that there can be a thousand. They answer
 * a dial (HELLO, members, full digest) and each PING. They send PINGs, their own increments as blocks (at most one per
 * 10 ms, like a node) and confirmations of the measured node's entries. A real peer sends a digest of changes to one
 * random peer per second, so the measured node gets one per second. The versions in it are a round old, so their owners
 * have already pushed them, except after a partition. Each stub's log is stored once, and any stub answers a range
 * request from it in one frame. Stubs never dial or send requests. */
#ifndef QUIPU_SIM_SCALE_STUB_H
#define QUIPU_SIM_SCALE_STUB_H

#include "sim/scale/mesh.h"

struct stub_peer *stub_peer_new(struct mesh *m, uint32_t node);
void stub_peer_free(struct stub_peer *p);
uint64_t stub_peer_seq(const struct stub_peer *p); /* of its last increment */
void stub_peer_receive(struct mesh *m, uint32_t node, struct wire *w, const struct shared *frame);
void stub_peer_tick(struct mesh *m, uint32_t node);
void stub_peer_add(struct mesh *m, uint32_t node, uint32_t counter);

#endif
