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

bool limit_upgrade_observe(atomic_bool *has_legacy_limits, const struct view *view)
{
    bool has_old = false, has_unknown = false, is_upgrading = atomic_load(has_legacy_limits);
    for (uint32_t i = 0; i < view->ring_count; i++) {
        const struct view_member *m = view->ring[i];
        if (m->is_self) continue;
        has_old |= strcmp(m->status.usage.version, "0.7.0") == 0;
        has_unknown |= m->status.usage.version[0] == '\0';
        is_upgrading |= m->has_report && m->status.usage.has_legacy_limits;
    }
    const bool is_needed = has_old || (has_unknown && is_upgrading);
    return atomic_exchange(has_legacy_limits, is_needed) != is_needed;
}
