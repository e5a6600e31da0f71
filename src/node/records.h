/* SPDX-License-Identifier: Apache-2.0 */
/* records: encodes the journal records that hold the node's metadata (FORMATS.md); identity.c reads them. Without
 * memory, a record has no bytes and `failed` is set. Private to src/node. */
#ifndef QUIPU_NODE_RECORDS_H
#define QUIPU_NODE_RECORDS_H

#include "node/action.h"
#include "node/part.h"

#define IDENTITY_RECORDS_MAX 5u

void records_identity(struct node *n, struct record *records, uint32_t *count, bool with_vector);
struct record records_pledges(struct node *n, uint64_t append);
struct record records_trail(struct node *n); /* of the own replica, up to the seq given last */
struct record records_split(struct node *n, uint32_t replica, uint64_t fork, uint64_t nonce);
struct record records_discards(struct node *n, struct bytes list);
struct record records_floors(struct node *n);

#endif
