/* SPDX-License-Identifier: Apache-2.0 */
/* full_scan: serves a peer that is too far behind for the backlog, by scanning the whole keyspace.
 *
 * The scan collects the positions of all live entries that the peer lacks, in sorted runs. It then merges each
 * replica's runs and sends the entries in seq order, as ordinary deltas. So an interrupted transfer keeps its progress,
 * the peer never holds entries that its version vector does not cover, and its old values stay readable throughout.
 *
 * A delta holds the writes of one incarnation, so each incarnation in the range takes at least one.
 *
 * The scan needs 16 bytes per missing entry while it runs, which can be more than a packed bucket takes. So it keeps
 * only the lowest seqs that fit in half of the memory limit, and walks again once it has sent those. An entry that is
 * superseded meanwhile is skipped, since its newer version lies beyond the scan's range. */
#ifndef QUIPU_CLUSTER_FULL_SCAN_H
#define QUIPU_CLUSTER_FULL_SCAN_H

#include "base/bytes.h"
#include "base/err.h"
#include "keyspace/keyspace.h"

#include <stdbool.h>
#include <stdint.h>

/* The peer has the replica up to `from`, and is brought to the local version `to`. */
struct full_scan_range {
    uint32_t replica;
    uint64_t from, to;
    bool has_horizon; /* the peer has received the GC horizon, so tombstones up to it are omitted */
};

struct full_scan;

/* Copies the ranges, which must name distinct replicas. */
MUST_USE enum err full_scan_new(struct keyspace *keyspace, const struct replicas *replicas,
                                const struct full_scan_range *ranges, uint32_t count, struct full_scan **ret_scan);
void full_scan_free(struct full_scan *s); /* accepts NULL */
/* The range being sent; its `from` is the progress. Valid as long as the scan. */
const struct full_scan_range *full_scan_current(const struct full_scan *s);
/* Whether some of the replica's entries remain to be sent. */
bool full_scan_is_pending(const struct full_scan *s, uint32_t replica);
/* Scans up to cells_max more cells. *ret_walked is the following, which full_scan_write_delta requires. */
MUST_USE enum err full_scan_walk(struct full_scan *s, uint32_t cells_max, bool *ret_walked);
/* Becomes false again when a delta or a skip has used up what the walk has found. */
bool full_scan_is_walked(const struct full_scan *s);
/* Writes the next DELTA block to out, of about bytes_goal; *ret_done is true if it was the last of all. */
MUST_USE enum err full_scan_write_delta(struct full_scan *s, uint32_t bytes_goal, struct buffer *out, bool *ret_done);
/* Skips the rest of the current range. True if it was the last one. */
bool full_scan_skip(struct full_scan *s);

#endif
