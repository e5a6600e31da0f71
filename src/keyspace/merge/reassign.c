/* SPDX-License-Identifier: Apache-2.0 */
/* Splitting a replica at a fork: two processes wrote on from the same state of it, so what they wrote since must be
 * told apart. The older versions that were kept since the fork's boot began make that possible anywhere, at any time,
 * without asking anybody: an entry (q, net) that was (p, base) before is taken apart into (p, base) of the replica and
 * (q, net - base) of the one that the fork is from now on. Both together add up to what the entry did. */
#include "base/alloc.h"
#include "crdt/replicas.h"
#include "keyspace/merge/provenance.h"
#include "keyspace/replica.h"
#include "keyspace/store/counter.h"

struct split {
    struct keyspace *k;
    uint32_t from, to;
    uint64_t fork;
    bool is_own;
};

/* An entry taken apart: what it was at the fork (seq 0: nothing), and the versions since, newest first, whose nets are
 * counted from there. */
struct parts {
    struct entry before;
    struct entry after[BLOCK_OLDER_MAX + 1];
    uint32_t after_count;
    struct entry kept[BLOCK_OLDER_MAX]; /* older than `before` */
    uint32_t kept_count;
};

/* Makes it a base for the replica that the version is split from, in one of the version's lists. */
static enum err version_add_base(const struct split *split, const struct parts *p, struct base_list *bases,
                                 struct base seen)
{
    const struct replica_base item = { .replica = split->from, .base = seen };
    struct replica_base items[1 + BASE_STEPS_MAX] = { item };
    struct entry versions[1 + BLOCK_OLDER_MAX] = { p->before };
    memcpy(versions + 1, p->kept, p->kept_count * sizeof *versions);
    const struct trail *trail = replicas_trail(split->k->replicas, split->from);
    const uint32_t steps = base_steps(&item, trail, versions, 1 + p->kept_count, items + 1);
    split->k->has_steps |= steps > 0;
    return base_list_add(bases, items, 1 + steps);
}

/* The value was assigned before the fork. The entry that stays says so, and who went on from that may have deleted it
 * and forgotten when: it would be there again. */
static bool is_value_of(const struct extras *before, const struct extras *x)
{
    return before && before->assigned.has_value && x->assigned.has_value &&
           before->assigned.created == x->assigned.created &&
           (x->assigned.created > 0 ? assignment_compare(&before->assigned, &x->assigned) == 0
                                    : stamp_equal(before->assigned.stamp, x->assigned.stamp));
}

/* The parts up to the fork stay with the entry as it was then. */
static void parts_rebase(struct part_list *parts, struct base before)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < parts->count; i++) {
        const struct part part = parts->items[i];
        if (part.seq > before.seq)
            parts->items[kept++] = (struct part){ part.generation, part.seq, part.net - before.net, part.is_decimal };
    }
    parts->count = kept;
}

/* The fork's share goes on from nothing: what its extras say of the owner's share is counted from there as well. What
 * was cleared of the share before the fork is not the own one any more, and takes a base
 * like any other's, unless the entry that stays says so itself. */
static enum err version_rebase(const struct split *split, const struct parts *p, struct entry *version)
{
    struct extras *x = version->extras;
    const struct base before = { p->before.seq, p->before.net };
    version->net -= before.net;
    if (!x) return ERR_OK;
    const bool has_open_part = entry_has_open_part(version) && x->add_seq > before.seq;
    if (is_value_of(p->before.extras, x)) assignment_replace(&x->assigned, (struct assignment){ 0 });
    parts_rebase(&x->parts, before);
    if (x->add_seq <= before.seq) x->add_seq = 0;
    const struct base self = x->self_base;
    const bool is_since = self.seq > before.seq;
    const uint64_t said = p->before.extras ? p->before.extras->self_base.seq : 0;
    x->self_base = is_since ? (struct base){ self.seq, self.net - before.net } : (struct base){ 0 };
    x->after = has_open_part && extras_have_boundary(x);
    const bool is_said = is_since ? before.seq == 0 : self.seq <= said;
    return is_said ? ERR_OK : version_add_base(split, p, &x->bases, is_since ? before : self);
}

static enum err parts_of(const struct split *split, const struct older *o, uint32_t cell, const struct entry *entry,
                         struct parts *p)
{
    struct entry versions[BLOCK_OLDER_MAX + 1];
    versions[0] = *entry;
    uint32_t count = 1 + older_find(o, cell, split->from, entry->seq, versions + 1);
    *p = (struct parts){ .before = { 0 } };
    for (uint32_t i = 0; i < count; i++) {
        struct entry copy = versions[i];
        enum err err = extras_copy(versions[i].extras, &copy.extras);
        if (err != ERR_OK) return err;
        entry_read_steps(split->k, &copy);
        if (copy.seq > split->fork)
            p->after[p->after_count++] = copy;
        else if (p->before.seq == 0)
            p->before = copy;
        else
            p->kept[p->kept_count++] = copy;
    }
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < p->after_count && err == ERR_OK; i++) err = version_rebase(split, p, &p->after[i]);
    return err;
}

static void parts_release(struct parts *p)
{
    extras_free(p->before.extras);
    for (uint32_t i = 0; i < p->after_count; i++) extras_free(p->after[i].extras);
    for (uint32_t i = 0; i < p->kept_count; i++) extras_free(p->kept[i].extras);
}

/* Rows for both replicas, ready to be added: whatever can fail comes before the first change. */
struct part_rows {
    struct older_row rows[2 * BLOCK_OLDER_MAX];
    uint32_t count;
};

/* The versions' extras are taken over. */
static enum err rows_make(struct part_rows *rows, uint32_t cell, uint32_t replica, struct entry *versions,
                          uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        enum err err = older_make(cell, replica, &versions[i], &rows->rows[rows->count]);
        if (err != ERR_OK) return err;
        versions[i].extras = NULL;
        rows->count++;
    }
    return ERR_OK;
}

static enum err rows_of(const struct split *split, struct older *o, uint32_t cell, struct parts *p,
                        struct part_rows *rows)
{
    rows->count = 0;
    enum err err = rows_make(rows, cell, split->from, p->kept, p->kept_count);
    if (err == ERR_OK) err = rows_make(rows, cell, split->to, p->after + 1, p->after_count - 1);
    if (err == ERR_OK && rows->count > 0) err = older_reserve(o, cell, rows->count);
    return err;
}

static void rows_put(const struct split *split, struct older *o, uint32_t cell, struct part_rows *rows, bool is_newer)
{
    older_retain(o, cell, split->from, NULL, 0);
    if (is_newer) older_retain(o, cell, split->to, NULL, 0);
    for (uint32_t i = 0; i < rows->count; i++) {
        if (is_newer || rows->rows[i].replica == split->from)
            older_add(o, &rows->rows[i]);
        else
            older_unmake(&rows->rows[i]);
    }
    rows->count = 0;
}

static enum err cell_split(const struct split *split, struct shard *s, uint32_t number, struct cell *c,
                           const struct entry *entry)
{
    struct older *o = keyspace_older(split->k, s);
    struct counter_room room;
    const struct entry there = cell_entry(s, c, split->to, &room);
    const uint64_t to_before = there.seq;
    const bool was_bare = entry_is_bare(entry), to_was_bare = entry_is_bare(&there);
    struct parts p;
    struct part_rows rows = { .count = 0 };
    enum err err = parts_of(split, o, number, entry, &p);
    if (err == ERR_OK) err = rows_of(split, o, number, &p, &rows);
    const bool is_bare = err == ERR_OK && entry_is_bare(&p.before);
    const bool to_is_bare = err == ERR_OK && entry_is_bare(&p.after[0]);
    if (err == ERR_OK) err = shard_split_entry(split->k, s, number, split->from, &p.before, split->to, &p.after[0]);
    if (err == ERR_OK) {
        struct replicas *r = split->k->replicas;
        if (was_bare) replicas_note_bare(r, split->from, entry->seq);
        if (is_bare) replicas_note_bare(r, split->from, p.before.seq);
        if (to_was_bare && to_before < entry->seq) replicas_note_bare(r, split->to, to_before);
        if (to_is_bare && to_before < entry->seq) replicas_note_bare(r, split->to, entry->seq);
        rows_put(split, o, number, &rows, to_before < entry->seq);
        replicas_note_entry(split->k->replicas, split->from, entry->seq, p.before.seq);
        if (to_before < entry->seq) replicas_note_entry(split->k->replicas, split->to, to_before, entry->seq);
    }
    for (uint32_t i = 0; i < rows.count; i++) older_unmake(&rows.rows[i]);
    parts_release(&p);
    return err;
}

/* What resets of any replica have seen of what is to be split, before it is. */
static enum err bases_split(const struct split *split, struct shard *s, uint32_t number)
{
    enum err err = shard_write_steps(split->k, s, number);
    if (err == ERR_OK && split->k->has_steps) err = ends_reserve(keyspace_ends(split->k, s));
    if (err == ERR_OK && split->k->has_steps) err = shard_expand(s, number);
    const struct fork fork = { split->from, split->fork };
    if (err == ERR_OK) shard_read_steps(split->k, s, number, keyspace_view(split->k, s), &fork);
    return err;
}

static enum err shard_split_cell(const struct split *split, struct shard *s, uint32_t number)
{
    struct cell *c = shard_cell(s, number);
    REQUIRE(!split->is_own || !c->open);
    enum err err = bases_split(split, s, number);
    if (err != ERR_OK) return err;
    if (split->is_own) shard_disown(s, c);
    struct counter_room room;
    const struct entry entry = cell_entry(s, c, split->from, &room);
    if (entry.seq > split->fork) err = cell_split(split, s, number, c, &entry);
    if (err == ERR_OK) shard_fold(split->k, s, number);
    return err;
}

enum err keyspace_split(struct keyspace *k, uint32_t replica, uint64_t fork, uint32_t to)
{
    struct split split = { .k = k, .from = replica, .to = to, .fork = fork };
    split.is_own = atomic_load_explicit(&k->own, memory_order_relaxed) == replica;
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < k->count && err == ERR_OK; i++) {
        struct shard *s = &k->shards[i];
        uint32_t number = 1;
        for (bool has_more = true; err == ERR_OK && has_more;) {
            spinlock_take(&s->lock);
            for (uint32_t n = 0; n < SLICE_ITEMS && number <= s->cells.used && err == ERR_OK; n++, number++) {
                const struct reader_view by = keyspace_view(k, s);
                struct seen seen;
                shard_see(k, s, number, by, &seen);
                err = shard_split_cell(&split, s, number);
                shard_tell_joined(k, s, number, by, &seen, 0); /* what resets had seen may read in another way */
            }
            has_more = number <= s->cells.used;
            spinlock_give(&s->lock);
        }
    }
    return err;
}

static uint64_t entry_seq(const void *shard, uint32_t cell, uint32_t replica)
{
    const struct shard *s = shard;
    struct counter_room room;
    return cell_entry(s, shard_cell(s, cell), replica, &room).seq;
}

void keyspace_prune(struct keyspace *k, uint32_t replica)
{
    const struct trail *trail = replicas_trail(k->replicas, replica);
    for (uint32_t i = 0; i < k->count; i++) {
        struct shard *s = &k->shards[i];
        uint32_t part = 0;
        for (bool goes_on = true; goes_on;) {
            spinlock_take(&s->lock);
            goes_on = older_prune(keyspace_older(k, s), &part, replica, trail, entry_seq, s);
            spinlock_give(&s->lock);
        }
    }
}
