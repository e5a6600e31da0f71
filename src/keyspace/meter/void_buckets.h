/* SPDX-License-Identifier: Apache-2.0 */
/* void_buckets: exempts the buckets below their meters' floors from the memory limit. For the node only.
 *
 * While a member is down, receipts keep such buckets from being deleted (rule 5 of sweep.h), and they would stop all
 * other writes. They still use up the meters' reserve.
 *
 *  (1) Those that exist are exempt in full. The limits on receipts bound them, since a sweep deletes all others.
 *  (2) Deleted ones are exempt up to the size of the reserve, since garbage collection may be off.
 *  (3) The same pass exempts the ids of untimed events in full, since it evicts them (eviction.h). */
#ifndef QUIPU_KEYSPACE_METER_VOID_BUCKETS_H
#define QUIPU_KEYSPACE_METER_VOID_BUCKETS_H

#include "keyspace/keyspace.h"
#include "keyspace/meter/eviction.h"

/* One pass over all meters. Starts as zeroes, apart from eviction.until_ms. */
struct void_scan {
    uint32_t stripe, collection, cursor;
    uint64_t existing_bytes, deleted_bytes;
    struct eviction eviction;
};

/* Whether the memory is so close to the limit that the exemption has to be up to date. */
bool void_scan_is_urgent(const struct keyspace *k);
/* Whether the latest pass has found some, and the keys exceed the memory limit with them. */
bool void_buckets_use_reserve(const struct keyspace *k);
/* About a millisecond of work. True once the pass has ended, and has set the exemption. */
bool void_scan_step(struct keyspace *k, struct void_scan *scan);

#endif
