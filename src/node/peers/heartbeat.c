/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/heartbeat.h"

#include "node/context.h"
#include "node/peers/region.h"
#include "node/peers/skew.h"

void heartbeat_send(struct node *n, struct peer_link *l)
{
    struct buffer token = { 0 };
    beat_write(&token, &(struct beat){ n->now_us, n->wall_ms / 1000 });
    node_send_body(n, l, FRAME_PING, &token);
}

void heartbeat_ping(struct node *n, struct peer_link *l, struct bytes token)
{
    struct beat beat;
    if (beat_read(token, &beat) != ERR_OK) {
        link_broken(n, l, "malformed heartbeat");
        return;
    }
    skew_peer_time(n, l, beat.wall_s * 1000);
    drift_peer_time(n, l, beat.wall_s * 1000);
    sync_confirm_requested(n, l);
    if (node_may_answer(l)) node_send(n, l, frame_new(FRAME_PONG, token));
}

void heartbeat_pong(struct node *n, struct peer_link *l, struct bytes token)
{
    struct beat beat;
    if (beat_read(token, &beat) != ERR_OK) {
        link_broken(n, l, "malformed heartbeat");
        return;
    }
    l->rtt_us = beat_age_us(&beat, n->now_us);
    l->answered_us = n->now_us - l->rtt_us;
    region_note_round_trip(n, l);
}
