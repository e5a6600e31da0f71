/* SPDX-License-Identifier: Apache-2.0 */
/* batching: when a worker should pause before polling its sockets again, like a network card's interrupt coalescing.
 *
 * A worker that is faster than its clients finds only one or two per loop iteration. Each iteration costs a wait, a
 * wake-up, a commit and a journal write, which is more than a request. With many active clients, a pause of 0.1 ms lets
 * several share that cost.
 *  (1) It counts clients, not requests: a few clients that wait for each reply would only be slowed down.
 *  (2) No pause follows an iteration that served enough clients, so a worker that is behind never pauses. */
#ifndef QUIPU_SERVER_WORKER_BATCHING_H
#define QUIPU_SERVER_WORKER_BATCHING_H

#include <stdint.h>
#include <time.h>

#define BATCHING_WINDOW_US 1000u
#define BATCHING_ITERATION_READS 12u /* no pause after this many */
#define BATCHING_CLIENTS_MIN 20u     /* per window, so that a pause probably gains two more */
#define BATCHING_PAUSE_US 50u        /* Linux adds up to 50 us of timer slack */

/* Zero-initialised is ready for use. */
struct batching {
    uint64_t windows; /* completed windows */
    uint64_t window_began_us;
    uint32_t clients; /* in this window */
    uint32_t iteration_reads;
    uint32_t pause_us; /* decided by the last window */
};

/* Records a read. *last_window is per-client state, initially 0. */
static inline void batching_note_read(struct batching *b, uint64_t *last_window)
{
    b->clients += *last_window != b->windows + 1;
    *last_window = b->windows + 1;
    b->iteration_reads++;
}

/* Call at the end of a loop iteration. Returns the pause, or 0 for none. */
static inline uint32_t batching_pause_us(struct batching *b, uint64_t now_us)
{
    const uint32_t reads = b->iteration_reads;
    const uint64_t window_us = now_us - b->window_began_us;
    b->iteration_reads = 0;
    if (window_us >= BATCHING_WINDOW_US) {
        const uint64_t clients = (uint64_t)b->clients * BATCHING_WINDOW_US / window_us;
        b->pause_us = clients >= BATCHING_CLIENTS_MIN ? BATCHING_PAUSE_US : 0;
        b->clients = 0;
        b->windows++;
        b->window_began_us = now_us;
    }
    return reads > 0 && reads < BATCHING_ITERATION_READS ? b->pause_us : 0;
}

static inline void batching_pause(uint32_t us)
{
    const struct timespec pause = { .tv_nsec = (long)us * 1000 };
    if (us > 0) (void)nanosleep(&pause, NULL); /* waking early is harmless */
}

#endif
