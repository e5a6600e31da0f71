/* SPDX-License-Identifier: Apache-2.0 */
/* sets: the commands on sets. Private to resp. */
#ifndef QUIPU_RESP_COMMANDS_SETS_H
#define QUIPU_RESP_COMMANDS_SETS_H

#include "resp/handler.h"

command_handler set_smembers, set_smove, set_spop, set_srandmember, scan_sscan;

/* The optional count of SPOP, ZPOPMIN and ZPOPMAX. False after an error reply. */
bool read_pop_count(struct resp_session *s, const struct request *q, int64_t *ret_count);

#endif
