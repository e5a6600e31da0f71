/* SPDX-License-Identifier: Apache-2.0 */
/* storage: the journal's interface to one directory. It is implemented by the file system (server/disk/files.c) and by
 * the simulator's disk, which can lose, tear and corrupt writes.
 *
 * Calls block. Calls for one file or name come from one thread at a time, except that sync may run concurrently with
 * write. Names are plain file names. Recovery relies on these guarantees:
 *  (1) Data written before a successful sync is on disk. Any part of unsynced data may be lost.
 *  (2) A successful create, rename or remove is durable.
 *  (3) ERR_FULL changes nothing. After ERR_IO from write or sync the file's state is unknown: the process must exit. */
#ifndef QUIPU_JOURNAL_STORAGE_H
#define QUIPU_JOURNAL_STORAGE_H

#include "base/bytes.h"
#include "base/err.h"

#include <stdint.h>

#define STORAGE_NAME_MAX 64

struct storage_file; /* an open file; defined by the implementation */

typedef void storage_name_visitor(void *context, const char *name, uint64_t bytes);

struct storage_ops {
    enum err (*list)(void *disk, storage_name_visitor *visitor, void *context);
    /* Makes a new file with room for `reserve` bytes, all reading as zero. ERR_EXISTS, ERR_FULL, ERR_IO. */
    enum err (*create)(void *disk, const char *name, uint64_t reserve, struct storage_file **ret_file);
    /* Opens an existing file for reading, and for writing within its size. ERR_NOT_FOUND, ERR_IO. */
    enum err (*open)(void *disk, const char *name, struct storage_file **ret_file, uint64_t *ret_bytes);
    /* Exactly len bytes; fewer is ERR_IO. */
    enum err (*read)(struct storage_file *file, uint64_t offset, uint8_t *into, uint64_t len);
    /* Writes everything or fails. ERR_FULL is possible only beyond the reserved size. */
    enum err (*write)(struct storage_file *file, uint64_t offset, struct bytes bytes);
    enum err (*sync)(struct storage_file *file);
    void (*close)(struct storage_file *file); /* NULL is fine */
    enum err (*rename)(void *disk, const char *from, const char *to);
    enum err (*remove)(void *disk, const char *name);
};

struct storage {
    const struct storage_ops *ops;
    void *disk;
};

#endif
