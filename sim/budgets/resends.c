/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/resends.h"

#include "keyspace/receipts/receipts.h"
#include "node/peers/timekeeper.h"
#include "sim/application/cluster.h"
#include "sim/budgets/resend_client.h"
#include "sim/scenarios/scenario_ids.h"
#include "sim/world/lifecycle.h"
#include "sim/world/regions.h"
#include "sim/world/world.h"

#define WINDOW_MS 8000u
#define LOAD_GAP_MS (WINDOW_MS / 4 + 100) /* so that each step takes a chunk of receipts */
#define ID_MEMORY_BYTES (320u << 10)      /* holds the first window of an outage */
#define FILLING_STEPS 36u                 /* these overflow it */
#define ABANDONED_MS 5600u                /* the age at which a receipt without room is gone */
#define RECONNECT_MS 4500u
#define RELAY_DELAY_MS 200u
#define COMPLETE_MS_MAX 30000u
#define NO_NODE UINT32_MAX

/* The second region has one node. */
enum layout { ONE_REGION, ABSENT_REGION, ABSENT_BESIDE_REGION };

/* When the absent member runs copies, as bits. */
enum resend_time { AT_FAILOVER = 1, AFTER_ABANDONMENT = 2, JUST_BEFORE_RETURN = 4 };

enum ending {
    RETURNS,
    RETURNS_LATE,    /* after the records have expired */
    RETURNS_TOO_FEW, /* in time, but another member is then down until they have */
    IS_FORGOTTEN,
};

struct outage_plan {
    enum layout layout;
    unsigned resends;
    enum ending ending;
    bool has_no_id_memory;
    bool limits_only_absent; /* that member has no memory for ids, and the others have plenty */
    bool forgets_early;      /* the absent member is forgotten at the start of the outage */
    bool is_unverified;      /* the expected result */
};

struct outage {
    struct sim *sim;
    struct outage_plan plan;
    struct resend_client client;
    uint32_t absent, foreign; /* the latter is in the second region, or NO_NODE */
};

#define FOR_EACH_RUNNING(o, node)                                                                                      \
    for (uint32_t node = 0; node < (o)->sim->options.nodes; node++)                                                    \
        if (sim_is_up((o)->sim, node))

/* --- The cluster --- */

static bool one_in(const struct outage *o, uint32_t count)
{
    return sim_random(o->sim, count - 1) == 0;
}

static struct keyspace *keyspace_of(const struct outage *o, uint32_t node)
{
    return node_keyspace(sim_node(o->sim, node));
}

static uint32_t draw_survivor(const struct outage *o)
{
    return (o->absent + 1 + sim_random(o->sim, o->sim->options.nodes - 2)) % o->sim->options.nodes;
}

static uint32_t draw_home_survivor(const struct outage *o)
{
    uint32_t node = draw_survivor(o);
    while (node == o->foreign) node = draw_survivor(o);
    return node;
}

static void start_node(const struct outage *o, uint32_t node)
{
    const struct member_usage usage = { .settings[SHARED_BUDGET_IDS] = RESEND_RETENTION_MS };
    sim_start(o->sim, node);
    if (o->plan.limits_only_absent)
        keyspace_limit_ids(keyspace_of(o, node), WINDOW_MS, node == o->absent ? 1 : ID_MEMORY_DEFAULT);
    ids_keep_for_removed(o->sim, node, 3 * RESEND_RETENTION_MS);
    node_report_usage(sim_node(o->sim, node), &usage);
}

static void crash(const struct outage *o, uint32_t node)
{
    (one_in(o, 2) ? sim_kill : sim_power_cut)(o->sim, node);
}

static void restart(const struct outage *o, uint32_t node)
{
    crash(o, node);
    start_node(o, node);
    sim_run_ms(o->sim, RECONNECT_MS);
}

static void restart_all(const struct outage *o)
{
    FOR_EACH_RUNNING(o, node)
    {
        crash(o, node);
        start_node(o, node);
    }
    sim_run_ms(o->sim, RECONNECT_MS);
}

static void start_cluster(struct outage *o, uint64_t seed, struct random *random, struct tally *tally)
{
    struct sim_options options = { .seed = seed,
                                   .nodes = o->plan.layout == ONE_REGION ? 3 : 4,
                                   .seeds = 3,
                                   .unchecked = true,
                                   .has_gc = true,
                                   .backoff_ms_max = 1000,
                                   .id_window_ms = WINDOW_MS,
                                   .id_memory_bytes = o->plan.has_no_id_memory ? 1024 : ID_MEMORY_BYTES };
    options.latency_ms_max = 1 + (uint32_t)random_below(random, 8);
    options.snapshot_bytes = random_below(random, 2) * 4096;
    options.grace_ms = (uint32_t)random_below(random, 2) * 10000;
    struct sim *s = o->sim = o->client.sim = sim_new(&options);
    s->tally = tally;
    random_init(&s->random, random_u64(random));
    o->absent = one_in(o, 3) ? 0 : sim_random(s, options.nodes - 1); /* the first node is the corrector */
    o->foreign = o->plan.layout == ONE_REGION      ? NO_NODE
                 : o->plan.layout == ABSENT_REGION ? o->absent
                                                   : draw_survivor(o);
    if (o->foreign != NO_NODE) sim_put_in_west(s, o->foreign);
    for (uint32_t node = 0; node < options.nodes; node++) start_node(o, node);
    sim_run_ms(s, FOUNDED_MS);
}

/* --- The outage --- */

static void settle_on_absent(struct outage *o, uint32_t request)
{
    resend_client_settle(&o->client, request, o->absent,
                         o->absent == o->foreign ? CONSISTENCY_STRICT : CONSISTENCY_LOCAL);
}

static void settle_on_survivor(struct outage *o, uint32_t request)
{
    resend_client_settle(&o->client, request, draw_home_survivor(o), CONSISTENCY_STRICT);
}

static uint32_t track(struct outage *o, enum resend_time time)
{
    const uint32_t request = resend_client_track(&o->client);
    o->client.tracked[request].may_be_unverified = time != AT_FAILOVER || o->plan.has_no_id_memory;
    return request;
}

/* Each side also gets a request of its own, so both write the same block of records. */
static void resend_across(struct outage *o, enum resend_time time)
{
    for (uint32_t left = 1 + sim_random(o->sim, 2); left > 0; left--) {
        const uint32_t request = track(o, time);
        const bool is_absent_first = one_in(o, 2);
        (is_absent_first ? settle_on_absent : settle_on_survivor)(o, request);
        sim_run_ms(o->sim, sim_random(o->sim, time == AT_FAILOVER ? 500 : WINDOW_MS - 1000));
        (is_absent_first ? settle_on_survivor : settle_on_absent)(o, request);
    }
    settle_on_absent(o, resend_client_track(&o->client));
    settle_on_survivor(o, resend_client_track(&o->client));
}

static void fail_over(struct outage *o)
{
    const uint32_t request = track(o, AT_FAILOVER);
    const enum consistency level = o->plan.has_no_id_memory || one_in(o, 2) ? CONSISTENCY_STRICT : CONSISTENCY_LOCAL;
    resend_client_lose_reply(&o->client, request, o->absent);
    resend_client_settle(&o->client, request, draw_survivor(o), level);
    resend_across(o, AT_FAILOVER);
}

static void run_load(struct outage *o, uint32_t steps)
{
    for (uint32_t i = 0; i < steps; i++) {
        resend_client_add_load(&o->client, draw_survivor(o));
        if (o->absent == o->foreign && o->plan.resends & AFTER_ABANDONMENT && one_in(o, 2))
            resend_client_add_load(&o->client, o->absent);
        sim_run_ms(o->sim, LOAD_GAP_MS);
        if (one_in(o, 24)) restart(o, draw_survivor(o));
    }
}

static void delete_and_resend(struct outage *o)
{
    const uint32_t node = draw_home_survivor(o), other = draw_home_survivor(o);
    resend_client_delete_and_resend(&o->client, node, other, sim_random(o->sim, WINDOW_MS));
}

static bool knows_abandoned_steps(const struct outage *o, uint32_t node)
{
    const struct receipts *r = keyspace_receipts(keyspace_of(o, node));
    for (uint32_t i = 0; i < r->logs_count; i++) {
        if (r->logs[i]->steps.abandoned_end > 0) return true;
    }
    return false;
}

static void run_outage(struct outage *o)
{
    const unsigned resends = o->plan.resends;
    if (resends & AT_FAILOVER) fail_over(o);
    sim_isolate(o->sim, o->absent);
    if (resends <= AT_FAILOVER && one_in(o, 2)) crash(o, o->absent);
    if (o->plan.forgets_early) {
        sim_run_ms(o->sim, RECONNECT_MS + sim_random(o->sim, WINDOW_MS));
        sim_override_vote(o->sim, draw_home_survivor(o), sim_machine(o->sim, o->absent)->name);
        sim_run_ms(o->sim, RECONNECT_MS);
    }
    run_load(o, o->plan.has_no_id_memory ? 8 : FILLING_STEPS);
    scenario_expect(o->sim, o->plan.forgets_early || knows_abandoned_steps(o, draw_survivor(o)),
                    "the outage outlasts the receipts");
    if (resends & AFTER_ABANDONMENT) resend_across(o, AFTER_ABANDONMENT);
    delete_and_resend(o);
    run_load(o, 6);
    if (o->plan.ending == RETURNS_LATE) sim_run_ms(o->sim, RESEND_RETENTION_MS * 4 / 3);
    if (one_in(o, 3)) restart_all(o);
    if (!(resends & JUST_BEFORE_RETURN)) return;
    const uint32_t request = track(o, JUST_BEFORE_RETURN);
    settle_on_survivor(o, request);
    sim_run_ms(o->sim, ABANDONED_MS);
    settle_on_absent(o, request);
}

static bool has_all_members(struct sim *s)
{
    bool has_all = true;
    for (uint32_t node = 0; node < s->options.nodes && has_all; node++) {
        const struct view *view = sim_view(s, node);
        has_all = view->ring_count == s->options.nodes;
        view_drop(view);
    }
    return has_all;
}

static void end_outage(struct outage *o)
{
    struct sim *s = o->sim;
    const uint32_t survivor = draw_home_survivor(o);
    if (o->plan.ending == IS_FORGOTTEN) {
        if (sim_is_up(s, o->absent)) crash(o, o->absent);
        o->client.lost_nodes = 1u << o->absent;
        sim_override_vote(s, survivor, sim_machine(s, o->absent)->name);
        sim_run_ms(s, RECONNECT_MS);
        return;
    }
    if (o->plan.ending == RETURNS_TOO_FEW) crash(o, survivor);
    sim_heal_all(s);
    if (!sim_is_up(s, o->absent)) start_node(o, o->absent);
    if (o->plan.forgets_early) scenario_expect(s, sim_run_until(s, has_all_members, 30000), "the member rejoins");
    if (o->plan.ending == RETURNS_TOO_FEW) {
        sim_run_ms(s, RESEND_RETENTION_MS * 4 / 3);
        start_node(o, survivor);
    } else if (one_in(o, 3)) { /* during the comparison, the audit or the corrections */
        sim_run_ms(s, sim_random(s, 5000));
        restart(o, sim_random(s, s->options.nodes - 1));
    }
}

/* --- The results --- */

static void check_sums(struct outage *o)
{
    const uint64_t deadline_ms = o->sim->now_ms + COMPLETE_MS_MAX;
    for (bool are_complete = false; !are_complete; sim_run_ms(o->sim, sim_random(o->sim, 200))) {
        scenario_expect(o->sim, o->sim->now_ms < deadline_ms, "answers become complete");
        are_complete = true;
        FOR_EACH_RUNNING(o, node) are_complete &= resend_client_check_meters(&o->client, node);
    }
    sim_run_ms(o->sim, 1000);
    FOR_EACH_RUNNING(o, node) resend_client_check_budgets(&o->client, node);
}

static void expect_range(const struct outage *o, struct time_range expected, const char *what)
{
    FOR_EACH_RUNNING(o, node)
    {
        const struct time_range range = keyspace_unverified_range(keyspace_of(o, node));
        scenario_expect(o->sim, range.from_ms == expected.from_ms && range.to_ms == expected.to_ms, what);
    }
}

static void check_unverified_range(struct outage *o)
{
    const struct time_range none = { 0 }, range = keyspace_unverified_range(keyspace_of(o, draw_survivor(o)));
    if (!o->plan.is_unverified) {
        expect_range(o, none, "no steps are unverified without need");
        return;
    }
    scenario_expect(o->sim, range.to_ms > 0, "unseen steps near abandoned ones are unverified");
    expect_range(o, range, "all nodes have the unverified range");
    restart_all(o);
    expect_range(o, range, "the unverified range survives restarts");
    sim_run_ms(o->sim, FOUNDED_MS); /* until the nodes have nothing else to journal */
    (void)keyspace_accept_unverified(keyspace_of(o, draw_survivor(o)));
    sim_run_ms(o->sim, SIM_HEARTBEAT_MS + 100);
    expect_range(o, none, "an operator clears the range on all nodes");
    restart_all(o);
    expect_range(o, none, "the range stays cleared after restarts");
}

/* The receipts have expired by now, so only the records can stop these. */
static void resend_all(struct outage *o)
{
    for (uint32_t request = 0; request < o->client.tracked_count; request++) {
        const struct time_range sent = o->client.tracked[request].sent;
        if (sent.from_ms + RESEND_RETENTION_MS < sim_true_ms(o->sim) + 1000) continue;
        settle_on_survivor(o, request);
        o->client.tracked[request].sent = sent;
    }
}

/* A cluster that has restarted as a whole may free nothing in its first minute. */
static void await_established_clocks(const struct outage *o)
{
    const uint64_t end_ms = o->sim->now_ms + CLOCK_STARTUP_MS;
    FOR_EACH_RUNNING(o, node)
    {
        while (timekeeper_options(sim_node(o->sim, node)) != 0 && o->sim->now_ms < end_ms) sim_run_ms(o->sim, 1000);
    }
}

static void check_results(struct outage *o)
{
    check_sums(o);
    await_established_clocks(o);
    FOR_EACH_RUNNING(o, node) ids_keep_for_removed(o->sim, node, 0);
    sim_run_ms(o->sim, 2 * (uint64_t)WINDOW_MS);
    FOR_EACH_RUNNING(o, node)
    scenario_expect(o->sim, keyspace_id_stats(keyspace_of(o, node)).count == 0, "all receipts are dropped");
    resend_all(o);
    check_sums(o);
    check_unverified_range(o);
}

static void run_plans(const struct outage_plan *plans, uint32_t count, uint64_t seed, struct tally *tally)
{
    struct random random;
    random_init(&random, seed);
    for (uint32_t i = 0; i < count; i++) {
        struct outage o = { .plan = plans[i] };
        start_cluster(&o, seed, &random, tally);
        sim_trace(o.sim, o.absent, "outage: plan, foreign node", i, o.foreign);
        delete_and_resend(&o);
        run_outage(&o);
        end_outage(&o);
        check_results(&o);
        sim_free(o.sim);
    }
}

void scenario_resends_in_one_region(uint64_t seed, struct tally *tally)
{
    static const struct outage_plan plans[] = {
        { ONE_REGION, AT_FAILOVER | AFTER_ABANDONMENT | JUST_BEFORE_RETURN, .ending = RETURNS },
        { ONE_REGION, AT_FAILOVER, .ending = RETURNS_LATE },
        { ONE_REGION, AT_FAILOVER | AFTER_ABANDONMENT, .ending = IS_FORGOTTEN },
        { ONE_REGION, AT_FAILOVER | AFTER_ABANDONMENT, RETURNS_LATE, .is_unverified = true },
        { ONE_REGION, AT_FAILOVER | AFTER_ABANDONMENT, RETURNS_TOO_FEW, .is_unverified = true },
    };
    run_plans(plans, sizeof plans / sizeof *plans, seed, tally);
}

void scenario_resends_in_two_regions(uint64_t seed, struct tally *tally)
{
    static const struct outage_plan plans[] = {
        { ABSENT_REGION, AT_FAILOVER, .ending = RETURNS_LATE },
        { ABSENT_REGION, AT_FAILOVER | AFTER_ABANDONMENT, RETURNS, .is_unverified = true },
        { ABSENT_REGION, AT_FAILOVER | AFTER_ABANDONMENT, .ending = IS_FORGOTTEN },
        { ABSENT_BESIDE_REGION, AT_FAILOVER | AFTER_ABANDONMENT, .ending = RETURNS },
        { ABSENT_BESIDE_REGION, 0, RETURNS, .has_no_id_memory = true },
        { ABSENT_REGION, AT_FAILOVER, RETURNS, .has_no_id_memory = true, .is_unverified = true },
        { ABSENT_REGION, JUST_BEFORE_RETURN, RETURNS, .has_no_id_memory = true, .is_unverified = true },
    };
    run_plans(plans, sizeof plans / sizeof *plans, seed, tally);
}

void scenario_resends_of_forgotten_members(uint64_t seed, struct tally *tally)
{
    static const struct outage_plan plans[] = {
        { ONE_REGION, AT_FAILOVER | AFTER_ABANDONMENT | JUST_BEFORE_RETURN, RETURNS, .forgets_early = true },
        { ONE_REGION, AT_FAILOVER, RETURNS_LATE, .forgets_early = true },
        { ABSENT_REGION, AT_FAILOVER, RETURNS_LATE, .forgets_early = true },
        { ABSENT_REGION, AT_FAILOVER | AFTER_ABANDONMENT, RETURNS, .forgets_early = true, .is_unverified = true },
        { ABSENT_REGION, AFTER_ABANDONMENT, RETURNS, .limits_only_absent = true, .forgets_early = true,
          .is_unverified = true },
    };
    run_plans(plans, sizeof plans / sizeof *plans, seed, tally);
}

/* --- The ledger --- */

/* One more step makes a region continue the other's rows. */
static void check_ledger(struct outage *o, struct consumer *consumer)
{
    for (uint32_t round = 0; round < 2; round++) {
        if (round > 0) settle_on_survivor(o, resend_client_track(&o->client));
        check_sums(o);
        REQUIRE(consumer_conclude(consumer, UINT32_MAX));
        resend_client_check_rows(&o->client, draw_survivor(o), consumer);
    }
    for (uint32_t budget = 0; budget < TRACKED_BUDGETS; budget++) row_store_check_joined(&consumer->store, budget);
}

void scenario_ledger_with_resends(uint64_t seed, struct tally *tally)
{
    static const struct outage_plan plans[] = {
        { ONE_REGION, AT_FAILOVER | AFTER_ABANDONMENT | JUST_BEFORE_RETURN, .ending = RETURNS },
        { ABSENT_REGION, AT_FAILOVER | AFTER_ABANDONMENT, RETURNS, .is_unverified = true },
        { ABSENT_BESIDE_REGION, AT_FAILOVER | AFTER_ABANDONMENT, .ending = RETURNS },
    };
    struct random random;
    random_init(&random, seed);
    for (const struct outage_plan *plan = plans; plan < plans + sizeof plans / sizeof *plans; plan++) {
        struct outage o = { .plan = *plan };
        start_cluster(&o, seed, &random, tally);
        struct consumer *consumer = consumer_new(o.sim, o.foreign == NO_NODE ? UINT32_MAX : ~(1u << o.foreign), 0);
        consumer_start(consumer);
        sim_run_ms(o.sim, RECONNECT_MS); /* the other region gets the settings */
        delete_and_resend(&o);
        run_outage(&o);
        end_outage(&o);
        check_ledger(&o, consumer);
        sim_free(o.sim);
        consumer_free(consumer);
    }
}

/* --- Resends while a region catches up --- */

enum catch_up { AT_INFORMED_NODE, AT_ITS_PEER, WITHOUT_ROOM, BEFORE_RECONNECTION, CATCH_UP_KINDS };

/* The link lasts until this node learns that receipts were abandoned, which is before it gets the records. */
static void connect_briefly(const struct outage *o, uint32_t node)
{
    const uint64_t deadline_ms = o->sim->now_ms + RECONNECT_MS;
    sim_heal(o->sim, o->foreign, node);
    sim_heal(o->sim, node, o->foreign);
    for (; !knows_abandoned_steps(o, node); sim_run_ms(o->sim, 1))
        scenario_expect(o->sim, o->sim->now_ms < deadline_ms, "the regions reconnect");
    sim_isolate(o->sim, o->foreign);
}

enum relay_event { RELAY_AWAITED, RELAY_RELEASED };

/* Delays what this node sends within its region, from the moment when it learns that receipts were abandoned. */
static void delay_relay(void *context, uint32_t event, uint32_t informed)
{
    const struct outage *o = context;
    if (event == RELAY_RELEASED) {
        sim_heal_all(o->sim);
    } else if (knows_abandoned_steps(o, informed)) {
        FOR_EACH_RUNNING(o, node)
        {
            if (node != informed && node != o->foreign) sim_partition_one_way(o->sim, informed, node);
        }
        sim_plan_at(o->sim, RELAY_DELAY_MS, RELAY_RELEASED, informed);
    } else {
        sim_plan_at(o->sim, 1, RELAY_AWAITED, informed);
    }
}

/* A client reads the meters from the first node that reconnects, as early as it can. */
static void read_at_reconnection(struct outage *o, uint32_t informed)
{
    const uint64_t deadline_ms = o->sim->now_ms + COMPLETE_MS_MAX;
    sim_heal(o->sim, o->foreign, informed);
    sim_heal(o->sim, informed, o->foreign);
    sim_plan(o->sim, delay_relay, o);
    sim_plan_at(o->sim, 1, RELAY_AWAITED, informed);
    for (; !resend_client_check_meters(&o->client, informed); sim_run_ms(o->sim, 1))
        scenario_expect(o->sim, o->sim->now_ms < deadline_ms, "an answer becomes complete");
}

static void resend_during_catch_up(struct outage *o, enum catch_up kind)
{
    const uint32_t informed = draw_survivor(o), request = resend_client_track(&o->client);
    uint32_t node = informed;
    const bool is_at_peer = kind == AT_ITS_PEER || kind == BEFORE_RECONNECTION;
    while (is_at_peer && node == informed) node = draw_survivor(o);
    settle_on_survivor(o, resend_client_track(&o->client));
    sim_run_ms(o->sim, 2 * (uint64_t)WINDOW_MS);
    sim_isolate(o->sim, o->foreign);
    sim_run_ms(o->sim, RECONNECT_MS);
    keyspace_limit_ids(keyspace_of(o, o->foreign), WINDOW_MS, 1);
    if (kind == WITHOUT_ROOM) keyspace_limit_ids(keyspace_of(o, node), WINDOW_MS, 1);
    settle_on_absent(o, request);
    sim_run_ms(o->sim, ABANDONED_MS);
    if (kind != BEFORE_RECONNECTION) connect_briefly(o, informed);
    o->client.tracked[request].may_be_unverified = kind != AT_INFORMED_NODE;
    resend_client_settle(&o->client, request, node, CONSISTENCY_STRICT);
    resend_client_settle(&o->client, resend_client_track(&o->client), node, CONSISTENCY_STRICT);
    if (kind == BEFORE_RECONNECTION)
        read_at_reconnection(o, informed);
    else
        sim_run_ms(o->sim, sim_random(o->sim, 2 * WINDOW_MS));
    sim_heal_all(o->sim);
    check_sums(o);
    /* The peer may have been informed in time, and the sums have shown whether it was. */
    const bool is_marked = keyspace_unverified_range(keyspace_of(o, node)).to_ms > 0;
    o->plan.is_unverified = kind == AT_ITS_PEER ? is_marked : kind != AT_INFORMED_NODE;
}

void scenario_resends_during_catch_up(uint64_t seed, struct tally *tally)
{
    struct random random;
    random_init(&random, seed);
    for (enum catch_up kind = 0; kind < CATCH_UP_KINDS; kind++) {
        struct outage o = { .plan.layout = ABSENT_REGION };
        start_cluster(&o, seed, &random, tally);
        resend_during_catch_up(&o, kind);
        check_results(&o);
        sim_free(o.sim);
    }
}
