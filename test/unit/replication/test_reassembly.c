/* SPDX-License-Identifier: Apache-2.0 */
/* Blocks that do not end at a commit boundary wait for the one that does. */
#include "test/unit/node/protocol_fixture.h"

#define WRITER 9
#define ENTRIES_PER_BLOCK 2u

/* The delta (from, from + 4] of WRITER, with the counters c<from + 2> and c<from + 3>. boundary 0: not a part. */
static void send_part(struct peer_fixture *s, struct mock_link *l, uint64_t from, uint64_t boundary)
{
    struct buffer body = { 0 };
    struct block_writer w;
    if (boundary > 0) buffer_u64(&body, boundary);
    if (boundary > 0) buffer_u8(&body, FRAME_BLOCK);
    block_begin(&w, &body,
                &(struct block_header){ BLOCK_DELTA, peer_id(WRITER), .incarnation_id = 1,
                                        .prev_incarnation_id = from > 0, .from = from });
    for (uint64_t seq = from + 2; seq < from + 2 + ENTRIES_PER_BLOCK; seq++) {
        char name[24];
        const size_t len = (size_t)snprintf(name, sizeof name, "c%u", (unsigned)seq);
        block_put_plain(&w, bytes_of(name, len), &(struct entry){ .seq = seq, .net = 1 });
    }
    block_end(&w, from + 4);
    assert_ok(mock_send_buffer(&s->w, l, boundary > 0 ? FRAME_PART : FRAME_BLOCK, &body));
}

static void expect_merged(const struct peer_fixture *s, uint64_t to)
{
    const struct id128 id = peer_id(WRITER);
    const struct replicas *replicas = node_replicas(s->w.node);
    assert_int_equal(replicas_version(replicas, replicas_find(replicas, &id))->known, to);
    assert_int_equal(keyspace_count(node_keyspace(s->w.node)), to / 4 * ENTRIES_PER_BLOCK);
}

static void test_parts_are_merged_at_the_highest_boundary_in_one_append(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const uint64_t appended = s->w.node->commits.appended;
    send_part(s, s->good, 0, 8);
    send_part(s, s->good, 4, 16);
    send_part(s, s->good, 8, 0); /* a commit as it was journaled */
    expect_merged(s, 0);
    assert_int_equal(s->w.node->commits.appended, appended);
    send_part(s, s->good, 12, 0);
    expect_merged(s, 16);
    peer_fixture_free(s);
}

static void test_parts_are_dropped_when_the_sender_starts_again_or_skips_one(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    send_part(s, s->good, 0, 12);
    send_part(s, s->good, 8, 0);
    expect_merged(s, 0);
    send_part(s, s->good, 0, 12);
    send_part(s, s->good, 0, 8);
    send_part(s, s->good, 4, 0);
    expect_merged(s, 8);
    peer_fixture_free(s);
}

static void test_a_node_that_is_far_behind_merges_each_part_until_the_boundary(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    s->w.node->config.held_bytes_max = BLOCK_HEADER_BYTES + 20;
    send_part(s, s->good, 0, 16);
    expect_merged(s, 0);
    for (uint64_t from = 4; from < 16; from += 4) {
        send_part(s, s->good, from, from < 12 ? 16 : 0);
        expect_merged(s, from + 4);
    }
    send_part(s, s->good, 16, 24);
    expect_merged(s, 16);
    peer_fixture_free(s);
}

static void test_a_slow_transfer_makes_progress_but_one_pause_is_waited_out(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    send_part(s, s->good, 0, 16);
    assert_ok(mock_run_ms(&s->w, HELD_MS_MAX_DEFAULT + 1));
    send_part(s, s->good, 4, 16);
    expect_merged(s, 0);
    assert_ok(mock_run_ms(&s->w, HELD_MS_MAX_DEFAULT / 2));
    send_part(s, s->good, 8, 16);
    expect_merged(s, 12);
    peer_fixture_free(s);
}

static void test_a_malformed_part_closes_the_link(void **state)
{
    (void)state;
    static const uint8_t nested[] = { 9, 0, 0, 0, 0, 0, 0, 0, FRAME_PART };
    for (size_t len = sizeof nested - 1; len <= sizeof nested; len++) {
        struct peer_fixture *s = peer_fixture_new();
        assert_ok(mock_send(&s->w, s->good, FRAME_PART, bytes_of(nested, len)));
        assert_true(s->good->closing || s->good->id == 0);
        peer_fixture_free(s);
    }
}

static void test_a_large_commit_is_sent_in_parts(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct keyspace *k = node_keyspace(s->w.node);
    struct frame frame;
    for (uint32_t i = 0; i < LINK_WINDOW_BYTES / 16; i++) { /* too large to be sent as one frame */
        char text[32];
        const struct bytes name = bytes_of(text, (size_t)snprintf(text, sizeof text, "views:%08u", i));
        assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &(struct read_result){ 0 }));
    }
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_DIRTY }));
    assert_ok(mock_run_ms(&s->w, BURST_INTERVAL_MS));
    assert_true(mock_receive(s->good, FRAME_PART, &frame));
    peer_fixture_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_parts_are_merged_at_the_highest_boundary_in_one_append),
        cmocka_unit_test(test_parts_are_dropped_when_the_sender_starts_again_or_skips_one),
        cmocka_unit_test(test_a_node_that_is_far_behind_merges_each_part_until_the_boundary),
        cmocka_unit_test(test_a_slow_transfer_makes_progress_but_one_pause_is_waited_out),
        cmocka_unit_test(test_a_malformed_part_closes_the_link),
        cmocka_unit_test(test_a_large_commit_is_sent_in_parts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
