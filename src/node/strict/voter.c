/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/voter.h"

#include "node/commit.h"
#include "node/context.h"
#include "node/replication/gossip.h"
#include "node/strict/electorate.h"

struct voter {
    uint64_t voted_for, voted_ms; /* the incarnation that got the latest vote, and when */
    uint64_t heard, highest;      /* numbers: of the peers' requests; also of own ones and those that replies reveal */
    struct vote_id proposal;      /* the latest, of this node or a peer */
    bool has_accepted_turn;       /* rule (2): a value other than a stop, since this node has started */
    bool has_work;                /* a link has an open request, or a floor that this node lacks */
    bool is_urgent, is_timed;
};

enum vote_message voter_receive(struct node *n, struct peer_link *l, struct bytes body, struct vote_id *ret_id)
{
    struct voter *v = n->voter;
    const enum vote_message kind = vote_link_receive(n, l, body, ret_id);
    const struct coordination *peer = &n->members.members[l->member].coordination;
    if (kind == VOTE_NONE || !electorate_includes(n, &n->members.members[l->member])) return VOTE_NONE;
    const uint64_t number = ret_id->number;
    const bool asks_for_vote = kind == VOTE_PREPARE || kind == VOTE_PROPOSE;
    if (number > v->highest) v->highest = number;
    if (kind == VOTE_PROPOSE && number > v->proposal.number) v->proposal = *ret_id;
    /* The lock does not wait for a silent peer, so this node could still compete with it. */
    if (asks_for_vote && number > v->heard && !peer->is_silent) v->heard = number;
    l->votes.has_turn_seen |= asks_for_vote;
    v->has_work |= kind != VOTE_ACCEPT;
    return kind;
}

/* --- Deciding --- */

static bool is_refused(const struct node *n, const struct vote_request *request)
{
    const uint64_t number = request->id.number, promised = acceptor_state(n)->promised;
    if (request->kind == VOTE_PREPARE) return number <= promised;
    if (request->next.number > 0 && !configuration_may_follow(&request->next, electorate_configuration(n, 0)))
        return true;
    return number < promised;
}

static enum vote_message vote(struct node *n, const struct vote_request *request, uint64_t incarnation_id)
{
    REQUIRE(request->id.electorate == electorate_id(n) || acceptor_is_reserved(n)); /* rule (1) */
    n->voter->voted_for = incarnation_id;
    n->voter->voted_ms = n->now_ms;
    if (request->kind == VOTE_PREPARE) {
        acceptor_promise(n, request->id.number);
        return VOTE_PROMISE;
    }
    acceptor_accept(n, request->id.number, &request->floor, &request->writes, &request->next);
    n->voter->has_accepted_turn |= request->next.number == 0;
    return VOTE_ACCEPT;
}

/* Rule (2). */
static bool would_displace(const struct node *n, const struct peer_link *l)
{
    const struct voter *v = n->voter;
    const struct vote_request *request = &l->votes.request;
    const bool is_contested = v->has_accepted_turn && n->now_ms - v->voted_ms < timeout_ms(n, TIMEOUT_VOTE_CONTEST);
    return request->kind != VOTE_PROPOSE && is_contested && l->incarnation_id != v->voted_for &&
           request->follows < acceptor_state(n)->promised;
}

/* A floor includes only chosen writes. Their proposer sends them too, unless its disk is stuck. */
static void learn_from_floor(struct node *n, const struct frontier *floor, uint64_t since_ms)
{
    const struct writes *w = &acceptor_state(n)->writes;
    if (!w->bytes || n->now_ms - since_ms < n->config.barrier_period_ms) return;
    if (w->replica >= floor->count || floor->positions[w->replica].known < w->header.to) return;
    if (writes_are_obsolete(n, w) || !gossip_takes_chosen(n, w->replica)) return;
    if (n->syncs[w->replica].accepted >= w->header.to) return;
    for (struct reader r = reader_of(writes_view(w)); reader_left(&r) > 0;) gossip_chosen(n, writes_next_block(&r));
}

/* VOTE_NONE: the request has to wait. */
static enum vote_message decide(struct node *n, struct peer_link *l)
{
    const struct vote_request *request = &l->votes.request;
    if (is_refused(n, request)) return VOTE_REFUSE;
    if (acceptor_is_reserved(n) || would_displace(n, l)) return VOTE_NONE;
    if (request->writes.bytes && n->journal_full) return VOTE_NONE; /* their receipts would not be journaled */
    if (request->kind != VOTE_PREPARE && !frontier_is_held(n, &request->floor)) {
        commit_hurry(n, true); /* the floor's blocks and the vote then share one sync */
        learn_from_floor(n, &request->floor, l->votes.received_ms);
        frontier_fetch(n, &request->floor, l, l->votes.received_ms);
        return VOTE_NONE;
    }
    return vote(n, request, l->incarnation_id);
}

/* Returns whether the request stays open. */
static bool answer(struct node *n, struct peer_link *l)
{
    struct vote_link *link = &l->votes;
    if (n->now_ms - link->received_ms >= timeout_ms(n, TIMEOUT_VOTE_REQUEST)) return false;
    n->voter->is_timed = true;
    if (link->request.id.electorate != electorate_id(n)) return true;
    if (link->verdict == VOTE_NONE) {
        link->verdict = decide(n, l);
        if (link->verdict == VOTE_NONE) return true;
        link->verdict_append = link->verdict != VOTE_REFUSE ? acceptor_persist(n) : 0;
    }
    if (n->commits.appended < link->verdict_append) commit_hurry(n, true);
    if (n->commits.synced < link->verdict_append || !node_may_answer(l)) return true;
    vote_link_reply(n, l, link->verdict);
    return false;
}

/* Returns whether the node still lacks some of the peer's floor. */
static bool absorb(struct node *n, struct peer_link *l, bool is_urgent)
{
    struct vote_link *link = &l->votes;
    if (frontier_is_held(n, &link->peer.floor)) return false;
    if (is_urgent) frontier_fetch(n, &link->peer.floor, l, link->lacking_ms);
    return true;
}

void voter_step(struct node *n)
{
    struct voter *v = n->voter;
    const bool is_urgent = v->is_urgent || v->is_timed;
    acceptor_step(n);
    if (!v->has_work) return;
    v->has_work = v->is_timed = false;
    FOR_EACH_PEER (n, l) {
        struct vote_link *link = &l->votes;
        if (link->request.id.electorate != 0 && !answer(n, l)) {
            link->request.id.electorate = 0;
            writes_set(&link->request.writes, NULL);
        }
        if (link->lacking_ms > 0 && !absorb(n, l, is_urgent)) link->lacking_ms = 0;
        v->has_work |= link->request.id.electorate != 0 || link->lacking_ms > 0;
    }
}

/* A request keeps its number and its verdict once it is answered. */
bool voter_has_accepted(const struct node *n, const struct peer_link *l, struct vote_id id)
{
    const struct vote_link *link = &l->votes;
    if (id.electorate != electorate_id(n) || id.number != acceptor_state(n)->accepted) return false;
    return link->request.id.number == id.number && link->verdict == VOTE_ACCEPT &&
           n->commits.synced >= link->verdict_append;
}

bool voter_is_timed(const struct node *n)
{
    return n->voter->is_timed;
}

void voter_set_urgent(struct node *n, bool is_urgent)
{
    n->voter->is_urgent = is_urgent;
}

/* --- This node's requests --- */

uint64_t voter_highest(const struct node *n)
{
    return greater(acceptor_state(n)->promised, n->voter->highest);
}

struct vote_id voter_latest_proposal(const struct node *n)
{
    return n->voter->proposal;
}

uint64_t voter_voted_ms(const struct node *n)
{
    return n->voter->voted_ms;
}

bool voter_may_have_missed_turn(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (!l->votes.has_turn_seen && !n->members.members[l->member].coordination.is_foreign) return true;
    }
    return false;
}

void voter_open(struct node *n, struct vote_request *request, uint64_t number)
{
    struct voter *v = n->voter;
    request->id = (struct vote_id){ electorate_id(n), number };
    request->follows = v->heard;
    if (number > v->highest) v->highest = number;
    FOR_EACH_PEER (n, l) l->votes.has_turn_seen = true;
}

bool voter_vote_own(struct node *n, const struct vote_request *request)
{
    struct voter *v = n->voter;
    if (request->kind == VOTE_PROPOSE && request->id.number > v->proposal.number) v->proposal = request->id;
    return !is_refused(n, request) && vote(n, request, n->incarnation_id) != VOTE_NONE;
}

const struct node_part voter_part = { .size = sizeof(struct voter) };
