/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/link_monitor.h"

#include "node/context.h"
#include "node/meters/lost_members.h"
#include "node/peers/heartbeat.h"
#include "node/peers/region.h"
#include "node/peers/relay.h"

/* A link is replaced if its round trip exceeds about three through a relay plus two pauses. */
#define CHECK_ROUNDS 3u
#define PAUSE_MS 5u
#define SLOW_US (UINT64_C(1000) * (CHECK_ROUNDS - 1) * PAUSE_MS)
#define ROUND_HEARTBEATS 2u /* how long a routine round waits for a reply, and roughly an urgent one */
#define URGENT_RETRY_MS 10u
#define ROUTINE_RELAYS 3u
#define PADDING_BYTES 1024u
/* Two padded probes cross two hops each. A link with the relay's bandwidth moves four times the padding meanwhile. */
#define BULK_BYTES (3 * PADDING_BYTES)
#define RECHECK_MS 60000u /* of a slow link that was the quickest way, while the region lock is in use */
#define STABLE_MS 60000u  /* a direct link that lasts this long clears the failures */
#define PROBATION_PROBES 4u
#define FAILURES_MAX 5u

_Static_assert(TUNNEL_MESSAGE_BYTES <= PADDING_BYTES, "a check has to see a tunnel's transfer advance");

static uint32_t index_of(const struct node *n, const struct member *m)
{
    return (uint32_t)(m - n->members.members);
}

uint32_t link_monitor_period_ms(const struct node *n)
{
    return (uint32_t)lesser(n->config.barrier_period_ms, n->config.heartbeat_ms);
}

/* --- Checks --- */

static bool leads_to(const struct node *n, const struct peer_link *carrier, uint32_t member)
{
    if (!node_may_answer(carrier)) return false;
    return carrier->member == member ? carrier->stage == LINK_STANDBY : relay_can_carry(n, carrier);
}

/* A probe is as long as the link's backlog, up to a bound. Otherwise it would outrun any queue, even if the relay has
 * no more bandwidth than the link. delivered: how much of this node's output the peer has reported. */
static struct relay_message probe_message(enum relay_type type, uint64_t id, const struct peer_link *l,
                                          uint64_t delivered)
{
    static const uint8_t padding[PADDING_BYTES];
    const uint64_t backlog = l && l->watch.bytes_out > delivered ? l->watch.bytes_out - delivered : 0;
    return (struct relay_message){ .type = type,
                                   .id = id,
                                   .count = l ? l->watch.bytes_in : 0,
                                   .data = bytes_of(padding, backlog < PADDING_BYTES ? backlog : PADDING_BYTES) };
}

/* Rule (4). */
static void end_as_unreachable(struct node *n, struct member *m)
{
    struct link_health *h = &m->health;
    h->check.state = LINK_CHECK_IDLE;
    if (m->link != 0 || h->port_closed_ms == 0) return;
    membership_port_closed(&n->members, index_of(n, m), h->port_closed_ms);
    lost_members_note_port_closed(n, m);
}

/* Rule (6). */
static bool is_congested(const struct node *n, const struct peer_link *carrier)
{
    return carrier->rtt_us / 1000 > (uint64_t)ROUND_HEARTBEATS * n->config.heartbeat_ms;
}

static void send_probes(struct node *n, struct member *m)
{
    struct link_check *c = &m->health.check;
    const uint32_t member = index_of(n, m), count = n->links_count;
    const uint32_t most = c->urgency == LINK_CHECK_URGENT && region_includes(m) ? count : ROUTINE_RELAYS;
    const uint32_t first = count > most ? (uint32_t)random_below(&n->random, count) : 0;
    struct relay_message probe = { .type = RELAY_PROBE, .id = n->now_us, .count = UINT64_MAX };
    if (c->rounds > 0) probe = probe_message(RELAY_PROBE, n->now_us, region_link(n, m), c->bytes_out);
    c->unanswered = 0;
    for (uint32_t i = 0; i < count && c->unanswered < most; i++) {
        struct peer_link *carrier = n->links[(first + i) % count];
        if (!leads_to(n, carrier, member)) continue;
        if (!is_congested(n, carrier)) relay_send(n, carrier, member, probe);
        c->unanswered++;
    }
    c->probe_us = n->now_us;
    c->due_ms = n->now_ms + c->retry_ms;
    if (c->unanswered == 0)
        end_as_unreachable(n, m);
    else
        relay_wake_by(n, c->due_ms);
}

static void begin_round(struct node *n, struct member *m)
{
    struct link_check *c = &m->health.check;
    c->state = LINK_CHECK_PROBING;
    c->round_us = n->now_us;
    c->retry_ms = c->rounds == 0 ? URGENT_RETRY_MS : 2 * link_monitor_period_ms(n);
    if (c->urgency == LINK_CHECK_ROUTINE) c->retry_ms = ROUND_HEARTBEATS * n->config.heartbeat_ms;
    send_probes(n, m);
    struct peer_link *l = region_link(n, m);
    /* Without a relay too, waiting clients need to know whether the member answers (peer_wait.h). */
    if (l && (c->state != LINK_CHECK_IDLE || c->urgency == LINK_CHECK_URGENT) && node_may_answer(l))
        heartbeat_send(n, l);
}

/* Ends the check if the link has won the race or is gone. */
static bool is_running(struct node *n, struct member *m)
{
    struct link_check *c = &m->health.check;
    if (c->state == LINK_CHECK_IDLE) return false;
    struct peer_link *l = region_link(n, m);
    const bool is_same_link = c->link == (l ? l->id : 0), has_won = l && is_same_link && l->answered_us >= c->began_us;
    if (has_won && l->watch.suspect_rtt_us > 0) {
        l->watch.accepted_rtt_us = l->watch.suspect_rtt_us;
        l->watch.suspect_rtt_us = 0;
        l->watch.accepted_until_ms = n->now_ms + RECHECK_MS;
    }
    if (has_won || !is_same_link || n->stopping || !member_is_active(m)) c->state = LINK_CHECK_IDLE;
    return c->state != LINK_CHECK_IDLE;
}

/* Starts a check, or starts it again unless the member has already answered. */
static void begin_check(struct node *n, struct member *m, enum link_check_urgency urgency)
{
    struct link_check *c = &m->health.check;
    struct peer_link *l = region_link(n, m);
    if (n->stopping || !member_is_active(m)) return;
    if (is_running(n, m)) {
        if (c->urgency > urgency) urgency = c->urgency;
        c->urgency = urgency;
        if (c->rounds > 0) return;
    }
    *c = (struct link_check){ .urgency = urgency, .link = l ? l->id : 0, .began_ms = n->now_ms, .began_us = n->now_us };
    begin_round(n, m);
}

void link_monitor_suspect(struct node *n, struct member *m)
{
    const struct link_check *c = &m->health.check;
    region_redial(n, m);
    if (is_running(n, m) ? c->urgency != LINK_CHECK_URGENT : n->now_ms >= c->began_ms + link_monitor_period_ms(n))
        begin_check(n, m, LINK_CHECK_URGENT);
}

bool link_monitor_is_switching(const struct node *n, const struct member *m)
{
    const struct link_health *h = &m->health;
    const bool is_advancing = n->now_ms - h->check.round_us / 1000 < timeout_ms(n, TIMEOUT_LINK_SWITCH);
    if (h->check.state != LINK_CHECK_IDLE && h->check.rounds > 0 && is_advancing) return true;
    return h->switched_ms > 0 && n->now_ms - h->switched_ms < timeout_ms(n, TIMEOUT_LINK_SWITCH);
}

static void switch_to(struct node *n, struct member *m, struct peer_link *carrier, const char *cause)
{
    REQUIRE(m->health.check.rounds >= CHECK_ROUNDS); /* rule (2) */
    m->health.switched_ms = n->now_ms;
    if (carrier->stage == LINK_STANDBY) {
        carrier->watch.is_chosen = true;
        relay_wake_by(n, n->now_ms);
    } else if (relay_can_carry(n, carrier) && carrier->member != index_of(n, m)) {
        tunnel_open(n, carrier, index_of(n, m), cause);
    }
}

/* Each side sends a heartbeat in each round, so a direction in which nothing has arrived is not working. */
static bool is_moving_backlog(const struct link_check *c, uint64_t bytes_in, uint64_t bytes_out)
{
    const uint64_t in = bytes_in - c->bytes_in, out = bytes_out - c->bytes_out;
    return in > 0 && out > 0 && in + out >= BULK_BYTES;
}

/* Between synced nodes, such a wait is not due to a transfer that will end. A new link gets a whole timeout too. */
static bool holds_up_the_lock(const struct node *n, const struct member *m)
{
    const uint64_t needed_ms = m->coordination.needed_ms, switched_ms = m->health.switched_ms;
    const uint64_t waited_ms = n->now_ms - (needed_ms > switched_ms ? needed_ms : switched_ms);
    return needed_ms > 0 && waited_ms >= timeout_ms(n, TIMEOUT_REPLY) && n->status.rank > 0 && m->status.rank > 0;
}

/* Rule (2). */
static void end_round(struct node *n, struct member *m, struct peer_link *carrier, uint64_t bytes_out)
{
    struct link_check *c = &m->health.check;
    const struct peer_link *l = region_link(n, m);
    REQUIRE(c->state == LINK_CHECK_PROBING && c->link == (l ? l->id : 0));
    if (c->rounds++ == 0) {
        c->bytes_in = l ? l->watch.bytes_in : 0;
        c->bytes_out = bytes_out;
    }
    const bool awaits_dial = !l && !m->health.has_dial_failed && n->now_ms - c->began_ms < link_monitor_period_ms(n);
    if (c->rounds < CHECK_ROUNDS || awaits_dial) {
        c->state = LINK_CHECK_PAUSED;
        c->due_ms = n->now_ms + PAUSE_MS;
        relay_wake_by(n, c->due_ms);
        return;
    }
    c->state = LINK_CHECK_IDLE;
    if (!l)
        switch_to(n, m, carrier, "no direct connection");
    else if (!is_moving_backlog(c, l->watch.bytes_in, bytes_out) || holds_up_the_lock(n, m))
        switch_to(n, m, carrier, "the link was silent or slow");
}

/* --- Standby links --- */

static void probe_standby(struct node *n, struct peer_link *l)
{
    if (l->watch.probe_us > 0) l->watch.score = 0;
    l->watch.probe_us = n->now_us;
    const struct relay_message probe = { .type = RELAY_PROBE, .id = n->now_us, .count = UINT64_MAX };
    if (node_may_answer(l)) relay_send(n, l, l->member, probe);
}

/* Rule (3). The bound is below that of a check, so that a link near either does not change back and forth. */
static void score_standby(struct node *n, struct peer_link *l)
{
    const struct member *m = &n->members.members[l->member];
    const struct peer_link *tunnel = region_link(n, m);
    const bool is_quick = !tunnel || n->now_us - l->watch.probe_us <= 2 * tunnel->rtt_us + SLOW_US / 2;
    l->watch.probe_us = 0;
    if (is_quick)
        l->watch.score++;
    else if (l->watch.score > 0)
        l->watch.score--;
    const uint32_t failures = m->health.failures;
    l->watch.is_chosen |= l->watch.score >= (failures == 0 ? 1 : PROBATION_PROBES << (failures - 1));
    if (l->watch.is_chosen) relay_wake_by(n, n->now_ms);
}

/* --- Events --- */

/* Rule (1). One slow heartbeat may be the peer's stall, so it takes two. After a check, the round trip has to double
 * before the next, or a link with jitter would be checked all the time. */
static bool is_suspect(const struct node *n, struct peer_link *l, bool is_lock_in_use)
{
    struct link_watch *w = &l->watch;
    const uint64_t rtt_us = l->rtt_us < w->previous_rtt_us ? l->rtt_us : w->previous_rtt_us;
    w->previous_rtt_us = l->rtt_us;
    if (is_lock_in_use && n->now_ms >= w->accepted_until_ms) w->accepted_rtt_us = 0;
    if (rtt_us > 2 * w->accepted_rtt_us + SLOW_US) {
        w->suspect_rtt_us = rtt_us;
        return true;
    }
    const uint64_t answered_ms = l->answered_us > 0 ? l->answered_us / 1000 : l->established_ms;
    const uint64_t usual_us = rtt_us > w->accepted_rtt_us ? rtt_us : w->accepted_rtt_us;
    return n->now_ms > answered_ms + n->config.heartbeat_ms * 3 / 2 + 2 * usual_us / 1000;
}

void link_monitor_tick(struct node *n, struct peer_link *l, bool is_lock_in_use)
{
    if (l->stage == LINK_STANDBY && l->dialled) probe_standby(n, l);
    uint32_t member = MEMBER_NONE;
    if (l->stage == LINK_ESTABLISHED && is_suspect(n, l, is_lock_in_use)) member = l->member;
    if ((l->stage == LINK_DIALLING || l->stage == LINK_OPENING) && n->now_ms - l->opened_ms >= n->config.heartbeat_ms) {
        const struct contact *contact = membership_contact_of(&n->members, l->id);
        if (contact && contact->member != MEMBER_NONE && n->members.members[contact->member].link == 0)
            member = contact->member;
    }
    if (member != MEMBER_NONE && !is_running(n, &n->members.members[member]))
        begin_check(n, &n->members.members[member], LINK_CHECK_ROUTINE);
}

static void answer_probe(struct node *n, struct peer_link *carrier, const struct member *m,
                         const struct relay_message *probe)
{
    struct peer_link *l = region_link(n, m);
    if (n->stopping || !node_may_answer(carrier)) return;
    if (l && node_may_answer(l)) heartbeat_send(n, l);
    relay_send(n, carrier, index_of(n, m), probe_message(RELAY_PROBE_REPLY, probe->id, l, probe->count));
}

void link_monitor_receive(struct node *n, struct peer_link *carrier, struct member *m,
                          const struct relay_message *message)
{
    struct link_check *c = &m->health.check;
    if (message->type == RELAY_PROBE) {
        answer_probe(n, carrier, m, message);
        return;
    }
    const bool is_reply = message->type == RELAY_PROBE_REPLY;
    if (is_reply && carrier->stage == LINK_STANDBY && carrier->watch.probe_us > 0 &&
        message->id == carrier->watch.probe_us)
        score_standby(n, carrier);
    if (!is_running(n, m) || c->state != LINK_CHECK_PROBING) return;
    if (is_reply && message->id >= c->round_us) {
        m->health.port_closed_ms = 0;
        membership_may_run(&n->members, index_of(n, m));
        end_round(n, m, carrier, message->count);
    } else if (!is_reply && message->id == c->probe_us && --c->unanswered == 0) {
        end_as_unreachable(n, m);
    }
}

static void log_tunnel(struct node *n, const struct peer_link *l)
{
    struct buffer detail = { 0 };
    buffer_text(&detail, n->members.members[l->tunnel.relay].name);
    buffer_text(&detail, ": ");
    buffer_text(&detail, l->dialled ? l->tunnel.cause : "the peer found the link bad or missing");
    buffer_u8(&detail, 0);
    n->failed |= detail.failed;
    if (!detail.failed) node_notice(n, NOTICE_LINK_RELAYED, link_name(n, l), 0, (const char *)detail.ptr);
    buffer_release(&detail);
}

void link_monitor_linked(struct node *n, const struct peer_link *l)
{
    struct member *m = &n->members.members[l->member];
    struct link_health *h = &m->health;
    const bool is_relayed = link_is_tunnel(l);
    if (m->link != 0) h->switched_ms = n->now_ms;
    if (is_relayed && !h->is_relayed && member_is_connected(m)) {
        if (n->now_ms - h->direct_ms >= STABLE_MS) h->failures = 0;
        h->failures += h->failures < FAILURES_MAX;
    }
    if (is_relayed) {
        log_tunnel(n, l);
    } else {
        if (h->is_relayed) node_notice(n, NOTICE_LINK_DIRECT, m->name, 0, "");
        h->has_dial_failed = h->is_refused = false;
        h->direct_ms = n->now_ms;
    }
    n->members.version += is_relayed || h->is_relayed; /* for the view, and the next dial */
    h->is_relayed = is_relayed;
    h->check.state = LINK_CHECK_IDLE;
    h->port_closed_ms = h->reconnect_by_ms = 0;
}

/* A link that ends within a heartbeat is not replaced at once by one of its kind, or a peer that drops each link would
 * cause a busy loop. */
void link_monitor_unlinked(struct node *n, const struct peer_link *l)
{
    struct member *m = &n->members.members[l->member];
    lost_members_note_unlinked(n, l);
    if (m->state != MEMBER_ALIVE || n->stopping) return;
    m->health.switched_ms = n->now_ms;
    m->health.reconnect_by_ms = n->now_ms + timeout_ms(n, TIMEOUT_LINK_SWITCH);
    relay_wake_by(n, m->health.reconnect_by_ms);
    const bool has_lasted = n->now_ms - l->established_ms >= n->config.heartbeat_ms;
    if (has_lasted) region_redial(n, m);
    if (has_lasted || !link_is_tunnel(l)) begin_check(n, m, LINK_CHECK_URGENT);
}

void link_monitor_dial_failed(struct node *n, struct member *m, enum link_failure failure)
{
    struct link_health *h = &m->health;
    struct peer_link *tunnel = region_link(n, m);
    h->has_dial_failed = true;
    h->is_refused = failure == LINK_FAILURE_REJECTED;
    if (tunnel && h->is_refused) link_close(n, tunnel, "the direct link was refused");
    if (tunnel) return;
    h->port_closed_ms = failure == LINK_FAILURE_NO_LISTENER ? n->now_ms : 0;
    if (h->port_closed_ms == 0 && m->has_no_listener) membership_may_run(&n->members, index_of(n, m));
    if (!h->is_refused) begin_check(n, m, h->reconnect_by_ms > 0 ? LINK_CHECK_URGENT : LINK_CHECK_ROUTINE);
}

void link_monitor_carrier_added(struct node *n)
{
    FOR_EACH_LINK (n, l) l->watch.accepted_rtt_us = 0;
    for (uint32_t i = 0; i < n->members.members_count; i++) {
        struct member *m = &n->members.members[i];
        if (m->link != 0 || !m->health.has_dial_failed || m->has_shut_down || m->health.is_refused) continue;
        membership_may_run(&n->members, i);
        begin_check(n, m, LINK_CHECK_ROUTINE);
    }
}

static void step_check(struct node *n, struct member *m)
{
    struct link_check *c = &m->health.check;
    if (!is_running(n, m)) return;
    if (n->now_ms < c->due_ms) {
        relay_wake_by(n, c->due_ms);
    } else if (c->state == LINK_CHECK_PAUSED) {
        begin_round(n, m);
    } else if (c->retry_ms < n->config.heartbeat_ms) {
        c->retry_ms *= 2;
        send_probes(n, m);
    } else {
        c->state = LINK_CHECK_IDLE;
    }
}

void link_monitor_step(struct node *n)
{
    n->wake.relay_ms = UINT64_MAX;
    FOR_EACH_MEMBER (n, m) {
        step_check(n, m);
        if (m->health.reconnect_by_ms > n->now_ms) {
            relay_wake_by(n, m->health.reconnect_by_ms);
        } else if (m->health.reconnect_by_ms > 0) {
            m->health.reconnect_by_ms = 0;
            n->members.version++;
        }
    }
}
