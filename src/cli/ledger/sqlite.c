/* SPDX-License-Identifier: Apache-2.0 */
/* The driver for SQLite. */
#include "base/alloc.h"
#include "cli/ledger/driver.h"
#include "cli/ledger/sqlite_snapshot.h"
#include "os/entropy.h"

#include <errno.h>
#include <inttypes.h>
#include <sqlite3.h>
#include <stdio.h>
#include <sys/stat.h>

#define PREPARED_MAX 32

struct sqlite {
    sqlite3 *handle;
    sqlite3_stmt *prepared[PREPARED_MAX]; /* the latest statements, replaced in a cycle */
    size_t prepared_next;
    struct sqlite_snapshot snapshot;
};

static bool fail(struct database *d)
{
    const struct sqlite *s = d->connection;
    const int code = sqlite3_errcode(s->handle), number = sqlite3_system_errno(s->handle);
    if ((code == SQLITE_CANTOPEN || code == SQLITE_IOERR) && number != 0)
        return driver_fail(d, "%s (%s)", sqlite3_errmsg(s->handle), strerror(number));
    return driver_fail(d, "%s", sqlite3_errmsg(s->handle));
}

static sqlite3_stmt *prepare(struct sqlite *s, const char *sql)
{
    for (size_t i = 0; i < PREPARED_MAX; i++) {
        if (s->prepared[i] && strcmp(sqlite3_sql(s->prepared[i]), sql) == 0) return s->prepared[i];
    }
    sqlite3_stmt **slot = &s->prepared[s->prepared_next++ % PREPARED_MAX];
    sqlite3_finalize(*slot);
    return sqlite3_prepare_v2(s->handle, sql, -1, slot, NULL) == SQLITE_OK ? *slot : NULL;
}

/* To SQLite, $2 is a name, and its position is that of its first use. */
static int bind_parameters(sqlite3_stmt *statement, const struct query *query)
{
    int code = SQLITE_OK;
    for (int i = 1; code == SQLITE_OK && i <= sqlite3_bind_parameter_count(statement); i++) {
        int64_t number;
        REQUIRE(bytes_to_int64(bytes_of_text(sqlite3_bind_parameter_name(statement, i) + 1), &number) == ERR_OK);
        REQUIRE(number >= 1 && number <= query->parameters_count);
        code = sqlite3_bind_text(statement, i, query->parameters[number - 1], -1, SQLITE_STATIC);
    }
    return code;
}

static int step_rows(sqlite3_stmt *statement, const struct query *query)
{
    int code;
    while ((code = sqlite3_step(statement)) == SQLITE_ROW) {
        const char *columns[DATABASE_COLUMNS_MAX];
        const int count = sqlite3_column_count(statement);
        REQUIRE(count <= DATABASE_COLUMNS_MAX);
        for (int i = 0; i < count; i++) {
            const bool is_null = sqlite3_column_type(statement, i) == SQLITE_NULL;
            columns[i] = (const char *)sqlite3_column_text(statement, i);
            if (!columns[i] && !is_null) return SQLITE_NOMEM;
        }
        if (query->row && !query->row(query->context, columns)) return SQLITE_DONE;
    }
    return code;
}

static bool sqlite_query(struct database *d, const struct query *query)
{
    struct sqlite *s = d->connection;
    sqlite3_stmt *statement = prepare(s, query->sql);
    if (!statement) return fail(d);
    const bool is_done =
        (bind_parameters(statement, query) == SQLITE_OK && step_rows(statement, query) == SQLITE_DONE) || fail(d);
    if (is_done && query->changes) *query->changes += (uint64_t)sqlite3_changes(sqlite3_db_handle(statement));
    sqlite3_reset(statement); /* it only repeats the error of the last step */
    sqlite3_clear_bindings(statement);
    return sqlite_snapshot_check(&s->snapshot, d) && is_done;
}

static bool limit_lock_waits(struct database *d)
{
    const struct sqlite *s = d->connection;
    return sqlite3_busy_timeout(s->handle, (int)driver_wait_ms(d, LOCK_WAIT_MS)) == SQLITE_OK || fail(d);
}

/* Without stable plans, a partial index makes SQLite compile a statement again for each new parameter. */
static bool configure(struct database *d)
{
    const struct sqlite *s = d->connection;
    return limit_lock_waits(d) &&
           (sqlite3_db_config(s->handle, SQLITE_DBCONFIG_ENABLE_QPSG, 1, (int *)NULL) == SQLITE_OK || fail(d));
}

/* With the -wal and -shm files left in place, a user who cannot write to the directory can still read. */
static bool configure_writer(struct database *d)
{
    const struct sqlite *s = d->connection;
    if (sqlite3_db_readonly(s->handle, "main") == 1) return driver_fail(d, "the file is not writable");
    return database_run(d, "PRAGMA journal_mode = WAL") && database_run(d, "PRAGMA synchronous = FULL") &&
           database_run(d, "PRAGMA journal_size_limit = 134217728") &&
           database_run(d, "PRAGMA wal_autocheckpoint = 16000") && database_run(d, "PRAGMA cache_size = -40000") &&
           (sqlite3_file_control(s->handle, "main", SQLITE_FCNTL_PERSIST_WAL, &(int){ 1 }) == SQLITE_OK || fail(d));
}

static enum err sqlite_open(struct database *d, const char *location)
{
    snprintf(d->name, sizeof d->name, "%s", location);
    struct sqlite *s = d->connection = mem_alloc_zero(1, sizeof *s);
    /* The prefix keeps SQLite from reading the name as a URI, which could select a database in memory. */
    char *path = sqlite3_mprintf("%s%s", location[0] == '/' ? "" : "./", location);
    const int flags = d->access == DATABASE_READ ? SQLITE_OPEN_READONLY : SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE;
    const mode_t mask = umask(S_IRWXG | S_IRWXO); /* SQLite gives -wal and -shm the mode of the database */
    const bool is_open =
        s && path ? sqlite3_open_v2(path, &s->handle, flags | SQLITE_OPEN_NOMUTEX, NULL) == SQLITE_OK || fail(d)
                  : driver_fail(d, "%s", err_text(ERR_NOMEM));
    umask(mask);
    sqlite3_free(path);
    if (is_open && d->access == DATABASE_READ && !sqlite_snapshot_open(&s->snapshot, d, &s->handle)) return ERR_IO;
    if (is_open && configure(d) && (d->access == DATABASE_READ || configure_writer(d))) return ERR_OK;
    const int code = s ? sqlite3_errcode(s->handle) : SQLITE_NOMEM;
    return code == SQLITE_OK || code == SQLITE_CANTOPEN || code == SQLITE_NOTADB ? ERR_INVALID : ERR_IO;
}

static void sqlite_close(struct database *d)
{
    struct sqlite *s = d->connection;
    if (!s) return;
    for (size_t i = 0; i < PREPARED_MAX; i++) sqlite3_finalize(s->prepared[i]);
    sqlite3_close_v2(s->handle);
    sqlite_snapshot_close(&s->snapshot);
    mem_free(s);
}

/* Rows that are committed to a deleted file would be acknowledged and lost. */
static bool check_not_moved(struct database *d)
{
    const struct sqlite *s = d->connection;
    int has_moved = 0;
    if (sqlite3_file_control(s->handle, "main", SQLITE_FCNTL_HAS_MOVED, &has_moved) != SQLITE_OK) return fail(d);
    if (!has_moved) return true;
    /* The latest rows are in the -wal file, which has stayed behind. This copies them to the moved file. */
    if (sqlite3_wal_checkpoint_v2(s->handle, "main", SQLITE_CHECKPOINT_TRUNCATE, NULL, NULL) != SQLITE_OK)
        return fail(d);
    return driver_fail(d, "the file was moved, replaced or deleted");
}

static bool sqlite_begin(struct database *d)
{
    if (d->access == DATABASE_READ) return database_run(d, "BEGIN");
    return limit_lock_waits(d) && check_not_moved(d) && database_run(d, "BEGIN IMMEDIATE");
}

static bool sqlite_commit(struct database *d)
{
    return database_run(d, "COMMIT");
}

/* Not the device, whose number can change with a reboot or a new mount. */
static bool sqlite_instance(struct database *d, struct instance *instance)
{
    const struct sqlite *s = d->connection;
    struct stat status;
    if (stat(sqlite3_db_filename(s->handle, "main"), &status) != 0) return driver_fail(d, "%s", strerror(errno));
    snprintf(instance->location, sizeof instance->location, "sqlite:%" PRIu64, (uint64_t)status.st_ino);
    snprintf(instance->next_fingerprint, sizeof instance->next_fingerprint, "%" PRIx64, entropy_u64());
    return true;
}

const struct driver sqlite_driver = { DATABASE_SQLITE, sqlite_open,   sqlite_close,   sqlite_query,
                                      sqlite_begin,    sqlite_commit, sqlite_instance };
