/* SPDX-License-Identifier: Apache-2.0 */
/* startup_session: one connection during recovery from disk, plain or TLS, without I/O. Every Redis command gets
 * -LOADING. An HTTP request gets 503 (200 for /livez) and ends the session. A peer is disconnected and redials. */
#ifndef QUIPU_SERVER_STARTUP_SESSION_H
#define QUIPU_SERVER_STARTUP_SESSION_H

#include "http/grammar.h"
#include "net/sniff.h"
#include "net/tls_context.h"
#include "resp/parser.h"

#define STARTUP_READ_BYTES (16u << 10)

/* Zero-initialize it and set tls_context. */
struct startup_session {
    struct tls_context *tls_context; /* NULL without a certificate */
    bool has_replied;
    bool is_done; /* send the remaining output, then disconnect; further input is discarded */

    /* Private */
    struct tls *tls;
    enum sniff protocol;
    struct parser parser;
    struct head_scan head;
    struct buffer in, out; /* plaintext */
};

/* Takes at most STARTUP_READ_BYTES. */
void startup_session_feed(struct startup_session *s, struct bytes input);
/* The bytes to send. The caller drops what it has sent. */
struct buffer *startup_session_output(struct startup_session *s);
void startup_session_release(struct startup_session *s);

#endif
