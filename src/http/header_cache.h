/* SPDX-License-Identifier: Apache-2.0 */
/* header_cache: the last request head of a connection, with its parsed form. The next head is usually identical or
 * differs only in the request line, and then only that line is parsed.
 *
 * Equal bytes parse equally, so the cache affects only speed. It does not store heads that have credentials, are long,
 * use HTTP/1.0 or announce a chunked body. */
#ifndef QUIPU_HTTP_HEADER_CACHE_H
#define QUIPU_HTTP_HEADER_CACHE_H

#include "http/request.h"
#include "http/site.h"

#define HEADER_CACHE_BYTES_MAX 1024u /* of the request line, and of the fields after it */

struct header_cache {
    struct buffer head;     /* empty: nothing is cached */
    size_t line_len;        /* of the request line */
    struct request request; /* its views point into head */
    struct caller caller;
};

void header_cache_release(struct header_cache *cache);
/* Call after a valid head has been parsed. */
void header_cache_store(struct header_cache *cache, struct bytes head, const struct request *request,
                        const struct caller *caller);
/* `input` starts with a request. Returns its request line if its fields equal the cached ones, or else empty. */
struct bytes header_cache_match(const struct header_cache *cache, struct bytes input);

static inline struct bytes header_cache_line(const struct header_cache *cache)
{
    return bytes_of(cache->head.ptr, cache->line_len);
}

static inline struct bytes header_cache_fields(const struct header_cache *cache)
{
    return cache->head.len > 0 ? bytes_of(cache->head.ptr + cache->line_len, cache->head.len - cache->line_len)
                               : bytes_of(NULL, 0);
}

#endif
