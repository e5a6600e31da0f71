/* SPDX-License-Identifier: Apache-2.0 */
/* standby: a thread that takes over a worker's loop when the worker blocks for longer than expected. A worker can thus
 * wait for a usually fast disk, while clients that need no disk are still served when it is slow. If the worker returns
 * in time no thread is woken, and the cost is one system call to set a timer.
 *
 *     worker:   claim, leave ....... fdatasync hangs ....... return (waits for the iteration to end)
 *     standby:               | 1 ms | runs the worker's loop ...   |
 *
 *  (1) One thread at a time runs a loop, and it sees all effects of the previous one.
 *  (2) It covers one worker at a time, since only one can sync the journal. */
#ifndef QUIPU_SERVER_WORKER_STANDBY_H
#define QUIPU_SERVER_WORKER_STANDBY_H

#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#define WORKER_STACK_BYTES (8u << 20) /* Lua nests 200 C calls with an 8 KiB buffer each, whatever ulimit -s says */

struct standby;

/* Starts the thread. ERR_NOMEM: out of memory, threads or descriptors. */
MUST_USE enum err standby_new(struct standby **ret_standby);
void standby_free(struct standby *s); /* must not be claimed; NULL is fine */

/* False: another worker has claimed it. After true, call standby_leave and then standby_return. */
MUST_USE bool standby_claim(struct standby *s);
/* Call outside uv_run, and do not touch the loop of `wake` until standby_return. The standby takes it over after
 * delay_us, or sooner. `wake` is sent when it starts and when it has to stop. */
void standby_leave(struct standby *s, uv_async_t *wake, uint32_t delay_us);
/* Takes the loop back and releases the claim. */
void standby_return(struct standby *s);

#endif
