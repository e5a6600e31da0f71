/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/survey.h"

#include "base/alloc.h"
#include "command/budget/chain.h"
#include "command/budget/home.h"
#include "command/budget/ownership.h"
#include "command/budget/record.h"
#include "command/budget/report.h"
#include "command/budget/walk.h"
#include "command/jobs.h"
#include "command/key_locks.h"

#define SLICE_BUDGETS 256u
#define SLICE_REQUESTS 1024u

struct survey {
    struct budget_name name; /* the budget to delete, or the last one on the page */

    /* Of a deletion. */
    bool has_begun, is_deleted, has_no_requests;
    int64_t gone_ms;       /* when the keys expire that were left to do so */
    struct buffer request; /* the last key that it has looked at */

    /* Of a list. */
    struct buffer prefix, pattern;
    struct budget_walk walk;
    bool has_bound; /* the call has `below` */
    bool has_more;  /* a budget did not fit the page */
};

void survey_free(struct survey *s)
{
    if (!s) return;
    buffer_release(&s->request);
    buffer_release(&s->prefix);
    buffer_release(&s->pattern);
    budget_walk_release(&s->walk);
    mem_free(s);
}

/* NULL after an error. */
static struct survey *survey_new(struct budget_run *r)
{
    r->call->survey = mem_alloc_zero(1, sizeof(struct survey));
    (void)run_note(r, r->call->survey ? ERR_OK : ERR_NOMEM);
    return r->call->survey;
}

void survey_read_budget(struct budget_run *r, struct bytes name, budget_reader *read, void *context)
{
    struct budget_run own = { .context = r->context, .call = r->call, .ledger = r->ledger };
    const lock_set locks = parts_locks(r->context, name, PART_ENDED);
    for (bool is_read = false; !is_read;) {
        own.err = ERR_OK;
        run_begin(&own, locks, false);
        read(&own, name, context);
        is_read = run_end(&own) != ERR_LOCKED || own.has_all_locks || !own.needs_all_locks;
    }
    (void)run_note(r, own.err);
}

/* --- Listing --- */

static void begin_list(struct budget_run *r)
{
    const struct bytes *arguments = r->call->arguments;
    struct survey *s = survey_new(r);
    if (!s) return;
    s->has_bound = arguments[ARGUMENT_BELOW].ptr != NULL;
    buffer_bytes(&s->prefix, arguments[ARGUMENT_PREFIX]);
    buffer_bytes(&s->pattern, arguments[ARGUMENT_MATCH]);
    (void)run_note(r, s->prefix.failed ? ERR_NOMEM : buffer_end(&s->pattern));
    s->walk = (struct budget_walk){ buffer_view(&s->prefix), .pattern = buffer_view(&s->pattern) };
    if (!budget_name_parse_cursor(arguments[ARGUMENT_CURSOR], &s->walk.after))
        (void)run_refuse(r, REFUSAL_INVALID, "the cursor is invalid; pass that of the previous page, or none");
}

static void keep_rows(struct budget_call *call, size_t len, uint32_t count)
{
    call->rows.len = len;
    call->rows_count = count;
}

/* A budget with a damaged key gets a row with the error, so that it does not hide the others. */
static void list_budget(struct budget_run *r, struct bytes name, void *survey)
{
    struct survey *s = survey;
    struct budget_call *call = r->call;
    const size_t rows_len = call->rows.len;
    const uint32_t rows_count = call->rows_count;
    struct balance b;
    balance_open(&b, r, name);
    if (r->err == ERR_OK && b.exists && (!s->has_bound || balance_available(&b, b.cap) < call->amount))
        report_budget(&b, b.cap);
    balance_close(&b);
    if (r->err != ERR_OK) keep_rows(call, rows_len, rows_count);
    if (run_has_met_damage(r)) {
        report_error(call, name, run_damage_text(r));
        r->err = ERR_OK;
    }
    if (call->rows_count == rows_count) return;
    s->has_more = rows_count >= call->limit;
    if (s->has_more)
        keep_rows(call, rows_len, rows_count);
    else
        budget_name_set(&s->name, name);
}

/* It looks for one budget more than fit, so that the last page has no cursor. */
enum err survey_list(struct budget_run *r)
{
    struct budget_call *call = r->call;
    if (!call->survey) begin_list(r);
    struct survey *s = call->survey;
    if (r->err != ERR_OK) return r->err;
    const uint64_t wanted = s->has_bound ? SLICE_BUDGETS : (uint64_t)call->limit + 1 - call->rows_count;
    (void)run_note(r, budget_walk_next(r->context, &s->walk, (uint32_t)lesser(wanted, SLICE_BUDGETS)));
    struct reader names = reader_of(buffer_view(&s->walk.names));
    while (r->err == ERR_OK && !s->has_more && reader_left(&names) > 0)
        survey_read_budget(r, reader_string(&names, BUDGET_NAME_BYTES_MAX), list_budget, s);
    if (s->has_more) budget_name_write_cursor(&s->name, &call->cursor);
    return r->err != ERR_OK || s->has_more || s->walk.has_ended ? r->err : ERR_PARTIAL;
}

/* --- Deleting --- */

/* A large key of ended requests expires instead, which takes one write (record.h). */
static void delete_part(struct survey *s, struct budget_run *r, enum budget_part part, bool is_large)
{
    const struct key key = run_key(r, budget_name_view(&s->name), part);
    if (is_large && part >= PART_ENDED) {
        run_set_ttl(r, key, 1);
        s->gone_ms = r->now_ms + 1;
    } else if (!run_delete_key(r, key)) {
        return;
    }
    r->call->state = BUDGET_IS_DELETED;
}

/* One commit deletes the budget and its ids. Holds, credits and history that exceed a slice go before that, in jobs,
 * which cannot run in a section. `spent` stays meanwhile, so that no client sees more credit than the budget had.
 * Returns whether it is gone. */
static bool delete_parts(struct survey *s, struct budget_run *r)
{
    const struct bytes name = budget_name_view(&s->name);
    bool is_large[PARTS] = { false }, is_whole = true;
    run_begin(r, parts_locks(r->context, name, PARTS), true);
    (void)home_require(r, name);
    for (enum budget_part part = 0; part < PARTS && r->err == ERR_OK; part++) {
        struct read_result key;
        if (!run_note(r, command_stat(r->context, run_key(r, name, part), &key)) || !key.exists) continue;
        (void)run_note(r, key.type == budget_part_type(part) ? ERR_OK : ERR_WRONG_TYPE);
        if (part < PART_ENDED) run_check_precondition(r, true);
        is_large[part] = part != PART_SPENT && key.value > KEY_ATOMIC_MEMBERS_MAX;
        is_whole &= !is_large[part] || part >= PART_ENDED;
    }
    chain_end(r, name, s->has_begun);
    s->has_begun = r->err == ERR_OK;
    for (enum budget_part part = 0; part < PARTS && is_whole; part++) delete_part(s, r, part, is_large[part]);
    if (run_end(r) != ERR_OK) return false;
    if (is_whole) return true;
    key_locks_take(r->context->service, LOCKS_ALL);
    for (enum budget_part part = 0; part < PART_ENDED; part++) {
        if (is_large[part]) delete_part(s, r, part, true);
    }
    return false;
}

/* An ordinary key may have such a name, and so may a request of a budget whose longer name has REQUEST_INFIX. If a
 * client has created this budget again, the requests may be its new ones. Those that are left expire anyway. */
static bool is_orphaned_request(struct budget_run *r, struct bytes name, struct bytes key)
{
    struct member_value fields[RECORDED_STEPS];
    for (uint32_t i = 0; i < RECORDED_STEPS; i++)
        fields[i] = (struct member_value){ .name = bytes_of_text(recorded_step_names[i]) };
    const enum err err = command_members_read(r->context, command_key(r->context, key), KEY_HASH, fields,
                                              RECORDED_STEPS, NULL, &(struct read_result){ 0 });
    if (err == ERR_WRONG_TYPE || !run_note(r, err)) return false;
    bool is_orphaned = false;
    for (uint32_t i = 0; i < RECORDED_STEPS; i++) is_orphaned |= fields[i].exists;
    for (struct budget_key split = { 0 }; is_orphaned && budget_key_next(key, &split);)
        is_orphaned = split.part != PART_REQUEST || split.name.len < name.len || !budget_exists(r->context, split.name);
    return is_orphaned;
}

static void delete_requests(struct survey *s, struct budget_run *r)
{
    struct command_context *c = r->context;
    struct key_room room;
    const struct bytes name = budget_name_view(&s->name);
    const struct budget_range range = { NAMES_OF_REQUESTS, c->db, name_join(name, REQUEST_INFIX, &room),
                                        buffer_view(&s->request) };
    struct name_list list = { 0 };
    (void)run_note(r, keyspace_budget_names(c->service->keyspace, &range, SLICE_REQUESTS, &list));
    if (list.count > 0) key_locks_take(c->service, LOCKS_ALL);
    for (uint32_t i = 0; i < list.count && r->err == ERR_OK; i++) {
        if (is_orphaned_request(r, name, list.names[i]) && run_delete_key(r, command_key(c, list.names[i])))
            r->call->state = BUDGET_IS_DELETED;
    }
    s->has_no_requests = !list.has_more;
    buffer_clear(&s->request);
    if (list.has_more) buffer_bytes(&s->request, list.names[list.count - 1]);
    (void)run_note(r, buffer_end(&s->request));
    name_list_release(&list);
}

enum err survey_delete(struct budget_run *r)
{
    struct command_context *c = r->context;
    struct budget_call *call = r->call;
    struct survey *s = call->survey;
    if (!s) {
        s = survey_new(r);
        if (!s) return r->err;
        budget_name_set(&s->name, call->budgets[0].name);
        call->state = BUDGET_IS_ABSENT;
    }
    if (!run_note(r, command_step_jobs(c))) return r->err;
    if (!s->is_deleted) {
        s->is_deleted = delete_parts(s, r);
        if (s->is_deleted && call->state == BUDGET_IS_DELETED)
            command_audit_key(c, AUDIT_BUDGET_DELETED, c->db, budget_name_view(&s->name), bytes_of(NULL, 0));
    }
    if (r->err == ERR_OK && s->is_deleted && !s->has_no_requests) delete_requests(s, r);
    const bool is_due = (int64_t)keyspace_clock_ms(c->service->keyspace) + 1 == s->gone_ms;
    return r->err != ERR_OK || (s->has_no_requests && !c->jobs && !is_due) ? r->err : ERR_PARTIAL;
}
