/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/voter.h"

#include "node/context.h"
#include "node/staging.h"
#include "node/strict/electorate.h"

#define REQUEST_TIMEOUTS 8u /* by then its sender has given up */

struct voter {
    struct frontier floor;
    uint64_t promised;       /* rule (4): a ballot, ... */
    uint64_t promised_to;    /* ... the incarnation that used it, ... */
    uint64_t promised_ms;    /* ... and when */
    uint64_t accepted;       /* the ballot of the last turn that it accepted */
    uint64_t heard, highest; /* ballots: of the peers' requests; also of own ones and those that refusals reveal */
    bool has_work;           /* a link has an open request, or a floor that this node lacks */
    bool is_urgent, is_timed;
};

void voter_reset_floor(struct node *n)
{
    frontier_capture(n, &n->voter->floor);
    n->voter->promised_to = n->voter->accepted = 0;
}

void voter_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    struct voter *v = n->voter;
    uint64_t ballot;
    const enum vote_message kind = vote_link_receive(n, l, body, &ballot);
    const struct coordination *peer = &n->members.members[l->member].coordination;
    if (kind == VOTE_NONE || peer->is_foreign) return;
    if (ballot > v->highest) v->highest = ballot;
    /* The lock does not wait for a silent peer, so this node could still compete with it. */
    if (kind == VOTE_REQUEST && ballot > v->heard && !peer->is_silent) v->heard = ballot;
    if (kind == VOTE_REQUEST && ballot != BALLOT_QUERY) l->votes.has_turn_seen = true;
    v->has_work |= kind != VOTE_ACCEPT;
}

/* --- Deciding --- */

static void promise(struct node *n, uint64_t ballot, uint64_t incarnation_id)
{
    n->voter->promised = ballot;
    n->voter->promised_to = incarnation_id;
    n->voter->promised_ms = n->now_ms;
}

/* The append after which a restart finds all that the node holds now, and its member list. */
static uint64_t persist(struct node *n)
{
    checkpoint_save(n);
    const bool is_staged = staging_is_requested(n, RECORD_VECTOR) || staging_is_requested(n, RECORD_MEMBERS);
    const uint64_t append = n->commits.appended + is_staged;
    if (append > n->commits.synced) staging_expedite(n, append);
    return append;
}

/* Rule (1). A node has always seen its own writes. A turn that is asked for again may have raised the floor to them. */
static bool has_seen_floor(const struct node *n, const struct vote_request *request, uint32_t sender)
{
    return frontier_includes(n, &request->before, &n->voter->floor, sender) &&
           frontier_includes(n, &request->after, &n->voter->floor, REPLICA_NONE);
}

static void accept(struct node *n, const struct vote_request *request, uint64_t incarnation_id)
{
    frontier_raise(n, &n->voter->floor, &request->after);
    promise(n, request->id.ballot, incarnation_id);
    n->voter->accepted = request->id.ballot;
}

/* VOTE_NONE: the request has to wait. */
static enum vote_message decide(struct node *n, struct peer_link *l)
{
    const struct voter *v = n->voter;
    const struct vote_request *request = &l->votes.request;
    if (request->id.ballot == BALLOT_QUERY) {
        if (electorate_was_ever_enrolled(n)) return VOTE_REFUSE;
        return l->votes.was_told_unenrolled ? VOTE_NONE : VOTE_UNENROLLED;
    }
    if (!electorate_is_enrolled(n)) return VOTE_NONE;
    const bool is_same_sender = l->incarnation_id == v->promised_to;
    if (request->id.ballot < v->promised + !is_same_sender) return VOTE_REFUSE;
    if (!has_seen_floor(n, request, link_replica(n, l))) return VOTE_REFUSE;
    const bool is_contested = n->now_ms - v->promised_ms < n->config.barrier_timeout_ms / 2;
    if (is_contested && !is_same_sender && request->follows < v->promised) return VOTE_NONE;
    if (!frontier_is_held(n, &request->after)) {
        frontier_fetch(n, &request->after, l, l->votes.received_ms);
        return VOTE_NONE;
    }
    accept(n, request, l->incarnation_id);
    return VOTE_ACCEPT;
}

/* Returns whether the request stays open. */
static bool answer(struct node *n, struct peer_link *l)
{
    struct voter *v = n->voter;
    struct vote_link *link = &l->votes;
    const bool is_query = link->request.id.ballot == BALLOT_QUERY;
    if (!is_query && n->now_ms - link->received_ms >= REQUEST_TIMEOUTS * n->config.barrier_timeout_ms) return false;
    v->is_timed |= !is_query;
    if (link->request.id.electorate != electorate_id(n)) return true;
    if (link->verdict == VOTE_NONE) {
        link->verdict = decide(n, l);
        if (link->verdict == VOTE_NONE) return true;
        link->verdict_append = is_query || link->verdict == VOTE_ACCEPT ? persist(n) : 0;
    }
    if (n->commits.synced < link->verdict_append || !node_may_answer(l)) return true;
    vote_link_reply(n, l, link->verdict, v->promised, &v->floor);
    link->was_told_unenrolled = link->verdict == VOTE_UNENROLLED;
    link->verdict = VOTE_NONE;
    return link->was_told_unenrolled;
}

/* Returns whether the node still lacks some of the peer's floor. */
static bool absorb(struct node *n, struct peer_link *l, bool is_urgent)
{
    struct vote_link *link = &l->votes;
    if (frontier_is_held(n, &link->floor)) return false;
    if (is_urgent) frontier_fetch(n, &link->floor, l, link->refused_ms);
    return true;
}

void voter_step(struct node *n)
{
    struct voter *v = n->voter;
    const bool is_urgent = v->is_urgent || v->is_timed;
    electorate_enrol(n, &v->floor, is_urgent);
    if (!v->has_work) return;
    v->has_work = v->is_timed = false;
    FOR_EACH_PEER (n, l) {
        struct vote_link *link = &l->votes;
        if (link->request.id.electorate != 0 && !answer(n, l)) link->request.id.electorate = 0;
        if (link->refused_ms > 0 && !absorb(n, l, is_urgent)) link->refused_ms = 0;
        v->has_work |= link->request.id.electorate != 0 || link->refused_ms > 0;
    }
}

bool voter_is_timed(const struct node *n)
{
    return n->voter->is_timed;
}

void voter_set_urgent(struct node *n, bool is_urgent)
{
    n->voter->is_urgent = is_urgent;
}

/* --- This node's turns --- */

bool voter_is_current(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (!l->votes.has_turn_seen && !n->members.members[l->member].coordination.is_foreign) return false;
    }
    return n->voter->accepted > 0 && n->voter->accepted == n->voter->highest;
}

void voter_open(struct node *n, struct vote_request *request)
{
    struct voter *v = n->voter;
    request->follows = v->heard;
    request->id.ballot = ++v->highest;
    promise(n, request->id.ballot, n->incarnation_id);
    frontier_capture(n, &request->before);
    FOR_EACH_PEER (n, l) l->votes.has_turn_seen = true;
}

bool voter_leads(const struct node *n, uint64_t ballot)
{
    return n->voter->highest == ballot && n->voter->promised_to == n->incarnation_id;
}

bool voter_accept_own(struct node *n, const struct vote_request *request, uint64_t *ret_append)
{
    const struct voter *v = n->voter;
    if (v->promised_to == 0 || v->promised != request->id.ballot || !has_seen_floor(n, request, n->own)) return false;
    accept(n, request, n->incarnation_id);
    *ret_append = persist(n);
    return true;
}

void voter_note_failure(struct node *n)
{
    n->voter->accepted = 0;
}

static void release(struct node *n)
{
    frontier_release(&n->voter->floor);
}

const struct node_part voter_part = { .size = sizeof(struct voter), .release = release };
