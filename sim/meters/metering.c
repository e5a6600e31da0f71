/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/meters/metering.h"

#include "crdt/replicas.h"
#include "keyspace/meter/open_meter.h"
#include "node/peers/timekeeper.h"
#include "sim/meters/recording.h"
#include "sim/scenarios/retry_faults.h"
#include "sim/scenarios/scenario_ids.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <inttypes.h>
#include <stdio.h>

#define SETTLE_MS 6000u

static uint32_t draw(const struct billing *b, uint32_t below)
{
    return (uint32_t)random_below(&b->sim->random, below);
}

enum own_fault { OWN_TORN_EVENT, OWN_REPLACED_DISK, OWN_LEAVE, OWN_FAULTS };
static const struct retry_faults faults = { billing_start, OWN_FAULTS, .revive_weight = 6, 3 * IDS_WINDOW_MS };

/* Asks for a complete answer, while other clients go on if `is_busy`. Returns whether it was complete. */
static bool invoice(struct billing *b, uint32_t node, bool is_busy)
{
    struct sim *s = b->sim;
    const struct machine *m = sim_machine(s, node);
    const uint32_t replies = m->admin_replies, incarnation = m->incarnation;
    const uint64_t requested_ms = sim_now_ms(s);
    char end[24];
    if (!m->up || m->paused) return false;
    snprintf(end, sizeof end, "%" PRIu64, b->from_ms + BILLED_DAYS * DAY_MS);
    sim_event(s, node,
              &(struct event){ .kind = EVENT_ADMIN_REQUEST,
                               .as.admin = { ADMIN_CONFIRM, ADMIN_CONFIRM, bytes_of_text(end) } });
    while (m->up && m->incarnation == incarnation && m->admin_replies == replies) {
        scenario_expect(s, sim_now_ms(s) < requested_ms + 3000, "a confirmation is answered in time");
        if (is_busy && draw(b, 100) == 0) recording_act(b);
        sim_run_ms(s, 1);
    }
    return m->up && m->incarnation == incarnation &&
           billing_check(b, node, m->admin_result == ADMIN_RESULT_DONE ? requested_ms : 0);
}

/* Faults */

static void settle(struct billing *b)
{
    retry_faults_revive(b->sim, &faults);
    sim_run_ms(b->sim, SETTLE_MS);
    recording_collect_replies(b);
}

/* What a crash or a lost disk leaves of an event that is never retried: some of its buckets. */
static void tear_event(struct billing *b, uint32_t node)
{
    settle(b);
    const uint32_t number = recording_event_at(b->count++);
    struct keyspace *k = ids_keyspace(b->sim, node);
    const struct key_ref key = billing_key(k, number / METER_EVENTS);
    const uint64_t at_ms = recording_draw_time(b);
    const uint32_t reached = 1 + draw(b, 6);
    uint64_t commit = 0;
    struct open_key o = key_lock(k, &key);
    for (enum resolution r = 0; r < RESOLUTIONS; r++) {
        if (reached >> r & 1)
            scenario_expect(b->sim, meter_add(&o, bucket_at(r, at_ms), billing_amount(number), &commit) == ERR_OK,
                            "a bucket is written");
    }
    key_unlock(&o);
    b->events[number] = (struct billed_event){ .first_ms = 1, .is_torn = true };
    ids_commit(b->sim, node);
    sim_run_ms(b->sim, 1000);
}

static bool holds_the_same(struct sim *s, uint32_t node, uint32_t peer)
{
    const struct replicas *own = node_replicas(sim_node(s, node)), *other = node_replicas(sim_node(s, peer));
    for (uint32_t replica = 1; replica < replicas_count(own); replica++) {
        const struct replica_version *version = replicas_version(own, replica);
        const uint32_t same = replicas_find(other, replicas_id(own, replica));
        if (version_highest_seq(version) == 0) continue;
        if (same == REPLICA_NONE || replicas_version(other, same)->durable < version_highest_seq(version) ||
            replicas_version(other, same)->fingerprint != version->fingerprint)
            return false;
    }
    return true;
}

/* Everything acknowledged has been replicated, as with WAIT. The last events reach only one peer, or none. */
static void replace_disk(struct billing *b, uint32_t node)
{
    struct sim *s = b->sim;
    const uint32_t first = b->count;
    settle(b);
    if (!holds_the_same(s, node, (node + 1) % s->options.nodes)) return;
    for (uint32_t other = 0; other < s->options.nodes; other++) {
        if (other != node && other != (node + 1) % s->options.nodes) sim_partition_one_way(s, node, other);
    }
    for (uint32_t i = 0; i < 3 && b->count < EVENTS; i++) {
        recording_attempt(b, node, recording_event_at(b->count++));
        ids_commit(s, node);
        sim_run_ms(s, draw(b, 40));
    }
    for (uint32_t i = first; i < b->count; i++)
        b->events[recording_event_at(i)].incarnation--; /* their replies are lost */
    sim_kill(s, node);
    sim_lose_disk(s, node);
    b->joining |= 1u << node;
    sim_heal_all(s);
    billing_start(s, node);
}

/* It hands over its data, and later joins again. */
static void leave(struct billing *b, uint32_t node)
{
    settle(b);
    recording_act(b);
    sim_leave(b->sim, node);
    for (uint32_t i = 0; i < 120 && sim_is_up(b->sim, node); i++) sim_run_ms(b->sim, 100);
    b->joining |= 1u << node;
    (void)invoice(b, (node + 1) % b->sim->options.nodes, false);
    settle(b);
}

static void inject_fault(struct billing *b, uint32_t node)
{
    const uint32_t fault = retry_faults_inject(b->sim, &faults, node);
    if (fault == OWN_TORN_EVENT && b->count < EVENTS) tear_event(b, node);
    if (fault == OWN_REPLACED_DISK) replace_disk(b, node);
    /* The last node's retention would end with it. */
    if (fault == OWN_LEAVE && node + 1 < b->sim->options.nodes) leave(b, node);
}

/* The end */

static void await_invoices(struct billing *b)
{
    for (uint32_t node = 0, waited_ms = 0; node < b->sim->options.nodes; waited_ms += 1000) {
        scenario_expect(b->sim, waited_ms < 2 * 60000, "answers become complete");
        if (invoice(b, node, false))
            node++;
        else
            sim_run_ms(b->sim, 1000);
    }
}

static void set_clocks(struct billing *b, uint64_t ahead_ms)
{
    for (uint32_t node = 0; node < b->sim->options.nodes; node++) sim_wall_offset(b->sim, node, (int64_t)ahead_ms);
    sim_run_ms(b->sim, CLOCK_JUMP_HOLD_MS);
}

/* The sweeper's clock jumps beyond all retention, with its peers and without them. The node with the longest retention
 * must still have its hours. */
static void survive_wrong_clock(struct billing *b)
{
    struct sim *s = b->sim;
    sim_wall_offset(s, 0, 100 * (int64_t)DAY_MS);
    sim_run_ms(s, SETTLE_MS);
    if (draw(b, 2) == 0) sim_isolate(s, 0);
    sim_run_ms(s, CLOCK_JUMP_HOLD_MS + 2 * SETTLE_MS);
    sim_wall_offset(s, 0, (int64_t)HOUR_MS);
    settle(b);
    struct keyspace *k = ids_keyspace(s, 0);
    const struct meter_times longest = billing_retention(b->sim, s->options.nodes - 1);
    const struct meter_times kept = floors_of_retention(&longest, keyspace_clock_ms(k));
    for (uint32_t meter = 0; meter < METERS; meter++) {
        const struct key_ref key = billing_key(k, meter);
        const struct open_key o = key_lock(k, &key);
        const struct meter_times floors = meter_floors(&o);
        key_unlock(&o);
        scenario_expect(s, floors.ms[RESOLUTION_HOUR] <= kept.ms[RESOLUTION_HOUR], "retained hours are not freed");
    }
}

static void await_consistent(struct billing *b, uint32_t nodes, uint64_t minutes_from_ms, uint64_t hours_from_ms)
{
    for (uint32_t node = 0, waited_ms = 0; node < nodes; waited_ms += 1000) {
        scenario_expect(b->sim, waited_ms < 2 * 60000, "buckets are repaired and freed");
        if (billing_is_consistent(b, node, minutes_from_ms, hours_from_ms))
            node++;
        else
            sim_run_ms(b->sim, 1000);
    }
}

static void await_no_ids(struct billing *b, enum id_level first, const char *what)
{
    for (uint32_t node = 0, waited_ms = 0; node < b->sim->options.nodes; waited_ms += 1000) {
        scenario_expect(b->sim, waited_ms < 2 * 60000, what);
        if (billing_has_ids(b, node, first))
            sim_run_ms(b->sim, 1000);
        else
            node++;
    }
}

/* The run so far has taken less than an hour. */
static void replay_untimed_within_the_day(struct billing *b)
{
    set_clocks(b, 23 * HOUR_MS);
    settle(b);
    recording_replay_untimed(b);
    ids_heal(b->sim);
    await_invoices(b);
}

/* The ids of events with a time have to survive this. */
static void run_out_of_memory(struct billing *b)
{
    struct keyspace *k = ids_keyspace(b->sim, draw(b, b->sim->options.nodes));
    keyspace_limit_bytes(k, keyspace_bytes(k) / 2);
    await_no_ids(b, ID_LEVEL_UNTIMED, "untimed ids are evicted at the memory limit");
    keyspace_limit_bytes(k, 0);
}

/* Only the last node's retention of ids still covers the events. */
static void replay_after_days(struct billing *b)
{
    set_clocks(b, 2 * DAY_MS + 6 * HOUR_MS);
    settle(b);
    recording_replay_all(b);
    ids_heal(b->sim);
    await_invoices(b);
    await_no_ids(b, ID_LEVEL_UNTIMED, "untimed ids are freed after a day");
}

static void await_expiry_of_ids(struct billing *b)
{
    set_clocks(b, 6 * DAY_MS);
    await_no_ids(b, ID_LEVEL_DAY, "ids are freed after their retention");
}

/* Days pass, the last of them with a member down. */
static void finish(struct billing *b)
{
    struct sim *s = b->sim;
    const uint32_t nodes = s->options.nodes;
    const uint64_t end_ms = b->from_ms + BILLED_DAYS * DAY_MS;
    set_clocks(b, HOUR_MS); /* starts a pass */
    await_consistent(b, nodes, 0, 0);
    await_invoices(b);
    survive_wrong_clock(b);
    replay_untimed_within_the_day(b);
    if (draw(b, 3) == 0) run_out_of_memory(b);
    replay_after_days(b);
    sim_kill(s, nodes - 1);
    sim_run_ms(s, SETTLE_MS);
    set_clocks(b, 4 * DAY_MS);
    await_consistent(b, nodes - 1, end_ms, nodes > 2 ? end_ms : 0);
    settle(b);
    await_consistent(b, nodes, end_ms, end_ms);
    await_expiry_of_ids(b);
    await_invoices(b);
}

void scenario_metering(uint64_t seed, struct tally *tally)
{
    struct run run = { .sim = NULL };
    struct billing b = recording_begin(&run, seed, REMEMBERS_HALF, tally);
    while (b.count < EVENTS) {
        recording_act(&b);
        sim_run_ms(b.sim, draw(&b, 1u << draw(&b, 9)));
        recording_collect_replies(&b);
        if (draw(&b, 6) == 0) (void)invoice(&b, draw(&b, b.sim->options.nodes), true);
        if (draw(&b, 16) == 0) inject_fault(&b, draw(&b, b.sim->options.nodes));
    }
    forces_end();
    retry_faults_revive(b.sim, &faults);
    ids_heal(b.sim);
    if (!b.sim->is_unresolvable) finish(&b);
    scenario_end(b.sim);
}
