/* SPDX-License-Identifier: Apache-2.0 */
#include "cluster/digest.h"

#include "base/alloc.h"

void digest_release(struct digest *d)
{
    mem_free(d->entries);
    *d = (struct digest){ 0 };
}

struct digest_entry digest_lookup(const struct digest *d, uint32_t replica)
{
    return replica < d->count ? d->entries[replica] : (struct digest_entry){ 0 };
}

static enum err digest_cover(struct digest *d, uint32_t count)
{
    if (count <= d->count) return ERR_OK;
    return mem_extend(&d->entries, &d->count, greater(count, 2 * (uint64_t)d->count), sizeof *d->entries);
}

enum err digest_note_horizon(struct digest *d, uint32_t replica, uint64_t gc_horizon)
{
    enum err err = digest_cover(d, replica + 1);
    if (err != ERR_OK) return err;
    d->entries[replica].is_partial = gc_horizon == 0;
    if (gc_horizon > 0) d->entries[replica].gc_horizon = gc_horizon;
    return ERR_OK;
}

/* A full digest replaces the previous one: a replica that it omits has version 0. */
static void digest_reset_versions(struct digest *d)
{
    for (uint32_t i = 0; i < d->count; i++) d->entries[i].known = d->entries[i].durable = 0;
}

enum err digest_receive(struct digest *d, struct replicas *replicas, struct bytes body)
{
    bool is_full;
    struct reader items;
    struct digest_item item;
    enum err err = digest_read(body, &is_full, &items);
    if (err != ERR_OK) return err;
    if (!is_full && !d->received_full) return ERR_CORRUPT;
    if (is_full) digest_reset_versions(d);
    while (digest_next(&items, &item)) {
        uint32_t replica;
        if (item.durable > item.known) return ERR_CORRUPT;
        err = replicas_intern(replicas, &item.replica, &replica);
        if (err == ERR_OK) err = digest_cover(d, replica + 1);
        if (err != ERR_OK) return err == ERR_INVALID ? ERR_CORRUPT : err;
        d->entries[replica].known = item.known;
        d->entries[replica].durable = item.durable;
        d->entries[replica].incarnation_id = item.incarnation_id;
        d->entries[replica].fingerprint = item.fingerprint;
        d->entries[replica].finalized = item.finalized;
        d->entries[replica].voted = item.voted;
        d->entries[replica].has_reassigned = false;
    }
    d->received_full = true;
    return ERR_OK;
}

struct digest_item digest_item_of(const struct replicas *replicas, uint32_t replica)
{
    const struct replica_version *version = replicas_version(replicas, replica);
    const struct incarnation_history *history = replicas_history(replicas, replica);
    return (struct digest_item){
        .replica = *replicas_id(replicas, replica),
        .known = version->known,
        /* The fingerprint includes repaired entries before they are synced, so report nothing as durable meanwhile. */
        .durable = version->filling > 0 ? 0 : version->durable,
        .incarnation_id = version->incarnation_id,
        /* Capped, because peers know nothing of an incarnation that has not written. */
        .finalized = history->finalized_durable < version->known ? history->finalized_durable : version->known,
        .voted = history->voted_durable < version->known ? history->voted_durable : version->known,
        .fingerprint = version->fingerprint,
    };
}

static bool is_sent(const struct digest_entry *peer, const struct digest_item *item)
{
    return item->known == peer->sent_known && item->durable == peer->sent_durable &&
           item->finalized == peer->sent_finalized && item->voted == peer->sent_voted &&
           item->fingerprint == peer->sent_fingerprint;
}

static void note_sent(struct digest_entry *peer, const struct digest_item *item)
{
    peer->sent_known = item->known;
    peer->sent_durable = item->durable;
    peer->sent_finalized = item->finalized;
    peer->sent_voted = item->voted;
    peer->sent_fingerprint = item->fingerprint;
}

enum err digest_write_changes(struct digest *d, const struct replicas *replicas, uint32_t only, struct buffer *out,
                              uint32_t *ret_count)
{
    uint32_t count = 0, replicas_end = replicas_count(replicas);
    enum err err = digest_cover(d, replicas_end);
    if (err != ERR_OK) return err;
    digest_begin(out, !d->sent_full);
    uint32_t first = only == REPLICA_NONE ? 1 : only;
    uint32_t last = only == REPLICA_NONE ? replicas_end : only + 1;
    REQUIRE(d->sent_full || only == REPLICA_NONE);
    for (uint32_t i = first; i < last; i++) {
        struct digest_item item = digest_item_of(replicas, i);
        if (!d->omits_tombstones) item.fingerprint ^= replicas_version(replicas, i)->tombstone_fingerprint;
        if (is_sent(&d->entries[i], &item)) continue;
        digest_put(out, &item);
        note_sent(&d->entries[i], &item);
        count++;
    }
    d->sent_full = true;
    *ret_count = count;
    return buffer_end(out);
}
