/* SPDX-License-Identifier: Apache-2.0 */
#include "server/worker/serving.h"

#include "base/alloc.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <uv.h>

struct place {
    _Alignas(64) uv_mutex_t lock;
};

struct serving {
    uv_mutex_t turn; /* of who is, or wants to be, alone */
    atomic_bool is_wanted;
    atomic_uint lock_users;
    uint32_t count;
    struct place places[];
};

enum err serving_new(uint32_t workers, struct serving **ret_serving)
{
    struct serving *s = aligned_alloc(_Alignof(struct serving), sizeof *s + workers * sizeof s->places[0]);
    if (!s) return ERR_NOMEM;
    *s = (struct serving){ 0 };
    REQUIRE(uv_mutex_init(&s->turn) == 0); /* on Linux it only fails for attributes that are not used */
    for (; s->count < workers; s->count++) REQUIRE(uv_mutex_init(&s->places[s->count].lock) == 0);
    *ret_serving = s;
    return ERR_OK;
}

void serving_free(struct serving *s)
{
    if (!s) return;
    for (uint32_t i = 0; i < s->count; i++) uv_mutex_destroy(&s->places[i].lock);
    uv_mutex_destroy(&s->turn);
    free(s);
}

/* Whoever wants to be alone would wait for long if busy workers took their own lock again and again. */
void serving_begin(struct serving *s, uint32_t worker)
{
    if (atomic_load_explicit(&s->is_wanted, memory_order_relaxed)) {
        uv_mutex_lock(&s->turn);
        uv_mutex_unlock(&s->turn);
    }
    uv_mutex_lock(&s->places[worker].lock);
}

void serving_end(struct serving *s, uint32_t worker)
{
    uv_mutex_unlock(&s->places[worker].lock);
}

void serving_begin_alone(struct serving *s, uint32_t worker)
{
    uv_mutex_unlock(&s->places[worker].lock); /* else two who want to be alone would wait for each other */
    uv_mutex_lock(&s->turn);
    atomic_store_explicit(&s->is_wanted, true, memory_order_relaxed);
    for (uint32_t i = 0; i < s->count; i++) uv_mutex_lock(&s->places[i].lock);
}

void serving_end_alone(struct serving *s, uint32_t worker)
{
    for (uint32_t i = 0; i < s->count; i++) {
        if (i != worker) uv_mutex_unlock(&s->places[i].lock);
    }
    atomic_store_explicit(&s->is_wanted, false, memory_order_relaxed);
    uv_mutex_unlock(&s->turn);
}

atomic_uint *serving_lock_users(struct serving *s)
{
    return s->count > 1 ? &s->lock_users : NULL;
}
