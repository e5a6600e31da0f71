/* SPDX-License-Identifier: Apache-2.0 */
/* What a node does with its journal: every append is read as it is handed over, and what it holds becomes part of the
 * ledger when it is in the file (entries of peers) or on disk (its own). */
#include "sim/world/world.h"

#include "crdt/block.h"
#include "crdt/replicas.h"
#include "node/gc/discards.h"
#include "node/rotation.h"
#include "sim/cell.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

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
    abort(); /* whoever runs this has the last moments in the tally */
}

/* --- reading blocks --- */

/* Steps go when their boot is firm, which not all nodes hear at once. */
static uint64_t bases_digest(const struct base_list *list, uint64_t digest)
{
    for (uint32_t i = 0; i < list->count; i++) {
        const struct replica_base *item = &list->items[i];
        if (item->boot != 0) continue;
        uint64_t base[] = { digest, item->replica, item->base.seq, (uint64_t)item->base.net };
        digest = XXH3_64bits(base, sizeof base);
    }
    return digest;
}

static uint32_t extras_digest(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    if (!x) return (uint32_t)entry_lifetime_sum(entry) & ~1u;
    uint64_t facts[] = { x->add_seq,
                         (uint64_t)x->after,
                         x->self_base.seq,
                         (uint64_t)x->self_base.net,
                         x->assigned.stamp.time,
                         x->assigned.stamp.replica,
                         (uint64_t)x->assigned.value,
                         entry_lifetime_sum(entry) };
    uint64_t digest = bases_digest(&x->bases, XXH3_64bits(facts, sizeof facts));
    return (uint32_t)digest | 1;
}

bool oracle_block_begin(struct sim *s, uint32_t node, struct block_reader *reader, struct bytes block,
                        uint32_t *ret_line)
{
    enum err err = block_open(reader, block);
    if (err != ERR_OK) oracle_fail(s, node, "SAME_BYTES", "a block of its own making does not open");
    *ret_line = registry_line(&s->registry, &reader->head.replica);
    return reader->head.kind == BLOCK_DELTA;
}

bool oracle_block_next(struct sim *s, uint32_t node, struct block_reader *reader, uint64_t *ret_seq,
                       struct line_entry *ret_entry)
{
    struct bytes name;
    struct entry entry;
    enum err err = block_next(reader, s->registry.replicas, &name, &entry);
    if (err == ERR_STALE) return false;
    if (err != ERR_OK) oracle_fail(s, node, "SAME_BYTES", "a block of its own making is damaged");
    *ret_seq = entry.seq;
    *ret_entry = (struct line_entry){ .net = entry.net,
                                      .counter = registry_counter(&s->registry, name),
                                      .extras = extras_digest(&entry),
                                      .assigned = entry.extras ? entry.extras->assigned.stamp.time : 0,
                                      .has_value = entry.extras && entry.extras->assigned.has_value,
                                      .is_bare = entry_is_bare(&entry) };
    extras_free(entry.extras);
    return true;
}

/* Invariants (3) and (4): the owner wrote this very entry, and has it on its disk. */
void oracle_entry_is_true(struct sim *s, uint32_t node, uint32_t line, uint64_t seq, const struct line_entry *entry)
{
    const struct line *l = &s->registry.lines[line];
    const struct line_entry *truth = line_entry_at(l, seq);
    s->tally->checks[CHECK_SENT_DURABLE]++;
    s->tally->checks[CHECK_SAME_BYTES]++;
    if (!truth || seq > l->synced)
        oracle_fail(s, node, "SENT_DURABLE", "line %u seq %llu is not durable at its owner (%llu is)", line,
                    (unsigned long long)seq, (unsigned long long)l->synced);
    if (truth->counter != entry->counter || truth->net != entry->net || truth->extras != entry->extras)
        oracle_fail(s, node, "SAME_BYTES", "line %u seq %llu: %s %lld, expected %s %lld", line, (unsigned long long)seq,
                    s->registry.fates[entry->counter].name, (long long)entry->net,
                    s->registry.fates[truth->counter].name, (long long)truth->net);
}

/* The nonce is of a boot that can have known of `seq`. */
void oracle_nonce_is_true(struct sim *s, uint32_t node, uint32_t line, uint64_t nonce, uint64_t seq)
{
    const struct line *l = &s->registry.lines[line];
    uint32_t boot = line_boot_find(l, nonce);
    s->tally->checks[CHECK_NONCE_KNOWN]++;
    if (seq > 0 && (boot == UINT32_MAX || boot < line_boot_of(l, seq)))
        oracle_fail(s, node, "NONCE_KNOWN", "line %u up to seq %llu under nonce %llx, which is no boot that wrote it",
                    line, (unsigned long long)seq, (unsigned long long)nonce);
}

/* --- appends --- */

/* What the ledger has of its counter is wanted as soon as the append is written, and is seldom in the cache. */
static void fact_add(const struct ledger *l, struct append_facts *a, const struct fact *fact)
{
    if (fact->counter < l->held_cap) {
        const struct version *row = &l->held[(size_t)fact->counter * l->lines_cap];
        for (uint32_t line = 1; line < l->lines_cap; line += 64 / sizeof *row) __builtin_prefetch(&row[line]);
    }
    if (fact->counter < l->counters_cap) __builtin_prefetch(&l->total[fact->counter]);
    a->facts = sim_grow(a->facts, &a->facts_cap, a->facts_count, sizeof *a->facts);
    a->facts[a->facts_count++] = *fact;
}

static void own_entry(struct sim *s, uint32_t node, uint64_t append, uint64_t seq, struct line_entry *entry)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    struct line *line = &s->registry.lines[l->own];
    if (seq != line->count + 1)
        oracle_fail(s, node, "SEQ_RISES", "own seq %llu after %llu", (unsigned long long)seq,
                    (unsigned long long)line->count);
    ledger_fit_counter(l, entry->counter);
    const struct fate *f = &s->registry.fates[entry->counter];
    if ((s->options.commands && s->options.tidies) || !fate_holds_value(f))
        l->total[entry->counter] = entry->net; /* it may have begun anew, unasked; what reads show is judged */
    else if ((!l->changed[entry->counter] && !f->may_expire) || entry->net != l->total[entry->counter])
        oracle_fail(s, node, "COMMIT_WHOLE", "%s commits %lld, expected %lld%s", f->name, (long long)entry->net,
                    (long long)l->total[entry->counter], l->changed[entry->counter] ? "" : ", unchanged");
    l->changed_count -= l->changed[entry->counter];
    l->changed[entry->counter] = 0;
    l->taken_by[entry->counter] = append;
    if (s->options.commands) past_commit(s, node, entry);
    line_append(line, entry);
}

static void append_own(struct sim *s, uint32_t node, struct bytes block, struct append_facts *a)
{
    struct machine *m = sim_machine(s, node);
    struct block_reader reader;
    struct line_entry entry;
    uint32_t line;
    uint64_t seq;
    oracle_block_begin(s, node, &reader, block, &line);
    if (line != m->ledger.own) oracle_fail(s, node, "SAME_BYTES", "its own block is another replica's");
    s->tally->checks[CHECK_BOOT_FIRST]++;
    if (m->ledger.boot_append == 0 || (a->number > m->ledger.boot_append && m->synced < m->ledger.boot_append))
        oracle_fail(s, node, "BOOT_FIRST", "append %llu has own entries; the boot's record is in %llu, synced is %llu",
                    (unsigned long long)a->number, (unsigned long long)m->ledger.boot_append,
                    (unsigned long long)m->synced);
    while (oracle_block_next(s, node, &reader, &seq, &entry)) {
        own_entry(s, node, a->number, seq, &entry);
        fact_add(&m->ledger, a, &(struct fact){ line, entry.counter, seq, 0 });
    }
    const struct line *l = &s->registry.lines[line];
    if (reader.head.nonce != l->boots[l->boots_count - 1].nonce)
        oracle_fail(s, node, "NONCE_KNOWN", "its own block is not under this boot's nonce");
}

static void append_peer(struct sim *s, uint32_t node, struct bytes block, struct append_facts *a)
{
    struct block_reader reader;
    struct line_entry entry;
    uint32_t line;
    uint64_t seq;
    if (oracle_block_begin(s, node, &reader, block, &line)) {
        a->spans = sim_grow(a->spans, &a->spans_cap, a->spans_count, sizeof *a->spans);
        a->spans[a->spans_count++] = (struct span){ line, reader.head.from, reader.head.to };
        sim_moment(s, node, "appends block from, to", reader.head.from, reader.head.to);
    }
    while (oracle_block_next(s, node, &reader, &seq, &entry)) {
        oracle_entry_is_true(s, node, line, seq, &entry);
        const uint64_t bare = entry.is_bare ? line_bare_from(&s->registry.lines[line], entry.counter, seq) : seq;
        /* Else it was put in the place of one that others had dropped: node/gc/discards.c. */
        fact_add(&sim_machine(s, node)->ledger, a,
                 &(struct fact){ line, entry.counter, bare == seq ? seq : 0, bare == seq ? 0 : bare });
    }
}

/* The oracle goes on expecting the entry's increments unless they were cleared, so reads reveal a wrong retirement. */
static void note_retired(struct sim *s, uint32_t node, uint32_t line, uint64_t seq)
{
    struct line *truth = &s->registry.lines[line];
    struct line_entry *entry = &truth->entries[seq - 1];
    const struct ledger *owner = truth->owner != UINT32_MAX ? &sim_machine(s, truth->owner)->ledger : NULL;
    entry->is_retired = true;
    sim_moment(s, node, "retires entry of line, seq", line, seq);
    if (!owner || owner->own != line || owner->ended == END_LOST) return;
    s->registry.fates[entry->counter].is_beyond = true; /* the owner may restore it (COMPOUND_FAULTS.md) */
}

/* Without retirement, only a version that its owner has replaced with a tombstone may be removed. */
static void append_discards(struct sim *s, uint32_t node, struct bytes list, struct append_facts *a)
{
    struct reader r;
    struct counter_versions removed;
    reader_init(&r, list);
    while (discards_next(sim_node(s, node), &r, &removed)) {
        const uint32_t counter = registry_counter(&s->registry, removed.name);
        for (uint32_t i = 0; i < removed.count; i++) {
            const uint32_t line = oracle_line_of(s, node, removed.versions[i].replica);
            const uint64_t seq = removed.versions[i].seq;
            const uint64_t tombstone = line_bare_from(&s->registry.lines[line], counter, seq);
            if (s->options.retention_ms > 0 &&
                (tombstone == 0 || tombstone > sim_machine(s, node)->ledger.claimed[line]))
                note_retired(s, node, line, seq);
            const uint64_t bare = line_bare_from(&s->registry.lines[line], counter, seq);
            if (bare == 0)
                oracle_fail(s, node, "SEQ_RISES", "a live entry of %s is removed", s->registry.fates[counter].name);
            fact_add(&sim_machine(s, node)->ledger, a, &(struct fact){ line, counter, 0, bare });
        }
    }
}

static void append_boot(struct sim *s, uint32_t node, struct bytes record, uint64_t number)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    struct reader r;
    reader_init(&r, record);
    struct id128 id = reader_id(&r);
    uint64_t nonce = reader_u64(&r), after = reader_u64(&r);
    if (reader_end(&r) != ERR_OK || registry_line(&s->registry, &id) != l->own)
        oracle_fail(s, node, "BOOT_FIRST", "a record of its boot that is not its own");
    if (line_boot_find(&s->registry.lines[l->own], nonce) != UINT32_MAX) return; /* said again */
    l->boot_append = number;
    sim_moment(s, node, "boot of line, after", l->own, after);
    line_boot(&s->registry.lines[l->own], nonce, after);
}

void oracle_append(struct sim *s, uint32_t node, const struct action *action)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    deeds_append(s, node, action);
    if (s->damaged) oracle_note_hollow(s, node, action);
    if (s->options.unchecked) l->append_last = action->as.append.number;
    if (s->options.unchecked) return;
    l->appends = sim_grow(l->appends, &l->appends_cap, l->appends_count, sizeof *l->appends);
    struct append_facts *a = &l->appends[l->appends_count++];
    a->number = action->as.append.number;
    a->written = false;
    a->facts_count = a->spans_count = 0;
    for (uint32_t i = 0; i < action->as.append.count; i++) {
        const struct record *r = &action->as.append.records[i];
        struct bytes bytes = bytes_of(r->bytes->ptr + r->skip, r->bytes->len - r->skip);
        if (r->kind == RECORD_BOOT) append_boot(s, node, bytes, a->number);
        if (r->kind == RECORD_OWN) append_own(s, node, bytes, a);
        if (r->kind == RECORD_PEER) append_peer(s, node, bytes, a);
        if (r->kind == RECORD_DISCARDS) append_discards(s, node, bytes, a);
        pledges_record(s, node, a->number, r->kind, bytes);
    }
    s->tally->checks[CHECK_COMMIT_WHOLE]++;
    if (l->changed_count > 0)
        oracle_fail(s, node, "COMMIT_WHOLE", "append %llu leaves out %u changed counters",
                    (unsigned long long)a->number, l->changed_count);
    l->append_last = a->number;
    a->own_to = s->registry.lines[l->own].count;
    l->own_to = sim_grow(l->own_to, &l->own_to_cap, (uint32_t)a->number, sizeof *l->own_to);
    l->own_to[a->number] = a->own_to;
}

void oracle_in_file(struct sim *s, uint32_t node, uint64_t append)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    if (append > 0 && !s->options.unchecked) s->registry.lines[l->own].written = l->own_to[append];
}

void oracle_on_disk(struct sim *s, uint32_t node, uint64_t append)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    deeds_on_disk(s, node, append);
    if (append == 0 || s->options.unchecked) return;
    s->registry.lines[l->own].synced = l->own_to[append];
    pledges_on_disk(s, node, append);
}

/* --- what became of them --- */

/* An entry is not alive any more when its owner has a newer one of the counter, durable, beyond the claim. */
static bool is_superseded(const struct line *l, uint32_t counter, uint64_t known)
{
    for (uint64_t seq = l->synced; seq > known; seq--) {
        if (line_entry_at(l, seq)->counter == counter) return true;
    }
    return false;
}

/* Claims that the node makes by now are true: all that they cover is held. */
void oracle_claim(struct sim *s, uint32_t node, uint32_t line)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    const struct line *truth = &s->registry.lines[line];
    const struct replicas *replicas = node_replicas(sim_machine(s, node)->node);
    uint32_t index = replicas_find(replicas, replicas_id(s->registry.replicas, line));
    if (index == REPLICA_NONE) return;
    const uint64_t known = replicas_known(replicas, index)->known, floor = replicas_known(replicas, index)->floor;
    s->tally->checks[CHECK_CLAIM_HELD]++;
    if (known < l->claimed[line])
        oracle_fail(s, node, "CLAIM_HELD", "line %u was known up to %llu, now to %llu", line,
                    (unsigned long long)l->claimed[line], (unsigned long long)known);
    if (known > truth->synced)
        oracle_fail(s, node, "CLAIM_HELD", "line %u is known up to %llu, durable at its owner to %llu", line,
                    (unsigned long long)known, (unsigned long long)truth->synced);
    for (uint64_t seq = l->claimed[line] + 1; seq <= known; seq++) {
        uint32_t counter = line_entry_at(truth, seq)->counter;
        struct version *version = ledger_held(l, line, counter);
        const uint64_t held = version->seq;
        const uint64_t bare = held < seq && floor > 0 ? line_bare_from(truth, counter, seq) : 0;
        if (bare > 0 && bare <= floor && bare <= known) {
            /* An entry that missed its tombstone stays until the node has reconciled. */
            const bool is_stale = held > version->gone && !line_entry_at(truth, held)->is_bare;
            if (bare > version->missed) version->missed = bare;
            if (bare > version->gone && !is_stale) version->gone = bare;
        } else if (held < seq && !is_superseded(truth, counter, known))
            oracle_fail(s, node, "CLAIM_HELD",
                        "line %u is known up to %llu, but %s of seq %llu is held at %llu; bare at %llu, floor %llu",
                        line, (unsigned long long)known, s->registry.fates[counter].name, (unsigned long long)seq,
                        (unsigned long long)held, (unsigned long long)line_bare_from(truth, counter, seq),
                        (unsigned long long)floor);
    }
    l->claimed[line] = known;
}

/* First what all of them did, then a look at it: a later append may have written a counter again. */
static void facts_hold(struct sim *s, uint32_t node, const struct append_facts *a, bool own)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t i = 0; i < a->facts_count; i++) {
        const struct fact *f = &a->facts[i];
        if ((f->line == l->own) != own) continue;
        struct version *held = ledger_held(l, f->line, f->counter);
        if (f->gone > held->gone) held->gone = f->gone;
        if (f->seq > held->seq) held->seq = f->seq;
        if (f->gone > held->seq && held->missed > held->gone) held->gone = held->missed;
    }
}

static void facts_see(struct sim *s, uint32_t node, const struct append_facts *a, bool own)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t i = 0; i < a->facts_count; i++) {
        if ((a->facts[i].line == l->own) != own) continue;
        oracle_see(s, node, a->facts[i].counter);
    }
    for (uint32_t i = 0; !own && i < a->spans_count; i++) oracle_claim(s, node, a->spans[i].line);
}

static void facts_durable(struct ledger *l, const struct append_facts *a)
{
    for (uint32_t i = 0; i < a->spans_count; i++) {
        const struct span *span = &a->spans[i];
        uint64_t *durable = &l->durable[span->line];
        if (span->from <= *durable && span->to > *durable) *durable = span->to;
    }
    if (a->own_to > l->durable[l->own]) l->durable[l->own] = a->own_to;
}

/* The oldest is done with; its rows serve a later one. */
static void facts_drop(struct ledger *l)
{
    struct append_facts oldest = l->appends[0];
    l->appends_count--;
    memmove(l->appends, l->appends + 1, l->appends_count * sizeof *l->appends);
    l->appends[l->appends_count] = oldest;
}

static void step_written(struct sim *s, uint32_t node, uint64_t append)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    uint32_t first = 0, end = 0;
    while (first < l->appends_count && l->appends[first].written) first++;
    for (end = first; end < l->appends_count && l->appends[end].number <= append; end++) {
        const struct append_facts *a = &l->appends[end];
        l->appends[end].written = true;
        for (uint32_t i = 0; i < a->spans_count; i++) ledger_fit_line(l, a->spans[i].line);
        facts_hold(s, node, a, false);
    }
    for (uint32_t i = first; i < end; i++) facts_see(s, node, &l->appends[i], false);
}

static void step_synced(struct sim *s, uint32_t node, uint64_t append)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    uint32_t count = 0;
    ledger_fit_line(l, l->own);
    for (; count < l->appends_count && l->appends[count].number <= append; count++) {
        facts_hold(s, node, &l->appends[count], true);
        facts_durable(l, &l->appends[count]);
    }
    for (; count > 0; count--) {
        facts_see(s, node, &l->appends[0], true);
        facts_drop(l);
    }
    oracle_claim(s, node, l->own);
}

void oracle_stepped(struct sim *s, uint32_t node, const struct event *event)
{
    if (s->options.unchecked || (event->kind != EVENT_WRITTEN && event->kind != EVENT_SYNCED)) return;
    step_written(s, node, event->as.done.append);
    if (event->kind == EVENT_SYNCED) step_synced(s, node, event->as.done.append);
}

/* --- lives --- */

void oracle_maybe(struct sim *s, const struct operation *o)
{
    struct fate *f = &s->registry.fates[o->counter];
    if (o->delta > 0)
        f->maybe_max += o->delta;
    else
        f->maybe_min += o->delta;
}

void oracle_ended(struct sim *s, uint32_t node, enum end how)
{
    struct machine *m = sim_machine(s, node);
    struct ledger *l = &m->ledger;
    for (uint32_t i = 0; i < m->waiting_count; i++) oracle_maybe(s, &m->waiting[i]);
    m->waiting_count = 0;
    if (how == END_OLD) deeds_shrink(s, node, &m->deeds.image);
    if (how == END_LOST) deeds_shrink(s, node, NULL);
    if (how == END_POWER && s->options.async) deeds_shrink(s, node, &m->deeds.disk);
    l->appends_count = 0;
    if (how > l->ended) l->ended = how;
    if (how == END_LOST || how == END_OLD || (how == END_POWER && s->options.async)) s->lossy = true;
    if (how != END_KILL || m->is_forked) oracle_lost(s, node); /* is_forked: its disk may have been damaged */
}

static void check_history_limits(struct sim *s, uint32_t node)
{
    struct node *n = sim_node(s, node);
    const struct trail *trail = replicas_trail(node_replicas(n), cell_own(node_keyspace(n)));
    uint32_t provisional = 0;
    for (uint32_t i = 0; i < trail->count; i++) provisional += trail->boots[i].start >= trail->firm;
    if (trail->count > ROTATION_BOOTS_MAX || provisional > ROTATION_PROVISIONAL_MAX)
        oracle_fail(s, node, "SETTLED", "its replica has %u incarnations, %u of them provisional", trail->count,
                    provisional);
}

void oracle_started(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    enum end ended = m->ledger.ended;
    m->ledger.is_damaged = false;
    if (ended == END_OLD || ended == END_COPIED) oracle_forked(s, node);
    if (m->is_forked || m->image) m->lives_apart++;
    check_history_limits(s, node);
    deeds_started(s, node);
    if (s->options.unchecked) return;
    oracle_take_recovered(s, node);
    pledges_started(s, node);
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
    free(l->claimed);
    free(l->durable);
    free(l->total);
    free(l->assigned);
    free(l->shown);
    free(l->shown_before);
    free(l->had);
    free(l->changed);
    free(l->taken_by);
    free(l->line_of);
}
