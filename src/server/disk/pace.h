/* SPDX-License-Identifier: Apache-2.0 */
/* pace: how long a stage of a snapshot rests between two pieces of its work, so that clients keep the cores. It reads
 * no clock.
 *
 *  (1) It works a sixteenth of the time.
 *  (2) But half of it while something waits for the snapshot, or while it has not done as many bytes as the journal has
 *      grown by. The next is due after twice as many, and there must be time between two: no deleted counter is
 *      dropped during a snapshot.
 *  (3) No rest is longer than PACE_REST_NS_MAX: a piece may have taken long because the machine stood still. */
#ifndef QUIPU_SERVER_PACE_H
#define QUIPU_SERVER_PACE_H

#include <stdbool.h>
#include <stdint.h>

#define PACE_REST_NS_MAX 50000000u

struct pace {
    uint64_t journal_bytes; /* ever written, when the stage began */
    uint64_t done_bytes;    /* the caller's to add to */
    uint64_t began_ns;      /* the present piece; the caller's to set */
};

/* For a piece that ends now, when so many bytes were ever written to the journal. */
uint64_t pace_rest_ns(const struct pace *p, uint64_t now_ns, uint64_t journal_bytes, bool is_awaited);

#endif
