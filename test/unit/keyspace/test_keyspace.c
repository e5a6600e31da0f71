/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/replica.h"
#include "sim/shorthands.h"
#include "test/unit/keyspace/keyspace_fixture.h"

#include <stdio.h>

static int fixture_setup(void **state)
{
    struct fixture *f = malloc(sizeof *f);
    assert_non_null(f);
    assert_ok(fixture_new(4, f));
    *state = f;
    return 0;
}

static int fixture_teardown(void **state)
{
    fixture_release(*state);
    free(*state);
    return 0;
}

/* A macro, so that a failure reports the caller's line. */
#define assert_reading(actual, value_, exists_, commit_)                                                               \
    do {                                                                                                               \
        const struct read_result got = (actual);                                                                       \
        assert_int_equal(got.value, value_);                                                                           \
        assert_int_equal(got.exists, exists_);                                                                         \
        assert_int_equal(got.commit, commit_);                                                                         \
    } while (0)

/* Checks the next entry of a commit's block. */
static void assert_entry(struct block_reader *r, const char *name, uint64_t seq, int64_t net)
{
    struct bytes got;
    struct entry entry;
    assert_ok(block_next(r, NULL, &got, &entry));
    assert_true(bytes_equal(got, bytes_of_text(name)));
    assert_int_equal(entry.seq, seq);
    assert_true(entry.net == net);
    assert_null(entry.extras);
}

static void test_increment_is_visible_at_once_and_waits_for_its_commit(void **state)
{
    struct fixture *f = *state;
    assert_reading(get(f, "a"), 0, false, 0);
    assert_reading(add(f, "a", 5), 5, true, 1);
    assert_reading(add(f, "a", -7), -2, true, 1);
    assert_reading(get(f, "a"), -2, true, 1);
    commit_all(f);
    assert_reading(get(f, "a"), -2, true, 0);
    assert_reading(add(f, "a", 1), -1, true, 2);
}

static void test_a_thousand_changes_are_one_entry_of_the_block(void **state)
{
    struct fixture *f = *state;
    for (int i = 0; i < 1000; i++) add(f, "hits", 1);
    struct commit c;
    assert_ok(commit_take(f, &c));
    assert_int_equal(c.batch.count, 1);
    struct block_reader r;
    assert_ok(block_open(&r, buffer_view(&c.out)));
    assert_int_equal(r.header.from, 0);
    assert_int_equal(r.header.to, 1);
    assert_entry(&r, "hits", 1, 1000);
    commit_publish(f, &c);
}

static void test_an_empty_commit_still_advances_the_commit_number(void **state)
{
    struct fixture *f = *state;
    assert_false(keyspace_is_dirty(f->keyspace));
    commit_all(f);
    assert_int_equal(f->seq, 0);
    assert_reading(add(f, "a", 1), 1, true, 2);
    assert_true(keyspace_is_dirty(f->keyspace));
    commit_all(f);
    assert_false(keyspace_is_dirty(f->keyspace));
}

static void test_a_read_waits_for_the_last_commit_in_flight(void **state)
{
    struct fixture *f = *state;
    struct commit first, second;
    add(f, "a", 1);
    add(f, "b", 1);
    assert_ok(commit_take(f, &first));
    assert_reading(get(f, "a"), 1, true, 1);
    assert_reading(add(f, "a", 1), 2, true, 2);
    assert_ok(commit_take(f, &second));
    assert_int_equal(second.batch.count, 1);
    commit_publish(f, &first);
    assert_reading(get(f, "b"), 1, true, 0);
    assert_reading(get(f, "a"), 2, true, 2);
    assert_reading(add(f, "b", 1), 2, true, 3);
    commit_publish(f, &second);
    assert_reading(get(f, "a"), 2, true, 0);
    assert_reading(get(f, "b"), 2, true, 3);
}

struct walked {
    uint32_t visits, entries;
    uint64_t seq;
    int128 net;
    int64_t value;
};

static void walk_one(void *context, const struct visit *visit)
{
    struct walked *w = context;
    w->visits++;
    w->entries += visit->count;
    w->value = visit->value;
    for (uint32_t i = 0; i < visit->count; i++) {
        w->seq = visit->entries[i].entry.seq;
        w->net += visit->entries[i].entry.net;
    }
}

static struct walked walk_all(struct fixture *f, uint32_t slice)
{
    struct walked w = { 0 };
    struct walk at = { 0 };
    while (keyspace_walk(f->keyspace, &at, slice, walk_one, &w)) continue;
    return w;
}

static void test_a_walk_shows_the_value_but_only_durable_entries(void **state)
{
    struct fixture *f = *state;
    struct commit c;
    add(f, "a", 5);
    struct walked w = walk_all(f, 1);
    assert_int_equal(w.visits, 1);
    assert_int_equal(w.entries, 0);
    assert_int_equal(w.value, 5);
    assert_ok(commit_take(f, &c));
    add(f, "a", 6);
    assert_int_equal(walk_all(f, 1).entries, 0);
    commit_publish(f, &c);
    w = walk_all(f, 100);
    assert_int_equal(w.entries, 1);
    assert_int_equal(w.seq, 1);
    assert_true(w.net == 5);
    assert_int_equal(w.value, 11);
    merge(f, 2, "a", 9, 100);
    w = walk_all(f, 1);
    assert_int_equal(w.entries, 2);
    assert_true(w.net == 105);
    assert_int_equal(w.value, 111);
}

static void test_foreign_entries_add_up_and_old_ones_change_nothing(void **state)
{
    struct fixture *f = *state;
    merge(f, 2, "a", 10, 7);
    assert_reading(get(f, "a"), 7, true, 0);
    merge(f, 2, "a", 10, 8);
    merge(f, 2, "a", 9, 8);
    assert_reading(get(f, "a"), 7, true, 0);
    merge(f, 2, "a", 11, 8);
    merge(f, 3, "a", 1, 100);
    assert_reading(add(f, "a", 1000), 1108, true, 1);
    merge(f, 3, "a", 2, 200);
    merge(f, 4, "a", 5, 50000);
    assert_reading(get(f, "a"), 51208, true, 1);
    commit_all(f);
    assert_reading(get(f, "a"), 51208, true, 0);
    assert_int_equal(keyspace_count(f->keyspace), 1);
}

static void test_a_foreign_entry_merges_while_own_commits_are_in_flight(void **state)
{
    struct fixture *f = *state;
    struct commit first, second;
    add(f, "a", 1);
    assert_ok(commit_take(f, &first));
    add(f, "a", 2);
    merge(f, 2, "a", 3, 40);
    assert_reading(get(f, "a"), 43, true, 2);
    assert_int_equal(walk_all(f, 1).entries, 1);
    assert_ok(commit_take(f, &second));
    commit_publish(f, &first);
    struct walked w = walk_all(f, 1);
    assert_int_equal(w.entries, 2);
    assert_true(w.net == 41);
    commit_publish(f, &second);
    assert_true(walk_all(f, 1).net == 43);
    assert_reading(get(f, "a"), 43, true, 0);
}

/* This happens when peers' increments keep the total within range. */
static void test_pending_increments_may_exceed_64_bits(void **state)
{
    struct fixture *f = *state;
    struct commit c;
    merge(f, 2, "a", 1, INT64_MAX);
    add(f, "a", -INT64_MAX);
    merge(f, 3, "a", 1, INT64_MAX);
    add(f, "a", -INT64_MAX);
    merge(f, 4, "a", 1, 5);
    assert_reading(get(f, "a"), 5, true, 1);
    assert_ok(commit_take(f, &c));
    assert_reading(get(f, "a"), 5, true, 1);
    struct block_reader r;
    struct bytes name;
    struct entry entry;
    assert_ok(block_open(&r, buffer_view(&c.out)));
    assert_ok(block_next(&r, NULL, &name, &entry));
    assert_true(entry.net == -2 * (int128)INT64_MAX);
    commit_publish(f, &c);
    assert_reading(add(f, "a", 1), 6, true, 2);
}

/* A pending-write record stores only the low 32 bits of a seq. */
static void test_encoding_changes_long_after_the_last_write(void **state)
{
    struct fixture *f = *state;
    struct commit c;
    add(f, "old", 1);
    commit_all(f);
    f->seq = UINT64_C(3) << 32;
    add(f, "another", 1);
    commit_all(f);
    add(f, "old", 1);
    add(f, "new", 1);
    assert_ok(commit_take(f, &c));
    merge(f, 2, "old", 1, 5); /* a second entry moves both out of the inline encoding */
    merge(f, 2, "new", 2, 5);
    commit_publish(f, &c);
    assert_reading(get(f, "old"), 7, true, 0);
    assert_reading(get(f, "new"), 6, true, 0);
}

static void test_increments_beyond_64_bits_are_refused(void **state)
{
    struct fixture *f = *state;
    struct read_result reading;
    add(f, "a", INT64_MAX - 1);
    assert_reading(add(f, "a", 1), INT64_MAX, true, 1);
    assert_err(try_add(f, "a", 1, &reading), ERR_RANGE);
    assert_reading(reading, INT64_MAX, true, 1);
    merge(f, 2, "a", 1, 10);
    assert_reading(get(f, "a"), INT64_MAX, true, 1); /* stored exactly, but clamped for reading */
    assert_err(try_add(f, "a", 1, &reading), ERR_RANGE);
    assert_reading(add(f, "a", -11), INT64_MAX - 1, true, 1);
    assert_reading(add(f, "b", INT64_MIN), INT64_MIN, true, 1);
    assert_err(try_add(f, "b", -1, &reading), ERR_RANGE);
}

static void test_a_net_beyond_64_bits_is_kept_exactly(void **state)
{
    struct fixture *f = *state;
    const int128 wide = (int128)1 << 80;
    merge(f, 2, "a", 1, wide);
    merge(f, 3, "a", 1, 5 - wide);
    assert_reading(get(f, "a"), 5, true, 0);
    merge(f, OWN, "b", 7, wide); /* recovery */
    merge(f, 2, "b", 1, -wide);
    assert_reading(add(f, "b", 3), 3, true, 1);
    f->seq = 7;
    struct commit c;
    assert_ok(commit_take(f, &c));
    assert_true(c.batch.items[0].net == wide + 3);
    commit_publish(f, &c);
    assert_reading(get(f, "b"), 3, true, 0);
}

static struct extras *extras_reset(uint64_t add_seq, uint32_t replica, uint64_t seq, int128 net)
{
    struct extras *extras = calloc(1, sizeof *extras);
    assert_non_null(extras);
    struct replica_baseline *item = malloc(sizeof *item);
    assert_non_null(item);
    *item = (struct replica_baseline){ .replica = replica, .baseline = { seq, net } };
    extras->add_seq = add_seq;
    extras->baselines = (struct baseline_list){ .items = item, .count = 1 };
    return extras;
}

static void test_a_foreign_reset_deletes_the_counter_until_the_next_increment(void **state)
{
    struct fixture *f = *state;
    add(f, "b", 1);
    commit_all(f);
    add(f, "a", 5);
    commit_all(f);
    assert_int_equal(keyspace_count(f->keyspace), 2);
    struct extras *reset = extras_reset(0, OWN, 2, 5);
    assert_ok(try_merge(f, 2, "a", 1, 0, reset));
    assert_reading(get(f, "a"), 0, false, 0);
    assert_int_equal(keyspace_count(f->keyspace), 1);
    assert_reading(add(f, "a", 3), 3, true, 3);
    assert_int_equal(keyspace_count(f->keyspace), 2);
    commit_all(f);
    assert_reading(get(f, "a"), 3, true, 0);
    assert_int_equal(keyspace_count(f->keyspace), 2);
}

static void test_an_increment_after_an_own_reset_sets_the_after_flag(void **state)
{
    struct fixture *f = *state;
    struct extras *reset = extras_reset(3, 2, 5, 50);
    reset->self_baseline = (struct baseline){ 4, 10 };
    assert_ok(try_merge(f, OWN, "a", 4, 10, reset)); /* recovery of a DEL */
    f->seq = 4;
    assert_reading(get(f, "a"), 0, false, 0);
    assert_reading(add(f, "a", 2), 2, true, 1);
    struct commit c;
    assert_ok(commit_take(f, &c));
    struct block_reader r;
    struct bytes name;
    struct entry entry;
    assert_ok(block_open(&r, buffer_view(&c.out)));
    assert_ok(block_next(&r, f->replicas, &name, &entry));
    assert_int_equal(entry.seq, 5);
    assert_true(entry.net == 12);
    assert_int_equal(entry.extras->add_seq, 5);
    assert_true(entry.extras->after);
    assert_int_equal(entry.extras->baselines.count, 1);
    extras_free(entry.extras);
    commit_publish(f, &c);
    assert_reading(get(f, "a"), 2, true, 0);
    merge(f, 2, "a", 5, 50); /* the version that the reset observed */
    assert_reading(get(f, "a"), 2, true, 0);
}

/* The local disk was rolled back, so a peer has observed a higher seq of the own entry than exists. Until the
 * divergence is detected and this incarnation is reassigned, increments at lower seqs do not count, committed or
 * not. */
static void test_a_baseline_ahead_of_the_own_entry_hides_its_increments(void **state)
{
    struct fixture *f = *state;
    assert_ok(try_merge(f, 2, "a", 1, 0, extras_reset(0, OWN, 1000, 50)));
    assert_reading(add(f, "a", 3), 0, false, 1);
    commit_all(f);
    assert_reading(get(f, "a"), 0, false, 0);
    assert_int_equal(keyspace_count(f->keyspace), 0);
}

static void test_an_entry_is_put_only_at_the_seq_that_is_durable(void **state)
{
    struct fixture *f = *state;
    struct bytes name = bytes_of_text("a counter with a long name");
    struct entry entry = { .seq = 4, .net = 9 };
    cell_ref cell;
    assert_ok(keyspace_merge(f->keyspace, 2, hash_of(f, name), name, &entry, &cell));
    struct buffer out = { 0 };
    struct block_writer w;
    struct block_header header = { .kind = BLOCK_SNAPSHOT, .replica = fixture_id(2) };
    block_begin(&w, &out, &header);
    assert_false(keyspace_put_entry(f->keyspace, cell, 2, 3, &w));
    assert_false(keyspace_put_entry(f->keyspace, cell, 3, 4, &w));
    assert_true(keyspace_put_entry(f->keyspace, cell, 2, 4, &w));
    add(f, "a counter with a long name", 1);
    assert_false(keyspace_put_entry(f->keyspace, cell, OWN, 1, &w));
    assert_true(keyspace_put_entry(f->keyspace, cell, 2, 4, &w));
    block_end(&w, 4);
    struct block_reader r;
    assert_ok(block_open(&r, buffer_view(&out)));
    assert_int_equal(r.header.count, 2);
    assert_entry(&r, "a counter with a long name", 4, 9);
    assert_entry(&r, "a counter with a long name", 4, 9);

    commit_all(f);
    buffer_clear(&out);
    header.replica = fixture_id(OWN);
    block_begin(&w, &out, &header);
    assert_true(keyspace_put_entry(f->keyspace, cell, OWN, 1, &w));
    add(f, "a counter with a long name", 1);
    assert_true(keyspace_put_entry(f->keyspace, cell, OWN, 1, &w)); /* excludes the pending increment */
    block_end(&w, 1);
    assert_ok(block_open(&r, buffer_view(&out)));
    assert_entry(&r, "a counter with a long name", 1, 1);
    assert_entry(&r, "a counter with a long name", 1, 1);
    buffer_release(&out);
}

static void test_writes_can_be_refused_and_accepted_again(void **state)
{
    struct fixture *f = *state;
    struct read_result reading;
    add(f, "a", 1);
    keyspace_refuse_writes(f->keyspace, ERR_FULL);
    assert_err(try_add(f, "a", 1, &reading), ERR_FULL);
    merge(f, 2, "a", 1, 1);
    keyspace_refuse_writes(f->keyspace, ERR_CLOSED);
    assert_err(keyspace_writes_refused(f->keyspace), ERR_CLOSED);
    assert_err(try_add(f, "new", 1, &reading), ERR_CLOSED);
    keyspace_refuse_writes(f->keyspace, ERR_OK);
    assert_reading(add(f, "a", 1), 3, true, 1);
    assert_reading(get(f, "new"), 0, false, 0);
}

static void test_names_of_every_length_are_distinct(void **state)
{
    struct fixture *f = *state;
    char name[NAME_BYTES_MAX + 2];
    struct read_result reading;
    memset(name, 'x', sizeof name);
    for (uint32_t len = 1; len <= NAME_BYTES_MAX; len++) {
        struct bytes bytes = bytes_of(name, len);
        assert_ok(keyspace_add(f->keyspace, hash_of(f, bytes), bytes, len, &reading));
        assert_int_equal(reading.value, len);
    }
    for (uint32_t len = 1; len <= NAME_BYTES_MAX; len++) {
        struct bytes bytes = bytes_of(name, len);
        keyspace_get(f->keyspace, hash_of(f, bytes), bytes, &reading);
        assert_int_equal(reading.value, len);
    }
    assert_err(keyspace_add(f->keyspace, 0, bytes_of(name, 0), 1, &reading), ERR_INVALID);
    assert_err(keyspace_add(f->keyspace, 0, bytes_of(name, NAME_BYTES_MAX + 1), 1, &reading), ERR_INVALID);
    assert_int_equal(keyspace_count(f->keyspace), NAME_BYTES_MAX);
}

/* All names hash to the last 64th of the table, so one long probe run wraps around the end at every table size. */
static void test_names_that_crowd_the_end_of_the_table_are_all_found(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(1, &f));
    char name[16];
    int64_t added = 0;
    for (int i = 0; added < 1500; i++) {
        struct bytes bytes = bytes_of(name, (size_t)snprintf(name, sizeof name, "%d", i));
        if ((uint32_t)hash_of(&f, bytes) < UINT32_MAX / 64 * 63) continue;
        assert_int_equal(get(&f, name).value, 0);
        assert_int_equal(add(&f, name, i + 1).value, i + 1);
        added++;
        for (int back = 0; back <= i; back += 1 + i / 40) {
            bytes = bytes_of(name, (size_t)snprintf(name, sizeof name, "%d", back));
            bool was_added = (uint32_t)hash_of(&f, bytes) >= UINT32_MAX / 64 * 63;
            assert_int_equal(get(&f, name).value, was_added ? back + 1 : 0);
        }
    }
    fixture_release(&f);
}

static void count_visit(void *context, const struct visit *visit)
{
    uint8_t *visits = context;
    visits[visit->value % 20000]++;
}

/* Each counter's value is its number, which lets the visitor identify it. */
static void test_a_walk_during_growth_visits_each_existing_counter_once(void **state)
{
    struct fixture *f = *state;
    static uint8_t visits[20000];
    memset(visits, 0, sizeof visits);
    char name[16];
    int added = 0;
    struct walk at = { 0 };
    for (bool more = true; more;) {
        int batch = added == 0 ? 10000 : 25;
        for (int i = 0; i < batch && added < 19999; i++) {
            snprintf(name, sizeof name, "%d", ++added);
            add(f, name, added);
        }
        more = keyspace_walk(f->keyspace, &at, 40, count_visit, visits);
        for (int i = 1; i <= added; i += 97) {
            snprintf(name, sizeof name, "%d", i);
            assert_int_equal(get(f, name).value, i);
        }
    }
    assert_true(added > 12000);
    for (int i = 1; i < 20000; i++) assert_in_range(visits[i], i <= 10000 ? 1 : 0, 1);
    assert_int_equal(keyspace_count(f->keyspace), (uint64_t)added);
}

static void test_a_counter_with_a_short_name_costs_at_most_56_bytes(void **state)
{
    struct fixture *f = *state; /* 4 stripes */
    char name[24];
    uint64_t empty = keyspace_bytes(f->keyspace);
    for (int i = 0; i < 40000; i++) {
        snprintf(name, sizeof name, "counter%07d", i);
        add(f, name, 1);
        if (i % 256 == 0) commit_all(f);
    }
    assert_in_range(keyspace_bytes(f->keyspace) - empty, 48 * 40000, 56 * 40000);
}

#define fixture_test(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

/* A commit takes every dirty counter, however small the block limit. Its blocks are valid, contiguous and bounded. */
static void check_commit_is_split_into_blocks(uint32_t stripes)
{
    struct fixture fixture, *f = &fixture;
    assert_ok(fixture_new(stripes, f));
    char name[600];
    memset(name, 'n', sizeof name);
    for (int i = 0; i < 300; i++) {
        snprintf(name + 500, sizeof name - 500, "%d", i);
        assert_int_equal(add(f, name, i).commit, 1);
    }
    struct commit c = { .number = 1, .seq_first = 1, .batch = { .block_bytes_max = 20000 } };
    struct block_header header = { .kind = BLOCK_DELTA, .replica = fixture_id(OWN), .from = 0 };
    block_begin(&c.block, &c.out, &header);
    assert_ok(commit_take_again(f, &c));
    assert_int_equal(c.batch.count, 300);
    assert_in_range(c.batch.blocks_count, 4, 8);
    uint64_t seq = 0;
    uint32_t entries = 0;
    for (uint32_t i = 0; i <= c.batch.blocks_count; i++) {
        size_t from = i > 0 ? c.batch.blocks[i - 1] : 0;
        size_t to = i < c.batch.blocks_count ? c.batch.blocks[i] : c.out.len;
        struct bytes bytes = bytes_of(c.out.ptr + from, to - from);
        struct block_reader reader;
        assert_true(bytes.len < 20000 + 60 * 600);
        assert_ok(block_check(bytes));
        assert_ok(block_open(&reader, bytes));
        assert_int_equal(reader.header.from, seq);
        seq = reader.header.to;
        entries += reader.header.count;
    }
    assert_int_equal(seq, 300);
    assert_int_equal(entries, 300);
    commit_publish(f, &c);
    assert_false(keyspace_is_dirty(f->keyspace));
    assert_int_equal(get(f, name).commit, 0);
    assert_int_equal(add(f, name, 1).commit, 2);
    fixture_release(f);
}

static void test_a_commit_is_split_into_blocks(void **state)
{
    (void)state;
    check_commit_is_split_into_blocks(16);
    check_commit_is_split_into_blocks(1); /* all fields of a hash are in one stripe */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_commit_is_split_into_blocks),
        fixture_test(test_increment_is_visible_at_once_and_waits_for_its_commit),
        fixture_test(test_a_thousand_changes_are_one_entry_of_the_block),
        fixture_test(test_an_empty_commit_still_advances_the_commit_number),
        fixture_test(test_a_read_waits_for_the_last_commit_in_flight),
        fixture_test(test_a_walk_shows_the_value_but_only_durable_entries),
        fixture_test(test_foreign_entries_add_up_and_old_ones_change_nothing),
        fixture_test(test_a_foreign_entry_merges_while_own_commits_are_in_flight),
        fixture_test(test_pending_increments_may_exceed_64_bits),
        fixture_test(test_encoding_changes_long_after_the_last_write),
        fixture_test(test_increments_beyond_64_bits_are_refused),
        fixture_test(test_a_net_beyond_64_bits_is_kept_exactly),
        fixture_test(test_a_foreign_reset_deletes_the_counter_until_the_next_increment),
        fixture_test(test_an_increment_after_an_own_reset_sets_the_after_flag),
        fixture_test(test_a_baseline_ahead_of_the_own_entry_hides_its_increments),
        fixture_test(test_an_entry_is_put_only_at_the_seq_that_is_durable),
        fixture_test(test_writes_can_be_refused_and_accepted_again),
        fixture_test(test_names_of_every_length_are_distinct),
        fixture_test(test_a_walk_during_growth_visits_each_existing_counter_once),
        fixture_test(test_a_counter_with_a_short_name_costs_at_most_56_bytes),
        cmocka_unit_test(test_names_that_crowd_the_end_of_the_table_are_all_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
