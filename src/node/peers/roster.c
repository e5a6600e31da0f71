/* SPDX-License-Identifier: Apache-2.0 */
/* roster: dialling, heartbeats, indirect probes and membership gossip. */
#include "node/peers/roster.h"

#include "base/force.h"
#include "node/context.h"
#include "node/gc/gc.h"
#include "node/meters/lost_members.h"
#include "node/peers/heartbeat.h"
#include "node/replication/lock.h"
#include "node/strict/electorate.h"

/* The versions of the member table that the last step acted on. */
struct roster {
    uint64_t gossip_seq, version;
};

/* Closes the member's links, and the dials whose contact has been dropped. */
static void close_links(struct node *n, const struct member *m)
{
    FOR_EACH_LINK (n, l) {
        bool opening = l->dialled && !link_is_tunnel(l) && (l->stage == LINK_DIALLING || l->stage == LINK_OPENING);
        bool unwanted = opening && !membership_contact_of(&n->members, l->id);
        const uint32_t peer = link_is_tunnel(l) ? l->tunnel.peer : l->member;
        if ((peer != MEMBER_NONE && &n->members.members[peer] == m) || unwanted)
            link_close(n, l, "it is no longer a member");
    }
}

/* Acts on a membership change, and schedules it for the journal and the peers. gossip_source is the link whose peer
 * already knows the result, or 0. */
static void apply_change(struct node *n, uint32_t index, enum membership_change change, link_id gossip_source,
                         const char *from)
{
    struct member *m = &n->members.members[index];
    if (change == MEMBERSHIP_JOINED) {
        node_notice(n, NOTICE_MEMBER_NEW, m->name, 0, from);
        gc_note_new_member(n, m);
    }
    if (change == MEMBERSHIP_LEFT) {
        node_notice(n, NOTICE_PEER_LEFT, m->name, 0, from);
        close_links(n, m);
        lost_members_note_removed(n, m);
    }
    m->gossip_source = gossip_source;
    staging_request(n, RECORD_MEMBERS);
}

enum err roster_admit(struct node *n, struct peer_link *l, const struct hello *hello, uint32_t *ret_member)
{
    enum membership_change change;
    uint64_t before = n->members.gossip_seq;
    enum err err = membership_admit(&n->members, hello->node, n->now_ms, ret_member, &change);
    if (err == ERR_OK && n->members.gossip_seq > before) apply_change(n, *ret_member, change, 0, l->remote);
    return err;
}

void roster_set_replica(struct node *n, const struct peer_link *l, const struct id128 *replica)
{
    lost_members_note_replica(n, &n->members.members[l->member], replica);
    if (membership_set_replica(&n->members, l->member, replica))
        apply_change(n, l->member, MEMBERSHIP_UNCHANGED, 0, l->remote);
}

static enum err roster_merge(struct node *n, const struct peer_link *l, const struct member_item *item)
{
    enum membership_change change;
    uint32_t index;
    uint64_t before = n->members.gossip_seq;
    struct membership_status reported = { item->epoch, item->left };
    enum err err = membership_merge(&n->members, item->node, reported, n->now_ms, &index, &change);
    if (err != ERR_OK) return err;
    /* A member's own HELLO decides its replica ID; gossip only fills in an unknown one. */
    if (id128_is_zero(&n->members.members[index].replica)) membership_set_replica(&n->members, index, &item->replica);
    if (n->members.gossip_seq == before) return ERR_OK;
    const struct member *m = &n->members.members[index];
    bool agrees = m->epoch == reported.epoch && member_is_active(m) == !reported.left;
    apply_change(n, index, change, agrees ? l->id : 0, link_name(n, l));
    return ERR_OK;
}

void roster_forget(struct node *n, uint32_t member, const char *source)
{
    const struct member *m = &n->members.members[member];
    enum membership_change change = MEMBERSHIP_UNCHANGED;
    receipt_sync_note_forgotten(n, m);
    /* The member exists, so only memory can be short. */
    node_fail(n, membership_merge(&n->members, bytes_of_text(m->name), (struct membership_status){ m->epoch, true },
                                  n->now_ms, &member, &change));
    if (change == MEMBERSHIP_LEFT) apply_change(n, member, change, 0, source);
}

enum err roster_add_left(struct node *n, struct bytes name, uint32_t *ret_member)
{
    enum membership_change change;
    const enum err err =
        membership_merge(&n->members, name, (struct membership_status){ 0, true }, n->now_ms, ret_member, &change);
    if (err == ERR_OK) apply_change(n, *ret_member, MEMBERSHIP_LEFT, 0, "a local command");
    if (err == ERR_NOMEM) n->failed = true;
    return err;
}

/* Sends the members that changed after change `since`. The peer's own item is included only if it has ever rejoined.
 * So is this node's, since the peers may have lost its epoch in a crash, and founding.h needs all to agree on it. */
void roster_send_members(struct node *n, struct peer_link *l, uint64_t since)
{
    struct buffer body = { 0 };
    for (uint32_t i = 0; i < n->members.members_count; i++) {
        const struct member *m = &n->members.members[i];
        if (m->gossip_seq <= since || (i == l->member && m->epoch == 0)) continue;
        if (m->gossip_source == l->id && since > 0) continue;
        struct member_item item = { bytes_of_text(m->name), m->replica, m->epoch, !member_is_active(m) };
        member_put(&body, &item);
    }
    const struct member_item own = { bytes_of_text(n->name), *replicas_id(n->replicas, n->own), n->epoch, false };
    if (n->epoch > 0 && n->members.members_count < MEMBERS_MAX) member_put(&body, &own);
    l->gossip_seq_sent = n->members.gossip_seq;
    if (body.len == 0 && !body.failed) return;
    l->members_ms = n->now_ms;
    node_send_body(n, l, FRAME_MEMBERS, &body);
}

/* Changes are coalesced, and not sent back to their source. The node ticks every 100 ms while some are unsent, so this
 * needs no timer. */
static void send_changes(struct node *n, struct peer_link *l)
{
    if (l->stage != LINK_ESTABLISHED || l->gossip_seq_sent == n->members.gossip_seq) return;
    if (n->now_ms - l->members_ms < MEMBERS_INTERVAL_MS || !node_may_answer(l)) return;
    roster_send_members(n, l, l->gossip_seq_sent);
}

bool roster_send_changes(struct node *n, bool timed)
{
    if (!timed && n->members.gossip_seq == n->roster->gossip_seq) return false;
    n->roster->gossip_seq = n->members.gossip_seq;
    FOR_EACH_LINK (n, l) send_changes(n, l);
    return true;
}

static uint64_t doubt_ms(const struct node *n)
{
    return 2 * (uint64_t)n->config.heartbeat_ms;
}

/* The other side of a partition may have forgotten a member that has been connected to this node all along. So the
 * removal of such a member waits, to keep its link. */
static bool doubts_removal(struct node *n, const struct member_item *item)
{
    const uint32_t index = item->left ? membership_find(&n->members, item->node) : MEMBER_NONE;
    struct member *m = index != MEMBER_NONE ? &n->members.members[index] : NULL;
    const struct peer_link *l = m ? region_link(n, m) : NULL;
    if (!l || l->options & OPTION_LEAVING || n->now_ms - l->heard_ms > doubt_ms(n)) return false;
    if (item->epoch < m->epoch || item->epoch == UINT32_MAX) return false;
    if (m->doubted.since_ms == 0 || item->epoch > m->doubted.epoch)
        m->doubted = (struct doubted_removal){ n->now_ms, item->epoch };
    return true;
}

/* If the member has been heard since, it rejoins as it would at its next handshake. */
static void resolve_doubt(struct node *n, uint32_t index)
{
    struct member *m = &n->members.members[index];
    const struct peer_link *l = m->doubted.since_ms > 0 ? region_link(n, m) : NULL;
    const bool stays = l && m->contact_ms > m->doubted.since_ms;
    if (m->doubted.since_ms == 0 || (l && !stays && n->now_ms - m->doubted.since_ms <= doubt_ms(n))) return;
    const struct membership_status status = { m->doubted.epoch + stays, !stays };
    const uint64_t before = n->members.gossip_seq;
    enum membership_change change = MEMBERSHIP_UNCHANGED;
    m->doubted.since_ms = 0;
    node_fail(n, membership_merge(&n->members, bytes_of_text(m->name), status, n->now_ms, &index, &change));
    if (n->members.gossip_seq > before) apply_change(n, index, change, 0, "a peer");
}

void roster_members(struct node *n, struct peer_link *l, struct bytes body)
{
    struct member_item item;
    enum err err;
    uint32_t count = 0;
    struct reader items = reader_of(body);
    while (l->stage == LINK_ESTABLISHED && (err = member_next(&items, &item)) != ERR_STALE) {
        /* No valid list is longer, and each item costs a search. */
        if (err == ERR_CORRUPT || ++count > MEMBERS_MAX) {
            link_broken(n, l, "malformed member list");
            return;
        }
        if (bytes_equal(item.node, bytes_of_text(n->name))) {
            if (item.epoch > n->epoch) {
                n->epoch = item.epoch;
                staging_request(n, RECORD_MEMBERS);
            }
            continue;
        }
        if (doubts_removal(n, &item)) continue;
        err = roster_merge(n, l, &item);
        if (err == ERR_NOMEM) {
            n->failed = true;
            return;
        }
    }
}

void roster_ask(struct node *n, struct peer_link *l, struct bytes body)
{
    if (!address_is_valid(body)) {
        link_broken(n, l, "malformed probe request");
        return;
    }
    if (!node_may_answer(l)) return;
    uint32_t index = membership_find(&n->members, body);
    bool heard = false;
    if (index != MEMBER_NONE) {
        const struct member *m = &n->members.members[index];
        /* Less than the timeout: a failed member's last messages to its peers are up to a heartbeat apart. */
        heard = m->link != 0 && n->now_ms - m->heard_ms <= (n->members.peer_timeout_ms + n->config.heartbeat_ms) / 2;
    }
    struct buffer answer = { 0 };
    heard_write(&answer, body, heard);
    node_send_body(n, l, FRAME_HEARD, &answer);
}

void roster_heard(struct node *n, struct peer_link *l, struct bytes body)
{
    struct bytes name;
    bool heard;
    if (heard_read(body, &name, &heard) != ERR_OK) {
        link_broken(n, l, "malformed probe reply");
        return;
    }
    if (!heard) return;
    uint32_t index = membership_find(&n->members, name);
    if (index != MEMBER_NONE) membership_vouch(&n->members, index);
}

void roster_goodbye(struct node *n, struct peer_link *l, struct bytes body)
{
    if (body.len > 0) {
        link_broken(n, l, "malformed shutdown message");
        return;
    }
    membership_goodbye(&n->members, l->member, n->now_ms);
    node_notice(n, NOTICE_PEER_DOWN, link_name(n, l), 0, "it shut down");
    link_close(n, l, "it shut down");
}

/* The peer leaves the cluster. It may know a higher epoch for its name than this node does. */
void roster_leave(struct node *n, struct peer_link *l, struct bytes body)
{
    struct member *m = &n->members.members[l->member];
    struct member_item item = { bytes_of_text(m->name), m->replica, 0, true };
    if (leave_read(body, &item.epoch) != ERR_OK) {
        link_broken(n, l, "malformed leave message");
        return;
    }
    if (item.epoch < m->epoch) item.epoch = m->epoch;
    lost_members_note_leave(n, m);
    electorate_force_out(n, m->name_hash);   /* if it could not be replaced by a vote */
    node_fail(n, roster_merge(n, l, &item)); /* the member exists, so only ERR_NOMEM is possible */
}

/* Asks up to three random members whether they hear this one. */
static uint32_t ask_others(struct node *n, uint32_t about)
{
    uint32_t asked = 0;
    uint32_t start = n->links_count ? (uint32_t)random_below(&n->random, n->links_count) : 0;
    for (uint32_t i = 0; i < n->links_count && asked < ASKED_MAX; i++) {
        struct peer_link *l = n->links[(start + i) % n->links_count];
        if (l->stage != LINK_ESTABLISHED || l->member == about) continue;
        if (n->now_ms - l->heard_ms > n->members.peer_timeout_ms) continue;
        node_send(n, l, frame_new(FRAME_ASK, bytes_of_text(n->members.members[about].name)));
        asked++;
    }
    return asked;
}

static void evaluate_member(struct node *n, uint32_t index)
{
    enum verdict verdict = membership_evaluate(&n->members, index, n->now_ms);
    if (verdict == VERDICT_ASK && ask_others(n, index) == 0) {
        membership_skip_answers(&n->members, index);
        verdict = membership_evaluate(&n->members, index, n->now_ms);
    }
    if (verdict != VERDICT_DOWN && verdict != VERDICT_INDIRECT) return;
    struct member *m = &n->members.members[index];
    bool indirect = verdict == VERDICT_INDIRECT;
    node_notice(n, indirect ? NOTICE_PEER_INDIRECT : NOTICE_PEER_DOWN, m->name, n->now_ms - m->heard_ms,
                indirect ? "heartbeat timeout, but another member can reach it" : "heartbeat timeout");
    struct peer_link *l = link_find(n, m->link);
    if (l) link_close(n, l, "heartbeat timeout on this link");
}

static void maintain_link(struct node *n, struct peer_link *l)
{
    bool opening = l->stage == LINK_DIALLING || l->stage == LINK_OPENING;
    if (opening && n->now_ms - l->opened_ms > n->members.peer_timeout_ms) link_close(n, l, "no response");
    if (l->outstanding > LINK_UNREAD_BYTES_MAX || FORCE(LINK_CLOSES)) link_close(n, l, "the peer has stopped reading");
    if (l->stage == LINK_STANDBY && member_has_direct_link(&n->members.members[l->member]) && l->dialled)
        link_close(n, l, "already connected");
    if (l->stage == LINK_STANDBY && n->now_ms - l->heard_ms > n->members.peer_timeout_ms)
        link_close(n, l, "no response");
    if (n->now_ms - l->ping_ms < n->config.heartbeat_ms) return;
    l->ping_ms = n->now_ms;
    link_monitor_tick(n, l, lock_is_timed(n));
    if (l->stage != LINK_ESTABLISHED) return;
    /* On a blocked link another heartbeat would only queue. */
    if (node_may_answer(l)) heartbeat_send(n, l);
}

void roster_restart_timeouts(struct node *n, uint64_t now_ms)
{
    membership_restart_timeouts(&n->members, now_ms);
    FOR_EACH_LINK (n, l) l->heard_ms = now_ms;
}

/* Not at the first failure: the nodes of a cluster rarely start at the same moment. */
static void report_unreached(struct node *n)
{
    if (n->now_ms - n->started_ms < n->members.peer_timeout_ms) return;
    for (uint32_t i = 0; i < n->members.contacts_count; i++) {
        struct contact *c = &n->members.contacts[i];
        if (c->was_reported || !c->error[0] || c->was_refused || !membership_is_unreached(&n->members, c)) continue;
        c->was_reported = true;
        node_notice(n, NOTICE_PEER_UNREACHED, c->address, 0, c->error);
    }
}

void roster_tick(struct node *n)
{
    const uint64_t own = replicas_version(n->replicas, n->own)->durable;
    FOR_EACH_MEMBER (n, m) member_track_lag(m, own, n->now_ms);
    report_unreached(n);
    if (!node_takes_bytes(n)) roster_restart_timeouts(n, n->now_ms); /* heartbeats may lie unread in the sockets */
    FOR_EACH_LINK (n, l) maintain_link(n, l);
    for (uint32_t i = 0; i < n->members.members_count; i++) resolve_doubt(n, i);
    for (uint32_t i = 0; i < n->members.members_count; i++) evaluate_member(n, i);
    struct contact *due;
    while (!n->stopping && !n->failed && (due = membership_due(&n->members, n->now_ms)) != NULL) link_dial(n, due);
}

void roster_plan_wake(struct node *n, bool timed)
{
    if (!timed && n->members.version == n->roster->version) return;
    n->roster->version = n->members.version;
    n->wake.members_ms = membership_wake_at_ms(&n->members, n->now_ms);
}

void roster_take_seed(struct node *n, const char *address, bool from_discovery, bool from_dns)
{
    struct bytes seed = bytes_of_text(address);
    if (!address_is_valid(seed) || bytes_equal(seed, bytes_of_text(n->name)) || n->stopping) return;
    uint32_t member = membership_find(&n->members, seed);
    /* Discovery repeats its results, which must not bypass the backoff of a known member. */
    if (from_discovery && member != MEMBER_NONE && n->members.members[member].met) return; /* a removal clears `met` */
    const enum err err = from_dns ? membership_resolved(&n->members, seed, n->now_ms)
                                  : membership_invite(&n->members, seed, from_discovery, n->now_ms);
    if (err == ERR_NOMEM) n->failed = true;
}

const struct node_part roster_part = { .size = sizeof(struct roster) };
