/* SPDX-License-Identifier: Apache-2.0 */
#include "server/disk/origin.h"

#include "server/disk/files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define ORIGIN_NAME "origin"
#define ORIGIN_NEW_NAME "origin.new"
#define TEXT_BYTES 96u

/* The first line of the file. Returns its length, or -1 with errno set. */
static int identity_line(int file, char ret_text[TEXT_BYTES])
{
    struct statx about;
    if (statx(file, "", AT_EMPTY_PATH, STATX_BTIME | STATX_INO, &about) != 0) return -1;
    if (!(about.stx_mask & STATX_BTIME)) return snprintf(ret_text, TEXT_BYTES, "%llu\n", about.stx_ino);
    return snprintf(ret_text, TEXT_BYTES, "%lld.%09u\n", about.stx_btime.tv_sec, about.stx_btime.tv_nsec);
}

static void position_line(const struct origin_position *position, char ret_text[TEXT_BYTES])
{
    char id[33];
    id128_hex(&position->replica, id);
    (void)snprintf(ret_text, TEXT_BYTES, "%s %" PRIu64 "\n", id, position->seq);
}

bool origin_is_copy(int directory, const struct origin_position *now)
{
    char found[2 * TEXT_BYTES] = "", identity[TEXT_BYTES], position[TEXT_BYTES];
    const int file = openat(directory, ORIGIN_NAME, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (file < 0) return errno != ENOENT;
    const int len = read(file, found, sizeof found - 1) > 0 ? identity_line(file, identity) : -1;
    (void)close(file);
    position_line(now, position);
    return len < 0 || strncmp(found, identity, (size_t)len) != 0 || strcmp(found + len, position) == 0;
}

int origin_record(int directory, const struct origin_position *copied_at)
{
    char identity[TEXT_BYTES], position[TEXT_BYTES] = "";
    if (copied_at) position_line(copied_at, position);
    if (unlinkat(directory, ORIGIN_NEW_NAME, 0) != 0 && errno != ENOENT) return errno;
    const int file = openat(directory, ORIGIN_NEW_NAME, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (file < 0) return errno;
    files_give_to_owner(directory, file);
    /* The directory needs no sync: the previous file gives the same verdict. */
    const bool is_done = identity_line(file, identity) > 0 && dprintf(file, "%s%s", identity, position) > 0 &&
                         fsync(file) == 0 && renameat(directory, ORIGIN_NEW_NAME, directory, ORIGIN_NAME) == 0;
    const int error = is_done ? 0 : errno;
    (void)close(file);
    return error;
}
