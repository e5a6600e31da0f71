/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/merge/keyspace_drop.h"

#include "crdt/replicas.h"
#include "keyspace/merge/keyspace_tidy.h"
#include "keyspace/store/keyspace_form.h"
#include "keyspace/store/keyspace_shard.h"

/* The replica of a share of the cell that does not stay; REPLICA_NONE if all do. */
static uint32_t cell_next_to_go(const struct shard *s, const struct cell *c, entry_stays *stays, void *context)
{
    struct unpacked all;
    const bool is_full = cell_is_full(c);
    if (!is_full) cell_read(s, c, &all);
    const uint32_t count = is_full ? c->full->count : all.count;
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t replica = is_full ? c->full->shares[i].replica : all.shares[i].replica;
        const uint64_t seq = is_full ? full_durable(c->full, i).seq : all.shares[i].entry.seq;
        if (seq > 0 && !stays(context, replica, seq)) return replica;
    }
    return REPLICA_NONE;
}

static enum err shard_drop(struct keyspace *k, struct shard *s, uint32_t number, uint32_t replica)
{
    struct cell *c = shard_cell(s, number);
    enum err err = ends_reserve(keyspace_ends(k, s));
    if (err == ERR_OK && !cell_is_full(c)) err = shard_spill(k, s, c);
    if (err != ERR_OK) return err;
    const struct weight before = full_weight(c->full);
    const struct entry dropped = full_take_out(c->full, replica), nothing = { 0 };
    shard_note_entry(k, replica, &dropped, &nothing);
    older_retain(keyspace_older(k, s), number, replica, NULL, 0);
    shard_changed(k, s, number, keyspace_view(k), before);
    extras_free(dropped.extras);
    return ERR_OK;
}

enum err keyspace_drop(struct keyspace *k, entry_stays *stays, void *context)
{
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < k->count && err == ERR_OK; i++) {
        struct shard *s = &k->shards[i];
        spinlock_take(&s->lock);
        for (uint32_t number = 1; number <= s->cells.used && err == ERR_OK; number++) {
            uint32_t replica;
            while (err == ERR_OK &&
                   (replica = cell_next_to_go(s, shard_cell(s, number), stays, context)) != REPLICA_NONE)
                err = shard_drop(k, s, number, replica);
        }
        spinlock_give(&s->lock);
    }
    return err;
}
