/* SPDX-License-Identifier: Apache-2.0 */
/* order: what a person can tell a node about its cluster and wait for, and what comes of it. The same texts are the
 * answer over HTTP, RESP and on the command line. */
#ifndef QUIPU_NODE_ORDER_H
#define QUIPU_NODE_ORDER_H

#include "base/bytes.h"

enum order_kind {
    ORDER_FORGET,        /* strike a member off; done when this node's journal has it on disk */
    ORDER_LEAVE,         /* this node leaves; done when the peers have all of it and were told; the node stops then */
    ORDER_SYNC_SCRIPTS,  /* exchange loaded scripts with the peers (scripts/sharing.h) */
    ORDER_FLUSH_SCRIPTS, /* the peers empty their script caches */
    ORDER_QUERY,         /* ask the peers a question (peers/query.h) */
    ORDER_CONFIRM, /* this node holds all that was recorded before a time, in decimal ms (meters/confirmation.h) */
};

#define QUERY_BYTES_MAX (64u << 10) /* of a question, and of one peer's answer */
/* Writes this node's answer to a peer's question. False declines it. */
typedef bool query_responder(void *context, struct bytes question, struct buffer *out);

#define ORDER_RESULT_LIST(X)                                                                                           \
    X(DONE, "done")                                                                                                    \
    X(UNKNOWN, "no member has this node ID; see quipu status")                                                         \
    X(SELF, "a node cannot forget itself; use leave to remove it from the cluster")                                    \
    X(HEARD, "this member is still reachable; stop it first, or use leave on it")                                      \
    X(UNSAFE,                                                                                                          \
      "no reachable peer has all of this node's data on disk; the node remains a member and accepts writes again")     \
    X(NOT_YET, "the range has not ended on every member")                                                              \
    X(SKEWED, "this node's clock differs from its peers', so the range may not have ended")                            \
    X(UNREACHABLE, "a member is unreachable; restore it, or remove it with quipu forget")                              \
    X(UNCONFIRMED, "not every member has confirmed in time that this node holds its data")                             \
    X(STOPPING, "the node is shutting down")                                                                           \
    X(FULL, "cannot record the change: no space left on the disk")

#define X(name, text) ORDER_RESULT_##name,
enum order_result { ORDER_RESULT_LIST(X) ORDER_RESULT_COUNT };
#undef X
/* One line, without a full stop. */
const char *order_result_text(enum order_result result);

#endif
