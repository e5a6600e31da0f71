/* SPDX-License-Identifier: Apache-2.0 */
/* The commands about the connection itself; login.c has those about its user. */
#include "resp/commands/counter.h"
#include "resp/commands/login.h"
#include "resp/consistency.h"
#include "resp/handler.h"
#include "resp/pubsub/ears.h"
#include "resp/shared.h"
#include "resp/transaction.h"

void command_ping(struct resp_session *s, const struct request *q)
{
    if (q->argc <= 2 && s->reply.version == 2 && ears_are_open(s)) {
        reply_array(&s->reply, 2);
        reply_bulk_text(&s->reply, "pong");
        reply_bulk(&s->reply, q->argc == 2 ? request_arg(q, 1) : bytes_of(NULL, 0));
    } else if (q->argc == 1) {
        reply_literal(&s->reply, "+PONG\r\n");
    } else if (q->argc == 2) {
        reply_bulk(&s->reply, request_arg(q, 1));
    } else {
        reply_error(&s->reply, "ERR wrong number of arguments for 'ping' command");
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

/* A browser was made to speak to this port: no answer that it could read, and nothing behind it is executed. */
void command_hang_up(struct resp_session *s, const struct request *q)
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
    ears_close(s);
    monitor_stop(s);
    transaction_discard(s);
    login_begin(s);
    s->context.db = 0;
    s->redirect.reads_locally = s->redirect.is_disabled = false;
    consistency_set(s, s->service->consistency);
    s->reply.version = 2;
    if (s->mode != REPLY_SKIP) s->mode = REPLY_ON; /* a skip is for this very reply */
    clients_introduce(&s->service->resp->clients, &s->client.introduction.name, &(struct buffer){ 0 });
    reply_literal(&s->reply, "+RESET\r\n");
}
