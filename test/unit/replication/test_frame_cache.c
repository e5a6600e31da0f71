/* SPDX-License-Identifier: Apache-2.0 */
/* How a node sends its own entries to peers that keep up: as unchanged commits or merged, and compressed. */
#include "test/unit/node/protocol_fixture.h"

#include "keyspace/feed.h"

/* For its private state. */
#include "node/replication/frame_cache.c" /* NOLINT(bugprone-suspicious-include) */

#define NAMES 300u /* enough for a commit to be sent unmerged */

static void commit_names(struct mock_env *w, uint32_t first, uint32_t count)
{
    struct keyspace *k = node_keyspace(w->node);
    for (uint32_t i = first; i < first + count; i++) {
        char text[32];
        struct read_result reading;
        const struct bytes name = bytes_of(text, (size_t)snprintf(text, sizeof text, "views:%08u", i));
        assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &reading));
    }
    assert_ok(mock_event(w, (struct event){ .kind = EVENT_DIRTY }));
}

/* Sends a first entry, so that later ones wait for the next burst. */
static struct peer_fixture *peer_fixture_busy(struct mock_link **ret_other)
{
    struct peer_fixture *s = peer_fixture_new();
    struct buffer body = { 0 };
    assert_ok(mock_connect_peer(&s->w, "other:1", 3, ret_other));
    options_put(&body, OPTIONS_REQUIRED);
    assert_ok(mock_send_buffer(&s->w, *ret_other, FRAME_RANGE_REQUEST, &body));
    assert_ok(mock_run_ms(&s->w, BURST_INTERVAL_MS));
    assert_ok(count_one(&s->w, "first"));
    s->good->read = s->good->len;
    (*ret_other)->read = (*ret_other)->len;
    return s;
}

static struct block_header header_of(struct bytes block)
{
    struct block_reader r;
    assert_ok(block_check(block));
    assert_ok(block_open(&r, block));
    return r.header;
}

static void test_commits_of_different_counters_are_sent_unmerged(void **state)
{
    (void)state;
    struct mock_link *other;
    struct peer_fixture *s = peer_fixture_busy(&other);
    struct frame one, two;
    for (uint32_t i = 0; i < 3; i++) commit_names(&s->w, i * NAMES, NAMES);
    assert_ok(mock_run_ms(&s->w, BURST_INTERVAL_MS));
    for (uint32_t i = 0; i < 3; i++) {
        assert_true(mock_receive(s->good, FRAME_BLOCK, &one) && mock_receive(other, FRAME_BLOCK, &two));
        assert_int_equal(header_of(one.body).from, 1 + i * NAMES);
        assert_int_equal(header_of(one.body).count, NAMES);
        assert_true(bytes_equal(one.body, two.body));
    }
    assert_int_equal(s->w.node->frame_cache->count, 0); /* frames sent to all peers are evicted */
    peer_fixture_free(s);
}

static void test_a_small_commit_among_large_ones_does_not_have_them_merged(void **state)
{
    (void)state;
    struct mock_link *other;
    struct peer_fixture *s = peer_fixture_busy(&other);
    struct frame frame;
    const uint32_t counts[] = { NAMES, 1, NAMES, NAMES };
    for (uint32_t i = 0; i < 4; i++) commit_names(&s->w, i * NAMES, counts[i]);
    assert_ok(mock_run_ms(&s->w, BURST_INTERVAL_MS));
    for (uint32_t i = 0; i < 4; i++) {
        assert_true(mock_receive(other, FRAME_BLOCK, &frame));
        assert_int_equal(header_of(frame.body).count, counts[i]);
    }
    peer_fixture_free(s);
}

static void expect_merged(bool is_watched)
{
    struct mock_link *other;
    struct peer_fixture *s = peer_fixture_busy(&other);
    if (is_watched) assert_ok(feed_start(keyspace_feed(node_keyspace(s->w.node))));
    struct frame first, compressed;
    struct buffer expanded = { 0 };
    for (uint32_t i = 0; i < 3; i++) commit_names(&s->w, 0, NAMES);
    assert_ok(mock_run_ms(&s->w, BURST_INTERVAL_MS));
    assert_true(mock_receive(s->good, FRAME_LZ4, &first) && mock_receive(other, FRAME_LZ4, &compressed));
    assert_true(bytes_equal(first.body, compressed.body));
    assert_ok(frame_expand(compressed.body, &expanded));
    assert_int_equal(header_of(buffer_view(&expanded)).to, 1 + 3 * NAMES);
    assert_int_equal(header_of(buffer_view(&expanded)).count, NAMES);
    assert_true(2 * compressed.body.len < expanded.len);
    buffer_release(&expanded);
    peer_fixture_free(s);
}

static void test_commits_of_the_same_counters_are_merged_and_compressed(void **state)
{
    (void)state;
    expect_merged(false);
    expect_merged(true); /* watchers disable the fast path */
}

/* A peer that sends a new range request may have a different history from the one that the frames were cached for. */
static void test_range_request_bypasses_the_frame_cache(void **state)
{
    (void)state;
    struct mock_link *other;
    struct peer_fixture *s = peer_fixture_busy(&other);
    struct buffer body = { 0 };
    struct frame frame;
    commit_names(&s->w, 0, NAMES);
    commit_names(&s->w, 0, 1);
    range_request_put(&body, &(struct range_request){
                                 .replica = peer_id(1), .from = 1, .incarnation_id = s->w.node->incarnation_id });
    assert_ok(mock_send_buffer(&s->w, other, FRAME_RANGE_REQUEST, &body));
    assert_ok(mock_run_ms(&s->w, BURST_INTERVAL_MS));
    assert_true(mock_receive(other, FRAME_BLOCK, &frame));
    assert_int_equal(header_of(frame.body).to, 2 + NAMES); /* merged, not the cached first commit */
    peer_fixture_free(s);
}

static void test_a_peer_that_stops_reading_costs_a_bounded_amount_and_misses_nothing(void **state)
{
    (void)state;
    const uint32_t commits = 2 * FRAME_CACHE_FRAMES_MAX;
    struct mock_link *other;
    struct peer_fixture *s = peer_fixture_busy(&other);
    struct frame frame;
    other->stalled = true;
    for (uint32_t i = 0; i < commits; i++) {
        commit_names(&s->w, i * 2 * NAMES, 2 * NAMES);
        assert_ok(mock_run_ms(&s->w, 1));
        assert_true(s->w.node->frame_cache->bytes <= FRAME_CACHE_BYTES_MAX);
    }
    other->stalled = false;
    assert_ok(mock_run_ms(&s->w, 10 * BURST_INTERVAL_MS));
    uint64_t version = 1, entries = 0;
    for (; mock_receive(other, FRAME_BLOCK, &frame); version = header_of(frame.body).to) {
        assert_int_equal(header_of(frame.body).from, version);
        entries += header_of(frame.body).count;
    }
    assert_int_equal(entries, commits * 2 * NAMES);
    peer_fixture_free(s);
}

static void test_under_async_each_sync_is_followed_by_its_burst_at_once(void **state)
{
    (void)state;
    struct mock_link *other;
    struct peer_fixture *s = peer_fixture_busy(&other);
    struct frame frame;
    commit_names(&s->w, 0, NAMES);
    assert_false(mock_receive(other, FRAME_BLOCK, &frame));
    s->w.node->config.durability_sync = false;
    commit_names(&s->w, NAMES, NAMES);
    assert_true(mock_receive(other, FRAME_BLOCK, &frame));
    peer_fixture_free(s);
}

static void test_node_that_was_alone_has_no_backlog_and_sends_everything(void **state)
{
    (void)state;
    struct peer_fixture *s = calloc(1, sizeof *s);
    struct frame frame;
    uint64_t entries = 0;
    assert_non_null(s);
    assert_ok(mock_start(&s->w, NODE_UNDER_TEST, NULL, 1));
    commit_names(&s->w, 0, NAMES);
    assert_null(sync_of(s->w.node, s->w.node->own)->backlog.positions);
    assert_ok(mock_connect_peer(&s->w, "good:1", 2, &s->good));
    assert_ok(mock_run_ms(&s->w, 10 * BURST_INTERVAL_MS));
    while (mock_receive(s->good, FRAME_BLOCK, &frame)) entries += header_of(frame.body).count;
    assert_int_equal(entries, NAMES);
    check_serves(s);
    peer_fixture_free(s);
}

/* --- Compressed frames that come in --- */

static struct shared *compressed_block(void)
{
    struct buffer body = { 0 };
    struct block_writer writer;
    block_begin(&writer, &body,
                &(struct block_header){ .kind = BLOCK_DELTA, .replica = peer_id(2), .incarnation_id = 7 });
    for (uint32_t i = 1; i <= NAMES; i++) {
        char text[32];
        block_put_plain(&writer, bytes_of(text, (size_t)snprintf(text, sizeof text, "theirs:%u", i)),
                        &(struct entry){ .seq = i, .net = i });
    }
    block_end(&writer, NAMES);
    struct shared *frame = frame_new(FRAME_BLOCK, buffer_view(&body));
    assert_non_null(frame);
    struct shared *compressed = frame_compress(frame);
    assert_true(compressed && compressed != frame);
    shared_drop(frame);
    buffer_release(&body);
    return compressed;
}

static struct bytes body_of(const struct shared *frame)
{
    return bytes_of(frame->ptr + FRAME_HEADER_BYTES, frame->len - FRAME_HEADER_BYTES);
}

static void test_compressed_block_is_applied_and_a_truncated_one_closes_its_link(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *bad = connect_bad_peer(s);
    struct shared *frame = compressed_block();
    assert_ok(mock_send(&s->w, bad, FRAME_LZ4, bytes_of(body_of(frame).ptr, body_of(frame).len - 1)));
    assert_true(is_closed(bad));
    assert_int_equal(value(s, "theirs:7"), 0);
    assert_ok(mock_send(&s->w, s->good, FRAME_LZ4, body_of(frame)));
    assert_int_equal(value(s, "theirs:7"), 7);
    check_serves(s);
    shared_drop(frame);
    peer_fixture_free(s);
}

static void test_compressed_block_with_a_wrong_length_is_rejected(void **state)
{
    (void)state;
    struct shared *frame = compressed_block();
    struct buffer out = { 0 };
    for (size_t len = 0; len < body_of(frame).len; len++) {
        struct fenced truncated = fenced_copy(bytes_of(body_of(frame).ptr, len));
        assert_err(frame_expand(truncated.bytes, &out), ERR_CORRUPT);
        fenced_release(&truncated);
    }
    const uint64_t right = little_endian_load(body_of(frame).ptr, 4);
    const uint64_t wrong[] = { 0, right - 1, right + 1, FRAME_LZ4_BYTES_MAX + 1, UINT32_MAX };
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        little_endian_store(frame->ptr + FRAME_HEADER_BYTES, wrong[i], 4);
        assert_err(frame_expand(body_of(frame), &out), ERR_CORRUPT);
    }
    assert_int_equal(out.len, 0);
    assert_true(out.cap <= FRAME_LZ4_BYTES_MAX);
    buffer_release(&out);
    shared_drop(frame);
}

static enum err round_trip(void *plain)
{
    struct buffer out = { 0 };
    struct shared *compressed = frame_compress(plain);
    const enum err err = compressed ? frame_expand(body_of(compressed), &out) : ERR_NOMEM;
    if (err == ERR_OK) assert_true(bytes_equal(buffer_view(&out), body_of(plain)));
    buffer_release(&out);
    shared_drop(compressed);
    return err;
}

static void test_compression_skips_unsuitable_frames_and_reports_allocation_failure(void **state)
{
    (void)state;
    static uint8_t bytes[FRAME_LZ4_BYTES_MAX + 1];
    struct random random;
    random_init(&random, 1);
    for (size_t i = 0; i < 1000; i++) bytes[i] = (uint8_t)random_below(&random, 256);
    const struct bytes bodies[] = { { bytes, 1000 },
                                    { bytes + 1000, FRAME_LZ4_BYTES_MIN - 1 },
                                    { bytes, sizeof bytes } };
    for (size_t i = 0; i < sizeof bodies / sizeof *bodies; i++) {
        struct shared *frame = frame_new(FRAME_BLOCK, bodies[i]), *same = frame_compress(frame);
        assert_ptr_equal(same, frame);
        shared_drop(same);
        shared_drop(frame);
    }
    struct shared *longest = frame_new(FRAME_BLOCK, bytes_of(bytes, FRAME_LZ4_BYTES_MAX));
    assert_true(each_allocation_fails(round_trip, longest) >= 3);
    shared_drop(longest);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_commits_of_different_counters_are_sent_unmerged),
        cmocka_unit_test(test_a_small_commit_among_large_ones_does_not_have_them_merged),
        cmocka_unit_test(test_commits_of_the_same_counters_are_merged_and_compressed),
        cmocka_unit_test(test_range_request_bypasses_the_frame_cache),
        cmocka_unit_test(test_a_peer_that_stops_reading_costs_a_bounded_amount_and_misses_nothing),
        cmocka_unit_test(test_under_async_each_sync_is_followed_by_its_burst_at_once),
        cmocka_unit_test(test_node_that_was_alone_has_no_backlog_and_sends_everything),
        cmocka_unit_test(test_compressed_block_is_applied_and_a_truncated_one_closes_its_link),
        cmocka_unit_test(test_compressed_block_with_a_wrong_length_is_rejected),
        cmocka_unit_test(test_compression_skips_unsuitable_frames_and_reports_allocation_failure),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
