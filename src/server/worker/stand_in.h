/* SPDX-License-Identifier: Apache-2.0 */
/* stand_in: a thread that runs another's loop while that one is away for longer than it meant to be. So a worker can
 * wait for a disk that is mostly quick, and those of its clients who need no disk are served when it is not. As long as
 * the worker is back in time nobody is woken: it costs one system call, which sets a timer.
 *
 *   worker:    claim, leave ....... fdatasync hangs ....... return (waits for the end of a turn)
 *   stand-in:               | 1 ms | turn, turn, turn ...  turn |
 *
 *  (1) One thread at a time runs a loop, and each sees all that the one before it did.
 *  (2) It stands in for one at a time, as one at a time can sync the journal. */
#ifndef QUIPU_SERVER_STAND_IN_H
#define QUIPU_SERVER_STAND_IN_H

#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#define WORKER_STACK_BYTES (8u << 20) /* Lua nests 200 C calls with an 8 KiB buffer each, whatever ulimit -s says */

struct stand_in;

/* Starts its thread. ERR_NOMEM: there is no memory, thread or descriptor. */
MUST_USE enum err stand_in_new(struct stand_in **ret_stand_in);
void stand_in_free(struct stand_in *s); /* while nobody has a claim; NULL is fine */

/* False: another has. After true the caller has to leave, and to return. */
MUST_USE bool stand_in_claim(struct stand_in *s);
/* Outside of uv_run. Until the return the caller touches nothing of the loop of `wake`, which the stand-in runs once
 * so much time has passed, or sooner. `wake` is sent when it begins and when it is to end. */
void stand_in_leave(struct stand_in *s, uv_async_t *wake, uint32_t patience_us);
/* The loop is the caller's again, and the claim is over. */
void stand_in_return(struct stand_in *s);

#endif
