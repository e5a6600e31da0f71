/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/options.h"

#include "sim/run.h"
#include "sim/scenarios/scenarios.h"
#include "sim/world/faults.h"

#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const struct option names[] = {
    { "seed", required_argument, NULL, 's' },
    { "seeds", required_argument, NULL, 'r' },
    { "minutes", required_argument, NULL, 'm' },
    { "nodes", required_argument, NULL, 'n' },
    { "length", required_argument, NULL, 'l' },
    { "scenario", required_argument, NULL, 'c' },
    { "no-scenarios", no_argument, NULL, 'N' },
    { "list", no_argument, NULL, 'L' },
    { "trace", no_argument, NULL, 't' },
    { "jobs", required_argument, NULL, 'j' },
    { "speed", no_argument, NULL, 'p' },
    { "with", required_argument, NULL, 'w' },
    { "always", required_argument, NULL, 'a' },
    { "often", required_argument, NULL, 'O' },
    { "commit", required_argument, NULL, 'C' },
    { "log", required_argument, NULL, 'o' },
    { "small", no_argument, NULL, 'S' },
    { "deadlines", no_argument, NULL, 'D' },
    { "steps", required_argument, NULL, 'e' },
    { "write-tally", required_argument, NULL, 'W' },
    { "check-tallies", required_argument, NULL, 'T' },
    { NULL, 0, NULL, 0 },
};

static bool number(const char *text, uint64_t *ret)
{
    char *end;
    if (*text < '0' || *text > '9') return false;
    errno = 0;
    *ret = strtoull(text, &end, 10);
    return *end == '\0' && errno == 0;
}

static bool minutes(const char *text, double *ret)
{
    char *end;
    *ret = strtod(text, &end);
    return *end == '\0' && *ret >= 0.01 && *ret <= 1e6;
}

static bool small(const char *text, uint32_t *ret)
{
    uint64_t value;
    if (!number(text, &value) || value == 0 || value > 1000000) return false;
    *ret = (uint32_t)value;
    return true;
}

static bool range(const char *text, struct sim_arguments *a)
{
    char first[24];
    const char *dots = strstr(text, "..");
    if (!dots || (size_t)(dots - text) >= sizeof first) return false;
    memcpy(first, text, (size_t)(dots - text));
    first[dots - text] = '\0';
    uint64_t last;
    if (!number(first, &a->first) || !number(dots + 2, &last) || a->first == 0 || last < a->first) return false;
    a->count = last - a->first + 1;
    return true;
}

static bool request_fault(struct sim_arguments *a, const char *option, enum fault_request request)
{
    if (a->with_count == WITH_MAX) return false;
    a->with[a->with_count].option = option;
    a->with[a->with_count++].fault = optarg;
    return fault_allow(optarg, request);
}

static bool parse_option(struct sim_arguments *a, int option)
{
    switch (option) {
    case 's':
        return a->first == 0 && number(optarg, &a->first) && a->first > 0;
    case 'r':
        return a->first == 0 && range(optarg, a);
    case 'm':
        return minutes(optarg, &a->minutes);
    case 'n':
        return small(optarg, &a->nodes) && a->nodes <= RUN_NODES_MAX;
    case 'l':
        return small(optarg, &a->length_s);
    case 'j':
        return small(optarg, &a->jobs) && a->jobs <= JOBS_MAX;
    case 'c':
        a->scenario = optarg;
        a->all_scenarios = strcmp(optarg, "all") == 0;
        return a->all_scenarios || scenario_find(optarg, &(uint32_t){ 0 }) != NULL;
    case 'w':
        return request_fault(a, "with", REQUEST_FAULT_WITH);
    case 'a':
        return request_fault(a, "always", REQUEST_FAULT_ALWAYS);
    case 'O':
        return request_fault(a, "often", REQUEST_FAULT_OFTEN);
    case 'C':
        a->commit = optarg;
        return true;
    case 'o':
        a->log = optarg;
        return true;
    case 'e':
        return number(optarg, &a->steps) && a->steps > 0;
    case 'W':
        a->write_tally = optarg;
        return true;
    case 'T':
        a->check_tallies = optarg;
        return true;
    case 'N':
        a->no_scenarios = true;
        return true;
    case 'S':
        a->small = true;
        return true;
    case 'D':
        a->ttls = true;
        return true;
    case 'L':
        a->list = true;
        return true;
    case 't':
        a->trace = true;
        return true;
    case 'p':
        a->speed = true;
        return true;
    default:
        return false;
    }
}

/* Returns why the options conflict, or NULL. An ignored option would silently test something other than was asked. */
static const char *find_conflict(const struct sim_arguments *a)
{
    const bool picks = a->small || a->ttls;
    if (a->minutes > 0 && a->count > 1) return "--minutes starts from one --seed, and takes no range";
    if (a->speed && (a->count > 1 || a->minutes > 0 || a->nodes || a->scenario || a->with_count || picks || a->steps ||
                     a->write_tally))
        return "--speed takes only --seed, --length and --trace";
    if (a->check_tallies && (a->first || a->minutes > 0 || a->scenario || a->speed))
        return "--check-tallies runs no seeds";
    if (!a->scenario) return NULL;
    if (a->nodes || a->length_s || picks || a->no_scenarios)
        return "--scenario takes none of --nodes, --length, --small, --deadlines and --no-scenarios";
    return NULL;
}

static bool usage(void)
{
    fprintf(stderr,
            "usage: quipu-sim [--seed N | --seeds A..B] [--minutes M] [--nodes 1..%u] [--length SECONDS] [--jobs N]\n"
            "                 [--scenario NAME | --no-scenarios] [--small] [--deadlines] [--list] [--trace] [--speed]\n"
            "                 [--with FAULT] [--always FAULT] [--often FAULT] [--commit TEXT] [--log FILE]\n"
            "                 [--steps N] [--write-tally FILE] [--check-tallies FILE]\n"
            "Seeds begin at 1; --list names the scenarios, sim/report.h the faults.\n"
            "--scenario all runs each scenario with the given seeds, or for an equal share of --minutes.\n"
            "--steps fails a process after N steps of its nodes.\n"
            "--check-tallies checks the coverage of earlier runs, from their concatenated --write-tally files.\n",
            RUN_NODES_MAX);
    return false;
}

bool arguments_read(struct sim_arguments *a, int argc, char **argv)
{
    int option, index = 0;
    long cores = sysconf(_SC_NPROCESSORS_ONLN);
    if (cores > JOBS_MAX) cores = JOBS_MAX;
    *a = (struct sim_arguments){ .count = 1, .jobs = cores > 0 ? (uint32_t)cores : 1, .commit = "unknown" };
    while ((option = getopt_long(argc, argv, "", names, &index)) != -1) {
        if (parse_option(a, option)) continue;
        if (option != '?') fprintf(stderr, "sim: invalid option: --%s %s\n", names[index].name, optarg);
        return usage();
    }
    if (optind < argc) {
        fprintf(stderr, "sim: %s belongs to no option\n", argv[optind]);
        return usage();
    }
    const char *why = find_conflict(a);
    if (why) fprintf(stderr, "sim: %s\n", why);
    if (a->minutes == 0 && !a->all_scenarios && a->jobs > a->count) a->jobs = (uint32_t)a->count;
    return !why;
}
