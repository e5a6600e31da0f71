/* SPDX-License-Identifier: Apache-2.0 */
/* loading: during a new node's initial sync (node/peers/initial_sync.h), a request that depends on existing values
 * waits for the sync to end, and is then executed or rejected. Dispatchers decide this before any part of it runs. */
#ifndef QUIPU_COMMAND_LOADING_H
#define QUIPU_COMMAND_LOADING_H

#include "command/context.h"

#define LOADING_WAIT_MS 1000u
#define LOADING_TEXT "this node is still receiving the cluster's data; retry, or use another node"

static inline bool status_is_loading(const struct service *service)
{
    return service->is_loading && atomic_load(service->is_loading);
}

/* True: the client is blocked; dispatch the request again when it wakes. False: reject the request. A client that has
 * just waited is not blocked again, so that a pipeline waits once and not once per command. */
bool command_await_loaded(struct command_context *c);

#endif
