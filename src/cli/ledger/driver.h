/* SPDX-License-Identifier: Apache-2.0 */
/* driver: what database.c needs from each kind of database. */
#ifndef QUIPU_CLI_LEDGER_DRIVER_H
#define QUIPU_CLI_LEDGER_DRIVER_H

#include "cli/ledger/database.h"

#define LOCK_WAIT_MS 20000
#define INSTANCE_TEXT_BYTES 65

/* What tells a database from its copies. No text contains a space. */
struct instance {
    char location[INSTANCE_TEXT_BYTES];
    bool is_ambiguous; /* a copy may well have the same location */
    /* Where and when the row `identity` was stored, which no logical copy preserves; or empty. */
    char fingerprint[INSTANCE_TEXT_BYTES];
    /* The same once this transaction has written that row. It differs in each transaction. */
    char next_fingerprint[INSTANCE_TEXT_BYTES];
};

struct driver {
    enum database_kind kind;
    /* Sets d->name and d->connection. Fails as database_open; `close` is called in any case. */
    enum err (*open)(struct database *d, const char *location);
    void (*close)(struct database *d);
    bool (*query)(struct database *d, const struct query *query);
    bool (*begin)(struct database *d);
    bool (*commit)(struct database *d);
    /* Within a write transaction. *instance starts as zeros. */
    bool (*instance)(struct database *d, struct instance *instance);
};

extern const struct driver sqlite_driver, postgresql_driver;

struct database {
    const struct driver *driver;
    void *connection;
    enum database_access access;
    struct database_attempt attempt;
    char name[256];
    char identity[DATABASE_IDENTITY_BYTES];
    char error[DATABASE_ERROR_BYTES];
};

/* Sets d->error, on one line. Always false. */
bool driver_fail(struct database *d, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* How long a wait that starts now may last: `max_ms`, or less if the attempt's time runs out. */
uint64_t driver_wait_ms(const struct database *d, uint64_t max_ms);

#endif
