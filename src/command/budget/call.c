/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/call.h"

#include "base/alloc.h"
#include "base/random.h"
#include "command/admission.h"
#include "command/budget/forward_log.h"
#include "command/budget/home.h"
#include "command/budget/import_marker.h"
#include "command/budget/marks.h"
#include "command/budget/plan_steps.h"
#include "command/budget/report.h"
#include "command/budget/spending.h"
#include "command/budget/survey.h"
#include "command/budget/take_over.h"
#include "command/budget/transfer.h"
#include "command/budget/usage.h"
#include "command/meter/usage_range.h"
#include "command/shard_table.h"

#define TTL_MS_MAX INT64_C(999999999999)
#define HOLDS_MAX 1000000000
#define PAGE_ROWS_DEFAULT 100
#define PAGE_ROWS_MAX 1000

const char *budget_state_name(enum budget_state state)
{
#define X(name, text) text,
    static const char *const names[] = { BUDGET_STATE_LIST(X) };
#undef X
    return names[state];
}

/* --- Checking --- */

static void check_names(struct budget_run *r)
{
    const struct budget_call *call = r->call;
    for (uint32_t i = 0; i < call->count; i++) {
        const struct bytes name = call->budgets[i].name;
        if (name.len == 0 || name.len > BUDGET_NAME_BYTES_MAX)
            (void)run_refuse(r, REFUSAL_INVALID, "a budget's name has 1 to %u bytes", BUDGET_NAME_BYTES_MAX);
        for (uint32_t earlier = 0; earlier < i; earlier++) {
            if (bytes_equal(name, call->budgets[earlier].name))
                (void)run_refuse(r, REFUSAL_INVALID, "the budget %.*s is given twice", SHOWN(name, 245));
        }
    }
}

static void check_id(struct budget_run *r, enum budget_argument argument)
{
    const struct bytes id = r->call->arguments[argument];
    const char *label = budget_argument_names[argument];
    if (id.ptr && id.len == 0) (void)run_refuse(r, REFUSAL_INVALID, "the %s must not be empty", label);
    if (r->call->budgets[0].name.len + id.len > BUDGET_NAME_BYTES_MAX + 1)
        (void)run_refuse(r, REFUSAL_INVALID, "the budget's name and the %s have at most %u bytes together", label,
                         BUDGET_NAME_BYTES_MAX + 1);
}

static void check_combinations(struct budget_run *r)
{
    const struct bytes *arguments = r->call->arguments;
    if (arguments[ARGUMENT_TTL].ptr && arguments[ARGUMENT_EXPIRES_AT].ptr)
        (void)run_refuse(r, REFUSAL_INVALID, "give either a TTL or expires_at, not both");
    if (budget_action_of(r->call->step) != BUDGET_REVOKE) return;
    if (arguments[ARGUMENT_AMOUNT].ptr && !arguments[ARGUMENT_REVOKE_ID].ptr)
        (void)run_refuse(r, REFUSAL_INVALID, "a partial revocation needs a revoke_id, so that a resend is recognized");
}

static void check_keys(struct budget_run *r, const struct command_context *c)
{
    const struct shard_table *table = c->service->shard_table;
    struct key_route route = { 0 };
    struct key_room room;
    for (uint32_t i = 0; i < r->call->count && r->err == ERR_OK; i++) {
        const struct bytes name = r->call->budgets[i].name;
        if (!budget_is_permitted(c, name)) (void)run_note(r, ERR_DENIED);
        for (enum budget_part part = 0; table && part <= PART_SUMS; part++)
            key_route_add(&route, table, name_join(name, part_suffixes[part], &room));
    }
    if (route.spread > SPREAD_ONE_SLOT)
        (void)run_refuse(r, REFUSAL_CROSS_SLOT,
                         "with shards, a budget's name needs a {hash tag}, the same for all in a call");
}

/* Leaves the result as it is if the argument is missing. */
static void read_integer(struct budget_run *r, struct bytes text, const char *label, int64_t max, int64_t *integer)
{
    if (text.ptr && (bytes_to_int64(text, integer) != ERR_OK || *integer < 1 || *integer > max))
        (void)run_refuse(r, REFUSAL_INVALID, "the %s from 1 to %lld, not \"%.*s\"", label, (long long)max,
                         SHOWN(text, 40));
}

enum err budget_call_check(const struct command_context *c, struct budget_call *call)
{
    struct budget_run r = { .call = call };
    const struct bytes *arguments = call->arguments;
    const enum budget_action action = budget_action_of(call->step);
    const bool expires = arguments[ARGUMENT_TTL].ptr || arguments[ARGUMENT_EXPIRES_AT].ptr;
    for (enum budget_argument i = 0; i < ARGUMENT_COUNT; i++) {
        if (call->step->required >> i & 1 && !arguments[i].ptr)
            (void)run_refuse(&r, REFUSAL_INVALID, "%s is missing", budget_argument_names[i]);
    }
    check_names(&r);
    check_id(&r, ARGUMENT_ID);
    check_id(&r, ARGUMENT_REVOKE_ID);
    check_combinations(&r);
    check_keys(&r, c);
    run_read_amount(&r, arguments[ARGUMENT_AMOUNT], action == BUDGET_SETTLE ? "cost" : "amount",
                    action == BUDGET_TOPUP && !expires, &call->amount);
    if (arguments[ARGUMENT_EXPIRES_AT].ptr && !budget_parse_time(arguments[ARGUMENT_EXPIRES_AT], &call->end_ms))
        (void)run_refuse(&r, REFUSAL_INVALID, "expires_at must be " TIME_ALLOWED ", from 1971 to 9998, not \"%.*s\"",
                         SHOWN(arguments[ARGUMENT_EXPIRES_AT], 70));
    run_read_amount(&r, arguments[ARGUMENT_ALLOWANCE], "allowance", false, &call->amount);
    for (struct named_budget *b = call->budgets; b < call->budgets + call->count; b++) {
        run_read_amount(&r, b->cap, "cap", false, &b->cap_amount);
        read_integer(&r, b->max_holds, "value of max_holds must be a whole number", HOLDS_MAX, &b->max_holds_count);
    }
    if (action == BUDGET_REFUND && arguments[ARGUMENT_TO].ptr && !bytes_equal_folded(arguments[ARGUMENT_TO], "topups"))
        (void)run_refuse(&r, REFUSAL_INVALID, "\"to\" must be topups, not \"%.*s\"", SHOWN(arguments[ARGUMENT_TO], 40));
    run_read_amount(&r, arguments[ARGUMENT_BELOW], "value of below", true, &call->amount);
    usage_read(&r, c);
    read_integer(&r, arguments[ARGUMENT_TTL], "TTL must be a whole number of milliseconds", TTL_MS_MAX, &call->ttl_ms);
    read_integer(&r, arguments[ARGUMENT_CHECKPOINT], "checkpoint must be a whole number", INT64_MAX, &call->checkpoint);
    call->limit = PAGE_ROWS_DEFAULT;
    read_integer(&r, arguments[ARGUMENT_LIMIT], "limit must be a whole number", PAGE_ROWS_MAX, &call->limit);
    if (arguments[ARGUMENT_MATCH].len > NAME_BYTES_MAX)
        (void)run_refuse(&r, REFUSAL_INVALID, "the pattern has more than %u bytes", NAME_BYTES_MAX);
    return r.err;
}

/* --- Running --- */

static enum err run_on_one(struct budget_run *r)
{
    const struct named_budget *named = r->call->budgets;
    const enum budget_action action = budget_action_of(r->call->step);
    run_begin(r, parts_locks(r->context, named->name, PART_ENDED), r->call->step->writes);
    if (action == BUDGET_HISTORY) {
        import_marker_check(r, named->name);
        report_history(r, named->name);
        return run_end(r);
    }
    struct balance b;
    struct chain chain;
    const bool lacks_home = r->writes && home_require(r, named->name);
    balance_open(&b, r, named->name);
    chain_open(&chain, &b);
    if (action == BUDGET_SET) plan_steps_set(&b, &chain);
    if (action == BUDGET_IMPORT) r->call->state = plan_steps_import(&b, &chain);
    if (lacks_home) home_claim(r, named->name);
    if (r->call->step->result == RESULT_ROW) report_budget(&b, named->cap.ptr ? named->cap_amount : b.cap);
    chain_close(&chain);
    balance_close(&b);
    return run_end(r);
}

static enum err run_action(struct budget_run *r)
{
    const enum budget_action action = budget_action_of(r->call->step);
    r->context->writes_budget_keys = true;
    const enum err err = action == BUDGET_LIST                   ? survey_list(r)
                         : action == BUDGET_DELETE               ? survey_delete(r)
                         : action == BUDGET_TAKE_OVER            ? take_over_run(r)
                         : r->call->step->names == NAMES_SEVERAL ? spending_run(r)
                                                                 : run_on_one(r);
    r->context->writes_budget_keys = false;
    return err;
}

static enum err run_here(struct command_context *c, struct budget_call *call)
{
    struct budget_run r = { .context = c, .call = call };
    enum err err = run_action(&r);
    /* It reads the records of other budgets, which the readers' gate has not checked. */
    if (r.needs_all_locks && c->waits.is_in_readers_gate && !command_may_resume(c)) return ERR_LOCKED;
    if (r.needs_all_locks && !r.has_all_locks) {
        buffer_clear(&call->rows);
        buffer_clear(&call->cursor);
        call->rows_count = 0;
        err = run_action(&(struct budget_run){ .context = c, .call = call, .needs_all_locks = true });
    }
    if (err != ERR_OK) return err;
    return call->cursor.failed ? ERR_NOMEM : buffer_end(&call->rows);
}

static enum err forward_call(struct command_context *c, struct budget_call *call)
{
    struct buffer request = { 0 };
    if (call->reports_replay && call->step->writes) call->origin = command_origin(c);
    transfer_write_step(c, call, &request);
    const enum err err = command_forward(c, &request, call->step->writes);
    return err == ERR_OK ? ERR_LOCKED : err;
}

enum err budget_call_forward_ahead(struct command_context *c, struct budget_call *call)
{
    struct buffer request = { 0 };
    REQUIRE(call->level == CONSISTENCY_STRICT && !call->reports_replay);
    transfer_write_step(c, call, &request);
    return command_forward_ahead(c, &request, call->step->writes);
}

/* Whether the error is due to this node's state, so that a peer may have run the step without it. */
static bool is_local_failure(const struct budget_call *call, enum err err)
{
    if (err == ERR_INVALID)
        return call->refusal == REFUSAL_NO_ZONE || call->refusal == REFUSAL_WRONG_REGION ||
               call->refusal == REFUSAL_INCOMPLETE;
    return err != ERR_OK && err != ERR_LOCKED && err != ERR_DENIED && err != ERR_WRONG_TYPE && err != ERR_RANGE &&
           err != ERR_BUDGET_KEY;
}

static enum err refuse_unconfirmed(const struct command_context *c, struct budget_call *call)
{
    stats_add(c->service->stats, STAT_strict_unconfirmed, 1);
    (void)run_refuse(&(struct budget_run){ .call = call }, REFUSAL_UNCONFIRMED, UNCONFIRMED_DETAIL);
    return ERR_INVALID;
}

enum err budget_call_run(struct command_context *c, struct budget_call *call)
{
    if (c->forward.state == FORWARD_WANTED) return forward_call(c, call);
    if (c->forward.state == FORWARD_ANSWERED) {
        const bool is_valid = transfer_read_result(buffer_view(&c->forward.step->result), call);
        return is_valid ? buffer_end(&call->rows) : refuse_unconfirmed(c, call);
    }
    const enum err err = run_here(c, call);
    if (c->forward.state != FORWARD_UNKNOWN) return err;
    if (err == ERR_OK && !forward_log_correct_replay(c, call)) return refuse_unconfirmed(c, call);
    return is_local_failure(call, err) ? refuse_unconfirmed(c, call) : err;
}

/* The origin has checked the user's role. A step cannot wait here for a command that runs in slices. */
bool budget_transfer_run(const struct service *service, struct bytes step, struct step_marks *marks,
                         struct buffer *result)
{
    const struct peer_info peer = { .id = random_u64(service->random), .address = "(peer)" };
    struct command_context c = { .service = service, .peer = &peer };
    struct forwarded_user user = { .user = { .name = "(forwarded)" } };
    struct budget_call call = { .level = CONSISTENCY_STRICT, .marks = marks };
    const bool may_run = !key_claims_exist(service) && transfer_read_step(step, &c, &user, &call);
    command_set_user(&c, &user.user);
    command_seed_tickets(&c);
    const bool has_run = may_run && budget_call_check(&c, &call) == ERR_OK && run_here(&c, &call) == ERR_OK;
    if (has_run) result->failed |= forward_log_add(&c, &call) != ERR_OK;
    REQUIRE(command_context_is_idle(&c));
    if (has_run) marks_add(&c, &call);
    if (has_run) transfer_write_result(&call, result);
    budget_call_release(&call);
    buffer_release(&user.prefixes);
    return has_run;
}

void budget_call_release(struct budget_call *call)
{
    survey_free(call->survey);
    buffer_release(&call->others);
    buffer_release(&call->rows);
    buffer_release(&call->cursor);
    call->survey = NULL;
}

void budget_call_free(void *call)
{
    budget_call_release(call);
    mem_free(call);
}
