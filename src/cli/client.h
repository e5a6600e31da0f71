/* SPDX-License-Identifier: Apache-2.0 */
/* client: one HTTP request to a node and its response, with an overall deadline and a limit on the memory that a
 * hostile server can make the client use. */
#ifndef QUIPU_CLI_CLIENT_H
#define QUIPU_CLI_CLIENT_H

#include "base/bytes.h"
#include "base/err.h"
#include "net/tls_keys.h"
#include "os/endpoint.h"

#include <stdbool.h>
#include <stdint.h>

#define CLIENT_TIMEOUT_MS 5000
#define CLIENT_SILENCE_MS 40000 /* for event streams, which send a keepalive every 15 s */

/* Called after each second without data. Returning false ends a streamed body, or the retries while a node is loading;
 * any other response is still awaited. */
typedef bool client_waiting(void *context, uint32_t waited_s);
/* Receives the next bytes of a streamed body. Returning false ends the stream. */
typedef bool client_part(void *context, struct bytes part);

/* The credentials and TLS settings for requests. */
struct caller {
    const char *authorization;   /* the header's value, or NULL */
    struct bytes user, password; /* the same credentials, for AUTH */
    struct tls_keys *tls;        /* NULL: plaintext; otherwise used to verify the node's certificate */
};

/* A connection that stays open between the GET requests of one caller and thread, which saves each a TCP and a TLS
 * handshake. Other methods get their own connection, because they cannot be resent if this one has just been closed.
 * Starts as zeroes. */
struct client_link {
    bool is_open;
    int fd;
    struct tls *tls;
    struct endpoint node;
    uint64_t used_ms;
};

void client_link_close(struct client_link *link);

struct call {
    const struct endpoint *node;
    const struct caller *caller;
    const char *method, *path; /* the path is already percent-encoded */
    struct bytes body;         /* JSON, or empty */
    uint32_t timeout_ms;
    client_waiting *waiting;  /* or NULL */
    void *context;            /* for waiting and part */
    client_part *part;        /* streams the body of a 200, with no overall deadline; or NULL */
    uint64_t *part_bytes;     /* receives that body's Content-Length, if any, before the first part; or NULL */
    const char *if_match;     /* If-Match, or NULL */
    const char *event_id;     /* Last-Event-ID, or NULL */
    struct client_link *link; /* or NULL */
};

struct answer {
    unsigned status;
    struct buffer body;
};

struct failure {
    char text[640];      /* one line with the node and the reason; may contain untrusted bytes */
    bool maybe_done;     /* the request may have reached the node */
    bool is_tls_refusal; /* the handshake failed, usually because of a certificate */
};

/* After ERR_OK, whatever the status, the caller releases ret_answer->body. */
MUST_USE enum err client_call(const struct call *call, struct answer *ret_answer, struct failure *ret_failure);

/* The same for a plain GET. */
MUST_USE enum err client_get(const struct endpoint *node, const struct caller *caller, const char *path,
                             uint32_t timeout_ms, struct answer *ret_answer, struct failure *ret_failure);

/* Returns a connected non-blocking socket, which the caller closes. */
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

/* Appends name as one path segment, percent-encoding everything but letters, digits and -._~ */
void client_escape(struct buffer *path, struct bytes name);

#endif
