/* SPDX-License-Identifier: Apache-2.0 */
/* meter_commands: the commands for meters that both import and record send. */
#ifndef QUIPU_CLI_TRANSFER_METER_COMMANDS_H
#define QUIPU_CLI_TRANSFER_METER_COMMANDS_H

#include "cli/transfer/pipeline.h"
#include "node/meters.h"

/* The reply is 1 if the node would set the bucket, 0 if it would drop it, or the error that a write would get. */
void meter_queue_dry_run(struct pipeline *node, struct bytes name, struct bucket bucket);
/* The reply is 1, or 0 for a duplicate. `id_option` is ID or DATEDID. */
void meter_queue_event(struct pipeline *node, struct bytes name, struct bytes amount, int64_t at_ms,
                       const char *id_option, struct bytes id);
/* The hash by which a meter remembers the id of such an event. */
uint64_t meter_id_hash(struct bytes id, uint64_t at_ms);

#endif
