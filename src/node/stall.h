/* SPDX-License-Identifier: Apache-2.0 */
/* stall: after a stall, a node runs no write from a connection that has closed. Its client has timed out, and may have
 * retried on another node and moved on. Workers and the simulator decide this here. Times are those of the node's
 * monotonic clock.
 *
 *  (1) Input is delayed if the connection has not been served for STALL_MS, and the node has noticed a stall. That
 *      holds until DISCARD_MS after the catch-up, for input that arrives late because the whole machine had stopped,
 *      and for requests that were blocked at any moment of that time.
 *  (2) Input is also delayed if it waited in the socket for STALL_MS. This covers stalls that the node overlooks
 *      because it had no step planned, and those of a single worker. The check costs a system call, so a worker makes
 *      it only after a gap in its own work.
 *  (3) So are requests that were blocked for STALL_MS while the node caught up for another reason, as after a restart,
 *      or while its disk kept it from taking the region lock.
 *  (4) Other input always runs, so a client may send and close at once.
 *  (5) A connection that has delayed input and is closed, or half-closed, is abandoned permanently. */
#ifndef QUIPU_NODE_STALL_H
#define QUIPU_NODE_STALL_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define STALL_MS 200u
#define DISCARD_MS 1000u
#define ARRIVAL_ERROR_MS 20u /* the kernel counts in ticks */

/* Written by the node (replication/catch_up.c), read by any thread. */
struct stall_status {
    atomic_uint_fast64_t stepped_ms;           /* a recent step */
    atomic_uint_fast64_t stall_at_ms;          /* a step at or after this time is a stall; 0: none is */
    atomic_uint_fast64_t began_ms, resumed_ms; /* the latest stall that the node has noticed lies between these */
    atomic_uint_fast64_t discards_until_ms;    /* UINT64_MAX while it catches up after that */
    atomic_uint_fast64_t held_until_ms; /* the end of the latest catch-up or initial sync; UINT64_MAX during one */
    atomic_uint_fast64_t disk_until_ms; /* likewise for a wait for the disk (replication/lock_role.c) */
};

/* One per worker. */
struct stall_watch {
    uint64_t served_ms, asks_until_ms;
};

enum input_state { INPUT_TIMELY, INPUT_DELAYED, INPUT_ABANDONED };

/* One per connection. */
struct stall_client {
    enum input_state state;
    uint64_t served_ms;        /* 0: never */
    uint64_t delayed_since_ms; /* at the earliest; unless the input is timely */
};

/* Also true for a worker that wakes before the node does. */
static inline bool stall_is_unnoticed(const struct stall_status *s, uint64_t now_ms)
{
    const uint64_t at_ms = atomic_load(&s->stall_at_ms);
    return at_ms > 0 && now_ms >= at_ms;
}

/* Call before a connection is served. True: it has not been served for a while, so call stall_check_read or
 * stall_check_resumed. */
static inline bool stall_begin_check(struct stall_watch *w, struct stall_client *c, uint64_t now_ms, bool has_read)
{
    if (now_ms - w->served_ms >= STALL_MS) w->asks_until_ms = now_ms + DISCARD_MS;
    w->served_ms = now_ms;
    if (has_read && c->state == INPUT_DELAYED) c->state = INPUT_TIMELY; /* the delayed requests have run */
    return c->state == INPUT_TIMELY && (c->served_ms == 0 || now_ms - c->served_ms >= STALL_MS);
}

/* Whether the connection's input is certainly timely, without any of these checks. */
static inline bool stall_is_excluded(const struct stall_client *c, uint64_t now_ms)
{
    return c->state == INPUT_TIMELY && now_ms - c->served_ms < STALL_MS;
}

/* Whether stall_check_read needs waited_ms, or can take 0. */
static inline bool stall_needs_wait(const struct stall_watch *w, uint64_t now_ms)
{
    return now_ms < w->asks_until_ms;
}

/* For input that has just been read, and lay in the socket for waited_ms. */
void stall_check_read(struct stall_watch *w, struct stall_client *c, const struct stall_status *s, uint64_t now_ms,
                      uint64_t waited_ms);
/* For a connection that was blocked, and resumes with input that was read earlier. */
void stall_check_resumed(struct stall_client *c, const struct stall_status *s, uint64_t now_ms);
/* Call after those, and each time that a connection with delayed input is served. Then set its served_ms. */
void stall_check_closed(struct stall_client *c, bool is_closed);

#endif
