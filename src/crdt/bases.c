/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/bases.h"

#include "base/alloc.h"
#include "crdt/entry.h"
#include "crdt/replicas.h"
#include "crdt/trail.h"

#include <stdlib.h>

_Static_assert(BASE_STEPS_MAX == TRAIL_BOOTS_MAX, "one for each boot");

static bool is_step(const struct replica_base *item)
{
    return item->boot != 0;
}

/* One past the last item that is about the same replica as this one. */
static uint32_t group_end(const struct base_list *list, uint32_t at)
{
    uint32_t end = at + 1;
    while (end < list->count && list->items[end].replica == list->items[at].replica) end++;
    return end;
}

/* What was seen before the step's boot wrote. */
static struct base base_before(const struct replica_base *step)
{
    return (struct base){ step->base.seq - 1, step->base.net };
}

/* What was seen when the step's boot had written, and the one behind it had not. */
static struct base base_after(const struct base_list *list, uint32_t step)
{
    if (step + 1 < group_end(list, step)) return base_before(&list->items[step + 1]);
    while (is_step(&list->items[step])) step--;
    return list->items[step].base;
}

/* ... and of that what the boot wrote itself. */
static struct base base_of_part(const struct base_list *list, uint32_t step)
{
    const struct base after = base_after(list, step);
    return (struct base){ after.seq, after.net - list->items[step].base.net };
}

/* Lists */

enum err base_list_copy(const struct base_list *list, struct base_list *ret_copy)
{
    struct replica_base *items = NULL;
    if (list->count > 0) {
        size_t bytes = list->count * sizeof *items;
        items = mem_alloc(bytes);
        if (!items) return ERR_NOMEM;
        memcpy(items, list->items, bytes);
    }
    *ret_copy = *list;
    ret_copy->items = items;
    return ERR_OK;
}

bool base_list_equal(const struct base_list *a, const struct base_list *b)
{
    if (a->count != b->count) return false;
    for (uint32_t i = 0; i < a->count; i++) {
        const struct replica_base *x = &a->items[i], *y = &b->items[i];
        if (x->replica != y->replica || x->boot != y->boot) return false;
        if (x->base.seq != y->base.seq || x->base.net != y->base.net) return false;
    }
    return true;
}

static int replica_base_compare(const void *a, const void *b)
{
    const struct replica_base *x = a, *y = b;
    if (x->replica != y->replica) return x->replica > y->replica ? 1 : -1;
    if (is_step(x) != is_step(y)) return is_step(x) ? 1 : -1;
    if (x->base.seq != y->base.seq) return x->base.seq > y->base.seq ? 1 : -1;
    return (x->boot > y->boot) - (x->boot < y->boot);
}

void base_list_sort(struct base_list *list)
{
    if (list->count > 1) qsort(list->items, list->count, sizeof *list->items, replica_base_compare);
}

struct replica_base *base_list_find(const struct base_list *list, uint32_t replica)
{
    uint32_t low = 0, high = list->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        const struct replica_base *item = &list->items[middle];
        if (item->replica < replica)
            low = middle + 1;
        else
            high = middle;
    }
    return low < list->count && list->items[low].replica == replica ? &list->items[low] : NULL;
}

/* A share that goes on from before the step, and not by its boot, is of another history. */
static bool is_elsewhere(const struct replica_base *step, uint64_t seq)
{
    return step->part == PART_UNKNOWN ? seq >= step->base.seq : step->part != REPLICA_NONE;
}

struct base base_list_seen(const struct base_list *list, uint32_t replica, uint64_t seq)
{
    const struct replica_base *item = base_list_find(list, replica);
    struct base seen = item ? item->base : (struct base){ 0 };
    if (!list->has_parts) return seen;
    const uint32_t first = item ? (uint32_t)(item - list->items) : 0, end = item ? group_end(list, first) : 0;
    for (uint32_t i = end; i > first + 1; i--) {
        if (is_elsewhere(&list->items[i - 1], seq)) seen = base_before(&list->items[i - 1]);
    }
    if (item && item->part != REPLICA_NONE) seen = (struct base){ 0 }; /* in doubt, also what was before the steps */
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->items[i].part != replica) continue;
        const struct base part = base_of_part(list, i);
        if (part.seq > seen.seq) seen = part;
    }
    return seen;
}

/* Appends one list's items about a replica to another, which has room. */
/* Without items it only counts. */
static void group_put(struct base_list *to, const struct base_list *from, uint32_t at, uint32_t end)
{
    if (to->items) memcpy(to->items + to->count, from->items + at, (end - at) * sizeof *from->items);
    to->count += end - at;
}

/* Of each replica what has seen more of it. */
static void put_most(struct base_list *to, const struct base_list *list, const struct base_list *seen)
{
    uint32_t a = 0, b = 0;
    to->count = 0;
    while (a < list->count || b < seen->count) {
        const struct replica_base *x = a < list->count ? &list->items[a] : NULL;
        const struct replica_base *y = b < seen->count ? &seen->items[b] : NULL;
        const bool has_x = x && (!y || x->replica <= y->replica), has_y = y && (!x || y->replica <= x->replica);
        const bool is_more = has_y && (!has_x || y->base.seq > x->base.seq);
        const uint32_t a_end = has_x ? group_end(list, a) : a, b_end = has_y ? group_end(seen, b) : b;
        if (is_more)
            group_put(to, seen, b, b_end);
        else
            group_put(to, list, a, a_end);
        a = a_end;
        b = b_end;
    }
}

enum err base_list_raise(struct base_list *list, const struct base_list *seen)
{
    struct base_list both = { .has_steps = list->has_steps || seen->has_steps,
                              .has_parts = list->has_parts || seen->has_parts };
    if (seen->count == 0) return ERR_OK;
    put_most(&both, list, seen);
    both.items = mem_alloc(both.count * sizeof *both.items); /* most of a counter's memory may be in these */
    if (!both.items) return ERR_NOMEM;
    put_most(&both, list, seen);
    mem_free(list->items);
    *list = both;
    return ERR_OK;
}

enum err base_list_copy_from(struct base_list *list, const struct base_list *other, uint32_t own)
{
    for (uint32_t at = 0, end; at < other->count; at = end) {
        end = group_end(other, at);
        struct base_list group = { .items = &other->items[at], .count = end - at, .has_steps = end - at > 1 };
        for (uint32_t i = at; i < end; i++) group.has_parts |= other->items[i].part != REPLICA_NONE;
        if (group.items->replica != own && base_list_raise(list, &group) != ERR_OK) return ERR_NOMEM;
    }
    return ERR_OK;
}

/* Gives the memory back as well: steps go from all counters at about the same time. */
static void list_shorten(struct base_list *list, uint32_t count)
{
    if (count == list->count) return;
    list->count = count;
    if (count == 0) {
        mem_free(list->items);
        list->items = NULL;
        return;
    }
    struct replica_base *shorter = mem_resize(list->items, count * sizeof *shorter);
    if (shorter) list->items = shorter; /* else it has room that nobody needs */
}

/* Steps */

struct id128 base_step_id(const struct id128 *replica, uint64_t boot)
{
    struct id128 id = *replica;
    for (unsigned i = 8; i > 0 && ++id.bytes[i - 1] == 0; i--) continue;
    for (unsigned i = 0; i < 8; i++) id.bytes[8 + i] = (uint8_t)(boot >> (8 * i));
    return id;
}

uint64_t base_step_boot(const struct id128 *replica, const struct id128 *id)
{
    uint64_t boot = 0;
    for (unsigned i = 0; i < 8; i++) boot |= (uint64_t)id->bytes[8 + i] << (8 * i);
    const struct id128 expected = base_step_id(replica, boot);
    return id128_equal(&expected, id) ? boot : 0;
}

bool base_list_is_plain(const struct base_list *list, uint32_t at)
{
    return !is_step(&list->items[at]) && group_end(list, at) == at + 1;
}

static bool is_part(uint32_t part)
{
    return part != REPLICA_NONE && part != PART_UNKNOWN && part != PART_ELSEWHERE;
}

/* What says nothing any more gets no replica. */
static void group_settle(struct base_list *list, uint32_t at, uint32_t end)
{
    struct base seen = list->items[at].base;
    uint32_t first = at + 1;
    while (first < end && !is_part(list->items[first].part)) first++;
    for (uint32_t i = end; i > first; i--) {
        struct replica_base *step = &list->items[i - 1];
        const struct base before = base_before(step);
        const uint32_t part = is_part(step->part) ? step->part : REPLICA_NONE;
        *step = (struct replica_base){ .replica = part, .base = { seen.seq, seen.net - before.net } };
        seen = before;
    }
    list->items[at].base = seen;
    if (seen.seq == 0) list->items[at].replica = REPLICA_NONE;
}

void base_list_settle(struct base_list *list)
{
    if (!list->has_parts) return;
    for (uint32_t at = 0, end; at < list->count; at = end) {
        end = group_end(list, at);
        group_settle(list, at, end);
    }
    base_list_sort(list);
    uint32_t kept = 0;
    list->has_steps = list->has_parts = false;
    for (uint32_t i = 0; i < list->count; i++) {
        const struct replica_base item = list->items[i];
        if (item.replica == REPLICA_NONE) continue;
        /* The part may have been seen for itself as well: the higher base comes later. */
        if (kept > 0 && list->items[kept - 1].replica == item.replica && !is_step(&item)) kept--;
        list->items[kept++] = item;
        list->has_steps |= is_step(&item);
        list->has_parts |= item.part != REPLICA_NONE;
    }
    list_shorten(list, kept);
}

/* The boot wrote `to`, and here another one had begun by then. If the boot is known here as well, that one went on from
 * the middle of it. */
static void note_fork(const struct replica_base *step, uint64_t to, struct replicas *replicas)
{
    const struct trail *trail = replicas_trail(replicas, step->replica);
    for (uint32_t i = 1; i < trail->count; i++) {
        const struct boot *next = &trail->boots[i];
        if (next->nonce == 0) continue; /* those that nobody remembers may have been the same one at first */
        if (trail->boots[i - 1].nonce == step->boot && next->start < to)
            replicas_note_fork(replicas, step->replica, next->start);
    }
}

/* REPLICA_NONE: the boot's seqs up to `to` are in the history that is known here. */
static uint32_t step_part(const struct replica_base *step, uint64_t to, struct replicas *replicas,
                          const struct fork *fork)
{
    const bool is_cut = step->replica == fork->replica && to > fork->seq; /* the boot before the fork may go on */
    const uint64_t wrote = trail_nonce_at(replicas_trail(replicas, step->replica), is_cut ? fork->seq : to);
    if (wrote == step->boot) return REPLICA_NONE;
    if (wrote != 0) note_fork(step, to, replicas);
    const struct id128 id = trail_split_id(replicas_id(replicas, step->replica), step->boot);
    const uint32_t part = replicas_find(replicas, &id);
    if (wrote == 0) return part; /* nobody remembers */
    return part != REPLICA_NONE ? part : PART_UNKNOWN;
}

void base_list_read(struct base_list *list, struct replicas *replicas, uint32_t own, const struct fork *fork)
{
    uint32_t kept = 0;
    uint64_t seen = 0;     /* the seq of the base that the steps are about */
    bool has_left = false; /* the boots after one that was split off went with it */
    if (!list->has_steps && !list->has_parts) return;
    list->has_steps = list->has_parts = false;
    for (uint32_t i = 0; i < list->count; i++) {
        struct replica_base item = list->items[i];
        if (is_step(&item)) {
            const bool is_last = i + 1 == list->count || !is_step(&list->items[i + 1]);
            const uint64_t to = is_last ? seen : list->items[i + 1].base.seq - 1;
            item.part = step_part(&item, to, replicas, fork);
            if (has_left && item.part == REPLICA_NONE) item.part = PART_UNKNOWN;
            if (item.part == PART_UNKNOWN && item.replica == own) item.part = PART_ELSEWHERE;
            has_left = item.part != REPLICA_NONE;
            if (!has_left && trail_is_firm_at(replicas_trail(replicas, item.replica), to)) continue;
            list->has_steps = true;
            list->has_parts |= has_left;
        } else {
            seen = item.base.seq;
            has_left = false;
            item.part = REPLICA_NONE;
        }
        list->items[kept++] = item;
    }
    list_shorten(list, kept);
}

bool base_list_doubt(struct base_list *list, uint32_t own, const struct trail *trail, uint64_t durable)
{
    struct replica_base *item = base_list_find(list, own);
    const uint64_t seen = item ? base_list_seen(list, own, durable).seq : 0;
    const bool is_ahead = seen > durable;
    if (seen == 0 || item->part != REPLICA_NONE || (!is_ahead && !trail_is_loose(trail, 0, seen))) return false;
    const uint64_t wrote = trail_nonce_at(trail, seen);
    const uint32_t at = (uint32_t)(item - list->items), end = group_end(list, at);
    for (uint32_t i = at + 1; i < end && !is_ahead; i++) {
        if (list->items[i].boot == wrote) return false;
    }
    item->part = PART_UNKNOWN;
    list->has_parts = true;
    return true;
}

uint32_t base_steps(const struct replica_base *item, const struct trail *trail, const struct entry *versions,
                    uint32_t count, struct replica_base ret_steps[BASE_STEPS_MAX])
{
    struct base after = item->base;
    uint32_t found = 0, at = 0;
    for (uint32_t i = trail->count; i > 0 && trail->boots[i - 1].start >= trail->firm && after.seq > 0; i--) {
        const struct boot *boot = &trail->boots[i - 1];
        if (boot->start >= after.seq) continue; /* it wrote nothing of this */
        if (boot->nonce == 0) break;
        while (at < count && versions[at].seq > boot->start) at++;
        after = at < count ? (struct base){ versions[at].seq, versions[at].net } : (struct base){ 0 };
        ret_steps[found++] = (struct replica_base){ .replica = item->replica,
                                                    .boot = boot->nonce,
                                                    .base = { after.seq + 1, after.net } };
    }
    return found;
}

enum err base_list_add(struct base_list *list, const struct replica_base *items, uint32_t count)
{
    if (count == 0) return ERR_OK;
    struct replica_base *grown = mem_resize(list->items, ((size_t)list->count + count) * sizeof *grown);
    if (!grown) return ERR_NOMEM;
    list->items = grown;
    for (uint32_t i = 0; i < count; i++) {
        grown[list->count++] = items[i];
        list->has_steps |= is_step(&items[i]);
    }
    base_list_sort(list);
    return ERR_OK;
}
