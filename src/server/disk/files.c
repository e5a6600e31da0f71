/* SPDX-License-Identifier: Apache-2.0 */
#include "server/disk/files.h"

#include "base/alloc.h"
#include "node/journal.h"
#include "os/tar.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#define LOCK_NAME "lock"
#define DIRECTORY_MODE 0700
#define FILE_MODE 0600
#define WRITE_BYTES_MAX (64u << 20) /* per call, well below the kernel's limit */
#define FREE_BYTES_MIN (64u << 20)
#define MAGIC_ZFS 0x2fc12fc1u
#define MAGIC_BCACHEFS 0xca451a4eu

struct backup_member {
    struct tar_file file;
    uint64_t start;
};

struct files {
    int directory, lock;   /* lock: -1 if a read-only open found no lock file. Both are -1 for a backup */
    int backup;            /* its descriptor */
    struct buffer members; /* of the backup: struct backup_member */
    bool is_read_only;
    atomic_int last_error;
};

struct storage_file {
    struct files *files;
    int fd;         /* -1: writes are discarded */
    uint64_t bytes; /* its length */
    uint64_t start; /* its offset in a backup */
};

/* For a failure that errno describes. Returns -1. */
static int close_after_error(int fd)
{
    const int error = errno;
    close(fd);
    errno = error;
    return -1;
}

/* Opening */

static enum err err_of_open(int error)
{
    switch (error) {
    case EWOULDBLOCK:
        return ERR_LOCKED;
    case ENOENT:
        return ERR_NOT_FOUND;
    case ENOTDIR:
        return ERR_INVALID;
    case ENOMEM:
        return ERR_NOMEM;
    case ENOSPC:
    case EDQUOT:
        return ERR_FULL;
    default:
        return ERR_IO;
    }
}

/* A new directory is durable only once its parent is synced. */
static int sync_parent(int directory)
{
    int parent = openat(directory, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (parent < 0) return errno == EACCES ? 0 : -1; /* an unreadable parent cannot be synced */
    if (fsync(parent) != 0) return close_after_error(parent);
    close(parent);
    return 0;
}

static int open_directory(const char *path)
{
    bool is_new = mkdir(path, DIRECTORY_MODE) == 0;
    if (!is_new && errno != EEXIST) return -1;
    int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0 || !is_new || sync_parent(directory) == 0) return directory;
    return close_after_error(directory);
}

/* Files that root creates in a service's directory (by a restore or a manual start) must be usable by that service. A
 * failed chown is ignored, and a file with another hard link is not ours to give away. */
void files_give_to_owner(int directory, int fd)
{
    struct stat folder, file;
    if (geteuid() != 0 || fstat(directory, &folder) != 0 || fstat(fd, &file) != 0) return;
    if (file.st_uid != 0 || folder.st_uid == 0 || file.st_nlink != 1) return;
    (void)!fchown(fd, folder.st_uid, folder.st_gid);
}

/* Returns -1 with errno. ENOENT: there is no lock file, and flags lack O_CREAT. */
static int take_lock(int directory, int flags, int how)
{
    int lock = openat(directory, LOCK_NAME, flags | O_CLOEXEC | O_NOFOLLOW, FILE_MODE);
    if (lock < 0) return -1;
    if (how == LOCK_EX) files_give_to_owner(directory, lock);
    int result;
    do result = flock(lock, how | LOCK_NB);
    while (result < 0 && errno == EINTR);
    return result == 0 ? lock : close_after_error(lock);
}

/* Takes over the directory. */
static enum err files_new(int directory, bool is_read_only, struct files **ret_files)
{
    if (directory < 0) return err_of_open(errno);
    int lock = is_read_only ? take_lock(directory, O_RDONLY, LOCK_SH) : take_lock(directory, O_RDWR | O_CREAT, LOCK_EX);
    int error = lock >= 0 || (is_read_only && errno == ENOENT) ? 0 : errno;
    struct files *f = error == 0 ? mem_alloc_zero(1, sizeof *f) : NULL;
    if (!f) {
        if (lock >= 0) close(lock);
        close(directory);
        errno = error;
        return error != 0 ? err_of_open(error) : ERR_NOMEM;
    }
    f->directory = directory;
    f->lock = lock;
    f->is_read_only = is_read_only;
    *ret_files = f;
    return ERR_OK;
}

enum err files_open(const char *path, struct files **ret_files)
{
    return files_new(open_directory(path), false, ret_files);
}

enum err files_open_read_only(const char *path, struct files **ret_files)
{
    return files_new(open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC), true, ret_files);
}

enum err files_open_backup(int fd, uint64_t offset, struct files **ret_files)
{
    struct files *f = mem_alloc(sizeof *f);
    if (!f) return ERR_NOMEM;
    *f = (struct files){ .directory = -1, .lock = -1, .backup = fd, .is_read_only = true };
    struct backup_member member;
    enum err err;
    while ((err = tar_read_header(fd, offset, &member.file)) == ERR_OK) {
        member.start = offset + TAR_BLOCK_BYTES;
        offset = member.start + tar_padded(member.file.bytes);
        if (strlen(member.file.name) < STORAGE_NAME_MAX) buffer_bytes(&f->members, bytes_of(&member, sizeof member));
    }
    if (err == ERR_STALE) err = buffer_end(&f->members);
    if (err == ERR_OK)
        *ret_files = f;
    else
        files_close(f);
    return err == ERR_INVALID ? ERR_CORRUPT : err;
}

void files_close(struct files *f)
{
    if (!f) return;
    if (f->lock >= 0) close(f->lock);
    if (f->directory >= 0) close(f->directory);
    buffer_release(&f->members);
    mem_free(f);
}

int files_directory(const struct files *f)
{
    return f->directory;
}

int files_last_error(const struct files *f)
{
    return atomic_load_explicit(&f->last_error, memory_order_relaxed);
}

bool files_are_copy_on_write(const struct files *f)
{
    struct statfs system;
    const uint32_t type = fstatfs(f->directory, &system) == 0 ? (uint32_t)system.f_type : 0;
    return type == BTRFS_SUPER_MAGIC || type == MAGIC_ZFS || type == MAGIC_BCACHEFS;
}

/* If the free space is unknown, writes proceed and report any error themselves. */
bool files_space_is_low(void *disk)
{
    const struct files *f = disk;
    struct statfs system;
    return fstatfs(f->directory, &system) == 0 && system.f_bavail * (uint64_t)system.f_frsize < FREE_BYTES_MIN;
}

/* Errors */

static enum err files_fail(struct files *f, int error)
{
    atomic_store_explicit(&f->last_error, error, memory_order_relaxed);
    switch (error) {
    case ENOSPC:
    case EDQUOT:
    case EFBIG:
        return ERR_FULL;
    case ENOENT:
        return ERR_NOT_FOUND;
    case EEXIST:
        return ERR_EXISTS;
    case ENOMEM:
        return ERR_NOMEM;
    default:
        return ERR_IO;
    }
}

/* For failures that leave the state unknown. */
static enum err files_fail_hard(struct files *f, int error)
{
    (void)files_fail(f, error);
    return ERR_IO;
}

static enum err sync_directory(struct files *f)
{
    return fsync(f->directory) == 0 ? ERR_OK : files_fail_hard(f, errno);
}

/* The operations */

static enum err files_list(void *disk, storage_name_visitor *visitor, void *context)
{
    struct files *f = disk;
    int fd = openat(f->directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) return files_fail_hard(f, errno);
    DIR *directory = fdopendir(fd);
    if (!directory) {
        (void)close_after_error(fd);
        return files_fail_hard(f, errno);
    }
    enum err err = ERR_OK;
    for (;;) {
        errno = 0;
        const struct dirent *item = readdir(directory);
        if (!item) break;
        struct stat about;
        if (strlen(item->d_name) >= STORAGE_NAME_MAX) continue; /* never one of ours */
        if (fstatat(f->directory, item->d_name, &about, AT_SYMLINK_NOFOLLOW) != 0) break;
        if (S_ISREG(about.st_mode)) visitor(context, item->d_name, (uint64_t)about.st_size);
    }
    if (errno != 0) err = files_fail_hard(f, errno);
    closedir(directory);
    return err;
}

static enum err file_new(struct files *f, int fd, uint64_t bytes, struct storage_file **ret_file)
{
    struct storage_file *file = mem_alloc(sizeof *file);
    if (!file) return ERR_NOMEM;
    *file = (struct storage_file){ f, fd, bytes, 0 };
    *ret_file = file;
    return ERR_OK;
}

/* btrfs needs new blocks to overwrite reserved ones, unless the file opts out while it is still empty. */
static int disable_copy_on_write(int fd)
{
    struct statfs system;
    int flags = 0;
    if (fstatfs(fd, &system) != 0) return errno;
    if ((uint32_t)system.f_type != BTRFS_SUPER_MAGIC) return 0;
    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0) return errno;
    /* An inherited compression flag excludes FS_NOCOW_FL, and has to be cleared in a call of its own. */
    flags &= ~(FS_COMPR_FL | FS_NOCOMP_FL);
    if (ioctl(fd, FS_IOC_SETFLAGS, &flags) != 0) return errno;
    flags |= FS_NOCOW_FL;
    return ioctl(fd, FS_IOC_SETFLAGS, &flags) == 0 || errno == EPERM ? 0 : errno; /* EPERM: a zoned device */
}

/* 0 or an error number, as posix_fallocate. */
static int reserve_room(int fd, uint64_t bytes)
{
    if (bytes > INT64_MAX) return EFBIG;
    int error = bytes > 0 ? disable_copy_on_write(fd) : 0;
    if (error != 0) return error;
    do error = bytes > 0 ? posix_fallocate(fd, 0, (off_t)bytes) : 0;
    while (error == EINTR);
    if (error == 0 && fsync(fd) != 0) error = errno;
    return error;
}

/* Running out of descriptors changes nothing and is temporary, since connections close, so it counts as ERR_FULL. */
static enum err create_fail(struct files *f, int error)
{
    const enum err err = files_fail(f, error);
    return error == EMFILE || error == ENFILE ? ERR_FULL : err;
}

static enum err files_create(void *disk, const char *name, uint64_t reserve, struct storage_file **ret_file)
{
    struct files *f = disk;
    int fd = openat(f->directory, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, FILE_MODE);
    if (fd < 0) return create_fail(f, errno);
    files_give_to_owner(f->directory, fd);
    int error = reserve_room(fd, reserve);
    enum err err = error != 0 ? files_fail(f, error) : sync_directory(f);
    if (err == ERR_OK) err = file_new(f, fd, reserve, ret_file);
    if (err == ERR_OK) return ERR_OK;
    close(fd);
    if (unlinkat(f->directory, name, 0) != 0) return files_fail_hard(f, errno);
    return err;
}

static enum err files_open_file(void *disk, const char *name, struct storage_file **ret_file, uint64_t *ret_bytes)
{
    struct files *f = disk;
    int fd = openat(f->directory, name, (f->is_read_only ? O_RDONLY : O_RDWR) | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0) return files_fail(f, errno);
    struct stat about;
    enum err err = fstat(fd, &about) == 0 ? ERR_OK : files_fail_hard(f, errno);
    if (err == ERR_OK) err = file_new(f, fd, (uint64_t)about.st_size, ret_file);
    if (err != ERR_OK) {
        close(fd);
        return err;
    }
    *ret_bytes = (*ret_file)->bytes;
    return ERR_OK;
}

int files_read_exactly(int fd, uint64_t offset, uint8_t *into, uint64_t len)
{
    for (uint64_t done = 0; done < len;) {
        const ssize_t n = pread(fd, into + done, (size_t)(len - done), (off_t)(offset + done));
        if (n < 0 && errno == EINTR) continue;
        if (n <= 0) return n < 0 ? errno : ENODATA;
        done += (uint64_t)n;
    }
    return 0;
}

static enum err files_read(struct storage_file *file, uint64_t offset, uint8_t *into, uint64_t len)
{
    const int fd = file->start > 0 ? file->files->backup : file->fd;
    const int error = files_read_exactly(fd, file->start + offset, into, len);
    return error == 0 ? ERR_OK : files_fail_hard(file->files, error);
}

/* ERR_FULL guarantees that nothing changed, so a partial append is undone by truncation. */
static enum err write_fail(struct storage_file *file, uint64_t offset, size_t done, int error)
{
    bool is_undone = done == 0 || (offset >= file->bytes && ftruncate(file->fd, (off_t)file->bytes) == 0);
    return is_undone ? files_fail(file->files, error) : files_fail_hard(file->files, error);
}

static enum err files_write(struct storage_file *file, uint64_t offset, struct bytes bytes)
{
    for (size_t done = 0; done < bytes.len;) {
        size_t chunk = bytes.len - done < WRITE_BYTES_MAX ? bytes.len - done : WRITE_BYTES_MAX;
        ssize_t n = pwrite(file->fd, bytes.ptr + done, chunk, (off_t)(offset + done));
        if (n < 0 && errno == EINTR) continue;
        if (n <= 0) return write_fail(file, offset, done, n < 0 ? errno : EIO);
        done += (size_t)n;
    }
    if (offset + bytes.len > file->bytes) file->bytes = offset + bytes.len;
    return ERR_OK;
}

static enum err files_sync(struct storage_file *file)
{
    return fdatasync(file->fd) == 0 ? ERR_OK : files_fail_hard(file->files, errno);
}

static void files_close_file(struct storage_file *file)
{
    if (!file) return;
    if (file->fd >= 0) close(file->fd);
    mem_free(file);
}

static enum err files_rename(void *disk, const char *from, const char *to)
{
    struct files *f = disk;
    if (renameat(f->directory, from, f->directory, to) != 0) return files_fail(f, errno);
    return sync_directory(f);
}

static enum err files_remove(void *disk, const char *name)
{
    struct files *f = disk;
    if (unlinkat(f->directory, name, 0) != 0) return files_fail(f, errno);
    return sync_directory(f);
}

/* A backup in place of the directory */

static enum err backup_list(void *disk, storage_name_visitor *visitor, void *context)
{
    const struct files *f = disk;
    const struct backup_member *members = (const void *)f->members.ptr;
    for (size_t i = 0; i < f->members.len / sizeof *members; i++)
        visitor(context, members[i].file.name, members[i].file.bytes);
    return ERR_OK;
}

static enum err backup_open_file(void *disk, const char *name, struct storage_file **ret_file, uint64_t *ret_bytes)
{
    struct files *f = disk;
    const struct backup_member *members = (const void *)f->members.ptr;
    for (size_t i = 0; i < f->members.len / sizeof *members; i++) {
        if (strcmp(name, members[i].file.name) != 0) continue;
        const enum err err = file_new(f, -1, members[i].file.bytes, ret_file);
        if (err != ERR_OK) return err;
        (*ret_file)->start = members[i].start;
        *ret_bytes = members[i].file.bytes;
        return ERR_OK;
    }
    return ERR_NOT_FOUND;
}

/* No-op writes for read-only mode */

static enum err noop_create(void *disk, const char *name, uint64_t reserve, struct storage_file **ret_file)
{
    (void)name;
    return file_new(disk, -1, reserve, ret_file);
}

struct storage files_storage(struct files *f)
{
    static const struct storage_ops ops = {
        .list = files_list,
        .create = files_create,
        .open = files_open_file,
        .read = files_read,
        .write = files_write,
        .sync = files_sync,
        .close = files_close_file,
        .rename = files_rename,
        .remove = files_remove,
    };
    return (struct storage){ &ops, f };
}

struct storage files_storage_read_only(struct files *f)
{
    static const struct storage_ops ops = {
        .list = files_list,
        .create = noop_create,
        .open = files_open_file,
        .read = files_read,
        .write = null_write,
        .sync = null_sync,
        .close = files_close_file,
        .rename = null_rename,
        .remove = null_remove,
    };
    static const struct storage_ops backup_ops = { backup_list,      noop_create, backup_open_file,
                                                   files_read,       null_write,  null_sync,
                                                   files_close_file, null_rename, null_remove };
    return (struct storage){ f->directory < 0 ? &backup_ops : &ops, f };
}

int files_descriptor(const struct files *f, const char *name, uint64_t *ret_bytes)
{
    struct stat about;
    int fd = openat(f->directory, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0) return -errno;
    if (fstat(fd, &about) == 0) {
        *ret_bytes = (uint64_t)about.st_size;
        return fd;
    }
    (void)close_after_error(fd);
    return -errno;
}
