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

#define MODERATION_PAUSE_US 50u /* to which Linux adds up to as much again */
#define MODERATION_WINDOW_US 1000u
#define MODERATION_CLIENTS_MIN 20u /* in a window: so two more are likely to come in a pause */
#define MODERATION_TURN_READS 12u  /* enough */

/* Zero-initialised is ready for use. */
struct moderation {
    uint64_t windows; /* that have ended */
    uint64_t window_began_us;
    uint32_t clients, turn_reads; /* in this window; in this turn */
    bool is_crowded;              /* the last window was */
};

/* Something was read from a client. *heard is its own, and 0 at first. */
static inline void moderation_note(struct moderation *m, uint64_t *heard)
{
    m->clients += *heard != m->windows + 1;
    *heard = m->windows + 1;
    m->turn_reads++;
}

/* A turn has ended: whether a pause is to follow. */
static inline bool moderation_pauses(struct moderation *m, uint64_t now_us)
{
    const uint32_t reads = m->turn_reads;
    const uint64_t window_us = now_us - m->window_began_us;
    m->turn_reads = 0;
    if (window_us >= MODERATION_WINDOW_US) {
        m->is_crowded = (uint64_t)m->clients * MODERATION_WINDOW_US >= MODERATION_CLIENTS_MIN * window_us;
        m->clients = 0;
        m->windows++;
        m->window_began_us = now_us;
    }
    return m->is_crowded && reads > 0 && reads < MODERATION_TURN_READS;
}

static inline void moderation_pause(void)
{
    const struct timespec pause = { .tv_nsec = MODERATION_PAUSE_US * 1000 };
    (void)nanosleep(&pause, NULL); /* cut short by a signal it is as good */
}

#endif
