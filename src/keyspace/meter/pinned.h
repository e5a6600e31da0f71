/* SPDX-License-Identifier: Apache-2.0 */
/* pinned: the void buckets that receipts keep from being deleted (rule 5 of sweep.h). For the node only.
 *
 * They accumulate while a member is down. So that they cannot stop other writes, each node measures them, and exempts
 * them from the memory limit. They still use up the meters' reserve, and the limits on receipts bound their number.
 *
 *  (1) Only pinned buckets raise the exemption.
 *  (2) It falls as void buckets are freed, which can be minutes after their receipts were dropped. */
#ifndef QUIPU_KEYSPACE_METER_PINNED_H
#define QUIPU_KEYSPACE_METER_PINNED_H

#include "keyspace/meter/open_meter.h"

/* For a void bucket. Adds its cost to *work, in members visited. */
bool bucket_is_pinned(const struct open_key *o, struct bucket b, int64_t *work);

/* One pass over all meters. Starts as zeroes. */
struct pinned_scan {
    uint32_t stripe, collection, cursor;
    uint64_t pinned_bytes, void_bytes;
};

/* False if a pass could not affect which writes are admitted. */
bool pinned_scan_is_needed(const struct keyspace *k);
/* About a millisecond of work. True once the pass has ended, and has set the exemption. */
bool pinned_scan_step(struct keyspace *k, struct pinned_scan *scan);

#endif
