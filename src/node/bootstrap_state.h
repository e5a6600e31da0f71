/* SPDX-License-Identifier: Apache-2.0 */
/* bootstrap_state: whether a node knows its cluster, and otherwise what it waits for (peers/bootstrap.h). */
#ifndef QUIPU_NODE_BOOTSTRAP_STATE_H
#define QUIPU_NODE_BOOTSTRAP_STATE_H

#include "cluster/link.h"

#include <stdbool.h>

/* Each text follows "waiting for " and the peer, if there is one. It must fit a notice's detail. */
#define BOOTSTRAP_WAIT_LIST(X)                                                                                         \
    X(AWAITS_PEER, ", which may hold the cluster's data; start it, or run quipu forget --override-vote with that "     \
                   "address if it will not run")                                                                       \
    X(AWAITS_PEERS_PEER, ", which has not reached one of its own --peers; its log and quipu status name that peer")    \
    X(AWAITS_LOAD, ", because it or one of its peers is loading its data directory")                                   \
    X(AWAITS_POD, "another pod of the StatefulSet; start one, or set its replicas to 1")                               \
    X(AWAITS_REGION, ": only one of the two has a --region, so both could grant the same credit; give this node the "  \
                     "same one, or first name the unnamed region")

#define X(name, text) BOOTSTRAP_##name,
enum bootstrap_state {
    BOOTSTRAP_COPYING, /* the peers that it needs have answered, and their data is on its way */
    BOOTSTRAP_DONE,
    BOOTSTRAP_WAIT_LIST(X)
};
#undef X

static inline bool bootstrap_is_waiting(enum bootstrap_state state)
{
    return state != BOOTSTRAP_COPYING && state != BOOTSTRAP_DONE;
}

/* Empty unless bootstrap_is_waiting. */
static inline const char *bootstrap_wait_text(enum bootstrap_state state)
{
#define X(name, text) [BOOTSTRAP_##name] = (text),
    static const char *const texts[] = { [BOOTSTRAP_COPYING] = "", [BOOTSTRAP_DONE] = "", BOOTSTRAP_WAIT_LIST(X) };
#undef X
    return texts[state];
}

struct view_bootstrap {
    enum bootstrap_state state;
    char peer[ADDRESS_BYTES_MAX]; /* the address or member for which the node waits; may be empty */
};

#endif
