/* SPDX-License-Identifier: Apache-2.0 */
/* loading: which commands must wait for the initial sync (command/loading.h). Private to resp. */
#ifndef QUIPU_RESP_LOADING_H
#define QUIPU_RESP_LOADING_H

#include "command/loading.h"
#include "resp/handler.h"

/* c is the request's command or subcommand, and its arity has been checked. */
bool loading_forbids(struct resp_session *s, const struct request *q, const struct command *c);
/* True if the session is now blocked, and must parse the request again when it wakes. */
bool loading_defers(struct resp_session *s, const struct request *q);

#endif
