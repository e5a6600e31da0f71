/* SPDX-License-Identifier: Apache-2.0 */
/* consistency: which commands wait for the node to admit them (command/consistency.h). Private to resp. */
#ifndef QUIPU_RESP_CONSISTENCY_H
#define QUIPU_RESP_CONSISTENCY_H

#include "resp/handler.h"

static inline void consistency_set(struct resp_session *s, enum consistency level)
{
    s->consistency = level;
    s->may_defer |= level != CONSISTENCY_LOCAL;
}

/* Before dispatch. True: the command stays in the input, and the session is paused. */
bool consistency_defers(struct resp_session *s, const struct request *q, bool is_in_multi);

/* These two are for a handler that has changed nothing. True: it must not reply, and runs again later. */
bool consistency_retries(struct resp_session *s); /* the handler did not find its key */
bool consistency_retries_fenced(struct resp_session *s);
/* For a handler that has changed nothing and has blocked the client. */
void consistency_repeat_later(struct resp_session *s);

/* For a command with TRAIT_INCREMENTS: whether its options make it depend on the current value. */
bool increment_is_conditional(const struct request *q, const struct command *c);

command_handler quipu_consistency;

#endif
