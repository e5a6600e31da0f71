/* SPDX-License-Identifier: Apache-2.0 */
/* answer: what a request is told, before it is bytes. */
#ifndef QUIPU_HTTP_ANSWER_H
#define QUIPU_HTTP_ANSWER_H

#include "base/bytes.h"
#include "http/fault.h"

#include <stdbool.h>
#include <stdint.h>

/* How errors look: problem+json (RFC 9457), or as the original system's routes have them. */
enum style { STYLE_PROBLEM, STYLE_ORIGINAL };

struct page;

struct answer {
    enum style style;
    unsigned status;
    uint32_t route;          /* for router_path */
    const char *media;       /* NULL: no Content-Type */
    const char *allow;       /* the methods there are, for 405 and OPTIONS */
    const char *consistency; /* what a request for `fresh` or `exact` has got; otherwise NULL */
    bool is_fenced;          /* it reports FAULT_FENCED, so nothing was applied */
    struct bytes origin;     /* of another site whose page may read this; lives as long as the service */
    bool retry_after;
    bool ignored_key;        /* an increment ran without the id in its Idempotency-Key */
    bool has_users;          /* pages that may ask may log in */
    bool is_endless;         /* what follows the body comes as it happens, until the connection ends */
    bool close;              /* what follows the request may be its missing body */
    const struct page *page; /* what the body is, or would be to a browser that has it already; NULL: no page */
    struct buffer body;
    uint64_t body_follows; /* bytes of it that come later */
};

/* Makes it a 200 with an empty body; style and the body's memory stay. */
void answer_begin(struct answer *a, enum style style);
void answer_release(struct answer *a);
/* Replaces whatever it was. detail, for a person: NULL if the title says it all. */
void answer_fail(struct answer *a, enum fault fault, const char *detail);

/* What changes once a second. Zero-initialised is valid until date_set. */
struct date {
    uint64_t second;
    char text[30];   /* of the Date field */
    char usual[128]; /* how most answers begin, up to the length of their body */
    uint8_t usual_len;
};
void date_set(struct date *d, uint64_t wall_us);

struct answer_frame {
    bool without_body; /* to a HEAD */
    bool close, old_version;
    const struct date *date;
};
void answer_write(const struct answer *a, const struct answer_frame *frame, struct buffer *out);

#endif
