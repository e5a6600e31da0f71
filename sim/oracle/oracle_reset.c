/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/oracle/oracle_reset.h"

#include "crdt/replicas.h"
#include "sim/cell.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define LINES_MAX 64u

struct add {
    int128 total; /* of the replica's increments up to and with this one */
};

/* A command that was no increment, with all that those before it did. */
struct reset {
    uint32_t cleared[LINES_MAX]; /* of each line, so many adds */
    struct assignment assigned;  /* the stamp's replica is a line */
    struct stamp over;           /* the last that its node had known, also if it was dropped since */
};

/* What one replica's clients did to one counter. */
struct past {
    struct add *adds;
    struct reset *resets;
    uint32_t adds_count, adds_cap, resets_count, resets_cap;
    uint64_t stamp; /* the latest */
};

/* What a node holds of a counter. */
struct sight {
    struct sim *s;
    const struct fate *fate;
    uint32_t node, lines;
    struct {
        const struct past *past;
        const struct line_entry *entry; /* the version that it has, or had; NULL: none */
        uint32_t adds, resets, cleared;
        bool is_whole; /* all that there is */
        bool is_retired;
    } of[LINES_MAX];
    struct assignment assigned;
    int64_t back[LINES_MAX]; /* what may show in place of that, or of nothing: see may_come_back */
    uint32_t back_count;
};

/* What a read may show: what was counted, and one of the values that may have been assigned. */
struct range {
    int128 counted;
    int64_t assigned[LINES_MAX + 2];
    uint32_t assigned_count;
    bool may_exist, must_exist;
};

static bool is_judged(const struct sim *s, uint32_t counter)
{
    const struct fate *f = &s->registry.fates[counter];
    return !s->options.unchecked && !f->may_expire && fate_holds_value(f);
}

static struct past *past_of(struct sim *s, uint32_t line, uint32_t counter)
{
    struct line *l = &s->registry.lines[line];
    l->pasts = sim_grow(l->pasts, &l->pasts_cap, counter, sizeof *l->pasts);
    return &l->pasts[counter];
}

void past_release(struct registry *r)
{
    for (uint32_t i = 0; i < r->lines_count; i++) {
        for (uint32_t c = 0; c < r->lines[i].pasts_cap; c++) {
            free(r->lines[i].pasts[c].adds);
            free(r->lines[i].pasts[c].resets);
        }
        free(r->lines[i].pasts);
    }
}

/* --- what a node knows --- */

static bool is_beaten(const struct sight *v, struct stamp stamp)
{
    for (uint32_t i = 1; i < v->lines; i++) {
        const struct past *p = v->of[i].past;
        if (p->resets_count == 0) continue;
        const struct stamp last = p->resets[p->resets_count - 1].assigned.stamp;
        if (last.time > 0 && stamp_is_later(v->s->registry.replicas, last, stamp)) return true;
    }
    return false;
}

/* The owner's entry does not say it any more. A node that never heard it knows nothing of it. */
static bool is_dropped(const struct sight *v, uint32_t line, const struct reset *last)
{
    const struct line_entry *entry = v->of[line].entry;
    if (v->of[line].is_retired) return true;
    if (!entry || entry->assigned >= last->assigned.stamp.time || entry->resets == 0) return false;
    if (entry->assigned > 0) return false;
    return v->of[line].past->resets[entry->resets - 1].assigned.stamp.time == last->assigned.stamp.time;
}

/* A value goes from its owner's entry only when all had a later assignment. A node that begins with old versions may
 * have heard the value and not what beat it, if that has gone as well. */
static void sight_drop_assigned(struct sight *v, uint32_t line)
{
    struct assignment *a = &v->assigned;
    if (a->has_value && a->stamp.replica == line && is_beaten(v, a->stamp))
        *a = (struct assignment){ .stamp = a->stamp };
}

/* Whether the owner of what this node remembers as the last assignment still says it. */
static bool last_is_said(const struct sight *v)
{
    const struct line_entry *entry = v->of[v->assigned.stamp.replica].entry;
    return entry && !v->of[v->assigned.stamp.replica].is_retired && entry->assigned >= v->assigned.stamp.time;
}

/* What this node remembers as the last one was known to who assigned this, and nobody said it any more. So by a slow
 * clock this may be the earlier of the two, and holds. Example: n0 sets 5 at 12:00:05. All hear of that, and n0 deletes
 * it, and lets go of both. Then n1, whose clock is slow, sets 7 at 12:00:03: there is nothing that 7 has to beat. */
static bool was_dropped_before(const struct sight *v, const struct reset *r)
{
    return v->s->options.tidies && !last_is_said(v) &&
           !stamp_is_later(v->s->registry.replicas, v->assigned.stamp, r->over);
}

/* What the line was given may not have been heard of when its owner was struck off. What beat or ended it went then,
 * and it holds when the owner returns (docs/internals/GC.md, "Limits of GC"). */
static bool may_return(const struct sight *v, uint32_t line)
{
    return v->s->options.tidies && v->s->registry.lines[line].is_unheard;
}

/* Nobody says any more what beat it, since its owner has let go of it as well; but of that this node, which began with
 * little or nothing, has still to hear. */
static bool may_come_back(const struct sight *v, uint32_t line, const struct reset *r)
{
    const bool is_to_hear = v->s->options.tidies && !v->of[line].is_whole;
    return r->assigned.has_value && !last_is_said(v) && (is_to_hear || may_return(v, line));
}

static void sight_take_resets(struct sight *v, uint32_t line)
{
    if (v->of[line].resets == 0) return;
    const struct reset *r = &v->of[line].past->resets[v->of[line].resets - 1];
    for (uint32_t i = 1; i < v->lines; i++) {
        const uint32_t cleared = r->cleared[i] < v->of[i].adds ? r->cleared[i] : v->of[i].adds;
        if (cleared > v->of[i].cleared) v->of[i].cleared = cleared;
    }
    if (r->assigned.stamp.time == 0) return;
    if (is_dropped(v, line, r)) {
        sight_drop_assigned(v, line);
        return;
    }
    if (stamp_is_later(v->s->registry.replicas, r->assigned.stamp, v->assigned.stamp) || was_dropped_before(v, r)) {
        v->assigned = r->assigned;
    } else if (may_come_back(v, line, r)) {
        v->back[v->back_count++] = r->assigned.value;
    }
    /* GC can remove an overwritten value and keep its timestamp, after which the later reset may go first. */
    const struct line_entry *entry = v->of[line].entry;
    if (entry && entry->assigned == r->assigned.stamp.time && !entry->has_value) sight_drop_assigned(v, line);
}

static void sight_begin(struct sight *v, struct sim *s, uint32_t node, uint32_t counter)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    *v = (struct sight){ .s = s, .node = node };
    ledger_fit_counter(l, counter);
    v->assigned = l->assigned[counter];
    v->fate = &s->registry.fates[counter];
    v->lines = s->registry.lines_count;
    REQUIRE(v->lines <= LINES_MAX);
    for (uint32_t i = 1; i < v->lines; i++) {
        const struct past *p = v->of[i].past = past_of(s, i, counter);
        const struct line *line = &s->registry.lines[i];
        v->of[i].is_whole = i < l->lines_cap && l->claimed[i] == line->count;
        const struct version held = ledger_version(l, i, counter);
        const struct line_entry *entry = line_entry_at(line, held.seq), *gone = line_entry_at(line, held.gone);
        if (i == l->own || entry) v->of[i].adds = i == l->own ? p->adds_count : entry->adds;
        if (i == l->own || entry) v->of[i].resets = i == l->own ? p->resets_count : entry->resets;
        if (entry) v->of[i].cleared = entry->cleared;
        v->of[i].entry = entry;
        v->of[i].is_retired = gone && gone->is_retired && held.gone >= held.seq;
        if (!gone || held.gone <= held.seq) continue;
        v->of[i].entry = gone;
        v->of[i].cleared = gone->adds;
        if (i != l->own) v->of[i].adds = gone->adds;
        if (i != l->own) v->of[i].resets = gone->resets;
    }
    for (uint32_t i = 1; i < v->lines; i++) sight_take_resets(v, i);
    l->assigned[counter] = v->assigned;
}

/* --- what it may show --- */

/* Of the line's adds that no reset has cleared. */
static int128 sum_of(const struct sight *v, uint32_t line)
{
    const struct add *adds = v->of[line].past->adds;
    const uint32_t from = v->of[line].cleared, to = v->of[line].adds;
    return from < to ? adds[to - 1].total - (from > 0 ? adds[from - 1].total : 0) : 0;
}

static void range_add_line(const struct sight *v, uint32_t line, struct range *r)
{
    r->counted += sum_of(v, line);
    r->must_exist |= v->of[line].cleared < v->of[line].adds;
}

static void range_may_have(struct range *r, int64_t assigned)
{
    r->assigned[r->assigned_count++] = assigned;
}

static void range_add_assigned(const struct sight *v, struct range *r)
{
    for (uint32_t i = 0; i < v->back_count; i++) range_may_have(r, v->back[i]);
    range_may_have(r, v->assigned.has_value ? v->assigned.value : 0);
    r->may_exist |= v->back_count > 0;
    r->must_exist |= v->assigned.has_value;
}

static bool range_has(const struct range *r, int64_t value)
{
    for (uint32_t i = 0; i < r->assigned_count; i++) {
        if (value == value_shown(r->counted + r->assigned[i])) return true;
    }
    return false;
}

static void explain_bases(struct sim *s, uint32_t node, const char *what, const struct base_list *list)
{
    for (uint32_t i = 0; list && i < list->count; i++) {
        const struct replica_base *item = &list->items[i];
        fprintf(stderr, ", %s%s of line %u: %llu, %lld", item->boot > 0 ? "step of a " : "", what,
                oracle_line_of(s, node, item->replica), (unsigned long long)item->base.seq, (long long)item->base.net);
    }
}

static void explain_share(struct sim *s, uint32_t node, const struct share *share)
{
    const struct entry *entry = &share->entry;
    const struct extras *x = entry->extras;
    fprintf(stderr, "line %u has seq %llu, net %lld", oracle_line_of(s, node, share->replica),
            (unsigned long long)entry->seq, (long long)entry->net);
    if (x && x->self_base.seq > 0)
        fprintf(stderr, ", self base %llu, %lld", (unsigned long long)x->self_base.seq, (long long)x->self_base.net);
    if (x && x->assigned.stamp.time > 0)
        fprintf(stderr, ", assigned %lld at %llu by line %u", (long long)x->assigned.value,
                (unsigned long long)x->assigned.stamp.time, oracle_line_of(s, node, x->assigned.stamp.replica));
    if (x) fprintf(stderr, ", last added to at %llu%s", (unsigned long long)x->add_seq, x->after ? ", after" : "");
    explain_bases(s, node, "base", x ? &x->bases : NULL);
    fprintf(stderr, "\n");
}

void oracle_explain(struct sim *s, uint32_t node, uint32_t counter)
{
    const struct share *shares;
    const struct fate *f = &s->registry.fates[counter];
    const uint32_t count = cell_shares(node_keyspace(sim_node(s, node)), bytes_of(f->name, f->name_len), &shares);
    if (count > 0)
        fprintf(stderr, "n%u at %llu, %.99s (%u):\n", node, (unsigned long long)sim_wall_ms(s, node), f->name, counter);
    for (uint32_t i = 0; i < count; i++) explain_share(s, node, &shares[i]);
}

static void explain(const struct sight *v, const struct range *r)
{
    for (uint32_t i = 0; i < v->s->options.nodes; i++)
        if (sim_is_up(v->s, i)) oracle_explain(v->s, i, (uint32_t)(v->fate - v->s->registry.fates));
    for (uint32_t i = 1; i < v->lines; i++)
        fprintf(stderr, "line %u (n%u): %u adds, cleared %u, sum of the rest %lld; %u resets\n", i,
                v->s->registry.lines[i].owner, v->of[i].adds, v->of[i].cleared, (long long)sum_of(v, i),
                v->of[i].resets);
    fprintf(stderr, "assigned %lld at %llu; there may be", (long long)(v->assigned.has_value ? v->assigned.value : 0),
            (unsigned long long)v->assigned.stamp.time);
    for (uint32_t i = 0; i < r->assigned_count; i++) fprintf(stderr, " %lld", (long long)r->assigned[i]);
    fprintf(stderr, "\n");
}

void oracle_judge(struct sim *s, uint32_t node, uint32_t counter, int64_t value, bool exists, bool at_rest)
{
    struct sight v;
    struct range r = { 0 };
    if (!is_judged(s, counter) || s->registry.fates[counter].is_beyond || oracle_catches_up(s, node)) return;
    sight_begin(&v, s, node, counter);
    for (uint32_t i = 1; i < v.lines; i++) range_add_line(&v, i, &r);
    range_add_assigned(&v, &r);
    r.may_exist |= r.must_exist;
    s->tally->checks[CHECK_READ_RESET]++;
    if (!range_has(&r, value)) {
        explain(&v, &r);
        oracle_fail(s, node, "READ_RESET",
                    "%s shows %lld, expected were %lld that were counted, and what was assigned%s", v.fate->name,
                    (long long)value, (long long)r.counted, at_rest ? ", at rest" : "");
    }
    s->tally->checks[CHECK_EXISTS]++;
    if (exists ? !r.may_exist : r.must_exist)
        oracle_fail(s, node, "EXISTS", "%s %s%s", v.fate->name, exists ? "is there" : "is not there",
                    at_rest ? ", at rest" : "");
}

/* The node's current replica, or a former one of the same disk. */
static bool is_local(const struct sim *s, uint32_t node, uint32_t line)
{
    return s->registry.lines[line].first == s->registry.lines[sim_machine(s, node)->ledger.own].first;
}

void oracle_judge_drained(struct sim *s, uint32_t node, uint32_t counter, int64_t taken)
{
    struct sight v;
    struct range r = { 0 };
    struct fate *f = &s->registry.fates[counter];
    f->is_beyond |= taken == INT64_MAX || taken == INT64_MIN;
    if (!is_judged(s, counter) || f->is_beyond || oracle_catches_up(s, node)) return;
    sight_begin(&v, s, node, counter);
    for (uint32_t i = 1; i < v.lines; i++) {
        if (is_local(s, node, i)) range_add_line(&v, i, &r);
    }
    if (taken != value_shown(r.counted))
        oracle_fail(s, node, "READ_RESET", "%lld were drained of %s, expected %lld", (long long)taken, v.fate->name,
                    (long long)r.counted);
}

/* --- what clients do --- */

static struct past *own_past(struct sim *s, uint32_t node, uint32_t counter)
{
    return past_of(s, sim_machine(s, node)->ledger.own, counter);
}

void past_add(struct sim *s, uint32_t node, uint32_t counter, int64_t delta)
{
    if (!is_judged(s, counter)) return;
    struct past *p = own_past(s, node, counter);
    p->adds = sim_grow(p->adds, &p->adds_cap, p->adds_count, sizeof *p->adds);
    p->adds[p->adds_count].total = (p->adds_count > 0 ? p->adds[p->adds_count - 1].total : 0) + delta;
    p->adds_count++;
    sim_moment(s, node, "counts", counter, (uint64_t)delta);
}

/* Of the node's own entry, with what is pending; NULL: there are none. */
static const struct extras *own_extras(struct sim *s, uint32_t node, uint32_t counter)
{
    const struct fate *f = &s->registry.fates[counter];
    const struct share *shares;
    const uint32_t count = cell_shares(node_keyspace(sim_node(s, node)), bytes_of(f->name, f->name_len), &shares);
    for (uint32_t i = 0; i < count; i++) {
        if (oracle_line_of(s, node, shares[i].replica) == sim_machine(s, node)->ledger.own)
            return shares[i].entry.extras;
    }
    return NULL;
}

static uint64_t own_stamp(struct sim *s, uint32_t node, uint32_t counter)
{
    const struct extras *x = own_extras(s, node, counter);
    return x ? x->assigned.stamp.time : 0;
}

/* A stamp that the node has collected does not bind its next one. */
void past_look(struct sim *s, uint32_t node, uint32_t counter)
{
    if (is_judged(s, counter) && s->options.tidies && own_stamp(s, node, counter) == 0)
        own_past(s, node, counter)->stamp = 0;
}

/* Of the assignment just made. It must not precede the node's clock, and must follow all that the node knows. */
static struct stamp checked_stamp(struct sim *s, uint32_t node, uint32_t counter)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    const uint64_t given = own_stamp(s, node, counter), now_us = sim_judged_ms(s, node) * 1000;
    uint64_t latest = own_past(s, node, counter)->stamp;
    for (uint32_t i = 1; i < l->lines_cap; i++) {
        const struct version held = ledger_version(l, i, counter);
        const struct line_entry *entry = line_entry_at(&s->registry.lines[i], held.seq);
        if (i != l->own && entry && held.gone < held.seq && entry->assigned > latest) latest = entry->assigned;
    }
    const uint64_t least = now_us > latest ? now_us : latest + 1;
    s->tally->checks[CHECK_STAMP_LATER]++;
    if (given < least)
        oracle_fail(s, node, "STAMP_LATER", "%s was assigned at %llu, expected at least %llu",
                    s->registry.fates[counter].name, (unsigned long long)given, (unsigned long long)least);
    return (struct stamp){ given, l->own };
}

bool past_has_all(struct sim *s, uint32_t node)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t i = 1; i < s->registry.lines_count; i++) {
        if (i != l->own && (i >= l->lines_cap || l->claimed[i] < s->registry.lines[i].count)) return false;
    }
    return !s->options.unchecked;
}

void past_command(struct sim *s, uint32_t node, uint32_t counter, const struct past_command *command)
{
    if (!is_judged(s, counter)) return;
    struct past *p = own_past(s, node, counter);
    struct sight v;
    p->resets = sim_grow(p->resets, &p->resets_cap, p->resets_count, sizeof *p->resets);
    struct reset *r = &p->resets[p->resets_count];
    *r = p->resets_count > 0 ? r[-1] : (struct reset){ 0 };
    sight_begin(&v, s, node, counter);
    for (uint32_t i = 1; i < v.lines; i++) {
        if (command->clears_all || (command->clears_own && is_local(s, node, i))) r->cleared[i] = v.of[i].adds;
    }
    p->resets_count++;
    sim_moment(s, node, command->clears_all ? "resets" : "drains", counter, 0);
    if (!command->clears_all) return;
    r->assigned = (struct assignment){ .stamp = checked_stamp(s, node, counter),
                                       .has_value = command->has_value,
                                       .value = command->value };
    r->over = v.assigned.stamp;
    p->stamp = r->assigned.stamp.time;
}

/* --- what becomes of it --- */

/* A copied reset has the timestamp of the SET that it hides (crdt/gc/receiver.h). */
static bool is_copied_reset(const struct sight *v, const struct line_entry *entry)
{
    for (uint32_t line = 1; line < v->lines && v->s->options.tidies && !entry->has_value; line++) {
        for (uint32_t i = 0; i < v->of[line].resets; i++) {
            const struct assignment *a = &v->of[line].past->resets[i].assigned;
            if (a->has_value && a->stamp.time == entry->assigned) return true;
        }
    }
    return false;
}

void past_commit(struct sim *s, uint32_t node, struct line_entry *entry)
{
    struct past *p = own_past(s, node, entry->counter);
    entry->adds = p->adds_count;
    entry->resets = p->resets_count;
    if (!is_judged(s, entry->counter)) return;
    struct sight v;
    sight_begin(&v, s, node, entry->counter);
    entry->cleared = v.of[sim_machine(s, node)->ledger.own].cleared;
    s->tally->checks[CHECK_STAMP_LATER]++;
    const bool is_dropped = s->options.tidies && entry->assigned == 0;
    if (is_copied_reset(&v, entry)) p->stamp = entry->assigned;
    if (entry->assigned != p->stamp && !is_dropped)
        oracle_fail(s, node, "STAMP_LATER", "%s is assigned at %llu, expected %llu",
                    s->registry.fates[entry->counter].name, (unsigned long long)entry->assigned,
                    (unsigned long long)p->stamp);
}

void past_recover(struct sim *s, uint32_t node, uint32_t own)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    const struct line *line = &s->registry.lines[own];
    for (uint32_t c = 0; c < line->pasts_cap; c++) {
        const struct version held = ledger_version(l, own, c);
        const struct line_entry *entry = line_entry_at(line, held.gone > held.seq ? held.gone : held.seq);
        struct past *p = &line->pasts[c];
        p->adds_count = entry ? entry->adds : 0;
        p->resets_count = entry ? entry->resets : 0;
        p->stamp = entry ? entry->assigned : 0;
    }
}

void past_check_rest(struct sim *s, uint32_t node)
{
    struct keyspace *k = node_keyspace(sim_node(s, node));
    if (!s->options.commands || s->options.unchecked) return;
    keyspace_tick_clock(k, sim_wall_ms(s, node) * 1000, sim_node_ms(s, node) * 1000);
    for (uint32_t c = 0; c < s->registry.fates_count; c++) {
        const struct bytes name = bytes_of(s->registry.fates[c].name, s->registry.fates[c].name_len);
        struct seen seen;
        if (!is_judged(s, c)) continue;
        keyspace_get(k, keyspace_hash(k, name), name, &seen);
        oracle_judge(s, node, c, seen.value, seen.exists, true);
    }
}
