/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/operator/deployment.h"

#include "sim/world/world.h"

#define PROBE_EVERY_MS 100u
#define BUSY_STEP_MS 2u
#define IDLE_STEP_MS 20u
#define FAST_LOADING_MS_MAX 300u
#define RETRY_MS 500u /* of a command that was refused */

uint32_t deployment_draw(struct deployment *d, uint32_t below)
{
    return (uint32_t)random_below(&d->random, below);
}

uint32_t deployment_nodes(const struct deployment *d)
{
    uint32_t nodes = 0;
    for (uint32_t site = 0; site < SITES_MAX; site++) nodes |= d->sites[site].nodes;
    return nodes;
}

static uint32_t running_nodes(const struct deployment *d)
{
    uint32_t running = 0;
    FOR_EACH_NODE (node, deployment_nodes(d)) running |= (uint32_t)sim_is_up(d->sim, node) << node;
    return running;
}

/* --- Time --- */

static void start_due_nodes(struct deployment *d)
{
    FOR_EACH_NODE (node, d->starting) {
        sim_machine(d->sim, node)->is_loading = d->sim->now_ms >= d->launch_ms[node];
        if (d->sim->now_ms < d->start_ms[node]) continue;
        d->starting &= ~(1u << node);
        d->with_data |= 1u << node;
        sim_start(d->sim, node);
    }
}

static uint32_t passing_nodes(const struct deployment *d, uint32_t nodes, enum probe probe)
{
    uint32_t passing = 0;
    FOR_EACH_NODE (node, nodes) passing |= (uint32_t)probe_get(d->sim, node, probe).passes << node;
    return passing;
}

/* The moment at which a node begins to pass is the most likely one for a wrong answer, so the clients use it. */
static void check_health(struct deployment *d)
{
    const uint32_t passing = passing_nodes(d, deployment_nodes(d), d->probe);
    if (passing != d->passing) sim_trace(d->sim, 0, "passing nodes: now, before", passing, d->passing);
    if (passing & ~d->passing) d->request_due_ms = 0;
    d->passing = passing;
    d->probe_due_ms = d->sim->now_ms + 1 + deployment_draw(d, 2 * PROBE_EVERY_MS);
}

/* A complete answer has to be right on any node, so a query needs no load balancer. */
static void send_requests(struct deployment *d)
{
    for (uint32_t site = 0; site < SITES_MAX; site++) {
        const uint32_t nodes = d->sites[site].nodes & ~d->drained & running_nodes(d);
        for (enum request_kind kind = 0; kind < REQUEST_KINDS; kind++) {
            if (!d->uses[kind] || deployment_draw(d, 2) == 0) continue;
            requests_send(&d->requests, kind, site, kind == REQUEST_SUM ? nodes : nodes & d->passing);
        }
    }
    d->request_due_ms = d->sim->now_ms + deployment_draw(d, d->think_ms_max);
}

static void step(struct deployment *d)
{
    start_due_nodes(d);
    if (d->sim->now_ms >= d->probe_due_ms) check_health(d);
    if (d->sim->now_ms >= d->request_due_ms) send_requests(d);
    d->busy = requests_step(&d->requests);
    sim_run_ms(d->sim, d->busy ? BUSY_STEP_MS : IDLE_STEP_MS);
}

void deployment_run_ms(struct deployment *d, uint64_t ms)
{
    for (const uint64_t end_ms = d->sim->now_ms + ms; d->sim->now_ms < end_ms;) step(d);
}

/* One round of a wait that began at since_ms. */
static void keep_waiting(struct deployment *d, uint64_t since_ms, uint32_t node, const char *problem)
{
    if (d->sim->now_ms > since_ms + PATIENCE_MS + d->sim->options.forget_after_ms)
        oracle_fail(d->sim, node, "SERVICE", "%s, since %llu ms", problem, (unsigned long long)since_ms);
    deployment_run_ms(d, PROBE_EVERY_MS);
}

/* --- Machines --- */

uint32_t deployment_add(struct deployment *d, uint32_t site)
{
    const uint32_t node = d->machines_used++;
    REQUIRE(node < MACHINES_MAX);
    if (node == d->sim->options.nodes) sim_add_node(d->sim);
    sim_machine(d->sim, node)->region = d->sites[site].region;
    d->sites[site].nodes |= 1u << node;
    return node;
}

void deployment_start(struct deployment *d, uint32_t node, uint32_t delay_ms)
{
    const struct machine *m = sim_machine(d->sim, node);
    REQUIRE(!m->up);
    d->launch_ms[node] = d->sim->now_ms + delay_ms;
    if (d->with_data >> node & 1)
        delay_ms +=
            deployment_draw(d, deployment_draw(d, d->slow_loading_one_in) == 0 ? LOADING_MS_MAX : FAST_LOADING_MS_MAX);
    sim_trace(d->sim, node, "operator starts: peers, delay", m->seeds, delay_ms);
    if (m->region) sim_trace(d->sim, node, m->region, 0, 0);
    d->start_ms[node] = d->sim->now_ms + delay_ms;
    d->starting |= 1u << node;
    d->drained &= ~(1u << node);
}

static void disconnect(struct deployment *d, uint32_t node)
{
    d->drained |= 1u << node;
    d->passing &= ~(1u << node);
    requests_disconnect(&d->requests, node);
    usage_history_note_stop(&d->requests.history, node);
}

void deployment_stop(struct deployment *d, uint32_t node)
{
    const uint32_t how = deployment_draw(d, 8);
    sim_trace(d->sim, node, "operator stops", how, 0);
    disconnect(d, node);
    if (how == 0)
        sim_kill(d->sim, node);
    else if (how == 1)
        sim_power_cut(d->sim, node);
    else
        sim_stop(d->sim, node);
    for (const uint64_t since_ms = d->sim->now_ms; sim_is_up(d->sim, node);)
        keep_waiting(d, since_ms, node, "it does not exit after SIGTERM");
}

void deployment_empty_directory(struct deployment *d, uint32_t node)
{
    sim_trace(d->sim, node, "operator empties directory", 0, 0);
    sim_lose_disk(d->sim, node);
    d->with_data &= ~(1u << node);
}

/* --- quipu status --- */

static const struct view_member *find_member(const struct deployment *d, const struct view *view, uint32_t node)
{
    for (uint32_t i = 0; i < view->ring_count; i++) {
        if (strcmp(view->ring[i]->node, sim_machine(d->sim, node)->name) == 0) return view->ring[i];
    }
    return NULL;
}

static bool shows_lag(const struct deployment *d, uint32_t node)
{
    const struct view *view = sim_view(d->sim, node);
    bool has_lag = false;
    FOR_EACH_NODE (other, running_nodes(d)) {
        const struct view_member *member = find_member(d, view, other);
        has_lag |= !member || member->lag_entries > 0;
    }
    view_drop(view);
    return has_lag;
}

static bool shows_all_members(const struct deployment *d, uint32_t node)
{
    const struct view *view = sim_view(d->sim, node);
    bool shows_all = view->ring_count == nodes_count(deployment_nodes(d));
    FOR_EACH_NODE (other, deployment_nodes(d)) {
        const struct view_member *member = find_member(d, view, other);
        shows_all &= member && member->state == MEMBER_ALIVE;
    }
    view_drop(view);
    return shows_all;
}

void deployment_drain(struct deployment *d, uint32_t nodes)
{
    const uint64_t since_ms = d->sim->now_ms;
    d->drained |= nodes;
    FOR_EACH_NODE (node, nodes) {
        do keep_waiting(d, since_ms, node, "its requests do not end, or its peers lag");
        while (d->busy >> node & 1 || shows_lag(d, node));
    }
}

static void await_starts(struct deployment *d, uint32_t nodes)
{
    while (d->starting & nodes) step(d);
}

void deployment_await_members(struct deployment *d)
{
    await_starts(d, deployment_nodes(d));
    const uint64_t since_ms = d->sim->now_ms;
    FOR_EACH_NODE (node, deployment_nodes(d)) {
        while (!shows_all_members(d, node))
            keep_waiting(d, since_ms, node, "its members are not the nodes that the operator runs");
    }
}

/* --- Commands --- */

/* Returns whether the node has done what it was asked to. */
static bool await_command(struct deployment *d, uint32_t node, uint64_t since_ms)
{
    enum admin_result result;
    while (!sim_admin_result(d->sim, node, &result)) keep_waiting(d, since_ms, node, "a command gets no reply");
    if (result == ADMIN_RESULT_DONE) return true;
    keep_waiting(d, since_ms, node, admin_result_text(result));
    deployment_run_ms(d, RETRY_MS);
    return false;
}

void deployment_leave(struct deployment *d, uint32_t node)
{
    const uint64_t since_ms = d->sim->now_ms;
    sim_trace(d->sim, node, "operator runs leave", 0, 0);
    disconnect(d, node);
    do sim_leave(d->sim, node);
    while (!await_command(d, node, since_ms));
    while (sim_is_up(d->sim, node)) keep_waiting(d, since_ms, node, "it does not exit after leave");
    deployment_run_ms(d, PROBE_EVERY_MS); /* the machine outlives the process, and sends its last frames */
}

void deployment_forget(struct deployment *d, const char *name, enum override override)
{
    const uint64_t since_ms = d->sim->now_ms;
    uint32_t node;
    do {
        node = nodes_pick(&d->random, running_nodes(d));
        sim_trace(d->sim, node, "operator runs forget", 0, 0);
        (override == OVERRIDE_ALWAYS ? sim_override_vote : sim_forget)(d->sim, node, name);
        enum admin_result result;
        if (override == OVERRIDE_IF_REFUSED && sim_admin_result(d->sim, node, &result) &&
            result == ADMIN_RESULT_OVERRIDES_VOTE)
            sim_override_vote(d->sim, node, name); /* as the refusal says, since that node stays stopped */
    } while (!await_command(d, node, since_ms));
}

/* --- Probes --- */

bool deployment_try_probe(struct deployment *d, uint32_t nodes, enum probe probe, uint32_t limit_ms)
{
    await_starts(d, nodes);
    for (const uint64_t end_ms = d->sim->now_ms + limit_ms; passing_nodes(d, nodes, probe) != nodes;) {
        if (d->sim->now_ms >= end_ms) return false;
        deployment_run_ms(d, PROBE_EVERY_MS);
    }
    return true;
}

void deployment_await_probe(struct deployment *d, uint32_t nodes, enum probe probe, uint32_t limit_ms)
{
    if (deployment_try_probe(d, nodes, probe, limit_ms)) return;
    const uint32_t node = nodes_pick(&d->random, nodes & ~passing_nodes(d, nodes, probe));
    oracle_fail(d->sim, node, "SERVICE", "%s fails for %u ms: %s", probe_path(probe), limit_ms,
                probe_get(d->sim, node, probe).body);
}

static void expect_requests_served(struct deployment *d, uint32_t site, enum request_kind kind)
{
    static const char *const problems[REQUEST_KINDS] = { "it grants no credit", "it admits no request under a limit",
                                                         "it records no event", "it gives no complete answer" };
    const uint64_t since_ms = d->sim->now_ms;
    d->requests.served[kind] = 0;
    FOR_EACH_NODE (node, d->sites[site].nodes) {
        while (!(d->requests.served[kind] >> node & 1)) {
            requests_send(&d->requests, kind, site, 1u << node);
            keep_waiting(d, since_ms, node, problems[kind]);
        }
    }
}

void deployment_expect_service(struct deployment *d)
{
    for (enum probe probe = 0; probe < PROBE_COUNT; probe++)
        deployment_await_probe(d, deployment_nodes(d), probe, PATIENCE_MS);
    for (uint32_t site = 0; site < SITES_MAX; site++) {
        for (enum request_kind kind = 0; kind < REQUEST_KINDS; kind++) {
            if (d->uses[kind]) expect_requests_served(d, site, kind);
        }
    }
    d->sim->tally->checks[CHECK_SERVICE]++;
}
