/* SPDX-License-Identifier: Apache-2.0 */
/* Records what each reset observed, as a number of increments per incarnation. A counter's value then follows from the
 * operations that a node holds, whichever replicas they now belong to. */
#include "sim/oracle/op_log_view.h"

#include "crdt/replicas.h"
#include "sim/cell.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define PARTS_MAX 512u
#define INCARNATION_NEXT 0u /* an incarnation that has not committed yet */

struct cleared_prefix {
    uint32_t incarnation, adds;
    uint64_t seq; /* of the observed entry; 0: the node's own */
    int128 total;
};

struct cleared {
    struct cleared *next;
    struct assignment assigned; /* from the entry; time 0: none */
    uint32_t assigner;          /* the incarnation that assigned it */
    bool assigns;               /* uncommitted, so its timestamp is unknown */
    uint32_t count;
    struct cleared_prefix incarnations[];
};

/* One incarnation's contribution to a counter on a node. */
struct op_part {
    uint32_t incarnation, adds, replica;
    uint64_t seq, to; /* to: the start of the next incarnation */
    int128 total;
    bool is_own, is_former;
    bool is_latest; /* in its replica; earlier assignments may have been collected */
    const struct cleared *cleared;
};

struct parts {
    struct op_part items[PARTS_MAX];
    uint32_t count;
};

void cleared_release(struct op_log *d)
{
    while (d->cleared) {
        struct cleared *next = d->cleared->next;
        free(d->cleared);
        d->cleared = next;
    }
}

static struct op_part *part_add(struct parts *p, const struct op_part *part)
{
    REQUIRE(p->count < PARTS_MAX);
    p->items[p->count] = *part;
    return &p->items[p->count++];
}

static void parts_of_replica(const struct node_ops *l, uint32_t counter, uint32_t replica, uint64_t seq,
                             struct parts *p)
{
    struct op_part *latest = NULL;
    for (uint32_t k = l->first[replica]; k < l->first[replica + 1]; k++) {
        const struct incarnation_range *range = &l->ranges[k];
        if (range->from >= seq || range->incarnation == 0) continue;
        const struct incarnation_ops *b = &l->s->op_log.incarnations[range->incarnation];
        const struct logged_op *op = logged_op_at(b, counter, range->to < seq ? range->to : seq);
        if (!op) continue;
        const struct replicas *replicas = node_replicas(sim_node(l->s, l->node));
        const struct op_part part = { .incarnation = range->incarnation,
                                      .adds = op->adds,
                                      .replica = replica,
                                      .seq = b->start + (uint64_t)(op - b->ops) + 1,
                                      .to = range->to,
                                      .total = op->total,
                                      .is_own = replica == l->own,
                                      .is_former = seq <= replicas_former_to(replicas, replica) ||
                                                   replicas_is_inherited(replicas, replica),
                                      .cleared = op->cleared };
        latest = part_add(p, &part);
    }
    if (latest) latest->is_latest = true;
}

static void parts_find(const struct node_ops *l, uint32_t counter, const struct visit *visit, struct parts *p)
{
    const struct op_log_machine *machine = &sim_machine(l->s, l->node)->op_log;
    const uint32_t ranges_end = l->first[l->own + 1], incarnation = ranges_end > l->first[l->own]
                                                                        ? l->ranges[ranges_end - 1].incarnation
                                                                        : INCARNATION_NEXT;
    struct op_part *now = NULL;
    p->count = 0;
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct replica_entry *stored = &visit->entries[i];
        /* A node that returns with an old disk may know that everything was cleared, but not by which replica. */
        if (stored->replica != l->own) parts_of_replica(l, counter, stored->replica, stored->entry.seq, p);
    }
    parts_of_replica(l, counter, l->own, UINT64_MAX, p);
    if (counter >= machine->pending_cap || !machine->pending[counter].changed) return;
    const struct pending_op *pending = &machine->pending[counter];
    for (uint32_t i = 0; i < p->count && incarnation != INCARNATION_NEXT; i++) {
        if (p->items[i].incarnation == incarnation) now = &p->items[i];
    }
    if (!now)
        now = part_add(
            p, &(struct op_part){ .incarnation = incarnation, .replica = l->own, .to = UINT64_MAX, .is_own = true });
    now->adds += pending->adds;
    now->total += pending->total;
    if (pending->cleared) now->cleared = pending->cleared;
}

/* Finds the most that any reset, or with by_own any reset of the same replica, has cleared of the part. Returns false
 * if a reset observed writes beyond a divergence within the incarnation that this node has not resolved yet. */
static bool part_cleared(const struct parts *p, const struct op_part *part, bool by_own,
                         struct cleared_prefix *ret_most)
{
    *ret_most = (struct cleared_prefix){ .incarnation = part->incarnation };
    for (uint32_t i = 0; i < p->count; i++) {
        const struct cleared *c = by_own && p->items[i].replica != part->replica ? NULL : p->items[i].cleared;
        for (uint32_t k = 0; c && k < c->count; k++) {
            if (c->incarnations[k].incarnation != part->incarnation) continue;
            if (c->incarnations[k].seq > part->to) return false;
            if (c->incarnations[k].adds > ret_most->adds) *ret_most = c->incarnations[k];
        }
    }
    return true;
}

/* --- a reset --- */

struct clearing {
    const struct node_ops *ops;
    uint32_t counter;
    struct parts parts;
};

static void visit_clear(void *context, const struct visit *visit)
{
    struct clearing *c = context;
    parts_find(c->ops, c->counter, visit, &c->parts);
}

/* Returns false if that much was already cleared. */
static bool cleared_raise(struct cleared *c, const struct cleared_prefix *observed)
{
    uint32_t at = 0;
    while (at < c->count && c->incarnations[at].incarnation != observed->incarnation) at++;
    if (at == c->count)
        c->incarnations[c->count++] = (struct cleared_prefix){ .incarnation = observed->incarnation };
    else if (observed->adds <= c->incarnations[at].adds)
        return false;
    c->incarnations[at] = *observed;
    return true;
}

/* Starts from everything that the incarnation had cleared before. */
static struct cleared *cleared_new(struct op_log *d, const struct cleared *before, uint32_t more)
{
    const uint32_t count = before ? before->count : 0;
    struct cleared *c = calloc(1, sizeof *c + ((size_t)count + more) * sizeof c->incarnations[0]);
    REQUIRE(c);
    if (before) memcpy(c, before, sizeof *c + count * sizeof c->incarnations[0]);
    c->next = d->cleared;
    d->cleared = c;
    return c;
}

/* Shrinks the newest record to fit, because every operation on a counter that was ever reset has one. */
static struct cleared *cleared_fit(struct op_log *d)
{
    struct cleared *c = realloc(d->cleared, sizeof *c + (size_t)d->cleared->count * sizeof c->incarnations[0]);
    REQUIRE(c);
    d->cleared = c;
    return c;
}

void op_log_clear(struct sim *s, uint32_t node, uint32_t counter, bool all)
{
    struct node_ops l;
    const struct counter_record *f = &s->registry.counters[counter];
    if (!op_log_is_enabled(s)) return;
    node_ops_begin(&l, s, node);
    struct clearing c = { .ops = &l, .counter = counter };
    cell_visit(node_keyspace(sim_node(s, node)), bytes_of(f->name, f->name_len), visit_clear, &c);
    REQUIRE(c.parts.count > 0);
    const struct op_part *parts = c.parts.items, *own = &parts[c.parts.count - 1]; /* the current incarnation */
    struct cleared *cleared = cleared_new(&s->op_log, own->cleared, c.parts.count);
    for (uint32_t i = 0; i < c.parts.count; i++) {
        const struct op_part *part = &parts[i];
        const struct cleared_prefix observed = { part->incarnation, part->adds, part->is_own ? 0 : part->seq,
                                                 part->total };
        if (all || part->is_own || part->is_former) cleared_raise(cleared, &observed);
    }
    cleared->assigns |= all;
    sim_machine(s, node)->op_log.pending[counter].cleared = cleared;
    node_ops_end(&l);
}

static bool is_own_incarnation(const struct parts *p, uint32_t incarnation)
{
    for (uint32_t i = 0; i < p->count; i++) {
        if (p->items[i].incarnation == incarnation) return p->items[i].is_own;
    }
    return false;
}

/* An inherited self baseline covers everything before it, including what earlier incarnations cleared themselves. */
static bool cleared_inherit_own(struct cleared *c, const struct parts *p)
{
    bool has_changed = false, is_covered = false;
    for (uint32_t i = p->count; i-- > 0;) {
        const struct op_part *part = &p->items[i];
        struct cleared_prefix most, own;
        if (!part->is_own || !part_cleared(p, part, true, &own) || !part_cleared(p, part, false, &most)) continue;
        is_covered |= most.adds > own.adds;
        if (is_covered && most.adds > 0) has_changed |= cleared_raise(c, &most);
    }
    return has_changed;
}

/* An entry inherits what earlier incarnations cleared of other replicas, and what others cleared of this one. Each
 * earlier incarnation keeps its own record of the local writes that it cleared. */
static bool cleared_inherit(struct cleared *c, const struct parts *p)
{
    bool has_changed = false;
    uint32_t assigner = 0; /* the latest */
    for (uint32_t i = 0; i < p->count; i++) {
        const struct op_part *part = &p->items[i];
        for (uint32_t k = 0; part->is_own && part->cleared && k < part->cleared->count; k++) {
            if (!is_own_incarnation(p, part->cleared->incarnations[k].incarnation))
                has_changed |= cleared_raise(c, &part->cleared->incarnations[k]);
        }
        has_changed |= part->is_own && part->cleared && !p->items[p->count - 1].cleared; /* the assignment */
        if (part->is_own && part->cleared && part->cleared->assigner > 0) assigner = part->cleared->assigner;
    }
    has_changed |= cleared_inherit_own(c, p);
    has_changed |= c->assigner != assigner;
    c->assigner = assigner;
    return has_changed;
}

static void visit_inherit(void *context, const struct visit *visit)
{
    const struct node_ops *l = context;
    struct op_log *d = &l->s->op_log;
    struct op_log_machine *machine = &sim_machine(l->s, l->node)->op_log;
    const uint32_t counter = registry_counter(&l->s->registry, visit->name);
    const struct pending_op *pending = &machine->pending[counter];
    struct parts p;
    uint32_t most = 0;
    parts_find(l, counter, visit, &p);
    for (uint32_t i = 0; i < p.count; i++) most += 1 + (p.items[i].cleared ? p.items[i].cleared->count : 0);
    const struct cleared *before = p.items[p.count - 1].cleared;
    struct cleared *cleared = cleared_new(d, before, most);
    if (cleared_inherit(cleared, &p) || (before && pending->written)) {
        machine->pending[counter].cleared = cleared_fit(d);
    } else {
        d->cleared = cleared->next;
        free(cleared);
    }
}

void op_log_inherit_resets(struct sim *s, uint32_t node)
{
    struct keyspace *k = node_keyspace(sim_node(s, node));
    const struct op_log_machine *machine = &sim_machine(s, node)->op_log;
    struct node_ops l;
    if (!s->op_log.cleared || s->options.skew_ms > 0) return;
    node_ops_begin(&l, s, node);
    for (uint32_t c = 0; c < machine->pending_cap && c < s->registry.counters_count; c++) {
        const struct counter_record *f = &s->registry.counters[c];
        const bool is_pending = machine->pending[c].changed || machine->pending[c].written;
        if (is_pending && counter_record_holds_value(f))
            cell_visit(k, bytes_of(f->name, f->name_len), visit_inherit, &l);
    }
    node_ops_end(&l);
}

const struct cleared *cleared_commit(struct pending_op *pending, uint32_t incarnation, const struct entry *entry)
{
    struct cleared *cleared = pending->cleared;
    pending->cleared = NULL;
    if (!cleared) return NULL;
    for (uint32_t i = 0; i < cleared->count; i++) {
        if (cleared->incarnations[i].incarnation == INCARNATION_NEXT)
            cleared->incarnations[i].incarnation = incarnation;
    }
    if (cleared->assigns) cleared->assigner = incarnation;
    cleared->assigns = false;
    cleared->assigned = entry->extras ? entry->extras->assigned : (struct assignment){ 0 };
    return cleared;
}

static void hold_cleared(const struct op_log *d, uint32_t counter, const struct cleared *c, struct held_ops *held)
{
    for (uint32_t i = 0; c && i < c->count; i++) {
        const struct incarnation_ops *of = &d->incarnations[c->incarnations[i].incarnation];
        const struct logged_op *op = logged_op_at(of, counter, UINT64_MAX);
        while (op && op->adds > c->incarnations[i].adds) op = op->before > 0 ? &of->ops[op->before - 1] : NULL;
        if (!op) continue;
        const uint64_t to = of->start + (uint64_t)(op - of->ops) + 1;
        held_ops_raise(held, c->incarnations[i].incarnation, counter, (struct held_seqs){ to, to });
    }
}

/* An incarnation's last published operation has all its resets that any other node can have seen. */
void cleared_hold(const struct op_log *d, struct held_ops *held)
{
    for (uint32_t incarnation = 1; incarnation < d->count; incarnation++) {
        const struct incarnation_ops *b = &d->incarnations[incarnation];
        for (uint32_t i = 0; i < b->count; i++) {
            const uint64_t seq = b->start + i + 1;
            if (b->ops[i].adds == 0)
                held_ops_raise(held, incarnation, b->ops[i].counter, (struct held_seqs){ seq, seq });
        }
        for (uint32_t counter = 0; counter < b->last_cap; counter++) {
            const struct logged_op *last = logged_op_at(b, counter, b->published);
            if (last) hold_cleared(d, counter, last->cleared, held);
        }
    }
}

void cleared_explain(const struct op_log *d, uint32_t counter)
{
    for (uint32_t incarnation = 1; incarnation < d->count; incarnation++) {
        const struct incarnation_ops *b = &d->incarnations[incarnation];
        const struct logged_op *op = logged_op_at(b, counter, UINT64_MAX);
        if (!op) continue;
        const unsigned long long seq_last = b->start + (uint64_t)(op - b->ops) + 1;
        fprintf(stderr, "incarnation %u (n%u, after %llu): %u adds, %lld, up to seq %llu; cleared", incarnation,
                b->machine, (unsigned long long)b->start, op->adds, (long long)op->total, seq_last);
        for (uint32_t k = 0; op->cleared && k < op->cleared->count; k++)
            fprintf(stderr, " %u of %u", op->cleared->incarnations[k].adds, op->cleared->incarnations[k].incarnation);
        fprintf(stderr, "\n");
    }
}

/* --- checking a value --- */

static void explain_assigned(const struct assignment *a)
{
    if (a->timestamp.time == 0) return;
    fprintf(stderr, "; assigned %s%lld at %llu", a->has_value ? "" : "none, ", (long long)a->value,
            (unsigned long long)a->timestamp.time);
}

/* Prints the state behind a failure. */
static void explain(const struct node_ops *l, const struct parts *p, const struct visit *visit)
{
    for (uint32_t i = 0; i < p->count; i++) {
        const struct op_part *part = &p->items[i];
        const struct incarnation_ops *b = &l->s->op_log.incarnations[part->incarnation];
        fprintf(stderr, "incarnation %u (n%u, after %llu): %u adds, %lld, up to seq %llu%s; cleared", part->incarnation,
                part->incarnation != INCARNATION_NEXT ? b->machine : l->node, (unsigned long long)b->start, part->adds,
                (long long)part->total, (unsigned long long)part->seq, part->is_own ? ", own" : "");
        for (uint32_t k = 0; part->cleared && k < part->cleared->count; k++)
            fprintf(stderr, " %u of %u", part->cleared->incarnations[k].adds,
                    part->cleared->incarnations[k].incarnation);
        if (part->cleared) explain_assigned(&part->cleared->assigned);
        fprintf(stderr, "%s\n", part->is_latest ? "; latest" : "");
    }
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct replica_entry *stored = &visit->entries[i];
        const struct extras *x = stored->entry.extras;
        fprintf(stderr, "replica %u: seq %llu, net %lld, self baseline %llu, %lld; baselines", stored->replica,
                (unsigned long long)stored->entry.seq, (long long)stored->entry.net,
                (unsigned long long)(x ? x->self_baseline.seq : 0), (long long)(x ? x->self_baseline.net : 0));
        for (uint32_t k = 0; x && k < x->baselines.count; k++) {
            const struct replica_baseline *item = &x->baselines.items[k];
            fprintf(stderr, " %u%s:%llu,%lld", item->replica, item->incarnation_id ? "*" : "",
                    (unsigned long long)item->baseline.seq, (long long)item->baseline.net);
            if (item->resolved) fprintf(stderr, "->%u", item->resolved);
        }
        if (x) explain_assigned(&x->assigned);
        fprintf(stderr, "; incarnations");
        for (uint32_t k = l->first[stored->replica]; k < l->first[stored->replica + 1]; k++)
            fprintf(stderr, " %u after %llu", l->ranges[k].incarnation, (unsigned long long)l->ranges[k].from);
        fprintf(stderr, "\n");
    }
}

/* Whether other nodes have reassigned an incarnation that this node has not. Their later resets name the new
 * replica. */
static bool is_reassigned_elsewhere(const struct node_ops *l, uint32_t replica)
{
    const struct replicas *replicas = node_replicas(sim_node(l->s, l->node));
    for (uint32_t k = l->first[replica]; k < l->first[replica + 1]; k++) {
        const struct id128 id = incarnations_reassigned_id(
            replicas_id(replicas, replica), l->s->op_log.incarnations[l->ranges[k].incarnation].incarnation_id);
        if (l->ranges[k].incarnation != 0 && replicas_find(replicas, &id) != REPLICA_NONE) return true;
    }
    return false;
}

/* Whether the entry only carried a value assigned before the divergence. The original replica holds that value or its
 * successor. */
static bool is_from_before(const struct parts *p, const struct op_part *part)
{
    const uint32_t assigner = part->cleared->assigner;
    for (uint32_t i = 0; i < p->count; i++) {
        if (p->items[i].incarnation == assigner && p->items[i].replica == part->replica) return false;
    }
    return part->cleared->assigned.has_value;
}

/* Divergent histories can assign at the same timestamp. Then a delete wins, and otherwise the larger value. */
static bool beats(const struct sim *s, const struct assignment *a, const struct assignment *b)
{
    if (!timestamp_equal(a->timestamp, b->timestamp))
        return timestamp_is_later(s->registry.replicas, a->timestamp, b->timestamp);
    return b->has_value && (!a->has_value || a->value > b->value);
}

static bool has_excluded_node(const struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (sim_machine(s, i)->is_excluded) return true;
    }
    return false;
}

struct shown {
    int128 value;
    bool exists;
};

static void shown_add(struct shown *sum, const struct op_part *part, const struct cleared_prefix *most)
{
    if (most->adds >= part->adds) return;
    sum->value += part->total - most->total;
    sum->exists = true;
}

/* Whether the owner recorded more as cleared than its entry here shows, and the last disk with that record is lost. */
static bool is_owner_record_lost(const struct op_log *d, uint32_t counter, const struct cleared_prefix *recorded)
{
    for (uint32_t incarnation = 1; incarnation < d->count; incarnation++) {
        const struct incarnation_ops *b = &d->incarnations[incarnation];
        const struct logged_op *last = logged_op_at(b, counter, b->acknowledged);
        if (!last || !last->is_lost || !last->cleared || b->machine != d->incarnations[recorded->incarnation].machine)
            continue;
        for (uint32_t i = 0; i < last->cleared->count; i++) {
            const struct cleared_prefix *c = &last->cleared->incarnations[i];
            if (c->incarnation == recorded->incarnation && c->adds > recorded->adds) return true;
        }
    }
    return false;
}

/* Whether the parts from index `from` on add up to the visited value if some replicas are cleared only by their own
 * entries. A reset drops a baseline once every disk has the owner's entry with the same information. If the last of
 * those disks is lost and an old disk has the earlier entry, no record of the reset remains. */
static bool matches_without_baselines(const struct node_ops *l, uint32_t counter, const struct parts *p, uint32_t from,
                                      struct shown sum, const struct visit *visit)
{
    if (from == p->count) return visit->value == value_clamped(sum.value) && visit->exists == sum.exists;
    struct shown without = sum;
    bool is_gone = false;
    uint32_t end = from;
    for (; end < p->count && p->items[end].replica == p->items[from].replica; end++) {
        const struct op_part *part = &p->items[end];
        struct cleared_prefix most, own;
        if (!part_cleared(p, part, false, &most) || !part_cleared(p, part, true, &own)) return false;
        shown_add(&sum, part, &most);
        shown_add(&without, part, &own);
        is_gone |= own.adds < most.adds && is_owner_record_lost(&l->s->op_log, counter, &own);
    }
    return matches_without_baselines(l, counter, p, end, sum, visit) ||
           (is_gone && matches_without_baselines(l, counter, p, end, without, visit));
}

void cleared_check(const struct node_ops *l, uint32_t counter, const struct visit *visit)
{
    struct sim *s = l->s;
    struct parts p;
    struct assignment assigned = { 0 };
    struct shown sum = { 0 };
    if (s->options.skew_ms > 0 || s->registry.counters[counter].is_untracked) return;
    if (s->is_unresolvable) return; /* unresolvable: a reset of one history also clears the other */
    /* Until it has caught up, a node with an old disk holds resets of entries that the others have collected. */
    if (s->options.has_gc && s->disks_old + s->disks_copied > 0 && (!s->is_quiescent || has_excluded_node(s))) return;
    for (uint32_t i = 0; i < visit->count; i++) {
        if (is_reassigned_elsewhere(l, visit->entries[i].replica)) return;
    }
    parts_find(l, counter, visit, &p);
    for (uint32_t i = 0; i < p.count; i++) {
        const struct cleared *c = p.items[i].cleared;
        if (c && c->assigns) return;
        const bool holds = p.items[i].is_latest || !s->options.has_gc;
        if (c && holds && c->assigned.timestamp.time > 0 && beats(s, &c->assigned, &assigned) &&
            !is_from_before(&p, &p.items[i]))
            assigned = c->assigned;
        struct cleared_prefix most;
        if (!part_cleared(&p, &p.items[i], false, &most)) return;
        shown_add(&sum, &p.items[i], &most);
    }
    const struct shown set = { assigned.has_value ? assigned.value : 0, assigned.has_value };
    const int128 value = sum.value + set.value;
    const bool exists = sum.exists || set.exists;
    s->tally->checks[CHECK_READ_RESET]++;
    if (visit->value == value_clamped(value) && visit->exists == exists) return;
    const bool may_lack_baselines = s->options.has_gc && s->disks_old + s->disks_copied > 0;
    if (may_lack_baselines && matches_without_baselines(l, counter, &p, 0, set, visit)) return;
    explain(l, &p, visit);
    if (visit->value != value_clamped(value))
        oracle_fail(s, l->node, "READ_RESET", "%s shows %lld, its operations add up to %lld",
                    s->registry.counters[counter].name, (long long)visit->value, (long long)value);
    if (visit->exists != exists)
        oracle_fail(s, l->node, "EXISTS", "%s %s, contrary to its operations", s->registry.counters[counter].name,
                    visit->exists ? "exists" : "does not exist");
}
