/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/node/protocol_fixture.h"

#include "keyspace/change.h"
#include "node/records.h"
#include "node/snapshots.h"
#include "sim/shorthands.h"

#define DEAD 9u
#define INCARNATION_ID 0x909u

struct item {
    const char *name;
    uint64_t seq;
    int64_t net;
};

static enum err send_items(struct peer_fixture *s, const struct mock_link *l, uint64_t from, uint64_t to,
                           uint64_t voted, const struct item *items, uint32_t count)
{
    struct buffer body = { 0 };
    struct block_writer writer;
    const struct block_header header = { .kind = BLOCK_DELTA,
                                         .replica = peer_id(DEAD),
                                         .incarnation_id = INCARNATION_ID,
                                         .prev_incarnation_id = from > 0 ? INCARNATION_ID : 0,
                                         .voted = voted,
                                         .from = from };
    block_begin(&writer, &body, &header);
    for (uint32_t i = 0; i < count; i++) {
        const struct entry entry = { .seq = items[i].seq, .net = items[i].net };
        block_put(&writer, s->w.node->replicas, bytes_of_text(items[i].name), &entry);
    }
    block_end(&writer, to);
    return mock_send_buffer(&s->w, l, FRAME_BLOCK, &body);
}

static enum err send_version(struct peer_fixture *s, const struct mock_link *l, uint64_t version)
{
    struct buffer digest = { 0 };
    const struct digest_item item = {
        .replica = peer_id(DEAD), .known = version, .durable = version, .incarnation_id = INCARNATION_ID
    };
    digest_begin(&digest, false);
    digest_put(&digest, &item);
    return mock_send_buffer(&s->w, l, FRAME_DIGEST, &digest);
}

static enum err send_request(struct peer_fixture *s, struct mock_link *l, uint64_t from)
{
    struct buffer body = { 0 };
    const struct range_request request = { .replica = peer_id(DEAD),
                                           .from = from,
                                           .incarnation_id = from ? INCARNATION_ID : 0 };
    range_request_put(&body, &request);
    return mock_send_buffer(&s->w, l, FRAME_RANGE_REQUEST, &body);
}

/* A node returns after its peers have collected a counter. `hot` was overwritten while the peer sent the replica, so it
 * is in none of the awaited blocks. */
static struct peer_fixture *returns_while_hot_is_counted(void)
{
    struct peer_fixture *s = peer_fixture_new();
    struct buffer options = { 0 }, horizons = { 0 };
    const struct horizon_item horizon = { peer_id(DEAD), 50 };
    options_put(&options, OPTIONS_REQUIRED | OPTION_GC);
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_RANGE_REQUEST, &options));
    const struct item had[] = { { "cold", 5, 5 }, { "gone", 6, 6 }, { "hot", 10, 1000 } };
    assert_ok(send_items(s, s->good, 0, 10, 0, had, 3));
    assert_int_equal(value(s, "hot"), 1000);
    horizon_item_put(&horizons, &horizon);
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_HORIZONS, &horizons));
    assert_ok(send_items(s, s->good, 10, 60, 0, had, 0));
    assert_ok(send_version(s, s->good, 60));
    return s;
}

/* Sends the rest of the replica and the final digest, then the entries above the node's version. */
static void send_the_rest(struct peer_fixture *s)
{
    const struct item newer[] = { { "hot", 61, 1003 } };
    assert_ok(send_items(s, s->good, 60, 61, 0, newer, 1));
    assert_ok(send_version(s, s->good, 61));
    assert_ok(send_items(s, s->good, 10, 61, 0, newer, 1));
}

static void test_deletion_during_a_resync_holds(void **state)
{
    (void)state;
    struct peer_fixture *s = returns_while_hot_is_counted();
    struct keyspace *k = node_keyspace(s->w.node);
    const struct bytes name = bytes_of_text("hot");
    struct changed changed;
    assert_ok(count_one(&s->w, "hot"));
    assert_ok(keyspace_change(k, keyspace_hash(k, name), name, &(struct change){ .kind = CHANGE_DELETE }, &changed));
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_DIRTY }));
    assert_int_equal(value(s, "hot"), 0);
    send_the_rest(s);
    assert_int_equal(value(s, "hot"), 3); /* the deletion had observed the 1000 */
    peer_fixture_free(s);
}

/* Two peers send overlapping ranges. The first omits an entry that was superseded beyond its range, and then
 * disappears. */
static void test_late_entry_is_served_on_a_full_request(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *other = connect_bad_peer(s);
    const struct item first[] = { { "a", 5, 1 }, { "b", 20, 1 } },
                      second[] = { { "c", 15, 1 }, { "b", 20, 1 }, { "d", 22, 1 } };
    assert_ok(send_items(s, s->good, 0, 20, 0, first, 2));
    assert_ok(send_items(s, other, 10, 22, 0, second, 3));
    assert_int_equal(value(s, "c"), 1);
    struct frame frame;
    uint64_t has = 0;
    while (mock_receive(other, FRAME_BLOCK, &frame)) continue; /* skips earlier output */
    assert_ok(send_request(s, other, 0));
    assert_ok(mock_run_ms(&s->w, 100));
    while (mock_receive(other, FRAME_BLOCK, &frame)) {
        struct block_reader r;
        struct bytes name;
        struct entry entry;
        assert_ok(block_open(&r, frame.body));
        while (block_next(&r, s->w.node->replicas, &name, &entry) == ERR_OK) has |= UINT64_C(1) << entry.seq;
    }
    assert_int_equal(has, 1 << 5 | 1 << 15 | 1 << 20 | 1 << 22);
    peer_fixture_free(s);
}

/* --- A snapshot that starts while a block is written but not synced --- */

struct kept {
    struct record records[IDENTITY_RECORDS_MAX];
    struct shared *peer[8];
    uint32_t count, peers;
};

static void step_by_hand(struct mock_env *w, struct event event, struct kept *kept)
{
    struct actions actions = { 0 };
    event.now_ms = w->now_ms;
    event.now_us = w->now_ms * 1000;
    event.wall_ms = 1700000000000u + w->now_ms;
    assert_ok(node_step(w->node, &event, &actions));
    for (uint32_t i = 0; i < actions.count; i++) {
        const struct action *a = &actions.items[i];
        for (uint32_t k = 0; a->kind == ACTION_SNAPSHOT && k < a->as.append.count; k++) {
            kept->records[kept->count] = a->as.append.records[k];
            shared_hold(kept->records[kept->count++].bytes);
        }
        for (uint32_t k = 0; a->kind == ACTION_APPEND && k < a->as.append.count; k++)
            if (a->as.append.records[k].kind == RECORD_PEER)
                kept->peer[kept->peers++] = shared_hold(a->as.append.records[k].bytes);
    }
    assert_ok(mock_execute_all(w, &actions, ERR_OK));
}

static void test_announced_vote_survives_a_snapshot(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_env *w = &s->w, later = { 0 };
    struct kept kept = { 0 };
    struct event event = { .kind = EVENT_JOURNAL };
    const struct item first[] = { { "a", 5, 1 } }, second[] = { { "b", 12, 1 } };
    w->node->config.durability_sync = false;
    assert_ok(send_items(s, s->good, 0, 10, 0, first, 1));
    event.as.journal.bytes = UINT32_MAX;
    step_by_hand(w, event, &kept); /* asks for a rotation */
    assert_true(snapshots_is_running(w->node));
    /* The snapshot waits for the sync of an append that may be in the old segment. */
    staging_request(w->node, RECORD_MEMBERS);
    step_by_hand(w, (struct event){ .kind = EVENT_DIRTY }, &kept);
    const uint64_t before_boundary = w->appended;
    step_by_hand(w, (struct event){ .kind = EVENT_ROTATED, .as.rotated.segment = 2 }, &kept);
    for (uint64_t append = before_boundary; append <= w->appended; append++)
        step_by_hand(w, (struct event){ .kind = EVENT_WRITTEN, .as.done.append = append }, &kept);
    const uint64_t before_block = w->appended;
    /* A block arrives that carries a vote for its incarnation. It is written, but not synced yet. */
    struct buffer body = { 0 };
    struct block_writer writer;
    const struct block_header header = { .kind = BLOCK_DELTA,
                                         .replica = peer_id(DEAD),
                                         .incarnation_id = INCARNATION_ID,
                                         .prev_incarnation_id = INCARNATION_ID,
                                         .voted = 1,
                                         .from = 10 };
    block_begin(&writer, &body, &header);
    const struct entry entry = { .seq = second[0].seq, .net = 1 };
    block_put(&writer, w->node->replicas, bytes_of_text("b"), &entry);
    block_end(&writer, 12);
    assert_ok(buffer_end(&body));
    struct shared *frame = frame_new(FRAME_BLOCK, buffer_view(&body));
    buffer_release(&body);
    event = (struct event){ .kind = EVENT_LINK_BYTES,
                            .as.link = { .link = s->good->id, .bytes = bytes_of(frame->ptr, frame->len) } };
    step_by_hand(w, event, &kept);
    shared_drop(frame);
    assert_int_equal(w->appended, before_block + 1);
    step_by_hand(w, (struct event){ .kind = EVENT_WRITTEN, .as.done.append = w->appended }, &kept);
    assert_int_equal(kept.count, 0);
    step_by_hand(w, (struct event){ .kind = EVENT_SYNCED, .as.done.append = before_boundary }, &kept);
    assert_true(kept.count > 0); /* the snapshot has begun */
    step_by_hand(w, (struct event){ .kind = EVENT_SYNCED, .as.done.append = w->done = w->appended }, &kept);
    const struct id128 dead = peer_id(DEAD);
    assert_int_equal(replicas_history(w->node->replicas, replicas_find(w->node->replicas, &dead))->voted,
                     1); /* announced from now on */
    /* The snapshot completes, older segments are deleted, and the process is killed. */
    const struct node_options options = mock_options(&later, NODE_UNDER_TEST, NULL, 1);
    assert_ok(node_new(&options, &later.node));
    for (uint32_t i = 0; i < kept.count; i++)
        assert_ok(node_recover(later.node, kept.records[i].kind,
                               bytes_of(kept.records[i].bytes->ptr, kept.records[i].bytes->len)));
    for (uint32_t i = 0; i < kept.peers; i++)
        assert_ok(node_recover(later.node, RECORD_PEER, bytes_of(kept.peer[i]->ptr, kept.peer[i]->len)));
    const uint32_t replica = replicas_find(later.node->replicas, &dead);
    assert_int_equal(replicas_version(later.node->replicas, replica)->known, 12);
    assert_int_equal(replicas_history(later.node->replicas, replica)->voted, 1);
    for (uint32_t i = 0; i < kept.count; i++) shared_drop(kept.records[i].bytes);
    for (uint32_t i = 0; i < kept.peers; i++) shared_drop(kept.peer[i]);
    mock_end(&later);
    peer_fixture_free(s);
}

/* The worst case for 150 nodes that all restart 31 times while a member is dead, if one of them deletes a shared
 * counter each time: 31 versions, each with baselines for every incarnation of every node. */
static void test_longest_possible_entry_is_accepted(void **state)
{
    (void)state;
    enum { BASELINES = 2500, IMAGES = 31 };
    struct peer_fixture *s = peer_fixture_new();
    struct replicas *replicas = s->w.node->replicas;
    static struct replica_baseline baselines[BASELINES];
    struct entry images[IMAGES];
    struct extras extras[IMAGES + 1];
    for (uint32_t i = 0; i < BASELINES; i++) {
        struct id128 id = { { 0xcc } };
        memcpy(id.bytes + 1, &i, sizeof i);
        baselines[i] = (struct replica_baseline){ .baseline = { .seq = 1000, .net = 1000000 } };
        assert_ok(replicas_intern(replicas, &id, &baselines[i].replica));
    }
    for (uint32_t i = 0; i <= IMAGES; i++)
        extras[i] = (struct extras){ .add_seq = 100 - i, .baselines = { .items = baselines, .count = BASELINES } };
    for (uint32_t i = 0; i < IMAGES; i++)
        images[i] = (struct entry){ .seq = 99 - i, .net = 1, .extras = &extras[i + 1] };
    const struct entry entry = { .seq = 100, .net = 2, .extras = &extras[0] };
    const struct block_header header = { .kind = BLOCK_DELTA, .replica = peer_id(2), .incarnation_id = 7 };
    struct buffer body = { 0 };
    struct block_writer writer;
    block_begin(&writer, &body, &header);
    block_put_with_images(&writer, replicas, bytes_of_text("daily"), &entry, images, IMAGES);
    block_end(&writer, 100);
    assert_ok(buffer_end(&body));
    assert_in_range(body.len, 1630893, FRAME_BODY_BYTES_MAX);
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_BLOCK, &body));
    assert_int_equal(s->w.notices[NOTICE_LINK_BROKEN], 0);
    assert_int_equal(value(s, "daily"), 2);
    peer_fixture_free(s);
}

/* --- an owner that pushes, and a third node that still serves the same replica --- */

#define MUCH 1000000
#define OWNER 2u /* the good peer's own replica */
#define OWNER_INCARNATION_ID 0x2002u

static enum err send_options(struct peer_fixture *s, const struct mock_link *l)
{
    struct buffer options = { 0 };
    options_put(&options, OPTIONS_REQUIRED | OPTION_GC);
    return mock_send_buffer(&s->w, l, FRAME_RANGE_REQUEST, &options);
}

/* Sends an owner block up to `to`, with one entry or none (NULL). */
static enum err send_owner_block(struct peer_fixture *s, const struct mock_link *l, uint64_t from, uint64_t to,
                                 const char *name, const struct entry *entry)
{
    struct buffer body = { 0 };
    struct block_writer writer;
    const struct block_header header = { .kind = BLOCK_DELTA,
                                         .replica = peer_id(OWNER),
                                         .incarnation_id = OWNER_INCARNATION_ID,
                                         .prev_incarnation_id = from > 0 ? OWNER_INCARNATION_ID : 0,
                                         .finalized = 1,
                                         .voted = 1,
                                         .from = from };
    block_begin(&writer, &body, &header);
    if (entry) block_put(&writer, s->w.node->replicas, bytes_of_text(name), entry);
    block_end(&writer, to);
    return mock_send_buffer(&s->w, l, FRAME_BLOCK, &body);
}

/* The peer confirms all of this node's entries, and reports that its own writes from before that end at `to`. */
static void send_watermark(struct peer_fixture *s, const struct mock_link *l, uint64_t to)
{
    const uint64_t version = s->w.node->own_seq;
    const struct digest_item item = { .replica = peer_id(1),
                                      .known = version,
                                      .durable = version,
                                      .incarnation_id = s->w.node->incarnation_id,
                                      .finalized = 1,
                                      .voted = version };
    const struct stable_mark watermark = { .seen = version, .to = to };
    struct buffer digest = { 0 }, watermarks = { 0 };
    digest_begin(&digest, false);
    digest_put(&digest, &item);
    stable_mark_write(&watermarks, &watermark);
    assert_ok(mock_send_buffer(&s->w, l, FRAME_DIGEST, &digest));
    assert_ok(mock_send_buffer(&s->w, l, FRAME_STABLE, &watermarks));
}

/* The owner sets a counter (seq 60), and this node deletes it later without having seen that. A third node is still
 * sending the owner's replica when the owner connects. The owner sends everything up to 100, reports that, and
 * increments again (110). The third node already has 110 when it sends its range up to 100, so that range omits the
 * counter, and it arrives first. */
static void test_owner_entry_is_merged_even_if_a_third_node_was_faster(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct keyspace *k = node_keyspace(s->w.node);
    struct mock_link *third = connect_bad_peer(s);
    const struct bytes name = bytes_of_text("hot");
    struct changed changed;
    uint32_t owner;
    const struct id128 id = peer_id(OWNER);
    assert_ok(replicas_intern(s->w.node->replicas, &id, &owner));
    assert_ok(send_options(s, s->good));
    assert_ok(send_options(s, third));
    assert_ok(count_one(&s->w, "hot"));
    assert_ok(keyspace_change(k, keyspace_hash(k, name), name, &(struct change){ .kind = CHANGE_DELETE }, &changed));
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_DIRTY }));
    struct extras set = { .add_seq = 60,
                          .self_baseline = { .seq = 60 },
                          .assigned = { .timestamp = { 1, owner }, .has_value = true, .value = MUCH } };
    const struct entry at_60 = { .seq = 60, .extras = &set }, other = { .seq = 100, .net = 1 };
    assert_ok(send_owner_block(s, third, 0, 100, "other", &other));
    assert_ok(send_owner_block(s, s->good, 0, 60, "hot", &at_60));
    assert_ok(send_owner_block(s, s->good, 60, 100, "other", &other));
    assert_int_equal(value(s, "hot"), 0);
    for (uint32_t i = 0; i < 5; i++) {
        send_watermark(s, s->good, 100);
        send_watermark(s, third, 0);
        assert_ok(mock_run_ms(&s->w, 200));
    }
    set.add_seq = 110;
    set.after = true;
    const struct entry at_110 = { .seq = 110, .net = 1, .extras = &set };
    assert_ok(send_owner_block(s, s->good, 100, 110, "hot", &at_110));
    assert_int_equal(value(s, "hot"), 1); /* only the increment after the deletion */
    peer_fixture_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_deletion_during_a_resync_holds),
        cmocka_unit_test(test_late_entry_is_served_on_a_full_request),
        cmocka_unit_test(test_owner_entry_is_merged_even_if_a_third_node_was_faster),
        cmocka_unit_test(test_longest_possible_entry_is_accepted),
        cmocka_unit_test(test_announced_vote_survives_a_snapshot),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
