/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/bootstrap.h"

#include "node/context.h"
#include "node/staging.h"

#define MARKER_TAG "bootstrapping"
#define DISCOVERED_WITHIN_MS 1000u /* a node announces itself three times by then */

struct bootstrap {
    struct view_bootstrap now;
    atomic_bool lacks_cluster; /* bootstrap_flag */
    atomic_bool awaits_dial;   /* bootstrap_dial_flag */
    uint64_t dialled_by_ms;    /* rule (5); 0: it does not apply any more */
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

bool bootstrap_has_data(const struct node *n)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        if (replicas_version(n->replicas, i)->known > 0) return true;
    }
    return false;
}

/* --- Configured peers --- */

bool bootstrap_awaits_pod(const struct node *n)
{
    return n->bootstrap->has_other_pods && n->members.members_count == 0;
}

static bool has_all_answers(const struct node *n)
{
    return !bootstrap_awaits_pod(n) && !membership_find_unanswered(&n->members, n->now_ms);
}

bool bootstrap_is_unanimous(const struct node *n)
{
    return bootstrap_knows_cluster(n) && has_all_answers(n);
}

/* --- Rule (5) --- */

uint64_t bootstrap_dialled_by_ms(const struct node *n)
{
    return n->bootstrap->dialled_by_ms;
}

bool bootstrap_may_be_dialled(const struct node *n)
{
    return atomic_load(&n->bootstrap->awaits_dial);
}

const atomic_bool *bootstrap_dial_flag(const struct node *n)
{
    return &n->bootstrap->awaits_dial;
}

/* A peer's first digest starts the initial sync, for which the clients wait from then on. */
void bootstrap_await_dial(struct node *n)
{
    struct bootstrap *b = n->bootstrap;
    if (b->dialled_by_ms == 0) return;
    bool has_ended = n->now_ms >= b->dialled_by_ms;
    FOR_EACH_PEER (n, l) has_ended |= l->digest.received_full;
    if (has_ended) b->dialled_by_ms = 0;
    const bool awaits_dial = !has_ended && bootstrap_knows_cluster(n);
    n->view_version += atomic_exchange(&b->awaits_dial, awaits_dial) != awaits_dial;
    if (awaits_dial) n->wake.tick_ms = lesser(n->wake.tick_ms, b->dialled_by_ms);
}

/* --- Pods --- */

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

/* --- What the peers and the probes say --- */

uint64_t bootstrap_options(const struct node *n)
{
    return n->bootstrap->options;
}

const struct view_bootstrap *bootstrap_status(const struct node *n)
{
    return &n->bootstrap->now;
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

/* --- Changes --- */

void bootstrap_start(struct node *n, bool has_unfinished_sync)
{
    struct bootstrap *b = n->bootstrap;
    const bool knew = n->members.members_count > 0 && !b->has_marker && !has_unfinished_sync;
    b->was_empty = !bootstrap_has_data(n);
    const uint64_t wait_ms =
        lesser(membership_redial_ms(&n->members), n->config.has_discovery ? DISCOVERED_WITHIN_MS : UINT64_MAX);
    if (b->was_empty && n->members.members_count == 0) b->dialled_by_ms = n->now_ms + wait_ms;
    b->now.state = knew ? BOOTSTRAP_DONE : BOOTSTRAP_COPYING;
}

void bootstrap_update(struct node *n, const struct view_bootstrap *status)
{
    struct bootstrap *b = n->bootstrap;
    const bool knew = bootstrap_knows_cluster(n), knows = status->state == BOOTSTRAP_DONE;
    if (status->state != b->now.state || strcmp(status->peer, b->now.peer) != 0) {
        b->now = *status;
        n->wake.readiness = true;
        n->view_version++;
    }
    if (knew != knows && n->members.members_count > 0) staging_request(n, RECORD_MEMBERS);
    atomic_store(&b->lacks_cluster, !knows && !n->config.serves_partial);
    b->options = knows ? 0
                       : OPTION_BOOTSTRAPPING | (has_all_answers(n) ? 0 : OPTION_UNANSWERED) |
                             (membership_find_loading(&n->members) ? OPTION_PEER_LOADING : 0);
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
    return !bootstrap_knows_cluster(n) && n->status.rank > 0 ? "bootstrap.h: a synced node knows its cluster" : NULL;
}

const struct node_part bootstrap_part = { .size = sizeof(struct bootstrap), .init = init, .check = check };
