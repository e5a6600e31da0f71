/* SPDX-License-Identifier: Apache-2.0 */
#include "command/shard_table.h"

#include "base/alloc.h"

/* Reports */

struct shard_report *shard_report_new(struct slot_range slots, uint32_t count)
{
    REQUIRE(count > 0);
    struct shard_report *report = mem_alloc_zero(1, sizeof *report + count * sizeof *report->nodes);
    if (!report) return NULL;
    atomic_init(&report->holders, 1);
    report->slots = slots;
    report->count = count;
    return report;
}

/* One more than the sequence numbers that this node holds, less its own that the member has not acknowledged. Clients
 * such as Lettuce do not read from a replica at offset 0. */
static uint64_t offset_of(const struct view_member *m, uint64_t held)
{
    return 1 + held - lesser(held, m->lag_entries);
}

struct shard_report *shard_report_of_view(struct slot_range slots, const struct view *view)
{
    /* A node that has left the cluster is not in its own ring. */
    const uint32_t count = view->ring_count > 0 ? view->ring_count : 1;
    struct shard_report *report = shard_report_new(slots, count);
    if (!report) return NULL;
    if (view->primary) report->state = routing_confirmed_primary(view) ? PRIMARY_CONFIRMED : PRIMARY_UNCONFIRMED;
    uint64_t held = 0;
    for (uint32_t i = 0; i < view->replicas_count; i++) held += view->replicas[i].known;
    for (uint32_t i = 0; i < count; i++) {
        const struct view_member *m = view->ring_count > 0 ? view->ring[i] : view->self;
        memcpy(report->nodes[i].id, m->node, sizeof m->node);
        report->nodes[i].is_ready = m->status.is_ready || m->is_candidate;
        report->nodes[i].offset = report->nodes[i].is_ready ? offset_of(m, held) : 0;
        if (m == (view->primary ? view->primary : view->self)) report->primary = i;
    }
    return report;
}

const struct shard_report *shard_report_hold(const struct shard_report *report)
{
    atomic_fetch_add_explicit(&((struct shard_report *)report)->holders, 1, memory_order_relaxed);
    return report;
}

void shard_report_drop(const struct shard_report *report)
{
    struct shard_report *mine = (struct shard_report *)report;
    if (mine && atomic_fetch_sub_explicit(&mine->holders, 1, memory_order_acq_rel) == 1) mem_free(mine);
}

/* The table */

void shard_table_free(struct shard_table *table)
{
    if (!table) return;
    for (uint32_t i = 0; i < table->count; i++) {
        shard_report_drop(table->lines[i].listed);
        shard_report_drop(table->lines[i].report);
    }
    mem_free(table->lines);
    mem_free(table);
}

const struct shard_report *shard_table_report(struct shard_table *table, uint32_t line)
{
    spinlock_take(&table->lock);
    const struct shard_report *report = shard_report_hold(table->lines[line].report);
    spinlock_give(&table->lock);
    return report;
}

void shard_table_replace(struct shard_table *table, uint32_t line, const struct shard_report *report)
{
    spinlock_take(&table->lock);
    const struct shard_report *old = table->lines[line].report;
    table->lines[line].report = report;
    spinlock_give(&table->lock);
    shard_report_drop(old);
}

/* A primary other than this node is ready (node/routing.h). */
static enum own_slots own_state_of(const struct view *view, bool is_stepping_down)
{
    if (view->self->status.is_ready) return OWN_SLOTS_SERVED;
    if (view->primary && !view->primary->is_self) return is_stepping_down ? OWN_SLOTS_STEPPING_DOWN : OWN_SLOTS_MOVED;
    const bool lacks_data =
        view->replicas_count == 0 || view->sync_state == SYNC_CONNECTING || view->sync_state == SYNC_LOADING;
    return lacks_data && !view->ready ? OWN_SLOTS_DOWN : OWN_SLOTS_SERVED;
}

void shard_table_observe(struct shard_table *table, const struct view *view, bool is_stepping_down)
{
    const struct shard_report *report = shard_report_of_view(table->own_slots, view);
    if (report) shard_table_replace(table, table->own, report); /* without memory, the next view tries again */
    const enum own_slots state = own_state_of(view, is_stepping_down);
    atomic_store(&table->own_state, state);
    atomic_store(&table->is_down, state == OWN_SLOTS_DOWN);
}

static uint32_t line_of_slot(const struct shard_table *table, uint32_t slot)
{
    uint32_t low = 0, high = table->count - 1;
    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        if (slot > table->lines[middle].slots.last)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Routing */

void key_route_add(struct key_route *route, const struct shard_table *table, struct bytes name)
{
    const uint32_t slot = routing_key_slot(name);
    if (route->spread == SPREAD_NO_KEYS) {
        *route = (struct key_route){ (uint16_t)slot, SPREAD_ONE_SLOT };
    } else if (slot != route->slot && route->spread != SPREAD_SEVERAL_SHARDS) {
        const bool is_same_line = line_of_slot(table, slot) == line_of_slot(table, route->slot);
        route->spread = is_same_line ? SPREAD_ONE_SHARD : SPREAD_SEVERAL_SHARDS;
    }
}

enum route_verdict key_route_verdict(struct key_route route, const struct shard_table *table, enum key_spread widest)
{
    REQUIRE(widest < SPREAD_SEVERAL_SHARDS);
    if (route.spread > widest) return ROUTE_TOO_WIDE;
    return route.spread == SPREAD_NO_KEYS || shard_table_owns(table, route.slot) ? ROUTE_HERE : ROUTE_MOVED;
}

const struct shard_report *key_route_owner(struct key_route route, struct shard_table *table)
{
    return shard_table_report(table, line_of_slot(table, route.slot));
}
