/* SPDX-License-Identifier: Apache-2.0 */
/* counter: helpers shared by the commands on keys. Private to resp. */
#ifndef QUIPU_RESP_COMMANDS_COUNTER_H
#define QUIPU_RESP_COMMANDS_COUNTER_H

#include "resp/diagnostics/unsupported.h"
#include "resp/handler.h"

/* Replies with the error for a refused command. */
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
    if (s->context.jobs) incremental_begin_jobs(s);
    return err;
}
/* Redis's message for the error. It includes an error code only if that is not ERR. */
const char *refusal_text(enum err err);
#define CAP_REFUSAL_TEXT "OOM the node has too little free address space for this command (ulimit -v)"

/* wait.c: blocks until all that this connection has written or read is as durable as `wanted` requires. */
void ack_wait(struct resp_session *s, struct ack_wanted *wanted, resp_finish *finish);
bool session_has_disk(const struct resp_session *s); /* whether the node has a data directory */

/* These return false after an error reply. check_key_names checks the arguments first, first + step and so on. */
bool check_key_names(struct resp_session *s, const struct request *q, uint32_t first, uint32_t step);
bool read_integer(struct resp_session *s, struct bytes text, int64_t *ret_value);
/* read_integer for an amount to add to the first argument's key. */
static inline bool read_amount(struct resp_session *s, const struct request *q, struct bytes text, int64_t *ret_value)
{
    if (read_integer(s, text, ret_value)) return true;
    report_non_integer(s, q, request_arg(q, 1));
    return false;
}
bool read_database(struct resp_session *s, struct bytes text, uint32_t *ret_db);
/* The first argument's key, of any type. */
bool key_lookup(struct resp_session *s, const struct request *q, struct read_result *ret_reading);
/* The first argument's string, which may be a HyperLogLog. */
bool counter_lookup(struct resp_session *s, const struct request *q, struct read_result *ret_reading);
bool counter_change(struct resp_session *s, const struct request *q, const struct change *change,
                    struct changed *ret_changed);

#endif
