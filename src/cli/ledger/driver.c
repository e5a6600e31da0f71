/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/driver.h"

#include "os/clock.h"

#include <stdarg.h>
#include <stdio.h>

#define WAIT_MS_MIN 2000 /* so that a healthy database is not blamed for time that was spent elsewhere */

bool driver_fail(struct database *d, const char *format, ...)
{
    char reason[DATABASE_ERROR_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(reason, sizeof reason, format, arguments);
    va_end(arguments);
    size_t len = (size_t)snprintf(d->error, sizeof d->error, "%s:", d->name);
    bool needs_space = true;
    for (const char *at = reason; *at && len + 2 < sizeof d->error; at++) {
        const bool is_space = strchr(" \t\n", *at) != NULL;
        if (!is_space && needs_space) d->error[len++] = ' ';
        if (!is_space) d->error[len++] = *at;
        needs_space = is_space;
    }
    d->error[len] = '\0';
    return false;
}

uint64_t driver_wait_ms(const struct database *d, uint64_t max_ms)
{
    if (!d->attempt.progress_ms) return max_ms;
    const uint64_t spent_ms = lesser(clock_ms() - *d->attempt.progress_ms, d->attempt.timeout_ms);
    return lesser(greater(d->attempt.timeout_ms - spent_ms, WAIT_MS_MIN), max_ms);
}

bool database_note_row(void *context, const char *const *columns)
{
    (void)columns;
    return *(bool *)context = true;
}

/* --- The functions of database.h that only call the driver --- */

enum database_kind database_kind(const struct database *d)
{
    return d->driver->kind;
}

const char *database_name(const struct database *d)
{
    return d->name;
}

const char *database_identity(const struct database *d)
{
    return d->identity;
}

const char *database_error(const struct database *d)
{
    return d->error;
}

bool database_query(struct database *d, const struct query *query)
{
    if (!query->is_long || !d->attempt.progress_ms) return d->driver->query(d, query);
    const uint64_t start_ms = clock_ms();
    if (!d->driver->query(d, query)) return false;
    *d->attempt.progress_ms = lesser(*d->attempt.progress_ms + clock_ms() - start_ms, clock_ms());
    return true;
}

bool database_run(struct database *d, const char *sql)
{
    return database_query(d, &(struct query){ .sql = sql });
}

bool database_commit(struct database *d)
{
    return d->driver->commit(d);
}
