/* SPDX-License-Identifier: Apache-2.0 */
#include "node/gc/retire.h"

#include "keyspace/gc/retire.h"
#include "node/commit.h"
#include "node/context.h"
#include "node/gc/discards.h"
#include "node/gc/ownerless.h"
#include "node/gc/reconcile.h"
#include "node/peers/bootstrap.h"
#include "node/replication/finalize.h"

#define SCAN_EVERY_MS 15000u
#define STEP_SLICES 512u
#define STEP_PAUSE_MS 10u
#define LIST_BYTES_GOAL (64u << 10)

struct retire {
    uint64_t scan_at_ms;
    bool is_scanning;
    struct retirement_scan scan;
    struct buffer replicated, ownerless_since_ms; /* uint64_t by replica, as of the start of the scan */
};

/* An absent member may own any replica, since it can have changed its id. */
static bool may_retire(const struct node *n)
{
    return bootstrap_knows_cluster(n) && finalize_knows_all_owners(n) && reconcile_may_remove(n);
}

/* The scan keeps a copy of the watermarks, because its own removals make them unknown. */
static bool scan_begin(struct node *n)
{
    struct retire *r = n->retire;
    const uint64_t wall_ms = lesser(n->clock_ms, timekeeper_collection_limit_ms(n));
    struct watermarks marks;
    r->scan_at_ms = n->now_ms + random_jitter(&n->random, SCAN_EVERY_MS, GOSSIP_JITTER_PERCENT);
    if (!ownerless_list(n, &r->ownerless_since_ms)) return false;
    watermarks_await(n, wall_ms); /* the members' answers serve the next scan */
    if (!watermarks_find(n, &marks)) return false;
    REQUIRE(marks.contact_ms == 0 || marks.kept_from_ms > 0); /* no member is excused, or it would own entries */
    r->replicated.len = 0;
    buffer_bytes(&r->replicated, bytes_of(marks.replicated, marks.count * sizeof *marks.replicated));
    node_fail(n, buffer_end(&r->replicated));
    r->scan = (struct retirement_scan){
        .rules = { .marks = { .replicated = (uint64_t *)r->replicated.ptr,
                              .count = marks.count,
                              .delivered_ms = marks.delivered_ms,
                              .contact_ms = marks.contact_ms,
                              .kept_from_ms = marks.kept_from_ms,
                              .grace_ms = marks.grace_ms },
                   .ownerless_since_ms = (uint64_t *)r->ownerless_since_ms.ptr,
                   .deleted_before_ms = wall_ms > n->config.retention_ms ? wall_ms - n->config.retention_ms : 0 },
    };
    return !n->failed;
}

struct retired_batch {
    const struct node *node;
    struct buffer list;
};

static void batch_add(void *context, const struct counter_versions *counter)
{
    struct retired_batch *batch = context;
    discards_put(batch->node, &batch->list, counter);
}

static bool is_backlogged(const struct node *n)
{
    FOR_EACH_LINK (n, l) {
        if (l->outstanding >= LINK_WINDOW_BYTES) return true;
    }
    return commit_holds_reassignment(n);
}

void retire_step(struct node *n)
{
    struct retire *r = n->retire;
    if (n->config.retention_ms == 0) return;
    if (bootstrap_knows_cluster(n) && reconcile_may_remove(n)) ownerless_step(n);
    if (!r->is_scanning && n->now_ms < r->scan_at_ms) return;
    r->is_scanning = may_retire(n) && (r->is_scanning || scan_begin(n));
    if (r->is_scanning) bulk_continue_at(n, n->now_ms + STEP_PAUSE_MS);
    if (!r->is_scanning || is_backlogged(n)) return;
    struct retired_batch batch = { .node = n };
    r->scan.found = batch_add;
    r->scan.context = &batch;
    for (uint32_t i = 0; i < STEP_SLICES && batch.list.len < LIST_BYTES_GOAL && !r->scan.is_done; i++)
        node_fail(n, keyspace_scan_retirable(n->keyspace, &r->scan));
    r->scan.context = NULL;
    r->is_scanning = !r->scan.is_done;
    node_fail(n, buffer_end(&batch.list));
    if (batch.list.len > 0 && !n->failed) reconcile_retire(n, buffer_view(&batch.list));
    buffer_release(&batch.list);
}

static void release(struct node *n)
{
    buffer_release(&n->retire->replicated);
    buffer_release(&n->retire->ownerless_since_ms);
}

const struct node_part retire_part = { .size = sizeof(struct retire), .release = release };
