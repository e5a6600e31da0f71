/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/shard_map.h"

#include "base/alloc.h"

#include <inttypes.h>
#include <stdio.h>

#define MOVED "MOVED "
#define MALFORMED "the reply is malformed"
#define BAD_ADDRESS "a primary announces no valid address"

static bool make_endpoint(struct bytes host, int64_t port, const struct endpoint *asked, struct endpoint *ret_endpoint)
{
    char text[ADDRESS_BYTES_MAX + 24];
    if (host.len == 0) host = bytes_of_text(asked->host);
    if (host.len >= ADDRESS_BYTES_MAX || memchr(host.ptr, '\0', host.len)) return false;
    const bool needs_brackets = host.ptr[0] != '[' && memchr(host.ptr, ':', host.len);
    snprintf(text, sizeof text, needs_brackets ? "[%.*s]:%" PRId64 : "%.*s:%" PRId64, (int)host.len, host.ptr, port);
    return endpoint_parse(bytes_of_text(text), ret_endpoint) == ERR_OK;
}

const char *shard_map_assign(struct shard_map *map, int64_t first, int64_t last, const struct endpoint *primary)
{
    size_t at = 0;
    if (first < 0 || first > last || last >= ROUTING_SLOTS) return MALFORMED;
    for (int64_t slot = first; slot <= last; slot++)
        if (map->owners[slot] > 0) return "a slot is listed twice";
    while (at < map->count && strcmp(map->primaries[at].text, primary->text) != 0) at++;
    if (at == map->count) {
        struct endpoint *grown = mem_resize(map->primaries, (at + 1) * sizeof *grown);
        if (!grown) return err_text(ERR_NOMEM);
        map->primaries = grown;
        map->primaries[map->count++] = *primary;
    }
    for (int64_t slot = first; slot <= last; slot++) map->owners[slot] = (uint16_t)(at + 1);
    return NULL;
}

static bool is_array(const redisReply *reply, size_t elements_min)
{
    return reply->type == REDIS_REPLY_ARRAY && reply->elements >= elements_min;
}

/* [first slot, last slot, [host, port, ...], replicas...] */
static const char *read_range(struct shard_map *map, const redisReply *range, const struct endpoint *asked)
{
    struct endpoint primary;
    if (!is_array(range, 3) || !is_array(range->element[2], 2)) return MALFORMED;
    const redisReply *first = range->element[0], *last = range->element[1];
    const redisReply *host = range->element[2]->element[0], *port = range->element[2]->element[1];
    if (first->type != REDIS_REPLY_INTEGER || last->type != REDIS_REPLY_INTEGER || port->type != REDIS_REPLY_INTEGER ||
        (host->type != REDIS_REPLY_STRING && host->type != REDIS_REPLY_NIL))
        return MALFORMED;
    if (!make_endpoint(bytes_of(host->str, host->len), port->integer, asked, &primary)) return BAD_ADDRESS;
    return shard_map_assign(map, first->integer, last->integer, &primary);
}

const char *shard_map_read_slots(struct shard_map *map, const redisReply *cluster_slots, const struct endpoint *asked)
{
    const char *reason = is_array(cluster_slots, 0) ? NULL : MALFORMED;
    for (size_t i = 0; !reason && i < cluster_slots->elements; i++)
        reason = read_range(map, cluster_slots->element[i], asked);
    return reason;
}

static struct bytes between(const uint8_t *begin, const uint8_t *end)
{
    return bytes_of(begin, (size_t)(end - begin));
}

const char *shard_map_read_redirect(struct shard_map *map, struct bytes error, const struct endpoint *asked)
{
    struct endpoint primary;
    int64_t slot, port;
    if (!bytes_starts_with(error, MOVED)) return MALFORMED;
    const uint8_t *begin = error.ptr + strlen(MOVED), *end = error.ptr + error.len;
    const uint8_t *space = memchr(begin, ' ', (size_t)(end - begin));
    const uint8_t *colon = space ? memrchr(space, ':', (size_t)(end - space)) : NULL;
    if (!colon || bytes_to_int64(between(begin, space), &slot) != ERR_OK ||
        bytes_to_int64(between(colon + 1, end), &port) != ERR_OK)
        return MALFORMED;
    if (!make_endpoint(between(space + 1, colon), port, asked, &primary)) return BAD_ADDRESS;
    return shard_map_assign(map, slot, slot, &primary);
}

uint32_t shard_map_first_gap(const struct shard_map *map)
{
    uint32_t slot = 0;
    while (slot < ROUTING_SLOTS && map->owners[slot] > 0) slot++;
    return slot;
}

void shard_map_release(struct shard_map *map)
{
    mem_free(map->primaries);
    *map = (struct shard_map){ 0 };
}
