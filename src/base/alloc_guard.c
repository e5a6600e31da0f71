/* SPDX-License-Identifier: Apache-2.0 */
#include "base/alloc_guard.h"

#include <stdatomic.h>

#define UNGUARDED_BYTES_MAX (64u << 10)

static alloc_guard *_Atomic installed;
static void *installed_context;
static atomic_uint_fast64_t pending_bytes;
static _Thread_local uint32_t depth;

void alloc_guard_install(alloc_guard *guard, void *context)
{
    installed_context = context;
    atomic_store(&installed, guard);
}

void alloc_guard_enter(void)
{
    depth++;
}

void alloc_guard_leave(void)
{
    depth--;
}

static alloc_guard *active_guard(void)
{
    return depth > 0 ? atomic_load(&installed) : NULL;
}

bool alloc_guard_allows(size_t bytes)
{
    alloc_guard *guard = active_guard();
    return !guard || guard(installed_context, bytes, atomic_load(&pending_bytes));
}

void *mem_resize_guarded(void *memory, size_t bytes)
{
    alloc_guard *guard = bytes > UNGUARDED_BYTES_MAX ? active_guard() : NULL;
    if (!guard) return mem_resize(memory, bytes);
    const uint64_t others = atomic_fetch_add(&pending_bytes, bytes);
    void *resized = guard(installed_context, bytes, others) ? mem_resize(memory, bytes) : NULL;
    atomic_fetch_sub(&pending_bytes, bytes);
    return resized;
}
