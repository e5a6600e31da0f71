/* SPDX-License-Identifier: Apache-2.0 */
/* backup: an archive of the data directory on its way to a session. All that may wait for a disk is done in libuv's
 * pool, one step at a time: opening, each part that is asked for, closing. So a loop never stands still for it, and a
 * client that takes nothing costs the memory of one part.
 *
 *   begin -> [pool: open] -> told(length) -> next -> [pool: read] -> told(part) -> next ... end -> [pool: close]
 */
#ifndef QUIPU_SERVER_BACKUP_H
#define QUIPU_SERVER_BACKUP_H

#include "command/service.h"

#define BACKUPS_MAX 2 /* at a time, in the whole process */
#define BACKUP_PART_BYTES (128u << 10)

/* service_ops.backup, .backup_next and .backup_end */
void *backup_begin(void *worker, backup_told *told, void *context);
void backup_next(void *handle);
void backup_end(void *handle);

#endif
