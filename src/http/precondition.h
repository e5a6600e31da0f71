/* SPDX-License-Identifier: Apache-2.0 */
/* precondition: If-Match and If-None-Match on writes (RFC 9110, 13.1). Counters have no entity tags, so "*" tests
 * whether the counter exists on this node, and a list of tags never matches. */
#ifndef QUIPU_HTTP_PRECONDITION_H
#define QUIPU_HTTP_PRECONDITION_H

#include "http/exchange.h"

/* Whether the request's preconditions hold for a resource that does or does not exist. */
bool precondition_holds(const struct request *r, bool exists);
/* Whether the increment's id has been used, so that the preconditions do not apply. The caller has read the key. */
bool precondition_is_waived(const struct exchange *x, struct key key, const struct increment_id *id);
/* command_apply, with the preconditions tested under the same lock. FAULT_PRECONDITION: nothing has changed, and
 * ret_changed->before is set. */
enum fault precondition_apply(struct exchange *x, struct bytes name, const struct change *change,
                              struct changed *ret_changed);
/* The same for command_apply_once. A replay succeeds even if the preconditions no longer hold. */
enum fault precondition_apply_once(struct exchange *x, struct bytes name, const struct change *change,
                                   const struct increment_id *id, struct changed *ret_changed);
/* The same for command_add, with the id in the request's header if there is one. */
enum fault precondition_add(struct exchange *x, struct bytes name, int64_t delta, struct read_result *ret_reading);

#endif
