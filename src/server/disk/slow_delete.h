/* SPDX-License-Identifier: Apache-2.0 */
/* slow_delete: frees a deleted file's space in steps. A file system frees it all at once, and with `discard` the syncs
 * of other files wait for that, about a millisecond per MB.
 *
 *     slow_delete_open -> the caller unlinks the file -> slow_delete_shrink ... -> slow_delete_close
 *
 *  (1) A file that still has a name or is open elsewhere is not truncated: a backup may be reading it.
 *  (2) Nothing can fail. Space that cannot be freed in steps is freed when the file's last descriptor closes. */
#ifndef QUIPU_SERVER_DISK_SLOW_DELETE_H
#define QUIPU_SERVER_DISK_SLOW_DELETE_H

#include <stdbool.h>

#define SLOW_DELETE_STEP_BYTES (1u << 20) /* smaller steps are hardly faster */

struct slow_delete {
    int fd; /* -1: there is nothing to do */
};

struct slow_delete slow_delete_open(int directory, const char *name);
/* Truncates the file by one step, but never to empty. False: nothing was done; do not call again. */
bool slow_delete_shrink(const struct slow_delete *d);
void slow_delete_close(struct slow_delete *d);

#endif
