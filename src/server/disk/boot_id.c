/* SPDX-License-Identifier: Apache-2.0 */
#include "server/disk/boot_id.h"

#include "os/entropy.h"
#include "server/disk/files.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define NONCE_NAME "boot"
#define KERNEL_ID_PATH "/proc/sys/kernel/random/boot_id"
#define KERNEL_ID_BYTES 36

static bool read_exactly(int directory, const char *name, void *into, size_t bytes)
{
    const int file = openat(directory, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (file < 0) return false;
    const bool is_read = read(file, into, bytes) == (ssize_t)bytes;
    (void)close(file);
    return is_read;
}

int boot_id_invalidate(int directory)
{
    return unlinkat(directory, NONCE_NAME, 0) == 0 || errno == ENOENT ? 0 : errno;
}

static bool write_nonce(int directory, uint64_t nonce)
{
    if (boot_id_invalidate(directory) != 0) return false;
    const int file = openat(directory, NONCE_NAME, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (file < 0) return false;
    files_give_to_owner(directory, file);
    const bool is_written = write(file, &nonce, sizeof nonce) == sizeof nonce;
    (void)close(file);
    return is_written;
}

uint64_t boot_id_read(int directory)
{
    char kernel_id[KERNEL_ID_BYTES];
    uint64_t nonce;
    if (!read_exactly(AT_FDCWD, KERNEL_ID_PATH, kernel_id, sizeof kernel_id)) return 0;
    if (!read_exactly(directory, NONCE_NAME, &nonce, sizeof nonce)) {
        nonce = entropy_u64();
        if (!write_nonce(directory, nonce)) return 0;
    }
    return XXH3_64bits_withSeed(kernel_id, sizeof kernel_id, nonce);
}
