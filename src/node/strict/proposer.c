/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/proposer.h"

#include "node/commit.h"
#include "node/context.h"
#include "node/replication/early_release.h"
#include "node/replication/gossip.h"
#include "node/strict/announcer.h"
#include "node/strict/electorate.h"
#include "node/strict/reconfiguration.h"
#include "node/strict/vote_quorum.h"
#include "node/strict/voter.h"

#define TRANSFER_BYTES_PER_MS 4096u

enum phase {
    PHASE_IDLE,
    PHASE_OPEN, /* the turn's commands run */
    PHASE_PREPARE,
    PHASE_PROPOSE,
    PHASE_CHOSEN, /* a probe has yet to merge the writes */
    PHASE_DONE,
};

struct proposer {
    enum phase phase;
    bool is_probe, has_own_vote;
    struct vote_request request;
    uint64_t writes_append; /* rule (6) */
    uint64_t vote_append;   /* to be synced for the own vote; 0: not known yet */
    uint64_t region;        /* in which the round began */
    size_t transfer_bytes;
    struct vote_id chosen;           /* rule (3); zero if the node has no such number */
    uint64_t probed_from, probed_to; /* the numbers in (from, to] were own probes without phase 1 */
};

/* Members that are no voters accept proposals too. That does not count, but lets them take turns. */
static bool takes_part(const struct node *n, const struct peer_link *l)
{
    return l->options & OPTION_STRICT && electorate_includes(n, &n->members.members[l->member]);
}

/* --- Rule (3) --- */

void proposer_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    struct vote_id id;
    if (body.len > 0 && body.ptr[0] == VOTE_ANNOUNCE)
        announcer_receive(n, l, body);
    else if (voter_receive(n, l, body, &id) == VOTE_HANDOVER && n->proposer->phase == PHASE_IDLE)
        n->proposer->chosen = id;
}

static bool has_next_number(const struct node *n)
{
    const struct vote_id chosen = n->proposer->chosen;
    return chosen.electorate == electorate_id(n) && chosen.number == voter_highest(n) &&
           (chosen.number + 1) % TURNS_PER_BALLOT != 0;
}

bool proposer_is_current(const struct node *n)
{
    const struct acceptor_state *state = acceptor_state(n);
    if (state->accepted == 0 || state->accepted != voter_highest(n) || state->writes.bytes) return false;
    return state->next.number == 0 && electorate_voters(n) && !voter_may_have_missed_turn(n) && has_next_number(n);
}

void proposer_hand_over(struct node *n)
{
    struct proposer *p = n->proposer;
    if (p->chosen.number == 0 || !has_next_number(n)) return;
    REQUIRE(p->phase == PHASE_IDLE);
    if (n->now_ms - voter_voted_ms(n) > timeout_ms(n, TIMEOUT_HANDOVER)) return;
    struct peer_link *next = barrier_next_holder(n);
    if (!next || !takes_part(n, next)) return;
    vote_link_hand_over(n, next, p->chosen);
    p->chosen = (struct vote_id){ 0 };
}

/* --- Starting a phase --- */

static void take_number(struct node *n, uint64_t number)
{
    n->proposer->chosen = (struct vote_id){ 0 };
    voter_open(n, &n->proposer->request, number);
}

static void begin_phase(struct node *n, enum phase phase)
{
    struct proposer *p = n->proposer;
    p->phase = phase;
    p->request.kind = phase == PHASE_PREPARE ? VOTE_PREPARE : VOTE_PROPOSE;
    p->has_own_vote = voter_vote_own(n, &p->request);
    p->vote_append = 0;
}

static void prepare(struct node *n)
{
    take_number(n, (voter_highest(n) / TURNS_PER_BALLOT + 1) * TURNS_PER_BALLOT);
    begin_phase(n, PHASE_PREPARE);
}

static void open_round(struct node *n, bool is_probe)
{
    struct proposer *p = n->proposer;
    REQUIRE(p->phase == PHASE_IDLE);
    p->phase = PHASE_OPEN;
    p->is_probe = is_probe;
    p->region = electorate_configuration(n, 0)->region;
    p->writes_append = p->transfer_bytes = 0;
}

/* Rules (2) and (5). */
static void propose_found(struct node *n, const struct acceptor_state *latest, uint64_t number)
{
    struct vote_request *request = &n->proposer->request;
    const struct writes *found = &latest->writes;
    const bool is_open = found->bytes && !writes_are_held(n, found) && !writes_are_obsolete(n, found);
    frontier_capture(n, &request->floor);
    writes_set(&request->writes, is_open ? found : NULL);
    request->next = latest->next;
    if (!is_open && request->next.number == 0) (void)reconfiguration_suggest(n, &request->next);
    take_number(n, number);
    begin_phase(n, PHASE_PROPOSE);
    if (n->proposer->has_own_vote) request->next = acceptor_state(n)->next; /* with this node's forced_out */
}

uint64_t proposer_latest_turn(const struct node *n)
{
    const uint64_t latest = voter_latest_proposal(n).number;
    return latest == n->proposer->probed_to ? n->proposer->probed_from : latest;
}

void proposer_probe(struct node *n)
{
    const bool is_current = proposer_is_current(n);
    open_round(n, true);
    if (is_current) {
        n->proposer->probed_from = proposer_latest_turn(n);
        n->proposer->probed_to = voter_highest(n) + 1;
        propose_found(n, acceptor_state(n), voter_highest(n) + 1);
        return;
    }
    prepare(n);
}

struct vote_id proposer_open(struct node *n)
{
    REQUIRE(proposer_is_current(n));              /* rules (3) and (4) */
    REQUIRE(acceptor_state(n)->next.number == 0); /* rule (5) */
    open_round(n, false);
    take_number(n, voter_highest(n) + 1);
    acceptor_reserve(n, n->proposer->request.id.number);
    return n->proposer->request.id;
}

void proposer_propose(struct node *n, const struct writes *writes)
{
    struct proposer *p = n->proposer;
    REQUIRE(p->phase == PHASE_OPEN);
    frontier_capture(n, &p->request.floor);
    writes_set(&p->request.writes, writes);
    begin_phase(n, PHASE_PROPOSE);
    if (!p->request.writes.bytes) return;
    REQUIRE(p->has_own_vote); /* rule (6) */
    p->writes_append = n->commits.appended;
}

/* --- Counting --- */

static enum vote_message reply_of(const struct node *n, const struct peer_link *l)
{
    return vote_link_reply_to(&l->votes, n->proposer->request.id);
}

/* A promise may be answered late, with a value of a later ballot. */
static bool has_voted(const struct node *n, const struct peer_link *l)
{
    const struct proposer *p = n->proposer;
    if (p->phase == PHASE_PROPOSE) return reply_of(n, l) == VOTE_ACCEPT;
    return reply_of(n, l) == VOTE_PROMISE && l->votes.peer.accepted < p->request.id.number &&
           frontier_is_held(n, &l->votes.peer.floor);
}

static bool has_refused(const struct node *n, const struct peer_link *l)
{
    return reply_of(n, l) == VOTE_REFUSE;
}

/* Rule (7). */
static bool lacks_promise(const struct node *n)
{
    FOR_EACH_MEMBER (n, m) {
        const struct peer_link *l = region_link(n, m);
        if (electorate_includes(n, m) && !(l && has_voted(n, l)))
            return n->proposer->phase == PHASE_PREPARE && acceptor_is_used(n);
    }
    return false;
}

bool proposer_has_voted(const struct node *n)
{
    const struct proposer *p = n->proposer;
    return p->phase == PHASE_PROPOSE && p->has_own_vote && p->vote_append > 0 && n->commits.synced >= p->vote_append;
}

/* Rules (1) and (5). Votes count only while their link lasts, since that tells the peer's token. */
static bool collect_votes(struct node *n)
{
    struct proposer *p = n->proposer;
    if (p->vote_append == 0) p->vote_append = acceptor_persist(n);
    if (p->vote_append > n->commits.appended) commit_hurry(n, true);
    if (n->commits.published < p->writes_append) (void)early_release_publish(n); /* or its sync does that */
    if (n->commits.published < p->writes_append) return false;
    FOR_EACH_PEER (n, l) {
        if (takes_part(n, l)) vote_link_ask(n, l, &p->request);
    }
    const bool is_synced = n->commits.synced >= p->vote_append;
    const struct vote_count votes = vote_quorum_count(n, electorate_voters(n), is_synced, has_voted);
    if (!vote_quorum_is_met(votes) || (!vote_quorum_is_majority(votes) && lacks_promise(n))) return false;
    const struct configuration *next = &p->request.next;
    return next->number == 0 || vote_quorum_is_met(vote_quorum_count(n, next, is_synced, has_voted));
}

/* A probe is repeated as soon as the node holds the floor of a peer that has refused it. A turn cannot be repeated. */
static bool has_failed(const struct node *n)
{
    if (electorate_is_superseded(n)) return true;
    if (!n->proposer->is_probe) {
        const struct vote_count refusals = vote_quorum_count(n, electorate_voters(n), false, has_refused);
        return 2 * (refusals.intact + refusals.no_history) >= refusals.voters;
    }
    FOR_EACH_PEER (n, l) {
        if (has_refused(n, l) && l->votes.lacking_ms == 0) return true;
    }
    return false;
}

/* Of this node and those that have promised, the one with the highest accepted number. */
static const struct acceptor_state *find_latest(const struct node *n)
{
    const struct acceptor_state *latest = acceptor_state(n);
    FOR_EACH_PEER (n, l) {
        if (has_voted(n, l) && l->votes.peer.accepted > latest->accepted) latest = &l->votes.peer;
    }
    return latest;
}

/* Rule (4): a probe merges the writes that it has completed. */
static enum proposal_outcome learn(struct node *n)
{
    struct proposer *p = n->proposer;
    const struct writes *w = &p->request.writes;
    const bool lacks_writes = p->is_probe && w->bytes && !writes_are_held(n, w) && !writes_are_obsolete(n, w);
    if (p->phase == PHASE_CHOSEN && (!lacks_writes || gossip_takes_chosen(n, w->replica))) {
        for (struct reader r = reader_of(writes_view(w)); lacks_writes && reader_left(&r) > 0;)
            gossip_chosen(n, writes_next_block(&r));
        commit_hurry(n, lacks_writes);
        p->phase = PHASE_DONE;
    }
    return lacks_writes ? PROPOSAL_PENDING : PROPOSAL_CHOSEN;
}

static void note_transfers(struct node *n)
{
    struct proposer *p = n->proposer;
    size_t bytes = writes_view(&acceptor_state(n)->writes).len;
    FOR_EACH_PEER (n, l) {
        const bool is_arriving = n->now_ms - l->votes.part_ms < timeout_ms(n, TIMEOUT_REPLY);
        if (is_arriving && l->votes.parts.len > bytes) bytes = l->votes.parts.len;
    }
    if (bytes > p->transfer_bytes) p->transfer_bytes = bytes;
}

enum proposal_outcome proposer_step(struct node *n)
{
    struct proposer *p = n->proposer;
    REQUIRE(p->phase > PHASE_OPEN);
    note_transfers(n);
    while (p->phase < PHASE_CHOSEN) {
        if (!p->has_own_vote || p->request.id.electorate != electorate_id(n)) return PROPOSAL_REFUSED;
        if (!collect_votes(n)) return has_failed(n) ? PROPOSAL_REFUSED : PROPOSAL_PENDING;
        if (p->phase == PHASE_PROPOSE)
            p->phase = PHASE_CHOSEN;
        else
            propose_found(n, find_latest(n), p->request.id.number + 1);
    }
    return learn(n);
}

static void take_chosen(struct node *n)
{
    const struct vote_request *request = &n->proposer->request;
    n->proposer->chosen = request->id;
    if (request->next.number == 0) return;
    electorate_learn_stop(n, n->proposer->region, &request->next);
    commit_hurry(n, true);
}

/* The peers hear of new voters before the region lock moves on, so that its next holder does not use the old ones. */
void proposer_close(struct node *n)
{
    struct proposer *p = n->proposer;
    REQUIRE(p->phase != PHASE_IDLE);
    acceptor_reserve(n, 0);
    acceptor_step(n);
    if (p->phase >= PHASE_CHOSEN) take_chosen(n);
    electorate_step(n, false); /* a configuration may have waited for the end of the turn */
    announcer_step(n, false);
    if (p->is_probe) reconfiguration_step(n, true); /* the reason for the probe may have ended */
    p->phase = PHASE_IDLE;
    p->transfer_bytes = 0;
    writes_set(&p->request.writes, NULL);
    p->request.next = (struct configuration){ 0 };
}

uint64_t proposer_transfer_ms(const struct node *n)
{
    return n->proposer->transfer_bytes / TRANSFER_BYTES_PER_MS;
}

static void release(struct node *n)
{
    vote_request_release(&n->proposer->request);
}

static const char *check(const struct node *n)
{
    const struct proposer *p = n->proposer;
    if (p->phase != PHASE_IDLE && p->chosen.number != 0) return "proposer.h (3): a number is used once";
    if (p->phase == PHASE_IDLE && n->commits.proposed > 0) return "proposer.h (1): proposed writes have a round";
    FOR_EACH_PEER (n, l) {
        const bool is_asked = p->phase == PHASE_PROPOSE && l->votes.asked.number == p->request.id.number;
        if (is_asked && n->commits.published < p->writes_append) return "proposer.h (6): writes are journaled first";
    }
    return NULL;
}

const struct node_part proposer_part = { .size = sizeof(struct proposer), .release = release, .check = check };
