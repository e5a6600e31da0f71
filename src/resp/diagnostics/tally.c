/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/diagnostics/tally.h"

#include "base/alloc.h"

struct tally *tally_new(struct tallies *all)
{
    struct tally *t = mem_alloc_zero(1, sizeof *t);
    if (!t) return NULL;
    spinlock_take(&all->lock);
    t->next = all->first;
    all->first = t;
    spinlock_give(&all->lock);
    return t;
}

void tallies_release(struct tallies *all)
{
    while (all->first) {
        struct tally *t = all->first;
        all->first = t->next;
        mem_free(t);
    }
}

static void sum_add(struct tally_sum *sum, const struct command_tally *c)
{
    sum->calls += atomic_load_explicit(&c->calls, memory_order_relaxed);
    sum->failed += atomic_load_explicit(&c->failed, memory_order_relaxed);
    sum->rejected += atomic_load_explicit(&c->rejected, memory_order_relaxed);
    sum->us += atomic_load_explicit(&c->us, memory_order_relaxed);
}

static struct tally_sum sum_ever(struct tallies *all, uint32_t number)
{
    struct tally_sum sum = { 0 };
    spinlock_take(&all->lock);
    for (const struct tally *t = all->first; t; t = t->next) sum_add(&sum, &t->commands[number]);
    spinlock_give(&all->lock);
    return sum;
}

struct tally_sum tallies_sum(struct tallies *all, uint32_t number)
{
    struct tally_sum since = { 0 }, ever = sum_ever(all, number);
    sum_add(&since, &all->since[number]);
    return (struct tally_sum){ ever.calls - since.calls, ever.failed - since.failed, ever.rejected - since.rejected,
                               ever.us - since.us };
}

static uint64_t errors_ever(struct tallies *all, enum reply_error error)
{
    uint64_t sum = 0;
    spinlock_take(&all->lock);
    for (struct tally *t = all->first; t; t = t->next)
        sum += atomic_load_explicit(&t->errors[error], memory_order_relaxed);
    spinlock_give(&all->lock);
    return sum;
}

uint64_t tallies_errors(struct tallies *all, enum reply_error error)
{
    const uint64_t since = atomic_load(&all->errors_since[error]);
    return errors_ever(all, error) - since;
}

void tallies_reset(struct tallies *all)
{
    for (uint32_t i = 0; i < REPLY_ERROR_COUNT; i++) {
        atomic_store(&all->errors_since[i], errors_ever(all, (enum reply_error)i));
    }
    for (uint32_t i = 0; i < TALLY_COMMANDS_MAX; i++) {
        const struct tally_sum ever = sum_ever(all, i);
        atomic_store(&all->since[i].calls, ever.calls);
        atomic_store(&all->since[i].failed, ever.failed);
        atomic_store(&all->since[i].rejected, ever.rejected);
        atomic_store(&all->since[i].us, ever.us);
    }
}
