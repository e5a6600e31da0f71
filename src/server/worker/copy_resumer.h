/* SPDX-License-Identifier: Apache-2.0 */
/* copy_resumer: runs the node's command/copy_recovery.h on the event loop of one worker. */
#ifndef QUIPU_SERVER_WORKER_COPY_RESUMER_H
#define QUIPU_SERVER_WORKER_COPY_RESUMER_H

#include "command/copy_recovery.h"

#include <uv.h>

struct big_reader_lock;

/* Zero-initialized is stopped. */
struct copy_resumer {
    struct copy_recovery recovery;
    struct service service;
    struct big_reader_lock *big_reader_lock;
    uint32_t worker;
    uv_timer_t timer;
    void *task;             /* of the scheduler, while it has more to do */
    uint32_t lock_expiries; /* that are left for the timer to do */
    bool is_running;
};

/* Call it once the node has started, before any worker serves clients. */
void copy_resumer_start(struct copy_resumer *r, uv_loop_t *loop, const struct service *service,
                        struct big_reader_lock *big_reader_lock, uint32_t worker);
/* On the loop's thread. Does nothing if it is stopped. */
void copy_resumer_stop(struct copy_resumer *r);

#endif
