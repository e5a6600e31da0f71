/* SPDX-License-Identifier: Apache-2.0 */
/* replacement: makes a key of any type a set or sorted set with exactly the members of a table, and without a TTL.
 * Members that stay are written again, so that they survive a concurrent removal. Private to this folder. */
#ifndef QUIPU_KEYSPACE_ALGEBRA_REPLACEMENT_H
#define QUIPU_KEYSPACE_ALGEBRA_REPLACEMENT_H

#include "keyspace/algebra/member_table.h"
#include "keyspace/keys/admission.h"

/* The caller sets the first two fields, and zeroes the rest. */
struct replacement {
    enum key_type type;
    const struct member_table *members;
    enum { REPLACEMENT_ADMITTING, REPLACEMENT_CLEARING, REPLACEMENT_WRITING } phase;
    uint32_t cursor;          /* in the target, and then in the table */
    struct job_budget budget; /* the caller releases it */
};

/* Deletes or writes up to members_max members. ERR_PARTIAL: call again. Without memory for the result, the first call
 * fails and changes nothing. */
MUST_USE enum err replacement_step(struct replacement *r, struct open_key *target, uint32_t members_max);

#endif
