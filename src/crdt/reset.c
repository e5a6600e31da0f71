/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/reset.h"

#include "base/alloc.h"
#include "crdt/replicas.h"

enum err entry_add(struct entry *own, uint64_t seq_open, int128 delta)
{
    REQUIRE(seq_open >= own->seq);
    int128 net = own->net + delta;
    if (net > NET_MAX || net < -NET_MAX) return ERR_RANGE;
    own->net = net;
    own->seq = seq_open;
    if (own->extras) {
        own->extras->add_seq = seq_open;
        own->extras->after = own->extras->self_base.seq > 0;
    }
    return ERR_OK;
}

/* The extras that own is about to have, as a copy of its own: a change can fail until the last moment. */
static enum err extras_begin(const struct entry *own, struct extras **ret_extras)
{
    struct extras *extras = NULL;
    if (!own->extras) {
        extras = mem_alloc_zero(1, sizeof *extras);
        if (!extras) return ERR_NOMEM;
        extras->add_seq = own->seq;
    } else if (extras_copy(own->extras, &extras) != ERR_OK) {
        return ERR_NOMEM;
    }
    base_list_settle(&extras->bases);
    base_list_settle(&extras->later);
    *ret_extras = extras;
    return ERR_OK;
}

/* For a change that cannot fail after this, and so needs no copy. */
static enum err extras_begin_in_place(const struct entry *own, struct extras **ret_extras)
{
    if (!own->extras) return extras_begin(own, ret_extras);
    base_list_settle(&own->extras->bases);
    base_list_settle(&own->extras->later);
    *ret_extras = own->extras;
    return ERR_OK;
}

static void extras_finish(struct entry *own, uint64_t seq_open, struct extras *extras)
{
    if (own->extras != extras) extras_free(own->extras);
    own->extras = extras;
    own->seq = seq_open;
}

/* Raises the bases to what others hold now, keeping those for shares that are not among them. */
static enum err bases_observe(struct base_list *bases, const struct share *others, uint32_t count)
{
    struct base_list seen = { .items = mem_alloc(count * sizeof *seen.items) };
    if (!seen.items) return ERR_NOMEM;
    for (uint32_t i = 0; i < count; i++) {
        const struct entry *entry = &others[i].entry;
        if (entry->seq == 0) continue;
        seen.items[seen.count++] =
            (struct replica_base){ .replica = others[i].replica, .base = { entry->seq, entry->net } };
    }
    base_list_sort(&seen);
    enum err err = base_list_raise(bases, &seen);
    mem_free(seen.items);
    return err;
}

/* extras are to become own's. */
static void own_reset(struct entry *own, uint64_t seq_open, struct extras *extras, const struct assignment *assigned)
{
    mem_free(extras->later.items);
    extras->later = (struct base_list){ 0 };
    extras->self_base = (struct base){ seq_open, own->net };
    extras->after = false;
    extras->assigned = *assigned;
    extras_finish(own, seq_open, extras);
}

enum err entry_observe_reset(struct entry *own, uint64_t seq_open, const struct share *others, uint32_t count,
                             const struct assignment *assigned)
{
    REQUIRE(seq_open >= own->seq);
    struct extras *extras = NULL;
    enum err err = count == 0 ? extras_begin_in_place(own, &extras) : extras_begin(own, &extras);
    if (err == ERR_OK && count > 0) err = bases_observe(&extras->bases, others, count);
    if (err != ERR_OK) {
        extras_free(extras);
        return err;
    }
    own_reset(own, seq_open, extras, assigned);
    return ERR_OK;
}

enum err entry_observe(struct entry *own, uint64_t seq_open, const struct base_list *seen,
                       const struct assignment *assigned)
{
    REQUIRE(seq_open >= own->seq);
    struct extras *extras = NULL;
    struct base_list here = { 0 };
    enum err err = extras_begin(own, &extras);
    if (err == ERR_OK) err = base_list_copy(seen, &here);
    base_list_settle(&here);
    if (err == ERR_OK) err = base_list_raise(&extras->bases, &here);
    mem_free(here.items);
    if (err != ERR_OK) {
        extras_free(extras);
        return err;
    }
    own_reset(own, seq_open, extras, assigned);
    return ERR_OK;
}

enum err entry_conclude(struct entry *own, uint64_t seq_open, const struct assignment *assigned)
{
    REQUIRE(seq_open >= own->seq);
    struct extras *extras = NULL;
    enum err err = extras_begin(own, &extras);
    if (err == ERR_OK) err = base_list_raise(&extras->bases, &extras->later);
    if (err != ERR_OK) {
        extras_free(extras);
        return err;
    }
    mem_free(extras->later.items);
    extras->later = (struct base_list){ 0 };
    extras->assigned = *assigned;
    extras_finish(own, seq_open, extras);
    return ERR_OK;
}

enum err entry_set_due(struct entry *own, uint64_t seq_open, const struct deadline *due, struct base_list *later)
{
    REQUIRE(seq_open >= own->seq);
    struct extras *extras = NULL;
    enum err err = extras_begin_in_place(own, &extras);
    if (err != ERR_OK) return err;
    mem_free(extras->later.items);
    extras->later = later ? *later : (struct base_list){ 0 };
    extras->due = due ? *due : (struct deadline){ 0 };
    extras->fresh = false;
    extras_finish(own, seq_open, extras);
    return ERR_OK;
}

bool share_is_former(const struct replicas *replicas, const struct share *share)
{
    return share->entry.seq > 0 && share->entry.seq <= replicas_former_to(replicas, share->replica);
}

enum err shares_drain(const struct replicas *replicas, struct share *shares, uint32_t count, uint64_t seq_open,
                      int64_t *ret_amount)
{
    struct entry *own = &shares[count - 1].entry;
    REQUIRE(seq_open >= own->seq);
    int128 total = shares_part(shares, count, count - 1);
    struct extras *extras = NULL;
    enum err err = extras_begin(own, &extras);
    for (uint32_t i = 0; i + 1 < count && err == ERR_OK; i++) {
        if (!share_is_former(replicas, &shares[i])) continue;
        total += shares_part(shares, count, i);
        err = bases_observe(&extras->bases, &shares[i], 1);
    }
    if (err != ERR_OK) {
        extras_free(extras);
        return err;
    }
    *ret_amount = value_shown(total);
    const int128 rest = total - *ret_amount;
    extras->self_base = (struct base){ seq_open, own->net - rest };
    extras->after = rest != 0;
    extras_finish(own, seq_open, extras);
    return ERR_OK;
}

enum err entry_renew(struct entry *own, uint64_t seq_open, bool is_nothing)
{
    REQUIRE(seq_open >= own->seq);
    struct extras *extras = NULL;
    enum err err = extras_begin(own, &extras);
    if (err != ERR_OK) return err;
    if (is_nothing) {
        own->net = 0;
        extras->self_base = (struct base){ .seq = seq_open };
        extras->after = false;
    }
    extras_finish(own, seq_open, extras);
    return ERR_OK;
}

bool entry_covers(const struct entry *own, struct base base)
{
    if (!own->extras || own->extras->self_base.seq < base.seq) return false;
    if (own->extras->self_base.seq > base.seq) return true;
    return own->extras->self_base.net == base.net && own->extras->after == (own->extras->add_seq > base.seq);
}

enum err entry_take_over(struct entry *own, uint64_t seq_open, uint32_t own_replica, const struct share *others,
                         uint32_t count, bool *ret_changed)
{
    REQUIRE(seq_open >= own->seq);
    struct base base = shares_foreign_base(others, count, &(struct share){ own_replica, *own });
    /* Nobody can have seen seq_open or more of this owner. */
    bool is_news = base.seq > 0 && base.seq < seq_open && !entry_covers(own, base);
    if (is_news) {
        struct extras *extras = NULL;
        enum err err = extras_begin(own, &extras);
        if (err != ERR_OK) return err;
        extras->self_base = base;
        extras->after = extras->add_seq > base.seq;
        extras_finish(own, seq_open, extras);
    }
    *ret_changed = is_news;
    return ERR_OK;
}

static bool says_nothing(const struct extras *x, uint64_t seq)
{
    return x->add_seq == seq && x->self_base.seq == 0 && x->assigned.stamp.time == 0 && x->due.set.time == 0 &&
           x->bases.count == 0;
}

void entry_seal(struct entry *own, uint64_t seq_open, uint64_t seq)
{
    REQUIRE(own->seq == seq_open);
    REQUIRE(seq >= seq_open);
    own->seq = seq;
    if (!own->extras) return;
    if (own->extras->add_seq == seq_open) own->extras->add_seq = seq;
    if (own->extras->self_base.seq == seq_open) own->extras->self_base.seq = seq;
    if (!says_nothing(own->extras, seq)) return;
    extras_free(own->extras);
    own->extras = NULL;
}
