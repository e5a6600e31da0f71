/* SPDX-License-Identifier: Apache-2.0 */
/* budget dumps: the two calls with which `quipu export` and `quipu import` move a whole budget. */
#ifndef QUIPU_RESP_COMMANDS_BUDGET_DUMPS_H
#define QUIPU_RESP_COMMANDS_BUDGET_DUMPS_H

#include "resp/handler.h"

command_handler quipu_budget_dump, quipu_budget_restore;
/* The level at which one of them runs. */
enum consistency budget_dump_level(const struct resp_session *s, const struct command *c);

#endif
