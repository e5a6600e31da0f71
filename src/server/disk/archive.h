/* SPDX-License-Identifier: Apache-2.0 */
/* archive: the files of a journal as they were at one moment, as the bytes of a tar archive, read from its start to its
 * end. The files are open all that time, so they may be renamed and removed meanwhile.
 *
 * Of the last segment only what was written at that moment is read; the rest of its room is zeros, as it was then.
 * Used by one thread at a time, which may have to wait for the disk. */
#ifndef QUIPU_SERVER_ARCHIVE_H
#define QUIPU_SERVER_ARCHIVE_H

#include "base/err.h"
#include "server/disk/files.h"
#include "server/disk/writer.h"

struct archive;

/* All that is in it is on disk when this returns: what another process makes of it never knows more than that disk.
 * ERR_FULL: no more open files. ERR_IO, ERR_NOMEM. */
MUST_USE enum err archive_open(struct writer *writer, const struct files *files, uint64_t now_s,
                               struct archive **ret_archive);
uint64_t archive_bytes(const struct archive *a); /* in all */
/* The next bytes, *len of them at most; *len becomes 0 at the end. ERR_IO: the rest is not to be had. */
MUST_USE enum err archive_read(struct archive *a, uint8_t *into, size_t *len);
void archive_close(struct archive *a); /* NULL is fine */

#endif
