/* SPDX-License-Identifier: Apache-2.0 */
/* watch: GET /v1/watch, a stream of changed values as server-sent events. It starts with the current value of each
 * watched name, and then reports changes to those names and to keys under the watched prefixes. Prefixes get no initial
 * values, so a client that needs all of them starts watching and then lists the keys. */
#ifndef QUIPU_HTTP_ROUTES_WATCH_H
#define QUIPU_HTTP_ROUTES_WATCH_H

#include "http/exchange.h"

/* Frees the watch that an exchange has created. NULL is fine. */
void watch_free(struct watch *w);
/* Subscribes; from now on the session is woken when events are pending. ERR_NOMEM. */
MUST_USE enum err watch_begin(struct watch *w);
/* Appends the pending events. */
void watch_take(struct watch *w, struct buffer *out);

#endif
