/* SPDX-License-Identifier: Apache-2.0 */
/* quiet_request: a JSON request whose failure the caller reports, if it does not retry. */
#ifndef QUIPU_CLI_QUIET_REQUEST_H
#define QUIPU_CLI_QUIET_REQUEST_H

#include "cli/client.h"

#include <jansson.h>

#define RETRY_REASON_BYTES 1024u

struct request {
    const char *path;
    const char *body;    /* JSON to POST, or NULL */
    uint32_t timeout_ms; /* 0: CLIENT_TIMEOUT_MS */
    /* Results of a failure */
    unsigned status; /* 0: there was no response */
    char reason[RETRY_REASON_BYTES];
};

/* Returns the body of a 200, or NULL. */
json_t *request_send(struct request *r, const struct caller *caller, const struct endpoint *node);
/* Sets the reason for a response that is malformed. Always false. */
bool request_fail_unexpected(struct request *r, const struct endpoint *node);

#endif
