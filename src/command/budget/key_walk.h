/* SPDX-License-Identifier: Apache-2.0 */
/* key walk: visits all keys of one budget, a page of members at a time. The keys with a fixed name come first, and
 * then the requests in the order of their names. It can continue in a later section. Private to this folder. */
#ifndef QUIPU_COMMAND_BUDGET_KEY_WALK_H
#define QUIPU_COMMAND_BUDGET_KEY_WALK_H

#include "command/budget/run.h"

/* Starts as zeroes. */
struct key_walk {
    enum budget_part part;
    uint32_t member;       /* the cursor within the current key */
    struct buffer request; /* the key of the current request if `member` is not 0, and otherwise of the previous one */
    bool has_ended;
};

struct walked_key {
    struct key key;
    enum budget_part part;
    struct read_result reading;
    struct member_page page; /* empty for NAME:spent */
};
/* Returns false to end the slice after this page. */
typedef bool walked_key_visitor(void *context, struct walked_key *key);

/* Visits keys until about work_max keys and members have been read, and returns that number. It leaves out the ordinary
 * keys that have the name of one. The run must be in a section with all locks. */
uint64_t key_walk_slice(struct key_walk *walk, struct budget_run *r, uint64_t work_max, walked_key_visitor *visit,
                        void *context);

#endif
