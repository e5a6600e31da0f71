/* SPDX-License-Identifier: Apache-2.0 */
/* member_status: what a member reports about itself in FRAME_STATUS. */
#ifndef QUIPU_CLUSTER_MEMBER_STATUS_H
#define QUIPU_CLUSTER_MEMBER_STATUS_H

#include "base/bytes.h"

#define MEMBER_VERSION_BYTES 64u

/* Measured outside the core, which only passes it on. */
struct member_usage {
    char version[MEMBER_VERSION_BYTES];   /* printable ASCII, padded with NULs; empty: nothing was reported */
    uint64_t memory_bytes;                /* resident */
    uint64_t disk_bytes, disk_free_bytes; /* both 0 without a data directory */
};

struct member_status {
    bool is_ready;     /* as /readyz */
    bool is_outranked; /* it knows of a member that precedes it as the primary */
    uint32_t rank;     /* 0: not caught up. Members that caught up earlier have lower ranks */
    struct member_usage usage;
};

void member_status_write(struct buffer *out, const struct member_status *status);
/* Ignores unknown flags and trailing bytes, which later versions may add. ERR_CORRUPT. */
MUST_USE enum err member_status_read(struct bytes body, struct member_status *ret_status);

#endif
