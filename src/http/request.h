/* SPDX-License-Identifier: Apache-2.0 */
/* request: one request, from its head's bytes to its body. What it says stays a view into the head until request_keep
 * is called, and into the body where that lies in the input in one piece. */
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

struct request {
    enum method method; /* OTHER: known, but no route takes it */
    enum media media;
    enum match if_match, if_none_match;
    bool keep_alive, old_version; /* HTTP/1.0 */
    bool expects_continue;
    bool has_length, is_chunked; /* neither: there is no body */
    uint64_t length;
    struct bytes path, query;                 /* still encoded; the query without its '?' */
    struct bytes host, origin, authorization; /* views into the head for as long as it is there; empty for none */
    struct bytes body;
    char event_id[EVENT_ID_BYTES_MAX]; /* Last-Event-ID; a longer one is cut, and none of ours */
    uint8_t event_id_len;
    char tags[TAGS_BYTES_MAX]; /* If-None-Match; of a longer list the beginning */
    uint8_t tags_len;
    struct idempotency_key key;
    const char *detail; /* of the fault, where there is more to say than its title */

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

void request_init(struct request *r);
void request_release(struct request *r);
/* Forgets the last one; gives back memory that only a large one needed. */
void request_clear(struct request *r);

static inline bool request_is_conditional(const struct request *r)
{
    return r->if_match != MATCH_NOT_GIVEN || r->if_none_match != MATCH_NOT_GIVEN;
}

/* Whether the client holds the version with this entity tag, quotes included. Weak or not is the same to a GET. */
bool request_has_tag(const struct request *r, const char *tag);

/* head is whole and sound by the grammar. After any fault the connection cannot go on. */
enum fault request_read_head(struct request *r, struct bytes head);
/* A copy of what was read of a head without a password, as if that had been at `to` and not at `from`. */
struct request request_moved(const struct request *r, const uint8_t *from, const uint8_t *to);
/* As if the same head had been read again. The views of `like` have to outlive this request. */
enum fault request_repeat(struct request *r, const struct request *like);
/* The same with another first line; the version is HTTP/1.1 in both. */
enum fault request_read_line(struct request *r, struct bytes line, const struct request *like);
/* Copies what points into the head: the rest of the request comes in later calls. */
enum fault request_keep(struct request *r);
/* The same for a complete request, with its body. */
enum fault request_keep_whole(struct request *r);
/* Takes the next part of a body of known length; returns how much of input belongs to it. The body is complete when its
 * length is r->length. */
size_t request_read_body(struct request *r, struct bytes input, enum fault *ret_fault);
/* The next part of a chunked one. *ret_last: the last chunk was read; fields and an empty line follow. */
size_t request_read_chunks(struct request *r, struct bytes input, bool *ret_last, enum fault *ret_fault);

#endif
