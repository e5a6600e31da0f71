/* SPDX-License-Identifier: Apache-2.0 */
/* meter_receipts: finds and adds the trailers and witnesses of meters in the store of receipts. These functions need
 * the store's lock. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_METER_RECEIPTS_H
#define QUIPU_KEYSPACE_RECEIPTS_METER_RECEIPTS_H

#include "keyspace/receipts/receipts.h"
#include "keyspace/receipts/witnesses.h"

/* Calls back with each pending receipt of the meter's scope that will be in its event_list. */
void pending_events_visit(const struct receipts *r, uint32_t scope, void (*visit)(void *context, uint32_t ref),
                          void *context);
/* A meter with recent events whose `pass` differs, in this chain of receipts.by_name; NULL if there is none. */
struct event_list *event_list_find_unvisited(const struct receipts *r, uint32_t chain, uint32_t pass);

/* False unless the receipt is the first item of a sealed witness. */
bool witness_read(const struct receipts *r, uint32_t ref, struct witness *ret_witness);
/* Like receipts_add_pending, for both items. If the increment fails, cancel ret_refs[0] and then ret_refs[1]. */
MUST_USE enum err witness_add_pending(struct receipts *r, struct counter_name name, const struct witness *witness,
                                      uint32_t ret_refs[2]);

#endif
