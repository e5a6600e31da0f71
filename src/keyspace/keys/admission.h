/* SPDX-License-Identifier: Apache-2.0 */
/* admission: refusing a write to a collection for lack of memory, before its first change (keyspace/write_cost.h).
 * Private to the keyspace; call under the stripe's lock. */
#ifndef QUIPU_KEYSPACE_KEYS_ADMISSION_H
#define QUIPU_KEYSPACE_KEYS_ADMISSION_H

#include "keyspace/keys/named_members.h"
#include "keyspace/keys/open_key.h"
#include "keyspace/write_cost.h"

/* For the members that a request names. ERR_NOMEM. At the memory limit, it refuses new members and longer text. */
MUST_USE enum err key_admit_members(const struct open_key *o, enum key_type type, const struct member_write *write,
                                    const struct member_value *members, uint32_t count);

/* For removing `count` members that the request does not name. ERR_NOMEM. */
MUST_USE enum err key_admit_removal(const struct open_key *o, uint64_t count);

/* For one that also returns them on a page, which has to grow by so many bytes. Failing later would lose the members.
 * ERR_NOMEM. */
MUST_USE enum err key_admit_pop(struct keyspace *k, struct buffer *page, uint64_t count, size_t bytes);

/* The cost of writing all members of `from` to a key with a name of this length, from a sample. */
struct write_cost key_copy_cost(const struct open_key *from, size_t key_len);

/* The memory of an admitted job. Other large writes do not get it, although it is allocated only step by step. */
struct job_budget {
    uint64_t bytes;
};
/* For a write that replaces the members of `target` with `count` others. With is_move, the limit on stored bytes does
 * not apply. ERR_NOMEM. Release the budget when the write has ended. */
MUST_USE enum err key_admit_replacement(const struct open_key *target, uint64_t count, struct write_cost cost,
                                        bool is_move, struct job_budget *ret_budget);
/* Needs no lock. A budget of zeroes is fine. */
void job_budget_release(struct keyspace *k, struct job_budget *budget);

#endif
