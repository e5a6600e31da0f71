/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/budgets/budget_columns.h"

#include "os/text.h"

#define HINTS_MAX 4

const struct column budget_columns[BUDGET_COLUMNS] = {
    [BUDGET_COLUMN_NAME] = { "name", " name ", .kind = COLUMN_TEXT },
    [BUDGET_COLUMN_ALLOWANCE] = { "allowance", " allowance ", .kind = COLUMN_NUMBER },
    [BUDGET_COLUMN_PERIOD] = { "period", " period ", .kind = COLUMN_WORD },
    [BUDGET_COLUMN_ZONE] = { "tz", " tz timezone ", .kind = COLUMN_WORD },
    [BUDGET_COLUMN_START] = { "start", " start ", .kind = COLUMN_TIME },
    [BUDGET_COLUMN_PERIOD_SPENT] = { "period_spent", " periodspent ", .kind = COLUMN_NUMBER },
    [BUDGET_COLUMN_BALANCE] = { "balance", " balance purchased ", .kind = COLUMN_NUMBER },
    [BUDGET_COLUMN_EXPIRING] = { "expiring", " expiring ", .kind = COLUMN_NUMBER },
    [BUDGET_COLUMN_EXPIRES_AT] = { "expires_at", " expiresat expires expiry ", .kind = COLUMN_TIME },
    [BUDGET_COLUMN_NAME_BASE64] = { "name_base64", " namebase64 ", .kind = COLUMN_BASE64 },
    [BUDGET_COLUMN_PERIOD_START] = { "period_start", " periodstart currentperiodstart ", .kind = COLUMN_TIME },
    [BUDGET_COLUMN_PERIOD_END] = { "period_end", " periodend currentperiodend ", .kind = COLUMN_TIME },
    [BUDGET_COLUMN_SPENT] = { "spent", " spent ", .kind = COLUMN_NUMBER },
    [BUDGET_COLUMN_HELD] = { "held", " held ", .kind = COLUMN_NUMBER },
    [BUDGET_COLUMN_AVAILABLE] = { "available", " available ", .kind = COLUMN_NUMBER },
    [BUDGET_COLUMN_CAP] = { "cap", " cap ", .kind = COLUMN_NUMBER },
    [BUDGET_COLUMN_CARRIED] = { "carried", " carried ", .kind = COLUMN_NUMBER },
    [BUDGET_COLUMN_ALLOWANCE_LEFT] = { "allowance_left", " allowanceleft ", .kind = COLUMN_NUMBER },
    [BUDGET_COLUMN_NEXT_ALLOWANCE] = { "next_allowance", " nextallowance ", .kind = COLUMN_NUMBER },
    [BUDGET_COLUMN_UNUSED] = { "", " nextperiod nexttz nextstart asof spentsincetopup home ", COLUMN_UNUSED,
                               .may_repeat = true },
};

/* A title that contains one of these, or is close to one, is probably meant as that column. */
static const char *const hints[BUDGET_VALUES][HINTS_MAX] = {
    [BUDGET_COLUMN_ALLOWANCE] = { "allowance", "quota" },
    [BUDGET_COLUMN_PERIOD] = { "period", "interval" },
    [BUDGET_COLUMN_ZONE] = { "timezone", "zone" },
    [BUDGET_COLUMN_START] = { "start", "anchor" },
    [BUDGET_COLUMN_PERIOD_SPENT] = { "periodspent", "spent", "usage" },
    [BUDGET_COLUMN_BALANCE] = { "balance", "purchased", "credit" },
    [BUDGET_COLUMN_EXPIRES_AT] = { "expiresat", "expir", "validuntil" },
};

static bool is_wanted(const struct table *t, enum budget_column column)
{
    const bool has_credit = table_has(t, BUDGET_COLUMN_BALANCE) || table_has(t, BUDGET_COLUMN_EXPIRING);
    return !table_has(t, column) && (column != BUDGET_COLUMN_EXPIRES_AT || has_credit);
}

/* The missing column that the title resembles, or BUDGET_VALUES. A short title is close to too many words. */
static enum budget_column meant_column(const struct table *t, struct bytes title)
{
    char padded[TITLE_BYTES_MAX], *letters = padded + 1;
    title_simplify(title, padded);
    letters[strlen(letters) - 1] = '\0';
    for (enum budget_column column = BUDGET_VALUES; column-- > 0;) {
        for (const char *const *hint = hints[column]; *hint && is_wanted(t, column); hint++) {
            const bool may_be_typo = (hint == hints[column] || strlen(*hint) > strlen("anchor")) && strlen(letters) > 3;
            if (strstr(letters, *hint) || (may_be_typo && letters[0] == **hint && text_nearest(letters, hint, 1)))
                return column;
        }
    }
    return BUDGET_VALUES;
}

bool budget_columns_check(struct table *t)
{
    for (size_t i = 0; i < t->row.count && !t->is_skipped; i++) {
        const struct cell *cell = &t->row.items[i];
        if (cell->kind == CELL_NULL || (!cell->is_nested && columns_find(t->columns, cell->title) != NO_COLUMN))
            continue;
        const enum budget_column meant = meant_column(t, cell->title);
        if (meant == BUDGET_VALUES) continue;
        t->must_stop = true;
        return table_reject(t, table_title_noun(t), text_trim(cell->title),
                            "is unknown; did you mean %s? Rename or remove it", budget_columns[meant].name);
    }
    return true;
}
