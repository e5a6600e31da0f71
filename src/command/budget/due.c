/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/due.h"

#include "command/budget/chain.h"
#include "command/budget/ownership.h"

#define SLICE_BUDGETS 256u
#define SLICE_ROW_BYTES (128u << 10) /* approximate */

struct candidates {
    struct buffer names; /* as strings */
    uint32_t count;
};

static bool collect_name(void *context, struct bytes key, const struct read_result *reading)
{
    struct candidates *candidates = context;
    const struct bytes name = budget_name_of_sums(key);
    if (reading->type != KEY_HASH || name.len == 0) return true;
    if (candidates->count == SLICE_BUDGETS) return false;
    buffer_string(&candidates->names, name);
    candidates->count++;
    return true;
}

static bool skip_visited(void *names, struct bytes key, const struct read_result *reading)
{
    const struct bytes name = budget_name_of_sums(key);
    bool is_skipped = reading->type != KEY_HASH || name.len == 0;
    for (struct reader r = reader_of(*(const struct bytes *)names); !is_skipped && reader_left(&r) > 0;)
        is_skipped = bytes_equal(name, reader_string(&r, BUDGET_NAME_BYTES_MAX));
    return is_skipped;
}

/* Returns the size of its rows. An ordinary hash may have the name of a budget's. */
static size_t visit_budget(struct budget_run *r, struct bytes name, due_visitor *visit, void *context)
{
    if (!budget_exists(r->context, name)) return 0;
    struct balance b;
    struct chain chain;
    balance_open(&b, r, name);
    const struct chain_preview preview = chain_preview(&chain, &b);
    const decimal purchased = balance_purchased(&b);
    balance_close(&b);
    if (r->err == ERR_OK) {
        const struct due_budget due = { name,
                                        preview.latest.position,
                                        preview.latest.at_ms,
                                        preview.latest.balance,
                                        purchased,
                                        preview.is_reset,
                                        .rows = buffer_view(&chain.rows) };
        visit(context, &due);
    } else if (run_has_met_damage(r)) {
        visit(context, &(struct due_budget){ name, .error = run_damage_text(r) });
        r->err = ERR_OK;
    }
    const size_t size = chain.rows.len;
    chain_release(&chain);
    return size;
}

/* Consumes the names of the budgets that it has visited. */
static enum err visit_budgets(struct budget_run *r, struct reader *names, due_visitor *visit, void *context)
{
    run_begin(r, LOCKS_ALL, false);
    for (size_t size = 0; r->err == ERR_OK && reader_left(names) > 0 && size < SLICE_ROW_BYTES;)
        size += visit_budget(r, reader_string(names, BUDGET_NAME_BYTES_MAX), visit, context);
    return run_end(r);
}

/* A balance can be opened only in a section, which a scan's visitor cannot have. So if the rows fill the slice early,
 * a second scan finds the position. */
enum err due_scan(struct command_context *c, enum consistency level, struct key_scan *scan, due_visitor *visit,
                  void *context)
{
    if (!command_authorize(c, RIGHT_READ_ALL)) return ERR_DENIED;
    struct budget_call call = { .step = &budget_steps[BUDGET_LIST], .level = level };
    struct budget_run r = { .context = c, .call = &call, .ledger = ledger_settings_read(c) };
    if (!r.ledger.is_enabled || keyspace_count_keys(c->service->keyspace, c->db).keys == 0) return ERR_OK;
    scan->cells_left = DUE_SLICE_KEYS;
    const struct key_scan start = *scan;
    struct candidates candidates = { 0 };
    bool has_more = command_scan(c, scan, collect_name, &candidates);
    struct reader names = reader_of(buffer_view(&candidates.names));
    const enum err err = candidates.names.failed ? ERR_NOMEM : visit_budgets(&r, &names, visit, context);
    if (err == ERR_OK && reader_left(&names) > 0) {
        struct bytes visited = bytes_of(candidates.names.ptr, candidates.names.len - reader_left(&names));
        *scan = start;
        has_more = command_scan(c, scan, skip_visited, &visited);
    }
    buffer_release(&candidates.names);
    return err == ERR_OK && has_more ? ERR_PARTIAL : err;
}
