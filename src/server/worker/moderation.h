/* SPDX-License-Identifier: Apache-2.0 */
/* moderation: when a worker had better pause than go back to its sockets, as a network card holds its interrupts back.
 *
 * A worker that is faster than its clients finds one or two of them in each turn. Each turn costs a wait, a wake-up, a
 * commit and a write to the journal, which is more than a request does. While many clients speak, a pause of a tenth of
 * a millisecond lets several of them share all that.
 *  (1) Clients are counted, not requests: those few who wait for each answer before they ask again would only lose.
 *  (2) A turn that has served enough of them is not followed by a pause, so a worker that is behind never pauses. */
#ifndef QUIPU_SERVER_MODERATION_H
#define QUIPU_SERVER_MODERATION_H

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#define MODERATION_WINDOW_US 1000u
#define MODERATION_TURN_READS 12u  /* enough */
#define MODERATION_CLIENTS_MIN 20u /* in a window: so two more are likely to come in a pause */
#define MODERATION_PAUSE_US 50u    /* to which Linux adds up to 50 */

/* Zero-initialised is ready for use. */
struct moderation {
    uint64_t windows; /* that have ended */
    uint64_t window_began_us;
    uint32_t clients; /* in this window */
    uint32_t turn_reads;
    uint32_t pause_us; /* decided by the last window */
};

/* Something was read from a client. *heard is its own, and 0 at first. */
static inline void moderation_note(struct moderation *m, uint64_t *heard)
{
    m->clients += *heard != m->windows + 1;
    *heard = m->windows + 1;
    m->turn_reads++;
}

/* A turn has ended: for how long to pause; 0: not at all. */
static inline uint32_t moderation_pause_us(struct moderation *m, uint64_t now_us)
{
    const uint32_t reads = m->turn_reads;
    const uint64_t window_us = now_us - m->window_began_us;
    m->turn_reads = 0;
    if (window_us >= MODERATION_WINDOW_US) {
        const uint64_t clients = (uint64_t)m->clients * MODERATION_WINDOW_US / window_us;
        m->pause_us = clients >= MODERATION_CLIENTS_MIN ? MODERATION_PAUSE_US : 0;
        m->clients = 0;
        m->windows++;
        m->window_began_us = now_us;
    }
    return reads > 0 && reads < MODERATION_TURN_READS ? m->pause_us : 0;
}

static inline void moderation_pause(uint32_t us)
{
    const struct timespec pause = { .tv_nsec = (long)us * 1000 };
    if (us > 0) (void)nanosleep(&pause, NULL); /* cut short by a signal it is as good */
}

#endif
