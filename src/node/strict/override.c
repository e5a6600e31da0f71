/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/override.h"

#include "node/context.h"
#include "node/peers/bootstrap.h"
#include "node/peers/region.h"
#include "node/strict/electorate.h"
#include "node/strict/founding.h"
#include "node/strict/vote_quorum.h"

static bool has_quorum(const struct node *n, const struct configuration *c)
{
    return vote_quorum_is_met(vote_quorum_reachable(n, c));
}

/* The configuration in which the node votes, or NULL. One that has moved may still have a seat in its former region, so
 * the own region comes first. */
static const struct configuration *find_configuration(const struct node *n, uint64_t name_hash)
{
    const struct configuration *c = &acceptor_state(n)->next;
    if (configuration_find(c, name_hash) != SEAT_NONE && !has_quorum(n, c)) return c;
    for (uint32_t i = 0; (c = electorate_configuration(n, i)) != NULL; i++) {
        if (configuration_find(c, name_hash) != SEAT_NONE) return c;
    }
    return NULL;
}

/* --- Rule (4) --- */

/* A member that stopped before this node started may have voted without it. */
static bool may_run_elsewhere(const struct node *n, const struct member *m)
{
    if (!m || !m->ever_heard) return true;
    if (region_link(n, m)) return m->coordination.is_silent;
    return !m->has_shut_down && !m->has_no_listener;
}

static bool may_vote_elsewhere(const struct node *n, const struct configuration *c)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < c->count; i++) {
        if (c->seats[i].name_hash == electorate_own_seat(n).name_hash) continue;
        count += may_run_elsewhere(n, membership_find_hash(&n->members, c->seats[i].name_hash));
    }
    return 2 * count > c->count;
}

static bool may_be_founded_elsewhere(const struct node *n)
{
    uint32_t count = 0;
    FOR_EACH_MEMBER (n, m) count += region_includes(m) && may_run_elsewhere(n, m);
    return 2 * count > founding_size(n);
}

/* --- Rule (5) --- */

static bool is_left_by_restore(const struct node *n, const struct member *m, const struct configuration *c)
{
    bool is_restored = electorate_is_restored(n);
    FOR_EACH_PEER (n, l) is_restored |= (l->votes.report.flags & REPORT_RESTORED) != 0;
    return is_restored && !(m && m->ever_heard) && vote_quorum_reachable(n, c).intact == 0;
}

/* --- Rules (1) to (3) --- */

static enum override_risk assess_voter(const struct node *n, uint64_t name_hash, const struct configuration *c)
{
    const uint32_t seat = 1u << configuration_find(c, name_hash);
    const bool is_repeated = (electorate_gone(n, c) & seat) != 0;
    if (is_repeated || is_left_by_restore(n, membership_find_hash(&n->members, name_hash), c)) return OVERRIDE_HARMLESS;
    if (electorate_is_used(n, c)) return OVERRIDE_DANGEROUS;
    return !(c->forced_out & seat) && may_vote_elsewhere(n, c) ? OVERRIDE_UNCERTAIN : OVERRIDE_HARMLESS;
}

/* For a node without a seat. m is NULL for a configured peer that has not answered. */
static enum override_risk assess_other(const struct node *n, const struct member *m)
{
    const struct configuration *c = electorate_voters(n);
    if (m && !region_includes(m)) return OVERRIDE_NONE;
    if (c && vote_quorum_is_majority(vote_quorum_reachable(n, c))) return OVERRIDE_NONE;
    if (acceptor_is_used(n)) return OVERRIDE_DANGEROUS;
    if (c || !n->config.gc_enabled) return OVERRIDE_NONE; /* without --reclaim, members choose no voters */
    return !m || may_be_founded_elsewhere(n) ? OVERRIDE_DANGEROUS : OVERRIDE_HARMLESS;
}

enum override_risk override_assess(const struct node *n, uint64_t name_hash)
{
    const struct member *m = membership_find_hash(&n->members, name_hash);
    const struct configuration *c = find_configuration(n, name_hash);
    if (c && !has_quorum(n, c)) return assess_voter(n, name_hash, c);
    if (m && !member_is_active(m)) return OVERRIDE_NONE;
    enum override_risk risk = c ? OVERRIDE_NONE : assess_other(n, m);
    if (bootstrap_is_waiting(bootstrap_state(n))) risk = OVERRIDE_DANGEROUS;
    return risk == OVERRIDE_DANGEROUS && is_left_by_restore(n, m, electorate_voters(n)) ? OVERRIDE_HARMLESS : risk;
}
