/* SPDX-License-Identifier: Apache-2.0 */
/* glob: Redis's patterns: * ? [a-z] [^a-z] and \ before a character that stands for itself. At most pattern times text
 * steps, whatever the pattern. */
#ifndef QUIPU_RESP_GLOB_H
#define QUIPU_RESP_GLOB_H

#include "base/bytes.h"

/* Case is ignored, as with settings and commands. */
bool glob_match(struct bytes pattern, struct bytes text);
/* Of names of counters. */
bool glob_match_exactly(struct bytes pattern, struct bytes text);
/* The same, and adds the steps that it took. */
bool glob_match_measured(struct bytes pattern, struct bytes text, uint64_t *steps);

#endif
