/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/locking.h"

#include "command/atomic.h"
#include "command/members.h"
#include "command/undecided.h"
#include "resp/commands/zadd_options.h"

/* The argument before the first key is the number of keys. */
static uint32_t counted_keys_end(const struct request *q, uint32_t first)
{
    int64_t count = 0;
    const bool is_valid =
        bytes_to_int64(request_arg(q, first - 1), &count) == ERR_OK && count >= 0 && count <= q->argc - first;
    return first + (is_valid ? (uint32_t)count : 0);
}

struct key_range request_keys(const struct request *q, const struct command *c)
{
    if (c->traits & TRAIT_RUNS_SCRIPT)
        return (struct key_range){ SCRIPT_FIRST_KEY, counted_keys_end(q, SCRIPT_FIRST_KEY), 1, 0 };
    if (command_counts_keys(c)) {
        const uint32_t count_at = command_count_index(c), end = counted_keys_end(q, count_at + 1);
        return c->key_first > 0 ? (struct key_range){ 1, end, 1, count_at }
                                : (struct key_range){ count_at + 1, end, 1, 0 };
    }
    if (c->traits & TRAIT_CHECKS_LIMIT) return (struct key_range){ 1, q->argc, STEP_TO_LIMIT, 0 };
    if (c->key_first == 0) return (struct key_range){ .step = 1 };
    return (struct key_range){ (uint32_t)c->key_first, c->key_last < 0 ? q->argc : (uint32_t)c->key_last + 1,
                               c->key_step, 0 };
}

void request_route_keys(struct key_route *route, const struct resp_session *s, const struct request *q,
                        const struct command *c)
{
    const struct key_range keys = request_keys(q, c);
    for (uint32_t i = keys.first; i < keys.end; i = key_range_next(q, keys, i)) {
        if (!key_is_placeholder(c, request_arg(q, i))) key_route_add(route, s->service->shard_table, request_arg(q, i));
    }
}

size_t request_text_len(const struct request *q, uint32_t index)
{
    if (index >= q->argc || q->command->traits & TRAIT_INCREMENTS) return 0;
    return value_of_bytes(request_arg(q, index)).text.len;
}

/* As request_text_len, for the value of the key at this index. */
static size_t stored_text_len(const struct request *q, uint32_t key_index)
{
    const struct command *c = q->command;
    if (!(c->categories & CATEGORY_STRING)) return 0;
    if (c->handler == text_append || c->handler == text_setrange) return SIZE_MAX;
    return request_text_len(q, c->arity > 0 ? q->argc - 1 : key_index + 1);
}

struct key_range request_members(const struct request *q, enum key_type type)
{
    if (!(q->command->flags & COMMAND_DENYOOM) || type == KEY_SET) return (struct key_range){ 2, q->argc, 1, 0 };
    return (struct key_range){ type == KEY_HASH ? 2 : zadd_read_options(q, &(uint32_t){ 0 }) + 1, q->argc, 2, 0 };
}

static bool would_grow_members(struct resp_session *s, const struct request *q, enum key_type type)
{
    const struct key key = command_key(&s->context, request_arg(q, 1));
    const struct key_range names = request_members(q, type);
    uint32_t options = 0;
    if (type == KEY_SORTED_SET) (void)zadd_read_options(q, &options);
    for (uint32_t i = names.first; i < names.end && !(options & ZADD_XX); i += names.step) {
        const size_t text_len = type == KEY_HASH ? request_text_len(q, i + 1) : 0;
        if (command_would_grow_member(&s->context, key, type, request_arg(q, i), text_len)) return true;
    }
    return false;
}

static bool copies_text(const struct resp_session *s, const struct request *q)
{
    struct read_result source;
    return q->command->handler == keys_copy &&
           command_peek(&s->context, command_key(&s->context, request_arg(q, 1)), &source) == ERR_OK &&
           source.form == VALUE_TEXT;
}

bool request_would_create(struct resp_session *s, const struct request *q)
{
    const struct command *c = q->command;
    if (c->flags & COMMAND_READONLY || !(c->flags & COMMAND_DENYOOM || c->traits & TRAIT_RUNS_SCRIPT)) return false;
    if (c->traits & TRAIT_STORES_RESULT) return true;
    if (c->categories & CATEGORY_HYPERLOGLOG) return true;
    if (command_member_type(c) != KEY_COUNTER) return would_grow_members(s, q, command_member_type(c));
    if (copies_text(s, q)) return true;
    const struct key_range keys = request_keys(q, q->command);
    for (uint32_t i = keys.first; i < keys.end; i = key_range_next(q, keys, i)) {
        if (command_would_grow(&s->context, request_arg(q, i), stored_text_len(q, i))) return true;
    }
    return false;
}

bool request_has_undecided_key(const struct resp_session *s, const struct request *q, const struct command *c)
{
    if (!command_has_undecided_keys(&s->context)) return false;
    if (command_scope(c) == SCOPE_ALL && !(c->traits & TRAIT_RUNS_SCRIPT)) return true;
    const struct key_range keys = request_keys(q, c);
    for (uint32_t i = keys.first; i < keys.end; i = key_range_next(q, keys, i)) {
        if (command_key_is_undecided(&s->context, request_arg(q, i))) return true;
    }
    return false;
}

lock_set request_key_locks(const struct resp_session *s, const struct request *q, const struct command *c)
{
    if (q->hash != 0 && !command_finds_keys(c)) return command_lock_of(&s->context, q->hash);
    const struct key_range keys = request_keys(q, c);
    lock_set locks = 0;
    for (uint32_t i = keys.first; i < keys.end; i = key_range_next(q, keys, i))
        locks |= command_lock_of(&s->context, command_hash(&s->context, request_arg(q, i)));
    return locks;
}

lock_set request_locks(const struct resp_session *s, const struct request *q, const struct command *c)
{
    return command_scope(c) == SCOPE_ALL ? LOCKS_ALL : request_key_locks(s, q, c);
}
