/* SPDX-License-Identifier: Apache-2.0 */
/* coordination: what a node records about a member that its clients may wait for. It outlasts the member's links. */
#ifndef QUIPU_CLUSTER_COORDINATION_H
#define QUIPU_CLUSTER_COORDINATION_H

#include <stdbool.h>
#include <stdint.h>

#define COORDINATION_WAITS 3

struct coordination {
    /* node/peers/region.h */
    bool is_foreign;      /* it has reported another region */
    bool was_warned_of;   /* its round-trip time is too long */
    uint32_t local_epoch; /* 1 + its epoch when it last had the same --region; 0: it has not */
    uint64_t stopped_ms;  /* when it last said goodbye, or its port was found closed; 0: never */
    uint64_t redial_ms;   /* no immediate redial before this */
    /* node/peers/peer_wait.h */
    uint64_t awaited_ms[COORDINATION_WAITS]; /* by barrier kind: when its timeout last started; 0: it is not running */
    /* node/replication/lock.h */
    uint64_t needed_ms;      /* since when its permission has been due, across restarts of the timeout; 0: it is not */
    uint64_t incarnation_id; /* of its process that last sent a request or a permission; 0: none has */
    bool is_silent;          /* the lock does not wait for it */
    bool is_skip_logged;     /* commands have run without it, and it has given no permission since */
};

#endif
