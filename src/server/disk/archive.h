/* SPDX-License-Identifier: Apache-2.0 */
/* archive: streams a point-in-time copy of the journal files as a tar archive. The files stay open, so they may be
 * renamed or removed meanwhile.
 *
 * The last segment is read only as far as it was written at that time, and padded with zeros to its full size. One
 * thread at a time; calls may block on the disk. */
#ifndef QUIPU_SERVER_DISK_ARCHIVE_H
#define QUIPU_SERVER_DISK_ARCHIVE_H

#include "base/err.h"
#include "server/disk/files.h"
#include "server/disk/writer.h"

struct archive;

/* Syncs the contents, so that a node restored from them is never ahead of this disk. ERR_FULL: out of file descriptors.
 * ERR_IO, ERR_NOMEM. */
MUST_USE enum err archive_open(struct writer *writer, const struct files *files, uint64_t now_s,
                               struct archive **ret_archive);
uint64_t archive_bytes(const struct archive *a); /* total size */
/* Reads at most *len bytes and sets *len to their number, 0 at the end. After ERR_IO the rest is unreadable. */
MUST_USE enum err archive_read(struct archive *a, uint8_t *into, size_t *len);
void archive_close(struct archive *a); /* NULL is fine */

#endif
