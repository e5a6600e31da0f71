/* SPDX-License-Identifier: Apache-2.0 */
/* Finding leaks without a sanitizer. The test needs `counts_allocations` in its meson.build, and has one thread. */
#ifndef QUIPU_TEST_UNIT_ALLOCATIONS_H
#define QUIPU_TEST_UNIT_ALLOCATIONS_H

#include <stdint.h>

/* The number of blocks from base/alloc.h that have not been freed. */
uint64_t allocations_live(void);

#endif
