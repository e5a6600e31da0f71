/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/corrections.h"

#include "keyspace/meter/bucket.h"
#include "sim/budgets/customer.h"
#include "sim/world/world.h"

#include <stdio.h>

#define CUSTOMERS 3u
#define EVENTS 40u /* for each customer */
#define ALLOWANCE 50
#define AMOUNT_MAX 120u
#define PACK_MS (1000 * (int64_t)DAY_MS) /* longer than the run */

struct run {
    struct retrying_client client;
    struct customer customer;
    struct budget_reading reading; /* the latest */
    uint32_t ids;
};

static void set_number(char text[CALL_TEXT_BYTES], const char *prefix, int64_t number)
{
    snprintf(text, CALL_TEXT_BYTES, "%s%lld", prefix, (long long)number);
}

static struct text_call call_of(struct run *r, enum budget_action action, int64_t amount)
{
    struct text_call call = { action, .budget = r->customer.budget };
    set_number(call.arguments[ARGUMENT_ID], "r", ++r->ids);
    set_number(call.arguments[ARGUMENT_AMOUNT], "", amount);
    return call;
}

/* Returns the previous reading. */
static struct budget_reading read_again(struct run *r)
{
    const struct budget_reading before = r->reading;
    r->reading = retrying_client_read(&r->client, r->customer.budget);
    return before;
}

/* Sometimes twice. Returns the reading before it. */
static struct budget_reading send(struct run *r, struct text_call *call)
{
    for (uint32_t copies = 1 + (sim_random(r->client.sim, 3) == 0); copies > 0; copies--)
        retrying_client_send(&r->client, call, 1);
    return read_again(r);
}

static void subscribe(struct run *r, int64_t trial)
{
    struct text_call call = call_of(r, BUDGET_CHARGE, trial);
    set_number(call.cap, "", trial);
    (void)send(r, &call);
    r->customer.spent = trial;
    call = (struct text_call){ BUDGET_SET, r->customer.budget, .arguments[ARGUMENT_PERIOD] = "day" };
    set_number(call.arguments[ARGUMENT_ALLOWANCE], "", ALLOWANCE);
    (void)send(r, &call);
}

static void buy(struct run *r, int64_t amount)
{
    const bool expires = sim_random(r->client.sim, 1) == 0;
    struct text_call call = call_of(r, BUDGET_TOPUP, amount);
    if (expires) set_number(call.arguments[ARGUMENT_EXPIRES_AT], "", r->reading.sent_ms + PACK_MS);
    (void)send(r, &call);
    if (expires)
        r->customer.expiring += amount;
    else
        customer_note_purchase(&r->customer, r->ids, amount);
}

static void charge(struct run *r, int64_t amount)
{
    struct text_call call = call_of(r, BUDGET_CHARGE, amount);
    const struct budget_reading before = send(r, &call);
    customer_note_charge(&r->customer, amount, call.state == BUDGET_IS_REFUSED, &before, &r->reading);
}

static void correct(struct run *r, int64_t amount)
{
    struct text_call call = call_of(r, BUDGET_TOPUP, -amount);
    const struct budget_reading before = send(r, &call);
    customer_note_correction(&r->customer, amount, &before, &r->reading);
}

static void charge_back(struct run *r, int64_t amount)
{
    struct customer *c = &r->customer;
    if (c->purchases_count == 0) return;
    const uint32_t id = c->purchases[sim_random(r->client.sim, c->purchases_count - 1)].id;
    struct text_call call = call_of(r, BUDGET_REVOKE, amount / 2);
    set_number(call.arguments[ARGUMENT_ID], "r", id);
    set_number(call.arguments[ARGUMENT_REVOKE_ID], "r", r->ids);
    (void)send(r, &call);
    customer_note_partial_chargeback(c, id, amount / 2);
}

/* The other events stay clear of a renewal, so that two readings show what they have done. */
static void wait_for_renewal(struct run *r, int64_t minutes)
{
    retrying_client_wait_until(&r->client, r->reading.period_end_ms + minutes * (int64_t)MINUTE_MS);
    (void)read_again(r);
}

/* A customer with a debt lets the allowance pay it. */
void scenario_corrections(uint64_t seed, struct tally *tally)
{
    static void (*const events[])(struct run *, int64_t) = { buy,     buy,         charge,          correct,
                                                             correct, charge_back, wait_for_renewal };
    struct run r = { .client = retrying_client_start(seed, tally) };
    struct sim *s = r.client.sim;
    for (uint32_t budget = 0; budget < CUSTOMERS; budget++) {
        r.customer = (struct customer){ budget, .provider.sim = s };
        subscribe(&r, budget == 0 ? 0 : 1 + sim_random(s, AMOUNT_MAX));
        wait_for_renewal(&r, 1);
        for (uint32_t i = 0; i < EVENTS; i++) {
            const int64_t amount = 1 + sim_random(s, AMOUNT_MAX);
            const uint32_t event = sim_random(s, sizeof events / sizeof *events - 1);
            (r.reading.available < 0 ? wait_for_renewal : events[event])(&r, amount);
            customer_check_purchases(&r.customer, &r.reading);
        }
    }
    sim_free(s);
}
