/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replication/history.h"

#include "keyspace/replica.h"
#include "node/bulk.h"
#include "node/context.h"
#include "node/replication/frame_cache.h"

#define RESOLVE_AGAIN_MS 1000u /* it visits all counters, and a new node learns many incarnations */
#define RESOLVE_SLICES 16u     /* a visit is cheap */
#define RESOLVE_SLICE_PERIOD_MS 4u

struct history {
    bool has_changed;        /* an incarnation began or was finalized, so baselines may read differently */
    uint64_t resolve_at_ms;  /* the earliest time to evaluate them again */
    uint64_t before_vote_to; /* this node's entries up to here may have been sent before its vote */
    struct provenance_pass pass;
    uint64_t slice_at_ms;
};

/* The history stays unchanged up to `noted` and up to the highest entry held: either side may not know who wrote those,
 * and an incarnation inserted there would seem to have written all later entries too. Beyond that, the history may name
 * incarnations of blocks that were accepted and then lost, in a power failure or a reassignment. Those may belong to
 * another history, and are replaced. */
enum err history_note_block(struct node *n, const struct incoming *item, uint64_t noted)
{
    const struct block_header *header = &item->header;
    struct incarnation_history *history = replicas_history(n->replicas, item->replica);
    const uint64_t reach = version_highest_seq(replicas_version(n->replicas, item->replica));
    if (noted < reach) noted = reach;
    if (header->to <= noted) return ERR_OK;
    const uint64_t from = greater(header->from, noted);
    if (incarnations_conflict(history, from, header->to, header->incarnation_id)) {
        incarnations_truncate(history, from);
        n->history->has_changed = true;
    }
    if (history->count > 0 && incarnations_writer_at(history, from + 1) == header->incarnation_id) return ERR_OK;
    if (history->count > 0 && history->incarnations[history->count - 1].start > from) return ERR_OK;
    n->history->has_changed = true;
    const bool continues =
        history->count > 0 && from > 0 && incarnations_writer_at(history, from) == header->incarnation_id;
    if (!continues) return incarnations_extend(history, from, header->incarnation_id);
    incarnations_truncate(history, from); /* the last one began on a copy of this one's disk, and wrote nothing */
    return ERR_OK;
}

void history_start(struct node *n)
{
    n->history->has_changed = true;
    n->failed |= incarnations_extend(replicas_history(n->replicas, n->own), n->own_seq, n->incarnation_id) != ERR_OK;
}

void history_restart(struct node *n)
{
    struct incarnation_history *history = replicas_history(n->replicas, n->own);
    *n->history = (struct history){ .has_changed = true };
    if (history->count == 0 && incarnations_extend(history, 0, n->incarnation_id) != ERR_OK) n->failed = true;
}

void history_finalize(struct node *n, uint32_t replica, uint64_t finalized)
{
    struct incarnation_history *history = replicas_history(n->replicas, replica);
    if (finalized <= history->finalized) return;
    incarnations_set_finalized(history, finalized);
    /* During recovery, a snapshot's entries are newer than the histories read so far, and a later reassignment may need
     * their before-images. So pruning waits until the end (identity.c). */
    if (n->started) keyspace_prune_before_images(n->keyspace, replica);
    n->history->has_changed = true;
}

/* The first pass under a replica ID runs at once, since clients would otherwise read the results of a partial history.
 * The slices of a later one do not wait for a timed step, which on a busy node mostly meets an undecided strict turn.
 */
void history_step(struct node *n)
{
    struct history *h = n->history;
    if (h->pass.is_running) bulk_continue_at(n, h->slice_at_ms);
    if (h->pass.is_running ? n->now_ms < h->slice_at_ms : !h->has_changed || n->now_ms < h->resolve_at_ms) return;
    if (!h->pass.is_running) h->has_changed = false;
    const uint64_t cells = h->resolve_at_ms == 0 ? UINT64_MAX : (uint64_t)RESOLVE_SLICES * n->config.slice_cells;
    node_fail(n, keyspace_resolve_provenance(n->keyspace, &h->pass, cells));
    h->slice_at_ms = n->now_ms + RESOLVE_SLICE_PERIOD_MS;
    if (h->pass.is_running)
        bulk_continue_at(n, h->slice_at_ms);
    else
        h->resolve_at_ms = n->now_ms + RESOLVE_AGAIN_MS;
}

uint64_t history_version(const struct node *n)
{
    return n->history->resolve_at_ms;
}

bool history_is_changing(const struct node *n)
{
    return n->history->has_changed || n->history->pass.is_running || n->syncs[n->own].vote.finalized > 0;
}

/* --- Votes --- */

void history_vote(struct node *n, uint32_t replica, uint64_t voted, uint64_t finalized)
{
    const struct incarnation_history *history = replicas_history(n->replicas, replica);
    struct replica_sync *sync = sync_of(n, replica);
    if (!sync || sync->reassignment_due) return;
    if (voted <= history->voted && finalized <= history->finalized) return;
    if (voted <= sync->vote.voted && finalized <= sync->vote.finalized) return;
    if (voted > sync->vote.voted) sync->vote.voted = voted;
    if (finalized > sync->vote.finalized) sync->vote.finalized = finalized;
    if (replica == n->own) keyspace_expect_finalization(n->keyspace, finalized);
    sync->vote.append = 0;
    staging_request(n, RECORD_VOTES);
}

void history_write_votes(struct node *n, uint64_t append, struct buffer *out)
{
    for (uint32_t i = 1; i < n->syncs_count; i++) {
        struct replica_sync *sync = &n->syncs[i];
        if ((sync->vote.voted == 0 && sync->vote.finalized == 0) || sync->vote.append != 0) continue;
        sync->vote.append = append;
        buffer_id(out, replicas_id(n->replicas, i));
        buffer_u64(out, sync->vote.voted);
        buffer_u64(out, sync->vote.finalized);
    }
}

/* The owner asks all members to vote, and each replies only to the owner. Otherwise a cluster that starts at once would
 * send n^3 digests. A member without a link to the owner learns of the vote by gossip. */
static void send_vote(struct node *n, uint32_t replica)
{
    FOR_EACH_PEER (n, l) {
        if (!l->digest.sent_full) continue;
        if (replica == n->own) sync_send_digest(n, l, replica);
        if (replica == link_replica(n, l)) sync_confirm_soon(l);
    }
}

void history_synced(struct node *n, uint64_t append)
{
    for (uint32_t i = 1; i < n->syncs_count; i++) {
        struct replica_sync *sync = &n->syncs[i];
        if (sync->vote.append == 0 || sync->vote.append > append) continue;
        struct incarnation_history *history = replicas_history(n->replicas, i);
        if (i == n->own && history->voted <= n->incarnation_start)
            n->history->before_vote_to = n->own_seq + n->commits.proposed;
        incarnations_set_voted(history, sync->vote.voted);
        history_finalize(n, i, sync->vote.finalized);
        incarnations_set_durable(history, sync->vote.finalized, sync->vote.voted);
        sync->vote.append = sync->vote.voted = sync->vote.finalized = 0;
        if (i == n->own) frame_cache_clear(n->frame_cache); /* their headers have the old votes */
        send_vote(n, i);
    }
}

struct incarnation_history history_own_with_vote(const struct node *n)
{
    struct incarnation_history history = *replicas_history(n->replicas, n->own);
    incarnations_set_voted(&history, n->syncs[n->own].vote.voted);
    incarnations_set_finalized(&history, n->syncs[n->own].vote.finalized);
    return history;
}

bool history_wrote_before_vote(const struct node *n)
{
    return n->history->before_vote_to > n->incarnation_start;
}

const struct node_part history_part = { .size = sizeof(struct history) };
