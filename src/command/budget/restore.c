/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/restore.h"

#include "base/alloc.h"
#include "base/random.h"
#include "command/atomic.h"
#include "command/budget/home.h"
#include "command/budget/import_marker.h"
#include "command/budget/ownership.h"
#include "command/score_text.h"

#include <inttypes.h>
#include <stdio.h>

#define SLICE_WORK 2048u    /* keys and members */
#define BYTES_PER_WORK 512u /* of a long value */

struct slice {
    struct budget_restore *restore;
    struct budget_run run;
    struct bytes name;
    uint64_t work;
    bool has_begun; /* the budget's keys have been changed, in this slice or an earlier one */
};

/* --- The marker --- */

/* Rule (3). */
static void require_own_marker(struct slice *s)
{
    struct budget_run *r = &s->run;
    if (!bytes_equal(import_marker_read(r, s->name, &r->text), bytes_of_text(s->restore->marker)))
        (void)run_refuse(r, REFUSAL_PRECONDITION, "the budget %.*s was deleted or imported again during this import",
                         SHOWN(s->name, 245));
}

/* Also after an error, which may have left a part of the changes. A new marker keeps a call from running twice. */
static void write_marker(struct slice *s)
{
    struct budget_run *r = &s->run;
    const enum err err = r->err;
    r->err = ERR_OK;
    snprintf(s->restore->marker, sizeof s->restore->marker, IMPORT_MARKER_PREFIX "%016" PRIx64,
             random_u64(r->context->service->random));
    buffer_text(run_text(r), s->restore->marker);
    run_write_field(r, run_key(r, s->name, PART_SUMS), bytes_of_text("version"), 0);
    if (err != ERR_OK) r->err = err;
}

/* --- Rows --- */

/* False after the last row, an error, or the slice's work. */
static bool take_row(struct slice *s, struct dump_row *ret_row)
{
    struct budget_restore *restore = s->restore;
    if (s->run.err != ERR_OK || s->work >= SLICE_WORK || restore->position == restore->rows.len) return false;
    struct reader rows = reader_of(bytes_after(buffer_view(&restore->rows), restore->position));
    REQUIRE(dump_row_next(&rows, ret_row));
    restore->position = restore->rows.len - reader_left(&rows);
    return true;
}

static bool has_taken_all_rows(const struct slice *s)
{
    return s->run.err == ERR_OK && s->restore->position == s->restore->rows.len;
}

/* --- Checking --- */

/* A restore deletes no ordinary key. */
static void check_key(struct slice *s, struct bytes name, enum budget_part part)
{
    struct budget_run *r = &s->run;
    struct read_result key;
    if (r->err != ERR_OK || !run_note(r, command_peek(r->context, command_key(r->context, name), &key))) return;
    if (key.exists && (key.type != budget_part_type(part) || key.form == VALUE_TEXT))
        (void)run_refuse(r, REFUSAL_WRONG_TYPE, "the key %.*s has another type than the budget needs; delete it first",
                         SHOWN(name, 300));
}

static void begin_changes(struct slice *s)
{
    struct budget_restore *restore = s->restore;
    struct budget_run *r = &s->run;
    const bool exists = budget_exists(r->context, s->name);
    const bool is_unfinished =
        exists && bytes_starts_with(import_marker_read(r, s->name, &r->text), IMPORT_MARKER_PREFIX);
    const bool is_skipped = exists && !is_unfinished && !restore->replaces;
    for (enum budget_part part = 0; part < PARTS; part++) check_key(s, run_key(r, s->name, part).name, part);
    restore->call.state = is_skipped ? BUDGET_IS_SKIPPED : exists ? BUDGET_IS_UPDATED : BUDGET_IS_CREATED;
    restore->position = 0;
    restore->stage = RESTORE_DONE;
    if (!is_skipped) (void)home_require(r, s->name);
    if (is_skipped || restore->is_dry_run) return;
    run_require_memory(r);
    if (r->err != ERR_OK) return;
    if (exists && !s->has_begun)
        command_audit_key(r->context, AUDIT_BUDGET_REPLACED, r->context->db, s->name, bytes_of(NULL, 0));
    restore->stage = s->has_begun ? RESTORE_WRITING : RESTORE_CLEARING;
    s->has_begun = true;
}

static void check_rows(struct slice *s)
{
    struct dump_key_room room;
    for (struct dump_row row; take_row(s, &row);) {
        if (dump_row_part(&row) != PART_REQUEST) continue;
        check_key(s, dump_row_key(&row, s->name, &room), PART_REQUEST);
        s->work++;
    }
    if (has_taken_all_rows(s)) begin_changes(s);
}

/* --- Clearing --- */

/* The deletion of a whole key would take a job, which cannot run in a section. */
static bool clear_page(void *context, struct walked_key *k)
{
    struct budget_run *r = context;
    const struct member_write deletion = { .kind = CHANGE_DELETE };
    if (k->part == PART_SPENT || (k->part == PART_REQUEST && k->reading.value == k->page.count)) {
        (void)run_delete_key(r, k->key);
        return true;
    }
    for (struct member_value m; r->err == ERR_OK && member_page_next(&k->page, &m);) {
        struct member_value member = { .name = m.name };
        (void)run_note(r, command_members_write(r->context, k->key, k->reading.type, &deletion, &member, 1,
                                                &(struct read_result){ 0 }));
    }
    return true;
}

static void clear_keys(struct slice *s)
{
    if (s->work >= SLICE_WORK) return;
    s->work += key_walk_slice(&s->restore->walk, &s->run, SLICE_WORK - s->work, clear_page, &s->run);
    if (s->restore->walk.has_ended) s->restore->stage = RESTORE_WRITING;
}

/* --- Writing --- */

static void write_value(struct budget_run *r, struct key key, const struct dump_row *row)
{
    const enum key_type type = budget_part_type(dump_row_part(row));
    if (type == KEY_COUNTER) {
        struct change change = { .kind = CHANGE_SET };
        change_set_value(&change, value_of_bytes(row->value));
        (void)run_note(r, command_apply(r->context, key, &change, &(struct changed){ 0 }));
        return;
    }
    const struct member_write write = { .kind = CHANGE_SET };
    struct member_value member = { .name = row->field };
    if (type == KEY_HASH) member_value_set(&member, row->value);
    if (type == KEY_SORTED_SET) REQUIRE(score_parse(row->value, &member.score));
    (void)run_note(r, command_members_write(r->context, key, type, &write, &member, 1, &(struct read_result){ 0 }));
}

static void write_expiry(struct budget_run *r, struct key key, int64_t at_ms)
{
    struct read_result reading;
    const struct change change = { CHANGE_TTL, .ttl = at_ms > 0 ? TTL_CHANGE_AT : TTL_CHANGE_PERSIST,
                                   .at_ms = (uint64_t)at_ms, .any_type = true };
    if (r->err == ERR_OK && run_note(r, command_peek(r->context, key, &reading)) && reading.expires_ms != change.at_ms)
        (void)run_note(r, command_apply(r->context, key, &change, &(struct changed){ 0 }));
}

static void write_row(struct slice *s, const struct dump_row *row)
{
    struct budget_run *r = &s->run;
    struct dump_key_room room;
    const struct key key = command_key(r->context, dump_row_key(row, s->name, &room));
    if (dump_row_is_local(row) || (row->expires_at_ms > 0 && row->expires_at_ms <= r->now_ms)) return;
    write_value(r, key, row);
    write_expiry(r, key, row->expires_at_ms);
}

static void write_rows(struct slice *s)
{
    struct budget_restore *restore = s->restore;
    struct budget_run *r = &s->run;
    for (struct dump_row row; take_row(s, &row); s->work += 1 + row.value.len / BYTES_PER_WORK) {
        if (dump_row_is_sum(&row, "version"))
            restore->version = row;
        else
            write_row(s, &row);
    }
    if (!has_taken_all_rows(s)) return;
    restore->stage = RESTORE_DONE;
    if (restore->has_more) return;
    if (restore->marker[0]) run_delete_field(r, run_key(r, s->name, PART_SUMS), bytes_of_text("version"));
    if (restore->version.value.ptr) write_row(s, &restore->version);
}

/* --- A call --- */

enum err budget_restore_init(const struct command_context *c, struct budget_restore *restore, struct bytes name,
                             struct bytes cursor)
{
    struct budget_call *call = &restore->call;
    struct budget_run r = { .call = call };
    call->step = &budget_steps[BUDGET_DELETE]; /* it needs the same rights */
    call->level = CONSISTENCY_STRICT;
    call->budgets[call->count++].name = name;
    if (!run_note(&r, budget_call_check(c, call))) return r.err;
    call->budgets[0].name.ptr = memcpy(restore->name, name.ptr, name.len);
    if (cursor.len == 0) return ERR_OK;
    if (cursor.len < sizeof restore->marker && bytes_starts_with(cursor, IMPORT_MARKER_PREFIX))
        memcpy(restore->marker, cursor.ptr, cursor.len);
    else
        (void)run_refuse(&r, REFUSAL_INVALID, "the cursor is invalid; pass that of the previous call, or none");
    return r.err;
}

/* Most keys of a budget have a TTL. */
static enum err check_clock(void *context, struct write_limits limits)
{
    (void)context;
    return limits.refuses_ttls ? ERR_SKEWED : ERR_OK;
}

enum err budget_restore_slice(struct command_context *c, struct budget_restore *restore)
{
    struct slice s = { restore, { .context = c, .call = &restore->call }, .name = restore->call.budgets[0].name };
    struct budget_run *r = &s.run;
    const enum err refused = command_atomic_begin(c, LOCKS_ALL, check_clock, NULL);
    if (refused != ERR_OK) return refused;
    r->now_ms = (int64_t)keyspace_clock_ms(c->service->keyspace);
    c->writes_budget_keys = true;
    if (restore->marker[0]) require_own_marker(&s);
    s.has_begun = restore->marker[0] && r->err == ERR_OK;
    if (restore->stage == RESTORE_CHECKING) check_rows(&s);
    if (restore->stage == RESTORE_CLEARING) clear_keys(&s);
    if (restore->stage == RESTORE_WRITING) write_rows(&s);
    if (s.has_begun && (restore->stage != RESTORE_DONE || restore->has_more || r->err != ERR_OK)) write_marker(&s);
    c->writes_budget_keys = false;
    if (run_end(r) != ERR_OK) return r->err;
    if (restore->stage != RESTORE_DONE) return ERR_PARTIAL;
    if (restore->has_more) buffer_text(&restore->call.cursor, restore->marker);
    return buffer_end(&restore->call.cursor);
}

void budget_restore_free(void *state)
{
    struct budget_restore *restore = state;
    budget_call_release(&restore->call);
    buffer_release(&restore->rows);
    buffer_release(&restore->walk.request);
    mem_free(restore);
}
