/* SPDX-License-Identifier: Apache-2.0 */
/* A deleted file shrinks in steps, unless it can still be read elsewhere. */
#include "test/unit/testing.h"

#include "server/disk/slow_delete.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_BYTES (2 * SLOW_DELETE_STEP_BYTES + 1)

struct file_fixture {
    char path[32];
    int directory;
    struct slow_delete deletion; /* of "file" */
};

static int fixture_setup(void **state)
{
    static struct file_fixture p;
    p = (struct file_fixture){ .path = "/tmp/quipu-test-XXXXXX" };
    assert_non_null(mkdtemp(p.path));
    p.directory = open(p.path, O_RDONLY | O_DIRECTORY);
    const int fd = openat(p.directory, "file", O_WRONLY | O_CREAT, 0600);
    assert_int_equal(ftruncate(fd, FILE_BYTES), 0);
    assert_int_equal(close(fd), 0);
    p.deletion = slow_delete_open(p.directory, "file");
    *state = &p;
    return 0;
}

static int fixture_teardown(void **state)
{
    struct file_fixture *p = *state;
    slow_delete_close(&p->deletion);
    return close(p->directory) | rmdir(p->path);
}

static off_t bytes_of_file(int fd)
{
    struct stat about;
    assert_int_equal(fstat(fd, &about), 0);
    return about.st_size;
}

static void test_deleted_file_shrinks_in_steps(void **state)
{
    struct file_fixture *p = *state;
    assert_int_equal(unlinkat(p->directory, "file", 0), 0);
    assert_true(slow_delete_shrink(&p->deletion));
    assert_int_equal(bytes_of_file(p->deletion.fd), FILE_BYTES - SLOW_DELETE_STEP_BYTES);
    assert_true(slow_delete_shrink(&p->deletion));
    assert_false(slow_delete_shrink(&p->deletion));
}

static void test_file_open_elsewhere_is_not_truncated(void **state)
{
    struct file_fixture *p = *state;
    const int reader = openat(p->directory, "file", O_RDONLY);
    assert_int_equal(unlinkat(p->directory, "file", 0), 0);
    assert_false(slow_delete_shrink(&p->deletion));
    assert_int_equal(bytes_of_file(reader), FILE_BYTES);
    assert_int_equal(close(reader), 0);
}

static void test_hard_linked_file_is_not_truncated(void **state)
{
    struct file_fixture *p = *state;
    assert_int_equal(linkat(p->directory, "file", p->directory, "other", 0), 0);
    assert_int_equal(unlinkat(p->directory, "file", 0), 0);
    assert_false(slow_delete_shrink(&p->deletion));
    assert_int_equal(bytes_of_file(p->deletion.fd), FILE_BYTES);
    assert_int_equal(unlinkat(p->directory, "other", 0), 0);
}

static void test_missing_file_is_not_an_error(void **state)
{
    struct file_fixture *p = *state;
    assert_int_equal(unlinkat(p->directory, "file", 0), 0);
    struct slow_delete none = slow_delete_open(p->directory, "file");
    assert_false(slow_delete_shrink(&none));
    slow_delete_close(&none);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_deleted_file_shrinks_in_steps, fixture_setup, fixture_teardown),
        cmocka_unit_test_setup_teardown(test_file_open_elsewhere_is_not_truncated, fixture_setup, fixture_teardown),
        cmocka_unit_test_setup_teardown(test_hard_linked_file_is_not_truncated, fixture_setup, fixture_teardown),
        cmocka_unit_test_setup_teardown(test_missing_file_is_not_an_error, fixture_setup, fixture_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
