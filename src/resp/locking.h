/* SPDX-License-Identifier: Apache-2.0 */
/* locking: which keys a request names, for permissions, routing, preflight checks and locks. Private to resp. */
#ifndef QUIPU_RESP_LOCKING_H
#define QUIPU_RESP_LOCKING_H

#include "resp/handler.h"

#define SCRIPT_FIRST_KEY 3u /* EVAL script count key... */
#define LIMIT_WORDS 3u      /* key limit window */
#define STEP_TO_LIMIT 0u    /* as a step: each further key follows the word LIMIT */

/* The arguments first, first + step and so on, below end, except for `gap` unless that is 0. */
struct key_range {
    uint32_t first, end, step, gap;
};

static inline uint32_t key_range_next(const struct request *q, struct key_range keys, uint32_t index)
{
    if (keys.step != STEP_TO_LIMIT) return index + keys.step + (index + keys.step == keys.gap);
    index += LIMIT_WORDS;
    while (index < keys.end && !arg_is(request_arg(q, index), "limit")) index++;
    return index + 1;
}

/* c is the request's command or subcommand, and its arity has been checked. An invalid key count gives no keys. */
struct key_range request_keys(const struct request *q, const struct command *c);
/* Libraries declare an empty key to a script in place of an optional one. No key can have that name, so it needs no
 * permission and belongs to no shard. */
static inline bool key_is_placeholder(const struct command *c, struct bytes key)
{
    return key.len == 0 && c->traits & TRAIT_RUNS_SCRIPT;
}
/* Adds the request's keys to the route. Requires a shard table. */
void request_route_keys(struct key_route *route, const struct resp_session *s, const struct request *q,
                        const struct command *c);

/* The type of collection that the command is for; KEY_COUNTER unless that is a hash, set or sorted set. */
static inline enum key_type command_member_type(const struct command *c)
{
    if (c->categories & CATEGORY_HASH) return KEY_HASH;
    return c->categories & CATEGORY_SORTEDSET ? KEY_SORTED_SET : c->categories & CATEGORY_SET ? KEY_SET : KEY_COUNTER;
}
/* The arguments that name members. With a step of 2, each field has a value after it, or each member a score before. */
struct key_range request_members(const struct request *q, enum key_type type);
/* The length of the text that this argument would store; 0 for a number, or if there is no such argument. */
size_t request_text_len(const struct request *q, uint32_t index);
/* Whether the request would create a key or member. A script is assumed to create its declared keys. */
bool request_would_create(struct resp_session *s, const struct request *q);

/* Whether it names an undecided key (command/undecided.h), or can read every key. A script counts by those that it
 * declares. */
bool request_has_undecided_key(const struct resp_session *s, const struct request *q, const struct command *c);

/* The locks of the keys that the request names. */
lock_set request_key_locks(const struct resp_session *s, const struct request *q, const struct command *c);
/* The locks of all keys that the request may touch. */
lock_set request_locks(const struct resp_session *s, const struct request *q, const struct command *c);

#endif
