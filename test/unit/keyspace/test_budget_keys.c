/* SPDX-License-Identifier: Apache-2.0 */
/* The fast test of a key's name misses no key of a budget. */
#include "keyspace/budget_keys.h"
#include "test/unit/testing.h"

#include <stdio.h>

#define LENGTH_MAX 40

static void expect_possible(const char *key, size_t name_len, enum budget_part part)
{
    struct budget_key split = { 0 };
    assert_true(budget_key_is_possible(bytes_of_text(key)));
    assert_true(budget_key_next(bytes_of_text(key), &split));
    assert_int_equal(split.name.len, name_len);
    assert_int_equal(split.part, part);
}

static void test_names_and_ids_of_every_length(void **state)
{
    (void)state;
    char key[2 * LENGTH_MAX + 32];
    for (int name = 1; name <= LENGTH_MAX; name++) {
        for (enum budget_part part = 0; part < PARTS; part++) {
            snprintf(key, sizeof key, "%0*d%s", name, 0, part_suffixes[part]);
            expect_possible(key, (size_t)name, part);
        }
        for (int id = 1; id <= LENGTH_MAX; id++) {
            snprintf(key, sizeof key, "%0*d" REQUEST_INFIX "%0*d", name, 0, id, 0);
            expect_possible(key, (size_t)name, PART_REQUEST);
        }
    }
}

static void test_ordinary_keys_need_no_lookup(void **state)
{
    (void)state;
    static const char *const keys[] = {
        "a", "sums", "a:request:", "api:requests:1", "user:1234:test:hits", "quota:a:7"
    };
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        assert_false(budget_key_is_possible(bytes_of_text(keys[i])));
        assert_false(budget_key_next(bytes_of_text(keys[i]), &(struct budget_key){ 0 }));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_names_and_ids_of_every_length),
        cmocka_unit_test(test_ordinary_keys_need_no_lookup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
