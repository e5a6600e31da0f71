/* SPDX-License-Identifier: Apache-2.0 */
/* The example of docs/internals/DURABILITY.md, in every order. B has counted 10 when its disk is copied. Incarnation X
 * then counts 3 on one copy, and Y counts 4 on the other. A receives X's write and deletes the counter. Then one
 * incarnation is reassigned, or both are. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "keyspace/change.h"
#include "keyspace/feed.h"
#include "keyspace/gc/collect.h"
#include "sim/shorthands.h"

#define A 3u
#define B 2u
#define DIVERGENCE 5u

enum incarnation_number { C = 7, X = 8, Y = 9, Z = 10 };

static int128 counted(enum incarnation_number incarnation)
{
    return incarnation == X ? 3 : 4;
}

static uint32_t reassigned_index(struct fixture *f, enum incarnation_number incarnation)
{
    const struct id128 b = fixture_id(B), id = incarnations_reassigned_id(&b, incarnation);
    uint32_t index;
    assert_ok(replicas_intern(f->replicas, &id, &index));
    return index;
}

/* Receives the one commit that the incarnation made after the divergence. */
static void receive(struct fixture *f, enum incarnation_number incarnation)
{
    const struct bytes name = bytes_of_text("visits");
    struct entry images = { .seq = DIVERGENCE, .net = 10 },
                 entry = { .seq = DIVERGENCE + 1, .net = 10 + counted(incarnation) };
    cell_ref cell = CELL_REF_NONE;
    assert_ok(incarnations_extend(replicas_history(f->replicas, B), DIVERGENCE, incarnation));
    assert_ok(keyspace_merge_with_images(f->keyspace, B, hash_of(f, name), name, &entry, &images, 1, &cell));
}

static void begin(struct fixture *f)
{
    assert_ok(fixture_new(1, f));
    assert_ok(incarnations_extend(replicas_history(f->replicas, B), 0, C));
    incarnations_set_finalized(replicas_history(f->replicas, B), 1);
    merge(f, B, "visits", DIVERGENCE, 10);
}

static void reassign(struct fixture *f, enum incarnation_number incarnation)
{
    const uint32_t reassigned = reassigned_index(f, incarnation);
    assert_ok(keyspace_reassign(f->keyspace, B, DIVERGENCE, reassigned));
    assert_ok(replicas_reassign_last(f->replicas, B, reassigned));
}

/* Returns the block with A's deletion, as A sends it. */
static struct buffer deletion(void)
{
    struct fixture f;
    struct commit c = { .number = 1, .seq_first = 1 };
    const struct bytes name = bytes_of_text("visits");
    const struct change change = { .kind = CHANGE_DELETE };
    const struct block_header header = { .kind = BLOCK_DELTA, .replica = fixture_id(A), .incarnation_id = 1 };
    struct changed changed;
    begin(&f);
    receive(&f, X);
    keyspace_set_own(f.keyspace, A);
    assert_ok(keyspace_change(f.keyspace, hash_of(&f, name), name, &change, &changed));
    assert_int_equal(changed.before.value, 13);
    block_begin(&c.block, &c.out, &header);
    assert_ok(commit_take_again(&f, &c));
    const struct buffer out = c.out;
    c.out = (struct buffer){ 0 };
    commit_publish(&f, &c);
    assert_false(get(&f, "visits").exists);
    fixture_release(&f);
    return out;
}

static void merge_block(struct fixture *f, const struct buffer *block)
{
    struct block_reader r;
    struct bytes name;
    struct entry entry;
    cell_ref cell = CELL_REF_NONE;
    assert_ok(block_open(&r, buffer_view(block)));
    assert_ok(block_next(&r, f->replicas, &name, &entry));
    assert_ok(keyspace_merge(f->keyspace, A, hash_of(f, name), name, &entry, &cell));
}

static void assert_sends(struct fixture *f, const struct buffer *block)
{
    const struct block_header header = { .kind = BLOCK_DELTA, .replica = fixture_id(A), .incarnation_id = 1 };
    struct buffer out = { 0 };
    struct block_writer w;
    block_begin(&w, &out, &header);
    assert_true(keyspace_put_entry(f->keyspace, 1, A, 1, &w));
    block_end(&w, 1);
    assert_ok(buffer_end(&out));
    assert_true(bytes_equal(buffer_view(&out), buffer_view(block)));
    buffer_release(&out);
}

static void assert_reads(struct fixture *f, int64_t value)
{
    assert_int_equal(get(f, "visits").value, value);
    assert_int_equal(get(f, "visits").exists, value != 0);
}

/* One node that first receives incarnation `local` (C for neither), and receives the deletion before event `when`. */
static void run_scenario(const struct buffer *block, enum incarnation_number local, bool x_moves, bool y_moves,
                         int when)
{
    struct fixture f;
    const enum incarnation_number other = local == X ? Y : X;
    const bool local_moves = local == X ? x_moves : y_moves, other_moves = local == X ? y_moves : x_moves;
    begin(&f);
    if (when == 0) merge_block(&f, block);
    if (when == 0) assert_reads(&f, 0);
    if (local != C) receive(&f, local);
    if (when == 1) merge_block(&f, block);
    if (when < 2) assert_reads(&f, local == Y ? 4 : 0);
    if (local != C && local_moves) reassign(&f, local);
    if (when == 2) merge_block(&f, block);
    if (when < 3) assert_reads(&f, local == Y ? 4 : 0);
    if (local != C && other_moves) merge(&f, reassigned_index(&f, other), "visits", DIVERGENCE + 1, counted(other));
    if (local != C && !other_moves) receive(&f, other);
    if (local == C && x_moves) merge(&f, reassigned_index(&f, X), "visits", DIVERGENCE + 1, counted(X));
    if (local == C && y_moves) merge(&f, reassigned_index(&f, Y), "visits", DIVERGENCE + 1, counted(Y));
    if (local == C && !(x_moves && y_moves)) receive(&f, x_moves ? Y : X);
    if (when == 3) merge_block(&f, block);
    assert_reads(&f, 4);
    assert_sends(&f, block);
    fixture_release(&f);
}

static void test_a_reset_clears_the_observed_writes_whichever_incarnation_is_reassigned(void **state)
{
    (void)state;
    struct buffer block = deletion();
    for (enum incarnation_number local = C; local <= Y; local++) {
        for (int when = 0; when < 4; when++) {
            run_scenario(&block, local, true, false, when);
            run_scenario(&block, local, false, true, when);
            run_scenario(&block, local, true, true, when);
        }
    }
    buffer_release(&block);
}

static uint32_t resolve_in_slices(struct fixture *f)
{
    struct provenance_pass pass = { 0 };
    uint32_t slices = 0;
    for (; slices == 0 || pass.is_running; slices++) assert_ok(keyspace_resolve_provenance(f->keyspace, &pass, 1));
    return slices;
}

/* B's disk was rolled back to the middle of incarnation X, so both histories have seq 6. A has observed seq 7 of X,
 * which no node has any more. That alone proves that Y started from an older state, whether Y or A's reset arrives
 * first. Y is reassigned, and X continues on this node too. */
static void diverge_within_an_incarnation(bool is_reset_first)
{
    struct fixture f;
    uint64_t divergence;
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    const struct replica_baseline items[] = {
        { .replica = B, .baseline = { DIVERGENCE + 2, 23 } },
        { .replica = B, .incarnation_id = X, .baseline = { DIVERGENCE + 1, 10 } }
    };
    begin(&f);
    receive(&f, X);
    assert_non_null(x);
    assert_ok(baseline_list_add(&x->baselines, items, 2));
    if (!is_reset_first) assert_ok(incarnations_extend(replicas_history(f.replicas, B), DIVERGENCE + 1, Y));
    assert_ok(try_merge(&f, A, "visits", 1, 0, x));
    if (is_reset_first) {
        assert_int_equal(replicas_take_divergence(f.replicas, &divergence), REPLICA_NONE);
        assert_ok(incarnations_extend(replicas_history(f.replicas, B), DIVERGENCE + 1, Y));
        resolve_in_slices(&f);
    }
    assert_int_equal(replicas_take_divergence(f.replicas, &divergence), B);
    assert_int_equal(divergence, DIVERGENCE + 1);
    assert_int_equal(replicas_take_divergence(f.replicas, &divergence), REPLICA_NONE);
    const uint32_t reassigned = reassigned_index(&f, Y);
    assert_ok(keyspace_reassign(f.keyspace, B, DIVERGENCE + 1, reassigned));
    assert_ok(replicas_reassign_last(f.replicas, B, reassigned));
    assert_int_equal(get(&f, "visits").value, 0);
    fixture_release(&f);
}

/* After a long absence, a node learns of seqs whose incarnations are no longer recorded. X may have written them. */
static void unrecorded_incarnations_prove_nothing(void)
{
    struct fixture f;
    uint64_t divergence;
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    const struct replica_baseline items[] = {
        { .replica = B, .baseline = { DIVERGENCE + 4, 23 } },
        { .replica = B, .incarnation_id = X, .baseline = { DIVERGENCE + 1, 10 } }
    };
    begin(&f);
    receive(&f, X);
    assert_non_null(x);
    assert_ok(baseline_list_add(&x->baselines, items, 2));
    assert_ok(try_merge(&f, A, "visits", 1, 0, x));
    assert_ok(incarnations_extend(replicas_history(f.replicas, B), DIVERGENCE + 1, 0));
    resolve_in_slices(&f);
    assert_int_equal(replicas_take_divergence(f.replicas, &divergence), REPLICA_NONE);
    assert_ok(incarnations_extend(replicas_history(f.replicas, B), DIVERGENCE + 3, Y));
    for (char name[] = "a"; name[0] <= 'z'; name[0]++) assert_ok(try_merge(&f, A, name, (uint64_t)name[0], 1, NULL));
    assert_true(resolve_in_slices(&f) > 26); /* one counter in each */
    assert_int_equal(replicas_take_divergence(f.replicas, &divergence), REPLICA_NONE);
    fixture_release(&f);
}

static void test_a_reassignment_reports_changes_to_the_feed(void **state)
{
    (void)state;
    struct fixture f;
    uint64_t divergence;
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    const struct replica_baseline items[] = {
        { .replica = B, .baseline = { DIVERGENCE + 2, 23 } },
        { .replica = B, .incarnation_id = X, .baseline = { DIVERGENCE + 1, 10 } }
    };
    begin(&f);
    assert_ok(feed_start(keyspace_feed(f.keyspace)));
    receive(&f, X);
    assert_non_null(x);
    assert_ok(baseline_list_add(&x->baselines, items, 2));
    assert_ok(incarnations_extend(replicas_history(f.replicas, B), DIVERGENCE + 1, Y));
    assert_ok(try_merge(&f, A, "visits", 1, 0, x));
    const int64_t before = get(&f, "visits").value;
    const uint64_t last = feed_last(keyspace_feed(f.keyspace));
    assert_int_equal(replicas_take_divergence(f.replicas, &divergence), B);
    const uint32_t reassigned = reassigned_index(&f, Y);
    assert_ok(keyspace_reassign(f.keyspace, B, DIVERGENCE + 1, reassigned));
    assert_ok(replicas_reassign_last(f.replicas, B, reassigned));
    const int64_t after = get(&f, "visits").value;
    assert_true(before != after && feed_last(keyspace_feed(f.keyspace)) > last);
    fixture_release(&f);
}

static void test_a_baseline_past_the_end_of_an_incarnation_proves_divergence(void **state)
{
    (void)state;
    unrecorded_incarnations_prove_nothing();
    diverge_within_an_incarnation(false);
    diverge_within_an_incarnation(true);
}

/* X is finalized on A, so A's baseline has no provenance for it. B, in incarnation Y, receives the reset before it
 * learns that its disk was copied. The entry that B writes must not mark Y's increments as cleared. */
static void assert_not_adopted(const struct replica_baseline *items, uint32_t count)
{
    struct fixture f;
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    assert_non_null(x);
    begin(&f);
    keyspace_set_own(f.keyspace, B);
    assert_ok(incarnations_extend(replicas_history(f.replicas, B), DIVERGENCE, Y));
    f.seq = DIVERGENCE;
    add(&f, "visits", 3);
    commit_all(&f);
    assert_ok(baseline_list_add(&x->baselines, items, count));
    assert_ok(try_merge(&f, A, "visits", 1, 0, x));
    add(&f, "visits", 1);
    commit_all(&f);
    const uint32_t reassigned = reassigned_index(&f, Y);
    assert_ok(keyspace_reassign(f.keyspace, B, DIVERGENCE, reassigned));
    assert_ok(replicas_reassign_last(f.replicas, B, reassigned));
    keyspace_set_own(f.keyspace, reassigned);
    assert_reads(&f, 4);
    fixture_release(&f);
}

static void test_an_owner_adopts_no_baseline_from_a_divergent_history(void **state)
{
    (void)state;
    const struct replica_baseline observed = { .replica = B, .baseline = { DIVERGENCE + 1, 13 } };
    assert_not_adopted(&observed, 1);
    /* In A's history another incarnation, still provisional, followed X. */
    const struct replica_baseline items[] = {
        { .replica = B, .baseline = { DIVERGENCE + 2, 20 } },
        { .replica = B, .incarnation_id = Z, .baseline = { DIVERGENCE + 2, 13 } }
    };
    assert_not_adopted(items, 2);
}

/* Incarnation X belonged to another process, which started from the middle of Y. B has none of X's writes, but lacks
 * none of its own either: the reset observed Y only up to where X began. */
static void test_a_divergent_baseline_does_not_hide_new_own_increments(void **state)
{
    (void)state;
    struct fixture f;
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    const struct replica_baseline items[] = {
        { .replica = B, .baseline = { DIVERGENCE + 2, 17 } },
        { .replica = B, .incarnation_id = Y, .baseline = { DIVERGENCE + 1, 10 } },
        { .replica = B, .incarnation_id = X, .baseline = { DIVERGENCE + 2, 14 } }
    };
    begin(&f);
    keyspace_set_own(f.keyspace, B);
    assert_ok(incarnations_extend(replicas_history(f.replicas, B), DIVERGENCE, Y));
    f.seq = DIVERGENCE;
    add(&f, "visits", 4);
    commit_all(&f);
    add(&f, "others", 1);
    commit_all(&f);
    replicas_raise_known(f.replicas, B, f.seq, Y);
    replicas_raise_durable(f.replicas, B, f.seq);
    assert_non_null(x);
    assert_ok(baseline_list_add(&x->baselines, items, 3));
    assert_ok(try_merge(&f, A, "visits", 1, 0, x));
    assert_reads(&f, 0);
    struct gc_pass pass = { .cells_max = 10 };
    assert_ok(keyspace_collect(f.keyspace, &pass)); /* GC must reach the same result */
    add(&f, "visits", 1);
    commit_all(&f);
    assert_reads(&f, 1);
    fixture_release(&f);
}

/* The node that observed the reassigned writes under the old replica ID resets the counter a second time. */
static void test_a_second_reset_covers_a_reassigned_entry(void **state)
{
    (void)state;
    struct fixture f;
    const struct bytes name = bytes_of_text("visits");
    struct changed changed;
    begin(&f);
    receive(&f, X);
    assert_ok(
        keyspace_change(f.keyspace, hash_of(&f, name), name, &(struct change){ .kind = CHANGE_DELETE }, &changed));
    commit_all(&f);
    reassign(&f, X);
    assert_reads(&f, 0);
    receive(&f, Y);
    assert_reads(&f, 4);
    assert_ok(
        keyspace_change(f.keyspace, hash_of(&f, name), name, &(struct change){ .kind = CHANGE_DELETE }, &changed));
    commit_all(&f);
    assert_reads(&f, 0);
    merge(&f, reassigned_index(&f, X), "visits", DIVERGENCE + 2, 3 + 20);
    assert_reads(&f, 20);
    fixture_release(&f);
}

/* Reassignment also applies to the baselines of an uncommitted reset. */
static void test_a_pending_reset_follows_a_reassignment(void **state)
{
    (void)state;
    struct fixture f;
    const struct bytes name = bytes_of_text("visits");
    struct changed changed;
    begin(&f);
    receive(&f, X);
    assert_ok(
        keyspace_change(f.keyspace, hash_of(&f, name), name, &(struct change){ .kind = CHANGE_DELETE }, &changed));
    reassign(&f, X);
    assert_reads(&f, 0);
    receive(&f, Y);
    assert_reads(&f, 4);
    commit_all(&f);
    assert_reads(&f, 4);
    fixture_release(&f);
}

static void count_baselines(void *context, const struct visit *visit)
{
    uint32_t *count = context;
    for (uint32_t i = 0; i < visit->count; i++) {
        if (visit->entries[i].entry.extras) *count += visit->entries[i].entry.extras->baselines.count;
    }
}

static uint32_t baseline_item_count(struct fixture *f)
{
    uint32_t count = 0;
    struct walk walk = { 0 };
    while (keyspace_walk(f->keyspace, &walk, 10, count_baselines, &count)) continue;
    return count;
}

static void test_provenance_is_dropped_when_its_incarnation_is_finalized(void **state)
{
    (void)state;
    struct fixture f;
    struct buffer block = deletion();
    begin(&f);
    receive(&f, X);
    merge_block(&f, &block);
    const uint32_t before = baseline_item_count(&f);
    resolve_in_slices(&f);
    assert_int_equal(baseline_item_count(&f), before);
    incarnations_set_finalized(replicas_history(f.replicas, B), DIVERGENCE + 1);
    resolve_in_slices(&f);
    assert_int_equal(baseline_item_count(&f), before - 1);
    assert_reads(&f, 0);
    buffer_release(&block);
    fixture_release(&f);
}

static void test_a_provenance_item_id_follows_the_id_of_its_baseline(void **state)
{
    (void)state;
    struct id128 id = { { 1, 2, 3, 4, 5, 6, 0xff, 0xff, 9 } };
    const struct id128 provenance_id = provenance_item_id(&id, 0x0807060504030201);
    const struct id128 expected = { { 1, 2, 3, 4, 5, 7, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8 } };
    assert_true(id128_equal(&provenance_id, &expected));
    assert_true(provenance_item_incarnation(&id, &provenance_id) == 0x0807060504030201);
    assert_true(provenance_item_incarnation(&id, &id) == 0);
    assert_true(provenance_item_incarnation(&provenance_id, &id) == 0);
}

static void test_a_reassignment_keeps_the_unit_of_each_part(void **state)
{
    (void)state;
    struct fixture f;
    const struct bytes name = bytes_of_text("visits");
    struct part parts[] = { { .seq = DIVERGENCE, .net = 10 },
                            { .seq = DIVERGENCE + 1, .net = 10 + DECIMAL_ONE / 4, .is_decimal = true } };
    const struct extras x = { .add_seq = DIVERGENCE + 2, .after = true, .parts = { parts, 2 }, .is_decimal = true };
    struct entry images = { .seq = DIVERGENCE, .net = 10 }, entry = { .seq = DIVERGENCE + 2, .net = 10 + DECIMAL_ONE };
    cell_ref cell = CELL_REF_NONE;
    begin(&f);
    assert_ok(extras_copy(&x, &entry.extras));
    assert_ok(incarnations_extend(replicas_history(f.replicas, B), DIVERGENCE, X));
    assert_ok(keyspace_merge_with_images(f.keyspace, B, hash_of(&f, name), name, &entry, &images, 1, &cell));
    assert_int_equal(get(&f, "visits").value, 11);
    reassign(&f, X);
    assert_int_equal(get(&f, "visits").value, 11);
    fixture_release(&f);
}

static void test_an_owner_ignores_a_baseline_for_more_than_it_has_written(void **state)
{
    (void)state;
    struct baseline_list list = { .items = &(struct replica_baseline){ .replica = B, .baseline = { 9, 20 } },
                                  .count = 1 };
    assert_false(baseline_list_ignore_divergent(&list, B, &(struct incarnation_history){ 0 }, 9));
    assert_true(baseline_list_ignore_divergent(&list, B, &(struct incarnation_history){ 0 }, 8));
    assert_int_equal(baseline_list_effective(&list, B, 8).seq, 0);
}

/* A snapshot can hold an entry whose incarnation only a later block names. */
static void test_an_entry_that_is_known_already_can_name_the_incarnation_of_a_baseline(void **state)
{
    (void)state;
    struct fixture f;
    struct buffer block = deletion();
    begin(&f);
    merge(&f, B, "visits", DIVERGENCE + 1, 10 + counted(X));
    merge_block(&f, &block);
    assert_reads(&f, 3);
    receive(&f, X);
    assert_reads(&f, 0);
    buffer_release(&block);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_reset_clears_the_observed_writes_whichever_incarnation_is_reassigned),
        cmocka_unit_test(test_a_reassignment_reports_changes_to_the_feed),
        cmocka_unit_test(test_a_baseline_past_the_end_of_an_incarnation_proves_divergence),
        cmocka_unit_test(test_an_owner_adopts_no_baseline_from_a_divergent_history),
        cmocka_unit_test(test_a_divergent_baseline_does_not_hide_new_own_increments),
        cmocka_unit_test(test_a_second_reset_covers_a_reassigned_entry),
        cmocka_unit_test(test_a_pending_reset_follows_a_reassignment),
        cmocka_unit_test(test_provenance_is_dropped_when_its_incarnation_is_finalized),
        cmocka_unit_test(test_a_provenance_item_id_follows_the_id_of_its_baseline),
        cmocka_unit_test(test_a_reassignment_keeps_the_unit_of_each_part),
        cmocka_unit_test(test_an_owner_ignores_a_baseline_for_more_than_it_has_written),
        cmocka_unit_test(test_an_entry_that_is_known_already_can_name_the_incarnation_of_a_baseline),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
