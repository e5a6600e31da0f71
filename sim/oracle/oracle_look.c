/* SPDX-License-Identifier: Apache-2.0 */
/* Looking into a node: its cells by the walk over the keyspace, its vector, and what a restart brought back. */
#include "base/invariant.h"
#include "sim/cell.h"
#include "sim/world/world.h"

#include <stdlib.h>

/* --- the ledger's places --- */

void ledger_fit_counter(struct ledger *l, uint32_t counter)
{
    if (counter < l->counters_cap) return;
    uint32_t cap = l->counters_cap, same;
    same = cap;
    l->total = sim_grow(l->total, &same, counter, sizeof *l->total);
    same = cap;
    l->assigned = sim_grow(l->assigned, &same, counter, sizeof *l->assigned);
    same = cap;
    l->shown = sim_grow(l->shown, &same, counter, sizeof *l->shown);
    same = cap;
    l->shown_before = sim_grow(l->shown_before, &same, counter, sizeof *l->shown_before);
    same = cap;
    l->changed = sim_grow(l->changed, &same, counter, sizeof *l->changed);
    same = cap;
    l->taken_by = sim_grow(l->taken_by, &same, counter, sizeof *l->taken_by);
    l->counters_cap = same;
}

void ledger_fit_line(struct ledger *l, uint32_t line)
{
    if (line < l->lines_cap) return;
    uint32_t cap = l->lines_cap, same;
    same = cap;
    l->claimed = sim_grow(l->claimed, &same, line, sizeof *l->claimed);
    same = cap;
    l->durable = sim_grow(l->durable, &same, line, sizeof *l->durable);
    l->lines_cap = same;
    if (l->held_cap == 0) return;
    struct version *held = calloc((size_t)l->held_cap * l->lines_cap, sizeof *held);
    REQUIRE(held);
    for (size_t c = 0; c < l->held_cap; c++) memcpy(&held[c * l->lines_cap], &l->held[c * cap], cap * sizeof *held);
    free(l->held);
    l->held = held;
}

struct version *ledger_held(struct ledger *l, uint32_t line, uint32_t counter)
{
    ledger_fit_line(l, line);
    l->held = sim_grow(l->held, &l->held_cap, counter, l->lines_cap * sizeof *l->held);
    return &l->held[(size_t)counter * l->lines_cap + line];
}

struct version ledger_version(const struct ledger *l, uint32_t line, uint32_t counter)
{
    if (line >= l->lines_cap || counter >= l->held_cap) return (struct version){ 0 };
    return l->held[(size_t)counter * l->lines_cap + line];
}

/* What the core calls a replica by its own index. */
uint32_t oracle_line_of(struct sim *s, uint32_t node, uint32_t replica)
{
    struct machine *m = sim_machine(s, node);
    struct ledger *l = &m->ledger;
    l->line_of = sim_grow(l->line_of, &l->line_of_cap, replica, sizeof *l->line_of);
    if (l->line_of[replica] == 0)
        l->line_of[replica] = registry_line(&s->registry, replicas_id(node_replicas(m->node), replica));
    return l->line_of[replica];
}

/* --- one counter --- */

/* What the node knows of the share, if it still has to hold that; else NULL. */
static const struct line_entry *entry_to_hold(const struct sim *s, const struct ledger *l, uint32_t line,
                                              uint32_t counter)
{
    const struct version known = ledger_version(l, line, counter);
    const struct line_entry *entry = line_entry_at(&s->registry.lines[line], known.seq);
    return entry && known.gone < known.seq && !(s->options.tidies && entry->is_bare) ? entry : NULL;
}

static int64_t value_of(const struct sim *s, const struct ledger *l, uint32_t counter, uint32_t *ret_entries)
{
    int128 value = counter < l->counters_cap ? l->total[counter] : 0;
    uint32_t lines = l->lines_cap < s->registry.lines_count ? l->lines_cap : s->registry.lines_count, entries = 0;
    for (uint32_t line = 1; line < lines; line++) {
        const struct line_entry *entry = entry_to_hold(s, l, line, counter);
        if (!entry) continue;
        entries++;
        if (line != l->own) value += entry->net;
    }
    *ret_entries = entries;
    return value_shown(value);
}

int64_t oracle_value(struct sim *s, uint32_t node, uint32_t counter)
{
    uint32_t entries;
    return value_of(s, &sim_machine(s, node)->ledger, counter, &entries);
}

struct looking {
    struct sim *s;
    uint32_t node, counter; /* counter: found */
    uint64_t existing;
};

static const char *name_of(const struct sim *s, uint32_t counter)
{
    return s->registry.fates[counter].name;
}

static void look_at_share(struct sim *s, uint32_t node, uint32_t counter, const struct share *share)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    uint32_t line = oracle_line_of(s, node, share->replica);
    const struct version known = ledger_version(l, line, counter);
    const uint64_t held = known.seq;
    s->tally->checks[CHECK_SEQ_RISES]++;
    /* node/gc/discards.c: what others have dropped is bare here too, or was before. */
    if (known.gone > held && share->entry.seq <= held + 1 && entry_is_bare(&share->entry)) return;
    if (known.gone > held)
        oracle_fail(s, node, "SEQ_RISES", "%s of line %u has seq %llu, and was bare at %llu", name_of(s, counter), line,
                    (unsigned long long)share->entry.seq, (unsigned long long)known.gone);
    if (share->entry.seq != held)
        oracle_fail(s, node, "SEQ_RISES", "%s of line %u has seq %llu, expected %llu", name_of(s, counter), line,
                    (unsigned long long)share->entry.seq, (unsigned long long)held);
    const struct line_entry *truth = line_entry_at(&s->registry.lines[line], held);
    s->tally->checks[CHECK_SAME_BYTES]++;
    if (!truth || truth->counter != counter || truth->net != share->entry.net)
        oracle_fail(s, node, "SAME_BYTES", "%s of line %u seq %llu has net %lld, expected %lld", name_of(s, counter),
                    line, (unsigned long long)held, (long long)share->entry.net, (long long)(truth ? truth->net : 0));
}

static void look_at(struct sim *s, uint32_t node, uint32_t counter, const struct visit *visit)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    uint32_t expected, count = 0;
    int64_t value = value_of(s, l, counter, &expected);
    for (uint32_t i = 0; i < visit->count; i++) {
        look_at_share(s, node, counter, &visit->shares[i]);
        count += !s->options.tidies || !entry_is_bare(&visit->shares[i].entry);
    }
    if (count != expected)
        oracle_fail(s, node, "SEQ_RISES", "%s has %u entries, expected %u", name_of(s, counter), count, expected);
    if (s->options.commands) {
        oracle_judge(s, node, counter, visit->value, visit->exists, false);
        return;
    }
    s->tally->checks[CHECK_READ_EXACT]++;
    if (visit->value != value)
        oracle_fail(s, node, "READ_EXACT", "%s is %lld, expected %lld", name_of(s, counter), (long long)visit->value,
                    (long long)value);
}

static void visit_one(void *context, const struct visit *visit)
{
    const struct looking *x = context;
    look_at(x->s, x->node, x->counter, visit);
}

void oracle_see(struct sim *s, uint32_t node, uint32_t counter)
{
    struct machine *m = sim_machine(s, node);
    ledger_fit_counter(&m->ledger, counter);
    /* Its entries lie all over the history: they come into the cache while it is sought in the node. */
    for (uint32_t line = 1; line < s->registry.lines_count; line++)
        __builtin_prefetch(line_entry_at(&s->registry.lines[line], ledger_version(&m->ledger, line, counter).seq));
    const struct fate *f = &s->registry.fates[counter];
    const struct bytes name = bytes_of(f->name, f->name_len);
    struct looking x = { .s = s, .node = node, .counter = counter };
    sim_tell_clock(s, node);
    if (!cell_visit(node_keyspace(m->node), name, visit_one, &x))
        look_at(s, node, counter, &(struct visit){ .name = name });
}

/* --- a whole node --- */

static void visit_all(void *context, const struct visit *visit)
{
    struct looking *x = context;
    x->existing += visit->exists;
    look_at(x->s, x->node, registry_counter(&x->s->registry, visit->name), visit);
}

static void check_ids(struct sim *s, uint32_t node)
{
    uint32_t ids = replicas_count(node_replicas(sim_machine(s, node)->node)) - 1;
    s->tally->checks[CHECK_IDS_BOUNDED]++;
    if (ids > oracle_ids_max(s))
        oracle_fail(s, node, "IDS_BOUNDED", "%u replica ids, at most %u", ids, oracle_ids_max(s));
}

/* Up to `complete` the node holds every entry or a later version, unless a tombstone has followed. */
static void check_complete(struct sim *s, uint32_t node, uint32_t line, uint64_t complete)
{
    const struct line *truth = &s->registry.lines[line];
    for (uint64_t seq = 1; seq <= complete; seq++) {
        const uint32_t counter = line_entry_at(truth, seq)->counter;
        const struct version held = ledger_version(&sim_machine(s, node)->ledger, line, counter);
        if (held.seq < seq && held.gone < seq && line_bare_from(truth, counter, seq) == 0)
            oracle_fail(s, node, "CLAIM_HELD", "line %u is complete up to %llu, but lacks %s of seq %llu", line,
                        (unsigned long long)complete, name_of(s, counter), (unsigned long long)seq);
    }
}

void oracle_audit(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    deeds_audit(s, node);
    if (m->up) CHECK_INVARIANTS(keyspace_check(node_keyspace(m->node)));
    if (!m->up || s->options.unchecked) return;
    struct looking x = { .s = s, .node = node };
    struct walk walk = { 0 };
    sim_tell_clock(s, node);
    while (keyspace_walk(node_keyspace(m->node), &walk, 1024, visit_all, &x)) continue;
    /* Those that a deadline has ended are counted until somebody looks, or the node's next tick. */
    if (s->options.skew_ms == 0 && x.existing != keyspace_count(node_keyspace(m->node)))
        oracle_fail(s, node, "EXISTS", "%llu counters are there, and %llu are counted", (unsigned long long)x.existing,
                    (unsigned long long)keyspace_count(node_keyspace(m->node)));
    for (uint32_t c = 0; c < s->registry.fates_count; c++) {
        const struct fate *f = &s->registry.fates[c];
        if (cell_of(node_keyspace(m->node), bytes_of(f->name, f->name_len)) == 0) oracle_see(s, node, c);
    }
    for (uint32_t i = 1; i < replicas_count(node_replicas(m->node)); i++) {
        uint32_t line = oracle_line_of(s, node, i);
        uint64_t known = replicas_known(node_replicas(m->node), i)->known;
        ledger_fit_line(&m->ledger, line);
        if (s->options.tidies) check_complete(s, node, line, replicas_known(node_replicas(m->node), i)->complete);
        if (known != m->ledger.claimed[line])
            oracle_fail(s, node, "CLAIM_HELD", "line %u is known up to %llu, expected %llu", line,
                        (unsigned long long)known, (unsigned long long)m->ledger.claimed[line]);
    }
    check_ids(s, node);
    s->tally->checks[CHECK_WHOLE_NODE]++;
}

/* --- after a restart --- */

static void visit_recovered(void *context, const struct visit *visit)
{
    struct looking *x = context;
    struct ledger *l = &sim_machine(x->s, x->node)->ledger;
    const struct replicas *replicas = node_replicas(sim_machine(x->s, x->node)->node);
    uint32_t counter = registry_counter(&x->s->registry, visit->name);
    ledger_fit_counter(l, counter);
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct entry *entry = &visit->shares[i].entry;
        uint32_t line = oracle_line_of(x->s, x->node, visit->shares[i].replica);
        const struct line *truth = &x->s->registry.lines[line];
        const uint64_t known = replicas_known(replicas, visit->shares[i].replica)->known;
        const bool is_ahead = entry->seq > known; /* what was to come behind it in the journal was torn */
        const bool is_put =
            entry_is_bare(entry) && (is_ahead || line_bare_from(truth, counter, entry->seq) != entry->seq);
        struct version *held = ledger_held(l, line, counter);
        held->seq = entry->seq - is_put;
        if (is_put) held->gone = line_bare_from(truth, counter, entry->seq); /* node/gc/discards.c */
        if (line == l->own) l->total[counter] = entry->net;
    }
}

static uint32_t own_line(struct sim *s, uint32_t node)
{
    const struct view *view;
    REQUIRE(node_view(sim_machine(s, node)->node, sim_node_ms(s, node), &view) == ERR_OK);
    uint32_t line = registry_line(&s->registry, &view->replica);
    view_drop(view);
    return line;
}

/* Invariant (1): a kill takes nothing back. */
static void check_kept(struct sim *s, uint32_t node, const struct ledger *before)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t line = 1; line < before->lines_cap; line++) {
        for (uint32_t c = 0; c < before->held_cap; c++) {
            s->tally->checks[CHECK_SEQ_SURVIVES]++;
            const struct version now = ledger_version(l, line, c);
            const uint64_t had = ledger_version(before, line, c).seq;
            if (now.seq < had && now.gone < had)
                oracle_fail(s, node, "SEQ_SURVIVES", "%s of line %u had seq %llu before the kill, has %llu",
                            s->registry.fates[c].name, line, (unsigned long long)had, (unsigned long long)now.seq);
        }
    }
}

/* What its owner lost of a line was never sent: the line ends where the owner's disk does. */
static void settle_own_line(struct sim *s, uint32_t node, uint32_t own, bool killed)
{
    struct machine *m = sim_machine(s, node);
    struct ledger *l = &m->ledger;
    struct line *line = &s->registry.lines[own];
    uint32_t index = replicas_find(node_replicas(m->node), replicas_id(s->registry.replicas, own));
    uint64_t recovered = replicas_known(node_replicas(m->node), index)->known;
    uint64_t safe = killed ? line->written : line->synced;
    s->tally->checks[CHECK_RECOVERED]++;
    if (recovered < safe || recovered > line->count)
        oracle_fail(s, node, "RECOVERED", "own entries up to seq %llu came back, expected %llu to %llu",
                    (unsigned long long)recovered, (unsigned long long)safe, (unsigned long long)line->count);
    line->count = line->written = line->synced = recovered;
    line->owner = node;
    l->own_to = sim_grow(l->own_to, &l->own_to_cap, 0, sizeof *l->own_to);
    l->own_to[0] = recovered;
}

/* What no claim covers nobody could ask this node for, and if its owner is dead others lack it for good. */
static void check_covered(struct sim *s, uint32_t node)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t line = 1; line < l->lines_cap; line++) {
        for (uint32_t c = 0; c < l->held_cap; c++) {
            const uint64_t seq = ledger_version(l, line, c).seq;
            if (seq > l->claimed[line])
                oracle_fail(s, node, "CLAIM_HELD", "%s of line %u came back with seq %llu, claimed is %llu",
                            s->registry.fates[c].name, line, (unsigned long long)seq,
                            (unsigned long long)l->claimed[line]);
        }
    }
}

static void settle_claims(struct sim *s, uint32_t node, const uint64_t *at_least, uint32_t count)
{
    struct machine *m = sim_machine(s, node);
    struct ledger *l = &m->ledger;
    memset(l->claimed, 0, l->lines_cap * sizeof *l->claimed);
    for (uint32_t i = 1; i < replicas_count(node_replicas(m->node)); i++)
        oracle_claim(s, node, oracle_line_of(s, node, i));
    for (uint32_t line = 1; line < count; line++) {
        if (l->claimed[line] < at_least[line])
            oracle_fail(s, node, "RECOVERED", "line %u was known up to %llu, %llu came back", line,
                        (unsigned long long)at_least[line], (unsigned long long)l->claimed[line]);
    }
    check_covered(s, node);
    memcpy(l->durable, l->claimed, l->lines_cap * sizeof *l->durable); /* recovery has synced it */
}

static void forget_before(struct ledger *l)
{
    if (l->counters_cap > 0) {
        memset(l->assigned, 0, l->counters_cap * sizeof *l->assigned); /* some may not have been durable */
        memset(l->total, 0, l->counters_cap * sizeof *l->total);
        memset(l->changed, 0, l->counters_cap * sizeof *l->changed);
        memset(l->taken_by, 0, l->counters_cap * sizeof *l->taken_by);
    }
    if (l->line_of_cap > 0) memset(l->line_of, 0, l->line_of_cap * sizeof *l->line_of);
    l->changed_count = 0;
    l->boot_append = l->append_last = 0;
    l->held = NULL;
    l->claimed = l->durable = NULL;
    l->lines_cap = l->held_cap = 0;
}

/* What the node had dropped it does not find, and has not missed. */
static void remember_dropped(struct sim *s, uint32_t node, const struct ledger *before)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t line = 1; line < before->lines_cap; line++) {
        for (uint32_t c = 0; c < before->held_cap; c++) {
            const uint64_t seq = ledger_version(before, line, c).seq;
            const struct line_entry *entry = line_entry_at(&s->registry.lines[line], seq);
            if (!entry || !entry->is_bare || seq > l->claimed[line]) continue;
            struct version *now = ledger_held(l, line, c);
            if (now->seq < seq) now->seq = seq;
        }
    }
}

void oracle_take_recovered(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    struct ledger *l = &m->ledger, before = *l;
    bool killed = before.ended == END_KILL, lost = before.ended == END_LOST;
    forget_before(l);
    l->own = own_line(s, node);
    ledger_fit_line(l, s->registry.lines_count);
    ledger_fit_counter(l, 0);
    struct looking x = { .s = s, .node = node };
    struct walk walk = { 0 };
    while (keyspace_walk(node_keyspace(m->node), &walk, 1024, visit_recovered, &x)) continue;
    const bool is_same_disk = !lost && before.own != 0, has_new_id = is_same_disk && before.own != l->own;
    s->registry.lines[l->own].first = is_same_disk ? s->registry.lines[before.own].first : l->own;
    if (has_new_id) settle_own_line(s, node, before.own, killed);
    settle_own_line(s, node, l->own, killed);
    settle_claims(s, node, killed ? before.claimed : before.durable, lost ? 0 : before.lines_cap);
    if (s->options.tidies && !lost) remember_dropped(s, node, &before);
    if (s->options.commands) past_recover(s, node, l->own);
    if (s->options.commands && has_new_id) past_recover(s, node, before.own);
    if (killed) check_kept(s, node, &before);
    l->ended = END_NONE;
    oracle_audit(s, node);
    free(before.held);
    free(before.claimed);
    free(before.durable);
}
