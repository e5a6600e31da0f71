/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/strict/strict.h"

#include "sim/scenarios/scenario_common.h"
#include "sim/strict/strict_clients.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

/* What happens to n1, which shares the latest writes only with n0. */
enum loss { LOSS_NONE, LOSS_UNSYNCED, LOSS_DISK, LOSS_ROLLBACK, LOSS_DISK_AND_JOIN, LOSS_DISK_AND_PEERS, LOSS_KINDS };

static void serve(struct strict_clients *c, uint32_t ms)
{
    for (uint32_t i = 0; i < ms; i += 2) {
        strict_clients_step(c);
        sim_run_ms(c->sim, 2);
    }
}

static void run_loss(uint64_t seed, struct tally *tally, enum loss loss)
{
    struct sim *s = sim_new(&(struct sim_options){
        .seed = seed, .nodes = 3, .unchecked = true, .has_gc = true, .seeds = 2, .backoff_ms_max = 1000 });
    struct strict_clients clients = { .sim = s, .think_ms_max = 40 };
    s->tally = tally;
    sim_start_all(s);
    sim_run_ms(s, 3000);
    serve(&clients, 200);
    sim_keep_image(s, 1);
    sim_kill(s, 2);
    serve(&clients, 700);
    sim_machine(s, 1)->stalls = loss == LOSS_UNSYNCED;
    serve(&clients, 100);
    sim_kill(s, 0);
    sim_power_cut(s, 1);
    if (loss == LOSS_ROLLBACK) sim_restore_image(s, 1);
    if (loss == LOSS_ROLLBACK) sim_mark_restored(s, 1);
    if (loss == LOSS_DISK || loss >= LOSS_DISK_AND_JOIN) sim_lose_disk(s, 1);
    if (loss == LOSS_DISK_AND_PEERS) sim_isolate(s, 1);
    const uint64_t failed_ms = s->now_ms;
    sim_start(s, 1);
    sim_start(s, 2);
    if (loss == LOSS_DISK_AND_JOIN) sim_start(s, sim_add_node(s));
    serve(&clients, 3000);
    scenario_expect(s, (clients.acknowledged_ms[1] > failed_ms) == (loss <= LOSS_UNSYNCED),
                    "two of three nodes serve if, and only if, both have kept their disks");
    strict_clients_release(&clients);
    sim_free(s);
}

void scenario_strict_with_lost_copy(uint64_t seed, struct tally *tally)
{
    for (enum loss loss = 0; loss < LOSS_KINDS; loss++) run_loss(seed, tally, loss);
}
