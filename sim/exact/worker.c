/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/exact/worker.h"

#include "node/context.h"
#include "sim/world/world.h"

static struct region_lock *lock_of(struct sim *s, const struct sim_worker *w)
{
    return node_admission(sim_node(s, w->node)).lock;
}

static void step_node(struct sim *s, const struct sim_worker *w)
{
    sim_event(s, w->node, &(struct event){ .kind = EVENT_DIRTY });
}

static bool defers_a_peer(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (l->barrier.lock.deferred > 0) return true;
    }
    return false;
}

static void try_to_enter(struct sim_worker *w, struct linearizability *h, const struct workload *load, bool has_turn)
{
    struct sim *s = h->sim;
    struct region_lock *lock = lock_of(s, w);
    const bool has_entered = region_lock_enter(lock, sim_node_ms(s, w->node), has_turn);
    if (has_turn) (void)region_lock_leave(lock); /* the entry above still counts */
    if (!has_entered) {
        (void)region_lock_leave(lock); /* the node is stepped anyway */
        w->state = WORKER_WAITING;
        w->turn = region_lock_request(lock);
        step_node(s, w);
        return;
    }
    if (atomic_load(&lock->is_partial) && linearizability_has_healthy_peers(h, w->node))
        oracle_fail(s, w->node, "LINEARIZABLE", "it takes the lock without a healthy peer");
    if (!has_turn && defers_a_peer(sim_node(s, w->node)))
        oracle_fail(s, w->node, "LOCK_WAIT", "a new client overtakes a waiting peer");
    const uint32_t odds = load->script_ms_max > 0 ? sim_random(s, 99) : 1;
    w->state = WORKER_RUNNING;
    w->was_interrupted = false;
    w->due_ms = s->now_ms + (odds == 0 ? sim_random(s, load->script_ms_max) : sim_random(s, 3) / 3);
}

static void finish(struct sim_worker *w, struct linearizability *h, const struct workload *load)
{
    struct sim *s = h->sim;
    if (!w->was_interrupted) linearizability_run(h, w->node, sim_random(s, 99) < load->write_percent);
    w->state = WORKER_IDLE;
    w->due_ms = s->now_ms + 1 + sim_random(s, load->think_ms_max);
    if (region_lock_leave(lock_of(s, w)) || keyspace_is_dirty(node_keyspace(sim_node(s, w->node)))) step_node(s, w);
}

void sim_worker_step(struct sim_worker *w, struct linearizability *h, const struct workload *load)
{
    struct sim *s = h->sim;
    const struct machine *m = sim_machine(s, w->node);
    if (!m->up || m->node->stopping) { /* the server closes its connections before it stops the node */
        if (m->up && w->state == WORKER_RUNNING) (void)region_lock_leave(lock_of(s, w));
        if (m->up && w->state == WORKER_WAITING) region_lock_cancel(lock_of(s, w), w->turn);
        w->state = WORKER_IDLE;
        return;
    }
    if (w->state == WORKER_IDLE || m->paused || m->disk_held) w->waits_from_ms = s->now_ms;
    w->was_interrupted |= m->paused || (m->disk_held && w->due_ms > s->now_ms);
    if (m->paused) return;
    if (w->state == WORKER_IDLE && !w->is_resting && s->now_ms >= w->due_ms) try_to_enter(w, h, load, false);
    if (w->state == WORKER_WAITING && m->up && region_lock_has_begun(lock_of(s, w), w->turn))
        try_to_enter(w, h, load, true);
    if (w->state == WORKER_RUNNING && s->now_ms >= w->due_ms) finish(w, h, load);
    if (w->state != WORKER_WAITING) return;
    s->tally->checks[CHECK_LOCK_WAIT]++;
    /* Behind a one-way partition, a peer's requests and entries still arrive, and extend its timeout. */
    const uint32_t wait_ms_max =
        load->wait_ms_max + (linearizability_is_partitioned(h) ? 4 * BARRIER_TIMEOUT_MS_DEFAULT : 0);
    if (s->now_ms - w->waits_from_ms > wait_ms_max)
        oracle_fail(s, w->node, "LOCK_WAIT", "a client has waited for more than %u ms", wait_ms_max);
}
