/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/locking.h"

#include "command/atomic.h"

struct key_range request_keys(const struct request *q, const struct command *c)
{
    if (c->traits & TRAIT_RUNS_SCRIPT) {
        int64_t count = 0;
        const bool is_valid = bytes_to_int64(request_arg(q, SCRIPT_FIRST_KEY - 1), &count) == ERR_OK && count >= 0 &&
                              count <= q->argc - SCRIPT_FIRST_KEY;
        return (struct key_range){ SCRIPT_FIRST_KEY, SCRIPT_FIRST_KEY + (is_valid ? (uint32_t)count : 0), 1 };
    }
    if (c->key_first == 0) return (struct key_range){ .step = 1 };
    return (struct key_range){ (uint32_t)c->key_first, c->key_last < 0 ? q->argc : (uint32_t)c->key_last + 1,
                               c->key_step };
}

bool request_has_missing_key(const struct resp_session *s, const struct request *q)
{
    const struct key_range keys = request_keys(q, q->command);
    for (uint32_t i = keys.first; i < keys.end; i += keys.step) {
        if (command_would_create(&s->context, request_arg(q, i))) return true;
    }
    return false;
}
