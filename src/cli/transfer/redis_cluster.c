/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/redis_cluster.h"

#include <inttypes.h>

#define PREFIX_BYTES_MAX 128
#define PROBE_BYTES_MAX (PREFIX_BYTES_MAX + 2)
#define NO_OWNER 0
#define CANNOT_FIND "cannot find the primaries of the Redis Cluster at %s: "

/* Probes */

static struct bytes probe_key(const struct redis_cluster *c, uint16_t suffix, uint8_t room[PROBE_BYTES_MAX])
{
    memcpy(room, c->prefix.ptr, c->prefix.len);
    room[c->prefix.len] = (uint8_t)(suffix >> 8);
    room[c->prefix.len + 1] = (uint8_t)suffix;
    return bytes_of(room, c->prefix.len + 2);
}

/* The last two bytes of a key can give its CRC-16 any value, and are too few for a hash tag. */
void redis_cluster_init(struct redis_cluster *c, const char *match)
{
    uint8_t room[PROBE_BYTES_MAX];
    const size_t literal = match ? strcspn(match, "*?[\\{") : 0;
    c->map = (struct shard_map){ 0 };
    c->prefix = bytes_of(match ? match : "", literal < PREFIX_BYTES_MAX ? literal : PREFIX_BYTES_MAX);
    for (uint32_t suffix = 0; suffix <= UINT16_MAX; suffix++)
        c->suffixes[routing_key_slot(probe_key(c, (uint16_t)suffix, room))] = (uint16_t)suffix;
}

void redis_cluster_release(struct redis_cluster *c)
{
    shard_map_release(&c->map);
}

static void queue_probes(const struct redis_cluster *c, struct pipeline *p, size_t owner)
{
    uint8_t room[PROBE_BYTES_MAX];
    for (uint32_t slot = 0; slot < ROUTING_SLOTS; slot++) {
        if (c->map.owners[slot] != owner) continue;
        pipeline_key_command(p, "TYPE", 1, probe_key(c, c->suffixes[slot], room));
    }
}

static bool reject_probe(struct pipeline *p, uint32_t slot, const redisReply *reply)
{
    if (redis_reply_is_error(reply, "MOVED ") || redis_reply_is_error(reply, "ASK "))
        return pipeline_fail(p,
                             "slot %" PRIu32 " is moving, or has moved, from %s (%s); import when the Redis Cluster "
                             "has finished resharding or failing over",
                             slot, p->server, reply->str);
    if (redis_reply_is_error(reply, "NOPERM"))
        return pipeline_fail(p,
                             CANNOT_FIND "allow the user CLUSTER SLOTS, or pass --match 'PREFIX*' with a prefix "
                                         "that it may read (%s)",
                             p->server, reply->str);
    return pipeline_reject(p, "TYPE", reply);
}

/* Discovery */

static bool accept_reason(struct pipeline *p, const char *reason)
{
    return !reason || pipeline_fail(p, CANNOT_FIND "%s", p->server, reason);
}

/* Assigns the slots without an owner that the server redirects. */
static bool collect_redirects(struct redis_cluster *c, struct pipeline *p, const struct endpoint *asked)
{
    queue_probes(c, p, NO_OWNER);
    for (uint32_t slot = 0; slot < ROUTING_SLOTS && !p->failed; slot++) {
        if (c->map.owners[slot] != NO_OWNER) continue;
        const redisReply *reply = pipeline_read(p);
        if (redis_reply_is_error(reply, "MOVED "))
            accept_reason(p, shard_map_read_redirect(&c->map, redis_reply_bytes(reply), asked));
        else if (redis_reply_is_error(reply, ""))
            reject_probe(p, slot, reply);
    }
    return !p->failed;
}

/* The seed's address may be a load balancer's, so another primary is asked for the owner of the seed's slots. */
static bool discover_by_probes(struct redis_cluster *c, struct pipeline *p, const struct pipeline_target *seed)
{
    if (!collect_redirects(c, p, seed->server)) return false;
    if (c->map.count == 0) return accept_reason(p, shard_map_assign(&c->map, 0, ROUTING_SLOTS - 1, seed->server));
    if (shard_map_first_gap(&c->map) == ROUTING_SLOTS) return true;
    const struct endpoint address = c->map.primaries[0];
    struct pipeline_target target = *seed;
    struct pipeline other;
    target.server = &address;
    if (!pipeline_open(&other, &target) || !collect_redirects(c, &other, &address))
        pipeline_fail(p, "%s", other.failure.text);
    pipeline_close(&other);
    return !p->failed;
}

bool redis_cluster_discover(struct redis_cluster *c, struct pipeline *p, const struct pipeline_target *seed)
{
    pipeline_command(p, "CLUSTER", 1);
    pipeline_text(p, "SLOTS");
    const redisReply *reply = pipeline_read(p);
    if (!reply) return false;
    const bool ok = redis_reply_is_error(reply, "")
                        ? discover_by_probes(c, p, seed)
                        : accept_reason(p, shard_map_read_slots(&c->map, reply, seed->server));
    const uint32_t gap = shard_map_first_gap(&c->map);
    return ok && (gap == ROUTING_SLOTS || pipeline_fail(p, CANNOT_FIND "slot %" PRIu32 " has none", p->server, gap));
}

enum slots_check redis_cluster_check(const struct redis_cluster *c, struct pipeline *p, size_t primary)
{
    enum slots_check result = SLOTS_KEPT;
    REQUIRE(primary < c->map.count);
    queue_probes(c, p, primary + 1);
    for (uint32_t slot = 0; slot < ROUTING_SLOTS && !p->failed; slot++) {
        if (c->map.owners[slot] != primary + 1) continue;
        const redisReply *reply = pipeline_read(p);
        if (redis_reply_is_error(reply, "NOPERM"))
            result = SLOTS_NOT_CHECKED;
        else if (redis_reply_is_error(reply, ""))
            reject_probe(p, slot, reply);
    }
    return p->failed ? SLOTS_FAILED : result;
}
