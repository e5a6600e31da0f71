/* SPDX-License-Identifier: Apache-2.0 */
/* roster: the members as the node lives with them: whom to dial, heartbeats, who is asked about a silent one, and how
 * all hear of a new one. */
#include "node/peers/roster.h"

#include "base/force.h"
#include "node/context.h"
#include "node/peers/heartbeat.h"
#include "node/replication/lock.h"

/* The versions of the member table that the last step acted on. */
struct roster {
    uint64_t told_as, version;
};

/* The member's links, and dials that nobody wants any more: the contact behind them has gone. */
static void close_links(struct node *n, const struct member *m)
{
    FOR_EACH_LINK (n, l) {
        bool opening = l->dialled && !link_is_tunnel(l) && (l->stage == LINK_DIALLING || l->stage == LINK_OPENING);
        bool unwanted = opening && !membership_contact_of(&n->members, l->id);
        const uint32_t peer = link_is_tunnel(l) ? l->tunnel.peer : l->member;
        if ((peer != MEMBER_NOBODY && &n->members.members[peer] == m) || unwanted)
            link_close(n, l, "it is no longer a member");
    }
}

/* What follows from it here, and that the journal and the peers are to hear of it. told_by: the link whose other end
 * knows as much of it now as this node; 0: none does. */
static void take_news(struct node *n, uint32_t index, enum news news, link_id told_by, const char *from)
{
    struct member *m = &n->members.members[index];
    if (news == NEWS_NEW) node_notice(n, NOTICE_MEMBER_NEW, m->name, 0, from);
    if (news == NEWS_LEFT) {
        node_notice(n, NOTICE_PEER_LEFT, m->name, 0, from);
        close_links(n, m);
    }
    m->told_by = told_by;
    staging_request(n, RECORD_MEMBERS);
}

enum err roster_admit(struct node *n, struct peer_link *l, const struct hello *hello, uint32_t *ret_member)
{
    enum news news;
    uint64_t before = n->members.told_as;
    enum err err = membership_admit(&n->members, hello->node, n->now_ms, ret_member, &news);
    if (err != ERR_OK) return err;
    if (n->members.told_as > before) take_news(n, *ret_member, news, 0, l->remote);
    return ERR_OK;
}

void roster_name_replica(struct node *n, const struct peer_link *l, const struct id128 *replica)
{
    if (membership_name_replica(&n->members, l->member, replica)) take_news(n, l->member, NEWS_NONE, 0, l->remote);
}

static enum err roster_hear_of(struct node *n, const struct peer_link *l, const struct member_item *item)
{
    enum news news;
    uint32_t index;
    uint64_t before = n->members.told_as;
    struct standing said = { item->epoch, item->left };
    enum err err = membership_merge(&n->members, item->node, said, n->now_ms, &index, &news);
    if (err != ERR_OK) return err;
    /* A name that is known keeps the replica it showed itself; hearsay only fills a gap. */
    if (id128_is_zero(&n->members.members[index].replica)) membership_name_replica(&n->members, index, &item->replica);
    if (n->members.told_as == before) return ERR_OK;
    const struct member *m = &n->members.members[index];
    bool agrees = m->epoch == said.epoch && member_counts(m) == !said.left;
    take_news(n, index, news, agrees ? l->id : 0, link_name(n, l));
    return ERR_OK;
}

void roster_forget(struct node *n, uint32_t member, const char *source)
{
    const struct member *m = &n->members.members[member];
    enum news news = NEWS_NONE;
    /* The member exists, so only memory can be short. */
    node_fail(n, membership_merge(&n->members, bytes_of_text(m->name), (struct standing){ m->epoch, true }, n->now_ms,
                                  &member, &news));
    if (news == NEWS_LEFT) take_news(n, member, news, 0, source);
}

/* Those that changed after the change `since`. A peer is told of itself when there is something it may not know. */
static void tell(struct node *n, struct peer_link *l, uint64_t since)
{
    struct buffer body = { 0 };
    for (uint32_t i = 0; i < n->members.members_count; i++) {
        const struct member *m = &n->members.members[i];
        if (m->told_as <= since || (i == l->member && m->epoch == 0)) continue;
        if (m->told_by == l->id && since > 0) continue;
        struct member_item item = { bytes_of_text(m->name), m->replica, m->epoch, !member_counts(m) };
        member_put(&body, &item);
    }
    l->members_told = n->members.told_as;
    if (body.len > 0 || body.failed) {
        l->members_ms = n->now_ms;
        node_send_body(n, l, FRAME_MEMBERS, &body);
    } else {
        buffer_release(&body);
    }
}

void roster_tell_members(struct node *n, struct peer_link *l)
{
    tell(n, l, 0);
}

/* What changes later is told once, however often it changed meanwhile, and not back to where it came from. (The node
 * wakes at least every 100 ms, so nothing has to be armed for it.) */
static void tell_changes(struct node *n, struct peer_link *l)
{
    if (l->stage != LINK_TALKING || l->members_told == n->members.told_as) return;
    if (n->now_ms - l->members_ms < MEMBERS_PACE_MS || !node_may_answer(l)) return;
    tell(n, l, l->members_told);
}

bool roster_tell_changes(struct node *n, bool timed)
{
    if (!timed && n->members.told_as == n->roster->told_as) return false;
    n->roster->told_as = n->members.told_as;
    FOR_EACH_LINK (n, l) tell_changes(n, l);
    return true;
}

void roster_members(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reader items;
    struct member_item item;
    enum err err;
    uint32_t count = 0;
    reader_init(&items, body);
    while (l->stage == LINK_TALKING && (err = member_next(&items, &item)) != ERR_STALE) {
        /* No node can know more, and each costs a search. */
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
        err = roster_hear_of(n, l, &item);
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
    if (index != MEMBER_NOBODY) {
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
    if (index != MEMBER_NOBODY) membership_vouch(&n->members, index);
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

/* For good. What others know of its name and this node does not, it may know itself. */
void roster_leave(struct node *n, struct peer_link *l, struct bytes body)
{
    struct member *m = &n->members.members[l->member];
    struct member_item item = { bytes_of_text(m->name), m->replica, 0, true };
    if (leave_read(body, &item.epoch) != ERR_OK) {
        link_broken(n, l, "malformed leave message");
        return;
    }
    if (item.epoch < m->epoch) item.epoch = m->epoch;
    node_fail(n, roster_hear_of(n, l, &item)); /* it is there, so nothing but memory can be short */
}

/* Asks up to three members, chosen by chance, whether they hear this one. */
static uint32_t ask_others(struct node *n, uint32_t about)
{
    uint32_t asked = 0;
    uint32_t start = n->links_count ? (uint32_t)random_below(&n->random, n->links_count) : 0;
    for (uint32_t i = 0; i < n->links_count && asked < ASKED_MAX; i++) {
        struct peer_link *l = n->links[(start + i) % n->links_count];
        if (l->stage != LINK_TALKING || l->member == about) continue;
        if (n->now_ms - l->heard_ms > n->members.peer_timeout_ms) continue;
        node_send(n, l, frame_new(FRAME_ASK, bytes_of_text(n->members.members[about].name)));
        asked++;
    }
    return asked;
}

static void judge(struct node *n, uint32_t index)
{
    enum verdict verdict = membership_judge(&n->members, index, n->now_ms);
    if (verdict == VERDICT_ASK && ask_others(n, index) == 0) {
        membership_nobody_asked(&n->members, index);
        verdict = membership_judge(&n->members, index, n->now_ms);
    }
    if (verdict != VERDICT_DOWN && verdict != VERDICT_INDIRECT) return;
    struct member *m = &n->members.members[index];
    bool indirect = verdict == VERDICT_INDIRECT;
    node_notice(n, indirect ? NOTICE_PEER_INDIRECT : NOTICE_PEER_DOWN, m->name, n->now_ms - m->heard_ms,
                indirect ? "heartbeat timeout, but another member can reach it" : "heartbeat timeout");
    struct peer_link *l = link_find(n, m->link);
    if (l) link_close(n, l, "heartbeat timeout on this link");
}

static void tend_link(struct node *n, struct peer_link *l)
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
    if (l->stage != LINK_TALKING) return;
    /* Where nothing leaves any more, another heartbeat would only lie in the queue. */
    if (node_may_answer(l)) heartbeat_send(n, l);
}

void roster_forgive(struct node *n, uint64_t now_ms)
{
    membership_forgive(&n->members, now_ms);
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
    if (!node_takes_bytes(n)) roster_forgive(n, n->now_ms); /* heartbeats may lie unread in the sockets */
    FOR_EACH_LINK (n, l) tend_link(n, l);
    for (uint32_t i = 0; i < n->members.members_count; i++) judge(n, i);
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
    /* Discovery repeats itself; who is known is dialled at the pace of the waits. */
    if (from_discovery && member != MEMBER_NOBODY && n->members.members[member].met) return; /* met: since it left */
    enum err err =
        from_dns ? membership_resolved(&n->members, seed, n->now_ms) : membership_invite(&n->members, seed, n->now_ms);
    if (err == ERR_NOMEM) n->failed = true;
}

const struct node_part roster_part = { .size = sizeof(struct roster) };
