/* SPDX-License-Identifier: Apache-2.0 */
/* vote_link: the messages of the level `strict` on one link (FRAME_VOTE). Private to src/node.
 *
 * Each direction has one open request, which a later one replaces. */
#ifndef QUIPU_NODE_STRICT_VOTE_LINK_H
#define QUIPU_NODE_STRICT_VOTE_LINK_H

#include "node/strict/frontier.h"

#define BALLOT_QUERY 0u /* the request asks only for the voter's floor */

enum vote_message {
    VOTE_NONE, /* not sent */
    VOTE_REQUEST,
    VOTE_ACCEPT,
    VOTE_REFUSE,     /* with the voter's floor; also the reply to a query */
    VOTE_UNENROLLED, /* the same, from a voter that has never enrolled. VOTE_REFUSE follows once it has */
};

/* Identifies a request and its reply. */
struct vote_id {
    uint64_t electorate; /* electorate_id; 0: there is no request */
    uint64_t ballot;
};

struct vote_request {
    struct vote_id id;
    uint64_t follows;              /* the highest ballot for which its sender had had a request */
    struct frontier before, after; /* the turn saw at least the first, and saw and wrote at most the second */
};

struct vote_link {
    /* The peer's request. */
    struct vote_request request;
    uint64_t received_ms;
    enum vote_message verdict; /* VOTE_NONE: not decided yet */
    uint64_t verdict_append;   /* to be synced before the verdict is sent */
    bool was_told_unenrolled;

    /* This node's request. */
    struct vote_id asked;
    uint64_t awaited_seq; /* own entries up to here are sent without a batching delay */
    enum vote_message reply;
    struct frontier floor; /* the peer's, from its latest refusal */
    uint64_t refused_ms;

    uint64_t fetch_at_ms; /* no request for missing entries before this */
    bool has_turn_seen;   /* the link existed during one of this node's turns, or carried a request for a vote */
};

static inline void vote_link_release(struct vote_link *link)
{
    frontier_release(&link->request.before);
    frontier_release(&link->request.after);
    frontier_release(&link->floor);
}

/* Sends the request, unless the peer has it or takes no part. */
void vote_link_ask(struct node *n, struct peer_link *l, const struct vote_request *request);
void vote_link_reply(struct node *n, struct peer_link *l, enum vote_message reply, uint64_t promised,
                     const struct frontier *floor);
/* Stores the message in the link. Returns its kind, and in *ret_ballot the highest ballot that it reveals. VOTE_NONE:
 * it was malformed, and the link is closed. */
enum vote_message vote_link_receive(struct node *n, struct peer_link *l, struct bytes body, uint64_t *ret_ballot);

/* The peer's reply to that request, or VOTE_NONE. */
static inline enum vote_message vote_link_reply_to(const struct vote_link *link, struct vote_id id)
{
    return link->asked.electorate == id.electorate && link->asked.ballot == id.ballot ? link->reply : VOTE_NONE;
}

#endif
