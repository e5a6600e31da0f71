/* SPDX-License-Identifier: Apache-2.0 */
/* Tombstone GC on two nodes: after deletions nothing remains on either, even if one was away. */
#include "test/unit/node/pair.h"

#include "crdt/gc/rules.h"
#include "keyspace/change.h"
#include "sim/shorthands.h"
#include "test/unit/node/protocol_fixture.h"

static void advance(struct pair *p, uint64_t ms)
{
    for (uint64_t at = 0; at < ms; at += 100) assert_ok(pair_advance(p, 100));
}

static void start_both(struct pair *p, uint64_t snapshot_bytes)
{
    pair_new(1, p);
    p->snapshot_bytes = snapshot_bytes;
    assert_ok(pair_start(p, 0));
    assert_ok(pair_start(p, 1));
    pair_settle(p);
    advance(p, 12000); /* until the incarnations are finalized */
}

static void count(struct pair *p, uint32_t which, int64_t delta)
{
    for (uint32_t i = 0; i < PAIR_COUNTERS; i++) assert_ok(pair_add(p, which, i, delta));
}

static void flush(struct pair *p, uint32_t which)
{
    struct flush flush = { 0 };
    while (!flush.has_ended) assert_ok(keyspace_flush(p->nodes[which].keyspace, &flush, 100));
    assert_int_equal(keyspace_count(p->nodes[which].keyspace), 0);
    advance(p, 100);
}

static void change_one(struct pair *p, uint32_t which, uint32_t counter, enum change_kind kind)
{
    char text[40];
    const struct bytes name = pair_name(counter, text);
    struct keyspace *k = p->nodes[which].keyspace;
    struct changed changed;
    const struct change change = { .kind = kind, .amount = 1000 };
    assert_ok(keyspace_change(k, keyspace_hash(k, name), name, &change, &changed));
}

static void change_ttl(struct pair *p, uint32_t which, enum change_kind kind, enum ttl_change ttl)
{
    char text[40];
    const struct bytes name = pair_name(0, text);
    struct keyspace *k = p->nodes[which].keyspace;
    struct changed changed;
    const struct change change = { .kind = kind, .amount = 1000, .ttl = ttl, .at_ms = 5000 };
    assert_ok(keyspace_change(k, keyspace_hash(k, name), name, &change, &changed));
    assert_true(changed.done);
}

static void expect_all(struct pair *p, int64_t value)
{
    for (uint32_t i = 0; i < PAIR_COUNTERS; i++) {
        assert_int_equal(pair_value(p, 0, i), value);
        assert_int_equal(pair_value(p, 1, i), value);
    }
}

static uint64_t bytes_of_node(const struct pair *p, uint32_t which)
{
    return keyspace_bytes(p->nodes[which].keyspace);
}

static void wait_for_bytes(struct pair *p, uint64_t bytes)
{
    for (uint32_t i = 0; i < 200 && (bytes_of_node(p, 0) != bytes || bytes_of_node(p, 1) != bytes); i++)
        advance(p, 100);
    assert_int_equal(bytes_of_node(p, 0), bytes);
    assert_int_equal(bytes_of_node(p, 1), bytes);
}

static void test_nothing_is_left_of_deleted_counters(void **state)
{
    (void)state;
    struct pair p;
    start_both(&p, 20000);
    const uint64_t first = bytes_of_node(&p, 0);
    for (uint32_t round = 0; round < 3; round++) {
        count(&p, 0, 3);
        count(&p, 1, 4);
        pair_settle(&p);
        expect_all(&p, 7);
        flush(&p, round % 2);
        wait_for_bytes(&p, first);
    }
    count(&p, 0, 5);
    pair_settle(&p);
    expect_all(&p, 5);
    pair_free(&p);
}

static void test_tombstones_stay_until_a_down_member_has_them(void **state)
{
    (void)state;
    struct pair p;
    start_both(&p, 20000);
    const uint64_t first = bytes_of_node(&p, 0);
    count(&p, 0, 3);
    count(&p, 1, 4);
    pair_settle(&p);
    pair_kill(&p, 1);
    flush(&p, 0);
    advance(&p, 20000);
    assert_true(bytes_of_node(&p, 0) > first);
    assert_ok(pair_start(&p, 1));
    pair_settle(&p);
    expect_all(&p, 0);
    wait_for_bytes(&p, first);
    pair_free(&p);
}

/* Deletes and collects all counters on both nodes. Returns the second node's disk from before that. */
static struct disk *collect_all_since(struct pair *p)
{
    const uint64_t first = bytes_of_node(p, 0);
    count(p, 0, 3);
    pair_settle(p);
    advance(p, 2000);
    pair_kill(p, 1);
    struct disk *old = disk_clone(p->nodes[1].disk, 7);
    assert_ok(pair_start(p, 1));
    pair_settle(p);
    flush(p, 0);
    wait_for_bytes(p, first);
    return old;
}

/* The second node never wrote, so only the GC horizon reveals its disk's age. The first has restarted meanwhile, from a
 * snapshot without the collected counters or from a journal that still has them. */
static void old_disk(uint64_t snapshot_bytes)
{
    struct pair p;
    start_both(&p, snapshot_bytes);
    struct disk *old = collect_all_since(&p);
    for (int64_t i = 0; i < 50; i++) assert_ok(pair_add(&p, 0, 0, 8));
    advance(&p, 1000);
    pair_kill(&p, 1);
    pair_kill(&p, 0);
    assert_ok(pair_start(&p, 0));
    disk_restore(p.nodes[1].disk, old);
    disk_free(old);
    assert_ok(pair_start(&p, 1));
    pair_settle(&p);
    advance(&p, 10000);
    for (uint32_t i = 0; i < PAIR_COUNTERS; i++) assert_int_equal(pair_value(&p, 1, i), i == 0 ? 400 : 0);
    assert_int_equal(keyspace_count(p.nodes[1].keyspace), 1);
    pair_free(&p);
}

static void test_old_disk_does_not_revive_collected_counters(void **state)
{
    (void)state;
    old_disk(1u << 20);
    old_disk(2000);
}

/* The node with the old disk deletes its counters before it reconnects. Its peer has collected them and counted again,
 * and those increments must survive. If crash_after_ms is not 0, the node restarts that far into its resync. */
static void reset_with_an_old_disk(uint64_t crash_after_ms)
{
    struct pair p;
    start_both(&p, 20000);
    struct disk *old = collect_all_since(&p);
    count(&p, 0, 2);
    pair_kill(&p, 1);
    disk_restore(p.nodes[1].disk, old);
    disk_free(old);
    p.is_partitioned = true;
    assert_ok(pair_start(&p, 1));
    for (uint32_t i = 0; i < PAIR_COUNTERS; i += 2) change_one(&p, 1, i, CHANGE_DELETE);
    advance(&p, 1000);
    p.is_partitioned = false;
    for (uint64_t ms = 0; ms < crash_after_ms; ms += 50) assert_ok(pair_advance(&p, 50));
    if (crash_after_ms > 0) pair_kill(&p, 1);
    if (crash_after_ms > 0) assert_ok(pair_start(&p, 1));
    pair_settle(&p);
    expect_all(&p, 2);
    pair_free(&p);
}

static void test_reset_from_an_old_disk_spares_later_increments(void **state)
{
    (void)state;
    reset_with_an_old_disk(0);
}

static void test_reset_from_an_old_disk_spares_later_increments_after_a_crash(void **state)
{
    (void)state;
    for (uint64_t ms = 50; ms <= 3000; ms += 50) reset_with_an_old_disk(ms);
}

/* Both nodes restart and write while partitioned. */
static void test_two_nodes_that_restart_partitioned_agree(void **state)
{
    (void)state;
    struct pair p;
    start_both(&p, 20000);
    count(&p, 0, 1);
    pair_settle(&p);
    pair_kill(&p, 0);
    pair_kill(&p, 1);
    p.is_partitioned = true;
    for (uint32_t i = 0; i < 2; i++) {
        assert_ok(pair_start(&p, i));
        count(&p, i, 3);
        change_one(&p, i, i, CHANGE_DELETE);
    }
    advance(&p, 1000);
    p.is_partitioned = false;
    pair_settle(&p);
    for (uint32_t i = 2; i < PAIR_COUNTERS; i++) assert_int_equal(pair_value(&p, 0, i), 7);
    pair_free(&p);
}

/* The retry starts at the same journal position, and must cover everything written before it. */
static void test_gc_pauses_between_a_failed_snapshot_and_its_retry(void **state)
{
    (void)state;
    struct pair p;
    start_both(&p, 2000);
    const uint64_t first = bytes_of_node(&p, 0);
    p.snapshots_fail = true;
    while (p.nodes[0].notices[NOTICE_SNAPSHOT_FAILED] == 0) count(&p, 0, 3);
    flush(&p, 0);
    advance(&p, 20000);
    assert_true(p.nodes[0].notices[NOTICE_SNAPSHOT_FAILED] > 1);
    assert_true(bytes_of_node(&p, 0) > first);
    p.snapshots_fail = false;
    wait_for_bytes(&p, first);
    pair_free(&p);
}

/* This leaves a value that lost to the deletion, and a later PERSIST. */
static void test_deletion_concurrent_with_persist_is_collected(void **state)
{
    (void)state;
    struct pair p;
    start_both(&p, 20000);
    const uint64_t first = bytes_of_node(&p, 0);
    change_ttl(&p, 0, CHANGE_SET, TTL_CHANGE_AFTER);
    pair_settle(&p);
    change_one(&p, 1, 0, CHANGE_DELETE);
    change_ttl(&p, 0, CHANGE_TTL, TTL_CHANGE_AFTER);
    change_ttl(&p, 0, CHANGE_TTL, TTL_CHANGE_PERSIST);
    pair_settle(&p);
    assert_int_equal(pair_value(&p, 0, 0), 0);
    wait_for_bytes(&p, first);
    pair_free(&p);
}

/* The TTL is concurrent with the DEL and slightly later, so it covers nothing. GC must not wait for it to pass, and
 * neither record may block the other. */
static void test_deletion_concurrent_with_expire_is_collected_at_once(void **state)
{
    (void)state;
    struct pair p;
    start_both(&p, 20000);
    const uint64_t first = bytes_of_node(&p, 0);
    const struct change change = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 3600000 };
    enum pair_outcome outcome;
    assert_ok(pair_add(&p, 0, 0, 3));
    pair_settle(&p);
    change_one(&p, 1, 0, CHANGE_DELETE);
    assert_ok(pair_change(&p, 0, 0, &change, &outcome));
    assert_int_equal(outcome, PAIR_ACKED);
    pair_settle(&p);
    assert_int_equal(pair_value(&p, 0, 0), 0);
    wait_for_bytes(&p, first);
    pair_free(&p);
}

/* Both nodes write to a key with a TTL. The first removes the TTL while the second is down, and the second returns
 * partitioned. */
static void miss_a_persist(struct pair *p)
{
    change_ttl(p, 0, CHANGE_SET, TTL_CHANGE_AFTER);
    pair_settle(p);
    assert_ok(pair_add(p, 1, 0, 3));
    pair_settle(p);
    pair_kill(p, 1);
    change_ttl(p, 0, CHANGE_TTL, TTL_CHANGE_PERSIST);
    advance(p, 10000);
    p->is_partitioned = true;
    assert_ok(pair_start(p, 1));
}

/* The second node increments and drains after the expiry, unaware of the PERSIST. That must clear nothing else. */
static void test_a_drain_spares_a_value_that_only_seemed_expired(void **state)
{
    (void)state;
    struct pair p;
    start_both(&p, 20000);
    const uint64_t first = bytes_of_node(&p, 0);
    miss_a_persist(&p);
    assert_ok(pair_add(&p, 1, 0, 5));
    change_one(&p, 1, 0, CHANGE_DRAIN);
    advance(&p, 1000);
    p.is_partitioned = false;
    pair_settle(&p);
    for (uint32_t i = 0; i < 2; i++) assert_int_equal(pair_value(&p, i, 0), 1003);
    change_one(&p, 1, 0, CHANGE_DELETE);
    wait_for_bytes(&p, first);
    pair_free(&p);
}

/* The second node sees the TTL pass before it learns of the PERSIST. */
static void test_node_that_missed_a_persist_does_not_expire_the_key(void **state)
{
    (void)state;
    struct pair p;
    start_both(&p, 20000);
    miss_a_persist(&p);
    assert_int_equal(pair_value(&p, 0, 0), 1003);
    advance(&p, 1000);
    p.is_partitioned = false;
    pair_settle(&p);
    assert_int_equal(pair_value(&p, 0, 0), 1003);
    pair_free(&p);
}

/* Nodes stop and restart at random, and may miss each other's writes. */
static void test_random_histories_are_fully_collected(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct pair p;
        start_both(&p, 20000);
        random_init(&p.random, seed);
        const uint64_t first = bytes_of_node(&p, 0);
        for (uint32_t step = 0; step < 150; step++) {
            const uint32_t which = (uint32_t)random_below(&p.random, 2), dice = (uint32_t)random_below(&p.random, 100);
            const uint32_t counter = (uint32_t)random_below(&p.random, 6);
            if (!p.nodes[which].node) {
                if (dice < 30) assert_ok(pair_start(&p, which));
            } else if (dice < 40) {
                assert_ok(pair_add(&p, which, counter, 1 + dice));
            } else if (dice < 65) {
                change_one(&p, which, counter, dice < 60 ? CHANGE_DELETE : dice < 62 ? CHANGE_SET : CHANGE_DRAIN);
            } else if (dice < 67) {
                pair_kill(&p, which);
            }
            assert_ok(pair_advance(&p, dice < 50 ? 50 : dice < 95 ? 300 : 6000));
        }
        for (uint32_t which = 0; which < 2; which++) {
            if (!p.nodes[which].node) assert_ok(pair_start(&p, which));
        }
        pair_settle(&p);
        flush(&p, (uint32_t)(seed % 2));
        pair_settle(&p);
        expect_all(&p, 0);
        wait_for_bytes(&p, first);
        pair_free(&p);
    }
}

/* The good peer confirms all of this node's entries as durable. It keeps before-images for incarnations above
 * `finalized`. */
static void confirm_all(struct peer_fixture *s, uint64_t finalized)
{
    struct mock_env *w = &s->w;
    const uint64_t version = w->node->own_seq;
    const struct digest_item item = { .replica = peer_id(1),
                                      .known = version,
                                      .durable = version,
                                      .incarnation_id = w->node->incarnation_id,
                                      .finalized = finalized,
                                      .voted = version };
    const struct stable_mark watermark = { .seen = version };
    struct buffer digest = { 0 }, watermarks = { 0 };
    digest_begin(&digest, false);
    digest_put(&digest, &item);
    stable_mark_write(&watermarks, &watermark);
    assert_ok(mock_send_buffer(w, s->good, FRAME_DIGEST, &digest));
    assert_ok(mock_send_buffer(w, s->good, FRAME_STABLE, &watermarks));
    assert_ok(mock_run_ms(w, 1000));
}

static void test_gc_waits_while_a_peer_keeps_before_images(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct keyspace *k = node_keyspace(s->w.node);
    const uint64_t first = keyspace_bytes(k);
    struct buffer options = { 0 };
    struct flush flush = { 0 };
    options_put(&options, OPTIONS_REQUIRED | OPTION_GC);
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_RANGE_REQUEST, &options));
    assert_ok(count_one(&s->w, "ours"));
    while (!flush.has_ended) assert_ok(keyspace_flush(k, &flush, 100));
    for (uint32_t i = 0; i < 60; i++) confirm_all(s, 0); /* the incarnation is finalized here only */
    assert_int_equal(replicas_history(s->w.node->replicas, s->w.node->own)->finalized, 1);
    assert_true(keyspace_bytes(k) > first);
    for (uint32_t i = 0; i < 5; i++) confirm_all(s, 1);
    assert_int_equal(keyspace_bytes(k), first);
    peer_fixture_free(s);
}

/* Sends the good peer's only entry, a tombstone. */
static void send_tombstone(struct peer_fixture *s)
{
    struct buffer block = { 0 }, digest = { 0 }, checkpoint = { 0 };
    struct block_writer writer;
    struct extras tombstone = { .add_seq = 1, .self_baseline = { .seq = 2 } };
    const struct entry entry = { .seq = 2, .extras = &tombstone };
    const uint64_t incarnation_id = 0x2002;
    const struct block_header header = {
        .kind = BLOCK_DELTA, .replica = peer_id(2), .incarnation_id = incarnation_id, .finalized = 1, .voted = 1
    };
    const struct digest_item item = {
        .replica = peer_id(2), .known = 2, .durable = 2, .incarnation_id = incarnation_id, .finalized = 1, .voted = 1
    };
    block_begin(&writer, &block, &header);
    block_put(&writer, s->w.node->replicas, bytes_of_text("theirs"), &entry);
    block_end(&writer, 2);
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_BLOCK, &block));
    digest_begin(&digest, false);
    digest_put(&digest, &item);
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_DIGEST, &digest));
    const uint64_t fields[] = { 2, incarnation_id, 0, 2,
                                0 }; /* known, incarnation_id, fingerprint, complete, horizon */
    buffer_id(&checkpoint, &item.replica);
    for (uint32_t i = 0; i < 5; i++) buffer_u64(&checkpoint, fields[i]);
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_CHECKPOINT, &checkpoint));
}

static void test_tombstone_is_collected_once_its_owner_reports_it_replicated(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct keyspace *k = node_keyspace(s->w.node);
    const uint64_t first = keyspace_bytes(k);
    struct buffer options = { 0 }, replicated = { 0 }, other = { 0 };
    options_put(&options, OPTIONS_REQUIRED | OPTION_GC);
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_RANGE_REQUEST, &options));
    send_tombstone(s);
    for (uint32_t i = 0; i < 5; i++) confirm_all(s, 1);
    assert_true(keyspace_bytes(k) > first); /* another member may not have received it yet */
    const uint64_t members = s->w.node->incarnation_id + s->w.node->links[0]->incarnation_id;
    const struct replicated_mark all = { .seen = 2, .to = 2, .members = members };
    const struct replicated_mark before = { .seen = 2, .to = 2, .members = members - 1 };
    replicated_mark_write(&other, &before);
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_REPLICATED, &other));
    for (uint32_t i = 0; i < 5; i++) confirm_all(s, 1);
    assert_true(keyspace_bytes(k) > first); /* a member has restarted since */
    replicated_mark_write(&replicated, &all);
    assert_ok(mock_send_buffer(&s->w, s->good, FRAME_REPLICATED, &replicated));
    for (uint32_t i = 0; i < 5; i++) confirm_all(s, 1);
    assert_int_equal(keyspace_bytes(k), first);
    peer_fixture_free(s);
}

/* Whether a MEMBERS body contains the name. */
static bool lists_member(struct bytes members, const char *name)
{
    struct member_item item;
    bool is_there = false;
    struct reader items = reader_of(members);
    while (member_next(&items, &item) == ERR_OK) is_there |= bytes_equal(item.node, bytes_of_text(name));
    return is_there;
}

/* A new member may have received an old entry from this node alone, and reset it. Peers must know that member before
 * they collect a counter, so MEMBERS must precede the stability watermark (STABLE). */
static void test_new_members_are_announced_before_the_stability_watermark(void **state)
{
    (void)state;
    struct peer_fixture *s = peer_fixture_new();
    struct mock_env *w = &s->w;
    struct buffer options = { 0 };
    options_put(&options, OPTIONS_REQUIRED | OPTION_GC);
    assert_ok(mock_send_buffer(w, s->good, FRAME_RANGE_REQUEST, &options));
    uint32_t watermarks = 0;
    for (uint8_t i = 0; i < 60; i++) {
        char name[16];
        struct mock_link *l;
        struct frame frame;
        size_t len;
        bool is_announced = false;
        snprintf(name, sizeof name, "new%u:1", i);
        assert_ok(send_block(s, s->good, 2, i, i + 1u));
        s->good->read = s->good->len;
        assert_ok(mock_connect_peer(w, name, (uint8_t)(100 + i), &l));
        assert_ok(mock_run_ms(w, 30 + 5u * i));
        for (;
             frame_read(bytes_of(s->good->sent + s->good->read, s->good->len - s->good->read), &frame, &len) == ERR_OK;
             s->good->read += len) {
            is_announced |= frame.kind == FRAME_MEMBERS && lists_member(frame.body, name);
            if (frame.kind != FRAME_STABLE) continue;
            assert_true(is_announced);
            watermarks++;
        }
    }
    assert_true(watermarks > 0);
    peer_fixture_free(s);
}

/* A rate limiter creates a key per user and second, more than GC examines in one tick. */
static void test_single_node_gc_keeps_up_with_deletions(void **state)
{
    (void)state;
    enum { EACH = 6000 };
    struct mock_env *w = calloc(1, sizeof *w);
    uint64_t steady = 0;
    assert_non_null(w);
    assert_ok(mock_start(w, NODE_UNDER_TEST, NULL, 1));
    assert_ok(mock_run_ms(w, 20000));
    struct keyspace *k = node_keyspace(w->node);
    for (uint32_t i = 0; i < 20 * EACH; i++) {
        char text[40];
        const struct bytes name = bytes_of(text, (size_t)snprintf(text, sizeof text, "a limit for user %u", i));
        const struct change change = { .kind = CHANGE_DELETE };
        struct changed changed;
        struct read_result reading;
        assert_ok(keyspace_add(k, keyspace_hash(k, name), name, 1, &reading));
        assert_ok(keyspace_change(k, keyspace_hash(k, name), name, &change, &changed));
        if (i % (EACH / 10) == 0) assert_ok(mock_event(w, (struct event){ .kind = EVENT_DIRTY }));
        if (i % (EACH / 10) == 0) assert_ok(mock_run_ms(w, 10));
        if (i == 5 * EACH) steady = keyspace_bytes(k);
    }
    assert_true(keyspace_bytes(k) < 2 * steady);
    mock_end(w);
    free(w);
}

/* An older version that arrives after its tombstone was dropped would count again. */
static void test_nothing_is_collected_while_a_replica_is_refetched(void **state)
{
    (void)state;
    struct pair p;
    struct watermarks marks;
    start_both(&p, 0);
    count(&p, 1, 1);
    advance(&p, 12000);
    struct node *n = p.nodes[0].node;
    assert_true(watermarks_find(n, &marks));
    n->syncs[link_replica(n, n->links[0])].repair_link = n->links[0]->id;
    assert_false(watermarks_find(n, &marks));
    pair_free(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_nothing_is_left_of_deleted_counters),
        cmocka_unit_test(test_tombstones_stay_until_a_down_member_has_them),
        cmocka_unit_test(test_old_disk_does_not_revive_collected_counters),
        cmocka_unit_test(test_reset_from_an_old_disk_spares_later_increments),
        cmocka_unit_test(test_reset_from_an_old_disk_spares_later_increments_after_a_crash),
        cmocka_unit_test(test_two_nodes_that_restart_partitioned_agree),
        cmocka_unit_test(test_gc_pauses_between_a_failed_snapshot_and_its_retry),
        cmocka_unit_test(test_deletion_concurrent_with_persist_is_collected),
        cmocka_unit_test(test_deletion_concurrent_with_expire_is_collected_at_once),
        cmocka_unit_test(test_a_drain_spares_a_value_that_only_seemed_expired),
        cmocka_unit_test(test_node_that_missed_a_persist_does_not_expire_the_key),
        cmocka_unit_test(test_random_histories_are_fully_collected),
        cmocka_unit_test(test_gc_waits_while_a_peer_keeps_before_images),
        cmocka_unit_test(test_new_members_are_announced_before_the_stability_watermark),
        cmocka_unit_test(test_tombstone_is_collected_once_its_owner_reports_it_replicated),
        cmocka_unit_test(test_single_node_gc_keeps_up_with_deletions),
        cmocka_unit_test(test_nothing_is_collected_while_a_replica_is_refetched),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
