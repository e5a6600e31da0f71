/* SPDX-License-Identifier: Apache-2.0 */
/* timeouts: the durations that derive from --barrier-timeout-ms, so that they all grow with it. Private to src/node.
 *
 * Each value counts quarters of that setting, which is 250 ms by default. timeout_ms in context.h converts it. */
#ifndef QUIPU_NODE_TIMEOUTS_H
#define QUIPU_NODE_TIMEOUTS_H

enum {
    HALF_TIMEOUT = 2,
    THREE_QUARTER_TIMEOUT = 3,
    ONE_TIMEOUT = 4,
};

enum timeout {
    /* Waiting for a peer (peers/peer_wait.h). */
    TIMEOUT_REPLY = ONE_TIMEOUT,             /* a peer that has not replied by then is silent */
    TIMEOUT_DELAYED_REPLY = 3 * ONE_TIMEOUT, /* the same, while its entries arrive or its link is being replaced */
    TIMEOUT_RECENT_TRAFFIC = HALF_TIMEOUT,   /* a link that has delivered data within this time is still delivering */
    TIMEOUT_BACKLOG = HALF_TIMEOUT,          /* a node that has waited this long for queued entries is behind */
    TIMEOUT_STALL = HALF_TIMEOUT,            /* a gap this long between the node's own steps restarts its waits */
    TIMEOUT_CATCH_UP = 8 * ONE_TIMEOUT,      /* clients wait this long for a node that is behind */
    TIMEOUT_PROBATION = 6 * ONE_TIMEOUT,     /* the shortest probation of a returning member (gc/outage.h) */

    /* Links. */
    TIMEOUT_REDIAL = HALF_TIMEOUT,     /* between the extra dials of a member for which clients wait */
    TIMEOUT_LINK_SWITCH = ONE_TIMEOUT, /* for a new link or a relay to replace a member's link */
    TIMEOUT_BULK_PAUSE = ONE_TIMEOUT,  /* the longest pause of bulk work for one peer (bulk_pacing.h) */

    /* The region lock (replication/lock.h). */
    TIMEOUT_LOCK_LEASE = THREE_QUARTER_TIMEOUT, /* a peer's permission is valid for this long */
    TIMEOUT_LOCK_RENEWAL = HALF_TIMEOUT,        /* the lock ends by then unless a step renews it */
    TIMEOUT_LOCK_IDLE = ONE_TIMEOUT,            /* a lock without a command for this long is not in use */
    TIMEOUT_LOCK_DISK = HALF_TIMEOUT,           /* a node withdraws if its disk holds up the lock for this long */

    /* Strict turns (strict/turns.h). */
    TIMEOUT_ADMISSION = 2 * ONE_TIMEOUT,        /* to become a voter and to probe, after the wait for the lock */
    TIMEOUT_VOTE = 3 * ONE_TIMEOUT,             /* for a majority of the votes */
    TIMEOUT_AFTER_VOTE = HALF_TIMEOUT,          /* to hear from a majority again, after a vote has timed out */
    TIMEOUT_VOTE_REQUEST = 8 * ONE_TIMEOUT,     /* a voter drops a request, whose sender has given up by then */
    TIMEOUT_VOTE_CONTEST = HALF_TIMEOUT,        /* after a vote, a voter delays a request that would displace it */
    TIMEOUT_PROBE_MIN = HALF_TIMEOUT,           /* each probe has this long, even after TIMEOUT_ADMISSION */
    TIMEOUT_PROBE_AGAIN = 2 * ONE_TIMEOUT,      /* between the probes for which no client waits */
    TIMEOUT_UNLOCKED_PROBE = 24 * ONE_TIMEOUT,  /* for a probe without the lock; the region may be very slow */
    TIMEOUT_RECONFIGURE = ONE_TIMEOUT,          /* for each voter that should propose the next voters first */
    TIMEOUT_STOP_VOTE = 4 * ONE_TIMEOUT,        /* a node that stops or leaves waits this long for the vote */
    TIMEOUT_HANDOVER = 240 * ONE_TIMEOUT,       /* after this long without a turn, no number is handed over */
    TIMEOUT_NEW_REPLICA_ID = 240 * ONE_TIMEOUT, /* between the new replica IDs of a node whose turns keep failing */

    /* Forwarded budget steps (strict/runner.h). */
    TIMEOUT_OFFER = THREE_QUARTER_TIMEOUT,  /* an offer to run steps is valid for this long */
    TIMEOUT_RUNNER_IDLE = ONE_TIMEOUT,      /* a node runs its peers' steps for this long after its own last step */
    TIMEOUT_AVOID_RUNNER = 2 * ONE_TIMEOUT, /* an origin avoids a runner that has failed it */
};

_Static_assert(TIMEOUT_LOCK_LEASE < TIMEOUT_REPLY, "a permission ends before the peer gives up on its holder");
_Static_assert(TIMEOUT_LOCK_RENEWAL + TIMEOUT_STALL <= TIMEOUT_REPLY, "a stall that peers can notice ends the lock");
_Static_assert(TIMEOUT_BACKLOG < TIMEOUT_REPLY, "a node that is behind withdraws before its peers give up on it");
_Static_assert(TIMEOUT_LOCK_DISK < TIMEOUT_REPLY, "so does a node whose disk holds up the lock");
_Static_assert(TIMEOUT_PROBATION < TIMEOUT_CATCH_UP, "a member can catch up before its clients stop waiting");
_Static_assert(TIMEOUT_ADMISSION + TIMEOUT_VOTE < TIMEOUT_VOTE_REQUEST, "a request outlasts its sender's deadline");
_Static_assert(TIMEOUT_VOTE + TIMEOUT_AFTER_VOTE < 4 * ONE_TIMEOUT, "a command behind a failed vote ends in a second");
_Static_assert(TIMEOUT_OFFER < TIMEOUT_RUNNER_IDLE, "a runner serves for longer than its offer is valid");

#endif
