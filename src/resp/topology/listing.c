/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/topology/listing.h"

#include "base/alloc.h"

static uint32_t ring_position(const struct view *view, const struct view_member *m)
{
    uint32_t at = 0;
    while (view->ring[at] != m) at++;
    return at;
}

static enum err list_members(struct slot_listing *l, const struct view *view)
{
    l->nodes = mem_alloc_zero(view->ring_count + 1, sizeof *l->nodes);
    l->ranges = mem_alloc(ROUTING_SLOTS * sizeof *l->ranges);
    if (!l->nodes || !l->ranges) return ERR_NOMEM;
    for (uint32_t i = 0; i < view->ring_count; i++) {
        const struct view_member *m = view->ring[i];
        l->nodes[l->nodes_count++] = (struct listed_node){
            .master = i, .is_self = m->is_self, .is_up = m->is_self || m->status.is_ready, .has_slots = m->is_candidate
        };
        memcpy(l->nodes[i].id, m->node, sizeof m->node);
    }
    const struct view_member *previous = NULL;
    for (uint32_t slot = 0; view->primary && slot < ROUTING_SLOTS; slot++) {
        const struct view_member *owner = routing_slot_owner(view, slot);
        if (owner == previous)
            l->ranges[l->ranges_count - 1].slots.last = slot;
        else
            l->ranges[l->ranges_count++] = (struct listed_range){ { slot, slot }, ring_position(view, owner) };
        previous = owner;
    }
    return ERR_OK;
}

static void add_node(struct slot_listing *l, const struct shard_node *node, uint32_t master, const char *self)
{
    const bool is_self = strcmp(node->id, self) == 0;
    struct listed_node *added = &l->nodes[l->nodes_count];
    *added = (struct listed_node){
        .master = master, .is_self = is_self, .is_up = node->is_ready, .has_slots = master == l->nodes_count
    };
    added->offset = node->offset;
    memcpy(added->id, node->id, sizeof node->id);
    l->nodes_count++;
}

/* An unreachable shard keeps its last master, because many clients refuse a map with a gap. */
static enum err add_report(struct slot_listing *l, const struct shard_report *report, const char *self)
{
    struct listed_node *grown = mem_resize(l->nodes, (l->nodes_count + report->count) * sizeof *grown);
    if (!grown) return ERR_NOMEM;
    l->nodes = grown;
    const uint32_t master = l->nodes_count;
    l->ranges[l->ranges_count++] = (struct listed_range){ report->slots, master };
    add_node(l, &report->nodes[report->primary], master, self);
    for (uint32_t i = 0; i < report->count; i++) {
        if (i != report->primary) add_node(l, &report->nodes[i], master, self);
    }
    return ERR_OK;
}

static enum err list_shard_table(struct slot_listing *l, struct shard_table *table, const struct view *view)
{
    l->ranges = mem_alloc(table->count * sizeof *l->ranges);
    enum err err = l->ranges ? ERR_OK : ERR_NOMEM;
    for (uint32_t i = 0; i < table->count && err == ERR_OK; i++) {
        const struct shard_report *report = shard_table_report(table, i);
        err = add_report(l, report, view->node);
        shard_report_drop(report);
    }
    if (!view->primary) l->ranges_count = 0;
    return err;
}

enum err slot_listing_init(const struct service *service, struct slot_listing *ret_listing)
{
    struct slot_listing l = { 0 };
    const struct view *view = service->ops->view(service->server);
    const enum err err =
        service->shard_table ? list_shard_table(&l, service->shard_table, view) : list_members(&l, view);
    view_drop(view);
    if (err == ERR_OK)
        *ret_listing = l;
    else
        slot_listing_release(&l);
    return err;
}

void slot_listing_release(struct slot_listing *listing)
{
    mem_free(listing->nodes);
    mem_free(listing->ranges);
}
