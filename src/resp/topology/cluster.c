/* SPDX-License-Identifier: Apache-2.0 */
/* CLUSTER, and the connection flags of cluster clients. */
#include "resp/topology/commands.h"

#include "resp/diagnostics/unsupported.h"
#include "resp/handler.h"
#include "resp/shared.h"
#include "resp/topology/address.h"
#include "resp/topology/listing.h"
#include "resp/topology/redirect.h"

#define DISABLED_ERROR "ERR This instance has cluster support disabled" /* clients compare this text */

/* The index after the master's last replica. */
static uint32_t replicas_end(const struct slot_listing *l, uint32_t master)
{
    uint32_t end = master + 1;
    while (end < l->nodes_count && l->nodes[end].master == master) end++;
    return end;
}

static uint32_t count_owners(const struct slot_listing *l)
{
    uint32_t owners = 0;
    for (uint32_t i = 0; i < l->nodes_count; i++) owners += l->nodes[i].has_slots;
    return owners;
}

/* As in Redis, failed replicas are left out. */
static void put_range(struct reply *r, const struct slot_listing *l, const struct listed_range *range)
{
    const uint32_t end = replicas_end(l, range->master);
    uint64_t replicas = 0;
    for (uint32_t i = range->master + 1; i < end; i++) replicas += l->nodes[i].is_up;
    reply_array(r, 3 + replicas);
    reply_integer(r, range->slots.first);
    reply_integer(r, range->slots.last);
    for (uint32_t i = range->master; i < end; i++) {
        if (i != range->master && !l->nodes[i].is_up) continue;
        const struct redis_address address = redis_address_of(l->nodes[i].id);
        reply_array(r, 4);
        reply_bulk_text(r, address.host);
        reply_integer(r, address.port);
        reply_bulk_text(r, address.id);
        reply_map(r, 0);
    }
}

static void put_slots(struct reply *r, const struct slot_listing *l)
{
    reply_array(r, l->ranges_count);
    for (uint32_t i = 0; i < l->ranges_count; i++) put_range(r, l, &l->ranges[i]);
}

static void put_shard_node(struct reply *r, const struct listed_node *node)
{
    const struct redis_address address = redis_address_of(node->id);
    const char *role = node->has_slots ? "master" : "replica", *health = node->is_up ? "online" : "fail";
    const char *const texts[] = { "id",         address.id, "ip", address.host, "endpoint",
                                  address.host, "role",     role, "health",     health };
    const size_t count = sizeof texts / sizeof texts[0];
    reply_map(r, count / 2 + 3);
    for (size_t i = 0; i < count; i++) reply_bulk_text(r, texts[i]);
    reply_pair_integer(r, "port", address.port);
    reply_pair_integer(r, "tls-port", address.port); /* one port serves both */
    reply_pair_integer(r, "replication-offset", (int64_t)node->offset);
}

static void put_shard(struct reply *r, const struct slot_listing *l, uint32_t master)
{
    uint64_t ranges = 0;
    for (uint32_t i = 0; i < l->ranges_count; i++) ranges += l->ranges[i].master == master;
    reply_map(r, 2);
    reply_bulk_text(r, "slots");
    reply_array(r, 2 * ranges);
    for (uint32_t i = 0; i < l->ranges_count; i++) {
        if (l->ranges[i].master != master) continue;
        reply_integer(r, l->ranges[i].slots.first);
        reply_integer(r, l->ranges[i].slots.last);
    }
    const uint32_t end = replicas_end(l, master);
    reply_bulk_text(r, "nodes");
    reply_array(r, end - master);
    for (uint32_t i = master; i < end; i++) put_shard_node(r, &l->nodes[i]);
}

static void put_shards(struct reply *r, const struct slot_listing *l)
{
    reply_array(r, count_owners(l));
    for (uint32_t i = 0; i < l->nodes_count; i++) {
        if (l->nodes[i].has_slots) put_shard(r, l, i);
    }
}

/* There are no epochs. Redis's tools expect distinct ones, so a node's is the position of its master. */
static void put_nodes(struct reply *r, const struct slot_listing *l)
{
    struct buffer text = { 0 };
    for (uint32_t i = 0; i < l->nodes_count; i++) {
        const struct listed_node *node = &l->nodes[i];
        const struct redis_address address = redis_address_of(node->id);
        const struct redis_address master = redis_address_of(l->nodes[node->master].id);
        const bool is_master = node->master == i, is_up = node->is_up || node->is_self;
        buffer_printf(&text, "%s %s:%u@%u %s%s%s %s 0 0 %u %s", address.id, address.host, address.port, address.port,
                      node->is_self ? "myself," : "", is_master ? "master" : "slave", is_up ? "" : ",fail",
                      is_master ? "-" : master.id, node->master + 1, is_up ? "connected" : "disconnected");
        for (uint32_t k = 0; k < l->ranges_count; k++) {
            const struct listed_range *range = &l->ranges[k];
            if (range->master == i) buffer_printf(&text, " %u-%u", range->slots.first, range->slots.last);
        }
        buffer_u8(&text, '\n');
    }
    reply_owned(r, &text);
}

/* The state stays ok while another shard is down, because ioredis would otherwise stop using the rest. */
static void put_info(struct reply *r, const struct slot_listing *l)
{
    const uint32_t assigned = l->ranges_count > 0 ? ROUTING_SLOTS : 0;
    uint32_t failed = 0, epoch = 0;
    for (uint32_t i = 0; i < l->ranges_count; i++) {
        const struct listed_range *range = &l->ranges[i];
        if (!l->nodes[range->master].is_up) failed += range->slots.last - range->slots.first + 1;
    }
    for (uint32_t i = 0; i < l->nodes_count; i++) {
        if (l->nodes[i].is_self) epoch = l->nodes[i].master + 1;
    }
    struct buffer text = { 0 };
    buffer_printf(&text,
                  "cluster_state:%s\r\ncluster_slots_assigned:%u\r\ncluster_slots_ok:%u\r\ncluster_slots_pfail:0\r\n"
                  "cluster_slots_fail:%u\r\ncluster_known_nodes:%u\r\ncluster_size:%u\r\ncluster_current_epoch:%u\r\n"
                  "cluster_my_epoch:%u\r\n",
                  assigned > 0 ? "ok" : "fail", assigned, assigned - failed, failed, l->nodes_count, count_owners(l),
                  l->nodes_count, epoch);
    reply_owned(r, &text);
}

static void reply_with_map(struct resp_session *s, const struct request *q,
                           void (*put)(struct reply *r, const struct slot_listing *l))
{
    struct slot_listing listing;
    if (!redirect_is_cluster(s->service) && !s->service->resp->has_slot_map) {
        if (put != put_info) report_missing_setting(s, q, AUDIT_CLUSTER_CLIENT); /* monitoring tools send INFO */
        reply_error(&s->reply, DISABLED_ERROR);
        return;
    }
    const enum err err = slot_listing_init(s->service, &listing);
    if (err != ERR_OK) {
        reply_errorf(&s->reply, "ERR %s", err_text(err));
        return;
    }
    if (listing.ranges_count > 0 || put == put_info)
        put(&s->reply, &listing);
    else
        reply_error(&s->reply, "LOADING " NO_CANDIDATE_TEXT); /* clients would cache an empty map */
    slot_listing_release(&listing);
}

void cluster_slots(struct resp_session *s, const struct request *q)
{
    reply_with_map(s, q, put_slots);
}

void cluster_shards(struct resp_session *s, const struct request *q)
{
    reply_with_map(s, q, put_shards);
}

void cluster_nodes(struct resp_session *s, const struct request *q)
{
    reply_with_map(s, q, put_nodes);
}

void cluster_info(struct resp_session *s, const struct request *q)
{
    reply_with_map(s, q, put_info);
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
    s->redirect.client = REDIRECT_LOCAL;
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

/* Slots never migrate, so there is no ASK redirect for it to follow. */
void cluster_asking(struct resp_session *s, const struct request *q)
{
    (void)q;
    if (redirect_is_cluster(s->service))
        reply_ok(&s->reply);
    else
        reply_error(&s->reply, DISABLED_ERROR);
}
