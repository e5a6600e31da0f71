/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keyspace_reset.h"

#include "crdt/reset.h"
#include "crdt/window.h"

/* Later than all that is known of the counter. So a peer whose clock is years ahead spoils the order for those counters
 * that it touched, and for no others. */
struct stamp shard_stamp(const struct keyspace *k, const struct own_change *change, bool is_of_deadline)
{
    struct stamp stamp = { .time = change->by.now_us };
    stamp.replica = atomic_load_explicit(&k->own, memory_order_relaxed);
    const uint64_t latest = shares_latest_stamp(change->shares, change->count);
    if (stamp.time <= latest) stamp.time = latest < UINT64_MAX ? latest + 1 : latest;
    if (stamp_is_of_deadline(stamp) != is_of_deadline && stamp.time < UINT64_MAX) stamp.time++;
    return stamp;
}

enum err own_reset(const struct keyspace *k, const struct own_change *change, struct entry *own,
                   const struct reset_to *to)
{
    const struct deadline known =
        window_judge(change->by.replicas, change->shares, change->count, view_ms(change->by)).known;
    const struct stamp stamp = shard_stamp(k, change, to->at_ms > 0);
    const struct assignment assigned = { stamp, to->has_value, to->value };
    enum err err = entry_observe_reset(own, change->seq_open, change->shares, change->count - 1, &assigned);
    if (err != ERR_OK) return err;
    own->extras->due = to->at_ms > 0 ? (struct deadline){ assigned.stamp, to->at_ms } : known;
    own->extras->fresh = to->at_ms == 0 && known.set.time > 0;
    return ERR_OK;
}

enum err shard_reset(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                     const struct reset_to *to)
{
    struct own_change own;
    enum err err = shard_begin_own(k, s, number, by, &own);
    if (err != ERR_OK) return err;
    err = own_reset(k, &own, own.entry, to);
    own.has_changed = err == ERR_OK;
    shard_end_own(k, s, number, &own);
    return err;
}
