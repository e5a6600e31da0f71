/* SPDX-License-Identifier: Apache-2.0 */
/* glob: Redis's patterns: * ? [a-z] [^a-z], and \ to escape a character. A match takes at most pattern length times
 * text length steps. */
#ifndef QUIPU_COMMAND_GLOB_H
#define QUIPU_COMMAND_GLOB_H

#include "base/bytes.h"

/* Case-insensitive, for settings and command names. */
bool glob_match(struct bytes pattern, struct bytes text);
/* Case-sensitive, for key names. */
bool glob_match_exactly(struct bytes pattern, struct bytes text);
/* Case-sensitive; adds the work done to *steps. */
bool glob_match_measured(struct bytes pattern, struct bytes text, uint64_t *steps);
/* A prefix common to all names that the pattern matches case-sensitively. */
struct bytes glob_prefix(struct bytes pattern);

#define GLOB_SET_MAX 32u
/* Selects the names that match any of its patterns, or all names if it has none. */
struct glob_set {
    struct bytes globs[GLOB_SET_MAX];
    uint32_t count;
};
bool glob_set_matches(const struct glob_set *set, struct bytes text, uint64_t *steps);
/* A prefix common to all names that the set can match. */
struct bytes glob_set_prefix(const struct glob_set *set);

#endif
