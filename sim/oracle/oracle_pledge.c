/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/oracle/oracle_pledge.h"

#include "cluster/message.h"
#include "crdt/block.h"
#include "sim/world/world.h"

#include <stdlib.h>

void pledges_release(struct pledges *p)
{
    free(p->on_disk);
    free(p->told);
    free(p->due);
    free(p->others);
}

static struct relation *relation_of(struct pledges *p, uint32_t node)
{
    p->others = sim_grow(p->others, &p->others_cap, node, sizeof *p->others);
    return &p->others[node];
}

static void keep(struct pledges *p, uint32_t line, uint64_t below)
{
    p->on_disk = sim_grow(p->on_disk, &p->on_disk_cap, line, sizeof *p->on_disk);
    if (below > p->on_disk[line]) p->on_disk[line] = below;
}

/* Whether that node is one that this one waits for. */
static bool is_member(const struct sim *s, const struct view *view, uint32_t node)
{
    for (uint32_t i = 0; i < view->members_count; i++) {
        const struct view_member *m = &view->members[i];
        if (strcmp(m->node, sim_machine(s, node)->name) == 0) return !m->is_self && m->state != MEMBER_LEFT;
    }
    return false;
}

void pledges_started(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    struct pledges *p = &m->pledges;
    const struct replicas *replicas = node_replicas(m->node);
    p->due_count = 0;
    p->unpledged_to = 0;
    for (uint32_t i = 0; i < p->on_disk_cap; i++) p->on_disk[i] = 0;
    for (uint32_t i = 1; i < replicas_count(replicas); i++)
        keep(p, registry_line(&s->registry, replicas_id(replicas, i)), replicas_trail(replicas, i)->pledged);
    const struct view *view = sim_view(s, node);
    for (uint32_t i = 0; i < s->options.nodes; i++)
        *relation_of(p, i) = (struct relation){ .was_member = is_member(s, view, i) };
    view_drop(view);
}

void pledges_left(struct sim *s, uint32_t node, uint32_t other)
{
    relation_of(&sim_machine(s, node)->pledges, other)->was_member = false;
}

void pledges_excused(struct sim *s, uint32_t node, uint32_t other)
{
    relation_of(&sim_machine(s, node)->pledges, other)->was_excused = true;
}

/* --- the journal --- */

static void note_due(struct pledges *p, uint64_t append, uint32_t line, uint64_t below)
{
    p->due = sim_grow(p->due, &p->due_cap, p->due_count, sizeof *p->due);
    p->due[p->due_count++] = (struct pledge){ line, append, below };
}

/* Of its own boot, which starts there. */
static void judge_own(struct sim *s, uint32_t node, uint64_t start, uint64_t pledged, uint64_t firm)
{
    struct machine *m = sim_machine(s, node);
    if (pledged <= start) return;
    const struct view *view = sim_view(s, node);
    s->tally->checks[CHECK_SETTLED]++;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct relation *other = relation_of(&m->pledges, i);
        const struct pledges *its = &sim_machine(s, i)->pledges;
        if (!other->was_member || other->was_excused || !is_member(s, view, i)) continue;
        if (!other->has_shown)
            oracle_fail(s, node, "SETTLED", "it pledges its boot, and n%u has not shown what it has of it", i);
        const uint64_t told = m->ledger.own < its->told_cap ? its->told[m->ledger.own] : 0;
        if (firm > start && m->pledges.unpledged_to > start && told <= start)
            oracle_fail(s, node, "SETTLED", "its boot from %llu is firm, and n%u has not pledged it",
                        (unsigned long long)start, i);
    }
    view_drop(view);
}

/* The first node to finalize another replica's incarnation needs the vote of every member. */
static void judge_other(struct sim *s, uint32_t node, uint32_t line, uint64_t firm)
{
    const struct view *view = sim_view(s, node);
    s->tally->checks[CHECK_SETTLED]++;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct pledges *its = &sim_machine(s, i)->pledges;
        if (!relation_of(&sim_machine(s, node)->pledges, i)->was_member || !is_member(s, view, i)) continue;
        if (line >= its->told_cap || its->told[line] < firm)
            oracle_fail(s, node, "SETTLED", "line %u is finalized below %llu without the vote of n%u", line,
                        (unsigned long long)firm, i);
    }
    view_drop(view);
}

static void record_pledges(struct sim *s, uint32_t node, uint64_t append, struct bytes record)
{
    struct machine *m = sim_machine(s, node);
    const struct line *own = &s->registry.lines[m->ledger.own];
    struct reader r;
    reader_init(&r, record);
    while (reader_left(&r) > 0) {
        const struct id128 id = reader_id(&r);
        const uint64_t pledged = reader_u64(&r), firm = reader_u64(&r);
        const uint32_t line = registry_line(&s->registry, &id);
        note_due(&m->pledges, append, line, pledged > firm ? pledged : firm);
        struct line *of = &s->registry.lines[line];
        if (firm > 0 && pledged <= of->firm && firm <= of->firm) continue; /* it repeats another node's decision */
        if (line != m->ledger.own && firm > of->firm) judge_other(s, node, line, firm);
        if (firm > of->firm) of->firm = firm;
        if (line == m->ledger.own && own->boots_count > 0)
            judge_own(s, node, own->boots[own->boots_count - 1].after, pledged, firm);
    }
}

void pledges_record(struct sim *s, uint32_t node, uint64_t append, uint8_t kind, struct bytes record)
{
    struct machine *m = sim_machine(s, node);
    struct block_reader reader;
    if (kind == RECORD_PLEDGES) record_pledges(s, node, append, record);
    if (kind != RECORD_OWN && kind != RECORD_PEER) return;
    if (block_open(&reader, record) != ERR_OK) return; /* which is for others to say */
    const struct block_head *head = &reader.head;
    const uint32_t line = registry_line(&s->registry, &head->replica);
    note_due(&m->pledges, append, line, head->pledged);
    if (line != m->ledger.own || kind != RECORD_OWN) return;
    const struct line *own = &s->registry.lines[line];
    if (own->boots_count > 0 && head->pledged <= own->boots[own->boots_count - 1].after)
        m->pledges.unpledged_to = head->to;
}

void pledges_on_disk(struct sim *s, uint32_t node, uint64_t append)
{
    struct pledges *p = &sim_machine(s, node)->pledges;
    uint32_t left = 0;
    for (uint32_t i = 0; i < p->due_count; i++) {
        if (p->due[i].append <= append)
            keep(p, p->due[i].line, p->due[i].below);
        else
            p->due[left++] = p->due[i];
    }
    p->due_count = left;
}

/* --- what is told --- */

void pledges_tell(struct sim *s, uint32_t node, uint32_t to, struct bytes digest)
{
    struct pledges *p = &sim_machine(s, node)->pledges;
    struct reader items;
    struct digest_item item;
    bool whole;
    if (digest_read(digest, &whole, &items) != ERR_OK) return;
    if (whole) relation_of(&sim_machine(s, to)->pledges, node)->has_shown = true;
    while (digest_next(&items, &item)) {
        const uint32_t line = registry_line(&s->registry, &item.replica);
        keep(p, line, 0);
        p->told = sim_grow(p->told, &p->told_cap, line, sizeof *p->told);
        if (item.pledged > p->told[line]) p->told[line] = item.pledged;
        s->tally->checks[CHECK_PLEDGE_KEPT]++;
        if (item.pledged > p->on_disk[line])
            oracle_fail(s, node, "PLEDGE_KEPT",
                        "boots of line %u below %llu are told as pledged, on disk are those below %llu", line,
                        (unsigned long long)item.pledged, (unsigned long long)p->on_disk[line]);
    }
}
