/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/replica_sync.h"

#include "base/force.h"
#include "keyspace/replica.h"
#include "node/context.h"
#include "node/meters/event_status.h"
#include "node/peers/bootstrap.h"
#include "node/peers/format.h"
#include "node/staging.h"

#define REQUEST_AGAIN_MS 250u

void sync_init(const struct node *n, uint32_t replica, struct replica_sync *sync)
{
    const struct replica_version *version = replicas_version(n->replicas, replica);
    *sync = (struct replica_sync){ .accepted = version->known };
    backlog_init(&sync->backlog, replica == n->own ? BACKLOG_OWN_BASE : BACKLOG_PEER_MAX, version->known);
}

struct replica_sync *sync_of(struct node *n, uint32_t replica)
{
    uint32_t count = replicas_count(n->replicas);
    REQUIRE(replica < count);
    if (replica >= n->syncs_count) {
        struct replica_sync *syncs = mem_resize(n->syncs, count * sizeof *syncs);
        if (!syncs) {
            n->failed = true;
            return NULL;
        }
        for (uint32_t i = n->syncs_count; i < count; i++) sync_init(n, i, &syncs[i]);
        n->syncs = syncs;
        n->syncs_count = count;
    }
    return &n->syncs[replica];
}

/* Below the GC horizon or the last incarnation, a transfer needs more than the current entries (cluster/full_scan.c).
 */
void sync_restore_backlog(struct node *n, uint32_t replica)
{
    const struct replica_version *version = replicas_version(n->replicas, replica);
    const struct incarnation_history *history = replicas_history(n->replicas, replica);
    const uint64_t top = version->known;
    uint64_t floor = greater(version->gc_horizon, top - lesser(top, BACKLOG_OWN_KEPT));
    for (uint32_t i = 0; i < history->count && history->incarnations[i].start < top; i++)
        floor = greater(floor, history->incarnations[i].start);
    struct replica_sync *sync = sync_of(n, replica);
    if (!sync || floor >= top) return;
    cell_ref *cells = mem_alloc_zero(top - floor, sizeof *cells);
    n->failed |= !cells;
    if (!cells) return;
    keyspace_locate_entries(n->keyspace, replica, floor, top, cells);
    backlog_clear(&sync->backlog, floor);
    for (uint64_t i = 0; i < top - floor; i++) {
        if (cells[i] != CELL_REF_NONE) backlog_add(&sync->backlog, floor + 1 + i, cells[i]);
    }
    backlog_raise(&sync->backlog, top);
    mem_free(cells);
}

void sync_release_all(struct node *n)
{
    for (uint32_t i = 0; i < n->syncs_count; i++) backlog_release(&n->syncs[i].backlog);
    mem_free(n->syncs);
}

struct peer_link *sync_best_source(struct node *n, uint32_t replica, uint64_t above)
{
    struct replica_sync *sync = sync_of(n, replica);
    if (!sync || sync->reported <= above) return NULL;
    struct peer_link *best = NULL;
    uint64_t best_known = above;
    uint32_t start = n->links_count ? (uint32_t)random_below(&n->random, n->links_count) : 0;
    for (uint32_t i = 0; i < n->links_count; i++) {
        struct peer_link *l = n->links[(start + i) % n->links_count];
        if (l->stage != LINK_ESTABLISHED) continue;
        struct digest_entry peer = digest_lookup(&l->digest, replica);
        if (peer.has_reassigned || peer.known <= best_known) continue;
        best = l;
        best_known = peer.known;
    }
    sync->reported = best_known;
    return best;
}

void sync_send_options(struct node *n, struct peer_link *l)
{
    const bool is_on_probation = l->stage == LINK_ESTABLISHED && !link_is_present(n, l);
    struct buffer body = { 0 };
    options_put(&body, OPTIONS_REQUIRED | format_options(n) | bootstrap_options(n) | timekeeper_options(n) |
                           event_status_options(n) | OPTION_EARLY_RESULTS |
                           (n->config.gc_enabled ? OPTION_GC | OPTION_STRICT | OPTION_PAXOS | OPTION_VOTERS : 0) |
                           (n->leave != LEAVE_NONE ? OPTION_LEAVING : OPTION_UNSYNCED) |
                           (n->config.is_diskless ? OPTION_DISKLESS : 0) |
                           (sharing_is_enabled(n) ? OPTION_SCRIPTS : 0) | (is_on_probation ? OPTION_PROBATION : 0));
    node_send_body(n, l, FRAME_RANGE_REQUEST, &body);
}

void sync_send_options_to_all(struct node *n)
{
    FOR_EACH_PEER (n, l) sync_send_options(n, l);
}

void sync_send_digest(struct node *n, struct peer_link *l, uint32_t only)
{
    struct buffer body = { 0 };
    uint32_t count;
    l->confirm.is_due = false;
    if (!l->is_greeted) return;
    bool is_full = !l->digest.sent_full;
    enum err err = digest_write_changes(&l->digest, n->replicas, only, &body, &count);
    if (err == ERR_OK && (is_full || count > 0)) node_send_body(n, l, FRAME_DIGEST, &body);
    buffer_release(&body);
    node_fail(n, err);
    l->confirm.sent_ms = n->now_ms;
}

void sync_send_range_request(struct node *n, struct peer_link *l, uint32_t replica, uint64_t from,
                             uint64_t incarnation_id)
{
    struct buffer body = { 0 };
    range_request_put(&body, &(struct range_request){ *replicas_id(n->replicas, replica), from, incarnation_id });
    node_send_body(n, l, FRAME_RANGE_REQUEST, &body);
}

void sync_cancel_range_request(struct node *n, struct peer_link *l, uint32_t replica)
{
    struct buffer body = { 0 };
    range_cancel_put(&body, replicas_id(n->replicas, replica));
    node_send_body(n, l, FRAME_RANGE_REQUEST, &body);
}

void sync_request_missing(struct node *n, struct peer_link *l, uint32_t replica)
{
    struct replica_sync *sync = sync_of(n, replica);
    if (!sync) return;
    const struct peer_link *asked = link_find(n, sync->request.link);
    const bool is_lost = !asked || asked->stage != LINK_ESTABLISHED;
    bool again = is_lost || n->now_ms - sync->request.at_ms >= REQUEST_AGAIN_MS || FORCE(REQUEST_AGAIN);
    if (sync->request.accepted == sync->accepted && sync->request.at_ms > 0 && !again) return;
    sync_send_range_request(n, l, replica, sync->accepted,
                            incarnations_writer_at(replicas_history(n->replicas, replica), sync->accepted));
    sync->request.at_ms = n->now_ms;
    sync->request.link = l->id;
    sync->request.accepted = sync->accepted;
}

void sync_note_held_block(struct node *n, uint32_t replica)
{
    struct replica_sync *sync = &n->syncs[replica];
    sync->held_blocks++;
    if (sync->request.at_ms > 0) sync->request.at_ms = n->now_ms;
}

void sync_send_end(struct node *n, struct peer_link *l, uint32_t replica)
{
    const bool was_due = l->confirm.is_due;
    if (replica < l->digest.count) l->digest.entries[replica].sent_known = 0;
    sync_send_digest(n, l, replica);
    l->confirm.is_due = was_due;
}

/* --- Confirmations --- */

void sync_confirm_soon(struct peer_link *l)
{
    l->confirm.is_due = true;
}

void sync_confirm_durable(struct node *n)
{
    FOR_EACH_PEER (n, l) {
        if (l->confirm.is_due || !l->digest.sent_full) continue;
        uint32_t replica = link_replica(n, l);
        if (replica == REPLICA_NONE) continue;
        const struct replica_version *version = replicas_version(n->replicas, replica);
        struct digest_entry peer = digest_lookup(&l->digest, replica);
        if (version->durable > peer.sent_durable) l->confirm.is_due = true;
    }
}

void sync_confirm_requested(struct node *n, struct peer_link *l)
{
    const uint32_t replica = link_replica(n, l);
    if (replica == REPLICA_NONE || replica >= n->syncs_count) return;
    l->confirm.wanted_to = n->syncs[replica].accepted;
    if (replicas_version(n->replicas, replica)->durable < l->confirm.wanted_to) staging_expedite_blocks(n);
}

void sync_confirm_step(struct node *n, struct peer_link *l)
{
    if (!l->confirm.is_due) return;
    uint32_t replica = l->confirm.wanted_to > 0 ? link_replica(n, l) : REPLICA_NONE;
    bool is_asked = replica != REPLICA_NONE && digest_lookup(&l->digest, replica).sent_durable < l->confirm.wanted_to;
    if (is_asked || n->now_ms - l->confirm.sent_ms >= CONFIRM_MS) sync_send_digest(n, l, link_replica(n, l));
}

uint64_t sync_confirm_at_ms(const struct peer_link *l)
{
    return l->confirm.is_due ? l->confirm.sent_ms + CONFIRM_MS : UINT64_MAX;
}
