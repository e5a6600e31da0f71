/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/budgets/import_pass.h"

#include "cli/commands/saving.h"
#include "cli/shard_set.h"
#include "os/clock.h"

static void queue_row(struct budget_sender *s, const struct import_pass *pass, const struct import_row *row)
{
    struct import_values values = budget_table_values(pass->table, row);
    if (!row->exists && values.first_start.len > 0) values.items[BUDGET_COLUMN_START] = values.first_start;
    const struct bytes name = values.items[BUDGET_COLUMN_NAME];
    const bool updates = s->options->flags.update;
    size_t words = 2 + (size_t)updates + (size_t)!pass->writes;
    for (size_t i = BUDGET_COLUMN_NAME + 1; i < BUDGET_VALUES; i++) words += values.items[i].len > 0 ? 2 : 0;
    pipeline_shard_command(&s->node, shard_of_key(s->options, name), "QUIPU.BUDGET", words);
    pipeline_text(&s->node, "IMPORT");
    pipeline_bytes(&s->node, name);
    for (size_t i = BUDGET_COLUMN_NAME + 1; i < BUDGET_VALUES; i++) {
        if (values.items[i].len == 0) continue;
        pipeline_text(&s->node, budget_columns[i].name);
        pipeline_bytes(&s->node, values.items[i]);
    }
    if (updates) pipeline_text(&s->node, "UPDATE");
    if (!pass->writes) pipeline_text(&s->node, "DRY_RUN");
}

static void take_state(struct budget_sender *s, struct import_row *row, const redisReply *reply)
{
    const bool is_state = redis_reply_is_strings(reply) && reply->elements > 0;
    for (enum import_outcome state = 0; is_state && state < IMPORT_STATES; state++) {
        if (strcmp(reply->element[0]->str, import_state_names[state]) != 0) continue;
        const bool was_written =
            row->may_be_written && (row->outcome == IMPORT_CREATED || row->outcome == IMPORT_UPDATED);
        if (state != IMPORT_UNCHANGED || !was_written) row->outcome = state;
        return;
    }
    budget_sender_reject(s, "the import", reply);
}

static void take_error(struct budget_sender *s, struct budget_table *table, struct import_row *row,
                       const redisReply *reply)
{
    if (redis_reply_is_error(reply, "ERR unknown")) {
        s->is_hopeless = true;
        pipeline_fail(&s->node, "%s runs a release that cannot import budgets; upgrade it first", s->node.server);
    } else if (!budget_sender_take_error(s, "the import", reply) &&
               !budget_table_refuse(table, row, budget_refusal_reason(reply))) {
        s->is_hopeless = true;
        pipeline_fail(&s->node, "%s", err_text(ERR_NOMEM));
    }
}

static bool attempt(struct budget_sender *s, void *context)
{
    const struct import_pass *pass = context;
    struct import_row *first = pass->table->rows + pass->rows_passed, *end = first + pass->batch_rows;
    bool has_progressed = false;
    for (const struct import_row *row = first; row < end; row++)
        if (row->is_due) queue_row(s, pass, row);
    for (struct import_row *row = first; row < end; row++) {
        if (!row->is_due) continue;
        const redisReply *reply = s->node.failed ? NULL : pipeline_read(&s->node);
        if (reply && reply->type == REDIS_REPLY_ERROR) take_error(s, pass->table, row, reply);
        if (reply && reply->type != REDIS_REPLY_ERROR) take_state(s, row, reply);
        row->is_due = s->node.failed;
        row->may_be_written |= row->is_due && pass->writes;
        has_progressed |= !row->is_due;
    }
    return has_progressed;
}

bool import_pass_run(struct import_pass *pass, struct budget_sender *s)
{
    struct import_row *rows = pass->table->rows;
    const size_t count = pass->table->count;
    struct progress progress = {
        .action = pass->writes ? "imported" : "checked", .unit = "budgets", .began_ms = clock_ms(), .total = count
    };
    for (size_t i = 0; i < count; i++) rows[i].is_due = rows[i].outcome != IMPORT_REFUSED;
    for (; pass->rows_passed < count; pass->rows_passed += pass->batch_rows) {
        pass->batch_rows = lesser(BATCH_STEPS_MAX, count - pass->rows_passed);
        if (!budget_sender_send(s, attempt, pass)) return false;
        progress_add(&progress, pass->batch_rows);
    }
    output_progress(NULL);
    return true;
}
