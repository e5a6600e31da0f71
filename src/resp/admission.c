/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/admission.h"

#include "command/memory.h"
#include "resp/call.h"
#include "resp/claims.h"
#include "resp/commands/budget_dumps.h"
#include "resp/commands/budgets.h"
#include "resp/commands/limit.h"
#include "resp/consistency.h"
#include "resp/cost.h"
#include "resp/locking.h"
#include "resp/lookahead.h"
#include "resp/transaction.h"

#define EVENT_OPTION_WORD 3u /* the first; each but NOWAIT has a value */

bool request_may_be_replay(const struct request *q, const struct command *c)
{
    for (uint32_t i = EVENT_OPTION_WORD; c->traits & TRAIT_RECORDS_EVENT && i < q->argc; i++) {
        if (arg_is(request_arg(q, i), "at"))
            i++;
        else if (!arg_is(request_arg(q, i), "nowait"))
            return true;
    }
    return false;
}

static bool increment_is_conditional(const struct request *q, const struct command *c)
{
    if (c->traits & TRAIT_RECORDS_EVENT) return request_may_be_replay(q, c);
    return c->traits & TRAIT_TTL_OPTION &&
           (request_has_word(q, "lbound") || request_has_word(q, "ubound") || request_has_word(q, "enx"));
}

/* Clients send EXPIRE once, after the INCR that created the counter. That INCR was accepted during the initial sync, so
 * rejecting the EXPIRE would leave a rate limit that never resets. A transaction is rejected whole, which has no such
 * effect. */
static bool sets_ttl_of_known_key(struct resp_session *s, const struct request *q, const struct command *c)
{
    struct read_result reading;
    int64_t ttl;
    if (!(c->traits & TRAIT_SETS_TTL) || c->flags & COMMAND_DENYOOM) return false; /* not SETEX */
    if (transaction_length(s) >= 0 || bytes_to_int64(request_arg(q, 2), &ttl) != ERR_OK || ttl <= 0) return false;
    return command_peek(&s->context, command_key(&s->context, request_arg(q, 1)), &reading) == ERR_OK && reading.exists;
}

static enum data_use data_use_of(struct resp_session *s, const struct request *q, const struct command *c)
{
    if (c->traits & TRAIT_INCREMENTS) {
        if (increment_is_conditional(q, c)) return USES_ALL_VALUES;
        /* A delayed INCREX compares expiry times (commands/expiry.c). */
        return c->traits & TRAIT_TTL_OPTION && s->service->input == INPUT_DELAYED ? USES_KNOWN_VALUES : USES_NO_VALUES;
    }
    /* The commands of a transaction were checked against the initial sync when they were queued. */
    if (c->traits & TRAIT_RUNS_QUEUE) return transaction_length(s) >= 0 ? USES_KNOWN_VALUES : USES_NO_DATA;
    return status_is_loading(s->service) && sets_ttl_of_known_key(s, q, c) ? USES_KNOWN_VALUES : USES_ALL_VALUES;
}

static bool reads_undecided_key(struct resp_session *s, const struct request *q, const struct command *c)
{
    if (c->traits & TRAIT_INCREMENTS && !increment_is_conditional(q, c)) return false;
    return request_has_undecided_key(s, q, c);
}

/* WATCH has refused such keys already. */
static bool reads_undecided(struct resp_session *s, const struct request *q, const struct command *c)
{
    if (!command_has_undecided_keys(&s->context)) return false;
    if (c->traits & TRAIT_RUNS_QUEUE) return transaction_has_command(s, reads_undecided_key);
    if (c->handler == quipu_budget) return budget_is_undecided(s, q, c);
    if (c->traits & TRAIT_NAMES_BUDGET) return true;
    return reads_undecided_key(s, q, c) && !sets_ttl_of_known_key(s, q, c);
}

/* A script can read keys that it has not declared. */
static bool may_read_proposal(struct resp_session *s, const struct request *q, const struct command *c)
{
    if (command_scope(c) != SCOPE_KEYS || c->traits & TRAIT_RUNS_SCRIPT || !(c->flags & COMMAND_READONLY))
        return command_needs_admission(c);
    if (c->handler == quipu_budget) return budget_may_read_proposal(s, q, c);
    if (c->traits & TRAIT_NAMES_BUDGET) return true;
    const struct key_range keys = request_keys(q, c);
    for (uint32_t i = keys.first; i < keys.end; i = key_range_next(q, keys, i)) {
        if (command_key_is_proposed(&s->context, request_arg(q, i))) return true;
    }
    return false;
}

static bool avoids_proposal(struct command_context *context, const void *request)
{
    struct resp_session *s = session_of(context);
    const struct claimant *r = request;
    if (!(r->command->traits & TRAIT_RUNS_QUEUE)) return !may_read_proposal(s, r->request, r->command);
    return !transaction_is_watching(s) && !transaction_has_command(s, may_read_proposal);
}

static enum consistency level_of(const struct resp_session *s, const struct request *q, const struct command *c)
{
    if (c->handler == quipu_budget) return budget_level(q, c);
    if (c->traits & TRAIT_NAMES_BUDGET) return budget_dump_level(s, c);
    if (c->traits & TRAIT_CHECKS_LIMIT) return limit_request_level(s, q);
    if (c->traits & TRAIT_RECORDS_EVENT) return command_counting_level(&s->context, s->consistency);
    return c->traits & TRAIT_RUNS_QUEUE ? transaction_level(s) : s->consistency;
}

enum request_verdict request_admit(struct resp_session *s, const struct request *q, const struct command *c)
{
    const struct claimant claimant = { q, c, command_may_replace(c) };
    const bool is_exec = c->traits & TRAIT_RUNS_QUEUE, is_budget = c->traits & TRAIT_NAMES_BUDGET;
    struct request_profile profile = {
        .level = level_of(s, q, c),
        .use = data_use_of(s, q, c),
        .writes = is_exec ? transaction_writes(s) : command_may_write(c),
        .is_queued = s->transaction && !is_exec && transaction_length(s) >= 0,
        .is_followed = q->end < s->input.len,
        .may_forward = c->handler == quipu_budget && budget_may_forward(q),
        .may_be_replay = request_may_be_replay(q, c),
        .reads_undecided = reads_undecided(s, q, c),
        .list_keys = is_exec || is_budget ? NULL : claimant_list_keys,
        .request = &claimant,
    };
    if (profile.may_forward && profile.is_followed && command_may_forward(&s->context))
        profile.precedes_only_steps = lookahead_finds_only_steps(s, bytes_after(s->input, q->end));
    if (!profile.writes) profile.avoids_proposal = avoids_proposal;
    /* Scripts, budgets and EXEC take their locks in their atomic section, and check the claims under them. */
    if (key_locks_are_on(s->service) && !(c->traits & TRAIT_RUNS_SCRIPT) && !is_budget)
        profile.locks = request_locks(s, q, c);
    /* DEL works key by key, so the keyspace cannot admit it as a whole. */
    if (c->handler == keys_del && command_is_capped(&s->context)) profile.cost = request_cost(s, q);
    s->admits_all |= profile.level == CONSISTENCY_STRICT; /* the next command has to end this one's turn and reply */
    s->may_defer |= s->admits_all;
    const enum request_verdict verdict = command_admit(&s->context, &profile);
    if (verdict == ADMIT_RUN && s->may_defer) consistency_update_fast_path(s);
    if (verdict == ADMIT_WAIT) {
        session_note_call(s, c);
        consistency_repeat_later(s);
    } else if (verdict == ADMIT_RUN && profile.level == CONSISTENCY_STRICT && profile.use != USES_NO_DATA &&
               !profile.is_queued && command_holds_strict_turn(&s->context)) {
        held_replies_open(s);
    }
    return verdict;
}
