/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/schema.h"

#include "cli/ledger/driver.h"
#include "cli/ledger/identity.h"
#include "os/entropy.h"

#define SCHEMA_VERSION "1"

/* `at` is in the key so that one index serves statements, and so that a new row differs from a stored one even if a
 * node's disk was rolled back unnoticed. */
#define LEDGER_TABLE(NAME, BIGINT, TIME, NUMERIC, JSON, BOOLEAN)                                                       \
    "CREATE TABLE IF NOT EXISTS quipu_ledger (budget " NAME " NOT NULL, db integer NOT NULL, chain " NAME              \
    " NOT NULL, seq " BIGINT " NOT NULL, at " TIME " NOT NULL, type text NOT NULL, id text, amount " NUMERIC           \
    ", meters " JSON ", user_name text, change " NUMERIC " NOT NULL, balance " NUMERIC " NOT NULL, purchased " NUMERIC \
    " NOT NULL, detail " JSON ", parent_chain " NAME ", parent_seq " BIGINT ", provisional " BOOLEAN                   \
    " NOT NULL, PRIMARY KEY (budget, db, at, chain, seq))"

static const char *const ledger_tables[] = {
    [DATABASE_SQLITE] = LEDGER_TABLE("text", "integer", "text", "text", "text", "integer") " WITHOUT ROWID",
    [DATABASE_POSTGRESQL] = LEDGER_TABLE("text COLLATE \"C\"", "bigint", "timestamptz", "numeric", "jsonb", "boolean"),
};

static const char *const table_counts[] = {
    [DATABASE_SQLITE] = "SELECT count(*) FROM sqlite_master WHERE name IN ('quipu_ledger', 'quipu_ledger_state')",
    [DATABASE_POSTGRESQL] = "SELECT count(to_regclass('quipu_ledger')) + count(to_regclass('quipu_ledger_state'))",
};

static bool read_integer(void *context, const char *const *columns)
{
    if (!columns[0] || bytes_to_int64(bytes_of_text(columns[0]), context) != ERR_OK) *(int64_t *)context = -1;
    return true;
}

static bool query_integer(struct database *d, const char *sql, int64_t *value)
{
    return database_query(d, &(struct query){ sql, .row = read_integer, .context = value });
}

/* The state has the rows `version`, `id` and `start`, a row `since` for each shard, and a row `complete_until` for each
 * shard and region. If only one table was dropped, the database has lost its rows or its state, so it gets a new id. */
static bool create_tables(struct database *d)
{
    const struct id128 random = entropy_id();
    char id[33];
    id128_hex(&random, id);
    return database_run(d, ledger_tables[d->driver->kind]) &&
           database_run(d, "CREATE INDEX IF NOT EXISTS quipu_ledger_provisional ON quipu_ledger (budget, db) "
                           "WHERE provisional") &&
           database_run(d,
                        "CREATE INDEX IF NOT EXISTS quipu_ledger_chains ON quipu_ledger (budget, db, at, chain, seq) "
                        "WHERE seq = 1 OR parent_chain IS NOT NULL") &&
           database_run(d,
                        "CREATE INDEX IF NOT EXISTS quipu_ledger_events ON quipu_ledger (budget, db, at, chain, seq) "
                        "WHERE type = 'unlisted' OR type = 'delete'") &&
           database_run(d, "CREATE TABLE IF NOT EXISTS quipu_ledger_state (name text NOT NULL, shard text NOT NULL, "
                           "region text NOT NULL, value text NOT NULL, PRIMARY KEY (name, shard, region))") &&
           database_run(d, "DELETE FROM quipu_ledger_state") &&
           database_query(d, &(struct query){ "INSERT INTO quipu_ledger_state VALUES ('version', '', '', "
                                              "'" SCHEMA_VERSION "'), ('id', '', '', $1)",
                                              (const char *[]){ id }, .parameters_count = 1 });
}

enum err schema_prepare(struct database *d)
{
    int64_t tables = 0, matches = 0;
    if (!d->driver->begin(d) || !query_integer(d, table_counts[d->driver->kind], &tables)) return ERR_IO;
    if (tables != 2 && d->access == DATABASE_READ) {
        driver_fail(d, "it holds no ledger; run quipu ledger export first");
        return ERR_INVALID;
    }
    /* Existing tables are left alone, so the exporter's role needs no right to create any. */
    if ((tables != 2 && !create_tables(d)) ||
        !query_integer(
            d, "SELECT count(*) FROM quipu_ledger_state WHERE name = 'version' AND value = '" SCHEMA_VERSION "'",
            &matches))
        return ERR_IO;
    if (matches == 1)
        return (d->access == DATABASE_READ || identity_confirm(d)) && database_commit(d) ? ERR_OK : ERR_IO;
    driver_fail(d, "quipu_ledger_state does not have version " SCHEMA_VERSION
                   "; use the release of Quipu that wrote it, or drop that table if it was emptied");
    return ERR_INVALID;
}
