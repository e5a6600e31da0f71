/* SPDX-License-Identifier: Apache-2.0 */
#include "node/boot_marker.h"

#include "base/little_endian.h"
#include "node/context.h"
#include "node/staging.h"

#define MARKER_TAG "unsynced"
#define MARKER_TAG_BYTES (sizeof MARKER_TAG - 1)

struct boot_marker {
    uint64_t boot_id;
    uint32_t replica; /* the node's own when the marker was requested; REPLICA_NONE: there is no marker */
    uint64_t append;  /* that holds it */
    bool was_found;   /* by recovery, ... */
    uint64_t found_boot_id;
};

void node_set_boot_id(struct node *n, uint64_t boot_id)
{
    REQUIRE(!n->started);
    n->boot_marker->boot_id = boot_id;
}

uint64_t boot_marker_boot_id(const struct node *n)
{
    return n->boot_marker->boot_id;
}

void boot_marker_request(struct node *n)
{
    struct boot_marker *b = n->boot_marker;
    REQUIRE(!n->stopping);
    if (b->replica == n->own) return;
    b->replica = n->own;
    b->append = n->commits.appended + 1;
    staging_request(n, RECORD_MEMBERS);
    staging_expedite(n, b->append);
}

bool boot_marker_is_synced(const struct node *n)
{
    return n->boot_marker->replica == n->own && n->boot_marker->append <= n->commits.synced;
}

void boot_marker_remove(struct node *n)
{
    if (n->boot_marker->replica == REPLICA_NONE) return;
    n->boot_marker->replica = REPLICA_NONE;
    staging_request(n, RECORD_MEMBERS);
}

void boot_marker_write(const struct node *n, struct buffer *members)
{
    struct member_item item = { .node = bytes_of_text(n->name), .epoch = n->epoch };
    memcpy(item.replica.bytes, MARKER_TAG, MARKER_TAG_BYTES);
    little_endian_store(item.replica.bytes + MARKER_TAG_BYTES, n->boot_marker->boot_id, sizeof(uint64_t));
    if (n->boot_marker->replica != REPLICA_NONE) member_put(members, &item);
}

/* The item's name does not matter: the node may have been renamed. */
bool boot_marker_recover(struct node *n, const struct member_item *item)
{
    if (memcmp(item->replica.bytes, MARKER_TAG, MARKER_TAG_BYTES) != 0) return false;
    n->boot_marker->was_found = true;
    n->boot_marker->found_boot_id = little_endian_load(item->replica.bytes + MARKER_TAG_BYTES, sizeof(uint64_t));
    return true;
}

void boot_marker_discard(struct node *n)
{
    n->boot_marker->was_found = false;
}

bool boot_marker_was_found(const struct node *n)
{
    return n->boot_marker->was_found;
}

bool boot_marker_is_stale(const struct node *n)
{
    const struct boot_marker *b = n->boot_marker;
    return b->was_found && (b->boot_id == 0 || b->found_boot_id != b->boot_id);
}

const struct node_part boot_marker_part = { .size = sizeof(struct boot_marker) };
