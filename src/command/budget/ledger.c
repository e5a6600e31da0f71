/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/ledger.h"

#include <math.h>

#define UNCACHED_HOLDS_MAX 64u /* adding these up costs less than replicating their sum */
#define CACHE_MS_PER_HOLD 10   /* the cached sum expires, in case it was built halfway through a merge */
#define SWEEP_HOLDS_MAX 1024u  /* in one step */

enum { SUM_VERSION, SUM_CACHE, SUM_CREDITS, SUM_CAP, SUM_TERMS, SUMS };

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

static void divide(struct ledger *l)
{
    credits_divide(&l->terms.credits, l->cost - l->refunds, lasting_credit(l));
}

decimal ledger_available(const struct ledger *l, decimal cap)
{
    return credits_balance(&l->terms.credits, l->topups + cap) - l->held;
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

static void sum_entry(void *context, struct scored_member member)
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
    const uint32_t open = l->holds_count - l->ended_count;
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

static struct scored_member find_hold(struct ledger *l, struct hold hold)
{
    struct scored_member member =
        run_find_member(l->run, key_of(l, PART_ENTRIES), name_entry(l, "", hold.amount, hold.request));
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
    if (l->has_holds_sum) l->holds_sum -= sum_holds(l, 0, count);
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
        (void)sum_entries((struct summing){ l, recount_credit, 0 }, l->holds_count, l->credits_count);
    }
}

void ledger_add_credit(struct ledger *l, const struct credit *credit)
{
    if (credit->end_ms == 0) {
        const struct bytes entry =
            name_entry(l, strcmp(credit->kind, "refund") == 0 ? "+" : "", credit->amount, credit->request);
        const struct score_write write = { .kind = CHANGE_SET };
        const bool is_new = !run_write_member(l->run, key_of(l, PART_ENTRIES), write, entry, INFINITY).exists;
        l->credits_count += is_new;
        if (is_new) count_credit(l, credit);
    }
    store_credit_id(l, credit);
    terms_add_credit(&l->terms, credit);
    divide(l);
    l->has_new_entries = true;
}

void ledger_set_cap(struct ledger *l, decimal cap)
{
    if (cap == l->cap) return;
    l->cap = cap;
    divide(l);
    l->has_new_cap = l->terms.have_changed = true;
}

void ledger_set_allowance(struct ledger *l, const struct allowance *a)
{
    terms_set_allowance(&l->terms, a);
    divide(l);
    l->has_new_entries |= !l->exists;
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
    *l = (struct ledger){ .run = r, .name = name, .terms = { .run = r, .name = name } };
    struct field sums[SUMS] = { FIELD("version"), FIELD("cache"), FIELD("credits"), FIELD("cap"), FIELD("terms") };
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
    terms_load(&l->terms, sums[SUM_TERMS].text, l->cost - l->refunds, lasting_credit(l));
    r->has_written = false; /* a repair of the keys is not an effect of the step */
    buffer_release(&text);
}

void ledger_close(struct ledger *l)
{
    struct budget_run *r = l->run;
    if (r->has_written && l->has_new_cap) {
        word_add_amount(run_text(r), l->cap);
        write_sum(l, "cap");
    }
    if (r->has_written && r->err == ERR_OK) {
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
