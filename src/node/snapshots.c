/* SPDX-License-Identifier: Apache-2.0 */
#include "node/snapshots.h"

#include "base/force.h"
#include "keyspace/gc/collect.h"
#include "node/commit.h"
#include "node/context.h"
#include "node/records.h"

enum snapshot_stage { SNAPSHOT_NONE, SNAPSHOT_ROTATING, SNAPSHOT_WAITING, SNAPSHOT_RUNNING };

struct snapshot_request {
    uint64_t ticket;
    uint64_t append; /* takes the last write that preceded it */
};

struct snapshots {
    struct snapshot_request *requests; /* oldest first */
    uint32_t requests_count, requests_cap;
    uint32_t covered;           /* rule (1): this many requests precede the latest rotation */
    uint64_t began_ms, rest_ms; /* rule (2): when the latest scan began, and when the pause after it ends */
    enum snapshot_stage stage;
    uint64_t after;   /* append that must be synced before the walk begins */
    uint64_t segment; /* the boundary of the running or failed snapshot; 0: none */
    uint64_t retry_ms;
    uint64_t journal_bytes, latest_bytes;
    bool is_boundary_void; /* the rotation that is under way */
    bool is_repair_due;    /* the journal is corrupt until a snapshot replaces it */
};

/* A snapshot's scan begins once everything before its boundary is in the keyspace. */
void snapshots_begin_if_ready(struct node *n)
{
    struct snapshots *s = n->snapshots;
    if (s->stage != SNAPSHOT_WAITING || commits_finished(&n->commits) < s->after) return;
    struct action *a = node_act(n, ACTION_SNAPSHOT);
    struct record *records = mem_alloc(IDENTITY_RECORDS_MAX * sizeof *records);
    if (!a || !records) {
        mem_free(records);
        n->failed = true;
        return;
    }
    /* records_identity adds no action, so `a` stays where it is. */
    a->as.append.segment = s->segment;
    a->as.append.records = records;
    records_identity(n, records, &a->as.append.count, true);
    s->stage = SNAPSHOT_RUNNING;
    s->began_ms = n->now_ms;
}

static void answer_oldest(struct node *n, uint32_t count, enum admin_result result)
{
    struct snapshots *s = n->snapshots;
    if (count == 0) return;
    for (uint32_t i = 0; i < count; i++) node_admin_reply(n, s->requests[i].ticket, result);
    s->requests_count -= count;
    memmove(s->requests, s->requests + count, s->requests_count * sizeof *s->requests);
    s->covered = 0;
}

/* The requests whose writes would precede a rotation now. */
static uint32_t count_committed_requests(const struct node *n)
{
    const struct snapshots *s = n->snapshots;
    uint32_t count = 0;
    while (count < s->requests_count &&
           (s->requests[count].append <= n->commits.appended || !keyspace_is_dirty(n->keyspace)))
        count++;
    return count;
}

static bool is_request_due(const struct node *n)
{
    if (count_committed_requests(n) == 0) return false;
    return n->now_ms >= n->snapshots->rest_ms || !keyspace_has_garbage(n->keyspace);
}

/* A rotation uses up a segment, so a failed snapshot's boundary is reused: everything before it is still in the
 * keyspace. */
static void snapshot_seek(struct node *n)
{
    struct snapshots *s = n->snapshots;
    uint64_t limit = n->config.snapshot_bytes;
    if (s->stage != SNAPSHOT_NONE || n->stopping) return;
    if (n->journal_full && s->segment == 0) answer_oldest(n, s->requests_count, ADMIN_RESULT_FULL);
    const bool is_requested = is_request_due(n);
    if (n->reassignments_due || (n->now_ms < s->retry_ms && !is_requested)) return;
    if (commit_holds_reassignment(n)) return; /* its record must precede a snapshot with its result */
    if (limit < 2 * s->latest_bytes) limit = 2 * s->latest_bytes;
    const bool is_due = s->journal_bytes >= limit || s->is_repair_due || s->segment != 0 || is_requested;
    if (!is_due && !FORCE(SNAPSHOT_NOW)) return;
    if (s->segment != 0) {
        s->stage = SNAPSHOT_WAITING;
        snapshots_begin_if_ready(n);
    } else if (!n->journal_full && node_act(n, ACTION_ROTATE)) {
        s->stage = SNAPSHOT_ROTATING;
        s->covered = count_committed_requests(n);
    }
}

void snapshots_journal_size(struct node *n, uint64_t bytes, uint64_t snapshot_bytes)
{
    n->snapshots->journal_bytes = bytes;
    n->snapshots->latest_bytes = snapshot_bytes;
    snapshot_seek(n);
}

void snapshots_tick(struct node *n)
{
    if (n->snapshots->segment != 0 || n->snapshots->requests_count > 0) snapshot_seek(n);
}

void snapshots_request(struct node *n, uint64_t ticket)
{
    struct snapshots *s = n->snapshots;
    struct snapshot_request *requests =
        node_grow(n, s->requests, s->requests_count, &s->requests_cap, sizeof *requests);
    if (!requests) return;
    s->requests = requests;
    requests[s->requests_count++] =
        (struct snapshot_request){ ticket, n->commits.appended + keyspace_is_dirty(n->keyspace) };
    snapshot_seek(n);
}

void snapshots_cancel_requests(struct node *n)
{
    answer_oldest(n, n->snapshots->requests_count, ADMIN_RESULT_STOPPING);
}

void snapshots_rotated(struct node *n, uint64_t segment)
{
    REQUIRE(n->snapshots->stage == SNAPSHOT_ROTATING);
    n->snapshots->after = n->commits.appended; /* appends have gone on while the rotation waited */
    n->snapshots->stage = SNAPSHOT_WAITING;
    n->snapshots->segment = segment;
    if (n->snapshots->is_boundary_void) snapshots_drop_boundary(n);
    /* The new segment repeats the identity, in case the snapshot's copy is ever corrupted. */
    staging_request(n, RECORD_IDENTITY);
    snapshots_begin_if_ready(n);
}

void snapshots_ended(struct node *n, enum err result)
{
    struct snapshots *s = n->snapshots;
    REQUIRE(s->stage != SNAPSHOT_NONE);
    if (s->stage == SNAPSHOT_RUNNING) s->rest_ms = n->now_ms + (n->now_ms - s->began_ms);
    s->stage = SNAPSHOT_NONE;
    s->is_boundary_void = false;
    if (result == ERR_OK || result == ERR_PARTIAL) {
        s->segment = 0;
        s->is_repair_due = false;
        stats_add(n->stats, STAT_snapshots, 1);
    }
    if (result == ERR_OK) {
        answer_oldest(n, s->covered, ADMIN_RESULT_DONE);
        if (s->requests_count > 0) snapshot_seek(n);
        return;
    }
    answer_oldest(n, s->requests_count, result == ERR_FULL ? ADMIN_RESULT_FULL : ADMIN_RESULT_SNAPSHOT_FAILED);
    s->retry_ms = n->now_ms + 10000;
    stats_add(n->stats, STAT_snapshot_failures, 1);
    node_notice(n, NOTICE_SNAPSHOT_FAILED, n->name, 0,
                result == ERR_PARTIAL ? "a replaced file could not be removed" : err_text(result));
}

void snapshots_request_repair(struct node *n)
{
    n->snapshots->is_repair_due = true;
}

bool snapshots_is_awaited(const struct node *n)
{
    return n->reassignments_due || n->snapshots->is_repair_due || n->snapshots->requests_count > 0;
}

bool snapshots_is_running(const struct node *n)
{
    return n->snapshots->stage != SNAPSHOT_NONE;
}

bool snapshots_has_boundary(const struct node *n)
{
    return snapshots_is_running(n) || n->snapshots->segment != 0;
}

void snapshots_drop_boundary(struct node *n)
{
    struct snapshots *s = n->snapshots;
    s->is_boundary_void = s->stage == SNAPSHOT_ROTATING;
    if (s->stage == SNAPSHOT_WAITING) s->stage = SNAPSHOT_NONE;
    s->segment = 0;
}

static const char *snapshots_check(const struct node *n)
{
    if (n->snapshots->covered > n->snapshots->requests_count) return "snapshots.h (1): only requests are covered";
    if (n->stopping && n->snapshots->requests_count > 0) return "snapshots.h (3): a stop fails all requests";
    const bool is_early =
        n->snapshots->stage == SNAPSHOT_RUNNING && commits_finished(&n->commits) < n->snapshots->after;
    return is_early ? "a snapshot starts after its sync and merge" : NULL;
}

static void snapshots_release(struct node *n)
{
    mem_free(n->snapshots->requests);
}

const struct node_part snapshots_part = { .size = sizeof(struct snapshots),
                                          .release = snapshots_release,
                                          .check = snapshots_check };
