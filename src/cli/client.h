/* SPDX-License-Identifier: Apache-2.0 */
/* client: one HTTP request to a node and its answer, with a deadline for the whole and a bound on what a hostile
 * server can make us hold. */
#ifndef QUIPU_CLI_CLIENT_H
#define QUIPU_CLI_CLIENT_H

#include "base/bytes.h"
#include "base/err.h"
#include "net/tls_keys.h"
#include "os/endpoint.h"

#include <stdbool.h>
#include <stdint.h>

#define CLIENT_TIMEOUT_MS 5000
#define CLIENT_SILENCE_MS 40000 /* in a body without end, where something comes every 15 s */

/* Called for each whole second in which nothing has come. False: a body without end has come far enough; of another
 * answer the rest is waited for all the same. */
typedef bool client_waiting(void *context, uint32_t waited_s);
/* The next bytes of a body that comes for as long as the client wants it. False: no more. */
typedef bool client_part(void *context, struct bytes part);

/* As whom a node is asked, and how. */
struct caller {
    const char *authorization; /* the field's value, or NULL */
    struct tls_keys *tls;      /* NULL: without TLS; else the node has to have a certificate that these believe */
};

struct call {
    const struct endpoint *node;
    const struct caller *caller;
    const char *method, *path; /* the path as it goes over the wire */
    struct bytes body;         /* JSON, or empty */
    uint32_t timeout_ms;
    client_waiting *waiting; /* NULL: nobody wants to know */
    void *context;           /* for waiting and part */
    client_part *part;       /* gets the body of a 200, which has no end then but that of the connection; or NULL */
    uint64_t *part_bytes;    /* how long that body is, before its first part, if the node says so; or NULL */
    const char *event_id;    /* Last-Event-ID, or NULL */
};

struct answer {
    unsigned status;
    struct buffer body;
};

struct failure {
    char text[640];  /* one line, with the name of a node and a reason; may hold strangers' bytes */
    bool maybe_done; /* the request may have reached the node */
};

/* After ERR_OK, whatever the status, the caller releases ret_answer->body. */
MUST_USE enum err client_call(const struct call *call, struct answer *ret_answer, struct failure *ret_failure);

/* A socket that does not block, connected to the node; the caller's to close. */
MUST_USE enum err client_connect(const struct endpoint *node, uint32_t timeout_ms, int *ret_fd,
                                 struct failure *ret_failure);

/* A connection for another protocol, with the caller's TLS settings. Every call describes its error in *failure, which
 * must outlive the stream, like `node` and `caller`. Received bytes are valid until the next call. */
struct client_stream;
MUST_USE enum err client_stream_open(const struct endpoint *node, const struct caller *caller, struct failure *failure,
                                     struct client_stream **ret_stream);
MUST_USE enum err client_stream_send(struct client_stream *s, struct bytes bytes);
MUST_USE enum err client_stream_receive(struct client_stream *s, uint32_t timeout_ms, struct bytes *ret_bytes);
void client_stream_close(struct client_stream *s); /* NULL is fine */

/* Adds name as one segment of a path: all that is not a letter, a digit or one of -._~ as %HH. */
void client_escape(struct buffer *path, struct bytes name);

#endif
