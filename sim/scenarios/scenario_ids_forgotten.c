/* SPDX-License-Identifier: Apache-2.0 */
/* Clients resend increments and events across a partition, whose minority is usually forgotten. Each request has its
 * own key. */
#include "sim/scenarios/scenario_ids.h"

#include "keyspace/meter/meter.h"
#include "keyspace/receipts/unverified.h"
#include "sim/budgets/resend_client.h"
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

/* After the window, an id stands for a new request, unless it is that of an untimed event, or of an event in the
 * same minute. */
static void reuse_ids(struct partition *p, uint32_t first)
{
    for (uint32_t number = first; number < first + REQUEST_KINDS; number++) {
        p->requests[number].uses += p->requests[number].kind != EVENT;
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

static struct usage read_usage(struct partition *p, uint32_t node, uint32_t number)
{
    char name[16];
    snprintf(name, sizeof name, "r%u", number);
    struct keyspace *k = ids_keyspace(p->s, node);
    const struct key_ref key = key_in_db(bytes_of_text(name), keyspace_hash_key(k, bytes_of_text(name)), 0);
    const uint64_t today_ms = floor_round_down(RESOLUTION_DAY, sim_true_ms(p->s));
    const uint64_t bounds_ms[] = { today_ms - DAY_MS, today_ms + DAY_MS };
    decimal sum;
    struct usage usage;
    const enum err err =
        keyspace_meter_usage(k, &key, &retention, &(struct usage_query){ bounds_ms, &sum, 1, true }, &usage);
    scenario_expect(p->s, err == ERR_OK, "a meter can be read");
    return usage;
}

static int64_t read_count(struct partition *p, uint32_t node, uint32_t number)
{
    char name[16];
    snprintf(name, sizeof name, "r%u", number);
    if (p->requests[number].kind == INCREMENT) return sim_value(p->s, node, name);
    const struct usage usage = read_usage(p, node, number);
    scenario_expect(p->s, !usage.has_duplicates, "a meter has no duplicates left");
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

static struct time_range unverified_at(struct partition *p, uint32_t node)
{
    return keyspace_unverified_range(ids_keyspace(p->s, node));
}

static void expect_unverified(struct partition *p, struct time_range expected, const char *what)
{
    for (uint32_t node = 0; node < p->s->options.nodes; node++) {
        const struct time_range range = sim_is_up(p->s, node) ? unverified_at(p, node) : expected;
        scenario_expect(p->s, range.from_ms == expected.from_ms && range.to_ms == expected.to_ms, what);
    }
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
static void replay_events(struct partition *p)
{
    for (uint32_t node = 0; node < p->s->options.nodes; node++) ids_keep_for_removed(p->s, node, IDS_WINDOW_MS);
    ids_heal(p->s);
    for (uint32_t number = 0; number < p->count; number++) {
        if (p->requests[number].kind != INCREMENT) send(p, draw_survivor(p), number);
    }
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
    const uint32_t resent_late = p.count;
    for (uint32_t i = 0; i < REQUEST_KINDS; i++) send(&p, p.absent, add_request(&p));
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
    send(&p, p.absent, replayed + EVENT);
    send(&p, p.absent, replayed + TIMED_EVENT);
    send(&p, draw_survivor(&p), resent_late + EVENT);
    return_and_check(&p);
    expect_unverified(&p, (struct time_range){ 0 }, "nothing is unverified while the cluster has all receipts");
    replay_events(&p);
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

/* --- Returns after the receipts are gone --- */

enum loss { AFTER_THE_WEEK, FOR_MEMORY, DURING_THE_RETURN, LOSSES };

/* The first is an event that the cluster has, and the second is no event. */
enum cargo { REPLICATED_EVENT, EARLY_INCREMENT, EARLY_EVENT, EARLY_TIMED_EVENT, LATE_EVENT, CARGOES };

static uint32_t add_request_of(struct partition *p, enum request_kind kind)
{
    const uint32_t number = add_request(p);
    p->requests[number].kind = kind;
    if (kind == TIMED_EVENT) p->requests[number].at_ms -= HOUR_MS;
    return number;
}

/* Returns the request's number. */
static uint32_t stay_away(struct partition *p, enum loss loss, enum cargo cargo)
{
    const enum request_kind kind = cargo == EARLY_INCREMENT                                  ? INCREMENT
                                   : cargo == EARLY_TIMED_EVENT || cargo == REPLICATED_EVENT ? TIMED_EVENT
                                                                                             : EVENT;
    const uint32_t number = add_request_of(p, kind);
    if (cargo == REPLICATED_EVENT) send(p, p->absent, number);
    sim_run_ms(p->s, 1000);
    sim_isolate(p->s, p->absent);
    if (cargo != LATE_EVENT && cargo != REPLICATED_EVENT) send(p, p->absent, number);
    if (cargo == EARLY_EVENT) send(p, draw_survivor(p), number);
    run_load(p, DOWN_MS);
    forget_absent(p);
    run_load(p, 3 * IDS_WINDOW_MS);
    if (cargo == LATE_EVENT) p->requests[number].at_ms = sim_true_ms(p->s);
    if (cargo == LATE_EVENT) send(p, p->absent, number);
    if (cargo == LATE_EVENT || cargo == EARLY_TIMED_EVENT) send(p, draw_survivor(p), number);
    for (uint32_t node = 0; node < p->s->options.nodes && loss == AFTER_THE_WEEK; node++)
        ids_keep_for_removed(p->s, node, IDS_WINDOW_MS);
    run_load(p, 3 * IDS_WINDOW_MS);
    return number;
}

static void limit_ids(struct partition *p, uint64_t bytes)
{
    for (uint32_t node = 0; node < p->s->options.nodes; node++)
        keyspace_limit_ids(ids_keyspace(p->s, node), IDS_WINDOW_MS, bytes);
}

/* With one link missing, the corrector cannot poll. Meanwhile the nodes run out of memory. */
static void return_partly(struct partition *p)
{
    const uint32_t peer = draw_survivor(p);
    sim_heal(p->s, peer, p->absent);
    sim_heal(p->s, p->absent, peer);
    sim_run_ms(p->s, DOWN_MS);
    limit_ids(p, ID_MEMORY_BYTES / 4);
    run_load(p, 1000);
}

static void check_report(struct partition *p, uint64_t at_ms)
{
    const struct time_range range = unverified_at(p, p->absent), none = { 0 };
    scenario_expect(p->s, range.from_ms <= at_ms && at_ms <= range.to_ms, "an event that may count twice is reported");
    scenario_expect(p->s, range.to_ms - range.from_ms <= 2 * MINUTE_MS, "no other time is unverified");
    expect_unverified(p, range, "all nodes have the unverified range");
    restart_some(p, 1);
    expect_unverified(p, range, "the unverified range survives restarts");
    (void)keyspace_accept_unverified(ids_keyspace(p->s, draw_survivor(p)));
    sim_run_ms(p->s, SIM_HEARTBEAT_MS + 1000);
    expect_unverified(p, none, "an operator clears the range on all nodes");
    restart_some(p, 1);
    expect_unverified(p, none, "the range stays cleared after restarts");
}

static void return_late(struct partition *p, enum loss loss, enum cargo cargo)
{
    limit_ids(p, loss == FOR_MEMORY ? ID_MEMORY_BYTES / 2 : ID_MEMORY_DEFAULT);
    const uint32_t number = stay_away(p, loss, cargo), reader = draw_survivor(p);
    const bool is_reported = cargo >= EARLY_EVENT; /* it may have been resent at any time of the absence */
    if (loss == DURING_THE_RETURN) return_partly(p);
    sim_heal_all(p->s);
    for (uint32_t ms = 0; ms < 15000 && loss != DURING_THE_RETURN; ms += 50) {
        sim_run_ms(p->s, 50);
        if (p->requests[number].kind == INCREMENT || !resend_client_confirm(p->s, reader)) continue;
        const struct usage usage = read_usage(p, reader, number);
        const bool is_complete = !usage.has_duplicates && unverified_at(p, reader).to_ms == 0;
        scenario_expect(p->s, !is_complete || usage.total == DECIMAL_ONE, "a complete answer counts an event once");
    }
    sim_run_ms(p->s, DOWN_MS);
    if (is_reported) check_report(p, p->requests[number].at_ms);
    if (!is_reported || (cargo == EARLY_EVENT && loss == FOR_MEMORY)) check_counts(p);
    expect_unverified(p, (struct time_range){ 0 }, "no time is unverified without need");
}

void scenario_ids_after_late_returns(uint64_t seed, struct tally *tally)
{
    for (enum loss loss = 0; loss < LOSSES; loss++) {
        for (enum cargo cargo = loss == DURING_THE_RETURN ? LATE_EVENT : 0; cargo < CARGOES; cargo++) {
            struct partition p = begin(seed, 0, tally);
            sim_trace(p.s, p.absent, "late return: loss, cargo", loss, cargo);
            return_late(&p, loss, cargo);
            scenario_end(p.s);
        }
    }
}

/* --- A partition without a removal --- */

/* The majority has no events, so it abandons all its old receipts, and among them that of a recent correction. */
void scenario_events_beside_full_memory(uint64_t seed, struct tally *tally)
{
    struct partition p = begin(seed, 0, tally);
    p.absent = 1 + sim_random(p.s, 1); /* the first node is the corrector */
    const uint32_t corrected = add_request_of(&p, INCREMENT);
    sim_isolate(p.s, p.absent);
    send(&p, 0, corrected);
    send(&p, p.absent, corrected);
    sim_run_ms(p.s, IDS_WINDOW_MS / 2);
    sim_heal_all(p.s);
    for (uint32_t ms = 0; keyspace_id_stats(ids_keyspace(p.s, 0)).corrected == 0; ms += 100) {
        scenario_expect(p.s, ms < 15000, "the duplicate is corrected");
        sim_run_ms(p.s, 100);
    }
    sim_run_ms(p.s, 300);
    sim_isolate(p.s, p.absent);
    const uint32_t event = add_request_of(&p, TIMED_EVENT);
    send(&p, p.absent, event);
    send(&p, 0, add_request_of(&p, INCREMENT));
    sim_run_ms(p.s, 2 * IDS_WINDOW_MS);
    keyspace_limit_ids(ids_keyspace(p.s, 0), IDS_WINDOW_MS, 1024);
    send(&p, 0, add_request_of(&p, INCREMENT));
    scenario_expect(p.s, keyspace_id_stats(ids_keyspace(p.s, 0)).abandoned > 0, "the memory is full");
    limit_ids(&p, ID_MEMORY_BYTES);
    send(&p, 0, event);
    return_and_check(&p);
    scenario_end(p.s);
}
