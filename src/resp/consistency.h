/* SPDX-License-Identifier: Apache-2.0 */
/* consistency: a connection's consistency level, and handlers that have to wait and run again. Private to resp. */
#ifndef QUIPU_RESP_CONSISTENCY_H
#define QUIPU_RESP_CONSISTENCY_H

#include "resp/handler.h"

static inline void consistency_set(struct resp_session *s, enum consistency level)
{
    s->consistency = level;
    s->may_defer |= level != CONSISTENCY_LOCAL;
}

/* Decides whether the next plain commands of this feed may skip admission. */
static inline void consistency_update_fast_path(struct resp_session *s)
{
    s->may_defer = s->admits_all || command_needs_turn(&s->context, s->consistency) || !command_try_gate(&s->context);
}

/* These two are for a handler that has changed nothing. True: it must not reply, and runs again later. */
bool consistency_retries(struct resp_session *s); /* the handler did not find its key */
bool consistency_retries_fenced(struct resp_session *s);
/* For a handler that has changed nothing and has blocked the client. */
void consistency_repeat_later(struct resp_session *s);

command_handler quipu_consistency;

#endif
