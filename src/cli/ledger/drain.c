/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/drain.h"

#include "cli/ask.h"
#include "cli/ledger/closing.h"
#include "cli/ledger/intake.h"
#include "cli/ledger/losses.h"
#include "os/clock.h"

#include <stdio.h>
#include <stdlib.h>

#define PAGE_ROWS_MAX 4000u
#define PAGE_HALVINGS_MAX 9u
#define CLOCK_ERROR_MS INT64_C(3600000)
#define ACK_KEY_BYTES_MAX (128u << 10) /* even if all are escaped, the body stays below the node's limit */

bool ledger_page_read(const json_t *response, struct ledger_page *ret_page)
{
    const json_t *enabled = json_object_get(response, "enabled");
    *ret_page = (struct ledger_page){ .is_enabled = json_is_true(enabled),
                                      .consumer = ask_text(response, "consumer"),
                                      .checkpoint = -1,
                                      .oldest_ms = INT64_MAX,
                                      .rows = json_object_get(response, "rows") };
    return json_is_boolean(enabled) && ask_integer(response, "waiting", &ret_page->waiting) && ret_page->waiting >= 0 &&
           ask_integer(response, "time_ms", &ret_page->time_ms) && ret_page->time_ms > 0 &&
           (!json_object_get(response, "checkpoint") || ask_integer(response, "checkpoint", &ret_page->checkpoint)) &&
           (!json_object_get(response, "oldest_ms") || ask_integer(response, "oldest_ms", &ret_page->oldest_ms));
}

static bool fail_unexpected(const struct source *s, struct request *r)
{
    return request_fail_unexpected(r, &source_address_at(s, s->drain.address)->endpoint);
}

static json_t *fetch_page(const struct exporter *e, struct source *s, struct request *r, struct ledger_page *ret_page)
{
    json_t *response = source_request(s, s->drain.address, &e->options->caller, r);
    if (!response) return NULL;
    if (!ledger_page_read(response, ret_page)) {
        fail_unexpected(s, r);
        json_decref(response);
        return NULL;
    }
    s->drain.is_enabled = ret_page->is_enabled;
    s->drain.time_ms = ret_page->time_ms;
    s->drain.since_ms = json_integer_value(json_object_get(response, "since_ms"));
    if (s->drain.start_ms == 0) {
        s->drain.start_ms = ret_page->time_ms;
        s->drain.backlog = ret_page->waiting;
    }
    return response;
}

static enum claim claim_of(const struct exporter *e, const struct source *s, const struct ledger_page *page)
{
    if (!page->is_enabled && page->waiting == 0) return CLAIM_DISABLED;
    if (page->consumer && strcmp(page->consumer, e->consumer) == 0) return CLAIM_OWNED;
    return !page->consumer || s->drain.may_take_over ? CLAIM_FREE : CLAIM_FOREIGN;
}

/* --take-over applies once for each shard. Its other regions learn of it by replication. */
static void note_owned(struct exporter *e, struct source *s)
{
    s->drain.claim = CLAIM_OWNED;
    if (s->survey.retry.failures == 0) s->survey.address = s->drain.address;
    for (struct source *other = e->sources.first; other; other = other->next) {
        if (strcmp(other->shard, s->shard) != 0) continue;
        other->drain.may_take_over = false;
        if (other->drain.claim == CLAIM_FREE) other->drain.claim = CLAIM_UNKNOWN;
    }
}

static bool read_claim(struct exporter *e, struct source *s, struct request *r, enum claim *ret_claim)
{
    struct ledger_page page;
    json_t *response = fetch_page(e, s, r, &page);
    if (response) *ret_claim = claim_of(e, s, &page);
    json_decref(response);
    return response != NULL;
}

/* A node that lags may not know yet that the ledger was enabled or taken over, so bad news needs a strict read. */
static bool inspect(struct exporter *e, struct source *s, struct request *r)
{
    enum claim claim;
    *r = (struct request){ "/v1/ledger?limit=0&consistency=local", .timeout_ms = PROBE_TIMEOUT_MS };
    if (!read_claim(e, s, r, &claim)) return false;
    if (claim == CLAIM_FOREIGN || (claim == CLAIM_DISABLED && s->drain.claim != CLAIM_DISABLED)) {
        *r = (struct request){ .path = "/v1/ledger?limit=0&consistency=strict" };
        if (!read_claim(e, s, r, &claim)) return false;
    }
    s->drain.claim = claim;
    if (claim == CLAIM_OWNED) note_owned(e, s);
    return true;
}

/* Takes the reference to `keys`. */
static bool send_ack(const struct exporter *e, const struct source *s, json_t *keys, struct request *r,
                     int64_t *acknowledged)
{
    const bool is_claim = s->drain.claim != CLAIM_OWNED;
    json_t *object = json_pack("{s:s,s:o,s:b,s:o*}", "consumer", e->consumer, "keys", keys, "replace",
                               is_claim && s->drain.may_take_over, "checkpoint",
                               !is_claim && s->drain.checkpoint > 0 ? json_integer(s->drain.checkpoint) : NULL);
    char *body = json_dumps(object, JSON_COMPACT);
    json_decref(object);
    *r = (struct request){ is_claim ? "/v1/ledger/ack?consistency=strict" : "/v1/ledger/ack?consistency=local",
                           .body = body };
    if (!body) snprintf(r->reason, sizeof r->reason, "%s", err_text(ERR_NOMEM));
    json_t *response = body ? source_request(s, s->drain.address, &e->options->caller, r) : NULL;
    free(body);
    r->body = NULL;
    int64_t count = 0;
    const bool is_ok = response && (ask_integer(response, "acknowledged", &count) || fail_unexpected(s, r));
    if (count > 0) *acknowledged += (int64_t)lesser((uint64_t)count, PAGE_ROWS_MAX);
    json_decref(response);
    return is_ok;
}

static bool acknowledge(const struct exporter *e, const struct source *s, const json_t *rows, size_t count,
                        struct request *r, int64_t *acknowledged)
{
    for (size_t at = 0; at < count;) {
        json_t *keys = json_array();
        for (size_t bytes = 0; at < count && bytes < ACK_KEY_BYTES_MAX; at++) {
            json_t *key = json_object_get(json_array_get(rows, at), "key");
            bytes += json_string_length(key);
            if (json_array_append(keys, key) == 0) continue;
            json_decref(keys);
            keys = NULL;
        }
        if (!send_ack(e, s, keys, r, acknowledged)) return false;
    }
    return true;
}

static int64_t written_ms_at(const json_t *rows, size_t index)
{
    return json_integer_value(json_object_get(json_array_get(rows, index), "written_ms"));
}

/* A page may end within the rows of one step. Those wait for the next page, because the first of them deletes the
 * provisional rows that all of them replace. */
static size_t count_whole_steps(const struct ledger_page *page)
{
    const size_t count = json_array_size(page->rows);
    size_t whole = count;
    if (count == (uint64_t)page->waiting) return count;
    while (whole > 0 && written_ms_at(page->rows, whole - 1) == written_ms_at(page->rows, count - 1)) whole--;
    return whole > 0 ? whole : count;
}

static json_t *convert_rows(const json_t *sources, size_t count)
{
    json_t *rows = json_array();
    for (size_t i = 0; rows && i < count; i++) {
        const json_t *source = json_array_get(sources, i);
        if (ask_text(source, "key") && json_array_append_new(rows, export_row_from_node(source)) == 0) continue;
        json_decref(rows);
        rows = NULL;
    }
    return rows;
}

/* Either this clock is behind, or an earlier one was ahead. Only the operator knows which. */
static bool check_clock(struct exporter *e, int64_t now_ms, struct ledger_times *times)
{
    const bool was_ahead = e->is_ahead;
    e->is_ahead = times->complete_ms - CLOCK_ERROR_MS > now_ms;
    if (e->is_ahead && e->options->flags.reopen) {
        e->is_ahead = false;
        return closing_reopen(e->database, now_ms - CLOCK_ERROR_MS) && state_read_times(e->database, times);
    }
    if (e->is_ahead && !was_ahead)
        output_error(
            e->out,
            "warning: %s is final until %s, so new rows get that time, but a node's clock says %s. Correct that "
            "clock. If it is right, and one was ahead before, run the export once with --reopen",
            database_name(e->database), database_time(times->complete_ms).text, database_time(now_ms).text);
    return true;
}

bool drain_begin(struct exporter *e, struct source *s, const struct ledger_page *page, struct ledger_times *ret_times)
{
    struct database *d = e->database;
    if (!closing_begin_transaction(d, ret_times) || !check_clock(e, page->time_ms, ret_times)) return false;
    struct checkpoint checkpoint = { s->shard, page->checkpoint, ret_times->complete_ms, .now_ms = page->time_ms };
    if (!losses_raise_checkpoint(d, &checkpoint)) return false;
    s->drain.checkpoint = page->checkpoint < 0 ? 0 : checkpoint.raised;
    if (checkpoint.found.to_ms > 0)
        output_error(e->out, "warning: %s lacks rows that were exported until %s; statements will show a break",
                     database_name(d), database_time(checkpoint.found.to_ms).text);
    return true;
}

static enum turn store_rows(struct exporter *e, struct source *s, const struct ledger_page *page, size_t count,
                            struct request *r)
{
    if (count == 0) return TURN_DONE;
    json_t *rows = convert_rows(page->rows, count);
    if (!rows) {
        fail_unexpected(s, r);
        return TURN_NODE_FAILED;
    }
    uint64_t added;
    struct ledger_times times;
    const bool is_stored = drain_begin(e, s, page, &times) &&
                           intake_store(e->database, rows, page->rows, &times, &added) && database_commit(e->database);
    json_decref(rows);
    if (is_stored) e->added_rows += added;
    return is_stored ? TURN_DONE : TURN_DATABASE_FAILED;
}

static enum turn export_page(struct exporter *e, struct source *s, const struct ledger_page *page, struct request *r,
                             uint64_t *ret_pause_ms)
{
    struct drain *drain = &s->drain;
    const size_t count = count_whole_steps(page);
    const bool is_last = count >= (uint64_t)page->waiting;
    int64_t acknowledged = 0;
    const enum turn turn = store_rows(e, s, page, count, r);
    if (turn != TURN_DONE) return turn;
    if (!acknowledge(e, s, page->rows, count, r, &acknowledged)) return TURN_NODE_FAILED;
    const bool is_awaited = !drain->is_caught_up || drain->wanted_ms != 0;
    if (is_awaited && acknowledged > 0) e->progress_ms = clock_ms();
    /* The count covers rows that a clock wrote while it was ahead. */
    drain->backlog -= (int64_t)count;
    drain->is_caught_up |= is_last || (page->oldest_ms > drain->start_ms && drain->backlog <= 0);
    if (is_last || page->oldest_ms > drain->wanted_ms) drain->wanted_ms = 0;
    /* Nothing is acknowledged if another exporter was faster, or a load balancer chose a node that lags. */
    *ret_pause_ms = is_last ? POLL_INTERVAL_MS : acknowledged > 0 ? 0 : REPLICATION_PAUSE_MS;
    return TURN_DONE;
}

/* A page may have been too large for the client or for the link, so each failure halves the next one. */
static enum turn export_next_page(struct exporter *e, struct source *s, struct request *r, uint64_t *ret_pause_ms)
{
    char path[64];
    struct ledger_page page;
    snprintf(path, sizeof path, "/v1/ledger?limit=%u&consistency=local", PAGE_ROWS_MAX >> s->drain.page_halvings);
    *r = (struct request){ .path = path };
    json_t *response = fetch_page(e, s, r, &page);
    r->path = NULL;
    if (!response) {
        s->drain.page_halvings += s->drain.page_halvings < PAGE_HALVINGS_MAX;
        return TURN_NODE_FAILED;
    }
    if (s->drain.page_halvings > 0 && json_dumpb(response, NULL, 0, JSON_COMPACT) < (1u << 20))
        s->drain.page_halvings--;
    enum turn turn = TURN_DONE;
    if (claim_of(e, s, &page) == CLAIM_OWNED)
        turn = export_page(e, s, &page, r, ret_pause_ms);
    else {
        s->drain.claim = CLAIM_UNKNOWN;
        *ret_pause_ms = REPLICATION_PAUSE_MS;
    }
    json_decref(response);
    return turn;
}

static enum turn take_claim(struct exporter *e, struct source *s, struct request *r)
{
    struct database *d = e->database;
    bool is_occupied;
    if (!database_begin(d) || !state_adopt_ledger(d, &e->sources, s, &is_occupied) || !database_commit(d))
        return TURN_DATABASE_FAILED;
    if (is_occupied) {
        s->drain.claim = CLAIM_OCCUPIED;
        return TURN_DONE;
    }
    if (!send_ack(e, s, json_array(), r, &(int64_t){ 0 })) return TURN_NODE_FAILED;
    note_owned(e, s);
    return TURN_DONE;
}

enum turn drain_take_turn(struct exporter *e, struct source *s, struct request *r, uint64_t *ret_pause_ms)
{
    *ret_pause_ms = 0;
    if (s->drain.claim == CLAIM_OWNED) return export_next_page(e, s, r, ret_pause_ms);
    if (s->drain.claim == CLAIM_FREE) return take_claim(e, s, r);
    if (!inspect(e, s, r)) return TURN_NODE_FAILED;
    if (s->drain.claim == CLAIM_DISABLED || s->drain.claim == CLAIM_FOREIGN) *ret_pause_ms = POLL_INTERVAL_MS;
    return TURN_DONE;
}
