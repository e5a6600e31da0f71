/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/oracle/oracle_revival.h"

#include "base/force.h"
#include "keyspace/proposal.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/counter.h"
#include "node/counters.h"
#include "sim/world/world.h"

#include <inttypes.h>
#include <stdio.h>

#define CLEARED_MAX 256u

enum cleared_kind { CLEARED_INCREMENTS, CLEARED_VALUE, CLEARED_GENERATION };

/* Something of one replica that the counter holds, and that does not count. */
struct cleared {
    enum cleared_kind kind;
    uint32_t replica;
    struct baseline base;     /* increments: the baseline of another replica */
    uint64_t value_time;      /* a value: when it was written */
    generation_id generation; /* that has ended */
};

static struct {
    struct sim *sim;
    uint32_t node;
    struct cleared items[CLEARED_MAX];
    uint32_t count, ttl_records;
} before;

static uint64_t value_time(const struct replica_entry *stored)
{
    const struct assignment *a = &stored->entry.extras->assigned;
    return a->created > 0 ? a->created : a->timestamp.time;
}

static uint32_t count_ttl_records(struct counter_view view)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < view.count; i++) {
        const struct extras *x = view.entries[i].entry.extras;
        count += extras_have_ttl(x) && !ttl_is_cancelled(&x->ttls.current);
    }
    return count;
}

static void note(struct cleared cleared)
{
    REQUIRE(before.count < CLEARED_MAX);
    before.items[before.count++] = cleared;
}

static bool holds_value(const struct gc_subject *g, uint32_t which)
{
    struct contents contents = contents_of(g->replicas, g->view);
    for (struct holding h; contents_next(&contents, &h);) {
        if (h.entry_index == which && h.kind == HOLDING_VALUE) return true;
    }
    return false;
}

static void note_cleared(const struct gc_subject *g)
{
    for (uint32_t i = 0; i < g->view.count; i++) {
        const struct replica_entry *stored = &g->view.entries[i];
        bool is_foreign;
        const struct baseline base = entries_baseline(g->view.entries, g->view.count, i, &is_foreign);
        if (is_foreign) note((struct cleared){ CLEARED_INCREMENTS, stored->replica, .base = base });
        if (stored->entry.extras && stored->entry.extras->assigned.has_value && !holds_value(g, i))
            note((struct cleared){ CLEARED_VALUE, stored->replica, .value_time = value_time(stored) });
    }
    before.ttl_records = count_ttl_records(g->view);
    struct contents contents = contents_of(g->replicas, g->view);
    for (struct holding h; before.ttl_records > 0 && contents_next(&contents, &h);) {
        if (!lifetime_is_live(g->lifetime, h.generation))
            note((struct cleared){ CLEARED_GENERATION, g->view.entries[h.entry_index].replica,
                                   .generation = h.generation });
    }
}

/* Returns what has come back in a holding that counts, or NULL. */
static const char *revived(const struct gc_subject *g, const struct holding *h, const struct cleared *c)
{
    const struct replica_entry *stored = &g->view.entries[h->entry_index];
    if (stored->replica != c->replica) return NULL;
    if (c->kind == CLEARED_GENERATION) /* unless a TTL was extended, which is allowed */
        return h->generation == c->generation && count_ttl_records(g->view) < before.ttl_records ? "an expired count"
                                                                                                 : NULL;
    if (h->kind == HOLDING_VALUE)
        return c->kind == CLEARED_VALUE && value_time(stored) == c->value_time ? "a hidden value" : NULL;
    bool is_foreign;
    const struct baseline base = entries_baseline(g->view.entries, g->view.count, h->entry_index, &is_foreign);
    if (c->kind != CLEARED_INCREMENTS || base.seq >= c->base.seq) return NULL;
    return h->seq <= c->base.seq || base.net != c->base.net ? "a deleted increment" : NULL;
}

static void check_counting(const struct gc_subject *g, struct bytes key)
{
    before.sim->tally->checks[CHECK_STAYS_CLEARED]++;
    struct contents contents = contents_of(g->replicas, g->view);
    for (struct holding h; contents_next(&contents, &h);) {
        for (uint32_t i = 0; i < before.count && lifetime_is_live(g->lifetime, h.generation); i++) {
            const char *what = revived(g, &h, &before.items[i]);
            if (what)
                oracle_fail(before.sim, before.node, "STAYS_CLEARED", "%s of replica %u counts again in %.*s", what,
                            before.items[i].replica, (int)key.len, (const char *)key.ptr);
        }
    }
}

static void trace_entries(const struct gc_subject *g, struct bytes key, bool is_done)
{
    printf("n%u at %" PRIu64 " ms, %.*s %s:\n", before.node, before.sim->now_ms, (int)key.len, (const char *)key.ptr,
           is_done ? "after" : "before");
    for (const struct replica_entry *stored = g->view.entries; stored < g->view.entries + g->view.count; stored++) {
        const struct extras *x = stored->entry.extras ? stored->entry.extras : &(struct extras){ 0 };
        printf("  replica %u: seq %" PRIu64 ", %u baselines, reset at %" PRIu64 ", value %d created at %" PRIu64 "\n",
               stored->replica, stored->entry.seq, x->baselines.count, x->assigned.timestamp.time,
               x->assigned.has_value, x->assigned.created);
    }
}

static void observe(struct stripe *s, uint32_t number, bool is_done)
{
    if (!is_done) before.count = 0;
    if (number == 0 || (is_done && before.count == 0)) return;
    const struct cell *c = stripe_cell(s, number);
    if (cell_is_free(c) || (!is_done && (cell_is_inline(c) || cell_is_sum(c)))) return;
    struct gc_room room;
    const struct gc_subject subject = stripe_gc_subject(s, number, keyspace_view(s->keyspace, s), NULL, &room);
    struct name_buffer name;
    if (subject.role != GC_HOLDS_DATA) return;
    const struct bytes key = name_decode(cell_name(s, c, &name)).key;
    if (!is_done) note_cleared(&subject);
    if (before.count > 0 && before.sim->tally->prints_trace) trace_entries(&subject, key, is_done);
    if (is_done) check_counting(&subject, key);
}

/* GC keeps nothing lasting for a removed member, and nothing for an old, cloned or corrupt disk. */
void oracle_revival_begin(struct sim *s, uint32_t node)
{
    if (s->has_removed_member || s->disks_old > 0 || s->disks_copied > 0 || s->corruptions > 0) return;
    if (keyspace_writes_refused(node_keyspace(sim_node(s, node))) != ERR_OK) return; /* it cannot copy a reset */
    /* It copies resets when the proposal ends, and no client reads before that. */
    if (keyspace_is_proposing(node_keyspace(sim_node(s, node)))) return;
    before.sim = s;
    before.node = node;
    force_observes = observe;
}

void oracle_revival_end(void)
{
    force_observes = NULL;
}
