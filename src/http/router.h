/* SPDX-License-Identifier: Apache-2.0 */
/* router: maps a path to its route, and checks whether the request is allowed there. */
#ifndef QUIPU_HTTP_ROUTER_H
#define QUIPU_HTTP_ROUTER_H

#include "http/exchange.h"

#define ROUTES_MAX 64

/* The pattern of the route that router_find noted in an answer; "other" for 0, which means that none matched. */
const char *router_path(uint32_t route);
/* Finds the route before any decoding, and begins the response in its style. NULL: the request was answered (unknown
 * path, method, media type or query) without parsing its body. Also sets x->segment. */
handler *router_find(struct exchange *x);
/* The error format for a request that is refused before routing. Its head may be only partly parsed. */
enum style router_refusal_style(const struct request *r);
/* Whether the request's credentials have to be verified. */
bool router_needs_user(struct exchange *x);

#endif
