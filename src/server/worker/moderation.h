/* SPDX-License-Identifier: Apache-2.0 */
/* moderation: when a worker had better pause than go back to its sockets, as a network card holds its interrupts back.
 *
 * A worker that is faster than its clients finds one or two of them in each turn. Each turn costs a wait, a wake-up, a
 * commit and a write to the journal, which is more than a request does. While many clients speak, a pause of a tenth of
 * a millisecond lets several of them share all that.
 *  (1) Clients are counted, not requests: those few who wait for each answer before they ask again would only lose.
 *  (2) A turn that has served enough of them is not followed by a pause, so a worker that is behind never pauses.
 *  (3) Who sends long pipelines has chosen throughput. While nobody else speaks, fewer of these are enough and the
 *      pause is as long as eight of them need to come, up to 0.6 ms: so each of several workers has as much to commit
 *      as one would. But only if each takes about a millisecond anyway to come again. For them a turn that has served
 *      half of the clients is enough for (2). */
#ifndef QUIPU_SERVER_MODERATION_H
#define QUIPU_SERVER_MODERATION_H

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#define MODERATION_WINDOW_US 1000u
#define MODERATION_TURN_READS 12u       /* enough */
#define MODERATION_CLIENTS_MIN 20u      /* in a window: so two more are likely to come in a pause */
#define MODERATION_PAUSE_US 50u         /* to which Linux adds up to 50 */
#define MODERATION_BULK_BYTES_MIN 1024u /* of a read: some thirty commands */
#define MODERATION_BULK_CLIENTS_MIN 6u
#define MODERATION_BULK_AWAITED 8u
#define MODERATION_BULK_PAUSE_US_MAX 550u

/* Zero-initialised is ready for use. */
struct moderation {
    uint64_t windows; /* that have ended */
    uint64_t window_began_us;
    uint32_t clients, reads, bulk_reads; /* in this window */
    uint32_t turn_reads;
    /* By what the last window was like: a turn with fewer reads than are enough is followed by so long a pause. */
    uint32_t enough, pause_us;
};

/* Something was read from a client; is_bulk: a long pipeline. *heard is its own, and 0 at first. */
static inline void moderation_note(struct moderation *m, uint64_t *heard, bool is_bulk)
{
    m->clients += *heard != m->windows + 1;
    *heard = m->windows + 1;
    m->reads++;
    m->bulk_reads += is_bulk;
    m->turn_reads++;
}

/* clients: in a window. */
static inline uint32_t moderation_bulk_pause_us(uint64_t clients)
{
    const uint64_t us = MODERATION_BULK_AWAITED * MODERATION_WINDOW_US / clients;
    return us < MODERATION_BULK_PAUSE_US_MAX ? (uint32_t)us : MODERATION_BULK_PAUSE_US_MAX;
}

static inline void moderation_judge(struct moderation *m, uint64_t window_us)
{
    const uint64_t clients = (uint64_t)m->clients * MODERATION_WINDOW_US / window_us;
    const bool are_leisurely = m->reads - m->clients <= m->clients / 4;
    const bool is_bulk = m->bulk_reads == m->reads && are_leisurely && clients >= MODERATION_BULK_CLIENTS_MIN;
    m->pause_us = clients >= MODERATION_CLIENTS_MIN ? MODERATION_PAUSE_US : 0;
    if (is_bulk) m->pause_us = moderation_bulk_pause_us(clients);
    m->enough = is_bulk && m->clients / 2 < MODERATION_TURN_READS ? m->clients / 2 : MODERATION_TURN_READS;
}

/* A turn has ended: for how long to pause; 0: not at all. */
static inline uint32_t moderation_pause_us(struct moderation *m, uint64_t now_us)
{
    const uint32_t reads = m->turn_reads;
    const uint64_t window_us = now_us - m->window_began_us;
    m->turn_reads = 0;
    if (window_us >= MODERATION_WINDOW_US) {
        moderation_judge(m, window_us);
        m->clients = m->reads = m->bulk_reads = 0;
        m->windows++;
        m->window_began_us = now_us;
    }
    return reads > 0 && reads < m->enough ? m->pause_us : 0;
}

static inline void moderation_pause(uint32_t us)
{
    const struct timespec pause = { .tv_nsec = (long)us * 1000 };
    if (us > 0) (void)nanosleep(&pause, NULL); /* cut short by a signal it is as good */
}

#endif
