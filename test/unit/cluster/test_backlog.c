/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "base/random.h"
#include "cluster/backlog.h"
#include "keyspace/replica.h"
#include "sim/shorthands.h"

#include <stdio.h>

#define THEIRS 2u /* the replica that the backlog belongs to */
#define CAP 64u

/* Merges the counter's next entry and records its position in the backlog. */
static void write_entry(struct fixture *f, struct backlog *r, const char *name, uint64_t seq)
{
    struct bytes bytes = bytes_of_text(name);
    struct entry entry = { .seq = seq, .net = (int128)seq * 10 };
    cell_ref cell;
    assert_ok(keyspace_merge(f->keyspace, THEIRS, hash_of(f, bytes), bytes, &entry, &cell));
    backlog_add(r, seq, cell);
}

/* Writes a delta, checks its header, and returns its entries as "name@seq name@seq". */
static const char *delta(struct fixture *f, const struct backlog *r, uint64_t from, uint32_t goal, uint64_t *ret_to)
{
    static char text[4096];
    struct buffer out = { 0 };
    struct backlog_request request = { f->keyspace, f->replicas, THEIRS, from, goal };
    assert_ok(backlog_write_delta(r, &request, &out, ret_to));
    assert_ok(block_check(buffer_view(&out)));
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    assert_ok(block_open(&reader, buffer_view(&out)));
    assert_int_equal(reader.header.kind, BLOCK_DELTA);
    const struct incarnation_history *history = replicas_history(f->replicas, THEIRS);
    assert_true(reader.header.incarnation_id == incarnations_writer_at(history, from + 1) &&
                reader.header.prev_incarnation_id == incarnations_writer_at(history, from));
    assert_true(reader.header.finalized == history->finalized);
    assert_int_equal(reader.header.from, from);
    assert_int_equal(reader.header.to, *ret_to);
    struct id128 id = fixture_id(THEIRS);
    assert_true(id128_equal(&reader.header.replica, &id));
    size_t at = 0;
    enum err err;
    text[0] = '\0';
    while ((err = block_next(&reader, f->replicas, &name, &entry)) == ERR_OK) {
        assert_true(entry.net == (int128)entry.seq * 10);
        at += (size_t)snprintf(text + at, sizeof text - at, "%s%.*s@%u", at ? " " : "", (int)name.len,
                               (const char *)name.ptr, (unsigned)entry.seq);
        assert_true(at < sizeof text);
    }
    assert_err(err, ERR_STALE);
    buffer_release(&out);
    return text;
}

static void test_delta_holds_the_entries_after_from(void **state)
{
    (void)state;
    struct fixture f;
    struct backlog r;
    uint64_t to;
    assert_ok(fixture_new(2, &f));
    backlog_init(&r, CAP, 0);
    write_entry(&f, &r, "a", 1);
    write_entry(&f, &r, "b", 2);
    write_entry(&f, &r, "c", 5);
    assert_string_equal(delta(&f, &r, 0, 1000, &to), "a@1 b@2 c@5");
    assert_int_equal(to, 5);
    assert_string_equal(delta(&f, &r, 2, 1000, &to), "c@5");
    assert_string_equal(delta(&f, &r, 3, 1000, &to), "c@5");
    backlog_raise(&r, 9); /* no live entries in (5, 9] */
    assert_string_equal(delta(&f, &r, 5, 1000, &to), "");
    assert_int_equal(to, 9);
    backlog_raise(&r, 7);
    assert_int_equal(r.top, 9);
    backlog_release(&r);
    fixture_release(&f);
}

static void test_only_the_newest_entry_of_a_counter_is_sent(void **state)
{
    (void)state;
    struct fixture f;
    struct backlog r;
    uint64_t to;
    assert_ok(fixture_new(2, &f));
    backlog_init(&r, CAP, 0);
    write_entry(&f, &r, "a", 1);
    write_entry(&f, &r, "b", 2);
    write_entry(&f, &r, "a", 3);
    write_entry(&f, &r, "a", 4);
    assert_string_equal(delta(&f, &r, 0, 1000, &to), "b@2 a@4");
    write_entry(&f, &r, "b", 5);
    assert_string_equal(delta(&f, &r, 0, 1000, &to), "a@4 b@5");
    merge(&f, THEIRS, "a", 8, 80); /* from a full scan, so not in the backlog; (5, 8] comes later */
    assert_string_equal(delta(&f, &r, 0, 1000, &to), "b@5");
    assert_int_equal(to, 5);
    backlog_release(&r);
    fixture_release(&f);
}

static void test_size_limited_delta_ends_at_its_last_entry(void **state)
{
    (void)state;
    struct fixture f;
    struct backlog r;
    uint64_t to;
    assert_ok(fixture_new(2, &f));
    backlog_init(&r, CAP, 0);
    write_entry(&f, &r, "a", 1);
    write_entry(&f, &r, "b", 4);
    write_entry(&f, &r, "c", 7);
    backlog_raise(&r, 9);
    assert_string_equal(delta(&f, &r, 0, 1, &to), "a@1");
    assert_int_equal(to, 1);
    assert_string_equal(delta(&f, &r, to, 1, &to), "b@4");
    assert_int_equal(to, 4);
    assert_string_equal(delta(&f, &r, to, 1, &to), "c@7");
    assert_int_equal(to, 9); /* the last delta must reach the top */
    backlog_release(&r);
    fixture_release(&f);
}

static void begin_incarnation(struct fixture *f, uint64_t start, uint64_t incarnation_id)
{
    assert_ok(incarnations_extend(replicas_history(f->replicas, THEIRS), start, incarnation_id));
}

/* A delta holds the writes of one incarnation, so that (seq, incarnation ID) identifies the history that it
 * continues. */
static void test_delta_ends_at_an_incarnation_boundary(void **state)
{
    (void)state;
    struct fixture f;
    struct backlog r;
    uint64_t to;
    assert_ok(fixture_new(2, &f));
    backlog_init(&r, CAP, 0);
    begin_incarnation(&f, 0, 70);
    write_entry(&f, &r, "a", 1);
    write_entry(&f, &r, "b", 3);
    begin_incarnation(&f, 3, 71);
    write_entry(&f, &r, "c", 4);
    begin_incarnation(&f, 4, 72); /* the next incarnation overwrites its only entry */
    write_entry(&f, &r, "d", 5);
    begin_incarnation(&f, 5, 73);
    write_entry(&f, &r, "d", 6);
    incarnations_set_finalized(replicas_history(f.replicas, THEIRS), 4);
    assert_string_equal(delta(&f, &r, 0, 1000, &to), "a@1 b@3");
    assert_int_equal(to, 3);
    assert_string_equal(delta(&f, &r, 2, 1000, &to), "b@3");
    assert_string_equal(delta(&f, &r, 3, 1000, &to), "c@4");
    assert_int_equal(to, 4);
    assert_string_equal(delta(&f, &r, 4, 1000, &to), "");
    assert_int_equal(to, 5);
    assert_string_equal(delta(&f, &r, 5, 1000, &to), "d@6");
    assert_int_equal(to, 6);
    backlog_release(&r);
    fixture_release(&f);
}

static void test_evicting_old_positions_raises_the_floor(void **state)
{
    (void)state;
    struct fixture f;
    struct backlog r;
    uint64_t to;
    char name[16];
    assert_ok(fixture_new(2, &f));
    backlog_init(&r, CAP, 10);
    for (uint64_t seq = 11; seq <= 10 + CAP; seq++) {
        snprintf(name, sizeof name, "%u", (unsigned)seq);
        write_entry(&f, &r, name, seq);
        assert_int_equal(r.floor, 10);
    }
    write_entry(&f, &r, "x", 100);
    write_entry(&f, &r, "y", 101);
    assert_int_equal(r.count, CAP);
    assert_int_equal(r.cap, CAP);
    assert_int_equal(r.floor, 12);
    assert_memory_equal(delta(&f, &r, 12, 100000, &to), "13@13 14@14", 11);
    assert_string_equal(delta(&f, &r, 8 + CAP, 1000, &to), "73@73 74@74 x@100 y@101");
    backlog_release(&r);
    fixture_release(&f);
}

static void test_trim_keeps_needed_and_latest_positions(void **state)
{
    (void)state;
    struct fixture f;
    struct backlog r;
    uint64_t to;
    char name[16];
    assert_ok(fixture_new(2, &f));
    backlog_init(&r, 16 * CAP, 0);
    for (uint64_t seq = 2; seq <= 3000; seq += 2) { /* the ring has wrapped */
        snprintf(name, sizeof name, "%u", (unsigned)seq);
        write_entry(&f, &r, name, seq);
    }
    backlog_trim(&r, r.floor, 3);
    assert_true(r.floor == 952 && r.count == 16 * CAP);
    backlog_trim(&r, 2001, 3);
    assert_true(r.floor == 2000 && r.cap == 16 * CAP);
    mem_fail_at(1);
    backlog_trim(&r, 2990, 3);
    mem_fail_at(0);
    assert_true(r.floor == 2990 && r.cap == 16 * CAP);
    backlog_trim(&r, 3000, 3);
    assert_true(r.floor == 2994 && r.cap == CAP);
    write_entry(&f, &r, "next", 3001);
    assert_string_equal(delta(&f, &r, r.floor, 1000, &to), "2996@2996 2998@2998 3000@3000 next@3001");
    backlog_release(&r);
    fixture_release(&f);
}

static void test_a_limit_stops_growth_and_may_be_raised_and_lowered(void **state)
{
    (void)state;
    struct backlog r;
    uint64_t seq = 0;
    backlog_init(&r, CAP, 0);
    backlog_limit(&r, 8 * CAP - 1);
    for (uint32_t i = 0; i < 16 * CAP; i++) backlog_add(&r, ++seq, CELL_REF_NONE);
    assert_true(r.cap == 4 * CAP && r.floor == seq - 4 * (uint64_t)CAP);
    backlog_limit(&r, 0);
    backlog_add(&r, ++seq, CELL_REF_NONE);
    assert_true(r.cap == 4 * CAP && r.floor == seq - 4 * (uint64_t)CAP);
    backlog_trim(&r, seq, 3);
    for (uint32_t i = 0; i < 16 * CAP; i++) backlog_add(&r, ++seq, CELL_REF_NONE);
    assert_true(r.cap == CAP && r.floor == seq - CAP);
    backlog_release(&r);
}

static void test_allocation_failure_evicts_instead_of_growing(void **state)
{
    (void)state;
    struct fixture f;
    struct backlog r;
    uint64_t to;
    char name[16];
    assert_ok(fixture_new(2, &f));
    backlog_init(&r, 4 * CAP, 0);
    merge(&f, THEIRS, "a", 1, 10);
    mem_fail_at(1);
    backlog_add(&r, 1, 0);
    mem_fail_at(0);
    assert_true(r.floor == 1 && r.top == 1 && r.count == 0);
    for (uint64_t seq = 2; seq <= 1 + CAP; seq++) {
        snprintf(name, sizeof name, "%u", (unsigned)seq);
        write_entry(&f, &r, name, seq);
    }
    struct entry entry = { .seq = 500, .net = 5000 };
    cell_ref cell;
    struct bytes b = bytes_of_text("b");
    assert_ok(keyspace_merge(f.keyspace, THEIRS, hash_of(&f, b), b, &entry, &cell));
    mem_fail_at(1);
    backlog_add(&r, 500, cell);
    mem_fail_at(0);
    assert_int_equal(r.floor, 2);
    assert_string_equal(delta(&f, &r, CAP, 1000, &to), "65@65 b@500");
    backlog_release(&r);
    fixture_release(&f);
}

/* --- Randomized, checked against the receiver's state --- */

#define NAMES 40u

struct receiver {
    uint64_t seqs[NAMES]; /* of each counter, as received */
    uint64_t version;
};

static void receive(struct fixture *f, const struct backlog *r, struct receiver *to, uint32_t goal)
{
    struct buffer out = { 0 };
    struct backlog_request request = { f->keyspace, f->replicas, THEIRS, to->version, goal };
    uint64_t reaches;
    assert_ok(backlog_write_delta(r, &request, &out, &reaches));
    assert_true(reaches > to->version); /* progress */
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    assert_ok(block_open(&reader, buffer_view(&out)));
    while (block_next(&reader, f->replicas, &name, &entry) == ERR_OK) {
        int64_t number;
        assert_ok(bytes_to_int64(name, &number));
        if (entry.seq > to->seqs[number]) to->seqs[number] = entry.seq;
    }
    to->version = reaches;
    buffer_release(&out);
}

/* Invariant 2 of docs/internals/COUNTERS.md: a node at version K holds every live entry up to K, or a later one. */
static void check_receiver(const struct receiver *to, const uint64_t live[NAMES])
{
    for (uint32_t i = 0; i < NAMES; i++) {
        if (live[i] <= to->version) assert_true(to->seqs[i] >= live[i]);
        assert_true(to->seqs[i] <= live[i]);
    }
}

static void run_random(uint64_t seed)
{
    struct fixture f;
    struct backlog r;
    struct random random;
    uint64_t live[NAMES] = { 0 }, seq = 0;
    struct receiver receivers[3] = { 0 };
    char name[16];
    random_init(&random, seed);
    assert_ok(fixture_new(4, &f));
    backlog_init(&r, seed % 2 ? CAP : 4 * CAP, 0);
    for (int step = 0; step < 600; step++) {
        uint64_t dice = random_below(&random, 10);
        struct receiver *to = &receivers[random_below(&random, 3)];
        if (dice < 6) {
            uint32_t number = (uint32_t)random_below(&random, NAMES);
            snprintf(name, sizeof name, "%u", number);
            seq += 1 + random_below(&random, 3);
            write_entry(&f, &r, name, seq);
            live[number] = seq;
        } else if (dice == 6) {
            seq += random_below(&random, 4);
            backlog_raise(&r, seq);
            if (step % 4 == 0) begin_incarnation(&f, seq, 1 + (uint64_t)step);
        } else if (to->version >= r.floor && to->version < r.top) {
            receive(&f, &r, to, (uint32_t)random_below(&random, 300));
        } else if (to->version < r.floor) { /* a full scan */
            memcpy(to->seqs, live, sizeof live);
            to->version = seq;
        }
        check_receiver(to, live);
        assert_true(r.count <= r.cap_max && r.floor <= r.top);
    }
    for (int i = 0; i < 3; i++) {
        if (receivers[i].version < r.floor) continue;
        while (receivers[i].version < r.top) receive(&f, &r, &receivers[i], 100);
        assert_memory_equal(receivers[i].seqs, live, sizeof live);
    }
    backlog_release(&r);
    fixture_release(&f);
}

static void test_receiver_of_consecutive_deltas_has_every_live_entry(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 300; seed++) run_random(seed);
}

static enum err write_one_delta(void *context)
{
    (void)context;
    struct fixture f;
    struct backlog r;
    enum err err = fixture_new(2, &f);
    if (err != ERR_OK) return err;
    backlog_init(&r, CAP, 0);
    err = try_merge(&f, THEIRS, "a", 1, 10, NULL);
    if (err == ERR_OK) {
        r.top = 1; /* the position is irrelevant here */
        struct buffer out = { 0 };
        struct backlog_request request = { f.keyspace, f.replicas, THEIRS, 0, 100 };
        uint64_t to = 99;
        err = backlog_write_delta(&r, &request, &out, &to);
        assert_int_equal(to, err == ERR_OK ? 1 : 99);
        buffer_release(&out);
    }
    backlog_release(&r);
    fixture_release(&f);
    return err;
}

static void test_delta_reports_allocation_failure(void **state)
{
    (void)state;
    assert_true(each_allocation_fails(write_one_delta, NULL) > 3);
}

static void request_below_the_floor(void *context)
{
    struct fixture *f = context;
    struct backlog r;
    backlog_init(&r, CAP, 10);
    backlog_raise(&r, 20);
    struct buffer out = { 0 };
    uint64_t to;
    struct backlog_request request = { f->keyspace, f->replicas, THEIRS, 9, 100 };
    if (backlog_write_delta(&r, &request, &out, &to) == ERR_OK) buffer_release(&out);
}

static void test_below_the_floor_there_is_no_delta(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(2, &f));
    assert_aborts(request_below_the_floor, &f);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_delta_holds_the_entries_after_from),
        cmocka_unit_test(test_only_the_newest_entry_of_a_counter_is_sent),
        cmocka_unit_test(test_size_limited_delta_ends_at_its_last_entry),
        cmocka_unit_test(test_delta_ends_at_an_incarnation_boundary),
        cmocka_unit_test(test_evicting_old_positions_raises_the_floor),
        cmocka_unit_test(test_trim_keeps_needed_and_latest_positions),
        cmocka_unit_test(test_a_limit_stops_growth_and_may_be_raised_and_lowered),
        cmocka_unit_test(test_allocation_failure_evicts_instead_of_growing),
        cmocka_unit_test(test_receiver_of_consecutive_deltas_has_every_live_entry),
        cmocka_unit_test(test_delta_reports_allocation_failure),
        cmocka_unit_test(test_below_the_floor_there_is_no_delta),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
