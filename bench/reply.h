/* SPDX-License-Identifier: Apache-2.0 */
/* reply: how a floor program answers, which is as a node does. */
#ifndef QUIPU_BENCH_REPLY_H
#define QUIPU_BENCH_REPLY_H

#include <stdbool.h>
#include <sys/socket.h>
#include <uv.h>

/* It fits, since who asks waits for the answer and reads it. False: he is gone. */
static inline bool reply_send(const uv_tcp_t *tcp, const void *bytes, size_t len)
{
    uv_os_fd_t fd = -1;
    return uv_fileno((const uv_handle_t *)tcp, &fd) == 0 && send(fd, bytes, len, MSG_NOSIGNAL) == (ssize_t)len;
}

#endif
