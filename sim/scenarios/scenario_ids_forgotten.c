/* SPDX-License-Identifier: Apache-2.0 */
/* Clients resend increments and events across a partition whose minority is forgotten. Each request has its own key. */
#include "sim/scenarios/scenario_ids.h"

#include "keyspace/meter/meter.h"
#include "sim/shorthands.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdio.h>

#define REQUESTS_MAX 96u
#define KEPT_MS 3600000u
#define DOWN_MS 5000u /* until the others accept a forget */
#define ID_MEMORY_BYTES (1u << 20)
#define LOAD_GAP_MS 100u
#define LOAD_IDS 24u /* in each gap; those of a window take about a quarter of the memory */

enum request_kind { INCREMENT, EVENT, TIMED_EVENT, REQUEST_KINDS };

struct request {
    enum request_kind kind;
    uint64_t at_ms;
    int64_t uses; /* of its id, which is what it must count */
};

struct partition {
    struct sim *s;
    uint32_t absent;
    struct request requests[REQUESTS_MAX];
    uint32_t count;
    uint64_t load_ids;
};

static const struct meter_times retention = { { 2 * DAY_MS, 4 * DAY_MS, 30 * DAY_MS } };

/* --- Clients --- */

static enum err record(struct sim *s, uint32_t node, const char *name, const struct meter_event *event)
{
    struct keyspace *k = ids_keyspace(s, node);
    const struct key_ref key = key_in_db(bytes_of_text(name), keyspace_hash_key(k, bytes_of_text(name)), 0);
    struct recorded recorded;
    return keyspace_meter_record(k, &key, &retention, event, &recorded);
}

static enum err try_send(struct sim *s, uint32_t node, const char *name, const struct request *q, uint64_t id)
{
    const struct meter_event event = { DECIMAL_ONE,
                                       q->kind == EVENT ? sim_true_ms(s) : q->at_ms,
                                       .has_id = true,
                                       .is_remembered = q->kind == TIMED_EVENT,
                                       { .low = id } };
    struct changed changed;
    if (q->kind != INCREMENT) return record(s, node, name, &event);
    return ids_apply(s, node, name, (struct change){ .kind = CHANGE_ADD, .amount = 1 }, id, &changed);
}

static void send(struct partition *p, uint32_t node, uint32_t number)
{
    char name[16];
    snprintf(name, sizeof name, "r%u", number);
    enum err err = ERR_FENCED; /* while a node changes its replica ID */
    for (uint32_t tries = 0; tries < 20 && err == ERR_FENCED; tries++) {
        err = try_send(p->s, node, name, &p->requests[number], 1);
        ids_commit(p->s, node);
        sim_run_ms(p->s, 100);
    }
    scenario_expect(p->s, err == ERR_OK, "a request is accepted");
}

static uint32_t add_request(struct partition *p)
{
    REQUIRE(p->count < REQUESTS_MAX);
    p->requests[p->count] = (struct request){ p->count % REQUEST_KINDS, sim_true_ms(p->s), 1 };
    return p->count++;
}

static uint32_t draw_survivor(const struct partition *p)
{
    for (;;) {
        const uint32_t node = sim_random(p->s, p->s->options.nodes - 1);
        if (node != p->absent && sim_is_up(p->s, node)) return node;
    }
}

/* One request of each kind, in either direction. */
static void resend_across(struct partition *p)
{
    for (uint32_t i = 0; i < REQUEST_KINDS; i++) {
        const uint32_t number = add_request(p);
        const bool is_absent_first = sim_random(p->s, 1) == 0;
        send(p, is_absent_first ? p->absent : draw_survivor(p), number);
        send(p, is_absent_first ? draw_survivor(p) : p->absent, number);
    }
}

/* Returns the number of the first, with one of each kind. */
static uint32_t send_to_survivors(struct partition *p)
{
    for (uint32_t i = 0; i < REQUEST_KINDS; i++) send(p, draw_survivor(p), add_request(p));
    return p->count - REQUEST_KINDS;
}

/* After the window, an id stands for a new request, unless it is that of an event in the same minute. */
static void reuse_ids(struct partition *p, uint32_t first)
{
    for (uint32_t number = first; number < first + REQUEST_KINDS; number++) {
        p->requests[number].uses++;
        p->requests[number].at_ms -= 5 * MINUTE_MS;
        send(p, draw_survivor(p), number);
    }
}

/* Other clients' ids, which are never refused and stay within the limit. */
static void run_load(struct partition *p, uint32_t duration_ms)
{
    for (uint32_t ms = 0; ms < duration_ms; ms += LOAD_GAP_MS) {
        const uint32_t node = draw_survivor(p);
        for (uint32_t i = 0; i < LOAD_IDS; i++) {
            const struct request q = { .kind = i % 2 ? EVENT : INCREMENT };
            const enum err err = try_send(p->s, node, i % 2 ? "meter" : "counter", &q, ++p->load_ids);
            scenario_expect(p->s, err == ERR_OK || err == ERR_FENCED, "a forgotten member causes no refusal");
        }
        ids_commit(p->s, node);
        sim_run_ms(p->s, LOAD_GAP_MS);
    }
}

static int64_t read_count(struct partition *p, uint32_t node, uint32_t number)
{
    char name[16];
    snprintf(name, sizeof name, "r%u", number);
    if (p->requests[number].kind == INCREMENT) return sim_value(p->s, node, name);
    struct keyspace *k = ids_keyspace(p->s, node);
    const struct key_ref key = key_in_db(bytes_of_text(name), keyspace_hash_key(k, bytes_of_text(name)), 0);
    const uint64_t today_ms = floor_round_down(RESOLUTION_DAY, sim_true_ms(p->s));
    const uint64_t bounds_ms[] = { today_ms - DAY_MS, today_ms + DAY_MS };
    decimal sum;
    struct usage usage;
    const enum err err =
        keyspace_meter_usage(k, &key, &retention, &(struct usage_query){ bounds_ms, &sum, 1, true }, &usage);
    scenario_expect(p->s, err == ERR_OK && !usage.has_duplicates, "a meter has no duplicates left");
    return decimal_whole(usage.total);
}

static void check_counts(struct partition *p)
{
    for (uint32_t node = 0; node < p->s->options.nodes; node++) {
        for (uint32_t number = 0; number < p->count && sim_is_up(p->s, node); number++) {
            const int64_t count = read_count(p, node, number);
            if (count != p->requests[number].uses)
                oracle_fail(p->s, node, "SCENARIO", "request %u counts %d times", number, (int)count);
        }
    }
}

/* --- The cluster --- */

static void start(struct sim *s, uint32_t node)
{
    struct member_usage usage = { .version = "0.8.0", .settings[SHARED_METER_IDS] = DAY_MS };
    memcpy(&usage.settings[SHARED_METER_MINUTES], retention.ms, sizeof retention.ms);
    ids_start(s, node);
    ids_keep_for_removed(s, node, KEPT_MS);
    keyspace_limit_ids(ids_keyspace(s, node), IDS_WINDOW_MS, ID_MEMORY_BYTES);
    node_report_usage(sim_node(s, node), &usage);
}

static struct partition begin(uint64_t seed, uint32_t forget_after_ms, struct tally *tally)
{
    struct sim *s = ids_begin((struct sim_options){ .nodes = 3,
                                                    .seed = seed,
                                                    .seeds = 3,
                                                    .latency_ms_max = 1 + (uint32_t)(seed % 20),
                                                    .forget_after_ms = forget_after_ms,
                                                    .id_window_ms = IDS_WINDOW_MS,
                                                    .id_memory_bytes = ID_MEMORY_BYTES },
                              tally);
    for (uint32_t node = 0; node < s->options.nodes; node++) start(s, node);
    return (struct partition){ s, .absent = sim_random(s, s->options.nodes - 1) };
}

/* Restarts each running node with this chance, at the same time. */
static void restart_some(struct partition *p, uint32_t one_in)
{
    for (uint32_t node = 0; node < p->s->options.nodes; node++) {
        if (!sim_is_up(p->s, node) || sim_random(p->s, one_in - 1) > 0) continue;
        (sim_random(p->s, 1) == 0 ? sim_kill : sim_power_cut)(p->s, node);
        start(p->s, node);
    }
    sim_run_ms(p->s, DOWN_MS);
}

static void forget_absent(struct partition *p)
{
    sim_forget(p->s, draw_survivor(p), sim_machine(p->s, p->absent)->name);
    sim_run_ms(p->s, 1000);
}

static void return_and_check(struct partition *p)
{
    sim_heal_all(p->s);
    sim_run_ms(p->s, sim_random(p->s, 3000));
    restart_some(p, 6);
    sim_run_ms(p->s, 15000);
    check_counts(p);
}

/* The member's ids must reach their meters too. */
static void replay_timed_events(struct partition *p)
{
    for (uint32_t node = 0; node < p->s->options.nodes; node++) ids_keep_for_removed(p->s, node, IDS_WINDOW_MS);
    ids_heal(p->s);
    for (uint32_t number = TIMED_EVENT; number < p->count; number += REQUEST_KINDS) send(p, draw_survivor(p), number);
    sim_run_ms(p->s, 1000);
    check_counts(p);
}

void scenario_ids_of_forgotten_members(uint64_t seed, struct tally *tally)
{
    const bool is_automatic = seed % 2 == 0;
    struct partition p = begin(seed, is_automatic ? IDS_WINDOW_MS : 0, tally);
    if (sim_random(p.s, 1) == 0) (void)send_to_survivors(&p); /* otherwise the horizon has never risen */
    sim_run_ms(p.s, sim_random(p.s, 3 * IDS_WINDOW_MS));
    sim_isolate(p.s, p.absent);
    resend_across(&p);
    sim_run_ms(p.s, DOWN_MS);
    const uint32_t replayed = send_to_survivors(&p), reused = send_to_survivors(&p);
    if (sim_random(p.s, 2) == 0) restart_some(&p, 2);
    if (is_automatic) sim_run_ms(p.s, 2 * IDS_WINDOW_MS);
    if (!is_automatic) forget_absent(&p);
    for (uint32_t round = 0; round < 3; round++) {
        resend_across(&p);
        sim_run_ms(p.s, IDS_WINDOW_MS + sim_random(p.s, IDS_WINDOW_MS));
        if (round == 2) reuse_ids(&p, reused);
        restart_some(&p, 1 + sim_random(p.s, 3));
    }
    send(&p, p.absent, replayed + TIMED_EVENT);
    return_and_check(&p);
    replay_timed_events(&p);
    scenario_end(p.s);
}

static void expect_bounded_memory(struct partition *p)
{
    for (uint32_t node = 0; node < p->s->options.nodes; node++) {
        if (!sim_is_up(p->s, node) || node == p->absent) continue;
        const struct id_stats stats = keyspace_id_stats(ids_keyspace(p->s, node));
        scenario_expect(p->s, stats.bytes < ID_MEMORY_BYTES + ID_MEMORY_BYTES / 16, "ids stay within their limit");
        scenario_expect(p->s, stats.bytes - stats.exempt_bytes < ID_MEMORY_BYTES / 2, "ids do not seem to be full");
        scenario_expect(p->s, stats.abandoned == 0, "no ids count as abandoned");
    }
}

/* An autoscaler has replaced machines that never return, and their receipts fill the memory. Then a node is cut off. */
void scenario_ids_after_replacements(uint64_t seed, struct tally *tally)
{
    struct partition p = begin(seed, 0, tally);
    for (uint32_t i = 0; i < 2; i++) {
        sim_kill(p.s, p.absent);
        run_load(&p, DOWN_MS);
        forget_absent(&p);
        const uint32_t added = sim_add_node(p.s);
        start(p.s, added);
        sim_run_ms(p.s, DOWN_MS);
        run_load(&p, 7 * IDS_WINDOW_MS);
        expect_bounded_memory(&p);
        p.absent = draw_survivor(&p);
    }
    sim_isolate(p.s, p.absent);
    resend_across(&p);
    const uint32_t stalled = send_to_survivors(&p);
    run_load(&p, DOWN_MS);
    forget_absent(&p);
    run_load(&p, 7 * IDS_WINDOW_MS);
    expect_bounded_memory(&p);
    for (uint32_t i = 0; i < REQUEST_KINDS; i++) send(&p, p.absent, stalled + i); /* they waited in its sockets */
    return_and_check(&p);
    scenario_end(p.s);
}
