/* SPDX-License-Identifier: Apache-2.0 */
/* entropy: system randomness for the seeds and IDs that the core needs. */
#ifndef QUIPU_OS_ENTROPY_H
#define QUIPU_OS_ENTROPY_H

#include "base/bytes.h"

#include <stdint.h>

/* Neither ever returns zero; a system without randomness ends the process. */
uint64_t entropy_u64(void);
struct id128 entropy_id(void);

#endif
