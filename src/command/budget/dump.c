/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/dump.h"

#include "command/atomic.h"
#include "command/budget/dump_row.h"
#include "command/budget/import_marker.h"
#include "command/budget/key_walk.h"
#include "command/budget/ownership.h"

static void add_row(struct budget_run *r, const struct walked_key *k, struct bytes field, struct bytes value)
{
    const struct dump_row row = { bytes_after(k->key.name, r->call->budgets[0].name.len), field, value,
                                  (int64_t)k->reading.expires_ms };
    if (dump_row_is_local(&row)) return;
    dump_row_write(&r->call->rows, &row);
    r->call->rows_count++;
}

/* The copy gets no receipts, so it could not correct a duplicate later. */
static void add_cost(struct budget_run *r, struct walked_key *k)
{
    struct decimal_text room;
    decimal cost = 0;
    if (!run_note(r, command_read(r->context, k->key, &k->reading, run_text(r))) ||
        !run_note(r, decimal_parse(reading_bytes(&k->reading, &r->text, &room), &cost)))
        return;
    command_read_corrected(r->context, k->key, &cost);
    add_row(r, k, bytes_of_text(""), decimal_format(cost, &room));
}

static bool add_page(void *context, struct walked_key *k)
{
    struct budget_run *r = context;
    char digits[INT128_TEXT_BYTES];
    if (k->part == PART_SPENT) add_cost(r, k);
    for (struct member_value m; k->part != PART_SPENT && member_page_next(&k->page, &m);)
        add_row(r, k, m.name, m.form == VALUE_INTEGER ? bytes_of_text(int128_text(m.value, digits)) : m.text);
    return r->call->rows.len < DUMP_BYTES_MAX;
}

/* A cursor is the part, the member and, if there is one, the request's key after the budget's name. */
static void write_cursor(struct budget_call *call, const struct key_walk *walk)
{
    word_add_integer(&call->cursor, walk->part);
    word_add_integer(&call->cursor, walk->member);
    if (walk->request.len > 0)
        word_add(&call->cursor, bytes_after(buffer_view(&walk->request), call->budgets[0].name.len));
}

static bool read_cursor(struct bytes cursor, struct bytes name, struct key_walk *walk)
{
    int64_t part, member;
    if (!word_take_integer(&cursor, &part) || part < 0 || part > PART_REQUEST || !word_take_integer(&cursor, &member) ||
        member < 0 || member > UINT32_MAX)
        return false;
    walk->part = (enum budget_part)part;
    walk->member = (uint32_t)member;
    if (cursor.len == 0) return part < PART_REQUEST || member == 0;
    buffer_bytes(&walk->request, name);
    buffer_bytes(&walk->request, cursor);
    return bytes_starts_with(cursor, REQUEST_INFIX) && walk->request.len <= NAME_BYTES_MAX;
}

enum err budget_dump(struct command_context *c, struct budget_call *call, struct bytes cursor, uint32_t count)
{
    struct budget_run r = { .context = c, .call = call };
    struct key_walk walk = { 0 };
    const struct bytes name = call->budgets[0].name;
    if (cursor.len > 0 && !read_cursor(cursor, name, &walk))
        (void)run_refuse(&r, REFUSAL_INVALID, "the cursor is invalid; pass that of the previous page, or none");
    REQUIRE(command_atomic_begin(c, LOCKS_ALL, NULL, NULL) == ERR_OK);
    (void)run_note(&r, buffer_end(&walk.request));
    (void)run_note(&r, budget_exists(c, name) ? ERR_OK : ERR_NOT_FOUND);
    import_marker_check(&r, name);
    (void)key_walk_slice(&walk, &r, count, add_page, &r);
    if (!walk.has_ended) write_cursor(call, &walk);
    buffer_release(&walk.request);
    (void)run_note(&r, call->cursor.failed ? ERR_NOMEM : buffer_end(&call->rows));
    return run_end(&r);
}
