/* SPDX-License-Identifier: Apache-2.0 */
/* memory_contents: what the keyspace's memory holds, for monitoring. Any thread.
 *
 *  (1) The sizes come from a stratified sample of bounded size, so writes need no bookkeeping for them.
 *  (2) MEMORY_OTHER is the rest of the exact total, because a sample would miss a few large values among many keys.
 *  (3) Meters keep their ids in few cells of several kilobytes, which single draws would mostly miss. So the cells that
 *      follow each draw are searched for those too. They are adjacent in memory, which makes that cheap. */
#ifndef QUIPU_KEYSPACE_OPS_MEMORY_CONTENTS_H
#define QUIPU_KEYSPACE_OPS_MEMORY_CONTENTS_H

#include "keyspace/keyspace.h"

enum memory_kind {
    MEMORY_ENDED_REQUESTS,
    MEMORY_METER_MINUTES,
    MEMORY_METER_HOURS,
    MEMORY_METER_DAYS,
    MEMORY_METER_IDS,
    MEMORY_TOMBSTONES,
    MEMORY_OTHER,
    MEMORY_KINDS
};

struct memory_contents {
    uint64_t bytes[MEMORY_KINDS]; /* they add up to keyspace_bytes */
};

struct memory_contents keyspace_memory_contents(const struct keyspace *k);

#endif
