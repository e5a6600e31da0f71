/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/allocations.h"

#include <stddef.h>

/* The linker's --wrap sends the calls of each function to __wrap_NAME, and names the original __real_NAME. */
void *real_alloc(size_t bytes) __asm__("__real_mem_alloc");
void *real_alloc_zero(size_t count, size_t size) __asm__("__real_mem_alloc_zero");
void *real_resize(void *memory, size_t bytes) __asm__("__real_mem_resize");
void real_free(void *memory) __asm__("__real_mem_free");
void *counted_alloc(size_t bytes) __asm__("__wrap_mem_alloc");
void *counted_alloc_zero(size_t count, size_t size) __asm__("__wrap_mem_alloc_zero");
void *counted_resize(void *memory, size_t bytes) __asm__("__wrap_mem_resize");
void counted_free(void *memory) __asm__("__wrap_mem_free");

static uint64_t live;

uint64_t allocations_live(void)
{
    return live;
}

static void *count_new(void *memory)
{
    live += memory != NULL;
    return memory;
}

void *counted_alloc(size_t bytes)
{
    return count_new(real_alloc(bytes));
}

void *counted_alloc_zero(size_t count, size_t size)
{
    return count_new(real_alloc_zero(count, size));
}

void *counted_resize(void *memory, size_t bytes)
{
    return memory ? real_resize(memory, bytes) : count_new(real_resize(NULL, bytes));
}

void counted_free(void *memory)
{
    live -= memory != NULL;
    real_free(memory);
}
