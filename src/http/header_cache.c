/* SPDX-License-Identifier: Apache-2.0 */
#include "http/header_cache.h"

#include "base/alloc.h"

void header_cache_release(struct header_cache *cache)
{
    buffer_release(&cache->head);
}

/* Including the line ending; empty if the line is too long or incomplete. */
static struct bytes first_line(struct bytes input)
{
    const size_t most = input.len < HEADER_CACHE_BYTES_MAX ? input.len : HEADER_CACHE_BYTES_MAX;
    const uint8_t *end = most > 0 ? memchr(input.ptr, '\n', most) : NULL;
    return bytes_of(input.ptr, end ? (size_t)(end - input.ptr) + 1 : 0);
}

void header_cache_store(struct header_cache *cache, struct bytes head, const struct request *request,
                        const struct caller *caller)
{
    const size_t line_len = first_line(head).len;
    if (line_len == 0 || head.len - line_len > HEADER_CACHE_BYTES_MAX) return;
    if (request->old_version || request->is_chunked || request->authorization.len > 0) return;
    buffer_clear(&cache->head);
    buffer_bytes(&cache->head, head);
    if (cache->head.failed) {
        mem_tolerate_failure(); /* the cache is optional */
        buffer_clear(&cache->head);
        return;
    }
    cache->line_len = line_len;
    cache->request = request_moved(request, head.ptr, cache->head.ptr);
    cache->caller = *caller;
}

struct bytes header_cache_match(const struct header_cache *cache, struct bytes input)
{
    static const char version[] = " HTTP/1.1\r\n"; /* the fields' meaning depends on it */
    const struct bytes nothing = { 0 }, cached = header_cache_fields(cache);
    const struct bytes line = cached.len > 0 ? first_line(input) : nothing;
    const size_t end = sizeof version - 1;
    if (line.len < end || input.len - line.len < cached.len) return nothing;
    if (memcmp(line.ptr + line.len - end, version, end) != 0) return nothing;
    return memcmp(line.ptr + line.len, cached.ptr, cached.len) == 0 ? line : nothing;
}
