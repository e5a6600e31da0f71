/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/strict_status.h"

#include "node/context.h"
#include "node/strict/announcer.h"
#include "node/strict/electorate.h"
#include "node/strict/override.h"
#include "node/strict/reconfiguration.h"
#include "node/strict/recovered_vote.h"
#include "node/strict/turns.h"
#include "node/strict/vote_quorum.h"

struct strict_status {
    struct view_strict shown;
    uint64_t version; /* of the members and announcements for which that was computed */
};

static const char *find_warning(const struct node *n)
{
    if (n->ready && recovered_vote_is_undecided(n))
        return "refuses to read the keys of its last strict write before a power loss, until a majority of the voters "
               "is back; start or forget each member that is down";
    if (electorate_is_moving(n))
        return "votes in another region than its --region until all members there run with the same one; to move it "
               "alone, run quipu leave and empty its data directory";
    if (!acceptor_is_used(n) || !membership_has_members(&n->members)) return NULL;
    FOR_EACH_MEMBER (n, m) {
        if (n->status.region[0] == '\0' && member_is_active(m) && m->coordination.is_foreign)
            return "has no --region, but other members do; they vote separately, so both can grant the same credit";
    }
    return NULL;
}

static struct view_strict evaluate(const struct node *n)
{
    const struct configuration *c = electorate_voters(n), *next = &acceptor_state(n)->next;
    const struct vote_count count = vote_quorum_reachable(n, c);
    struct view_strict status = { .refusal = turns_expected_refusal(n),
                                  .warning = find_warning(n),
                                  .is_chosen = c != NULL,
                                  .is_used = acceptor_is_used(n),
                                  .voters = count.voters,
                                  .reachable = count.intact + (c ? 0 : count.no_history),
                                  .spare = vote_quorum_spare(count) };
    if (next->number > 0 && !vote_quorum_is_met(vote_quorum_reachable(n, next))) status.refusal = STRICT_NO_MAJORITY;
    return status;
}

void strict_status_step(struct node *n, bool timed)
{
    struct strict_status *s = n->strict_status;
    if (!timed && s->version == node_view_version(n) + announcer_version(n)) return;
    const struct view_strict status = evaluate(n);
    if (status.warning && status.warning != s->shown.warning)
        node_notice(n, NOTICE_STRICT_WARNING, n->name, 0, status.warning);
    n->view_version += status.warning != s->shown.warning || status.refusal != s->shown.refusal ||
                       status.voters != s->shown.voters || status.reachable != s->shown.reachable ||
                       status.spare != s->shown.spare;
    s->shown = status;
    s->version = node_view_version(n) + announcer_version(n);
}

/* Whether the node that answers under this name has lost the disk of the voter. */
static bool lacks_history(const struct node *n, const struct configuration *c, uint64_t name_hash)
{
    if (name_hash == electorate_own_seat(n).name_hash) return vote_quorum_own_standing(n, c) == STANDING_NO_HISTORY;
    FOR_EACH_PEER (n, l) {
        if (n->members.members[l->member].name_hash == name_hash)
            return vote_quorum_standing(n, c, l) == STANDING_NO_HISTORY;
    }
    return false;
}

static bool has_seat(const struct node *n, uint64_t name_hash)
{
    const struct configuration *c;
    for (uint32_t i = 0; (c = electorate_configuration(n, i)) != NULL; i++) {
        const uint32_t seat = configuration_find(c, name_hash);
        if (seat != SEAT_NONE && !(electorate_gone(n, c) >> seat & 1)) return !lacks_history(n, c, name_hash);
    }
    return configuration_find(&acceptor_state(n)->next, name_hash) != SEAT_NONE;
}

void strict_status_show(const struct node *n, struct view *v)
{
    v->strict = n->strict_status->shown;
    v->strict.needs_node = reconfiguration_needs_node(n);
    for (uint32_t i = 0; i < v->members_count; i++) {
        struct view_member *m = &v->members[i];
        const uint64_t name_hash = member_name_hash(m->node);
        m->is_voter = has_seat(n, name_hash);
        m->lacks_quorum = m->is_voter && override_assess(n, name_hash) != OVERRIDE_NONE;
    }
}

static void init(struct node *n, const struct node_options *options)
{
    (void)options;
    n->strict_status->shown.refusal = STRICT_BEHIND;
}

const struct node_part strict_status_part = { .size = sizeof(struct strict_status), .init = init };
