/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/budget_reader.h"

#include "cli/commands/saving.h"

#define DUMP "QUIPU.BUDGET DUMP"

enum dump_state {
    DUMP_HAS_MORE,
    DUMP_IS_WHOLE,
    DUMP_IS_DROPPED, /* the budget is gone or was left out, or the pipeline has failed */
};

struct dump {
    struct whole_budget budget;
    struct buffer cursor;
};

bool budget_reader_is_supported(struct pipeline *p)
{
    pipeline_command(p, "QUIPU.BUDGET", 1);
    pipeline_text(p, "DUMP");
    return redis_reply_is_error(pipeline_read(p), "ERR wrong number of arguments");
}

static void request_page(struct pipeline *p, struct bytes name, struct bytes cursor, uint32_t count)
{
    pipeline_command(p, "QUIPU.BUDGET", 6);
    pipeline_text(p, "DUMP");
    pipeline_bytes(p, name);
    pipeline_text(p, "CURSOR");
    pipeline_bytes(p, cursor);
    pipeline_text(p, "COUNT");
    pipeline_integer(p, count);
}

static bool take_rows(struct whole_budget *b, const redisReply *items)
{
    for (size_t at = 0; at < items->elements; at += DUMP_ROW_WORDS) {
        struct bytes words[DUMP_ROW_WORDS];
        struct dump_row row;
        if (items->elements - at < DUMP_ROW_WORDS) return false;
        for (size_t i = 0; i < DUMP_ROW_WORDS; i++) words[i] = redis_reply_bytes(items->element[at + i]);
        if (!dump_row_parse(words, &row) || b->name.len + row.suffix.len > NAME_BYTES_MAX) return false;
        whole_budget_add(b, &row);
    }
    return true;
}

static enum dump_state read_page(const struct budget_reader *r, struct dump *d)
{
    const redisReply *reply = pipeline_read(r->node);
    if (!reply || reply->type == REDIS_REPLY_NIL) return DUMP_IS_DROPPED;
    if (redis_reply_is_error(reply, "NOREPLICAS the budget")) {
        r->leave_out(r->context, d->budget.name, "budget that is being imported", "let that finish, or repeat it");
    } else if (redis_reply_is_error(reply, "NOPERM")) {
        r->leave_out(r->context, d->budget.name, "budget that the user may not read", "its prefixes must cover NAME:");
    } else if (!redis_reply_is_page(reply) || !take_rows(&d->budget, reply->element[1])) {
        pipeline_reject(r->node, DUMP, reply);
    } else {
        buffer_clear(&d->cursor);
        buffer_bytes(&d->cursor, redis_reply_bytes(reply->element[0]));
        if (d->cursor.len > 0) return DUMP_HAS_MORE;
        if (!d->cursor.failed && whole_budget_end(&d->budget)) return DUMP_IS_WHOLE;
        pipeline_fail(r->node, "%s", err_text(ERR_NOMEM));
    }
    return DUMP_IS_DROPPED;
}

static enum dump_state read_in_pages(const struct budget_reader *r, struct bytes name, struct dump *d)
{
    enum dump_state state = DUMP_HAS_MORE;
    whole_budget_begin(&d->budget, r->db, name);
    buffer_clear(&d->cursor);
    while (state == DUMP_HAS_MORE) {
        request_page(r->node, name, buffer_view(&d->cursor), DUMP_ROWS_DEFAULT);
        state = read_page(r, d);
    }
    return state;
}

static void dump_release(struct dump *d)
{
    whole_budget_release(&d->budget);
    buffer_release(&d->cursor);
}

static enum dump_state read_large(const struct budget_reader *r, struct bytes name, struct dump *d)
{
    struct dump again = { 0 };
    enum dump_state state = read_in_pages(r, name, d);
    if (state == DUMP_IS_WHOLE) state = read_in_pages(r, name, &again);
    const bool has_changed = !bytes_equal(buffer_view(&d->budget.rows), buffer_view(&again.budget.rows));
    dump_release(&again);
    if (state != DUMP_IS_WHOLE || !has_changed) return state;
    whole_budget_begin(&d->budget, r->db, name);
    request_page(r->node, name, bytes_of_text(""), DUMP_ROWS_MAX);
    state = read_page(r, d);
    if (state == DUMP_HAS_MORE)
        r->leave_out(r->context, name, "very large budget that changed while it was read",
                     "pause its clients, or use export --from with a backup");
    return state;
}

bool budget_reader_run(const struct budget_reader *r, const struct bytes *names, size_t count)
{
    struct dump d = { 0 };
    bool is_large[BUDGET_READER_NAMES_MAX] = { false }, ok = true;
    REQUIRE(count <= BUDGET_READER_NAMES_MAX);
    for (size_t i = 0; i < count; i++) request_page(r->node, names[i], bytes_of_text(""), DUMP_ROWS_DEFAULT);
    for (size_t i = 0; ok && i < count; i++) {
        whole_budget_begin(&d.budget, r->db, names[i]);
        const enum dump_state state = read_page(r, &d);
        is_large[i] = state == DUMP_HAS_MORE;
        ok = state != DUMP_IS_WHOLE || r->consume(r->context, &d.budget);
    }
    for (size_t i = 0; ok && i < count; i++) {
        if (is_large[i] && read_large(r, names[i], &d) == DUMP_IS_WHOLE) ok = r->consume(r->context, &d.budget);
        ok = ok && !interruptions_pending();
    }
    dump_release(&d);
    return ok && !r->node->failed;
}
