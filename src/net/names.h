/* SPDX-License-Identifier: Apache-2.0 */
/* names: the peers of the settings that have a DNS name, which may stand for several nodes. A link that is dialled to
 * it reaches one of them, whichever that is. Two nodes that met only each other by it would be content, and never meet
 * the rest. So each name is looked up from time to time, and when it has several addresses each is told of, as if
 * discovery had found it. This node's own may be among them: it finds that out when it answers itself, and does not ask
 * again. */
#ifndef QUIPU_SERVER_NAMES_H
#define QUIPU_SERVER_NAMES_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#define NAMES_PERIOD_MS 15000

/* address is ip:port. From the loop. */
typedef void names_found(void *context, const char *address);

struct names {
    char *const *peers; /* each a host:port */
    uint32_t peers_count, next;
    names_found *found;
    void *context;
    uv_timer_t timer;
    uv_getaddrinfo_t lookup; /* one at a time: it may hang, and the pool's threads are few */
    bool is_looking_up, has_names;
};

/* From when the loop runs, until names_stop. peers outlive it. */
void names_start(struct names *n, uv_loop_t *loop, char *const *peers, uint32_t peers_count, names_found *found,
                 void *context);
/* Tells of nothing more. The loop ends once a lookup that is under way does. */
void names_stop(struct names *n);

#endif
