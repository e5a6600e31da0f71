/* SPDX-License-Identifier: Apache-2.0 */
#include "node/gc/horizon.h"

#include "node/context.h"

static void horizon_put(const struct node *n, uint32_t replica, struct buffer *body)
{
    const struct replica_version *version = replicas_version(n->replicas, replica);
    const struct id128 *id = replicas_id(n->replicas, replica);
    if (version->gc_horizon > 0) horizon_item_put(body, &(struct horizon_item){ *id, version->gc_horizon });
    if (version_is_partial(version)) horizon_item_put(body, &(struct horizon_item){ *id, 0 });
}

void horizons_send(struct node *n, struct peer_link *l)
{
    struct buffer body = { 0 };
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) horizon_put(n, i, &body);
    node_send_body(n, l, FRAME_HORIZONS, &body);
}

void horizon_publish(struct node *n, uint32_t replica)
{
    staging_request(n, RECORD_VECTOR);
    FOR_EACH_PEER (n, l) {
        struct buffer body = { 0 };
        if (!(l->options & OPTION_GC)) continue;
        horizon_put(n, replica, &body);
        node_send_body(n, l, FRAME_HORIZONS, &body);
    }
}

uint32_t horizon_note(struct node *n, struct peer_link *l, const struct id128 *id, uint64_t gc_horizon)
{
    uint32_t replica = REPLICA_NONE;
    if (gc_horizon > OWN_SEQ_MAX) {
        link_broken(n, l, "GC horizon out of range");
        return REPLICA_NONE;
    }
    enum err err = replicas_intern(n->replicas, id, &replica);
    if (err == ERR_OK) err = digest_note_horizon(&l->digest, replica, gc_horizon);
    n->wake.acks = true; /* the peer may no longer be stale */
    if (err == ERR_NOMEM) n->failed = true;
    if (err != ERR_OK && err != ERR_NOMEM) link_broken(n, l, "GC horizon for an invalid replica");
    return err == ERR_OK && sync_of(n, replica) ? replica : REPLICA_NONE;
}

void horizons_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reader items = reader_of(body);
    struct horizon_item item;
    if (body.len % HORIZON_ITEM_BYTES != 0) {
        link_broken(n, l, "malformed GC horizon");
        return;
    }
    while (horizon_item_next(&items, &item)) {
        if (horizon_note(n, l, &item.replica, item.gc_horizon) == REPLICA_NONE) return;
    }
}

void horizon_inherit(struct node *n, uint32_t replica, uint64_t gc_horizon)
{
    const struct replica_version *version = replicas_version(n->replicas, replica);
    if (gc_horizon <= version->gc_horizon || gc_horizon <= version->complete) return;
    replicas_raise_gc_horizon(n->replicas, replica, gc_horizon);
    horizon_publish(n, replica);
}

static enum err copy_entries(struct node *n, struct bytes block, struct block_writer *writer)
{
    struct block_reader reader;
    struct bytes name;
    struct entry entry, images[BEFORE_IMAGES_MAX];
    enum err err = block_open(&reader, block);
    while (err == ERR_OK && (err = block_next(&reader, n->replicas, &name, &entry)) == ERR_OK) {
        uint32_t count = 0;
        err = block_before_images(&reader, n->replicas, images, &count);
        if (err == ERR_OK && entry.seq > writer->header.from)
            block_put_with_images(writer, n->replicas, name, &entry, images, count);
        extras_free(entry.extras);
        for (uint32_t i = 0; i < count; i++) extras_free(images[i].extras);
    }
    return err == ERR_STALE ? ERR_OK : err;
}

struct shared *horizon_trim_block(struct node *n, struct incoming *item, struct bytes block)
{
    const uint64_t collected = version_collected(replicas_version(n->replicas, item->replica));
    if (item->header.from >= collected) return shared_copy(block);
    struct buffer out = { 0 };
    struct block_writer writer;
    item->header.from = collected;
    item->header.prev_incarnation_id = item->header.incarnation_id;
    block_begin(&writer, &out, &item->header);
    const enum err err = copy_entries(n, block, &writer);
    REQUIRE(collected < item->header.to); /* rule (2): the caller has refused a delta without a rest */
    item->header.count = writer.count;
    block_end(&writer, item->header.to);
    struct shared *trimmed = err == ERR_OK && buffer_end(&out) == ERR_OK ? shared_copy(buffer_view(&out)) : NULL;
    buffer_release(&out);
    return trimmed;
}
