/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/rollouts.h"

#include "node/context.h"
#include "node/strict/electorate.h"
#include "node/strict/override.h"
#include "sim/world/world.h"

#include <stdio.h>

#define TOKENS_LOST_MAX 8u /* each leaves a replica id, for which the oracles need room */

static uint32_t draw(struct rollouts *o, uint32_t below)
{
    return (uint32_t)random_below(&o->random, below);
}

void rollouts_init(struct rollouts *o, struct run *r, uint32_t west_nodes, bool is_intact)
{
    *o = (struct rollouts){ .run = r, .west_nodes = west_nodes, .is_intact = is_intact };
    random_init(&o->random, r->options.seed * 32452843 + 31);
    if (draw(o, 2) == 0) o->changes = draw(o, 1u << ROLLOUT_CHANGES);
    if (r->corrupts) o->changes &= ~(1u << ROLLOUT_REGION);
    /* An empty or restored directory with another --region is the documented way to split a region. */
    if (o->changes >> ROLLOUT_REGION & 1)
        r->every_ms[FAULT_DISK_LOST] = r->every_ms[FAULT_DISK_OLD] = r->every_ms[FAULT_DISK_COPIED] = 0;
}

static void begin_rollout(struct rollouts *o)
{
    static const char *const regions[2][3] = { { NULL, "east", "north" }, { "west", "south", "far" } };
    const uint32_t all = (1u << o->run->sim->options.nodes) - 1;
    const bool is_west = o->west_nodes != 0 && draw(o, 4) == 0;
    do o->change = draw(o, ROLLOUT_CHANGES);
    while (!(o->changes >> o->change & 1));
    o->nodes_left = is_west ? o->west_nodes : all & ~o->west_nodes;
    if (draw(o, 3) == 0) o->nodes_left &= draw(o, all);
    o->region = regions[is_west][draw(o, 3)];
    if (!o->region && o->west_nodes != 0) o->region = "east"; /* two regions both need a name */
    o->pause_ms_max = 50u << draw(o, 7);
    o->due_ms = o->run->sim->now_ms + draw(o, 6000);
}

static bool costs_token(const struct rollouts *o)
{
    return o->change == ROLLOUT_NAME || o->change == ROLLOUT_DIRECTORY;
}

/* A node that knows of no strict client takes another region at once. */
static bool may_change(struct rollouts *o, uint32_t node)
{
    const struct node *n = sim_node(o->run->sim, node);
    if (costs_token(o))
        return o->tokens_lost < TOKENS_LOST_MAX && (o->is_intact || o->run->hooks.permits(o->run, FAULT_DISK_LOST));
    if (o->change == ROLLOUT_PEERS || o->west_nodes >> node & 1) return true;
    return acceptor_is_used(n) && electorate_voters(n) && electorate_is_durable(n);
}

/* A node without configured peers cannot know that it has lost its disk. */
static uint32_t draw_peers(struct rollouts *o, uint32_t node)
{
    const uint32_t peers = draw(o, 1u << o->run->sim->options.nodes);
    return o->is_intact ? peers : peers | (node == 0 ? 2 : 1);
}

static void restart(struct rollouts *o, uint32_t node)
{
    static const char *const events[] = { "new name", "copied directory", "new region: initial", "new peers" };
    struct sim *s = o->run->sim;
    struct machine *m = sim_machine(s, node);
    sim_kill(s, node);
    sim_trace(s, node, events[o->change], o->change == ROLLOUT_REGION && o->region ? (uint8_t)o->region[0] : 0, 0);
    if (o->change == ROLLOUT_NAME) sim_rename(s, node, m->port_max + 1);
    if (o->change == ROLLOUT_DIRECTORY) sim_mark_copied(s, node);
    if (o->change == ROLLOUT_REGION) m->region = o->region;
    if (o->change == ROLLOUT_PEERS) sim_set_peers(s, node, draw_peers(o, node));
    o->tokens_lost += costs_token(o);
    s->tally->checks[CHECK_ROLLOUT]++;
    (void)sim_try_start(s, node); /* otherwise the run starts it */
}

static bool has_seat(const struct configuration *c, const struct member *m)
{
    const uint32_t seat = configuration_find(c, m->name_hash);
    return seat != SEAT_NONE && !(c->forced_out >> seat & 1);
}

/* `quipu status` asks the operator to forget such a member again. */
static bool still_votes(const struct node *n, const struct member *m)
{
    return has_seat(electorate_configuration(n, 0), m) || has_seat(&acceptor_state(n)->next, m);
}

/* Finds a member of the node whose machine now has another name. */
static bool find_former_name(struct sim *s, uint32_t node, char ret_name[SIM_NAME_BYTES])
{
    FOR_EACH_MEMBER (sim_node(s, node), m) {
        bool is_former = member_is_active(m) || still_votes(sim_node(s, node), m);
        for (uint32_t i = 0; i < s->options.nodes; i++) is_former &= strcmp(m->name, sim_machine(s, i)->name) != 0;
        if (!is_former) continue;
        snprintf(ret_name, SIM_NAME_BYTES, "%.20s", m->name);
        return true;
    }
    return false;
}

static void forget_without_override(struct rollouts *o)
{
    struct sim *s = o->run->sim;
    const uint32_t node = draw(o, s->options.nodes);
    char name[SIM_NAME_BYTES];
    o->forget_due_ms = s->now_ms + draw(o, 2000);
    if (!sim_is_up(s, node) || sim_machine(s, node)->paused || !find_former_name(s, node, name)) return;
    if (override_assess(sim_node(s, node), member_name_hash(name)) != OVERRIDE_HARMLESS) sim_forget(s, node, name);
}

void rollouts_step(struct rollouts *o)
{
    struct sim *s = o->run->sim;
    if (o->changes == 0) return;
    if (s->now_ms >= o->forget_due_ms) forget_without_override(o);
    if (o->nodes_left == 0) begin_rollout(o);
    if (s->now_ms < o->due_ms) return;
    const uint32_t node = draw(o, s->options.nodes);
    if (!(o->nodes_left >> node & 1)) return;
    const bool is_possible = sim_is_up(s, node) && may_change(o, node);
    if (is_possible) restart(o, node);
    if (is_possible || draw(o, 4) == 0) o->nodes_left &= ~(1u << node);
    o->due_ms = s->now_ms + draw(o, o->pause_ms_max);
}

static bool are_connected(struct sim *s)
{
    char problem[PROBLEM_BYTES];
    return oracle_members_agree(s, problem);
}

static bool has_former_names(struct sim *s)
{
    char name[SIM_NAME_BYTES];
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (find_former_name(s, i, name)) return true;
    }
    return false;
}

void rollouts_finish(struct rollouts *o)
{
    struct sim *s = o->run->sim;
    if (!(o->changes >> ROLLOUT_NAME & 1) || o->tokens_lost == 0) return;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        sim_kill(s, i);
        sim_set_peers(s, i, (1u << s->options.nodes) - 1);
        sim_start(s, i);
    }
    if (!sim_run_until(s, are_connected, RUN_CONVERGE_MS)) oracle_check_members(s);
    for (const uint64_t deadline_ms = s->now_ms + RUN_CONVERGE_MS; has_former_names(s); sim_run_ms(s, 100)) {
        const uint32_t node = draw(o, s->options.nodes);
        char name[SIM_NAME_BYTES];
        if (s->now_ms > deadline_ms) oracle_fail(s, node, "ROLLOUT", "a former name cannot be forgotten");
        if (find_former_name(s, node, name)) sim_override_vote(s, node, name);
    }
}
