/* SPDX-License-Identifier: Apache-2.0 */
/* backup: streams an archive of the data directory to a session. Every step that may block on the disk (open, each
 * read, close) runs in libuv's pool, one at a time. The loop therefore never stalls, and a client that does not read
 * costs the memory of one part.
 *
 *     begin -> [pool: open] -> callback(length) -> next -> [pool: read] -> callback(part) ... end -> [pool: close] */
#ifndef QUIPU_SERVER_OPS_BACKUP_H
#define QUIPU_SERVER_OPS_BACKUP_H

#include "command/service.h"

#define BACKUPS_MAX 2 /* at a time, in the whole process */
#define BACKUP_PART_BYTES (128u << 10)

/* service_ops.backup, .backup_next and .backup_end */
void *backup_begin(void *worker, backup_callback *callback, void *context);
void backup_next(void *handle);
void backup_end(void *handle);

#endif
