/* SPDX-License-Identifier: Apache-2.0 */
/* removal_sync: journals and replicates the removals for which receipts are kept (keyspace/receipts/removals.h).
 * Private to src/node.
 *
 *  (1) The node that forgets a member reports the removal before it answers another poll. So the corrector has the
 *      removal before it raises the horizon without that member.
 *  (2) Each change is in the next append's member record, ahead of the receipts that rely on it.
 *  (3) The state is a list of numbers (docs/internals/FORMATS.md). */
#ifndef QUIPU_NODE_IDS_REMOVAL_SYNC_H
#define QUIPU_NODE_IDS_REMOVAL_SYNC_H

#include "node/part.h"

struct member_item;

/* Call before the member is forgotten. Returns whether to send the reports of rule (1). */
bool removal_sync_note_forgotten(struct node *n, const struct member *m);
/* For the corrector, once every receipt up to this date could expire. */
void removal_sync_raise_horizon(struct node *n, uint64_t horizon_ms);

/* The list in a receipt report, with its length. */
void removal_sync_write_report(const struct node *n, struct buffer *out);
/* Returns the peer's dormant_ms, which only the next function adopts. */
uint64_t removal_sync_receive(struct node *n, struct bytes list);
void removal_sync_adopt_dates(struct node *n, uint64_t horizon_ms, uint64_t dormant_ms);
/* Whether the peer that sent this list has yet to learn which receipts are dormant. */
bool removal_sync_is_outdated(const struct node *n, struct bytes list);

void removal_sync_put_items(const struct node *n, struct buffer *members);
bool removal_sync_is_item(const struct member_item *item);
void removal_sync_recover_items(struct node *n, struct bytes members);

#endif
