/* SPDX-License-Identifier: Apache-2.0 */
/* files: implements journal/storage.h on a directory, which one process at a time locks.
 *
 * Space is reserved with posix_fallocate and every directory change is followed by an fsync, so the guarantees of
 * storage.h hold on any conforming Linux file system. ENOSPC, EDQUOT and the file size limit yield ERR_FULL if nothing
 * was written, but never from a sync. The process must ignore SIGXFSZ. */
#ifndef QUIPU_SERVER_DISK_FILES_H
#define QUIPU_SERVER_DISK_FILES_H

#include "journal/storage.h"

/* An empty marker file in a restored directory. Its name is this prefix, the replica ID (under which the original may
 * have written more since), a hyphen, and the last restored seq. */
#define FILES_RESTORED "restored-"
/* Suffix of files that `quipu restore` has not finished. */
#define FILES_UNFINISHED ".restore"

struct files;

/* Creates the directory if needed (mode 0700; the parent must exist) and locks it. ERR_LOCKED: in use by another
 * process. ERR_NOT_FOUND: no parent. ERR_INVALID: not a directory. ERR_FULL, ERR_IO, ERR_NOMEM. errno has the cause. */
MUST_USE enum err files_open(const char *path, struct files **ret_files);
/* Opens an existing directory that no node is using, without changing it. Only for files_storage_read_only. */
MUST_USE enum err files_open_read_only(const char *path, struct files **ret_files);
/* The same for the backup that starts at this offset of a file. The caller keeps the descriptor open. ERR_PARTIAL: it
 * is truncated. ERR_CORRUPT: it is not a tar archive. ERR_IO, ERR_NOMEM. */
MUST_USE enum err files_open_backup(int fd, uint64_t offset, struct files **ret_files);
/* Releases the lock. Close all files first. NULL is fine. */
void files_close(struct files *f);
struct storage files_storage(struct files *f);
/* The same, but creates, writes, renames and removals succeed without any effect. */
struct storage files_storage_read_only(struct files *f);
/* Any thread. Opens a file for reading and returns its descriptor and size, or a negative libuv error. */
int files_descriptor(const struct files *f, const char *name, uint64_t *ret_bytes);
/* Returns 0 or an errno, which is ENODATA if the file ends first. */
int files_read_exactly(int fd, uint64_t offset, uint8_t *into, uint64_t len);
/* True on btrfs, ZFS and bcachefs, where overwriting reserved space can need new blocks. */
bool files_are_copy_on_write(const struct files *f);
/* Less than 64 MiB is free. disk is that of files_storage. */
bool files_space_is_low(void *disk);
/* The directory's descriptor; the caller must not close it. */
int files_directory(const struct files *f);
/* If root created the file, passes it to the owner of the directory. */
void files_give_to_owner(int directory, int fd);
/* errno of the operation that failed last, on any thread; 0 if none did. */
int files_last_error(const struct files *f);

#endif
