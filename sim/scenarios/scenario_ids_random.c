/* SPDX-License-Identifier: Apache-2.0 */
/* Clients retry on random nodes under faults. Each request adds to its own base-32 digit of a counter, so the final
 * value shows how often each was counted, and errors cannot cancel out. */
#include "sim/scenarios/scenario_ids.h"

#include "keyspace/receipts/removals.h"
#include "sim/scenarios/retry_faults.h"
#include "sim/world/faults.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define COUNTERS 12u
#define DIGITS 11u
#define DIGIT_BITS 5u
#define REQUESTS (COUNTERS * DIGITS)
#define RETRY_MS (IDS_WINDOW_MS - 1000) /* less the clock skew */
#define FORGET_STREAM UINT64_C(0x666f72676574)

/* The workload besides increments. The last one breaks the conditions for exactness, but must lose nothing. */
enum mix { MIX_GROWTH, MIX_TTLS, MIX_DELETES, MIX_DRAINS, MIX_LOW_MEMORY, MIX_COUNT };

struct request {
    uint64_t first_ms;
    uint32_t copies; /* attempts that were accepted as new */
    bool is_acknowledged, may_be_deleted, was_deleted;
    uint32_t node, incarnation; /* of the latest accepted attempt */
    uint64_t commit;
};

struct request_log {
    struct sim *s;
    enum mix mix;
    struct request requests[REQUESTS];
    uint32_t count;
    int64_t drained[COUNTERS];
};

static uint32_t draw(const struct request_log *h, uint32_t below)
{
    return (uint32_t)random_below(&h->s->random, below);
}

static const char *name_of(uint32_t counter)
{
    static const char names[COUNTERS][2] = { "a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l" };
    return names[counter];
}

static uint32_t digit_of(int64_t value, uint32_t request)
{
    return (uint32_t)((uint64_t)value >> DIGIT_BITS * (request % DIGITS)) % (1u << DIGIT_BITS);
}

static bool is_committed(const struct sim *s, uint32_t node, uint64_t commit)
{
    return (s->options.async ? sim_machine(s, node)->written : sim_machine(s, node)->synced) >= commit;
}

static void attempt(struct request_log *h, uint32_t node, uint32_t number)
{
    struct request *q = &h->requests[number];
    const struct change change = { .kind = CHANGE_ADD, .amount = INT64_C(1) << DIGIT_BITS * (number % DIGITS) };
    struct changed changed;
    if (sim_now_ms(h->s) - q->first_ms > RETRY_MS) return;
    const enum err err = ids_apply(h->s, node, name_of(number / DIGITS), change, number + 1, &changed);
    if (err == ERR_FENCED || (err == ERR_IDS_FULL && h->mix == MIX_LOW_MEMORY)) return;
    if (err != ERR_OK) oracle_fail(h->s, node, "SCENARIO", "an id is refused: %s", err_text(err));
    scenario_expect(h->s, q->copies > 0 || !changed.is_replay, "a first attempt is no replay");
    q->copies += !changed.is_replay;
    q->node = node;
    q->incarnation = sim_machine(h->s, node)->incarnation;
    q->commit = sim_reply_commit(h->s, node, changed.after.commit);
}

static void collect_replies(struct request_log *h)
{
    for (struct request *q = h->requests; q < h->requests + h->count; q++)
        q->is_acknowledged |=
            sim_machine(h->s, q->node)->incarnation == q->incarnation && is_committed(h->s, q->node, q->commit);
}

/* Waits for the reply, so that the outcome is known. */
static void other_command(struct request_log *h, uint32_t node, uint32_t counter)
{
    struct change change = { .kind = h->mix == MIX_DELETES ? CHANGE_DELETE : CHANGE_DRAIN };
    struct changed changed;
    if (h->mix == MIX_TTLS) change = (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = 86400000 };
    sim_machine(h->s, node)->crash = CRASH_NONE;
    if (ids_apply(h->s, node, name_of(counter), change, 0, &changed) != ERR_OK) return;
    ids_commit(h->s, node);
    while (!is_committed(h->s, node, changed.after.commit)) sim_run_ms(h->s, 5);
    if (h->mix == MIX_DRAINS) h->drained[counter] += changed.applied;
    for (uint32_t i = counter * DIGITS; h->mix == MIX_DELETES && i < (counter + 1) * DIGITS; i++) {
        struct request *q = &h->requests[i];
        q->may_be_deleted |= q->copies > 0;
        q->was_deleted |= q->node == node && q->incarnation == sim_machine(h->s, node)->incarnation;
    }
}

static void client_acts(struct request_log *h, uint32_t node)
{
    if (!sim_is_up(h->s, node) || sim_machine(h->s, node)->paused) return;
    if (h->mix == MIX_LOW_MEMORY) keyspace_limit_ids(ids_keyspace(h->s, node), IDS_WINDOW_MS, 100000);
    if (h->count == 0 || draw(h, 3) == 0) h->requests[h->count++].first_ms = sim_now_ms(h->s);
    const uint32_t number = h->count - 1 - draw(h, 1 + draw(h, h->count < 20 ? h->count : 20));
    attempt(h, node, number);
    if (h->mix != MIX_GROWTH && h->mix != MIX_LOW_MEMORY && draw(h, 12) == 0) other_command(h, node, number / DIGITS);
    if (draw(h, 4) > 0) ids_commit(h->s, node);
}

static const struct retry_faults faults = { ids_start, .own_count = 1, .revive_weight = 4, 4 * IDS_WINDOW_MS };

static void inject_fault(struct request_log *h, uint32_t node)
{
    struct sim *s = h->s;
    if (retry_faults_inject(s, &faults, node) == NO_OWN_FAULT || h->mix != MIX_GROWTH || s->options.nodes >= 5) return;
    retry_faults_revive(s, &faults);
    ids_start(s, draw(h, 2) ? sim_add_copy(s, node) : sim_add_node(s));
    sim_run_ms(s, 3000); /* until the members know of it, they do not keep receipts for it */
}

static void keep_for_removed(struct sim *s, uint64_t kept_ms)
{
    for (uint32_t node = 0; node < s->options.nodes; node++) ids_keep_for_removed(s, node, kept_ms);
}

/* Deletions have their own anomalies with a forgotten member. */
static void forget_a_member(struct request_log *h, uint64_t seed)
{
    struct sim *s = h->s;
    struct random random;
    random_init(&random, seed ^ FORGET_STREAM);
    if (h->mix == MIX_DELETES || random_below(&random, 2) == 0) return;
    const uint32_t absent = (uint32_t)random_below(&random, s->options.nodes), other = (absent + 1) % s->options.nodes;
    retry_faults_revive(s, &faults);
    keep_for_removed(s, REMOVAL_KEPT_MS);
    sim_isolate(s, absent);
    for (uint32_t number = REQUESTS - 8; number < REQUESTS; number++) {
        const uint32_t node = number % 2 == 0 ? absent : other;
        attempt(h, node, number);
        ids_commit(s, node);
    }
    sim_run_ms(s, 2 * SIM_PEER_TIMEOUT_MS);
    collect_replies(h);
    sim_forget(s, other, sim_machine(s, absent)->name);
    sim_run_ms(s, (uint32_t)random_below(&random, 4 * IDS_WINDOW_MS));
    sim_heal_all(s);
    sim_run_ms(s, 2 * IDS_WINDOW_MS);
    keep_for_removed(s, 0);
}

static void check_counts(struct request_log *h, uint32_t node)
{
    for (uint32_t i = 0; i < h->count; i++) {
        const struct request *q = &h->requests[i];
        const int64_t value = sim_value(h->s, node, name_of(i / DIGITS));
        const uint32_t counted = digit_of(value + h->drained[i / DIGITS], i);
        const uint32_t least = q->is_acknowledged && !q->may_be_deleted;
        const uint32_t most = h->mix == MIX_LOW_MEMORY ? q->copies : q->copies > q->was_deleted;
        scenario_expect(h->s, value == sim_value(h->s, 0, name_of(i / DIGITS)), "all nodes agree");
        if (counted < least || counted > most)
            oracle_fail(h->s, node, "SCENARIO", "request %u with %u copies counts %u times in mix %d", i, q->copies,
                        counted, (int)h->mix);
    }
}

void scenario_ids_at_random(uint64_t seed, struct tally *tally)
{
    struct run run = { .sim = NULL };
    random_init(&run.random, seed);
    struct sim_options options = { .seed = seed, .nodes = 2 + run_draw(&run, 3) };
    options.async = run_draw(&run, 3) == 0;
    options.latency_ms_max = 1 + run_draw(&run, 80);
    options.sync_ms_max = 1 + run_draw(&run, 40);
    struct request_log h = { .s = ids_begin(options, tally), .mix = run_draw(&run, MIX_COUNT) };
    for (uint32_t node = 0; node < options.nodes; node++) sim_wall_offset(h.s, node, draw(&h, 500));
    run.sim = h.s;
    forces_draw(&run);
    forces_begin(&run);
    while (h.count < REQUESTS) {
        client_acts(&h, draw(&h, h.s->options.nodes));
        sim_run_ms(h.s, draw(&h, 1u << draw(&h, 9)));
        collect_replies(&h);
        if (draw(&h, 16) == 0) inject_fault(&h, draw(&h, h.s->options.nodes));
    }
    forces_end();
    forget_a_member(&h, seed);
    retry_faults_revive(h.s, &faults);
    ids_heal(h.s);
    for (uint32_t node = 0; node < h.s->options.nodes && !h.s->is_unresolvable; node++) check_counts(&h, node);
    scenario_end(h.s);
}
