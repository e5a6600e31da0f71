/* SPDX-License-Identifier: Apache-2.0 */
/* sequential: a client that sends random commands for one key, each to a node that has synced the previous one. Every
 * reply must be that of a single Redis server. */
#ifndef QUIPU_SIM_APPLICATION_SEQUENTIAL_H
#define QUIPU_SIM_APPLICATION_SEQUENTIAL_H

#include "base/random.h"
#include "sim/application/client.h"

struct sequential {
    struct client *client;
    struct client_key key;
    struct key_view model;
    struct request last_write;
    uint32_t writes_count;
};

/* Call after each client_poll. */
void sequential_advance(struct sequential *s);
/* Both do nothing if the node has not synced, if a crash has left the outcome of the last write unknown, or if clocks
 * may disagree on whether the key has expired. */
void sequential_write(struct sequential *s, uint32_t node, struct random *random);
void sequential_read(struct sequential *s, uint32_t node);

#endif
