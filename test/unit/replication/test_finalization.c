/* SPDX-License-Identifier: Apache-2.0 */
/* One real node and scripted peers: when an incarnation is voted on and finalized, and how finalization interacts with
 * crashes and reassignment. */
#include "sim/shorthands.h"
#include "test/unit/replication/divergence_fixture.h"

/* Advances time while both peers send heartbeats. */
static void run_ms(struct peer_fixture *s, struct mock_link *other, uint64_t ms)
{
    for (uint64_t past = 0; past < ms; past += 500) {
        assert_ok(mock_ping(&s->w, s->good));
        if (other) assert_ok(mock_ping(&s->w, other));
        assert_ok(mock_run_ms(&s->w, 500));
    }
}

#define DISCOVERY_MS 45000u /* longer than a node waits for other members to appear */

static struct digest_item own_digest_entry(struct peer_fixture *s, uint64_t known, uint64_t voted)
{
    return (struct digest_item){
        .replica = own_id(s), .known = known, .durable = known, .incarnation_id = MINE, .finalized = 0, .voted = voted
    };
}

static void test_incarnation_is_finalized_once_every_member_has_voted(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    check_serves(s);
    send_digest_entry(s, s->good, own_digest_entry(s, 1, 0));
    run_ms(s, l, 30000);
    assert_int_equal(own_history(s)->voted, 0); /* other members may still appear */
    run_ms(s, l, 15000);
    assert_true(own_history(s)->voted == 1 && own_history(s)->finalized == 0); /* its own durable vote */
    assert_true(s->w.append_of[RECORD_VOTES] > 0);
    send_digest_entry(s, s->good, own_digest_entry(s, 1, 1));
    run_ms(s, l, 5000);
    assert_int_equal(own_history(s)->finalized, 0); /* bad:1 could still reassign it */
    send_digest_entry(s, l, own_digest_entry(s, 1, 1));
    run_ms(s, l, 3000);
    assert_int_equal(own_history(s)->finalized, 1);
    struct frame frame;
    struct block_reader reader;
    uint64_t finalized = 0;
    assert_ok(count_one(&s->w, "ours"));
    assert_ok(mock_run_ms(&s->w, 50));
    while (mock_receive(s->good, FRAME_BLOCK, &frame)) {
        assert_ok(block_open(&reader, frame.body));
        finalized = reader.header.finalized;
    }
    assert_int_equal(finalized, 1);
    peer_fixture_free(s);
}

static void test_unreached_member_blocks_finalization(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct buffer body = { 0 };
    check_serves(s);
    member_put(&body, &(struct member_item){ .node = bytes_of_text("silent:1") });
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_MEMBERS, &body));
    send_digest_entry(s, s->good, own_digest_entry(s, 1, 1));
    run_ms(s, NULL, 2 * DISCOVERY_MS);
    assert_true(own_history(s)->voted == 0 && own_history(s)->finalized == 0);
    struct mock_link *silent;
    assert_ok(mock_connect_peer(&s->w, "silent:1", 4, &silent));
    run_ms(s, silent, 3000);
    assert_int_equal(own_history(s)->voted, 1);
    peer_fixture_free(s);
}

static void test_node_without_members_never_finalizes(void **state)
{
    (void)state;
    struct peer_fixture *s = calloc(1, sizeof *s);
    assert_non_null(s);
    assert_ok(mock_start(&s->w, NODE_UNDER_TEST, NULL, 1));
    assert_ok(count_one(&s->w, "ours"));
    assert_ok(mock_run_ms(&s->w, 4 * DISCOVERY_MS));
    assert_true(own_history(s)->voted == 0 && own_history(s)->finalized == 0);
    peer_fixture_free(s);
}

static void test_peer_vote_is_adopted_and_announced_once_durable(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = two_incarnations(s, 1);
    struct digest_item reported = { .replica = peer_id(THEIRS), .known = 4, .durable = 4, .incarnation_id = 8 };
    struct id128 id = peer_id(THEIRS);
    const struct incarnation_history *history =
        replicas_history(s->w.node->replicas, replicas_find(s->w.node->replicas, &id));
    reported.finalized = 1;
    reported.voted = 3;
    struct buffer body = { 0 };
    struct frame frame;
    while (mock_receive(l, FRAME_DIGEST, &frame)) continue;
    digest_begin(&body, true);
    digest_put(&body, &reported);
    struct shared *sent = frame_new(FRAME_DIGEST, buffer_view(&body));
    assert_non_null(sent);
    struct event event = { .kind = EVENT_LINK_BYTES, .as.link = { .link = l->id } };
    event.as.link.bytes = bytes_of(sent->ptr, sent->len);
    assert_ok(mock_step(&s->w, event));
    shared_drop(sent);
    buffer_release(&body);
    assert_int_equal(history->voted, 1); /* not before it is durable */
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_TICK }));
    assert_true(history->voted == 3 && history->finalized == 1);
    assert_int_equal(s->w.append_of[RECORD_VOTES], s->w.appended);
    assert_ok(mock_run_ms(&s->w, CONFIRM_MS));
    bool is_full, announced = false;
    struct reader items;
    struct digest_item item;
    while (mock_receive(l, FRAME_DIGEST, &frame)) {
        assert_ok(digest_read(frame.body, &is_full, &items));
        while (digest_next(&items, &item)) announced |= id128_equal(&item.replica, &id) && item.voted == 3;
    }
    assert_true(announced);
    send_history(s, l, &(struct history_item){ .replica = id, .known = 6 },
                 (struct incarnations){ { { 0, 7 }, { 2, 9 } }, 1, 1 });
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 0); /* the vote is binding */
    expect_history(l, id, 4, 9, false);
    peer_fixture_free(s);
}

/* An owner votes once, and its latest entries may not be in this node's journal yet. */
static void test_vote_covers_entries_that_are_not_synced_yet(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const struct id128 id = peer_id(2);
    const struct digest_item reported = { .replica = id, .known = 1, .durable = 1, .incarnation_id = 7, .voted = 1 };
    const struct block_header header = { .kind = BLOCK_DELTA, .replica = id, .incarnation_id = 7 };
    const struct entry entry = { .seq = 1, .net = 1 };
    struct buffer block = { 0 }, digest = { 0 }, both = { 0 };
    struct block_writer writer;
    block_begin(&writer, &block, &header);
    block_put(&writer, s->w.node->replicas, bytes_of_text("theirs"), &entry);
    block_end(&writer, 1);
    digest_begin(&digest, false);
    digest_put(&digest, &reported);
    struct shared *frames[] = { frame_new(FRAME_BLOCK, buffer_view(&block)),
                                frame_new(FRAME_DIGEST, buffer_view(&digest)) };
    for (uint32_t i = 0; i < 2; i++) {
        assert_non_null(frames[i]);
        buffer_bytes(&both, bytes_of(frames[i]->ptr, frames[i]->len));
        shared_drop(frames[i]);
    }
    assert_ok(mock_bytes(&s->w, s->good, buffer_view(&both)));
    assert_int_equal(replicas_history(s->w.node->replicas, replicas_find(s->w.node->replicas, &id))->voted, 1);
    buffer_release(&block);
    buffer_release(&digest);
    buffer_release(&both);
    peer_fixture_free(s);
}

/* The owner may not even have sent those entries when it announced its vote. */
static void test_blocks_sent_after_a_vote_carry_it(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct keyspace *k = node_keyspace(s->w.node);
    const struct bytes name = bytes_of_text("ours");
    struct frame frame;
    struct block_reader reader;
    struct read_result reading;
    uint64_t voted = 0;
    check_serves(s);
    send_digest_entry(s, s->good, own_digest_entry(s, 1, 0));
    run_ms(s, NULL, 40000);
    for (uint32_t i = 0; i < 200 && own_history(s)->voted == 0; i++) {
        assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &reading)); /* committed together with the vote */
        s->w.now_ms += 2 * BURST_INTERVAL_MS;
        assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_TICK }));
    }
    assert_int_equal(own_history(s)->voted, 1);
    assert_ok(mock_run_ms(&s->w, 50));
    while (mock_receive(s->good, FRAME_BLOCK, &frame)) {
        assert_ok(block_open(&reader, frame.body));
        voted = reader.header.voted;
    }
    assert_int_equal(voted, 1);
    peer_fixture_free(s);
}

static void test_repair_is_not_ended_by_the_tail_of_an_earlier_reply(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    two_incarnations(s, 5);
    const struct id128 id = peer_id(THEIRS);
    send_mismatched_fingerprint(s, s->good,
                                (struct digest_item){ .replica = id, .known = 4, .durable = 4, .incarnation_id = 8 });
    send_entry(s, s->good, (struct block_spec){ id, 2, 4, 0, 8, 7, 5, "theirs" });
    send_entry(s, s->good, (struct block_spec){ id, 0, 1, 0, 7, 0, 5, "missing" });
    assert_int_equal(value(s, "missing"), 1);
    peer_fixture_free(s);
}

/* OTHER's incarnation is finalized on bad:1, but another node has reassigned it, and good:1 sends the reassigned
 * replica. */
static void test_owner_moves_to_a_new_id_even_if_the_rival_was_reassigned(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    const struct id128 before = peer_id(1);
    check_serves(s);
    send_digest_entry(s, s->good, own_digest_entry(s, 1, 1));
    run_ms(s, NULL, DISCOVERY_MS + 3000);
    assert_int_equal(own_history(s)->finalized, 1);
    send_entry(s, s->good, (struct block_spec){ reassigned_id(1, OTHER), 0, 5, 0, OTHER, 0, 1, "ours" });
    struct mock_link *l = connect_bad_peer(s);
    send_digest_entry(s, l, (struct digest_item){ peer_id(1), 5, 5, OTHER, 1, 1, 0 });
    send_history(s, l, &(struct history_item){ .replica = peer_id(1), .known = 5 },
                 (struct incarnations){ { { 0, OTHER } }, 1, 1 });
    assert_int_equal(s->w.notices[NOTICE_HISTORIES], 1);
    const struct id128 own = own_id(s);
    assert_false(id128_equal(&own, &before)); /* otherwise bad:1 would never get new writes */
    peer_fixture_free(s);
}

/* Runs one step and replays its appends into `recovered`, as after a crash. */
static void step_and_replay(struct peer_fixture *s, struct event event, struct node *recovered)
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
            assert_ok(node_recover(recovered, r->kind, bytes_of(r->bytes->ptr + r->skip, r->bytes->len - r->skip)));
        }
    }
    assert_ok(mock_execute_all(&s->w, &actions, ERR_OK));
}

static void test_vote_written_with_the_first_entries_survives_a_crash(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_env after = { .now_ms = 0 };
    const struct id128 id = peer_id(2);
    const struct digest_item reported = { .replica = id, .known = 1, .durable = 1, .incarnation_id = 7, .voted = 1 };
    const struct block_header header = { .kind = BLOCK_DELTA, .replica = id, .incarnation_id = 7 };
    const struct entry entry = { .seq = 1, .net = 1 };
    struct buffer block = { 0 }, digest = { 0 }, both = { 0 };
    struct block_writer writer;
    block_begin(&writer, &block, &header);
    block_put(&writer, s->w.node->replicas, bytes_of_text("theirs"), &entry);
    block_end(&writer, 1);
    digest_begin(&digest, false);
    digest_put(&digest, &reported);
    struct shared *frames[] = { frame_new(FRAME_BLOCK, buffer_view(&block)),
                                frame_new(FRAME_DIGEST, buffer_view(&digest)) };
    for (uint32_t i = 0; i < 2; i++) {
        buffer_bytes(&both, bytes_of(frames[i]->ptr, frames[i]->len));
        shared_drop(frames[i]);
    }
    struct node *recovered = recovered_node_new(s, &after, false);
    struct event event = { .kind = EVENT_LINK_BYTES, .as.link = { .link = s->good->id } };
    event.as.link.bytes = buffer_view(&both);
    step_and_replay(s, event, recovered);
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_TICK })); /* synced and announced */
    assert_ok(mock_run_ms(&s->w, CONFIRM_MS));
    struct frame frame;
    struct reader items;
    struct digest_item item;
    bool is_full, announced = false;
    while (mock_receive(s->good, FRAME_DIGEST, &frame)) {
        assert_ok(digest_read(frame.body, &is_full, &items));
        while (digest_next(&items, &item)) announced |= id128_equal(&item.replica, &id) && item.voted == 1;
    }
    assert_true(announced);
    assert_ok(mock_begin(&after));
    const struct incarnation_history *history =
        replicas_history(recovered->replicas, replicas_find(recovered->replicas, &id));
    buffer_release(&block);
    buffer_release(&digest);
    buffer_release(&both);
    assert_int_equal(history->voted, 1);
    mock_end(&after);
    peer_fixture_free(s);
}

/* A restored node refuses a HELLO of release 0.9.0. */
static struct mock_link *greet_with_cluster_id(struct peer_fixture *s, const char *name, uint8_t number)
{
    struct mock_link *l;
    const struct view *view;
    struct hello hello = peer_hello(name, number);
    assert_ok(node_view(s->w.node, 0, &view));
    hello.features = FEATURES_CLUSTER_ID;
    hello.cluster_id = view->cluster_id;
    view_drop(view);
    assert_ok(mock_accept(&s->w, &l));
    assert_ok(mock_send_hello(&s->w, l, &hello));
    return l;
}

/* A backup of a node without members is restored twice. While alone, each copy keeps the lost node's id. */
static void test_restored_node_changes_its_id_only_once(void **state)
{
    (void)state;
    struct peer_fixture lost = { .counted = 0 }, *s = calloc(1, sizeof *s);
    struct mock_link *clone_link;
    assert_non_null(s);
    assert_ok(mock_start(&lost.w, NODE_UNDER_TEST, NULL, 1));
    assert_ok(count_one(&lost.w, "ours"));
    const uint64_t incarnation_id = recovered_node_new(&lost, &s->w, true)->incarnation_id;
    node_was_restored(s->w.node, replicas_id(s->w.node->replicas, s->w.node->own), 1);
    assert_ok(mock_begin(&s->w));
    assert_ok(count_one(&s->w, "ours"));
    expect_own(s, peer_id(1));
    clone_link = greet_with_cluster_id(s, "twin:1", 1);
    send_history(s, clone_link, &(struct history_item){ .replica = peer_id(1), .known = 5 },
                 (struct incarnations){ { { 0, MINE }, { 1, OTHER } }, 0, 0 });
    expect_own(s, reassigned_id(1, incarnation_id));
    s->good = greet_with_cluster_id(s, "good:1", 2); /* the first member */
    expect_own(s, reassigned_id(1, incarnation_id));
    assert_false(is_closed(s->good));
    assert_int_equal(s->w.notices[NOTICE_RESTORED], 1);
    mock_end(&lost.w);
    peer_fixture_free(s);
}

static void test_full_disk_does_not_block_reassignment(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    assert_ok(count_one(&s->w, "ours"));
    struct event event = { .kind = EVENT_JOURNAL };
    event.as.journal.full = true;
    assert_ok(mock_event(&s->w, event));
    assert_err(count_one(&s->w, "ours"), ERR_FULL);
    send_history(s, l, &(struct history_item){ .replica = peer_id(1), .known = 5 },
                 (struct incarnations){ { { 0, OTHER } }, 0, 0 });
    expect_own(s, reassigned_id(1, MINE));
    assert_err(count_one(&s->w, "ours"), ERR_FULL);
    peer_fixture_free(s);
}

/* Delivers the frame without completing any write. */
static void deliver_frame(struct peer_fixture *s, const struct mock_link *l, enum frame_kind kind, struct buffer *body)
{
    struct shared *frame = frame_new(kind, buffer_view(body));
    struct event event = { .kind = EVENT_LINK_BYTES, .as.link = { .link = l->id } };
    event.as.link.bytes = bytes_of(frame->ptr, frame->len);
    assert_ok(mock_step(&s->w, event));
    shared_drop(frame);
    buffer_release(body);
}

/* Incarnation 8 of bad:1 is finalized, so its entry has no before-image. A node that receives it from here must learn
 * of the finalization too. */
static void test_block_forwarded_before_its_sync_carries_the_finalization(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct block_reader reader;
    struct frame frame;
    send_entry(s, l, (struct block_spec){ peer_id(THEIRS), 0, 2, 0, 7, 0, 1, "theirs" });
    struct buffer body = block_of(s, (struct block_spec){ peer_id(THEIRS), 2, 4, 0, 8, 7, 3, "theirs" });
    deliver_frame(s, l, FRAME_BLOCK, &body);
    assert_ok(mock_step(&s->w, (struct event){ .kind = EVENT_WRITTEN, .as.done.append = s->w.appended }));
    while (mock_receive(s->good, FRAME_BLOCK, &frame)) continue;
    range_request_put(&body, &(struct range_request){ .replica = peer_id(THEIRS), .from = 2, .incarnation_id = 7 });
    deliver_frame(s, s->good, FRAME_RANGE_REQUEST, &body);
    assert_true(mock_receive(s->good, FRAME_BLOCK, &frame));
    assert_ok(block_open(&reader, frame.body));
    assert_int_equal(reader.header.to, 4);
    assert_int_equal(reader.header.finalized, 3);
    peer_fixture_free(s);
}

static void count_before_images(void *count, const struct visit *visit)
{
    struct entry images[BEFORE_IMAGES_MAX];
    for (uint32_t i = 0; i < visit->count; i++)
        *(uint32_t *)count += visit_before_images(visit, &visit->entries[i], images);
}

/* The finalization of incarnation 8 may arrive before entries that bad:1 wrote while it was provisional. */
static void test_no_before_image_is_kept_for_a_finalized_incarnation(void **state)
{
    (void)state;
    for (uint64_t finalized = 1; finalized <= 3; finalized += 2) {
        struct peer_fixture *s = peer_fixture_new();
        struct mock_link *l = two_incarnations(s, finalized);
        struct walk walk = { 0 };
        uint32_t count = 0;
        send_entry(s, l, (struct block_spec){ peer_id(THEIRS), 4, 5, 2, 8, 8, 1, "theirs" });
        assert_int_equal(value(s, "theirs"), 5);
        while (keyspace_walk(s->w.node->keyspace, &walk, 10, count_before_images, &count)) continue;
        assert_int_equal(count, finalized == 1);
        peer_fixture_free(s);
    }
}

/* The owner's incarnation 8 wrote nothing and is finalized. Incarnation 9 starts at the same seq and is provisional. */
static void test_late_sync_does_not_finalize_the_next_incarnation(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    const struct id128 id = peer_id(THEIRS);
    struct buffer body = block_of(s, (struct block_spec){ id, 0, 2, 0, 7, 0, 3, "theirs" });
    deliver_frame(s, l, FRAME_BLOCK, &body);
    body = block_of(s, (struct block_spec){ id, 2, 4, 2, 9, 7, 2, "theirs" });
    deliver_frame(s, l, FRAME_BLOCK, &body);
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_TICK })); /* the sync completes */
    send_history(s, l, &(struct history_item){ .replica = id, .known = 2, .reassigned_id = 9 },
                 (struct incarnations){ { { 0, 7 } }, 2, 2 });
    l = connect_bad_peer(s);
    send_entry(s, l, (struct block_spec){ reassigned_id(THEIRS, 9), 0, 5, 0, 9, 0, 1, "later" });
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 1);
    assert_int_equal(value(s, "later"), 5);
    peer_fixture_free(s);
}

/* Incarnation 8 is finalized here, but good:1 has it as a reassigned replica. */
static void test_reassigned_copy_of_a_finalized_incarnation_is_not_pulled_forever(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = two_incarnations(s, 3);
    const struct id128 reassigned = reassigned_id(THEIRS, 8);
    uint32_t asked[5] = { 0 };
    send_digest_entry(s, s->good,
                      (struct digest_item){ .replica = reassigned, .known = 4, .durable = 4, .incarnation_id = 8 });
    for (uint32_t minute = 0; minute < 5; minute++) {
        for (uint32_t i = 0; i < 120; i++) {
            struct frame frame;
            struct reader requests;
            struct range_item item;
            run_ms(s, l, 500);
            while (mock_receive(s->good, FRAME_RANGE_REQUEST, &frame)) {
                assert_ok(range_items_read(frame.body, &requests));
                while (range_item_next(&requests, &item)) {
                    if (item.kind != RANGE_ITEM_REQUEST || !id128_equal(&item.request.replica, &reassigned)) continue;
                    asked[minute]++;
                    send_entry(s, s->good, (struct block_spec){ reassigned, 0, 4, 0, 8, 0, 1, "theirs" });
                }
            }
        }
    }
    assert_int_equal(value(s, "theirs"), 4);
    assert_int_equal(asked[4], 0);
    peer_fixture_free(s);
}

/* The process and its peers were all paused. */
static void test_paused_node_waits_for_members_before_voting(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    check_serves(s);
    send_digest_entry(s, s->good, own_digest_entry(s, 1, 0));
    s->w.now_ms += 60000;
    run_ms(s, NULL, 3000);
    assert_int_equal(own_history(s)->voted, 0);
    peer_fixture_free(s);
}

/* A snapshot's history names an incarnation whose entries never reached the disk. */
static void test_incarnation_without_entries_leaves_the_history_after_a_crash(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_env after = { .now_ms = 0 };
    struct mock_link *l = connect_bad_peer(s);
    const struct id128 id = peer_id(THEIRS);
    send_entry(s, l, (struct block_spec){ id, 0, 2, 0, 7, 0, 1, "theirs" });
    struct keyspace *k = node_keyspace(s->w.node);
    struct read_result reading;
    assert_ok(keyspace_add(k, keyspace_hash(k, bytes_of_text("ours")), bytes_of_text("ours"), 1, &reading));
    assert_ok(mock_step(&s->w, (struct event){ .kind = EVENT_DIRTY })); /* later blocks queue behind this append */
    struct buffer body = block_of(s, (struct block_spec){ id, 2, 4, 0, 7, 7, 1, "theirs" });
    deliver_frame(s, l, FRAME_BLOCK, &body);
    body = block_of(s, (struct block_spec){ id, 4, 6, 4, 8, 7, 1, "theirs" });
    deliver_frame(s, l, FRAME_BLOCK, &body);
    struct node *recovered = recovered_node_new(s, &after, true); /* a snapshot, then a crash */
    body = block_of(s, (struct block_spec){ id, 0, 2, 0, 7, 0, 1, "theirs" });
    assert_ok(node_recover(recovered, RECORD_PEER, buffer_view(&body)));
    buffer_release(&body);
    assert_ok(mock_begin(&after));
    struct peer_fixture t = { .w = after };
    struct mock_link *m;
    assert_ok(mock_connect_peer(&t.w, "bad:1", THEIRS, &m));
    /* Incarnation 8 ran on a copy, and incarnation 7 itself kept writing. */
    send_entry(&t, m, (struct block_spec){ id, 2, 6, 0, 7, 7, 1, "theirs" });
    const struct incarnation_history *history =
        replicas_history(recovered->replicas, replicas_find(recovered->replicas, &id));
    const bool is_right = incarnations_writer_at(history, 6) == 7;
    send_digest_entry(&t, m, (struct digest_item){ .replica = id, .known = 6, .durable = 6, .incarnation_id = 7 });
    send_history(&t, m, &(struct history_item){ .replica = id, .known = 6 },
                 (struct incarnations){ { { 0, 7 } }, 1, 1 });
    if (t.w.notices[NOTICE_SPLIT] > 0) {
        assert_ok(mock_connect_peer(&t.w, "bad:1", THEIRS, &m));
        send_entry(&t, m, (struct block_spec){ id, 4, 6, 0, 7, 7, 1, "theirs" });
    }
    assert_true(is_right);
    assert_int_equal(value(&t, "theirs"), 6);
    mock_end(&t.w);
    peer_fixture_free(s);
}

/* The backup predates every incarnation that peers still record. Its writes before first contact reuse seqs that the
 * peers already have. */
static void test_incarnation_on_a_very_old_backup_is_reassigned(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = connect_bad_peer(s);
    struct incarnation_history history = { 0 };
    struct buffer body = { 0 };
    assert_ok(count_one(&s->w, "ours"));
    assert_ok(count_one(&s->w, "ours"));
    for (uint64_t i = 0; i < INCARNATIONS_MAX + 2; i++) assert_ok(incarnations_extend(&history, 3 * i, OTHER + i));
    incarnations_set_finalized(&history, 199);
    history_item_put(&body, &(struct history_item){ .replica = peer_id(1), .known = 200 }, &history);
    incarnations_release(&history);
    assert_ok(mock_send_buffer(&s->w, l, FRAME_HISTORY, &body));
    expect_own(s, reassigned_id(1, MINE));
    assert_int_equal(version_of(s, peer_id(1)), 0);
    assert_int_equal(value(s, "ours"), 2);
    assert_ok(mock_connect_peer(&s->w, "bad:1", THEIRS, &l));
    send_entry(s, l, (struct block_spec){ peer_id(1), 0, 200, 0, OTHER + INCARNATIONS_MAX + 1, 0, 199, "ours" });
    assert_int_equal(value(s, "ours"), 202);
    peer_fixture_free(s);
}

static void send_horizon(struct peer_fixture *s, struct mock_link *l, struct id128 replica, uint64_t horizon)
{
    struct buffer body = { 0 };
    horizon_item_put(&body, &(struct horizon_item){ replica, horizon });
    assert_ok(mock_send_buffer(&s->w, l, FRAME_HORIZONS, &body));
}

/* Counters were collected in incarnation 8, and good:1 does not know yet that it was reassigned. */
static void test_gc_horizon_of_a_reassigned_incarnation_does_not_affect_others(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = two_incarnations(s, 1);
    const struct id128 id = peer_id(THEIRS);
    send_history(s, l, &(struct history_item){ .replica = id, .known = 2, .reassigned_id = 8 },
                 (struct incarnations){ { { 0, 7 } }, 1, 1 });
    assert_int_equal(version_of(s, id), 2);
    assert_ok(mock_connect_peer(&s->w, "good:1", 2, &s->good));
    send_digest_entry(s, s->good, (struct digest_item){ .replica = id, .known = 4, .durable = 4, .incarnation_id = 8 });
    send_horizon(s, s->good, id, 4);
    assert_ok(mock_connect_peer(&s->w, "good:1", 2, &s->good)); /* now it knows */
    send_digest_entry(s, s->good, (struct digest_item){ .replica = id, .known = 2, .durable = 2, .incarnation_id = 7 });
    send_horizon(s, s->good, id, 2);
    l = connect_bad_peer(s);
    send_entry(s, l, (struct block_spec){ id, 2, 3, 0, 7, 7, 1, "theirs" });
    assert_int_equal(value(s, "theirs"), 3 + 2);
    peer_fixture_free(s);
}

static void test_a_node_reports_a_peer_that_has_finalized_what_it_reassigned(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    send_history(s, two_incarnations(s, 1),
                 &(struct history_item){ .replica = peer_id(THEIRS), .known = 2, .reassigned_id = 8 },
                 (struct incarnations){ { { 0, 7 } }, 1, 1 });
    assert_int_equal(s->w.notices[NOTICE_SPLIT], 1);
    send_history(s, connect_bad_peer(s), &(struct history_item){ .replica = peer_id(THEIRS), .known = 4 },
                 (struct incarnations){ { { 0, 7 }, { 2, 8 } }, 3, 3 });
    assert_int_equal(s->w.notices[NOTICE_HISTORIES], 1);
    peer_fixture_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_incarnation_on_a_very_old_backup_is_reassigned),
        cmocka_unit_test(test_incarnation_is_finalized_once_every_member_has_voted),
        cmocka_unit_test(test_unreached_member_blocks_finalization),
        cmocka_unit_test(test_node_without_members_never_finalizes),
        cmocka_unit_test(test_peer_vote_is_adopted_and_announced_once_durable),
        cmocka_unit_test(test_vote_covers_entries_that_are_not_synced_yet),
        cmocka_unit_test(test_blocks_sent_after_a_vote_carry_it),
        cmocka_unit_test(test_repair_is_not_ended_by_the_tail_of_an_earlier_reply),
        cmocka_unit_test(test_owner_moves_to_a_new_id_even_if_the_rival_was_reassigned),
        cmocka_unit_test(test_vote_written_with_the_first_entries_survives_a_crash),
        cmocka_unit_test(test_restored_node_changes_its_id_only_once),
        cmocka_unit_test(test_full_disk_does_not_block_reassignment),
        cmocka_unit_test(test_block_forwarded_before_its_sync_carries_the_finalization),
        cmocka_unit_test(test_no_before_image_is_kept_for_a_finalized_incarnation),
        cmocka_unit_test(test_late_sync_does_not_finalize_the_next_incarnation),
        cmocka_unit_test(test_reassigned_copy_of_a_finalized_incarnation_is_not_pulled_forever),
        cmocka_unit_test(test_paused_node_waits_for_members_before_voting),
        cmocka_unit_test(test_incarnation_without_entries_leaves_the_history_after_a_crash),
        cmocka_unit_test(test_gc_horizon_of_a_reassigned_incarnation_does_not_affect_others),
        cmocka_unit_test(test_a_node_reports_a_peer_that_has_finalized_what_it_reassigned),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
