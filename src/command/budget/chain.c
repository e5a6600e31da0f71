/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/chain.h"

#include "base/random.h"
#include "command/budget/timeline.h"
#include "command/ledger/queue.h"
#include "command/meter/calendar.h"

/* A row that is further ahead was dated by a wrong clock, which must not date the later rows too. */
#define AHEAD_MS_MAX (5 * (int64_t)MINUTE_MS)

static struct budget_run *run_of(const struct chain *chain)
{
    return chain->balance->run;
}

static bool is_writable(const struct chain *chain)
{
    return chain->balance && run_of(chain)->err == ERR_OK;
}

static bool is_queue_full(const struct budget_run *r)
{
    const struct queue_size size = queue_read_size(r->context);
    return size.rows >= size.rows_max;
}

void chain_require_room(struct budget_run *r)
{
    if (r->ledger.is_enabled && r->ledger.when_full == WHEN_FULL_REFUSE && is_queue_full(r))
        (void)run_refuse(r, REFUSAL_LEDGER_FULL,
                         "the ledger is full, and refuses new charges and holds; run quipu ledger export");
}

/* --- Adding a row --- */

static void add_detail(struct chain *chain, const char *name, struct bytes value)
{
    if (value.len > 0) ledger_pair_add(&chain->detail, bytes_of_text(name), value);
}

static void add_time_detail(struct chain *chain, const char *name, int64_t ms)
{
    if (ms > 0 && ms < (int64_t)METER_TIME_MAX) add_detail(chain, name, bytes_of_text(calendar_format(ms, 0).text));
}

static uint64_t draw_chain(const struct budget_run *r)
{
    const uint64_t first = CHAIN_PROVISIONAL + 1;
    return r->writes ? first + random_below(r->context->service->random, UINT64_MAX - first) : CHAIN_PROVISIONAL;
}

/* No row is older than the ledger, even by a clock that is slightly behind. */
static void begin_root(struct chain *chain)
{
    const struct budget_run *r = run_of(chain);
    char digits[INT128_TEXT_BYTES];
    add_detail(chain, "since", bytes_of_text(int128_text(r->ledger.since_ms, digits)));
    if (r->ledger.since_ms > chain->heads.latest.at_ms && r->ledger.since_ms <= r->now_ms + AHEAD_MS_MAX)
        chain->heads.latest.at_ms = r->ledger.since_ms;
}

static void begin_chain(struct chain *chain, struct ledger_row *first)
{
    struct heads *heads = &chain->heads;
    first->parent = heads->latest.position;
    if (first->parent.chain == CHAIN_NONE) begin_root(chain);
    add_detail(chain, "merged", buffer_view(&heads->merged));
    buffer_clear(&heads->merged);
    heads->latest.position.chain = draw_chain(run_of(chain));
    heads->succession = SUCCESSION_SAME_CHAIN;
    chain->is_new = true;
}

/* Rule (5). Once a change without a row has followed the summarized costs, what they had left is unknown. */
static bool lists_topups(const struct chain *chain, const struct ledger_row *row, bool is_first)
{
    const bool is_summary = row->type == LEDGER_UNLISTED && row->has_amount;
    if (is_summary) return chain->is_summary_current;
    return row->type == LEDGER_UNLISTED || chain->must_list || (is_first && !chain->only_continues);
}

/* Rule (1). The row takes the chain's detail. */
static void append(struct chain *chain, struct ledger_row row, struct row_cause cause)
{
    struct budget_run *r = run_of(chain);
    struct chain_head *head = &chain->heads.latest;
    const bool is_first = chain->heads.succession != SUCCESSION_SAME_CHAIN || head->is_deleted;
    if (is_first) begin_chain(chain, &row);
    const bool lists_all = lists_topups(chain, &row, is_first);
    payers_describe(chain->payers, &row, cause, lists_all, &chain->detail);
    chain->must_list &= !lists_all;
    head->position.seq++;
    head->at_ms = row.at_ms > head->at_ms ? row.at_ms : head->at_ms;
    head->balance += row.change;
    head->purchased = row.purchased;
    head->has_purchased = true;
    head->is_deleted = row.type == LEDGER_DELETE;
    row.position = head->position;
    row.at_ms = head->at_ms;
    row.balance = head->balance;
    row.db = r->context->db;
    row.budget = chain->balance->name;
    row.detail = buffer_view(&chain->detail);
    if (run_note(r, buffer_end(&chain->detail))) ledger_row_encode(&row, run_text(r));
    if (run_note(r, buffer_end(&r->text))) buffer_string(&chain->rows, buffer_view(&r->text));
    buffer_clear(&chain->detail);
    chain->has_changed = true;
}

/* Call it before the detail of any other row. */
static void list_summarized_costs(struct chain *chain)
{
    const struct unlisted_costs costs = chain->heads.latest.costs;
    char digits[INT128_TEXT_BYTES];
    if (costs.count == 0) return;
    chain->heads.latest.costs = (struct unlisted_costs){ 0 };
    add_detail(chain, "costs", bytes_of_text(int128_text(costs.count, digits)));
    append(chain,
           (struct ledger_row){ .type = LEDGER_UNLISTED,
                                .at_ms = costs.latest_ms,
                                .has_amount = true,
                                .amount = costs.sum,
                                .change = -costs.sum,
                                .purchased = costs.purchased },
           (struct row_cause){ 0 });
}

/* A row of the present, without a change. */
static struct ledger_row begin_row(struct chain *chain, enum ledger_type type)
{
    list_summarized_costs(chain);
    return (struct ledger_row){ .type = type,
                                .at_ms = run_of(chain)->now_ms,
                                .purchased = balance_purchased(chain->balance) };
}

/* By how much the budget's credit exceeds what the chain explains. */
static decimal unexplained(const struct chain *chain)
{
    const struct chain_head *head = &chain->heads.latest;
    return balance_credit(chain->balance) - (head->balance - head->costs.sum);
}

static void add_difference(struct chain *chain, int64_t at_ms, decimal change)
{
    struct ledger_row row = begin_row(chain, LEDGER_UNLISTED);
    row.at_ms = at_ms;
    row.change = change;
    payers_skip(chain->payers);
    append(chain, row, (struct row_cause){ 0 });
}

static void add_deletion(struct chain *chain, struct bytes user_name)
{
    struct ledger_row row = begin_row(chain, LEDGER_DELETE);
    row.change = -chain->heads.latest.balance;
    row.purchased = 0;
    row.user_name = user_name;
    append(chain, row, (struct row_cause){ 0 });
}

/* --- The rows that are due --- */

static void add_event(struct chain *chain, const struct credit_event *event, struct row_cause cause)
{
    static const char *const sources[] = {
        [EVENT_ALLOWANCE_EXPIRY] = "allowance", [EVENT_TOPUP_EXPIRY] = "topup", [EVENT_CARRIED_EXPIRY] = "carried"
    };
    const bool is_renewal = event->kind == EVENT_RENEWAL;
    struct ledger_row row = begin_row(chain, is_renewal ? LEDGER_RENEWAL : LEDGER_EXPIRY);
    struct key_room room;
    row.at_ms = event->at_ms;
    row.change = event->change;
    row.has_amount = is_renewal;
    row.amount = is_renewal ? event->change : 0;
    if (event->kind == EVENT_TOPUP_EXPIRY) row.id = payers_find_id(chain->payers, event->grant, &room);
    if (!is_renewal) add_detail(chain, "of", bytes_of_text(sources[event->kind]));
    append(chain, row, cause);
}

/* FLUSHDB, or a `delete` below `strict`, has removed its keys. */
static bool has_vanished(const struct chain *chain)
{
    const struct chain_head *head = &chain->heads.latest;
    return head->position.chain != CHAIN_NONE && !head->is_deleted && !balance_has_contents(chain->balance);
}

/* Changes without a row can cancel out in the balance, such as a top-up and a cost of the same amount. */
static bool may_have_missed_topups(const struct chain *chain)
{
    const struct chain_head *head = &chain->heads.latest;
    const decimal purchased = head->costs.count > 0 ? head->costs.purchased : head->purchased;
    return head->at_ms < run_of(chain)->ledger.enabled_ms || purchased != balance_purchased(chain->balance);
}

/* Rule (2). The terms divide an unknown cost before they end any credit, so the difference comes first. */
static void add_due_rows(struct chain *chain)
{
    const struct budget_run *r = run_of(chain);
    timeline_follow_holds(chain->balance);
    const struct buffer *list = &chain->balance->terms.events;
    const struct credit_event *events = (const void *)list->ptr;
    const size_t count = list->len / sizeof *events;
    const bool is_opening = !chain->heads.exist;
    const int64_t opening_ms = r->ledger.enabled_ms < r->now_ms ? r->ledger.enabled_ms : r->now_ms;
    size_t first = 0;
    while (is_opening && first < count && events[first].at_ms < opening_ms) first++;
    payers_begin(chain->payers, first < count ? &events[first] : NULL, count - first);
    chain->must_list = may_have_missed_topups(chain);
    if (has_vanished(chain)) add_deletion(chain, bytes_of(NULL, 0));
    decimal difference = unexplained(chain);
    for (size_t i = first; i < count; i++) difference -= events[i].change;
    if (difference != 0)
        add_difference(chain, is_opening ? opening_ms : first < count ? events[first].at_ms : r->now_ms, difference);
    if (chain->heads.latest.costs.purchased != balance_purchased(chain->balance)) list_summarized_costs(chain);
    chain->is_summary_current = true;
    for (size_t i = first; i < count; i++) add_event(chain, &events[i], (struct row_cause){ .event = &events[i] });
    REQUIRE(unexplained(chain) == 0);
}

/* False if the run has no ledger, or has failed. */
static bool read_heads(struct chain *chain, struct balance *b)
{
    struct budget_run *r = b->run;
    struct heads *heads = &chain->heads;
    *chain = (struct chain){ .balance = r->ledger.is_enabled ? b : NULL };
    if (!is_writable(chain) || !run_note(r, heads_read(r->context, b->name, heads))) return false;
    const bool is_ahead = heads->latest.at_ms > r->now_ms + AHEAD_MS_MAX;
    if (is_ahead) heads->latest.at_ms = 0;
    chain->only_continues =
        heads->succession == SUCCESSION_SAME_CHAIN && !is_ahead && !r->writes && !heads->latest.is_deleted;
    if (heads->succession == SUCCESSION_SAME_CHAIN && (is_ahead || !r->writes))
        heads->succession = SUCCESSION_NEW_CHAIN;
    chain->payers = payers_new(b);
    return chain->payers != NULL;
}

void chain_open(struct chain *chain, struct balance *b)
{
    if (!read_heads(chain, b)) return;
    chain->has_carried = b->terms.credits.carried.items.len > 0;
    add_due_rows(chain);
    /* Their row lists the top-ups, which this step may change. */
    if (!budget_step_only_spends(b->run->call->step)) list_summarized_costs(chain);
}

struct chain_preview chain_preview(struct chain *chain, struct balance *b)
{
    REQUIRE(!b->run->writes);
    if (!read_heads(chain, b)) return (struct chain_preview){ 0 };
    const bool is_strict = b->run->call->level == CONSISTENCY_STRICT;
    const struct chain_preview preview = { chain->heads.latest,
                                           is_strict && chain->heads.succession == SUCCESSION_RESET };
    add_due_rows(chain);
    list_summarized_costs(chain);
    if (preview.is_reset && !chain->has_changed) add_difference(chain, b->run->now_ms, 0);
    (void)run_note(b->run, buffer_end(&chain->rows));
    return preview;
}

/* --- The rows of steps --- */

static struct bytes user_name_of(const struct budget_run *r)
{
    const struct user *user = r->context->user;
    return bytes_of_text(user && user->name ? user->name : "");
}

/* Its change is all that the chain does not explain yet. */
static struct ledger_row begin_step_row(struct chain *chain, enum ledger_type type)
{
    const struct budget_call *call = run_of(chain)->call;
    struct ledger_row row = begin_row(chain, type);
    row.change = unexplained(chain);
    row.user_name = user_name_of(run_of(chain));
    row.id = call->arguments[ARGUMENT_ID];
    if (!bytes_equal(chain->balance->name, call->budgets[0].name))
        add_detail(chain, "first_budget", call->budgets[0].name);
    return row;
}

static void append_with_meters(struct chain *chain, struct ledger_row row, const struct credit *credit)
{
    const struct budget_call *call = run_of(chain)->call;
    struct buffer meters = { 0 };
    for (const struct named_meter *m = call->meters; m < call->meters + call->meters_count; m++)
        ledger_pair_add(&meters, m->name, bytes_of_text(word_of_amount(m->amount).text));
    row.meters = buffer_view(&meters);
    if (run_note(run_of(chain), buffer_end(&meters)))
        append(chain, row, (struct row_cause){ .is_step = true, .credit = credit });
    buffer_release(&meters);
}

/* The costs of one UTC day share a row, so that they stay in their month. */
static void summarize_cost(struct chain *chain)
{
    const struct budget_run *r = run_of(chain);
    struct unlisted_costs *costs = &chain->heads.latest.costs;
    if (costs->latest_ms / (int64_t)DAY_MS != r->now_ms / (int64_t)DAY_MS) list_summarized_costs(chain);
    *costs = (struct unlisted_costs){ costs->count + 1, r->now_ms, costs->sum + r->call->amount,
                                      balance_purchased(chain->balance) };
    payers_skip(chain->payers);
    chain->has_changed = true;
    stats_add(r->context->service->stats, STAT_ledger_unlisted_costs, 1);
}

void chain_add_cost(struct chain *chain)
{
    if (!is_writable(chain)) return;
    const struct budget_run *r = run_of(chain);
    const bool needs_row = chain->heads.succession != SUCCESSION_SAME_CHAIN || chain->heads.latest.is_deleted;
    if (!needs_row && r->ledger.when_full == WHEN_FULL_SUMMARIZE && is_queue_full(r)) {
        summarize_cost(chain);
        return;
    }
    const bool is_charge = budget_action_of(r->call->step) == BUDGET_CHARGE;
    struct ledger_row row = begin_step_row(chain, is_charge ? LEDGER_CHARGE : LEDGER_SETTLE);
    row.has_amount = true;
    row.amount = r->call->amount;
    row.change = -row.amount;
    append_with_meters(chain, row, NULL);
}

void chain_add_credit(struct chain *chain, enum ledger_type type, const struct credit *credit)
{
    if (!is_writable(chain)) return;
    const struct budget_call *call = run_of(chain)->call;
    struct ledger_row row = begin_step_row(chain, type);
    if (row.id.len == 0) /* an import names its top-ups itself */
        row.id = bytes_after(credit->request, chain->balance->name.len + strlen(REQUEST_INFIX));
    row.has_amount = type != LEDGER_REVOKE || call->arguments[ARGUMENT_AMOUNT].ptr;
    row.amount = type == LEDGER_REVOKE ? call->amount : credit->amount;
    add_detail(chain, "revoke_id", call->arguments[ARGUMENT_REVOKE_ID]);
    if (type == LEDGER_TOPUP) add_time_detail(chain, "expires_at", credit->end_ms);
    if (credit->is_to_topups) add_detail(chain, "to", bytes_of_text("topups"));
    append_with_meters(chain, row, credit);
}

void chain_add_plan(struct chain *chain)
{
    if (!is_writable(chain) || !chain->balance->has_new_plan) return;
    const struct budget_call *call = run_of(chain)->call;
    const struct plan *plan = &chain->balance->terms.plan;
    const struct ledger_row row = begin_step_row(chain, LEDGER_PLAN);
    for (enum budget_argument i = ARGUMENT_ALLOWANCE; i <= ARGUMENT_AS_OF; i++) {
        if (!call->arguments[i].ptr) continue;
        add_detail(chain, budget_argument_names[i],
                   budget_argument_is_flag(i) ? bytes_of_text("true") : call->arguments[i]);
    }
    if (plan->stage == PLAN_SCHEDULED) add_time_detail(chain, "scheduled_for", plan->switch_ms);
    append(chain, row, (struct row_cause){ .is_step = true });
}

void chain_add_unlisted(struct chain *chain)
{
    if (is_writable(chain) && unexplained(chain) != 0) add_difference(chain, run_of(chain)->now_ms, unexplained(chain));
}

/* --- Storing --- */

static void store(struct chain *chain)
{
    struct budget_run *r = run_of(chain);
    const int64_t latest_ms = chain->heads.latest.at_ms, written_ms = latest_ms > r->now_ms ? latest_ms : r->now_ms;
    if (!chain->has_changed || !run_note(r, buffer_end(&chain->rows))) return;
    for (struct reader rows = reader_of(buffer_view(&chain->rows)); reader_left(&rows) > 0 && r->err == ERR_OK;)
        (void)run_note(r, queue_add(r->context, reader_string(&rows, SIZE_MAX), written_ms));
    if (r->err == ERR_OK) (void)run_note(r, heads_write(r->context, chain->balance->name, &chain->heads));
}

/* A budget that has only holds gets a head without a row, so that a later difference is not taken for an opening
 * balance. */
static void note_first_hold(struct chain *chain)
{
    if (chain->heads.exist || chain->has_changed || chain->balance->held == 0) return;
    chain->heads.latest.at_ms = run_of(chain)->now_ms;
    chain->has_changed = true;
}

void chain_release(struct chain *chain)
{
    buffer_release(&chain->heads.merged);
    buffer_release(&chain->rows);
    buffer_release(&chain->detail);
    payers_free(chain->payers);
}

/* Carried credit lapses when its hold ends, or gets smaller. */
void chain_close(struct chain *chain)
{
    if (is_writable(chain) && run_of(chain)->has_written) {
        const struct credit_event lapse = { EVENT_CARRIED_EXPIRY, run_of(chain)->now_ms, .change = unexplained(chain) };
        if (lapse.change < 0 && chain->has_carried) add_event(chain, &lapse, (struct row_cause){ .is_step = true });
        chain_add_unlisted(chain);
        if (chain->is_new && chain->heads.latest.at_ms < run_of(chain)->now_ms) /* rule (4) */
            add_difference(chain, run_of(chain)->now_ms, 0);
        REQUIRE(unexplained(chain) == 0);
        note_first_hold(chain);
        store(chain);
    }
    if (is_writable(chain)) payers_end(chain->payers);
    chain_release(chain);
}

void chain_end(struct budget_run *r, struct bytes name, bool is_repeat)
{
    if (!r->ledger.is_enabled || r->err != ERR_OK) return;
    struct balance b = { .run = r, .name = name };
    struct chain chain;
    const struct chain_head *head = &chain.heads.latest;
    if (read_heads(&chain, &b) && !(is_repeat && head->is_deleted)) {
        balance_open(&b, r, name);
        const bool exists = r->err == ERR_OK && balance_has_contents(&b);
        if (exists) add_due_rows(&chain);
        if (exists) list_summarized_costs(&chain);
        r->has_written = false; /* nothing of the balance is stored */
        balance_close(&b);
        if (run_has_met_damage(r)) r->err = ERR_OK;
        const bool has_open_chain = head->position.chain != CHAIN_NONE && !head->is_deleted;
        if (exists || has_open_chain) add_deletion(&chain, user_name_of(r));
        store(&chain);
    }
    chain_release(&chain);
}
