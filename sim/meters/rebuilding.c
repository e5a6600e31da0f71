/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/meters/rebuilding.h"

#include "keyspace/keys/key_job.h"
#include "keyspace/meter/id_blocks.h"
#include "node/context.h"
#include "node/ids/handover_round.h"
#include "sim/meters/recording.h"
#include "sim/scenarios/retry_faults.h"
#include "sim/scenarios/scenario_ids.h"
#include "sim/shorthands.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define ROUNDS 3u
#define ACTIONS 40u
#define SETTLE_MS 6000u

static const struct retry_faults faults = { billing_start, .revive_weight = 8, 2 * IDS_WINDOW_MS };

static uint32_t draw(struct sim *s, uint32_t below)
{
    return sim_random(s, below - 1);
}

static bool is_running(struct sim *s, uint32_t node)
{
    return sim_is_up(s, node) && !sim_machine(s, node)->paused;
}

static void change_key(struct sim *s, uint32_t node, uint32_t meter, struct change change)
{
    const char name[] = { (char)billing_key(ids_keyspace(s, node), meter).name.ptr[0], 0 };
    struct changed changed;
    const enum err err = ids_apply(s, node, name, change, 0, &changed);
    scenario_expect(s, err == ERR_OK || err == ERR_FENCED, "a meter is changed");
}

static void delete_key(struct sim *s, uint32_t node, uint32_t meter)
{
    change_key(s, node, meter, (struct change){ .kind = CHANGE_DELETE, .any_type = true });
}

static void send_some(struct billing *b, uint32_t node, uint32_t meter)
{
    for (uint32_t i = draw(b->sim, 4); i > 0; i--)
        recording_attempt(b, node, meter * METER_EVENTS + draw(b->sim, METER_EVENTS));
}

/* A deletion is hardest just before or after a member answers the poll of a handover. */
static void await_handover(struct sim *s)
{
    for (uint32_t ms = 0; ms < IDS_WINDOW_MS / 2 && is_running(s, 0); ms += 10) {
        if (handover_round_state(sim_node(s, 0)) == HANDOVER_POLLING) break;
        sim_run_ms(s, 10);
    }
    sim_run_ms(s, draw(s, 2 * s->options.latency_ms_max));
}

static void act(struct billing *b)
{
    struct sim *s = b->sim;
    const uint32_t node = draw(s, s->options.nodes), meter = draw(s, METERS), dice = draw(s, 16);
    if (dice == 0) await_handover(s);
    if (!is_running(s, node)) return;
    for (uint32_t other = 0; other < METERS; other++) {
        if (dice == 0 ? draw(s, 2) == 0 : dice == 1 && other == meter) delete_key(s, node, other);
    }
    if (dice > 0) send_some(b, node, meter);
    if (draw(s, 4) > 0) ids_commit(s, node);
}

/* As after a WAIT for all peers. Sometimes the receipts have expired too. */
static void settle(struct billing *b)
{
    retry_faults_revive(b->sim, &faults);
    sim_run_ms(b->sim, SETTLE_MS);
    if (draw(b->sim, 2) == 0) sim_run_ms(b->sim, draw(b->sim, 2 * IDS_WINDOW_MS));
}

static bool all_take_writes(struct sim *s)
{
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (keyspace_writes_refused(ids_keyspace(s, node)) != ERR_OK) return false;
    }
    return true;
}

/* The temporary meter is in database 1. */
static void rebuild(struct billing *b, uint32_t node, uint32_t meter)
{
    struct sim *s = b->sim;
    struct keyspace *k = ids_keyspace(s, node);
    const struct key_ref key = billing_key(k, meter);
    const struct key_copy copy = { key_in_db(key.name, key.hash, 1), key, .replaces = true, .moves = true };
    uint64_t commit;
    for (uint32_t number = meter * METER_EVENTS; number < (meter + 1) * METER_EVENTS; number++)
        recording_send(b, node, &copy.from, number);
    if (draw(s, 3) > 0) sim_run_ms(s, draw(s, 1u << draw(s, 14)));
    scenario_expect(s, sim_run_until(s, all_take_writes, MINUTE_MS), "nodes take writes");
    scenario_expect(s, keyspace_copy(k, &copy, &commit, NULL) == ERR_OK, "a rebuilt meter is renamed");
    ids_commit(s, node);
}

static bool has_duplicates_or_counts_once(struct billing *b, uint32_t node, uint32_t meter)
{
    const struct meter_times retention = billing_retention(b->sim, node);
    const uint64_t bounds_ms[] = { b->from_ms, b->from_ms + BILLED_DAYS * DAY_MS };
    struct keyspace *k = ids_keyspace(b->sim, node);
    const struct key_ref key = billing_key(k, meter);
    decimal total;
    struct usage usage;
    const enum err err =
        keyspace_meter_usage(k, &key, &retention, &(struct usage_query){ bounds_ms, &total, 1, true }, &usage);
    scenario_expect(b->sim, err == ERR_OK, "a meter can be read");
    if (usage.has_duplicates || usage.needs_repair) return true;
    scenario_expect(b->sim, total >= 0, "no more is subtracted than was recorded");
    for (uint32_t number = meter * METER_EVENTS; number < (meter + 1) * METER_EVENTS; number++) {
        if (billing_count(total, number) != 1)
            oracle_fail(b->sim, node, "METER", "event %u counts %u times after it was sent again", number,
                        billing_count(total, number));
    }
    return false;
}

static void check_all(struct billing *b)
{
    struct sim *s = b->sim;
    sim_run_ms(s, SETTLE_MS);
    for (uint32_t answer = 0, waited_ms = 0; answer < s->options.nodes * METERS && !s->is_unresolvable;) {
        scenario_expect(s, waited_ms < 11 * MINUTE_MS, "answers become complete");
        if (!has_duplicates_or_counts_once(b, answer / METERS, answer % METERS)) {
            answer++;
            continue;
        }
        sim_run_ms(s, 1000);
        waited_ms += 1000;
    }
}

static void resend_and_check(struct billing *b)
{
    settle(b);
    recording_replay_all(b);
    check_all(b);
}

/* The deletions and the events go to either side. Nothing is sent after the partition, and its end is the hardest time
 * for a complete answer. */
static void rebuild_in_partition(struct billing *b)
{
    struct sim *s = b->sim;
    const uint32_t nodes = s->options.nodes, reader = draw(s, nodes);
    settle(b);
    sim_isolate(s, draw(s, nodes));
    sim_run_ms(s, draw(s, 1u << draw(s, 14)));
    for (uint32_t meter = 0; meter < METERS; meter++) {
        const uint32_t node = draw(s, nodes);
        delete_key(s, node, meter);
        ids_commit(s, node);
    }
    sim_run_ms(s, METER_LEASE_MS); /* as the reply does */
    recording_replay_all(b);
    sim_run_ms(s, draw(s, 1u << draw(s, 16)));
    sim_heal_all(s);
    for (uint32_t waited_ms = 0; waited_ms < MINUTE_MS && !s->is_unresolvable; waited_ms += 100) {
        sim_run_ms(s, 100);
        if (!recording_confirms(b, reader)) continue;
        for (uint32_t meter = 0; meter < METERS; meter++) (void)has_duplicates_or_counts_once(b, reader, meter);
        break;
    }
    check_all(b);
}

void scenario_rebuilding(uint64_t seed, struct tally *tally)
{
    struct run run = { .sim = NULL };
    struct billing b = recording_begin(&run, seed, REMEMBERS_ALL, tally);
    struct sim *s = b.sim;
    for (uint32_t round = 0; round < ROUNDS; round++) {
        for (uint32_t meter = 0; meter < METERS && round > 0; meter++) delete_key(s, draw(s, s->options.nodes), meter);
        for (uint32_t i = 0; i < ACTIONS; i++) {
            act(&b);
            sim_run_ms(s, draw(s, 1u << draw(s, 12)));
            if (draw(s, 16) == 0) (void)retry_faults_inject(s, &faults, draw(s, s->options.nodes));
        }
        forces_end();
        resend_and_check(&b);
        if (draw(s, 2) == 0) rebuild_in_partition(&b);
    }
    for (uint32_t meter = 0; meter < METERS; meter++) rebuild(&b, draw(s, s->options.nodes), meter);
    resend_and_check(&b);
    rebuild_in_partition(&b);
    ids_heal(s);
    resend_and_check(&b);
    scenario_end(s);
}

static bool has_anchor(struct sim *s, uint32_t node)
{
    struct keyspace *k = ids_keyspace(s, node);
    const struct key_ref key = billing_key(k, 0);
    struct open_key o = key_lock(k, &key);
    const bool is_found = key_member_find(&o, KEY_METER, bytes_of_text(ANCHOR_NAME)).cell != 0;
    key_unlock(&o);
    return is_found;
}

static bool begins_handover(struct sim *s, uint32_t limit_ms)
{
    for (uint32_t ms = 0; ms < limit_ms && handover_round_state(sim_node(s, 0)) == HANDOVER_IDLE; ms++)
        sim_run_ms(s, 1);
    return handover_round_state(sim_node(s, 0)) != HANDOVER_IDLE;
}

/* Node 0 creates the anchors in its first handover, and its disk stalls until lead_ms before the second is due. Node 1
 * deletes the meters just before it receives the anchors, and node 0 cannot merge the deletion because its disk stalls
 * again. Returns whether the second handover began in that state, with anchors that both nodes had on disk. */
static bool delete_before_second_handover(struct billing *b, uint32_t lead_ms)
{
    struct sim *s = b->sim;
    const struct node *n = sim_node(s, 0);
    for (uint32_t number = 0; number < EVENTS; number++) recording_attempt(b, 0, number);
    ids_commit(s, 0);
    sim_run_ms(s, 30);
    sim_hold_disk(s, 0, true);
    for (uint32_t ms = 0; ms < 1000 && !has_anchor(s, 0); ms++) sim_run_ms(s, 1);
    sim_run_ms(s, IDS_WINDOW_MS * 9 / 10 - lead_ms);
    sim_partition_one_way(s, 0, 1);
    sim_hold_disk(s, 0, false);
    sim_run_ms(s, 20);
    const uint64_t anchors_seq = replicas_version(n->replicas, n->own)->durable;
    sim_hold_disk(s, 0, true);
    const bool misses_anchor = has_anchor(s, 0) && !has_anchor(s, 1);
    for (uint32_t meter = 0; meter < METERS; meter++) delete_key(s, 1, meter);
    ids_commit(s, 1);
    sim_heal_all(s);
    const bool has_begun =
        misses_anchor && begins_handover(s, 500) && receipt_sync_replicated_seq(n, n->own) >= anchors_seq;
    sim_run_ms(s, 100);
    sim_hold_disk(s, 0, false);
    return has_begun;
}

static struct billing begin_pair(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .seed = seed, .nodes = 2, .latency_ms_min = 1, .latency_ms_max = 2 };
    struct billing b = { .sim = ids_begin(options, tally), .remembered = REMEMBERS_ALL };
    b.from_ms = floor_round_down(RESOLUTION_DAY, sim_wall_ms(b.sim, 0)) - BILLED_DAYS * DAY_MS;
    for (uint32_t node = 0; node < options.nodes; node++) billing_start(b.sim, node);
    return b;
}

static void expect_no_meter(struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes * METERS; i++) {
        struct keyspace *k = ids_keyspace(s, i / METERS);
        const struct key_ref key = billing_key(k, i % METERS);
        struct read_result meter;
        keyspace_get(k, key.hash, key.name, &meter);
        scenario_expect(s, !meter.exists, "a meter without events does not exist");
    }
}

/* Another poll of node 0 may come between, and then delays the handover. So the timing varies until none does. */
void scenario_deletion_in_transit(uint64_t seed, struct tally *tally)
{
    bool has_begun = false;
    for (uint32_t lead_ms = 100; !has_begun; lead_ms += 25) {
        struct billing b = begin_pair(seed, tally);
        scenario_expect(b.sim, lead_ms < 400, "a handover begins before the deletion is merged");
        has_begun = delete_before_second_handover(&b, lead_ms);
        settle(&b);
        expect_no_meter(b.sim);
        recording_replay_all(&b);
        check_all(&b);
        scenario_end(b.sim);
    }
}

/* The nodes still have the receipts of the first attempts. */
void scenario_resend_after_expiry(uint64_t seed, struct tally *tally)
{
    struct billing b = begin_pair(seed, tally);
    struct sim *s = b.sim;
    const struct change expire = { .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 1000, .any_type = true };
    for (uint32_t number = 0; number < EVENTS; number++) recording_attempt(&b, 0, number);
    for (uint32_t meter = 0; meter < METERS; meter++) change_key(s, 0, meter, expire);
    ids_commit(s, 0);
    sim_run_ms(s, expire.at_ms + 10 + draw(s, 500));
    expect_no_meter(s);
    recording_replay_all(&b);
    check_all(&b);
    scenario_end(s);
}
