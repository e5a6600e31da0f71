/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/oracle/deeds_look.h"

#include "crdt/block.h"
#include "sim/world/world.h"

#include <stdlib.h>

/* Not where a node has said that it does not know whose entries it has (salvage.h, (6)). */
bool deeds_are_followed(const struct sim *s)
{
    return s->follows && s->guessed == 0;
}

/* What a deadline ended is not among the deeds, and may be gone. */
static bool may_be_gone(const struct sim *s)
{
    return s->options.tidies && s->options.skew_ms > 0;
}

static struct deeds_page *page_of(const struct sim *s, uint32_t node)
{
    return &sim_machine(s, node)->deeds;
}

/* --- what was written --- */

static uint32_t boot_find(const struct deeds *d, uint64_t nonce)
{
    for (uint32_t i = d->count; i > 1; i--) {
        if (d->boots[i - 1].nonce == nonce) return i - 1;
    }
    return 0;
}

static uint32_t boot_add(struct deeds *d, uint64_t nonce, uint64_t start, uint32_t node)
{
    if (d->count == 0) d->count = 1;
    d->boots = sim_grow(d->boots, &d->cap, d->count, sizeof *d->boots);
    d->boots[d->count] = (struct boot_deeds){ .nonce = nonce, .start = start, .machine = node };
    return d->count++;
}

static uint32_t last_of(const struct boot_deeds *b, uint32_t counter)
{
    return counter < b->last_cap ? b->last[counter] : 0;
}

const struct deed *deed_at(const struct boot_deeds *b, uint32_t counter, uint64_t seq)
{
    uint32_t place = last_of(b, counter);
    while (place > 0 && b->start + place > seq) place = b->deeds[place - 1].before;
    return place > 0 ? &b->deeds[place - 1] : NULL;
}

static void deed_add(struct boot_deeds *b, uint32_t counter, const struct pending_deed *pending,
                     const struct cleared *cleared)
{
    uint32_t before = last_of(b, counter);
    b->deeds = sim_grow(b->deeds, &b->cap, b->count, sizeof *b->deeds);
    struct deed deed = before > 0 ? b->deeds[before - 1] : (struct deed){ .counter = counter };
    deed.total += pending->total;
    deed.adds += pending->adds;
    deed.before = before;
    deed.gone = false;
    if (cleared) deed.cleared = cleared;
    b->deeds[b->count++] = deed;
    b->last = sim_grow(b->last, &b->last_cap, counter, sizeof *b->last);
    b->last[counter] = b->count;
}

void deeds_release(struct deeds *d)
{
    for (uint32_t i = 1; i < d->count; i++) {
        free(d->boots[i].deeds);
        free(d->boots[i].last);
    }
    free(d->boots);
    cleared_release(d);
}

uint64_t deeds_count(const struct deeds *d)
{
    uint64_t count = 0;
    for (uint32_t i = 1; i < d->count; i++) count += d->boots[i].count;
    return count;
}

static struct pending_deed *pending_of(struct deeds_page *p, uint32_t counter)
{
    p->pending = sim_grow(p->pending, &p->pending_cap, counter, sizeof *p->pending);
    return &p->pending[counter];
}

void deeds_change(struct sim *s, uint32_t node, uint32_t counter, bool adds, int64_t delta)
{
    struct deeds_page *p = page_of(s, node);
    if (!deeds_are_followed(s)) return;
    struct pending_deed *pending = pending_of(p, counter);
    p->changed_count += !pending->changed;
    pending->changed = true;
    pending->total += delta;
    pending->adds += adds;
}

/* Where nodes tidy, an entry may say more of what was cleared than before, though nobody has changed the counter. */
static void mark_written(struct sim *s, uint32_t node, struct bytes block)
{
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    REQUIRE(block_open(&reader, block) == ERR_OK);
    while (block_next(&reader, s->registry.replicas, &name, &entry) == ERR_OK) {
        extras_free(entry.extras);
        pending_of(page_of(s, node), registry_counter(&s->registry, name))->written = true;
    }
}

static void take_block(struct sim *s, uint32_t node, uint64_t append, struct bytes block)
{
    struct deeds_page *p = page_of(s, node);
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    REQUIRE(block_open(&reader, block) == ERR_OK);
    uint32_t boot = boot_find(&s->deeds, reader.head.nonce);
    if (boot == 0) boot = boot_add(&s->deeds, reader.head.nonce, reader.head.from, node);
    struct boot_deeds *b = &s->deeds.boots[boot];
    while (block_next(&reader, s->registry.replicas, &name, &entry) == ERR_OK) {
        uint32_t counter = registry_counter(&s->registry, name);
        struct pending_deed *pending = pending_of(p, counter);
        const struct cleared *cleared = cleared_commit(pending, boot, &entry);
        const bool is_bare = entry_is_bare(&entry);
        extras_free(entry.extras);
        if (entry.seq != b->start + b->count + 1 || b->machine != node)
            oracle_fail(s, node, "SEQ_RISES", "own seq %llu under nonce %llx, which wrote %u from %llu on",
                        (unsigned long long)entry.seq, (unsigned long long)b->nonce, b->count,
                        (unsigned long long)b->start);
        p->changed_count -= pending->changed;
        deed_add(b, counter, pending, cleared);
        b->deeds[b->count - 1].is_bare = is_bare;
        *pending = (struct pending_deed){ .changed = false };
    }
    p->appends = sim_grow(p->appends, &p->appends_cap, p->appends_count, sizeof *p->appends);
    p->appends[p->appends_count++] = (struct deeds_append){ append, b->start + b->count, boot };
}

static struct bytes record_bytes(const struct record *r)
{
    return bytes_of(r->bytes->ptr + r->skip, r->bytes->len - r->skip);
}

void deeds_append(struct sim *s, uint32_t node, const struct action *action)
{
    const struct record *records = action->as.append.records;
    if (!deeds_are_followed(s)) return;
    for (uint32_t i = 0; i < action->as.append.count; i++) {
        if (records[i].kind == RECORD_OWN && s->options.tidies) mark_written(s, node, record_bytes(&records[i]));
    }
    deeds_take_over(s, node);
    for (uint32_t i = 0; i < action->as.append.count; i++) {
        if (records[i].kind == RECORD_OWN) take_block(s, node, action->as.append.number, record_bytes(&records[i]));
    }
    uint32_t left = page_of(s, node)->changed_count;
    s->tally->checks[CHECK_COMMIT_WHOLE]++;
    if (left > 0)
        oracle_fail(s, node, "COMMIT_WHOLE", "append %llu leaves out %u changed counters",
                    (unsigned long long)action->as.append.number, left);
}

void deeds_on_disk(struct sim *s, uint32_t node, uint64_t append)
{
    const struct deeds_page *p = page_of(s, node);
    for (uint32_t i = 0; i < p->appends_count; i++) {
        const struct deeds_append *a = &p->appends[i];
        uint64_t *synced = &s->deeds.boots[a->boot].synced; /* a started copy of the disk may have synced more */
        if (a->number <= append && a->to > *synced) *synced = a->to;
    }
}

void deeds_answer(struct sim *s, uint32_t node)
{
    const struct machine *m = sim_machine(s, node);
    struct deeds_page *p = page_of(s, node);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < p->appends_count; i++) {
        const struct deeds_append *a = &p->appends[i];
        if (a->number <= (s->options.async ? m->written : m->synced)) s->deeds.boots[a->boot].answered = a->to;
        if (a->number > m->synced) p->appends[kept++] = *a;
    }
    p->appends_count = kept;
}

void deeds_block(struct sim *s, uint32_t node, struct bytes block)
{
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    if (!deeds_are_followed(s)) return;
    if (block_open(&reader, block) != ERR_OK) oracle_fail(s, node, "SAME_BYTES", "it sends a damaged block");
    const struct boot_deeds *b = &s->deeds.boots[boot_find(&s->deeds, reader.head.nonce)];
    while (block_next(&reader, s->registry.replicas, &name, &entry) == ERR_OK) {
        extras_free(entry.extras);
        s->tally->checks[CHECK_SENT_DURABLE]++;
        if (reader.head.nonce == 0) continue;
        if (entry.seq <= b->start || entry.seq > b->synced)
            oracle_fail(s, node, "SENT_DURABLE", "seq %llu under nonce %llx, which has %llu to %llu on its disk",
                        (unsigned long long)entry.seq, (unsigned long long)reader.head.nonce,
                        (unsigned long long)b->start + 1, (unsigned long long)b->synced);
        if (b->deeds[entry.seq - b->start - 1].counter != registry_counter(&s->registry, name))
            oracle_fail(s, node, "SAME_BYTES", "seq %llu under nonce %llx is another counter's",
                        (unsigned long long)entry.seq, (unsigned long long)reader.head.nonce);
    }
}

/* --- what a node holds --- */

void look_begin(struct look *l, struct sim *s, uint32_t node)
{
    const struct replicas *replicas = node_replicas(sim_node(s, node));
    const struct view *view = sim_view(s, node);
    uint32_t count = 0, replicas_all = replicas_count(replicas);
    *l = (struct look){ .s = s, .node = node, .own = replicas_find(replicas, &view->replica), .is_whole = true };
    view_drop(view);
    l->first = sim_grow(NULL, &l->first_cap, replicas_all, sizeof *l->first);
    for (uint32_t i = 1; i < replicas_all; i++) {
        const struct trail *trail = replicas_trail(replicas, i);
        l->first[i] = count;
        for (uint32_t k = 0; k < trail->count; k++) {
            uint64_t to = k + 1 < trail->count ? trail->boots[k + 1].start : UINT64_MAX;
            l->steps = sim_grow(l->steps, &l->steps_cap, count, sizeof *l->steps);
            l->steps[count++] = (struct step){ boot_find(&s->deeds, trail->boots[k].nonce), trail->boots[k].start, to };
            if (trail->boots[k].nonce == 0) l->is_whole = false;
        }
    }
    l->first[replicas_all] = count;
}

void look_end(struct look *l)
{
    free(l->steps);
    free(l->first);
}

void holding_raise(struct deed_holding *h, uint32_t boot, uint32_t counter, struct held held)
{
    uint32_t same = h->count;
    if (boot >= h->count) {
        h->rows = sim_grow(h->rows, &same, boot, sizeof *h->rows);
        h->caps = sim_grow(h->caps, &h->count, boot, sizeof *h->caps);
    }
    h->rows[boot] = sim_grow(h->rows[boot], &h->caps[boot], counter, sizeof **h->rows);
    struct held *row = &h->rows[boot][counter];
    if (held.to > row->to) row->to = held.to;
    if (held.most > row->most) row->most = held.most;
}

static struct held holding_at(const struct deed_holding *h, uint32_t boot, uint32_t counter)
{
    return boot < h->count && counter < h->caps[boot] ? h->rows[boot][counter] : (struct held){ 0 };
}

static uint64_t holding_to(const struct deed_holding *h, uint32_t boot, uint32_t counter)
{
    return holding_at(h, boot, counter).to;
}

static void holding_release(struct deed_holding *h)
{
    for (uint32_t i = 0; i < h->count; i++) free(h->rows[i]);
    free(h->rows);
    free(h->caps);
    *h = (struct deed_holding){ 0 };
}

static void holding_copy(struct deed_holding *to, const struct deed_holding *from)
{
    holding_release(to);
    for (uint32_t boot = 1; boot < from->count; boot++) {
        for (uint32_t c = 0; c < from->caps[boot]; c++) {
            if (from->rows[boot][c].most > 0) holding_raise(to, boot, c, from->rows[boot][c]);
        }
    }
}

void deeds_page_release(struct deeds_page *p)
{
    holding_release(&p->disk);
    holding_release(&p->image);
    free(p->pending);
    free(p->appends);
}

static uint64_t seq_of(const struct boot_deeds *b, const struct deed *deed)
{
    return b->start + (uint64_t)(deed - b->deeds) + 1;
}

static void visit_hold(void *context, const struct visit *visit)
{
    struct look *l = context;
    const struct replicas *replicas = node_replicas(sim_node(l->s, l->node));
    uint32_t counter = registry_counter(&l->s->registry, visit->name);
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct share *share = &visit->shares[i];
        uint64_t seq = share->entry.seq;
        const struct known *known = replicas_known(replicas, share->replica);
        const bool is_below = seq <= known->durable || (seq > known->known && seq <= known->unclaimed);
        const bool is_durable = is_below && !(l->is_wary && known->filling > 0);
        for (uint32_t k = l->first[share->replica]; k < l->first[share->replica + 1]; k++) {
            const struct step *step = &l->steps[k];
            if (step->from >= seq || step->boot == 0) continue;
            const uint64_t to = step->to < seq ? step->to : seq;
            holding_raise(l->holding, step->boot, counter, (struct held){ is_durable ? to : 0, to });
        }
    }
}

/* Adds what is on the disk of a node that is up. Returns whether all was told apart. An entry that came late, below
 * what is durable, looks like the others until it is synced: is_wary is sure of none of its replica for that long. */
static bool hold_more(struct sim *s, uint32_t node, bool is_wary, struct deed_holding *holding)
{
    struct look l;
    struct walk walk = { 0 };
    look_begin(&l, s, node);
    l.holding = holding;
    l.is_wary = is_wary;
    while (keyspace_walk(node_keyspace(sim_node(s, node)), &walk, 1024, visit_hold, &l)) continue;
    look_end(&l);
    return l.is_whole;
}

static bool hold(struct sim *s, uint32_t node, struct deed_holding *holding)
{
    holding_release(holding);
    return hold_more(s, node, false, holding);
}

/* What a start on this disk has to find. */
static void hold_for_start(struct sim *s, uint32_t node, struct deed_holding *holding)
{
    holding_release(holding);
    hold_more(s, node, true, holding);
}

/* --- lives and disks --- */

/* What came back from a disk is synced now. */
static void take_back(struct deeds *d, const struct deed_holding *now)
{
    for (uint32_t boot = 1; boot < now->count; boot++) {
        for (uint32_t c = 0; c < now->caps[boot]; c++) {
            uint64_t to = now->rows[boot][c].to;
            if (to > d->boots[boot].synced) d->boots[boot].synced = to;
        }
    }
}

/* Nothing needs to be there of what the boot wrote of the counter up to `to`. */
static bool is_cleared(const struct sim *s, const struct deed_holding *cleared, uint32_t boot, uint32_t counter,
                       uint64_t to)
{
    const struct boot_deeds *b = &s->deeds.boots[boot];
    const struct deed *deed = deed_at(b, counter, to);
    return !deed || seq_of(b, deed) <= holding_to(cleared, boot, counter);
}

static void check_recovered(struct sim *s, uint32_t node, const struct deed_holding *before,
                            const struct deed_holding *now)
{
    struct deed_holding cleared = { 0 };
    if (s->options.tidies) cleared_hold(&s->deeds, &cleared);
    for (uint32_t boot = 1; boot < before->count; boot++) {
        for (uint32_t c = 0; c < before->caps[boot]; c++) {
            const uint64_t to = before->rows[boot][c].to;
            s->tally->checks[CHECK_RECOVERED]++;
            if (to <= holding_at(now, boot, c).most) continue;
            /* An entry of a later boot stood for all of this one; once that is split off, its last deed does. */
            const struct boot_deeds *b = &s->deeds.boots[boot];
            const struct deed *last = deed_at(b, c, to);
            if (!last || seq_of(b, last) <= holding_at(now, boot, c).most) continue;
            if (s->options.tidies && is_cleared(s, &cleared, boot, c, to)) continue;
            oracle_fail(s, node, "RECOVERED", "%s had nonce %llx up to seq %llu on disk, %llu came back",
                        s->registry.fates[c].name, (unsigned long long)s->deeds.boots[boot].nonce,
                        (unsigned long long)to, (unsigned long long)holding_to(now, boot, c));
        }
    }
    holding_release(&cleared);
}

void deeds_started(struct sim *s, uint32_t node)
{
    struct deed_holding now = { 0 }, *before = &page_of(s, node)->disk;
    if (!deeds_are_followed(s)) return;
    const bool is_whole = hold(s, node, &now);
    if (s->damaged && sim_machine(s, node)->is_forked)
        deeds_shrink(s, node, &now); /* what it has found counts from here on */
    else if (is_whole && !may_be_gone(s))
        check_recovered(s, node, before, &now);
    take_back(&s->deeds, &now);
    holding_release(before);
    *before = now;
    if (s->damaged) deeds_audit(s, node); /* before peers have put it right */
}

void deeds_end(struct sim *s, uint32_t node)
{
    struct deeds_page *p = page_of(s, node);
    if (!deeds_are_followed(s)) return;
    hold_for_start(s, node, &p->disk);
    for (uint32_t i = 0; i < p->pending_cap; i++) p->pending[i] = (struct pending_deed){ .changed = false };
    p->changed_count = p->appends_count = 0;
}

static bool is_elsewhere(const struct sim *s, uint32_t boot, uint32_t counter, uint64_t seq)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!sim_machine(s, i)->stopped_for_good && holding_to(&page_of(s, i)->disk, boot, counter) >= seq) return true;
    }
    return false;
}

void deeds_shrink(struct sim *s, uint32_t node, const struct deed_holding *holds)
{
    struct deed_holding before = { 0 }, *disk = &page_of(s, node)->disk;
    if (!deeds_are_followed(s)) return;
    holding_copy(&before, disk);
    if (holds != disk) holding_release(disk);
    if (holds && holds != disk) holding_copy(disk, holds);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (sim_is_up(s, i)) hold(s, i, &page_of(s, i)->disk);
    }
    for (uint32_t boot = 1; boot < s->deeds.count; boot++) {
        struct boot_deeds *b = &s->deeds.boots[boot];
        for (uint32_t i = 0; i < b->count && b->start + i + 1 <= b->answered; i++) {
            struct deed *deed = &b->deeds[i];
            uint64_t seq = b->start + i + 1;
            bool was_here = b->machine == node || holding_at(&before, boot, deed->counter).most >= seq;
            if (was_here && !is_elsewhere(s, boot, deed->counter, seq)) deed->gone = true;
        }
    }
    holding_release(&before);
}

#define LINK_LIVES_MS 10000u /* so long after an end others may still go by what the node has said */

void deeds_left(struct sim *s, uint32_t node)
{
    struct deed_holding mine = { 0 }, others = { 0 };
    bool is_exact =
        deeds_are_followed(s) && !may_be_gone(s) && s->disks_lost + s->disks_old + s->disks_copied + s->damaged == 0;
    sim_machine(s, node)->has_left = true;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct machine *m = sim_machine(s, i);
        is_exact &= m->up || m->has_left || m->ended_ms + LINK_LIVES_MS < s->now_ms;
    }
    if (!is_exact) return;
    is_exact = hold(s, node, &mine);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (sim_is_up(s, i) && !sim_machine(s, i)->has_left) is_exact &= hold_more(s, i, false, &others);
    }
    if (s->options.tidies) cleared_hold(&s->deeds, &others);
    for (uint32_t boot = 1; boot < mine.count && is_exact; boot++) {
        for (uint32_t c = 0; c < mine.caps[boot]; c++) {
            s->tally->checks[CHECK_LEFT]++;
            if (is_cleared(s, &others, boot, c, mine.rows[boot][c].to)) continue;
            oracle_fail(s, node, "LEFT", "%s up to seq %llu under nonce %llx is on no disk of those who stay",
                        s->registry.fates[c].name, (unsigned long long)mine.rows[boot][c].to,
                        (unsigned long long)s->deeds.boots[boot].nonce);
        }
    }
    holding_release(&mine);
    holding_release(&others);
}

static void hold_of(struct sim *s, uint32_t node, struct deed_holding *holding)
{
    if (!deeds_are_followed(s)) return;
    if (sim_is_up(s, node))
        hold_for_start(s, node, holding);
    else
        holding_copy(holding, &page_of(s, node)->disk);
}

void deeds_image(struct sim *s, uint32_t node)
{
    hold_of(s, node, &page_of(s, node)->image);
}

void deeds_copy(struct sim *s, uint32_t node, uint32_t of)
{
    hold_of(s, of, &page_of(s, node)->disk);
}

/* --- looking at all of a node --- */

#define COUNTED_MAX 1024u

/* The boots that were counted in one counter. */
struct counted {
    uint32_t boots[COUNTED_MAX], count;
};

static int128 share_of(struct look *l, uint32_t counter, uint32_t replica, uint64_t seq, struct counted *counted)
{
    int128 sum = 0;
    for (uint32_t k = l->first[replica]; k < l->first[replica + 1]; k++) {
        const struct step *step = &l->steps[k];
        if (step->from >= seq || step->boot == 0) continue;
        const struct boot_deeds *b = &l->s->deeds.boots[step->boot];
        const struct deed *deed = deed_at(b, counter, step->to < seq ? step->to : seq);
        if (!deed) continue;
        for (uint32_t i = 0; i < counted->count; i++) {
            if (counted->boots[i] == step->boot)
                oracle_fail(l->s, l->node, "READ_EXACT", "%s counts what nonce %llx wrote twice",
                            l->s->registry.fates[counter].name, (unsigned long long)b->nonce);
        }
        REQUIRE(counted->count < COUNTED_MAX);
        counted->boots[counted->count++] = step->boot;
        sum += deed->total;
    }
    return sum;
}

static void visit_check(void *context, const struct visit *visit)
{
    struct look *l = context;
    struct sim *s = l->s;
    struct counted counted, alone;
    counted.count = 0; /* and no more: to clear the rest would take longer than all that is done here */
    uint32_t counter = registry_counter(&s->registry, visit->name);
    if (!fate_holds_value(&s->registry.fates[counter])) return;
    const struct deeds_page *p = page_of(s, l->node);
    int128 value = counter < p->pending_cap ? p->pending[counter].total : 0;
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct share *share = &visit->shares[i];
        if (share->entry.seq == 0) continue;
        const bool is_own = share->replica == l->own; /* which counts with all that it wrote, below */
        alone.count = 0;
        int128 net = share_of(l, counter, share->replica, share->entry.seq, is_own ? &alone : &counted);
        s->tally->checks[CHECK_SAME_BYTES]++;
        if (net != share->entry.net && !s->options.tidies) /* else it may have begun anew */
            oracle_fail(s, l->node, "SAME_BYTES", "%s of replica %u, seq %llu has net %lld; its boots counted %lld",
                        visit->name.len > 0 ? s->registry.fates[counter].name : "", share->replica,
                        (unsigned long long)share->entry.seq, (long long)share->entry.net, (long long)net);
        if (!is_own) value += net;
    }
    value += share_of(l, counter, l->own, UINT64_MAX, &counted);
    if (s->options.commands) {
        cleared_check(l, counter, visit);
        return;
    }
    s->tally->checks[CHECK_READ_EXACT]++;
    if (visit->value != value_shown(value))
        oracle_fail(s, l->node, "READ_EXACT", "%s shows %lld, expected %lld", s->registry.fates[counter].name,
                    (long long)visit->value, (long long)value);
}

/* Reads may show too much while a node catches up, but never lack what was there and nobody has cleared. */
static void check_kept(struct sim *s, uint32_t node)
{
    struct deed_holding now = { 0 }, *before = &page_of(s, node)->disk;
    if (may_be_gone(s) || s->disks_old + s->disks_copied > 0) return;
    if (hold(s, node, &now)) check_recovered(s, node, before, &now);
    holding_release(before);
    *before = now;
}

void deeds_audit(struct sim *s, uint32_t node)
{
    struct look l;
    struct walk walk = { 0 };
    if (!deeds_are_followed(s) || !sim_is_up(s, node)) return;
    if (oracle_catches_up(s, node)) {
        check_kept(s, node);
        return;
    }
    look_begin(&l, s, node);
    while (l.is_whole && keyspace_walk(node_keyspace(sim_node(s, node)), &walk, 1024, visit_check, &l)) continue;
    look_end(&l);
}

void deeds_check_rest(struct sim *s, uint32_t node)
{
    struct deed_holding held = { 0 };
    if (!deeds_are_followed(s) || may_be_gone(s)) return;
    bool is_whole = hold(s, node, &held);
    if (s->options.tidies) cleared_hold(&s->deeds, &held);
    for (uint32_t boot = 1; boot < s->deeds.count && is_whole; boot++) {
        const struct boot_deeds *b = &s->deeds.boots[boot];
        for (uint32_t i = 0; i < b->count && b->start + i + 1 <= b->answered; i++) {
            const struct deed *deed = &b->deeds[i];
            s->tally->checks[CHECK_REST_VALUE]++;
            if (deed->gone || holding_to(&held, boot, deed->counter) >= b->start + i + 1) continue;
            cleared_explain(&s->deeds, deed->counter);
            oracle_fail(s, node, "REST_VALUE", "%s lacks seq %llu that n%u answered under nonce %llx",
                        s->registry.fates[deed->counter].name, (unsigned long long)b->start + i + 1, b->machine,
                        (unsigned long long)b->nonce);
        }
    }
    holding_release(&held);
}
