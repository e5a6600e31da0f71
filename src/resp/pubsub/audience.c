/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/pubsub/audience.h"

#include "base/alloc.h"
#include "base/lock.h"

#define HOMES (1u << 14)
#define LOCKS 64u /* each for its part of the homes, so that a visit holds none for long */

struct seat {
    struct seat *next;
    uint64_t hash, count;
    enum audience_kind kind;
    size_t len;
    uint8_t name[];
};

struct audience {
    struct spinlock locks[LOCKS];
    _Atomic(uint64_t) sizes[2];
    struct seat *homes[HOMES];
};

enum err audience_new(struct audience **ret_audience)
{
    *ret_audience = mem_alloc_zero(1, sizeof(struct audience));
    return *ret_audience ? ERR_OK : ERR_NOMEM;
}

void audience_free(struct audience *a)
{
    for (uint32_t i = 0; a && i < HOMES; i++) REQUIRE(!a->homes[i]);
    mem_free(a);
}

static struct spinlock *lock_of(struct audience *a, uint64_t hash)
{
    return &a->locks[hash % HOMES / (HOMES / LOCKS)];
}

/* Where the link to it is, or to be. */
static struct seat **seat_find(struct audience *a, enum audience_kind kind, uint64_t hash, struct bytes name)
{
    struct seat **at = &a->homes[hash % HOMES];
    while (*at) {
        const struct seat *one = *at;
        if (one->hash == hash && one->kind == kind && bytes_equal(bytes_of(one->name, one->len), name)) break;
        at = &(*at)->next;
    }
    return at;
}

enum err audience_join(struct audience *a, enum audience_kind kind, uint64_t hash, struct bytes name)
{
    struct seat *fresh = mem_alloc(sizeof *fresh + name.len); /* before the lock */
    if (!fresh) return ERR_NOMEM;
    *fresh = (struct seat){ .hash = hash, .count = 1, .kind = kind, .len = name.len };
    if (name.len > 0) memcpy(fresh->name, name.ptr, name.len);
    spinlock_take(lock_of(a, hash));
    struct seat **at = seat_find(a, kind, hash, name);
    const bool is_first = !*at;
    if (is_first) {
        *at = fresh;
        atomic_fetch_add(&a->sizes[kind], 1);
    } else {
        (*at)->count++;
    }
    spinlock_give(lock_of(a, hash));
    if (!is_first) mem_free(fresh);
    return ERR_OK;
}

void audience_leave(struct audience *a, enum audience_kind kind, uint64_t hash, struct bytes name)
{
    spinlock_take(lock_of(a, hash));
    struct seat **at = seat_find(a, kind, hash, name), *one = *at;
    REQUIRE(one);
    const bool is_last = --one->count == 0;
    if (is_last) *at = one->next;
    if (is_last) atomic_fetch_sub(&a->sizes[kind], 1);
    spinlock_give(lock_of(a, hash));
    if (is_last) mem_free(one);
}

uint64_t audience_of(struct audience *a, enum audience_kind kind, uint64_t hash, struct bytes name)
{
    spinlock_take(lock_of(a, hash));
    const struct seat *one = *seat_find(a, kind, hash, name);
    const uint64_t count = one ? one->count : 0;
    spinlock_give(lock_of(a, hash));
    return count;
}

uint64_t audience_size(const struct audience *a, enum audience_kind kind)
{
    return atomic_load(&a->sizes[kind]);
}

bool audience_visit(struct audience *a, uint32_t *home, audience_visitor *visitor, void *context)
{
    if (!atomic_load(&a->sizes[AUDIENCE_CHANNEL])) return false;
    spinlock_take(lock_of(a, *home));
    for (const struct seat *one = a->homes[*home]; one; one = one->next) {
        if (one->kind == AUDIENCE_CHANNEL) visitor(context, bytes_of(one->name, one->len));
    }
    spinlock_give(lock_of(a, *home));
    return ++*home < HOMES;
}
