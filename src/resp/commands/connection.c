/* SPDX-License-Identifier: Apache-2.0 */
/* Commands on the connection itself. Authentication is in login.c. */
#include "resp/commands/counter.h"
#include "resp/commands/login.h"
#include "resp/consistency.h"
#include "resp/handler.h"
#include "resp/pubsub/subscriptions.h"
#include "resp/shared.h"
#include "resp/transaction.h"

void command_ping(struct resp_session *s, const struct request *q)
{
    if (q->argc <= 2 && s->reply.version == 2 && session_is_subscribed(s)) {
        reply_array(&s->reply, 2);
        reply_bulk_text(&s->reply, "pong");
        reply_bulk(&s->reply, q->argc == 2 ? request_arg(q, 1) : bytes_of(NULL, 0));
    } else if (q->argc == 1) {
        reply_literal(&s->reply, "+PONG\r\n");
    } else if (q->argc == 2) {
        reply_bulk(&s->reply, request_arg(q, 1));
    } else {
        reply_arity_error(s, q);
    }
}

void command_echo(struct resp_session *s, const struct request *q)
{
    reply_bulk(&s->reply, request_arg(q, 1));
}

void command_quit(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_ok(&s->reply);
    s->close = true;
}

/* Blocks a cross-protocol request from a browser: it gets no reply, and the rest of its input is not executed. */
void command_reject_http(struct resp_session *s, const struct request *q)
{
    (void)q;
    s->close = true;
}

void command_select(struct resp_session *s, const struct request *q)
{
    if (read_database(s, request_arg(q, 1), &s->context.db)) reply_ok(&s->reply);
}

void command_reset(struct resp_session *s, const struct request *q)
{
    (void)q;
    subscriptions_clear(s);
    monitor_stop(s);
    transaction_discard(s);
    login_begin(s);
    s->context.db = 0;
    s->redirect.reads_locally = false;
    s->redirect.client = REDIRECT_ALL;
    consistency_set(s, s->service->consistency);
    s->context.has_chosen_level = false;
    s->reply.version = 2;
    if (s->mode != REPLY_SKIP) s->mode = REPLY_ON; /* a skip applies to this reply */
    clients_replace_label(&s->service->resp->clients, &s->client.labels.name, &(struct buffer){ 0 });
    reply_literal(&s->reply, "+RESET\r\n");
}
