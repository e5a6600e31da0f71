/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/heartbeat.h"

#include "node/context.h"
#include "node/peers/region.h"
#include "node/peers/timekeeper.h"

void heartbeat_send(struct node *n, struct peer_link *l)
{
    struct buffer token = { 0 };
    beat_write(&token, &(struct beat){ n->now_us, n->clock_ms / 1000 });
    node_send_body(n, l, FRAME_PING, &token);
}

void heartbeat_ping(struct node *n, struct peer_link *l, struct bytes token)
{
    struct beat beat;
    if (beat_read(token, &beat) != ERR_OK) {
        link_broken(n, l, "malformed heartbeat");
        return;
    }
    sync_confirm_requested(n, l);
    if (!node_may_answer(l)) return;
    const struct clock_report own = timekeeper_report(n);
    struct buffer body = { 0 };
    buffer_bytes(&body, token);
    clock_report_write(&body, &own);
    node_send_body(n, l, FRAME_PONG, &body);
}

void heartbeat_pong(struct node *n, struct peer_link *l, struct bytes body)
{
    struct beat beat;
    struct clock_report report;
    const bool has_report = body.len > BEAT_BYTES; /* only the simulator and tests omit it */
    if (beat_read(bytes_of(body.ptr, lesser(body.len, BEAT_BYTES)), &beat) != ERR_OK ||
        (has_report && clock_report_read(bytes_after(body, BEAT_BYTES), &report) != ERR_OK)) {
        link_broken(n, l, "malformed heartbeat");
        return;
    }
    l->rtt_us = beat_age_us(&beat, n->now_us);
    l->answered_us = n->now_us - l->rtt_us;
    n->wake.acks = true;
    region_note_round_trip(n, l);
    if (has_report) timekeeper_receive(n, l, &report, l->rtt_us / 1000);
}
