/* SPDX-License-Identifier: Apache-2.0 */
#include "node/meters/sweeper.h"

#include "cluster/quorum.h"
#include "keyspace/meter/sweep.h"
#include "keyspace/meter/untimed_ids.h"
#include "keyspace/meter/void_buckets.h"
#include "node/context.h"
#include "node/meters/full_poll.h"
#include "node/peers/timekeeper.h"

#define STEP_PAUSE_MS 4u
#define FOLLOW_UP_MS 1000u
#define REPOLL_MS 30000u /* after a poll has left something unsettled */
#define PASS_PERIOD_MS (10 * MINUTE_MS)
#define REPORT_WAIT_MS DAY_MS
#define MEASURE_REST_MS 50u /* between two measurements, for each slice of the first */

enum sweeper_state { SWEEPER_IDLE, SWEEPER_POLLING, SWEEPER_SWEEPING };

struct sweeper {
    enum sweeper_state state;
    struct meter_sweep *sweep; /* the running or the latest pass; NULL before the first */
    struct buffer settled;     /* its seqs */
    struct full_poll poll;
    uint64_t step_at_ms, pass_at_ms, days_at_ms;
    uint64_t append; /* that holds the latest writes; 0 once it is synced */
    uint64_t seq;    /* that covers them from then on */
    uint32_t replica;

    struct void_scan scan; /* rule (5) */
    uint32_t scan_slices;  /* so far; 0: no scan is running */
    uint64_t scan_at_ms;   /* of the next slice; 0: there has been none */
    uint64_t scan_append;  /* that holds the latest evictions */
};

static void release(struct node *n)
{
    mem_free(n->sweeper->sweep);
    buffer_release(&n->sweeper->settled);
}

static bool has_retention(const struct member_usage *usage)
{
    return usage->settings[SHARED_METER_MINUTES] > 0;
}

/* Rule (4). It is waived if the node has changed its replica ID since. */
static bool has_last_pass(const struct node *n, const struct peer_link *l)
{
    const struct sweeper *s = n->sweeper;
    if (s->seq == 0 || s->replica != n->own) return true;
    return digest_lookup(&l->digest, s->replica).durable >= s->seq;
}

/* Rules (1) and (4). */
static bool may_sweep(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        const struct member *m = &n->members.members[l->member];
        if (strcmp(m->name, n->name) < 0 || !l->clock.is_known || !readiness_has_report(m)) return false;
        if (!has_retention(&m->status.usage) || !has_last_pass(n, l)) return false;
    }
    return n->ready && !resync_is_pending(n);
}

static void lengthen(struct meter_times *retention, const struct member_usage *usage)
{
    for (enum resolution r = 0; r < RESOLUTIONS; r++) {
        retention->ms[r] = greater(retention->ms[r], usage->settings[SHARED_METER_MINUTES + r]);
    }
}

/* A restart forgets the reports, so waiting for this member's would keep every hour for the rest of its outage. */
static bool is_long_absent(const struct node *n, const struct member *m)
{
    return m->absence.state == ABSENCE_EXCUSED && m->absence.contact_ms + REPORT_WAIT_MS < n->clock_ms;
}

/* The ids that a pass deletes; see struct meter_sweep. */
struct id_limits {
    uint64_t from_ms, untimed_from_ms;
};

/* Rules (2) and (3). */
static struct meter_times choose_limits(const struct node *n, struct id_limits *ret_ids)
{
    struct meter_times retention = { 0 };
    uint64_t ids_ms = n->status.usage.settings[SHARED_METER_IDS];
    bool knows_all = true;
    lengthen(&retention, &n->status.usage);
    FOR_EACH_MEMBER (n, m) {
        if (!member_is_active(m)) continue;
        lengthen(&retention, &m->status.usage);
        knows_all &= has_retention(&m->status.usage) || is_long_absent(n, m);
        if (m->status.usage.settings[SHARED_METER_IDS] > ids_ms) ids_ms = m->status.usage.settings[SHARED_METER_IDS];
    }
    int64_t clock_ms = (int64_t)lesser(keyspace_clock_ms(n->keyspace), timekeeper_collection_limit_ms(n));
    uint32_t peers = 0, voters = 0;
    FOR_EACH_PEER (n, l) {
        peers++;
        voters += member_is_voter(&n->members.members[l->member]);
        if (timekeeper_peer_ms(n, l) < clock_ms) clock_ms = timekeeper_peer_ms(n, l);
    }
    struct meter_times limits = floors_of_retention(&retention, clock_ms > 0 ? (uint64_t)clock_ms : 0);
    const bool trusts_clock = peers > 0 || n->now_ms >= timekeeper_steady_since_ms(n) + CLOCK_STEADY_MS;
    if (!trusts_clock || !knows_all || !quorum_is_majority(&n->members, voters)) limits.ms[RESOLUTION_HOUR] = 0;
    if (!trusts_clock || full_poll_obstacle(n) != ADMIN_RESULT_DONE || n->now_ms < n->sweeper->days_at_ms)
        limits.ms[RESOLUTION_DAY] = 0;
    const bool frees_ids =
        limits.ms[RESOLUTION_HOUR] > 0 && ids_ms > 0 && (uint64_t)clock_ms > ids_ms + CLOCK_METER_ID_MARGIN_MS;
    ret_ids->from_ms = frees_ids ? (uint64_t)clock_ms - ids_ms - CLOCK_METER_ID_MARGIN_MS : 0;
    ret_ids->untimed_from_ms = trusts_clock && clock_ms > 0 ? untimed_retention_start_ms((uint64_t)clock_ms) : 0;
    return limits;
}

static bool is_due(const struct node *n, const struct meter_times *limits)
{
    const struct sweeper *s = n->sweeper;
    for (enum resolution r = 0; s->sweep && r < RESOLUTION_DAY; r++) {
        if (limits->ms[r] != s->sweep->limits.ms[r]) return true;
    }
    return limits->ms[RESOLUTION_DAY] > 0 || n->now_ms >= s->pass_at_ms;
}

static void start_poll(struct node *n)
{
    struct sweeper *s = n->sweeper;
    full_poll_copy_vector(n, &s->settled);
    s->poll = full_poll_start(n);
    s->pass_at_ms = n->now_ms;
    s->state = SWEEPER_POLLING;
}

static void start_pass(struct node *n, bool has_polled)
{
    struct sweeper *s = n->sweeper;
    if (!s->sweep) s->sweep = mem_alloc(sizeof *s->sweep);
    n->failed |= !s->sweep;
    if (!s->sweep) return;
    const uint32_t count = has_polled ? (uint32_t)(s->settled.len / sizeof(uint64_t)) : 0;
    *s->sweep = (struct meter_sweep){ .settled = { (void *)s->settled.ptr, count } };
    struct id_limits ids;
    s->sweep->limits = choose_limits(n, &ids);
    s->sweep->ids_from_ms = ids.from_ms;
    s->sweep->untimed_from_ms = ids.untimed_from_ms;
    if (s->sweep->limits.ms[RESOLUTION_DAY] > 0) s->days_at_ms = n->now_ms + HOUR_MS;
    s->state = SWEEPER_SWEEPING;
}

static void step_idle(struct node *n)
{
    struct sweeper *s = n->sweeper;
    if (!may_sweep(n)) return;
    const struct meter_times limits = choose_limits(n, &(struct id_limits){ 0 });
    const bool polls = s->sweep && s->sweep->needs_poll && full_poll_obstacle(n) == ADMIN_RESULT_DONE;
    const bool is_first_poll = polls && s->sweep->settled.count == 0;
    if (!is_first_poll && !is_due(n, &limits)) return;
    if (polls)
        start_poll(n);
    else
        start_pass(n, false);
}

static void step_polling(struct node *n)
{
    if (!may_sweep(n) || full_poll_obstacle(n) != ADMIN_RESULT_DONE)
        n->sweeper->state = SWEEPER_IDLE;
    else if (full_poll_has_ended(n, &n->sweeper->poll))
        start_pass(n, true);
    else if (n->now_ms >= n->sweeper->pass_at_ms + REPOLL_MS)
        start_pass(n, false);
}

static void step_sweeping(struct node *n)
{
    struct sweeper *s = n->sweeper;
    struct meter_sweep *sweep = s->sweep;
    const bool has_polled = sweep->settled.count > 0;
    /* Another node may take over the repairs, or entries may change their replica. */
    const bool is_void =
        has_polled && (barrier_poll_state(n, s->poll.poll) == POLL_VOID || n->fenced || n->reassignments_due);
    sweep->has_written = false;
    const bool has_ended = is_void || meter_sweep_step(n->keyspace, sweep);
    if (sweep->has_written) s->append = n->commits.appended + keyspace_is_dirty(n->keyspace);
    if (!has_ended) return;
    s->state = SWEEPER_IDLE;
    s->pass_at_ms = n->now_ms + (sweep->has_more || is_void        ? FOLLOW_UP_MS
                                 : has_polled && sweep->needs_poll ? REPOLL_MS
                                                                   : PASS_PERIOD_MS);
}

static bool scan_is_due(const struct node *n)
{
    const struct sweeper *s = n->sweeper;
    if (n->now_ms < s->scan_at_ms) return false;
    if (s->scan_slices > 0) return n->commits.synced >= s->scan_append;
    if (keyspace_bytes_limit(n->keyspace) == 0) return false;
    return n->now_ms >= s->scan_at_ms + n->receipts->window_ms || void_scan_is_urgent(n->keyspace);
}

/* An eviction starts at once, and so does the scan that finds its memory freed. */
static void end_scan(struct node *n)
{
    struct sweeper *s = n->sweeper;
    const uint64_t until_ms = n->ready ? eviction_plan_ms(&s->scan.eviction, n->keyspace) : 0;
    const bool continues = until_ms > 0 || s->scan.eviction.has_written;
    if (!continues) s->scan_at_ms = n->now_ms + FOLLOW_UP_MS + (uint64_t)s->scan_slices * MEASURE_REST_MS;
    s->scan = (struct void_scan){ .eviction.until_ms = until_ms };
    s->scan_slices = continues;
}

/* Rule (5). A node that starts above its limit would refuse its first clients, so that scan does not pause. */
static void measure_void_buckets(struct node *n)
{
    struct sweeper *s = n->sweeper;
    if (n->stopping || !scan_is_due(n)) return;
    const bool is_first = s->scan_at_ms == 0 && !n->ready && keyspace_is_full(n->keyspace);
    bool has_ended;
    s->scan_at_ms = n->now_ms + STEP_PAUSE_MS;
    do {
        has_ended = void_scan_step(n->keyspace, &s->scan);
        s->scan_slices += !has_ended;
    } while (is_first && !has_ended);
    if (s->scan.eviction.has_written) s->scan_append = n->commits.appended + keyspace_is_dirty(n->keyspace);
    if (has_ended) end_scan(n);
}

void sweeper_step(struct node *n)
{
    struct sweeper *s = n->sweeper;
    measure_void_buckets(n);
    if (n->now_ms < s->step_at_ms) return;
    s->step_at_ms = n->now_ms + (s->state == SWEEPER_SWEEPING ? STEP_PAUSE_MS : FULL_POLL_RETRY_MS);
    if (n->stopping || !has_retention(&n->status.usage) || !keyspace_has_collections(n->keyspace)) return;
    if (n->commits.synced < s->append) return;
    if (s->append > 0) {
        s->replica = n->own;
        s->seq = replicas_version(n->replicas, n->own)->durable;
    }
    s->append = 0;
    if (s->state == SWEEPER_IDLE) step_idle(n);
    if (s->state == SWEEPER_POLLING) step_polling(n);
    if (s->state == SWEEPER_SWEEPING) step_sweeping(n);
    if (s->state == SWEEPER_SWEEPING) s->step_at_ms = n->now_ms + STEP_PAUSE_MS;
}

uint64_t sweeper_wake_at_ms(const struct node *n)
{
    const struct sweeper *s = n->sweeper;
    return lesser(s->state == SWEEPER_IDLE ? UINT64_MAX : s->step_at_ms,
                  s->scan_slices > 0 && n->commits.synced >= s->scan_append ? s->scan_at_ms : UINT64_MAX);
}

const struct node_part sweeper_part = { .size = sizeof(struct sweeper), .release = release };
