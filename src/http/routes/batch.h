/* SPDX-License-Identifier: Apache-2.0 */
/* batch: what /v1/increments and /v1/records share. A route checks every item before it applies any.
 *
 * Items without an id derive one from the Idempotency-Key. An id applies to one key, so an item's id depends on its
 * occurrence: the number of earlier items of that key that derived an id. A batch that is rebuilt in another order is
 * then still a replay. Functions that return false have answered the exchange. */
#ifndef QUIPU_HTTP_ROUTES_BATCH_H
#define QUIPU_HTTP_ROUTES_BATCH_H

#include "http/exchange.h"

struct http_batch {
    struct exchange *exchange;
    size_t count;
    struct json_batch items;
    json_t *tree;          /* instead of `items`, for a body that the fast path leaves to jansson */
    json_t *counts;        /* with a valid Idempotency-Key: an object from a key to its items so far */
    uint32_t *occurrences; /* likewise; by position */
};

/* quotes_reals is as in exchange_read_tree. Call http_batch_release also after false. */
bool http_batch_read(struct exchange *x, bool quotes_reals, struct http_batch *ret_batch);
void http_batch_release(struct http_batch *batch);
/* ERR_INVALID: as for json_read_object, and the item is in `tree`. */
MUST_USE enum err http_batch_get_item(const struct http_batch *batch, size_t at, struct json_object *ret_object);
/* Call one of these for each item, in order. The first authorizes its key, and the second returns false. */
bool http_batch_accept_item(struct http_batch *batch, size_t at, struct bytes name, bool derives_id);
bool http_batch_refuse_item(const struct http_batch *batch, size_t at, const char *error);
/* Call after the request is admitted. It refuses the whole batch if one of its keys is a budget's. */
bool http_batch_check_keys(const struct http_batch *batch);
/* Writes the response. apply_item writes one item's result, or calls http_batch_write_error. */
void http_batch_apply(const struct http_batch *batch, void (*apply_item)(const struct http_batch *batch, size_t at));
void http_batch_write_error(const struct http_batch *batch, struct bytes name, const char *error);

#endif
