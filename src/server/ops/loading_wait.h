/* SPDX-License-Identifier: Apache-2.0 */
/* loading_wait: a client's wait for the end of the initial sync, or for a primary. It polls, because both are rare. */
#ifndef QUIPU_SERVER_OPS_LOADING_WAIT_H
#define QUIPU_SERVER_OPS_LOADING_WAIT_H

#include <stdatomic.h>
#include <uv.h>

/* Calls done once from the loop, unless the returned handle is cancelled first. NULL: no memory. */
void *loading_wait_start(uv_loop_t *loop, const atomic_bool *is_loading, uint32_t timeout_ms,
                         void (*done)(void *context), void *context);
void loading_wait_cancel(void *handle);

#endif
