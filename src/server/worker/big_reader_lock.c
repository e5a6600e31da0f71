/* SPDX-License-Identifier: Apache-2.0 */
#include "server/worker/big_reader_lock.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <uv.h>

struct worker_slot {
    _Alignas(64) uv_mutex_t lock;
};

struct big_reader_lock {
    uv_mutex_t exclusive; /* held by the worker that has or awaits exclusive mode */
    atomic_bool is_wanted;
    atomic_uint lock_users;
    uint32_t count;
    struct worker_slot slots[];
};

enum err big_reader_lock_new(uint32_t workers, struct big_reader_lock **ret_lock)
{
    struct big_reader_lock *s =
        aligned_alloc(_Alignof(struct big_reader_lock), sizeof *s + workers * sizeof s->slots[0]);
    if (!s) return ERR_NOMEM;
    *s = (struct big_reader_lock){ 0 };
    REQUIRE(uv_mutex_init(&s->exclusive) == 0); /* cannot fail on Linux with default attributes */
    for (; s->count < workers; s->count++) REQUIRE(uv_mutex_init(&s->slots[s->count].lock) == 0);
    *ret_lock = s;
    return ERR_OK;
}

void big_reader_lock_free(struct big_reader_lock *s)
{
    if (!s) return;
    for (uint32_t i = 0; i < s->count; i++) uv_mutex_destroy(&s->slots[i].lock);
    uv_mutex_destroy(&s->exclusive);
    free(s);
}

/* Yields to a pending upgrade, which would starve if busy workers kept retaking their own locks. */
void big_reader_lock_shared(struct big_reader_lock *s, uint32_t worker)
{
    if (atomic_load_explicit(&s->is_wanted, memory_order_relaxed)) {
        uv_mutex_lock(&s->exclusive);
        uv_mutex_unlock(&s->exclusive);
    }
    uv_mutex_lock(&s->slots[worker].lock);
}

void big_reader_unlock_shared(struct big_reader_lock *s, uint32_t worker)
{
    uv_mutex_unlock(&s->slots[worker].lock);
}

void big_reader_lock_upgrade(struct big_reader_lock *s, uint32_t worker)
{
    uv_mutex_unlock(&s->slots[worker].lock); /* otherwise two upgrades would deadlock */
    uv_mutex_lock(&s->exclusive);
    atomic_store_explicit(&s->is_wanted, true, memory_order_relaxed);
    for (uint32_t i = 0; i < s->count; i++) uv_mutex_lock(&s->slots[i].lock);
}

void big_reader_lock_downgrade(struct big_reader_lock *s, uint32_t worker)
{
    for (uint32_t i = 0; i < s->count; i++) {
        if (i != worker) uv_mutex_unlock(&s->slots[i].lock);
    }
    atomic_store_explicit(&s->is_wanted, false, memory_order_relaxed);
    uv_mutex_unlock(&s->exclusive);
}

atomic_uint *big_reader_key_lock_users(struct big_reader_lock *s)
{
    return s->count > 1 ? &s->lock_users : NULL;
}
