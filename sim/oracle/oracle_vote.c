/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/oracle/oracle_vote.h"

#include "cluster/message.h"
#include "crdt/block.h"
#include "sim/world/world.h"

#include <stdlib.h>

void votes_release(struct oracle_votes *p)
{
    free(p->on_disk);
    free(p->sent);
    free(p->pending);
    free(p->others);
}

static struct relation *relation_of(struct oracle_votes *p, uint32_t node)
{
    p->others = sim_grow(p->others, &p->others_cap, node, sizeof *p->others);
    return &p->others[node];
}

static void note_on_disk(struct oracle_votes *p, uint32_t origin, uint64_t below)
{
    p->on_disk = sim_grow(p->on_disk, &p->on_disk_cap, origin, sizeof *p->on_disk);
    if (below > p->on_disk[origin]) p->on_disk[origin] = below;
}

/* Whether the view has that node as a peer to wait for. */
static bool is_member(const struct sim *s, const struct view *view, uint32_t node)
{
    for (uint32_t i = 0; i < view->members_count; i++) {
        const struct view_member *m = &view->members[i];
        if (strcmp(m->node, sim_machine(s, node)->name) == 0) return !m->is_self && m->state != MEMBER_LEFT;
    }
    return false;
}

void votes_started(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    struct oracle_votes *p = &m->votes;
    const struct replicas *replicas = node_replicas(m->node);
    p->pending_count = 0;
    p->unvoted_to = 0;
    for (uint32_t i = 0; i < p->on_disk_cap; i++) p->on_disk[i] = 0;
    for (uint32_t i = 1; i < replicas_count(replicas); i++)
        note_on_disk(p, registry_origin(&s->registry, replicas_id(replicas, i)), replicas_history(replicas, i)->voted);
    const struct view *view = sim_view(s, node);
    for (uint32_t i = 0; i < s->options.nodes; i++)
        *relation_of(p, i) = (struct relation){ .was_member = is_member(s, view, i) };
    view_drop(view);
}

void votes_left(struct sim *s, uint32_t node, uint32_t other)
{
    relation_of(&sim_machine(s, node)->votes, other)->was_member = false;
}

void votes_excused(struct sim *s, uint32_t node, uint32_t other)
{
    relation_of(&sim_machine(s, node)->votes, other)->was_excused = true;
}

/* --- the journal --- */

static void note_pending(struct oracle_votes *p, uint64_t append, uint32_t origin, uint64_t below)
{
    p->pending = sim_grow(p->pending, &p->pending_cap, p->pending_count, sizeof *p->pending);
    p->pending[p->pending_count++] = (struct oracle_vote){ origin, append, below };
}

/* Checks a vote for the node's own incarnation, which begins at `start`. */
static void check_own_vote(struct sim *s, uint32_t node, uint64_t start, uint64_t voted, uint64_t finalized)
{
    struct machine *m = sim_machine(s, node);
    if (voted <= start) return;
    const struct view *view = sim_view(s, node);
    s->tally->checks[CHECK_FINALIZATION]++;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct relation *other = relation_of(&m->votes, i);
        const struct oracle_votes *its = &sim_machine(s, i)->votes;
        if (!other->was_member || other->was_excused || !is_member(s, view, i)) continue;
        if (!other->has_sent_digest)
            oracle_fail(s, node, "FINALIZATION", "it votes for its incarnation before n%u has sent its digest", i);
        const uint64_t sent = m->ledger.own < its->sent_cap ? its->sent[m->ledger.own] : 0;
        if (finalized > start && m->votes.unvoted_to > start && sent <= start)
            oracle_fail(s, node, "FINALIZATION", "its incarnation from %llu is finalized without the vote of n%u",
                        (unsigned long long)start, i);
    }
    view_drop(view);
}

/* The first node to finalize another replica's incarnation needs the vote of every member. */
static void check_finalization(struct sim *s, uint32_t node, uint32_t origin, uint64_t finalized)
{
    const struct view *view = sim_view(s, node);
    s->tally->checks[CHECK_FINALIZATION]++;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct oracle_votes *its = &sim_machine(s, i)->votes;
        if (!relation_of(&sim_machine(s, node)->votes, i)->was_member || !is_member(s, view, i)) continue;
        if (origin >= its->sent_cap || its->sent[origin] < finalized)
            oracle_fail(s, node, "FINALIZATION", "origin %u is finalized below %llu without the vote of n%u", origin,
                        (unsigned long long)finalized, i);
    }
    view_drop(view);
}

static void record_votes(struct sim *s, uint32_t node, uint64_t append, struct bytes record)
{
    struct machine *m = sim_machine(s, node);
    const struct origin_log *own = &s->registry.origins[m->ledger.own];
    struct reader r = reader_of(record);
    while (reader_left(&r) > 0) {
        const struct id128 id = reader_id(&r);
        const uint64_t voted = reader_u64(&r), finalized = reader_u64(&r);
        const uint32_t origin = registry_origin(&s->registry, &id);
        note_pending(&m->votes, append, origin, voted > finalized ? voted : finalized);
        struct origin_log *of = &s->registry.origins[origin];
        if (finalized > 0 && voted <= of->finalized && finalized <= of->finalized)
            continue; /* it repeats another node's decision */
        if (origin != m->ledger.own && finalized > of->finalized) check_finalization(s, node, origin, finalized);
        if (finalized > of->finalized) of->finalized = finalized;
        if (origin == m->ledger.own && own->incarnations_count > 0)
            check_own_vote(s, node, own->incarnations[own->incarnations_count - 1].after, voted, finalized);
    }
}

void votes_record(struct sim *s, uint32_t node, uint64_t append, uint8_t kind, struct bytes record)
{
    struct machine *m = sim_machine(s, node);
    struct block_reader reader;
    if (kind == RECORD_VOTES) record_votes(s, node, append, record);
    if (kind != RECORD_OWN && kind != RECORD_PEER) return;
    if (block_open(&reader, record) != ERR_OK) return; /* other checks report that */
    const struct block_header *header = &reader.header;
    const uint32_t origin = registry_origin(&s->registry, &header->replica);
    note_pending(&m->votes, append, origin, header->voted);
    if (origin != m->ledger.own || kind != RECORD_OWN) return;
    const struct origin_log *own = &s->registry.origins[origin];
    if (own->incarnations_count > 0 && header->voted <= own->incarnations[own->incarnations_count - 1].after)
        m->votes.unvoted_to = header->to;
}

void votes_on_disk(struct sim *s, uint32_t node, uint64_t append)
{
    struct oracle_votes *p = &sim_machine(s, node)->votes;
    uint32_t left = 0;
    for (uint32_t i = 0; i < p->pending_count; i++) {
        if (p->pending[i].append <= append)
            note_on_disk(p, p->pending[i].origin, p->pending[i].below);
        else
            p->pending[left++] = p->pending[i];
    }
    p->pending_count = left;
}

/* --- digests --- */

void votes_replayed_digest(struct sim *s, uint32_t node, uint32_t to, struct bytes digest)
{
    struct reader items;
    bool whole;
    if (digest_read(digest, &whole, &items) == ERR_OK && whole)
        relation_of(&sim_machine(s, to)->votes, node)->has_sent_digest = true;
}

void votes_check_digest(struct sim *s, uint32_t node, uint32_t to, struct bytes digest)
{
    struct oracle_votes *p = &sim_machine(s, node)->votes;
    struct reader items;
    struct digest_item item;
    bool whole;
    if (digest_read(digest, &whole, &items) != ERR_OK) return;
    if (whole) relation_of(&sim_machine(s, to)->votes, node)->has_sent_digest = true;
    while (digest_next(&items, &item)) {
        const uint32_t origin = registry_origin(&s->registry, &item.replica);
        note_on_disk(p, origin, 0);
        p->sent = sim_grow(p->sent, &p->sent_cap, origin, sizeof *p->sent);
        if (item.voted > p->sent[origin]) p->sent[origin] = item.voted;
        s->tally->checks[CHECK_VOTE_DURABLE]++;
        if (item.voted > p->on_disk[origin])
            oracle_fail(s, node, "VOTE_DURABLE",
                        "it sends a vote for origin %u below %llu, but on disk it is below %llu", origin,
                        (unsigned long long)item.voted, (unsigned long long)p->on_disk[origin]);
    }
}
