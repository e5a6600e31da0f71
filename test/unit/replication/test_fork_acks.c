/* SPDX-License-Identifier: Apache-2.0 */
/* WAIT on a node that goes on under another id, since somebody wrote on with a copy of its disk. */
#include "test/unit/replication/fork_stage.h"

/* Two increments, which bad:1 may have seen, and the node goes on under another id. Returns the last one's commit. */
static uint64_t count_and_move(struct stage *s, struct lone_link **ret_link)
{
    struct lone_link *l = enemy(s);
    assert_ok(count_one(&s->w, "ours"));
    assert_ok(count_one(&s->w, "ours"));
    const uint64_t commit = s->w.node->commits.synced;
    say_trail(s, l, &(struct history_item){ .replica = peer_id(1), .known = 5 },
              (struct boots){ { { 0, MINE }, { 2, OTHER } }, 3, 3 });
    assert_ok(lone_meet(&s->w, "bad:1", THEIRS, ret_link));
    return commit;
}

/* The peer has so much of what the node wrote under its new id. */
static void claims_new(struct stage *s, struct lone_link *l, uint64_t known)
{
    const uint64_t nonce = s->w.node->incarnation_id;
    say_claim(s, l,
              (struct digest_item){
                  .replica = part_of(1, nonce), .known = known, .durable = known, .incarnation_id = nonce });
}

/* The client is answered once the peer has what was written under the former id. */
static void expect_waits_for_former(struct stage *s, struct lone_link *l)
{
    assert_int_equal(s->w.acks, 0);
    say_claim(s, l, (struct digest_item){ .replica = peer_id(1), .known = 2, .durable = 2, .incarnation_id = MINE });
    assert_int_equal(s->w.acks, 1);
    assert_int_equal(s->w.ack.as.acked.acked.peers, 1);
}

/* What it counts under its new id has seqs from 1 on, which must not be taken for those of before. */
static void test_who_went_on_under_another_id_counts_no_peer_for_what_none_has(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l;
    const uint64_t commit = count_and_move(s, &l);
    for (int i = 0; i < 3; i++) assert_ok(count_one(&s->w, "ours"));
    claims_new(s, l, 3);
    struct event event = { .kind = EVENT_ACK };
    event.as.ack.wanted = (struct ack_wanted){ .commit = commit, .peers = 1, .timeout_ms = 50 };
    assert_ok(lone_event(&s->w, event));
    expect_waits_for_former(s, l);
    stage_free(s);
}

/* ... nor those of any later commit, however many there were. */
static void test_who_went_on_under_another_id_long_ago_counts_no_peer_either(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l;
    const uint64_t commit = count_and_move(s, &l);
    for (uint32_t i = 0; i < ACK_MARKS + 3; i++) assert_ok(count_one(&s->w, "ours"));
    claims_new(s, l, s->w.node->own_seq);
    struct event event = { .kind = EVENT_ACK };
    event.as.ack.wanted = (struct ack_wanted){ .commit = commit, .peers = 1, .timeout_ms = 50 };
    assert_ok(lone_event(&s->w, event));
    expect_waits_for_former(s, l);
    stage_free(s);
}

static void test_another_history_under_the_former_id_is_no_copy_of_a_write(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l;
    struct event event = { .kind = EVENT_ACK };
    event.as.ack.wanted = (struct ack_wanted){ .commit = count_and_move(s, &l), .peers = 1, .timeout_ms = 50 };
    say_claim(s, l, (struct digest_item){ .replica = peer_id(1), .known = 2, .durable = 2, .incarnation_id = OTHER });
    assert_ok(lone_event(&s->w, event));
    assert_int_equal(s->w.acks, 0);
    assert_ok(lone_run_ms(&s->w, 100));
    assert_int_equal(s->w.acks, 1);
    assert_int_equal(s->w.ack.as.acked.acked.peers, 0);
    stage_free(s);
}

/* Somebody wrote on with a copy of the disk, so this node goes on under another id; and that one goes on counting. */
static void test_who_waits_is_answered_though_the_other_process_counts(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *twin;
    struct keyspace *k = node_keyspace(s->w.node);
    const struct bytes name = bytes_of_text("ours");
    struct read_result seen;
    assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &seen));
    assert_ok(lone_event(&s->w, (struct event){ .kind = EVENT_DIRTY }));
    const uint64_t seq = s->w.node->own_seq;
    const struct boots boots = { .boots = { { 0, MINE } } };
    say_trail(s, s->good, &(struct history_item){ .replica = peer_id(1), .known = seq + 1 }, boots);
    assert_int_equal(s->w.notices[NOTICE_ROLLBACK], 1);
    assert_ok(lone_meet(&s->w, "good:1", 2, &s->good));
    assert_ok(lone_meet(&s->w, "twin:1", 1, &twin));
    struct event event = { .kind = EVENT_ACK };
    event.as.ack.ticket = 1;
    event.as.ack.wanted = (struct ack_wanted){ .commit = seen.commit, .peers = 1 };
    assert_ok(lone_event(&s->w, event));
    for (uint64_t i = 1; i <= 100; i++) {
        say_entry(s, twin, (struct said_block){ peer_id(1), seq + i - 1, seq + i, 0, MINE, MINE, 0, "theirs" });
        assert_int_equal(known_of(s, peer_id(1)), seq + i);
        /* What the good peer had on its disk a moment ago. */
        say_claim(s, s->good,
                  (struct digest_item){
                      .replica = peer_id(1), .known = seq + i - 1, .durable = seq + i - 1, .incarnation_id = MINE });
        assert_ok(lone_run_ms(&s->w, 10));
    }
    assert_int_equal(s->w.acks, 1);
    stage_free(s);
}

/* A connection wrote before and after that: it waits for both. */
static void test_who_wrote_under_both_ids_waits_for_both(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l;
    const uint64_t first = count_and_move(s, &l);
    assert_ok(count_one(&s->w, "later"));
    claims_new(s, l, 1);
    struct event event = { .kind = EVENT_ACK };
    event.as.ack.wanted =
        (struct ack_wanted){ .commit = s->w.node->commits.synced, .first = first, .peers = 1, .timeout_ms = 50 };
    assert_ok(lone_event(&s->w, event));
    expect_waits_for_former(s, l); /* bad:1 has "later", and nothing of "ours" */
    stage_free(s);
}

/* Started again since its disk was copied, and nothing written since: what the client has read was there before. */
static void test_who_has_only_read_does_not_wait_for_writes_to_come(void **state)
{
    (void)state;
    struct stage *before = stage_new(), *s = calloc(1, sizeof *s);
    struct event event = { .kind = EVENT_ACK };
    assert_non_null(s);
    assert_ok(count_one(&before->w, "ours"));
    (void)heir_new(before, &s->w, true);
    stage_free(before);
    assert_ok(lone_begin(&s->w));
    event.as.ack.wanted = (struct ack_wanted){ .peers = 1 };
    assert_ok(lone_event(&s->w, event));
    struct lone_link *l = enemy(s);
    assert_int_equal(s->w.acks, 0);
    say_trail(s, l, &(struct history_item){ .replica = peer_id(1), .known = 5 },
              (struct boots){ { { 0, OTHER } }, 0, 0 });
    assert_int_equal(s->w.node->own_seq, 0);
    (void)enemy(s);
    assert_ok(lone_run_ms(&s->w, 1000));
    assert_int_equal(s->w.acks, 1);
    stage_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_who_went_on_under_another_id_counts_no_peer_for_what_none_has),
        cmocka_unit_test(test_who_went_on_under_another_id_long_ago_counts_no_peer_either),
        cmocka_unit_test(test_another_history_under_the_former_id_is_no_copy_of_a_write),
        cmocka_unit_test(test_who_waits_is_answered_though_the_other_process_counts),
        cmocka_unit_test(test_who_wrote_under_both_ids_waits_for_both),
        cmocka_unit_test(test_who_has_only_read_does_not_wait_for_writes_to_come),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
