/* SPDX-License-Identifier: Apache-2.0 */
/* link: a connection between two nodes as the core sees it: ordered and reliable, but able to break at any byte. It is
 * implemented by TCP over libuv (net/links.c) and by the simulator's network.
 *
 * The core never calls a link. It emits actions (connect, send, close) and receives events (up, bytes, sent, down); see
 * node.h. IDs are never reused; outgoing links have odd IDs and incoming links even ones. Every link ends with exactly
 * one down event, even if the core closed it or it never opened. */
#ifndef QUIPU_CLUSTER_LINK_H
#define QUIPU_CLUSTER_LINK_H

#include "base/bytes.h"
#include "base/err.h"

#include <stdatomic.h>
#include <stdint.h>

/* The first bytes on a link, from the side that dials. */
#define LINK_GREETING "QUIPU/1\n"
#define LINK_GREETING_BYTES 8u

/* All that a node sends on a link while it loads its data directory, before it closes the link. It is too short for a
 * frame or an authentication message, so it cannot be taken for either. */
#define LINK_LOADING 'L'

#define LINK_PORT_DEFAULT "8000"
#define LINK_ERROR_BYTES 160
#define ADDRESS_BYTES_MAX 261 /* host name of 253, brackets or colon, port of 5, NUL */

typedef uint64_t link_id;

/* What the end of a link says about the other side. */
enum link_failure {
    LINK_FAILURE_OTHER,
    LINK_FAILURE_NO_LISTENER, /* the host refused the connection, so no node runs there */
    LINK_FAILURE_RESET,       /* by the other end, whose last bytes may be lost */
    LINK_FAILURE_CLOSED,      /* ... after all its bytes */
    LINK_FAILURE_LOADING,     /* ... after LINK_LOADING */
    LINK_FAILURE_REJECTED,    /* a node answered, but TLS or the peer secret failed */
};

/* A reference-counted buffer, which several links and the journal share without copying. */
struct shared {
    atomic_uint holders;
    size_t len;
    uint8_t ptr[];
};

MUST_USE struct shared *shared_new(size_t len); /* with one reference; NULL without memory */
MUST_USE struct shared *shared_copy(struct bytes bytes);
struct shared *shared_hold(struct shared *s);
void shared_drop(struct shared *s); /* frees on the last reference; accepts NULL; any thread */

#endif
