/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/topology/redirect.h"

#include "node/routing.h"
#include "resp/locking.h"
#include "resp/shared.h"
#include "resp/topology/address.h"
#include "resp/transaction.h"

void redirect_begin(struct resp_session *s)
{
    if (s->service->own_slots != OWN_SLOTS_SERVED) {
        s->redirect.has_stepped_down |= s->service->own_slots == OWN_SLOTS_STEPPING_DOWN && !s->pause.waits;
        s->needs_slow_path = true;
        return;
    }
    const struct resp_shared *shared = s->service->resp;
    const uint32_t demotions = atomic_load(&shared->failover.demotions);
    if (!shared->is_cluster_mode && s->redirect.demotions == demotions) return;
    const struct view *view = s->service->ops->view(s->service->server);
    if (!shared->is_cluster_mode && failover_keeps_clients(view)) { /* it is the primary again */
        s->redirect.demotions = demotions;
        view_drop(view);
        return;
    }
    s->redirect.view = view;
    s->needs_slow_path = true;
}

void redirect_end(struct resp_session *s)
{
    view_drop(s->redirect.view);
    s->redirect.view = NULL;
}

static void reply_moved(struct resp_session *s, uint32_t slot, const char *node)
{
    const struct redis_address address = redis_address_of(node);
    reply_errorf(&s->reply, "MOVED %u %s:%u", slot, address.host, address.port);
}

/* Requires a primary. */
static const struct view_member *slot_owner(const struct resp_session *s, uint32_t slot)
{
    const struct view *view = s->redirect.view;
    return s->service->shard_table ? view->primary : routing_slot_owner(view, slot);
}

/* Keys of different slots have no common owner, and this node holds them all. */
static bool refuses_slot(struct resp_session *s, const struct request *q, struct key_range keys)
{
    const uint32_t slot = routing_key_slot(request_arg(q, keys.first));
    for (uint32_t i = key_range_next(q, keys, keys.first); i < keys.end; i = key_range_next(q, keys, i)) {
        if (routing_key_slot(request_arg(q, i)) != slot) return false;
    }
    if (!s->redirect.view->primary) {
        reply_error(&s->reply, "CLUSTERDOWN " NO_CANDIDATE_TEXT);
        return true;
    }
    const struct view_member *owner = slot_owner(s, slot);
    if (!owner->is_self) reply_moved(s, slot, owner->node);
    return !owner->is_self;
}

bool redirect_refuses(struct resp_session *s, const struct request *q, const struct command *c)
{
    const struct key_range keys = request_keys(q, c);
    if (s->redirect.client != REDIRECT_ALL || keys.first >= keys.end || c->traits & TRAIT_NODE_LOCAL) return false;
    if (s->redirect.reads_locally && c->flags & COMMAND_READONLY) return false;
    if (transaction_length(s) > 0) return false; /* its first command has chosen the node */
    if (s->service->resp->is_cluster_mode) return refuses_slot(s, q, keys);
    s->close = true;
    return true;
}

bool redirect_is_unneeded(const struct resp_session *s, const struct request *q, const struct command *c)
{
    if (s->service->own_slots != OWN_SLOTS_SERVED) return false;
    if (s->service->shard_table && redirect_verdict(s, q, c, SPREAD_ONE_SLOT) != ROUTE_HERE) return false;
    if (!s->redirect.view || s->redirect.client != REDIRECT_ALL) return true;
    return s->service->resp->is_cluster_mode && s->redirect.view->primary &&
           slot_owner(s, routing_key_slot(request_arg(q, (uint32_t)c->key_first)))->is_self;
}

bool redirect_is_cluster(const struct service *service)
{
    return service->resp->is_cluster_mode || service->shard_table;
}

bool resp_session_must_move(const struct resp_session *s)
{
    const struct resp_shared *shared = s->service->resp;
    const bool finds_other_nodes = shared->failover.name || redirect_is_cluster(s->service);
    return finds_other_nodes && s->redirect.client == REDIRECT_ALL && atomic_load(&shared->failover.is_disk_stuck);
}

/* Between shards */

enum route_verdict redirect_verdict(const struct resp_session *s, const struct request *q, const struct command *c,
                                    enum key_spread widest)
{
    struct key_route route = { 0 };
    request_route_keys(&route, s, q, c);
    return key_route_verdict(route, s->service->shard_table, widest);
}

bool redirect_is_misrouted(const struct resp_session *s, const struct request *q)
{
    const struct command *c = request_resolve(q);
    return c && command_takes(c, q->argc) && redirect_verdict(s, q, c, SPREAD_ONE_SLOT) != ROUTE_HERE;
}

/* A node that steps down finishes a transaction or pipeline that it has begun. Clients cannot retry half of one, and an
 * INCR would be left without its EXPIRE. */
static bool moves_own_keys(const struct resp_session *s, const struct command *c)
{
    if (s->redirect.client == REDIRECT_LOCAL || c->traits & TRAIT_NODE_LOCAL) return false;
    if (s->service->own_slots != OWN_SLOTS_STEPPING_DOWN) return s->service->own_slots == OWN_SLOTS_MOVED;
    return s->redirect.client == REDIRECT_ALL && s->redirect.has_stepped_down && transaction_length(s) <= 0;
}

bool redirect_refuses_keys(struct resp_session *s, const struct request *q, const struct command *c)
{
    struct key_route route = { 0 };
    request_route_keys(&route, s, q, c);
    enum route_verdict verdict = key_route_verdict(route, s->service->shard_table, SPREAD_ONE_SLOT);
    if (verdict == ROUTE_HERE && route.spread != SPREAD_NO_KEYS && moves_own_keys(s, c)) verdict = ROUTE_MOVED;
    if (verdict == ROUTE_TOO_WIDE) reply_error(&s->reply, CROSS_SLOT_ERROR);
    if (verdict == ROUTE_MOVED) {
        const struct shard_report *owner = key_route_owner(route, s->service->shard_table);
        reply_moved(s, route.slot, shard_report_primary(owner));
        shard_report_drop(owner);
    }
    return verdict != ROUTE_HERE;
}
