/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/losses.h"

#include "cli/ledger/driver.h"

#define UPSERT "ON CONFLICT (name, shard, region) DO UPDATE SET value = excluded.value"

/* A shard without a checkpoint has taken over the rows of others, or is new. */
#define SELECT_CHECKPOINT                                                                                              \
    "SELECT value FROM quipu_ledger_state WHERE name = 'checkpoint' ORDER BY shard = $1 DESC, value DESC LIMIT 1"

static bool read_checkpoint(void *context, const char *const *columns)
{
    if (!database_time_read(columns[0], context)) *(int64_t *)context = 0;
    return true;
}

bool losses_read_checkpoint(struct database *d, const char *shard, int64_t *ret_ms)
{
    *ret_ms = 0;
    return database_query(d, &(struct query){ SELECT_CHECKPOINT, &shard, 1, read_checkpoint, .context = ret_ms });
}

/* A checkpoint is a time, so that it tells where a loss ends. */
bool losses_raise_checkpoint(struct database *d, struct checkpoint *c)
{
    int64_t stored;
    if (!losses_read_checkpoint(d, c->shard, &stored)) return false;
    c->raised = (c->acknowledged > stored ? c->acknowledged : stored) + 1;
    if (c->now_ms > c->raised) c->raised = c->now_ms;
    c->found = (struct loss){ c->complete_ms, c->acknowledged > stored ? c->acknowledged : 0 };
    if (c->found.to_ms > c->now_ms) c->found.to_ms = c->now_ms;
    const struct database_time from = database_time(c->found.from_ms), to = database_time(c->found.to_ms);
    const struct query loss = { "INSERT INTO quipu_ledger_state VALUES ('lost', $1, '', $2) " UPSERT
                                " WHERE excluded.value > quipu_ledger_state.value",
                                (const char *[]){ from.text, to.text }, .parameters_count = 2 };
    const struct database_time raised = database_time(c->raised);
    const struct query raise = { "INSERT INTO quipu_ledger_state VALUES ('checkpoint', $1, '', $2) " UPSERT,
                                 (const char *[]){ c->shard, raised.text }, .parameters_count = 2 };
    return (c->found.to_ms == 0 || database_query(d, &loss)) && database_query(d, &raise);
}

static bool collect_loss(void *context, const char *const *columns)
{
    struct loss loss;
    if (database_time_read(columns[0], &loss.from_ms) && database_time_read(columns[1], &loss.to_ms))
        buffer_bytes(context, bytes_of(&loss, sizeof loss));
    return true;
}

bool losses_read(struct database *d, struct buffer *losses)
{
    const struct query query = { "SELECT shard, value FROM quipu_ledger_state WHERE name = 'lost' ORDER BY shard",
                                 .row = collect_loss, .context = losses };
    return database_query(d, &query) && (!losses->failed || driver_fail(d, "%s", err_text(ERR_NOMEM)));
}

/* A later step vouches for the rows before it, and so does a survey that has found the budget as it was. */
bool loss_affects_budget(const struct loss *loss, struct row_source *source, int64_t from_ms, int64_t to_ms,
                         struct row_summary *ret_row)
{
    if (to_ms <= loss->from_ms) return false;
    /* Without all its earlier rows, it may look like one that was erased. */
    *ret_row = rows_read_one(source, (struct row_filter){ .to_ms = LINEAGE_END_MS });
    if (ret_row->name.seq > 1 && ret_row->at_ms >= loss->from_ms && from_ms <= loss->to_ms) return true;
    *ret_row = rows_read_one(source, (struct row_filter){ ROWS_ALL, loss->to_ms + 1, .to_ms = LINEAGE_END_MS });
    if (ret_row->name.seq > 0) {
        const bool is_found = ret_row->type == ENTRY_DELETE || ret_row->type == ENTRY_UNLISTED;
        const bool is_derived = row_is_of_chain(ret_row, LINEAGE_CORRECTIONS) ||
                                (is_found && row_is_of_chain(ret_row, LINEAGE_PROVISIONAL));
        return is_derived && from_ms <= ret_row->at_ms;
    }
    *ret_row = rows_latest(source, ROWS_ALL, LINEAGE_END_MS);
    return ret_row->type == ENTRY_DELETE && from_ms <= loss->to_ms;
}
