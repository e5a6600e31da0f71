/* SPDX-License-Identifier: Apache-2.0 */
#include "node/stall_detector.h"

#include "node/context.h"
#include "node/peers/peer_wait.h"
#include "node/peers/roster.h"
#include "node/peers/skew.h"

#define LONG_STALL_MS 1000u

struct stall_detector {
    uint64_t resumed_ms;
};

void stall_detect(struct node *n, uint64_t gap_ms)
{
    if (gap_ms >= n->config.barrier_timeout_ms / 2) {
        n->stall_detector->resumed_ms = n->now_ms;
        peer_wait_restart_all(n);
    }
    if (stall_is_unnoticed(&catch_up_status(n)->stall, n->now_ms)) catch_up_after_stall(n);
    if (gap_ms > n->config.heartbeat_ms + LONG_STALL_MS) {
        n->started_ms += gap_ms; /* unknown members could not connect meanwhile (finalize.h) */
        skew_paused(n, n->now_ms);
        roster_restart_timeouts(n, n->now_ms);
        node_notice(n, NOTICE_PAUSED, n->name, gap_ms, "");
    }
    if (gap_ms > n->config.heartbeat_ms + STALL_MS && gap_ms + n->config.heartbeat_ms > n->members.peer_timeout_ms)
        readiness_drop_rank(n);
}

uint64_t stall_resumed_ms(const struct node *n)
{
    return n->stall_detector->resumed_ms;
}

const struct node_part stall_detector_part = { .size = sizeof(struct stall_detector) };
