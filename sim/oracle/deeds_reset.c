/* SPDX-License-Identifier: Apache-2.0 */
/* What resets saw, in deeds: of each boot so many of its increments. So what a counter must show follows from the deeds
 * that a node holds, whatever replicas they belong to by now. */
#include "sim/oracle/deeds_look.h"

#include "crdt/replicas.h"
#include "sim/cell.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define PARTS_MAX 512u
#define BOOT_NEXT 0u /* one that has written nothing yet */

struct cleared_boot {
    uint32_t boot, adds;
    uint64_t seq; /* of the entry that was seen; 0: the node's own */
    int128 total;
};

struct cleared {
    struct cleared *next;
    struct assignment assigned; /* as the entry says; time 0: none */
    uint32_t assigner;          /* the boot whose client assigned it */
    bool assigns;               /* since the last commit, so that the stamp is not known */
    uint32_t count;
    struct cleared_boot boots[];
};

/* What a node holds of a counter by one boot. */
struct deed_part {
    uint32_t boot, adds, replica;
    uint64_t seq, to; /* to: where the next boot on the way begins */
    int128 total;
    bool is_own, is_former;
    bool is_latest; /* of its replica: what boots before had assigned may have been let go of since */
    const struct cleared *cleared;
};

struct parts {
    struct deed_part items[PARTS_MAX];
    uint32_t count;
};

void cleared_release(struct deeds *d)
{
    while (d->cleared) {
        struct cleared *next = d->cleared->next;
        free(d->cleared);
        d->cleared = next;
    }
}

static struct deed_part *part_add(struct parts *p, const struct deed_part *part)
{
    REQUIRE(p->count < PARTS_MAX);
    p->items[p->count] = *part;
    return &p->items[p->count++];
}

static void parts_of_replica(const struct look *l, uint32_t counter, uint32_t replica, uint64_t seq, struct parts *p)
{
    struct deed_part *latest = NULL;
    for (uint32_t k = l->first[replica]; k < l->first[replica + 1]; k++) {
        const struct step *step = &l->steps[k];
        if (step->from >= seq || step->boot == 0) continue;
        const struct boot_deeds *b = &l->s->deeds.boots[step->boot];
        const struct deed *deed = deed_at(b, counter, step->to < seq ? step->to : seq);
        if (!deed) continue;
        const struct deed_part part = { .boot = step->boot,
                                        .adds = deed->adds,
                                        .replica = replica,
                                        .seq = b->start + (uint64_t)(deed - b->deeds) + 1,
                                        .to = step->to,
                                        .total = deed->total,
                                        .is_own = replica == l->own,
                                        .is_former =
                                            seq <= replicas_former_to(node_replicas(sim_node(l->s, l->node)), replica),
                                        .cleared = deed->cleared };
        latest = part_add(p, &part);
    }
    if (latest) latest->is_latest = true;
}

static void parts_find(const struct look *l, uint32_t counter, const struct visit *visit, struct parts *p)
{
    const struct deeds_page *page = &sim_machine(l->s, l->node)->deeds;
    const uint32_t steps = l->first[l->own + 1], boot = steps > l->first[l->own] ? l->steps[steps - 1].boot : BOOT_NEXT;
    struct deed_part *now = NULL;
    p->count = 0;
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct share *share = &visit->shares[i];
        /* Who comes back with an old disk may only know that all was cleared, not by whom. */
        if (share->replica != l->own) parts_of_replica(l, counter, share->replica, share->entry.seq, p);
    }
    parts_of_replica(l, counter, l->own, UINT64_MAX, p);
    if (counter >= page->pending_cap || !page->pending[counter].changed) return;
    const struct pending_deed *pending = &page->pending[counter];
    for (uint32_t i = 0; i < p->count && boot != BOOT_NEXT; i++) {
        if (p->items[i].boot == boot) now = &p->items[i];
    }
    if (!now)
        now = part_add(p, &(struct deed_part){ .boot = boot, .replica = l->own, .to = UINT64_MAX, .is_own = true });
    now->adds += pending->adds;
    now->total += pending->total;
    if (pending->cleared) now->cleared = pending->cleared;
}

/* The most that any reset has cleared of the part, or any of its own replica. False: what it saw lies behind a fork in
 * the middle of the boot, which this node has not settled yet. */
static bool part_cleared(const struct parts *p, const struct deed_part *part, bool by_own,
                         struct cleared_boot *ret_most)
{
    *ret_most = (struct cleared_boot){ .boot = part->boot };
    for (uint32_t i = 0; i < p->count; i++) {
        const struct cleared *c = by_own && p->items[i].replica != part->replica ? NULL : p->items[i].cleared;
        for (uint32_t k = 0; c && k < c->count; k++) {
            if (c->boots[k].boot != part->boot) continue;
            if (c->boots[k].seq > part->to) return false;
            if (c->boots[k].adds > ret_most->adds) *ret_most = c->boots[k];
        }
    }
    return true;
}

/* --- a reset --- */

struct clearing {
    const struct look *look;
    uint32_t counter;
    struct parts parts;
};

static void visit_clear(void *context, const struct visit *visit)
{
    struct clearing *c = context;
    parts_find(c->look, c->counter, visit, &c->parts);
}

/* False: it says as much already. */
static bool cleared_raise(struct cleared *c, const struct cleared_boot *seen)
{
    uint32_t at = 0;
    while (at < c->count && c->boots[at].boot != seen->boot) at++;
    if (at == c->count)
        c->boots[c->count++] = (struct cleared_boot){ .boot = seen->boot };
    else if (seen->adds <= c->boots[at].adds)
        return false;
    c->boots[at] = *seen;
    return true;
}

/* With all that the boot had cleared before. */
static struct cleared *cleared_new(struct deeds *d, const struct cleared *before, uint32_t more)
{
    const uint32_t count = before ? before->count : 0;
    struct cleared *c = calloc(1, sizeof *c + ((size_t)count + more) * sizeof c->boots[0]);
    REQUIRE(c);
    if (before) memcpy(c, before, sizeof *c + count * sizeof c->boots[0]);
    c->next = d->cleared;
    d->cleared = c;
    return c;
}

/* The newest takes no more room than it needs: there is one for each deed of a counter that was ever reset. */
static struct cleared *cleared_fit(struct deeds *d)
{
    struct cleared *c = realloc(d->cleared, sizeof *c + (size_t)d->cleared->count * sizeof c->boots[0]);
    REQUIRE(c);
    d->cleared = c;
    return c;
}

void deeds_clear(struct sim *s, uint32_t node, uint32_t counter, bool all)
{
    struct look l;
    const struct fate *f = &s->registry.fates[counter];
    if (!deeds_are_followed(s)) return;
    look_begin(&l, s, node);
    struct clearing c = { .look = &l, .counter = counter };
    cell_visit(node_keyspace(sim_node(s, node)), bytes_of(f->name, f->name_len), visit_clear, &c);
    REQUIRE(c.parts.count > 0);
    const struct deed_part *parts = c.parts.items, *own = &parts[c.parts.count - 1]; /* what the present boot wrote */
    struct cleared *cleared = cleared_new(&s->deeds, own->cleared, c.parts.count);
    for (uint32_t i = 0; i < c.parts.count; i++) {
        const struct deed_part *part = &parts[i];
        const struct cleared_boot seen = { part->boot, part->adds, part->is_own ? 0 : part->seq, part->total };
        if (all || part->is_own || part->is_former) cleared_raise(cleared, &seen);
    }
    cleared->assigns |= all;
    sim_machine(s, node)->deeds.pending[counter].cleared = cleared;
    look_end(&l);
}

static bool is_own_boot(const struct parts *p, uint32_t boot)
{
    for (uint32_t i = 0; i < p->count; i++) {
        if (p->items[i].boot == boot) return p->items[i].is_own;
    }
    return false;
}

/* A self base that is taken over covers all that was before it, also what earlier boots had cleared themselves. */
static bool cleared_take_own(struct cleared *c, const struct parts *p)
{
    bool has_news = false, is_covered = false;
    for (uint32_t i = p->count; i-- > 0;) {
        const struct deed_part *part = &p->items[i];
        struct cleared_boot most, own;
        if (!part->is_own || !part_cleared(p, part, true, &own) || !part_cleared(p, part, false, &most)) continue;
        is_covered |= most.adds > own.adds;
        if (is_covered && most.adds > 0) has_news |= cleared_raise(c, &most);
    }
    return has_news;
}

/* An entry goes on saying what the boots before had cleared of others, and what others have cleared of it. What those
 * boots had cleared of their own they say themselves. */
static bool cleared_take_over(struct cleared *c, const struct parts *p)
{
    bool has_news = false;
    uint32_t assigner = 0; /* the latest */
    for (uint32_t i = 0; i < p->count; i++) {
        const struct deed_part *part = &p->items[i];
        for (uint32_t k = 0; part->is_own && part->cleared && k < part->cleared->count; k++) {
            if (!is_own_boot(p, part->cleared->boots[k].boot)) has_news |= cleared_raise(c, &part->cleared->boots[k]);
        }
        has_news |= part->is_own && part->cleared && !p->items[p->count - 1].cleared; /* what was assigned */
        if (part->is_own && part->cleared && part->cleared->assigner > 0) assigner = part->cleared->assigner;
    }
    has_news |= cleared_take_own(c, p);
    has_news |= c->assigner != assigner;
    c->assigner = assigner;
    return has_news;
}

static void visit_take_over(void *context, const struct visit *visit)
{
    const struct look *l = context;
    struct deeds *d = &l->s->deeds;
    struct deeds_page *page = &sim_machine(l->s, l->node)->deeds;
    const uint32_t counter = registry_counter(&l->s->registry, visit->name);
    const struct pending_deed *pending = &page->pending[counter];
    struct parts p;
    uint32_t most = 0;
    parts_find(l, counter, visit, &p);
    for (uint32_t i = 0; i < p.count; i++) most += 1 + (p.items[i].cleared ? p.items[i].cleared->count : 0);
    const struct cleared *before = p.items[p.count - 1].cleared;
    struct cleared *cleared = cleared_new(d, before, most);
    if (cleared_take_over(cleared, &p) || (before && pending->written)) {
        page->pending[counter].cleared = cleared_fit(d);
    } else {
        d->cleared = cleared->next;
        free(cleared);
    }
}

void deeds_take_over(struct sim *s, uint32_t node)
{
    struct keyspace *k = node_keyspace(sim_node(s, node));
    const struct deeds_page *page = &sim_machine(s, node)->deeds;
    struct look l;
    if (!s->deeds.cleared || s->options.skew_ms > 0) return;
    look_begin(&l, s, node);
    for (uint32_t c = 0; c < page->pending_cap && c < s->registry.fates_count; c++) {
        const struct fate *f = &s->registry.fates[c];
        const bool is_pending = page->pending[c].changed || page->pending[c].written;
        if (is_pending) cell_visit(k, bytes_of(f->name, f->name_len), visit_take_over, &l);
    }
    look_end(&l);
}

const struct cleared *cleared_commit(struct pending_deed *pending, uint32_t boot, const struct entry *entry)
{
    struct cleared *cleared = pending->cleared;
    pending->cleared = NULL;
    if (!cleared) return NULL;
    for (uint32_t i = 0; i < cleared->count; i++) {
        if (cleared->boots[i].boot == BOOT_NEXT) cleared->boots[i].boot = boot;
    }
    if (cleared->assigns) cleared->assigner = boot;
    cleared->assigns = false;
    cleared->assigned = entry->extras ? entry->extras->assigned : (struct assignment){ 0 };
    return cleared;
}

static void hold_cleared(const struct deeds *d, uint32_t counter, const struct cleared *c, struct deed_holding *held)
{
    for (uint32_t i = 0; c && i < c->count; i++) {
        const struct boot_deeds *of = &d->boots[c->boots[i].boot];
        const struct deed *deed = deed_at(of, counter, UINT64_MAX);
        while (deed && deed->adds > c->boots[i].adds) deed = deed->before > 0 ? &of->deeds[deed->before - 1] : NULL;
        if (!deed) continue;
        const uint64_t to = of->start + (uint64_t)(deed - of->deeds) + 1;
        holding_raise(held, c->boots[i].boot, counter, (struct held){ to, to });
    }
}

/* The last deed that was on a disk says all that its boot has cleared; nobody else has heard of later ones. */
void cleared_hold(const struct deeds *d, struct deed_holding *held)
{
    for (uint32_t boot = 1; boot < d->count; boot++) {
        const struct boot_deeds *b = &d->boots[boot];
        for (uint32_t i = 0; i < b->count; i++) {
            const uint64_t seq = b->start + i + 1;
            if (b->deeds[i].adds == 0) holding_raise(held, boot, b->deeds[i].counter, (struct held){ seq, seq });
        }
        for (uint32_t counter = 0; counter < b->last_cap; counter++) {
            const struct deed *last = deed_at(b, counter, b->synced);
            if (last) hold_cleared(d, counter, last->cleared, held);
        }
    }
}

void cleared_explain(const struct deeds *d, uint32_t counter)
{
    for (uint32_t boot = 1; boot < d->count; boot++) {
        const struct boot_deeds *b = &d->boots[boot];
        const struct deed *deed = deed_at(b, counter, UINT64_MAX);
        if (!deed) continue;
        const unsigned long long seq_last = b->start + (uint64_t)(deed - b->deeds) + 1;
        fprintf(stderr, "boot %u (n%u, after %llu): %u adds, %lld, up to seq %llu; cleared", boot, b->machine,
                (unsigned long long)b->start, deed->adds, (long long)deed->total, seq_last);
        for (uint32_t k = 0; deed->cleared && k < deed->cleared->count; k++)
            fprintf(stderr, " %u of %u", deed->cleared->boots[k].adds, deed->cleared->boots[k].boot);
        fprintf(stderr, "\n");
    }
}

/* --- what comes of it --- */

static void explain_assigned(const struct assignment *a)
{
    if (a->stamp.time == 0) return;
    fprintf(stderr, "; assigned %s%lld at %llu", a->has_value ? "" : "none, ", (long long)a->value,
            (unsigned long long)a->stamp.time);
}

/* For whoever has to find out why. */
static void explain(const struct look *l, const struct parts *p, const struct visit *visit)
{
    for (uint32_t i = 0; i < p->count; i++) {
        const struct deed_part *part = &p->items[i];
        const struct boot_deeds *b = &l->s->deeds.boots[part->boot];
        fprintf(stderr, "boot %u (n%u, after %llu): %u adds, %lld, up to seq %llu%s; cleared", part->boot,
                part->boot != BOOT_NEXT ? b->machine : l->node, (unsigned long long)b->start, part->adds,
                (long long)part->total, (unsigned long long)part->seq, part->is_own ? ", own" : "");
        for (uint32_t k = 0; part->cleared && k < part->cleared->count; k++)
            fprintf(stderr, " %u of %u", part->cleared->boots[k].adds, part->cleared->boots[k].boot);
        if (part->cleared) explain_assigned(&part->cleared->assigned);
        fprintf(stderr, "%s\n", part->is_latest ? "; latest" : "");
    }
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct share *share = &visit->shares[i];
        const struct extras *x = share->entry.extras;
        fprintf(stderr, "replica %u: seq %llu, net %lld, self base %llu, %lld; bases", share->replica,
                (unsigned long long)share->entry.seq, (long long)share->entry.net,
                (unsigned long long)(x ? x->self_base.seq : 0), (long long)(x ? x->self_base.net : 0));
        for (uint32_t k = 0; x && k < x->bases.count; k++) {
            const struct replica_base *item = &x->bases.items[k];
            fprintf(stderr, " %u%s:%llu,%lld", item->replica, item->boot ? "*" : "", (unsigned long long)item->base.seq,
                    (long long)item->base.net);
            if (item->part) fprintf(stderr, "->%u", item->part);
        }
        if (x) explain_assigned(&x->assigned);
        fprintf(stderr, "; boots");
        for (uint32_t k = l->first[share->replica]; k < l->first[share->replica + 1]; k++)
            fprintf(stderr, " %u after %llu", l->steps[k].boot, (unsigned long long)l->steps[k].from);
        fprintf(stderr, "\n");
    }
}

/* Others have split a boot off that is still whole here: their resets since then name its part. */
static bool is_split_elsewhere(const struct look *l, uint32_t replica)
{
    const struct replicas *replicas = node_replicas(sim_node(l->s, l->node));
    for (uint32_t k = l->first[replica]; k < l->first[replica + 1]; k++) {
        const struct id128 id =
            trail_split_id(replicas_id(replicas, replica), l->s->deeds.boots[l->steps[k].boot].nonce);
        if (l->steps[k].boot != 0 && replicas_find(replicas, &id) != REPLICA_NONE) return true;
    }
    return false;
}

/* The entry still bore a value that a boot before the fork had assigned. That boot's replica says it, or what ended it.
 */
static bool is_from_before(const struct parts *p, const struct deed_part *part)
{
    const uint32_t assigner = part->cleared->assigner;
    for (uint32_t i = 0; i < p->count; i++) {
        if (p->items[i].boot == assigner && p->items[i].replica == part->replica) return false;
    }
    return part->cleared->assigned.has_value;
}

/* Two histories of a replica can assign at the same stamp: then "none" holds, or else the larger value. */
static bool beats(const struct sim *s, const struct assignment *a, const struct assignment *b)
{
    if (!stamp_equal(a->stamp, b->stamp)) return stamp_is_later(s->registry.replicas, a->stamp, b->stamp);
    return b->has_value && (!a->has_value || a->value > b->value);
}

static bool is_somebody_outside(const struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (sim_machine(s, i)->outside) return true;
    }
    return false;
}

struct shown {
    int128 value;
    bool exists;
};

static void shown_add(struct shown *sum, const struct deed_part *part, const struct cleared_boot *most)
{
    if (most->adds >= part->adds) return;
    sum->value += part->total - most->total;
    sum->exists = true;
}

/* Its owner has said that more of it is cleared than its entry here does, and that has gone with the last disk. */
static bool is_owners_word_gone(const struct deeds *d, uint32_t counter, const struct cleared_boot *said)
{
    for (uint32_t boot = 1; boot < d->count; boot++) {
        const struct boot_deeds *b = &d->boots[boot];
        const struct deed *last = deed_at(b, counter, b->answered);
        if (!last || !last->gone || !last->cleared || b->machine != d->boots[said->boot].machine) continue;
        for (uint32_t i = 0; i < last->cleared->count; i++) {
            const struct cleared_boot *c = &last->cleared->boots[i];
            if (c->boot == said->boot && c->adds > said->adds) return true;
        }
    }
    return false;
}

/* Whether the parts from `from` on bring the sum to what is shown, if some replicas are cleared by their own entry
 * alone. A reset lets go of a base once every disk has the owner's entry that says the same. If that entry goes with
 * the last of these disks, and an old one has the share as it was before, nothing says any more that it was cleared. */
static bool is_without_bases(const struct look *l, uint32_t counter, const struct parts *p, uint32_t from,
                             struct shown sum, const struct visit *visit)
{
    if (from == p->count) return visit->value == value_shown(sum.value) && visit->exists == sum.exists;
    struct shown without = sum;
    bool is_gone = false;
    uint32_t end = from;
    for (; end < p->count && p->items[end].replica == p->items[from].replica; end++) {
        const struct deed_part *part = &p->items[end];
        struct cleared_boot most, own;
        if (!part_cleared(p, part, false, &most) || !part_cleared(p, part, true, &own)) return false;
        shown_add(&sum, part, &most);
        shown_add(&without, part, &own);
        is_gone |= own.adds < most.adds && is_owners_word_gone(&l->s->deeds, counter, &own);
    }
    return is_without_bases(l, counter, p, end, sum, visit) ||
           (is_gone && is_without_bases(l, counter, p, end, without, visit));
}

void cleared_check(const struct look *l, uint32_t counter, const struct visit *visit)
{
    struct sim *s = l->s;
    struct parts p;
    struct assignment assigned = { 0 };
    struct shown sum = { 0 };
    if (s->options.skew_ms > 0 || s->registry.fates[counter].is_beyond) return;
    if (s->histories) return; /* an alarm was given: what a reset saw of one history covers the other's as well */
    /* Until it has caught up, a node with an old disk holds resets of what others have let go of. */
    if (s->options.tidies && s->disks_old + s->disks_copied > 0 && (!s->rests || is_somebody_outside(s))) return;
    for (uint32_t i = 0; i < visit->count; i++) {
        if (is_split_elsewhere(l, visit->shares[i].replica)) return;
    }
    parts_find(l, counter, visit, &p);
    for (uint32_t i = 0; i < p.count; i++) {
        const struct cleared *c = p.items[i].cleared;
        if (c && c->assigns) return;
        const bool holds = p.items[i].is_latest || !s->options.tidies;
        if (c && holds && c->assigned.stamp.time > 0 && beats(s, &c->assigned, &assigned) &&
            !is_from_before(&p, &p.items[i]))
            assigned = c->assigned;
        struct cleared_boot most;
        if (!part_cleared(&p, &p.items[i], false, &most)) return;
        shown_add(&sum, &p.items[i], &most);
    }
    const struct shown set = { assigned.has_value ? assigned.value : 0, assigned.has_value };
    const int128 value = sum.value + set.value;
    const bool exists = sum.exists || set.exists;
    s->tally->checks[CHECK_READ_RESET]++;
    if (visit->value == value_shown(value) && visit->exists == exists) return;
    const bool may_lack_bases = s->options.tidies && s->disks_old + s->disks_copied > 0;
    if (may_lack_bases && is_without_bases(l, counter, &p, 0, set, visit)) return;
    explain(l, &p, visit);
    if (visit->value != value_shown(value))
        oracle_fail(s, l->node, "READ_RESET", "%s shows %lld, its deeds come to %lld", s->registry.fates[counter].name,
                    (long long)visit->value, (long long)value);
    if (visit->exists != exists)
        oracle_fail(s, l->node, "EXISTS", "%s %s, by its deeds", s->registry.fates[counter].name,
                    visit->exists ? "is there" : "is not there");
}
