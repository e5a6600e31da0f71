/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/database.h"

#include "base/alloc.h"
#include "cli/ledger/driver.h"
#include "cli/ledger/identity.h"
#include "cli/ledger/schema.h"

#include <stdio.h>

/* Connection strings come in many dialects, but start with KEY= or SCHEME:, and a $ is left from a variable that was
 * not expanded. None of them may become the name of a file, which messages would also show. */
static bool is_path(const char *location)
{
    const bool starts_plainly = strcspn(location, "=:") >= strcspn(location, "/") && location[0] != '$';
    return location[0] && starts_plainly && strcmp(location, "-") != 0 && !strstr(location, "://") &&
           !strcasestr(location, "password=");
}

static const struct driver *driver_of(const char *location)
{
    const struct bytes text = bytes_of_text(location);
    if (bytes_starts_with(text, "postgresql://") || bytes_starts_with(text, "postgres://")) return &postgresql_driver;
    return is_path(location) ? &sqlite_driver : NULL;
}

static enum err open_with(const char *location, enum database_access access, struct database_attempt attempt,
                          struct database **ret_database, char ret_error[DATABASE_ERROR_BYTES])
{
    const struct driver *driver = driver_of(location);
    struct database *d = driver ? mem_alloc_zero(1, sizeof *d) : NULL;
    if (!d) {
        snprintf(ret_error, DATABASE_ERROR_BYTES, "%s",
                 driver ? err_text(ERR_NOMEM)
                        : "the database must be the path of a SQLite file, or a URL that starts with postgresql://; "
                          "write ./ before a file name that contains = or :");
        return driver ? ERR_IO : ERR_INVALID;
    }
    d->driver = driver;
    d->access = access;
    d->attempt = attempt;
    enum err err = driver->open(d, location);
    if (err == ERR_OK) err = schema_prepare(d);
    if (err == ERR_OK) {
        *ret_database = d;
        return ERR_OK;
    }
    memcpy(ret_error, d->error, sizeof d->error);
    database_close(d);
    return err;
}

enum err database_open(const char *location, enum database_access access, struct database **ret_database,
                       char ret_error[DATABASE_ERROR_BYTES])
{
    return open_with(location, access, (struct database_attempt){ 0 }, ret_database, ret_error);
}

enum err database_open_attempt(const char *location, struct database_attempt attempt, struct database **ret_database,
                               char ret_error[DATABASE_ERROR_BYTES])
{
    return open_with(location, DATABASE_WRITE, attempt, ret_database, ret_error);
}

bool database_begin(struct database *d)
{
    return d->driver->begin(d) && (d->access == DATABASE_READ || identity_confirm(d));
}

void database_close(struct database *d)
{
    if (d) d->driver->close(d);
    mem_free(d);
}

struct earliest {
    bool is_found;
    int64_t ms;
};

static bool take_earliest(void *context, const char *const *columns)
{
    struct earliest *earliest = context;
    int64_t ms;
    if (!database_time_read(columns[0], &ms)) ms = 0;
    if (!earliest->is_found || ms < earliest->ms) *earliest = (struct earliest){ true, ms };
    return true;
}

static bool read_earliest(struct database *d, const char *name, int64_t *ret_ms)
{
    struct earliest earliest = { 0 };
    const bool is_read = database_query(d, &(struct query){ "SELECT value FROM quipu_ledger_state WHERE name = $1",
                                                            &name, 1, .row = take_earliest, .context = &earliest });
    *ret_ms = earliest.ms;
    return is_read;
}

bool database_complete_until(struct database *d, int64_t *ret_ms)
{
    return read_earliest(d, "complete_until", ret_ms);
}

bool database_ledger_start(struct database *d, int64_t *ret_ms)
{
    return read_earliest(d, "start", ret_ms);
}
