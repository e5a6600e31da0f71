/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/merge/keyspace_drop.h"

#include "crdt/replicas.h"
#include "keyspace/store/counter.h"

struct search {
    entry_stays *stays;
    void *context;
    uint32_t found;
};

static void search_visit(void *context, const struct visit *visit)
{
    struct search *search = context;
    for (uint32_t i = 0; i < visit->count && search->found == REPLICA_NONE; i++) {
        const struct share *share = &visit->shares[i];
        if (share->entry.seq > 0 && !search->stays(search->context, share->replica, share->entry.seq))
            search->found = share->replica;
    }
}

/* The replica of a share of the cell that does not stay; REPLICA_NONE if all do. */
static uint32_t cell_next_to_go(const struct shard *s, const struct cell *c, entry_stays *stays, void *context)
{
    struct search search = { stays, context, REPLICA_NONE };
    cell_visit_durable(s, c, &(struct visit){ 0 }, search_visit, &search);
    return search.found;
}

static enum err shard_drop(struct keyspace *k, struct shard *s, uint32_t number, uint32_t replica)
{
    struct entry dropped;
    const struct entry nothing = { 0 };
    const enum err err = shard_remove_entry(k, s, number, replica, keyspace_view(k, s), &dropped);
    if (err != ERR_OK) return err;
    shard_note_entry(k, replica, &dropped, &nothing);
    older_retain(keyspace_older(k, s), number, replica, NULL, 0);
    extras_free(dropped.extras);
    shard_fold(k, s, number);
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
