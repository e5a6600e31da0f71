/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/node/protocol_stage.h"

#include "keyspace/change.h"
#include "node/records.h"
#include "node/snapshots.h"

#define DEAD 9u
#define NONCE 0x909u

struct item {
    const char *name;
    uint64_t seq;
    int64_t net;
};

static enum err say_items(struct stage *s, const struct lone_link *l, uint64_t from, uint64_t to, uint64_t pledged,
                          const struct item *items, uint32_t count)
{
    struct buffer body = { 0 };
    struct block_writer writer;
    const struct block_header head = { .kind = BLOCK_DELTA,
                                       .replica = peer_id(DEAD),
                                       .incarnation_id = NONCE,
                                       .prev_incarnation_id = from > 0 ? NONCE : 0,
                                       .voted = pledged,
                                       .from = from };
    block_begin(&writer, &body, &head);
    for (uint32_t i = 0; i < count; i++) {
        const struct entry entry = { .seq = items[i].seq, .net = items[i].net };
        block_put(&writer, s->w.node->replicas, bytes_of_text(items[i].name), &entry);
    }
    block_end(&writer, to);
    return lone_say_buffer(&s->w, l, FRAME_BLOCK, &body);
}

static enum err say_known(struct stage *s, const struct lone_link *l, uint64_t known)
{
    struct buffer digest = { 0 };
    const struct digest_item item = {
        .replica = peer_id(DEAD), .known = known, .durable = known, .incarnation_id = NONCE
    };
    digest_begin(&digest, false);
    digest_put(&digest, &item);
    return lone_say_buffer(&s->w, l, FRAME_DIGEST, &digest);
}

static enum err say_want(struct stage *s, struct lone_link *l, uint64_t from)
{
    struct buffer body = { 0 };
    const struct range_request want = { .replica = peer_id(DEAD), .from = from, .incarnation_id = from ? NONCE : 0 };
    range_request_put(&body, &want);
    return lone_say_buffer(&s->w, l, FRAME_RANGE_REQUEST, &body);
}

/* A node returns; others have dropped some counter meanwhile. `hot` was written anew while the peer sent the replica,
 * so it is in none of the blocks that were waited for. */
static struct stage *returns_while_hot_is_counted(void)
{
    struct stage *s = stage_new();
    struct buffer options = { 0 }, floors = { 0 };
    const struct horizon_item floor = { peer_id(DEAD), 50 };
    options_put(&options, OPTION_FORMAT_4 | OPTION_GC);
    assert_ok(lone_say_buffer(&s->w, s->good, FRAME_RANGE_REQUEST, &options));
    const struct item had[] = { { "cold", 5, 5 }, { "gone", 6, 6 }, { "hot", 10, 1000 } };
    assert_ok(say_items(s, s->good, 0, 10, 0, had, 3));
    assert_int_equal(value(s, "hot"), 1000);
    horizon_item_put(&floors, &floor);
    assert_ok(lone_say_buffer(&s->w, s->good, FRAME_HORIZONS, &floors));
    assert_ok(say_items(s, s->good, 10, 60, 0, had, 0));
    assert_ok(say_known(s, s->good, 60));
    return s;
}

/* The rest of the replica, and that this is all; then what is newer than the node has. */
static void all_comes(struct stage *s)
{
    const struct item newer[] = { { "hot", 61, 1003 } };
    assert_ok(say_items(s, s->good, 60, 61, 0, newer, 1));
    assert_ok(say_known(s, s->good, 61));
    assert_ok(say_items(s, s->good, 10, 61, 0, newer, 1));
}

static void test_what_was_deleted_while_a_node_returns_stays_deleted(void **state)
{
    (void)state;
    struct stage *s = returns_while_hot_is_counted();
    struct keyspace *k = node_keyspace(s->w.node);
    const struct bytes name = bytes_of_text("hot");
    struct changed changed;
    assert_ok(count_one(&s->w, "hot"));
    assert_ok(keyspace_change(k, keyspace_hash(k, name), name, &(struct change){ .kind = CHANGE_DELETE }, &changed));
    assert_ok(lone_event(&s->w, (struct event){ .kind = EVENT_DIRTY }));
    assert_int_equal(value(s, "hot"), 0);
    all_comes(s);
    assert_int_equal(value(s, "hot"), 3); /* the 1000 had been here all the time */
    stage_free(s);
}

/* Two peers send the same part; the first has left out what it had superseded beyond the end, and is gone. */
static void test_what_came_late_is_given_to_who_asks_for_all(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *other = enemy(s);
    const struct item first[] = { { "a", 5, 1 }, { "b", 20, 1 } },
                      second[] = { { "c", 15, 1 }, { "b", 20, 1 }, { "d", 22, 1 } };
    assert_ok(say_items(s, s->good, 0, 20, 0, first, 2));
    assert_ok(say_items(s, other, 10, 22, 0, second, 3));
    assert_int_equal(value(s, "c"), 1);
    struct frame frame;
    uint64_t has = 0;
    while (lone_hears(other, FRAME_BLOCK, &frame)) continue; /* what it has sent so far */
    assert_ok(say_want(s, other, 0));
    assert_ok(lone_run_ms(&s->w, 100));
    while (lone_hears(other, FRAME_BLOCK, &frame)) {
        struct block_reader r;
        struct bytes name;
        struct entry entry;
        assert_ok(block_open(&r, frame.body));
        while (block_next(&r, s->w.node->replicas, &name, &entry) == ERR_OK) has |= UINT64_C(1) << entry.seq;
    }
    assert_int_equal(has, 1 << 5 | 1 << 15 | 1 << 20 | 1 << 22);
    stage_free(s);
}

/* --- what a snapshot says of a block that is in the file and not on disk --- */

struct kept {
    struct record records[IDENTITY_RECORDS_MAX];
    struct shared *peer[8];
    uint32_t count, peers;
};

static void step_by_hand(struct lone *w, struct event event, struct kept *kept)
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
    assert_ok(lone_done(w, &actions, ERR_OK));
}

static void test_a_pledge_that_was_told_outlives_a_snapshot(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone *w = &s->w, later = { 0 };
    struct kept kept = { 0 };
    struct event event = { .kind = EVENT_JOURNAL };
    const struct item first[] = { { "a", 5, 1 } }, second[] = { { "b", 12, 1 } };
    w->node->config.durability_sync = false;
    assert_ok(say_items(s, s->good, 0, 10, 0, first, 1));
    event.as.journal.bytes = UINT32_MAX;
    step_by_hand(w, event, &kept); /* asks for a rotation */
    assert_true(snapshots_is_running(w->node));
    /* A block comes whose writer has pledged the boot; it is written, and not synced yet. */
    struct buffer body = { 0 };
    struct block_writer writer;
    const struct block_header head = { .kind = BLOCK_DELTA,
                                       .replica = peer_id(DEAD),
                                       .incarnation_id = NONCE,
                                       .prev_incarnation_id = NONCE,
                                       .voted = 1,
                                       .from = 10 };
    block_begin(&writer, &body, &head);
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
    assert_int_equal(w->appended, w->done + 1);
    step_by_hand(w, (struct event){ .kind = EVENT_WRITTEN, .as.done.append = w->appended }, &kept);
    step_by_hand(w, (struct event){ .kind = EVENT_ROTATED, .as.rotated.segment = 2 }, &kept); /* the snapshot begins */
    assert_true(kept.count > 0);
    step_by_hand(w, (struct event){ .kind = EVENT_SYNCED, .as.done.append = w->done = w->appended }, &kept);
    const struct id128 dead = peer_id(DEAD);
    assert_int_equal(replicas_history(w->node->replicas, replicas_find(w->node->replicas, &dead))->voted,
                     1); /* told from now on */
    /* The snapshot gets its name, what was before it goes, and the process is killed. */
    const struct node_options options = lone_options(&later, LONE_NAME, NULL, 1);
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
    lone_end(&later);
    stage_free(s);
}

/* As 150 nodes can write it that were all restarted 31 times beside a dead member, if one of them deletes a counter
 * each time on which all count: 31 versions, each with what was seen of every boot of every node. */
static void test_the_longest_entry_that_nodes_write_is_taken_in(void **state)
{
    (void)state;
    enum { SEEN = 2500, OLDER = 31 };
    struct stage *s = stage_new();
    struct replicas *replicas = s->w.node->replicas;
    static struct replica_baseline bases[SEEN];
    struct entry older[OLDER];
    struct extras extras[OLDER + 1];
    for (uint32_t i = 0; i < SEEN; i++) {
        struct id128 id = { { 0xcc } };
        memcpy(id.bytes + 1, &i, sizeof i);
        bases[i] = (struct replica_baseline){ .baseline = { .seq = 1000, .net = 1000000 } };
        assert_ok(replicas_intern(replicas, &id, &bases[i].replica));
    }
    for (uint32_t i = 0; i <= OLDER; i++)
        extras[i] = (struct extras){ .add_seq = 100 - i, .baselines = { .items = bases, .count = SEEN } };
    for (uint32_t i = 0; i < OLDER; i++) older[i] = (struct entry){ .seq = 99 - i, .net = 1, .extras = &extras[i + 1] };
    const struct entry entry = { .seq = 100, .net = 2, .extras = &extras[0] };
    const struct block_header head = { .kind = BLOCK_DELTA, .replica = peer_id(2), .incarnation_id = 7 };
    struct buffer body = { 0 };
    struct block_writer writer;
    block_begin(&writer, &body, &head);
    block_put_with_images(&writer, replicas, bytes_of_text("daily"), &entry, older, OLDER);
    block_end(&writer, 100);
    assert_ok(buffer_end(&body));
    assert_in_range(body.len, 1630893, FRAME_BODY_BYTES_MAX);
    assert_ok(lone_say_buffer(&s->w, s->good, FRAME_BLOCK, &body));
    assert_int_equal(s->w.notices[NOTICE_LINK_BROKEN], 0);
    assert_int_equal(value(s, "daily"), 2);
    stage_free(s);
}

/* --- an owner that pushes, and a third node that still serves the same replica --- */

#define MUCH 1000000
#define OWNER 2u /* the good peer's own replica */
#define OWNER_NONCE 0x2002u

static enum err say_options(struct stage *s, const struct lone_link *l)
{
    struct buffer options = { 0 };
    options_put(&options, OPTION_FORMAT_4 | OPTION_GC);
    return lone_say_buffer(&s->w, l, FRAME_RANGE_REQUEST, &options);
}

/* One counter of the owner's, or none (seq 0), and that this is all up to `to`. */
static enum err say_owners(struct stage *s, const struct lone_link *l, uint64_t from, uint64_t to, const char *name,
                           const struct entry *entry)
{
    struct buffer body = { 0 };
    struct block_writer writer;
    const struct block_header head = { .kind = BLOCK_DELTA,
                                       .replica = peer_id(OWNER),
                                       .incarnation_id = OWNER_NONCE,
                                       .prev_incarnation_id = from > 0 ? OWNER_NONCE : 0,
                                       .finalized = 1,
                                       .voted = 1,
                                       .from = from };
    block_begin(&writer, &body, &head);
    if (entry) block_put(&writer, s->w.node->replicas, bytes_of_text(name), entry);
    block_end(&writer, to);
    return lone_say_buffer(&s->w, l, FRAME_BLOCK, &body);
}

/* The peer has all of this node's entries, and had them before it wrote anything that was not sent (`to`). */
static void say_cut(struct stage *s, const struct lone_link *l, uint64_t to)
{
    const uint64_t known = s->w.node->own_seq;
    const struct digest_item item = { .replica = peer_id(1),
                                      .known = known,
                                      .durable = known,
                                      .incarnation_id = s->w.node->incarnation_id,
                                      .finalized = 1,
                                      .voted = known };
    const struct stable_mark cut = { .seen = known, .to = to };
    struct buffer digest = { 0 }, cuts = { 0 };
    digest_begin(&digest, false);
    digest_put(&digest, &item);
    stable_mark_write(&cuts, &cut);
    assert_ok(lone_say_buffer(&s->w, l, FRAME_DIGEST, &digest));
    assert_ok(lone_say_buffer(&s->w, l, FRAME_STABLE, &cuts));
}

/* The owner has set a counter (seq 60), which this node has deleted later, without having heard of that. A third node
 * is still sending the owner's replica when the owner's link comes up. The owner sends all it has, up to 100, and says
 * so; then it counts again (110). The third has heard of 110 when it sends its part up to 100, so the counter is not in
 * that; and that part is here first. */
static void test_what_an_owner_sent_is_here_though_another_was_faster(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct keyspace *k = node_keyspace(s->w.node);
    struct lone_link *third = enemy(s);
    const struct bytes name = bytes_of_text("hot");
    struct changed changed;
    uint32_t owner;
    const struct id128 id = peer_id(OWNER);
    assert_ok(replicas_intern(s->w.node->replicas, &id, &owner));
    assert_ok(say_options(s, s->good));
    assert_ok(say_options(s, third));
    assert_ok(count_one(&s->w, "hot"));
    assert_ok(keyspace_change(k, keyspace_hash(k, name), name, &(struct change){ .kind = CHANGE_DELETE }, &changed));
    assert_ok(lone_event(&s->w, (struct event){ .kind = EVENT_DIRTY }));
    struct extras set = { .add_seq = 60,
                          .self_baseline = { .seq = 60 },
                          .assigned = { .timestamp = { 1, owner }, .has_value = true, .value = MUCH } };
    const struct entry at_60 = { .seq = 60, .extras = &set }, other = { .seq = 100, .net = 1 };
    assert_ok(say_owners(s, third, 0, 100, "other", &other));
    assert_ok(say_owners(s, s->good, 0, 60, "hot", &at_60));
    assert_ok(say_owners(s, s->good, 60, 100, "other", &other));
    assert_int_equal(value(s, "hot"), 0);
    for (uint32_t i = 0; i < 5; i++) {
        say_cut(s, s->good, 100);
        say_cut(s, third, 0);
        assert_ok(lone_run_ms(&s->w, 200));
    }
    set.add_seq = 110;
    set.after = true;
    const struct entry at_110 = { .seq = 110, .net = 1, .extras = &set };
    assert_ok(say_owners(s, s->good, 100, 110, "hot", &at_110));
    assert_int_equal(value(s, "hot"), 1); /* what was counted since; not what was deleted */
    stage_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_what_was_deleted_while_a_node_returns_stays_deleted),
        cmocka_unit_test(test_what_came_late_is_given_to_who_asks_for_all),
        cmocka_unit_test(test_what_an_owner_sent_is_here_though_another_was_faster),
        cmocka_unit_test(test_the_longest_entry_that_nodes_write_is_taken_in),
        cmocka_unit_test(test_a_pledge_that_was_told_outlives_a_snapshot),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
