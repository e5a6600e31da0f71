/* SPDX-License-Identifier: Apache-2.0 */
/* Some clients wait until their increment is on other nodes' disks. Every peer that the node counts must really have
 * it. They also wait as a meter's event does: a peer must have it then, unless the node announces otherwise. */
#include "node/context.h"
#include "node/meters/event_status.h"
#include "sim/world/world.h"

#define WAIT_ONE_IN 16u /* one operation in this many waits */

static void begin_peer_wait(struct machine *m, uint64_t commit)
{
    if (m->peer_wait.round > 0 && m->peer_wait.incarnation == m->incarnation) return;
    m->peer_wait.round = peer_rounds_request(node_peer_rounds(m->node), commit);
    m->peer_wait.commit = greater(commit, m->node->commits.published);
    m->peer_wait.incarnation = m->incarnation;
}

/* A round that ends without a peer is checked once the node stops announcing that. */
void oracle_peer_wait_stepped(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    if (m->peer_wait.round == 0 || m->peer_wait.incarnation != m->incarnation) return;
    if (peer_rounds_ended(node_peer_rounds(m->node)) < m->peer_wait.round || event_status_options(m->node) != 0) return;
    m->peer_wait.round = 0;
    oracle_acked(s, node, m->peer_wait.commit, &(struct acked){ .peers = 1, .local = true });
}

void oracle_wait(struct sim *s, uint32_t node, uint64_t commit)
{
    if (s->options.barriers && sim_is_up(s, node) && sim_random(s, 7) == 0) oracle_barrier_request(s, node);
    if (s->options.no_waits || s->operations % WAIT_ONE_IN != 0 || !sim_is_up(s, node)) return;
    const uint64_t dice = s->operations / WAIT_ONE_IN;
    struct event event = { .kind = EVENT_ACK };
    const uint64_t shown = sim_node(s, node)->commits.published; /* a read may have shown a write from that commit */
    event.as.ack.ticket = commit > shown ? commit : shown;
    event.as.ack.wanted = (struct ack_wanted){ .commit = commit,
                                               .peers = 1 + (uint32_t)(dice % s->options.nodes),
                                               .local = dice % 2 == 0,
                                               .timeout_ms = 1 + dice % 3 * 700 };
    begin_peer_wait(sim_machine(s, node), commit);
    sim_event(s, node, &event);
}

/* Whether the node has, or had, these entries or later versions. Its version vector does not prove that, because a
 * delta omits entries that are superseded beyond its end. */
static bool has_entries(const struct sim *s, uint32_t node, uint32_t origin, uint64_t from, uint64_t to)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    if (to == 0) return true; /* nothing was written, so peers may not know the replica */
    if (origin >= l->origins_cap || l->durable[origin] < to) return false;
    for (uint64_t seq = from + 1; seq <= to; seq++) {
        const struct held_version v =
            ledger_version(l, origin, origin_entry_at(&s->registry.origins[origin], seq)->counter);
        if (v.seq < seq && v.collected < seq) return false;
    }
    return true;
}

/* The ticket is the commit. */
void oracle_acked(struct sim *s, uint32_t node, uint64_t commit, const struct acked *acked)
{
    const struct machine *m = sim_machine(s, node);
    const struct ledger *l = &m->ledger;
    /* A peer whose disk was since lost or rolled back had the write when it confirmed. */
    const bool is_checkable = s->disks_lost + s->disks_old + s->disks_copied == 0 && !s->corruptions;
    if (s->options.unchecked || !is_checkable || commit > l->append_last) return;
    const uint64_t seq = l->own_to[commit];
    const uint64_t before = commit > 1 ? l->own_to[commit - 1] : seq;
    uint32_t have = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) have += i != node && has_entries(s, i, l->own, before, seq);
    s->tally->checks[CHECK_ACKED]++;
    if (acked->peers > have || (acked->local && commit > m->synced))
        oracle_fail(s, node, "ACKED", "commit %llu (seq %llu) is reported on %u other disks; it is on %u",
                    (unsigned long long)commit, (unsigned long long)seq, acked->peers, have);
}
