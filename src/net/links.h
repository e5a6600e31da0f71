/* SPDX-License-Identifier: Apache-2.0 */
/* links: implements cluster/link.h over TCP. All functions are called on its loop.
 *
 * Results are reported later from the loop through `event`, so that all actions of a step are applied together. Each
 * link ends with exactly one EVENT_LINK_DOWN, after which its ID is unknown here. A call for an unknown ID does
 * nothing, since the core may use a link before it learns that the link is down.
 *
 * With --tls-ca and no secret, the certificate alone authenticates a peer. One that is valid for a server without
 * listing serverAuth may be a client's, so it must also name a known host. That holds whichever side dialled, and is
 * checked before the link is reported as up. */
#ifndef QUIPU_NET_LINKS_H
#define QUIPU_NET_LINKS_H

#include "access/peer_auth.h"
#include "net/tls_context.h"
#include "node/node.h"

#include <uv.h>

struct links;

struct links_options {
    uv_loop_t *loop;
    const char *greeting; /* of outgoing links; LINK_GREETING_BYTES long */
    /* One of EVENT_LINK_*; the times are not filled in. */
    void (*event)(void *context, struct event *event);
    void *context;
    uint64_t random_seed;
    struct tls_context *tls;       /* for outgoing links; NULL: plaintext */
    const struct secrets *secrets; /* for mutual authentication before any traffic; NULL: none */
    bool (*names_known_host)(void *hosts_context, struct tls *tls); /* about the peer's certificate */
    void *hosts_context;
};

MUST_USE enum err links_new(const struct links_options *options, struct links **ret_links);
void links_free(struct links *l); /* only after links_stop has completed; NULL is fine */

MUST_USE enum err links_connect(struct links *l, link_id id, const char *address);
/* Adopts an incoming socket whose greeting has been read; `first` holds the bytes after it. Takes ownership of fd and
 * tls (NULL: plaintext). Reports synchronously. */
void links_accept(struct links *l, int fd, struct tls *tls, struct bytes first, const char *address);
/* Takes over one reference to bytes. links_flush sends them. */
MUST_USE enum err links_send(struct links *l, link_id id, struct shared *bytes);
void links_close(struct links *l, link_id id);

/* Starts writing the data queued since the last call. Call it once after a batch of actions. */
void links_flush(struct links *l);
/* The same, but cheaper: it reports EVENT_LINK_SENT within the call for what the sockets take at once, and flushes what
 * those events queue. They must not call it again. */
void links_flush_now(struct links *l);
/* Sets the backpressure on reading from links; call it after every step. INTAKE_ONE_READ can last for seconds while a
 * backlog is merged, so each link then gets another read at this interval. Its peer would otherwise seem silent. */
#define LINKS_ONE_READ_RENEWAL_MS 250u
void links_set_intake(struct links *l, enum intake intake);
/* ACTION_PAUSE and ACTION_RESUME. */
void links_set_paused(struct links *l, link_id id, bool is_paused);

/* Closes all links as links_close does, and calls stopped when none is left, which may be at once. */
void links_stop(struct links *l, void (*stopped)(void *context));

#endif
