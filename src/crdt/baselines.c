/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/baselines.h"

#include "base/alloc.h"
#include "crdt/block_format.h"
#include "crdt/entry.h"
#include "crdt/incarnations.h"
#include "crdt/replicas.h"

#include <stdlib.h>

_Static_assert(PROVENANCE_ITEMS_MAX == INCARNATIONS_MAX, "one for each incarnation");

static bool is_provenance(const struct replica_baseline *item)
{
    return item->incarnation_id != 0;
}

/* One past the last item for the same replica. */
static uint32_t group_end(const struct baseline_list *list, uint32_t at)
{
    uint32_t end = at + 1;
    while (end < list->count && list->items[end].replica == list->items[at].replica) end++;
    return end;
}

/* The observed version from before the item's incarnation wrote. */
static struct baseline baseline_before(const struct replica_baseline *origin)
{
    return (struct baseline){ origin->baseline.seq - 1, origin->baseline.net };
}

/* The observed version after the item's incarnation wrote, and before the next one did. */
static struct baseline baseline_after(const struct baseline_list *list, uint32_t origin)
{
    if (origin + 1 < group_end(list, origin)) return baseline_before(&list->items[origin + 1]);
    while (is_provenance(&list->items[origin])) origin--;
    return list->items[origin].baseline;
}

/* The same, counting only that incarnation's increments. */
static struct baseline incarnation_baseline(const struct baseline_list *list, uint32_t origin)
{
    const struct baseline after = baseline_after(list, origin);
    return (struct baseline){ after.seq, after.net - list->items[origin].baseline.net };
}

/* Lists */

enum err baseline_list_copy(const struct baseline_list *list, struct baseline_list *ret_copy)
{
    struct replica_baseline *items = NULL;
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

bool baseline_list_equal(const struct baseline_list *a, const struct baseline_list *b)
{
    if (a->count != b->count) return false;
    for (uint32_t i = 0; i < a->count; i++) {
        const struct replica_baseline *x = &a->items[i], *y = &b->items[i];
        if (x->replica != y->replica || x->incarnation_id != y->incarnation_id) return false;
        if (x->baseline.seq != y->baseline.seq || x->baseline.net != y->baseline.net) return false;
    }
    return true;
}

static int replica_baseline_compare(const void *a, const void *b)
{
    const struct replica_baseline *x = a, *y = b;
    if (x->replica != y->replica) return x->replica > y->replica ? 1 : -1;
    if (is_provenance(x) != is_provenance(y)) return is_provenance(x) ? 1 : -1;
    if (x->baseline.seq != y->baseline.seq) return x->baseline.seq > y->baseline.seq ? 1 : -1;
    return (x->incarnation_id > y->incarnation_id) - (x->incarnation_id < y->incarnation_id);
}

void baseline_list_sort(struct baseline_list *list)
{
    if (list->count > 1) qsort(list->items, list->count, sizeof *list->items, replica_baseline_compare);
}

struct replica_baseline *baseline_list_find(const struct baseline_list *list, uint32_t replica)
{
    uint32_t low = 0, high = list->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        const struct replica_baseline *item = &list->items[middle];
        if (item->replica < replica)
            low = middle + 1;
        else
            high = middle;
    }
    return low < list->count && list->items[low].replica == replica ? &list->items[low] : NULL;
}

/* If the incarnation is unknown here although the local entry has reached its seqs, the histories differ. */
static bool is_divergent(const struct replica_baseline *origin, uint64_t seq)
{
    return origin->resolved == RESOLVED_UNKNOWN ? seq >= origin->baseline.seq : origin->resolved != REPLICA_NONE;
}

struct baseline baseline_list_effective(const struct baseline_list *list, uint32_t replica, uint64_t seq)
{
    const struct replica_baseline *item = baseline_list_find(list, replica);
    struct baseline observed = item ? item->baseline : (struct baseline){ 0 };
    if (!list->has_divergent) return observed;
    const uint32_t first = item ? (uint32_t)(item - list->items) : 0, end = item ? group_end(list, first) : 0;
    for (uint32_t i = end; i > first + 1; i--) {
        if (is_divergent(&list->items[i - 1], seq)) observed = baseline_before(&list->items[i - 1]);
    }
    /* an ignored baseline does not apply at all */
    if (item && item->resolved != REPLICA_NONE) observed = (struct baseline){ 0 };
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->items[i].resolved != replica) continue;
        const struct baseline part = incarnation_baseline(list, i);
        if (part.seq > observed.seq) observed = part;
    }
    return observed;
}

/* Appends a range of items to a list that has room. If `to` has no array, it only counts them. */
static void group_put(struct baseline_list *to, const struct baseline_list *from, uint32_t at, uint32_t end)
{
    if (to->items) memcpy(to->items + to->count, from->items + at, (end - at) * sizeof *from->items);
    to->count += end - at;
}

/* For each replica, takes the items of the list with the higher baseline. */
static void put_highest(struct baseline_list *to, const struct baseline_list *list,
                        const struct baseline_list *observed)
{
    uint32_t a = 0, b = 0;
    to->count = 0;
    while (a < list->count || b < observed->count) {
        const struct replica_baseline *x = a < list->count ? &list->items[a] : NULL;
        const struct replica_baseline *y = b < observed->count ? &observed->items[b] : NULL;
        const bool has_x = x && (!y || x->replica <= y->replica), has_y = y && (!x || y->replica <= x->replica);
        const bool is_more = has_y && (!has_x || y->baseline.seq > x->baseline.seq);
        const uint32_t a_end = has_x ? group_end(list, a) : a, b_end = has_y ? group_end(observed, b) : b;
        if (is_more)
            group_put(to, observed, b, b_end);
        else
            group_put(to, list, a, a_end);
        a = a_end;
        b = b_end;
    }
}

enum err baseline_list_raise(struct baseline_list *list, const struct baseline_list *observed)
{
    struct baseline_list both = { .has_provenance = list->has_provenance || observed->has_provenance,
                                  .has_divergent = list->has_divergent || observed->has_divergent };
    if (observed->count == 0) return ERR_OK;
    put_highest(&both, list, observed);
    /* sized exactly, since lists can dominate a counter's memory */
    both.items = mem_alloc(both.count * sizeof *both.items);
    if (!both.items) return ERR_NOMEM;
    put_highest(&both, list, observed);
    mem_free(list->items);
    *list = both;
    return ERR_OK;
}

enum err baseline_list_copy_from(struct baseline_list *list, const struct baseline_list *other, uint32_t own)
{
    for (uint32_t at = 0, end; at < other->count; at = end) {
        end = group_end(other, at);
        struct baseline_list group = { .items = &other->items[at], .count = end - at, .has_provenance = end - at > 1 };
        for (uint32_t i = at; i < end; i++) group.has_divergent |= other->items[i].resolved != REPLICA_NONE;
        if (group.items->replica != own && baseline_list_raise(list, &group) != ERR_OK) return ERR_NOMEM;
    }
    return ERR_OK;
}

/* Also shrinks the allocation, because all counters lose their provenance at about the same time. */
static void list_shorten(struct baseline_list *list, uint32_t count)
{
    if (count == list->count) return;
    list->count = count;
    if (count == 0) {
        mem_free(list->items);
        list->items = NULL;
        return;
    }
    struct replica_baseline *shorter = mem_resize(list->items, count * sizeof *shorter);
    if (shorter) list->items = shorter; /* otherwise it keeps the spare room */
}

/* Whether the provenance item can follow these items: they end with a baseline that it is valid for, and that has no
 * item for the same incarnation. */
static bool provenance_may_follow(const struct replica_baseline *items, uint32_t count,
                                  const struct replica_baseline *origin)
{
    for (uint32_t i = count; i-- > 0 && items[i].replica == origin->replica;) {
        if (items[i].incarnation_id == origin->incarnation_id) return false;
        if (!is_provenance(&items[i])) return provenance_is_valid(origin->baseline, items[i].baseline);
    }
    return false;
}

void baseline_list_normalize(struct baseline_list *list, uint32_t owner)
{
    uint32_t kept = 0;
    baseline_list_sort(list);
    list->has_provenance = list->has_divergent = false;
    for (uint32_t i = 0; i < list->count; i++) {
        const struct replica_baseline item = list->items[i];
        if (item.replica == REPLICA_NONE || item.replica == owner || item.baseline.seq == 0) continue;
        if (is_provenance(&item) && !provenance_may_follow(list->items, kept, &item)) continue;
        /* Of two baselines for one replica, the higher one sorts last, and is kept. */
        if (kept > 0 && list->items[kept - 1].replica == item.replica && !is_provenance(&item)) kept--;
        list->items[kept++] = item;
        list->has_provenance |= is_provenance(&item);
        list->has_divergent |= item.resolved != REPLICA_NONE;
    }
    list_shorten(list, kept);
}

/* Provenance */

struct id128 provenance_item_id(const struct id128 *replica, uint64_t incarnation_id)
{
    struct id128 id = *replica;
    for (unsigned i = 8; i > 0 && ++id.bytes[i - 1] == 0; i--) continue;
    little_endian_store(id.bytes + 8, incarnation_id, 8);
    return id;
}

uint64_t provenance_item_incarnation(const struct id128 *replica, const struct id128 *id)
{
    const uint64_t incarnation_id = little_endian_load(id->bytes + 8, 8);
    const struct id128 expected = provenance_item_id(replica, incarnation_id);
    return id128_equal(&expected, id) ? incarnation_id : 0;
}

bool baseline_list_lacks_provenance(const struct baseline_list *list, uint32_t at)
{
    return !is_provenance(&list->items[at]) && group_end(list, at) == at + 1;
}

static bool is_reassigned(uint32_t resolved)
{
    return resolved != REPLICA_NONE && resolved != RESOLVED_UNKNOWN && resolved != RESOLVED_DIVERGENT;
}

/* Items that become redundant get REPLICA_NONE or seq 0, and the caller removes them. */
static void group_apply_reassignments(struct baseline_list *list, uint32_t at, uint32_t end)
{
    struct baseline observed = list->items[at].baseline;
    uint32_t first = at + 1;
    while (first < end && !is_reassigned(list->items[first].resolved)) first++;
    for (uint32_t i = end; i > first; i--) {
        struct replica_baseline *origin = &list->items[i - 1];
        const struct baseline before = baseline_before(origin);
        const uint32_t reassigned = is_reassigned(origin->resolved) ? origin->resolved : REPLICA_NONE;
        *origin =
            (struct replica_baseline){ .replica = reassigned, .baseline = { observed.seq, observed.net - before.net } };
        observed = before;
    }
    list->items[at].baseline = observed;
}

void baseline_list_apply_reassignments(struct baseline_list *list, uint32_t owner)
{
    if (!list->has_divergent) return;
    for (uint32_t at = 0, end; at < list->count; at = end) {
        end = group_end(list, at);
        group_apply_reassignments(list, at, end);
    }
    baseline_list_normalize(list, owner);
}

/* The item's incarnation wrote seq `to`, which the local history gives to another. If that history has the incarnation
 * too, its successor started from an earlier state of it. */
static void note_divergence(const struct replica_baseline *origin, uint64_t to, struct replicas *replicas)
{
    const struct incarnation_history *history = replicas_history(replicas, origin->replica);
    for (uint32_t i = 1; i < history->count; i++) {
        const struct incarnation *next = &history->incarnations[i];
        if (next->id == 0) continue; /* forgotten incarnations may begin with the same one */
        if (history->incarnations[i - 1].id == origin->incarnation_id && next->start < to)
            replicas_note_divergence(replicas, origin->replica, next->start);
    }
}

/* Returns REPLICA_NONE if the incarnation's writes up to `to` are in the local history. */
static uint32_t resolve_item(const struct replica_baseline *origin, uint64_t to, struct replicas *replicas,
                             const struct divergence *divergence)
{
    /* the incarnation before the divergence may have written more */
    const bool is_truncated = origin->replica == divergence->replica && to > divergence->seq;
    const uint64_t writer =
        incarnations_writer_at(replicas_history(replicas, origin->replica), is_truncated ? divergence->seq : to);
    if (writer == origin->incarnation_id) return REPLICA_NONE;
    if (writer != 0) note_divergence(origin, to, replicas);
    const struct id128 id = incarnations_reassigned_id(replicas_id(replicas, origin->replica), origin->incarnation_id);
    const uint32_t reassigned = replicas_find(replicas, &id);
    if (writer == 0) return reassigned; /* the history has forgotten the writer */
    return reassigned != REPLICA_NONE ? reassigned : RESOLVED_UNKNOWN;
}

void baseline_list_resolve(struct baseline_list *list, struct replicas *replicas, uint32_t own,
                           const struct divergence *divergence)
{
    uint32_t kept = 0;
    uint64_t observed = 0;     /* the seq of the current baseline */
    bool has_diverged = false; /* the successors of a reassigned incarnation are divergent too */
    if (!list->has_provenance && !list->has_divergent) return;
    list->has_provenance = list->has_divergent = false;
    for (uint32_t i = 0; i < list->count; i++) {
        struct replica_baseline item = list->items[i];
        if (is_provenance(&item)) {
            const bool is_last = i + 1 == list->count || !is_provenance(&list->items[i + 1]);
            const uint64_t to = is_last ? observed : list->items[i + 1].baseline.seq - 1;
            item.resolved = resolve_item(&item, to, replicas, divergence);
            if (has_diverged && item.resolved == REPLICA_NONE) item.resolved = RESOLVED_UNKNOWN;
            if (item.resolved == RESOLVED_UNKNOWN && item.replica == own) item.resolved = RESOLVED_DIVERGENT;
            has_diverged = item.resolved != REPLICA_NONE;
            if (!has_diverged && incarnations_are_finalized_at(replicas_history(replicas, item.replica), to)) continue;
            list->has_provenance = true;
            list->has_divergent |= has_diverged;
        } else {
            observed = item.baseline.seq;
            has_diverged = false;
            item.resolved = REPLICA_NONE;
        }
        list->items[kept++] = item;
    }
    list_shorten(list, kept);
}

/* The provenance of an incarnation that was reassigned to the own replica acts as a baseline for it. */
static bool ignore_provenance_ahead(struct baseline_list *list, uint32_t own, uint64_t durable)
{
    bool is_found = false;
    for (uint32_t i = 0; i < list->count && list->has_divergent; i++) {
        if (list->items[i].resolved != own || baseline_after(list, i).seq <= durable) continue;
        list->items[i].resolved = RESOLVED_DIVERGENT;
        is_found = true;
    }
    return is_found;
}

static bool ignore_own_baseline(struct baseline_list *list, uint32_t own, const struct incarnation_history *history,
                                uint64_t durable)
{
    struct replica_baseline *item = baseline_list_find(list, own);
    const uint64_t observed = item ? baseline_list_effective(list, own, durable).seq : 0;
    const bool is_ahead = observed > durable;
    if (observed == 0 || item->resolved != REPLICA_NONE ||
        (!is_ahead && !incarnations_have_provisional(history, 0, observed)))
        return false;
    const uint64_t writer = incarnations_writer_at(history, observed);
    const uint32_t at = (uint32_t)(item - list->items), end = group_end(list, at);
    for (uint32_t i = at + 1; i < end && !is_ahead; i++) {
        if (list->items[i].incarnation_id == writer) return false;
    }
    item->resolved = RESOLVED_UNKNOWN;
    list->has_divergent = true;
    return true;
}

bool baseline_list_ignore_divergent(struct baseline_list *list, uint32_t own, const struct incarnation_history *history,
                                    uint64_t durable)
{
    const bool has_ignored_provenance = ignore_provenance_ahead(list, own, durable);
    return ignore_own_baseline(list, own, history, durable) || has_ignored_provenance;
}

uint32_t baseline_provenance(const struct replica_baseline *item, const struct incarnation_history *history,
                             const struct entry *versions, uint32_t count,
                             struct replica_baseline ret_provenance[PROVENANCE_ITEMS_MAX])
{
    struct baseline after = item->baseline;
    uint32_t found = 0, at = 0;
    for (uint32_t i = history->count;
         i > 0 && history->incarnations[i - 1].start >= history->finalized && after.seq > 0; i--) {
        const struct incarnation *incarnation = &history->incarnations[i - 1];
        if (incarnation->start >= after.seq) continue; /* it wrote none of the observed increments */
        if (incarnation->id == 0) break;
        while (at < count && versions[at].seq > incarnation->start) at++;
        after = at < count ? (struct baseline){ versions[at].seq, versions[at].net } : (struct baseline){ 0 };
        ret_provenance[found++] = (struct replica_baseline){ .replica = item->replica,
                                                             .incarnation_id = incarnation->id,
                                                             .baseline = { after.seq + 1, after.net } };
    }
    return found;
}

enum err baseline_list_add(struct baseline_list *list, const struct replica_baseline *items, uint32_t count)
{
    if (count == 0) return ERR_OK;
    struct replica_baseline *grown = mem_resize(list->items, ((size_t)list->count + count) * sizeof *grown);
    if (!grown) return ERR_NOMEM;
    list->items = grown;
    memcpy(grown + list->count, items, count * sizeof *items);
    list->count += count;
    baseline_list_normalize(list, REPLICA_NONE);
    return ERR_OK;
}
