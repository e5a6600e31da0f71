/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/window.h"

#include "base/alloc.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"

#define CLOCKS_OFF_MS 60000u

/* The owner has seen a deadline with this stamp pass. */
static bool has_passed(const struct extras *x, struct stamp set)
{
    return x && !x->assigned.has_value && stamp_equal(x->assigned.stamp, set);
}

const struct deadline *window_due(const struct extras *x)
{
    if (!x || x->due.set.time == 0 || x->fresh) return NULL;
    return has_passed(x, x->due.set) ? NULL : &x->due;
}

static bool deadline_equal(const struct deadline *a, const struct deadline *b)
{
    return stamp_equal(a->set, b->set) && a->at_ms == b->at_ms;
}

/* Two histories of one replica can have set two at the same stamp: the longer one holds. */
static bool deadline_is_later(const struct replicas *replicas, const struct deadline *a, const struct deadline *b)
{
    return stamp_equal(a->set, b->set) ? a->at_ms > b->at_ms : stamp_is_later(replicas, a->set, b->set);
}

static struct window window_last(const struct replicas *replicas, const struct share *shares, uint32_t count,
                                 uint64_t now_ms)
{
    struct window w = { .replicas = replicas, .now_ms = now_ms };
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = shares[i].entry.extras;
        if (!x || x->due.set.time == 0) continue;
        if (window_is_meant(x) && deadline_is_later(replicas, &x->due, &w.last)) w.last = x->due;
        if (x->due.at_ms > now_ms && deadline_is_later(replicas, &x->due, &w.known)) w.known = x->due;
    }
    w.runs = w.last.at_ms > now_ms;
    for (uint32_t i = 0; i < count && w.runs; i++) {
        const struct extras *x = shares[i].entry.extras;
        const struct stamp ended = x && !x->assigned.has_value ? x->assigned.stamp : (struct stamp){ 0 };
        w.is_replaced |= stamp_is_of_deadline(ended) && stamp_is_later(replicas, ended, w.last.set);
    }
    return w;
}

/* The last deadline is known from who set it, and that one saw this very version of the share. */
static bool has_seen(const struct window *w, const struct share *share)
{
    if (!w->setter || !deadline_equal(&w->setter->due, &w->last)) return false;
    const uint64_t seen = base_list_seen(&w->setter->later, share->replica, share->entry.seq).seq;
    return seen > 0 && seen == share->entry.seq;
}

/* The last deadline runs, and holds in place of the share's own: it was set in time, or for this version. */
static bool is_moved(const struct window *w, const struct share *share)
{
    const struct deadline *due = &share->entry.extras->due;
    if (w->is_replaced || deadline_equal(due, &w->last)) return deadline_equal(due, &w->last);
    if (w->last.set.time / 1000 < due->at_ms) return true;
    /* A stamp that is no time of day does not say when that was; but it was before now. */
    return (w->is_ahead && due->at_ms > w->now_ms) || (!share->entry.extras->fresh && has_seen(w, share));
}

/* The last deadline runs, and means this share. */
static bool is_held(const struct window *w, const struct share *share)
{
    const struct extras *x = share->entry.extras;
    if (!w->runs || (x && x->fresh && !stamp_is_later(w->replicas, w->last.set, x->due.set))) return false;
    return window_due(x) ? is_moved(w, share) : !w->is_replaced;
}

/* The stamp is no time of day: beyond its deadline's end, or by more than clocks may be off (heartbeat.c). */
static void judge_stamp(struct window *w)
{
    const uint64_t set_ms = w->last.set.time / 1000, off_ms = w->now_ms + CLOCKS_OFF_MS;
    w->is_ahead = w->runs && (set_ms >= w->last.at_ms || set_ms >= off_ms);
    w->until_ms = w->is_ahead && set_ms < w->last.at_ms ? set_ms - CLOCKS_OFF_MS + 1 : DEADLINE_NEVER;
    if (w->runs && w->last.at_ms < w->until_ms) w->until_ms = w->last.at_ms;
    w->is_timed = w->until_ms < DEADLINE_NEVER;
}

struct window window_judge(const struct replicas *replicas, const struct share *shares, uint32_t count, uint64_t now_ms)
{
    struct window w = window_last(replicas, shares, count, now_ms);
    judge_stamp(&w);
    for (uint32_t i = 0; i < count && w.runs; i++) {
        if (shares[i].replica == w.last.set.replica) w.setter = shares[i].entry.extras;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct extras *x = shares[i].entry.extras;
        const struct deadline *due = x && x->fresh ? &x->due : window_due(x);
        const bool is_later = due && (!w.runs || w.is_replaced || stamp_is_later(replicas, due->set, w.last.set));
        if (x) x->is_over = due && (is_later ? due->at_ms <= now_ms : !is_moved(&w, &shares[i]));
        w.is_timed |= due != NULL;
        if (due && (is_later || w.is_ahead) && due->at_ms > now_ms && due->at_ms < w.until_ms) w.until_ms = due->at_ms;
    }
    const struct assignment assigned = shares_assigned(replicas, shares, count);
    w.assigned = assigned.stamp;
    w.has_value = assigned.has_value;
    w.is_lasting = w.has_value && (!w.runs || stamp_is_later(replicas, assigned.stamp, w.last.set));
    return w;
}

/* Somebody has reset the counter, or set a deadline, after the last one that anybody is under. */
static bool is_overtaken(const struct window *w, const struct share *shares, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = shares[i].entry.extras;
        if (x && stamp_is_later(w->replicas, x->assigned.stamp, w->last.set)) return true;
        if (x && stamp_is_later(w->replicas, x->due.set, w->last.set)) return true;
    }
    return false;
}

/* Whether all that the setter of the last deadline had seen is known here; or gone since, when its entry is a later one
 * that says nothing of the deadline any more. One that has followed a PERSIST has no stamp that tells it from an
 * earlier one, so those of all count. */
static bool has_heard(const struct window *w, const struct share *shares, uint32_t count)
{
    const struct extras *x = w->setter;
    if (!x || !deadline_equal(&x->due, &w->last))
        return is_overtaken(w, shares, count) || (x && stamp_equal(x->assigned.stamp, w->last.set));
    for (uint32_t i = 0; i < x->later.count && !x->fresh; i++) {
        const struct replica_base *item = &x->later.items[i];
        bool is_here = item->boot != 0;
        for (uint32_t k = 0; k < count && !is_here; k++)
            is_here = shares[k].replica == item->replica && shares[k].entry.seq >= item->base.seq;
        if (!is_here) return false;
    }
    return true;
}

struct deadline window_ends(const struct window *w, const struct share *shares, uint32_t count, bool exists)
{
    static const struct deadline none;
    if (w->runs && !exists) {
        const bool holds = w->last.at_ms < DEADLINE_NEVER && !w->is_replaced && !has_heard(w, shares, count);
        return holds ? w->last : none;
    }
    if (w->is_lasting) return none;
    struct deadline latest = w->has_value ? w->last : none;
    for (uint32_t i = 0; i < count; i++) {
        if (!share_exists(shares, count, i)) continue;
        const struct deadline *due = is_held(w, &shares[i]) ? &w->last : window_due(shares[i].entry.extras);
        if (!due) return none;
        if (due->at_ms > latest.at_ms) latest = *due;
    }
    return latest.at_ms < DEADLINE_NEVER ? latest : none;
}

uint64_t window_expires_ms(const struct window *w, const struct share *shares, uint32_t count)
{
    return w->last.set.time > 0 ? window_ends(w, shares, count, true).at_ms : 0;
}

bool window_is_joined(const struct window *w, const struct share *shares, uint32_t count, uint32_t which,
                      const struct deadline *ends)
{
    const struct deadline *due = window_due(shares[which].entry.extras);
    return due && !deadline_is_fallback(due) && window_governs_all(w) && deadline_equal(due, &w->last) &&
           deadline_equal(due, ends) && share_exists(shares, count, which);
}

/* --- Fallback deadlines and dependent shares --- */

bool share_is_observed(const struct share *share, const struct base_list *list)
{
    const struct entry *entry = &share->entry;
    const uint64_t seen = base_list_seen(list, share->replica, entry->seq).seq;
    return seen > 0 && seen >= (entry->extras ? entry->extras->add_seq : entry->seq);
}

static const struct deadline *governing(const struct window *w, const struct share *share)
{
    return is_held(w, share) ? &w->last : window_due(share->entry.extras);
}

/* The running fallback that ends shares[which]: its own, or one that observed it, as for a former id. Or NULL. */
static const struct deadline *fallback_of(const struct window *w, const struct share *shares, uint32_t count,
                                          uint32_t which)
{
    const struct deadline *due = governing(w, &shares[which]);
    if (due) return deadline_is_fallback(due) ? due : NULL;
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = shares[i].entry.extras;
        if (deadline_is_fallback(window_due(x)) && share_is_observed(&shares[which], &x->later)) return &x->due;
    }
    return NULL;
}

bool window_is_anchor(const struct window *w, const struct share *shares, uint32_t count, uint32_t which)
{
    if (window_is_dependent(shares[which].entry.extras)) return false;
    const struct deadline *due = governing(w, &shares[which]);
    return due ? due->at_ms == DEADLINE_NEVER : !fallback_of(w, shares, count, which);
}

/* It is a fallback, and a SET or DEL followed its expiry. */
static bool is_cancelled(const struct window *w, const struct deadline *due)
{
    return deadline_is_fallback(due) && !stamp_is_of_deadline(w->assigned) && w->assigned.time > due->set.time;
}

static bool must_cancel(const struct window *w, const struct share *share)
{
    const struct extras *x = share->entry.extras;
    return is_cancelled(w, window_due(x)) && !x->is_over;
}

/* The fallback that a dependent or new share adopts; set.time 0: none. */
static struct deadline inherited(const struct window *w, const struct share *shares, uint32_t count)
{
    struct deadline latest = { 0 };
    for (uint32_t i = 0; i < count && !w->has_value && w->known.set.time > 0; i++) {
        if (!share_exists(shares, count, i)) continue;
        if (window_is_anchor(w, shares, count, i)) return (struct deadline){ 0 };
        const struct deadline *due = fallback_of(w, shares, count, i);
        if (due && due->at_ms > latest.at_ms && !is_cancelled(w, due)) latest = *due;
    }
    return latest;
}

static bool must_inherit(const struct window *w, const struct share *shares, uint32_t count, uint32_t which)
{
    return window_is_dependent(shares[which].entry.extras) && !window_governs_all(w) &&
           share_exists(shares, count, which) && inherited(w, shares, count).set.time > 0;
}

bool window_may_depend(const struct window *w, const struct extras *own)
{
    return !w->has_value && !window_governs_all(w) && !window_due(own) && (!own || own->later.count == 0);
}

enum err window_mark_dependent(struct share *shares, uint32_t count, uint64_t seq_open, bool *ret_changed)
{
    struct share *own = &shares[count - 1];
    if (window_is_dependent(own->entry.extras)) return ERR_OK;
    /* Names the lowest other replica. With the owner's id in the stamp, subscribers would be told of an EXPIRE. */
    struct deadline mark = { { DEPENDENT_TIME, shares[0].replica }, DEPENDENT_TIME };
    for (uint32_t i = 1; i + 1 < count; i++) {
        if (shares[i].replica < mark.set.replica) mark.set.replica = shares[i].replica;
    }
    const enum err err = entry_set_due(&own->entry, seq_open, &mark, NULL);
    if (err != ERR_OK) return err;
    own->entry.extras->fresh = true;
    *ret_changed = true;
    return ERR_OK;
}

/* An increment must not exempt a share from its fallback, or remove its mark, because the counter shows no TTL. */
static bool keeps_fallback(const struct window *w, const struct share *share)
{
    const struct extras *x = share->entry.extras;
    if (!window_is_dependent(x) && !deadline_is_fallback(window_due(x))) return false;
    return !is_held(w, share) || deadline_equal(&x->due, &w->last);
}

/* The latest reset was a fallback. A DEL's stamp is odd too, but only its own entry carries it. */
static bool has_fallen_back(const struct window *w, const struct share *shares, uint32_t count)
{
    for (uint32_t i = 0; i < count && w->assigned.time > DEPENDENT_TIME; i++) {
        const struct extras *x = shares[i].entry.extras;
        const struct deadline *due = window_due(x);
        if (due && stamp_equal(due->set, w->assigned)) return true;
        if (shares[i].replica != w->assigned.replica && has_passed(x, w->assigned)) return true;
    }
    return false;
}

/* --- The owner --- */

/* The last deadline holds for the share, which says otherwise. Where the counter does not end with that, a share that
 * is under none stays so. */
static bool is_behind(const struct window *w, const struct share *shares, uint32_t count, uint32_t which)
{
    const struct extras *x = shares[which].entry.extras;
    const bool is_under_any = x && x->due.set.time > 0;
    if (!is_held(w, &shares[which]) || (is_under_any && deadline_equal(&x->due, &w->last))) return false;
    if (w->last.at_ms == DEADLINE_NEVER) return is_under_any;
    if (is_cancelled(w, &w->last)) return false;
    const struct deadline ends = window_ends(w, shares, count, true);
    return deadline_equal(&ends, &w->last) || !shares_exist(w->replicas, shares, count);
}

/* What is counted there must not end with a deadline that may have passed; unless its setter saw it, or the share
 * would stay under one that has. */
static bool may_be_late(const struct window *w, const struct share *share)
{
    const struct deadline *due = window_due(share->entry.extras);
    if (due && due->at_ms <= w->now_ms) return false;
    return w->runs && w->last.at_ms - w->now_ms <= w->later_ms && !has_seen(w, share);
}

bool window_must_follow(const struct window *w, const struct share *shares, uint32_t count, uint32_t which)
{
    const struct extras *x = shares[which].entry.extras;
    if (!share_exists(shares, count, which) && (!x || x->later.count == 0)) return false;
    if (must_inherit(w, shares, count, which) || must_cancel(w, &shares[which])) return true;
    return is_behind(w, shares, count, which) && !may_be_late(w, &shares[which]);
}

bool window_may_defer(const struct window *w, const struct share *share)
{
    const struct deadline *due = window_due(share->entry.extras);
    if (!due || deadline_is_fallback(due) || due->at_ms <= w->now_ms) return false;
    if (w->last.at_ms < due->at_ms || w->last.at_ms == DEADLINE_NEVER) return false;
    return w->last.at_ms - due->at_ms < due->at_ms - w->now_ms && has_seen(w, share);
}

/* What is to end with the deadline that it had before still is. */
static enum err put_under(struct entry *own, uint64_t seq_open, struct deadline due)
{
    struct base_list later = { 0 };
    enum err err = own->extras ? base_list_copy(&own->extras->later, &later) : ERR_OK;
    base_list_settle(&later);
    if (err == ERR_OK) err = entry_set_due(own, seq_open, &due, &later);
    if (err != ERR_OK) mem_free(later.items);
    return err;
}

/* Clones can set two deadlines with one stamp. After the shorter has passed, the longer would read as passed too and
 * the share would never expire, so the owner sets it again. The next even stamp overrides as few writes as possible. */
static enum err adopt_deadline(struct share *own, uint64_t seq_open, struct deadline due)
{
    if (has_passed(own->entry.extras, due.set) && due.set.time < UINT64_MAX - 1)
        due.set = (struct stamp){ due.set.time + 2, own->replica };
    return put_under(&own->entry, seq_open, due);
}

/* The share is not to end with it; a new one begins there. */
static enum err put_beside(struct entry *own, uint64_t seq_open, struct deadline due, bool is_new)
{
    enum err err = put_under(own, seq_open, due);
    if (err != ERR_OK) return err;
    own->extras->fresh = true;
    if (is_new) own->extras->self_base = (struct base){ seq_open, own->net };
    if (is_new) own->extras->after = false;
    return ERR_OK;
}

enum err window_follow(const struct window *w, struct share *shares, uint32_t count, uint64_t seq_open,
                       bool *ret_changed)
{
    struct share *own = &shares[count - 1];
    struct deadline due = { .at_ms = DEADLINE_NEVER };
    if (must_inherit(w, shares, count, count - 1))
        due = inherited(w, shares, count);
    else if (is_behind(w, shares, count, count - 1) && !may_be_late(w, own))
        due = w->last;
    else if (!must_cancel(w, own))
        return ERR_OK;
    enum err err = due.at_ms < DEADLINE_NEVER ? adopt_deadline(own, seq_open, due)
                                              : entry_set_due(&own->entry, seq_open, NULL, NULL);
    if (err == ERR_OK) *ret_changed = true;
    return err;
}

enum err window_renew(const struct replicas *replicas, struct share *own, uint64_t seq_open, bool *ret_changed)
{
    struct extras *x = own->entry.extras;
    if (!x || !x->is_over || window_is_dependent(x)) return ERR_OK;
    /* A SET or DEL of its own may be later than the deadline that it was beside, or went under after that. */
    const bool is_later = stamp_is_later(replicas, x->assigned.stamp, x->due.set), was_beside = x->fresh;
    const bool is_said = is_later || has_passed(x, x->due.set);
    if (was_beside && is_said && x->later.count == 0) return ERR_OK;
    const struct assignment assigned = is_later ? x->assigned : (struct assignment){ .stamp = x->due.set };
    enum err err = x->fresh ? entry_conclude(&own->entry, seq_open, &assigned)
                            : entry_observe(&own->entry, seq_open, &x->later, &assigned);
    if (err != ERR_OK) return err;
    /* Else an earlier one that still runs would be the last that is known, and hold for the share. */
    if (!was_beside) own->entry.extras->due = (struct deadline){ 0 };
    *ret_changed = true;
    return ERR_OK;
}

enum err window_join(const struct window *w, struct share *shares, uint32_t count, bool exists, uint64_t seq_open,
                     bool *ret_changed)
{
    struct share *own = &shares[count - 1];
    const bool is_new = !share_exists(shares, count, count - 1);
    if (!is_new && may_be_late(w, own)) return ERR_OK;
    enum err err;
    const struct extras *x = own->entry.extras;
    const struct deadline *due = window_due(x);
    struct deadline ends = window_ends(w, shares, count, exists);
    if (ends.set.time == 0 && is_new) ends = inherited(w, shares, count);
    if (ends.set.time > 0 && !is_cancelled(w, &ends)) {
        if (due && deadline_equal(due, &ends)) return ERR_OK;
        err = adopt_deadline(own, seq_open, ends);
    } else if (!is_new && keeps_fallback(w, own)) {
        return ERR_OK;
    } else if (is_new && exists && window_may_depend(w, x) &&
               (window_has_expired(w) || has_fallen_back(w, shares, count))) {
        return window_mark_dependent(shares, count, seq_open, ret_changed);
    } else if (w->known.set.time > 0 && w->known.at_ms < DEADLINE_NEVER) {
        if (x && x->fresh && deadline_equal(&x->due, &w->known)) return ERR_OK;
        err = put_beside(&own->entry, seq_open, w->known, is_new);
    } else if (is_new && window_is_dependent(x)) {
        err = entry_set_due(&own->entry, seq_open, NULL, NULL);
    } else {
        if (!due || due->at_ms == DEADLINE_NEVER) return ERR_OK;
        err = put_beside(&own->entry, seq_open, *due, is_new);
    }
    if (err == ERR_OK) *ret_changed = true;
    return err;
}

enum err window_set(struct share *shares, uint32_t count, uint64_t seq_open, struct deadline due)
{
    struct base_list seen = { 0 };
    if (count > 1) seen.items = mem_alloc((count - 1) * sizeof *seen.items);
    if (count > 1 && !seen.items) return ERR_NOMEM;
    for (uint32_t i = 0; i + 1 < count; i++) {
        const struct entry *entry = &shares[i].entry;
        const struct extras *x = entry->extras;
        /* Others may have let go of a bare one already, and would wait for it. */
        if (entry->seq > 0 && !(x && x->is_over && !x->fresh) && !entry_is_bare(entry))
            seen.items[seen.count++] =
                (struct replica_base){ .replica = shares[i].replica, .base = { entry->seq, entry->net } };
    }
    base_list_sort(&seen);
    enum err err = entry_set_due(&shares[count - 1].entry, seq_open, &due, &seen);
    if (err != ERR_OK) mem_free(seen.items);
    return err;
}
