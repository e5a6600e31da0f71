/* SPDX-License-Identifier: Apache-2.0 */
/* vote_link: the messages of the level `strict` on one link (FRAME_VOTE). Private to src/node.
 *
 *  (1) Each direction has one open request, which a later one replaces.
 *  (2) Writes follow their receipts, and are sent in parts as the link has room. */
#ifndef QUIPU_NODE_STRICT_VOTE_LINK_H
#define QUIPU_NODE_STRICT_VOTE_LINK_H

#include "node/strict/acceptor.h"

enum vote_message {
    VOTE_NONE,        /* not sent */
    VOTE_ACCEPT = 2,  /* phase 2b */
    VOTE_REFUSE,      /* with the acceptor's state */
    VOTE_PROMISE = 5, /* phase 1b, with the acceptor's state */
    VOTE_PREPARE,     /* phase 1a */
    VOTE_PROPOSE,     /* phase 2a */
    VOTE_HANDOVER,    /* the number was chosen, and the receiver may use the next (proposer.h) */
    VOTE_PART,        /* the start of the writes of a later message */
    VOTE_ANNOUNCE,    /* announcer.h */
};

#define VOTE_HAS_STOP 0x80u /* added to the kind: the next configuration follows the three numbers */

#define REPORT_FIT 1u      /* announcer.h (2) */
#define REPORT_RETIRING 2u /* announcer.h (3) */
#define REPORT_FOUNDING 4u /* it takes part in the founding electorate (founding.h) */
#define REPORT_DURABLE 8u  /* its configuration is on its disk */
#define REPORT_USED 16u    /* acceptor_is_used */
#define REPORT_DISK_FULL 64u
#define REPORT_SAME_REGION 128u /* the receiver has been in its region, and has not left the cluster since */
#define REPORT_ORPHAN 256u      /* acceptor_has_orphan */
#define REPORT_RESTORED 512u    /* it was restored, and still waits for a member that its backup lists (override.h) */

/* What a node announces about itself. */
struct voter_report {
    uint64_t token; /* 0: nothing was announced */
    uint64_t region, configuration_id;
    uint32_t flags;
};

/* Identifies a request and its reply. */
struct vote_id {
    uint64_t electorate; /* electorate_id; 0: there is no request */
    uint64_t number;
};

struct vote_request {
    enum vote_message kind;
    struct vote_id id;
    uint64_t follows; /* the highest number for which its sender had had a request */
    struct frontier floor;
    struct writes writes;
    struct configuration next; /* if it proposes a stop */
};

static inline void vote_request_release(struct vote_request *request)
{
    frontier_release(&request->floor);
    writes_set(&request->writes, NULL);
}

/* A message that waits until its writes have been sent. */
struct vote_transfer {
    struct buffer head;
    struct writes writes; /* none: no message waits */
    size_t sent;
};

enum { TRANSFER_REQUEST, TRANSFER_REPLY, TRANSFERS };

struct vote_link {
    struct voter_report report; /* the peer's */
    uint64_t announced_version; /* of this node's last announcement */

    /* The peer's request. */
    struct vote_request request;
    uint64_t received_ms;
    enum vote_message verdict; /* VOTE_NONE: not decided yet */
    uint64_t verdict_append;   /* to be synced before the verdict is sent */

    /* This node's request. */
    struct vote_id asked;
    uint64_t awaited_seq; /* own entries up to here are sent without a batching delay */
    enum vote_message reply;
    struct acceptor_state peer; /* from its latest reply that had it */
    uint64_t lacking_ms;        /* since when this node lacks some of that floor; 0: it does not */

    struct vote_transfer transfers[TRANSFERS];
    struct buffer parts; /* received */
    uint64_t part_ms;    /* when the latest of them arrived */

    uint64_t fetch_at_ms; /* no request for missing entries before this */
    bool has_turn_seen;   /* the link existed during one of this node's turns, or carried a request for a vote */
};

static inline void vote_transfer_release(struct vote_transfer *t)
{
    buffer_release(&t->head);
    writes_set(&t->writes, NULL);
    t->sent = 0;
}

static inline void vote_link_release(struct vote_link *link)
{
    vote_request_release(&link->request);
    acceptor_state_release(&link->peer);
    for (uint32_t i = 0; i < TRANSFERS; i++) vote_transfer_release(&link->transfers[i]);
    buffer_release(&link->parts);
}

/* Sends the request, unless the peer has it or takes no part. */
void vote_link_ask(struct node *n, struct peer_link *l, const struct vote_request *request);
/* The peer waits for this node's entries up to `seq`. */
void vote_link_expedite(struct node *n, struct peer_link *l, uint64_t seq);
/* Answers the peer's request, with this node's acceptor_state. */
void vote_link_reply(struct node *n, struct peer_link *l, enum vote_message reply);
void vote_link_hand_over(struct node *n, struct peer_link *l, struct vote_id chosen);
/* Rule (2). */
void vote_link_pump(struct node *n, struct peer_link *l);
/* Stores the message in the link. Returns its kind, and in *ret_id its electorate and the highest number that it
 * reveals. VOTE_NONE: it was a part, or it was malformed and the link is closed. */
enum vote_message vote_link_receive(struct node *n, struct peer_link *l, struct bytes body, struct vote_id *ret_id);

/* The peer's reply to that request, or VOTE_NONE. */
static inline enum vote_message vote_link_reply_to(const struct vote_link *link, struct vote_id id)
{
    return link->asked.electorate == id.electorate && link->asked.number == id.number ? link->reply : VOTE_NONE;
}

#endif
