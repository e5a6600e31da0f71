/* SPDX-License-Identifier: Apache-2.0 */
/* receipt_transfer: moves the ids of recent increments and events to another cluster (docs/internals/IDS.md). Any
 * thread may call these. */
#ifndef QUIPU_KEYSPACE_OPS_RECEIPT_TRANSFER_H
#define QUIPU_KEYSPACE_OPS_RECEIPT_TRANSFER_H

#include "crdt/decimal.h"
#include "keyspace/key.h"
#include "keyspace/meter/bucket.h"
#include "keyspace/receipts/ids.h"

#define REQUEST_ID_BYTES 12u

struct portable_receipt {
    struct request_id id;
    decimal amount;
    bool is_event; /* of a meter; otherwise an increment of a counter */
    struct bucket bucket;
    bool is_remembered; /* the meter has the event under this hash, in this minute of the bucket's day */
    uint16_t minute;
    uint64_t hash;
};

typedef void receipt_visitor(void *context, struct bytes key, const struct portable_receipt *receipt);

/* Visits a page of the database's receipts that are in force, without holding a lock. It omits corrections,
 * witnesses, and remembered events that no longer count. *cursor is 0 at the start and after the last page. ERR_NOMEM.
 */
MUST_USE enum err keyspace_list_receipts(struct keyspace *k, uint32_t db, uint64_t *cursor, receipt_visitor *visit,
                                         void *context);

/* Makes the id a replay, and changes no value. The caller must replace or delete an existing key afterwards: until a
 * reset has cleared it, a second copy of the receipt would be corrected like a duplicate. ERR_EXISTS if the id is
 * known, and otherwise the errors of an increment with an id. */
MUST_USE enum err keyspace_add_receipt(struct keyspace *k, const struct key_ref *key,
                                       const struct portable_receipt *receipt, uint64_t *ret_commit);

#endif
