/* SPDX-License-Identifier: Apache-2.0 */
#include "node/snapshots.h"

#include "base/force.h"
#include "node/commit.h"
#include "node/context.h"
#include "node/records.h"

enum snapshot_stage { SNAPSHOT_NONE, SNAPSHOT_ROTATING, SNAPSHOT_WAITING, SNAPSHOT_RUNNING };

struct snapshots {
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
}

/* A rotation uses up a segment, so a failed snapshot's boundary is reused: everything before it is still in the
 * keyspace. */
static void snapshot_seek(struct node *n)
{
    struct snapshots *s = n->snapshots;
    uint64_t limit = n->config.snapshot_bytes;
    if (s->stage != SNAPSHOT_NONE || n->stopping || n->reassignments_due || n->now_ms < s->retry_ms) return;
    if (commit_holds_reassignment(n)) return; /* its record must precede a snapshot with its result */
    if (limit < 2 * s->latest_bytes) limit = 2 * s->latest_bytes;
    const bool is_due = s->journal_bytes >= limit || s->is_repair_due || s->segment != 0;
    if (!is_due && !FORCE(SNAPSHOT_NOW)) return;
    if (s->segment != 0) {
        s->stage = SNAPSHOT_WAITING;
        snapshots_begin_if_ready(n);
    } else if (!n->journal_full && node_act(n, ACTION_ROTATE)) {
        s->stage = SNAPSHOT_ROTATING;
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
    if (n->snapshots->segment != 0) snapshot_seek(n);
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
    REQUIRE(n->snapshots->stage != SNAPSHOT_NONE);
    n->snapshots->stage = SNAPSHOT_NONE;
    n->snapshots->is_boundary_void = false;
    if (result == ERR_OK) {
        n->snapshots->segment = 0;
        n->snapshots->is_repair_due = false;
        stats_add(n->stats, STAT_snapshots, 1);
        return;
    }
    n->snapshots->retry_ms = n->now_ms + 10000;
    stats_add(n->stats, STAT_snapshot_failures, 1);
    node_notice(n, NOTICE_SNAPSHOT_FAILED, n->name, 0, err_text(result));
}

void snapshots_request_repair(struct node *n)
{
    n->snapshots->is_repair_due = true;
}

bool snapshots_is_awaited(const struct node *n)
{
    return n->reassignments_due || n->snapshots->is_repair_due;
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
    const bool is_early =
        n->snapshots->stage == SNAPSHOT_RUNNING && commits_finished(&n->commits) < n->snapshots->after;
    return is_early ? "a snapshot starts after its sync and merge" : NULL;
}

const struct node_part snapshots_part = { .size = sizeof(struct snapshots), .check = snapshots_check };
