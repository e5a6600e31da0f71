/* SPDX-License-Identifier: Apache-2.0 */
/* watch: GET /v1/watch, values of counters as server-sent events, as they change. The names are told as they are, then
 * names and all that begin with the prefixes when they have changed. What has no name of its own begins with changes:
 * who wants the whole picture begins to watch and then reads the list. */
#ifndef QUIPU_HTTP_WATCH_H
#define QUIPU_HTTP_WATCH_H

#include "http/exchange.h"

/* The one that the exchange has begun; NULL is fine. */
void watch_free(struct watch *w);
/* From now on the session is woken when there is something to take. ERR_NOMEM. */
MUST_USE enum err watch_begin(struct watch *w);
/* Appends what there is to tell. */
void watch_take(struct watch *w, struct buffer *out);

#endif
