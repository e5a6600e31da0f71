/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/oracle/oracle_reset.h"

#include "crdt/replicas.h"
#include "sim/cell.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define LINES_MAX 64u

/* Sums over all increments of the replica up to and with this one. */
struct add {
    int128 ups, downs;
    uint64_t born_ms; /* by its node's clock */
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
    /* So many adds may end at that time with a fallback deadline, and so many may have with earlier ones. */
    uint32_t fallback_adds, fallen_adds;
    uint64_t fallback_ms;
};

/* Adds of one line that a deadline reached: those from `from` on, before `to`. */
struct reach {
    uint32_t from, to;
    uint64_t append; /* in which their owner says so */
};

/* A command that gave the counter another deadline, or took it away. */
struct deadline_set {
    struct deadline due; /* set.time 0: it was lost with its node's disk or cache */
    uint64_t clock_ms;   /* of who set it */
    uint32_t reset;      /* so many resets of its line are known to whoever knows it */
    bool is_moved;       /* a later one was set before it had ended */
    struct reach seen[LINES_MAX], reached[LINES_MAX];
    uint64_t heard, heard_ms; /* by which nodes, and when the last of them did */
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
        uint32_t sure; /* from this add on no deadline can have ended it */
        bool is_whole; /* all that there is */
        bool is_retired;
    } of[LINES_MAX];
    struct assignment assigned;
    int64_t back[LINES_MAX]; /* what may show in place of that, or of nothing: see may_come_back */
    uint32_t back_count;
    uint64_t now_ms;
    bool at_rest;
};

/* What a read may show: what was counted, and one of the values that may have been assigned. */
struct range {
    int128 low, high;
    int64_t assigned[LINES_MAX + 2];
    uint32_t assigned_count;
    bool may_exist, must_exist;
};

static uint64_t margin_ms(const struct sim *s)
{
    return 2u * s->options.skew_ms;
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
    for (uint32_t i = 0; i < r->fates_count; i++) free(r->fates[i].deadlines);
}

/* --- what a node knows --- */

static const struct deadline_set *last_deadline(const struct sim *s, const struct fate *f)
{
    const struct deadline_set *last = NULL;
    for (uint32_t i = 0; i < f->deadlines_count; i++) {
        const struct deadline_set *d = &f->deadlines[i];
        if (d->due.set.time == 0) continue;
        if (!last || stamp_is_later(s->registry.replicas, d->due.set, last->due.set)) last = d;
    }
    return last;
}

static bool knows(const struct sight *v, const struct deadline_set *d)
{
    return d->due.set.time > 0 && v->of[d->due.set.replica].resets >= d->reset;
}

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

/* Everybody had heard of the last deadline well before d's time, so d ended nothing that its owner could still move. */
static bool was_moved_in_time(const struct sight *v, uint32_t line, const struct deadline_set *d)
{
    const struct sim *s = v->s;
    const struct deadline_set *last = last_deadline(s, v->fate);
    const uint32_t owner = s->registry.lines[line].owner;
    if (!v->at_rest || d == last || last->due.at_ms <= v->now_ms || !knows(v, last)) return false;
    if (is_beaten(v, last->due.set)) return false; /* by a DEL, after which each share has its own */
    if (owner == UINT32_MAX || !sim_is_up(s, owner) || sim_machine(s, owner)->ledger.own != line) return false;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!(last->heard >> i & 1)) return false;
    }
    return last->heard_ms + 2 * margin_ms(s) < d->due.at_ms;
}

/* The first add that was made when every deadline had passed that has passed by now. */
static uint32_t first_sure(const struct sight *v, uint32_t line)
{
    const struct past *p = v->of[line].past;
    uint64_t ended_ms = 0;
    for (uint32_t i = 0; i < v->fate->deadlines_count; i++) {
        const struct deadline_set *d = &v->fate->deadlines[i];
        if (d->due.set.time == 0 || d->due.at_ms <= ended_ms || d->due.at_ms == DEADLINE_NEVER) continue;
        if (d->due.at_ms > v->now_ms + margin_ms(v->s) || was_moved_in_time(v, line, d)) continue;
        ended_ms = d->due.at_ms;
    }
    uint32_t first = v->of[line].cleared, end = v->of[line].adds;
    while (ended_ms > 0 && first < end) {
        const uint32_t middle = first + (end - first) / 2;
        if (p->adds[middle].born_ms < ended_ms + margin_ms(v->s))
            first = middle + 1;
        else
            end = middle;
    }
    uint32_t fallen = p->fallback_ms <= v->now_ms + margin_ms(v->s) ? p->fallback_adds : p->fallen_adds;
    if (fallen > v->of[line].adds) fallen = v->of[line].adds;
    return first > fallen ? first : fallen;
}

/* The owner's entry does not say it any more. A node that never heard it knows nothing of it. */
static bool is_dropped(const struct sight *v, uint32_t line, const struct reset *last)
{
    const struct line_entry *entry = v->of[line].entry;
    if (v->of[line].is_retired) return true;
    if (!entry || entry->assigned >= last->assigned.stamp.time || entry->resets == 0) return false;
    /* Once it was beaten and has gone, an earlier deadline that ends may leave its "none" there. */
    if (entry->assigned > 0 && !is_beaten(v, last->assigned.stamp)) return false;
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
 * and it holds when the owner returns (docs/design/COUNTERS.md, "Limits of GC"). */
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
}

static void sight_begin(struct sight *v, struct sim *s, uint32_t node, uint32_t counter, bool at_rest)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    *v = (struct sight){ .s = s, .node = node, .now_ms = sim_judged_ms(s, node), .at_rest = at_rest };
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
    for (uint32_t i = 1; i < v->lines; i++) v->of[i].sure = first_sure(v, i);
}

/* --- what it may show --- */

static int128 sum_of(const struct sight *v, uint32_t line, uint32_t from, uint32_t to, bool ups)
{
    const struct add *adds = v->of[line].past->adds;
    if (from >= to) return 0;
    if (ups) return adds[to - 1].ups - (from > 0 ? adds[from - 1].ups : 0);
    return adds[to - 1].downs - (from > 0 ? adds[from - 1].downs : 0);
}

/* The adds of the line that this deadline has ended for good, as far as the node must know; else an empty one. */
static struct reach ended_by(const struct sight *v, uint32_t line, const struct deadline_set *d, bool seen)
{
    static const struct reach none;
    if (d->due.set.time == 0 || d->is_moved || d->due.at_ms > v->now_ms) return none;
    if (!v->at_rest && is_beaten(v, d->due.set)) return none; /* who deleted it says so now, and may not be heard yet */
    if (seen) return knows(v, d) ? d->seen[line] : none;
    return v->at_rest && v->of[line].is_whole ? d->reached[line] : none;
}

/* Where the adds that are over from `at` on end; `at` itself if that one is not. *next: where others begin. */
static uint32_t over_to(const struct sight *v, uint32_t line, uint32_t at, uint32_t *next)
{
    uint32_t end = at;
    for (uint32_t i = 0; i < 2 * v->fate->deadlines_count; i++) {
        const struct reach r = ended_by(v, line, &v->fate->deadlines[i / 2], i % 2);
        if (r.from <= at && r.to > end) end = r.to;
        if (r.from > at && r.from < r.to && r.from < *next) *next = r.from;
    }
    return end;
}

static void range_add_line(const struct sight *v, uint32_t line, struct range *r)
{
    const uint32_t sure = v->of[line].sure, adds = v->of[line].adds;
    const int128 counted = sum_of(v, line, sure, adds, true) + sum_of(v, line, sure, adds, false);
    r->low += counted;
    r->high += counted;
    r->must_exist |= sure < adds;
    for (uint32_t at = v->of[line].cleared; at < sure;) {
        uint32_t next = sure;
        const uint32_t end = over_to(v, line, at, &next);
        if (end == at) {
            r->high += sum_of(v, line, at, next, true);
            r->low += sum_of(v, line, at, next, false);
            r->may_exist = true;
        }
        at = end > at ? end : next;
    }
}

static void range_may_have(struct range *r, int64_t assigned)
{
    r->assigned[r->assigned_count++] = assigned;
}

/* A deadline ends what was assigned before it was set. */
static void range_add_assigned(const struct sight *v, struct range *r)
{
    const struct deadline_set *last = last_deadline(v->s, v->fate);
    bool may_be_over = false;
    for (uint32_t i = 0; i < v->back_count; i++) range_may_have(r, v->back[i]);
    r->may_exist |= v->back_count > 0;
    if (!v->assigned.has_value) {
        range_may_have(r, 0);
        return;
    }
    for (uint32_t i = 0; i < v->fate->deadlines_count; i++) {
        const struct deadline *due = &v->fate->deadlines[i].due;
        may_be_over |= due->set.time > 0 && due->at_ms <= v->now_ms + margin_ms(v->s) &&
                       !stamp_is_later(v->s->registry.replicas, v->assigned.stamp, due->set);
    }
    const bool may_hold = may_return(v, v->assigned.stamp.replica);
    const bool is_over = may_be_over && !may_hold && v->at_rest && knows(v, last) && last->due.at_ms <= v->now_ms;
    if (may_be_over) range_may_have(r, 0);
    if (is_over) return;
    range_may_have(r, v->assigned.value);
    r->may_exist = true;
    r->must_exist |= !may_be_over;
}

static bool range_has(const struct range *r, int64_t value)
{
    for (uint32_t i = 0; i < r->assigned_count; i++) {
        const int64_t assigned = r->assigned[i];
        if (value >= value_shown(r->low + assigned) && value <= value_shown(r->high + assigned)) return true;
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
    if (x && x->due.set.time > 0)
        fprintf(stderr, ", ends at %llu, as set at %llu", (unsigned long long)x->due.at_ms,
                (unsigned long long)x->due.set.time);
    if (x) fprintf(stderr, ", last added to at %llu%s", (unsigned long long)x->add_seq, x->after ? ", after" : "");
    explain_bases(s, node, "base", x ? &x->bases : NULL);
    explain_bases(s, node, "later base", x ? &x->later : NULL);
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
        fprintf(stderr, "line %u (n%u): %u adds, cleared %u, sure from %u, sum of the rest %lld; %u resets\n", i,
                v->s->registry.lines[i].owner, v->of[i].adds, v->of[i].cleared, v->of[i].sure,
                (long long)(sum_of(v, i, v->of[i].cleared, v->of[i].adds, true) +
                            sum_of(v, i, v->of[i].cleared, v->of[i].adds, false)),
                v->of[i].resets);
    fprintf(stderr, "assigned %lld at %llu; there may be", (long long)(v->assigned.has_value ? v->assigned.value : 0),
            (unsigned long long)v->assigned.stamp.time);
    for (uint32_t i = 0; i < r->assigned_count; i++) fprintf(stderr, " %lld", (long long)r->assigned[i]);
    fprintf(stderr, "\n");
    for (uint32_t i = 0; i < v->fate->deadlines_count; i++) {
        const struct deadline_set *d = &v->fate->deadlines[i];
        fprintf(stderr, "deadline %llu, set at %llu by line %u, when it was %llu%s%s\n",
                (unsigned long long)d->due.at_ms, (unsigned long long)d->due.set.time, d->due.set.replica,
                (unsigned long long)d->clock_ms, d->is_moved ? ", moved" : "", knows(v, d) ? ", known" : "");
    }
}

void oracle_judge(struct sim *s, uint32_t node, uint32_t counter, int64_t value, bool exists, bool at_rest)
{
    struct sight v;
    struct range r = { 0 };
    if (s->options.unchecked || s->registry.fates[counter].is_beyond || oracle_catches_up(s, node)) return;
    sight_begin(&v, s, node, counter, at_rest);
    for (uint32_t i = 1; i < v.lines; i++) range_add_line(&v, i, &r);
    range_add_assigned(&v, &r);
    r.may_exist |= r.must_exist;
    const enum check check = s->options.skew_ms > 0 ? CHECK_READ_IN_TIME : CHECK_READ_RESET;
    s->tally->checks[check]++;
    if (!range_has(&r, value)) explain(&v, &r);
    if (!range_has(&r, value))
        oracle_fail(s, node, s->options.skew_ms > 0 ? "READ_IN_TIME" : "READ_RESET",
                    "%s shows %lld, expected were %lld to %lld that were counted, and what was assigned%s",
                    v.fate->name, (long long)value, (long long)r.low, (long long)r.high, at_rest ? ", at rest" : "");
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
    if (s->options.unchecked || f->is_beyond || oracle_catches_up(s, node)) return;
    sight_begin(&v, s, node, counter, false);
    for (uint32_t i = 1; i < v.lines; i++) {
        if (is_local(s, node, i)) range_add_line(&v, i, &r);
    }
    if (taken < value_shown(r.low) || taken > value_shown(r.high))
        oracle_fail(s, node, "READ_RESET", "%lld were drained of %s, expected %lld to %lld", (long long)taken,
                    v.fate->name, (long long)r.low, (long long)r.high);
}

/* --- what clients do --- */

static struct past *own_past(struct sim *s, uint32_t node, uint32_t counter)
{
    return past_of(s, sim_machine(s, node)->ledger.own, counter);
}

static uint64_t shown_end(struct sim *s, uint32_t node, uint32_t counter)
{
    struct keyspace *k = node_keyspace(sim_node(s, node));
    const struct bytes name = bytes_of(s->registry.fates[counter].name, s->registry.fates[counter].name_len);
    struct seen seen;
    keyspace_get(k, keyspace_hash(k, name), name, &seen);
    return seen.expires_ms;
}

/* Who counts into a counter without a deadline takes along what it had counted there before: no deadline that still
 * runs has to end it. */
static void past_free(struct sim *s, uint32_t node, uint32_t counter)
{
    const uint32_t own = sim_machine(s, node)->ledger.own;
    struct fate *f = &s->registry.fates[counter];
    if (f->deadlines_count == 0 || shown_end(s, node, counter) > 0) return;
    for (uint32_t i = 0; i < f->deadlines_count; i++) {
        struct deadline_set *d = &f->deadlines[i];
        if (d->due.at_ms > sim_judged_ms(s, node)) d->seen[own] = d->reached[own] = (struct reach){ 0 };
    }
}

void past_add(struct sim *s, uint32_t node, uint32_t counter, int64_t delta)
{
    if (s->options.unchecked) return;
    struct past *p = own_past(s, node, counter);
    p->adds = sim_grow(p->adds, &p->adds_cap, p->adds_count, sizeof *p->adds);
    struct add *a = &p->adds[p->adds_count];
    *a = p->adds_count > 0 ? a[-1] : (struct add){ 0 };
    a->born_ms = sim_judged_ms(s, node);
    if (delta > 0)
        a->ups += delta;
    else
        a->downs += delta;
    p->adds_count++;
    sim_moment(s, node, "counts", counter, (uint64_t)delta);
    past_free(s, node, counter);
    past_hear(s, node, counter);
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

/* The latest in it. */
static uint64_t own_stamp(struct sim *s, uint32_t node, uint32_t counter)
{
    return oracle_stamp(own_extras(s, node, counter));
}

uint64_t past_assigned(struct sim *s, uint32_t node, uint32_t counter)
{
    const struct extras *x = s->options.skew_ms > 0 && !s->options.unchecked ? own_extras(s, node, counter) : NULL;
    return x ? x->assigned.stamp.time : 0;
}

/* A node puts its own entry under a deadline that a third one told of, and that one may have let go of it since: no
 * other entry need speak of it any more. And a stamp that it has let go of does not bind its next one. */
void past_look(struct sim *s, uint32_t node, uint32_t counter)
{
    if (s->options.unchecked || (s->options.skew_ms == 0 && !s->options.tidies)) return;
    const uint64_t stamp = own_stamp(s, node, counter);
    if (s->options.skew_ms > 0 || stamp == 0) own_past(s, node, counter)->stamp = stamp;
}

/* As keyspace_change says: later than all that the node knows of the counter, and even for a deadline. Its clock may be
 * corrected by its peers. */
static struct stamp next_stamp(struct sim *s, uint32_t node, uint32_t counter, bool is_of_deadline)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    uint64_t latest = own_past(s, node, counter)->stamp, now_us = sim_judged_ms(s, node) * 1000;
    for (uint32_t i = 1; i < l->lines_cap; i++) {
        const struct version held = ledger_version(l, i, counter);
        const struct line_entry *entry = line_entry_at(&s->registry.lines[i], held.seq);
        if (i != l->own && entry && held.gone < held.seq && entry->stamp > latest) latest = entry->stamp;
    }
    const uint64_t time = now_us > latest ? now_us : latest + 1;
    return (struct stamp){ time + (time % 2 != !is_of_deadline), l->own };
}

bool past_has_all(struct sim *s, uint32_t node)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t i = 1; i < s->registry.lines_count; i++) {
        if (i != l->own && (i >= l->lines_cap || l->claimed[i] < s->registry.lines[i].count)) return false;
    }
    return !s->options.unchecked;
}

static void check_stamp(struct sim *s, uint32_t node, uint32_t counter, uint64_t expected)
{
    const uint64_t given = own_stamp(s, node, counter);
    s->tally->checks[CHECK_STAMP_LATER]++;
    if (given != expected)
        oracle_fail(s, node, "STAMP_LATER", "%s was changed at %llu, expected %llu", s->registry.fates[counter].name,
                    (unsigned long long)given, (unsigned long long)expected);
}

static void deadline_add(const struct sight *v, uint32_t counter, const struct deadline *due)
{
    struct fate *f = &v->s->registry.fates[counter];
    f->deadlines = sim_grow(f->deadlines, &f->deadlines_cap, f->deadlines_count, sizeof *f->deadlines);
    struct deadline_set *d = &f->deadlines[f->deadlines_count++];
    *d = (struct deadline_set){ .due = *due, .clock_ms = v->now_ms };
    d->reset = v->of[due->set.replica].past->resets_count;
    for (uint32_t i = 1; i < v->lines && due->at_ms < DEADLINE_NEVER; i++)
        d->seen[i] = (struct reach){ .from = v->of[i].sure, .to = v->of[i].adds };
    for (uint32_t i = 0; i + 1 < f->deadlines_count; i++) {
        struct deadline_set *other = &f->deadlines[i];
        const bool is_later = stamp_is_later(v->s->registry.replicas, due->set, other->due.set);
        struct deadline_set *first = is_later ? other : d, *second = is_later ? d : other;
        /* A stamp beyond its deadline's end is no time of day: it is in time for whoever hears of it in time. */
        const uint64_t late_ms = second->due.set.time / 1000 >= second->due.at_ms ? margin_ms(v->s) : 0;
        first->is_moved |= second->clock_ms < first->due.at_ms + late_ms;
    }
}

void past_command(struct sim *s, uint32_t node, uint32_t counter, const struct past_command *command)
{
    if (s->options.unchecked) return;
    struct past *p = own_past(s, node, counter);
    struct sight v;
    p->resets = sim_grow(p->resets, &p->resets_cap, p->resets_count, sizeof *p->resets);
    struct reset *r = &p->resets[p->resets_count];
    *r = p->resets_count > 0 ? r[-1] : (struct reset){ 0 };
    sight_begin(&v, s, node, counter, false);
    for (uint32_t i = 1; i < v.lines; i++) {
        if (command->clears_all || (command->clears_own && is_local(s, node, i))) r->cleared[i] = v.of[i].adds;
    }
    p->resets_count++;
    sim_moment(s, node,
               command->clears_all   ? "resets"
               : command->clears_own ? "drains"
                                     : "deadline",
               counter, command->ends_ms);
    if (!command->clears_all && command->ends_ms == 0) return;
    const struct stamp stamp = next_stamp(s, node, counter, !command->clears_all || command->ends_ms > 0);
    p->stamp = stamp.time;
    check_stamp(s, node, counter, stamp.time);
    if (command->clears_all) {
        r->assigned = (struct assignment){ stamp, command->has_value, command->value };
        r->over = v.assigned.stamp;
    }
    if (s->options.skew_ms == 0) return;
    if (command->clears_all && command->ends_ms == 0) return;          /* it clears what it saw, and is no deadline */
    if (command->clears_all) sight_begin(&v, s, node, counter, false); /* nothing of before is there to be ended */
    deadline_add(&v, counter, &(struct deadline){ stamp, command->ends_ms > 0 ? command->ends_ms : DEADLINE_NEVER });
    past_hear(s, node, counter);
}

bool oracle_may_end(struct sim *s, struct bytes name)
{
    const uint32_t counter = registry_counter(&s->registry, name); /* may move them */
    return s->registry.fates[counter].deadlines_count < DEADLINES_MAX;
}

/* --- what becomes of it --- */

/* Its stamp is just before that of a deadline that has passed, and it ends within that deadline's TTL, or a second. */
static bool fallback_is_justified(struct sim *s, const struct fate *f, const struct deadline *due, uint64_t now_ms)
{
    for (uint32_t i = 0; i < f->deadlines_count; i++) {
        const struct deadline_set *d = &f->deadlines[i];
        if (d->due.set.time - due->set.time > 3 || d->due.at_ms > now_ms + margin_ms(s)) continue;
        const uint64_t ttl_ms = d->due.at_ms - d->clock_ms;
        if (due->at_ms <= now_ms + margin_ms(s) + (ttl_ms > 1000 ? ttl_ms : 1000)) return true;
    }
    return false;
}

static void past_fall_back(struct past *p, uint32_t adds, uint64_t at_ms, uint64_t now_ms)
{
    if (p->fallback_ms <= now_ms) p->fallen_adds = p->fallback_adds;
    if (p->fallback_ms <= now_ms || at_ms < p->fallback_ms) p->fallback_ms = at_ms;
    if (adds > p->fallback_adds) p->fallback_adds = adds;
}

/* A fallback deadline in the node's own entry may end that entry's adds and those that it observed, and no others. */
static void note_fallback(struct sim *s, uint32_t node, uint32_t counter)
{
    const struct fate *f = &s->registry.fates[counter];
    const struct extras *x = f->deadlines_count > 0 && !s->options.unchecked ? own_extras(s, node, counter) : NULL;
    if (!x || x->fresh || stamp_is_of_deadline(x->due.set)) return;
    const uint64_t now_ms = sim_judged_ms(s, node);
    if (!fallback_is_justified(s, f, &x->due, now_ms)) {
        struct sight v;
        sight_begin(&v, s, node, counter, false);
        explain(&v, &(struct range){ 0 });
        oracle_fail(s, node, "READ_IN_TIME", "%s has a fallback deadline at %llu that no expiry accounts for", f->name,
                    (unsigned long long)x->due.at_ms);
    }
    struct past *p = own_past(s, node, counter);
    past_fall_back(p, p->adds_count, x->due.at_ms, now_ms);
    for (uint32_t i = 0; i < x->later.count; i++) {
        const uint32_t line = oracle_line_of(s, node, x->later.items[i].replica);
        const struct line_entry *seen = line_entry_at(&s->registry.lines[line], x->later.items[i].base.seq);
        if (seen && x->later.items[i].boot == 0)
            past_fall_back(past_of(s, line, counter), seen->adds, x->due.at_ms, now_ms);
    }
}

void past_commit(struct sim *s, uint32_t node, struct line_entry *entry)
{
    note_fallback(s, node, entry->counter);
    const struct past *p = own_past(s, node, entry->counter);
    entry->adds = p->adds_count;
    entry->resets = p->resets_count;
    struct sight v;
    sight_begin(&v, s, node, entry->counter, false);
    entry->cleared = v.of[sim_machine(s, node)->ledger.own].cleared;
    s->tally->checks[CHECK_STAMP_LATER]++;
    const bool is_dropped = s->options.tidies && entry->stamp == 0;
    if (s->options.skew_ms == 0 && entry->stamp != p->stamp && !is_dropped)
        oracle_fail(s, node, "STAMP_LATER", "%s is assigned at %llu, expected %llu",
                    s->registry.fates[entry->counter].name, (unsigned long long)entry->stamp,
                    (unsigned long long)p->stamp);
}

/* The last deadline, while it runs, takes in all that its node shows of its own. One that is about to stop writes
 * nothing any more. */
void past_hear(struct sim *s, uint32_t node, uint32_t counter)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    struct fate *f = &s->registry.fates[counter];
    if (s->options.skew_ms == 0 || f->deadlines_count == 0) return;
    note_fallback(s, node, counter);
    if (keyspace_writes_refused(node_keyspace(sim_node(s, node))) != ERR_OK) return;
    const struct deadline_set *last = last_deadline(s, f);
    struct sight v;
    sight_begin(&v, s, node, counter, false);
    if (!last || !knows(&v, last)) return;
    struct deadline_set *d = &f->deadlines[last - f->deadlines];
    if (!(d->heard >> node & 1)) d->heard_ms = v.now_ms > d->heard_ms ? v.now_ms : d->heard_ms;
    d->heard |= UINT64_C(1) << node;
    if (d->due.at_ms <= v.now_ms || d->due.at_ms == DEADLINE_NEVER) return;
    if (shown_end(s, node, counter) != d->due.at_ms) return;
    /* After a start it may have passed, and what is counted then must not end with it. */
    if (d->due.at_ms - v.now_ms <= cell_doubt_ms(node_keyspace(sim_node(s, node)))) return;
    if (d->seen[l->own].to >= v.of[l->own].adds) return; /* its setter had seen all: there is nothing for it to say */
    struct reach *r = &d->reached[l->own];
    if (r->to == 0) r->from = v.of[l->own].sure;
    r->to = v.of[l->own].adds;
    r->append = l->append_last + 1;
}

void past_end(struct sim *s, uint32_t node)
{
    const struct machine *m = sim_machine(s, node);
    for (uint32_t c = 0; s->options.skew_ms > 0 && c < s->registry.fates_count; c++) {
        struct fate *f = &s->registry.fates[c];
        for (uint32_t i = 0; i < f->deadlines_count; i++) {
            struct reach *r = &f->deadlines[i].reached[m->ledger.own];
            if (r->append > m->synced) *r = (struct reach){ 0 };
        }
    }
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
        p->stamp = entry ? entry->stamp : 0;
        struct fate *f = &s->registry.fates[c];
        for (uint32_t i = 0; c < s->registry.fates_count && i < f->deadlines_count; i++) {
            struct deadline *due = &f->deadlines[i].due;
            if (due->set.replica == own && f->deadlines[i].reset > p->resets_count) due->set.time = 0;
        }
    }
}

/* --- deadlines and rest --- */

bool oracle_is_near_deadline(const struct sim *s)
{
    const uint64_t now_ms = sim_wall_ms(s, 0);
    for (uint32_t c = 0; s->options.skew_ms > 0 && c < s->registry.fates_count; c++) {
        const struct fate *f = &s->registry.fates[c];
        for (uint32_t i = 0; i < f->deadlines_count; i++) {
            const uint64_t at_ms = f->deadlines[i].due.at_ms;
            if (at_ms + margin_ms(s) > now_ms && at_ms < now_ms + margin_ms(s)) return true;
        }
    }
    return false;
}

void past_check_rest(struct sim *s, uint32_t node)
{
    struct keyspace *k = node_keyspace(sim_node(s, node));
    if (!s->options.commands || s->options.unchecked || oracle_is_near_deadline(s)) return;
    keyspace_tick_clock(k, sim_wall_ms(s, node) * 1000, sim_node_ms(s, node) * 1000);
    for (uint32_t c = 0; c < s->registry.fates_count; c++) {
        const struct bytes name = bytes_of(s->registry.fates[c].name, s->registry.fates[c].name_len);
        struct seen seen;
        keyspace_get(k, keyspace_hash(k, name), name, &seen);
        oracle_judge(s, node, c, seen.value, seen.exists, true);
    }
}
