/* SPDX-License-Identifier: Apache-2.0 */
/* Whatever valid entries a node merges, everything that it derives from them can be written to a block and read back:
 * after reassignments, GC, copied resets and its own writes. The node starts as B. The replicas A and B each have a
 * finalized incarnation, and a provisional one from FORK on. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "base/random.h"
#include "crdt/block_format.h"
#include "keyspace/change.h"
#include "keyspace/gc/collect.h"

#define KEY "visits"
#define FORK 5u
#define SEEDS 3000u
#define STEPS 40u

enum replica { A = 1, B, C, D, NEW_A, NEW_B, REPLICA_END };
enum incarnation_id { FINALIZED = 7, PROVISIONAL, UNKNOWN };

struct world {
    struct fixture f;
    uint32_t own;
    struct random random;
    uint64_t seqs[REPLICA_END]; /* of the last random entry */
};

static void check_counter(void *context, const struct visit *visit)
{
    const struct replicas *replicas = context;
    for (const struct replica_entry *writer = visit->entries; writer < visit->entries + visit->count; writer++) {
        const struct block_header header = { .kind = BLOCK_SNAPSHOT,
                                             .replica = *replicas_id(replicas, writer->replica) };
        struct entry images[BEFORE_IMAGES_MAX];
        const uint32_t count = visit_before_images(visit, writer, images);
        struct buffer out = { 0 };
        struct block_writer block;
        block_begin(&block, &out, &header);
        block_put_with_images(&block, replicas, visit->name, &writer->entry, images, count);
        block_end(&block, writer->entry.seq);
        assert_ok(block_check(buffer_view(&out)));
        buffer_release(&out);
    }
}

/* Commits, and checks both that block and the blocks of a snapshot. */
static void commit_and_check(struct world *w)
{
    struct fixture *f = &w->f;
    struct commit c = { .number = f->commit + 1, .seq_first = f->seq + 1 };
    const struct block_header header = { .kind = BLOCK_DELTA,
                                         .replica = *replicas_id(f->replicas, w->own),
                                         .from = f->seq };
    block_begin(&c.block, &c.out, &header);
    assert_ok(commit_take_again(f, &c));
    assert_ok(block_check(buffer_view(&c.out)));
    commit_publish(f, &c);
    replicas_raise_known(f->replicas, w->own, f->seq, PROVISIONAL);
    struct walk walk = { 0 };
    while (keyspace_walk(f->keyspace, &walk, 10, check_counter, f->replicas)) continue;
}

static void continue_as(struct world *w, uint32_t own)
{
    w->own = own;
    w->f.seq = replicas_version(w->f.replicas, own)->known;
    keyspace_set_own(w->f.keyspace, own);
}

/* B has counted 10 before the fork. */
static void begin(struct world *w)
{
    *w = (struct world){ .seqs[A] = FORK };
    assert_ok(fixture_new(1, &w->f));
    for (uint32_t replica = A, index; replica <= B; replica++) {
        struct incarnation_history *history = replicas_history(w->f.replicas, replica);
        assert_ok(incarnations_extend(history, 0, FINALIZED));
        incarnations_set_finalized(history, 1);
        assert_ok(incarnations_extend(history, FORK, PROVISIONAL));
        const struct id128 id = incarnations_reassigned_id(replicas_id(w->f.replicas, replica), PROVISIONAL);
        assert_ok(replicas_intern(w->f.replicas, &id, &index));
        assert_int_equal(index, replica == A ? NEW_A : NEW_B);
    }
    merge(&w->f, B, KEY, FORK, 10);
    replicas_raise_known(w->f.replicas, B, FORK, FINALIZED);
    continue_as(w, B);
    keyspace_end_recovery(w->f.keyspace);
}

static bool is_reassigned(const struct world *w, uint32_t replica)
{
    return replicas_history(w->f.replicas, replica)->count == 1;
}

static void reassign(struct world *w, uint32_t replica)
{
    const uint32_t to = replica == A ? NEW_A : NEW_B;
    if (is_reassigned(w, replica)) return;
    if (replica == w->own) commit_and_check(w);
    assert_ok(keyspace_reassign(w->f.keyspace, replica, FORK, to));
    assert_ok(replicas_reassign_last(w->f.replicas, replica, to));
    if (replica == w->own) continue_as(w, to);
}

static enum err try_change(struct world *w, struct change change)
{
    const struct bytes name = bytes_of_text(KEY);
    struct changed changed;
    change.lower = INT64_MIN;
    change.upper = INT64_MAX;
    return keyspace_change(w->f.keyspace, hash_of(&w->f, name), name, &change, &changed);
}

static void collect(struct world *w)
{
    assert_ok(keyspace_collect(w->f.keyspace, &(struct gc_pass){ .round = w->f.commit + 1, .cells_max = 10 }));
}

static void merge_reset(struct world *w, uint32_t replica, uint64_t seq, const struct replica_baseline *items,
                        uint32_t count)
{
    struct extras *x = mem_alloc_zero(1, sizeof *x);
    assert_non_null(x);
    assert_ok(baseline_list_add(&x->baselines, items, count));
    assert_ok(try_merge(&w->f, replica, KEY, seq, 0, x));
}

static void end_with_value(struct world *w, int64_t value)
{
    commit_and_check(w);
    assert_int_equal(get(&w->f, KEY).value, value);
    fixture_release(&w->f);
}

/* B adds 3 after the fork, and is reassigned. C has deleted the counter when B was at `observed`. */
static void begin_deleted_before_reassignment(struct world *w, struct baseline observed)
{
    const struct replica_baseline items[] = {
        { .replica = B, .baseline = observed },
        { .replica = B, .incarnation_id = PROVISIONAL, .baseline = { FORK + 1, 10 } },
    };
    begin(w);
    add(&w->f, KEY, 3);
    reassign(w, B);
    merge_reset(w, C, 1, items, 2);
}

static void test_a_copied_reset_may_have_observed_the_own_incarnation(void **state)
{
    (void)state;
    struct world w;
    begin_deleted_before_reassignment(&w, (struct baseline){ FORK + 1, 13 });
    add(&w.f, KEY, 1);
    commit_and_check(&w);
    merge(&w.f, C, KEY, 2, 0); /* C drops its baselines, which this node copies for B's former entry */
    commit_and_check(&w);
    assert_ok(try_change(&w, (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 1000 }));
    end_with_value(&w, 1);
}

static void test_an_owner_ignores_provenance_for_more_than_it_has_written(void **state)
{
    (void)state;
    struct world w;
    begin_deleted_before_reassignment(&w, (struct baseline){ FORK + 9, 50 });
    collect(&w);
    end_with_value(&w, 3);
}

static void test_an_entry_may_have_a_baseline_for_the_replica_that_it_is_reassigned_to(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    merge_reset(&w, A, FORK + 2, &(struct replica_baseline){ .replica = NEW_A, .baseline = { FORK + 1, 4 } }, 1);
    reassign(&w, A);
    end_with_value(&w, 10);
}

static void test_decimal_increments_may_exceed_the_range_of_before_images(void **state)
{
    (void)state;
    struct world w;
    const struct change large = { .kind = CHANGE_ADD, .amount = INT64_MAX - 20, .fraction = 1, .is_decimal = true };
    begin(&w);
    for (int i = 0; i < 100; i++) {
        assert_ok(try_change(&w, large));
        assert_ok(try_change(&w, (struct change){ .kind = CHANGE_SET, .amount = 7 }));
        commit_and_check(&w);
    }
    reassign(&w, B);
    end_with_value(&w, 7);
}

/* Random entries. Each is valid by itself, but they need not stem from one history. */

static uint32_t draw(struct world *w, uint64_t below)
{
    return (uint32_t)random_below(&w->random, below);
}

static int128 draw_net(struct world *w, int128 most)
{
    if (draw(w, 8) > 0) return draw(w, 4);
    return draw(w, 2) ? most : -most;
}

static struct baseline draw_baseline(struct world *w, uint64_t seq_max, int128 net_max)
{
    const uint64_t seq = 1 + draw(w, seq_max);
    return (struct baseline){ seq, draw_net(w, net_max) };
}

static struct baseline_list draw_baselines(struct world *w, uint32_t owner)
{
    struct replica_baseline items[4 * REPLICA_END];
    struct baseline_list list = { .items = items }, copy;
    for (uint32_t replica = A; replica < REPLICA_END; replica++) {
        if (replica == owner || draw(w, 2)) continue;
        const struct baseline observed = draw_baseline(w, 3 * (uint64_t)FORK, NET_MAX);
        items[list.count++] = (struct replica_baseline){ .replica = replica, .baseline = observed };
        for (uint64_t id = FINALIZED; id <= UNKNOWN; id++) {
            const struct baseline origin = draw_baseline(w, observed.seq, NET_MAX / 2);
            if (draw(w, 2) || !provenance_is_valid(origin, observed)) continue;
            items[list.count++] = (struct replica_baseline){ replica, .incarnation_id = id, .baseline = origin };
            list.has_provenance = true;
        }
    }
    baseline_list_sort(&list);
    assert_ok(baseline_list_copy(&list, &copy));
    return copy;
}

static struct entry draw_entry(struct world *w, uint32_t owner, uint64_t seq, int128 net_max)
{
    struct entry entry = { .seq = seq, .net = draw_net(w, net_max), .generation = GENERATION_FIRST };
    if (draw(w, 3) == 0) return entry;
    const struct baseline closed = draw_baseline(w, seq, net_max);
    struct part part = { .generation = GENERATION_FIRST, .seq = closed.seq, .net = closed.net };
    struct extras x = { .add_seq = draw(w, seq + 1) };
    if (draw(w, 2)) x.self_baseline = draw_baseline(w, seq, net_max);
    if (draw(w, 4) == 0) x.parts = (struct part_list){ &part, 1 };
    if (draw(w, 8) == 0) x.legacy = (struct legacy_ttl){ .set = { 1, owner }, .at_ms = EXPIRY_NEVER };
    x.after = extras_have_boundary(&x) && draw(w, 2);
    assert_ok(extras_copy(&x, &entry.extras));
    entry.extras->baselines = draw_baselines(w, owner);
    if (x.legacy.set.time > 0) entry.extras->legacy.observed = draw_baselines(w, owner);
    return entry;
}

static void merge_random_entry(struct world *w)
{
    const struct bytes name = bytes_of_text(KEY);
    const uint32_t owner = A + draw(w, NEW_A);
    if (owner == w->own) return;
    const uint64_t seq = w->seqs[owner] += 1 + draw(w, 3);
    const uint32_t image_count = owner == A ? draw(w, 3) : 0;
    const int128 net_max = image_count > 0 ? NET_MAX / 2 : NET_MAX;
    struct entry entry = draw_entry(w, owner, seq, net_max), images[2];
    for (uint32_t i = 0; i < image_count; i++) images[i] = draw_entry(w, owner, i == 0 ? seq - 1 : FORK - 1, net_max);
    cell_ref cell = CELL_REF_NONE;
    assert_ok(keyspace_merge_with_images(w->f.keyspace, owner, hash_of(&w->f, name), name, &entry, images, image_count,
                                         &cell));
}

static void take_random_step(struct world *w)
{
    static const enum change_kind kinds[] = { CHANGE_ADD, CHANGE_ADD, CHANGE_SET, CHANGE_DELETE, CHANGE_DRAIN };
    const uint32_t step = draw(w, 16);
    if (step < 7) {
        merge_random_entry(w);
    } else if (step < 10) {
        commit_and_check(w);
    } else if (step < 12) {
        collect(w);
    } else if (step < 13) {
        reassign(w, A + draw(w, 2));
    } else {
        const enum err err = try_change(w, (struct change){ .kind = kinds[draw(w, 5)], .amount = 1 });
        assert_true(err == ERR_OK || err == ERR_RANGE);
    }
}

static void test_random_valid_entries_leave_an_encodable_state(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct world w;
        begin(&w);
        random_init(&w.random, seed);
        for (uint32_t i = 0; i < STEPS; i++) take_random_step(&w);
        commit_and_check(&w);
        fixture_release(&w.f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_copied_reset_may_have_observed_the_own_incarnation),
        cmocka_unit_test(test_an_owner_ignores_provenance_for_more_than_it_has_written),
        cmocka_unit_test(test_an_entry_may_have_a_baseline_for_the_replica_that_it_is_reassigned_to),
        cmocka_unit_test(test_decimal_increments_may_exceed_the_range_of_before_images),
        cmocka_unit_test(test_random_valid_entries_leave_an_encodable_state),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
