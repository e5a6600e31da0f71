/* SPDX-License-Identifier: Apache-2.0 */
/* null_storage: the backend for `--data-dir none`. Writes succeed but are discarded and the directory is always empty,
 * so the journal works unchanged and starts empty every time. */
#ifndef QUIPU_JOURNAL_NULL_STORAGE_H
#define QUIPU_JOURNAL_NULL_STORAGE_H

#include "journal/storage.h"

struct storage null_storage(void);

/* Its operations that do nothing, which a read-only backend shares. */
MUST_USE enum err null_write(struct storage_file *file, uint64_t offset, struct bytes bytes);
MUST_USE enum err null_sync(struct storage_file *file);
MUST_USE enum err null_rename(void *disk, const char *from, const char *to);
MUST_USE enum err null_remove(void *disk, const char *name);

#endif
