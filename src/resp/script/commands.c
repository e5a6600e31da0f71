/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/script/commands.h"

#include "command/admin.h"
#include "resp/commands/counter.h"
#include "resp/locking.h"
#include "resp/script/source.h"
#include "resp/shared.h"

static const char no_script[] = "NOSCRIPT No matching script. Please use EVAL.";

static struct script_cache *cache_of(const struct resp_session *s)
{
    return &s->service->resp->scripting.cache;
}

/* True: the client is blocked until the peers have answered. A transaction or a silenced command does not wait. */
static bool await_peers(struct resp_session *s, enum admin_request_kind kind, resp_finish *finish)
{
    if (!s->service->resp->scripting.is_shared) return false;
    /* After an error, the reply reflects this node's cache. */
    if (command_admin_request(&s->context, kind, bytes_of_text("")) != ERR_OK) return false;
    if (s->context.is_atomic || s->mode != REPLY_ON) {
        blocked_cancel(&s->context.blocked);
        return false;
    }
    session_block(s, ERR_OK, finish);
    return true;
}

static void finish_sync(struct resp_session *s)
{
    s->pause.repeats = false;
    s->has_synced_scripts = true;
}

/* True: the command will run again after an exchange with the peers, and is counted then. */
static bool retry_after_sync(struct resp_session *s)
{
    if (s->has_synced_scripts || !await_peers(s, ADMIN_SYNC_SCRIPTS, finish_sync)) return false;
    s->pause.repeats = true;
    s->commands--;
    s->last_calls--;
    return true;
}

/* These three return false after an error reply. */

static bool check_enabled(struct resp_session *s)
{
    if (!s->service->resp->scripting.is_disabled) return true;
    reply_error(&s->reply, "ERR scripting is disabled on this node (--scripts off)");
    return false;
}

static bool check_size(struct resp_session *s, struct bytes source)
{
    if (source.len <= SCRIPT_BYTES_MAX) return true;
    reply_errorf(&s->reply, "ERR script of %zu bytes exceeds the limit of %u MiB", source.len, SCRIPT_BYTES_MAX >> 20);
    return false;
}

static bool check_key_count(struct resp_session *s, const struct request *q)
{
    int64_t count;
    if (!read_integer(s, request_arg(q, SCRIPT_FIRST_KEY - 1), &count)) return false;
    if (count >= 0 && count <= q->argc - SCRIPT_FIRST_KEY) return true;
    reply_errorf(&s->reply, "ERR Number of keys can't be %s", count < 0 ? "negative" : "greater than number of args");
    return false;
}

void script_eval(struct resp_session *s, const struct request *q)
{
    const struct bytes source = request_arg(q, 1);
    if (!check_enabled(s) || !check_key_count(s, q) || !check_size(s, source)) return;
    const struct script_id id = script_id_of(source);
    REQUIRE(engine_run(s, q, &id, &source));
}

void script_evalsha(struct resp_session *s, const struct request *q)
{
    struct script_id id;
    if (!check_enabled(s)) return;
    if (!script_id_parse(request_arg(q, 1), &id) ||
        (check_key_count(s, q) && !engine_run(s, q, &id, NULL) && !retry_after_sync(s)))
        reply_error(&s->reply, no_script);
    s->has_synced_scripts = false;
}

void script_load(struct resp_session *s, const struct request *q)
{
    const struct bytes source = request_arg(q, 2);
    if (!check_enabled(s) || !check_size(s, source)) return;
    const struct script_id id = script_id_of(source);
    if (!engine_compile(s, &id, source)) return;
    const enum err err = script_cache_put(cache_of(s), &id, source, true);
    if (err == ERR_OK && retry_after_sync(s)) return;
    s->has_synced_scripts = false;
    if (err == ERR_EXISTS || succeeded(s, err)) reply_bulk(&s->reply, bytes_of(id.hex, sizeof id.hex));
}

static bool is_cached(const struct resp_session *s, struct bytes text)
{
    struct script_id id;
    return script_id_parse(text, &id) && script_cache_get(cache_of(s), &id, NULL);
}

void script_exists(struct resp_session *s, const struct request *q)
{
    if (!check_enabled(s)) return;
    uint32_t missing = 2;
    while (missing < q->argc && is_cached(s, request_arg(q, missing))) missing++;
    if (missing < q->argc && retry_after_sync(s)) return;
    s->has_synced_scripts = false;
    reply_array(&s->reply, q->argc - 2);
    for (uint32_t i = 2; i < q->argc; i++) reply_integer(&s->reply, is_cached(s, request_arg(q, i)));
}

void script_flush(struct resp_session *s, const struct request *q)
{
    if (!check_enabled(s)) return;
    if (q->argc > 3 || (q->argc == 3 && !arg_is(request_arg(q, 2), "sync") && !arg_is(request_arg(q, 2), "async"))) {
        reply_error(&s->reply, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        return;
    }
    script_cache_flush(cache_of(s));
    if (!await_peers(s, ADMIN_FLUSH_SCRIPTS, session_reply_ok)) reply_ok(&s->reply);
}

void script_kill(struct resp_session *s, const struct request *q)
{
    (void)q;
    const enum err err = scripting_kill(&s->service->resp->scripting);
    if (err == ERR_OK)
        reply_ok(&s->reply);
    else if (err == ERR_LOCKED)
        reply_error(&s->reply,
                    "UNKILLABLE The script has already written. It ends at the time limit (--script-timeout-ms).");
    else
        reply_error(&s->reply, "NOTBUSY No scripts in execution right now.");
}
