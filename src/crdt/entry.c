/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/entry.h"

#include "base/alloc.h"
#include "crdt/replicas.h"

#include <stdlib.h>

/* Extras */

void extras_free(struct extras *extras)
{
    if (!extras) return;
    if (extras->bases.items) mem_free(extras->bases.items);
    if (extras->later.items) mem_free(extras->later.items);
    mem_free(extras);
}

size_t extras_bytes(const struct extras *extras)
{
    if (!extras) return 0;
    const size_t bases = (size_t)extras->bases.count + extras->later.count;
    return sizeof *extras + bases * sizeof extras->bases.items[0];
}

enum err extras_copy(const struct extras *extras, struct extras **ret_copy)
{
    if (!extras) {
        *ret_copy = NULL;
        return ERR_OK;
    }
    struct extras *copy = mem_alloc(sizeof *copy);
    if (!copy) return ERR_NOMEM;
    *copy = *extras;
    copy->bases = copy->later = (struct base_list){ 0 };
    enum err err = base_list_copy(&extras->bases, &copy->bases);
    if (err == ERR_OK) err = base_list_copy(&extras->later, &copy->later);
    if (err != ERR_OK) {
        extras_free(copy);
        return err;
    }
    *ret_copy = copy;
    return ERR_OK;
}

static bool assignment_equal(const struct assignment *a, const struct assignment *b)
{
    if (a->stamp.time == 0 && b->stamp.time == 0) return true;
    if (!stamp_equal(a->stamp, b->stamp) || a->has_value != b->has_value) return false;
    return !a->has_value || a->value == b->value;
}

static bool deadline_equal(const struct extras *a, const struct extras *b)
{
    if (a->due.set.time == 0 && b->due.set.time == 0) return true;
    return stamp_equal(a->due.set, b->due.set) && a->due.at_ms == b->due.at_ms && a->fresh == b->fresh &&
           base_list_equal(&a->later, &b->later);
}

bool extras_equal(const struct extras *a, const struct extras *b)
{
    if (!a || !b) return a == b;
    if (a->add_seq != b->add_seq || a->self_base.seq != b->self_base.seq) return false;
    if (a->self_base.seq > 0 && (a->self_base.net != b->self_base.net || a->after != b->after)) return false;
    return assignment_equal(&a->assigned, &b->assigned) && deadline_equal(a, b) &&
           base_list_equal(&a->bases, &b->bases);
}

bool entry_is_bare(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    return x && entry->net == 0 && x->self_base.seq == entry->seq && x->self_base.net == 0 && !x->after &&
           x->assigned.stamp.time == 0 && x->due.set.time == 0 && x->bases.count == 0;
}

/* Algebra */

bool stamp_is_later(const struct replicas *replicas, struct stamp a, struct stamp b)
{
    if (a.time != b.time) return a.time > b.time;
    if (a.replica == b.replica) return false;
    return memcmp(replicas_id(replicas, a.replica), replicas_id(replicas, b.replica), sizeof(struct id128)) > 0;
}

static struct base base_raised(struct base base, const struct base_list *list, const struct share *share)
{
    if (list->count == 0) return base;
    const struct base seen = base_list_seen(list, share->replica, share->entry.seq);
    return seen.seq > base.seq ? seen : base;
}

struct base shares_foreign_base(const struct share *shares, uint32_t count, const struct share *share)
{
    struct base best = { 0 };
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *extras = shares[i].entry.extras;
        if (extras && shares[i].replica != share->replica) best = base_raised(best, &extras->bases, share);
    }
    return best;
}

struct base shares_base(const struct share *shares, uint32_t count, uint32_t which, bool *ret_is_foreign)
{
    const struct extras *extras = shares[which].entry.extras;
    struct base self = extras ? extras->self_base : (struct base){ 0 };
    *ret_is_foreign = false;
    if (count == 1) return self;
    struct base foreign = shares_foreign_base(shares, count, &shares[which]);
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *other = shares[i].entry.extras;
        if (other && other->is_over && i != which) foreign = base_raised(foreign, &other->later, &shares[which]);
    }
    *ret_is_foreign = foreign.seq > 0 && foreign.seq >= self.seq;
    return *ret_is_foreign ? foreign : self;
}

static bool is_over(const struct share *share)
{
    const struct extras *x = share->entry.extras;
    return x && x->is_over && !x->fresh;
}

/* A base without a seq has seen nothing, whatever its net says. */
static int128 entry_part(const struct entry *entry, struct base base)
{
    if (base.seq > entry->seq) return 0;
    return base.seq == 0 ? entry->net : entry->net - base.net;
}

int128 shares_part(const struct share *shares, uint32_t count, uint32_t which)
{
    bool is_foreign;
    /* What was dropped everywhere was made bare at a seq of which others may have seen something else (stale). */
    if (is_over(&shares[which]) || entry_is_bare(&shares[which].entry)) return 0;
    return entry_part(&shares[which].entry, shares_base(shares, count, which, &is_foreign));
}

/* At the same stamp "none" wins: a SET that has ended is gone. Two histories of one replica can have set two
 * values at it: the larger one wins. */
static bool assignment_is_later(const struct replicas *replicas, const struct assignment *a, const struct assignment *b)
{
    if (!stamp_equal(a->stamp, b->stamp)) return stamp_is_later(replicas, a->stamp, b->stamp);
    return !a->has_value || (b->has_value && a->value > b->value);
}

struct assignment shares_assigned(const struct replicas *replicas, const struct share *shares, uint32_t count)
{
    struct assignment best = { 0 };
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *extras = shares[i].entry.extras;
        if (!extras) continue;
        const struct assignment none = { .stamp = extras->due.set };
        if (extras->assigned.stamp.time > 0 && assignment_is_later(replicas, &extras->assigned, &best))
            best = extras->assigned;
        if (extras->is_over && assignment_is_later(replicas, &none, &best)) best = none;
    }
    return best;
}

uint64_t shares_latest_stamp(const struct share *shares, uint32_t count)
{
    uint64_t latest = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *extras = shares[i].entry.extras;
        if (extras && extras->assigned.stamp.time > latest) latest = extras->assigned.stamp.time;
        if (extras && extras->due.set.time > latest) latest = extras->due.set.time;
    }
    return latest;
}

int128 shares_value(const struct replicas *replicas, const struct share *shares, uint32_t count)
{
    struct assignment assigned = shares_assigned(replicas, shares, count);
    int128 value = assigned.has_value ? assigned.value : 0;
    for (uint32_t i = 0; i < count; i++) value += shares_part(shares, count, i);
    return value;
}

bool share_exists(const struct share *shares, uint32_t count, uint32_t which)
{
    if (is_over(&shares[which])) return false;
    const struct entry *entry = &shares[which].entry;
    bool is_foreign;
    struct base base = shares_base(shares, count, which, &is_foreign);
    if (base.seq > 0 && !is_foreign) return entry->extras->after;
    return (entry->extras ? entry->extras->add_seq : entry->seq) > base.seq;
}

bool shares_exist(const struct replicas *replicas, const struct share *shares, uint32_t count)
{
    if (shares_assigned(replicas, shares, count).has_value) return true;
    for (uint32_t i = 0; i < count; i++) {
        if (share_exists(shares, count, i)) return true;
    }
    return false;
}

int64_t value_shown(int128 value)
{
    if (value > INT64_MAX) return INT64_MAX;
    if (value < INT64_MIN) return INT64_MIN;
    return (int64_t)value;
}
