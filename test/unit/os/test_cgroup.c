/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/testing.h"

#include "base/random.h"
#include "os/cgroup.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* entries: pairs of a name and its contents, or "/" for a directory; then NULL. The machine's own limit is 64. */
static uint64_t limit_with(uint64_t (*read)(struct cgroup_paths, uint64_t), const char *const *entries)
{
    char root[] = "/tmp/quipu-cpus-XXXXXX";
    assert_non_null(mkdtemp(root));
    assert_int_equal(chdir(root), 0);
    size_t at = 0;
    for (; entries[at]; at += 2) {
        if (entries[at + 1][0] == '/') {
            assert_int_equal(mkdir(entries[at], 0700), 0);
            continue;
        }
        FILE *file = fopen(entries[at], "w");
        REQUIRE(file && fputs(entries[at + 1], file) >= 0 && fclose(file) == 0);
    }
    const uint64_t limit = read((struct cgroup_paths){ "self", root }, 64);
    for (; at > 0; at -= 2) assert_int_equal(remove(entries[at - 2]), 0);
    assert_int_equal(chdir("/"), 0);
    assert_int_equal(rmdir(root), 0);
    return limit;
}

static uint64_t cpus_with(const char *const *entries)
{
    return limit_with(cgroup_cpus, entries);
}

#define EXPECT(cpus, ...) assert_int_equal(cpus_with((const char *const[]){ __VA_ARGS__, NULL }), cpus)

static void test_quota_is_rounded_up(void **state)
{
    (void)state;
    EXPECT(1, "self", "0::/\n", "cpu.max", "10000 100000\n");
    EXPECT(2, "self", "0::/\n", "cpu.max", "200000 100000\n");
    EXPECT(3, "self", "0::/\n", "cpu.max", "250000 100000\n");
    EXPECT(64, "self", "0::/\n", "cpu.max", "9900000 100000\n");
}

static void test_smallest_ancestor_applies(void **state)
{
    (void)state;
    EXPECT(2, "self", "0::/a/b\n", "a", "/", "a/b", "/", "a/cpu.max", "2000 1000\n", "a/b/cpu.max", "8000 1000\n");
    EXPECT(4, "self", "5:cpuset:/\n3:cpuacct,cpu:/docker/1f\n", "cpu", "/", "cpu/cpu.cfs_quota_us", "4000\n",
           "cpu/cpu.cfs_period_us", "1000\n");
}

static void test_absent_or_malformed_quota_sets_no_limit(void **state)
{
    (void)state;
    EXPECT(64, "cpu.max", "1 1\n");
    EXPECT(64, "self", "\n0\n0:\n", "cpu.max", "1 1\n");
    EXPECT(64, "self", "0::/\n", "cpu.max", "max 100000\n");
    EXPECT(64, "self", "0::/\n", "cpu.max", "1000 0\n");
    EXPECT(64, "self", "1:cpu:/\n", "cpu", "/", "cpu/cpu.cfs_quota_us", "-1\n", "cpu/cpu.cfs_period_us", "1000\n");
}

#define EXPECT_BYTES(bytes, ...)                                                                                       \
    assert_int_equal(limit_with(cgroup_memory_bytes, (const char *const[]){ __VA_ARGS__, NULL }), bytes)

static void test_lowest_memory_limit_applies(void **state)
{
    (void)state;
    EXPECT_BYTES(20, "self", "0::/a/b\n", "a", "/", "a/b", "/", "a/memory.max", "20\n", "a/b/memory.max", "max\n");
    EXPECT_BYTES(10, "self", "0::/\n", "memory.max", "20\n", "memory.high", "10\n");
    EXPECT_BYTES(10, "self", "0::/\n", "memory.max", "max\n", "memory.high", "10\n");
    EXPECT_BYTES(30, "self", "4:memory:/docker/1f\n0::/\n", "memory", "/", "memory/memory.limit_in_bytes", "30\n");
    EXPECT_BYTES(64, "self", "4:memory:/\n", "memory", "/", "memory/memory.limit_in_bytes", "9223372036854771712\n");
    EXPECT_BYTES(64, "self", "0::/\n", "memory.max", "max\n");
}

/* The prefix, then random tokens; sometimes one line that exceeds PATH_MAX. */
static const char *random_text(struct random *random, const char *prefix, struct buffer *out)
{
    static const char *const tokens[] = { "0",
                                          "1",
                                          "-",
                                          " ",
                                          "\n",
                                          ":",
                                          "/",
                                          ",",
                                          "cpu",
                                          "max",
                                          "%s",
                                          "\xff",
                                          "9223372036854775807",
                                          "99999999999999999999" };
    buffer_clear(out);
    buffer_text(out, prefix);
    if (random_u64(random) % 8 == 0) buffer_printf(out, "%*s", 4040 + (int)(random_u64(random) % 80), "");
    for (uint64_t left = random_u64(random) % 8; left > 0; left--)
        buffer_text(out, tokens[random_u64(random) % (sizeof tokens / sizeof *tokens)]);
    buffer_u8(out, '\0');
    REQUIRE(!out->failed);
    return (const char *)out->ptr;
}

static void test_random_files_give_a_usable_count(void **state)
{
    (void)state;
    struct random random;
    struct buffer groups = { 0 }, quota = { 0 };
    random_init(&random, 1);
    for (unsigned i = 0; i < 2000; i++) {
        const char *self = random_text(&random, i % 3 ? "0::/" : "1:", &groups);
        const char *max = random_text(&random, i % 2 ? "20 " : " ", &quota);
        const uint64_t cpus = cpus_with((const char *const[]){ "self", self, "cpu.max", max, NULL });
        assert_in_range(cpus, 1, 64);
    }
    buffer_release(&groups);
    buffer_release(&quota);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_quota_is_rounded_up),
        cmocka_unit_test(test_smallest_ancestor_applies),
        cmocka_unit_test(test_absent_or_malformed_quota_sets_no_limit),
        cmocka_unit_test(test_lowest_memory_limit_applies),
        cmocka_unit_test(test_random_files_give_a_usable_count),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
