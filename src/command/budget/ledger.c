/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/ledger.h"

#include "command/meter/usage_range.h"

#include <math.h>

#define UNCACHED_HOLDS_MAX 64u /* adding these up costs less than replicating their sum */
#define CACHE_MS_PER_HOLD 10   /* the cached sum expires, in case it was built halfway through a merge */
#define SWEEP_HOLDS_MAX 1024u  /* in one step */
#define PAST_PERIODS_MAX 100u

enum { SUM_VERSION, SUM_CACHE, SUM_CREDITS, SUM_CAP, SUM_TERMS, SUMS };

/* Valid until the next call. */
static struct key key_of(struct ledger *l, enum budget_part part)
{
    return part_key(l->run->context, l->name, part, &l->room);
}

static void write_sum(struct ledger *l, const char *field)
{
    run_write_field(l->run, key_of(l, PART_SUMS), bytes_of_text(field), 0);
}

static void refuse_stored(struct ledger *l, enum budget_part part, struct bytes text, const char *expected)
{
    (void)run_refuse(l->run, REFUSAL_INVALID, "%.*s%s holds \"%.*s\" instead of %s", SHOWN(l->name, 245),
                     part_suffixes[part], SHOWN(text, 40), expected);
}

static decimal lasting_credit(const struct ledger *l)
{
    return l->topups + l->cap;
}

static void divide(struct ledger *l)
{
    credits_divide(&l->credits, l->cost - l->refunds, lasting_credit(l));
}

decimal ledger_available(const struct ledger *l, decimal cap)
{
    return credits_balance(&l->credits, l->topups + cap) - l->held;
}

/* --- Entries --- */

static struct sorted_range scores(double low, double high)
{
    return (struct sorted_range){ RANGE_BY_SCORE, .low.score = low, .high.score = high };
}

static struct sorted_range ranks(uint32_t first, uint32_t count)
{
    return (struct sorted_range){ RANGE_BY_RANK, .low.rank = first, .high.rank = (int64_t)first + count - 1 };
}

static struct rank_span locate(struct ledger *l, enum budget_part part, struct sorted_range range, int64_t *ret_length)
{
    struct rank_span span = { 0 };
    struct read_result set = { 0 };
    if (l->run->err == ERR_OK)
        (void)run_note(l->run, command_range_locate(l->run->context, key_of(l, part), &range, &span, &set));
    if (ret_length) *ret_length = set.value;
    return span;
}

bool entry_parse(struct bytes member, struct credit *ret_credit)
{
    *ret_credit = (struct credit){ .kind = bytes_take_byte(&member, '+') ? "refund" : "topup" };
    const bool is_valid = word_take_amount(&member, &ret_credit->amount);
    ret_credit->request = member;
    return is_valid;
}

typedef void entry_visitor(struct ledger *l, const struct credit *entry);

/* Returns the sum of the entries with these ranks. */
static decimal sum_entries(struct ledger *l, uint32_t first, uint32_t count, entry_visitor *visit)
{
    if (count == 0 || l->run->err != ERR_OK) return 0;
    const struct sorted_range range = ranks(first, count);
    struct scored_page page = { 0 };
    decimal sum = 0;
    enum err err =
        command_range_read(l->run->context, key_of(l, PART_ENTRIES), &range, &page, &(struct read_result){ 0 });
    for (; run_note(l->run, err); err = scored_page_advance(&page)) {
        for (struct scored_member member; scored_page_next(&page, &member);) {
            struct credit entry;
            if (!entry_parse(member.name, &entry)) refuse_stored(l, PART_ENTRIES, member.name, "an amount");
            if (visit) visit(l, &entry);
            sum += entry.amount;
        }
        if (!page.rest) break;
    }
    scored_page_release(&page);
    return sum;
}

static void remove_ranks(struct ledger *l, enum budget_part part, uint32_t count)
{
    const struct sorted_range range = ranks(0, count);
    struct scored_page page = { 0 };
    if (l->run->err == ERR_OK)
        (void)run_note(l->run, command_range_remove(l->run->context, key_of(l, part), &range, false, &page));
    scored_page_release(&page);
}

static struct bytes name_entry(struct ledger *l, const char *sign, decimal amount, struct bytes request)
{
    struct buffer *text = run_text(l->run);
    buffer_text(text, sign);
    buffer_text(text, word_of_amount(amount).text);
    word_add(text, request);
    return buffer_view(text);
}

/* --- Holds --- */

static void load_holds(struct ledger *l, struct bytes cache, int64_t version)
{
    const struct budget_run *r = l->run;
    int64_t cached_version, entries;
    l->is_cache_current = word_take_integer(&cache, &cached_version) && cached_version == version;
    if (l->holds_count > 0) l->ended_count = locate(l, PART_ENTRIES, scores(-INFINITY, (double)r->now_ms), NULL).count;
    const uint32_t open = l->holds_count - l->ended_count;
    if (open <= greater(UNCACHED_HOLDS_MAX, l->ended_count)) {
        l->held = sum_entries(l, l->ended_count, open, NULL);
        return;
    }
    l->has_holds_sum = true;
    /* A reader could not store a new sum, so it does not let the old one expire. */
    const bool is_cached = l->is_cache_current && word_take_integer(&cache, &entries) &&
                           entries == (int64_t)l->holds_count + l->credits_count &&
                           word_take_integer(&cache, &l->summed_ms) && word_take_amount(&cache, &l->holds_sum) &&
                           (!r->writes || (l->summed_ms > r->now_ms - (int64_t)l->holds_count * CACHE_MS_PER_HOLD &&
                                           l->summed_ms < r->now_ms + (int64_t)l->holds_count * CACHE_MS_PER_HOLD));
    if (!is_cached) {
        l->holds_sum = sum_entries(l, 0, l->holds_count, NULL);
        l->summed_ms = r->now_ms;
        l->has_new_entries = true;
    }
    l->held = l->holds_sum - sum_entries(l, 0, l->ended_count, NULL);
}

static struct scored_member find_hold(struct ledger *l, struct hold hold)
{
    struct budget_run *r = l->run;
    struct scored_member member = { .name = name_entry(l, "", hold.amount, hold.request) };
    if (l->holds_count > 0 && run_note(r, buffer_end(&r->text)))
        (void)run_note(r,
                       command_scores_get(r->context, key_of(l, PART_ENTRIES), &member, 1, &(struct read_result){ 0 }));
    member.exists &= member.score < INFINITY;
    return member;
}

bool ledger_is_held(struct ledger *l, struct hold hold)
{
    const struct scored_member member = find_hold(l, hold);
    return member.exists && member.score > (double)l->run->now_ms;
}

/* Counts a hold with this end once more or once less. */
static void count_hold(struct ledger *l, decimal amount, double end_ms, int sign)
{
    const bool has_ended = end_ms <= (double)l->run->now_ms;
    l->holds_count += (uint32_t)sign;
    l->holds_sum += sign * amount;
    l->ended_count += has_ended ? (uint32_t)sign : 0;
    l->held += has_ended ? 0 : sign * amount;
}

void ledger_hold(struct ledger *l, struct hold hold, int64_t end_ms)
{
    const struct scored_member old = find_hold(l, hold);
    const struct score_write write = { .kind = CHANGE_SET, .direction = SCORE_ONLY_UP };
    (void)run_write_member(l->run, key_of(l, PART_ENTRIES), write, old.name, (double)end_ms);
    if (old.exists) count_hold(l, hold.amount, old.score, -1);
    count_hold(l, hold.amount, (double)end_ms, 1);
    l->has_new_entries |= !old.exists;
}

void ledger_end_hold(struct ledger *l, struct hold hold)
{
    const struct scored_member old = find_hold(l, hold);
    if (!old.exists) return;
    (void)run_write_member(l->run, key_of(l, PART_ENTRIES), (struct score_write){ .kind = CHANGE_DELETE }, old.name, 0);
    count_hold(l, hold.amount, old.score, -1);
    l->has_new_entries = true;
}

static void sweep_holds(struct ledger *l)
{
    const uint32_t count = (uint32_t)lesser(l->ended_count, SWEEP_HOLDS_MAX);
    if (count == 0) return;
    if (l->has_holds_sum) l->holds_sum -= sum_entries(l, 0, count, NULL);
    remove_ranks(l, PART_ENTRIES, count);
    l->holds_count -= count;
    l->has_new_entries = true;
}

/* A new version invalidates the cache, also one that another node stores concurrently. */
static void store_holds(struct ledger *l)
{
    struct budget_run *r = l->run;
    const bool may_be_cached = l->has_holds_sum || l->is_cache_current || r->call->level != CONSISTENCY_STRICT;
    if (r->err != ERR_OK || !l->has_new_entries || (l->exists && !may_be_cached)) return;
    int64_t version = 0;
    if (!run_note(r, command_field_add(r->context, key_of(l, PART_SUMS), bytes_of_text("version"), 1, &version)) ||
        !l->has_holds_sum)
        return;
    struct buffer *text = run_text(r);
    word_add_integer(text, version);
    word_add_integer(text, (int64_t)l->holds_count + l->credits_count);
    word_add_integer(text, l->summed_ms);
    word_add_amount(text, l->holds_sum);
    word_add_amount(text, l->topups + l->refunds);
    write_sum(l, "cache");
}

/* --- Costs --- */

static void load_cost(struct ledger *l)
{
    struct budget_run *r = l->run;
    struct read_result spent = { 0 };
    struct decimal_text room;
    if (r->err != ERR_OK || !run_note(r, command_read(r->context, key_of(l, PART_SPENT), &spent, run_text(r)))) return;
    if (!spent.exists || !run_note(r, spent.type == KEY_COUNTER ? ERR_OK : ERR_WRONG_TYPE)) return;
    const struct bytes text = reading_bytes(&spent, &r->text, &room);
    if (decimal_parse(text, &l->cost) != ERR_OK) refuse_stored(l, PART_SPENT, text, "an amount");
}

static void add_once(struct ledger *l, const struct change *change, struct request_id id)
{
    struct budget_run *r = l->run;
    struct changed changed = { 0 };
    if (r->err == ERR_OK)
        (void)run_note(r, command_apply_once(r->context, key_of(l, PART_SPENT), change, &id, &changed));
    if (changed.done && !changed.is_replay) l->cost = changed.number;
}

/* The bounds refuse this increment, but only after the node has made room for its id. */
void ledger_require_id(struct ledger *l, struct bytes request)
{
    const struct change probe = { CHANGE_ADD, .lower = INT64_MIN, .upper = INT64_MIN, .is_decimal = true };
    add_once(l, &probe, request_id_derive(request_id_of(request), 0));
}

/* The id lets the cluster correct a cost that was settled on both sides of a partition. If a strict step finds an id
 * without a record, the budget was deleted or restored since, so the cost has to count again under another id. */
void ledger_add_cost(struct ledger *l, struct bytes request, decimal cost)
{
    const struct budget_run *r = l->run;
    struct request_id id = request_id_of(request);
    while (r->call->level == CONSISTENCY_STRICT && command_has_id(r->context, key_of(l, PART_SPENT), id))
        id = request_id_derive(id, 1);
    struct change change = { CHANGE_ADD, .lower = INT64_MIN, .upper = INT64_MAX, .forces_id = true };
    change_set_decimal(&change, cost);
    add_once(l, &change, id);
    divide(l);
    l->has_new_entries |= !l->exists;
}

/* --- Credits --- */

struct bytes request_key_id(struct bytes request)
{
    for (struct bytes rest = request; rest.len > 0; rest = bytes_after(rest, 1)) {
        if (bytes_starts_with(rest, REQUEST_INFIX)) return bytes_after(rest, sizeof REQUEST_INFIX - 1);
    }
    return request;
}

void history_name_credit(struct buffer *out, const struct credit *credit)
{
    word_add(out, bytes_of_text(credit->kind));
    word_add_amount(out, credit->amount);
    word_add_integer(out, credit->end_ms);
    word_add(out, request_key_id(credit->request));
}

/* Returns the field of NAME:sums that remembers the credit's id, and leaves its value in the run's text. */
static struct bytes describe_credit(struct ledger *l, const struct credit *credit, struct key_room *room)
{
    const struct bytes kind = name_join(bytes_of_text(credit->kind), " ", room);
    const size_t len = lesser(credit->request.len, ID_BYTES_MAX);
    if (len > 0) memcpy(room->bytes + kind.len, credit->request.ptr, len);
    word_add_amount(run_text(l->run), credit->amount);
    if (credit->end_ms > 0) word_add(&l->run->text, bytes_of_text("with a TTL"));
    return bytes_of(room->bytes, kind.len + len);
}

bool ledger_has_credit(struct ledger *l, const struct credit *credit)
{
    struct key_room room;
    struct buffer text = { 0 };
    struct field field = { .name = describe_credit(l, credit, &room) };
    (void)run_read_fields(l->run, key_of(l, PART_SUMS), &field, 1, &text);
    const struct bytes wanted = buffer_view(&l->run->text);
    if (field.text.ptr && run_note(l->run, buffer_end(&l->run->text)) && !bytes_equal(field.text, wanted))
        (void)run_refuse(l->run, REFUSAL_ID_REUSED, "%.*s was used to %s %.*s, not %.*s", SHOWN(credit->request, 255),
                         credit->kind, SHOWN(field.text, 48), SHOWN(wanted, 48));
    const bool is_known = field.text.ptr != NULL;
    buffer_release(&text);
    return is_known;
}

static void store_credit_id(struct ledger *l, const struct credit *credit)
{
    struct key_room room;
    run_write_field(l->run, key_of(l, PART_SUMS), describe_credit(l, credit, &room), 0);
}

static void count_credit(struct ledger *l, const struct credit *credit)
{
    *(strcmp(credit->kind, "refund") == 0 ? &l->refunds : &l->topups) += credit->amount;
    l->has_new_credit_sums = true;
}

/* The script of release 0.5.0 does not store the ids of its top-ups. */
static void recount_credit(struct ledger *l, const struct credit *credit)
{
    count_credit(l, credit);
    if (!l->run->writes) return;
    struct key_room room;
    struct buffer text = { 0 };
    struct field field = { .name = describe_credit(l, credit, &room) };
    (void)run_read_fields(l->run, key_of(l, PART_SUMS), &field, 1, &text);
    if (!field.text.ptr) store_credit_id(l, credit);
    buffer_release(&text);
}

static void load_credits(struct ledger *l, struct bytes sums)
{
    int64_t count;
    decimal total, refunds;
    if (word_take_integer(&sums, &count) && count == l->credits_count && word_take_amount(&sums, &total) &&
        word_take_amount(&sums, &refunds)) {
        l->topups = total - refunds;
        l->refunds = refunds;
    } else {
        (void)sum_entries(l, l->holds_count, l->credits_count, recount_credit);
    }
}

static void add_history(struct ledger *l, double score)
{
    const struct score_write write = { .kind = CHANGE_SET, .conditions = IF_ABSENT };
    (void)run_write_member(l->run, key_of(l, PART_HISTORY), write, buffer_view(&l->run->text), score);
}

void ledger_add_credit(struct ledger *l, const struct credit *credit)
{
    struct budget_run *r = l->run;
    if (credit->end_ms > 0) {
        if (r->err == ERR_OK) (void)run_note(r, credits_add_grant(&l->credits, credit->amount, credit->end_ms));
        l->has_terms = true;
    } else {
        const struct bytes entry =
            name_entry(l, strcmp(credit->kind, "refund") == 0 ? "+" : "", credit->amount, credit->request);
        const struct score_write write = { .kind = CHANGE_SET };
        const bool is_new = !run_write_member(r, key_of(l, PART_ENTRIES), write, entry, INFINITY).exists;
        l->credits_count += is_new;
        if (is_new) count_credit(l, credit);
    }
    store_credit_id(l, credit);
    history_name_credit(run_text(r), credit);
    add_history(l, (double)r->now_ms);
    divide(l);
    l->has_new_entries = l->has_new_terms = true;
}

void ledger_set_cap(struct ledger *l, decimal cap)
{
    if (cap == l->cap) return;
    l->cap = cap;
    word_add_amount(run_text(l->run), cap);
    write_sum(l, "cap");
    divide(l);
    l->has_new_terms = true;
}

/* --- Allowances and expiring top-ups --- */

static void load_zone(struct ledger *l, const char *name, struct buffer *file, struct time_zone *ret_zone)
{
    char detail[METER_DETAIL_BYTES];
    const enum err err =
        time_zone_load(bytes_of_text(name), l->run->context->service->ops->read_zone, file, ret_zone, detail);
    if (err == ERR_INVALID) (void)run_refuse(l->run, REFUSAL_INVALID, "%s", detail);
    (void)run_note(l->run, err);
}

static void load_terms(struct ledger *l, struct bytes terms)
{
    struct budget_run *r = l->run;
    struct credits *t = &l->credits;
    l->has_terms = terms.ptr != NULL;
    const enum err err = l->has_terms ? credits_decode(terms, t) : ERR_OK;
    if (err == ERR_CORRUPT) refuse_stored(l, PART_SUMS, terms, "an allowance");
    if (!run_note(r, err)) return;
    divide(l);
    if (t->count == 0 || t->grants[0].end_ms > r->now_ms) return;
    struct buffer file = { 0 };
    struct time_zone zone = { 0 };
    if (t->allowance.period != PERIOD_NONE) load_zone(l, t->allowance.zone, &file, &zone);
    if (r->err == ERR_OK) l->past = credits_advance(t, r->now_ms, &zone, lasting_credit(l));
    l->has_new_terms = true;
    buffer_release(&file);
}

void ledger_set_allowance(struct ledger *l, const struct allowance *a)
{
    struct buffer file = { 0 };
    struct time_zone zone;
    load_zone(l, a->zone, &file, &zone);
    if (l->run->err == ERR_OK) (void)run_note(l->run, credits_set_allowance(&l->credits, a, l->run->now_ms, &zone));
    buffer_release(&file);
    divide(l);
    l->has_terms = l->has_new_terms = true;
    l->has_new_entries |= !l->exists;
}

static void store_past_period(struct ledger *l)
{
    struct buffer *text = run_text(l->run);
    word_add(text, bytes_of_text("period"));
    word_add_integer(text, l->past.start_ms);
    word_add_integer(text, l->past.end_ms);
    word_add_amount(text, l->past.allowance);
    word_add_amount(text, l->past.spent);
    add_history(l, (double)l->past.end_ms - PERIOD_SCORE_OFFSET);
    const uint32_t count = locate(l, PART_HISTORY, scores(-INFINITY, 0), NULL).count;
    if (count > PAST_PERIODS_MAX) remove_ranks(l, PART_HISTORY, count - PAST_PERIODS_MAX);
}

/* --- The ledger --- */

/* A client may have deleted the budget's three first keys, as release 0.6.0 advised. */
static void check_history(struct ledger *l)
{
    struct budget_run *r = l->run;
    struct read_result history;
    if (r->err != ERR_OK || !run_note(r, command_peek(r->context, key_of(l, PART_HISTORY), &history))) return;
    if (history.exists && run_note(r, history.type == KEY_SORTED_SET ? ERR_OK : ERR_WRONG_TYPE) && !l->exists &&
        l->credits_count == 0 && r->call->level == CONSISTENCY_STRICT)
        (void)run_delete_key(r, key_of(l, PART_HISTORY));
}

void ledger_open(struct ledger *l, struct budget_run *r, struct bytes name)
{
    *l = (struct ledger){ .run = r, .name = name };
    struct field sums[SUMS] = { FIELD("version"), FIELD("cache"), FIELD("credits"), FIELD("cap"), FIELD("terms") };
    struct buffer text = { 0 };
    int64_t version = 0, entries = 0;
    load_cost(l);
    (void)run_read_fields(r, key_of(l, PART_SUMS), sums, SUMS, &text);
    l->exists = sums[SUM_VERSION].text.ptr || sums[SUM_CAP].text.ptr;
    if (sums[SUM_VERSION].text.ptr && bytes_to_int64(sums[SUM_VERSION].text, &version) != ERR_OK)
        refuse_stored(l, PART_SUMS, sums[SUM_VERSION].text, "a version");
    if (sums[SUM_CAP].text.ptr && decimal_parse(sums[SUM_CAP].text, &l->cap) != ERR_OK)
        refuse_stored(l, PART_SUMS, sums[SUM_CAP].text, "an amount");
    l->credits_count = locate(l, PART_ENTRIES, scores(INFINITY, INFINITY), &entries).count;
    l->holds_count = (uint32_t)entries - l->credits_count;
    if (r->writes) check_history(l);
    load_credits(l, sums[SUM_CREDITS].text);
    load_holds(l, sums[SUM_CACHE].text, version);
    load_terms(l, sums[SUM_TERMS].text);
    buffer_release(&text);
}

void ledger_close(struct ledger *l)
{
    struct budget_run *r = l->run;
    if (r->writes && r->err == ERR_OK) {
        sweep_holds(l);
        store_holds(l);
    }
    if (r->writes && l->has_new_credit_sums) {
        word_add_integer(run_text(r), l->credits_count);
        word_add_amount(&r->text, l->topups + l->refunds);
        word_add_amount(&r->text, l->refunds);
        write_sum(l, "credits");
    }
    if (r->writes && l->has_terms && l->has_new_terms && r->call->level == CONSISTENCY_STRICT) {
        credits_encode(&l->credits, run_text(r));
        write_sum(l, "terms");
        if (l->past.end_ms > 0) store_past_period(l);
    }
    credits_release(&l->credits);
}
