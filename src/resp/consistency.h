/* SPDX-License-Identifier: Apache-2.0 */
/* consistency: which commands wait for the read barrier (command/consistency.h). Private to resp. */
#ifndef QUIPU_RESP_CONSISTENCY_H
#define QUIPU_RESP_CONSISTENCY_H

#include "resp/handler.h"

static inline void consistency_set(struct resp_session *s, bool is_fresh)
{
    s->is_fresh = is_fresh;
    s->may_defer |= is_fresh;
}

/* Before dispatch on a fresh connection. True: the session is paused, and the command stays in the input. */
bool consistency_defers(struct resp_session *s, const struct request *q, bool is_queuing);
/* For a handler that has missed its key and has changed nothing. True: it must not reply, and runs again later. */
bool consistency_retries(struct resp_session *s);

command_handler quipu_consistency;

#endif
