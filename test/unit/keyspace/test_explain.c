/* SPDX-License-Identifier: Apache-2.0 */
/* The breakdown of a counter's value by replica. */
#include "test/unit/keyspace/keyspace_fixture.h"

#include "keyspace/change.h"
#include "keyspace/ops/explain.h"

static void change(struct fixture *f, const char *name, struct change what)
{
    const struct bytes bytes = bytes_of_text(name);
    struct changed changed;
    assert_ok(keyspace_change(f->keyspace, hash_of(f, bytes), bytes, &what, &changed));
    assert_true(changed.done);
}

static void test_parts_and_assignment_sum_up_to_the_value(void **state)
{
    (void)state;
    struct fixture f;
    assert_ok(fixture_new(4, &f));
    struct explanation e;
    const struct bytes name = bytes_of_text("a");
    const struct key_ref key = key_in_db(name, hash_of(&f, name), 0);
    assert_ok(keyspace_explain(f.keyspace, &key, &e));
    assert_false(e.reading.exists);
    assert_int_equal(e.count, 0);
    add(&f, "a", 5);
    commit_all(&f);
    assert_ok(keyspace_explain(f.keyspace, &key, &e));
    assert_int_equal(e.count, 1);
    assert_int_equal(e.parts[0].seq, 1);
    assert_true(e.parts[0].net.whole == 5 && e.parts[0].cleared == 0 && e.parts[0].counts.whole == 5);
    explanation_release(&e);
    merge(&f, 2, "a", 4, 30);
    change(&f, "a", (struct change){ .kind = CHANGE_SET, .amount = 100 });
    add(&f, "a", 1);
    merge(&f, 2, "a", 6, 32);
    assert_ok(keyspace_explain(f.keyspace, &key, &e));
    assert_true(e.is_assigned);
    int128 sum = e.assigned.whole;
    for (uint32_t i = 0; i < e.count; i++) {
        sum += e.parts[i].counts.whole;
        assert_true(e.parts[i].net.whole - e.parts[i].cleared == e.parts[i].counts.whole);
    }
    assert_int_equal(e.count, 2);
    assert_int_equal(e.reading.value, 103);
    assert_true(sum == 103);
    explanation_release(&e);
    fixture_release(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_parts_and_assignment_sum_up_to_the_value),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
