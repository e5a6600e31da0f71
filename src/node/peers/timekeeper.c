/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/timekeeper.h"

#include "cluster/quorum.h"
#include "keyspace/change.h"
#include "keyspace/replica.h"
#include "node/context.h"

#include <stdlib.h>

#define SLOW_REPORTS_MAX 10u /* rule (6): after so many, the link is slow, and no better report will come */

struct timekeeper {
    int64_t wall_lead_ms, steady_lead_ms, lead_ms; /* of the wall clock, the steady clock and the time */
    int64_t previous_lead_ms;                      /* of the time, when it last differed from the wall clock */
    uint64_t followed_ms;   /* when the steady clock last followed the wall clock, or that jumped far */
    int64_t stored_lead_ms; /* rule (2) */
    int64_t precision_ms;
    uint64_t started_ms, provisional_until_ms, steady_since_ms, paused_ms;
    bool has_started, has_stored, is_outvoted, has_new_options;
    bool is_catching_up; /* as of the latest step */
    bool is_provisional; /* rule (2) */
    bool is_confirmed;   /* a majority has had this time */
    bool is_witness;     /* a majority has had the time of the steady clock, which has not jumped since */
    struct view_clock status;
    struct buffer leads; /* room for sorting */
};

static bool agree(int64_t lead_ms, int64_t other_ms)
{
    return llabs(lead_ms - other_ms) <= CLOCK_TOLERANCE_MS;
}

static int64_t clamp(int64_t value, int64_t min, int64_t max)
{
    return value < min ? min : value > max ? max : value;
}

/* Rule (7). A single node has nothing to compare its clock with, and follows every step that is not a jump. */
static int64_t precision_ms(const struct node *n)
{
    return membership_has_members(&n->members) ? n->timekeeper->precision_ms : CLOCK_TOLERANCE_MS;
}

/* After a small step back from a confirmed time, the keyspace's time stands still, so that no expired key returns. */
static void set_lead(struct node *n, int64_t lead_ms)
{
    struct timekeeper *t = n->timekeeper;
    keyspace_correct_clock(n->keyspace, lead_ms * 1000, lead_ms == t->wall_lead_ms ? precision_ms(n) * 1000 : 0);
    if (t->lead_ms - lead_ms > (t->is_confirmed ? CLOCK_SPREAD_MS : precision_ms(n))) {
        keyspace_set_clock(n->keyspace, (n->now_ms + (uint64_t)lead_ms) * 1000);
        keyspace_rewind_expiry(n->keyspace);
    }
    keyspace_tick_clock(n->keyspace, (n->now_ms + (uint64_t)t->wall_lead_ms) * 1000, n->now_ms * 1000);
    if (!agree(lead_ms, t->lead_ms)) {
        t->is_confirmed = false;
        t->steady_since_ms = n->now_ms;
    }
    t->lead_ms = lead_ms;
    n->clock_ms = lesser(n->clock_ms, keyspace_clock_ms(n->keyspace));
}

static void start(struct node *n, int64_t wall_lead_ms)
{
    struct timekeeper *t = n->timekeeper;
    t->steady_lead_ms = t->previous_lead_ms = t->lead_ms = wall_lead_ms;
    t->has_stored = keyspace_recovered_ms(n->keyspace) > 0;
    t->stored_lead_ms = t->has_stored ? (int64_t)(keyspace_recovered_ms(n->keyspace) - n->now_ms) : wall_lead_ms;
    t->started_ms = t->steady_since_ms = n->now_ms;
    t->provisional_until_ms = n->now_ms + CLOCK_STARTUP_MS;
    t->has_started = t->is_provisional = true;
}

void timekeeper_advance(struct node *n, uint64_t wall_ms)
{
    struct timekeeper *t = n->timekeeper;
    const int64_t lead_ms = (int64_t)(wall_ms - n->now_ms);
    if (!t->has_started) start(n, lead_ms);
    const bool is_step = llabs(lead_ms - t->wall_lead_ms) > precision_ms(n);
    const bool keeps_own_clock = t->lead_ms == t->steady_lead_ms && llabs(lead_ms - t->lead_ms) <= precision_ms(n);
    if (is_step) n->wake.tick_ms = 0; /* evaluate it now */
    if (llabs(lead_ms - t->wall_lead_ms) > CLOCK_ERROR_MS_MAX) t->followed_ms = n->now_ms;
    t->wall_lead_ms = lead_ms;
    if (agree(lead_ms, t->steady_lead_ms)) {
        t->steady_lead_ms = lead_ms;
        t->followed_ms = n->now_ms;
    }
    set_lead(n, keeps_own_clock ? t->steady_lead_ms : t->lead_ms);
    n->clock_ms = keyspace_clock_ms(n->keyspace);
}

/* --- Choosing the time --- */

/* Rule (2). An empty node has no evidence against any time, and nothing to lose. */
static bool is_plausible(const struct timekeeper *t, int64_t lead_ms, int64_t margin_ms)
{
    const int64_t past_ms = lead_ms - t->stored_lead_ms;
    return !t->has_stored || (past_ms >= -margin_ms && past_ms <= CLOCK_DOWNTIME_MS_MAX);
}

uint64_t timekeeper_options(const struct node *n)
{
    return n->timekeeper->is_provisional && keyspace_recovered_ms(n->keyspace) > 0 ? OPTION_CLOCK_PROVISIONAL : 0;
}

/* Rule (2). A node that has started empty has nothing to protect once it has members. */
static void review_provisional(struct node *n)
{
    struct timekeeper *t = n->timekeeper;
    const bool was_announced = timekeeper_options(n) != 0;
    bool ends = n->now_ms >= t->provisional_until_ms || (!was_announced && membership_has_members(&n->members));
    FOR_EACH_PEER (n, l) ends |= l->clock.is_established && agree(l->clock.steady_lead_ms, t->steady_lead_ms);
    t->is_provisional = !ends;
    t->has_new_options = ends && was_announced;
}

bool timekeeper_take_new_options(struct node *n)
{
    const bool has_new = n->timekeeper->has_new_options;
    n->timekeeper->has_new_options = false;
    return has_new;
}

/* A peer that has started during a jump of all clocks has the same wrong clock, but no majority has confirmed that. */
static bool has_peer_as_witness(const struct node *n)
{
    const struct timekeeper *t = n->timekeeper;
    FOR_EACH_PEER (n, l) {
        if (l->clock.is_witness && agree(l->clock.steady_lead_ms, t->wall_lead_ms)) return true;
        if (!t->is_confirmed && l->clock.is_known && agree(l->clock.lead_ms, t->wall_lead_ms)) return true;
    }
    return false;
}

/* Rule (2): whether a plausible jump applies at once. */
static bool trusts_stored_time(const struct node *n)
{
    const struct timekeeper *t = n->timekeeper;
    const bool is_starting = t->is_provisional && n->now_ms - t->started_ms < CLOCK_STARTUP_MS;
    const bool is_suspect = !is_plausible(t, t->steady_lead_ms, CLOCK_ERROR_MS_MAX) ||
                            t->steady_lead_ms - t->wall_lead_ms > CLOCK_ERROR_MS_MAX;
    if (is_starting && (is_suspect || !membership_has_members(&n->members))) return true;
    return t->status.source == TIME_DISPUTED && !is_plausible(t, t->lead_ms, CLOCK_ERROR_MS_MAX);
}

/* Rule (1). The time that a jump leaves stays a witness, unless that was wrong for certain. */
static void review_jump(struct node *n)
{
    struct timekeeper *t = n->timekeeper;
    if (agree(t->wall_lead_ms, t->previous_lead_ms) || has_peer_as_witness(n))
        t->previous_lead_ms = t->wall_lead_ms;
    else if (trusts_stored_time(n) && is_plausible(t, t->wall_lead_ms, CLOCK_SPREAD_MS))
        t->provisional_until_ms = n->now_ms + CLOCK_JUMP_HOLD_MS;
    else if (n->now_ms - t->followed_ms >= CLOCK_JUMP_HOLD_MS)
        t->previous_lead_ms = t->steady_lead_ms;
    else
        return;
    t->steady_lead_ms = t->wall_lead_ms;
    t->is_witness = false;
}

/* Rule (3): whether some node has an established clock that is a witness, and goes by it. */
static bool has_established_witness(const struct node *n)
{
    const struct timekeeper *t = n->timekeeper;
    FOR_EACH_PEER (n, l) {
        const struct peer_clock *c = &l->clock;
        if (c->is_established && c->is_witness && agree(c->steady_lead_ms, c->lead_ms)) return true;
    }
    return !t->is_provisional && t->is_witness && !t->is_outvoted;
}

static int compare_leads(const void *a, const void *b)
{
    return (*(const int64_t *)a > *(const int64_t *)b) - (*(const int64_t *)a < *(const int64_t *)b);
}

struct range {
    int64_t min_ms, max_ms;
};

struct median {
    int64_t lead_ms, rival_lead_ms; /* they differ only if the time is disputed */
    struct range bounds;            /* rule (7): no report contradicts a time in here */
};

static struct median fixed_median(int64_t lead_ms)
{
    return (struct median){ lead_ms, lead_ms, { lead_ms, lead_ms } };
}

/* Rule (4), for a node without its peers' clocks. */
static bool doubts_own_clock(const struct node *n)
{
    const struct timekeeper *t = n->timekeeper;
    return !t->is_confirmed && n->now_ms - t->started_ms < CLOCK_JUMP_HOLD_MS &&
           !is_plausible(t, t->steady_lead_ms, CLOCK_ERROR_MS_MAX);
}

/* Rules (4) and (5), for a node that has members but none of their clocks. */
static struct median keep_time(const struct node *n, bool has_jumped)
{
    const struct timekeeper *t = n->timekeeper;
    if (t->is_outvoted) return fixed_median(t->lead_ms);
    const int64_t kept_ms = has_jumped ? t->steady_lead_ms : t->lead_ms;
    return (struct median){ t->steady_lead_ms,
                            doubts_own_clock(n) ? t->stored_lead_ms : t->steady_lead_ms,
                            { kept_ms, kept_ms } };
}

enum reading { READING_MIN, READING_ESTIMATE, READING_MAX };

static int64_t read_steady_clock(const struct peer_clock *c, enum reading reading)
{
    if (reading == READING_ESTIMATE) return c->steady_lead_ms;
    return c->steady_lead_ms_min + (reading == READING_MAX ? c->uncertainty_ms : 0);
}

/* Rule (2). A peer says that its clock is established only a round trip after it has met this node. */
static bool is_established(const struct timekeeper *t, const struct peer_clock *c)
{
    return c->is_established || (c->is_known && !t->is_provisional && agree(c->steady_lead_ms, t->lead_ms));
}

/* Rule (3): the lower and the upper median of the steady clocks that count. */
static struct range find_medians(struct node *n, enum reading reading)
{
    struct timekeeper *t = n->timekeeper;
    const bool all_vote = !has_established_witness(n);
    buffer_clear(&t->leads);
    if (all_vote || !t->is_provisional) buffer_bytes(&t->leads, bytes_of(&t->steady_lead_ms, sizeof(int64_t)));
    FOR_EACH_PEER (n, l) {
        const int64_t lead_ms = read_steady_clock(&l->clock, reading);
        if (all_vote ? l->clock.is_known : is_established(t, &l->clock))
            buffer_bytes(&t->leads, bytes_of(&lead_ms, sizeof lead_ms));
    }
    node_fail(n, buffer_end(&t->leads));
    if (n->failed) return (struct range){ t->lead_ms, t->lead_ms };
    int64_t *leads = (int64_t *)(void *)t->leads.ptr;
    const size_t count = t->leads.len / sizeof *leads;
    REQUIRE(count > 0);
    qsort(leads, count, sizeof *leads, compare_leads);
    return (struct range){ leads[(count - 1) / 2], leads[count / 2] };
}

/* Rules (3) to (5). has_jumped: the steady clock has just followed a jump. */
static struct median find_median(struct node *n, bool has_jumped)
{
    const struct timekeeper *t = n->timekeeper;
    int64_t latest_ms = t->lead_ms;
    bool is_confirmed = t->is_confirmed, has_peers = false;
    FOR_EACH_PEER (n, l) {
        const struct peer_clock *c = &l->clock;
        has_peers |= c->is_known;
        if (c->is_confirmed && (!is_confirmed || c->lead_ms_min > latest_ms)) latest_ms = c->lead_ms_min;
        is_confirmed |= c->is_confirmed;
    }
    if (!has_peers && membership_has_members(&n->members)) return keep_time(n, has_jumped);
    const struct range medians = find_medians(n, READING_ESTIMATE);
    const struct range least = find_medians(n, READING_MIN), most = find_medians(n, READING_MAX);
    const int64_t low_ms = medians.min_ms, high_ms = medians.max_ms;
    const bool takes_low = latest_ms - low_ms < high_ms - latest_ms;
    const int64_t nearer_ms = takes_low ? low_ms : high_ms, further_ms = takes_low ? high_ms : low_ms;
    if (agree(low_ms, high_ms)) return (struct median){ nearer_ms, nearer_ms, { least.min_ms, most.max_ms } };
    const struct range bounds = { takes_low ? least.min_ms : least.max_ms, takes_low ? most.min_ms : most.max_ms };
    return (struct median){ nearer_ms, is_confirmed ? nearer_ms : further_ms, bounds };
}

/* Rule (8): the time that the node would like to have. It ignores the times that the median outvotes. */
static int64_t find_preferred_lead(const struct node *n, int64_t median_ms)
{
    const struct timekeeper *t = n->timekeeper;
    int64_t reached_ms = INT64_MIN;                               /* by some peer with a confirmed time */
    int64_t confirmed_ms_max = INT64_MAX, any_ms_max = INT64_MAX; /* some peer has not passed it */
    FOR_EACH_PEER (n, l) {
        const struct peer_clock *c = &l->clock;
        if (!c->is_known || !agree(c->lead_ms, median_ms)) continue;
        const int64_t lead_ms_max = c->lead_ms_min + c->uncertainty_ms;
        if (lead_ms_max < any_ms_max) any_ms_max = lead_ms_max;
        if (c->is_confirmed && lead_ms_max < confirmed_ms_max) confirmed_ms_max = lead_ms_max;
        if (c->is_confirmed && c->lead_ms_min > reached_ms) reached_ms = c->lead_ms_min;
    }
    const int64_t own_ms = agree(t->lead_ms, median_ms) ? t->lead_ms : t->steady_lead_ms;
    const bool has_confirmed_peer = reached_ms != INT64_MIN;
    const bool is_ahead = own_ms - precision_ms(n) > (has_confirmed_peer ? confirmed_ms_max : any_ms_max);
    if (!t->is_confirmed && is_ahead) return has_confirmed_peer ? reached_ms : any_ms_max;
    return own_ms > reached_ms ? own_ms : reached_ms;
}

/* Rules (7) and (8). */
static int64_t choose_lead(const struct node *n, const struct median *median)
{
    const struct timekeeper *t = n->timekeeper;
    const int64_t preferred_ms = find_preferred_lead(n, median->lead_ms);
    const int64_t lead_ms = clamp(clamp(preferred_ms, median->bounds.min_ms, median->bounds.max_ms),
                                  median->lead_ms - CLOCK_TOLERANCE_MS, median->lead_ms + CLOCK_TOLERANCE_MS);
    const int64_t margin_ms = precision_ms(n) / (t->lead_ms == t->steady_lead_ms ? 1 : 2); /* against flapping */
    return !t->is_outvoted && llabs(lead_ms - t->steady_lead_ms) <= margin_ms ? t->steady_lead_ms : lead_ms;
}

/* A single node confirms its own time only if it has data and trusts its clock, since it may soon join a cluster. */
static bool has_majority(const struct node *n)
{
    uint32_t agreeing = 0;
    FOR_EACH_PEER (n, l) agreeing += l->clock.is_measured && agree(l->clock.lead_ms, n->timekeeper->lead_ms);
    if (agreeing == 0)
        return membership_is_alone(&n->members) && keyspace_count(n->keyspace) > 0 && !doubts_own_clock(n);
    return quorum_is_majority(&n->members, agreeing);
}

const char *view_clock_effect(struct view_clock clock)
{
    if (clock.source == TIME_ELAPSED)
        return "where it was, so the node goes by elapsed time unless most clocks keep the jump for 5 minutes";
    if (clock.source != TIME_DISPUTED) return "its peers, so the node uses their time";
    return clock.is_off ? "its peers, and no majority knows the time, so the node refuses to set TTLs"
                        : "its peers, and no majority knows the time, so TTLs and holds can end early or late";
}

static void show_status(struct node *n, enum time_source source, int64_t ahead_ms)
{
    const struct view_clock before = n->timekeeper->status,
                            status = { source, llabs(ahead_ms) > CLOCK_ERROR_MS_MAX, ahead_ms };
    n->timekeeper->status = status;
    if (source == before.source && status.is_off == before.is_off) return;
    char detail[128];
    text_copy(detail, sizeof detail, ahead_ms < 0 ? "behind " : "ahead of ");
    text_copy(detail + strlen(detail), sizeof detail - strlen(detail), view_clock_effect(status));
    const enum notice_kind warning = status.is_off ? NOTICE_CLOCK_OFF : NOTICE_CLOCK_SKEWED,
                           recovery = before.is_off ? NOTICE_CLOCK_RIGHT : NOTICE_CLOCK_ALIGNED;
    node_notice(n, source == TIME_WALL ? recovery : warning, n->name, (uint64_t)(llabs(ahead_ms) + 500) / 1000, detail);
    n->view_version++;
}

static void choose_time(struct node *n)
{
    struct timekeeper *t = n->timekeeper;
    if (!t->has_stored) t->stored_lead_ms = t->lead_ms;
    t->has_stored = t->has_stored || keyspace_count(n->keyspace) > 0;
    const int64_t steady_lead_ms = t->steady_lead_ms;
    if (t->steady_lead_ms != t->wall_lead_ms) review_jump(n);
    if (t->is_provisional) review_provisional(n);
    const struct median median = find_median(n, t->steady_lead_ms != steady_lead_ms);
    const int64_t tolerance_ms = t->is_outvoted ? CLOCK_TOLERANCE_MS / 2 : CLOCK_TOLERANCE_MS; /* against flapping */
    t->is_outvoted = llabs(t->steady_lead_ms - median.lead_ms) > tolerance_ms;
    if (t->is_outvoted) t->previous_lead_ms = median.lead_ms;
    set_lead(n, choose_lead(n, &median));
    REQUIRE(agree(t->lead_ms, median.lead_ms));
    t->is_confirmed = t->is_confirmed || has_majority(n);
    t->is_witness |= t->is_confirmed && !t->is_outvoted;
    if (median.rival_lead_ms != median.lead_ms)
        show_status(n, TIME_DISPUTED, median.lead_ms - median.rival_lead_ms);
    else if (t->is_outvoted || t->steady_lead_ms != t->wall_lead_ms)
        show_status(n, t->is_outvoted ? TIME_PEERS : TIME_ELAPSED, t->wall_lead_ms - t->lead_ms);
    else
        show_status(n, TIME_WALL, t->wall_lead_ms - median.lead_ms);
}

/* A running peer reports at once, so one whose first dial has failed is not awaited. */
static bool awaits_first_report(struct node *n, bool is_catching_up)
{
    bool is_imminent = false;
    const bool has_waited = n->now_ms - n->started_ms >= n->config.heartbeat_ms;
    if (n->ready || (has_waited && !is_catching_up)) return false;
    FOR_EACH_LINK (n, l) {
        const struct contact *contact = l->dialled ? membership_contact_of(&n->members, l->id) : NULL;
        if (l->clock.is_measured) return false;
        is_imminent |= l->stage == LINK_ESTABLISHED || (contact && contact->backoff.failures == 0);
    }
    return is_imminent;
}

/* Rule (6): the reports so far show that the node's clock is wrong, but are too slow to show the right time. */
static bool awaits_measurement(const struct node *n)
{
    const struct timekeeper *t = n->timekeeper;
    if (t->is_confirmed || t->lead_ms == t->steady_lead_ms) return false;
    bool has_reports = false;
    FOR_EACH_PEER (n, l) {
        if (l->clock.is_measured) return false;
        has_reports |= l->clock.is_known;
    }
    return has_reports;
}

void timekeeper_step(struct node *n, bool timed, bool is_catching_up)
{
    const struct view_clock *status = &n->timekeeper->status;
    n->timekeeper->is_catching_up = is_catching_up;
    if (timed) choose_time(n);
    const bool refuses = (status->source == TIME_DISPUTED && status->is_off) || /* rule (4) */
                         awaits_first_report(n, is_catching_up) || awaits_measurement(n);
    if (refuses == keyspace_ttls_refused(n->keyspace)) return;
    keyspace_refuse_ttls(n->keyspace, refuses);
    n->view_version++;
}

/* --- The peers --- */

struct clock_report timekeeper_report(const struct node *n)
{
    const struct timekeeper *t = n->timekeeper;
    return (struct clock_report){ n->now_ms + (uint64_t)t->steady_lead_ms, keyspace_clock_ms(n->keyspace),
                                  t->is_confirmed, t->is_confirmed && t->is_witness };
}

/* Rule (6). Both clocks are read in whole milliseconds, and so is the age, which widens the bounds. */
static struct peer_clock read_report(const struct node *n, const struct peer_link *l, const struct clock_report *report,
                                     uint64_t age_ms)
{
    const struct peer_clock *before = &l->clock;
    const int64_t correction_ms = (int64_t)(report->time_ms - report->steady_ms);
    const int64_t low_ms = (int64_t)(report->steady_ms - n->now_ms) - 1, high_ms = low_ms + (int64_t)age_ms + 3;
    const bool holds = before->is_known && before->steady_lead_ms >= low_ms && before->steady_lead_ms <= high_ms;
    const int64_t lead_ms =
        holds ? before->steady_lead_ms : clamp(n->timekeeper->lead_ms - correction_ms, low_ms, high_ms);
    const uint32_t slow_reports =
        before->is_measured || age_ms <= CLOCK_ROUND_TRIP_MS_MAX ? 0 : before->slow_reports + 1;
    return (struct peer_clock){ .is_known = true,
                                .is_measured = slow_reports == 0 || slow_reports > SLOW_REPORTS_MAX,
                                .is_confirmed = report->is_confirmed,
                                .is_witness = report->is_witness,
                                .is_established = !(l->options & OPTION_CLOCK_PROVISIONAL),
                                .slow_reports = slow_reports,
                                .steady_lead_ms = lead_ms,
                                .lead_ms = lead_ms + correction_ms,
                                .steady_lead_ms_min = low_ms,
                                .lead_ms_min = low_ms + correction_ms,
                                .uncertainty_ms = high_ms - low_ms };
}

/* Rule (9). The keyspace's time stands still from there until the node's own has caught up. */
static void join_pause(struct node *n, const struct peer_clock *c)
{
    const struct timekeeper *t = n->timekeeper;
    const int64_t ahead_ms = c->lead_ms_min - t->lead_ms;
    if (!c->is_confirmed || ahead_ms <= precision_ms(n) || ahead_ms > CLOCK_TOLERANCE_MS) return;
    const uint64_t then_ms = n->now_ms + (uint64_t)ahead_ms;
    keyspace_tick_clock(n->keyspace, (then_ms + (uint64_t)t->wall_lead_ms) * 1000, then_ms * 1000);
    n->clock_ms = keyspace_clock_ms(n->keyspace);
}

/* The age of a report from before a long pause may have wrapped (beat_age_us). */
void timekeeper_receive(struct node *n, struct peer_link *l, const struct clock_report *report, uint64_t age_ms)
{
    const struct timekeeper *t = n->timekeeper;
    if (t->paused_ms > 0 && n->now_ms - t->paused_ms < age_ms) return;
    const struct peer_clock before = l->clock, *c = &l->clock;
    l->clock = read_report(n, l, report, age_ms);
    const bool is_joining = !t->is_confirmed;
    const bool has_other_time =
        llabs(clamp(t->lead_ms, c->lead_ms_min, c->lead_ms_min + c->uncertainty_ms) - t->lead_ms) > precision_ms(n);
    const bool has_moved = llabs(c->steady_lead_ms - before.steady_lead_ms) > precision_ms(n);
    if (!before.is_measured || has_other_time || has_moved)
        timekeeper_step(n, true, t->is_catching_up); /* before its entries */
    if (is_joining) join_pause(n, c);
}

int64_t timekeeper_peer_ms(const struct node *n, const struct peer_link *l)
{
    return l->clock.lead_ms_min + (int64_t)n->now_ms;
}

void timekeeper_paused(struct node *n)
{
    n->timekeeper->paused_ms = n->timekeeper->steady_since_ms = n->now_ms;
}

uint64_t timekeeper_collection_limit_ms(const struct node *n)
{
    const struct timekeeper *t = n->timekeeper;
    const bool is_near = t->lead_ms - t->stored_lead_ms <= CLOCK_ERROR_MS_MAX;
    if (!t->is_provisional || (is_near && membership_has_members(&n->members))) return UINT64_MAX;
    return n->now_ms + (uint64_t)t->stored_lead_ms;
}

/* The votes of a peer can arrive before its first report. */
bool timekeeper_is_agreed(const struct node *n)
{
    const struct timekeeper *t = n->timekeeper;
    if (keyspace_ttls_refused(n->keyspace) || t->status.source == TIME_DISPUTED) return false;
    if (t->is_confirmed) return true;
    bool has_peers = false;
    FOR_EACH_PEER (n, l) {
        if (l->clock.is_measured) return true;
        has_peers = true;
    }
    return !has_peers;
}

struct view_clock timekeeper_status(const struct node *n)
{
    return n->timekeeper->status;
}

uint64_t timekeeper_steady_since_ms(const struct node *n)
{
    return n->timekeeper->steady_since_ms;
}

static void init(struct node *n, const struct node_options *options)
{
    n->timekeeper->precision_ms = options->clock_precision_ms > 0 ? options->clock_precision_ms : CLOCK_PRECISION_MS;
}

static void release(struct node *n)
{
    buffer_release(&n->timekeeper->leads);
}

const struct node_part timekeeper_part = { .size = sizeof(struct timekeeper), .init = init, .release = release };
