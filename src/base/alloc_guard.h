/* SPDX-License-Identifier: Apache-2.0 */
/* alloc_guard: refuses large buffers before the allocator has to. A client's buffer that cannot grow fails only that
 * client's request, but a commit that finds no memory ends the process. So a thread enters the guard while it works for
 * a client, and the guard keeps room for everything else. */
#ifndef QUIPU_BASE_ALLOC_GUARD_H
#define QUIPU_BASE_ALLOC_GUARD_H

#include "base/alloc.h"

/* `pending_bytes` were allowed to other threads, which may not have allocated them yet. */
typedef bool alloc_guard(void *context, uint64_t bytes, uint64_t pending_bytes);
/* Once for the process. Until then, nothing is refused. */
void alloc_guard_install(alloc_guard *guard, void *context);

/* The guard applies to the calling thread between these two. They may nest. */
void alloc_guard_enter(void);
void alloc_guard_leave(void);

/* For callers that allocate in many small pieces. */
bool alloc_guard_allows(size_t bytes);
/* As mem_resize. Above 64 KiB, it also returns NULL if the guard refuses. The server bounds the sum of
 * smaller buffers (server/worker/client_memory.h). */
MUST_USE void *mem_resize_guarded(void *memory, size_t bytes);

#endif
