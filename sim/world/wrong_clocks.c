/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/wrong_clocks.h"

#include "node/context.h"
#include "node/peers/timekeeper.h"
#include "node/strict/electorate.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define JUMP_MS_MIN 3000u
#define KEPT_ERROR_MS_MAX 2000u
#define MEASURED_ERROR_MS_MAX 520u
#define RECOVERY_MS 20000u

void wrong_clocks_init(struct wrong_clocks *w, struct run *r)
{
    *w = (struct wrong_clocks){ .run = r };
    random_init(&w->random, r->options.seed * 15485863 + 29);
    if (random_below(&w->random, 2) == 0) return;
    w->kind = random_below(&w->random, 2) == 0 ? JUMPS_BRIEF : JUMPS_LASTING;
    if (r->sim->options.nodes == 1) w->kind = JUMPS_BRIEF;
    w->node = (uint32_t)random_below(&w->random, r->sim->options.nodes);
    r->every_ms[FAULT_CLOCK_DRIFT] = r->every_ms[FAULT_CLOCK_JUMP] = 0;
    if (w->kind != JUMPS_LASTING || r->sim->options.nodes > 2) return;
    r->every_ms[FAULT_FORGET] = r->every_ms[FAULT_LEAVE] = 0; /* rule (2) */
    r->sim->options.forget_after_ms = 0;
}

static int64_t draw_jump_ms(struct random *random)
{
    const uint64_t bits = 8 + random_below(random, 31);
    const int64_t ms = (int64_t)(JUMP_MS_MIN + random_below(random, UINT64_C(1) << bits));
    return random_below(random, 2) == 0 ? ms : -ms;
}

/* Rule (1). An empty node finds every time plausible. */
static int64_t make_implausible(struct sim *s, int64_t jump_ms)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct node *n = sim_is_up(s, i) ? sim_node(s, i) : NULL;
        if (!n || membership_has_members(&n->members) || n->now_ms - n->started_ms >= CLOCK_STARTUP_MS) continue;
        if (keyspace_count(n->keyspace) == 0) return 0;
        return jump_ms + (jump_ms > 0 ? CLOCK_DOWNTIME_MS_MAX : -CLOCK_DOWNTIME_MS_MAX);
    }
    return jump_ms;
}

static void jump(struct wrong_clocks *w)
{
    struct sim *s = w->run->sim;
    const bool lasts = w->kind == JUMPS_LASTING, is_of_all = !lasts && random_below(&w->random, 2) == 0;
    const uint64_t length_ms_max = random_below(&w->random, 8) == 0 ? CLOCK_JUMP_HOLD_MS / 2 : 8000;
    struct wall_error error = { .ms = make_implausible(s, draw_jump_ms(&w->random)), .outlives_process = lasts };
    if (lasts && !sim_keeps_skew(&s->options) && random_below(&w->random, 2) == 0)
        error.ms = (int64_t)(1000 + random_below(&w->random, CLOCK_TOLERANCE_MS - 1000));
    error.until_ms = s->now_ms + 1 + random_below(&w->random, length_ms_max);
    if (lasts && random_below(&w->random, 3) == 0) error.until_ms = UINT32_MAX;
    if (!lasts) w->node = (uint32_t)random_below(&w->random, s->options.nodes);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (i != w->node && !is_of_all) continue;
        sim_machine(s, i)->clock.error = error;
        sim_trace(s, i, error.ms > 0 ? "clock ahead: by, until" : "clock behind: by, until", (uint64_t)llabs(error.ms),
                  error.until_ms);
    }
    s->tally->faults[FAULT_WALL_JUMP]++;
    w->jumped_ms = s->now_ms;
    w->due_ms = error.until_ms + 1000 + random_below(&w->random, 4000);
    if (!lasts || !sim_is_up(s, w->node) || random_below(&w->random, 2) == 0) return;
    sim_kill(s, w->node);
    (void)sim_try_start(s, w->node);
}

static uint64_t time_error_ms(struct sim *s, uint32_t node)
{
    const int64_t ahead_ms = (int64_t)(sim_expiry_clock_ms(s, node) - sim_true_ms(s));
    return (uint64_t)llabs(ahead_ms - sim_machine(s, node)->clock.wall_offset_ms);
}

/* Two nodes cannot always tell whose clock is wrong, so their operator has to correct it. */
static void correct_without_majority(struct wrong_clocks *w)
{
    struct sim *s = w->run->sim;
    uint32_t healed = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) healed += !sim_machine(s, i)->is_excluded;
    if (healed < 3 || s->is_bridged) sim_machine(s, w->node)->clock.error.until_ms = w->due_ms = 0;
}

static bool is_precise(const struct peer_clock *c)
{
    return c->uncertainty_ms <= MEASURED_ERROR_MS_MAX;
}

static bool has_met_confirmed_time(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (l->clock.is_confirmed && is_precise(&l->clock)) return true;
    }
    return false;
}

static bool has_only_slow_reports(const struct node *n)
{
    bool has_reports = false;
    FOR_EACH_PEER (n, l) {
        if (l->clock.is_known && is_precise(&l->clock)) return false;
        has_reports |= l->clock.is_known;
    }
    return has_reports;
}

void wrong_clocks_step(struct wrong_clocks *w, bool has_faults)
{
    struct sim *s = w->run->sim;
    if (w->kind != JUMPS_NONE && has_faults && s->now_ms >= w->due_ms) jump(w);
    if (w->kind != JUMPS_LASTING) return;
    if (!has_faults) correct_without_majority(w);
    const struct machine *m = sim_machine(s, w->node);
    if (m->up && has_met_confirmed_time(m->node))
        w->informed_incarnation = m->incarnation;
    else if (m->is_excluded && s->now_ms + SIM_PEER_TIMEOUT_MS >= w->jumped_ms + CLOCK_JUMP_HOLD_MS)
        w->informed_incarnation = 0;
}

uint32_t wrong_clocks_tolerance_ms(const struct wrong_clocks *w)
{
    if (w->kind != JUMPS_LASTING) return 0;
    return sim_keeps_skew(&w->run->sim->options) ? KEPT_ERROR_MS_MAX : MEASURED_ERROR_MS_MAX;
}

bool wrong_clocks_is_cut_off(const struct wrong_clocks *w, uint32_t node, bool is_strict)
{
    if (w->kind != JUMPS_LASTING || node != w->node) return false;
    const struct machine *m = sim_machine(w->run->sim, node);
    if (w->informed_incarnation == m->incarnation || keyspace_ttls_refused(node_keyspace(m->node))) return false;
    return !is_strict || electorate_configuration(m->node, 0)->count == 1 || has_only_slow_reports(m->node);
}

bool wrong_clocks_has_time(const struct wrong_clocks *w, uint32_t node)
{
    if (!w->run || w->run->every_ms[FAULT_CLOCK_DRIFT] > 0 || w->run->every_ms[FAULT_CLOCK_JUMP] > 0) return true;
    return time_error_ms(w->run->sim, node) <= wrong_clocks_tolerance_ms(w);
}

void wrong_clocks_check(const struct wrong_clocks *w, uint32_t node)
{
    if (!w->run) return;
    struct sim *s = w->run->sim;
    s->tally->checks[CHECK_TRUE_TIME] += s->now_ms < sim_machine(s, node)->clock.error.until_ms;
    if (!wrong_clocks_has_time(w, node))
        oracle_fail(s, node, "TRUE_TIME", "it runs a command while its time is off by %llu ms",
                    (unsigned long long)time_error_ms(s, node));
}

void wrong_clocks_expect_recovery(struct wrong_clocks *w)
{
    struct sim *s = w->run->sim;
    const uint64_t deadline_ms = s->now_ms + RECOVERY_MS;
    for (uint32_t i = 0; i < s->options.nodes && w->kind != JUMPS_NONE; i++) {
        while (!wrong_clocks_has_time(w, i) || keyspace_ttls_refused(node_keyspace(sim_node(s, i)))) {
            if (s->now_ms > deadline_ms) oracle_fail(s, i, "TRUE_TIME", "it is healed, but does not find the time");
            wrong_clocks_step(w, false);
            sim_run_ms(s, 50);
        }
    }
}
