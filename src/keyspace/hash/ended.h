/* SPDX-License-Identifier: Apache-2.0 */
/* ended: a budget's ended requests, packed into the fields of a hash (docs/internals/BUDGETS.md). Any thread.
 *
 *  (1) The fields are a tree of blocks. Part of the id's hash selects a path from the root, and the record stores the
 *      rest as its fingerprint. A record goes into the last block on its path, or into a new one below it if
 *      that is full, and never moves.
 *  (2) A lookup reads the whole path, so blocks may arrive and expire in any order.
 *  (3) Each replica writes its own copy of a block (keys/copies.h), and the block is the concatenation of the copies.
 *      Commands that list or copy the hash see that concatenation, so an export loses no record. */
#ifndef QUIPU_KEYSPACE_HASH_ENDED_H
#define QUIPU_KEYSPACE_HASH_ENDED_H

#include "keyspace/budget_keys.h"
#include "keyspace/receipts/ids.h"

enum ended_flag {
    ENDED_STEP_MASK = 3,   /* an enum recorded_step */
    ENDED_STRICT_COST = 4, /* a strict step counted the cost, so a concurrent copy below strict is a duplicate */
    ENDED_HAS_METERS = 8,
    ENDED_WAS_RESERVED = 16,
    ENDED_HAS_BUDGETS = 32, /* it names more than one */
};

struct ended_record {
    unsigned flags;
    struct bytes fields; /* encoded by command/budget/ended_step.h */
};

/* Runs under the lock of the key's stripe, and returns false if the record is malformed. */
typedef bool ended_visitor(void *context, struct ended_record record);

struct ended_lookup {
    struct request_id id;
    ended_visitor *visit;
    void *context;
    uint64_t void_until_ms; /* a hash that expires by then counts as empty */

    /* The results. */
    struct read_result hash; /* its commit also covers the records */
    bool has_other_fields;   /* beside the blocks on the id's path */
};

/* Visits each record of the id. ERR_WRONG_TYPE; ERR_CORRUPT if a client has damaged a block on the id's path. */
MUST_USE enum err keyspace_ended_find(struct keyspace *k, const struct key_ref *key, struct ended_lookup *lookup);
/* Call it in an atomic section. ERR_TOO_LONG, without a change, if no block on the path has room. ERR_NOMEM. */
MUST_USE enum err keyspace_ended_add(struct keyspace *k, const struct key_ref *key, struct request_id id,
                                     struct ended_record record, uint64_t *commit);

/* Whether the key is named like one of these hashes. */
bool key_holds_ended_requests(struct bytes key);

/* Rule (3), as the refine_value of hashes (key_type.h). The text is valid until the thread's next call. */
void ended_join_copies(const struct open_key *o, const struct key_member *m, struct value *value,
                       struct decimal_text *room);

#endif
