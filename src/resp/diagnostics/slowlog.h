/* SPDX-License-Identifier: Apache-2.0 */
/* slowlog: the latest commands of the process that took long, for SLOWLOG. Any thread.
 *
 * To read the clock costs as much as an increment. So a command about one counter, which takes microseconds, is only
 * timed if all commands are to be logged (a bound of 0). Long work is timed without the pauses in which others were
 * served. */
#ifndef QUIPU_RESP_SLOWLOG_H
#define QUIPU_RESP_SLOWLOG_H

#include "base/bytes.h"
#include "base/lock.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define SLOWLOG_LEN_MAX 1024u

struct request;
struct resp_session;

/* One command. Never changes once it is in the log; held by the log and by who reads it. */
struct slow {
    atomic_uint holders;
    uint64_t id, at_s, us;
    uint32_t argc;       /* arguments as they are shown */
    struct buffer texts; /* each behind its length, as uint32_t */
    char address[64];
    struct buffer name; /* of the client */
};

struct slowlog {
    atomic_int_fast64_t slower_us; /* shorter ones are left out; -1: nothing is logged */
    atomic_uint len_max;
    struct spinlock lock;
    uint64_t id_next;
    uint32_t first, len; /* the latest is at first */
    struct slow *slow[SLOWLOG_LEN_MAX];
};

void slowlog_init(struct slowlog *l);
void slowlog_release(struct slowlog *l);

/* Whether a command of this length belongs in it. */
static inline bool slowlog_wants(const struct slowlog *l, uint64_t us)
{
    const int64_t slower_us = atomic_load_explicit(&l->slower_us, memory_order_relaxed);
    return slower_us >= 0 && us >= (uint64_t)slower_us;
}
/* The command as it will be shown; NULL without memory. */
struct slow *slow_new(const struct resp_session *s, const struct request *q);
void slow_drop(struct slow *slow); /* NULL is fine */
/* Takes it over; NULL is fine. */
void slowlog_add(struct slowlog *l, struct slow *slow, uint64_t us);

#endif
