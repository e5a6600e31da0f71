/* SPDX-License-Identifier: Apache-2.0 */
#include "node/staging.h"

#include "node/context.h"

struct staging {
    struct incoming_list blocks;
    uint32_t requests; /* a bit for each enum record_kind */
    uint64_t urgent_append;
};

void incoming_release(struct incoming_list *list)
{
    for (uint32_t i = 0; i < list->count; i++) shared_drop(list->items[i].bytes);
    mem_free(list->items);
    buffer_release(&list->discards);
    *list = (struct incoming_list){ 0 };
}

const char *incoming_check(const struct node *n, const struct incoming_list *list)
{
    uint64_t bytes = list->discards.len;
    for (uint32_t i = 0; i < list->count; i++) {
        const struct incoming *item = &list->items[i];
        if (item->replica == n->own) return "peer blocks never hold this node's entries";
        bytes += item->bytes->len;
    }
    return bytes == list->bytes ? NULL : "a list of peer blocks has the right size";
}

void staging_add_block(struct node *n, const struct incoming *item)
{
    struct incoming_list *list = &n->staging->blocks;
    struct incoming *items = item->bytes ? node_grow(n, list->items, list->count, &list->cap, sizeof *items) : NULL;
    if (!items) {
        shared_drop(item->bytes);
        n->failed = true;
        return;
    }
    list->items = items;
    items[list->count++] = *item;
    list->bytes += item->bytes->len;
}

void staging_add_discards(struct node *n, struct bytes list)
{
    struct incoming_list *blocks = &n->staging->blocks;
    buffer_bytes(&blocks->discards, list);
    blocks->bytes += list.len;
    node_fail(n, buffer_end(&blocks->discards));
}

void staging_drop_blocks(struct node *n, uint32_t replica)
{
    struct incoming_list *list = &n->staging->blocks;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        struct incoming *item = &list->items[i];
        if (item->replica != replica) {
            list->items[kept++] = *item;
            continue;
        }
        list->bytes -= item->bytes->len;
        shared_drop(item->bytes);
    }
    list->count = kept;
}

const struct incoming_list *staging_blocks(const struct node *n)
{
    return &n->staging->blocks;
}

struct incoming_list staging_take_blocks(struct node *n)
{
    const struct incoming_list blocks = n->staging->blocks;
    n->staging->blocks = (struct incoming_list){ 0 };
    return blocks;
}

void staging_request(struct node *n, enum record_kind kind)
{
    n->staging->requests |= 1u << kind;
}

bool staging_is_requested(const struct node *n, enum record_kind kind)
{
    return n->staging->requests >> kind & 1;
}

bool staging_take_request(struct node *n, enum record_kind kind)
{
    const bool was_requested = staging_is_requested(n, kind);
    n->staging->requests &= ~(1u << kind);
    return was_requested;
}

bool staging_has_requests(const struct node *n)
{
    return n->staging->requests != 0;
}

void staging_expedite(struct node *n, uint64_t append)
{
    if (append > n->staging->urgent_append) n->staging->urgent_append = append;
}

void staging_expedite_blocks(struct node *n)
{
    if (n->config.durability_sync) staging_expedite(n, n->commits.appended + (n->staging->blocks.bytes > 0));
}

uint64_t node_urgent_append(const struct node *n)
{
    return n->staging->urgent_append;
}

static void release(struct node *n)
{
    incoming_release(&n->staging->blocks);
}

const struct node_part staging_part = { .size = sizeof(struct staging), .release = release };
