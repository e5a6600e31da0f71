/* SPDX-License-Identifier: Apache-2.0 */
/* peering: the life cycle of links. The dialling side sends HELLO first, and the other replies with its own. They may
 * first have to agree on their cluster (cluster_guard.h). Both then send their options and members, and answer the
 * other's options with a digest.
 *
 * Two nodes may dial each other simultaneously, and a peer may reconnect before its old link is found dead. Each pair
 * keeps one link. A new link replaces the old one if the peer has restarted, the same side dialled both, or the old one
 * is silent; otherwise the link dialled by the smaller name stays. Both sides reach the same decision.
 *
 * A tunnel (tunnel.h) replaces any link but one that has just come up, since its opener has found that link bad. A
 * direct link replaces a tunnel only after a time as a standby (link_monitor.h). The side that ends this time starts to
 * use it, and the other follows at the first such frame. */
#include "node/peers/peering.h"

#include "base/force.h"
#include "node/cluster_label.h"
#include "node/context.h"
#include "node/gc/horizon.h"
#include "node/gc/reconcile.h"
#include "node/peers/alias_probe.h"
#include "node/peers/bootstrap.h"
#include "node/peers/format.h"
#include "node/peers/heartbeat.h"
#include "node/peers/query.h"
#include "node/peers/region.h"
#include "node/peers/relay.h"
#include "node/peers/roster.h"
#include "node/replication/divergence.h"
#include "node/replication/gossip.h"
#include "node/strict/origin.h"
#include "node/strict/proposer.h"

#define LIVENESS_BYTES 1024u /* see note_partial_frame */
#define RETRIES_LOGGED 8u    /* of a member: the first so many, and then one in so many */
#define FEATURES_REFUSAL "it requires features that this version lacks; upgrade this node"

static void send_hello(struct node *n, struct peer_link *l)
{
    struct buffer body = { 0 };
    struct hello hello = { .version = PROTOCOL_VERSION,
                           .reads_scoped = true,
                           .is_probe = l->is_probe,
                           .cluster = bytes_of_text(n->cluster),
                           .node = bytes_of_text(n->name),
                           .replica = *replicas_id(n->replicas, n->own),
                           .incarnation_id = n->incarnation_id };
    cluster_guard_prepare_hello(n, l, &hello);
    hello_write(&body, &hello);
    node_send_body(n, l, FRAME_HELLO, &body);
}

static void link_up(struct node *n, link_id id, const char *address)
{
    struct peer_link *l = link_find(n, id);
    if (l) {
        if (l->stage != LINK_DIALLING) return;
        l->stage = LINK_OPENING;
        send_hello(n, l);
        return;
    }
    REQUIRE(id % 2 == 0);
    uint32_t opening = 0;
    FOR_EACH_LINK (n, other) opening += other->stage == LINK_OPENING;
    l = link_new(n, id, address);
    if (!l) return;
    l->stage = LINK_OPENING;
    if (opening >= HANDSHAKES_MAX || FORCE(HANDSHAKE_REFUSED)) link_close(n, l, "too many concurrent handshakes");
    if (n->stopping) link_close(n, l, "this node is stopping");
}

static void refuse(struct node *n, struct peer_link *l, const struct hello *hello, const char *why)
{
    char name[ADDRESS_BYTES_MAX];
    memcpy(name, hello->node.ptr, hello->node.len);
    name[hello->node.len] = '\0';
    struct buffer body = { 0 };
    buffer_text(&body, why);
    node_send_body(n, l, FRAME_REFUSE, &body);
    link_close_refused(n, l, name, why);
}

/* The objections that need more than a refusal. */
static const char objection_self[] = "the address is this node's own";
static const char objection_name[] = "another process uses the same node ID; give each node its own --node-id";
static const char objection_copy[] = "another process runs on a copy of the same data directory";

/* Some releases show their age only in their options, after the handshake has made the member alive. Later links of
 * such a process must not do that again. */
static bool is_old_release(const struct node *n, const struct hello *hello)
{
    const uint32_t member = membership_find(&n->members, hello->node);
    const uint64_t known = member == MEMBER_NONE ? 0 : n->members.members[member].old_incarnation_id;
    return !hello->reads_scoped || (known != 0 && known == hello->incarnation_id);
}

/* Why the link is refused, for the peer and the log. NULL: it is not, if the sender has this node's cluster ID. */
static const char *hello_objection(struct node *n, const struct peer_link *l, const struct hello *hello)
{
    const struct bytes cluster = bytes_of_text(n->cluster);
    if (!bytes_equal(cluster_label_name(hello->cluster), cluster_label_name(cluster)))
        return "it belongs to another cluster; check --cluster";
    if (!bytes_equal(hello->cluster, cluster)) return "it belongs to another shard; check --shards-file";
    if (hello->version != PROTOCOL_VERSION) return "incompatible peer protocol version";
    if (hello->features & ~(uint64_t)(FEATURES_FORMAT_3 | FEATURES_FORMAT_8)) return FEATURES_REFUSAL;
    if (is_old_release(n, hello)) return format_refusal(n);
    if (hello->incarnation_id == n->incarnation_id && bytes_equal(hello->node, bytes_of_text(n->name)))
        return objection_self;
    return cluster_guard_old_release_refusal(n, l, hello);
}

/* The same for a node of this cluster. */
static const char *duplicate_objection(const struct node *n, const struct hello *hello)
{
    if (bytes_equal(hello->node, bytes_of_text(n->name))) return objection_name;
    return id128_equal(&hello->replica, replicas_id(n->replicas, n->own)) ? objection_copy : NULL;
}

/* The clone has to detect the conflict too. Both sides then exchange only their histories. */
static void meet_clone(struct node *n, struct peer_link *l)
{
    node_notice(n, NOTICE_CLONE, l->remote, 0, objection_copy);
    if (!l->dialled) send_hello(n, l);
    l->to_clone = true;
    divergence_clone_met(n, l);
}

/* A seed may be a DNS name or a load balancer for several nodes, so another attempt may reach a peer. A node without
 * members stops waiting for that once its former members would have dialled it. */
static void note_own_address(const struct node *n, struct contact *c)
{
    c->reached_self = true;
    c->is_self = c->kind != CONTACT_SEED;
    c->is_own_alias = bootstrap_knows_cluster(n) && n->now_ms - n->started_ms >= membership_redial_ms(&n->members);
}

/* True if the link will not be established. */
static bool objected(struct node *n, struct peer_link *l, const struct hello *hello, const char *objection)
{
    if (!objection) return false;
    if (objection == objection_self) {
        struct contact *contact = l->dialled ? membership_contact_of(&n->members, l->id) : NULL;
        if (contact) note_own_address(n, contact);
        if (!l->dialled) send_hello(n, l); /* so that the dialling end finds out too */
        l->peering.to_self = true;
        link_close(n, l, objection);
        return true;
    }
    if (objection == objection_copy) {
        meet_clone(n, l);
        return true;
    }
    if (objection == objection_name) node_notice(n, NOTICE_CLONE, l->remote, 0, objection);
    refuse(n, l, hello, objection);
    return true;
}

static bool is_same_incarnation(const struct peer_link *a, const struct peer_link *b)
{
    return a->incarnation_id == b->incarnation_id && id128_equal(&a->peering.hello_replica, &b->peering.hello_replica);
}

/* Whether the member's established link is kept instead of the new one. */
static bool old_link_stays(struct node *n, const struct peer_link *old, const struct peer_link *new)
{
    if (!old || old->incarnation_id != new->incarnation_id || old->id == new->tunnel.replaces) return false;
    if (link_is_tunnel(new) && n->now_ms - old->established_ms >= 2 * link_monitor_period_ms(n)) return false;
    if (link_is_tunnel(new) != link_is_tunnel(old)) return link_is_tunnel(new);
    if (old->dialled == new->dialled) return false;
    if (n->now_ms - old->heard_ms > 3 * n->config.heartbeat_ms) return false;
    bool we_are_smaller = strcmp(n->name, n->members.members[old->member].name) < 0;
    return old->dialled == we_are_smaller;
}

/* Makes it the member's link, unless the current one stays. */
static void adopt(struct node *n, struct peer_link *l)
{
    struct member *member = &n->members.members[l->member];
    struct peer_link *old = region_link(n, member);
    if (old_link_stays(n, old, l)) {
        link_close(n, l, "already connected");
        return;
    }
    readiness_link_up(n, l);
    link_monitor_linked(n, l);
    FOR_EACH_LINK (n, other) {
        if (other == old || (other->member == l->member && !is_same_incarnation(other, l)))
            link_close(n, other, "replaced by a newer link");
    }
    roster_set_replica(n, l, &l->peering.hello_replica);
    l->stage = LINK_ESTABLISHED;
    l->established_ms = l->heard_ms = n->now_ms;
    l->ping_ms = 0;
    n->wake.barrier = true;
    member->checked = false;
    member->voted = 0;
    outage_link_up(n, l);
    if (membership_linked(&n->members, l->member, l->id, n->now_ms))
        node_notice(n, NOTICE_PEER_UP, member->name, 0, "");
    cluster_guard_send(n, l);
    sync_send_options(n, l);      /* before the heartbeat and the digest, whose answers depend on them */
    heartbeat_send(n, l);         /* before the digest, so that the peer's clock precedes its entries */
    roster_send_members(n, l, 0); /* before the digest, so that a vote includes these members (finalize.h) */
}

static void receive_hello(struct node *n, struct peer_link *l, const struct hello *hello)
{
    if (link_is_tunnel(l) && membership_find(&n->members, hello->node) != l->tunnel.peer) {
        link_broken(n, l, "the handshake names another member than the relay does");
        return;
    }
    if (objected(n, l, hello, hello_objection(n, l, hello))) return;
    if (alias_probe_is_redundant(n, hello)) {
        link_close(n, l, "already connected");
        return;
    }
    if (!cluster_guard_admits(n, l, hello) || objected(n, l, hello, duplicate_objection(n, hello))) return;
    uint32_t member;
    enum err err = roster_admit(n, l, hello, &member);
    if (err == ERR_NOMEM) n->failed = true;
    if (err == ERR_TOO_LONG) refuse(n, l, hello, "the cluster has too many members");
    if (err == ERR_RANGE)
        refuse(n, l, hello, "this node ID was permanently removed from the cluster; use another --node-id");
    if (err != ERR_OK) return;
    struct contact *contact = l->dialled ? membership_contact_of(&n->members, l->id) : NULL;
    if (contact) contact->member = member;
    l->member = member;
    l->incarnation_id = hello->incarnation_id;
    l->peering.hello_replica = hello->replica;
    cluster_guard_note_member(n, l);
    const struct peer_link *old = region_link(n, &n->members.members[member]);
    /* A HELLO in reply would make the opener of a tunnel give up the link that stays. */
    if (!l->dialled && !(link_is_tunnel(l) && old_link_stays(n, old, l))) send_hello(n, l);
    if (old && link_is_tunnel(old) && !link_is_tunnel(l) && is_same_incarnation(old, l)) {
        l->stage = LINK_STANDBY;
        l->ping_ms = 0;
    } else {
        adopt(n, l);
    }
}

static void refused(struct node *n, struct peer_link *l, struct bytes why)
{
    char text[128];
    size_t len = why.len < sizeof text ? why.len : sizeof text - 1;
    for (size_t i = 0; i < len; i++) text[i] = why.ptr[i] >= ' ' && why.ptr[i] <= '~' ? (char)why.ptr[i] : '?';
    text[len] = '\0';
    const bool is_old_release = strcmp(text, FEATURES_REFUSAL) == 0; /* no later one lacks these features */
    link_close_refused(n, l, l->remote, is_old_release ? FORMAT_8_REFUSAL : text);
}

static void receive_opening_frame(struct node *n, struct peer_link *l, const struct frame *frame)
{
    struct hello hello;
    if (l->to_clone) { /* any other frame means that the clone has changed its ID meanwhile */
        if (frame->kind == FRAME_HISTORY) divergence_receive_history(n, l, frame->body);
        link_close(n, l, objection_copy);
        return;
    }
    if (frame->kind == FRAME_REFUSE)
        refused(n, l, frame->body);
    else if (frame->kind == FRAME_HELLO && hello_read(frame->body, &hello) == ERR_OK)
        receive_hello(n, l, &hello);
    else if (frame->kind != FRAME_CLUSTER)
        link_broken(n, l, "malformed handshake");
    else if (cluster_guard_negotiate(n, l, frame->body))
        send_hello(n, l);
}

static void take_relay_frame(struct node *n, struct peer_link *l, struct bytes body)
{
    struct relay_message message;
    const uint32_t origin = relay_receive(n, l, body, &message);
    if (origin == MEMBER_NONE) return;
    if (message.type == RELAY_PROBE || message.type == RELAY_PROBE_REPLY || message.type == RELAY_UNREACHABLE)
        link_monitor_receive(n, l, &n->members.members[origin], &message);
    else
        tunnel_receive(n, l, origin, &message);
}

typedef void frame_handler(struct node *n, struct peer_link *l, struct bytes body);

/* By the kind byte. NULL for the frames of the handshake; frame_read rejects unknown kinds. */
static frame_handler *const frame_handlers[UINT8_MAX + 1] = {
    [FRAME_PING] = heartbeat_ping,
    [FRAME_PONG] = heartbeat_pong,
    [FRAME_DIGEST] = gossip_digest,
    [FRAME_BLOCK] = gossip_block,
    [FRAME_LZ4] = gossip_compressed,
    [FRAME_PART] = gossip_part,
    [FRAME_RANGE_REQUEST] = gossip_range_requests,
    [FRAME_MEMBERS] = roster_members,
    [FRAME_ASK] = roster_ask,
    [FRAME_HEARD] = roster_heard,
    [FRAME_HISTORY] = divergence_receive_history,
    [FRAME_GOODBYE] = roster_goodbye,
    [FRAME_LEAVE] = roster_leave,
    [FRAME_STABLE] = watermarks_receive_stable,
    [FRAME_REPLICATED] = watermarks_receive_replicated,
    [FRAME_BARRIER] = barrier_receive,
    [FRAME_RECEIPTS] = receipt_sync_receive,
    [FRAME_OVERDUE] = outage_receive,
    [FRAME_SCRIPTS] = sharing_receive,
    [FRAME_STATUS] = readiness_receive,
    [FRAME_HORIZONS] = horizons_receive,
    [FRAME_CHECKPOINT] = checkpoint_receive,
    [FRAME_RESYNC] = reconcile_receive,
    [FRAME_QUERY] = query_receive,
    [FRAME_RELAY] = take_relay_frame,
    [FRAME_VOTE] = proposer_receive,
    [FRAME_UNSYNCED] = unsynced_receive,
    [FRAME_FORWARD] = forward_receive,
    [FRAME_CLUSTER] = cluster_guard_receive,
};

static void dispatch_frame(struct node *n, struct peer_link *l, const struct frame *frame)
{
    frame_handler *handler = frame_handlers[frame->kind];
    if (handler)
        handler(n, l, frame->body);
    else
        link_broken(n, l, "duplicate handshake");
}

static void note_alive(struct node *n, struct peer_link *l)
{
    l->heard_ms = n->now_ms;
    if (l->stage == LINK_ESTABLISHED) membership_heard(&n->members, l->member, n->now_ms);
}

/* On a slow link a long frame can outlast the peer timeout and delay heartbeats, so partial frames count as signs of
 * life. It takes LIVENESS_BYTES each time, so that a peer cannot stay alive by trickling bytes. */
static void note_partial_frame(struct node *n, struct peer_link *l)
{
    if (l->peering.input.len - l->peering.input_credited < LIVENESS_BYTES) return;
    l->peering.input_credited = l->peering.input.len;
    note_alive(n, l);
}

/* Handles whole frames at the front; returns how many bytes they took. */
static size_t take_frames(struct node *n, struct peer_link *l, struct bytes input)
{
    size_t taken = 0;
    while (l->stage != LINK_CLOSING && !n->failed) {
        struct frame frame;
        size_t len;
        enum err err = frame_read(bytes_of(input.ptr + taken, input.len - taken), &frame, &len);
        /* An unidentified peer must not make the node buffer a large frame. */
        size_t frame_bytes = err == ERR_OK ? len : input.len - taken;
        if (l->stage == LINK_OPENING && frame_bytes > HANDSHAKE_BYTES_MAX) err = ERR_CORRUPT;
        if (err == ERR_PARTIAL) return taken;
        if (err != ERR_OK) {
            link_broken(n, l, "malformed frame");
            return input.len;
        }
        if (l->stage == LINK_STANDBY && frame.kind != FRAME_RELAY) adopt(n, l);
        note_alive(n, l);
        if (l->stage == LINK_OPENING)
            receive_opening_frame(n, l, &frame);
        else if (l->stage != LINK_CLOSING && !unsynced_holds_back(n, l, &frame))
            dispatch_frame(n, l, &frame);
        taken += len;
    }
    return input.len;
}

static void link_bytes(struct node *n, struct peer_link *l, struct bytes bytes)
{
    if (l->stage == LINK_CLOSING || l->stage == LINK_DIALLING) return;
    if (!link_is_tunnel(l)) stats_add(n->stats, STAT_peer_bytes_in, bytes.len);
    l->watch.bytes_in += bytes.len;
    size_t taken = 0;
    if (l->peering.input.len > 0) {
        buffer_bytes(&l->peering.input, bytes);
        if (buffer_end(&l->peering.input) == ERR_OK) taken = take_frames(n, l, buffer_view(&l->peering.input));
        buffer_drop(&l->peering.input, taken);
    } else {
        taken = take_frames(n, l, bytes);
        buffer_bytes(&l->peering.input, bytes_of(bytes.ptr + taken, bytes.len - taken));
    }
    if (l->peering.input.failed) n->failed = true;
    if (taken > 0) l->peering.input_credited = 0;
    if (l->stage == LINK_ESTABLISHED) note_partial_frame(n, l);
}

static void dial_ended(struct node *n, struct peer_link *l, const char *reason, enum link_failure failure)
{
    struct contact *c = membership_contact_of(&n->members, l->id);
    if (!c) return;
    c->is_loading = failure == LINK_FAILURE_LOADING;
    struct member *member = c->member == MEMBER_NONE ? NULL : &n->members.members[c->member];
    if (member && member->link != l->id && member_has_direct_link(member)) {
        c->link = 0; /* the pair has another link: no failure */
        return;
    }
    text_copy(c->error, sizeof c->error, reason);
    c->was_refused = l->was_refused || (failure == LINK_FAILURE_REJECTED && l->established_ms == 0);
    if (member && l->established_ms == 0 && strcmp(c->address, member->name) == 0)
        link_monitor_dial_failed(n, member, c->was_refused ? LINK_FAILURE_REJECTED : failure);
    uint64_t lived_ms = l->established_ms > 0 ? n->now_ms - l->established_ms : 0;
    uint64_t delay = membership_dial_ended(&n->members, c, lived_ms, n->now_ms);
    if (l->cluster.is_foreign && contact_is_only_discovered(c)) c->gone = true; /* until discovery reports it again */
    const bool is_expected =
        l->peering.to_self || l->cluster.is_foreign || (l->cluster.is_undecided && c->is_discovered);
    const bool is_repeated =
        member && c->backoff.failures > RETRIES_LOGGED && c->backoff.failures % RETRIES_LOGGED != 0;
    if (delay > 0 && !n->stopping && !is_expected && !is_repeated)
        node_notice(n, NOTICE_RETRY, c->address, delay, reason);
}

static void link_down(struct node *n, struct peer_link *l, const char *reason, enum link_failure failure)
{
    const char *why = l->why[0] ? l->why : reason ? reason : "connection closed";
    l->was_read_to_end = failure == LINK_FAILURE_CLOSED && l->stage != LINK_CLOSING;
    if (l->dialled) dial_ended(n, l, why, failure);
    if (l->member != MEMBER_NONE && n->members.members[l->member].link == l->id) {
        uint64_t delay = membership_unlinked(&n->members, l->member, n->now_ms);
        if (delay > 0 && !n->stopping) node_notice(n, NOTICE_RETRY, link_name(n, l), delay, why);
        link_monitor_unlinked(n, l);
    }
    if (link_is_tunnel(l)) tunnel_removed(n);
    link_remove(n, l);
}

void peering_take(struct node *n, const struct event *event)
{
    link_id id = event->as.link.link;
    if (event->kind == EVENT_LINK_UP) {
        link_up(n, id, event->as.link.address);
        return;
    }
    struct peer_link *l = link_find(n, id);
    if (!l) return;
    if (event->kind == EVENT_LINK_BYTES) {
        link_bytes(n, l, event->as.link.bytes);
        bulk_note_read(n, l);
    }
    if (event->kind == EVENT_LINK_DOWN) link_down(n, l, event->as.link.reason, event->as.link.failure);
    if (event->kind == EVENT_LINK_SENT) {
        REQUIRE(event->as.link.sent <= l->outstanding);
        l->outstanding -= event->as.link.sent;
    }
}

/* One link's frames can release another's. */
void peering_resume(struct node *n)
{
    for (bool has_progress = true; has_progress && n->wake.held_frames;) {
        has_progress = n->wake.held_frames = false;
        FOR_EACH_PEER (n, l) {
            for (struct frame frame; unsynced_next_frame(n, l, &frame); has_progress = true)
                dispatch_frame(n, l, &frame);
        }
        if (has_progress) n->wake.pump_ms = 0;
    }
}

static void read_tunnel(struct node *n, struct peer_link *l)
{
    if (l->stage == LINK_DIALLING) link_up(n, l->id, NULL);
    if (l->tunnel.input.len == 0) return;
    link_bytes(n, l, buffer_view(&l->tunnel.input));
    buffer_release(&l->tunnel.input);
}

bool peering_step(struct node *n)
{
    bool has_ended = false;
    link_monitor_step(n);
    for (uint32_t i = n->links_count; i-- > 0 && !n->failed;) { /* link_down moves the last link to the free slot */
        struct peer_link *l = n->links[i];
        if (l->stage == LINK_STANDBY && l->watch.is_chosen) adopt(n, l);
        if (link_is_tunnel(l)) read_tunnel(n, l);
        if (!l->tunnel.end) continue;
        link_down(n, l, l->tunnel.end, LINK_FAILURE_OTHER);
        has_ended = true;
    }
    n->wake.pump_ms = 0;
    return has_ended;
}
