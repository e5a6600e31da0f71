/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/witnesses.h"

bool witness_read(const struct receipts *r, uint32_t ref, struct witness *ret_witness)
{
    const struct receipt_log *log = receipt_chunk_of(r, ref)->log;
    const uint32_t next = log ? log_find(r, log, receipt_position(r, ref) + 1) : 0;
    if (next == 0) return false;
    const struct receipt_data end = receipt_read(r, next);
    struct bucket leaf;
    if (!data_ends_witness(&end) || !meter_bucket_of_name(receipt_name(r, ref), &leaf)) return false;
    const uint64_t day_ms = floor_round_down(RESOLUTION_DAY, bucket_start_ms(leaf));
    *ret_witness = (struct witness){ .id = receipt_read(r, ref).id,
                                     .amount = receipt_amount(r, ref),
                                     .at_ms = day_ms + (uint64_t)(end.delta < 0 ? -end.delta : end.delta) - 1,
                                     .has_other_time = end.delta < 0,
                                     .is_dated = end.id.high == DATED_WITNESS_MARK };
    ret_witness->id.low ^= end.id.low;
    return true;
}

/* A commit seals a counter's pending receipts from the newest to the oldest. */
enum err witness_add_pending(struct receipts *r, struct counter_name name, const struct witness *witness,
                             uint32_t ret_refs[2])
{
    const struct request_id incarnation = { .low = r->own_incarnation_id };
    const uint64_t nonce = request_id_derive(incarnation, ++r->witnesses_written).low & ~WITNESS_ZERO_BITS;
    const int64_t time = (int64_t)(witness->at_ms % DAY_MS) + 1;
    const struct receipt_data first = { .id = { witness->id.low ^ nonce, witness->id.high },
                                        .delta = decimal_whole(witness->amount),
                                        .fraction = decimal_fraction(witness->amount) };
    const struct receipt_data end = { .id = { nonce, witness->is_dated ? DATED_WITNESS_MARK : WITNESS_MARK },
                                      .delta = witness->has_other_time ? -time : time,
                                      .is_correction = true };
    enum err err = receipts_add_pending(r, name, &end, &ret_refs[1]);
    if (err != ERR_OK) return err;
    err = receipts_add_pending(r, name, &first, &ret_refs[0]);
    if (err != ERR_OK) receipts_cancel_pending(r, ret_refs[1]);
    return err;
}
