/* SPDX-License-Identifier: Apache-2.0 */
/* claims: which keys a request shares or needs exclusively (command/key_claims.h). That follows from its row in the
 * command table, so a new command needs no code here. Private to resp. */
#ifndef QUIPU_RESP_CLAIMS_H
#define QUIPU_RESP_CLAIMS_H

#include "resp/handler.h"

/* Whether the command may replace or delete one of its keys as a whole. c is the request's command or subcommand. */
bool command_may_replace(const struct command *c);
/* Whether a write only reads the key at this index. */
bool command_only_reads(const struct command *c, uint32_t index);

struct claimant {
    const struct request *request;
    const struct command *command;
    bool replaces; /* it needs the keys that it writes exclusively */
};
claim_lister claimant_list_keys;
/* For a claim_lister of several requests. */
void request_claim_keys(struct command_context *context, const struct request *q, const struct command *c);

/* For a script or EXEC that has begun its atomic section and has changed nothing. True: it must not run now, and
 * either runs again later or has been refused. */
bool claims_defer(struct resp_session *s, claim_lister *list, const void *request);
bool claims_defer_request(struct resp_session *s, const struct request *q, const struct command *c);
/* After the handler, before its key locks are released. */
void claims_end_dispatch(struct resp_session *s, const struct request *q, const struct command *c);

#endif
