/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/usage.h"

#include "command/budget/estimates.h"
#include "command/meter/peer_ack.h"
#include "command/shard_table.h"

#include <stdio.h>

#define DIGEST_RANGE 999999u
#define EVENT_OF_COST 1000u /* for request_id_derive */
#define EVENT_OF_REFUND 1001u

/* --- Items: the limits and then the meters, with one index --- */

static uint32_t items_count(const struct budget_call *call)
{
    return call->limits_count + call->meters_count;
}

static struct bytes item_name(const struct budget_call *call, uint32_t item)
{
    return item < call->limits_count ? call->limits[item].name : call->meters[item - call->limits_count].name;
}

/* Puts the item in front of the run's new error, if there is one. */
static void blame_item(struct budget_run *r, uint32_t item)
{
    struct budget_call *call = r->call;
    const bool is_limit = item < call->limits_count;
    char cause[BUDGET_DETAIL_BYTES];
    if (r->err != ERR_INVALID) return;
    memcpy(cause, call->detail, sizeof cause);
    snprintf(call->detail, sizeof call->detail, "%s[%u] (%.*s): %.340s", is_limit ? "limits" : "meters",
             is_limit ? item : item - call->limits_count, SHOWN(item_name(call, item), 128), cause);
}

/* --- Arguments --- */

static void check_name(struct budget_run *r, const struct command_context *c, struct bytes name)
{
    const struct shard_table *table = c->service->shard_table;
    struct key_route route = { 0 };
    if (!key_name_is_valid(name)) (void)run_refuse(r, REFUSAL_INVALID, "a name has 1 to %u bytes", NAME_BYTES_MAX);
    if (r->err == ERR_OK && command_check_name(c, RIGHT_SPEND, name) != ERR_OK)
        (void)run_refuse(r, REFUSAL_DENIED, "the name is outside the user's allowed prefixes");
    if (!table || r->err != ERR_OK) return;
    key_route_add(&route, table, r->call->budgets[0].name);
    key_route_add(&route, table, name);
    if (route.spread > SPREAD_ONE_SLOT)
        (void)run_refuse(r, REFUSAL_CROSS_SLOT, "with shards, the name needs the budget's {hash tag}");
}

static void read_limit(struct budget_run *r, uint32_t item)
{
    const struct named_limit *limit = &r->call->limits[item];
    const char *error = limit_batch_add(&r->call->batch, limit->name, limit->arguments);
    /* What follows a semicolon is advice on options that a step does not have. */
    if (error) (void)run_refuse(r, REFUSAL_INVALID, "%.*s", (int)strcspn(error, ";"), error);
}

static void read_meter(struct budget_run *r, uint32_t item)
{
    struct named_meter *meter = &r->call->meters[item - r->call->limits_count];
    if (!meter->text.ptr) (void)run_refuse(r, REFUSAL_INVALID, "amount is missing");
    run_read_amount(r, meter->text, "amount", false, &meter->amount);
    for (uint32_t earlier = 0; earlier < item && r->err == ERR_OK; earlier++) {
        if (bytes_equal(meter->name, item_name(r->call, earlier)))
            (void)run_refuse(r, REFUSAL_INVALID, "the name is given twice, as a meter or as a limit");
    }
}

void usage_read(struct budget_run *r, const struct command_context *c)
{
    struct budget_call *call = r->call;
    REQUIRE((call->step->has_limits || call->limits_count == 0) && (call->step->has_meters || call->meters_count == 0));
    call->batch.count = 0;
    call->batch.is_forced = budget_step_follows_hold(call->step);
    for (uint32_t item = 0; item < items_count(call) && r->err == ERR_OK; item++) {
        check_name(r, c, item_name(call, item));
        if (r->err == ERR_OK) (item < call->limits_count ? read_limit : read_meter)(r, item);
        blame_item(r, item);
    }
}

lock_set usage_locks(const struct budget_run *r)
{
    lock_set locks = command_limit_locks(r->context, &r->call->batch);
    for (uint32_t i = 0; i < r->call->meters_count; i++)
        locks |= command_lock_of(r->context, command_hash(r->context, r->call->meters[i].name));
    return locks;
}

/* --- Checking the keys --- */

/* The step would create such a key with two types. */
static bool is_key_of(struct bytes budget, struct bytes name)
{
    if (name.len <= budget.len || memcmp(name.ptr, budget.ptr, budget.len) != 0) return false;
    const struct bytes suffix = bytes_after(name, budget.len);
    for (enum budget_part part = 0; part < PARTS; part++) {
        if (bytes_equal(suffix, bytes_of_text(part_suffixes[part]))) return true;
    }
    return bytes_starts_with(suffix, REQUEST_INFIX);
}

static void note_key_error(struct budget_run *r, uint32_t item, enum err err)
{
    if (err == ERR_WRONG_TYPE || err == ERR_NOT_INTEGER)
        (void)run_refuse(r, REFUSAL_WRONG_TYPE, "the key holds another type");
    if (err == ERR_RANGE) (void)run_refuse(r, REFUSAL_RANGE, "the value would overflow");
    if (err == ERR_WINDOWS) (void)run_refuse(r, REFUSAL_INVALID, "%s", err_text(err));
    (void)run_note(r, err);
    blame_item(r, item);
}

static bool is_refund(const struct budget_call *call)
{
    return budget_action_of(call->step) == BUDGET_REFUND;
}

static struct meter_event event_of(const struct budget_call *call, const struct named_meter *meter)
{
    return (struct meter_event){ is_refund(call) ? -meter->amount : meter->amount, METER_NOW, .has_id = true };
}

static void check_meter(struct budget_run *r, uint32_t index, enum usage_mode mode)
{
    const struct named_meter *meter = &r->call->meters[index];
    struct meter_event event = event_of(r->call, meter);
    struct record_result result;
    event.is_dry_run = true;
    event.forces_id = mode == USAGE_GRANTED || !run_needs_id_memory(r);
    const enum err err = command_record(r->context, command_key(r->context, meter->name), &event, &result);
    if (err == ERR_STALE) (void)run_refuse(r, REFUSAL_INVALID, "%s", result.detail);
    note_key_error(r, r->call->limits_count + index, err);
}

void usage_check(struct budget_run *r, enum usage_mode mode)
{
    struct budget_call *call = r->call;
    for (uint32_t item = 0; item < items_count(call) && r->err == ERR_OK; item++) {
        command_record_request(r->context, item_name(call, item));
        for (uint32_t i = 0; i < call->count; i++) {
            if (is_key_of(call->budgets[i].name, item_name(call, item)))
                (void)run_refuse(r, REFUSAL_INVALID, "that is one of the budget's own keys; choose another name");
        }
        blame_item(r, item);
        (void)run_note(r, budget_guard_key(r->context->service, r->context->db, item_name(call, item)));
    }
    for (uint32_t i = 0; i < call->batch.count; i++) {
        int64_t *cost = &call->batch.items[i].request.cost;
        /* Without a reservation, a negative cost would give back what other requests have used. */
        if (mode == USAGE_RESENT || (mode == USAGE_NEW && *cost < 0)) *cost = 0;
    }
    if (mode == USAGE_GRANTED) estimates_bound_refunds(r);
    r->limit = (struct limit_state){ .context = r->context };
    const enum err err = r->err == ERR_OK ? command_limit_check(&r->limit, &call->batch) : ERR_OK;
    if (err != ERR_OK) note_key_error(r, call->batch.decisive, err);
    for (uint32_t i = 0; mode != USAGE_RESENT && i < call->meters_count && r->err == ERR_OK; i++)
        check_meter(r, i, mode);
}

/* --- Counting --- */

static void record_event(struct budget_run *r, const struct named_meter *meter, const struct step_ids *ids)
{
    struct meter_event event = event_of(r->call, meter);
    event.id = ids->request;
    event.step = ids->step;
    event.forces_id = true;
    bool is_known;
    do {
        struct record_result result;
        event.id = request_id_derive(event.id, is_refund(r->call) ? EVENT_OF_REFUND : EVENT_OF_COST);
        const enum err err = command_record(r->context, command_key(r->context, meter->name), &event, &result);
        is_known = err == ERR_ID_REUSED || (run_note(r, err) && result.is_replay);
    } while (is_known && ids->skips_known);
    command_await_peer(r->context);
}

void usage_finish(struct budget_run *r, enum usage_mode mode, const struct step_ids *ids)
{
    struct budget_call *call = r->call;
    if (r->err == ERR_OK) (void)run_note(r, command_limit_finish(&r->limit, &call->batch));
    /* The first attempt's events may be on no peer yet. */
    if (mode == USAGE_RESENT && call->meters_count > 0) command_await_peer(r->context);
    if (mode == USAGE_RESENT || call->batch.is_rejected) return;
    if (budget_action_of(call->step) == BUDGET_RESERVE) estimates_store(r);
    for (uint32_t i = 0; i < call->meters_count && r->err == ERR_OK; i++) record_event(r, &call->meters[i], ids);
}

/* --- The digest --- */

/* A sum, so that the order does not matter. */
uint32_t usage_digest(const struct budget_call *call)
{
    if (call->meters_count == 0) return 0;
    uint64_t sum = 0;
    for (const struct named_meter *m = call->meters; m < call->meters + call->meters_count; m++) {
        const struct request_id id = request_id_derive(request_id_of(m->name), (uint64_t)decimal_whole(m->amount));
        sum += request_id_derive(id, (uint64_t)decimal_fraction(m->amount)).low % DIGEST_RANGE;
    }
    return (uint32_t)(sum % DIGEST_RANGE) + 1;
}

void usage_add_digest(uint32_t digest, struct buffer *out)
{
    if (digest == 0) return;
    word_add(out, bytes_of_text("m"));
    buffer_decimal(out, digest);
}

uint32_t usage_take_digest(struct bytes *text)
{
    int64_t digest;
    return bytes_take_byte(text, 'm') && word_take_integer(text, &digest) ? (uint32_t)digest : 0;
}

void usage_check_digest(struct budget_run *r, struct bytes request, uint32_t stored)
{
    if (r->call->meters_count > 0 && stored != usage_digest(r->call))
        (void)run_refuse(r, REFUSAL_ID_REUSED, "%.*s was used %s", SHOWN(request, 255),
                         stored > 0 ? "with other meters, or other amounts for them" : "without meters");
}
