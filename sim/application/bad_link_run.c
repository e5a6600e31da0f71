/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/bad_link_run.h"

#include "sim/application/application.h"
#include "sim/application/cluster.h"
#include "sim/application/memory.h"
#include "sim/world/bad_link.h"
#include "sim/world/world.h"

#define FINALIZED_MS 15000u
#define FREED_MS_MAX 120000u

static uint32_t step(struct sim *s, void *link)
{
    bad_link_step(s, link);
    return TICK_MS;
}

void bad_link_run(uint64_t seed, struct tally *tally)
{
    struct run r = { .options = { .seed = seed, .tally = tally } };
    struct client client;
    random_init(&r.random, seed * 67867967 + 13);
    cluster_draw(&r, 3 + run_draw(&r, CLIENT_NODES_MAX - 2), &client);
    struct sim *s = r.sim;
    s->options.relays = true;
    sim_start_all(s);
    sim_run_ms(s, FINALIZED_MS);
    struct bad_link link = bad_link_draw(s);
    bad_link_begin(s, &link);
    memory_expect_bounded(&client, &(struct lasting_fault){ .step = step, .context = &link });
    tally->checks[CHECK_NOTHING_LEFT]++;
    if (!sim_run_until(s, sim_stores_nothing, FREED_MS_MAX))
        oracle_fail(s, 0, "NOTHING_LEFT", "expired keys still use memory while one link is bad");
    sim_free(s);
}

void bad_link_run_applications(uint64_t seed, struct tally *tally)
{
    application_run(seed, WORKLOADS_ALL | WORKLOADS_BAD_LINKS | (seed / 16 % 2 ? WORKLOADS_TYPED : 0), tally);
}
