/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/bootstrap.h"

#include "node/context.h"
#include "node/peers/initial_sync.h"
#include "node/peers/region.h"
#include "node/peers/roster.h"
#include "node/strict/electorate.h"

#define MARKER_TAG "bootstrapping"
#define DIALLED_WITHIN_MS 1900u /* peers redial a lost member twice by then; less than a complete answer waits */

#define X(name, text)                                                                                                  \
    _Static_assert(sizeof(text) <= sizeof((struct notice *)NULL)->detail, "the log has the whole text");
BOOTSTRAP_WAIT_LIST(X)
#undef X

struct bootstrap {
    struct view_bootstrap now;
    enum bootstrap_state logged;
    atomic_bool lacks_cluster; /* bootstrap_flag */
    uint64_t options;          /* as sent to the peers */
    bool has_marker;           /* in the recovered journal */
    bool was_empty;            /* at the start */
    bool is_first_seed;        /* its list of peers starts with its own name */
    bool has_other_pods;       /* rule (3), as far as it knows */
};

enum bootstrap_state bootstrap_state(const struct node *n)
{
    return n->bootstrap->now.state;
}

const atomic_bool *bootstrap_flag(const struct node *n)
{
    return &n->bootstrap->lacks_cluster;
}

static bool has_data(const struct node *n)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        if (replicas_version(n->replicas, i)->known > 0) return true;
    }
    return false;
}

static struct view_bootstrap waiting(enum bootstrap_state state, const char *peer)
{
    struct view_bootstrap status = { .state = state };
    text_copy(status.peer, sizeof status.peer, peer);
    return status;
}

/* --- Configured peers --- */

static bool awaits_pod(const struct node *n)
{
    return n->bootstrap->has_other_pods && n->members.members_count == 0;
}

static bool has_all_answers(const struct node *n)
{
    return !awaits_pod(n) && !membership_find_unanswered(&n->members, n->now_ms);
}

bool bootstrap_is_unanimous(const struct node *n)
{
    return bootstrap_knows_cluster(n) && has_all_answers(n);
}

bool bootstrap_may_be_dialled(const struct node *n)
{
    return n->has_new_id && !membership_has_members(&n->members) && n->now_ms < n->started_ms + DIALLED_WITHIN_MS;
}

void node_runs_in_pod(struct node *n)
{
    REQUIRE(!n->started);
    n->bootstrap->has_other_pods = true;
}

/* If the number cannot be read, only a pod with data counts as the only one. */
void node_report_pods(struct node *n, uint64_t count)
{
    REQUIRE(n->started);
    if (count == 1 || (count == PODS_UNKNOWN && !n->bootstrap->was_empty)) n->bootstrap->has_other_pods = false;
}

/* --- Peers --- */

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
    if (awaits_pod(n)) return waiting(BOOTSTRAP_AWAITS_POD, NULL);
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
           (n->members.members_count > 0 || has_data(n));
}

/* --- Telling the peers and the operator --- */

uint64_t bootstrap_options(const struct node *n)
{
    return n->bootstrap->options;
}

/* A peer acts on the options at once, so the members and versions to which they refer go first. */
static void announce(struct node *n)
{
    uint64_t options = 0;
    if (!bootstrap_knows_cluster(n)) {
        options = OPTION_BOOTSTRAPPING | (has_all_answers(n) ? 0 : OPTION_UNANSWERED) |
                  (membership_find_loading(&n->members) ? OPTION_PEER_LOADING : 0);
    }
    if (options == n->bootstrap->options) return;
    n->bootstrap->options = options;
    FOR_EACH_PEER (n, l) {
        if (l->gossip_seq_sent != n->members.gossip_seq) roster_send_members(n, l, l->gossip_seq_sent);
        sync_send_digest(n, l, REPLICA_NONE);
        sync_send_options(n, l);
    }
}

/* Not at once: the nodes of a cluster rarely start at the same moment. */
static void log_wait(struct node *n)
{
    struct bootstrap *b = n->bootstrap;
    if (b->logged == b->now.state || n->now_ms - n->started_ms < n->members.peer_timeout_ms) return;
    if (b->now.state == BOOTSTRAP_COPYING || (b->now.state == BOOTSTRAP_DONE && b->logged == BOOTSTRAP_COPYING)) return;
    b->logged = b->now.state;
    if (bootstrap_knows_cluster(n))
        node_notice(n, NOTICE_BOOTSTRAP_DONE, n->name, 0, "");
    else
        node_notice(n, NOTICE_BOOTSTRAP_WAITS, b->now.peer, 0, bootstrap_wait_text(b->now.state));
}

void bootstrap_show(const struct node *n, struct view *v)
{
    v->bootstrap = n->bootstrap->now;
}

/* The first address in --peers creates the cluster. The addresses of a DNS name have no order, so none is the first. */
static bool is_founder(const struct node *n)
{
    const struct membership *m = &n->members;
    for (uint32_t i = 0; i < m->contacts_count; i++) {
        const struct contact *c = &m->contacts[i];
        if (contact_is_configured(c) && !c->is_seed && !c->reached_self) return false;
    }
    return n->bootstrap->is_first_seed || (m->contacts_count > 0 && m->contacts[0].reached_self); /* seeds come first */
}

/* Where machines are replaced automatically, a rollout with a wrong peer name would replace every node by an empty
 * one. So there, an empty node has to be the founder or meet a peer. Pods start together, and need neither exception.
 */
bool bootstrap_allows_ready(const struct node *n)
{
    const struct bootstrap *b = n->bootstrap;
    if (n->config.serves_partial || !bootstrap_is_waiting(b->now.state)) return true;
    if (b->now.state == BOOTSTRAP_AWAITS_REGION) return false;
    if (!b->was_empty) return true;
    if (b->has_other_pods) return false;
    return n->members.forget_after_ms == 0 || n->members.members_count > 0 || is_founder(n);
}

/* --- Steps --- */

static void review(struct node *n)
{
    struct bootstrap *b = n->bootstrap;
    const struct view_bootstrap status = evaluate(n);
    if (status.state == b->now.state && strcmp(status.peer, b->now.peer) == 0) return;
    const bool knew = bootstrap_knows_cluster(n);
    b->now = status;
    if (knew != bootstrap_knows_cluster(n) && n->members.members_count > 0) staging_request(n, RECORD_MEMBERS);
    initial_sync_hold(n, status.state == BOOTSTRAP_AWAITS_LOAD);
    n->wake.readiness = true;
    n->view_version++;
}

void bootstrap_start(struct node *n)
{
    struct bootstrap *b = n->bootstrap;
    const bool knew = n->members.members_count > 0 && !b->has_marker && !initial_sync_is_unfinished(n);
    b->was_empty = !has_data(n);
    b->now.state = knew ? BOOTSTRAP_DONE : BOOTSTRAP_COPYING;
    b->logged = BOOTSTRAP_COPYING;
    bootstrap_step(n, false);
}

void bootstrap_step(struct node *n, bool timed)
{
    if (!keeps_knowledge(n)) {
        review(n);
        announce(n);
        atomic_store(&n->bootstrap->lacks_cluster, !bootstrap_knows_cluster(n) && !n->config.serves_partial);
    }
    if (timed && !n->stopping) log_wait(n);
}

/* --- The journal --- */

static const struct id128 marker = { MARKER_TAG };

void bootstrap_write(const struct node *n, struct buffer *members)
{
    const struct member_item item = { .node = bytes_of_text(n->name), .replica = marker, .epoch = n->epoch };
    if (!bootstrap_knows_cluster(n)) member_put(members, &item);
}

/* The item's name does not matter: the node may have been renamed. */
bool bootstrap_recover(struct node *n, const struct member_item *item)
{
    const bool is_marker = id128_equal(&item->replica, &marker);
    n->bootstrap->has_marker |= is_marker;
    return is_marker;
}

bool bootstrap_was_unfinished(const struct node *n)
{
    return n->bootstrap->has_marker;
}

void bootstrap_discard(struct node *n)
{
    n->bootstrap->has_marker = false;
}

static void init(struct node *n, const struct node_options *options)
{
    n->bootstrap->is_first_seed = options->seeds_count > 0 && strcmp(options->seeds[0], options->name) == 0;
}

static const char *check(const struct node *n)
{
    if (bootstrap_knows_cluster(n) == ((n->bootstrap->options & OPTION_BOOTSTRAPPING) != 0))
        return "bootstrap.h (1): the peers are told whether the node knows its cluster";
    if (bootstrap_knows_cluster(n) && initial_sync_state(n) == SYNC_LOADING)
        return "bootstrap.h (2): a node does not know its cluster during the initial sync";
    if (!bootstrap_knows_cluster(n) && n->status.rank > 0) return "bootstrap.h: a synced node knows its cluster";
    return NULL;
}

const struct node_part bootstrap_part = { .size = sizeof(struct bootstrap), .init = init, .check = check };
