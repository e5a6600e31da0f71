/* SPDX-License-Identifier: Apache-2.0 */
/* absence: the state that node/gc/outage.h keeps for each member. The numbers refer to its rules. */
#ifndef QUIPU_CLUSTER_ABSENCE_H
#define QUIPU_CLUSTER_ABSENCE_H

#include "cluster/link.h"

#include <stdbool.h>
#include <stdint.h>

enum absence_state {
    ABSENCE_NONE,
    ABSENCE_IN_GRACE, /* the member has no link that gets entries */
    ABSENCE_OVERDUE,  /* and its grace period has passed */
    ABSENCE_EXCUSED,  /* and all connected peers report that too */
    ABSENCE_REMOVED,  /* (8): it is no longer a member, but may return */
};

struct absence {
    enum absence_state state;
    uint64_t contact_ms;           /* (2), wall clock */
    uint64_t overdue_at_ms;        /* (1), monotonic; 0 while the member makes progress */
    uint64_t ended_append;         /* (3): the append that records the member's return */
    uint64_t joined_append;        /* (3): the last append with rewrites that GC made before the member joined */
    uint64_t run_incarnation_id;   /* (5): the member's last incarnation that got entries */
    uint64_t backlog, backlog_min; /* (5): 1 + the entries that it lacked, and the least of earlier runs; 0: unknown */
    uint64_t probation_ms;         /* (5): for a later incarnation; 0: none */
    link_id probation_link;        /* (5); 0: none */
    uint32_t reports;              /* (1): connected peers that report it */
    bool is_verified;              /* (4) */
    bool is_reported_shut_down;    /* (8): a peer has had its goodbye */
    bool is_shown;                 /* the view shows it as excused, also while a new peer's report is awaited */
};

#endif
