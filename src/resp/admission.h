/* SPDX-License-Identifier: Apache-2.0 */
/* admission: describes a request to command_admit (command/admission.h), from its row in the command table. Private to
 * resp. */
#ifndef QUIPU_RESP_ADMISSION_H
#define QUIPU_RESP_ADMISSION_H

#include "resp/handler.h"

static inline bool command_needs_admission(const struct command *c)
{
    return command_scope(c) != SCOPE_NONE || c->traits & TRAIT_RUNS_QUEUE;
}

/* For such a command. c is the request's command or subcommand, and its arity has been checked. After ADMIT_WAIT the
 * session is paused, and parses the request again when it wakes. */
MUST_USE enum request_verdict request_admit(struct resp_session *s, const struct request *q, const struct command *c);
/* Whether it records an event with an id, which only the meter's ids show to be a replay. */
bool request_may_be_replay(const struct request *q, const struct command *c);

#endif
