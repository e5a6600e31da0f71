/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/subscriptions.h"

#include "command/meter/calendar.h"
#include "keyspace/meter/bucket.h"
#include "sim/budgets/customer.h"
#include "sim/budgets/homes.h"
#include "sim/ledger/consumer.h"
#include "sim/ledger/statement.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define CUSTOMERS 3u /* the last one's handler sends no as_of */
#define RUN_MS (520 * (int64_t)DAY_MS)
#define IDLE_MONTHS 4u
#define PIPELINED_MAX 2u
#define FAILOVER_EVENTS 3u
#define RECONNECT_MS 5000u
#define CONVERGE_MS_MAX 60000u

enum task_kind {
    TASK_CHANGE, /* of the subscription */
    TASK_RENEWAL,
    TASK_PAYMENT, /* a purchase or a refund */
    TASK_VISIT,
    TASK_FAILOVER,
    WEBHOOK_EVENT,
    WEBHOOK_NEXT_PLAN, /* the second call of a handler that has stalled */
    WEBHOOK_PURCHASE,
    WEBHOOK_CHARGEBACK,
    WEBHOOK_REFUND,
};

struct task {
    enum task_kind kind;
    struct account *account;
    int64_t due_ms; /* by the provider's clock, like all times here */
    struct subscription_event event;
    uint32_t id, count; /* a purchase has that many items, with consecutive ids */
    int64_t amount;
    bool is_to_topups;
    bool is_repeated; /* a webhook that has been handled before, or a visit that recurs */
};

struct run {
    struct retrying_client client;
    struct account {
        struct customer customer;
        int64_t lead_ms;    /* of the provider's clock */
        int64_t refundable; /* the costs, less all refunds that have been granted */
    } accounts[CUSTOMERS];
    struct task *tasks;
    uint32_t tasks_count, tasks_cap, ids;
};

/* --- Tasks --- */

static int64_t now_ms(const struct run *r, const struct account *a)
{
    return retrying_client_now_ms(&r->client) + a->lead_ms;
}

static bool occurs(const struct run *r, uint32_t one_in)
{
    return sim_random(r->client.sim, one_in - 1) == 0;
}

static void add_task(struct run *r, struct task task, int64_t due_ms)
{
    task.due_ms = due_ms;
    r->tasks = sim_grow(r->tasks, &r->tasks_cap, r->tasks_count, sizeof *r->tasks);
    r->tasks[r->tasks_count++] = task;
}

static void add_within(struct run *r, struct task task, uint64_t max_ms)
{
    const int64_t first_ms = now_ms(r, task.account) > task.event.at_ms ? now_ms(r, task.account) : task.event.at_ms;
    add_task(r, task, first_ms + provider_draw_ms(r->client.sim, max_ms));
}

/* Within seconds, or up to the three days for which a provider retries. */
static void add_soon(struct run *r, struct task task)
{
    static const uint64_t delays_ms[] = { 2000, 30000, HOUR_MS, 3 * DAY_MS };
    add_within(r, task, delays_ms[sim_random(r->client.sim, 3)]);
}

/* A webhook may come again soon, or when somebody resends it weeks later. */
static void maybe_repeat(struct run *r, struct task webhook)
{
    webhook.is_repeated = true;
    if (occurs(r, 3)) add_soon(r, webhook);
    if (occurs(r, 6)) add_within(r, webhook, 45 * DAY_MS);
}

static struct task take_next(struct run *r)
{
    uint32_t next = 0;
    for (uint32_t i = 1; i < r->tasks_count; i++) {
        const struct task *t = &r->tasks[i], *best = &r->tasks[next];
        if (t->due_ms - t->account->lead_ms < best->due_ms - best->account->lead_ms) next = i;
    }
    const struct task task = r->tasks[next];
    r->tasks[next] = r->tasks[--r->tasks_count];
    return task;
}

/* --- The provider --- */

static void publish_event(struct run *r, struct account *a)
{
    const struct subscription_event *e = &a->customer.provider.latest;
    customer_note_event(&a->customer);
    add_soon(r, (struct task){ WEBHOOK_EVENT, a, .event = *e });
    add_task(r, (struct task){ TASK_RENEWAL, .account = a }, e->end_ms);
    if (occurs(r, 2)) add_soon(r, (struct task){ TASK_VISIT, .account = a });
}

static void renew(struct run *r, struct account *a)
{
    while (provider_renew(&a->customer.provider, now_ms(r, a))) publish_event(r, a);
}

static void change_subscription(struct run *r, struct task task)
{
    struct account *a = task.account;
    if (provider_change(&a->customer.provider, now_ms(r, a))) publish_event(r, a);
    add_task(r, task, provider_draw_change_ms(&a->customer.provider, now_ms(r, a)));
}

static void make_payment(struct run *r, struct task task)
{
    struct account *a = task.account;
    struct task webhook = { WEBHOOK_PURCHASE, a, .id = r->ids, .amount = 1 + sim_random(r->client.sim, 199) };
    r->ids += PIPELINED_MAX;
    if (webhook.amount <= a->refundable && occurs(r, 2)) {
        webhook.kind = WEBHOOK_REFUND;
        webhook.is_to_topups = occurs(r, 2);
        a->refundable -= webhook.amount;
    } else if (a->customer.purchases_count < PURCHASES_MAX / 2) {
        webhook.count = occurs(r, 3) ? PIPELINED_MAX : 1;
        const struct task chargeback = { WEBHOOK_CHARGEBACK, a, .id = webhook.id + occurs(r, 2) % webhook.count };
        if (occurs(r, 2)) add_within(r, chargeback, occurs(r, 4) ? HOUR_MS : 30 * DAY_MS);
    } else {
        return;
    }
    add_soon(r, webhook);
    add_within(r, task, 50 * DAY_MS);
}

/* --- Calls --- */

static struct text_call call_of(const struct account *a, enum budget_action action, uint32_t id, int64_t amount)
{
    struct text_call call = { action, .budget = a->customer.budget };
    snprintf(call.arguments[ARGUMENT_ID], CALL_TEXT_BYTES, "r%u", id);
    if (amount > 0) snprintf(call.arguments[ARGUMENT_AMOUNT], CALL_TEXT_BYTES, "%lld", (long long)amount);
    return call;
}

static struct budget_reading read_budget(struct run *r, struct account *a)
{
    const struct budget_reading reading = retrying_client_read(&r->client, a->customer.budget);
    renew(r, a);
    return reading;
}

static struct budget_reading check_budget(struct run *r, struct account *a)
{
    const struct budget_reading reading = read_budget(r, a);
    customer_check(&a->customer, &reading);
    return reading;
}

/* Returns whether the charge was refused, and updates the reading. */
static bool charge(struct run *r, struct account *a, int64_t amount, struct budget_reading *reading)
{
    struct text_call call = call_of(a, BUDGET_CHARGE, r->ids++, amount);
    retrying_client_send(&r->client, &call, 1);
    const struct budget_reading after = read_budget(r, a);
    customer_note_charge(&a->customer, amount, call.state == BUDGET_IS_REFUSED, reading, &after);
    customer_check(&a->customer, &after);
    a->refundable += after.spent - reading->spent;
    *reading = after;
    return call.state == BUDGET_IS_REFUSED;
}

/* Spends a part of the credit, or all of it until a charge is refused. */
static void visit(struct run *r, struct account *a)
{
    struct budget_reading before = check_budget(r, a);
    const bool spends_all = occurs(r, 3);
    for (bool goes_on = true; goes_on;) {
        const int64_t part = 1 + sim_random(r->client.sim, (uint32_t)before.available);
        const int64_t amount = spends_all && before.available > 0 ? before.available : part;
        goes_on = !charge(r, a, amount, &before) && spends_all;
    }
}

/* --- The handler of webhooks --- */

static void set_plan(struct run *r, const struct task *webhook, struct price_plan plan, int64_t start_ms, bool is_last)
{
    struct customer *c = &webhook->account->customer;
    struct text_call call = { BUDGET_SET, c->budget, .arguments[ARGUMENT_RESTART] = "true" };
    snprintf(call.arguments[ARGUMENT_ALLOWANCE], CALL_TEXT_BYTES, "%lld", (long long)plan.allowance);
    snprintf(call.arguments[ARGUMENT_PERIOD], CALL_TEXT_BYTES, "%s", billing_interval_names[plan.interval]);
    snprintf(call.arguments[ARGUMENT_START], CALL_TEXT_BYTES, "%.31s", calendar_format(start_ms, 0).text);
    if (c->provider.has_as_of)
        snprintf(call.arguments[ARGUMENT_AS_OF], CALL_TEXT_BYTES, "%.31s",
                 calendar_format(webhook->event.at_ms, 0).text);
    const int64_t sent_ms = retrying_client_now_ms(&r->client);
    retrying_client_send(&r->client, &call, 1);
    customer_note_set(c, &webhook->event, is_last, sent_ms);
}

/* These return false if the provider must deliver the webhook again. */
static bool handle_event(struct run *r, const struct task *webhook)
{
    const struct subscription_event *e = &webhook->event;
    if (e->is_ambiguous && webhook->account->customer.newest_handled + 1 < e->number) return false;
    set_plan(r, webhook, e->plan, e->start_ms, !e->has_next_plan);
    if (e->has_next_plan && occurs(r, 4))
        add_soon(r, (struct task){ WEBHOOK_NEXT_PLAN, webhook->account, .event = *e });
    else if (e->has_next_plan)
        set_plan(r, webhook, e->next_plan, e->next_start_ms, true);
    return true;
}

static bool handle_chargeback(struct run *r, const struct task *webhook)
{
    struct text_call call = call_of(webhook->account, BUDGET_REVOKE, webhook->id, 0);
    retrying_client_send(&r->client, &call, 1);
    customer_note_chargeback(&webhook->account->customer, webhook->id, call.state == BUDGET_IS_ABSENT);
    return call.state != BUDGET_IS_ABSENT;
}

static void handle_purchase(struct run *r, const struct task *webhook)
{
    struct text_call calls[PIPELINED_MAX];
    for (uint32_t i = 0; i < webhook->count; i++) {
        calls[i] = call_of(webhook->account, BUDGET_TOPUP, webhook->id + i, webhook->amount);
        customer_note_purchase(&webhook->account->customer, webhook->id + i, webhook->amount);
    }
    retrying_client_send(&r->client, calls, webhook->count);
}

static void handle_refund(struct run *r, const struct task *webhook)
{
    struct account *a = webhook->account;
    struct text_call call = call_of(a, BUDGET_REFUND, webhook->id, webhook->amount);
    if (webhook->is_to_topups) snprintf(call.arguments[ARGUMENT_TO], CALL_TEXT_BYTES, "topups");
    const struct budget_reading before = check_budget(r, a);
    retrying_client_send(&r->client, &call, 1);
    const struct budget_reading after = read_budget(r, a);
    customer_note_refund(&a->customer, webhook->is_repeated ? 0 : webhook->amount, webhook->is_to_topups, &before,
                         &after);
}

static void deliver(struct run *r, struct task webhook)
{
    bool is_handled = true;
    switch (webhook.kind) {
    case WEBHOOK_EVENT:
        is_handled = handle_event(r, &webhook);
        break;
    case WEBHOOK_NEXT_PLAN:
        set_plan(r, &webhook, webhook.event.next_plan, webhook.event.next_start_ms, true);
        break;
    case WEBHOOK_PURCHASE:
        handle_purchase(r, &webhook);
        break;
    case WEBHOOK_CHARGEBACK:
        is_handled = handle_chargeback(r, &webhook);
        break;
    default:
        handle_refund(r, &webhook);
    }
    (void)check_budget(r, webhook.account);
    (is_handled ? maybe_repeat : add_soon)(r, webhook);
}

/* --- A failover --- */

static uint32_t other_region(uint32_t first_node)
{
    return REGION_NODES - first_node;
}

/* The region with this first node takes over all budgets by force, while the other one is unreachable. */
static void take_over(struct run *r, uint32_t first_node)
{
    r->client.first_node = first_node;
    homes_take_by_force(r->client.sim, first_node, REGION_NODES, ALL_BUDGETS);
}

static void connect_regions(struct run *r)
{
    retrying_client_repair(&r->client);
    sim_run_ms(r->client.sim, RECONNECT_MS);
    scenario_converge(r->client.sim, CONVERGE_MS_MAX);
}

/* Handles some of the events, in any order. A top-up may then store the division of the credits. */
static void handle_some(struct run *r, struct account *a, const struct subscription_event *events, uint32_t count)
{
    for (uint32_t i = sim_random(r->client.sim, count); i > 0; i--)
        (void)handle_event(r,
                           &(struct task){ WEBHOOK_EVENT, a, .event = events[sim_random(r->client.sim, count - 1)] });
    struct text_call call = call_of(a, BUDGET_TOPUP, r->ids++, 0);
    snprintf(call.arguments[ARGUMENT_AMOUNT], CALL_TEXT_BYTES, "0");
    if (occurs(r, 2)) retrying_client_send(&r->client, &call, 1);
}

/* The region that is cut off spends only its allowance, because a merge may divide costs in another way. */
static void spend_allowance(struct run *r, struct account *a)
{
    struct budget_reading reading = check_budget(r, a);
    const int64_t left = reading.available - reading.purchased;
    if (left > 0) (void)charge(r, a, 1 + sim_random(r->client.sim, (uint32_t)left - 1), &reading);
}

/* Returns the number of events. The first is the latest one before the changes. */
static uint32_t change_repeatedly(struct run *r, struct account *a, struct subscription_event *ret_events)
{
    struct provider *p = &a->customer.provider;
    uint32_t count = 0;
    ret_events[count++] = p->latest;
    for (uint32_t i = 0; i < FAILOVER_EVENTS; i++) {
        retrying_client_wait_until(&r->client, retrying_client_now_ms(&r->client) + (int64_t)MINUTE_MS);
        if (!provider_change(p, now_ms(r, a))) continue;
        publish_event(r, a);
        ret_events[count++] = p->latest;
    }
    return count;
}

static void check_every_node(struct run *r, struct account *a)
{
    const uint32_t home = r->client.first_node;
    r->client.nodes_count = 1;
    for (r->client.first_node = 0; r->client.first_node < 2 * REGION_NODES; r->client.first_node++)
        (void)check_budget(r, a);
    r->client.first_node = home;
    r->client.nodes_count = REGION_NODES;
}

/* The old home may go on until the regions reconnect, so either of them may write last. */
static void fail_over(struct run *r, struct account *a)
{
    struct sim *s = r->client.sim;
    const uint32_t old_home = r->client.first_node, new_home = other_region(old_home);
    struct subscription_event events[1 + FAILOVER_EVENTS];
    connect_regions(r);
    r->client.adds_no_faults = true;
    for (uint32_t i = 0; i < REGION_NODES * REGION_NODES; i++)
        sim_partition(s, old_home + i / REGION_NODES, new_home + i % REGION_NODES);
    const uint32_t count = change_repeatedly(r, a, events);
    handle_some(r, a, events, count);
    spend_allowance(r, a);
    take_over(r, new_home);
    handle_some(r, a, events, count);
    r->client.first_node = old_home;
    if (occurs(r, 2)) handle_some(r, a, events, count);
    r->client.first_node = new_home;
    connect_regions(r);
    check_every_node(r, a);
    r->client.adds_no_faults = false;
    s->tally->checks[CHECK_PLAN_MERGED] += count > 1;
}

/* It avoids the time around a renewal, across which a merge may move the other region's costs. */
static void maybe_fail_over(struct run *r, struct task task)
{
    const struct provider *p = &task.account->customer.provider;
    const int64_t ms = now_ms(r, task.account), margin_ms = (int64_t)HOUR_MS;
    const int64_t end_ms = read_budget(r, task.account).period_end_ms;
    if (end_ms > ms + margin_ms && p->latest.end_ms > ms + margin_ms && p->renewed_ms < ms - margin_ms)
        fail_over(r, task.account);
    add_within(r, task, 150 * DAY_MS);
}

/* --- The run --- */

static void run_task(struct run *r, struct task task)
{
    renew(r, task.account);
    if (task.kind == TASK_CHANGE) change_subscription(r, task);
    if (task.kind == TASK_PAYMENT) make_payment(r, task);
    if (task.kind == TASK_VISIT) visit(r, task.account);
    if (task.kind == TASK_VISIT && task.is_repeated) add_within(r, task, 25 * DAY_MS);
    if (task.kind == TASK_FAILOVER) maybe_fail_over(r, task);
    if (task.kind >= WEBHOOK_EVENT) deliver(r, task);
}

static void add_customer(struct run *r, uint32_t budget)
{
    struct account *a = &r->accounts[budget];
    a->customer = (struct customer){ budget, .provider = { r->client.sim, .has_as_of = budget + 1 < CUSTOMERS } };
    a->lead_ms = occurs(r, 2) ? 0 : sim_random(r->client.sim, 1000 * PROVIDER_LEAD_S_MAX);
    const int64_t lags_ms[] = { 0, 2000, provider_draw_ms(r->client.sim, PROVIDER_LAG_MS_MAX), PROVIDER_LAG_MS_MAX };
    a->customer.provider.lag_ms = lags_ms[sim_random(r->client.sim, 3)];
    a->customer.provider.announces_lag = occurs(r, 2);
    if (r->client.sim->options.nodes > REGION_NODES)
        add_within(r, (struct task){ TASK_FAILOVER, .account = a }, 150 * DAY_MS);
    add_task(r, (struct task){ TASK_CHANGE, .account = a },
             provider_draw_change_ms(&a->customer.provider, now_ms(r, a)));
    add_within(r, (struct task){ TASK_PAYMENT, .account = a }, 60 * DAY_MS);
    add_within(r, (struct task){ TASK_VISIT, a, .is_repeated = true }, 60 * DAY_MS);
}

static void run_tasks(struct run *r)
{
    const int64_t end_ms = retrying_client_now_ms(&r->client) + RUN_MS;
    for (uint32_t i = 0; i < CUSTOMERS; i++) add_customer(r, i);
    for (struct task task = take_next(r); task.due_ms < end_ms; task = take_next(r)) {
        retrying_client_wait_until(&r->client, task.due_ms - task.account->lead_ms);
        run_task(r, task);
    }
    free(r->tasks);
}

void scenario_subscriptions(uint64_t seed, struct tally *tally)
{
    struct run r = { .client = retrying_client_start(seed, tally) };
    run_tasks(&r);
    sim_free(r.client.sim);
}

void scenario_subscriptions_in_two_regions(uint64_t seed, struct tally *tally)
{
    struct run r = { .client = retrying_client_start_regions(seed, 2, tally) };
    run_tasks(&r);
    sim_free(r.client.sim);
}

/* The budgets are idle for some months at the end, so that their last rows are due ones. */
void scenario_ledger_with_subscriptions(uint64_t seed, struct tally *tally)
{
    struct statement statement = { 0 };
    struct run r = { .client = retrying_client_start(seed, tally) };
    struct consumer *consumer = consumer_new(r.client.sim, UINT32_MAX, 0);
    r.client.statement = &statement;
    consumer_start(consumer);
    run_tasks(&r);
    retrying_client_repair(&r.client);
    for (uint32_t month = 0; month < IDLE_MONTHS; month++) {
        retrying_client_wait_until(&r.client, retrying_client_now_ms(&r.client) + 30 * (int64_t)DAY_MS);
        for (uint32_t i = 0; i < CUSTOMERS; i++) (void)retrying_client_read(&r.client, i);
    }
    REQUIRE(consumer_conclude(consumer, UINT32_MAX));
    statement_check(&statement, &consumer->store);
    sim_free(r.client.sim);
    consumer_free(consumer);
    statement_release(&statement);
}
