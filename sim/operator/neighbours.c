/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/operator/neighbours.h"

#include "node/peers/cluster_guard.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define FOREIGN_KEY "foreign"
#define DISCOVERY_MS 5000u /* between the reports of one node */
#define FOUNDING_MS 3000u
#define FLUSH_CELLS 1000u

static uint64_t cluster_id_of(struct deployment *d, uint32_t node)
{
    const struct view *view = sim_view(d->sim, node);
    const uint64_t id = view->cluster_id;
    view_drop(view);
    return id;
}

static bool shows_foreign_node(struct deployment *d, uint32_t node, uint32_t foreign)
{
    const struct view *view = sim_view(d->sim, node);
    bool is_shown = false;
    for (uint32_t i = 0; i < view->foreign_nodes_count; i++)
        is_shown |= strcmp(view->foreign_nodes[i].node, sim_machine(d->sim, foreign)->name) == 0;
    view_drop(view);
    return is_shown;
}

static void expect_apart(struct deployment *d, uint32_t node, uint32_t neighbour)
{
    if (cluster_id_of(d, node) == cluster_id_of(d, neighbour) || sim_stores(d->sim, node, FOREIGN_KEY))
        oracle_fail(d->sim, node, "APART", "it has merged with n%u", neighbour);
    if (!shows_foreign_node(d, node, neighbour) || !shows_foreign_node(d, neighbour, node))
        oracle_fail(d->sim, node, "APART", "its refusal of n%u is not shown", neighbour);
    d->sim->tally->checks[CHECK_APART]++;
}

static void run_side_by_side(struct deployment *d, uint32_t neighbours)
{
    for (uint32_t rounds = 2 + deployment_draw(d, 2); rounds > 0; rounds--) {
        FOR_EACH_NODE (neighbour, neighbours) {
            REQUIRE(sim_add(d->sim, neighbour, FOREIGN_KEY, 1) == ERR_OK);
            FOR_EACH_NODE (node, deployment_nodes(d)) {
                const bool is_first = deployment_draw(d, 2) == 0;
                sim_discover(d->sim, is_first ? node : neighbour, is_first ? neighbour : node);
            }
        }
        deployment_run_ms(d, DISCOVERY_MS);
    }
    FOR_EACH_NODE (neighbour, neighbours) {
        FOR_EACH_NODE (node, deployment_nodes(d)) expect_apart(d, node, neighbour);
    }
    FOR_EACH_NODE (neighbour, neighbours) sim_kill(d->sim, neighbour);
}

/* A single node without peers joins whatever it discovers in its first minute, as intended. */
static void await_established(struct deployment *d)
{
    if (nodes_count(deployment_nodes(d)) == 1) deployment_run_ms(d, NEWCOMER_MS);
}

static uint32_t add_machine(struct deployment *d)
{
    const uint32_t node = deployment_add(d, 0);
    d->sites[0].nodes &= ~(1u << node);
    d->neighbours |= 1u << node;
    return node;
}

/* An empty node that the deployment dials as a member would join it. So the reused machine is cut off until it has
 * met its new cluster. */
void neighbours_run_cluster(struct deployment *d, uint32_t reused)
{
    await_established(d);
    const uint32_t first = add_machine(d), second = reused == NO_ADDRESS ? add_machine(d) : reused;
    const uint32_t neighbours = 1u << first | 1u << second;
    FOR_EACH_NODE (node, deployment_nodes(d)) {
        if (reused != NO_ADDRESS) sim_partition(d->sim, node, reused);
    }
    FOR_EACH_NODE (neighbour, neighbours) {
        sim_set_peers(d->sim, neighbour, neighbours);
        sim_start(d->sim, neighbour);
        FOR_EACH_NODE (node, deployment_nodes(d)) sim_discover(d->sim, neighbour, node);
        deployment_run_ms(d, deployment_draw(d, 500));
    }
    deployment_run_ms(d, FOUNDING_MS);
    FOR_EACH_NODE (node, deployment_nodes(d)) {
        sim_heal(d->sim, node, second);
        sim_heal(d->sim, second, node);
    }
    run_side_by_side(d, neighbours);
}

void neighbours_run_copy(struct deployment *d, uint32_t of)
{
    await_established(d);
    REQUIRE(d->machines_used == d->sim->options.nodes);
    const uint32_t copy = sim_add_copy(d->sim, of);
    d->machines_used++;
    d->neighbours |= 1u << copy;
    sim_mark_restored(d->sim, copy);
    sim_set_peers(d->sim, copy, 0);
    sim_start(d->sim, copy);
    deployment_run_ms(d, FOUNDING_MS);
    REQUIRE(sim_flush(d->sim, copy, FLUSH_CELLS) == ERR_OK); /* the clients would notice it in the deployment */
    run_side_by_side(d, 1u << copy);
}
