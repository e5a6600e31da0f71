/* SPDX-License-Identifier: Apache-2.0 */
/* turns: long work on one loop, done in slices. In each turn of the loop one of those who have some does a slice, then
 * it is the next one's turn: however many they are, everybody else waits for one slice. All of it on the loop's thread.
 */
#ifndef QUIPU_SERVER_TURNS_H
#define QUIPU_SERVER_TURNS_H

#include "base/err.h"

#include <uv.h>

struct taker; /* who takes turns */

struct turns {
    uv_idle_t idle; /* active while there is somebody: the loop does not sleep then */
    struct taker *first, **last;
};

void turns_init(struct turns *t, uv_loop_t *loop);
/* Nobody takes part any more. */
void turns_close(struct turns *t);

/* The first call comes in a later turn. ERR_NOMEM. */
MUST_USE enum err turns_join(struct turns *t, void (*turn)(void *context), void *context, struct taker **ret_taker);
/* No more calls; may be used within one. */
void turns_leave(void *handle);

#endif
