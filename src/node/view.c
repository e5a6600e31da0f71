/* SPDX-License-Identifier: Apache-2.0 */
#include "node/view.h"

#include "node/cluster_label.h"
#include "node/context.h"
#include "node/drain_handover.h"
#include "node/peers/bootstrap.h"
#include "node/peers/foreign_nodes.h"
#include "node/peers/timekeeper.h"
#include "node/rotation.h"
#include "node/routing.h"
#include "node/strict/strict_status.h"

#include <stdlib.h>

const struct view *view_hold(const struct view *v)
{
    atomic_fetch_add_explicit(&((struct view *)v)->holders, 1, memory_order_relaxed);
    return v;
}

void view_drop(const struct view *v)
{
    struct view *mine = (struct view *)v;
    if (!mine || atomic_fetch_sub_explicit(&mine->holders, 1, memory_order_acq_rel) != 1) return;
    mem_free(mine->members);
    mem_free(mine->ring);
    mem_free(mine->replicas);
    mem_free(mine->handovers);
    mem_free(mine->contacts);
    mem_free(mine->waits);
    mem_free(mine);
}

const char *sync_state_text(enum sync_state state)
{
    static const char *const texts[] = {
        [SYNC_IDLE] = "idle", [SYNC_CONNECTING] = "connecting", [SYNC_LOADING] = "loading", [SYNC_STALLED] = "stalled"
    };
    return texts[state];
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct view_member *)a)->node, ((const struct view_member *)b)->node);
}

static int by_id(const void *a, const void *b)
{
    return memcmp(((const struct view_replica *)a)->id.bytes, ((const struct view_replica *)b)->id.bytes, 16);
}

static const struct view_member *member_with_id(const struct view *v, const struct id128 *replica)
{
    for (uint32_t i = 0; i < v->ring_count; i++) {
        if (id128_equal(&v->ring[i]->replica, replica)) return v->ring[i];
    }
    return NULL;
}

/* A member's current id is not among the replicas until it has written. */
static const struct id128 *find_successor(const struct view *v, const struct id128 *replica)
{
    for (uint32_t i = 0; i < v->handovers_count; i++) {
        if (id128_equal(&v->handovers[i].replica, replica)) return &v->handovers[i].heir;
    }
    const struct view_replica *former =
        bsearch(&(struct view_replica){ .id = *replica }, v->replicas, v->replicas_count, sizeof *v->replicas, by_id);
    for (uint32_t i = 0; i < v->ring_count + v->replicas_count; i++) {
        const struct id128 *id = i < v->ring_count ? &v->ring[i]->replica : &v->replicas[i - v->ring_count].id;
        if (rotation_succeeds(id, replica, former ? former->highest : 0)) return id;
    }
    return NULL;
}

const struct view_member *view_replica_owner(const struct view *v, const struct id128 *replica)
{
    for (uint32_t steps = 0; replica && steps <= v->replicas_count + v->handovers_count + 1; steps++) {
        const struct view_member *owner = member_with_id(v, replica);
        if (owner) return owner;
        replica = find_successor(v, replica);
    }
    return NULL;
}

static void show_member(const struct node *n, uint64_t now_ms, const struct member *m, struct view_member *shown)
{
    memcpy(shown->node, m->name, sizeof shown->node);
    memcpy(shown->address, m->name, sizeof shown->address);
    shown->state = m->state;
    shown->heard = m->state == MEMBER_ALIVE;
    shown->is_excused = m->absence.is_shown;
    shown->is_foreign = m->coordination.is_foreign;
    shown->replica = m->replica;
    shown->ever_heard = m->ever_heard;
    const uint64_t heard_ms = m->heard_ms > 0 ? m->heard_ms : n->started_ms;
    shown->last_heard_ms = now_ms > heard_ms ? now_ms - heard_ms : 0;
    if (!member_is_active(m)) return; /* a member that has left has no lag or status */
    shown->status = readiness_of(m);
    shown->has_report = readiness_has_report(m);
    shown->is_replaced = m->successor != 0;
    shown->is_stopped = m->has_shut_down || m->has_no_listener;
    shown->differing_settings = readiness_differing_settings(n, m);
    uint64_t own = replicas_version(n->replicas, n->own)->durable;
    shown->lag_entries = own > m->confirmed ? own - m->confirmed : 0;
    if (shown->lag_entries > 0 && m->lag_since_ms > 0 && now_ms > m->lag_since_ms)
        shown->lag_ms = now_ms - m->lag_since_ms;
    const struct peer_link *l = link_find(n, m->link);
    if (l) shown->rtt_us = l->rtt_us;
    if (l && link_is_tunnel(l)) memcpy(shown->relay, n->members.members[l->tunnel.relay].name, sizeof shown->relay);
}

static void show_self(const struct node *n, struct view_member *shown)
{
    memcpy(shown->node, n->name, sizeof shown->node);
    memcpy(shown->address, n->name, sizeof shown->address);
    shown->state = MEMBER_ALIVE;
    shown->is_self = shown->ever_heard = shown->has_report = true;
    shown->status = n->status;
    shown->replica = *replicas_id(n->replicas, n->own);
}

static void show_replicas(const struct node *n, struct view *v)
{
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        const struct replica_version *version = replicas_version(n->replicas, i);
        const uint32_t heir = drain_handover_heir(n, i);
        if (heir != REPLICA_NONE)
            v->handovers[v->handovers_count++] =
                (struct view_handover){ *replicas_id(n->replicas, i), *replicas_id(n->replicas, heir) };
        if (version->known == 0) continue;
        v->replicas[v->replicas_count++] = (struct view_replica){ *replicas_id(n->replicas, i), version->known,
                                                                  version->durable, version_highest_seq(version) };
    }
    qsort(v->replicas, v->replicas_count, sizeof *v->replicas, by_id);
}

static bool is_shown(const struct contact *c)
{
    return !c->gone &&
           (c->is_seed || c->was_joined || c->is_discovered || (c->kind == CONTACT_MEMBER && c->was_refused));
}

/* After the handshake, the node may still refuse the peer's options. */
static bool is_connected(const struct node *n, const struct contact *c)
{
    FOR_EACH_PEER (n, l) {
        if (l->member == c->member && l->is_greeted) return true;
    }
    return false;
}

static void show_contact(const struct node *n, const struct contact *c, struct view_contact *shown)
{
    memcpy(shown->address, c->address, sizeof shown->address);
    shown->is_unreached = membership_is_unreached(&n->members, c);
    if (is_connected(n, c)) {
        shown->state = "connected";
    } else if (c->reached_self) {
        shown->state = "self";
    } else if (c->error[0]) {
        shown->state = c->was_refused ? "refused" : "failed";
        memcpy(shown->error, c->error, sizeof shown->error);
    } else {
        shown->state = "connecting";
    }
}

static enum err show_contacts(const struct node *n, struct view *v)
{
    const struct membership *m = &n->members;
    uint32_t count = 0;
    for (uint32_t i = 0; i < m->contacts_count; i++) count += is_shown(&m->contacts[i]);
    if (count == 0) return ERR_OK;
    v->contacts = mem_alloc_zero(count, sizeof *v->contacts);
    if (!v->contacts) return ERR_NOMEM;
    for (uint32_t i = 0; i < m->contacts_count; i++) {
        if (is_shown(&m->contacts[i])) show_contact(n, &m->contacts[i], &v->contacts[v->contacts_count++]);
    }
    return ERR_OK;
}

enum err node_view(const struct node *n, uint64_t now_ms, const struct view **ret_view)
{
    struct view *v = mem_alloc_zero(1, sizeof *v);
    if (!v) return ERR_NOMEM;
    atomic_init(&v->holders, 1);
    v->members = mem_alloc_zero(n->members.members_count + 1, sizeof *v->members);
    v->replicas = mem_alloc_zero(replicas_count(n->replicas), sizeof *v->replicas);
    v->handovers = mem_alloc_zero(replicas_count(n->replicas), sizeof *v->handovers);
    v->ring = mem_alloc_zero(n->members.members_count + 1, sizeof(struct view_member *));
    if (!v->members || !v->ring || !v->replicas || !v->handovers || show_contacts(n, v) != ERR_OK) {
        view_drop(v);
        return ERR_NOMEM;
    }
    memcpy(v->node, n->name, sizeof v->node);
    memcpy(v->cluster, n->cluster, cluster_label_name(bytes_of_text(n->cluster)).len);
    v->replica = *replicas_id(n->replicas, n->own);
    cluster_guard_show(n, v);
    foreign_nodes_show(n, now_ms, v);
    readiness_show(n, v);
    v->bootstrap = *bootstrap_status(n);
    v->sync_state = initial_sync_state(n);
    v->sync_percent = initial_sync_percent(n);
    v->stopping = n->stopping;
    v->forget_after_ms = n->members.forget_after_ms;
    v->clock = timekeeper_status(n);
    show_self(n, &v->members[0]);
    for (uint32_t i = 0; i < n->members.members_count; i++)
        show_member(n, now_ms, &n->members.members[i], &v->members[i + 1]);
    v->members_count = n->members.members_count + 1;
    qsort(v->members, v->members_count, sizeof *v->members, by_name);
    routing_prepare(v);
    strict_status_show(n, v);
    show_replicas(n, v);
    *ret_view = v;
    return ERR_OK;
}
