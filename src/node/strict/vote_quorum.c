/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/vote_quorum.h"

#include "node/context.h"
#include "node/strict/announcer.h"
#include "node/strict/electorate.h"
#include "node/strict/founding.h"

static enum standing standing_of(const struct configuration *c, uint64_t name_hash, const struct voter_report *report)
{
    if (!c) return report->flags & REPORT_FOUNDING ? STANDING_NO_HISTORY : STANDING_NO_VOTER;
    const uint32_t seat = configuration_find(c, name_hash);
    if (seat == SEAT_NONE || report->token == 0) return STANDING_NO_VOTER;
    if (c->seats[seat].token == report->token) return STANDING_INTACT;
    return report->region == c->region ? STANDING_NO_HISTORY : STANDING_NO_VOTER;
}

enum standing vote_quorum_own_standing(const struct node *n, const struct configuration *c)
{
    return standing_of(c, electorate_own_seat(n).name_hash, announcer_own_report(n));
}

enum standing vote_quorum_standing(const struct node *n, const struct configuration *c, const struct peer_link *l)
{
    const struct member *m = &n->members.members[l->member];
    if (!c && !electorate_includes(n, m)) return STANDING_NO_VOTER;
    return standing_of(c, m->name_hash, &l->votes.report);
}

static void add(struct vote_count *count, enum standing standing)
{
    count->intact += standing == STANDING_INTACT;
    count->no_history += standing == STANDING_NO_HISTORY;
}

struct vote_count vote_quorum_count(const struct node *n, const struct configuration *c, bool counts_self,
                                    peer_test *test)
{
    struct vote_count count = { .voters = c ? c->count : founding_size(n) };
    if (c) count.gone = (uint32_t)__builtin_popcount(electorate_gone(n, c));
    if (counts_self) add(&count, vote_quorum_own_standing(n, c));
    FOR_EACH_PEER (n, l) {
        if (test(n, l)) add(&count, vote_quorum_standing(n, c, l));
    }
    return count;
}

static bool is_responsive(const struct node *n, const struct peer_link *l)
{
    return !n->members.members[l->member].coordination.is_silent && !(l->votes.report.flags & REPORT_DISK_FULL);
}

struct vote_count vote_quorum_reachable(const struct node *n, const struct configuration *c)
{
    return vote_quorum_count(n, c, true, is_responsive);
}

static bool is_nobody(const struct node *n, const struct peer_link *l)
{
    (void)n, (void)l;
    return false;
}

bool vote_quorum_is_pair(const struct node *n, const struct peer_link *l)
{
    const struct configuration *c = electorate_voters(n);
    if (!c) return false;
    struct vote_count count = vote_quorum_count(n, c, true, is_nobody);
    add(&count, vote_quorum_standing(n, c, l));
    return vote_quorum_is_met(count);
}

bool vote_quorum_is_majority(struct vote_count count)
{
    return 2 * count.intact + (count.no_history > 0) > count.voters;
}

bool vote_quorum_is_met(struct vote_count count)
{
    if (vote_quorum_is_majority(count)) return true;
    return count.voters > 0 && count.intact + count.no_history + count.gone == count.voters; /* rule (3) */
}

uint32_t vote_quorum_spare(struct vote_count count)
{
    const uint32_t needed = (count.voters + 1 + (count.no_history == 0)) / 2;
    return count.intact > needed ? count.intact - needed : 0;
}
