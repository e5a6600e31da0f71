/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/meter_commands.h"

#include "command/bucket_text.h"
#include "command/meter/meters.h"

void meter_queue_dry_run(struct pipeline *node, struct bytes name, struct bucket bucket)
{
    pipeline_key_command(node, "QUIPU.SETBUCKET", 4, name);
    pipeline_text(node, bucket_text_of(bucket).text);
    pipeline_integer(node, 0);
    pipeline_text(node, "DRYRUN");
}

void meter_queue_event(struct pipeline *node, struct bytes name, struct bytes amount, int64_t at_ms,
                       const char *id_option, struct bytes id)
{
    pipeline_key_command(node, "QUIPU.RECORD", 6, name);
    pipeline_bytes(node, amount);
    pipeline_text(node, "AT");
    pipeline_integer(node, at_ms);
    pipeline_text(node, id_option);
    pipeline_bytes(node, id);
}

/* This is event_hash_of, which is part of the data format. */
uint64_t meter_id_hash(struct bytes id, uint64_t at_ms)
{
    return request_id_derive(request_id_of(id), (at_ms - at_ms % MINUTE_MS) % DAY_MS).low;
}
