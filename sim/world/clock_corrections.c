/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/clock_corrections.h"

#include "base/clock_margins.h"
#include "keyspace/change.h"
#include "keyspace/meter/meter.h"
#include "node/context.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define SETTLE_MS 5000u
#define RECONNECT_MS 20000u
#define HOLD_MS 600000u

struct corrections {
    struct sim *sim;
    struct random random;
};

static int64_t draw(struct corrections *c, int64_t low, int64_t high)
{
    return low + (int64_t)random_below(&c->random, (uint64_t)(high - low));
}

static void set_error(struct sim *s, uint32_t node, int64_t ms)
{
    sim_machine(s, node)->clock.error = (struct wall_error){ ms, UINT64_MAX, .outlives_process = true };
    sim_trace(s, node, ms > 0 ? "clock ahead: by" : "clock behind: by", (uint64_t)llabs(ms), 0);
}

static void expect_true_time(struct sim *s)
{
    const int64_t error_ms_max =
        sim_keeps_skew(&s->options) ? CLOCK_SPREAD_MS / 2 : 2 * CLOCK_PRECISION_MS + s->options.latency_ms_max;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const int64_t error_ms = (int64_t)(sim_expiry_clock_ms(s, i) - sim_true_ms(s));
        s->tally->checks[CHECK_TRUE_TIME]++;
        if (llabs(error_ms) > error_ms_max)
            oracle_fail(s, i, "TRUE_TIME", "its clock is corrected, but its time is off by %lld ms",
                        (long long)error_ms);
    }
}

/* An increment with an id and a TTL. Returns whether it was a replay. */
static bool place_hold(struct sim *s)
{
    struct keyspace *k = node_keyspace(sim_node(s, 0));
    const struct bytes name = bytes_of_text("hold");
    const struct change change = {
        .kind = CHANGE_ADD, 1, INT64_MIN, INT64_MAX, .ttl = TTL_CHANGE_AFTER, .at_ms = HOLD_MS
    };
    struct changed changed;
    sim_tick_clock(s, 0);
    REQUIRE(keyspace_add_once(k, keyspace_hash(k, name), name, &change, (struct request_id){ .low = 1 }, &changed) ==
            ERR_OK);
    sim_run_ms(s, SETTLE_MS);
    return changed.is_replay;
}

static bool are_all_linked(struct sim *s)
{
    uint32_t links = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        FOR_EACH_PEER (sim_node(s, i), l) links += l->clock.is_known;
    }
    return links == s->options.nodes * (s->options.nodes - 1);
}

/* Rule (1). */
static void boot_with_wrong_clock(struct corrections *c)
{
    struct sim *s = c->sim;
    const uint32_t nodes = s->options.nodes, first = (uint32_t)draw(c, 0, nodes);
    const uint32_t count = (uint32_t)draw(c, 1, nodes + 1);
    sim_run_ms(s, CLOCK_STARTUP_MS);
    REQUIRE(!place_hold(s));
    const uint64_t keys = keyspace_count_keys(node_keyspace(sim_node(s, 0)), ALL_DATABASES).with_ttl;
    const int64_t least_ms = count == nodes && nodes > 1 ? 2 * CLOCK_ERROR_MS_MAX : 5000;
    const int64_t error_ms = (least_ms + draw(c, 0, INT64_C(8192) << draw(c, 0, 25))) * (draw(c, 0, 3) == 0 ? -1 : 1);
    for (uint32_t i = 0; i < count; i++) sim_kill(s, (first + i) % nodes);
    sim_run_ms(s, (uint32_t)draw(c, 1, 10000));
    for (uint32_t i = 0; i < count; i++) {
        set_error(s, (first + i) % nodes, error_ms);
        sim_start(s, (first + i) % nodes);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (i == 0 || draw(c, 0, 2) == 0) sim_run_ms(s, (uint32_t)draw(c, 1, (CLOCK_STARTUP_MS - 1000) / count));
        set_error(s, (first + i) % nodes, 0);
    }
    (void)sim_run_until(s, are_all_linked, RECONNECT_MS);
    sim_run_ms(s, nodes == 1 ? 1000 : SETTLE_MS);
    expect_true_time(s);
    for (uint32_t i = 0; i < nodes; i++) {
        if (keyspace_count_keys(node_keyspace(sim_node(s, i)), ALL_DATABASES).with_ttl != keys)
            oracle_fail(s, i, "TRUE_TIME", "a key that had expired only by the wrong clock is missing");
    }
    if (!place_hold(s)) oracle_fail(s, 0, "TRUE_TIME", "it has dropped an id by the wrong clock");
}

/* Rule (2). */
static void pause_machines(struct corrections *c)
{
    struct sim *s = c->sim;
    const uint32_t nodes = s->options.nodes, first = (uint32_t)draw(c, 0, nodes), count = (uint32_t)draw(c, 1, nodes);
    const uint32_t pause_ms = (uint32_t)draw(c, 5000, 30000);
    for (uint32_t i = 0; i < count; i++) {
        sim_pause(s, (first + i) % nodes);
        sim_clock_rate(s, (first + i) % nodes, 1);
    }
    sim_run_ms(s, pause_ms);
    for (uint32_t i = 0; i < count; i++) {
        sim_clock_rate(s, (first + i) % nodes, 1000);
        set_error(s, (first + i) % nodes, -(int64_t)pause_ms);
        sim_resume(s, (first + i) % nodes);
    }
    for (uint32_t i = 0; i < count; i++) {
        sim_run_ms(s, (uint32_t)draw(c, 0, 6000));
        set_error(s, (first + i) % nodes, 0);
    }
    sim_run_ms(s, SETTLE_MS);
    (void)sim_run_until(s, are_all_linked, RECONNECT_MS);
    sim_run_ms(s, SETTLE_MS);
    expect_true_time(s);
}

static enum record_outcome try_event(struct sim *s, uint32_t node, uint64_t at_ms)
{
    static const struct meter_times retention = { { DAY_MS, 30 * DAY_MS, 400 * DAY_MS } };
    struct keyspace *k = node_keyspace(sim_node(s, node));
    const struct bytes name = bytes_of_text("usage");
    const struct key_ref key = { name, keyspace_hash_key(k, name), 0 };
    const struct meter_event event = { DECIMAL_ONE, at_ms, .is_dry_run = true };
    struct recorded recorded;
    sim_tick_clock(s, node);
    REQUIRE(keyspace_meter_record(k, &key, &retention, &event, &recorded) == ERR_OK);
    return recorded.outcome;
}

/* Rule (3). */
static void step_all_clocks(struct corrections *c)
{
    struct sim *s = c->sim;
    const uint32_t node = (uint32_t)draw(c, 0, s->options.nodes);
    const int64_t step_ms = draw(c, (int64_t)HOUR_MS / 2, 100 * (int64_t)HOUR_MS);
    for (uint32_t i = 0; i < s->options.nodes; i++) set_error(s, i, step_ms);
    if (draw(c, 0, 2) == 0) sim_run_ms(s, (uint32_t)draw(c, 1, 3000));
    const enum record_outcome outcome = try_event(s, node, sim_wall_ms(s, node));
    if (outcome != RECORD_APPLIED && outcome != RECORD_NO_TIME)
        oracle_fail(s, node, "TRUE_TIME", "it calls an event with the time of all wall clocks invalid");
    if (try_event(s, node, sim_wall_ms(s, node) + 2 * HOUR_MS) != RECORD_TOO_EARLY)
        oracle_fail(s, node, "TRUE_TIME", "an event that is in the future by every clock is not called invalid");
}

void clock_corrections_run(struct sim *s)
{
    struct corrections c = { .sim = s };
    random_init(&c.random, s->options.seed * 32452843 + 41);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (s->now_ms < sim_machine(s, i)->clock.error.until_ms) set_error(s, i, 0);
    }
    sim_run_ms(s, SETTLE_MS);
    (s->options.nodes == 1 || draw(&c, 0, 2) == 0 ? boot_with_wrong_clock : pause_machines)(&c);
    step_all_clocks(&c);
}
