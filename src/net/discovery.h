/* SPDX-License-Identifier: Apache-2.0 */
/* discovery: finds nodes of the same cluster by UDP (FORMATS.md, "Discovery datagram"). It uses either broadcasts to
 * 127.255.255.255, which never leave the loopback interface, or multicasts to 239.77.45.1, which routers do not
 * forward. An announcement is only a hint of an address to contact. Everything runs on the loop given to
 * discovery_start. */
#ifndef QUIPU_NET_DISCOVERY_H
#define QUIPU_NET_DISCOVERY_H

#include "access/peer_auth.h"
#include "base/err.h"

#include <stdint.h>
#include <uv.h>

struct discovery;

struct discovery_options {
    const char *node, *cluster; /* copied */
    /* Only announcements signed with one of these are accepted, because a dialed impostor could relay the
     * authentication exchange to other nodes. NULL: accept all. They must outlive the discovery. */
    const struct secrets *secrets;
    const char *lan; /* NULL: loopback only; else all networks, or the one with this IPv4 address */
    uint16_t port;
    uint64_t incarnation_id; /* not 0 */
    uint64_t random_seed;    /* for the jitter */
};

/* node is another node's well-formed host:port, valid during the call. Each is reported at most once in 5 s. */
typedef void discovery_found(void *context, const char *node);

/* Announces this node at once, then keeps listening and announcing. After ERR_IO (logged as a warning) or ERR_NOMEM the
 * node runs without discovery: *ret_discovery is NULL, and the next loop iteration closes any handles. */
MUST_USE enum err discovery_start(uv_loop_t *loop, const struct discovery_options *options, discovery_found *found,
                                  void *context, struct discovery **ret_discovery);
/* No more calls of `found`. The loop frees d when its handles have closed. NULL is fine. */
void discovery_stop(struct discovery *d);

#endif
