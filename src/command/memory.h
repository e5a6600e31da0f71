/* SPDX-License-Identifier: Apache-2.0 */
/* memory: estimating and admitting a request that consists of several writes (keyspace/write_cost.h). */
#ifndef QUIPU_COMMAND_MEMORY_H
#define QUIPU_COMMAND_MEMORY_H

#include "command/counter.h"
#include "node/meters.h"

/* Whether the process has a cap on its memory. */
static inline bool command_is_capped(const struct command_context *c)
{
    return keyspace_is_capped(c->service->keyspace);
}

/* After ERR_NOMEM: whether that cap was the cause. */
static inline bool command_was_refused_by_cap(void)
{
    return thread_was_refused_by_cap;
}

/* Whether that cap or --max-memory applies. */
static inline bool command_has_memory_limit(const struct command_context *c)
{
    return command_is_capped(c) || keyspace_bytes_limit(c->service->keyspace) > 0;
}

/* Whether new keys are refused, also inside an atomic section. */
static inline bool command_memory_is_full(const struct command_context *c)
{
    return keyspace_is_full(c->service->keyspace);
}

static inline bool command_reserve_is_exhausted(const struct command_context *c)
{
    return meter_reserve_state(c->service->keyspace, 0) == RESERVE_EXHAUSTED;
}

static inline bool command_can_store(const struct command_context *c, uint64_t stored_bytes)
{
    return keyspace_can_store(c->service->keyspace, stored_bytes);
}

/* Zero for a key that the user may not write. */
struct write_cost command_write_cost(const struct command_context *c, struct key key,
                                     const struct planned_write *write);
/* The cost of deleting all keys without waiting for a commit. */
struct write_cost command_flush_cost(const struct command_context *c);

/* Reserves the working memory. ERR_NOMEM. */
MUST_USE enum err command_reserve(struct command_context *c, struct write_cost cost);

#endif
