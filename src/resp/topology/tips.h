/* SPDX-License-Identifier: Apache-2.0 */
/* tips: the routing tips of COMMAND, which tell a cluster client where to send a command that has no single slot, and
 * how to combine the replies. They are those of Redis 7.2. */
#ifndef QUIPU_RESP_TOPOLOGY_TIPS_H
#define QUIPU_RESP_TOPOLOGY_TIPS_H

#include "command/service.h"
#include "resp/reply.h"

/* `name` is the command's full name, such as "script|load". */
void tips_write(struct reply *r, const struct service *service, const char *name);

#endif
