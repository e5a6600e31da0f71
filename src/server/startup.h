/* SPDX-License-Identifier: Apache-2.0 */
/* startup: a temporary thread that serves the port while the main thread recovers the data directory and starts the
 * node, so that health probes succeed and clients can fail over. startup_session.h describes the replies.
 *
 * For the first 250 ms connections stay in the listen backlog, so a short recovery rejects no client. */
#ifndef QUIPU_SERVER_STARTUP_H
#define QUIPU_SERVER_STARTUP_H

#include "net/listener.h"
#include "net/tls_context.h"

struct startup;

/* The listener is open but not started; tls may be NULL. Logs a warning and returns NULL if the thread cannot start. */
struct startup *startup_begin(const struct listener *listener, struct tls_context *tls, uint32_t clients_max);
/* Stops accepting, gives clients 100 ms to finish their first request, and closes their connections. Accepts NULL. */
void startup_end(struct startup *s);

#endif
