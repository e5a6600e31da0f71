/* SPDX-License-Identifier: Apache-2.0 */
/* budgets: QUIPU.BUDGET, which parses and answers the steps of command/budget/. */
#ifndef QUIPU_RESP_COMMANDS_BUDGETS_H
#define QUIPU_RESP_COMMANDS_BUDGETS_H

#include "resp/handler.h"

/* The handler of the subcommands that are steps. */
command_handler quipu_budget;
/* Replies with the call's error, if there is one. */
bool budget_call_succeeded(struct resp_session *s, const struct budget_call *call, enum err err);
/* The level of a call, whatever that of its connection: `strict`, unless its CONSISTENCY option names another. */
enum consistency budget_level(const struct request *q, const struct command *c);
bool budget_may_forward(const struct request *q);
/* As budget_call_forward_ahead. False, without a reply, if the call is invalid or memory is lacking. */
bool budget_forward_ahead(struct resp_session *s, const struct request *q, const struct command *c);
/* As command_budget_is_undecided. False for a call with a syntax error. */
bool budget_is_undecided(const struct resp_session *s, const struct request *q, const struct command *c);
/* In the readers' gate. False only for GET or INFO of a budget that the current proposal has not written. */
bool budget_may_read_proposal(const struct resp_session *s, const struct request *q, const struct command *c);

#endif
