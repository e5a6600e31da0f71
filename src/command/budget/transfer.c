/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/transfer.h"

#include <stdio.h>

#define TEXTS_MAX (ARGUMENT_COUNT + 3 * BUDGETS_MAX + 4 * LIMITS_MAX + 2 * STEP_METERS_MAX)

/* The byte before each text. */
enum text_presence { TEXT_MISSING, TEXT_PRESENT, TEXT_PRESENT_REPORT_REPLAY };

/* The flags before the user's prefixes. */
enum { USER_HAS_ALL_NAMES = 1, USER_IS_NAMED = 2 };

/* Before the name of a step that has the user's role and further arguments. A runner of release 0.9.0 would ignore
 * those, so it must not recognize the name. */
#define EXTENDED_MARK "+"

static bool needs_extension(const struct command_context *c, const struct budget_call *call)
{
    const struct bytes *arguments = call->arguments;
    const bool has_optional_amount = arguments[ARGUMENT_AMOUNT].ptr && call->step->optional & ARGUMENT_BIT(AMOUNT);
    return has_optional_amount || arguments[ARGUMENT_EXPIRES_AT].ptr || arguments[ARGUMENT_REVOKE_ID].ptr ||
           call->origin.node != 0 || (call->step->writes && c->user->role < ROLE_WRITER);
}

/* Lists the call's texts in the order in which they are sent, and returns their number. */
static uint32_t list_texts(struct budget_call *call, bool is_extended, struct bytes *ret_texts[TEXTS_MAX])
{
    struct bytes **next = ret_texts;
    *next++ = &call->arguments[ARGUMENT_ID];
    *next++ = &call->arguments[ARGUMENT_AMOUNT];
    *next++ = &call->arguments[budget_step_takes(call->step, ARGUMENT_TO) ? ARGUMENT_TO : ARGUMENT_TTL];
    if (is_extended) {
        *next++ = &call->arguments[ARGUMENT_EXPIRES_AT];
        *next++ = &call->arguments[ARGUMENT_REVOKE_ID];
    }
    for (struct named_budget *b = call->budgets; b < call->budgets + call->count; b++) {
        *next++ = &b->name;
        *next++ = &b->cap;
        *next++ = &b->max_holds;
    }
    for (struct named_limit *l = call->limits; l < call->limits + call->limits_count; l++) {
        *next++ = &l->name;
        *next++ = &l->arguments.limit;
        *next++ = &l->arguments.window;
        *next++ = &l->arguments.cost;
    }
    for (struct named_meter *m = call->meters; m < call->meters + call->meters_count; m++) {
        *next++ = &m->name;
        *next++ = &m->text;
    }
    return (uint32_t)(next - ret_texts);
}

void transfer_write_step(const struct command_context *c, struct budget_call *call, struct buffer *out)
{
    struct bytes *texts[TEXTS_MAX];
    const bool is_extended = needs_extension(c, call);
    char name[16];
    snprintf(name, sizeof name, "%s%s", is_extended ? EXTENDED_MARK : "", call->step->name);
    buffer_string(out, bytes_of_text(name));
    if (is_extended) {
        buffer_u8(out, (uint8_t)c->user->role);
        buffer_u64(out, call->origin.node);
        buffer_u64(out, call->origin.process);
    }
    buffer_u8(out, (uint8_t)c->db);
    buffer_u8(out, (uint8_t)call->count);
    buffer_u8(out, (uint8_t)call->limits_count);
    buffer_u8(out, (uint8_t)call->meters_count);
    for (uint32_t i = 0, count = list_texts(call, is_extended, texts); i < count; i++) {
        buffer_u8(out, !texts[i]->ptr         ? TEXT_MISSING
                       : call->reports_replay ? TEXT_PRESENT_REPORT_REPLAY
                                              : TEXT_PRESENT);
        if (texts[i]->ptr) buffer_string(out, *texts[i]);
    }
    const bool is_named = c->user->name != NULL;
    buffer_u8(out, (c->user->has_all_names ? USER_HAS_ALL_NAMES : 0) | (is_named ? USER_IS_NAMED : 0));
    if (is_named) buffer_string(out, bytes_of_text(c->user->name));
    for (uint32_t i = 0; i < c->user->prefixes_count; i++) buffer_string(out, c->user->prefixes[i]);
}

static bool has_valid_counts(const struct budget_call *call)
{
    return call->count > 0 && call->count <= (call->step->names == NAMES_SEVERAL ? BUDGETS_MAX : 1) &&
           call->limits_count <= (call->step->has_limits ? LIMITS_MAX : 0) &&
           call->meters_count <= (call->step->has_meters ? STEP_METERS_MAX : 0);
}

static void read_user(struct reader *r, struct forwarded_user *forwarded)
{
    struct user *user = &forwarded->user;
    const uint8_t flags = reader_u8(r);
    const struct bytes name = flags & USER_IS_NAMED ? reader_string(r, USER_NAME_BYTES_MAX) : bytes_of(NULL, 0);
    user->has_all_names = (flags & USER_HAS_ALL_NAMES) != 0;
    if (name.len > 0) user->name = memcpy(forwarded->name, name.ptr, name.len);
    for (; reader_left(r) > 0; user->prefixes_count++) {
        const struct bytes prefix = reader_string(r, reader_left(r));
        buffer_bytes(&forwarded->prefixes, bytes_of(&prefix, sizeof prefix));
    }
    user->prefixes = (const void *)forwarded->prefixes.ptr;
}

bool transfer_read_step(struct bytes step, struct command_context *c, struct forwarded_user *user,
                        struct budget_call *call)
{
    struct bytes *texts[TEXTS_MAX];
    struct reader r = reader_of(step);
    struct bytes name = reader_string(&r, step.len);
    const bool is_extended = bytes_take_byte(&name, (uint8_t)*EXTENDED_MARK);
    const uint8_t role = is_extended ? reader_u8(&r) : ROLE_WRITER;
    if (role > ROLE_ADMIN) return false;
    user->user.role = role;
    call->origin.node = is_extended ? reader_u64(&r) : 0;
    call->origin.process = is_extended ? reader_u64(&r) : 0;
    call->step = budget_step_find(name);
    c->db = reader_u8(&r);
    call->count = reader_u8(&r);
    call->limits_count = reader_u8(&r);
    call->meters_count = reader_u8(&r);
    if (!call->step || !budget_step_may_forward(call->step) || c->db >= DATABASES || !has_valid_counts(call))
        return false;
    for (uint32_t i = 0, count = list_texts(call, is_extended, texts); i < count; i++) {
        const uint8_t presence = reader_u8(&r);
        if (presence != TEXT_MISSING) *texts[i] = reader_string(&r, step.len);
        call->reports_replay |= presence == TEXT_PRESENT_REPORT_REPLAY;
    }
    read_user(&r, user);
    return !r.failed && !user->prefixes.failed;
}

void transfer_write_result(const struct budget_call *call, struct buffer *out)
{
    if (call->step->result == RESULT_ROW) {
        buffer_bytes(out, buffer_view(&call->rows));
        return;
    }
    buffer_u8(out, (uint8_t)call->state);
    buffer_u8(out, (uint8_t)call->refused_by);
    buffer_u8(out, (uint8_t)call->batch.decisive);
    for (const struct named_budget *b = call->budgets; b < call->budgets + call->count; b++) {
        buffer_signed(out, b->available);
        buffer_u32(out, b->open_holds);
    }
    for (const struct limit_item *l = call->batch.items; l < call->batch.items + call->batch.count; l++) {
        buffer_u8(out, l->result.is_allowed);
        buffer_signed(out, l->result.used);
        buffer_signed(out, l->result.remaining);
        buffer_signed(out, l->result.reset_ms);
    }
    if (call->reports_replay) buffer_u8(out, call->is_replayed);
    if (call->refused_by < call->count) return;
    buffer_string(out, call->budgets[call->refused_by].name);
    buffer_signed(out, call->budgets[call->refused_by].available);
}

/* For a raise that was refused by a budget that the call has left out. */
static bool read_refusing_budget(struct reader *r, struct budget_call *call)
{
    if (call->refused_by >= BUDGETS_MAX) return false;
    struct named_budget *budget = &call->budgets[call->refused_by];
    buffer_clear(&call->others);
    buffer_string(&call->others, reader_string(r, reader_left(r)));
    struct reader others = reader_of(buffer_view(&call->others));
    budget->name = reader_string(&others, SIZE_MAX);
    budget->available = reader_signed(r);
    return !call->others.failed && budget->name.len > 0;
}

static bool read_row(struct bytes result, struct budget_call *call)
{
    if (!budget_row_is_valid(result)) return false;
    buffer_bytes(&call->rows, result);
    call->rows_count = 1;
    return true;
}

bool transfer_read_result(struct bytes result, struct budget_call *call)
{
    if (call->step->result == RESULT_ROW) return read_row(result, call);
    struct reader r = reader_of(result);
    const uint8_t state = reader_u8(&r);
    if (state > BUDGET_IS_ABSENT) return false;
    call->state = state;
    call->refused_by = reader_u8(&r);
    call->batch.decisive = reader_u8(&r);
    call->batch.is_rejected = state == BUDGET_IS_LIMITED;
    for (struct named_budget *b = call->budgets; b < call->budgets + call->count; b++) {
        b->available = reader_signed(&r);
        b->open_holds = reader_u32(&r);
    }
    for (struct limit_item *l = call->batch.items; l < call->batch.items + call->batch.count; l++) {
        l->result.is_allowed = reader_u8(&r);
        l->result.used = (int64_t)reader_signed(&r);
        l->result.remaining = (int64_t)reader_signed(&r);
        l->result.reset_ms = (int64_t)reader_signed(&r);
    }
    call->is_replayed = call->reports_replay && reader_u8(&r);
    const bool names_limit = call->batch.count > 0 || call->batch.is_rejected;
    return (call->refused_by < call->count || read_refusing_budget(&r, call)) && reader_end(&r) == ERR_OK &&
           (!names_limit || call->batch.decisive < call->batch.count);
}
