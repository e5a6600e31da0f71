/* SPDX-License-Identifier: Apache-2.0 */
/* batch_ids: the ids that the items of a batch derive from its Idempotency-Key.
 *
 * An id applies to one counter, so an item's id depends on its occurrence: the number of earlier items of that counter
 * that derived an id. A batch that is rebuilt in another order is then still a replay. */
#ifndef QUIPU_HTTP_BATCH_IDS_H
#define QUIPU_HTTP_BATCH_IDS_H

#include "http/exchange.h"

/* Zero-initialized is safe to release. */
struct batch_ids {
    json_t *counts;        /* an object from a counter's name to its items so far */
    uint32_t *occurrences; /* by position */
};

/* ERR_NOMEM. Release it in either case. */
MUST_USE enum err batch_ids_init(struct batch_ids *ids, size_t items);
void batch_ids_release(struct batch_ids *ids);
/* Call once for each item that has no id of its own, in order. ERR_NOMEM. */
MUST_USE enum err batch_ids_add(struct batch_ids *ids, size_t position, struct bytes name);
/* The id of an item that was added. */
struct request_id batch_ids_get(const struct batch_ids *ids, struct request_id header, size_t position);

#endif
