/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/peer_link.h"

#include "base/alloc.h"
#include "node/internal.h"

struct peer_link *link_find(struct node *n, link_id id)
{
    for (uint32_t i = 0; i < n->links_count; i++) {
        if (n->links[i]->id == id) return n->links[i];
    }
    return NULL;
}

uint32_t link_replica(const struct node *n, struct peer_link *l)
{
    const struct id128 *id = &n->members.members[l->member].replica;
    if (l->replica == REPLICA_NONE || !id128_equal(replicas_id(n->replicas, l->replica), id))
        l->replica = replicas_find(n->replicas, id);
    return l->replica;
}

struct peer_link *link_of_owner(const struct node *n, uint32_t replica)
{
    for (uint32_t i = 0; i < n->links_count; i++) {
        if (n->links[i]->stage == LINK_TALKING && link_replica(n, n->links[i]) == replica) return n->links[i];
    }
    return NULL;
}

bool link_is_present(const struct node *n, const struct peer_link *l)
{
    return l->stage == LINK_TALKING && n->members.members[l->member].absence.probation_link != l->id;
}

const char *link_name(const struct node *n, const struct peer_link *l)
{
    return l->member == MEMBER_NOBODY ? l->remote : n->members.members[l->member].name;
}

struct peer_link *link_new(struct node *n, link_id id, const char *remote)
{
    if (n->links_count == n->links_cap) {
        uint32_t cap = n->links_cap ? n->links_cap * 2 : 8;
        struct peer_link **links = mem_resize(n->links, cap * sizeof *links);
        if (!links) {
            n->failed = true;
            return NULL;
        }
        n->links = links;
        n->links_cap = cap;
    }
    struct peer_link *l = mem_alloc_zero(1, sizeof *l);
    if (!l) {
        n->failed = true;
        return NULL;
    }
    l->id = id;
    l->member = MEMBER_NOBODY;
    l->opened_ms = l->heard_ms = n->now_ms;
    size_t len = remote ? strlen(remote) : 0;
    if (len >= sizeof l->remote) len = sizeof l->remote - 1;
    if (len > 0) memcpy(l->remote, remote, len);
    n->links[n->links_count++] = l;
    return l;
}

static void release_transfers(struct peer_link *l)
{
    sweep_free(l->sweep);
    mem_free(l->serving);
    mem_free(l->sweep_wants);
    l->sweep = NULL;
    l->serving = NULL;
    l->sweep_wants = NULL;
    l->serving_count = l->serving_cap = l->wants_count = l->wants_cap = 0;
}

void link_free(struct peer_link *l)
{
    release_transfers(l);
    digest_release(&l->digest);
    receipt_link_release(&l->receipts);
    buffer_release(&l->input);
    buffer_release(&l->tunnel.input);
    buffer_release(&l->tunnel.output);
    mem_free(l->outage.overdue);
    mem_free(l);
}

void link_dial(struct node *n, struct contact *c)
{
    link_id id = n->link_last + 2;
    struct peer_link *l = link_new(n, id, c->address);
    struct action *a = l ? node_act(n, ACTION_CONNECT) : NULL;
    if (!a) return;
    n->link_last = id;
    l->dialled = true;
    l->stage = LINK_DIALLING;
    a->as.link.link = id;
    memcpy(a->as.link.address, c->address, sizeof a->as.link.address);
    membership_dialled(&n->members, c, id, n->now_ms);
    stats_add(n->stats, STAT_peer_connects, 1);
}

void link_close(struct node *n, struct peer_link *l, const char *why)
{
    if (l->stage == LINK_CLOSING) return;
    if (!link_is_tunnel(l)) { /* a tunnel ends in tunnels_flush */
        struct action *a = node_act(n, ACTION_CLOSE);
        if (!a) return;
        a->as.link.link = l->id;
    }
    l->stage = LINK_CLOSING;
    size_t len = strlen(why) < sizeof l->why ? strlen(why) : sizeof l->why - 1;
    memcpy(l->why, why, len);
    l->why[len] = '\0';
    release_transfers(l);
}

void link_close_refused(struct node *n, struct peer_link *l, const char *peer, const char *why)
{
    node_notice(n, strcmp(why, MERGE_REFUSAL) == 0 ? NOTICE_MERGE_REFUSED : NOTICE_LINK_REFUSED, peer, 0, why);
    l->was_refused = true;
    link_close(n, l, why);
}

void link_broken(struct node *n, struct peer_link *l, const char *what)
{
    if (l->stage == LINK_CLOSING) return;
    stats_add(n->stats, STAT_peer_frames_bad, 1);
    node_notice(n, NOTICE_LINK_BROKEN, link_name(n, l), 0, what);
    link_close(n, l, what);
}
