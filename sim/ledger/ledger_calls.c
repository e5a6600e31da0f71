/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/ledger/ledger_calls.h"

#include "command/admin.h"
#include "command/budget/due.h"
#include "command/counter.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define MODE_KEY STRICT_KEY_PREFIX "ledger mode"
#define CONSUMER_NAME "exporter"

enum { MODE_ENABLED = 1, MODE_SUMMARIZES = 2, MODE_REFUSES = 4, MODE_NUMBER_UNIT = 8 };

struct page_reader {
    struct sim_session *session;
    struct row_page *page;
};

static void expect(const struct sim_session *session, bool condition, const char *what)
{
    if (!condition) oracle_fail(session->sim, session->node, "LEDGER_CALL", "%s", what);
}

static bool has_succeeded(const struct sim_session *session, enum err err)
{
    expect(session, err == ERR_OK || err == ERR_FENCED || err == ERR_FULL || err == ERR_CLOSED, err_text(err));
    return err == ERR_OK;
}

/* --- Settings --- */

bool ledger_call_configure(struct sim_session *session, struct ledger_mode mode)
{
    struct command_context *c = &session->context;
    const enum ledger_when_full when_full = mode.may_refuse ? WHEN_FULL_REFUSE : WHEN_FULL_SUMMARIZE;
    const enum err err = ledger_configure(c, mode.is_enabled, &when_full);
    if (err == ERR_STALE || !has_succeeded(session, err)) return false; /* STALE: it has not met all members */
    const struct change change = { .kind = CHANGE_SET,
                                   .amount = mode.number * MODE_NUMBER_UNIT + mode.is_enabled * MODE_ENABLED +
                                             mode.may_summarize * MODE_SUMMARIZES + mode.may_refuse * MODE_REFUSES };
    return has_succeeded(session,
                         command_apply(c, command_key(c, bytes_of_text(MODE_KEY)), &change, &(struct changed){ 0 }));
}

struct ledger_mode ledger_call_read_mode(struct sim_session *session)
{
    struct command_context *c = &session->context;
    struct read_result mode;
    REQUIRE(command_peek(c, command_key(c, bytes_of_text(MODE_KEY)), &mode) == ERR_OK);
    return (struct ledger_mode){ (uint32_t)(mode.value / MODE_NUMBER_UNIT), mode.value & MODE_ENABLED,
                                 mode.value & MODE_SUMMARIZES, mode.value & MODE_REFUSES };
}

bool ledger_call_discard(struct sim_session *session)
{
    struct flush flush = { 0 };
    enum err err = ledger_discard_begin(&session->context, &flush);
    while (err == ERR_OK && !flush.has_ended) err = command_flush_step(&session->context, &flush);
    command_flush_end(&session->context, &flush);
    return has_succeeded(session, err);
}

/* --- Rows --- */

static void copy_text(struct bytes text, char *room, size_t room_bytes)
{
    REQUIRE(text.len < room_bytes);
    if (text.len > 0) memcpy(room, text.ptr, text.len);
}

static void print_pair(struct bytes name, struct bytes value, char text[STORED_TEXT_BYTES])
{
    size_t len = strlen(text);
    len += (size_t)snprintf(text + len, STORED_TEXT_BYTES - len, "%.*s=%.*s ", (int)name.len, (const char *)name.ptr,
                            (int)value.len, (const char *)value.ptr);
    REQUIRE(len < STORED_TEXT_BYTES);
}

/* The name of each simulated budget ends with its number. */
static uint32_t budget_number(struct bytes name)
{
    char text[STORED_ID_BYTES] = "";
    copy_text(name, text, sizeof text);
    return (uint32_t)strtoul(text + strcspn(text, "0123456789"), NULL, 10);
}

static struct row_position position_of(struct ledger_position position)
{
    return (struct row_position){ position.chain == CHAIN_PROVISIONAL ? DUE_CHAIN : position.chain,
                                  (uint64_t)position.seq };
}

static void add_row(struct row_page *page, const struct ledger_row *row)
{
    page->rows = sim_grow(page->rows, &page->rows_cap, page->count, sizeof *page->rows);
    struct stored_row *copy = &page->rows[page->count++];
    *copy = (struct stored_row){ .budget = budget_number(row->budget),
                                 .position = position_of(row->position),
                                 .parent = position_of(row->parent),
                                 .at_ms = row->at_ms,
                                 .type = stored_type_named(ledger_type_name(row->type)),
                                 .amount = row->amount,
                                 .change = row->change,
                                 .balance = row->balance,
                                 .purchased = row->purchased };
    REQUIRE(copy->type < STORED_TYPES);
    copy_text(row->id, copy->id, sizeof copy->id);
    struct bytes name, value;
    for (struct bytes pairs = row->meters; ledger_pair_take(&pairs, &name, &value);)
        print_pair(name, value, copy->meters);
    copy->payers.first = page->topups.count;
    for (struct bytes pairs = row->detail; ledger_pair_take(&pairs, &name, &value);) {
        if (!row_payers_parse(&copy->payers, name, value, &page->topups)) print_pair(name, value, copy->detail);
    }
}

static bool add_waiting_row(void *context, struct row_key key, const struct ledger_row *row)
{
    const struct page_reader *reader = context;
    struct row_page *page = reader->page;
    expect(reader->session, row->at_ms <= key.written_ms, "a row is dated after it was written");
    expect(reader->session, page->count == 0 || page->keys[page->count - 1].written_ms <= key.written_ms,
           "a page does not begin with the oldest row");
    page->keys = sim_grow(page->keys, &page->keys_cap, page->count, sizeof key);
    page->keys[page->count] = key;
    add_row(page, row);
    return true;
}

static void add_due_rows(void *context, const struct due_budget *budget)
{
    const struct page_reader *reader = context;
    expect(reader->session, !budget->error, budget->error);
    reader->page->budgets |= UINT64_C(1) << budget_number(budget->name);
    for (struct reader rows = reader_of(budget->rows); reader_left(&rows) > 0;) {
        struct ledger_row row;
        expect(reader->session, ledger_row_decode(reader_string(&rows, SIZE_MAX), &row), "a due row is malformed");
        add_row(reader->page, &row);
    }
}

bool ledger_call_read(struct sim_session *session, uint32_t limit, struct row_page *page)
{
    page->count = page->topups.count = 0;
    const enum err err = ledger_read(&session->context, limit, add_waiting_row, &(struct page_reader){ session, page });
    expect(session, page->count <= limit, "a page has more rows than its limit");
    return has_succeeded(session, err);
}

bool ledger_call_read_due(struct sim_session *session, enum consistency level, struct row_page *page)
{
    struct keyspace *k = session->service.keyspace;
    const bool was_dirty = keyspace_is_dirty(k);
    struct budget_name position = { 0 };
    enum err err = ERR_PARTIAL;
    page->count = page->topups.count = 0;
    page->time_ms = (int64_t)keyspace_clock_ms(k);
    page->budgets = 0;
    while (err == ERR_PARTIAL)
        err = due_scan(&session->context, level, &position, add_due_rows, &(struct page_reader){ session, page });
    expect(session, was_dirty || !keyspace_is_dirty(k), "reading the due rows has written");
    return has_succeeded(session, err);
}

bool ledger_call_acknowledge(struct sim_session *session, struct row_key *keys, uint32_t count)
{
    struct ledger_ack ack = { .consumer = bytes_of_text(CONSUMER_NAME), .keys = keys, .count = count };
    return has_succeeded(session, ledger_acknowledge(&session->context, &ack));
}

void row_page_release(struct row_page *page)
{
    free(page->rows);
    free(page->keys);
    free(page->topups.items);
}

/* --- What a node stores --- */

uint64_t ledger_waiting_rows(struct sim *s, uint32_t node)
{
    struct ledger_status status;
    ledger_read_status(&(struct service){ .keyspace = node_keyspace(sim_node(s, node)) }, &status);
    return status.waiting;
}

bool ledger_name_is_of_row(struct bytes name)
{
    const struct name_parts parts = name_decode(name);
    return name_kind_is_member(parts.kind) && key_is_reserved(parts.key) &&
           bytes_find(parts.key, "rows") < parts.key.len;
}
