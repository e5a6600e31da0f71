/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/vanished.h"

#include "base/alloc.h"
#include "cli/ledger/closing.h"
#include "cli/ledger/driver.h"
#include "os/entropy.h"

#include <xxhash.h>

#define FILTER_WORDS (UINT64_C(1) << 21) /* 16 MiB */
#define BITS_PER_BUDGET 8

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

static json_t *deletion_after(const json_t *last, const char *at)
{
    const char *balance = export_row_text(last, EXPORT_BALANCE), *chain = export_row_text(last, EXPORT_CHAIN);
    const bool is_first = strcmp(chain, PROVISIONAL_CHAIN) != 0;
    const json_int_t seq = export_row_integer(last, EXPORT_SEQ);
    const char *sign = balance[0] == '-' || strcmp(balance, "0") == 0 ? "" : "-";
    return json_pack("[O,O,s,I,s,s,n,n,n,n,s+,s,s,n,s?,o]", json_array_get(last, EXPORT_BUDGET),
                     json_array_get(last, EXPORT_DB), PROVISIONAL_CHAIN, seq + (seq < INT64_MAX), at, "delete", sign,
                     balance + (balance[0] == '-'), "0", "0", is_first ? chain : NULL,
                     is_first ? json_integer(seq) : json_null());
}

static bool add_deletions(struct database *d, const json_t *budgets, const char *at)
{
    json_t *latest = store_read_latest(d, budgets), *rows = json_array();
    json_t *provisional = latest ? store_read_provisional(d, budgets) : NULL;
    bool is_ok = provisional != NULL;
    for (size_t i = 0; is_ok && i < json_array_size(budgets); i++) {
        const json_t *own = json_array_get(provisional, i);
        if (json_array_size(own) == 0) own = json_array_get(latest, i);
        const json_t *last = json_array_get(own, json_array_size(own) - 1);
        if (!last || strcmp(export_row_text(last, EXPORT_TYPE), "delete") == 0 ||
            strcmp(export_row_text(last, EXPORT_AT), at) >= 0)
            continue;
        is_ok = json_array_append_new(rows, deletion_after(last, at)) == 0 || driver_fail(d, "%s", err_text(ERR_NOMEM));
    }
    is_ok = is_ok && store_add_rows(d, rows, &(uint64_t){ 0 });
    json_decref(latest);
    json_decref(provisional);
    json_decref(rows);
    return is_ok;
}

bool vanished_check_page(struct vanished *v, struct database *d, int64_t survey_ms)
{
    int64_t closed_ms;
    if (!database_begin(d) || !closing_catch_up(d, survey_ms, &closed_ms)) return false;
    json_t *budgets = store_list_budgets(d, export_row_text(v->position, EXPORT_BUDGET));
    if (!budgets) return false;
    const struct database_time at = database_time(survey_ms > closed_ms ? survey_ms : closed_ms);
    json_t *unlisted = select_unlisted(v, budgets);
    const bool is_ok = unlisted ? add_deletions(d, unlisted, at.text) && database_commit(d)
                                : driver_fail(d, "%s", err_text(ERR_NOMEM));
    if (is_ok) {
        json_decref(v->position);
        v->position = json_incref(json_array_get(budgets, json_array_size(budgets) - 1));
        v->is_done = !v->position;
    }
    json_decref(unlisted);
    json_decref(budgets);
    return is_ok;
}
