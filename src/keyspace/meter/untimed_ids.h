/* SPDX-License-Identifier: Apache-2.0 */
/* untimed_ids: the ids of events without a time, which a meter keeps for a day (docs/internals/METERS.md). Private to
 * the keyspace. id_blocks.h stores them, and eviction.h deletes them early.
 *
 *  (1) A resend does not tell when the event was recorded. So the hash covers only the id, and a lookup reads every
 *      period of the last day.
 *  (2) They are stored only in format version 8, and only while the keys are below the memory limit. */
#ifndef QUIPU_KEYSPACE_METER_UNTIMED_IDS_H
#define QUIPU_KEYSPACE_METER_UNTIMED_IDS_H

#include "keyspace/keyspace.h"
#include "keyspace/receipts/event_list.h"

/* Shorter periods slow down lookups. Longer ones have larger blocks, which each handover rewrites. */
#define UNTIMED_PERIOD_HOURS 4u
#define UNTIMED_PERIOD_MS (UNTIMED_PERIOD_HOURS * HOUR_MS)

/* The number is no time of day, so the hash differs from those of event_hash_of. */
static inline uint64_t untimed_hash_of(struct request_id id)
{
    return request_id_derive(id, DAY_MS).low;
}

static inline uint64_t untimed_period_start_ms(uint64_t ms)
{
    return ms - ms % UNTIMED_PERIOD_MS;
}

/* The start of the oldest period that a lookup reads at this time. */
static inline uint64_t untimed_retention_start_ms(uint64_t now_ms)
{
    return untimed_period_start_ms(now_ms - lesser(now_ms, UNTIMED_ID_MS));
}

/* Whether meters are to store such ids. It needs the lock of the receipts. */
bool untimed_ids_are_kept(const struct keyspace *k);

/* The memory that competes with these ids for the limit: the keys, and the receipts that are kept beside them. These
 * two take the lock of the receipts. */
uint64_t untimed_ids_pressure_bytes(const struct keyspace *k);
/* Rule (2). Without room, it counts that many ids as evicted. */
bool untimed_ids_admit(struct keyspace *k, size_t count);

#endif
