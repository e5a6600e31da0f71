/* SPDX-License-Identifier: Apache-2.0 */
#include "node/strict/announcer.h"

#include "node/context.h"
#include "node/peers/bootstrap.h"
#include "node/peers/initial_sync.h"
#include "node/replication/catch_up.h"
#include "node/replication/pull.h"
#include "node/strict/electorate.h"
#include "node/strict/founding.h"

struct announcer {
    struct voter_report own;
    uint64_t electorate_version; /* that `own` describes */
    uint64_t own_version, peers_version;
    bool has_caught_up, was_voter; /* rule (2) */
    bool retires;
    uint64_t orphan_ms; /* when a report with REPORT_ORPHAN was last replaced */
};

static bool has_caught_up(struct node *n)
{
    if (!n->ready || !bootstrap_knows_cluster(n) || initial_sync_state(n) == SYNC_CONNECTING) return false;
    FOR_EACH_PEER (n, l) {
        if (!l->digest.received_full && !n->members.members[l->member].coordination.is_foreign) return false;
    }
    return catch_up_state(n) == CATCH_UP_DONE && !pull_is_behind(n) && !resync_is_pending(n);
}

static void note_configuration(struct node *n)
{
    struct announcer *a = n->announcer;
    const struct configuration *c = electorate_configuration(n, 0);
    const struct seat own = electorate_own_seat(n);
    const bool is_voter = configuration_find(c, own.name_hash) != SEAT_NONE;
    if (a->was_voter && !is_voter) a->has_caught_up = false;
    a->was_voter = is_voter;
    a->own.token = own.token;
    a->own.region = c->region;
    a->own.configuration_id = configuration_id(c);
    a->electorate_version = electorate_version(n);
    a->own_version++;
}

static bool awaits_members_of_backup(const struct node *n)
{
    if (!electorate_is_restored(n)) return false;
    FOR_EACH_MEMBER (n, m) {
        if (member_is_active(m) && m->added_ms == 0 && !m->ever_heard) return true;
    }
    return false;
}

static void review(struct node *n)
{
    struct announcer *a = n->announcer;
    if (a->own_version == 0 || a->electorate_version != electorate_version(n)) note_configuration(n);
    a->has_caught_up = a->has_caught_up || has_caught_up(n);
    const uint32_t flags = (a->has_caught_up && !n->journal_full && !n->stopping ? REPORT_FIT : 0) |
                           (a->retires || n->leave != LEAVE_NONE ? REPORT_RETIRING : 0) |
                           (!electorate_voters(n) && founding_may_take_part(n) ? REPORT_FOUNDING : 0) |
                           (n->journal_full ? REPORT_DISK_FULL : 0) | (electorate_is_durable(n) ? REPORT_DURABLE : 0) |
                           (acceptor_is_used(n) ? REPORT_USED : 0) | (acceptor_has_orphan(n) ? REPORT_ORPHAN : 0) |
                           (awaits_members_of_backup(n) ? REPORT_RESTORED : 0);
    if (a->own.flags & REPORT_ORPHAN) a->orphan_ms = n->now_ms;
    a->own_version += flags != a->own.flags;
    a->own.flags = flags;
}

static void announce(struct node *n, struct peer_link *l)
{
    const struct announcer *a = n->announcer;
    const struct configuration *c;
    const struct member *m = &n->members.members[l->member];
    struct buffer body = { 0 };
    buffer_u8(&body, VOTE_ANNOUNCE);
    buffer_u32(&body, a->own.flags | (m->coordination.local_epoch == m->epoch + 1 ? REPORT_SAME_REGION : 0));
    buffer_u64(&body, a->own.token);
    for (uint32_t i = 0; (c = electorate_configuration(n, i)) != NULL; i++) configuration_write(c, &body);
    node_send_body(n, l, FRAME_VOTE, &body);
    l->votes.announced_version = a->own_version;
}

void announcer_step(struct node *n, bool timed)
{
    const uint64_t version = n->announcer->own_version;
    review(n);
    if (!timed && !n->wake.readiness && version == n->announcer->own_version) return; /* a peer's options set that */
    FOR_EACH_PEER (n, l) {
        if (l->options & OPTION_STRICT && l->votes.announced_version != n->announcer->own_version) announce(n, l);
    }
}

void announcer_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reader r = reader_of(bytes_after(body, 1));
    struct voter_report report;
    struct configuration c = { 0 };
    report.flags = reader_u32(&r);
    report.token = reader_u64(&r);
    bool is_valid = configuration_read(&r, &c) && report.token != 0;
    report.region = c.region;
    report.configuration_id = configuration_id(&c);
    while (is_valid) {
        electorate_learn(n, &c);
        if (reader_left(&r) == 0) break;
        is_valid = configuration_read(&r, &c);
    }
    if (!is_valid) {
        link_broken(n, l, "malformed announcement of voters");
        return;
    }
    if (l->votes.report.flags & REPORT_ORPHAN) n->announcer->orphan_ms = n->now_ms;
    l->votes.report = report;
    n->announcer->peers_version++;
    n->view_version++;
    electorate_step(n, false); /* the region may have been renamed */
    if (report.flags & REPORT_USED) electorate_note_peer_use(n, &report);
    region_review(n, l, electorate_configuration(n, 0)->region);
}

const struct voter_report *announcer_own_report(const struct node *n)
{
    return &n->announcer->own;
}

uint64_t announcer_version(const struct node *n)
{
    return n->announcer->own_version + n->announcer->peers_version;
}

bool announcer_has_seen_orphan(const struct node *n, uint64_t since_ms)
{
    FOR_EACH_PEER (n, l) {
        if (l->votes.report.flags & REPORT_ORPHAN) return true;
    }
    return acceptor_has_orphan(n) || (n->announcer->orphan_ms > 0 && n->announcer->orphan_ms >= since_ms);
}

void announcer_retire(struct node *n)
{
    n->announcer->retires = true;
}

const struct node_part announcer_part = { .size = sizeof(struct announcer) };
