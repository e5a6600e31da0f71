/* SPDX-License-Identifier: Apache-2.0 */
/* revocations: which top-up a revocation belongs to, and how much of each top-up is revoked. Private to this folder.
 *
 *  (1) A revocation is stored as a credit. Without a revoke_id, it has the request of its top-up, and revokes all.
 *  (2) With a revoke_id, it has a request of its own, so it is stored once however often it runs. A field of NAME:sums
 *      links the hash of that request to the top-up, and has the amount that the client asked for. */
#ifndef QUIPU_COMMAND_BUDGET_REVOCATIONS_H
#define QUIPU_COMMAND_BUDGET_REVOCATIONS_H

#include "command/budget/run.h"

#define REVOKE_ALL decimal_make(INT64_C(1000000000000000), 0) /* more than any top-up */

struct revocation {
    int64_t topup;   /* the hash of its request */
    decimal asked;   /* it takes less if less is left */
    struct bytes id; /* the revoke_id; empty if there is none */
};

/* What a `revoke` call asks of the top-up with this request. */
struct revocation revocation_of_call(const struct budget_call *call, struct bytes topup_request);
/* The request under which it is stored. It may be a view of *room. */
struct bytes revocation_request(const struct revocation *revocation, struct bytes topup_request, struct key_room *room);
/* `hash` is that of the revocation's request. The id is a view of *room. */
struct revocation revocation_load(struct budget_run *r, struct bytes name, int64_t hash, struct buffer *room);
void revocation_store(struct budget_run *r, struct bytes name, int64_t hash, const struct revocation *revocation);

/* An amount for each hash of a request. Starts as zeroes. */
struct revoked_sums {
    struct revoked_sum *slots;
    size_t count, cap;
};
void revoked_sums_add(struct revoked_sums *sums, struct budget_run *r, int64_t hash, decimal amount);
/* Adds what the revocation with this hash has asked for to the sum of its top-up. A second copy adds nothing. */
void revoked_sums_add_revocation(struct revoked_sums *sums, struct budget_run *r, struct bytes name, int64_t hash);
decimal revoked_sums_get(const struct revoked_sums *sums, int64_t hash);
void revoked_sums_release(struct revoked_sums *sums);

#endif
