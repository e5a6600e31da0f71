/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/executor.h"

#include "resp/consistency.h"
#include "resp/handler.h"

static bool executor_needs_connection(struct bytes name)
{
    const struct command *c = command_find(name);
    return c && c->traits & TRAIT_NEEDS_CONNECTION;
}

static struct resp_session *executor_open(const struct command_context *owner)
{
    struct resp_session *s = resp_session_new_unlisted(owner->service, owner->peer);
    if (!s) return NULL;
    resp_session_set_wake(s, owner->blocked.wake, owner->blocked.wake_context);
    s->redirect.client = REDIRECT_HTTP;
    return s;
}

static void executor_begin(struct resp_session *s, const struct command_context *owner, enum consistency level)
{
    REQUIRE(owner->user && resp_session_can_move(s));
    command_set_user(&s->context, owner->user);
    consistency_set(s, level);
    s->context.db = owner->db;
    s->context.has_chosen_level = owner->has_chosen_level;
    s->context.has_replay = s->context.has_peer_writes = s->context.waits.fell_back = s->has_synced_scripts = false;
    s->first_commit = s->last_commit = s->context.skipped_commit = 0;
}

static bool executor_fell_back(const struct resp_session *s)
{
    return s->context.waits.fell_back;
}

static bool executor_has_forwarded(const struct resp_session *s)
{
    return command_has_forwarded(&s->context);
}

const struct executor resp_executor = {
    .needs_connection = executor_needs_connection,
    .open = executor_open,
    .begin = executor_begin,
    .fell_back = executor_fell_back,
    .has_forwarded = executor_has_forwarded,
    .feed = resp_session_feed,
    .must_finish = resp_session_must_finish,
    .abandon = resp_session_abandon,
    .move = resp_session_move,
    .free = resp_session_free,
};
