/* SPDX-License-Identifier: Apache-2.0 */
/* origin: detects a file-by-file copy of a data directory, without asking a peer.
 *
 * Each start replaces the file `origin` with one that holds its own creation time, or its inode number where the file
 * system records no such time. Copying preserves neither. A snapshot of the whole volume is not detected. */
#ifndef QUIPU_SERVER_DISK_ORIGIN_H
#define QUIPU_SERVER_DISK_ORIGIN_H

#include "base/bytes.h"

/* How far the node had written when it started. */
struct origin_position {
    struct id128 replica;
    uint64_t seq;
};

/* True from the first start in a copy until the position changes, so that a crash cannot hide the copy. */
bool origin_is_copy(int directory, const struct origin_position *now);
/* Replaces the file. `copied_at` is NULL unless origin_is_copy was true. Returns 0 or an errno. */
int origin_record(int directory, const struct origin_position *copied_at);

#endif
