/* SPDX-License-Identifier: Apache-2.0 */
/* slowlog: the process's most recent slow commands, for SLOWLOG. Any thread.
 *
 * Reading the clock costs as much as an increment. So a single-key command, which takes microseconds, is timed only if
 * the threshold is 0. An incremental command is timed without the pauses between its slices. */
#ifndef QUIPU_RESP_DIAGNOSTICS_SLOWLOG_H
#define QUIPU_RESP_DIAGNOSTICS_SLOWLOG_H

#include "base/bytes.h"
#include "base/lock.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define SLOWLOG_LEN_MAX 1024u

struct request;
struct resp_session;

/* Immutable once it is in the log. Reference-counted, by the log and its readers. */
struct slowlog_entry {
    atomic_uint refs;
    uint64_t id, at_s, us;
    uint32_t argc;       /* number of arguments shown */
    struct buffer texts; /* each as by buffer_string */
    char address[64];
    struct buffer name; /* of the client */
};

struct slowlog {
    atomic_int_fast64_t threshold_us; /* -1: nothing is logged */
    atomic_uint len_max;
    struct spinlock lock;
    uint64_t id_next;
    uint32_t first, len; /* the newest entry is at `first` */
    struct slowlog_entry *entries[SLOWLOG_LEN_MAX];
};

void slowlog_init(struct slowlog *l);
void slowlog_release(struct slowlog *l);

/* Whether a command of this duration is logged. */
static inline bool slowlog_wants(const struct slowlog *l, uint64_t us)
{
    const int64_t threshold_us = atomic_load_explicit(&l->threshold_us, memory_order_relaxed);
    return threshold_us >= 0 && us >= (uint64_t)threshold_us;
}
/* Copies the command in the form in which it is shown. NULL if out of memory. */
struct slowlog_entry *slowlog_entry_new(const struct resp_session *s, const struct request *q);
void slowlog_entry_drop(struct slowlog_entry *entry); /* accepts NULL */
/* Takes over the entry, which may be NULL. */
void slowlog_add(struct slowlog *l, struct slowlog_entry *entry, uint64_t us);

#endif
