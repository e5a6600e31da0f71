/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/claims.h"

#include "resp/commands/counter.h"
#include "resp/consistency.h"
#include "resp/locking.h"

bool command_may_replace(const struct command *c)
{
    if (c->traits & TRAIT_RUNS_SCRIPT) return !(c->flags & COMMAND_READONLY);
    if (!(c->flags & COMMAND_WRITE) || c->traits & TRAIT_CHANGES_TTL) return false;
    return !(c->flags & COMMAND_FAST) || c->categories & CATEGORY_KEYSPACE;
}

/* A storing command names its target first. */
bool command_only_reads(const struct command *c, uint32_t index)
{
    if (c->handler == keys_copy) return index == 1;
    return c->flags & COMMAND_DENYOOM && !(c->categories & CATEGORY_STRING) && index > (uint32_t)c->key_first;
}

void claimant_list_keys(struct command_context *context, const void *request)
{
    const struct claimant *r = request;
    const struct key_range keys = request_keys(r->request, r->command);
    const enum claim_mode shared = r->command->flags & COMMAND_WRITE ? CLAIM_UPDATE : CLAIM_READ;
    for (uint32_t i = keys.first; i < keys.end; i = key_range_next(r->request, keys, i)) {
        const bool is_exclusive = r->replaces && !command_only_reads(r->command, i);
        command_claim_key(context, request_arg(r->request, i), is_exclusive ? CLAIM_EXCLUSIVE : shared);
    }
}

void request_claim_keys(struct command_context *context, const struct request *q, const struct command *c)
{
    claimant_list_keys(context, &(struct claimant){ q, c, command_may_replace(c) });
}

bool claims_defer(struct resp_session *s, claim_lister *list, const void *request)
{
    if (!key_claims_exist(s->service)) return false;
    const enum err err = command_await_keys(&s->context, list, request);
    if (err != ERR_PARTIAL) return !succeeded(s, err);
    consistency_repeat_later(s);
    return true;
}

bool claims_defer_request(struct resp_session *s, const struct request *q, const struct command *c)
{
    return claims_defer(s, claimant_list_keys, &(struct claimant){ q, c, command_may_replace(c) });
}

void claims_end_dispatch(struct resp_session *s, const struct request *q, const struct command *c)
{
    if (s->incremental.slice && !s->incremental.own_level)
        command_hold_keys(&s->context, claimant_list_keys, &(struct claimant){ q, c, c->flags & COMMAND_WRITE });
    else if (s->context.claim.state == CLAIM_WOKEN)
        command_release_keys(&s->context);
}
