/* SPDX-License-Identifier: Apache-2.0 */
/* budget_keys: the names of the keys that store a budget (docs/internals/BUDGETS.md). It looks at no stored data. */
#ifndef QUIPU_KEYSPACE_BUDGET_KEYS_H
#define QUIPU_KEYSPACE_BUDGET_KEYS_H

#include "keyspace/key_type.h"

#define SPENT_SUFFIX ":spent"
#define ENDED_INFIX ":entries:ended:" /* between the budget's name and the digit of the key */
#define ENDED_KEYS 5u
#define REQUEST_INFIX ":request:"
/* With REQUEST_INFIX and an id of one byte, such a name is the longest id of an increment. */
#define BUDGET_NAME_BYTES_MAX 245u

enum budget_part {
    PART_SPENT,
    PART_ENTRIES,
    PART_SUMS,
    PART_HISTORY,
    PART_ENDED,
    PARTS = PART_ENDED + ENDED_KEYS, /* the number of keys with a fixed name */
    PART_REQUEST = PARTS,
};
extern const char *const part_suffixes[PARTS];

enum key_type budget_part_type(enum budget_part part);

struct budget_key_room {
    uint8_t bytes[BUDGET_NAME_BYTES_MAX + sizeof ":entries:history"];
};
/* The key of a part before PARTS, as a view of *room. */
struct bytes budget_part_key(struct bytes name, enum budget_part part, struct budget_key_room *room);

/* A fast test for every write. If it is false, budget_key_next finds nothing. */
bool budget_key_is_possible(struct bytes key);

struct budget_key {
    struct bytes name; /* of the budget, as a view of the key */
    enum budget_part part;
};

/* Finds the next budget that could have a key of this name. There may be several, because a name and an id can both
 * contain REQUEST_INFIX; the shortest name comes first. *split starts as zeroes. False after the last. */
bool budget_key_next(struct bytes key, struct budget_key *split);
/* The NAME of a key NAME:sums. Empty for any other key. */
struct bytes budget_name_of_sums(struct bytes key);

#endif
