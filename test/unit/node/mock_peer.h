/* SPDX-License-Identifier: Apache-2.0 */
/* Scripted peers for the node in a mock environment. They send whatever the test asks for, valid or not. */
#ifndef QUIPU_TEST_UNIT_NODE_MOCK_PEER_H
#define QUIPU_TEST_UNIT_NODE_MOCK_PEER_H

#include "crdt/block.h"
#include "test/unit/node/mock_env.h"

#include <stdio.h>

#define NODE_UNDER_TEST "m:1"
#define MOCK_CLUSTER "quipu"

static inline struct id128 peer_id(uint8_t number)
{
    return (struct id128){ { 0xee, number } };
}

/* seed may be NULL, and must stay valid until the node is created. */
static inline struct node_options mock_options(struct mock_env *w, const char *name, const char *const *seed,
                                               uint8_t number)
{
    return (struct node_options){ .name = name,
                                  .cluster = MOCK_CLUSTER,
                                  .seeds = seed,
                                  .seeds_count = seed ? 1 : 0,
                                  .heartbeat_ms = 500,
                                  .peer_timeout_ms = 3000,
                                  .backoff_ms_min = 500,
                                  .backoff_ms_max = 30000,
                                  .durability_sync = true,
                                  .gc_enabled = true,
                                  .stripes = 2,
                                  .hash_seed = number,
                                  .random_seed = number,
                                  .incarnation_id = 0x1000u + number,
                                  .replica = peer_id(number),
                                  .stats = &w->stats };
}

/* Starts a node that has been created and possibly recovered. */
static inline enum err mock_begin(struct mock_env *w)
{
    w->now_ms = 5000;
    struct actions actions = { 0 };
    enum err err = node_start(w->node, w->now_ms, 1700000000000u + w->now_ms, &actions);
    err = mock_execute_all(w, &actions, err);
    return err == ERR_OK ? mock_event(w, (struct event){ .kind = EVENT_TICK }) : err;
}

/* Creates and starts a node. seed may be NULL. */
static inline enum err mock_start(struct mock_env *w, const char *name, const char *seed, uint8_t number)
{
    struct node_options options = mock_options(w, name, seed ? &seed : NULL, number);
    enum err err = node_new(&options, &w->node);
    return err == ERR_OK ? mock_begin(w) : err;
}

static inline void mock_end(struct mock_env *w)
{
    node_free(w->node);
    for (uint32_t i = 0; i < w->links_count; i++) {
        free(w->links[i].sent);
        buffer_release(&w->links[i].expanded);
    }
    w->node = NULL;
    w->links_count = 0;
}

static inline enum err mock_run_ms(struct mock_env *w, uint64_t ms)
{
    enum err err = ERR_OK;
    for (uint64_t end = w->now_ms + ms; err == ERR_OK && w->now_ms < end;) {
        uint64_t wake = node_wake_at_ms(w->node);
        w->now_ms = wake <= w->now_ms ? w->now_ms + 1 : wake > end ? end : wake;
        err = mock_event(w, (struct event){ .kind = EVENT_TICK });
    }
    return err;
}

/* Opens an inbound link. */
static inline enum err mock_accept(struct mock_env *w, struct mock_link **ret_link)
{
    *ret_link = mock_link_new(w, w->link_last += 2);
    return mock_event(w, (struct event){ .kind = EVENT_LINK_UP, .as.link = { .link = w->link_last, .address = "x" } });
}

static inline enum err mock_bytes(struct mock_env *w, const struct mock_link *l, struct bytes bytes)
{
    if (l->id == 0 || l->closing) return ERR_OK;
    return mock_event(w, (struct event){ .kind = EVENT_LINK_BYTES, .as.link = { .link = l->id, .bytes = bytes } });
}

/* Sends any body in a valid frame. */
static inline enum err mock_send(struct mock_env *w, const struct mock_link *l, enum frame_kind kind, struct bytes body)
{
    struct shared *frame = frame_new(kind, body);
    if (!frame) return ERR_NOMEM;
    enum err err = mock_bytes(w, l, bytes_of(frame->ptr, frame->len));
    shared_drop(frame);
    return err;
}

static inline enum err mock_send_buffer(struct mock_env *w, const struct mock_link *l, enum frame_kind kind,
                                        struct buffer *body)
{
    enum err err = buffer_end(body);
    if (err == ERR_OK) err = mock_send(w, l, kind, buffer_view(body));
    buffer_release(body);
    return err;
}

/* Sends a heartbeat from a clock that agrees with the node's. */
static inline enum err mock_ping(struct mock_env *w, const struct mock_link *l)
{
    struct buffer token = { 0 };
    beat_write(&token, &(struct beat){ w->now_ms * 1000, 1700000000u + w->now_ms / 1000 });
    return mock_send_buffer(w, l, FRAME_PING, &token);
}

/* Answers a heartbeat of this moment, with a clock that agrees with the node's. */
static inline enum err mock_pong(struct mock_env *w, const struct mock_link *l)
{
    const uint64_t wall_ms = 1700000000000u + w->now_ms;
    struct buffer body = { 0 };
    beat_write(&body, &(struct beat){ w->now_ms * 1000, wall_ms / 1000 });
    clock_report_write(&body, &(struct clock_report){ wall_ms, wall_ms, .is_confirmed = false });
    return mock_send_buffer(w, l, FRAME_PONG, &body);
}

static inline struct hello peer_hello(const char *name, uint8_t number)
{
    return (struct hello){ .version = PROTOCOL_VERSION,
                           .cluster = bytes_of_text(MOCK_CLUSTER),
                           .node = bytes_of_text(name),
                           .replica = peer_id(number),
                           .incarnation_id = 0x2000u + number,
                           .reads_scoped = true };
}

static inline enum err mock_send_hello(struct mock_env *w, const struct mock_link *l, const struct hello *hello)
{
    struct buffer body = { 0 };
    hello_write(&body, hello);
    return mock_send_buffer(w, l, FRAME_HELLO, &body);
}

/* Connects a peer that sends its hello, its clock and an empty digest. */
static inline enum err mock_connect_peer(struct mock_env *w, const char *name, uint8_t number,
                                         struct mock_link **ret_link)
{
    struct hello hello = peer_hello(name, number);
    enum err err = mock_accept(w, ret_link);
    if (err == ERR_OK) err = mock_send_hello(w, *ret_link, &hello);
    if (err == ERR_OK) err = mock_pong(w, *ret_link);
    return err == ERR_OK ? mock_send(w, *ret_link, FRAME_DIGEST, bytes_of("\1", 1)) : err;
}

/* Turns a part or a compressed block into a plain block, which is valid until the next call for the link. */
static inline void mock_expand(struct mock_link *l, struct frame *frame)
{
    if (frame->kind == FRAME_PART) REQUIRE(frame_part_read(frame->body, &(uint64_t){ 0 }, frame) == ERR_OK);
    if (frame->kind != FRAME_LZ4) return;
    buffer_clear(&l->expanded);
    if (frame_expand(frame->body, &l->expanded) == ERR_OK)
        *frame = (struct frame){ FRAME_BLOCK, buffer_view(&l->expanded) };
}

/* Skips to the next frame of this kind that the node sent. Returns false if there is none. */
static inline bool mock_receive(struct mock_link *l, enum frame_kind kind, struct frame *ret_frame)
{
    size_t len;
    while (frame_read(bytes_of(l->sent + l->read, l->len - l->read), ret_frame, &len) == ERR_OK) {
        l->read += len;
        if (kind == FRAME_BLOCK) mock_expand(l, ret_frame);
        if (ret_frame->kind == kind) return true;
    }
    return false;
}

#endif
