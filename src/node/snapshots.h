/* SPDX-License-Identifier: Apache-2.0 */
/* snapshots: decides when the journal is compacted. The node rotates the journal, waits until all before that boundary
 * is synced and merged, and then has the snapshot written (flush.h). Private to src/node.
 *
 *  (1) A request (ADMIN_SNAPSHOT) succeeds only with a snapshot whose boundary follows every write that preceded the
 *      request, and only if the replaced files are gone. Requests that arrive during a snapshot share the next one.
 *  (2) No tombstone is collected during a snapshot. So while there are any, a requested snapshot waits for as long as
 *      the previous one took.
 *  (3) A full disk, a failed snapshot or a stop fails all requests. */
#ifndef QUIPU_NODE_SNAPSHOTS_H
#define QUIPU_NODE_SNAPSHOTS_H

#include "node/part.h"

#define SNAPSHOT_BYTES_DEFAULT (16u << 20)

/* EVENT_JOURNAL, EVENT_ROTATED and EVENT_SNAPSHOT. */
void snapshots_journal_size(struct node *n, uint64_t bytes, uint64_t snapshot_bytes);
void snapshots_rotated(struct node *n, uint64_t segment);
void snapshots_ended(struct node *n, enum err result);
/* Call after a sync or a deferred merge. */
void snapshots_begin_if_ready(struct node *n);
/* Retries a failed snapshot, even if nothing is written any more. */
void snapshots_tick(struct node *n);
void snapshots_request(struct node *n, uint64_t ticket);
void snapshots_cancel_requests(struct node *n); /* the node is stopping */
/* Whether a client, a reassignment or a repair of the journal waits for one. */
bool snapshots_is_awaited(const struct node *n);
void snapshots_request_repair(struct node *n);
bool snapshots_is_running(const struct node *n);
/* A snapshot is running, or has failed and will be retried at the same boundary. */
bool snapshots_has_boundary(const struct node *n);
/* Any snapshot whose scan has not begun, and any retry, has to rotate the journal again. */
void snapshots_drop_boundary(struct node *n);

#endif
