/* SPDX-License-Identifier: Apache-2.0 */
/* restored: what `quipu restore` leaves on a disk beside the journal. It goes wherever the disk goes. */
#ifndef QUIPU_SIM_RESTORED_H
#define QUIPU_SIM_RESTORED_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

struct restored {
    bool is_new;          /* the next start finds out the rest */
    struct id128 replica; /* whose own entries the backup has */
    uint64_t seq;         /* ... and up to where */
};

#endif
