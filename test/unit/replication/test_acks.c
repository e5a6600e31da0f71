/* SPDX-License-Identifier: Apache-2.0 */
/* Clients that wait until their writes are on the disks of peers, with peers that say what the test wants. */
#include "test/unit/node/protocol_stage.h"

#include <stdio.h>

/* Counts, and returns the commit that a client would wait for. */
static uint64_t write_one(struct stage *s)
{
    struct keyspace *k = node_keyspace(s->w.node);
    struct bytes name = bytes_of_text("ours");
    struct read_result seen;
    assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &seen));
    return seen.commit;
}

static void step(struct stage *s, enum event_kind kind)
{
    assert_ok(lone_event(&s->w, (struct event){ .kind = kind }));
}

static void wait_for(struct stage *s, uint64_t ticket, const struct ack_wanted *wanted)
{
    struct event event = { .kind = EVENT_ACK };
    event.as.ack.ticket = ticket;
    event.as.ack.wanted = *wanted;
    assert_ok(lone_event(&s->w, event));
}

/* The peer says how much of this node's entries it has, and how much of that on disk. */
static void confirm(struct stage *s, const struct lone_link *l, uint64_t known, uint64_t durable)
{
    struct buffer body = { 0 };
    struct digest_item item = { .replica = peer_id(1), .known = known, .durable = durable, .incarnation_id = 0x1001 };
    digest_begin(&body, false);
    digest_put(&body, &item);
    assert_ok(lone_say_buffer(&s->w, l, FRAME_DIGEST, &body));
}

static void expect_ack(const struct stage *s, uint32_t count, uint64_t ticket, const struct acked *acked)
{
    assert_int_equal(s->w.acks, count);
    assert_int_equal(s->w.ack.as.acked.ticket, ticket);
    assert_int_equal(s->w.ack.as.acked.acked.peers, acked->peers);
    assert_int_equal(s->w.ack.as.acked.acked.local, acked->local);
}

static void test_a_write_counts_once_it_is_on_a_peers_disk(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *other;
    assert_ok(lone_meet(&s->w, "other:1", 4, &other));
    const uint64_t commit = write_one(s);
    step(s, EVENT_DIRTY);
    const uint64_t seq = s->w.node->own_seq;
    wait_for(s, 1, &(struct ack_wanted){ .commit = commit, .peers = 2, .timeout_ms = 1000 });
    confirm(s, s->good, seq, seq);
    confirm(s, other, seq, seq - 1); /* it has only heard of it */
    assert_int_equal(s->w.acks, 0);
    confirm(s, other, seq, seq);
    expect_ack(s, 1, 1, &(struct acked){ 2, true });
    wait_for(s, 2, &(struct ack_wanted){ .commit = commit, .peers = 1 }); /* who asks later is answered at once */
    expect_ack(s, 2, 2, &(struct acked){ 2, true });
    stage_free(s);
}

static void test_when_the_time_is_over_it_is_what_there_is(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    const uint64_t commit = write_one(s);
    step(s, EVENT_DIRTY);
    const uint64_t from_ms = s->w.now_ms;
    wait_for(s, 1, &(struct ack_wanted){ .commit = commit, .peers = 1, .timeout_ms = 70 });
    while (s->w.acks == 0) assert_ok(lone_run_ms(&s->w, 1));
    assert_int_equal(s->w.now_ms - from_ms, 70);
    expect_ack(s, 1, 1, &(struct acked){ 0, true });
    /* Who wrote nothing may have been shown it. */
    wait_for(s, 2, &(struct ack_wanted){ .peers = 5, .timeout_ms = 1 });
    assert_ok(lone_run_ms(&s->w, 1));
    expect_ack(s, 2, 2, &(struct acked){ 0, true });
    confirm(s, s->good, s->w.node->own_seq, s->w.node->own_seq);
    wait_for(s, 3, &(struct ack_wanted){ .peers = 1, .timeout_ms = 1 });
    expect_ack(s, 3, 3, &(struct acked){ 1, true });
    stage_free(s);
}

/* No commit has taken the write, and none is synced. */
static void test_this_nodes_own_disk_is_waited_for(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    const uint64_t commit = write_one(s);
    struct event event = { .kind = EVENT_ACK };
    event.as.ack.ticket = 7;
    event.as.ack.wanted = (struct ack_wanted){ .commit = commit, .local = true };
    assert_ok(lone_step(&s->w, event)); /* the disk has said nothing yet */
    assert_int_equal(s->w.acks, 0);
    step(s, EVENT_TICK);
    expect_ack(s, 1, 7, &(struct acked){ 0, true });
    stage_free(s);
}

/* SAVE, while what another client was answered is written and not synced. */
static void test_who_asks_for_all_waits_for_what_others_wrote(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    (void)write_one(s);
    assert_ok(lone_step(&s->w, (struct event){ .kind = EVENT_DIRTY })); /* appended; the disk has said nothing yet */
    struct event event = { .kind = EVENT_ACK };
    event.as.ack.ticket = 7;
    event.as.ack.wanted = (struct ack_wanted){ .commit = ACK_ALL, .local = true };
    assert_ok(lone_step(&s->w, event));
    assert_int_equal(s->w.acks, 0);
    step(s, EVENT_TICK);
    expect_ack(s, 1, 7, &(struct acked){ 0, true });
    stage_free(s);
}

static void test_commits_long_past_are_answered_for(void **state)
{
    (void)state;
    struct stage *s = stage_new();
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
    stage_free(s);
}

static void test_behind_the_entries_goes_what_asks_to_confirm_them(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct frame frame;
    assert_ok(lone_run_ms(&s->w, 100)); /* the first heartbeat is gone */
    while (lone_hears(s->good, FRAME_PING, &frame)) continue;
    for (uint32_t i = 0; i < 3; i++) { /* at once each time, however busy the link is */
        const uint64_t commit = write_one(s);
        step(s, EVENT_DIRTY);
        wait_for(s, i, &(struct ack_wanted){ .commit = commit, .peers = 1 });
        assert_true(lone_hears(s->good, FRAME_BLOCK, &frame));
        assert_true(lone_hears(s->good, FRAME_PING, &frame));
        wait_for(s, i, &(struct ack_wanted){ .commit = commit, .peers = 1 });
        assert_false(lone_hears(s->good, FRAME_PING, &frame)); /* it was asked */
    }
    stage_free(s);
}

static void test_who_asks_is_told_as_soon_as_it_is_on_disk(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct frame frame;
    assert_ok(lone_run_ms(&s->w, CONFIRM_MS));
    assert_ok(say_block(s, s->good, 2, 0, 1));
    while (lone_hears(s->good, FRAME_DIGEST, &frame)) continue;
    assert_ok(say_block(s, s->good, 2, 1, 2));
    assert_false(lone_hears(s->good, FRAME_DIGEST, &frame)); /* a moment after the last, this has time */
    assert_ok(lone_say(&s->w, s->good, FRAME_PING, bytes_of("12345678", 8)));
    assert_true(lone_hears(s->good, FRAME_DIGEST, &frame));
    assert_ok(say_block(s, s->good, 2, 2, 3));
    assert_false(lone_hears(s->good, FRAME_DIGEST, &frame)); /* this came after the question */
    stage_free(s);
}

static void test_who_has_gone_is_waited_for_no_more(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    const uint64_t commit = write_one(s);
    step(s, EVENT_DIRTY);
    wait_for(s, 3, &(struct ack_wanted){ .commit = commit, .peers = 1 });
    wait_for(s, 4, &(struct ack_wanted){ .commit = commit, .peers = 1 });
    struct event event = { .kind = EVENT_ACK_CANCEL };
    event.as.ack.ticket = 3;
    assert_ok(lone_event(&s->w, event));
    expect_ack(s, 1, 3, &(struct acked){ 0, true });
    assert_ok(lone_event(&s->w, event)); /* the answer was on its way */
    assert_int_equal(s->w.acks, 1);
    stage_free(s);
}

static void test_a_node_that_stops_answers_all(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    const uint64_t commit = write_one(s);
    step(s, EVENT_DIRTY);
    wait_for(s, 1, &(struct ack_wanted){ .commit = commit, .peers = 1 });
    step(s, EVENT_STOP);
    assert_ok(lone_run_ms(&s->w, 1100));
    expect_ack(s, 1, 1, &(struct acked){ 0, true });
    wait_for(s, 2, &(struct ack_wanted){ .commit = commit, .peers = 1 });
    expect_ack(s, 2, 2, &(struct acked){ 0, true });
    stage_free(s);
}

static void test_whichever_allocation_fails_a_client_that_waits_is_not_forgotten(void **state)
{
    (void)state;
    enum err err = ERR_NOMEM;
    for (uint64_t nth = 1; err != ERR_OK; nth++) {
        struct stage *s = stage_new();
        struct event event = { .kind = EVENT_ACK };
        event.as.ack.wanted = (struct ack_wanted){ .peers = 1, .timeout_ms = 1000 };
        mem_fail_at(nth);
        err = lone_event(&s->w, event);
        const uint64_t requests = mem_requests();
        mem_fail_at(0);
        assert_err(err, requests >= nth ? ERR_NOMEM : ERR_OK); /* without memory the node ends */
        assert_true(err == ERR_NOMEM || (nth > 1 && s->w.acks == 1));
        stage_free(s);
    }
}

static uint64_t count_name(struct stage *s, const char *text)
{
    struct keyspace *k = node_keyspace(s->w.node);
    struct bytes name = bytes_of_text(text);
    struct read_result seen;
    assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &seen));
    return seen.commit;
}

/* A counter is written again before a peer gets it: it is not in the first frame, but in the last. */
static void test_a_peer_that_lacks_the_counter_does_not_count(void **state)
{
    (void)state;
    struct stage *s = calloc(1, sizeof *s);
    assert_non_null(s);
    assert_ok(lone_start(&s->w, LONE_NAME, NULL, 1));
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
    assert_ok(lone_meet(&s->w, "good:1", 2, &s->good));
    wait_for(s, 1, &(struct ack_wanted){ .commit = commit, .peers = 1 });
    struct frame frame;
    uint32_t frames = 0;
    bool has_come = false;
    while (lone_hears(s->good, FRAME_BLOCK, &frame)) {
        struct block_reader r;
        struct bytes name;
        struct entry entry;
        assert_ok(block_open(&r, frame.body));
        while (block_next(&r, s->w.node->replicas, &name, &entry) == ERR_OK)
            has_come |= bytes_equal(name, bytes_of_text("ours"));
        const size_t read = s->good->read;
        confirm(s, s->good, r.header.to, r.header.to); /* it has no more than that */
        s->good->read = read;
        assert_int_equal(s->w.acks, has_come);
        frames++;
    }
    assert_true(frames > 1 && has_come);
    stage_free(s);
}

/* Somebody waits for each commit, so each leaves at once; the peer's word takes as long as a hundred of them. */
static void test_who_is_far_away_counts_as_well(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    uint64_t seqs[400];
    for (uint32_t i = 0; i < 400; i++) {
        const uint64_t commit = write_one(s);
        step(s, EVENT_DIRTY);
        seqs[i] = s->w.node->own_seq;
        wait_for(s, i, &(struct ack_wanted){ .commit = commit, .peers = 1, .timeout_ms = 60000 });
        if (i >= 100) confirm(s, s->good, seqs[i - 100], seqs[i - 100]);
    }
    assert_true(s->w.acks >= 200);
    stage_free(s);
}

/* What the peer has been sent it has on disk, and says so. */
static void confirm_all(struct stage *s)
{
    struct frame frame;
    struct block_reader r = { .header.to = 0 };
    while (lone_hears(s->good, FRAME_BLOCK, &frame)) assert_ok(block_open(&r, frame.body));
    if (r.header.to > 0) confirm(s, s->good, r.header.to, r.header.to);
}

/* A link that takes 32 KB each millisecond. */
static void link_takes(struct stage *s)
{
    struct event sent = { .kind = EVENT_LINK_SENT };
    sent.as.link.link = s->good->id;
    sent.as.link.sent = s->good->unread;
    s->good->unread = 0;
    if (sent.as.link.sent > 0) assert_ok(lone_event(&s->w, sent));
}

/* Others count 200,000 counters a second, which is more than leaves in a burst each 10 ms. */
static void test_who_waits_under_load_is_answered(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    uint32_t number = 0;
    s->good->deaf = true;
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
        link_takes(s);
        s->w.now_ms++;
    }
    assert_int_equal(s->w.acks, 1);
    stage_free(s);
}

/* 5,000 counters are each counted once in 10 ms. */
static void test_hot_counters_all_get_there(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    static uint32_t last[5000];
    s->good->deaf = true;
    for (uint32_t ms = 0; ms < 3000; ms++) {
        for (uint32_t i = 0; i < 5000 && ms % 10 == 0; i++) {
            char name[60];
            snprintf(name, sizeof name, "something that is counted %u", (i * 7 + ms * 13) % 5000);
            (void)count_name(s, name);
        }
        if (ms % 10 == 0) step(s, EVENT_DIRTY);
        struct frame frame;
        struct block_reader r = { .header.to = 0 };
        while (lone_hears(s->good, FRAME_BLOCK, &frame)) {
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
        link_takes(s);
        s->w.now_ms++;
        if (ms % 500 == 499) {
            uint32_t old = 0;
            for (uint32_t i = 0; i < 5000; i++) old += last[i] + 300 < ms;
            assert_int_equal(old, 0);
        }
    }
    stage_free(s);
}

/* A node that returns asks for all, and removes nothing before it hears that it has come to the end. */
static void test_who_asked_for_all_hears_of_the_end_under_load(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    uint32_t number = 0, ms = 0;
    uint64_t upto = 0;
    bool has_ended = false;
    s->good->deaf = true;
    for (; ms < 1500 && !has_ended; ms++) {
        for (uint32_t i = 0; i < 200; i++) {
            char name[40];
            snprintf(name, sizeof name, "something that is counted %u", number++);
            (void)count_name(s, name);
        }
        step(s, EVENT_DIRTY);
        if (ms == 100) {
            struct buffer body = { 0 };
            const struct range_request want = { .replica = peer_id(1) };
            s->good->read = s->good->len;
            range_request_put(&body, &want);
            assert_ok(lone_say_buffer(&s->w, s->good, FRAME_RANGE_REQUEST, &body));
        }
        struct frame frame;
        size_t len;
        struct lone_link *l = s->good;
        for (; frame_read(bytes_of(l->sent + l->read, l->len - l->read), &frame, &len) == ERR_OK; l->read += len) {
            struct block_reader r;
            struct reader items;
            struct digest_item item;
            bool whole;
            if (ms < 100) continue;
            lone_expand(l, &frame);
            const bool is_block = frame.kind == FRAME_BLOCK && block_open(&r, frame.body) == ERR_OK;
            if (is_block && r.header.from <= upto) upto = r.header.to;
            if (frame.kind != FRAME_DIGEST) continue;
            assert_ok(digest_read(frame.body, &whole, &items));
            while (digest_next(&items, &item)) has_ended |= upto > 0 && item.known <= upto;
        }
        link_takes(s);
        s->w.now_ms++;
    }
    assert_true(has_ended);
    stage_free(s);
}

/* ... and so when others count on: what was sent is asked for at once, though more is on its way. */
static void test_who_waits_while_others_count_is_not_kept(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct frame frame;
    assert_ok(lone_run_ms(&s->w, 100));
    s->w.now_ms += BURST_INTERVAL_MS - s->w.now_ms % BURST_INTERVAL_MS;
    const uint64_t commit = write_one(s);
    step(s, EVENT_DIRTY);
    (void)write_one(s);
    step(s, EVENT_DIRTY); /* this has time */
    while (lone_hears(s->good, FRAME_PING, &frame)) continue;
    s->good->read = s->good->len;
    wait_for(s, 1, &(struct ack_wanted){ .commit = commit, .peers = 1 });
    assert_true(lone_hears(s->good, FRAME_PING, &frame));
    stage_free(s);
}

/* Somebody wrote on with a copy of the disk, so this node goes on under another id. What it had written before is of a
 * replica that a peer may know in part, without the counter that was written again since. */
static void test_nor_does_it_after_the_node_has_another_id(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct incarnation_history trail = { 0 };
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
    assert_ok(incarnations_extend(&trail, 0, s->w.node->incarnation_id));
    history_item_put(&body, &item, &trail);
    incarnations_release(&trail);
    assert_ok(lone_say_buffer(&s->w, s->good, FRAME_HISTORY, &body));
    assert_int_equal(s->w.notices[NOTICE_ROLLBACK], 1);
    assert_ok(lone_meet(&s->w, "good:1", 2, &s->good));
    wait_for(s, 1, &(struct ack_wanted){ .commit = commit, .peers = 1 });
    confirm(s, s->good, seq - 1, seq - 1); /* all but the counter */
    assert_int_equal(s->w.acks, 0);
    confirm(s, s->good, seq, seq);
    expect_ack(s, 1, 1, &(struct acked){ 1, true });
    stage_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_who_waits_while_others_count_is_not_kept),
        cmocka_unit_test(test_who_asked_for_all_hears_of_the_end_under_load),
        cmocka_unit_test(test_hot_counters_all_get_there),
        cmocka_unit_test(test_who_is_far_away_counts_as_well),
        cmocka_unit_test(test_who_waits_under_load_is_answered),
        cmocka_unit_test(test_a_peer_that_lacks_the_counter_does_not_count),
        cmocka_unit_test(test_nor_does_it_after_the_node_has_another_id),
        cmocka_unit_test(test_a_write_counts_once_it_is_on_a_peers_disk),
        cmocka_unit_test(test_when_the_time_is_over_it_is_what_there_is),
        cmocka_unit_test(test_this_nodes_own_disk_is_waited_for),
        cmocka_unit_test(test_who_asks_for_all_waits_for_what_others_wrote),
        cmocka_unit_test(test_commits_long_past_are_answered_for),
        cmocka_unit_test(test_behind_the_entries_goes_what_asks_to_confirm_them),
        cmocka_unit_test(test_who_asks_is_told_as_soon_as_it_is_on_disk),
        cmocka_unit_test(test_who_has_gone_is_waited_for_no_more),
        cmocka_unit_test(test_a_node_that_stops_answers_all),
        cmocka_unit_test(test_whichever_allocation_fails_a_client_that_waits_is_not_forgotten),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
