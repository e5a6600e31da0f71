/* SPDX-License-Identifier: Apache-2.0 */
/* prefix_counts: how many names share each prefix one level below a parent, where a level ends with a colon.
 *
 * Memory is bounded by the Misra-Gries algorithm. With up to PREFIXES_TRACKED_MAX prefixes, every count is exact.
 * Beyond that, rare prefixes are evicted, and a count that began after the first eviction is a lower bound. A prefix
 * with more than 1 / PREFIXES_TRACKED_MAX of the names is always kept. */
#ifndef QUIPU_COMMAND_PREFIX_COUNTS_H
#define QUIPU_COMMAND_PREFIX_COUNTS_H

#include "base/bytes.h"

#define PREFIXES_TRACKED_MAX 512u

struct prefix_count {
    uint64_t keys;
    uint64_t weight; /* `keys`, less one for each name that found no room */
    bool is_exact;
    size_t len;
    uint8_t text[];
};

/* Starts as zeroes, with a parent. */
struct prefix_counts {
    struct bytes parent;
    uint32_t count;
    bool has_evicted;
    struct prefix_count *prefixes[PREFIXES_TRACKED_MAX]; /* by length and text, until prefix_counts_sort */
};

/* Ignores a name that has no level below the parent. ERR_NOMEM. */
MUST_USE enum err prefix_counts_add(struct prefix_counts *c, struct bytes name);
/* The most common first. Nothing can be added afterwards. */
void prefix_counts_sort(struct prefix_counts *c);
void prefix_counts_release(struct prefix_counts *c);

#endif
