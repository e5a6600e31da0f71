/* SPDX-License-Identifier: Apache-2.0 */
#include "server/limit_upgrade.h"

#include "server/disk/files.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

/* A mark that cannot be written, or is lost, only makes the next run as careful as this one. */
bool limit_upgrade_begin(int directory)
{
    const int file = openat(directory, "ran-0.8", O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (file < 0) return errno != EEXIST;
    files_give_to_owner(directory, file);
    (void)close(file);
    return true;
}

void limit_upgrade_observe(atomic_bool *has_legacy_limits, const struct view *view)
{
    bool is_needed = false;
    for (uint32_t i = 0; i < view->ring_count; i++) {
        const char *version = view->ring[i]->status.usage.version;
        if (!view->ring[i]->is_self)
            is_needed |= version[0] ? strcmp(version, "0.7.0") == 0 : atomic_load(has_legacy_limits);
    }
    atomic_store(has_legacy_limits, is_needed);
}
