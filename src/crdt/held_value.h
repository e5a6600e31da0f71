/* SPDX-License-Identifier: Apache-2.0 */
/* held_value: rule (2) of contents.h, for a reader that needs only the values of a counter and not its parts. */
#ifndef QUIPU_CRDT_HELD_VALUE_H
#define QUIPU_CRDT_HELD_VALUE_H

#include "crdt/contents.h"
#include "crdt/legacy/legacy_ttl.h"

/* The entry's assignment if its value is held, or NULL. `latest_reset` is from entries_latest_reset. */
static inline const struct assignment *held_value_of(const struct replica_entry *writer,
                                                     const struct replica_entry *latest_reset)
{
    if (!writer->entry.extras || !writer->entry.extras->assigned.has_value) return NULL;
    const struct assignment *a = &writer->entry.extras->assigned;
    const uint64_t reset_at = latest_reset ? latest_reset->entry.extras->assigned.timestamp.time : 0;
    return (a->created > 0 ? a->created <= reset_at : writer != latest_reset) ? NULL : a;
}

/* As in struct holding. */
static inline generation_id held_value_generation(struct counter_view view, const struct assignment *a)
{
    return a->generation == GENERATION_UNRECORDED ? legacy_value_generation(view.entries, view.count, a->timestamp.time)
                                                  : a->generation;
}

#endif
