/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/barrier.h"

#include "keyspace/proposal.h"
#include "node/context.h"
#include "node/peers/region.h"
#include "node/staging.h"

#define TIMESTAMP_MAX (UINT64_MAX / 2) /* so that the Lamport clock cannot overflow */

struct barrier {
    struct barrier_rounds rounds;
    uint64_t polls;
    bool has_lock_request; /* a peer has sent one since the start */
    bool is_proposal_disclosed;
};

struct barrier_rounds *node_barrier_rounds(const struct node *n)
{
    return &n->barrier->rounds;
}

static void send_message(struct node *n, struct peer_link *l, enum barrier_message message, enum barrier_kind kind,
                         uint64_t round)
{
    struct buffer body = { 0 };
    buffer_u8(&body, (uint8_t)message);
    buffer_u8(&body, (uint8_t)kind);
    buffer_u64(&body, round);
    if (message == BARRIER_REPLY) buffer_u64(&body, l->cursor);
    if (message == BARRIER_REQUEST && kind == BARRIER_LOCK) buffer_u64(&body, l->barrier.lock.timestamp);
    node_send_body(n, l, FRAME_BARRIER, &body);
}

/* Answering a peer */

static void take_request(struct node *n, struct peer_link *l, enum barrier_kind kind, uint64_t round)
{
    struct barrier_incoming *in = &l->barrier.in[kind];
    *in = (struct barrier_incoming){ .round = round, .seq = n->own_seq };
    in->awaits_proposal = kind == BARRIER_READ && n->barrier->is_proposal_disclosed;
    if (kind == BARRIER_POLL) {
        in->append = n->commits.appended + (keyspace_is_dirty(n->keyspace) || staging_blocks(n)->count > 0);
        in->awaits_proposal = keyspace_is_proposing(n->keyspace);
        staging_expedite_blocks(n);
    } else if (replicas_version(n->replicas, n->own)->known < in->seq) {
        if (kind == BARRIER_LOCK) in->append = n->commits.appended;
        if (kind == BARRIER_READ) staging_expedite(n, n->commits.appended);
    }
}

void barrier_proposal_disclosed(struct node *n)
{
    n->barrier->is_proposal_disclosed = true;
}

bool barrier_is_proposal_disclosed(const struct node *n)
{
    return n->barrier->is_proposal_disclosed;
}

void barrier_proposal_ended(struct node *n)
{
    n->barrier->is_proposal_disclosed = false;
    FOR_EACH_PEER (n, l) {
        for (enum barrier_kind kind = 0; kind < BARRIER_KINDS; kind++) {
            if (!l->barrier.in[kind].awaits_proposal) continue;
            take_request(n, l, kind, l->barrier.in[kind].round);
            n->wake.pump_ms = 0;
        }
    }
}

void barrier_grant_lock(struct node *n, struct peer_link *l)
{
    struct barrier_incoming *in = &l->barrier.in[BARRIER_LOCK];
    take_request(n, l, BARRIER_LOCK, l->barrier.lock.deferred);
    if (keyspace_is_dirty(n->keyspace)) in->append = n->commits.appended + 1;
    if (l->barrier.lock.withdrawal == WITHDRAWAL_STANDS) l->barrier.lock.withdrawal = WITHDRAWAL_REVOKED;
    l->barrier.lock.deferred = l->barrier.lock.permission_until_ms = 0;
    l->barrier.out[BARRIER_LOCK] = (struct barrier_outgoing){ 0 };
    n->wake.pump_ms = 0;
}

bool barrier_withdraw(struct node *n, struct peer_link *l)
{
    struct barrier_lock_link *lock = &l->barrier.lock;
    if (lock->withdrawal == WITHDRAWAL_STANDS || lock->deferred > 0 || l->barrier.in[BARRIER_LOCK].round > 0)
        return false;
    lock->deferred = ROUND_WITHDRAWN;
    barrier_grant_lock(n, l);
    lock->withdrawal = WITHDRAWAL_STANDS;
    return true;
}

uint64_t barrier_grant_append(const struct node *n, const struct peer_link *l)
{
    const struct barrier_incoming *in = &l->barrier.in[BARRIER_LOCK];
    return in->round > 0 && in->append > n->commits.published ? in->append : 0;
}

static bool asked_earlier(const struct node *n, const struct peer_link *l, const struct peer_link *other)
{
    const uint64_t first = l->barrier.lock.peer_timestamp, second = other->barrier.lock.peer_timestamp;
    return first != second ? first < second : strcmp(link_name(n, l), link_name(n, other)) < 0;
}

struct peer_link *barrier_next_holder(const struct node *n)
{
    struct peer_link *next = NULL;
    FOR_EACH_PEER (n, l) {
        if (l->barrier.in[BARRIER_LOCK].round == ROUND_WITHDRAWN) continue;
        if (l->barrier.in[BARRIER_LOCK].round == 0 || n->members.members[l->member].coordination.is_silent) continue;
        if (!next || asked_earlier(n, l, next)) next = l;
    }
    return next;
}

bool barrier_grant_is_ready(const struct node *n, const struct peer_link *l)
{
    return l->barrier.in[BARRIER_LOCK].round > 0 && barrier_grant_append(n, l) == 0;
}

static void send_busy(struct node *n, struct peer_link *l, uint64_t round)
{
    struct barrier_lock_link *lock = &l->barrier.lock;
    if (n->now_ms - lock->busy_ms < n->config.barrier_period_ms || !node_may_answer(l)) return;
    lock->busy_ms = n->now_ms;
    send_message(n, l, BARRIER_BUSY, BARRIER_LOCK, round);
}

void barrier_send_busy(struct node *n, struct peer_link *l)
{
    const uint64_t deferred = l->barrier.lock.deferred;
    send_busy(n, l, deferred > 0 ? deferred : l->barrier.in[BARRIER_LOCK].round);
}

void barrier_commit_is_blocked(struct node *n, struct peer_link *l, bool has_locked_writes)
{
    struct barrier_incoming *in = &l->barrier.in[BARRIER_LOCK];
    if (in->round == 0 || in->append <= n->commits.appended) return;
    if (has_locked_writes) {
        send_busy(n, l, in->round);
        return;
    }
    in->append = n->commits.appended;
    n->wake.pump_ms = 0;
}

void barrier_journal_is_paused(struct node *n, struct peer_link *l, bool has_locked_writes)
{
    struct barrier_incoming *in = &l->barrier.in[BARRIER_LOCK];
    if (barrier_grant_append(n, l) == 0) return;
    if (has_locked_writes || n->commits.published < n->commits.written) {
        send_busy(n, l, in->round);
        return;
    }
    in->append = n->commits.published;
    in->seq = lesser(in->seq, replicas_version(n->replicas, n->own)->known);
    n->wake.pump_ms = 0;
}

void barrier_reply(struct node *n, struct peer_link *l)
{
    for (enum barrier_kind kind = 0; kind < BARRIER_KINDS; kind++) {
        struct barrier_incoming *in = &l->barrier.in[kind];
        if (in->round == 0 || l->cursor < in->seq || n->commits.published < in->append) continue;
        if (in->awaits_proposal || (kind == BARRIER_POLL && commits_finished(&n->commits) < in->append)) continue;
        if (kind != BARRIER_READ) sync_send_digest(n, l, REPLICA_NONE);
        send_message(n, l, BARRIER_REPLY, kind, in->round);
        in->round = 0;
    }
}

static void take_reply(struct node *n, struct peer_link *l, struct barrier_outgoing *out, uint64_t seq)
{
    const uint32_t replica = link_replica(n, l);
    const struct replica_sync *sync = replica == REPLICA_NONE ? NULL : sync_of(n, replica);
    out->reply = (sync ? sync->accepted : 0) >= seq ? BARRIER_REPLY_IN_ORDER : BARRIER_REPLY_AFTER_GAP;
    out->seq = seq;
    n->wake.barrier = true;
}

/* value: the timestamp of a request, or the sequence number of a reply. */
static void take_lock_message(struct node *n, struct peer_link *l, enum barrier_message message, uint64_t round,
                              uint64_t value)
{
    struct barrier_lock_link *lock = &l->barrier.lock;
    struct barrier_outgoing *out = &l->barrier.out[BARRIER_LOCK];
    if (message == BARRIER_REQUEST) {
        if (lock->deferred == 0) lock->busy_ms = n->now_ms;
        lock->deferred = round;
        lock->peer_timestamp = value;
        lock->has_new_request = n->barrier->has_lock_request = true;
    } else if (message == BARRIER_BUSY) {
        lock->is_busy = true;
    } else if (round == ROUND_WITHDRAWN) { /* it replaces the open requests in both directions */
        if (lock->withdrawal != WITHDRAWAL_NONE) return;
        *out = (struct barrier_outgoing){ .requested = round, .requested_ms = n->now_ms };
        lock->deferred = 0;
        take_reply(n, l, out, value);
    } else if (round == out->requested) { /* a grant has voided any other */
        lock->withdrawal = WITHDRAWAL_NONE;
        take_reply(n, l, out, value);
    }
}

void barrier_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reader r = reader_of(body);
    const uint8_t message = reader_u8(&r), kind = reader_u8(&r);
    const bool is_lock = kind == BARRIER_LOCK, has_timestamp = is_lock && message == BARRIER_REQUEST;
    const uint64_t round = reader_u64(&r), value = message == BARRIER_REPLY || has_timestamp ? reader_u64(&r) : 0;
    if (reader_end(&r) != ERR_OK || message > (is_lock ? BARRIER_BUSY : BARRIER_REPLY) || kind >= BARRIER_KINDS ||
        round == 0 || (has_timestamp && (value > TIMESTAMP_MAX || round == ROUND_WITHDRAWN))) {
        link_broken(n, l, "malformed barrier message");
    } else if (is_lock) {
        take_lock_message(n, l, message, round, value);
    } else if (message == BARRIER_REQUEST) {
        take_request(n, l, kind, round);
    } else if (round != l->barrier.out[kind].requested) {
        link_broken(n, l, "barrier reply without a request");
    } else {
        take_reply(n, l, &l->barrier.out[kind], value);
    }
}

/* Asking peers */

void barrier_ask(struct node *n, struct peer_link *l, enum barrier_kind kind, uint64_t round)
{
    struct barrier_outgoing *out = &l->barrier.out[kind];
    if (out->requested > 0) return;
    out->requested = round;
    out->requested_ms = n->now_ms;
    send_message(n, l, BARRIER_REQUEST, kind, round);
}

void barrier_request_lock(struct node *n, struct peer_link *l, uint64_t timestamp)
{
    if (l->barrier.lock.withdrawal == WITHDRAWAL_STANDS) {
        l->barrier.in[BARRIER_LOCK].round = 0; /* if it is unsent, it must not follow the request */
        l->barrier.lock.withdrawal = WITHDRAWAL_REVOKED;
    }
    l->barrier.lock.timestamp = timestamp;
    barrier_ask(n, l, BARRIER_LOCK, ++l->barrier.lock.rounds);
}

bool barrier_count_reply(struct node *n, struct peer_link *l, enum barrier_kind kind)
{
    struct barrier_outgoing *out = &l->barrier.out[kind];
    if (out->reply == BARRIER_REPLY_NONE) return false;
    const uint32_t replica = link_replica(n, l);
    const uint64_t merged = replica == REPLICA_NONE ? 0 : replicas_version(n->replicas, replica)->known;
    if (merged < out->seq) {
        n->wake.barrier = true;
        return false;
    }
    const bool had_gap = out->reply == BARRIER_REPLY_AFTER_GAP;
    out->reply = BARRIER_REPLY_NONE;
    if (had_gap) {
        if (out->requested == ROUND_WITHDRAWN)
            out->requested = 0;
        else
            send_message(n, l, BARRIER_REQUEST, kind, out->requested);
        return false;
    }
    out->answered = out->requested;
    out->requested = 0;
    return true;
}

bool barrier_awaits_merge(const struct node *n, const struct peer_link *l, enum barrier_kind kind)
{
    return l->barrier.out[kind].reply != BARRIER_REPLY_NONE &&
           (n->commits.merged < n->commits.written || n->commits.awaits_writers);
}

static bool is_asked(const struct member *m, enum barrier_kind kind)
{
    return kind == BARRIER_POLL ? member_is_active(m) : region_includes(m);
}

static bool all_members_answered(const struct node *n, enum barrier_kind kind, uint64_t round)
{
    uint32_t members = 0, answers = 0;
    FOR_EACH_MEMBER (n, m) members += is_asked(m, kind);
    FOR_EACH_PEER (n, l) {
        if (!is_asked(&n->members.members[l->member], kind)) continue;
        answers += l->barrier.out[kind].answered >= round;
    }
    return membership_has_members(&n->members) ? answers == members : membership_is_alone(&n->members);
}

bool barrier_has_more(const struct node *n, const struct peer_link *l, uint32_t replica)
{
    if (l->stage != LINK_ESTABLISHED || replica == n->own || n->syncs[replica].is_unmergeable) return false;
    const struct digest_entry peer = digest_lookup(&l->digest, replica);
    return !peer.has_reassigned && peer.known > replicas_version(n->replicas, replica)->known;
}

static bool lacks_entries(const struct node *n, uint32_t replica)
{
    if (n->syncs[replica].reported <= replicas_version(n->replicas, replica)->known) return false;
    FOR_EACH_LINK (n, l) {
        if (barrier_has_more(n, l, replica)) return true;
    }
    return false;
}

/* A reply does not cover a member's former replica IDs. Those arrive by anti-entropy, which is too slow to wait for. */
bool barrier_round_is_complete(const struct node *n, uint64_t round)
{
    for (uint32_t i = 1; i < n->syncs_count; i++) {
        if (lacks_entries(n, i) && !link_of_owner(n, i)) return false;
    }
    return all_members_answered(n, BARRIER_READ, round) && !resync_is_pending(n);
}

bool barrier_has_lock_request(const struct node *n)
{
    return n->barrier->has_lock_request;
}

struct barrier_poll barrier_poll_start(struct node *n)
{
    n->barrier->polls++;
    staging_expedite_blocks(n);
    FOR_EACH_PEER (n, l) barrier_ask(n, l, BARRIER_POLL, n->barrier->polls);
    return (struct barrier_poll){ n->barrier->polls, n->members.gossip_seq };
}

struct barrier_poll barrier_poll_next(const struct node *n)
{
    return (struct barrier_poll){ n->barrier->polls + 1, n->members.gossip_seq };
}

void barrier_step_poll(struct node *n, struct peer_link *l)
{
    (void)barrier_count_reply(n, l, BARRIER_POLL);
    if (l->barrier.out[BARRIER_POLL].answered < n->barrier->polls) barrier_ask(n, l, BARRIER_POLL, n->barrier->polls);
}

enum poll_state barrier_poll_state(const struct node *n, struct barrier_poll poll)
{
    if (poll.members_version != n->members.gossip_seq) return POLL_VOID;
    if (!all_members_answered(n, BARRIER_POLL, poll.round) || resync_is_pending(n)) return POLL_PENDING;
    for (uint32_t i = 1; i < n->syncs_count; i++) {
        if (lacks_entries(n, i)) return POLL_PENDING;
    }
    return POLL_COMPLETE;
}

static const char *check(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        for (const struct barrier_outgoing *out = l->barrier.out; out < l->barrier.out + BARRIER_KINDS; out++) {
            if (out->reply != BARRIER_REPLY_NONE && out->requested == 0) return "barrier.h (3): a reply has a request";
        }
    }
    return NULL;
}

const struct node_part barrier_part = { .size = sizeof(struct barrier), .check = check };
