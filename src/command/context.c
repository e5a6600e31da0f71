/* SPDX-License-Identifier: Apache-2.0 */
#include "command/context.h"

void command_set_user(struct command_context *c, const struct user *user)
{
    c->user = user;
    c->is_unrestricted = user && user->has_all_names && user_may(user, RIGHT_WRITE);
}

bool command_authorize(const struct command_context *c, enum right right)
{
    return user_may(c->user, right);
}

bool command_authorize_key(const struct command_context *c, struct bytes name)
{
    return c->user && user_has_name(c->user, name);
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
    if (c->wait_commit > wanted.commit) wanted.commit = c->wait_commit;
    if (c->is_atomic) wanted.timeout_ms = 1;
    blocked_prepare(&c->blocked);
    return blocked_on(&c->blocked, ops->ack(c->service->worker, &wanted, on_acked, &c->blocked), ops->ack_cancel);
}
