/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/topology/role.h"

#include "command/shard_table.h"
#include "resp/handler.h"
#include "resp/topology/address.h"
#include "resp/topology/commands.h"

#include <inttypes.h>

struct replication {
    const struct shard_report *report; /* of this node's shard, for shard_report_drop; NULL without shards */
    const struct shard_node *master;   /* NULL: this node is one */
    uint64_t offset;                   /* this node's */
    uint32_t replicas;                 /* of this node, that are ready */
};

static bool is_ready_replica(const struct shard_report *report, uint32_t at)
{
    return at != report->primary && report->nodes[at].is_ready;
}

static struct replication role_of(const struct service *service)
{
    struct shard_table *table = service->shard_table;
    if (!table) return (struct replication){ 0 };
    const struct shard_report *report = shard_table_report(table, table->own);
    const struct view *view = service->ops->view(service->server);
    struct replication role = { .report = report };
    if (strcmp(shard_report_primary(report), view->node) != 0) role.master = &report->nodes[report->primary];
    for (uint32_t i = 0; i < report->count; i++) {
        if (strcmp(report->nodes[i].id, view->node) == 0) role.offset = report->nodes[i].offset;
        role.replicas += !role.master && is_ready_replica(report, i);
    }
    view_drop(view);
    return role;
}

bool role_is_replica(const struct service *service)
{
    const struct replication role = role_of(service);
    const bool is_replica = role.master != NULL;
    shard_report_drop(role.report);
    return is_replica;
}

void role_write_info(const struct service *service, struct buffer *out)
{
    const struct replication role = role_of(service);
    buffer_printf(out, "role:%s\r\n", role.master ? "slave" : "master");
    if (role.master) {
        const struct redis_address master = redis_address_of(role.master->id);
        buffer_printf(out,
                      "master_host:%s\r\nmaster_port:%u\r\nmaster_link_status:%s\r\nmaster_sync_in_progress:%d\r\n"
                      "slave_repl_offset:%" PRIu64 "\r\nslave_read_only:0\r\n",
                      master.host, master.port, role.offset > 0 ? "up" : "down", status_is_loading(service),
                      role.offset);
    }
    buffer_printf(out, "connected_slaves:%u\r\n", role.replicas);
    for (uint32_t i = 0, listed = 0; listed < role.replicas; i++) {
        if (!is_ready_replica(role.report, i)) continue;
        const struct redis_address replica = redis_address_of(role.report->nodes[i].id);
        buffer_printf(out, "slave%u:ip=%s,port=%u,state=online,offset=%" PRIu64 ",lag=0\r\n", listed++, replica.host,
                      replica.port, role.report->nodes[i].offset);
    }
    buffer_printf(out, "master_failover_state:no-failover\r\nmaster_repl_offset:%" PRIu64 "\r\n", role.offset);
    shard_report_drop(role.report);
}

static void put_replica_role(struct reply *r, const struct replication *role)
{
    const struct redis_address master = redis_address_of(role->master->id);
    reply_array(r, 5);
    reply_bulk_text(r, "slave");
    reply_bulk_text(r, master.host);
    reply_integer(r, master.port);
    reply_bulk_text(r, role->offset > 0 ? "connected" : "sync");
    reply_integer(r, (int64_t)role->offset);
}

static void put_master_role(struct reply *r, const struct replication *role)
{
    reply_array(r, 3);
    reply_bulk_text(r, "master");
    reply_integer(r, (int64_t)role->offset);
    reply_array(r, role->replicas);
    for (uint32_t i = 0; role->replicas > 0 && i < role->report->count; i++) {
        if (!is_ready_replica(role->report, i)) continue;
        const struct redis_address replica = redis_address_of(role->report->nodes[i].id);
        reply_array(r, 3);
        reply_bulk_text(r, replica.host);
        reply_bulk_integer(r, replica.port);
        reply_bulk_integer(r, (int64_t)role->report->nodes[i].offset);
    }
}

void server_role(struct resp_session *s, const struct request *q)
{
    (void)q;
    const struct replication role = role_of(s->service);
    (role.master ? put_replica_role : put_master_role)(&s->reply, &role);
    shard_report_drop(role.report);
}
