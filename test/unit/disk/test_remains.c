/* SPDX-License-Identifier: Apache-2.0 */
/* A removed file shrinks, but none that anybody can still read. */
#include "test/unit/testing.h"

#include "server/disk/remains.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_BYTES (2 * REMAINS_PIECE_BYTES + 1)

struct place {
    char path[32];
    int directory;
    struct remains remains; /* of "file" */
};

static int place_make(void **state)
{
    static struct place p;
    p = (struct place){ .path = "/tmp/quipu-test-XXXXXX" };
    assert_non_null(mkdtemp(p.path));
    p.directory = open(p.path, O_RDONLY | O_DIRECTORY);
    const int fd = openat(p.directory, "file", O_WRONLY | O_CREAT, 0600);
    assert_int_equal(ftruncate(fd, FILE_BYTES), 0);
    assert_int_equal(close(fd), 0);
    p.remains = remains_hold(p.directory, "file");
    *state = &p;
    return 0;
}

static int place_remove(void **state)
{
    struct place *p = *state;
    remains_release(&p->remains);
    return close(p->directory) | rmdir(p->path);
}

static off_t bytes_of_file(int fd)
{
    struct stat about;
    assert_int_equal(fstat(fd, &about), 0);
    return about.st_size;
}

static void test_a_removed_file_goes_in_pieces(void **state)
{
    struct place *p = *state;
    assert_int_equal(unlinkat(p->directory, "file", 0), 0);
    assert_true(remains_shrink(&p->remains));
    assert_int_equal(bytes_of_file(p->remains.fd), FILE_BYTES - REMAINS_PIECE_BYTES);
    assert_true(remains_shrink(&p->remains));
    assert_false(remains_shrink(&p->remains));
}

static void test_one_that_a_backup_reads_stays_whole(void **state)
{
    struct place *p = *state;
    const int reader = openat(p->directory, "file", O_RDONLY);
    assert_int_equal(unlinkat(p->directory, "file", 0), 0);
    assert_false(remains_shrink(&p->remains));
    assert_int_equal(bytes_of_file(reader), FILE_BYTES);
    assert_int_equal(close(reader), 0);
}

static void test_one_with_another_name_stays_whole(void **state)
{
    struct place *p = *state;
    assert_int_equal(linkat(p->directory, "file", p->directory, "other", 0), 0);
    assert_int_equal(unlinkat(p->directory, "file", 0), 0);
    assert_false(remains_shrink(&p->remains));
    assert_int_equal(bytes_of_file(p->remains.fd), FILE_BYTES);
    assert_int_equal(unlinkat(p->directory, "other", 0), 0);
}

static void test_one_that_is_not_there_is_no_error(void **state)
{
    struct place *p = *state;
    assert_int_equal(unlinkat(p->directory, "file", 0), 0);
    struct remains none = remains_hold(p->directory, "file");
    assert_false(remains_shrink(&none));
    remains_release(&none);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_removed_file_goes_in_pieces, place_make, place_remove),
        cmocka_unit_test_setup_teardown(test_one_that_a_backup_reads_stays_whole, place_make, place_remove),
        cmocka_unit_test_setup_teardown(test_one_with_another_name_stays_whole, place_make, place_remove),
        cmocka_unit_test_setup_teardown(test_one_that_is_not_there_is_no_error, place_make, place_remove),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
