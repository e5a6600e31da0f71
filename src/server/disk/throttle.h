/* SPDX-License-Identifier: Apache-2.0 */
/* throttle: how long a snapshot stage sleeps between slices of work, to leave the CPU to clients. It reads no clock.
 *
 *  (1) It works a sixteenth of the time.
 *  (2) It works half the time while the snapshot is awaited, or while it has processed fewer bytes than the journal has
 *      grown. The next snapshot is due after twice that growth, and there must be a gap between two, because tombstones
 *      are not collected during a snapshot.
 *  (3) No sleep exceeds THROTTLE_SLEEP_NS_MAX, since a slice may have been slow only because the machine stalled. */
#ifndef QUIPU_SERVER_DISK_THROTTLE_H
#define QUIPU_SERVER_DISK_THROTTLE_H

#include <stdbool.h>
#include <stdint.h>

#define THROTTLE_SLEEP_NS_MAX 50000000u

struct throttle {
    uint64_t journal_bytes; /* total written when the stage began */
    uint64_t done_bytes;    /* the caller adds to it */
    uint64_t began_ns;      /* of the current slice; the caller sets it */
};

/* The sleep after a slice that ends now. journal_bytes: the total written to the journal. */
uint64_t throttle_sleep_ns(const struct throttle *t, uint64_t now_ns, uint64_t journal_bytes, bool is_awaited);

#endif
