/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/merge/lost_resets.h"

#include "crdt/gc/receiver.h"
#include "crdt/reset.h"

enum err stripe_copy_lost_resets(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                                 struct counter_view changes)
{
    struct counter_room room;
    if (!k->has_recovered || keyspace_writes_refused(k) != ERR_OK) return ERR_OK;
    if (!gc_loses_needed_reset(k->replicas, stripe_view(s, number, &room), atomic_load(&k->own), changes))
        return ERR_OK;
    const bool is_pending = stripe_cell(s, number)->pending != 0;
    struct own_change own;
    enum err err = stripe_begin_own(k, s, number, by, &own);
    if (err != ERR_OK) return err;
    err = entry_renew(own.entry, own.pending_seq);
    own.has_changed = err == ERR_OK;
    own.is_quiet = !is_pending; /* a client's pending write has to reach the change feed */
    if (err == ERR_OK) err = gc_copy_needed_resets(k->replicas, own.view, changes);
    stripe_end_own(k, s, number, &own);
    return err;
}
