/* SPDX-License-Identifier: Apache-2.0 */
/* machine: the processors and memory that this process can use, within the limits of its container. */
#ifndef QUIPU_OS_MACHINE_H
#define QUIPU_OS_MACHINE_H

#include <stdint.h>

unsigned machine_cpus(void);         /* at least 1 */
uint64_t machine_memory_bytes(void); /* 0: unknown */

#endif
