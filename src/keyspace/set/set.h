/* SPDX-License-Identifier: Apache-2.0 */
/* set: reading and writing the members of a set. Each call is atomic on this node, from any thread.
 *
 * Adding is an increment of 0, also of a member that exists, and removing is an observed reset. So an add survives
 * every removal that did not see it.
 *
 * Calls use the `name` of each member, and set `exists` to whether it was in the set before. They fail with
 * ERR_WRONG_TYPE if the key has another type. *ret_set describes the set afterwards, and its commit covers the whole
 * result, also an error. */
#ifndef QUIPU_KEYSPACE_SET_SET_H
#define QUIPU_KEYSPACE_SET_SET_H

#include "base/random.h"
#include "keyspace/keys/key_job.h"
#include "keyspace/keys/members.h"

MUST_USE enum err keyspace_set_contains(struct keyspace *k, const struct key_ref *key, struct member_value *members,
                                        uint32_t count, struct read_result *ret_set);

struct set_write {
    enum { SET_ADD, SET_REMOVE } kind;
    uint64_t ttl_ms; /* unless 0, an add also sets the TTL */
    bool keeps_ttl;  /* but not if there is one */
};
/* Fails like keyspace_change, and with ERR_TOO_LONG for adding more than NAME_BYTES_MAX bytes. Only a failed allocation
 * can leave it partly applied. */
MUST_USE enum err keyspace_set_write(struct keyspace *k, const struct key_ref *key, const struct set_write *write,
                                     struct member_value *members, uint32_t count, struct read_result *ret_set);

/* The next two fail like keyspace_change, and always set *ret_commit. */

/* Removes the member from one set and adds it to the other. The type of `to` only matters if `from` exists. */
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

#endif
