/* SPDX-License-Identifier: Apache-2.0 */
/* database: the SQLite or PostgreSQL database that holds the exported ledger, behind one interface.
 *
 * 1. Parameters are $1, $2, ... in both kinds. Parameters and results are text, or NULL for SQL's NULL.
 * 2. Results look the same in both kinds: a time as database_time writes it, a boolean as 0 or 1. JSON may differ in
 *    white space and in the order of members.
 * 3. Users' text is stored as stored_text.h describes.
 * 4. No message contains the password of a URL.
 * 5. Every wait for a host, a lock or a commit has a deadline. A writer's statement has one too, unless it `is_long`.
 *
 * The tables are in schema.c. A function that returns false leaves the reason in database_error. */
#ifndef QUIPU_CLI_LEDGER_DATABASE_H
#define QUIPU_CLI_LEDGER_DATABASE_H

#include "base/bytes.h"

#define DATABASE_VARIABLE "QUIPU_LEDGER_DATABASE" /* replaces the operand DATABASE */
#define DATABASE_ERROR_BYTES 768
#define DATABASE_COLUMNS_MAX 32
#define DATABASE_IDENTITY_BYTES 201

enum database_kind { DATABASE_SQLITE, DATABASE_POSTGRESQL };
enum database_access {
    DATABASE_READ,  /* the tables must exist */
    DATABASE_WRITE, /* creates the tables, and SQLite's file */
};

struct database;

/* `location` is a path, or a postgresql:// or postgres:// URL. ERR_INVALID: trying again cannot help, as with a
 * malformed URL or without libpq. ERR_IO: any other failure. Both come with a line in ret_error. */
MUST_USE enum err database_open(const char *location, enum database_access access, struct database **ret_database,
                                char ret_error[DATABASE_ERROR_BYTES]);

/* For a writer that opens the database again after a failure. */
struct database_attempt {
    uint32_t failures; /* each one moves the start of the search to the URL's next host */
    /* Waits end `timeout_ms` after *progress_ms, a time of clock_ms, but last at least two seconds. A query that
     * `is_long` and succeeds adds its running time to *progress_ms. NULL leaves only the fixed deadlines. */
    uint64_t *progress_ms;
    uint64_t timeout_ms;
};
/* Like database_open with DATABASE_WRITE. */
MUST_USE enum err database_open_attempt(const char *location, struct database_attempt attempt,
                                        struct database **ret_database, char ret_error[DATABASE_ERROR_BYTES]);
/* Rolls back an open transaction. NULL is fine. */
void database_close(struct database *d);

enum database_kind database_kind(const struct database *d);
/* For messages: the path, or the database's name and host. */
const char *database_name(const struct database *d);
/* The name under which the cluster knows the database; see identity.h. Only with DATABASE_WRITE. */
const char *database_identity(const struct database *d);
/* One line that starts with the name. */
const char *database_error(const struct database *d);

/* Receives one row, which is valid during the call. It must not use the database. Returning false skips the remaining
 * rows, which is not a failure. */
typedef bool database_row(void *context, const char *const *columns);

struct query {
    const char *sql; /* one statement */
    const char *const *parameters;
    int parameters_count;
    database_row *row; /* or NULL */
    void *context;
    uint64_t *changes; /* grows by the number of rows that an INSERT, UPDATE or DELETE has changed; or NULL */
    bool is_long;      /* lifts the limit on the statement's running time, but not on waits for a lock or a dead host */
};

/* Streams the rows, so a result of any size needs little memory. */
MUST_USE bool database_query(struct database *d, const struct query *query);
/* For a statement without parameters or results. */
MUST_USE bool database_run(struct database *d, const char *sql);
/* A callback for rows that sets the bool in `context`. */
bool database_note_row(void *context, const char *const *columns);

/* With DATABASE_READ, all queries of a transaction see one snapshot. With DATABASE_WRITE, a transaction excludes those
 * of other exporters, and begins only in the database that was opened. Its commit always writes, so all that it has
 * written or read is then on the disk and on any synchronous standby. After a failure, close the database. */
MUST_USE bool database_begin(struct database *d);
MUST_USE bool database_commit(struct database *d);

/* The time before which no row is missing, in any shard or region; 0 if there is none yet. A period is final if it
 * ends at or before this time. */
MUST_USE bool database_complete_until(struct database *d, int64_t *ret_ms);
/* When the first ledger that has fed the database was enabled; 0 if there is none yet. */
MUST_USE bool database_ledger_start(struct database *d, int64_t *ret_ms);

/* 2027-01-04T15:00:00.000Z, which sorts as text. Times outside the years 1970 to 9999 are clamped. */
struct database_time {
    char text[25];
};
struct database_time database_time(int64_t ms);
/* Also accepts PostgreSQL's ISO format, such as 2027-01-04 16:00:00.5+01. False for NULL. */
MUST_USE bool database_time_read(const char *text, int64_t *ret_ms);

#endif
