/* SPDX-License-Identifier: Apache-2.0 */
/* bulk: names for stories that need a link to be busy. They are noise, so they take as long compressed as they do
 * plain. */
#ifndef QUIPU_SIM_BULK_H
#define QUIPU_SIM_BULK_H

#include "base/random.h"

#include <stddef.h>

/* Writes so many letters, and a NUL: the same for the same number, and others for another if they are a dozen. */
static inline const char *bulk_name(uint32_t number, size_t letters, char *into)
{
    struct random random;
    random_init(&random, number);
    for (size_t i = 0; i < letters; i++) into[i] = (char)('0' + random_below(&random, 'z' - '0' + 1));
    into[letters] = '\0';
    return into;
}

#endif
