/* SPDX-License-Identifier: Apache-2.0 */
/* The handlers of EVAL, EVALSHA, their read-only forms and SCRIPT. */
#ifndef QUIPU_RESP_SCRIPT_COMMANDS_H
#define QUIPU_RESP_SCRIPT_COMMANDS_H

#include "resp/table.h"

command_handler script_eval, script_evalsha, script_load, script_exists, script_flush, script_kill;

#endif
