/* SPDX-License-Identifier: Apache-2.0 */
#include "node/gc/outage.h"

#include "base/alloc.h"
#include "base/little_endian.h"
#include "crdt/gc/rules.h"
#include "node/context.h"
#include "node/gc/horizon.h"
#include "node/peers/heartbeat.h"
#include "node/peers/timekeeper.h"

/* Covers the error in the peers' clock readings from heartbeats. */
#define PROGRESS_ROUNDS 3u
#define PROBATION_BASE_MS_MAX (READY_AFTER_MS / 2)
#define CRASH_LOOP_RUN_MS_MAX 300000u /* a member that stays up longer is not in a crash loop */
#define MARKER_TAG "absence"
#define MARKER_TAG_BYTES (sizeof MARKER_TAG - 1)

/* Why a member is in a report. */
enum report_reason { REASON_OVERDUE = 3, REASON_SHUT_DOWN, REASON_REMOVED };

struct outage {
    uint64_t version; /* of this node's report */
    bool is_hurried;
};

/* --- The members record --- */

struct id128 outage_marker(const struct member *m)
{
    struct id128 id = { MARKER_TAG };
    id.bytes[MARKER_TAG_BYTES] = m->absence.is_verified;
    little_endian_store(id.bytes + MARKER_TAG_BYTES + 1, m->absence.contact_ms, sizeof(uint64_t));
    return id;
}

void outage_recover(struct member *m, const struct id128 *id)
{
    if (memcmp(id->bytes, MARKER_TAG, MARKER_TAG_BYTES) != 0) return;
    m->absence =
        (struct absence){ .state = ABSENCE_IN_GRACE,
                          .is_verified = id->bytes[MARKER_TAG_BYTES] == 1,
                          .contact_ms = little_endian_load(id->bytes + MARKER_TAG_BYTES + 1, sizeof(uint64_t)) };
}

void outage_discard(struct node *n)
{
    FOR_EACH_MEMBER (n, m) m->absence = (struct absence){ 0 };
}

/* --- Tracking absences --- */

/* An upper bound for the timestamps of the TTLs set so far. A node beyond CLOCK_ERROR_MS_MAX sets none. */
static uint64_t latest_clock_ms(const struct node *n)
{
    int64_t lead_ms = 0;
    FOR_EACH_LINK (n, l) {
        if (!l->clock.is_known) continue;
        const int64_t ahead_ms = timekeeper_peer_ms(n, l) - (int64_t)n->clock_ms;
        if (ahead_ms > lead_ms && ahead_ms <= CLOCK_ERROR_MS_MAX) lead_ms = ahead_ms;
    }
    return n->clock_ms + (uint64_t)lead_ms + CLOCK_CONTACT_MARGIN_MS;
}

/* The limit undoes the effect of a clock that was far ahead. */
static void note_contact(struct absence *a, uint64_t clock_ms)
{
    if (a->contact_ms < clock_ms) a->contact_ms = clock_ms;
    if (a->contact_ms > clock_ms + CLOCK_ERROR_MS_MAX) a->contact_ms = clock_ms + CLOCK_ERROR_MS_MAX;
}

static void end_absence(struct node *n, struct absence *a)
{
    if (a->state != ABSENCE_NONE) {
        staging_request(n, RECORD_MEMBERS);
        a->ended_append = n->commits.appended + 1;
    }
    n->outage->version += a->state >= ABSENCE_OVERDUE;
    a->state = ABSENCE_NONE;
    a->is_verified = a->is_reported_shut_down = false;
}

/* A node that has joined or restarted since the member's goodbye learns of it from the reports. */
static bool has_shut_down(const struct member *m)
{
    return m->has_shut_down || m->absence.is_reported_shut_down;
}

/* Rule (8). Should the member join again, it has a whole grace period. */
static void track_removed(struct node *n, struct member *m)
{
    struct absence *a = &m->absence;
    const bool may_return = n->members.forget_after_ms > 0 && a->state != ABSENCE_NONE && !has_shut_down(m) &&
                            n->clock_ms < a->contact_ms + n->config.retention_ms;
    if (!may_return) {
        end_absence(n, a);
    } else if (a->state != ABSENCE_REMOVED) {
        a->state = ABSENCE_REMOVED;
        a->is_verified = false;
        n->outage->version++;
        staging_request(n, RECORD_MEMBERS);
    }
    a->overdue_at_ms = a->probation_ms = a->backlog = a->backlog_min = 0;
}

void outage_hold_until(struct member *m, uint64_t append)
{
    m->absence.joined_append = append;
}

bool outage_holds_link(const struct node *n, const struct peer_link *l)
{
    if (l->stage != LINK_ESTABLISHED) return false;
    const struct absence *a = &n->members.members[l->member].absence;
    const bool is_new_link = n->now_ms - l->established_ms < n->members.peer_timeout_ms;
    if (is_new_link && n->commits.synced < a->joined_append) return true;
    return !link_is_present(n, l) || n->commits.synced < a->ended_append;
}

/* What is left of the grace period of an absence that began before this process. */
static uint64_t remaining_grace_ms(const struct node *n, const struct absence *a, uint64_t clock_ms)
{
    const uint64_t elapsed_ms = clock_ms > a->contact_ms ? clock_ms - a->contact_ms : 0;
    return elapsed_ms < n->config.grace_ms ? n->config.grace_ms - elapsed_ms : 0;
}

static void track(struct node *n, struct member *m, uint64_t clock_ms)
{
    struct absence *a = &m->absence;
    if (a->state == ABSENCE_REMOVED) end_absence(n, a); /* it has rejoined at a peer */
    if (a->state == ABSENCE_NONE) note_contact(a, clock_ms);
    REQUIRE(a->state != ABSENCE_NONE || a->contact_ms >= clock_ms); /* rule (2) */
    if (m->link != 0 && m->link != a->probation_link) return;
    if (a->state == ABSENCE_NONE) {
        a->state = ABSENCE_IN_GRACE;
        staging_request(n, RECORD_MEMBERS);
    }
    if (a->overdue_at_ms == 0) a->overdue_at_ms = n->now_ms + remaining_grace_ms(n, a, clock_ms);
    const bool is_finalized = replicas_history(n->replicas, n->own)->finalized > n->incarnation_start;
    if (!a->is_verified && (m->checked || is_finalized || n->has_new_id)) {
        a->is_verified = true;
        staging_request(n, RECORD_MEMBERS);
    }
    if (a->state >= ABSENCE_OVERDUE || n->now_ms < a->overdue_at_ms || !n->ready) return;
    a->state = ABSENCE_OVERDUE;
    n->outage->version++;
}

static void show(struct node *n, struct member *m)
{
    if (m->absence.is_shown == (m->absence.state == ABSENCE_EXCUSED)) return;
    m->absence.is_shown = !m->absence.is_shown;
    n->view_version++;
    if (member_is_active(m)) node_notice(n, m->absence.is_shown ? NOTICE_EXCUSED : NOTICE_AWAITED, m->name, 0, "");
}

static void excuse_overdue(struct node *n)
{
    uint32_t peers = 0;
    bool has_new_peer = false;
    FOR_EACH_LINK (n, l) {
        if (!link_is_present(n, l)) continue;
        peers++;
        has_new_peer |= n->now_ms - l->established_ms < n->members.peer_timeout_ms;
        for (uint32_t k = 0; k < l->outage.overdue_count; k++)
            n->members.members[l->outage.overdue[k]].absence.reports++;
    }
    FOR_EACH_MEMBER (n, m) {
        struct absence *a = &m->absence;
        if (a->state == ABSENCE_OVERDUE || a->state == ABSENCE_EXCUSED)
            a->state = a->reports >= peers ? ABSENCE_EXCUSED : ABSENCE_OVERDUE;
        a->reports = 0;
        if (a->state != ABSENCE_OVERDUE || !has_new_peer) show(n, m);
    }
}

/* --- Progress and probation --- */

/* The shortest probation. It leaves the member time to catch up before its clients stop waiting. */
static uint64_t base_probation_ms(const struct node *n)
{
    return lesser(timeout_ms(n, TIMEOUT_PROBATION), PROBATION_BASE_MS_MAX);
}

/* Sums up the version vectors: all that this node has, and how much of it the peer lacks. */
struct lag {
    uint64_t total, missing;
};

static struct lag lag_of(const struct node *n, const struct peer_link *l)
{
    struct lag lag = { 0 };
    for (uint32_t i = 1; i < replicas_count(n->replicas); i++) {
        const struct digest_entry peer = digest_lookup(&l->digest, i);
        const uint64_t local = replicas_version(n->replicas, i)->durable;
        lag.total += local;
        if (local > peer.durable && digest_entry_matches(&peer)) lag.missing += local - peer.durable;
    }
    return lag;
}

static bool has_caught_up(const struct node *n, const struct peer_link *l)
{
    const struct lag lag = lag_of(n, l);
    return n->members.members[l->member].checked && lag.total - lag.missing >= l->outage.awaited_total &&
           resync_peer_is_current(n, l);
}

/* Rule (5): sets the probation that the member gets if it crashes now. */
static void evaluate_run(const struct node *n, const struct peer_link *l, struct absence *a)
{
    const uint64_t base_ms = base_probation_ms(n), run_ms = l->heard_ms - l->established_ms;
    const bool has_collected = l->outage.caught_up_ms > 0 && l->heard_ms >= l->outage.caught_up_ms + base_ms / 2;
    if (run_ms < base_ms) {
        a->probation_ms = base_ms;
    } else if (has_collected || run_ms > CRASH_LOOP_RUN_MS_MAX) {
        a->probation_ms = a->backlog = a->backlog_min = 0;
    } else {
        a->backlog = 1 + lag_of(n, l).missing;
        a->probation_ms = a->backlog_min == 0 || a->backlog < a->backlog_min ? 0 : 2 * run_ms;
    }
}

static void admit(struct node *n, struct peer_link *l)
{
    struct absence *a = &n->members.members[l->member].absence;
    REQUIRE(l->stage == LINK_ESTABLISHED);
    if (a->run_incarnation_id != l->incarnation_id && (a->backlog_min == 0 || a->backlog < a->backlog_min))
        a->backlog_min = a->backlog;
    a->run_incarnation_id = l->incarnation_id;
    a->probation_link = 0;
    l->outage.is_stalled = false;
    l->outage.awaited_total = lag_of(n, l).total;
    evaluate_run(n, l, a);
    const bool was_absent = a->state != ABSENCE_NONE;
    end_absence(n, a);
    REQUIRE(!was_absent || outage_holds_link(n, l)); /* rule (3) */
}

void outage_link_up(struct node *n, struct peer_link *l)
{
    struct member *m = &n->members.members[l->member];
    struct absence *a = &m->absence;
    if (n->config.grace_ms == 0) return;
    if (a->overdue_at_ms == 0) a->overdue_at_ms = n->now_ms + n->config.grace_ms; /* it may replace a silent link */
    const bool has_crashed_early = a->probation_ms > 0 && a->run_incarnation_id != l->incarnation_id;
    n->wake.tick_ms = n->now_ms;
    if (!has_crashed_early || n->now_ms < a->overdue_at_ms || !n->config.gc_enabled) {
        admit(n, l);
        return;
    }
    a->probation_link = l->id;
    REQUIRE(!link_is_present(n, l)); /* rule (5) */
    node_notice(n, NOTICE_PROBATION, m->name, a->probation_ms, "");
}

static uint64_t probation_length_ms(const struct node *n, const struct member *m)
{
    /* It serves no purpose unless the member is excused, but the peers' reports may take a moment. */
    if (m->absence.state != ABSENCE_EXCUSED) return base_probation_ms(n) / 4;
    return m->status_link != 0 && m->status.is_ready ? base_probation_ms(n) : m->absence.probation_ms;
}

static bool is_probation_over(const struct node *n, const struct peer_link *l)
{
    if (l->outage.is_stalled) return l->progress.state != PROGRESS_STALLED;
    const struct member *m = &n->members.members[l->member];
    const uint64_t length_ms = probation_length_ms(n, m);
    REQUIRE(length_ms <= PROBATION_BASE_MS_MAX || m->status_link == 0 || !m->status.is_ready); /* rule (6) */
    return l->heard_ms >= l->established_ms + length_ms || barrier_is_awaited(&l->barrier);
}

static void continue_probation(struct node *n, struct peer_link *l)
{
    if (!is_probation_over(n, l)) {
        if (node_may_answer(l)) heartbeat_send(n, l); /* its clients wait only while it hears this node */
        return;
    }
    admit(n, l);
    sync_send_options(n, l);
    if (l->is_greeted && l->options & OPTION_GC) horizons_send(n, l); /* they have risen since the greeting */
}

bool outage_is_on_probation(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (l->options & OPTION_PROBATION) return true;
    }
    return false;
}

static void track_progress(struct node *n, struct peer_link *l)
{
    struct member *m = &n->members.members[l->member];
    struct outage_link *link = &l->outage;
    if (link->caught_up_ms == 0 && has_caught_up(n, l)) link->caught_up_ms = n->now_ms;
    evaluate_run(n, l, &m->absence);
    const uint64_t new_since_ms = link->caught_up_ms > 0 ? link->caught_up_ms : l->established_ms;
    n->outage->is_hurried |= n->now_ms < new_since_ms + base_probation_ms(n);
    const uint64_t round_ms = greater(n->config.heartbeat_ms, STABLE_MARK_MS);
    if (link->caught_up_ms > 0 && l->heard_ms >= link->caught_up_ms + PROGRESS_ROUNDS * round_ms)
        m->absence.overdue_at_ms = 0;
}

/* Rule (7). The grace period has passed already. */
static void suspend(struct node *n, struct peer_link *l)
{
    struct member *m = &n->members.members[l->member];
    m->absence.probation_link = l->id;
    m->absence.overdue_at_ms = n->now_ms;
    l->outage.is_stalled = true;
    l->outage.caught_up_ms = 0;
    resync_forget_peer(l);
    n->wake.pump_ms = 0; /* which ends the link's transfers */
    sync_send_options(n, l);
    node_notice(n, NOTICE_STALLED, m->name, 0, "");
}

static void step_link(struct node *n, struct peer_link *l)
{
    if (n->config.gc_enabled) progress_step(n, l, outage_holds_link(n, l));
    if (!link_is_present(n, l))
        continue_probation(n, l);
    else if (l->progress.state == PROGRESS_STALLED)
        suspend(n, l);
    else
        track_progress(n, l);
}

void outage_step(struct node *n)
{
    if (n->config.grace_ms == 0) return;
    const uint64_t clock_ms = latest_clock_ms(n);
    for (uint32_t i = 0; i < n->members.members_count && !n->stopping; i++) {
        struct member *m = &n->members.members[i];
        if (member_is_active(m))
            track(n, m, clock_ms);
        else
            track_removed(n, m);
    }
    n->outage->is_hurried = false;
    FOR_EACH_PEER (n, l) step_link(n, l);
    excuse_overdue(n);
}

bool outage_is_hurried(const struct node *n)
{
    return n->outage->is_hurried;
}

/* 0 if no member is in that state. */
static uint64_t latest_contact_ms(const struct node *n, enum absence_state state)
{
    uint64_t latest_ms = 0;
    FOR_EACH_MEMBER (n, m) {
        if (m->absence.state == state) latest_ms = greater(latest_ms, m->absence.contact_ms);
    }
    return latest_ms;
}

/* How much earlier than its contact time a removed member's absence may have begun. A node that joins or starts before
 * the removal counts the member as just contacted, and a start also restarts that node's timer. */
static uint64_t contact_error_ms(const struct node *n)
{
    return 2 * n->members.forget_after_ms + CLOCK_ERROR_MS_MAX;
}

struct watermarks outage_watermarks(const struct node *n)
{
    const uint64_t excused_ms = latest_contact_ms(n, ABSENCE_EXCUSED);
    const uint64_t removed_ms = latest_contact_ms(n, ABSENCE_REMOVED);
    struct watermarks marks = { .contact_ms = greater(excused_ms, removed_ms), .grace_ms = n->config.grace_ms };
    if (excused_ms == 0 && removed_ms > 0)
        marks.kept_from_ms = removed_ms - lesser(contact_error_ms(n), removed_ms - 1);
    return marks;
}

/* --- Reports --- */

static enum report_reason reason_of(const struct member *m)
{
    if (m->absence.state == ABSENCE_REMOVED) return REASON_REMOVED;
    return has_shut_down(m) ? REASON_SHUT_DOWN : REASON_OVERDUE;
}

void outage_send(struct node *n, struct peer_link *l)
{
    if (l->outage.version_sent == n->outage->version || l->stage != LINK_ESTABLISHED) return;
    if (!node_may_answer(l)) return;
    struct buffer body = { 0 };
    FOR_EACH_MEMBER (n, m) {
        if (m->absence.state < ABSENCE_OVERDUE) continue;
        buffer_string(&body, bytes_of_text(m->name));
        buffer_u64(&body, m->absence.contact_ms);
        buffer_u8(&body, (uint8_t)reason_of(m));
    }
    node_send_body(n, l, FRAME_OVERDUE, &body);
    l->outage.version_sent = n->outage->version;
}

static void merge_report(struct node *n, struct member *m, uint64_t contact_ms)
{
    struct absence *a = &m->absence;
    if (contact_ms <= a->contact_ms) return;
    a->contact_ms = contact_ms;
    if (a->state != ABSENCE_NONE) staging_request(n, RECORD_MEMBERS);
    n->outage->version += a->state >= ABSENCE_OVERDUE;
}

/* Rule (8). If the member was removed before this node joined, the next step decides whether to keep the absence. */
static void merge_reason(const struct node *n, struct member *m, uint8_t reason)
{
    struct absence *a = &m->absence;
    if (reason == REASON_SHUT_DOWN && a->state != ABSENCE_NONE) a->is_reported_shut_down = true;
    if (reason == REASON_REMOVED && a->state == ABSENCE_NONE && !member_is_active(m) && n->config.grace_ms > 0)
        a->state = ABSENCE_IN_GRACE;
}

void outage_receive(struct node *n, struct peer_link *l, struct bytes body)
{
    struct outage_link *report = &l->outage;
    uint32_t *overdue = mem_resize(report->overdue, n->members.members_count * sizeof *overdue);
    if (!overdue) {
        n->failed = true;
        return;
    }
    report->overdue = overdue;
    report->overdue_count = 0;
    struct reader r = reader_of(body);
    for (uint32_t items = 1; reader_left(&r) > 0; items++) {
        const uint32_t member = membership_find(&n->members, reader_string(&r, ADDRESS_BYTES_MAX));
        const uint64_t contact_ms = reader_u64(&r);
        const uint8_t reason = reader_u8(&r);
        if (r.failed || items > MEMBERS_MAX || report->overdue_count == n->members.members_count) {
            link_broken(n, l, "malformed list of overdue members");
            return;
        }
        if (member == MEMBER_NONE) continue;
        overdue[report->overdue_count++] = member;
        merge_report(n, &n->members.members[member], contact_ms);
        merge_reason(n, &n->members.members[member], reason);
    }
}

static const char *check(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        const struct member *m = &n->members.members[l->member];
        if (m->link != l->id || !link_is_present(n, l)) continue;
        if (m->absence.state != ABSENCE_NONE) return "outage.h (1): a member that gets entries is not absent";
        if (m->absence.is_verified) return "outage.h (4): a member that returns is no longer verified";
        if (l->outage.is_stalled) return "outage.h (7): the link of a stalled member is on probation";
    }
    return NULL;
}

const struct node_part outage_part = { .size = sizeof(struct outage), .check = check };
