/* SPDX-License-Identifier: Apache-2.0 */
/* Relay forwarding and tunnel admission, with scripted peers. SIM-42 covers whole clusters. */
#include "test/unit/testing.h"

#include "node/context.h"
#include "node/peers/relay.h"
#include "test/unit/node/mock_peer.h"

#define TUNNEL 77u

static struct mock_env w;
static struct mock_link *a, *b;

static struct mock_link *connect_peer(const char *name, uint8_t number)
{
    struct mock_link *l;
    struct buffer body = { 0 };
    assert_ok(mock_connect_peer(&w, name, number, &l));
    options_put(&body, OPTIONS_REQUIRED);
    assert_ok(mock_send_buffer(&w, l, FRAME_RANGE_REQUEST, &body));
    return l;
}

static int set_up(void **state)
{
    (void)state;
    memset(&w, 0, sizeof w);
    assert_ok(mock_start(&w, NODE_UNDER_TEST, NULL, 1));
    a = connect_peer("a:1", 2);
    b = connect_peer("b:1", 3);
    assert_ok(mock_run_ms(&w, 200));
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    mock_end(&w);
    return 0;
}

static void send_message(struct mock_link *l, const char *peer, struct relay_message message)
{
    struct buffer body = { 0 };
    message.peer = member_name_hash(peer);
    relay_message_write(&body, &message);
    assert_ok(mock_send_buffer(&w, l, FRAME_RELAY, &body));
}

static bool receive_message(struct mock_link *l, enum relay_type type, struct relay_message *ret_message)
{
    struct frame frame;
    while (mock_receive(l, FRAME_RELAY, &frame)) {
        assert_ok(relay_message_read(frame.body, ret_message));
        if (ret_message->type == type) return true;
    }
    return false;
}

/* Opens a tunnel through a:1, which reports `origin` as the source. The HELLO names `claimed`. */
static void open_tunnel(const char *origin, const char *claimed, uint64_t offset)
{
    struct buffer body = { 0 };
    const struct hello hello = peer_hello(claimed, 3);
    hello_write(&body, &hello);
    struct shared *frame = frame_new(FRAME_HELLO, buffer_view(&body));
    assert_non_null(frame);
    struct relay_message message = { .type = RELAY_OPEN, .is_last_hop = true, .id = TUNNEL };
    send_message(a, origin, message);
    message = (struct relay_message){ RELAY_DATA, true, 0, TUNNEL, offset, bytes_of(frame->ptr, frame->len) };
    send_message(a, origin, message);
    assert_ok(mock_run_ms(&w, 2));
    shared_drop(frame);
    buffer_release(&body);
}

static struct member *member_b(void)
{
    return &w.node->members.members[membership_find(&w.node->members, bytes_of_text("b:1"))];
}

static void test_the_relay_names_the_origin_itself(void **state)
{
    (void)state;
    struct relay_message message;
    send_message(a, "b:1",
                 (struct relay_message){ .type = RELAY_DATA, .id = TUNNEL, .count = 5, .data = bytes_of("xy", 2) });
    assert_true(receive_message(b, RELAY_DATA, &message));
    assert_true(message.is_last_hop && message.peer == member_name_hash("a:1"));
    assert_true(message.id == TUNNEL && message.count == 5 && bytes_equal(message.data, bytes_of("xy", 2)));
}

static void test_only_members_that_sent_their_options_are_destinations(void **state)
{
    (void)state;
    struct relay_message message;
    struct mock_link *silent;
    assert_ok(mock_connect_peer(&w, "silent:1", 4, &silent));
    for (uint32_t i = 0; i < 2; i++) {
        const char *name = i == 0 ? "silent:1" : "unknown:1";
        send_message(a, name, (struct relay_message){ .type = RELAY_PROBE, .id = 9 });
        assert_true(receive_message(a, RELAY_UNREACHABLE, &message));
        assert_true(message.id == 9 && message.peer == member_name_hash(name));
        send_message(a, name, (struct relay_message){ .type = RELAY_OPEN, .id = TUNNEL });
        assert_true(receive_message(a, RELAY_CLOSE, &message));
    }
    struct frame frame;
    assert_false(mock_receive(silent, FRAME_RELAY, &frame));
}

static void test_nothing_is_forwarded_before_the_handshake(void **state)
{
    (void)state;
    struct relay_message message;
    struct mock_link *unknown;
    assert_ok(mock_accept(&w, &unknown));
    send_message(unknown, "b:1", (struct relay_message){ .type = RELAY_OPEN, .id = TUNNEL });
    assert_false(receive_message(b, RELAY_OPEN, &message));
    assert_int_equal(w.notices[NOTICE_LINK_BROKEN], 1);
}

static void test_a_full_queue_ends_the_tunnel_and_not_the_link(void **state)
{
    (void)state;
    struct relay_message message;
    link_find(w.node, b->id)->outstanding += RELAY_QUEUE_BYTES_MAX;
    send_message(a, "b:1", (struct relay_message){ .type = RELAY_DATA, .id = TUNNEL, .data = bytes_of("x", 1) });
    assert_true(receive_message(a, RELAY_CLOSE, &message));
    assert_false(receive_message(b, RELAY_DATA, &message));
    assert_true(member_has_direct_link(member_b()));
}

static void test_a_tunnel_replaces_the_direct_link(void **state)
{
    (void)state;
    struct relay_message message;
    open_tunnel("b:1", "b:1", 0);
    assert_true(receive_message(a, RELAY_DATA, &message));
    assert_true(!message.is_last_hop && message.peer == member_name_hash("b:1") && message.id == TUNNEL);
    assert_true(member_b()->link != 0 && member_b()->health.is_relayed);
    assert_int_equal(w.notices[NOTICE_LINK_RELAYED], 1);

    send_message(a, "b:1",
                 (struct relay_message){ .type = RELAY_ACK, .is_last_hop = true, .id = TUNNEL, .count = 1u << 20 });
    assert_true(receive_message(a, RELAY_CLOSE, &message)); /* that much was never sent */
}

static void expect_no_tunnel(void)
{
    assert_true(member_has_direct_link(member_b()));
    for (uint32_t i = 0; i < w.node->links_count; i++) assert_false(link_is_tunnel(w.node->links[i]));
    assert_int_equal(w.node->members.members_count, 2);
}

static void test_a_tunnel_admits_only_the_member_that_the_relay_names(void **state)
{
    (void)state;
    open_tunnel("b:1", "unknown:1", 0);
    expect_no_tunnel();
    open_tunnel("unknown:1", "unknown:1", 0);
    expect_no_tunnel();
}

static bool reports_b_unreachable(void)
{
    struct relay_message message;
    send_message(a, "b:1", (struct relay_message){ .type = RELAY_PROBE, .id = 9 });
    return receive_message(a, RELAY_UNREACHABLE, &message);
}

static void test_a_member_that_may_be_running_is_not_reported_unreachable(void **state)
{
    (void)state;
    open_tunnel("b:1", "b:1", 0);
    assert_false(reports_b_unreachable());
    send_message(a, "b:1", (struct relay_message){ .type = RELAY_CLOSE, .is_last_hop = true, .id = TUNNEL });
    assert_int_equal(member_b()->link, 0);
    assert_false(reports_b_unreachable()); /* the node is about to dial it */
    assert_ok(mock_run_ms(&w, 2 * BARRIER_TIMEOUT_MS_DEFAULT));
    assert_true(reports_b_unreachable());
}

static void test_a_gap_ends_a_tunnel(void **state)
{
    (void)state;
    struct relay_message message;
    open_tunnel("b:1", "b:1", 1);
    assert_true(receive_message(a, RELAY_CLOSE, &message));
    expect_no_tunnel();
}

static void test_a_refused_member_gets_no_tunnel(void **state)
{
    (void)state;
    member_b()->health.is_refused = true;
    open_tunnel("b:1", "b:1", 0);
    expect_no_tunnel();
}

static void test_malformed_messages_are_refused(void **state)
{
    (void)state;
    static uint8_t body[26 + RELAY_DATA_BYTES_MAX + 1];
    struct relay_message message;
    assert_ok(relay_message_read(bytes_of(body, sizeof body - 1), &message));
    assert_int_equal(relay_message_read(bytes_of(body, sizeof body), &message), ERR_CORRUPT);
    assert_int_equal(relay_message_read(bytes_of(body, 25), &message), ERR_CORRUPT);
    body[1] = 2;
    assert_int_equal(relay_message_read(bytes_of(body, 26), &message), ERR_CORRUPT);
    body[0] = RELAY_TYPES;
    body[1] = 0;
    assert_int_equal(relay_message_read(bytes_of(body, 26), &message), ERR_CORRUPT);
}

#define RELAY_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        RELAY_TEST(test_the_relay_names_the_origin_itself),
        RELAY_TEST(test_only_members_that_sent_their_options_are_destinations),
        RELAY_TEST(test_nothing_is_forwarded_before_the_handshake),
        RELAY_TEST(test_a_full_queue_ends_the_tunnel_and_not_the_link),
        RELAY_TEST(test_a_tunnel_replaces_the_direct_link),
        RELAY_TEST(test_a_tunnel_admits_only_the_member_that_the_relay_names),
        RELAY_TEST(test_a_member_that_may_be_running_is_not_reported_unreachable),
        RELAY_TEST(test_a_gap_ends_a_tunnel),
        RELAY_TEST(test_a_refused_member_gets_no_tunnel),
        cmocka_unit_test(test_malformed_messages_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
