/* SPDX-License-Identifier: Apache-2.0 */
/* Commands on the node's cluster and clock. INFO is in info.c, CONFIG in config.c. */
#include "command/admin.h"
#include "node/view.h"
#include "resp/handler.h"

#include <inttypes.h>
#include <stdio.h>

void server_time(struct resp_session *s, const struct request *q)
{
    (void)q;
    uint64_t now_us = s->context.is_atomic ? keyspace_clock_us(s->service->keyspace) : session_now_us(s);
    reply_array(&s->reply, 2);
    reply_bulk_integer(&s->reply, (int64_t)(now_us / 1000000));
    reply_bulk_integer(&s->reply, (int64_t)(now_us % 1000000));
}

void server_dbsize(struct resp_session *s, const struct request *q)
{
    (void)q;
    reply_integer(&s->reply, (int64_t)keyspace_count_keys(s->service->keyspace, s->context.db).keys);
}

/* --- The cluster --- */

static void put_peers(struct reply *r, const struct view *view)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < view->members_count; i++) count += view_member_is_peer(&view->members[i]);
    reply_array(r, count);
    for (uint32_t i = 0; i < view->members_count; i++) {
        if (view_member_is_peer(&view->members[i])) reply_bulk_text(r, view->members[i].node);
    }
}

void quipu_peers(struct resp_session *s, const struct request *q)
{
    (void)q;
    const struct view *view = s->service->ops->view(s->service->server);
    put_peers(&s->reply, view);
    view_drop(view);
}

void quipu_join(struct resp_session *s, const struct request *q)
{
    struct bytes address = request_arg(q, 1);
    enum err err = command_join(&s->context, address);
    if (err == ERR_OK) {
        quipu_peers(s, q);
    } else if (err == ERR_INVALID) {
        reply_errorf(&s->reply, "ERR invalid address '%.*s', expected host:port", reply_shown(address, 128),
                     (const char *)address.ptr);
    } else {
        reply_errorf(&s->reply, "ERR %s", err_text(err));
    }
}

static void put_result(struct resp_session *s)
{
    if (s->context.blocked.result.admin_request == ADMIN_RESULT_DONE)
        reply_ok(&s->reply);
    else
        reply_errorf(&s->reply, "ERR %s", admin_result_text(s->context.blocked.result.admin_request));
}

void quipu_forget(struct resp_session *s, const struct request *q)
{
    const bool overrides = q->argc == 3 && bytes_equal_folded(request_arg(q, 2), "override-vote");
    const enum admin_request_kind kind = overrides ? ADMIN_FORGET_OVERRIDING : ADMIN_FORGET;
    if (q->argc > 2 && !overrides)
        reply_error(&s->reply, "ERR syntax error");
    else if (s->context.is_atomic && command_is_proposing(&s->context)) /* it would wait for the transaction's commit */
        reply_error(&s->reply, "ERR QUIPU.FORGET is not allowed inside a strict transaction");
    else
        session_block(s, command_admin_request(&s->context, kind, request_arg(q, 1)), put_result);
}

void quipu_leave(struct resp_session *s, const struct request *q)
{
    (void)q;
    session_block(s, command_admin_request(&s->context, ADMIN_LEAVE, bytes_of(NULL, 0)), put_result);
}

static void put_id(struct reply *r, const char *name, const struct id128 *id)
{
    char hex[33];
    id128_hex(id, hex);
    reply_pair_text(r, name, hex);
}

/* Fractional milliseconds. */
static void put_ms(struct reply *r, const char *name, uint64_t us)
{
    char text[40];
    snprintf(text, sizeof text, "%" PRIu64 ".%03" PRIu64, us / 1000, us % 1000);
    reply_bulk_text(r, name);
    reply_double(r, bytes_of_text(text));
}

static void put_member(struct reply *r, const struct view_member *m)
{
    reply_map(r, 7);
    reply_pair_text(r, "node", m->node);
    reply_pair_text(r, "state", member_state_text(m->state));
    reply_pair_text(r, "address", m->address);
    put_ms(r, "rtt_ms", m->rtt_us);
    reply_pair_integer(r, "last_heard_ms", (int64_t)m->last_heard_ms);
    reply_pair_integer(r, "lag_entries", (int64_t)m->lag_entries);
    reply_pair_integer(r, "lag_ms", (int64_t)m->lag_ms);
}

void quipu_cluster(struct resp_session *s, const struct request *q)
{
    (void)q;
    const struct view *view = s->service->ops->view(s->service->server);
    struct reply *r = &s->reply;
    reply_map(r, 6);
    reply_pair_text(r, "node", view->node);
    put_id(r, "replica", &view->replica);
    reply_pair_text(r, "cluster", view->cluster);
    reply_pair_integer(r, "clock_ahead_ms", view->clock.ahead_ms);
    reply_pair_text(r, "clock", view->clock.is_off ? "off" : "ok");
    reply_bulk_text(r, "members");
    reply_array(r, view->members_count);
    for (uint32_t i = 0; i < view->members_count; i++) put_member(r, &view->members[i]);
    view_drop(view);
}

/* --- Verify --- */

static void put_verified(struct resp_session *s)
{
    const struct verify_result *result = &s->context.blocked.result.verify;
    const struct view *view = s->service->ops->view(s->service->server);
    struct reply *r = &s->reply;
    char digest[33];
    snprintf(digest, sizeof digest, "%016" PRIx64 "%016" PRIx64, result->digest[0], result->digest[1]);
    reply_map(r, 3);
    reply_pair_text(r, "digest", digest);
    reply_pair_integer(r, "counters", (int64_t)result->counters);
    reply_bulk_text(r, "vector");
    reply_map(r, view->replicas_count);
    for (uint32_t i = 0; i < view->replicas_count; i++) {
        char hex[33];
        id128_hex(&view->replicas[i].id, hex);
        reply_pair_integer(r, hex, (int64_t)view->replicas[i].known);
    }
    view_drop(view);
}

void quipu_verify(struct resp_session *s, const struct request *q)
{
    (void)q;
    session_block(s, command_verify(&s->context), put_verified);
}
