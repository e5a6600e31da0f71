/* SPDX-License-Identifier: Apache-2.0 */
/* discovery: finding nodes of the same cluster without a list, by datagrams that go no further than they have to
 * (FORMATS.md, "Discovery datagram"): on this machine broadcasts on 127.255.255.255, which never leave the
 * loopback interface, or on its networks multicasts to 239.77.45.1, which no router passes on. What comes in is a
 * rumour: all it does is to name an address worth contacting. Everything happens on the loop given to discovery_start.
 */
#ifndef QUIPU_SERVER_DISCOVERY_H
#define QUIPU_SERVER_DISCOVERY_H

#include "access/proof.h"
#include "base/err.h"

#include <stdint.h>
#include <uv.h>

struct discovery;

struct discovery_options {
    const char *node, *cluster; /* copied */
    /* Only who knows one is heard: whoever is called could pass on what he is told, and show others the secret with it.
     * NULL: everybody is. They outlive the discovery. */
    const struct secrets *secrets;
    const char *lan; /* NULL: this machine alone; else its networks, or the one on which it has this IPv4 address */
    uint16_t port;
    uint64_t nonce;       /* of this boot, not 0 */
    uint64_t random_seed; /* for the jitter */
};

/* node is a well-formed host:port that is not this node's own, good for the call; at most once in 5 s for each. */
typedef void discovery_found(void *context, const char *node);

/* Announces this node at once, and from then on listens and announces. ERR_IO after a warning in the log, ERR_NOMEM:
 * the node goes on without; *ret_discovery is then NULL, and what was begun leaves the loop when it turns next. */
MUST_USE enum err discovery_start(uv_loop_t *loop, const struct discovery_options *options, discovery_found *found,
                                  void *context, struct discovery **ret_discovery);
/* No more calls of `found`. The loop frees d when its handles have closed. NULL is fine. */
void discovery_stop(struct discovery *d);

/* Datagrams that were not what this version sends, since the start. */
uint64_t discovery_bad_count(const struct discovery *d);

#endif
