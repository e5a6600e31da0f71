/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/ledger/row_payers.h"

#include "command/budget/words.h"
#include "sim/ledger/row_store.h"
#include "sim/world/world.h"

#include <stdio.h>

const char *const payer_names[PAYERS] = { "paid_allowance", "paid_topups", "paid_carried",
                                          "paid_cap",       "paid_debt",   "paid_lapsed" };

uint64_t named_topup_id(struct bytes id)
{
    return request_id_of(id).low | 1;
}

void named_topups_add(struct named_topups *list, struct named_topup topup)
{
    list->items = sim_grow(list->items, &list->cap, list->count, sizeof topup);
    list->items[list->count++] = topup;
}

/* --- Parsing --- */

static bool is_named(struct bytes name, const char *text)
{
    return bytes_equal(name, bytes_of_text(text));
}

static decimal amount_of(struct bytes value)
{
    decimal amount;
    REQUIRE(decimal_parse(value, &amount) == ERR_OK);
    return amount;
}

/* The name is what follows "topup_". */
static void parse_topup(struct row_payers *payers, struct bytes name, struct bytes value, struct named_topups *list)
{
    int64_t number;
    REQUIRE(bytes_to_int64(bytes_take_until(&name, '_'), &number) == ERR_OK && number > 0);
    if (number > payers->count) {
        named_topups_add(list, (struct named_topup){ 0 });
        payers->count++;
    }
    REQUIRE(number == payers->count);
    struct named_topup *topup = &list->items[list->count - 1];
    if (name.len == 0)
        topup->id = named_topup_id(value);
    else
        *(is_named(name, "left") ? &topup->left : &topup->paid) = amount_of(value);
}

bool row_payers_parse(struct row_payers *payers, struct bytes name, struct bytes value, struct named_topups *list)
{
    enum payer payer = 0;
    while (payer < PAYERS && !is_named(name, payer_names[payer])) payer++;
    if (payer < PAYERS)
        payers->paid[payer] = amount_of(value);
    else if (is_named(name, "expiring"))
        payers->expiring = amount_of(value);
    else if (is_named(name, "carried"))
        payers->carried = amount_of(value);
    else if (is_named(name, "topups_listed"))
        payers->lists_all = is_named(value, "all");
    else if (bytes_find(name, "topup_") == 0)
        parse_topup(payers, bytes_after(name, strlen("topup_")), value, list);
    else
        return false;
    payers->has_expiring |= is_named(name, "expiring");
    payers->digest += request_id_derive(request_id_of(name), request_id_of(value).low).low;
    return true;
}

void row_payers_print(const struct row_payers *payers)
{
    for (enum payer i = 0; i < PAYERS; i++) {
        if (payers->paid[i] != 0) fprintf(stderr, "%s=%s ", payer_names[i], word_of_amount(payers->paid[i]).text);
    }
    fprintf(stderr, "expiring=%s %s", word_of_amount(payers->expiring).text, payers->lists_all ? "lists all " : "");
}

/* --- Rules --- */

static bool is_expiry_of_topup(const struct stored_row *row)
{
    const char *source = stored_row_detail(row, "of");
    return row->type == STORED_EXPIRY && source && strncmp(source, "topup ", strlen("topup ")) == 0;
}

static const char *check_topups(const struct stored_row *row, const struct named_topups *list)
{
    const struct row_payers *payers = &row->payers;
    decimal left = 0, paid = 0;
    bool names_expired = false;
    for (uint32_t i = payers->first; i < payers->first + payers->count; i++) {
        const struct named_topup *topup = &list->items[i];
        if (topup->id == 0 || topup->left < 0) return "a top-up has no id, or less than nothing left";
        for (uint32_t j = payers->first; j < i; j++) {
            if (list->items[j].id == topup->id) return "it names a top-up twice";
        }
        left += topup->left;
        paid += topup->paid;
        names_expired |= topup->left == 0 && topup->id == named_topup_id(bytes_of_text(row->id));
    }
    if (is_expiry_of_topup(row) && !names_expired) return "it does not name the top-up that has expired";
    if (payers->lists_all && left != row->purchased + payers->expiring) return "its list of top-ups is not complete";
    const bool is_negative_topup = row->type == STORED_TOPUP && row->amount < 0;
    return paid == (is_negative_topup ? 0 : payers->paid[PAYER_TOPUPS]) ? NULL : "its top-ups' payments do not add up";
}

const char *row_payers_check(const struct stored_row *row, const struct named_topups *list, bool begins_chain)
{
    const struct row_payers *payers = &row->payers;
    decimal sum = 0;
    for (enum payer i = 0; i < PAYERS; i++) sum += payers->paid[i];
    if (!payers->has_expiring || payers->expiring < 0) return "it lacks the expiring credit";
    if (sum != (stored_type_is_cost(row->type) ? row->amount : row->type == STORED_REFUND ? -row->amount : 0))
        return "its payers do not add up";
    if (payers->paid[PAYER_LAPSED] != (row->type == STORED_REFUND ? row->change - row->amount : 0))
        return "what has lapsed is not the rest of a refund";
    if (payers->carried != 0 && !is_expiry_of_topup(row) && row->type != STORED_REVOKE)
        return "no top-up has ended, whose credit could be carried";
    const bool must_list = row->type == STORED_UNLISTED || (begins_chain && row->position.chain != DUE_CHAIN);
    if (must_list && stored_row_costs(row) == 0 && !payers->lists_all) return "it does not list all top-ups";
    return check_topups(row, list);
}
