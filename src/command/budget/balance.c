/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/balance.h"

#include "command/budget/carried_holds.h"
#include "command/budget/hold_sums.h"
#include "command/budget/import_marker.h"
#include "command/budget/revocations.h"
#include "command/budget/usage.h"

#include <math.h>

#define UNCACHED_HOLDS_MAX 64u /* adding these up costs less than replicating their sum */
#define CACHE_MS_PER_HOLD 10   /* the cached sum expires, in case it was built halfway through a merge */
#define SWEEP_HOLDS_MAX 1024u  /* in one step */

enum { SUM_VERSION, SUM_CACHE, SUM_CREDITS, SUM_CAP, SUM_CAP_PAID, SUM_DEDUCTED, SUM_TERMS, SUMS };

/* Valid until the next call. */
static struct key key_of(struct balance *b, enum budget_part part)
{
    return run_key(b->run, b->name, part);
}

static void write_sum(struct balance *b, const char *field)
{
    run_write_field(b->run, key_of(b, PART_SUMS), bytes_of_text(field), 0);
}

decimal balance_lasting_credit(const struct balance *b)
{
    return b->topups + b->cap;
}

/* The entry of a negative top-up has its whole amount, but the deducted part counts as a payment instead. */
static decimal lasting_topups(const struct balance *b)
{
    return b->topups + b->terms.credits.deducted;
}

static decimal lasting_paid(const struct balance *b)
{
    return credits_paid_by_lasting(&b->terms.credits);
}

decimal balance_paid_without_debt(const struct balance *b)
{
    const decimal limit = lasting_topups(b) + b->cap;
    return lasting_paid(b) < limit ? lasting_paid(b) : limit;
}

void balance_divide(struct balance *b)
{
    const struct credits *credits = &b->terms.credits;
    credits_divide(&b->terms.credits, b->cost - b->refunds, balance_lasting_credit(b));
    /* A debt remains only while no grant can pay it. */
    for (uint32_t i = 0; lasting_paid(b) > balance_paid_without_debt(b) && i < credits->count; i++)
        REQUIRE(grant_left(credits, &credits->grants[i]) == 0);
}

/* Those of the header. They hold even if the keys are damaged. */
static void assert_invariants(const struct balance *b)
{
    const struct credits *credits = &b->terms.credits;
    if (b->run->err != ERR_OK) return;
    REQUIRE(b->ended_count <= b->holds_count);
    REQUIRE(credits->spent == b->cost - b->refunds);
    REQUIRE(credits->carried.held == b->held);
    REQUIRE(carried_sum(&credits->carried) == amount_within(carried_sum(&credits->carried), b->held));
    for (uint32_t i = 1; i < credits->count; i++) REQUIRE(credits->grants[i - 1].end_ms <= credits->grants[i].end_ms);
}

/* What the top-ups do not cover, but at least `earlier`. */
static decimal cap_use(const struct balance *b, decimal earlier)
{
    const decimal paid = lasting_paid(b), least = amount_within(earlier, paid);
    return amount_within(paid - lasting_topups(b) > least ? paid - lasting_topups(b) : least, b->cap);
}

/* Here top-ups pay before the cap, but only for the costs that follow them. */
static decimal paid_by_cap(const struct balance *b)
{
    return cap_use(b, b->cap_paid);
}

static decimal effective_cap(const struct balance *b, decimal cap)
{
    const decimal used = b->terms.exist ? cap_use(b, b->cap_forgiven) : 0;
    return used > cap ? used : cap;
}

decimal balance_forgiven_use(const struct balance *b)
{
    return amount_within(b->cap_forgiven, lasting_paid(b));
}

/* What a refund can give back to purchased credit. */
static decimal paid_without_forgiven(const struct balance *b)
{
    return lasting_paid(b) - balance_forgiven_use(b);
}

decimal balance_purchased(const struct balance *b)
{
    const decimal left = lasting_topups(b) - paid_without_forgiven(b);
    return left > 0 ? left : 0;
}

decimal balance_revocable(const struct balance *b)
{
    const decimal left = lasting_topups(b) + paid_by_cap(b) - lasting_paid(b);
    return left > 0 ? left : 0;
}

decimal balance_paid_by_topups(const struct balance *b)
{
    return lasting_topups(b) - balance_revocable(b);
}

decimal balance_available(const struct balance *b, decimal cap)
{
    assert_invariants(b);
    return credits_balance(&b->terms.credits, b->topups + effective_cap(b, cap)) - b->held;
}

decimal balance_credit(const struct balance *b)
{
    return credits_balance(&b->terms.credits, b->topups + balance_forgiven_use(b));
}

bool balance_has_contents(const struct balance *b)
{
    return b->exists || b->cost != 0 || b->topups != 0;
}

/* --- Entries --- */

bool entry_parse(struct bytes member, struct credit *ret_credit)
{
    *ret_credit = (struct credit){ .kind = bytes_take_byte(&member, '+') ? "refund" : "topup" };
    const bool is_valid = word_take_amount(&member, &ret_credit->amount);
    ret_credit->request = member;
    return is_valid;
}

static bool is_in_history(struct balance *b, struct credit credit, const char *kind)
{
    credit.kind = kind;
    history_name_credit(run_text(b->run), &credit);
    return run_find_member(b->run, key_of(b, PART_HISTORY), buffer_view(&b->run->text)).exists;
}

/* A revocation has the entry of a top-up. */
bool balance_parse_undated(struct balance *b, struct bytes member, struct credit *ret_credit)
{
    if (!entry_parse(member, ret_credit) || is_in_history(b, *ret_credit, ret_credit->kind) ||
        is_in_history(b, *ret_credit, "revoke"))
        return false;
    ret_credit->hash = request_key_hash(ret_credit->request);
    return true;
}

struct summing {
    struct balance *balance;
    void (*visit)(struct summing *s, const struct credit *entry); /* may be NULL */
    struct revoked_sums *taken;                                   /* by revocations, for recount_credit */
    decimal sum;
};

static void sum_entry(void *context, struct member_value member)
{
    struct summing *s = context;
    struct credit entry;
    if (!entry_parse(member.name, &entry))
        run_refuse_stored(s->balance->run, s->balance->name, PART_ENTRIES, member.name, "an amount");
    if (s->visit) s->visit(s, &entry);
    s->sum += entry.amount;
}

/* Returns the sum of the entries with these ranks. */
static decimal sum_entries(struct summing s, uint32_t first, uint32_t count)
{
    const struct sorted_range range = { RANGE_BY_RANK, .low.rank = first, .high.rank = (int64_t)first + count - 1 };
    if (count > 0) run_visit(s.balance->run, key_of(s.balance, PART_ENTRIES), &range, sum_entry, &s);
    return s.sum;
}

static decimal sum_holds(struct balance *b, uint32_t first, uint32_t count)
{
    return hold_sums_total(b->run, b->name, first, count);
}

static struct bytes name_entry(struct balance *b, const char *sign, decimal amount, struct bytes request)
{
    struct buffer *text = run_text(b->run);
    buffer_text(text, sign);
    buffer_text(text, word_of_amount(amount).text);
    word_add(text, request);
    return buffer_view(text);
}

/* --- Holds --- */

static void load_holds(struct balance *b, struct bytes cache, int64_t version)
{
    const struct budget_run *r = b->run;
    int64_t cached_version, entries;
    b->is_cache_current = word_take_integer(&cache, &cached_version) && cached_version == version;
    if (b->holds_count > 0)
        b->ended_count = run_count_scores(b->run, key_of(b, PART_ENTRIES), -INFINITY, (double)r->now_ms, NULL);
    const uint32_t open = balance_open_holds(b);
    if (open <= greater(UNCACHED_HOLDS_MAX, b->ended_count)) {
        b->held = sum_holds(b, b->ended_count, open);
        return;
    }
    b->has_holds_sum = true;
    /* A reader could not store a new sum, so it does not let the old one expire. */
    const bool is_cached = b->is_cache_current && word_take_integer(&cache, &entries) &&
                           entries == (int64_t)b->holds_count + b->credits_count &&
                           word_take_integer(&cache, &b->summed_ms) && word_take_amount(&cache, &b->holds_sum) &&
                           (!r->writes || (b->summed_ms > r->now_ms - (int64_t)b->holds_count * CACHE_MS_PER_HOLD &&
                                           b->summed_ms < r->now_ms + (int64_t)b->holds_count * CACHE_MS_PER_HOLD));
    if (!is_cached) {
        b->holds_sum = sum_holds(b, 0, b->holds_count);
        b->summed_ms = r->now_ms;
        b->has_new_entries = true;
    }
    b->held = b->holds_sum - sum_holds(b, 0, b->ended_count);
}

static struct member_value find_hold(struct balance *b, struct hold hold)
{
    struct member_value member =
        run_find_member(b->run, key_of(b, PART_ENTRIES), name_entry(b, "", hold.amount, hold.request));
    member.exists &= member.score < INFINITY;
    return member;
}

uint32_t balance_open_holds(const struct balance *b)
{
    return b->holds_count - b->ended_count;
}

bool balance_is_held(struct balance *b, struct hold hold)
{
    const struct member_value member = find_hold(b, hold);
    return member.exists && member.score > (double)b->run->now_ms;
}

/* Counts a hold with this end once more or once less. */
static void count_hold(struct balance *b, decimal amount, double end_ms, int sign)
{
    const bool has_ended = end_ms <= (double)b->run->now_ms;
    b->holds_count += (uint32_t)sign;
    b->holds_sum += sign * amount;
    b->ended_count += has_ended ? (uint32_t)sign : 0;
    b->held += has_ended ? 0 : sign * amount;
}

/* Returns whether the hold was open before. */
static bool write_hold(struct balance *b, struct hold hold, double end_ms)
{
    const struct member_value old = find_hold(b, hold);
    const struct member_write write = { .kind = CHANGE_SET, .direction = SCORE_ONLY_UP };
    (void)run_write_member(b->run, key_of(b, PART_ENTRIES), write, old.name, end_ms);
    if (old.exists) count_hold(b, hold.amount, old.score, -1);
    count_hold(b, hold.amount, end_ms, 1);
    b->has_new_entries |= !old.exists;
    return old.exists && old.score > (double)b->run->now_ms;
}

/* Returns the member as it was. */
static struct member_value remove_hold(struct balance *b, struct hold hold)
{
    const struct member_value old = find_hold(b, hold);
    if (!old.exists) return old;
    (void)run_write_member(b->run, key_of(b, PART_ENTRIES), (struct member_write){ .kind = CHANGE_DELETE }, old.name,
                           0);
    count_hold(b, hold.amount, old.score, -1);
    b->has_new_entries = true;
    return old;
}

void balance_hold(struct balance *b, struct hold hold, int64_t end_ms)
{
    if (!write_hold(b, hold, (double)end_ms)) carried_holds_begin(&b->terms, hold.request, hold.amount);
}

void balance_replace_hold(struct balance *b, struct hold hold, decimal amount)
{
    const struct member_value old = remove_hold(b, hold);
    if (!old.exists || old.score <= (double)b->run->now_ms) return;
    REQUIRE(amount > hold.amount || b->run->err != ERR_OK);
    if (write_hold(b, (struct hold){ hold.request, amount }, old.score))
        carried_holds_count(&b->terms, hold.request, hold.amount, -1);
    else
        carried_holds_raise(&b->terms, hold.request, hold.amount, amount);
}

void balance_end_hold(struct balance *b, struct hold hold)
{
    const struct member_value old = remove_hold(b, hold);
    if (old.exists) carried_holds_end(&b->terms, hold.request, old.score > (double)b->run->now_ms ? hold.amount : 0);
}

static void sweep_holds(struct balance *b)
{
    const uint32_t count = (uint32_t)lesser(b->ended_count, SWEEP_HOLDS_MAX);
    /* Only a strict step can store that their carried credit has lapsed. */
    if (count == 0 || (b->terms.had_carry_overs && b->run->call->level != CONSISTENCY_STRICT)) return;
    if (b->has_holds_sum) b->holds_sum -= sum_holds(b, 0, count);
    carried_holds_sweep(&b->terms, count);
    run_remove_first(b->run, key_of(b, PART_ENTRIES), count);
    b->holds_count -= count;
    b->has_new_entries = true;
}

/* A new version invalidates the cache, also one that another node stores concurrently. */
static void store_holds(struct balance *b)
{
    struct budget_run *r = b->run;
    const bool may_be_cached = b->has_holds_sum || b->is_cache_current || r->call->level != CONSISTENCY_STRICT;
    if (r->err != ERR_OK || !b->has_new_entries || (b->exists && !may_be_cached)) return;
    const int64_t version = run_count_field(r, key_of(b, PART_SUMS), "version");
    if (!b->has_holds_sum) return;
    struct buffer *text = run_text(r);
    word_add_integer(text, version);
    word_add_integer(text, (int64_t)b->holds_count + b->credits_count);
    word_add_integer(text, b->summed_ms);
    word_add_amount(text, b->holds_sum);
    write_sum(b, "cache");
}

/* --- Costs --- */

static void load_cost(struct balance *b)
{
    struct budget_run *r = b->run;
    struct read_result spent = { 0 };
    struct decimal_text room;
    if (r->err != ERR_OK || !run_note(r, command_read(r->context, key_of(b, PART_SPENT), &spent, run_text(r)))) return;
    if (!spent.exists || !run_note(r, spent.type == KEY_COUNTER ? ERR_OK : ERR_WRONG_TYPE)) return;
    const struct bytes text = reading_bytes(&spent, &r->text, &room);
    if (decimal_parse(text, &b->cost) != ERR_OK) run_refuse_stored(b->run, b->name, PART_SPENT, text, "an amount");
    command_read_corrected(r->context, key_of(b, PART_SPENT), &b->cost);
}

static void add_once(struct balance *b, const struct change *change, struct request_id id)
{
    struct budget_run *r = b->run;
    struct changed changed = { 0 };
    if (r->err == ERR_OK)
        (void)run_note(r, command_apply_once(r->context, key_of(b, PART_SPENT), change, &id, &changed));
    if (changed.done && !changed.is_replay) b->cost += decimal_make(change->amount, change->fraction);
}

/* The bounds refuse this increment, but only after the node has made room for its id. */
void balance_require_id(struct balance *b, struct bytes request)
{
    const struct change probe = { CHANGE_ADD, .lower = INT64_MIN, .upper = INT64_MIN, .is_decimal = true };
    add_once(b, &probe, request_id_derive(request_id_of(request), 0));
}

bool balance_add_cost(struct balance *b, const struct step_ids *ids, decimal cost)
{
    struct request_id id = ids->request;
    bool is_first_id = true;
    for (; ids->skips_known && command_has_id(b->run->context, key_of(b, PART_SPENT), id); is_first_id = false)
        id = request_id_derive(id, 1);
    struct change change = { CHANGE_ADD, .lower = INT64_MIN, .upper = INT64_MAX, .step = ids->step, .forces_id = true };
    change_set_decimal(&change, cost);
    add_once(b, &change, id);
    b->has_new_entries |= !b->exists;
    return is_first_id;
}

void balance_add_imported_cost(struct balance *b, decimal cost)
{
    struct budget_run *r = b->run;
    struct change change = { CHANGE_ADD, .lower = INT64_MIN, .upper = INT64_MAX };
    change_set_decimal(&change, cost);
    if (r->err != ERR_OK ||
        !run_note(r, command_apply(r->context, key_of(b, PART_SPENT), &change, &(struct changed){ 0 })))
        return;
    b->cost += cost;
    credits_add_imported_cost(&b->terms.credits, cost);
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

bool balance_find_credit(struct balance *b, const char *kind, struct bytes request, struct credit *ret_credit)
{
    struct key_room room;
    struct buffer text = { 0 };
    *ret_credit = (struct credit){ kind, .request = request };
    struct field field = { .name = credit_field(ret_credit, &room) };
    (void)run_read_fields(b->run, key_of(b, PART_SUMS), &field, 1, &text);
    struct bytes words = field.text;
    const bool is_known = words.ptr != NULL;
    if (is_known && !word_take_amount(&words, &ret_credit->amount))
        run_refuse_stored(b->run, b->name, PART_SUMS, field.text, "an amount");
    ret_credit->hash = is_known ? request_key_hash(request) : 0;
    ret_credit->meters = usage_take_digest(&words);
    ret_credit->end_ms = words.len > 0;
    buffer_release(&text);
    return is_known;
}

bool balance_knows_credit(struct budget_run *r, struct bytes name, const char *kind, struct bytes request)
{
    return balance_find_credit(&(struct balance){ .run = r, .name = name }, kind, request, &(struct credit){ 0 });
}

bool balance_has_credit(struct balance *b, const struct credit *credit)
{
    struct credit known;
    if (!balance_find_credit(b, credit->kind, credit->request, &known)) return false;
    if (known.amount != credit->amount || (known.end_ms > 0) != (credit->end_ms > 0))
        (void)run_refuse(b->run, REFUSAL_ID_REUSED, "%.*s was used to %s %s%s, not %s%s", SHOWN(credit->request, 255),
                         credit->kind, word_of_amount(known.amount).text, ttl_words(&known),
                         word_of_amount(credit->amount).text, ttl_words(credit));
    usage_check_digest(b->run, credit->request, known.meters);
    return true;
}

static void store_credit_id(struct balance *b, const struct credit *credit, bool is_of_call)
{
    struct key_room room;
    word_add_amount(run_text(b->run), credit->amount);
    if (is_of_call) usage_add_digest(usage_digest(b->run->call), &b->run->text);
    buffer_text(&b->run->text, ttl_words(credit));
    run_write_field(b->run, key_of(b, PART_SUMS), credit_field(credit, &room), 0);
}

static void count_credit(struct balance *b, const struct credit *credit)
{
    *(strcmp(credit->kind, "refund") == 0 ? &b->refunds : &b->topups) += credit->amount;
    b->has_new_credit_sums = true;
}

/* Two regions that run one revocation may take different amounts. Only that which is stored with the id counts. */
static void recount_revocation(struct summing *s, const struct credit *entry, const struct credit *stored)
{
    struct balance *b = s->balance;
    struct buffer room = { 0 };
    struct credit topup;
    const struct revocation revocation = revocation_load(b->run, b->name, stored->hash, &room);
    if (entry->amount == stored->amount) {
        count_credit(b, entry);
        revoked_sums_add(s->taken, b->run, revocation.topup, -entry->amount);
    } else if (revocation.id.len == 0 && balance_find_credit(b, "topup", entry->request, &topup) &&
               topup.amount == entry->amount) {
        count_credit(b, entry); /* a negative top-up that was revoked */
    }
    buffer_release(&room);
}

/* Negative amounts sort before positive ones, so the revocations of a top-up have been counted by now. This also
 * stores the ids that the script of release 0.5.0 has left out. */
static void recount_credit(struct summing *s, const struct credit *entry)
{
    struct balance *b = s->balance;
    struct credit stored;
    if (entry->amount <= 0 && strcmp(entry->kind, "topup") == 0 &&
        balance_find_credit(b, "revoke", entry->request, &stored)) {
        recount_revocation(s, entry, &stored);
        return;
    }
    count_credit(b, entry);
    if (s->taken->count > 0 && entry->amount > 0) {
        const decimal taken = revoked_sums_get(s->taken, request_key_hash(entry->request));
        b->topups += taken - amount_within(taken, entry->amount);
    }
    if (b->run->writes && !balance_find_credit(b, entry->kind, entry->request, &stored))
        store_credit_id(b, entry, false);
}

static void load_credits(struct balance *b, struct bytes sums)
{
    int64_t count;
    decimal total, refunds;
    if (word_take_integer(&sums, &count) && count == b->credits_count && word_take_amount(&sums, &total) &&
        word_take_amount(&sums, &refunds)) {
        b->topups = total - refunds;
        b->refunds = refunds;
    } else {
        struct revoked_sums taken = { 0 };
        (void)sum_entries((struct summing){ b, recount_credit, &taken, 0 }, b->holds_count, b->credits_count);
        revoked_sums_release(&taken);
    }
}

static void set_cap_paid(struct balance *b, decimal paid, decimal forgiven)
{
    b->has_new_cap_paid |= paid != b->cap_paid || forgiven != b->cap_forgiven;
    b->cap_paid = paid;
    b->cap_forgiven = forgiven;
}

/* For a credit that does not expire. */
static void add_entry(struct balance *b, const struct credit *credit)
{
    const struct bytes entry =
        name_entry(b, strcmp(credit->kind, "refund") == 0 ? "+" : "", credit->amount, credit->request);
    const struct member_write write = { .kind = CHANGE_SET };
    if (run_write_member(b->run, key_of(b, PART_ENTRIES), write, entry, INFINITY).exists) return;
    const decimal lacking = strcmp(credit->kind, "topup") == 0 ? -credit->amount - balance_revocable(b) : 0;
    b->credits_count++;
    count_credit(b, credit);
    if (credit->is_to_topups)
        credits_refund_lasting(&b->terms.credits, amount_within(credit->amount, paid_without_forgiven(b)));
    if (lacking > 0) credits_deduct(&b->terms.credits, lacking);
    b->has_new_deduction |= lacking > 0;
}

void balance_add_credit(struct balance *b, const struct credit *credit)
{
    const decimal cap_paid = paid_by_cap(b);
    if (credit->end_ms == 0) add_entry(b, credit);
    store_credit_id(b, credit, true);
    terms_add_credit(&b->terms, credit);
    balance_divide(b);
    const decimal paid = lasting_paid(b);
    set_cap_paid(b, amount_within(cap_paid, paid), amount_within(b->cap_forgiven, paid));
    b->has_new_entries = true;
    if (credit->amount <= 0 || strcmp(credit->kind, "topup") != 0) return;
    word_add_amount(run_text(b->run), b->cost - b->refunds);
    write_sum(b, "topup_spent");
}

bool balance_spent_since_topup(const struct balance *b, decimal *ret_spent)
{
    struct buffer text = { 0 };
    struct field field = FIELD("topup_spent");
    decimal before = 0;
    (void)run_read_fields(b->run, run_key(b->run, b->name, PART_SUMS), &field, 1, &text);
    const bool is_known = word_take_amount(&field.text, &before);
    buffer_release(&text);
    *ret_spent = b->cost - b->refunds > before ? b->cost - b->refunds - before : 0;
    return is_known;
}

/* --- The cap --- */

void balance_set_cap(struct balance *b, decimal cap)
{
    cap = effective_cap(b, cap);
    if (cap == b->cap) return;
    b->cap = cap;
    balance_divide(b);
    b->has_new_cap = b->terms.have_changed = true;
}

void balance_limit_cap_use(struct balance *b, decimal limit)
{
    set_cap_paid(b, amount_within(b->cap_paid, limit), amount_within(b->cap_forgiven, limit));
}

void balance_prepare_allowance(struct balance *b)
{
    if (!credits_current_period(&b->terms.credits)) set_cap_paid(b, b->cap_paid, paid_by_cap(b));
    b->has_new_entries |= !b->exists;
}

/* The field is "PAID [FORGIVEN]". Release 0.8.0 stores only the first, and forgives all that the cap has paid. */
static void load_cap_paid(struct balance *b, struct bytes field)
{
    if (!word_take_amount(&field, &b->cap_paid)) b->cap_paid = 0;
    b->has_stored_forgiven = word_take_amount(&field, &b->cap_forgiven);
    if (!b->has_stored_forgiven) b->cap_forgiven = b->terms.exist ? paid_by_cap(b) : 0;
}

static void store_cap_paid(struct balance *b)
{
    const bool has_terms = b->terms.exist || b->terms.credits.carried.items.len > 0;
    const bool lacks_forgiven = has_terms && b->cap > 0 && !b->has_stored_forgiven;
    if (!b->has_new_cap_paid && !(lacks_forgiven && b->run->call->level == CONSISTENCY_STRICT)) return;
    word_add_amount(run_text(b->run), b->cap_paid);
    if (has_terms) word_add_amount(&b->run->text, b->cap_forgiven);
    write_sum(b, "cap_paid");
}

/* --- The balance --- */

void balance_create(struct balance *b)
{
    b->has_new_entries = b->run->has_written = true;
}

/* A step must not find out after its first write. */
static void check_history(struct balance *b)
{
    struct budget_run *r = b->run;
    struct read_result history;
    if (r->err == ERR_OK && run_note(r, command_peek(r->context, key_of(b, PART_HISTORY), &history)) && history.exists)
        (void)run_note(r, history.type == KEY_SORTED_SET ? ERR_OK : ERR_WRONG_TYPE);
}

void balance_open(struct balance *b, struct budget_run *r, struct bytes name)
{
    *b = (struct balance){ .run = r, .name = name, .terms = { .run = r, .name = name } };
    struct field sums[SUMS] = { FIELD("version"),  FIELD("cache"),    FIELD("credits"), FIELD("cap"),
                                FIELD("cap_paid"), FIELD("deducted"), FIELD("terms") };
    struct buffer text = { 0 };
    int64_t version = 0, entries = 0;
    load_cost(b);
    (void)run_read_fields(r, key_of(b, PART_SUMS), sums, SUMS, &text);
    b->exists = sums[SUM_VERSION].text.ptr || sums[SUM_CAP].text.ptr;
    import_marker_check_version(r, name, sums[SUM_VERSION].text);
    if (sums[SUM_VERSION].text.ptr && bytes_to_int64(sums[SUM_VERSION].text, &version) != ERR_OK)
        run_refuse_stored(b->run, b->name, PART_SUMS, sums[SUM_VERSION].text, "a version");
    if (sums[SUM_CAP].text.ptr && decimal_parse(sums[SUM_CAP].text, &b->cap) != ERR_OK)
        run_refuse_stored(b->run, b->name, PART_SUMS, sums[SUM_CAP].text, "an amount");
    if (sums[SUM_DEDUCTED].text.ptr && decimal_parse(sums[SUM_DEDUCTED].text, &b->terms.credits.deducted) != ERR_OK)
        run_refuse_stored(b->run, b->name, PART_SUMS, sums[SUM_DEDUCTED].text, "an amount");
    b->credits_count = run_count_scores(r, key_of(b, PART_ENTRIES), INFINITY, INFINITY, &entries);
    b->holds_count = (uint32_t)entries - b->credits_count;
    if (r->writes) check_history(b);
    load_credits(b, sums[SUM_CREDITS].text);
    load_holds(b, sums[SUM_CACHE].text, version);
    terms_load(&b->terms, sums[SUM_TERMS].text, b->cost - b->refunds, balance_lasting_credit(b), b->held);
    load_cap_paid(b, sums[SUM_CAP_PAID].text);
    r->has_written = false; /* a repair of the keys is not an effect of the step */
    buffer_release(&text);
}

/* A new budget takes over the keys that have its names. A TTL that a client has given one would erase a part of it. */
static void remove_ttls(struct balance *b)
{
    static const struct change persist = { CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST, .any_type = true };
    struct budget_run *r = b->run;
    for (enum budget_part part = 0; part < PART_ENDED && r->err == ERR_OK; part++) {
        struct read_result key;
        if (run_note(r, command_peek(r->context, key_of(b, part), &key)) && key.exists && key.expires_ms > 0)
            (void)run_note(r, command_apply(r->context, key_of(b, part), &persist, &(struct changed){ 0 }));
    }
}

void balance_close(struct balance *b)
{
    struct budget_run *r = b->run;
    assert_invariants(b);
    if (r->has_written && !b->exists && (b->has_new_entries || b->has_new_cap)) remove_ttls(b);
    if (r->has_written && b->has_new_cap) {
        word_add_amount(run_text(r), b->cap);
        write_sum(b, "cap");
    }
    if (r->has_written && b->has_new_deduction) {
        word_add_amount(run_text(r), b->terms.credits.deducted);
        write_sum(b, "deducted");
    }
    if (r->has_written && r->err == ERR_OK) {
        store_cap_paid(b);
        sweep_holds(b);
        store_holds(b);
    }
    if (r->has_written && b->has_new_credit_sums) {
        word_add_integer(run_text(r), b->credits_count);
        word_add_amount(&r->text, b->topups + b->refunds);
        word_add_amount(&r->text, b->refunds);
        write_sum(b, "credits");
    }
    terms_close(&b->terms);
}
