/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/reconfiguration.h"

#include "node/context.h"
#include "node/peers/region.h"
#include "node/strict/announcer.h"
#include "node/strict/electorate.h"
#include "node/strict/founding.h"
#include "node/strict/vote_quorum.h"

/* The voters that were forced out may have chosen further configurations, which must not win when one of them returns.
 */
#define OVERRIDE_INCREMENT (UINT64_C(1) << 20)

struct reconfiguration {
    uint64_t due_ms;              /* rule (5) */
    uint64_t electorate, version; /* for which that was computed; the second is of the members and announcements */
};

static bool is_fit(const struct node *n, const struct voter_report *report)
{
    return (report->flags & (REPORT_FIT | REPORT_RETIRING)) == REPORT_FIT &&
           report->configuration_id == announcer_own_report(n)->configuration_id;
}

static bool has_quorum(const struct node *n, const struct configuration *c)
{
    return vote_quorum_is_met(vote_quorum_reachable(n, c));
}

/* --- Suggesting --- */

/* Rule (2), for a current voter. Puts its seat into one of the two lists, or neither. */
static void sort_voter(const struct node *n, const struct voter_report *own, struct seat seat,
                       struct configuration *present, struct configuration *absent)
{
    const bool is_own = seat.name_hash == electorate_own_seat(n).name_hash;
    const struct member *m = is_own ? NULL : membership_find_hash(&n->members, seat.name_hash);
    const struct peer_link *l = m && m->link != 0 ? link_find(n, m->link) : NULL;
    const struct voter_report *report = is_own ? own : l ? &l->votes.report : NULL;
    if (m && !region_includes(m)) return;
    if (report && report->flags & REPORT_RETIRING) return;
    if (report && is_fit(n, report)) seat.token = report->token;
    const bool is_absent = m && (!member_is_reachable(m) || (l && m->coordination.is_silent));
    configuration_add(is_absent ? absent : present, seat);
}

static void add_if_fit(const struct node *n, uint64_t name_hash, const struct voter_report *report,
                       struct configuration *next)
{
    if (is_fit(n, report) && next->count < VOTERS_MAX && configuration_find(next, name_hash) == SEAT_NONE)
        configuration_add(next, (struct seat){ name_hash, report->token });
}

/* Rules (2) and (3). The result may be empty. */
static struct configuration choose_voters(const struct node *n, const struct voter_report *own)
{
    const struct configuration *c = electorate_configuration(n, 0);
    const uint32_t gone = electorate_gone(n, c);
    const uint64_t increment = gone & c->forced_out ? OVERRIDE_INCREMENT : 1;
    struct configuration next = { .region = c->region, .number = c->number + increment }, absent = { 0 };
    for (uint32_t i = 0; i < c->count; i++) {
        if (!(gone >> i & 1)) sort_voter(n, own, c->seats[i], &next, &absent);
    }
    add_if_fit(n, electorate_own_seat(n).name_hash, own, &next);
    FOR_EACH_PEER (n, l) {
        const struct member *m = &n->members.members[l->member];
        if (region_includes(m) && l->votes.report.region == c->region && !m->coordination.is_silent)
            add_if_fit(n, m->name_hash, &l->votes.report, &next);
    }
    uint32_t size = (uint32_t)lesser(c->count, next.count + absent.count);
    if (size % 2 == 0 && size > 2) size--;
    for (uint32_t i = 0; i < absent.count && next.count < size; i++) {
        next.forced_out |= (c->forced_out >> configuration_find(c, absent.seats[i].name_hash) & 1) << next.count;
        configuration_add(&next, absent.seats[i]);
    }
    return next;
}

static bool has_same_voters(const struct configuration *c, const struct configuration *other)
{
    for (uint32_t i = 0; i < c->count; i++) {
        const uint32_t seat = configuration_find(other, c->seats[i].name_hash);
        if (seat == SEAT_NONE || other->seats[seat].token != c->seats[i].token) return false;
        if ((c->forced_out >> i & 1) != (other->forced_out >> seat & 1)) return false;
    }
    return c->count == other->count;
}

static bool is_fit_peer(const struct node *n, const struct peer_link *l)
{
    return is_fit(n, &l->votes.report);
}

bool reconfiguration_can_found(const struct node *n)
{
    const struct vote_count fit = vote_quorum_count(n, NULL, is_fit(n, announcer_own_report(n)), is_fit_peer);
    return fit.intact + fit.no_history == fit.voters;
}

/* Rule (7). */
static bool all_are_moving(const struct node *n)
{
    if (!electorate_is_moving(n) || electorate_cannot_move(n)) return false;
    FOR_EACH_MEMBER (n, m) {
        if (!electorate_includes(n, m)) continue;
        const struct peer_link *l = region_link(n, m);
        if (!l || !is_fit_peer(n, l) || m->coordination.is_silent) return false;
        if (m->status_link != l->id || strcmp(m->status.region, n->status.region) != 0) return false;
    }
    return is_fit(n, announcer_own_report(n));
}

bool reconfiguration_suggest(const struct node *n, struct configuration *ret_next)
{
    const struct configuration *c = electorate_voters(n);
    const bool needs_voters = acceptor_is_used(n) || (n->config.gc_enabled && membership_has_members(&n->members));
    if (!c && !(needs_voters && reconfiguration_can_found(n))) return false;
    struct configuration next = choose_voters(n, announcer_own_report(n));
    if (acceptor_is_used(n) && all_are_moving(n)) {
        const struct configuration *former = electorate_destination(n);
        next.region = member_name_hash(n->status.region);
        if (former) next.number = greater(next.number, former->number + OVERRIDE_INCREMENT);
    }
    if (!configuration_may_follow(&next, electorate_configuration(n, 0))) return false;
    if (c && c->region == next.region && has_same_voters(c, &next)) return false;
    if (!has_quorum(n, c) || !has_quorum(n, &next)) return false; /* rule (4) */
    *ret_next = next;
    return true;
}

/* --- Starting a round --- */

static bool precedes(const struct node *n, const struct peer_link *l)
{
    const struct member *m = &n->members.members[l->member];
    if (m->coordination.is_silent || !is_fit_peer(n, l)) return false;
    return !is_fit(n, announcer_own_report(n)) || m->name_hash < electorate_own_seat(n).name_hash;
}

/* Rule (5). UINT64_MAX: this node has no reason for a round. */
static uint64_t delay_ms(const struct node *n)
{
    const struct configuration *c = electorate_voters(n);
    struct configuration next;
    if (vote_quorum_own_standing(n, c) == STANDING_NO_VOTER || n->stopping || n->journal_full) return UINT64_MAX;
    if (!reconfiguration_suggest(n, &next)) return UINT64_MAX;
    const struct vote_count earlier = vote_quorum_count(n, c, false, precedes);
    return (uint64_t)(earlier.intact + earlier.no_history) * timeout_ms(n, TIMEOUT_RECONFIGURE);
}

void reconfiguration_step(struct node *n, bool timed)
{
    struct reconfiguration *r = n->reconfiguration;
    const uint64_t version = node_view_version(n) + announcer_version(n);
    if (!timed && version == r->version) return;
    if (r->electorate != electorate_id(n)) r->due_ms = UINT64_MAX;
    r->electorate = electorate_id(n);
    r->version = version;
    const uint64_t delay = delay_ms(n);
    r->due_ms = delay == UINT64_MAX ? UINT64_MAX : lesser(r->due_ms, n->now_ms + delay);
}

uint64_t reconfiguration_due_ms(const struct node *n)
{
    return n->reconfiguration->due_ms;
}

/* --- Leaving --- */

static bool has_staying_member(const struct node *n)
{
    uint32_t retiring = 1;
    FOR_EACH_PEER (n, l)
        retiring += region_includes(&n->members.members[l->member]) && l->votes.report.flags & REPORT_RETIRING;
    return founding_size(n) > retiring;
}

static struct configuration choose_successors(const struct node *n)
{
    struct voter_report retiring = *announcer_own_report(n);
    retiring.flags |= REPORT_RETIRING;
    return choose_voters(n, &retiring);
}

bool reconfiguration_needs_node(const struct node *n)
{
    const struct configuration *c = electorate_voters(n);
    if (!c || vote_quorum_own_standing(n, c) == STANDING_NO_VOTER) return false;
    const struct configuration next = choose_successors(n);
    return has_quorum(n, c) && has_staying_member(n) && !has_quorum(n, &next);
}

bool reconfiguration_prepare_stop(struct node *n)
{
    const struct configuration *c = electorate_voters(n);
    if (!c || n->members.forget_after_ms == 0 || vote_quorum_own_standing(n, c) == STANDING_NO_VOTER) return false;
    const struct configuration next = choose_successors(n);
    if (!has_quorum(n, c) || !has_staying_member(n) || !has_quorum(n, &next)) return false;
    const uint32_t spare = vote_quorum_spare(vote_quorum_reachable(n, c));
    if (vote_quorum_spare(vote_quorum_reachable(n, &next)) < spare) return false;
    announcer_retire(n);
    return true;
}

static bool has_configuration_on_disk(const struct node *n, const struct peer_link *l)
{
    const struct voter_report *report = &l->votes.report;
    return report->flags & REPORT_DURABLE && report->configuration_id == announcer_own_report(n)->configuration_id;
}

bool reconfiguration_is_awaited(const struct node *n)
{
    const struct configuration *c = electorate_voters(n);
    if (!(announcer_own_report(n)->flags & REPORT_RETIRING) || !c) return false;
    if (vote_quorum_own_standing(n, c) != STANDING_NO_VOTER) return has_staying_member(n);
    return has_quorum(n, c) && !vote_quorum_is_met(vote_quorum_count(n, c, false, has_configuration_on_disk));
}

static void init(struct node *n, const struct node_options *options)
{
    (void)options;
    n->reconfiguration->due_ms = UINT64_MAX;
}

const struct node_part reconfiguration_part = { .size = sizeof(struct reconfiguration), .init = init };
