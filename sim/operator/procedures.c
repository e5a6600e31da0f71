/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/operator/procedures.h"

#include "sim/operator/neighbours.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdio.h>

#define SITE_NODES_MAX 5u
#define NEW_MACHINES_MAX 8u                     /* that one procedure needs */
#define UNKNOWN_PEER (1u << (MACHINES_MAX - 1)) /* an address that no member has ever had */
#define REGION_NAMES 4u
#define PROMPT_START_MS_MAX 2000u
#define JOIN_MS_MAX 8000u /* for an empty node whose cluster is running: less than any wait for an unreachable peer */

static uint32_t draw(struct deployment *d, uint32_t below)
{
    return deployment_draw(d, below);
}

static uint32_t pick(struct deployment *d, uint32_t nodes)
{
    return nodes_pick(&d->random, nodes);
}

/* Removes a random node from the set, and returns it. */
static uint32_t take(struct deployment *d, uint32_t *nodes)
{
    const uint32_t node = pick(d, *nodes);
    *nodes &= ~(1u << node);
    return node;
}

static uint32_t site_size(const struct deployment *d, uint32_t site)
{
    return nodes_count(d->sites[site].nodes);
}

static void announce(struct deployment *d, const char *procedure, uint32_t site)
{
    sim_trace(d->sim, 0, procedure, site, d->sites[site].nodes);
}

/* --- Settings --- */

/* All of the candidates, or one or two of them. */
static uint32_t draw_peers(struct deployment *d, uint32_t candidates)
{
    if (draw(d, 2) == 0) return candidates;
    const uint32_t first = pick(d, candidates);
    return 1u << first | 1u << pick(d, candidates);
}

/* Sometimes one machine that is gone. */
static uint32_t draw_stale_peer(struct deployment *d)
{
    const uint32_t gone = ((1u << d->machines_used) - 1) & ~deployment_nodes(d) & ~d->neighbours;
    return gone != 0 && draw(d, 2) == 0 ? 1u << pick(d, gone) : 0;
}

static void set_peers(struct deployment *d, uint32_t nodes, uint32_t peers)
{
    FOR_EACH_NODE (node, nodes) sim_set_peers(d->sim, node, peers);
}

/* A former name cannot be used again. */
static const char *next_region(struct deployment *d, uint32_t site)
{
    static const char *const names[SITES_MAX][REGION_NAMES] = { { "east", "east-2", "east-3", "east-4" },
                                                                { "west", "west-2", "west-3", "west-4" } };
    REQUIRE(d->sites[site].renames < REGION_NAMES);
    return names[site][d->sites[site].renames++];
}

/* Sometimes gives a site without a region its first, for the machines that are added from now on. */
static bool draw_first_region(struct deployment *d, uint32_t site)
{
    if (d->sites[site].region || d->sites[site].renames == REGION_NAMES || draw(d, 2) == 0) return false;
    d->sites[site].region = next_region(d, site);
    return true;
}

/* --- Starts and restarts --- */

/* Rule (3). */
static uint32_t start_spread_ms(const struct deployment *d)
{
    return d->probe == PROBE_READY ? PROMPT_START_MS_MAX : START_DELAY_MS_MAX;
}

static void start_in_any_order(struct deployment *d, uint32_t nodes)
{
    const uint32_t spread_ms = draw(d, 2) == 0 ? 100 : start_spread_ms(d);
    FOR_EACH_NODE (node, nodes) deployment_start(d, node, draw(d, spread_ms));
}

static void await_nodes(struct deployment *d, uint32_t nodes)
{
    deployment_await_probe(d, nodes, d->probe, PATIENCE_MS);
}

/* Sometimes the operator takes a while to go on. */
static void hesitate(struct deployment *d)
{
    if (draw(d, 2) == 0) deployment_run_ms(d, draw(d, 3000));
}

/* Sometimes the whole machine reboots. */
static void restart_with_region(struct deployment *d, uint32_t node, const char *region)
{
    deployment_stop(d, node);
    sim_machine(d->sim, node)->region = region;
    deployment_start(d, node, draw(d, 3) == 0 ? draw(d, start_spread_ms(d)) : 0);
}

static void restart_in_turn(struct deployment *d, uint32_t nodes, const char *region)
{
    while (nodes != 0) {
        const uint32_t node = take(d, &nodes);
        restart_with_region(d, node, region);
        await_nodes(d, 1u << node);
        hesitate(d);
    }
}

/* As `quipu status` shows it. Such a node has not refused anything: it may still be in its backoff. */
static bool have_unanswered_peer(struct deployment *d, uint32_t nodes)
{
    bool waits = false;
    FOR_EACH_NODE (node, nodes) {
        const struct view *view = sim_view(d->sim, node);
        waits |= bootstrap_is_waiting(view->bootstrap.state) && view->bootstrap.state != BOOTSTRAP_AWAITS_REGION;
        view_drop(view);
    }
    return waits;
}

/* Rule (2). Returns false if the nodes have not passed the probe, and the site is without a region again. */
static bool await_or_undo_region(struct deployment *d, uint32_t site, uint32_t nodes)
{
    if (deployment_try_probe(d, nodes, d->probe, JOIN_MS_MAX + draw(d, 20000))) return true;
    if (have_unanswered_peer(d, nodes) && deployment_try_probe(d, nodes, d->probe, PATIENCE_MS)) return true;
    announce(d, "OPERATOR UNDOES THE REGION", site);
    d->sites[site].region = NULL;
    uint32_t named = 0;
    FOR_EACH_NODE (node, d->sites[site].nodes) named |= (uint32_t)(sim_machine(d->sim, node)->region != NULL) << node;
    const uint32_t failing = named & ~d->passing;
    (void)deployment_try_probe(d, named, d->probe, 0); /* they have all started */
    FOR_EACH_NODE (node, failing) restart_with_region(d, node, NULL);
    await_nodes(d, failing);
    restart_in_turn(d, named & ~failing, NULL);
    return false;
}

/* --- New clusters and regions --- */

static uint32_t add_machines(struct deployment *d, uint32_t site, uint32_t count)
{
    uint32_t added = 0;
    while (count-- > 0) added |= 1u << deployment_add(d, site);
    return added;
}

static void create_two_regions(struct deployment *d)
{
    static const uint32_t peers_in_guide[] = { 1u << 1 | 1u << 3, 1u << 0 | 1u << 3, 1u << 0 | 1u << 3,
                                               1u << 0 | 1u << 4, 1u << 0 | 1u << 3, 1u << 0 | 1u << 3 };
    for (uint32_t site = 0; site < SITES_MAX; site++) {
        d->sites[site].region = next_region(d, site);
        (void)add_machines(d, site, 3);
    }
    FOR_EACH_NODE (node, deployment_nodes(d)) sim_set_peers(d->sim, node, peers_in_guide[node]);
    announce(d, "OPERATOR CREATES TWO REGIONS", 0);
    start_in_any_order(d, deployment_nodes(d));
}

/* Until a node has dialled again, it cannot know that the address leads to further nodes. So the clients wait. */
static void create_behind_balancer(struct deployment *d)
{
    const uint32_t nodes = add_machines(d, 0, 3 + draw(d, 3));
    FOR_EACH_NODE (node, nodes) sim_machine(d->sim, node)->lists_balancer = true;
    announce(d, "OPERATOR LISTS A BALANCER", 0);
    if (draw(d, 2) == 0) d->sim->balancer_pairs_until_ms = d->sim->now_ms + draw(d, 3000);
    FOR_EACH_NODE (node, nodes) deployment_start(d, node, draw(d, 20));
    d->drained = nodes;
    deployment_await_members(d);
    deployment_await_probe(d, nodes, PROBE_STRICT, PATIENCE_MS);
    d->drained = 0;
    FOR_EACH_NODE (node, nodes) sim_machine(d->sim, node)->lists_balancer = false;
    set_peers(d, nodes, nodes);
}

/* Each node lists all nodes, or only the first. */
static void create_one_region(struct deployment *d)
{
    static const uint32_t sizes[] = { 1, 1, 1, 2, 3, 3, 3, 4 };
    if (draw(d, 4) == 0) d->sites[0].region = next_region(d, 0);
    const uint32_t nodes = add_machines(d, 0, sizes[draw(d, sizeof sizes / sizeof *sizes)]);
    set_peers(d, nodes, draw(d, 3) > 0 ? nodes : 1);
    announce(d, "OPERATOR CREATES A CLUSTER", 0);
    start_in_any_order(d, nodes);
}

void procedure_create_cluster(struct deployment *d)
{
    const uint32_t kind = draw(d, 10);
    (kind == 0 ? create_two_regions : kind == 1 ? create_behind_balancer : create_one_region)(d);
    await_nodes(d, deployment_nodes(d));
    deployment_await_members(d);
}

static bool add_second_region(struct deployment *d, uint32_t site)
{
    if (site != 0 || !d->sites[0].region || d->sites[1].nodes != 0) return false;
    announce(d, "OPERATOR ADDS A REGION", 1);
    if (!d->sites[1].region) d->sites[1].region = next_region(d, 1);
    const uint32_t added = add_machines(d, 1, 3);
    const uint32_t own_peers = draw(d, 2) == 0 ? added : 0;
    set_peers(d, added, own_peers | draw_peers(d, d->sites[0].nodes));
    start_in_any_order(d, added);
    await_nodes(d, added);
    return true;
}

/* --- Growing --- */

/* The old nodes may get the new addresses, and a first region, at the same time or afterwards. */
static bool grow(struct deployment *d, uint32_t site)
{
    const uint32_t old = d->sites[site].nodes, count = 1 + (draw(d, 3) > 0);
    if (nodes_count(old) + count > SITE_NODES_MAX) return false;
    const bool names_region = draw(d, 2) == 0 && draw_first_region(d, site);
    announce(d, names_region ? "OPERATOR GROWS WITH A REGION" : "OPERATOR GROWS", site);
    const uint32_t added = add_machines(d, site, count);
    const uint32_t new_peers = draw(d, 3) > 0 ? added : 0;
    const uint32_t stale = draw_stale_peer(d);
    set_peers(d, added, new_peers | stale | draw_peers(d, old));
    const bool is_concurrent = draw(d, 3) > 0;
    uint32_t restarts = names_region || is_concurrent || draw(d, 2) == 0 ? old : 0;
    if (draw(d, 4) > 0) set_peers(d, restarts, deployment_nodes(d));

    uint32_t awaited = added;
    if (is_concurrent) {
        const uint32_t first = take(d, &restarts);
        restart_with_region(d, first, d->sites[site].region);
        awaited |= 1u << first;
    }
    start_in_any_order(d, added);
    if (names_region && !await_or_undo_region(d, site, awaited)) return true;
    await_nodes(d, awaited);
    restart_in_turn(d, restarts, d->sites[site].region);
    return true;
}

/* --- Removing and replacing --- */

/* The address of a machine that is gone refuses connections, or does not answer. */
static void discard_machine(struct deployment *d, uint32_t site, uint32_t node)
{
    d->sites[site].nodes &= ~(1u << node);
    if (draw(d, 2) == 0) sim_isolate(d->sim, node);
}

enum removal { REMOVAL_LEAVE, REMOVAL_FORGET, REMOVAL_AUTOMATIC };

/* Automatic removal needs a majority, or graceful stops. */
static enum removal draw_removal(struct deployment *d, uint32_t site)
{
    if (d->sim->options.forget_after_ms > 0 && site_size(d, site) >= 3 && draw(d, 4) > 0) return REMOVAL_AUTOMATIC;
    return draw(d, 2) == 0 ? REMOVAL_LEAVE : REMOVAL_FORGET;
}

/* With REMOVAL_FORGET, the caller still has to forget the node. */
static void take_down(struct deployment *d, uint32_t site, uint32_t node, enum removal removal)
{
    if (removal == REMOVAL_LEAVE) {
        deployment_leave(d, node);
    } else {
        deployment_drain(d, 1u << node);
        deployment_stop(d, node);
    }
    discard_machine(d, site, node);
}

static void remove_node(struct deployment *d, uint32_t site, uint32_t node)
{
    const enum removal removal = draw_removal(d, site);
    take_down(d, site, node, removal);
    if (removal == REMOVAL_FORGET) deployment_forget(d, sim_machine(d->sim, node)->name, OVERRIDE_IF_REFUSED);
}

/* The other nodes keep the address in --peers until a procedure changes that. */
static bool shrink(struct deployment *d, uint32_t site)
{
    if (site_size(d, site) < 2) return false;
    announce(d, "OPERATOR SHRINKS", site);
    remove_node(d, site, pick(d, d->sites[site].nodes));
    return true;
}

/* As `quipu status` shows it. */
static bool has_voters(struct deployment *d, uint32_t node)
{
    const struct view *view = sim_view(d->sim, node);
    const bool is_chosen = view->strict.is_chosen;
    view_drop(view);
    return is_chosen;
}

/* Returns false if the operator has undone the site's region. An address that has never answered may lead to voters,
 * so it rightly keeps a region from choosing its first ones. */
static bool add_replacement(struct deployment *d, uint32_t site, bool names_region)
{
    const uint32_t old = d->sites[site].nodes, peers = draw_peers(d, old), node = deployment_add(d, site);
    bool lists_unknown = !names_region && draw(d, 4) == 0;
    FOR_EACH_NODE (peer, old) lists_unknown &= has_voters(d, peer);
    sim_set_peers(d->sim, node, peers | (lists_unknown ? UNKNOWN_PEER : draw_stale_peer(d)));
    deployment_start(d, node, 0);
    if (names_region) return await_or_undo_region(d, site, 1u << node);
    deployment_await_probe(d, 1u << node, d->probe, JOIN_MS_MAX);
    if (lists_unknown) { /* `quipu status` warns of it, and it would block a later override of the vote */
        sim_set_peers(d->sim, node, peers);
        restart_in_turn(d, 1u << node, d->sites[site].region);
    }
    return true;
}

/* Replaces one machine or all of them in turn. Each new one starts before or after its predecessor stops. */
static bool replace(struct deployment *d, uint32_t site)
{
    bool names_region = draw_first_region(d, site);
    announce(d, names_region ? "OPERATOR REPLACES WITH A REGION" : "OPERATOR REPLACES", site);
    uint32_t old = d->sites[site].nodes;
    if (!names_region && draw(d, 2) == 0) old = 1u << pick(d, old);
    const bool adds_first = site_size(d, site) < 3 || draw(d, 2) == 0;
    while (old != 0) {
        const uint32_t node = take(d, &old);
        if (adds_first) {
            names_region &= add_replacement(d, site, names_region);
            hesitate(d);
            remove_node(d, site, node);
        } else {
            const enum removal removal = draw_removal(d, site);
            const bool forgets_first = removal == REMOVAL_FORGET && draw(d, 2) == 0;
            take_down(d, site, node, removal);
            if (forgets_first) deployment_forget(d, sim_machine(d->sim, node)->name, OVERRIDE_IF_REFUSED);
            names_region &= add_replacement(d, site, names_region);
            if (removal == REMOVAL_FORGET && !forgets_first)
                deployment_forget(d, sim_machine(d->sim, node)->name, OVERRIDE_IF_REFUSED);
        }
        hesitate(d);
    }
    return true;
}

/* A node without --peers waits for its members only with budget steps, events and complete answers. */
static bool replace_disk(struct deployment *d, uint32_t site)
{
    if (site_size(d, site) < 3) return false;
    announce(d, "OPERATOR REPLACES A DISK", site);
    const uint32_t node = pick(d, d->sites[site].nodes);
    deployment_drain(d, 1u << node);
    deployment_stop(d, node);
    deployment_empty_directory(d, node);
    const uint32_t stale = draw_stale_peer(d), others = d->sites[site].nodes & ~(1u << node);
    const bool has_peers = d->probe == PROBE_READY || d->uses[REQUEST_LIMIT] || draw(d, 4) == 0;
    sim_set_peers(d->sim, node, has_peers ? stale | draw_peers(d, others) : 0);
    deployment_start(d, node, has_peers ? 0 : draw(d, 2 * START_DELAY_MS_MAX));
    await_nodes(d, 1u << node);
    return true;
}

/* The second region is gone for good. A later procedure may add it again. */
static bool give_up_region(struct deployment *d, uint32_t site)
{
    if (site != 1) return false;
    announce(d, "OPERATOR GIVES UP A REGION", site);
    const uint32_t lost = d->sites[site].nodes;
    deployment_drain(d, lost);
    FOR_EACH_NODE (node, lost) {
        deployment_stop(d, node);
        discard_machine(d, site, node);
    }
    FOR_EACH_NODE (node, lost) deployment_forget(d, sim_machine(d->sim, node)->name, OVERRIDE_IF_REFUSED);
    return true;
}

/* --- Restoring --- */

/* The clients pause for the backup, so that the oracle knows what it holds. Returns its time. */
static uint64_t back_up(struct deployment *d, uint32_t node)
{
    deployment_drain(d, deployment_nodes(d));
    sim_keep_image(d->sim, node);
    d->drained = 0;
    return d->sim->now_ms;
}

/* The other nodes start empty, under their former IDs or on new machines. */
static bool restore(struct deployment *d, uint32_t site)
{
    announce(d, "OPERATOR RESTORES", site);
    const uint32_t first = pick(d, d->sites[site].nodes), former = deployment_nodes(d) & ~(1u << first);
    const uint64_t backup_ms = back_up(d, first);
    deployment_run_ms(d, 1 + draw(d, 3000));
    FOR_EACH_NODE (node, deployment_nodes(d)) deployment_stop(d, node);
    usage_history_roll_back(&d->requests.history, backup_ms);
    sim_restore_image(d->sim, first);
    sim_mark_restored(d->sim, first);
    FOR_EACH_NODE (node, former) deployment_empty_directory(d, node);
    const uint32_t replaced = draw(d, 3) == 0 ? former & d->sites[site].nodes : 0;
    FOR_EACH_NODE (node, replaced) discard_machine(d, site, node);
    (void)add_machines(d, site, nodes_count(replaced));
    set_peers(d, deployment_nodes(d), deployment_nodes(d));

    deployment_start(d, first, 0);
    if (draw(d, 3) > 0) deployment_await_probe(d, 1u << first, PROBE_READY, PATIENCE_MS);
    start_in_any_order(d, deployment_nodes(d) & ~(1u << first));
    deployment_await_probe(d, deployment_nodes(d), PROBE_READY, PATIENCE_MS);
    FOR_EACH_NODE (node, replaced) deployment_forget(d, sim_machine(d->sim, node)->name, OVERRIDE_NEVER);
    await_nodes(d, deployment_nodes(d));
    return true;
}

/* --- Other clusters --- */

/* The second cluster may get the machine of a member that has not been forgotten yet. */
static bool run_second_cluster(struct deployment *d, uint32_t site)
{
    const bool reuses = site_size(d, site) >= 3 && draw(d, 2) == 0;
    const uint32_t reused = reuses ? pick(d, d->sites[site].nodes) : NO_ADDRESS;
    announce(d, reuses ? "OPERATOR REUSES AN ADDRESS" : "OPERATOR RUNS A SECOND CLUSTER", site);
    if (reuses) {
        deployment_drain(d, 1u << reused);
        deployment_stop(d, reused);
        deployment_empty_directory(d, reused);
        d->sites[site].nodes &= ~(1u << reused);
    }
    neighbours_run_cluster(d, reused);
    if (reuses) deployment_forget(d, sim_machine(d->sim, reused)->name, OVERRIDE_IF_REFUSED);
    return true;
}

static bool inspect_backup(struct deployment *d, uint32_t site)
{
    announce(d, "OPERATOR INSPECTS A BACKUP", site);
    neighbours_run_copy(d, pick(d, d->sites[site].nodes));
    return true;
}

/* --- Changing settings --- */

/* The simulator has only one release, so an upgrade is a rolling restart. It may bring a new list of peers. */
static bool upgrade(struct deployment *d, uint32_t site)
{
    announce(d, "OPERATOR UPGRADES", site);
    if (draw(d, 2) == 0) set_peers(d, d->sites[site].nodes, draw_peers(d, deployment_nodes(d)));
    restart_in_turn(d, d->sites[site].nodes, d->sites[site].region);
    return true;
}

/* One node at a time or all together. The operator may also undo the change before the last node has it. */
static bool rename_region(struct deployment *d, uint32_t site)
{
    struct site_plan *plan = &d->sites[site];
    if (plan->renames == REGION_NAMES) return false;
    announce(d, "OPERATOR RENAMES A REGION", site);
    const char *region = next_region(d, site);
    const uint32_t kind = draw(d, 6);
    if (kind == 0) {
        const uint32_t some = plan->nodes & ~(1u << pick(d, plan->nodes));
        restart_in_turn(d, some, region);
        restart_in_turn(d, some, plan->region);
        return true;
    }
    plan->region = region;
    if (kind == 1) {
        FOR_EACH_NODE (node, plan->nodes) restart_with_region(d, node, region);
        await_nodes(d, plan->nodes);
    } else {
        restart_in_turn(d, plan->nodes, region);
    }
    return true;
}

static bool change_node_id(struct deployment *d, uint32_t site)
{
    announce(d, "OPERATOR CHANGES AN ID", site);
    const uint32_t node = pick(d, d->sites[site].nodes);
    const struct machine *m = sim_machine(d->sim, node);
    char former[SIM_NAME_BYTES];
    snprintf(former, sizeof former, "%s", m->name);
    deployment_stop(d, node);
    sim_rename(d->sim, node, m->port_max + 1);
    deployment_start(d, node, 0);
    deployment_await_probe(d, 1u << node, PROBE_READY, PATIENCE_MS);
    if (nodes_count(deployment_nodes(d)) > 1) deployment_forget(d, former, OVERRIDE_IF_REFUSED);
    await_nodes(d, 1u << node);
    return true;
}

/* A member that was removed just before the nodes stopped may still have its seat. */
static void forget_left_voters(struct deployment *d, uint32_t node)
{
    const struct view *view = sim_view(d->sim, node);
    for (const struct view_member *m = view->members; m < view->members + view->members_count; m++) {
        if (m->state == MEMBER_LEFT && m->lacks_quorum) deployment_forget(d, m->node, OVERRIDE_ALWAYS);
    }
    view_drop(view);
}

static bool change_all_addresses(struct deployment *d, uint32_t site)
{
    const uint32_t nodes = deployment_nodes(d);
    if (nodes_count(nodes) == 1) return false;
    announce(d, "OPERATOR CHANGES ALL ADDRESSES", site);
    char former[MACHINES_MAX][SIM_NAME_BYTES];
    FOR_EACH_NODE (node, nodes) deployment_stop(d, node);
    FOR_EACH_NODE (node, nodes) {
        const struct machine *m = sim_machine(d->sim, node);
        snprintf(former[node], sizeof former[node], "%s", m->name);
        sim_rename(d->sim, node, m->port_max + 1);
    }
    set_peers(d, nodes, nodes);
    start_in_any_order(d, nodes);
    deployment_await_probe(d, nodes, PROBE_READY, PATIENCE_MS);
    FOR_EACH_NODE (node, nodes) deployment_forget(d, former[node], OVERRIDE_ALWAYS);
    forget_left_voters(d, (uint32_t)__builtin_ctz(nodes));
    await_nodes(d, nodes);
    return true;
}

void procedure_run_any(struct deployment *d)
{
    /* Each returns false, and does nothing, if it does not apply to the site. The usual ones are listed twice. */
    static bool (*const procedures[])(struct deployment *, uint32_t) = { grow,
                                                                         grow,
                                                                         shrink,
                                                                         replace,
                                                                         replace,
                                                                         replace_disk,
                                                                         restore,
                                                                         upgrade,
                                                                         upgrade,
                                                                         rename_region,
                                                                         rename_region,
                                                                         change_node_id,
                                                                         change_all_addresses,
                                                                         add_second_region,
                                                                         give_up_region,
                                                                         run_second_cluster,
                                                                         run_second_cluster,
                                                                         inspect_backup,
                                                                         replace_disk };
    REQUIRE(d->machines_used + NEW_MACHINES_MAX < MACHINES_MAX);
    /* A single node usually grows. */
    bool has_run = nodes_count(deployment_nodes(d)) == 1 && draw(d, 3) > 0 && grow(d, 0);
    while (!has_run) {
        const uint32_t site = d->sites[1].nodes != 0 ? draw(d, SITES_MAX) : 0;
        has_run = procedures[draw(d, sizeof procedures / sizeof *procedures)](d, site);
    }
    deployment_await_members(d);
}
