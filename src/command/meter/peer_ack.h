/* SPDX-License-Identifier: Apache-2.0 */
/* peer_ack: makes the reply to a meter's event wait until a peer has the event on disk (node/meters/event_acks.h).
 *
 * It does not block the client. The session passes the context's wait_round to the connection in session_result, and
 * the connection holds the reply, as it does for a commit. So the wait holds no lock, and a pipeline keeps running. */
#ifndef QUIPU_COMMAND_METER_PEER_ACK_H
#define QUIPU_COMMAND_METER_PEER_ACK_H

#include "command/context.h"

/* Call after recording an event, or finding that it is a replay, unless the client has opted out. */
void command_await_peer(struct command_context *c);

#endif
