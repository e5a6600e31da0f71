/* SPDX-License-Identifier: Apache-2.0 */
/* One real node among peers that are hostile, old or broken: whatever one of them says ends at most its own link, costs
 * bounded memory, and the node goes on counting and serving the others. */
#include "node/peers/format.h"

#include "node/commit.h"
#include "node/snapshots.h"
#include "test/unit/node/protocol_stage.h"

static uint64_t known_of(struct stage *s, uint8_t number)
{
    struct id128 id = peer_id(number);
    uint32_t index = replicas_find(s->w.node->replicas, &id);
    return index == REPLICA_NONE ? 0 : replicas_version(s->w.node->replicas, index)->known;
}

static void test_nothing_but_hello_is_understood_before_hello(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    for (int kind = FRAME_REFUSE; kind <= FRAME_REPLICATED; kind++) {
        struct lone_link *l;
        assert_ok(lone_accept(&s->w, &l));
        uint32_t broken = s->w.notices[NOTICE_LINK_BROKEN], refused = s->w.notices[NOTICE_LINK_REFUSED];
        assert_ok(lone_say(&s->w, l, (enum frame_kind)kind, bytes_of("\1\n\xff", 3)));
        assert_true(is_over(l));
        assert_int_equal(l->len, 0); /* strangers are told nothing */
        assert_int_equal(s->w.notices[NOTICE_LINK_BROKEN], broken + (kind != FRAME_REFUSE));
        assert_int_equal(s->w.notices[NOTICE_LINK_REFUSED], refused + (kind == FRAME_REFUSE));
    }
    assert_string_equal(s->w.last[NOTICE_LINK_REFUSED].detail, "???");
    assert_int_equal(s->w.node->members.members_count, 1);
    check_serves(s);
    stage_free(s);
}

static void test_a_frame_that_is_damaged_inside_ends_its_link_alone(void **state)
{
    (void)state;
    static const uint8_t zeroes[96];
    static const uint8_t later[] = { 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f }; /* a token of the future */
    const struct {
        enum frame_kind kind;
        struct bytes body;
    } damaged[] = {
        { FRAME_HELLO, bytes_of(zeroes, 60) },
        { FRAME_REFUSE, bytes_of_text("no") },
        { FRAME_PING, bytes_of(NULL, 0) },
        { FRAME_PING, bytes_of(zeroes, 7) },
        { FRAME_PING, bytes_of(zeroes, 9) },
        { FRAME_PONG, bytes_of(zeroes, 7) },
        { FRAME_PONG, bytes_of(later, 8) },
        { FRAME_DIGEST, bytes_of(NULL, 0) },
        { FRAME_DIGEST, bytes_of("\2", 1) },
        { FRAME_DIGEST, bytes_of(zeroes, DIGEST_ITEM_BYTES) },
        { FRAME_DIGEST, bytes_of(zeroes, 1 + DIGEST_ITEM_BYTES) },
        { FRAME_BLOCK, bytes_of(NULL, 0) },
        { FRAME_BLOCK, bytes_of(zeroes, BLOCK_HEADER_BYTES) },
        { FRAME_RANGE_REQUEST, bytes_of(zeroes, RANGE_REQUEST_BYTES - 1) },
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
    for (size_t i = 0; i < sizeof damaged / sizeof *damaged; i++) {
        struct stage *s = stage_new();
        struct lone_link *l = enemy(s);
        assert_ok(lone_say(&s->w, l, damaged[i].kind, damaged[i].body));
        assert_true(is_over(l));
        assert_int_equal(s->w.notices[NOTICE_LINK_BROKEN], 1);
        assert_string_equal(s->w.last[NOTICE_LINK_BROKEN].node, "bad:1");
        check_serves(s);
        stage_free(s);
    }
}

static void test_what_is_damaged_outside_a_frame_ends_its_link_alone(void **state)
{
    (void)state;
    struct shared *ping = frame_new(FRAME_PING, bytes_of("12345678", 8));
    assert_non_null(ping);
    for (uint32_t bit = 0; bit < 8 * (uint32_t)ping->len; bit++) {
        struct stage *s = stage_new();
        struct lone_link *l = enemy(s);
        ping->ptr[bit / 8] ^= (uint8_t)(1u << bit % 8);
        assert_ok(lone_bytes(&s->w, l, bytes_of(ping->ptr, ping->len)));
        ping->ptr[bit / 8] ^= (uint8_t)(1u << bit % 8);
        struct frame frame;
        assert_false(lone_hears(l, FRAME_PONG, &frame));
        assert_true(is_over(l)); /* at once, also where a longer body is promised */
        check_serves(s);
        stage_free(s);
    }
    shared_drop(ping);
}

static void test_a_second_hello_ends_the_link(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    struct hello hello = peer_hello("bad:1", 3);
    assert_ok(lone_say_hello(&s->w, l, &hello));
    assert_true(is_over(l));
    assert_string_equal(s->w.last[NOTICE_LINK_BROKEN].detail, "duplicate handshake");
    check_serves(s);
    stage_free(s);
}

static void expect_refusal(const struct hello *hello, const char *why, bool clone)
{
    struct stage *s = stage_new();
    struct lone_link *l;
    struct frame frame;
    assert_ok(lone_accept(&s->w, &l));
    assert_ok(lone_say_hello(&s->w, l, hello));
    assert_true(is_over(l));
    assert_true(lone_hears(l, FRAME_REFUSE, &frame));
    assert_int_equal(frame.body.len, strlen(why));
    assert_memory_equal(frame.body.ptr, why, frame.body.len);
    assert_string_equal(s->w.last[NOTICE_LINK_REFUSED].detail, why);
    assert_int_equal(s->w.notices[NOTICE_CLONE], clone);
    check_serves(s);
    stage_free(s);
}

static void test_who_may_not_talk_hears_why(void **state)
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
    expect_refusal(&hello, "releases before 0.4.0 cannot join this cluster; upgrade the older node", false);
    hello = peer_hello(LONE_NAME, 3);
    expect_refusal(&hello, "another process uses the same node ID; give each node its own --node-id", true);
}

static void test_a_peer_that_cannot_read_format_4_is_refused(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    struct buffer body = { 0 };
    options_put(&body, OPTION_GC);
    assert_ok(lone_say_buffer(&s->w, l, FRAME_RANGE_REQUEST, &body));
    assert_true(is_over(l));
    assert_string_equal(s->w.last[NOTICE_LINK_REFUSED].node, "bad:1");
    assert_string_equal(s->w.last[NOTICE_LINK_REFUSED].detail, FORMAT_REFUSAL);
    check_serves(s);
    stage_free(s);
}

static void test_a_later_version_may_say_more_in_its_hello(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l;
    struct frame frame;
    struct buffer body = { 0 };
    struct hello hello = peer_hello("later:1", 3);
    hello.version = PROTOCOL_VERSION + 1;
    hello_write(&body, &hello);
    buffer_text(&body, "and what we cannot know");
    assert_ok(lone_accept(&s->w, &l));
    assert_ok(lone_say_buffer(&s->w, l, FRAME_HELLO, &body));
    assert_true(lone_hears(l, FRAME_REFUSE, &frame)); /* a reason, not "damaged" */
    assert_int_equal(s->w.notices[NOTICE_LINK_BROKEN], 0);
    stage_free(s);
}

static void test_a_link_to_itself_is_answered_and_closed(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l;
    struct hello hello = peer_hello(LONE_NAME, 1);
    hello.incarnation_id = s->w.node->incarnation_id;
    assert_ok(lone_accept(&s->w, &l));
    assert_ok(lone_say_hello(&s->w, l, &hello));
    assert_true(is_over(l));
    assert_true(l->len > 0); /* a HELLO, from which the dialling end learns the same */
    assert_int_equal(s->w.notices[NOTICE_CLONE] + s->w.notices[NOTICE_LINK_REFUSED], 0);
    stage_free(s);
}

static void test_a_digest_that_cannot_be_ends_the_link(void **state)
{
    (void)state;
    for (int shape = 0; shape < 3; shape++) {
        struct stage *s = stage_new();
        struct lone_link *l = shape == 2 ? NULL : enemy(s);
        struct hello hello = peer_hello("bad:1", 3);
        struct buffer body = { 0 };
        if (!l) {
            assert_ok(lone_accept(&s->w, &l));
            assert_ok(lone_say_hello(&s->w, l, &hello));
        }
        digest_begin(&body, false); /* shape 2: changes of a digest that was never told */
        digest_item(&body, shape == 1 ? (struct id128){ 0 } : peer_id(9), 5, shape == 0 ? 6 : 5);
        assert_ok(lone_say_buffer(&s->w, l, FRAME_DIGEST, &body));
        assert_true(is_over(l));
        assert_string_equal(s->w.last[NOTICE_LINK_BROKEN].detail, "malformed digest");
        check_serves(s);
        stage_free(s);
    }
}

static void test_a_peer_that_knows_more_of_us_than_we_do_is_asked_once_for_its_trail(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    for (int times = 0; times < 3; times++) {
        struct buffer body = { 0 };
        digest_begin(&body, true);
        for (uint64_t i = 0; i < 1000; i++) digest_item(&body, peer_id(1), 77 + i, 0);
        assert_ok(lone_say_buffer(&s->w, l, FRAME_DIGEST, &body));
    }
    struct frame frame;
    struct reader items;
    struct history_item item;
    struct incarnation_history trail;
    assert_false(is_over(l));
    assert_true(lone_hears(l, FRAME_HISTORY, &frame));
    reader_init(&items, frame.body);
    assert_ok(history_item_next(&items, &item, &trail));
    struct id128 own = peer_id(1);
    assert_true(id128_equal(&item.replica, &own) && item.asks && item.known == 0);
    incarnations_release(&trail);
    assert_false(lone_hears(l, FRAME_HISTORY, &frame));
    check_serves(s); /* a claim alone proves nothing */
    stage_free(s);
}

static void test_nobody_else_writes_our_entries(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    check_serves(s);
    uint64_t appended = s->w.appended;
    assert_ok(say_block(s, l, 1, 0, 100));
    assert_ok(say_block(s, l, 1, 1, 100));
    assert_int_equal(value(s, "theirs"), 0);
    assert_int_equal(s->w.appended, appended);
    check_serves(s);
    stage_free(s);
}

static void test_a_gap_is_asked_for_and_what_is_old_is_ignored(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    struct frame frame;
    struct reader items;
    struct range_request want;
    assert_true(lone_hears(l, FRAME_RANGE_REQUEST, &frame)); /* its options */
    assert_ok(say_block(s, l, 3, 0, 10));
    assert_int_equal(known_of(s, 3), 10);
    assert_ok(say_block(s, l, 3, 15, 20));
    assert_int_equal(known_of(s, 3), 10);
    assert_true(lone_hears(l, FRAME_RANGE_REQUEST, &frame));
    assert_ok(range_requests_read(frame.body, &items));
    assert_true(range_request_next(&items, &want));
    assert_int_equal(want.from, 10);
    assert_ok(say_block(s, l, 3, 15, 20)); /* impatience is not answered */
    assert_false(lone_hears(l, FRAME_RANGE_REQUEST, &frame));
    assert_ok(say_block(s, l, 3, 10, 20));
    assert_int_equal(known_of(s, 3), 20);
    assert_int_equal(value(s, "theirs"), 20);
    uint64_t appended = s->w.appended;
    assert_ok(say_block(s, l, 3, 0, 10));
    assert_ok(say_block(s, l, 3, 10, 20));
    assert_int_equal(s->w.appended, appended);
    assert_ok(say_block(s, l, 3, 5, 25)); /* one that begins in what is known goes on */
    assert_int_equal(value(s, "theirs"), 25);
    assert_false(is_over(l));
    stage_free(s);
}

static void test_a_block_that_does_not_end_well_changes_nothing(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    struct buffer body = { 0 };
    struct block_writer writer;
    struct block_header head = { .kind = BLOCK_DELTA, .replica = peer_id(3), .incarnation_id = 7 };
    struct entry entry = { .seq = 1, .net = 5 };
    block_begin(&writer, &body, &head);
    block_put(&writer, s->w.node->replicas, bytes_of_text("theirs"), &entry);
    block_end(&writer, 1);
    buffer_patch_u32(&body, BLOCK_HEADER_BYTES - 4, 2); /* it says two entries and holds one */
    assert_ok(lone_say_buffer(&s->w, l, FRAME_BLOCK, &body));
    assert_true(is_over(l));
    assert_int_equal(value(s, "theirs"), 0);
    assert_int_equal(known_of(s, 3), 0);
    check_serves(s);
    stage_free(s);
}

/* Both peers stay alive. How often the node asked l for all of that replica. */
static uint32_t asks_in(struct stage *s, struct lone_link *l, struct id128 replica, uint32_t seconds)
{
    struct frame frame;
    uint32_t asked = 0;
    for (uint32_t i = 0; i < seconds; i++) {
        assert_ok(lone_say(&s->w, s->good, FRAME_PING, bytes_of("12345678", 8)));
        assert_ok(lone_say(&s->w, l, FRAME_PING, bytes_of("12345678", 8)));
        assert_ok(lone_run_ms(&s->w, 1000));
    }
    while (lone_hears(l, FRAME_RANGE_REQUEST, &frame)) {
        struct reader wants;
        struct range_request want;
        assert_ok(range_requests_read(frame.body, &wants));
        while (range_request_next(&wants, &want)) asked += id128_equal(&want.replica, &replica) && want.from == 0;
    }
    return asked;
}

/* Both know as much of a dead owner's replica, and not the same. On a slow link the answer takes minutes. */
static void test_what_is_on_its_way_to_mend_a_replica_is_not_asked_for_again(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    struct buffer body = { 0 };
    const uint8_t dead = 9;
    assert_ok(say_block(s, l, dead, 0, 4));
    struct digest_item item = {
        .replica = peer_id(dead), .known = 4, .durable = 4, .incarnation_id = 7, .fingerprint = 12345
    };
    digest_begin(&body, false);
    digest_put(&body, &item);
    assert_ok(lone_say_buffer(&s->w, l, FRAME_DIGEST, &body));
    assert_int_equal(asks_in(s, l, peer_id(dead), 20), 1);
    for (uint64_t seq = 1; seq <= 3; seq++) {
        assert_ok(say_block(s, l, dead, seq - 1, seq));
        assert_int_equal(asks_in(s, l, peer_id(dead), 20), 0);
    }
    assert_ok(say_block(s, l, dead, 3, 4)); /* the last, and they differ still */
    assert_int_equal(asks_in(s, l, peer_id(dead), 20), 1);
    stage_free(s);
}

/* Else the next reset here names both, and nobody can read that: no peer, nor this node when it starts again. */
static void test_a_replica_with_the_id_of_anothers_step_is_refused(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    const struct id128 good = peer_id(2), own = peer_id(1);
    const struct id128 made_up[] = { provenance_item_id(&good, 7), provenance_item_id(&own, 7) };
    assert_ok(say_block(s, s->good, 2, 0, 2));
    for (size_t i = 0; i < 2; i++) {
        struct lone_link *l = enemy(s);
        struct buffer body = { 0 };
        struct block_writer writer;
        const struct block_header head = { .kind = BLOCK_DELTA, .replica = made_up[i], .incarnation_id = 7 };
        block_begin(&writer, &body, &head);
        block_put(&writer, s->w.node->replicas, bytes_of_text("theirs"), &(struct entry){ .seq = 5, .net = 5 });
        block_end(&writer, 5);
        assert_ok(lone_say_buffer(&s->w, l, FRAME_BLOCK, &body));
        assert_true(is_over(l));
        assert_int_equal(value(s, "theirs"), 2);
    }
    check_serves(s);
    stage_free(s);
}

/* On a slow link, each repetition would queue the whole answer again. */
static void test_an_unanswered_request_is_repeated_ever_less_often(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    struct buffer body = { 0 };
    digest_begin(&body, false);
    digest_item(&body, peer_id(9), 4, 4);
    assert_ok(lone_say_buffer(&s->w, l, FRAME_DIGEST, &body));
    assert_in_range(asks_in(s, l, peer_id(9), 15), 3, 4);
    assert_in_range(asks_in(s, l, peer_id(9), 24), 1, 3);
    stage_free(s);
}

static void test_each_peer_gets_a_full_digest_in_turn(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    struct frame frame;
    for (uint64_t seq = 1; seq <= 30; seq++) {
        assert_ok(say_block(s, l, 9, seq - 1, seq));
        while (lone_hears(s->good, FRAME_DIGEST, &frame)) continue;
        (void)asks_in(s, l, peer_id(9), 3); /* two rounds of gossip at least */
        assert_true(lone_hears(s->good, FRAME_DIGEST, &frame));
    }
    stage_free(s);
}

/* Recovery would replay the reassignment on its own result. */
static void test_no_snapshot_starts_between_a_reassignment_and_its_record(void **state)
{
    (void)state;
    for (int is_held = 0; is_held < 2; is_held++) {
        struct stage *s = stage_new();
        struct node *n = s->w.node;
        struct actions actions = { 0 };
        n->actions = &actions;
        if (is_held) assert_ok(commit_hold_reassignment(n, n->own, 0, 0));
        snapshots_journal_size(n, UINT64_MAX, 0);
        assert_int_equal(snapshots_is_running(n), !is_held);
        actions_release(&actions);
        stage_free(s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nothing_but_hello_is_understood_before_hello),
        cmocka_unit_test(test_a_frame_that_is_damaged_inside_ends_its_link_alone),
        cmocka_unit_test(test_what_is_damaged_outside_a_frame_ends_its_link_alone),
        cmocka_unit_test(test_a_second_hello_ends_the_link),
        cmocka_unit_test(test_who_may_not_talk_hears_why),
        cmocka_unit_test(test_a_peer_that_cannot_read_format_4_is_refused),
        cmocka_unit_test(test_a_later_version_may_say_more_in_its_hello),
        cmocka_unit_test(test_a_link_to_itself_is_answered_and_closed),
        cmocka_unit_test(test_a_digest_that_cannot_be_ends_the_link),
        cmocka_unit_test(test_a_peer_that_knows_more_of_us_than_we_do_is_asked_once_for_its_trail),
        cmocka_unit_test(test_nobody_else_writes_our_entries),
        cmocka_unit_test(test_a_gap_is_asked_for_and_what_is_old_is_ignored),
        cmocka_unit_test(test_a_block_that_does_not_end_well_changes_nothing),
        cmocka_unit_test(test_what_is_on_its_way_to_mend_a_replica_is_not_asked_for_again),
        cmocka_unit_test(test_a_replica_with_the_id_of_anothers_step_is_refused),
        cmocka_unit_test(test_an_unanswered_request_is_repeated_ever_less_often),
        cmocka_unit_test(test_each_peer_gets_a_full_digest_in_turn),
        cmocka_unit_test(test_no_snapshot_starts_between_a_reassignment_and_its_record),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
