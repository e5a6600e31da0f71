/* SPDX-License-Identifier: Apache-2.0 */
/* forward_log: tells a recalled step whether it has found the record of its own copy, or that of an earlier attempt.
 * Only the latter makes it a replay. The runner cannot be asked, since it may have failed.
 *
 * Each origin has a log in a reserved key. It covers only the steps whose reply says `replayed`.
 *
 *  (1) A copy that writes its step's record also adds its number to the log, in the same turn. So any later turn sees
 *      both or neither.
 *  (2) A log covers the latest FORWARD_LOG_STEPS numbers of the origin's current process. A recalled step runs in one
 *      of its origin's next turns, so its number is still among them unless its worker has stalled.
 *  (3) A log expires once its origin forwards no more steps, but not within FORWARD_LOG_AGE_MS_MAX of the last. */
#ifndef QUIPU_COMMAND_BUDGET_FORWARD_LOG_H
#define QUIPU_COMMAND_BUDGET_FORWARD_LOG_H

#include "command/budget/call.h"

#define FORWARD_LOG_STEPS 2048u
#define FORWARD_LOG_AGE_MS_MAX 30000u

/* Rule (1), for a copy that has just run. ERR_NOMEM. */
MUST_USE enum err forward_log_add(struct command_context *c, const struct budget_call *call);
/* Whether the copy with this number has written its step's record. Call it in a turn. ERR_STALE: the log no longer
 * covers that number. ERR_NOMEM. */
MUST_USE enum err forward_log_find(struct command_context *c, struct forward_origin origin, uint64_t number,
                                   bool *ret_has_recorded);
/* For a step that has just run in the state FORWARD_UNKNOWN. False: the log cannot tell, so the client has to resend
 * the step. */
MUST_USE bool forward_log_correct_replay(struct command_context *c, struct budget_call *call);

#endif
