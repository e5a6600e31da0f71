/* SPDX-License-Identifier: Apache-2.0 */
#include "node/gc/ownerless.h"

#include "base/alloc.h"
#include "base/little_endian.h"
#include "node/context.h"
#include "node/staging.h"

#include <xxhash.h>

#define TAG "orphan"
#define TAG_BYTES (sizeof TAG - 1)
#define VERSION_BYTES 6u
#define TIME_BYTES 4u
#define TIME_UNIT_MS 60000u
#define RECORDED_MAX 128u

struct dated_replica {
    uint64_t version; /* a hash of its ID and its highest seq */
    uint64_t since_ms;
};

struct ownerless {
    struct buffer dated;   /* struct dated_replica, in the order of the replicas */
    uint64_t view_version; /* of the latest update */
};

static uint64_t version_of(const struct node *n, uint32_t replica)
{
    const uint64_t hash = XXH3_64bits_withSeed(replicas_id(n->replicas, replica), sizeof(struct id128),
                                               replicas_version(n->replicas, replica)->known);
    return hash >> (64 - 8 * VERSION_BYTES);
}

/* The present if the replica is not listed, or a wrong clock has dated it. The search begins at *cursor, so a list is
 * read in linear time. */
static uint64_t find_since_ms(const struct node *n, uint64_t version, size_t *cursor)
{
    const struct dated_replica *items = (const void *)n->ownerless->dated.ptr;
    const size_t count = n->ownerless->dated.len / sizeof *items;
    for (size_t tried = 0; tried < count; tried++) {
        const struct dated_replica *item = &items[(*cursor)++ % count];
        if (item->version == version) return lesser(item->since_ms, n->clock_ms);
    }
    return n->clock_ms;
}

static bool has_entries(const struct node *n, uint32_t replica)
{
    return replicas_version(n->replicas, replica)->fingerprint != 0;
}

static void update(struct node *n)
{
    struct ownerless *o = n->ownerless;
    const uint32_t count = replicas_count(n->replicas);
    bool *is_owned = mem_alloc_zero(count, sizeof *is_owned);
    if (!is_owned) {
        node_fail(n, ERR_NOMEM);
        return;
    }
    is_owned[n->own] = true;
    FOR_EACH_MEMBER (n, m) {
        const uint32_t replica = replicas_find(n->replicas, &m->replica);
        if (replica != REPLICA_NONE && member_is_active(m)) is_owned[replica] = true;
    }
    struct buffer dated = { 0 };
    size_t cursor = 0;
    for (uint32_t i = 1; i < count; i++) {
        if (is_owned[i] || !has_entries(n, i)) continue;
        struct dated_replica item = { .version = version_of(n, i) };
        item.since_ms = find_since_ms(n, item.version, &cursor);
        buffer_bytes(&dated, bytes_of(&item, sizeof item));
    }
    mem_free(is_owned);
    node_fail(n, buffer_end(&dated));
    if (!bytes_equal(buffer_view(&dated), buffer_view(&o->dated))) staging_request(n, RECORD_MEMBERS);
    buffer_release(&o->dated);
    o->dated = dated;
    o->view_version = n->view_version;
}

void ownerless_step(struct node *n)
{
    if (n->ownerless->view_version != n->view_version) update(n);
}

bool ownerless_list(struct node *n, struct buffer *since_ms)
{
    update(n);
    bool has_any = false;
    size_t cursor = 0;
    buffer_clear(since_ms);
    for (uint32_t i = 0; i < replicas_count(n->replicas); i++) {
        const bool is_ownerless = i > 0 && i != n->own && !link_of_owner(n, i);
        const bool is_dated = is_ownerless && has_entries(n, i);
        const uint64_t ms = is_dated ? find_since_ms(n, version_of(n, i), &cursor) : is_ownerless ? n->clock_ms : 0;
        buffer_bytes(since_ms, bytes_of(&ms, sizeof ms));
        has_any |= is_dated;
    }
    node_fail(n, buffer_end(since_ms));
    return has_any && !n->failed;
}

/* --- The journal --- */

/* The times are rounded up, so that a restart does not shorten the retention either. */
void ownerless_put_items(const struct node *n, struct buffer *members)
{
    const struct dated_replica *items = (const void *)n->ownerless->dated.ptr;
    const size_t count = n->ownerless->dated.len / sizeof *items;
    struct member_item item = { .node = bytes_of_text(n->name), .epoch = n->epoch };
    memcpy(item.replica.bytes, TAG, TAG_BYTES);
    for (size_t i = count - lesser(count, RECORDED_MAX); i < count; i++) {
        uint8_t *time = little_endian_store(item.replica.bytes + TAG_BYTES, items[i].version, VERSION_BYTES);
        little_endian_store(time, (items[i].since_ms + TIME_UNIT_MS - 1) / TIME_UNIT_MS, TIME_BYTES);
        member_put(members, &item);
    }
}

/* The item's name does not matter: the node may have been renamed. */
bool ownerless_recover(struct node *n, const struct member_item *item)
{
    const uint8_t *bytes = item->replica.bytes;
    if (memcmp(bytes, TAG, TAG_BYTES) != 0) return false;
    const uint64_t minutes = little_endian_load(bytes + TAG_BYTES + VERSION_BYTES, TIME_BYTES);
    const struct dated_replica dated = { little_endian_load(bytes + TAG_BYTES, VERSION_BYTES),
                                         greater(minutes * TIME_UNIT_MS, 1) };
    buffer_bytes(&n->ownerless->dated, bytes_of(&dated, sizeof dated));
    node_fail(n, buffer_end(&n->ownerless->dated));
    return true;
}

void ownerless_discard(struct node *n)
{
    buffer_clear(&n->ownerless->dated);
}

static void release(struct node *n)
{
    buffer_release(&n->ownerless->dated);
}

const struct node_part ownerless_part = { .size = sizeof(struct ownerless), .release = release };
