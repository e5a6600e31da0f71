/* SPDX-License-Identifier: Apache-2.0 */
/* address_space: the cap on the process's virtual memory (RLIMIT_AS, ulimit -v), and the room under it. */
#ifndef QUIPU_OS_ADDRESS_SPACE_H
#define QUIPU_OS_ADDRESS_SPACE_H

#include <stdbool.h>
#include <stdint.h>

/* In bytes; 0 if there is none. It allocates nothing. */
uint64_t address_space_cap(void);

/* Call once, before the next two. False if there is no cap, or /proc does not tell how much is in use. */
bool address_space_watch(void);
/* Any thread. The bytes that are free, less a margin for small allocations and for threads that start late. */
uint64_t address_space_room(void);
/* Whether that many bytes are free. It purges the allocator's unused memory first, if necessary. */
bool address_space_has_room(uint64_t bytes);

#endif
