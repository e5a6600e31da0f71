/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_save: sends ADMIN_SNAPSHOT, as SAVE does. After a successful reply, no journal segment is left that had
 * records at the time of the request. */
#ifndef QUIPU_SIM_ORACLE_ORACLE_SAVE_H
#define QUIPU_SIM_ORACLE_ORACLE_SAVE_H

#include "sim/sim.h"

#define SAVE_TICKET_FIRST (UINT64_C(1) << 31) /* plus the last such segment; below QUERY_TICKET_FIRST */

/* Does nothing unless the node is running and has a disk. */
void oracle_save_request(struct sim *s, uint32_t node);
void oracle_save_ended(struct sim *s, uint32_t node, uint64_t ticket, enum admin_result result);

#endif
