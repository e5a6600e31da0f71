/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/meters/billing.h"

#include "sim/scenarios/scenario_ids.h"
#include "sim/shorthands.h"
#include "sim/world/world.h"

#define DIGIT_BITS 5u
#define PARTS_MAX 60u

struct key_ref billing_key(struct keyspace *k, uint32_t meter)
{
    const struct bytes name = bytes_of(&"abcdefgh"[meter], 1);
    return (struct key_ref){ name, keyspace_hash_key(k, name), 0 };
}

static decimal unit_of(uint32_t event)
{
    return event / METER_EVENTS % 2 ? DECIMAL_ONE : 7 * DECIMAL_ONE / 1000000 + 1;
}

decimal billing_amount(uint32_t event)
{
    return unit_of(event) << DIGIT_BITS * (event % METER_EVENTS);
}

uint32_t billing_count(decimal sum, uint32_t event)
{
    return (uint32_t)(sum / billing_amount(event) % (1 << DIGIT_BITS));
}

struct meter_times billing_retention(const struct sim *s, uint32_t node)
{
    const uint64_t more_ms = node + 1 == s->options.nodes ? DAY_MS : 0;
    return (struct meter_times){ { DAY_MS + DAY_MS / 2 + more_ms, 2 * DAY_MS + more_ms, 30 * DAY_MS } };
}

uint64_t billing_id_retention_ms(const struct sim *s, uint32_t node)
{
    return node + 1 == s->options.nodes ? 3 * DAY_MS : DAY_MS;
}

bool billing_has_little_memory(const struct sim *s)
{
    return s->options.seed % 3 == 0;
}

void billing_start(struct sim *s, uint32_t node)
{
    struct member_usage usage = { .version = "0.6.0" };
    memcpy(&usage.settings[SHARED_METER_MINUTES], billing_retention(s, node).ms, sizeof(struct meter_times));
    usage.settings[SHARED_METER_IDS] = billing_id_retention_ms(s, node);
    ids_start(s, node);
    if (billing_has_little_memory(s)) keyspace_limit_ids(ids_keyspace(s, node), IDS_WINDOW_MS, 100000);
    node_report_usage(sim_node(s, node), &usage);
}

/* False if the node cannot divide the range like that. */
static bool query(struct billing *b, uint32_t node, uint32_t meter, uint64_t from_ms, enum resolution step,
                  uint32_t count, decimal *ret_sums, struct usage *ret_usage)
{
    struct keyspace *k = ids_keyspace(b->sim, node);
    const struct key_ref key = billing_key(k, meter);
    const struct meter_times retention = billing_retention(b->sim, node);
    uint64_t bounds_ms[PARTS_MAX + 1];
    for (uint32_t i = 0; i <= count; i++) bounds_ms[i] = from_ms + i * resolution_ms(step);
    const enum err err =
        keyspace_meter_usage(k, &key, &retention, &(struct usage_query){ bounds_ms, ret_sums, count, true }, ret_usage);
    scenario_expect(b->sim, err == ERR_OK || err == ERR_STALE, "a meter can be read");
    return err == ERR_OK;
}

/* Rule (3). */
static void check_parts(struct billing *b, uint32_t node, uint32_t meter, struct bucket period, decimal sum)
{
    const enum resolution finer = period.resolution - 1;
    const uint32_t count = (uint32_t)(resolution_ms(period.resolution) / resolution_ms(finer));
    decimal parts[PARTS_MAX];
    struct usage usage;
    if (sum == 0 || !query(b, node, meter, bucket_start_ms(period), finer, count, parts, &usage)) return;
    if (usage.total != sum) oracle_fail(b->sim, node, "METER", "the resolutions of meter %u disagree", meter);
    for (uint32_t i = 0; finer == RESOLUTION_HOUR && i < count; i++) {
        decimal minutes[PARTS_MAX];
        if (parts[i] == 0 ||
            !query(b, node, meter, bucket_start_ms(period) + i * HOUR_MS, RESOLUTION_MINUTE, 60, minutes, &usage))
            continue;
        if (usage.total != parts[i]) oracle_fail(b->sim, node, "METER", "the minutes of meter %u disagree", meter);
    }
}

/* Rules (1) and (2). */
static void check_event(struct billing *b, uint32_t node, uint32_t number, const decimal *days, uint64_t requested_ms)
{
    struct billed_event *e = &b->events[number];
    uint32_t count = 0, day = NOT_COUNTED;
    for (uint32_t i = 0; i < BILLED_DAYS; i++) {
        scenario_expect(b->sim, days[i] >= 0 && days[i] % unit_of(number) == 0,
                        "a complete sum consists of whole events");
        const uint32_t digit = billing_count(days[i], number);
        count += digit;
        if (digit > 0) day = i;
    }
    const bool is_due = e->acknowledged_ms > 0 && e->acknowledged_ms <= requested_ms;
    if (count > (e->first_ms > 0) || count < is_due)
        oracle_fail(b->sim, node, "METER", "event %u counts %u times in a complete answer", number, count);
    if (e->last_ms < e->billed_ms && day != e->billed_day)
        oracle_fail(b->sim, node, "METER", "event %u was in day %u of a complete answer, and is now in %u", number,
                    e->billed_day, day);
    e->billed_ms = requested_ms;
    e->billed_day = day;
}

bool billing_check(struct billing *b, uint32_t node, uint64_t requested_ms)
{
    bool are_complete = true;
    for (uint32_t meter = 0; meter < METERS; meter++) {
        decimal days[BILLED_DAYS];
        struct usage usage;
        scenario_expect(b->sim, query(b, node, meter, b->from_ms, RESOLUTION_DAY, BILLED_DAYS, days, &usage),
                        "days are kept");
        for (uint32_t i = 0; i < BILLED_DAYS; i++)
            check_parts(b, node, meter, bucket_at(RESOLUTION_DAY, b->from_ms + i * DAY_MS), days[i]);
        const bool is_complete = requested_ms > 0 && !usage.has_duplicates && !usage.needs_repair;
        for (uint32_t i = 0; is_complete && i < METER_EVENTS; i++)
            check_event(b, node, meter * METER_EVENTS + i, days, requested_ms);
        are_complete &= is_complete;
    }
    return are_complete;
}

bool billing_has_ids(struct billing *b, uint32_t node, enum id_level first)
{
    struct keyspace *k = ids_keyspace(b->sim, node);
    bool has_ids = false;
    for (uint32_t meter = 0; meter < METERS; meter++) {
        const struct key_ref key = billing_key(k, meter);
        const struct open_key o = key_lock(k, &key);
        struct key_member m;
        struct id_block block;
        for (uint32_t cursor = 0; key_member_next(&o, &cursor, &m);)
            has_ids |= id_block_decode(&m, &block) && block.level >= first && stripe_holds(o.s, m.cell);
        key_unlock(&o);
    }
    return has_ids;
}

static bool periods_agree(const struct open_key *o, enum resolution finer)
{
    const uint64_t floor_ms = meter_floors(o).ms[finer];
    struct key_member m;
    struct bucket b;
    bool agree = true;
    for (uint32_t cursor = 0; agree && meter_next(o, &cursor, &m, &b);) {
        if ((b.resolution != finer && b.resolution != finer + 1) || bucket_start_ms(b) < floor_ms) continue;
        const struct period p = period_read(o, bucket_at(finer + 1, bucket_start_ms(b)), (struct settled_seqs){ 0 });
        agree = p.stored == p.finer;
    }
    return agree;
}

bool billing_is_consistent(struct billing *b, uint32_t node, uint64_t minutes_from_ms, uint64_t hours_from_ms)
{
    struct keyspace *k = ids_keyspace(b->sim, node);
    const struct meter_times limits = { { minutes_from_ms, hours_from_ms, 0 } };
    bool is_consistent = true;
    for (uint32_t meter = 0; meter < METERS; meter++) {
        const struct key_ref key = billing_key(k, meter);
        const struct open_key o = key_lock(k, &key);
        struct key_member m;
        struct bucket bucket;
        for (uint32_t cursor = 0; meter_next(&o, &cursor, &m, &bucket);)
            is_consistent &= bucket_start_ms(bucket) >= limits.ms[bucket.resolution] || !stripe_holds(o.s, m.cell);
        is_consistent &= periods_agree(&o, RESOLUTION_MINUTE) && periods_agree(&o, RESOLUTION_HOUR);
        key_unlock(&o);
    }
    return is_consistent;
}
