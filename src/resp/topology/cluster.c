/* SPDX-License-Identifier: Apache-2.0 */
/* CLUSTER: every candidate is a master without replicas. */
#include "resp/topology/commands.h"

#include "base/alloc.h"
#include "node/routing.h"
#include "resp/handler.h"
#include "resp/shared.h"
#include "resp/topology/address.h"
#include "resp/topology/redirect.h"

struct slot_range {
    uint32_t first, last;
    const struct view_member *owner;
};

struct slot_map {
    const struct view *view;
    uint32_t count, owners;
    struct slot_range ranges[ROUTING_SLOTS];
};

static void slot_map_fill(struct slot_map *map, const struct view *view)
{
    map->view = view;
    map->count = map->owners = 0;
    for (uint32_t i = 0; i < view->ring_count; i++) map->owners += view->ring[i]->is_candidate;
    for (uint32_t slot = 0; view->primary && slot < ROUTING_SLOTS; slot++) {
        const struct view_member *owner = routing_slot_owner(view, slot);
        if (map->count > 0 && map->ranges[map->count - 1].owner == owner)
            map->ranges[map->count - 1].last = slot;
        else
            map->ranges[map->count++] = (struct slot_range){ slot, slot, owner };
    }
}

static void put_slots(struct reply *r, const struct slot_map *map)
{
    reply_array(r, map->count);
    for (uint32_t i = 0; i < map->count; i++) {
        const struct redis_address address = redis_address_of(map->ranges[i].owner->node);
        reply_array(r, 3);
        reply_integer(r, map->ranges[i].first);
        reply_integer(r, map->ranges[i].last);
        reply_array(r, 4);
        reply_bulk_text(r, address.host);
        reply_integer(r, address.port);
        reply_bulk_text(r, address.id);
        reply_map(r, 0);
    }
}

static void put_shard_node(struct reply *r, const struct view_member *m)
{
    const struct redis_address address = redis_address_of(m->node);
    const char *const texts[] = { "id",         address.id, "ip",     address.host, "endpoint",
                                  address.host, "role",     "master", "health",     "online" };
    const size_t count = sizeof texts / sizeof texts[0];
    reply_map(r, count / 2 + 3);
    for (size_t i = 0; i < count; i++) reply_bulk_text(r, texts[i]);
    reply_pair_integer(r, "port", address.port);
    reply_pair_integer(r, "tls-port", address.port); /* one port serves both */
    reply_pair_integer(r, "replication-offset", 0);
}

static void put_shard(struct reply *r, const struct slot_map *map, const struct view_member *m)
{
    uint64_t ranges = 0;
    for (uint32_t i = 0; i < map->count; i++) ranges += map->ranges[i].owner == m;
    reply_map(r, 2);
    reply_bulk_text(r, "slots");
    reply_array(r, 2 * ranges);
    for (uint32_t i = 0; i < map->count; i++) {
        if (map->ranges[i].owner != m) continue;
        reply_integer(r, map->ranges[i].first);
        reply_integer(r, map->ranges[i].last);
    }
    reply_bulk_text(r, "nodes");
    reply_array(r, 1);
    put_shard_node(r, m);
}

static void put_shards(struct reply *r, const struct slot_map *map)
{
    reply_array(r, map->owners);
    for (uint32_t i = 0; i < map->view->ring_count; i++) {
        if (map->view->ring[i]->is_candidate) put_shard(r, map, map->view->ring[i]);
    }
}

static void put_nodes(struct reply *r, const struct slot_map *map)
{
    struct buffer text = { 0 };
    for (uint32_t i = 0; i < map->view->ring_count; i++) {
        const struct view_member *m = map->view->ring[i];
        const struct redis_address address = redis_address_of(m->node);
        const bool is_up = m->is_self || m->status.is_ready;
        buffer_printf(&text, "%s %s:%u@%u %smaster%s - 0 0 %u %s", address.id, address.host, address.port, address.port,
                      m->is_self ? "myself," : "", is_up ? "" : ",fail", i + 1, is_up ? "connected" : "disconnected");
        for (uint32_t k = 0; k < map->count; k++) {
            if (map->ranges[k].owner == m) buffer_printf(&text, " %u-%u", map->ranges[k].first, map->ranges[k].last);
        }
        buffer_u8(&text, '\n');
    }
    reply_owned(r, &text);
}

/* There are no epochs. Redis's tools expect distinct ones, so a member's is its position in the ring, as in NODES. */
static void put_info(struct reply *r, const struct slot_map *map)
{
    const struct view *view = map->view;
    const uint32_t slots = view->primary ? ROUTING_SLOTS : 0;
    uint32_t position = 0;
    while (view->ring[position] != view->self) position++;
    struct buffer text = { 0 };
    buffer_printf(&text,
                  "cluster_state:%s\r\ncluster_slots_assigned:%u\r\ncluster_slots_ok:%u\r\ncluster_slots_pfail:0\r\n"
                  "cluster_slots_fail:0\r\ncluster_known_nodes:%u\r\ncluster_size:%u\r\ncluster_current_epoch:%u\r\n"
                  "cluster_my_epoch:%u\r\n",
                  view->primary ? "ok" : "fail", slots, slots, view->ring_count, map->owners, view->ring_count,
                  position + 1);
    reply_owned(r, &text);
}

static void reply_with_map(struct resp_session *s, void (*put)(struct reply *r, const struct slot_map *map))
{
    if (!s->service->resp->is_cluster_mode && !s->service->resp->has_slot_map) {
        reply_error(&s->reply, "ERR This instance has cluster support disabled"); /* clients compare this text */
        return;
    }
    struct slot_map *map = mem_alloc(sizeof *map);
    if (!map) {
        reply_errorf(&s->reply, "ERR %s", err_text(ERR_NOMEM));
        return;
    }
    slot_map_fill(map, s->service->ops->view(s->service->server));
    if (map->count > 0 || put == put_info)
        put(&s->reply, map);
    else
        reply_error(&s->reply, "LOADING " NO_CANDIDATE_TEXT); /* clients would cache an empty map */
    view_drop(map->view);
    mem_free(map);
}

void cluster_slots(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_with_map(s, put_slots);
}

void cluster_shards(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_with_map(s, put_shards);
}

void cluster_nodes(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_with_map(s, put_nodes);
}

void cluster_info(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_with_map(s, put_info);
}

void cluster_keyslot(struct resp_session *s, const struct request *q)
{
    reply_integer(&s->reply, routing_key_slot(request_arg(q, 2)));
}

void cluster_myid(struct resp_session *s, const struct request *q)
{
    (void)q;
    const struct view *view = s->service->ops->view(s->service->server);
    const struct redis_address address = redis_address_of(view->node);
    view_drop(view);
    reply_bulk_text(&s->reply, address.id);
}

void quipu_local(struct resp_session *s, const struct request *q)
{
    (void)q;
    s->redirect.is_disabled = true;
    reply_ok(&s->reply);
}

void cluster_readonly(struct resp_session *s, const struct request *q)
{
    (void)q;
    s->redirect.reads_locally = true;
    reply_ok(&s->reply);
}

void cluster_readwrite(struct resp_session *s, const struct request *q)
{
    (void)q;
    s->redirect.reads_locally = false;
    reply_ok(&s->reply);
}
