/* SPDX-License-Identifier: Apache-2.0 */
/* gossip: the receiving side of replication. An owner pushes its own entries; everything else is pulled. A node sends a
 * range request when a peer's digest has more of a replica whose owner is not connected, or when a block leaves a gap.
 * So a healthy mesh sends each entry once, and a dead node's entries still reach all members.
 *
 *   accepted >= known >= durable
 *
 * `accepted` includes blocks that wait for the journal or a script, so that the next one is not mistaken for a gap. */
#include "node/replication/gossip.h"
#include "crdt/baselines.h"
#include "node/context.h"
#include "node/drain_handover.h"
#include "node/gc/gc.h"
#include "node/gc/horizon.h"
#include "node/peers/format.h"
#include "node/peers/relay.h"
#include "node/replication/divergence.h"
#include "node/replication/merge_queue.h"
#include "node/rotation.h"

_Static_assert((ROTATION_PROVISIONAL_MAX + 3) * TEXT_BYTES_MAX <= PEER_ENTRY_BYTES_MAX,
               "an entry travels with a version from each provisional incarnation, and each may hold text");

/* Validates the whole block and adds every replica that it names to the table, so that merging cannot fail once it is
 * in the journal. ERR_TOO_LONG: the table is full. */
static enum err block_inspect(struct node *n, struct received_block *block)
{
    struct block_reader reader;
    struct bytes name;
    struct entry entry;
    enum err err = block_open(&reader, block->bytes);
    if (err == ERR_OK && reader.header.kind != BLOCK_DELTA) err = ERR_CORRUPT;
    if (err != ERR_OK) return err;
    block->header = reader.header;
    for (;;) {
        block_skip_plain(&reader); /* plain entries name no replica, and are short */
        const size_t left = reader_left(&reader.rest);
        err = block_next(&reader, n->replicas, &name, &entry);
        if (err != ERR_OK) break;
        struct entry images[BEFORE_IMAGES_MAX];
        uint32_t image_count = 0;
        extras_free(entry.extras);
        err = block_before_images(&reader, n->replicas, images, &image_count);
        for (uint32_t i = 0; i < image_count; i++) extras_free(images[i].extras);
        if (err != ERR_OK) return err;
        if (left - reader_left(&reader.rest) > PEER_ENTRY_BYTES_MAX) return ERR_CORRUPT;
    }
    block->seq_last = reader.seq_last;
    return err == ERR_STALE ? replicas_intern(n->replicas, &block->header.replica, &block->replica) : err;
}

/* A connected owner sends all its new entries itself. Another peer's block may omit entries that were superseded after
 * that peer got them. If it were accepted first, the owner's blocks would be skipped as duplicates, and the owner's
 * watermarks (watermarks.c) and its count of this node's confirmations (ack_peers.c) would be wrong. */
static bool must_come_from_owner(const struct node *n, struct peer_link *l, uint32_t replica)
{
    return link_replica(n, l) != replica && link_of_owner(n, replica);
}

static bool takes_blocks_of(struct node *n, uint32_t replica)
{
    if (replica == n->own) return false; /* only this node writes its entries */
    if (n->journal_full) return false;   /* it is requested again when there is room */
    if (n->stopping) return false;       /* or the writes would never end */
    return !merge_queue_refuses(n);
}

static bool block_is_accepted(struct node *n, struct peer_link *l, const struct incoming *item, uint64_t accepted)
{
    const struct block_header *header = &item->header;
    if (n->syncs[item->replica].reassignment_due || n->syncs[item->replica].is_unmergeable) return false;
    if (must_come_from_owner(n, l, item->replica)) {
        pull_cancel(n, l, item->replica);
        if (header->to > accepted) return false;
    }
    if (header->from > accepted) sync_request_missing(n, l, item->replica);
    if (header->from > accepted) return false;
    const bool is_old = header->to <= accepted; /* a repair block may also hold new entries */
    const bool is_repair = (is_old || header->from < accepted) && pull_accepts_repair(n, l, item);
    if (is_old && !is_repair) return false;
    return divergence_block_matches(n, l, item);
}

/* A baseline list that names both this replica and a known one would be misread as provenance (crdt/baselines.h), or
 * rejected. Random IDs do not collide like that. */
static bool resembles_provenance(const struct node *n, uint32_t replica)
{
    const struct id128 *id = replicas_id(n->replicas, replica);
    for (uint32_t i = 1; i < n->syncs_count; i++) {
        const struct id128 *other = replicas_id(n->replicas, i);
        if (i != n->own && n->syncs[i].accepted == 0) continue; /* only a name, which any peer can introduce */
        if (provenance_item_incarnation(other, id) != 0 || provenance_item_incarnation(id, other) != 0) return true;
    }
    return false;
}

/* False if its entries have been collected, or the node has failed. */
static bool stage_block(struct node *n, struct incoming *item, struct bytes body)
{
    struct replica_sync *sync = &n->syncs[item->replica];
    if (item->header.to <= version_collected(replicas_version(n->replicas, item->replica))) return false;
    item->bytes = horizon_trim_block(n, item, body);
    n->failed |= history_note_block(n, item, sync->accepted) != ERR_OK;
    staging_add_block(n, item);
    if (n->failed) return false;
    if (item->header.from < sync->accepted) gc_note_refetch(n);
    if (item->header.to > sync->accepted) sync->accepted = item->header.to;
    return true;
}

static void accept_block(struct node *n, struct peer_link *l, uint32_t replica, struct bytes body, bool is_continued)
{
    struct block_reader reader;
    REQUIRE(block_open(&reader, body) == ERR_OK);
    struct incoming item = { .replica = replica, .header = reader.header, .is_continued = is_continued };
    struct replica_sync *sync = &n->syncs[replica];
    if (!block_is_accepted(n, l, &item, sync->accepted)) return;
    if (!stage_block(n, &item, body)) return;
    checkpoint_block_accepted(n, l, item.replica);
    if (item.replica == link_replica(n, l)) l->entries_ms = n->now_ms;
}

/* A transfer that the owner has taken over is cancelled at its first block. If its blocks were held, each could be
 * overtaken by the owner's, and the peer would send all of them. */
static void reassemble(struct node *n, struct peer_link *l, const struct received_block *block)
{
    struct buffer ready;
    if (must_come_from_owner(n, l, block->replica) || !reassembly_take(n, l, block, &ready)) {
        accept_block(n, l, block->replica, block->bytes, false);
        return;
    }
    if (ready.len == 0 && block->replica == link_replica(n, l)) l->entries_ms = n->now_ms;
    struct reader blocks = reader_of(buffer_view(&ready));
    while (reader_left(&blocks) > 0 && l->stage == LINK_ESTABLISHED && !n->failed) {
        const struct bytes body = reader_bytes(&blocks, reader_u32(&blocks));
        accept_block(n, l, block->replica, body, reader_left(&blocks) > 0);
    }
    buffer_release(&ready);
}

/* boundary: as in struct received_block. */
static void receive_block(struct node *n, struct peer_link *l, struct bytes body, uint64_t boundary)
{
    struct received_block block = { .bytes = body, .boundary = boundary };
    enum err err = block_inspect(n, &block);
    struct replica_sync *sync = err == ERR_OK ? sync_of(n, block.replica) : NULL;
    if (!sync) {
        if (err == ERR_NOMEM) n->failed = true;
        const char *what = err == ERR_TOO_LONG ? "too many replicas" : "malformed entry block";
        if (!n->failed) link_broken(n, l, what);
        return;
    }
    if (sync->accepted == 0 && resembles_provenance(n, block.replica)) {
        link_broken(n, l, "invalid replica ID");
        return;
    }
    if (!takes_blocks_of(n, block.replica)) return;
    if (boundary > block.header.to + bulk_backlog(n) || node_intake(n) != INTAKE_ALL) l->backlog_ms = n->now_ms;
    reassemble(n, l, &block);
}

static void receive_compressed(struct node *n, struct peer_link *l, struct bytes body, uint64_t boundary)
{
    struct buffer block = { 0 };
    const enum err err = frame_expand(body, &block);
    if (err == ERR_OK) receive_block(n, l, buffer_view(&block), boundary);
    if (err == ERR_CORRUPT) link_broken(n, l, "malformed entry block");
    if (err == ERR_NOMEM) n->failed = true;
    buffer_release(&block);
}

void gossip_block(struct node *n, struct peer_link *l, struct bytes body)
{
    receive_block(n, l, body, 0);
}

void gossip_compressed(struct node *n, struct peer_link *l, struct bytes body)
{
    receive_compressed(n, l, body, 0);
}

void gossip_part(struct node *n, struct peer_link *l, struct bytes body)
{
    uint64_t boundary;
    struct frame frame;
    if (frame_part_read(body, &boundary, &frame) != ERR_OK)
        link_broken(n, l, "malformed entry block");
    else if (frame.kind == FRAME_LZ4)
        receive_compressed(n, l, frame.body, boundary);
    else
        receive_block(n, l, frame.body, boundary);
}

bool gossip_takes_chosen(struct node *n, uint32_t replica)
{
    const struct replica_sync *sync = sync_of(n, replica);
    return sync && !sync->reassignment_due && replica != n->own && !n->journal_full && !n->stopping;
}

/* It omits nothing, so it need not come from its owner. */
void gossip_chosen(struct node *n, struct bytes block)
{
    struct received_block received = { .bytes = block };
    const enum err err = block_inspect(n, &received);
    n->failed |= err == ERR_NOMEM;
    const struct replica_sync *sync = err == ERR_OK ? sync_of(n, received.replica) : NULL;
    struct incoming item = { .replica = received.replica, .header = received.header };
    if (sync && item.header.from <= sync->accepted) (void)stage_block(n, &item, block);
}

/* Checks each item of the digest against the local history. Returns whether the one for this node's replica matches. */
static bool check_digest(struct node *n, struct peer_link *l, struct bytes body)
{
    struct member *member = &n->members.members[l->member];
    bool is_full, own_matches = true;
    struct reader items;
    struct digest_item item;
    REQUIRE(digest_read(body, &is_full, &items) == ERR_OK);
    while (digest_next(&items, &item)) {
        uint32_t replica = replicas_find(n->replicas, &item.replica);
        bool matches = divergence_digest_matches(n, l, &item, replica);
        pull_note_version(n, replica, item.known);
        if (matches && replica != n->own) initial_sync_note_version(n, l, replica, item.known);
        if (replica != n->own) continue;
        own_matches = matches;
        if (matches) member->voted = item.voted;
    }
    return own_matches;
}

/* Drops the backlog of own entries that every member has on disk. A later request for them needs a full scan. */
static void forget_confirmed(struct node *n)
{
    struct backlog *backlog = &n->syncs[n->own].backlog;
    uint64_t by_all = UINT64_MAX;
    if (backlog->count <= BACKLOG_OWN_KEPT) return;
    FOR_EACH_MEMBER (n, m) {
        if (member_is_active(m) && m->confirmed < by_all) by_all = m->confirmed;
    }
    backlog_trim(backlog, by_all, BACKLOG_OWN_KEPT);
}

/* The first digest depends on the peer's options, which precede its own digest. */
static void greet(struct node *n, struct peer_link *l)
{
    if (l->is_greeted) return;
    l->is_greeted = true;
    n->view_version++; /* its contact is now shown as connected */
    receipt_sync_greet(n, l);
    sync_send_digest(n, l, REPLICA_NONE);
}

static void take_options(struct node *n, struct peer_link *l, uint64_t options)
{
    if (!format_take_options(n, l, options)) { /* a HELLO does not reveal the release */
        n->members.members[l->member].old_incarnation_id = l->incarnation_id;
        link_close_refused(n, l, link_name(n, l), format_refusal(n));
        return;
    }
    const bool ends_probation = l->options & ~options & OPTION_PROBATION;
    if (ends_probation && catch_up_state(n) != CATCH_UP_BLOCKING) catch_up_begin(n);
    if (l->options & ~options & OPTION_BOOTSTRAPPING && l->digest.received_full) initial_sync_peer_met(n, l);
    if (options & OPTION_LEAVING) drain_handover_expect(n);
    const bool could_carry = relay_can_carry(n, l);
    l->options = n->config.gc_enabled ? options : options & ~(uint64_t)(OPTION_GC | OPTION_STRICT);
    l->digest.omits_tombstones = l->options & OPTION_GC;
    n->wake.readiness = true;
    if (!could_carry && relay_can_carry(n, l)) link_monitor_carrier_added(n);
    if (l->options & OPTION_GC) horizons_send(n, l); /* before the digest confirms entries */
    greet(n, l);
}

void gossip_digest(struct node *n, struct peer_link *l, struct bytes body)
{
    greet(n, l);
    bool first = !l->digest.received_full;
    enum err err = digest_receive(&l->digest, n->replicas, body);
    if (err == ERR_NOMEM) n->failed = true;
    if (err == ERR_CORRUPT) link_broken(n, l, "malformed digest");
    if (err == ERR_TOO_LONG) link_broken(n, l, "too many replicas");
    if (err != ERR_OK) return;
    struct member *member = &n->members.members[l->member];
    if (first) receipt_sync_meet_peer(n, l);
    const bool matches = check_digest(n, l, body);
    if (first) initial_sync_peer_met(n, l);
    if (first) checkpoint_send(n, l, REPLICA_NONE);
    if (!matches) {
        send_scheduler_suspend(l); /* until a reassignment and a new link resolve it */
        return;
    }
    struct digest_entry mine = digest_lookup(&l->digest, n->own);
    member->confirmed = mine.durable;
    ack_peers_confirmed(n, l);
    forget_confirmed(n);
    n->wake.acks = true;
    member_track_lag(member, replicas_version(n->replicas, n->own)->durable, n->now_ms);
    if (!first) return;
    member->checked = true;
    send_scheduler_serve(n, l, n->own, mine.known);
}

static void take_request(struct node *n, struct peer_link *l, const struct range_request *request)
{
    const uint32_t replica = replicas_find(n->replicas, &request->replica);
    if (replica == REPLICA_NONE || !divergence_request_matches(n, l, request, replica)) return;
    progress_note_request(n, l, replica, request->from);
    send_scheduler_serve(n, l, replica, request->from);
}

static void take_cancel(struct node *n, struct peer_link *l, const struct id128 *id)
{
    const uint32_t replica = replicas_find(n->replicas, id);
    if (replica != REPLICA_NONE) send_scheduler_cancel(n, l, replica);
}

void gossip_range_requests(struct node *n, struct peer_link *l, struct bytes body)
{
    struct reader items;
    struct range_item item;
    if (range_items_read(body, &items) != ERR_OK) {
        link_broken(n, l, "malformed range request");
        return;
    }
    while (l->stage == LINK_ESTABLISHED && range_item_next(&items, &item)) {
        switch (item.kind) {
        case RANGE_ITEM_REQUEST:
            take_request(n, l, &item.request);
            break;
        case RANGE_ITEM_CANCEL:
            take_cancel(n, l, &item.cancelled);
            break;
        case RANGE_ITEM_OPTIONS:
            take_options(n, l, item.options);
            break;
        }
    }
}
