/* SPDX-License-Identifier: Apache-2.0 */
/* SENTINEL: every node is a sentinel, and names the primary as the master. No replicas are listed, because clients
 * reject a replica whose role is master. */
#include "resp/topology/commands.h"

#include "command/admin.h"
#include "node/routing.h"
#include "resp/diagnostics/unsupported.h"
#include "resp/handler.h"
#include "resp/shared.h"
#include "resp/topology/address.h"

#define UNDECIDED_WAIT_MS 500u /* below the timeouts of clients */

/* The caller appends `more` fields. A NULL name defaults to the member's ID. */
static void put_instance(struct reply *r, const struct view_member *m, const char *name, const char *flags,
                         uint64_t more)
{
    const struct redis_address address = redis_address_of(m->node);
    reply_map(r, 5 + more);
    reply_pair_text(r, "name", name ? name : address.id);
    reply_pair_text(r, "ip", address.host);
    reply_bulk_text(r, "port");
    reply_bulk_integer(r, address.port);
    reply_pair_text(r, "runid", address.id);
    reply_pair_text(r, "flags", flags);
}

static void put_master(struct resp_session *s)
{
    struct reply *r = &s->reply;
    const struct view *view = s->service->ops->view(s->service->server);
    const struct view_member *primary = routing_confirmed_primary(view);
    put_instance(r, primary ? primary : view->self, failover_name(&s->service->resp->failover),
                 primary ? "master" : "s_down,o_down,master", 4);
    reply_pair_text(r, "role-reported", "master");
    reply_pair_text(r, "num-slaves", "0");
    reply_pair_text(r, "quorum", "1");
    reply_bulk_text(r, "num-other-sentinels");
    reply_bulk_integer(r, view->ring_count - 1);
    view_drop(view);
}

/* Returns false after an error reply. */
static bool check_name(struct resp_session *s, const struct request *q)
{
    const char *name = failover_name(&s->service->resp->failover);
    if (bytes_equal(request_arg(q, 2), bytes_of_text(name))) return true;
    report_missing_setting(s, q, AUDIT_SENTINEL_CLIENT);
    reply_errorf(&s->reply, "ERR No such master with that name; use %s, or set the name with --sentinel", name);
    return false;
}

void sentinel_masters(struct resp_session *s, const struct request *q)
{
    if (!s->service->resp->failover.name) {
        report_missing_setting(s, q, AUDIT_SENTINEL_CLIENT);
        reply_error(&s->reply,
                    "ERR unknown command 'SENTINEL': to enable MASTERS, start every node with --sentinel NAME");
        return;
    }
    reply_array(&s->reply, 1);
    put_master(s);
}

void sentinel_master(struct resp_session *s, const struct request *q)
{
    if (check_name(s, q)) put_master(s);
}

void sentinel_replicas(struct resp_session *s, const struct request *q)
{
    if (check_name(s, q)) reply_array(&s->reply, 0);
}

void sentinel_sentinels(struct resp_session *s, const struct request *q)
{
    if (!check_name(s, q)) return;
    const struct view *view = s->service->ops->view(s->service->server);
    reply_array(&s->reply, view->ring_count - 1);
    for (uint32_t i = 0; i < view->ring_count; i++) {
        const struct view_member *m = view->ring[i];
        if (m->is_self) continue;
        put_instance(&s->reply, m, NULL, m->status.is_ready ? "sentinel" : "s_down,sentinel,disconnected", 0);
    }
    view_drop(view);
}

static void put_address(struct resp_session *s)
{
    const struct view *view = s->service->ops->view(s->service->server);
    const struct view_member *primary = routing_confirmed_primary(view);
    if (primary) {
        const struct redis_address address = redis_address_of(primary->node);
        reply_array(&s->reply, 2);
        reply_bulk_text(&s->reply, address.host);
        reply_bulk_integer(&s->reply, address.port);
    } else {
        reply_null_array(&s->reply);
    }
    view_drop(view);
}

/* After a null reply most clients ask the next sentinel, but Lettuce fails. So the node first waits briefly. */
void sentinel_address(struct resp_session *s, const struct request *q)
{
    const struct failover *f = &s->service->resp->failover;
    if (!bytes_equal(request_arg(q, 2), bytes_of_text(failover_name(f)))) {
        report_missing_setting(s, q, AUDIT_SENTINEL_CLIENT);
        reply_null_array(&s->reply);
    } else if (atomic_load(&f->is_undecided) && !s->context.is_atomic) {
        session_block(s, command_await_clear(&s->context, &f->is_undecided, UNDECIDED_WAIT_MS), put_address);
    } else {
        put_address(s);
    }
}
