/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/stuck_disks.h"

#include "command/counter.h"
#include "node/routing.h"
#include "sim/application/cluster.h"
#include "sim/world/session.h"
#include "sim/world/world.h"

#define NODES_MAX 5u
#define ROUNDS 6u
#define STEP_MS 5u
#define CHECK_PERIOD_MS 100u
#define MOVED_MS 4500u /* of the promised 6 s, a load balancer's health checks need the rest */
#define REPLY_MS 2000u /* a client gives up after this time */
#define RETURN_MS 45000u
#define IDLE_MS 3000u
#define KEY "hits"

/* How a client finds its node. */
enum route { ROUTE_PRIMARY, ROUTE_SLOT, ROUTE_ANY_READY, ROUTE_COUNT };
enum request_stage { REQUEST_NONE, REQUEST_WAITING, REQUEST_HELD };

struct routed_client {
    struct sim_session session;
    enum request_stage stage;
    uint64_t sent_ms, due_ms;
    bool expects_reply;
};

/* The sets of nodes have a bit for each. */
struct stuck_disks {
    struct run run;
    uint32_t region; /* the nodes that the clients use; any other is in a second region */
    enum consistency level;
    struct routed_client clients[ROUTE_COUNT];
    uint32_t routes; /* a bit for each client that sends */
    int64_t acknowledged, applied;
    /* What the clients expect at the moment. */
    uint32_t stay_ready, stay_away;
    bool expects_replies;
};

static uint32_t draw(struct stuck_disks *d, uint32_t below)
{
    return run_draw(&d->run, below);
}

static uint32_t draw_node(struct stuck_disks *d, uint32_t nodes)
{
    for (;;) {
        const uint32_t node = draw(d, NODES_MAX);
        if (nodes >> node & 1) return node;
    }
}

static uint32_t all_nodes(const struct sim *s)
{
    return (1u << s->options.nodes) - 1;
}

static uint32_t node_of(const struct sim *s, const struct view_member *m)
{
    uint32_t node = 0;
    while (strcmp(sim_machine(s, node)->name, m->node) != 0) node++;
    return node;
}

static uint32_t ready_nodes(struct sim *s)
{
    uint32_t ready = 0;
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (!sim_is_up(s, node)) continue;
        const struct view *view = sim_view(s, node);
        ready |= (uint32_t)view->ready << node;
        view_drop(view);
    }
    return ready;
}

/* --- Clients --- */

/* It may ask a node whose disk hangs. Returns false if it gets no answer. */
static bool find_node(struct stuck_disks *d, enum route route, uint32_t *ret_node)
{
    struct sim *s = d->run.sim;
    const uint32_t asked = draw_node(d, d->region);
    if (!sim_is_up(s, asked) || sim_machine(s, asked)->paused) return false;
    const struct view *view = sim_view(s, asked);
    const struct view_member *found = view->ready ? view->self : NULL;
    if (route == ROUTE_PRIMARY) found = routing_confirmed_primary(view);
    if (route == ROUTE_SLOT) found = view->primary ? routing_slot_owner(view, draw(d, ROUTING_SLOTS)) : NULL;
    if (!found && route != ROUTE_ANY_READY && d->expects_replies)
        oracle_fail(s, asked, "STEPS_ASIDE", "the node names no primary, or no owner of a slot");
    if (found) *ret_node = node_of(s, found);
    view_drop(view);
    return found != NULL;
}

static void end_request(struct stuck_disks *d, struct routed_client *c)
{
    sim_session_close(&c->session);
    c->stage = REQUEST_NONE;
    c->due_ms = d->run.sim->now_ms + draw(d, 300);
}

static void send_to(struct stuck_disks *d, struct routed_client *c, uint32_t node)
{
    struct sim *s = d->run.sim;
    if (d->stay_away >> node & 1) oracle_fail(s, node, "STEPS_ASIDE", "a client is sent to a node whose disk hangs");
    if (!sim_is_up(s, node) || sim_machine(s, node)->paused) return;
    sim_session_open(&c->session, s, node);
    c->stage = REQUEST_WAITING;
    c->sent_ms = s->now_ms;
    c->expects_reply = d->expects_replies;
    (void)sim_session_send(&c->session, (struct request_profile){ d->level, USES_NO_VALUES, .writes = true });
}

static void increment(struct stuck_disks *d, struct routed_client *c)
{
    struct command_context *context = &c->session.context;
    struct read_result reading;
    if (gate_is_closed(keyspace_merge_gate(c->session.service.keyspace))) return;
    REQUIRE(command_add(context, command_key(context, bytes_of_text(KEY)), 1, &reading) == ERR_OK);
    d->applied++;
    c->stage = REQUEST_HELD;
    sim_session_end_feed(&c->session);
}

static void advance(struct stuck_disks *d, struct routed_client *c)
{
    struct sim *s = d->run.sim;
    const struct machine *m = sim_machine(s, c->session.node);
    if (!sim_session_is_open(&c->session)) {
        end_request(d, c);
    } else if (m->paused) {
        return;
    } else if (c->stage == REQUEST_HELD && flush_acknowledged(&m->flush.state) >= c->session.context.wait_commit) {
        d->acknowledged++;
        s->tally->checks[CHECK_STEPS_ASIDE] += c->expects_reply && d->stay_away != 0;
        end_request(d, c);
    } else if (s->now_ms - c->sent_ms > REPLY_MS) {
        if (c->expects_reply && d->expects_replies)
            oracle_fail(s, c->session.node, "STEPS_ASIDE", "a write hangs although this node's disk works");
        end_request(d, c);
    } else if (c->stage == REQUEST_WAITING && sim_session_poll(&c->session) == ADMIT_RUN) {
        increment(d, c);
    }
}

static void check_probes(struct stuck_disks *d)
{
    struct sim *s = d->run.sim;
    const uint32_t ready = ready_nodes(s);
    s->tally->checks[CHECK_STAYS_READY]++;
    if (d->stay_ready & ~ready)
        oracle_fail(s, (uint32_t)__builtin_ctz(d->stay_ready & ~ready), "STAYS_READY", "it is not ready, without need");
    if (d->stay_away & ready)
        oracle_fail(s, (uint32_t)__builtin_ctz(d->stay_away & ready), "STEPS_ASIDE", "it is ready, but its disk hangs");
}

static void serve(struct stuck_disks *d, uint32_t ms)
{
    struct sim *s = d->run.sim;
    for (uint32_t served_ms = 0; served_ms < ms; served_ms += STEP_MS) {
        for (enum route route = 0; route < ROUTE_COUNT; route++) {
            struct routed_client *c = &d->clients[route];
            uint32_t node = 0;
            if (c->stage != REQUEST_NONE)
                advance(d, c);
            else if (d->routes >> route & 1 && s->now_ms >= c->due_ms && find_node(d, route, &node))
                send_to(d, c, node);
        }
        if (served_ms % CHECK_PERIOD_MS == 0) check_probes(d);
        sim_run_ms(s, STEP_MS);
    }
}

/* --- Faults --- */

static void hold_disks(struct sim *s, uint32_t nodes, bool is_held)
{
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (nodes >> node & 1) sim_hold_disk(s, node, is_held);
    }
}

static void slow_disks(struct stuck_disks *d, uint32_t nodes, uint32_t ms)
{
    for (uint32_t node = 0; node < d->run.sim->options.nodes; node++) {
        if (nodes >> node & 1) sim_slow_disk(d->run.sim, node, ms + draw(d, 1 + ms / 4));
    }
}

/* An idle node cannot know that its disk hangs, so the promised time begins with a write. */
static void write_directly(struct stuck_disks *d, uint32_t nodes)
{
    for (uint32_t node = 0; node < d->run.sim->options.nodes; node++) {
        if (!(nodes >> node & 1)) continue;
        struct routed_client c = { 0 };
        sim_session_open(&c.session, d->run.sim, node);
        increment(d, &c);
        sim_session_close(&c.session);
    }
}

/* Some of the region's nodes, but not all. */
static uint32_t draw_victims(struct stuck_disks *d)
{
    const uint32_t survivor = draw_node(d, d->region), others = d->region & ~(1u << survivor);
    return 1u << draw_node(d, others) | (draw(d, 3) == 0 ? draw(d, 1u << NODES_MAX) & others : 0);
}

static void await_stepping_aside(struct stuck_disks *d, uint32_t victims)
{
    d->stay_ready &= ~victims;
    write_directly(d, victims);
    serve(d, MOVED_MS);
    d->stay_away = victims;
    d->expects_replies = true;
}

static void hang_some_disks(struct stuck_disks *d)
{
    const uint32_t victims = draw_victims(d);
    hold_disks(d->run.sim, victims, true);
    await_stepping_aside(d, victims);
    serve(d, 3000 + draw(d, 15000));
}

/* Writes still reach the file. */
static void hang_some_syncs(struct stuck_disks *d)
{
    const uint32_t victims = draw_victims(d), hang_ms = 8000 + draw(d, 12000);
    slow_disks(d, victims, hang_ms);
    await_stepping_aside(d, victims);
    slow_disks(d, victims, 0);
    serve(d, hang_ms - MOVED_MS);
}

/* After a long hang, the disk works for moments between shorter ones. */
static void hang_again_and_again(struct stuck_disks *d)
{
    const uint32_t victims = draw_victims(d);
    hold_disks(d->run.sim, victims, true);
    await_stepping_aside(d, victims);
    serve(d, draw(d, 8000));
    d->expects_replies = false; /* the victims take part in the region lock whenever they can */
    for (uint32_t i = 0; i < 4; i++) {
        hold_disks(d->run.sim, victims, false);
        serve(d, 100 + draw(d, 2000));
        hold_disks(d->run.sim, victims, true);
        serve(d, 2000 + draw(d, 3000));
    }
}

/* A disk that hangs every 10 s or so may move the clients a few times, but not each time. */
static void hang_periodically(struct stuck_disks *d)
{
    const uint32_t victim = 1u << draw_node(d, d->region);
    d->stay_ready &= ~victim;
    for (uint32_t i = 0; i < 3; i++) {
        hold_disks(d->run.sim, victim, true);
        write_directly(d, victim);
        serve(d, MOVED_MS);
        hold_disks(d->run.sim, victim, false);
        if (i > 0) d->stay_away = victim;
        serve(d, 7000);
    }
}

static void hang_briefly(struct stuck_disks *d)
{
    hold_disks(d->run.sim, draw_victims(d), true);
    serve(d, draw(d, 2500));
}

/* As when the region shares its storage. Only one node may have clients, so that the others notice nothing. */
static void slow_all_disks(struct stuck_disks *d)
{
    if (draw(d, 2) == 0)
        hold_disks(d->run.sim, d->region, true);
    else
        slow_disks(d, d->region, 1500 + draw(d, 5000));
    write_directly(d, 1u << draw_node(d, d->region));
    serve(d, 10000 + draw(d, 15000));
}

/* The process stops in the middle of an append, on a disk that works. */
static void freeze_a_node(struct stuck_disks *d)
{
    const uint32_t node = draw_node(d, d->region);
    write_directly(d, 1u << node);
    sim_pause(d->run.sim, node);
    serve(d, 3000 + draw(d, 4000));
    sim_resume(d->run.sim, node);
    serve(d, 3000);
}

/* A slow node is better than none. */
static void lose_the_faster_nodes(struct stuck_disks *d)
{
    struct sim *s = d->run.sim;
    const uint32_t victim = 1u << draw_node(d, d->region), others = d->region & ~victim;
    slow_disks(d, victim, 4000);
    await_stepping_aside(d, victim);
    d->stay_ready = d->stay_away = 0;
    d->expects_replies = false;
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (others >> node & 1) sim_kill(s, node);
    }
    serve(d, 2 * SIM_PEER_TIMEOUT_MS + 6000);
    d->stay_ready = victim;
    serve(d, 5000);
    d->stay_ready = 0;
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (others >> node & 1) sim_start(s, node);
    }
}

/* --- The run --- */

static bool are_all_healthy(struct sim *s)
{
    bool is_healthy = true;
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        const struct view *view = sim_view(s, node);
        is_healthy &= view->ready && view->self->status.rank > 0 && disk_state_of(view->self->status.disk) == DISK_OK;
        view_drop(view);
    }
    return is_healthy;
}

/* No client writes meanwhile. */
static void heal(struct stuck_disks *d)
{
    struct sim *s = d->run.sim;
    hold_disks(s, all_nodes(s), false);
    slow_disks(d, all_nodes(s), 0);
    for (enum route route = 0; route < ROUTE_COUNT; route++) end_request(d, &d->clients[route]);
    sim_run_ms(s, 9000); /* for a sync that has begun */
    s->tally->checks[CHECK_RETURNS]++;
    if (!sim_run_until(s, are_all_healthy, RETURN_MS)) oracle_fail(s, 0, "RETURNS", "a node stays away, or unsynced");
    sim_run_ms(s, IDLE_MS);
}

static void run_round(struct stuck_disks *d)
{
    static void (*const faults[])(struct stuck_disks *) = {
        slow_all_disks,       freeze_a_node,
        hang_some_disks,      hang_some_syncs, /* the first two suit a single node */
        hang_again_and_again, hang_periodically,
        hang_briefly,         lose_the_faster_nodes,
    };
    d->level = draw(d, 2) == 0 ? CONSISTENCY_LOCAL : CONSISTENCY_EXACT;
    d->routes = draw(d, 1u << ROUTE_COUNT);
    d->stay_ready = all_nodes(d->run.sim);
    d->stay_away = 0;
    d->expects_replies = false;
    serve(d, draw(d, 2000));
    faults[draw(d, d->region == 1 ? 2 : sizeof faults / sizeof *faults)](d);
    heal(d);
}

static void check_counts(struct stuck_disks *d)
{
    struct sim *s = d->run.sim;
    if (!sim_run_until(s, sim_is_converged, RUN_CONVERGE_MS)) oracle_fail(s, 0, "CONVERGED", "writes do not arrive");
    const int64_t count = sim_value(s, 0, KEY);
    if (count < d->acknowledged || count > d->applied)
        oracle_fail(s, 0, "RETURNS", "the count is %lld after %lld acknowledged increments", (long long)count,
                    (long long)d->acknowledged);
}

void scenario_stuck_disks(uint64_t seed, struct tally *tally)
{
    struct stuck_disks d = { .run.options = { .seed = seed, .tally = tally } };
    random_init(&d.run.random, seed * 49979687 + 29);
    const uint32_t east = draw(&d, 2) == 0 ? 3 : 1 + draw(&d, NODES_MAX - 1), nodes = east + (draw(&d, 3) == 0);
    cluster_draw(&d.run, nodes, &(struct client){ 0 });
    struct sim *s = d.run.sim;
    s->options.seeds = nodes > 1 ? 2 : 1;
    d.region = (1u << east) - 1;
    for (uint32_t node = 0; node < nodes; node++) sim_machine(s, node)->region = node < east ? "east" : "west";
    sim_start_all(s);
    sim_run_ms(s, FOUNDED_MS);
    for (uint32_t round = 0; round < ROUNDS; round++) run_round(&d);
    check_counts(&d);
    sim_free(s);
}
