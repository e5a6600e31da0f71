/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/commands/budget_dumps.h"

#include "base/alloc.h"
#include "command/budget/dump.h"
#include "command/budget/restore.h"
#include "resp/commands/budgets.h"
#include "resp/commands/counter.h"

#define FIRST_OPTION 3u

/* A dump needs no majority. Its read barrier keeps a node that is catching up from showing a part of a step. */
enum consistency budget_dump_level(const struct resp_session *s, const struct command *c)
{
    if (c->handler == quipu_budget_restore) return CONSISTENCY_STRICT;
    return s->consistency == CONSISTENCY_LOCAL ? CONSISTENCY_FRESH : s->consistency;
}

/* --- QUIPU.BUDGET DUMP name [CURSOR cursor] [COUNT count] --- */

static void reply_page(struct reply *reply, const struct budget_call *call)
{
    struct reader rows = reader_of(buffer_view(&call->rows));
    reply_array(reply, 2);
    reply_bulk(reply, buffer_view(&call->cursor));
    reply_array(reply, (uint64_t)call->rows_count * DUMP_ROW_WORDS);
    for (struct dump_row row; dump_row_next(&rows, &row);) {
        reply_bulk(reply, row.suffix);
        reply_bulk(reply, row.field);
        reply_bulk(reply, row.value);
        reply_bulk_integer(reply, row.expires_at_ms);
    }
}

void quipu_budget_dump(struct resp_session *s, const struct request *q)
{
    struct bytes cursor = { 0 };
    int64_t count = DUMP_ROWS_DEFAULT;
    for (uint32_t at = FIRST_OPTION; at < q->argc; at += 2) {
        const bool has_value = at + 1 < q->argc;
        if (has_value && arg_is(request_arg(q, at), "cursor")) {
            cursor = request_arg(q, at + 1);
        } else if (!has_value || !arg_is(request_arg(q, at), "count")) {
            reply_syntax_error(s);
            return;
        } else if (bytes_to_int64(request_arg(q, at + 1), &count) != ERR_OK || count < 1 || count > DUMP_ROWS_MAX) {
            reply_errorf(&s->reply, "ERR the count must be a whole number from 1 to %u", DUMP_ROWS_MAX);
            return;
        }
    }
    struct budget_call call = { .step = &budget_steps[BUDGET_GET], .budgets[0].name = request_arg(q, 2), .count = 1 };
    enum err err = budget_call_check(&s->context, &call);
    if (err == ERR_OK) err = budget_dump(&s->context, &call, cursor, (uint32_t)count);
    if (err == ERR_NOT_FOUND)
        reply_null_array(&s->reply);
    else if (budget_call_succeeded(s, &call, err))
        reply_page(&s->reply, &call);
    budget_call_release(&call);
}

/* --- QUIPU.BUDGET RESTORE name [REPLACE] [DRY_RUN] [MORE] [CURSOR cursor] ROWS suffix field value expiry... --- */

/* These two return false after an error reply. */

static bool read_rows(struct resp_session *s, const struct request *q, uint32_t first, struct budget_restore *restore)
{
    for (uint32_t at = first; at < q->argc; at += DUMP_ROW_WORDS) {
        struct bytes words[DUMP_ROW_WORDS];
        struct dump_row row;
        for (uint32_t i = 0; i < DUMP_ROW_WORDS; i++) words[i] = request_arg(q, at + i);
        const char *reason = dump_row_parse(words, &row) ? dump_row_check(&row, request_arg(q, 2))
                                                         : "the expiry must be in Unix milliseconds, or 0";
        const uint32_t index = (at - first) / DUMP_ROW_WORDS;
        if (!reason && restore->has_more && dump_row_is_sum(&row, "version"))
            reason = "the version belongs in the last call";
        if (!reason && (index == DUMP_ROWS_MAX || restore->rows.len >= DUMP_BYTES_MAX))
            reason = "the call has too many rows; send the budget in several calls, with MORE";
        if (reason) {
            reply_errorf(&s->reply, "ERR row %u: %s", index + 1, reason);
            return false;
        }
        dump_row_write(&restore->rows, &row);
    }
    return succeeded(s, buffer_end(&restore->rows));
}

static bool read_restore(struct resp_session *s, const struct request *q, struct budget_restore *restore)
{
    struct bytes cursor = { 0 };
    uint32_t at = FIRST_OPTION;
    for (; at + 1 < q->argc; at++) {
        const struct bytes option = request_arg(q, at);
        if (arg_is(option, "replace"))
            restore->replaces = true;
        else if (arg_is(option, "dry_run"))
            restore->is_dry_run = true;
        else if (arg_is(option, "more"))
            restore->has_more = true;
        else if (arg_is(option, "cursor"))
            cursor = request_arg(q, ++at);
        else
            break;
    }
    if (at + 1 >= q->argc || !arg_is(request_arg(q, at), "rows") || (q->argc - at - 1) % DUMP_ROW_WORDS != 0 ||
        (restore->is_dry_run && cursor.len > 0)) {
        reply_syntax_error(s);
        return false;
    }
    const enum err err = budget_restore_init(&s->context, restore, request_arg(q, 2), cursor);
    return budget_call_succeeded(s, &restore->call, err) && read_rows(s, q, at + 1, restore);
}

static bool restore_slice(struct resp_session *s)
{
    struct budget_restore *restore = s->incremental.state;
    const enum err err = budget_restore_slice(&s->context, restore);
    if (err == ERR_PARTIAL) return false;
    if (!budget_call_succeeded(s, &restore->call, err)) return true;
    reply_array(&s->reply, 2);
    reply_bulk_text(&s->reply, budget_state_name(restore->call.state));
    reply_bulk(&s->reply, buffer_view(&restore->call.cursor));
    return true;
}

void quipu_budget_restore(struct resp_session *s, const struct request *q)
{
    struct budget_restore *restore = mem_alloc_zero(1, sizeof *restore);
    if (!restore) {
        reply_refused(s, ERR_NOMEM);
    } else if (!read_restore(s, q, restore)) {
        budget_restore_free(restore);
    } else {
        s->incremental.must_finish = true;
        s->incremental.own_level = &restore->call.level;
        incremental_run(s, restore_slice, restore, budget_restore_free);
    }
}
