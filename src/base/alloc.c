/* SPDX-License-Identifier: Apache-2.0 */
#include "base/alloc.h"

#include <stdlib.h>
#include <string.h>

/* Read on every allocation; written only by tests, before any thread starts. */
static struct {
    bool on, tolerated;
    uint64_t nth, requests;
} plan;

static bool plan_fails(void)
{
    return plan.on && ++plan.requests == plan.nth;
}

#ifdef QUIPU_FORCE
/* Each allocation is prefixed with its size, padded to keep maximum alignment. */
#define SIZE_BYTES 16u
static uint64_t allocated;

static void *track_allocation(uint8_t *piece, size_t bytes)
{
    if (!piece) return NULL;
    memcpy(piece, &bytes, sizeof bytes);
    allocated += bytes;
    return piece + SIZE_BYTES;
}

static uint8_t *untrack_allocation(void *memory)
{
    size_t bytes;
    if (!memory) return NULL;
    uint8_t *piece = (uint8_t *)memory - SIZE_BYTES;
    memcpy(&bytes, piece, sizeof bytes);
    allocated -= bytes;
    return piece;
}

uint64_t mem_allocated(void)
{
    return allocated;
}

void *mem_alloc(size_t bytes)
{
    if (plan_fails() || bytes > SIZE_MAX - SIZE_BYTES) return NULL;
    return track_allocation(malloc(SIZE_BYTES + bytes), bytes);
}

void *mem_alloc_zero(size_t count, size_t size)
{
    size_t bytes;
    if (plan_fails() || __builtin_mul_overflow(count, size, &bytes) || bytes > SIZE_MAX - SIZE_BYTES) return NULL;
    return track_allocation(calloc(1, SIZE_BYTES + bytes), bytes);
}

void *mem_resize(void *memory, size_t bytes)
{
    size_t before = 0;
    if (plan_fails() || bytes > SIZE_MAX - SIZE_BYTES) return NULL;
    if (memory) memcpy(&before, (uint8_t *)memory - SIZE_BYTES, sizeof before);
    uint8_t *piece = realloc(memory ? (uint8_t *)memory - SIZE_BYTES : NULL, SIZE_BYTES + bytes);
    if (!piece) return NULL;
    allocated -= before;
    return track_allocation(piece, bytes);
}

void mem_free(void *memory)
{
    free(untrack_allocation(memory));
}
#else
void *mem_alloc(size_t bytes)
{
    return plan_fails() ? NULL : malloc(bytes ? bytes : 1);
}

void *mem_alloc_zero(size_t count, size_t size)
{
    return plan_fails() ? NULL : calloc(count ? count : 1, size ? size : 1);
}

void *mem_resize(void *memory, size_t bytes)
{
    return plan_fails() ? NULL : realloc(memory, bytes ? bytes : 1);
}

void mem_free(void *memory)
{
    free(memory);
}
#endif

void mem_fail_at(uint64_t nth)
{
    plan.on = nth > 0;
    plan.nth = nth;
    plan.requests = 0;
    if (plan.on) plan.tolerated = false;
}

void mem_tolerate_failure(void)
{
    if (plan.on) plan.tolerated = true;
}

bool mem_failure_was_tolerated(void)
{
    return plan.tolerated;
}

uint64_t mem_requests(void)
{
    return plan.requests;
}
