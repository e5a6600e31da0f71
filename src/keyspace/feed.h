/* SPDX-License-Identifier: Apache-2.0 */
/* feed: a ring of the last FEED_RECORDS changes, for notifications.
 *
 * Local writes do not touch it. A change is recorded when its commit is published (once per counter and commit), when a
 * peer's block is merged, and when a key expires, by the node loop or by the reader that finds it expired. So an
 * increment costs the same with or without subscribers, and a hot counter does not fill the ring. A restart cannot undo
 * a change that is reported after keyspace_unsynced_commit.
 *  (1) Changes are numbered from 1, starting at feed_start. Nothing is recorded before.
 *  (2) A record has no value. Reading the key after the record shows this change or a later one.
 *  (3) Writers never wait for a reader. A reader whose records were overwritten gets ERR_STALE.
 *  (4) The lock is held only to copy a few records, and may be taken inside a stripe's.
 *  (5) While a commit may be aborted (proposal.h), new records are held back from readers. */
#ifndef QUIPU_KEYSPACE_FEED_H
#define QUIPU_KEYSPACE_FEED_H

#include "base/err.h"
#include "base/lock.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define FEED_RECORDS (64u << 10) /* 1 MiB, some 50 ms at a million changes a second */

/* Named as in Redis. The events of one commit are combined. */
enum feed_event {
    FEED_NEW = 1,
    FEED_SET = 2,
    FEED_INCRBY = 4,
    FEED_EXPIRE = 8,
    FEED_PERSIST = 16,
    FEED_DEL = 32,
    FEED_EXPIRED = 64,
    FEED_HSET = 128,
    FEED_HINCRBY = 256,
    FEED_HDEL = 512,
    FEED_ZADD = 1 << 10,
    FEED_ZINCR = 1 << 11,
    FEED_ZREM = 1 << 12,
    FEED_SADD = 1 << 13,
    FEED_SREM = 1 << 14,
    FEED_PFADD = 1 << 15,
    FEED_RECORD = 1 << 16,
    FEED_FRACTION = 1 << 17,  /* accompanies an increment whose amount was not an integer */
    FEED_TENTATIVE = 1 << 18, /* only while held: whether the key appeared or vanished depends on the proposal */
};

struct feed_record {
    uint64_t cell;   /* a cell_ref */
    uint32_t hash;   /* the low half of the key's hash */
    uint32_t events; /* 0: the value changed without an event */
};

struct feed {
    struct spinlock lock;
    _Atomic(uint64_t) last; /* the number of the newest record that readers get */
    uint64_t held_count;    /* the records after that one */
    bool is_held;
    _Atomic(struct feed_record *) records; /* NULL before feed_start */
    atomic_uint classes;                   /* the enabled event classes of the whole process (resp/pubsub/notify.h) */
};

void feed_release(struct feed *f);
/* Starts recording. Idempotent, and safe from any thread. ERR_NOMEM. */
MUST_USE enum err feed_start(struct feed *f);
static inline bool feed_is_on(const struct feed *f)
{
    return atomic_load_explicit(&f->records, memory_order_relaxed) != NULL;
}
static inline uint64_t feed_last(const struct feed *f)
{
    return atomic_load(&f->last);
}
/* Only after feed_start. */
void feed_note(struct feed *f, const struct feed_record *record);
/* Rule (5). Unless `is_confirmed`, tentative records lose FEED_NEW, FEED_DEL and FEED_EXPIRED. */
void feed_hold(struct feed *f);
void feed_resume(struct feed *f, bool is_confirmed);
/* Copies up to `max` records that follow number `after`; *ret_count is 0 if there are none. ERR_STALE: the next one was
 * overwritten, or `after` is in the future. */
MUST_USE enum err feed_read(struct feed *f, uint64_t after, uint32_t max, struct feed_record *ret_records,
                            uint32_t *ret_count);

#endif
