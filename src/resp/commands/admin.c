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
    uint64_t now_us = s->context.is_atomic ? status_clock_us(s->service) : session_now_us(s);
    reply_array(&s->reply, 2);
    reply_bulk_integer(&s->reply, (int64_t)(now_us / 1000000));
    reply_bulk_integer(&s->reply, (int64_t)(now_us % 1000000));
}

void server_dbsize(struct resp_session *s, const struct request *q)
{
    (void)q;
    uint64_t volatile_keys;
    reply_integer(&s->reply, (int64_t)status_db_size(s->service, s->context.db, &volatile_keys));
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
    session_block(s, command_change_membership(&s->context, ADMIN_FORGET, request_arg(q, 1)), put_result);
}

void quipu_leave(struct resp_session *s, const struct request *q)
{
    (void)q;
    session_block(s, command_change_membership(&s->context, ADMIN_LEAVE, bytes_of(NULL, 0)), put_result);
}

static void put_text(struct reply *r, const char *name, const char *value)
{
    reply_bulk_text(r, name);
    reply_bulk_text(r, value);
}

static void put_id(struct reply *r, const char *name, const struct id128 *id)
{
    char hex[33];
    id128_hex(id, hex);
    put_text(r, name, hex);
}

static void put_number(struct reply *r, const char *name, uint64_t value)
{
    reply_bulk_text(r, name);
    reply_integer(r, (int64_t)value);
}

/* Fractional milliseconds: a double in RESP3, otherwise a string. */
static void put_ms(struct reply *r, const char *name, uint64_t us)
{
    char text[40];
    snprintf(text, sizeof text, "%" PRIu64 ".%03" PRIu64, us / 1000, us % 1000);
    reply_bulk_text(r, name);
    if (r->version < 3) {
        reply_bulk_text(r, text);
        return;
    }
    reply_literal(r, ",");
    buffer_text(r->out, text);
    reply_literal(r, "\r\n");
}

static void put_member(struct reply *r, const struct view_member *m)
{
    reply_map(r, 7);
    put_text(r, "node", m->node);
    put_text(r, "state", member_state_text(m->state));
    put_text(r, "address", m->address);
    put_ms(r, "rtt_ms", m->rtt_us);
    put_number(r, "last_heard_ms", m->last_heard_ms);
    put_number(r, "lag_entries", m->lag_entries);
    put_number(r, "lag_ms", m->lag_ms);
}

void quipu_cluster(struct resp_session *s, const struct request *q)
{
    (void)q;
    const struct view *view = s->service->ops->view(s->service->server);
    struct reply *r = &s->reply;
    reply_map(r, 6);
    put_text(r, "node", view->node);
    put_id(r, "replica", &view->replica);
    put_text(r, "cluster", view->cluster);
    reply_bulk_text(r, "clock_ahead_ms");
    reply_integer(r, view->clock_ahead_ms);
    put_text(r, "clock", view->clock_is_off ? "off" : "ok");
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
    put_text(r, "digest", digest);
    put_number(r, "counters", result->counters);
    reply_bulk_text(r, "vector");
    reply_map(r, view->replicas_count);
    for (uint32_t i = 0; i < view->replicas_count; i++) {
        char hex[33];
        id128_hex(&view->replicas[i].id, hex);
        put_number(r, hex, view->replicas[i].known);
    }
    view_drop(view);
}

void quipu_verify(struct resp_session *s, const struct request *q)
{
    (void)q;
    session_block(s, command_verify(&s->context), put_verified);
}
