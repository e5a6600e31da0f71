/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/driver.h"

#include <stdarg.h>
#include <stdio.h>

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

bool driver_append_value(void *context, const char *const *columns)
{
    if (columns[0]) buffer_text(context, columns[0]);
    return true;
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

const char *database_error(const struct database *d)
{
    return d->error;
}

bool database_query(struct database *d, const struct query *query)
{
    return d->driver->query(d, query);
}

bool database_run(struct database *d, const char *sql)
{
    return database_query(d, &(struct query){ .sql = sql });
}

bool database_begin(struct database *d)
{
    return d->driver->begin(d);
}

bool database_commit(struct database *d)
{
    return database_run(d, "COMMIT");
}
