/* SPDX-License-Identifier: Apache-2.0 */
/* link_health: what node/peers/link_monitor.h records about the route to a member. It outlasts the member's links. */
#ifndef QUIPU_CLUSTER_LINK_HEALTH_H
#define QUIPU_CLUSTER_LINK_HEALTH_H

#include "cluster/link.h"

#include <stdbool.h>
#include <stdint.h>

enum link_check_state {
    LINK_CHECK_IDLE,
    LINK_CHECK_PROBING, /* a round waits for its first reply */
    LINK_CHECK_PAUSED,  /* between two rounds */
};

enum link_check_urgency {
    LINK_CHECK_ROUTINE,
    LINK_CHECK_URGENT, /* clients wait for the member, or are routed to it */
};

struct link_check {
    enum link_check_state state;
    enum link_check_urgency urgency;
    link_id link; /* under test; 0: the member has none */
    uint64_t began_ms, began_us;
    uint64_t round_us, probe_us; /* when the round's first and latest probes were sent; a probe's id is that time */
    uint64_t due_ms;             /* of the next probes */
    uint32_t retry_ms;
    uint32_t unanswered;          /* of the latest probes */
    uint32_t rounds;              /* that were answered */
    uint64_t bytes_in, bytes_out; /* that had crossed the link when the first round ended */
};

struct link_health {
    struct link_check check;
    uint64_t switched_ms;     /* when its link last ended or was replaced, or a check chose another; 0: never */
    uint64_t reconnect_by_ms; /* its link has just ended, and it counts as reachable until then; 0: it does not */
    uint64_t port_closed_ms;  /* when the last dial found its port closed; 0: it did not */
    uint64_t direct_ms;       /* when its last direct link came up */
    uint32_t failures;        /* recent direct links that had to be replaced by a tunnel */
    bool has_dial_failed;     /* since it last had a direct link */
    bool is_refused;          /* the last dial failed in authentication or in the handshake */
    bool is_relayed;          /* its current or last link is a tunnel */
};

#endif
