/* SPDX-License-Identifier: Apache-2.0 */
/* barrier: waiting until this node holds what its peers have written. Private to src/node.
 *
 * A read barrier serves clients (node/barrier_rounds.h) and has a timeout. A poll serves core code, and waits for every
 * member however long that takes. A lock request is a barrier that the peer answers only when lock.h allows it. For
 * each kind, a link carries one request at a time.
 *
 *  (1) A peer replies once it has published and sent every entry that it had committed when the request arrived.
 *      That includes all writes that it had acknowledged, in any durability mode. If another node may have
 *      acknowledged the writes of its strict turn (strict/runner.h), it first ends that turn.
 *  (2) It replies only directly after its newest entry, because a delta omits entries superseded beyond its end.
 *  (3) A reply counts once the entries before it are merged here. If this node has dropped some, as with a full disk,
 *      their retransmission does not satisfy (2), so it asks again after merging that.
 *  (4) A round concerns the members of this node's region. It does not wait for one that stays disconnected or
 *      is lagging, and is then incomplete. A peer that misses the timeout is lagging until it answers a background
 *      request in time.
 *  (5) For a poll, the peer first commits and syncs its dirty counters and received blocks, ends its strict turn, and
 *      sends a digest. For a lock request it commits and publishes its dirty counters (early_release.h), and sends a
 *      digest.
 *  (6) No round starts while clients wait for the node to catch up (catch_up.h). */
#ifndef QUIPU_NODE_REPLICATION_BARRIER_H
#define QUIPU_NODE_REPLICATION_BARRIER_H

#include "node/barrier_rounds.h"
#include "node/part.h"

enum barrier_kind { BARRIER_READ, BARRIER_POLL, BARRIER_LOCK, BARRIER_KINDS };
enum barrier_message { BARRIER_REQUEST, BARRIER_REPLY, BARRIER_BUSY };

/* The round of a permission that was not requested: lock.h, rule (9). */
#define ROUND_WITHDRAWN UINT64_MAX

enum barrier_reply_state {
    BARRIER_REPLY_NONE,
    BARRIER_REPLY_IN_ORDER,  /* all entries before it were accepted */
    BARRIER_REPLY_AFTER_GAP, /* some were dropped */
};

/* This node's requests on one link. */
struct barrier_outgoing {
    uint64_t answered;                /* the latest round whose reply counts */
    uint64_t requested, requested_ms; /* the round of the open request; 0: none */
    uint64_t seq;                     /* of the peer's newest entry, if it has replied */
    enum barrier_reply_state reply;
};

/* The peer's unanswered request. */
struct barrier_incoming {
    uint64_t round;       /* 0: none */
    uint64_t seq, append; /* to be published before the reply; for a poll, synced */
    bool awaits_proposal; /* rules (1) and (5) */
};

/* Of this node, on one link. Until the last state has ended, it ignores the peer's withdrawals, which may have crossed
 * its own. */
enum withdrawal {
    WITHDRAWAL_NONE,
    WITHDRAWAL_STANDS,  /* its latest grant has no time limit */
    WITHDRAWAL_REVOKED, /* a request or another grant has followed, but no reply to a request yet */
};

/* What only lock requests need. */
struct barrier_lock_link {
    uint64_t permission_until_ms;      /* from the peer; 0: there is none */
    uint64_t rounds, timestamp;        /* of this node's latest request */
    uint64_t deferred, peer_timestamp; /* the round of the peer's request until it is granted, or 0 */
    uint64_t busy_ms;                  /* when that request arrived, or was last answered with BARRIER_BUSY */
    enum withdrawal withdrawal;
    bool has_new_request, is_busy; /* received, and not yet seen by lock_step */
};

struct barrier_link {
    struct barrier_lock_link lock;
    struct barrier_outgoing out[BARRIER_KINDS];
    struct barrier_incoming in[BARRIER_KINDS];
    bool is_lagging;
};

void barrier_receive(struct node *n, struct peer_link *l, struct bytes body);
/* Whether any peer has asked for the region lock since the start. */
bool barrier_has_lock_request(const struct node *n);
/* Sends the replies that are due. Call when the peer has been sent all of this node's entries. */
void barrier_reply(struct node *n, struct peer_link *l);
/* From now on, another node may acknowledge the writes of this node's strict turn. */
void barrier_proposal_disclosed(struct node *n);
bool barrier_is_proposal_disclosed(const struct node *n);
/* Those writes have been published or undone. */
void barrier_proposal_ended(struct node *n);

/* The peer is waiting, so entries for it are not held back for batching. */
static inline bool barrier_is_awaited(const struct barrier_link *link)
{
    return link->in[BARRIER_READ].round > 0 || link->in[BARRIER_LOCK].round > 0;
}

/* Sends a request, unless one of that kind is open. */
void barrier_ask(struct node *n, struct peer_link *l, enum barrier_kind kind, uint64_t round);
/* Rule (4), at the end of a read round. */
bool barrier_round_is_complete(const struct node *n, uint64_t round);
/* Rule (3). True if this ends the open request. */
bool barrier_count_reply(struct node *n, struct peer_link *l, enum barrier_kind kind);
/* The peer has replied, and its entries wait for a script here. That time does not count against the peer. */
bool barrier_awaits_merge(const struct node *n, const struct peer_link *l, enum barrier_kind kind);
/* Whether the peer's digest has more of the replica than is merged here. */
bool barrier_has_more(const struct node *n, const struct peer_link *l, uint32_t replica);

void barrier_request_lock(struct node *n, struct peer_link *l, uint64_t timestamp);
/* Lets the deferred request be answered, and voids this node's own request and permission. */
void barrier_grant_lock(struct node *n, struct peer_link *l);
/* Grants ROUND_WITHDRAWN, unless that stands already or another request is open. Returns whether it did. */
bool barrier_withdraw(struct node *n, struct peer_link *l);
/* The unpublished append that a granted request waits for; 0: none. */
uint64_t barrier_grant_append(const struct node *n, const struct peer_link *l);
/* Whether a request is granted and waits for no append, so that the reply follows in this step. */
bool barrier_grant_is_ready(const struct node *n, const struct peer_link *l);
/* Of the peers whose grant is about to be sent, the one with the oldest request; or NULL. */
struct peer_link *barrier_next_holder(const struct node *n);
/* Tells the peer that its request is still deferred, or its grant unsent, once per period. */
void barrier_send_busy(struct node *n, struct peer_link *l);
/* A script holds up the next commit. A grant keeps waiting for that commit, with BARRIER_BUSY, only if it may have
 * writes that were made under the lock. */
void barrier_commit_is_blocked(struct node *n, struct peer_link *l, bool has_locked_writes);
/* Likewise for the commits that a pause of the journal keeps from being written. Call after early_release_step. */
void barrier_journal_is_paused(struct node *n, struct peer_link *l, bool has_locked_writes);

struct barrier_poll {
    uint64_t round, members_version;
};

enum poll_state {
    POLL_PENDING,
    POLL_COMPLETE, /* every member has replied, and this node's version vector has reached their digests */
    POLL_VOID,     /* the member list has changed */
};

/* Call during a step. Polls may overlap and need no cleanup. */
struct barrier_poll barrier_poll_start(struct node *n);
/* The poll that the next call of that function will start. */
struct barrier_poll barrier_poll_next(const struct node *n);
enum poll_state barrier_poll_state(const struct node *n, struct barrier_poll poll);
/* Counts a reply to a poll, and sends the latest poll if the peer has not answered it. */
void barrier_step_poll(struct node *n, struct peer_link *l);

#endif
