/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/proposer.h"

#include "node/commit.h"
#include "node/context.h"
#include "node/replication/early_release.h"
#include "node/replication/gossip.h"
#include "node/strict/electorate.h"
#include "node/strict/voter.h"

#define TRANSFER_BYTES_PER_MS 4096u
#define HANDOVER_TIMEOUTS 240u /* without a turn for this long, the number stays behind when the lock moves */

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
    enum vote_message value_kind; /* VOTE_PROPOSE or VOTE_REQUEST */
    struct vote_request request;
    uint64_t writes_append; /* rule (6) */
    uint64_t vote_append;   /* to be synced for the own vote; 0: not known yet */
    size_t transfer_bytes;
    struct vote_id chosen; /* rule (3); zero if the node has no such number */
    uint64_t failed;       /* the number of the latest round that was not chosen */
};

static bool runs_paxos(const struct node *n)
{
    return vote_is_paxos(electorate_id(n));
}

/* --- Rule (3) --- */

void proposer_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    struct vote_id id;
    if (voter_receive(n, l, body, &id) == VOTE_HANDOVER && n->proposer->phase == PHASE_IDLE) n->proposer->chosen = id;
}

static bool has_next_number(const struct node *n)
{
    const struct vote_id chosen = n->proposer->chosen;
    return runs_paxos(n) && chosen.electorate == electorate_id(n) && chosen.number == voter_highest(n) &&
           (chosen.number + 1) % TURNS_PER_BALLOT != 0;
}

/* Without Paxos, any node may use the next number. */
bool proposer_is_current(const struct node *n)
{
    const struct acceptor_state *state = acceptor_state(n);
    if (state->accepted == 0 || state->accepted != voter_highest(n) || state->writes.bytes) return false;
    if (!electorate_is_enrolled(n) || voter_may_have_missed_turn(n)) return false;
    return runs_paxos(n) ? has_next_number(n) : state->accepted != n->proposer->failed;
}

void proposer_hand_over(struct node *n)
{
    struct proposer *p = n->proposer;
    if (p->chosen.number == 0 || !has_next_number(n)) return;
    REQUIRE(p->phase == PHASE_IDLE);
    if (n->now_ms - voter_voted_ms(n) > (uint64_t)HANDOVER_TIMEOUTS * n->config.barrier_timeout_ms) return;
    struct peer_link *next = barrier_next_holder(n);
    if (!next || !vote_link_takes_part(next, p->chosen.electorate)) return;
    if (!electorate_includes(n, &n->members.members[next->member])) return;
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
    p->request.kind = phase == PHASE_PREPARE ? VOTE_PREPARE : p->value_kind;
    p->has_own_vote = voter_vote_own(n, &p->request);
    p->vote_append = 0;
}

static void prepare(struct node *n)
{
    take_number(n, (voter_highest(n) / TURNS_PER_BALLOT + 1) * TURNS_PER_BALLOT);
    begin_phase(n, PHASE_PREPARE);
}

static void open_round(struct node *n, bool is_probe, bool is_proposal)
{
    struct proposer *p = n->proposer;
    REQUIRE(p->phase == PHASE_IDLE);
    p->phase = PHASE_OPEN;
    p->is_probe = is_probe;
    p->value_kind = is_proposal ? VOTE_PROPOSE : VOTE_REQUEST;
    p->writes_append = p->transfer_bytes = 0;
    if (!is_proposal) frontier_capture(n, &p->request.before);
}

void proposer_probe(struct node *n)
{
    const bool needs_ballot = runs_paxos(n) && !proposer_is_current(n);
    open_round(n, true, runs_paxos(n));
    if (needs_ballot) {
        prepare(n);
        return;
    }
    take_number(n, voter_highest(n) + 1);
    proposer_propose(n, NULL);
}

void proposer_open(struct node *n, bool is_proposal)
{
    REQUIRE(proposer_is_current(n)); /* rules (3) and (4) */
    REQUIRE(runs_paxos(n) || !is_proposal);
    open_round(n, false, is_proposal);
    take_number(n, voter_highest(n) + 1);
    acceptor_reserve(n, n->proposer->request.id.number);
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

struct tally {
    uint32_t votes, refusals;
    bool may_retry;                      /* a peer has refused, and this node holds its floor */
    bool is_tied;                        /* a peer has refused phase 1, and its promise is that very ballot */
    const struct acceptor_state *latest; /* of those that have promised, the one with the highest accepted number */
};

/* A promise may be answered late, with a value of a later ballot. */
static bool is_vote(const struct node *n, const struct peer_link *l, enum vote_message reply)
{
    const struct proposer *p = n->proposer;
    if (p->phase == PHASE_PROPOSE) return reply == VOTE_ACCEPT;
    return reply == VOTE_PROMISE && l->votes.peer.accepted < p->request.id.number &&
           frontier_is_held(n, &l->votes.peer.floor);
}

/* Votes count only while their link lasts: an unreachable peer's disk may be gone. */
static struct tally collect_votes(struct node *n)
{
    struct proposer *p = n->proposer;
    if (p->vote_append == 0) p->vote_append = acceptor_persist(n);
    if (p->vote_append > n->commits.appended) commit_hurry(n, true);
    struct tally tally = { .votes = n->commits.synced >= p->vote_append, .latest = acceptor_state(n) };
    if (n->commits.published < p->writes_append) (void)early_release_publish(n); /* or its sync does that */
    if (n->commits.published < p->writes_append) return tally;
    FOR_EACH_PEER (n, l) {
        if (!electorate_includes(n, &n->members.members[l->member])) continue;
        vote_link_ask(n, l, &p->request);
        const enum vote_message reply = vote_link_reply_to(&l->votes, p->request.id);
        const bool has_voted = is_vote(n, l, reply);
        tally.votes += has_voted;
        tally.refusals += reply == VOTE_REFUSE;
        tally.may_retry |= reply == VOTE_REFUSE && l->votes.lacking_ms == 0;
        tally.is_tied |= reply == VOTE_REFUSE && l->votes.peer.promised == p->request.id.number;
        if (has_voted && reply == VOTE_PROMISE && l->votes.peer.accepted > tally.latest->accepted)
            tally.latest = &l->votes.peer;
    }
    return tally;
}

/* Rules (2) and (5). False: the turn has been overtaken. */
static bool end_phase_1(struct node *n, const struct acceptor_state *latest)
{
    struct proposer *p = n->proposer;
    if (!p->is_probe && latest != acceptor_state(n)) return false;
    if (p->is_probe) {
        const struct writes *found = &latest->writes;
        const bool is_open = found->bytes && !writes_are_held(n, found) && !writes_are_obsolete(n, found);
        frontier_capture(n, &p->request.floor);
        writes_set(&p->request.writes, is_open ? found : NULL);
    }
    take_number(n, p->request.id.number + 1);
    begin_phase(n, PHASE_PROPOSE);
    return true;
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
        const bool is_arriving = n->now_ms - l->votes.part_ms < n->config.barrier_timeout_ms;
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
        if (!p->has_own_vote) return PROPOSAL_REFUSED;
        if (p->is_probe && p->request.id.electorate != electorate_id(n)) return PROPOSAL_REFUSED;
        if (!electorate_is_enrolled(n)) return PROPOSAL_PENDING;
        if (p->request.id.electorate != electorate_id(n) && runs_paxos(n)) prepare(n);
        p->request.id.electorate = electorate_id(n);
        const struct tally tally = collect_votes(n);
        if (!electorate_is_majority(n, tally.votes)) {
            if (p->is_probe) return tally.may_retry ? PROPOSAL_REFUSED : PROPOSAL_PENDING;
            if (p->phase == PHASE_PREPARE && tally.is_tied) {
                prepare(n); /* rule (5): the peer may have adopted this node's own promise when it enrolled */
                continue;
            }
            return electorate_is_majority(n, electorate_size(n) - tally.refusals) ? PROPOSAL_PENDING : PROPOSAL_REFUSED;
        }
        if (p->phase == PHASE_PROPOSE)
            p->phase = PHASE_CHOSEN;
        else if (!end_phase_1(n, tally.latest))
            return PROPOSAL_REFUSED;
    }
    return learn(n);
}

void proposer_close(struct node *n)
{
    struct proposer *p = n->proposer;
    REQUIRE(p->phase != PHASE_IDLE);
    if (p->phase >= PHASE_CHOSEN)
        p->chosen = p->request.id;
    else
        p->failed = p->request.id.number;
    p->phase = PHASE_IDLE;
    p->transfer_bytes = 0;
    writes_set(&p->request.writes, NULL);
    acceptor_reserve(n, 0);
    acceptor_step(n);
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
