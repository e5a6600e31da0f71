/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/scale/stub.h"

#include "cluster/frame.h"
#include "cluster/message.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "sim/shorthands.h"

#include <stdio.h>
#include <stdlib.h>

#define HEARTBEAT_MS 500u
#define BLOCK_INTERVAL_MS 10u
#define ROUND_MS 1000u

/* One write of a stub. */
struct written {
    uint32_t counter, net;
    uint32_t superseded;  /* by this seq; 0: it is the counter's latest */
    uint64_t fingerprint; /* of all its entries up to this write */
};

struct stub_peer {
    uint64_t incarnation_id, peer_incarnation_id, ping_ms, block_ms, round_ms;
    uint32_t seq, sent;           /* the last assigned; the last sent */
    uint32_t advertised;          /* its version in the other stubs' digests */
    uint32_t round;               /* its seq at the last round, which they advertise in the next */
    uint64_t received, confirmed; /* of the measured node's replica */
    bool has_digest;              /* received on this wire; it sets where sending resumes */
    struct wire *wire;
    struct written *writes; /* by seq; [0] is a placeholder */
    uint32_t writes_cap;
    uint32_t last[MESH_COUNTERS]; /* each counter's latest seq */
};

struct stub_peer *stub_peer_new(struct mesh *m, uint32_t node)
{
    struct stub_peer *p = calloc(1, sizeof *p);
    REQUIRE(p && node > 0);
    p->writes = mesh_grow(NULL, 0, &p->writes_cap, sizeof *p->writes);
    p->writes[0] = (struct written){ 0 };
    p->incarnation_id = random_u64(&m->random) | 1;
    p->ping_ms = m->now_ms + random_below(&m->random, HEARTBEAT_MS);
    p->round_ms = m->now_ms + random_below(&m->random, ROUND_MS);
    return p;
}

void stub_peer_free(struct stub_peer *p)
{
    if (p) free(p->writes);
    free(p);
}

uint64_t stub_peer_seq(const struct stub_peer *p)
{
    return p->seq;
}

static bool is_connected(const struct mesh *m, const struct stub_peer *p)
{
    return p->has_digest && !p->wire->closed[0] && !p->wire->lost[0] && !mesh_is_partitioned(m, 0, p->wire->node[1]);
}

static void send_frame(struct mesh *m, const struct stub_peer *p, enum frame_kind kind, struct buffer *body)
{
    REQUIRE(buffer_end(body) == ERR_OK);
    struct shared *frame = frame_new(kind, buffer_view(body));
    REQUIRE(frame);
    mesh_send(m, p->wire, 1, frame);
    buffer_release(body);
}

static void put_digest_entry(struct mesh *m, struct buffer *body, uint32_t node)
{
    struct digest_item item = { .replica = m->members[node].replica };
    const struct stub_peer *p = m->members[node].stub_peer;
    if (p->advertised > 0) {
        item.known = item.durable = p->advertised;
        item.incarnation_id = p->incarnation_id;
        item.finalized = item.voted = 1;
        item.fingerprint = p->writes[p->advertised].fingerprint;
    }
    digest_put(body, &item);
}

static void put_confirmation(struct mesh *m, struct buffer *body, struct stub_peer *p)
{
    struct digest_item item = { .replica = m->members[0].replica };
    if (p->received > 0) {
        item.known = item.durable = p->received;
        item.incarnation_id = p->peer_incarnation_id;
        item.finalized = item.voted = 1;
    }
    digest_put(body, &item);
    p->confirmed = p->received;
}

/* Sends `owner`'s live entries in (from, to] over the link of `sender`. */
static void send_delta(struct mesh *m, const struct stub_peer *sender, uint32_t owner, uint32_t from, uint32_t to)
{
    const struct stub_peer *p = m->members[owner].stub_peer;
    struct buffer body = { 0 };
    struct block_writer w;
    char name[8];
    block_begin(&w, &body,
                &(struct block_header){ .kind = BLOCK_DELTA,
                                        .replica = m->members[owner].replica,
                                        .incarnation_id = p->incarnation_id,
                                        .prev_incarnation_id = from > 0 ? p->incarnation_id : 0,
                                        .finalized = 1,
                                        .voted = 1,
                                        .from = from,
                                        .to = to });
    for (uint32_t seq = from + 1; seq <= to; seq++) {
        const struct written *written = &p->writes[seq];
        if (written->superseded > 0 && written->superseded <= to) continue;
        mesh_counter_name(written->counter, name);
        block_put(&w, NULL, bytes_of_text(name), &(struct entry){ .seq = seq, .net = written->net });
    }
    block_end(&w, to);
    send_frame(m, sender, FRAME_BLOCK, &body);
}

static void greet(struct mesh *m, uint32_t node)
{
    struct stub_peer *p = m->members[node].stub_peer;
    struct buffer hello = { 0 }, members = { 0 }, digest = { 0 };
    char name[16];
    snprintf(name, sizeof name, "n%u:1", node);
    hello_write(&hello, &(struct hello){ .version = PROTOCOL_VERSION,
                                         .cluster = bytes_of_text("scale"),
                                         .node = bytes_of_text(name),
                                         .replica = m->members[node].replica,
                                         .incarnation_id = p->incarnation_id,
                                         .reads_scoped = true });
    send_frame(m, p, FRAME_HELLO, &hello);
    digest_begin(&digest, true);
    put_confirmation(m, &digest, p);
    for (uint32_t i = 0; i < m->nodes; i++) {
        snprintf(name, sizeof name, "n%u:1", i);
        struct member_item item = { bytes_of_text(name), m->members[i].replica, 0, false };
        if (i != node) member_put(&members, &item);
        struct stub_peer *owner = m->members[i].stub_peer;
        if (!owner) continue;
        /* the stubs on its side of a partition have everything */
        if (!is_connected(m, owner)) owner->advertised = owner->round = owner->seq;
        put_digest_entry(m, &digest, i);
    }
    send_frame(m, p, FRAME_MEMBERS, &members);
    send_frame(m, p, FRAME_DIGEST, &digest);
}

static void on_block(struct stub_peer *p, struct bytes body)
{
    struct block_reader reader;
    REQUIRE(block_open(&reader, body) == ERR_OK);
    if (reader.header.to > p->received) p->received = reader.header.to;
}

static void on_first_digest(struct mesh *m, uint32_t node, struct bytes body)
{
    struct stub_peer *p = m->members[node].stub_peer;
    struct reader items;
    struct digest_item item;
    bool is_whole;
    REQUIRE(digest_read(body, &is_whole, &items) == ERR_OK && is_whole);
    p->has_digest = true;
    p->sent = 0;
    while (digest_next(&items, &item)) {
        if (id128_equal(&item.replica, &m->members[node].replica)) p->sent = (uint32_t)item.known;
    }
}

static void on_range_requests(struct mesh *m, uint32_t node, struct bytes body)
{
    struct reader items;
    struct range_item item;
    REQUIRE(range_items_read(body, &items) == ERR_OK);
    while (range_item_next(&items, &item)) {
        if (item.kind != RANGE_ITEM_REQUEST) continue;
        const struct range_request request = item.request;
        uint32_t owner = 1;
        while (owner < m->nodes && !id128_equal(&m->members[owner].replica, &request.replica)) owner++;
        /* The measured node requests only what a stub has advertised. */
        REQUIRE(owner < m->nodes && request.from < m->members[owner].stub_peer->advertised);
        send_delta(m, m->members[node].stub_peer, owner, (uint32_t)request.from,
                   m->members[owner].stub_peer->advertised);
    }
}

static void on_ping(struct mesh *m, struct stub_peer *p, struct bytes token)
{
    const uint64_t wall_ms = m->now_ms + 1700000000000u;
    struct buffer body = { 0 };
    buffer_bytes(&body, token);
    clock_report_write(&body, &(struct clock_report){ wall_ms, wall_ms, .is_confirmed = true });
    send_frame(m, p, FRAME_PONG, &body);
}

void stub_peer_receive(struct mesh *m, uint32_t node, struct wire *w, const struct shared *bytes)
{
    struct stub_peer *p = m->members[node].stub_peer;
    struct frame frame;
    struct hello hello;
    size_t len;
    REQUIRE(frame_read(bytes_of(bytes->ptr, bytes->len), &frame, &len) == ERR_OK && len == bytes->len);
    if (frame.kind == FRAME_PART) REQUIRE(frame_part_read(frame.body, &(uint64_t){ 0 }, &frame) == ERR_OK);
    p->wire = w;
    switch (frame.kind) {
    case FRAME_HELLO:
        REQUIRE(hello_read(frame.body, &hello) == ERR_OK);
        p->peer_incarnation_id = hello.incarnation_id;
        p->has_digest = false;
        greet(m, node);
        break;
    case FRAME_DIGEST:
        if (!p->has_digest) on_first_digest(m, node, frame.body);
        break;
    case FRAME_PING:
        on_ping(m, p, frame.body);
        break;
    case FRAME_BLOCK:
        on_block(p, frame.body);
        break;
    case FRAME_RANGE_REQUEST:
        on_range_requests(m, node, frame.body);
        break;
    case FRAME_BARRIER:
    case FRAME_RECEIPTS:
    case FRAME_STATUS:
    case FRAME_OVERDUE:
    case FRAME_CHECKPOINT:
    case FRAME_RESYNC:
    case FRAME_QUERY:
    case FRAME_RELAY:
    case FRAME_VOTE:
    case FRAME_FORWARD:
    case FRAME_CLUSTER:
    case FRAME_UNSYNCED:
    case FRAME_SCRIPTS:
    case FRAME_LZ4: /* stubs do not offer compression */
    case FRAME_PART:
    case FRAME_REFUSE:
    case FRAME_PONG:
    case FRAME_MEMBERS:
    case FRAME_ASK:
    case FRAME_HEARD:
    case FRAME_GOODBYE:
    case FRAME_HISTORY:
    case FRAME_LEAVE:
    case FRAME_STABLE:
    case FRAME_HORIZONS:
    case FRAME_REPLICATED:
        break;
    }
}

void stub_peer_add(struct mesh *m, uint32_t node, uint32_t counter)
{
    struct stub_peer *p = m->members[node].stub_peer;
    const uint32_t before = p->last[counter];
    p->last[counter] = ++p->seq;
    p->writes = mesh_grow(p->writes, p->seq, &p->writes_cap, sizeof *p->writes);
    p->writes[before].superseded = p->seq;
    const uint64_t fingerprint =
        p->writes[p->seq - 1].fingerprint ^ replicas_fingerprint_of(before) ^ replicas_fingerprint_of(p->seq);
    p->writes[p->seq] =
        (struct written){ .counter = counter, .net = p->writes[before].net + 1, .fingerprint = fingerprint };
}

/* Each of N peers picks one of N per second, so the measured node is picked about once per second. */
static void send_round(struct mesh *m)
{
    const uint32_t peers = m->nodes - 1, first = (uint32_t)random_below(&m->random, peers);
    const struct stub_peer *sender = NULL;
    for (uint32_t i = 0; i < peers && !sender; i++) {
        const struct stub_peer *p = m->members[1 + (first + i) % peers].stub_peer;
        if (is_connected(m, p)) sender = p;
    }
    if (!sender) return;
    struct buffer body = { 0 };
    uint32_t changed = 0;
    digest_begin(&body, false);
    for (uint32_t i = 1; i < m->nodes; i++) {
        struct stub_peer *owner = m->members[i].stub_peer;
        if (mesh_is_partitioned(m, 0, i)) continue;
        const bool has_changed = owner->advertised != owner->round;
        owner->advertised = owner->round;
        owner->round = owner->seq;
        if (has_changed) put_digest_entry(m, &body, i);
        changed += has_changed;
    }
    if (changed > 0)
        send_frame(m, sender, FRAME_DIGEST, &body);
    else
        buffer_release(&body);
}

void stub_peer_tick(struct mesh *m, uint32_t node)
{
    struct stub_peer *p = m->members[node].stub_peer;
    if (node == 1 && m->now_ms >= p->round_ms) {
        send_round(m);
        p->round_ms = m->now_ms + ROUND_MS;
    }
    if (!is_connected(m, p)) return;
    if (p->sent < p->seq && m->now_ms - p->block_ms >= BLOCK_INTERVAL_MS) {
        send_delta(m, p, node, p->sent, p->seq);
        p->sent = p->seq;
        p->block_ms = m->now_ms;
    }
    if (p->received > p->confirmed && m->now_ms % BLOCK_INTERVAL_MS == node % BLOCK_INTERVAL_MS) {
        struct buffer body = { 0 };
        digest_begin(&body, false);
        put_confirmation(m, &body, p);
        send_frame(m, p, FRAME_DIGEST, &body);
    }
    if (m->now_ms >= p->ping_ms) {
        struct buffer token = { 0 };
        beat_write(&token, &(struct beat){ m->now_ms * 1000, 1700000000u + m->now_ms / 1000 });
        send_frame(m, p, FRAME_PING, &token);
        p->ping_ms = m->now_ms + HEARTBEAT_MS;
    }
}
