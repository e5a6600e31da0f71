/* SPDX-License-Identifier: Apache-2.0 */
/* Resync of a node that is below its peers' GC horizon, with scripted peers: when a copy of a replica counts as
 * complete, which entries are accepted meanwhile, and how collected entries are removed. */
#include "test/unit/replication/divergence_fixture.h"

#include "journal/journal.h"
#include "node/records.h"
#include "sim/shorthands.h"

#include <stdio.h>

#define DEAD 9u /* the replica under test; its owner is gone */
#define INCARNATION_ID 0x909u
#define HORIZON 50u

static enum err send_options(struct peer_fixture *s, const struct mock_link *l)
{
    struct buffer options = { 0 };
    options_put(&options, OPTIONS_REQUIRED | OPTION_GC);
    return mock_send_buffer(&s->w, l, FRAME_RANGE_REQUEST, &options);
}

static enum err send_horizon(struct peer_fixture *s, const struct mock_link *l, uint64_t horizon)
{
    struct buffer horizons = { 0 };
    const struct horizon_item item = { peer_id(DEAD), horizon };
    horizon_item_put(&horizons, &item);
    return mock_send_buffer(&s->w, l, FRAME_HORIZONS, &horizons);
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

/* A block of counters name0, name1, ..., each with value 1. The last has seq `to`. */
static struct buffer entries_block(const struct mock_env *w, const char *name, uint64_t from, uint64_t to,
                                   uint32_t count)
{
    struct buffer body = { 0 };
    struct block_writer writer;
    const struct block_header header = { .kind = BLOCK_DELTA,
                                         .replica = peer_id(DEAD),
                                         .incarnation_id = INCARNATION_ID,
                                         .prev_incarnation_id = from > 0 ? INCARNATION_ID : 0,
                                         .from = from };
    block_begin(&writer, &body, &header);
    for (uint32_t i = 0; i < count; i++) {
        const struct entry entry = { .seq = to - count + 1 + i, .net = 1 };
        char text[NAME_BYTES_MAX];
        const int len = snprintf(text, sizeof text, "%s%u", name, i);
        block_put(&writer, w->node->replicas, bytes_of(text, (size_t)len), &entry);
    }
    block_end(&writer, to);
    return body;
}

static enum err send_entries(struct peer_fixture *s, const struct mock_link *l, const char *name, uint64_t from,
                             uint64_t to, uint32_t count)
{
    struct buffer body = entries_block(&s->w, name, from, to, count);
    return mock_send_buffer(&s->w, l, FRAME_BLOCK, &body);
}

static uint64_t mixed(uint64_t seq)
{
    seq = (seq ^ seq >> 30) * 0xbf58476d1ce4e5b9u;
    seq = (seq ^ seq >> 27) * 0x94d049bb133111ebu;
    return seq ^ seq >> 31;
}

/* The peer holds the entries from `first` to `known`. */
static enum err send_checkpoint(struct peer_fixture *s, struct mock_link *l, uint64_t first, uint64_t version,
                                uint64_t horizon)
{
    struct buffer body = { 0 };
    const struct id128 id = peer_id(DEAD);
    uint64_t fingerprint = 0;
    for (uint64_t seq = first; seq <= version; seq++) fingerprint ^= mixed(seq);
    const uint64_t fields[] = { version, INCARNATION_ID, fingerprint, version, horizon };
    buffer_id(&body, &id);
    for (uint32_t i = 0; i < 5; i++) buffer_u64(&body, fields[i]);
    return mock_send_buffer(&s->w, l, FRAME_CHECKPOINT, &body);
}

/* The peer answers that it has collected every entry that the node has asked about. */
static enum err confirm_queries(struct peer_fixture *s, struct mock_link *l)
{
    struct frame frame;
    enum err err = ERR_OK;
    while (err == ERR_OK && mock_receive(l, FRAME_RESYNC, &frame)) {
        if (frame.body.ptr[0] != RESYNC_QUERY) continue;
        struct buffer answer = { 0 };
        buffer_u8(&answer, RESYNC_ANSWER);
        buffer_bytes(&answer, bytes_of(frame.body.ptr + 1, frame.body.len - 1));
        err = mock_send_buffer(&s->w, l, FRAME_RESYNC, &answer);
    }
    return err;
}

/* Time passes; the peers are alive. */
static enum err run_seconds(struct peer_fixture *s, struct mock_link *other, uint32_t seconds)
{
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < seconds && err == ERR_OK; i++) {
        err = mock_ping(&s->w, s->good);
        if (err == ERR_OK && other) err = mock_ping(&s->w, other);
        if (err == ERR_OK) err = mock_run_ms(&s->w, 1000);
    }
    return err;
}

/* A node that has the first ten counters and learns of a GC horizon above them. */
static struct peer_fixture *peer_fixture_below_horizon(void)
{
    struct peer_fixture *s = peer_fixture_new();
    assert_ok(send_options(s, s->good));
    assert_ok(send_entries(s, s->good, "old", 0, 10, 10));
    assert_int_equal(value(s, "old3"), 1);
    assert_ok(send_horizon(s, s->good, HORIZON));
    return s;
}

/* The node's next incarnation, with its identity recovered and nothing else yet. */
static struct peer_fixture *recovering(struct peer_fixture *s)
{
    struct peer_fixture *again = calloc(1, sizeof *again);
    struct record records[IDENTITY_RECORDS_MAX];
    uint32_t count;
    assert_non_null(again);
    records_identity(s->w.node, records, &count, false);
    const struct node_options options = mock_options(&again->w, NODE_UNDER_TEST, NULL, 4);
    assert_ok(node_new(&options, &again->w.node));
    for (uint32_t i = 0; i < count; i++) {
        const struct bytes record = bytes_of(records[i].bytes->ptr, records[i].bytes->len);
        assert_ok(node_recover(again->w.node, records[i].kind, record));
        shared_drop(records[i].bytes);
    }
    return again;
}

static void recover_entries(struct mock_env *w, const char *name, uint64_t from, uint64_t to, uint32_t count)
{
    struct buffer body = entries_block(w, name, from, to, count);
    assert_ok(buffer_end(&body));
    assert_ok(node_recover(w->node, RECORD_PEER, buffer_view(&body)));
    buffer_release(&body);
}

/* A joining node learns the GC horizon before its own version reaches it. */
static void test_snapshot_keeps_a_gc_horizon_above_the_version(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_env later = { 0 };
    struct record records[IDENTITY_RECORDS_MAX];
    uint32_t count, dead;
    const struct id128 id = peer_id(DEAD);
    assert_ok(send_options(s, s->good));
    assert_ok(send_horizon(s, s->good, HORIZON));
    assert_ok(send_entries(s, s->good, "old", 0, 10, 10));
    records_identity(s->w.node, records, &count, true);
    const struct node_options options = mock_options(&later, NODE_UNDER_TEST, NULL, 1);
    assert_ok(node_new(&options, &later.node));
    for (uint32_t i = 0; i < count; i++) {
        assert_ok(node_recover(later.node, records[i].kind, bytes_of(records[i].bytes->ptr, records[i].bytes->len)));
        shared_drop(records[i].bytes);
    }
    dead = replicas_find(later.node->replicas, &id);
    assert_int_equal(replicas_version(later.node->replicas, dead)->known, 10);
    assert_int_equal(replicas_version(later.node->replicas, dead)->gc_horizon, HORIZON);
    mock_end(&later);
    peer_fixture_free(s);
}

/* Sends GC horizons for replicas that the node does not know. */
static enum err send_unknown_horizons(struct peer_fixture *s, const struct mock_link *l, uint32_t count)
{
    struct buffer horizons = { 0 };
    for (uint32_t i = 0; i < count; i++) {
        struct horizon_item item = { .replica = { { 0xdd } }, .gc_horizon = 1 };
        memcpy(item.replica.bytes + 1, &i, sizeof i);
        horizon_item_put(&horizons, &item);
    }
    return mock_send_buffer(&s->w, l, FRAME_HORIZONS, &horizons);
}

/* The node learns that it needs a resync, receives the newer entries, and removes those that the peer has collected. */
static enum err catch_up(struct peer_fixture *s, struct mock_link *other)
{
    enum err err = send_horizon(s, s->good, HORIZON);
    if (err == ERR_OK) err = send_unknown_horizons(s, s->good, 300);
    if (err == ERR_OK) err = send_entries(s, s->good, "new", 10, 60, 4);
    if (err == ERR_OK) err = send_version(s, s->good, 60);
    if (err == ERR_OK) err = send_checkpoint(s, s->good, 57, 60, HORIZON);
    if (err == ERR_OK) err = run_seconds(s, other, 1);
    if (err == ERR_OK) err = confirm_queries(s, s->good);
    return err == ERR_OK ? run_seconds(s, other, 1) : err;
}

/* A node that ignored the failure would accept newer entries and keep collected ones. Only the backlog tolerates a
 * failed allocation, by evicting positions. */
static void test_resync_completes_or_reports_any_allocation_failure(void **state)
{
    (void)state;
    uint64_t nth = 0, requests, forgiven = 0;
    do {
        struct peer_fixture *s = peer_fixture_new();
        struct mock_link *other = connect_bad_peer(s);
        assert_ok(send_options(s, s->good));
        assert_ok(send_options(s, other));
        assert_ok(send_entries(s, s->good, "old", 0, 10, 10));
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
        peer_fixture_free(s);
    } while (requests >= nth);
    assert_true(requests > 50 && forgiven <= 2);
}

static enum err send_incomplete_horizon(struct peer_fixture *s, const struct mock_link *l, uint64_t horizon)
{
    struct buffer horizons = { 0 };
    horizon_item_put(&horizons, &(struct horizon_item){ peer_id(DEAD), horizon });
    horizon_item_put(&horizons, &(struct horizon_item){ peer_id(DEAD), 0 });
    return mock_send_buffer(&s->w, l, FRAME_HORIZONS, &horizons);
}

/* Whether the node's latest FLOORS frame marks its copy of DEAD as incomplete. */
static bool reports_incomplete(struct mock_link *l)
{
    const struct id128 dead = peer_id(DEAD);
    struct frame frame;
    struct reader items;
    struct horizon_item item;
    bool is_incomplete = false;
    while (mock_receive(l, FRAME_HORIZONS, &frame)) {
        assert_int_equal(frame.body.len % HORIZON_ITEM_BYTES, 0);
        items = reader_of(frame.body);
        while (horizon_item_next(&items, &item)) {
            if (id128_equal(&item.replica, &dead)) is_incomplete = item.gc_horizon == 0;
        }
    }
    return is_incomplete;
}

/* The owner's disk was rolled back, so it cannot tell which entries are missing here. */
static void test_rolled_back_owner_does_not_prove_completeness(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *owner, *other;
    assert_ok(send_options(s, s->good));
    assert_ok(send_horizon(s, s->good, HORIZON));
    assert_ok(send_version(s, s->good, 61));
    assert_ok(send_entries(s, s->good, "new", 0, 60, 3)); /* one more was overwritten */
    assert_ok(mock_connect_peer(&s->w, "owner:1", DEAD, &owner));
    assert_ok(send_version(s, owner, 5));
    other = connect_bad_peer(s);
    assert_ok(send_options(s, other));
    assert_true(reports_incomplete(other));
    peer_fixture_free(s);
}

/* No peer had a complete copy, so the node kept its entries and took the rest from an incomplete one. Its own copy is
 * therefore incomplete. */
static void test_copy_from_an_incomplete_peer_is_incomplete(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_below_horizon();
    assert_ok(send_incomplete_horizon(s, s->good, HORIZON));
    assert_ok(send_version(s, s->good, 60));
    assert_ok(run_seconds(s, NULL, 40));
    assert_ok(send_entries(s, s->good, "new", 10, 60, 4));
    assert_int_equal(value(s, "new3"), 1);
    struct mock_link *other = connect_bad_peer(s);
    assert_ok(send_options(s, other));
    assert_true(reports_incomplete(other));
    peer_fixture_free(s);
}

static void test_returning_owner_completes_the_resync(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *owner;
    assert_ok(mock_connect_peer(&s->w, "owner:1", DEAD, &owner)); /* it is a member */
    assert_ok(send_options(s, s->good));
    assert_ok(send_entries(s, owner, "old", 0, 10, 10));
    assert_ok(mock_send(&s->w, owner, FRAME_GOODBYE, bytes_of("", 0)));
    assert_ok(send_incomplete_horizon(s, s->good, HORIZON));
    assert_ok(send_version(s, s->good, 60));
    assert_ok(run_seconds(s, NULL, 60));
    assert_ok(send_entries(s, s->good, "new", 10, 60, 4));
    assert_int_equal(value(s, "new3"), 1);
    assert_ok(mock_connect_peer(&s->w, "owner:1", DEAD, &owner));
    assert_ok(send_options(s, owner));
    assert_ok(send_horizon(s, owner, HORIZON));
    assert_ok(send_version(s, owner, 60));
    assert_ok(send_checkpoint(s, owner, 57, 60, HORIZON));
    assert_ok(confirm_queries(s, owner));
    assert_int_equal(value(s, "old3"), 0);
    assert_int_equal(value(s, "new3"), 1);
    peer_fixture_free(s);
}

/* Starts the node and runs it for a while. Its only peer has an incomplete copy, and another member stays away. */
static void start_with_incomplete_peer(struct peer_fixture *s, uint64_t peer_version)
{
    struct mock_link *away;
    assert_ok(mock_begin(&s->w));
    assert_ok(mock_connect_peer(&s->w, "good:1", 2, &s->good));
    assert_ok(mock_connect_peer(&s->w, "away:1", 3, &away));
    assert_ok(mock_send(&s->w, away, FRAME_GOODBYE, bytes_of("", 0)));
    assert_ok(send_options(s, s->good));
    assert_ok(send_incomplete_horizon(s, s->good, HORIZON));
    assert_ok(send_version(s, s->good, peer_version));
    assert_ok(run_seconds(s, NULL, 40));
}

/* The entries after a corrupt range in the node's journal are above the GC horizon. */
static struct peer_fixture *corrupt_above_horizon(uint64_t peer_version)
{
    struct peer_fixture *before = peer_fixture_new(), *s = recovering(before);
    peer_fixture_free(before);
    recover_entries(&s->w, "old", 0, 10, 10);
    assert_ok(node_recover(s->w.node, JOURNAL_CORRUPT_RANGE, bytes_of_text("somewhere")));
    recover_entries(&s->w, "far", 55, 60, 4);
    start_with_incomplete_peer(s, peer_version);
    return s;
}

/* The node knows the replica, but holds no entry that could have been collected. */
static void test_node_without_entries_does_not_wait_for_a_resync(void **state)
{
    (void)state;
    struct peer_fixture *before = peer_fixture_new(), *s = recovering(before);
    peer_fixture_free(before);
    recover_entries(&s->w, "none", 0, 10, 0);
    start_with_incomplete_peer(s, 64);
    assert_ok(send_entries(s, s->good, "new", 0, 64, 4));
    assert_int_equal(value(s, "new3"), 1);
    peer_fixture_free(s);
}

static void test_node_with_a_corrupt_range_still_receives_and_serves(void **state)
{
    (void)state;
    struct peer_fixture *s = corrupt_above_horizon(64);
    assert_ok(send_entries(s, s->good, "new", 10, 64, 4));
    assert_int_equal(value(s, "new3"), 1);
    struct buffer request = { 0 };
    struct frame frame;
    while (mock_receive(s->good, FRAME_BLOCK, &frame)) continue;
    range_request_put(&request, &(struct range_request){ .replica = peer_id(DEAD) });
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_RANGE_REQUEST, &request));
    assert_ok(run_seconds(s, NULL, 1));
    assert_true(mock_receive(s->good, FRAME_BLOCK, &frame));
    peer_fixture_free(s);
}

static void test_node_above_the_horizon_accepts_new_entries(void **state)
{
    (void)state;
    struct peer_fixture *s = corrupt_above_horizon(10);
    assert_ok(send_version(s, s->good, 64));
    assert_ok(run_seconds(s, NULL, 5));
    assert_ok(send_entries(s, s->good, "new", 60, 64, 4));
    assert_int_equal(value(s, "new3"), 1);
    peer_fixture_free(s);
}

/* The node is at version 10, and one of those entries is superseded by one above its version. A resyncing peer is sent
 * neither, and must not conclude that the counter was collected. */
static void expect_incomplete_after_corruption(uint8_t kind, struct block_header header, int64_t expected)
{
    struct peer_fixture *before = peer_fixture_new(), *s = recovering(before);
    struct buffer newer = { 0 };
    struct block_writer writer;
    peer_fixture_free(before);
    recover_entries(&s->w, "old", 0, 10, 10);
    assert_ok(node_recover(s->w.node, JOURNAL_CORRUPT_RANGE, bytes_of_text("somewhere")));
    block_begin(&writer, &newer, &header);
    block_put(&writer, s->w.node->replicas, bytes_of_text("old3"), &(struct entry){ .seq = 60, .net = 2 });
    block_end(&writer, 60);
    assert_ok(node_recover(s->w.node, kind, buffer_view(&newer)));
    buffer_release(&newer);
    assert_ok(mock_begin(&s->w));
    assert_int_equal(value(s, "old3"), expected);
    assert_ok(mock_connect_peer(&s->w, "good:1", 2, &s->good));
    assert_ok(send_options(s, s->good));
    assert_ok(send_horizon(s, s->good, 5));
    assert_ok(send_version(s, s->good, 10));
    assert_ok(send_checkpoint(s, s->good, 6, 10, 5));
    assert_true(reports_incomplete(s->good));
    peer_fixture_free(s);
}

static void test_copy_is_incomplete_after_discarding_corrupt_entries(void **state)
{
    (void)state;
    expect_incomplete_after_corruption(RECORD_ENTRIES,
                                       (struct block_header){ .kind = BLOCK_SNAPSHOT, .replica = peer_id(DEAD) }, 0);
}

static void test_copy_is_incomplete_with_entries_after_a_corrupt_range(void **state)
{
    (void)state;
    const struct block_header header = { .kind = BLOCK_DELTA,
                                         .replica = peer_id(DEAD),
                                         .incarnation_id = INCARNATION_ID,
                                         .prev_incarnation_id = INCARNATION_ID,
                                         .from = 55 };
    expect_incomplete_after_corruption(RECORD_PEER, header, 2);
}

/* The first block is still being written when the node compares versions with an empty peer. */
static void test_empty_peer_does_not_prove_completeness(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *other = connect_bad_peer(s);
    assert_ok(send_options(s, s->good));
    assert_ok(send_options(s, other));
    assert_ok(send_horizon(s, s->good, HORIZON));
    assert_ok(send_version(s, s->good, 60));
    struct buffer body = entries_block(&s->w, "new", 0, 20, 4);
    assert_ok(buffer_end(&body));
    struct shared *frame = frame_new(FRAME_BLOCK, buffer_view(&body));
    buffer_release(&body);
    struct event event = { .kind = EVENT_LINK_BYTES };
    event.as.link.link = s->good->id;
    event.as.link.bytes = bytes_of(frame->ptr, frame->len);
    assert_ok(mock_step(&s->w, event));
    for (uint32_t i = 0; i < 15; i++) { /* a slow disk; one gossip round per second */
        s->w.now_ms += 100;
        assert_ok(mock_step(&s->w, (struct event){ .kind = EVENT_TICK }));
    }
    shared_drop(frame);
    assert_ok(mock_event(&s->w, (struct event){ .kind = EVENT_TICK }));
    assert_int_equal(version_of(s, peer_id(DEAD)), 20);
    assert_true(reports_incomplete(other));
    peer_fixture_free(s);
}

/* A joining node receives 1,000 replicas that each have a GC horizon. */
static void test_joining_node_sends_little_for_many_replicas(void **state)
{
    (void)state;
    enum { MANY = 1000 };
    struct peer_fixture *s = peer_fixture_new();
    struct buffer horizons = { 0 };
    struct mock_link *other = connect_bad_peer(s);
    assert_ok(send_options(s, s->good));
    assert_ok(send_options(s, other));
    for (uint32_t i = 0; i < MANY; i++) {
        struct horizon_item item = { .replica = { { 0xdd } }, .gc_horizon = 1 };
        memcpy(item.replica.bytes + 1, &i, sizeof i);
        horizon_item_put(&horizons, &item);
    }
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_HORIZONS, &horizons));
    const size_t before = other->len;
    for (uint32_t i = 0; i < MANY; i++) {
        struct block_spec b = { { { 0xdd } }, 0, 2, 0, 7, 0, 1, "x" };
        memcpy(b.replica.bytes + 1, &i, sizeof i);
        send_entry(s, s->good, b);
    }
    assert_true(other->len - before < 1u << 20);
    peer_fixture_free(s);
}

static struct mock_link *current_peer(struct peer_fixture *s)
{
    struct mock_link *l = connect_bad_peer(s);
    struct buffer options = { 0 };
    options_put(&options, OPTIONS_REQUIRED | OPTION_GC);
    assert_ok(mock_send_buffer(&s->w, l, FRAME_RANGE_REQUEST, &options));
    return l;
}

static struct buffer version_message(enum resync_message message, const char *name, uint64_t seq,
                                     uint64_t incarnation_id)
{
    struct buffer body = { 0 };
    const struct id128 id = peer_id(DEAD);
    buffer_u8(&body, (uint8_t)message);
    buffer_string(&body, bytes_of_text(name));
    buffer_u8(&body, 1);
    buffer_id(&body, &id);
    buffer_varint(&body, seq);
    buffer_u64(&body, incarnation_id);
    return body;
}

static bool reports_collected(struct peer_fixture *s, struct mock_link *l, const char *name, uint64_t seq,
                              uint64_t incarnation_id)
{
    struct buffer query = version_message(RESYNC_QUERY, name, seq, incarnation_id);
    struct frame frame;
    assert_ok(mock_send_buffer(&s->w, l, FRAME_RESYNC, &query));
    assert_true(mock_receive(l, FRAME_RESYNC, &frame));
    return frame.body.len > 1;
}

static void test_only_a_complete_node_of_the_same_history_reports_collection(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = current_peer(s);
    assert_ok(send_horizon(s, l, 58));
    assert_ok(send_entries(s, l, "new", 0, 60, 4));
    assert_false(reports_collected(s, l, "old0", 1, INCARNATION_ID));
    assert_ok(send_checkpoint(s, l, 57, 60, 58));
    assert_true(reports_collected(s, l, "old0", 1, INCARNATION_ID));
    assert_false(reports_collected(s, l, "old0", 1, INCARNATION_ID + 1));
    assert_false(reports_collected(s, l, "new0", 57, INCARNATION_ID));
    assert_false(reports_collected(s, l, "new3", 1, INCARNATION_ID));
    peer_fixture_free(s);
}

/* The node has missed no sequence number: the peer removed the entry without a tombstone. */
static void test_an_ownerless_entry_below_a_peers_horizon_is_removed_and_then_refused(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = current_peer(s);
    struct frame frame;
    assert_ok(send_entries(s, l, "old", 0, 10, 10));
    assert_ok(send_checkpoint(s, l, 2, 10, 1));
    assert_true(mock_receive(l, FRAME_RESYNC, &frame));
    assert_true(resync_is_pending(s->w.node));
    struct buffer answer = version_message(RESYNC_ANSWER, "old0", 1, INCARNATION_ID);
    assert_ok(mock_send_buffer(&s->w, l, FRAME_RESYNC, &answer));
    assert_false(resync_is_pending(s->w.node));
    assert_int_equal(keyspace_count(node_keyspace(s->w.node)), 9);
    assert_ok(send_entries(s, l, "old", 0, 11, 11));
    assert_int_equal(value(s, "old0"), 0);
    assert_int_equal(value(s, "old10"), 1);
    peer_fixture_free(s);
}

/* The peer refuses what it has collected, so refetching cannot make the two equal. */
static void test_two_incomplete_copies_without_an_owner_reconcile(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_link *l = current_peer(s);
    struct frame frame;
    struct buffer checkpoint = { 0 };
    const struct id128 id = peer_id(DEAD);
    const uint64_t version = 60, fingerprint = 12345, complete = 10, horizon = 58;
    assert_ok(send_entries(s, l, "old", 0, complete, 10));
    assert_ok(send_horizon(s, l, horizon));
    assert_ok(send_entries(s, l, "new", complete, version, 4));
    buffer_id(&checkpoint, &id);
    buffer_u64(&checkpoint, version);
    buffer_u64(&checkpoint, INCARNATION_ID);
    buffer_u64(&checkpoint, fingerprint);
    buffer_u64(&checkpoint, complete);
    buffer_u64(&checkpoint, horizon);
    assert_ok(mock_send_buffer(&s->w, l, FRAME_CHECKPOINT, &checkpoint));
    assert_true(mock_receive(l, FRAME_RESYNC, &frame));
    assert_int_equal(frame.body.ptr[0], RESYNC_QUERY);
    peer_fixture_free(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_snapshot_keeps_a_gc_horizon_above_the_version),
        cmocka_unit_test(test_resync_completes_or_reports_any_allocation_failure),
        cmocka_unit_test(test_rolled_back_owner_does_not_prove_completeness),
        cmocka_unit_test(test_copy_from_an_incomplete_peer_is_incomplete),
        cmocka_unit_test(test_returning_owner_completes_the_resync),
        cmocka_unit_test(test_node_without_entries_does_not_wait_for_a_resync),
        cmocka_unit_test(test_node_with_a_corrupt_range_still_receives_and_serves),
        cmocka_unit_test(test_node_above_the_horizon_accepts_new_entries),
        cmocka_unit_test(test_copy_is_incomplete_after_discarding_corrupt_entries),
        cmocka_unit_test(test_copy_is_incomplete_with_entries_after_a_corrupt_range),
        cmocka_unit_test(test_empty_peer_does_not_prove_completeness),
        cmocka_unit_test(test_joining_node_sends_little_for_many_replicas),
        cmocka_unit_test(test_only_a_complete_node_of_the_same_history_reports_collection),
        cmocka_unit_test(test_an_ownerless_entry_below_a_peers_horizon_is_removed_and_then_refused),
        cmocka_unit_test(test_two_incomplete_copies_without_an_owner_reconcile),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
