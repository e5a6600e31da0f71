/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/sqlite_snapshot.h"

#include "cli/ledger/driver.h"
#include "os/clock.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#define LOCK_RETRY_MS 10

static bool may_write(const char *path)
{
    char directory[PATH_MAX];
    snprintf(directory, sizeof directory, "%.*s", (int)(strrchr(path, '/') - path + 1), path);
    return access(path, W_OK) == 0 && access(directory, W_OK) == 0;
}

static bool has_content(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 ? status.st_size > 0 : errno != ENOENT;
}

/* With this lock, which every reader holds, no connection that closes can change the file or delete the other two. */
static bool lock_shared(struct database *d, sqlite3 *handle)
{
    const uint64_t deadline_ms = clock_ms() + driver_wait_ms(d, LOCK_WAIT_MS);
    sqlite3_file *file;
    int code = sqlite3_file_control(handle, "main", SQLITE_FCNTL_FILE_POINTER, (void *)&file);
    if (code != SQLITE_OK) return driver_fail(d, "%s", sqlite3_errstr(code));
    while ((code = file->pMethods->xLock(file, SQLITE_LOCK_SHARED)) == SQLITE_BUSY && clock_ms() < deadline_ms)
        sqlite3_sleep(LOCK_RETRY_MS);
    return code == SQLITE_OK || driver_fail(d, "%s", sqlite3_errstr(code));
}

static bool open_immutable(struct database *d, const char *path, sqlite3 **ret_handle)
{
    struct buffer uri = { 0 };
    buffer_text(&uri, "file:");
    for (const char *at = path; *at; at++) buffer_printf(&uri, "%%%02x", (uint8_t)*at);
    buffer_text(&uri, "?immutable=1");
    buffer_u8(&uri, '\0');
    const int flags = SQLITE_OPEN_READONLY | SQLITE_OPEN_URI | SQLITE_OPEN_NOMUTEX;
    *ret_handle = NULL;
    const int code = uri.failed ? SQLITE_NOMEM : sqlite3_open_v2((const char *)uri.ptr, ret_handle, flags, NULL);
    buffer_release(&uri);
    return code == SQLITE_OK || driver_fail(d, "%s", sqlite3_errstr(code));
}

bool sqlite_snapshot_open(struct sqlite_snapshot *snapshot, struct database *d, sqlite3 **handle)
{
    const char *path = sqlite3_db_filename(*handle, "main"), *wal = sqlite3_filename_wal(path);
    char shm[PATH_MAX];
    snprintf(shm, sizeof shm, "%s-shm", path);
    if (may_write(path)) return true;
    if (!lock_shared(d, *handle)) return false;
    if (stat(path, &snapshot->status) != 0) return driver_fail(d, "%s", strerror(errno));
    if ((access(wal, R_OK) == 0 && access(shm, R_OK) == 0) || has_content(sqlite3_filename_journal(path))) return true;
    if (has_content(wal)) return driver_fail(d, "its latest rows need read access to %s and %s", wal, shm);
    snapshot->lock_holder = *handle;
    return open_immutable(d, path, handle);
}

bool sqlite_snapshot_check(const struct sqlite_snapshot *snapshot, struct database *d)
{
    if (!snapshot->lock_holder) return true;
    const struct stat *before = &snapshot->status;
    struct stat now;
    if (stat(sqlite3_db_filename(snapshot->lock_holder, "main"), &now) != 0)
        return driver_fail(d, "%s", strerror(errno));
    return (now.st_size == before->st_size && now.st_mtim.tv_sec == before->st_mtim.tv_sec &&
            now.st_mtim.tv_nsec == before->st_mtim.tv_nsec) ||
           driver_fail(d, "the file changed while it was read; run the command again");
}

void sqlite_snapshot_close(struct sqlite_snapshot *snapshot)
{
    sqlite3_close_v2(snapshot->lock_holder);
}
