/* SPDX-License-Identifier: Apache-2.0 */
#include "node/stall_detector.h"

#include "node/context.h"
#include "node/peers/peer_wait.h"
#include "node/peers/roster.h"
#include "node/peers/timekeeper.h"

#define LONG_STALL_MS 1000u

void stall_detect(struct node *n, uint64_t gap_ms)
{
    if (gap_ms >= timeout_ms(n, TIMEOUT_STALL)) peer_wait_after_stall(n);
    if (stall_is_unnoticed(&catch_up_status(n)->stall, n->now_ms)) catch_up_after_stall(n);
    if (gap_ms > n->config.heartbeat_ms + LONG_STALL_MS) {
        n->started_ms += gap_ms; /* unknown members could not connect meanwhile (finalize.h) */
        timekeeper_paused(n);
        roster_restart_timeouts(n, n->now_ms);
        node_notice(n, NOTICE_PAUSED, n->name, gap_ms, "");
    }
    if (gap_ms > n->config.heartbeat_ms + STALL_MS && gap_ms + n->config.heartbeat_ms > n->members.peer_timeout_ms)
        readiness_drop_rank(n);
}
