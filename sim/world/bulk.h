/* SPDX-License-Identifier: Apache-2.0 */
/* bulk: long random names for scenarios that need a busy link. They do not compress. */
#ifndef QUIPU_SIM_WORLD_BULK_H
#define QUIPU_SIM_WORLD_BULK_H

#include "base/random.h"

#include <stddef.h>

/* Writes `letters` characters and a NUL, determined by `number`. From about 12 letters on, names are unique. */
static inline const char *bulk_name(uint32_t number, size_t letters, char *into)
{
    struct random random;
    random_init(&random, number);
    for (size_t i = 0; i < letters; i++) into[i] = (char)('0' + random_below(&random, 'z' - '0' + 1));
    into[letters] = '\0';
    return into;
}

#endif
