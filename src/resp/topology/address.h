/* SPDX-License-Identifier: Apache-2.0 */
/* address: a member as Redis Cluster and Sentinel clients identify it. */
#ifndef QUIPU_RESP_TOPOLOGY_ADDRESS_H
#define QUIPU_RESP_TOPOLOGY_ADDRESS_H

#include "node/view.h"

struct redis_address {
    char host[ADDRESS_BYTES_MAX]; /* an IPv6 address has no brackets */
    uint16_t port;
    char id[41]; /* hex; derived from the node ID, so it survives restarts */
};

/* node: a valid host:port. */
struct redis_address redis_address_of(const char *node);

#endif
