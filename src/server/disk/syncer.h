/* SPDX-License-Identifier: Apache-2.0 */
/* syncer: a thread that syncs when it was asked to, but begins no more than once in a period. Under load it sleeps once
 * for each sync, and nobody has to wake it.
 *
 *   asked   x     x  x x   x x x                   x
 *   syncs   ##         ##         ##               ##
 *           | a period | a period |
 *
 *  (1) Each request is followed by a call that begins after it, unless the syncer is ended before.
 *  (2) A call that found nothing to sync begins no period. */
#ifndef QUIPU_SERVER_SYNCER_H
#define QUIPU_SERVER_SYNCER_H

#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>

struct syncer;

/* On the syncer's thread. Returns the period that began with the call, in ns; 0: there was nothing to do. */
typedef uint64_t syncer_sync(void *context);

/* Starts its thread. ERR_NOMEM: there is no memory or thread. */
MUST_USE enum err syncer_new(syncer_sync *sync, void *context, struct syncer **ret_syncer);
/* Waits for a call that is under way; none follows. It may still be asked. Calling it again is fine. */
void syncer_end(struct syncer *s);
void syncer_free(struct syncer *s); /* ends it; NULL is fine */

/* Any thread. Takes no lock if it was asked already. */
void syncer_ask(struct syncer *s);

#endif
