/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/operator/operator.h"

#include "sim/operator/procedures.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define PROCEDURES_MAX 4u
#define FORGET_AFTER_MS                                                                                                \
    (START_DELAY_MS_MAX + LOADING_MS_MAX + 15000u) /* above the longest restart, as the manual asks */
#define SHORT_ID_WINDOW_MS 10000u                  /* after it, only the meter's own ids reveal a resent event */
#define ID_MEMORY_BYTES (16u << 20)

static struct sim *draw_world(struct deployment *d, uint64_t seed)
{
    struct sim_options options = {
        .seed = seed, .nodes = 1, .commands = true, .has_gc = true, .relays = true, .unchecked = true, .grace_ms = 10000
    };
    options.never_joins = true;
    options.latency_ms_max = 1 + deployment_draw(d, 10);
    options.sync_ms_max = 1 + deployment_draw(d, 10);
    options.backoff_ms_max = SIM_BACKOFF_MS_MAX >> deployment_draw(d, 4);
    options.forget_after_ms = deployment_draw(d, 4) == 0 ? FORGET_AFTER_MS : 0;
    if (deployment_draw(d, 2) == 0) {
        options.id_window_ms = SHORT_ID_WINDOW_MS;
        options.id_memory_bytes = ID_MEMORY_BYTES;
    }
    return sim_new(&options);
}

/* The manual asks for /readyz/strict if clients use budgets. Without budgets, no request is ever strict. */
static void draw_clients(struct deployment *d)
{
    d->uses[REQUEST_CHARGE] = deployment_draw(d, 2) == 0;
    d->uses[REQUEST_LIMIT] = deployment_draw(d, 3) > 0;
    d->uses[REQUEST_EVENT] = d->uses[REQUEST_SUM] = deployment_draw(d, 3) > 0;
    d->uses[REQUEST_LIMIT] |= !d->uses[REQUEST_CHARGE] && !d->uses[REQUEST_EVENT];
    d->probe = d->uses[REQUEST_CHARGE] ? PROBE_STRICT : deployment_draw(d, PROBE_COUNT);
    d->think_ms_max = 1000u << deployment_draw(d, 2);
}

void scenario_operator(uint64_t seed, struct tally *tally)
{
    struct deployment *d = calloc(1, sizeof *d);
    REQUIRE(d);
    random_init(&d->random, seed * 67867967 + 37);
    d->sim = draw_world(d, seed);
    d->sim->tally = tally;
    requests_init(&d->requests, d->sim);
    draw_clients(d);
    d->slow_loading_one_in = 1u << deployment_draw(d, 3);
    sim_trace(d->sim, 0, probe_path(d->probe), d->uses[REQUEST_CHARGE], d->sim->options.forget_after_ms);

    procedure_create_cluster(d);
    deployment_expect_service(d);
    for (uint32_t left = 1 + deployment_draw(d, PROCEDURES_MAX); left > 0; left--) {
        procedure_run_any(d);
        if (left == 1 || deployment_draw(d, 2) == 0) deployment_expect_service(d);
    }
    for (uint32_t node = 0; node < d->machines_used; node++) requests_disconnect(&d->requests, node);
    sim_free(d->sim);
    free(d);
}
