/* SPDX-License-Identifier: Apache-2.0 */
/* copy_recovery: finishes each sliced RENAME or COPY whose job has ended early (keyspace/keys/key_job.h), as after a
 * crash, a restore or a failed strict turn. One worker of the node runs it like an `exact` client, so it first catches
 * up with the later writes of other nodes, and holds the keys and the region lock as the command itself would.
 *
 *  (1) The member that began a copy finishes it. If that is no longer a member, or has lost or replaced its disk, the
 *      connected member with the lowest name does.
 *  (2) The keys of the copies that the node finds at startup are claimed before any client is served.
 *  (3) Later, a copy counts as interrupted only while the node has no job, since its own could be running. */
#ifndef QUIPU_COMMAND_COPY_RECOVERY_H
#define QUIPU_COMMAND_COPY_RECOVERY_H

#include "command/context.h"

enum recovery_state {
    RECOVERY_IDLE,     /* step it again within about a second */
    RECOVERY_BLOCKED,  /* step it from the wake function */
    RECOVERY_HAS_MORE, /* step it in the next iteration of the event loop */
};

/* It must not move in memory. */
struct copy_recovery {
    struct command_context context;
    struct buffer due; /* the ids of the interrupted copies */
    uint64_t finished; /* how many it has finished */
};

/* Rule (2). The service needs `view`, and outlives it. */
void copy_recovery_init(struct copy_recovery *r, const struct service *service, void (*wake)(void *context),
                        void *wake_context);
/* About a millisecond of work. The caller has its writes committed. */
enum recovery_state copy_recovery_step(struct copy_recovery *r);
/* An unfinished copy is left for the next start. */
void copy_recovery_release(struct copy_recovery *r);

#endif
