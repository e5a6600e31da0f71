/* SPDX-License-Identifier: Apache-2.0 */
#include "node/region_table.h"

#include "node/context.h"
#include "node/peers/region.h"
#include "node/strict/announcer.h"
#include "node/strict/electorate.h"

#include <stdlib.h>

struct region_row {
    struct region region;
    uint64_t renamed_to; /* 0: the name is current */
};

struct vector_row {
    struct id128 id;
    uint64_t seq;
    uint32_t replica;
};

struct region_table {
    atomic_uint_fast64_t own_id;
    atomic_bool has_others;
    uint64_t version; /* of the members and announcements for which the rows were computed */

    struct spinlock lock; /* of the following */
    struct region_row rows[REGIONS_MAX];
    uint32_t rows_count;
    struct vector_row *vector; /* by ID */
    uint32_t vector_count;
};

struct region_table *node_region_table(const struct node *n)
{
    return n->region_table;
}

uint64_t region_id_of_name(const char *name)
{
    return member_name_hash(name);
}

/* --- Regions --- */

uint64_t region_table_own_id(const struct region_table *t)
{
    return t ? atomic_load(&t->own_id) : region_id_of_name("");
}

bool region_table_has_others(const struct region_table *t)
{
    return t && atomic_load(&t->has_others);
}

static struct region_row *find_row(struct region_table *t, uint64_t id)
{
    for (uint32_t i = 0; i < t->rows_count; i++) {
        if (t->rows[i].region.id == id) return &t->rows[i];
    }
    return NULL;
}

/* The bound ends a cycle, which a node can see while a region returns to a former name. */
static uint64_t follow_renames(struct region_table *t, uint64_t id)
{
    const struct region_row *row = find_row(t, id);
    for (uint32_t i = 0; i < t->rows_count && row && row->renamed_to != 0; i++) {
        id = row->renamed_to;
        row = find_row(t, id);
    }
    return id;
}

struct region region_table_find(struct region_table *t, uint64_t id)
{
    if (!t) return (struct region){ id, .state = id == region_table_own_id(t) ? REGION_OWN : REGION_UNKNOWN };
    spinlock_take(&t->lock);
    const struct region_row *row = find_row(t, follow_renames(t, id));
    const struct region region = row ? row->region : (struct region){ .id = id };
    spinlock_give(&t->lock);
    return region;
}

/* Rule (2). 0: the member has neither a seat nor a report, so it cannot have run a strict step. */
static uint64_t region_of_member(const struct node *n, const struct member *m)
{
    const struct peer_link *l = region_link(n, m);
    if (l && l->votes.report.token != 0) return l->votes.report.region;
    const struct configuration *c;
    for (uint32_t i = 0; (c = electorate_configuration(n, i)) != NULL; i++) {
        const uint32_t seat = configuration_is_forward(c) ? SEAT_NONE : configuration_find(c, m->name_hash);
        if (seat != SEAT_NONE && !(c->forced_out >> seat & 1)) return c->region;
    }
    return m->status.region[0] != '\0' ? region_id_of_name(m->status.region) : 0;
}

/* NULL if the table is full. */
static struct region_row *add_row(struct region_table *t, uint64_t id, enum region_state state)
{
    struct region_row *row = find_row(t, id);
    if (!row && t->rows_count < REGIONS_MAX)
        *(row = &t->rows[t->rows_count++]) = (struct region_row){ .region.id = id };
    if (row && row->region.state < state) row->region.state = state;
    return row;
}

static void add_member(struct region_table *t, uint64_t id, enum region_state state, const char *name)
{
    struct region_row *row = add_row(t, follow_renames(t, id), state);
    if (row && region_id_of_name(name) == row->region.id) text_copy(row->region.name, REGION_BYTES, name);
}

static void fill_rows(const struct node *n, struct region_table *t)
{
    const uint64_t own_id = electorate_configuration(n, 0)->region;
    t->rows_count = 0;
    add_member(t, own_id, REGION_OWN, n->status.region);
    const struct configuration *c;
    for (uint32_t i = 1; (c = electorate_configuration(n, i)) != NULL; i++) {
        struct region_row *row = add_row(t, c->region, REGION_EMPTY);
        if (row && configuration_is_forward(c)) row->renamed_to = c->seats[0].name_hash;
    }
    FOR_EACH_MEMBER (n, m) {
        const uint64_t id = member_is_active(m) ? region_of_member(n, m) : 0;
        if (id != 0) add_member(t, id, REGION_OTHER, m->status.region);
    }
    bool has_others = false;
    for (uint32_t i = 0; i < t->rows_count; i++) has_others |= t->rows[i].region.state == REGION_OTHER;
    atomic_store(&t->has_others, has_others);
    atomic_store(&t->own_id, own_id);
}

void region_table_step(struct node *n)
{
    struct region_table *t = n->region_table;
    const uint64_t version = 1 + node_view_version(n) + announcer_version(n);
    if (t->version == version) return;
    t->version = version;
    spinlock_take(&t->lock);
    fill_rows(n, t);
    spinlock_give(&t->lock);
}

/* --- The vector --- */

static int compare_ids(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct id128));
}

static void list_replicas(struct node *n, struct region_table *t)
{
    node_fail(n, mem_extend(&t->vector, &t->vector_count, replicas_count(n->replicas) - 1, sizeof *t->vector));
    for (uint32_t i = 0; i < t->vector_count; i++)
        t->vector[i] = (struct vector_row){ *replicas_id(n->replicas, i + 1), .replica = i + 1 };
    if (t->vector_count > 0) qsort(t->vector, t->vector_count, sizeof *t->vector, compare_ids);
}

void region_table_begin_turn(struct node *n)
{
    struct region_table *t = n->region_table;
    region_table_step(n);
    spinlock_take(&t->lock);
    if (t->vector_count + 1 < replicas_count(n->replicas)) list_replicas(n, t);
    for (struct vector_row *row = t->vector; row && row < t->vector + t->vector_count; row++)
        row->seq = replicas_version(n->replicas, row->replica)->known;
    spinlock_give(&t->lock);
}

static bool take_item(struct reader *r, struct vector_row *ret_item)
{
    if (reader_left(r) == 0) return false;
    ret_item->id = reader_id(r);
    ret_item->seq = reader_varint(r);
    return !r->failed;
}

static void add_item(struct buffer *out, const struct id128 *id, uint64_t seq)
{
    if (seq == 0) return;
    buffer_id(out, id);
    buffer_varint(out, seq);
}

void region_table_write_vector(struct region_table *t, struct bytes earlier, struct buffer *out)
{
    struct reader r = reader_of(earlier);
    struct vector_row item = { 0 };
    bool has_item = take_item(&r, &item);
    spinlock_take(&t->lock);
    for (uint32_t i = 0; i < t->vector_count || has_item;) {
        const int order = !has_item ? -1 : i == t->vector_count ? 1 : compare_ids(&t->vector[i].id, &item.id);
        if (order > 0)
            add_item(out, &item.id, item.seq);
        else
            add_item(out, &t->vector[i].id, greater(t->vector[i].seq, order == 0 ? item.seq : 0));
        i += order <= 0;
        if (order >= 0) has_item = take_item(&r, &item);
    }
    spinlock_give(&t->lock);
}

bool region_table_holds_vector(struct region_table *t, struct bytes vector)
{
    struct reader r = reader_of(vector);
    bool is_held = true;
    spinlock_take(&t->lock);
    for (struct vector_row item; is_held && take_item(&r, &item);) {
        const struct vector_row *row =
            t->vector ? bsearch(&item.id, t->vector, t->vector_count, sizeof *t->vector, compare_ids) : NULL;
        is_held = row && row->seq >= item.seq;
    }
    spinlock_give(&t->lock);
    return is_held && !r.failed;
}

static void init(struct node *n, const struct node_options *options)
{
    atomic_store(&n->region_table->own_id, region_id_of_name(options->region ? options->region : ""));
}

static void release(struct node *n)
{
    mem_free(n->region_table->vector);
}

const struct node_part region_table_part = { .size = sizeof(struct region_table), .init = init, .release = release };
