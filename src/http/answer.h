/* SPDX-License-Identifier: Apache-2.0 */
/* answer: an HTTP response, and its serialization. */
#ifndef QUIPU_HTTP_ANSWER_H
#define QUIPU_HTTP_ANSWER_H

#include "base/bytes.h"
#include "http/fault.h"

#include <stdbool.h>
#include <stdint.h>

/* The error format: problem+json (RFC 9457), that of the basic API, or {"error":…} for Redis commands. */
enum style { STYLE_PROBLEM, STYLE_BASIC, STYLE_REDIS };

struct page;

struct answer {
    enum style style;
    unsigned status;
    uint32_t route;          /* for router_path */
    const char *media;       /* NULL: no Content-Type */
    const char *allow;       /* the Allow header, for 405 and OPTIONS */
    const char *consistency; /* the level given to a request above `local`; otherwise NULL */
    bool is_fenced;          /* it reports FAULT_FENCED, so nothing was applied */
    struct bytes origin;     /* the allowed CORS origin, or empty; lives as long as the service */
    bool retry_after;
    bool ignored_key;           /* a limit has counted a visitor's request despite its Idempotency-Key */
    bool has_users;             /* CORS allows the Authorization header */
    bool is_endless;            /* an event stream follows, until the connection closes */
    bool close;                 /* close the connection, for example if a body may be unread */
    const struct page *page;    /* the page whose headers to send, also with a 304; or NULL */
    struct buffer limit_fields; /* the header lines of rate limits (limit_json.h); usually empty */
    uint64_t scan_us;           /* for Server-Timing: the time spent on scanning keys; 0: no such header */
    struct buffer body;
    uint64_t body_follows; /* further body bytes that are streamed later */
};

/* Resets it to a 200 with an empty body, reusing its memory. */
void answer_begin(struct answer *a, enum style style);
void answer_release(struct answer *a);
/* Turns it into an error response. `detail` is for humans, and NULL if the title is enough. */
void answer_fail(struct answer *a, enum fault fault, const char *detail);
void answer_fail_with(struct answer *a, enum fault fault, struct bytes text);
/* Turns it into a 307 to the same path and query, still encoded, on another node. */
void answer_redirect(struct answer *a, bool uses_tls, const char *node, struct bytes path, struct bytes query);

/* The statuses that the node sends. The last entry, with code 0, is for any other. */
#define HTTP_STATUSES 28
extern const struct http_status {
    unsigned code;
    const char *reason;
} http_statuses[HTTP_STATUSES];
uint32_t http_status_index(unsigned code);

/* Header text that is cached for one second. Zero-initialize it, and call date_set before use. */
struct date {
    uint64_t second;
    char text[30];          /* the Date header's value */
    char typical_head[128]; /* the headers of a typical 200, up to the Content-Length value */
    uint8_t typical_head_len;
};
void date_set(struct date *d, uint64_t wall_us);

struct answer_frame {
    bool without_body; /* for HEAD */
    bool close, old_version;
    const struct date *date;
};
void answer_write(const struct answer *a, const struct answer_frame *frame, struct buffer *out);

#endif
