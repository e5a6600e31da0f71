/* SPDX-License-Identifier: Apache-2.0 */
/* GET /v1/shards: the slot ranges and their nodes, as this node knows them. */
#include "http/exchange.h"

#include "command/shard_table.h"

static void write_report(struct buffer *out, const struct shard_report *report, bool is_own)
{
    buffer_printf(out, "{\"first\":%u,\"last\":%u,\"own\":%s,\"primary\":", report->slots.first, report->slots.last,
                  is_own ? "true" : "false");
    if (report->state == PRIMARY_UNKNOWN)
        buffer_text(out, "null");
    else
        json_write_text(out, bytes_of_text(shard_report_primary(report)));
    buffer_text(out, ",\"nodes\":[");
    for (uint32_t i = 0; i < report->count; i++) {
        if (i > 0) buffer_u8(out, ',');
        json_write_text(out, bytes_of_text(report->nodes[i].id));
    }
    buffer_text(out, "]}");
}

/* Without a table, the cluster is one shard. NULL without memory. */
static const struct shard_report *report_at(const struct service *service, uint32_t line)
{
    if (service->shard_table) return shard_table_report(service->shard_table, line);
    const struct view *view = service->ops->view(service->server);
    const struct shard_report *report = shard_report_of_view(SLOTS_ALL, view);
    view_drop(view);
    return report;
}

void shards_get(struct exchange *x)
{
    const struct shard_table *table = x->service->shard_table;
    struct buffer *body = &x->answer->body;
    buffer_text(body, "{\"shards\":[");
    for (uint32_t i = 0; i < (table ? table->count : 1); i++) {
        const struct shard_report *report = report_at(x->service, i);
        if (!exchange_succeeded(x, report ? ERR_OK : ERR_NOMEM)) return;
        if (i > 0) buffer_u8(body, ',');
        write_report(body, report, !table || i == table->own);
        shard_report_drop(report);
    }
    buffer_text(body, "]}");
}
