/* SPDX-License-Identifier: Apache-2.0 */
/* A node with one well-behaved peer, and helpers for adding misbehaving ones. */
#ifndef QUIPU_TEST_UNIT_NODE_PROTOCOL_FIXTURE_H
#define QUIPU_TEST_UNIT_NODE_PROTOCOL_FIXTURE_H

#include "test/unit/testing.h"

#include "node/context.h"
#include "sim/shorthands.h"
#include "test/unit/node/mock_peer.h"

struct peer_fixture {
    struct mock_env w;
    struct mock_link *good; /* the well-behaved peer */
    int64_t counted;
};

static inline struct peer_fixture *peer_fixture_new(void)
{
    struct peer_fixture *s = calloc(1, sizeof *s);
    assert_non_null(s);
    assert_ok(mock_start(&s->w, NODE_UNDER_TEST, NULL, 1));
    assert_ok(mock_connect_peer(&s->w, "good:1", 2, &s->good));
    return s;
}

static inline void peer_fixture_free(struct peer_fixture *s)
{
    mock_end(&s->w);
    free(s);
}

static inline void send_member(struct peer_fixture *s, struct mock_link *l, const struct member_item *item)
{
    struct buffer body = { 0 };
    member_put(&body, item);
    assert_ok(mock_send_buffer(&s->w, l, FRAME_MEMBERS, &body));
}

static inline void send_member_status(struct peer_fixture *s, struct mock_link *l, const char *name, uint32_t epoch,
                                      bool left)
{
    send_member(s, l, &(struct member_item){ .node = bytes_of_text(name), .epoch = epoch, .left = left });
}

static inline struct mock_link *connect_bad_peer(struct peer_fixture *s)
{
    struct mock_link *l;
    assert_ok(mock_connect_peer(&s->w, "bad:1", 3, &l));
    assert_true(l->id != 0);
    return l;
}

static inline int64_t value(struct peer_fixture *s, const char *name)
{
    struct keyspace *k = node_keyspace(s->w.node);
    struct bytes bytes = bytes_of_text(name);
    struct read_result reading;
    keyspace_get(k, keyspace_hash(k, bytes), bytes, &reading);
    return reading.value;
}

static inline enum err count_one(struct mock_env *w, const char *name)
{
    struct keyspace *k = node_keyspace(w->node);
    struct bytes bytes = bytes_of_text(name);
    struct read_result reading;
    enum err err = keyspace_add(k, keyspace_hash(k, bytes), bytes, 1, &reading);
    return err == ERR_OK ? mock_event(w, (struct event){ .kind = EVENT_DIRTY }) : err;
}

/* Checks that an increment becomes durable and reaches the well-behaved peer. */
static inline void check_serves(struct peer_fixture *s)
{
    struct mock_env *w = &s->w;
    struct frame frame;
    struct block_reader reader;
    s->counted++;
    assert_ok(count_one(w, "ours"));
    assert_int_equal(value(s, "ours"), s->counted);
    assert_true(s->good->id != 0 && !s->good->closing);
    uint64_t seq = w->node->own_seq;
    assert_int_equal(replicas_version(w->node->replicas, w->node->own)->durable, seq);
    assert_ok(mock_run_ms(w, 2 * BURST_INTERVAL_MS));
    bool arrived = false;
    while (mock_receive(s->good, FRAME_BLOCK, &frame)) {
        assert_ok(block_open(&reader, frame.body));
        arrived |= reader.header.to == seq;
    }
    assert_true(arrived);
    assert_ok(mock_ping(w, s->good));
}

static inline bool is_closed(const struct mock_link *l)
{
    return l->id == 0;
}

/* Sends a delta with one counter, whose seq and net are both `to`. */
static inline enum err send_block(struct peer_fixture *s, struct mock_link *l, uint8_t number, uint64_t from,
                                  uint64_t to)
{
    struct buffer body = { 0 };
    struct block_writer writer;
    struct block_header header = { .kind = BLOCK_DELTA, .replica = peer_id(number), .incarnation_id = 7, .from = from };
    struct entry entry = { .seq = to, .net = (int128)to };
    block_begin(&writer, &body, &header);
    block_put(&writer, s->w.node->replicas, bytes_of_text("theirs"), &entry);
    block_end(&writer, to);
    return mock_send_buffer(&s->w, l, FRAME_BLOCK, &body);
}

static inline void digest_item(struct buffer *body, struct id128 id, uint64_t known, uint64_t durable)
{
    struct digest_item item = { .replica = id, .known = known, .durable = durable, .incarnation_id = 9 };
    digest_put(body, &item);
}

#endif
