/* SPDX-License-Identifier: Apache-2.0 */
#include "net/sniff.h"

#include "cluster/link.h"

#define TLS_HANDSHAKE 0x16

/* An HTTP request starts with one of these and one of HTTP_TARGET_STARTS. PRI is the HTTP/2 preface, which the HTTP
 * layer refuses. */
static const char *const http_methods[] = {
    "GET ", "HEAD ", "POST ", "PUT ", "DELETE ", "OPTIONS ", "PATCH ", "TRACE ", "CONNECT ", "PRI ",
};
#define HTTP_TARGET_STARTS "/*h"

/* when_matched if `first` starts with text; SNIFF_MORE if it is a proper prefix of text; else SNIFF_RESP. */
static enum sniff match(struct bytes first, const char *text, size_t len, enum sniff when_matched)
{
    size_t shorter = first.len < len ? first.len : len;
    if (memcmp(first.ptr, text, shorter) != 0) return SNIFF_RESP;
    return first.len < len ? SNIFF_MORE : when_matched;
}

static enum sniff match_http(struct bytes first, const char *method)
{
    size_t len = strlen(method);
    enum sniff matched = match(first, method, len, SNIFF_HTTP);
    if (matched != SNIFF_HTTP) return matched;
    if (first.len == len) return SNIFF_MORE;
    return memchr(HTTP_TARGET_STARTS, first.ptr[len], strlen(HTTP_TARGET_STARTS)) ? SNIFF_HTTP : SNIFF_RESP;
}

/* GET is also an inline Redis command, whose line ends after the key. In HTTP, a space and the version follow. */
static enum sniff match_get(struct bytes first, size_t target_at)
{
    for (size_t i = target_at; i < SNIFF_BYTES_MAX; i++) {
        if (i == first.len) return SNIFF_MORE;
        if (first.ptr[i] == '\n') return SNIFF_RESP;
        if (first.ptr[i] == ' ') break;
    }
    return SNIFF_HTTP;
}

enum sniff sniff_protocol(struct bytes first)
{
    if (first.len == 0) return SNIFF_MORE;
    if (first.ptr[0] == TLS_HANDSHAKE) return SNIFF_TLS;
    enum sniff best = match(first, LINK_GREETING, LINK_GREETING_BYTES, SNIFF_PEER);
    if (best == SNIFF_RESP) best = match(first, SHARD_GREETING, LINK_GREETING_BYTES, SNIFF_PEER);
    /* One empty line may precede a request (RFC 9112, 2.2). */
    const enum sniff empty_line = match(first, "\r\n", 2, SNIFF_HTTP);
    if (empty_line == SNIFF_MORE) return SNIFF_MORE;
    const size_t skipped = empty_line == SNIFF_HTTP ? 2 : 0;
    const struct bytes line = bytes_of(first.ptr + skipped, first.len - skipped);
    for (size_t i = 0; best == SNIFF_RESP && i < sizeof http_methods / sizeof *http_methods; i++)
        best = match_http(line, http_methods[i]);
    const bool is_get = best == SNIFF_HTTP && line.ptr[0] == 'G';
    const size_t target_at = skipped + strlen("GET ");
    return is_get && (skipped > 0 || first.ptr[target_at] == 'h') ? match_get(first, target_at) : best;
}
