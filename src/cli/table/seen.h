/* SPDX-License-Identifier: Apache-2.0 */
/* seen: facts about earlier rows of a file, by 64-bit hash. An entry takes at most 64 bytes, also while the table
 * grows. Zero-initialized, it is empty. GLib ends the process if it gets no memory. */
#ifndef QUIPU_CLI_TABLE_SEEN_H
#define QUIPU_CLI_TABLE_SEEN_H

#include "base/bytes.h"

struct seen_entry {
    uint32_t line, value;
};

struct seen {
    void *table; /* a GHashTable */
};

/* Never 0. Derived ids contain it, so keep the method. */
uint64_t seen_hash(struct bytes bytes, uint64_t seed);
/* An entry that is not in the table has only zeroes. */
struct seen_entry seen_get(const struct seen *s, uint64_t hash);
void seen_put(struct seen *s, uint64_t hash, uint64_t line, uint32_t value);
/* Like seen_get, but also stores the entry if it is new. Its line must not be 0. */
struct seen_entry seen_add(struct seen *s, uint64_t hash, uint64_t line, uint32_t value);
void seen_release(struct seen *s);

#endif
