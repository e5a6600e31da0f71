/* SPDX-License-Identifier: Apache-2.0 */
/* loop: wrappers around libuv. */
#ifndef QUIPU_OS_LOOP_H
#define QUIPU_OS_LOOP_H

#include <stdbool.h>
#include <uv.h>

/* Initializes a loop and the handle that wakes it. False: out of memory or descriptors; nothing is left to close. */
bool loop_open(uv_loop_t *loop, uv_async_t *async, uv_async_cb on_wake, void *data);
/* Any thread. As uv_async_send, and the callback is certain to see everything that was stored before this call. */
void loop_wake(uv_async_t *async);
/* The message for a libuv status or a negated errno, including those that libuv does not know, such as EDQUOT. */
const char *loop_strerror(int status);

#endif
