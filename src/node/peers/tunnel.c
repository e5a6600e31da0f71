/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/tunnel.h"

#include "node/context.h"
#include "node/peers/relay.h"

struct tunnels {
    uint64_t made;
    uint32_t count; /* among the node's links */
};

/* Keeps the ids of tunnels apart from those of sockets. */
#define TUNNEL_LINK_BIT (UINT64_C(1) << 63)

static void send_message(struct node *n, struct peer_link *carrier, const struct tunnel *t, enum relay_type type,
                         uint64_t count)
{
    relay_send(n, carrier, t->peer, (struct relay_message){ .type = type, .id = t->id, .count = count });
}

static struct peer_link *tunnel_new(struct node *n, const struct peer_link *carrier, uint32_t member, bool is_outgoing)
{
    FOR_EACH_LINK (n, l) { /* rule (3) */
        if (link_is_tunnel(l) && l->tunnel.peer == member && l->dialled == is_outgoing && l->stage != LINK_ESTABLISHED)
            link_close(n, l, "replaced by a newer link");
    }
    const link_id id = TUNNEL_LINK_BIT | ++n->tunnels->made << 1 | is_outgoing;
    struct peer_link *l = link_new(n, id, n->members.members[member].name);
    if (!l) return NULL;
    l->dialled = is_outgoing;
    l->stage = is_outgoing ? LINK_DIALLING : LINK_OPENING;
    l->tunnel = (struct tunnel){ .carrier = carrier->id, .peer = member, .relay = carrier->member };
    n->tunnels->count++;
    return l;
}

void tunnel_open(struct node *n, struct peer_link *carrier, uint32_t member, const char *cause)
{
    REQUIRE(relay_can_carry(n, carrier) && carrier->member != member);
    struct peer_link *l = tunnel_new(n, carrier, member, true);
    if (!l) return;
    l->tunnel.id = n->incarnation_id + n->tunnels->made; /* differs from those of the peer and of earlier processes */
    l->tunnel.cause = cause;
    l->tunnel.replaces = n->members.members[member].link;
    send_message(n, carrier, &l->tunnel, RELAY_OPEN, 0);
    relay_wake_by(n, n->now_ms);
}

static struct peer_link *tunnel_find(const struct node *n, link_id carrier, uint32_t member, uint64_t id)
{
    FOR_EACH_LINK (n, l) {
        const struct tunnel *t = &l->tunnel;
        if (t->carrier == carrier && t->peer == member && t->id == id && !t->end) return l;
    }
    return NULL;
}

static void take_data(struct node *n, struct peer_link *carrier, struct tunnel *t, const struct relay_message *message)
{
    if (message->count != t->received) {
        send_message(n, carrier, t, RELAY_CLOSE, 0);
        t->end = "the relay has lost data";
        return;
    }
    buffer_bytes(&t->input, message->data);
    n->failed |= t->input.failed;
    t->received += message->data.len;
    if (t->received - t->reported < TUNNEL_WINDOW_BYTES / 4) return;
    t->reported = t->received;
    send_message(n, carrier, t, RELAY_ACK, t->received);
}

void tunnel_receive(struct node *n, struct peer_link *carrier, uint32_t member, const struct relay_message *message)
{
    if (!relay_can_carry(n, carrier) || carrier->member == member) return;
    struct peer_link *l = tunnel_find(n, carrier->id, member, message->id);
    relay_wake_by(n, n->now_ms);
    if (!l && message->type == RELAY_OPEN && !n->stopping) {
        l = tunnel_new(n, carrier, member, false);
        if (l) l->tunnel.id = message->id;
    } else if (!l) {
        if (message->type == RELAY_CLOSE || !node_may_answer(carrier)) return;
        relay_send(n, carrier, member, (struct relay_message){ .type = RELAY_CLOSE, .id = message->id });
    } else if (message->type == RELAY_DATA) {
        take_data(n, carrier, &l->tunnel, message);
    } else if (message->type == RELAY_CLOSE) {
        l->tunnel.end = "closed by the peer or the relay";
    } else if (message->type == RELAY_ACK && message->count >= l->tunnel.acknowledged &&
               message->count <= l->tunnel.sent) {
        l->tunnel.acknowledged = message->count;
    } else {
        link_broken(n, l, "malformed relay message");
    }
}

static void send_output(struct node *n, struct peer_link *carrier, struct peer_link *l)
{
    struct tunnel *t = &l->tunnel;
    const size_t total = lesser(t->output.len, TUNNEL_WINDOW_BYTES - (t->sent - t->acknowledged));
    if (total == 0) return;
    for (size_t at = 0; at < total; at += TUNNEL_MESSAGE_BYTES) {
        const struct bytes data = bytes_of(t->output.ptr + at, lesser(total - at, TUNNEL_MESSAGE_BYTES));
        relay_send(n, carrier, t->peer,
                   (struct relay_message){ .type = RELAY_DATA, .id = t->id, .count = t->sent + at, .data = data });
    }
    t->sent += total;
    buffer_drop(&t->output, total);
    if (t->output.len == 0 && t->output.cap > TUNNEL_WINDOW_BYTES) buffer_release(&t->output);
    /* A socket would report EVENT_LINK_SENT, after which paused senders resume. */
    if (l->outstanding >= LINK_WINDOW_BYTES || n->stopping) n->wake.pump_ms = n->now_ms;
    l->outstanding = t->output.len;
}

static void flush(struct node *n, struct peer_link *l)
{
    struct tunnel *t = &l->tunnel;
    struct peer_link *carrier = link_find(n, t->carrier);
    if (!carrier || carrier->stage != LINK_ESTABLISHED) {
        t->end = "the link to the relay has ended";
        return;
    }
    send_output(n, carrier, l);
    if (l->stage != LINK_CLOSING) return;
    send_message(n, carrier, t, RELAY_CLOSE, 0);
    t->end = "closed by this node";
}

void tunnels_flush(struct node *n)
{
    for (uint32_t i = 0; n->tunnels->count > 0 && i < n->links_count; i++) {
        struct peer_link *l = n->links[i];
        if (link_is_tunnel(l) && !l->tunnel.end) flush(n, l);
        if (l->tunnel.end) relay_wake_by(n, n->now_ms);
    }
}

void tunnel_removed(struct node *n)
{
    n->tunnels->count--;
}

uint64_t tunnels_made(const struct node *n)
{
    return n->tunnels->made;
}

const struct node_part tunnels_part = { .size = sizeof(struct tunnels) };
