/* SPDX-License-Identifier: Apache-2.0 */
#include "server/disk/remains.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

struct remains remains_hold(int directory, const char *name)
{
    struct stat about; /* to open a file for writing may copy it, in a container */
    if (fstatat(directory, name, &about, AT_SYMLINK_NOFOLLOW) != 0 || about.st_size <= REMAINS_PIECE_BYTES)
        return (struct remains){ -1 };
    return (struct remains){ openat(directory, name, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK) };
}

/* Linux gives a lease for writing only to the one who alone has the file open. Should another come in that moment, it
 * sends a signal: one that is ignored by default. */
static bool is_open_here_alone(int fd)
{
    return fcntl(fd, F_SETSIG, SIGURG) == 0 && fcntl(fd, F_SETLEASE, F_WRLCK) == 0 &&
           fcntl(fd, F_SETLEASE, F_UNLCK) == 0;
}

bool remains_shrink(const struct remains *r)
{
    struct stat about;
    if (r->fd < 0 || fstat(r->fd, &about) != 0 || about.st_nlink > 0 || about.st_size <= REMAINS_PIECE_BYTES)
        return false;
    return is_open_here_alone(r->fd) && ftruncate(r->fd, about.st_size - REMAINS_PIECE_BYTES) == 0;
}

void remains_release(struct remains *r)
{
    if (r->fd >= 0) (void)close(r->fd); /* nothing was written */
    r->fd = -1;
}
