/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/spending.h"

#include "command/budget/caps.h"
#include "command/budget/chain.h"
#include "command/budget/home.h"
#include "command/budget/marks.h"
#include "command/budget/record.h"
#include "command/budget/reversal.h"
#include "command/budget/usage.h"

struct spending {
    struct budget_run *run;
    struct budget_call *call;
    struct record record;
    struct step_ids ids;
    struct budget_step_ref step; /* for ids.step */
    struct name_buffer spent;    /* for step.spent */
    struct balance balances[BUDGETS_MAX];
    struct chain chains[BUDGETS_MAX];
    struct credit credit; /* of a top-up or a refund */
    uint32_t affected;    /* a bit for each budget that has got the step's cost or credit */
};

#define FOR_EACH_BALANCE(s, b) for (struct balance *b = (s)->balances; b < (s)->balances + (s)->call->count; b++)

static void note_effect(struct spending *s, const struct balance *b)
{
    s->affected |= 1U << (b - s->balances);
}

static bool has_step(const struct spending *s, enum recorded_step step)
{
    return s->record.steps[step].exists;
}

#define FOR_EACH_HOLD_AMOUNT(s, amount)                                                                                \
    for (const decimal *amount = (s)->record.hold_amounts;                                                             \
         amount < (s)->record.hold_amounts + (s)->record.hold_amounts_count; amount++)

#define NOT_HELD ((decimal)-1)

static struct hold hold_of(const struct spending *s, decimal amount)
{
    return (struct hold){ s->record.key.name, amount };
}

/* The amount of the request's open hold, or NOT_HELD. If a merge has left several, the highest counts. */
static decimal held_in(const struct spending *s, struct balance *b)
{
    decimal held = NOT_HELD;
    FOR_EACH_HOLD_AMOUNT (s, amount) {
        if (*amount > held && balance_is_held(b, hold_of(s, *amount))) held = *amount;
    }
    return held;
}

static bool is_held_in(const struct spending *s, struct balance *b)
{
    return held_in(s, b) != NOT_HELD;
}

/* No step lowers an open hold. */
static decimal amount_to_hold(struct spending *s)
{
    decimal amount = s->call->amount;
    FOR_EACH_BALANCE (s, b) {
        const decimal held = held_in(s, b);
        if (held > amount) amount = held;
    }
    return amount;
}

/* --- Checks --- */

void spending_require_terms(struct budget_run *r)
{
    if (r->call->level != CONSISTENCY_STRICT)
        (void)run_refuse(r, REFUSAL_INVALID,
                         "with an allowance or an expiring top-up, %s needs the level strict, not %s",
                         r->call->step->name, consistency_name(r->call->level));
}

static void refuse_step(struct spending *s, enum recorded_step step)
{
    if (has_step(s, step))
        (void)run_refuse(s->run, REFUSAL_ID_REUSED, "%.*s was used to %s", SHOWN(s->record.key.name, 255),
                         recorded_step_names[step]);
}

static void check_same_amount(struct spending *s, enum recorded_step step)
{
    const decimal earlier = s->record.steps[step].amount;
    if (has_step(s, step) && earlier != s->call->amount)
        (void)run_refuse(s->run, REFUSAL_ID_REUSED, "%.*s was used to %s %s, not %s", SHOWN(s->record.key.name, 255),
                         recorded_step_names[step], word_of_amount(earlier).text, word_of_amount(s->call->amount).text);
    if (has_step(s, step)) usage_check_digest(s->run, s->record.key.name, s->record.steps[step].meters);
}

/* The record of a settled reservation does not name its further budgets, since no step changes them any more. */
static void check_record(struct spending *s)
{
    const bool may_omit_others = budget_step_follows_hold(s->call->step) && s->call->count == 1 &&
                                 has_step(s, RECORDED_RESERVE) && has_step(s, RECORDED_SETTLE);
    if (!may_omit_others && !record_has_budgets(&s->record))
        (void)run_refuse(s->run, REFUSAL_ID_REUSED, "%.*s was used with other budgets", SHOWN(s->record.key.name, 255));
    const bool is_topup = budget_action_of(s->call->step) == BUDGET_TOPUP;
    for (enum recorded_step step = RECORDED_STEPS; step-- > 0;) {
        if ((step == RECORDED_TOPUP) != is_topup) refuse_step(s, step);
    }
}

/* A node that is out of memory refuses new requests, and exceeds its limits to end those that it has granted. */
static void admit_cost(struct spending *s)
{
    run_require_memory(s->run);
    if (run_needs_id_memory(s->run)) balance_require_id(s->balances, s->record.key.name);
}

/* For work that has not begun. A settlement reports work that is done, so a full ledger does not refuse it. */
static void admit_request(struct spending *s)
{
    chain_require_room(s->run);
    admit_cost(s);
}

/* False if a budget lacks what the request does not hold of the amount yet. A step without a cap may use none of it,
 * but a step of 0 only asks whether the budget is overdrawn, as a read shows it. A raise has its reservation's caps. */
static bool check_available(struct spending *s, decimal amount)
{
    struct budget_call *call = s->call;
    const uint32_t capped = budget_step_follows_hold(call->step) ? s->record.capped : 0;
    for (uint32_t i = 0; i < call->count; i++) {
        struct balance *b = &s->balances[i];
        struct named_budget *named = &call->budgets[i];
        const decimal held = held_in(s, b), needed = held == NOT_HELD ? amount : amount - held;
        /* A resend is not checked, so its cap must not take away the credit of later holds. */
        const bool is_outdated = b->terms.exist && named->cap_amount < b->cap && held != NOT_HELD;
        if (named->cap.ptr && !is_outdated) caps_apply(b, named, held != NOT_HELD);
        named->available =
            balance_available(b, named->cap.ptr || capped >> i & 1 || amount == 0 ? caps_in_effect(b, named) : 0);
        if (named->available >= needed || held >= amount) continue;
        call->refused_by = i;
        return false;
    }
    return true;
}

/* False if a budget has no place for the hold. */
static bool check_max_holds(struct spending *s)
{
    for (uint32_t i = 0; i < s->call->count; i++) {
        struct named_budget *named = &s->call->budgets[i];
        named->open_holds = balance_open_holds(&s->balances[i]);
        if (!named->max_holds.ptr || named->open_holds < named->max_holds_count || is_held_in(s, &s->balances[i]))
            continue;
        s->call->refused_by = i;
        return false;
    }
    return true;
}

/* Rule (3) of marks.h. */
static void check_marks(struct spending *s)
{
    if (s->call->marks && marks_forbid(s->run->context, s->call)) (void)run_note(s->run, ERR_LOCKED);
}

/* Returns `granted`, or the refusal. That for credit comes first, since the others tell the client to wait. */
static enum budget_state decide(struct spending *s, decimal amount, enum budget_state granted)
{
    if (!check_available(s, amount)) return BUDGET_IS_REFUSED;
    if (s->call->batch.is_rejected) return BUDGET_IS_LIMITED;
    if (!check_max_holds(s)) return BUDGET_IS_BUSY;
    check_marks(s);
    return granted;
}

/* --- Holds and costs --- */

static bool has_ended(const struct spending *s)
{
    return has_step(s, RECORDED_SETTLE) || has_step(s, RECORDED_RELEASE);
}

static enum budget_state ended_state(const struct spending *s)
{
    return has_step(s, RECORDED_SETTLE) ? BUDGET_IS_SETTLED : BUDGET_IS_RELEASED;
}

/* Leaves the request no hold with another amount than this one. */
static void replace_holds(struct spending *s, struct balance *b, decimal amount)
{
    FOR_EACH_HOLD_AMOUNT (s, old) {
        if (*old != amount) balance_replace_hold(b, hold_of(s, *old), amount);
    }
}

static enum budget_state hold(struct spending *s, decimal amount)
{
    record_hold(&s->record, amount, s->call->ttl_ms);
    FOR_EACH_BALANCE (s, b) {
        replace_holds(s, b, amount);
        balance_hold(b, hold_of(s, amount), s->run->now_ms + s->call->ttl_ms);
    }
    return BUDGET_IS_HELD;
}

static enum budget_state reserve(struct spending *s)
{
    check_same_amount(s, RECORDED_RESERVE);
    if (has_ended(s)) return ended_state(s);
    if (!is_held_in(s, s->balances)) admit_request(s);
    const decimal amount = amount_to_hold(s);
    const enum budget_state state = decide(s, amount, BUDGET_IS_HELD);
    return state == BUDGET_IS_HELD ? hold(s, amount) : state;
}

/* Unlike other steps that follow a hold, a raise grants credit. So it needs what a reservation needs. */
static void admit_raise(struct spending *s)
{
    admit_request(s);
    FOR_EACH_BALANCE (s, b) {
        const struct grant *period = credits_current_period(&b->terms.credits);
        if (b->terms.exist) spending_require_terms(s->run);
        if (period && period->end_ms <= s->run->now_ms)
            (void)run_refuse(s->run, REFUSAL_NO_ZONE,
                             "this node's tzdata lacks the budget's time zone %s; use another node",
                             b->terms.credits.allowance.zone);
    }
}

static enum budget_state renew(struct spending *s)
{
    if (has_ended(s)) return ended_state(s);
    const decimal amount = amount_to_hold(s);
    bool is_raise = false;
    FOR_EACH_BALANCE (s, b) {
        const decimal held = held_in(s, b);
        if (held == NOT_HELD) return BUDGET_IS_EXPIRED;
        is_raise |= held < amount;
    }
    if (is_raise) admit_raise(s);
    return !is_raise || check_available(s, amount) ? hold(s, amount) : BUDGET_IS_REFUSED;
}

/* A retry does this too, since the first attempt may have run on a node that lacked the hold. */
static void end_holds(struct spending *s)
{
    FOR_EACH_BALANCE (s, b) {
        const decimal held = s->record.hold_amounts_count > 1 ? held_in(s, b) : NOT_HELD;
        if (held != NOT_HELD) replace_holds(s, b, held); /* they share one mark (carried_holds.h) */
        FOR_EACH_HOLD_AMOUNT (s, amount) balance_end_hold(b, hold_of(s, *amount));
    }
}

static enum budget_state release(struct spending *s)
{
    if (has_step(s, RECORDED_SETTLE)) return BUDGET_IS_SETTLED;
    if (!record_exists(&s->record)) run_require_memory(s->run);
    record_end(&s->record, (struct ended_step){ .step = RECORDED_RELEASE });
    end_holds(s);
    return BUDGET_IS_RELEASED;
}

/* A node that is catching up can have some events of an earlier attempt before it has the cost and the record. Those
 * must not count again. */
static void prepare_cost_ids(struct spending *s)
{
    struct budget_run *r = s->run;
    struct keyspace *k = r->context->service->keyspace;
    const struct key_ref key = command_key_ref(r->context, run_key(r, s->record.budget, PART_SPENT));
    const struct bytes spent = key_stored_name(&key, &s->spent);
    s->step = (struct budget_step_ref){ s->call->level == CONSISTENCY_STRICT, s->record.id,
                                        bytes_of(memmove(s->spent.bytes, spent.ptr, spent.len), spent.len), key.hash };
    s->ids.skips_known &= !keyspace_awaits_id(k, key.hash, s->step.spent, s->ids.request);
    if (r->err != ERR_OK) return;
    keyspace_use_packed_steps(k);
    if (s->step.is_strict && keyspace_submit_step_to_audit(k)) s->step.is_strict = false;
    s->ids.step = &s->step;
}

static void add_cost(struct spending *s)
{
    const decimal cost = s->call->amount, cost_max = decimal_make(INT64_MAX, 0);
    FOR_EACH_BALANCE (s, b) (void)run_note(s->run, b->cost > cost_max - cost ? ERR_RANGE : ERR_OK);
    prepare_cost_ids(s);
    /* A copy below strict can only be a duplicate of this step if the step counts everything under the same id. */
    struct ended_step ended = { RECORDED_SETTLE, cost, .is_strict_cost = s->step.is_strict && s->ids.skips_known };
    FOR_EACH_BALANCE (s, b) {
        ended.is_strict_cost &= balance_add_cost(b, &s->ids, cost);
        note_effect(s, b);
    }
    record_end(&s->record, ended);
}

/* The work has been done, so its cost counts even if the hold was released, has expired or never reached this node. */
static enum budget_state settle(struct spending *s)
{
    check_same_amount(s, RECORDED_SETTLE);
    if (!has_step(s, RECORDED_SETTLE) && !has_step(s, RECORDED_RESERVE)) admit_cost(s);
    if (!has_step(s, RECORDED_SETTLE)) add_cost(s);
    end_holds(s);
    return BUDGET_IS_SETTLED;
}

static enum budget_state charge(struct spending *s)
{
    refuse_step(s, RECORDED_RESERVE);
    refuse_step(s, RECORDED_RELEASE);
    check_same_amount(s, RECORDED_SETTLE);
    if (has_step(s, RECORDED_SETTLE)) return BUDGET_IS_CHARGED;
    admit_request(s);
    const enum budget_state state = decide(s, s->call->amount, BUDGET_IS_CHARGED);
    if (state == BUDGET_IS_CHARGED) add_cost(s);
    return state;
}

/* --- Credits --- */

/* A webhook may arrive after its top-up's expires_at. It succeeds without granting anything, so its sender stops. */
static enum budget_state topup(struct spending *s)
{
    struct budget_run *r = s->run;
    const int64_t ttl_ms = s->call->ttl_ms;
    const struct credit credit = { "topup", s->record.key.name, s->call->amount,
                                   .end_ms = ttl_ms > 0 ? r->now_ms + ttl_ms : s->call->end_ms };
    check_same_amount(s, RECORDED_TOPUP);
    if (credit.end_ms > 0) spending_require_terms(r);
    FOR_EACH_BALANCE (s, b) {
        if (balance_has_credit(b, &credit)) continue;
        run_require_memory(r);
        if (credit.end_ms > r->now_ms && !credits_make_room(&b->terms.credits))
            (void)run_refuse(r, REFUSAL_INVALID, "the budget %.*s has %u expiring top-ups, which is the limit",
                             SHOWN(b->name, 245), GRANTS_MAX);
    }
    FOR_EACH_BALANCE (s, b) {
        if (balance_has_credit(b, &credit)) continue;
        balance_add_credit(b, &credit);
        note_effect(s, b);
    }
    s->credit = credit;
    if (r->has_written) record_end(&s->record, (struct ended_step){ RECORDED_TOPUP, .amount = credit.amount });
    return BUDGET_IS_CREDITED;
}

/* The id may be that of a request, which limits the refund to its cost, or one of the refund's own. */
static enum budget_state refund(struct spending *s)
{
    const struct credit credit = { "refund", s->record.key.name, .amount = s->call->amount,
                                   .is_to_topups = s->call->arguments[ARGUMENT_TO].ptr != NULL };
    const bool is_of_request = has_step(s, RECORDED_RESERVE) || has_ended(s);
    const decimal cost = s->record.steps[RECORDED_SETTLE].amount;
    FOR_EACH_BALANCE (s, b) {
        if (balance_has_credit(b, &credit)) continue;
        if (credit.amount > b->cost - b->refunds)
            (void)run_refuse(s->run, REFUSAL_INVALID, "cannot refund %s, since budget %d has spent only %s",
                             word_of_amount(credit.amount).text, (int)(b - s->balances) + 1,
                             word_of_amount(b->cost - b->refunds).text);
        if (is_of_request && credit.amount > cost)
            (void)run_refuse(s->run, REFUSAL_INVALID, "cannot refund %s, since the request with this id was charged %s",
                             word_of_amount(credit.amount).text, word_of_amount(cost).text);
        run_require_memory(s->run);
    }
    FOR_EACH_BALANCE (s, b) {
        if (balance_has_credit(b, &credit)) continue;
        reversal_refund(b, &credit);
        note_effect(s, b);
    }
    s->credit = credit;
    return BUDGET_IS_REFUNDED;
}

static enum budget_state revoke_topup(struct spending *s)
{
    struct credit topups[BUDGETS_MAX];
    if (s->call->level != CONSISTENCY_STRICT)
        (void)run_refuse(s->run, REFUSAL_INVALID, "revoke needs the level strict");
    FOR_EACH_BALANCE (s, b) {
        if (!balance_find_credit(b, "topup", s->record.key.name, &topups[b - s->balances])) return BUDGET_IS_ABSENT;
        reversal_check_id(b, s->record.key.name);
    }
    if (s->call->arguments[ARGUMENT_AMOUNT].ptr && !s->call->is_replayed) run_require_memory(s->run);
    FOR_EACH_BALANCE (s, b) {
        if (reversal_is_revoked(s->run, b->name, s->record.key.name)) continue;
        reversal_revoke(b, &topups[b - s->balances]);
        note_effect(s, b);
    }
    return BUDGET_IS_REVOKED;
}

/* --- A step --- */

/* Whether an earlier call has taken this step. Every renewal is a new one. */
static bool is_replay(struct budget_run *r, const struct record *record)
{
    const enum budget_action action = budget_action_of(r->call->step);
    if (action == BUDGET_RESERVE) return record->steps[RECORDED_RESERVE].exists;
    if (action == BUDGET_RELEASE) return record->steps[RECORDED_RELEASE].exists;
    if (action == BUDGET_SETTLE || action == BUDGET_CHARGE) return record->steps[RECORDED_SETTLE].exists;
    bool is_known = action != BUDGET_RENEW;
    for (uint32_t i = 0; i < r->call->count && is_known; i++) {
        const struct bytes name = r->call->budgets[i].name;
        is_known = action == BUDGET_REVOKE ? reversal_is_revoked(r, name, record->key.name)
                                           : balance_knows_credit(r, name, r->call->step->name, record->key.name);
    }
    return is_known;
}

static enum usage_mode usage_mode_of(struct spending *s)
{
    const enum budget_action action = budget_action_of(s->call->step);
    if (action == BUDGET_RESERVE) return record_exists(&s->record) ? USAGE_RESENT : USAGE_NEW;
    if (action == BUDGET_REFUND)
        return balance_find_credit(s->balances, "refund", s->record.key.name, &(struct credit){ 0 }) ? USAGE_RESENT
                                                                                                     : USAGE_NEW;
    return has_step(s, RECORDED_SETTLE) ? USAGE_RESENT : has_step(s, RECORDED_RESERVE) ? USAGE_GRANTED : USAGE_NEW;
}

static void add_row(struct spending *s, struct chain *chain)
{
    static const enum ledger_type types[] = {
        [BUDGET_TOPUP] = LEDGER_TOPUP, [BUDGET_REFUND] = LEDGER_REFUND, [BUDGET_REVOKE] = LEDGER_REVOKE
    };
    const enum budget_action action = budget_action_of(s->call->step);
    if (action == BUDGET_CHARGE || action == BUDGET_SETTLE)
        chain_add_cost(chain);
    else
        chain_add_credit(chain, types[action], &s->credit);
}

/* A refusal stores no rows, so a client that keeps retrying would have the due ones derived again each time. */
static void open_chains(struct spending *s)
{
    const struct budget_call *call = s->call;
    const enum budget_action action = budget_action_of(call->step);
    const bool needs_credit = (action == BUDGET_CHARGE || action == BUDGET_RESERVE) && !record_exists(&s->record);
    if (call->batch.is_rejected) return;
    for (uint32_t i = 0; needs_credit && i < call->count; i++) {
        const decimal stored_cap = s->balances[i].cap, cap = call->budgets[i].cap_amount;
        if (balance_available(&s->balances[i], cap > stored_cap ? cap : stored_cap) < call->amount) return;
    }
    FOR_EACH_BALANCE (s, b) chain_open(&s->chains[b - s->balances], b);
}

static void run_step(struct spending *s)
{
    static enum budget_state (*const handlers[])(struct spending *) = {
        [BUDGET_RESERVE] = reserve, [BUDGET_RENEW] = renew, [BUDGET_RELEASE] = release, [BUDGET_SETTLE] = settle,
        [BUDGET_CHARGE] = charge,   [BUDGET_TOPUP] = topup, [BUDGET_REFUND] = refund,   [BUDGET_REVOKE] = revoke_topup,
    };
    struct budget_run *r = s->run;
    struct budget_call *call = s->call;
    const enum usage_mode mode = usage_mode_of(s);
    s->ids = (struct step_ids){ request_id_of(s->record.key.name), .skips_known = call->level == CONSISTENCY_STRICT };
    call->is_replayed = is_replay(r, &s->record);
    usage_check(r, mode);
    open_chains(s);
    if (r->err == ERR_OK) call->state = handlers[budget_action_of(call->step)](s);
    if (r->err != ERR_OK) return;
    const bool is_refused = call->state == BUDGET_IS_REFUSED || call->state == BUDGET_IS_BUSY;
    REQUIRE(!r->has_written || !(is_refused || call->batch.is_rejected));
    if (is_refused) {
        command_record_rejection(r->context, call->budgets[call->refused_by].name);
        return;
    }
    usage_finish(r, mode, &s->ids);
    FOR_EACH_BALANCE (s, b) {
        const ptrdiff_t index = b - s->balances;
        balance_divide(b);
        call->budgets[index].available = balance_available(b, caps_in_effect(b, &call->budgets[index]));
        if (s->affected >> index & 1) add_row(s, &s->chains[index]);
    }
}

/* Adds the further budgets of the reservation to a call that has left them out. */
static bool add_others(struct spending *s)
{
    struct budget_call *call = s->call;
    if (s->run->err != ERR_OK || call->count > 1 || !budget_step_follows_hold(call->step) || s->record.others.len == 0)
        return false;
    buffer_release(&call->others);
    call->others = s->record.others;
    s->record.others = (struct buffer){ 0 };
    for (struct reader r = reader_of(buffer_view(&call->others)); reader_left(&r) > 0;)
        call->budgets[call->count++] = (struct named_budget){ .name = reader_string(&r, BUDGET_NAME_BYTES_MAX) };
    return true;
}

static lock_set budget_locks(const struct budget_run *r, const struct record *record)
{
    lock_set locks = record_locks(record);
    for (uint32_t i = 1; i < r->call->count; i++)
        locks |= parts_locks(r->context, r->call->budgets[i].name, PART_ENDED);
    return locks;
}

/* A section locks its keys at the start, so it starts again once the record has named more. */
static void begin(struct spending *s)
{
    struct budget_run *r = s->run;
    do {
        if (r->context->is_atomic) REQUIRE(run_end(r) == ERR_OK);
        record_init(&s->record, r);
        run_begin(r, budget_locks(r, &s->record) | usage_locks(r), true);
        record_load(&s->record);
    } while (add_others(s));
}

enum err spending_run(struct budget_run *r)
{
    struct budget_call *call = r->call;
    const enum budget_action action = budget_action_of(call->step);
    const uint32_t named = call->count;
    struct spending s; /* most of the balances stay unused */
    s.run = r;
    s.call = call;
    s.credit = (struct credit){ 0 };
    s.affected = 0;
    begin(&s);
    bool lacks_home[BUDGETS_MAX];
    for (uint32_t i = 0; i < call->count; i++) lacks_home[i] = home_require(r, call->budgets[i].name);
    if (action != BUDGET_CHARGE && action != BUDGET_RESERVE) check_marks(&s); /* those two do it in `decide` */
    if (action != BUDGET_REFUND && action != BUDGET_REVOKE) check_record(&s);
    for (uint32_t i = 0; i < call->count; i++) {
        balance_open(&s.balances[i], r, call->budgets[i].name);
        s.chains[i] = (struct chain){ 0 };
        if (s.balances[i].terms.exist && !budget_step_follows_hold(call->step)) spending_require_terms(r);
    }
    run_step(&s);
    for (uint32_t i = 0; i < call->count; i++) {
        chain_close(&s.chains[i]);
        balance_close(&s.balances[i]);
        if (lacks_home[i] && budget_is_marked(r->context->service, r->context->db, call->budgets[i].name, NULL))
            home_claim(r, call->budgets[i].name);
    }
    caps_store_limits(r);
    call->count = named;
    record_close(&s.record);
    return run_end(r);
}
