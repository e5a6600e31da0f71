/* SPDX-License-Identifier: Apache-2.0 */
#include "server/disk/slow_delete.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

struct slow_delete slow_delete_open(int directory, const char *name)
{
    struct stat about; /* in a container, opening a file for writing may copy it */
    if (fstatat(directory, name, &about, AT_SYMLINK_NOFOLLOW) != 0 || about.st_size <= SLOW_DELETE_STEP_BYTES)
        return (struct slow_delete){ -1 };
    return (struct slow_delete){ openat(directory, name, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK) };
}

/* Linux grants a write lease only if the file has no other open descriptor. An open during the lease raises a signal,
 * so this selects one that is ignored by default. */
static bool is_only_opener(int fd)
{
    return fcntl(fd, F_SETSIG, SIGURG) == 0 && fcntl(fd, F_SETLEASE, F_WRLCK) == 0 &&
           fcntl(fd, F_SETLEASE, F_UNLCK) == 0;
}

bool slow_delete_shrink(const struct slow_delete *d)
{
    struct stat about;
    if (d->fd < 0 || fstat(d->fd, &about) != 0 || about.st_nlink > 0 || about.st_size <= SLOW_DELETE_STEP_BYTES)
        return false;
    return is_only_opener(d->fd) && ftruncate(d->fd, about.st_size - SLOW_DELETE_STEP_BYTES) == 0;
}

void slow_delete_close(struct slow_delete *d)
{
    if (d->fd >= 0) (void)close(d->fd); /* nothing was written */
    d->fd = -1;
}
