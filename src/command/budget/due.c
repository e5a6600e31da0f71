/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/due.h"

#include "command/budget/chain.h"
#include "command/budget/survey.h"

#define SLICE_BUDGETS 256u
#define SLICE_ROW_BYTES (128u << 10) /* approximate */
/* Releases up to 0.9.0 have numbers as cursors, which must not be taken for names during an upgrade. */
#define CURSOR_MARK 'n'

struct due_slice {
    due_visitor *visit;
    void *context;
    size_t row_bytes;
    bool visits_absent;
};

static void visit_budget(struct budget_run *r, struct bytes name, void *context)
{
    struct due_slice *slice = context;
    struct balance b;
    struct chain chain;
    balance_open(&b, r, name);
    const struct chain_preview preview = chain_preview(&chain, &b);
    const decimal purchased = preview.latest.has_purchased ? preview.latest.purchased : balance_purchased(&b);
    const decimal expiring = credits_expiring(&b.terms.credits);
    balance_close(&b);
    if (r->err == ERR_OK && (b.exists || slice->visits_absent)) {
        const struct due_budget due = { name,
                                        preview.latest.position,
                                        preview.latest.at_ms,
                                        preview.latest.balance,
                                        purchased,
                                        expiring,
                                        !b.exists,
                                        preview.is_reset,
                                        .rows = buffer_view(&chain.rows) };
        slice->visit(slice->context, &due);
    } else if (run_has_met_damage(r)) {
        slice->visit(slice->context, &(struct due_budget){ name, .error = run_damage_text(r) });
        r->err = ERR_OK;
    }
    slice->row_bytes += chain.rows.len;
    chain_release(&chain);
}

enum err due_scan(struct command_context *c, enum consistency level, struct budget_name *position, due_visitor *visit,
                  void *context)
{
    if (!command_authorize(c, RIGHT_READ_ALL)) return ERR_DENIED;
    struct budget_call call = { .step = &budget_steps[BUDGET_LIST], .level = level };
    struct budget_run r = { .context = c, .call = &call, .ledger = ledger_settings_read(c) };
    if (!r.ledger.is_enabled) return ERR_OK;
    struct budget_walk walk = { .after = *position };
    struct due_slice slice = { visit, .context = context };
    (void)run_note(&r, budget_walk_next(c, &walk, SLICE_BUDGETS));
    struct reader names = reader_of(buffer_view(&walk.names));
    while (r.err == ERR_OK && reader_left(&names) > 0 && slice.row_bytes < SLICE_ROW_BYTES) {
        budget_name_set(position, reader_string(&names, BUDGET_NAME_BYTES_MAX));
        survey_read_budget(&r, budget_name_view(position), visit_budget, &slice);
    }
    const bool is_cut_short = reader_left(&names) > 0;
    if (!is_cut_short) *position = walk.after;
    budget_walk_release(&walk);
    return r.err == ERR_OK && (is_cut_short || !walk.has_ended) ? ERR_PARTIAL : r.err;
}

enum err due_read(struct command_context *c, enum consistency level, struct bytes name, due_visitor *visit,
                  void *context)
{
    REQUIRE(name.len > 0 && name.len <= BUDGET_NAME_BYTES_MAX);
    if (!command_authorize(c, RIGHT_READ_ALL)) return ERR_DENIED;
    struct budget_call call = { .step = &budget_steps[BUDGET_LIST], .level = level };
    struct budget_run r = { .context = c, .call = &call, .ledger = ledger_settings_read(c) };
    if (r.ledger.is_enabled)
        survey_read_budget(&r, name, visit_budget, &(struct due_slice){ visit, context, .visits_absent = true });
    return r.err;
}

bool due_parse_cursor(struct bytes text, struct budget_name *ret_position)
{
    return (text.len == 0 || bytes_take_byte(&text, CURSOR_MARK)) && budget_name_parse_cursor(text, ret_position);
}

void due_write_cursor(const struct budget_name *position, struct buffer *out)
{
    buffer_u8(out, CURSOR_MARK);
    budget_name_write_cursor(position, out);
}
