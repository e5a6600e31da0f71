/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/vanished.h"

#include "base/alloc.h"
#include "cli/ask.h"
#include "cli/ledger/closing.h"
#include "cli/ledger/driver.h"
#include "cli/ledger/stored_text.h"
#include "os/clock.h"
#include "os/entropy.h"

#include <xxhash.h>

#define FILTER_WORDS (UINT64_C(1) << 21) /* 16 MiB */
#define BITS_PER_BUDGET 8
#define TURN_MS_MAX 2000

bool vanished_restart(struct vanished *v)
{
    uint64_t *filter = mem_alloc_zero(FILTER_WORDS, sizeof *filter);
    if (!filter) return false;
    vanished_release(v);
    *v = (struct vanished){ .filter = filter, .seed = entropy_u64() };
    return true;
}

void vanished_release(struct vanished *v)
{
    mem_free(v->filter);
    json_decref(v->position);
}

/* All bits of a budget are in one word, so a small cluster touches few pages of the filter. */
static uint64_t *locate(const struct vanished *v, const json_t *budget, uint64_t *ret_bits)
{
    const char *name = export_row_text(budget, EXPORT_BUDGET);
    const XXH128_hash_t hash =
        XXH3_128bits_withSeed(name, strlen(name), v->seed + (uint64_t)export_row_integer(budget, EXPORT_DB));
    *ret_bits = 0;
    for (int i = 0; i < BITS_PER_BUDGET; i++) *ret_bits |= UINT64_C(1) << (hash.high64 >> 6 * i & 63);
    return &v->filter[hash.low64 % FILTER_WORDS];
}

void vanished_note_listed(struct vanished *v, const json_t *budgets)
{
    for (size_t i = 0; i < json_array_size(budgets); i++) {
        uint64_t bits, *word = locate(v, json_array_get(budgets, i), &bits);
        *word |= bits;
    }
}

/* NULL without memory. */
static json_t *select_unlisted(const struct vanished *v, const json_t *budgets)
{
    json_t *unlisted = json_array();
    for (size_t i = 0; unlisted && i < json_array_size(budgets); i++) {
        json_t *budget = json_array_get(budgets, i);
        uint64_t bits;
        const uint64_t *word = locate(v, budget, &bits);
        if ((*word & bits) == bits || json_array_append(unlisted, budget) == 0) continue;
        json_decref(unlisted);
        unlisted = NULL;
    }
    return unlisted;
}

/* A row that a deletion can follow. */
struct position {
    const char *chain; /* NULL: there is none */
    int64_t seq;
    const char *balance;
};

static json_t *deletion_after(const json_t *budget, struct position last, int64_t at_ms, int64_t since_ms)
{
    char since[INT128_TEXT_BYTES];
    const bool has_parent = last.chain && strcmp(last.chain, PROVISIONAL_CHAIN) != 0;
    const json_int_t seq = last.seq + (last.seq < INT64_MAX);
    const char *balance = last.balance ? last.balance : "0";
    const char *sign = balance[0] == '-' || strcmp(balance, "0") == 0 ? "" : "-";
    return json_pack("[O,O,s,I,s,s,n,n,n,n,s+,s,s,o,s?,o]", json_array_get(budget, EXPORT_BUDGET),
                     json_array_get(budget, EXPORT_DB), PROVISIONAL_CHAIN, seq, database_time(at_ms).text, "delete",
                     sign, balance + (balance[0] == '-'), "0", "0",
                     last.chain ? json_null() : json_pack("{s:s}", "since", int128_text(since_ms, since)),
                     has_parent ? last.chain : NULL, has_parent ? json_integer(last.seq) : json_null());
}

static int64_t integer_of(const json_t *item, const char *name)
{
    return json_integer_value(json_object_get(item, name));
}

static bool is_absent(const json_t *item)
{
    return json_is_true(json_object_get(item, "absent"));
}

/* An item of GET /v1/ledger/due: one that has the budget after all, or else that with the latest row in any source.
 * NULL after a failure. */
static json_t *ask_for_latest(struct vanished_check *c, const json_t *budget)
{
    struct buffer name = { 0 }, path = { 0 };
    json_t *latest = NULL;
    stored_text_decode(bytes_of_text(export_row_text(budget, EXPORT_BUDGET)), &name);
    buffer_printf(&path, "/v1/ledger/due?consistency=strict&db=%d&budget=", (int)export_row_integer(budget, EXPORT_DB));
    client_escape(&path, buffer_view(&name));
    const char *text = name.failed ? NULL : ask_path(&path);
    for (struct source *s = c->sources->first; text && s && !c->failed && (!latest || is_absent(latest)); s = s->next) {
        c->request = (struct request){ .path = text };
        json_t *response = source_request(s, s->survey.address, c->caller, &c->request);
        json_t *item = json_array_get(json_object_get(response, "budgets"), 0);
        if (response && !item) request_fail_unexpected(&c->request, &source_address_at(s, s->survey.address)->endpoint);
        if (!item) c->failed = s;
        if (!is_absent(item) || !latest || integer_of(item, "at_ms") > integer_of(latest, "at_ms")) {
            json_decref(latest);
            latest = json_incref(item);
        }
        json_decref(response);
    }
    c->request.path = NULL;
    buffer_release(&name);
    buffer_release(&path);
    return latest;
}

/* Only a node that has checkpoints can be asked for one name. */
static bool can_ask(const struct sources *sources)
{
    const struct source *s = sources->first;
    while (s && s->drain.checkpoint > 0) s = s->next;
    return !s;
}

static int64_t latest_since_ms(const struct sources *sources, int64_t since_ms)
{
    for (const struct source *s = sources->first; s; s = s->next) {
        if (s->drain.since_ms > since_ms) since_ms = s->drain.since_ms;
    }
    return since_ms;
}

static bool names_row(struct position known, const json_t *row, enum export_column chain, enum export_column seq)
{
    return strcmp(known.chain ? known.chain : "", export_row_text(row, chain)) == 0 &&
           known.seq == export_row_integer(row, seq);
}

struct deletions {
    int64_t at_ms, since_ms;
    json_t *ended, *added;
};

static bool plan_deletion(struct vanished_check *c, const struct deletions *d, const json_t *latest,
                          const json_t *provisional)
{
    const json_t *first = json_array_get(provisional, 0);
    const json_t *last = first ? json_array_get(provisional, json_array_size(provisional) - 1) : latest;
    if (!last || strcmp(export_row_text(last, EXPORT_TYPE), "delete") == 0 || export_row_ms(last) >= c->survey_ms)
        return true;
    json_t *item = can_ask(c->sources) ? ask_for_latest(c, last)
                                       : json_pack("{s:b,s:I}", "absent", true, "at_ms", (json_int_t)INT64_MAX);
    if (!item) return c->failed ? false : driver_fail(c->database, "%s", err_text(ERR_NOMEM));
    const struct position known = { ask_text(item, "chain"), integer_of(item, "seq"), ask_text(item, "balance") };
    const struct position stored = { export_row_text(last, EXPORT_CHAIN), export_row_integer(last, EXPORT_SEQ),
                                     export_row_text(last, EXPORT_BALANCE) };
    const bool forks = export_row_ms(latest) >= d->since_ms && integer_of(item, "at_ms") < export_row_ms(latest) &&
                       !(first ? names_row(known, first, EXPORT_PARENT_CHAIN, EXPORT_PARENT_SEQ)
                               : names_row(known, latest, EXPORT_CHAIN, EXPORT_SEQ));
    const bool is_planned =
        !is_absent(item) ||
        ((!forks || json_array_append(d->ended, (json_t *)last) == 0) &&
         json_array_append_new(d->added, deletion_after(last, forks ? known : stored, d->at_ms, d->since_ms)) == 0);
    json_decref(item);
    return is_planned || driver_fail(c->database, "%s", err_text(ERR_NOMEM));
}

static bool have_same_name(const json_t *a, const json_t *b)
{
    return json_equal(json_array_get(a, EXPORT_BUDGET), json_array_get(b, EXPORT_BUDGET));
}

/* If that takes long, it stops after a name, and sets *last to it. */
static bool add_deletions(struct vanished_check *c, const json_t *budgets, const struct ledger_times *times,
                          json_t **last)
{
    const int64_t complete_ms = times->complete_ms;
    const struct deletions d = { c->survey_ms > complete_ms ? c->survey_ms : complete_ms,
                                 latest_since_ms(c->sources, times->cutover_ms), json_array(), json_array() };
    const uint64_t end_ms = clock_ms() + TURN_MS_MAX;
    json_t *latest = store_read_latest(c->database, budgets);
    json_t *provisional = latest ? store_read_provisional(c->database, budgets) : NULL;
    bool is_ok = provisional != NULL;
    for (size_t i = 0; is_ok && i < json_array_size(budgets); i++) {
        is_ok = plan_deletion(c, &d, json_array_get(json_array_get(latest, i), 0), json_array_get(provisional, i));
        if (clock_ms() < end_ms || have_same_name(json_array_get(budgets, i), json_array_get(budgets, i + 1))) continue;
        *last = json_array_get(budgets, i);
        break;
    }
    is_ok = is_ok && store_end_provisional(c->database, d.ended, complete_ms) &&
            store_add_rows(c->database, d.added, &(uint64_t){ 0 });
    json_decref(latest);
    json_decref(provisional);
    json_decref(d.ended);
    json_decref(d.added);
    return is_ok;
}

bool vanished_check_page(struct vanished *v, struct vanished_check *c)
{
    struct database *d = c->database;
    struct ledger_times times;
    if (!closing_begin_transaction(d, &times)) return false;
    json_t *budgets = store_list_budgets(d, export_row_text(v->position, EXPORT_BUDGET));
    if (!budgets) return false;
    json_t *unlisted = select_unlisted(v, budgets), *last = json_array_get(budgets, json_array_size(budgets) - 1);
    const bool is_ok = unlisted ? add_deletions(c, unlisted, &times, &last) && database_commit(d)
                                : driver_fail(d, "%s", err_text(ERR_NOMEM));
    if (is_ok) {
        json_decref(v->position);
        v->position = json_incref(last);
        v->is_done = !v->position;
    }
    if (c->failed && !database_run(d, "ROLLBACK")) c->failed = NULL;
    json_decref(unlisted);
    json_decref(budgets);
    return is_ok;
}
