/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/ledger.h"

#include "command/budget/carried_holds.h"
#include "command/budget/usage.h"

#include <math.h>

#define UNCACHED_HOLDS_MAX 64u /* adding these up costs less than replicating their sum */
#define CACHE_MS_PER_HOLD 10   /* the cached sum expires, in case it was built halfway through a merge */
#define SWEEP_HOLDS_MAX 1024u  /* in one step */

enum { SUM_VERSION, SUM_CACHE, SUM_CREDITS, SUM_CAP, SUM_CAP_PAID, SUM_TERMS, SUMS };

/* Valid until the next call. */
static struct key key_of(struct ledger *l, enum budget_part part)
{
    return run_key(l->run, l->name, part);
}

static void write_sum(struct ledger *l, const char *field)
{
    run_write_field(l->run, key_of(l, PART_SUMS), bytes_of_text(field), 0);
}

static decimal lasting_credit(const struct ledger *l)
{
    return l->topups + l->cap;
}

decimal ledger_paid_by_lasting_credit(const struct ledger *l)
{
    return l->terms.credits.spent - l->terms.credits.covered;
}

void ledger_divide(struct ledger *l)
{
    const struct credits *credits = &l->terms.credits;
    credits_divide(&l->terms.credits, l->cost - l->refunds, lasting_credit(l));
    /* A debt remains only while no grant can pay it. */
    for (uint32_t i = 0; ledger_paid_by_lasting_credit(l) > lasting_credit(l) && i < credits->count; i++)
        REQUIRE(grant_left(credits, &credits->grants[i]) == 0);
}

/* Those of the header. They hold whatever a client has written into the keys. */
static void assert_invariants(const struct ledger *l)
{
    const struct credits *credits = &l->terms.credits;
    if (l->run->err != ERR_OK) return;
    REQUIRE(l->ended_count <= l->holds_count);
    REQUIRE(credits->spent == l->cost - l->refunds);
    REQUIRE(credits->carried.held == l->held);
    REQUIRE(carried_sum(&credits->carried) == amount_within(carried_sum(&credits->carried), l->held));
    for (uint32_t i = 1; i < credits->count; i++) REQUIRE(credits->grants[i - 1].end_ms <= credits->grants[i].end_ms);
}

/* What the top-ups do not cover, but at least `earlier`. */
static decimal cap_use(const struct ledger *l, decimal earlier)
{
    const decimal paid = ledger_paid_by_lasting_credit(l), least = amount_within(earlier, paid);
    return amount_within(paid - l->topups > least ? paid - l->topups : least, l->cap);
}

decimal ledger_paid_by_cap(const struct ledger *l)
{
    return cap_use(l, l->cap_paid);
}

static decimal effective_cap(const struct ledger *l, decimal cap)
{
    const decimal used = l->terms.exist ? cap_use(l, l->cap_forgiven) : 0;
    return used > cap ? used : cap;
}

/* What a refund can give back to purchased credit. */
static decimal paid_without_forgiven(const struct ledger *l)
{
    const decimal paid = ledger_paid_by_lasting_credit(l);
    return paid - amount_within(l->cap_forgiven, paid);
}

decimal ledger_purchased(const struct ledger *l)
{
    const decimal left = l->topups - paid_without_forgiven(l);
    return left > 0 ? left : 0;
}

decimal ledger_available(const struct ledger *l, decimal cap)
{
    assert_invariants(l);
    return credits_balance(&l->terms.credits, l->topups + effective_cap(l, cap)) - l->held;
}

/* --- Entries --- */

bool entry_parse(struct bytes member, struct credit *ret_credit)
{
    *ret_credit = (struct credit){ .kind = bytes_take_byte(&member, '+') ? "refund" : "topup" };
    const bool is_valid = word_take_amount(&member, &ret_credit->amount);
    ret_credit->request = member;
    return is_valid;
}

struct summing {
    struct ledger *ledger;
    void (*visit)(struct ledger *l, const struct credit *entry); /* may be NULL */
    decimal sum;
};

static void sum_entry(void *context, struct member_value member)
{
    struct summing *s = context;
    struct credit entry;
    if (!entry_parse(member.name, &entry))
        run_refuse_stored(s->ledger->run, s->ledger->name, PART_ENTRIES, member.name, "an amount");
    if (s->visit) s->visit(s->ledger, &entry);
    s->sum += entry.amount;
}

/* Returns the sum of the entries with these ranks. */
static decimal sum_entries(struct summing s, uint32_t first, uint32_t count)
{
    const struct sorted_range range = { RANGE_BY_RANK, .low.rank = first, .high.rank = (int64_t)first + count - 1 };
    if (count > 0) run_visit(s.ledger->run, key_of(s.ledger, PART_ENTRIES), &range, sum_entry, &s);
    return s.sum;
}

static decimal sum_holds(struct ledger *l, uint32_t first, uint32_t count)
{
    return sum_entries((struct summing){ .ledger = l }, first, count);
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
    if (l->holds_count > 0)
        l->ended_count = run_count_scores(l->run, key_of(l, PART_ENTRIES), -INFINITY, (double)r->now_ms, NULL);
    const uint32_t open = ledger_open_holds(l);
    if (open <= greater(UNCACHED_HOLDS_MAX, l->ended_count)) {
        l->held = sum_holds(l, l->ended_count, open);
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
        l->holds_sum = sum_holds(l, 0, l->holds_count);
        l->summed_ms = r->now_ms;
        l->has_new_entries = true;
    }
    l->held = l->holds_sum - sum_holds(l, 0, l->ended_count);
}

static struct member_value find_hold(struct ledger *l, struct hold hold)
{
    struct member_value member =
        run_find_member(l->run, key_of(l, PART_ENTRIES), name_entry(l, "", hold.amount, hold.request));
    member.exists &= member.score < INFINITY;
    return member;
}

uint32_t ledger_open_holds(const struct ledger *l)
{
    return l->holds_count - l->ended_count;
}

bool ledger_is_held(struct ledger *l, struct hold hold)
{
    const struct member_value member = find_hold(l, hold);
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
    const struct member_value old = find_hold(l, hold);
    const struct member_write write = { .kind = CHANGE_SET, .direction = SCORE_ONLY_UP };
    (void)run_write_member(l->run, key_of(l, PART_ENTRIES), write, old.name, (double)end_ms);
    if (old.exists) count_hold(l, hold.amount, old.score, -1);
    count_hold(l, hold.amount, (double)end_ms, 1);
    if (!old.exists || old.score <= (double)l->run->now_ms) carried_holds_begin(&l->terms, hold.request, hold.amount);
    l->has_new_entries |= !old.exists;
}

void ledger_end_hold(struct ledger *l, struct hold hold)
{
    const struct member_value old = find_hold(l, hold);
    if (!old.exists) return;
    (void)run_write_member(l->run, key_of(l, PART_ENTRIES), (struct member_write){ .kind = CHANGE_DELETE }, old.name,
                           0);
    count_hold(l, hold.amount, old.score, -1);
    carried_holds_end(&l->terms, hold.request, old.score > (double)l->run->now_ms ? hold.amount : 0);
    l->has_new_entries = true;
}

static void sweep_holds(struct ledger *l)
{
    const uint32_t count = (uint32_t)lesser(l->ended_count, SWEEP_HOLDS_MAX);
    /* Only a strict step can store that their carried credit has lapsed. */
    if (count == 0 || (l->terms.had_carry_overs && l->run->call->level != CONSISTENCY_STRICT)) return;
    if (l->has_holds_sum) l->holds_sum -= sum_holds(l, 0, count);
    carried_holds_sweep(&l->terms, count);
    run_remove_first(l->run, key_of(l, PART_ENTRIES), count);
    l->holds_count -= count;
    l->has_new_entries = true;
}

/* A new version invalidates the cache, also one that another node stores concurrently. */
static void store_holds(struct ledger *l)
{
    struct budget_run *r = l->run;
    const bool may_be_cached = l->has_holds_sum || l->is_cache_current || r->call->level != CONSISTENCY_STRICT;
    if (r->err != ERR_OK || !l->has_new_entries || (l->exists && !may_be_cached)) return;
    const int64_t version = run_count_field(r, key_of(l, PART_SUMS), "version");
    if (!l->has_holds_sum) return;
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
    if (decimal_parse(text, &l->cost) != ERR_OK) run_refuse_stored(l->run, l->name, PART_SPENT, text, "an amount");
    command_read_corrected(r->context, key_of(l, PART_SPENT), &l->cost);
}

static void add_once(struct ledger *l, const struct change *change, struct request_id id)
{
    struct budget_run *r = l->run;
    struct changed changed = { 0 };
    if (r->err == ERR_OK)
        (void)run_note(r, command_apply_once(r->context, key_of(l, PART_SPENT), change, &id, &changed));
    if (changed.done && !changed.is_replay) l->cost += decimal_make(change->amount, change->fraction);
}

/* The bounds refuse this increment, but only after the node has made room for its id. */
void ledger_require_id(struct ledger *l, struct bytes request)
{
    const struct change probe = { CHANGE_ADD, .lower = INT64_MIN, .upper = INT64_MIN, .is_decimal = true };
    add_once(l, &probe, request_id_derive(request_id_of(request), 0));
}

bool ledger_add_cost(struct ledger *l, const struct step_ids *ids, decimal cost)
{
    struct request_id id = ids->request;
    bool is_first_id = true;
    for (; ids->skips_known && command_has_id(l->run->context, key_of(l, PART_SPENT), id); is_first_id = false)
        id = request_id_derive(id, 1);
    struct change change = { CHANGE_ADD, .lower = INT64_MIN, .upper = INT64_MAX, .step = ids->step, .forces_id = true };
    change_set_decimal(&change, cost);
    add_once(l, &change, id);
    l->has_new_entries |= !l->exists;
    return is_first_id;
}

void ledger_add_imported_cost(struct ledger *l, decimal cost)
{
    struct budget_run *r = l->run;
    struct change change = { CHANGE_ADD, .lower = INT64_MIN, .upper = INT64_MAX };
    change_set_decimal(&change, cost);
    if (r->err != ERR_OK ||
        !run_note(r, command_apply(r->context, key_of(l, PART_SPENT), &change, &(struct changed){ 0 })))
        return;
    l->cost += cost;
    credits_add_imported_cost(&l->terms.credits, cost);
}

/* --- Credits --- */

/* The field of NAME:sums that remembers a credit's id. Its value is "AMOUNT [METERS] [with a TTL]". */
static struct bytes credit_field(const struct credit *credit, struct key_room *room)
{
    const struct bytes kind = name_join(bytes_of_text(credit->kind), " ", room);
    const size_t len = lesser(credit->request.len, ID_BYTES_MAX);
    if (len > 0) memcpy(room->bytes + kind.len, credit->request.ptr, len);
    return bytes_of(room->bytes, kind.len + len);
}

static const char *ttl_words(const struct credit *credit)
{
    return credit->end_ms > 0 ? " with a TTL" : "";
}

bool ledger_find_credit(struct ledger *l, const char *kind, struct bytes request, struct credit *ret_credit)
{
    struct key_room room;
    struct buffer text = { 0 };
    *ret_credit = (struct credit){ kind, .request = request };
    struct field field = { .name = credit_field(ret_credit, &room) };
    (void)run_read_fields(l->run, key_of(l, PART_SUMS), &field, 1, &text);
    struct bytes words = field.text;
    const bool is_known = words.ptr != NULL;
    if (is_known && !word_take_amount(&words, &ret_credit->amount))
        run_refuse_stored(l->run, l->name, PART_SUMS, field.text, "an amount");
    ret_credit->meters = usage_take_digest(&words);
    ret_credit->end_ms = words.len > 0;
    buffer_release(&text);
    return is_known;
}

bool ledger_knows_credit(struct budget_run *r, struct bytes name, const char *kind, struct bytes request)
{
    return ledger_find_credit(&(struct ledger){ .run = r, .name = name }, kind, request, &(struct credit){ 0 });
}

bool ledger_has_credit(struct ledger *l, const struct credit *credit)
{
    struct credit known;
    if (!ledger_find_credit(l, credit->kind, credit->request, &known)) return false;
    if (known.amount != credit->amount || (known.end_ms > 0) != (credit->end_ms > 0))
        (void)run_refuse(l->run, REFUSAL_ID_REUSED, "%.*s was used to %s %s%s, not %s%s", SHOWN(credit->request, 255),
                         credit->kind, word_of_amount(known.amount).text, ttl_words(&known),
                         word_of_amount(credit->amount).text, ttl_words(credit));
    usage_check_digest(l->run, credit->request, known.meters);
    return true;
}

static void store_credit_id(struct ledger *l, const struct credit *credit, bool is_of_call)
{
    struct key_room room;
    word_add_amount(run_text(l->run), credit->amount);
    if (is_of_call) usage_add_digest(usage_digest(l->run->call), &l->run->text);
    buffer_text(&l->run->text, ttl_words(credit));
    run_write_field(l->run, key_of(l, PART_SUMS), credit_field(credit, &room), 0);
}

static void count_credit(struct ledger *l, const struct credit *credit)
{
    *(strcmp(credit->kind, "refund") == 0 ? &l->refunds : &l->topups) += credit->amount;
    l->has_new_credit_sums = true;
}

/* Two regions that revoke one top-up may take different amounts. Only that which is stored with the id counts. */
static bool is_second_revocation(struct ledger *l, const struct credit *entry)
{
    struct credit topup, revocation;
    return entry->amount < 0 && ledger_find_credit(l, "revoke", entry->request, &revocation) &&
           revocation.amount != entry->amount && ledger_find_credit(l, "topup", entry->request, &topup) &&
           topup.amount != entry->amount;
}

/* The script of release 0.5.0 does not store the ids of its top-ups. */
static void recount_credit(struct ledger *l, const struct credit *credit)
{
    if (!is_second_revocation(l, credit)) count_credit(l, credit);
    if (l->run->writes && !ledger_find_credit(l, credit->kind, credit->request, &(struct credit){ 0 }))
        store_credit_id(l, credit, false);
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
        (void)sum_entries((struct summing){ l, recount_credit, 0 }, l->holds_count, l->credits_count);
    }
}

static void set_cap_paid(struct ledger *l, decimal paid, decimal forgiven)
{
    l->has_new_cap_paid |= paid != l->cap_paid || forgiven != l->cap_forgiven;
    l->cap_paid = paid;
    l->cap_forgiven = forgiven;
}

void ledger_add_credit(struct ledger *l, const struct credit *credit)
{
    const decimal cap_paid = ledger_paid_by_cap(l);
    if (credit->end_ms == 0) {
        const struct bytes entry =
            name_entry(l, strcmp(credit->kind, "refund") == 0 ? "+" : "", credit->amount, credit->request);
        const struct member_write write = { .kind = CHANGE_SET };
        const bool is_new = !run_write_member(l->run, key_of(l, PART_ENTRIES), write, entry, INFINITY).exists;
        l->credits_count += is_new;
        if (is_new) count_credit(l, credit);
        if (is_new && credit->is_to_topups)
            credits_refund_lasting(&l->terms.credits, amount_within(credit->amount, paid_without_forgiven(l)));
    }
    store_credit_id(l, credit, true);
    terms_add_credit(&l->terms, credit);
    ledger_divide(l);
    const decimal paid = ledger_paid_by_lasting_credit(l);
    set_cap_paid(l, amount_within(cap_paid, paid), amount_within(l->cap_forgiven, paid));
    l->has_new_entries = true;
    if (credit->amount <= 0 || strcmp(credit->kind, "topup") != 0) return;
    word_add_amount(run_text(l->run), l->cost - l->refunds);
    write_sum(l, "topup_spent");
}

bool ledger_spent_since_topup(const struct ledger *l, decimal *ret_spent)
{
    struct buffer text = { 0 };
    struct field field = FIELD("topup_spent");
    decimal before = 0;
    (void)run_read_fields(l->run, run_key(l->run, l->name, PART_SUMS), &field, 1, &text);
    const bool is_known = word_take_amount(&field.text, &before);
    buffer_release(&text);
    *ret_spent = l->cost - l->refunds > before ? l->cost - l->refunds - before : 0;
    return is_known;
}

/* --- The cap --- */

void ledger_set_cap(struct ledger *l, decimal cap)
{
    cap = effective_cap(l, cap);
    if (cap == l->cap) return;
    l->cap = cap;
    ledger_divide(l);
    l->has_new_cap = l->terms.have_changed = true;
}

void ledger_prepare_allowance(struct ledger *l)
{
    if (!credits_current_period(&l->terms.credits)) set_cap_paid(l, l->cap_paid, ledger_paid_by_cap(l));
    l->has_new_entries |= !l->exists;
}

/* The field is "PAID [FORGIVEN]". Release 0.8.0 stores only the first, and forgives all that the cap has paid. */
static void load_cap_paid(struct ledger *l, struct bytes field)
{
    if (!word_take_amount(&field, &l->cap_paid)) l->cap_paid = 0;
    l->has_stored_forgiven = word_take_amount(&field, &l->cap_forgiven);
    if (!l->has_stored_forgiven) l->cap_forgiven = l->terms.exist ? ledger_paid_by_cap(l) : 0;
}

static void store_cap_paid(struct ledger *l)
{
    const bool has_terms = l->terms.exist || l->terms.credits.carried.items.len > 0;
    const bool lacks_forgiven = has_terms && l->cap > 0 && !l->has_stored_forgiven;
    if (!l->has_new_cap_paid && !(lacks_forgiven && l->run->call->level == CONSISTENCY_STRICT)) return;
    word_add_amount(run_text(l->run), l->cap_paid);
    if (has_terms) word_add_amount(&l->run->text, l->cap_forgiven);
    write_sum(l, "cap_paid");
}

/* --- The ledger --- */

void ledger_create(struct ledger *l)
{
    l->has_new_entries = l->run->has_written = true;
}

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
    *l = (struct ledger){ .run = r, .name = name, .terms = { .run = r, .name = name } };
    struct field sums[SUMS] = { FIELD("version"), FIELD("cache"),    FIELD("credits"),
                                FIELD("cap"),     FIELD("cap_paid"), FIELD("terms") };
    struct buffer text = { 0 };
    int64_t version = 0, entries = 0;
    load_cost(l);
    (void)run_read_fields(r, key_of(l, PART_SUMS), sums, SUMS, &text);
    l->exists = sums[SUM_VERSION].text.ptr || sums[SUM_CAP].text.ptr;
    if (sums[SUM_VERSION].text.ptr && bytes_to_int64(sums[SUM_VERSION].text, &version) != ERR_OK)
        run_refuse_stored(l->run, l->name, PART_SUMS, sums[SUM_VERSION].text, "a version");
    if (sums[SUM_CAP].text.ptr && decimal_parse(sums[SUM_CAP].text, &l->cap) != ERR_OK)
        run_refuse_stored(l->run, l->name, PART_SUMS, sums[SUM_CAP].text, "an amount");
    l->credits_count = run_count_scores(r, key_of(l, PART_ENTRIES), INFINITY, INFINITY, &entries);
    l->holds_count = (uint32_t)entries - l->credits_count;
    if (r->writes) check_history(l);
    load_credits(l, sums[SUM_CREDITS].text);
    load_holds(l, sums[SUM_CACHE].text, version);
    terms_load(&l->terms, sums[SUM_TERMS].text, l->cost - l->refunds, lasting_credit(l), l->held);
    load_cap_paid(l, sums[SUM_CAP_PAID].text);
    r->has_written = false; /* a repair of the keys is not an effect of the step */
    buffer_release(&text);
}

void ledger_close(struct ledger *l)
{
    struct budget_run *r = l->run;
    assert_invariants(l);
    if (r->has_written && l->has_new_cap) {
        word_add_amount(run_text(r), l->cap);
        write_sum(l, "cap");
    }
    if (r->has_written && r->err == ERR_OK) {
        store_cap_paid(l);
        sweep_holds(l);
        store_holds(l);
    }
    if (r->has_written && l->has_new_credit_sums) {
        word_add_integer(run_text(r), l->credits_count);
        word_add_amount(&r->text, l->topups + l->refunds);
        word_add_amount(&r->text, l->refunds);
        write_sum(l, "credits");
    }
    terms_close(&l->terms);
}
