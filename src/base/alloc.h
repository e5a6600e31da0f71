/* SPDX-License-Identifier: Apache-2.0 */
/* alloc: the core's only allocator, so that tests can fail the nth allocation, for every n. Callers handle a NULL
 * return as ERR_NOMEM; nothing here ends the process. */
#ifndef QUIPU_BASE_ALLOC_H
#define QUIPU_BASE_ALLOC_H

#include "base/err.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* As malloc, calloc and realloc; a size of 0 counts as 1. Multiplication of count and size is checked. */
MUST_USE void *mem_alloc(size_t bytes);
MUST_USE void *mem_alloc_zero(size_t count, size_t size);
MUST_USE void *mem_resize(void *memory, size_t bytes);
/* Makes an array with room for *cap items hold `needed`, by doubling. `array` is the address of its pointer.
 * ERR_NOMEM: nothing has changed. */
MUST_USE enum err mem_reserve(void *array, uint32_t *cap, uint64_t needed, size_t item_bytes);
/* The same, but grows the array to exactly `needed` items, and zeroes the new ones. */
MUST_USE enum err mem_extend(void *array, uint32_t *count, uint64_t needed, size_t item_bytes);
void mem_free(void *memory); /* NULL is fine */

/* Tests only: fails the nth allocation from now (1 is the next), once; 0 disables this. Not thread-safe. */
void mem_fail_at(uint64_t nth);
/* Records that the caller continues after a failed allocation without reporting an error. */
void mem_tolerate_failure(void);
/* Whether the injected failure was tolerated. */
bool mem_failure_was_tolerated(void);
/* Requests made since mem_fail_at was last called with a value above 0. */
uint64_t mem_requests(void);

#ifdef QUIPU_FORCE
/* Simulator build only: the bytes currently allocated. Not thread-safe. */
uint64_t mem_allocated(void);
#endif

#endif
