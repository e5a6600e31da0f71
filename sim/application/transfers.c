/* SPDX-License-Identifier: Apache-2.0 */
/* A script is a real atomic section that stays open while time passes, so commits, merges and crashes fall between its
 * writes. The sum is checked on every running node, whatever it has recovered or received. No node counts as catching
 * up, however slow its links are, and only corruption is excluded, which loses single records. */
#include "sim/application/transfers.h"

#include "node/context.h"
#include "sim/run.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/world/session.h"
#include "sim/world/world.h"

#include <stdio.h>

#define ACCOUNTS 24u
#define SCRIPTS 6u /* that may run at once, in the whole cluster */
#define CREDITS_MAX 4u
#define RESTARTS 12u /* enough merge steps to outlast the millisecond between two checks */
#define TICK_MS_MAX 20u
#define IDLE_TICK_MS 500u
#define LONG_SCRIPT_MS_MAX (SIM_PEER_TIMEOUT_MS + 1000u)

struct script {
    struct sim_session session;
    uint32_t credits_left; /* 0: it has ended */
    int64_t amount;        /* of each */
    uint64_t due_ms;
};

struct transfers {
    struct script scripts[SCRIPTS];
};

static enum err preflight(void *context, struct write_limits limits)
{
    (void)context;
    (void)limits;
    return ERR_OK;
}

static const char *account_name(uint32_t account, char name[24])
{
    snprintf(name, 24, "account:%u", account);
    return name;
}

static void add_to_any(struct run *r, const struct script *s, int64_t amount)
{
    char name[24];
    account_name(run_draw(r, 1 + run_draw(r, ACCOUNTS)), name);
    REQUIRE(oracle_add(r->sim, s->session.node, bytes_of_text(name), amount) == ERR_OK);
}

/* The step stands for another worker's while the script runs. */
static void yield(struct run *r, struct script *s)
{
    sim_session_leave_section(&s->session);
    if (s->credits_left == 0) sim_session_end_section(&s->session);
    s->due_ms = r->sim->now_ms + (run_draw(r, 400) == 0 ? run_draw(r, LONG_SCRIPT_MS_MAX) : 0);
    sim_session_end_feed(&s->session);
}

static void begin_script(struct run *r, struct script *s, uint32_t node)
{
    const struct machine *m = sim_machine(r->sim, node);
    if (!m->up || m->paused || gate_is_closed(keyspace_commit_gate(node_keyspace(m->node)))) return;
    sim_session_close(&s->session);
    sim_session_open(&s->session, r->sim, node);
    s->credits_left = 0;
    if (!sim_session_begin_section(&s->session, 0)) return;
    sim_session_enter_section(&s->session);
    if (command_atomic_begin_writes(&s->session.context, preflight, NULL) == ERR_OK) {
        s->credits_left = 1 + run_draw(r, CREDITS_MAX);
        s->amount = 1 + run_draw(r, 1000);
        add_to_any(r, s, -s->amount * s->credits_left);
    }
    yield(r, s);
}

static void continue_script(struct run *r, struct script *s)
{
    if (sim_machine(r->sim, s->session.node)->paused || r->sim->now_ms < s->due_ms) return;
    sim_session_enter_section(&s->session);
    do add_to_any(r, s, s->amount);
    while (--s->credits_left > 0 && run_draw(r, 4) > 0);
    yield(r, s);
}

static bool is_running(const struct script *s)
{
    return s->credits_left > 0 && sim_session_is_open(&s->session);
}

static void check_sum(struct sim *sim, const struct transfers *t, uint32_t node)
{
    char name[24];
    int64_t sum = 0;
    for (uint32_t i = 0; i < ACCOUNTS; i++) sum += sim_value(sim, node, account_name(i, name));
    for (const struct script *s = t->scripts; s < t->scripts + SCRIPTS; s++) {
        if (is_running(s) && s->session.node == node) sum += s->amount * s->credits_left;
    }
    sim->tally->checks[CHECK_TRANSACTION_WHOLE]++;
    if (sum != 0) oracle_fail(sim, node, "TRANSACTION_WHOLE", "the accounts add up to %lld", (long long)sum);
}

/* A worker would block at the gate, possibly for ever. */
static void check_gate(struct sim *sim, uint32_t node)
{
    struct node *n = sim_node(sim, node);
    if (gate_is_closed(keyspace_commit_gate(n->keyspace)) && !n->commits.awaits_writers)
        oracle_fail(sim, node, "TRANSACTION_WHOLE", "the commit gate is closed, but no commit is due");
}

static uint32_t tick(struct run *r)
{
    struct transfers *t = r->options.extension;
    bool is_busy = !r->quiet;
    for (struct script *s = t->scripts; s < t->scripts + SCRIPTS; s++) {
        if (is_running(s))
            continue_script(r, s);
        else if (!r->quiet && run_draw(r, 4) == 0)
            begin_script(r, s, run_draw(r, 1 + run_draw(r, r->sim->options.nodes)));
        is_busy |= is_running(s);
    }
    for (uint32_t node = 0; node < r->sim->options.nodes; node++) {
        if (!sim_is_up(r->sim, node)) continue;
        check_sum(r->sim, t, node);
        check_gate(r->sim, node);
    }
    return is_busy ? 1 + run_draw(r, 2 * TICK_MS_MAX) : IDLE_TICK_MS;
}

static void shape(struct run *r)
{
    r->every_ms[FAULT_BIT_FLIP] = r->every_ms[FAULT_SECTOR_ZERO] = r->every_ms[FAULT_MISDIRECT] = 0;
    r->corrupts = r->grow_only = r->sim->options.grow_only = false;
    r->sim->options.held_bytes_max = r->sim->options.held_ms_max = UINT32_MAX;
    r->sim->options.unchecked = true; /* the checks of each step expect no script to defer a merge */
    r->counters = r->counters < ACCOUNTS ? r->counters : ACCOUNTS;
    r->one_in[FORCE_FRAME_SMALL] = run_draw(r, 3);
    if (r->one_in[FORCE_FRAME_SMALL] == 0) /* scripts overtake a full scan that has one frame */
        r->one_in[FORCE_SCAN_SLOW] = r->one_in[FORCE_BACKLOG_DROPPED] = r->one_in[FORCE_SERVE_BY_SCAN] = 1;
    r->hooks.tick = tick;
}

void scenario_transfers(uint64_t seed, struct tally *tally)
{
    struct transfers t = { 0 };
    run_seed(&(struct run_options){ .seed = seed, .length_s = 10, .tally = tally, .shape = shape, .extension = &t });
}

/* SIM-66b: n0 makes one transfer from account 0 in each incarnation, and then n2 joins. Each block of the delta has one
 * credit and fills a merge slice, but only the last has the debits. n1 is there to finalize the incarnations, whose
 * before-images would otherwise complete each block. */
void scenario_transfers_across_restarts(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = 2, .seed = seed, .slice_cells = 1, .backoff_ms_max = 1000 };
    const struct transfers no_scripts = { 0 };
    struct sim *s = scenario_begin(&options, tally);
    char name[24];
    for (uint32_t account = 1; account <= RESTARTS; account++) {
        scenario_add(s, 0, "account:0", -1);
        scenario_add(s, 0, account_name(account, name), 1);
        snprintf(name, sizeof name, "padding:%u:", account);
        scenario_add_many(s, 0, name, 10);
        sim_run_ms(s, 20000);
        sim_kill(s, 0);
        sim_start(s, 0);
    }
    sim_start(s, sim_add_node(s));
    for (uint32_t ms = 0; ms < 5000; ms++) {
        sim_run_ms(s, 1);
        check_sum(s, &no_scripts, 2);
    }
    scenario_expect(s, sim_value(s, 2, "account:0") == -(int64_t)RESTARTS, "n2 has received every transfer");
    scenario_end(s);
}
