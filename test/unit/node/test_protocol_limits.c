/* SPDX-License-Identifier: Apache-2.0 */
/* Bounds on the memory, dials and replies that a peer can cause, and allocation failures in the node. */
#include "sim/shorthands.h"
#include "test/unit/node/protocol_fixture.h"

static uint64_t input_bytes(const struct node *n)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < n->links_count; i++) bytes += n->links[i]->peering.input.cap;
    return bytes;
}

static void test_member_count_is_capped(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    char name[32];
    for (int frame = 0; frame < 12; frame++) {
        struct buffer body = { 0 };
        for (int i = 0; i < 1000; i++) {
            int len = snprintf(name, sizeof name, "made-up-%d:1", frame * 1000 + i);
            member_put(&body, &(struct member_item){ .node = bytes_of(name, (size_t)len) });
        }
        assert_ok(mock_send_buffer(&s->w, l, FRAME_MEMBERS, &body));
        assert_ok(mock_ping(&s->w, s->good));
    }
    const struct membership *m = &s->w.node->members;
    assert_int_equal(m->members_count, MEMBERS_MAX);
    assert_true(m->members_cap <= 2 * MEMBERS_MAX && m->contacts_count <= CONTACTS_MAX);
    uint32_t dials = s->w.dials;
    assert_ok(mock_run_ms(&s->w, 2500));
    assert_in_range(s->w.dials - dials, 1, 4 * DIALS_PER_SECOND_MAX);
    check_serves(s);
    struct mock_link *late;
    struct frame frame;
    assert_ok(mock_connect_peer(&s->w, "late:1", 5, &late));
    assert_true(mock_receive(late, FRAME_REFUSE, &frame));
    assert_true(bytes_equal(frame.body, bytes_of_text("the cluster has too many members")));
    peer_fixture_free(s);
}

static void test_huge_range_request_is_answered_once(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    for (int i = 0; i < 20; i++) check_serves(s);
    assert_ok(send_block(s, l, 3, 0, 10));
    struct buffer body = { 0 };
    for (uint32_t i = 0; i < FRAME_BODY_BYTES_MAX / RANGE_ITEM_BYTES; i++) {
        struct range_request request = { .replica = peer_id((uint8_t)(i % 4)),
                                         .from = i % 3 == 0 ? UINT64_MAX - i : i % 7 };
        if (i % 5 == 0) request.replica.bytes[9] = (uint8_t)i; /* an unknown replica */
        range_request_put(&body, &request);
    }
    size_t before = l->len;
    assert_ok(mock_send_buffer(&s->w, l, FRAME_RANGE_REQUEST, &body));
    assert_ok(mock_run_ms(&s->w, 1000));
    assert_in_range(l->len - before, 1, 10000);
    assert_false(is_closed(l));
    check_serves(s);
    peer_fixture_free(s);
}

static void test_bytes_may_come_one_by_one(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l;
    struct hello hello = peer_hello("slow:1", 4);
    struct buffer body = { 0 }, stream = { 0 };
    hello_write(&body, &hello);
    struct shared *frames[2] = { frame_new(FRAME_HELLO, buffer_view(&body)),
                                 frame_new(FRAME_DIGEST, bytes_of("\1", 1)) };
    for (int i = 0; i < 2; i++) {
        assert_non_null(frames[i]);
        buffer_bytes(&stream, bytes_of(frames[i]->ptr, frames[i]->len));
        shared_drop(frames[i]);
    }
    buffer_release(&body);
    assert_ok(mock_accept(&s->w, &l));
    for (size_t i = 0; i < stream.len; i++) assert_ok(mock_bytes(&s->w, l, bytes_of(stream.ptr + i, 1)));
    buffer_release(&stream);
    assert_ok(send_block(s, l, 4, 0, 6));
    assert_int_equal(value(s, "theirs"), 6);
    check_serves(s);
    peer_fixture_free(s);
}

static void test_silent_handshakes_are_capped_and_time_out(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *links[200];
    uint32_t open = 0;
    for (int i = 0; i < 200; i++) {
        assert_ok(mock_accept(&s->w, &links[i]));
        open += !is_closed(links[i]);
    }
    assert_int_equal(open, HANDSHAKES_MAX);
    check_serves(s);
    for (int i = 0; i < 7; i++) {
        assert_ok(mock_ping(&s->w, s->good));
        assert_ok(mock_run_ms(&s->w, 500));
    }
    assert_int_equal(s->w.node->links_count, 1);
    struct mock_link *late; /* there is room for others again */
    assert_ok(mock_connect_peer(&s->w, "late:1", 5, &late));
    assert_false(is_closed(late));
    check_serves(s);
    peer_fixture_free(s);
}

static void test_long_frame_is_not_buffered_before_the_handshake(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    static uint8_t bytes[FRAME_HEADER_BYTES + (3u << 20)];
    frame_seal(bytes, FRAME_BLOCK, bytes_of(bytes + FRAME_HEADER_BYTES, sizeof bytes - FRAME_HEADER_BYTES));
    const size_t prefix = 3 * HANDSHAKE_BYTES_MAX; /* only this prefix is sent */
    uint32_t closed = 0;
    for (int i = 0; i < 100; i++) {
        struct mock_link *l;
        assert_ok(mock_accept(&s->w, &l));
        for (size_t at = 0; at < prefix && !is_closed(l); at += 1000)
            assert_ok(mock_bytes(&s->w, l, bytes_of(bytes + at, prefix - at < 1000 ? prefix - at : 1000)));
        closed += is_closed(l);
    }
    assert_int_equal(closed, 100);
    assert_true(input_bytes(s->w.node) < 100000);
    struct mock_link *member = connect_bad_peer(s); /* long frames are allowed after the handshake */
    assert_ok(mock_bytes(&s->w, member, bytes_of(bytes, prefix)));
    assert_false(is_closed(member));
    check_serves(s);
    peer_fixture_free(s);
}

static void test_replies_to_a_peer_that_does_not_read_are_bounded(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    l->stalled = true;
    for (int i = 0; i < 40000; i++) {
        assert_ok(mock_ping(&s->w, l));
        assert_ok(mock_send(&s->w, l, FRAME_ASK, bytes_of_text("somebody:1")));
    }
    assert_false(is_closed(l));
    assert_true(l->unread <= LINK_ANSWERS_BYTES_MAX + 1000);
    check_serves(s);
    l->stalled = false; /* replies resume once it reads */
    assert_ok(mock_ping(&s->w, l));
    size_t before = l->len;
    assert_ok(mock_ping(&s->w, l));
    assert_true(l->len > before);
    peer_fixture_free(s);
}

static void test_link_closes_when_too_much_output_is_unread(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    l->stalled = true;
    l->unread += LINK_UNREAD_BYTES_MAX; /* as if sent */
    link_find(s->w.node, l->id)->outstanding += LINK_UNREAD_BYTES_MAX + 1;
    assert_ok(mock_run_ms(&s->w, 200));
    assert_true(is_closed(l));
    check_serves(s);
    peer_fixture_free(s);
}

/* Digests name 65,535 replicas; then comes a block whose entry names more. Nothing of it may reach the journal. */
static void test_more_replicas_than_fit_end_the_link_that_names_them(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct id128 id = { { 0xdd } };
    struct buffer body = { 0 };
    digest_begin(&body, true);
    for (uint32_t i = replicas_count(s->w.node->replicas); i <= REPLICAS_MAX; i++) {
        memcpy(id.bytes + 1, &i, sizeof i);
        digest_item(&body, id, 0, 0);
    }
    assert_ok(mock_send_buffer(&s->w, l, FRAME_DIGEST, &body));
    assert_false(is_closed(l));
    assert_int_equal(replicas_count(s->w.node->replicas), REPLICAS_MAX + 1);
    struct replicas *more;
    uint32_t foreign;
    assert_ok(replicas_new(&more));
    struct id128 unknown = { { 0xcc } };
    assert_ok(replicas_intern(more, &unknown, &foreign));
    struct block_writer writer;
    struct block_header header = { .kind = BLOCK_DELTA, .replica = id, .incarnation_id = 7 };
    struct replica_baseline baseline = { .replica = foreign, .baseline = { 4, 4 } };
    struct extras extras = { .add_seq = 1, .baselines = { .items = &baseline, .count = 1 } };
    struct entry entry = { .seq = 1, .net = 5, .extras = &extras };
    block_begin(&writer, &body, &header);
    block_put(&writer, more, bytes_of_text("theirs"), &entry);
    block_end(&writer, 1);
    uint64_t appended = s->w.appended;
    assert_ok(block_check(buffer_view(&body)));
    assert_ok(mock_send_buffer(&s->w, l, FRAME_BLOCK, &body));
    assert_true(is_closed(l));
    assert_string_equal(s->w.last[NOTICE_LINK_BROKEN].detail, "too many replicas");
    assert_int_equal(s->w.appended, appended);
    replicas_free(more);
    check_serves(s);
    peer_fixture_free(s);
}

/* --- Allocation failures --- */

/* Delivers one side's unread output to the other. */
static enum err exchange(struct mock_link *out, struct mock_env *to, struct mock_link *in)
{
    size_t start = out->read;
    out->read = out->len;
    return out->len > start ? mock_bytes(to, in, bytes_of(out->sent + start, out->len - start)) : ERR_OK;
}

static enum err two_nodes_meet(struct mock_env *a, struct mock_env *b)
{
    enum err err = mock_start(a, "a:1", "b:1", 1);
    if (err == ERR_OK) err = mock_start(b, "b:1", NULL, 2);
    if (err != ERR_OK) return err;
    if (a->dials != 1) return ERR_INVALID;
    struct mock_link *in, *out = &a->links[0];
    err = mock_event(a, (struct event){ .kind = EVENT_LINK_UP, .as.link = { .link = out->id } });
    if (err == ERR_OK) err = mock_accept(b, &in);
    for (int i = 0; err == ERR_OK && i < 100; i++) {
        if (i < 90) err = count_one(a, "from a");
        if (err == ERR_OK && i < 90) err = count_one(b, i % 2 ? "from b" : "from a");
        if (err == ERR_OK) err = mock_run_ms(a, 20);
        if (err == ERR_OK) err = exchange(out, b, in);
        if (err == ERR_OK) err = mock_run_ms(b, 20);
        if (err == ERR_OK) err = exchange(in, a, out);
    }
    return err;
}

static int64_t value_of(struct mock_env *w, const char *name)
{
    struct keyspace *k = node_keyspace(w->node);
    struct bytes bytes = bytes_of_text(name);
    struct read_result reading;
    keyspace_get(k, keyspace_hash(k, bytes), bytes, &reading);
    return reading.value;
}

static enum err run_two_nodes(void *context)
{
    struct mock_env *both = context;
    memset(both, 0, 2 * sizeof *both);
    enum err err = two_nodes_meet(&both[0], &both[1]);
    for (int i = 0; err == ERR_OK && i < 2; i++) {
        assert_int_equal(value_of(&both[i], "from a"), 135);
        assert_int_equal(value_of(&both[i], "from b"), 45);
    }
    mock_end(&both[0]);
    mock_end(&both[1]);
    return err;
}

/* The backlog tolerates a failed allocation by evicting positions, and a merge by taking its slow path. */
static void test_step_reports_any_allocation_failure(void **state)
{
    (void)state;
    struct mock_env *both = calloc(2, sizeof *both);
    assert_non_null(both);
    assert_true(each_allocation_fails(run_two_nodes, both) > 1000);
    free(both);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_member_count_is_capped),
        cmocka_unit_test(test_huge_range_request_is_answered_once),
        cmocka_unit_test(test_bytes_may_come_one_by_one),
        cmocka_unit_test(test_silent_handshakes_are_capped_and_time_out),
        cmocka_unit_test(test_long_frame_is_not_buffered_before_the_handshake),
        cmocka_unit_test(test_replies_to_a_peer_that_does_not_read_are_bounded),
        cmocka_unit_test(test_link_closes_when_too_much_output_is_unread),
        cmocka_unit_test(test_more_replicas_than_fit_end_the_link_that_names_them),
        cmocka_unit_test(test_step_reports_any_allocation_failure),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
