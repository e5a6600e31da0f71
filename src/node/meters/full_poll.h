/* SPDX-License-Identifier: Apache-2.0 */
/* full_poll: waiting until this node holds everything that any member held or had written at the start. Private to
 * src/node. It adds four conditions to a poll (barrier.h), which counts excused members and all regions:
 *
 *  (1) This node's own writes from before the start are on its disk.
 *  (2) All members hold the same entries of each replica that has no owner. Equal version vectors do not prove that,
 *      since a transfer omits the entries that were superseded beyond its end.
 *  (3) The node knows its cluster (peers/bootstrap.h), and is not reassigning entries to another replica ID.
 *  (4) No member holds the writes of an interrupted strict turn, which may still take effect. */
#ifndef QUIPU_NODE_METERS_FULL_POLL_H
#define QUIPU_NODE_METERS_FULL_POLL_H

#include "node/admin_request.h"
#include "node/replication/barrier.h"

#define FULL_POLL_RETRY_MS 100u /* the caller has the node stepped at least this often */

struct full_poll {
    struct barrier_poll poll;
    uint64_t append;
    uint64_t began_ms, started_ms; /* of the first attempt, and of the current one */
};

/* ADMIN_RESULT_DONE if every member can be asked. Otherwise ADMIN_RESULT_UNREACHABLE. */
enum admin_result full_poll_obstacle(const struct node *n);
struct full_poll full_poll_start(struct node *n);
/* The same, but it waits for the next poll of another part. Each poll can cost a strict turn an extra sync. */
struct full_poll full_poll_join(const struct node *n);
/* Polls again when that may help. */
bool full_poll_has_ended(struct node *n, struct full_poll *p);
/* Replaces the contents of *seqs by the version vector, as a uint64_t for each replica. */
void full_poll_copy_vector(struct node *n, struct buffer *seqs);

#endif
