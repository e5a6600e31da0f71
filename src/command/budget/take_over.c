/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/take_over.h"

#include "command/audit.h"
#include "command/budget/home.h"
#include "command/budget/walk.h"

#define PAGE_BUDGETS 1000u

struct move {
    struct region from, to;
    struct checkpoint_ref checkpoint; /* that the moved budgets wait for */
};

static struct region read_region(struct budget_run *r, enum budget_argument argument)
{
    const struct bytes text = r->call->arguments[argument];
    char name[REGION_BYTES] = "";
    const bool is_name = text.len < sizeof name && (text.len == 0 || !memchr(text.ptr, 0, text.len));
    if (is_name && text.len > 0) memcpy(name, text.ptr, text.len);
    struct region region = region_table_find(r->context->service->regions, region_id_of_name(name));
    if (!is_name || region.state == REGION_UNKNOWN)
        (void)run_refuse(r, REFUSAL_INVALID, "there is no region \"%.*s\"; see quipu status", SHOWN(text, 70));
    if (region.name[0] == '\0') memcpy(region.name, name, sizeof name);
    return region;
}

static struct move read_move(struct budget_run *r)
{
    struct move m = { .from = read_region(r, ARGUMENT_FROM) };
    m.to = read_region(r, ARGUMENT_TO);
    if (r->call->level != CONSISTENCY_STRICT) (void)run_refuse(r, REFUSAL_INVALID, "take-over needs the level strict");
    if (m.from.id == m.to.id)
        (void)run_refuse(r, REFUSAL_INVALID, "the budgets' old and new home are the same region, %s", m.to.name);
    if (m.to.state == REGION_EMPTY) (void)run_refuse(r, REFUSAL_INVALID, "the region %s has no members", m.to.name);
    return m;
}

/* Rules (1) and (2). */
static bool is_moved(struct budget_run *r, const struct move *m, struct bytes budget)
{
    const struct home home = home_read(r, budget);
    if (home.region.id == m->from.id) {
        if (m->from.state == REGION_OWN) (void)home_require(r, budget);
        return true;
    }
    return home.region.state == REGION_OWN && home.checkpoint.number != 0 &&
           region_table_find(r->context->service->regions, home.checkpoint.region).id == m->from.id &&
           !checkpoint_is_held(r, home.checkpoint);
}

/* All checks come before the first write, so that a page moves whole or not at all. */
static void move_page(struct budget_run *r, const struct move *m)
{
    struct budget_call *call = r->call;
    struct budget_walk walk = { .pattern = call->arguments[ARGUMENT_MATCH] };
    struct buffer moved = { 0 };
    if (!budget_name_parse_cursor(call->arguments[ARGUMENT_CURSOR], &walk.after))
        (void)run_refuse(r, REFUSAL_INVALID, "the cursor is invalid; pass that of the previous page, or none");
    if (r->err == ERR_OK) (void)run_note(r, budget_walk_next(r->context, &walk, PAGE_BUDGETS));
    for (struct reader names = reader_of(buffer_view(&walk.names)); reader_left(&names) > 0;) {
        const struct bytes name = reader_string(&names, BUDGET_NAME_BYTES_MAX);
        if (is_moved(r, m, name)) buffer_string(&moved, name);
    }
    if (run_note(r, buffer_end(&moved)) && moved.len > 0 && m->checkpoint.number != 0) checkpoint_advance(r);
    for (struct reader names = reader_of(buffer_view(&moved)); reader_left(&names) > 0; call->moved++)
        home_write(r, reader_string(&names, BUDGET_NAME_BYTES_MAX), &(struct home){ m->to, m->checkpoint });
    if (!walk.has_ended) budget_name_write_cursor(&walk.after, &call->cursor);
    if (r->err == ERR_OK && call->moved > 0)
        command_audit_key(r->context, m->checkpoint.number != 0 ? AUDIT_BUDGETS_HANDED_OVER : AUDIT_BUDGETS_TAKEN,
                          r->context->db, walk.pattern, bytes_of_text(m->to.name));
    buffer_release(&moved);
    budget_walk_release(&walk);
}

static void hand_over(struct budget_run *r, struct move *m)
{
    m->checkpoint = checkpoint_latest(r, m->from.id);
    m->checkpoint.number++;
    move_page(r, m);
    r->call->checkpoint = checkpoint_latest(r, m->from.id).number;
}

static void confirm_arrival(struct budget_run *r, const struct move *m)
{
    if (!checkpoint_is_held(r, (struct checkpoint_ref){ m->from.id, r->call->checkpoint }))
        (void)run_refuse(r, REFUSAL_INCOMPLETE, "this node has not received all budgets from the region %s yet",
                         m->from.name);
}

static void refuse_misdirected(struct budget_run *r, const struct move *m)
{
    if (r->err != ERR_OK) return;
    memcpy(r->call->home, m->from.name, sizeof r->call->home);
    (void)run_refuse(r, REFUSAL_WRONG_REGION,
                     "send this request to a node of the region %s or, with force, to one of the region %s",
                     m->from.name, m->to.name);
}

enum err take_over_run(struct budget_run *r)
{
    const struct bytes *arguments = r->call->arguments;
    run_begin(r, LOCKS_ALL, !arguments[ARGUMENT_CHECKPOINT].ptr);
    struct move m = read_move(r);
    r->call->state = BUDGET_IS_UPDATED;
    if (r->err != ERR_OK) return run_end(r);
    if (arguments[ARGUMENT_CHECKPOINT].ptr)
        confirm_arrival(r, &m);
    else if (m.from.state == REGION_OWN)
        hand_over(r, &m);
    else if (m.to.state == REGION_OWN && (arguments[ARGUMENT_FORCE].ptr || m.from.state == REGION_EMPTY))
        move_page(r, &m);
    else
        refuse_misdirected(r, &m);
    return run_end(r);
}
