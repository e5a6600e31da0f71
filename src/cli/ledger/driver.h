/* SPDX-License-Identifier: Apache-2.0 */
/* driver: what database.c needs from each kind of database. */
#ifndef QUIPU_CLI_LEDGER_DRIVER_H
#define QUIPU_CLI_LEDGER_DRIVER_H

#include "cli/ledger/database.h"

struct driver {
    enum database_kind kind;
    /* Sets d->name and d->connection. Fails as database_open; `close` is called in any case. */
    enum err (*open)(struct database *d, const char *location);
    void (*close)(struct database *d);
    bool (*query)(struct database *d, const struct query *query);
    bool (*begin)(struct database *d);
    /* Appends text that a copy of the database does not share. */
    bool (*instance)(struct database *d, struct buffer *text);
};

extern const struct driver sqlite_driver, postgresql_driver;

struct database {
    const struct driver *driver;
    void *connection;
    enum database_access access;
    char name[256];
    char error[DATABASE_ERROR_BYTES];
};

/* Sets d->error, on one line. Always false. */
bool driver_fail(struct database *d, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Appends the first column of each row, unless it is NULL, to the struct buffer in `context`. */
bool driver_append_value(void *context, const char *const *columns);

#endif
