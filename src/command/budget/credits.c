/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/credits.h"

#include "base/alloc.h"
#include "command/budget/words.h"
#include "command/meter/calendar.h"

#define USED_UP_GRANTS_MAX 32u /* that stay until their end, so that a refund can go back to them */
#define EVENTS_MAX (GRANTS_MAX + 1000u)
#define IDLE_PERIODS_MAX 120u /* that get events */
#define FIRST_MONDAY_MS (4 * (int64_t)DAY_MS)
#define NO_WORD "-"

const char *const budget_period_names[PERIOD_COUNT] = { NO_WORD, "hour", "day", "week", "month", "quarter", "year" };
static const int period_months[PERIOD_COUNT] = { [PERIOD_MONTH] = 1, [PERIOD_QUARTER] = 3, [PERIOD_YEAR] = 12 };

enum budget_period budget_period_find(struct bytes name)
{
    enum budget_period period = PERIOD_COUNT - 1;
    while (period > PERIOD_NONE && !bytes_equal_folded(name, budget_period_names[period])) period--;
    return period;
}

/* --- Periods. A local time is the Unix time at which a clock in UTC shows the same. --- */

struct span_ms {
    int64_t start_ms, end_ms;
};

/* The start of the nth period after the one that starts at the anchor. A short month renews on its last day. */
static int64_t nth_start_ms(enum budget_period period, const struct time_zone *zone, int64_t anchor_ms, int64_t n)
{
    const int64_t day_ms = (int64_t)DAY_MS;
    if (period_months[period] == 0)
        return time_zone_to_utc_ms(zone, anchor_ms + n * (period == PERIOD_WEEK ? 7 : 1) * day_ms);
    const struct date_parts date = calendar_date(anchor_ms / day_ms);
    const int month = date.month + (int)n * period_months[period];
    const int64_t day = calendar_days((struct date_parts){ date.year, month, date.day });
    const int64_t last_day = calendar_days((struct date_parts){ date.year, month + 1, 1 }) - 1;
    return time_zone_to_utc_ms(zone, (day < last_day ? day : last_day) * day_ms + anchor_ms % day_ms);
}

/* The period that contains this time. The time before the allowance's start is a period from 0. */
static struct span_ms period_at(const struct allowance *a, const struct time_zone *zone, int64_t ms)
{
    static const int64_t longest_days[PERIOD_COUNT] = {
        [PERIOD_DAY] = 1, [PERIOD_WEEK] = 7, [PERIOD_MONTH] = 31, [PERIOD_QUARTER] = 92, [PERIOD_YEAR] = 366
    };
    struct parsed_time start = { a->period == PERIOD_WEEK ? FIRST_MONDAY_MS : 0, .is_local = true };
    if (a->start[0]) REQUIRE(calendar_parse(bytes_of_text(a->start), &start));
    const int64_t anchor_ms = start.is_local ? start.ms : time_zone_to_local_ms(zone, start.ms);
    const int64_t first_ms = start.is_local ? time_zone_to_utc_ms(zone, anchor_ms) : start.ms;
    if (ms < first_ms) return (struct span_ms){ 0, first_ms };
    if (a->period == PERIOD_HOUR) { /* an hour that the clocks repeat counts twice */
        const int64_t hour_ms = (int64_t)HOUR_MS;
        const int64_t start_ms = ms - ((time_zone_to_local_ms(zone, ms) - anchor_ms) % hour_ms + hour_ms) % hour_ms;
        return (struct span_ms){ start_ms, start_ms + hour_ms };
    }
    int64_t n = (ms - first_ms) / (longest_days[a->period] * (int64_t)DAY_MS) - 1;
    while (nth_start_ms(a->period, zone, anchor_ms, n + 1) <= ms) n++;
    return (struct span_ms){ n == 0 ? first_ms : nth_start_ms(a->period, zone, anchor_ms, n),
                             nth_start_ms(a->period, zone, anchor_ms, n + 1) };
}

int64_t allowance_start_ms(const struct allowance *a, const struct time_zone *zone)
{
    return period_at(a, zone, INT64_MIN).end_ms;
}

int64_t allowance_period_start_ms(const struct allowance *a, const struct time_zone *zone, int64_t ms)
{
    return period_at(a, zone, ms).start_ms;
}

/* --- The grants --- */

decimal grant_left(const struct credits *t, const struct grant *g)
{
    const decimal taken = g->used + (g->id == 0 ? carried_of_allowance(&t->carried) : 0);
    return g->amount > taken ? g->amount - taken : 0;
}

/* There is room for it. */
static void insert_grant(struct credits *t, struct grant g)
{
    REQUIRE(t->count < t->cap);
    uint32_t at = t->count++;
    for (; at > 0 && t->grants[at - 1].end_ms > g.end_ms; at--) t->grants[at] = t->grants[at - 1];
    t->grants[at] = g;
}

static struct grant remove_grant(struct credits *t, struct grant *g)
{
    const struct grant removed = *g;
    memmove(g, g + 1, (size_t)(t->grants + --t->count - g) * sizeof *g);
    return removed;
}

static enum err reserve_grant(struct credits *t)
{
    return mem_reserve(&t->grants, &t->cap, t->count + 1, sizeof *t->grants);
}

static struct grant *find_grant(const struct credits *t, int64_t id)
{
    for (uint32_t i = 0; i < t->count; i++) {
        if (t->grants[i].id == id) return &t->grants[i];
    }
    return NULL;
}

struct grant *credits_current_period(const struct credits *t)
{
    return find_grant(t, 0);
}

int64_t credits_renewal_ms(const struct credits *t)
{
    return t->uncut_end_ms > 0 ? t->uncut_end_ms : credits_current_period(t)->end_ms;
}

bool credits_are_in_period(const struct credits *t, int64_t now_ms)
{
    const struct grant *current = credits_current_period(t);
    return !current || (now_ms >= t->period_start_ms && now_ms < current->end_ms);
}

bool credits_have_grant(const struct credits *t, int64_t id)
{
    return find_grant(t, id) != NULL;
}

decimal credits_topup_left(const struct credits *t, int64_t id)
{
    const struct grant *g = find_grant(t, id);
    return g ? grant_left(t, g) : 0;
}

decimal credits_expiring(const struct credits *t)
{
    decimal left = 0;
    for (uint32_t i = 0; i < t->count; i++) left += t->grants[i].id == 0 ? 0 : grant_left(t, &t->grants[i]);
    return left;
}

decimal credits_paid_by_lasting(const struct credits *t)
{
    return t->spent + t->deducted - t->covered;
}

decimal credits_balance(const struct credits *t, decimal lasting)
{
    decimal balance = lasting + t->covered - t->spent + carried_sum(&t->carried);
    for (uint32_t i = 0; i < t->count; i++) balance += grant_left(t, &t->grants[i]);
    return balance;
}

void credits_release(struct credits *t)
{
    mem_free(t->grants);
    buffer_release(&t->carried.items);
    *t = (struct credits){ 0 };
}

/* --- Dividing --- */

/* Takes as much as `limit` allows out of *amount, and returns it. */
static decimal take(decimal *amount, decimal limit)
{
    const decimal taken = amount_within(*amount, limit);
    *amount -= taken;
    return taken;
}

/* Rule (1). Returns what the grants have paid. */
static decimal pay(struct credits *t, decimal amount)
{
    decimal rest = amount;
    for (uint32_t i = 0; i < t->count; i++) t->grants[i].used += take(&rest, grant_left(t, &t->grants[i]));
    t->covered += amount - rest;
    return amount - rest;
}

/* Rule (3). */
static void refund(struct credits *t, decimal amount)
{
    const decimal paid_earlier = credits_paid_by_lasting(t) - t->recent;
    t->recent -= take(&amount, t->recent);
    t->covered -= amount;
    for (uint32_t i = t->count; i-- > 0;) t->grants[i].used -= take(&amount, t->grants[i].used);
    t->covered += take(&amount, paid_earlier);
}

void credits_divide(struct credits *t, decimal spent, decimal lasting)
{
    struct grant *period = credits_current_period(t);
    const decimal carried = carried_divide(&t->carried, spent - t->spent, period ? &period->used : &(decimal){ 0 });
    const decimal growth = spent - t->spent - carried;
    t->covered += carried;
    if (growth < 0)
        refund(t, -growth);
    else
        t->recent += growth - pay(t, growth);
    t->spent = spent;
    if (t->period_base > spent) t->period_base = spent;
    (void)take(&t->recent, pay(t, spent - t->covered - lasting)); /* rule (2) */
}

void credits_deduct(struct credits *t, decimal amount)
{
    t->deducted += amount;
    for (uint32_t i = t->count; i-- > 0;) {
        struct grant *g = &t->grants[i];
        const decimal taken = g->id == 0 ? 0 : take(&amount, grant_left(t, g));
        g->amount -= taken;
        t->covered += taken;
    }
    t->recent += amount - pay(t, amount);
}

void credits_refund_lasting(struct credits *t, decimal amount)
{
    t->spent -= amount;
    t->recent -= take(&amount, t->recent);
    t->period_base -= amount_within(amount, t->period_base); /* an earlier period had that cost */
}

void credits_add_imported_cost(struct credits *t, decimal amount)
{
    struct grant *period = credits_current_period(t);
    period->used += amount_within(amount, grant_left(t, period));
    t->spent += amount;
    t->covered += amount;
}

/* --- Events --- */

void credits_add_event(struct credits *t, struct credit_event event)
{
    if (!t->events || (event.change == 0 && event.left == 0) || t->events->len == EVENTS_MAX * sizeof event) return;
    buffer_bytes(t->events, bytes_of(&event, sizeof event));
    if (t->events->failed) return;
    struct credit_event *events = (void *)t->events->ptr;
    size_t at = t->events->len / sizeof event - 1;
    for (; at > 0 && events[at - 1].at_ms > event.at_ms; at--) events[at] = events[at - 1];
    events[at] = event;
}

static void add_renewal_events(struct credits *t, int64_t at_ms, decimal expired)
{
    credits_add_event(t, (struct credit_event){ EVENT_ALLOWANCE_EXPIRY, at_ms, .change = -expired });
    credits_add_event(t, (struct credit_event){ EVENT_RENEWAL, at_ms, .change = t->allowance.amount });
}

static void note_repayment(struct credits *t, int64_t renewal_ms, decimal repaid)
{
    if (!t->events || repaid == 0) return;
    struct credit_event *events = (void *)t->events->ptr;
    for (size_t i = t->events->len / sizeof *events; i-- > 0 && events[i].at_ms >= renewal_ms;) {
        if (events[i].kind == EVENT_RENEWAL && events[i].at_ms == renewal_ms) events[i].repaid += repaid;
    }
}

/* For the renewals from first_ms to last_ms, each of which ends a period without a step. Their expiry and renewal
 * cancel, so they are listed only for periods that accounts are kept in. */
static void add_idle_events(struct credits *t, const struct time_zone *zone, int64_t first_ms, int64_t last_ms)
{
    if (!t->events || t->allowance.period < PERIOD_MONTH) return;
    for (int64_t at_ms = first_ms, count = 0; at_ms <= last_ms && count < IDLE_PERIODS_MAX; count++) {
        add_renewal_events(t, at_ms, t->allowance.amount);
        at_ms = period_at(&t->allowance, zone, at_ms).end_ms;
    }
}

/* --- Beginning and ending --- */

/* Carries over what the holds need of the first grant, and returns the rest. */
static decimal lapse_first_grant(struct credits *t)
{
    const decimal left = grant_left(t, t->grants), lapsed = left - carried_need(&t->carried, left);
    carried_add(&t->carried, left, false);
    return lapsed;
}

static void move_period_end(struct credits *t, int64_t end_ms)
{
    struct grant period = remove_grant(t, credits_current_period(t));
    period.end_ms = end_ms;
    insert_grant(t, period);
}

void credits_cut_period(struct credits *t, int64_t cut_ms)
{
    if (t->uncut_end_ms > 0) move_period_end(t, t->uncut_end_ms);
    const struct grant *current = credits_current_period(t);
    const bool is_cut = current && t->period_start_ms < cut_ms && cut_ms < current->end_ms;
    t->cut_ms = cut_ms;
    t->uncut_end_ms = is_cut ? current->end_ms : 0;
    if (is_cut) move_period_end(t, cut_ms);
}

static void insert_period(struct credits *t, struct span_ms period, decimal used)
{
    insert_grant(t, (struct grant){ period.end_ms, period.start_ms > 0 ? t->allowance.amount : 0, .used = used });
    t->uncut_end_ms = 0;
    credits_cut_period(t, t->cut_ms);
}

/* Replaces the current period, and returns it if it had spending. */
static struct past_period begin_period(struct credits *t, struct span_ms period, decimal used)
{
    const struct grant ended = remove_grant(t, credits_current_period(t));
    const struct past_period past = { t->period_start_ms, ended.end_ms, ended.amount, t->spent - t->period_base };
    t->period_start_ms = period.start_ms;
    t->period_base = t->spent;
    t->recent = 0;
    (void)carried_detach(&t->carried);
    insert_period(t, period, used > 0 ? used : 0);
    return past.spent > 0 && past.start_ms > 0 ? past : (struct past_period){ 0 };
}

struct jump_origin credits_jump_origin(const struct credits *t)
{
    const struct grant *current = credits_current_period(t);
    return (struct jump_origin){ t->period_start_ms, current->end_ms,
                                 t->covered + carried_sum(&t->carried) - current->used };
}

/* Rules (5) and (6). A jump forward to a new period is left to the renewal. */
static struct past_period follow_jump(struct credits *t, int64_t now_ms, const struct time_zone *zone)
{
    const struct grant *current = credits_current_period(t);
    if (credits_are_in_period(t, now_ms)) return (struct past_period){ 0 };
    const struct span_ms period = period_at(&t->allowance, zone, now_ms);
    const bool is_back = period.end_ms < period_at(&t->allowance, zone, t->period_start_ms).start_ms;
    if (!is_back && period.start_ms <= current->end_ms) return (struct past_period){ 0 };
    const struct jump_origin origin = t->origin;
    t->origin = credits_jump_origin(t);
    if (now_ms >= origin.start_ms && now_ms < origin.end_ms)
        return begin_period(t, period, t->covered + carried_sum(&t->carried) - origin.covered_base);
    return is_back ? begin_period(t, period, 0) : (struct past_period){ 0 };
}

struct past_period credits_advance(struct credits *t, int64_t now_ms, const struct time_zone *zone, decimal lasting)
{
    /* An update of tzdata may have moved a period's end by this much, which must not become a period of its own. */
    static const int64_t shifts_ms[PERIOD_COUNT] = {
        0, HOUR_MS / 2, DAY_MS / 2, 26 * HOUR_MS, 26 * HOUR_MS, 26 * HOUR_MS, 26 * HOUR_MS
    };
    REQUIRE(t->cut_ms == 0 || now_ms < t->cut_ms);
    int64_t renewal_ms = INT64_MAX;
    for (struct past_period past = follow_jump(t, now_ms, zone);;) {
        while (t->count > 0 && t->grants[0].id != 0 && t->grants[0].end_ms <= now_ms) {
            const decimal left = grant_left(t, t->grants), lapsed = lapse_first_grant(t);
            const struct grant ended = remove_grant(t, t->grants);
            credits_add_event(
                t, (struct credit_event){ EVENT_TOPUP_EXPIRY, ended.end_ms, ended.id, -lapsed, .left = left });
        }
        const decimal covered = t->covered;
        credits_divide(t, t->spent, lasting);
        note_repayment(t, renewal_ms, t->covered - covered);
        if (t->count == 0 || t->grants[0].end_ms > now_ms) return past;
        renewal_ms = t->grants[0].end_ms;
        add_renewal_events(t, renewal_ms, lapse_first_grant(t));
        /* A period without a step changes nothing, unless it pays a debt or backs a hold. */
        const bool is_needed =
            t->allowance.amount > 0 && (t->spent - t->covered > lasting || carried_need(&t->carried, 1) > 0);
        const int64_t next_ms = t->grants[0].end_ms + shifts_ms[t->allowance.period];
        struct span_ms period = period_at(&t->allowance, zone, is_needed || now_ms < next_ms ? next_ms : now_ms);
        if (period.start_ms > now_ms) period.start_ms = t->grants[0].end_ms;
        if (t->events && period.start_ms > next_ms)
            add_idle_events(t, zone, period_at(&t->allowance, zone, next_ms).end_ms, period.start_ms);
        const struct past_period ended = begin_period(t, period, 0);
        if (ended.end_ms > 0) past = ended;
    }
}

bool credits_make_room(struct credits *t)
{
    uint32_t unused = 0;
    for (uint32_t i = t->count, used_up = 0; i-- > 0;) {
        struct grant *g = &t->grants[i];
        unused += g->id != 0 && grant_left(t, g) > 0;
        if (g->id == 0 || grant_left(t, g) > 0 || ++used_up <= USED_UP_GRANTS_MAX) continue;
        const int64_t end_ms = remove_grant(t, g).end_ms;
        if (end_ms > t->dropped_until_ms) t->dropped_until_ms = end_ms;
    }
    return unused < GRANTS_MAX;
}

enum err credits_add_grant(struct credits *t, struct grant g)
{
    if (reserve_grant(t) != ERR_OK) return ERR_NOMEM;
    insert_grant(t, g);
    t->recent = 0;
    return ERR_OK;
}

decimal credits_revoke_grant(struct credits *t, int64_t id, decimal amount)
{
    struct grant *g = find_grant(t, id);
    if (!g) return 0;
    const decimal left = grant_left(t, g), needed = carried_need(&t->carried, left);
    g->amount -= amount_within(amount, g->amount);
    g->revoked = g->amount > 0 ? g->revoked + amount : 0;
    carried_add(&t->carried, needed - grant_left(t, g), false);
    return left - grant_left(t, g);
}

enum err credits_set_allowance(struct credits *t, const struct allowance *a, int64_t now_ms,
                               const struct time_zone *zone)
{
    if (reserve_grant(t) != ERR_OK) return ERR_NOMEM;
    struct grant *current = credits_current_period(t);
    struct span_ms period = period_at(a, zone, now_ms > t->period_start_ms ? now_ms : t->period_start_ms); /* (5) */
    t->allowance.amount = a->amount;
    /* If only the amount changes, the end stays, unless a restart has just moved the period's start to it. */
    if (current && allowance_equal(a, &t->allowance) && current->end_ms > t->period_start_ms)
        period.end_ms = current->end_ms;
    const decimal needed = current ? carried_need(&t->carried, grant_left(t, current)) : 0;
    const decimal used = current ? remove_grant(t, current).used : 0;
    if (!current) t->period_base = t->spent;
    if (!current) t->recent = 0;
    if (t->period_start_ms == 0) t->period_start_ms = period.start_ms;
    t->allowance = *a;
    insert_period(t, period, used);
    if (grant_left(t, credits_current_period(t)) < needed) carried_add(&t->carried, needed, true);
    return ERR_OK;
}

struct past_period credits_restart(struct credits *t, const struct allowance *a, int64_t now_ms,
                                   const struct time_zone *zone)
{
    const struct span_ms period = period_at(a, zone, now_ms);
    REQUIRE(period.start_ms > t->period_start_ms);
    carried_add(&t->carried, grant_left(t, credits_current_period(t)), false);
    t->allowance = *a;
    struct past_period past = begin_period(t, period, 0);
    if (past.end_ms > 0) past.end_ms = period.start_ms;
    return past;
}

/* --- Storage (docs/internals/BUDGETS.md) --- */

bool allowance_equal(const struct allowance *a, const struct allowance *b)
{
    return a->amount == b->amount && a->period == b->period && !strcmp(a->zone, b->zone) && !strcmp(a->start, b->start);
}

void allowance_encode(const struct allowance *a, struct buffer *out)
{
    word_add_amount(out, a->amount);
    word_add(out, bytes_of_text(budget_period_names[a->period]));
    word_add(out, bytes_of_text(a->zone[0] ? a->zone : NO_WORD));
    word_add(out, bytes_of_text(a->start[0] ? a->start : NO_WORD));
}

static bool take_text(struct bytes *text, char ret_word[ALLOWANCE_WORD_BYTES])
{
    const struct bytes word = word_take(text);
    if (word.len == 0 || word.len >= ALLOWANCE_WORD_BYTES || memchr(word.ptr, 0, word.len)) return false;
    if (!bytes_equal(word, bytes_of_text(NO_WORD))) memcpy(ret_word, word.ptr, word.len);
    return true;
}

bool allowance_decode(struct bytes *text, struct allowance *ret_allowance)
{
    struct allowance *a = ret_allowance;
    *a = (struct allowance){ 0 };
    if (!word_take_amount(text, &a->amount)) return false;
    a->period = budget_period_find(word_take(text));
    return take_text(text, a->zone) && take_text(text, a->start) &&
           (!a->start[0] || calendar_parse(bytes_of_text(a->start), &(struct parsed_time){ 0 }));
}

static void encode_grant(struct grant g, struct buffer *out)
{
    word_add_integer(out, g.id);
    word_add_integer(out, g.end_ms);
    word_add_amount(out, g.amount);
    word_add_amount(out, g.used);
}

/* `revoked` follows its grant as a grant with a negated id and amount, of which nothing is ever left. So release 0.9.0
 * keeps it without counting it. */
void credits_encode(const struct credits *t, struct buffer *out)
{
    const decimal amounts[] = { t->spent, t->covered, t->recent, t->period_base };
    const int64_t integers[] = { t->period_start_ms, t->topups_added, t->dropped_until_ms };
    for (size_t i = 0; i < sizeof amounts / sizeof *amounts; i++) word_add_amount(out, amounts[i]);
    for (size_t i = 0; i < sizeof integers / sizeof *integers; i++) word_add_integer(out, integers[i]);
    allowance_encode(&t->allowance, out);
    for (uint32_t i = 0; i < t->count; i++) {
        struct grant g = t->grants[i];
        if (g.id == 0 && t->uncut_end_ms > 0) g.end_ms = t->uncut_end_ms;
        encode_grant(g, out);
        if (g.revoked > 0) encode_grant((struct grant){ g.end_ms, -g.revoked, .id = -g.id }, out);
    }
}

enum err credits_decode(struct bytes text, struct credits *t)
{
    *t = (struct credits){ 0 };
    bool is_valid = word_take_amount(&text, &t->spent) && word_take_amount(&text, &t->covered) &&
                    word_take_amount(&text, &t->recent) && word_take_amount(&text, &t->period_base) &&
                    word_take_time(&text, &t->period_start_ms) && word_take_integer(&text, &t->topups_added) &&
                    word_take_time(&text, &t->dropped_until_ms) && allowance_decode(&text, &t->allowance);
    uint32_t allowances = 0;
    while (is_valid && text.len > 0) {
        struct grant g = { 0 };
        is_valid = word_take_integer(&text, &g.id) && word_take_time(&text, &g.end_ms) &&
                   word_take_amount(&text, &g.amount) && word_take_amount(&text, &g.used);
        if (reserve_grant(t) != ERR_OK) return ERR_NOMEM;
        struct grant *revoked = g.id < 0 && g.id > INT64_MIN ? find_grant(t, -g.id) : NULL;
        if (revoked) revoked->revoked = -g.amount;
        if (g.id >= 0) insert_grant(t, g);
        allowances += g.id == 0;
    }
    return is_valid && allowances == (t->allowance.period != PERIOD_NONE) ? ERR_OK : ERR_CORRUPT;
}
