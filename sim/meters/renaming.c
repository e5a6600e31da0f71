/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/meters/renaming.h"

#include "sim/meters/billing.h"
#include "sim/meters/recording.h"
#include "sim/scenarios/retry_faults.h"
#include "sim/scenarios/scenario_ids.h"
#include "sim/shorthands.h"
#include "sim/world/world.h"

#define TARGETS_MAX 255u

struct renaming {
    struct billing billing;
    uint32_t node;        /* concurrent renames on two nodes would both move an event */
    uint32_t incarnation; /* of that node, when it last had all its earlier renames */
    uint32_t count;
    struct target {
        uint8_t name, meter;
        bool is_copy;
    } targets[TARGETS_MAX];
};

static const struct retry_faults faults = { billing_start, .revive_weight = 4, 3 * IDS_WINDOW_MS };

/* The meters themselves are in database 0. */
static struct key_ref target_key(struct keyspace *k, const struct target *target)
{
    const struct bytes name = bytes_of(&target->name, 1);
    return key_in_db(name, keyspace_hash_key(k, name), 1);
}

/* A crash can leave a rename only on the peers. The server holds the next one until the node has caught up. If further
 * faults hide those peers, the two are concurrent, so this client also waits for them. */
static bool has_earlier_renames(struct renaming *r)
{
    const uint32_t incarnation = sim_machine(r->billing.sim, r->node)->incarnation;
    if (incarnation != r->incarnation && recording_confirms(&r->billing, r->node)) r->incarnation = incarnation;
    return incarnation == r->incarnation && sim_is_up(r->billing.sim, r->node);
}

static void rename_or_copy(struct renaming *r)
{
    struct sim *s = r->billing.sim;
    if (r->count == TARGETS_MAX || !sim_is_up(s, r->node) || sim_machine(s, r->node)->paused) return;
    if (!has_earlier_renames(r)) return;
    struct target *target = &r->targets[r->count];
    *target = (struct target){ (uint8_t)r->count, (uint8_t)sim_random(s, METERS - 1), sim_random(s, 3) == 0 };
    struct keyspace *k = ids_keyspace(s, r->node);
    const struct key_copy copy = { billing_key(k, target->meter), target_key(k, target), .moves = !target->is_copy };
    uint64_t commit;
    const enum err err = keyspace_copy(k, &copy, &commit, NULL);
    scenario_expect(s, err == ERR_OK || err == ERR_NOT_FOUND || err == ERR_STALE || err == ERR_FENCED,
                    "a meter is copied, or a reason is given");
    r->count += err == ERR_OK;
    ids_commit(s, r->node);
}

static decimal total_of(const struct billing *b, uint32_t node, struct key_ref key)
{
    const struct meter_times retention = { { 30 * DAY_MS, 30 * DAY_MS, 30 * DAY_MS } };
    const uint64_t bounds_ms[] = { b->from_ms, b->from_ms + BILLED_DAYS * DAY_MS };
    decimal sum;
    const struct usage_query query = { bounds_ms, &sum, 1, true };
    struct usage usage;
    const enum err err = keyspace_meter_usage(ids_keyspace(b->sim, node), &key, &retention, &query, &usage);
    scenario_expect(b->sim, err == ERR_OK && !usage.has_duplicates, "a meter can be read, and its duplicates are gone");
    return sum;
}

static void check_total(const struct billing *b, uint32_t node, uint32_t meter, decimal total, bool is_copy)
{
    scenario_expect(b->sim, total >= 0, "no more is subtracted than was recorded");
    for (uint32_t number = meter * METER_EVENTS; number < (meter + 1) * METER_EVENTS; number++) {
        const uint32_t count = billing_count(total, number);
        if (count > 1 || (count == 0 && !is_copy && b->events[number].acknowledged_ms > 0))
            oracle_fail(b->sim, node, "METER", "event %u counts %u times after a %s", number, count,
                        is_copy ? "copy" : "rename");
    }
}

static void check_totals(const struct renaming *r, uint32_t node)
{
    const struct billing *b = &r->billing;
    struct keyspace *k = ids_keyspace(b->sim, node);
    decimal totals[METERS];
    for (uint32_t meter = 0; meter < METERS; meter++) totals[meter] = total_of(b, node, billing_key(k, meter));
    for (const struct target *target = r->targets; target < r->targets + r->count; target++) {
        const decimal total = total_of(b, node, target_key(k, target));
        check_total(b, node, target->meter, total, true);
        if (!target->is_copy) totals[target->meter] += total;
    }
    for (uint32_t meter = 0; meter < METERS; meter++) check_total(b, node, meter, totals[meter], false);
}

/* An event takes its id along, to the copy or the new name. */
static void resend_to_targets(struct renaming *r)
{
    struct billing *b = &r->billing;
    for (const struct target *target = r->targets; target < r->targets + r->count; target++) {
        const uint32_t node = sim_random(b->sim, b->sim->options.nodes - 1);
        const struct key_ref key = target_key(ids_keyspace(b->sim, node), target);
        const decimal total = total_of(b, node, key);
        for (uint32_t number = target->meter * METER_EVENTS; number < (target->meter + 1u) * METER_EVENTS; number++) {
            if (billing_count(total, number) > 0) recording_send(b, node, &key, number);
        }
        scenario_expect(b->sim, total_of(b, node, key) == total, "a copied or renamed meter knows its events");
    }
}

void scenario_renaming(uint64_t seed, struct tally *tally)
{
    struct run run = { .sim = NULL };
    struct renaming r = { .billing = recording_begin(&run, seed, REMEMBERS_NONE, tally) };
    struct billing *b = &r.billing;
    struct sim *s = b->sim;
    r.node = sim_random(s, s->options.nodes - 1);
    r.incarnation = sim_machine(s, r.node)->incarnation;
    while (b->count < EVENTS) {
        recording_act(b);
        sim_run_ms(s, sim_random(s, (1u << sim_random(s, 8)) - 1));
        recording_collect_replies(b);
        if (sim_random(s, 3) == 0) rename_or_copy(&r);
        if (sim_random(s, 15) == 0) (void)retry_faults_inject(s, &faults, sim_random(s, s->options.nodes - 1));
    }
    forces_end();
    retry_faults_revive(s, &faults);
    ids_heal(s);
    for (uint32_t node = 0; node < s->options.nodes && !s->is_unresolvable; node++) check_totals(&r, node);
    if (!s->is_unresolvable) resend_to_targets(&r);
    scenario_end(s);
}
