/* SPDX-License-Identifier: Apache-2.0 */
#include "node/disk_health.h"

#include "node/context.h"
#include "node/peers/region.h"
#include "node/replication/early_release.h"
#include "node/staging.h"

#define SECOND_MS 1000u
#define STEP_GAP_MS_MAX 1500u /* a node that waits for its disk is stepped each second, unless its process stalls */
#define NO_PEER UINT32_MAX

/* The wait for the oldest append that has not reached one stage: being written, or being synced. */
struct append_wait {
    uint64_t done;      /* the last append that has reached it */
    uint64_t since_ms;  /* 0: no later one had begun at the last step */
    uint64_t latest_ms; /* how long the last wait took */
};

struct disk_health {
    struct disk_report report;
    struct append_wait write, sync;
    uint64_t stepped_ms;
    uint64_t resumed_ms;       /* the end of the last stall of the process */
    uint64_t full_ms;          /* when the disk was last full */
    uint64_t slow_ms;          /* when a wait last had reached a second */
    uint64_t delay_seen_ms;    /* slow_ms when the reported delay was last set */
    uint8_t next_delay_s;      /* the longest wait since then */
    bool needs_tests;          /* rule (3) */
    uint64_t stuck_memory_ms;  /* rule (4) */
    uint64_t relapse_until_ms; /* rule (4) */
};

/* --- Measuring --- */

/* When the wait began, or 0 if nothing waits. */
static uint64_t wait_began_ms(const struct node *n, const struct append_wait *w)
{
    if (w->done == n->commits.appended) return 0;
    return greater(w->since_ms > 0 ? w->since_ms : n->commits.began_ms, n->disk_health->resumed_ms);
}

static uint64_t waited_ms(const struct node *n, const struct append_wait *w, uint64_t since_ms)
{
    return w->done < n->commits.appended ? n->now_ms - greater(wait_began_ms(n, w), since_ms) : 0;
}

/* Returns whether a wait has ended. */
static bool observe(struct node *n, struct append_wait *w, uint64_t done)
{
    const bool has_ended = done > w->done;
    if (has_ended) w->latest_ms = waited_ms(n, w, n->disk_health->full_ms);
    const uint64_t since_ms = has_ended ? n->now_ms : wait_began_ms(n, w);
    w->since_ms = done < n->commits.appended ? since_ms : 0;
    w->done = done;
    return has_ended;
}

static uint8_t whole_seconds(uint64_t ms)
{
    return (uint8_t)lesser(ms / SECOND_MS, UINT8_MAX);
}

static uint8_t current_wait_s(const struct node *n)
{
    return whole_seconds(waited_ms(n, &n->disk_health->sync, n->disk_health->full_ms));
}

/* Rule (1). */
static void update_delay(struct node *n, bool has_synced)
{
    struct disk_health *d = n->disk_health;
    const uint8_t wait_s = has_synced ? whole_seconds(d->sync.latest_ms) : current_wait_s(n);
    const uint64_t memory_ms = d->report.is_stuck ? d->stuck_memory_ms : DISK_MEMORY_MS;
    const bool is_forgotten = has_synced && n->now_ms - d->delay_seen_ms >= memory_ms;
    if (wait_s > 0) d->slow_ms = n->now_ms;
    if (wait_s > d->next_delay_s) d->next_delay_s = wait_s;
    if (d->next_delay_s < d->report.delay_s && !is_forgotten) return;
    d->report.delay_s = d->next_delay_s;
    d->delay_seen_ms = d->slow_ms;
    d->next_delay_s = 0;
}

/* --- Judging --- */

static bool could_take_clients(const struct member *m)
{
    return region_includes(m) && readiness_has_report(m) && m->status.is_ready;
}

static uint32_t lowest_peer_delay_s(const struct node *n)
{
    uint32_t lowest = NO_PEER;
    FOR_EACH_MEMBER (n, m) {
        if (could_take_clients(m) && m->status.disk.delay_s < lowest) lowest = m->status.disk.delay_s;
    }
    return lowest;
}

/* Rule (2). */
static bool is_stuck(const struct node *n)
{
    const uint32_t wait_s = current_wait_s(n), peer_s = lowest_peer_delay_s(n);
    return n->ready && peer_s != NO_PEER && wait_s >= DISK_STUCK_FACTOR * (peer_s + 1);
}

/* Rule (4). */
static bool has_recovered(const struct node *n)
{
    const uint32_t peer_s = lowest_peer_delay_s(n);
    return peer_s == NO_PEER || n->disk_health->report.delay_s <= 2 * peer_s;
}

static void step_aside(struct node *n)
{
    struct disk_health *d = n->disk_health;
    const bool is_relapse = n->now_ms < d->relapse_until_ms;
    d->stuck_memory_ms = is_relapse ? lesser(2 * d->stuck_memory_ms, DISK_MEMORY_MS_MAX) : DISK_MEMORY_MS;
    d->report.is_stuck = true;
    node_notice(n, NOTICE_DISK_STUCK, n->name, waited_ms(n, &d->sync, d->full_ms), "");
}

static void return_to_service(struct node *n)
{
    struct disk_health *d = n->disk_health;
    d->relapse_until_ms = n->now_ms + DISK_RELAPSE_MS;
    d->report.is_stuck = false;
    node_notice(n, NOTICE_DISK_RECOVERED, n->name, 0, "");
}

/* Rule (3). */
static bool needs_tests(const struct node *n)
{
    if (n->commits.synced < n->commits.appended || n->journal_full || n->stopping) return false;
    FOR_EACH_MEMBER (n, m) {
        if (m->status.disk.delay_s > 0 && could_take_clients(m)) return true;
    }
    return disk_state_of(n->disk_health->report) != DISK_OK;
}

static uint64_t next_test_ms(const struct node *n)
{
    return n->commits.began_ms + DISK_TEST_PERIOD_MS;
}

void disk_health_step(struct node *n)
{
    struct disk_health *d = n->disk_health;
    if (n->now_ms - d->stepped_ms > STEP_GAP_MS_MAX) d->resumed_ms = n->now_ms;
    if (n->journal_full) d->full_ms = n->now_ms;
    d->stepped_ms = n->now_ms;
    (void)observe(n, &d->write, n->commits.written);
    const bool has_synced = observe(n, &d->sync, n->commits.synced);
    update_delay(n, has_synced);
    if (d->report.is_stuck && has_synced && has_recovered(n)) return_to_service(n);
    if (!d->report.is_stuck && d->report.delay_s > 0 && is_stuck(n)) step_aside(n);
    d->needs_tests = needs_tests(n);
    if (d->needs_tests && n->now_ms >= next_test_ms(n))
        staging_request(n, RECORD_MEMBERS); /* it is short, and may be repeated at any time */
}

uint64_t disk_health_wake_at_ms(const struct node *n)
{
    const struct disk_health *d = n->disk_health;
    if (d->sync.done == n->commits.appended)
        return d->needs_tests && next_test_ms(n) > n->now_ms ? next_test_ms(n) : UINT64_MAX;
    return n->now_ms + SECOND_MS - waited_ms(n, &d->sync, d->full_ms) % SECOND_MS;
}

struct disk_report disk_health_report(const struct node *n)
{
    return n->disk_health->report;
}

/* --- The region lock and forwarding --- */

/* A slow sync delays only this node's replies, unless its grants wait for it. */
bool disk_health_holds_up_lock(const struct node *n, uint64_t since_ms)
{
    const struct disk_health *d = n->disk_health;
    const uint64_t write_ms = waited_ms(n, &d->write, since_ms), sync_ms = waited_ms(n, &d->sync, since_ms);
    const uint64_t awaited_ms = early_release_is_possible(n) ? write_ms : sync_ms;
    return awaited_ms >= timeout_ms(n, TIMEOUT_LOCK_DISK) || sync_ms >= timeout_ms(n, TIMEOUT_CATCH_UP);
}

bool disk_health_holds_up_steps(const struct node *n)
{
    const struct disk_health *d = n->disk_health;
    return d->report.is_stuck || d->write.latest_ms > 1 + n->config.barrier_period_ms / 10;
}

static const char *check(const struct node *n)
{
    const bool is_stuck_now = n->disk_health->report.is_stuck;
    return is_stuck_now && n->status.is_ready ? "disk_health.h: a node whose disk is stuck is not ready" : NULL;
}

const struct node_part disk_health_part = { .size = sizeof(struct disk_health), .check = check };
