/* SPDX-License-Identifier: Apache-2.0 */
/* work: what a transaction that has begun is spared, as it is done whole (keyspace_begin_work). Private to the
 * keyspace.
 */
#ifndef QUIPU_COUNT_KEYSPACE_WORK_H
#define QUIPU_COUNT_KEYSPACE_WORK_H

#include "keyspace/store/keyspace_shard.h"

/* Whoever writes at this moment does so for a transaction: the clock is held for nobody else, and nobody else is
 * served. */
static inline bool keyspace_is_held(const struct keyspace *k)
{
    return atomic_load_explicit(&k->clock_us, memory_order_relaxed) & CLOCK_HELD;
}

/* Whether a client's write is taken. */
MUST_USE static inline enum err keyspace_may_write(const struct keyspace *k)
{
    const enum err refused = keyspace_writes_refused(k);
    return refused != ERR_OK && keyspace_is_held(k) ? ERR_OK : refused;
}

#endif
