/* SPDX-License-Identifier: Apache-2.0 */
/* request: parses one request's head and body. Fields are views into the head until request_keep is called. The body is
 * a view into the input if it arrived in one piece. */
#ifndef QUIPU_HTTP_REQUEST_H
#define QUIPU_HTTP_REQUEST_H

#include "base/bytes.h"
#include "http/fault.h"
#include "http/idempotency_key.h"

#include <llhttp.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define BODY_BYTES_MAX (1u << 20)
#define COMMANDS_BODY_BYTES_MAX (10u << 20) /* of the Redis routes; Upstash's limit is 10 MB */
#define EVENT_ID_BYTES_MAX 40u
#define TAGS_BYTES_MAX 64u

enum method {
    METHOD_GET,
    METHOD_HEAD,
    METHOD_POST,
    METHOD_PUT,
    METHOD_DELETE,
    METHOD_OPTIONS,
    METHOD_OTHER,
    METHOD_UNKNOWN
};
enum media { MEDIA_NONE, MEDIA_JSON, MEDIA_FORM, MEDIA_OTHER };
enum match { MATCH_NOT_GIVEN, MATCH_TAGS, MATCH_ANY }; /* a list of entity tags, or "*" */

/* Zero-initialized is ready for use. */
struct request {
    enum method method; /* OTHER: known, but no route takes it */
    enum media media;
    enum match if_match, if_none_match;
    bool keep_alive, old_version; /* HTTP/1.0 */
    bool expects_continue;
    bool wants_base64;           /* Upstash-Encoding */
    bool has_length, is_chunked; /* neither: there is no body */
    uint64_t length;
    struct bytes path, query;                 /* still encoded; the query without its '?' */
    struct bytes host, origin, authorization; /* views, valid as long as the head; empty if absent */
    struct bytes body;
    char event_id[EVENT_ID_BYTES_MAX]; /* Last-Event-ID, truncated; our own IDs always fit */
    uint8_t event_id_len;
    char tags[TAGS_BYTES_MAX]; /* If-None-Match, truncated */
    uint8_t tags_len;
    struct idempotency_key key;
    bool has_client;
    uint8_t client[16]; /* the start of the SHA-256 digest of the client's key (client_key.h) */
    const char *detail; /* of the fault, if its title is not enough */

    /* Private to request.c */
    enum fault fault;         /* found in a callback */
    uint32_t extension_bytes; /* of all chunks so far */
    uint8_t hosts;
    bool head_complete, last_chunk, has_media;
    struct bytes target, name, value; /* name and value: of the field being read */
    bool name_complete;
    struct buffer target_store, body_store;
    llhttp_t parser;
};

void request_release(struct request *r);
/* Resets it for the next request, and frees oversized buffers. */
void request_clear(struct request *r);

static inline bool request_is_conditional(const struct request *r)
{
    return r->if_match != MATCH_NOT_GIVEN || r->if_none_match != MATCH_NOT_GIVEN;
}

/* Stores the detail, and returns the fault. */
enum fault request_refuse(struct request *r, enum fault fault, const char *detail);

/* Whether If-None-Match has this entity tag, given with its quotes. Uses weak comparison, as for a GET. */
bool request_has_tag(const struct request *r, const char *tag);

/* `head` must be complete and have passed head_scan. After any fault the connection must be closed. */
enum fault request_read_head(struct request *r, struct bytes head);
/* Copies a parsed head that has no credentials, and rebases its views from `from` to `to`. */
struct request request_moved(const struct request *r, const uint8_t *from, const uint8_t *to);
/* Reuses the parsed head of `cached`, whose views must outlive this request. */
enum fault request_repeat(struct request *r, const struct request *cached);
/* The same with another request line. Both must be HTTP/1.1. */
enum fault request_read_line(struct request *r, struct bytes line, const struct request *cached);
/* Copies the target out of the head, for a request that continues in later calls. */
enum fault request_keep(struct request *r);
/* The same for a complete request, with its body. */
enum fault request_keep_whole(struct request *r);
/* Takes the next part of a body of known length, and returns the bytes consumed. The body is complete when its length
 * is r->length. */
size_t request_read_body(struct request *r, struct bytes input, enum fault *ret_fault);
/* The same for a chunked body. *ret_last: the last chunk was read, and the trailer follows. */
size_t request_read_chunks(struct request *r, struct bytes input, bool *ret_last, enum fault *ret_fault);

#endif
