/* SPDX-License-Identifier: Apache-2.0 */
/* failover: follows changes of the primary for Sentinel clients. The node loop reports each view; subscribed sessions
 * are woken on their workers and publish +odown and +switch-master. node-redis listens only for the first. */
#ifndef QUIPU_RESP_TOPOLOGY_FAILOVER_H
#define QUIPU_RESP_TOPOLOGY_FAILOVER_H

#include <sys/queue.h>

#include "base/lock.h"
#include "command/service.h"

#define FAILOVER_DOWN_CHANNEL "+odown"
#define FAILOVER_CHANNEL "+switch-master"
#define FAILOVER_REPEAT_MS 1000u

struct failover_watch;

struct failover {
    const char *name;          /* --sentinel; NULL: not given. Constant while there are sessions */
    atomic_uint demotions;     /* rises when this node is replaced or isolated, and FAILOVER_REPEAT_MS later */
    atomic_bool is_undecided;  /* no primary is confirmed, but one may be soon */
    atomic_bool is_disk_stuck; /* this node has stepped aside */
    struct spinlock lock;      /* for the rest */
    bool was_primary;
    uint64_t repeat_at_ms; /* 0: not pending */
    char primary[ADDRESS_BYTES_MAX];
    uint64_t announcements;
    uint32_t members_down; /* when a primary was last confirmed */
    LIST_HEAD(, failover_watch) watches;
};

static inline const char *failover_name(const struct failover *f)
{
    return f->name ? f->name : "mymaster";
}

/* Whether this node is the primary, and no majority may have chosen another. */
bool failover_keeps_clients(const struct view *view);
/* Call for every view; views are also published periodically. The clock is monotonic. */
void failover_observe(struct failover *f, const struct view *view, uint64_t now_ms);

/* Runs on the service's worker, and may free the watch. A message has failed if memory ran out. `down` is empty
 * unless another member was the primary before. */
typedef void failover_notify(void *context, const struct buffer *down, const struct buffer *message);
MUST_USE enum err failover_watch_new(const struct service *service, failover_notify *notify, void *context,
                                     struct failover_watch **ret_watch);
void failover_watch_free(struct failover_watch *w); /* accepts NULL */

#endif
