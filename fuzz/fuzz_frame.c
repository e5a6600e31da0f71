/* SPDX-License-Identifier: Apache-2.0 */
/* A peer sends a node arbitrary bytes. The node must keep accepting increments, and must keep a second peer's link
 * unless a replica was reassigned or that peer was removed.
 *
 * The node commits and schedules its requests after each read, so its replies may depend on which frames a read
 * completes. The stream is therefore fed in three ways:
 *
 *  (1) It is split at arbitrary bytes, and at the frame boundaries before those. Everything must be the same.
 *  (2) It is fed whole. The notices, the state and the replies that do not depend on commits must be the same.
 *
 * Input: a byte of HOW flags, a byte that selects the split, and then the raw stream or, with HOW_FRAMED, a list of
 * frames without headers: kind, length (two bytes), body. The mutator edits that list and forges bodies. */
#include "fuzz/forge.h"
#include "fuzz/harness.h"
#include "node/context.h"
#include "node/scripts/cache.h"
#include "test/unit/node/mock_peer.h"

enum how { HOW_HELLO = 1, HOW_DIGEST = 2, HOW_FRAMED = 4, HOW_LATER = 8, HOW_RELAY = 16 };

enum feeding { FEED_WHOLE, FEED_SPLIT, FEED_FRAMES, FEED_COUNT };

#define KINDS (FRAME_CLUSTER + 1) /* including the invalid kind 0 */

static void count_one(struct mock_env *w)
{
    struct keyspace *k = node_keyspace(w->node);
    struct bytes name = bytes_of_text("ours, and nobody else's");
    struct read_result reading;
    REQUIRE(keyspace_add(k, keyspace_hash(k, name), name, 1, &reading) == ERR_OK);
    REQUIRE(reading.value == 1);
    REQUIRE(mock_event(w, (struct event){ .kind = EVENT_DIRTY }) == ERR_OK);
    REQUIRE(w->done >= reading.commit);
}

/* A reassignment restarts all links. */
static bool has_reassigned(const struct mock_env *w)
{
    return w->notices[NOTICE_ROLLBACK] + w->notices[NOTICE_SPLIT] + w->notices[NOTICE_ROTATED] > 0;
}

/* Detecting a divergence depends on what has reached the journal, and so on how the stream is split. */
static bool has_diverged(const struct mock_env *w)
{
    return has_reassigned(w) || w->notices[NOTICE_HISTORIES] > 0;
}

static enum frame_kind kind_of(uint8_t byte)
{
    return (enum frame_kind)(byte % KINDS);
}

/* A horizon makes the node trim a block to what it has not merged yet. That changes the result only if the peer's
 * blocks contradict each other, as forged ones do. */
static bool has_collected(const struct mock_env *w)
{
    for (uint32_t i = 1; i < replicas_count(w->node->replicas); i++) {
        if (version_collected(replicas_version(w->node->replicas, i)) > 0) return true;
    }
    return false;
}

/* Builds the byte stream from the input. */
static void stream_from(struct bytes input, bool framed, struct buffer *out)
{
    if (!framed) {
        buffer_bytes(out, input);
        return;
    }
    struct reader r = reader_of(input);
    while (reader_left(&r) >= 3) {
        enum frame_kind kind = kind_of(reader_u8(&r));
        size_t len = reader_u16(&r);
        struct bytes body = reader_bytes(&r, len < reader_left(&r) ? len : reader_left(&r));
        struct shared *frame = frame_new(kind, body);
        REQUIRE(frame);
        buffer_bytes(out, bytes_of(frame->ptr, frame->len));
        shared_drop(frame);
    }
}

static bool depends_on_commits(enum frame_kind kind)
{
    return kind == FRAME_DIGEST || kind == FRAME_BLOCK || kind == FRAME_HISTORY || kind == FRAME_STABLE ||
           kind == FRAME_REPLICATED || kind == FRAME_LZ4 || kind == FRAME_STATUS || kind == FRAME_SCRIPTS ||
           kind == FRAME_BARRIER || kind == FRAME_VOTE || kind == FRAME_MEMBERS || kind == FRAME_RANGE_REQUEST ||
           kind == FRAME_RESYNC || kind == FRAME_CHECKPOINT || kind == FRAME_HORIZONS || kind == FRAME_PART ||
           kind == FRAME_FORWARD || kind == FRAME_CLUSTER;
}

/* What the node has sent to the peer by the end of the stream. */
struct replies {
    struct buffer all, independent; /* the latter without those that depend on commits */
};

static void collect_replies(const struct mock_link *l, struct replies *out)
{
    struct frame frame;
    size_t len;
    struct bytes rest = bytes_of(l->sent, l->len);
    for (; rest.len > 0 && frame_read(rest, &frame, &len) == ERR_OK; rest = bytes_of(rest.ptr + len, rest.len - len)) {
        if (frame.kind == FRAME_RELAY) continue; /* a probe reports the bytes received, even of a partial frame */
        buffer_bytes(&out->all, bytes_of(rest.ptr, len));
        if (!depends_on_commits(frame.kind)) buffer_bytes(&out->independent, bytes_of(rest.ptr, len));
    }
}

static struct mock_link *meet_friend(struct mock_env *w)
{
    struct mock_link *l;
    struct hello hello = peer_hello("friend:1", 2);
    REQUIRE(mock_accept(w, &l) == ERR_OK);
    REQUIRE(mock_send_hello(w, l, &hello) == ERR_OK);
    REQUIRE(mock_send(w, l, FRAME_DIGEST, bytes_of("\1", 1)) == ERR_OK);
    return l;
}

/* Also inside a tunnel. In a HELLO the node's name follows the cluster's. */
static bool has_hello_of_friend(struct bytes stream)
{
    const struct bytes names = bytes_of_text(MOCK_CLUSTER "\010friend:1");
    for (size_t at = 0; at + names.len <= stream.len; at++) {
        if (bytes_equal(bytes_of(stream.ptr + at, names.len), names)) return true;
    }
    return false;
}

/* The peer takes part in relaying, and names a member for which it can open tunnels. */
static void offer_relay(struct mock_env *w, struct mock_link *l)
{
    struct buffer body = { 0 };
    options_put(&body, OPTIONS_REQUIRED);
    REQUIRE(mock_send_buffer(w, l, FRAME_RANGE_REQUEST, &body) == ERR_OK);
    member_put(&body, &(struct member_item){ .node = bytes_of_text("p2:1") });
    REQUIRE(mock_send_buffer(w, l, FRAME_MEMBERS, &body) == ERR_OK);
}

static void check_served(struct mock_env *w, struct mock_link *l)
{
    REQUIRE(mock_ping(w, l) == ERR_OK);
    REQUIRE(mock_run_ms(w, 20) == ERR_OK);
    struct frame frame;
    bool served = false;
    while (mock_receive(l, FRAME_BLOCK, &frame)) served |= block_check(frame.body) == ERR_OK;
    REQUIRE(served && l->id != 0);
}

/* The length of the piece without its last frame, if that is incomplete. */
static size_t without_partial_frame(struct bytes piece)
{
    struct frame frame;
    size_t at = 0, len = 0;
    enum err err = ERR_OK;
    while (at < piece.len && (err = frame_read(bytes_of(piece.ptr + at, piece.len - at), &frame, &len)) == ERR_OK)
        at += len;
    return err == ERR_PARTIAL ? at : piece.len;
}

/* FEED_FRAMES makes as many reads as FEED_SPLIT, and each completes the same frames. Some of them are empty. */
static void feed_stream(struct mock_env *w, const struct mock_link *l, enum feeding feed, uint8_t cut,
                        struct bytes stream)
{
    struct cuts cuts;
    cuts_init(&cuts, cut, stream.len);
    for (size_t at = 0; at < stream.len;) {
        const size_t end = feed == FEED_WHOLE ? stream.len : cuts_next(&cuts);
        struct bytes piece = bytes_of(stream.ptr + at, end - at);
        if (feed == FEED_FRAMES && end < stream.len) piece.len = without_partial_frame(piece);
        REQUIRE(mock_bytes(w, l, fence_copy(0, piece)) == ERR_OK);
        at += piece.len;
    }
}

/* The friend keeps talking, since the node drops a silent peer whose writes another peer claims to have. */
static void pass_time(struct mock_env *w, struct mock_link *good)
{
    for (uint32_t i = 0; i < 15; i++) {
        REQUIRE(mock_ping(w, good) == ERR_OK);
        REQUIRE(mock_run_ms(w, 100) == ERR_OK);
    }
}

/* Returns false if the outcome may depend on which frames arrive together: after a divergence, or if the other peer's
 * link closed between two reads. */
static bool run_stream(struct mock_env *w, unsigned how, enum feeding feed, uint8_t cut, struct bytes stream,
                       struct replies *replies)
{
    struct mock_link *good, *l;
    memset(w, 0, sizeof *w);
    w->keeps_closed = true;
    REQUIRE(mock_start(w, NODE_UNDER_TEST, NULL, 1) == ERR_OK);
    static struct script_cache scripts;
    script_cache_flush(&scripts);
    node_share_scripts(w->node, &scripts);
    good = meet_friend(w);
    struct hello hello = peer_hello("bad:1", 3);
    REQUIRE(mock_accept(w, &l) == ERR_OK);
    if (how & HOW_HELLO) REQUIRE(mock_send_hello(w, l, &hello) == ERR_OK);
    if (how & HOW_DIGEST) REQUIRE(mock_send(w, l, FRAME_DIGEST, bytes_of("\1", 1)) == ERR_OK);
    if (how & HOW_RELAY) offer_relay(w, l);
    feed_stream(w, l, feed, cut, stream);
    collect_replies(l, replies);
    if (how & HOW_LATER) pass_time(w, good);
    /* Any member may announce that it has left, and a new process with its name replaces its link. */
    const bool was_forgotten = good->id == 0 && (w->notices[NOTICE_PEER_LEFT] > 0 || has_hello_of_friend(stream));
    if (has_reassigned(w) && !was_forgotten) good = meet_friend(w);
    count_one(w);
    if (!was_forgotten) check_served(w, good);
    const struct view *view;
    REQUIRE(node_view(w->node, w->now_ms, &view) == ERR_OK);
    view_drop(view);
    /* An initial sync starts and ends by what has reached the journal, which depends on how the input is split. */
    w->notices[NOTICE_SYNC_PROGRESS] = w->notices[NOTICE_SYNC_STALLED] = w->notices[NOTICE_SYNC_DONE] = 0;
    /* A tunnel's frames are read after the whole piece that brought them. */
    return !has_diverged(w) && !was_forgotten && tunnels_made(w->node) == 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2) return 0;
    static struct mock_env runs[FEED_COUNT];
    struct mock_env *whole = &runs[FEED_WHOLE], *split = &runs[FEED_SPLIT], *frames = &runs[FEED_FRAMES];
    struct replies replies[FEED_COUNT] = { 0 };
    struct buffer stream = { 0 };
    stream_from(bytes_of(data + 2, size - 2), (data[0] & HOW_FRAMED) != 0, &stream);
    REQUIRE(buffer_end(&stream) == ERR_OK);
    bool is_plain = true;
    for (enum feeding feed = 0; feed < FEED_COUNT; feed++)
        is_plain &= run_stream(&runs[feed], data[0], feed, data[1], buffer_view(&stream), &replies[feed]);
    REQUIRE(bytes_equal(buffer_view(&replies[FEED_FRAMES].all), buffer_view(&replies[FEED_SPLIT].all)));
    REQUIRE(node_state(frames->node) == node_state(split->node));
    REQUIRE(memcmp(frames->notices, split->notices, sizeof split->notices) == 0);
    if (is_plain) {
        REQUIRE(
            bytes_equal(buffer_view(&replies[FEED_WHOLE].independent), buffer_view(&replies[FEED_SPLIT].independent)));
        REQUIRE(has_collected(split) || node_state(whole->node) == node_state(split->node));
        REQUIRE(memcmp(whole->notices, split->notices, sizeof split->notices) == 0);
    }
    for (enum feeding feed = 0; feed < FEED_COUNT; feed++) {
        mock_end(&runs[feed]);
        buffer_release(&replies[feed].all);
        buffer_release(&replies[feed].independent);
    }
    buffer_release(&stream);
    return 0;
}

static void put_frame(struct buffer *out, uint8_t kind, struct bytes body)
{
    if (body.len > UINT16_MAX) body.len = UINT16_MAX;
    buffer_u8(out, kind);
    buffer_u16(out, (uint16_t)body.len);
    buffer_bytes(out, body);
}

static void put_forged(struct random *random, struct buffer *out)
{
    struct buffer body = { 0 };
    enum frame_kind kind = (enum frame_kind)(1 + random_below(random, KINDS - 1));
    if (random_below(random, 3) == 0) kind = random_below(random, 3) == 0 ? FRAME_PART : FRAME_BLOCK;
    if (kind == FRAME_RANGE_REQUEST && random_below(random, 2) == 0)
        options_put(&body, OPTIONS_REQUIRED | (random_u64(random) & UINT16_MAX));
    else
        forge_body(random, kind, &body);
    put_frame(out, (uint8_t)kind, buffer_view(&body));
    buffer_release(&body);
}

/* Copies the frames. Each may be kept, dropped, duplicated, mutated, or preceded by a forged one. */
static void vary(struct random *random, struct bytes frames, struct buffer *out)
{
    struct reader r = reader_of(frames);
    while (reader_left(&r) >= 3) {
        uint8_t kind = reader_u8(&r);
        size_t len = reader_u16(&r);
        struct buffer body = { 0 };
        buffer_bytes(&body, reader_bytes(&r, len < reader_left(&r) ? len : reader_left(&r)));
        uint64_t dice = random_below(random, 16);
        if (dice == 0) put_forged(random, out);
        if (dice == 1) mutate_buffer(&body);
        if (dice != 2) put_frame(out, kind, buffer_view(&body));
        if (dice == 3) put_frame(out, kind, buffer_view(&body));
        buffer_release(&body);
    }
    if (random_below(random, 3) == 0) put_forged(random, out);
}

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t size_max, unsigned seed)
{
    struct random random;
    random_init(&random, seed);
    bool framed = size >= 2 && (data[0] & HOW_FRAMED);
    if (random_below(&random, framed ? 6 : 2) == 0) return LLVMFuzzerMutate(data, size, size_max);
    struct buffer out = { 0 };
    buffer_u8(&out, framed && random_below(&random, 8) > 0 ? data[0] : (uint8_t)(random_u64(&random) | HOW_FRAMED));
    buffer_u8(&out, framed ? data[1] : (uint8_t)random_u64(&random));
    vary(&random, framed ? bytes_of(data + 2, size - 2) : bytes_of(NULL, 0), &out);
    return mutator_finish(&out, data, size_max);
}
