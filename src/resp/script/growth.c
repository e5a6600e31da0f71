/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/script/growth.h"

#include "command/memory.h"
#include "resp/locking.h"
#include "resp/script/source.h"
#include "resp/shared.h"

bool write_has_no_effect(const struct resp_session *s, const struct request *write)
{
    if (write->command->flags & COMMAND_DENYOOM || command_scope(write->command) != SCOPE_KEYS) return false;
    const struct key_range keys = request_keys(write, write->command);
    for (uint32_t i = keys.first; i < keys.end; i = key_range_next(write, keys, i)) {
        struct read_result reading;
        const struct key key = command_key(&s->context, request_arg(write, i));
        if (command_peek(&s->context, key, &reading) != ERR_OK || reading.exists) return false;
    }
    return true;
}

bool script_would_create(struct resp_session *s, const struct request *script, enum script_growth growth,
                         const struct request *write)
{
    if (write->command->flags & COMMAND_DENYOOM) return request_would_create(s, write);
    return growth != GROWTH_NONE && request_would_create(s, script);
}

static bool exceeds_reserve(const struct resp_session *s, enum script_growth growth)
{
    return growth == GROWTH_UNBOUNDED && command_reserve_is_exhausted(&s->context);
}

bool script_exceeds_limit(struct resp_session *s, const struct request *script, enum script_growth growth,
                          const struct request *write)
{
    return exceeds_reserve(s, growth) || script_would_create(s, script, growth, write) ||
           (write->command->flags & COMMAND_DENYOOM && request_would_create(s, script));
}

/* GROWTH_NONE for a script that has allow-oom or no-writes, or whose first line is invalid. */
static enum script_growth limited_growth_of(struct bytes source)
{
    struct buffer error = { 0 };
    struct shebang shebang;
    const bool is_valid = shebang_parse(source, &(struct reply){ .out = &error }, &shebang);
    buffer_release(&error);
    return !is_valid || shebang.allow_oom || shebang.no_writes ? GROWTH_NONE : script_analyze(source).growth;
}

/* A script that is not in the cache may still be compiled on this worker, or arrive from a peer. */
static enum script_growth limited_growth_of_cached(const struct resp_session *s, struct bytes sha)
{
    struct script_id id;
    struct buffer source = { 0 };
    const bool is_cached = script_id_parse(sha, &id) &&
                           script_cache_get(&s->service->resp->scripting.cache, &id, &source) && !source.failed;
    const enum script_growth growth = is_cached ? limited_growth_of(buffer_view(&source)) : GROWTH_UNBOUNDED;
    buffer_release(&source);
    return growth;
}

bool queued_script_exceeds_limit(struct resp_session *s, const struct request *script)
{
    if (script->command->flags & COMMAND_READONLY) return false;
    const struct bytes text = request_arg(script, 1);
    const enum script_growth growth =
        strcmp(script->command->name, "evalsha") == 0 ? limited_growth_of_cached(s, text) : limited_growth_of(text);
    return exceeds_reserve(s, growth) || (growth != GROWTH_NONE && request_would_create(s, script));
}
