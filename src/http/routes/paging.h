/* SPDX-License-Identifier: Apache-2.0 */
/* paging: ?limit= and ?cursor=. A cursor is a position, and the node keeps no state for it. Positions differ between
 * processes, so a cursor names the process that it is from. */
#ifndef QUIPU_HTTP_ROUTES_PAGING_H
#define QUIPU_HTTP_ROUTES_PAGING_H

#include "http/exchange.h"

#define PAGE_LIMIT_MAX 1000

/* Replaces the defaults in *limit and *cursor, unless a parameter is missing or empty. False: the exchange was
 * answered. */
bool paging_read(struct exchange *x, int64_t *limit, struct walk *cursor);
/* Adds the member "cursor" to the response. */
void paging_write_cursor(struct exchange *x, struct walk cursor);

#endif
