/* SPDX-License-Identifier: Apache-2.0 */
/* The driver for PostgreSQL. It keeps no state in the session, so it also works through a pooler of transactions. */
#include "base/alloc.h"
#include "cli/ledger/driver.h"
#include "cli/ledger/postgresql_url.h"
#include "os/clock.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>

#define LOCK_KEY "8175556650959006823" /* of the exporters' advisory lock; arbitrary */
#define LOCK_NOT_AVAILABLE "55P03"

#define SILENCE_MS_MAX 30000
#define LONG_SILENCE_MS_MAX 3600000 /* a ping cannot tell that one backend, or a server behind a pooler, is frozen */
#define PING_INTERVAL_MS 10000
#define LOCK_REPORT_MS 500 /* lets the server report a lock timeout before the client gives up */

static const struct libpq *pq;

struct postgresql {
    struct postgresql_url url;
    struct pg_conn *handle;
    bool is_reading; /* within a reader's transaction, where any query may be long */
    bool is_committing;
    char commit_problem[256]; /* why a COMMIT without an error does not count; or empty */
};

static bool fail(struct database *d, const struct pg_result *result)
{
    const struct postgresql *p = d->connection;
    const char *message = result ? pq->resultErrorField(result, PG_FIELD_MESSAGE) : NULL;
    const char *code = result ? pq->resultErrorField(result, PG_FIELD_CODE) : NULL;
    const bool is_locked = code && strcmp(code, LOCK_NOT_AVAILABLE) == 0;
    return driver_fail(d, "%s%s", message ? message : pq->errorMessage(p->handle),
                       is_locked ? " (another session holds a lock, or its commit waits for a standby)" : "");
}

/* --- Waiting. libpq's own waits have no deadline, so the connection is non-blocking. --- */

/* As poll: 1 if the socket is ready, 0 after the timeout, and -1 on failure. */
static int poll_socket(const struct postgresql *p, short events, uint64_t timeout_ms)
{
    const uint64_t deadline_ms = clock_ms() + timeout_ms;
    struct pollfd socket = { .fd = pq->socket(p->handle), .events = events };
    int ready;
    while ((ready = poll(&socket, 1, (int)timeout_ms)) < 0 && errno == EINTR)
        timeout_ms = deadline_ms - lesser(clock_ms(), deadline_ms);
    return ready;
}

/* A frozen server keeps its connections alive, so only a ping tells it from one that computes. */
static int poll_while_alive(const struct database *d, short events)
{
    const struct postgresql *p = d->connection;
    const uint64_t deadline_ms = clock_ms() + LONG_SILENCE_MS_MAX;
    do {
        const int ready = poll_socket(p, events, driver_wait_ms(d, PING_INTERVAL_MS));
        if (ready != 0) return ready;
    } while (clock_ms() < deadline_ms && postgresql_url_ping(&p->url, d, p->handle));
    return poll_socket(p, events, 0);
}

/* Waits for the socket, and reads what has arrived. */
static bool await(struct database *d, short events, bool is_long)
{
    const struct postgresql *p = d->connection;
    const uint64_t start_ms = clock_ms();
    const int ready = is_long ? poll_while_alive(d, events)
                              : poll_socket(p, events, driver_wait_ms(d, SILENCE_MS_MAX) + LOCK_REPORT_MS);
    if (ready < 0) return driver_fail(d, "%s", strerror(errno));
    if (ready > 0) return pq->consumeInput(p->handle) || fail(d, NULL);
    return driver_fail(d, "%s has not answered %sfor %" PRIu64 " s%s", pq->host(p->handle),
                       p->is_committing ? "COMMIT " : "", (clock_ms() - start_ms) / 1000,
                       p->is_committing ? ", and may be waiting for a synchronous standby" : "");
}

/* --- Queries --- */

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

static bool send_query(struct database *d, const struct query *query)
{
    const struct postgresql *p = d->connection;
    if (!pq->sendQueryParams(p->handle, query->sql, query->parameters_count, NULL, query->parameters, NULL, NULL, 0))
        return fail(d, NULL);
    if (query->row) (void)pq->setSingleRowMode(p->handle); /* otherwise the rows come in one result */
    int unsent;
    while ((unsent = pq->flush(p->handle)) == 1) {
        if (!await(d, POLLIN | POLLOUT, false)) return false;
    }
    return unsent == 0 || fail(d, NULL);
}

/* *ret_result is NULL after the last one. */
static bool receive_result(struct database *d, bool is_long, struct pg_result **ret_result)
{
    const struct postgresql *p = d->connection;
    while (pq->isBusy(p->handle)) {
        if (!await(d, POLLIN, is_long)) return false;
    }
    *ret_result = pq->getResult(p->handle);
    return true;
}

static bool take_result(struct database *d, struct pg_result *result, const struct query *query, bool *wants_rows)
{
    const struct postgresql *p = d->connection;
    const int status = pq->resultStatus(result);
    if (status != PG_COMMAND_OK && status != PG_TUPLES_OK && status != PG_SINGLE_TUPLE) return fail(d, result);
    if (p->is_committing && strcmp(pq->cmdStatus(result), "COMMIT") != 0)
        return driver_fail(d, "the transaction was rolled back");
    int64_t changes;
    if (query->changes && bytes_to_int64(bytes_of_text(pq->cmdTuples(result)), &changes) == ERR_OK)
        *query->changes += (uint64_t)changes;
    for (int row = 0; *wants_rows && row < pq->ntuples(result); row++) *wants_rows = deliver_row(result, row, query);
    return true;
}

static bool postgresql_query(struct database *d, const struct query *query)
{
    const struct postgresql *p = d->connection;
    if (!send_query(d, query)) return false;
    const bool is_long = query->is_long || p->is_reading;
    bool wants_rows = query->row != NULL, is_ok = true;
    struct pg_result *result;
    while (is_ok) {
        if (!receive_result(d, is_long, &result)) return false;
        if (!result) return true;
        is_ok = take_result(d, result, query, &wants_rows);
        pq->clear(result);
    }
    /* The server's error says more than the loss of the connection, which may follow it. */
    char error[DATABASE_ERROR_BYTES];
    memcpy(error, d->error, sizeof error);
    while (receive_result(d, false, &result) && result) pq->clear(result);
    memcpy(d->error, error, sizeof error);
    return false;
}

static bool read_boolean(void *context, const char *const *columns)
{
    *(bool *)context = columns[0] && strcmp(columns[0], "1") == 0;
    return true;
}

static bool query_boolean(struct database *d, const char *sql, bool *ret_value)
{
    *ret_value = false;
    return database_query(d, &(struct query){ sql, .row = read_boolean, .context = ret_value });
}

/* --- The connection --- */

/* If the wait for a standby is cancelled, COMMIT succeeds with a warning. */
static void note_warning(void *context, const struct pg_result *notice)
{
    struct postgresql *p = context;
    const char *severity = pq->resultErrorField(notice, PG_FIELD_SEVERITY);
    const char *message = pq->resultErrorField(notice, PG_FIELD_MESSAGE);
    if (p->is_committing && severity && strcmp(severity, "WARNING") == 0)
        snprintf(p->commit_problem, sizeof p->commit_problem, "COMMIT warned: %s", message ? message : "");
}

static bool connect_to_host(struct database *d, bool skips_read_only)
{
    struct postgresql *p = d->connection;
    if (p->handle) pq->finish(p->handle);
    p->handle = postgresql_url_connect(&p->url, d, skips_read_only);
    if (pq->status(p->handle) != PG_CONNECTION_OK || pq->setnonblocking(p->handle, 1) != 0) return fail(d, NULL);
    pq->setNoticeReceiver(p->handle, note_warning, p);
    return true;
}

/* A writer first asks the server itself whether it is read-only. libpq would trust what a pooler says at the login, and
 * PgBouncer still says so after a standby is promoted. */
static bool connect_for_access(struct database *d)
{
    bool is_read_only;
    if (!connect_to_host(d, false)) return false;
    if (d->access == DATABASE_READ) return true;
    return query_boolean(d, "SELECT current_setting('transaction_read_only')::boolean", &is_read_only) &&
           (!is_read_only || connect_to_host(d, true));
}

static enum err postgresql_open(struct database *d, const char *location)
{
    const char *reason = NULL;
    snprintf(d->name, sizeof d->name, "PostgreSQL");
    pq = libpq_load(&reason);
    if (!pq) {
        driver_fail(d, "cannot load its client library; install libpq (libpq5 on Debian): %s", reason);
        return ERR_INVALID;
    }
    struct postgresql *p = d->connection = mem_alloc_zero(1, sizeof *p);
    if (!p) {
        driver_fail(d, "%s", err_text(ERR_NOMEM));
        return ERR_IO;
    }
    const enum err err = postgresql_url_read(&p->url, pq, d, location);
    if (err != ERR_OK) return err;
    if (!connect_for_access(d)) return ERR_IO;
    const char *encoding = pq->parameterStatus(p->handle, "server_encoding");
    if (!encoding || strcmp(encoding, "UTF8") == 0) return ERR_OK;
    driver_fail(d, "its encoding is %s, which cannot hold every name; create a database with ENCODING 'UTF8'",
                encoding);
    return ERR_INVALID;
}

static void postgresql_close(struct database *d)
{
    struct postgresql *p = d->connection;
    if (!p) return;
    if (p->handle) pq->finish(p->handle);
    postgresql_url_release(&p->url);
    mem_free(p);
}

/* --- Transactions --- */

#define SETTINGS "SELECT set_config('DateStyle', 'ISO', true), set_config('lock_timeout', $1, true)"

/* A writer overrides the settings under which a crash or a failover would lose acknowledged rows, or which would hide a
 * warning at COMMIT. The idle timeout takes the lock from an exporter that is frozen or cut off. */
#define WRITER_SETTINGS                                                                                                \
    SETTINGS ", set_config('jit', 'off', true), set_config('client_min_messages', 'warning', true), "                  \
             "set_config('idle_in_transaction_session_timeout', '30s', true), "                                        \
             "CASE WHEN current_setting('synchronous_commit') IN ('off', 'local') "                                    \
             "THEN set_config('synchronous_commit', 'on', true) END"

static bool postgresql_begin(struct database *d)
{
    struct postgresql *p = d->connection;
    char number[INT128_TEXT_BYTES];
    const char *lock_timeout = int128_text(driver_wait_ms(d, LOCK_WAIT_MS), number);
    if (d->access == DATABASE_READ) {
        p->is_reading = database_run(d, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY") &&
                        database_query(d, &(struct query){ SETTINGS, &lock_timeout, .parameters_count = 1 });
        return p->is_reading;
    }
    return database_run(d, "BEGIN ISOLATION LEVEL READ COMMITTED") &&
           database_query(d, &(struct query){ WRITER_SETTINGS, &lock_timeout, .parameters_count = 1 }) &&
           database_run(d, "SELECT pg_advisory_xact_lock(" LOCK_KEY ")");
}

static bool postgresql_commit(struct database *d)
{
    struct postgresql *p = d->connection;
    p->is_reading = false;
    p->is_committing = true;
    p->commit_problem[0] = '\0';
    const bool is_done = database_run(d, "COMMIT");
    p->is_committing = false;
    return p->commit_problem[0] ? driver_fail(d, "%s", p->commit_problem) : is_done;
}

/* A standby shares the system identifier and the database's OID. pg_upgrade changes the first, but keeps the OIDs of
 * databases (since 15) and tables, and each row's xmin, the transaction that wrote it. A restored dump may get the same
 * OIDs by chance, but loads both rows in one transaction. */
#define XMIN_OF(row) "(SELECT min(xmin::text) FROM quipu_ledger_state WHERE name = '" row "')"
#define STORAGE "oid, 'quipu_ledger_state'::regclass::oid, " XMIN_OF("id")
#define SELECT_INSTANCE(location)                                                                                      \
    "SELECT 'postgresql:' || " location ", concat_ws(':', " STORAGE                                                    \
    ", " XMIN_OF("identity") "), "                                                                                     \
                             "concat_ws(':', " STORAGE                                                                 \
                             ", txid_current() % 4294967296) FROM pg_database WHERE datname = current_database()"

static bool read_instance(void *context, const char *const *columns)
{
    struct instance *instance = context;
    snprintf(instance->location, sizeof instance->location, "%s", columns[0]);
    snprintf(instance->fingerprint, sizeof instance->fingerprint, "%s", columns[1]);
    snprintf(instance->next_fingerprint, sizeof instance->next_fingerprint, "%s", columns[2]);
    return true;
}

/* Some providers hide the system identifier. */
static bool postgresql_instance(struct database *d, struct instance *instance)
{
    if (!query_boolean(d, "SELECT NOT has_function_privilege('pg_control_system()', 'EXECUTE')",
                       &instance->is_ambiguous))
        return false;
    const char *sql = instance->is_ambiguous
                          ? SELECT_INSTANCE("oid")
                          : SELECT_INSTANCE("(SELECT system_identifier FROM pg_control_system()) || ':' || oid");
    return database_query(d, &(struct query){ sql, .row = read_instance, .context = instance });
}

const struct driver postgresql_driver = { DATABASE_POSTGRESQL, postgresql_open,   postgresql_close,   postgresql_query,
                                          postgresql_begin,    postgresql_commit, postgresql_instance };
