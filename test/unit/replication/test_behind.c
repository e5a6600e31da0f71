/* SPDX-License-Identifier: Apache-2.0 */
/* A node that is behind what others have dropped, and peers that say word by word what the test wants: who is asked for
 * the replica, what is taken in meanwhile, and what becomes of entries that nobody has any more. */
#include "test/unit/replication/fork_stage.h"

#include "journal/journal.h"
#include "node/records.h"

#include <stdio.h>

#define DEAD 9u /* the replica that all this is about; its owner is gone */
#define NONCE 0x909u
#define FLOOR 50u

static enum err say_options(struct stage *s, const struct lone_link *l)
{
    struct buffer options = { 0 };
    options_put(&options, OPTION_FORMAT_4 | OPTION_GC);
    return lone_say_buffer(&s->w, l, FRAME_RANGE_REQUEST, &options);
}

static enum err say_floor(struct stage *s, const struct lone_link *l, uint64_t floor)
{
    struct buffer floors = { 0 };
    const struct horizon_item item = { peer_id(DEAD), floor };
    horizon_item_put(&floors, &item);
    return lone_say_buffer(&s->w, l, FRAME_HORIZONS, &floors);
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

/* Counters name0, name1 ..., each of which has counted 1, the last with seq `to`. */
static struct buffer entries(const struct lone *w, const char *name, uint64_t from, uint64_t to, uint32_t count)
{
    struct buffer body = { 0 };
    struct block_writer writer;
    const struct block_header head = { .kind = BLOCK_DELTA,
                                       .replica = peer_id(DEAD),
                                       .incarnation_id = NONCE,
                                       .prev_incarnation_id = from > 0 ? NONCE : 0,
                                       .from = from };
    block_begin(&writer, &body, &head);
    for (uint32_t i = 0; i < count; i++) {
        const struct entry entry = { .seq = to - count + 1 + i, .net = 1 };
        char text[NAME_BYTES_MAX];
        const int len = snprintf(text, sizeof text, "%s%u", name, i);
        block_put(&writer, w->node->replicas, bytes_of(text, (size_t)len), &entry);
    }
    block_end(&writer, to);
    return body;
}

static enum err say_entries(struct stage *s, const struct lone_link *l, const char *name, uint64_t from, uint64_t to,
                            uint32_t count)
{
    struct buffer body = entries(&s->w, name, from, to, count);
    return lone_say_buffer(&s->w, l, FRAME_BLOCK, &body);
}

static uint64_t mixed(uint64_t seq)
{
    seq = (seq ^ seq >> 30) * 0xbf58476d1ce4e5b9u;
    seq = (seq ^ seq >> 27) * 0x94d049bb133111ebu;
    return seq ^ seq >> 31;
}

/* The peer holds the entries from `first` to `known`. */
static enum err say_checkpoint(struct stage *s, struct lone_link *l, uint64_t first, uint64_t known, uint64_t floor)
{
    struct buffer body = { 0 };
    const struct id128 id = peer_id(DEAD);
    uint64_t print = 0;
    for (uint64_t seq = first; seq <= known; seq++) print ^= mixed(seq);
    const uint64_t fields[] = { known, NONCE, print, known, floor };
    buffer_id(&body, &id);
    for (uint32_t i = 0; i < 5; i++) buffer_u64(&body, fields[i]);
    return lone_say_buffer(&s->w, l, FRAME_CHECKPOINT, &body);
}

/* The peer answers that it has collected every entry that the node has asked about. */
static enum err confirm_queries(struct stage *s, struct lone_link *l)
{
    struct frame frame;
    enum err err = ERR_OK;
    while (err == ERR_OK && lone_hears(l, FRAME_RESYNC, &frame)) {
        if (frame.body.ptr[0] != RESYNC_QUERY) continue;
        struct buffer answer = { 0 };
        buffer_u8(&answer, RESYNC_ANSWER);
        buffer_bytes(&answer, bytes_of(frame.body.ptr + 1, frame.body.len - 1));
        err = lone_say_buffer(&s->w, l, FRAME_RESYNC, &answer);
    }
    return err;
}

/* Time passes; the peers are alive. */
static enum err live(struct stage *s, struct lone_link *other, uint32_t seconds)
{
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < seconds && err == ERR_OK; i++) {
        err = lone_say(&s->w, s->good, FRAME_PING, bytes_of("12345678", 8));
        if (err == ERR_OK && other) err = lone_say(&s->w, other, FRAME_PING, bytes_of("12345678", 8));
        if (err == ERR_OK) err = lone_run_ms(&s->w, 1000);
    }
    return err;
}

/* A node that has the first ten counters, and hears that others have dropped entries up to FLOOR. */
static struct stage *behind_new(void)
{
    struct stage *s = stage_new();
    assert_ok(say_options(s, s->good));
    assert_ok(say_entries(s, s->good, "old", 0, 10, 10));
    assert_int_equal(value(s, "old3"), 1);
    assert_ok(say_floor(s, s->good, FLOOR));
    return s;
}

/* The same node in its next life, which knows who it is and is to recover the rest. */
static struct stage *recovering(struct stage *s)
{
    struct stage *again = calloc(1, sizeof *again);
    struct record records[IDENTITY_RECORDS_MAX];
    uint32_t count;
    assert_non_null(again);
    records_identity(s->w.node, records, &count, false);
    const struct node_options options = lone_options(&again->w, LONE_NAME, NULL, 4);
    assert_ok(node_new(&options, &again->w.node));
    for (uint32_t i = 0; i < count; i++) {
        const struct bytes record = bytes_of(records[i].bytes->ptr, records[i].bytes->len);
        assert_ok(node_recover(again->w.node, records[i].kind, record));
        shared_drop(records[i].bytes);
    }
    return again;
}

static void recover_entries(struct lone *w, const char *name, uint64_t from, uint64_t to, uint32_t count)
{
    struct buffer body = entries(w, name, from, to, count);
    assert_ok(buffer_end(&body));
    assert_ok(node_recover(w->node, RECORD_PEER, buffer_view(&body)));
    buffer_release(&body);
}

/* Who joins hears up to where others have dropped entries before it has got so far itself. */
static void test_a_snapshot_keeps_a_floor_that_was_not_reached_yet(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone later = { 0 };
    struct record records[IDENTITY_RECORDS_MAX];
    uint32_t count, dead;
    const struct id128 id = peer_id(DEAD);
    assert_ok(say_options(s, s->good));
    assert_ok(say_floor(s, s->good, FLOOR));
    assert_ok(say_entries(s, s->good, "old", 0, 10, 10));
    records_identity(s->w.node, records, &count, true);
    const struct node_options options = lone_options(&later, LONE_NAME, NULL, 1);
    assert_ok(node_new(&options, &later.node));
    for (uint32_t i = 0; i < count; i++) {
        assert_ok(node_recover(later.node, records[i].kind, bytes_of(records[i].bytes->ptr, records[i].bytes->len)));
        shared_drop(records[i].bytes);
    }
    dead = replicas_find(later.node->replicas, &id);
    assert_int_equal(replicas_version(later.node->replicas, dead)->known, 10);
    assert_int_equal(replicas_version(later.node->replicas, dead)->gc_horizon, FLOOR);
    lone_end(&later);
    stage_free(s);
}

/* Floors of replicas that the node has not heard of. */
static enum err say_strangers(struct stage *s, const struct lone_link *l, uint32_t count)
{
    struct buffer floors = { 0 };
    for (uint32_t i = 0; i < count; i++) {
        struct horizon_item item = { .replica = { { 0xdd } }, .gc_horizon = 1 };
        memcpy(item.replica.bytes + 1, &i, sizeof i);
        horizon_item_put(&floors, &item);
    }
    return lone_say_buffer(&s->w, l, FRAME_HORIZONS, &floors);
}

/* It hears that it is behind, takes what is newer, and removes what the peer has collected. */
static enum err catch_up(struct stage *s, struct lone_link *other)
{
    enum err err = say_floor(s, s->good, FLOOR);
    if (err == ERR_OK) err = say_strangers(s, s->good, 300);
    if (err == ERR_OK) err = say_entries(s, s->good, "new", 10, 60, 4);
    if (err == ERR_OK) err = say_known(s, s->good, 60);
    if (err == ERR_OK) err = say_checkpoint(s, s->good, 57, 60, FLOOR);
    if (err == ERR_OK) err = live(s, other, 1);
    if (err == ERR_OK) err = confirm_queries(s, s->good);
    return err == ERR_OK ? live(s, other, 1) : err;
}

/* If it went on without it would take in what is newer, and keep what is not there any more. Only recent places may go
 * without: they are forgotten, and it catches up all the same. */
static void test_whichever_allocation_fails_a_node_that_is_behind_ends_or_catches_up(void **state)
{
    (void)state;
    uint64_t nth = 0, requests, forgiven = 0;
    do {
        struct stage *s = stage_new();
        struct lone_link *other = enemy(s);
        assert_ok(say_options(s, s->good));
        assert_ok(say_options(s, other));
        assert_ok(say_entries(s, s->good, "old", 0, 10, 10));
        mem_fail_at(++nth);
        const enum err err = catch_up(s, other);
        requests = mem_requests();
        mem_fail_at(0);
        assert_true(err == ERR_OK || (err == ERR_NOMEM && requests >= nth));
        if (err == ERR_OK) {
            forgiven += requests >= nth && !mem_failure_was_tolerated();
            assert_int_equal(value(s, "old3"), 0);
            assert_int_equal(value(s, "new3"), 1);
        }
        stage_free(s);
    } while (requests >= nth);
    assert_true(requests > 50 && forgiven <= 2);
}

static enum err say_part_floor(struct stage *s, const struct lone_link *l, uint64_t floor)
{
    struct buffer floors = { 0 };
    horizon_item_put(&floors, &(struct horizon_item){ peer_id(DEAD), floor });
    horizon_item_put(&floors, &(struct horizon_item){ peer_id(DEAD), 0 });
    return lone_say_buffer(&s->w, l, FRAME_HORIZONS, &floors);
}

/* What the node says last of DEAD in its floors: whether it may lack some of what it claims. */
static bool says_part(struct lone_link *l)
{
    const struct id128 dead = peer_id(DEAD);
    struct frame frame;
    struct reader items;
    struct horizon_item item;
    bool is_part = false;
    while (lone_hears(l, FRAME_HORIZONS, &frame)) {
        assert_ok(horizon_items_read(frame.body, &items));
        while (horizon_item_next(&items, &item)) {
            if (id128_equal(&item.replica, &dead)) is_part = item.gc_horizon == 0;
        }
    }
    return is_part;
}

/* The owner's disk went back in time: it does not know any more what is missing here. */
static void test_an_owner_who_has_forgotten_is_no_witness(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *owner, *other;
    assert_ok(say_options(s, s->good));
    assert_ok(say_floor(s, s->good, FLOOR));
    assert_ok(say_known(s, s->good, 61));
    assert_ok(say_entries(s, s->good, "new", 0, 60, 3)); /* another was counted again */
    assert_ok(lone_meet(&s->w, "owner:1", DEAD, &owner));
    assert_ok(say_known(s, owner, 5));
    other = enemy(s);
    assert_ok(say_options(s, other));
    assert_true(says_part(other));
    stage_free(s);
}

/* Nobody had all, so the node has kept what is here, and taken the rest from one who has a part. It has no more than a
 * part itself. */
static void test_who_took_from_a_part_has_a_part(void **state)
{
    (void)state;
    struct stage *s = behind_new();
    assert_ok(say_part_floor(s, s->good, FLOOR));
    assert_ok(say_known(s, s->good, 60));
    assert_ok(live(s, NULL, 40));
    assert_ok(say_entries(s, s->good, "new", 10, 60, 4));
    assert_int_equal(value(s, "new3"), 1);
    struct lone_link *other = enemy(s);
    assert_ok(say_options(s, other));
    assert_true(says_part(other));
    stage_free(s);
}

/* The owner was only away for a minute. */
static void test_an_owner_who_was_away_for_a_minute_brings_all_together(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *owner;
    assert_ok(lone_meet(&s->w, "owner:1", DEAD, &owner)); /* it is a member */
    assert_ok(say_options(s, s->good));
    assert_ok(say_entries(s, owner, "old", 0, 10, 10));
    assert_ok(lone_say(&s->w, owner, FRAME_GOODBYE, bytes_of("", 0)));
    assert_ok(say_part_floor(s, s->good, FLOOR));
    assert_ok(say_known(s, s->good, 60));
    assert_ok(live(s, NULL, 60));
    assert_ok(say_entries(s, s->good, "new", 10, 60, 4));
    assert_int_equal(value(s, "new3"), 1);
    assert_ok(lone_meet(&s->w, "owner:1", DEAD, &owner));
    assert_ok(say_options(s, owner));
    assert_ok(say_floor(s, owner, FLOOR));
    assert_ok(say_known(s, owner, 60));
    assert_ok(say_checkpoint(s, owner, 57, 60, FLOOR));
    assert_ok(confirm_queries(s, owner));
    assert_int_equal(value(s, "old3"), 0);
    assert_int_equal(value(s, "new3"), 1);
    stage_free(s);
}

/* The node starts. Its only peer has a part, and a member stays away. It has gone without for a while. */
static void begin_beside_a_part(struct stage *s, uint64_t peer_knows)
{
    struct lone_link *away;
    assert_ok(lone_begin(&s->w));
    assert_ok(lone_meet(&s->w, "good:1", 2, &s->good));
    assert_ok(lone_meet(&s->w, "away:1", 3, &away));
    assert_ok(lone_say(&s->w, away, FRAME_GOODBYE, bytes_of("", 0)));
    assert_ok(say_options(s, s->good));
    assert_ok(say_part_floor(s, s->good, FLOOR));
    assert_ok(say_known(s, s->good, peer_knows));
    assert_ok(live(s, NULL, 40));
}

/* What stands behind a hole of the node's journal is past the floor. */
static struct stage *damaged_past_the_floor(uint64_t peer_knows)
{
    struct stage *before = stage_new(), *s = recovering(before);
    stage_free(before);
    recover_entries(&s->w, "old", 0, 10, 10);
    assert_ok(node_recover(s->w.node, JOURNAL_CORRUPT_RANGE, bytes_of_text("somewhere")));
    recover_entries(&s->w, "far", 55, 60, 4);
    begin_beside_a_part(s, peer_knows);
    return s;
}

/* It knows of the replica, and has no entry of it that could have been cleared. */
static void test_who_holds_nothing_of_it_waits_for_nobody(void **state)
{
    (void)state;
    struct stage *before = stage_new(), *s = recovering(before);
    stage_free(before);
    recover_entries(&s->w, "none", 0, 10, 0);
    begin_beside_a_part(s, 64);
    assert_ok(say_entries(s, s->good, "new", 0, 64, 4));
    assert_int_equal(value(s, "new3"), 1);
    stage_free(s);
}

static void test_who_is_behind_by_a_hole_alone_takes_and_gives(void **state)
{
    (void)state;
    struct stage *s = damaged_past_the_floor(64);
    assert_ok(say_entries(s, s->good, "new", 10, 64, 4));
    assert_int_equal(value(s, "new3"), 1);
    struct buffer want = { 0 };
    struct frame frame;
    while (lone_hears(s->good, FRAME_BLOCK, &frame)) continue;
    range_request_put(&want, &(struct range_request){ .replica = peer_id(DEAD) });
    assert_ok(lone_say_buffer(&s->w, s->good, FRAME_RANGE_REQUEST, &want));
    assert_ok(live(s, NULL, 1));
    assert_true(lone_hears(s->good, FRAME_BLOCK, &frame));
    stage_free(s);
}

static void test_who_has_claimed_past_the_floor_takes_in_what_is_new(void **state)
{
    (void)state;
    struct stage *s = damaged_past_the_floor(10);
    assert_ok(say_known(s, s->good, 64));
    assert_ok(live(s, NULL, 5));
    assert_ok(say_entries(s, s->good, "new", 60, 64, 4));
    assert_int_equal(value(s, "new3"), 1);
    stage_free(s);
}

/* It has claimed ten entries, and one of them is replaced by one that no claim reaches. Who is behind is sent neither,
 * and must not conclude that the counter was cleared. */
static void expect_part_after_damage(uint8_t kind, struct block_header head, int64_t shown)
{
    struct stage *before = stage_new(), *s = recovering(before);
    struct buffer newer = { 0 };
    struct block_writer writer;
    stage_free(before);
    recover_entries(&s->w, "old", 0, 10, 10);
    assert_ok(node_recover(s->w.node, JOURNAL_CORRUPT_RANGE, bytes_of_text("somewhere")));
    block_begin(&writer, &newer, &head);
    block_put(&writer, s->w.node->replicas, bytes_of_text("old3"), &(struct entry){ .seq = 60, .net = 2 });
    block_end(&writer, 60);
    assert_ok(node_recover(s->w.node, kind, buffer_view(&newer)));
    buffer_release(&newer);
    assert_ok(lone_begin(&s->w));
    assert_int_equal(value(s, "old3"), shown);
    assert_ok(lone_meet(&s->w, "good:1", 2, &s->good));
    assert_ok(say_options(s, s->good));
    assert_ok(say_floor(s, s->good, 5));
    assert_ok(say_known(s, s->good, 10));
    assert_ok(say_checkpoint(s, s->good, 6, 10, 5));
    assert_true(says_part(s->good));
    stage_free(s);
}

static void test_who_has_dropped_entries_after_damage_has_a_part(void **state)
{
    (void)state;
    expect_part_after_damage(RECORD_ENTRIES, (struct block_header){ .kind = BLOCK_SNAPSHOT, .replica = peer_id(DEAD) },
                             0);
}

static void test_who_keeps_entries_behind_a_hole_has_a_part(void **state)
{
    (void)state;
    const struct block_header head = {
        .kind = BLOCK_DELTA, .replica = peer_id(DEAD), .incarnation_id = NONCE, .prev_incarnation_id = NONCE, .from = 55
    };
    expect_part_after_damage(RECORD_PEER, head, 2);
}

/* The first block is on its way to the disk when the node compares what it has with a peer that has nothing. */
static void test_who_has_nothing_is_no_witness(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *other = enemy(s);
    assert_ok(say_options(s, s->good));
    assert_ok(say_options(s, other));
    assert_ok(say_floor(s, s->good, FLOOR));
    assert_ok(say_known(s, s->good, 60));
    struct buffer body = entries(&s->w, "new", 0, 20, 4);
    assert_ok(buffer_end(&body));
    struct shared *frame = frame_new(FRAME_BLOCK, buffer_view(&body));
    buffer_release(&body);
    struct event event = { .kind = EVENT_LINK_BYTES };
    event.as.link.link = s->good->id;
    event.as.link.bytes = bytes_of(frame->ptr, frame->len);
    assert_ok(lone_step(&s->w, event));
    for (uint32_t i = 0; i < 15; i++) { /* a slow disk; a round of gossip each second */
        s->w.now_ms += 100;
        assert_ok(lone_step(&s->w, (struct event){ .kind = EVENT_TICK }));
    }
    shared_drop(frame);
    assert_ok(lone_event(&s->w, (struct event){ .kind = EVENT_TICK }));
    assert_int_equal(known_of(s, peer_id(DEAD)), 20);
    assert_true(says_part(other));
    stage_free(s);
}

/* Who joins is sent 1,000 replicas of which others have dropped entries. */
static void test_who_joins_says_little(void **state)
{
    (void)state;
    enum { MANY = 1000 };
    struct stage *s = stage_new();
    struct buffer floors = { 0 };
    struct lone_link *other = enemy(s);
    assert_ok(say_options(s, s->good));
    assert_ok(say_options(s, other));
    for (uint32_t i = 0; i < MANY; i++) {
        struct horizon_item item = { .replica = { { 0xdd } }, .gc_horizon = 1 };
        memcpy(item.replica.bytes + 1, &i, sizeof i);
        horizon_item_put(&floors, &item);
    }
    assert_ok(lone_say_buffer(&s->w, s->good, FRAME_HORIZONS, &floors));
    const size_t before = other->len;
    for (uint32_t i = 0; i < MANY; i++) {
        struct said_block b = { { { 0xdd } }, 0, 2, 0, 7, 0, 1, "x" };
        memcpy(b.replica.bytes + 1, &i, sizeof i);
        say_entry(s, s->good, b);
    }
    assert_true(other->len - before < 1u << 20);
    stage_free(s);
}

static struct lone_link *current_peer(struct stage *s)
{
    struct lone_link *l = enemy(s);
    struct buffer options = { 0 };
    options_put(&options, OPTION_FORMAT_4 | OPTION_GC);
    assert_ok(lone_say_buffer(&s->w, l, FRAME_RANGE_REQUEST, &options));
    return l;
}

static struct buffer version_message(enum resync_message message, const char *name, uint64_t seq, uint64_t nonce)
{
    struct buffer body = { 0 };
    const struct id128 id = peer_id(DEAD);
    buffer_u8(&body, (uint8_t)message);
    buffer_string(&body, bytes_of_text(name));
    buffer_u8(&body, 1);
    buffer_id(&body, &id);
    buffer_varint(&body, seq);
    buffer_u64(&body, nonce);
    return body;
}

static bool reports_collected(struct stage *s, struct lone_link *l, const char *name, uint64_t seq, uint64_t nonce)
{
    struct buffer query = version_message(RESYNC_QUERY, name, seq, nonce);
    struct frame frame;
    assert_ok(lone_say_buffer(&s->w, l, FRAME_RESYNC, &query));
    assert_true(lone_hears(l, FRAME_RESYNC, &frame));
    return frame.body.len > 1;
}

static void test_only_a_complete_node_of_the_same_history_reports_collection(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = current_peer(s);
    assert_ok(say_floor(s, l, 58));
    assert_ok(say_entries(s, l, "new", 0, 60, 4));
    assert_false(reports_collected(s, l, "old0", 1, NONCE));
    assert_ok(say_checkpoint(s, l, 57, 60, 58));
    assert_true(reports_collected(s, l, "old0", 1, NONCE));
    assert_false(reports_collected(s, l, "old0", 1, NONCE + 1));
    assert_false(reports_collected(s, l, "new0", 57, NONCE));
    assert_false(reports_collected(s, l, "new3", 1, NONCE));
    stage_free(s);
}

/* The node has missed no sequence number: the peer removed the entry without a tombstone. */
static void test_an_ownerless_entry_below_a_peers_horizon_is_removed_and_then_refused(void **state)
{
    (void)state;
    struct stage *s = stage_new();
    struct lone_link *l = current_peer(s);
    struct frame frame;
    assert_ok(say_entries(s, l, "old", 0, 10, 10));
    assert_ok(say_checkpoint(s, l, 2, 10, 1));
    assert_true(lone_hears(l, FRAME_RESYNC, &frame));
    assert_true(resync_is_pending(s->w.node));
    struct buffer answer = version_message(RESYNC_ANSWER, "old0", 1, NONCE);
    assert_ok(lone_say_buffer(&s->w, l, FRAME_RESYNC, &answer));
    assert_false(resync_is_pending(s->w.node));
    assert_int_equal(keyspace_count(node_keyspace(s->w.node)), 9);
    assert_ok(say_entries(s, l, "old", 0, 11, 11));
    assert_int_equal(value(s, "old0"), 0);
    assert_int_equal(value(s, "old10"), 1);
    stage_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_snapshot_keeps_a_floor_that_was_not_reached_yet),
        cmocka_unit_test(test_whichever_allocation_fails_a_node_that_is_behind_ends_or_catches_up),
        cmocka_unit_test(test_an_owner_who_has_forgotten_is_no_witness),
        cmocka_unit_test(test_who_took_from_a_part_has_a_part),
        cmocka_unit_test(test_an_owner_who_was_away_for_a_minute_brings_all_together),
        cmocka_unit_test(test_who_holds_nothing_of_it_waits_for_nobody),
        cmocka_unit_test(test_who_is_behind_by_a_hole_alone_takes_and_gives),
        cmocka_unit_test(test_who_has_claimed_past_the_floor_takes_in_what_is_new),
        cmocka_unit_test(test_who_has_dropped_entries_after_damage_has_a_part),
        cmocka_unit_test(test_who_keeps_entries_behind_a_hole_has_a_part),
        cmocka_unit_test(test_who_has_nothing_is_no_witness),
        cmocka_unit_test(test_who_joins_says_little),
        cmocka_unit_test(test_only_a_complete_node_of_the_same_history_reports_collection),
        cmocka_unit_test(test_an_ownerless_entry_below_a_peers_horizon_is_removed_and_then_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
