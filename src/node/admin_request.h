/* SPDX-License-Identifier: Apache-2.0 */
/* admin_request: the cluster operations that a client can request and wait for, and their results. HTTP, RESP and the
 * command line use the same result texts. */
#ifndef QUIPU_NODE_ADMIN_REQUEST_H
#define QUIPU_NODE_ADMIN_REQUEST_H

#include "base/bytes.h"

enum admin_request_kind {
    ADMIN_FORGET,               /* remove a member; done once that is durable on this node */
    ADMIN_FORGET_OVERRIDING,    /* the same, even if that lets a minority vote (strict/override.h) */
    ADMIN_FORGET_AUTOMATICALLY, /* for a deleted pod: never refused, and overrides no vote that is known to be used */
    ADMIN_LEAVE,                /* done once the peers have all its data and were notified; then it stops */
    ADMIN_SYNC_SCRIPTS,         /* exchange loaded scripts with the peers (scripts/sharing.h) */
    ADMIN_FLUSH_SCRIPTS,        /* the peers empty their script caches */
    ADMIN_QUERY,                /* ask the peers a question (peers/query.h) */
    ADMIN_QUERY_ONE,            /* the same, if only one member can answer */
    ADMIN_CONFIRM,  /* this node holds all that was recorded before a time, in decimal ms (meters/confirmation.h) */
    ADMIN_SNAPSHOT, /* done once a snapshot has replaced the files with all earlier writes (snapshots.h) */
};

static inline bool admin_request_forgets(enum admin_request_kind kind)
{
    return kind == ADMIN_FORGET || kind == ADMIN_FORGET_OVERRIDING || kind == ADMIN_FORGET_AUTOMATICALLY;
}

#define QUERY_BYTES_MAX (64u << 10)       /* of a question, and of an answer about busy keys */
#define QUERY_ANSWER_BYTES_MAX (4u << 20) /* of one peer's answer */
/* Writes this node's answer to a peer's question. False declines it. */
typedef bool query_responder(void *context, struct bytes question, struct buffer *out);

#define ADMIN_RESULT_LIST(X)                                                                                           \
    X(DONE, "done")                                                                                                    \
    X(UNKNOWN, "no member has this node ID; see quipu status")                                                         \
    X(SELF, "a node cannot forget itself; use leave to remove it from the cluster")                                    \
    X(REACHABLE, "this member is still reachable; stop it first, or use leave on it")                                  \
    X(OVERRIDES_VOTE,                                                                                                  \
      "this would override the vote, because this node reaches no majority of the voters or does not know them yet. "  \
      "Strict writes that only the forgotten nodes hold would be lost, and if those still run, both sides can grant "  \
      "the same credit. Restore the connection to them. Only if they will stay stopped, add --override-vote (HTTP: "   \
      "?override_vote=true, Redis: OVERRIDE-VOTE)")                                                                    \
    X(UNSAFE,                                                                                                          \
      "no reachable peer has all of this node's data on disk; the node remains a member and accepts writes again")     \
    X(LAST_MAJORITY,                                                                                                   \
      "the remaining voters would have no majority, so strict commands and budgets would stop; start or "              \
      "forget the members that are down first, or wait until a new node has caught up")                                \
    X(NOT_YET, "the range has not ended on every member")                                                              \
    X(SKEWED, "this node's clock differs from its peers', so the range may not have ended")                            \
    X(UNREACHABLE, "a member is unreachable; restore it, or remove it with quipu forget")                              \
    X(UNCONFIRMED, "not every member has confirmed in time that this node holds its data; see quipu status")           \
    X(STOPPING, "the node is shutting down")                                                                           \
    X(SNAPSHOT_FAILED, "the snapshot failed, or an old file could not be removed; see the node's log")                 \
    X(FULL, "cannot record the change: no space left on the disk")

#define X(name, text) ADMIN_RESULT_##name,
enum admin_result { ADMIN_RESULT_LIST(X) ADMIN_RESULT_COUNT };
#undef X
/* One line, without a full stop. */
const char *admin_result_text(enum admin_result result);

#endif
