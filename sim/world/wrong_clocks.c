/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/world/wrong_clocks.h"

#include "node/context.h"
#include "node/peers/timekeeper.h"
#include "node/strict/electorate.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define JUMP_MS_MIN 3000u
#define RECOVERY_MS 20000u

void wrong_clocks_init(struct wrong_clocks *w, struct run *r)
{
    *w = (struct wrong_clocks){ .run = r };
    random_init(&w->random, r->options.seed * 15485863 + 29);
    if (random_below(&w->random, 2) == 0) return;
    w->kind = random_below(&w->random, 2) == 0 ? JUMPS_BRIEF : JUMPS_LASTING;
    w->node = (uint32_t)random_below(&w->random, r->sim->options.nodes);
    r->every_ms[FAULT_CLOCK_DRIFT] = r->every_ms[FAULT_CLOCK_JUMP] = 0;
}

static int64_t draw_jump_ms(struct random *random)
{
    const uint64_t bits = 8 + random_below(random, 31);
    const int64_t ms = (int64_t)(JUMP_MS_MIN + random_below(random, UINT64_C(1) << bits));
    return random_below(random, 2) == 0 ? ms : -ms;
}

static void jump(struct wrong_clocks *w)
{
    struct sim *s = w->run->sim;
    const bool lasts = w->kind == JUMPS_LASTING, is_of_all = !lasts && random_below(&w->random, 2) == 0;
    const uint64_t length_ms_max = random_below(&w->random, 8) == 0 ? CLOCK_JUMP_HOLD_MS / 2 : 8000;
    struct wall_error error = { .ms = draw_jump_ms(&w->random), .outlives_process = lasts };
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

void wrong_clocks_step(struct wrong_clocks *w, bool has_faults)
{
    struct sim *s = w->run->sim;
    if (w->kind != JUMPS_NONE && has_faults && s->now_ms >= w->due_ms) jump(w);
    if (w->kind != JUMPS_LASTING) return;
    if (!has_faults) correct_without_majority(w);
    const struct machine *m = sim_machine(s, w->node);
    if (m->up && time_error_ms(s, w->node) < TIME_ERROR_MS_MAX / 2)
        w->informed_incarnation = m->incarnation;
    else if (m->is_excluded && s->now_ms + SIM_PEER_TIMEOUT_MS >= w->jumped_ms + CLOCK_JUMP_HOLD_MS)
        w->informed_incarnation = 0;
}

uint32_t wrong_clocks_tolerance_ms(const struct wrong_clocks *w)
{
    return w->kind == JUMPS_LASTING ? TIME_ERROR_MS_MAX : 0;
}

/* Whether a strict turn on the node may set TTLs, and proves that the node has a peer. */
static bool serves_with_peer(struct node *n)
{
    return electorate_configuration(n, 0)->count > 1 && !keyspace_ttls_refused(node_keyspace(n));
}

bool wrong_clocks_check(const struct wrong_clocks *w, uint32_t node, bool is_strict)
{
    if (!w->run) return true;
    struct sim *s = w->run->sim;
    if (w->run->every_ms[FAULT_CLOCK_DRIFT] > 0 || w->run->every_ms[FAULT_CLOCK_JUMP] > 0) return true;
    const struct machine *m = sim_machine(s, node);
    const uint64_t error_ms = time_error_ms(s, node);
    s->tally->checks[CHECK_TRUE_TIME] += s->now_ms < m->clock.error.until_ms;
    if (error_ms <= wrong_clocks_tolerance_ms(w)) return true;
    const bool cannot_know = w->kind == JUMPS_LASTING && node == w->node && w->informed_incarnation != m->incarnation;
    if (!cannot_know || (is_strict && error_ms > CLOCK_ERROR_MS_MAX + TIME_ERROR_MS_MAX && serves_with_peer(m->node)))
        oracle_fail(s, node, "TRUE_TIME", "it runs a command while its time is %s off by %llu ms",
                    cannot_know ? "still" : "newly", (unsigned long long)error_ms);
    return false;
}

void wrong_clocks_expect_recovery(struct wrong_clocks *w)
{
    struct sim *s = w->run->sim;
    const uint64_t deadline_ms = s->now_ms + RECOVERY_MS;
    for (uint32_t i = 0; i < s->options.nodes && w->kind != JUMPS_NONE; i++) {
        while (!wrong_clocks_check(w, i, false) || keyspace_ttls_refused(node_keyspace(sim_node(s, i)))) {
            if (s->now_ms > deadline_ms) oracle_fail(s, i, "TRUE_TIME", "it is healed, but does not find the time");
            wrong_clocks_step(w, false);
            sim_run_ms(s, 50);
        }
    }
}
