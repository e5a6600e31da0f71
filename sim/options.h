/* SPDX-License-Identifier: Apache-2.0 */
/* options: the command line of quipu-sim. */
#ifndef QUIPU_SIM_OPTIONS_H
#define QUIPU_SIM_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#define WITH_MAX 8u
#define JOBS_MAX 1024

struct sim_arguments {
    uint64_t first, count; /* seeds; first 0: a random one */
    double minutes;        /* instead of a count */
    uint64_t steps;        /* for each process; 0: the default limit for each seed */
    uint32_t nodes, length_s, jobs;
    const char *scenario, *commit, *log;
    const char *write_tally, *check_tallies; /* files */
    struct {
        const char *option, *fault;
    } with[WITH_MAX];
    uint32_t with_count;
    bool all_scenarios; /* --scenario all */
    bool no_scenarios;  /* only random runs */
    bool small;         /* ... only those with few counters */
    bool ttls;          /* ... only those with TTLs */
    bool list, trace, speed;
};

/* On an error, prints it to standard error and returns false. */
bool arguments_read(struct sim_arguments *a, int argc, char **argv);

#endif
