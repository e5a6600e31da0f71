/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/relay.h"

#include "node/context.h"
#include "node/peers/region.h"

void relay_wake_by(struct node *n, uint64_t at_ms)
{
    if (at_ms < n->wake.relay_ms) n->wake.relay_ms = at_ms;
}

bool relay_can_carry(const struct node *n, const struct peer_link *l)
{
    return l->stage == LINK_ESTABLISHED && !link_is_tunnel(l) && l->options != 0 && !n->config.no_relay;
}

static void transmit(struct node *n, struct peer_link *l, const struct relay_message *message)
{
    REQUIRE(!link_is_tunnel(l));
    struct buffer body = { 0 };
    relay_message_write(&body, message);
    node_send_body(n, l, FRAME_RELAY, &body);
}

void relay_send(struct node *n, struct peer_link *carrier, uint32_t member, struct relay_message message)
{
    message.is_last_hop = carrier->member == member;
    message.peer = message.is_last_hop ? member_name_hash(n->name) : n->members.members[member].name_hash;
    transmit(n, carrier, &message);
}

static void report_dropped(struct node *n, struct peer_link *origin, const struct relay_message *dropped)
{
    const bool is_tunnel = dropped->type == RELAY_OPEN || dropped->type == RELAY_DATA || dropped->type == RELAY_ACK;
    if ((!is_tunnel && dropped->type != RELAY_PROBE) || !node_may_answer(origin)) return;
    const enum relay_type type = is_tunnel ? RELAY_CLOSE : RELAY_UNREACHABLE;
    transmit(n, origin,
             &(struct relay_message){ .type = type, .is_last_hop = true, .peer = dropped->peer, .id = dropped->id });
}

/* This node cannot forward to the member, but must not report it unreachable: the origin would take it for stopped. */
static bool may_be_running(const struct member *m, const struct peer_link *l)
{
    return l ? link_is_tunnel(l) : m->health.reconnect_by_ms > 0 && m->health.port_closed_ms == 0;
}

static void forward(struct node *n, struct peer_link *origin, uint32_t destination, struct relay_message message)
{
    const struct member *m = destination == MEMBER_NONE ? NULL : &n->members.members[destination];
    struct peer_link *onward = m ? region_link(n, m) : NULL;
    if (m && message.type == RELAY_PROBE && may_be_running(m, onward)) return; /* the origin probes again */
    if (!onward || !relay_can_carry(n, onward) || onward->outstanding >= RELAY_QUEUE_BYTES_MAX) {
        report_dropped(n, origin, &message);
        return;
    }
    message.is_last_hop = true;
    message.peer = n->members.members[origin->member].name_hash;
    if (message.type == RELAY_DATA) stats_add(n->stats, STAT_relayed_bytes, message.data.len);
    transmit(n, onward, &message);
}

uint32_t relay_receive(struct node *n, struct peer_link *carrier, struct bytes body, struct relay_message *ret_message)
{
    struct relay_message message;
    if (link_is_tunnel(carrier) || relay_message_read(body, &message) != ERR_OK) {
        link_broken(n, carrier, "malformed relay message");
        return MEMBER_NONE;
    }
    const struct member *m = membership_find_hash(&n->members, message.peer);
    const uint32_t peer = m && member_is_active(m) ? (uint32_t)(m - n->members.members) : MEMBER_NONE;
    if (!message.is_last_hop) {
        if (carrier->stage == LINK_ESTABLISHED) forward(n, carrier, peer, message);
        return MEMBER_NONE;
    }
    if (peer == MEMBER_NONE) return MEMBER_NONE;
    if (n->members.members[peer].health.is_refused && message.type != RELAY_UNREACHABLE) return MEMBER_NONE;
    *ret_message = message;
    return peer;
}
