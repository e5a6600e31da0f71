/* SPDX-License-Identifier: Apache-2.0 */
/* response_counts: HTTP responses by route, method and status. No label comes from the client, so the number of series
 * is bounded. One worker adds; any thread reads. */
#ifndef QUIPU_HTTP_RESPONSE_COUNTS_H
#define QUIPU_HTTP_RESPONSE_COUNTS_H

#include "http/router.h"

/* Zero-initialized is empty. */
struct response_counts {
    atomic_uint_fast64_t counts[ROUTES_MAX * (METHOD_OTHER + 1) * HTTP_STATUSES];
};

void response_counts_add(struct response_counts *r, enum method method, const struct answer *answer);
void response_counts_merge(struct response_counts *sum, const struct response_counts *part);
void response_counts_write(const struct response_counts *r, struct buffer *out);

#endif
