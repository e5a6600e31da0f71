/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/oracle/op_log_view.h"

#include "crdt/block.h"
#include "node/context.h"
#include "node/strict/writes.h"
#include "sim/world/world.h"

#include <stdlib.h>

/* Off once a node has reported entries of unknown origin (salvage.h, (6)). */
bool op_log_is_enabled(const struct sim *s)
{
    return s->has_op_log && s->guessed == 0;
}

/* The log does not record expiry, so with TTLs and GC any write may be gone. */
static bool may_be_gone(const struct sim *s)
{
    return s->options.has_gc && s->options.skew_ms > 0;
}

static struct op_log_machine *machine_log(const struct sim *s, uint32_t node)
{
    return &sim_machine(s, node)->op_log;
}

/* --- writes --- */

static uint32_t incarnation_find(const struct op_log *d, uint64_t incarnation_id)
{
    for (uint32_t i = d->count; i > 1; i--) {
        if (d->incarnations[i - 1].incarnation_id == incarnation_id) return i - 1;
    }
    return 0;
}

static uint32_t incarnation_add(struct op_log *d, uint64_t incarnation_id, uint64_t start, uint32_t node)
{
    if (d->count == 0) d->count = 1;
    d->incarnations = sim_grow(d->incarnations, &d->cap, d->count, sizeof *d->incarnations);
    d->incarnations[d->count] =
        (struct incarnation_ops){ .incarnation_id = incarnation_id, .start = start, .machine = node };
    return d->count++;
}

static uint32_t last_of(const struct incarnation_ops *b, uint32_t counter)
{
    return counter < b->last_cap ? b->last[counter] : 0;
}

const struct logged_op *logged_op_at(const struct incarnation_ops *b, uint32_t counter, uint64_t seq)
{
    uint32_t index = last_of(b, counter);
    while (index > 0 && b->start + index > seq) index = b->ops[index - 1].before;
    return index > 0 ? &b->ops[index - 1] : NULL;
}

static void op_add(struct incarnation_ops *b, uint32_t counter, const struct pending_op *pending,
                   const struct cleared *cleared)
{
    uint32_t before = last_of(b, counter);
    b->ops = sim_grow(b->ops, &b->cap, b->count, sizeof *b->ops);
    struct logged_op op = before > 0 ? b->ops[before - 1] : (struct logged_op){ .counter = counter };
    op.total += pending->total;
    op.adds += pending->adds;
    op.before = before;
    op.is_lost = false;
    if (cleared) op.cleared = cleared;
    b->ops[b->count++] = op;
    b->last = sim_grow(b->last, &b->last_cap, counter, sizeof *b->last);
    b->last[counter] = b->count;
}

void op_log_release(struct op_log *d)
{
    for (uint32_t i = 1; i < d->count; i++) {
        free(d->incarnations[i].ops);
        free(d->incarnations[i].last);
    }
    free(d->incarnations);
    cleared_release(d);
}

uint64_t op_log_count(const struct op_log *d)
{
    uint64_t count = 0;
    for (uint32_t i = 1; i < d->count; i++) count += d->incarnations[i].count;
    return count;
}

static struct pending_op *pending_of(struct op_log_machine *p, uint32_t counter)
{
    p->pending = sim_grow(p->pending, &p->pending_cap, counter, sizeof *p->pending);
    return &p->pending[counter];
}

void op_log_change(struct sim *s, uint32_t node, uint32_t counter, bool adds, int64_t delta)
{
    struct op_log_machine *p = machine_log(s, node);
    if (!op_log_is_enabled(s)) return;
    struct pending_op *pending = pending_of(p, counter);
    p->changed_count += !pending->changed;
    pending->changed = true;
    pending->total += delta;
    pending->adds += adds;
}

/* With GC, a rewritten entry may record more cleared writes than before, although no client changed the counter. */
static void mark_written(struct sim *s, uint32_t node, struct bytes block)
{
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    REQUIRE(block_open(&reader, block) == ERR_OK);
    while (block_next(&reader, s->registry.replicas, &name, &entry) == ERR_OK) {
        extras_free(entry.extras);
        pending_of(machine_log(s, node), registry_counter(&s->registry, name))->written = true;
    }
}

/* Returns the block's incarnation. */
static uint32_t record_ops(struct sim *s, uint32_t node, struct bytes block)
{
    struct op_log_machine *p = machine_log(s, node);
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    REQUIRE(block_open(&reader, block) == ERR_OK);
    uint32_t incarnation = incarnation_find(&s->op_log, reader.header.incarnation_id);
    if (incarnation == 0)
        incarnation = incarnation_add(&s->op_log, reader.header.incarnation_id, reader.header.from, node);
    struct incarnation_ops *b = &s->op_log.incarnations[incarnation];
    while (block_next(&reader, s->registry.replicas, &name, &entry) == ERR_OK) {
        uint32_t counter = registry_counter(&s->registry, name);
        struct pending_op *pending = pending_of(p, counter);
        const struct cleared *cleared = cleared_commit(pending, incarnation, &entry);
        const bool is_tombstone = entry_is_tombstone(&entry);
        extras_free(entry.extras);
        if (entry.seq != b->start + b->count + 1 || b->machine != node)
            oracle_fail(s, node, "SEQ_MONOTONIC", "own seq %llu of incarnation %llx, which wrote %u from %llu on",
                        (unsigned long long)entry.seq, (unsigned long long)b->incarnation_id, b->count,
                        (unsigned long long)b->start);
        p->changed_count -= pending->changed;
        op_add(b, counter, pending, cleared);
        b->ops[b->count - 1].is_tombstone = is_tombstone;
        *pending = (struct pending_op){ .changed = false };
    }
    return incarnation;
}

static void record_block(struct sim *s, uint32_t node, uint64_t append, struct bytes block)
{
    struct op_log_machine *p = machine_log(s, node);
    struct block_reader reader;
    REQUIRE(block_open(&reader, block) == ERR_OK);
    const uint32_t incarnation = sim_machine(s, node)->ledger.has_proposed
                                     ? incarnation_find(&s->op_log, reader.header.incarnation_id)
                                     : record_ops(s, node, block);
    p->appends = sim_grow(p->appends, &p->appends_cap, p->appends_count, sizeof *p->appends);
    p->appends[p->appends_count++] = (struct op_log_append){ append, reader.header.to, incarnation };
}

void op_log_propose(struct sim *s, uint32_t node, struct bytes writes)
{
    if (!op_log_is_enabled(s)) return;
    for (struct reader r = reader_of(writes); reader_left(&r) > 0;) mark_written(s, node, writes_next_block(&r));
    op_log_inherit_resets(s, node);
    for (struct reader r = reader_of(writes); reader_left(&r) > 0;) {
        const uint32_t incarnation = record_ops(s, node, writes_next_block(&r));
        struct incarnation_ops *b = &s->op_log.incarnations[incarnation];
        b->published = b->start + b->count;
    }
}

static struct bytes record_bytes(const struct record *r)
{
    return bytes_of(r->bytes->ptr + r->skip, r->bytes->len - r->skip);
}

void op_log_append(struct sim *s, uint32_t node, const struct action *action)
{
    const struct record *records = action->as.append.records;
    if (!op_log_is_enabled(s)) return;
    for (uint32_t i = 0; i < action->as.append.count; i++) {
        const bool is_new = records[i].kind == RECORD_OWN && !sim_machine(s, node)->ledger.has_proposed;
        if (is_new && s->options.has_gc) mark_written(s, node, record_bytes(&records[i]));
    }
    op_log_inherit_resets(s, node);
    for (uint32_t i = 0; i < action->as.append.count; i++) {
        if (records[i].kind == RECORD_OWN) record_block(s, node, action->as.append.number, record_bytes(&records[i]));
    }
    uint32_t left = machine_log(s, node)->changed_count;
    s->tally->checks[CHECK_COMMIT_WHOLE]++;
    if (left > 0)
        oracle_fail(s, node, "COMMIT_WHOLE", "append %llu leaves out %u changed counters",
                    (unsigned long long)action->as.append.number, left);
}

void op_log_publish(struct sim *s, uint32_t node, uint64_t append)
{
    const struct op_log_machine *p = machine_log(s, node);
    for (uint32_t i = 0; i < p->appends_count; i++) {
        const struct op_log_append *a = &p->appends[i];
        /* a running clone of the disk may have published more */
        uint64_t *published = &s->op_log.incarnations[a->incarnation].published;
        if (a->number <= append && a->to > *published) *published = a->to;
    }
}

void op_log_acknowledge(struct sim *s, uint32_t node)
{
    const struct machine *m = sim_machine(s, node);
    struct op_log_machine *p = machine_log(s, node);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < p->appends_count; i++) {
        const struct op_log_append *a = &p->appends[i];
        if (a->number <= (s->options.async ? m->written : m->synced))
            s->op_log.incarnations[a->incarnation].acknowledged = a->to;
        if (a->number > m->synced) p->appends[kept++] = *a;
    }
    p->appends_count = kept;
}

void op_log_check_block(struct sim *s, uint32_t node, struct bytes block)
{
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    if (!op_log_is_enabled(s)) return;
    if (block_open(&reader, block) != ERR_OK) oracle_fail(s, node, "SAME_BYTES", "it sends a corrupt block");
    const struct incarnation_ops *b =
        &s->op_log.incarnations[incarnation_find(&s->op_log, reader.header.incarnation_id)];
    while (block_next(&reader, s->registry.replicas, &name, &entry) == ERR_OK) {
        extras_free(entry.extras);
        s->tally->checks[CHECK_SENT_DURABLE]++;
        if (reader.header.incarnation_id == 0) continue;
        if (entry.seq <= b->start || entry.seq > b->published)
            oracle_fail(s, node, "SENT_DURABLE", "seq %llu of incarnation %llx, which has published %llu to %llu",
                        (unsigned long long)entry.seq, (unsigned long long)reader.header.incarnation_id,
                        (unsigned long long)b->start + 1, (unsigned long long)b->published);
        if (b->ops[entry.seq - b->start - 1].counter != registry_counter(&s->registry, name))
            oracle_fail(s, node, "SAME_BYTES", "seq %llu of incarnation %llx is another counter's",
                        (unsigned long long)entry.seq, (unsigned long long)reader.header.incarnation_id);
    }
}

/* --- what a node holds --- */

void node_ops_begin(struct node_ops *l, struct sim *s, uint32_t node)
{
    const struct replicas *replicas = node_replicas(sim_node(s, node));
    const struct view *view = sim_view(s, node);
    uint32_t count = 0, replicas_all = replicas_count(replicas);
    *l = (struct node_ops){ .s = s, .node = node, .own = replicas_find(replicas, &view->replica), .is_whole = true };
    view_drop(view);
    l->first = sim_grow(NULL, &l->first_cap, replicas_all, sizeof *l->first);
    for (uint32_t i = 1; i < replicas_all; i++) {
        const struct incarnation_history *history = replicas_history(replicas, i);
        l->first[i] = count;
        for (uint32_t k = 0; k < history->count; k++) {
            uint64_t to = k + 1 < history->count ? history->incarnations[k + 1].start : UINT64_MAX;
            l->ranges = sim_grow(l->ranges, &l->ranges_cap, count, sizeof *l->ranges);
            l->ranges[count++] = (struct incarnation_range){ incarnation_find(&s->op_log, history->incarnations[k].id),
                                                             history->incarnations[k].start, to };
            if (history->incarnations[k].id == 0) l->is_whole = false;
        }
    }
    l->first[replicas_all] = count;
}

void node_ops_end(struct node_ops *l)
{
    free(l->ranges);
    free(l->first);
}

void held_ops_raise(struct held_ops *h, uint32_t incarnation, uint32_t counter, struct held_seqs held)
{
    uint32_t same = h->count;
    if (incarnation >= h->count) {
        h->rows = sim_grow(h->rows, &same, incarnation, sizeof *h->rows);
        h->caps = sim_grow(h->caps, &h->count, incarnation, sizeof *h->caps);
    }
    h->rows[incarnation] = sim_grow(h->rows[incarnation], &h->caps[incarnation], counter, sizeof **h->rows);
    struct held_seqs *row = &h->rows[incarnation][counter];
    if (held.to > row->to) row->to = held.to;
    if (held.most > row->most) row->most = held.most;
}

static struct held_seqs held_ops_at(const struct held_ops *h, uint32_t incarnation, uint32_t counter)
{
    return incarnation < h->count && counter < h->caps[incarnation] ? h->rows[incarnation][counter]
                                                                    : (struct held_seqs){ 0 };
}

static uint64_t held_ops_to(const struct held_ops *h, uint32_t incarnation, uint32_t counter)
{
    return held_ops_at(h, incarnation, counter).to;
}

static void held_ops_release(struct held_ops *h)
{
    for (uint32_t i = 0; i < h->count; i++) free(h->rows[i]);
    free(h->rows);
    free(h->caps);
    *h = (struct held_ops){ 0 };
}

static void held_ops_copy(struct held_ops *to, const struct held_ops *from)
{
    held_ops_release(to);
    for (uint32_t incarnation = 1; incarnation < from->count; incarnation++) {
        for (uint32_t c = 0; c < from->caps[incarnation]; c++) {
            if (from->rows[incarnation][c].most > 0) held_ops_raise(to, incarnation, c, from->rows[incarnation][c]);
        }
    }
}

void op_log_machine_release(struct op_log_machine *p)
{
    held_ops_release(&p->disk);
    held_ops_release(&p->image);
    free(p->pending);
    free(p->appends);
}

static uint64_t seq_of(const struct incarnation_ops *b, const struct logged_op *op)
{
    return b->start + (uint64_t)(op - b->ops) + 1;
}

static void visit_collect(void *context, const struct visit *visit)
{
    struct node_ops *l = context;
    const struct replicas *replicas = node_replicas(sim_node(l->s, l->node));
    uint32_t counter = registry_counter(&l->s->registry, visit->name);
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct replica_entry *stored = &visit->entries[i];
        uint64_t seq = stored->entry.seq;
        const struct replica_version *version = replicas_version(replicas, stored->replica);
        const bool is_below = seq <= version->durable || (seq > version->known && seq <= version->unclaimed);
        const bool is_durable = is_below && !(l->is_cautious && version->filling > 0);
        for (uint32_t k = l->first[stored->replica]; k < l->first[stored->replica + 1]; k++) {
            const struct incarnation_range *range = &l->ranges[k];
            if (range->from >= seq || range->incarnation == 0) continue;
            const uint64_t to = range->to < seq ? range->to : seq;
            held_ops_raise(l->holding, range->incarnation, counter, (struct held_seqs){ is_durable ? to : 0, to });
        }
    }
}

/* Adds what a running node has on disk. Returns false if it met an unknown incarnation. A late entry below the durable
 * version looks durable before it is synced, so is_cautious treats its whole replica as uncertain until then. */
static bool collect_more(struct sim *s, uint32_t node, bool is_cautious, struct held_ops *holding)
{
    struct node_ops l;
    struct walk walk = { 0 };
    node_ops_begin(&l, s, node);
    l.holding = holding;
    l.is_cautious = is_cautious;
    while (keyspace_walk(node_keyspace(sim_node(s, node)), &walk, 1024, visit_collect, &l)) continue;
    node_ops_end(&l);
    return l.is_whole;
}

static bool collect(struct sim *s, uint32_t node, struct held_ops *holding)
{
    held_ops_release(holding);
    return collect_more(s, node, false, holding);
}

/* The writes that recovery from this disk must find. */
static void collect_for_recovery(struct sim *s, uint32_t node, struct held_ops *holding)
{
    held_ops_release(holding);
    collect_more(s, node, true, holding);
}

/* --- restarts and disks --- */

/* Recovery has synced everything that it read. */
static void mark_recovered(struct op_log *d, const struct held_ops *now)
{
    for (uint32_t incarnation = 1; incarnation < now->count; incarnation++) {
        for (uint32_t c = 0; c < now->caps[incarnation]; c++) {
            uint64_t to = now->rows[incarnation][c].to;
            if (to > d->incarnations[incarnation].published) d->incarnations[incarnation].published = to;
        }
    }
}

/* Whether all the incarnation's writes to the counter up to `to` are cleared, and so may be absent. */
static bool is_cleared(const struct sim *s, const struct held_ops *cleared, uint32_t incarnation, uint32_t counter,
                       uint64_t to)
{
    const struct incarnation_ops *b = &s->op_log.incarnations[incarnation];
    const struct logged_op *op = logged_op_at(b, counter, to);
    return !op || seq_of(b, op) <= held_ops_to(cleared, incarnation, counter);
}

static void check_recovered(struct sim *s, uint32_t node, const struct held_ops *before, const struct held_ops *now)
{
    struct held_ops cleared = { 0 };
    if (s->options.has_gc) cleared_hold(&s->op_log, &cleared);
    for (uint32_t incarnation = 1; incarnation < before->count; incarnation++) {
        for (uint32_t c = 0; c < before->caps[incarnation]; c++) {
            const uint64_t to = before->rows[incarnation][c].to;
            s->tally->checks[CHECK_RECOVERED]++;
            if (to <= held_ops_at(now, incarnation, c).most) continue;
            /* An entry of a later incarnation covered all of this one. After its reassignment, this one's last
             * operation does. */
            const struct incarnation_ops *b = &s->op_log.incarnations[incarnation];
            const struct logged_op *last = logged_op_at(b, c, to);
            if (!last || seq_of(b, last) <= held_ops_at(now, incarnation, c).most) continue;
            if (s->options.has_gc && is_cleared(s, &cleared, incarnation, c, to)) continue;
            oracle_fail(s, node, "RECOVERED", "%s had incarnation %llx up to seq %llu on disk, %llu came back",
                        s->registry.counters[c].name,
                        (unsigned long long)s->op_log.incarnations[incarnation].incarnation_id, (unsigned long long)to,
                        (unsigned long long)held_ops_to(now, incarnation, c));
        }
    }
    held_ops_release(&cleared);
}

void op_log_started(struct sim *s, uint32_t node)
{
    struct held_ops now = { 0 }, *before = &machine_log(s, node)->disk;
    if (!op_log_is_enabled(s)) return;
    const bool is_whole = collect(s, node, &now);
    if (s->corruptions && sim_machine(s, node)->is_diverged)
        op_log_lose_data(s, node, &now); /* the recovered state is the new reference */
    else if (is_whole && !may_be_gone(s))
        check_recovered(s, node, before, &now);
    mark_recovered(&s->op_log, &now);
    held_ops_release(before);
    *before = now;
    if (s->corruptions) op_log_audit(s, node); /* before peers repair it */
}

void op_log_end(struct sim *s, uint32_t node)
{
    struct op_log_machine *p = machine_log(s, node);
    if (!op_log_is_enabled(s)) return;
    collect_for_recovery(s, node, &p->disk);
    for (uint32_t i = 0; i < p->pending_cap; i++) p->pending[i] = (struct pending_op){ .changed = false };
    p->changed_count = p->appends_count = 0;
}

static bool is_elsewhere(const struct sim *s, uint32_t incarnation, uint32_t counter, uint64_t seq)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!sim_machine(s, i)->is_removed && held_ops_to(&machine_log(s, i)->disk, incarnation, counter) >= seq)
            return true;
    }
    return false;
}

void op_log_lose_data(struct sim *s, uint32_t node, const struct held_ops *holds)
{
    struct held_ops before = { 0 }, *disk = &machine_log(s, node)->disk;
    if (!op_log_is_enabled(s)) return;
    held_ops_copy(&before, disk);
    if (holds != disk) held_ops_release(disk);
    if (holds && holds != disk) held_ops_copy(disk, holds);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (sim_is_up(s, i)) collect(s, i, &machine_log(s, i)->disk);
    }
    for (uint32_t incarnation = 1; incarnation < s->op_log.count; incarnation++) {
        struct incarnation_ops *b = &s->op_log.incarnations[incarnation];
        for (uint32_t i = 0; i < b->count && b->start + i + 1 <= b->acknowledged; i++) {
            struct logged_op *op = &b->ops[i];
            uint64_t seq = b->start + i + 1;
            bool was_here = b->machine == node || held_ops_at(&before, incarnation, op->counter).most >= seq;
            if (was_here && !is_elsewhere(s, incarnation, op->counter, seq)) op->is_lost = true;
        }
    }
    held_ops_release(&before);
}

#define LINK_LINGER_MS 10000u /* for this long after an exit, peers may rely on the node's last digest */

/* The keyspace does not show a synced entry of the writer once an unsynced one has replaced it. */
static bool writer_has_synced(struct sim *s, uint32_t incarnation, uint64_t seq)
{
    const struct incarnation_ops *b = &s->op_log.incarnations[incarnation];
    if (!sim_is_up(s, b->machine) || sim_machine(s, b->machine)->has_left) return false;
    const struct node *writer = sim_node(s, b->machine);
    const struct replica_version *own = replicas_version(writer->replicas, writer->own);
    return own->incarnation_id == b->incarnation_id && own->durable >= seq;
}

void op_log_left(struct sim *s, uint32_t node)
{
    struct held_ops mine = { 0 }, others = { 0 };
    bool is_exact =
        op_log_is_enabled(s) && !may_be_gone(s) && s->disks_lost + s->disks_old + s->disks_copied + s->corruptions == 0;
    sim_machine(s, node)->has_left = true;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct machine *m = sim_machine(s, i);
        is_exact &= m->up || m->has_left || m->ended_ms + LINK_LINGER_MS < s->now_ms;
    }
    if (!is_exact) return;
    is_exact = collect(s, node, &mine);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (sim_is_up(s, i) && !sim_machine(s, i)->has_left) is_exact &= collect_more(s, i, false, &others);
    }
    if (s->options.has_gc) cleared_hold(&s->op_log, &others);
    for (uint32_t incarnation = 1; incarnation < mine.count && is_exact; incarnation++) {
        for (uint32_t c = 0; c < mine.caps[incarnation]; c++) {
            s->tally->checks[CHECK_LEFT]++;
            if (is_cleared(s, &others, incarnation, c, mine.rows[incarnation][c].to)) continue;
            if (writer_has_synced(s, incarnation, mine.rows[incarnation][c].to)) continue;
            oracle_fail(s, node, "LEFT", "%s up to seq %llu of incarnation %llx is on no remaining node's disk",
                        s->registry.counters[c].name, (unsigned long long)mine.rows[incarnation][c].to,
                        (unsigned long long)s->op_log.incarnations[incarnation].incarnation_id);
        }
    }
    held_ops_release(&mine);
    held_ops_release(&others);
}

static void collect_from(struct sim *s, uint32_t node, struct held_ops *holding)
{
    if (!op_log_is_enabled(s)) return;
    if (sim_is_up(s, node))
        collect_for_recovery(s, node, holding);
    else
        held_ops_copy(holding, &machine_log(s, node)->disk);
}

void op_log_image(struct sim *s, uint32_t node)
{
    collect_from(s, node, &machine_log(s, node)->image);
}

void op_log_copy(struct sim *s, uint32_t node, uint32_t of)
{
    collect_from(s, of, &machine_log(s, node)->disk);
}

/* --- audits --- */

#define COUNTED_MAX 1024u

/* The incarnations already counted in one counter. */
struct counted {
    uint32_t incarnations[COUNTED_MAX], count;
};

static int128 sum_of_replica(struct node_ops *l, uint32_t counter, uint32_t replica, uint64_t seq,
                             struct counted *counted)
{
    int128 sum = 0;
    for (uint32_t k = l->first[replica]; k < l->first[replica + 1]; k++) {
        const struct incarnation_range *range = &l->ranges[k];
        if (range->from >= seq || range->incarnation == 0) continue;
        const struct incarnation_ops *b = &l->s->op_log.incarnations[range->incarnation];
        const struct logged_op *op = logged_op_at(b, counter, range->to < seq ? range->to : seq);
        if (!op) continue;
        for (uint32_t i = 0; i < counted->count; i++) {
            if (counted->incarnations[i] == range->incarnation)
                oracle_fail(l->s, l->node, "READ_EXACT", "%s counts the writes of incarnation %llx twice",
                            l->s->registry.counters[counter].name, (unsigned long long)b->incarnation_id);
        }
        REQUIRE(counted->count < COUNTED_MAX);
        counted->incarnations[counted->count++] = range->incarnation;
        sum += op->total;
    }
    return sum;
}

static void visit_check(void *context, const struct visit *visit)
{
    struct node_ops *l = context;
    struct sim *s = l->s;
    struct counted counted, alone;
    counted.count = 0; /* zeroing the array would dominate the audit */
    uint32_t counter = registry_counter(&s->registry, visit->name);
    if (!counter_record_holds_value(&s->registry.counters[counter])) return;
    const struct op_log_machine *p = machine_log(s, l->node);
    int128 value = counter < p->pending_cap ? p->pending[counter].total : 0;
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct replica_entry *stored = &visit->entries[i];
        if (stored->entry.seq == 0) continue;
        const bool is_own = stored->replica == l->own; /* counted below, with all its writes */
        alone.count = 0;
        int128 net = sum_of_replica(l, counter, stored->replica, stored->entry.seq, is_own ? &alone : &counted);
        s->tally->checks[CHECK_SAME_BYTES]++;
        if (net != stored->entry.net && !s->options.has_gc) /* after GC the net may restart from 0 */
            oracle_fail(s, l->node, "SAME_BYTES",
                        "%s of replica %u, seq %llu has net %lld; its incarnations counted %lld",
                        visit->name.len > 0 ? s->registry.counters[counter].name : "", stored->replica,
                        (unsigned long long)stored->entry.seq, (long long)stored->entry.net, (long long)net);
        if (!is_own) value += net;
    }
    value += sum_of_replica(l, counter, l->own, UINT64_MAX, &counted);
    if (s->options.commands) {
        cleared_check(l, counter, visit);
        return;
    }
    s->tally->checks[CHECK_READ_EXACT]++;
    if (visit->value != value_clamped(value))
        oracle_fail(s, l->node, "READ_EXACT", "%s shows %lld, expected %lld", s->registry.counters[counter].name,
                    (long long)visit->value, (long long)value);
}

/* While a node catches up, reads may show too much, but must not lose uncleared writes that it held. */
static void check_kept(struct sim *s, uint32_t node)
{
    struct held_ops now = { 0 }, *before = &machine_log(s, node)->disk;
    if (may_be_gone(s) || s->disks_old + s->disks_copied > 0) return;
    if (collect(s, node, &now)) check_recovered(s, node, before, &now);
    held_ops_release(before);
    *before = now;
}

void op_log_audit(struct sim *s, uint32_t node)
{
    struct node_ops l;
    struct walk walk = { 0 };
    if (!op_log_is_enabled(s) || !sim_is_up(s, node)) return;
    if (oracle_catches_up(s, node)) {
        check_kept(s, node);
        return;
    }
    node_ops_begin(&l, s, node);
    while (l.is_whole && keyspace_walk(node_keyspace(sim_node(s, node)), &walk, 1024, visit_check, &l)) continue;
    node_ops_end(&l);
}

void op_log_check_quiescent(struct sim *s, uint32_t node)
{
    struct held_ops held = { 0 };
    if (!op_log_is_enabled(s) || may_be_gone(s)) return;
    bool is_whole = collect(s, node, &held);
    if (s->options.has_gc) cleared_hold(&s->op_log, &held);
    for (uint32_t incarnation = 1; incarnation < s->op_log.count && is_whole; incarnation++) {
        const struct incarnation_ops *b = &s->op_log.incarnations[incarnation];
        for (uint32_t i = 0; i < b->count && b->start + i + 1 <= b->acknowledged; i++) {
            const struct logged_op *op = &b->ops[i];
            s->tally->checks[CHECK_QUIESCENT_VALUE]++;
            if (op->is_lost || held_ops_to(&held, incarnation, op->counter) >= b->start + i + 1) continue;
            cleared_explain(&s->op_log, op->counter);
            oracle_fail(s, node, "QUIESCENT_VALUE", "%s lacks seq %llu that n%u acknowledged of incarnation %llx",
                        s->registry.counters[op->counter].name, (unsigned long long)b->start + i + 1, b->machine,
                        (unsigned long long)b->incarnation_id);
        }
    }
    held_ops_release(&held);
}
