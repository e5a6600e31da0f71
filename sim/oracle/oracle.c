/* SPDX-License-Identifier: Apache-2.0 */
/* Checks each journal append as the node submits it. Its entries join the ledger once they are merged (peers' entries)
 * or published (its own). */
#include "sim/world/world.h"

#include "crdt/block.h"
#include "crdt/replicas.h"
#include "keyspace/section.h"
#include "node/context.h"
#include "node/gc/discards.h"
#include "node/replication/merge_queue.h"
#include "node/rotation.h"
#include "sim/cell.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define SLICE_BYTES_PER_CELL 128u /* the least that a step merges, for each of slice_cells */

void oracle_fail(struct sim *s, uint32_t node, const char *check, const char *format, ...)
{
    va_list arguments;
    fflush(stdout);
    fprintf(stderr, "sim: seed %llu at %llu ms, n%u: %s: ", (unsigned long long)s->options.seed,
            (unsigned long long)s->now_ms, node, check);
    va_start(arguments, format);
    vfprintf(stderr, format, arguments);
    va_end(arguments);
    fputc('\n', stderr);
    abort(); /* the parent prints the trace ring from shared memory */
}

/* --- reading blocks --- */

/* Skips provenance, which each node drops when it learns of the finalization. */
static uint64_t baselines_digest(const struct baseline_list *list, uint64_t digest)
{
    for (uint32_t i = 0; i < list->count; i++) {
        const struct replica_baseline *item = &list->items[i];
        if (item->incarnation_id != 0) continue;
        uint64_t baseline[] = { digest, item->replica, item->baseline.seq, (uint64_t)item->baseline.net };
        digest = XXH3_64bits(baseline, sizeof baseline);
    }
    return digest;
}

static uint32_t extras_digest(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    if (!x) return (uint32_t)entry_lifetime_sum(entry) & ~1u;
    uint64_t facts[] = { x->add_seq,
                         (uint64_t)x->after,
                         x->self_baseline.seq,
                         (uint64_t)x->self_baseline.net,
                         x->assigned.timestamp.time,
                         x->assigned.timestamp.replica,
                         (uint64_t)x->assigned.value,
                         entry_lifetime_sum(entry) };
    uint64_t digest = baselines_digest(&x->baselines, XXH3_64bits(facts, sizeof facts));
    return (uint32_t)digest | 1;
}

bool oracle_block_begin(struct sim *s, uint32_t node, struct block_reader *reader, struct bytes block,
                        uint32_t *ret_origin)
{
    enum err err = block_open(reader, block);
    if (err != ERR_OK) oracle_fail(s, node, "SAME_BYTES", "a block that it wrote has an invalid header");
    *ret_origin = registry_origin(&s->registry, &reader->header.replica);
    return reader->header.kind == BLOCK_DELTA;
}

bool oracle_block_next(struct sim *s, uint32_t node, struct block_reader *reader, uint64_t *ret_seq,
                       struct origin_entry *ret_entry)
{
    struct bytes name;
    struct entry entry;
    enum err err = block_next(reader, s->registry.replicas, &name, &entry);
    if (err == ERR_STALE) return false;
    if (err != ERR_OK) oracle_fail(s, node, "SAME_BYTES", "a block that it wrote is corrupt");
    *ret_seq = entry.seq;
    *ret_entry = (struct origin_entry){ .net = entry.net,
                                        .counter = registry_counter(&s->registry, name),
                                        .extras = extras_digest(&entry),
                                        .assigned = entry.extras ? entry.extras->assigned.timestamp.time : 0,
                                        .has_value = entry.extras && entry.extras->assigned.has_value,
                                        .is_tombstone = entry_is_tombstone(&entry) };
    extras_free(entry.extras);
    return true;
}

/* Invariants (3) and (4): the owner wrote exactly this entry, and has published it. */
void oracle_check_entry(struct sim *s, uint32_t node, uint32_t origin, uint64_t seq, const struct origin_entry *entry)
{
    const struct origin_log *l = &s->registry.origins[origin];
    const struct origin_entry *truth = origin_entry_at(l, seq);
    s->tally->checks[CHECK_SENT_DURABLE]++;
    s->tally->checks[CHECK_SAME_BYTES]++;
    if (!truth || seq > l->published)
        oracle_fail(s, node, "SENT_DURABLE", "origin %u seq %llu is not published by its owner (%llu is)", origin,
                    (unsigned long long)seq, (unsigned long long)l->published);
    if (truth->counter != entry->counter || truth->net != entry->net || truth->extras != entry->extras)
        oracle_fail(s, node, "SAME_BYTES", "origin %u seq %llu: %s %lld, expected %s %lld", origin,
                    (unsigned long long)seq, s->registry.counters[entry->counter].name, (long long)entry->net,
                    s->registry.counters[truth->counter].name, (long long)truth->net);
}

/* The id must belong to the incarnation that wrote `seq`, or a later one. */
void oracle_check_incarnation_id(struct sim *s, uint32_t node, uint32_t origin, uint64_t incarnation_id, uint64_t seq)
{
    const struct origin_log *l = &s->registry.origins[origin];
    uint32_t incarnation = origin_incarnation_find(l, incarnation_id);
    s->tally->checks[CHECK_INCARNATION_VALID]++;
    if (seq > 0 && (incarnation == UINT32_MAX || incarnation < origin_incarnation_of(l, seq)))
        oracle_fail(s, node, "INCARNATION_VALID",
                    "origin %u up to seq %llu names incarnation %llx, which cannot have written it", origin,
                    (unsigned long long)seq, (unsigned long long)incarnation_id);
}

/* --- appends --- */

/* Prefetches the counter's ledger rows, which are needed once the append is written and are rarely cached. */
static void fact_add(const struct ledger *l, struct append_facts *a, const struct fact *fact)
{
    if (fact->counter < l->held_cap) {
        const struct held_version *row = &l->held[(size_t)fact->counter * l->origins_cap];
        for (uint32_t origin = 1; origin < l->origins_cap; origin += 64 / sizeof *row) __builtin_prefetch(&row[origin]);
    }
    if (fact->counter < l->counters_cap) __builtin_prefetch(&l->total[fact->counter]);
    a->facts = sim_grow(a->facts, &a->facts_cap, a->facts_count, sizeof *a->facts);
    a->facts[a->facts_count++] = *fact;
}

static void own_entry(struct sim *s, uint32_t node, uint64_t append, uint64_t seq, struct origin_entry *entry)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    struct origin_log *origin = &s->registry.origins[l->own];
    if (seq != origin->count + 1)
        oracle_fail(s, node, "SEQ_MONOTONIC", "own seq %llu after %llu", (unsigned long long)seq,
                    (unsigned long long)origin->count);
    ledger_fit_counter(l, entry->counter);
    const struct counter_record *f = &s->registry.counters[entry->counter];
    if ((s->options.commands && s->options.has_gc) || !counter_record_holds_value(f))
        l->total[entry->counter] = entry->net; /* GC may restart the net from 0; reads are still checked */
    else if ((!l->changed[entry->counter] && !f->may_expire) || entry->net != l->total[entry->counter])
        oracle_fail(s, node, "COMMIT_WHOLE", "%s commits %lld, expected %lld%s", f->name, (long long)entry->net,
                    (long long)l->total[entry->counter], l->changed[entry->counter] ? "" : ", unchanged");
    l->changed_count -= l->changed[entry->counter];
    l->changed[entry->counter] = 0;
    l->taken_by[entry->counter] = append;
    if (s->options.commands) reset_oracle_commit(s, node, entry);
    origin_append(origin, entry);
}

static void append_own(struct sim *s, uint32_t node, struct bytes block, struct append_facts *a)
{
    struct machine *m = sim_machine(s, node);
    struct block_reader reader;
    struct origin_entry entry;
    uint32_t origin;
    uint64_t seq;
    oracle_block_begin(s, node, &reader, block, &origin);
    if (origin != m->ledger.own) oracle_fail(s, node, "SAME_BYTES", "its own block is another replica's");
    s->tally->checks[CHECK_INCARNATION_FIRST]++;
    if (m->ledger.incarnation_append == 0 ||
        (a->number > m->ledger.incarnation_append && m->synced < m->ledger.incarnation_append))
        oracle_fail(s, node, "INCARNATION_FIRST",
                    "append %llu has own entries; the incarnation's record is in %llu, synced is %llu",
                    (unsigned long long)a->number, (unsigned long long)m->ledger.incarnation_append,
                    (unsigned long long)m->synced);
    while (oracle_block_next(s, node, &reader, &seq, &entry)) {
        own_entry(s, node, a->number, seq, &entry);
        fact_add(&m->ledger, a, &(struct fact){ origin, entry.counter, seq, 0 });
    }
    a->own_count = a->facts_count;
    s->tally->checks[CHECK_COMMIT_IN_MERGE] += s->options.commands && merge_queue_is_merging(m->node);
    const struct origin_log *l = &s->registry.origins[origin];
    if (reader.header.incarnation_id != l->incarnations[l->incarnations_count - 1].incarnation_id)
        oracle_fail(s, node, "INCARNATION_VALID", "its own block lacks this incarnation's id");
}

static void append_peer(struct sim *s, uint32_t node, struct bytes block, struct append_facts *a)
{
    struct block_reader reader;
    struct origin_entry entry;
    uint32_t origin;
    uint64_t seq;
    const bool is_delta = oracle_block_begin(s, node, &reader, block, &origin);
    if (is_delta) sim_trace(s, node, "appends block from, to", reader.header.from, reader.header.to);
    while (oracle_block_next(s, node, &reader, &seq, &entry)) {
        oracle_check_entry(s, node, origin, seq, &entry);
        const uint64_t tombstone =
            entry.is_tombstone ? origin_tombstone_from(&s->registry.origins[origin], entry.counter, seq) : seq;
        /* Otherwise it replaces a tombstone that peers have collected (node/gc/discards.c). */
        fact_add(&sim_machine(s, node)->ledger, a,
                 &(struct fact){ origin, entry.counter, tombstone == seq ? seq : 0, tombstone == seq ? 0 : tombstone });
    }
    ledger_fit_origin(&sim_machine(s, node)->ledger, origin);
    a->spans = sim_grow(a->spans, &a->spans_cap, a->spans_count, sizeof *a->spans);
    a->spans[a->spans_count++] =
        (struct span){ origin, is_delta, reader.header.from, reader.header.to, block.len, a->facts_count };
}

/* The oracle goes on expecting the entry's increments unless they were cleared, so reads reveal a wrong retirement. */
static void note_retired(struct sim *s, uint32_t node, uint32_t origin, uint64_t seq)
{
    struct origin_log *truth = &s->registry.origins[origin];
    struct origin_entry *entry = &truth->entries[seq - 1];
    const struct ledger *owner = truth->owner != UINT32_MAX ? &sim_machine(s, truth->owner)->ledger : NULL;
    entry->is_retired = true;
    sim_trace(s, node, "retires: origin, seq", origin, seq);
    if (!owner || owner->own != origin || owner->ended == END_LOST) return;
    s->registry.counters[entry->counter].is_untracked = true; /* the owner may restore it (compound-faults.md) */
}

/* Without retirement, only a version that its owner has replaced with a tombstone may be removed. */
static void append_discards(struct sim *s, uint32_t node, struct bytes list, struct append_facts *a)
{
    struct counter_versions removed;
    struct reader r = reader_of(list);
    a->discards_bytes = list.len;
    while (discards_next(sim_node(s, node), &r, &removed)) {
        const uint32_t counter = registry_counter(&s->registry, removed.name);
        for (uint32_t i = 0; i < removed.count; i++) {
            const uint32_t origin = oracle_origin_of(s, node, removed.versions[i].replica);
            const uint64_t seq = removed.versions[i].seq;
            const uint64_t tombstone = origin_tombstone_from(&s->registry.origins[origin], counter, seq);
            if (s->options.retention_ms > 0 &&
                (tombstone == 0 || tombstone > sim_machine(s, node)->ledger.versions[origin]))
                note_retired(s, node, origin, seq);
            const uint64_t replacement = origin_tombstone_from(&s->registry.origins[origin], counter, seq);
            if (replacement == 0)
                oracle_fail(s, node, "SEQ_MONOTONIC", "a live entry of %s is removed",
                            s->registry.counters[counter].name);
            fact_add(&sim_machine(s, node)->ledger, a, &(struct fact){ origin, counter, 0, replacement });
        }
    }
}

static void append_incarnation(struct sim *s, uint32_t node, struct bytes record, uint64_t number)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    struct reader r = reader_of(record);
    struct id128 id = reader_id(&r);
    uint64_t incarnation_id = reader_u64(&r), after = reader_u64(&r);
    if (reader_end(&r) != ERR_OK || registry_origin(&s->registry, &id) != l->own)
        oracle_fail(s, node, "INCARNATION_FIRST", "its incarnation record names another replica");
    /* a repeated record */
    if (origin_incarnation_find(&s->registry.origins[l->own], incarnation_id) != UINT32_MAX) return;
    l->incarnation_append = number;
    sim_trace(s, node, "incarnation: origin, start", l->own, after);
    origin_add_incarnation(&s->registry.origins[l->own], incarnation_id, after);
}

static bool has_boot_marker(struct bytes members)
{
    struct member_item item;
    for (struct reader items = reader_of(members); member_next(&items, &item) == ERR_OK;) {
        if (bytes_starts_with(bytes_of(item.replica.bytes, sizeof item.replica.bytes), "unsynced")) return true;
    }
    return false;
}

void oracle_note_marker(struct sim *s, uint32_t node, const struct action *action)
{
    for (uint32_t i = 0; i < action->as.append.count; i++) {
        const struct record *r = &action->as.append.records[i];
        if (r->kind != RECORD_MEMBERS || !has_boot_marker(bytes_of(r->bytes->ptr, r->bytes->len))) continue;
        sim_machine(s, node)->marked_boot_id = sim_boot_id(s, node);
        sim_machine(s, node)->has_marked = true;
        s->has_boot_markers = true;
    }
}

static struct reader record_reader(const struct record *r)
{
    return reader_of(bytes_of(r->bytes->ptr + r->skip, r->bytes->len - r->skip));
}

static bool is_own_replica(const struct node *n, const struct id128 *id)
{
    return id128_equal(id, replicas_id(n->replicas, n->own));
}

/* The writes at the end of a `voters` record (docs/internals/FORMATS.md), which may be empty. */
static struct bytes accepted_writes(const struct record *voters)
{
    struct reader r = record_reader(voters);
    struct configuration skipped;
    (void)reader_bytes(&r, 2 * sizeof(uint64_t) + 1); /* name hash, token, whether strict is in use */
    REQUIRE(configuration_read(&r, &skipped));
    for (uint32_t regions = reader_u8(&r); regions > 0; regions--) REQUIRE(configuration_read(&r, &skipped));
    REQUIRE(configuration_read(&r, &skipped));
    (void)reader_bytes(&r, 2 * sizeof(uint64_t)); /* promised, accepted */
    REQUIRE(!r.failed);
    return reader_bytes(&r, reader_left(&r));
}

/* A node proposes writes by journaling its own vote for them. Later records may repeat that vote. */
static void note_proposal(struct sim *s, uint32_t node, struct bytes writes)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    const struct node *n = sim_node(s, node);
    struct reader r = reader_of(writes);
    struct block_reader first;
    if (writes.len == 0) return;
    REQUIRE(block_open(&first, writes_next_block(&r)) == ERR_OK);
    const struct block_header *header = &first.header;
    if (header->incarnation_id != n->incarnation_id || !is_own_replica(n, &header->replica)) return;
    if (id128_equal(&header->replica, &l->proposed_id) && header->from < l->proposed_from) return;
    l->proposed_id = header->replica;
    l->proposed_from = header->from + 1;
    op_log_propose(s, node, writes);
    oracle_diverged(s, node);
    l->has_proposed = true;
}

/* The ledger cannot follow a commit that may be undone; op_log.h can. Until the node journals that commit as its own,
 * it may take a new replica ID for it. */
static void log_append(struct sim *s, uint32_t node, const struct action *action)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    bool has_own_block = false;
    for (uint32_t i = 0; i < action->as.append.count; i++) {
        const struct record *r = &action->as.append.records[i];
        has_own_block |= r->kind == RECORD_OWN;
        if (r->kind == RECORD_VOTERS) note_proposal(s, node, accepted_writes(r));
    }
    op_log_append(s, node, action);
    if (l->has_proposed) l->proposal_append = has_own_block ? action->as.append.number : UINT64_MAX;
    l->has_proposed &= !has_own_block;
}

static void note_receipt_writer(struct sim *s, uint32_t node, const struct action *action)
{
    struct machine *m = sim_machine(s, node);
    for (uint32_t i = 0; i < action->as.append.count; i++) {
        if (action->as.append.records[i].kind != RECORD_RECEIPTS) continue;
        struct reader r = record_reader(&action->as.append.records[i]);
        (void)reader_u64(&r); /* the horizon */
        const struct id128 writer = reader_id(&r);
        if (!is_own_replica(m->node, &writer) || id128_equal(&writer, &m->receipt_writer)) continue;
        m->receipt_writer = writer;
        s->receipt_writers++;
    }
}

void oracle_append(struct sim *s, uint32_t node, const struct action *action)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    oracle_note_marker(s, node, action);
    log_append(s, node, action);
    note_receipt_writer(s, node, action);
    if (s->corruptions) oracle_note_incomplete(s, node, action);
    if (s->options.unchecked) l->append_last = action->as.append.number;
    if (s->options.unchecked) return;
    l->appends = sim_grow(l->appends, &l->appends_cap, l->appends_count, sizeof *l->appends);
    struct append_facts *a = &l->appends[l->appends_count++];
    a->number = action->as.append.number;
    a->published = a->synced = false;
    a->discards_bytes = 0;
    a->own_count = a->facts_count = a->spans_count = a->facts_merged = a->spans_merged = 0;
    for (uint32_t i = 0; i < action->as.append.count; i++) {
        const struct record *r = &action->as.append.records[i];
        struct bytes bytes = bytes_of(r->bytes->ptr + r->skip, r->bytes->len - r->skip);
        if (r->kind == RECORD_INCARNATION) append_incarnation(s, node, bytes, a->number);
        if (r->kind == RECORD_OWN) append_own(s, node, bytes, a);
        if (r->kind == RECORD_PEER) append_peer(s, node, bytes, a);
        if (r->kind == RECORD_DISCARDS) append_discards(s, node, bytes, a);
        votes_record(s, node, a->number, r->kind, bytes);
    }
    s->tally->checks[CHECK_COMMIT_WHOLE]++;
    if (l->changed_count > 0)
        oracle_fail(s, node, "COMMIT_WHOLE", "append %llu leaves out %u changed counters",
                    (unsigned long long)a->number, l->changed_count);
    l->append_last = a->number;
    a->own_to = s->registry.origins[l->own].count;
    l->own_to = sim_grow(l->own_to, &l->own_to_cap, (uint32_t)a->number, sizeof *l->own_to);
    l->own_to[a->number] = a->own_to;
}

void oracle_in_file(struct sim *s, uint32_t node, uint64_t append)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    if (append > 0 && !s->options.unchecked) s->registry.origins[l->own].written = l->own_to[append];
}

void oracle_on_disk(struct sim *s, uint32_t node, uint64_t append)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    if (!sim_machine(s, node)->has_marked) sim_machine(s, node)->marked_boot_id = 0;
    if (append == 0 || s->options.unchecked) return;
    s->registry.origins[l->own].synced = l->own_to[append];
    votes_on_disk(s, node, append);
}

/* --- written and synced appends --- */

/* Whether the owner has published a newer entry for the counter, beyond `known`. */
static bool is_superseded(const struct origin_log *l, uint32_t counter, uint64_t known)
{
    for (uint64_t seq = l->published; seq > known; seq--) {
        if (origin_entry_at(l, seq)->counter == counter) return true;
    }
    return false;
}

/* The node must hold every live entry that its version of the origin covers. */
void oracle_check_version(struct sim *s, uint32_t node, uint32_t origin)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    const struct origin_log *truth = &s->registry.origins[origin];
    const struct replicas *replicas = node_replicas(sim_machine(s, node)->node);
    uint32_t index = replicas_find(replicas, replicas_id(s->registry.replicas, origin));
    if (index == REPLICA_NONE) return;
    const uint64_t known = replicas_version(replicas, index)->known,
                   gc_horizon = replicas_version(replicas, index)->gc_horizon;
    s->tally->checks[CHECK_VERSION_COVERED]++;
    if (known < l->versions[origin])
        oracle_fail(s, node, "VERSION_COVERED", "origin %u was known up to %llu, now to %llu", origin,
                    (unsigned long long)l->versions[origin], (unsigned long long)known);
    if (known > truth->published)
        oracle_fail(s, node, "VERSION_COVERED", "origin %u is known up to %llu, published by its owner to %llu", origin,
                    (unsigned long long)known, (unsigned long long)truth->published);
    for (uint64_t seq = l->versions[origin] + 1; seq <= known; seq++) {
        uint32_t counter = origin_entry_at(truth, seq)->counter;
        struct held_version *version = ledger_held(l, origin, counter);
        const uint64_t held = version->seq;
        const uint64_t tombstone = held < seq && gc_horizon > 0 ? origin_tombstone_from(truth, counter, seq) : 0;
        if (tombstone > 0 && tombstone <= gc_horizon && tombstone <= known) {
            /* An entry that missed its tombstone stays until the node has reconciled. */
            const bool is_stale = held > version->collected && !origin_entry_at(truth, held)->is_tombstone;
            if (tombstone > version->missed) version->missed = tombstone;
            if (tombstone > version->collected && !is_stale) version->collected = tombstone;
        } else if (held < seq && !is_superseded(truth, counter, known))
            oracle_fail(
                s, node, "VERSION_COVERED",
                "origin %u is known up to %llu, but %s of seq %llu is held at %llu; tombstone at %llu, GC horizon %llu",
                origin, (unsigned long long)known, s->registry.counters[counter].name, (unsigned long long)seq,
                (unsigned long long)held, (unsigned long long)origin_tombstone_from(truth, counter, seq),
                (unsigned long long)gc_horizon);
    }
    l->versions[origin] = known;
}

/* Whether a disk was lost, and no node is left that can tell this deletion from a lost entry (compound-faults.md). */
static bool is_deletion_lost(struct sim *s, uint32_t origin, uint64_t tombstone)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!sim_is_up(s, i)) return false;
        const struct replicas *replicas = node_replicas(sim_node(s, i));
        const uint32_t index = replicas_find(replicas, replicas_id(s->registry.replicas, origin));
        if (index != REPLICA_NONE && replicas_version(replicas, index)->complete >= tombstone) return false;
    }
    return s->disks_lost > 0;
}

/* How many peer blocks of a written append the node claims to have merged. Its state must be exactly that. */
static uint32_t spans_merged_by(const struct node *n, const struct append_facts *a)
{
    if (a->number <= n->commits.merged) return a->spans_count;
    return a->number == n->commits.merged + 1 ? merge_queue_position(n) : 0;
}

static uint32_t facts_merged_by(const struct node *n, const struct append_facts *a)
{
    if (a->number <= n->commits.merged) return a->facts_count;
    const uint32_t spans = spans_merged_by(n, a);
    REQUIRE(spans <= a->spans_count);
    return spans > 0 ? a->spans[spans - 1].facts_end : a->own_count;
}

/* Applies the own facts, or the others that this step has merged. Apply all appends before checking any, because a
 * later one may have rewritten a counter. */
static void facts_apply(struct sim *s, uint32_t node, const struct append_facts *a, bool own)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    const uint32_t end = own ? a->facts_count : facts_merged_by(sim_node(s, node), a);
    for (uint32_t i = own ? 0 : a->facts_merged; i < end; i++) {
        const struct fact *f = &a->facts[i];
        if ((f->origin == l->own) != own) continue;
        struct held_version *held = ledger_held(l, f->origin, f->counter);
        const bool reappears = f->seq > held->seq && f->seq < held->collected;
        if (reappears && is_deletion_lost(s, f->origin, held->collected)) held->collected = 0;
        if (f->collected > held->collected) held->collected = f->collected;
        if (f->seq > held->seq) held->seq = f->seq;
        if (f->collected > held->seq && held->missed > held->collected) held->collected = held->missed;
    }
}

static void check_published(struct sim *s, uint32_t node, struct append_facts *a)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    a->published = true;
    for (uint32_t i = 0; i < a->facts_count; i++) {
        if (a->facts[i].origin == l->own) oracle_check_counter(s, node, a->facts[i].counter);
    }
    oracle_check_version(s, node, l->own);
}

/* Returns the bytes of the append's blocks that this step has merged. */
static uint64_t check_merged(struct sim *s, uint32_t node, struct append_facts *a)
{
    const struct machine *m = sim_machine(s, node);
    uint64_t bytes = 0;
    for (const uint32_t end = facts_merged_by(m->node, a); a->facts_merged < end; a->facts_merged++) {
        const struct fact *f = &a->facts[a->facts_merged];
        if (f->origin != m->ledger.own) oracle_check_counter(s, node, f->counter);
    }
    for (const uint32_t end = spans_merged_by(m->node, a); a->spans_merged < end; a->spans_merged++) {
        const struct span *span = &a->spans[a->spans_merged];
        if (span->is_delta) oracle_check_version(s, node, span->origin);
        bytes += span->bytes;
    }
    if (a->number <= m->node->commits.merged) {
        bytes += a->discards_bytes;
        a->discards_bytes = 0;
    }
    return bytes;
}

/* A step may leave written blocks unmerged only after a full slice of work. The next step is then due at once, and no
 * script may begin before it. */
static void check_unfinished_merge(struct sim *s, uint32_t node, uint64_t merged_bytes)
{
    struct node *n = sim_node(s, node);
    s->tally->checks[CHECK_MERGE_SLICED]++;
    if (merged_bytes < SLICE_BYTES_PER_CELL * (uint64_t)n->config.slice_cells)
        oracle_fail(s, node, "MERGE_SLICED", "it stops merging after %llu bytes", (unsigned long long)merged_bytes);
    if (node_wake_at_ms(n) > n->now_ms) oracle_fail(s, node, "MERGE_SLICED", "it sleeps during a merge");
    if (!gate_is_closed(keyspace_merge_gate(n->keyspace)))
        oracle_fail(s, node, "MERGE_SLICED", "a script can begin during a merge");
}

static void facts_durable(struct ledger *l, const struct append_facts *a)
{
    for (uint32_t i = 0; i < a->spans_count; i++) {
        const struct span *span = &a->spans[i];
        uint64_t *durable = &l->durable[span->origin];
        if (span->is_delta && span->from <= *durable && span->to > *durable) *durable = span->to;
    }
    if (a->own_to > l->durable[l->own]) l->durable[l->own] = a->own_to;
}

/* Removes the oldest append and keeps its arrays for reuse. */
static void facts_drop(struct ledger *l)
{
    struct append_facts oldest = l->appends[0];
    l->appends_count--;
    memmove(l->appends, l->appends + 1, l->appends_count * sizeof *l->appends);
    l->appends[l->appends_count] = oldest;
}

/* Peers' entries become visible block by block once their append is written, and the own ones when it is published. */
static void step_visible(struct sim *s, uint32_t node, uint64_t written, uint64_t published)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    struct append_facts *const end = l->appends + l->appends_count;
    ledger_fit_origin(l, l->own);
    for (const struct append_facts *a = l->appends; a < end && a->number <= written; a++) {
        facts_apply(s, node, a, false);
        if (a->published || a->number > published) continue;
        s->registry.origins[l->own].published = a->own_to;
        facts_apply(s, node, a, true);
    }
    uint64_t merged_bytes = 0;
    for (struct append_facts *a = l->appends; a < end && a->number <= written; a++) {
        merged_bytes += check_merged(s, node, a);
        if (!a->published && a->number <= published) check_published(s, node, a);
    }
    if (sim_node(s, node)->commits.merged < written) check_unfinished_merge(s, node, merged_bytes);
}

static void step_synced(struct ledger *l, uint64_t append)
{
    for (uint32_t i = 0; i < l->appends_count && l->appends[i].number <= append; i++) {
        if (!l->appends[i].synced) facts_durable(l, &l->appends[i]);
        l->appends[i].synced = true;
    }
}

void oracle_stepped(struct sim *s, uint32_t node, const struct event *event)
{
    struct machine *m = sim_machine(s, node);
    const uint64_t published = m->node->commits.published;
    if (published > m->written)
        oracle_fail(s, node, "SENT_DURABLE", "append %llu is published, but not written",
                    (unsigned long long)published);
    op_log_publish(s, node, published);
    if (s->options.unchecked) return;
    struct ledger *l = &m->ledger;
    if (l->appends_count > 0) step_visible(s, node, m->written, published);
    if (event->kind == EVENT_SYNCED) step_synced(l, event->as.done.append);
    while (l->appends_count > 0 && l->appends[0].synced && l->appends[0].number <= m->node->commits.merged)
        facts_drop(l);
}

/* --- starts and exits --- */

void oracle_outcome_unknown(struct sim *s, const struct operation *o)
{
    struct counter_record *f = &s->registry.counters[o->counter];
    if (o->delta > 0)
        f->maybe_max += o->delta;
    else
        f->maybe_min += o->delta;
}

void oracle_ended(struct sim *s, uint32_t node, enum end how)
{
    struct machine *m = sim_machine(s, node);
    struct ledger *l = &m->ledger;
    for (uint32_t i = 0; i < m->waiting_count; i++) oracle_outcome_unknown(s, &m->waiting[i]);
    m->waiting_count = 0;
    if (how == END_OLD) op_log_lose_data(s, node, &m->op_log.image);
    if (how == END_LOST) op_log_lose_data(s, node, NULL);
    if (how == END_POWER && s->options.async) op_log_lose_data(s, node, &m->op_log.disk);
    s->ids_forced += m->written < l->proposal_append;
    l->proposal_append = l->proposed_from = 0;
    l->appends_count = 0;
    m->boots += how != END_KILL;
    m->has_marked = false;
    m->receipt_writer = (struct id128){ 0 };
    if (how > l->ended) l->ended = how;
    if (how == END_LOST || how == END_OLD || (how == END_POWER && s->options.async)) s->lossy = true;
    if (how != END_KILL || m->is_diverged) oracle_lost_data(s, node); /* a diverged disk may have been corrupted */
}

static void check_history_limits(struct sim *s, uint32_t node)
{
    struct node *n = sim_node(s, node);
    const struct incarnation_history *history = replicas_history(node_replicas(n), cell_own(node_keyspace(n)));
    uint32_t provisional = 0;
    for (uint32_t i = 0; i < history->count; i++) provisional += history->incarnations[i].start >= history->finalized;
    if (history->count > ROTATION_INCARNATIONS_MAX || provisional > ROTATION_PROVISIONAL_MAX)
        oracle_fail(s, node, "FINALIZATION", "its replica has %u incarnations, %u of them provisional", history->count,
                    provisional);
}

void oracle_started(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    enum end ended = m->ledger.ended;
    m->ledger.is_corrupted = m->ledger.has_proposed = false;
    if (ended == END_OLD || ended == END_COPIED) oracle_diverged(s, node);
    if (m->is_diverged || m->image) m->diverged_incarnations++;
    /* A kill must not cost a replica ID. An old or copied disk may have any marker. */
    const bool has_rebooted = m->marked_boot_id != 0 && m->marked_boot_id != sim_boot_id(s, node);
    s->ids_forced += has_rebooted || (m->is_diverged && s->has_boot_markers);
    check_history_limits(s, node);
    op_log_started(s, node);
    if (s->options.unchecked) return;
    oracle_take_recovered(s, node);
    votes_started(s, node);
}

void ledger_release(struct ledger *l)
{
    for (uint32_t i = 0; i < l->appends_cap; i++) {
        free(l->appends[i].facts);
        free(l->appends[i].spans);
    }
    free(l->appends);
    free(l->own_to);
    free(l->held);
    free(l->versions);
    free(l->durable);
    free(l->total);
    free(l->assigned);
    free(l->shown);
    free(l->shown_before);
    free(l->past_versions);
    free(l->changed);
    free(l->taken_by);
    free(l->origin_of);
}
