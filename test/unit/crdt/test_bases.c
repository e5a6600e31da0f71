/* SPDX-License-Identifier: Apache-2.0 */
/* The example of docs/internals/DURABILITY.md, in every order: B has counted 10 when its disk is copied.
 * Boot X counts 3 on the one, boot Y 4 on the other. A has heard of X and deletes the counter.
 * Then one of the boots gives way, or both do. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "keyspace/change.h"
#include "keyspace/feed.h"
#include "keyspace/gc/collect.h"

#define A 3u
#define B 2u
#define FORK 5u

enum boot_number { C = 7, X = 8, Y = 9, Z = 10 };

static int128 counted(enum boot_number boot)
{
    return boot == X ? 3 : 4;
}

static uint32_t part_of(struct fixture *f, enum boot_number boot)
{
    const struct id128 b = fixture_id(B), id = incarnations_reassigned_id(&b, boot);
    uint32_t index;
    assert_ok(replicas_intern(f->replicas, &id, &index));
    return index;
}

/* The boot goes on from the fork, with one commit. */
static void hear(struct fixture *f, enum boot_number boot)
{
    const struct bytes name = bytes_of_text("visits");
    struct entry older = { .seq = FORK, .net = 10 }, entry = { .seq = FORK + 1, .net = 10 + counted(boot) };
    cell_ref cell = CELL_REF_NONE;
    assert_ok(incarnations_extend(replicas_history(f->replicas, B), FORK, boot));
    assert_ok(keyspace_merge_with_images(f->keyspace, B, hash_of(f, name), name, &entry, &older, 1, &cell));
}

static void begin(struct fixture *f)
{
    assert_ok(fixture_new(1, f));
    assert_ok(incarnations_extend(replicas_history(f->replicas, B), 0, C));
    incarnations_set_finalized(replicas_history(f->replicas, B), 1);
    join(f, B, "visits", FORK, 10);
}

static void give_way(struct fixture *f, enum boot_number boot)
{
    const uint32_t part = part_of(f, boot);
    assert_ok(keyspace_reassign(f->keyspace, B, FORK, part));
    assert_ok(replicas_reassign_last(f->replicas, B, part));
}

/* A's entry, as it leaves that node. */
static struct buffer deletion(void)
{
    struct fixture f;
    struct commit c = { .number = 1, .seq_first = 1 };
    const struct bytes name = bytes_of_text("visits");
    const struct change change = { .kind = CHANGE_DELETE };
    const struct block_header head = { .kind = BLOCK_DELTA, .replica = fixture_id(A), .incarnation_id = 1 };
    struct changed changed;
    begin(&f);
    hear(&f, X);
    keyspace_set_own(f.keyspace, A);
    assert_ok(keyspace_change(f.keyspace, hash_of(&f, name), name, &change, &changed));
    assert_int_equal(changed.before.value, 13);
    block_begin(&c.block, &c.out, &head);
    assert_ok(commit_take_again(&f, &c));
    const struct buffer out = c.out;
    c.out = (struct buffer){ 0 };
    commit_publish(&f, &c);
    assert_false(get(&f, "visits").exists);
    fixture_release(&f);
    return out;
}

static void join_block(struct fixture *f, const struct buffer *block)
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
    const struct block_header head = { .kind = BLOCK_DELTA, .replica = fixture_id(A), .incarnation_id = 1 };
    struct buffer out = { 0 };
    struct block_writer w;
    block_begin(&w, &out, &head);
    assert_true(keyspace_put_entry(f->keyspace, 1, A, 1, &w));
    block_end(&w, 1);
    assert_ok(buffer_end(&out));
    assert_true(bytes_equal(buffer_view(&out), buffer_view(block)));
    buffer_release(&out);
}

static void assert_shows(struct fixture *f, int64_t value)
{
    assert_int_equal(get(f, "visits").value, value);
    assert_int_equal(get(f, "visits").exists, value != 0);
}

/* One holder: it has heard of boot `held`, C: of none, and hears of the deletion before event `when`. */
static void story(const struct buffer *block, enum boot_number held, bool x_goes, bool y_goes, int when)
{
    struct fixture f;
    const enum boot_number other = held == X ? Y : X;
    const bool held_goes = held == X ? x_goes : y_goes, other_goes = held == X ? y_goes : x_goes;
    begin(&f);
    if (when == 0) join_block(&f, block);
    if (when == 0) assert_shows(&f, 0);
    if (held != C) hear(&f, held);
    if (when == 1) join_block(&f, block);
    if (when < 2) assert_shows(&f, held == Y ? 4 : 0);
    if (held != C && held_goes) give_way(&f, held);
    if (when == 2) join_block(&f, block);
    if (when < 3) assert_shows(&f, held == Y ? 4 : 0);
    if (held != C && other_goes) join(&f, part_of(&f, other), "visits", FORK + 1, counted(other));
    if (held != C && !other_goes) hear(&f, other);
    if (held == C && x_goes) join(&f, part_of(&f, X), "visits", FORK + 1, counted(X));
    if (held == C && y_goes) join(&f, part_of(&f, Y), "visits", FORK + 1, counted(Y));
    if (held == C && !(x_goes && y_goes)) hear(&f, x_goes ? Y : X);
    if (when == 3) join_block(&f, block);
    assert_shows(&f, 4);
    assert_sends(&f, block);
    fixture_release(&f);
}

static void test_a_reset_clears_what_it_saw_whichever_boot_gives_way(void **state)
{
    (void)state;
    struct buffer block = deletion();
    for (enum boot_number held = C; held <= Y; held++) {
        for (int when = 0; when < 4; when++) {
            story(&block, held, true, false, when);
            story(&block, held, false, true, when);
            story(&block, held, true, true, when);
        }
    }
    buffer_release(&block);
}

/* B's disk went back to the middle of boot X: seq 6 is on both sides. A has seen seq 7 of X, which nobody has any more.
 * That alone tells that Y went on from an older state, whether it was heard of first or A's reset was. Y gives way, and
 * X goes on here as well. */
static void fork_in_the_middle(bool is_reset_first)
{
    struct fixture f;
    uint64_t fork;
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    const struct replica_baseline items[] = { { .replica = B, .baseline = { FORK + 2, 23 } },
                                              { .replica = B, .incarnation_id = X, .baseline = { FORK + 1, 10 } } };
    begin(&f);
    hear(&f, X);
    assert_non_null(x);
    assert_ok(baseline_list_add(&x->baselines, items, 2));
    if (!is_reset_first) assert_ok(incarnations_extend(replicas_history(f.replicas, B), FORK + 1, Y));
    assert_ok(try_join(&f, A, "visits", 1, 0, x));
    if (is_reset_first) {
        assert_int_equal(replicas_take_divergence(f.replicas, &fork), REPLICA_NONE);
        assert_ok(incarnations_extend(replicas_history(f.replicas, B), FORK + 1, Y));
        assert_ok(keyspace_resolve_provenance(f.keyspace));
    }
    assert_int_equal(replicas_take_divergence(f.replicas, &fork), B);
    assert_int_equal(fork, FORK + 1);
    assert_int_equal(replicas_take_divergence(f.replicas, &fork), REPLICA_NONE);
    const uint32_t part = part_of(&f, Y);
    assert_ok(keyspace_reassign(f.keyspace, B, FORK + 1, part));
    assert_ok(replicas_reassign_last(f.replicas, B, part));
    assert_int_equal(get(&f, "visits").value, 0);
    fixture_release(&f);
}

/* A node that was away long hears of boots that nobody remembers. X may have gone on in them. */
static void forgotten_boots_prove_nothing(void)
{
    struct fixture f;
    uint64_t fork;
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    const struct replica_baseline items[] = { { .replica = B, .baseline = { FORK + 4, 23 } },
                                              { .replica = B, .incarnation_id = X, .baseline = { FORK + 1, 10 } } };
    begin(&f);
    hear(&f, X);
    assert_non_null(x);
    assert_ok(baseline_list_add(&x->baselines, items, 2));
    assert_ok(try_join(&f, A, "visits", 1, 0, x));
    assert_ok(incarnations_extend(replicas_history(f.replicas, B), FORK + 1, 0));
    assert_ok(keyspace_resolve_provenance(f.keyspace));
    assert_int_equal(replicas_take_divergence(f.replicas, &fork), REPLICA_NONE);
    assert_ok(incarnations_extend(replicas_history(f.replicas, B), FORK + 3, Y));
    assert_ok(keyspace_resolve_provenance(f.keyspace));
    assert_int_equal(replicas_take_divergence(f.replicas, &fork), REPLICA_NONE);
    fixture_release(&f);
}

static void test_who_listens_is_told_what_a_split_changes(void **state)
{
    (void)state;
    struct fixture f;
    uint64_t fork;
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    const struct replica_baseline items[] = { { .replica = B, .baseline = { FORK + 2, 23 } },
                                              { .replica = B, .incarnation_id = X, .baseline = { FORK + 1, 10 } } };
    begin(&f);
    assert_ok(feed_start(keyspace_feed(f.keyspace)));
    hear(&f, X);
    assert_non_null(x);
    assert_ok(baseline_list_add(&x->baselines, items, 2));
    assert_ok(incarnations_extend(replicas_history(f.replicas, B), FORK + 1, Y));
    assert_ok(try_join(&f, A, "visits", 1, 0, x));
    const int64_t before = get(&f, "visits").value;
    const uint64_t last = feed_last(keyspace_feed(f.keyspace));
    assert_int_equal(replicas_take_divergence(f.replicas, &fork), B);
    const uint32_t part = part_of(&f, Y);
    assert_ok(keyspace_reassign(f.keyspace, B, FORK + 1, part));
    assert_ok(replicas_reassign_last(f.replicas, B, part));
    const int64_t after = get(&f, "visits").value;
    assert_true(before != after && feed_last(keyspace_feed(f.keyspace)) > last);
    fixture_release(&f);
}

static void test_a_reset_that_saw_more_of_a_boot_than_there_is_proves_a_fork(void **state)
{
    (void)state;
    forgotten_boots_prove_nothing();
    fork_in_the_middle(false);
    fork_in_the_middle(true);
}

/* X is firm where A is, so A's base has no steps of it any more. B, in boot Y, hears of it before anybody has told it
 * that its disk was copied: what it writes must not say that Y's increments are cleared. */
static void take_over_nothing(const struct replica_baseline *items, uint32_t count)
{
    struct fixture f;
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    assert_non_null(x);
    begin(&f);
    keyspace_set_own(f.keyspace, B);
    assert_ok(incarnations_extend(replicas_history(f.replicas, B), FORK, Y));
    f.seq = FORK;
    add(&f, "visits", 3);
    commit_all(&f);
    assert_ok(baseline_list_add(&x->baselines, items, count));
    assert_ok(try_join(&f, A, "visits", 1, 0, x));
    add(&f, "visits", 1);
    commit_all(&f);
    const uint32_t part = part_of(&f, Y);
    assert_ok(keyspace_reassign(f.keyspace, B, FORK, part));
    assert_ok(replicas_reassign_last(f.replicas, B, part));
    keyspace_set_own(f.keyspace, part);
    assert_shows(&f, 4);
    fixture_release(&f);
}

static void test_an_owner_takes_over_nothing_of_another_history(void **state)
{
    (void)state;
    const struct replica_baseline seen = { .replica = B, .baseline = { FORK + 1, 13 } };
    take_over_nothing(&seen, 1);
    /* After X another boot went on there, which is still loose. */
    const struct replica_baseline items[] = { { .replica = B, .baseline = { FORK + 2, 20 } },
                                              { .replica = B, .incarnation_id = Z, .baseline = { FORK + 2, 13 } } };
    take_over_nothing(items, 2);
}

/* Boot X was another process's, which went on from the middle of Y. B has nothing of it, and lacks nothing of its own
 * either: what the reset saw of it ends where X began. */
static void test_an_owner_is_never_behind_its_own_share(void **state)
{
    (void)state;
    struct fixture f;
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    const struct replica_baseline items[] = { { .replica = B, .baseline = { FORK + 2, 17 } },
                                              { .replica = B, .incarnation_id = Y, .baseline = { FORK + 1, 10 } },
                                              { .replica = B, .incarnation_id = X, .baseline = { FORK + 2, 14 } } };
    begin(&f);
    keyspace_set_own(f.keyspace, B);
    assert_ok(incarnations_extend(replicas_history(f.replicas, B), FORK, Y));
    f.seq = FORK;
    add(&f, "visits", 4);
    commit_all(&f);
    add(&f, "others", 1);
    commit_all(&f);
    replicas_raise_known(f.replicas, B, f.seq, Y);
    replicas_raise_durable(f.replicas, B, f.seq);
    assert_non_null(x);
    assert_ok(baseline_list_add(&x->baselines, items, 3));
    assert_ok(try_join(&f, A, "visits", 1, 0, x));
    assert_shows(&f, 0);
    struct gc_pass tidying = { .cells_max = 10 };
    assert_ok(keyspace_collect(f.keyspace, &tidying)); /* it says the same of its share */
    add(&f, "visits", 1);
    commit_all(&f);
    assert_shows(&f, 1);
    fixture_release(&f);
}

/* It is the next one to reset the counter, under whose own name what was split off is seen. */
static void test_who_had_seen_a_part_resets_again(void **state)
{
    (void)state;
    struct fixture f;
    const struct bytes name = bytes_of_text("visits");
    struct changed changed;
    begin(&f);
    hear(&f, X);
    assert_ok(
        keyspace_change(f.keyspace, hash_of(&f, name), name, &(struct change){ .kind = CHANGE_DELETE }, &changed));
    commit_all(&f);
    give_way(&f, X);
    assert_shows(&f, 0);
    hear(&f, Y);
    assert_shows(&f, 4);
    assert_ok(
        keyspace_change(f.keyspace, hash_of(&f, name), name, &(struct change){ .kind = CHANGE_DELETE }, &changed));
    commit_all(&f);
    assert_shows(&f, 0);
    join(&f, part_of(&f, X), "visits", FORK + 2, 3 + 20);
    assert_shows(&f, 20);
    fixture_release(&f);
}

/* What was seen and is not committed yet is split as well. */
static void test_a_pending_reset_knows_of_the_split(void **state)
{
    (void)state;
    struct fixture f;
    const struct bytes name = bytes_of_text("visits");
    struct changed changed;
    begin(&f);
    hear(&f, X);
    assert_ok(
        keyspace_change(f.keyspace, hash_of(&f, name), name, &(struct change){ .kind = CHANGE_DELETE }, &changed));
    give_way(&f, X);
    assert_shows(&f, 0);
    hear(&f, Y);
    assert_shows(&f, 4);
    commit_all(&f);
    assert_shows(&f, 4);
    fixture_release(&f);
}

static void count_bases(void *context, const struct visit *visit)
{
    uint32_t *count = context;
    for (uint32_t i = 0; i < visit->count; i++) {
        if (visit->entries[i].entry.extras) *count += visit->entries[i].entry.extras->baselines.count;
    }
}

static uint32_t bases_and_steps(struct fixture *f)
{
    uint32_t count = 0;
    struct walk walk = { 0 };
    while (keyspace_walk(f->keyspace, &walk, 10, count_bases, &count)) continue;
    return count;
}

static void test_steps_go_when_their_boot_is_firm(void **state)
{
    (void)state;
    struct fixture f;
    struct buffer block = deletion();
    begin(&f);
    hear(&f, X);
    join_block(&f, &block);
    const uint32_t before = bases_and_steps(&f);
    assert_ok(keyspace_resolve_provenance(f.keyspace));
    assert_int_equal(bases_and_steps(&f), before);
    incarnations_set_finalized(replicas_history(f.replicas, B), FORK + 1);
    assert_ok(keyspace_resolve_provenance(f.keyspace));
    assert_int_equal(bases_and_steps(&f), before - 1);
    assert_shows(&f, 0);
    buffer_release(&block);
    fixture_release(&f);
}

static void test_a_step_has_an_id_of_its_own_behind_that_of_its_base(void **state)
{
    (void)state;
    struct id128 id = { { 1, 2, 3, 4, 5, 6, 0xff, 0xff, 9 } };
    const struct id128 step = provenance_item_id(&id, 0x0807060504030201);
    const struct id128 expected = { { 1, 2, 3, 4, 5, 7, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8 } };
    assert_true(id128_equal(&step, &expected));
    assert_true(provenance_item_incarnation(&id, &step) == 0x0807060504030201);
    assert_true(provenance_item_incarnation(&id, &id) == 0);
    assert_true(provenance_item_incarnation(&step, &id) == 0);
}

static void test_a_split_keeps_the_unit_of_each_part(void **state)
{
    (void)state;
    struct fixture f;
    const struct bytes name = bytes_of_text("visits");
    struct part parts[] = { { .seq = FORK, .net = 10 },
                            { .seq = FORK + 1, .net = 10 + DECIMAL_ONE / 4, .is_decimal = true } };
    const struct extras x = { .add_seq = FORK + 2, .after = true, .parts = { parts, 2 }, .is_decimal = true };
    struct entry older = { .seq = FORK, .net = 10 }, entry = { .seq = FORK + 2, .net = 10 + DECIMAL_ONE };
    cell_ref cell = CELL_REF_NONE;
    begin(&f);
    assert_ok(extras_copy(&x, &entry.extras));
    assert_ok(incarnations_extend(replicas_history(f.replicas, B), FORK, X));
    assert_ok(keyspace_merge_with_images(f.keyspace, B, hash_of(&f, name), name, &entry, &older, 1, &cell));
    assert_int_equal(get(&f, "visits").value, 11);
    give_way(&f, X);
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
    join(&f, B, "visits", FORK + 1, 10 + counted(X));
    join_block(&f, &block);
    assert_shows(&f, 3);
    hear(&f, X);
    assert_shows(&f, 0);
    buffer_release(&block);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_reset_clears_what_it_saw_whichever_boot_gives_way),
        cmocka_unit_test(test_who_listens_is_told_what_a_split_changes),
        cmocka_unit_test(test_a_reset_that_saw_more_of_a_boot_than_there_is_proves_a_fork),
        cmocka_unit_test(test_an_owner_takes_over_nothing_of_another_history),
        cmocka_unit_test(test_an_owner_is_never_behind_its_own_share),
        cmocka_unit_test(test_who_had_seen_a_part_resets_again),
        cmocka_unit_test(test_a_pending_reset_knows_of_the_split),
        cmocka_unit_test(test_steps_go_when_their_boot_is_firm),
        cmocka_unit_test(test_a_step_has_an_id_of_its_own_behind_that_of_its_base),
        cmocka_unit_test(test_a_split_keeps_the_unit_of_each_part),
        cmocka_unit_test(test_an_owner_ignores_a_baseline_for_more_than_it_has_written),
        cmocka_unit_test(test_an_entry_that_is_known_already_can_name_the_incarnation_of_a_baseline),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
