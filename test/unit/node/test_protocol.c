/* SPDX-License-Identifier: Apache-2.0 */
/* One real node with hostile, old or broken peers. Any input closes at most the sender's link and costs bounded memory,
 * and the node keeps counting and serving the others. */
#include "node/peers/format.h"

#include "node/commit.h"
#include "node/snapshots.h"
#include "sim/shorthands.h"
#include "test/unit/node/protocol_fixture.h"

static uint64_t version_of(struct peer_fixture *s, uint8_t number)
{
    struct id128 id = peer_id(number);
    uint32_t index = replicas_find(s->w.node->replicas, &id);
    return index == REPLICA_NONE ? 0 : replicas_version(s->w.node->replicas, index)->known;
}

static void test_only_hello_is_accepted_before_the_handshake(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    for (int kind = FRAME_REFUSE; kind <= FRAME_REPLICATED; kind++) {
        struct mock_link *l;
        assert_ok(mock_accept(&s->w, &l));
        uint32_t broken = s->w.notices[NOTICE_LINK_BROKEN], refused = s->w.notices[NOTICE_LINK_REFUSED];
        assert_ok(mock_send(&s->w, l, (enum frame_kind)kind, bytes_of("\1\n\xff", 3)));
        assert_true(is_closed(l));
        assert_int_equal(l->len, 0); /* nothing is sent before a hello */
        assert_int_equal(s->w.notices[NOTICE_LINK_BROKEN], broken + (kind != FRAME_REFUSE));
        assert_int_equal(s->w.notices[NOTICE_LINK_REFUSED], refused + (kind == FRAME_REFUSE));
    }
    assert_string_equal(s->w.last[NOTICE_LINK_REFUSED].detail, "???");
    assert_int_equal(s->w.node->members.members_count, 1);
    check_serves(s);
    peer_fixture_free(s);
}

static void test_malformed_body_closes_only_its_link(void **state)
{
    (void)state;
    static const uint8_t zeroes[96];
    /* a ping token from the future */
    static const uint8_t later[] = { 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f };
    const struct {
        enum frame_kind kind;
        struct bytes body;
    } malformed[] = {
        { FRAME_HELLO, bytes_of(zeroes, 60) },
        { FRAME_REFUSE, bytes_of_text("no") },
        { FRAME_PING, bytes_of(NULL, 0) },
        { FRAME_PING, bytes_of(zeroes, 7) },
        { FRAME_PING, bytes_of(zeroes, 8) }, /* no wall clock */
        { FRAME_PING, bytes_of(zeroes, 9) },
        { FRAME_PONG, bytes_of(zeroes, 7) },
        { FRAME_PONG, bytes_of(later, 8) },
        { FRAME_DIGEST, bytes_of(NULL, 0) },
        { FRAME_DIGEST, bytes_of("\2", 1) },
        { FRAME_DIGEST, bytes_of(zeroes, DIGEST_ITEM_BYTES) },
        { FRAME_DIGEST, bytes_of(zeroes, 1 + DIGEST_ITEM_BYTES) },
        { FRAME_BLOCK, bytes_of(NULL, 0) },
        { FRAME_BLOCK, bytes_of(zeroes, BLOCK_HEADER_BYTES) },
        { FRAME_RANGE_REQUEST, bytes_of(zeroes, RANGE_ITEM_BYTES - 1) },
        { FRAME_MEMBERS, bytes_of(zeroes, 17) },
        { FRAME_MEMBERS, bytes_of("\3a:1", 4) },
        { FRAME_ASK, bytes_of(NULL, 0) },
        { FRAME_ASK, bytes_of_text("nobody") },
        { FRAME_HEARD, bytes_of(NULL, 0) },
        { FRAME_HEARD, bytes_of_text("\2a:1") },
        { FRAME_HEARD, bytes_of_text("\1nobody") },
        { FRAME_GOODBYE, bytes_of(zeroes, 1) },
        { FRAME_LEAVE, bytes_of(zeroes, 3) },
        { FRAME_STABLE, bytes_of(zeroes, 15) },
        { FRAME_REPLICATED, bytes_of(zeroes, 23) },
        { FRAME_HORIZONS, bytes_of(zeroes, 23) },
        { FRAME_HORIZONS, bytes_of(zeroes, 24) },
        { FRAME_HISTORY, bytes_of(NULL, 0) },
        { FRAME_HISTORY, bytes_of(zeroes, 42) },
    };
    for (size_t i = 0; i < sizeof malformed / sizeof *malformed; i++) {
        struct peer_fixture *s = peer_fixture_new();
        struct mock_link *l = connect_bad_peer(s);
        assert_ok(mock_send(&s->w, l, malformed[i].kind, malformed[i].body));
        assert_true(is_closed(l));
        assert_int_equal(s->w.notices[NOTICE_LINK_BROKEN], 1);
        assert_string_equal(s->w.last[NOTICE_LINK_BROKEN].node, "bad:1");
        check_serves(s);
        peer_fixture_free(s);
    }
}

static void test_flipped_bit_closes_only_its_link(void **state)
{
    (void)state;
    struct shared *ping = frame_new(FRAME_PING, bytes_of("12345678", 8));
    assert_non_null(ping);
    for (uint32_t bit = 0; bit < 8 * (uint32_t)ping->len; bit++) {
        struct peer_fixture *s = peer_fixture_new();
        struct mock_link *l = connect_bad_peer(s);
        ping->ptr[bit / 8] ^= (uint8_t)(1u << bit % 8);
        assert_ok(mock_bytes(&s->w, l, bytes_of(ping->ptr, ping->len)));
        ping->ptr[bit / 8] ^= (uint8_t)(1u << bit % 8);
        struct frame frame;
        assert_false(mock_receive(l, FRAME_PONG, &frame));
        assert_true(is_closed(l)); /* at once, even if the corrupt length is larger */
        check_serves(s);
        peer_fixture_free(s);
    }
    shared_drop(ping);
}

static void test_a_second_hello_ends_the_link(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct hello hello = peer_hello("bad:1", 3);
    assert_ok(mock_send_hello(&s->w, l, &hello));
    assert_true(is_closed(l));
    assert_string_equal(s->w.last[NOTICE_LINK_BROKEN].detail, "duplicate handshake");
    check_serves(s);
    peer_fixture_free(s);
}

static void expect_refusal(const struct hello *hello, const char *why, bool clone)
{
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l;
    struct frame frame;
    assert_ok(mock_accept(&s->w, &l));
    assert_ok(mock_send_hello(&s->w, l, hello));
    assert_true(is_closed(l));
    assert_true(mock_receive(l, FRAME_REFUSE, &frame));
    assert_int_equal(frame.body.len, strlen(why));
    assert_memory_equal(frame.body.ptr, why, frame.body.len);
    assert_string_equal(s->w.last[NOTICE_LINK_REFUSED].detail, why);
    assert_int_equal(s->w.notices[NOTICE_CLONE], clone);
    check_serves(s);
    peer_fixture_free(s);
}

static void test_refused_peer_gets_the_reason(void **state)
{
    (void)state;
    struct hello hello = peer_hello("bad:1", 3);
    hello.cluster = bytes_of_text("another");
    expect_refusal(&hello, "it belongs to another cluster; check --cluster", false);
    hello = peer_hello("bad:1", 3);
    hello.version = PROTOCOL_VERSION + 1;
    expect_refusal(&hello, "incompatible peer protocol version", false);
    hello = peer_hello("bad:1", 3);
    hello.features = 1u << 7;
    expect_refusal(&hello, "it requires features that this version lacks; upgrade this node", false);
    hello = peer_hello("bad:1", 3);
    hello.reads_scoped = false;
    expect_refusal(&hello, "releases before 0.9.0 cannot join this cluster; upgrade the older node", false);
    hello = peer_hello(NODE_UNDER_TEST, 3);
    expect_refusal(&hello, "another process uses the same node ID; give each node its own --node-id", true);
}

/* Opens a link as a release does: its options come before its digest. */
static struct mock_link *connect_with_options(struct peer_fixture *s, uint64_t options)
{
    const struct hello hello = peer_hello("bad:1", 3);
    struct mock_link *l;
    struct buffer body = { 0 };
    assert_ok(mock_accept(&s->w, &l));
    assert_ok(mock_send_hello(&s->w, l, &hello));
    options_put(&body, options);
    assert_ok(mock_send_buffer(&s->w, l, FRAME_RANGE_REQUEST, &body));
    assert_ok(mock_send(&s->w, l, FRAME_DIGEST, bytes_of("\1", 1)));
    return l;
}

static void test_peers_before_release_0_9_are_refused(void **state)
{
    (void)state;
    const uint64_t options[] = {
        OPTION_GC | 4 | 16 | 128 | 256,                                              /* 0.4.0 */
        OPTION_GC | OPTION_SCRIPTS | 256 | 512 | OPTION_STRICT,                      /* 0.5.0 */
        OPTION_GC | 256 | 512 | 8192 | OPTION_STRICT | OPTION_PAXOS,                 /* 0.6.0 */
        OPTION_GC | 256 | 512 | 8192 | OPTION_STRICT | OPTION_PAXOS | OPTION_VOTERS, /* 0.7.0 */
        OPTION_GC | 256 | 512 | 8192 | 65536 | 131072,                               /* 0.8.0 */
        256 | 512 | 8192 | OPTION_UNSYNCED, /* 0.6.0 and 0.7.0 with --reclaim off */
    };
    for (size_t i = 0; i < sizeof options / sizeof *options; i++) {
        struct peer_fixture *s = peer_fixture_new();
        struct frame frame;
        check_serves(s); /* so that there is an entry to send */
        struct mock_link *l = connect_with_options(s, options[i]);
        assert_true(is_closed(l));
        assert_false(mock_receive(l, FRAME_DIGEST, &frame));
        l->read = 0;
        assert_false(mock_receive(l, FRAME_BLOCK, &frame));
        assert_string_equal(s->w.last[NOTICE_LINK_REFUSED].node, "bad:1");
        assert_string_equal(s->w.last[NOTICE_LINK_REFUSED].detail, FORMAT_REFUSAL);
        check_serves(s);
        peer_fixture_free(s);
    }
}

static void test_an_old_release_is_refused_in_the_handshake_until_it_restarts(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct hello hello = peer_hello("bad:1", 3);
    struct frame frame;
    assert_true(is_closed(connect_with_options(s, 256 | 512)));
    const uint64_t times_up = s->w.notices[NOTICE_PEER_UP];
    for (uint32_t restarts = 0; restarts < 2; restarts++, hello.incarnation_id++) {
        struct mock_link *l;
        assert_ok(mock_accept(&s->w, &l));
        assert_ok(mock_send_hello(&s->w, l, &hello));
        assert_int_equal(is_closed(l), restarts == 0);
        assert_true(mock_receive(l, restarts == 0 ? FRAME_REFUSE : FRAME_HELLO, &frame));
        if (restarts == 0) assert_int_equal(s->w.notices[NOTICE_PEER_UP], times_up);
    }
    peer_fixture_free(s);
}

/* It sends the fewest options while it leaves with --reclaim off. */
static void test_a_peer_of_release_0_9_is_accepted(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const uint64_t options = OPTION_LEAVING | 256 | 512 | 8192 | 65536 | 131072 | 262144 | 524288 | 1u << 24;
    assert_false(is_closed(connect_with_options(s, options)));
    assert_int_equal(s->w.notices[NOTICE_LINK_REFUSED], 0);
    peer_fixture_free(s);
}

static void test_longer_hello_of_a_later_version_is_refused_cleanly(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l;
    struct frame frame;
    struct buffer body = { 0 };
    struct hello hello = peer_hello("later:1", 3);
    hello.version = PROTOCOL_VERSION + 1;
    hello_write(&body, &hello);
    buffer_text(&body, "and some unknown fields");
    assert_ok(mock_accept(&s->w, &l));
    assert_ok(mock_send_buffer(&s->w, l, FRAME_HELLO, &body));
    assert_true(mock_receive(l, FRAME_REFUSE, &frame)); /* a refusal, not a protocol error */
    assert_int_equal(s->w.notices[NOTICE_LINK_BROKEN], 0);
    peer_fixture_free(s);
}

static void test_a_link_to_itself_is_answered_and_closed(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l;
    struct hello hello = peer_hello(NODE_UNDER_TEST, 1);
    hello.incarnation_id = s->w.node->incarnation_id;
    assert_ok(mock_accept(&s->w, &l));
    assert_ok(mock_send_hello(&s->w, l, &hello));
    assert_true(is_closed(l));
    assert_true(l->len > 0); /* a HELLO, so that the dialling end detects it too */
    assert_int_equal(s->w.notices[NOTICE_CLONE] + s->w.notices[NOTICE_LINK_REFUSED], 0);
    peer_fixture_free(s);
}

static void test_invalid_digest_closes_the_link(void **state)
{
    (void)state;
    for (int shape = 0; shape < 3; shape++) {
        struct peer_fixture *s = peer_fixture_new();
        struct mock_link *l = shape == 2 ? NULL : connect_bad_peer(s);
        struct hello hello = peer_hello("bad:1", 3);
        struct buffer body = { 0 };
        if (!l) {
            assert_ok(mock_accept(&s->w, &l));
            assert_ok(mock_send_hello(&s->w, l, &hello));
        }
        digest_begin(&body, false); /* shape 2: incremental before any full digest */
        digest_item(&body, shape == 1 ? (struct id128){ 0 } : peer_id(9), 5, shape == 0 ? 6 : 5);
        assert_ok(mock_send_buffer(&s->w, l, FRAME_DIGEST, &body));
        assert_true(is_closed(l));
        assert_string_equal(s->w.last[NOTICE_LINK_BROKEN].detail, "malformed digest");
        check_serves(s);
        peer_fixture_free(s);
    }
}

static void test_peer_ahead_on_our_replica_is_asked_once_for_its_history(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    for (int times = 0; times < 3; times++) {
        struct buffer body = { 0 };
        digest_begin(&body, true);
        for (uint64_t i = 0; i < 1000; i++) digest_item(&body, peer_id(1), 77 + i, 0);
        assert_ok(mock_send_buffer(&s->w, l, FRAME_DIGEST, &body));
    }
    struct frame frame;
    struct history_item item;
    struct incarnation_history history;
    assert_false(is_closed(l));
    assert_true(mock_receive(l, FRAME_HISTORY, &frame));
    struct reader items = reader_of(frame.body);
    assert_ok(history_item_next(&items, &item, &history));
    struct id128 own = peer_id(1);
    assert_true(id128_equal(&item.replica, &own) && item.asks && item.known == 0);
    incarnations_release(&history);
    assert_false(mock_receive(l, FRAME_HISTORY, &frame));
    check_serves(s); /* a digest alone does not prove divergence */
    peer_fixture_free(s);
}

static void test_peer_blocks_for_the_own_replica_are_ignored(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    check_serves(s);
    uint64_t appended = s->w.appended;
    assert_ok(send_block(s, l, 1, 0, 100));
    assert_ok(send_block(s, l, 1, 1, 100));
    assert_int_equal(value(s, "theirs"), 0);
    assert_int_equal(s->w.appended, appended);
    check_serves(s);
    peer_fixture_free(s);
}

static void test_gap_is_requested_and_duplicates_are_ignored(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct frame frame;
    struct reader items;
    struct range_item item;
    assert_true(mock_receive(l, FRAME_RANGE_REQUEST, &frame)); /* its options */
    assert_ok(send_block(s, l, 3, 0, 10));
    assert_int_equal(version_of(s, 3), 10);
    assert_ok(send_block(s, l, 3, 15, 20));
    assert_int_equal(version_of(s, 3), 10);
    assert_true(mock_receive(l, FRAME_RANGE_REQUEST, &frame));
    assert_ok(range_items_read(frame.body, &items));
    assert_true(range_item_next(&items, &item) && item.kind == RANGE_ITEM_REQUEST);
    assert_int_equal(item.request.from, 10);
    assert_ok(send_block(s, l, 3, 15, 20)); /* the request is not repeated at once */
    assert_false(mock_receive(l, FRAME_RANGE_REQUEST, &frame));
    assert_ok(send_block(s, l, 3, 10, 20));
    assert_int_equal(version_of(s, 3), 20);
    assert_int_equal(value(s, "theirs"), 20);
    uint64_t appended = s->w.appended;
    assert_ok(send_block(s, l, 3, 0, 10));
    assert_ok(send_block(s, l, 3, 10, 20));
    assert_int_equal(s->w.appended, appended);
    assert_ok(send_block(s, l, 3, 5, 25)); /* an overlapping block is accepted */
    assert_int_equal(value(s, "theirs"), 25);
    assert_false(is_closed(l));
    peer_fixture_free(s);
}

static void test_truncated_block_changes_nothing(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct buffer body = { 0 };
    struct block_writer writer;
    struct block_header header = { .kind = BLOCK_DELTA, .replica = peer_id(3), .incarnation_id = 7 };
    struct entry entry = { .seq = 1, .net = 5 };
    block_begin(&writer, &body, &header);
    block_put(&writer, s->w.node->replicas, bytes_of_text("theirs"), &entry);
    block_end(&writer, 1);
    buffer_patch_u32(&body, BLOCK_HEADER_BYTES - 4, 2); /* the count is 2, with 1 entry */
    assert_ok(mock_send_buffer(&s->w, l, FRAME_BLOCK, &body));
    assert_true(is_closed(l));
    assert_int_equal(value(s, "theirs"), 0);
    assert_int_equal(version_of(s, 3), 0);
    check_serves(s);
    peer_fixture_free(s);
}

/* Advances time with both peers alive. Returns how often the node requested the whole replica from l. */
static uint32_t count_full_requests(struct peer_fixture *s, struct mock_link *l, struct id128 replica, uint32_t seconds)
{
    struct frame frame;
    uint32_t asked = 0;
    for (uint32_t i = 0; i < seconds; i++) {
        assert_ok(mock_ping(&s->w, s->good));
        assert_ok(mock_ping(&s->w, l));
        assert_ok(mock_run_ms(&s->w, 1000));
    }
    while (mock_receive(l, FRAME_RANGE_REQUEST, &frame)) {
        struct reader requests;
        struct range_item item;
        assert_ok(range_items_read(frame.body, &requests));
        while (range_item_next(&requests, &item)) {
            asked += item.kind == RANGE_ITEM_REQUEST && id128_equal(&item.request.replica, &replica) &&
                     item.request.from == 0;
        }
    }
    return asked;
}

/* Both nodes have the same version of a dead owner's replica, but different fingerprints. On a slow link the repair
 * takes minutes. */
static void test_repair_in_progress_is_not_requested_again(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct buffer body = { 0 };
    const uint8_t dead = 9;
    assert_ok(send_block(s, l, dead, 0, 4));
    struct digest_item item = {
        .replica = peer_id(dead), .known = 4, .durable = 4, .incarnation_id = 7, .fingerprint = 12345
    };
    digest_begin(&body, false);
    digest_put(&body, &item);
    assert_ok(mock_send_buffer(&s->w, l, FRAME_DIGEST, &body));
    assert_int_equal(count_full_requests(s, l, peer_id(dead), 20), 1);
    for (uint64_t seq = 1; seq <= 3; seq++) {
        assert_ok(send_block(s, l, dead, seq - 1, seq));
        assert_int_equal(count_full_requests(s, l, peer_id(dead), 20), 0);
    }
    assert_ok(send_block(s, l, dead, 3, 4)); /* the last block; the fingerprints still differ */
    assert_int_equal(count_full_requests(s, l, peer_id(dead), 20), 1);
    peer_fixture_free(s);
}

/* Otherwise the next local reset would name both, and neither the peers nor this node's recovery could decode it. */
static void test_replica_id_that_collides_with_a_provenance_id_is_refused(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const struct id128 good = peer_id(2), own = peer_id(1);
    const struct id128 colliding[] = { provenance_item_id(&good, 7), provenance_item_id(&own, 7) };
    assert_ok(send_block(s, s->good, 2, 0, 2));
    for (size_t i = 0; i < 2; i++) {
        struct mock_link *l = connect_bad_peer(s);
        struct buffer body = { 0 };
        struct block_writer writer;
        const struct block_header header = { .kind = BLOCK_DELTA, .replica = colliding[i], .incarnation_id = 7 };
        block_begin(&writer, &body, &header);
        block_put(&writer, s->w.node->replicas, bytes_of_text("theirs"), &(struct entry){ .seq = 5, .net = 5 });
        block_end(&writer, 5);
        assert_ok(mock_send_buffer(&s->w, l, FRAME_BLOCK, &body));
        assert_true(is_closed(l));
        assert_int_equal(value(s, "theirs"), 2);
    }
    check_serves(s);
    peer_fixture_free(s);
}

/* On a slow link, each repetition would queue the whole answer again. */
static void test_an_unanswered_request_is_repeated_ever_less_often(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct buffer body = { 0 };
    digest_begin(&body, false);
    digest_item(&body, peer_id(9), 4, 4);
    assert_ok(mock_send_buffer(&s->w, l, FRAME_DIGEST, &body));
    assert_in_range(count_full_requests(s, l, peer_id(9), 15), 3, 4);
    assert_in_range(count_full_requests(s, l, peer_id(9), 24), 1, 3);
    peer_fixture_free(s);
}

static void test_each_peer_gets_a_full_digest_in_turn(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct frame frame;
    for (uint64_t seq = 1; seq <= 30; seq++) {
        assert_ok(send_block(s, l, 9, seq - 1, seq));
        while (mock_receive(s->good, FRAME_DIGEST, &frame)) continue;
        (void)count_full_requests(s, l, peer_id(9), 3); /* two rounds of gossip at least */
        assert_true(mock_receive(s->good, FRAME_DIGEST, &frame));
    }
    peer_fixture_free(s);
}

/* Recovery would replay the reassignment on its own result. */
static void test_no_snapshot_starts_between_a_reassignment_and_its_record(void **state)
{
    (void)state;
    for (int is_held = 0; is_held < 2; is_held++) {
        struct peer_fixture *s = peer_fixture_new();
        struct node *n = s->w.node;
        struct actions actions = { 0 };
        n->actions = &actions;
        if (is_held) commit_hold_reassignment(n, n->own, 0, 0);
        assert_false(n->failed);
        snapshots_journal_size(n, UINT64_MAX, 0);
        assert_int_equal(snapshots_is_running(n), !is_held);
        actions_release(&actions);
        peer_fixture_free(s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_hello_is_accepted_before_the_handshake),
        cmocka_unit_test(test_malformed_body_closes_only_its_link),
        cmocka_unit_test(test_flipped_bit_closes_only_its_link),
        cmocka_unit_test(test_a_second_hello_ends_the_link),
        cmocka_unit_test(test_refused_peer_gets_the_reason),
        cmocka_unit_test(test_peers_before_release_0_9_are_refused),
        cmocka_unit_test(test_an_old_release_is_refused_in_the_handshake_until_it_restarts),
        cmocka_unit_test(test_a_peer_of_release_0_9_is_accepted),
        cmocka_unit_test(test_longer_hello_of_a_later_version_is_refused_cleanly),
        cmocka_unit_test(test_a_link_to_itself_is_answered_and_closed),
        cmocka_unit_test(test_invalid_digest_closes_the_link),
        cmocka_unit_test(test_peer_ahead_on_our_replica_is_asked_once_for_its_history),
        cmocka_unit_test(test_peer_blocks_for_the_own_replica_are_ignored),
        cmocka_unit_test(test_gap_is_requested_and_duplicates_are_ignored),
        cmocka_unit_test(test_truncated_block_changes_nothing),
        cmocka_unit_test(test_repair_in_progress_is_not_requested_again),
        cmocka_unit_test(test_replica_id_that_collides_with_a_provenance_id_is_refused),
        cmocka_unit_test(test_an_unanswered_request_is_repeated_ever_less_often),
        cmocka_unit_test(test_each_peer_gets_a_full_digest_in_turn),
        cmocka_unit_test(test_no_snapshot_starts_between_a_reassignment_and_its_record),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
