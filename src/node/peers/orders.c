/* SPDX-License-Identifier: Apache-2.0 */
/* orders: what a person tells the node about its cluster, until it is done.
 *
 *   forget   struck off here at once; answered when the journal has it on disk; told to the peers like any change
 *   leave    writes are refused; when peers have on their disks all that this node has, it stops, and its last word
 *            to each is LEAVE; when they have not within ten seconds it goes on as if nothing had been said */
#include "node/peers/orders.h"

#include "node/commit.h"
#include "node/context.h"
#include "node/meters/confirmation.h"
#include "node/peers/heartbeat.h"
#include "node/peers/query.h"
#include "node/peers/roster.h"

#define STOP_WITHIN_MS 1000u

/* Waits for its answer. */
struct order {
    enum order_kind kind;
    uint64_t ticket;
    uint64_t append; /* FORGET: done when this one is synced */
};

struct orders {
    struct order *items;
    uint32_t count, cap;
    uint64_t leave_by_ms, leave_us; /* until when it has time; since when peers are told of it */
    uint64_t stop_by_ms;
};

const char *order_result_text(enum order_result result)
{
#define X(name, text) [ORDER_RESULT_##name] = text,
    static const char *const texts[] = { ORDER_RESULT_LIST(X) };
#undef X
    REQUIRE((unsigned)result < ORDER_RESULT_COUNT);
    return texts[result];
}

void orders_stop(struct node *n)
{
    if (n->stopping) return;
    if (n->leave == LEAVE_WANTED) n->leave = LEAVE_NONE;
    n->stopping = true;
    n->orders->stop_by_ms = n->now_ms + STOP_WITHIN_MS;
    commit_judge_writes(n);
    n->view_version++;
}

static void wait_for_it(struct node *n, const struct order *order)
{
    struct orders *o = n->orders;
    struct order *items = node_grow(n, o->items, o->count, &o->cap, sizeof *items);
    if (!items) return;
    o->items = items;
    o->items[o->count++] = *order;
}

/* Answers those of this kind whose append is at most `append`. */
static void answer_all(struct node *n, enum order_kind kind, uint64_t append, enum order_result result)
{
    struct orders *o = n->orders;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < o->count; i++) {
        const struct order *order = &o->items[i];
        if (order->kind == kind && order->append <= append)
            node_answer_order(n, order->ticket, result);
        else
            o->items[kept++] = *order;
    }
    o->count = kept;
}

/* --- forget --- */

/* The port of the node ID if it has this host, else NULL. */
static const char *port_on_host(const char *id, struct bytes host)
{
    const char *colon = strrchr(id, ':');
    const struct bytes own = bytes_of(id, (size_t)(colon - id));
    const bool is_unbracketed = id[0] == '[' && bytes_equal(host, bytes_of(id + 1, own.len - 2));
    return is_unbracketed || bytes_equal(host, own) ? colon + 1 : NULL;
}

/* A host without a port stands for the member there on the default port, or else for the only one there. */
static struct bytes complete_name(const struct node *n, struct bytes name)
{
    const char *found = NULL;
    uint32_t count = 0;
    for (uint32_t i = 0; i <= n->members.members_count; i++) {
        const char *id = i < n->members.members_count ? n->members.members[i].name : n->name;
        const char *port = port_on_host(id, name);
        if (!port) continue;
        if (strcmp(port, LINK_PORT_DEFAULT) == 0) return bytes_of_text(id);
        found = id;
        count++;
    }
    return count == 1 ? bytes_of_text(found) : name;
}

static enum order_result forget_objection(const struct node *n, struct bytes name)
{
    if (bytes_equal(name, bytes_of_text(n->name))) return ORDER_RESULT_SELF;
    uint32_t index = membership_find(&n->members, name);
    if (index == MEMBER_NOBODY) return ORDER_RESULT_UNKNOWN;
    /* One that others hear would only come back: they would lose their links to it, and it would say hello again. */
    enum member_state state = n->members.members[index].state;
    if (state == MEMBER_ALIVE || state == MEMBER_INDIRECT) return ORDER_RESULT_HEARD;
    return n->journal_full ? ORDER_RESULT_FULL : ORDER_RESULT_DONE;
}

static void forget(struct node *n, struct order *order, struct bytes name)
{
    enum order_result objection = forget_objection(n, name);
    if (objection != ORDER_RESULT_DONE) {
        node_answer_order(n, order->ticket, objection);
        return;
    }
    roster_forget(n, membership_find(&n->members, name), "a local command");
    order->append = n->commits.appended + staging_is_requested(n, RECORD_MEMBERS);
    wait_for_it(n, order);
}

/* --- leave --- */

/* All are told that this node leaves, or that it does not. A heartbeat behind it comes back once a peer knows. */
static void leave_tell(struct node *n)
{
    n->orders->leave_us = n->now_us;
    FOR_EACH_PEER (n, l) {
        sync_send_options(n, l);
        heartbeat_send(n, l);
    }
}

/* Two may know another's replica up to the same seq and hold different entries (chase.c, mend). */
static bool is_alike(const struct node *n, const struct peer_link *l, uint32_t replica)
{
    const struct replica_version *known = replicas_version(n->replicas, replica);
    const struct claim claim = digest_claim(&l->digest, replica);
    const uint64_t print =
        l->digest.knows_bare ? known->fingerprint : known->fingerprint ^ known->tombstone_fingerprint;
    return replica == n->own || (claim.known == known->known && claim.print == print);
}

/* It wrote the last of it in this very life. Else its disk may have gone back in time, and it has not noticed yet. */
static bool has_its_own(const struct node *n, const struct peer_link *l, uint32_t replica)
{
    const bool is_owner = id128_equal(&n->members.members[l->member].replica, replicas_id(n->replicas, replica));
    return is_owner && replicas_version(n->replicas, replica)->incarnation_id == l->nonce;
}

/* Some linked peer has this much of the replica on its disk, and stays: it knows that this node leaves, and has not
 * said the same. Two that leave at once would else each leave all to the other. A peer's memory will do only for what
 * it has counted itself, or what is in memory here, too. */
static bool is_held_elsewhere(const struct node *n, uint32_t replica, uint64_t seq)
{
    FOR_EACH_PEER (n, l) {
        if (!l->digest.heard_whole) continue;
        if (l->options & OPTION_LEAVING || l->answered_us < n->orders->leave_us) continue;
        struct claim claim = digest_claim(&l->digest, replica);
        if (has_its_own(n, l, replica)) return true;
        if (l->options & OPTION_DISKLESS && !n->config.is_diskless) continue;
        if (resync_peer_is_stale(n, l, replica)) continue;
        if (claim_fits(&claim) && claim.durable >= seq && is_alike(n, l, replica)) return true;
    }
    return false;
}

/* Also what only this node has of a replica whose node is gone must not end with it. The node's own entries come first:
 * with none of them, somebody must be there at least. */
static bool leave_is_safe(const struct node *n)
{
    if (keyspace_has_work(n->keyspace)) return false; /* first: what it writes may be pending below */
    if (n->fenced || n->splits_due || keyspace_is_dirty(n->keyspace)) return false;
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        if (i >= n->syncs_count) continue; /* it was only heard of: there is nothing of it here */
        uint64_t seq = i == n->own ? n->own_seq : n->syncs[i].accepted;
        if (replicas_version(n->replicas, i)->unclaimed > seq) return false; /* no peer can ask for that yet */
        if ((i == n->own || seq > 0) && !is_held_elsewhere(n, i, seq)) return false;
    }
    return true;
}

static void leave_begin(struct node *n)
{
    if (n->leave != LEAVE_NONE) return;
    n->leave = LEAVE_WANTED;
    n->orders->leave_by_ms = n->now_ms + LEAVE_WITHIN_MS;
    commit_judge_writes(n);
    leave_tell(n);
    node_notice(n, NOTICE_LEAVING, n->name, 0, "");
}

static void leave_judge(struct node *n)
{
    if (leave_is_safe(n)) {
        n->leave = LEAVE_AGREED;
        orders_stop(n);
    } else if (n->now_ms >= n->orders->leave_by_ms) {
        n->leave = LEAVE_NONE;
        commit_judge_writes(n);
        leave_tell(n);
        node_notice(n, NOTICE_LEAVE_FAILED, n->name, 0, order_result_text(ORDER_RESULT_UNSAFE));
        answer_all(n, ORDER_LEAVE, UINT64_MAX, ORDER_RESULT_UNSAFE);
    }
}

/* --- all --- */

void orders_take(struct node *n, const struct event *event)
{
    struct order order = { .kind = event->as.order.kind, .ticket = event->as.order.ticket };
    if (n->stopping) {
        node_answer_order(n, order.ticket, ORDER_RESULT_STOPPING);
    } else if (order.kind == ORDER_FORGET) {
        forget(n, &order, complete_name(n, event->as.order.name));
    } else if (order.kind == ORDER_QUERY) {
        query_order(n, event);
    } else if (order.kind == ORDER_CONFIRM) {
        confirmation_take(n, event);
    } else if (order.kind != ORDER_LEAVE) {
        sharing_order(n, event);
    } else {
        leave_begin(n);
        wait_for_it(n, &order);
    }
}

bool orders_are_pending(const struct node *n)
{
    return n->orders->count > 0;
}

void orders_judge(struct node *n)
{
    if (!orders_are_pending(n)) return;
    answer_all(n, ORDER_FORGET, n->commits.synced, ORDER_RESULT_DONE);
    if (n->leave == LEAVE_WANTED) leave_judge(n);
}

/* --- stop --- */

/* The node stops: whoever waits still hears what has become of it. */
static void orders_end(struct node *n)
{
    enum order_result left = n->leave == LEAVE_AGREED ? ORDER_RESULT_DONE : ORDER_RESULT_STOPPING;
    answer_all(n, ORDER_LEAVE, UINT64_MAX, left);
    answer_all(n, ORDER_FORGET, UINT64_MAX, ORDER_RESULT_STOPPING);
}

/* A peer that has heard a HELLO of this node is told last whether it comes back. */
static void say_goodbye(struct node *n, struct peer_link *l)
{
    bool is_known = l->stage == LINK_TALKING || (l->stage == LINK_OPENING && l->dialled);
    struct buffer body = { 0 };
    if (n->leave == LEAVE_AGREED) leave_write(&body, n->epoch);
    if (n->leave == LEAVE_AGREED && is_known)
        node_send_body(n, l, FRAME_LEAVE, &body);
    else if (l->stage == LINK_TALKING)
        node_send_body(n, l, FRAME_GOODBYE, &body);
    buffer_release(&body);
    link_close(n, l, "this node is stopping");
}

/* The peers have all that was written here, or have had a second for it; then goodbye. */
void orders_finish_stop(struct node *n)
{
    if (!n->stopping || n->stopped) return;
    bool durable = commits_settled(&n->commits) == n->commits.appended && !keyspace_is_dirty(n->keyspace);
    bool sent = true;
    FOR_EACH_PEER (n, l) sent &= l->cursor >= n->own_seq && l->outstanding == 0;
    if (!durable || (!sent && n->now_ms < n->orders->stop_by_ms)) return;
    n->stopped = true;
    n->wake.acks = true;
    acks_judge(n);
    FOR_EACH_LINK (n, l) {
        if (link_is_tunnel(l)) say_goodbye(n, l);
    }
    tunnels_flush(n); /* while their carriers are open */
    FOR_EACH_LINK (n, l) say_goodbye(n, l);
    orders_end(n);
    node_act(n, ACTION_STOPPED);
}

static void release(struct node *n)
{
    mem_free(n->orders->items);
}

const struct node_part orders_part = { .size = sizeof(struct orders), .release = release };
