/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/steps.h"

#define X(name, text) text,
const char *const budget_argument_names[ARGUMENT_COUNT] = { BUDGET_ARGUMENT_LIST(X) };
#undef X

#define BIT ARGUMENT_BIT
#define REQUEST(operands) NAMES_SEVERAL, RESULT_STATE, .required = BIT(ID) | (operands), .writes = true
#define PAGING (BIT(LIMIT) | BIT(CURSOR))

const struct budget_step budget_steps[BUDGET_ACTIONS] = {
    [BUDGET_RESERVE] = { "reserve", REQUEST(BIT(AMOUNT) | BIT(TTL)), .has_caps = true, .has_max_holds = true,
                         .has_limits = true },
    [BUDGET_RENEW] = { "renew", REQUEST(BIT(TTL)), .optional = BIT(AMOUNT) },
    [BUDGET_RELEASE] = { "release", REQUEST(0) },
    [BUDGET_SETTLE] = { "settle", REQUEST(BIT(AMOUNT)), .has_limits = true, .has_meters = true },
    [BUDGET_CHARGE] = { "charge", REQUEST(BIT(AMOUNT)), .has_caps = true, .has_limits = true, .has_meters = true },
    [BUDGET_TOPUP] = { "topup", REQUEST(BIT(AMOUNT)), .optional = BIT(TTL) | BIT(EXPIRES_AT) },
    [BUDGET_REFUND] = { "refund", REQUEST(BIT(AMOUNT)), .optional = BIT(TO), .has_meters = true },
    [BUDGET_REVOKE] = { "revoke", REQUEST(0), .optional = BIT(AMOUNT) | BIT(REVOKE_ID) },
    [BUDGET_GET] = { "get", NAMES_ONE, RESULT_ROW, .has_caps = true },
    [BUDGET_SET] = { "set", NAMES_ONE, RESULT_ROW, BIT(ALLOWANCE) | BIT(PERIOD),
                     BIT(ZONE) | BIT(START) | BIT(RESTART) | BIT(AS_OF), .writes = true },
    [BUDGET_DELETE] = { "delete", NAMES_ONE, RESULT_STATE, .writes = true },
    [BUDGET_LIST] = { "list", NAMES_NONE, RESULT_PAGE, .optional = BIT(BELOW) | BIT(MATCH) | BIT(PREFIX) | PAGING },
    [BUDGET_HISTORY] = { "history", NAMES_ONE, RESULT_PAGE, .optional = PAGING },
    [BUDGET_IMPORT] = { "import", NAMES_ONE, RESULT_STATE, .writes = true,
                        .optional = BIT(ALLOWANCE) | BIT(PERIOD) | BIT(ZONE) | BIT(START) | BIT(PERIOD_SPENT) |
                                    BIT(BALANCE) | BIT(EXPIRING) | BIT(EXPIRES_AT) | BIT(UPDATE) | BIT(DRY_RUN) },
    [BUDGET_TAKE_OVER] = { "take-over", NAMES_NONE, RESULT_STATE, BIT(FROM) | BIT(TO),
                           BIT(FORCE) | BIT(CHECKPOINT) | BIT(MATCH) | BIT(CURSOR), .writes = true },
};

const struct budget_step *budget_step_find(struct bytes name)
{
    for (size_t i = 0; i < BUDGET_ACTIONS; i++) {
        if (bytes_equal_folded(name, budget_steps[i].name)) return &budget_steps[i];
    }
    return NULL;
}
