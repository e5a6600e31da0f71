/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/exact/worker.h"

#include "node/context.h"
#include "sim/world/world.h"

static bool defers_a_peer(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (l->barrier.lock.deferred > 0) return true;
    }
    return false;
}

static void send_request(struct sim_worker *w, struct sim *s, const struct workload *load)
{
    if (!sim_session_is_open(&w->session)) sim_session_open(&w->session, s, w->node);
    const struct request_profile request = { .level = CONSISTENCY_EXACT,
                                             .use = load->only_increments ? USES_NO_VALUES : USES_ALL_VALUES,
                                             .writes = true };
    w->state = WORKER_WAITING;
    if (sim_session_send(&w->session, request) == ADMIT_RUN && defers_a_peer(sim_node(s, w->node)))
        oracle_fail(s, w->node, "LOCK_WAIT", "a new client overtakes a waiting peer");
}

static void await_admission(struct sim_worker *w, struct linearizability *h, const struct workload *load)
{
    struct sim *s = h->sim;
    const enum request_verdict verdict = sim_session_poll(&w->session);
    if (verdict == ADMIT_WAIT) return;
    /* A node that was cut off in its first seconds may lack most of the data. It is then not ready: initial_sync.h (4).
     */
    if (verdict == ADMIT_LOADING && h->is_overloaded && initial_sync_blocks(sim_node(s, w->node))) {
        sim_session_close(&w->session);
        w->state = WORKER_IDLE;
        return;
    }
    if (verdict != ADMIT_RUN) oracle_fail(s, w->node, "LOCK_WAIT", "a request is refused with verdict %d", verdict);
    if (w->session.context.waits.fell_back && linearizability_has_healthy_peers(h, w->node))
        oracle_fail(s, w->node, "LINEARIZABLE", "it takes the lock without a healthy peer");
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
    sim_session_end_feed(&w->session);
}

void sim_worker_step(struct sim_worker *w, struct linearizability *h, const struct workload *load)
{
    struct sim *s = h->sim;
    const struct machine *m = sim_machine(s, w->node);
    if (!m->up || m->node->stopping) { /* the server closes its connections before it stops the node */
        sim_session_close(&w->session);
        w->state = WORKER_IDLE;
        return;
    }
    if (w->state == WORKER_IDLE || m->paused || m->disk_held) w->waits_from_ms = s->now_ms;
    w->was_interrupted |= m->paused || (m->disk_held && w->due_ms > s->now_ms);
    if (m->paused) return;
    if (w->state == WORKER_IDLE && !w->is_resting && s->now_ms >= w->due_ms) send_request(w, s, load);
    if (w->state == WORKER_WAITING) await_admission(w, h, load);
    if (w->state == WORKER_RUNNING && s->now_ms >= w->due_ms) finish(w, h, load);
    if (w->state != WORKER_WAITING) return;
    s->tally->checks[CHECK_LOCK_WAIT]++;
    /* Behind a one-way partition, a peer's requests and entries still arrive, and extend its timeout. */
    const uint32_t wait_ms_max = load->wait_ms_max +
                                 (linearizability_may_be_behind(h, w->node) ? load->backlog_ms_max : 0) +
                                 (linearizability_is_partitioned(h) ? 4 * BARRIER_TIMEOUT_MS_DEFAULT : 0);
    if (s->now_ms - w->waits_from_ms > wait_ms_max)
        oracle_fail(s, w->node, "LOCK_WAIT", "a client has waited for more than %u ms", wait_ms_max);
}
