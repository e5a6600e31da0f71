/* SPDX-License-Identifier: Apache-2.0 */
/* budget guard: decides which stored keys belong to a budget, and refuses clients' writes to them. command_check_key
 * calls it for every write. Replication, corrections and expiry do not pass through src/command.
 *
 *  (1) A budget exists if the hash NAME:sums has the field `version` or `cap`. These are its marks. Only a context with
 *      writes_budget_keys can create one, so an ordinary hash never turns into a budget. Nor can a client store
 *      the id of a credit there, which would make the budget drop that credit as a resend.
 *  (2) An existing budget owns the names in budget_keys.h, whether or not those keys exist, and whoever the user is.
 *  (3) What a budget's deletion would not remove is not guarded, so every key can be deleted in one way or the other.
 *      That is a key of another type, a hash NAME:request:ID without a request's fields, and with shards, any key of a
 *      name that lacks a hash tag.
 *  (4) The checks take no key lock. The caller holds that of the key that it writes, and so does a step that writes
 *      this key, so a budget's first step runs either before the check or after the write. */
#ifndef QUIPU_COMMAND_BUDGET_GUARD_H
#define QUIPU_COMMAND_BUDGET_GUARD_H

#include "command/service.h"
#include "node/budgets.h"

#define BUDGET_KEY_CODE "BUDGETKEY" /* of the error reply in RESP */

/* The fields of rules (1) and (3), up to a NULL. */
extern const char *const budget_marks[], *const budget_request_fields[];

/* Whether the key is a hash with one of a request's fields. */
bool budget_key_is_request(const struct service *service, uint32_t db, struct bytes key);
/* Rule (1). The name has 1 to BUDGET_NAME_BYTES_MAX bytes. *ret_commit, unless it is NULL, covers the answer. */
bool budget_is_marked(const struct service *service, uint32_t db, struct bytes name, uint64_t *ret_commit);
/* The name of the budget that owns the key, as a view of the key. Empty if there is none. */
struct bytes budget_owner_of(const struct service *service, uint32_t db, struct bytes key);

/* The checks take valid key names, and fail with ERR_BUDGET_KEY. */

MUST_USE __attribute__((cold, noinline)) enum err budget_guard_possible_key(const struct service *service, uint32_t db,
                                                                            struct bytes key);
/* Before any write. It reads stored data only for a name that a budget could own. */
MUST_USE static inline enum err budget_guard_key(const struct service *service, uint32_t db, struct bytes key)
{
    const bool may_be_owned = keyspace_has_collections(service->keyspace) && budget_key_is_possible(key);
    return may_be_owned ? budget_guard_possible_key(service, db, key) : ERR_OK;
}
MUST_USE __attribute__((cold, noinline)) enum err budget_guard_possible_field(const struct service *service,
                                                                              struct bytes key, struct bytes field);
/* In addition to that, before a field of a hash is set or incremented. */
MUST_USE static inline enum err budget_guard_field(const struct service *service, struct bytes key, struct bytes field)
{
    const bool may_be_sums = key.len > 4 && memcmp(key.ptr + key.len - 4, "sums", 4) == 0;
    return may_be_sums ? budget_guard_possible_field(service, key, field) : ERR_OK;
}
/* In addition to that, before the key `from` is copied or renamed to `to`. */
MUST_USE enum err budget_guard_copy(const struct service *service, const struct key_ref *from, struct bytes to);
/* A step's key NAME:request:ID may be another budget's: the id "b:sums" of `a` names a key of "a:request:b". */
MUST_USE enum err budget_guard_request(const struct service *service, uint32_t db, struct bytes key);

/* The message for this thread's latest ERR_BUDGET_KEY, which names the budget. */
const char *budget_guard_refusal(void);

#endif
