/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/shard_set.h"

#include "base/alloc.h"
#include "cli/nodes.h"
#include "config/spelling.h"
#include "node/routing.h"

#include <inttypes.h>
#include <stdio.h>

static bool read_nodes(struct remote_shard *shard, const json_t *item, const struct endpoint *asked)
{
    const json_t *nodes = json_object_get(item, "nodes");
    bool has_asked = false;
    for (uint32_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        const struct bytes text = bytes_of(json_string_value(node), json_string_length(node));
        struct typed_address address;
        if (text.len == 0 || endpoint_parse(text, &address.endpoint) != ERR_OK ||
            spelling_address(text, 0, &address) != ERR_OK)
            return false;
        const bool is_asked = strcmp(address.endpoint.text, asked->text) == 0;
        if (is_asked || (!has_asked && json_equal(node, json_object_get(item, "primary")))) shard->preferred = i;
        has_asked |= is_asked;
        buffer_bytes(&shard->nodes, text);
        buffer_u8(&shard->nodes, i + 1 < json_array_size(nodes) ? ',' : '\0');
        shard->nodes_count++;
    }
    return shard->nodes_count > 0;
}

static enum err read_shards(struct shard_set *set, const json_t *items, const struct endpoint *asked)
{
    uint32_t next_slot = 0;
    set->items = mem_alloc_zero(json_array_size(items), sizeof *set->items);
    if (!set->items) return ERR_NOMEM;
    while (set->count < json_array_size(items)) {
        const json_t *item = json_array_get(items, set->count), *last = json_object_get(item, "last");
        struct remote_shard *shard = &set->items[set->count++];
        if (json_integer_value(json_object_get(item, "first")) != next_slot || !json_is_integer(last) ||
            json_integer_value(last) < next_slot || json_integer_value(last) >= ROUTING_SLOTS ||
            !read_nodes(shard, item, asked))
            return ERR_INVALID;
        if (shard->nodes.failed) return ERR_NOMEM;
        shard->first = next_slot;
        shard->last = (uint32_t)json_integer_value(last);
        shard->is_own = json_is_true(json_object_get(item, "own"));
        snprintf(shard->range, sizeof shard->range, "%" PRIu16 "-%" PRIu16, (uint16_t)shard->first,
                 (uint16_t)shard->last);
        next_slot = shard->last + 1;
    }
    return next_slot == ROUTING_SLOTS ? ERR_OK : ERR_INVALID;
}

enum err shard_set_read(struct shard_set *set, const json_t *map, const struct endpoint *asked)
{
    const json_t *items = json_object_get(map, "shards");
    REQUIRE(!set->is_known);
    const enum err err = json_array_size(items) > 1 ? read_shards(set, items, asked) : ERR_OK;
    if (err != ERR_OK) shard_set_release(set);
    set->is_known = err == ERR_OK;
    return err;
}

void shard_set_release(struct shard_set *set)
{
    for (size_t i = 0; i < set->count; i++) buffer_release(&set->items[i].nodes);
    mem_free(set->items);
    *set = (struct shard_set){ 0 };
}

size_t shard_count(const struct options *o)
{
    return spans_shards(o) ? o->shards->count : 1;
}

size_t shard_of_key(const struct options *o, struct bytes key)
{
    size_t index = 0;
    if (!spans_shards(o)) return 0;
    for (const uint32_t slot = routing_key_slot(key); o->shards->items[index].last < slot;) index++;
    return index;
}

bool shard_select(const struct options *o, size_t index, struct options *ret_options, struct failure *ret_failure)
{
    struct options selected = *o;
    struct failure last;
    REQUIRE(index < shard_count(o));
    if (spans_shards(o)) {
        struct remote_shard *shard = &o->shards->items[index];
        selected.shard = shard;
        selected.nodes = (const char *)shard->nodes.ptr;
        selected.nodes_count = shard->nodes_count;
        if (!nodes_probe(&selected, &shard->preferred, &last)) {
            *ret_failure = (struct failure){ 0 };
            snprintf(ret_failure->text, sizeof ret_failure->text, "no node of shard %s responds; %.590s", shard->range,
                     last.text);
            return false;
        }
        selected.node = nodes_at(&selected, shard->preferred);
    }
    *ret_options = selected;
    return true;
}
