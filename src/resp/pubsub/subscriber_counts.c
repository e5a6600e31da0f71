/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/pubsub/subscriber_counts.h"

#include "base/alloc.h"
#include "base/lock.h"

#define BUCKETS (1u << 14)
#define LOCKS 64u /* lock striping over the buckets */

struct name_count {
    struct name_count *next;
    uint64_t hash, count;
    enum subscription_kind kind;
    size_t len;
    uint8_t name[];
};

struct subscriber_counts {
    struct spinlock locks[LOCKS];
    _Atomic(uint64_t) sizes[2];
    struct name_count *buckets[BUCKETS];
};

enum err subscriber_counts_new(struct subscriber_counts **ret_counts)
{
    *ret_counts = mem_alloc_zero(1, sizeof(struct subscriber_counts));
    return *ret_counts ? ERR_OK : ERR_NOMEM;
}

void subscriber_counts_free(struct subscriber_counts *counts)
{
    for (uint32_t i = 0; counts && i < BUCKETS; i++) REQUIRE(!counts->buckets[i]);
    mem_free(counts);
}

static struct spinlock *lock_of(struct subscriber_counts *counts, uint64_t hash)
{
    return &counts->locks[hash % BUCKETS / (BUCKETS / LOCKS)];
}

/* Returns the link to the entry, or the NULL link at which to insert it. */
static struct name_count **find_link(struct subscriber_counts *counts, enum subscription_kind kind, uint64_t hash,
                                     struct bytes name)
{
    struct name_count **at = &counts->buckets[hash % BUCKETS];
    while (*at) {
        const struct name_count *one = *at;
        if (one->hash == hash && one->kind == kind && bytes_equal(bytes_of(one->name, one->len), name)) break;
        at = &(*at)->next;
    }
    return at;
}

enum err subscriber_counts_add(struct subscriber_counts *counts, enum subscription_kind kind, uint64_t hash,
                               struct bytes name)
{
    struct name_count *created = mem_alloc(sizeof *created + name.len); /* allocate outside the lock */
    if (!created) return ERR_NOMEM;
    *created = (struct name_count){ .hash = hash, .count = 1, .kind = kind, .len = name.len };
    if (name.len > 0) memcpy(created->name, name.ptr, name.len);
    spinlock_take(lock_of(counts, hash));
    struct name_count **at = find_link(counts, kind, hash, name);
    const bool is_first = !*at;
    if (is_first) {
        *at = created;
        atomic_fetch_add(&counts->sizes[kind], 1);
    } else {
        (*at)->count++;
    }
    spinlock_give(lock_of(counts, hash));
    if (!is_first) mem_free(created);
    return ERR_OK;
}

void subscriber_counts_remove(struct subscriber_counts *counts, enum subscription_kind kind, uint64_t hash,
                              struct bytes name)
{
    spinlock_take(lock_of(counts, hash));
    struct name_count **at = find_link(counts, kind, hash, name), *one = *at;
    REQUIRE(one);
    const bool is_last = --one->count == 0;
    if (is_last) *at = one->next;
    if (is_last) atomic_fetch_sub(&counts->sizes[kind], 1);
    spinlock_give(lock_of(counts, hash));
    if (is_last) mem_free(one);
}

uint64_t subscriber_counts_get(struct subscriber_counts *counts, enum subscription_kind kind, uint64_t hash,
                               struct bytes name)
{
    spinlock_take(lock_of(counts, hash));
    const struct name_count *one = *find_link(counts, kind, hash, name);
    const uint64_t count = one ? one->count : 0;
    spinlock_give(lock_of(counts, hash));
    return count;
}

uint64_t subscriber_counts_size(const struct subscriber_counts *counts, enum subscription_kind kind)
{
    return atomic_load(&counts->sizes[kind]);
}

bool subscriber_counts_visit(struct subscriber_counts *counts, uint32_t *bucket, channel_visitor *visitor,
                             void *context)
{
    if (!atomic_load(&counts->sizes[SUBSCRIPTION_CHANNEL])) return false;
    spinlock_take(lock_of(counts, *bucket));
    for (const struct name_count *one = counts->buckets[*bucket]; one; one = one->next) {
        if (one->kind == SUBSCRIPTION_CHANNEL) visitor(context, bytes_of(one->name, one->len));
    }
    spinlock_give(lock_of(counts, *bucket));
    return ++*bucket < BUCKETS;
}
