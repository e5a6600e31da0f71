/* SPDX-License-Identifier: Apache-2.0 */
/* quipu ledger copy: copies one snapshot of the rows and the state into an empty database, in one transaction. */
#include "cli/ledger/actions.h"

#include "cli/ledger/driver.h"
#include "cli/ledger/store.h"

#include <inttypes.h>

#define BATCH_ROWS 2000u

struct copy {
    struct database *source, *target;
    json_t *rows, *replaced; /* not stored yet; the second are those that have lost the mark `provisional` */
    uint64_t count;
    bool has_failed; /* the reason is in the target's database_error */
};

static bool flush(struct copy *c)
{
    uint64_t added = 0;
    c->has_failed = c->has_failed || !store_add_rows(c->target, c->rows, &added) ||
                    !store_unmark_rows(c->target, c->replaced) || json_array_clear(c->rows) != 0 ||
                    json_array_clear(c->replaced) != 0;
    c->count += added;
    return !c->has_failed;
}

static bool copy_row(void *context, const char *const *columns)
{
    struct copy *c = context;
    json_t *row = export_row_from_database(columns);
    const bool is_replaced =
        strcmp(columns[EXPORT_CHAIN], PROVISIONAL_CHAIN) == 0 && strcmp(columns[EXPORT_COLUMNS_COUNT], "0") == 0;
    if (json_array_append_new(c->rows, row) != 0 || (is_replaced && json_array_append(c->replaced, row) != 0))
        c->has_failed = !driver_fail(c->target, "cannot copy a row: it is malformed, or memory is short");
    return json_array_size(c->rows) < BATCH_ROWS ? !c->has_failed : flush(c);
}

static bool copy_state(void *context, const char *const *columns)
{
    struct copy *c = context;
    const struct query insert = { "INSERT INTO quipu_ledger_state VALUES ($1, $2, $3, $4)", columns,
                                  .parameters_count = 4 };
    c->has_failed = !database_query(c->target, &insert);
    return !c->has_failed;
}

static int report_failure(const struct output *out, const struct database *d)
{
    output_error(out, "%s; nothing was copied", database_error(d));
    return EXIT_FAILED;
}

/* The target keeps its own identity. */
#define LEDGER_STATE                                                                                                   \
    " FROM quipu_ledger_state WHERE name IN ('start', 'since', 'complete_until', 'closed_until', 'forgotten', "        \
    "'closing_until', 'closing_after', 'cutover', 'checkpoint', 'lost')"

static int copy_all(struct copy *c, const struct output *out)
{
    bool is_used = false;
    const struct query check = { "SELECT 1 WHERE EXISTS (SELECT 1 FROM quipu_ledger) OR EXISTS (SELECT 1" LEDGER_STATE
                                 ")",
                                 .row = database_note_row, .context = &is_used };
    if (!database_begin(c->target) || !database_query(c->target, &check)) return report_failure(out, c->target);
    if (is_used)
        return output_usage_error(out, "%s has a ledger already; copy into an empty database",
                                  database_name(c->target));
    const struct query state = { "SELECT name, shard, region, value" LEDGER_STATE, .row = copy_state, .context = c };
    const struct query rows = { "SELECT " EXPORT_COLUMNS ", provisional FROM quipu_ledger", .row = copy_row,
                                .context = c, .is_long = true };
    if (!database_begin(c->source) || !database_query(c->source, &state) ||
        (!c->has_failed && !database_query(c->source, &rows)))
        return report_failure(out, c->source);
    return flush(c) && database_commit(c->target) ? EXIT_OK : report_failure(out, c->target);
}

int ledger_copy(const struct options *o, struct output *out, const struct ledger_operands *operands)
{
    (void)o;
    char error[DATABASE_ERROR_BYTES];
    struct copy c = { .rows = json_array(), .replaced = json_array() };
    enum err err = database_open(operands->database, DATABASE_READ, &c.source, error);
    if (err == ERR_OK) err = database_open(operands->target, DATABASE_WRITE, &c.target, error);
    if (err != ERR_OK) output_error(out, "%s", error);
    const int status = err == ERR_OK ? copy_all(&c, out) : err == ERR_INVALID ? EXIT_USAGE : EXIT_FAILED;
    if (status == EXIT_OK && out->json)
        output_json_new(out, json_pack("{s:I}", "rows", (json_int_t)c.count));
    else if (status == EXIT_OK)
        output_line(out, "copied %" PRIu64 " row%s to %s; export to it once with --take-over", c.count,
                    output_plural(c.count), database_name(c.target));
    database_close(c.source);
    database_close(c.target);
    json_decref(c.rows);
    json_decref(c.replaced);
    return status;
}
