/* SPDX-License-Identifier: Apache-2.0 */
#include "command/context.h"

#include "access/token.h"
#include "command/audit.h"

void command_set_user(struct command_context *c, const struct user *user)
{
    c->user = user;
    c->is_unrestricted = user && user->has_all_names && user_may(user, RIGHT_WRITE);
}

static void on_login(void *context, enum err err, const struct user *user)
{
    struct command_context *c = context;
    if (err == ERR_INVALID) command_audit_login_failure(c, c->claimed);
    c->blocked.result.login.err = err;
    c->blocked.result.login.user = user;
    blocked_complete(&c->blocked);
}

enum err command_log_in(struct command_context *c, const struct access *access, struct bytes name,
                        struct bytes password)
{
    struct bytes token_name, token_password;
    const bool may_be_token = token_in_login(name, password, &token_name, &token_password);
    c->claimed = may_be_token ? users_find(access->users, token_name) : NULL;
    if (!c->claimed) c->claimed = users_find(access->users, name);
    blocked_prepare(&c->blocked);
    void *handle = access->log_in(c->service->worker, name, password, on_login, c);
    return blocked_on(&c->blocked, handle, access->log_in_cancel);
}

bool command_authorize(const struct command_context *c, enum right right)
{
    return user_may(c->user, right == RIGHT_WRITE && c->is_spending ? RIGHT_SPEND : right);
}

bool command_authorize_key(const struct command_context *c, struct bytes name)
{
    return c->user && user_has_name(c->user, name) && !key_is_reserved(name);
}

void command_seed_tickets(struct command_context *c)
{
    const uint32_t step = 0x6a09e667; /* the square root of 2, which has no common period with SAMPLE_TICKET_STEP */
    c->tickets[SAMPLE_REQUESTS] = c->tickets[SAMPLE_REJECTIONS] = (uint32_t)c->peer->id * step;
}

void command_sample_key(const struct command_context *c, enum sample_kind kind, struct bytes name)
{
    if (c->service->sample && key_name_is_valid(name))
        sample_add(c->service->sample, kind, &(struct sample_event){ c->tickets[kind], c->db, name });
}

void command_record_rejection(struct command_context *c, struct bytes name)
{
    stats_add(c->service->stats, STAT_bound_rejections, 1);
    if (command_draw_ticket(c, SAMPLE_REJECTIONS) <= sample_limit(c->service->sample, SAMPLE_REJECTIONS))
        command_sample_key(c, SAMPLE_REJECTIONS, name);
}

static void on_acked(void *context, const struct acked *acked)
{
    struct blocked *b = context;
    b->result.acked = *acked;
    blocked_complete(b);
}

enum err command_await_replicas(struct command_context *c, struct ack_wanted wanted)
{
    const struct service_ops *ops = c->service->ops;
    wanted.commit = greater(wanted.commit, greater(c->wait_commit, c->skipped_commit));
    wanted.has_replay = c->has_replay;
    wanted.has_forwarded = c->has_peer_writes;
    if (c->is_atomic) wanted.timeout_ms = 1;
    blocked_prepare(&c->blocked);
    return blocked_on(&c->blocked, ops->ack(c->service->worker, &wanted, on_acked, &c->blocked), ops->ack_cancel);
}
