/* SPDX-License-Identifier: Apache-2.0 */
/* client_key: the header that selects one client of a rate limit. It is Quipu-Key, or the one that ?key_header= names.
 * Its value may be a secret, so the request keeps only a digest. */
#ifndef QUIPU_HTTP_CLIENT_KEY_H
#define QUIPU_HTTP_CLIENT_KEY_H

#include "http/request.h"

/* Sets has_client and `client` if the request is for a limit. `head` is the one that *r was parsed from. */
enum fault client_key_read(struct request *r, struct bytes head);

#endif
