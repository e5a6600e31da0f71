/* SPDX-License-Identifier: Apache-2.0 */
/* restored: the marker that `quipu restore` leaves next to the journal. It is copied and lost with the disk. */
#ifndef QUIPU_SIM_WORLD_RESTORED_H
#define QUIPU_SIM_WORLD_RESTORED_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

struct restored {
    bool is_new;          /* the next start fills in the other fields */
    struct id128 replica; /* the replica that wrote the backup */
    uint64_t seq;         /* its last seq in the backup */
};

#endif
