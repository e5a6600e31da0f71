/* SPDX-License-Identifier: Apache-2.0 */
/* response: an incremental parser for one HTTP response. It limits the memory that a hostile server can make the client
 * use. */
#ifndef QUIPU_CLI_RESPONSE_H
#define QUIPU_CLI_RESPONSE_H

#include "base/bytes.h"
#include "base/err.h"

#include <llhttp.h>
#include <stdbool.h>
#include <stdint.h>

#define RESPONSE_BODY_BYTES_MAX (4u << 20) /* the longest string, with every byte escaped */
#define RESPONSE_HEADER_BYTES_MAX (64u << 10)

/* Receives the next bytes of a streamed body. Returning false ends the stream. */
typedef bool response_part(void *context, struct bytes part);

struct response {
    response_part *part;  /* gets the body of a 200, of any length, in place of `body`; or NULL */
    void *context;        /* for part */
    uint64_t *part_bytes; /* receives that body's Content-Length, if any, before the first part; or NULL */

    /* Results */
    unsigned status;
    struct buffer body; /* the caller releases it, even after an error */
    bool in_body, complete;
    bool keeps_alive; /* the connection may carry another request */

    /* Private */
    llhttp_t parser;
    size_t header_bytes; /* bytes received before the body */
    bool too_long;
};

void response_init(struct response *r, response_part *part, void *context, uint64_t *part_bytes);

/* Parses more input; do not call it once `complete` is set. ERR_NOMEM. ERR_TOO_LONG: a size limit is exceeded.
 * ERR_INVALID: not HTTP; response_fault gives the reason. */
MUST_USE enum err response_take(struct response *r, struct bytes received);
const char *response_fault(const struct response *r);

/* Signals EOF, which may complete the response; check `complete`. */
void response_end(struct response *r);

#endif
