/* SPDX-License-Identifier: Apache-2.0 */
/* notice: an event for the operator. The core does not log; the shell formats notices and routes them. */
#ifndef QUIPU_NODE_NOTICE_H
#define QUIPU_NODE_NOTICE_H

#include "cluster/link.h"

#include <stdint.h>

/* kind, level */
#define NOTICE_LIST(X)                                                                                                 \
    X(STARTED, INFO)         /* node: own name; number: counters recovered; detail: replica id */                      \
    X(PEER_UP, INFO)         /* first heard, or again */                                                               \
    X(PEER_DOWN, WARN)       /* off the peer list; detail: why */                                                      \
    X(PEER_INDIRECT, WARN)   /* off the peer list; others hear it */                                                   \
    X(PEER_LEFT, INFO)       /* detail: the source */                                                                  \
    X(MEMBER_NEW, INFO)      /* a member met for the first time, or after it had left; detail: source */               \
    X(LINK_RELAYED, WARN)    /* detail: the relay, and the cause */                                                    \
    X(LINK_DIRECT, INFO)     /* ... and is not any more */                                                             \
    X(LOCK_SKIPS_PEER, WARN) /* exact commands go on without it; detail: why */                                        \
    X(LOCK_INCLUDES_PEER, INFO)                                                                                        \
    X(LOCK_BYPASSED, WARN)   /* exact commands go on without any peer; detail: why */                                  \
    X(RETRY, INFO)           /* node: address; number: milliseconds to the next attempt; detail: what failed */        \
    X(LINK_REFUSED, WARN)    /* detail: why, such as another cluster or version */                                     \
    X(LINK_BROKEN, WARN)     /* a frame was corrupt or unknown; detail: which */                                       \
    X(ROLLBACK, ERROR)       /* this disk was rolled back or copied; number: the last common seq; */                   \
                             /* detail: old and new replica id */                                                      \
    X(RESTORED, INFO)        /* a restored backup takes a new replica id; as above */                                  \
    X(SPLIT, WARN)           /* another replica's divergence was resolved; as above */                                 \
    X(HISTORIES, ERROR)      /* ... or cannot be; node: the peer that differs; detail: replica id */                   \
    X(CLONE, ERROR)          /* another process runs under this node's replica id or name */                           \
    X(PAUSED, WARN)          /* this process was suspended; number: milliseconds */                                    \
    X(WRITES_REFUSED, ERROR) /* detail: why */                                                                         \
    X(WRITES_TAKEN, INFO)                                                                                              \
    X(DISK_STUCK, ERROR) /* number: milliseconds that a sync has taken so far */                                       \
    X(DISK_RECOVERED, INFO)                                                                                            \
    X(LEAVING, INFO)        /* writes are refused until the peers have all of this node's data */                      \
    X(LEAVE_FAILED, WARN)   /* detail: why; writes are accepted again */                                               \
    X(DAMAGED, ERROR)       /* number: corrupt journal ranges; detail: the first, and the replica id */                \
    X(GUESSED, ERROR)       /* ... number: replicas whose incarnation history was lost */                              \
    X(RECONCILED, INFO)     /* entries were removed that this peer had collected */                                    \
    X(EXCUSED, WARN)        /* garbage collection continues without this member */                                     \
    X(STALLED, WARN)        /* it is connected and stores no entries, so it gets none */                               \
    X(PROBATION, WARN)      /* it keeps restarting; number: how long it gets no entries, in ms */                      \
    X(AWAITED, INFO)        /* garbage collection includes it again */                                                 \
    X(ROTATED, INFO)        /* a running node takes a new replica id; detail: which */                                 \
    X(STRICT_WARNING, WARN) /* detail: that of struct view_strict */                                                   \
    X(VOTERS_CHANGED, INFO) /* number: how many the region has now */                                                  \
    X(REGION_RENAMED, INFO)                                                                                            \
    X(VOTE_OVERRIDDEN, WARN) /* an operator has forced this voter out */                                               \
    X(FORMAT_UPGRADED, INFO)                                                                                           \
    X(SNAPSHOT_FAILED, ERROR)                                                                                          \
    X(CLOCK_OFF, ERROR)      /* by over a minute; number: seconds; detail: the direction and the effect */             \
    X(CLOCK_RIGHT, INFO)     /* ... and no longer */                                                                   \
    X(CLOCK_SKEWED, WARN)    /* by less; as CLOCK_OFF */                                                               \
    X(CLOCK_ALIGNED, INFO)   /* ... and no longer */                                                                   \
    X(CLUSTER_ID, INFO)      /* the first, or a new one; detail: which */                                              \
    X(MERGE_REFUSED, ERROR)  /* detail: both clusters, and the remedy */                                               \
    X(PEER_UNREACHED, WARN)  /* node: a configured address; detail: the last error */                                  \
    X(BOOTSTRAP_WAITS, WARN) /* node: the peer; detail: bootstrap_wait_text */                                         \
    X(BOOTSTRAP_DONE, INFO)                                                                                            \
    X(SETTING_DIFFERS, WARN) /* detail: its name */                                                                    \
    X(PEER_FAR, WARN)        /* clients wait for it; number: the round trip in milliseconds */                         \
    X(SYNC_PROGRESS, INFO)   /* number: percent */                                                                     \
    X(SYNC_STALLED, WARN)    /* detail: why */                                                                         \
    X(SYNC_DONE, INFO)       /* number: milliseconds that it took */                                                   \
    X(CAUGHT_UP, INFO)       /* holds all that its peers had; number: milliseconds since it began */

#define X(name, level) NOTICE_##name,
enum notice_kind { NOTICE_LIST(X) NOTICE_COUNT };
#undef X

struct notice {
    enum notice_kind kind;
    char node[ADDRESS_BYTES_MAX];
    char detail[160];
    uint64_t number;
};

#endif
