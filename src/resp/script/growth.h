/* SPDX-License-Identifier: Apache-2.0 */
/* growth: which scripts a node refuses at its memory limit. Writes cannot be rolled back, so the node decides once,
 * before the script has changed anything. A script that only removes data always runs. Any other is refused:
 *
 *  (1) If a key that it declares is missing, since it may create that key.
 *  (2) Once the reserve above the limit (keyspace/meter_reserve.h) is used up, if it can add members or undeclared
 *      keys. Until then, a limiter keeps working for the clients that it knows. */
#ifndef QUIPU_RESP_SCRIPT_GROWTH_H
#define QUIPU_RESP_SCRIPT_GROWTH_H

#include "resp/handler.h"
#include "resp/script/analysis.h"

/* Whether the write cannot change anything, because it creates no key and all its keys are missing. */
bool write_has_no_effect(const struct resp_session *s, const struct request *write);
/* Whether the script, which is about to make its first change with this write, may create a key or member. */
bool script_would_create(struct resp_session *s, const struct request *script, enum script_growth growth,
                         const struct request *write);

/* These two are for a node at its limit. The first also refuses a write that would fail outside a script. */
bool script_exceeds_limit(struct resp_session *s, const struct request *script, enum script_growth growth,
                          const struct request *write);
/* For EVAL or EVALSHA in a transaction, before that begins. */
bool queued_script_exceeds_limit(struct resp_session *s, const struct request *script);

#endif
