/* SPDX-License-Identifier: Apache-2.0 */
/* The driver for PostgreSQL. It keeps no state in the session, so it also works through a pooler of transactions. */
#include "cli/ledger/driver.h"
#include "cli/ledger/libpq.h"

#include <stdio.h>
#include <stdlib.h>

#define LOCK_KEY "8175556650959006823" /* of the exporters' advisory lock; arbitrary */

static const struct libpq *pq;

static bool fail(struct database *d, const struct pg_result *result)
{
    const char *message = result ? pq->resultErrorField(result, PG_FIELD_MESSAGE) : NULL;
    return driver_fail(d, "%s", message ? message : pq->errorMessage(d->connection));
}

/* Returns whether the caller wants more rows. */
static bool deliver_row(const struct pg_result *result, int row, const struct query *query)
{
    const char *columns[DATABASE_COLUMNS_MAX];
    struct database_time times[DATABASE_COLUMNS_MAX];
    const int count = pq->nfields(result);
    REQUIRE(count <= DATABASE_COLUMNS_MAX);
    for (int i = 0; i < count; i++) {
        const char *value = columns[i] = pq->getisnull(result, row, i) ? NULL : pq->getvalue(result, row, i);
        const unsigned type = pq->ftype(result, i);
        int64_t ms;
        if (value && type == PG_TYPE_BOOLEAN) columns[i] = value[0] == 't' ? "1" : "0";
        if (type == PG_TYPE_TIMESTAMPTZ && database_time_read(value, &ms)) {
            times[i] = database_time(ms);
            columns[i] = times[i].text;
        }
    }
    return query->row(query->context, columns);
}

static bool postgresql_query(struct database *d, const struct query *query)
{
    if (!pq->sendQueryParams(d->connection, query->sql, query->parameters_count, NULL, query->parameters, NULL, NULL,
                             0))
        return fail(d, NULL);
    bool is_ok = true, wants_rows = query->row != NULL;
    if (wants_rows) (void)pq->setSingleRowMode(d->connection); /* otherwise the rows come in one result */
    for (struct pg_result *result; (result = pq->getResult(d->connection)); pq->clear(result)) {
        const int status = pq->resultStatus(result);
        if (is_ok && status != PG_COMMAND_OK && status != PG_TUPLES_OK && status != PG_SINGLE_TUPLE)
            is_ok = fail(d, result);
        int64_t changes;
        if (is_ok && query->changes && bytes_to_int64(bytes_of_text(pq->cmdTuples(result)), &changes) == ERR_OK)
            *query->changes += (uint64_t)changes;
        for (int row = 0; is_ok && wants_rows && row < pq->ntuples(result); row++)
            wants_rows = deliver_row(result, row, query);
    }
    return is_ok;
}

static const char *option_value(const struct pg_option *options, const char *keyword)
{
    while (options->keyword && strcmp(options->keyword, keyword) != 0) options++;
    return options->keyword && options->value ? options->value : "";
}

/* libpq's own message about a malformed URL quotes it. An unescaped @ or / in a password moves a part of the password
 * into the host, port or database, which later messages would show. */
static bool read_name(struct database *d, const char *url)
{
    struct pg_option *options = pq->conninfoParse(url, NULL);
    bool is_valid = options != NULL;
    if (options) {
        const char *host = option_value(options, "host"), *port = option_value(options, "port");
        const char *name = option_value(options, "dbname");
        is_valid = !strchr(host, '@') && !strchr(name, '@') && port[strspn(port, "0123456789,")] == '\0';
        if (is_valid) snprintf(d->name, sizeof d->name, "postgresql://%s%s%s/%s", host, *port ? ":" : "", port, name);
        pq->conninfoFree(options);
    }
    return is_valid || driver_fail(d, "the URL is invalid; its form is postgresql://USER:PASSWORD@HOST:PORT/DATABASE"
                                      "?OPTION=VALUE, with characters such as @, / and %% percent-encoded");
}

static void ignore_notice(void *context, const char *message)
{
    (void)context;
    (void)message;
}

/* The URL overrides the options before it. The keepalives end a wait for a host that has vanished. */
static struct pg_conn *connect_to(const char *url)
{
    const char *timeout = getenv("PGCONNECT_TIMEOUT");
    const char *const keywords[] = { "connect_timeout",           "keepalives_idle",
                                     "keepalives_interval",       "keepalives_count",
                                     "fallback_application_name", "dbname",
                                     "client_encoding",           NULL };
    const char *const values[] = { timeout ? timeout : "10", "15", "5", "3", "quipu ledger", url, "UTF8", NULL };
    return pq->connectdbParams(keywords, values, 1);
}

static enum err postgresql_open(struct database *d, const char *location)
{
    const char *reason = NULL;
    snprintf(d->name, sizeof d->name, "PostgreSQL");
    pq = libpq_load(&reason);
    if (!pq) driver_fail(d, "cannot load its client library; install libpq (libpq5 on Debian): %s", reason);
    if (!pq || !read_name(d, location)) return ERR_INVALID;
    d->connection = connect_to(location);
    if (pq->status(d->connection) != PG_CONNECTION_OK) {
        fail(d, NULL);
        return ERR_IO;
    }
    pq->setNoticeProcessor(d->connection, ignore_notice, NULL);
    const char *encoding = pq->parameterStatus(d->connection, "server_encoding");
    if (!encoding || strcmp(encoding, "UTF8") == 0) return ERR_OK;
    driver_fail(d, "its encoding is %s, which cannot hold every name; create a database with ENCODING 'UTF8'",
                encoding);
    return ERR_INVALID;
}

static void postgresql_close(struct database *d)
{
    if (d->connection) pq->finish(d->connection);
}

/* A writer overrides synchronous_commit = off, under which a crash would lose acknowledged rows. The timeout takes the
 * lock from an exporter that is frozen or cut off. */
static bool postgresql_begin(struct database *d)
{
    if (d->access == DATABASE_READ)
        return database_run(d, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY") &&
               database_run(d, "SET LOCAL DateStyle = ISO");
    return database_run(d, "BEGIN ISOLATION LEVEL READ COMMITTED") &&
           database_run(d, "SELECT set_config('DateStyle', 'ISO', true), set_config('jit', 'off', true), "
                           "set_config('idle_in_transaction_session_timeout', '30s', true), "
                           "CASE current_setting('synchronous_commit') WHEN 'off' "
                           "THEN set_config('synchronous_commit', 'on', true) END, "
                           "pg_advisory_xact_lock(" LOCK_KEY ")");
}

/* A standby shares both numbers, so a failover needs no --take-over. Some providers hide the system identifier. */
static bool postgresql_instance(struct database *d, struct buffer *text)
{
    struct buffer allowed = { 0 };
    const struct query check = { "SELECT has_function_privilege('pg_control_system()', 'EXECUTE')",
                                 .row = driver_append_value, .context = &allowed };
    const bool is_checked = database_query(d, &check);
    const bool is_allowed = bytes_equal(buffer_view(&allowed), bytes_of_text("1"));
    text->failed |= allowed.failed;
    buffer_release(&allowed);
    const char *sql = is_allowed ? "SELECT 'postgresql:' || system_identifier || ':' || oid FROM pg_control_system(), "
                                   "pg_database WHERE datname = current_database()"
                                 : "SELECT 'postgresql:' || oid FROM pg_database WHERE datname = current_database()";
    return is_checked && database_query(d, &(struct query){ sql, .row = driver_append_value, .context = text });
}

const struct driver postgresql_driver = { DATABASE_POSTGRESQL, postgresql_open,  postgresql_close,
                                          postgresql_query,    postgresql_begin, postgresql_instance };
