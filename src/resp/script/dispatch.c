/* SPDX-License-Identifier: Apache-2.0 */
/* The checks between redis.call and a command's handler. */
#include "command/atomic.h"
#include "command/audit.h"
#include "command/memory.h"
#include "command/undecided.h"
#include "resp/admission.h"
#include "resp/call.h"
#include "resp/commands/counter.h"
#include "resp/commands/login.h"
#include "resp/commands/scan.h"
#include "resp/locking.h"
#include "resp/script/growth.h"
#include "resp/script/run.h"
#include "resp/transaction.h"

/* Refusing a later write would leave the script half done, such as a counter without its TTL. So the first write is
 * checked against everything that the script may do afterwards. */
static enum err preflight(void *context, struct write_limits limits)
{
    const struct script_run *run = context;
    return limits.refuses_ttls && run->analysis.may_set_ttl ? ERR_SKEWED : ERR_OK;
}

/* The decision waits for the first write that can change something. A transaction was admitted as a whole. */
static enum err admit_memory(struct script_run *run, const struct request *q)
{
    struct resp_session *s = run->session;
    const enum script_growth growth = run->analysis.growth;
    const bool is_limited = !run->shebang.allow_oom && !transaction_is_running(s);
    if (is_limited && write_has_no_effect(s, q)) return ERR_OK;
    if (is_limited && command_memory_is_full(&s->context) && script_exceeds_limit(s, run->request, growth, q)) {
        command_audit_refusal(&s->context, ERR_NOMEM);
        return ERR_NOMEM;
    }
    run->has_memory = script_is_admitted(s, run->request, growth, q, !is_limited, &run->budget);
    return run->has_memory ? ERR_OK : ERR_NOMEM;
}

/* False after an error reply, or if the script has been killed. */
static bool begin_writes(struct script_run *run, const struct request *q)
{
    struct resp_session *s = run->session;
    enum err err = run->was_fenced ? ERR_FENCED : command_atomic_begin_writes(&s->context, preflight, run);
    if (err == ERR_OK) err = admit_memory(run, q);
    run->was_fenced = err == ERR_FENCED;
    if (!succeeded(s, err)) return false;
    if (!run->has_written) run->has_written = vm_begin_writes();
    return run->has_written;
}

/* False after an error reply, or if the script has been killed. */
static bool admit_write(struct script_run *run, const struct request *q)
{
    const bool is_first = !run->has_written || !run->has_memory;
    if (is_first && !begin_writes(run, q)) return false;
    if (script_write_is_admitted(run->session, q, &run->budget)) return true;
    reply_errorf(&run->session->reply, CAP_REFUSAL_TEXT "%s", is_first ? "" : "; the script's writes so far remain");
    return false;
}

static const char *refusal(const struct script_run *run, const struct request *q, const struct command *c)
{
    const struct resp_session *s = run->session;
    if (!c) return "ERR Unknown Redis command called from script";
    if (!command_takes(c, q->argc)) return "ERR Wrong number of args calling Redis command from script";
    if (c->flags & COMMAND_NOSCRIPT) return "ERR This Redis command is not allowed from script";
    if (!login_permits_command(s, q, c))
        return "ERR The user executing the script can't run this command or subcommand";
    if (!login_permits_keys(s, q, c))
        return "ERR The user executing the script can't access at least one of the keys mentioned in the command "
               "arguments";
    if (s->service->shard_table && redirect_verdict(s, q, c, SPREAD_ONE_SHARD) != ROUTE_HERE)
        return "ERR Script attempted to access a non local key in a cluster node; give its keys one {hash tag}";
    if (c->flags & COMMAND_WRITE && run->is_read_only)
        return "ERR Write commands are not allowed from read-only scripts.";
    if (request_may_be_replay(q, c) && status_lacks_cluster(s->service)) /* clients retry LOADING by themselves */
        return run->has_written || transaction_is_running(s) ? "ERR " NO_CLUSTER_TEXT "; earlier writes remain"
                                                             : "LOADING " NO_CLUSTER_TEXT;
    /* The key is not in KEYS. Clients retry after LOADING, which would repeat the writes so far. */
    if (request_has_undecided_key(s, q, c))
        return run->has_written || transaction_is_running(s) ? "ERR " UNDECIDED_DETAIL : "LOADING " UNDECIDED_DETAIL;
    if (request_locks(s, q, c) & ~s->context.section) /* only if analysis.c is wrong */
        return "ERR script used a key that it has not locked; pass the key in KEYS";
    return NULL;
}

/* A script cannot yield, so KEYS and FLUSHALL run all their slices now. No command of a script blocks. */
static void finish_slices(struct resp_session *s)
{
    REQUIRE(s->incremental.slice);
    while (!incremental_step(s) && !vm_abort_is_pending()) {
    }
    incremental_release(s);
    s->pause.waits = false;
}

/* Sets the script's own statistics aside, so that its failure is not counted against its last command. */
static void call_nested(struct resp_session *s, const struct request *q, const struct command *c)
{
    const struct command *const outer = s->last;
    const uint64_t outer_calls = s->last_calls, outer_errors = s->reply.errors - s->errors_counted;
    s->last_calls = 0;
    s->commands++;
    s->is_script_call = true;
    command_call(s, q, c);
    s->is_script_call = false;
    if (s->pause.waits) finish_slices(s);
    session_flush_calls(s);
    s->last = outer;
    s->last_calls = outer_calls;
    s->errors_counted -= outer_errors;
}

void script_dispatch(struct script_run *run, const struct request *q)
{
    struct resp_session *s = run->session;
    struct buffer *const client_out = s->reply.out;
    const uint8_t client_version = s->reply.version;
    buffer_clear(&run->reply);
    s->reply.out = &run->reply;
    s->reply.version = run->version;
    const struct command *c = request_resolve(q);
    const char *error = refusal(run, q, c);
    const bool may_wait = !run->has_written && !run->was_fenced && !transaction_is_running(s);
    run->is_blocked = !error && may_wait && scan_awaits_page(s, q, c);
    if (error) {
        if (!q->command) report_unsupported_command(s, request_arg(q, 0));
        reply_error(&s->reply, error);
    } else if (!run->is_blocked && (!(c->flags & COMMAND_WRITE) || admit_write(run, q))) {
        call_nested(s, q, c);
    }
    s->reply.out = client_out;
    s->reply.version = client_version;
}
