/* SPDX-License-Identifier: Apache-2.0 */
/* Clients that wait for their writes to be durable on peers, with scripted peers. */
#include "test/unit/node/protocol_fixture.h"

#include "node/meters/event_status.h"

#include <stdio.h>

/* Increments a counter, and returns the commit that a client would wait for. */
static uint64_t write_one(struct peer_fixture *s)
{
    struct keyspace *k = node_keyspace(s->w.node);
    struct bytes name = bytes_of_text("ours");
    struct read_result reading;
    assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &reading));
    return reading.commit;
}

static void step(struct peer_fixture *s, enum event_kind kind)
{
    assert_ok(mock_event(&s->w, (struct event){ .kind = kind }));
}

static void wait_for(struct peer_fixture *s, uint64_t ticket, const struct ack_wanted *wanted)
{
    struct event event = { .kind = EVENT_ACK };
    event.as.ack.ticket = ticket;
    event.as.ack.wanted = *wanted;
    assert_ok(mock_event(&s->w, event));
}

/* The peer reports its version of this node's replica, and how much of it is durable. */
static void confirm(struct peer_fixture *s, const struct mock_link *l, uint64_t known, uint64_t durable)
{
    struct buffer body = { 0 };
    struct digest_item item = { .replica = peer_id(1), .known = known, .durable = durable, .incarnation_id = 0x1001 };
    digest_begin(&body, false);
    digest_put(&body, &item);
    assert_ok(mock_send_buffer(&s->w, l, FRAME_DIGEST, &body));
}

static void expect_ack(const struct peer_fixture *s, uint32_t count, uint64_t ticket, const struct acked *acked)
{
    assert_int_equal(s->w.acks, count);
    assert_int_equal(s->w.ack.as.acked.ticket, ticket);
    assert_int_equal(s->w.ack.as.acked.acked.peers, acked->peers);
    assert_int_equal(s->w.ack.as.acked.acked.local, acked->local);
}

static void test_a_write_counts_once_it_is_on_a_peers_disk(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *other;
    assert_ok(mock_connect_peer(&s->w, "other:1", 4, &other));
    const uint64_t commit = write_one(s);
    step(s, EVENT_DIRTY);
    const uint64_t seq = s->w.node->own_seq;
    wait_for(s, 1, &(struct ack_wanted){ .commit = commit, .peers = 2, .timeout_ms = 1000 });
    confirm(s, s->good, seq, seq);
    confirm(s, other, seq, seq - 1); /* received, but not durable */
    assert_int_equal(s->w.acks, 0);
    confirm(s, other, seq, seq);
    expect_ack(s, 1, 1, &(struct acked){ 2, true });
    wait_for(s, 2, &(struct ack_wanted){ .commit = commit, .peers = 1 }); /* a later wait returns at once */
    expect_ack(s, 2, 2, &(struct acked){ 2, true });
    peer_fixture_free(s);
}

static void test_timeout_reports_the_current_count(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const uint64_t commit = write_one(s);
    step(s, EVENT_DIRTY);
    const uint64_t from_ms = s->w.now_ms;
    wait_for(s, 1, &(struct ack_wanted){ .commit = commit, .peers = 1, .timeout_ms = 70 });
    while (s->w.acks == 0) assert_ok(mock_run_ms(&s->w, 1));
    assert_int_equal(s->w.now_ms - from_ms, 70);
    expect_ack(s, 1, 1, &(struct acked){ 0, true });
    /* A client that wrote nothing may still have read the write. */
    wait_for(s, 2, &(struct ack_wanted){ .peers = 5, .timeout_ms = 1 });
    assert_ok(mock_run_ms(&s->w, 1));
    expect_ack(s, 2, 2, &(struct acked){ 0, true });
    confirm(s, s->good, s->w.node->own_seq, s->w.node->own_seq);
    wait_for(s, 3, &(struct ack_wanted){ .peers = 1, .timeout_ms = 1 });
    expect_ack(s, 3, 3, &(struct acked){ 1, true });
    peer_fixture_free(s);
}

/* The write is in no commit yet. */
static void test_this_nodes_own_disk_is_waited_for(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const uint64_t commit = write_one(s);
    struct event event = { .kind = EVENT_ACK };
    event.as.ack.ticket = 7;
    event.as.ack.wanted = (struct ack_wanted){ .commit = commit, .local = true };
    assert_ok(mock_step(&s->w, event)); /* not synced yet */
    assert_int_equal(s->w.acks, 0);
    step(s, EVENT_TICK);
    expect_ack(s, 1, 7, &(struct acked){ 0, true });
    peer_fixture_free(s);
}

static void test_old_commits_can_be_waited_for(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const uint64_t first = write_one(s);
    for (uint32_t i = 0; i < 2 * ACK_MARKS; i++) {
        step(s, EVENT_DIRTY);
        (void)write_one(s);
    }
    step(s, EVENT_DIRTY);
    const uint64_t seq = s->w.node->own_seq;
    confirm(s, s->good, seq, seq);
    wait_for(s, 1, &(struct ack_wanted){ .commit = first, .peers = 1, .timeout_ms = 1000 });
    expect_ack(s, 1, 1, &(struct acked){ 1, true });
    peer_fixture_free(s);
}

static void test_ping_follows_the_awaited_entries(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct frame frame;
    assert_ok(mock_run_ms(&s->w, 100)); /* the first heartbeat is gone */
    while (mock_receive(s->good, FRAME_PING, &frame)) continue;
    for (uint32_t i = 0; i < 3; i++) { /* at once each time, however busy the link is */
        const uint64_t commit = write_one(s);
        step(s, EVENT_DIRTY);
        wait_for(s, i, &(struct ack_wanted){ .commit = commit, .peers = 1 });
        assert_true(mock_receive(s->good, FRAME_BLOCK, &frame));
        assert_true(mock_receive(s->good, FRAME_PING, &frame));
        wait_for(s, i, &(struct ack_wanted){ .commit = commit, .peers = 1 });
        assert_false(mock_receive(s->good, FRAME_PING, &frame)); /* one ping is enough */
    }
    peer_fixture_free(s);
}

static void test_ping_triggers_a_digest_once_the_entries_are_durable(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct frame frame;
    assert_ok(mock_run_ms(&s->w, CONFIRM_MS));
    assert_ok(send_block(s, s->good, 2, 0, 1));
    while (mock_receive(s->good, FRAME_DIGEST, &frame)) continue;
    assert_ok(send_block(s, s->good, 2, 1, 2));
    assert_false(mock_receive(s->good, FRAME_DIGEST, &frame)); /* digests are rate-limited */
    assert_ok(mock_ping(&s->w, s->good));
    assert_true(mock_receive(s->good, FRAME_DIGEST, &frame));
    assert_ok(send_block(s, s->good, 2, 2, 3));
    assert_false(mock_receive(s->good, FRAME_DIGEST, &frame)); /* this block arrived after the ping */
    peer_fixture_free(s);
}

static void test_cancelled_wait_completes_once(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const uint64_t commit = write_one(s);
    step(s, EVENT_DIRTY);
    wait_for(s, 3, &(struct ack_wanted){ .commit = commit, .peers = 1 });
    wait_for(s, 4, &(struct ack_wanted){ .commit = commit, .peers = 1 });
    struct event event = { .kind = EVENT_ACK_CANCEL };
    event.as.ack.ticket = 3;
    assert_ok(mock_event(&s->w, event));
    expect_ack(s, 1, 3, &(struct acked){ 0, true });
    assert_ok(mock_event(&s->w, event)); /* the cancel raced with the reply */
    assert_int_equal(s->w.acks, 1);
    peer_fixture_free(s);
}

static void test_stopping_node_completes_all_waits(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const uint64_t commit = write_one(s);
    step(s, EVENT_DIRTY);
    wait_for(s, 1, &(struct ack_wanted){ .commit = commit, .peers = 1 });
    step(s, EVENT_STOP);
    assert_ok(mock_run_ms(&s->w, 1100));
    expect_ack(s, 1, 1, &(struct acked){ 0, true });
    wait_for(s, 2, &(struct ack_wanted){ .commit = commit, .peers = 1 });
    expect_ack(s, 2, 2, &(struct acked){ 0, true });
    peer_fixture_free(s);
}

static void test_allocation_failure_never_drops_a_waiter(void **state)
{
    (void)state;
    enum err err = ERR_NOMEM;
    for (uint64_t nth = 1; err != ERR_OK; nth++) {
        struct peer_fixture *s = peer_fixture_new();
        struct event event = { .kind = EVENT_ACK };
        event.as.ack.wanted = (struct ack_wanted){ .peers = 1, .timeout_ms = 1000 };
        mem_fail_at(nth);
        err = mock_event(&s->w, event);
        const uint64_t requests = mem_requests();
        mem_fail_at(0);
        assert_err(err, requests >= nth ? ERR_NOMEM : ERR_OK); /* the node terminates on ERR_NOMEM */
        assert_true(err == ERR_NOMEM || (nth > 1 && s->w.acks == 1));
        peer_fixture_free(s);
    }
}

static uint64_t count_name(struct peer_fixture *s, const char *text)
{
    struct keyspace *k = node_keyspace(s->w.node);
    struct bytes name = bytes_of_text(text);
    struct read_result reading;
    assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &reading));
    return reading.commit;
}

/* The counter is overwritten before the peer gets it, so it is in the last frame instead of the first. */
static void test_a_peer_that_lacks_the_counter_does_not_count(void **state)
{
    (void)state;
    struct peer_fixture *s = calloc(1, sizeof *s);
    assert_non_null(s);
    assert_ok(mock_start(&s->w, NODE_UNDER_TEST, NULL, 1));
    const uint64_t commit = count_name(s, "ours");
    step(s, EVENT_DIRTY);
    for (uint32_t i = 0; i < 2000; i++) {
        char name[16];
        snprintf(name, sizeof name, "other-%u", i);
        (void)count_name(s, name);
    }
    step(s, EVENT_DIRTY);
    (void)count_name(s, "ours");
    step(s, EVENT_DIRTY);
    assert_ok(mock_connect_peer(&s->w, "good:1", 2, &s->good));
    wait_for(s, 1, &(struct ack_wanted){ .commit = commit, .peers = 1 });
    struct frame frame;
    uint32_t frames = 0;
    bool has_arrived = false;
    while (mock_receive(s->good, FRAME_BLOCK, &frame)) {
        struct block_reader r;
        struct bytes name;
        struct entry entry;
        assert_ok(block_open(&r, frame.body));
        while (block_next(&r, s->w.node->replicas, &name, &entry) == ERR_OK)
            has_arrived |= bytes_equal(name, bytes_of_text("ours"));
        const size_t read = s->good->read;
        confirm(s, s->good, r.header.to, r.header.to); /* only this frame */
        s->good->read = read;
        assert_int_equal(s->w.acks, has_arrived);
        frames++;
    }
    assert_true(frames > 1 && has_arrived);
    peer_fixture_free(s);
}

/* Every commit has a waiter and is sent at once. The peer's confirmation lags by a hundred commits. */
static void test_slow_confirmations_count(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    uint64_t seqs[400];
    for (uint32_t i = 0; i < 400; i++) {
        const uint64_t commit = write_one(s);
        step(s, EVENT_DIRTY);
        seqs[i] = s->w.node->own_seq;
        wait_for(s, i, &(struct ack_wanted){ .commit = commit, .peers = 1, .timeout_ms = 60000 });
        if (i >= 100) confirm(s, s->good, seqs[i - 100], seqs[i - 100]);
    }
    assert_true(s->w.acks >= 200);
    peer_fixture_free(s);
}

/* The peer confirms everything sent so far as durable. */
static void confirm_all(struct peer_fixture *s)
{
    struct frame frame;
    struct block_reader r = { .header.to = 0 };
    while (mock_receive(s->good, FRAME_BLOCK, &frame)) assert_ok(block_open(&r, frame.body));
    if (r.header.to > 0) confirm(s, s->good, r.header.to, r.header.to);
}

/* Completes the link's pending sends. Called once per millisecond, this gives 32 KB/ms. */
static void drain_link(struct peer_fixture *s)
{
    struct event sent = { .kind = EVENT_LINK_SENT };
    sent.as.link.link = s->good->id;
    sent.as.link.sent = s->good->unread;
    s->good->unread = 0;
    if (sent.as.link.sent > 0) assert_ok(mock_event(&s->w, sent));
}

/* Other clients increment 200,000 counters a second, more than one burst per 10 ms can carry. */
static void test_wait_completes_under_load(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    uint32_t number = 0;
    s->good->stalled = true;
    for (uint32_t ms = 0; ms < 1500 && s->w.acks == 0; ms++) {
        uint64_t commit = 0;
        for (uint32_t i = 0; i < 200; i++) {
            char name[40];
            snprintf(name, sizeof name, "something that is counted %u", number++);
            commit = count_name(s, name);
        }
        step(s, EVENT_DIRTY);
        if (ms == 500) wait_for(s, 1, &(struct ack_wanted){ .commit = commit, .peers = 1 });
        confirm_all(s);
        drain_link(s);
        s->w.now_ms++;
    }
    assert_int_equal(s->w.acks, 1);
    peer_fixture_free(s);
}

/* Each of 5,000 counters is incremented every 10 ms. */
static void test_hot_counters_all_replicate_promptly(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    static uint32_t last[5000];
    s->good->stalled = true;
    for (uint32_t ms = 0; ms < 3000; ms++) {
        for (uint32_t i = 0; i < 5000 && ms % 10 == 0; i++) {
            char name[60];
            snprintf(name, sizeof name, "something that is counted %u", (i * 7 + ms * 13) % 5000);
            (void)count_name(s, name);
        }
        if (ms % 10 == 0) step(s, EVENT_DIRTY);
        struct frame frame;
        struct block_reader r = { .header.to = 0 };
        while (mock_receive(s->good, FRAME_BLOCK, &frame)) {
            struct bytes name;
            struct entry entry;
            assert_ok(block_open(&r, frame.body));
            while (block_next(&r, s->w.node->replicas, &name, &entry) == ERR_OK) {
                int64_t number;
                assert_ok(bytes_to_int64(bytes_of(name.ptr + 26, name.len - 26), &number));
                last[number] = ms;
            }
        }
        if (r.header.to > 0) confirm(s, s->good, r.header.to, r.header.to);
        drain_link(s);
        s->w.now_ms++;
        if (ms % 500 == 499) {
            uint32_t old = 0;
            for (uint32_t i = 0; i < 5000; i++) old += last[i] + 300 < ms;
            assert_int_equal(old, 0);
        }
    }
    peer_fixture_free(s);
}

/* A returning node requests the whole replica, and removes nothing until a digest shows that it has reached the end. */
static void test_full_request_reaches_its_end_under_load(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    uint32_t number = 0, ms = 0;
    uint64_t upto = 0;
    bool has_ended = false;
    s->good->stalled = true;
    for (; ms < 1500 && !has_ended; ms++) {
        for (uint32_t i = 0; i < 200; i++) {
            char name[40];
            snprintf(name, sizeof name, "something that is counted %u", number++);
            (void)count_name(s, name);
        }
        step(s, EVENT_DIRTY);
        if (ms == 100) {
            struct buffer body = { 0 };
            const struct range_request request = { .replica = peer_id(1) };
            s->good->read = s->good->len;
            range_request_put(&body, &request);
            assert_ok(mock_send_buffer(&s->w, s->good, FRAME_RANGE_REQUEST, &body));
        }
        struct frame frame;
        size_t len;
        struct mock_link *l = s->good;
        for (; frame_read(bytes_of(l->sent + l->read, l->len - l->read), &frame, &len) == ERR_OK; l->read += len) {
            struct block_reader r;
            struct reader items;
            struct digest_item item;
            bool is_full;
            if (ms < 100) continue;
            mock_expand(l, &frame);
            const bool is_block = frame.kind == FRAME_BLOCK && block_open(&r, frame.body) == ERR_OK;
            if (is_block && r.header.from <= upto) upto = r.header.to;
            if (frame.kind != FRAME_DIGEST) continue;
            assert_ok(digest_read(frame.body, &is_full, &items));
            while (digest_next(&items, &item)) has_ended |= upto > 0 && item.known <= upto;
        }
        drain_link(s);
        s->w.now_ms++;
    }
    assert_true(has_ended);
    peer_fixture_free(s);
}

/* The node pings for the entries already sent, without waiting for later writes to go out. */
static void test_wait_is_not_delayed_by_later_writes(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct frame frame;
    assert_ok(mock_run_ms(&s->w, 100));
    s->w.now_ms += BURST_INTERVAL_MS - s->w.now_ms % BURST_INTERVAL_MS;
    const uint64_t commit = write_one(s);
    step(s, EVENT_DIRTY);
    (void)write_one(s);
    step(s, EVENT_DIRTY); /* held for the next burst */
    while (mock_receive(s->good, FRAME_PING, &frame)) continue;
    s->good->read = s->good->len;
    wait_for(s, 1, &(struct ack_wanted){ .commit = commit, .peers = 1 });
    assert_true(mock_receive(s->good, FRAME_PING, &frame));
    peer_fixture_free(s);
}

/* A copy of the disk diverged, so this node moves to a new id. A peer may hold only a prefix of the former replica,
 * without the counter that was overwritten later. */
static void test_peer_that_lacks_the_counter_does_not_count_after_a_reassignment(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct incarnation_history history = { 0 };
    struct buffer body = { 0 };
    const uint64_t commit = count_name(s, "ours");
    step(s, EVENT_DIRTY);
    for (uint32_t i = 0; i < 100; i++) {
        char name[16];
        snprintf(name, sizeof name, "other-%u", i);
        (void)count_name(s, name);
    }
    step(s, EVENT_DIRTY);
    (void)count_name(s, "ours");
    step(s, EVENT_DIRTY);
    const uint64_t seq = s->w.node->own_seq;
    const struct history_item item = { .replica = peer_id(1), .known = seq + 1 };
    assert_ok(incarnations_extend(&history, 0, s->w.node->incarnation_id));
    history_item_put(&body, &item, &history);
    incarnations_release(&history);
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_HISTORY, &body));
    assert_int_equal(s->w.notices[NOTICE_ROLLBACK], 1);
    assert_ok(mock_connect_peer(&s->w, "good:1", 2, &s->good));
    wait_for(s, 1, &(struct ack_wanted){ .commit = commit, .peers = 1 });
    confirm(s, s->good, seq - 1, seq - 1); /* all but the counter */
    assert_int_equal(s->w.acks, 0);
    confirm(s, s->good, seq, seq);
    expect_ack(s, 1, 1, &(struct acked){ 1, true });
    peer_fixture_free(s);
}

/* --- Meters' events (node/meters/event_acks.h) --- */

static uint64_t record_one(struct peer_fixture *s)
{
    const uint64_t round = peer_rounds_request(node_peer_rounds(s->w.node), write_one(s));
    step(s, EVENT_DIRTY);
    return round;
}

static bool round_has_ended(const struct peer_fixture *s, uint64_t round)
{
    return peer_rounds_ended(node_peer_rounds(s->w.node)) >= round;
}

static void test_an_event_waits_for_the_disk_of_one_peer(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *silent;
    assert_ok(mock_connect_peer(&s->w, "other:1", 4, &silent));
    const uint64_t first = record_one(s), seq = s->w.node->own_seq;
    const uint64_t replay = peer_rounds_request(node_peer_rounds(s->w.node), 0);
    step(s, EVENT_DIRTY);
    const uint64_t second = record_one(s);
    confirm(s, s->good, seq, seq - 1); /* received, but not durable */
    assert_false(round_has_ended(s, first));
    confirm(s, s->good, seq, seq);
    assert_true(round_has_ended(s, replay) && !round_has_ended(s, second));
    confirm(s, s->good, seq + 1, seq + 1);
    assert_true(round_has_ended(s, second));
    assert_int_equal(event_status_options(s->w.node), 0);
    peer_fixture_free(s);
}

static void test_a_silent_peer_costs_events_one_timeout(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const uint64_t first = record_one(s);
    assert_ok(mock_run_ms(&s->w, BARRIER_TIMEOUT_MS_DEFAULT - 1));
    assert_false(round_has_ended(s, first));
    assert_ok(mock_run_ms(&s->w, 1));
    assert_true(round_has_ended(s, first));
    const uint64_t probed_seq = s->w.node->own_seq;
    assert_true(round_has_ended(s, record_one(s)));
    confirm(s, s->good, probed_seq, probed_seq);
    assert_int_equal(event_status_options(s->w.node), OPTION_UNREPLICATED_EVENTS); /* the peer lacks the second */
    const uint64_t third = record_one(s), seq = s->w.node->own_seq;
    assert_false(round_has_ended(s, third));
    confirm(s, s->good, seq, seq);
    assert_true(round_has_ended(s, third));
    assert_int_equal(event_status_options(s->w.node), 0);
    peer_fixture_free(s);
}

static void test_a_stall_of_the_node_does_not_count_against_its_peer(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const uint64_t round = record_one(s), seq = s->w.node->own_seq;
    s->w.now_ms += 2 * BARRIER_TIMEOUT_MS_DEFAULT;
    step(s, EVENT_TICK);
    assert_false(round_has_ended(s, round));
    confirm(s, s->good, seq, seq);
    assert_true(round_has_ended(s, round));
    peer_fixture_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_event_waits_for_the_disk_of_one_peer),
        cmocka_unit_test(test_a_silent_peer_costs_events_one_timeout),
        cmocka_unit_test(test_a_stall_of_the_node_does_not_count_against_its_peer),
        cmocka_unit_test(test_wait_is_not_delayed_by_later_writes),
        cmocka_unit_test(test_full_request_reaches_its_end_under_load),
        cmocka_unit_test(test_hot_counters_all_replicate_promptly),
        cmocka_unit_test(test_slow_confirmations_count),
        cmocka_unit_test(test_wait_completes_under_load),
        cmocka_unit_test(test_a_peer_that_lacks_the_counter_does_not_count),
        cmocka_unit_test(test_peer_that_lacks_the_counter_does_not_count_after_a_reassignment),
        cmocka_unit_test(test_a_write_counts_once_it_is_on_a_peers_disk),
        cmocka_unit_test(test_timeout_reports_the_current_count),
        cmocka_unit_test(test_this_nodes_own_disk_is_waited_for),
        cmocka_unit_test(test_old_commits_can_be_waited_for),
        cmocka_unit_test(test_ping_follows_the_awaited_entries),
        cmocka_unit_test(test_ping_triggers_a_digest_once_the_entries_are_durable),
        cmocka_unit_test(test_cancelled_wait_completes_once),
        cmocka_unit_test(test_stopping_node_completes_all_waits),
        cmocka_unit_test(test_allocation_failure_never_drops_a_waiter),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
