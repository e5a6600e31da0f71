/* SPDX-License-Identifier: Apache-2.0 */
/* backup: an archive of the data directory on its way to a session. All that may wait for a disk is done in libuv's
 * pool, one step at a time: opening, each part that is asked for, closing. So a loop never stands still for it, and a
 * client that takes nothing costs the memory of one part.
 *
 *   begin -> [pool: open] -> told(length) -> next -> [pool: read] -> told(part) -> next ... end -> [pool: close]
 */
#ifndef QUIPU_SERVER_BACKUP_H
#define QUIPU_SERVER_BACKUP_H

#include "base/err.h"
#include "command/service.h"

#include <uv.h>

#define BACKUPS_MAX 2 /* at a time, in the whole process */
#define BACKUP_PART_BYTES (128u << 10)

struct server;
struct backup;

/* As service_ops.backup; the other two are its backup_next and backup_end. All on the loop. ERR_NOMEM. */
MUST_USE enum err backup_begin(uv_loop_t *loop, struct server *server, backup_told *told, void *context,
                               struct backup **ret_backup);
void backup_next(struct backup *b);
void backup_end(struct backup *b);

#endif
