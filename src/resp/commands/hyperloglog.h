/* SPDX-License-Identifier: Apache-2.0 */
/* hyperloglog: the commands on HyperLogLogs. Private to resp. */
#ifndef QUIPU_RESP_COMMANDS_HYPERLOGLOG_H
#define QUIPU_RESP_COMMANDS_HYPERLOGLOG_H

#include "resp/handler.h"

command_handler hll_pfadd, hll_pfcount, hll_pfmerge, quipu_pfdump, quipu_pfload;

#endif
