/* SPDX-License-Identifier: Apache-2.0 */
/* names: periodically resolves the configured peers that have a DNS name. Such a name may cover several nodes, but
 * dialing it reaches only one, so two nodes could find each other and never meet the rest. If a name has several
 * addresses, each is therefore reported as if discovery had found it. This node's own may be among them: it detects
 * that when it reaches itself, and does not dial it again.
 *
 * The latest addresses of each name are kept, since a peer's certificate may name one (server/known_hosts.h). */
#ifndef QUIPU_NET_NAMES_H
#define QUIPU_NET_NAMES_H

#include "config/settings.h"

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#define NAMES_PERIOD_MS 15000

/* address is ip:port. Called from the loop. */
typedef void names_found(void *context, const char *address);

struct names {
    char *const *peers; /* each a host:port */
    uint32_t peers_count, next;
    struct addrinfo *resolved[PEERS_COUNT_MAX]; /* by peer; NULL: it is no name, or has no address */
    names_found *found;
    void *context;
    uv_timer_t timer;
    uv_getaddrinfo_t lookup; /* one at a time: it may hang, and the pool has few threads */
    bool is_looking_up, has_names;
};

/* Runs on the loop until names_stop. peers must stay valid until then. */
void names_start(struct names *n, uv_loop_t *loop, char *const *peers, uint32_t peers_count, names_found *found,
                 void *context);
/* Stops reporting. A running lookup keeps the loop alive until it finishes. */
void names_stop(struct names *n);

#endif
