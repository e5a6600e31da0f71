/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/bootstrap_review.h"

#include "node/context.h"
#include "node/peers/bootstrap.h"
#include "node/peers/initial_sync.h"
#include "node/peers/region.h"
#include "node/peers/roster.h"
#include "node/strict/electorate.h"

#define X(name, text)                                                                                                  \
    _Static_assert(sizeof(text) <= sizeof((struct notice *)NULL)->detail, "the log has the whole text");
BOOTSTRAP_WAIT_LIST(X)
#undef X

struct bootstrap_review {
    enum bootstrap_state logged;
};

static struct view_bootstrap waiting(enum bootstrap_state state, const char *peer)
{
    struct view_bootstrap status = { .state = state };
    text_copy(status.peer, sizeof status.peer, peer);
    return status;
}

/* Whether the peer has said what it holds, and in which region it votes. Its members have arrived before that. */
static bool has_reported(const struct node *n, const struct peer_link *l)
{
    return l->digest.received_full && n->members.members[l->member].status_link == l->id &&
           (!(l->options & OPTION_STRICT) || l->votes.report.token != 0);
}

static bool peer_knows_cluster(const struct node *n, const struct peer_link *l)
{
    return l && has_reported(n, l) && !(l->options & OPTION_BOOTSTRAPPING);
}

/* Rule (4). Of two sides that start together, the one without a name goes first. NULL: there is no such member. */
static const struct member *find_region_conflict(const struct node *n)
{
    const uint64_t own = electorate_configuration(n, 0)->region, unnamed = member_name_hash("");
    const struct member *conflict = NULL;
    if (electorate_voters(n)) return NULL;
    FOR_EACH_MEMBER (n, m) {
        if (!member_is_active(m) || m->status_incarnation_id == 0) continue;
        const struct peer_link *l = region_link(n, m);
        const bool has_report = l && l->votes.report.token != 0;
        const uint64_t region = has_report ? l->votes.report.region : member_name_hash(m->status.region);
        const bool is_founded = peer_knows_cluster(n, l) || (has_report && l->votes.report.configuration_id != 0);
        if (region == own && is_founded) return NULL;
        if (region != own && (region == unnamed || (own == unnamed && is_founded))) conflict = m;
    }
    return conflict;
}

/* Rule (1), if no peer knows the cluster. BOOTSTRAP_COPYING: nothing is missing but the data. */
static struct view_bootstrap find_missing_answer(const struct node *n)
{
    const struct contact *c = membership_find_loading(&n->members);
    if (c) return waiting(BOOTSTRAP_AWAITS_LOAD, c->address);
    c = membership_find_unanswered(&n->members, n->now_ms);
    if (c) return waiting(BOOTSTRAP_AWAITS_PEER, c->address);
    if (bootstrap_awaits_pod(n)) return waiting(BOOTSTRAP_AWAITS_POD, NULL);
    FOR_EACH_MEMBER (n, m) {
        if (!member_is_active(m)) continue;
        const struct peer_link *l = region_link(n, m);
        if (!l || !has_reported(n, l)) return waiting(BOOTSTRAP_AWAITS_PEER, m->name);
        if (l->options & OPTION_PEER_LOADING) return waiting(BOOTSTRAP_AWAITS_LOAD, m->name);
        if (l->options & OPTION_UNANSWERED) return waiting(BOOTSTRAP_AWAITS_PEERS_PEER, m->name);
    }
    return waiting(BOOTSTRAP_COPYING, NULL);
}

static struct view_bootstrap evaluate(struct node *n)
{
    const struct member *conflict = find_region_conflict(n);
    if (conflict) return waiting(BOOTSTRAP_AWAITS_REGION, conflict->name);
    bool has_source = false;
    FOR_EACH_PEER (n, l) has_source |= peer_knows_cluster(n, l);
    struct view_bootstrap status = has_source ? waiting(BOOTSTRAP_COPYING, NULL) : find_missing_answer(n);
    if (status.state == BOOTSTRAP_COPYING && initial_sync_state(n) != SYNC_LOADING && !pull_is_behind(n))
        status.state = BOOTSTRAP_DONE;
    return status;
}

/* Rule (2). An empty node without members stays undecided, since DNS may yet give it more configured peers. */
static bool keeps_knowledge(const struct node *n)
{
    return bootstrap_knows_cluster(n) && initial_sync_state(n) != SYNC_LOADING &&
           (n->members.members_count > 0 || bootstrap_has_data(n));
}

/* A peer acts on the options at once, so the members and versions to which they refer go first. */
static void announce(struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (l->gossip_seq_sent != n->members.gossip_seq) roster_send_members(n, l, l->gossip_seq_sent);
        sync_send_digest(n, l, REPLICA_NONE);
        sync_send_options(n, l);
    }
}

/* Not at once: the nodes of a cluster rarely start at the same moment. */
static void log_wait(struct node *n)
{
    struct bootstrap_review *r = n->bootstrap_review;
    const struct view_bootstrap *now = bootstrap_status(n);
    if (r->logged == now->state || n->now_ms - n->started_ms < n->members.peer_timeout_ms) return;
    if (bootstrap_is_waiting(now->state)) {
        node_notice(n, NOTICE_BOOTSTRAP_WAITS, now->peer, 0, bootstrap_wait_text(now->state));
        r->logged = now->state;
    } else if (now->state == BOOTSTRAP_DONE && bootstrap_is_waiting(r->logged)) {
        node_notice(n, NOTICE_BOOTSTRAP_DONE, n->name, 0, "");
        r->logged = now->state;
    }
}

void bootstrap_review_step(struct node *n, bool timed)
{
    if (!keeps_knowledge(n)) {
        const uint64_t announced = bootstrap_options(n);
        const struct view_bootstrap status = evaluate(n);
        bootstrap_update(n, &status);
        initial_sync_hold(n, status.state == BOOTSTRAP_AWAITS_LOAD);
        if (bootstrap_options(n) != announced) announce(n);
    }
    bootstrap_await_dial(n);
    if (timed && !n->stopping) log_wait(n);
}

static const char *check(const struct node *n)
{
    const bool is_early = bootstrap_knows_cluster(n) && initial_sync_state(n) == SYNC_LOADING;
    return is_early ? "bootstrap.h (2): a node does not know its cluster during the initial sync" : NULL;
}

const struct node_part bootstrap_review_part = { .size = sizeof(struct bootstrap_review), .check = check };
