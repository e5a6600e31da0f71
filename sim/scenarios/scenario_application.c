/* SPDX-License-Identifier: Apache-2.0 */
/* Application runs with one kind of workload each, and a conflict that they rarely draw. */
#include "sim/scenarios/scenario_common.h"

#include "sim/application/application.h"
#include "sim/application/typed.h"
#include "sim/run.h"
#include "sim/types/types.h"

void scenario_sliding_ttls(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_SLIDING, tally);
}

void scenario_fixed_windows(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_FIXED, tally);
}

void scenario_gauges(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_GAUGE, tally);
}

void scenario_collector(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_COLLECTOR, tally);
}

void scenario_ids_with_ttls(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_IDS, tally);
}

void scenario_seeding(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_SEEDING, tally);
}

void scenario_bans(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_BAN, tally);
}

void scenario_sequential_commands(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_SEQUENTIAL, tally);
}

void scenario_typed_ttls(uint64_t seed, struct tally *tally)
{
    application_run(seed, WORKLOADS_ALL | WORKLOADS_TYPED, tally);
}

void scenario_decimals_with_ids(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_IDS | WORKLOADS_TYPED, tally);
}

void scenario_types_in_outages(uint64_t seed, struct tally *tally)
{
    types_run(seed, ROUNDS_OF_OUTAGES, tally);
}

void scenario_types_in_divergence(uint64_t seed, struct tally *tally)
{
    types_run(seed, ROUNDS_OF_DIVERGENCE, tally);
}

void scenario_types_with_stores(uint64_t seed, struct tally *tally)
{
    types_run(seed, ROUNDS_WITH_STORES, tally);
}

void scenario_types_in_any_faults(uint64_t seed, struct tally *tally)
{
    types_run(seed, ROUNDS_OF_ANY_KIND, tally);
}

static void write_member(struct client *c, uint32_t node, const struct client_key *set, enum verb verb)
{
    struct request request = client_begin(c, node);
    const struct typed_command command = { .verb = verb, .member = "job" };
    REQUIRE(typed_write(c, &request, set, &command, &(bool){ false }) == ERR_OK);
    client_end(c, &request);
}

static bool has_member(struct client *c, uint32_t node, const struct client_key *set)
{
    struct request request = client_begin(c, node);
    struct typed_view view;
    typed_read(c, &request, set, &view);
    client_end(c, &request);
    return typed_find(&view, "job") != NULL;
}

/* SIM-82f: SMOVE adds a member that its destination already has, while another node removes it there. */
void scenario_move_beats_removal(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = 2, .seed = seed, .commands = true, .unchecked = true };
    const struct client_key from = { "waiting", .type = KEY_SET }, to = { "running", .type = KEY_SET };
    struct sim *s = scenario_begin(&options, tally);
    struct client c = { .sim = s, .nodes_count = 2 };
    sim_run_ms(s, 1000);
    client_poll(&c);
    write_member(&c, seed % 2, &from, VERB_ADD);
    write_member(&c, seed / 2 % 2, &to, VERB_ADD);
    scenario_converge(s, RUN_CONVERGE_MS);
    struct request request = client_begin(&c, 0);
    REQUIRE(typed_move(&c, &request, &from, &to, "job", &(bool){ false }) == ERR_OK);
    client_end(&c, &request);
    write_member(&c, 1, &to, VERB_REMOVE);
    scenario_converge(s, RUN_CONVERGE_MS);
    for (uint32_t i = 0; i < 2; i++)
        scenario_expect(s, !has_member(&c, i, &from) && has_member(&c, i, &to), "the member has moved");
    scenario_end(s);
}
