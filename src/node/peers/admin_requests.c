/* SPDX-License-Identifier: Apache-2.0 */
/* admin_requests: executes `forget` and `leave`, and dispatches the other requests.
 *
 *  (1) `forget` removes the member locally at once, replies when that is durable, and is gossiped like any change.
 *      It is refused if it would let a minority vote, unless the operator overrides the vote (strict/override.h).
 *  (2) `leave` refuses writes until the peers have all of this node's data on disk, then sends LEAVE and stops. If that
 *      takes over ten seconds, the node resumes normal operation.
 *  (3) A voter also waits until the others have dropped it, and does not begin to leave if they would have no
 *      majority. In a region without strict clients, it waits only briefly and leaves anyway.
 *  (4) When nothing else is left to wait for, the node hands its drains over (drain_handover.h), and waits for that
 *      write too. If the leave fails after that, the node accepts writes again under a new replica ID. */
#include "node/peers/admin_requests.h"

#include "keyspace/proposal.h"
#include "node/boot_marker.h"
#include "node/commit.h"
#include "node/context.h"
#include "node/drain_handover.h"
#include "node/meters/confirmation.h"
#include "node/peers/heartbeat.h"
#include "node/peers/query.h"
#include "node/peers/roster.h"
#include "node/replication/divergence.h"
#include "node/rotation.h"
#include "node/snapshots.h"
#include "node/strict/electorate.h"
#include "node/strict/override.h"
#include "node/strict/reconfiguration.h"

#define STOP_WITHIN_MS 1000u
#define HANDOVER_WITHIN_MS 2000u /* at least, even if the leave has used up its time */

/* A request that waits for its reply. */
struct admin_request {
    enum admin_request_kind kind;
    uint64_t ticket;
    uint64_t append; /* FORGET: done when this one is synced */
};

struct admin_requests {
    struct admin_request *items;
    uint32_t count, cap;
    uint64_t leave_by_ms, leave_us; /* its deadline, and when it was announced to the peers */
    uint64_t retire_by_ms;          /* the stop waits for the vote until then; 0: it does not */
    uint64_t stop_by_ms;
    link_id heir_link; /* in LEAVE_HANDED_OVER */
};

const char *admin_result_text(enum admin_result result)
{
#define X(name, text) [ADMIN_RESULT_##name] = (text),
    static const char *const texts[] = { ADMIN_RESULT_LIST(X) };
#undef X
    REQUIRE((unsigned)result < ADMIN_RESULT_COUNT);
    return texts[result];
}

static void begin_stop(struct node *n)
{
    if (n->stopping) return;
    if (n->leave != LEAVE_AGREED) n->leave = LEAVE_NONE;
    n->stopping = true;
    snapshots_cancel_requests(n);
    n->admin_requests->retire_by_ms = 0;
    boot_marker_remove(n);
    n->admin_requests->stop_by_ms = n->now_ms + STOP_WITHIN_MS;
    commit_update_write_refusal(n);
    n->view_version++;
}

static uint64_t vote_within_ms(const struct node *n)
{
    return lesser(timeout_ms(n, TIMEOUT_STOP_VOTE), LEAVE_WITHIN_MS / 2);
}

/* A stopping node takes no more entries, and so cannot vote. */
void admin_begin_stop(struct node *n)
{
    if (n->stopping || n->admin_requests->retire_by_ms > 0) return;
    if (reconfiguration_prepare_stop(n))
        n->admin_requests->retire_by_ms = n->now_ms + vote_within_ms(n);
    else
        begin_stop(n);
}

static void add_pending(struct node *n, const struct admin_request *request)
{
    struct admin_requests *pending = n->admin_requests;
    struct admin_request *items = node_grow(n, pending->items, pending->count, &pending->cap, sizeof *items);
    if (!items) return;
    pending->items = items;
    pending->items[pending->count++] = *request;
}

/* Answers the requests of this kind whose append is at most `append`. */
static void answer_all(struct node *n, enum admin_request_kind kind, uint64_t append, enum admin_result result)
{
    struct admin_requests *pending = n->admin_requests;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < pending->count; i++) {
        const struct admin_request *request = &pending->items[i];
        if (request->kind == kind && request->append <= append)
            node_admin_reply(n, request->ticket, result);
        else
            pending->items[kept++] = *request;
    }
    pending->count = kept;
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

/* A host without a port means the member on its default port, or else the only member on that host. */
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

/* Forgetting such an address ends the wait for it (bootstrap.h). */
static bool is_unanswered_peer(const struct node *n, struct bytes address)
{
    const struct contact *c = membership_find_contact(&n->members, address);
    return c && contact_is_configured(c) && !c->reached_self && c->member == MEMBER_NONE;
}

static enum admin_result forget_objection(const struct node *n, struct bytes name)
{
    if (bytes_equal(name, bytes_of_text(n->name))) return ADMIN_RESULT_SELF;
    uint32_t index = membership_find(&n->members, name);
    if (index == MEMBER_NONE && !is_unanswered_peer(n, name)) return ADMIN_RESULT_UNKNOWN;
    if (index == MEMBER_NONE && membership_find_contact(&n->members, name)->is_loading) return ADMIN_RESULT_REACHABLE;
    /* A member that others can reach would only reconnect and rejoin. */
    const enum member_state state = index == MEMBER_NONE ? MEMBER_JOINING : n->members.members[index].state;
    if (state == MEMBER_ALIVE || state == MEMBER_INDIRECT) return ADMIN_RESULT_REACHABLE;
    return n->journal_full ? ADMIN_RESULT_FULL : ADMIN_RESULT_DONE;
}

static void override_vote(struct node *n, enum admin_request_kind kind, enum override_risk risk, const struct member *m)
{
    const bool has_consent = kind == ADMIN_FORGET_OVERRIDING;
    if (risk == OVERRIDE_NONE || (risk == OVERRIDE_DANGEROUS && !has_consent)) return;
    if (risk == OVERRIDE_UNCERTAIN && kind == ADMIN_FORGET) {
        node_notice(n, NOTICE_STRICT_WARNING, n->name, 0,
                    "keeps the forgotten member as a voter, because it may still run and use strict; if it will stay "
                    "stopped, forget it again with --override-vote");
        return;
    }
    electorate_force_out(n, m->name_hash);
    if (has_consent && risk != OVERRIDE_HARMLESS) node_notice(n, NOTICE_VOTE_OVERRIDDEN, m->name, 0, "");
}

static void forget(struct node *n, struct admin_request *request, struct bytes name)
{
    enum admin_result objection = forget_objection(n, name);
    if (objection != ADMIN_RESULT_DONE) {
        node_admin_reply(n, request->ticket, objection);
        return;
    }
    uint32_t member = membership_find(&n->members, name);
    const char *id =
        member != MEMBER_NONE ? n->members.members[member].name : membership_find_contact(&n->members, name)->address;
    const enum override_risk risk = override_assess(n, member_name_hash(id));
    if (risk == OVERRIDE_DANGEROUS && request->kind == ADMIN_FORGET) {
        node_admin_reply(n, request->ticket, ADMIN_RESULT_OVERRIDES_VOTE);
        return;
    }
    if (member == MEMBER_NONE && roster_add_left(n, name, &member) != ERR_OK) {
        node_admin_reply(n, request->ticket, ADMIN_RESULT_UNKNOWN);
        return;
    }
    override_vote(n, request->kind, risk, &n->members.members[member]);
    request->kind = ADMIN_FORGET;
    roster_forget(n, member, "a local command");
    const bool is_staged = staging_is_requested(n, RECORD_MEMBERS) || staging_is_requested(n, RECORD_ACCEPTOR);
    request->append = n->commits.appended + is_staged;
    add_pending(n, request);
}

/* --- leave --- */

/* Tells all peers whether this node is leaving. The reply to the following heartbeat proves that a peer knows. */
static void leave_announce(struct node *n)
{
    n->admin_requests->leave_us = n->now_us;
    FOR_EACH_PEER (n, l) {
        sync_send_options(n, l);
        heartbeat_send(n, l);
    }
}

/* Two nodes with the same version of a third replica can hold different entries (see the repair in pull.c). */
static bool has_same_entries(const struct node *n, const struct peer_link *l, uint32_t replica)
{
    const struct replica_version *version = replicas_version(n->replicas, replica);
    const struct digest_entry peer = digest_lookup(&l->digest, replica);
    const uint64_t fingerprint =
        l->digest.omits_tombstones ? version->fingerprint : version->fingerprint ^ version->tombstone_fingerprint;
    return replica == n->own || (peer.known == version->known && peer.fingerprint == fingerprint);
}

/* The peer's running incarnation wrote the last entry. Otherwise its disk may have been rolled back unnoticed. */
static bool is_current_owner(const struct node *n, const struct peer_link *l, uint32_t replica)
{
    const bool is_owner = id128_equal(&n->members.members[l->member].replica, replicas_id(n->replicas, replica));
    return is_owner && replicas_version(n->replicas, replica)->incarnation_id == l->incarnation_id;
}

/* Whether the peer has the replica on disk up to seq, and stays: it knows that this node is leaving, and is not leaving
 * itself. Otherwise two nodes that leave together would each rely on the other. A diskless peer suffices only for its
 * own writes, or if this node is diskless too. */
static bool is_held_by(const struct node *n, const struct peer_link *l, uint32_t replica, uint64_t seq)
{
    if (!l->digest.received_full) return false;
    if (l->options & OPTION_LEAVING || l->answered_us < n->admin_requests->leave_us) return false;
    struct digest_entry peer = digest_lookup(&l->digest, replica);
    if (is_current_owner(n, l, replica) && peer.durable >= n->syncs[replica].unsynced_to) return true;
    if (l->options & OPTION_DISKLESS && !n->config.is_diskless) return false;
    if (resync_peer_is_stale(n, l, replica)) return false;
    return digest_entry_matches(&peer) && peer.durable >= seq && has_same_entries(n, l, replica);
}

static bool is_held_elsewhere(const struct node *n, uint32_t replica, uint64_t seq)
{
    FOR_EACH_PEER (n, l) {
        if (is_held_by(n, l, replica, seq)) return true;
    }
    return false;
}

/* Entries of an ownerless replica that only this node has must survive too. Even a node that has never written needs a
 * peer that stays. */
static bool leave_is_safe(const struct node *n)
{
    if (keyspace_has_work(n->keyspace)) return false; /* first, since its writes would be pending below */
    if (n->fenced || n->reassignments_due || keyspace_is_dirty(n->keyspace)) return false;
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        if (i >= n->syncs_count) continue; /* known only by name, without entries */
        uint64_t seq = i == n->own ? n->own_seq : n->syncs[i].accepted;
        if (replicas_version(n->replicas, i)->unclaimed > seq) return false; /* no peer can request those yet */
        if ((i == n->own || seq > 0) && !is_held_elsewhere(n, i, seq)) return false;
    }
    return true;
}

/* A leaving node gets no more unsynced entries. A poll has the peers sync those that they have sent, and say so. */
static void poll_unsynced_owners(struct node *n)
{
    bool has_unsynced = false;
    for (uint32_t i = 1; i < n->syncs_count; i++) has_unsynced |= n->syncs[i].unsynced_to > 0;
    if (has_unsynced) (void)barrier_poll_start(n);
}

static void leave_begin(struct node *n)
{
    if (n->leave != LEAVE_NONE) return;
    n->leave = LEAVE_WANTED;
    n->admin_requests->leave_by_ms = n->now_ms + LEAVE_WITHIN_MS;
    commit_update_write_refusal(n);
    leave_announce(n);
    poll_unsynced_owners(n);
    node_notice(n, NOTICE_LEAVING, n->name, 0, "");
}

static bool serves_strict(const struct node *n)
{
    return acceptor_is_used(n) && n->config.gc_enabled;
}

/* The voters have to replace this node first. A region without strict clients can do so later. */
static bool awaits_vote(const struct node *n)
{
    const bool has_waited = n->now_ms + LEAVE_WITHIN_MS >= n->admin_requests->leave_by_ms + vote_within_ms(n);
    return reconfiguration_is_awaited(n) && (serves_strict(n) || !has_waited);
}

static bool ends_majority(const struct node *n)
{
    return serves_strict(n) && reconfiguration_needs_node(n);
}

/* A member of release 0.9.0 drains what it has inherited only after its upgrade. */
static uint32_t heir_rank(const struct node *n, const struct peer_link *l)
{
    const struct member *m = &n->members.members[l->member];
    return 2u * m->reads_format_8 + !m->coordination.is_foreign;
}

/* Rule (4). Since the leave is safe, some peer stays. */
static void hand_over(struct node *n)
{
    struct admin_requests *a = n->admin_requests;
    const struct peer_link *heir = NULL;
    FOR_EACH_PEER (n, l) {
        if (is_held_by(n, l, n->own, n->own_seq) && (!heir || heir_rank(n, l) > heir_rank(n, heir))) heir = l;
    }
    REQUIRE(heir);
    drain_handover_write(n, &n->members.members[heir->member].replica);
    n->leave = LEAVE_HANDED_OVER;
    a->heir_link = heir->id;
    n->wake.tick_ms = n->now_ms; /* for the commit */
    a->leave_by_ms = greater(a->leave_by_ms, n->now_ms + HANDOVER_WITHIN_MS);
}

/* An heir that has failed gets the handover from another member when it returns. */
static bool awaits_heir(struct node *n)
{
    const struct peer_link *heir = link_find(n, n->admin_requests->heir_link);
    return heir && !(heir->options & OPTION_LEAVING) && !is_held_by(n, heir, n->own, n->own_seq) &&
           n->now_ms < n->admin_requests->leave_by_ms;
}

static void leave_cancel(struct node *n)
{
    n->leave = LEAVE_NONE;
    commit_update_write_refusal(n);
    leave_announce(n);
}

static void leave_fail(struct node *n, enum admin_result result)
{
    if (n->leave == LEAVE_HANDED_OVER) {
        n->leave = LEAVE_FAILED;
        divergence_rotate(n);
    } else {
        leave_cancel(n);
    }
    node_notice(n, NOTICE_LEAVE_FAILED, n->name, 0, admin_result_text(result));
    answer_all(n, ADMIN_LEAVE, UINT64_MAX, result);
}

static void leave_step(struct node *n)
{
    const bool is_safe = leave_is_safe(n);
    if (n->leave == LEAVE_WANTED && is_safe && !awaits_vote(n) && !keyspace_is_proposing(n->keyspace)) {
        hand_over(n);
    } else if (n->leave == LEAVE_HANDED_OVER && is_safe && !awaits_heir(n)) {
        n->leave = LEAVE_AGREED;
        begin_stop(n);
    } else if (n->now_ms >= n->admin_requests->leave_by_ms) {
        leave_fail(n, is_safe ? ADMIN_RESULT_LAST_MAJORITY : ADMIN_RESULT_UNSAFE);
    }
}

/* --- all requests --- */

void admin_requests_take(struct node *n, const struct event *event)
{
    struct admin_request request = { .kind = event->as.admin.kind, .ticket = event->as.admin.ticket };
    if (n->stopping) {
        node_admin_reply(n, request.ticket, ADMIN_RESULT_STOPPING);
    } else if (admin_request_forgets(request.kind)) {
        forget(n, &request, complete_name(n, event->as.admin.name));
    } else if (request.kind == ADMIN_QUERY || request.kind == ADMIN_QUERY_ONE) {
        query_request(n, event);
    } else if (request.kind == ADMIN_CONFIRM) {
        confirmation_take(n, event);
    } else if (request.kind == ADMIN_SNAPSHOT) {
        snapshots_request(n, request.ticket);
    } else if (request.kind != ADMIN_LEAVE) {
        sharing_request(n, event);
    } else if (n->leave == LEAVE_FAILED) {
        node_admin_reply(n, request.ticket, ADMIN_RESULT_UNSAFE);
    } else if (n->leave == LEAVE_NONE && ends_majority(n)) {
        node_admin_reply(n, request.ticket, ADMIN_RESULT_LAST_MAJORITY);
    } else {
        leave_begin(n);
        add_pending(n, &request);
    }
}

bool admin_requests_are_pending(const struct node *n)
{
    return n->admin_requests->count > 0 || n->admin_requests->retire_by_ms > 0;
}

void admin_requests_step(struct node *n)
{
    if (n->leave == LEAVE_FAILED && !rotation_has_handed_over(n)) leave_cancel(n);
    if (!admin_requests_are_pending(n)) return;
    answer_all(n, ADMIN_FORGET, n->commits.synced, ADMIN_RESULT_DONE);
    if (n->leave == LEAVE_WANTED || n->leave == LEAVE_HANDED_OVER) leave_step(n);
    const uint64_t retire_by_ms = n->admin_requests->retire_by_ms;
    if (retire_by_ms > 0 && (n->now_ms >= retire_by_ms || !reconfiguration_is_awaited(n))) begin_stop(n);
}

/* --- stop --- */

/* The last frame tells a peer that has had this node's HELLO whether the node will return. */
static void send_goodbye(struct node *n, struct peer_link *l)
{
    bool is_known = l->stage == LINK_ESTABLISHED || (l->stage == LINK_OPENING && l->dialled);
    struct buffer body = { 0 };
    /* The peer has to know whether it lacks entries (meters/lost_members.h). */
    if (n->leave != LEAVE_AGREED && l->stage == LINK_ESTABLISHED) sync_send_digest(n, l, REPLICA_NONE);
    if (n->leave == LEAVE_AGREED) leave_write(&body, n->epoch);
    if (n->leave == LEAVE_AGREED && is_known)
        node_send_body(n, l, FRAME_LEAVE, &body);
    else if (l->stage == LINK_ESTABLISHED)
        node_send_body(n, l, FRAME_GOODBYE, &body);
    buffer_release(&body);
    link_close(n, l, "this node is stopping");
}

/* Says goodbye once all writes are durable and have been sent, or the peers have had a second to take them. */
void admin_finish_stop(struct node *n)
{
    if (!n->stopping || n->stopped) return;
    bool durable = commits_finished(&n->commits) == n->commits.appended && !keyspace_is_dirty(n->keyspace) &&
                   !keyspace_is_proposing(n->keyspace);
    bool sent = true;
    FOR_EACH_PEER (n, l) sent &= l->cursor >= n->own_seq && l->outstanding == 0;
    if (!durable || (!sent && n->now_ms < n->admin_requests->stop_by_ms)) return;
    n->stopped = true;
    n->wake.acks = true;
    acks_step(n);
    FOR_EACH_LINK (n, l) {
        if (link_is_tunnel(l)) send_goodbye(n, l);
    }
    tunnels_flush(n); /* while their carriers are open */
    FOR_EACH_LINK (n, l) send_goodbye(n, l);
    answer_all(n, ADMIN_LEAVE, UINT64_MAX, n->leave == LEAVE_AGREED ? ADMIN_RESULT_DONE : ADMIN_RESULT_STOPPING);
    answer_all(n, ADMIN_FORGET, UINT64_MAX, ADMIN_RESULT_STOPPING);
    node_act(n, ACTION_STOPPED);
}

static void release(struct node *n)
{
    mem_free(n->admin_requests->items);
}

const struct node_part admin_requests_part = { .size = sizeof(struct admin_requests), .release = release };
