/* SPDX-License-Identifier: Apache-2.0 */
/* quipu ledger erase: replaces a customer's names and ids in one transaction; erase_row.h has the rules.
 *
 * No index leads to the other budgets' rows of the customer's steps, so it reads the whole table, page by page. If the
 * customer has more shared steps than the set holds, it reads the table once for each full set. */
#include "cli/ledger/actions.h"
#include "cli/ledger/database.h"
#include "cli/ledger/erase_row.h"
#include "cli/ledger/stored_text.h"
#include "os/text.h"

#include <inttypes.h>
#include <stdio.h>

#define PAGE_ROWS 2000u
#define PAGE_ROWS_TEXT "2000"
#define CHANGES_BYTES_GOAL (1u << 20)
#define RANGES_MAX 3u
#define SQLITE_CLEANUP "VACUUM; PRAGMA wal_checkpoint(TRUNCATE)"
#define POSTGRESQL_CLEANUP "VACUUM (FULL, ANALYZE) quipu_ledger"

/* Stored names of budgets, from `first` up to but excluding `end`. Both end with a NUL. */
struct name_range {
    struct buffer first, end;
};

struct erasure {
    const struct options *options;
    struct output *out;
    const char *name;
    char db_min[4], db_max[4];
    struct name_range ranges[RANGES_MAX]; /* the customer's budgets */
    size_t ranges_count;
    struct database *database;
    struct row_eraser eraser;
    struct buffer changes;  /* the elements of a JSON array, each after a comma */
    uint64_t changes_count; /* of those */
    uint64_t budgets, undeleted, own_rows, other_rows, rows_with_name;
    bool has_failed; /* a row's callback has reported an error */
};

static bool fail(struct erasure *e, enum err err)
{
    e->has_failed = true;
    return output_error(e->out, "%s", err_text(err));
}

static bool fail_row(struct erasure *e, const char *const *columns, enum err err)
{
    if (err != ERR_CORRUPT) return fail(e, err);
    e->has_failed = true;
    return output_error(e->out, "%s: the row of the budget \"%s\" at %s has invalid JSON or text; nothing has changed",
                        database_name(e->database), text_brief(columns[ERASE_BUDGET]).text, columns[ERASE_AT]);
}

static bool report_database(const struct erasure *e)
{
    return output_error(e->out, "%s", database_error(e->database));
}

static bool run(struct erasure *e, const struct query *query)
{
    return database_query(e->database, query) ? !e->has_failed : report_database(e);
}

/* --- The customer's budgets --- */

static bool add_range(struct erasure *e, struct bytes start, const char *first, const char *end)
{
    struct name_range *range = &e->ranges[e->ranges_count++];
    buffer_printf(&range->first, "%.*s%s%c", (int)start.len, (const char *)start.ptr, first, '\0');
    buffer_printf(&range->end, "%.*s%s%c", (int)start.len, (const char *)start.ptr, end, '\0');
    return !range->first.failed && !range->end.failed;
}

/* A sub-budget may be stored in hexadecimal although the customer's name is not. `;` follows `:`, which is 3a. */
static bool list_ranges(struct erasure *e)
{
    const struct bytes name = bytes_of_text(e->name);
    struct buffer hex = { 0 };
    buffer_text(&hex, "\\x");
    for (size_t i = 0; i < name.len; i++) buffer_printf(&hex, "%02x", name.ptr[i]);
    const bool is_plain = stored_text_is_unchanged(name);
    const bool is_listed = !hex.failed && add_range(e, is_plain ? name : buffer_view(&hex), "", "\x01") &&
                           (!is_plain || add_range(e, name, ":", ";")) && add_range(e, buffer_view(&hex), "3a", "3b");
    buffer_release(&hex);
    return is_listed || fail(e, ERR_NOMEM);
}

/* Each budget with the type of its last row. A chain that another continues cannot have that row, even if its times are
 * later, as after a wrong clock. */
static const char last_types_sql[] =
    "SELECT budget, db, (SELECT type FROM quipu_ledger l WHERE l.budget = b.budget AND l.db = b.db AND "
    "chain <> '(corrections)' AND chain NOT IN (SELECT parent_chain FROM quipu_ledger c WHERE c.budget = b.budget AND "
    "c.db = b.db AND parent_chain IS NOT NULL AND parent_chain <> chain AND "
    "chain NOT IN ('provisional', '(corrections)')) ORDER BY at DESC, seq DESC LIMIT 1) "
    "FROM (SELECT DISTINCT budget, db FROM quipu_ledger WHERE budget >= $1 AND budget < $2 AND db BETWEEN $3 AND $4) b "
    "ORDER BY budget, db";

static bool count_budget(void *context, const char *const *columns)
{
    struct erasure *e = context;
    e->budgets++;
    if (columns[2] && strcmp(columns[2], "delete") != 0 && e->undeleted++ == 0)
        (void)output_error(e->out, "the last row of the budget \"%s\" in db %s is not its deletion",
                           text_brief(columns[0]).text, columns[1]);
    return true;
}

static bool check_deleted(struct erasure *e)
{
    for (const struct name_range *r = e->ranges; r < e->ranges + e->ranges_count; r++) {
        const char *parameters[] = { (const char *)r->first.ptr, (const char *)r->end.ptr, e->db_min, e->db_max };
        if (!run(e, &(struct query){ last_types_sql, parameters, 4, count_budget, e, .is_long = true })) return false;
    }
    if (e->budgets == 0)
        return output_error(e->out, "%s has no rows of the budget \"%s\" or its sub-budgets%s%s",
                            database_name(e->database), text_brief(e->name).text, e->options->has_db ? " in db " : "",
                            e->options->has_db ? e->db_min : "");
    return e->undeleted == 0 ||
           output_error(e->out,
                        "nothing has changed, because the exporter would write the name again for %" PRIu64
                        " budget%s; run quipu budget delete and quipu ledger export first",
                        e->undeleted, output_plural(e->undeleted));
}

/* --- Reading pages --- */

#define PAGE_SQL(CONDITION)                                                                                            \
    "SELECT " ERASE_COLUMNS " FROM quipu_ledger WHERE (" ERASE_KEY ") > ($1, $2, $3, $4, $5)" CONDITION                \
    " ORDER BY " ERASE_KEY " LIMIT " PAGE_ROWS_TEXT

struct scan {
    struct erasure *erasure;
    const char *end; /* of the budgets' names; NULL: the end of the table */
    bool (*visit)(struct erasure *e, const char *const *columns); /* returning false ends the page after this row */
    struct buffer key;                                            /* of the latest row; a NUL ends each column */
    uint32_t page_rows;
    bool is_page_cut, has_ended;
};

static void set_key(struct scan *s, const char *const *columns)
{
    buffer_clear(&s->key);
    for (int i = 0; i < ERASE_KEY_COUNT; i++) buffer_bytes(&s->key, bytes_of(columns[i], strlen(columns[i]) + 1));
}

static void start_before(struct scan *s, const char *budget)
{
    set_key(s, (const char *[]){ budget, "-1", database_time(0).text, "", "0" });
}

static bool visit_row(void *context, const char *const *columns)
{
    struct scan *s = context;
    const struct erasure *e = s->erasure;
    set_key(s, columns);
    s->page_rows++;
    if (e->options->has_db && strcmp(columns[ERASE_DB], e->db_min) != 0) return true;
    s->is_page_cut = !s->visit(s->erasure, columns);
    return !s->is_page_cut;
}

static bool read_page(struct scan *s)
{
    if (s->key.failed) return fail(s->erasure, ERR_NOMEM);
    struct buffer after = s->key; /* the query uses it while the rows set the next one */
    const char *parameters[ERASE_KEY_COUNT + 1] = { (const char *)after.ptr, [ERASE_KEY_COUNT] = s->end };
    for (int i = 1; i < ERASE_KEY_COUNT; i++) parameters[i] = parameters[i - 1] + strlen(parameters[i - 1]) + 1;
    *s = (struct scan){ s->erasure, s->end, .visit = s->visit };
    const bool is_read =
        run(s->erasure, &(struct query){ s->end ? PAGE_SQL(" AND budget < $6") : PAGE_SQL(""), parameters,
                                         ERASE_KEY_COUNT + (s->end != NULL), visit_row, s, .is_long = true });
    s->has_ended = s->page_rows < PAGE_ROWS && !s->is_page_cut;
    buffer_release(&after);
    return is_read;
}

/* --- Changing rows --- */

static const char *const update_sql[] = {
    [DATABASE_SQLITE] = "UPDATE quipu_ledger SET budget = r ->> 5, id = r ->> 6, user_name = r ->> 7, "
                        "meters = r ->> 8, detail = r ->> 9 FROM (SELECT value AS r FROM json_each($1)) "
                        "WHERE budget = r ->> 0 AND db = CAST(r ->> 1 AS integer) AND at = r ->> 2 AND "
                        "chain = r ->> 3 AND seq = CAST(r ->> 4 AS integer)",
    [DATABASE_POSTGRESQL] = "UPDATE quipu_ledger SET budget = r ->> 5, id = r ->> 6, user_name = r ->> 7, "
                            "meters = (r ->> 8)::jsonb, detail = (r ->> 9)::jsonb "
                            "FROM jsonb_array_elements($1::jsonb) r WHERE budget = r ->> 0 AND "
                            "db = (r ->> 1)::integer AND at = (r ->> 2)::timestamptz AND chain = r ->> 3 AND "
                            "seq = (r ->> 4)::bigint",
};

static int append_json(const char *text, size_t len, void *context)
{
    buffer_bytes(context, bytes_of(text, len));
    return 0;
}

static bool erase_row(struct erasure *e, const char *const *columns)
{
    struct erased_row row;
    const enum err err = row_eraser_erase(&e->eraser, columns, &row);
    if (err != ERR_OK) return fail_row(e, columns, err);
    e->rows_with_name += row.keeps_name && e->eraser.has_all_steps;
    if (!row.change) return true;
    *(row.is_own ? &e->own_rows : &e->other_rows) += 1;
    buffer_u8(&e->changes, e->changes_count++ == 0 ? '[' : ',');
    e->changes.failed |= json_dump_callback(row.change, append_json, &e->changes, JSON_COMPACT) != 0;
    json_decref(row.change);
    return e->changes.len < CHANGES_BYTES_GOAL;
}

static bool store_changes(struct erasure *e)
{
    const uint64_t count = e->changes_count;
    uint64_t stored = 0;
    if (count == 0) return true;
    buffer_bytes(&e->changes, bytes_of("]", sizeof "]"));
    if (e->changes.failed) return fail(e, ERR_NOMEM);
    const char *changes = (const char *)e->changes.ptr;
    if (!run(e, &(struct query){ update_sql[database_kind(e->database)], &changes, 1, .changes = &stored,
                                 .is_long = true }))
        return false;
    buffer_clear(&e->changes);
    e->changes_count = 0;
    return stored == count ||
           output_error(e->out, "%s: an update reached only %" PRIu64 " of %" PRIu64 " rows, so nothing has changed",
                        database_name(e->database), stored, count);
}

/* A renamed row may come again, and then has nothing left to replace. */
static bool erase_in_table(struct erasure *e)
{
    struct scan s = { e, .visit = erase_row };
    bool is_ok = true;
    start_before(&s, "");
    while (is_ok && !s.has_ended) is_ok = read_page(&s) && store_changes(e);
    buffer_release(&s.key);
    shared_steps_release(&e->eraser.steps);
    return is_ok;
}

static bool has_room_for_steps(const struct erasure *e)
{
    return shared_steps_count(&e->eraser.steps) < SHARED_STEPS_MAX;
}

static bool note_step(struct erasure *e, const char *const *columns)
{
    const enum err err = row_eraser_note_step(&e->eraser, columns);
    return err == ERR_OK ? has_room_for_steps(e) : fail_row(e, columns, err);
}

static bool erase_all_rows(struct erasure *e)
{
    bool is_ok = true;
    for (const struct name_range *r = e->ranges; is_ok && r < e->ranges + e->ranges_count; r++) {
        struct scan s = { e, (const char *)r->end.ptr, .visit = note_step };
        start_before(&s, (const char *)r->first.ptr);
        while (is_ok && !s.has_ended) is_ok = read_page(&s) && (has_room_for_steps(e) || erase_in_table(e));
        buffer_release(&s.key);
    }
    e->eraser.has_all_steps = true;
    return is_ok && erase_in_table(e);
}

/* --- The command --- */

static bool note_busy(void *context, const char *const *columns)
{
    *(bool *)context = strcmp(columns[0], "0") != 0;
    return true;
}

/* PRAGMA secure_delete would miss the copies that earlier writes have left in the file's unused space. */
static bool rewrite_file(const struct erasure *e)
{
    bool is_busy = false;
    const struct query vacuum = { "VACUUM", .is_long = true };
    const struct query checkpoint = { "PRAGMA wal_checkpoint(TRUNCATE)", .row = note_busy, .context = &is_busy,
                                      .is_long = true };
    const bool has_run = database_query(e->database, &vacuum) && database_query(e->database, &checkpoint);
    if (has_run && !is_busy) return true;
    return output_error(e->out, "the rows have changed, but the files still hold the name (%s); run this SQL: %s",
                        has_run ? "another program is using the database" : database_error(e->database),
                        SQLITE_CLEANUP);
}

static void report(const struct erasure *e, json_t *new_name)
{
    if (e->rows_with_name > 0)
        (void)output_error(e->out,
                           "%" PRIu64 " row%s of other budgets still ha%s \"%s\" as a part of a name or id, "
                           "which seems to be another customer's",
                           e->rows_with_name, output_plural(e->rows_with_name), e->rows_with_name == 1 ? "s" : "ve",
                           text_brief(e->name).text);
    if (e->out->json) {
        output_json_new(e->out, json_pack("{s:O,s:I,s:I,s:I,s:I}", "new_name", new_name, "budgets",
                                          (json_int_t)e->budgets, "rows", (json_int_t)e->own_rows, "other_rows",
                                          (json_int_t)e->other_rows, "rows_with_name", (json_int_t)e->rows_with_name));
    } else {
        output_line(e->out, "changed %" PRIu64 " row%s of %" PRIu64 " budget%s, and %" PRIu64 " of other budgets",
                    e->own_rows, output_plural(e->own_rows), e->budgets, output_plural(e->budgets), e->other_rows);
        output_line(e->out, "new name: %s", json_string_value(new_name));
    }
    if (database_kind(e->database) == DATABASE_POSTGRESQL)
        (void)output_error(e->out, "PostgreSQL's files hold the old rows until the table's owner runs: %s",
                           POSTGRESQL_CLEANUP);
}

/* A writer would create what is missing, so a reader checks first. */
static bool open_database(struct erasure *e, const char *location)
{
    char error[DATABASE_ERROR_BYTES];
    struct database *reader = NULL;
    const bool exists = database_open(location, DATABASE_READ, &reader, error) == ERR_OK;
    database_close(reader);
    if (!exists || database_open(location, DATABASE_WRITE, &e->database, error) != ERR_OK)
        return output_error(e->out, "%s", error);
    return database_begin(e->database) || report_database(e);
}

static bool erase(struct erasure *e, const char *location)
{
    if (!list_ranges(e) || !open_database(e, location) || !check_deleted(e) || !erase_all_rows(e)) return false;
    json_t *new_name = pseudonyms_replace_parts(&e->eraser.names, (const char *)e->ranges[0].first.ptr);
    if (!new_name) return fail(e, ERR_NOMEM);
    const bool is_committed = database_commit(e->database) || report_database(e);
    if (is_committed) report(e, new_name);
    json_decref(new_name);
    return is_committed && (database_kind(e->database) != DATABASE_SQLITE || rewrite_file(e));
}

int ledger_erase(const struct options *o, struct output *out, const struct ledger_operands *operands)
{
    if (!operands->budget[0]) return output_usage_error(out, "BUDGET must not be empty");
    struct erasure e = { o, out, .name = operands->budget };
    snprintf(e.db_min, sizeof e.db_min, "%u", (uint8_t)(o->has_db ? o->db : 0));
    snprintf(e.db_max, sizeof e.db_max, "%u", (uint8_t)(o->has_db ? o->db : DATABASES - 1));
    pseudonyms_init(&e.eraser.names, e.name);
    const bool is_erased = erase(&e, operands->database);
    database_close(e.database);
    row_eraser_release(&e.eraser);
    buffer_release(&e.changes);
    for (struct name_range *r = e.ranges; r < e.ranges + e.ranges_count; r++) {
        buffer_release(&r->first);
        buffer_release(&r->end);
    }
    return is_erased ? EXIT_OK : EXIT_FAILED;
}
