/* SPDX-License-Identifier: Apache-2.0 */
#include "server/worker/big_reader_lock.h"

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
    struct big_reader_lock *l =
        aligned_alloc(_Alignof(struct big_reader_lock), sizeof *l + workers * sizeof l->slots[0]);
    if (!l) return ERR_NOMEM;
    *l = (struct big_reader_lock){ 0 };
    REQUIRE(uv_mutex_init(&l->exclusive) == 0); /* cannot fail on Linux with default attributes */
    for (; l->count < workers; l->count++) REQUIRE(uv_mutex_init(&l->slots[l->count].lock) == 0);
    *ret_lock = l;
    return ERR_OK;
}

void big_reader_lock_free(struct big_reader_lock *l)
{
    if (!l) return;
    for (uint32_t i = 0; i < l->count; i++) uv_mutex_destroy(&l->slots[i].lock);
    uv_mutex_destroy(&l->exclusive);
    free(l);
}

/* Yields to a pending upgrade, which would starve if busy workers kept retaking their own locks. */
void big_reader_lock_shared(struct big_reader_lock *l, uint32_t worker)
{
    if (atomic_load_explicit(&l->is_wanted, memory_order_relaxed)) {
        uv_mutex_lock(&l->exclusive);
        uv_mutex_unlock(&l->exclusive);
    }
    uv_mutex_lock(&l->slots[worker].lock);
}

void big_reader_unlock_shared(struct big_reader_lock *l, uint32_t worker)
{
    uv_mutex_unlock(&l->slots[worker].lock);
}

void big_reader_lock_upgrade(struct big_reader_lock *l, uint32_t worker)
{
    uv_mutex_unlock(&l->slots[worker].lock); /* otherwise two upgrades would deadlock */
    uv_mutex_lock(&l->exclusive);
    atomic_store_explicit(&l->is_wanted, true, memory_order_relaxed);
    for (uint32_t i = 0; i < l->count; i++) uv_mutex_lock(&l->slots[i].lock);
}

void big_reader_lock_downgrade(struct big_reader_lock *l, uint32_t worker)
{
    for (uint32_t i = 0; i < l->count; i++) {
        if (i != worker) uv_mutex_unlock(&l->slots[i].lock);
    }
    atomic_store_explicit(&l->is_wanted, false, memory_order_relaxed);
    uv_mutex_unlock(&l->exclusive);
}

atomic_uint *big_reader_key_lock_users(struct big_reader_lock *l)
{
    return l->count > 1 ? &l->lock_users : NULL;
}
