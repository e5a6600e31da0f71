/* SPDX-License-Identifier: Apache-2.0 */
/* set: moving and popping members; keys/named_members.h has the other operations.
 * Each call is atomic on this node, from any thread.
 *
 * Adding is an increment of 0, also of a member that exists, and removing is an observed reset. So an add survives
 * every removal that did not see it.
 *
 * Calls fail like keyspace_members_write, and always set *ret_commit. */
#ifndef QUIPU_KEYSPACE_SET_SET_H
#define QUIPU_KEYSPACE_SET_SET_H

#include "base/random.h"
#include "keyspace/keys/key_job.h"
#include "keyspace/keys/named_members.h"

/* Removes the member from one set and adds it to the other. The type of `to` only matters if `from` exists. Sets
 * member->exists to whether it was in `from`. */
MUST_USE enum err keyspace_set_move(struct keyspace *k, const struct key_ref *from, const struct key_ref *to,
                                    struct member_value *member, uint64_t *ret_commit);

struct set_pop {
    uint64_t count;
    struct random *random;
    struct member_page *popped; /* empty at first */
};
/* Removes up to `count` random members, and puts them on the page. What exceeds a slice is left to *ret_job, which
 * needs the page and `random`. Also ERR_READ_TOO_LONG. */
MUST_USE enum err keyspace_set_pop(struct keyspace *k, const struct key_ref *key, const struct set_pop *pop,
                                   uint64_t *ret_commit, struct key_job **ret_job);

/* Private to the keyspace. Raises *commit. */
MUST_USE enum err set_add_member(struct open_key *o, struct key_member *m, uint64_t *commit);

#endif
