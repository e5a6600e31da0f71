/* SPDX-License-Identifier: Apache-2.0 */
/* requests: the clients of an operator's cluster. They charge budgets under `strict`, call rate limits under `exact`,
 * record and resend a meter's events, and ask for complete sums. Their replies go to usage_history.h.
 *
 * Sets of nodes have a bit for each node. A node has one client for each kind of request, and a client that is still
 * waiting for a reply sends nothing. */
#ifndef QUIPU_SIM_OPERATOR_REQUESTS_H
#define QUIPU_SIM_OPERATOR_REQUESTS_H

#include "base/random.h"
#include "sim/operator/usage_history.h"
#include "sim/world/session.h"

#define MACHINES_MAX 32u

/* It evaluates the set once. */
#define FOR_EACH_NODE(node, set)                                                                                       \
    for (uint32_t node, node##s_left = (set);                                                                          \
         node##s_left != 0 && (node = (uint32_t)__builtin_ctz(node##s_left), true); node##s_left &= node##s_left - 1)

enum request_kind { REQUEST_CHARGE, REQUEST_LIMIT, REQUEST_EVENT, REQUEST_SUM, REQUEST_KINDS };

enum request_stage {
    REQUEST_NONE,
    REQUEST_CONFIRMING, /* the node asks its members, for a complete answer */
    REQUEST_WAITING,    /* for admission */
    REQUEST_HELD,       /* it has run, and its reply waits for the disk or the voters */
};

struct requester {
    struct sim_session session;
    enum request_stage stage;
    uint32_t item; /* the number of the quota or event */
    uint64_t sent_ms;
    bool has_succeeded; /* its quota was granted, or its event recorded */
};

struct requests {
    struct sim *sim;
    struct random random;
    struct usage_history history;
    enum consistency meter_level;
    uint64_t first_minute_ms; /* that of event 0 */
    uint32_t request_ids;
    struct requester clients[MACHINES_MAX][REQUEST_KINDS];
    uint32_t served[REQUEST_KINDS]; /* the nodes on which such a request has succeeded; the caller may clear it */
};

void requests_init(struct requests *r, struct sim *s);
/* Sends the request to running nodes of one site. All of them are asked at once for the same quota, which is new or
 * has been asked for before. An event, which is new or resent, and a query go to one of them. */
void requests_send(struct requests *r, enum request_kind kind, uint32_t site, uint32_t nodes);
/* Advances all requests. Returns the nodes on which some are still open. */
uint32_t requests_step(struct requests *r);
/* Closes the node's connections, so that their open requests get no reply. */
void requests_disconnect(struct requests *r, uint32_t node);

/* One node of a set that is not empty. */
uint32_t nodes_pick(struct random *random, uint32_t nodes);

static inline uint32_t nodes_count(uint32_t nodes)
{
    return (uint32_t)__builtin_popcount(nodes);
}

#endif
