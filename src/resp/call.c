/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/call.h"

#include "command/audit.h"
#include "resp/locking.h"

#define AUDIT_WORDS_MAX 16u

void session_flush_calls(struct resp_session *s)
{
    const uint64_t errors = s->reply.errors - s->errors_counted;
    s->errors_counted = s->reply.errors;
    if (s->last_calls == 0) return;
    struct call_counts *counts = &s->service->command_stats->commands[command_number(s->last)];
    if (errors > 0) {
        const uint64_t failed = errors < s->last_calls ? errors : s->last_calls;
        count_add(&counts->failed, failed);
        s->last_calls -= failed;
    }
    count_add(&counts->succeeded, s->last_calls);
    s->last_calls = 0;
}

static void errors_count(struct resp_session *s)
{
    stats_add(s->service->stats, STAT_resp_errors, s->reply.errors - s->reply.errors_repeated);
    s->reply.errors_repeated = 0;
    for (uint32_t i = 0; i < REPLY_ERROR_COUNT; i++) {
        if (s->reply.errors_of[i] > 0) count_add(&s->service->command_stats->errors[i], s->reply.errors_of[i]);
        s->reply.errors_of[i] = 0;
    }
}

void session_flush_stats(struct resp_session *s)
{
    if (s->pause.waits && s->last_calls > 0) { /* the last call has no result yet */
        s->last_calls--;
        session_flush_calls(s);
        s->last_calls = 1;
    } else {
        session_flush_calls(s);
    }
    struct stats *stats = s->service->stats;
    if (s->commands > 0) stats_add(stats, STAT_resp_commands, s->commands);
    if (s->reply.errors > 0) errors_count(s);
    s->commands = s->reply.errors = s->errors_counted = 0;
}

static void audit(const struct resp_session *s, const struct request *q, const struct command *c)
{
    struct bytes words[AUDIT_WORDS_MAX] = { 0 };
    const uint32_t name_words = c == q->command ? 1 : 2;
    const uint32_t limit = c->traits & TRAIT_AUDIT_NO_VALUES ? name_words + 1 : AUDIT_WORDS_MAX;
    uint32_t count = 0;
    for (; count < q->argc && count < limit; count++) words[count] = request_arg(q, count);
    command_audit(&s->context, AUDIT_ADMIN_COMMAND, words, count);
}

/* The command will run again after a wait, and is reported then. */
static bool is_retried(const struct resp_session *s)
{
    return s->context.waits.request.number > 0 || s->context.claim.state == CLAIM_WAITING ||
           (s->pause.repeats && s->context.pages.len > 0);
}

static void execute(struct resp_session *s, const struct request *q, const struct command *c)
{
    session_note_call(s, c);
    if (c->right == RIGHT_ADMIN && !(c->traits & TRAIT_NOT_AUDITED)) audit(s, q, c);
    const bool is_timed =
        !(c->flags & COMMAND_SKIP_SLOWLOG) && (s->times_all || (s->times_long && q->hash == 0 && q->argc > 1));
    if (!is_timed) {
        c->handler(s, q);
        return;
    }
    const uint64_t start_us = session_now_us(s);
    c->handler(s, q);
    if (is_retried(s)) return;
    const uint64_t us = session_us_since(s, start_us);
    command_record_latency(s, us);
    if (s->incremental.slice) { /* the slices are timed too */
        s->incremental.slowlog_entry = slowlog_entry_new(s, q);
        s->incremental.us = us;
    } else if (slowlog_wants(&s->service->resp->slowlog, us)) {
        slowlog_add(&s->service->resp->slowlog, slowlog_entry_new(s, q), us);
    }
}

/* A script's keys count through the commands that it calls. */
static void record_requests(struct resp_session *s, const struct request *q, const struct command *c)
{
    if (!command_has_keys(c) || is_retried(s)) return;
    if (c->key_first == c->key_last && !command_finds_keys(c)) {
        command_record_request(&s->context, request_arg(q, (uint32_t)c->key_first));
        return;
    }
    const struct key_range keys = request_keys(q, c);
    for (uint32_t i = keys.first; i < keys.end; i = key_range_next(q, keys, i))
        command_record_request(&s->context, request_arg(q, i));
}

void command_call(struct resp_session *s, const struct request *q, const struct command *c)
{
    /* As in Redis, monitors see a script before its commands, and any other command once it has run. */
    const bool is_shown = s->is_monitored && (s->is_script_call || !s->has_synced_scripts); /* not a retry */
    if (is_shown && c->traits & TRAIT_RUNS_SCRIPT) monitor_publish(s, q, c);
    execute(s, q, c);
    record_requests(s, q, c);
    if (is_shown && !is_retried(s) && !(c->traits & (TRAIT_RUNS_SCRIPT | TRAIT_RUNS_QUEUE))) monitor_publish(s, q, c);
}
