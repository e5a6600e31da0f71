/* SPDX-License-Identifier: Apache-2.0 */
/* What garbage collection removes from an entry, and what it waits for. */
#include "test/unit/crdt/counter_fixture.h"

#include "crdt/gc/receiver.h"
#include "crdt/gc/rules.h"

static const uint64_t all_stable[ENTRY_COUNT + 1] = { 0, UINT64_MAX, UINT64_MAX, UINT64_MAX };

/* Every member has everything, and has reported all that it did before past_ms. */
static struct watermarks delivered_to(uint64_t past_ms)
{
    return (struct watermarks){
        .replicated = all_stable, .count = ENTRY_COUNT + 1, .stable = UINT64_MAX, .delivered_ms = past_ms
    };
}

/* One pass by one owner, which must not change a read. */
static struct gc_plan collect_as(struct counter *c, uint32_t replica, enum gc_role role, uint64_t now_ms,
                                 struct watermarks marks)
{
    struct entry *own = entry_of(c, replica);
    if (own->seq == 0) return (struct gc_plan){ 0 };
    const struct evaluation before = read_at(c, now_ms);
    const struct lifetime l = lifetime_at(c, now_ms);
    const struct gc_subject subject = { c->replicas, view_of(c), role, &l, .marks = &marks };
    const struct gc_plan plan = gc_plan(&subject, ENTRY_COUNT - 1);
    if (plan.verdict != GC_REWRITE) return plan;
    assert_ok(gc_rewrite(&subject, &plan, own->seq + 1));
    entry_seal(own, own->seq, own->seq);
    const struct evaluation after = read_at(c, now_ms);
    assert_true(after.value == before.value);
    assert_int_equal(after.survey.last_end_ms, before.survey.last_end_ms);
    return plan;
}

static struct gc_plan collect(struct counter *c, uint32_t replica, uint64_t now_ms, struct watermarks marks)
{
    return collect_as(c, replica, GC_HOLDS_DATA, now_ms, marks);
}

/* Until no owner has anything to do. */
static void collect_all(struct counter *c, uint64_t now_ms, struct watermarks marks)
{
    for (uint32_t pass = 0, idle = 0; idle < ENTRY_COUNT; pass++) {
        assert_true(pass < 10 * ENTRY_COUNT);
        idle = collect(c, A + pass % ENTRY_COUNT, now_ms, marks).verdict == GC_REWRITE ? 0 : idle + 1;
    }
}

static bool is_collected(struct counter *c)
{
    return gc_has_only_tombstones(c->entries, ENTRY_COUNT);
}

/* A and B count in a generation that A makes expire at 100. */
static void one_window(struct counter *c)
{
    add(c, A, born_at(10), 5);
    add(c, B, born_at(10), 7);
    expire(c, A, born_at(10), 11, 100);
}

static void test_a_live_counter_needs_no_collection(void **state)
{
    struct counter *c = *state;
    one_window(c);
    add(c, C, born_at(10), 1);
    const struct gc_plan plan = collect(c, A, 99, delivered_to(99));
    assert_int_equal(plan.verdict, GC_DONE);
    assert_true(gc_is_idle(view_of(c)));
    set_nx(c, A, 12, 1);
    set_nx(c, B, 13, 1);
    assert_false(gc_is_idle(view_of(c)));
}

static void test_an_ended_part_stays_while_an_extension_may_be_in_transit(void **state)
{
    struct counter *c = *state;
    one_window(c);
    const struct gc_plan plan = collect(c, B, 200, delivered_to(99));
    assert_true(plan.verdict == GC_WAITS);
    assert_int_equal(plan.until_ms, 100);
    collect_all(c, 200, delivered_to(99));
    edit(c, C)->ttls.current = ttl_of(born_at(10), 99, 300);
    assert_value(c, 200, 12);
}

static void test_the_ttl_record_goes_after_all_parts(void **state)
{
    struct counter *c = *state;
    one_window(c);
    assert_false(collect(c, A, 100, delivered_to(100)).removals & GC_TTL_RECORD);
    assert_true(extras_have_ttl(entry_of(c, A)->extras));
    assert_true(collect(c, B, 100, delivered_to(100)).removals & GC_ALL_INCREMENTS);
    struct watermarks unstable = delivered_to(100);
    unstable.stable = 0;
    assert_false(collect(c, A, 100, unstable).verdict == GC_REWRITE);
    assert_true(collect(c, A, 100, delivered_to(100)).removals & GC_TTL_RECORD);
    assert_true(is_collected(c));
}

/* B starts a generation after each step of A's GC. A member that lacks that step must not apply the old TTL to it. */
static void expect_no_inherited_ttl(struct counter *c, enum gc_role role, uint64_t now_ms)
{
    for (uint32_t step = 0; extras_have_ttl(entry_of(c, A)->extras); step++) {
        assert_true(step < 2);
        struct extras earlier = { .ttls = entry_of(c, A)->extras->ttls };
        const struct replica_entry stale = { A, { .seq = 1, .extras = &earlier } };
        const struct lifetime lagging = { .holders = &stale, .holders_count = 1 };
        struct watermarks unstable = delivered_to(now_ms);
        unstable.stable = entry_of(c, A)->seq - 1;
        assert_false(collect_as(c, A, role, now_ms, unstable).removals & GC_TTL_RECORD);
        assert_true(collect_as(c, A, role, now_ms, delivered_to(now_ms)).removals & GC_TTL_RECORD);
        const struct lifetime l = lifetime_at(c, now_ms);
        assert_int_equal(lifetime_end_ms(&lagging, lifetime_start(&l, now_ms * 1000)), EXPIRY_NEVER);
    }
    assert_true(is_collected(c));
}

static void test_a_new_counter_does_not_inherit_the_collected_ttl_of_a_deleted_one(void **state)
{
    struct counter *c = *state;
    add(c, A, born_at(10), 5);
    expire(c, A, born_at(10), 11, 100);
    del(c, A, SEES_ALL, 20);
    expect_no_inherited_ttl(c, GC_HOLDS_DATA, 50);
}

static void test_a_new_collection_does_not_inherit_a_collected_ttl_that_was_shortened(void **state)
{
    struct counter *c = *state;
    expire(c, A, born_at(10), 11, 100);
    expire(c, B, born_at(10), 12, 20);
    (void)collect_as(c, B, GC_HEAD_NOT_IN_USE, 50, delivered_to(50));
    expect_no_inherited_ttl(c, GC_HEAD_NOT_IN_USE, 50);
}

static void test_a_cancelled_ttl_stays_for_an_excused_member_that_may_have_the_running_one(void **state)
{
    struct counter *c = *state;
    struct watermarks marks = delivered_to(50);
    expire(c, A, born_at(10), 11, 100);
    (void)collect(c, A, 50, marks);
    marks.contact_ms = 50;
    collect_all(c, 200, marks);
    assert_true(ttl_is_cancelled(&entry_of(c, A)->extras->ttls.current));
}

/* B was no member when A cancelled the TTL, and has written to the generation that began with it. */
static void test_a_cancelled_ttl_does_not_end_the_increments_of_a_returning_node(void **state)
{
    struct counter *c = *state;
    const uint64_t now_ms = 50;
    expire(c, A, born_at(10), 11, 100);
    (void)collect(c, A, now_ms, delivered_to(now_ms));
    const struct ttl cancelled = entry_of(c, A)->extras->ttls.current;
    assert_true(ttl_is_cancelled(&cancelled));
    add(c, B, cancelled.since, 7);
    (void)collect(c, B, now_ms, delivered_to(now_ms));
    assert_value(c, now_ms, 7);
}

static void test_final_parts_go_and_live_ones_stay(void **state)
{
    struct counter *c = *state;
    one_window(c);
    add(c, B, born_at(150), 2);
    collect_all(c, 200, delivered_to(200));
    assert_int_equal(entry_of(c, B)->extras->parts.count, 0);
    assert_value(c, 200, 2);
}

static void test_an_excused_member_keeps_only_generations_that_it_may_have_seen(void **state)
{
    struct counter *c = *state;
    one_window(c);
    add(c, A, born_at(150), 200);
    expire(c, A, born_at(150), 151, 250);
    struct watermarks marks = delivered_to(300);
    marks.contact_ms = 50;
    collect_all(c, 300, marks);
    edit(c, C)->ttls.current = ttl_of(born_at(10), 299, 400);
    assert_value(c, 300, 12);
}

static void test_an_expired_value_hides_an_older_one_until_that_has_gone(void **state)
{
    struct counter *c = *state;
    set(c, B, SEES_OWN, 1, 100);
    set(c, A, SEES_OWN, 10, 7);
    expire(c, A, born_at(10), 11, 100);
    const struct gc_plan plan = collect(c, A, 100, delivered_to(100));
    assert_true((plan.removals & (GC_VALUE | GC_TIMESTAMP)) == GC_VALUE);
    collect_all(c, 100, delivered_to(100));
    assert_true(is_collected(c));
}

static void test_a_baseline_stays_until_all_members_have_its_target_cleared(void **state)
{
    struct counter *c = *state;
    add(c, B, born_at(1), 7);
    del(c, A, SEES_ALL, 2);
    const uint64_t stable[ENTRY_COUNT + 1] = { [A] = 1, [B] = 1 };
    collect_all(c, 3, (struct watermarks){ .replicated = stable, .count = ENTRY_COUNT + 1 });
    assert_true(entry_is_tombstone(entry_of(c, B)));
    assert_int_equal(entry_of(c, A)->extras->baselines.count, 1);
    collect_all(c, 3, delivered_to(3));
    assert_true(is_collected(c));
}

static void test_a_baseline_for_a_reassigned_incarnation_is_collected(void **state)
{
    struct counter *c = *state;
    add(c, C, born_at(1), 7);
    del(c, A, SEES_ALL, 2);
    /* When A saw the increment, it was B's. */
    struct baseline_list *baselines = &entry_of(c, A)->extras->baselines;
    baselines->items[0].replica = B;
    assert_ok(baseline_list_add(baselines,
                                &(struct replica_baseline){ .replica = B, .incarnation_id = 9, .baseline.seq = 1 }, 1));
    baselines->items[1].resolved = C;
    baselines->has_divergent = true;
    collect_all(c, 3, delivered_to(3));
    assert_true(is_collected(c));
}

static struct watermarks excused_at(uint32_t ms)
{
    struct watermarks marks = delivered_to(100);
    marks.contact_ms = 1;
    marks.grace_ms = ms - 1;
    return marks;
}

static void test_a_deletion_from_before_an_excusal_is_kept_with_its_baselines(void **state)
{
    struct counter *c = *state;
    add(c, B, born_at(1), 7);
    del(c, A, SEES_ALL, 20);
    collect_all(c, 100, excused_at(21));
    assert_true(entry_is_tombstone(entry_of(c, B)));
    assert_int_equal(entry_of(c, A)->extras->baselines.count, 1);
    assert_true(extras_have_assignment(entry_of(c, A)->extras));
    assert_true(collect(c, A, 100, excused_at(21)).verdict == GC_AWAITS_MEMBER);
    collect_all(c, 100, excused_at(20));
    assert_true(is_collected(c));
}

/* C learns that A's entry was collected. Returns whether it has copied a reset. */
static bool lose_entry_of_a(struct counter *c)
{
    const struct counter_view removal = { &(struct replica_entry){ .replica = A }, 1 };
    struct entry *own = entry_of(c, C);
    const bool loses = gc_loses_needed_reset(c->replicas, view_of(c), C, removal);
    if (loses) {
        assert_ok(entry_renew(own, C, own->seq + 1));
        assert_ok(gc_copy_needed_resets(c->replicas, view_of(c), removal));
    }
    struct entry *lost = entry_of(c, A);
    extras_free(lost->extras);
    *lost = (struct entry){ 0 };
    return loses;
}

static void test_a_lost_baseline_is_copied(void **state)
{
    struct counter *c = *state;
    add(c, B, born_at(1), 7);
    del(c, A, SEES_ALL, 20);
    add(c, B, born_at(30), 2);
    add(c, C, born_at(30), 100);
    assert_true(lose_entry_of_a(c));
    assert_value(c, 50, 102);
}

static void test_a_baseline_that_its_target_has_recorded_is_not_copied(void **state)
{
    struct counter *c = *state;
    add(c, B, born_at(1), 7);
    del(c, A, SEES_ALL, 20);
    (void)collect(c, B, 100, delivered_to(100));
    assert_false(lose_entry_of_a(c));
}

static void test_a_copied_reset_hides_an_old_value_and_spares_a_later_one(void **state)
{
    struct counter *c = *state;
    set(c, B, SEES_OWN, 1, 100);
    del(c, A, SEES_OWN, 10);
    set_nx(c, C, 20, 7);
    assert_true(lose_entry_of_a(c));
    assert_value(c, 50, 7);
}

static void test_a_lost_reset_still_hides_the_own_value(void **state)
{
    struct counter *c = *state;
    set_nx(c, C, 1, 7);
    set_nx(c, B, 2, 8);
    del(c, A, SEES_OWN, 10);
    assert_true(lose_entry_of_a(c));
    const struct evaluation e = read_at(c, 50);
    assert_false(survey_has_live(&e.survey));
    collect_all(c, 100, delivered_to(100));
    assert_true(is_collected(c));
}

static void test_a_head_keeps_its_record_while_the_collection_has_members(void **state)
{
    struct counter *c = *state;
    expire(c, A, born_at(10), 11, 100);
    assert_false(collect_as(c, A, GC_HEAD_IN_USE, 200, delivered_to(200)).removals & GC_TTL_RECORD);
    assert_true(collect_as(c, A, GC_HEAD_NOT_IN_USE, 200, delivered_to(200)).removals & GC_TTL_RECORD);
    assert_true(is_collected(c));
}

static void test_tombstones_are_dropped_once_replicated_and_stable(void **state)
{
    struct counter *c = *state;
    struct watermarks marks = delivered_to(100);
    one_window(c);
    assert_false(gc_may_drop_counter(view_of(c), A, &marks));
    collect_all(c, 100, marks);
    assert_true(gc_may_drop_counter(view_of(c), A, &marks));
    marks.stable = entry_of(c, A)->seq - 1;
    assert_false(gc_may_drop_counter(view_of(c), A, &marks));
    assert_true(gc_may_drop_entry(view_of(c), ENTRY_COUNT - 1, B, &marks));
    assert_false(gc_may_drop_entry(view_of(c), ENTRY_COUNT - 1, B, &(struct watermarks){ 0 }));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        counter_test(test_a_live_counter_needs_no_collection),
        counter_test(test_an_ended_part_stays_while_an_extension_may_be_in_transit),
        counter_test(test_the_ttl_record_goes_after_all_parts),
        counter_test(test_a_new_counter_does_not_inherit_the_collected_ttl_of_a_deleted_one),
        counter_test(test_a_new_collection_does_not_inherit_a_collected_ttl_that_was_shortened),
        counter_test(test_a_cancelled_ttl_stays_for_an_excused_member_that_may_have_the_running_one),
        counter_test(test_a_cancelled_ttl_does_not_end_the_increments_of_a_returning_node),
        counter_test(test_final_parts_go_and_live_ones_stay),
        counter_test(test_an_excused_member_keeps_only_generations_that_it_may_have_seen),
        counter_test(test_an_expired_value_hides_an_older_one_until_that_has_gone),
        counter_test(test_a_baseline_stays_until_all_members_have_its_target_cleared),
        counter_test(test_a_baseline_for_a_reassigned_incarnation_is_collected),
        counter_test(test_a_deletion_from_before_an_excusal_is_kept_with_its_baselines),
        counter_test(test_a_lost_baseline_is_copied),
        counter_test(test_a_baseline_that_its_target_has_recorded_is_not_copied),
        counter_test(test_a_copied_reset_hides_an_old_value_and_spares_a_later_one),
        counter_test(test_a_lost_reset_still_hides_the_own_value),
        counter_test(test_a_head_keeps_its_record_while_the_collection_has_members),
        counter_test(test_tombstones_are_dropped_once_replicated_and_stable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
