/* SPDX-License-Identifier: Apache-2.0 */
/* counter: what all commands on counters share. Private to resp. */
#ifndef QUIPU_RESP_COUNTER_H
#define QUIPU_RESP_COUNTER_H

#include "resp/diagnostics/unsupported.h"
#include "resp/handler.h"

/* A write that was not done. */
void reply_refused(struct resp_session *s, enum err err);
/* Replies with the error, if there is one. */
static inline bool succeeded(struct resp_session *s, enum err err)
{
    if (err != ERR_OK) reply_refused(s, err);
    return err == ERR_OK;
}
/* Call between a write that may replace a collection and its reply. Returns the write's result. */
MUST_USE static inline enum err await_jobs(struct resp_session *s, enum err err)
{
    if (s->context.jobs) chore_begin_jobs(s);
    return err;
}
/* In Redis's words, without the ERR that it begins with, unless it has a code of its own. */
const char *refusal_text(enum err err);
#define CAP_REFUSAL_TEXT "OOM the node has too little free address space for this command (ulimit -v)"

/* wait.c: pauses until what this connection has written and seen is where `wanted` says. */
void ack_wait(struct resp_session *s, struct ack_wanted *wanted, resp_finish *finish);
bool session_has_disk(const struct resp_session *s); /* its node, that is */

/* These answer with the error themselves, and then return false. names_are_sound: of the arguments first, first + step
 * and so on. */
bool names_are_sound(struct resp_session *s, const struct request *q, uint32_t first, uint32_t step);
bool read_integer(struct resp_session *s, struct bytes text, int64_t *ret_value);
/* read_integer for an amount to add to the first argument's key. */
static inline bool read_amount(struct resp_session *s, const struct request *q, struct bytes text, int64_t *ret_value)
{
    if (read_integer(s, text, ret_value)) return true;
    report_non_integer(s, q, request_arg(q, 1));
    return false;
}
bool read_database(struct resp_session *s, struct bytes text, uint32_t *ret_db);
/* The first argument's key, of either type. */
bool key_see(struct resp_session *s, const struct request *q, struct seen *ret_seen);
/* The first argument's string, which may be a HyperLogLog. */
bool counter_see(struct resp_session *s, const struct request *q, struct seen *ret_seen);
bool counter_change(struct resp_session *s, const struct request *q, const struct change *change,
                    struct changed *ret_changed);

#endif
