/* SPDX-License-Identifier: Apache-2.0 */
/* One real node, and peers that show it a divergent history of its own replica or another's. Checks what the node
 * sends, accepts and reassigns, and when. Reassignment never changes a value. */
#include "test/unit/replication/divergence_fixture.h"

static void expect_no_history(struct mock_link *l)
{
    struct history_item item;
    uint64_t incarnation_id;
    assert_false(receive_history(l, &item, &incarnation_id));
}

static void test_rolled_back_node_moves_to_a_new_id(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct frame frame;
    struct hello hello;
    assert_ok(count_one(&s->w, "ours"));
    assert_ok(count_one(&s->w, "ours"));
    send_digest_entry(s, l,
                      (struct digest_item){ .replica = peer_id(1), .known = 5, .durable = 5, .incarnation_id = OTHER });
    expect_history(l, peer_id(1), 2, 0, true);
    expect_own(s, peer_id(1));
    send_history(s, l, &(struct history_item){ .replica = peer_id(1), .known = 5 },
                 (struct incarnations){ { { 0, OTHER } }, 1, 1 });
    expect_own(s, reassigned_id(1, MINE));
    assert_int_equal(s->w.notices[NOTICE_ROLLBACK], 1);
    assert_int_equal(s->w.last[NOTICE_ROLLBACK].number, 0); /* the last common seq */
    assert_true(is_closed(l) && is_closed(s->good));
    assert_int_equal(value(s, "ours"), 2);
    assert_int_equal(version_of(s, peer_id(1)), 0);
    assert_int_equal(version_of(s, reassigned_id(1, MINE)), 2);
    assert_int_equal(s->w.append_of[RECORD_REASSIGNMENT], s->w.append_of[RECORD_IDENTITY]);
    assert_int_equal(s->w.node->syncs[s->w.node->own].backlog.cap_max, BACKLOG_OWN_BASE);

    assert_ok(mock_connect_peer(&s->w, "bad:1", THEIRS, &l)); /* links reconnect under the new id */
    assert_true(mock_receive(l, FRAME_HELLO, &frame));
    assert_ok(hello_read(frame.body, &hello));
    expect_own(s, hello.replica);
    assert_true(mock_receive(l, FRAME_BLOCK, &frame)); /* the writes of this incarnation */
    struct block_reader reader;
    assert_ok(block_open(&reader, frame.body));
    expect_own(s, reader.header.replica);
    assert_true(reader.header.from == 0 && reader.header.to == 2 && reader.header.incarnation_id == MINE);
    send_entry(s, l, (struct block_spec){ peer_id(1), 0, 5, 0, OTHER, 0, 1, "ours" }); /* the lost writes return */
    assert_int_equal(value(s, "ours"), 2 + 5);
    assert_ok(count_one(&s->w, "ours"));
    assert_int_equal(value(s, "ours"), 2 + 5 + 1);
    assert_int_equal(version_of(s, reassigned_id(1, MINE)), 3);
    peer_fixture_free(s);
}

/* New writes are refused while pending writes, acknowledged or not, reach the disk. */
static void test_reassignment_drains_pending_writes_and_fences_new_ones(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_env *w = &s->w;
    struct mock_link *l = connect_bad_peer(s);
    struct keyspace *k = node_keyspace(w->node);
    struct bytes name = bytes_of_text("ours");
    struct read_result reading;
    struct buffer body = { 0 };
    struct incarnation_history history = { 0 };
    assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &reading));
    assert_ok(mock_step(w, (struct event){ .kind = EVENT_DIRTY })); /* appended, but not synced */
    assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &reading));
    assert_ok(incarnations_extend(&history, 0, OTHER));
    history_item_put(&body, &(struct history_item){ .replica = peer_id(1), .known = 5 }, &history);
    incarnations_release(&history);
    struct shared *frame = frame_new(FRAME_HISTORY, buffer_view(&body));
    assert_non_null(frame);
    struct event event = { .kind = EVENT_LINK_BYTES, .as.link = { .link = l->id } };
    event.as.link.bytes = bytes_of(frame->ptr, frame->len);
    assert_ok(mock_step(w, event));
    shared_drop(frame);
    buffer_release(&body);
    assert_err(keyspace_add(k, keyspace_hash(k, name), name, 1, &reading), ERR_FENCED);
    expect_own(s, peer_id(1));
    assert_int_equal(w->append_of[RECORD_REASSIGNMENT], 0);
    uint64_t writes = w->append_of[RECORD_OWN];
    assert_ok(mock_event(w, (struct event){ .kind = EVENT_TICK }));
    expect_own(s, reassigned_id(1, MINE));
    assert_int_equal(w->append_of[RECORD_OWN], writes + 1); /* the second increment, still under the old id */
    assert_true(w->append_of[RECORD_REASSIGNMENT] > writes + 1);
    assert_int_equal(value(s, "ours"), 2);
    assert_int_equal(version_of(s, reassigned_id(1, MINE)), 2);
    assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &reading));
    assert_int_equal(reading.value, 3);
    peer_fixture_free(s);
}

/* The node learns of a divergent history of its own replica while a transaction is open. */
static struct peer_fixture *diverge_during_work(void)
{
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    assert_ok(count_one(&s->w, "ours"));
    keyspace_begin_work(node_keyspace(s->w.node));
    send_history(s, l, &(struct history_item){ .replica = peer_id(1), .known = 5 },
                 (struct incarnations){ { { 0, OTHER } }, 0, 0 });
    return s;
}

/* Other writes are refused by then, but the transaction must finish to stay atomic. */
static void test_reassignment_waits_for_an_open_transaction(void **state)
{
    (void)state;
    struct peer_fixture *s = diverge_during_work();
    struct keyspace *k = node_keyspace(s->w.node);
    assert_err(count_one(&s->w, "ours"), ERR_FENCED);
    keyspace_begin_section(k, LOCKS_ALL);
    assert_ok(count_one(&s->w, "ours"));
    keyspace_end_section(k, LOCKS_ALL);
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_TICK }));
    expect_own(s, peer_id(1));
    keyspace_end_work(k);
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_TICK }));
    expect_own(s, reassigned_id(1, MINE));
    assert_ok(count_one(&s->w, "ours"));
    assert_int_equal(value(s, "ours"), 3);
    peer_fixture_free(s);
}

/* For example a FLUSHALL of millions of counters, or a transaction that scans all keys many times. */
static void test_long_work_does_not_keep_writes_fenced(void **state)
{
    (void)state;
    struct peer_fixture *s = diverge_during_work();
    struct keyspace *k = node_keyspace(s->w.node);
    int counted = 1;
    for (int i = 0; i < 600; i++) {
        assert_ok(mock_run_ms(&s->w, 100));
        counted += count_one(&s->w, "ours") == ERR_OK;
    }
    assert_true(counted > 500);
    keyspace_end_work(k);
    assert_ok(mock_run_ms(&s->w, 3000));
    expect_own(s, reassigned_id(1, MINE));
    assert_ok(count_one(&s->w, "ours"));
    assert_int_equal(value(s, "ours"), counted + 1);
    peer_fixture_free(s);
}

/* A write that is not synced yet may already be on a copy of the disk. */
static void test_peer_that_has_an_unsynced_write_proves_no_divergence(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct keyspace *k = node_keyspace(s->w.node);
    struct bytes name = bytes_of_text("ours");
    struct read_result reading;
    assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &reading));
    assert_ok(mock_step(&s->w, (struct event){ .kind = EVENT_DIRTY }));
    struct buffer body = { 0 };
    struct incarnation_history history = { 0 };
    assert_ok(incarnations_extend(&history, 0, MINE));
    history_item_put(&body, &(struct history_item){ .replica = peer_id(1), .known = 1, .asks = true }, &history);
    incarnations_release(&history);
    assert_ok(mock_send_buffer(&s->w, l, FRAME_HISTORY, &body));
    expect_own(s, peer_id(1));
    assert_false(is_closed(l));
    peer_fixture_free(s);
}

static void test_divergence_within_an_incarnation_starts_a_new_one(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    assert_ok(count_one(&s->w, "ours"));
    assert_ok(count_one(&s->w, "ours"));
    send_history(s, l, &(struct history_item){ .replica = peer_id(1), .known = 5 },
                 (struct incarnations){ { { 0, MINE }, { 2, OTHER } }, 3, 3 });
    assert_true(s->w.node->incarnation_id != MINE);
    expect_own(s, reassigned_id(1, s->w.node->incarnation_id));
    assert_int_equal(version_of(s, peer_id(1)), 2); /* the common prefix */
    assert_int_equal(s->w.node->own_seq, 0);
    assert_int_equal(value(s, "ours"), 2);
    assert_ok(mock_connect_peer(&s->w, "bad:1", THEIRS, &l));
    send_entry(s, l, (struct block_spec){ peer_id(1), 2, 5, 0, OTHER, MINE, 3, "ours" });
    assert_int_equal(value(s, "ours"), 5);
    assert_ok(count_one(&s->w, "ours"));
    assert_int_equal(value(s, "ours"), 6);
    peer_fixture_free(s);
}

static void test_request_from_a_divergent_history_gets_the_history_only(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = two_incarnations(s, 1);
    struct range_request request = { .replica = peer_id(THEIRS), .from = 2, .incarnation_id = OTHER };
    struct buffer body = { 0 };
    struct frame frame;
    range_request_put(&body, &request);
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_RANGE_REQUEST, &body));
    expect_history(s->good, peer_id(THEIRS), 4, 0, true);
    assert_ok(mock_run_ms(&s->w, 50));
    assert_false(mock_receive(s->good, FRAME_BLOCK, &frame));
    request.incarnation_id = 7;
    range_request_put(&body, &request);
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_RANGE_REQUEST, &body));
    assert_ok(mock_run_ms(&s->w, 50));
    assert_true(mock_receive(s->good, FRAME_BLOCK, &frame));
    assert_false(is_closed(l) || is_closed(s->good));
    peer_fixture_free(s);
}

static void test_divergent_block_is_refused_and_answered_with_the_history(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = two_incarnations(s, 1);
    uint64_t appended = s->w.appended;
    send_digest_entry(
        s, l, (struct digest_item){ .replica = peer_id(THEIRS), .known = 9, .durable = 9, .incarnation_id = OTHER });
    send_entry(s, l, (struct block_spec){ peer_id(THEIRS), 4, 9, 0, OTHER, OTHER, 1, "theirs" });
    expect_history(l, peer_id(THEIRS), 4, 0, true);
    send_entry(s, l, (struct block_spec){ peer_id(THEIRS), 4, 9, 0, OTHER, OTHER, 1, "theirs" });
    expect_no_history(l); /* rate-limited */
    assert_int_equal(value(s, "theirs"), 4);
    assert_int_equal(s->w.appended, appended);
    assert_ok(mock_run_ms(&s->w, 1000));
    send_entry(s, l, (struct block_spec){ peer_id(THEIRS), 2, 9, 0, 7, 7, 1, "theirs" }); /* lacks incarnation 8 */
    expect_history(l, peer_id(THEIRS), 4, 0, true);
    send_entry(s, l, (struct block_spec){ peer_id(THEIRS), 4, 9, 0, 9, 8, 1, "theirs" });
    assert_int_equal(value(s, "theirs"), 9);
    peer_fixture_free(s);
}

static void test_provisional_incarnation_at_the_divergence_is_reassigned(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = two_incarnations(s, 1);
    uint64_t record = s->w.append_of[RECORD_REASSIGNMENT];
    send_history(s, l, &(struct history_item){ .replica = peer_id(THEIRS), .known = 6, .asks = true },
                 (struct incarnations){ { { 0, 7 }, { 2, OTHER } }, 1, 1 });
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 1);
    assert_int_equal(s->w.last[NOTICE_SPLIT].number, 2);
    assert_int_equal(version_of(s, peer_id(THEIRS)), 2);
    assert_int_equal(version_of(s, reassigned_id(THEIRS, 8)), 4);
    assert_int_equal(value(s, "theirs"), 4);
    assert_true(s->w.append_of[RECORD_REASSIGNMENT] > record);
    assert_true(is_closed(l));
    expect_own(s, peer_id(1));
    l = connect_bad_peer(s);
    send_entry(s, l, (struct block_spec){ peer_id(THEIRS), 2, 6, 2, OTHER, 7, 1, "theirs" }); /* the other history */
    assert_int_equal(value(s, "theirs"), 6 + 2);
    check_serves((mock_connect_peer(&s->w, "good:1", 2, &s->good), s));
    peer_fixture_free(s);
}

static void test_reassigned_incarnation_is_refused_and_its_holders_notified(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = two_incarnations(s, 1);
    send_history(s, l, &(struct history_item){ .replica = peer_id(THEIRS), .known = 2, .reassigned_id = 8 },
                 (struct incarnations){ { { 0, 7 } }, 1, 1 });
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 1);
    assert_int_equal(version_of(s, peer_id(THEIRS)), 2);
    l = connect_bad_peer(s);
    send_entry(s, l, (struct block_spec){ peer_id(THEIRS), 2, 4, 2, 8, 7, 1, "theirs" });
    expect_history(l, peer_id(THEIRS), 2, 8, true);
    assert_int_equal(version_of(s, peer_id(THEIRS)), 2);
    assert_int_equal(value(s, "theirs"), 4);
    assert_ok(mock_run_ms(&s->w, 1000));
    send_digest_entry(
        s, l, (struct digest_item){ .replica = peer_id(THEIRS), .known = 4, .durable = 4, .incarnation_id = 8 });
    expect_history(l, peer_id(THEIRS), 2, 8, true);
    struct frame frame;
    assert_ok(mock_run_ms(&s->w, 5000));
    assert_false(mock_receive(l, FRAME_RANGE_REQUEST, &frame)); /* that peer is not a source for the replica */
    peer_fixture_free(s);
}

static void test_reassigned_entries_that_arrive_first_count_once(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    two_incarnations(s, 1);
    send_entry(s, s->good, (struct block_spec){ reassigned_id(THEIRS, 8), 0, 4, 0, 8, 0, 1, "theirs" });
    assert_int_equal(value(s, "theirs"), 4);
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 1);
    assert_int_equal(version_of(s, peer_id(THEIRS)), 2);
    assert_int_equal(version_of(s, reassigned_id(THEIRS, 8)), 4);
    peer_fixture_free(s);
}

static void test_finalized_divergence_is_kept_and_reported_once_per_link(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = two_incarnations(s, 3);
    send_digest_entry(
        s, l, (struct digest_item){ .replica = peer_id(THEIRS), .known = 6, .durable = 6, .incarnation_id = OTHER });
    for (int i = 0; i < 3; i++)
        send_history(s, l, &(struct history_item){ .replica = peer_id(THEIRS), .known = 6 },
                     (struct incarnations){ { { 0, 7 }, { 2, OTHER } }, 3, 3 });
    assert_int_equal(s->w.notices[NOTICE_HISTORIES], 1);
    assert_string_equal(s->w.last[NOTICE_HISTORIES].node, "bad:1");
    send_history(s, l, &(struct history_item){ .replica = peer_id(THEIRS), .known = 2, .reassigned_id = 8 },
                 (struct incarnations){ { { 0, 7 } }, 3, 3 });
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 0);
    assert_int_equal(value(s, "theirs"), 4);
    assert_int_equal(version_of(s, peer_id(THEIRS)), 4);
    check_serves(s);
    peer_fixture_free(s);
}

/* Both have votes, so neither takes precedence. Both sides break the tie by reassigning the larger ID. */
static void test_of_two_voted_incarnations_the_larger_id_is_reassigned(void **state)
{
    (void)state;
    for (uint64_t other = 6; other <= 9; other += 3) {
        struct peer_fixture *s = peer_fixture_new();
        struct mock_link *l = two_incarnations(s, 1);
        uint32_t index;
        struct id128 id = peer_id(THEIRS);
        assert_ok(replicas_intern(s->w.node->replicas, &id, &index));
        incarnations_set_voted(replicas_history(s->w.node->replicas, index), 3);
        send_history(s, l, &(struct history_item){ .replica = id, .known = 6 },
                     (struct incarnations){ { { 0, 7 }, { 2, other } }, 1, 3 });
        assert_int_equal(s->w.notices[NOTICE_SPLIT], other < 8);
        if (other > 8) expect_history(l, id, 4, other, false);
        assert_int_equal(version_of(s, id), other < 8 ? 2 : 4);
        peer_fixture_free(s);
    }
}

/* --- The same replica id in HELLO --- */

static struct mock_link *connect_clone(struct peer_fixture *s)
{
    struct mock_link *l;
    struct frame frame;
    struct hello hello = peer_hello("copy:1", 1), answer;
    assert_ok(mock_accept(&s->w, &l));
    assert_ok(mock_send_hello(&s->w, l, &hello));
    assert_int_equal(s->w.notices[NOTICE_CLONE], 1);
    assert_true(mock_receive(l, FRAME_HELLO, &frame)); /* so that the copy detects it too */
    assert_ok(hello_read(frame.body, &answer));
    assert_true(id128_equal(&answer.replica, &hello.replica));
    return l;
}

static void test_clone_met_before_any_write_causes_immediate_reassignment(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    connect_clone(s);
    expect_own(s, reassigned_id(1, MINE));
    assert_true(is_closed(s->good));
    assert_ok(mock_connect_peer(&s->w, "good:1", 2, &s->good));
    check_serves(s);
    peer_fixture_free(s);
}

static void test_node_keeps_its_id_if_the_clone_wrote_nothing(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    check_serves(s);
    struct mock_link *l = connect_clone(s);
    expect_history(l, peer_id(1), 1, 0, false);
    send_history(s, l, &(struct history_item){ .replica = peer_id(1), .known = 1 },
                 (struct incarnations){ { { 0, MINE } }, 0, 0 });
    assert_true(is_closed(l)); /* the exchange is complete */
    expect_own(s, peer_id(1));
    check_serves(s);
    peer_fixture_free(s);
}

static void test_diverged_clone_causes_reassignment(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    check_serves(s);
    struct mock_link *l = connect_clone(s);
    send_history(s, l, &(struct history_item){ .replica = peer_id(1), .known = 3 },
                 (struct incarnations){ { { 0, OTHER } }, 0, 0 });
    expect_own(s, reassigned_id(1, MINE));
    assert_ok(mock_connect_peer(&s->w, "good:1", 2, &s->good));
    check_serves(s);
    peer_fixture_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rolled_back_node_moves_to_a_new_id),
        cmocka_unit_test(test_reassignment_drains_pending_writes_and_fences_new_ones),
        cmocka_unit_test(test_reassignment_waits_for_an_open_transaction),
        cmocka_unit_test(test_long_work_does_not_keep_writes_fenced),
        cmocka_unit_test(test_peer_that_has_an_unsynced_write_proves_no_divergence),
        cmocka_unit_test(test_divergence_within_an_incarnation_starts_a_new_one),
        cmocka_unit_test(test_request_from_a_divergent_history_gets_the_history_only),
        cmocka_unit_test(test_divergent_block_is_refused_and_answered_with_the_history),
        cmocka_unit_test(test_provisional_incarnation_at_the_divergence_is_reassigned),
        cmocka_unit_test(test_reassigned_incarnation_is_refused_and_its_holders_notified),
        cmocka_unit_test(test_reassigned_entries_that_arrive_first_count_once),
        cmocka_unit_test(test_finalized_divergence_is_kept_and_reported_once_per_link),
        cmocka_unit_test(test_of_two_voted_incarnations_the_larger_id_is_reassigned),
        cmocka_unit_test(test_clone_met_before_any_write_causes_immediate_reassignment),
        cmocka_unit_test(test_node_keeps_its_id_if_the_clone_wrote_nothing),
        cmocka_unit_test(test_diverged_clone_causes_reassignment),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
