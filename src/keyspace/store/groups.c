/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/groups.h"

#include "base/alloc.h"

#define OVERLAPS_FIRST_CAP 2u
#define GROUP_COUNT_MAX ((1u << GROUP_COUNT_BITS) - 1)

_Static_assert(GROUP_TYPES <= 8, "a group has 3 bits for the type");

struct overlap {
    struct group **groups; /* NULL: this slot is free */
    uint32_t count;
    uint32_t next_free;
};

struct overlap_table {
    uint32_t cap, used, count, free;
    uint32_t live[GROUP_TYPES]; /* overlaps with a live group */
    struct overlap slots[];     /* an id is an index plus 1 */
};

/* Groups */

static struct group *group_find(const struct groups *g, enum key_type type, generation_id generation)
{
    FOR_EACH_GROUP (g, group) {
        if (group->generation == generation && group->type == type) return group;
    }
    return NULL;
}

/* NULL without memory. */
static struct group *group_allocate(struct groups *g, size_t *heap_bytes)
{
    struct group_node *node = mem_alloc(sizeof *node);
    if (!node) return NULL;
    if (!g->more) g->more = mem_alloc_zero(1, sizeof *g->more);
    if (!g->more) {
        mem_free(node);
        return NULL;
    }
    *heap_bytes += sizeof *node + (g->more->list ? 0 : sizeof *g->more);
    node->next = g->more->list;
    g->more->list = node;
    return &node->group;
}

/* A new one is empty. NULL without memory, or if it cannot count another member. */
static struct group *group_for(struct groups *g, enum key_type type, generation_id generation,
                               struct groups_change *change)
{
    struct group *group = group_find(g, type, generation);
    if (group) return group->members < GROUP_COUNT_MAX && group->overlaps < GROUP_COUNT_MAX ? group : NULL;
    REQUIRE(generation != 0);
    group = g->embedded.generation == 0 ? &g->embedded : group_allocate(g, change->heap_bytes);
    if (!group) return NULL;
    *group = (struct group){ .generation = generation, .type = type, .state = GROUP_LIVE };
    change->needs_evaluation = true;
    return group;
}

static void group_free_if_empty(struct groups *g, struct group *group, struct groups_change *change)
{
    if (group->members > 0 || group->overlaps > 0) return;
    change->needs_evaluation = true;
    if (group == &g->embedded) {
        group->generation = 0;
        return;
    }
    struct group_node **link = &g->more->list;
    while (&(*link)->group != group) link = &(*link)->next;
    *link = (*link)->next;
    *change->heap_bytes -= sizeof(struct group_node);
    mem_free(group);
    if (g->more->list) return;
    REQUIRE(!g->more->overlaps); /* each has at least two groups */
    *change->heap_bytes -= sizeof *g->more;
    mem_free(g->more);
    g->more = NULL;
}

/* Overlaps */

/* NULL if there is none. */
static struct overlap_table *overlaps_of(const struct groups *g)
{
    return g->more ? g->more->overlaps : NULL;
}

static size_t table_bytes_for(uint32_t cap)
{
    return sizeof(struct overlap_table) + cap * sizeof(struct overlap);
}

static bool overlap_has(const struct overlap *o, generation_id generation)
{
    for (uint32_t i = 0; i < o->count; i++) {
        if (o->groups[i]->generation == generation) return true;
    }
    return false;
}

static struct group_summary overlap_summarize(const struct overlap *o)
{
    struct group_summary sum = { GROUP_CURRENT, 0 };
    uint32_t ended = 0;
    for (uint32_t i = 0; i < o->count; i++) {
        const struct group *group = o->groups[i];
        ended += group->state == GROUP_ENDED;
        if (group->state == GROUP_LIVE) sum.state = GROUP_LIVE;
        if (group->state != GROUP_ENDED && group->end_ms > sum.end_ms) sum.end_ms = group->end_ms;
    }
    if (ended > 0) sum.state = ended == o->count ? GROUP_ENDED : GROUP_MIXED;
    return sum;
}

static bool overlap_is_live(const struct overlap *o)
{
    return overlap_summarize(o).state != GROUP_ENDED;
}

static void overlap_release(struct groups *g, const struct overlap *o, struct groups_change *change)
{
    for (uint32_t i = 0; i < o->count; i++) {
        o->groups[i]->overlaps--;
        group_free_if_empty(g, o->groups[i], change);
    }
    mem_free(o->groups);
}

/* `holdings` is their number. False without memory; release *ret_overlap then. */
static bool overlap_build(struct groups *g, enum key_type type, struct contents contents, uint32_t holdings,
                          struct overlap *ret_overlap, struct groups_change *change)
{
    *ret_overlap = (struct overlap){ .groups = mem_alloc(holdings * sizeof(struct group *)) };
    if (!ret_overlap->groups) return false;
    for (struct holding h; contents_next(&contents, &h);) {
        if (overlap_has(ret_overlap, h.generation)) continue;
        struct group *group = group_for(g, type, h.generation, change);
        if (!group) return false;
        group->overlaps++;
        ret_overlap->groups[ret_overlap->count++] = group;
    }
    return true;
}

static bool table_reserve(struct groups *g, size_t *heap_bytes)
{
    const struct overlap_table *old = g->more->overlaps;
    if (old && old->count < old->cap) return true;
    const uint32_t old_cap = old ? old->cap : 0, cap = old ? 2 * old_cap : OVERLAPS_FIRST_CAP;
    struct overlap_table *t = mem_resize(g->more->overlaps, table_bytes_for(cap));
    if (!t) return false;
    if (old_cap == 0) *t = (struct overlap_table){ 0 };
    *heap_bytes += table_bytes_for(cap) - (old_cap > 0 ? table_bytes_for(old_cap) : 0);
    t->cap = cap;
    g->more->overlaps = t;
    return true;
}

/* Returns the id, or 0 without memory. */
static uint32_t overlap_add(struct groups *g, enum key_type type, struct contents contents, uint32_t holdings,
                            struct groups_change *change)
{
    struct overlap o;
    if (!overlap_build(g, type, contents, holdings, &o, change) || !table_reserve(g, change->heap_bytes)) {
        overlap_release(g, &o, change);
        return 0;
    }
    struct overlap_table *t = g->more->overlaps;
    const uint32_t id = t->free > 0 ? t->free : ++t->used;
    if (t->free > 0) t->free = t->slots[id - 1].next_free;
    t->slots[id - 1] = o;
    t->count++;
    t->live[type] += overlap_is_live(&o);
    *change->heap_bytes += o.count * sizeof(struct group *);
    return id;
}

static void overlap_remove(struct groups *g, uint32_t id, struct groups_change *change)
{
    struct overlap_table *t = g->more->overlaps;
    const struct overlap o = t->slots[id - 1];
    t->live[o.groups[0]->type] -= overlap_is_live(&o);
    *change->heap_bytes -= o.count * sizeof(struct group *);
    t->slots[id - 1] = (struct overlap){ .next_free = t->free };
    t->free = id;
    if (--t->count == 0) {
        *change->heap_bytes -= table_bytes_for(t->cap);
        mem_free(t);
        g->more->overlaps = NULL;
    }
    overlap_release(g, &o, change);
}

/* Members */

struct cell_generation groups_enter(struct groups *g, enum key_type type, const struct replicas *replicas,
                                    struct counter_view view, struct groups_change *change)
{
    const struct contents all = contents_of(replicas, view);
    struct contents contents = all;
    struct cell_generation mark = { .kind = HOLDS_NOTHING };
    uint32_t holdings = 0;
    for (struct holding h; contents_next(&contents, &h); holdings++) {
        if (holdings == 0) mark = (struct cell_generation){ HOLDS_ONE, .only = h.generation };
        if (h.generation != mark.only) mark.kind = HOLDS_SEVERAL;
    }
    if (mark.kind == HOLDS_SEVERAL) {
        mark.overlap = overlap_add(g, type, all, holdings, change);
        change->is_out_of_memory |= mark.overlap == 0;
    } else if (mark.kind == HOLDS_ONE) {
        struct group *group = group_for(g, type, mark.only, change);
        if (group) group->members++;
        change->is_out_of_memory |= !group;
    }
    return mark;
}

void groups_leave(struct groups *g, enum key_type type, struct cell_generation mark, struct groups_change *change)
{
    if (mark.kind == HOLDS_SEVERAL) overlap_remove(g, mark.overlap, change);
    if (mark.kind != HOLDS_ONE) return;
    struct group *group = group_find(g, type, mark.only);
    REQUIRE(group && group->members > 0);
    group->members--;
    group_free_if_empty(g, group, change);
}

void groups_release(struct groups *g, size_t *heap_bytes)
{
    struct groups_change change = { .heap_bytes = heap_bytes };
    for (uint32_t id = 1; overlaps_of(g); id++) {
        if (g->more->overlaps->slots[id - 1].groups) overlap_remove(g, id, &change);
    }
    for (struct group *group; (group = groups_first(g));) {
        group->members = 0;
        group_free_if_empty(g, group, &change);
    }
}

/* Evaluating */

static void count_live_overlaps(const struct overlap_table *t, uint32_t ret_live[GROUP_TYPES])
{
    for (uint32_t type = 0; type < GROUP_TYPES; type++) ret_live[type] = 0;
    for (const struct overlap *o = t->slots; o < t->slots + t->used; o++) {
        if (o->groups) ret_live[o->groups[0]->type] += overlap_is_live(o);
    }
}

struct groups_events groups_evaluate(struct groups *g, const struct lifetime *l, const struct survey *survey)
{
    struct groups_events events = { 0 };
    bool changes_overlaps = false;
    FOR_EACH_GROUP (g, group) {
        const bool was_live = group->state != GROUP_ENDED, is_new = was_live && group->end_ms == 0;
        group->end_ms = lifetime_end_ms(l, group->generation);
        const bool is_live = group->end_ms > l->now_ms;
        group->state = is_live ? GROUP_LIVE : GROUP_ENDED;
        if (is_live && survey_allows_write(survey, group->generation, group->end_ms)) group->state = GROUP_CURRENT;
        if (!is_live) group->evaluated_ms = l->wall_ms;
        events.has_ended |= was_live && !is_live;
        events.changes_liveness |= was_live != is_live && !is_new;
        changes_overlaps |= was_live != is_live && group->overlaps > 0;
    }
    if (changes_overlaps) count_live_overlaps(g->more->overlaps, g->more->overlaps->live);
    return events;
}

struct group_summary groups_summarize(const struct groups *g, enum key_type type, struct cell_generation mark)
{
    if (mark.kind == HOLDS_SEVERAL && mark.overlap > 0)
        return overlap_summarize(&g->more->overlaps->slots[mark.overlap - 1]);
    const struct group *group = mark.kind == HOLDS_ONE ? group_find(g, type, mark.only) : NULL;
    return group ? (struct group_summary){ group->state, group->end_ms } : (struct group_summary){ GROUP_NONE, 0 };
}

uint32_t groups_count_live(const struct groups *g, enum key_type type)
{
    uint32_t live = overlaps_of(g) ? g->more->overlaps->live[type] : 0;
    FOR_EACH_GROUP (g, group) {
        if (group->type == type && group->state != GROUP_ENDED) live += group->members;
    }
    return live;
}

/* Invariants */

static bool holds_generation(struct contents contents, generation_id generation)
{
    for (struct holding h; contents_next(&contents, &h);) {
        if (h.generation == generation) return true;
    }
    return false;
}

bool groups_match(const struct groups *g, enum key_type type, struct cell_generation mark,
                  const struct replicas *replicas, struct counter_view view)
{
    struct group *only = mark.kind == HOLDS_ONE ? group_find(g, type, mark.only) : NULL;
    const struct overlap o = mark.kind == HOLDS_SEVERAL ? g->more->overlaps->slots[mark.overlap - 1]
                                                        : (struct overlap){ .groups = &only, .count = only != NULL };
    struct contents contents = contents_of(replicas, view);
    for (uint32_t i = 0; i < o.count; i++) {
        if (!holds_generation(contents, o.groups[i]->generation)) return false;
    }
    for (struct holding h; contents_next(&contents, &h);) {
        if (!overlap_has(&o, h.generation)) return false;
    }
    return true;
}

const char *groups_check(const struct groups *g, uint32_t members)
{
    uint32_t counted = overlaps_of(g) ? g->more->overlaps->count : 0, live[GROUP_TYPES];
    FOR_EACH_GROUP (g, group) {
        if (group->members == 0 && group->overlaps == 0) return "a group is empty";
        counted += group->members;
    }
    if (counted != members) return "a group has the wrong number of members";
    if (!overlaps_of(g)) return NULL;
    count_live_overlaps(g->more->overlaps, live);
    return memcmp(live, g->more->overlaps->live, sizeof live) == 0 ? NULL : "the number of live overlaps is wrong";
}
