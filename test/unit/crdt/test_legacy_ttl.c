/* SPDX-License-Identifier: Apache-2.0 */
/* Entries that release 0.3.0 wrote keep their value and expiry, and take new writes. */
#include "test/unit/crdt/counter_fixture.h"

#include "crdt/legacy/legacy_ttl.h"

static void old_add(struct counter *c, uint32_t replica, int64_t delta)
{
    struct entry *own = entry_of(c, replica);
    assert_ok(entry_add(own, own->seq + 1, delta));
}

static void old_set(struct counter *c, uint32_t replica, uint64_t now_ms, int64_t value)
{
    reset(c, replica, SEES_ALL, (struct assignment){ { now_ms * 1000, replica }, true, .value = value });
}

static struct legacy_ttl *old_expire(struct counter *c, uint32_t replica, uint64_t now_ms, uint64_t at_ms)
{
    struct legacy_ttl *ttl = &edit(c, replica)->legacy;
    *ttl = (struct legacy_ttl){ { now_ms * 1000, replica }, .at_ms = at_ms };
    return ttl;
}

/* The TTL's setter saw the replica's entry as it is now. */
static void observe(struct counter *c, struct legacy_ttl *ttl, uint32_t replica)
{
    const struct entry *observed = entry_of(c, replica);
    const struct replica_baseline item = { .replica = replica, .baseline = { observed->seq, observed->net } };
    assert_ok(baseline_list_add(&ttl->observed, &item, 1));
}

static void test_increments_without_a_ttl_are_persistent(void **state)
{
    struct counter *c = *state;
    old_add(c, A, 5);
    assert_int_equal(entry_open_generation(view_of(c), ENTRY_COUNT - 1), GENERATION_LEGACY_PERSISTENT);
    add(c, A, GENERATION_LEGACY_PERSISTENT, 1);
    assert_true(entry_is_plain(entry_of(c, A)));
    assert_value(c, 1000, 6);
    assert_int_equal(expiry_at(c, 1000), 0);
}

static void test_a_ttl_ends_the_entries_that_its_setter_observed(void **state)
{
    struct counter *c = *state;
    old_add(c, A, 5);
    old_add(c, B, 20);
    observe(c, old_expire(c, A, 10, 100), B);
    assert_value(c, 99, 25);
    assert_int_equal(expiry_at(c, 99), 100);
    assert_absent(c, 100);
}

static void test_increments_after_the_expiry_stay(void **state)
{
    struct counter *c = *state;
    old_add(c, A, 5);
    old_expire(c, A, 10, 100);
    old_add(c, B, 20);
    old_expire(c, C, 10, 100)->is_exempt = true;
    old_add(c, C, 300);
    assert_value(c, 200, 320);
    assert_int_equal(expiry_at(c, 200), 0);
}

static void test_the_latest_ttl_extends_only_what_had_not_expired(void **state)
{
    struct counter *c = *state;
    old_add(c, A, 5);
    old_expire(c, A, 10, 50);
    old_add(c, B, 20);
    old_expire(c, B, 60, 100);
    old_add(c, C, 300);
    old_expire(c, C, 90, 200);
    assert_value(c, 150, 320);
    assert_absent(c, 200);
}

static void test_a_value_ends_with_a_later_ttl_only(void **state)
{
    struct counter *c = *state;
    old_expire(c, B, 10, 100);
    old_set(c, A, 20, 7);
    assert_value(c, 500, 7);
    old_expire(c, C, 600, 700);
    assert_value(c, 699, 7);
    assert_absent(c, 700);
}

static void test_a_new_ttl_record_replaces_a_legacy_ttl(void **state)
{
    struct counter *c = *state;
    old_add(c, A, 5);
    old_expire(c, A, 10, 100);
    expire(c, B, read_at(c, 50).survey.oldest, 50, 300);
    assert_value(c, 299, 5);
    assert_absent(c, 300);
}

static void test_a_later_legacy_ttl_replaces_a_new_record(void **state)
{
    struct counter *c = *state;
    old_add(c, A, 5);
    old_expire(c, A, 10, 100);
    expire(c, B, read_at(c, 50).survey.oldest, 50, 300);
    old_expire(c, C, 60, 500);
    assert_value(c, 499, 5);
    assert_absent(c, 500);
}

static void test_a_new_increment_expires_with_the_legacy_key(void **state)
{
    struct counter *c = *state;
    old_add(c, A, 5);
    old_expire(c, A, 10, 100);
    const generation_id g = read_at(c, 50).survey.longest;
    add(c, A, g, 1);
    add(c, B, g, 20);
    assert_value(c, 99, 26);
    assert_absent(c, 100);
    add(c, A, born_at(150), 300);
    assert_value(c, 151, 300);
    assert_int_equal(expiry_at(c, 151), 0);
}

static void test_the_ttl_of_a_hash_extends_fields_that_were_live_at_its_first_expire(void **state)
{
    struct counter *c = *state;
    struct lifetime l = { .holders = c->entries, .holders_count = ENTRY_COUNT };
    legacy_collection_ttls(c->replicas, &l);
    assert_int_equal(l.legacy_count, 0);
    old_set(c, A, 80, 50);
    old_expire(c, A, 80, 400);
    legacy_collection_ttls(c->replicas, &l);
    assert_int_equal(lifetime_end_ms(&l, 50), 50);
    assert_int_equal(lifetime_end_ms(&l, 51), 400);
}

static void test_a_new_generation_never_follows_the_ttl_of_an_overwritten_value(void **state)
{
    struct counter *c = *state;
    old_add(c, B, 5);
    old_expire(c, B, 10, 9000);
    old_set(c, A, 20, 7);
    old_expire(c, A, 20, 100);
    assert_absent(c, 200);
    const struct lifetime before = counter_lifetime(c->replicas, view_of(c), 200);
    add(c, C, lifetime_start(&before, 200000), 1);
    struct assignment *expired = &edit(c, A)->assigned;
    *expired = (struct assignment){ .timestamp = expired->timestamp }; /* as garbage collection leaves it */
    assert_value(c, 300, 1);
    assert_int_equal(expiry_at(c, 300), 0);
}

/* On 0.3.0 a renewal that raced with an EXPIRE left fields that outlive the hash's TTL counter, and later fields took
 * their expiry time. */
static void test_the_ttl_counter_of_a_hash_extends_its_fields_and_ends_none(void **state)
{
    (void)state;
    enum { FIRST_EXPIRE_MS = 1000, AT_MS = 5000 };
    const struct timestamp set = { .time = 2000000, .replica = 1 };
    struct extras extras = { .assigned = { .timestamp = set, .has_value = true, .value = FIRST_EXPIRE_MS },
                             .legacy = { .set = set, .at_ms = AT_MS } };
    const struct replica_entry ttl_counter = { .replica = 1, .entry = { .seq = 1, .extras = &extras } };
    struct lifetime l = { .holders = &ttl_counter, .holders_count = 1 };
    legacy_collection_ttls(NULL, &l);
    assert_int_equal(lifetime_end_ms(&l, FIRST_EXPIRE_MS), FIRST_EXPIRE_MS);
    assert_int_equal(lifetime_end_ms(&l, FIRST_EXPIRE_MS + 1), AT_MS);
    assert_int_equal(lifetime_end_ms(&l, AT_MS + 1), AT_MS + 1);
    assert_int_equal(lifetime_end_ms(&l, GENERATION_LEGACY_PERSISTENT), EXPIRY_NEVER);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        counter_test(test_increments_without_a_ttl_are_persistent),
        counter_test(test_a_ttl_ends_the_entries_that_its_setter_observed),
        counter_test(test_increments_after_the_expiry_stay),
        counter_test(test_the_latest_ttl_extends_only_what_had_not_expired),
        counter_test(test_a_value_ends_with_a_later_ttl_only),
        counter_test(test_a_new_generation_never_follows_the_ttl_of_an_overwritten_value),
        counter_test(test_a_new_ttl_record_replaces_a_legacy_ttl),
        counter_test(test_a_later_legacy_ttl_replaces_a_new_record),
        counter_test(test_a_new_increment_expires_with_the_legacy_key),
        counter_test(test_the_ttl_of_a_hash_extends_fields_that_were_live_at_its_first_expire),
        cmocka_unit_test(test_the_ttl_counter_of_a_hash_extends_its_fields_and_ends_none),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
