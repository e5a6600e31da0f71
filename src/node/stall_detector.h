/* SPDX-License-Identifier: Apache-2.0 */
/* stall_detector: notices that this node has not run, from the gap between two steps. Private to src/node. The longer
 * the gap, the more of the node's knowledge is out of date:
 *
 *  (1) After half a barrier timeout, the time that peers have had to reply no longer counts (peer_wait.h). An idle node
 *      has such gaps too, but then it waits for no peer.
 *  (2) STALL_MS after the step that it had planned, its clients may have given up (stall.h), and it may have missed
 *      writes (catch_up.h).
 *  (3) A second later than a heartbeat, it logs the stall and restarts its failure detection.
 *  (4) Once its peers may have timed it out, it may no longer be their primary (readiness.h). */
#ifndef QUIPU_NODE_STALL_DETECTOR_H
#define QUIPU_NODE_STALL_DETECTOR_H

#include "node/part.h"

/* Call at the start of a step, before anything expires by the new time. gap_ms: since the previous step. */
void stall_detect(struct node *n, uint64_t gap_ms);

#endif
