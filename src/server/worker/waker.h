/* SPDX-License-Identifier: Apache-2.0 */
/* waker: lets any thread schedule a call on a worker's loop. Implements service_ops.waker_*. */
#ifndef QUIPU_SERVER_WORKER_WAKER_H
#define QUIPU_SERVER_WORKER_WAKER_H

void *waker_new(void *worker, void (*call)(void *context), void *context);
void waker_wake(void *handle);
void waker_free(void *handle);

#endif
