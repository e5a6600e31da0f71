/* SPDX-License-Identifier: Apache-2.0 */
/* budget_sender: sends batches of budget steps to a node, or to one in each shard.
 *
 *  (1) One small batch is outstanding at a time, because the steps of other clients wait while a node runs a pipeline.
 *  (2) Every step must be safe to resend. If a node fails or has no majority, the unanswered steps of the batch go to
 * the next address in --node, or to the same one again. */
#ifndef QUIPU_CLI_BUDGETS_BUDGET_SENDER_H
#define QUIPU_CLI_BUDGETS_BUDGET_SENDER_H

#include "cli/transfer/cluster_pipeline.h"

#define BATCH_STEPS_MAX 256u

struct budget_sender {
    const struct options *options;
    const struct output *out;
    uint64_t timeout_ms; /* how long to retry without progress */
    struct pipeline node;
    struct failover address;
    bool is_hopeless; /* a retry would fail in the same way */
};

/* These three are false after a message. The first reads --timeout. After it, call budget_sender_close in any case. */
MUST_USE bool budget_sender_init(struct budget_sender *s, const struct options *o, const struct output *out);
MUST_USE bool budget_sender_open(struct budget_sender *s);
/* Sends the unanswered steps on s->node, and reads their replies until that fails. Returns whether any was answered. */
typedef bool batch_attempt(struct budget_sender *s, void *batch);
MUST_USE bool budget_sender_send(struct budget_sender *s, batch_attempt *attempt, void *batch);
void budget_sender_close(struct budget_sender *s);

/* Fails the attempt, unless the error concerns only one budget, in which case it returns false. */
MUST_USE bool budget_sender_take_error(struct budget_sender *s, const char *what, const redisReply *reply);
/* Fails the batch without a retry. */
void budget_sender_reject(struct budget_sender *s, const char *what, const redisReply *reply);
/* For an error that concerns one budget. It may be a view of the reply. */
const char *budget_refusal_reason(const redisReply *reply);

#endif
