/* SPDX-License-Identifier: Apache-2.0 */
/* A full scan between two keyspaces while the server keeps writing: the blocks sent, and the values that the receiver
 * may show. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "base/alloc.h"
#include "base/random.h"
#include "cluster/full_scan.h"
#include "keyspace/replica.h"
#include "sim/shorthands.h"

#include <stdio.h>

#define THEIRS 2u
#define OTHERS 3u
#define NAMES 400u

/* The two ends of a link. The receiver numbers replicas as the server does. */
struct transfer {
    struct fixture server, receiver;
    struct full_scan *scan;
    struct block_header last[REPLICAS + 1]; /* the newest block per replica; `to` is the receiver's version */
    uint32_t blocks;
    int64_t last_read[NAMES]; /* last values read at the receiver */
};

static void name_of(uint32_t number, char text[16])
{
    snprintf(text, 16, "c%u", number);
}

static void transfer_init(struct transfer *t)
{
    memset(t, 0, sizeof *t);
    assert_ok(fixture_new(4, &t->server));
    assert_ok(fixture_new(2, &t->receiver));
}

static void transfer_release(struct transfer *t)
{
    full_scan_free(t->scan);
    fixture_release(&t->server);
    fixture_release(&t->receiver);
}

/* Receives a delta, which must begin where the previous one ended. */
static void receive_block(struct transfer *t, struct bytes block)
{
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    enum err err;
    assert_ok(block_open(&reader, block));
    uint32_t replica = replicas_find(t->receiver.replicas, &reader.header.replica);
    assert_in_range(replica, 1, REPLICAS);
    assert_int_equal(reader.header.kind, BLOCK_DELTA);
    assert_int_equal(reader.header.from, t->last[replica].to);
    const struct incarnation_history *history = replicas_history(t->server.replicas, replica);
    assert_true(reader.header.incarnation_id == incarnations_writer_at(history, reader.header.from + 1));
    assert_true(reader.header.to <= incarnations_end_after(history, reader.header.from));
    assert_true(reader.header.prev_incarnation_id == incarnations_writer_at(history, reader.header.from) &&
                reader.header.finalized == history->finalized);
    t->last[replica] = reader.header;
    t->blocks++;
    while ((err = block_next(&reader, t->receiver.replicas, &name, &entry)) == ERR_OK) {
        cell_ref cell = CELL_REF_NONE;
        assert_ok(keyspace_merge(t->receiver.keyspace, replica, hash_of(&t->receiver, name), name, &entry, &cell));
    }
    assert_err(err, ERR_STALE);
}

static void check_monotonic(struct transfer *t)
{
    char name[16];
    for (uint32_t i = 0; i < NAMES; i++) {
        name_of(i, name);
        int64_t value = get(&t->receiver, name).value;
        assert_true(value >= t->last_read[i]);
        t->last_read[i] = value;
    }
}

static void serve(struct transfer *t, const struct full_scan_range *requests, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) t->last[requests[i].replica].to = requests[i].from;
    assert_ok(full_scan_new(t->server.keyspace, t->server.replicas, requests, count, &t->scan));
}

static bool walk(struct transfer *t, uint32_t cells)
{
    bool walked = false;
    assert_ok(full_scan_walk(t->scan, cells, &walked));
    return walked;
}

/* True when that was the last block. */
static bool send_one(struct transfer *t, uint32_t goal)
{
    struct buffer out = { 0 };
    bool done = false;
    assert_ok(full_scan_write_delta(t->scan, goal, &out, &done));
    receive_block(t, buffer_view(&out));
    buffer_release(&out);
    return done;
}

/* Gives counter seq - 1 an entry whose seq and net are both seq. */
static void fill(struct transfer *t, uint32_t replica, uint64_t seq_to)
{
    char name[16];
    for (uint64_t seq = 1; seq <= seq_to; seq++) {
        name_of((uint32_t)seq - 1, name);
        merge(&t->server, replica, name, seq, (int128)seq);
    }
}

static void begin_incarnation(struct transfer *t, uint32_t replica, uint64_t start, uint64_t incarnation_id)
{
    assert_ok(incarnations_extend(replicas_history(t->server.replicas, replica), start, incarnation_id));
}

static void test_each_replica_is_sent_in_seq_order_within_the_requested_range(void **state)
{
    (void)state;
    struct transfer t;
    transfer_init(&t);
    fill(&t, THEIRS, NAMES);
    fill(&t, OTHERS, 100);
    begin_incarnation(&t, THEIRS, 0, 70 + THEIRS);
    begin_incarnation(&t, OTHERS, 0, 70 + OTHERS);
    struct full_scan_range requests[] = { { .replica = THEIRS, .from = 50, .to = NAMES },
                                          { .replica = OTHERS, .to = 90 } };
    serve(&t, requests, 2);
    while (!walk(&t, 16)) continue;
    assert_true(full_scan_is_pending(t.scan, THEIRS) && full_scan_is_pending(t.scan, OTHERS));
    assert_false(full_scan_is_pending(t.scan, OWN));
    assert_false(full_scan_is_pending(t.scan, REPLICAS_MAX));
    bool theirs_first = true;
    for (bool done = false; !done;) {
        done = send_one(&t, 200);
        theirs_first &= t.last[OTHERS].count == 0 || t.last[THEIRS].to == NAMES;
    }
    assert_true(theirs_first);
    assert_true(t.blocks > 10);
    assert_false(full_scan_is_pending(t.scan, THEIRS) || full_scan_is_pending(t.scan, OTHERS));
    for (uint32_t i = 0; i < 2; i++) {
        assert_int_equal(t.last[requests[i].replica].to, requests[i].to);
        assert_int_equal(t.last[requests[i].replica].incarnation_id, 70 + requests[i].replica);
    }
    assert_int_equal(get(&t.receiver, "c200").value, 201);
    assert_int_equal(get(&t.receiver, "c70").value, 71 + 71);
    assert_int_equal(get(&t.receiver, "c20").value, 21); /* OTHERS only: THEIRS is below `from` */
    assert_int_equal(get(&t.receiver, "c95").value, 96); /* THEIRS only: OTHERS is above `to` */
    transfer_release(&t);
}

/* Including an incarnation with no live entries. */
static void test_each_incarnation_gets_its_own_block(void **state)
{
    (void)state;
    struct transfer t;
    transfer_init(&t);
    fill(&t, THEIRS, 100);
    const uint64_t starts[] = { 0, 40, 100, 105, 110 };
    for (uint32_t i = 0; i < 5; i++) begin_incarnation(&t, THEIRS, starts[i], 70 + i);
    incarnations_set_finalized(replicas_history(t.server.replicas, THEIRS), 41);
    merge(&t.server, THEIRS, "c7", 107, 8);
    serve(&t, &(struct full_scan_range){ .replica = THEIRS, .from = 20, .to = 107 }, 1);
    while (!walk(&t, 16)) continue;
    const uint64_t ends[] = { 40, 100, 105, 107 };
    for (uint32_t i = 0; i < 4; i++) {
        assert_true(send_one(&t, 1 << 20) == (i == 3));
        assert_int_equal(t.last[THEIRS].to, ends[i]);
        assert_int_equal(t.last[THEIRS].incarnation_id, 70 + i);
    }
    assert_int_equal(get(&t.receiver, "c7").value, 8);
    transfer_release(&t);
}

static void merge_tombstone(struct transfer *t, const char *name, uint64_t seq, struct entry *images,
                            uint32_t image_count)
{
    struct entry entry = { .seq = seq, .extras = mem_alloc_zero(1, sizeof *entry.extras) };
    const struct bytes text = bytes_of_text(name);
    cell_ref cell = CELL_REF_NONE;
    assert_non_null(entry.extras);
    entry.extras->self_baseline.seq = seq;
    assert_true(entry_is_tombstone(&entry));
    assert_ok(keyspace_merge_with_images(t->server.keyspace, THEIRS, hash_of(&t->server, text), text, &entry, images,
                                         image_count, &cell));
}

/* Peers have collected counters that were created and deleted within a provisional incarnation, and report a GC
 * horizon. Counters that existed before that incarnation must still be sent. */
static void test_tombstone_with_a_before_image_is_sent_below_the_gc_horizon(void **state)
{
    (void)state;
    struct transfer t;
    transfer_init(&t);
    begin_incarnation(&t, THEIRS, 0, 70);
    fill(&t, THEIRS, 10);
    begin_incarnation(&t, THEIRS, 10, 71);
    merge(&t.server, THEIRS, "since", 11, 1);
    merge_tombstone(&t, "c7", 12, &(struct entry){ .seq = 8, .net = 8 }, 1);
    merge_tombstone(&t, "since", 13, NULL, 0);
    replicas_raise_gc_horizon(t.server.replicas, THEIRS, 13);
    serve(&t, &(struct full_scan_range){ .replica = THEIRS, .to = 13, .has_horizon = true }, 1);
    while (!walk(&t, 16)) continue;
    assert_false(send_one(&t, 1 << 20));
    assert_int_equal(t.last[THEIRS].count, 10);
    assert_true(send_one(&t, 1 << 20));
    assert_int_equal(t.last[THEIRS].count, 1);
    transfer_release(&t);
}

/* An owner never reuses a seq, but a faulty peer can send duplicates. They must not crash the node that serves them
 * later. */
static void test_duplicate_seqs_are_tolerated(void **state)
{
    (void)state;
    for (uint32_t goal = 1; goal <= 1001; goal += 1000) {
        struct transfer t;
        transfer_init(&t);
        fill(&t, THEIRS, 9);
        merge(&t.server, THEIRS, "c100", 5, 1);
        merge(&t.server, THEIRS, "c101", 9, 1);
        serve(&t, &(struct full_scan_range){ .replica = THEIRS, .from = 0, .to = 9 }, 1);
        while (!walk(&t, 16)) continue;
        while (!send_one(&t, goal)) continue;
        assert_int_equal(t.last[THEIRS].to, 9);
        assert_int_equal(keyspace_count(t.receiver.keyspace), 9);
        transfer_release(&t);
    }
}

static void test_empty_range_still_advances_the_version(void **state)
{
    (void)state;
    struct transfer t;
    transfer_init(&t);
    serve(&t, &(struct full_scan_range){ .replica = THEIRS, .from = 3, .to = 9 }, 1);
    while (!walk(&t, 100)) continue;
    assert_true(send_one(&t, 1000));
    assert_int_equal(t.blocks, 1);
    assert_int_equal(t.last[THEIRS].to, 9);
    assert_int_equal(t.last[THEIRS].count, 0);
    transfer_release(&t);
}

/* The receiver has every live entry up to its version. */
static void check_complete(struct transfer *t, const uint64_t live[NAMES])
{
    char name[16];
    for (uint32_t i = 0; i < NAMES; i++) {
        if (live[i] > t->last[THEIRS].to) continue;
        name_of(i, name);
        assert_int_equal(get(&t->receiver, name).value, live[i]);
    }
}

struct owner {
    struct random random;
    uint64_t live[NAMES], seq;
};

static void owner_writes(struct transfer *t, struct owner *o, int times)
{
    char name[16];
    for (int i = 0; i < times; i++) {
        uint32_t number = (uint32_t)random_below(&o->random, NAMES);
        name_of(number, name);
        o->seq++;
        merge(&t->server, THEIRS, name, o->seq, (int128)o->seq);
        o->live[number] = o->seq;
    }
}

/* The owner keeps writing during the scan. An entry that moves past `to` is omitted, which is safe because it is above
 * every version sent. The receiver's version is valid after each block, so the link may break at any point. */
static void test_version_is_valid_after_each_block_under_concurrent_writes(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct transfer t;
        struct owner o = { .seq = NAMES };
        char name[16];
        random_init(&o.random, seed);
        transfer_init(&t);
        fill(&t, THEIRS, NAMES);
        for (uint32_t i = 0; i < NAMES; i++) o.live[i] = i + 1;
        merge(&t.receiver, THEIRS, "c0", 1, 1); /* an older state that the receiver has */
        check_monotonic(&t);
        serve(&t, &(struct full_scan_range){ .replica = THEIRS, .from = 1, .to = NAMES }, 1);
        while (!walk(&t, 1 + (uint32_t)random_below(&o.random, 100))) owner_writes(&t, &o, 15);
        for (bool done = false; !done;) {
            owner_writes(&t, &o, 5);
            done = send_one(&t, 1 + (uint32_t)random_below(&o.random, 900));
            check_monotonic(&t);
            check_complete(&t, o.live);
        }
        assert_int_equal(t.last[THEIRS].to, NAMES);
        uint32_t unchanged = 0;
        for (uint32_t i = 0; i < NAMES; i++) {
            name_of(i, name);
            unchanged += o.live[i] <= NAMES && get(&t.receiver, name).value == (int64_t)o.live[i];
        }
        assert_true(unchanged > 0);
        transfer_release(&t);
    }
}

static void test_interrupted_scan_resumes(void **state)
{
    (void)state;
    struct transfer t;
    transfer_init(&t);
    fill(&t, THEIRS, NAMES);
    uint64_t reached = 0;
    uint32_t scans = 0;
    for (bool done = false; !done; scans++) {
        serve(&t, &(struct full_scan_range){ .replica = THEIRS, .from = reached, .to = NAMES }, 1);
        while (!walk(&t, 100)) continue;
        for (int i = 0; i < 3 && !done; i++) done = send_one(&t, 500);
        assert_true(t.last[THEIRS].to > reached);
        reached = t.last[THEIRS].to;
        full_scan_free(t.scan); /* the link breaks */
        t.scan = NULL;
    }
    assert_true(scans > 2);
    char name[16];
    for (uint32_t i = 0; i < NAMES; i++) {
        name_of(i, name);
        assert_int_equal(get(&t.receiver, name).value, i + 1);
    }
    transfer_release(&t);
}

/* Positions are collected in table order, in several sorted runs, and sent in seq order. */
static void test_many_runs_are_merged(void **state)
{
    (void)state;
    struct transfer t;
    transfer_init(&t);
    struct random random;
    random_init(&random, 3);
    static uint64_t seqs[20000];
    for (uint32_t i = 0; i < 20000; i++) {
        uint32_t other = (uint32_t)random_below(&random, i + 1); /* a random order of 1 to 20,000 */
        seqs[i] = seqs[other];
        seqs[other] = i + 1;
    }
    char name[16];
    for (uint32_t i = 0; i < 20000; i++) {
        name_of(i, name);
        merge(&t.server, THEIRS, name, seqs[i], 1);
    }
    serve(&t, &(struct full_scan_range){ .replica = THEIRS, .from = 0, .to = 20000 }, 1);
    while (!walk(&t, 1000)) continue;
    uint32_t entries = 0;
    for (bool done = false; !done; entries += t.last[THEIRS].count) done = send_one(&t, 5000);
    assert_int_equal(entries, 20000);
    assert_int_equal(keyspace_count(t.receiver.keyspace), 20000);
    transfer_release(&t);
}

static void test_all_replicas_can_be_requested_at_once(void **state)
{
    (void)state;
    struct transfer t;
    transfer_init(&t);
    struct full_scan_range *requests = calloc(REPLICAS_MAX, sizeof *requests);
    assert_non_null(requests);
    for (uint32_t i = 0; i < REPLICAS_MAX; i++)
        requests[i] = (struct full_scan_range){ .replica = i + 1, .from = 0, .to = 1 };
    assert_ok(full_scan_new(t.server.keyspace, t.server.replicas, requests, REPLICAS_MAX, &t.scan));
    assert_true(full_scan_is_pending(t.scan, 1) && full_scan_is_pending(t.scan, REPLICAS_MAX));
    while (!walk(&t, 1000)) continue;
    free(requests);
    transfer_release(&t);
}

static enum err run_scan(void *context)
{
    struct transfer *t = context;
    struct full_scan *s = NULL;
    struct full_scan_range request = { .replica = THEIRS, .from = 0, .to = NAMES };
    enum err err = full_scan_new(t->server.keyspace, t->server.replicas, &request, 1, &s);
    for (bool walked = false; err == ERR_OK && !walked;) err = full_scan_walk(s, 100, &walked);
    for (bool done = false; err == ERR_OK && !done;) {
        struct buffer out = { 0 };
        err = full_scan_write_delta(s, 2000, &out, &done);
        buffer_release(&out);
    }
    full_scan_free(s);
    return err;
}

static void test_scan_reports_allocation_failure(void **state)
{
    (void)state;
    struct transfer t;
    transfer_init(&t);
    fill(&t, THEIRS, NAMES);
    assert_true(each_allocation_fails(run_scan, &t) > 3);
    transfer_release(&t);
}

/* The positions of each replica alone exceed what a walk may keep. */
static void test_scan_that_exceeds_its_memory_walks_again(void **state)
{
    (void)state;
    const uint32_t count = 150000;
    struct transfer t;
    transfer_init(&t);
    fill(&t, THEIRS, count);
    fill(&t, OTHERS, count);
    keyspace_limit_bytes(t.server.keyspace, 1);
    struct full_scan_range requests[] = { { .replica = THEIRS, .to = count }, { .replica = OTHERS, .to = count } };
    serve(&t, requests, 2);
    uint32_t walks = 0;
    for (bool done = false; !done; done = send_one(&t, 10000)) {
        walks += !full_scan_is_walked(t.scan);
        while (!walk(&t, 1000)) continue;
    }
    assert_in_range(walks, 6, 12);
    for (uint32_t replica = THEIRS; replica <= OTHERS; replica++) {
        assert_int_equal(t.last[replica].to, count);
        assert_int_equal(replicas_version(t.receiver.replicas, replica)->fingerprint,
                         replicas_version(t.server.replicas, replica)->fingerprint);
    }
    assert_int_equal(keyspace_count(t.receiver.keyspace), count);
    transfer_release(&t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_replica_is_sent_in_seq_order_within_the_requested_range),
        cmocka_unit_test(test_each_incarnation_gets_its_own_block),
        cmocka_unit_test(test_tombstone_with_a_before_image_is_sent_below_the_gc_horizon),
        cmocka_unit_test(test_duplicate_seqs_are_tolerated),
        cmocka_unit_test(test_empty_range_still_advances_the_version),
        cmocka_unit_test(test_version_is_valid_after_each_block_under_concurrent_writes),
        cmocka_unit_test(test_interrupted_scan_resumes),
        cmocka_unit_test(test_many_runs_are_merged),
        cmocka_unit_test(test_scan_that_exceeds_its_memory_walks_again),
        cmocka_unit_test(test_all_replicas_can_be_requested_at_once),
        cmocka_unit_test(test_scan_reports_allocation_failure),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
