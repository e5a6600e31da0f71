/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/meters/recording.h"

#include "node/context.h"
#include "sim/scenarios/scenario_ids.h"
#include "sim/world/world.h"

#include <inttypes.h>
#include <stdio.h>

#define RETRY_MS (IDS_WINDOW_MS - 1000) /* less the clock skew */

static uint32_t draw(const struct billing *b, uint32_t below)
{
    return (uint32_t)random_below(&b->sim->random, below);
}

struct billing recording_begin(struct run *run, uint64_t seed, enum remembered_events remembered, struct tally *tally)
{
    random_init(&run->random, seed * 15485863 + 3);
    struct sim_options options = { .seed = seed, .seeds = 2, .nodes = 2 + run_draw(run, 3) };
    options.async = run_draw(run, 3) == 0;
    options.latency_ms_max = 1 + run_draw(run, 80);
    options.sync_ms_max = 1 + run_draw(run, 40);
    struct billing b = { .sim = run->sim = ids_begin(options, tally), .remembered = remembered };
    b.from_ms = floor_round_down(RESOLUTION_DAY, sim_wall_ms(b.sim, 0)) - BILLED_DAYS * DAY_MS;
    for (uint32_t node = 0; node < options.nodes; node++) billing_start(b.sim, node);
    forces_draw(run);
    run->one_in[FORCE_SCAN_SPLIT] = seed % 2 ? 8 : 0;
    forces_begin(run);
    return b;
}

/* Few, so that events share buckets. */
uint64_t recording_draw_time(const struct billing *b)
{
    return b->from_ms + draw(b, BILLED_DAYS) * DAY_MS + draw(b, 3) * 11 * HOUR_MS + draw(b, 3) * MINUTE_MS;
}

/* Integer and fractional amounts occur in both halves. */
static bool is_remembered(const struct billing *b, uint32_t number)
{
    return b->remembered == REMEMBERS_ALL || (b->remembered == REMEMBERS_HALF && number % 2 == 0);
}

/* The server holds back an event with an id while such a node loads or catches up. If it reaches no peer, it is for the
 * load balancer to avoid it. */
static bool is_joining(struct billing *b, uint32_t node)
{
    const struct node *n = sim_node(b->sim, node);
    if (n->ready && membership_has_members(&n->members) && initial_sync_state(n) == SYNC_IDLE)
        b->joining &= ~(1u << node);
    return b->joining >> node & 1;
}

/* A remembered event is sent live, from a file, or both, with any time in its minute. Those that are only in files
 * share one id, and have a minute each. */
static struct meter_event draw_attempt(struct billing *b, uint32_t number)
{
    struct billed_event *e = &b->events[number];
    const bool remembered = is_remembered(b, number), shares_id = remembered && number / 2 % 3 == 2;
    if (e->at_ms == 0 || !remembered) e->at_ms = recording_draw_time(b);
    if (shares_id) e->at_ms = floor_round_down(RESOLUTION_HOUR, e->at_ms) + number % METER_EVENTS * MINUTE_MS;
    e->at_ms = e->at_ms - e->at_ms % MINUTE_MS + draw(b, MINUTE_MS);
    const bool is_dated = shares_id || (remembered && number / 2 % 3 == 1 && draw(b, 2) == 0);
    return (struct meter_event){
        billing_amount(number), e->at_ms, true, remembered, { .low = shares_id ? 0 : number + 1 }, .is_dated = is_dated
    };
}

static bool send_event(struct billing *b, uint32_t node, const struct key_ref *key, uint32_t number,
                       uint64_t *ret_commit)
{
    struct keyspace *k = ids_keyspace(b->sim, node);
    const struct meter_times retention = billing_retention(b->sim, node);
    if (is_joining(b, node)) return false;
    const struct meter_event event = draw_attempt(b, number);
    struct recorded recorded;
    const enum err err = keyspace_meter_record(k, key, &retention, &event, &recorded);
    if (err == ERR_FENCED || (err == ERR_IDS_FULL && billing_has_little_memory(b->sim))) return false;
    if (err == ERR_OK && recorded.outcome == RECORD_NO_TIME && keyspace_ttls_refused(k)) return false;
    scenario_expect(b->sim, err == ERR_OK && recorded.outcome <= RECORD_REPLAYED, "an event is accepted");
    *ret_commit = sim_reply_commit(b->sim, node, recorded.commit);
    return true;
}

/* A node refuses writes while it changes its replica ID. */
static void wait_to_retry(struct billing *b, uint32_t *retries)
{
    scenario_expect(b->sim, ++*retries < 300, "an event is accepted in the end");
    sim_run_ms(b->sim, 100);
}

void recording_send(struct billing *b, uint32_t node, const struct key_ref *key, uint32_t number)
{
    uint64_t commit;
    for (uint32_t retries = 0; !send_event(b, node, key, number, &commit);) wait_to_retry(b, &retries);
}

static bool attempt(struct billing *b, uint32_t node, uint32_t number)
{
    struct billed_event *e = &b->events[number];
    if (e->first_ms == 0) e->first_ms = sim_now_ms(b->sim);
    if (e->is_torn || (b->remembered == REMEMBERS_NONE && sim_now_ms(b->sim) - e->first_ms > RETRY_MS)) return true;
    const struct key_ref key = billing_key(ids_keyspace(b->sim, node), number / METER_EVENTS);
    if (!send_event(b, node, &key, number, &e->commit)) return false;
    e->last_ms = sim_now_ms(b->sim);
    e->node = node;
    e->incarnation = sim_machine(b->sim, node)->incarnation;
    return true;
}

void recording_attempt(struct billing *b, uint32_t node, uint32_t number)
{
    (void)attempt(b, node, number);
}

static void replay(struct billing *b, bool remembered)
{
    for (uint32_t number = 0, retries = 0; number < EVENTS; number++) {
        while (is_remembered(b, number) == remembered && !attempt(b, draw(b, b->sim->options.nodes), number))
            wait_to_retry(b, &retries);
    }
    for (uint32_t node = 0; node < b->sim->options.nodes; node++) ids_commit(b->sim, node);
}

void recording_replay_all(struct billing *b)
{
    replay(b, true);
}

void recording_replay_untimed(struct billing *b)
{
    replay(b, false);
}

void recording_act(struct billing *b)
{
    const uint32_t node = draw(b, b->sim->options.nodes);
    if (!sim_is_up(b->sim, node) || sim_machine(b->sim, node)->paused) return;
    if (b->count < EVENTS && (b->count == 0 || draw(b, 3) == 0)) b->count++;
    recording_attempt(b, node, recording_event_at(b->count - 1 - draw(b, 1 + draw(b, b->count < 12 ? b->count : 12))));
    const uint32_t old = recording_event_at(draw(b, b->count));
    if (b->remembered != REMEMBERS_NONE) recording_attempt(b, node, old);
    if (draw(b, 4) > 0) ids_commit(b->sim, node);
}

void recording_collect_replies(struct billing *b)
{
    for (struct billed_event *e = b->events; e < b->events + EVENTS; e++) {
        const struct machine *m = sim_machine(b->sim, e->node);
        const bool is_acknowledged =
            m->up && m->incarnation == e->incarnation && (b->sim->options.async ? m->written : m->synced) >= e->commit;
        if (e->last_ms > 0 && e->acknowledged_ms == 0 && is_acknowledged) e->acknowledged_ms = sim_now_ms(b->sim);
    }
}

bool recording_confirms(struct billing *b, uint32_t node)
{
    const struct machine *m = sim_machine(b->sim, node);
    const uint32_t replies = m->admin_replies, incarnation = m->incarnation;
    char end[24];
    snprintf(end, sizeof end, "%" PRIu64, b->from_ms + BILLED_DAYS * DAY_MS);
    sim_event(b->sim, node,
              &(struct event){ .kind = EVENT_ADMIN_REQUEST,
                               .as.admin = { ADMIN_CONFIRM, ADMIN_CONFIRM, bytes_of_text(end) } });
    for (uint32_t waited_ms = 0; m->admin_replies == replies; waited_ms++) {
        if (!m->up || m->incarnation != incarnation) return false;
        scenario_expect(b->sim, waited_ms < 3000, "a confirmation is answered in time");
        sim_run_ms(b->sim, 1);
    }
    return m->admin_result == ADMIN_RESULT_DONE;
}
