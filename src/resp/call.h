/* SPDX-License-Identifier: Apache-2.0 */
/* call: running one resolved command, with its statistics and slow log entry. A call reads its arguments from a
 * request, acts through s->context and writes to s->reply; it does not depend on the parser or the pipeline, so EXEC
 * uses it for queued commands too. Private to resp. */
#ifndef QUIPU_RESP_CALL_H
#define QUIPU_RESP_CALL_H

#include "resp/handler.h"
#include "resp/shared.h"

/* c is the request's command, or its subcommand. */
void command_call(struct resp_session *s, const struct request *q, const struct command *c);

/* Records the duration of a command for LATENCY. */
static inline void command_record_latency(const struct resp_session *s, uint64_t us)
{
    struct latency *latency = &s->service->resp->latency;
    if (latency_is_spike(latency, us)) latency_record(latency, LATENCY_COMMAND, session_now_us(s), us);
}

/* Consecutive calls of one command are counted together: session_note_call adds a call, session_flush_calls publishes
 * the run. */
void session_flush_calls(struct resp_session *s);
static inline void session_note_call(struct resp_session *s, const struct command *c)
{
    if (s->last != c) session_flush_calls(s);
    s->last = c;
    s->last_calls++;
}

/* Adds the session's pending counts to the worker's statistics. */
void session_flush_stats(struct resp_session *s);

#endif
