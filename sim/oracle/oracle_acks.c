/* SPDX-License-Identifier: Apache-2.0 */
/* Some clients wait until their increment is on the disks of others. Who the node counts for that must have it there.
 */
#include "sim/world/world.h"

#define EACH_ADDS 16u /* one increment in so many */

void oracle_wait(struct sim *s, uint32_t node, uint64_t commit)
{
    if (s->options.barriers && sim_is_up(s, node) && sim_random(s, 7) == 0) oracle_barrier_request(s, node);
    if (s->options.no_waits || s->operations % EACH_ADDS != 0 || !sim_is_up(s, node)) return;
    const uint64_t dice = s->operations / EACH_ADDS;
    struct event event = { .kind = EVENT_ACK };
    const uint64_t synced = sim_machine(s, node)->synced; /* what a read has shown may be in there */
    event.as.ack.ticket = commit > synced ? commit : synced;
    event.as.ack.wanted = (struct ack_wanted){ .commit = commit,
                                               .peers = 1 + (uint32_t)(dice % s->options.nodes),
                                               .local = dice % 2 == 0,
                                               .timeout_ms = 1 + dice % 3 * 700 };
    sim_event(s, node, &event);
}

/* Whether the node has, or had, all that these entries said: a claim does not say so, as a delta leaves out what was
 * written anew beyond its end. */
static bool has_entries(const struct sim *s, uint32_t node, uint32_t line, uint64_t from, uint64_t to)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    if (to == 0) return true; /* nothing was written, and some have not heard of it */
    if (line >= l->lines_cap || l->durable[line] < to) return false;
    for (uint64_t seq = from + 1; seq <= to; seq++) {
        const struct version v = ledger_version(l, line, line_entry_at(&s->registry.lines[line], seq)->counter);
        if (v.seq < seq && v.gone < seq) return false;
    }
    return true;
}

/* The ticket is the commit. */
void oracle_acked(struct sim *s, uint32_t node, uint64_t commit, const struct acked *acked)
{
    const struct machine *m = sim_machine(s, node);
    const struct ledger *l = &m->ledger;
    /* A disk that was lost or put back had it when it said so. */
    const bool is_followed = s->disks_lost + s->disks_old + s->disks_copied == 0 && !s->damaged;
    if (s->options.unchecked || !is_followed || commit > l->append_last) return;
    const uint64_t seq = l->own_to[commit];
    const uint64_t before = commit > 1 ? l->own_to[commit - 1] : seq;
    uint32_t have = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) have += i != node && has_entries(s, i, l->own, before, seq);
    s->tally->checks[CHECK_ACKED]++;
    if (acked->peers > have || (acked->local && commit > m->synced))
        oracle_fail(s, node, "ACKED", "commit %llu (seq %llu) is said to be on %u disks beside this one; it is on %u",
                    (unsigned long long)commit, (unsigned long long)seq, acked->peers, have);
}
