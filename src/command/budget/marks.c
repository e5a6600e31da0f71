/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/marks.h"

#include "command/counter.h"

/* A mark is a hash, and ignores the database. A false match only returns a step to its origin. */
static uint64_t id_mark(const struct command_context *c, const struct budget_call *call)
{
    return keyspace_hash_member(command_hash(c, call->budgets[0].name), NAME_FIELD, call->arguments[ARGUMENT_ID]);
}

static bool has_left_record(const struct budget_call *call)
{
    const enum budget_state state = call->state;
    return call->step->writes && state != BUDGET_IS_REFUSED && state != BUDGET_IS_LIMITED && state != BUDGET_IS_BUSY &&
           state != BUDGET_IS_EXPIRED && state != BUDGET_IS_ABSENT;
}

void marks_add(const struct command_context *c, const struct budget_call *call)
{
    if (budget_step_has_id(call->step)) step_marks_add(call->marks, id_mark(c, call));
    if (has_left_record(call)) return;
    for (struct reader others = reader_of(buffer_view(&call->others)); reader_left(&others) > 0;)
        step_marks_add(call->marks, command_hash(c, reader_string(&others, SIZE_MAX)));
    for (uint32_t i = 0; i < call->count; i++) step_marks_add(call->marks, command_hash(c, call->budgets[i].name));
    for (uint32_t i = 0; i < call->limits_count; i++)
        step_marks_add(call->marks, command_hash(c, call->limits[i].name));
}

bool marks_forbid(const struct command_context *c, const struct budget_call *call)
{
    bool is_marked = step_marks_include(call->marks, id_mark(c, call));
    for (uint32_t i = 0; i < call->count; i++)
        is_marked |= step_marks_include(call->marks, command_hash(c, call->budgets[i].name));
    for (uint32_t i = 0; i < call->limits_count; i++)
        is_marked |= step_marks_include(call->marks, command_hash(c, call->limits[i].name));
    return is_marked;
}
