/* SPDX-License-Identifier: Apache-2.0 */
/* walk: the names of the budgets that a user may list, in ascending order and in batches of bounded cost.
 *
 *  (1) A position is a name, so a walk can continue on any node. A budget that exists throughout is returned once.
 *  (2) It looks only at the names that start with the prefix, with the literal start of the pattern, and with one
 *      of the user's prefixes. */
#ifndef QUIPU_COMMAND_BUDGET_WALK_H
#define QUIPU_COMMAND_BUDGET_WALK_H

#include "command/context.h"
#include "node/budgets.h"

struct budget_name {
    uint8_t len, bytes[BUDGET_NAME_BYTES_MAX];
};

static inline struct bytes budget_name_view(const struct budget_name *name)
{
    return bytes_of(name->bytes, name->len);
}

void budget_name_set(struct budget_name *name, struct bytes bytes);
/* As a cursor for clients, in hexadecimal. An empty text is the position before the first name. */
bool budget_name_parse_cursor(struct bytes text, struct budget_name *ret_name);
void budget_name_write_cursor(const struct budget_name *name, struct buffer *out);

/* Starts as zeroes, except for the first three members. */
struct budget_walk {
    struct bytes prefix, pattern; /* a glob pattern; each may be empty */
    struct budget_name after;     /* the position, which each batch advances */
    bool has_ended;
    struct buffer names; /* the latest batch, for reader_string */
    uint32_t count;      /* of those */
};

/* Replaces the batch with the next budgets of the selected database, at most count_max, which is not 0. After a few
 * thousand names that are not selected it returns fewer, or none, although the walk has not ended.
 * It replaces the held key locks, so call it outside a section, or in one that has all locks. ERR_NOMEM. */
MUST_USE enum err budget_walk_next(struct command_context *c, struct budget_walk *walk, uint32_t count_max);
void budget_walk_release(struct budget_walk *walk);

#endif
