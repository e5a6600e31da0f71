/* SPDX-License-Identifier: Apache-2.0 */
/* loop: replacements for two libuv calls that are not safe to use directly. */
#ifndef QUIPU_OS_LOOP_H
#define QUIPU_OS_LOOP_H

#include <uv.h>

/* Any thread. As uv_async_send, and the callback is certain to see everything that was stored before this call. */
void loop_wake(uv_async_t *async);
/* The message for a libuv status or a negated errno, including those that libuv does not know, such as EDQUOT. */
const char *loop_strerror(int status);

#endif
