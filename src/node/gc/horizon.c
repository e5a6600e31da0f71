/* SPDX-License-Identifier: Apache-2.0 */
#include "node/gc/horizon.h"

#include "node/context.h"

static void horizon_put(const struct node *n, uint32_t replica, struct buffer *body)
{
    const struct replica_version *known = replicas_version(n->replicas, replica);
    const struct id128 *id = replicas_id(n->replicas, replica);
    if (known->gc_horizon > 0) floor_put(body, &(struct floor_item){ *id, known->gc_horizon });
    if (version_is_partial(known)) floor_put(body, &(struct floor_item){ *id, 0 });
}

void horizons_send(struct node *n, struct peer_link *l)
{
    struct buffer body = { 0 };
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) horizon_put(n, i, &body);
    node_send_body(n, l, FRAME_FLOORS, &body);
}

void horizon_publish(struct node *n, uint32_t replica)
{
    staging_request(n, RECORD_VECTOR);
    FOR_EACH_PEER (n, l) {
        struct buffer body = { 0 };
        if (!(l->options & OPTION_TIDY)) continue;
        horizon_put(n, replica, &body);
        node_send_body(n, l, FRAME_FLOORS, &body);
    }
}

uint32_t horizon_note(struct node *n, struct peer_link *l, const struct id128 *id, uint64_t floor)
{
    uint32_t replica = REPLICA_NONE;
    if (floor > OWN_SEQ_MAX) {
        link_broken(n, l, "GC horizon out of range");
        return REPLICA_NONE;
    }
    enum err err = replicas_intern(n->replicas, id, &replica);
    if (err == ERR_OK) err = digest_note_floor(&l->digest, replica, floor);
    n->wake.acks = true; /* the peer may no longer be stale */
    if (err == ERR_NOMEM) n->failed = true;
    if (err != ERR_OK && err != ERR_NOMEM) link_broken(n, l, "GC horizon for an invalid replica");
    return err == ERR_OK && sync_of(n, replica) ? replica : REPLICA_NONE;
}

void horizons_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reader items;
    struct floor_item item;
    if (floors_read(body, &items) != ERR_OK) {
        link_broken(n, l, "malformed GC horizon");
        return;
    }
    while (floor_next(&items, &item)) {
        if (horizon_note(n, l, &item.replica, item.floor) == REPLICA_NONE) return;
    }
}

void horizon_inherit(struct node *n, uint32_t replica, uint64_t floor)
{
    const struct replica_version *known = replicas_version(n->replicas, replica);
    if (floor <= known->gc_horizon || floor <= known->complete) return;
    replicas_raise_gc_horizon(n->replicas, replica, floor);
    horizon_publish(n, replica);
}

static enum err copy_entries(struct node *n, struct bytes block, struct block_writer *writer)
{
    struct block_reader reader;
    struct bytes name;
    struct entry entry, older[BEFORE_IMAGES_MAX];
    enum err err = block_open(&reader, block);
    while (err == ERR_OK && (err = block_next(&reader, n->replicas, &name, &entry)) == ERR_OK) {
        uint32_t count = 0;
        err = block_before_images(&reader, n->replicas, older, &count);
        if (err == ERR_OK && entry.seq > writer->header.from)
            block_put_with_images(writer, n->replicas, name, &entry, older, count);
        extras_free(entry.extras);
        for (uint32_t i = 0; i < count; i++) extras_free(older[i].extras);
    }
    return err == ERR_STALE ? ERR_OK : err;
}

struct shared *horizon_trim_block(struct node *n, struct incoming *item, struct bytes block)
{
    const uint64_t collected = version_collected(replicas_version(n->replicas, item->replica));
    if (item->head.from >= collected) return shared_copy(block);
    struct buffer out = { 0 };
    struct block_writer writer;
    item->head.from = collected;
    item->head.prev_incarnation_id = item->head.incarnation_id;
    block_begin(&writer, &out, &item->head);
    const enum err err = copy_entries(n, block, &writer);
    item->head.count = writer.count;
    block_end(&writer, item->head.to);
    struct shared *trimmed = err == ERR_OK && buffer_end(&out) == ERR_OK ? shared_copy(buffer_view(&out)) : NULL;
    buffer_release(&out);
    return trimmed;
}
