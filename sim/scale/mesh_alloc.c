/* SPDX-License-Identifier: Apache-2.0 */
/* mesh_alloc: an implementation of base/alloc.h that counts the core's memory. It replaces base/alloc.c, because the
 * linker prefers the program's own definitions to a library's. */
#include "base/alloc.h"
#include "sim/scale/mesh.h"

#include <malloc.h>
#include <stdlib.h>

static uint64_t allocated;

static void *account(void *memory)
{
    if (memory) allocated += malloc_usable_size(memory);
    return memory;
}

void *mem_alloc(size_t bytes)
{
    return account(malloc(bytes ? bytes : 1));
}

void *mem_alloc_zero(size_t count, size_t size)
{
    return account(calloc(count ? count : 1, size ? size : 1));
}

void *mem_resize(void *memory, size_t bytes)
{
    size_t before = malloc_usable_size(memory);
    void *resized = realloc(memory, bytes ? bytes : 1);
    if (resized) allocated -= before;
    return account(resized);
}

void mem_free(void *memory)
{
    allocated -= malloc_usable_size(memory);
    free(memory);
}

/* No allocation failures are injected here. */
void mem_tolerate_failure(void) {}

uint64_t mesh_memory_bytes(void)
{
    return allocated;
}
