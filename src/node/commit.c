/* SPDX-License-Identifier: Apache-2.0 */
/* commit: an append holds the dirty counters and the peer blocks that have arrived since the previous one. Until it is
 * in the journal, only this node's readers see its own entries:
 *
 *   begin ----> written ----------------------> published -----> synced
 *   assigns     peer blocks are merged and      own entries      `sync` replies go;
 *   seqs        reported; `async` replies go    may be sent      versions become durable
 *
 * An append is published when it is synced, unless the region lock needs it sooner (replication/early_release.h).
 *
 * The next append begins when the previous one is synced (`sync`) or written (`async`), so batches grow with the load.
 * It also waits for the clients that are halfway through a script or another group of writes (keyspace/section.h).
 * A counter that changes a million times between two appends costs one entry. Under `sync` too, being written is enough
 * if the lock waits for the next append, or if the previous one holds only peer blocks or a chosen proposal; one sync
 * then covers both. */
#include "node/commit.h"

#include "base/force.h"
#include "keyspace/proposal.h"
#include "keyspace/section.h"
#include "node/context.h"
#include "node/peers/format.h"
#include "node/replication/frame_cache.h"

#define HISTORY_EACH_BYTES (8u << 10) /* over a sector, so losing one cannot erase an incarnation's start */
#define HISTORY_AGAIN_BYTES (64u << 10)

enum proposal_stage {
    PROPOSAL_NONE,     /* or it has been taken */
    PROPOSAL_OPEN,     /* its commands run */
    PROPOSAL_CONFIRMED /* the next append holds it */
};

struct commit_queue {
    struct commit *items; /* the unsynced appends: a ring of cap, oldest first */
    uint32_t first, count, cap;
    struct record_list held; /* records that the next append begins with */
    uint64_t awaited;        /* under `sync`, the latest append without may_defer_sync */
    bool is_hurried;         /* the next append does not wait for that one's sync */
    enum proposal_stage proposal_stage;
    struct commit proposal;        /* while commits.proposed is not 0 */
    uint64_t since_identity_bytes; /* of own blocks and histories since the identity record */
};

static struct commit *commit_at(const struct commit_queue *c, uint32_t index)
{
    return &c->items[(c->first + index) & (c->cap - 1)];
}

static void commit_release(struct commit *c)
{
    batch_release(&c->batch);
    shared_drop(c->frame);
    records_release(&c->blocks);
    incoming_release(&c->incoming);
    *c = (struct commit){ 0 };
}

static void commits_release(struct node *n)
{
    struct commit_queue *c = n->commit_queue;
    for (uint32_t i = 0; i < c->count; i++) commit_release(commit_at(c, i));
    commit_release(&c->proposal);
    records_release(&c->held);
    mem_free(c->items);
}

static enum err commits_grow(struct commit_queue *c)
{
    uint32_t cap = c->cap ? c->cap * 2 : 8;
    struct commit *items = mem_alloc_zero(cap, sizeof *items);
    if (!items) return ERR_NOMEM;
    for (uint32_t i = 0; i < c->count; i++) items[i] = *commit_at(c, i);
    mem_free(c->items);
    c->items = items;
    c->first = 0;
    c->cap = cap;
    return ERR_OK;
}

/* Splits the buffer, which begins with room for a frame header, into its blocks. */
static enum err split_blocks(struct node *n, struct commit *c, struct bytes written)
{
    uint32_t count = c->batch.blocks_count + 1;
    for (uint32_t i = 0; i < count; i++) {
        size_t from = i > 0 ? c->batch.blocks[i - 1] : FRAME_HEADER_BYTES;
        size_t to = i + 1 < count ? c->batch.blocks[i] : written.len;
        struct shared *block = shared_copy(bytes_of(written.ptr + from, to - from));
        records_add(n, &c->blocks, (struct record){ .kind = RECORD_OWN, .bytes = block });
    }
    return n->failed ? ERR_NOMEM : ERR_OK;
}

/* A single block can be sent to peers unchanged. Several would be too long for that anyway. */
static enum err commit_keep_blocks(struct node *n, struct commit *c, struct bytes written)
{
    if (c->batch.blocks_count > 0) return split_blocks(n, c, written);
    c->frame = shared_copy(written);
    if (!c->frame) return ERR_NOMEM;
    size_t body = c->frame->len - FRAME_HEADER_BYTES;
    if (body <= FRAME_BODY_BYTES_MAX)
        frame_seal(c->frame->ptr, FRAME_BLOCK, bytes_of(c->frame->ptr + FRAME_HEADER_BYTES, body));
    return ERR_OK;
}

/* Moves the dirty counters into the commit, and encodes their block as a frame that can be sent unchanged. */
static enum err commit_take(struct node *n, struct commit *c)
{
    struct buffer out = { 0 };
    struct block_writer writer;
    struct block_header header = delta_header(n->replicas, n->own, n->own_seq);
    header.incarnation_id = n->incarnation_id;
    static const uint8_t frame_header[FRAME_HEADER_BYTES];
    buffer_bytes(&out, bytes_of(frame_header, sizeof frame_header));
    block_begin(&writer, &out, &header);
    c->batch.block_bytes_max = COMMIT_BLOCK_BYTES_MAX;
    enum err err = buffer_end(&out);
    receipt_sync_set_writer(n);
    if (err == ERR_OK) err = keyspace_take(n->keyspace, c->number, n->own_seq + 1, &c->batch, &writer);
    c->seq_from = n->commits.seq_before = n->own_seq;
    c->seq_to = n->own_seq + c->batch.count;
    if (err == ERR_OK && c->batch.count > 0) {
        block_end(&writer, c->seq_to);
        err = buffer_end(&out);
        if (err == ERR_OK) err = commit_keep_blocks(n, c, buffer_view(&out));
    }
    buffer_release(&out);
    if (err == ERR_OK) n->own_seq = c->seq_to;
    return err;
}

static void members_record(struct node *n, bool has_identity, struct record_list *records)
{
    struct record all[IDENTITY_RECORDS_MAX];
    uint32_t all_count;
    records_identity(n, all, &all_count, false);
    for (uint32_t i = 0; i < all_count; i++) {
        if (has_identity || all[i].kind == RECORD_MEMBERS)
            records_add(n, records, all[i]);
        else
            shared_drop(all[i].bytes);
    }
}

/* The own history is written after the identity, after each of the first own blocks, and then periodically. So the
 * remains of a corrupt journal still show which incarnations wrote them (salvage.h). */
static void history_record(struct node *n, const struct commit *c, bool is_first, struct record_list *records)
{
    uint64_t *bytes = &n->commit_queue->since_identity_bytes;
    if (is_first) *bytes = 0;
    const uint64_t before = *bytes;
    *bytes += c->blocks.count > 0 ? HISTORY_AGAIN_BYTES : c->frame ? c->frame->len : 0;
    const bool is_due = before < HISTORY_EACH_BYTES || before / HISTORY_AGAIN_BYTES != *bytes / HISTORY_AGAIN_BYTES;
    if (n->own_seq == 0 || !(is_first || (is_due && *bytes > before))) return;
    const struct record record = records_history(n);
    if (record.bytes) *bytes += record.bytes->len;
    records_add(n, records, record);
}

static void collect_records(struct node *n, const struct commit *c, struct record_list *records)
{
    if (staging_take_request(n, RECORD_VECTOR)) records_add(n, records, records_horizons(n));
    const bool has_identity = staging_take_request(n, RECORD_IDENTITY) || c->number == 1;
    const bool has_members = staging_take_request(n, RECORD_MEMBERS);
    if (has_identity || has_members) members_record(n, has_identity, records);
    receipt_sync_journal(n, c->incoming.count > 0 || staging_is_requested(n, RECORD_ACCEPTOR), records);
    if (c->frame) records_add(n, records, (struct record){ RECORD_OWN, shared_hold(c->frame), FRAME_HEADER_BYTES });
    for (uint32_t i = 0; i < c->blocks.count; i++)
        records_add(n, records, (struct record){ RECORD_OWN, shared_hold(c->blocks.items[i].bytes), 0 });
    history_record(n, c, has_identity, records);
    for (uint32_t i = 0; i < c->incoming.count; i++)
        records_add(n, records, (struct record){ RECORD_PEER, shared_hold(c->incoming.items[i].bytes), 0 });
    if (c->incoming.discards.len > 0)
        records_add(n, records, (struct record){ RECORD_DISCARDS, shared_copy(buffer_view(&c->incoming.discards)), 0 });
    if (staging_take_request(n, RECORD_ACCEPTOR)) records_add(n, records, records_acceptor(n));
    /* Votes follow the entries that they cover, since a new incarnation starts as provisional (incarnations_extend). */
    if (staging_take_request(n, RECORD_VOTES)) records_add(n, records, records_votes(n, c->number));
}

void commit_emit(struct node *n, struct commit *c)
{
    struct record_list *records = &n->commit_queue->held;
    collect_records(n, c, records);
    struct action *a = n->failed ? NULL : node_act(n, ACTION_APPEND);
    if (!a) return;
    a->as.append.number = c->number;
    a->as.append.records = records->items;
    a->as.append.count = records->count;
    a->as.append.may_defer_sync = c->may_defer_sync;
    *records = (struct record_list){ 0 };
    WORK(COMMIT, c->batch.count);
    stats_add(n->stats, STAT_commits, 1);
    stats_add(n->stats, STAT_commit_entries, c->batch.count);
}

/* The first append records the new incarnation, which has to be on disk before it is given a sequence number. */
static bool append_may_begin(const struct node *n)
{
    const struct commit_progress *c = &n->commits;
    if (n->commit_queue->proposal_stage == PROPOSAL_OPEN) return false;
    if (!n->started || (c->appended > 0 && (FORCE(COMMIT_WAITS) || c->synced == 0))) return false;
    return c->written == c->appended && (c->synced >= n->commit_queue->awaited || n->commit_queue->is_hurried);
}

void commit_hurry(struct node *n, bool is_hurried)
{
    n->commit_queue->is_hurried = is_hurried;
}

bool commit_is_hurried(const struct node *n)
{
    return n->commit_queue->is_hurried;
}

/* Puts the record of a reassignment at the start of the next append. */
void commit_hold_reassignment(struct node *n, uint32_t replica, uint64_t divergence, uint64_t incarnation_id)
{
    records_add(n, &n->commit_queue->held, records_reassignment(n, replica, divergence, incarnation_id));
}

bool commit_holds_reassignment(const struct node *n)
{
    return n->commit_queue->held.count > 0;
}

/* True: no client is halfway through a group of writes, and none begins one until gate_open. A request that is no
 * longer due is withdrawn, because the node may now be waiting for those clients. */
static bool exclude_writers(struct node *n, bool is_due)
{
    struct gate *gate = keyspace_commit_gate(n->keyspace);
    if (!is_due && n->commits.awaits_writers) gate_open(gate);
    n->commits.awaits_writers = is_due && !gate_close(gate);
    return is_due && !n->commits.awaits_writers;
}

/* Exchanges the own entries of an append with those of the proposal. One of the two has none. */
static void swap_proposal(struct node *n, struct commit *c)
{
    struct commit *proposal = &n->commit_queue->proposal;
    const struct commit own = { .batch = c->batch, .frame = c->frame, .blocks = c->blocks };
    REQUIRE(own.batch.count == 0 || proposal->batch.count == 0);
    c->batch = proposal->batch;
    c->frame = proposal->frame;
    c->blocks = proposal->blocks;
    *proposal = own;
    if (own.batch.count == 0) commit_release(proposal);
    n->own_seq = c->seq_to = c->seq_from + c->batch.count;
    n->commits.proposed = own.batch.count;
}

struct commit *commit_prepare(struct node *n, enum commit_demand demand)
{
    struct commit_queue *c = n->commit_queue;
    const bool is_chosen = c->proposal_stage == PROPOSAL_CONFIRMED;
    const bool may_begin = !n->failed && append_may_begin(n) && (demand != COMMIT_PAUSED || is_chosen);
    const bool is_own = may_begin && (demand == COMMIT_NOW || c->held.count > 0 || staging_has_requests(n) ||
                                      keyspace_is_dirty(n->keyspace));
    const bool is_due =
        is_own || (may_begin && (is_chosen || staging_blocks(n)->bytes > 0 || receipt_sync_needs_append(n)));
    if (is_due && c->count == c->cap) node_fail(n, commits_grow(c));
    if (!exclude_writers(n, is_due && !n->failed)) return NULL;
    struct commit *next = commit_at(c, c->count);
    *next = (struct commit){ .number = ++n->commits.appended, .incoming = staging_take_blocks(n) };
    c->count++;
    c->is_hurried = false;
    n->commits.began_ms = n->now_ms;
    node_fail(n, commit_take(n, next));
    gate_open(keyspace_commit_gate(n->keyspace));
    if (format_choose(n)) sync_send_options_to_all(n);
    next->may_defer_sync = !is_own && next->batch.count == 0 && next->number > node_urgent_append(n);
    next->is_chosen = is_chosen;
    if (is_chosen) swap_proposal(n, next);
    c->proposal_stage = PROPOSAL_NONE;
    next->seq_shown = n->own_seq + n->commits.proposed;
    if (n->config.durability_sync && !next->may_defer_sync) c->awaited = next->number;
    return next;
}

/* --- Proposals --- */

void commit_begin_proposal(struct node *n)
{
    REQUIRE(n->commits.proposed == 0 && replicas_version(n->replicas, n->own)->known == n->own_seq);
    keyspace_begin_proposal(n->keyspace);
    n->commit_queue->proposal_stage = PROPOSAL_OPEN;
}

static void put_block(struct buffer *out, struct bytes block)
{
    buffer_u32(out, (uint32_t)block.len);
    buffer_bytes(out, block);
}

struct commit *commit_prepare_proposal(struct node *n, struct buffer *writes)
{
    struct commit_queue *queue = n->commit_queue;
    REQUIRE(queue->proposal_stage == PROPOSAL_OPEN);
    queue->proposal_stage = PROPOSAL_NONE;
    queue->is_hurried = true;
    struct commit *c = commit_prepare(n, COMMIT_NOW);
    if (!c) queue->proposal_stage = PROPOSAL_OPEN;
    if (!c || c->batch.count == 0 || n->failed) return c;
    if (c->frame) put_block(writes, bytes_after(bytes_of(c->frame->ptr, c->frame->len), FRAME_HEADER_BYTES));
    for (uint32_t i = 0; i < c->blocks.count; i++)
        put_block(writes, bytes_of(c->blocks.items[i].bytes->ptr, c->blocks.items[i].bytes->len));
    swap_proposal(n, c);
    return c;
}

void commit_confirm_proposal(struct node *n)
{
    REQUIRE(n->commits.proposed > 0);
    n->commit_queue->proposal_stage = PROPOSAL_CONFIRMED;
    n->commit_queue->is_hurried = true;
}

enum err commit_abort_proposal(struct node *n)
{
    struct commit_queue *queue = n->commit_queue;
    REQUIRE(n->commits.proposed > 0 && queue->proposal_stage == PROPOSAL_NONE);
    const enum err err = keyspace_abort(n->keyspace, &queue->proposal.batch);
    commit_release(&queue->proposal);
    n->commits.proposed = 0;
    for (uint32_t i = 0; i < queue->count; i++) /* a commit may still show an earlier proposal, which was chosen */
        commit_at(queue, i)->seq_shown = lesser(commit_at(queue, i)->seq_shown, n->own_seq);
    ack_marks_proposal_aborted(n);
    return err;
}

enum err commit_end_proposal(struct node *n)
{
    REQUIRE(n->commits.proposed == 0);
    n->commit_queue->proposal_stage = PROPOSAL_NONE;
    return keyspace_end_proposal(n->keyspace);
}

/* --- Progress --- */

struct incoming_list *commit_next_written(struct node *n, uint64_t append)
{
    struct commit_progress *c = &n->commits;
    REQUIRE(append <= c->appended);
    if (c->written >= append) return NULL;
    c->written++;
    return &commit_at(n->commit_queue, (uint32_t)(c->written - c->synced - 1))->incoming;
}

/* Caches the commit's block for sending, unless it would occupy a slow link for long. */
static void commit_offer(struct node *n, struct commit *c)
{
    if (n->links_count == 0 || !c->frame || c->frame->len > LINK_WINDOW_BYTES) return;
    (void)frame_cache_add(n->frame_cache, shared_hold(c->frame), c->seq_from, c->seq_to, false);
}

/* The backlog avoids full scans, which are cheap for few counters. So beyond BACKLOG_OWN_BASE it may use half as much
 * memory as the counters. Otherwise a peer that stops reading would cost a node with a few busy counters 16 MB. */
static void limit_backlog(const struct node *n, struct backlog *backlog)
{
    uint64_t positions = keyspace_bytes_cached(n->keyspace) / 2 / sizeof(struct backlog_position);
    if (positions < BACKLOG_OWN_BASE) positions = BACKLOG_OWN_BASE;
    if (positions > BACKLOG_OWN_MAX) positions = BACKLOG_OWN_MAX;
    backlog_limit(backlog, (uint32_t)positions);
}

/* A node without peers keeps no backlog: a new peer has nothing, and needs a full scan anyway. */
static void extend_backlog(struct node *n, const struct commit *c)
{
    struct backlog *backlog = &sync_of(n, n->own)->backlog;
    if (c->batch.count > 0 && n->links_count == 0 && membership_is_alone(&n->members)) {
        backlog_clear(backlog, c->seq_to);
        return;
    }
    if ((uint64_t)backlog->count + c->batch.count > backlog->cap) limit_backlog(n, backlog);
    for (uint32_t i = 0; i < c->batch.count; i++) {
        const struct batch_item *item = &c->batch.items[i];
        backlog_add(backlog, item->seq, item->cell);
        if (n->links_count > 0) backlog_supersede(backlog, item->superseded);
    }
}

static void commit_publish(struct node *n, struct commit *c)
{
    if (c->batch.count > 0) unsynced_delay_replies(n, c->number);
    keyspace_publish(n->keyspace, &c->batch);
    extend_backlog(n, c);
    if (c->batch.count > 0) {
        replicas_raise_known(n->replicas, n->own, c->seq_to, n->incarnation_id);
        replicas_raise_complete(n->replicas, n->own, c->seq_to);
        commit_offer(n, c);
        n->wake.pump_ms = 0;
        FOR_EACH_MEMBER (n, m) {
            if (member_is_active(m) && m->lag_since_ms == 0) m->lag_since_ms = n->now_ms;
        }
    }
}

void commit_publish_written(struct node *n)
{
    struct commit_progress *c = &n->commits;
    for (; c->published < c->written; c->published++)
        commit_publish(n, commit_at(n->commit_queue, (uint32_t)(c->published - c->synced)));
}

bool commit_next_synced(struct node *n, uint64_t append)
{
    struct commit_progress *c = &n->commits;
    REQUIRE(append <= c->written);
    if (c->synced >= append) return false;
    struct commit_queue *queue = n->commit_queue;
    struct commit *oldest = commit_at(queue, 0);
    c->synced = oldest->number;
    if (c->published < c->synced) {
        commit_publish(n, oldest);
        c->published = c->synced;
    }
    replicas_raise_durable(n->replicas, n->own, oldest->seq_to);
    ack_marks_synced(n, oldest->number, oldest->seq_shown);
    commit_release(oldest);
    queue->first = (queue->first + 1) & (queue->cap - 1);
    queue->count--;
    return true;
}

/* Decides whether client writes are refused. The most severe reason wins. */
void commit_update_write_refusal(struct node *n)
{
    enum err reason = n->journal_full ? ERR_FULL : ERR_OK;
    if (n->fenced) reason = ERR_FENCED;
    if (n->stopping || n->leave != LEAVE_NONE) reason = ERR_CLOSED;
    keyspace_refuse_writes(n->keyspace, reason);
}

void commit_set_journal_full(struct node *n, bool full)
{
    if (full == n->journal_full) return;
    n->journal_full = full;
    commit_update_write_refusal(n);
    node_notice(n, full ? NOTICE_WRITES_REFUSED : NOTICE_WRITES_TAKEN, n->name, 0, err_text(ERR_FULL));
    n->view_version++;
}

uint64_t commit_unwritten_bytes(const struct node *n)
{
    uint64_t bytes = staging_blocks(n)->bytes;
    for (uint32_t i = 0; i < n->commit_queue->count; i++) bytes += commit_at(n->commit_queue, i)->incoming.bytes;
    return bytes;
}

static const char *check_commits(const struct node *n)
{
    const struct commit_progress *c = &n->commits;
    const struct commit_queue *queue = n->commit_queue;
    const struct replica_version *own = replicas_version(n->replicas, n->own);
    if (c->synced > c->published || c->published > c->written || c->written > c->appended)
        return "node.h (2), (3): synced <= published <= written <= appended";
    if (queue->count != c->appended - c->synced) return "node.h (2): each unsynced append has a commit";
    if (c->appended - c->written > 1) return "an append waits for the previous one";
    if (own->known !=
        (c->published > c->synced ? commit_at(queue, (uint32_t)(c->published - c->synced - 1))->seq_to : own->durable))
        return "node.h (3): only published entries of this node are claimed";
    if (own->known > own->durable && keyspace_unsynced_commit(n->keyspace) <= c->synced)
        return "unsynced.h (2): replies wait for entries that were published early";
    uint64_t seq = own->durable;
    for (uint32_t i = 0; i < queue->count; i++) {
        const struct commit *commit = commit_at(queue, i);
        if (commit->number != c->synced + 1 + i) return "node.h (2): commits are numbered without a gap";
        if (commit->seq_from != seq) return "node.h (3): unsynced entries follow the durable ones";
        if (commit->may_defer_sync && !commit->is_chosen && commit->seq_to != seq)
            return "the sync of this node's entries is not deferred, unless a majority has them";
        seq = commit->seq_to;
        for (uint32_t k = 0; commit->number > c->written && k < commit->incoming.count; k++) {
            if (commit->incoming.items[k].raised_known)
                return "node.h (4): a peer's block is merged after it is written";
        }
        const char *violation = incoming_check(n, &commit->incoming);
        if (violation) return violation;
    }
    if (seq != n->own_seq) return "each sequence number is durable or in a commit";
    return incoming_check(n, staging_blocks(n));
}

const struct node_part commit_queue_part = { .size = sizeof(struct commit_queue),
                                             .release = commits_release,
                                             .check = check_commits };
