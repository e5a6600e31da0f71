/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/gc/discard.h"

#include "base/alloc.h"
#include "base/force.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "keyspace/merge/repairs.h"
#include "keyspace/store/key_index.h"
#include "keyspace/store/packing.h"

struct search {
    entry_stays *stays;
    void *context;
    uint32_t found;
};

static void search_visit(void *context, const struct visit *visit)
{
    struct search *search = context;
    for (uint32_t i = 0; i < visit->count && search->found == REPLICA_NONE; i++) {
        const struct replica_entry *writer = &visit->entries[i];
        if (writer->entry.seq > 0 && !search->stays(search->context, writer->replica, writer->entry.seq))
            search->found = writer->replica;
    }
}

/* The replica of an entry of the counter that has to be removed, or REPLICA_NONE. */
static uint32_t next_to_drop(const struct stripe *s, uint32_t number, entry_stays *stays, void *context)
{
    struct search search = { stays, context, REPLICA_NONE };
    stripe_visit_durable(s, number, &(struct visit){ 0 }, search_visit, &search);
    return search.found;
}

static enum err stripe_drop(struct keyspace *k, struct stripe *s, uint32_t number, uint32_t replica)
{
    struct entry dropped;
    const enum err err = stripe_remove_entry(k, s, number, replica, keyspace_view(k, s), &dropped);
    if (err != ERR_OK) return err;
    stripe_note_entry(k, replica, entry_mark_of(&dropped), (struct entry_mark){ 0 });
    before_images_retain(keyspace_before_images(k, s), number, replica, NULL, 0);
    extras_free(dropped.extras);
    return ERR_OK;
}

/* Without this, nearly all buckets could be in cells at once, and take several times their packed memory. */
static void free_bucket_cells(struct keyspace *k, struct stripe *s, uint32_t number)
{
    struct gc_queue *queue = stripe_gc_queue(k, s);
    struct counter_room room;
    void *retired = NULL;
    if (queue->changed == number && stripe_view(s, number, &room).count == 0 &&
        table_erase(s, stripe_cell_hash(s, stripe_cell(s, number)), number, &retired))
        stripe_free_counter(k, s, gc_queue_pop(s, &queue->changed));
    mem_free(retired);
    stripe_pack_due(s, 1);
}

enum err keyspace_drop(struct keyspace *k, entry_stays *stays, void *context)
{
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < k->count && err == ERR_OK; i++) {
        struct stripe *s = &k->stripes[i];
        spinlock_take(&s->lock);
        for (uint32_t address = 0; err == ERR_OK && (address = stripe_next_address(s, address)) > 0;) {
            uint32_t number = stripe_locate(s, address), replica;
            while (err == ERR_OK && number > 0 && (replica = next_to_drop(s, number, stays, context)) != REPLICA_NONE) {
                err = stripe_unpack(s, &number);
                if (err == ERR_OK) err = stripe_drop(k, s, number, replica);
                if (err == ERR_OK) stripe_serialize(s, number);
            }
            if (err == ERR_OK && number > 0 && address_is_of_bucket(address)) free_bucket_cells(k, s, number);
        }
        spinlock_give(&s->lock);
    }
    return err;
}

static bool is_collected(const struct keyspace *k, const struct stripe *s, uint32_t number,
                         struct entry_version queried)
{
    const struct replica_version *version = replicas_version(k->replicas, queried.replica);
    struct counter_room room;
    const struct entry held = number > 0 ? stripe_entry(s, number, queried.replica, &room) : (struct entry){ 0 };
    if (held.seq == 0) return queried.seq <= version_collected(version);
    /* A full scan omits such a tombstone, so the peer may never receive it. It is proof even in an incomplete copy. */
    struct entry images[BEFORE_IMAGES_MAX];
    return entry_is_tombstone(&held) && held.seq > queried.seq && held.seq <= version->gc_horizon &&
           before_images_find(keyspace_before_images(k, s), number, queried.replica, UINT64_MAX, images) == 0;
}

void keyspace_select_collected(struct keyspace *k, struct counter_versions *counter)
{
    const uint64_t hash = keyspace_hash(k, counter->name);
    struct stripe *s = keyspace_stripe(k, hash);
    uint32_t kept = 0;
    spinlock_take(&s->lock);
    const uint32_t number = stripe_find(s, hash, counter->name);
    for (uint32_t i = 0; i < counter->count; i++) {
        if (is_collected(k, s, number, counter->versions[i])) counter->versions[kept++] = counter->versions[i];
    }
    spinlock_give(&s->lock);
    counter->count = kept;
}

static bool holds_version(const struct stripe *s, uint32_t number, struct entry_version version)
{
    struct counter_room room;
    return cell_entry(s, stripe_cell(s, number), version.replica, &room).seq == version.seq;
}

static enum err stripe_discard(struct keyspace *k, struct stripe *s, uint32_t number,
                               const struct counter_versions *counter)
{
    const struct reader_view by = keyspace_view(k, s);
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    struct read_result before;
    if (stripe_expand(s, number) != ERR_OK) return ERR_NOMEM;
    stripe_read(k, s, number, by, &before);
    struct replica_entry entries[COUNTER_VERSIONS_MAX];
    struct counter_view removed = { entries, 0 };
    for (uint32_t i = 0; i < counter->count; i++) {
        const struct entry_version version = counter->versions[i];
        if (version.replica == own) continue;
        if (!holds_version(s, number, version)) continue;
        if (!view_find(removed, version.replica))
            entries[removed.count++] = (struct replica_entry){ .replica = version.replica };
    }
    if (stripe_copy_lost_resets(k, s, number, by, removed) != ERR_OK) return ERR_NOMEM;
    for (uint32_t i = 0; i < removed.count; i++) {
        REQUIRE(entries[i].replica != own); /* node/gc/discards.h (3) */
        if (stripe_drop(k, s, number, entries[i].replica) != ERR_OK) return ERR_NOMEM;
    }
    for (uint32_t i = 0; i < counter->count; i++)
        REQUIRE(counter->versions[i].replica == own || !holds_version(s, number, counter->versions[i])); /* ... (2) */
    if (feed_is_on(k->feed))
        stripe_notify_merged(k, s, number, by, &before, 0);
    else
        stripe_skip_notify(s, number);
    stripe_serialize(s, number);
    return ERR_OK;
}

enum err keyspace_discard(struct keyspace *k, const struct counter_versions *counter)
{
    const uint64_t hash = keyspace_hash(k, counter->name);
    struct stripe *s = keyspace_stripe(k, hash);
    spinlock_take(&s->lock);
    uint32_t number = stripe_find(s, hash, counter->name);
    enum err err = stripe_unpack(s, &number);
    if (err == ERR_OK) {
        OBSERVE(s, number, false);
        if (number > 0) err = stripe_discard(k, s, number, counter);
        OBSERVE(s, number, true);
    }
    spinlock_give(&s->lock);
    return err;
}
