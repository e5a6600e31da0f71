/* SPDX-License-Identifier: Apache-2.0 */
/* quipu ledger export: schedules the tasks of exporter.h, and decides when the run ends. */
#include "cli/ledger/actions.h"
#include "cli/ledger/closing.h"
#include "cli/ledger/drain.h"
#include "cli/ledger/survey.h"
#include "cli/ledger/topology.h"
#include "config/spelling.h"
#include "os/clock.h"

#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#define TIMEOUT_MS_DEFAULT 60000
#define TOPOLOGY_INTERVAL_MS 30000
#define DISABLED_WARNING_INTERVAL_MS 300000
#define SLEEP_MS_MAX 250
#define STOP_TIMEOUT_S 3
#define RUNNING (-1) /* in place of an exit status */

#define TASK_DATABASE "write to the database"
#define TASK_TOPOLOGY "list the cluster's members"
#define TASK_DRAIN "export the rows"
#define TASK_SURVEY "read the idle budgets"
#define TASK_VANISHED "check the budgets that are gone"

struct run {
    struct exporter exporter;
    const char *location;
    bool follows;
    int64_t timeout_ms;
    struct retry database_retry, topology_retry;
    bool is_state_current;        /* quipu_ledger_state lists the present sources */
    uint64_t disabled_warning_ms; /* when the next one is due */
    int status;
};

/* --- Signals. It is safe to exit at any point, so a stop does not wait long for a node or the database. --- */

static volatile sig_atomic_t is_stopping, stop_status;

static void on_stop(int number)
{
    if (is_stopping || number == SIGALRM) _exit(stop_status);
    is_stopping = true;
    alarm(STOP_TIMEOUT_S);
}

static void handle_signals(int status)
{
    static const int numbers[] = { SIGTERM, SIGINT, SIGALRM };
    const struct sigaction action = { .sa_handler = on_stop, .sa_flags = SA_RESTART };
    stop_status = status;
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) REQUIRE(sigaction(numbers[i], &action, NULL) == 0);
}

/* --- The database --- */

static void close_database(struct run *run)
{
    struct exporter *e = &run->exporter;
    retry_fail(&run->database_retry, e->out, 1, TASK_DATABASE, database_error(e->database));
    database_close(e->database);
    e->database = NULL;
    for (struct source *s = e->sources.first; s; s = s->next) survey_rewind(s);
}

/* The location may now lead to another database, whose claim must be checked and which --take-over did not mean. */
static void adopt_consumer(struct run *run, const char consumer[CONSUMER_BYTES])
{
    struct exporter *e = &run->exporter;
    if (strcmp(consumer, e->consumer) == 0) return;
    for (struct source *s = e->sources.first; s; s = s->next) {
        s->drain.claim = CLAIM_UNKNOWN;
        s->drain.may_take_over = false;
        survey_restart(s);
    }
    run->is_state_current = false;
    snprintf(e->consumer, sizeof e->consumer, "%s", consumer);
}

static void open_database(struct run *run)
{
    struct exporter *e = &run->exporter;
    char error[DATABASE_ERROR_BYTES], consumer[CONSUMER_BYTES];
    const struct database_attempt attempt = { run->database_retry.failures, run->follows ? NULL : &e->progress_ms,
                                              (uint64_t)run->timeout_ms };
    const enum err err = database_open_attempt(run->location, attempt, &e->database, error);
    if (err == ERR_INVALID && !e->consumer[0]) { /* a location that has worked may work again */
        run->status = output_usage_error(e->out, "%s", error);
    } else if (err != ERR_OK) {
        retry_fail(&run->database_retry, e->out, 1, TASK_DATABASE, error);
    } else if (!state_read_consumer(e->database, consumer)) {
        close_database(run);
    } else {
        if (run->follows && !e->consumer[0]) output_error(e->out, "exporting to %s", database_name(e->database));
        adopt_consumer(run, consumer);
    }
}

static void write_sources(struct run *run)
{
    struct exporter *e = &run->exporter;
    const struct source *owned = e->sources.first;
    while (owned && owned->drain.claim != CLAIM_OWNED) owned = owned->next;
    if (!owned || run->is_state_current) return;
    run->is_state_current =
        database_begin(e->database) && state_write_sources(e->database, &e->sources) && database_commit(e->database);
    e->needs_closing = true; /* a source may have left */
    if (!run->is_state_current) close_database(run);
}

/* --- Turns --- */

/* Without --follow, a refused login is not retried. */
static void note_failure(struct run *run, struct retry *retry, uint32_t choices, const char *task,
                         const struct request *r)
{
    if (run->follows || (r->status != 401 && r->status != 403)) {
        retry_fail(retry, run->exporter.out, choices, task, r->reason);
        return;
    }
    output_error(run->exporter.out, "cannot %s: %s; the export needs a writer with all keys", task, r->reason);
    run->status = EXIT_FAILED;
}

static void refresh_topology(struct run *run)
{
    struct exporter *e = &run->exporter;
    struct request r;
    if (topology_refresh(e->options, &e->sources, &r))
        retry_succeed(&run->topology_retry, e->out, TASK_TOPOLOGY, TOPOLOGY_INTERVAL_MS);
    else
        note_failure(run, &run->topology_retry, 1, TASK_TOPOLOGY, &r);
    run->is_state_current = false;
}

/* Without --follow, rows that arrive during the run are read only if the survey waits for them. */
static bool needs_drain(const struct run *run, const struct source *s)
{
    if (strcmp(s->region, REGION_UNKNOWN) == 0) return false;
    return run->follows || s->drain.claim != CLAIM_OWNED || !s->drain.is_caught_up || s->drain.wanted_ms != 0;
}

static void run_drain(struct run *run, struct source *s)
{
    struct exporter *e = &run->exporter;
    const struct source_task task = source_task(s, TASK_DRAIN);
    const bool was_owned = s->drain.claim == CLAIM_OWNED;
    struct request r;
    uint64_t pause_ms;
    const enum turn turn = drain_take_turn(e, s, &r, &pause_ms);
    if (turn == TURN_DATABASE_FAILED) {
        close_database(run);
    } else if (turn == TURN_NODE_FAILED) {
        s->drain.claim = CLAIM_UNKNOWN;
        s->drain.address++;
        note_failure(run, &s->drain.retry, source_addresses_count(s), task.text, &r);
    } else if (was_owned || pause_ms > 0) { /* a mere check of the claim does not end the backoff */
        retry_succeed(&s->drain.retry, e->out, task.text, pause_ms);
    }
}

static void run_survey(struct run *run, struct source *s)
{
    struct exporter *e = &run->exporter;
    const struct source_task task = source_task(s, TASK_SURVEY);
    struct request r;
    const uint64_t start_ms = clock_ms();
    const enum turn turn = survey_take_turn(e, s, &r);
    if (turn == TURN_DATABASE_FAILED) {
        close_database(run);
    } else if (turn == TURN_NODE_FAILED) {
        s->survey.address++;
        if (r.status == 0) s->drain.claim = CLAIM_UNKNOWN; /* its check finds a frozen node sooner than a page would */
        note_failure(run, &s->survey.retry, source_addresses_count(s), task.text, &r);
    } else {
        /* The pause lets other writers take the database's lock. */
        retry_succeed(&s->survey.retry, e->out, task.text, run->follows ? (clock_ms() - start_ms) / 4 : 0);
    }
}

/* The start of the earliest survey, or 0 unless all are done. */
static int64_t surveyed_since(const struct sources *sources)
{
    int64_t since_ms = 0;
    for (const struct source *s = sources->first; s; s = s->next) {
        if (s->survey.phase != SURVEY_DONE) return 0;
        if (since_ms == 0 || s->survey.start_ms < since_ms) since_ms = s->survey.start_ms;
    }
    return since_ms;
}

static bool needs_vanished_check(const struct exporter *e)
{
    return !e->vanished.is_done && surveyed_since(&e->sources) != 0;
}

static void check_vanished(struct run *run)
{
    struct exporter *e = &run->exporter;
    struct vanished_check check = { e->database, &e->sources, &e->options->caller,
                                    .survey_ms = surveyed_since(&e->sources) };
    if (vanished_check_page(&e->vanished, &check)) {
        e->progress_ms = clock_ms();
        retry_succeed(&e->vanished.retry, e->out, TASK_VANISHED, 0);
    } else if (check.failed) {
        check.failed->survey.address++;
        note_failure(run, &e->vanished.retry, source_addresses_count(check.failed), TASK_VANISHED, &check.request);
    } else {
        close_database(run);
    }
}

static void run_closing(struct run *run)
{
    struct exporter *e = &run->exporter;
    bool is_done;
    if (!closing_take_turn(e->database, &is_done)) close_database(run);
    if (e->database && !is_done) e->progress_ms = clock_ms();
    e->needs_closing = !is_done;
}

/* All surveys restart together, since a budget has vanished only if none lists it. One that fails delays no other. */
static void restart_surveys(struct run *run)
{
    struct exporter *e = &run->exporter;
    bool is_due = false, is_busy = needs_vanished_check(e) && e->vanished.retry.failures == 0;
    for (const struct source *s = e->sources.first; s; s = s->next) {
        is_due |= survey_is_outdated(s);
        is_busy |= s->survey.phase != SURVEY_DONE && s->drain.claim == CLAIM_OWNED && s->drain.is_enabled &&
                   s->drain.retry.failures == 0 && s->survey.retry.failures == 0;
    }
    if (!is_due || is_busy) return;
    if (!vanished_restart(&e->vanished)) {
        output_error(e->out, "%s", err_text(ERR_NOMEM));
        run->status = EXIT_FAILED;
    }
    for (struct source *s = e->sources.first; s; s = s->next) survey_restart(s);
    run->topology_retry.due_ms = 0;
}

static bool can_continue(const struct run *run)
{
    return run->status == RUNNING && !is_stopping && run->exporter.database;
}

static void take_turns(struct run *run)
{
    struct exporter *e = &run->exporter;
    const uint64_t progress_ms = e->progress_ms, added_rows = e->added_rows;
    if (!e->database && retry_is_due(&run->database_retry)) open_database(run);
    if (can_continue(run) && retry_is_due(&run->topology_retry)) refresh_topology(run);
    if (!e->sources.is_whole) return;
    if (can_continue(run)) write_sources(run);
    for (struct source *s = e->sources.first; s && can_continue(run); s = s->next) {
        if (needs_drain(run, s) && retry_is_due(&s->drain.retry)) run_drain(run, s);
    }
    for (struct source *s = e->sources.first; s && can_continue(run); s = s->next) {
        if (run->is_state_current && survey_is_runnable(s) && retry_is_due(&s->survey.retry)) run_survey(run, s);
    }
    if (can_continue(run) && needs_vanished_check(e) && retry_is_due(&e->vanished.retry)) check_vanished(run);
    if (can_continue(run) && e->needs_closing) run_closing(run);
    if (!can_continue(run)) return;
    /* A database that opens may still refuse writes, so only a write ends its backoff. */
    if (e->progress_ms != progress_ms || e->added_rows != added_rows)
        retry_succeed(&run->database_retry, e->out, TASK_DATABASE, 0);
    if (run->follows) restart_surveys(run);
}

static void sleep_until_due(const struct run *run)
{
    const struct exporter *e = &run->exporter;
    uint64_t due_ms = e->database ? run->topology_retry.due_ms : run->database_retry.due_ms;
    for (const struct source *s = e->sources.first; s && e->database && e->sources.is_whole; s = s->next) {
        if (needs_drain(run, s)) due_ms = lesser(due_ms, s->drain.retry.due_ms);
        if (survey_is_runnable(s)) due_ms = lesser(due_ms, s->survey.retry.due_ms);
    }
    if (e->database && e->sources.is_whole && needs_vanished_check(e))
        due_ms = lesser(due_ms, e->vanished.retry.due_ms);
    const uint64_t now_ms = clock_ms();
    if (due_ms <= now_ms || (e->database && e->sources.is_whole && e->needs_closing)) return;
    (void)poll(NULL, 0, (int)lesser(due_ms - now_ms, SLEEP_MS_MAX)); /* a signal may end it early */
}

/* --- The end of the run --- */

/* A region may not have learned of a take-over yet, so it does not count while another one says otherwise. */
static const struct source *find_foreign(const struct sources *sources)
{
    for (const struct source *s = sources->first; s; s = s->next) {
        bool is_foreign = s->drain.claim == CLAIM_FOREIGN;
        for (const struct source *other = sources->first; is_foreign && other; other = other->next)
            is_foreign = other->drain.claim != CLAIM_OWNED || strcmp(other->shard, s->shard) != 0;
        if (is_foreign) return s;
    }
    return NULL;
}

static bool is_disabled(const struct source *s)
{
    return s->drain.claim == CLAIM_DISABLED || (s->drain.claim == CLAIM_OWNED && !s->drain.is_enabled);
}

static bool is_finished(const struct source *s)
{
    if (s->drain.claim == CLAIM_DISABLED) return true;
    return s->drain.is_caught_up && (s->survey.phase == SURVEY_DONE || is_disabled(s));
}

/* Returns whether the ledger is off anywhere. */
static bool warn_of_disabled(const struct exporter *e)
{
    bool has_warned = false;
    for (const struct source *s = e->sources.first; s; s = s->next) {
        if (!is_disabled(s)) continue;
        output_error(e->out, "%s is not enabled, so steps write no rows; run quipu ledger enable",
                     source_task(s, "the ledger").text);
        has_warned = true;
    }
    return has_warned;
}

static void report_timeout(const struct run *run)
{
    const struct exporter *e = &run->exporter;
    const bool has_sources = e->database && e->sources.is_whole;
    if (!has_sources) output_error(e->out, "gave up trying to %s", e->database ? TASK_TOPOLOGY : TASK_DATABASE);
    if (has_sources && needs_vanished_check(e)) output_error(e->out, "gave up trying to " TASK_VANISHED);
    for (const struct source *s = e->sources.first; has_sources && s; s = s->next) {
        if (is_finished(s)) continue;
        output_error(e->out, "gave up trying to %s%s; no later period is final",
                     source_task(s, s->drain.is_caught_up ? TASK_SURVEY : TASK_DRAIN).text,
                     s->drain.claim == CLAIM_FOREIGN ? ", where the ledger still belongs to another database" : "");
    }
}

static void check_end(struct run *run)
{
    const struct exporter *e = &run->exporter;
    const struct source *foreign = e->database ? find_foreign(&e->sources) : NULL;
    bool is_done = e->database && e->sources.is_whole && !needs_vanished_check(e) && !e->needs_closing;
    bool is_occupied = false;
    for (const struct source *s = e->sources.first; s; s = s->next) {
        is_done &= is_finished(s);
        is_occupied |= e->database && s->drain.claim == CLAIM_OCCUPIED;
    }
    if (foreign) {
        run->status = output_usage_error(
            e->out,
            "%s is exported to another database than %s, or this one is a copy or was restored. Each row goes to only "
            "one. To send all further rows here, run the export once with --take-over",
            source_task(foreign, "the ledger").text, database_name(e->database));
    } else if (is_occupied) {
        run->status = output_usage_error(
            e->out,
            "%s has the rows of another cluster, or of a ledger that was discarded or enabled again after a restore. "
            "Use another database, or continue this one by running the export once with --take-over",
            database_name(e->database));
    } else if (run->follows) {
        if (clock_ms() >= run->disabled_warning_ms && warn_of_disabled(e))
            run->disabled_warning_ms = clock_ms() + DISABLED_WARNING_INTERVAL_MS;
        if (is_stopping) run->status = EXIT_OK;
    } else if (is_done) {
        run->status = warn_of_disabled(e) || e->is_ahead ? EXIT_FAILED : EXIT_OK;
    } else if (is_stopping) {
        output_error(e->out, "interrupted; run the export again to continue");
        run->status = EXIT_FAILED;
    } else if (clock_ms() - e->progress_ms >= (uint64_t)run->timeout_ms) {
        report_timeout(run);
        run->status = EXIT_FAILED;
    }
}

static void print_summary(struct run *run, struct output *out)
{
    const struct exporter *e = &run->exporter;
    struct ledger_times times;
    if (!state_read_times(e->database, &times)) {
        output_error(out, "%s", database_error(e->database));
        run->status = EXIT_FAILED;
        return;
    }
    const int64_t until_ms = closing_final_ms(&times);
    const struct database_time until = database_time(until_ms);
    if (out->json)
        output_json_new(out, json_pack("{s:I,s:s?}", "rows", (json_int_t)e->added_rows, "complete_until",
                                       until_ms > 0 ? until.text : NULL));
    else
        output_line(out, "exported %" PRIu64 " row%s to %s%s%s", e->added_rows, output_plural(e->added_rows),
                    database_name(e->database), until_ms > 0 ? "; complete until " : "",
                    until_ms > 0 ? until.text : "");
}

static bool read_timeout(const struct options *o, const struct output *out, int64_t *timeout_ms)
{
    const char *text = o->flags.timeout;
    if (text && o->flags.follow)
        return output_error(out, "--timeout does not apply with --follow, which never gives up");
    return !text || (spelling_duration(bytes_of_text(text), timeout_ms) == ERR_OK && *timeout_ms >= 1000) ||
           output_refuse(out, "--timeout", text, "a duration of at least 1s, such as 30s or 5m");
}

int ledger_export(const struct options *o, struct output *out, const struct ledger_operands *operands)
{
    struct run run = { .exporter = { .options = o, .out = out, .progress_ms = clock_ms() },
                       .location = operands->database,
                       .follows = o->flags.follow,
                       .timeout_ms = TIMEOUT_MS_DEFAULT,
                       .status = RUNNING };
    struct exporter *e = &run.exporter;
    if (!read_timeout(o, out, &run.timeout_ms)) return EXIT_USAGE;
    if (o->flags.reopen && run.follows) return output_usage_error(out, "--reopen is for one run, not for --follow");
    if (!vanished_restart(&e->vanished)) {
        output_error(out, "%s", err_text(ERR_NOMEM));
        return EXIT_FAILED;
    }
    handle_signals(run.follows ? EXIT_OK : EXIT_FAILED);
    while (run.status == RUNNING) {
        take_turns(&run);
        if (run.status == RUNNING) check_end(&run);
        if (run.status == RUNNING) sleep_until_due(&run);
    }
    if (e->database && !run.follows && (run.status == EXIT_OK || e->added_rows > 0)) print_summary(&run, out);
    database_close(e->database);
    vanished_release(&e->vanished);
    for (struct source *s = e->sources.first, *next; s; s = next) {
        next = s->next;
        source_free(s);
    }
    return run.status;
}
