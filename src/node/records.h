/* SPDX-License-Identifier: Apache-2.0 */
/* records: encodes the journal records that hold the node's metadata (FORMATS.md); identity.c reads them. Without
 * memory, a record has no bytes and `failed` is set. Private to src/node. */
#ifndef QUIPU_NODE_RECORDS_H
#define QUIPU_NODE_RECORDS_H

#include "node/action.h"
#include "node/part.h"

#define IDENTITY_RECORDS_MAX 6u

struct record_list {
    struct record *items;
    uint32_t count, cap;
};

/* Takes over the record's bytes. If it has none, the node fails for lack of memory. */
void records_add(struct node *n, struct record_list *list, struct record record);
void records_release(struct record_list *list);

void records_identity(struct node *n, struct record *records, uint32_t *count, bool with_vector);
struct record records_votes(struct node *n, uint64_t append);
struct record records_history(struct node *n); /* of the own replica, up to the last assigned seq */
struct record records_reassignment(struct node *n, uint32_t replica, uint64_t divergence, uint64_t incarnation_id);
struct record records_horizons(struct node *n);
struct record records_acceptor(struct node *n);

#endif
