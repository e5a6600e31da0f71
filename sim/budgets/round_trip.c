/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/round_trip.h"

#include "base/alloc.h"
#include "command/budget/dump.h"
#include "command/budget/restore.h"
#include "sim/world/world.h"

#include <stdio.h>

#define NAME_BYTES 32u
#define ROWS_MAX 512u /* one slice deletes and writes that many */

static enum err restore_rows(struct command_context *c, struct bytes name, struct bytes rows)
{
    struct budget_restore *restore = mem_alloc_zero(1, sizeof *restore);
    REQUIRE(restore && budget_restore_init(c, restore, name, (struct bytes){ 0 }) == ERR_OK);
    restore->replaces = true;
    buffer_bytes(&restore->rows, rows);
    const enum err err = budget_restore_slice(c, restore);
    budget_restore_free(restore);
    return err;
}

void round_trip_run(struct sim *s, struct sim_session *session, uint32_t budget)
{
    struct command_context *c = &session->context;
    char room[NAME_BYTES];
    snprintf(room, sizeof room, BUDGET_NAME_FORMAT, budget);
    const struct bytes name = bytes_of_text(room);
    struct budget_call dump = { .step = &budget_steps[BUDGET_GET], .budgets[0].name = name, .count = 1 };
    REQUIRE(budget_call_check(c, &dump) == ERR_OK);
    enum err err = budget_dump(c, &dump, (struct bytes){ 0 }, ROWS_MAX);
    if (err == ERR_OK && dump.cursor.len == 0) {
        err = restore_rows(c, name, buffer_view(&dump.rows));
        s->tally->checks[CHECK_BUDGET_RESTORE]++;
    }
    budget_call_release(&dump);
    if (err != ERR_OK && err != ERR_NOT_FOUND)
        oracle_fail(s, session->node, "BUDGET_RESTORE", "%s cannot be exported and imported: %s", room, err_text(err));
}
