/* SPDX-License-Identifier: Apache-2.0 */
/* connection: the end of a client's connection, for both protocols and the simulator. */
#ifndef QUIPU_COMMAND_CONNECTION_H
#define QUIPU_COMMAND_CONNECTION_H

#include "command/context.h"

/* For a client that has gone: ends its waits, and gives up its keys and its turn. */
void command_end_client(struct command_context *c);
/* Whether the client has closed its end of the connection. It costs a system call. */
bool command_client_has_closed(const struct command_context *c);

#endif
