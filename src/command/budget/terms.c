/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/terms.h"

#include "command/budget/carried_holds.h"
#include "command/budget/carried_list.h"
#include "command/budget/plan.h"
#include "command/budget/revocations.h"

#include <math.h>
#include <stdio.h>

#define PAST_PERIODS_MAX 100u
#define PERIOD_SCORE_OFFSET 1e15 /* a past period's score is its end minus this, which is below all credits */

/* --- The history --- */

static bool is_revocation(const struct credit *credit)
{
    return strcmp(credit->kind, "revoke") == 0;
}

void history_name_credit(struct buffer *out, const struct credit *credit)
{
    word_add(out, bytes_of_text(credit->kind));
    word_add_amount(out, credit->amount);
    word_add_integer(out, is_revocation(credit) ? 0 : credit->end_ms);
    word_add_integer(out, request_key_hash(credit->request));
    word_add(out, request_key_id(credit->request));
}

bool history_parse_credit(struct bytes member, struct credit *ret_credit)
{
    const struct bytes kind = word_take(&member);
    ret_credit->kind = bytes_equal_folded(kind, "refund")   ? "refund"
                       : bytes_equal_folded(kind, "revoke") ? "revoke"
                                                            : "topup";
    const bool is_valid = word_take_amount(&member, &ret_credit->amount) &&
                          word_take_time(&member, &ret_credit->end_ms) &&
                          word_take_integer(&member, &ret_credit->hash) && ret_credit->hash != 0;
    ret_credit->request = member;
    return is_valid;
}

/* Adds the run's text. */
static void add_history(struct terms *t, double score)
{
    struct budget_run *r = t->run;
    const struct member_write write = { .kind = CHANGE_SET, .conditions = IF_ABSENT };
    (void)run_write_member(r, run_key(r, t->name, PART_HISTORY), write, buffer_view(&r->text), score);
}

static void store_past_period(struct terms *t)
{
    struct budget_run *r = t->run;
    word_add(run_text(r), bytes_of_text("period"));
    word_add_integer(&r->text, t->past.start_ms);
    word_add_integer(&r->text, t->past.end_ms);
    word_add_amount(&r->text, t->past.allowance);
    word_add_amount(&r->text, t->past.spent);
    add_history(t, (double)t->past.end_ms - PERIOD_SCORE_OFFSET);
    const struct key history = run_key(r, t->name, PART_HISTORY);
    const uint32_t count = run_count_scores(r, history, -INFINITY, 0, NULL);
    if (count > PAST_PERIODS_MAX) run_remove_first(r, history, count - PAST_PERIODS_MAX);
}

static void take_score(void *score, struct member_value member)
{
    *(double *)score = member.score;
}

static struct bytes time_field(const char *kind, int64_t hash, struct key_room *room)
{
    const int len = snprintf((char *)room->bytes, sizeof room->bytes, "at %s %lld", kind, (long long)hash);
    return bytes_of(room->bytes, (size_t)len);
}

/* Rule (3). */
static void add_history_credit(struct terms *t, const struct credit *credit)
{
    struct budget_run *r = t->run;
    const struct sorted_range last = { RANGE_BY_RANK, .low.rank = -1, .high.rank = -1 };
    double score = 0;
    struct key_room room;
    run_visit(r, run_key(r, t->name, PART_HISTORY), &last, take_score, &score);
    score = fmax((double)r->now_ms, score < (double)METER_TIME_MAX ? nextafter(score, INFINITY) : 0);
    history_name_credit(run_text(r), credit);
    add_history(t, score);
    if ((int64_t)score == r->now_ms) return;
    word_add_integer(run_text(r), r->now_ms);
    run_write_field(r, run_key(r, t->name, PART_SUMS),
                    time_field(credit->kind, request_key_hash(credit->request), &room), 0);
}

double history_credit_ms(struct budget_run *r, struct bytes name, const struct credit *credit, double score)
{
    struct key_room room;
    struct buffer text = { 0 };
    struct field field = { .name = time_field(credit->kind, credit->hash, &room) };
    int64_t ms;
    (void)run_read_fields(r, run_key(r, name, PART_SUMS), &field, 1, &text);
    const bool is_stored = word_take_time(&field.text, &ms);
    buffer_release(&text);
    return is_stored ? (double)ms : score;
}

/* --- Expiring top-ups --- */

static void add_grant(struct terms *t, int64_t id, const struct credit *credit)
{
    const struct grant g = { .end_ms = credit->end_ms, .amount = credit->amount, .id = id };
    if (t->run->err == ERR_OK) (void)run_note(t->run, credits_add_grant(&t->credits, g));
}

void terms_add_credit(struct terms *t, const struct credit *credit)
{
    struct budget_run *r = t->run;
    add_history_credit(t, credit);
    t->have_changed = true;
    if (credit->end_ms == 0) return;
    t->exist = true;
    if (!is_revocation(credit) && credit->end_ms > r->now_ms) add_grant(t, request_key_hash(credit->request), credit);
    t->credits.topups_added = run_count_field(r, run_key(r, t->name, PART_SUMS), "expiring");
}

static void restore_grant(void *context, struct member_value member)
{
    struct terms *t = context;
    struct credit credit;
    if (history_parse_credit(member.name, &credit) && credit.end_ms > t->run->now_ms &&
        credit.end_ms > t->credits.dropped_until_ms && !credits_have_grant(&t->credits, credit.hash))
        add_grant(t, credit.hash, &credit);
}

static void visit_credits(struct terms *t, member_visitor *visit, void *context)
{
    const struct sorted_range credits = { RANGE_BY_SCORE, .low.score = 1, .high.score = INFINITY };
    run_visit(t->run, run_key(t->run, t->name, PART_HISTORY), &credits, visit, context);
}

struct revocation_tally {
    struct terms *terms;
    struct revoked_sums sums;
};

static void tally_revocation(void *context, struct member_value member)
{
    struct revocation_tally *tally = context;
    struct credit credit;
    if (history_parse_credit(member.name, &credit) && is_revocation(&credit))
        revoked_sums_add_revocation(&tally->sums, tally->terms->run, tally->terms->name, credit.hash);
}

static void restore_revocations(struct terms *t)
{
    struct revocation_tally tally = { .terms = t };
    visit_credits(t, tally_revocation, &tally);
    for (uint32_t i = 0; i < t->credits.count; i++) {
        const struct grant *g = &t->credits.grants[i];
        const decimal missing = revoked_sums_get(&tally.sums, g->id) - g->revoked;
        if (g->id != 0 && missing > 0) (void)credits_revoke_grant(&t->credits, g->id, missing);
    }
    revoked_sums_release(&tally.sums);
}

/* --- Loading and storing --- */

/* Without a carry-over, the stored sum of the holds is outdated. With one, every strict step stores the division. */
static void load_carried(struct terms *t, struct bytes field)
{
    struct carried stored = { 0 };
    if (field.ptr && !carried_decode(field, &stored))
        run_refuse_stored(t->run, t->name, PART_SUMS, field, "carried credit");
    t->had_carry_overs = stored.items.len > 0 || stored.items.failed;
    t->have_changed |= t->had_carry_overs;
    t->credits.carried.last_number = stored.last_number;
    if (t->had_carry_overs) t->credits.carried = stored;
}

/* Returns whether the state lacks an expiring top-up or a revocation. */
static bool load_fields(struct terms *t)
{
    enum { ALLOWANCE, EXPIRING, ORIGIN, CARRIED, FIELDS };
    struct budget_run *r = t->run;
    struct field fields[FIELDS] = { FIELD("allowance"), FIELD("expiring"), FIELD("origin"), FIELD("carried") };
    struct bytes *origin = &fields[ORIGIN].text;
    struct buffer text = { 0 };
    struct jump_origin o;
    int64_t added;
    (void)run_read_fields(r, run_key(r, t->name, PART_SUMS), fields, FIELDS, &text);
    if (word_take_time(origin, &o.start_ms) && word_take_time(origin, &o.end_ms) &&
        word_take_amount(origin, &o.covered_base))
        t->credits.origin = o;
    load_carried(t, fields[CARRIED].text);
    plan_load(t, fields[ALLOWANCE].text);
    const bool is_incomplete = word_take_integer(&fields[EXPIRING].text, &added) && added != t->credits.topups_added;
    if (is_incomplete) t->credits.topups_added = added;
    t->have_changed |= is_incomplete;
    buffer_release(&text);
    return is_incomplete;
}

/* A hold gives its part of a lowered allowance back only if it has expired within the period. */
static void count_holds(struct terms *t, decimal lasting, decimal held)
{
    const decimal stored_sum = carried_latest(&t->credits.carried).held;
    const int64_t stored_ms = t->credits.carried.counted_ms;
    struct grant *period = credits_current_period(&t->credits);
    if (period && period->end_ms <= t->run->now_ms) {
        carried_holds_expire(t, period->end_ms, lasting);
        period->used += carried_detach(&t->credits.carried);
    }
    carried_holds_expire(t, t->run->now_ms, lasting);
    if (t->credits.carried.held != held) carried_list_apply(t, stored_sum, stored_ms);
    carried_holds_verify(t, held);
}

/* All credit that the budget has had and that has not lapsed. A division does not change it. */
static decimal gross_credit(const struct credits *credits)
{
    return credits_balance(credits, credits->spent);
}

/* The latest hold that has expired gives the time. */
static void add_carried_event(struct terms *t, decimal change)
{
    const struct sorted_range latest = { RANGE_BY_SCORE,      .low.score = 1,     .high.score = (double)t->run->now_ms,
                                         .is_reversed = true, .is_limited = true, .limit = 1 };
    double at_ms = (double)t->run->now_ms;
    if (!t->credits.events || change >= 0) return;
    run_visit(t->run, run_key(t->run, t->name, PART_ENTRIES), &latest, take_score, &at_ms);
    credits_add_event(&t->credits, (struct credit_event){ EVENT_CARRIED_EXPIRY, (int64_t)at_ms, .change = change });
}

/* By rule (2), the other region's costs may have been paid by a restored top-up, and before its revocation. */
void terms_load(struct terms *t, struct bytes state, decimal spent, decimal lasting, decimal held)
{
    const decimal deducted = t->credits.deducted;
    t->exist = state.ptr != NULL;
    const enum err err = t->exist ? credits_decode(state, &t->credits) : ERR_OK;
    if (err == ERR_CORRUPT) run_refuse_stored(t->run, t->name, PART_SUMS, state, "an allowance");
    if (!run_note(t->run, err)) return;
    t->credits.deducted = deducted;
    t->credits.carried = (struct carried){ .counted_ms = t->run->now_ms, .held = held };
    const bool is_incomplete = t->exist && load_fields(t);
    if (is_incomplete) visit_credits(t, restore_grant, t);
    if (t->run->ledger.is_enabled) t->credits.events = &t->events;
    const decimal stored_credit = t->had_carry_overs ? gross_credit(&t->credits) : 0;
    if (t->had_carry_overs) count_holds(t, lasting, held);
    plan_restore(t, spent, lasting);
    credits_divide(&t->credits, spent, lasting);
    if (t->had_carry_overs) add_carried_event(t, gross_credit(&t->credits) - stored_credit);
    if (is_incomplete) restore_revocations(t);
    plan_advance(t, lasting);
    t->credits.events = NULL;
    (void)run_note(t->run, buffer_end(&t->events));
    (void)run_note(t->run, buffer_end(&t->credits.carried.items));
}

void terms_close(struct terms *t)
{
    struct budget_run *r = t->run;
    const bool stores_carried = t->had_carry_overs || t->credits.carried.items.len > 0;
    (void)run_note(r, buffer_end(&t->credits.carried.items));
    if (r->has_written && (t->exist || stores_carried) && t->have_changed && r->call->level == CONSISTENCY_STRICT) {
        credits_encode(&t->credits, run_text(r));
        run_write_field(r, run_key(r, t->name, PART_SUMS), bytes_of_text("terms"), 0);
        word_add_integer(run_text(r), t->credits.origin.start_ms);
        word_add_integer(&r->text, t->credits.origin.end_ms);
        word_add_amount(&r->text, t->credits.origin.covered_base);
        if (t->has_jumped) run_write_field(r, run_key(r, t->name, PART_SUMS), bytes_of_text("origin"), 0);
        carried_encode(&t->credits.carried, run_text(r));
        if (stores_carried) run_write_field(r, run_key(r, t->name, PART_SUMS), bytes_of_text("carried"), 0);
        if (stores_carried) carried_list_store(t);
        plan_store(t);
        if (t->past.end_ms > 0) store_past_period(t);
    }
    credits_release(&t->credits);
    buffer_release(&t->events);
}
