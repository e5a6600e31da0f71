/* SPDX-License-Identifier: Apache-2.0 */
/* usage: the rate limits and meters of a step. Private to this folder.
 *
 *  (1) They count exactly when the step first takes effect, in its commit. A resend only reads the limits.
 *  (2) After usage_check, only a failed allocation can make usage_finish fail.
 *  (3) An event's id is derived from the step, so the cluster corrects it together with a cost that counted twice. */
#ifndef QUIPU_COMMAND_BUDGET_USAGE_H
#define QUIPU_COMMAND_BUDGET_USAGE_H

#include "command/budget/run.h"

/* For budget_call_check: parses them, and checks their names' rights and slots. */
void usage_read(struct budget_run *r, const struct command_context *c);
lock_set usage_locks(const struct budget_run *r);

enum usage_mode {
    USAGE_RESENT, /* nothing counts */
    USAGE_NEW,
    USAGE_GRANTED, /* new, and it settles a reservation, so it may exceed the limits on memory */
};
/* Call it before the step's first write. It sets the call's batch.is_rejected. */
void usage_check(struct budget_run *r, enum usage_mode mode);
/* Counts what has passed the check, and sets the limits' results. */
void usage_finish(struct budget_run *r, enum usage_mode mode, const struct step_ids *ids);

/* A step is stored with a digest of its meters, so that a resend with other usage is not dropped silently. As words.h;
 * without meters there is no word, and the digest is 0. */
uint32_t usage_digest(const struct budget_call *call);
void usage_add_digest(uint32_t digest, struct buffer *out);
uint32_t usage_take_digest(struct bytes *text);
/* Fails if the call has meters, and they have another digest. */
void usage_check_digest(struct budget_run *r, struct bytes request, uint32_t stored);

#endif
