/* SPDX-License-Identifier: Apache-2.0 */
/* At quiescence every node's view of its peers must be correct. Before that, no peer may be declared down prematurely,
 * and no backoff may be too long. */
#include "sim/world/world.h"

#include "cluster/frame.h"
#include "node/replication/finalize.h"

#include <stdio.h>
#include <stdlib.h>

#define HEALTHY_SIM_MS 16000u    /* ten seconds on a slow clock, plus a slow handshake */
#define ESTABLISHED_SIM_MS 4000u /* an open link of this age has finished its handshake */
#define RECENTLY_RECEIVED_MS 2000u

static uint32_t node_by_name(const struct sim *s, const char *name)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (strcmp(sim_machine(s, i)->name, name) == 0) return i;
    }
    return UINT32_MAX;
}

static struct reported_peer *reported_peer_of(struct sim *s, uint32_t node, uint32_t peer)
{
    struct machine *m = sim_machine(s, node);
    m->peer_states = sim_grow(m->peer_states, &m->peer_states_cap, peer, sizeof *m->peer_states);
    return &m->peer_states[peer];
}

/* --- at quiescence --- */

static bool takes_part(const struct sim *s, uint32_t node)
{
    const struct machine *m = sim_machine(s, node);
    return m->up && !m->is_excluded;
}

static bool is_counted_in(enum member_state state)
{
    return state == MEMBER_ALIVE || state == MEMBER_INDIRECT;
}

static bool member_is_correct(const struct sim *s, const struct view *view, const struct view_member *member,
                              char problem[PROBLEM_BYTES])
{
    uint32_t node = node_by_name(s, member->node);
    bool there = node != UINT32_MAX && takes_part(s, node);
    const char *state = member_state_text(member->state);
    bool has_all = member->lag_entries == 0 || s->is_unresolvable; /* divergent histories never catch up */
    if (there && member->state == MEMBER_ALIVE && has_all) return true;
    if (there && s->is_bridged && is_counted_in(member->state)) return true;
    if (!there && !is_counted_in(member->state)) return true;
    snprintf(problem, PROBLEM_BYTES, "%.40s has %.40s as %s, %llu entries behind; it %s", view->node, member->node,
             state, (unsigned long long)member->lag_entries, there ? "takes part" : "is dead or partitioned");
    return false;
}

static bool members_are_correct(struct sim *s, uint32_t node, char problem[PROBLEM_BYTES])
{
    const struct view *view = sim_view(s, node);
    uint32_t met = 0, there = 0;
    bool good = true;
    for (uint32_t i = 0; i < view->members_count && good; i++) {
        const struct view_member *member = &view->members[i];
        if (!member->is_self) good = member_is_correct(s, view, member, problem);
        uint32_t peer = node_by_name(s, member->node);
        met += peer != UINT32_MAX && takes_part(s, peer);
    }
    for (uint32_t i = 0; i < s->options.nodes; i++) there += takes_part(s, i);
    if (good && met < there)
        snprintf(problem, PROBLEM_BYTES, "%s knows %u of the %u nodes that take part", view->node, met, there);
    view_drop(view);
    return good && met == there;
}

bool oracle_members_agree(struct sim *s, char problem[PROBLEM_BYTES])
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (takes_part(s, i) && !members_are_correct(s, i, problem)) return false;
    }
    return true;
}

void oracle_check_members(struct sim *s)
{
    char problem[PROBLEM_BYTES] = "";
    if (!oracle_members_agree(s, problem)) oracle_fail(s, 0, "MEMBERS_TRUE", "%s", problem);
    s->tally->checks[CHECK_MEMBERS_TRUE]++;
}

/* --- failure detection --- */

/* Time during which the node was stalled does not count towards peer timeouts. */
void oracle_steps(struct sim *s, uint32_t node, uint64_t node_ms)
{
    struct machine *m = sim_machine(s, node);
    if (node_ms - m->stepped_ms > s->options.heartbeat_ms + 1000) m->awake_since_ms = node_ms;
    m->stepped_ms = node_ms;
}

void oracle_sends(struct sim *s, uint32_t node, uint32_t to, struct bytes bytes)
{
    struct frame frame;
    size_t len;
    if (s->options.unchecked || (bytes.ptr[4] != FRAME_ASK && bytes.ptr[4] != FRAME_DIGEST)) return; /* fast path */
    REQUIRE(frame_read(bytes, &frame, &len) == ERR_OK);
    if (frame.kind == FRAME_DIGEST) {
        votes_check_digest(s, node, to, frame.body);
        return;
    }
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const char *name = sim_machine(s, i)->name;
        if (i == to || !bytes_equal(frame.body, bytes_of_text(name))) continue;
        /* A probe starts with its first question. Another question of the same probe may be queued in a tunnel. */
        struct reported_peer *o = reported_peer_of(s, node, i);
        const uint64_t now_ms = sim_node_ms(s, node);
        if (o->asked_ms == 0 || now_ms - o->asked_ms >= SIM_HEARTBEAT_MS) o->asked_ms = now_ms;
    }
}

/* Whether the node has a live link to a peer other than the suspect. That is only known if pieces are whole frames. */
static bool could_ask(const struct sim *s, uint32_t node, uint32_t suspect)
{
    if (s->options.piece_bytes_max < 64u << 10 || s->options.link_bytes_per_ms > 0) return false;
    for (uint32_t i = 0; i < s->network.wires_count; i++) {
        const struct wire *w = &s->network.wires[i];
        for (uint32_t end = 0; w->used && end < 2; end++) {
            const struct wire_end *e = &w->ends[end];
            if (e->node != node || e->link == 0 || e->closed || e->first_received_ms == 0) continue;
            if (w->ends[!end].closed) continue;   /* its stream may end within a frame */
            if (e->established_ms == 0) continue; /* a standby link carries no questions (link_monitor.h) */
            if (w->ends[!end].node == suspect || s->now_ms - e->first_received_ms < ESTABLISHED_SIM_MS) continue;
            if (sim_node_ms(s, node) - e->last_received_ms < RECENTLY_RECEIVED_MS) return true;
        }
    }
    return false;
}

static void check_detection(struct sim *s, uint32_t node, uint32_t peer, const struct notice *notice)
{
    const struct machine *m = sim_machine(s, node);
    const struct reported_peer *o = reported_peer_of(s, node, peer);
    uint64_t now_ms = sim_node_ms(s, node);
    s->tally->checks[CHECK_FAILURE_DETECTION]++;
    if (o->up && now_ms - m->awake_since_ms < SIM_PEER_TIMEOUT_MS)
        oracle_fail(s, node, "FAILURE_DETECTION", "it declares %s down after running for only %llu ms", notice->node,
                    (unsigned long long)(now_ms - m->awake_since_ms));
    /* For a peer that is already off the peer list, the others have a full timeout to reply. */
    bool asked = o->asked_ms > 0 && now_ms - o->asked_ms < (o->up ? 1 : 2) * SIM_PEER_TIMEOUT_MS;
    if (!asked && could_ask(s, node, peer))
        oracle_fail(s, node, "FAILURE_DETECTION", "it declares %s down without an indirect probe", notice->node);
    if (asked && notice->kind == NOTICE_PEER_DOWN && now_ms - o->asked_ms < SIM_HEARTBEAT_MS)
        oracle_fail(s, node, "FAILURE_DETECTION", "it declares %s down %llu ms after its probe", notice->node,
                    (unsigned long long)(now_ms - o->asked_ms));
}

/* --- backoff --- */

void oracle_link_ends(struct sim *s, uint32_t node, uint32_t peer, bool dialled, uint64_t lived_ms)
{
    struct machine *m = sim_machine(s, node);
    m->lost_peer = peer;
    m->lost_was_healthy = !dialled || lived_ms >= HEALTHY_SIM_MS;
}

static void check_backoff(struct sim *s, uint32_t node, uint32_t peer, uint64_t wait_ms)
{
    const struct machine *m = sim_machine(s, node);
    uint64_t most = m->lost_was_healthy && m->lost_peer == peer ? SIM_BACKOFF_MS_MIN : s->options.backoff_ms_max;
    s->tally->checks[CHECK_BACKOFF_BOUNDED]++;
    most += most / 5;
    if (wait_ms > most)
        oracle_fail(s, node, "BACKOFF_BOUNDED", "%llu ms for n%u; at most %llu", (unsigned long long)wait_ms, peer,
                    (unsigned long long)most);
}

void oracle_removes_member(struct sim *s)
{
    s->options.catches_up |= s->options.has_gc;
    s->has_removed_member = true;
    s->ids_forced += s->options.retention_ms > 0;
}

void oracle_forgets(struct sim *s, uint32_t node, const char *member)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const uint32_t own = sim_machine(s, i)->ledger.own;
        if (strcmp(sim_machine(s, i)->name, member) != 0 || own == 0) continue;
        for (uint32_t k = 1; k < s->registry.origins_count; k++) {
            struct origin_log *origin = &s->registry.origins[k];
            if (origin->first != s->registry.origins[own].first) continue;
            origin->is_unreplicated |= k >= l->origins_cap || l->versions[k] < origin->count;
        }
    }
}

static void note_left(struct sim *s, uint32_t node, uint32_t peer)
{
    struct machine *m = sim_machine(s, peer);
    reported_peer_of(s, node, peer)->has_left = true;
    votes_left(s, node, peer);
    if (m->removed_in == 0) m->removed_in = m->incarnation;
}

/* Frames that it sent before it exited may still arrive. */
void oracle_received_from(struct sim *s, uint32_t of)
{
    struct machine *m = sim_machine(s, of);
    if (m->removed_in > 0) m->removed_in = UINT32_MAX;
}

/* A member from which nothing was received since its first removal cannot have rejoined. */
static void check_return(struct sim *s, uint32_t node, uint32_t peer)
{
    const struct machine *m = sim_machine(s, peer);
    struct reported_peer *o = reported_peer_of(s, node, peer);
    if (!o->has_left) return;
    o->has_left = false;
    s->tally->checks[CHECK_RETURN_BY_CONTACT]++;
    if (!m->up && m->removed_in == m->incarnation)
        oracle_fail(s, node, "RETURN_BY_CONTACT", "%s is a member again, and was down all the time", m->name);
}

/* The concessions of GC.md: stale reads until the member has caught up, and a SET of its own that wins
 * over a collected DEL or expiry. */
static void note_excused(struct sim *s, uint32_t node, uint32_t peer)
{
    s->options.catches_up |= s->options.has_gc;
    sim_machine(s, node)->outage.has_excused = true;
    if (s->options.unchecked || peer == UINT32_MAX) return;
    votes_excused(s, node, peer);
    reported_peer_of(s, node, peer)->is_excused = true;
    for (uint32_t i = 1; i < s->registry.origins_count; i++)
        s->registry.origins[i].is_unreplicated |= s->registry.origins[i].owner == peer;
}

static void note_awaited(struct sim *s, uint32_t node, uint32_t peer)
{
    if (!s->options.unchecked && peer != UINT32_MAX) reported_peer_of(s, node, peer)->is_excused = false;
}

bool oracle_is_excused(struct sim *s, uint32_t peer)
{
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (sim_is_up(s, node) && reported_peer_of(s, node, peer)->is_excused) return true;
    }
    return false;
}

/* A busy incarnation that has excused a member may take one new replica id. So may a node that has journaled a
 * proposal and not its commit. */
static void note_rotated(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    const uint64_t entries = stats_get(&m->stats, STAT_commit_entries) - m->outage.entries_before;
    s->ids_forced += m->outage.has_excused && !m->outage.has_rotated && entries >= FINALIZE_BUSY_ENTRIES;
    m->outage.has_rotated |= !m->ledger.has_proposed;
    s->ids_forced += m->ledger.has_proposed;
    m->ledger.has_proposed = false;
    m->ledger.proposal_append = 0;
    /* As after a reassignment, the ledger cannot follow a running node to another id; op_log.h can. */
    oracle_diverged(s, node);
}

void oracle_notice(struct sim *s, uint32_t node, const struct notice *notice)
{
    if (notice->kind == NOTICE_AWAITED) note_awaited(s, node, node_by_name(s, notice->node));
    if (notice->kind == NOTICE_EXCUSED) note_excused(s, node, node_by_name(s, notice->node));
    if (notice->kind == NOTICE_ROTATED) note_rotated(s, node);
    const bool is_timed_out = notice->kind == NOTICE_PEER_LEFT && strcmp(notice->detail, "--forget-after-ms") == 0;
    if (is_timed_out) oracle_removes_member(s);
    if (s->options.unchecked) return;
    uint32_t peer = node_by_name(s, notice->node);
    if (peer == UINT32_MAX) return;
    struct reported_peer *o = reported_peer_of(s, node, peer);
    bool is_failure = notice->kind == NOTICE_PEER_DOWN || notice->kind == NOTICE_PEER_INDIRECT;
    bool silent = strncmp(notice->detail, "heartbeat timeout", 17) == 0;
    if (is_failure && silent && !s->forces_early_timeout) check_detection(s, node, peer, notice);
    if (notice->kind == NOTICE_RETRY) check_backoff(s, node, peer, notice->number);
    if (notice->kind == NOTICE_PEER_UP) o->up = true;
    if (is_timed_out) oracle_forgets(s, node, notice->node);
    if (notice->kind == NOTICE_PEER_LEFT) note_left(s, node, peer);
    if (notice->kind == NOTICE_MEMBER_NEW) check_return(s, node, peer);
    if (is_failure) o->up = false;
}

/* A new incarnation knows nothing about its peers. */
void oracle_members_begin(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    if (m->peer_states) memset(m->peer_states, 0, m->peer_states_cap * sizeof *m->peer_states);
    m->awake_since_ms = m->stepped_ms = sim_node_ms(s, node);
    m->lost_was_healthy = false;
}
