/* SPDX-License-Identifier: Apache-2.0 */
/* quipu-sim: runs seeds and scenarios in several processes, and prints how to reproduce the first failure.
 *
 * Each process takes every nth seed. Its counts and its current seed are in memory shared with the parent, so the seed
 * is reported even if the core crashes. */
#include "sim/application/application.h"
#include "sim/application/bad_link_run.h"
#include "sim/application/boards.h"
#include "sim/application/crash_loop.h"
#include "sim/application/listings.h"
#include "sim/application/renames.h"
#include "sim/application/stalled_disk.h"
#include "sim/application/stuck_disks.h"
#include "sim/application/transfers.h"
#include "sim/budgets/corrections.h"
#include "sim/budgets/forwarding.h"
#include "sim/budgets/homes.h"
#include "sim/budgets/long_outage.h"
#include "sim/budgets/period_ends.h"
#include "sim/budgets/resends.h"
#include "sim/budgets/subscriptions.h"
#include "sim/exact/exact.h"
#include "sim/limits/limits.h"
#include "sim/meters/losing.h"
#include "sim/meters/metering.h"
#include "sim/meters/rebuilding.h"
#include "sim/meters/renaming.h"
#include "sim/operator/operator.h"
#include "sim/options.h"
#include "sim/run.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/scenarios/scenarios.h"
#include "sim/strict/strict.h"
#include "sim/types/types.h"
#include "sim/world/steps.h"

#include "base/err.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define REPEAT_EVERY 50u   /* one seed in this many runs twice */
#define SCENARIO_EVERY 25u /* one seed in this many also runs the next scenario */
#define EXCUSED_PERCENT_MAX 1u
#define TABLE_COMPLETE_AT 200u /* from this many runs on, every row of the table must occur */

struct sim_job {
    uint64_t seed;             /* currently running; 0: none */
    const char *scenario;      /* currently running; NULL: a random run */
    struct tally tally, again; /* again: of the repeat that checks determinism */
};

static struct sim_job *sim_jobs; /* in shared memory, one per process */
static double cpu_before;        /* of children from before the exec */

static double seconds_now(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static double cpu_seconds(int who)
{
    struct rusage u;
    getrusage(who, &u);
    return (double)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) + (double)(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1e6;
}

/* --- one process --- */

static bool adds_exact_run(const struct sim_arguments *a, uint64_t seed)
{
    return exact_has_seed(seed) && a->nodes + a->length_s + a->with_count == 0;
}

static void run_with_ledger(uint64_t seed, struct tally *tally)
{
    static void (*const in_turn[])(
        uint64_t, struct tally *) = { scenario_ledger_with_forwarding, scenario_ledger_with_subscriptions,
                                      scenario_ledger_in_long_outage, scenario_ledger_with_resends };
    scenario_ledger(seed, tally);
    scenario_ledger_with_minority(seed, tally);
    in_turn[seed / 16 % (sizeof in_turn / sizeof *in_turn)](seed, tally);
}

/* Runs the seed as a scenario, or as a random run if that is NULL. Returns the trace hash. */
static uint64_t run_once(const struct sim_arguments *a, uint64_t seed, const struct scenario *scenario,
                         struct tally *tally)
{
    tally->trace = 0;
    if (a->steps == 0) steps_set_limit(STEPS_LIMIT_DEFAULT);
    if (scenario) {
        scenario->run(seed, tally);
        return tally->trace;
    }
    if (adds_exact_run(a, seed)) scenario_exact(seed, tally);
    if (adds_exact_run(a, seed) && seed % 32 == 2) scenario_exact_with_bursts(seed, tally);
    if (metering_has_seed(seed) && a->nodes + a->length_s + a->with_count == 0) scenario_metering(seed, tally);
    if (losing_has_seed(seed) && a->nodes + a->length_s + a->with_count == 0) scenario_losing(seed, tally);
    if (renaming_has_seed(seed) && a->nodes + a->length_s + a->with_count == 0) scenario_renaming(seed, tally);
    if (rebuilding_has_seed(seed) && a->nodes + a->length_s + a->with_count == 0) scenario_rebuilding(seed, tally);
    run_seed(&(struct run_options){ .seed = seed, .nodes = a->nodes, .length_s = a->length_s, .tally = tally });
    if (a->nodes + a->length_s + a->with_count > 0) return tally->trace;
    if (application_has_seed(seed)) application_run(seed, WORKLOADS_ALL, tally);
    if (application_has_typed_seed(seed)) application_run(seed, WORKLOADS_ALL | WORKLOADS_TYPED, tally);
    if (bad_link_has_seed(seed)) bad_link_run(seed, tally);
    if (bad_link_has_seed(seed)) bad_link_run_applications(seed, tally);
    if (crash_loop_has_seed(seed)) crash_loop_run(seed, tally);
    if (crash_loop_has_seed(seed)) scenario_applications_in_a_crash_loop(seed, tally);
    if (stalled_disk_has_seed(seed)) stalled_disk_run(seed, tally);
    if (stalled_disk_has_seed(seed)) scenario_applications_with_a_stalled_disk(seed, tally);
    if (types_has_seed(seed)) types_run(seed, ROUNDS_OF_ANY_KIND, tally);
    if (types_has_stores_seed(seed)) types_run(seed, ROUNDS_WITH_STORES, tally);
    if (strict_has_seed(seed)) scenario_strict_safety(seed, tally);
    if (strict_has_seed(seed)) scenario_strict_in_churn(seed, tally);
    if (strict_has_seed(seed)) scenario_strict_availability(seed, tally);
    if (strict_has_seed(seed)) scenario_strict_with_changing_machines(seed, tally);
    if (budgets_have_seed(seed)) scenario_budgets(seed, tally);
    if (budgets_have_seed(seed)) scenario_budgets_with_minority(seed, tally);
    if (budgets_have_seed(seed)) scenario_period_ends(seed, tally);
    if (budgets_have_seed(seed)) scenario_budget_availability(seed, tally);
    if (budgets_have_seed(seed)) scenario_forwarding_faults(seed, tally);
    if (subscriptions_have_seed(seed)) scenario_subscriptions(seed, tally);
    if (subscriptions_have_seed(seed)) scenario_corrections(seed, tally);
    if (subscriptions_have_seed(seed)) scenario_subscriptions_in_two_regions(seed, tally);
    if (long_outage_has_seed(seed)) scenario_long_outage(seed, tally);
    if (homes_have_seed(seed)) scenario_budget_homes(seed, tally);
    if (listings_have_seed(seed)) scenario_listings(seed, tally);
    if (resends_have_seed(seed)) scenario_resends_in_one_region(seed, tally);
    if (resends_have_seed(seed)) scenario_resends_in_two_regions(seed, tally);
    if (resends_have_seed(seed)) scenario_resends_of_forgotten_members(seed, tally);
    if (resends_have_seed(seed)) scenario_resends_during_catch_up(seed, tally);
    if (transfers_has_seed(seed)) scenario_transfers(seed, tally);
    if (stuck_disks_have_seed(seed)) scenario_stuck_disks(seed, tally);
    if (boards_has_seed(seed)) scenario_boards(seed, tally);
    if (renames_have_seed(seed)) scenario_renames(seed, tally);
    if (limits_have_seed(seed)) scenario_limits(seed, tally);
    if (operator_has_seed(seed)) scenario_operator(seed, tally);
    if (ledger_has_seed(seed)) run_with_ledger(seed, tally);
    return tally->trace;
}

static void run_and_repeat(const struct sim_arguments *a, struct sim_job *p, const struct scenario *scenario)
{
    const uint64_t excused = p->tally.excused, trace = run_once(a, p->seed, scenario, &p->tally);
    if (p->tally.excused > excused) fprintf(stderr, "seed %" PRIu64 " was excused by an alarm\n", p->seed);
    if (a->trace || (a->count == 1 && a->minutes == 0))
        printf("seed %" PRIu64 " trace %016" PRIx64 "\n", p->seed, trace);
    if (p->seed % REPEAT_EVERY != 0) return;
    p->again.last.count = 0;
    if (run_once(a, p->seed, scenario, &p->again) != trace) {
        fprintf(stderr, "sim: seed %" PRIu64 " does not repeat itself\n", p->seed);
        abort();
    }
    p->tally.checks[CHECK_REPEATED]++;
    p->again.last.count = 0;
}

static void run_scenario(const struct sim_arguments *a, struct sim_job *p, uint32_t index)
{
    const struct scenario *scenario = scenario_at(index);
    p->scenario = scenario->name;
    if (a->scenario)
        run_and_repeat(a, p, scenario);
    else
        run_once(a, p->seed, scenario, &p->tally);
    p->tally.scenarios[index]++;
    p->scenario = NULL;
}

static bool is_picked(const struct sim_arguments *a, uint64_t seed)
{
    return (!a->small || run_is_small(seed)) && (!a->ttls || run_has_ttls(seed, a->nodes));
}

/* Each process takes every nth scenario, and runs it with all seeds, or for its share of the time. */
static void run_all_scenarios(const struct sim_arguments *a, uint32_t job)
{
    struct sim_job *p = &sim_jobs[job];
    for (uint32_t i = job; i < scenarios_count(); i += a->jobs) {
        const double until = seconds_now() + a->minutes * 60.0 * a->jobs / scenarios_count();
        for (uint64_t k = 0; k < a->count || seconds_now() < until; k++) {
            p->seed = a->first + k;
            run_scenario(a, p, i);
        }
    }
}

static void run_seeds(const struct sim_arguments *a, uint32_t job)
{
    struct sim_job *p = &sim_jobs[job];
    uint32_t only = 0;
    const bool is_one = a->scenario && scenario_find(a->scenario, &only);
    double until = seconds_now() + a->minutes * 60.0;
    for (uint64_t i = job; a->minutes > 0 ? seconds_now() < until : i < a->count; i += a->jobs) {
        p->seed = a->first + i;
        if (is_one) {
            run_scenario(a, p, only);
            continue;
        }
        if (is_picked(a, p->seed)) run_and_repeat(a, p, NULL);
        if (!a->no_scenarios && p->seed % SCENARIO_EVERY == 0)
            run_scenario(a, p, (uint32_t)(p->seed / SCENARIO_EVERY % scenarios_count()));
    }
    p->seed = a->first;
    const bool does_all = !is_one && !a->no_scenarios && (a->count >= TABLE_COMPLETE_AT || a->minutes > 0);
    for (uint32_t i = job; does_all && i < scenarios_count(); i += a->jobs) run_scenario(a, p, i);
}

static void work(const struct sim_arguments *a, uint32_t job)
{
    sim_jobs[job].tally.prints_trace = a->trace;
    if (a->steps > 0) steps_set_limit(a->steps);
    (a->all_scenarios ? run_all_scenarios : run_seeds)(a, job);
    sim_jobs[job].seed = 0;
    exit(0); /* exit(), so that the output is flushed, and a profiling build writes its counts */
}

/* --- the parent --- */

static uint32_t job_of(const pid_t *children, uint32_t jobs, pid_t pid)
{
    for (uint32_t i = 0; i < jobs; i++) {
        if (children[i] == pid) return i;
    }
    return jobs;
}

static void print_repeat_command(const struct sim_arguments *a, uint32_t job)
{
    bool was_again = sim_jobs[job].again.last.count > 0;
    trace_ring_print(was_again ? &sim_jobs[job].again.last : &sim_jobs[job].tally.last);
    fprintf(stderr, "FAILED; repeat with: ./dev sim --seed %" PRIu64, sim_jobs[job].seed);
    if (a->nodes) fprintf(stderr, " --nodes %u", a->nodes);
    if (a->length_s) fprintf(stderr, " --length %u", a->length_s);
    if (sim_jobs[job].scenario) fprintf(stderr, " --scenario %s", sim_jobs[job].scenario);
    for (uint32_t i = 0; i < a->with_count; i++) fprintf(stderr, " --%s %s", a->with[i].option, a->with[i].fault);
    fputc('\n', stderr);
}

static bool wait_for_jobs(const struct sim_arguments *a, pid_t *children)
{
    bool good = true;
    for (uint32_t left = a->jobs; left > 0;) {
        int status;
        pid_t pid = wait(&status);
        REQUIRE(pid > 0);
        uint32_t job = job_of(children, a->jobs, pid);
        if (job == a->jobs) continue; /* a child from before the exec */
        left--;
        children[job] = 0;
        if (WIFEXITED(status) && WEXITSTATUS(status) == 0) continue;
        if (good && WIFSIGNALED(status) && WTERMSIG(status) != SIGABRT)
            fprintf(stderr, "sim: no check failed, but a process died of a signal: %s\n", strsignal(WTERMSIG(status)));
        if (good) print_repeat_command(a, job);
        good = false;
        for (uint32_t i = 0; i < a->jobs; i++) {
            if (children[i] > 0) kill(children[i], SIGKILL);
        }
    }
    return good;
}

static bool run_all(const struct sim_arguments *a, struct tally *total)
{
    size_t bytes = a->jobs * sizeof *sim_jobs;
    sim_jobs = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pid_t children[JOBS_MAX] = { 0 };
    REQUIRE(sim_jobs != MAP_FAILED);
    REQUIRE(signal(SIGCHLD, SIG_DFL) != SIG_ERR); /* if ignored, wait() returns no exit status */
    fflush(stdout);
    for (uint32_t i = 0; i < a->jobs; i++) {
        children[i] = fork();
        REQUIRE(children[i] >= 0);
        if (children[i] == 0) work(a, i);
    }
    bool good = wait_for_jobs(a, children);
    for (uint32_t i = 0; i < a->jobs; i++) tally_add(total, &sim_jobs[i].tally);
    return good;
}

static void write_summary(FILE *to, const struct sim_arguments *a, const struct tally *t, bool good)
{
    uint64_t scenarios = 0;
    for (uint32_t i = 0; i < scenarios_count(); i++) scenarios += t->scenarios[i];
    fprintf(to,
            "%s: %" PRIu64 " %s from %" PRIu64 ", %" PRIu64 " simulated node-seconds, %.0f CPU seconds, %" PRIu64
            " steps, %" PRIu64 " increments, %" PRIu64 " other commands, %" PRIu64
            " runs excused by an alarm, slowest convergence %.1f s%s\n",
            a->commit, a->scenario ? scenarios : t->runs, a->scenario ? "scenario runs" : "seeds", a->first,
            t->node_ms / 1000, cpu_seconds(RUSAGE_CHILDREN) - cpu_before, t->events, t->increments, t->commands,
            t->excused, (double)t->converged_ms_max / 1000, good ? "" : "; FAILED");
}

static void print_speed(const struct sim_arguments *a, enum speed_kind kind, const char *label)
{
    struct tally tally = { .prints_trace = a->trace };
    const double before = cpu_seconds(RUSAGE_SELF);
    run_speed(a->first, a->length_s ? a->length_s : 100, kind, &tally);
    const double cpu = cpu_seconds(RUSAGE_SELF) - before, seconds = (double)tally.node_ms / 1000;
    printf("%s: %.0f simulated node-seconds in %.2f CPU seconds: %.0f a second; %.0f steps, %.0f increments each\n",
           label, seconds, cpu, seconds / cpu, (double)tally.events / seconds, (double)tally.increments / seconds);
}

static int speed(const struct sim_arguments *a)
{
    print_speed(a, SPEED_CHECKED, "all checks");
    print_speed(a, SPEED_WITH_WAITS, "the same, and every 16th client waits for peers");
    print_speed(a, SPEED_UNCHECKED, "no checks");
    return 0;
}

static int list(void)
{
    for (uint32_t i = 0; i < scenarios_count(); i++) {
        const struct scenario *s = scenario_at(i);
        printf("%-8s %s\n", s->name, s->text);
    }
    return 0;
}

static uint64_t fresh_seed(void)
{
    uint64_t seed;
    REQUIRE(getrandom(&seed, sizeof seed, 0) == sizeof seed);
    return seed % 1000000000 + 1000000;
}

/* Prints the coverage table. Returns false if a row never occurred, or if too many runs were excused. */
static bool has_full_coverage(const struct tally *total)
{
    const uint32_t missing = tally_print(total);
    const bool too_many_excused = total->excused * 100 > total->runs * EXCUSED_PERCENT_MAX;
    fflush(stdout);
    if (missing > 0) fprintf(stderr, "FAILED: %u rows of the table never occurred\n", missing);
    if (too_many_excused) fprintf(stderr, "FAILED: %" PRIu64 " runs were excused by an alarm\n", total->excused);
    return missing == 0 && !too_many_excused;
}

/* Only a long enough range must have full coverage. */
static bool is_complete(const struct sim_arguments *a, const struct tally *total)
{
    /* A fault that is in every run can keep others from occurring. */
    const bool is_narrowed = a->nodes || a->length_s || a->with_count || a->no_scenarios || a->small || a->ttls;
    if (a->scenario) return true;
    if (total->runs == 0) {
        fputs("FAILED: no seed ran\n", stderr);
        return false;
    }
    if (!is_narrowed && total->runs >= TABLE_COMPLETE_AT) return has_full_coverage(total);
    if (total->runs > 1 && !a->write_tally) tally_print(total);
    return true;
}

/* The file holds the struct itself, so only the same program can read it. */
static bool write_tally(const char *path, const struct tally *total)
{
    FILE *file = fopen(path, "wb");
    const bool is_written = file && fwrite(total, sizeof *total, 1, file) == 1;
    if (file && fclose(file) == 0 && is_written) return true;
    perror(path);
    return false;
}

static bool check_tallies(const char *path)
{
    FILE *file = fopen(path, "rb");
    if (!file) {
        perror(path);
        return false;
    }
    struct tally total = { 0 }, one;
    size_t bytes;
    while ((bytes = fread(&one, 1, sizeof one, file)) == sizeof one) tally_add(&total, &one);
    const bool is_whole = bytes == 0 && !ferror(file);
    if (fclose(file) == 0 && is_whole) return has_full_coverage(&total);
    fprintf(stderr, "sim: cannot read whole tallies from %s\n", path);
    return false;
}

static bool append_to_log(const struct sim_arguments *a, const struct tally *total, bool good)
{
    FILE *log = fopen(a->log, "a");
    if (log) write_summary(log, a, total, good);
    if (log && fclose(log) == 0) return true;
    perror(a->log);
    return false;
}

int main(int argc, char **argv)
{
    struct sim_arguments a;
    if (!arguments_read(&a, argc, argv)) return 2;
    if (a.list) return list();
    if (a.check_tallies) return check_tallies(a.check_tallies) ? 0 : 1;
    cpu_before = cpu_seconds(RUSAGE_CHILDREN);
    if (a.first == 0) a.first = fresh_seed();
    printf("seeds %" PRIu64 "..", a.first);
    if (a.minutes > 0)
        printf(" for %.1f minutes", a.minutes);
    else
        printf("%" PRIu64, a.first + a.count - 1);
    printf(", commit %s\n", a.commit);
    fflush(stdout);
    if (a.speed) return speed(&a);
    struct tally total = { 0 };
    const bool good = run_all(&a, &total) && is_complete(&a, &total);
    write_summary(stdout, &a, &total, good);
    const bool is_logged = !a.log || append_to_log(&a, &total, good);
    const bool is_written = !a.write_tally || write_tally(a.write_tally, &total);
    return good && is_logged && is_written ? 0 : 1;
}
