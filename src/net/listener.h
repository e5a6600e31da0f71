/* SPDX-License-Identifier: Apache-2.0 */
/* listener: the listening sockets of the node's port, on the main thread's loop. A host name binds all its addresses;
 * [::] binds 0.0.0.0 as well, or instead if the machine has no IPv6. */
#ifndef QUIPU_NET_LISTENER_H
#define QUIPU_NET_LISTENER_H

#include "base/err.h"
#include "os/endpoint.h"

#include <stdbool.h>
#include <sys/socket.h>
#include <uv.h>

#define LISTENER_ERROR_BYTES 512
#define LISTENER_SOCKETS_MAX 32

struct listener;

/* While this returns false, new connections wait in the kernel's backlog. */
typedef bool listener_has_room(void *context);
/* Takes over fd. */
typedef void listener_accepted(void *context, int fd, const struct sockaddr_storage *from);

/* Binds and listens; connections wait in the backlog until listener_start. ERR_IO with one line in ret_error: the port
 * is taken, or no address of the host can be bound. ERR_NOMEM. */
MUST_USE enum err listener_open(const struct endpoint *endpoint, struct listener **ret_listener,
                                char ret_error[LISTENER_ERROR_BYTES]);
/* The non-blocking sockets, for accepting before listener_start. Returns their number. */
uint32_t listener_descriptors(const struct listener *l, int ret_fds[LISTENER_SOCKETS_MAX]);
/* Logs the bound addresses, and warns if other machines are unlikely to reach them under the node's ID. */
void listener_log_addresses(const struct listener *l, const struct endpoint *listen, const struct endpoint *node);
MUST_USE enum err listener_start(struct listener *l, uv_loop_t *loop, listener_has_room *has_room,
                                 listener_accepted *accepted, void *context);
/* Closes the sockets; on the loop. */
void listener_stop(struct listener *l);
/* After listener_stop and once the loop has ended, or without listener_start. NULL is fine. */
void listener_free(struct listener *l);

#endif
