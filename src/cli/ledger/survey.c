/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/survey.h"

#include "cli/ask.h"
#include "cli/ledger/closing.h"
#include "cli/ledger/drain.h"
#include "cli/ledger/provisional.h"
#include "os/clock.h"

#include <stdio.h>

#define HOUR_MS INT64_C(3600000)
#define CLOCK_MARGIN_MS 60000 /* another node of the region may be that far behind */
#define CURSOR_FAILURES_MAX 3

bool survey_is_runnable(const struct source *s)
{
    return s->drain.claim == CLAIM_OWNED && s->drain.is_enabled && s->drain.wanted_ms == 0 &&
           s->survey.phase != SURVEY_DONE;
}

bool survey_is_outdated(const struct source *s)
{
    const int64_t now_ms = s->drain.time_ms, start_ms = s->survey.start_ms;
    const bool is_later = (now_ms - CLOCK_MARGIN_MS) / HOUR_MS > (start_ms - CLOCK_MARGIN_MS) / HOUR_MS;
    return s->survey.phase == SURVEY_DONE && (is_later || now_ms < start_ms - HOUR_MS);
}

static void set_cursor(struct survey *survey, json_t *cursor)
{
    json_decref(survey->cursor);
    survey->cursor = json_incref(cursor);
    survey->pages = cursor ? survey->pages + 1 : 0;
}

void survey_restart(struct source *s)
{
    set_cursor(&s->survey, NULL);
    s->survey = (struct survey){ .retry = s->survey.retry, .address = s->survey.address };
}

void survey_rewind(struct source *s)
{
    if (s->survey.phase != SURVEY_PAGES && s->survey.phase != SURVEY_DRAIN_AFTER) return;
    set_cursor(&s->survey, NULL);
    s->survey.db = 0;
    s->survey.phase = SURVEY_PAGES;
}

static enum turn fail_unexpected(const struct source *s, struct request *r)
{
    request_fail_unexpected(r, &source_address_at(s, s->survey.address)->endpoint);
    return TURN_NODE_FAILED;
}

static enum turn finish(struct exporter *e, struct source *s, const struct ledger_page *page)
{
    struct database *d = e->database;
    struct ledger_times times;
    if (!drain_begin(e, s, page, &times) || !state_write_sources(d, &e->sources) ||
        !state_advance(d, s, s->survey.start_ms - CLOCK_MARGIN_MS) || !database_commit(d))
        return TURN_DATABASE_FAILED;
    e->needs_closing = true;
    s->survey.phase = SURVEY_DONE;
    e->progress_ms = clock_ms();
    return TURN_DONE;
}

static enum turn await_rows(struct exporter *e, struct source *s, const struct ledger_page *page)
{
    struct survey *survey = &s->survey;
    if (!page->is_enabled || !page->consumer || strcmp(page->consumer, e->consumer) != 0) {
        s->drain.claim = CLAIM_UNKNOWN; /* the missing rows may have gone to another database */
        survey_restart(s);
        return TURN_DONE;
    }
    if (survey->phase == SURVEY_START) {
        survey->start_ms = survey->end_ms = page->time_ms;
        survey->phase = SURVEY_DRAIN_BEFORE;
    }
    if (page->oldest_ms <= survey->end_ms) {
        s->drain.wanted_ms = survey->end_ms;
        s->drain.retry.due_ms = lesser(s->drain.retry.due_ms, clock_ms() + REPLICATION_PAUSE_MS);
        return TURN_DONE;
    }
    if (survey->phase == SURVEY_DRAIN_AFTER) return finish(e, s, page);
    survey->phase = SURVEY_PAGES;
    return TURN_DONE;
}

static enum turn check_waiting_rows(struct exporter *e, struct source *s, struct request *r)
{
    struct ledger_page page;
    *r = (struct request){ .path = "/v1/ledger?limit=0&consistency=strict" };
    json_t *response = source_request(s, s->survey.address, &e->options->caller, r);
    if (!response) return TURN_NODE_FAILED;
    const enum turn turn = ledger_page_read(response, &page) ? await_rows(e, s, &page) : fail_unexpected(s, r);
    json_decref(response);
    return turn;
}

static json_t *fetch_page(const struct exporter *e, struct source *s, struct request *r)
{
    struct buffer path = { 0 };
    buffer_printf(&path, "/v1/ledger/due?db=%u&consistency=strict", s->survey.db);
    ask_parameter(&path, "cursor", json_string_value(s->survey.cursor));
    *r = (struct request){ .path = ask_path(&path) };
    if (!r->path) snprintf(r->reason, sizeof r->reason, "%s", err_text(ERR_NOMEM));
    json_t *response = r->path ? source_request(s, s->survey.address, &e->options->caller, r) : NULL;
    buffer_release(&path);
    r->path = NULL;
    /* A cursor dies with the node that served the first page. */
    if (!response && (r->status == 400 || s->survey.retry.failures + 1 >= CURSOR_FAILURES_MAX))
        set_cursor(&s->survey, NULL);
    return response;
}

static bool has_other_regions(const struct sources *sources, const struct source *s)
{
    for (const struct source *other = sources->first; other; other = other->next) {
        if (other != s && strcmp(other->shard, s->shard) == 0) return true;
    }
    return false;
}

static void warn_of_damage(const struct exporter *e, const struct due_page *page)
{
    for (size_t i = 0; i < json_array_size(page->items); i++) {
        const char *error = ask_text(json_array_get(page->items, i), "error");
        if (error)
            output_error(e->out, "warning: the budget %s may lack renewals and expiries, since it cannot be read: %s",
                         export_row_text(json_array_get(page->budgets, i), EXPORT_BUDGET), error);
    }
}

/* Pages that are read again are no progress. */
static void advance(struct exporter *e, struct survey *survey, json_t *cursor, int64_t time_ms)
{
    set_cursor(survey, cursor);
    if (!cursor && ++survey->db == DATABASES) survey->phase = SURVEY_DRAIN_AFTER;
    if (survey->db > survey->furthest_db ||
        (survey->db == survey->furthest_db && survey->pages > survey->furthest_pages)) {
        survey->furthest_db = survey->db;
        survey->furthest_pages = survey->pages;
        e->progress_ms = clock_ms();
    }
    if (time_ms > survey->end_ms) survey->end_ms = time_ms;
}

static enum turn store_page(struct exporter *e, struct source *s, const json_t *response,
                            const struct ledger_times *times, struct request *r)
{
    json_t *cursor = json_object_get(response, "cursor");
    struct due_page page;
    struct due_context context = { s->survey.start_ms,
                                   s->drain.since_ms > times->cutover_ms ? s->drain.since_ms : times->cutover_ms,
                                   .complete_ms = times->complete_ms, .forgotten_ms = times->forgotten_ms,
                                   .has_other_regions = has_other_regions(&e->sources, s) };
    enum turn turn = TURN_DONE;
    if (!due_page_read(json_object_get(response, "budgets"), s->survey.db, &page) ||
        !ask_integer(response, "time_ms", &context.now_ms) || (cursor && !json_is_string(cursor)) ||
        json_equal(cursor, s->survey.cursor)) {
        turn = fail_unexpected(s, r);
    } else if (!provisional_apply(e->database, &page, context) || !database_commit(e->database)) {
        turn = TURN_DATABASE_FAILED;
    } else {
        warn_of_damage(e, &page);
        vanished_note_listed(&e->vanished, page.budgets);
        advance(e, &s->survey, cursor, context.now_ms);
    }
    due_page_release(&page);
    return turn;
}

/* The request lies inside the transaction, so no other exporter can store a row that is newer than the page. */
static enum turn survey_next_page(struct exporter *e, struct source *s, struct request *r)
{
    struct ledger_times times;
    if (!closing_begin_transaction(e->database, &times)) return TURN_DATABASE_FAILED;
    json_t *response = fetch_page(e, s, r);
    const enum turn turn = response ? store_page(e, s, response, &times, r) : TURN_NODE_FAILED;
    json_decref(response);
    return turn == TURN_NODE_FAILED && !database_run(e->database, "ROLLBACK") ? TURN_DATABASE_FAILED : turn;
}

enum turn survey_take_turn(struct exporter *e, struct source *s, struct request *r)
{
    return s->survey.phase == SURVEY_PAGES ? survey_next_page(e, s, r) : check_waiting_rows(e, s, r);
}
