/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/oracle/oracle_barrier.h"

#include "node/context.h"
#include "sim/world/world.h"

#define CHECKED_ENTRIES_MAX 256u /* the newest of each node */

static uint32_t checked_nodes(const struct sim *s)
{
    return s->options.nodes < BARRIER_NODES_MAX ? s->options.nodes : BARRIER_NODES_MAX;
}

uint64_t oracle_barrier_request(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    const uint64_t round = barrier_request(node_barrier_rounds(m->node));
    if (m->barrier.round == 0 || m->barrier.round == round || m->barrier.incarnation != m->incarnation) {
        m->barrier = (struct barrier_check){ .round = round, .incarnation = m->incarnation };
        for (uint32_t i = 0; i < checked_nodes(s) && !s->options.unchecked; i++) {
            const struct machine *writer = sim_machine(s, i);
            if (i == node || writer->ledger.own == 0) continue;
            const struct origin_log *origin = &s->registry.origins[writer->ledger.own];
            m->barrier.acknowledged[i].origin = writer->ledger.own;
            m->barrier.acknowledged[i].incarnation = writer->incarnation;
            m->barrier.acknowledged[i].seq = s->options.async ? origin->written : origin->synced;
        }
    }
    sim_event(s, node, &(struct event){ .kind = EVENT_DIRTY });
    return round;
}

static void check_writes_of(struct sim *s, uint32_t node, uint32_t writer)
{
    const struct machine *m = sim_machine(s, node), *other = sim_machine(s, writer);
    const uint32_t origin = m->barrier.acknowledged[writer].origin;
    const uint32_t member = membership_find(&m->node->members, bytes_of_text(other->name));
    const uint64_t last = m->barrier.acknowledged[writer].seq;
    if (member == MEMBER_NONE || !member_is_active(&m->node->members.members[member])) return;
    /* a barrier covers its own region */
    if (strcmp(m->region ? m->region : "", other->region ? other->region : "") != 0) return;
    /* a power cut may have lost writes */
    if (other->incarnation != m->barrier.acknowledged[writer].incarnation) return;
    for (uint64_t seq = last; seq > 0 && last - seq < CHECKED_ENTRIES_MAX; seq--) {
        const uint32_t counter = origin_entry_at(&s->registry.origins[origin], seq)->counter;
        const struct held_version held = ledger_version(&m->ledger, origin, counter);
        if (held.seq < seq && held.collected < seq)
            oracle_fail(s, node, "BARRIER", "a complete barrier lacks entry %llu of %s, for %s",
                        (unsigned long long)seq, other->name, s->registry.counters[counter].name);
    }
}

void oracle_barrier_stepped(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    struct barrier_check *check = &m->barrier;
    const struct barrier_rounds *rounds = node_barrier_rounds(m->node);
    if (check->round == 0 || check->incarnation != m->incarnation) return;
    if (!barrier_has_ended(rounds, check->round)) {
        if (atomic_load(&rounds->started) < check->round) return;
        if (check->deadline_ms == 0) check->deadline_ms = sim_node_ms(s, node) + BARRIER_TIMEOUT_MS_DEFAULT;
        /* The timeout leaves out the time for which a script runs on the client's node. */
        if (check->script_ms > 0) check->deadline_ms += sim_node_ms(s, node) - check->script_ms;
        const bool has_script =
            keyspace_merge_gate(m->node->keyspace)->state != GATE_OPEN || m->node->commits.awaits_writers;
        check->script_ms = has_script ? sim_node_ms(s, node) : 0;
        if (node_wake_at_ms(m->node) > check->deadline_ms)
            oracle_fail(s, node, "BARRIER", "round %llu outlasts its timeout", (unsigned long long)check->round);
        return;
    }
    const bool has_lost_data = s->disks_lost + s->disks_old + s->disks_copied + s->corruptions > 0;
    /* The ledgers may have stopped during the round, as they do at the first strict proposal. */
    if (barrier_is_complete(rounds, check->round) && !has_lost_data && !s->options.unchecked) {
        s->tally->checks[CHECK_BARRIER]++;
        for (uint32_t i = 0; i < checked_nodes(s); i++) check_writes_of(s, node, i);
    }
    check->round = 0;
}
