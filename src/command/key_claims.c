/* SPDX-License-Identifier: Apache-2.0 */
#include "command/key_claims.h"

#include "command/counter.h"

#include <stdlib.h>

#define EXCLUSIVE_BIT UINT64_C(1)

void key_claims_init(struct key_claims *claims)
{
    *claims = (struct key_claims){ 0 };
    TAILQ_INIT(&claims->queue);
}

/* --- The keys of a claim --- */

static size_t key_count(const struct key_claim *claim)
{
    return claim->keys.len / sizeof(uint64_t);
}

static int compare_keys(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static bool has_key(const struct key_claim *claim, uint64_t key)
{
    return bsearch(&key, claim->keys.ptr, key_count(claim), sizeof key, compare_keys) != NULL;
}

static bool claims_conflict(const struct key_claim *a, const struct key_claim *b)
{
    if (!a->has_exclusive && !b->has_exclusive) return false;
    if ((a->is_computing && !b->has_writes) || (b->is_computing && !a->has_writes)) return false;
    if (a->keys.failed || b->keys.failed) return true;
    const struct key_claim *shorter = key_count(a) < key_count(b) ? a : b, *longer = shorter == a ? b : a;
    const uint64_t *keys = (const void *)shorter->keys.ptr;
    for (size_t i = 0; i < key_count(shorter); i++) {
        if (has_key(longer, keys[i] | EXCLUSIVE_BIT)) return true;
        if (keys[i] & EXCLUSIVE_BIT && has_key(longer, keys[i] & ~EXCLUSIVE_BIT)) return true;
    }
    return false;
}

static bool is_too_large(const struct command_context *c, struct key key)
{
    if (!key_name_is_valid(key.name)) return false;
    const struct key_ref ref = command_key_ref(c, key);
    struct name_buffer room;
    struct read_result reading;
    keyspace_get(c->service->keyspace, ref.hash, key_stored_name(&ref, &room), &reading);
    return reading.type != KEY_COUNTER && reading.value > KEY_CLAIM_MEMBERS_MAX;
}

void command_claim_key(struct command_context *c, struct bytes name, enum claim_mode mode)
{
    struct key_claim *claim = &c->claim;
    REQUIRE(claim->state == CLAIM_NONE);
    const struct key key = command_key(c, name);
    if (claim->has_begun && mode != CLAIM_EXCLUSIVE && is_too_large(c, key)) return; /* a job checks its own keys */
    const uint64_t entry = mode == CLAIM_EXCLUSIVE ? key.hash | EXCLUSIVE_BIT : key.hash & ~EXCLUSIVE_BIT;
    buffer_bytes(&claim->keys, bytes_of(&entry, sizeof entry));
    claim->has_exclusive |= mode == CLAIM_EXCLUSIVE;
    claim->has_writes |= mode != CLAIM_READ;
}

/* False if the request has no keys. */
static bool list_keys(struct command_context *c, claim_lister *list, const void *request)
{
    struct key_claim *claim = &c->claim;
    list(c, request);
    if (key_count(claim) > 1) qsort(claim->keys.ptr, key_count(claim), sizeof(uint64_t), compare_keys);
    return key_count(claim) > 0 || claim->keys.failed;
}

/* --- The queue --- */

/* Under the lock. The nearest claim before this one that conflicts with it, or NULL. */
static const struct key_claim *find_blocker(const struct key_claims *claims, const struct key_claim *claim)
{
    const struct key_claim *other =
        claim->state == CLAIM_NONE ? TAILQ_LAST(&claims->queue, claim_queue) : TAILQ_PREV(claim, claim_queue, entry);
    while (other && !claims_conflict(claim, other)) other = TAILQ_PREV(other, claim_queue, entry);
    return other;
}

/* Under the lock. With `next` NULL, it goes last. */
static void enqueue(struct key_claims *claims, struct key_claim *claim, struct key_claim *next)
{
    if (next)
        TAILQ_INSERT_BEFORE(next, claim, entry);
    else
        TAILQ_INSERT_TAIL(&claims->queue, claim, entry);
    atomic_fetch_add(&claims->count, 1);
}

static void dequeue(const struct service *service, struct key_claim *claim)
{
    struct key_claims *claims = service->claims;
    spinlock_take(&claims->lock);
    for (struct key_claim *later = claim; (later = TAILQ_NEXT(later, entry)) != NULL;) {
        if (later->blocker != claim) continue;
        later->blocker = NULL;
        service->ops->waker_wake(later->waker);
    }
    TAILQ_REMOVE(&claims->queue, claim, entry);
    atomic_fetch_sub(&claims->count, 1);
    spinlock_give(&claims->lock);
}

bool command_claim_is_first(struct command_context *c)
{
    struct key_claims *claims = c->service->claims;
    spinlock_take(&claims->lock);
    c->claim.is_computing = c->claim.is_computing && key_job_is_computing(c->jobs);
    const bool is_first = !find_blocker(claims, &c->claim);
    spinlock_give(&claims->lock);
    return is_first;
}

void command_release_keys(struct command_context *c)
{
    struct key_claim *claim = &c->claim;
    if (claim->state != CLAIM_NONE) dequeue(c->service, claim);
    if (claim->waker) c->service->ops->waker_free(claim->waker);
    buffer_release(&claim->keys);
    *claim = (struct key_claim){ 0 };
}

void command_hold_keys(struct command_context *c, claim_lister *list, const void *request)
{
    struct key_claims *claims = c->service->claims;
    struct key_claim *claim = &c->claim;
    command_release_keys(c);
    claim->has_begun = true;
    claim->is_computing = c->jobs && key_job_is_computing(c->jobs);
    if (!claims || !list_keys(c, list, request)) {
        command_release_keys(c);
        return;
    }
    spinlock_take(&claims->lock);
    struct key_claim *next = TAILQ_FIRST(&claims->queue);
    while (claim->has_exclusive && next && next->has_begun) next = TAILQ_NEXT(next, entry);
    enqueue(claims, claim, next);
    spinlock_give(&claims->lock);
    claim->state = CLAIM_HELD;
}

/* --- Waiting --- */

static void stop_waiting(void *handle)
{
    struct key_claim *claim = handle;
    if (claim->state == CLAIM_WAITING) claim->state = CLAIM_WOKEN;
}

static void on_wake(void *context)
{
    struct command_context *c = context;
    if (c->claim.state != CLAIM_WAITING) return;
    stop_waiting(&c->claim);
    blocked_complete(&c->blocked);
}

/* False if the last conflicting claim has been released meanwhile. */
static bool wait_in_queue(struct key_claims *claims, struct key_claim *claim)
{
    spinlock_take(&claims->lock);
    claim->blocker = find_blocker(claims, claim);
    const bool waits = claim->blocker != NULL;
    if (waits && claim->state == CLAIM_NONE) enqueue(claims, claim, NULL);
    spinlock_give(&claims->lock);
    if (waits) claim->state = CLAIM_WAITING;
    return waits;
}

enum err command_await_keys(struct command_context *c, claim_lister *list, const void *request)
{
    const struct service *service = c->service;
    struct key_claim *claim = &c->claim;
    REQUIRE(claim->state == CLAIM_NONE || claim->state == CLAIM_WOKEN);
    enum err err = ERR_OK;
    if ((claim->state == CLAIM_WOKEN || list_keys(c, list, request)) && !command_claim_is_first(c)) {
        if (!claim->waker) claim->waker = service->ops->waker_new(service->worker, on_wake, c);
        err = !claim->waker ? ERR_NOMEM : wait_in_queue(service->claims, claim) ? ERR_PARTIAL : ERR_OK;
    }
    if (claim->state == CLAIM_NONE) command_release_keys(c);
    if (err != ERR_PARTIAL) return err;
    blocked_prepare(&c->blocked);
    REQUIRE(blocked_on(&c->blocked, claim, stop_waiting) == ERR_OK);
    return ERR_PARTIAL;
}
