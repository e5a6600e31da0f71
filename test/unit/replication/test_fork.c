/* SPDX-License-Identifier: Apache-2.0 */
/* One real node, and peers that show it another history of a replica: its own, or somebody's. What it says, what it
 * takes in, what it splits and when; no value ever changes by that. */
#include "test/unit/replication/fork_stage.h"

static void expect_no_trail(struct lone_link *l)
{
    struct history_item item;
    uint64_t nonce;
    assert_false(hears_trail(l, &item, &nonce));
}

static void test_who_is_behind_its_own_claims_goes_on_under_a_new_id(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    struct frame frame;
    struct hello hello;
    assert_ok(count_one(&s->w, "ours"));
    assert_ok(count_one(&s->w, "ours"));
    say_claim(s, l, (struct digest_item){ .replica = peer_id(1), .known = 5, .durable = 5, .incarnation_id = OTHER });
    expect_trail(l, peer_id(1), 2, 0, true);
    expect_own(s, peer_id(1));
    say_trail(s, l, &(struct history_item){ .replica = peer_id(1), .known = 5 },
              (struct boots){ { { 0, OTHER } }, 1, 1 });
    expect_own(s, part_of(1, MINE));
    assert_int_equal(s->w.notices[NOTICE_ROLLBACK], 1);
    assert_int_equal(s->w.last[NOTICE_ROLLBACK].number, 0); /* the last seq that both have */
    assert_true(is_over(l) && is_over(s->good));
    assert_int_equal(value(s, "ours"), 2);
    assert_int_equal(known_of(s, peer_id(1)), 0);
    assert_int_equal(known_of(s, part_of(1, MINE)), 2);
    assert_int_equal(s->w.append_of[RECORD_REASSIGNMENT], s->w.append_of[RECORD_IDENTITY]);
    assert_int_equal(s->w.node->syncs[s->w.node->own].backlog.cap_max, BACKLOG_OWN_BASE);

    assert_ok(lone_meet(&s->w, "bad:1", THEIRS, &l)); /* links begin anew, under that id */
    assert_true(lone_hears(l, FRAME_HELLO, &frame));
    assert_ok(hello_read(frame.body, &hello));
    expect_own(s, hello.replica);
    assert_true(lone_hears(l, FRAME_BLOCK, &frame)); /* what was written since boot */
    struct block_reader reader;
    assert_ok(block_open(&reader, frame.body));
    expect_own(s, reader.header.replica);
    assert_true(reader.header.from == 0 && reader.header.to == 2 && reader.header.incarnation_id == MINE);
    say_entry(s, l, (struct said_block){ peer_id(1), 0, 5, 0, OTHER, 0, 1, "ours" }); /* the lost part comes back */
    assert_int_equal(value(s, "ours"), 2 + 5);
    assert_ok(count_one(&s->w, "ours"));
    assert_int_equal(value(s, "ours"), 2 + 5 + 1);
    assert_int_equal(known_of(s, part_of(1, MINE)), 3);
    stage_free(s);
}

/* Clients are put off while what was answered, and what was not, goes to the disk. */
static void test_a_split_waits_for_what_is_under_way_and_writes_wait_for_it(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone *w = &s->w;
    struct lone_link *l = enemy(s);
    struct keyspace *k = node_keyspace(w->node);
    struct bytes name = bytes_of_text("ours");
    struct read_result seen;
    struct buffer body = { 0 };
    struct incarnation_history trail = { 0 };
    assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &seen));
    assert_ok(lone_step(w, (struct event){ .kind = EVENT_DIRTY })); /* on its way to the disk */
    assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &seen));
    assert_ok(incarnations_extend(&trail, 0, OTHER));
    history_item_put(&body, &(struct history_item){ .replica = peer_id(1), .known = 5 }, &trail);
    incarnations_release(&trail);
    struct shared *frame = frame_new(FRAME_HISTORY, buffer_view(&body));
    assert_non_null(frame);
    struct event event = { .kind = EVENT_LINK_BYTES, .as.link = { .link = l->id } };
    event.as.link.bytes = bytes_of(frame->ptr, frame->len);
    assert_ok(lone_step(w, event));
    shared_drop(frame);
    buffer_release(&body);
    assert_err(keyspace_add(k, keyspace_hash(k, name), name, 1, &seen), ERR_FENCED);
    expect_own(s, peer_id(1));
    assert_int_equal(w->append_of[RECORD_REASSIGNMENT], 0);
    uint64_t writes = w->append_of[RECORD_OWN];
    assert_ok(lone_event(w, (struct event){ .kind = EVENT_TICK }));
    expect_own(s, part_of(1, MINE));
    assert_int_equal(w->append_of[RECORD_OWN], writes + 1); /* the second increment, still under the old id */
    assert_true(w->append_of[RECORD_REASSIGNMENT] > writes + 1);
    assert_int_equal(value(s, "ours"), 2);
    assert_int_equal(known_of(s, part_of(1, MINE)), 2);
    assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &seen));
    assert_int_equal(seen.value, 3);
    stage_free(s);
}

/* Work that was begun is under way when the node hears of another history of its own. */
static struct stage *split_beside_work(void)
{
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    assert_ok(count_one(&s->w, "ours"));
    keyspace_begin_work(node_keyspace(s->w.node));
    say_trail(s, l, &(struct history_item){ .replica = peer_id(1), .known = 5 },
              (struct boots){ { { 0, OTHER } }, 0, 0 });
    return s;
}

/* Others are refused by then, and it goes on: half of it would be none. */
static void test_a_split_waits_for_a_transaction_that_has_begun(void **state)
{
    (void)state;
    struct stage *s = split_beside_work();
    struct keyspace *k = node_keyspace(s->w.node);
    assert_err(count_one(&s->w, "ours"), ERR_FENCED);
    keyspace_begin_section(k, LOCKS_ALL);
    assert_ok(count_one(&s->w, "ours"));
    keyspace_end_section(k, LOCKS_ALL);
    assert_ok(lone_event(&s->w, (struct event){ .kind = EVENT_TICK }));
    expect_own(s, peer_id(1));
    keyspace_end_work(k);
    assert_ok(lone_event(&s->w, (struct event){ .kind = EVENT_TICK }));
    expect_own(s, part_of(1, MINE));
    assert_ok(count_one(&s->w, "ours"));
    assert_int_equal(value(s, "ours"), 3);
    stage_free(s);
}

/* A FLUSHALL of millions of counters, or a transaction with as many looks through all names. */
static void test_nobody_is_put_off_for_work_that_takes_long(void **state)
{
    (void)state;
    struct stage *s = split_beside_work();
    struct keyspace *k = node_keyspace(s->w.node);
    int counted = 1;
    for (int i = 0; i < 600; i++) {
        assert_ok(lone_run_ms(&s->w, 100));
        counted += count_one(&s->w, "ours") == ERR_OK;
    }
    assert_true(counted > 500);
    keyspace_end_work(k);
    assert_ok(lone_run_ms(&s->w, 3000));
    expect_own(s, part_of(1, MINE));
    assert_ok(count_one(&s->w, "ours"));
    assert_int_equal(value(s, "ours"), counted + 1);
    stage_free(s);
}

/* What is on its way to the disk may be on a copy of it already. */
static void test_a_copy_that_knows_what_is_on_its_way_here_proves_nothing(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    struct keyspace *k = node_keyspace(s->w.node);
    struct bytes name = bytes_of_text("ours");
    struct read_result seen;
    assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &seen));
    assert_ok(lone_step(&s->w, (struct event){ .kind = EVENT_DIRTY }));
    struct buffer body = { 0 };
    struct incarnation_history trail = { 0 };
    assert_ok(incarnations_extend(&trail, 0, MINE));
    history_item_put(&body, &(struct history_item){ .replica = peer_id(1), .known = 1, .asks = true }, &trail);
    incarnations_release(&trail);
    assert_ok(lone_say_buffer(&s->w, l, FRAME_HISTORY, &body));
    expect_own(s, peer_id(1));
    assert_false(is_over(l));
    stage_free(s);
}

static void test_who_is_behind_in_the_middle_of_its_boot_begins_another(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    assert_ok(count_one(&s->w, "ours"));
    assert_ok(count_one(&s->w, "ours"));
    say_trail(s, l, &(struct history_item){ .replica = peer_id(1), .known = 5 },
              (struct boots){ { { 0, MINE }, { 2, OTHER } }, 3, 3 });
    assert_true(s->w.node->incarnation_id != MINE);
    expect_own(s, part_of(1, s->w.node->incarnation_id));
    assert_int_equal(known_of(s, peer_id(1)), 2); /* both have that */
    assert_int_equal(s->w.node->own_seq, 0);
    assert_int_equal(value(s, "ours"), 2);
    assert_ok(lone_meet(&s->w, "bad:1", THEIRS, &l));
    say_entry(s, l, (struct said_block){ peer_id(1), 2, 5, 0, OTHER, MINE, 3, "ours" });
    assert_int_equal(value(s, "ours"), 5);
    assert_ok(count_one(&s->w, "ours"));
    assert_int_equal(value(s, "ours"), 6);
    stage_free(s);
}

/* bad:1 wrote "theirs" in boot 7 up to seq 2 and in boot 8, which is loose, up to seq 4. */
static struct lone_link *two_boots(struct stage *s, uint64_t firm)
{
    struct lone_link *l = enemy(s);
    say_entry(s, l, (struct said_block){ peer_id(THEIRS), 0, 2, 0, 7, 0, 1, "theirs" });
    say_entry(s, l, (struct said_block){ peer_id(THEIRS), 2, 4, firm > 2 ? 0 : 2, 8, 7, firm, "theirs" });
    assert_int_equal(value(s, "theirs"), 4);
    assert_int_equal(known_of(s, peer_id(THEIRS)), 4);
    return l;
}

static void test_a_want_from_another_history_gets_a_trail_and_no_entries(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = two_boots(s, 1);
    struct range_request want = { .replica = peer_id(THEIRS), .from = 2, .incarnation_id = OTHER };
    struct buffer body = { 0 };
    struct frame frame;
    range_request_put(&body, &want);
    assert_ok(lone_say_buffer(&s->w, s->good, FRAME_RANGE_REQUEST, &body));
    expect_trail(s->good, peer_id(THEIRS), 4, 0, true);
    assert_ok(lone_run_ms(&s->w, 50));
    assert_false(lone_hears(s->good, FRAME_BLOCK, &frame));
    want.incarnation_id = 7;
    range_request_put(&body, &want);
    assert_ok(lone_say_buffer(&s->w, s->good, FRAME_RANGE_REQUEST, &body));
    assert_ok(lone_run_ms(&s->w, 50));
    assert_true(lone_hears(s->good, FRAME_BLOCK, &frame));
    assert_false(is_over(l) || is_over(s->good));
    stage_free(s);
}

static void test_a_block_of_another_history_is_refused_and_answered_with_a_trail(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = two_boots(s, 1);
    uint64_t appended = s->w.appended;
    say_claim(s, l,
              (struct digest_item){ .replica = peer_id(THEIRS), .known = 9, .durable = 9, .incarnation_id = OTHER });
    say_entry(s, l, (struct said_block){ peer_id(THEIRS), 4, 9, 0, OTHER, OTHER, 1, "theirs" });
    expect_trail(l, peer_id(THEIRS), 4, 0, true);
    say_entry(s, l, (struct said_block){ peer_id(THEIRS), 4, 9, 0, OTHER, OTHER, 1, "theirs" });
    expect_no_trail(l); /* not for each of them */
    assert_int_equal(value(s, "theirs"), 4);
    assert_int_equal(s->w.appended, appended);
    assert_ok(lone_run_ms(&s->w, 1000));
    say_entry(s, l, (struct said_block){ peer_id(THEIRS), 2, 9, 0, 7, 7, 1, "theirs" }); /* boot 8 is not in it */
    expect_trail(l, peer_id(THEIRS), 4, 0, true);
    say_entry(s, l, (struct said_block){ peer_id(THEIRS), 4, 9, 0, 9, 8, 1, "theirs" });
    assert_int_equal(value(s, "theirs"), 9);
    stage_free(s);
}

static void test_the_loose_boot_at_the_fork_is_split_off(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = two_boots(s, 1);
    uint64_t record = s->w.append_of[RECORD_REASSIGNMENT];
    say_trail(s, l, &(struct history_item){ .replica = peer_id(THEIRS), .known = 6, .asks = true },
              (struct boots){ { { 0, 7 }, { 2, OTHER } }, 1, 1 });
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 1);
    assert_int_equal(s->w.last[NOTICE_SPLIT].number, 2);
    assert_int_equal(known_of(s, peer_id(THEIRS)), 2);
    assert_int_equal(known_of(s, part_of(THEIRS, 8)), 4);
    assert_int_equal(value(s, "theirs"), 4);
    assert_true(s->w.append_of[RECORD_REASSIGNMENT] > record);
    assert_true(is_over(l));
    expect_own(s, peer_id(1));
    l = enemy(s);
    say_entry(s, l, (struct said_block){ peer_id(THEIRS), 2, 6, 2, OTHER, 7, 1, "theirs" }); /* the other history */
    assert_int_equal(value(s, "theirs"), 6 + 2);
    check_serves((lone_meet(&s->w, "good:1", 2, &s->good), s));
    stage_free(s);
}

static void test_a_boot_that_is_gone_is_taken_in_no_more_and_its_holders_are_told(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = two_boots(s, 1);
    say_trail(s, l, &(struct history_item){ .replica = peer_id(THEIRS), .known = 2, .reassigned_id = 8 },
              (struct boots){ { { 0, 7 } }, 1, 1 });
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 1);
    assert_int_equal(known_of(s, peer_id(THEIRS)), 2);
    l = enemy(s);
    say_entry(s, l, (struct said_block){ peer_id(THEIRS), 2, 4, 2, 8, 7, 1, "theirs" });
    expect_trail(l, peer_id(THEIRS), 2, 8, true);
    assert_int_equal(known_of(s, peer_id(THEIRS)), 2);
    assert_int_equal(value(s, "theirs"), 4);
    assert_ok(lone_run_ms(&s->w, 1000));
    say_claim(s, l, (struct digest_item){ .replica = peer_id(THEIRS), .known = 4, .durable = 4, .incarnation_id = 8 });
    expect_trail(l, peer_id(THEIRS), 2, 8, true);
    struct frame frame;
    assert_ok(lone_run_ms(&s->w, 5000));
    assert_false(lone_hears(l, FRAME_RANGE_REQUEST, &frame)); /* whoever claims that is no source of it */
    stage_free(s);
}

static void test_a_part_that_comes_before_the_news_of_its_split_does_not_count_twice(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    two_boots(s, 1);
    say_entry(s, s->good, (struct said_block){ part_of(THEIRS, 8), 0, 4, 0, 8, 0, 1, "theirs" });
    assert_int_equal(value(s, "theirs"), 4);
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 1);
    assert_int_equal(known_of(s, peer_id(THEIRS)), 2);
    assert_int_equal(known_of(s, part_of(THEIRS, 8)), 4);
    stage_free(s);
}

static void test_histories_of_firm_boots_raise_the_alarm_once_a_link_and_stay(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = two_boots(s, 3);
    say_claim(s, l,
              (struct digest_item){ .replica = peer_id(THEIRS), .known = 6, .durable = 6, .incarnation_id = OTHER });
    for (int i = 0; i < 3; i++)
        say_trail(s, l, &(struct history_item){ .replica = peer_id(THEIRS), .known = 6 },
                  (struct boots){ { { 0, 7 }, { 2, OTHER } }, 3, 3 });
    assert_int_equal(s->w.notices[NOTICE_HISTORIES], 1);
    assert_string_equal(s->w.last[NOTICE_HISTORIES].node, "bad:1");
    say_trail(s, l, &(struct history_item){ .replica = peer_id(THEIRS), .known = 2, .reassigned_id = 8 },
              (struct boots){ { { 0, 7 } }, 3, 3 });
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 0);
    assert_int_equal(value(s, "theirs"), 4);
    assert_int_equal(known_of(s, peer_id(THEIRS)), 4);
    check_serves(s);
    stage_free(s);
}

/* Both are pledged, so neither may be judged; but somebody has to give way: the larger nonce, on either side. */
static void test_of_two_pledged_boots_the_larger_nonce_gives_way(void **state)
{
    (void)state;
    for (uint64_t other = 6; other <= 9; other += 3) {
        struct stage *s = stage_new();
        struct lone_link *l = two_boots(s, 1);
        uint32_t index;
        struct id128 id = peer_id(THEIRS);
        assert_ok(replicas_intern(s->w.node->replicas, &id, &index));
        incarnations_set_voted(replicas_history(s->w.node->replicas, index), 3);
        say_trail(s, l, &(struct history_item){ .replica = id, .known = 6 },
                  (struct boots){ { { 0, 7 }, { 2, other } }, 1, 3 });
        assert_int_equal(s->w.notices[NOTICE_SPLIT], other < 8);
        if (other > 8) expect_trail(l, id, 4, other, false);
        assert_int_equal(known_of(s, id), other < 8 ? 2 : 4);
        stage_free(s);
    }
}

/* --- the same id in HELLO --- */

static struct lone_link *copy_says_hello(struct stage *s)
{
    struct lone_link *l;
    struct frame frame;
    struct hello hello = peer_hello("copy:1", 1), answer;
    assert_ok(lone_accept(&s->w, &l));
    assert_ok(lone_say_hello(&s->w, l, &hello));
    assert_int_equal(s->w.notices[NOTICE_CLONE], 1);
    assert_true(lone_hears(l, FRAME_HELLO, &frame)); /* so that it sees the same */
    assert_ok(hello_read(frame.body, &answer));
    assert_true(id128_equal(&answer.replica, &hello.replica));
    return l;
}

static void test_a_copy_met_before_anything_was_written_splits_at_once(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    copy_says_hello(s);
    expect_own(s, part_of(1, MINE));
    assert_true(is_over(s->good));
    assert_ok(lone_meet(&s->w, "good:1", 2, &s->good));
    check_serves(s);
    stage_free(s);
}

static void test_a_copy_that_wrote_nothing_gives_way_and_this_node_stays(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    check_serves(s);
    struct lone_link *l = copy_says_hello(s);
    expect_trail(l, peer_id(1), 1, 0, false);
    say_trail(s, l, &(struct history_item){ .replica = peer_id(1), .known = 1 },
              (struct boots){ { { 0, MINE } }, 0, 0 });
    assert_true(is_over(l)); /* that is all there was to say */
    expect_own(s, peer_id(1));
    check_serves(s);
    stage_free(s);
}

static void test_a_copy_of_an_older_state_that_wrote_on_makes_both_give_way(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    check_serves(s);
    struct lone_link *l = copy_says_hello(s);
    say_trail(s, l, &(struct history_item){ .replica = peer_id(1), .known = 3 },
              (struct boots){ { { 0, OTHER } }, 0, 0 });
    expect_own(s, part_of(1, MINE));
    assert_ok(lone_meet(&s->w, "good:1", 2, &s->good));
    check_serves(s);
    stage_free(s);
}

/* --- when a boot becomes firm --- */

/* Time passes; both peers are there. */
static void live(struct stage *s, struct lone_link *other, uint64_t ms)
{
    for (uint64_t past = 0; past < ms; past += 500) {
        assert_ok(lone_say(&s->w, s->good, FRAME_PING, bytes_of("12345678", 8)));
        if (other) assert_ok(lone_say(&s->w, other, FRAME_PING, bytes_of("12345678", 8)));
        assert_ok(lone_run_ms(&s->w, 500));
    }
}

#define MEETING_MS 45000u /* longer than a node waits for others to turn up */

static struct digest_item claim_of_own(struct stage *s, uint64_t known, uint64_t pledged)
{
    return (struct digest_item){
        .replica = own_id(s), .known = known, .durable = known, .incarnation_id = MINE, .finalized = 0, .voted = pledged
    };
}

static void test_a_boot_is_firm_once_every_member_has_pledged(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    check_serves(s);
    say_claim(s, s->good, claim_of_own(s, 1, 0));
    live(s, l, 30000);
    assert_int_equal(own_trail(s)->voted, 0); /* others may still turn up */
    live(s, l, 15000);
    assert_true(own_trail(s)->voted == 1 && own_trail(s)->finalized == 0); /* the node itself, on its disk */
    assert_true(s->w.append_of[RECORD_VOTES] > 0);
    say_claim(s, s->good, claim_of_own(s, 1, 1));
    live(s, l, 5000);
    assert_int_equal(own_trail(s)->finalized, 0); /* bad:1 could still split it off */
    say_claim(s, l, claim_of_own(s, 1, 1));
    live(s, l, 3000);
    assert_int_equal(own_trail(s)->finalized, 1);
    struct frame frame;
    struct block_reader reader;
    uint64_t firm = 0;
    assert_ok(count_one(&s->w, "ours"));
    assert_ok(lone_run_ms(&s->w, 50));
    while (lone_hears(s->good, FRAME_BLOCK, &frame)) {
        assert_ok(block_open(&reader, frame.body));
        firm = reader.header.finalized;
    }
    assert_int_equal(firm, 1);
    stage_free(s);
}

static void test_a_member_that_was_not_compared_keeps_every_boot_loose(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct buffer body = { 0 };
    check_serves(s);
    member_put(&body, &(struct member_item){ .node = bytes_of_text("silent:1") });
    assert_ok(lone_say_buffer(&s->w, s->good, FRAME_MEMBERS, &body));
    say_claim(s, s->good, claim_of_own(s, 1, 1));
    live(s, NULL, 2 * MEETING_MS);
    assert_true(own_trail(s)->voted == 0 && own_trail(s)->finalized == 0);
    struct lone_link *silent;
    assert_ok(lone_meet(&s->w, "silent:1", 4, &silent));
    live(s, silent, 3000);
    assert_int_equal(own_trail(s)->voted, 1);
    stage_free(s);
}

static void test_a_node_without_members_has_nobody_to_vouch_for_its_disk(void **state)
{
    (void)state;
    struct stage *s = calloc(1, sizeof *s);
    assert_non_null(s);
    assert_ok(lone_start(&s->w, LONE_NAME, NULL, 1));
    assert_ok(count_one(&s->w, "ours"));
    assert_ok(lone_run_ms(&s->w, 4 * MEETING_MS));
    assert_true(own_trail(s)->voted == 0 && own_trail(s)->finalized == 0);
    stage_free(s);
}

static void test_what_a_peer_has_pledged_is_pledged_here_and_the_owner_told_once_it_is_on_disk(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = two_boots(s, 1);
    struct digest_item claim = { .replica = peer_id(THEIRS), .known = 4, .durable = 4, .incarnation_id = 8 };
    struct id128 id = peer_id(THEIRS);
    const struct incarnation_history *trail =
        replicas_history(s->w.node->replicas, replicas_find(s->w.node->replicas, &id));
    claim.finalized = 1;
    claim.voted = 3;
    struct buffer body = { 0 };
    struct frame frame;
    while (lone_hears(l, FRAME_DIGEST, &frame)) continue;
    digest_begin(&body, true);
    digest_put(&body, &claim);
    struct shared *said = frame_new(FRAME_DIGEST, buffer_view(&body));
    assert_non_null(said);
    struct event event = { .kind = EVENT_LINK_BYTES, .as.link = { .link = l->id } };
    event.as.link.bytes = bytes_of(said->ptr, said->len);
    assert_ok(lone_step(&s->w, event));
    shared_drop(said);
    buffer_release(&body);
    assert_int_equal(trail->voted, 1); /* not before it is on disk */
    assert_ok(lone_event(&s->w, (struct event){ .kind = EVENT_TICK }));
    assert_true(trail->voted == 3 && trail->finalized == 1);
    assert_int_equal(s->w.append_of[RECORD_VOTES], s->w.appended);
    assert_ok(lone_run_ms(&s->w, CONFIRM_MS));
    bool whole, told = false;
    struct reader items;
    struct digest_item item;
    while (lone_hears(l, FRAME_DIGEST, &frame)) {
        assert_ok(digest_read(frame.body, &whole, &items));
        while (digest_next(&items, &item)) told |= id128_equal(&item.replica, &id) && item.voted == 3;
    }
    assert_true(told);
    say_trail(s, l, &(struct history_item){ .replica = id, .known = 6 },
              (struct boots){ { { 0, 7 }, { 2, 9 } }, 1, 1 });
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 0); /* it keeps its word */
    expect_trail(l, id, 4, 9, false);
    stage_free(s);
}

/* On a slow link the end of an earlier answer may still come, and is not the end of this one. */
/* An owner pledges once. What it wrote last may not be in the journal here, */
static void test_a_pledge_holds_for_entries_that_are_on_their_way_to_the_disk(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    const struct id128 id = peer_id(2);
    const struct digest_item claim = { .replica = id, .known = 1, .durable = 1, .incarnation_id = 7, .voted = 1 };
    const struct block_header head = { .kind = BLOCK_DELTA, .replica = id, .incarnation_id = 7 };
    const struct entry entry = { .seq = 1, .net = 1 };
    struct buffer block = { 0 }, digest = { 0 }, both = { 0 };
    struct block_writer writer;
    block_begin(&writer, &block, &head);
    block_put(&writer, s->w.node->replicas, bytes_of_text("theirs"), &entry);
    block_end(&writer, 1);
    digest_begin(&digest, false);
    digest_put(&digest, &claim);
    struct shared *frames[] = { frame_new(FRAME_BLOCK, buffer_view(&block)),
                                frame_new(FRAME_DIGEST, buffer_view(&digest)) };
    for (uint32_t i = 0; i < 2; i++) {
        assert_non_null(frames[i]);
        buffer_bytes(&both, bytes_of(frames[i]->ptr, frames[i]->len));
        shared_drop(frames[i]);
    }
    assert_ok(lone_bytes(&s->w, s->good, buffer_view(&both)));
    assert_int_equal(replicas_history(s->w.node->replicas, replicas_find(s->w.node->replicas, &id))->voted, 1);
    buffer_release(&block);
    buffer_release(&digest);
    buffer_release(&both);
    stage_free(s);
}

/* ... or not even have left when that was said. */
static void test_what_leaves_after_a_pledge_says_so(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct keyspace *k = node_keyspace(s->w.node);
    const struct bytes name = bytes_of_text("ours");
    struct frame frame;
    struct block_reader reader;
    struct read_result seen;
    uint64_t pledged = 0;
    check_serves(s);
    say_claim(s, s->good, claim_of_own(s, 1, 0));
    live(s, NULL, 40000);
    for (uint32_t i = 0; i < 200 && own_trail(s)->voted == 0; i++) {
        assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &seen)); /* goes along with a pledge that is due */
        s->w.now_ms += 2 * BURST_INTERVAL_MS;
        assert_ok(lone_event(&s->w, (struct event){ .kind = EVENT_TICK }));
    }
    assert_int_equal(own_trail(s)->voted, 1);
    assert_ok(lone_run_ms(&s->w, 50));
    while (lone_hears(s->good, FRAME_BLOCK, &frame)) {
        assert_ok(block_open(&reader, frame.body));
        pledged = reader.header.voted;
    }
    assert_int_equal(pledged, 1);
    stage_free(s);
}

static void test_what_was_asked_for_since_the_entries_differ_is_taken_after_the_end_of_an_earlier_answer(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    two_boots(s, 5);
    const struct id128 id = peer_id(THEIRS);
    say_other_entries(s, s->good, (struct digest_item){ .replica = id, .known = 4, .durable = 4, .incarnation_id = 8 });
    say_entry(s, s->good, (struct said_block){ id, 2, 4, 0, 8, 7, 5, "theirs" });
    say_entry(s, s->good, (struct said_block){ id, 0, 1, 0, 7, 0, 5, "missing" });
    assert_int_equal(value(s, "missing"), 1);
    stage_free(s);
}

/* Somebody had split OTHER's boot off, which is firm on bad:1, and good:1 has told of that part. */
static void test_an_owner_goes_on_under_its_own_id_also_when_it_has_heard_of_the_others_part(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    const struct id128 before = peer_id(1);
    check_serves(s);
    say_claim(s, s->good, claim_of_own(s, 1, 1));
    live(s, NULL, MEETING_MS + 3000);
    assert_int_equal(own_trail(s)->finalized, 1);
    say_entry(s, s->good, (struct said_block){ part_of(1, OTHER), 0, 5, 0, OTHER, 0, 1, "ours" });
    struct lone_link *l = enemy(s);
    say_claim(s, l, (struct digest_item){ peer_id(1), 5, 5, OTHER, 1, 1, 0 });
    say_trail(s, l, &(struct history_item){ .replica = peer_id(1), .known = 5 },
              (struct boots){ { { 0, OTHER } }, 1, 1 });
    assert_int_equal(s->w.notices[NOTICE_HISTORIES], 1);
    const struct id128 own = own_id(s);
    assert_false(id128_equal(&own, &before)); /* or bad:1 never gets what is counted from now on */
    stage_free(s);
}

/* One step whose appends another node recovers, as after a crash behind them. */
static void step_for_heir(struct stage *s, struct event event, struct node *heir)
{
    struct actions actions = { 0 };
    event.now_ms = s->w.now_ms;
    event.now_us = s->w.now_ms * 1000;
    event.wall_ms = 1700000000000u + s->w.now_ms;
    assert_ok(node_step(s->w.node, &event, &actions));
    for (uint32_t i = 0; i < actions.count; i++) {
        const struct action *a = &actions.items[i];
        for (uint32_t k = 0; a->kind == ACTION_APPEND && k < a->as.append.count; k++) {
            const struct record *r = &a->as.append.records[k];
            assert_ok(node_recover(heir, r->kind, bytes_of(r->bytes->ptr + r->skip, r->bytes->len - r->skip)));
        }
    }
    assert_ok(lone_done(&s->w, &actions, ERR_OK));
}

static void test_a_pledge_that_was_written_with_the_boots_first_entries_outlives_a_crash(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone after = { .now_ms = 0 };
    const struct id128 id = peer_id(2);
    const struct digest_item claim = { .replica = id, .known = 1, .durable = 1, .incarnation_id = 7, .voted = 1 };
    const struct block_header head = { .kind = BLOCK_DELTA, .replica = id, .incarnation_id = 7 };
    const struct entry entry = { .seq = 1, .net = 1 };
    struct buffer block = { 0 }, digest = { 0 }, both = { 0 };
    struct block_writer writer;
    block_begin(&writer, &block, &head);
    block_put(&writer, s->w.node->replicas, bytes_of_text("theirs"), &entry);
    block_end(&writer, 1);
    digest_begin(&digest, false);
    digest_put(&digest, &claim);
    struct shared *frames[] = { frame_new(FRAME_BLOCK, buffer_view(&block)),
                                frame_new(FRAME_DIGEST, buffer_view(&digest)) };
    for (uint32_t i = 0; i < 2; i++) {
        buffer_bytes(&both, bytes_of(frames[i]->ptr, frames[i]->len));
        shared_drop(frames[i]);
    }
    struct node *heir = heir_new(s, &after, false);
    struct event event = { .kind = EVENT_LINK_BYTES, .as.link = { .link = s->good->id } };
    event.as.link.bytes = buffer_view(&both);
    step_for_heir(s, event, heir);
    assert_ok(lone_event(&s->w, (struct event){ .kind = EVENT_TICK })); /* on disk, and told */
    assert_ok(lone_run_ms(&s->w, CONFIRM_MS));
    struct frame frame;
    struct reader items;
    struct digest_item item;
    bool whole, told = false;
    while (lone_hears(s->good, FRAME_DIGEST, &frame)) {
        assert_ok(digest_read(frame.body, &whole, &items));
        while (digest_next(&items, &item)) told |= id128_equal(&item.replica, &id) && item.voted == 1;
    }
    assert_true(told);
    assert_ok(lone_begin(&after));
    const struct incarnation_history *trail = replicas_history(heir->replicas, replicas_find(heir->replicas, &id));
    buffer_release(&block);
    buffer_release(&digest);
    buffer_release(&both);
    assert_int_equal(trail->voted, 1);
    lone_end(&after);
    stage_free(s);
}

/* A backup of a node that had no members, restored twice: alone each goes on under the lost node's id. */
static void test_who_was_restored_goes_on_under_another_id_once(void **state)
{
    (void)state;
    struct stage lost = { .counted = 0 }, *s = calloc(1, sizeof *s);
    struct lone_link *twin;
    assert_non_null(s);
    assert_ok(lone_start(&lost.w, LONE_NAME, NULL, 1));
    assert_ok(count_one(&lost.w, "ours"));
    const uint64_t nonce = heir_new(&lost, &s->w, true)->incarnation_id;
    node_was_restored(s->w.node, replicas_id(s->w.node->replicas, s->w.node->own), 1);
    assert_ok(lone_begin(&s->w));
    assert_ok(count_one(&s->w, "ours"));
    expect_own(s, peer_id(1));
    const struct hello hello = peer_hello("twin:1", 1);
    assert_ok(lone_accept(&s->w, &twin));
    assert_ok(lone_say_hello(&s->w, twin, &hello));
    say_trail(s, twin, &(struct history_item){ .replica = peer_id(1), .known = 5 },
              (struct boots){ { { 0, MINE }, { 1, OTHER } }, 0, 0 });
    expect_own(s, part_of(1, nonce));
    assert_ok(lone_meet(&s->w, "good:1", 2, &s->good)); /* the first member */
    expect_own(s, part_of(1, nonce));
    assert_false(is_over(s->good));
    assert_int_equal(s->w.notices[NOTICE_RESTORED], 1);
    lone_end(&lost.w);
    stage_free(s);
}

static void test_a_full_disk_keeps_nobody_from_another_id(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    assert_ok(count_one(&s->w, "ours"));
    struct event event = { .kind = EVENT_JOURNAL };
    event.as.journal.full = true;
    assert_ok(lone_event(&s->w, event));
    assert_err(count_one(&s->w, "ours"), ERR_FULL);
    say_trail(s, l, &(struct history_item){ .replica = peer_id(1), .known = 5 },
              (struct boots){ { { 0, OTHER } }, 0, 0 });
    expect_own(s, part_of(1, MINE));
    assert_err(count_one(&s->w, "ours"), ERR_FULL);
    stage_free(s);
}

/* The frame arrives; nothing is written yet. */
static void arrives(struct stage *s, const struct lone_link *l, enum frame_kind kind, struct buffer *body)
{
    struct shared *frame = frame_new(kind, buffer_view(body));
    struct event event = { .kind = EVENT_LINK_BYTES, .as.link = { .link = l->id } };
    event.as.link.bytes = bytes_of(frame->ptr, frame->len);
    assert_ok(lone_step(&s->w, event));
    shared_drop(frame);
    buffer_release(body);
}

/* bad:1's boot 8 is firm, so its entry comes without the version before. Who is handed that must know why. */
static void test_what_is_passed_on_before_it_is_synced_says_that_its_boot_is_firm(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    struct block_reader reader;
    struct frame frame;
    say_entry(s, l, (struct said_block){ peer_id(THEIRS), 0, 2, 0, 7, 0, 1, "theirs" });
    struct buffer body = block_of(s, (struct said_block){ peer_id(THEIRS), 2, 4, 0, 8, 7, 3, "theirs" });
    arrives(s, l, FRAME_BLOCK, &body);
    assert_ok(lone_step(&s->w, (struct event){ .kind = EVENT_WRITTEN, .as.done.append = s->w.appended }));
    while (lone_hears(s->good, FRAME_BLOCK, &frame)) continue;
    range_request_put(&body, &(struct range_request){ .replica = peer_id(THEIRS), .from = 2, .incarnation_id = 7 });
    arrives(s, s->good, FRAME_RANGE_REQUEST, &body);
    assert_true(lone_hears(s->good, FRAME_BLOCK, &frame));
    assert_ok(block_open(&reader, frame.body));
    assert_int_equal(reader.header.to, 4);
    assert_int_equal(reader.header.finalized, 3);
    stage_free(s);
}

static void count_older(void *count, const struct visit *visit)
{
    struct entry older[BEFORE_IMAGES_MAX];
    for (uint32_t i = 0; i < visit->count; i++)
        *(uint32_t *)count += visit_before_images(visit, &visit->entries[i], older);
}

/* That boot 8 is firm may be heard before what bad:1 wrote when it was not. */
static void test_nothing_is_kept_for_a_split_that_cannot_be_any_more(void **state)
{
    (void)state;
    for (uint64_t firm = 1; firm <= 3; firm += 2) {
        struct stage *s = stage_new();
        struct lone_link *l = two_boots(s, firm);
        struct walk walk = { 0 };
        uint32_t count = 0;
        say_entry(s, l, (struct said_block){ peer_id(THEIRS), 4, 5, 2, 8, 8, 1, "theirs" });
        assert_int_equal(value(s, "theirs"), 5);
        while (keyspace_walk(s->w.node->keyspace, &walk, 10, count_older, &count)) continue;
        assert_int_equal(count, firm == 1);
        stage_free(s);
    }
}

/* The owner's boot 8 wrote nothing and is firm; the next one, 9, begins in the same place and is loose. */
static void test_what_a_late_sync_settles_says_nothing_of_the_next_boot(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    const struct id128 id = peer_id(THEIRS);
    struct buffer body = block_of(s, (struct said_block){ id, 0, 2, 0, 7, 0, 3, "theirs" });
    arrives(s, l, FRAME_BLOCK, &body);
    body = block_of(s, (struct said_block){ id, 2, 4, 2, 9, 7, 2, "theirs" });
    arrives(s, l, FRAME_BLOCK, &body);
    assert_ok(lone_event(&s->w, (struct event){ .kind = EVENT_TICK })); /* now the disk is done */
    say_trail(s, l, &(struct history_item){ .replica = id, .known = 2, .reassigned_id = 9 },
              (struct boots){ { { 0, 7 } }, 2, 2 });
    l = enemy(s);
    say_entry(s, l, (struct said_block){ part_of(THEIRS, 9), 0, 5, 0, 9, 0, 1, "later" });
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 1);
    assert_int_equal(value(s, "later"), 5);
    stage_free(s);
}

/* Boot 8 is firm here, good:1 has it as a part. */
static void test_nobody_asks_for_ever_for_the_part_of_a_boot_that_stays(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = two_boots(s, 3);
    const struct id128 part = part_of(THEIRS, 8);
    uint32_t asked[5] = { 0 };
    say_claim(s, s->good, (struct digest_item){ .replica = part, .known = 4, .durable = 4, .incarnation_id = 8 });
    for (uint32_t minute = 0; minute < 5; minute++) {
        for (uint32_t i = 0; i < 120; i++) {
            struct frame frame;
            struct reader wants;
            struct range_request want;
            live(s, l, 500);
            while (lone_hears(s->good, FRAME_RANGE_REQUEST, &frame)) {
                assert_ok(range_requests_read(frame.body, &wants));
                while (range_request_next(&wants, &want)) {
                    if (!id128_equal(&want.replica, &part)) continue;
                    asked[minute]++;
                    say_entry(s, s->good, (struct said_block){ part, 0, 4, 0, 8, 0, 1, "theirs" });
                }
            }
        }
    }
    assert_int_equal(value(s, "theirs"), 4);
    assert_int_equal(asked[4], 0);
    stage_free(s);
}

/* The process, and all around it, stood still. */
static void test_a_node_that_stood_still_gives_the_others_time_to_turn_up(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    check_serves(s);
    say_claim(s, s->good, claim_of_own(s, 1, 0));
    s->w.now_ms += 60000;
    live(s, NULL, 3000);
    assert_int_equal(own_trail(s)->voted, 0);
    stage_free(s);
}

/* A snapshot's trail names a boot of which nothing got to the disk. */
static void test_a_boot_of_which_nothing_is_here_after_a_crash_is_not_in_the_trail(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone after = { .now_ms = 0 };
    struct lone_link *l = enemy(s);
    const struct id128 id = peer_id(THEIRS);
    say_entry(s, l, (struct said_block){ id, 0, 2, 0, 7, 0, 1, "theirs" });
    struct keyspace *k = node_keyspace(s->w.node);
    struct read_result seen;
    assert_ok(keyspace_add(k, keyspace_hash(k, bytes_of_text("ours")), bytes_of_text("ours"), 1, &seen));
    assert_ok(lone_step(&s->w, (struct event){ .kind = EVENT_DIRTY })); /* what comes now waits for this append */
    struct buffer body = block_of(s, (struct said_block){ id, 2, 4, 0, 7, 7, 1, "theirs" });
    arrives(s, l, FRAME_BLOCK, &body);
    body = block_of(s, (struct said_block){ id, 4, 6, 4, 8, 7, 1, "theirs" });
    arrives(s, l, FRAME_BLOCK, &body);
    struct node *heir = heir_new(s, &after, true); /* a snapshot that begins now, and a crash right after it */
    body = block_of(s, (struct said_block){ id, 0, 2, 0, 7, 0, 1, "theirs" });
    assert_ok(node_recover(heir, RECORD_PEER, buffer_view(&body)));
    buffer_release(&body);
    assert_ok(lone_begin(&after));
    struct stage t = { .w = after };
    struct lone_link *m;
    assert_ok(lone_meet(&t.w, "bad:1", THEIRS, &m));
    /* Boot 8 went on from a copy; boot 7 itself wrote on. */
    say_entry(&t, m, (struct said_block){ id, 2, 6, 0, 7, 7, 1, "theirs" });
    const struct incarnation_history *trail = replicas_history(heir->replicas, replicas_find(heir->replicas, &id));
    const bool is_right = incarnations_writer_at(trail, 6) == 7;
    say_claim(&t, m, (struct digest_item){ .replica = id, .known = 6, .durable = 6, .incarnation_id = 7 });
    say_trail(&t, m, &(struct history_item){ .replica = id, .known = 6 }, (struct boots){ { { 0, 7 } }, 1, 1 });
    if (t.w.notices[NOTICE_SPLIT] > 0) {
        assert_ok(lone_meet(&t.w, "bad:1", THEIRS, &m));
        say_entry(&t, m, (struct said_block){ id, 4, 6, 0, 7, 7, 1, "theirs" });
    }
    assert_true(is_right);
    assert_int_equal(value(&t, "theirs"), 6);
    lone_end(&t.w);
    stage_free(s);
}

/* A backup from before so many restarts that nobody remembers who wrote on from there: what was counted on it before it
 * met anybody looks like what others have already. */
static void test_a_boot_on_a_backup_from_long_ago_gives_way(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = enemy(s);
    struct incarnation_history trail = { 0 };
    struct buffer body = { 0 };
    assert_ok(count_one(&s->w, "ours"));
    assert_ok(count_one(&s->w, "ours"));
    for (uint64_t i = 0; i < INCARNATIONS_MAX + 2; i++) assert_ok(incarnations_extend(&trail, 3 * i, OTHER + i));
    incarnations_set_finalized(&trail, 199);
    history_item_put(&body, &(struct history_item){ .replica = peer_id(1), .known = 200 }, &trail);
    incarnations_release(&trail);
    assert_ok(lone_say_buffer(&s->w, l, FRAME_HISTORY, &body));
    expect_own(s, part_of(1, MINE));
    assert_int_equal(known_of(s, peer_id(1)), 0);
    assert_int_equal(value(s, "ours"), 2);
    assert_ok(lone_meet(&s->w, "bad:1", THEIRS, &l));
    say_entry(s, l, (struct said_block){ peer_id(1), 0, 200, 0, OTHER + INCARNATIONS_MAX + 1, 0, 199, "ours" });
    assert_int_equal(value(s, "ours"), 202);
    stage_free(s);
}

static void say_floor(struct stage *s, struct lone_link *l, struct id128 replica, uint64_t floor)
{
    struct buffer body = { 0 };
    horizon_item_put(&body, &(struct horizon_item){ replica, floor });
    assert_ok(lone_say_buffer(&s->w, l, FRAME_HORIZONS, &body));
}

/* good:1 has not heard yet that boot 8 was split off, in which counters were dropped. */
static void test_what_was_dropped_in_a_boot_that_is_gone_says_nothing_of_the_others(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = two_boots(s, 1);
    const struct id128 id = peer_id(THEIRS);
    say_trail(s, l, &(struct history_item){ .replica = id, .known = 2, .reassigned_id = 8 },
              (struct boots){ { { 0, 7 } }, 1, 1 });
    assert_int_equal(known_of(s, id), 2);
    assert_ok(lone_meet(&s->w, "good:1", 2, &s->good));
    say_claim(s, s->good, (struct digest_item){ .replica = id, .known = 4, .durable = 4, .incarnation_id = 8 });
    say_floor(s, s->good, id, 4);
    assert_ok(lone_meet(&s->w, "good:1", 2, &s->good)); /* now it has */
    say_claim(s, s->good, (struct digest_item){ .replica = id, .known = 2, .durable = 2, .incarnation_id = 7 });
    say_floor(s, s->good, id, 2);
    l = enemy(s);
    say_entry(s, l, (struct said_block){ id, 2, 3, 0, 7, 7, 1, "theirs" });
    assert_int_equal(value(s, "theirs"), 3 + 2);
    stage_free(s);
}

static void test_a_node_reports_a_peer_that_has_finalized_what_it_reassigned(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    say_trail(s, two_boots(s, 1), &(struct history_item){ .replica = peer_id(THEIRS), .known = 2, .reassigned_id = 8 },
              (struct boots){ { { 0, 7 } }, 1, 1 });
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 1);
    say_trail(s, enemy(s), &(struct history_item){ .replica = peer_id(THEIRS), .known = 4 },
              (struct boots){ { { 0, 7 }, { 2, 8 } }, 3, 3 });
    assert_int_equal(s->w.notices[NOTICE_HISTORIES], 1);
    stage_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_boot_on_a_backup_from_long_ago_gives_way),
        cmocka_unit_test(test_who_is_behind_its_own_claims_goes_on_under_a_new_id),
        cmocka_unit_test(test_a_split_waits_for_what_is_under_way_and_writes_wait_for_it),
        cmocka_unit_test(test_a_split_waits_for_a_transaction_that_has_begun),
        cmocka_unit_test(test_nobody_is_put_off_for_work_that_takes_long),
        cmocka_unit_test(test_a_copy_that_knows_what_is_on_its_way_here_proves_nothing),
        cmocka_unit_test(test_who_is_behind_in_the_middle_of_its_boot_begins_another),
        cmocka_unit_test(test_a_want_from_another_history_gets_a_trail_and_no_entries),
        cmocka_unit_test(test_a_block_of_another_history_is_refused_and_answered_with_a_trail),
        cmocka_unit_test(test_the_loose_boot_at_the_fork_is_split_off),
        cmocka_unit_test(test_a_boot_that_is_gone_is_taken_in_no_more_and_its_holders_are_told),
        cmocka_unit_test(test_a_part_that_comes_before_the_news_of_its_split_does_not_count_twice),
        cmocka_unit_test(test_histories_of_firm_boots_raise_the_alarm_once_a_link_and_stay),
        cmocka_unit_test(test_of_two_pledged_boots_the_larger_nonce_gives_way),
        cmocka_unit_test(test_a_copy_met_before_anything_was_written_splits_at_once),
        cmocka_unit_test(test_a_copy_that_wrote_nothing_gives_way_and_this_node_stays),
        cmocka_unit_test(test_a_copy_of_an_older_state_that_wrote_on_makes_both_give_way),
        cmocka_unit_test(test_a_boot_is_firm_once_every_member_has_pledged),
        cmocka_unit_test(test_a_member_that_was_not_compared_keeps_every_boot_loose),
        cmocka_unit_test(test_a_node_without_members_has_nobody_to_vouch_for_its_disk),
        cmocka_unit_test(test_what_a_peer_has_pledged_is_pledged_here_and_the_owner_told_once_it_is_on_disk),
        cmocka_unit_test(test_a_pledge_holds_for_entries_that_are_on_their_way_to_the_disk),
        cmocka_unit_test(test_what_leaves_after_a_pledge_says_so),
        cmocka_unit_test(test_what_was_asked_for_since_the_entries_differ_is_taken_after_the_end_of_an_earlier_answer),
        cmocka_unit_test(test_an_owner_goes_on_under_its_own_id_also_when_it_has_heard_of_the_others_part),
        cmocka_unit_test(test_a_pledge_that_was_written_with_the_boots_first_entries_outlives_a_crash),
        cmocka_unit_test(test_who_was_restored_goes_on_under_another_id_once),
        cmocka_unit_test(test_a_full_disk_keeps_nobody_from_another_id),
        cmocka_unit_test(test_what_is_passed_on_before_it_is_synced_says_that_its_boot_is_firm),
        cmocka_unit_test(test_nothing_is_kept_for_a_split_that_cannot_be_any_more),
        cmocka_unit_test(test_what_a_late_sync_settles_says_nothing_of_the_next_boot),
        cmocka_unit_test(test_nobody_asks_for_ever_for_the_part_of_a_boot_that_stays),
        cmocka_unit_test(test_a_node_that_stood_still_gives_the_others_time_to_turn_up),
        cmocka_unit_test(test_a_boot_of_which_nothing_is_here_after_a_crash_is_not_in_the_trail),
        cmocka_unit_test(test_what_was_dropped_in_a_boot_that_is_gone_says_nothing_of_the_others),
        cmocka_unit_test(test_a_node_reports_a_peer_that_has_finalized_what_it_reassigned),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
