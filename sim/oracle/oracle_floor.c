/* SPDX-License-Identifier: Apache-2.0 */
/* What a node had is told by boots and not by replicas: after a fork it may come back under another id. */
#include "sim/world/world.h"

static void had_raise(struct ledger *l, uint64_t nonce, uint64_t to)
{
    uint32_t i = 0;
    while (i < l->had_count && l->had[i].nonce != nonce) i++;
    if (i == l->had_count) {
        l->had = sim_grow(l->had, &l->had_cap, i, sizeof *l->had);
        l->had[l->had_count++] = (struct had){ .nonce = nonce };
    }
    if (to > l->had[i].to) l->had[i].to = to;
}

/* Who has a replica up to `known` has what its boot i wrote up to this seq; 0: nothing. */
static uint64_t boot_known(const struct trail *trail, uint32_t i, uint64_t known)
{
    const uint64_t end = i + 1 < trail->count ? trail->boots[i + 1].start : UINT64_MAX;
    return known <= trail->boots[i].start ? 0 : known < end ? known : end;
}

/* What it had not heard of again by now counts on. */
void oracle_ends(struct sim *s, uint32_t node)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    const struct replicas *replicas = node_replicas(sim_machine(s, node)->node);
    if (!s->options.grow_only) return;
    if (!l->is_behind) l->had_count = 0;
    for (uint32_t replica = 1; replica < replicas_count(replicas); replica++) {
        const struct trail *trail = replicas_trail(replicas, replica);
        for (uint32_t i = 0; i < trail->count; i++) {
            const uint64_t to = boot_known(trail, i, known_reach(replicas_known(replicas, replica)));
            if (to > 0) had_raise(l, trail->boots[i].nonce, to);
        }
    }
}

/* Under `async` it had shown what no claim covered yet. */
void oracle_lost(struct sim *s, uint32_t node)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t c = 0; c < l->counters_cap; c++) {
        if (s->options.async)
            l->shown_before[c] = 0;
        else if (l->shown[c] > l->shown_before[c])
            l->shown_before[c] = l->shown[c];
        l->shown[c] = 0;
    }
    l->is_behind = !s->options.async;
}

/* Who claims what stands behind a hole claims the hole too (salvage.h, (4)), and so will all others. */
void oracle_note_hollow(struct sim *s, uint32_t node, const struct action *append)
{
    const struct replicas *replicas = node_replicas(sim_machine(s, node)->node);
    for (uint32_t i = 0; i < append->as.append.count; i++) {
        const struct record *r = &append->as.append.records[i];
        struct block_reader block;
        if (r->kind != RECORD_PEER) continue;
        REQUIRE(block_open(&block, bytes_of(r->bytes->ptr, r->bytes->len)) == ERR_OK);
        const struct known *known = replicas_known(replicas, replicas_find(replicas, &block.head.replica));
        if (block.head.count > 0 || block.head.to > known->unclaimed) continue;
        s->hollow = sim_grow(s->hollow, &s->hollow_cap, s->hollow_count, sizeof *s->hollow);
        s->hollow[s->hollow_count++] = block.head.nonce;
    }
}

/* A claim of that boot does not say that all is there. Nonce 0 may be any. */
static bool is_hollow(const struct sim *s, uint64_t nonce)
{
    for (uint32_t i = 0; i < s->hollow_count; i++) {
        if (!nonces_differ(s->hollow[i], nonce)) return true;
    }
    return false;
}

/* The most that the node has of what the boot wrote. */
static uint64_t known_of_boot(const struct replicas *replicas, uint64_t nonce)
{
    uint64_t most = 0;
    for (uint32_t replica = 1; replica < replicas_count(replicas); replica++) {
        const struct trail *trail = replicas_trail(replicas, replica);
        const uint64_t known = replicas_known(replicas, replica)->known;
        for (uint32_t i = 0; i < trail->count; i++) {
            const uint64_t to = trail->boots[i].nonce == nonce ? boot_known(trail, i, known) : 0;
            if (to > most) most = to;
        }
    }
    return most;
}

/* The most that the machine has of what the boot wrote; with_past: or had when its process ended. */
static uint64_t machine_known_of_boot(const struct machine *m, uint64_t nonce, bool with_past)
{
    uint64_t most = m->node ? known_of_boot(node_replicas(m->node), nonce) : 0;
    for (uint32_t i = 0; with_past && i < m->ledger.had_count; i++) {
        if (m->ledger.had[i].nonce == nonce && m->ledger.had[i].to > most) most = m->ledger.had[i].to;
    }
    return most;
}

/* Boots that nobody remembers have nonce 0: which of them that is nobody can say. A delta leaves out what its sender
 * has superseded beyond its end, so there may be a gap until the node knows as much as any other. A damaged sender may
 * have dropped that since: then, for who has to fetch anything again, as much as any other did. */
static bool is_back(const struct sim *s, const struct machine *m, const struct had *had)
{
    const struct replicas *replicas = node_replicas(m->node);
    const bool with_past = s->damaged > 0 && (m->is_forked || s->disks_lost > 0);
    const uint64_t known = had->nonce != 0 ? known_of_boot(replicas, had->nonce) : 0;
    if (known == 0 || known < had->to || is_hollow(s, had->nonce)) return false;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (machine_known_of_boot(sim_machine(s, i), had->nonce, with_past) > known) return false;
    }
    return true;
}

int64_t oracle_floor(struct sim *s, uint32_t node, uint32_t counter)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    uint32_t back = 0;
    if (!s->options.grow_only) return 0; /* values may fall */
    /* An entry without its trail may hide one of another history (salvage.h, (6)). */
    if (s->guessed > 0 && s->disks_old + s->disks_copied > 0) return 0;
    while (l->is_behind && back < l->had_count && is_back(s, sim_machine(s, node), &l->had[back])) back++;
    if (back == l->had_count) l->is_behind = false;
    const int64_t before = l->is_behind ? 0 : l->shown_before[counter];
    return before > l->shown[counter] ? before : l->shown[counter];
}
