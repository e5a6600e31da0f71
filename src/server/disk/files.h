/* SPDX-License-Identifier: Apache-2.0 */
/* files: journal/storage.h on a directory of the file system, which belongs to one process at a time.
 *
 * Room is reserved with posix_fallocate, and every change to the directory is followed by an fsync of it, so that the
 * promises of storage.h hold on any Linux file system that keeps its own. ENOSPC, EDQUOT and a reached limit on file
 * size are ERR_FULL, as long as nothing was written; a sync never is. The process must ignore SIGXFSZ. */
#ifndef QUIPU_SERVER_FILES_H
#define QUIPU_SERVER_FILES_H

#include "journal/storage.h"

/* An empty file in what was restored: this, the id of the replica that others may have written on since, a hyphen, and
 * up to which seq it was restored. */
#define FILES_RESTORED "restored-"
/* Behind the names of files that `quipu restore` has not finished. */
#define FILES_UNFINISHED ".restore"

struct files;

/* Makes the directory (mode 0700, its parent must exist) if it is not there, and locks it. ERR_LOCKED: another process
 * has it. ERR_NOT_FOUND: no parent. ERR_INVALID: not a directory. ERR_FULL, ERR_IO, ERR_NOMEM. errno is as the system
 * left it. */
MUST_USE enum err files_open(const char *path, struct files **ret_files);
/* Opens a directory that is there, and that no node has, without changing anything: for files_storage_to_look alone. */
MUST_USE enum err files_open_to_look(const char *path, struct files **ret_files);
/* Gives up the lock; open files must be closed before. NULL is fine. */
void files_close(struct files *f);
struct storage files_storage(struct files *f);
/* The same, but what it is told to make, write, rename or remove succeeds and is forgotten. */
struct storage files_storage_to_look(struct files *f);
/* Any thread: a descriptor to read a file with, and its length. Below 0: an error of libuv. */
int files_descriptor(const struct files *f, const char *name, uint64_t *ret_bytes);
/* True on btrfs, ZFS and bcachefs, where overwriting reserved space can need new blocks. */
bool files_are_copy_on_write(const struct files *f);
/* Less than 64 MiB is free. disk is that of files_storage. */
bool files_space_is_low(void *disk);
/* The descriptor of the directory, which stays its own. */
int files_directory(const struct files *f);
/* If root created the file, passes it to the owner of the directory. */
void files_give_to_owner(int directory, int fd);
/* errno of the operation that failed last, on any thread; 0 if none did. */
int files_last_error(const struct files *f);

#endif
