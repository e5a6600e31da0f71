/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/report.h"

#include "command/budget/home.h"
#include "command/budget/plan_order.h"
#include "command/budget/topups.h"
#include "command/meter/calendar.h"

#include <float.h>
#include <math.h>

#define HISTORY_READS_MAX 4096u /* members, for one page */

/* --- Rows. A field is its name with a NUL and its value, as strings. An empty name ends the row. --- */

static void add_field(struct budget_call *call, const char *name, struct bytes value)
{
    buffer_string(&call->rows, bytes_of(name, strlen(name) + 1));
    buffer_string(&call->rows, value);
}

static void add_amount(struct budget_call *call, const char *name, decimal amount)
{
    add_field(call, name, bytes_of_text(word_of_amount(amount).text));
}

/* Nothing for a time of 0. */
static void add_time(struct budget_call *call, const char *name, double ms)
{
    if (ms > 0 && ms < (double)METER_TIME_MAX)
        add_field(call, name, bytes_of_text(calendar_format((int64_t)ms, 0).text));
}

static void end_row(struct budget_call *call)
{
    buffer_string(&call->rows, bytes_of(NULL, 0));
    call->rows_count++;
}

bool budget_row_next(struct reader *rows, struct budget_row *ret_row)
{
    ret_row->count = 0;
    for (struct bytes name; (name = reader_string(rows, SIZE_MAX)).len > 0; ret_row->count++) {
        REQUIRE(ret_row->count < BUDGET_ROW_FIELDS_MAX);
        ret_row->fields[ret_row->count].name = (const char *)name.ptr;
        ret_row->fields[ret_row->count].value = reader_string(rows, SIZE_MAX);
    }
    return ret_row->count > 0;
}

bool budget_row_is_valid(struct bytes row)
{
    struct reader r = reader_of(row);
    uint32_t count = 0;
    for (struct bytes name; (name = reader_string(&r, SIZE_MAX)).len > 0; count++) {
        if (name.ptr[name.len - 1] != 0) return false;
        (void)reader_string(&r, SIZE_MAX);
    }
    return reader_end(&r) == ERR_OK && count >= BUDGET_ROW_FIELDS_MIN && count <= BUDGET_ROW_FIELDS_MAX;
}

/* --- A budget --- */

static void add_allowance(struct budget_call *call, const struct credits *t, const struct grant *period)
{
    add_amount(call, "allowance", t->allowance.amount);
    add_field(call, "period", bytes_of_text(budget_period_names[t->allowance.period]));
    add_field(call, "tz", bytes_of_text(t->allowance.zone));
    if (t->allowance.start[0]) add_field(call, "start", bytes_of_text(t->allowance.start));
    add_amount(call, "allowance_left", grant_left(t, period));
    add_amount(call, "period_spent", t->spent - t->period_base);
    add_time(call, "period_start", (double)t->period_start_ms);
    add_time(call, "period_end", (double)period->end_ms);
}

static void add_next_allowance(struct budget_call *call, const struct plan *plan)
{
    const struct allowance *a = &plan->other;
    add_amount(call, "next_allowance", a->amount);
    add_field(call, "next_period", bytes_of_text(budget_period_names[a->period]));
    add_field(call, "next_tz", bytes_of_text(a->zone));
    if (plan->keeps_cycle)
        add_time(call, "next_start", (double)plan->switch_ms);
    else
        add_field(call, "next_start", bytes_of_text(a->start));
}

static void add_home(const struct balance *b)
{
    if (!region_table_has_others(b->run->context->service->regions)) return;
    const struct home home = home_read(b->run, b->name);
    if (home.region.state >= REGION_OTHER) add_field(b->run->call, "home", bytes_of_text(home.region.name));
}

void report_budget(const struct balance *b, decimal cap)
{
    struct budget_call *call = b->run->call;
    const struct credits *t = &b->terms.credits;
    add_field(call, "name", b->name);
    add_amount(call, "spent", b->cost - b->refunds);
    add_amount(call, "held", b->held);
    add_amount(call, "available", balance_available(b, cap));
    add_amount(call, "cap", cap);
    if (credits_current_period(t)) add_allowance(call, t, credits_current_period(t));
    if (b->terms.plan.stage == PLAN_SCHEDULED) add_next_allowance(call, &b->terms.plan);
    decimal expiring = 0;
    int64_t first_ms = 0;
    for (uint32_t i = t->count; i-- > 0;) {
        const decimal left = t->grants[i].id == 0 ? 0 : grant_left(t, &t->grants[i]);
        expiring += left;
        if (left > 0) first_ms = t->grants[i].end_ms;
    }
    if (expiring > 0) add_amount(call, "expiring", expiring);
    add_time(call, "expires_at", (double)first_ms);
    if (t->carried.items.len > 0) add_amount(call, "carried", carried_sum(&t->carried));
    add_amount(call, "purchased", balance_purchased(b));
    decimal since;
    if (balance_spent_since_topup(b, &since)) add_amount(call, "spent_since_topup", since);
    if (credits_current_period(t)) add_time(call, "as_of", (double)plan_order_load(&b->terms).as_of_ms);
    add_home(b);
    end_row(call);
}

void report_error(struct budget_call *call, struct bytes name, const char *error)
{
    add_field(call, "name", name);
    add_field(call, "error", bytes_of_text(error));
    end_row(call);
}

/* --- The history. A damaged member is left out. --- */

static void add_credit(struct budget_call *call, const struct credit *credit, double at_ms, double end_ms)
{
    add_field(call, "type", bytes_of_text(credit->kind));
    add_field(call, "id", credit->request);
    add_amount(call, "amount", credit->amount);
    add_time(call, "at", at_ms);
    add_time(call, "expires_at", end_ms);
}

static void report_hold(struct topup_walk *walk, struct member_value member)
{
    struct budget_call *call = walk->balance->run->call;
    struct credit hold;
    if (!entry_parse(member.name, &hold)) return;
    add_credit(call, &(struct credit){ "hold", request_key_id(hold.request), .amount = hold.amount }, 0, member.score);
    end_row(call);
}

static void add_revoke_id(struct balance *b, int64_t hash)
{
    struct buffer room = { 0 };
    const struct bytes id = revocation_load(b->run, b->name, hash, &room).id;
    if (id.len > 0) add_field(b->run->call, "revoke_id", id);
    buffer_release(&room);
}

static void add_credit_row(struct topup_walk *walk, const struct credit *credit, double at_ms)
{
    struct budget_call *call = walk->balance->run->call;
    add_credit(call, credit, at_ms, (double)credit->end_ms);
    if (strcmp(credit->kind, "topup") == 0) add_amount(call, "left", topup_walk_left(walk, credit));
    if (strcmp(credit->kind, "revoke") == 0) add_revoke_id(walk->balance, credit->hash);
    end_row(call);
}

static void report_credit(struct topup_walk *walk, struct member_value member)
{
    struct credit credit;
    if (history_parse_credit(member.name, &credit))
        add_credit_row(walk, &credit,
                       history_credit_ms(walk->balance->run, walk->balance->name, &credit, member.score));
}

static void report_undated_credit(struct topup_walk *walk, struct member_value member)
{
    struct credit credit;
    if (!balance_parse_undated(walk->balance, member.name, &credit)) return;
    credit.request = request_key_id(credit.request);
    add_credit_row(walk, &credit, 0);
}

static void add_period(struct budget_call *call, const struct past_period *period)
{
    add_field(call, "type", bytes_of_text("period"));
    add_time(call, "start", (double)period->start_ms);
    add_time(call, "end", (double)period->end_ms);
    add_amount(call, "allowance", period->allowance);
    add_amount(call, "spent", period->spent);
    end_row(call);
}

static void report_period(struct topup_walk *walk, struct member_value member)
{
    struct past_period period;
    (void)word_take(&member.name);
    if (word_take_integer(&member.name, &period.start_ms) && word_take_integer(&member.name, &period.end_ms) &&
        word_take_amount(&member.name, &period.allowance) && word_take_amount(&member.name, &period.spent))
        add_period(walk->balance->run->call, &period);
}

enum { HOLDS, CREDITS, UNDATED_CREDITS, LATEST_PERIOD, PERIODS, SECTIONS };

/* Each is read from its highest score down. */
static const struct {
    enum budget_part part;
    double low, high;
    void (*report)(struct topup_walk *walk, struct member_value member);
} sections[SECTIONS] = {
    [HOLDS] = { PART_ENTRIES, 0, DBL_MAX, report_hold },
    [CREDITS] = { PART_HISTORY, 1, DBL_MAX, report_credit },
    [UNDATED_CREDITS] = { PART_ENTRIES, INFINITY, INFINITY, report_undated_credit },
    [PERIODS] = { PART_HISTORY, -DBL_MAX, 0, report_period },
};

/* The next member is the one after the first `skip` with this score, so a cursor works on any node. */
struct position {
    int64_t section, skip, score;
};

static bool position_parse(struct bytes text, struct position *ret_at)
{
    uint8_t words[64];
    if (text.len > sizeof words) return false;
    for (size_t i = 0; i < text.len; i++) words[i] = text.ptr[i] == '_' ? ' ' : text.ptr[i];
    text.ptr = words;
    return word_take_integer(&text, &ret_at->section) && ret_at->section >= 0 && ret_at->section < SECTIONS &&
           word_take_integer(&text, &ret_at->skip) && ret_at->skip >= 0 && ret_at->skip <= UINT32_MAX &&
           word_take_integer(&text, &ret_at->score) && text.len == 0;
}

/* Reports at most `count` members. Returns how many it has read. */
static uint32_t read_section(struct topup_walk *walk, struct position *at, uint32_t count)
{
    struct budget_run *r = walk->balance->run;
    const struct bytes name = walk->balance->name;
    const double low = at->section == HOLDS ? (double)r->now_ms + 1 : sections[at->section].low;
    const double high = at->skip > 0 && at->section != UNDATED_CREDITS ? (double)at->score : sections[at->section].high;
    const struct sorted_range range = { RANGE_BY_SCORE,      .low.score = low,   .high.score = high,
                                        .is_reversed = true, .is_limited = true, .offset = (uint64_t)at->skip,
                                        .limit = count };
    struct scored_page page = { 0 };
    uint32_t read = 0;
    (void)run_note(r, command_range_read(r->context, run_key(r, name, sections[at->section].part), &range, &page,
                                         &(struct read_result){ 0 }));
    for (struct member_value member; r->err == ERR_OK && scored_page_next(&page, &member); read++) {
        const int64_t score = fabs(member.score) < 0x1p62 ? (int64_t)ceil(member.score) : INT64_MAX;
        *at = (struct position){ at->section, score == at->score ? at->skip + 1 : 1, score };
        sections[at->section].report(walk, member);
    }
    scored_page_release(&page);
    return read;
}

void report_history(struct budget_run *r, struct bytes name)
{
    struct budget_call *call = r->call;
    const struct bytes cursor = call->arguments[ARGUMENT_CURSOR];
    struct position at = { 0 };
    if (cursor.len > 0 && !position_parse(cursor, &at))
        (void)run_refuse(r, REFUSAL_INVALID, "the cursor is invalid; pass that of the previous page, or none");
    uint32_t reads = 0;
    struct balance b;
    balance_open(&b, r, name);
    struct topup_walk walk = { &b, .rest = balance_purchased(&b) };
    while (r->err == ERR_OK && at.section < SECTIONS && call->rows_count < call->limit && reads < HISTORY_READS_MAX) {
        /* A period that has ended is stored only by the next step that writes. */
        if (at.section == LATEST_PERIOD && b.terms.past.end_ms > 0) add_period(call, &b.terms.past);
        const uint32_t read =
            at.section == LATEST_PERIOD ? 0 : read_section(&walk, &at, (uint32_t)call->limit - call->rows_count);
        if (read == 0) at = (struct position){ .section = at.section + 1 };
        reads += read;
    }
    topup_walk_release(&walk);
    balance_close(&b);
    if (at.section < SECTIONS)
        buffer_printf(&call->cursor, "%d_%lld_%lld", (int)at.section, (long long)at.skip, (long long)at.score);
}
