/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/peer_link.h"

#include "node/context.h"

struct link_table {
    uint32_t cap;   /* of n->links */
    uint64_t dials; /* so far; outgoing links have the odd IDs */
};

struct peer_link *link_find(const struct node *n, link_id id)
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
    FOR_EACH_PEER (n, l) {
        if (link_replica(n, l) == replica) return l;
    }
    return NULL;
}

bool link_is_present(const struct node *n, const struct peer_link *l)
{
    return l->stage == LINK_ESTABLISHED && n->members.members[l->member].absence.probation_link != l->id;
}

const char *link_name(const struct node *n, const struct peer_link *l)
{
    return l->member == MEMBER_NONE ? l->remote : n->members.members[l->member].name;
}

struct peer_link *link_new(struct node *n, link_id id, const char *remote)
{
    struct peer_link **links = node_grow(n, n->links, n->links_count, &n->link_table->cap, sizeof *links);
    if (!links) return NULL;
    n->links = links;
    struct peer_link *l = mem_alloc_zero(1, sizeof *l);
    if (!l) {
        n->failed = true;
        return NULL;
    }
    l->id = id;
    l->member = MEMBER_NONE;
    l->opened_ms = l->heard_ms = n->now_ms;
    text_copy(l->remote, sizeof l->remote, remote);
    l->index = n->links_count++;
    n->links[l->index] = l;
    return l;
}

static void link_free(struct peer_link *l)
{
    send_scheduler_release(&l->scheduler);
    reassembly_release(&l->reassembly);
    digest_release(&l->digest);
    receipt_link_release(&l->receipts);
    peering_link_release(&l->peering);
    vote_link_release(&l->votes);
    origin_link_release(&l->origin);
    runner_link_release(&l->runner);
    unsynced_link_release(&l->unsynced);
    buffer_release(&l->tunnel.input);
    buffer_release(&l->tunnel.output);
    mem_free(l->outage.overdue);
    mem_free(l);
}

void link_remove(struct node *n, struct peer_link *l)
{
    struct peer_link *last = n->links[--n->links_count];
    last->index = l->index;
    n->links[l->index] = last;
    link_free(l);
}

struct peer_link *link_connect(struct node *n, const char *address)
{
    link_id id = 2 * n->link_table->dials + 1;
    struct peer_link *l = link_new(n, id, address);
    struct action *a = l ? node_act(n, ACTION_CONNECT) : NULL;
    if (!a) return NULL;
    n->link_table->dials++;
    l->dialled = true;
    l->stage = LINK_DIALLING;
    a->as.link.link = id;
    text_copy(a->as.link.address, sizeof a->as.link.address, address);
    stats_add(n->stats, STAT_peer_connects, 1);
    return l;
}

void link_dial(struct node *n, struct contact *c)
{
    const struct peer_link *l = link_connect(n, c->address);
    if (l) membership_dialled(&n->members, c, l->id, n->now_ms);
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
    text_copy(l->why, sizeof l->why, why);
    send_scheduler_release(&l->scheduler);
}

void link_close_refused(struct node *n, struct peer_link *l, const char *peer, const char *why)
{
    node_notice(n, NOTICE_LINK_REFUSED, peer, 0, why);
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

static void release(struct node *n)
{
    for (uint32_t i = 0; i < n->links_count; i++) link_free(n->links[i]);
    mem_free(n->links);
}

const struct node_part link_table_part = { .size = sizeof(struct link_table), .release = release };
