/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/scale/played.h"

#include "cluster/frame.h"
#include "cluster/message.h"
#include "crdt/block.h"
#include "crdt/replicas.h"

#include <stdio.h>
#include <stdlib.h>

#define HEARTBEAT_MS 500u
#define PACE_MS 10u
#define ROUND_MS 1000u

/* What a played node wrote under one seq. */
struct written {
    uint32_t counter, net;
    uint32_t superseded; /* by this seq; 0: it is the counter's last */
    uint64_t print;      /* of all its entries, right after this one */
};

struct played {
    uint64_t nonce, peer_nonce, ping_ms, block_ms, round_ms;
    uint32_t seq, sent;   /* given; sent in blocks */
    uint32_t claimed;     /* what the others say that they know of it */
    uint32_t round;       /* its seq at the last round: they will say that in the next */
    uint64_t heard, told; /* of the measured node's replica */
    bool has_digest;      /* the measured node's first one on this wire, which says where to go on */
    struct wire *wire;
    struct written *history; /* by seq; [0] is of nothing */
    uint32_t history_cap;
    uint32_t last[MESH_COUNTERS]; /* seq */
};

struct played *played_new(struct mesh *m, uint32_t node)
{
    struct played *p = calloc(1, sizeof *p);
    REQUIRE(p && node > 0);
    p->history = mesh_grown(NULL, 0, &p->history_cap, sizeof *p->history);
    p->history[0] = (struct written){ 0 };
    p->nonce = random_u64(&m->random) | 1;
    p->ping_ms = m->now_ms + random_below(&m->random, HEARTBEAT_MS);
    p->round_ms = m->now_ms + random_below(&m->random, ROUND_MS);
    return p;
}

void played_free(struct played *p)
{
    if (p) free(p->history);
    free(p);
}

uint64_t played_seq(const struct played *p)
{
    return p->seq;
}

static bool talks(const struct mesh *m, const struct played *p)
{
    return p->has_digest && !p->wire->closed[0] && !p->wire->lost[0] && !mesh_is_cut(m, 0, p->wire->node[1]);
}

static void say(struct mesh *m, const struct played *p, enum frame_kind kind, struct buffer *body)
{
    REQUIRE(buffer_end(body) == ERR_OK);
    struct shared *frame = frame_new(kind, buffer_view(body));
    REQUIRE(frame);
    mesh_send(m, p->wire, 1, frame);
    buffer_release(body);
}

static void put_claim(struct mesh *m, struct buffer *body, uint32_t node)
{
    struct digest_item item = { .replica = m->spots[node].replica };
    const struct played *p = m->spots[node].played;
    if (p->claimed > 0) {
        item.known = item.durable = p->claimed;
        item.nonce = p->nonce;
        item.firm = item.pledged = 1;
        item.print = p->history[p->claimed].print;
    }
    digest_put(body, &item);
}

static void put_confirmation(struct mesh *m, struct buffer *body, struct played *p)
{
    struct digest_item item = { .replica = m->spots[0].replica };
    if (p->heard > 0) {
        item.known = item.durable = p->heard;
        item.nonce = p->peer_nonce;
        item.firm = item.pledged = 1;
    }
    digest_put(body, &item);
    p->told = p->heard;
}

/* What `owner` had between these seqs when it had come to `to`, from the mouth of `speaker`. */
static void send_delta(struct mesh *m, const struct played *speaker, uint32_t owner, uint32_t from, uint32_t to)
{
    const struct played *p = m->spots[owner].played;
    struct buffer body = { 0 };
    struct block_writer w;
    char name[8];
    block_begin(&w, &body,
                &(struct block_head){ .kind = BLOCK_DELTA,
                                      .replica = m->spots[owner].replica,
                                      .nonce = p->nonce,
                                      .base = from > 0 ? p->nonce : 0,
                                      .firm = 1,
                                      .pledged = 1,
                                      .from = from,
                                      .to = to });
    for (uint32_t seq = from + 1; seq <= to; seq++) {
        const struct written *written = &p->history[seq];
        if (written->superseded > 0 && written->superseded <= to) continue;
        mesh_counter_name(written->counter, name);
        block_put(&w, NULL, bytes_of_text(name), &(struct entry){ .seq = seq, .net = written->net });
    }
    block_end(&w, to);
    say(m, speaker, FRAME_BLOCK, &body);
}

static void greet(struct mesh *m, uint32_t node)
{
    struct played *p = m->spots[node].played;
    struct buffer hello = { 0 }, members = { 0 }, digest = { 0 };
    char name[16];
    snprintf(name, sizeof name, "n%u:1", node);
    hello_write(&hello, &(struct hello){ .version = PROTOCOL_VERSION,
                                         .cluster = bytes_of_text("scale"),
                                         .node = bytes_of_text(name),
                                         .replica = m->spots[node].replica,
                                         .nonce = p->nonce,
                                         .reads_scoped = true });
    say(m, p, FRAME_HELLO, &hello);
    digest_begin(&digest, true);
    put_confirmation(m, &digest, p);
    for (uint32_t i = 0; i < m->nodes; i++) {
        snprintf(name, sizeof name, "n%u:1", i);
        struct member_item item = { bytes_of_text(name), m->spots[i].replica, 0, false };
        if (i != node) member_put(&members, &item);
        struct played *owner = m->spots[i].played;
        if (!owner) continue;
        if (!talks(m, owner)) owner->claimed = owner->round = owner->seq; /* those on its side of a cut have it all */
        put_claim(m, &digest, i);
    }
    say(m, p, FRAME_MEMBERS, &members);
    say(m, p, FRAME_DIGEST, &digest);
}

static void take_block(struct played *p, struct bytes body)
{
    struct block_reader reader;
    REQUIRE(block_open(&reader, body) == ERR_OK);
    if (reader.head.to > p->heard) p->heard = reader.head.to;
}

static void take_first_digest(struct mesh *m, uint32_t node, struct bytes body)
{
    struct played *p = m->spots[node].played;
    struct reader items;
    struct digest_item item;
    bool is_whole;
    REQUIRE(digest_read(body, &is_whole, &items) == ERR_OK && is_whole);
    p->has_digest = true;
    p->sent = 0;
    while (digest_next(&items, &item)) {
        if (id128_equal(&item.replica, &m->spots[node].replica)) p->sent = (uint32_t)item.known;
    }
}

static void take_wants(struct mesh *m, uint32_t node, struct bytes body)
{
    struct reader items;
    struct want want;
    REQUIRE(wants_read(body, &items) == ERR_OK);
    while (want_next(&items, &want)) {
        if (want_is_options(&want) || want.from == WANT_NO_MORE) continue;
        uint32_t owner = 1;
        while (owner < m->nodes && !id128_equal(&m->spots[owner].replica, &want.replica)) owner++;
        /* The measured node asks only for what a played one has claimed. */
        REQUIRE(owner < m->nodes && want.from < m->spots[owner].played->claimed);
        send_delta(m, m->spots[node].played, owner, (uint32_t)want.from, m->spots[owner].played->claimed);
    }
}

void played_bytes(struct mesh *m, uint32_t node, struct wire *w, const struct shared *bytes)
{
    struct played *p = m->spots[node].played;
    struct frame frame;
    struct hello hello;
    size_t len;
    REQUIRE(frame_read(bytes_of(bytes->ptr, bytes->len), &frame, &len) == ERR_OK && len == bytes->len);
    p->wire = w;
    switch (frame.kind) {
    case FRAME_HELLO:
        REQUIRE(hello_read(frame.body, &hello) == ERR_OK);
        p->peer_nonce = hello.nonce;
        p->has_digest = false;
        greet(m, node);
        break;
    case FRAME_DIGEST:
        if (!p->has_digest) take_first_digest(m, node, frame.body);
        break;
    case FRAME_PING:
        mesh_send(m, w, 1, frame_new(FRAME_PONG, frame.body));
        break;
    case FRAME_BLOCK:
        take_block(p, frame.body);
        break;
    case FRAME_WANT:
        take_wants(m, node, frame.body);
        break;
    case FRAME_BARRIER:
    case FRAME_RECEIPTS:
    case FRAME_STATUS:
    case FRAME_OVERDUE:
    case FRAME_CHECKPOINT:
    case FRAME_RESYNC:
    case FRAME_QUERY:
    case FRAME_RELAY:
    case FRAME_SCRIPTS:
    case FRAME_LZ4: /* it does not say that it takes them */
    case FRAME_REFUSE:
    case FRAME_PONG:
    case FRAME_MEMBERS:
    case FRAME_ASK:
    case FRAME_HEARD:
    case FRAME_GOODBYE:
    case FRAME_TRAIL:
    case FRAME_LEAVE:
    case FRAME_CUT:
    case FRAME_FLOORS:
    case FRAME_SPREAD:
        break;
    }
}

void played_add(struct mesh *m, uint32_t node, uint32_t counter)
{
    struct played *p = m->spots[node].played;
    const uint32_t before = p->last[counter];
    p->last[counter] = ++p->seq;
    p->history = mesh_grown(p->history, p->seq, &p->history_cap, sizeof *p->history);
    p->history[before].superseded = p->seq;
    const uint64_t print = p->history[p->seq - 1].print ^ replicas_print_of(before) ^ replicas_print_of(p->seq);
    p->history[p->seq] = (struct written){ .counter = counter, .net = p->history[before].net + 1, .print = print };
}

/* Each peer chooses one of a thousand once in a second, so somebody chooses the measured node about once in a second.
 */
static void send_round(struct mesh *m)
{
    const uint32_t peers = m->nodes - 1, first = (uint32_t)random_below(&m->random, peers);
    const struct played *speaker = NULL;
    for (uint32_t i = 0; i < peers && !speaker; i++) {
        const struct played *p = m->spots[1 + (first + i) % peers].played;
        if (talks(m, p)) speaker = p;
    }
    if (!speaker) return;
    struct buffer body = { 0 };
    uint32_t changed = 0;
    digest_begin(&body, false);
    for (uint32_t i = 1; i < m->nodes; i++) {
        struct played *owner = m->spots[i].played;
        if (mesh_is_cut(m, 0, i)) continue;
        const bool has_changed = owner->claimed != owner->round;
        owner->claimed = owner->round;
        owner->round = owner->seq;
        if (has_changed) put_claim(m, &body, i);
        changed += has_changed;
    }
    if (changed > 0)
        say(m, speaker, FRAME_DIGEST, &body);
    else
        buffer_release(&body);
}

void played_tick(struct mesh *m, uint32_t node)
{
    struct played *p = m->spots[node].played;
    if (node == 1 && m->now_ms >= p->round_ms) {
        send_round(m);
        p->round_ms = m->now_ms + ROUND_MS;
    }
    if (!talks(m, p)) return;
    if (p->sent < p->seq && m->now_ms - p->block_ms >= PACE_MS) {
        send_delta(m, p, node, p->sent, p->seq);
        p->sent = p->seq;
        p->block_ms = m->now_ms;
    }
    if (p->heard > p->told && m->now_ms % PACE_MS == node % PACE_MS) {
        struct buffer body = { 0 };
        digest_begin(&body, false);
        put_confirmation(m, &body, p);
        say(m, p, FRAME_DIGEST, &body);
    }
    if (m->now_ms >= p->ping_ms) {
        struct buffer token = { 0 };
        buffer_u64(&token, m->now_ms * 1000);
        say(m, p, FRAME_PING, &token);
        p->ping_ms = m->now_ms + HEARTBEAT_MS;
    }
}
